//! Runs in which a node starts on an old copy of its disk, and would make a majority with a node that lags.

use std::sync::Arc;

use quorate_spec::NodeId;
use tokio::time::{Instant, sleep};

use super::at_rest::{fails_without, holds, plan};
use super::disk::SimDisk;
use super::journal::Journal;
use super::plan::{E, FaultScenario, Plan};
use super::workload::BuiltInWorkload;
use super::world::SimWorld;
use super::{clients, faults, operations, run_scene};
use crate::runtime::safeguards::Safeguard;

/// Cuts the node's power, and keeps it down until [`start`].
fn stop(world: &SimWorld, id: NodeId) {
    world.lock().servers.get_mut(&id).expect("it is a server").down_until =
        Instant::now() + E * 1_000;
    world.lose_power(id);
}

fn start(world: &SimWorld, id: NodeId) {
    world.lock().servers.get_mut(&id).expect("it is a server").down_until = Instant::now();
}

/// Gives a stopped node another disk, and returns the one that it had.
fn swap_disk(world: &SimWorld, id: NodeId, disk: SimDisk) -> SimDisk {
    let mut state = world.lock();
    let server = state.servers.get_mut(&id).expect("it is a server");
    // The next start is not compared with the last crash.
    server.before = None;
    std::mem::replace(&mut server.disk, disk)
}

/// Offers each node some commands, after time for an election. Returns how many were acknowledged.
async fn write(world: &SimWorld, round: &str) -> usize {
    sleep(E * 12).await;
    let before = world.lock().acked.len();
    for id in world.plan.ids() {
        for count in 0..3 {
            clients::write_at(world, id, format!("{round}.{id}.{count}")).await;
        }
    }
    // The TCP transport does this every two seconds.
    sleep(E * 7).await;
    world.connections.save_histories();
    world.lock().acked.len() - before
}

fn an_old_copy_returns(seed: u64) -> Journal {
    let faults = FaultScenario::Operations;
    let plan = Plan { servers: 3, faults, from_outside: true, ..plan(seed) };
    let [copied, lagging, other] = [0, 1, 2].map(|at| NodeId(1 + (seed + at) % 3));
    run_scene(plan, BuiltInWorkload, async |world| {
        tokio::spawn(operations::connect(Arc::clone(world)));
        write(world, "copied").await;
        world.lose_power(copied);
        let copy = world.lock().servers[&copied].disk.copy();
        write(world, "known").await;
        stop(world, lagging);
        let at_risk = write(world, "at risk").await;
        world.lock().journal.counts.add("writes that only one node keeps", at_risk as u64);

        [copied, other].into_iter().for_each(|id| stop(world, id));
        let present = swap_disk(world, copied, copy);
        [copied, lagging].into_iter().for_each(|id| start(world, id));
        let acknowledged = write(world, "refused").await;
        world.require(acknowledged == 0, || "an old copy has made a majority".to_owned());
        let named = world.handle(lagging).map(|(handle, _)| handle.old_copies());
        let is_named = named.is_some_and(|all| all.contains(&copied));
        world.require(is_named, || "nobody names the old copy".to_owned());

        stop(world, copied);
        swap_disk(world, copied, present);
        faults::end(world);
        clients::settle(world).await;
        clients::compare(world);
    })
}

#[test]
fn an_old_copy_makes_no_majority_and_its_present_disk_is_welcome() {
    holds(an_old_copy_returns, 6, &[("writes that only one node keeps", 12)]);
    fails_without(Safeguard::RefusesOldCopies, an_old_copy_returns, "LeaderCompleteness");
}
