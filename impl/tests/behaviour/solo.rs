//! A single node. The test plays its peers and sets its clock.

use std::cell::Cell;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use quorate::clock::Clock;
use quorate::memory::MemoryDisk;
use quorate::storage::{Content, Record, StateBytes};
use quorate::testing::{NoState, Promise};
use quorate::transport::inbox;
use quorate::transport::{InboxSender, Packet, Transport, Wire};
use quorate::{
    Builder, Handle, Limits, ReadError, ReadLevel, RunningNode, SessionLimits, StartError,
    StateMachine, Status,
};
use quorate_spec::message::Kind;
use quorate_spec::{
    AppendOutcome, Body, Configuration, Durable, Duration, Entries, EntryId, Envelope, Index,
    Instant, Message, NodeId, Params, ReadView, Snapshot, Term,
};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::lab::{eventually, params, soon};
use crate::watched_storage::{Published, StorageControl, WatchedStorage};

pub(crate) const ME: NodeId = NodeId(1);

/// A clock that only the test moves. The flag is its answer to `counts_suspended_time`.
pub(crate) struct ManualClock(AtomicU64, bool);

impl Default for ManualClock {
    fn default() -> ManualClock {
        ManualClock(AtomicU64::new(0), true)
    }
}

impl ManualClock {
    pub(crate) fn set(&self, now: Instant) {
        self.0.store(now.0, Ordering::SeqCst);
    }

    pub(crate) fn advance(&self, by: Duration) {
        self.0.fetch_add(by.0, Ordering::SeqCst);
    }

    pub(crate) fn read(&self) -> Instant {
        Instant(self.0.load(Ordering::SeqCst))
    }
}

thread_local! {
    static BEFORE_READING: Cell<Option<Box<dyn FnOnce()>>> = const { Cell::new(None) };
}

/// Does this when the present thread next reads a [`ManualClock`].
pub(crate) fn before_the_next_reading(action: impl FnOnce() + 'static) {
    BEFORE_READING.set(Some(Box::new(action)));
}

impl Clock for ManualClock {
    fn now(&self) -> Instant {
        if let Some(action) = BEFORE_READING.take() {
            action();
        }
        Instant(self.0.load(Ordering::SeqCst))
    }

    fn counts_suspended_time(&self) -> bool {
        self.1
    }
}

/// A packet that the node sent, with the node's disk and published view at that moment.
pub(crate) struct Sent {
    pub(crate) packet: Packet,
    pub(crate) disk: Durable,
    pub(crate) view: ReadView,
}

impl Sent {
    pub(crate) fn kind(&self) -> Kind {
        self.packet.envelope.message.body.kind()
    }
}

/// A transport that shows the test everything that the node sends.
struct Outlet {
    is_congested: Arc<AtomicBool>,
    moved: Arc<AtomicU64>,
    disk: MemoryDisk,
    view: Published,
    sent: mpsc::UnboundedSender<Sent>,
}

impl Transport for Outlet {
    fn send(&self, packet: Packet) {
        let view = self
            .view
            .get()
            .map(|view| *view.borrow())
            .expect("the node sends nothing before the test needs it");
        // A test that is ending no longer listens.
        let _ = self.sent.send(Sent { packet, disk: self.disk.durable(), view });
    }

    fn knows(&self, _: NodeId) -> bool {
        true
    }

    fn is_congested(&self, _: NodeId) -> bool {
        self.is_congested.load(Ordering::SeqCst)
    }

    fn moved(&self, _: NodeId) -> u64 {
        self.moved.load(Ordering::SeqCst)
    }
}

/// The beginning of a snapshot without sessions.
fn no_sessions() -> Vec<u8> {
    let SessionLimits { sessions, open_commands, answer_bytes } = SessionLimits::default();
    // No session is open, and no long command is incomplete.
    let numbers = [sessions, open_commands, answer_bytes, 0, 0].map(|number| number as u64);
    [b"QSESSIO2".to_vec(), numbers.map(u64::to_le_bytes).concat()].concat()
}

pub(crate) struct Solo {
    /// Whether the transport claims that all links are congested.
    pub(crate) is_congested: Arc<AtomicBool>,
    /// The number of snapshot bytes that the transport claims to have sent.
    pub(crate) moved: Arc<AtomicU64>,
    pub(crate) node: RunningNode,
    pub(crate) disk: MemoryDisk,
    pub(crate) clock: Arc<ManualClock>,
    pub(crate) sent: mpsc::UnboundedReceiver<Sent>,
    inbox: InboxSender<Packet>,
    /// Controls which data on the node's disk is not in memory.
    pub(crate) storage: Arc<StorageControl>,
}

impl Solo {
    /// Starts node 1 of the voters `1..=voters`, on an empty disk and at time zero.
    pub(crate) fn start(voters: u64, limits: Limits, machine: impl StateMachine) -> Solo {
        Solo::start_with(voters, params(), limits, machine)
    }

    /// Like [`Solo::start`], with these parameters.
    pub(crate) fn start_with(
        voters: u64,
        params: Params,
        limits: Limits,
        machine: impl StateMachine,
    ) -> Solo {
        let disk = MemoryDisk::new(Configuration::of((1..=voters).map(NodeId)));
        Solo::start_on(disk, params, limits, machine)
    }

    /// Starts node 1 on this disk, at time zero.
    pub(crate) fn start_on(
        disk: MemoryDisk,
        params: Params,
        limits: Limits,
        machine: impl StateMachine,
    ) -> Solo {
        let clock = Arc::new(ManualClock::default());
        Solo::try_start(disk, clock, params, limits, None, machine)
            .expect("the parameters are valid")
    }

    /// Starts node 1 on this disk, at time zero. The node breaks this promise, if there is one.
    pub(crate) fn start_breaking(
        broken: Option<Promise>,
        disk: MemoryDisk,
        limits: Limits,
    ) -> Solo {
        Solo::try_start(disk, Arc::default(), params(), limits, broken, NoState)
            .expect("the parameters are valid")
    }

    /// The error when a node with these parameters starts. The clock counts suspended time or not.
    pub(crate) fn refused(params: Params, counts_suspended_time: bool) -> StartError {
        let disk = MemoryDisk::new(Configuration::of([ME]));
        let clock = Arc::new(ManualClock(AtomicU64::new(0), counts_suspended_time));
        let started = Solo::try_start(disk, clock, params, Limits::default(), None, NoState);
        started.err().expect("the parameters are refused")
    }

    fn try_start(
        disk: MemoryDisk,
        clock: Arc<ManualClock>,
        params: Params,
        limits: Limits,
        broken: Option<Promise>,
        machine: impl StateMachine,
    ) -> Result<Solo, StartError> {
        let (sender, sent) = mpsc::unbounded_channel();
        let (inbox, packets) = inbox(16, 1 << 20);
        let view = Published::default();
        let (control, moved) = (Arc::new(StorageControl::default()), Arc::new(AtomicU64::new(0)));
        let storage = WatchedStorage {
            storage: disk.open(),
            control: Arc::clone(&control),
            view: Arc::clone(&view),
        };
        let is_congested = Arc::new(AtomicBool::new(false));
        let transport = Outlet {
            is_congested: Arc::clone(&is_congested),
            moved: Arc::clone(&moved),
            disk: disk.clone(),
            view: Arc::clone(&view),
            sent: sender,
        };
        let wire = Wire { transport: Arc::new(transport), packets, letters: None };
        let builder = Builder::new(ME).params(params).limits(limits).clock(clock.clone()).seed(7);
        let builder = builder.trusting_promises();
        let node = match broken {
            Some(promise) => builder.start_breaking(promise, storage, wire, machine)?,
            None => builder.start(storage, wire, machine)?,
        };
        view.set(node.handle().watch()).expect("the view is set once");
        Ok(Solo { is_congested, moved, node, disk, clock, sent, inbox, storage: control })
    }

    /// Sends packets to the node.
    pub(crate) fn inbox(&self) -> InboxSender<Packet> {
        self.inbox.clone()
    }

    pub(crate) fn handle(&self) -> &Handle {
        self.node.handle()
    }

    /// Lets the promise expire with which a node starts, but not its election timeout.
    pub(crate) fn promise_passes(&self) {
        let Params { election_timeout, .. } = params();
        self.clock.set(Instant(0).after(election_timeout));
    }

    /// Makes the only voter the leader.
    pub(crate) async fn lead(&self) {
        self.promise_passes();
        self.handle().campaign().await.expect("the promise not to vote has ended");
        self.status("it leads and has committed its no-op", |status| {
            status.leader == Some(ME) && status.applied == status.last.index
        })
        .await;
    }

    /// Makes the node the leader of its next term, with the vote of this peer. The messages that it
    /// then sends are still in `sent`.
    pub(crate) async fn be_elected_by(&mut self, peer: NodeId) {
        self.promise_passes();
        self.handle().campaign().await.expect("the promise not to vote has ended");
        let (term, round) = loop {
            let message = self.next_sent().await.packet.envelope.message;
            if let Body::PreVote { round, .. } = message.body {
                break (message.term, round);
            }
        };
        let granted = Body::PreVoteReply { asked_in: term, round, granted: true };
        self.say(peer, term.0, granted, Vec::new()).await;
        while self.next_sent().await.kind() != Kind::RequestVote {}
        self.say(peer, term.0 + 1, Body::RequestVoteReply { granted: true }, Vec::new()).await;
        self.status("it leads and has written its no-op", |status| {
            status.leader == Some(ME) && status.durable_index == status.last.index
        })
        .await;
    }

    /// Makes a node with an empty disk the leader of term 1. This peer accepts its no-op. Returns
    /// the request that the peer accepted.
    pub(crate) async fn lead_by(&mut self, peer: NodeId) -> Sent {
        self.be_elected_by(peer).await;
        let no_op = self.next_to(peer, Kind::AppendEntries).await;
        self.accept(&no_op, 1).await;
        self.status("its no-op is applied", |status| status.applied == Index(1)).await;
        no_op
    }

    /// Reads in a task of its own.
    pub(crate) fn read(&self, level: ReadLevel) -> JoinHandle<Result<Index, ReadError>> {
        let handle = self.handle().clone();
        tokio::spawn(async move { handle.read(level).await })
    }

    /// Lets the time limit for a leadership transfer pass, while this peer answers the leader.
    pub(crate) async fn give_up_transfer(&mut self, peer: NodeId) {
        let Params { heartbeat_interval, election_timeout, .. } = params();
        for _ in 0..=election_timeout.0 / heartbeat_interval.0 {
            self.clock.advance(heartbeat_interval);
            let now = self.clock.read();
            let asked = loop {
                let sent = self.next_to(peer, Kind::AppendEntries).await;
                if sent.packet.envelope.message.stamp.sent == Some(now) {
                    break sent;
                }
            };
            self.accept(&asked, 1).await;
        }
    }

    /// The next packet of this kind from the node to this peer.
    pub(crate) async fn next_to(&mut self, peer: NodeId, kind: Kind) -> Sent {
        loop {
            let sent = self.next_sent().await;
            if (sent.packet.envelope.to, sent.kind()) == (peer, kind) {
                return sent;
            }
        }
    }

    /// The receiver of this request answers that it has all entries up to this index.
    pub(crate) async fn accept(&self, request: &Sent, match_index: u64) {
        let accepted = AppendOutcome::Accepted { match_index: Index(match_index) };
        self.answer(request, Body::AppendEntriesReply(accepted)).await;
    }

    /// Lets these peers accept all entries from the leader until `done` has finished.
    pub(crate) async fn accepting<T>(
        &mut self,
        peers: &[NodeId],
        done: impl Future<Output = T>,
    ) -> T {
        let mut done = pin!(done);
        loop {
            tokio::select! {
                biased;
                ended = &mut done => return ended,
                sent = self.next_sent() => {
                    let last = sent.packet.records.last().map(|record| record.id.index.0);
                    if let Some(last) = last && peers.contains(&sent.packet.envelope.to) {
                        self.accept(&sent, last).await;
                    }
                }
            }
        }
    }

    /// Answers a request of the leader, with the stamp of the request.
    pub(crate) async fn answer(&self, request: &Sent, body: Body) {
        let Envelope { to, message, .. } = &request.packet.envelope;
        let message = Message { body, ..message.clone() };
        self.deliver_message(*to, message, Vec::new(), None).await;
    }

    /// The entries that the node has read from its storage since the last call.
    pub(crate) fn reads(&self) -> Vec<EntryId> {
        self.storage.read().into_iter().map(|(id, _)| id).collect()
    }

    /// Waits until the writer hangs in a write, and until the node has had time to process the
    /// writer's earlier reports.
    pub(crate) async fn write_is_held_up(&self) {
        eventually("the disk holds a write back", async || self.disk.is_waiting().then_some(()))
            .await;
        for _ in 0..10 {
            self.handle().status().await.expect("the node runs");
            tokio::task::yield_now().await;
        }
    }

    /// Waits until the node is idle: inputs taken, writes finished or stalled, and commits applied.
    pub(crate) async fn settle(&self) {
        let pause = || tokio::time::sleep(std::time::Duration::from_millis(1));
        for _ in 0..5_000 {
            let taken = self.inbox.level().items() == 0;
            // A stopped node is idle.
            let Ok(status) = self.handle().status().await else { return };
            let written =
                status.unwritten as u64 <= self.storage.withheld() || self.disk.is_waiting();
            if taken && written && status.applied >= status.commit_index {
                break;
            }
            pause().await;
        }
        // Leaves time for messages between threads.
        for _ in 0..10 {
            let _ = self.handle().status().await;
            pause().await;
        }
    }

    /// The next packet that the node sends.
    pub(crate) async fn next_sent(&mut self) -> Sent {
        soon("the node sends a message", self.sent.recv()).await.expect("the node runs")
    }

    /// Waits until the node has ended, and checks that it sent nothing more.
    pub(crate) async fn nothing_more_is_sent(&mut self) {
        let more = soon("the node has stopped", self.sent.recv()).await;
        assert!(more.is_none(), "the node sent {:?}", more.map(|sent| sent.packet));
    }

    /// Sends a message to the node.
    pub(crate) async fn say(&self, from: NodeId, term: u64, body: Body, records: Vec<Record>) {
        self.deliver(from, term, body, records, None).await;
    }

    /// Sends the node a snapshot with this state, which covers everything up to `last`.
    pub(crate) async fn install(&self, from: NodeId, term: u64, last: EntryId, state: &[u8]) {
        let configuration = Configuration::of((1..=3).map(NodeId));
        let body = Body::InstallSnapshot { snapshot: Snapshot::new(last, configuration) };
        let state = [&no_sessions(), state].concat();
        self.deliver(from, term, body, Vec::new(), Some(state.into())).await;
    }

    async fn deliver(
        &self,
        from: NodeId,
        term: u64,
        body: Body,
        records: Vec<Record>,
        state: Option<StateBytes>,
    ) {
        self.deliver_message(from, Message::new(Term(term), body), records, state).await;
    }

    async fn deliver_message(
        &self,
        from: NodeId,
        message: Message,
        records: Vec<Record>,
        state: Option<StateBytes>,
    ) {
        let packet = Packet { envelope: Envelope { from, to: ME, message }, records, state };
        self.inbox.send(packet).await.expect("the node runs");
    }

    /// Waits until `is` accepts the node's status.
    pub(crate) async fn status(&self, what: &str, is: impl Fn(&Status) -> bool) -> Status {
        eventually(what, async || {
            let status = self.handle().status().await.expect("the node runs");
            is(&status).then_some(status)
        })
        .await
    }
}

pub(crate) fn id(term: u64, index: u64) -> EntryId {
    EntryId { term: Term(term), index: Index(index) }
}

pub(crate) fn record(term: u64, index: u64) -> Record {
    // The last byte says that the command belongs to no session.
    let content = Content::Command(Arc::from(format!("{index}@{term}\0").into_bytes()));
    Record { id: id(term, index), content }
}

/// Appends the first `count` entries of a log, all of this term.
pub(crate) fn append(term: u64, count: u64) -> Body {
    let entries = Entries::of_term(Index::ZERO, Term(term), count);
    Body::AppendEntries { prev: EntryId::ZERO, entries, leader_commit: Index::ZERO }
}

/// A heartbeat from a leader that shares the log up to `prev`, all of it committed.
pub(crate) fn heartbeat(prev: EntryId) -> Body {
    Body::AppendEntries { prev, entries: Entries::default(), leader_commit: prev.index }
}
