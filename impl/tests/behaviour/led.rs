//! A cluster without a state, which node 1 leads.

use std::time::Duration;

use quorate::clock::span;
use quorate::testing::NoState;
use quorate::{Cluster, Handle};
use quorate_spec::{NodeId, Params};

use crate::lab::eventually;

pub(crate) const ONE: NodeId = NodeId(1);
pub(crate) const TWO: NodeId = NodeId(2);
pub(crate) const THREE: NodeId = NodeId(3);
pub(crate) const FOUR: NodeId = NodeId(4);

/// Node 4 runs, and is no member.
pub(crate) async fn led(voters: u64) -> Cluster<NoState> {
    let params = Params::new(span(Duration::from_secs(1)), span(Duration::from_millis(100)));
    let mut cluster = Cluster::new(voters, params, 5, |_| NoState);
    cluster.add(FOUR);
    cluster.start_all().expect("the parameters are valid");
    eventually("node 1 leads", async || match node(&cluster, ONE).view().leader? {
        ONE => node(&cluster, ONE).propose("first").await.ok(),
        other => node(&cluster, other).transfer(ONE).await.ok().and(None),
    })
    .await;
    cluster
}

pub(crate) fn node(cluster: &Cluster<NoState>, id: NodeId) -> &Handle {
    cluster.handle(id).expect("the node runs")
}
