//! Compares the search with Stateright's, and tries its limits and refusals.

mod aging;
mod agreement;
mod any_network;
mod distrust;
mod limits;
pub(crate) mod planted;
mod random;
