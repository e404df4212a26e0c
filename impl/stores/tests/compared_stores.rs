//! Stores with canonical snapshots are compared without any further code: the examples `sqlite` and `durable`.

use std::collections::BTreeSet;
use std::io::{self, Read, Write};

use quorate::{
    Command, DurableState, EntryId, MemberChange, NodeId, NotCompared, ReadLevel, Response,
    StateMachine, TcpNode,
};

use crate::durable;
use crate::first_state::Place;
use crate::rig::{builder, eventually, eventually_async, propose};
use crate::text_store::TextStore;

/// Applies a further command behind the back of its node, once the log has the command `trip=1`.
struct Tripping<M>(M, bool);

impl<M: StateMachine> StateMachine for Tripping<M> {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        if self.1 && commands.iter().any(|it| it.bytes == b"trip=1") {
            self.0.apply(&[Command { id: EntryId::ZERO, bytes: b"stray=1" }]);
        }
        self.0.apply(commands)
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        self.0.snapshot()
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        self.0.restore(state)
    }

    fn durable_state(&mut self) -> Option<&mut dyn DurableState> {
        self.0.durable_state()
    }
}

async fn open(place: &Place, id: u64, store: impl StateMachine) -> TcpNode {
    place.try_open((id, builder(id)), Tripping(store, id == 3)).await.expect("the node opens")
}

/// Writes, and returns the members that differ once all nodes have compared that write.
async fn verdict_after(command: &str, nodes: &[TcpNode]) -> BTreeSet<NodeId> {
    propose(&nodes[0], command).await;
    let read = async || nodes[0].handle().read(ReadLevel::ReadIndex).await.ok();
    let written = eventually_async("the node has applied the write", read).await;
    propose(&nodes[0], "later=1").await;

    eventually("the nodes compare", || {
        let statuses: Vec<_> = nodes.iter().map(|it| it.handle().comparison()).collect();
        let is_common = statuses.iter().all(|it| it.compared > written && *it == statuses[0]);
        is_common.then(|| statuses[0].differing.clone())
    })
    .await
}

async fn finds_a_stray_row<M: StateMachine>(place: &Place, store: impl Fn(u64) -> M) {
    let mut nodes = Vec::new();
    for id in 1..=3 {
        nodes.push(open(place, id, store(id)).await);
    }
    assert_eq!(verdict_after("a=1", &nodes).await, BTreeSet::new());

    // This node restores a snapshot, and the others have not.
    durable::compact(&nodes[0]).await;
    nodes.push(open(place, 4, store(4)).await);
    let address = nodes[3].network().listening().to_string();
    let change = MemberChange::new().add_learner(NodeId(4), address);
    eventually_async("node 4 joins", async || {
        // After an election, the outcome is unknown.
        let _ = nodes[0].handle().change(&change).await;
        nodes[0].handle().status().await.ok()?.configuration.is_member(NodeId(4)).then_some(())
    })
    .await;
    assert_eq!(verdict_after("b=2", &nodes).await, BTreeSet::new());

    assert_eq!(verdict_after("trip=1", &nodes).await, [NodeId(3)].into());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stray_row_in_sqlite_is_found() {
    let place = Place::new("notes", 3);
    finds_a_stray_row(&place, |id| place.store(id)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stray_key_in_redb_is_found() {
    let place = Place::new("keys", 3);
    finds_a_stray_row(&place, |id| durable::store(&place.path(format!("{id}.redb")))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_whose_snapshots_vary_is_not_compared() {
    let place = Place::new("texts", 1);
    let node = open(&place, 1, TextStore::default()).await;
    assert_eq!(node.handle().comparison().obstacle, Some(NotCompared::NoDigest));
}
