//! Runs in which files rot and vanish, or disks are small. Each kind of run must fail if the nodes lack the
//! safeguard against it.

use std::sync::Arc;
use std::time::Duration;

use quorate_spec::{Index, NodeId};
use tokio::time::sleep;

use super::dice::Dice;
use super::disk::SimDisk;
use super::journal::{EventCounts, Journal};
use super::plan::{E, Plan};
use super::workload::{BuiltInWorkload, Workload};
use super::world::SimWorld;
use super::{clients, faults, happen, run_scene};
use crate::runtime::safeguards::{REMOVED, Safeguard};

/// A run that fails prints its last `QUORATE_LINES` lines.
pub(super) fn plan(seed: u64) -> Plan {
    let lines = std::env::var("QUORATE_LINES").ok().and_then(|it| it.parse().ok()).unwrap_or(0);
    Plan { lines, ..Plan::random(seed) }
}

fn is_chunk(name: &str) -> bool {
    name.starts_with("states/") && name.len() > 64
}

pub(super) fn is_list(name: &str) -> bool {
    name.starts_with("states/0000000000") && !is_chunk(name)
}

fn is_segment(name: &str) -> bool {
    name.starts_with("log/0")
}

fn disk(world: &SimWorld, id: NodeId) -> SimDisk {
    world.lock().servers[&id].disk.clone()
}

fn base(world: &SimWorld, id: NodeId) -> Index {
    disk(world, id).durable().log.base().index
}

/// All nodes lose their power at once. Each crash compares the disk with what it should hold.
async fn restart_all(world: &SimWorld) {
    world.plan.ids().for_each(|id| _ = world.lose_power(id));
    faults::end(world);
    clients::settle(world).await;
    clients::compare(world);
}

/// The chunks of all nodes are harmed under load. No scrub runs, but further snapshots come.
fn chunks_rot_under_load(seed: u64) -> Journal {
    run_scene(plan(seed), BuiltInWorkload, async |world| {
        BuiltInWorkload.start_clients(world);
        sleep(E * 8).await;
        for id in world.plan.ids() {
            // Only the scrub could find what rots while a snapshot is on its way to the disk.
            let before = base(world, id);
            let is_snapshot_due = || {
                let applied = world.handle(id).map(|(node, _)| node.vitals().now().applied.0);
                applied >= Some(base(world, id).0 + world.plan.limits().entries_per_snapshot)
            };
            while base(world, id) == before || is_snapshot_due() {
                sleep(Duration::from_millis(1)).await;
            }
            disk(world, id).files().harm(is_chunk, seed.is_multiple_of(2));
        }
        sleep(E * 4).await;
        restart_all(world).await;
    })
}

/// Files of all nodes are harmed while no client writes.
fn files_rot_while_idle(seed: u64) -> Journal {
    run_scene(Plan { scrubs: true, ..plan(seed) }, BuiltInWorkload, async |world| {
        let mut dice = Dice::new(seed, 6);
        BuiltInWorkload.start_clients(world);
        sleep(E * 8).await;
        faults::end(world);
        sleep(E * 4).await;
        for id in world.plan.ids() {
            let kinds: [fn(&str) -> bool; 3] = [is_chunk, is_list, is_segment];
            let harmed = disk(world, id).files().harm(dice.one_of(&kinds), dice.chance(50));
            world.lock().journal.counts.add("files harmed", harmed);
        }
        for _ in 0..20 {
            sleep(E).await;
            // The task that stands for the log writer looks at its queue only when it is woken.
            world.plan.ids().for_each(|id| disk(world, id).hold(false));
        }
        restart_all(world).await;
    })
}

/// Beside all random faults, nodes lose their snapshots while they are down. At least one node stays whole.
fn snapshots_are_lost(seed: u64) -> Journal {
    run_scene(Plan { scrubs: true, ..plan(seed) }, BuiltInWorkload, async |world| {
        tokio::spawn(lose_snapshots(Arc::clone(world)));
        happen(world, &BuiltInWorkload).await;
    })
}

async fn lose_snapshots(world: Arc<SimWorld>) {
    let (mut dice, ids) = (Dice::new(world.plan.seed, 6), Vec::from_iter(world.plan.ids()));
    let is_whole = |id: &NodeId| disk(&world, *id).harmed_up_to() < Some(base(&world, *id));
    while !world.is_quiet() {
        let id = dice.one_of(&ids);
        let covers = |other: &NodeId| {
            disk(&world, *other).durable().log.covers(disk(&world, id).durable().log.base())
        };
        // Every snapshot that is lost by now must stay within the log of one whole node.
        let lost = ids.iter().filter_map(|id| disk(&world, *id).harmed_up_to()).max();
        let can_help = |other: &NodeId| {
            *other != id && is_whole(other) && covers(other) && Some(base(&world, *other)) >= lost
        };
        if is_whole(&id)
            && world.lose_power(id)
            && base(&world, id) > Index::ZERO
            && ids.iter().any(can_help)
        {
            let kinds: [fn(&str) -> bool; 2] = [is_chunk, is_list];
            disk(&world, id).lose_snapshot(dice.one_of(&kinds), dice.chance(50));
            world.count("snapshots lost");
            world.say(|| format!("{id} loses its snapshot"));
        }
        sleep(dice.millis(200, 2_000)).await;
    }
}

/// The clients write several times the size of the disks.
fn disks_are_small(seed: u64) -> Journal {
    let plan = Plan { disk_size: Some(64 << 10), ..plan(seed) };
    run_scene(plan, BuiltInWorkload, async |world| {
        let client = async |number: u64| {
            for count in 0..200 {
                let id = NodeId(1 + (number + count) % world.plan.servers);
                clients::write_at(world, id, format!("{number}.{count}")).await;
                sleep(Duration::from_millis(2)).await;
            }
        };
        sleep(E * 4).await;
        tokio::join!(biased; client(0), client(1), client(2), client(3));
        let stops = world.lock().journal.counts.of("nodes that stopped for a full disk");
        world.require(stops == 0, || "a node has stopped for a full disk".to_owned());
        faults::end(world);
        clients::settle(world).await;
        clients::compare(world);
    })
}

/// `QUORATE_SCALE` multiplies the number of runs.
pub(super) fn holds(run: fn(u64) -> Journal, runs: u64, least: &[(&'static str, u64)]) {
    let scale = std::env::var("QUORATE_SCALE").ok().and_then(|it| it.parse().ok()).unwrap_or(1);
    let mut counts = EventCounts::default();
    for seed in 0..runs * scale {
        let journal = run(seed);
        journal.lines().filter(|_| !journal.wrong.is_empty()).for_each(|line| println!("{line}"));
        assert_eq!(journal.wrong, Vec::<String>::new(), "seed {seed}");
        counts.absorb(&journal.counts);
    }
    for (what, least) in least {
        println!("{} {what}", counts.of(what));
        assert!(counts.of(what) >= *least, "only {} {what}, of at least {least}", counts.of(what));
    }
}

pub(super) fn fails_without(safeguard: Safeguard, run: fn(u64) -> Journal, why: &str) {
    REMOVED.set(Some(safeguard));
    let found = (0..24).find_map(|seed| run(seed).wrong.into_iter().find(|it| it.contains(why)));
    REMOVED.set(None);
    assert!(found.is_some(), "nothing is wrong without {safeguard:?}");
}

#[test]
fn later_snapshots_replace_chunks_that_have_rotted() {
    holds(chunks_rot_under_load, 4, &[("snapshots taken", 100)]);
    fails_without(Safeguard::ChecksReusedChunks, chunks_rot_under_load, "is not durable");
}

#[test]
fn idle_nodes_repair_their_files() {
    holds(files_rot_while_idle, 8, &[("files harmed", 30)]);
    fails_without(Safeguard::Repairs, files_rot_while_idle, "was not recovered");
    fails_without(Safeguard::Repairs, files_rot_while_idle, "is damaged");
}

#[test]
fn nodes_start_without_their_snapshots_and_get_new_ones() {
    holds(snapshots_are_lost, 8, &[("snapshots lost", 25), ("copies of snapshots", 15)]);
    fails_without(Safeguard::FetchesLostSnapshot, snapshots_are_lost, "does not start");
    fails_without(
        Safeguard::WithholdsAcknowledgements,
        snapshots_are_lost,
        "a state that it lacks",
    );
}

#[test]
fn small_disks_keep_serving() {
    holds(disks_are_small, 4, &[("snapshots taken", 30), ("writes acknowledged", 2_400)]);
    fails_without(Safeguard::HoldsLog, disks_are_small, "stopped for a full disk");
}
