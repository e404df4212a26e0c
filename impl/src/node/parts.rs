//! Makes the parts of a starting node: the protocol, the state machine's thread, the queues and the driver.

use std::sync::Arc;

use quorate_spec::{Effects, EntryId, Instant, Moment, Node, Protocol, ReadView, Sound};
use quorate_sync::Published;
use tokio::sync::{broadcast, mpsc};

use super::builder::Builder;
use super::client_ends::{ClientEnds, MachineEnds};
use crate::driver::clients::Clients;
use crate::driver::clients::earlier_reads::EarlierReadsSearch;
use crate::driver::clients::reads::ReadPath;
use crate::driver::control::Control;
use crate::driver::lost_state::LostState;
use crate::driver::members::MemberWatch;
use crate::driver::operators::Operators;
use crate::driver::outbox::PacketOutbox;
use crate::driver::snapshots::Snapshots;
use crate::driver::stuck::StuckWatch;
use crate::driver::upkeep::Upkeep;
use crate::driver::upkeep::kept_log::KeptLog;
use crate::driver::verifier::Verifier;
use crate::driver::{Driver, Inputs};
use crate::machine::StateMachine;
use crate::machine::apply::{Applier, ApplyQueue, MachineOutputs, MachineParts};
use crate::machine::comparison::replay::LoggedDigest;
use crate::machine::pending::Proposer;
use crate::machine::schedule::{LogBudget, SnapshotSchedule};
use crate::machine::sessions::Sessions;
use crate::peers::AddressBook;
use crate::peers::promise::confirmed::ConfirmedPromises;
use crate::peers::settings::{Settings, Timing, promise_of};
use crate::runtime::host::NodeHost;
use crate::runtime::random::SplitMix;
use crate::storage::fetches::Fetches;
use crate::storage::{AnyStorage, Storage};
use crate::telemetry::health::Stalls;
use crate::telemetry::metrics::Metrics;
use crate::telemetry::observer::Observer;
use crate::transport::{Inbox, Packet, Transport};

/// The number of operator requests that may wait. Further callers wait for room.
const CONTROLS: usize = 16;

/// The protocol, with the state that the storage has recovered.
pub(super) struct StartedProtocol {
    protocol: Protocol,
    pub(super) node: Node,
    random: SplitMix,
    now: Instant,
}

/// A state machine from which the log continues.
pub(super) struct ResumedMachine<M> {
    pub(super) sessions: Sessions<M>,
    /// The machine has applied everything up to this entry.
    pub(super) last: EntryId,
    /// The last entry of the node's snapshot, if a peer has to replace that snapshot.
    pub(super) lost: Option<EntryId>,
    /// The node joins with a machine that may hold data, so it must begin with a peer's snapshot.
    pub(super) refuses_entry_1: bool,
}

/// A node that has recovered, and of which nothing runs yet.
pub(super) struct NodeParts {
    settings: Builder,
    started: StartedProtocol,
    /// See [`ResumedMachine::lost`].
    lost: Option<EntryId>,
    refuses_entry_1: bool,
    budget: Arc<LogBudget>,
    storage: Box<dyn AnyStorage>,
    transport: Arc<dyn Transport>,
    book: Option<AddressBook>,
    observer: Observer,
    verifier: Verifier,
    first_view: ReadView,
    published: Arc<Published>,
}

impl Builder {
    /// When snapshots are due, and how many bytes the log may have.
    pub(super) fn schedule(&self, storage: &dyn Storage) -> (SnapshotSchedule, Arc<LogBudget>) {
        let base = storage.recovered().log.base();
        let state_bytes = storage.state(base).map_or(0, |state| state.bytes.len());
        let budget =
            Arc::new(LogBudget::new(self.bytes_per_snapshot, state_bytes, storage.syncs()));

        let entries = self.limits.entries_per_snapshot;
        (SnapshotSchedule::new(entries, Arc::clone(&budget), base.index), budget)
    }

    pub(super) fn start_protocol(&self, storage: &dyn Storage) -> StartedProtocol {
        let protocol = Protocol { rules: Sound, params: self.params };
        let mut random = SplitMix::seeded(self.seed);
        let moment = Moment { now: self.clock.now(), draw: random.next() };

        let node = protocol.start(self.id, storage.recovered(), moment);
        StartedProtocol { protocol, node, random, now: moment.now }
    }
}

impl NodeParts {
    /// Gives the node's settings to the transport, and begins to measure and to verify the node.
    pub(super) fn new(
        settings: Builder,
        started: StartedProtocol,
        machine: &ResumedMachine<impl StateMachine>,
        budget: Arc<LogBudget>,
        storage: Box<dyn AnyStorage>,
        transport: &Arc<dyn Transport>,
    ) -> NodeParts {
        let params = settings.params;
        let node = &started.node;
        let metrics = Arc::new(Metrics::of(settings.id, &storage.syncs()));

        let book = transport.address_book();
        if let Some(book) = &book {
            book.set_timing(Timing::new(&params));
            // The limits of the snapshot may have replaced the configured ones.
            book.set_settings(Settings::new(&params, machine.sessions.limits()));
        }

        let stalls = Arc::new(Stalls::new(Arc::clone(&settings.clock), settings.stuck_after));
        let observer = Observer::new(Arc::clone(&metrics), stalls, node, params.election_timeout);
        let verify = settings.verify.clone();
        let verifier = Verifier::start(verify, params, started.now, &*storage, node, &metrics);

        let first_view = started.protocol.read_view(node);
        NodeParts {
            settings,
            started,
            lost: machine.lost,
            refuses_entry_1: machine.refuses_entry_1,
            budget,
            storage,
            transport: Arc::clone(transport),
            book,
            observer,
            verifier,
            first_view,
            published: Arc::new(Published::new(first_view, machine.last.index)),
        }
    }

    /// See [`Applier::start`].
    pub(super) fn start_machine(
        &self,
        machine: ResumedMachine<impl StateMachine>,
        schedule: SnapshotSchedule,
        threads: &impl NodeHost,
    ) -> (Applier, ApplyQueue, MachineOutputs) {
        let find = || LoggedDigest::find(&self.started.node, &*self.storage, machine.last.index);
        let parts = MachineParts {
            logged_digest: machine.sessions.offers_digest().then(find).flatten(),
            machine: machine.sessions,
            last: machine.last,
            schedule,
            published: Arc::clone(&self.published),
            metrics: Arc::clone(&self.observer.metrics),
            stalls: Arc::clone(&self.observer.stalls),
            chunks: self.storage.chunks(),
        };
        Applier::start(parts, &self.settings.limits, threads)
    }

    /// Makes the queues from the clients to the driver, and returns both their ends.
    pub(super) fn connect(
        &self,
        applier: &Applier,
        shown: MachineEnds,
        packets: Inbox<Packet>,
        MachineOutputs { snapshots, answers }: MachineOutputs,
    ) -> (ClientEnds, Inputs) {
        let Builder { limits, clock, stamper, preferred, .. } = &self.settings;
        let (control, requests) = mpsc::channel(CONTROLS);
        let (proposer, proposals) = Proposer::new(limits, stamper.clone());
        let (reads, readers) = ReadPath::new(
            limits.waiting_reads,
            Arc::clone(clock),
            Arc::clone(&self.published),
            applier.applied.clone(),
        );

        let ends = ClientEnds { proposer, control, reads, shown, preferred: preferred.clone() };
        let inputs = Inputs {
            control: requests,
            progress: self.storage.progress(),
            packets,
            lost_peers: self.transport.lost_peers().unwrap_or_else(|| broadcast::channel(1).1),
            proposals,
            answers,
            readers,
            snapshots,
            taken_proposals: Vec::new(),
            taken_reads: Vec::new(),
        };
        (ends, inputs)
    }

    /// `control` lets the driver's own tasks reach the driver.
    pub(super) fn into_driver<H: NodeHost>(
        self,
        host: H,
        inputs: Inputs,
        delivery: ApplyQueue,
        control: mpsc::WeakSender<Control>,
    ) -> Driver<H> {
        let Builder { id, limits, clock, scrub, trusts_promises, .. } = self.settings;
        let StartedProtocol { protocol, node, random, now } = self.started;
        let metrics = &self.observer.metrics;
        let outbox =
            PacketOutbox::new(id, self.transport, limits.held_limit(), metrics.dropped.clone());

        let kept_log = KeptLog::new(self.budget, &limits, &host);
        let chunks = self.storage.chunks();
        let upkeep =
            Upkeep::new(host.clone(), control, Arc::clone(metrics), chunks, scrub, kept_log);
        let lost_state = LostState::new(self.lost, self.refuses_entry_1, metrics);

        // Tells this run of the node from its earlier ones.
        let run = host.unique();
        let stored = delivery.is_durable().then(|| self.published.last_applied());
        let earlier_reads = EarlierReadsSearch::new(&node, stored, &protocol.params, now);
        let doubts_promises = protocol.params.lease.is_some() && !trusts_promises;
        let confirmed =
            doubts_promises.then(|| ConfirmedPromises::new(promise_of(&protocol.params)));

        Driver {
            clients: Clients::new(run, earlier_reads, self.published, self.first_view),
            members: MemberWatch::new(&node, run, self.book, confirmed),
            snapshots: Snapshots::new(node.log().base().index),
            stuck: StuckWatch::new(&protocol.params, now),
            fetches: Fetches::new(&limits),
            operators: Operators::default(),
            effects: Effects::default(),
            storage: self.storage,
            observer: self.observer,
            verifier: self.verifier,
            protocol,
            node,
            inputs,
            clock,
            random,
            outbox,
            delivery,
            lost_state,
            upkeep,
            limits,
            host,
        }
    }
}
