//! A new cluster begins once all of its founders have confirmed each other, and never in addition
//! to an older one.

use std::collections::BTreeSet;
use std::fs;

use quorate::tcp::{Fault, InitError, LinkState, Objection, TroubleKind};
use quorate::{Begin, FoundingId, NodeError, Site};
use quorate_spec::NodeId;

use crate::rig::{Journal, eventually, open, propose, site, soon};
use crate::wiped::{Nodes, founding};

const ALL: [u64; 3] = [1, 2, 3];

/// Waits until exactly these founders are missing for the node.
async fn misses(nodes: &Nodes, id: u64, founders: &[u64]) {
    let founders: BTreeSet<_> = founders.iter().copied().map(NodeId).collect();
    eventually("the node still waits for these founders", || {
        (nodes.node(id).network().status().missing_founders == founders).then_some(())
    })
    .await;
}

/// Waits until these nodes have a founding id, which must be the same one.
async fn common_id(nodes: &Nodes, ids: &[u64]) -> FoundingId {
    let all = || ids.iter().map(|id| nodes.node(*id).handle().founding()).collect();
    let all: BTreeSet<FoundingId> = eventually("each node has a founding id", all).await;
    assert_eq!(all.len(), 1, "{all:?}");
    *all.first().expect("there is one")
}

fn waiting() -> Begin {
    Begin::wait(ALL.map(NodeId))
}

async fn add(nodes: &Nodes, member: u64, new: u64) -> Result<(), quorate::MemberError> {
    let address = nodes.node(new).network().listening().to_string();
    soon("the change ends", nodes.node(member).handle().add_member(NodeId(new), address)).await
}

/// Gives the nodes three election timeouts to begin a cluster, which they must not.
async fn stay_without_a_cluster(nodes: &Nodes, ids: &[u64]) {
    for id in ids {
        misses(nodes, *id, &[]).await;
        nodes.node(*id).handle().campaign().await.ok();
    }
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    for node in ids.iter().map(|id| nodes.node(*id)) {
        let status = node.handle().status().await.expect("the node runs");
        assert_eq!((status.term.0, node.handle().founding()), (0, None));
        assert!(node.network().status().waits_for_init);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_begins_only_once_all_founders_have_met() {
    let mut nodes = Nodes::new();
    for id in [1, 2] {
        nodes.open(id, founding()).await;
    }
    for id in [1, 2] {
        misses(&nodes, id, &[3]).await;
        assert_eq!(nodes.node(id).handle().view().leader, None);
    }
    // Node 2 ends before it has met node 3, so neither of them has agreed to a cluster.
    nodes.stop(2).await;
    nodes.open(3, founding()).await;
    misses(&nodes, 1, &[2, 3]).await;
    misses(&nodes, 3, &[2]).await;
    for id in [1, 3] {
        assert_eq!(nodes.node(id).handle().founding(), None);
        assert_eq!(nodes.node(id).handle().view().leader, None);
    }
    nodes.open(2, founding()).await;
    propose(nodes.node(3), "all are here").await;
    for id in ALL {
        misses(&nodes, id, &[]).await;
    }
    let founded = common_id(&nodes, &ALL).await;
    assert!(!founded.is_adopted());

    // After the founding, a majority is enough.
    for id in ALL {
        nodes.stop(id).await;
    }
    for id in [2, 3] {
        nodes.open(id, founding()).await;
    }
    propose(nodes.node(2), "without the first").await;
    nodes.has(3, &["all are here", "without the first"]).await;
    assert_eq!(common_id(&nodes, &[2, 3]).await, founded);
    for id in [2, 3] {
        nodes.stop(id).await;
    }
}

/// Nodes 2 and 3 got a wrong list of founders, and are a majority of it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn joining_nodes_with_a_wrong_founder_list_create_no_second_cluster() {
    let mut nodes = Nodes::new();
    nodes.open(1, Begin::found([NodeId(1)])).await;
    propose(nodes.node(1), "alone").await;
    for id in [2, 3] {
        nodes.open(id, founding()).await;
    }
    let refused = Fault::Refused(Objection::OtherFounders);
    for id in [2, 3] {
        misses(&nodes, id, &[1]).await;
        nodes.link(id, 1, |link| *link == LinkState::Down(refused.clone())).await;
        assert_eq!(nodes.node(id).handle().view().leader, None);
    }

    // This is what the refusal tells the operator to do.
    for id in [2, 3] {
        nodes.stop(id).await;
        fs::remove_dir_all(nodes.directory(id)).expect("the directory is closed");
    }
    for id in [2, 3] {
        nodes.open(id, Begin::Join).await;
    }
    let change = nodes.node(1).handle().change_members(ALL.map(NodeId), []);
    soon("the nodes become members", change).await.expect("the members are changed");
    propose(nodes.node(3), "together").await;
    for id in ALL {
        nodes.has(id, &["alone", "together"]).await;
    }
    for id in ALL {
        nodes.stop(id).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_nodes_found_a_cluster_once_and_none_without_their_volumes() {
    let mut nodes = Nodes::new();
    for id in ALL {
        nodes.open(id, waiting()).await;
    }
    stay_without_a_cluster(&nodes, &ALL).await;

    let (one, two) = tokio::join!(nodes.node(1).network().init(), nodes.node(2).network().init());
    let founded = common_id(&nodes, &ALL).await;
    assert!([&one, &two].contains(&&Ok(founded)), "{one:?}, {two:?}");
    assert_eq!(nodes.node(3).network().init().await, Err(InitError::AlreadyFounded));
    propose(nodes.node(3), "the lock").await;

    let volume = |nodes: &Nodes, id: u64| nodes.directory(id).with_extension("volume");
    for id in ALL {
        nodes.stop(id).await;
        fs::rename(nodes.directory(id), volume(&nodes, id)).expect("the directory is closed");
    }
    for id in ALL {
        nodes.open(id, waiting()).await;
    }
    stay_without_a_cluster(&nodes, &ALL).await;

    for id in ALL {
        nodes.stop(id).await;
        fs::remove_dir_all(nodes.directory(id)).expect("the directory is closed");
        fs::rename(volume(&nodes, id), nodes.directory(id)).expect("it exists");
        nodes.open(id, waiting()).await;
        // Node 1 has agreed to the second cluster, but on its other directory.
        if id == 1 {
            let refused = nodes.node(2).network().init().await.expect_err("node 1 has a cluster");
            let text = refused.to_string();
            assert!(
                text.contains(&format!(
                    "Node 1: the other node belongs to the founding {founded}, and this node waits"
                )),
                "{text}"
            );
        }
    }
    propose(nodes.node(1), "again").await;
    nodes.has(2, &["the lock", "again"]).await;
    assert_eq!(common_id(&nodes, &ALL).await, founded);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_founder_waits_too_and_a_node_that_joins_founds_nothing() {
    let mut nodes = Nodes::expecting(&[]);
    nodes.open(1, Begin::wait([NodeId(1)])).await;
    stay_without_a_cluster(&nodes, &[1]).await;
    nodes.stop(1).await;
    let joining = Site { begin: Begin::Join, ..site(&nodes.directory(1)) };
    let refused = open(1, joining, &Journal::default()).await.expect_err("it could still found");
    assert!(matches!(refused, NodeError::WaitsToFound(_)), "{refused}");

    // Only `init` ends the wait.
    nodes.open(1, Begin::found([NodeId(1)])).await;
    stay_without_a_cluster(&nodes, &[1]).await;

    nodes.open(2, Begin::Join).await;
    assert_eq!(nodes.node(2).network().init().await, Err(InitError::NotAFounder));
    let founded = nodes.node(1).network().init().await.expect("it needs no other node");
    propose(nodes.node(1), "alone").await;
    add(&nodes, 1, 2).await.expect("the node is new");
    assert_eq!(common_id(&nodes, &[1, 2]).await, founded);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_cluster_of_the_same_name_gets_new_nodes_but_no_member_of_the_first() {
    let mut first = Nodes::expecting(&[]);
    first.open(1, Begin::found([NodeId(1)])).await;
    propose(first.node(1), "first").await;
    first.open(2, Begin::Join).await;
    add(&first, 1, 2).await.expect("the node is new");
    let founded = common_id(&first, &[1, 2]).await;

    let mut second = Nodes::expecting(&[]);
    second.open(4, Begin::found([NodeId(4)])).await;
    propose(second.node(4), "second").await;
    let mistaken = second.node(4).handle();
    mistaken.snapshot().await.expect("there is room");

    let address = first.node(2).network().listening().to_string();
    let refused = mistaken.add_member(NodeId(2), address).await.expect_err("it has a cluster");
    let own = mistaken.founding().expect("it has begun");
    let both = format!("belongs to the founding {founded}, and this node to the founding {own}");
    assert!(refused.to_string().contains(&both), "{refused}");
    propose(first.node(2), "still first").await;
    first.has(2, &["first", "still first"]).await;
    assert!(!first.node(2).handle().directories().contains_key(&NodeId(4)));

    second.open(5, Begin::Join).await;
    add(&second, 4, 5).await.expect("the node is new");
    second.has(5, &["second"]).await;
    assert_eq!(common_id(&second, &[4, 5]).await, own);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_have_founded_alone_report_each_other_and_members_of_one_cluster_do_not() {
    for found_alone in [true, false] {
        let mut nodes = Nodes::new();
        for id in ALL {
            nodes.open(id, if found_alone { Begin::found([NodeId(id)]) } else { founding() }).await;
        }
        for id in ALL {
            propose(nodes.node(id), "line").await;
            let strangers = || {
                let troubles = nodes.node(id).network().troubles();
                troubles.iter().filter(|it| it.kind() == TroubleKind::OtherFounding).count()
            };
            let expected = if found_alone { 2 } else { 0 };
            eventually("the node names each stranger", || (strangers() == expected).then_some(()))
                .await;
        }
    }
}
