//! Runs in which clients wait at a bad moment: their connection breaks, their answers come very late, or their
//! leader is deposed and then gets a snapshot.

use std::sync::Arc;
use std::time::Duration;

use quorate_spec::NodeId;
use tokio::time::{Instant, sleep, timeout};

use super::at_rest::{holds, plan};
use super::dice::Dice;
use super::journal::Journal;
use super::plan::E;
use super::workload::BuiltInWorkload;
use super::world::SimWorld;
use super::{clients, faults, run_scene};
use crate::driver::clients::reads::ReadLevel;

const BROKEN: &str = "connections that broke under a forwarded command";
const LATE: &str = "reads that were answered very late";
const COVERED: &str = "clients that waited until a snapshot covered their command";

fn delayed(seed: u64) -> Journal {
    run_scene(plan(seed), BuiltInWorkload, async |world| {
        let mut dice = Dice::new(seed, 9);
        for number in 0..4 {
            tokio::spawn(clients::write(Arc::clone(world), number));
        }
        for id in world.plan.ids() {
            tokio::spawn(read_hastily(Arc::clone(world), id));
        }
        sleep(E * 4).await;
        for round in 0..3 {
            match (seed + round) % 3 {
                0 => break_connections(world, &mut dice).await,
                1 => delay_answers(world, &mut dice).await,
                _ => depose_stuck_leader(world).await,
            }
            world.network.heal();
            sleep(E * 2).await;
        }
        faults::end(world);
        clients::settle(world).await;
        clients::compare(world);
    })
}

/// Gives several reads up at once, whose rounds stay under way. Then waits for one more.
async fn read_hastily(world: Arc<SimWorld>, id: NodeId) {
    let mut dice = Dice::new(world.plan.seed, 400 + id.0);
    while !world.is_quiet() {
        for _ in 0..dice.below(7) {
            let Some((node, _)) = world.handle(id) else { break };
            let _ = timeout(Duration::from_millis(1), node.read(ReadLevel::ReadIndex)).await;
        }
        sleep(dice.millis(20, 200)).await;
        let began = Instant::now();
        if clients::read_once(&world, id, ReadLevel::ReadIndex).await && began.elapsed() > E {
            world.count(LATE);
        }
    }
}

async fn break_connections(world: &SimWorld, dice: &mut Dice) {
    for _ in 0..30 {
        sleep(dice.millis(5, 60)).await;
        let waiting = world.network.break_connections();
        world.lock().journal.counts.add(BROKEN, waiting);
    }
}

/// The leader keeps its quorum, and one follower hears it late.
async fn delay_answers(world: &SimWorld, dice: &mut Dice) {
    let Some(leader) = world.leader() else { return };
    let follower = NodeId(leader.0 % world.plan.servers + 1);
    for delay in [200, 400, 400 + dice.below(200)] {
        world.network.slow_down(leader, follower, delay);
        sleep(E * 3).await;
    }
}

/// The leader commits commands that its machine does not take, so their clients outlast its term.
async fn depose_stuck_leader(world: &Arc<SimWorld>) {
    let Some(leader) = world.leader() else { return };
    let absence = E * 10;
    let until = Instant::now() + absence + E * 2;
    world.lock().servers.entry(leader).and_modify(|server| server.stuck_until = until);
    for number in 0..10 {
        tokio::spawn(write_patiently(Arc::clone(world), leader, number, absence));
        sleep(Duration::from_millis(15)).await;
    }
    world.network.isolate(leader);
    sleep(absence).await;
}

async fn write_patiently(world: Arc<SimWorld>, id: NodeId, number: u64, absence: Duration) {
    let Some((node, _)) = world.handle(id) else { return };
    let command = format!("patient.{number}").into_bytes();
    let began = Instant::now();
    match node.propose(command.clone()).await {
        Ok(applied) => world.acked(applied.entry, command),
        Err(error) if error.nothing_happened() => world.lock().refused.push(command),
        Err(_) if began.elapsed() > absence => world.count(COVERED),
        Err(_) => {}
    }
}

#[test]
fn clients_that_wait_at_a_bad_moment_hear_nothing_false() {
    holds(delayed, 4, &[(BROKEN, 20), (LATE, 4), (COVERED, 4)]);
}
