//! Runs in which nodes with leases restart with other election timeouts, while members change and leaders are cut
//! off. Nodes also crash during their starts. No lease may outlast the promises that support it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::NodeId;
use tokio::time::{Instant, sleep};

use super::at_rest::{holds, plan};
use super::boundary::Boundary;
use super::dice::Dice;
use super::journal::Journal;
use super::majorities::needs;
use super::plan::{E, FaultScenario, Plan};
use super::server::SimServer;
use super::workload::BuiltInWorkload;
use super::world::{SimWorld, Trap};
use super::{clients, faults, operations, run_scene};
use crate::driver::clients::reads::ReadLevel;
use crate::runtime::clock::Clock;
use crate::runtime::safeguards::Safeguard;

/// The lease of the longer timeout outlasts a whole election under the shorter one.
const TIMEOUTS: [Duration; 2] = [E, E.saturating_mul(5)];

const WAITING: &str = "crashes while a node outwaits its promise";
const WITHHELD: &str = "moments at which a leader withholds its lease";
const WITHHELD_IN_CHANGE: &str = "such moments during a change of the members";
const HELD: &str = "moments with a lease although some server has another timeout";

fn restarted(seed: u64) -> Journal {
    let faults = FaultScenario::Operations;
    let plan = Plan { servers: 5, faults, timeouts_differ: true, ..plan(seed) };
    run_scene(plan, BuiltInWorkload, async |world| {
        let mut dice = Dice::new(seed, 10);
        tokio::spawn(operations::connect(Arc::clone(world)));
        tokio::spawn(count_leases(Arc::clone(world)));
        tokio::spawn(clients::write(Arc::clone(world), 1));
        tokio::spawn(read_at_leader(Arc::clone(world)));
        for _ in 0..10 {
            sleep(E * 4).await;
            world.network.heal();
            let began = Instant::now();
            while !world.lock().servers.values().any(SimServer::shows_lease)
                && began.elapsed() < E * 20
            {
                sleep(E).await;
            }
            act(world, &mut dice).await;
        }
        faults::end(world);
        clients::settle(world).await;
        clients::compare(world);
    })
}

async fn act(world: &Arc<SimWorld>, dice: &mut Dice) {
    let ids = Vec::from_iter(world.plan.ids());
    let members = Vec::from_iter(operations::members(world));
    let leader = world.leader();
    let action = dice.below(6);
    world.say(|| format!("action {action}, while {leader:?} leads"));
    if action < 2 {
        let [at, new, old] = [&members, &ids, &members].map(|ids| dice.one_of(ids));
        tokio::spawn(operations::change(Arc::clone(world), at, new, old));
        sleep(dice.millis(0, 300)).await;
    }
    // A leader that is cut off keeps its lease, whatever the others do meanwhile.
    if action == 3 || dice.chance(50) {
        leader.into_iter().for_each(|id| world.network.isolate(id));
    }
    let others: Vec<NodeId> = members.iter().copied().filter(|id| Some(*id) != leader).collect();
    match action {
        0 | 1 => {}
        2 => restart(world, &[dice.one_of(&ids)], dice).await,
        3 => restart(world, &others, dice).await,
        _ => restart(world, &ids, dice).await,
    }
}

/// Restarts these nodes with one timeout. Some crash again during that start.
async fn restart(world: &SimWorld, ids: &[NodeId], dice: &mut Dice) {
    let timeout = dice.one_of(&TIMEOUTS);
    for id in ids {
        world.lock().servers.entry(*id).and_modify(|server| server.next_timeout = timeout);
        world.lose_power(*id);
    }
    if dice.chance(50) {
        let at = dice.one_of(&[Boundary::SavingSettings, Boundary::SavedSettings]);
        world.lock().trap = Some(Trap { at: Some(at), left: 1 });
    }
    sleep(dice.millis(200, 400)).await;
    let crashes_again = dice.chance(50);
    for id in ids.iter().filter(|id| crashes_again && world.handle(**id).is_none()) {
        // Only the wait for a promise keeps a live node from its first step.
        if world.lose_power(*id) {
            world.count(WAITING);
        }
    }
}

async fn read_at_leader(world: Arc<SimWorld>) {
    while !world.is_quiet() {
        sleep(Duration::from_millis(50)).await;
        if let Some(leader) = world.leader() {
            clients::read_once(&world, leader, ReadLevel::Lease).await;
        }
    }
}

async fn count_leases(world: Arc<SimWorld>) {
    while !world.is_quiet() {
        sleep(Duration::from_millis(10)).await;
        let Some(leader) = world.leader() else { continue };
        let mut state = world.lock();
        let timeouts: BTreeSet<_> =
            state.servers.values().map(|it| it.protocol.params.election_timeout).collect();
        let leader = &state.servers[&leader];
        let view = leader.protocol.read_view(&leader.node);
        let is_shown = leader.shows_lease();
        let is_withheld = view.lease_read(leader.clock.now()).is_ok() && !is_shown;
        let members = leader.node.log().configuration();
        let is_changing = members.destination().voters != members.voters || members.is_joint();
        let counts = &mut state.journal.counts;
        counts.add(HELD, u64::from(is_shown && timeouts.len() > 1));
        counts.add(WITHHELD, u64::from(is_withheld));
        counts.add(WITHHELD_IN_CHANGE, u64::from(is_withheld && is_changing));
    }
}

#[test]
fn leases_stay_safe_while_timeouts_and_members_change() {
    let least = [
        ("crashes before the settings are saved", 2),
        ("crashes after the settings were saved", 2),
        (WAITING, 2),
        (WITHHELD, 500),
        (WITHHELD_IN_CHANGE, 5),
        (HELD, 500),
        ("reads by a lease", 100),
        ("changes of the members", 4),
    ];
    holds(restarted, 12, &least);
}

#[test]
fn a_lease_would_outlast_a_shorter_promise() {
    needs(Safeguard::ComparesPromises, restarted, "Lease");
    needs(Safeguard::OutwaitsPromise, restarted, "PromiseKept");
}
