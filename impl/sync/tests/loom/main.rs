//! Tests that try every interleaving of the threads, and every value that the memory model lets
//! them see. They run only under `--cfg quorate_loom`; `CONTRIBUTING.md` has the command.
//!
//! Each test requires a minimum number of executions. A type that loom does not know would give
//! only one, and prove nothing. For each constant of `Promises`, one test breaks it and expects loom to
//! find the bug.

#[cfg(quorate_loom)]
mod explore;
#[cfg(quorate_loom)]
mod group;
#[cfg(quorate_loom)]
mod mistakes;
#[cfg(quorate_loom)]
mod published;
#[cfg(quorate_loom)]
mod queue;
