//! What a server must count as durable, and what its messages may wait for.
//!
//! Safety asks that neither is too early. These duties ask that neither is too late, so that a server
//! with a stalled disk still answers its leader.

use quorate_spec::durable::SnapshotWrite;
use quorate_spec::property::Claim;
use quorate_spec::{AppendOutcome, Body, Gate, Input, Node, Outgoing, WriteId};

use super::{Breaches, Duty, ObservedStep};
use crate::one_server::state::State;

/// The write ids that a gate is tried with begin after these.
const FIRST_WRITES: [u64; 3] = [0, (1 << 32) - 2, u64::MAX - 8];

pub(super) fn in_step(step: &ObservedStep, breaches: &mut Breaches) {
    let ObservedStep { before, input, after, effects, .. } = *step;
    let reported = if let Input::Persisted(id) = input { *id } else { WriteId::NONE };
    let pending = before.unwritten().iter().filter(|write| write.id > reported);
    let issued = effects.persist.as_ref().map(|it| (it.id, it.write.hard_state.is_some()));
    let pending = pending.map(|write| (write.id, write.hard_state)).chain(issued);
    let last = WriteId(before.last_write().0 + u64::from(issued.is_some()));

    let does = "loses track of its pending writes";
    let mut duty = breaches.duty(Claim::DurableIndexSound, does);
    duty.same("pending writes", after.unwritten().iter().map(|it| (it.id, it.hard_state)), pending);
    duty.equal("last write", after.last_write(), last);
    duty.equal("new write", issued.map(|(id, _)| id), issued.map(|_| last));

    let does = "lets a message wait for a write that it does not need";
    let mut duty = breaches.duty(Claim::ReplicationProgress, does);
    for sent in &effects.send {
        let most = if is_acknowledgement(sent) { last } else { last.min(write_of_term(after)) };
        duty.at_most("awaited write", sent.needs, most);
    }

    // Only the first write may delay the answer: until then the disk has not been late.
    let acknowledgements = effects.send.iter().filter(|sent| is_acknowledgement(sent));
    if !before.unwritten().is_empty()
        && let Some(needs) = acknowledgements.map(|sent| sent.needs).min()
    {
        let does = "does not answer its leader while its disk is busy";
        let mut duty = breaches.duty(Claim::ReplicationProgress, does);
        duty.at_most("awaited write", needs, write_of_term(after));
    }
}

fn is_acknowledgement(sent: &Outgoing) -> bool {
    matches!(sent.message.body, Body::AppendEntriesReply(AppendOutcome::Accepted { .. }))
}

/// The write that makes the server's term and vote durable.
pub(super) fn write_of_term(node: &Node) -> WriteId {
    let term = node.unwritten().iter().rfind(|write| write.hard_state);
    term.map_or(WriteId::NONE, |write| write.id)
}

pub(super) fn at_rest(State { node, disk }: &State, breaches: &mut Breaches) {
    let only_appends = disk.pending.iter().enumerate().all(|(earlier, write)| {
        let keeps =
            write.log.as_ref().is_none_or(|it| it.keep == disk.recovered(earlier).log.last().index);
        keeps && !matches!(write.snapshot, Some(SnapshotWrite::Install(_)))
    });
    if only_appends {
        let does = "does not count entries that its disk has reported";
        let mut duty = breaches.duty(Claim::CommitProgress, does);
        duty.at_least("durable index", node.durable_index(), disk.reported.log.last().index);
    }

    let writes = disk.pending.len() as u64;
    let does = "has a gate that does not release each message exactly when its write is reported";
    let mut duty = breaches.duty(Claim::MessageTermPersisted, does);
    for first in FIRST_WRITES {
        try_gate(first, writes, &mut duty);
    }
}

/// A state keeps no messages. So this tries a gate with two messages for each pending write, in both
/// orders, under each pair of reports.
fn try_gate(first: u64, writes: u64, duty: &mut Duty) {
    let ids = || (first + 1..=first + writes).map(WriteId);
    // The second messages are all equal.
    let messages: Vec<_> =
        ids().map(|id| (id, id)).chain(ids().rev().map(|id| (id, WriteId::NONE))).collect();

    for reports in ids().flat_map(|a| ids().map(move |b| [a, b])) {
        let mut gate = Gate::default();
        let mut durable = WriteId(first);
        gate.persisted(durable);
        for (needs, message) in &messages {
            duty.equal("released message", gate.pass(*needs, *message), None);
        }

        for report in reports {
            let freed = messages.iter().filter(|(needs, _)| durable < *needs && *needs <= report);
            duty.same("released messages", gate.persisted(report), freed.map(|(_, it)| *it));

            durable = durable.max(report);
            for id in ids() {
                let expected = if id <= durable { Some(id) } else { None };
                duty.equal("passed message", gate.clone().pass(id, id), expected);
            }
        }
    }
}
