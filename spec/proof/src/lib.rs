//! A proof of Raft for any number of servers, terms, entries and membership changes, and the program
//! that re-checks it.
//!
//! The page `README.md` explains the proof, and its blocks marked `proof` are what is checked.
//! `theory` reads them, `obligations` derives what has to be proved, and `certificates` checks
//! the proof, with the logic in `clauses` and `ground`.
//!
//! The items of this crate serve the program `quorate-model`, and may change in any release.

#![doc(hidden)]

pub mod certificates;
pub mod clauses;
mod disruption;
pub mod execution;
pub mod formula;
pub mod ground;
pub mod logic;
pub mod obligations;
pub mod phantom;
pub mod reader;
pub mod runs;
pub mod theory;
pub mod universe;

pub use disruption::Disruption;
