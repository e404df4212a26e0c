//! Tells [`Snapshots`](crate::driver::snapshots::Snapshots) what happens, and performs its actions.

use std::io;

use quorate_spec::{EntryId, Index, Input, Instant, NodeId};
use thiserror::Error;
use tokio::sync::oneshot;
use tracing::{info, warn};

use super::UpkeepEvent;
use crate::driver::Driver;
use crate::driver::errors::{StopReason, Stopped};
use crate::driver::snapshots::{Facts, SnapshotAction, SnapshotEvent, SnapshotSettings};
use crate::machine::snapshots::TakenSnapshot;
use crate::runtime::host::NodeHost;
use crate::storage::Storage;
use crate::storage::record::{ContentSource, MachineState};
use crate::storage::state::StateBytes;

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

const NO_ROOM: &str = "the disk has no room for it. Make room, and try again after the next write";

impl<H: NodeHost> Driver<H> {
    /// Does what is due after any event of the driver.
    pub(in crate::driver) fn poll_snapshots(&mut self) -> Result<(), StopReason> {
        self.check_transfers()?;

        let was_held = self.snapshots.holds_log();
        loop {
            self.measure_log();
            let Some(action) = self.decide(SnapshotEvent::Poll).pop() else { break };
            self.act(action, Err(NO_ROOM))?;
        }

        if self.snapshots.holds_log() && !was_held {
            self.observer.metrics.stored.log_waits.inc();
        }
        Ok(())
    }

    fn measure_log(&mut self) {
        let node = &self.node;
        let compacted = self.snapshots.compacted();
        let now = self.event_time();
        self.upkeep.watch_room(self.delivery.is_durable(), compacted, node.commit_index(), now);

        let params = &self.protocol.params;
        self.upkeep.kept_log.watch_catch_ups(node, params, &self.snapshots, &*self.clock);
    }

    /// The time of the event's first step, which spares a look at the clock.
    fn event_time(&self) -> Instant {
        self.observer.woken().unwrap_or_else(|| self.clock.now())
    }

    /// The asking task may have ended, so a failed answer is ignored.
    pub(in crate::driver) fn upkeep_event(&mut self, event: UpkeepEvent) -> Result<(), StopReason> {
        match event {
            UpkeepEvent::Damaged(remedy) => self.tell_snapshots(SnapshotEvent::Damaged(remedy))?,
            UpkeepEvent::Rewritten(last, Ok(())) => {
                self.tell_snapshots(SnapshotEvent::Rewritten { last, is_durable: true })?;
            }
            UpkeepEvent::Rewritten(last, Err(error)) => {
                warn!(index = last.0, %error, "the snapshot could not be written again");
                self.upkeep.snapshot_not_stored();
                let event = SnapshotEvent::Rewritten { last, is_durable: false };
                self.tell_snapshots_of(event, Err(&error.to_string()))?;
            }
            UpkeepEvent::Swept => {}
            UpkeepEvent::HeldSnapshot(packet) => self.release_snapshot(packet)?,
            UpkeepEvent::Lack(answer) => drop(answer.send(self.lack())),
            UpkeepEvent::Supply(peer, lack, answer) => {
                let helps = self.supplies(peer, lack)?;
                let _ = answer.send(helps);
            }
        }
        Ok(())
    }

    pub(in crate::driver) fn tell_snapshots(
        &mut self,
        event: SnapshotEvent,
    ) -> Result<(), StopReason> {
        self.tell_snapshots_of(event, Err(NO_ROOM))
    }

    /// `state` is the event's snapshot, or what operators hear if it has failed.
    pub(in crate::driver) fn tell_snapshots_of(
        &mut self,
        event: SnapshotEvent,
        state: Result<&MachineState, &str>,
    ) -> Result<(), StopReason> {
        let was_lost = self.snapshots.is_lost();
        let actions = self.decide(event);
        if was_lost && !self.snapshots.is_lost() {
            info!("a peer's snapshot has replaced the lost one");
            self.observer.metrics.stored.snapshot_lost.set(0);
            self.observer.metrics.stored.repairs.inc();
        }

        actions.into_iter().try_for_each(|action| self.act(action, state))
    }

    pub(in crate::driver) fn snapshot_taken(
        &mut self,
        taken: TakenSnapshot,
    ) -> Result<(), StopReason> {
        if let Some(room) = &mut self.upkeep.room {
            room.snapshot_ended(self.upkeep.chunks.bytes());
        }

        match taken {
            Ok(state) => {
                let event = SnapshotEvent::Taken {
                    last: state.last.index,
                    has_data: !state.bytes.is_stub(),
                };
                self.tell_snapshots_of(event, Ok(&state))
            }
            Err((last, why)) => self.tell_snapshots_of(SnapshotEvent::NotTaken(last), Err(&why)),
        }
    }

    pub(in crate::driver) fn operator_wants_snapshot(
        &mut self,
        answer: SnapshotAnswer,
    ) -> Result<(), StopReason> {
        self.operators.await_snapshot(self.clients.published.last_applied(), answer);

        let why = if self.delivery.lacks_state {
            "the node has lost its snapshot, and waits for a peer to send one"
        } else {
            NO_ROOM
        };
        self.tell_snapshots_of(SnapshotEvent::OperatorAsks, Err(why))
    }

    /// Reports the snapshots that the transport could not read.
    fn check_transfers(&mut self) -> Result<(), StopReason> {
        while let Some((&peer, _)) = self.upkeep.sent.iter().find(|(_, it)| it.is_reported()) {
            warn!("the snapshot is damaged, so the node takes a new one: check the disk");
            self.upkeep.sent.remove(&peer);
            self.tell_snapshots(SnapshotEvent::Unreadable(peer))?;
        }

        if self.snapshots.transfers() == 0 {
            self.upkeep.sent.clear();
        }
        Ok(())
    }

    /// Gives the event to the decisions, together with the present facts.
    fn decide(&mut self, event: SnapshotEvent) -> Vec<SnapshotAction> {
        let log = self.node.log();
        let room = self.upkeep.room.as_ref();
        let length = self.upkeep.kept_log.length(&self.node, room);

        let facts = Facts {
            settings: SnapshotSettings {
                election_timeout: self.protocol.params.election_timeout,
                is_durable: self.delivery.is_durable(),
                can_rewrite: room.is_some(),
                is_on: self.limits.entries_per_snapshot != u64::MAX,
                introduces: self.members.agreement.book.is_some(),
            },
            node: &self.node,
            now: self.event_time(),
            applied: self.clients.published.last_applied(),
            needs_room: room.and_then(|it| it.due),
            is_full: room.is_some_and(|it| it.left == 0),
            is_long: &|| length.bound().is_some(),
            catches_up: &|peer| self.upkeep.kept_log.catches_up(peer),
            is_sendable: &|| sendable(&*self.storage, log.base()).is_some(),
            moved: &|peer| self.outbox.moved(peer),
        };
        self.snapshots.step(event, &facts)
    }

    /// Performs one action. `state` is as for [`Driver::tell_snapshots_of`].
    fn act(
        &mut self,
        action: SnapshotAction,
        state: Result<&MachineState, &str>,
    ) -> Result<(), StopReason> {
        let snapshot = || state.expect("the event has brought a snapshot").clone();
        match action {
            SnapshotAction::Step(input) => self.step_for_snapshots(input, state.ok())?,
            SnapshotAction::Take { needs_data: true } => self.delivery.wants_copy = true,
            SnapshotAction::Take { needs_data: false } => self.delivery.snapshot(),
            SnapshotAction::SendStored(to) => self.send_stored_snapshot(to)?,
            SnapshotAction::Keep => self.submit_snapshot(snapshot()),
            SnapshotAction::Rewrite => self.rewrite_snapshot(snapshot()),
            SnapshotAction::Restore => self.delivery.restore(snapshot()),
            SnapshotAction::Answer { last, is_durable: true } => {
                self.operators.answer_snapshot(last, None)
            }
            SnapshotAction::Answer { last, is_durable: false } => {
                self.operators.answer_snapshot(last, Some(state.err().unwrap_or(NO_ROOM)));
            }
        }

        // The action may have brought work for the state machine.
        self.deliver()
    }

    fn step_for_snapshots(
        &mut self,
        input: Input,
        state: Option<&MachineState>,
    ) -> Result<(), StopReason> {
        match input {
            Input::TransferLeadership(to) => {
                let reason = "it has no intact snapshot for its peers";
                warn!(%to, reason, "the node hands its leadership over");
            }
            Input::SnapshotTaken { index } => {
                self.upkeep.kept_log.warn_of_cut(&self.node, self.upkeep.room.as_ref(), index);
            }
            _ => {}
        }

        let source = match state {
            Some(state) => ContentSource::Snapshot(state.bytes.clone()),
            None => ContentSource::Protocol,
        };
        self.step(input, source)
    }

    fn send_stored_snapshot(&mut self, to: NodeId) -> Result<(), StopReason> {
        let base = self.node.log().base();
        // If a reader has just found damage, the transfer stalls and the peer asks again.
        let Some(bytes) = sendable(&*self.storage, base) else { return Ok(()) };

        let input = Input::SendSnapshot { to, index: base.index };
        self.step(input, ContentSource::Snapshot(bytes))
    }

    fn rewrite_snapshot(&self, state: MachineState) {
        let last = state.last.index;
        let no_thread = Err(io::Error::other("the system has no thread left"));
        self.upkeep.in_background(
            move |files| UpkeepEvent::Rewritten(last, files.rewrite(state)),
            UpkeepEvent::Rewritten(last, no_thread),
        );
    }

    pub(in crate::driver) fn submit_snapshot(&mut self, state: MachineState) {
        if !state.bytes.is_stub() {
            self.upkeep.kept_log.budget.set_state(state.bytes.len());
        }
        self.storage.keep(state);
    }
}

/// The stored snapshot up to `last`, if a peer can restore it.
pub(in crate::driver) fn sendable(storage: &dyn Storage, last: EntryId) -> Option<StateBytes> {
    let state = storage.state(last)?;
    Some(state.bytes).filter(|bytes| !bytes.is_stub() && !bytes.damage().is_reported())
}
