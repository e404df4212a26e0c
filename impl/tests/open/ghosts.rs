//! A leader that has never met a lost node knows of it from the other members.

use quorate::tcp::{Fault, LinkState, Objection};
use quorate::{Begin, ChangeError};
use quorate_spec::NodeId;

use crate::rig::{change_members, eventually_async, propose};
use crate::wiped::{Nodes, founding};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_refuses_an_id_that_only_other_members_have_met_with_another_directory() {
    let mut nodes = Nodes::new();
    for id in [1, 2, 3] {
        nodes.open(id, founding()).await;
    }
    propose(nodes.node(3), "all are here").await;
    nodes.stop(3).await;
    std::fs::remove_dir_all(nodes.directory(3)).expect("the directory is closed");
    nodes.open(4, Begin::Join).await;
    change_members(&[1, 2].map(|id| nodes.node(id)), &[1, 2, 4].map(NodeId)).await;
    propose(nodes.node(4), "replaced").await;
    nodes.open(3, Begin::Join).await;
    let refused = LinkState::Down(Fault::TurnedAway(Objection::OtherDirectory));
    nodes.link(4, 3, |link| *link == refused).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_met_the_emptied_node_first_does_not_add_it() {
    let mut nodes = Nodes::new();
    for id in [1, 2, 3] {
        nodes.open(id, founding()).await;
    }
    propose(nodes.node(3), "all are here").await;
    for id in [1, 2, 3] {
        nodes.stop(id).await;
    }
    std::fs::remove_dir_all(nodes.directory(3)).expect("the directory is closed");
    for id in [3, 4] {
        nodes.open(id, Begin::Join).await;
    }
    nodes.link(4, 3, |link| matches!(link, LinkState::Connected(_))).await;
    for id in [1, 2] {
        nodes.open(id, Begin::Resume).await;
    }
    change_members(&[1, 2].map(|id| nodes.node(id)), &[1, 2, 4].map(NodeId)).await;
    let (leader, three) = (nodes.node(4).handle(), NodeId(3));
    let outcome = eventually_async("node 4 decides", async || {
        for id in [1, 2] {
            nodes.node(id).handle().transfer(NodeId(4)).await.ok();
        }
        let outcome = leader.change_members([1, 2, 4].map(NodeId), [three]).await;
        Some(outcome).filter(|it| matches!(it, Ok(()) | Err(ChangeError::Unknown(_))))
    });
    assert_eq!(outcome.await, Err(ChangeError::Unknown(three)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_member_that_met_the_emptied_node_first_refuses_it_and_serves_with_the_true_one() {
    let mut nodes = Nodes::new();
    for id in [1, 2, 3] {
        nodes.open(id, founding()).await;
    }
    propose(nodes.node(3), "old").await;
    for id in [1, 2, 3] {
        nodes.stop(id).await;
    }
    std::fs::rename(nodes.directory(3), nodes.directory(33)).expect("the directory is closed");
    for id in [3, 4] {
        nodes.open(id, Begin::Join).await;
    }
    nodes.link(4, 3, |link| matches!(link, LinkState::Connected(_))).await;
    for id in [1, 2] {
        nodes.open(id, Begin::Resume).await;
    }
    change_members(&[1, 2, 4].map(|id| nodes.node(id)), &[1, 3, 4].map(NodeId)).await;
    for (from, to, fault) in [(4, 3, Fault::TurnedAway as fn(_) -> _), (3, 4, Fault::Refused)] {
        nodes
            .link(from, to, |link| *link == LinkState::Down(fault(Objection::OtherDirectory)))
            .await;
    }
    propose(nodes.node(4), "new").await;
    for id in [1, 2, 3, 4] {
        nodes.stop(id).await;
    }
    std::fs::remove_dir_all(nodes.directory(3)).expect("the directory is closed");
    std::fs::rename(nodes.directory(33), nodes.directory(3)).expect("the directory is closed");
    for id in [3, 4] {
        nodes.open(id, Begin::Resume).await;
    }
    nodes.has(3, &["old", "new"]).await;
}
