//! Rounds of pre-votes (thesis §9.6): the steps `poll`, `pre_vote` and `tally`, on which the theorem
//! NonDisruption rests. The step `resign` has no guard: a leader takes it when it stops leading.

use super::{Broken, require};
use crate::effects::{Effects, Input, Outgoing};
use crate::message::{Body, Envelope};
use crate::node::Node;
use crate::params::Params;
use crate::property::membership::has_both_majorities;
use crate::role::{Campaign, Role};
use crate::types::{Instant, NodeId};

/// Whether this step treats pre-votes as the abstract machine does while `polling` holds.
pub(super) fn refines(
    params: &Params,
    now: Instant,
    before: &Node,
    input: &Input,
    after: &Node,
    effects: &Effects,
) -> Result<(), Broken> {
    if !params.pre_vote {
        return Ok(());
    }

    let received = input.received();
    let body = received.map(|envelope| &envelope.message.body);
    if matches!(body, Some(Body::PreVote { .. } | Body::RemovalInquiry)) {
        // The request is the step `pre_vote` or no step. Neither changes a term or a promise.
        require("adopts_term", before.current_term() == after.current_term())?;
        require("promise_on_pre_vote", before.promised_until() == after.promised_until())?;
    }

    for sent in &effects.send {
        if matches!(sent.message.body, Body::PreVoteReply { granted: true, .. }) {
            require("counts_pre_vote", received.is_some_and(|request| answers(sent, request)))?;
            may_grant(params, now, before)?;
        }
    }

    let has_backed = |id: NodeId| has_backed(before, received, id);
    if let Some(round) = round_of(after) {
        let goes_on = round_of(before).is_some_and(|it| it.round == round.round)
            && before.current_term() == after.current_term()
            && before.log().last() == after.log().last();
        // A round has the instant of its beginning as its name, so no earlier grant has that name.
        let begins = round.round == now && round.granted.is_empty();
        let counts = || goes_on && round.granted.iter().all(|id| has_backed(*id));
        return require("counts_pre_vote", begins || counts());
    }

    let campaigns =
        after.current_term() != before.current_term() && after.voted_for() == Some(after.id());
    if !campaigns || body == Some(&Body::TimeoutNow) {
        return Ok(());
    }

    // The server grants its own pre-vote when it counts. A single voter polls in the same step.
    may_grant(params, now, before)?;
    let backs = |id: NodeId| id == before.id() || has_backed(id);
    require("tally_pre_votes", has_both_majorities(before.log().configuration(), backs))
}

/// A request for a pre-vote names a round that has begun.
pub(super) fn may_ask(sender: &Node, request: &Outgoing) -> Result<(), Broken> {
    let Body::PreVote { round, .. } = &request.message.body else { return Ok(()) };
    let is_present = request.message.term == sender.current_term()
        && round_of(sender).is_some_and(|it| it.round == *round);
    require("counts_pre_vote", is_present)
}

/// The guards of the step `pre_vote`. Without the promise, `polling` is false and they do not apply.
fn may_grant(params: &Params, now: Instant, voter: &Node) -> Result<(), Broken> {
    require("leader_may_vote", !params.stickiness || !voter.is_leader())?;
    require("promise_permits_pre_vote", !params.stickiness || now >= voter.promised_until())
}

/// Whether the grant goes to the server that asked, and names the term and round of its request.
fn answers(grant: &Outgoing, request: &Envelope) -> bool {
    let Body::PreVoteReply { asked_in, round, .. } = grant.message.body else { return false };
    matches!(request.message.body, Body::PreVote { round: asked, .. } if asked == round)
        && (grant.to, asked_in) == (request.from, request.message.term)
}

/// Whether `voter` has granted a pre-vote to the server's round, earlier or by this message.
fn has_backed(server: &Node, received: Option<&Envelope>, voter: NodeId) -> bool {
    let Some(Campaign { round, granted, .. }) = round_of(server) else { return false };
    let grant =
        Body::PreVoteReply { asked_in: server.current_term(), round: *round, granted: true };
    granted.contains(&voter)
        || received.is_some_and(|it| it.from == voter && it.message.body == grant)
}

fn round_of(node: &Node) -> Option<&Campaign> {
    if let Role::PreCandidate(round) = node.role() { Some(round) } else { None }
}
