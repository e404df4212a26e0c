//! Checks your own [`Storage`] against the laws that a node depends on.
//!
//! Every promise that a node makes depends on its storage. So most laws crash the disk and compare
//! what it recovers with what was submitted and reported. To run them, implement [`CrashingDisk`]:
//! a way to open the storage, and a crash that leaves what a power loss would leave.
//!
//! ```
//! use quorate::storage::conformance::{self, CrashingDisk};
//! use quorate::memory::MemoryStorage;
//! use quorate::memory::MemoryDisk;
//! use quorate_spec::{Configuration, NodeId};
//!
//! struct InMemory(MemoryDisk);
//!
//! impl CrashingDisk for InMemory {
//!     type Storage = MemoryStorage;
//!
//!     fn open(&mut self) -> MemoryStorage {
//!         self.0.open()
//!     }
//!
//!     fn crash(&mut self, running: MemoryStorage) {
//!         self.0.crash();
//!         drop(running);
//!     }
//! }
//!
//! # tokio::runtime::Runtime::new()?.block_on(async {
//! conformance::check(|| InMemory(MemoryDisk::new(Configuration::of([NodeId(1)])))).await?;
//! # Ok::<_, Box<dyn std::error::Error>>(())
//! # })?;
//! # Ok::<_, Box<dyn std::error::Error>>(())
//! ```

mod laws;
mod run;
mod script;

use quorate_spec::EntryId;
use thiserror::Error;

use crate::storage::record::Record;
use crate::storage::{Lookup, Storage, StorageError, Stretch};

pub use self::laws::Law;
#[cfg(all(test, feature = "optimised"))]
pub(crate) use self::script::random;
pub use self::script::{Contents, Script, ScriptAction};

/// A disk that can lose its power, for testing the storage on it.
pub trait CrashingDisk {
    /// The storage to check.
    type Storage: Storage;

    /// Opens the disk. The previous storage was closed or has crashed.
    fn open(&mut self) -> Self::Storage;

    /// Simulates a power loss while a storage is running. It must write nothing after this. Writes
    /// that it has not reported may or may not be on the disk.
    fn crash(&mut self, running: Self::Storage);

    /// Stops writes from becoming durable until [`CrashingDisk::release`] is called. Return false
    /// if the disk cannot do this; the laws then check less.
    fn hold(&mut self) -> bool {
        false
    }

    /// Lets writes become durable again.
    fn release(&mut self) {}

    /// Makes the next write, or the next few, fail. Return false if the disk cannot do this;
    /// [`Law::FailureIsFinal`] then checks nothing.
    fn fail(&mut self) -> bool {
        false
    }
}

/// A storage broke a law.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[error("the storage breaks {law:?}: {what}")]
pub struct StorageViolation {
    /// The broken law.
    pub law: Law,
    /// What the storage did.
    pub what: String,
}

/// Checks every law, each on a new disk.
///
/// # Errors
/// The first law that the storage breaks.
pub async fn check<D: CrashingDisk>(mut disk: impl FnMut() -> D) -> Result<(), StorageViolation> {
    for law in Law::ALL {
        law.check(&mut disk()).await?;
    }
    Ok(())
}

/// Reads the record of this entry, from memory or from the disk. None if the log does not have the
/// entry.
///
/// # Errors
/// Why the record cannot be read.
pub async fn record(storage: &impl Storage, id: EntryId) -> Result<Option<Record>, StorageError> {
    match storage.read(id) {
        Lookup::Here(record) => Ok(Some(record)),
        Lookup::Gone => Ok(None),
        Lookup::Away => {
            let stretch = Stretch { first: id, entries: 1, bytes: 0 };
            Ok(storage.fetch(stretch).await?.into_iter().next())
        }
    }
}
