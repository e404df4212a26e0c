//! Membership changes that succeed, are refused, or are replaced by another change.

use quorate::storage::Content;
use quorate::{ChangeError, Limits};
use quorate_spec::{Body, Configuration, EntryId, Index, Instant, Kind, NodeId, Refusal, Term};

use crate::lab::{Lab, Recorder, commands, eventually, soon};
use crate::solo::Solo;

const PEER: NodeId = NodeId(2);
const OTHER: NodeId = NodeId(3);

fn ids(ids: &[u64]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_grows_and_shrinks_while_it_accepts_commands() {
    let mut lab = Lab::start(71);
    let (leader, _) = lab.leader().await;
    let commands = commands("change", 60);
    for command in &commands[..20] {
        lab.propose(command).await;
    }
    lab.add(NodeId(4));
    lab.add(NodeId(5));
    lab.change_members(&ids(&[1, 2, 3]), &ids(&[1, 2, 3, 4, 5])).await;
    // The old leader may be a follower by now, and then learns of the change a little later.
    eventually("the first leader has five voters", async || {
        let status = lab.handle(leader).status().await.expect("the node runs");
        (status.configuration == Configuration::of(ids(&[1, 2, 3, 4, 5]))).then_some(())
    })
    .await;
    for command in &commands[20..40] {
        lab.propose(command).await;
    }
    lab.all_apply(&commands[..40]).await;
    // The leader leaves the cluster, and one other node with it.
    let (leader, _) = lab.leader().await;
    let leaving = [leader, lab.others(leader)[0]];
    let staying: Vec<NodeId> =
        ids(&[1, 2, 3, 4, 5]).into_iter().filter(|id| !leaving.contains(id)).collect();
    lab.change_members(&ids(&[1, 2, 3, 4, 5]), &staying).await;
    for id in leaving {
        lab.cluster.stop(id).await;
    }
    let (leader, _) = lab.leader_of(&staying).await;
    assert!(staying.contains(&leader));
    for command in &commands[40..] {
        lab.propose_to(&staying, command).await;
    }
    lab.all_apply(&commands).await;
    lab.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_impossible_membership_change_is_refused_with_advice() {
    let lab = Lab::start(72);
    lab.propose(b"first").await;
    // On a busy machine the leadership moves. So this asks the current leader, once it has
    // committed an entry.
    let asks = async |voters: &[u64]| {
        eventually("the leader answers", async || {
            let (leader, _) = lab.leader().await;
            match lab.handle(leader).change_members(ids(voters), []).await {
                Err(ChangeError::Refused(Refusal::NotLeader { .. } | Refusal::NoCommitInTerm)) => {
                    None
                }
                answer => Some(answer),
            }
        })
        .await
    };
    assert_eq!(asks(&[]).await, Err(ChangeError::Refused(Refusal::NoVoters)));
    assert_eq!(asks(&[1, 2, 3]).await, Err(ChangeError::Refused(Refusal::NothingToChange)));
    let unknown = asks(&[1, 2, 3, 9]).await.expect_err("node 9 does not exist");
    assert_eq!(unknown, ChangeError::Unknown(NodeId(9)));
    assert!(unknown.to_string().contains("or choose another node"), "{unknown}");
    let error = eventually("a follower refuses", async || {
        let (leader, _) = lab.leader().await;
        // These are the current members, so a follower that has just become the leader has nothing
        // to change.
        let refused = lab.handle(lab.others(leader)[0]).change_members(ids(&[1, 2, 3]), []).await;
        refused
            .err()
            .filter(|error| matches!(error, ChangeError::Refused(Refusal::NotLeader { .. })))
    })
    .await;
    assert!(error.to_string().contains("not the leader"), "{error}");
    lab.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_that_waits_for_a_dead_node_can_be_replaced() {
    let mut solo = Solo::start(3, Limits::default(), Recorder::default());
    solo.lead_by(PEER).await;
    let handle = solo.handle().clone();
    let change = |voters: &[u64]| {
        let (handle, voters) = (handle.clone(), ids(voters));
        async move { handle.change_members(voters, []).await }
    };
    let waits = tokio::spawn(change(&[1, 2, 3, 9]));
    solo.status("the change waits for node 9", |it| it.configuration.target.is_some()).await;
    solo.accepting(&[PEER], handle.propose("meanwhile")).await.expect("the node leads");
    assert!(!waits.is_finished());
    assert_eq!(solo.accepting(&[PEER], change(&[1, 2, 3])).await, Ok(()));
    assert_eq!(
        soon("the change is answered", waits).await.expect("the task does not panic"),
        Err(ChangeError::Replaced)
    );
}

/// The leader repeats the removal whenever the removed node asks for a pre-vote.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_is_notified_even_if_the_entry_left_memory() {
    let mut solo = Solo::start(3, Limits::default(), Recorder::default());
    solo.lead_by(PEER).await;
    let handle = solo.handle().clone();
    let change = async move { handle.change_members(ids(&[1, 2]), []).await };
    assert_eq!(solo.accepting(&[PEER], change).await, Ok(()));
    solo.storage.evict_up_to(u64::MAX);
    while solo.sent.try_recv().is_ok() {}
    let last = EntryId { term: Term(1), index: Index(3) };
    solo.say(OTHER, 1, Body::PreVote { last, round: Instant(7) }, Vec::new()).await;
    let told = solo.next_to(OTHER, Kind::AppendEntries).await.packet.records;
    let contents: Vec<_> = told.into_iter().map(|record| record.content).collect();
    assert_eq!(contents, [Content::Configuration]);
}
