//! Models the clients of a lane. Each server has its own clients beside it, so a cut link never
//! separates them.
//!
//! Each write stores the next number at the leader. A read returns the latest number that the
//! client's server can answer with.

use std::collections::BTreeMap;

use quorate_spec::{EntryId, Index, Node, NodeId, Term, Token};
use quorate_testbed::rules::spec_functions::SpecFunction;

/// What the clients know, and what they wait for.
#[derive(Default)]
pub(crate) struct Clients {
    /// How many numbers were written so far.
    written: u64,
    /// The number in each entry.
    values: BTreeMap<EntryId, u64>,
    /// The writes that wait for their commit, by the server that accepted them.
    waiting: BTreeMap<NodeId, Vec<UncommittedWrite>>,
    /// The acknowledged writes: the terms of the entries at each index.
    acknowledged: BTreeMap<Index, Vec<Term>>,
    last_token: u64,
    /// The waiting reads by token, with their positions in the record.
    reads: BTreeMap<Token, usize>,
    /// The reads that have their index, and wait until their server has applied that entry.
    confirmed: Vec<ConfirmedRead>,
}

/// A read for which a lease or a majority has named an index.
#[derive(Clone, Copy)]
pub(crate) struct ConfirmedRead {
    /// The read's position in the record.
    pub(crate) number: usize,
    pub(crate) server: NodeId,
    pub(crate) index: Index,
    /// The function of the specification that allowed the read.
    pub(crate) allowed_by: SpecFunction,
}

/// A write that waits for its commit.
struct UncommittedWrite {
    entry: EntryId,
    /// When the client sent the write.
    since: u64,
}

/// An acknowledged write.
pub(crate) struct Acknowledged {
    /// When the client sent the write.
    pub(crate) since: u64,
    /// Whether another entry was already acknowledged at the same index.
    pub(crate) contradicts: bool,
}

impl Clients {
    /// Records that a server accepted a command as this entry now.
    pub(crate) fn wrote(&mut self, server: NodeId, entry: EntryId, now: u64) {
        self.written += 1;
        self.values.insert(entry, self.written);
        self.waiting.entry(server).or_default().push(UncommittedWrite { entry, since: now });
    }

    /// Whether there was only one write so far.
    pub(crate) fn is_first(&self) -> bool {
        self.written == 1
    }

    /// The index of the first write.
    pub(crate) fn first(&self) -> Option<Index> {
        self.values.keys().map(|entry| entry.index).min()
    }

    /// The writes that this server acknowledges now, because it knows that they are committed. A
    /// server that stops leading never acknowledges the others.
    pub(crate) fn acknowledged(&mut self, node: &Node) -> Vec<Acknowledged> {
        let Some(waiting) = self.waiting.get_mut(&node.id()) else { return Vec::new() };
        let commit = node.commit_index();
        let done = |it: &UncommittedWrite| it.entry.index <= commit && node.log().covers(it.entry);
        let (ready, open): (Vec<_>, Vec<_>) = std::mem::take(waiting).into_iter().partition(done);
        *waiting = if node.is_leader() { open } else { Vec::new() };

        let mut writes = Vec::new();
        for UncommittedWrite { entry, since } in ready {
            let terms = self.acknowledged.entry(entry.index).or_default();
            terms.push(entry.term);
            let contradicts = terms.iter().any(|term| *term != entry.term);
            writes.push(Acknowledged { since, contradicts });
        }
        writes
    }

    /// The latest number in this log up to this index, or 0 if there is none. A snapshot contains the
    /// committed entries that it replaced.
    pub(crate) fn value(
        &self,
        node: &Node,
        index: Index,
        committed: &BTreeMap<Index, (Term, Term)>,
    ) -> u64 {
        let replaced = committed.range(..=node.log().base().index);
        let replaced = replaced.map(|(index, (term, _))| EntryId { term: *term, index: *index });
        let ids = node.log().ids().take_while(|id| id.index <= index);
        replaced.chain(ids).filter_map(|id| self.values.get(&id)).copied().max().unwrap_or(0)
    }

    /// The latest committed number, given the committed entries.
    pub(crate) fn newest(&self, committed: &BTreeMap<Index, (Term, Term)>) -> u64 {
        let ids =
            committed.iter().rev().map(|(index, (term, _))| EntryId { term: *term, index: *index });
        ids.filter_map(|id| self.values.get(&id)).next().copied().unwrap_or(0)
    }

    /// Records a waiting read. `number` is its position in the record.
    pub(crate) fn asked(&mut self, number: usize) -> Token {
        self.last_token += 1;
        let token = Token(self.last_token);
        self.reads.insert(token, number);
        token
    }

    /// The position in the record of a read that is answered now.
    pub(crate) fn answered(&mut self, token: Token) -> Option<usize> {
        self.reads.remove(&token)
    }

    pub(crate) fn confirm(&mut self, read: ConfirmedRead) {
        self.confirmed.push(read);
    }

    /// Takes the confirmed reads that this server can answer now. It applies an entry as soon as it
    /// knows that the entry is committed.
    pub(crate) fn applied(&mut self, node: &Node) -> Vec<ConfirmedRead> {
        let is_applied = |read: &mut ConfirmedRead| {
            read.server == node.id() && read.index <= node.commit_index()
        };
        self.confirmed.extract_if(.., is_applied).collect()
    }

    /// Forgets the clients of a server that crashes. They never get an answer.
    pub(crate) fn disconnect(&mut self, server: NodeId) {
        self.waiting.remove(&server);
        self.confirmed.retain(|read| read.server != server);
    }
}
