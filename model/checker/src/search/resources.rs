//! What a search may use besides its threads: memory, a checkpoint, and other processes.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::search::usable_memory::usable_memory;

/// The resources of a search. None of them changes its counts or the length of its traces.
#[derive(Clone, Default)]
pub struct Resources {
    /// The bytes that the process may have in memory. The default is three quarters of what is
    /// available.
    pub memory: Option<u64>,
    /// The directory in which the search saves each level, and from which it continues.
    pub checkpoint: Option<PathBuf>,
    /// The other processes that share the search.
    pub workers: Option<Arc<dyn Exchange>>,
    /// For tests, which share their process: the bytes for fingerprints, and again for caches. Rounds are
    /// then short, so that a small slice has several in a level.
    pub table_bytes: Option<usize>,
}

impl Resources {
    /// The limit of memory, if there is one.
    pub(crate) fn memory_limit(&self) -> Option<u64> {
        self.memory.or_else(|| Some(usable_memory()? / 4 * 3))
    }

    /// The resources for a second search of another model, which must not use the first one's files.
    pub(crate) fn without_checkpoint(&self) -> Resources {
        Resources { checkpoint: None, ..self.clone() }
    }
}

/// Connects the processes of one search, its *workers*.
pub trait Exchange: Send + Sync {
    /// The number of this worker, and the number of all workers.
    fn position(&self) -> (usize, usize);

    /// Sends one message to each worker, this one included. Returns the message of each worker.
    ///
    /// # Errors
    /// A sentence, if a worker has ended or is silent.
    fn swap(&self, outgoing: Vec<Vec<u8>>) -> Result<Vec<Vec<u8>>, String>;
}

/// The maximum number of workers.
pub const MOST_WORKERS: usize = 256;

/// Why a search could not go on. It then proves nothing.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum SearchError {
    /// What cannot move to the disk needs more than this many bytes.
    Memory(u64),
    /// A file could not be written or read.
    Disk(String),
    /// Another worker has ended, is silent, or has failed.
    Worker(String),
    /// The checkpoint or a worker belongs to another check, or the checkpoint is damaged.
    Refused(String),
}

impl fmt::Display for SearchError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SearchError::Memory(limit) => write!(
                f,
                "the data that cannot move to the disk needs more than {} MiB: allow more memory, or \
                 choose smaller bounds",
                limit >> 20
            ),
            SearchError::Disk(text) | SearchError::Worker(text) | SearchError::Refused(text) => {
                f.write_str(text)
            }
        }
    }
}

impl std::error::Error for SearchError {}
