//! The parts that `quorate-checker` and `quorate-lab` share. They may change in any release.
//!
//! - `server` performs the effects of each step like a driver, and checks the claims about the step.
//! - `rules` has the guards of the specification, and the mutants that break them.
//! - `frozen` has the text and the numbers that stand for a value in saved runs.
//! - `draws` has seeded random numbers.
//!
//! This crate needs no threads, files or sockets, so it also runs as WebAssembly.

#[doc(hidden)]
pub mod draws;
#[doc(hidden)]
pub mod frozen;
#[doc(hidden)]
pub mod rules;
#[doc(hidden)]
pub mod server;

/// The table of guards and mutants, which the Explorer shows.
#[doc(hidden)]
pub const GUARDS_SOURCE: &str = include_str!("rules/guards.rs");
