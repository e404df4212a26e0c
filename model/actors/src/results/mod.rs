//! Puts the results of the searches into words and pictures.

mod bounds;
mod change;
mod commands;
mod coverage;
mod deeds;
mod diagram;
mod facts;
mod families;
mod labels;
mod news;
pub mod page;
mod ranges;
mod rejections;
mod report;
#[doc(hidden)]
pub mod saved;
pub(crate) mod story;
mod summary;
mod text;
mod witnesses;

pub use diagram::diagram;
pub use labels::describe;
pub use news::{line, news, opening};
pub use report::{Report, no_harm_found, steps, visited};
pub use story::{Steps, story};
pub use text::{grouped, wrapped};

use crate::search::{DEFAULT_SEED, Outcome, Run, Verdict};
