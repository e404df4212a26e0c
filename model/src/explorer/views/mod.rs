//! Turns states and steps into what the page shows.

pub(super) mod diagram;
pub(super) mod fields;
pub(super) mod path;
pub(super) mod refused;
pub(super) mod source;
pub(super) mod story;
pub(super) mod view;
