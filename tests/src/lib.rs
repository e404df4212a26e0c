//! Drives a browser, for the tests of the Explorer and the lab.

#[cfg(unix)]
mod page;
mod switch;

#[cfg(unix)]
pub use page::{PATIENCE, Page, axe};
pub use switch::Switch;
