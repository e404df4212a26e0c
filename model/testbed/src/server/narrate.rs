//! Says in words what a message is, and what a step changed at a server. The checker, the Explorer,
//! the simulation and the lab all use these words.

use std::fmt::Display;

use quorate_spec::small::Set;
use quorate_spec::{
    AppendOutcome, Body, Configuration, EntryId, Envelope, Index, Input, Log, Node, NodeId, Role,
    Snapshot,
};

use crate::frozen::Frozen;

/// The content of a message in a clause, without its sender and receiver. Scenarios and saved runs name
/// their steps in these words.
#[must_use]
pub fn message(envelope: &Envelope) -> String {
    let term = envelope.message.term;
    match &envelope.message.body {
        Body::PreVote { last, .. } => {
            format!("PreVote in term {term}, log up to {}", last.text())
        }
        Body::PreVoteReply { granted: true, asked_in, .. } => {
            format!("a granted pre-vote for the term after {asked_in}")
        }
        Body::PreVoteReply { granted: false, .. } => {
            format!("a refused pre-vote, in term {term}")
        }
        // No candidate or leader is ever in term 0. The reductions use this term for a request that
        // can only be refused.
        Body::RequestVote { .. } if term.0 == 0 => "a RequestVote whose term is over".to_owned(),
        Body::AppendEntries { .. } if term.0 == 0 => {
            "an AppendEntries whose term is over".to_owned()
        }
        Body::InstallSnapshot { .. } if term.0 == 0 => {
            "an InstallSnapshot whose term is over".to_owned()
        }
        Body::InstallSnapshot { snapshot } => {
            format!("InstallSnapshot of term {term}, {}", extent(snapshot))
        }
        Body::RequestVote { last, handover } => {
            let why = if *handover { ", by handover" } else { "" };
            format!("RequestVote of term {term}, log up to {}{why}", last.text())
        }
        Body::RequestVoteReply { granted: true } => format!("a granted vote of term {term}"),
        Body::RequestVoteReply { granted: false } => format!("a refused vote, in term {term}"),
        Body::AppendEntries { prev, entries, leader_commit } => {
            let until = entries.last_index(prev.index);
            let what = if entries.is_empty() {
                format!("heartbeat after {}", prev.text())
            } else {
                let with = entries.configurations.iter();
                let with = with.map(|(at, c)| format!(" with {at}: {}", configuration(c)));
                format!("entries after {} up to {until}{}", prev.text(), with.collect::<String>())
            };
            let round = envelope.message.stamp.round;
            let round = if round > 0 { format!(", round {round}") } else { String::new() };
            format!("AppendEntries of term {term}, {what}, commit {leader_commit}{round}")
        }
        Body::AppendEntriesReply(AppendOutcome::Accepted { match_index }) => {
            format!("success up to {match_index}, in term {term}")
        }
        Body::AppendEntriesReply(AppendOutcome::Conflict { prev_index, hint }) => {
            format!("no match at {prev_index}, at most {}, in term {term}", hint.text())
        }
        Body::AppendEntriesReply(AppendOutcome::Stale) => {
            format!("\"your term is over\", in term {term}")
        }
        Body::TimeoutNow => format!("TimeoutNow of term {term}"),
        Body::ReadIndex { token } => format!("ReadIndex for its read {token}"),
        Body::ReadIndexReply { token, index } => {
            format!("\"your read {token} is served at {index}\"")
        }
        Body::RemovalInquiry => format!("\"was I removed?\", in term {term}"),
        Body::RemovalInquiryReply { .. } => {
            format!("a reply that a learner ignores, in term {term}")
        }
        Body::SnapshotCopy(snapshot) => {
            format!("a copy of a snapshot {}, in term {term}", extent(snapshot))
        }
        Body::SnapshotLost(last) => {
            format!("\"my snapshot up to {} is lost\", in term {term}", last.text())
        }
    }
}

/// What a snapshot covers.
fn extent(Snapshot { last, configuration }: &Snapshot) -> String {
    format!("up to {}, members {}", last.text(), configuration.text())
}

/// What happens to a server with this input, in a clause.
#[must_use]
pub fn input(input: &Input) -> String {
    match input {
        Input::Tick => "a timer is due".to_owned(),
        Input::Receive(envelope) => format!("n{} sends {}", envelope.from, message(envelope)),
        Input::Persisted(id) => format!("the disk reports write {id}"),
        Input::Propose { count } => format!("clients propose commands: {count}"),
        Input::ChangeMembers(target) => {
            format!("an operator asks for the members {}", target.text())
        }
        Input::SnapshotTaken { index } => format!("a snapshot up to {index} is complete"),
        Input::SnapshotFailed { peer, .. } => format!("the snapshot for n{peer} has not arrived"),
        Input::Campaign => "an operator asks for an election".to_owned(),
        Input::TransferLeadership(to) => format!("an operator asks for a transfer to n{to}"),
        Input::Read(_) => "a client reads".to_owned(),
        Input::Committed { entry, term } => {
            format!("the driver knows that {} was committed by term {term}", entry.text())
        }
        Input::ReceiveWithoutSnapshot(envelope @ Envelope { from, to, .. }) => {
            format!("n{to} lacks its snapshot, and n{from} sends it {}", message(envelope))
        }
        Input::SendSnapshot { to, index } => {
            format!("the driver has a snapshot up to entry {index} for n{to}")
        }
        Input::LeaderLost { leader, term } => {
            format!("the driver believes that n{leader}, the leader of term {term}, is gone")
        }
    }
}

/// A sentence about a message that leaves its sender.
#[must_use]
pub fn sending(envelope: &Envelope) -> String {
    let Envelope { from, to, message: said } = envelope;
    let term = said.term;

    match &said.body {
        Body::PreVote { .. } => format!("n{from} asks n{to} for a pre-vote"),
        Body::PreVoteReply { granted: true, .. } => {
            format!("n{from} would vote for n{to}")
        }
        Body::PreVoteReply { granted: false, .. } => format!("n{from} refuses n{to} a pre-vote"),
        Body::RequestVote { .. } => format!("n{from} asks n{to} for its vote in term {term}"),
        Body::RequestVoteReply { granted: true } => {
            format!("n{from} grants its vote to n{to} in term {term}")
        }
        Body::RequestVoteReply { granted: false } => {
            format!("n{from} refuses n{to} its vote in term {term}")
        }
        Body::RemovalInquiry => format!("n{from} asks n{to} whether it was removed"),
        Body::AppendEntries { .. }
        | Body::InstallSnapshot { .. }
        | Body::RemovalInquiryReply { .. }
        | Body::SnapshotCopy(_)
        | Body::SnapshotLost(_) => {
            format!("n{from} sends n{to} {}", message(envelope))
        }
        Body::AppendEntriesReply(AppendOutcome::Stale) => {
            format!("n{from} tells n{to} that it is in term {term}")
        }
        Body::AppendEntriesReply(_) => format!("n{from} answers n{to}: {}", message(envelope)),
        Body::TimeoutNow => format!("n{from} tells n{to} to campaign"),
        Body::ReadIndex { token } => format!("n{from} asks n{to} where to serve its read {token}"),
        Body::ReadIndexReply { .. } => format!("n{from} tells n{to}: {}", message(envelope)),
    }
}

/// The changes at a server, in clauses.
#[must_use]
pub fn changes(before: &Node, after: &Node) -> Vec<String> {
    let id = after.id();
    let term = after.current_term();
    let mut clauses = Vec::new();
    let same_role = before.role().name() == after.role().name();
    let same_term = before.current_term() == term;
    let has_first_entry = before.log().last().term < term && after.log().last().term == term;

    match after.role() {
        Role::Follower { leader: None } if !same_role && same_term && has_first_entry => {
            clauses.push(format!("n{id} wins term {term}, and steps down at once"));
        }
        Role::Follower { .. } if !same_role => {
            clauses.push(format!("n{id} steps back to follower in term {term}"));
        }
        Role::Follower { .. } if !same_term => clauses.push(format!("n{id} moves to term {term}")),
        Role::PreCandidate(_) if !same_role => {
            clauses.push(format!("n{id} becomes a pre-candidate, still in term {term}"));
        }
        Role::Candidate(_) if !same_role || !same_term => {
            clauses.push(format!("n{id} becomes a candidate and votes for itself in term {term}"));
        }
        Role::Leader(_) if !same_role || !same_term => {
            clauses.push(format!("n{id} becomes leader of term {term}"));
        }
        _ => {}
    }

    let was = before.log();
    let is = after.log();
    if (was.last(), was.base()) != (is.last(), is.base()) {
        clauses.push(format!("n{id}'s log is now {}", log(is)));
    }

    if after.commit_index() < before.commit_index() {
        clauses.push(format!("n{id}'s commit index falls back to {}", after.commit_index()));
    }
    if after.commit_index() > before.commit_index() {
        clauses.push(format!("n{id} commits up to {}", after.commit_index()));
    }
    clauses
}

/// The log as the terms of its entries, after the last entry of its snapshot. A configuration entry
/// also shows its configuration.
#[must_use]
pub fn log(log: &Log) -> String {
    let base = log.base();
    let mut parts = Vec::new();
    if base.index > Index::ZERO {
        parts.push(format!("[{}]", base.text()));
    }

    for EntryId { term, index } in log.ids() {
        parts.push(match log.configurations().find(|(at, _)| *at == index) {
            Some((_, members)) => format!("t{term}:{}", configuration(members)),
            None => format!("t{term}"),
        });
    }
    if parts.is_empty() { "·".to_owned() } else { parts.join(" ") }
}

/// A configuration in short form. `(0,1→1,2+3)` is a joint configuration, from the voters 0 and 1
/// to the voters 1 and 2 and the learner 3. `(0,1⇒1,2)` waits for the new voters to catch up.
#[must_use]
pub fn configuration(configuration: &Configuration) -> String {
    let list = |ids: &Set<NodeId>| joined(ids, ",");
    let half = |voters, learners: &Set<NodeId>| {
        if learners.is_empty() {
            list(voters)
        } else {
            format!("{}+{}", list(voters), list(learners))
        }
    };

    let Configuration { voters, outgoing, learners, target } = configuration;
    let new = half(voters, learners);
    let old = list(outgoing);
    let to = target.as_ref().map(|to| format!("⇒{}", half(&to.voters, &to.learners)));
    let arrow = if outgoing.is_empty() { "" } else { "→" };
    format!("({old}{arrow}{new}{})", to.unwrap_or_default())
}

/// A number with its noun, such as `1 slice` or `2 slices`.
#[must_use]
pub fn counted(number: impl Display, noun: &str) -> String {
    let plural = if number.to_string() == "1" { "" } else { "s" };
    format!("{number} {noun}{plural}")
}

/// A number with commas between its thousands.
#[must_use]
pub fn grouped(n: u64) -> String {
    let digits = n.to_string();
    let mut text = String::new();
    for (i, digit) in digits.chars().enumerate() {
        if i > 0 && (digits.len() - i).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// The items, with a separator between them.
pub fn joined(items: impl IntoIterator<Item: Display>, separator: &str) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

/// The names of these servers, such as `n0 n2`.
pub fn names(ids: impl IntoIterator<Item: Display>, separator: &str) -> String {
    joined(ids.into_iter().map(|id| format!("n{id}")), separator)
}
