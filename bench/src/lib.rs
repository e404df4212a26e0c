//! What the benchmarks share: a cluster on this machine, a store on the disk, and ways to measure. The
//! programs are in `src/bin`. `bench/openraft/` uses this crate too.

#![allow(missing_docs, reason = "the crate is not published")]
#![allow(
    clippy::len_without_is_empty,
    clippy::new_without_default,
    reason = "no benchmark needs them"
)]

pub mod cluster;
pub mod kernel;
pub mod latencies;
pub mod load;
pub mod machine;
#[cfg(feature = "programs")]
pub mod store;

pub use quorate_test_support::median::median;

/// Any error of a task.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;
