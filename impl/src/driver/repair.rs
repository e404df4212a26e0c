//! Repairs stored data from the node's own state machine. A new snapshot replaces a damaged one, and a
//! compaction makes a damaged part of the log obsolete.

use std::io;

use quorate_spec::{Index, Instant};
use tracing::warn;

use super::Driver;
use super::errors::StopReason;
use super::snapshots::{NO_ROOM, SnapshotAnswer, SnapshotError};
use super::upkeep::UpkeepEvent;
use crate::machine::snapshots::TakenSnapshot;
use crate::runtime::host::NodeHost;
use crate::storage::record::MachineState;
use crate::storage::stored_files::Remedy;

/// The snapshots that the node needs for the sake of its disk.
#[derive(Debug, Default)]
pub(super) struct Repairs {
    /// The durable snapshot up to this entry is to be written again, unless a later one comes.
    renew: Option<Index>,
    /// The operators who wait for that.
    operators: Vec<SnapshotAnswer>,
    is_rewriting: bool,
    /// The log is never compacted to the snapshot up to this entry.
    pub(super) damaged: Option<Index>,
    /// A snapshot is wanted that covers this entry.
    cover: Option<Index>,
    /// No follower may delay the compaction up to this entry.
    pub(super) urgent: Index,
    /// When the first and the last of the latest snapshots have failed.
    pub(super) failed: Option<(Instant, Instant)>,
}

impl<H: NodeHost> Driver<H> {
    /// An operator asks for a snapshot. If the machine has applied nothing new, the last one is written again:
    /// its files may have rotted.
    pub(super) fn operator_wants_snapshot(&mut self, answer: SnapshotAnswer) {
        let (applied, durable) = (self.published.last_applied(), self.snapshots.durable);
        if self.delivery.lacks_state {
            let why = "the node has lost its snapshot, and waits for a peer to send one";
            let _ = answer.send(Err(SnapshotError::Failed(why.to_owned())));
        } else if applied <= durable && durable > Index::ZERO && self.upkeep.room.is_some() {
            let repairs = &mut self.upkeep.repairs;
            repairs.operators.retain(|answer| !answer.is_closed());
            repairs.operators.push(answer);
            repairs.renew = Some(durable);
        } else {
            self.wanted.add(applied, answer);
        }
    }

    pub(super) fn damage_found(&mut self, remedy: Remedy) {
        let (durable, may_try) = (self.snapshots.durable, self.may_try_snapshot());
        let repairs = &mut self.upkeep.repairs;
        match remedy {
            Remedy::Snapshot(last) if last < durable => {
                repairs.urgent = repairs.urgent.max(durable)
            }
            // A later snapshot is durable, and its report is on the way. The scrub comes again.
            Remedy::Snapshot(last) if last > durable => {}
            Remedy::Snapshot(last) => {
                (repairs.damaged, repairs.urgent) = (Some(last), repairs.urgent.max(last.next()));
                repairs.renew = repairs.renew.max(Some(last).filter(|_| may_try));
            }
            Remedy::Compaction => self.want_compaction(self.node.log().last().index),
        }
    }

    /// Asks for a snapshot that covers `last`, and compacts the log without regard to followers.
    pub(super) fn want_compaction(&mut self, last: Index) {
        if self.upkeep.repairs.cover.is_none() && self.may_try_snapshot() {
            let repairs = &mut self.upkeep.repairs;
            (repairs.cover, repairs.urgent) = (Some(last), repairs.urgent.max(last));
        }
    }

    /// Each attempt may read the whole state. So the pause after a failure lasts as long as snapshots have been
    /// failing: at least one election timeout, and at most 64.
    fn may_try_snapshot(&self) -> bool {
        let timeout = self.protocol.params.election_timeout.0;
        let is_over = |(first, last): (Instant, Instant)| {
            let pause = (last.0 - first.0).clamp(timeout, timeout.saturating_mul(64));
            self.clock.now().0 >= last.0.saturating_add(pause)
        };
        self.limits.entries_per_snapshot != u64::MAX
            && self.upkeep.repairs.failed.is_none_or(is_over)
    }

    /// Ends the repairs that are done, and asks the state machine for the snapshot that the others need.
    pub(super) fn continue_repairs(&mut self) -> Result<(), StopReason> {
        let healed = self.upkeep.chunks.take_healed();
        if healed > 0 {
            self.observer.metrics.stored.damages.inc_by(healed);
            self.observer.metrics.stored.repairs.inc_by(healed);
        }
        if self.snapshots.is_writing() || self.delivery.lacks_state {
            return Ok(());
        }
        let (durable, end) = (self.snapshots.durable, self.node.log().last().index);
        if self.upkeep.repairs.renew.is_some_and(|last| last < durable) {
            self.renewed(&Ok(durable));
        }
        let repairs = &mut self.upkeep.repairs;
        // A leader may have replaced the end of the log.
        repairs.cover = repairs.cover.map(|last| last.min(end)).filter(|last| *last > durable);
        let is_due = repairs.renew.is_some() && !repairs.is_rewriting
            || repairs.cover.is_some_and(|last| last <= self.published.last_applied());
        if is_due && !std::mem::replace(&mut self.wanted.is_asked, true) {
            self.delivery.snapshot();
            self.deliver()?;
        }
        Ok(())
    }

    /// A snapshot with a new last entry goes to the storage like any other. This handles the rest.
    pub(super) fn repair_with(&mut self, taken: &TakenSnapshot) {
        let (durable, repairs) = (self.snapshots.durable, &mut self.upkeep.repairs);
        match taken {
            Ok(state) if state.last.index == durable && repairs.renew.is_some() => {
                self.rewrite(state.clone())
            }
            Ok(state) if state.last.index <= durable => {}
            // The storage has abandoned this snapshot, and never takes it again.
            Ok(state) if state.last.index <= self.snapshots.submitted => {
                self.repair_failed(NO_ROOM)
            }
            Ok(_) => repairs.failed = None,
            Err((_, why)) => self.repair_failed(why),
        }
    }

    /// Replaces the durable snapshot by one with the same last entry.
    pub(super) fn rewrite(&mut self, state: MachineState) {
        if !std::mem::replace(&mut self.upkeep.repairs.is_rewriting, true) {
            let last = state.last.index;
            let failed = UpkeepEvent::Rewritten(
                last,
                Err(io::Error::other("the system has no thread left")),
            );
            self.in_background(
                move |files| UpkeepEvent::Rewritten(last, files.rewrite(state)),
                failed,
            );
        }
    }

    pub(super) fn rewritten(&mut self, last: Index, outcome: io::Result<()>) {
        let repairs = &mut self.upkeep.repairs;
        repairs.is_rewriting = false;
        if let Err(error) = outcome {
            warn!(index = last.0, %error, "the snapshot could not be written again");
            self.observer.metrics.snapshots_failed.inc();
            return self.repair_failed(&error.to_string());
        }
        repairs.damaged.take_if(|damaged| *damaged == last);
        repairs.failed = None;
        if repairs.renew == Some(last) {
            self.renewed(&Ok(last));
        }
        self.end_loss();
    }

    /// Ends this attempt. The scrub or a lack of room starts the next one.
    fn repair_failed(&mut self, why: &str) {
        let (now, repairs) = (self.clock.now(), &mut self.upkeep.repairs);
        repairs.failed = Some((repairs.failed.map_or(now, |(first, _)| first), now));
        repairs.cover = None;
        self.renewed(&Err(SnapshotError::Failed(why.to_owned())));
    }

    fn renewed(&mut self, outcome: &Result<Index, SnapshotError>) {
        self.upkeep.repairs.renew = None;
        for answer in self.upkeep.repairs.operators.drain(..) {
            // The operator may have stopped waiting.
            let _ = answer.send(outcome.clone());
        }
    }
}
