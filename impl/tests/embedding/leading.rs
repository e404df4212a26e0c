//! The leader's task, writes that count only in one term, and the view of a stopped node.

use std::assert_matches;
use std::sync::{Arc, Barrier};
use std::time::Duration;

use quorate::memory::{MemoryDisk, Network};
use quorate::spec::Configuration;
use quorate::testing::NoState;
use quorate::{
    Cluster, Limits, NodeId, ProposeError, ReplicaError, RunningNode, StopReason, Stopped, Term,
    TypedMachine,
};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinSet, spawn_blocking};

use crate::patience::{eventually_async, soon};
use crate::rig::{Outcome, builder, entries, leader, params, sums_of, three};

#[tokio::test(start_paused = true)]
async fn the_task_moves_with_the_leadership_and_begins_with_all_earlier_writes() -> Outcome {
    // A comparison could add an entry to the log just before a task begins.
    let params = params(Duration::from_secs(10));
    let mut cluster = Cluster::new(3, params, 1, |_| TypedMachine::default()).without_comparison();
    cluster.start_all()?;
    let nodes = sums_of(&cluster).await;

    let ((began, mut tasks), mut runners) = (mpsc::unbounded_channel(), JoinSet::new());
    for (at, node) in nodes.iter().cloned().enumerate() {
        let began = began.clone();
        runners.spawn(async move {
            let task = |term| {
                let ((alive, ended), now) =
                    (oneshot::channel::<()>(), node.handle().vitals().now());
                began.send((at, term, now.applied == now.last, ended)).expect("the test listens");
                async move {
                    let _alive = alive;
                    std::future::pending().await
                }
            };
            node.while_leading(task).await
        });
    }
    let (at, term, _, ended) = tasks.recv().await.ok_or("no task")?;
    assert_eq!((at, nodes[0].write_in(term, "a".into()).await?), (0, 1));
    assert_eq!(nodes[1].write_in(term, "a".into()).await, Err(ReplicaError::Deposed));

    cluster.network().isolate(nodes[0].handle().id());
    assert_eq!(nodes[0].write_in(term, "a".into()).await, Err(ReplicaError::OutcomeUnknown));
    assert!(soon("the task is dropped", ended).await.is_err());
    let (next, next_term, is_current, _) = tasks.recv().await.ok_or("no task")?;
    assert!(next != 0 && next_term > term && is_current);
    cluster.network().heal();
    assert_eq!(nodes[0].read(|sum| sum.0).await?, 1);
    assert_eq!(nodes[0].write_in(term, "a".into()).await, Err(ReplicaError::Deposed));

    nodes[next].handle().transfer(nodes[0].handle().id()).await?;
    let (at, last_term, _, _) = tasks.recv().await.ok_or("no task")?;
    assert_eq!(nodes[0].write_in(term, "a".into()).await, Err(ReplicaError::Deposed));
    assert_eq!((at, nodes[0].write_in(last_term, "a".repeat(200_000)).await?), (0, 200_001));
    cluster.stop_all().await;
    assert_eq!(runners.join_all().await, vec![StopReason::Shutdown; 3]);
    assert!(tasks.is_empty());
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_deposed_leader_forwards_no_command_of_its_term() -> Outcome {
    let cluster = three::<NoState>(Limits::default());
    let old = leader(&cluster).await;
    let term = old.view().term;
    assert_eq!(old.propose_in(term, "in time").await?.entry.term, term);
    old.transfer(None).await?;
    let new = cluster.handle(old.wait_for_leader().await?).ok_or("it runs")?;
    let before = entries(new);
    for late in [vec![0], vec![0; 200_000]] {
        let refusal = ProposeError::NotLeader { leader: Some(new.id()) };
        assert_eq!(old.propose_in(term, late).await, Err(refusal));
    }
    assert_eq!(entries(new), before);
    Ok(())
}

/// The stamp stands for a thread that is preempted between the handle's check and the driver's queue.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_that_is_under_way_while_its_node_is_elected_again_is_refused() -> Outcome {
    let (network, disks) = (
        Network::new(1),
        [1, 2].map(|id| (id, MemoryDisk::new(Configuration::of([1, 2].map(NodeId))))),
    );
    let ((arrive, mut arrived), resume) = (mpsc::unbounded_channel(), Arc::new(Barrier::new(2)));
    let nodes = disks.map(|(id, disk)| {
        let (arrive, resume) = (arrive.clone(), Arc::clone(&resume));
        let builder = builder(id).stamp(move || {
            arrive.send(()).ok()?;
            resume.wait();
            Some([])
        });
        builder.start(disk.open(), network.attach(NodeId(id), 64), NoState).expect("it starts")
    });
    let [node, other] = nodes.each_ref().map(RunningNode::handle);
    let leads_after = async |term| {
        let lead = async || {
            other.transfer(None).await.ok();
            let view = node.view();
            (view.leader == Some(node.id()) && view.term > term).then_some(view.term)
        };
        eventually_async("node 1 leads", lead).await
    };
    let (term, late) = loop {
        let (term, node, runtime) = (leads_after(Term(0)).await, node.clone(), Handle::current());
        let mut late = spawn_blocking(move || runtime.block_on(node.propose_in(term, "late")));
        tokio::select! {
            _ = arrived.recv() => break (term, late),
            // A busy machine may hold an election at any moment.
            _ = &mut late => {}
        }
    };
    while node.view().term == term {
        node.transfer(None).await.ok();
    }
    leads_after(term).await;
    resume.wait();
    assert_matches!(late.await?, Err(ProposeError::NotLeader { .. }));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_node_names_no_leader_after_a_shutdown_a_kill_or_a_failure() -> Outcome {
    for end in ["shutdown", "kill", "failure"] {
        let mut cluster = three::<NoState>(Limits::default());
        let node = leader(&cluster).await;
        // Unlike the result of `wait_for`, this holds no lock.
        let kept = node.wait_for_leader().await;
        node.propose("goes on").await?;
        match end {
            "shutdown" => drop(cluster.stop(kept?).await),
            "kill" => cluster.kill(kept?).await,
            _ => {
                cluster.disk(kept?).fail_next_write();
                node.propose("fails").await.ok();
            }
        }
        node.stopped().await;
        assert_eq!((node.view().leader, node.watch().borrow().leader), (None, None), "{end}");
        assert_eq!(node.vitals().changed().await.and_then(|it| it.leader), None, "{end}");
        assert_eq!(node.wait_for_leader().await, Err(Stopped));
    }
    Ok(())
}
