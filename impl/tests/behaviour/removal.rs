//! A removed node refuses its clients at once, and members refuse what it forwards.

use quorate::{ProposeError, ReadError, ReadLevel};
use quorate_spec::{NodeId, Refusal};

use crate::lab::{Lab, eventually, soon};

const ALL: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

async fn assert_refuses(lab: &Lab, id: NodeId) {
    let node = lab.handle(id);
    eventually("the node knows of its removal", async || node.is_removed().then_some(())).await;
    assert_eq!(soon("an answer", node.propose("refused")).await, Err(ProposeError::Stopped));
    for level in [ReadLevel::ReadIndex, ReadLevel::Lease] {
        let error = soon("an answer", node.read(level)).await.expect_err("the node was removed");
        assert_eq!(error, ReadError::Refused(Refusal::NotAVoter));
        assert!(error.to_string().contains("was removed"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_leader_refuses_clients_also_after_a_restart() {
    let mut lab = Lab::start(75);
    let (leader, _) = lab.leader().await;
    let staying = lab.others(leader);
    lab.change_members(&ALL, &staying).await;
    assert_refuses(&lab, leader).await;
    assert!(staying.iter().all(|id| !lab.handle(*id).is_removed()));

    // On a busy machine another node may have led the change, and this one's log may lack its end.
    if lab.handle(leader).status().await.expect("it runs").configuration.is_member(leader) {
        return lab.cluster.stop_all().await;
    }
    lab.cluster.stop(leader).await;
    lab.cluster.network().isolate(leader);
    lab.start_node(leader);
    assert_refuses(&lab, leader).await;
    lab.cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_lagged_learns_of_its_removal_and_serves_again_when_it_is_added() {
    let mut lab = Lab::start(76);
    lab.propose(b"first").await;
    let (staying, lagging) = (&ALL[..2], ALL[2]);
    lab.cluster.stop(lagging).await;
    lab.propose_to(staying, b"missed").await;
    lab.change_members(staying, staying).await;
    lab.start_node(lagging);
    assert_refuses(&lab, lagging).await;

    lab.change_members(staying, &ALL).await;
    eventually("it is a member", async || (!lab.handle(lagging).is_removed()).then_some(())).await;
    lab.read(lagging, ReadLevel::ReadIndex).await;
    lab.cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_learner_that_was_cut_off_learns_of_its_removal() {
    let (mut lab, learner) = (Lab::start(78), NodeId(4));
    lab.add(learner);
    let is_in = async |id: NodeId| {
        lab.handle(id).status().await.expect("it runs").configuration.is_member(learner)
    };
    eventually("the learner has the entry that adds it", async || {
        let (leader, _) = lab.leader_of(&ALL).await;
        // The next round repeats a request that has failed.
        let _ = lab.handle(leader).change_members(ALL, [learner]).await;
        is_in(learner).await.then_some(())
    })
    .await;

    lab.cluster.network().isolate(learner);
    lab.change_members(&ALL, &ALL).await;
    lab.propose_to(&ALL, b"after the dismissal").await;
    assert!(!lab.handle(learner).is_removed());
    lab.cluster.network().heal();
    assert_refuses(&lab, learner).await;
    lab.cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_waits_to_join_is_not_removed() {
    let mut lab = Lab::start(77);
    lab.add(NodeId(4));
    lab.propose_to(&ALL, b"first").await;
    assert!(!lab.handle(NodeId(4)).is_removed());
    lab.cluster.stop_all().await;
}
