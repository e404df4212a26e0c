//! Advice to retry is true, an applied command's answer reaches its caller, and a shutdown lets writes finish.

use std::assert_matches;
use std::time::Duration;

use quorate::testing::NoState;
use quorate::{Cluster, Handle, Limits, ProposeError, ReplicaError, State, TypedMachine};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::rig::{Outcome, entries, leader, replica, three, three_sums};

/// A cluster, its leader, and a follower. They give a forwarded command up long before an election.
async fn impatient<M: quorate::StateMachine + Default>() -> (Cluster<M>, Handle, Handle) {
    let cluster = three(Limits { forward_patience: Duration::from_secs(1), ..Limits::default() });
    let leader = leader(&cluster).await;
    sleep(Duration::from_secs(2)).await;
    let follower = cluster.handles().find(|it| it.id() != leader.id()).expect("it runs").clone();
    (cluster, leader, follower)
}

#[tokio::test(start_paused = true)]
async fn only_a_command_that_was_not_applied_is_worth_retrying() -> Outcome {
    let (cluster, leader, follower) = impatient::<NoState>().await;
    let session = follower.open_session().await?;
    let before = entries(&leader);

    cluster.network().cut(leader.id(), follower.id());
    let unknown = follower.propose("pay 5").await.expect_err("the answer is lost");
    assert_eq!((&unknown, entries(&leader)), (&ProposeError::OutcomeUnknown, before + 1));
    assert!(!unknown.is_worth_retrying());

    let numbered = session.number("pay 7");
    assert!(numbered.send(&follower).await.is_err_and(|error| error.is_worth_resending()));
    cluster.network().heal();
    numbered.send(&follower).await?;

    cluster.network().isolate(follower.id());
    follower.watch().wait_for(|view| view.leader.is_none()).await?;
    assert!(follower.propose("pay 9").await.is_err_and(|error| error.is_worth_retrying()));
    Ok(())
}

/// Each command takes the next job, whose text has the command's length.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Jobs(u64);

impl State for Jobs {
    type Command = usize;
    type Answer = (u64, String);

    fn apply(&mut self, length: usize) -> (u64, String) {
        self.0 += 1;
        (self.0, "x".repeat(length))
    }
}

#[tokio::test(start_paused = true)]
async fn an_answer_of_any_length_reaches_its_caller_after_a_retry() -> Outcome {
    let (cluster, leader, follower) = impatient::<TypedMachine<Jobs>>().await;
    let jobs = replica::<Jobs>(&follower);
    assert_eq!(jobs.write(6_000).await?.0, 1);

    for (number, length) in [(2, 6_000), (3, 10), (4, 1 << 20)] {
        cluster.network().cut(leader.id(), follower.id());
        let heal = async {
            sleep(Duration::from_millis(2_500)).await;
            cluster.network().heal();
        };
        let before = entries(&leader);
        let (job, ()) = tokio::join!(jobs.write(length), heal);
        assert!(job? == (number, "x".repeat(length)), "job {number}");
        assert!(entries(&leader) > before + 1, "the write was not repeated");
    }
    assert_eq!(jobs.read(|jobs| jobs.0).await?, 4);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_lets_the_writes_in_flight_finish_and_refuses_later_ones() -> Outcome {
    for stopped in [0, 1] {
        let (mut cluster, nodes) = three_sums(Limits::default()).await;
        let mut writers = JoinSet::new();
        for _ in 0..32 {
            let node = nodes[stopped].clone();
            writers
                .spawn(async move { [node.write("a".into()).await, node.write("a".into()).await] });
        }
        // Every first write has begun, and none has its session yet.
        tokio::task::yield_now().await;
        cluster.stop(nodes[stopped].handle().id()).await;

        let mut applied = 0;
        for [first, second] in writers.join_all().await {
            assert!(first.is_ok(), "{first:?}");
            assert_matches!(second, Ok(_) | Err(ReplicaError::Stopped));
            applied += 1 + usize::from(second.is_ok());
        }
        assert_eq!(nodes[2].read(|sum| sum.0).await?, applied);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_ends_although_a_write_cannot() -> Outcome {
    let (mut cluster, nodes) = three_sums(Limits::default()).await;
    let node = nodes[1].clone();
    node.write("a".into()).await?;

    let id = node.handle().id();
    cluster.network().isolate(id);
    let (write, _) = tokio::join!(node.write("a".into()), cluster.stop(id));
    assert_eq!(write, Err(ReplicaError::OutcomeUnknown));
    Ok(())
}
