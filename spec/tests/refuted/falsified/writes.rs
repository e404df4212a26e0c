//! Makes one field of a write false, or of what the node remembers of its writes.
//!
//! The patterns name every field, so a new field does not compile until it is falsified here.

use quorate_spec::durable::{LogWrite, SnapshotWrite, Write};
use quorate_spec::{
    Entries, HardState, Index, Instant, Node, PendingWrite, Persist, Snapshot, WriteId,
};

use super::lies::{Lies, STRANGER, lie, of_entries, of_snapshot, of_term, within};
use crate::common::open_node::edited;
use crate::common::*;

fn neighbours(number: u64) -> Lies<u64> {
    let lower = number.checked_sub(1).map(|it| lie("lower", it));
    [lie("higher", number + 1)].into_iter().chain(lower).collect()
}

/// `server` is the node after the step.
pub(super) fn of_persist(persist: Option<&Persist>, server: &Node) -> Lies<Option<Persist>> {
    let Some(Persist { id, write }) = persist else {
        let write = Write { hard_state: Some(server.hard_state()), ..Write::default() };
        return vec![lie("added", Some(Persist { id: server.last_write().next(), write }))];
    };

    let numbered = |id| Some(Persist { id: WriteId(id), write: write.clone() });
    let mut lies = within("id", neighbours(id.0), numbered);
    lies.push(lie("left out", None));

    let contents = of_write(write, server).into_iter();
    lies.extend(contents.map(|(name, write)| (name, Some(Persist { id: *id, write }))));
    lies
}

fn of_write(write: &Write, server: &Node) -> Lies<Write> {
    let Write { hard_state, snapshot, log } = write;
    let same = || write.clone();

    let mut lies = within("hard_state", of_hard_state(*hard_state, server), |hard_state| Write {
        hard_state,
        ..same()
    });
    lies.extend(within("log", of_log(log.as_ref(), server), |log| Write { log, ..same() }));

    let snapshots = of_snapshot_write(snapshot.as_ref(), server).into_iter();
    lies.extend(snapshots.map(|(name, snapshot)| (name, Write { snapshot, ..same() })));
    lies
}

fn of_hard_state(written: Option<HardState>, server: &Node) -> Lies<Option<HardState>> {
    let Some(HardState { current_term, voted_for }) = written else {
        return vec![lie("added", Some(server.hard_state()))];
    };

    let mut lies = within("term", of_term(current_term), |current_term| {
        Some(HardState { current_term, voted_for })
    });
    lies.push(lie("vote", Some(HardState { current_term, voted_for: Some(n(STRANGER)) })));
    if voted_for.is_some() {
        lies.push(lie("vote left out", Some(HardState { current_term, voted_for: None })));
    }
    lies.push(lie("left out", None));
    lies
}

fn of_snapshot_write(
    written: Option<&SnapshotWrite>,
    server: &Node,
) -> Lies<Option<SnapshotWrite>> {
    let compaction = |it| Some(SnapshotWrite::Compact(it));
    let installation = |it| Some(SnapshotWrite::Install(it));
    let own = server.log().snapshot();

    match written {
        // A second compaction to the log's own snapshot would be true.
        None => {
            let mut lies = within("compaction added", of_snapshot(&own, server), compaction);
            lies.push(lie("installation added", installation(own)));
            lies
        }
        Some(SnapshotWrite::Compact(snapshot)) => {
            let mut lies = within("compaction", of_snapshot(snapshot, server), compaction);

            let latest = Snapshot::new(snapshot.last, server.log().configuration().clone());
            if latest != *snapshot {
                lies.push(lie("compaction with the latest configuration", compaction(latest)));
            }
            lies.push(lie("compaction as an installation", installation(own)));
            lies.push(lie("compaction left out", None));
            lies
        }
        Some(SnapshotWrite::Install(snapshot)) => {
            let mut lies = within("installation", of_snapshot(snapshot, server), installation);
            lies.push(lie("installation as a compaction", compaction(own)));
            lies.push(lie("installation left out", None));
            lies
        }
    }
}

fn of_log(written: Option<&LogWrite>, server: &Node) -> Lies<Option<LogWrite>> {
    let log = server.log();
    let again_after = |keep| Some(LogWrite { keep, entries: log.entries_after(keep, u64::MAX) });

    let Some(LogWrite { keep, entries }) = written else {
        let last = log.last().index;
        return within(
            "added",
            vec![lie("empty", last), lie("again", last.previous())],
            again_after,
        );
    };
    let with = |entries| Some(LogWrite { keep: *keep, entries });

    let mut lies = within("keep", neighbours(keep.0), |keep| {
        Some(LogWrite { keep: Index(keep), entries: entries.clone() })
    });
    lies.extend(within("entries", of_entries(entries, *keep, server), with));

    let all_but_one = log.last().index.0 - keep.0 - 1;
    lies.push(lie("entries fewer", with(log.entries_after(*keep, all_but_one))));
    lies.push(lie("entries left out", with(Entries::default())));
    lies.push(lie("left out", None));
    lies
}

/// The node's id, its count of writes, and its list of pending writes.
pub(super) fn of_node(node: &Node) -> Lies<Node> {
    let mut lies = vec![lie("id", edited(node, |it| it.id = n(STRANGER)))];

    lies.extend(within("last_write", neighbours(node.last_write().0), |number| {
        edited(node, |it| it.last_write = WriteId(number))
    }));
    lies.extend(within("pending", of_pending(node.unwritten(), node), |list| {
        edited(node, |it| it.unwritten = list)
    }));
    lies
}

fn of_pending(list: &[PendingWrite], node: &Node) -> Lies<Vec<PendingWrite>> {
    let changed = |change: &dyn Fn(&mut Vec<PendingWrite>)| {
        let mut list = list.to_vec();
        change(&mut list);
        list
    };

    let reported = WriteId(node.last_write().0 - list.len() as u64);
    let stays = PendingWrite { id: reported, hard_state: false, durable_to: None, due_by: None };
    let mut lies = vec![lie("added", changed(&|it| it.insert(0, stays)))];
    if list.len() > 1 {
        lies.push(lie("swapped", changed(&|it| it.swap(0, 1))));
    }

    // A long list would only repeat these cases.
    let ends = list.iter().enumerate().filter(|(at, _)| *at == 0 || at + 1 == list.len());
    for (at, write) in ends {
        let PendingWrite { id, hard_state, durable_to, due_by } = *write;
        let further = Some(durable_to.unwrap_or_default().next());
        let other_time = due_by.xor(Some(Instant(u64::MAX)));

        lies.extend(within("id", neighbours(id.0), |id| changed(&|it| it[at].id = WriteId(id))));
        lies.push(lie("hard_state", changed(&|it| it[at].hard_state = !hard_state)));
        lies.push(lie("durable_to", changed(&|it| it[at].durable_to = further)));
        lies.push(lie("due_by", changed(&|it| it[at].due_by = other_time)));
        lies.push(lie("left out", changed(&|it| _ = it.remove(at))));
    }
    lies
}
