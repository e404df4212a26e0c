//! What a leader must make of its peers' answers: their progress, commits, reads, and its own removal.

use quorate_spec::property::Claim;
use quorate_spec::role::{Pace, Progress};
use quorate_spec::{AppendOutcome, Body, Index, Input, Node, NodeId};

use super::{Breaches, Duty, ObservedStep, quorum_value};

pub(super) fn in_step(step: &ObservedStep, breaches: &mut Breaches) {
    let ObservedStep { before, after, .. } = *step;
    for (id, is) in after.leadership().iter().flat_map(|it| &it.peers) {
        let does = "does not update a peer's progress as its answers say";
        let mut duty = breaches.duty(Claim::ReplicationProgress, does);
        match before.leadership().and_then(|was| was.peers.get(id)) {
            Some(was) => progresses(step, *id, was, is, &mut duty),
            None => {
                duty.equal("next index", is.next_index, before.log().last().index.next());
                duty.equal("pace and asked round", (&is.pace, is.asked), (&Pace::Probe, 0));
            }
        }
    }

    reads(step, breaches);
    if before.is_leader() && before.current_term() == after.current_term() {
        commits(step, breaches);
    }
    leaves(step, breaches);
}

/// A read waits no longer than it must: it keeps its round, and its entry is committed or begins the term.
fn reads(step: &ObservedStep, breaches: &mut Breaches) {
    let Some(is) = step.after.leadership() else { return };
    let old_reads = step.before.leadership().map_or(&[][..], |was| &was.reads);
    let round = step.before.leadership().map_or(0, |was| was.round);
    let log = step.after.log();
    let commit = step.after.commit_index();
    let first = || log.ids().find(|id| id.term == step.after.current_term()).map(|id| id.index);

    let does = "lets a read wait for more than it needs";
    let mut duty = breaches.duty(Claim::ReadProgress, does);
    for read in &is.reads {
        let asker = (read.token, read.forwarded_by);
        match old_reads.iter().find(|it| (it.token, it.forwarded_by) == asker) {
            Some(was) => duty.equal("read", read, was),
            None => {
                duty.equal("round of the read", read.round, is.round);
                duty.one_of("index of the read", Some(read.index), &[Some(commit), first()]);
            }
        }
    }
    duty.one_of("round", is.round, &[round, round + 1]);
}

/// Whether this answer is a conflict that the leader has to act on. A late one changes nothing.
pub(super) fn moves_probe(peer: &Progress, outcome: AppendOutcome) -> bool {
    let AppendOutcome::Conflict { prev_index, .. } = outcome else { return false };
    match peer.pace {
        Pace::Probe => prev_index.next() == peer.next_index,
        Pace::Replicate(_) => prev_index > peer.match_index,
        Pace::Snapshot(_) => false,
    }
}

/// How a step must change what the leader knows of a peer.
fn progresses(step: &ObservedStep, id: NodeId, was: &Progress, is: &Progress, duty: &mut Duty) {
    duty.equal("match index", is.match_index, matched(step, id));
    duty.equal("asked round", is.asked, was.asked);

    let paced = (&is.pace, is.next_index);
    match step.answer_of(id).map(|(_, outcome)| outcome) {
        Some(AppendOutcome::Accepted { .. }) => match (&was.pace, &is.pace) {
            (Pace::Snapshot(index), _) if is.match_index < *index => {
                duty.equal("pace", &is.pace, &was.pace)
            }
            (Pace::Replicate(sent), Pace::Replicate(open)) => {
                duty.same("window", open, sent.iter().filter(|last| **last > is.match_index));
            }
            _ => duty.equal("pace", &is.pace, &Pace::Replicate(Vec::new())),
        },
        Some(outcome @ AppendOutcome::Conflict { hint, .. }) if moves_probe(was, outcome) => {
            let known = step.before.log().known(Index::ZERO, hint.index);
            let possible = known.filter(|id| id.term <= hint.term).last().unwrap_or_default();
            let next = possible.index.max(was.match_index).next().min(was.next_index);
            duty.equal("pace and next index", paced, (&Pace::Probe, next));
        }
        _ => match *step.input {
            Input::SnapshotFailed { peer, index }
                if peer == id && was.pace == Pace::Snapshot(index) =>
            {
                duty.equal("pace and next index", paced, (&Pace::Probe, was.next_index));
            }
            _ => duty.equal("pace and next index", paced, (&was.pace, was.next_index)),
        },
    }
}

/// What the peer has acknowledged, this step included.
fn matched(step: &ObservedStep, id: NodeId) -> Index {
    let Some(peer) = step.before.leadership().and_then(|it| it.peers.get(&id)) else {
        return Index::ZERO;
    };
    match step.answer_of(id) {
        Some((_, AppendOutcome::Accepted { match_index })) => peer.match_index.max(match_index),
        _ => peer.match_index,
    }
}

/// After each acknowledgement and each report, a leader commits what a quorum has.
fn commits(step: &ObservedStep, breaches: &mut Breaches) {
    let ObservedStep { before, input, after, .. } = *step;
    let accepts =
        |id: &NodeId| matches!(step.answer_of(*id), Some((_, AppendOutcome::Accepted { .. })));
    let counts = match input {
        Input::Persisted(id) => before.unwritten().iter().any(|write| write.id <= *id),
        _ => before.leadership().is_some_and(|it| it.peers.keys().any(accepts)),
    };
    if !counts {
        return;
    }

    let held = quorum_value(before, after.durable_index(), |id| matched(step, id));
    let own = held.filter(|at| before.log().term_at(*at) == Some(before.current_term()));
    let mut duty = breaches.duty(Claim::CommitProgress, "does not commit what a quorum has");
    duty.at_least("commit index", after.commit_index(), own.unwrap_or_default());
}

/// Within its term, a leader steps down only at a tick or after its removal. After its removal, it hands
/// over to a voter with its whole log: to the target of its transfer, if it can.
fn leaves(step: &ObservedStep, breaches: &mut Breaches) {
    let ObservedStep { before, input, after, effects, .. } = *step;
    let (at, members) = before.log().latest_configuration();
    let is_removed = !members.is_voter(before.id()) && at <= after.commit_index();
    let leadership = before.leadership().filter(|_| before.current_term() == after.current_term());
    if leadership.is_some() && *input != Input::Tick {
        let does = "does not lead exactly until its removal is committed";
        let mut duty = breaches.duty(Claim::ReconfigCompletes, does);
        duty.equal("to lead", after.is_leader(), !is_removed);
    }

    let has_whole_log =
        |id: &NodeId| members.is_voter(*id) && matched(step, *id) == before.log().last().index;
    let successor = leadership.filter(|_| is_removed).and_then(|leadership| {
        let target = leadership.transfer.map(|transfer| transfer.to).filter(has_whole_log);
        target.or(step.message().map(|(from, _)| from).filter(has_whole_log))
    });

    let told = effects.send.iter().filter(|sent| sent.message.body == Body::TimeoutNow);
    let does = "does not hand over to the right voter as it leaves";
    let mut duty = breaches.duty(Claim::TransferProgress, does);
    duty.same("successor", told.map(|sent| sent.to), successor);
}

/// A read that a quorum has confirmed waits no longer than for its entry.
pub(super) fn at_rest(node: &Node, breaches: &mut Breaches) {
    let Some(leadership) = node.leadership() else { return };
    let heard = |id: NodeId| leadership.peers.get(&id).map_or(0, |peer| peer.heard.round);
    let confirmed = quorum_value(node, u64::MAX, heard).unwrap_or(0);
    let waits =
        leadership.reads.iter().find(|it| it.round <= confirmed && it.index <= node.commit_index());

    let does = "does not answer a read that a quorum has confirmed";
    let mut duty = breaches.duty(Claim::ReadProgress, does);
    duty.equal("waiting read", waits, None);
}
