//! Encodes and decodes the records of the log. `docs/internals/log-format.md` describes the format.

use std::sync::Arc;

use quorate_spec::small::Set;
use quorate_spec::{Configuration, EntryId, HardState, Index, NodeId, Snapshot, Target, Term};
use quorate_sync::RecordPlace;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::storage::record::{Content, Record};

const NO_OP: u32 = 1;
const COMMAND: u32 = 2;
const CONFIGURATION: u32 = 3;
const HEAD: u32 = 4;

/// The length of a record's header in bytes.
pub(super) const HEADER: usize = 32;

/// The length of a record with an empty command: the header, the entry's id and the previous term.
const SHORTEST_ENTRY: usize = HEADER + 3 * 8;

/// Records begin at multiples of this many bytes.
pub(super) const ALIGNMENT: usize = 8;

/// The header of a record, after its checksum was checked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct RecordHeader {
    /// The length of the body in bytes.
    pub(super) length: usize,
    kind: u32,
    /// The number of the group since the directory was created.
    pub(super) group: u64,
    checksum: u64,
}

/// A decoded body.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum RecordBody<'a> {
    Entry(StoredEntry<'a>),
    Head(Head),
}

/// A log entry as stored on disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct StoredEntry<'a> {
    pub(super) id: EntryId,
    /// The term of the previous entry. It links each entry to its predecessor: recovery accepts an
    /// entry only after the one that it was written after. An entry's id identifies the whole log
    /// before it.
    pub(super) previous: Term,
    pub(super) content: StoredContent<'a>,
}

/// The content of a stored entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum StoredContent<'a> {
    NoOp,
    Command(&'a [u8]),
    Configuration(Configuration),
}

/// Everything about the log except its entries. Every group ends with one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Head {
    pub(super) hard_state: HardState,
    /// The snapshot that the log begins with.
    pub(super) base: Snapshot,
    /// The last entry of the log.
    pub(super) last: EntryId,
}

/// Encodes and decodes the records of one directory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Format {
    /// The incarnation of the directory.
    pub(crate) seed: u64,
}

impl Format {
    /// Appends an entry whose previous entry has term `previous`.
    pub(super) fn put_entry(
        self,
        bytes: &mut Vec<u8>,
        place: RecordPlace,
        group: u64,
        record: &Record,
        previous: Term,
        configuration: Option<&Configuration>,
    ) {
        let kind = match (&record.content, configuration) {
            (_, Some(_)) => CONFIGURATION,
            (Content::Command(_), None) => COMMAND,
            (Content::NoOp | Content::Configuration, None) => NO_OP,
        };

        self.put(bytes, place, group, kind, |bytes| {
            put_id(bytes, record.id);
            put(bytes, previous.0);
            match (&record.content, configuration) {
                (_, Some(configuration)) => put_configuration(bytes, configuration),
                (Content::Command(payload), None) => bytes.extend_from_slice(payload),
                (Content::NoOp | Content::Configuration, None) => {}
            }
        });
    }

    /// Appends the head that completes a group, so that the group fills whole pages. `start` is the place
    /// of the group. Returns the bytes of padding.
    pub(super) fn complete(
        self,
        bytes: &mut Vec<u8>,
        start: RecordPlace,
        group: u64,
        head: &Head,
        page: usize,
    ) -> usize {
        let entries = bytes.len();
        let after = |bytes: &[u8]| {
            let length = u32::try_from(bytes.len()).expect("a group has less than 4 GiB");
            RecordPlace { offset: start.offset + length, ..start }
        };

        self.put_head(bytes, after(bytes), group, head);
        if bytes.len().is_multiple_of(page) {
            return 0;
        }

        // The head must come last, so it is written again behind the padding.
        let padding = (bytes.len() + SHORTEST_ENTRY).next_multiple_of(page) - bytes.len();
        bytes.truncate(entries);
        // A command with index 0. Every release skips it, as an entry that a snapshot covers.
        self.put(bytes, after(bytes), group, COMMAND, |bytes| bytes.resize(entries + padding, 0));
        self.put_head(bytes, after(bytes), group, head);
        padding
    }

    fn put_head(self, bytes: &mut Vec<u8>, place: RecordPlace, group: u64, head: &Head) {
        self.put(bytes, place, group, HEAD, |bytes| {
            put(bytes, head.hard_state.current_term.0);
            put_option(bytes, head.hard_state.voted_for, |bytes, id| put(bytes, id.0));
            put_id(bytes, head.base.last);
            put_configuration(bytes, &head.base.configuration);
            put_id(bytes, head.last);
        });
    }

    /// Appends a record whose body `fill` writes.
    fn put(
        self,
        bytes: &mut Vec<u8>,
        place: RecordPlace,
        group: u64,
        kind: u32,
        fill: impl FnOnce(&mut Vec<u8>),
    ) {
        let start = bytes.len();
        bytes.resize(start + HEADER, 0);
        fill(bytes);

        let (header, body) = bytes[start..].split_at_mut(HEADER);
        let length = u32::try_from(body.len()).expect("a command has less than 4 GiB");
        header[..4].copy_from_slice(&length.to_le_bytes());
        header[4..8].copy_from_slice(&kind.to_le_bytes());
        header[8..16].copy_from_slice(&group.to_le_bytes());
        header[16..24].copy_from_slice(&xxh3_64(body).to_le_bytes());
        let checksum = self.seal(place, &header[..24]);
        header[24..].copy_from_slice(&checksum.to_le_bytes());

        bytes.resize(bytes.len().next_multiple_of(ALIGNMENT), 0);
    }

    /// The checksum of a header, which is valid only at its own place.
    fn seal(self, place: RecordPlace, header: &[u8]) -> u64 {
        let place = u64::from(place.segment) << 32 | u64::from(place.offset);
        xxh3_64_with_seed(header, self.seed ^ place)
    }

    /// Reads the header of the record at this place. None if there is no record.
    pub(super) fn header(self, place: RecordPlace, bytes: &[u8]) -> Option<RecordHeader> {
        let bytes = bytes.get(..HEADER)?;
        let mut rest = ByteReader(bytes);
        let length = rest.short()? as usize;
        let kind = rest.short()?;
        let group = rest.number()?;
        let checksum = rest.number()?;
        let sealed = rest.number()?;

        let is_valid = (NO_OP..=HEAD).contains(&kind) && self.seal(place, &bytes[..24]) == sealed;
        if is_valid { Some(RecordHeader { length, kind, group, checksum }) } else { None }
    }
}

impl RecordHeader {
    /// The length of the whole record in bytes.
    pub(super) fn record(self) -> usize {
        (HEADER + self.length).next_multiple_of(ALIGNMENT)
    }

    /// Checks and decodes the body. None if it is damaged.
    pub(super) fn read(self, body: &[u8]) -> Option<RecordBody<'_>> {
        if body.len() != self.length || xxh3_64(body) != self.checksum {
            return None;
        }

        let mut rest = ByteReader(body);
        let body = if self.kind == HEAD {
            RecordBody::Head(rest.head()?)
        } else {
            let id = rest.id()?;
            let previous = Term(rest.number()?);
            let content = match self.kind {
                COMMAND => StoredContent::Command(std::mem::take(&mut rest.0)),
                CONFIGURATION => StoredContent::Configuration(rest.configuration()?),
                _ => StoredContent::NoOp,
            };
            RecordBody::Entry(StoredEntry { id, previous, content })
        };

        if rest.0.is_empty() { Some(body) } else { None }
    }
}

impl StoredEntry<'_> {
    /// The record as a node uses it.
    pub(super) fn record(&self) -> Record {
        let content = match &self.content {
            StoredContent::NoOp => Content::NoOp,
            StoredContent::Command(payload) => Content::Command(Arc::from(*payload)),
            StoredContent::Configuration(_) => Content::Configuration,
        };
        Record { id: self.id, content }
    }
}

pub(super) fn put(bytes: &mut Vec<u8>, number: u64) {
    bytes.extend(number.to_le_bytes());
}

pub(super) fn put_id(bytes: &mut Vec<u8>, id: EntryId) {
    put(bytes, id.term.0);
    put(bytes, id.index.0);
}

fn put_option<T>(bytes: &mut Vec<u8>, value: Option<T>, fill: impl FnOnce(&mut Vec<u8>, T)) {
    bytes.push(u8::from(value.is_some()));
    if let Some(value) = value {
        fill(bytes, value);
    }
}

fn put_servers(bytes: &mut Vec<u8>, servers: &Set<NodeId>) {
    put(bytes, servers.len() as u64);
    servers.iter().for_each(|id| put(bytes, id.0));
}

fn put_configuration(bytes: &mut Vec<u8>, configuration: &Configuration) {
    let Configuration { voters, outgoing, learners, target } = configuration;
    for servers in [voters, outgoing, learners] {
        put_servers(bytes, servers);
    }
    put_option(bytes, target.as_ref(), |bytes, target| {
        put_servers(bytes, &target.voters);
        put_servers(bytes, &target.learners);
    });
}

/// Reads numbers from the beginning of some bytes. Each method returns `None` if too few are left.
pub(super) struct ByteReader<'a>(pub(super) &'a [u8]);

impl ByteReader<'_> {
    pub(super) fn chunk<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (chunk, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*chunk)
    }

    fn byte(&mut self) -> Option<u8> {
        self.chunk().map(|[byte]| byte)
    }

    pub(super) fn number(&mut self) -> Option<u64> {
        self.chunk().map(u64::from_le_bytes)
    }

    fn short(&mut self) -> Option<u32> {
        self.chunk().map(u32::from_le_bytes)
    }

    fn head(&mut self) -> Option<Head> {
        let current_term = Term(self.number()?);
        let voted_for = self.option(|body| body.number().map(NodeId))?;
        let hard_state = HardState { current_term, voted_for };
        let base = Snapshot::new(self.id()?, self.configuration()?);
        Some(Head { hard_state, base, last: self.id()? })
    }

    pub(super) fn id(&mut self) -> Option<EntryId> {
        Some(EntryId { term: Term(self.number()?), index: Index(self.number()?) })
    }

    fn option<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<Option<T>> {
        match self.byte()? {
            0 => Some(None),
            1 => read(self).map(Some),
            _ => None,
        }
    }

    /// Decodes a set of servers. They must be sorted and unique, as they were written.
    fn servers(&mut self) -> Option<Set<NodeId>> {
        let mut servers = Set::new();
        for _ in 0..self.number()? {
            let id = NodeId(self.number()?);
            if servers.last().is_some_and(|before| *before >= id) {
                return None;
            }
            servers.insert(id);
        }
        Some(servers)
    }

    fn configuration(&mut self) -> Option<Configuration> {
        let voters = self.servers()?;
        let outgoing = self.servers()?;
        let learners = self.servers()?;
        let target = self.option(Self::target)?;
        Some(Configuration { voters, outgoing, learners, target })
    }

    fn target(&mut self) -> Option<Target> {
        Some(Target { voters: self.servers()?, learners: self.servers()? })
    }
}

#[cfg(test)]
mod tests {
    use quickcheck::{Arbitrary, Gen, QuickCheck, Testable};
    use quorate_test_seed::chosen_seed_or;

    use super::*;

    const FORMAT: Format = Format { seed: 7 };
    const PLACE: RecordPlace = RecordPlace { segment: 3, offset: 64 };

    fn servers(g: &mut Gen) -> Set<NodeId> {
        Vec::<u64>::arbitrary(g).into_iter().map(NodeId).collect()
    }

    fn id(g: &mut Gen) -> EntryId {
        EntryId { term: Term(u64::arbitrary(g)), index: Index(u64::arbitrary(g)) }
    }

    fn configuration(g: &mut Gen) -> Configuration {
        let target =
            bool::arbitrary(g).then(|| Target { voters: servers(g), learners: servers(g) });
        Configuration { voters: servers(g), outgoing: servers(g), learners: servers(g), target }
    }

    /// Any record, as it is encoded.
    #[derive(Clone, Debug)]
    enum Any {
        Entry(Record, Term, Option<Configuration>),
        Head(Head),
    }

    impl Arbitrary for Any {
        fn arbitrary(g: &mut Gen) -> Any {
            let (content, configuration) = match u8::arbitrary(g) % 4 {
                0 => (Content::NoOp, None),
                1 => (Content::Configuration, Some(configuration(g))),
                2 => (Content::Command(Vec::<u8>::arbitrary(g).into()), None),
                _ => {
                    let voted_for = Option::<u64>::arbitrary(g).map(NodeId);
                    let hard_state = HardState { current_term: Term(u64::arbitrary(g)), voted_for };
                    let base = Snapshot::new(id(g), configuration(g));
                    return Any::Head(Head { hard_state, base, last: id(g) });
                }
            };
            Any::Entry(Record { id: id(g), content }, Term(u64::arbitrary(g)), configuration)
        }
    }

    fn encoded(any: &Any) -> Vec<u8> {
        let mut bytes = Vec::new();
        match any {
            Any::Entry(record, previous, configuration) => {
                FORMAT.put_entry(&mut bytes, PLACE, 5, record, *previous, configuration.as_ref());
            }
            Any::Head(head) => FORMAT.put_head(&mut bytes, PLACE, 5, head),
        }
        bytes
    }

    /// Decodes a record, and returns it as it would be encoded again.
    fn again(format: Format, place: RecordPlace, bytes: &[u8]) -> Option<Vec<u8>> {
        let header = format.header(place, bytes)?;
        let body = header.read(bytes.get(HEADER..HEADER + header.length)?)?;
        Some(encoded(&match body {
            RecordBody::Head(head) => Any::Head(head),
            RecordBody::Entry(entry) => {
                let configuration = match &entry.content {
                    StoredContent::Configuration(configuration) => Some(configuration.clone()),
                    _ => None,
                };
                Any::Entry(entry.record(), entry.previous, configuration)
            }
        }))
    }

    fn check(law: impl Testable) {
        QuickCheck::new().rng(Gen::from_size_and_seed(100, chosen_seed_or(1))).quickcheck(law);
    }

    #[test]
    fn prop_a_record_comes_back() {
        fn law(any: Any) -> bool {
            let bytes = encoded(&any);
            again(FORMAT, PLACE, &bytes) == Some(bytes)
        }
        check(law as fn(Any) -> bool);
    }

    #[test]
    fn prop_a_flipped_bit_changes_nothing_or_is_seen() {
        fn law(any: Any, at: usize, bit: u8) -> bool {
            let whole = encoded(&any);
            let mut bytes = whole.clone();
            bytes[at % whole.len()] ^= 1 << (bit % 8);
            again(FORMAT, PLACE, &bytes).is_none_or(|again| again == whole)
        }
        check(law as fn(Any, usize, u8) -> bool);
    }

    #[test]
    fn prop_a_record_is_valid_only_in_its_place() {
        fn law(any: Any, seed: u64, offset: u32) -> bool {
            let bytes = encoded(&any);
            let other = RecordPlace { offset, ..PLACE };
            (seed == FORMAT.seed || again(Format { seed }, PLACE, &bytes).is_none())
                && (other == PLACE || again(FORMAT, other, &bytes).is_none())
        }
        check(law as fn(Any, u64, u32) -> bool);
    }

    // The checksums are valid, so the hostile bytes reach the decoders.
    #[test]
    fn prop_hostile_bytes_are_an_error_or_are_encoded_the_same() {
        fn law(body: Vec<u8>) -> bool {
            (NO_OP..=HEAD).all(|kind| {
                let mut bytes = Vec::new();
                FORMAT.put(&mut bytes, PLACE, 5, kind, |bytes| bytes.extend(&body));
                again(FORMAT, PLACE, &bytes).is_none_or(|again| again == bytes)
            })
        }
        check(law as fn(Vec<u8>) -> bool);
    }
}
