//! What a rejected step wrote, sent and published, and what its server then has.
//!
//! These sentences repeat the journal. They do not say which of the facts is the wrong one.

use quorate_spec::durable::{SnapshotWrite, Write};
use quorate_spec::{
    Body, Configuration, Durable, HardState, Index, Input, Outgoing, Params, ReadView,
};

use super::change::{entry_at, memory, progresses, written};
use super::labels::{answered, lasting, members, message, promise, snapshot, surplus, vote};
use super::text::{count, listed};
use crate::journal::{Change, Trigger};
use crate::{Scenario, Server};

/// The facts of the change at this position of a step, as sentences.
pub(super) fn facts(scenario: &Scenario, step: &[&Change], position: usize) -> String {
    let change = step[position];
    let later = &step[position + 1..];
    let id = change.id();
    let mut facts = Vec::new();

    for earlier in &step[..position] {
        if let Some(persist) = &earlier.effects.persist {
            facts.push(format!("Earlier in this step, {id:?} wrote {}.", write(&persist.write)));
        }
        for (to, msg) in &earlier.sent {
            facts.push(format!("Earlier in this step, {id:?} sent {to:?} {msg:?}."));
        }
    }

    input(change, &mut facts);
    if change.trigger != Trigger::Restart {
        effects(scenario, change, later, &mut facts);
    }
    numbers_of_writes(change, &mut facts);
    storage(scenario, &change.new, &mut facts);
    peers(change, &mut facts);
    times(&scenario.params_of(id), change, &mut facts);

    for Outgoing { to, message: content, .. } in later.iter().flat_map(|it| &it.effects.send) {
        facts.push(format!("Later in this step, {id:?} sends {to:?} {}.", message(content)));
    }
    facts.join(" ")
}

/// The parts of the input that the step's own sentence leaves out.
fn input(change: &Change, facts: &mut Vec<String>) {
    let id = change.id();
    if let Some(Input::SendSnapshot { index, .. }) = change.input() {
        let committed = change.old.node.commit_index();
        facts.push(format!(
            "{id:?} has commit {committed}, and is asked for a snapshot up to {index}."
        ));
    }

    let Some(envelope) = change.received() else { return };
    if envelope.to != id {
        facts.push(format!("The message is for {id:?}'s former id."));
    }

    let body = &envelope.message.body;
    if let Body::AppendEntries { entries, .. } = body {
        let carried = entries.configurations.iter().map(configuration);
        facts.extend(carried.map(|it| format!("The message has {it}.")));
    }
    if let Body::PreVoteReply { round, .. } = body
        && change.old.node.campaign().is_some_and(|campaign| campaign.round != *round)
    {
        facts.push("The message answers another round than the present one.".into());
    }
}

/// A fast disk finishes a write within the step, which can cause the `later` changes.
fn effects(scenario: &Scenario, change: &Change, later: &[&Change], facts: &mut Vec<String>) {
    let Change { effects, new, .. } = change;

    let written = effects.persist.as_ref().map_or("nothing".into(), |it| write(&it.write));
    facts.push(format!("{:?} writes {written}.", change.id()));

    let sends_later = later.iter().any(|it| !it.effects.send.is_empty());
    if effects.send.is_empty() && !sends_later {
        let sent = if change.sent.is_empty() {
            "nothing new"
        } else {
            "only messages that have waited for its disk"
        };
        facts.push(format!("It sends {sent}."));
    }
    for Outgoing { needs, to, message: content } in &effects.send {
        let pending = new.writes.len();
        let when = match new.writes.iter().filter(|write| write.id <= *needs).count() {
            0 => "without waiting for a write".into(),
            _ if !scenario.has_slow_disks => "after its write, within this step".into(),
            all if all == pending => {
                format!("once its disk finishes {}", count(all as u64, "write"))
            }
            some => format!("once its disk finishes {some} of {pending} pending writes"),
        };
        facts.push(format!("It sends {to:?} {} {when}.", message(content)));
    }

    let publishes_later = later.iter().any(|it| it.effects.publish.is_some());
    facts.push(match effects.publish {
        Some(published) => format!("It publishes {}.", view(published)),
        None if publishes_later => "It publishes only later in this step.".into(),
        None => "It publishes nothing.".into(),
    });
}

/// Only the two guards about these numbers need them.
fn numbers_of_writes(change: &Change, facts: &mut Vec<String>) {
    let guard = change.rejection().and_then(|rejection| rejection.guard);
    if !matches!(guard, Some("the write's number" | "the pending writes")) {
        return;
    }

    if let Some(persist) = &change.effects.persist {
        facts.push(format!("The write has the number {}.", persist.id.0));
    }

    let before = change.old.node.last_write().0;
    let after = change.new.node.last_write().0;
    facts.push(format!("The number of the latest write was {before}, and is now {after}."));

    let pending = Vec::from_iter(change.new.node.unwritten().iter().map(|write| {
        let content = if write.hard_state { "with" } else { "without" };
        format!("write {} ({content} the term)", write.id.0)
    }));
    let pending = if pending.is_empty() { "no write".into() } else { listed(&pending) };
    facts.push(format!("{:?} lists {pending} as pending.", change.id()));
}

fn write(write: &Write) -> String {
    let mut parts = Vec::from_iter(write.hard_state.map(hard_state));

    parts.extend(write.snapshot.as_ref().map(|it| match it {
        SnapshotWrite::Compact(taken) => format!("a snapshot {}", snapshot(taken)),
        SnapshotWrite::Install(got) => {
            format!("a snapshot {} in place of its whole log", snapshot(got))
        }
    }));

    if let Some(log) = &write.log {
        let entries = Vec::from_iter(log.entries.ids(log.keep));
        parts.push(format!("{entries:?} after index {}", log.keep));
        parts.extend(log.entries.configurations.iter().map(configuration));
    }
    listed(&parts)
}

fn configuration((index, configuration): &(Index, Configuration)) -> String {
    format!("the {} in entry {index}", members(configuration))
}

fn view(view: ReadView) -> String {
    let leader = view.leader.map_or("no leader".into(), |id| format!("leader {id:?}"));
    let lease = view.lease_until.map_or("no lease".into(), |it| format!("a lease {}", lasting(it)));
    format!("term {}, {leader}, commit {} and {lease}", view.term, view.commit_index)
}

/// The server's memory, and where its disk differs.
fn storage(scenario: &Scenario, server: &Server, facts: &mut Vec<String>) {
    let Server { node, disk, writes, .. } = server;
    let memory = memory(server);
    facts.push(format!("{:?}'s memory now has {}.", node.id(), contents(&memory)));

    let written = written(server);
    if written != memory {
        let subject = if writes.is_empty() { "Its disk has" } else { "Its disk will have" };
        facts.push(format!("{subject} {}.", contents(&written)));
    } else if scenario.has_slow_disks
        && let Some(missing) = surplus(&memory, disk)
    {
        facts.push(format!("Its disk still lacks {missing}."));
    }

    let durable = node.durable_index();
    let end = disk.log.last();
    let differs = entry_at(node.log(), durable).is_some_and(|entry| !disk.log.covers(entry));
    if differs || durable > end.index.min(node.log().last().index) {
        facts.push(format!(
            "It considers its log durable up to {durable}, and the log on its disk ends at {end:?}."
        ));
    }
}

fn contents(state: &Durable) -> String {
    let log = &state.log;
    let base = log.snapshot();

    let mut parts = vec![hard_state(state.hard_state)];
    parts.push(match base.last.index {
        Index::ZERO => format!("the initial {}", members(&base.configuration)),
        _ => format!("a snapshot {}", snapshot(&base)),
    });
    parts.push(format!("the log {:?}", Vec::from_iter(log.ids())));
    parts.extend(log.configurations().map(configuration));
    listed(&parts)
}

fn hard_state(state: HardState) -> String {
    format!("term {} with {}", state.current_term, vote(state.voted_for))
}

/// A leader's peers. No guard of the proof reads when they were heard, but the stricter claims do.
fn peers(change: &Change, facts: &mut Vec<String>) {
    if change.rejection().is_some_and(|it| it.guard.is_some()) {
        return;
    }

    let leader = if change.new.node.is_leader() { &change.new } else { &change.old };
    let peers = Vec::from_iter(progresses(leader).map(|(id, peer)| match peer.last_contact {
        Some(_) => format!("{id:?} (recorded as heard)"),
        None => format!("{id:?}"),
    }));
    if !peers.is_empty() {
        facts.push(format!("As leader, it has tracked {}.", listed(&peers)));
    }
}

/// The lease and the promise, beside the settings for their lengths.
fn times(params: &Params, change: &Change, facts: &mut Vec<String>) {
    let server = &change.new;

    if let Some((until, lease)) = server.view.lease_until.zip(params.lease) {
        facts.push(format!(
            "Readers see a lease {}. The configured length of a lease is {}, and {:?} counts {}.",
            lasting(until),
            lease.duration,
            change.id(),
            answered(server)
        ));
    }

    // Without leases, times would only distract from any other rule.
    let guard = change.rejection().and_then(|it| it.guard);
    if params.lease.is_some() || guard.is_some_and(|name| name.starts_with("promise")) {
        let timeout = params.election_timeout;
        let promise = promise(server).map_or("no promise".into(), |until| {
            format!("a promise until {until}. An election timeout lasts {timeout}")
        });
        facts.push(format!("Its clock shows {}, and it has {promise}.", server.now));
    }
}
