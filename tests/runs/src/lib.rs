//! Random runs of the simulation in `quorate_lab::simulation`. A failing run is shrunk to the
//! steps that matter.
//!
//! ```text
//! Traces ──▶ SimulationTrace ──▶ simulation::run ──▶ every claim holds, or a FailedRun
//! (proptest)   ▲                                                                 │
//!              └──────────────────── TraceTree shrinks the run ◀─────────────────┘
//! ```
//!
//! | file | what it does |
//! |---|---|
//! | `strategy` | generates random runs, and shrinks a failing one |
//! | `search` | looks for a failing run in many random ones |
//! | `recording` | decides when a saved run is replaced |
//!
//! `QUORATE_SCALE=100 cargo test -p quorate-random-runs` tries a hundred times as many runs.
//! `QUORATE_SEED=2` adds as many other runs.

mod recording;
mod search;
mod strategy;

pub use recording::is_to_be_recorded;
pub use search::{Counterexample, Search, Seen, Shrink};
pub use strategy::{TraceTree, Traces};
