//! When a server must adopt a term, campaign, grant a vote and change its role. It does so at no other time.

use quorate_spec::property::Claim;
use quorate_spec::property::membership::may_lead;
use quorate_spec::{Body, Input, Message, Node, NodeId, Role, RoleName};

use super::{Breaches, ObservedStep, is_quorum};
use crate::one_server::state::NOW;

const CLAIM: Claim = Claim::ElectionProgress;

pub(super) fn in_step(step: &ObservedStep, breaches: &mut Breaches) {
    let ObservedStep { before, after, .. } = *step;
    let adopted = step.message().map(|(_, message)| message).filter(|it| adopts_term(before, it));
    let (is_told, begins) = (is_told(step), begins_campaign(step));
    let (roles, leader) = ([before, after].map(|it| it.role().name()), step.leader_request());
    let same_term = before.current_term() == after.current_term();
    let (holds, claim, does) = if adopted.is_some() || leader.is_some() {
        let term = adopted.map_or(before.current_term(), |message| message.term);
        let follows = *after.role() == Role::Follower { leader: leader.map(|(from, _)| from) };
        (
            follows && after.current_term() == term,
            CLAIM,
            "does not follow a leader or a higher term",
        )
    } else if is_told {
        let is_heir = after.campaign().is_some_and(|it| it.handover) && !same_term;
        (is_heir, Claim::TransferProgress, "does not campaign when its leader hands over")
    } else if begins {
        (step.campaigns(), CLAIM, "does not campaign when it may")
    } else if step.grants_vote() && roles[0] == RoleName::PreCandidate {
        (roles[1] == RoleName::Follower && same_term, CLAIM, "campaigns against its own vote")
    } else {
        // Other claims and `leader` judge when a server wins a round, and when a leader steps down.
        let stays = roles[0] == roles[1] && before.leader() == after.leader() && !step.campaigns();
        let holds = match roles {
            [RoleName::PreCandidate, RoleName::Candidate] => counted(step).is_some(),
            [RoleName::Candidate, RoleName::Leader] => same_term,
            [RoleName::Leader, RoleName::Follower] => same_term && after.leader().is_none(),
            _ => same_term && stays,
        };
        (holds, CLAIM, "changes its term, role or leader without a cause")
    };
    breaches.require(holds, claim, does);
    if let Some((was, is)) = before.campaign().zip(after.campaign()).filter(|_| !step.campaigns()) {
        let mut granted = was.granted.iter().copied().chain(counted(step));
        let holds = granted.all(|id| is.granted.contains(&id)) && was.handover == is.handover;
        breaches.require(holds, CLAIM, "loses a vote or a pre-vote of its campaign");
    }
    answers(step, breaches);
}

/// Whether the server may help any candidate now.
fn is_free(node: &Node) -> bool {
    !node.is_leader() && node.promised_until() <= NOW
}

fn adopts_term(node: &Node, message: &Message) -> bool {
    message.term > node.current_term()
        && match message.body {
            Body::PreVote { .. } | Body::PreVoteReply { granted: true, .. } => false,
            Body::PreVoteReply { .. } => !message.body.is_inquiry(),
            Body::RequestVote { handover, .. } => handover || is_free(node),
            _ => true,
        }
}

fn is_told(step: &ObservedStep) -> bool {
    let before = step.before;
    let order = Message::new(before.current_term(), Body::TimeoutNow);
    let waits = matches!(before.role(), Role::Follower { .. } | Role::PreCandidate(_));
    waits && step.message().is_some_and(|(_, message)| *message == order) && may_lead(before)
}

fn begins_campaign(step: &ObservedStep) -> bool {
    let ObservedStep { before, input, .. } = *step;
    let fires = *input == Input::Tick && before.election_deadline() <= NOW;
    (fires || *input == Input::Campaign) && is_free(before) && may_lead(before)
}

/// The server whose grant for the present campaign arrives in this step.
fn counted(step: &ObservedStep) -> Option<NodeId> {
    let ((from, message), term) = (step.message()?, step.before.current_term());
    let counts = match (step.before.role(), &message.body) {
        (Role::PreCandidate(campaign), Body::PreVoteReply { asked_in, round, granted }) => {
            *granted && (*asked_in, *round) == (term, campaign.round)
        }
        (Role::Candidate(_), Body::RequestVoteReply { granted }) => {
            *granted && message.term == term
        }
        _ => false,
    };
    counts.then_some(from)
}

/// A request for a vote or a pre-vote gets one answer, which grants whatever the rules allow.
fn answers(step: &ObservedStep, breaches: &mut Breaches) {
    let before = step.before;
    let (current, own) = (before.current_term(), before.log().last());
    let expected = step.message().and_then(|(from, Message { term, body, .. })| match *body {
        Body::PreVote { last, round } => {
            let granted = *term >= current && is_free(before) && last >= own;
            Some((from, Body::PreVoteReply { asked_in: *term, round, granted }))
        }
        Body::RequestVote { last, handover } => {
            let has_vote = *term == current && before.voted_for().is_none_or(|id| id == from);
            let may_help = handover || is_free(before);
            let granted = (*term > current || has_vote) && may_help && last >= own;
            Some((from, Body::RequestVoteReply { granted }))
        }
        _ => None,
    });
    let sent = step.effects.send.iter().map(|sent| (sent.to, &sent.message.body));
    let sent = sent
        .filter(|(_, it)| matches!(it, Body::PreVoteReply { .. } | Body::RequestVoteReply { .. }));
    let holds = sent.eq(expected.iter().map(|(to, body)| (*to, body)));
    breaches.require(
        holds,
        CLAIM,
        "gives a request for a vote or pre-vote another answer than the rules do",
    );
}

/// A server with a quorum does not wait for more votes.
pub(super) fn at_rest(node: &Node, breaches: &mut Breaches) {
    let Some(campaign) = node.campaign() else { return };
    let is_durable = node.unwritten().iter().all(|write| !write.hard_state);
    let own = is_durable || node.role().name() == RoleName::PreCandidate;
    let has = |id: NodeId| if id == node.id() { own } else { campaign.granted.contains(&id) };
    let waits = is_quorum(node.log().configuration(), has);
    breaches.require(!waits, CLAIM, "has a quorum of votes or pre-votes, and still waits");
}
