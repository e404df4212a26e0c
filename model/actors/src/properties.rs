//! What must hold in every state, and what some state must show.

use quorate_spec::{Configuration, NodeId, Rules};
use stateright::Property;

use crate::actor::Raft;
use crate::{RaftModel, SERVERS, Server, State, pairs, servers};

/// Every scenario checks all of these.
pub(crate) fn safety() -> Vec<Property<RaftModel>> {
    vec![
        Property::always("ElectionSafety", election_safety),
        Property::always("QuorumIntersection", quorum_intersection),
        Property::always("LeaseExclusive", lease_exclusive),
        Property::always("NonDisruption", non_disruption),
        Property::always("NoFatalError", |_, state| servers(state).all(|s| !s.past.fatal)),
    ]
}

/// No two servers ever lead the same term, not even one after the other.
fn election_safety(_: &RaftModel, state: &State) -> bool {
    pairs(state).all(|(a, b)| a.past.led.is_disjoint(&b.past.led))
}

/// If two servers have logs that could win an election, their quorums overlap. No split of the
/// cluster lets one side elect the first, while the other side elects the second or commits for it.
fn quorum_intersection(model: &RaftModel, state: &State) -> bool {
    let rules = raft(model).rules;
    let could_win = |candidate: &Server| {
        let would_vote = |id| server(state, id).node.log().last() <= candidate.node.log().last();
        rules.is_election_quorum(members(model, candidate), &would_vote)
    };
    pairs(state).filter(|(a, b)| could_win(a) && could_win(b)).all(|(a, b)| {
        let (a, b) = (members(model, a), members(model, b));
        !(0..1 << SERVERS.len()).any(|split| {
            let left = |id: NodeId| (split >> id.0) & 1 == 1;
            let right = |id| !left(id);
            rules.is_election_quorum(a, &left)
                && (rules.is_election_quorum(b, &right) || rules.is_commit_quorum(b, &right))
        })
    })
}

/// While a server holds a lease by its own clock, no other server has led its term or a later one.
fn lease_exclusive(model: &RaftModel, state: &State) -> bool {
    !pairs(state).any(|(holder, rival)| {
        rival.past.led.last() >= Some(&holder.node.current_term()) && has_lease(model, holder)
    })
}

/// No higher term deposes the first leader, n0, if majorities of the old and the new voters have heard
/// it all along. Hearing it now is not enough: a pre-vote from an earlier silence can arrive late.
fn non_disruption(model: &RaftModel, state: &State) -> bool {
    let hears = |id: &&NodeId| id.0 == 0 || server(state, **id).past.heard.is_some();
    let most_hear = |voters: &[NodeId]| 2 * voters.iter().filter(hears).count() > voters.len();
    let is_heard = most_hear(model.cfg.voters) && most_hear(model.cfg.new_voters);
    !(model.cfg.led && is_heard && server(state, NodeId(0)).past.deposed)
}

/// A *witness* shows that the bounds leave room for an event. Each scenario names those that it needs.
pub(crate) fn witnesses() -> Vec<Property<RaftModel>> {
    vec![
        // Two servers have led, each in its own term.
        Property::sometimes("LeaderChanged", |_, state| {
            servers(state).filter(|s| !s.past.led.is_empty()).count() > 1
        }),
        Property::sometimes("LeaderDeposed", |_, state| servers(state).any(|s| s.past.deposed)),
        // A restarted server has waited until it may vote again.
        Property::sometimes("RestartedVoter", |_, state| {
            servers(state).any(|s| s.past.restarted && s.node.promised_until() <= s.now)
        }),
        Property::sometimes("LeaseWhileJoint", |model, state| {
            servers(state).any(|s| members(model, s).is_joint() && has_lease(model, s))
        }),
        Property::sometimes("ElectedWhileJoint", |_, state| {
            servers(state).filter(|s| s.node.is_leader()).any(|s| {
                let (index, members) = s.node.log().latest_configuration();
                members.is_joint() && s.node.log().term_at(index) < Some(s.node.current_term())
            })
        }),
        Property::sometimes("ChangeCompleted", |model: &RaftModel, state| {
            let mut settled = servers(state).filter_map(|s| s.node.settled_members());
            model.cfg.changes_voters() && settled.any(|members| members == model.cfg.target())
        }),
    ]
}

/// Whether the server would answer a read now, without a message to any peer.
fn has_lease(model: &RaftModel, server: &Server) -> bool {
    raft(model).read_view(&server.node).lease_read(server.now).is_ok()
}

fn members<'a>(model: &RaftModel, server: &'a Server) -> &'a Configuration {
    raft(model).configuration(&server.node)
}

fn server(state: &State, id: NodeId) -> &Server {
    &state.actor_states[id.0 as usize]
}

fn raft(model: &RaftModel) -> &Raft {
    &model.actors[0].raft
}
