//! Shows people what the checker finds: the claims ledger, the Explorer, the lab's pages and plots.
//!
//! The checker itself is [`quorate_checker`]. The rules and the mutants are in [`quorate_testbed`].
//! The simulations are in [`quorate_lab`], which also runs in a browser.
//!
//! The items of this crate serve the program `quorate-model`, and may change in any release.

#![doc(hidden)]

pub mod explorer;
pub mod lab;
pub mod ledger;
pub mod plot;
