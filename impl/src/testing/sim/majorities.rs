//! Runs in which an operator stops, starts, cuts off and replaces nodes at random. After each action, a connected
//! majority with its data must commit while all other nodes stay down. No disk goes back in time, so no node may
//! be called an old copy.

use std::sync::Arc;

use quorate_spec::{Index, NodeId, Rules};
use tokio::time::{Instant, sleep, timeout};

use self::OperatorAction::*;
use super::at_rest::{holds, is_list, plan};
use super::dice::Dice;
use super::journal::Journal;
use super::plan::{E, FaultScenario, Plan};
use super::server::SimServer;
use super::stores::SimStores;
use super::world::SimWorld;
use super::{clients, faults, operations, run_scene};
use crate::client::member_change::{MemberChange, MemberError};
use crate::driver::control::Control;
use crate::runtime::safeguards::{REMOVED, Safeguard};

const ACTIONS: u64 = 60;

/// The election timeouts after which a majority counts as stuck. A failed snapshot costs up to 32 of them.
const PATIENCE: u32 = 150;

#[derive(Clone, Copy, PartialEq)]
enum OperatorAction {
    Write,
    Snapshots,
    Stop,
    Restart,
    /// Stops one node, and starts another one.
    Swap,
    StopAll,
    CutOrHeal,
    FailSnapshot,
    BootEmptied,
    Replace,
    /// Removes any member, as with a mistyped id. If that works, the member is added again.
    Remove,
    Start,
}

struct Operator<'a> {
    /// Whether writes and snapshots come between all actions, so that a stopped node soon lags.
    is_busy: bool,
    world: &'a SimWorld,
    stores: SimStores,
    dice: Dice,
    cut_off: Option<NodeId>,
    /// The server that has booted without its volume.
    emptied: Option<NodeId>,
    /// The server that has yet to join.
    spare: Option<NodeId>,
}

fn operated(seed: u64, founders: u64, is_durable: bool, is_busy: bool) -> Journal {
    let (servers, faults) = (founders + 1, FaultScenario::Operations);
    let plan = Plan {
        servers,
        founders: Some(founders),
        faults,
        timeouts_differ: seed % 3 == 2,
        ..plan(seed)
    };
    let stores = SimStores::new(is_durable);
    run_scene(plan, stores.clone(), async |world| {
        let (dice, spare) = (Dice::new(seed, 8), NodeId(servers));
        let mut operator = Operator {
            is_busy,
            world,
            stores,
            dice,
            cut_off: None,
            emptied: None,
            spare: Some(spare),
        };
        sleep(E / 10).await;
        operator.stop(spare).await;
        tokio::spawn(operations::connect(Arc::clone(world)));
        for number in 0..ACTIONS {
            operator.expect_progress().await;
            operator.act(number).await;
        }
        operator.emptied.iter().for_each(|id| world.connections.stop(*id));
        operator.stores.stop_failing();
        faults::end(world);
        clients::settle(world).await;
        clients::compare(world);
    })
}

impl Operator<'_> {
    async fn act(&mut self, number: u64) {
        let (world, members) = (self.world, operations::members(self.world));
        let (up, down): (Vec<_>, Vec<_>) =
            members.iter().partition(|id| world.handle(**id).is_some());
        let [up, down] =
            [up, down].map(|ids: Vec<NodeId>| (!ids.is_empty()).then(|| self.dice.one_of(&ids)));
        // So a run spends little time without a majority.
        let has_majority = self.connected().len() * 2 > members.len();
        let action = if has_majority || self.dice.chance(30) { self.draw() } else { Start };
        if self.is_busy && self.dice.chance(50) {
            self.take_snapshots().await;
        }
        if let Some(id) = up.filter(|_| self.is_busy && has_majority && self.dice.chance(60)) {
            clients::write_at(world, id, number.to_string()).await;
        }
        match (action, up, down) {
            (Write, Some(id), _) => clients::write_at(world, id, number.to_string()).await,
            (Snapshots, ..) => self.take_snapshots().await,
            (Stop, Some(id), _) => self.stop(id).await,
            (Restart | Swap, Some(id), other) => {
                self.stop(id).await;
                self.start(other.filter(|_| action == Swap).unwrap_or(id)).await;
            }
            (StopAll, ..) => {
                for id in self.connected() {
                    self.stop(id).await;
                }
            }
            (CutOrHeal, id, _) | (Start, id, None) => {
                world.network.heal();
                self.cut_off = id.filter(|_| self.cut_off.is_none());
                self.cut_off.iter().for_each(|id| world.network.isolate(*id));
                world.say(|| format!("cut off: {:?}", self.cut_off));
            }
            (FailSnapshot, Some(id), _) => self.stores.fail_next_snapshot(id),
            (BootEmptied, _, Some(id)) if self.emptied.is_none() => {
                world.connections.start_emptied(id, world.plan.ids());
                world.count("servers that booted without their volume");
                self.emptied = Some(id);
            }
            (Replace, Some(id), _) => self.replace(id).await,
            (Remove, Some(id), _) if has_majority => self.remove_any(id).await,
            (_, _, Some(id)) => self.start(id).await,
            _ => {}
        }
    }

    fn draw(&mut self) -> OperatorAction {
        let frequent = match self.is_busy {
            true => [(Stop, 4), (Swap, 5), (Restart, 3), (StopAll, 2)],
            false => [(Write, 4), (Snapshots, 3), (Stop, 4), (Restart, 3)],
        };
        let rare = [
            (CutOrHeal, 2),
            (FailSnapshot, 1),
            (BootEmptied, 1),
            (Replace, 1),
            (Remove, 1),
            (Start, 1),
        ];
        let all =
            frequent.into_iter().chain(rare).flat_map(|(action, weight)| vec![action; weight]);
        self.dice.one_of(&all.collect::<Vec<_>>())
    }

    async fn take_snapshots(&mut self) {
        for (node, _) in self.world.plan.ids().filter_map(|id| self.world.handle(id)) {
            let applied = node.vitals().now().applied;
            let is_new = !self.world.lock().servers[&node.id()].disk.has_state(applied);
            if is_new && self.dice.chance(70) {
                // `Handle::snapshot` would wait for a leader first, which may be down.
                let _ = timeout(E, node.request(Control::Snapshot)).await;
            }
        }
    }

    fn keep_down_until(&self, id: NodeId, until: Instant) {
        self.world.lock().servers.entry(id).and_modify(|server| server.down_until = until);
    }

    async fn stop(&mut self, id: NodeId) {
        self.keep_down_until(id, Instant::now() + E * 1_000_000);
        if let Some((node, _)) = self.world.handle(id).filter(|_| self.dice.chance(70)) {
            let _ = node.control.send(Control::Shutdown).await;
            sleep(E / 2).await;
        }
        self.world.lose_power(id);
    }

    async fn start(&mut self, id: NodeId) {
        if self.emptied.take_if(|emptied| *emptied == id).is_some() {
            self.world.connections.stop(id);
        }
        let is_down = self.world.handle(id).is_none();
        if self.dice.chance(30) && is_down && self.may_lose_snapshot(id) {
            self.world.lock().servers[&id].disk.lose_snapshot(is_list, true);
            self.stores.lose(id);
            self.world.count("snapshots lost");
            self.world.say(|| format!("{id} loses its snapshot"));
        }
        self.keep_down_until(id, Instant::now());
        while self.world.handle(id).is_none() {
            sleep(E / 10).await;
        }
    }

    /// Only one snapshot is lost at a time, so the cluster keeps its data.
    fn may_lose_snapshot(&self, id: NodeId) -> bool {
        let state = self.world.lock();
        let base = |server: &SimServer| server.disk.durable().log.base().index;
        base(&state.servers[&id]) > Index::ZERO
            && state.servers.values().all(|it| it.disk.harmed_up_to() < Some(base(it)))
    }

    /// The spare server takes the place of this one.
    async fn replace(&mut self, old: NodeId) {
        let Some(new) = self.spare.take_if(|_| self.cut_off.is_none()) else { return };
        self.start(new).await;
        let change =
            MemberChange::new().add_voter(new, self.world.connections.address(new)).remove(old);
        let Some((node, _)) = self.world.handle(old) else { return };
        if let Ok(Ok(_)) = timeout(E * 60, node.change(&change)).await {
            self.world.count("changes of the members");
        }
    }

    /// No command may take the majority away, and none that keeps it may be refused.
    async fn remove_any(&mut self, at: NodeId) {
        let world = self.world;
        let members = Vec::from_iter(operations::members(world));
        let connected = self.connected();
        let old = self.dice.one_of(&members);
        let Some((node, _)) = world.handle(at) else { return };
        if old == at || !connected.contains(&at) || self.has_committed() != Some(true) {
            return;
        }
        let staying = connected.iter().filter(|id| **id != old).count();
        let keeps_majority = staying * 2 >= members.len();
        let outcome = timeout(E * 60, node.change(&MemberChange::new().remove(old))).await;
        let is_refused = matches!(outcome, Ok(Err(MemberError::Refused(_))));
        world.require(!keeps_majority || !is_refused, || format!("a healthy change: {outcome:?}"));
        self.expect_progress().await;
        world.require(self.has_committed().is_some(), || {
            format!("the removal of {old} has stopped the majority {connected:?}")
        });
        if is_refused {
            world.count("removals that were refused");
        }
        if !operations::members(world).contains(&old) {
            world.count("removals that were made");
            world.network.heal();
            self.cut_off = None;
            self.start(old).await;
            let back = MemberChange::new().add_voter(old, world.connections.address(old));
            let _ = timeout(E * 60, node.change(&back)).await;
        }
    }

    fn connected(&self) -> Vec<NodeId> {
        let is_connected =
            |id: &NodeId| self.world.handle(*id).is_some() && self.cut_off != Some(*id);
        operations::members(self.world).into_iter().filter(is_connected).collect()
    }

    async fn expect_progress(&self) {
        let (world, began) = (self.world, Instant::now());
        // A leader keeps its log for a silent follower for one election timeout.
        sleep(E + E / 2).await;
        while self.has_committed() == Some(false) && began.elapsed() < E * PATIENCE {
            self.check_admissions();
            sleep(E / 2).await;
        }
        self.check_admissions();
        let (connected, outcome) = (self.connected(), self.has_committed());
        world.require(outcome != Some(false), || format!("the majority {connected:?} is stuck"));
        if outcome.is_some() && connected.len() < operations::members(world).len() {
            world.count("majorities that went on alone");
        }
    }

    /// Whether all connected members have committed a leader's whole log. `None` without a majority that has the data.
    fn has_committed(&self) -> Option<bool> {
        let (ids, state) = (self.connected(), self.world.lock());
        let servers = || ids.iter().map(|id| &state.servers[id]);
        let is_majority = |it: &SimServer| {
            let members = it.node.log().configuration();
            it.protocol.rules.is_commit_quorum(members, &|id| ids.contains(&id))
        };
        let is_whole =
            |it: &SimServer| it.handle.as_ref().is_some_and(|it| !it.has_lost_snapshot());
        let has_data = |it: &SimServer| {
            is_whole(it) && servers().all(|other| it.node.log().covers(other.node.log().base()))
        };
        let end = servers().find(|it| it.node.is_leader()).map(|it| it.node.log().last().index);
        let has_all = |it: &SimServer| Some(it.node.commit_index()) == end && is_whole(it);
        (servers().all(is_majority) && servers().any(has_data)).then(|| servers().all(has_all))
    }

    fn check_admissions(&self) {
        let world = self.world;
        for (node, _) in world.plan.ids().filter_map(|id| world.handle(id)) {
            let (id, accused) = (node.id(), node.old_copies());
            world.require(accused.is_empty(), || {
                format!("{id} calls the healthy {accused:?} an old copy")
            });
            let counts = |emptied| {
                node.shared.members.contains(emptied) && world.connections.is_open(emptied, id)
            };
            world.require(!self.emptied.is_some_and(counts), || {
                format!("{id} accepts an emptied member")
            });
        }
    }
}

#[test]
fn a_connected_majority_commits_and_no_healthy_node_is_refused() {
    let run = |seed| operated(seed, 3 + 2 * (seed & 1), seed & 2 > 0, seed & 4 > 0);
    let least = [
        ("majorities that went on alone", 200),
        ("snapshots installed", 25),
        ("snapshots lost", 20),
        ("snapshots that failed", 8),
        ("changes of the members", 4),
        ("removals that were made", 4),
        ("removals that were refused", 1),
        ("servers that booted without their volume", 8),
    ];
    holds(run, 24, &least);
}

/// Searches for a run that fails in this way without the safeguard, and repeats that run with the safeguard.
pub(super) fn needs(safeguard: Safeguard, run: fn(u64) -> Journal, why: &str) {
    REMOVED.set(Some(safeguard));
    let found = (0..400).find(|seed| run(*seed).wrong.iter().any(|it| it.contains(why)));
    REMOVED.set(None);
    let seed = found.unwrap_or_else(|| panic!("nothing is wrong without {safeguard:?}"));
    println!("seed {seed} needs {safeguard:?}");
    assert_eq!(run(seed).wrong, Vec::<String>::new(), "seed {seed}");
}

#[test]
fn a_snapshot_that_overtook_the_introduction_would_accuse_a_healthy_node() {
    needs(
        Safeguard::IntroducesBeforeSnapshots,
        |seed| operated(seed, 3, false, false),
        "an old copy",
    );
}

#[test]
fn a_new_member_that_trusted_its_first_meeting_would_accept_an_emptied_node() {
    needs(
        Safeguard::AdoptsDirectories,
        |seed| operated(seed, 3, false, false),
        "an emptied member",
    );
}

#[test]
fn a_durable_leader_whose_snapshot_needed_a_commit_would_be_stuck() {
    needs(Safeguard::RepeatsSnapshots, |seed| operated(seed, 3, true, true), "is stuck");
    needs(Safeguard::TellsKnownCommit, |seed| operated(seed, 3, true, true), "is stuck");
}

#[test]
fn a_repaired_leader_whose_snapshot_needed_a_commit_would_be_stuck() {
    needs(Safeguard::TellsKnownCommit, |seed| operated(seed, 5, false, true), "is stuck");
}

#[test]
fn a_change_that_asked_nobody_would_stop_a_majority() {
    let run = |seed| operated(seed, 3, false, false);
    needs(Safeguard::ChecksNewQuorum, run, "has stopped the majority");
}
