//! Checks that the comparison of the replicas runs, and accuses no healthy node.

use std::time::Duration;

use quorate_spec::{Index, NodeId};
use tokio::time::{Instant, sleep};

use super::operations::members;
use super::plan::FaultScenario;
use super::world::SimWorld;
use crate::client::handle::Handle;

/// Fails a run at its end. Where the machines do differ, another check says more about that.
pub(super) const ACCUSED: &str = "verdicts against a node";

/// Counts the comparisons and the verdicts of one life of a node. Never returns.
pub(super) async fn watch(world: &SimWorld, node: &Handle, life: u64) {
    let mut changes = node.shared.comparison.standing.subscribe();
    let mut compared = Index::ZERO;

    while changes.changed().await.is_ok() && world.is_live(node.id(), life) {
        let status = node.comparison();
        if status.compared > std::mem::replace(&mut compared, status.compared) {
            world.count("states compared");
        }
        if !status.differing.is_empty() {
            world.count(ACCUSED);
            world.say(|| format!("{} finds that {:?} differ", node.id(), status.differing));
        }
    }
    std::future::pending().await
}

/// After random faults, each member must compare a state that has the last command.
pub(super) async fn finish(world: &SimWorld) {
    if !matches!(world.plan.faults, FaultScenario::All | FaultScenario::Operations) {
        return;
    }

    let is_compared = |id: &NodeId| {
        let tape = world.lock().servers[id].tape.clone();
        let last = tape.with(|all| all.last().map_or(Index::ZERO, |(entry, _)| entry.index));
        world.handle(*id).is_some_and(|(node, _)| node.comparison().compared > last)
    };

    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(20) {
        let members = members(world);
        if members.len() < 2 || members.iter().all(is_compared) {
            return;
        }
        sleep(Duration::from_millis(50)).await;
    }
    world.require(false, || "the members do not compare their last state".to_owned());
}
