//! The claims of `CLAIMS.md` as pure functions. The model, the simulation and the tests all call
//! them.
//!
//! * [`step`]: holds in every step of one server, whatever the other servers do.
//! * [`membership`]: holds in every step while the members change.
//! * [`reads`]: what a client that reads may rely on.
//! * [`release`]: holds for every message that leaves a server.
//! * [`refines`]: holds in every step, message and restart, and ties them to the proof.
//! * [`restart`]: what a crash at this moment would leave of one server.
//! * [`history`]: holds over the whole run. It remembers who led, and what was created and
//!   committed.
//! * [`cluster`]: holds between the servers in one state.
//!
//! [`TakenStep::judge`] asks all claims about one step.

pub mod claim;
pub mod cluster;
#[allow(clippy::too_many_lines, reason = "a table: an entry for each claim")]
pub mod entry;
pub mod history;
mod judgement;
mod logs;
mod lost_snapshot;
pub mod membership;
pub mod reads;
pub mod refines;
pub mod release;
pub mod restart;
pub mod step;

pub use claim::{Claim, ClaimSet};
pub use judgement::TakenStep;
