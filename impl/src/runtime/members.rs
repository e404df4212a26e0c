//! Shows a node's clients and its other tasks who belongs to the cluster.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_spec::NodeId;

use crate::runtime::lock::lock;

/// Only the driver changes it.
#[derive(Debug, Default)]
pub(crate) struct Members {
    /// The voters and learners of the latest configuration in the log.
    ids: Mutex<BTreeSet<NodeId>>,
    /// Whether this node was a member, and no longer is.
    is_removed: AtomicBool,
}

impl Members {
    pub(crate) fn set(&self, ids: BTreeSet<NodeId>) {
        *lock(&self.ids) = ids;
    }

    pub(crate) fn contains(&self, id: NodeId) -> bool {
        lock(&self.ids).contains(&id)
    }

    pub(crate) fn set_removed(&self, is_removed: bool) {
        self.is_removed.store(is_removed, Ordering::Release);
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.is_removed.load(Ordering::Acquire)
    }
}
