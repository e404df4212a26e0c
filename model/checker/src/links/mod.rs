//! Checks patterns of permanently cut links: under which combinations of pre-vote, the promise not
//! to vote and check-quorum does the cluster stay live and stable? Run with
//! `quorate-model check links`.
//!
//! - **Live**: from every reachable state, some benign run elects a leader that every server with
//!   open links to and from it follows. Some benign run also has a leader that commits (claims
//!   ElectionProgress and NoDeadlock).
//! - **Stable**: no run deposes again and again, forever, a leader that has open links to and from
//!   a quorum (claim StableLeader). A finite number of depositions is allowed. The slices check the
//!   stronger claim NonDisruption, by which such a leader is never deposed.
//!
//! ```text
//!  histories ──▶ states in which the links are cut ──▶ graph ──▶ Tarjan ──▶ lasso, replayed
//!  (history)          modulo numbers (quotient)          │
//!                                                        └──▶ stuck state, replayed (live)
//! ```
//!
//! Terms rise forever in such a cycle. So the graph consists of states modulo their numbers
//! (`quotient`), which makes it finite. `graph` lists the assumptions about time.

pub mod clock;
pub mod graph;
pub mod history;
pub mod lasso;
pub mod live;
pub mod pattern;
pub mod quotient;
pub mod run;
pub mod story;
pub mod table;
pub mod walk;
