//! Tests that try the interleavings of the threads, and the values that the memory model lets
//! them see. This program compiles the crate's own source files, and replaces only `backend`.
//!
//! A test with threads requires a minimum number of executions. A type that loom does not know
//! would give only one, and prove nothing. For each constant of `Promises`, one test breaks it and
//! expects loom to find the bug.

#![allow(dead_code, unreachable_pub, reason = "the crate's files offer more than the models use")]

#[path = "../../src/awaited.rs"]
mod awaited;
#[path = "../../src/counted.rs"]
mod counted;
#[path = "../../src/file_index.rs"]
mod file_index;
#[path = "../../src/group.rs"]
mod group;
#[path = "../../src/in_flight.rs"]
mod in_flight;
#[path = "../../src/lease_clock.rs"]
mod lease_clock;
#[path = "../../src/places.rs"]
mod places;
#[path = "../../src/primitives.rs"]
mod primitives;
#[path = "../../src/progress.rs"]
mod progress;
#[path = "../../src/promises.rs"]
mod promises;
#[path = "../../src/published.rs"]
mod published;
#[path = "../../src/queue.rs"]
mod queue;
#[path = "../../src/saved.rs"]
mod saved;
#[path = "../../src/seats.rs"]
mod seats;
#[path = "../../src/session_window.rs"]
mod session_window;
#[path = "../../src/shared_files.rs"]
mod shared_files;
#[path = "../../src/value_lock.rs"]
mod value_lock;
#[path = "../../src/value_stage.rs"]
mod value_stage;

mod backend;
mod explore;
mod mistakes;
mod task;
mod models {
    mod awaited;
    mod file_index;
    mod group;
    mod in_flight;
    mod lease_clock;
    mod peers;
    mod places;
    mod progress;
    mod published;
    mod queue;
    mod seats;
    mod session_window;
    mod shared_files;
    mod value_lock;
    mod value_stage;
    mod writer_steps;
}

use group::*;
use places::*;
use promises::*;
use published::*;
use queue::*;
