//! When a server must adopt a term, campaign, grant a vote and change its role. It does so at no other time.

use quorate_spec::property::Claim;
use quorate_spec::property::membership::may_lead;
use quorate_spec::{Body, EntryId, Input, Message, Node, NodeId, Role, RoleName};

use super::{Breaches, ObservedStep, is_quorum};
use crate::one_server::state::NOW;

const CLAIM: Claim = Claim::ElectionProgress;

pub(super) fn in_step(step: &ObservedStep, breaches: &mut Breaches) {
    changes_role_and_term(step, breaches);
    keeps_grants(step, breaches);
    answers(step, breaches);
}

/// Each branch is one cause for a new role or term. The last one covers the steps without a cause.
fn changes_role_and_term(step: &ObservedStep, breaches: &mut Breaches) {
    let ObservedStep { before, after, .. } = *step;
    let adopted = step.message().map(|(_, message)| message).filter(|it| adopts_term(before, it));
    let leader = step.leader_request();
    let old_role = before.role().name();
    let role = after.role().name();
    let old_term = before.current_term();
    let term = after.current_term();

    if adopted.is_some() || leader.is_some() {
        let mut duty = breaches.duty(CLAIM, "does not follow a leader or a higher term");
        duty.equal("term", term, adopted.map_or(old_term, |message| message.term));
        duty.equal("role", after.role(), &Role::Follower { leader: leader.map(|(from, _)| from) });
    } else if step.loses_leader() {
        let mut duty = breaches.duty(CLAIM, "does not give up a leader that is gone");
        duty.equal("term", term, old_term);
        duty.equal("role", after.role(), &Role::Follower { leader: None });
    } else if is_told_to_campaign(step) {
        let does = "does not campaign when its leader hands over";
        let mut duty = breaches.duty(Claim::TransferProgress, does);
        duty.equal("handover of its campaign", after.campaign().map(|it| it.handover), Some(true));
        duty.at_least("term", term, old_term.next());
    } else if begins_campaign(step) {
        let mut duty = breaches.duty(CLAIM, "does not campaign when it may");
        duty.fits("role", after.role(), "a new campaign", step.campaigns());
    } else if step.grants_vote() && old_role == RoleName::PreCandidate {
        let mut duty = breaches.duty(CLAIM, "campaigns against its own vote");
        duty.equal("role and term", (role, term), (RoleName::Follower, old_term));
    } else if before.campaign().is_some() && step.effects.commit.is_some() && !may_lead(after) {
        let mut duty = breaches.duty(CLAIM, "campaigns although it has learned of its removal");
        duty.equal("role and term", (role, term), (RoleName::Follower, old_term));
    } else {
        // Other claims and `leader` judge when a server wins a round, and when a leader steps down.
        let mut duty = breaches.duty(CLAIM, "changes its term, role or leader without a cause");
        match [old_role, role] {
            [RoleName::PreCandidate, RoleName::Candidate] if granting_voter(step).is_some() => {}
            [RoleName::Candidate, RoleName::Leader] => duty.equal("term", term, old_term),
            [RoleName::Leader, RoleName::Follower] => {
                duty.equal("term and leader", (term, after.leader()), (old_term, None))
            }
            _ => {
                duty.equal("role and term", (role, term), (old_role, old_term));
                duty.equal("leader", after.leader(), before.leader());
                duty.fits("role", after.role(), "no new campaign", !step.campaigns());
            }
        }
    }
}

/// A campaign that goes on keeps its grants, and adds the one that arrives.
fn keeps_grants(step: &ObservedStep, breaches: &mut Breaches) {
    if !step.campaigns()
        && let Some(before) = step.before.campaign()
        && let Some(after) = step.after.campaign()
    {
        let granted = before.granted.iter().copied().chain(granting_voter(step));
        let mut duty = breaches.duty(CLAIM, "loses a vote or a pre-vote of its campaign");
        duty.same("lost grants", granted.filter(|id| !after.granted.contains(id)), []);
        duty.equal("handover", after.handover, before.handover);
    }
}

/// Whether the server may help any candidate now.
fn is_free(node: &Node) -> bool {
    !node.is_leader() && node.promised_until() <= NOW
}

fn adopts_term(node: &Node, message: &Message) -> bool {
    message.term > node.current_term()
        && match message.body {
            Body::PreVote { .. }
            | Body::PreVoteReply { granted: true, .. }
            | Body::RemovalInquiry
            | Body::RemovalInquiryReply { .. } => false,
            Body::RequestVote { handover, .. } => handover || is_free(node),
            Body::PreVoteReply { granted: false, .. }
            | Body::RequestVoteReply { .. }
            | Body::AppendEntries { .. }
            | Body::AppendEntriesReply(_)
            | Body::InstallSnapshot { .. }
            | Body::TimeoutNow
            | Body::ReadIndex { .. }
            | Body::ReadIndexReply { .. }
            | Body::SnapshotCopy(_)
            | Body::SnapshotLost(_) => true,
        }
}

fn is_told_to_campaign(step: &ObservedStep) -> bool {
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
fn granting_voter(step: &ObservedStep) -> Option<NodeId> {
    let (from, message) = step.message()?;
    let term = step.before.current_term();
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
    let current = before.current_term();
    let own = before.log().last();
    let expected = step.message().and_then(|(from, Message { term, body, .. })| match *body {
        Body::PreVote { last, round } => {
            let granted = *term >= current && is_free(before) && last >= own;
            Some((from, Body::PreVoteReply { asked_in: *term, round, granted }))
        }
        Body::RemovalInquiry => {
            let granted = *term >= current && is_free(before) && own == EntryId::ZERO;
            Some((from, Body::RemovalInquiryReply { asked_in: *term, granted }))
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
    let sent = sent.filter(|(_, it)| {
        matches!(
            it,
            Body::PreVoteReply { .. }
                | Body::RequestVoteReply { .. }
                | Body::RemovalInquiryReply { .. }
        )
    });
    let does = "gives a request for a vote or pre-vote another answer than the rules do";
    let mut duty = breaches.duty(CLAIM, does);
    duty.same("answers", sent, expected.iter().map(|(to, body)| (*to, body)));
}

/// A server with a quorum does not wait for more votes.
pub(super) fn at_rest(node: &Node, breaches: &mut Breaches) {
    let Some(campaign) = node.campaign() else { return };
    let is_durable = node.unwritten().iter().all(|write| !write.hard_state);
    let has_own = is_durable || node.role().name() == RoleName::PreCandidate;
    let has = |id: NodeId| if id == node.id() { has_own } else { campaign.granted.contains(&id) };
    let has_quorum = is_quorum(node.log().configuration(), has);

    let does = "has a quorum of votes or pre-votes, and still waits";
    let mut duty = breaches.duty(CLAIM, does);
    duty.fits("grants", &campaign.granted, "no quorum", !has_quorum);
}
