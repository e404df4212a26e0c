//! The shared data structures of a node that loom tests. They do not use tokio.
//!
//! * [`Published`]: the part of the node's state that readers on any thread may use.
//! * [`queue`]: the queue from the owner of a node to its writer thread.
//! * [`group::run`]: the loop of the writer thread. It decides what counts as durable, and when.
//! * [`RecordPlaces`]: where each durable entry is on the disk.
//! * `SharedFiles`: the chunks of snapshots, which are removed while others are written.
//! * `ValueLock`: the lock of a typed value. Only the crate `quorate` may use it, and any release may change it.
//!
//! Production runs these types on the standard library's locks and atomics. The tests in `tests/loom`
//! compile the same files with loom's. They try the interleavings of the threads, and every value
//! that the memory model lets a thread see. They also break one promise at a time (see
//! [`Promises`]), and loom must find each bug.

mod backend;
mod counted;
pub mod group;
mod places;
mod primitives;
mod promises;
mod published;
mod queue;
mod saved;
mod shared_files;
mod value_lock;

pub use group::{GroupWriter, Next, run, step};
pub use places::{LogChange, RecordPlace, RecordPlaces};
pub use promises::{KeepsPromises, Promises};
pub use published::{Published, SharedNumber};
pub use queue::{QueueState, Receiver, Sender, queue};
#[doc(hidden)]
pub use {
    counted::CountedValue, saved::SavedValue, shared_files::SharedFiles, value_lock::ValueLock,
};
