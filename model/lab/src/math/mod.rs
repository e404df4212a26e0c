//! The mathematics of consensus: which network splits are dangerous, how far apart election
//! timeouts must be, and how long a commit takes. These calculations use floating point and are not
//! part of the model checks.
//!
//! Formulas give the results where possible. [`cluster`] measures the rest: it runs production's
//! transition functions with a clock, delays and disks. `quorate-model math` prints the results,
//! and `docs/internals/math.md` explains them.

pub mod binomial;
pub mod cluster;
pub mod delay;
pub mod estimate;
pub mod jitter;
pub mod latency;
pub mod majorities;
pub mod quorum;
