//! A state machine may be slow, and it may block, wherever it runs.

use std::io::{self, Read, Write};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate::testing::Simulation;
use quorate::{
    Cluster, Command, Handle, Limits, NodeId, ReadLevel, Response, Salvage, SessionLimits,
    StateMachine, Unhealthy,
};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::patience::{PATIENCE, eventually_async};
use crate::rig::{Outcome, SteppedClock, alone, builder, leader, params, site, warnings};

/// Counts commands behind a lock of tokio. Each of its methods panics inside a task.
#[derive(Default)]
struct Blocking(Arc<Mutex<u64>>);

impl StateMachine for Blocking {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        *self.0.blocking_lock() += commands.len() as u64;
        vec![Vec::new(); commands.len()]
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let count = Mutex::new(*self.0.blocking_lock());
        move |out| out.write_all(&count.blocking_lock().to_le_bytes())
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        let mut count = [0; 8];
        state.read_exact(&mut count)?;
        *self.0.blocking_lock() = u64::from_le_bytes(count);
        Ok(())
    }
}

impl Drop for Blocking {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            drop(self.0.blocking_lock());
        }
    }
}

/// Leaves a snapshot of one command, and a second command in the log.
async fn write_twice(node: &Handle) -> Outcome {
    let session =
        eventually_async("a session opens", async || node.open_session().await.ok()).await;
    session.propose(node, "first").await?;
    node.snapshot().await?;
    session.propose(node, "second").await?;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_cluster_restarts_a_blocking_machine_and_paused_time_waits_for_it() -> Outcome {
    let (count, hour) = (Arc::<Mutex<u64>>::default(), Duration::from_secs(3_600));
    let shared = Arc::clone(&count);
    let mut cluster = Cluster::new(1, params(hour), 1, move |_| Blocking(Arc::clone(&shared)));
    cluster.start_all()?;
    let node = timeout(3 * hour, leader(&cluster)).await?;
    timeout(PATIENCE, write_twice(&node)).await??;

    let held = count.lock().await;
    let release = async {
        sleep(Duration::from_millis(50)).await;
        drop(held);
    };
    tokio::join!(timeout(PATIENCE, node.propose("third")), release).0??;
    timeout(PATIENCE, cluster.stop_all()).await?;
    cluster.start_all()?;
    assert_eq!(*count.lock().await, 1, "the start restores the snapshot");
    leader(&cluster).await.read(ReadLevel::ReadIndex).await?;
    assert_eq!(*count.lock().await, 3);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_has_every_earlier_write_unless_its_node_stays_cut_off() -> Outcome {
    let election = Duration::from_secs(1);
    let limits = Limits { waiting_reads: 1, ..Limits::default() };
    let mut cluster =
        Cluster::new(3, params(election), 1, |_| Blocking::default()).with_limits(limits);
    cluster.start_all()?;
    let leader = leader(&cluster).await;
    let follower = cluster.handles().find(|it| it.id() != leader.id()).ok_or("there are three")?;

    cluster.network().isolate(follower.id());
    let written = leader.propose("first").await?.entry.index;
    assert!(timeout(10 * election, follower.snapshot()).await?? < written);

    let heal = async {
        sleep(election).await;
        cluster.network().heal();
    };
    // This read takes all the room for the reads of clients.
    let read = follower.read(ReadLevel::ReadIndex);
    assert!(tokio::join!(biased; read, follower.snapshot(), heal).1? >= written);

    for _ in 0..20 {
        let written = follower.propose("forwarded").await?.entry.index;
        assert!(follower.snapshot().await? >= written);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_waits_for_a_slow_machine_for_as_long_as_it_makes_progress() -> Outcome {
    let election = Duration::from_secs(1);
    let counts: [Arc<Mutex<u64>>; 3] = Default::default();
    let count_of = move |id: NodeId| Arc::clone(&counts[id.0 as usize - 1]);
    let machines_count = count_of.clone();
    let limits = Limits { entries_per_batch: 1, batches: 1, ..Limits::default() };
    let cluster = Cluster::new(3, params(election), 1, move |id| Blocking(machines_count(id)));
    let mut cluster = cluster.with_limits(limits).without_comparison();
    cluster.start_all()?;
    let leader = leader(&cluster).await;
    let follower = cluster.handles().find(|it| it.id() != leader.id()).ok_or("there are three")?;

    let count = count_of(follower.id());
    let mut held = count.lock().await;
    let mut written = leader.propose("first").await?.entry.index;
    for _ in 0..5 {
        written = leader.propose("another").await?.entry.index;
    }

    // The lock is fair, so the machine applies one command in each turn.
    let apply_slowly = async {
        while *held < 6 {
            sleep(election).await;
            drop(held);
            held = count.lock().await;
        }
        drop(held);
    };
    assert!(tokio::join!(follower.snapshot(), apply_slowly).0? >= written);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_at_a_deposed_leader_has_the_writes_of_its_successor() -> Outcome {
    let election = PATIENCE / 4;
    let mut cluster = Cluster::new(3, params(election), 1, |_| Blocking::default());
    cluster.start_all()?;
    let old = leader(&cluster).await;
    let others: Vec<_> = cluster.handles().filter(|it| it.id() != old.id()).collect();
    old.propose("first").await?;
    sleep(election).await;

    // The old leader hands over, and hears nothing more.
    others.iter().for_each(|other| cluster.network().cut(other.id(), old.id()));
    assert!(timeout(election / 10, old.transfer(others[0].id())).await.is_err());
    let written = others[0].propose("second").await?.entry.index;
    assert_eq!(old.view().leader, Some(old.id()));

    let heal = async {
        eventually_async("it steps down", async || old.view().leader.is_none().then_some(())).await;
        sleep(election / 10).await;
        cluster.network().heal();
    };
    assert!(tokio::join!(old.snapshot(), heal).0? >= written);
    Ok(())
}

#[tokio::test]
async fn a_snapshot_needs_no_timers_of_its_caller() -> Outcome {
    let node = alone(builder(1), &Arc::default(), Blocking::default()).await;
    let written = node.propose("first").await?.entry.index;

    let without_timers = tokio::runtime::Builder::new_current_thread().build()?;
    let snapshot = tokio::task::spawn_blocking(move || without_timers.block_on(node.snapshot()));
    assert!(timeout(PATIENCE, snapshot).await??? >= written);
    Ok(())
}

#[tokio::test]
async fn a_salvage_runs_a_blocking_machine() -> Outcome {
    let folder = tempfile::tempdir()?;
    let site = site(&folder.path().join("node"));
    let node = builder(1).open(site.clone(), Blocking::default()).await?;
    write_twice(node.handle()).await?;
    node.shutdown().await;
    let (count, sessions) = (Arc::default(), SessionLimits::default());
    let salvage =
        Salvage { directory: site.directory, cluster: site.cluster, id: NodeId(1), sessions };
    tokio::time::pause();
    timeout(PATIENCE, salvage.read(Blocking(Arc::clone(&count)))).await??;
    assert_eq!(*count.lock().await, 2);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_simulation_runs_a_blocking_machine_inside_an_async_test() {
    let simulation = Simulation::new(Blocking::default, |mut client| async move {
        while client.write("one more").await.is_some() {
            client.read(|machine: &Blocking| *machine.0.blocking_lock()).await;
        }
    });
    simulation.lasting(Duration::from_secs(4)).check(0..1);
}

/// A command names the milliseconds that it takes. Its answer is 1 if the machine then counts as stuck.
struct Slow {
    clock: Arc<SteppedClock>,
    node: Arc<OnceLock<Handle>>,
    runtime: tokio::runtime::Handle,
}

impl StateMachine for Slow {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        let node = self.node.get().expect("the node has started");
        // The driver notes that it waits for the machine, as it would at a heartbeat.
        for _ in 0..2 {
            self.runtime.block_on(node.status()).expect("the node runs");
        }
        let work = |command: &Command<'_>| {
            let millis = u64::from_le_bytes(command.bytes.try_into().expect("it is a number"));
            self.clock.advance(Duration::from_millis(millis));
            vec![matches!(node.vitals().health(), Err(Unhealthy::MachineStuck(_))).into()]
        };
        commands.iter().map(work).collect()
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        |_| Ok(())
    }

    fn restore(&mut self, _: &mut dyn Read) -> io::Result<()> {
        Ok(())
    }
}

#[tokio::test]
async fn many_slow_commands_are_no_stuck_machine_and_one_endless_command_is() {
    let (clock, shared) = (Arc::<SteppedClock>::default(), Arc::new(OnceLock::new()));
    let machine = Slow {
        clock: clock.clone(),
        node: shared.clone(),
        runtime: tokio::runtime::Handle::current(),
    };
    let node = alone(builder(1), &clock, machine).await;
    shared.get_or_init(|| node.clone());
    for (count, millis, stuck) in
        [(60, 2_000_u64, 0), (600, 30, 0), (600, 0, 0), (600, 100, 0), (1, 5_000, 1)]
    {
        let mut writers = JoinSet::new();
        for node in std::iter::repeat_n(node.clone(), count) {
            writers
                .spawn(async move { node.propose(millis.to_le_bytes()).await.expect("it leads") });
        }
        let found = writers.join_all().await.iter().filter(|it| it.response == [1]).count();
        assert_eq!(found, stuck, "{count} commands of {millis} ms");
    }
}

#[tokio::test]
async fn the_log_output_names_the_entries_at_which_a_machine_has_panicked() -> Outcome {
    let log = warnings();
    // Without a handle, this machine panics at its first command.
    let runtime = tokio::runtime::Handle::current();
    let machine = Slow { clock: Arc::default(), node: Arc::default(), runtime };
    let node = alone(builder(1), &Arc::default(), machine).await;
    let entry = node.read(ReadLevel::ReadIndex).await?.0 + 1;
    node.propose("any").await.expect_err("the machine panics");
    assert_eq!(node.stopped().await, quorate::StopReason::MachineGone);
    assert!(log.has_line_with(&["panicked at one of", &format!("first={entry} last={entry}")]));
    Ok(())
}
