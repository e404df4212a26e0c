//! The manual's probe for a load balancer passes only at a node that can serve.

use std::time::Duration;

use quorate::{Handle, Limits, ReadLevel};

use crate::rig::{Outcome, three_sums};

async fn is_ready(node: &Handle) -> bool {
    let read = tokio::time::timeout(Duration::from_secs(2), node.read(ReadLevel::ReadIndex));
    matches!(read.await, Ok(Ok(_)))
}

#[test]
fn the_manual_shows_this_probe() {
    let page = include_str!("../../../docs/embed/running.md");
    let (_, rest) = page.split_once("async fn is_ready").expect("the page has the probe");
    let (probe, _) = rest.split_once("```").expect("the code ends");
    assert!(include_str!("readiness.rs").contains(probe));
}

#[tokio::test(start_paused = true)]
async fn a_node_without_a_majority_is_healthy_but_not_ready() {
    for isolated in [0, 1] {
        let (cluster, nodes) = three_sums(Limits::default()).await;
        let node = nodes[isolated].handle();
        assert!(is_ready(node).await);

        cluster.network().isolate(node.id());
        assert!(!is_ready(node).await);
        assert_eq!(node.vitals().health(), Ok(()));

        cluster.network().heal();
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert!(is_ready(node).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_is_not_ready() -> Outcome {
    let (_cluster, nodes) = three_sums(Limits::default()).await;
    let [leader, kept, removed] = [0, 1, 2].map(|at| nodes[at].handle());
    leader.change_members([leader.id(), kept.id()], []).await?;

    assert!(is_ready(kept).await);
    assert!(!is_ready(removed).await);
    Ok(())
}
