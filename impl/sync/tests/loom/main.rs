//! Tests that try the interleavings of the threads, and the values that the memory model lets
//! them see. This program compiles the crate's own source files, and replaces only `backend`.
//!
//! A test with threads requires a minimum number of executions. A type that loom does not know
//! would give only one, and prove nothing. For each constant of `Promises`, one test breaks it and
//! expects loom to find the bug.

#![allow(dead_code, unreachable_pub, reason = "the crate's files offer more than the models use")]

#[path = "../../src/counted.rs"]
mod counted;
#[path = "../../src/group.rs"]
mod group;
#[path = "../../src/places.rs"]
mod places;
#[path = "../../src/primitives.rs"]
mod primitives;
#[path = "../../src/promises.rs"]
mod promises;
#[path = "../../src/published.rs"]
mod published;
#[path = "../../src/queue.rs"]
mod queue;
#[path = "../../src/saved.rs"]
mod saved;
#[path = "../../src/shared_files.rs"]
mod shared_files;
#[path = "../../src/value_lock.rs"]
mod value_lock;

mod backend;
mod explore;
mod mistakes;
mod models {
    mod group;
    mod peers;
    mod places;
    mod published;
    mod queue;
    mod shared_files;
    mod value_lock;
    mod writer_steps;
}

use group::*;
use places::*;
use promises::*;
use published::*;
use queue::*;
