//! Decides which replicas differ from the others, and must not serve.
//!
//! The leader logs a *mark*. Each member hashes its state at that entry, and logs the *digest* in a *report*.
//! [`Comparison`] depends only on these entries and is part of each snapshot, so all nodes reach the same verdict at
//! the same entry. `standing.rs` decides what one node logs, and `digests.rs` does the hashing.

mod digests;
#[cfg(test)]
mod model;
pub(crate) mod standing;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};

use quorate_spec::{Index, NodeId};
use serde::{Deserialize, Serialize};

use crate::machine::sessions::table::{bytes, number, put};
use crate::runtime::safeguards::Safeguard;

/// Begins the comparison in a snapshot. Its last byte is the version.
const FORMAT: [u8; 8] = *b"QCOMPAR1";

/// The hash of a state.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Digest {
    /// The same for all equal states.
    pub(crate) content: u64,
    /// Also depends on the order within some parts of a typed value.
    pub(crate) order: u64,
    /// Says which parts those are. Two builds may hold the same value in other collections.
    pub(crate) ordered_parts: u64,
}

/// The members at a mark, as its leader knew them.
#[derive(Clone, PartialEq, Eq, Hash, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Panel {
    pub(crate) leader: Option<NodeId>,
    pub(crate) voters: BTreeSet<NodeId>,
    /// The voters and the learners.
    pub(crate) members: BTreeSet<NodeId>,
}

/// A log entry of the comparison. Never change the order of the variants.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) enum ComparisonEntry {
    /// Ends the previous round, and begins one at this entry.
    Mark(Panel),
    /// A member's digest at a mark. `None` if its state machine has failed to give one.
    Report { mark: Index, from: NodeId, digest: Option<Digest> },
    /// Asks the leader for a mark.
    Request,
}

impl ComparisonEntry {
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("all lengths are known")
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<ComparisonEntry> {
        let (entry, []) = postcard::take_from_bytes(bytes).ok()? else { return None };
        Some(entry)
    }
}

/// The latest round, and the verdicts of all rounds. A snapshot stores the fields in this order.
#[derive(Clone, PartialEq, Eq, Hash, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Comparison {
    mark: Index,
    panel: Panel,
    reports: BTreeMap<NodeId, Option<Digest>>,
    /// The members that must not serve, each with the mark at which it was found to differ.
    differing: BTreeMap<NodeId, Index>,
    /// The member whose copy serves while no majority agrees.
    named: Option<NodeId>,
}

/// What two members must share to agree.
type ComparedPart = (u64, Option<u64>);

impl Comparison {
    /// Applies the entry at this index.
    pub(crate) fn step(&mut self, at: Index, entry: ComparisonEntry) {
        match entry {
            ComparisonEntry::Mark(panel) => {
                self.judge(true);

                self.differing.retain(|id, _| panel.members.contains(id));
                self.named.take_if(|id| !panel.members.contains(id));
                self.reports.clear();
                self.mark = at;
                self.panel = panel;
            }
            ComparisonEntry::Report { mark, from, digest } => {
                let is_current = mark == self.mark || !Safeguard::MatchesReportsToMarks.is_on();
                if is_current && self.panel.members.contains(&from) {
                    self.reports.entry(from).or_insert(digest);
                    self.judge(self.is_complete() || !Safeguard::AwaitsAllDigests.is_on());
                }
            }
            ComparisonEntry::Request => {}
        }
    }

    /// Whether every member has reported.
    pub(crate) fn is_complete(&self) -> bool {
        self.reports.len() == self.panel.members.len()
    }

    /// Whether the round needs a further mark, which gives up on the missing reports.
    fn is_undecided(&self) -> bool {
        let parts = self.compared_parts();
        self.has_serving_rivals(&parts) || !(parts.is_empty() || self.has_serving_member())
    }

    /// A member without a digest keeps its verdict. `is_final` says that no further report comes.
    fn judge(&mut self, is_final: bool) {
        let parts = self.compared_parts();
        let has_majority = |part: &&ComparedPart| 2 * self.votes(&parts, part) > self.voters();

        let right = if let Some(part) = parts.values().find(has_majority) {
            self.named = None;
            *part
        } else if is_final && let Some(chosen) = self.choose(&parts) {
            if self.has_serving_rivals(&parts) || !self.has_serving_member() {
                self.named = Some(chosen);
            }
            parts[&chosen]
        } else {
            return;
        };

        for (id, part) in parts {
            if part == right {
                self.differing.remove(&id);
            } else {
                self.differing.entry(id).or_insert(self.mark);
            }
        }
    }

    /// The copy that serves without a majority. Clients have seen the answers of the named copy, or else the leader's.
    fn choose(&self, parts: &BTreeMap<NodeId, ComparedPart>) -> Option<NodeId> {
        let is_open = !self.has_serving_member() || !Safeguard::KeepsNamedCopy.is_on();
        let candidates = parts.iter().filter(|(id, _)| is_open || self.serves(**id));

        let best = candidates.max_by_key(|(id, part)| {
            let is_named = self.named == Some(**id) && Safeguard::KeepsNamedCopy.is_on();
            (is_named, self.votes(parts, part), self.panel.leader == Some(**id), Reverse(**id))
        });
        best.map(|(id, _)| *id)
    }

    /// The order counts only among members that all know it for the same parts.
    fn compared_parts(&self) -> BTreeMap<NodeId, ComparedPart> {
        let digests = || self.reports.iter().filter_map(|(id, digest)| Some((*id, (*digest)?)));
        let part = |own: Digest| {
            let mut alike = digests().filter(|(_, other)| other.content == own.content);
            let has_order = alike.all(|(_, other)| other.ordered_parts == own.ordered_parts);
            (own.content, has_order.then_some(own.order))
        };
        digests().map(|(id, digest)| (id, part(digest))).collect()
    }

    fn votes(&self, parts: &BTreeMap<NodeId, ComparedPart>, part: &ComparedPart) -> usize {
        self.panel.voters.iter().filter(|id| parts.get(id) == Some(part)).count()
    }

    fn voters(&self) -> usize {
        self.panel.voters.len()
    }

    fn serves(&self, id: NodeId) -> bool {
        !self.differing.contains_key(&id)
    }

    /// False once an operator has removed the last member that served.
    fn has_serving_member(&self) -> bool {
        self.panel.members.iter().any(|id| self.serves(*id))
    }

    /// Whether two members that still serve have different digests.
    fn has_serving_rivals(&self, parts: &BTreeMap<NodeId, ComparedPart>) -> bool {
        let serving = parts.iter().filter(|(id, _)| self.serves(**id)).map(|(_, part)| part);
        serving.collect::<BTreeSet<_>>().len() > 1
    }

    /// Writes nothing before the first mark, so that release 16 reads the snapshot.
    pub(crate) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        if self.mark == Index::ZERO {
            return Ok(());
        }

        let encoded = postcard::to_vec(self).expect("all lengths are known");
        out.write_all(&FORMAT)?;
        put(out, encoded.len() as u64)?;
        out.write_all(&encoded)
    }

    /// Reads what [`Self::write`] has written. Also returns the rest of the snapshot.
    pub(crate) fn read(mut from: impl Read) -> io::Result<(Comparison, impl Read)> {
        let first = number(&mut from)?.to_le_bytes();
        if first != FORMAT {
            return Ok((Comparison::default(), io::Cursor::new(first.to_vec()).chain(from)));
        }

        let length = number(&mut from)?;
        let comparison = postcard::from_bytes(&bytes(&mut from, length)?).map_err(|_| {
            io::Error::other("the snapshot's comparison of the replicas is invalid")
        })?;
        Ok((comparison, io::Cursor::new(Vec::new()).chain(from)))
    }
}
