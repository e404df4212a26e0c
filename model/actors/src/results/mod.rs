//! Runs the searches and presents their results. The model does not depend on this folder.

mod bounds;
mod diagram;
mod labels;
mod search;
mod shorten;
mod story;
mod text;

pub use diagram::diagram;
pub use labels::{describe, news};
pub use search::{Outcome, Run, Verdict, search, shortest};
pub use story::story;
pub use text::{grouped, wrapped};
