//! Starts a node on a storage, a transport, a clock and a state machine, and stops it again.

pub(crate) mod builder;
mod first_state;
pub(crate) mod open;
pub(crate) mod salvage;
mod settings;

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::{
    Effects, EntryId, Index, Log, Moment, NodeId, ParamsError, Protocol, ReadView, Sound,
};
use quorate_sync::Published;
use thiserror::Error;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tracing::{Instrument, Span, info_span, warn};

use crate::client::abandoned::{self, AbandonedCommands};
use crate::client::handle::Handle;
use crate::client::preferred::PreferredLeaders;
use crate::client::session_pool::SessionPool;
use crate::client::{membership, raise_level};
use crate::disk::DiskStorage;
use crate::driver::agreement::PeerAgreement;
use crate::driver::changes::Changes;
use crate::driver::control::{Control, offer_added};
use crate::driver::errors::StopReason;
use crate::driver::leadership_transfers::Transfers;
use crate::driver::old_copies::OldCopyWatch;
use crate::driver::outbox::PacketOutbox;
use crate::driver::reads::{ReadPath, ReadRounds, forget_leader};
use crate::driver::removal::RemovalWatch;
use crate::driver::snapshots::Snapshots;
use crate::driver::upkeep::Upkeep;
use crate::driver::verifier::Verifier;
use crate::driver::{Drive, Driver, Inputs};
use crate::machine::StateMachine;
use crate::machine::apply::Applier;
use crate::machine::checkpoint::{StoreOwner, StoreStage, WRONG_STORE};
use crate::machine::level::ClusterLevel;
use crate::machine::pending::{PendingProposals, Proposer};
use crate::machine::replaced_state::ReplacedState;
use crate::machine::schedule::{LogBudget, SnapshotSchedule};
use crate::machine::sessions::Sessions;
use crate::machine::sessions::pieces::UnfinishedCommands;
use crate::machine::typed::TypedParts;
use crate::machine::typed::encoding::OTHER_TYPE;
use crate::node::builder::Builder;
use crate::peers::settings::{Settings, Timing};
use crate::runtime::host::{NodeHost, Process, off_runtime};
use crate::runtime::limits::LimitsError;
use crate::runtime::random::SplitMix;
use crate::runtime::safeguards::Safeguard;
use crate::storage::fetches::Fetches;
use crate::storage::record::Payload;
use crate::storage::{AnyStorage, Storage};
use crate::telemetry::health::Stalls;
use crate::telemetry::metrics::Metrics;
use crate::telemetry::observer::Observer;
use crate::telemetry::vitals::VitalsWatch;
use crate::transport::forward::Forwarder;
use crate::transport::{Inbox, Transport, Wire};

/// Why a node did not start.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum StartError {
    /// The parameters are unsuitable for production.
    #[error("the parameters are invalid: {0}")]
    Params(ParamsError),
    /// The limits are invalid.
    #[error("the limits are invalid: {0}")]
    Limits(LimitsError),
    /// A lease needs a clock that counts suspended time, and this clock does not.
    #[error(
        "a lease needs a clock that counts suspended time, and this node's clock does not: start \
         every node without leases, or choose another clock"
    )]
    ClockStops,
    /// The log begins with a snapshot, but the storage does not have that snapshot.
    #[error(
        "the snapshot up to entry {} is missing: remove this node from the cluster, and add one \
         with a new id on an empty directory",
        .0.index
    )]
    StateMissing(EntryId),
    /// The state machine cannot read the snapshot from which it should start, or its own store does not
    /// fit the log.
    #[error("{}", not_restored(.last.index, .why))]
    NotRestored {
        /// The last entry that the snapshot covers.
        last: EntryId,
        /// The state machine's error.
        why: String,
    },
}

fn not_restored(last: Index, why: &str) -> String {
    match last {
        _ if why.starts_with(WRONG_STORE) => why.to_owned(),
        Index::ZERO => format!("the state machine cannot start: {why}"),
        _ if why.starts_with(OTHER_TYPE) => {
            format!("cannot restore the snapshot up to entry {last}: {why}")
        }
        _ => format!(
            "cannot restore the snapshot up to entry {last}: {why}. If the disk has damaged it, remove this \
             node from the cluster, and add one with a new id on an empty directory"
        ),
    }
}

/// A running node. Dropping this value does not stop the node as long as other handles exist.
#[derive(Debug)]
pub struct RunningNode {
    handle: Handle,
    driver: JoinHandle<()>,
    applier: Applier,
}

impl Builder {
    /// Starts the node on the current tokio runtime. The node continues from what its storage
    /// recovered. The call blocks while another thread restores the state machine.
    ///
    /// # Errors
    /// * [`StartError::Params`] if [`Params::validate`](quorate_spec::Params::validate) fails.
    /// * [`StartError::Limits`] if [`Limits::validate`](crate::Limits::validate) fails.
    /// * [`StartError::ClockStops`] if the clock is unsuitable for a lease.
    /// * [`StartError::StateMissing`] and [`StartError::NotRestored`] if the storage is damaged or
    ///   belongs to another state machine. If only the snapshot of a [`DiskStorage`](crate::disk::DiskStorage) is
    ///   damaged, a node with other members starts, and asks them for a snapshot.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn start<S: Storage, M: StateMachine>(
        self,
        storage: S,
        wire: Wire,
        machine: M,
    ) -> Result<RunningNode, StartError> {
        self.start_with_threads(Process, storage, wire, machine)
    }

    /// Like [`Builder::start`]. `threads` runs the state machine.
    pub(crate) fn start_with_threads<S: Storage, M: StateMachine>(
        mut self,
        threads: impl NodeHost,
        storage: S,
        wire: Wire,
        machine: M,
    ) -> Result<RunningNode, StartError> {
        self.refuse_first_state()?;
        let disk = (&storage as &dyn Any).downcast_ref();
        let directory = disk.map(DiskStorage::identity);
        self.replaced = disk.and_then(ReplacedState::of);
        self.owner =
            directory.map(|directory| StoreOwner { directory, stage: StoreStage::Running });
        self.adopt_level(&machine);
        let runtime = tokio::runtime::Handle::try_current();
        off_runtime(|| {
            let _within = runtime.as_ref().map(|runtime| runtime.enter());
            self.assemble(Process, &threads, Box::new(storage), wire, machine)
        })
    }

    /// Like [`Builder::start`], in a simulated process.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn start_in<M: StateMachine>(
        self,
        host: impl Drive,
        storage: Box<dyn AnyStorage>,
        wire: Wire,
        machine: M,
    ) -> Result<RunningNode, StartError> {
        self.assemble(host.clone(), &host, storage, wire, machine)
    }

    fn assemble<M: StateMachine>(
        self,
        host: impl Drive,
        threads: &impl NodeHost,
        storage: Box<dyn AnyStorage>,
        Wire { transport, packets, letters }: Wire,
        machine: M,
    ) -> Result<RunningNode, StartError> {
        self.validate()?;
        let (schedule, budget) = self.schedule(&*storage);
        let Builder { id, params, limits, clock, verify, preferred, owner, .. } = self;
        // All threads and tasks that start here log with the node's id.
        let span = info_span!("node", %id);
        let within = span.enter();
        let protocol = Protocol { rules: Sound, params };
        let mut random = SplitMix::seeded(self.seed);
        let moment = Moment { now: clock.now(), draw: random.next() };
        let node = protocol.start(id, storage.recovered(), moment);
        let base = node.log().base();
        let known = ClusterLevel::known(self.level);
        let machine = Sessions::new(machine, limits.sessions).knowing(known);
        let mut machine = machine.owned_by(owner).saving_to(self.replaced);
        let (resumed, lost) = resume_or_ask(&mut machine, &node, &*storage, letters.is_some())?;
        let shown = MachineEnds::of(&machine);

        let metrics = Arc::new(Metrics::of(id, &storage.syncs()));
        let book = transport.address_book();
        book.iter().for_each(|book| book.set_timing(Timing::new(&params)));
        book.iter().for_each(|book| book.set_settings(Settings::new(&params, machine.limits())));
        let stalls = Arc::new(Stalls::new(Arc::clone(&clock), self.stuck_after));
        let observer = Observer::new(Arc::clone(&metrics), stalls, &node, params.election_timeout);
        let verifier = Verifier::start(verify, params, (moment.now, &*storage, &node), &metrics);
        let first_view = protocol.read_view(&node);
        let published = Arc::new(Published::new(first_view, resumed.index));
        let (applier, delivery, snapshots) = Applier::start(
            machine,
            (resumed, schedule),
            &limits,
            Arc::clone(&published),
            (Arc::clone(&metrics), Arc::clone(&observer.stalls)),
            storage.chunks(),
            threads,
        );
        let ((requests, control), (stops, stopped)) =
            (mpsc::channel(CONTROLS), watch::channel(None));
        let (proposer, proposals) = Proposer::new(&limits, self.stamper);
        let (most, applied) = (limits.waiting_reads, applier.applied.clone());
        let (reads, readers) =
            ReadPath::new(most, Arc::clone(&clock), Arc::clone(&published), applied);
        let upkeep =
            Upkeep::new(storage.chunks(), requests.downgrade(), self.scrub, lost, &metrics);
        let ends = ClientEnds { proposer, control: requests, reads, shown, preferred, stopped };
        let (progress, taken, came) = (storage.progress(), vec![], vec![]);
        let inputs =
            Inputs { control, progress, packets, proposals, readers, snapshots, taken, came };
        let run = host.unique();
        let (held, dropped) = (limits.held_limit(), metrics.dropped.clone());
        let driver = Driver {
            inputs,
            was_lone_proposal: false,
            snapshots: Snapshots::new(base.index),
            fetches: Fetches::new(&limits),
            outbox: PacketOutbox::new(id, Arc::clone(&transport), held, dropped),
            pending: PendingProposals::default(),
            changes: Changes::default(),
            transfers: Transfers::default(),
            reads: ReadRounds::new(run),
            effects: Effects::default(),
            awaited_commit: None,
            logged_bytes: 0,
            compacted_padding: 0,
            budget,
            upkeep,
            removal: RemovalWatch::new(&node, book.clone()),
            old_copies: OldCopyWatch::new(&node, run, book.clone()),
            agreement: PeerAgreement::new(book),
            next_stuck_handover: moment.now,
            protocol,
            node,
            limits,
            clock,
            random,
            storage,
            delivery,
            published,
            view: watch::Sender::new(first_view),
            observer,
            verifier,
            host,
        };
        let handle = ends.into_handle(&driver, &applier, &transport, letters, known);
        drop(within);
        Ok(RunningNode { handle, driver: spawn(driver, stops, span), applier })
    }

    fn validate(&self) -> Result<(), StartError> {
        self.params.validate().map_err(StartError::Params)?;
        self.limits.validate().map_err(StartError::Limits)?;
        if self.params.lease.is_some() && !self.clock.counts_suspended_time() {
            return Err(StartError::ClockStops);
        }
        Ok(())
    }

    fn schedule(&self, storage: &dyn Storage) -> (SnapshotSchedule, Arc<LogBudget>) {
        let base = storage.recovered().log.base();
        let state_bytes = storage.state(base).map_or(0, |state| state.bytes.len());
        let budget =
            Arc::new(LogBudget::new(self.bytes_per_snapshot, state_bytes, storage.syncs()));
        let entries = self.limits.entries_per_snapshot;
        (SnapshotSchedule::new(entries, Arc::clone(&budget), base.index), budget)
    }
}

/// The clients' ends of the channels to the driver and the state machine.
struct ClientEnds {
    proposer: Proposer,
    control: mpsc::Sender<Control>,
    reads: ReadPath,
    shown: MachineEnds,
    preferred: PreferredLeaders,
    stopped: watch::Receiver<Option<StopReason>>,
}

/// What clients see of the state machine.
struct MachineEnds {
    level: watch::Receiver<ClusterLevel>,
    unfinished: watch::Receiver<UnfinishedCommands>,
    typed: Option<TypedParts>,
    sessions: Arc<SessionPool>,
}

impl MachineEnds {
    fn of(machine: &Sessions<impl StateMachine>) -> MachineEnds {
        MachineEnds {
            level: machine.level(),
            unfinished: machine.unfinished(),
            typed: machine.typed_parts(),
            sessions: Arc::new(SessionPool::new(machine.limits())),
        }
    }
}

impl ClientEnds {
    /// Also starts the tasks that work for the clients of other nodes, and for the cluster's level.
    fn into_handle(
        self,
        driver: &Driver<impl Drive>,
        applier: &Applier,
        transport: &Arc<dyn Transport>,
        letters: Option<Inbox<(NodeId, Payload)>>,
        known: ClusterLevel,
    ) -> Handle {
        let ClientEnds { proposer, control, mut reads, shown, preferred, stopped } = self;
        let MachineEnds { level, unfinished, typed, sessions } = shown;
        let Driver { observer, removal, limits, .. } = driver;
        reads.lost = driver.upkeep.lost();
        let (view, members) = (driver.view.subscribe(), Arc::clone(&removal.members));
        let forwarder = letters.map(|letters| {
            let (transport, unique) = (Arc::clone(transport), driver.host.unique());
            let cluster = (view.clone(), Arc::clone(&members), Arc::clone(&applier.outcomes));
            Forwarder::start(transport, letters, proposer.clone(), cluster, limits, unique, known)
        });
        if let Some(forwarder) = &forwarder {
            let queue = control.downgrade();
            forwarder.pass_added_to(move |envelope| offer_added(&queue, envelope));
        }
        let (applied, stalls) = (applier.applied.clone(), Arc::clone(&observer.stalls));
        let snapshot_has_failed = typed.as_ref().map(TypedParts::failure_flag).unwrap_or_default();
        let (abandoned, given_up) = AbandonedCommands::new();
        let handle = Handle {
            id: driver.node.id(),
            forwarder,
            proposer,
            control,
            reads,
            view,
            level,
            unfinished,
            abandoned,
            preferred,
            members,
            book: transport.address_book(),
            changing: Arc::default(),
            vitals: VitalsWatch { owner: observer.vitals(), applied, stalls, snapshot_has_failed },
            metrics: Arc::clone(&observer.metrics),
            inbox: driver.inputs.packets.level(),
            // Weak, so that a handle does not keep the connections open.
            transport: Arc::downgrade(transport),
            stopped,
            verify_error: Arc::clone(&driver.verifier.error),
            exporter: applier.exporter.clone(),
            is_durable: driver.delivery.is_durable(),
            typed,
            sessions,
        };
        abandoned::start(&handle, given_up, limits.forward_patience);
        raise_level::start(&handle, known);
        membership::serve(&handle, Duration::from_nanos(driver.protocol.params.election_timeout.0));
        handle
    }
}

/// Runs the driver as a task, and publishes why it has stopped.
fn spawn(
    driver: Driver<impl Drive>,
    stops: watch::Sender<Option<StopReason>>,
    span: Span,
) -> JoinHandle<()> {
    let notice = StopNotice { view: driver.view.clone(), stops };
    let run = Drive::drive(driver);
    tokio::spawn(async move { notice.publish(run.await) }.instrument(span))
}

/// Tells the handles that the node has stopped, also after a kill or a panic.
struct StopNotice {
    view: watch::Sender<ReadView>,
    stops: watch::Sender<Option<StopReason>>,
}

impl StopNotice {
    fn publish(&self, reason: StopReason) {
        self.stops.send_replace(Some(reason));
    }
}

impl Drop for StopNotice {
    fn drop(&mut self) {
        self.view.send_modify(forget_leader);
    }
}

/// Like [`resume`], but a node whose snapshot is damaged starts with an empty machine if it can ask a peer. The
/// second result is then the last entry of that snapshot.
fn resume_or_ask<M: StateMachine>(
    machine: &mut Sessions<M>,
    node: &quorate_spec::Node,
    storage: &dyn Storage,
    has_letters: bool,
) -> Result<(EntryId, Option<EntryId>), StartError> {
    let (log, last) = (node.log(), node.log().base());
    let resumed = resume(machine, log, storage);
    if !storage.state(last).is_some_and(|state| state.bytes.damage().is_reported()) {
        return resumed.map(|resumed| (resumed, machine.awaited_replacement().map(|_| last)));
    }
    let why = match resumed {
        Err(StartError::NotRestored { why, .. }) => why,
        _ => "a part of it is damaged, and the state machine has ignored that".to_owned(),
    };
    let has_peers = has_letters && log.configuration().members().any(|id| id != node.id());
    if !has_peers || storage.chunks().owner().is_none() || !Safeguard::FetchesLostSnapshot.is_on() {
        return Err(StartError::NotRestored { last, why });
    }
    warn!(
        index = last.index.0,
        why,
        "the snapshot is lost, so the node asks its peers for one, and acknowledges nothing until then: check the disk"
    );
    Ok((EntryId::ZERO, Some(last)))
}

/// Brings the machine to an entry from which the log continues, and returns that entry.
fn resume<M: StateMachine>(
    machine: &mut Sessions<M>,
    log: &Log,
    storage: &dyn Storage,
) -> Result<EntryId, StartError> {
    let last = log.base();
    let state = (last.index > Index::ZERO)
        .then(|| storage.state(last).ok_or(StartError::StateMissing(last)));
    let snapshot = state.transpose()?.map(|state| state.bytes);
    machine.resume(log, snapshot).map_err(|why| StartError::NotRestored { last, why })
}

/// The number of operator requests that may wait. Further callers wait for room.
const CONTROLS: usize = 16;

impl RunningNode {
    /// The handle that controls the node.
    #[must_use]
    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Shuts the node down. Its clients get their answers, its writes become durable, and its state
    /// machine applies everything that it was given. Before that, it repairs the files that are missing or
    /// known to be damaged. Dropping the future does not stop the shutdown.
    pub async fn shutdown(self) -> StopReason {
        // Fails if the node has already stopped.
        let _ = self.handle.control.send(Control::Shutdown).await;
        let reason = self.handle.stopped().await;
        self.applier.ended().await;
        reason
    }

    /// Ends the node between two steps, like a crash. Clients get no answers, and nothing is
    /// finished except the batch that the state machine is applying.
    pub async fn kill(self) {
        self.driver.abort();
        self.applier.kill();
        // Returns an error, because the task was aborted.
        let _ = self.driver.await;
        self.applier.ended().await;
    }
}
