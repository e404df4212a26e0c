//! The end of an introduction: how far the sender's disk has come, and what the sender knows of the
//! directories of others.

use std::collections::BTreeMap;

use quorate_spec::NodeId;
use quorate_spec::watermark::Watermark;
use serde::{Deserialize, Serialize};

use super::admission::evidence::{Kept, LogOutline, StartDetail};
use super::history::PeerMark;

/// Directory ids by node. Zero stands for a node without a directory.
pub(crate) type Directories = BTreeMap<NodeId, u64>;

/// Other parts follow on the wire, so never change the fields.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Testimony {
    pub(crate) run: NodeRun,
    /// Whether the sender knows that it runs on an old copy.
    pub(crate) is_old_copy: bool,
    /// The runs of other nodes that the sender has found on old copies.
    pub(crate) old_copies: BTreeMap<NodeId, OldRun>,
    /// The sender's register.
    pub(crate) met: Directories,
    /// Follows the introduction's timing.
    #[serde(skip)]
    pub(super) evidence: Evidence,
}

/// The votes and entries behind a testimony's watermarks.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Evidence {
    pub(super) at_start: StartDetail,
    pub(super) kept: Kept,
    pub(super) committed: LogOutline,
    /// What the sender knows of each member's disk.
    pub(super) marks: BTreeMap<NodeId, PeerMark>,
}

/// One run of a node, from a start to the next stop.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct NodeRun {
    /// A random number.
    pub(crate) number: u64,
    pub(crate) at_start: Watermark,
    pub(crate) kept: Watermark,
}

/// A run on an old copy.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) struct OldRun {
    pub(crate) number: u64,
    /// Whether the node has since been heard on its present directory.
    pub(crate) has_original: bool,
}
