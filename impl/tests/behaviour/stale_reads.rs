//! A stale read never goes back in time, even across a restart. The time is paused.

use std::time::Duration;

use quorate::testing::NoState;
use quorate::{Cluster, ReadError, ReadLevel};
use quorate_spec::{Index, NodeId};

use crate::lab::{eventually, soon};
use crate::led::{ONE, THREE, TWO, led, node};

async fn stale(cluster: &Cluster<NoState>, id: NodeId) -> Result<Index, ReadError> {
    soon("the read ends", node(cluster, id).read(ReadLevel::Stale)).await
}

/// Writes at node 1, and returns the index that a stale read at this node then shows.
async fn show_a_write(cluster: &Cluster<NoState>, id: NodeId) -> Index {
    let written = node(cluster, ONE).propose("shown").await.expect("a majority runs").entry.index;
    eventually("the node shows the write", async || {
        stale(cluster, id).await.ok().filter(|shown| *shown >= written)
    })
    .await
}

async fn restart(cluster: &mut Cluster<NoState>, id: NodeId) {
    cluster.kill(id).await;
    cluster.start(id).expect("the parameters are valid");
}

#[tokio::test(start_paused = true)]
async fn after_a_restart_a_stale_read_waits_for_all_that_the_node_has_shown() {
    for id in [ONE, THREE] {
        let mut cluster = led(3).await;
        let shown = show_a_write(&cluster, id).await;
        restart(&mut cluster, id).await;
        assert!(stale(&cluster, id).await.expect("a majority runs") >= shown);
    }
}

#[tokio::test(start_paused = true)]
async fn without_a_majority_a_restarted_node_refuses_stale_reads_until_one_returns() {
    let mut cluster = led(3).await;
    let shown = show_a_write(&cluster, THREE).await;
    cluster.kill(ONE).await;
    cluster.kill(TWO).await;
    assert_eq!(stale(&cluster, THREE).await, Ok(shown), "only a restart takes the state away");

    restart(&mut cluster, THREE).await;
    assert_eq!(stale(&cluster, THREE).await, Err(ReadError::Restarted));

    cluster.start(TWO).expect("the parameters are valid");
    let served = eventually("the node serves", async || stale(&cluster, THREE).await.ok()).await;
    assert!(served >= shown);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_has_caught_up_once_serves_stale_reads_without_a_majority() {
    let mut cluster = led(3).await;
    let shown = show_a_write(&cluster, THREE).await;
    restart(&mut cluster, THREE).await;

    // No client reads at node 3 before it is alone.
    tokio::time::sleep(Duration::from_secs(2)).await;
    cluster.kill(ONE).await;
    cluster.kill(TWO).await;
    assert_eq!(stale(&cluster, THREE).await, Ok(shown));
}

#[tokio::test(start_paused = true)]
async fn a_restarted_node_knows_of_shown_entries_that_its_disk_never_had() {
    let mut cluster = led(3).await;
    show_a_write(&cluster, THREE).await;
    cluster.disk(THREE).stall();
    let shown = show_a_write(&cluster, THREE).await;

    cluster.network().isolate(THREE);
    cluster.kill(THREE).await;
    cluster.disk(THREE).crash();
    cluster.disk(THREE).resume();
    assert!(cluster.disk(THREE).durable().log.last().index < shown);
    cluster.start(THREE).expect("the parameters are valid");
    assert_eq!(stale(&cluster, THREE).await, Err(ReadError::Restarted));

    cluster.network().heal();
    let served = eventually("the node serves", async || stale(&cluster, THREE).await.ok()).await;
    assert!(served >= shown);
}

#[tokio::test(start_paused = true)]
async fn the_wait_ends_although_the_end_of_the_log_is_overwritten_by_a_shorter_one() {
    let mut cluster = led(3).await;
    let shown = show_a_write(&cluster, ONE).await;
    cluster.network().isolate(ONE);
    let mut writes = tokio::task::JoinSet::new();
    for _ in 0..20 {
        let deposed = node(&cluster, ONE).clone();
        writes.spawn(async move { deposed.propose("never committed").await });
    }
    assert!(writes.join_all().await.iter().all(Result::is_err));
    let end = cluster.disk(ONE).durable().log.last().index;

    eventually("another node leads", async || node(&cluster, TWO).propose("next").await.ok()).await;
    restart(&mut cluster, ONE).await;
    cluster.network().heal();
    let served = stale(&cluster, ONE).await.expect("a majority runs");
    assert!(shown <= served && served < end, "{shown}, {served}, {end}");
}
