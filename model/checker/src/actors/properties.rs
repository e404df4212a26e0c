//! What is checked of the actor model, in Stateright's terms: what always holds, and what happens
//! sometimes, so that nothing holds merely because nothing happened.

use quorate_spec::property::cluster::quorum_intersection;
use quorate_spec::property::reads::lease_exclusive;
use quorate_spec::{Body, EntryId, Envelope, Message, Node, RoleName, Term};
use quorate_testbed::rules::mutants::claim_named;
use quorate_testbed::server::{PRESENT, Server};
use stateright::Property;

use super::{ActorState, Actors, PACING, node_id};
use crate::server::Operation;
use crate::server::intern::Interned;
use crate::state_space::slice::Slice;

/// The properties of a slice. The last ones depend on features.
pub(super) fn properties(slice: &Slice) -> Vec<Property<Actors>> {
    let mut properties = common_properties();
    add_election_witnesses(slice, &mut properties);
    if slice.lease.is_some() {
        add_lease_properties(slice, &mut properties);
    }

    properties.retain(|it| claim_named(it.name).is_none_or(|claim| slice.claims.contains(claim)));
    properties
}

fn common_properties() -> Vec<Property<Actors>> {
    vec![
        Property::always("ElectionSafety", |_, state: &ActorState| {
            state.history.history.leaders.values().all(|leaders| leaders.len() <= 1)
        }),
        Property::always("QuorumIntersection", |model: &Actors, state| {
            let rules = &model.raft.silent.protocol.rules;
            quorum_intersection(rules, || Box::new(nodes(state)))
        }),
        Property::always("StateMachineSafety", |_, state| {
            nodes(state).all(|a| nodes(state).all(|b| agree_on_commits(a, b)))
        }),
        Property::always(EVERY_OTHER, |model, state| {
            model.raft.false_claims(&model.cluster(state)).is_empty()
        }),
        Property::sometimes("a leader of a later term commits", |_, state| {
            nodes(state).any(|node| {
                let committed = node.log().term_at(node.commit_index());
                node.is_leader() && node.current_term() > Term(1) && committed > Some(Term(1))
            })
        }),
    ]
}

/// Adds the situations that the slice's elections must reach.
fn add_election_witnesses(slice: &Slice, properties: &mut Vec<Property<Actors>>) {
    // While the first leader stays, two of three voters cannot both get a pre-vote.
    if slice.voters() > 2 && slice.election.check_quorum {
        properties.push(Property::sometimes("two candidates compete in one term", |_, state| {
            let candidates = || nodes(state).filter(|it| it.role().name() == RoleName::Candidate);
            candidates().any(|a| {
                candidates().any(|b| a.id() < b.id() && a.current_term() == b.current_term())
            })
        }));
    }

    // Of two voters only the leader itself could ask the other one, and no lease is left by then: such a
    // promise is forgotten.
    if slice.election.pre_vote && slice.election.stickiness && slice.voters() + slice.joiners > 2 {
        let name = "a promise refuses a pre-vote";
        properties.push(Property::sometimes(name, refuses_by_promise));
    }

    // A leader of two voters that never steps down lets nobody else be elected before the change.
    if !slice.changes.is_empty() && (slice.voters() > 2 || slice.election.check_quorum) {
        properties.push(Property::sometimes("both majorities elect a leader", |_, state| {
            nodes(state).any(is_elected_jointly)
        }));
    }
}

fn add_lease_properties(slice: &Slice, properties: &mut Vec<Property<Actors>>) {
    properties.push(Property::always("LeaseExclusive", |model, state: &ActorState| {
        let led = || state.history.history.leaders.keys().copied();
        lease_holders(model, state).all(|holder| lease_exclusive(holder, led()))
    }));

    if !slice.changes.is_empty() {
        properties.push(Property::sometimes(
            "a lease is held in a joint configuration",
            |model, state| {
                lease_holders(model, state).any(|it| it.log().configuration().is_joint())
            },
        ));
        properties.push(Property::sometimes(
            "a lease serves a read after the change",
            |model, state| {
                let target = model.raft.slice.changes.first().map(|members| members.target());
                lease_holders(model, state).any(|holder| holder.settled_members() == target)
            },
        ));
    }
}

/// The property that stands for every claim of the slice: `CLAIMS.md` has them one by one.
pub(super) const EVERY_OTHER: &str = "every other claim";

fn nodes(state: &ActorState) -> impl Iterator<Item = &Node> {
    state.actor_states.iter().map(|member| &member.server.node)
}

/// The servers that answer a read now by their lease alone.
fn lease_holders<'a>(
    model: &'a Actors,
    state: &'a ActorState,
) -> impl Iterator<Item = &'a Node> + 'a {
    let protocol = &model.raft.silent.protocol;
    nodes(state).filter(|node| protocol.read_view(node).lease_read(PRESENT).is_ok())
}

/// Whether the two servers have the same entries, as far as both know them to be committed.
fn agree_on_commits(a: &Node, b: &Node) -> bool {
    let both = a.commit_index().min(b.commit_index());
    let committed = |node: &Node| -> Vec<EntryId> {
        node.log().ids().take_while(|id| id.index <= both).collect()
    };
    committed(a) == committed(b)
}

/// Whether the server was elected while a joint configuration was in force: that of an earlier leader.
/// The claim JointQuorum says of each election that both majorities have voted for the winner.
fn is_elected_jointly(node: &Node) -> bool {
    let (at, configuration) = node.log().latest_configuration();
    node.is_leader()
        && configuration.is_joint()
        && node.log().term_at(at) < Some(node.current_term())
}

/// Whether a pre-vote is under way that its receiver refuses, and would grant without its promise.
fn refuses_by_promise(model: &Actors, state: &ActorState) -> bool {
    let grants = |server: Interned<Server>, request: Interned<Envelope>| {
        let outcome = model.raft.dry_run(server, Operation::Receive(request), PACING);
        let granted = |body: &Body| matches!(body, Body::PreVoteReply { granted: true, .. });
        outcome.sent.iter().any(|reply| granted(&reply.message.body))
    };

    let asks = |message: &Message| matches!(message.body, Body::PreVote { .. });
    state.network.iter_all().filter(|envelope| asks(envelope.msg)).any(|envelope| {
        let from = node_id(envelope.src);
        let to = node_id(envelope.dst);
        let request = Interned::new(Envelope { from, to, message: envelope.msg.clone() });

        let server = state.actor_states[to.0 as usize].server;
        let mut free = (*server).clone();
        free.node.forget_promise(PRESENT);
        !grants(server, request) && grants(Interned::new(free), request)
    })
}
