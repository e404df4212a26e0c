//! Claims about every step of one server, whatever the other servers do.
//!
//! Each function compares the node before and after the step. It does not call the transition
//! functions.

use crate::durable::Durable;
use crate::effects::{Effects, Fatal, Input};
use crate::log::Log;
use crate::message::{Body, Envelope};
use crate::node::Node;
use crate::params::Params;
use crate::property::claim::{Claim, ClaimSet};
use crate::property::logs::{agree_up_to, first_lost};
use crate::property::membership::{
    commits_as_leader, config_follows_log, config_is_recovered, joint_quorum, may_lead,
    one_config_in_flight,
};
use crate::property::reads::confirmation_sound;
use crate::property::refines::restarts;
use crate::property::restart::restart_recovers;
use crate::role::{Campaign, Role, RoleName, may_change};
use crate::small::Set;
use crate::types::{Instant, NodeId};

/// The claims that this step breaks.
#[must_use]
pub fn broken_by_step(params: &Params, before: &Node, input: &Input, after: &Node) -> ClaimSet {
    let mut broken = ClaimSet::NONE;
    broken.require(Claim::TermMonotonic, term_monotonic(before, after));
    broken.require(Claim::VoteStable, vote_stable(before, after));
    broken.require(Claim::VoteSound, vote_sound(before, input, after));
    broken.require(Claim::StateTransitions, state_transitions(before, after));
    broken.require(Claim::PreVoteSound, pre_vote_sound(params, before, input, after));
    broken.require(Claim::PreVoteSilent, pre_vote_silent(before, input, after));
    broken.require(Claim::LeaderIsVoter, leader_is_voter(before, after));
    broken.require(Claim::PromiseKept, promise_kept(before, Some(input), after));

    broken.require(Claim::LeaderAppendOnly, leader_append_only(before, after));
    broken.require(Claim::CommittedPrefixStable, committed_prefix_stable(before, after));
    broken.require(Claim::CommitBound, commit_bound(after));
    broken.require(Claim::CommitMonotonic, commit_monotonic(before, after));
    broken.require(Claim::CommitRule, commit_rule(before, after));
    broken.require(Claim::MatchIndexMonotonic, match_index_monotonic(before, after));

    broken.require(Claim::CheckQuorumSoundness, check_quorum_sound(params, before, input, after));
    broken.require(Claim::ConfirmationSound, confirmation_sound(before, input, after));
    broken.require(Claim::TruncateOnlyOnConflict, truncate_only_on_conflict(before, after));

    broken.require(Claim::JointQuorum, joint_quorum(before, input, after));
    broken.require(Claim::OneConfigInFlight, one_config_in_flight(before, after));
    broken.require(Claim::ConfigFollowsLog, config_follows_log(before, input, after));

    let covered = snapshot_monotonic(before.log(), after);
    let ignored = late_snapshot_is_ignored(before, input, after);
    broken.require(Claim::SnapshotMonotonic, covered && ignored);
    broken.require(Claim::LogContiguous, log_contiguous(after));

    broken
}

/// The claims of [`broken_by_step`], and the claims that need the time `now` on the server's clock.
#[must_use]
pub(crate) fn broken_by_step_at(
    params: &Params,
    now: Instant,
    before: &Node,
    input: &Input,
    after: &Node,
) -> ClaimSet {
    let mut broken = broken_by_step(params, before, input, after);
    let heard = leader_is_heard(params, now, input, before, after);
    broken.require(Claim::CheckQuorumSoundness, heard && leader_writes(params, now, input, after));
    broken
}

/// The claims that the server itself found broken in this step. It knows an entry to be committed
/// that the leader of its term contradicts, and asks the driver to stop (§3.6.3).
#[must_use]
pub fn broken_by_effects(effects: &Effects) -> ClaimSet {
    match effects.fatal {
        None => ClaimSet::NONE,
        Some(Fatal::CommittedConflict(_)) => ClaimSet::of(&[Claim::LeaderCompleteness]),
    }
}

/// The claims that a restart from `recovered` breaks. `reported` is what the disk had reported
/// durable before the crash.
#[must_use]
pub fn broken_by_restart(
    before: &Node,
    reported: &Durable,
    recovered: &Durable,
    after: &Node,
) -> ClaimSet {
    let mut broken = ClaimSet::NONE;
    let written = recovered.hard_state.current_term.max(reported.hard_state.current_term);

    broken.require(Claim::TermMonotonic, after.current_term() >= written);
    broken.require(Claim::RestartIsFollower, restart_is_follower(after));
    broken.require(Claim::SnapshotMonotonic, snapshot_monotonic(&reported.log, after));
    broken.require(Claim::RestartRecovers, restart_recovers(before, reported, recovered, after));
    broken.require(Claim::PromiseKept, promise_kept(before, None, after));
    broken.require(Claim::ConfigFollowsLog, config_is_recovered(recovered, after));
    broken.require(Claim::Refines, restarts(recovered, after).is_ok());
    broken
}

/// The term never falls (§3.3).
#[must_use]
pub(crate) fn term_monotonic(before: &Node, after: &Node) -> bool {
    after.current_term() >= before.current_term()
}

/// A server that has voted in a term never changes that vote (§3.4).
#[must_use]
pub fn vote_stable(before: &Node, after: &Node) -> bool {
    after.current_term() != before.current_term()
        || before.voted_for().is_none()
        || after.voted_for() == before.voted_for()
}

/// A server votes only for a candidate that asked in the same term, with a log at least as up to
/// date (§3.6.1).
#[must_use]
pub fn vote_sound(before: &Node, input: &Input, after: &Node) -> bool {
    let is_new =
        (before.voted_for(), before.current_term()) != (after.voted_for(), after.current_term());
    let Some(candidate) = after.voted_for().filter(|id| is_new && *id != after.id()) else {
        return true;
    };

    // The server has a new vote for another server. Only a RequestVote justifies that.
    let Some(envelope) = input.received() else { return false };
    let Body::RequestVote { last, .. } = envelope.message.body else { return false };

    let (theirs, ours) = (last, before.log().last());
    let up_to_date =
        theirs.term > ours.term || (theirs.term == ours.term && theirs.index >= ours.index);
    envelope.from == candidate && envelope.message.term == after.current_term() && up_to_date
}

/// A server restarts as a follower (§3.8).
#[must_use]
pub fn restart_is_follower(after: &Node) -> bool {
    after.role().name() == RoleName::Follower
}

/// The role changes along an edge of the state diagram, and the term fits the new role. A new
/// candidate has raised the term by one; a new pre-candidate or leader has kept it.
///
/// The only voter of a cluster may pass several edges in one step. The diagram then has a direct
/// edge too.
#[must_use]
pub fn state_transitions(before: &Node, after: &Node) -> bool {
    let (from, to) = (before.role().name(), after.role().name());
    let same_term = before.current_term() == after.current_term();
    let same_round = before.campaign().map(|was| was.round) == after.campaign().map(|is| is.round);
    let follows = from == RoleName::Follower && to == RoleName::Follower;
    if follows || (from == to && same_term && same_round) {
        return true;
    }

    let term_fits = match to {
        RoleName::Follower => after.current_term() >= before.current_term(),
        RoleName::PreCandidate | RoleName::Leader => same_term,
        RoleName::Candidate => after.current_term() == before.current_term().next(),
    };
    term_fits && may_change(from, to)
}

/// A new leader is a voter of its latest configuration, or of the previous one while it does not
/// know the latest to be committed. Until then it may be the only server that can win (§4.2.2,
/// figure 4.6).
#[must_use]
pub fn leader_is_voter(before: &Node, after: &Node) -> bool {
    let elected = after.is_leader() && !before.is_leader();
    !elected || may_lead(before)
}

/// Only the loss of its present leader shortens a server's promise not to vote: no new term, role or
/// leader does. Nothing shortens the part on which a lease may rest (§6.4.1). A restart has no input.
#[must_use]
pub fn promise_kept(before: &Node, input: Option<&Input>, after: &Node) -> bool {
    let loses_leader = matches!(input, Some(Input::LeaderLost { leader, term })
        if before.leader() == Some(*leader) && before.current_term() == *term);

    after.leased_until() >= before.leased_until()
        && (loses_leader || after.promised_until() >= before.promised_until())
}

/// A leader only appends to its log (§3.2).
#[must_use]
pub fn leader_append_only(before: &Node, after: &Node) -> bool {
    let leads =
        before.is_leader() && after.is_leader() && before.current_term() == after.current_term();
    let last = before.log().last().index;
    let has_all = after.log().base().index <= last && agree_up_to(before.log(), after.log(), last);
    !leads || has_all
}

/// The entries that the server knew to be committed stay (§3.6).
#[must_use]
pub fn committed_prefix_stable(before: &Node, after: &Node) -> bool {
    agree_up_to(before.log(), after.log(), before.commit_index())
}

/// The commit index never passes the end of the log (§3.5).
#[must_use]
pub fn commit_bound(after: &Node) -> bool {
    after.commit_index() <= after.log().last().index
}

/// The commit index never falls (§3.5).
#[must_use]
pub fn commit_monotonic(before: &Node, after: &Node) -> bool {
    after.commit_index() >= before.commit_index()
}

/// A leader raises its commit index only to an entry of its own term. The entries before it are
/// committed with it (§3.6.2).
#[must_use]
pub fn commit_rule(before: &Node, after: &Node) -> bool {
    let advanced = commits_as_leader(before, after);
    !advanced || after.log().term_at(after.commit_index()) == Some(after.current_term())
}

/// A leader's match indices never fall within its term (§3.5).
#[must_use]
pub fn match_index_monotonic(before: &Node, after: &Node) -> bool {
    let (Role::Leader(was), Role::Leader(is)) = (before.role(), after.role()) else { return true };
    if before.current_term() != after.current_term() {
        return true;
    }

    let matched = |id| is.peers.get(id).map(|peer| peer.match_index);
    was.peers.iter().all(|(id, peer)| matched(id).is_none_or(|now| now >= peer.match_index))
}

/// Only an answer of a peer in the leader's term renews that peer's contact. A new leader starts
/// with the contacts of the servers that voted for it (§6.2).
#[must_use]
pub(crate) fn check_quorum_sound(
    params: &Params,
    before: &Node,
    input: &Input,
    after: &Node,
) -> bool {
    let Role::Leader(is) = after.role() else { return true };
    let mut contacts = is.peers.iter().map(|(id, peer)| (*id, peer.last_contact));
    let Role::Leader(was) = before.role() else {
        let counts = |id| params.check_quorum && voted(before, input, id);
        return contacts.all(|(id, contact)| contact.is_some() == counts(id));
    };

    contacts.all(|(id, contact)| {
        let known = was.peers.get(&id).and_then(|peer| peer.last_contact);
        contact.is_none() || contact == known || answers(input, after, id)
    })
}

/// A leader that handles a tick steps down if its disk has owed it a write for an election timeout
/// (§6.2). `now` is the instant of the step, on the server's clock.
#[must_use]
pub fn leader_writes(params: &Params, now: Instant, input: &Input, after: &Node) -> bool {
    let looks = params.check_quorum && *input == Input::Tick && after.is_leader();
    let mut owed = after.unwritten().iter().filter_map(|write| write.due_by);
    !looks || owed.all(|due_by| due_by > now)
}

/// A leader that handles a tick steps down exactly if no quorum has answered it within the election
/// timeout, or if its disk is late. A quorum is a majority of each half of the configuration, the
/// leader included (§6.2).
#[must_use]
pub fn leader_is_heard(
    params: &Params,
    now: Instant,
    input: &Input,
    before: &Node,
    after: &Node,
) -> bool {
    let Some(leadership) = after.leadership().or(before.leadership()) else { return true };

    let lately = |at: Instant| now.0.saturating_sub(at.0) < params.election_timeout.0;
    let heard = |id: &NodeId| {
        let contact = leadership.peers.get(id).and_then(|peer| peer.last_contact);
        *id == after.id() || contact.is_some_and(lately)
    };
    let majority = |half: &Set<NodeId>| {
        half.is_empty() || 2 * half.iter().filter(|id| heard(id)).count() > half.len()
    };

    let configuration = before.log().configuration();
    let hears = majority(&configuration.voters) && majority(&configuration.outgoing);
    let writes = before.disk_due_by().is_none_or(|due_by| due_by > now);

    // A leader that stays must hear a quorum. A leader that steps down must have a reason.
    let looks = params.check_quorum && *input == Input::Tick;
    !looks || if after.is_leader() { hears } else { !(hears && writes) }
}

/// Whether this input is an answer of `from` to the leader of the current term.
fn answers(input: &Input, leader: &Node, from: NodeId) -> bool {
    let Some(envelope) = input.received() else { return false };
    let answer = matches!(envelope.message.body, Body::AppendEntriesReply(_));
    answer && envelope.from == from && envelope.message.term == leader.current_term()
}

/// Whether the candidate has the vote of `from`, or receives it with this input.
pub(super) fn voted(candidate: &Node, input: &Input, from: NodeId) -> bool {
    let Role::Candidate(campaign) = candidate.role() else { return false };
    let arrives = input.received().is_some_and(|Envelope { from: sender, message, .. }| {
        let grant = message.body == Body::RequestVoteReply { granted: true };
        grant && *sender == from && message.term == candidate.current_term()
    });

    campaign.granted.contains(&from) || arrives
}

/// A log loses entries only if an entry of another term replaces the first lost one (§3.5), or if
/// an installed snapshot ends with another entry than the log had there (§5.3). Entries that a
/// snapshot covers are not lost.
#[must_use]
pub fn truncate_only_on_conflict(before: &Node, after: &Node) -> bool {
    let (was, is) = (before.log(), after.log());
    let replaced = was.term_at(is.base().index).is_some_and(|term| term != is.base().term);
    replaced || first_lost(was, is, is.base().index).is_none_or(|at| is.term_at(at).is_some())
}

/// The part of the log that a snapshot covers never shrinks (§5.1).
#[must_use]
pub fn snapshot_monotonic(before: &Log, after: &Node) -> bool {
    after.log().base().index >= before.base().index
}

/// The report of a snapshot that covers no more than the server's latest one changes nothing (rule
/// S9).
#[must_use]
pub(crate) fn late_snapshot_is_ignored(before: &Node, input: &Input, after: &Node) -> bool {
    let Input::SnapshotTaken { index } = input else { return true };
    *index > before.log().base().index || before == after
}

/// The log has no gap after its snapshot (§5.1).
#[must_use]
pub(crate) fn log_contiguous(after: &Node) -> bool {
    after.log().is_contiguous()
}

/// A server raises its term only if a quorum granted its current round of pre-votes (§9.6), or if
/// the leader of its term told it to campaign (§3.10).
///
/// By induction over the round: it begins without grants, and only a granting reply to this round,
/// asked in this term, adds one.
#[must_use]
pub fn pre_vote_sound(params: &Params, before: &Node, input: &Input, after: &Node) -> bool {
    if !params.pre_vote {
        return true;
    }

    let round_before = pre_vote_round(before);
    let counted = |from: NodeId| match round_before {
        Some(campaign) => campaign.granted.contains(&from) || grants(before, campaign, input, from),
        None => false,
    };

    // Within a round, each grant needs a reply. A new round has no grants.
    if let Some(campaign) = pre_vote_round(after) {
        if round_before.is_none_or(|before| before.round != campaign.round) {
            return campaign.granted.is_empty();
        }
        return campaign.granted.iter().all(|from| counted(*from));
    }

    // A new candidate needs a quorum of grants, or a TimeoutNow.
    let told = matches!(input.received(), Some(Envelope { message, .. })
        if message.body == Body::TimeoutNow && message.term == before.current_term());
    let raised =
        matches!(after.role(), Role::Candidate(_)) && after.current_term() > before.current_term();
    let has = |voter: NodeId| voter == after.id() || counted(voter);
    !raised || told || before.log().configuration().is_quorum(has)
}

/// A pre-vote or an inquiry changes nothing at the server that receives it: no term, vote, timer or
/// promise (§9.6).
#[must_use]
pub fn pre_vote_silent(before: &Node, input: &Input, after: &Node) -> bool {
    let Some(envelope) = input.received() else { return true };
    !matches!(envelope.message.body, Body::PreVote { .. } | Body::RemovalInquiry) || before == after
}

fn pre_vote_round(node: &Node) -> Option<&Campaign> {
    match node.role() {
        Role::PreCandidate(campaign) => Some(campaign),
        Role::Follower { .. } | Role::Candidate(_) | Role::Leader(_) => None,
    }
}

/// Whether this input is a grant of `from` in this round.
fn grants(before: &Node, campaign: &Campaign, input: &Input, from: NodeId) -> bool {
    let Some(envelope) = input.received() else { return false };
    let Body::PreVoteReply { asked_in, round, granted } = envelope.message.body else {
        return false;
    };

    let this_round = asked_in == before.current_term() && round == campaign.round;
    envelope.from == from && granted && this_round
}
