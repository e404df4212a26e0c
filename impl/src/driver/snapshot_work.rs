//! Tells [`Snapshots`](super::snapshots::Snapshots) what happens, and performs its actions.

use std::io;

use quorate_spec::{AddedInput, AnyInput, EntryId, Index, Input, NodeId};
use thiserror::Error;
use tokio::sync::oneshot;
use tracing::{info, warn};

use super::Driver;
use super::snapshots::{Facts, SnapshotAction, SnapshotEvent, SnapshotSettings};
use super::upkeep::UpkeepEvent;
use crate::driver::errors::{StopReason, Stopped};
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
    pub(super) fn poll_snapshots(&mut self) -> Result<(), StopReason> {
        self.check_transfers()?;

        let was_held = self.snapshots.holds_log();
        loop {
            self.watch_room();
            self.watch_catch_ups();
            let Some(action) = self.decide(SnapshotEvent::Poll).pop() else { break };
            self.act(action, Err(NO_ROOM))?;
        }

        if self.snapshots.holds_log() && !was_held {
            self.observer.metrics.stored.log_waits.inc();
        }
        Ok(())
    }

    pub(super) fn tell_snapshots(&mut self, event: SnapshotEvent) -> Result<(), StopReason> {
        self.tell_snapshots_of(event, Err(NO_ROOM))
    }

    /// `state` is the event's snapshot, or what operators hear if it has failed.
    pub(super) fn tell_snapshots_of(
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

    pub(super) fn snapshot_taken(&mut self, taken: TakenSnapshot) -> Result<(), StopReason> {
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

    pub(super) fn operator_wants_snapshot(
        &mut self,
        answer: SnapshotAnswer,
    ) -> Result<(), StopReason> {
        self.upkeep.operators.retain(|(_, answer)| !answer.is_closed());
        self.upkeep.operators.push((self.published.last_applied(), answer));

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
        let length = self.log_length();
        // While the founders choose, they may yet reject this machine's state.
        let is_choosing = self.upkeep.choosing.is_some();

        let facts = Facts {
            settings: SnapshotSettings {
                election_timeout: self.protocol.params.election_timeout,
                is_durable: self.delivery.is_durable(),
                can_rewrite: room.is_some(),
                is_on: self.limits.entries_per_snapshot != u64::MAX,
                introduces: self.agreement.book.is_some(),
            },
            node: &self.node,
            now: self.observer.woken().unwrap_or_else(|| self.clock.now()),
            applied: if is_choosing { Index::ZERO } else { self.published.last_applied() },
            needs_room: room.and_then(|it| it.due),
            is_full: room.is_some_and(|it| it.left == 0),
            is_long: &|| length.bound().is_some(),
            catches_up: &|peer| self.upkeep.catch_ups.contains(peer),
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
            SnapshotAction::Answer { last, is_durable: true } => self.answer_snapshot(last, None),
            SnapshotAction::Answer { last, is_durable: false } => {
                self.answer_snapshot(last, Some(state.err().unwrap_or(NO_ROOM)));
            }
        }

        // The action may have brought work for the state machine.
        self.deliver()
    }

    fn step_for_snapshots(
        &mut self,
        input: AnyInput,
        state: Option<&MachineState>,
    ) -> Result<(), StopReason> {
        match input {
            AnyInput::Base(Input::TransferLeadership(to)) => {
                let reason = "it has no intact snapshot for its peers";
                warn!(%to, reason, "the node hands its leadership over");
            }
            AnyInput::Base(Input::SnapshotTaken { index }) => self.warn_of_cut(index),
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

        let input = AddedInput::SendSnapshot { to, index: base.index };
        self.step(input, ContentSource::Snapshot(bytes))
    }

    fn rewrite_snapshot(&self, state: MachineState) {
        let last = state.last.index;
        let no_thread = Err(io::Error::other("the system has no thread left"));
        self.in_background(
            move |files| UpkeepEvent::Rewritten(last, files.rewrite(state)),
            UpkeepEvent::Rewritten(last, no_thread),
        );
    }

    /// Answers the operators for whom a snapshot up to `last` is enough.
    fn answer_snapshot(&mut self, last: Index, failure: Option<&str>) {
        for (_, answer) in self.upkeep.operators.extract_if(.., |(at, _)| *at <= last) {
            let outcome = match failure {
                Some(why) => Err(SnapshotError::Failed(why.to_owned())),
                None => Ok(last),
            };
            // The operator may have stopped waiting.
            let _ = answer.send(outcome);
        }
    }

    pub(super) fn submit_snapshot(&mut self, state: MachineState) {
        if !state.bytes.is_stub() {
            self.budget.set_state(state.bytes.len());
        }
        self.storage.keep(state);
    }
}

/// The stored snapshot up to `last`, if a peer can restore it.
pub(super) fn sendable(storage: &dyn Storage, last: EntryId) -> Option<StateBytes> {
    let state = storage.state(last)?;
    Some(state.bytes).filter(|bytes| !bytes.is_stub() && !bytes.damage().is_reported())
}
