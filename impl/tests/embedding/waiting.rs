//! `Replica::wait_until` returns once the value satisfies its query, and not before.

use std::time::Duration;

use quorate::{Cluster, Limits, MemberChange, Replica, ReplicaError, TypedMachine};
use tokio::time::sleep;

use crate::patience::soon;
use crate::rig::{Outcome, Sum, leader, params, replica, three_sums};

#[tokio::test(start_paused = true)]
async fn a_wait_ends_with_the_write_that_satisfies_it_and_does_not_poll() -> Outcome {
    // The entries of the comparison would run the query too.
    let machine = |_| TypedMachine::<Sum>::default();
    let mut cluster =
        Cluster::new(3, params(Duration::from_secs(10)), 1, machine).without_comparison();
    cluster.start_all()?;
    leader(&cluster).await;
    let nodes: Vec<Replica<Sum>> = cluster.handles().map(replica).collect();
    sleep(Duration::from_secs(1)).await;

    nodes[0].write("a".into()).await?;
    let mut seen = Vec::new();
    let wait = nodes[1].wait_until(|sum| {
        seen.push(sum.0);
        sum.0 >= 3
    });
    let write = async {
        for _ in 0..2 {
            sleep(Duration::from_secs(10)).await;
            nodes[0].write("a".into()).await.expect("the cluster is healthy");
        }
    };
    tokio::join!(wait, write).0?;
    assert_eq!(seen, [1, 2, 3]);
    Ok(nodes[2].wait_until(|sum| sum.0 == 3).await?)
}

#[tokio::test(start_paused = true)]
async fn a_wait_is_not_satisfied_by_a_stale_value() -> Outcome {
    let (cluster, nodes) = three_sums(Limits::default()).await;
    cluster.network().isolate(nodes[1].handle().id());
    nodes[0].write("a".into()).await?;
    let stale = nodes[1].with_timeout(Duration::from_secs(1));
    assert_eq!(stale.wait_until(|sum| sum.0 == 0).await, Err(ReplicaError::Unavailable));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_wait_ends_at_its_timeout_and_when_its_node_stops_or_is_removed() -> Outcome {
    let (mut cluster, nodes) = three_sums(Limits::default()).await;
    assert_eq!(nodes[0].wait_until(|_| false).await, Err(ReplicaError::Unavailable));
    let wait = |at: usize| {
        let node = nodes[at].with_timeout(Duration::MAX);
        tokio::spawn(async move { node.wait_until(|_| false).await })
    };
    let removed = wait(1);
    let killed = wait(2);
    sleep(Duration::from_secs(5)).await;
    nodes[0].handle().change(&MemberChange::new().remove(nodes[1].handle().id())).await?;
    assert_eq!(soon("the wait ends", removed).await?, Err(ReplicaError::Stopped));
    cluster.kill(nodes[2].handle().id()).await;
    assert_eq!(soon("the wait ends", killed).await?, Err(ReplicaError::Stopped));
    Ok(())
}
