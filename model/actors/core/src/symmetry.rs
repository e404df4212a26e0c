//! A reduction: states that differ only in the names of servers count as one.
//!
//! Stateright only hashes a state's *class*, and goes on from the state itself. So each run is a real
//! one. But it judges only the first state that it meets of each class. So the reduction trusts that
//! no rule and no condition prefers a server for its name, and stays off for a user's code.
//! `vetted.rs` notices an edit of the project's own conditions.

use std::hash::Hash;
use std::sync::Arc;

use quorate_spec::{NodeId, Rename};
use quorate_symbolic::{Slots, Table};
use smallvec::SmallVec;
use stateright::actor::Envelope;
use xxhash_rust::xxh3::Xxh3Default;

use crate::actor::node_id;
use crate::origin::is_original;
use crate::vetted::is_vetted;
use crate::{Group, Msg, RaftActor, RaftModel, Scenario, Server};

/// Whether [a search](crate::search::Search) of this model counts states that differ only in the
/// names of servers as one.
///
/// It does not if the model has a user's code: a property, a witness, a boundary, or the rules of
/// [`model_of`](crate::model_of). An edit of a built-in condition counts as such code. Nor does a walk, the symbolic search, or a model that you have changed in another way,
/// apart from removing properties.
pub fn uses_symmetry(model: &RaftModel) -> bool {
    let are_vetted = model.properties.iter().all(|it| is_vetted(it.name));
    are_vetted && is_original(model) && !model.cfg.is_sampled() && !model.cfg.is_symbolic()
}

/// The new name of each server.
#[derive(Clone)]
struct Renaming(Vec<NodeId>);

/// Gives each state of one table its class.
pub(crate) struct Symmetry {
    renamings: Vec<Renaming>,
    /// For each local state and each message of the table, its hash under each renaming.
    servers: Slots<Vec<u128>>,
    messages: Slots<Vec<u128>>,
}

impl Symmetry {
    pub(crate) fn of(scenario: &Scenario) -> Symmetry {
        let renamings = renamings(scenario);
        Symmetry { renamings, servers: Slots::default(), messages: Slots::default() }
    }

    /// Hashes the state under each renaming, by adding the hashes of its parts, and returns the smallest.
    ///
    /// The class leaves out what no step and none of our conditions reads: who has crashed, where a read
    /// began, and which message Stateright's duplicating network has delivered last.
    pub(crate) fn class(&self, table: &Table<RaftActor>, locals: &[u32], messages: &[u32]) -> u128 {
        let mut parts = SmallVec::<&[u128], 8>::new();
        for &local in locals {
            let hashes = || self.hashes(|it| it.hash_of_server(table.state(local)));
            parts.push(self.servers.slot(local).get_or_init(hashes));
        }
        for &message in messages {
            let hashes = || self.hashes(|it| it.hash_of_message(table.message(message)));
            parts.push(self.messages.slot(message).get_or_init(hashes));
        }

        let sum = |position| parts.iter().map(|it| it[position]).fold(0, u128::wrapping_add);
        (0..self.renamings.len()).map(sum).min().expect("the servers may keep their names")
    }

    fn hashes(&self, hash: impl Fn(&Renaming) -> u128) -> Vec<u128> {
        self.renamings.iter().map(hash).collect()
    }
}

/// Each renaming in which only servers that the scenario treats alike swap their names.
fn renamings(scenario: &Scenario) -> Vec<Renaming> {
    let Scenario { servers, voters, learners, new_voters, new_learners, .. } = *scenario;
    let leaders = Group::first(scenario.led.into());
    let new_voters = new_voters.unwrap_or(voters);
    let rivals = scenario.may_campaign.unwrap_or(servers);
    let others = scenario.other_params.map_or(Group::default(), |(servers, _)| servers);

    // n0 has the timers of a leader, even if it may not campaign.
    let senders = rivals.with(NodeId(0));
    let groups = [voters, learners, new_voters, new_learners, rivals, senders, leaders, others];

    // A request may name just one of two like servers, and no configuration in a message is renamed.
    let are_alike = |a: NodeId, b: NodeId| {
        a == b || (!scenario.allows_any_voters() && groups.iter().all(|it| it.has(a) == it.has(b)))
    };

    let mut all = vec![Renaming(Vec::new())];
    for old in servers.ids() {
        let mut longer = Vec::new();
        for Renaming(taken) in &all {
            let free = servers.ids().filter(|new| are_alike(old, *new) && !taken.contains(new));
            longer.extend(free.map(|new| Renaming([&taken[..], &[new]].concat())));
        }
        all = longer;
    }
    all
}

impl Renaming {
    fn new_name(&self, id: NodeId) -> NodeId {
        self.0.get(id.0 as usize).copied().unwrap_or(id)
    }

    /// Quorums, and the bodies of messages, name only the scenario's groups. No renaming changes those.
    fn hash_of_message(&self, Envelope { src, dst, msg }: &Envelope<Msg>) -> u128 {
        hash(&(self.new_name(node_id(*src)), self.new_name(node_id(*dst)), msg))
    }

    /// Each crash or read adds a constant to the hash, so it does not matter which server counted it.
    fn hash_of_server(&self, server: &Server) -> u128 {
        let crashes = hash(&"crash").wrapping_mul(server.past.crashes.into());
        let reads = hash(&"read").wrapping_mul(server.past.reads.into());
        hash(&self.renamed(server)).wrapping_add(crashes).wrapping_add(reads)
    }

    fn renamed(&self, server: &Server) -> Server {
        let new_name = |id| self.new_name(id);

        let mut server = server.clone();
        server.node.rename(&new_name);
        server.view.leader.rename(&new_name);
        Arc::make_mut(&mut server.disk).rename(&new_name);
        server.past.backers = Group::of(server.past.backers.ids().map(new_name));
        server.past.crashes = 0;
        server.past.reads = 0;

        for pending in &mut server.writes {
            pending.write.rename(&new_name);
        }
        for (receiver, _) in server.gate.items_mut() {
            receiver.rename(&new_name);
        }
        // The network forgets the order in which messages leave the gate.
        server.gate.sort();
        server
    }
}

fn hash(value: &impl Hash) -> u128 {
    let mut hasher = Xxh3Default::new();
    value.hash(&mut hasher);
    hasher.digest128()
}
