//! The log entries of the comparison. Their bytes are stored, so never change the order of variants or fields.

use std::collections::BTreeSet;

use quorate_spec::{Index, NodeId};
use serde::{Deserialize, Serialize};

/// A log entry of the comparison. The kinds after `Request` need the library's level 3.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) enum ComparisonEntry {
    /// Ends the previous round, and begins one at this entry. Different digests prove a difference.
    Mark(Panel),
    /// The report of release 17.
    BareReport {
        mark: Index,
        from: NodeId,
        digest: Option<Digest>,
    },
    /// Asks the leader for a mark.
    Request,
    /// A mark for a typed value, whose digests only raise a suspicion. With `has_copies`, each member also keeps a
    /// copy of its value, which the others can examine.
    TypedMark {
        panel: Panel,
        has_copies: bool,
    },
    Report {
        mark: Index,
        from: NodeId,
        report: Report,
    },
    /// What the program of one member says about the copy of another one.
    Finding {
        mark: Index,
        from: NodeId,
        other: NodeId,
        finding: Finding,
    },
    /// An operator accepts the states that contradict their logs.
    Accept,
}

impl ComparisonEntry {
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("all lengths are known")
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<ComparisonEntry> {
        let (entry, []) = postcard::take_from_bytes(bytes).ok()? else { return None };
        Some(entry)
    }

    pub(crate) fn is_mark(&self) -> bool {
        matches!(self, ComparisonEntry::Mark(_) | ComparisonEntry::TypedMark { .. })
    }
}

/// The members at a mark, as its leader knew them.
#[derive(Clone, PartialEq, Eq, Hash, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Panel {
    pub(crate) leader: Option<NodeId>,
    pub(crate) voters: BTreeSet<NodeId>,
    /// The voters and the learners.
    pub(crate) members: BTreeSet<NodeId>,
}

/// What a member says about its state at a mark.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    /// `None` if its state machine has failed to give a digest.
    pub(crate) summary: Option<Summary>,
    /// The member has restarted or restored a snapshot since its last report.
    pub(crate) is_first: bool,
    /// The member's replay has given another state than it had reported before.
    pub(crate) contradicts_log: bool,
}

/// A digest, and what a later run of the node needs to check that digest.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub(crate) digest: Digest,
    /// Changes with the way in which a program encodes a typed value. Zero for any other state.
    pub(crate) form: u64,
}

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

/// How a member's value compares with another member's copy.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) enum Finding {
    Same,
    Different,
    /// The program cannot decode the copy.
    Unknown,
}
