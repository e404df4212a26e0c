//! Runs the searches and presents their results. The model does not depend on this folder.

mod bounds;
mod diagram;
mod labels;
mod report;
mod search;
mod shorten;
mod shortest;
mod story;
mod summary;
mod text;

pub use diagram::diagram;
pub use labels::{describe, news};
pub use report::{DEFAULT_SEED, Report, steps};
pub use search::{Outcome, Run, Verdict, interrupt, search};
pub use story::story;
pub use text::{grouped, wrapped};
