//! Typed writes count once, and their errors say whether anything happened.

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use quorate::testing::Simulation;
use quorate::{
    Begin, Limits, NodeId, ProposeError, ReadLevel, Replica, ReplicaError, Salvage, SessionLimits,
    Site, State, TypedMachine,
};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::patience::PATIENCE;
use crate::rig::{Outcome, Sum, alone, builder, entries, replica, site, three_sums};

#[tokio::test(start_paused = true)]
async fn writes_count_once_across_lost_answers_an_election_and_a_restart() -> Outcome {
    let (mut cluster, nodes) =
        three_sums(Limits { entries_per_snapshot: 50, ..Limits::default() }).await;
    let (leader, mut writers) = (nodes[0].handle().id(), JoinSet::new());
    nodes[1].write(String::new()).await?;
    cluster.network().cut(leader, nodes[1].handle().id());
    for node in nodes[1..].iter().cycle().take(300) {
        let node = node.clone();
        writers.spawn(async move { node.write("a".into()).await });
    }
    sleep(Duration::from_secs(1)).await;
    cluster.kill(leader).await;
    cluster.network().heal();
    let mut answers = writers.join_all().await.into_iter().collect::<Result<Vec<_>, _>>()?;
    answers.sort_unstable();
    assert_eq!(answers, Vec::from_iter(1..=300));
    assert_eq!(nodes[0].write("a".into()).await, Err(ReplicaError::Stopped));
    assert_eq!(replica::<Sum>(cluster.start(leader)?).read(|sum| sum.0).await?, 300);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_write_takes_one_entry_however_many_tasks_write() {
    for (tasks, at) in [(64, 0), (1_000, 0), (1_000, 1), (3_000, 0)] {
        let ((_cluster, nodes), mut writers) =
            (three_sums(Limits::default()).await, JoinSet::new());
        let (before, each) = (entries(nodes[0].handle()), 3_000 / tasks);
        for node in std::iter::repeat_n(nodes[at].clone(), tasks) {
            writers.spawn(async move {
                for _ in 0..each {
                    node.write("a".into()).await.expect("the cluster is healthy");
                }
            });
        }
        writers.join_all().await;
        assert_eq!(nodes[2].read(|sum| sum.0).await, Ok(tasks * each));
        let further = entries(nodes[0].handle()) - before - (tasks * each) as u64;
        assert!(further <= 16, "{tasks} tasks took {further} entries beside their writes");
    }
}

#[tokio::test(start_paused = true)]
async fn an_expired_session_is_replaced_unless_the_write_may_have_been_applied() -> Outcome {
    let sessions = SessionLimits { sessions: 1, ..SessionLimits::default() };
    let (cluster, nodes) = three_sums(Limits { sessions, ..Limits::default() }).await;
    for (at, sum) in [(1, 1), (0, 2), (1, 3)] {
        assert_eq!(nodes[at].write("a".into()).await?, sum);
    }
    cluster.network().cut(nodes[0].handle().id(), nodes[1].handle().id());
    let evict = async {
        sleep(Duration::from_secs(1)).await;
        nodes[0].read(|_| ()).await.expect("the node leads");
        nodes[0].handle().open_session().await.expect("the node leads");
        cluster.network().heal();
    };
    assert_eq!(
        tokio::join!(nodes[1].write("a".into()), evict).0,
        Err(ReplicaError::OutcomeUnknown)
    );
    assert_eq!(nodes[1].write("a".into()).await?, 5);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_timeout_says_whether_the_command_was_sent() -> Outcome {
    let (cluster, nodes) = three_sums(Limits::default()).await;
    nodes[0].with_timeout(Duration::MAX).write("a".into()).await?;
    let [leader, follower] = [0, 1].map(|at| nodes[at].with_timeout(Duration::from_secs(1)));
    cluster.network().isolate(leader.handle().id());
    assert_eq!(leader.write("a".into()).await, Err(ReplicaError::OutcomeUnknown));
    assert_eq!(follower.write("a".into()).await, Err(ReplicaError::Unavailable));
    assert_eq!(leader.read(|sum| sum.0).await, Err(ReplicaError::Unavailable));
    assert_eq!(leader.with_read_level(ReadLevel::Stale).read(|sum| sum.0).await, Ok(1));
    Ok(())
}

/// The latest stamp. A command may make the state one that cannot be stored.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Stamped(Vec<u8>, Option<()>);

#[derive(Serialize, Deserialize)]
enum Request {
    Text(String),
    Spoil,
    AboveTheProgram,
    #[serde(skip_deserializing)]
    OneWay,
}

impl State for Stamped {
    type Command = Request;
    type Answer = Vec<u8>;

    fn apply(&mut self, request: Request) -> Vec<u8> {
        self.1 = matches!(request, Request::Spoil).then_some(());
        std::mem::take(&mut self.0)
    }

    fn level(request: &Request) -> u32 {
        matches!(request, Request::AboveTheProgram).into()
    }

    fn apply_stamp(&mut self, stamp: &[u8]) {
        self.0 = stamp.to_vec();
    }
}

#[tokio::test]
async fn a_good_command_gets_its_stamp_and_a_bad_one_never_reaches_the_log() -> Outcome {
    let limits = Limits { proposal_bytes: 200_000, ..Limits::default() };
    let builder = builder(1).limits(limits).stamp(|| Some([7; 64]));
    let handle = alone(builder, &Arc::default(), TypedMachine::<Stamped>::default()).await;
    assert!(Replica::<Sum>::of(&handle).is_none());
    let node = replica::<Stamped>(&handle);
    for length in [1, 100_000] {
        assert_eq!(node.write(Request::Text("a".repeat(length))).await?, [7; 64]);
    }
    let (session, before) = (handle.open_session().await?, entries(&handle));
    for bad in [Request::OneWay, Request::AboveTheProgram, Request::Text("a".repeat(200_000))] {
        assert_matches!(node.write(bad).await, Err(ReplicaError::BadCommand(_)));
    }
    assert_eq!(node.handle().propose("raw").await, Err(ProposeError::Unreadable));
    assert_eq!(session.propose(&handle, [0; 100_000]).await, Err(ProposeError::Unreadable));
    assert_eq!(entries(&handle), before);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_apply_stops_the_node_and_no_read_sees_half_a_command() {
    let node = Replica::<Sum>::in_memory(1).remove(0).with_timeout(PATIENCE);
    assert_eq!(node.write("panic".into()).await, Err(ReplicaError::OutcomeUnknown));
    let stale = node.with_read_level(ReadLevel::Stale);
    assert_eq!(stale.read(|sum| sum.0).await, Err(ReplicaError::Stopped));
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_apply_names_its_entry() -> Outcome {
    let node = Replica::<Sum>::in_memory(1).remove(0);
    node.write("a".into()).await?;
    let entry = entries(node.handle()) + 1;
    node.write("panic".into()).await.expect_err("the node stops");
    let reason = node.handle().stopped().await.to_string();
    assert!(reason.contains(&format!("entry {entry}")) && reason.contains("planted"), "{reason}");
    Ok(())
}

#[test]
fn the_simulation_passes_a_sound_state_and_fails_one_that_cannot_be_stored() {
    let sound = Simulation::new(TypedMachine::<Sum>::default, |mut client| async move {
        while let Some(sum) = client.write_typed("a".into()).await {
            assert!(client.read_typed(|now| now.0).await.is_none_or(|now| now >= sum));
        }
    });
    sound.lasting(Duration::from_secs(3)).check(0..1);
    let spoiled = Simulation::new(TypedMachine::<Stamped>::default, |mut client| async move {
        while client.write_typed(Request::Spoil).await.is_some() {}
    });
    let found = spoiled.run(0).expect_err("no snapshot succeeds").to_string();
    assert!(found.contains("the state cannot be stored"), "{found}");
}

#[tokio::test]
async fn a_machine_with_data_starts_only_as_the_first_state_of_a_cluster() -> Outcome {
    let folder = tempfile::tempdir()?;
    let [old, new, other] = ["old", "new", "other"].map(|name| site(&folder.path().join(name)));
    let (sum, node) = Replica::<Sum>::open(builder(1), old.clone()).await?;
    sum.with_timeout(PATIENCE).write("five!".into()).await?;
    node.shutdown().await;
    let (Site { directory, cluster, .. }, machine) = (old.clone(), TypedMachine::<Sum>::default());
    let salvage = Salvage { directory, cluster, id: NodeId(1), sessions: SessionLimits::default() };
    salvage.clone().read(machine.clone()).await?;
    let twice = salvage.read(machine.clone()).await.expect_err("the log would be applied twice");
    assert!(twice.to_string().contains("already holds data"), "{twice}");
    let resumed = builder(1).found_from_machine().open(old.clone(), machine.clone()).await;
    let resumed = resumed.expect_err("an existing directory takes no first state");
    assert!(resumed.to_string().contains("already holds data"), "{resumed}");

    // A founder would forget the data, a restart would apply its log twice, and a new member would differ.
    for site in [new.clone(), old, Site { begin: Begin::Join, ..other }] {
        let error = builder(1).open(site, machine.clone()).await.expect_err("it holds data");
        assert!(error.to_string().contains("found_from_machine"), "{error}");
    }
    // The second machine is a restart.
    for machine in [machine, TypedMachine::default()] {
        let node = builder(1).found_from_machine().open(new.clone(), machine).await?;
        assert_eq!(replica::<Sum>(node.handle()).read(|sum| sum.0).await?, 5);
        node.shutdown().await;
    }
    Ok(())
}

/// A program may keep these futures in shared values.
#[tokio::test(start_paused = true)]
async fn the_futures_of_reads_and_snapshots_are_send_and_sync() -> Outcome {
    fn shared<F: Send + Sync>(future: F) -> F {
        future
    }
    let node = shared(Replica::<Sum>::in_memory(1).remove(0));
    node.write("aa".into()).await?;
    shared(node.wait_until(|sum| sum.0 == 2)).await?;
    shared(node.handle().snapshot()).await?;
    assert_eq!(shared(node.read(|sum| sum.0)).await?, 2);
    Ok(())
}
