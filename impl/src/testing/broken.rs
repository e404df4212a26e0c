//! Breaks one promise of the driver at a time, without a change to the driver: the protocol asks it
//! for the wrong effects, or the storage tells it something false.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use quorate_spec::durable::HardState;
use quorate_spec::{
    Durable, Effects, EntryId, Input, Moment, Node, Persist, Protocol, ReadView, WriteId,
};
use tokio::sync::watch;

use crate::driver::{Drive, Driver, Driving};
use crate::machine::StateMachine;
use crate::node::builder::Builder;
use crate::node::{RunningNode, StartError};
use crate::runtime::host::NodeHost;
use crate::runtime::lock::lock;
use crate::storage::chunks::ChunkStore;
use crate::storage::record::{MachineState, Record};
use crate::storage::{FetchFuture, Lookup, Storage, Stretch, WriteProgress};
use crate::transport::Wire;

/// A promise of the driver.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Promise {
    /// A message waits for the writes that it depends on: the vote and the term (rule P1), or the
    /// acknowledged entries (rule P2).
    WritesBeforeSending,
    /// A write counts as durable only when the disk reports it, not when it is issued (rule P3).
    CountsWhatIsDurable,
    /// After a start, only entries covered by the snapshot are known to be committed (rule P4).
    StartsAtTheSnapshot,
    /// A report covers the writes up to the one that it names, and none after it (rule P5).
    ReportsNameWrites,
    /// After a failed write, the node acknowledges nothing more (rule P6).
    StopsAtFailure,
    /// A node starts from the state on its disk, including its vote (rule P7).
    StartsFromTheDisk,
    /// The state machine gets only committed entries (rule P8).
    AppliesTheCommitted,
    /// A log begins with a snapshot only once that snapshot is durable (rules S5, P8).
    KeepsStateBeforeCompaction,
    /// Readers see a new view before any message leaves that makes the old view false, and before
    /// any client is told about a commit.
    PublishesFirst,
}

impl Promise {
    pub(super) const ALL: [Promise; 9] = [
        Promise::WritesBeforeSending,
        Promise::CountsWhatIsDurable,
        Promise::StartsAtTheSnapshot,
        Promise::ReportsNameWrites,
        Promise::StopsAtFailure,
        Promise::StartsFromTheDisk,
        Promise::AppliesTheCommitted,
        Promise::KeepsStateBeforeCompaction,
        Promise::PublishesFirst,
    ];
}

impl Builder {
    /// Lets a lease rest on peers that have not confirmed their promises. Only for the tests of this crate that play
    /// the peers themselves.
    #[doc(hidden)]
    #[must_use]
    pub fn trusting_promises(mut self) -> Builder {
        self.trusts_promises = true;
        self
    }

    /// Like [`Builder::start`], but the node breaks this promise. Only for the tests of this crate.
    #[doc(hidden)]
    pub fn start_breaking(
        self,
        promise: Promise,
        storage: impl Storage,
        wire: Wire,
        machine: impl StateMachine,
    ) -> Result<RunningNode, StartError> {
        let storage = Box::new(Liar::new(storage, Some(promise)));
        self.start_in(Falsifier::new(Some(promise)), storage, wire, machine)
    }
}

/// Takes the steps of one life of a node, with effects that break the promise.
#[derive(Clone)]
pub(super) struct Falsifier(Arc<Mutex<Lies>>);

struct Lies {
    broken: Option<Promise>,
    is_first_step: bool,
    /// The view of the previous step, which was not published yet.
    late: Option<ReadView>,
}

impl Falsifier {
    pub(super) fn new(broken: Option<Promise>) -> Falsifier {
        Falsifier(Arc::new(Mutex::new(Lies { broken, is_first_step: true, late: None })))
    }

    /// Changes the effects of a step before the driver performs them.
    pub(super) fn falsify(&self, node: &Node, effects: &mut Effects) {
        let mut lies = lock(&self.0);
        let is_first_step = std::mem::take(&mut lies.is_first_step);
        let last = node.log().last().index;
        match lies.broken {
            Some(Promise::WritesBeforeSending) => {
                effects.send.iter_mut().for_each(|outgoing| outgoing.needs = WriteId::NONE);
            }
            Some(Promise::StartsAtTheSnapshot) if is_first_step => effects.commit = Some(last),
            Some(Promise::AppliesTheCommitted) => effects.commit = Some(last),
            Some(Promise::PublishesFirst) => std::mem::swap(&mut lies.late, &mut effects.publish),
            _ => {}
        }
    }
}

impl Drive for Falsifier {
    fn drive(driver: Driver<Self>) -> Driving {
        Box::pin(driver.run())
    }
}

impl NodeHost for Falsifier {
    fn step(
        &self,
        protocol: &Protocol,
        node: &mut Node,
        moment: Moment,
        input: Input,
        effects: &mut Effects,
    ) {
        protocol.step(node, moment, input, effects);
        self.falsify(node, effects);
    }
}

/// A storage that tells its node something false.
pub(super) struct Liar<S> {
    storage: S,
    broken: Option<Promise>,
    /// The last write that the node has submitted.
    submitted: Arc<AtomicU64>,
    reports: Arc<watch::Sender<WriteProgress>>,
}

impl<S: Storage> Liar<S> {
    pub(super) fn new(storage: S, broken: Option<Promise>) -> Liar<S> {
        Liar { storage, broken, submitted: Arc::default(), reports: Arc::default() }
    }

    fn breaks(&self, promise: Promise) -> bool {
        self.broken == Some(promise)
    }
}

/// Passes the storage's reports on, falsified.
async fn pass_on(
    broken: Promise,
    mut progress: watch::Receiver<WriteProgress>,
    submitted: Arc<AtomicU64>,
    reports: Arc<watch::Sender<WriteProgress>>,
) {
    while progress.changed().await.is_ok() {
        let WriteProgress { persisted, kept, abandoned, failed } =
            progress.borrow_and_update().clone();
        let last = WriteId(submitted.load(Ordering::SeqCst));
        let (persisted, failed) = match (broken, failed) {
            (Promise::StopsAtFailure, Some(_)) => (last, None),
            (Promise::ReportsNameWrites, failed) => (last, failed),
            (_, failed) => (persisted, failed),
        };
        reports.send_modify(|it| {
            let (persisted, kept) = (it.persisted.max(persisted), it.kept.max(kept));
            *it = WriteProgress { persisted, kept, abandoned, failed };
        });
    }
}

impl<S: Storage> Storage for Liar<S> {
    fn recovered(&self) -> Durable {
        let mut recovered = self.storage.recovered();
        if self.breaks(Promise::StartsFromTheDisk) {
            recovered.hard_state = HardState::default();
        }
        recovered
    }

    fn chunks(&self) -> ChunkStore {
        self.storage.chunks()
    }

    fn progress(&self) -> watch::Receiver<WriteProgress> {
        let progress = self.storage.progress();
        match self.broken {
            Some(
                broken @ (Promise::CountsWhatIsDurable
                | Promise::ReportsNameWrites
                | Promise::StopsAtFailure
                | Promise::KeepsStateBeforeCompaction),
            ) => {
                let (submitted, reports) = (Arc::clone(&self.submitted), Arc::clone(&self.reports));
                tokio::spawn(pass_on(broken, progress, submitted, reports));
                self.reports.subscribe()
            }
            _ => progress,
        }
    }

    fn submit(&mut self, persist: Persist, records: Vec<Record>) {
        let id = persist.id;
        self.submitted.store(id.0, Ordering::SeqCst);
        self.storage.submit(persist, records);
        let has_failed = || self.storage.progress().borrow().failed.is_some();
        if self.breaks(Promise::CountsWhatIsDurable)
            || self.breaks(Promise::StopsAtFailure) && has_failed()
        {
            self.reports.send_modify(|it| it.persisted = id);
        }
    }

    fn keep(&mut self, state: MachineState) {
        let last = state.last.index;
        self.storage.keep(state);
        if self.breaks(Promise::KeepsStateBeforeCompaction) {
            self.reports.send_modify(|it| it.kept = last);
        }
    }

    fn state(&self, last: EntryId) -> Option<MachineState> {
        self.storage.state(last)
    }

    fn read(&self, id: EntryId) -> Lookup<Record> {
        self.storage.read(id)
    }

    fn fetch(&self, stretch: Stretch) -> FetchFuture {
        self.storage.fetch(stretch)
    }

    async fn close(self) {
        self.storage.close().await;
    }
}
