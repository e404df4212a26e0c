//! What a server must count as durable, and what its messages may wait for.
//!
//! Safety asks that neither is too early. These duties ask that neither is too late, so that a server
//! with a stalled disk still answers its leader.

use quorate_spec::durable::SnapshotWrite;
use quorate_spec::property::Claim;
use quorate_spec::{AppendOutcome, Body, Gate, Input, Node, Outgoing, WriteId};

use super::{Breaches, ObservedStep};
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
    let holds = pending.eq(after.unwritten().iter().map(|write| (write.id, write.hard_state)))
        && after.last_write() == last
        && issued.is_none_or(|(id, _)| id == last);
    breaches.require(holds, Claim::DurableIndexSound, "loses track of its pending writes");

    let acknowledges = |sent: &&Outgoing| {
        matches!(sent.message.body, Body::AppendEntriesReply(AppendOutcome::Accepted { .. }))
    };
    let is_prompt = |sent: &Outgoing| waits_for_term_only(after, sent);
    let mut others = effects.send.iter().filter(|sent| !acknowledges(sent));
    let holds = others.all(is_prompt) && effects.send.iter().all(|sent| sent.needs <= last);
    breaches.require(
        holds,
        Claim::ReplicationProgress,
        "lets a message wait for a write that it does not need",
    );
    // Only the first write may delay the answer: until then the disk has not been late.
    let mut acks = effects.send.iter().filter(acknowledges).peekable();
    let answers = before.unwritten().is_empty() || acks.peek().is_none() || acks.any(is_prompt);
    breaches.require(
        answers,
        Claim::ReplicationProgress,
        "does not answer its leader while its disk is busy",
    );
}

/// Whether the message leaves as soon as the server's term and vote are durable.
pub(super) fn waits_for_term_only(node: &Node, sent: &Outgoing) -> bool {
    let term = node.unwritten().iter().rfind(|write| write.hard_state);
    sent.needs <= term.map_or(WriteId::NONE, |write| write.id)
}

pub(super) fn at_rest(State { node, disk }: &State, breaches: &mut Breaches) {
    let only_appends = disk.pending.iter().enumerate().all(|(earlier, write)| {
        let keeps =
            write.log.as_ref().is_none_or(|it| it.keep == disk.recovered(earlier).log.last().index);
        keeps && !matches!(write.snapshot, Some(SnapshotWrite::Install(_)))
    });
    let counts = !only_appends || node.durable_index() >= disk.reported.log.last().index;
    breaches.require(
        counts,
        Claim::CommitProgress,
        "does not count entries that its disk has reported",
    );
    let writes = disk.pending.len() as u64;
    let holds = writes == 0 || FIRST_WRITES.into_iter().all(|first| gate_holds(first, writes));
    let does = "has a gate that does not release each message exactly when its write is reported";
    breaches.require(holds, Claim::MessageTermPersisted, does);
}

/// A state keeps no messages. So this tries a gate with two messages for each pending write, in both
/// orders, under each pair of reports.
fn gate_holds(first: u64, writes: u64) -> bool {
    let ids = || (first + 1..=first + writes).map(WriteId);
    // The second messages are all equal.
    let messages: Vec<_> =
        ids().map(|id| (id, id)).chain(ids().rev().map(|id| (id, WriteId::NONE))).collect();
    ids().flat_map(|a| ids().map(move |b| [a, b])).all(|reports| {
        let (mut gate, mut durable) = (Gate::default(), WriteId(first));
        gate.persisted(durable);
        let holds = messages.iter().all(|(needs, message)| gate.pass(*needs, *message).is_none());
        holds
            && reports.into_iter().all(|report| {
                let freed =
                    messages.iter().filter(|(needs, _)| durable < *needs && *needs <= report);
                let releases = gate.persisted(report).into_iter().eq(freed.map(|(_, it)| *it));
                durable = durable.max(report);
                releases && ids().all(|id| gate.clone().pass(id, id).is_some() == (id <= durable))
            })
    })
}
