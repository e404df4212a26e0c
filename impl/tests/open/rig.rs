//! Starts nodes on real directories and on addresses of this machine.

use std::path::Path;
use std::time::Duration;

use quorate::clock::span;
use quorate::tcp::{Addresses, ClusterId, NetLimits, Security};
use quorate::{Begin, Builder, Limits, NodeError, Site, TcpNode};
use quorate_spec::{NodeId, Params};

use crate::changes::are_voters;
pub(crate) use crate::journal::Journal;
pub(crate) use crate::patience::{eventually, eventually_async, soon};

pub(crate) fn cluster() -> ClusterId {
    ClusterId::new("test-7f").expect("the name of the cluster is valid")
}

/// The settings of a cluster of one node, without peers.
pub(crate) fn site(directory: &Path) -> Site {
    Site {
        cluster: cluster(),
        directory: directory.to_path_buf(),
        listen: "127.0.0.1:0".to_owned(),
        peers: Addresses::new([] as [(NodeId, String); 0]),
        security: Security::Open,
        begin: Begin::found([NodeId(1)]),
    }
}

/// Opens a node with short timeouts, which takes snapshots often.
pub(crate) async fn open(id: u64, site: Site, journal: &Journal) -> Result<TcpNode, NodeError> {
    builder(id).open(site, journal.clone()).await
}

/// The settings of [`open`].
pub(crate) fn builder(id: u64) -> Builder {
    let params = Params::new(span(Duration::from_millis(300)), span(Duration::from_millis(30)));
    let network = NetLimits {
        first_backoff: Duration::from_millis(5),
        longest_backoff: Duration::from_millis(40),
        ..NetLimits::default()
    };
    let limits = Limits { entries_per_snapshot: 40, ..Limits::default() };
    Builder::new(NodeId(id)).params(params).limits(limits).network(network)
}

/// Makes these servers the voters of the cluster.
pub(crate) async fn change_members(nodes: &[&TcpNode], voters: &[NodeId]) {
    eventually_async("the members change", async || {
        for node in nodes {
            if are_voters(node.handle(), voters).await {
                return Some(());
            }
        }
        None
    })
    .await;
}

/// Applies a command exactly once, and retries until that succeeds.
pub(crate) async fn propose(node: &TcpNode, command: impl Into<Vec<u8>>) {
    let handle = node.handle();
    let proposed = async {
        let session = loop {
            match handle.open_session().await {
                Ok(session) => break session,
                Err(error) if error.is_worth_resending() => {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
                Err(error) => panic!("{error}"),
            }
        };
        session.propose(handle, command).await.expect("the session retries the command");
        session.close(handle).await.ok();
    };
    soon("a command is applied", proposed).await;
}

pub(crate) fn metric(node: &TcpNode, name: &str) -> u64 {
    let (metrics, name) = (node.handle().metrics(), format!("quorate_{name}{{"));
    let line = metrics.lines().find(|line| line.starts_with(&name));
    line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).expect("the metric exists")
}

/// Bytes in which no chunk repeats.
pub(crate) fn noise(seed: u64, length: usize) -> Vec<u8> {
    let next = |it: &u64| Some(it.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
    let numbers = std::iter::successors(Some(seed), next).skip(2);
    numbers.flat_map(|it| (it ^ it >> 32).to_le_bytes()).take(length).collect()
}
