//! The task that owns a node. It feeds the node one input at a time and performs the effects of
//! each step, in the order of the fields of [`Effects`].
//!
//! | file | job |
//! |---|---|
//! | this one | waits for the events |
//! | `receive.rs` | passes the peers' packets to the protocol |
//! | `perform.rs` | [`Driver::take_step`] runs the protocol, and performs the effects |
//! | `send.rs` | gives the protocol's messages their contents |
//!
//! These four are the way of a write. Each other module owns one field of [`Driver`], or defines shared types.
//!
//! The task waits only before it handles an event, and the handling is synchronous. So cancelling the
//! task never leaves a step or an effect half done.

pub(crate) mod clients;
pub(crate) mod control;
pub(crate) mod errors;
mod held_snapshot;
pub(crate) mod lost_state;
pub(crate) mod members;
pub(crate) mod operators;
pub(crate) mod outbox;
mod perform;
mod receive;
mod send;
pub(crate) mod snapshots;
pub(crate) mod stuck;
pub(crate) mod upkeep;
pub(crate) mod verifier;

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::{Effects, Index, Input, Instant, Node, NodeId, Protocol, WriteId};
use tokio::sync::{broadcast, mpsc, watch};
use tokio::time::Sleep;
use tracing::{error, info};

use crate::driver::clients::Clients;
use crate::driver::clients::reads::{WaitingReader, forget_leader};
use crate::driver::control::Control;
use crate::driver::errors::StopReason;
use crate::driver::lost_state::LostState;
use crate::driver::members::MemberWatch;
use crate::driver::operators::Operators;
use crate::driver::outbox::PacketOutbox;
use crate::driver::snapshots::{SnapshotEvent, Snapshots};
use crate::driver::stuck::StuckWatch;
use crate::driver::upkeep::Upkeep;
use crate::driver::verifier::Verifier;
use crate::machine::apply::ApplyQueue;
use crate::machine::pending::{Answers, Proposal};
use crate::machine::snapshots::{SnapshotResult, TakenSnapshot};
use crate::runtime::clock::{Clock, until};
use crate::runtime::host::{NodeHost, Process};
use crate::runtime::limits::Limits;
use crate::runtime::random::SplitMix;
use crate::storage::fetches::{Consumer, Fetched, Fetches};
use crate::storage::record::ContentSource;
use crate::storage::{AnyStorage, StorageError, WriteProgress};
use crate::telemetry::observer::Observer;
use crate::transport::Packet;
use crate::transport::inbox::Inbox;

/// The state of the task that [`Driver::run`] executes.
pub(crate) struct Driver<H> {
    // The checked code.
    pub(crate) protocol: Protocol,
    pub(crate) node: Node,
    /// The effects of the latest step. The next step reuses their buffers.
    pub(crate) effects: Effects,
    pub(crate) verifier: Verifier,

    // What a step gets.
    pub(crate) inputs: Inputs,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) random: SplitMix,

    // Where its effects go.
    pub(crate) storage: Box<dyn AnyStorage>,
    pub(crate) fetches: Fetches,
    pub(crate) outbox: PacketOutbox,
    pub(crate) delivery: ApplyQueue,
    pub(crate) clients: Clients,
    pub(crate) operators: Operators,
    pub(crate) observer: Observer,

    // What Raft leaves open.
    pub(crate) members: MemberWatch,
    pub(crate) snapshots: Snapshots,
    pub(crate) lost_state: LostState,
    pub(crate) upkeep: Upkeep<H>,
    pub(crate) stuck: StuckWatch,

    pub(crate) limits: Limits,
    pub(crate) host: H,
}

/// All sources of a node's inputs except its clock.
pub(crate) struct Inputs {
    pub(crate) control: mpsc::Receiver<Control>,
    pub(crate) progress: watch::Receiver<WriteProgress>,
    pub(crate) packets: Inbox<Packet>,
    /// The peers whose process the transport believes to be gone.
    pub(crate) lost_peers: broadcast::Receiver<NodeId>,
    pub(crate) proposals: mpsc::Receiver<Proposal>,
    /// The limits on waiting proposals bound this queue.
    pub(crate) answers: mpsc::UnboundedReceiver<Answers>,
    pub(crate) readers: mpsc::Receiver<WaitingReader>,
    /// Snapshots taken by the local state machine.
    pub(crate) snapshots: mpsc::Receiver<SnapshotResult>,
    /// Proposals taken from the queue for the next step.
    pub(crate) taken_proposals: Vec<Proposal>,
    /// Reads taken from the queue for the next step.
    pub(crate) taken_reads: Vec<WaitingReader>,
}

/// How many packets that have already arrived are handled before a deadline. Without them, a leader
/// that was short of processor time would give up although its peers have answered.
const ARRIVED_FIRST: usize = 64;

/// A later deadline could overflow the runtime's clock.
const LONGEST_SLEEP: Duration = Duration::from_secs(365 * 86_400);

/// A driver that runs until its node stops.
pub(crate) type Driving = Pin<Box<dyn Future<Output = StopReason> + Send>>;

/// A host that runs drivers. Each host implements this itself, so the driver is compiled once, in this
/// crate, and not again in every program that starts a node.
pub(crate) trait Drive: NodeHost {
    fn drive(driver: Driver<Self>) -> Driving;
}

impl Drive for Process {
    fn drive(driver: Driver<Self>) -> Driving {
        Box::pin(driver.run())
    }
}

/// An event that the task has to handle.
enum DriverEvent {
    Control(Control),
    Written(WriteProgress),
    Deadline,
    Packet(Packet),
    PeerLost(NodeId),
    Proposals,
    Answers(Answers),
    Reads,
    Snapshot(TakenSnapshot),
    Fetched(Fetched),
    MachineReady,
    MachineGone,
}

impl<H: NodeHost> Driver<H> {
    /// Runs the node until it is shut down or has to stop. Then finishes the storage's queued
    /// writes and answers every waiting client.
    pub(crate) async fn run(mut self) -> StopReason {
        self.observer.begins(self.clock.now());
        let mut handled = self.start();

        let mut ticked = false;
        // A new timer for each event would often wake another thread, which then has nothing to do.
        let mut timer = pin!(tokio::time::sleep(Duration::ZERO));
        let reason = loop {
            if let Err(reason) = handled {
                break reason;
            }

            let event = self.next_event(ticked, timer.as_mut()).await;
            ticked = matches!(event, DriverEvent::Deadline);
            match event {
                DriverEvent::Proposals => self.gather_proposals().await,
                DriverEvent::Reads => self.gather_reads().await,
                _ => {}
            }

            handled = self.handle(event).and_then(|()| self.after_event());
            self.stuck.watch_commit(&self.node, &self.snapshots, &self.observer);
        };

        self.report_stop(&reason);
        self.abandon_work();
        self.storage.close_boxed().await;
        reason
    }

    fn start(&mut self) -> Result<(), StopReason> {
        self.verifier.started()?;
        self.look_for_lost_state()?;
        self.upkeep.start_scrub(self.node.id(), self.protocol.params.election_timeout);
        self.tell_snapshots(SnapshotEvent::Started)
    }

    /// Waits for the next event. Every branch is safe to cancel: queues keep what was not taken,
    /// and storage reports are cumulative.
    ///
    /// The branches are in order of priority. Deadlines come before packets, and packets before
    /// clients, so a flood of one kind cannot starve a more urgent one. Up to [`ARRIVED_FIRST`] packets
    /// are handled before a deadline. Answers and fetched data come before packets but cannot flood: each
    /// answer needs a proposal, and there is at most one fetch for each peer and one for the machine.
    ///
    /// A deadline that has already passed gets a branch of its own, because tokio's timer is never
    /// ready at its first poll. That branch is skipped after each deadline event, so that other
    /// events get a turn.
    async fn next_event(&mut self, ticked: bool, mut timer: Pin<&mut Sleep>) -> DriverEvent {
        let now = self.clock.now();
        let held_until = self.clients.gathering.held_until(self.inputs.proposals.len(), now);
        let deadline = self.next_deadline(now);
        let deadline = held_until.map_or(deadline, |end| end.min(deadline));
        self.report_wait(now, deadline);

        let sleep = until(deadline, now);
        timer.as_mut().reset(tokio::time::Instant::now() + sleep.min(LONGEST_SLEEP));
        let is_overdue = sleep.is_zero() && !ticked;

        let takes_proposals = self.has_room_for_proposals() && held_until.is_none();
        let takes_snapshot = !self.snapshots.is_writing();
        let most_proposals = self.upkeep.proposals_per_write(&self.limits);
        let most_reads = self.limits.waiting_reads.max(1);

        let inputs = &mut self.inputs;
        tokio::select! {
            biased;
            // `None` means that the last handle was dropped: nobody can use this node any more.
            asked = inputs.control.recv() => DriverEvent::Control(asked.unwrap_or(Control::Shutdown)),
            changed = inputs.progress.changed() => DriverEvent::Written(match changed {
                Ok(()) => inputs.progress.borrow_and_update().clone(),
                Err(_) => with_writer_gone(&inputs.progress.borrow()),
            }),
            // Must come before `room`: a queue without a receiver would report room for ever.
            () = self.delivery.machine_gone() => DriverEvent::MachineGone,
            () = std::future::ready(()), if is_overdue => DriverEvent::Deadline,
            () = timer => DriverEvent::Deadline,
            Some(answers) = inputs.answers.recv() => DriverEvent::Answers(answers),
            Some(fetched) = self.fetches.next() => DriverEvent::Fetched(fetched),
            Some(packet) = inputs.packets.recv() => DriverEvent::Packet(packet),
            // Must come after the packets: a lost leader's last request would renew the promise.
            Ok(peer) = inputs.lost_peers.recv() => DriverEvent::PeerLost(peer),
            1.. = inputs.proposals.recv_many(&mut inputs.taken_proposals, most_proposals),
                if takes_proposals => DriverEvent::Proposals,
            1.. = inputs.readers.recv_many(&mut inputs.taken_reads, most_reads) => DriverEvent::Reads,
            Some(taken) = inputs.snapshots.recv(), if takes_snapshot => {
                taken.map_or(DriverEvent::MachineGone, DriverEvent::Snapshot)
            }
            () = self.delivery.room(), if self.delivery.needs_room() => DriverEvent::MachineReady,
        }
    }

    fn handle(&mut self, event: DriverEvent) -> Result<(), StopReason> {
        match event {
            DriverEvent::Control(asked) => self.asked(asked),
            DriverEvent::Written(progress) => self.written(progress),
            DriverEvent::Deadline => self.tick(),
            DriverEvent::Packet(packet) => self.receive(packet),
            DriverEvent::PeerLost(peer) => self.peer_lost(peer),
            DriverEvent::Proposals => self.propose(),
            DriverEvent::Answers(answers) => {
                self.answer(answers);
                Ok(())
            }
            // `after_event` starts the reads.
            DriverEvent::Reads => Ok(()),
            DriverEvent::Snapshot(taken) => self.snapshot_taken(taken),
            DriverEvent::Fetched(fetched) => self.fetched(fetched),
            DriverEvent::MachineReady => self.deliver(),
            DriverEvent::MachineGone => Err(match self.delivery.failure() {
                Some(why) => StopReason::MachineFailed(why.clone()),
                None => StopReason::MachineGone,
            }),
        }
    }

    /// Does the work that any event may have made possible or due.
    fn after_event(&mut self) -> Result<(), StopReason> {
        self.start_reads()?;
        self.bound_earlier_reads()?;
        self.poll_snapshots()?;

        if !self.node.is_leader() {
            self.clients.gathering.forget();
        }
        if self.stuck.is_handover_due(&self.node, &self.observer) {
            self.hand_over("its state machine is stuck")?;
        }
        Ok(())
    }

    /// Lets the protocol look at its timers, after the packets that have already arrived.
    fn tick(&mut self) -> Result<(), StopReason> {
        for _ in 0..ARRIVED_FIRST {
            let Some(packet) = self.inputs.packets.try_recv() else { break };
            self.receive(packet)?;
        }

        self.step(Input::Tick, ContentSource::Protocol)
    }

    /// When the next timer is due. A node without its snapshot or its cluster takes no ticks.
    fn next_deadline(&self, now: Instant) -> Instant {
        let of_protocol = self.protocol.next_deadline(&self.node);
        let soon = now.after(self.protocol.params.heartbeat_interval);

        if self.snapshots.is_lost() || self.members.waits_alone() {
            soon
        } else if self.snapshots.is_busy() || self.upkeep.doubts_room() {
            of_protocol.min(soon)
        } else {
            of_protocol
        }
    }

    /// Handles a report of the storage: on writes, on snapshots, or on its failure.
    fn written(&mut self, progress: WriteProgress) -> Result<(), StopReason> {
        let WriteProgress { persisted, kept, abandoned, failed } = progress;
        if persisted > WriteId::NONE {
            self.persisted(persisted)?;
        }

        self.upkeep.note_abandoned(abandoned);
        if self.snapshots.is_writing() {
            self.tell_snapshots(SnapshotEvent::Reported { kept, abandoned })?;
        }

        match failed {
            Some(error) => Err(StopReason::Storage(error)),
            None => Ok(()),
        }
    }

    /// Sends the messages that waited for the writes up to `id`, then tells the node that the writes are
    /// durable.
    fn persisted(&mut self, id: WriteId) -> Result<(), StopReason> {
        self.outbox.persisted(id);

        let now = self.take_step(Input::Persisted(id), ContentSource::Protocol)?;
        self.observer.persisted(id, now);
        self.transmit(now)
    }

    /// Continues the work that waited for this fetch. Entries for a peer are sent by a step,
    /// because the protocol is only asked for requests right after a step.
    fn fetched(&mut self, fetched: Fetched) -> Result<(), StopReason> {
        match self.fetches.take_in(fetched, &*self.storage) {
            Ok(Some(Consumer::Machine)) => self.deliver(),
            Ok(Some(Consumer::Peer(_))) => self.step(Input::Tick, ContentSource::Protocol),
            Ok(None) => Ok(()),
            Err(why) => Err(StopReason::Storage(self.failure().unwrap_or(why))),
        }
    }

    /// Why the storage failed, if it reported a failure.
    fn failure(&self) -> Option<StorageError> {
        self.inputs.progress.borrow().failed.clone()
    }

    /// The reason to stop when an entry's content or a snapshot is missing. The storage's own
    /// failure explains more, if there is one.
    fn missing(&self, index: Index) -> StopReason {
        self.failure().map_or(StopReason::ContentMissing(index), StopReason::Storage)
    }

    /// Tells the metrics and the watch for stalls that the task is about to wait.
    fn report_wait(&mut self, now: Instant, deadline: Instant) {
        let has_state = !self.delivery.lacks_state;
        let has_unapplied =
            || has_state && self.clients.published.last_applied() < self.node.commit_index();
        self.observer.waits(now, deadline, has_unapplied);
    }

    fn report_stop(&self, reason: &StopReason) {
        self.observer.stalls.stop();
        self.clients.view.send_modify(forget_leader);

        match reason {
            StopReason::Shutdown => info!("the node was shut down"),
            reason => error!(%reason, "the node has stopped because of an error"),
        }
    }

    /// Takes no further work, and ends the wait of every client.
    fn abandon_work(&mut self) {
        self.refuse_proposals();
        self.inputs.readers.close();
        // A snapshot that is being written now is abandoned, and has not failed.
        self.inputs.snapshots.close();

        self.clients.reads.abandon_all();
        self.clients.pending.abandon_all();
        self.fetches.give_up();
    }
}

/// The last report of a writer that has ended, marked as a failure.
fn with_writer_gone(last: &WriteProgress) -> WriteProgress {
    let failed = Some(last.failed.clone().unwrap_or(StorageError::WriterGone));
    WriteProgress { failed, ..last.clone() }
}
