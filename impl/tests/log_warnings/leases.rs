//! On a transport or a storage of the user's own, a lease rests only on promises that are known to be long enough.
//! The node says why it uses none.

use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate::clock::{Clock, MonotonicClock, span};
use quorate::disk::{DiskOptions, DiskStorage};
use quorate::memory::{MemoryDisk, MemoryStorage, Network};
use quorate::storage::{
    FetchFuture, Lookup, MachineState, Payload, Record, Storage, Stretch, WriteProgress,
};
use quorate::testing::NoState;
use quorate::transport::{Packet, Transport, Wire};
use quorate::{Builder, Handle, Params, ReadLevel, RunningNode};
use quorate_spec::{Configuration, Durable, EntryId, Index, NodeId, Persist};
use quorate_test_support::patience::{eventually, eventually_async};
use tokio::sync::watch;

use super::Warnings;

const IDS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const SHORT: Duration = Duration::from_millis(200);
const HOUR: Duration = Duration::from_secs(3_600);

fn leased(id: NodeId, timeout: Duration) -> Builder {
    let params = Params::new(span(timeout), span(Duration::from_millis(20)));
    Builder::new(id).params(params.with_lease(1_000, span(Duration::from_millis(1))))
}

struct Nodes {
    network: Network,
    running: [RunningNode; 3],
}

impl Nodes {
    fn start(builder: impl Fn(NodeId) -> Builder, rewire: impl Fn(Wire) -> Wire) -> Nodes {
        let network = Network::new(1);
        let running = IDS.map(|id| {
            let disk = MemoryDisk::new(Configuration::of(IDS));
            let wire = rewire(network.attach(id, 1024));
            builder(id).start(disk.open(), wire, NoState).expect("the node starts")
        });
        Nodes { network, running }
    }

    fn first(&self) -> &Handle {
        self.running[0].handle()
    }

    /// Moves the leadership to node 1. `None` unless node 1 then leads, and a quorum has answered it.
    async fn try_to_lead(&self) -> Option<()> {
        let handles = self.running.iter().map(RunningNode::handle);
        let leaders = handles.filter(|it| it.view().leader == Some(it.id()));
        let leader = leaders.max_by_key(|it| it.view().term)?;
        if leader.id() != IDS[0] {
            leader.transfer(IDS[0]).await.ok()?;
        }
        self.first().read(ReadLevel::ReadIndex).await.ok()?;
        (self.first().view().leader == Some(IDS[0])).then_some(())
    }

    /// Keeps node 1 the leader until the condition holds.
    async fn lead_until(&self, what: &str, condition: impl Fn() -> bool) {
        let holds = async || self.try_to_lead().await.filter(|()| condition());
        eventually_async(what, holds).await;
    }

    /// The index at which node 1 would serve a read by its lease.
    fn lease_read(&self) -> Option<Index> {
        self.first().view().lease_read(MonotonicClock::new().now()).ok()
    }

    /// Cuts node 1 off while it leads, and returns the index of a write behind its back.
    async fn depose(&self) -> Index {
        let attempt = async || {
            self.network.heal();
            self.try_to_lead().await?;
            self.network.isolate(IDS[0]);

            let write = async || self.running[1].handle().propose("new").await.ok();
            let written = eventually_async("the others write", write).await;
            (self.first().view().leader == Some(IDS[0])).then_some(written.entry.index)
        };
        eventually_async("node 1 misses a write", attempt).await
    }
}

fn has_said(warnings: &Warnings, words: &str) -> bool {
    warnings.all().iter().any(|it| it.contains(words))
}

fn long_beside_short(id: NodeId) -> Builder {
    leased(id, if id == IDS[0] { HOUR } else { SHORT })
}

#[tokio::test]
async fn a_leader_beside_shorter_timeouts_serves_no_stale_read() {
    let warnings = Warnings::default();
    let _heard = tracing::subscriber::set_default(warnings.clone());
    let nodes = Nodes::start(long_beside_short, |wire| wire);
    let reason = "an election timeout of 200ms, and this node of 3600s";
    nodes.lead_until("the leader names the timeouts", || has_said(&warnings, reason)).await;

    nodes.depose().await;
    assert_eq!(nodes.lease_read(), None);
}

#[tokio::test]
async fn a_leader_that_trusted_these_peers_would_serve_a_stale_read() {
    let nodes = Nodes::start(|id| long_beside_short(id).trusting_promises(), |wire| wire);
    let written = nodes.depose().await;
    assert!(nodes.lease_read().is_some_and(|read| read < written));
}

#[tokio::test]
async fn equal_timeouts_give_a_lease_even_while_a_follower_is_away() {
    let warnings = Warnings::default();
    let _heard = tracing::subscriber::set_default(warnings.clone());
    let nodes = Nodes::start(|id| leased(id, SHORT), |wire| wire);
    nodes.lead_until("the leader has a lease", || nodes.lease_read().is_some()).await;

    nodes.network.isolate(IDS[2]);
    let any_lease_ends = MonotonicClock::new().now().after(span(SHORT));
    let is_renewed = || nodes.first().view().lease_until > Some(any_lease_ends);
    nodes.lead_until("the other follower renews the lease", is_renewed).await;
    assert!(!has_said(&warnings, "election timeout of"), "{:?}", warnings.all());
}

#[tokio::test]
async fn a_follower_with_a_longer_timeout_supports_a_lease() {
    let builder = |id| leased(id, if id == IDS[0] { SHORT } else { 2 * SHORT });
    let nodes = Nodes::start(builder, |wire| wire);
    nodes.lead_until("the leader has a lease", || nodes.lease_read().is_some()).await;
}

#[tokio::test]
async fn without_letters_lease_reads_ask_a_quorum() {
    let warnings = Warnings::default();
    let _heard = tracing::subscriber::set_default(warnings.clone());
    let nodes = Nodes::start(|id| leased(id, SHORT), |wire| Wire { letters: None, ..wire });
    assert!(has_said(&warnings, "no peer can confirm its election timeout"));

    nodes.lead_until("node 1 leads", || true).await;
    assert_eq!(nodes.first().view().lease_until, None);
    eventually_async("a read", async || nodes.first().read(ReadLevel::Lease).await.ok()).await;
}

/// Turns the question for a promise into an errand that no node knows. Release 16 does not know that question.
struct ToOlderPeers(Arc<dyn Transport>);

impl Transport for ToOlderPeers {
    fn send(&self, packet: Packet) {
        self.0.send(packet);
    }

    fn knows(&self, id: NodeId) -> bool {
        self.0.knows(id)
    }

    fn send_letter(&self, to: NodeId, letter: Payload) -> bool {
        let mut letter = letter.to_vec();
        // The kind of the letter, its ticket, and the kind of the errand.
        if let [9, _, _, _, _, _, _, _, _, errand @ 4] = &mut letter[..] {
            *errand = 99;
        }
        self.0.send_letter(to, letter.into())
    }
}

#[tokio::test]
async fn a_peer_that_does_not_know_the_question_supports_no_lease() {
    let warnings = Warnings::default();
    let _heard = tracing::subscriber::set_default(warnings.clone());
    let rewire = |wire: Wire| Wire { transport: Arc::new(ToOlderPeers(wire.transport)), ..wire };
    let nodes = Nodes::start(|id| leased(id, SHORT), rewire);
    nodes.lead_until("the leader says so", || has_said(&warnings, "Upgrade it")).await;

    nodes.lead_until("a further heartbeat is answered", || true).await;
    assert_eq!(nodes.first().view().lease_until, None);
}

fn start_alone(storage: impl Storage, timeout: Duration) -> RunningNode {
    let wire = Network::new(1).attach(IDS[0], 8);
    leased(IDS[0], timeout).start(storage, wire, NoState).expect("the node starts")
}

#[tokio::test]
async fn a_start_with_a_shorter_timeout_outwaits_the_last_promise() {
    async fn check<S: Storage>(open: impl Fn() -> S) {
        start_alone(open(), 2 * SHORT).shutdown().await;
        let storage = open();
        let stopped = Instant::now();
        let node = start_alone(storage, SHORT);
        assert!(stopped.elapsed() >= SHORT, "the node may vote before its promise has ended");
        node.shutdown().await;
    }

    let members = Configuration::of([IDS[0]]);
    let disk = MemoryDisk::new(members.clone());
    check(|| disk.open()).await;

    let folder = tempfile::tempdir().expect("there is a temporary folder");
    let path = folder.path().join("node");
    let options = DiskOptions::new(7, IDS[0], members);
    let created = Builder::new(IDS[0]).create_directory(&path, options.clone(), NoState).await;
    created.expect("the directory is new");
    check(|| DiskStorage::open(&path, options.clone()).expect("the directory is intact")).await;
}

/// Implements only what the trait demands.
struct Forgetful(MemoryStorage);

impl Storage for Forgetful {
    fn recovered(&self) -> Durable {
        self.0.recovered()
    }

    fn progress(&self) -> watch::Receiver<WriteProgress> {
        self.0.progress()
    }

    fn submit(&mut self, persist: Persist, records: Vec<Record>) {
        self.0.submit(persist, records);
    }

    fn keep(&mut self, state: MachineState) {
        self.0.keep(state);
    }

    fn state(&self, last: EntryId) -> Option<MachineState> {
        self.0.state(last)
    }

    fn read(&self, id: EntryId) -> Lookup<Record> {
        self.0.read(id)
    }

    fn fetch(&self, stretch: Stretch) -> FetchFuture {
        self.0.fetch(stretch)
    }

    async fn close(self) {
        self.0.close().await;
    }
}

#[tokio::test]
async fn only_a_storage_that_saves_no_settings_runs_without_leases() {
    let warnings = Warnings::default();
    let _heard = tracing::subscriber::set_default(warnings.clone());
    let open = || MemoryDisk::new(Configuration::of([IDS[0]])).open();
    let has_lease = async |node: RunningNode| {
        let committed = || Some(node.handle().view()).filter(|it| it.commit_index > Index::ZERO);
        eventually("the node leads", committed).await.lease_until.is_some()
    };

    assert!(has_lease(start_alone(open(), SHORT)).await);
    assert!(!has_said(&warnings, "save_settings"));
    assert!(!has_lease(start_alone(Forgetful(open()), SHORT)).await);
    assert!(has_said(&warnings, "save_settings"));
}
