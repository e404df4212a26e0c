//! Compares the search with Stateright's, and tries its limits and refusals.

mod agreement;
mod distrust;
mod limits;
pub(crate) mod planted;
mod random;
