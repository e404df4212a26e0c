//! `check_upgrade` fails for exactly those versions with which a real cluster loses a node.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::panic::catch_unwind;

use quorate::testing::check_upgrade;
use quorate::{Handle, Replica, RunningNode, State};
use serde::{Deserialize, Serialize};

use crate::patience::{eventually, eventually_async};
use crate::rig::{Hosts, replica};
use crate::suspicions::{
    Archiving, Plain, Skipping, WithBytes, WithField, WithoutArchive, version,
};

/// Reads both cases, and writes one of them.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
struct Hex<const IS_UPPER: bool>(u8);

impl<const IS_UPPER: bool> TryFrom<String> for Hex<IS_UPPER> {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        u8::from_str_radix(&text, 16).map(Hex)
    }
}

impl<const IS_UPPER: bool> From<Hex<IS_UPPER>> for String {
    fn from(Hex(byte): Hex<IS_UPPER>) -> String {
        if IS_UPPER { format!("{byte:X}") } else { format!("{byte:x}") }
    }
}

version!(Lower { code: Hex<false> }, level 0, drops &[], |it, byte| it.code.0 = 0xa0 + byte);
version!(Upper { code: Hex<true> }, level 0, drops &[], |it, byte| it.code.0 = 0xa0 + byte);
version!(Queue { data: VecDeque<u8>, note: Option<u8> }, level 0, drops &[], |it, byte| it.data.push_back(byte));
version!(
    Hashed { sets: HashMap<u8, HashSet<u8>> },
    level 0, drops &[], |it, byte| drop(it.sets.insert(it.sets.len() as u8, (byte..30).collect()))
);
version!(
    Sorted { sets: BTreeMap<u8, BTreeSet<u8>> },
    level 0, drops &[], |it, byte| drop(it.sets.insert(it.sets.len() as u8, (byte..30).collect()))
);
version!(
    Listed { sets: BTreeMap<u8, Vec<u8>> },
    level 0, drops &[], |it, byte| drop(it.sets.insert(it.sets.len() as u8, (byte..30).collect()))
);
version!(
    WithLevel { data: Vec<u8>, note: Option<u8>, #[serde(default)] retries: u8 },
    level 1, drops &[], |it, byte| it.data.push(byte)
);
version!(
    Counting { data: Vec<u8>, note: Option<u8>, #[serde(default)] writes: u8 },
    level 1, drops &[], |it, byte| {
        it.data.push(byte);
        it.writes += 1;
    }
);
version!(Doubling { data: Vec<u8>, note: Option<u8> }, level 1, drops &[], |it, byte| it.data.push(2 * byte));
version!(DroppedAtOnce { data: Vec<u8> }, level 0, drops &["archive"], |it, byte| it.data = vec![byte]);

/// Each method returns `None` if a node has refused to start, or has stopped serving.
struct Deploy {
    hosts: Hosts,
    nodes: Vec<RunningNode>,
}

impl Deploy {
    /// Node 0 is upgraded, rolled back, and upgraded again. Only node 1 takes no snapshot before its upgrade.
    async fn run<Old: State<Command = u64>, New: State<Command = u64>>() -> Option<Deploy> {
        let hosts = Hosts::new();
        let nodes = Vec::from([0, 1, 2].map(|id| hosts.start::<Old>(id).0));
        let mut deploy = Deploy { hosts, nodes };
        deploy.serve::<Old>(1).await?;

        deploy.snapshot(0).await?;
        deploy.restart::<New>(0).await?;
        deploy.serve::<Old>(1).await?;

        deploy.snapshot(0).await?;
        deploy.restart::<Old>(0).await?;
        deploy.serve::<Old>(1).await?;

        deploy.snapshot(2).await?;
        deploy.restart::<New>(0).await?;
        deploy.restart::<New>(2).await?;
        deploy.serve::<Old>(1).await?;

        deploy.restart::<New>(1).await?;
        deploy.serve::<New>(0).await.map(|()| deploy)
    }

    async fn snapshot(&self, id: usize) -> Option<()> {
        let last = self.nodes[id].handle().snapshot().await.ok()?;
        let is_cut = || self.hosts.1[id].durable().log.base().index >= last;
        eventually("the log is compacted", || is_cut().then_some(())).await;
        Some(())
    }

    async fn restart<S: State>(&mut self, id: usize) -> Option<()> {
        self.nodes.remove(id).shutdown().await;
        self.nodes.insert(id, self.hosts.try_start::<S>(id as u64).ok()?.0);
        Some(())
    }

    /// Writes at one node during three comparisons: one for a suspicion, one for its findings, and one after them.
    async fn serve<S: State<Command = u64>>(&self, writer: usize) -> Option<()> {
        let nodes: Vec<&Handle> = self.nodes.iter().map(RunningNode::handle).collect();
        let writer: Replica<S> = replica(nodes[writer]);
        for number in 1..=3 {
            writer.write(number).await.ok()?;
            writer.read(|_| ()).await.ok()?;
            let written = writer.handle().vitals().now().applied;
            writer.write(number).await.ok()?;

            let has_compared = |node: &&Handle| node.comparison().compared > written;
            eventually("the nodes compare", || nodes.iter().all(has_compared).then_some(())).await;
        }
        nodes.iter().all(|node| node.comparison().differing.is_empty()).then_some(())
    }
}

/// Asserts that both the check and a real cluster have this outcome.
async fn assert_outcome<Old: State<Command = u64>, New: State<Command = u64>>(is_safe: bool) {
    let name = std::any::type_name::<New>();
    let check = || catch_unwind(|| check_upgrade::<Old, New>([1, 2, 3], [4])).is_ok();
    let passes = tokio::task::spawn_blocking(check).await.expect("the panic is caught");
    assert_eq!(passes, is_safe, "the check of {name}");

    match Deploy::run::<Old, New>().await {
        None => assert!(!is_safe, "the cluster with {name} has lost a node"),
        Some(_) if is_safe => {}
        Some(deploy) => {
            let stops = async || deploy.serve::<New>(0).await.is_none().then_some(());
            eventually_async("a node stops serving", stops).await;
        }
    }
}

#[tokio::test]
async fn the_check_and_a_cluster_accept_each_safe_version() {
    tokio::join!(
        assert_outcome::<Plain, WithBytes>(true),
        assert_outcome::<Plain, Skipping>(true),
        assert_outcome::<Plain, Queue>(true),
        assert_outcome::<Plain, WithLevel>(true),
        assert_outcome::<Lower, Upper>(true),
        assert_outcome::<Hashed, Sorted>(true),
        assert_outcome::<Archiving, WithoutArchive>(true),
    );
}

#[tokio::test]
async fn the_check_fails_for_each_version_that_stops_a_node() {
    tokio::join!(
        assert_outcome::<Plain, WithField>(false),
        assert_outcome::<Plain, Counting>(false),
        assert_outcome::<Plain, Doubling>(false),
        assert_outcome::<Hashed, Listed>(false),
        assert_outcome::<Archiving, DroppedAtOnce>(false),
    );
}
