//! Finds the rules of Raft that one step breaks, so that a run can point to its cause.
//!
//! No verdict depends on this file: only the properties decide whether a check fails. Each breach is
//! a phrase whose subject is the server. A test shows that sound rules never get one.

use quorate_spec::{Body, Configuration, Durable, Index, Instant, Kind, Message, NodeId, RoleName};

use super::change::{Change, acknowledged, entry_at, extra_entries, memory, progress, progresses};
use super::labels::{lasting, lease, surplus, voters};
use crate::actor::node_id;
use crate::{Group, Msg, Scenario, Server};

/// A rule that this step breaks. If it breaks several, the later ones mostly follow from the first.
pub(super) fn breach(change: &Change) -> Option<String> {
    let mut found = Vec::new();
    if !change.is_restart() {
        memory_loss(change, &mut found);
        vote(change, &mut found);
        grant(change, &mut found);
        campaign(change, &mut found);
        handover(change, &mut found);
        request(change, &mut found);
        snapshot(change, &mut found);
        writes(change, &mut found);
        departures(change, &mut found);
        counts(change, &mut found);
        membership(change, &mut found);
        commit(change, &mut found);
        reads(change, &mut found);
        early_lease(change, &mut found);
    }
    promise(change, &mut found);
    found.into_iter().next()
}

/// A server that has heard a leader keeps its promise for an election timeout (thesis §4.2.3).
fn promise(change: &Change, found: &mut Vec<String>) {
    if let Some(due) = unkept_promise(change.new)
        && unkept_promise(change.old) != Some(due)
    {
        found.push(format!("has heard a leader, but does not promise to wait until {due}"));
    }
}

fn unkept_promise(server: &Server) -> Option<Instant> {
    let (_, due) = server.past.heard?;
    if server.node.promised_until() < due { Some(due) } else { None }
}

/// Without a crash, a server keeps its term, its vote and its commit index (thesis §3.8).
fn memory_loss(change: &Change, found: &mut Vec<String>) {
    let old = &change.old.node;
    let new = &change.new.node;
    let term = old.current_term();

    if new.current_term() < term {
        found.push(format!("lowers its term from {term:?}"));
    }
    if let Some(candidate) = old.voted_for()
        && change.keeps_term()
    {
        match new.voted_for() {
            None => found.push(format!("forgets its vote for {candidate:?} in {term:?}")),
            Some(other) if other == candidate => {}
            Some(other) => {
                found.push(format!("votes for {other:?} after {candidate:?} in {term:?}"))
            }
        }
    }
    if new.commit_index() < old.commit_index() {
        found.push(format!("lowers its commit index to {}", new.commit_index()));
    }
}

/// The conditions for a vote (thesis §3.4, §3.6.1, §4.2.3).
fn vote(change: &Change, found: &mut Vec<String>) {
    let Some((_, message)) = change.received else { return };
    let Body::RequestVote { last, handover } = message.body else { return };
    if change.new_vote().is_none() {
        return;
    }

    let voter = &change.old.node;
    let own = voter.log().last();
    if last < own {
        found.push(format!("votes for a log that ends at {last:?}, although its own has {own:?}"));
    }
    if message.term < voter.current_term() {
        found.push(format!("grants a request of the past term {:?}", message.term));
    }
    if change.old.past.has_leader(voter) && !handover {
        found.push("votes while it leads or hears a leader".into());
    }
}

/// A term begins with the pre-votes of a quorum, and is won with its votes (thesis §3.4, §9.6).
fn campaign(change: &Change, found: &mut Vec<String>) {
    let Change { old, new, .. } = change;
    let term = new.node.current_term();
    let among = voters(old.node.log().configuration());
    let is_handover = change.sender_of(Kind::TimeoutNow).is_some();

    if change.becomes(RoleName::PreCandidate) && old.past.heard.is_some() {
        found.push("campaigns while it hears a leader".into());
    }
    if change.becomes(RoleName::Candidate) {
        let backers = change.granters(Kind::PreVoteGrant);
        if !is_handover && !change.is_quorum(backers) {
            found.push(format!(
                "begins {term:?} on the pre-votes of {backers:?}, no quorum of its {among}"
            ));
        }
        if new.node.campaign().is_some_and(|it| !it.granted.is_empty()) {
            found.push(format!("counts votes for {term:?} before it has asked for any"));
        }
    }

    let electors = change.granters(Kind::VoteGrant);
    let wins = change.becomes(RoleName::Leader);
    if wins && !change.is_quorum(electors) {
        found.push(format!("wins with {electors:?}, no quorum of its {among}"));
    }
}

/// A campaign counts only the grants of its own term.
fn grant(change: &Change, found: &mut Vec<String>) {
    let Some((voter, message)) = change.received else { return };
    let (noun, term, next_role) = match message.body {
        Body::RequestVoteReply { granted: true } => ("vote", message.term, RoleName::Leader),
        Body::PreVoteReply { granted: true, asked_in, .. } => {
            ("pre-vote", asked_in, RoleName::Candidate)
        }
        _ => return,
    };

    let is_added = has_grant(change.new, voter) && !has_grant(change.old, voter);
    let is_counted = is_added || change.becomes(next_role);
    if is_counted && term < change.old.node.current_term() {
        found.push(format!("counts {voter:?}, whose {noun} was of an earlier term"));
    }
}

fn has_grant(candidate: &Server, voter: NodeId) -> bool {
    candidate.node.campaign().is_some_and(|it| it.granted.contains(&voter))
}

/// Only the present leader's TimeoutNow lets a candidate override the promises (thesis §3.10).
fn handover(change: &Change, found: &mut Vec<String>) {
    let Change { old, new, .. } = change;
    if change.becomes(RoleName::Candidate) && new.node.campaign().is_some_and(|it| it.handover) {
        match change.received {
            Some((_, Message { body: Body::TimeoutNow, term, .. })) => {
                if *term < old.node.current_term() {
                    found.push(format!("obeys a TimeoutNow of the past term {term:?}"));
                }
            }
            _ => found.push("claims a handover without a TimeoutNow".into()),
        }
    }

    if new.node.is_leader() && has_handed_over(old) && !has_handed_over(new) {
        found.push("forgets that it has sent a TimeoutNow".into());
    }
    let is_risky = has_handed_over(new) && lease(new).is_some();
    let was_risky = has_handed_over(old) && lease(old).is_some();
    if is_risky && !was_risky {
        found.push("holds a lease after it has sent a TimeoutNow".into());
    }
}

fn has_handed_over(leader: &Server) -> bool {
    leader.node.leadership().is_some_and(|it| it.handed_over)
}

/// A server writes its term, its vote and its log, and knows what is durable (thesis §3.8).
fn writes(change: &Change, found: &mut Vec<String>) {
    let Change { old, new, .. } = change;
    if let Some(missing) = unwritten(new)
        && unwritten(old).as_ref() != Some(&missing)
    {
        found.push(format!("has a disk that will lack {missing}"));
    }

    if overrates_disk(new) && !overrates_disk(old) {
        let index = new.node.durable_index();
        found.push(format!("takes its entry {index} for durable, although its disk lacks it"));
    }
}

/// What the server has in memory, but neither on disk nor in a pending write.
fn unwritten(server: &Server) -> Option<String> {
    let mut disk = Durable::clone(&server.disk);
    for pending in &server.writes {
        disk.apply(&pending.write);
    }
    surplus(&memory(server), &disk)
}

fn overrates_disk(server: &Server) -> bool {
    !is_on_disk(server, server.node.durable_index())
}

/// Whether the disk has the entry that the server has in memory at this index.
fn is_on_disk(server: &Server, index: Index) -> bool {
    match entry_at(server.node.log(), index) {
        Some(entry) => server.disk.log.covers(entry),
        None => index <= server.disk.log.last().index,
    }
}

/// A message leaves only when the disk has what it promises (thesis §3.8).
fn departures(change: &Change, found: &mut Vec<String>) {
    let sender = change.new;
    let disk = sender.disk.hard_state;

    for envelope in &change.sent {
        let Msg::Raft { message: Message { term, body, .. }, backs } = &envelope.msg else {
            continue;
        };
        let kind = body.kind();
        let to = node_id(envelope.dst);

        // A message that has waited for a write may be of a term that the sender has left since.
        let is_current = *term == sender.node.current_term();
        if disk.current_term < *term {
            found.push(format!("sends its {kind:?} before its disk has {term:?}"));
        } else if is_current && kind == Kind::VoteGrant && disk.voted_for != Some(to) {
            found.push(format!("sends its vote for {to:?} before its disk has it"));
        } else if let Some(index) = acknowledged(body)
            && is_current
            && !is_on_disk(sender, index)
        {
            found.push(format!("acknowledges entry {index} before its disk has it"));
        }

        if kind == Kind::PreVoteGrant && !backs && !body.is_inquiry() {
            found.push("grants a pre-vote while it leads or hears a leader".into());
        }
    }
}

/// How a follower takes entries (thesis §3.5).
fn request(change: &Change, found: &mut Vec<String>) {
    let Some((_, message)) = change.received else { return };
    let Body::AppendEntries { prev, entries, leader_commit } = &message.body else { return };
    if !acts_on_request(change) {
        return;
    }

    let old = change.old.node.log();
    let new = change.new.node.log();
    if message.term < change.old.node.current_term() {
        found.push(format!("acts on a request of the past term {:?}", message.term));
    }
    if !old.covers(*prev) {
        found.push(format!("acts on the request, although its log lacks {prev:?}"));
    }
    if let Some(entry) = entries.ids(prev.index).find(|it| !new.covers(*it)) {
        found.push(format!("acts on the request, but does not take {entry:?}"));
    }

    let end = entries.last_index(prev.index);
    let dropped = extra_entries(old, new);
    if dropped.first().is_some_and(|entry| entry.index > end) {
        found.push(format!("truncates {dropped:?}, which the request does not contradict"));
    }
    if change.acknowledgement() > Some(end) {
        found.push(format!("acknowledges more than the request, which ends at {end}"));
    }

    let committed = change.commit().map_or(Index::ZERO, |entry| entry.index);
    if committed > end {
        found.push(format!("commits more than the request, which ends at {end}"));
    }
    if committed > *leader_commit {
        found.push(format!("commits more than the leader, which is at {leader_commit}"));
    }
}

/// The follower's answer may still wait for a write, and may even be a refusal.
fn acts_on_request(change: &Change) -> bool {
    let has_new_log = change.old.node.log() != change.new.node.log();
    has_new_log || change.commit().is_some() || change.acknowledgement().is_some()
}

/// A snapshot replaces only committed entries, or a log that contradicts it (thesis §5.1).
fn snapshot(change: &Change, found: &mut Vec<String>) {
    let old = change.old.node.log();
    let new = change.new.node.log();
    if new.base() != old.base() && new.base().index > change.new.node.commit_index() {
        found.push(format!("compacts {:?}, which it has not committed", new.base()));
    }

    let Some(Body::InstallSnapshot { snapshot }) = change.body() else { return };
    let dropped = extra_entries(old, new);
    if old.covers(snapshot.last) && !dropped.is_empty() {
        found.push(format!("truncates {dropped:?}, which the snapshot does not contradict"));
    }
    if acts_on_request(change) && !new.covers(snapshot.last) {
        found.push(format!("acts on the snapshot, but keeps a log without {:?}", snapshot.last));
    }
}

/// A leader counts only what a peer has answered in its term (thesis §3.5, §6.4).
fn counts(change: &Change, found: &mut Vec<String>) {
    for (&peer, now) in progresses(change.new) {
        let earlier = progress(change.old, peer);
        let answer = change.answer_of(peer);

        // A leader cannot see its peer's disk, so it is right to believe a false acknowledgement.
        let index = now.match_index;
        let has_risen = index > earlier.map_or(Index::ZERO, |it| it.match_index);
        let is_acknowledged = answer.and_then(|it| acknowledged(&it.body)) >= Some(index);
        if has_risen && !is_acknowledged {
            found.push(format!(
                "counts {peer:?} up to {index} without such an acknowledgement in its term"
            ));
        }

        let heard = earlier.map(|it| it.heard).unwrap_or_default();
        let stamp = answer.map(|it| it.stamp).unwrap_or_default();
        if now.heard.round > heard.round.max(stamp.round) {
            found.push(format!("counts {peer:?} for a round that {peer:?} has not answered"));
        }
        if let Some(tick) = now.heard.sent
            && Some(tick) > heard.sent.max(stamp.sent)
        {
            found
                .push(format!("counts {peer:?}'s promise from {tick}, a tick it has not answered"));
        }
    }
}

/// A leader commits an entry of its term that a quorum has on disk (thesis §3.6.2).
fn commit(change: &Change, found: &mut Vec<String>) {
    let Some(entry) = change.commit() else { return };
    if !change.leads() {
        return;
    }

    let holders = change.holders(entry);
    if !change.is_quorum(holders) {
        let among = voters(change.old.node.log().configuration());
        found.push(format!(
            "commits when only {holders:?} have {entry:?}, no quorum of its {among}"
        ));
    }
    if entry.term < change.new.node.current_term() {
        found.push(format!("commits {entry:?}, an entry of an earlier term, by counting copies"));
    }
}

/// Voters change through a joint configuration, one committed step at a time (thesis §4.3).
fn membership(change: &Change, found: &mut Vec<String>) {
    let Change { old, new, .. } = change;
    let log = new.node.log();
    if new.quorums.members != *log.configuration() && old.node.log() != log {
        found.push(format!("does not use its log's latest {}", voters(log.configuration())));
    }
    if !change.leads() {
        return;
    }

    let (mut since, mut present) = old.node.log().latest_configuration();
    for (index, next) in log.configurations() {
        if *index <= since {
            continue;
        }

        if !may_follow(present, next) {
            let to = if next.is_joint() { "to" } else { "straight to" };
            found.push(format!("goes from the {} {to} the {}", voters(present), voters(next)));
        } else if since > new.node.commit_index() {
            found.push(format!("changes members before it has committed those of entry {since}"));
        } else if !has_own_commit(new) {
            found.push("changes members before it has committed an entry of its term".into());
        }
        since = *index;
        present = next;
    }
}

fn may_follow(present: &Configuration, next: &Configuration) -> bool {
    let kept = if next.is_joint() { &next.outgoing } else { &next.voters };
    *kept == present.voters
}

fn has_own_commit(leader: &Server) -> bool {
    let node = &leader.node;
    node.log().term_at(node.commit_index()) == Some(node.current_term())
}

/// A read waits for a round that leaves after it, and covers the leader's commits (thesis §6.4).
fn reads(change: &Change, found: &mut Vec<String>) {
    let Change { old, new, .. } = change;
    let asked = progresses(old).map(|(_, peer)| peer.asked).max().unwrap_or(0);

    for read in change.queued_reads() {
        let is_own = new.node.log().term_at(read.index) == Some(new.node.current_term());
        if read.round <= asked {
            found.push(format!("puts a read into round {}, which has already left", read.round));
        }
        if read.index < old.node.commit_index() || !is_own {
            found.push(format!(
                "puts a read at entry {}, before its commit or its own term",
                read.index
            ));
        }
    }

    for read in change.answered_reads() {
        if !change.is_quorum(change.confirmers(read.round)) {
            found.push(format!("answers a read before a quorum confirms round {}", read.round));
        }
    }

    if let Some(Body::ReadIndexReply { token, .. }) = change.body() {
        let waited = old.node.forwards().iter().any(|it| it.token == *token);
        let waits = new.node.forwards().iter().any(|it| it.token == *token);
        let has_answered = new.node.forwards().len() < old.node.forwards().len();
        if has_answered && (waits || !waited) {
            found.push(format!("answers another read with the reply for r{}", token.0));
        }
    }
}

/// A lease needs a commit in the leader's term (thesis §6.4.1).
fn early_lease(change: &Change, found: &mut Vec<String>) {
    let Change { old, new, .. } = change;
    if lease(new) > lease(old) && !has_own_commit(new) {
        found.push("takes a lease before it has committed an entry of its term".into());
    }
}

/// A lease lasts for the scenario's duration, from a request that a quorum has answered.
pub(super) fn overlong_lease(scenario: &Scenario, change: &Change) -> Option<String> {
    let until = lease(change.new)?;
    let duration = scenario.params.lease?.duration;

    let covers = |sent: Instant| sent.after(duration) >= until;
    let recent = progresses(change.new).filter(|(_, peer)| peer.heard.sent.is_some_and(covers));
    let backers = Group::of(recent.map(|(id, _)| *id)).with(change.id());
    if lease(change.old) == Some(until) || change.is_quorum(backers) {
        return None;
    }

    let until = lasting(until);
    Some(format!(
        "takes a lease {until}, more than {duration} ticks after the last request that a quorum answered"
    ))
}
