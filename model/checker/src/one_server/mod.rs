//! Checks one real server and its disk against every message, timer, disk report and crash.
//!
//! There is no network and no other server: any message within the bounds may arrive at any time, any
//! number of times. That is enough for safety, because Refines judges one server at a time and the
//! proof has no bounds. A check needs no chosen run, and it reaches clusters of seven.
//!
//! ```text
//!   catalogue ──▶ search, random ──▶ inputs ──▶ judge ──▶ Protocol::step
//!                       │                         ├─ Monitor, as under `--verify`
//!                       ▼                         ├─ duties: timers, requests, answers
//!                  run, in sentences              └─ shift: the same step with large numbers
//! ```

mod bounds;
mod catalogue;
mod choices;
mod duties;
mod inputs;
mod judge;
mod members;
mod random;
mod run;
mod search;
mod shift;
mod start;
mod state;
mod witness;

pub use bounds::OneServerCheck;
pub use catalogue::{FAMILY, all, first, named};
pub use judge::{CLAIMS, Finding};
pub use run::OneServerRun;
pub use search::{Limits, OneServerResult, check};
