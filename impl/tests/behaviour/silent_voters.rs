//! A change of the members begins only if its voters have a majority that answers. The time is paused.

use std::time::Duration;

use quorate::testing::NoState;
use quorate::{Cluster, MemberChange, MemberError};
use quorate_spec::{Configuration, NodeId, Target};

use crate::lab::{eventually, soon};
use crate::led::{FOUR, ONE, THREE, TWO, led, node};

fn remove(id: NodeId) -> MemberChange {
    MemberChange::new().remove(id)
}

async fn members(cluster: &Cluster<NoState>) -> Configuration {
    node(cluster, ONE).status().await.expect("the node runs").configuration
}

/// The change must fail with this text, and must leave a cluster that serves.
async fn is_refused(cluster: &Cluster<NoState>, at: NodeId, change: MemberChange, text: &str) {
    let before = members(cluster).await;
    let outcome = soon("the change ends", node(cluster, at).change(&change)).await;
    assert!(
        matches!(&outcome, Err(MemberError::Refused(why)) if why.contains(text)),
        "{outcome:?}"
    );
    assert_eq!(members(cluster).await, before);
    node(cluster, ONE).propose("afterwards").await.expect("the cluster serves");
}

async fn voters_after(cluster: &Cluster<NoState>, at: NodeId, change: MemberChange) -> Vec<u64> {
    let outcome = soon("the change ends", node(cluster, at).change(&change)).await;
    let Target { voters, .. } = outcome.expect("the change is healthy");
    voters.iter().map(|id| id.0).collect()
}

#[tokio::test(start_paused = true)]
async fn beside_a_dead_node_only_that_node_can_be_removed() {
    let mut cluster = led(3).await;
    // The leader has heard node 3 a moment ago, which proves nothing.
    cluster.kill(THREE).await;
    for (at, removed) in [(ONE, TWO), (TWO, TWO), (TWO, ONE)] {
        is_refused(&cluster, at, remove(removed), "node 3 does not answer").await;
    }
    assert_eq!(voters_after(&cluster, TWO, remove(THREE)).await, [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn beside_a_dead_node_any_node_can_be_replaced() {
    for (old, voters) in [(THREE, [1, 2, 4]), (TWO, [1, 3, 4])] {
        let mut cluster = led(3).await;
        cluster.kill(THREE).await;
        assert_eq!(voters_after(&cluster, TWO, remove(old).add_voter(FOUR, "d:1")).await, voters);
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_learner_counts_only_if_it_gets_a_vote() {
    let mut cluster = led(2).await;
    voters_after(&cluster, ONE, MemberChange::new().add_learner(FOUR, "d:1")).await;
    cluster.kill(FOUR).await;
    assert_eq!(voters_after(&cluster, ONE, remove(TWO)).await, [1]);
    let promote = MemberChange::new().promote(FOUR);
    is_refused(&cluster, ONE, promote.clone(), "node 4 does not answer").await;
    cluster.start(FOUR).expect("the parameters are valid");
    assert_eq!(voters_after(&cluster, ONE, promote).await, [1, 4]);
}

#[tokio::test(start_paused = true)]
async fn a_change_waits_for_a_voter_that_is_about_to_answer() {
    let cluster = led(3).await;
    cluster.network().isolate(THREE);
    let returns = async {
        tokio::time::sleep(Duration::from_secs(2)).await;
        cluster.network().heal();
    };
    let (voters, ()) = tokio::join!(voters_after(&cluster, ONE, remove(TWO)), returns);
    assert_eq!(voters, [1, 3]);
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_removes_a_node_at_once() {
    let cluster = led(3).await;
    node(&cluster, ONE).transfer(TWO).await.expect("all nodes run");
    assert_eq!(voters_after(&cluster, TWO, remove(ONE)).await, [2, 3]);
}

#[tokio::test(start_paused = true)]
async fn a_replacement_can_be_given_up_whichever_node_is_dead() {
    // Without node 3, the silent node 2 would be half of the voters. So node 3 stays.
    for (dead, voters) in [(THREE, &[1, 2][..]), (TWO, &[1, 2, 3])] {
        let mut cluster = led(3).await;
        cluster.kill(dead).await;
        cluster.kill(FOUR).await;
        let replace = remove(THREE).add_voter(FOUR, "d:1");
        let gives_up = async {
            eventually("the change waits", async || members(&cluster).await.target).await;
            // The leader refuses any other change until the entry with that target is committed.
            node(&cluster, ONE).propose("meanwhile").await.expect("the cluster serves");

            let again = node(&cluster, ONE).change(&remove(THREE)).await.expect_err("it waits");
            assert!(again.to_string().contains("node 3 leaves already"), "{again}");
            voters_after(&cluster, ONE, remove(FOUR)).await
        };
        let (replaced, after) = tokio::join!(node(&cluster, ONE).change(&replace), gives_up);
        assert_eq!(replaced, Err(MemberError::Replaced));
        assert_eq!(after, voters);
        node(&cluster, ONE).propose("afterwards").await.expect("the cluster serves");
    }
}

#[tokio::test(start_paused = true)]
async fn an_operator_can_insist_at_a_follower() {
    let mut cluster = led(3).await;
    cluster.kill(THREE).await;
    let outcome = node(&cluster, TWO).change(&remove(TWO).even_if_writes_stop()).await;
    assert_eq!(outcome, Err(MemberError::OutcomeUnknown));
    cluster.start(THREE).expect("the parameters are valid");
    let is_complete = async || members(&cluster).await == Configuration::of([ONE, THREE]);
    eventually("the change ends", async || is_complete().await.then_some(())).await;
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_takes_no_entries_does_not_count() {
    let cluster = led(3).await;
    cluster.disk(THREE).stall();
    node(&cluster, ONE).propose("unwritten at node 3").await.expect("two nodes commit");
    is_refused(&cluster, ONE, remove(TWO), "node 3 ").await;
    cluster.disk(THREE).resume();
    assert_eq!(voters_after(&cluster, ONE, remove(TWO)).await, [1, 3]);
}

#[tokio::test(start_paused = true)]
async fn a_voter_whose_disk_hangs_does_not_count_in_an_idle_cluster() {
    for (hanging, name, others) in [(THREE, "node 3 ", [1, 2]), (ONE, "node 1 ", [2, 3])] {
        let cluster = led(3).await;
        let written = node(&cluster, ONE).barrier().await.expect("all nodes run");
        let has_all = || cluster.disk(hanging).durable().log.last().index >= written;
        eventually("the node has all entries", async || has_all().then_some(())).await;

        cluster.disk(hanging).stall();
        is_refused(&cluster, ONE, remove(TWO), name).await;
        assert_eq!(voters_after(&cluster, ONE, remove(hanging)).await, others);
    }
}

#[tokio::test(start_paused = true)]
async fn of_two_concurrent_additions_each_succeeds_once_its_node_votes() {
    let mut cluster = led(2).await;
    cluster.add(THREE);
    cluster.start(THREE).expect("the parameters are valid");
    cluster.kill(FOUR).await;
    let one = node(&cluster, ONE).clone();
    let two = node(&cluster, TWO).clone();
    let first = tokio::spawn(async move { one.add_member(FOUR, "d:1").await });
    eventually("the first change waits", async || members(&cluster).await.target).await;
    node(&cluster, ONE).propose("meanwhile").await.expect("the cluster serves");

    let second = tokio::spawn(async move { two.add_member(THREE, "c:1").await });
    let has_both = async || members(&cluster).await.target.filter(|it| it.voters.contains(&THREE));
    eventually("the second change takes its place", has_both).await;
    assert!(!first.is_finished(), "node 4 is no voter yet");

    cluster.start_all().expect("the parameters are valid");
    for call in [first, second] {
        assert_eq!(soon("the call ends", call).await.expect("it does not panic"), Ok(()));
    }
    assert_eq!(members(&cluster).await, Configuration::of([ONE, TWO, THREE, FOUR]));
}
