//! What an intact disk never loses: its term, its vote in that term, and its committed entries.
//! Introductions carry these types, so never change their fields.

use quorate_spec::watermark::Watermark;
use quorate_spec::{Body, EntryId, Envelope, Index, Log, Node, NodeId, Term};
use serde::{Deserialize, Serialize};

use crate::runtime::safeguards::Safeguard;

/// What a disk is known to keep for good.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Kept {
    pub(crate) term: Term,
    pub(crate) vote: Option<NodeId>,
    /// The log reaches this index. It may lie beyond `entry`, because a stored history may name no entry.
    pub(crate) length: Index,
    pub(crate) entry: EntryId,
}

impl Kept {
    /// What the node's own disk keeps. Nothing while its term is not durable: after a crash, the leader of an
    /// earlier term could still replace entries that are committed by now.
    pub(super) fn by(node: &Node) -> Kept {
        let Watermark { term, index } = Watermark::kept_by(node);
        if term != node.current_term() && Safeguard::ReportsOnlyDurable.is_on() {
            return Kept::default();
        }
        Kept { term: node.current_term(), vote: node.voted_for(), ..Kept::up_to(node.log(), index) }
    }

    /// What the disk of a packet's sender keeps (rule P1).
    pub(super) fn by_sender(Envelope { from, to, message }: &Envelope) -> Kept {
        let vote = match message.body {
            Body::RequestVote { .. } => Some(*from),
            Body::RequestVoteReply { granted: true } => Some(*to),
            _ => None,
        };
        Kept { term: message.term, vote, ..Kept::default() }
    }

    /// The entries of this log up to a committed index.
    pub(super) fn up_to(log: &Log, index: Index) -> Kept {
        let entry = log.term_at(index).map_or(EntryId::ZERO, |term| EntryId { term, index });
        Kept { length: index, entry, ..Kept::default() }
    }

    #[must_use]
    pub(crate) fn raised_to(self, other: Kept) -> Kept {
        let (term, vote) = (self.term, self.vote).max((other.term, other.vote));
        Kept {
            term,
            vote,
            length: self.length.max(other.length),
            entry: self.entry.max(other.entry),
        }
    }
}

impl From<Watermark> for Kept {
    fn from(Watermark { term, index }: Watermark) -> Kept {
        Kept { term, length: index, ..Kept::default() }
    }
}

/// One run of a node, and what it found on its disk.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct RunStart {
    pub(super) number: u64,
    pub(super) term: Term,
    pub(super) length: Index,
    pub(super) detail: StartDetail,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub(crate) struct StartDetail {
    vote: Option<NodeId>,
    log: LogOutline,
    /// Whether an operator has readmitted this run. That voids the evidence from earlier runs.
    pub(super) is_readmitted: bool,
}

impl RunStart {
    pub(super) fn of(node: &Node, number: u64) -> RunStart {
        let Watermark { term, index } = Watermark::at_start(node);
        let mut log = LogOutline::default();
        log.extend(node.log(), index);
        let detail = StartDetail { vote: node.voted_for(), log, is_readmitted: false };
        RunStart { number, term, length: index, detail }
    }

    pub(super) fn is_readmitted(&self) -> bool {
        self.detail.is_readmitted
    }

    /// Whether the disk had lost a part of what an earlier run kept.
    pub(super) fn lacks(&self, kept: Kept) -> bool {
        self.term < kept.term
            || self.length < kept.length
            || self.lacks_vote(kept)
            || self.lacks_entry(kept)
    }

    fn lacks_vote(&self, kept: Kept) -> bool {
        let had_voted = self.term == kept.term && kept.vote.is_some();
        had_voted && self.detail.vote != kept.vote && Safeguard::ComparesVotes.is_on()
    }

    fn lacks_entry(&self, kept: Kept) -> bool {
        self.detail.log.contradicts(kept.entry) && Safeguard::ComparesEntries.is_on()
    }
}

/// The first and the last known entry of each of a log's latest terms, in order. It outlives compaction.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub(crate) struct LogOutline(pub(crate) Vec<EntryId>);

impl LogOutline {
    /// Enough for 32 terms with entries.
    const LONGEST: usize = 64;

    /// Follows the log up to this index. Returns whether the outline has grown.
    pub(super) fn extend(&mut self, log: &Log, end: Index) -> bool {
        let before = self.0.last().copied();
        let mut known = before.unwrap_or_default().index;
        while known < end {
            let index = known.next().max(log.base().index).min(end);
            let Some(term) = log.term_at(index) else { break };
            let Some(last) = log.end_of_run_at(index) else { break };

            self.push(EntryId { term, index });
            self.push(EntryId { term, index: last.min(end) });
            known = last;
        }
        self.0.last() != before.as_ref()
    }

    fn push(&mut self, id: EntryId) {
        match &mut self.0[..] {
            [.., last] if *last == id => {}
            [.., first, last] if first.term == id.term => *last = id,
            _ => self.0.push(id),
        }
        self.0.drain(..self.0.len().saturating_sub(Self::LONGEST));
    }

    /// Whether no log has both this entry and the outline. Terms never fall along a log.
    pub(super) fn contradicts(&self, id: EntryId) -> bool {
        let up_to = &self.0[..self.0.partition_point(|it| it.index <= id.index)];
        let from = &self.0[self.0.partition_point(|it| it.index < id.index)..];
        up_to.last().is_some_and(|it| it.term > id.term)
            || from.first().is_some_and(|it| it.term < id.term)
    }
}
