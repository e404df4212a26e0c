//! A state machine that needs the leader's stamp gets one, in production and in each test kit.

use std::io::{self, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate::memory::{MemoryDisk, Network};
use quorate::spec::Configuration;
use quorate::testing::{NoState, Simulation, check_upgrade, check_upgrade_with_stamps};
use quorate::{
    Builder, Cluster, Command, NodeId, Replica, Response, RunningNode, StartError, State,
    StateMachine, TypedMachine,
};
use serde::{Deserialize, Serialize};

use crate::rig::{Outcome, Sum, builder, entries, params, replica};

/// A lease of one second. A tick of the stamp has `MILLIS` milliseconds.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Lease<const MILLIS: u64 = 1> {
    now: u64,
    ends: u64,
    #[serde(skip)]
    index: u64,
}

impl<const MILLIS: u64> State for Lease<MILLIS> {
    type Command = ();
    /// The fencing token, if the lease was free.
    type Answer = Option<u64>;

    fn apply_stamp(&mut self, stamp: &[u8]) {
        let ticks = u64::from_le_bytes(stamp.try_into().expect("a stamp has eight bytes"));
        self.now = self.now.max(ticks * MILLIS);
    }

    fn apply_entry(&mut self, entry: quorate::EntryId) {
        self.index = entry.index.0;
    }

    fn apply(&mut self, (): ()) -> Option<u64> {
        if self.now < self.ends {
            return None;
        }
        self.ends = self.now + 1_000;
        Some(self.index)
    }
}

/// A time that only the test moves, and its stamp.
fn clock() -> (Arc<AtomicU64>, impl Fn() -> Option<[u8; 8]> + Send + Sync + 'static) {
    let time = Arc::new(AtomicU64::new(0));
    (Arc::clone(&time), move || Some(time.load(Ordering::SeqCst).to_le_bytes()))
}

async fn lease_ends(lease: &Replica<Lease>, time: &AtomicU64) -> Outcome {
    let first = lease.write(()).await?.ok_or("the lease is free")?;
    assert_eq!(lease.write(()).await?, None);

    time.store(1_000, Ordering::SeqCst);
    assert!(lease.write(()).await?.is_some_and(|second| second > first));
    Ok(())
}

fn start(builder: Builder, machine: impl StateMachine) -> Result<RunningNode, StartError> {
    let disk = MemoryDisk::new(Configuration::of([NodeId(1)]));
    builder.start(disk.open(), Network::new(1).attach(NodeId(1), 8), machine)
}

#[tokio::test]
async fn a_value_that_takes_stamps_starts_only_with_a_stamp() -> Outcome {
    let refused = start(builder(1), TypedMachine::<Lease>::default()).expect_err("it has none");
    assert_eq!(refused, StartError::NoStamp);
    assert!(refused.to_string().contains("Builder::stamp"));

    let (time, stamp) = clock();
    let node = start(builder(1).stamp(stamp), TypedMachine::<Lease>::default())?;
    lease_ends(&replica(node.handle()), &time).await?;
    start(builder(1), TypedMachine::<Sum>::default())?;
    Ok(())
}

#[tokio::test]
async fn a_plain_machine_that_needs_a_stamp_starts_only_with_one() -> Outcome {
    struct Timed;
    impl StateMachine for Timed {
        fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
            NoState.apply(commands)
        }
        fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
            |_| Ok(())
        }
        fn restore(&mut self, _: &mut dyn Read) -> io::Result<()> {
            Ok(())
        }
        fn needs_stamp(&self) -> bool {
            true
        }
    }

    assert_eq!(start(builder(1), Timed).err(), Some(StartError::NoStamp));
    start(builder(1).stamp(clock().1), Timed)?;
    start(builder(1), NoState)?;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn clusters_in_memory_run_with_a_stamp_and_without_one() -> Outcome {
    let (time, stamp) = clock();
    lease_ends(&Replica::in_memory_with_stamp(3, stamp)[0], &time).await?;

    let (time, stamp) = clock();
    let machine = |_| TypedMachine::<Lease>::default();
    let mut cluster = Cluster::new(1, params(Duration::from_secs(1)), 1, machine).with_stamp(stamp);
    lease_ends(&replica(cluster.start(NodeId(1))?), &time).await?;

    assert!(Replica::<Lease>::in_memory(1)[0].write(()).await?.is_some());
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn apply_sees_the_index_of_its_command() -> Outcome {
    let lease = Replica::<Lease>::in_memory(1).remove(0);
    // The node logs its own entries meanwhile.
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(lease.write(()).await?, Some(entries(lease.handle())));
    Ok(())
}

#[test]
fn leases_end_in_a_simulation_with_a_stamp() {
    let grants = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&grants);
    let simulation = Simulation::new(TypedMachine::<Lease>::default, move |mut client| {
        let grants = Arc::clone(&counted);
        async move {
            while let Some(token) = client.write_typed(()).await {
                grants.fetch_add(token.is_some().into(), Ordering::SeqCst);
            }
        }
    });

    // These stamps have the byte that ends the name of a simulated command.
    let stamp = |now: Duration| (now.as_millis() as u64 + (u64::from(b'#') << 32)).to_le_bytes();
    simulation.stamp(stamp).clients(2).lasting(Duration::from_secs(6)).check(0..1);
    assert!(grants.load(Ordering::SeqCst) > 1);
}

#[test]
fn the_upgrade_check_accepts_a_version_that_reads_stamps_as_before() {
    check_upgrade_with_stamps::<Lease, Lease, _>([(); 3], [()], u64::to_le_bytes);
    check_upgrade::<Lease, Lease<1_000>>([(); 3], [()]);
}

#[test]
#[should_panic = "Replicas would differ"]
fn the_upgrade_check_finds_a_stamp_with_another_unit() {
    check_upgrade_with_stamps::<Lease, Lease<1_000>, _>([(); 3], [()], u64::to_le_bytes);
}
