//! What the benchmarks share: a cluster on this machine, a store on the disk, and ways to measure. The
//! programs are in `src/bin`. `peers/` uses this crate too.

#![allow(missing_docs, reason = "the crate is not published")]
#![allow(
    clippy::len_without_is_empty,
    clippy::new_without_default,
    reason = "no benchmark needs them"
)]

pub mod cluster;
pub mod latencies;
pub mod machine;
#[cfg(feature = "programs")]
pub mod store;

/// Any error of a task.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The middle figure, or 0 if there is none.
pub fn median(mut figures: Vec<f64>) -> f64 {
    figures.sort_by(f64::total_cmp);
    figures.get(figures.len() / 2).copied().unwrap_or(0.0)
}
