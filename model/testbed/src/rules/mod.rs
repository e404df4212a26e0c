//! The guards of the specification, the mutants that break them one at a time, and a record of what
//! happened in a run.

pub mod coverage;
pub mod exempt;
pub mod guards;
pub mod mutants;
pub mod own;
pub mod quorums;
pub mod released;
pub mod spec_functions;
pub mod witness;
