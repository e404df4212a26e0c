//! Writes parts as bytes, for a checkpoint or another process.
//!
//! The numbers of parts belong to one process. A [`PartWriter`] describes each part once, and a
//! [`PartReader`] translates the writer's numbers into the reading process's numbers.

use std::collections::BTreeMap;

use quorate_spec::durable::Write;
use quorate_spec::property::history::History;
use quorate_spec::property::release::SentVote;
use quorate_spec::small::Set;
use quorate_spec::{
    Configuration, Durable, Envelope, Gate, Index, Message, Node, NodeId, Term, Token, WriteId,
};
use quorate_testbed::server::{Server, ServerDisk};
use serde::{Deserialize, Serialize};

use super::numbering::Id;
use super::parts::{NumberedState, Parts};
use crate::server::fingerprint::Fingerprint;
use crate::server::intern::Interned;
use crate::state_space::state::Budget;

/// The kinds of parts, as positions in the lists of writers and readers.
const SERVER: usize = 0;
const MESSAGE: usize = 1;
const HISTORY: usize = 2;
const BUDGET: usize = 3;

/// `SavedParts::write_more` returns once it has this many bytes.
const CHUNK_BYTES: usize = 1 << 20;

/// A part with its writer's number. The fingerprint shows that the reader has built the same part.
#[derive(Serialize, Deserialize)]
struct WrittenPart(Id, Fingerprint, PartContent);

#[derive(Serialize, Deserialize)]
#[allow(clippy::large_enum_variant, reason = "only one exists at a time")]
enum PartContent {
    Server {
        node: Node,
        held: Vec<(WriteId, (NodeId, Message))>,
        reported: Durable,
        pending: Vec<Write>,
        last_vote: Option<SentVote>,
    },
    Message(Envelope),
    History {
        leaders: BTreeMap<Term, Set<NodeId>>,
        created: BTreeMap<Term, Index>,
        committed: BTreeMap<Index, (Term, Term)>,
        configurations: BTreeMap<Index, Configuration>,
        reads: BTreeMap<(NodeId, Token), Index>,
    },
    Budget(Budget),
}

/// Calls `visit` for each part of the state, with its kind.
fn each_part(state: &mut NumberedState, servers: usize, mut visit: impl FnMut(usize, &mut Id)) {
    state.servers[..servers].iter_mut().for_each(|id| visit(SERVER, id));
    state.net.iter_mut().for_each(|id| visit(MESSAGE, id));
    visit(HISTORY, &mut state.history);
    visit(BUDGET, &mut state.budget);
}

/// Knows which parts one reader has got.
#[derive(Default)]
pub(crate) struct PartWriter([Vec<bool>; 4]);

impl PartWriter {
    /// Describes the parts of this state that the reader lacks.
    pub(crate) fn write_used(
        &mut self,
        parts: &Parts,
        state: &mut NumberedState,
        out: &mut Vec<u8>,
    ) {
        each_part(state, parts.model.slice.servers, |kind, id| {
            let written = &mut self.0[kind];
            let at = *id as usize;
            written.resize(written.len().max(at + 1), false);
            if !written[at] {
                written[at] = true;
                write(parts, kind, *id, out);
            }
        });
    }
}

fn write(parts: &Parts, kind: usize, id: Id, out: &mut Vec<u8>) {
    let content = match kind {
        SERVER => {
            let Server { node, gate, disk, last_vote } = (**parts.servers.value(id)).clone();
            let ServerDisk { reported, pending } = disk;
            let held = gate.held().cloned().collect();
            PartContent::Server { node, held, reported, pending, last_vote }
        }
        MESSAGE => PartContent::Message((**parts.messages.value(id)).clone()),
        HISTORY => {
            let History { leaders, created, committed, configurations, reads } =
                (**parts.histories.value(id)).clone();
            PartContent::History { leaders, created, committed, configurations, reads }
        }
        _ => PartContent::Budget(*parts.budgets.value(id)),
    };

    let part = WrittenPart(id, fingerprint(parts, kind, id), content);
    out.extend(postcard::to_vec(&part).expect("every length is known"));
}

fn fingerprint(parts: &Parts, kind: usize, id: Id) -> Fingerprint {
    match kind {
        SERVER => parts.servers[id].fingerprint,
        MESSAGE => parts.messages[id].fingerprint,
        HISTORY => parts.histories[id].fingerprint,
        _ => parts.budgets[id].whole,
    }
}

/// Knows this process's number for each number of one writer.
#[derive(Default)]
pub(crate) struct PartReader([Vec<Id>; 4]);

impl PartReader {
    /// Numbers the described parts. `None` if the bytes are not what a writer of this build wrote.
    pub(crate) fn read(&mut self, parts: &mut Parts, mut bytes: &[u8]) -> Option<()> {
        while !bytes.is_empty() {
            let (WrittenPart(theirs, expected, content), rest) =
                postcard::take_from_bytes(bytes).ok()?;
            let (kind, ours) = number(parts, content);
            if fingerprint(parts, kind, ours) != expected {
                return None;
            }

            let ids = &mut self.0[kind];
            ids.resize(ids.len().max(theirs as usize + 1), Id::MAX);
            ids[theirs as usize] = ours;
            bytes = rest;
        }
        Some(())
    }

    /// Replaces the writer's numbers in a state.
    pub(crate) fn translate(&self, parts: &Parts, state: &mut NumberedState) {
        each_part(state, parts.model.slice.servers, |kind, id| *id = self.0[kind][*id as usize]);
    }
}

fn number(parts: &mut Parts, content: PartContent) -> (usize, Id) {
    match content {
        PartContent::Server { node, held, reported, pending, last_vote } => {
            let gate = gate_of(held);
            let disk = ServerDisk { reported, pending };
            (SERVER, parts.server(Interned::new(Server { node, gate, disk, last_vote })))
        }
        PartContent::Message(envelope) => (MESSAGE, parts.message(Interned::new(envelope))),
        PartContent::History { leaders, created, committed, configurations, reads } => {
            let history = History { leaders, created, committed, configurations, reads };
            (HISTORY, parts.history(Interned::new(history)))
        }
        PartContent::Budget(budget) => (BUDGET, parts.budget(budget)),
    }
}

/// The model renumbers writes after each step, so no write of a gate is durable.
fn gate_of(held: Vec<(WriteId, (NodeId, Message))>) -> Gate<(NodeId, Message)> {
    let mut gate = Gate::default();
    // A gate refuses an item twice, but a shift of times can make two items equal. So the items enter
    // with distinct receivers, and get their own ones afterwards.
    for (at, (needs, (_, message))) in held.iter().enumerate() {
        gate.pass(*needs, (NodeId(at as u64), message.clone()));
    }
    gate.items_mut().zip(held).for_each(|(item, (_, own))| *item = own);
    gate
}

/// How many parts of each kind a checkpoint has. It has all parts in the order of their numbers, so a
/// process that reads them first gives them the same numbers.
#[derive(Default)]
pub(crate) struct SavedParts([usize; 4]);

impl SavedParts {
    /// All parts that have a number now.
    pub(crate) fn all(parts: &mut Parts) -> SavedParts {
        parts.catch_up();
        let Parts { servers, messages, histories, budgets, .. } = parts;
        SavedParts([servers.len(), messages.len(), histories.len(), budgets.len()])
    }

    /// Describes some more parts. Returns nothing once all are saved.
    pub(crate) fn write_more(&mut self, parts: &mut Parts) -> Vec<u8> {
        let mut out = Vec::new();
        for (kind, (saved, all)) in self.0.iter_mut().zip(SavedParts::all(parts).0).enumerate() {
            while *saved < all && out.len() < CHUNK_BYTES {
                write(parts, kind, *saved as Id, &mut out);
                *saved += 1;
            }
        }
        out
    }
}
