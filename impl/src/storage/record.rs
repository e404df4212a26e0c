//! The contents of log entries and snapshots. The protocol never sees these bytes; it knows each
//! entry only by `(term, index)`.

use std::sync::Arc;

use quorate_spec::EntryId;
use quorate_spec::durable::LogWrite;

use crate::storage::state::StateBytes;

/// The bytes of a command. Clones share the same memory.
pub type Payload = Arc<[u8]>;

/// A log entry with its content.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    /// The id of the entry. It is stored and sent together with the content, so that the content of
    /// another entry with the same index is never mistaken for this one (claim EntryIdentity).
    pub id: EntryId,
    /// The content of the entry.
    pub content: Content,
}

/// The content of a log entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Content {
    /// The entry with which a leader begins its term (thesis §3.6.2). State machines do not see it.
    NoOp,
    /// An entry that changes the members (thesis §4.1). The log stores the configuration itself.
    /// State machines do not see this entry.
    Configuration,
    /// A command for the state machine.
    Command(Payload),
}

impl Record {
    /// The length of the command in bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        match &self.content {
            Content::NoOp | Content::Configuration => 0,
            Content::Command(payload) => payload.len(),
        }
    }

    /// Whether the record has no command bytes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// A snapshot of the state machine after entry `last` was applied. The protocol knows only its
/// description, a [`Snapshot`](quorate_spec::Snapshot).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MachineState {
    /// The last entry that the snapshot covers.
    pub last: EntryId,
    /// The bytes that the state machine wrote.
    pub bytes: StateBytes,
}

/// Where the contents of the entries in a step's write come from.
#[derive(Debug)]
pub(crate) enum ContentSource {
    /// The protocol itself: no-ops and configurations need no content from outside.
    Protocol,
    /// The clients whose proposals the step took, in order.
    Clients(Vec<Payload>),
    /// The leader's message, which carried these records.
    Message(Vec<Record>),
    /// The leader's snapshot, which replaces entries.
    Snapshot(StateBytes),
}

impl ContentSource {
    /// The records for the entries that `write` appends. None if they do not match these contents.
    pub(crate) fn records(self, write: &LogWrite) -> Option<Vec<Record>> {
        let ids: Vec<EntryId> = write.entries.ids(write.keep).collect();
        let records: Vec<Record> = match self {
            ContentSource::Protocol => ids.iter().map(|id| protocol_record(*id, write)).collect(),
            ContentSource::Clients(payloads) => ids
                .iter()
                .zip(payloads)
                .map(|(id, payload)| Record { id: *id, content: Content::Command(payload) })
                .collect(),
            ContentSource::Message(records) => {
                records.into_iter().filter(|record| record.id.index > write.keep).collect()
            }
            ContentSource::Snapshot(_) => Vec::new(),
        };

        let are_expected = records.iter().map(|record| record.id).eq(ids);
        if are_expected { Some(records) } else { None }
    }
}

/// The record of an entry that the protocol itself has created in this write.
fn protocol_record(id: EntryId, write: &LogWrite) -> Record {
    let changes_members = write.entries.configurations.iter().any(|(at, _)| *at == id.index);
    let content = if changes_members { Content::Configuration } else { Content::NoOp };
    Record { id, content }
}

#[cfg(test)]
mod tests {
    use quorate_spec::{Entries, Index, Term};

    use super::*;

    fn id(term: u64, index: u64) -> EntryId {
        EntryId { term: Term(term), index: Index(index) }
    }

    fn record(term: u64, index: u64) -> Record {
        Record { id: id(term, index), content: Content::Command(Arc::from([7].as_slice())) }
    }

    fn write(keep: u64, term: u64, count: u64) -> LogWrite {
        LogWrite { keep: Index(keep), entries: Entries::of_term(Index(keep), Term(term), count) }
    }

    #[test]
    fn a_write_takes_only_its_own_records_from_a_message() {
        let message = ContentSource::Message(vec![record(2, 4), record(2, 5), record(2, 6)]);
        assert_eq!(message.records(&write(4, 2, 2)), Some(vec![record(2, 5), record(2, 6)]));
    }

    #[test]
    fn a_record_of_another_term_is_refused() {
        let message = ContentSource::Message(vec![record(1, 5), record(2, 6)]);
        assert_eq!(message.records(&write(4, 2, 2)), None);
    }

    #[test]
    fn missing_records_are_refused() {
        assert_eq!(
            ContentSource::Clients(vec![Arc::from([7].as_slice())]).records(&write(4, 2, 2)),
            None
        );
        assert_eq!(ContentSource::Message(vec![record(2, 5)]).records(&write(4, 2, 2)), None);
    }

    #[test]
    fn entries_without_a_client_are_no_ops() {
        let no_op = Record { id: id(3, 5), content: Content::NoOp };
        assert_eq!(ContentSource::Protocol.records(&write(4, 3, 1)), Some(vec![no_op]));
    }
}
