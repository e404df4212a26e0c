//! Tests your own state machine in simulated clusters. [`check_durable`] also kills real processes around
//! its store, and [`check_upgrade`] runs two versions of a typed value together.
//!
//! Three to five nodes with your machine run in one thread, on simulated disks, networks and clocks.
//! Nodes lose their power, disks fail or stall, links break, and clocks drift. Your clients write and
//! read meanwhile. One number, the seed, decides everything, so a run that fails can be repeated.
//!
//! Every run checks that the history is linearizable:
//!
//! * Every node gives the same answer to the same command. At the end, a new machine gets all
//!   commands one by one, and has to give these answers too.
//! * Every read shows what this new machine shows after the same commands, and misses nothing that
//!   was acknowledged before the read began.
//! * Every acknowledged command was applied exactly once, and no refused one.
//!
//! So a run finds an `apply` that depends on a clock, a random number, or the size of a batch, and a
//! `restore` that forgets something. It also checks the claims of the specification on every step.
//!
//! ```
//! use std::io::{self, Read, Write};
//!
//! use quorate::testing::Simulation;
//! use quorate::{Command, Response, StateMachine};
//!
//! /// Adds up the lengths of all commands.
//! #[derive(Default)]
//! struct Sum(u64);
//!
//! impl StateMachine for Sum {
//!     fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
//!         let add = |command: &Command<'_>| {
//!             self.0 += command.bytes.len() as u64;
//!             self.0.to_string().into_bytes()
//!         };
//!         commands.iter().map(add).collect()
//!     }
//!
//!     fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
//!         let sum = self.0;
//!         move |out| out.write_all(&sum.to_le_bytes())
//!     }
//!
//!     fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
//!         let mut sum = [0; 8];
//!         state.read_exact(&mut sum)?;
//!         self.0 = u64::from_le_bytes(sum);
//!         Ok(())
//!     }
//! }
//!
//! let simulation = Simulation::new(Sum::default, |mut client| async move {
//!     // Both return `None` when the run is over.
//!     while client.write("hello").await.is_some() {
//!         client.read(|sum: &Sum| sum.0).await;
//!     }
//! });
//! simulation.check(0..3);
//! ```

// Also in this folder: the tests that run the real node under simulated faults, and the means to break
// the driver's promises one at a time.
#[cfg(any(test, feature = "testing"))]
#[cfg_attr(not(feature = "optimised"), allow(dead_code, reason = "only tests list the promises"))]
mod broken;
#[cfg(any(test, feature = "testing"))]
mod killed_store;
#[cfg(any(test, fuzzing))]
#[doc(hidden)]
pub mod laws;
#[cfg(test)]
pub(crate) mod models;
mod no_state;
#[cfg(test)]
mod planted;
#[cfg(any(test, feature = "testing"))]
#[cfg_attr(not(feature = "optimised"), allow(dead_code, reason = "its own tests use the rest"))]
mod sim;
#[cfg(any(test, fuzzing))]
mod typed_laws;
#[cfg(any(test, feature = "testing"))]
mod upgrade;

#[cfg(any(test, feature = "testing"))]
#[doc(hidden)]
pub use self::broken::Promise;
#[cfg(any(test, feature = "testing"))]
pub use self::killed_store::check_durable;
pub use self::no_state::NoState;
#[cfg(any(test, feature = "testing"))]
pub use self::sim::kit::{Client, Faults, SimulatedFile, Simulation, Violation};
#[cfg(any(test, feature = "testing"))]
pub use self::upgrade::{check_upgrade, check_upgrade_with_stamps};
