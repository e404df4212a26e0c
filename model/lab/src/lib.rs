//! Raft clusters in simulated time. Everything that a server does is a step of the specification.
//!
//! - [`scenes`] runs the clusters that a person controls in a browser.
//! - [`simulation`] runs large clusters under random faults.
//! - [`server`] performs the effects of each step like a driver.
//! - [`rules`] has the guards of the specification, and the mutants that break them.
//!
//! This crate needs no threads, files or sockets, so it also runs as WebAssembly. A run depends only
//! on its settings: it is the same on every machine and in every browser.

pub mod draws;
pub mod math;
pub mod rules;
pub mod scenes;
pub mod server;
pub mod simulation;
