//! Shows people what the checker finds: the claims ledger, the Explorer, the lab's pages and plots.
//!
//! The checker itself is [`quorate_checker`]. The rules, the mutants and the simulations are in
//! [`quorate_lab`], which also runs in a browser.

pub use quorate_checker::{actors, links, search, server, slices, state_space};
pub use quorate_lab::{math, rules, simulation};

pub mod explorer;
pub mod lab;
pub mod ledger;
pub mod plot;
