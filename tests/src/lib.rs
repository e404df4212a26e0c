//! Drives a browser, for the tests of the Explorer and the lab.

#[cfg(unix)]
mod page;

#[cfg(unix)]
pub use page::{PATIENCE, Page, axe};
