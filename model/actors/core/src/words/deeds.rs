//! The phrases for what a server has changed: role, vote, log, disk, commit, reads and lease.

use quorate_spec::{Body, Index, Input, Kind, RoleName, Token};

use super::change::{entry_at, extra_entries, memory, progress, progresses, waiting_reads};
use super::labels::{
    group, lasting, lease, members, other_members_on_disk, promise, surplus, whom,
};
use crate::journal::{Change, Trigger};
use crate::{Group, Scenario, Server};

/// The subject of each phrase is the server.
pub(super) fn deeds(scenario: &Scenario, change: &Change) -> Vec<String> {
    let mut news = Vec::new();

    if change.trigger == Trigger::Restart {
        crash(change, &mut news);
        membership(change, &mut news);
    } else {
        // Any other disk has each write at the end of the same step.
        if scenario.has_slow_disks {
            disk(change, &mut news);
        }
        input(change, &mut news);
        election(change, &mut news);
        transfer(change, &mut news);
        answers(change, &mut news);
        replication(change, &mut news);
        reads(change, &mut news);
    }

    // Without clocks, each promise has ended by the next step.
    if scenario.ticks > 0 {
        lease_and_promise(change, &mut news);
    }
    if scenario.has_slow_disks {
        gate(change, &mut news);
    }

    match change.trigger {
        Trigger::Request if change.effects.send.is_empty() => {
            news.push("has no request to send".into())
        }
        Trigger::Repair => news.push("replaces its lost snapshot by this one".into()),
        Trigger::Panic => news.push("panics".into()),
        _ => {}
    }
    if change.effects.fatal.is_some() {
        news.push("reports a fatal error".into());
    }
    news
}

fn crash(change: &Change, news: &mut Vec<String>) {
    let Change { old, new, .. } = change;
    match new.node.role().name() {
        RoleName::Follower if old.node.is_leader() => news.push("no longer leads".into()),
        RoleName::Follower => {}
        role => news.push(format!("starts as {role}")),
    }

    if let Some(lost) = surplus(&memory(old), &memory(new)) {
        news.push(format!("loses {lost}"));
    }
    let restored = extra_entries(new.node.log(), old.node.log());
    if !restored.is_empty() {
        news.push(format!("has {restored:?} again"));
    }

    if new.node.commit_index() != old.node.commit_index() {
        news.push(format!("starts with commit {}", new.node.commit_index()));
    }
    if new.snapshot_lost_in.is_some() {
        news.push(format!("has lost its snapshot up to {:?}", new.node.log().base()));
    }
}

/// What the step's own sentence does not say of its input.
/// What the label of the step does not say about its input. Each input needs a [`Timer`](crate::Timer) or a
/// message that causes it: see `Server::on_timer`.
fn input(change: &Change, news: &mut Vec<String>) {
    let Some(input) = change.input() else { return };
    match input {
        Input::Committed { entry, .. } => {
            news.push(format!("finds {entry:?} applied in its durable store"));
        }
        Input::ReceiveWithoutSnapshot(_) if !change.is_told_of_commit() => {
            news.push("handles that message without its snapshot".into());
        }
        Input::Tick
        | Input::Receive(_)
        | Input::Persisted(_)
        | Input::Propose { .. }
        | Input::ChangeMembers(_)
        | Input::SnapshotTaken { .. }
        | Input::SnapshotFailed { .. }
        | Input::Campaign
        | Input::TransferLeadership(_)
        | Input::Read(_)
        | Input::ReceiveWithoutSnapshot(_)
        | Input::SendSnapshot { .. }
        | Input::LeaderLost { .. } => {}
    }
}

fn disk(change: &Change, news: &mut Vec<String>) {
    let Change { old, new, .. } = change;
    if let Some(written) = surplus(&new.disk, &old.disk) {
        news.push(format!("makes {written} durable"));
    }

    let erased = extra_entries(&old.disk.log, &new.disk.log);
    if !erased.is_empty() {
        news.push(format!("erases {erased:?} from its disk"));
    }
}

/// While a disk is busy: which messages leave, and which wait.
fn gate(change: &Change, news: &mut Vec<String>) {
    let Change { old, new, .. } = change;

    let is_busy = !old.writes.is_empty() || !new.writes.is_empty();
    if is_busy && change.trigger != Trigger::Request {
        news.extend(change.sent.iter().map(|(to, msg)| format!("sends {to:?} {msg:?}")));
    }

    for held @ (_, (_, msg)) in new.gate.held() {
        if old.gate.held().all(|earlier| earlier != held) {
            news.push(format!("lets {msg:?} wait for its disk"));
        }
    }
}

fn election(change: &Change, news: &mut Vec<String>) {
    let Change { old, new, .. } = change;
    let term = new.node.current_term();

    if old.node.is_leader() && !change.leads() {
        news.push("no longer leads".into());
    } else if old.node.campaign().is_some() && new.node.role().name() == RoleName::Follower {
        news.push("ends its campaign".into());
    }

    if term < old.node.current_term() {
        news.push(format!("falls back to {term:?}"));
    } else if change.becomes(RoleName::Candidate) {
        let verb = if change.keeps_term() { "becomes a candidate in" } else { "begins" };
        news.push(format!("{verb} {term:?}"));
    } else if !change.keeps_term() && change.vote().is_none() {
        news.push(format!("moves to {term:?}"));
    }
    if change.becomes(RoleName::PreCandidate) {
        news.push(format!("asks for pre-votes{}", right_to_campaign(new)));
    }

    vote(change, news);
    tally(change, news);
}

fn vote(change: &Change, news: &mut Vec<String>) {
    let cast = change.vote();
    if let Some((candidate, term)) = cast {
        news.push(format!("votes for {} in {term:?}", whom(change.id(), candidate)));
    }

    let earlier = change.old.node.voted_for().filter(|_| change.keeps_term());
    match (earlier, change.new.node.voted_for()) {
        (Some(candidate), None) => news.push(format!("forgets its vote for {candidate:?}")),
        (_, now @ Some(candidate)) if now != earlier && cast.is_none() => {
            news.push(format!("remembers a vote for {candidate:?}"))
        }
        (Some(first), Some(second)) if first != second => {
            news.push(format!("replaces its vote for {}", whom(change.id(), first)))
        }
        _ => {}
    }
}

fn tally(change: &Change, news: &mut Vec<String>) {
    let Change { old, new, .. } = change;
    if change.becomes(RoleName::Leader) {
        news.push(format!("counts votes of {:?}", change.electors()));
        news.push(format!("leads {:?}", new.node.current_term()));
    }

    let Some(campaign) = new.node.campaign() else { return };
    let role = new.node.role().name();
    let earlier = old.node.campaign().filter(|_| !change.becomes(role));
    let known = earlier.map_or(Group::default(), |it| group(&it.granted));

    let noun = if role == RoleName::Candidate { "vote" } else { "pre-vote" };
    for voter in group(&campaign.granted).without(known).ids() {
        news.push(format!("counts a {noun} of {voter:?}"));
    }
}

/// Why a server that is no voter may campaign (thesis §4.2.2). Empty for any other server.
fn right_to_campaign(server: &Server) -> &'static str {
    let Server { node, quorums, .. } = server;
    let superseded = node.log().superseded_configuration(node.commit_index());
    let was_voter = superseded.is_some_and(|members| members.is_voter(node.id()));

    if was_voter && !quorums.members.is_voter(node.id()) {
        " (a former voter may, until it knows that its removal is committed)"
    } else {
        ""
    }
}

fn transfer(change: &Change, news: &mut Vec<String>) {
    let Some(old) = change.old.node.leadership() else { return };
    let Some(new) = change.new.node.leadership() else { return };

    if let Some(transfer) = old.transfer
        && new.transfer.is_none()
    {
        news.push(format!("gives up its handover to {:?}", transfer.to));
    }
    if old.handed_over != new.handed_over {
        let verb = if new.handed_over { "records" } else { "forgets" };
        news.push(format!("{verb} that it has sent a TimeoutNow"));
    }
}

/// A follower appends and then commits. A leader's commit lets it append a configuration, or leave.
fn replication(change: &Change, news: &mut Vec<String>) {
    let Change { old, new, .. } = change;
    let commits_first = change.leads() && new.node.commit_index() <= old.node.log().last().index;

    if commits_first {
        commit(change, news);
    }
    log(change, news);
    membership(change, news);
    if !commits_first {
        commit(change, news);
    }

    if change.leads() && !new.node.is_leader() {
        news.push("no longer leads".into());
    }
}

fn log(change: &Change, news: &mut Vec<String>) {
    let old = change.old.node.log();
    let new = change.new.node.log();

    if new.base() != old.base() {
        let is_installed = change.receives(Kind::InstallSnapshot);
        let verb = if is_installed { "installs the snapshot" } else { "compacts its log" };
        news.push(format!("{verb} up to {:?}", new.base()));
    }

    let dropped = extra_entries(old, new);
    if !dropped.is_empty() {
        news.push(format!("truncates {dropped:?}"));
    }
    let appended = extra_entries(new, old);
    if !appended.is_empty() {
        news.push(format!("appends {appended:?}"));
    }
}

fn membership(change: &Change, news: &mut Vec<String>) {
    let now = &change.new.quorums.members;
    if change.old.quorums.members != *now {
        let is_empty = now.voters.is_empty();
        news.push(if is_empty {
            "knows no voters".into()
        } else {
            format!("now has the {}", members(now))
        });
    }

    if let Some(stored) = other_members_on_disk(&change.new)
        && other_members_on_disk(&change.old).as_ref() != Some(&stored)
    {
        news.push(format!("leaves the {} on its disk", members(&stored)));
    }
}

/// What a leader records of its peers' answers.
fn answers(change: &Change, news: &mut Vec<String>) {
    let Change { old, new, .. } = change;
    for (peer, now) in progresses(new) {
        let earlier = progress(old, *peer);
        if now.match_index != earlier.map_or(Index::ZERO, |it| it.match_index) {
            news.push(format!("counts {peer:?} up to {}", now.match_index));
        }
        if now.heard.round != earlier.map_or(0, |it| it.heard.round) {
            news.push(format!("counts {peer:?} for round {}", now.heard.round));
        }
        if let Some(sent) = now.heard.sent
            && now.heard.sent != earlier.and_then(|it| it.heard.sent)
        {
            news.push(format!("counts {peer:?} for tick {sent}"));
        }
    }
}

fn commit(change: &Change, news: &mut Vec<String>) {
    let earlier = change.old.node.commit_index();
    let index = change.new.node.commit_index();
    if index == earlier {
        return;
    }

    let entry = entry_at(change.new.node.log(), index).filter(|_| index > earlier);
    news.push(match entry {
        Some(entry) if change.leads() && !change.is_told_of_commit() => {
            format!("commits entry {entry:?} (recorded as stored on {:?})", change.holders(index))
        }
        Some(entry) => format!("commits entry {entry:?}"),
        None => format!("moves its commit index from {earlier} to {index}"),
    });
}

fn reads(change: &Change, news: &mut Vec<String>) {
    let Change { old, new, effects, .. } = change;
    for read in waiting_reads(new).iter().filter(|read| !waiting_reads(old).contains(read)) {
        let name = read.token.0;
        news.push(format!("puts read r{name} into round {}, at entry {}", read.round, read.index));
    }

    for read in &effects.reads {
        news.push(match read.outcome {
            Ok(index) => answer(change, read.token, index),
            Err(_) => format!("fails read r{}", read.token.0),
        });
    }
    for reply in &effects.send {
        if let Body::ReadIndexReply { token, index } = reply.message.body {
            news.push(answer(change, token, index));
        }
    }
}

fn answer(change: &Change, token: Token, index: Index) -> String {
    let Change { old, new, .. } = change;
    let text = format!("answers read r{} from entry {index}", token.0);
    if !new.node.is_leader() {
        return text;
    }

    let mut ended = waiting_reads(old).iter().filter(|read| !waiting_reads(new).contains(read));
    let Some(read) = ended.find(|read| read.token == token) else {
        return format!("{text} at once");
    };

    let heard = progresses(new).filter(|(_, peer)| peer.heard.round >= read.round);
    let confirmers = Group::of(heard.map(|(id, _)| *id)).with(change.id());
    format!("{text} (round {} recorded as confirmed by {confirmers:?})", read.round)
}

fn lease_and_promise(change: &Change, news: &mut Vec<String>) {
    let Change { old, new, .. } = change;
    match (lease(old), lease(new)) {
        (was, Some(until)) if was != Some(until) => {
            news.push(format!("has a lease {}", lasting(until)));
        }
        (Some(_), None) => news.push("has no lease any more".into()),
        _ => {}
    }

    match (promise(old), promise(new)) {
        (was, Some(until)) if was != Some(until) => {
            news.push(format!("promises not to vote until {until}"));
        }
        (Some(_), None) if matches!(change.input(), Some(Input::LeaderLost { .. })) => {
            news.push("ends its promise early".into());
        }
        (Some(_), None) if old.now == new.now => news.push("forgets its promise".into()),
        (Some(until), None) => news.push(format!("ends its promise at {until}")),
        _ => {}
    }
}
