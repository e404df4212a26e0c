//! Generates the requests that a node could make of its storage, and tracks what the storage must
//! hold after each of them.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::sync::Arc;

use quorate_spec::durable::{HardState, LogWrite, SnapshotWrite, Write};
use quorate_spec::{
    Configuration, Durable, Entries, EntryId, Index, NodeId, Persist, Snapshot, Term, WriteId,
};

use crate::runtime::random::SplitMix;
use crate::storage::Storage;
use crate::storage::chunks::ChunkStore;
use crate::storage::record::{Content, MachineState, Record};
use crate::storage::state::Cutter;

/// An action of a node. Numbers that do not fit the log are replaced by the nearest ones that do,
/// so every list of actions is a valid script.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ScriptAction {
    /// Appends commands of these lengths.
    Append(Vec<u16>),
    /// Votes in a new term.
    Vote,
    /// Follows a new leader, which replaces this many of the last entries by commands of these
    /// lengths.
    Overwrite(u8, Vec<u16>),
    /// Appends a configuration entry with this many voters, plus one.
    Configure(u8),
    /// Takes a snapshot that covers all but this many of the last entries.
    Keep(u8),
    /// Compacts the log up to the latest snapshot that was taken.
    Compact,
    /// Replaces the whole log by a leader's snapshot, which ends this many entries, plus one, after
    /// the log.
    Install(u8),
}

/// One call to the storage.
enum StorageCall {
    Submit(Box<Persist>, Vec<Record>),
    Keep(MachineState),
}

/// Everything that a storage holds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Contents {
    /// The hard state and the log that a node starts from.
    pub durable: Durable,
    /// The contents of the log's entries.
    pub records: BTreeMap<Index, Record>,
    /// The snapshot that the log begins with, and the later ones.
    pub states: BTreeMap<Index, MachineState>,
}

impl Contents {
    fn apply(&mut self, step: &StorageCall) {
        match step {
            StorageCall::Submit(persist, records) => {
                self.durable.apply(&persist.write);
                self.records.extend(records.iter().map(|record| (record.id.index, record.clone())));
                let log = &self.durable.log;
                self.records.retain(|_, record| log.base() < record.id && log.contains(record.id));
                self.states = self.states.split_off(&log.base().index);
            }
            StorageCall::Keep(state) => {
                self.states.insert(state.last.index, state.clone());
            }
        }
    }
}

/// A script, and the contents that it should produce.
#[derive(Clone, Debug)]
pub struct Script {
    /// What the storage must hold after all steps so far.
    contents: Contents,
    /// What a crash leaves after each write, beginning with none.
    history: Vec<Contents>,
    /// Generates different bytes for each entry.
    random: SplitMix,
}

impl Script {
    /// A script for a storage that recovered this state and has no records or snapshots.
    #[must_use]
    pub fn new(durable: Durable, seed: u64) -> Script {
        let contents = Contents { durable, records: BTreeMap::new(), states: BTreeMap::new() };
        Script::from(contents, seed)
    }

    /// A script for a disk that already holds `contents`.
    #[must_use]
    pub fn from(contents: Contents, seed: u64) -> Script {
        let history = vec![contents.clone()];
        Script { contents, history, random: SplitMix::seeded(seed) }
    }

    /// What the storage must hold now.
    #[must_use]
    pub fn contents(&self) -> &Contents {
        &self.contents
    }

    /// The number of the last write.
    #[must_use]
    pub fn last(&self) -> WriteId {
        WriteId(self.history.len() as u64 - 1)
    }

    /// What a crash may leave once every write up to `persisted` was reported durable: the contents
    /// after that write, or after a later one. The contents list every snapshot that was submitted.
    /// A crash must leave the one that the log begins with, and may leave others.
    pub fn possible(&self, persisted: WriteId) -> impl Iterator<Item = (WriteId, &Contents)> {
        (0..).map(WriteId).zip(&self.history).filter(move |(id, _)| *id >= persisted)
    }

    /// Applies an action to the storage.
    pub fn perform(&mut self, action: &ScriptAction, storage: &mut impl Storage) {
        let steps = match action {
            ScriptAction::Append(lengths) => {
                let term = self.contents.durable.hard_state.current_term.max(Term(1));
                vec![self.change(0, term, lengths)]
            }
            ScriptAction::Vote => {
                let current_term = self.contents.durable.hard_state.current_term.next();
                let voted_for = Some(NodeId(current_term.0 % 3 + 1));
                let hard_state = Some(HardState { current_term, voted_for });
                vec![self.write(Write { hard_state, ..Write::default() }, Vec::new())]
            }
            ScriptAction::Overwrite(back, lengths) => {
                let term = self.contents.durable.hard_state.current_term.next();
                vec![self.change(u64::from(*back), term, lengths)]
            }
            ScriptAction::Configure(voters) => vec![self.configure(*voters)],
            ScriptAction::Keep(back) => {
                let log = &self.contents.durable.log;
                let index = log.last().index.0.saturating_sub(u64::from(*back));
                let term = log.term_at(Index(index)).filter(|_| Index(index) > log.base().index);
                let last = term.map(|term| EntryId { term, index: Index(index) });
                last.map(state).into_iter().collect()
            }
            ScriptAction::Compact => self.compact().into_iter().collect(),
            ScriptAction::Install(ahead) => self.install(u64::from(*ahead) + 1),
        };
        for step in steps {
            self.contents.apply(&step);
            match step {
                StorageCall::Submit(persist, records) => {
                    self.history.push(self.contents.clone());
                    storage.submit(*persist, records);
                }
                StorageCall::Keep(state) => {
                    // A snapshot submitted after the last write may survive a crash at that write,
                    // so the contents after that write get it too.
                    if let Some(last) = self.history.last_mut() {
                        last.states.insert(state.last.index, state.clone());
                    }
                    storage.keep(state);
                }
            }
        }
    }

    fn write(&self, write: Write, records: Vec<Record>) -> StorageCall {
        StorageCall::Submit(Box::new(Persist { id: self.last().next(), write }), records)
    }

    /// The hard state to write with entries of this term, if the term is new.
    fn hard_state(&self, current_term: Term) -> Option<HardState> {
        let is_new = current_term > self.contents.durable.hard_state.current_term;
        is_new.then_some(HardState { current_term, voted_for: None })
    }

    fn change(&mut self, back: u64, term: Term, lengths: &[u16]) -> StorageCall {
        let log = &self.contents.durable.log;
        let keep = Index(log.last().index.0.saturating_sub(back)).max(log.base().index);
        let entries = Entries::of_term(keep, term, lengths.len() as u64);
        let ids: Vec<EntryId> = entries.ids(keep).collect();
        let records = ids.into_iter().zip(lengths).map(|(id, length)| {
            let bytes: Vec<u8> = (0..*length).map(|_| self.random.next() as u8).collect();
            Record { id, content: Content::Command(Arc::from(bytes)) }
        });
        let records = records.collect();
        let log = Some(LogWrite { keep, entries });
        let write = Write { hard_state: self.hard_state(term), log, ..Write::default() };
        self.write(write, records)
    }

    fn configure(&self, voters: u8) -> StorageCall {
        let Durable { hard_state, log } = &self.contents.durable;
        let (keep, term) = (log.last().index, hard_state.current_term.max(Term(1)));
        let configuration = Configuration::of((1..=u64::from(voters) + 1).map(NodeId));
        let entries = Entries::of_configuration(keep, term, configuration);
        let id = EntryId { term, index: keep.next() };
        let log = Some(LogWrite { keep, entries });
        let write = Write { hard_state: self.hard_state(term), log, ..Write::default() };
        self.write(write, vec![Record { id, content: Content::Configuration }])
    }

    fn compact(&self) -> Option<StorageCall> {
        let log = &self.contents.durable.log;
        let kept = self.contents.states.values().rev().map(|state| state.last);
        let last = kept.into_iter().find(|last| *last > log.base() && log.contains(*last))?;
        let snapshot = Some(SnapshotWrite::Compact(log.snapshot_at(last.index)?));
        Some(self.write(Write { snapshot, ..Write::default() }, Vec::new()))
    }

    fn install(&self, ahead: u64) -> Vec<StorageCall> {
        let Durable { hard_state, log } = &self.contents.durable;
        let term = hard_state.current_term.next();
        let last = EntryId { term, index: Index(log.last().index.0 + ahead) };
        let configuration = Configuration::of([NodeId(1), NodeId(2)]);
        let snapshot = Some(SnapshotWrite::Install(Snapshot::new(last, configuration)));
        let write = Write { hard_state: self.hard_state(term), snapshot, ..Write::default() };
        let submit = self.write(write, Vec::new());
        vec![state(last), submit]
    }
}

/// The snapshot after this entry. The same entry always gives the same bytes, and snapshots of
/// neighbours have most of their chunks in common.
fn state(last: EntryId) -> StorageCall {
    let part = |seed: u64, length: u64| {
        let mut random = SplitMix::seeded(seed);
        (0..length).map(move |_| random.next() as u8)
    };
    let parts = (0..last.index.0 % 50 / 2).flat_map(|number| part(number, 100));
    let bytes: Vec<u8> = parts.chain(part(last.index.0 << 8 ^ last.term.0, 80)).collect();
    let mut cutter = Cutter::new(&ChunkStore::in_memory(512));
    let written = cutter.write_all(&bytes).and_then(|()| cutter.finish());
    StorageCall::Keep(MachineState { last, bytes: written.expect("memory accepts all bytes") })
}

/// One action of each kind.
pub(super) fn one_of_each() -> [ScriptAction; 8] {
    [
        ScriptAction::Append(vec![5]),
        ScriptAction::Vote,
        ScriptAction::Overwrite(2, Vec::new()),
        ScriptAction::Overwrite(1, vec![8]),
        ScriptAction::Configure(2),
        ScriptAction::Keep(1),
        ScriptAction::Compact,
        ScriptAction::Install(2),
    ]
}

/// A random action.
pub(crate) fn random(random: &mut SplitMix) -> ScriptAction {
    let mut below = |limit: u64| (random.next() % limit) as u8;
    let kind = below(16);
    let lengths: Vec<u16> = (0..below(4)).map(|_| u16::from(below(100)) * 4).collect();
    match kind {
        0 | 1 => ScriptAction::Vote,
        2..=4 => ScriptAction::Overwrite(below(5), lengths),
        5 => ScriptAction::Configure(below(4)),
        6 | 7 => ScriptAction::Keep(below(4)),
        8 | 9 => ScriptAction::Compact,
        10 => ScriptAction::Install(below(6)),
        _ => ScriptAction::Append(lengths),
    }
}
