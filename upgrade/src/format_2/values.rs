//! Decodes the values in the engine. Each has the version 1, a kind, a body, and an xxh3 of all that,
//! seeded with the directory's incarnation. Numbers have eight bytes, and are little-endian.

use quorate::storage::{Content, Record};
use quorate_spec::small::Set;
use quorate_spec::{
    Configuration, Entries, EntryId, HardState, Index, NodeId, Snapshot, Target, Term,
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

const VERSION: u8 = 1;

// The kinds of values.
const NO_OP: u8 = 1;
const COMMAND: u8 = 2;
const CONFIGURATION: u8 = 3;
const HEAD: u8 = 4;
const MANIFEST: u8 = 5;

/// The state beside the entries, after a group of writes.
pub(crate) struct OldHead {
    pub(super) group: u64,
    pub(crate) hard_state: HardState,
    pub(crate) base: Snapshot,
    pub(crate) last: EntryId,
}

impl OldHead {
    pub(super) fn read(value: &[u8], seed: u64) -> Option<OldHead> {
        let (HEAD, mut body) = checked_body(value, seed)? else { return None };
        let [group, term] = body.numbers()?;
        let voted_for = body.option(|body| body.numbers().map(|[id]| NodeId(id)))?;
        let hard_state = HardState { current_term: Term(term), voted_for };

        let base = Snapshot::new(body.id()?, body.configuration()?);
        let last = body.id()?;
        body.0.is_empty().then_some(OldHead { group, hard_state, base, last })
    }
}

/// Describes the file of a snapshot.
pub(super) struct Manifest {
    pub(super) last: EntryId,
    pub(super) length: u64,
    /// The checksum of the chunks' checksums.
    pub(super) checksum: u64,
}

impl Manifest {
    pub(super) fn read(value: &[u8], seed: u64) -> Option<Manifest> {
        let (MANIFEST, mut body) = checked_body(value, seed)? else { return None };
        let last = body.id()?;
        let [length, checksum] = body.numbers()?;
        body.0.is_empty().then_some(Manifest { last, length, checksum })
    }
}

/// Decodes an entry, if it was written right after the entry `before`.
pub(super) fn entry(value: &[u8], seed: u64, before: EntryId) -> Option<(Record, Entries)> {
    let (kind, mut body) = checked_body(value, seed)?;
    let id = body.id()?;
    let [previous] = body.numbers()?;

    let one = Entries::of_term(before.index, id.term, 1);
    let (content, entries) = match kind {
        NO_OP => (Content::NoOp, one),
        COMMAND => (Content::Command(std::mem::take(&mut body.0).into()), one),
        CONFIGURATION => {
            let entries = Entries::of_configuration(before.index, id.term, body.configuration()?);
            (Content::Configuration, entries)
        }
        _ => return None,
    };

    let follows = id.index == before.index.next() && Term(previous) == before.term;
    (follows && body.0.is_empty()).then_some((Record { id, content }, entries))
}

/// The kind and the body of a value, if its checksum and its version are right.
fn checked_body(value: &[u8], seed: u64) -> Option<(u8, Cursor<'_>)> {
    let (content, checksum) = value.split_last_chunk()?;
    let [VERSION, kind, body @ ..] = content else { return None };
    (xxh3_64_with_seed(content, seed).to_le_bytes() == *checksum).then_some((*kind, Cursor(body)))
}

/// The bytes that are left to read. Each method returns `None` if they are too few or invalid.
pub(crate) struct Cursor<'a>(pub(crate) &'a [u8]);

impl<'a> Cursor<'a> {
    pub(crate) fn bytes(&mut self, count: u64) -> Option<&'a [u8]> {
        self.0.split_off(..usize::try_from(count).ok()?)
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.bytes(N as u64)?.try_into().ok()
    }

    pub(crate) fn numbers<const N: usize>(&mut self) -> Option<[u64; N]> {
        let mut numbers = [0; N];
        for number in &mut numbers {
            *number = u64::from_le_bytes(self.array()?);
        }
        Some(numbers)
    }

    fn id(&mut self) -> Option<EntryId> {
        self.numbers().map(|[term, index]| EntryId { term: Term(term), index: Index(index) })
    }

    fn option<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<Option<T>> {
        match self.array()? {
            [0] => Some(None),
            [1] => read(self).map(Some),
            _ => None,
        }
    }

    fn servers(&mut self) -> Option<Set<NodeId>> {
        let [count] = self.numbers()?;
        (0..count).map(|_| self.numbers().map(|[id]| NodeId(id))).collect()
    }

    fn configuration(&mut self) -> Option<Configuration> {
        let voters = self.servers()?;
        let outgoing = self.servers()?;
        let learners = self.servers()?;
        let target =
            self.option(|it| Some(Target { voters: it.servers()?, learners: it.servers()? }))?;
        Some(Configuration { voters, outgoing, learners, target })
    }
}
