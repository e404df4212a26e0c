//! Starts a node on a storage, a transport, a clock and a state machine, and stops it again.

pub(crate) mod builder;
mod client_ends;
mod directory;
mod first_state;
mod machine_checks;
pub(crate) mod open;
mod parts;
pub(crate) mod salvage;
mod settings;

use std::any::Any;
use std::path::PathBuf;
use std::time::Duration;

use quorate_spec::{EntryId, Index, Log, Node, ParamsError, ReadView};
use thiserror::Error;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tracing::{Instrument, Span, info_span, warn};

use crate::client::handle::Handle;
use crate::disk::DiskStorage;
use crate::driver::clients::reads::forget_leader;
use crate::driver::control::Control;
use crate::driver::errors::StopReason;
use crate::driver::{Drive, Driver};
use crate::machine::StateMachine;
use crate::machine::apply::Applier;
use crate::machine::comparison::standing::SharedStanding;
use crate::machine::first_state::FirstState;
use crate::machine::level::ClusterLevel;
use crate::machine::resume_error::ResumeError;
use crate::machine::sessions::Sessions;
use crate::node::builder::Builder;
use crate::node::client_ends::MachineEnds;
use crate::node::directory::OpenedDirectory;
use crate::node::parts::{NodeParts, ResumedMachine};
use crate::peers::Register;
use crate::runtime::advice::{RECOVER, REPLACE};
use crate::runtime::host::{NodeHost, Process, off_runtime};
use crate::runtime::limits::LimitsError;
use crate::runtime::safeguards::Safeguard;
use crate::storage::{AnyStorage, Storage};
use crate::transport::Wire;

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
    /// The storage has failed to save the node's settings, or has not returned them unchanged.
    #[error(
        "the storage does not keep the node's settings: {0}. Check the disk and its free space, then \
         start the node again"
    )]
    Settings(String),
    /// The state machine [needs a stamp](StateMachine::needs_stamp), and the builder has none.
    #[error(
        "the state machine relies on the leader's stamp, but this node would stamp no command, so time \
         would stand still: call `Builder::stamp`"
    )]
    NoStamp,
    /// The program names a first state, but the directory has begun with another one.
    #[error(
        "{} already holds data of a cluster that did not begin with this first state. Keep the \
         directory. To restore that state, found a new cluster on new directories. To \
         continue with this one, remove the call of `found_from_export` or `found_from_machine`",
        .0.display()
    )]
    OtherFirstState(PathBuf),
    /// The directory is empty. The transport cannot tell whether this node had another one, or the machine has a
    /// first state that only [`Builder::create_directory`] can store.
    #[error(
        "{} has no vote and no entry, so this node may have lost its disk. Check the path and the \
         mount. {REPLACE}. {RECOVER}. Only if this id has never been used, call \
         `Builder::create_directory` once",
        .0.display()
    )]
    NotCreated(PathBuf),
    /// The founders have a first state, and the transport has no letters with which they could compare it.
    #[error(
        "the founders cannot compare their first states, because the transport carries no letters. \
         Let it carry them. Or begin again on new directories, either with one founder that adds the \
         others, or with a machine whose `is_blank` is true"
    )]
    NeedsLetters,
    /// The log begins with a snapshot, but the storage does not have that snapshot.
    #[error(
        "the snapshot up to entry {} is missing. Keep the directory, and check its disk and its \
         mount. {REPLACE}. {RECOVER}",
        .0.index
    )]
    StateMissing(EntryId),
    /// The state machine's store belongs to another node, directory or cluster.
    #[error("{0}")]
    WrongStore(String),
    /// The snapshot is intact, but the type of a typed value cannot read all of it.
    #[error("cannot restore the snapshot up to entry {}: {why}", .last.index)]
    OtherType {
        /// The last entry that the snapshot covers.
        last: EntryId,
        /// What does not fit.
        why: String,
    },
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

impl StartError {
    fn of_resume(last: EntryId, error: ResumeError) -> StartError {
        match error {
            ResumeError::WrongStore(why) => StartError::WrongStore(why),
            ResumeError::OtherType(why) => StartError::OtherType { last, why },
            ResumeError::Failed(why) => StartError::NotRestored { last, why },
        }
    }
}

fn not_restored(last: Index, why: &str) -> String {
    match last {
        Index::ZERO => format!("the state machine cannot start: {why}"),
        _ => format!(
            "cannot restore the snapshot up to entry {last}: {why}. Keep the directory, and check the \
             paths, the mounts, the permissions and the program's version. {REPLACE}. {RECOVER}"
        ),
    }
}

/// A shutdown waits so many election timeouts for writes in flight. That is enough for a handover of leadership.
const SHUTDOWN_GRACE: u32 = 2;

/// A running node. Dropping this value does not stop the node as long as other handles exist.
#[derive(Debug)]
pub struct RunningNode {
    handle: Handle,
    driver: JoinHandle<()>,
    applier: Applier,
    /// How long a shutdown waits for writes in flight.
    grace: Duration,
}

impl Builder {
    /// Starts the node on the current tokio runtime. The node continues from what its storage
    /// recovered. The call blocks while another thread restores the state machine. If the node's last run had
    /// leases and a longer election timeout, the call also waits for the difference.
    ///
    /// # Errors
    /// * [`StartError::Params`] if [`Params::validate`](quorate_spec::Params::validate) fails.
    /// * [`StartError::Limits`] if [`Limits::validate`](crate::Limits::validate) fails.
    /// * [`StartError::NotCreated`] for an empty [`DiskStorage`](crate::disk::DiskStorage) with a transport of your
    ///   own, or with a machine that holds data. A new node needs [`Builder::create_directory`] first.
    /// * [`StartError::ClockStops`] if the clock is unsuitable for a lease.
    /// * [`StartError::Settings`] if the storage fails to keep the settings that a lease needs.
    /// * [`StartError::WrongStore`] and [`StartError::OtherType`] if the stored state is not this node's or this type's.
    /// * [`StartError::NoStamp`] if the state machine needs a stamp, and gets none.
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
        mut storage: S,
        wire: Wire,
        machine: M,
    ) -> Result<RunningNode, StartError> {
        self.check_machine(&machine, &storage)?;

        let disk: Option<&DiskStorage> = (&storage as &dyn Any).downcast_ref();
        let directory = disk.map(OpenedDirectory::of);
        match disk {
            Some(disk) => self.check_source(disk, false)?,
            None if self.first_state == FirstState::Unowned => {}
            // Any other storage would drop the state in silence.
            None => {
                let why = "only `Builder::open` and `Builder::create_directory` found a cluster from a state";
                return Err(StartError::NotRestored { last: EntryId::ZERO, why: why.to_owned() });
            }
        }
        let wire = match &directory {
            Some(directory) => directory.protect(wire)?,
            None => wire,
        };

        self.adopt_level(&machine);
        self.validate()?;
        self.reconcile_any(&mut storage)?;
        self.launch(threads, Box::new(storage), directory, wire, machine)
    }

    /// Starts a node whose settings are saved.
    fn launch<M: StateMachine>(
        self,
        threads: impl NodeHost,
        storage: Box<dyn AnyStorage>,
        directory: Option<OpenedDirectory>,
        wire: Wire,
        machine: M,
    ) -> Result<RunningNode, StartError> {
        // The machine may block while it restores its state, which tokio forbids on the threads of its tasks.
        let runtime = tokio::runtime::Handle::try_current();
        off_runtime(|| {
            let _within = runtime.as_ref().map(|runtime| runtime.enter());
            self.assemble(Process, &threads, storage, directory, wire, machine)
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
        self.assemble(host.clone(), &host, storage, None, wire, machine)
    }

    /// Puts the node together, and starts its threads and tasks. `parts.rs` has the single steps.
    fn assemble<M: StateMachine>(
        self,
        host: impl Drive,
        threads: &impl NodeHost,
        storage: Box<dyn AnyStorage>,
        directory: Option<OpenedDirectory>,
        Wire { transport, packets, letters }: Wire,
        machine: M,
    ) -> Result<RunningNode, StartError> {
        self.validate()?;
        let (schedule, budget) = self.schedule(&*storage);

        // All threads and tasks that start here log with the node's id.
        let span = info_span!("node", id = %self.id);
        let within = span.enter();

        // Nothing can fail after this recovery, so a failed start leaves no thread or task behind.
        let protocol = self.start_protocol(&*storage);
        let of_transport = transport.address_book().map(|book| book.register().clone());
        let register = directory.as_ref().map(|it| it.register.clone()).or(of_transport);
        let sessions =
            self.wrap_machine(machine, directory.as_ref(), register, protocol.node.log())?;
        let machine = resume_machine(sessions, &protocol.node, &*storage, letters.is_some())?;

        let shown = MachineEnds::of(&machine.sessions, ClusterLevel::known(self.level));
        let parts = NodeParts::new(self, protocol, &machine, budget, storage, &transport);
        let (applier, delivery, outputs) = parts.start_machine(machine, schedule, threads);
        let (ends, inputs) = parts.connect(&applier, shown, packets, outputs);
        let driver = parts.into_driver(host, inputs, delivery, ends.control.downgrade());

        let (stops, stopped) = watch::channel(None);
        let handle = ends.into_handle(&driver, &applier, &transport, letters, stopped);
        drop(within);
        let grace =
            SHUTDOWN_GRACE * Duration::from_nanos(driver.protocol.params.election_timeout.0);
        Ok(RunningNode { handle, driver: spawn(driver, stops, span), applier, grace })
    }

    fn validate(&self) -> Result<(), StartError> {
        self.params.validate().map_err(StartError::Params)?;
        self.limits.validate().map_err(StartError::Limits)?;
        if self.params.lease.is_some() && !self.clock.counts_suspended_time() {
            return Err(StartError::ClockStops);
        }
        Ok(())
    }

    /// Wraps the machine in its sessions. If the log begins with entry 1, gives the machine the state before that entry.
    fn wrap_machine<M: StateMachine>(
        &self,
        machine: M,
        directory: Option<&OpenedDirectory>,
        register: Option<Register>,
        log: &Log,
    ) -> Result<Sessions<M>, StartError> {
        let path = directory.map(|it| it.path.clone());
        let mut sessions = Sessions::new(machine, self.limits.sessions)
            .knowing(ClusterLevel::known(self.level))
            .comparing(SharedStanding::new(self.compares.then_some(self.id), path))
            .registered_in(register)
            .owned_by(directory.map(|it| it.owner))
            .saving_to(directory.map(|it| it.replaced.clone()));

        if let Some(directory) = directory
            && log.base() == EntryId::ZERO
        {
            directory.refuse_unstored_state(&mut sessions)?;
            let settled = sessions.settle_first_state(directory.origin, self.has_snapshots());
            settled.map_err(|it| StartError::NotRestored {
                last: EntryId::ZERO,
                why: it.to_string(),
            })?;
        }
        Ok(sessions)
    }
}

/// Brings the machine to an entry from which the node's log continues, unless a peer's snapshot has to do that.
fn resume_machine<M: StateMachine>(
    mut sessions: Sessions<M>,
    node: &Node,
    storage: &dyn Storage,
    has_letters: bool,
) -> Result<ResumedMachine<M>, StartError> {
    let resumed = resume(&mut sessions, node.log(), storage);

    // Only the attempt to restore the snapshot finds its damage.
    let base = node.log().base();
    let is_damaged = storage.state(base).is_some_and(|state| state.bytes.damage().is_reported());
    if is_damaged {
        accept_lost_snapshot(resumed.err(), node, storage, has_letters)?;
        let lost = Some(base);
        return Ok(ResumedMachine { sessions, last: EntryId::ZERO, lost, refuses_entry_1: false });
    }

    let last = resumed?;
    let awaited = sessions.awaited_replacement();
    let refuses_entry_1 = awaited.is_some_and(|it| it.has_joined()) && node.log().last() == base;
    let lost = if awaited.is_some() && !refuses_entry_1 { Some(base) } else { None };
    Ok(ResumedMachine { sessions, last, lost, refuses_entry_1 })
}

/// Runs the driver as a task, and publishes why it has stopped.
fn spawn(
    driver: Driver<impl Drive>,
    stops: watch::Sender<Option<StopReason>>,
    span: Span,
) -> JoinHandle<()> {
    let notice = StopNotice { view: driver.clients.view.clone(), stops };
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

/// Lets a node with a damaged snapshot start with an empty machine, if it can ask a peer for another snapshot.
/// `error` is the result of the attempt to restore the damaged one.
fn accept_lost_snapshot(
    error: Option<StartError>,
    node: &Node,
    storage: &dyn Storage,
    has_letters: bool,
) -> Result<(), StartError> {
    let last = node.log().base();
    let why = match error {
        Some(
            StartError::NotRestored { why, .. }
            | StartError::OtherType { why, .. }
            | StartError::WrongStore(why),
        ) => why,
        _ => "a part of it is damaged, and the state machine has ignored that".to_owned(),
    };

    let has_peers = has_letters && node.log().configuration().members().any(|id| id != node.id());
    let can_replace =
        has_peers && storage.chunks().owner().is_some() && Safeguard::FetchesLostSnapshot.is_on();
    if !can_replace {
        return Err(StartError::NotRestored { last, why });
    }

    warn!(
        index = last.index.0,
        why,
        "the snapshot is lost, so the node asks its peers for one, and acknowledges nothing until then: check the disk"
    );
    Ok(())
}

/// Brings the machine to an entry from which the log continues, and returns that entry.
fn resume<M: StateMachine>(
    machine: &mut Sessions<M>,
    log: &Log,
    storage: &dyn Storage,
) -> Result<EntryId, StartError> {
    let last = log.base();
    let mut snapshot = None;
    if last.index > Index::ZERO {
        let state = storage.state(last).ok_or(StartError::StateMissing(last))?;
        snapshot = Some(state.bytes);
    }

    machine.resume(log, snapshot).map_err(|error| StartError::of_resume(last, error))
}

impl RunningNode {
    /// The handle that controls the node.
    #[must_use]
    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Shuts the node down. It refuses new writes at once, and gives those in flight two election timeouts to
    /// finish. Then its clients get their answers, its writes become durable, and its state
    /// machine applies everything that it was given. Before that, it repairs the files that are missing or
    /// known to be damaged. Dropping the future does not stop the shutdown.
    pub async fn shutdown(self) -> StopReason {
        if self.handle.shared.proposer.writes.close() {
            let node = self.handle.clone();
            let grace = self.grace;
            tokio::spawn(async move {
                let _ = tokio::time::timeout(grace, node.shared.proposer.writes.drained()).await;
                node.control.send(Control::Shutdown).await.is_ok()
            });
        } else {
            // Fails if the node has already stopped.
            let _ = self.handle.control.send(Control::Shutdown).await;
        }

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
