//! All tests of the checker in one program, with a file for each subject.
#![allow(clippy::unwrap_used, missing_docs)]

mod bounds;
mod clocks;
mod command_line;
mod common;
mod coverage;
mod documents;
mod enumeration;
mod everything;
mod explained;
mod explore;
mod lab;
mod ledger;
mod leeway;
mod linearizability;
mod links;
mod math;
mod mutants;
mod progress;
mod proof;
mod quotient;
mod reductions;
mod server;
mod slices;
mod sources;
mod tables;
