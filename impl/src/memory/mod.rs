//! Disks and networks in memory, and a whole cluster in one process, for tests and examples.

mod cluster;
mod disk;
mod network;
mod paused_time;

pub use cluster::Cluster;
#[cfg(any(test, feature = "testing"))]
pub(crate) use disk::DiskContents;
pub use disk::{MemoryDisk, MemoryStorage};
pub use network::{Network, Tap};
