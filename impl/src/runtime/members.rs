//! Shows a node's clients and its other tasks who belongs to the cluster.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use quorate_spec::NodeId;

use crate::runtime::lock::{PlainFlag, PlainLock, lock};

/// Only the driver changes it.
#[derive(Debug, Default)]
pub(crate) struct Members {
    /// The voters and learners of the latest configuration in the log.
    ids: PlainLock<BTreeSet<NodeId>>,
    /// Whether this node was a member, and no longer is.
    is_removed: PlainFlag,
    /// The members on old copies of their directories, and whether this node is one of them.
    old_copies: PlainLock<BTreeSet<NodeId>>,
    is_old_copy: PlainFlag,
}

impl Members {
    pub(crate) fn set(&self, ids: BTreeSet<NodeId>) {
        *lock(&self.ids) = ids;
    }

    pub(crate) fn ids(&self) -> BTreeSet<NodeId> {
        lock(&self.ids).clone()
    }

    pub(crate) fn contains(&self, id: NodeId) -> bool {
        lock(&self.ids).contains(&id)
    }

    pub(crate) fn set_old_copies(&self, ids: BTreeSet<NodeId>, me: NodeId) {
        self.is_old_copy.store(ids.contains(&me), Ordering::Release);
        *lock(&self.old_copies) = ids;
    }

    pub(crate) fn old_copies(&self) -> BTreeSet<NodeId> {
        lock(&self.old_copies).clone()
    }

    pub(crate) fn is_old_copy(&self) -> bool {
        self.is_old_copy.load(Ordering::Acquire)
    }

    pub(crate) fn set_removed(&self, is_removed: bool) {
        self.is_removed.store(is_removed, Ordering::Release);
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.is_removed.load(Ordering::Acquire)
    }
}
