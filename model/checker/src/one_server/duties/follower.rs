//! How a server must answer a leader's entries and snapshots, and what it must learn from them.

use quorate_spec::property::Claim;
use quorate_spec::{AppendOutcome, Body, EntryId, Index, Message, Node};

use super::repair::{known_commit, lacks_snapshot};
use super::{Breaches, ObservedStep};

/// A server stops exactly if its leader contradicts an entry that the server knows to be committed.
pub(super) fn stops(step: &ObservedStep, breaches: &mut Breaches) {
    let log = step.before.log();
    let commit = step.before.commit_index();
    let differs =
        |id: EntryId| id.index <= commit && log.term_at(id.index).is_some_and(|it| it != id.term);
    let contradicts = step.leader_request().is_some_and(|(_, message)| match &message.body {
        Body::AppendEntries { prev, entries, .. } => {
            differs(*prev) || entries.ids(prev.index).any(differs)
        }
        Body::InstallSnapshot { snapshot } => differs(snapshot.last),
        _ => false,
    });

    let does = if contradicts {
        "goes on although its leader contradicts a committed entry"
    } else {
        "stops although nothing contradicts its committed entries"
    };
    let fatal = step.effects.fatal;
    let expected = if contradicts { "a conflict" } else { "none" };
    let mut duty = breaches.duty(Claim::CommittedPrefixStable, does);
    duty.fits("reason to stop", fatal, expected, fatal.is_some() == contradicts);
}

pub(super) fn in_step(step: &ObservedStep, breaches: &mut Breaches) {
    let ObservedStep { before, after, effects, .. } = *step;
    let request = step.leader_request();
    let known = known_commit(step);

    let (expected, commit) = match request {
        Some((from, message)) => {
            let (outcome, commit) = outcome(before, &message.body);
            let withholds =
                lacks_snapshot(step) && matches!(outcome, AppendOutcome::Accepted { .. });
            let outcome = if withholds { AppendOutcome::Stale } else { outcome };
            (Some((from, message.stamp, outcome)), commit)
        }
        None => {
            let stale = step.message().filter(|(_, message)| is_stale_request(before, message));
            let answer = stale.map(|(from, it)| (from, it.stamp, AppendOutcome::Stale));
            (answer, known.unwrap_or(before.commit_index()))
        }
    };

    // An early acknowledgement may precede the answer.
    let answer = effects.send.iter().rev().find_map(|sent| match sent.message.body {
        Body::AppendEntriesReply(outcome) => Some((sent.to, sent.message.stamp, outcome)),
        _ => None,
    });
    let does = "does not tell a leader exactly how far their logs agree";
    breaches.duty(Claim::ReplicationProgress, does).equal("answer", answer, expected);

    if request.is_some() || known.is_some() || !(before.is_leader() || after.is_leader()) {
        let does = "does not learn exactly the commit that it is told of";
        let mut duty = breaches.duty(Claim::CommitProgress, does);
        duty.equal("commit index", after.commit_index(), commit);
    }

    let advances = after.commit_index() > before.commit_index();
    let commits = if advances { Some(after.commit_index()) } else { None };
    let does = "does not tell its driver of a commit";
    let mut duty = breaches.duty(Claim::CommitProgress, does);
    duty.equal("commit", effects.commit, commits);

    let snapshot = request.and_then(|(_, message)| match &message.body {
        Body::InstallSnapshot { snapshot } => Some(snapshot),
        _ => None,
    });
    let lacks = snapshot
        .filter(|it| it.last.index > before.commit_index() && !before.log().contains(it.last));
    let does = "does not restore its state machine from exactly the snapshots that it lacks";
    breaches.duty(Claim::SnapshotProgress, does).equal("snapshot", effects.install.as_ref(), lacks);
}

/// Whether the message is a request of the leader of an earlier term.
fn is_stale_request(node: &Node, message: &Message) -> bool {
    let is_request =
        matches!(message.body, Body::AppendEntries { .. } | Body::InstallSnapshot { .. });
    is_request && message.term < node.current_term()
}

/// The answer to a request of the server's leader, and the commit index after it.
fn outcome(node: &Node, request: &Body) -> (AppendOutcome, Index) {
    let log = node.log();
    let commit = node.commit_index();
    match request {
        Body::AppendEntries { prev, entries, leader_commit } => {
            if prev.index < log.base().index || log.term_at(prev.index) == Some(prev.term) {
                let match_index = entries.last_index(prev.index);
                let commit = commit.max(match_index.min(*leader_commit));
                return (AppendOutcome::Accepted { match_index }, commit);
            }

            let possible = log.ids().filter(|id| id.index <= prev.index && id.term <= prev.term);
            let hint = possible.last().unwrap_or(log.base());
            (AppendOutcome::Conflict { prev_index: prev.index, hint }, commit)
        }
        Body::InstallSnapshot { snapshot } => {
            let match_index = commit.max(snapshot.last.index);
            (AppendOutcome::Accepted { match_index }, match_index)
        }
        _ => (AppendOutcome::Stale, commit),
    }
}
