//! The shared data structures of a node that loom tests. They do not use tokio.
//!
//! * [`Published`]: the part of the node's state that readers on any thread may use.
//! * [`queue`]: the queue from the owner of a node to its writer thread.
//! * [`group::run`]: the loop of the writer thread. It decides what counts as durable, and when.
//! * [`RecordPlaces`]: where each durable entry is on the disk.
//!
//! Only the crate `quorate` may use the hidden types, and any release may change them. `docs/internals/node.md`
//! lists them all.
//!
//! Production runs these types on the standard library's locks and atomics. The tests in `tests/loom`
//! compile the same files with loom's. They try the interleavings of the threads, and every value
//! that the memory model lets a thread see. They also break one promise at a time (see
//! [`Promises`]), and loom must find each bug.

mod awaited;
mod backend;
mod counted;
mod file_index;
pub mod group;
mod in_flight;
mod lease_clock;
mod places;
mod primitives;
mod progress;
mod promises;
mod published;
mod queue;
mod saved;
mod seats;
mod session_window;
mod shared_files;
mod value_lock;
mod value_stage;

pub use group::{GroupWriter, Next, run, step};
pub use places::{LogChange, RecordPlace, RecordPlaces};
pub use promises::{KeepsPromises, Promises};
pub use published::{Published, SharedNumber};
pub use queue::{QueueState, Receiver, Sender, queue};
#[doc(hidden)]
pub use {
    awaited::AwaitedValue,
    counted::CountedValue,
    file_index::FileIndex,
    in_flight::{WriteInFlight, WritesInFlight},
    lease_clock::{LeaseClock, SystemClock},
    progress::MachineProgress,
    saved::SavedValue,
    seats::{SeatGuard, Seats},
    session_window::{SessionWindow, WindowGate, WindowPlace},
    shared_files::SharedFiles,
    value_lock::ValueLock,
    value_stage::ValueStage,
};

/// The lease clock of this process.
#[doc(hidden)]
pub static LEASE_CLOCK: LeaseClock = LeaseClock::new(primitives::AtomicI64::new(i64::MIN));
