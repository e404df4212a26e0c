//! Runs the searches and presents their results. The model does not depend on this folder.

mod diagram;
mod labels;
mod search;
mod shorten;
mod story;

pub use diagram::diagram;
pub use labels::{describe, grouped, news, wrapped};
pub use search::{Outcome, Run, Verdict, search, shortest};
pub use story::story;
