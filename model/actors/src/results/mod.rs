//! Puts the results of the searches into words and pictures.

mod commands;
mod coverage;
mod diagram;
mod families;
pub mod page;
mod ranges;
mod report;
#[doc(hidden)]
pub mod saved;
mod summary;

use quorate_actors_core::words::{bounds, labels, news, rejections, story, text};

#[doc(hidden)]
pub use commands::Program;
pub use diagram::diagram;
pub use labels::describe;
pub use quorate_actors_core::words::news::{line, news, opening};
pub use quorate_actors_core::words::story::{Steps, story};
pub use report::{Report, no_harm_found, steps, visited};
pub use text::{grouped, wrapped};

use crate::search::{DEFAULT_SEED, Outcome, Run, Verdict};
