//! The promise not to vote, handovers and leases (thesis §6.4.1): the guards of the abstract machine
//! that concern time. Each needs only the server's own clock.
//!
//! The machine knows when a promise began, and the code knows when it ends. These checks keep
//! `promised_until` at or after the machine's `release(n, promise(n))`. Without stickiness, a promise
//! has the length 0 and forbids nothing. They keep `leased_until` at or after the end of a promise that
//! began with any timed request that the server has answered, so `lose_leader` may go back that far.

use super::{Broken, polls, require};
use crate::effects::{Effects, Input, Outgoing};
use crate::message::{Body, Envelope, Kind, Stamp};
use crate::node::Node;
use crate::params::{Lease, Params};
use crate::property::membership::has_both_majorities;
use crate::property::step::promise_kept;
use crate::read_view::ReadView;
use crate::role::Role;
use crate::types::{Instant, NodeId};

/// The guards about time of the steps `raise_term`, `vote`, `campaign`, `take_over`, `hear`,
/// `lose_leader` and `hand_over`.
pub(super) fn refines(
    params: &Params,
    now: Instant,
    before: &Node,
    input: &Input,
    after: &Node,
    effects: &Effects,
) -> Result<(), Broken> {
    let received = input.received();
    let is_loss = matches!(input, Input::LeaderLost { .. });
    let keeps = if is_loss { "promise_on_leader_lost" } else { "promise_on_term_change" };
    require(keeps, promise_kept(before, Some(input), after))?;
    votes(!params.stickiness || now >= before.promised_until(), before, received, after)?;

    let same_term = before.current_term() == after.current_term();
    let forgets = has_told(before) && same_term && after.is_leader() && !has_told(after);
    require("lease_survives", !forgets)?;

    for sent in &effects.send {
        let kind = sent.message.body.kind();
        if matches!(kind, Kind::AppendAccepted | Kind::AppendConflict) {
            require("confirms", received.is_some_and(|request| answers(sent, request)))?;
            require("promise_on_contact", lasts(params, now, after.promised_until()))?;
            let is_timed = sent.message.stamp.sent.is_some();
            require("lease_may_rest_on", !is_timed || lasts(params, now, after.leased_until()))?;
        }

        // A leader that is removed hands over in the step in which it steps down.
        let steps_down = before.is_leader() && same_term && !after.is_leader();
        if !(kind == Kind::TimeoutNow && steps_down) {
            may_request(now, after, sent)?;
        }
    }
    Ok(())
}

/// A vote, for another server or for itself, needs the end of the promise or a handover.
fn votes(
    is_free: bool,
    before: &Node,
    received: Option<&Envelope>,
    after: &Node,
) -> Result<(), Broken> {
    let body = received.map(|envelope| &envelope.message.body);
    let vote = after.voted_for().filter(|_| after.hard_state() != before.hard_state());
    if vote != Some(after.id()) {
        let for_heir = matches!(body, Some(Body::RequestVote { handover: true, .. }));
        require("promise_permits_vote", vote.is_none() || is_free || for_heir)?;
        return require("claims_handover", is_heir(before) || !is_heir(after));
    }

    // The server has voted for itself, so it has begun a campaign.
    let order = received.filter(|_| body == Some(&Body::TimeoutNow));
    if let Some(order) = order {
        return require("obeys_timeout_now", order.message.term.next() == after.current_term());
    }

    require("claims_handover", !is_heir(after))?;
    require("promise_permits_campaign", is_free)
}

/// Whether the reply goes to the leader that made the request, and confirms no more than it asked.
fn answers(reply: &Outgoing, request: &Envelope) -> bool {
    let (Stamp { round, sent }, asked) = (reply.message.stamp, &request.message);
    matches!(asked.body.kind(), Kind::AppendEntries | Kind::InstallSnapshot)
        && (reply.to, reply.message.term) == (request.from, asked.term)
        && round <= asked.stamp.round
        && sent <= asked.stamp.sent
}

/// Whether a promise with this end lasts for an election timeout from now.
pub(super) fn lasts(params: &Params, now: Instant, until: Instant) -> bool {
    !params.stickiness || until >= now.after(params.election_timeout)
}

fn is_heir(node: &Node) -> bool {
    matches!(node.role(), Role::Candidate(campaign) if campaign.handover)
}

fn has_told(node: &Node) -> bool {
    node.leadership().is_some_and(|leadership| leadership.handed_over)
}

/// Whether the abstract machine lets the server make this request at `now`. `sender` is the server
/// after it has made the request. Replies always pass.
///
/// # Errors
/// The guard that the request breaks.
pub fn may_request(now: Instant, sender: &Node, request: &Outgoing) -> Result<(), Broken> {
    let (Stamp { round, sent }, body) = (request.message.stamp, &request.message.body);
    if !body.kind().is_request() {
        return Ok(());
    }

    require("lease_start", sent <= Some(now))?;
    polls::may_ask(sender, request)?;
    let peer = sender.leadership().and_then(|leadership| leadership.peers.get(&request.to));
    require("round_of_read", round <= peer.map_or(0, |peer| peer.asked))?;

    let is_current = request.message.term == sender.current_term();
    require("lease_survives", *body != Body::TimeoutNow || (is_current && has_told(sender)))?;
    let claims = matches!(body, Body::RequestVote { handover: true, .. });
    require("claims_handover", !claims || (is_current && is_heir(sender)))
}

/// Whether every lease read from this view is the step `answer_by_lease`, while the server is in this
/// state. Check it after each step and each request, with the view that readers have then.
///
/// # Errors
/// The guard that such a read would break.
pub fn may_serve(params: &Params, node: &Node, view: ReadView) -> Result<(), Broken> {
    let Some(until) = view.lease_until else { return Ok(()) };
    let leadership = node.leadership().filter(|_| view.term == node.current_term());
    let (lease, leadership) = params.lease.zip(leadership).ok_or("lease_until")?;

    require("lease_survives", !leadership.handed_over)?;
    let is_own = node.log().term_at(view.commit_index) == Some(view.term);
    require("read_index", is_own && view.commit_index == node.commit_index())?;

    let quorum_heard = |counts: &dyn Fn(Instant) -> bool| {
        let heard = |id: NodeId| leadership.peers.get(&id).and_then(|peer| peer.heard.sent);
        let has = |id: NodeId| id == node.id() || heard(id).is_some_and(counts);
        has_both_majorities(node.log().configuration(), has)
    };
    require("reached_by_quorum", quorum_heard(&|_| true))?;
    require("lease_end", quorum_heard(&|sent| until <= sent.after(lease.duration)))
}

/// Whether the lease keeps the margin of rule L12, from which the proof's axiom `Drift` follows. This
/// multiplies where [`Lease::longest`] divides, so that neither hides a mistake of the other.
#[must_use]
pub fn keeps_margin(params: &Params) -> bool {
    const MILLION: u128 = 1_000_000;
    let Some(Lease { duration, drift_ppm, granularity }) = params.lease else { return true };

    let (drift, tick) = (u128::from(drift_ppm), u128::from(granularity.0));
    let promise = if params.stickiness { u128::from(params.election_timeout.0) } else { 0 };
    let held = (u128::from(duration.0) + tick) * (MILLION + drift);
    duration.0 == 0 || held <= promise.saturating_sub(tick) * MILLION.saturating_sub(drift)
}
