//! Checks all that a step's write says, and the server's list of pending writes.
//!
//! The abstract machine knows a server by its disk alone. A storage may rely on any field of a write, so each
//! field must agree with the server's memory.

use super::{Broken, require};
use crate::durable::{Durable, LogWrite, SnapshotWrite};
use crate::effects::{Effects, Input, Persist};
use crate::log::Log;
use crate::node::{Node, PendingWrite};
use crate::types::WriteId;

/// Whether the step's write, or the lack of one, is true of the step.
pub(super) fn refines(
    before: &Node,
    input: &Input,
    after: &Node,
    effects: &Effects,
) -> Result<(), Broken> {
    let persist = effects.persist.as_ref();
    is_written(before, after, persist)?;

    require("the write's number", is_numbered(before, after, persist))?;
    require("the pending writes", lists_pending_writes(before, input, after, persist))?;

    let Some(Persist { write, .. }) = persist else { return Ok(()) };
    if let Some(snapshot) = &write.snapshot {
        require("the written snapshot", is_own_snapshot(snapshot, after.log(), effects))?;
    }
    if let Some(change) = &write.log {
        require("the written entries", has_only_new_entries(change, before.log(), after.log()))?;
    }
    Ok(())
}

/// The step's write changes the disk as the step has changed the memory. So the disk goes the same
/// way, only later.
fn is_written(before: &Node, after: &Node, persist: Option<&Persist>) -> Result<(), Broken> {
    let Some(persist) = persist else {
        let same = before.hard_state() == after.hard_state() && before.log() == after.log();
        return require("hard_state_to_write", same);
    };

    let mut disk = Durable { hard_state: before.hard_state(), log: before.log().clone() };
    disk.apply(&persist.write);
    require("hard_state_to_write", disk.hard_state == after.hard_state())?;
    require("log on disk", disk.log == *after.log())
}

/// The gate would take a write with a reused number for durable. Models renumber writes only between steps.
fn is_numbered(before: &Node, after: &Node, persist: Option<&Persist>) -> bool {
    match persist {
        Some(persist) => {
            persist.id == before.last_write().next() && persist.id == after.last_write()
        }
        None => after.last_write() == before.last_write(),
    }
}

/// The other guards learn from this list whether the term and the vote are on disk. An index in the list is judged
/// once it becomes the durable index, by the claim DurableIndexSound. Safety needs no deadline in the list.
fn lists_pending_writes(
    before: &Node,
    input: &Input,
    after: &Node,
    persist: Option<&Persist>,
) -> bool {
    let reported = if let Input::Persisted(id) = input { *id } else { WriteId::NONE };
    let summary = |write: &PendingWrite| (write.id, write.hard_state);

    let earlier = before.unwritten().iter().filter(|write| write.id > reported).map(summary);
    let new = persist.map(|persist| (persist.id, persist.write.hard_state.is_some()));
    after.unwritten().iter().map(summary).eq(earlier.chain(new))
}

/// [`Durable::apply`] reads only the index of a compaction, but a storage may keep the whole snapshot.
fn is_own_snapshot(written: &SnapshotWrite, log: &Log, effects: &Effects) -> bool {
    let replaces_log = matches!(written, SnapshotWrite::Install(_));
    *written.snapshot() == log.snapshot() && replaces_log == effects.install.is_some()
}

/// A run has no first index, so [`Durable::apply`] can miss a wrong `keep`. A storage that numbers each entry
/// from `keep` would store the entries at wrong indices.
fn has_only_new_entries(change: &LogWrite, before: &Log, after: &Log) -> bool {
    let LogWrite { keep, entries } = change;
    let kept = before.term_at(*keep);
    let first = entries.ids(*keep).next();

    kept.is_some()
        && kept == after.term_at(*keep)
        && *entries == after.entries_after(*keep, u64::MAX)
        && first.is_some_and(|first| !before.contains(first))
}
