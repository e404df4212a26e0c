//! Runs the searches and presents their results. The model does not depend on this folder.

mod bounds;
mod change;
mod commands;
mod deeds;
mod diagram;
mod facts;
mod labels;
mod news;
pub mod page;
mod ranges;
mod rejections;
mod report;
mod search;
mod shorten;
mod shortest;
mod story;
mod summary;
mod text;

pub use diagram::diagram;
pub use labels::describe;
pub use news::{line, news, opening};
pub use report::{DEFAULT_SEED, Report, steps};
pub use search::{Outcome, Run, Verdict, interrupt, search};
pub use story::{Steps, story};
pub use text::{grouped, wrapped};
