//! What a server must do in each step, beyond what safety forbids.
//!
//! A server that ignores a request, or renews a deadline for ever, breaks no rule of the proof. So
//! each duty says for one input or timer what has to happen, and that nothing else does. A duty is part
//! of the nearest claim. The functions count quorums on their own, and do not ask the rules. They read
//! logs and sets with the types of the specification.
//!
//! * `timers`: which events move each timer, and when the driver wakes.
//! * `requests`: a client's or operator's request has its effect, or a true refusal.
//! * `elections`, `follower`, `leader`: the answer to each message.
//! * `removal`: whom a leader sends to, and how a removed server finds out.
//! * `driver`: what the driver is told between steps.
//! * `polls`: what a request to a peer contains.
//! * `disk`: what counts as durable, and what a message waits for.
//! * `repair`: when a snapshot or its copy is due, and what the news of a commit does.

mod disk;
mod driver;
mod elections;
mod follower;
mod leader;
mod polls;
mod removal;
mod repair;
mod requests;
mod timers;

use quorate_spec::small::Set;
use quorate_spec::{
    AppendOutcome, Body, Configuration, Effects, Input, Message, Node, NodeId, Params, Protocol,
    Role, Rules,
};

pub(super) use polls::{NotingRoom, ObservedPoll, in_poll};
pub(super) use timers::at_start;

use super::state::{NOW, State};
pub(super) use crate::server::breach::Breaches;
use crate::server::breach::Duty;

/// A step that the server has taken at the present instant.
pub(super) struct ObservedStep<'a> {
    pub(super) params: &'a Params,
    /// The step's random number.
    pub(super) draw: u64,
    pub(super) before: &'a Node,
    pub(super) input: &'a Input,
    pub(super) after: &'a Node,
    pub(super) effects: &'a Effects,
}

/// The duties that this step neglects.
pub(super) fn in_step(step: &ObservedStep) -> Breaches {
    let mut breaches = Breaches::at(NOW);
    follower::stops(step, &mut breaches);
    if step.effects.fatal.is_none() {
        timers::in_step(step, &mut breaches);
        requests::in_step(step, &mut breaches);
        elections::in_step(step, &mut breaches);
        follower::in_step(step, &mut breaches);
        leader::in_step(step, &mut breaches);
        removal::in_step(step, &mut breaches);
        disk::in_step(step, &mut breaches);
        repair::in_step(step, &mut breaches);
    }
    breaches
}

/// The duties that the server neglects between two steps.
pub(super) fn at_rest(protocol: &Protocol<impl Rules>, state: &State) -> Breaches {
    let mut breaches = Breaches::at(NOW);
    timers::at_rest(protocol, &state.node, &mut breaches);
    elections::at_rest(&state.node, &mut breaches);
    leader::at_rest(&state.node, &mut breaches);
    driver::at_rest(protocol, &state.node, &mut breaches);
    disk::at_rest(state, &mut breaches);
    breaches
}

impl ObservedStep<'_> {
    /// The message for this server, and its sender. A server without its snapshot ignores a TimeoutNow.
    fn message(&self) -> Option<(NodeId, &Message)> {
        let envelope = self.input.received()?;
        let is_ignored = repair::lacks_snapshot(self) && envelope.message.body == Body::TimeoutNow;
        (envelope.to == self.before.id() && !is_ignored)
            .then_some((envelope.from, &envelope.message))
    }

    /// The request of a leader that the server has to follow, and its sender.
    fn leader_request(&self) -> Option<(NodeId, &Message)> {
        self.message().filter(|(_, Message { term, body, .. })| {
            let current = self.before.current_term();
            matches!(body, Body::AppendEntries { .. } | Body::InstallSnapshot { .. })
                && (*term > current || (*term == current && !self.before.is_leader()))
        })
    }

    /// Whether the driver believes that the very leader is gone that the server follows.
    pub(super) fn loses_leader(&self) -> bool {
        let Input::LeaderLost { leader, term } = *self.input else { return false };
        *self.before.role() == Role::Follower { leader: Some(leader) }
            && self.before.current_term() == term
    }

    /// The answer that this peer gives the leader of its term.
    fn answer_of(&self, peer: NodeId) -> Option<(&Message, AppendOutcome)> {
        let (from, message) = self.message()?;
        let Body::AppendEntriesReply(outcome) = message.body else { return None };
        (from == peer && message.term == self.before.current_term()).then_some((message, outcome))
    }

    fn sent(&self) -> impl Iterator<Item = &Body> {
        self.effects.send.iter().map(|sent| &sent.message.body)
    }

    pub(super) fn grants_vote(&self) -> bool {
        self.sent().any(|body| *body == Body::RequestVoteReply { granted: true })
    }

    /// Whether the server begins a round of votes or pre-votes.
    fn campaigns(&self) -> bool {
        let [before, after] =
            [self.before, self.after].map(|node| node.campaign().map(|it| it.round));
        after.is_some() && before != after
    }
}

/// Whether the servers that satisfy `has` are a majority of each half.
fn is_quorum(configuration: &Configuration, has: impl Fn(NodeId) -> bool) -> bool {
    let majority = |half: &Set<NodeId>| {
        half.is_empty() || 2 * half.iter().filter(|id| has(**id)).count() > half.len()
    };
    majority(&configuration.voters) && majority(&configuration.outgoing)
}

/// The largest value that a quorum has reached. The server's own value is `own`.
fn quorum_value<T: Ord + Copy>(node: &Node, own: T, of_peer: impl Fn(NodeId) -> T) -> Option<T> {
    let configuration = node.log().configuration();
    let value = |id: NodeId| if id == node.id() { own } else { of_peer(id) };
    let values = configuration.voters.iter().chain(&configuration.outgoing).map(|id| value(*id));
    values.filter(|least| is_quorum(configuration, |id| value(id) >= *least)).max()
}

/// Whether the server has committed an entry of its term.
fn has_committed(node: &Node) -> bool {
    node.log().term_at(node.commit_index()) == Some(node.current_term())
}
