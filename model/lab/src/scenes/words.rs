//! Describes events in plain words, for people who know little about Raft.

use quorate_spec::role::{Cause, Transition};
use quorate_spec::{
    Body, Configuration, Effects, Envelope, Input, Kind, Node, NodeId, Refusal, RoleName,
};
use quorate_testbed::rules::guards::Guard;
use quorate_testbed::rules::spec_functions::{Refuser, SpecFunction, StateChange};
use quorate_testbed::server::narrate::{names, sending};

use super::record::Tone;

/// How the page presents a sentence, the sentence, and the function that decided what it says.
pub(crate) type Remark = (Tone, String, SpecFunction);

/// A step of a server, in sentences.
pub(crate) fn step(before: &Node, input: &Input, after: &Node, effects: &Effects) -> Vec<Remark> {
    let roles = effects.changed.iter().map(|change| role_change(*change, before, after));
    let answer = granted_vote(input, after, effects);
    let silent = effects.changed.is_empty() && answer.is_none();

    let mut remarks = Vec::from_iter(refused(input, after, effects));
    remarks.extend(answer);
    remarks.extend(reconfigured(before, after));
    remarks.extend(followed(before, after, silent));
    // Of one moment, the page shows a server's last sentence. Its new role matters more than its replies.
    remarks.extend(roles);
    remarks
}

fn role_change(transition: Transition, before: &Node, after: &Node) -> Remark {
    use RoleName::{Candidate, Follower, Leader, PreCandidate};

    let place = SpecFunction::of_change(match transition {
        (_, PreCandidate, _) => StateChange::PreCandidate,
        (_, Candidate, _) => StateChange::Candidate,
        (_, Leader, _) => StateChange::Elected,
        (_, Follower, Cause::HigherTerm) => StateChange::HigherTerm,
        (_, Follower, _) => StateChange::StepsDown,
    });

    let id = after.id();
    let term = after.current_term();
    let old = before.current_term();
    let leader = after.leader().map_or(String::new(), |leader| format!("n{leader}"));
    let (tone, text) = match transition {
        (Follower, PreCandidate, _) => (
            Tone::Event,
            format!(
                "n{id} hears no leader. It first asks the others whether they would vote for it. \
                 Its term stays {term}."
            ),
        ),
        (_, PreCandidate, _) => (
            Tone::Event,
            format!("n{id} gets no majority of pre-votes. It asks again. Its term stays {term}."),
        ),
        (_, Candidate, Cause::Handover) => (
            Tone::Event,
            format!(
                "The leader transfers its leadership to n{id}, which calls an election in term {term}."
            ),
        ),
        (PreCandidate, Candidate, _) => (
            Tone::Event,
            format!(
                "A majority would vote for n{id}. Only now it calls an election, in term {term}."
            ),
        ),
        (Candidate, Candidate, _) => (
            Tone::Bad,
            format!(
                "n{id} gets no majority of votes. It tries again, and raises its term to {term}."
            ),
        ),
        (_, Candidate, _) => (
            Tone::Event,
            format!("n{id} hears no leader. It calls an election, and raises its term to {term}."),
        ),
        (_, Leader, _) => {
            (Tone::Good, format!("n{id} has a majority of votes, and leads term {term}."))
        }
        (Leader, Follower, Cause::HigherTerm) => (
            Tone::Bad,
            format!(
                "n{id} leads term {old}, but receives a message of term {term}. A server must \
                 adopt a higher term, so n{id} has to step down."
            ),
        ),
        (Leader, Follower, Cause::LostQuorum) => (
            Tone::Event,
            format!("n{id} has heard from no majority for an election timeout, so it steps down."),
        ),
        (Leader, Follower, _) => {
            (Tone::Event, format!("n{id} is no longer a voter, and steps down."))
        }
        (_, Follower, Cause::LeaderAppears) => {
            (Tone::Good, format!("n{id} follows {leader}, leader of term {term}."))
        }
        (_, Follower, Cause::HigherTerm) => {
            (Tone::Event, format!("n{id} learns of term {term}, and waits for its leader."))
        }
        (_, Follower, _) => (Tone::Quiet, format!("n{id} gives up its own election.")),
    };
    (tone, text, place)
}

/// A follower has found a leader or a later term without changing its role.
fn followed(before: &Node, after: &Node, silent: bool) -> Option<Remark> {
    let id = after.id();
    let term = after.current_term();
    match after.leader() {
        Some(leader) if silent && leader != id && before.leader() != Some(leader) => {
            let place = SpecFunction::of_message(Kind::AppendEntries);
            Some((Tone::Good, format!("n{id} follows n{leader}, leader of term {term}."), place))
        }
        None if silent && term > before.current_term() => Some((
            Tone::Event,
            format!("n{id} learns of term {term}, and no longer follows the old leader."),
            SpecFunction::of_change(StateChange::HigherTerm),
        )),
        Some(_) | None => None,
    }
}

/// A granted vote or pre-vote.
fn granted_vote(input: &Input, node: &Node, effects: &Effects) -> Option<Remark> {
    let Input::Receive(Envelope { from, .. }) = input else { return None };
    let id = node.id();
    let term = node.current_term();
    effects.send.iter().find_map(|outgoing| match outgoing.message.body {
        Body::RequestVoteReply { granted: true } => {
            let place = SpecFunction::of_message(Kind::RequestVote);
            Some((Tone::Quiet, format!("n{id} votes for n{from} in term {term}."), place))
        }
        Body::PreVoteReply { granted: true, .. }
        | Body::RemovalInquiryReply { granted: true, .. } => {
            let why =
                if node.leader().is_none() { ", because it hears no leader either" } else { "" };
            let place = SpecFunction::of_message(Kind::PreVote);
            Some((Tone::Quiet, format!("n{id} would vote for n{from}{why}."), place))
        }
        _ => None,
    })
}

fn refused(input: &Input, node: &Node, effects: &Effects) -> Option<Remark> {
    let id = node.id();
    match input {
        Input::Receive(Envelope { from, message, .. }) => {
            // The rules judge an inquiry as a pre-vote.
            let is_inquiry = message.body == Body::RemovalInquiry;
            let kind = if is_inquiry { Kind::PreVote } else { message.body.kind() };
            if !matches!(kind, Kind::PreVote | Kind::RequestVote) {
                return None;
            }

            let (tone, why, place) =
                effects.refused.iter().find_map(|refusal| reason(*refusal, *from, kind, node))?;
            Some((tone, format!("n{id} refuses n{from}: {why}."), place))
        }
        Input::ChangeMembers(_) | Input::TransferLeadership(_) | Input::Campaign => {
            let refusal = effects.refused.first()?;
            let place = Refuser::of(refusal)
                .place(|_| true, SpecFunction::of_change(StateChange::StepsDown));
            Some((Tone::Event, format!("n{id} refuses: {refusal}."), place))
        }
        _ => None,
    }
}

fn reason(refusal: Refusal, from: NodeId, asked: Kind, node: &Node) -> Option<Remark> {
    let (tone, why) = match refusal {
        Refusal::PromiseInForce => (Tone::Good, "it has just heard from its leader".to_owned()),
        Refusal::IsLeader => (Tone::Event, format!("it leads term {}", node.current_term())),
        Refusal::LogNotUpToDate { .. } => (Tone::Event, format!("the log of n{from} is behind")),
        Refusal::VotedForAnother(other) => {
            (Tone::Quiet, format!("it has voted for n{other} in this term"))
        }
        Refusal::TermNotAhead | Refusal::StaleTerm { .. } => {
            (Tone::Quiet, "the request has an old term".to_owned())
        }
        _ => return None,
    };

    let guard = match refusal {
        Refusal::PromiseInForce if asked == Kind::PreVote => Guard::promise_permits_pre_vote,
        Refusal::PromiseInForce => Guard::promise_permits_vote,
        Refusal::IsLeader => Guard::leader_may_vote,
        Refusal::LogNotUpToDate { .. } => Guard::log_is_up_to_date,
        Refusal::VotedForAnother(_) => Guard::vote_is_free,
        _ => Guard::votes_for_term,
    };
    Some((tone, why, SpecFunction::of_guard(guard)))
}

fn reconfigured(before: &Node, after: &Node) -> Option<Remark> {
    let (_, old) = before.log().latest_configuration();
    let (_, new) = after.log().latest_configuration();
    if old.voters == new.voters && old.outgoing == new.outgoing {
        return None;
    }

    let id = after.id();
    let tone = if after.is_leader() { Tone::Event } else { Tone::Quiet };
    let leaves_joint = old.is_joint() && !new.is_joint();
    let guard = if leaves_joint { Guard::leave_joint } else { Guard::enter_joint };
    let text = format!("n{id} has a new configuration: {}.", configuration(new));
    Some((tone, text, SpecFunction::of_guard(guard)))
}

/// Which majorities decide.
fn configuration(configuration: &Configuration) -> String {
    let new = names(&configuration.voters, " ");
    if configuration.is_joint() {
        let old = names(&configuration.outgoing, " ");
        format!("each decision needs a majority of {old} and a majority of {new}")
    } else {
        format!("each decision needs a majority of {new}")
    }
}

/// A message: the sign that the page draws for it, and a sentence.
#[must_use]
pub fn message(envelope: &Envelope) -> (&'static str, String) {
    let Envelope { from, to, message } = envelope;
    let is_granted = matches!(message.body, Body::RemovalInquiryReply { granted: true, .. });
    let sign = match message.body.kind() {
        Kind::PreVote | Kind::RemovalInquiry | Kind::SnapshotLost => "ask",
        Kind::PreVoteGrant | Kind::VoteGrant => "yes",
        Kind::RemovalInquiryReply if is_granted => "yes",
        Kind::PreVoteRejection
        | Kind::VoteRejection
        | Kind::AppendStale
        | Kind::RemovalInquiryReply => "no",
        Kind::RequestVote => "vote",
        Kind::AppendEntries | Kind::InstallSnapshot | Kind::SnapshotCopy => "entries",
        Kind::AppendAccepted | Kind::AppendConflict | Kind::ReadIndexReply => "ok",
        Kind::TimeoutNow => "lead",
        Kind::ReadIndex => "read",
    };

    match &message.body {
        Body::AppendEntries { entries, .. } if entries.is_empty() => {
            ("beat", format!("n{from} tells n{to} that it leads term {}", message.term))
        }
        Body::AppendEntries { prev, entries, .. } => {
            let last = entries.last_index(prev.index);
            (sign, format!("n{from} sends n{to} the entries after {} up to {last}", prev.index))
        }
        _ => (sign, sending(envelope)),
    }
}
