//! Gets a snapshot out of turn: because an operator asks for one, or because the leader's own is damaged.

use quorate_spec::{Index, Input, Instant};
use thiserror::Error;
use tokio::sync::oneshot;
use tracing::warn;

use super::{Driver, leadership_transfers};
use crate::driver::errors::{StopReason, Stopped};
use crate::machine::sessions::{self, SessionId};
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

const NO_SNAPSHOT: &str = "it has no intact snapshot for its peers";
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
    /// The last entry of a damaged snapshot, until a later one is durable or has failed.
    damaged: Option<Index>,
    /// The last damaged snapshot, and when the damage was found.
    last_damage: Option<(Index, Instant)>,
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
        if wanted.operators.is_empty() && wanted.damaged.is_none() {
            return Ok(());
        }
        wanted.answer(durable, || Ok(durable));
        wanted.damaged.take_if(|damaged| *damaged < durable);
        // Any other finished snapshot was abandoned, and the storage never takes it again.
        wanted.answer(self.snapshots.finished, || Err(SnapshotError::Failed(NO_ROOM.to_owned())));
        if self.snapshots.finished > durable && wanted.damaged.take().is_some() {
            return self.hand_over(NO_SNAPSHOT);
        }
        let applied = self.published.last_applied();
        let is_new = |last: Index| last > self.snapshots.submitted && last <= applied;
        let mut asked =
            wanted.operators.iter().map(|(last, _)| *last).chain(wanted.damaged.map(Index::next));
        if !wanted.is_asked && asked.any(is_new) {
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
            // The machine may answer a request with a snapshot that it had just taken by itself.
            Ok(state)
                if state.last.index <= self.snapshots.submitted.max(self.snapshots.durable) => {}
            Ok(state) => {
                if !state.bytes.is_stub() {
                    self.for_peers.failures = 0;
                }
                self.submit_snapshot(state);
            }
            Err((last, why)) => {
                let fails_again = self.snapshot_has_failed(last);
                self.wanted.answer(last, || Err(SnapshotError::Failed(why.clone())));
                if self.wanted.damaged.take().is_some() || fails_again {
                    return self.hand_over(NO_SNAPSHOT);
                }
            }
        }
        Ok(())
    }

    /// Whether a peer needs the snapshot that the log begins with, and that snapshot cannot be read.
    pub(super) fn is_base_damaged(&self) -> bool {
        let base = self.node.log().base().index;
        self.snapshots_in_flight.values().any(|it| it.last == base && it.damage.is_reported())
    }

    /// Starts to replace a snapshot that a transfer could not read. `compact` then makes the log begin with
    /// the new one, and the transfer starts again.
    pub(super) fn replace_damaged_snapshot(&mut self, now: Instant) -> Result<(), StopReason> {
        let base = self.node.log().base().index;
        if !self.is_base_damaged() || self.wanted.damaged.is_some() || self.snapshots.durable > base
        {
            return Ok(());
        }
        let recent = self.wanted.last_damage.filter(|(_, at)| now < at.after(self.patience()));
        // The replacement has just failed. The next attempt comes with the next transfer.
        if recent.is_some_and(|(last, _)| last == base) {
            return Ok(());
        }
        warn!(
            index = base.0,
            "the snapshot is damaged, so the node takes a new one: check the disk"
        );
        (self.wanted.damaged, self.wanted.last_damage) = (Some(base), Some((base, now)));
        self.propose_nothing_after(base)?;
        // Two damaged snapshots in a row point to a failing disk.
        if recent.is_some() { self.hand_over(NO_SNAPSHOT) } else { Ok(()) }
    }

    /// Gives a leader's log an entry after this one, for a new snapshot to end with.
    pub(super) fn propose_nothing_after(&mut self, last: Index) -> Result<(), StopReason> {
        if self.node.log().last().index > last {
            return Ok(());
        }
        // No session has the id 0, so this entry changes nothing.
        let nothing = ContentSource::Clients(vec![sessions::close(SessionId(0))]);
        self.step(Input::Propose { count: 1 }, nothing)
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
