//! Knows whether this node still waits for `quorate init`, and says so in the same words everywhere.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use quorate::tcp::TcpTransport;

use super::caller::Unanswered;

/// A node cannot tell a new cluster from a missing volume, so the warning comes before the command.
pub(crate) const WAITS_FOR_INIT: &str = "this node has no data, and belongs to no cluster yet. If it should have \
    data, do NOT run `quorate init`: check its mount and --data. If the cluster is new, run `quorate init` once";

/// The wait of a founder until its cluster has begun.
pub(crate) struct InitWait {
    network: Arc<TcpTransport>,
    /// The transport's status is too slow for each command, and a wait never begins again.
    is_over: AtomicBool,
}

impl InitWait {
    pub(crate) fn new(network: Arc<TcpTransport>) -> InitWait {
        InitWait { network, is_over: false.into() }
    }

    pub(crate) fn lasts(&self) -> bool {
        if self.is_over.load(Relaxed) {
            return false;
        }

        let lasts = self.network.status().waits_for_init;
        self.is_over.fetch_or(!lasts, Relaxed);
        lasts
    }

    pub(super) fn refuse(&self) -> Result<(), Unanswered> {
        if self.lasts() { Err(Unanswered::Refused(WAITS_FOR_INIT)) } else { Ok(()) }
    }
}
