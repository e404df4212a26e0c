//! Tests with random runs, one file for each subject, built as one program.
#![allow(clippy::unwrap_used, missing_docs)]

mod claims;
mod disturbance;
mod leases;
mod recovery;
mod shrinking;
mod stalls;
