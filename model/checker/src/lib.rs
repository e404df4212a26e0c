//! Model-checks Raft as Quorate runs it, in a cluster of your choice, with your own invariants and rules.
//!
//! The checker visits every reachable state of a small cluster. In each state it checks Quorate's
//! *claims*, such as "a term has at most one leader", and your invariants. It reports the shortest run
//! that breaks one of them.
//!
//! ```
//! use quorate_checker::ClusterCheck;
//!
//! let outcome = ClusterCheck::new()
//!     .voters(2)
//!     .invariant("no server commits beyond its log", |state| {
//!         state.servers().all(|server| server.commit_index() <= server.log().last().index)
//!     })
//!     .run()?;
//! outcome.assert_holds();
//! # Ok::<(), quorate_checker::SettingError>(())
//! ```
//!
//! Start at [`ClusterCheck`]. Servers, messages, claims and the trait `Rules` are in [`quorate_spec`].
//! The checker is many times faster with optimisation, so add this to your `Cargo.toml`:
//!
//! ```toml
//! [profile.dev.package."*"]
//! opt-level = 2
//! ```
//!
//! Each distinct server and message stays in memory until the process ends. The feature `mimalloc`
//! makes mimalloc the global allocator of your program; it is off by default.

// How the hidden modules work together:
//
//  slices ──▶ SliceModel ──▶ search (breadth first) ──▶ verdict ──▶ ledger
//                │   ▲              Stateright (second opinion)
//                ▼   │
//   ServerModel::perform(server, operation)   one server, pure, cached
//                │
//                ▼
//       quorate_spec::Protocol::step          the code that production runs

#[doc(hidden)]
pub mod actors;
#[doc(hidden)]
pub mod cluster;
#[doc(hidden)]
pub mod links;
#[doc(hidden)]
pub mod one_server;
#[doc(hidden)]
pub mod search;
#[doc(hidden)]
pub mod server;
#[doc(hidden)]
#[allow(clippy::too_many_lines, reason = "a table: an entry for each slice")]
pub mod slices;
#[doc(hidden)]
pub mod state_space;

#[doc(inline)]
pub use crate::{
    cluster::{CheckOutcome, ClusterActors, ClusterCheck, FoundViolation, ModelState},
    search::progress::SearchProgress,
    slices::custom::SettingError,
};
/// The version of Stateright that [`ClusterActors`] works with.
#[doc(no_inline)]
pub use stateright;

/// The source files that the Explorer shows, by their paths in the repository.
#[doc(hidden)]
pub const SOURCES: [(&str, &str); 2] = [
    ("model/checker/src/server/clocks.rs", include_str!("server/clocks.rs")),
    ("model/checker/src/state_space/enabled.rs", include_str!("state_space/enabled.rs")),
];

/// A search mostly waits for memory. This allocator uses huge pages, which shorten the wait. It is set
/// here and not in `quorate-model`, because `cargo test` does not optimise that program.
#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
