//! Finds the digest that a node's replay must reach again.

use quorate_spec::{EntryId, Index, Node};

use super::{ComparisonEntry, Finding, Report, Summary};
use crate::machine::sessions::comparison_in;
use crate::storage::Storage;
use crate::storage::record::Content;

/// The last report of an earlier run that did not contradict its log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LoggedDigest {
    pub(super) mark: Index,
    pub(super) summary: Summary,
}

impl LoggedDigest {
    /// Searches the entries after `applied`, as far back as the storage has them in memory.
    pub(crate) fn find(node: &Node, storage: &dyn Storage, applied: Index) -> Option<LoggedDigest> {
        let log = node.log();
        for index in (applied.0 + 1..=log.last().index.0).rev().map(Index) {
            let record = storage.read(EntryId { term: log.term_at(index)?, index }).here()?;
            let Content::Command(bytes) = record.content else { continue };

            match comparison_in(&bytes).and_then(ComparisonEntry::from_bytes) {
                // An operator has given the earlier states up, or their digests have proved to vary.
                Some(
                    ComparisonEntry::Accept
                    | ComparisonEntry::Finding { finding: Finding::Same, .. },
                ) => return None,
                Some(ComparisonEntry::Report {
                    mark,
                    from,
                    report: Report { summary: Some(summary), contradicts_log: false, .. },
                }) if from == node.id() => {
                    return (mark > applied).then_some(LoggedDigest { mark, summary });
                }
                _ => {}
            }
        }
        None
    }

    pub(in crate::machine) fn is_at(&self, entry: EntryId) -> bool {
        self.mark == entry.index
    }
}
