//! Runs slices and actor models, and says what was found: a verdict for each claim, and the shortest
//! trace to a violation.

pub mod actors;
pub mod breadth_first;
pub mod check;
pub mod combinations;
mod exhaust;
pub mod explain;
pub mod interrupt;
pub mod narrate;
pub mod parallel;
pub mod progress;
pub mod resources;
pub mod result;
pub mod shortest;
pub mod usable_memory;
mod whole;
