//! Saves a run as JSON, and replays it. The file has the form of the larger checker's exports.
//!
//! A replay reads only `served` and each step's `action`, and takes those steps again. So it shows what
//! the protocol does, whatever else the file says.

mod actions;
mod export;
mod import;

pub(super) use actions::saved_action;
pub use export::export;
pub use import::{SavedActorRun, SavedRunError};

/// The field that marks such a file. Its value is the version of the format.
const MARK: &str = "quorate_actors_run";

const VERSION: u64 = 1;
