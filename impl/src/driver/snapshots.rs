//! Passes the machine's snapshots to the storage, and gets one out of turn for an operator.

use quorate_spec::{Index, Input};
use thiserror::Error;
use tokio::sync::oneshot;
use tracing::warn;

use super::{Driver, leadership_transfers};
use crate::driver::errors::{StopReason, Stopped};
use crate::machine::snapshots::TakenSnapshot;
use crate::runtime::host::NodeHost;
use crate::storage::record::ContentSource;

/// Why [`Handle::snapshot`](crate::Handle::snapshot) has no snapshot.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// The state machine or the disk could not write the snapshot. The node goes on, with its whole log.
    #[error("the snapshot failed, so the log was not compacted: {0}")]
    Failed(String),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

pub(crate) type SnapshotAnswer = oneshot::Sender<Result<Index, SnapshotError>>;

pub(super) const NO_ROOM: &str =
    "the disk has no room for it. Make room, and try again after the next write";

/// The last index of the latest snapshot at each stage.
///
/// `compacted <= durable` always holds. `finished < submitted` holds while the storage writes a snapshot.
/// An abandoned snapshot raises `finished`, and not `durable`.
pub(crate) struct SnapshotIndices {
    /// The latest snapshot that was handed to the storage since the start.
    pub(super) submitted: Index,
    /// The latest one that the storage reported durable or abandoned.
    pub(super) finished: Index,
    /// The latest one that is durable or being installed.
    pub(super) durable: Index,
    /// The latest one that was reported to the node.
    pub(super) compacted: Index,
}

impl SnapshotIndices {
    /// The indices of a node whose log begins after `base`.
    pub(crate) fn new(base: Index) -> SnapshotIndices {
        let (submitted, finished) = (Index::ZERO, Index::ZERO);
        SnapshotIndices { submitted, finished, durable: base, compacted: base }
    }

    pub(super) fn is_writing(&self) -> bool {
        self.finished < self.submitted
    }
}

/// The snapshots that are wanted out of turn.
#[derive(Debug, Default)]
pub(crate) struct WantedSnapshots {
    /// The operators who wait, each for a snapshot that covers this entry.
    operators: Vec<(Index, SnapshotAnswer)>,
    /// Whether the state machine was asked, and has delivered no result since.
    pub(super) is_asked: bool,
}

impl WantedSnapshots {
    pub(super) fn add(&mut self, applied: Index, answer: SnapshotAnswer) {
        self.operators.retain(|(_, answer)| !answer.is_closed());
        self.operators.push((applied, answer));
    }

    /// Answers the operators for whom a snapshot up to `last` is enough.
    fn answer(&mut self, last: Index, outcome: impl Fn() -> Result<Index, SnapshotError>) {
        for (_, answer) in self.operators.extract_if(.., |(wanted, _)| *wanted <= last) {
            let _ = answer.send(outcome());
        }
    }
}

impl<H: NodeHost> Driver<H> {
    /// Answers the operators whose snapshot is durable, and asks the state machine for the next one.
    pub(super) fn serve_wanted_snapshots(&mut self) -> Result<(), StopReason> {
        let (wanted, durable) = (&mut self.wanted, self.snapshots.durable);
        if wanted.operators.is_empty() {
            return Ok(());
        }
        wanted.answer(durable, || Ok(durable));
        // Any other finished snapshot was abandoned, and the storage never takes it again.
        wanted.answer(self.snapshots.finished, || Err(SnapshotError::Failed(NO_ROOM.to_owned())));
        let applied = self.published.last_applied();
        let is_new = |last: Index| last > self.snapshots.submitted && last <= applied;
        if !wanted.is_asked && wanted.operators.iter().any(|(last, _)| is_new(*last)) {
            wanted.is_asked = true;
            self.delivery.snapshot();
            self.deliver()?;
        }
        Ok(())
    }

    /// Hands a snapshot of the state machine to the storage, or reports its failure.
    pub(super) fn snapshot_taken(&mut self, taken: TakenSnapshot) -> Result<(), StopReason> {
        self.wanted.is_asked = false;
        self.upkeep_snapshot(&taken);
        match taken {
            Ok(state) => {
                self.for_peers.written(&state, self.snapshots.durable);
                // The machine may answer a request with a snapshot that it had just taken by itself.
                if state.last.index > self.snapshots.submitted.max(self.snapshots.durable) {
                    self.submit_snapshot(state);
                }
                Ok(())
            }
            Err((last, why)) => {
                self.wanted.answer(last, || Err(SnapshotError::Failed(why.clone())));
                self.snapshot_has_failed()
            }
        }
    }

    /// Lets a voter lead that may be in better order.
    pub(super) fn hand_over(&mut self, reason: &str) -> Result<(), StopReason> {
        let successor =
            leadership_transfers::successor(&self.node, &self.protocol.params, self.clock.now());
        let Some(to) = successor else { return Ok(()) };
        warn!(%to, reason, "the node hands its leadership over");
        self.step(Input::TransferLeadership(to), ContentSource::Protocol)
    }
}
