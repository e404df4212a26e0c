//! The end of an introduction: how far the sender's disk has come, and what the sender knows of the
//! directories of others. Release 3 sends none, and ignores these bytes.

use std::collections::BTreeMap;

use quorate_spec::NodeId;
use quorate_spec::watermark::Watermark;
use serde::{Deserialize, Serialize};

/// Directory ids by node. Zero stands for a node without a directory.
pub(crate) type Directories = BTreeMap<NodeId, u64>;

/// Add fields only at the end.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Testimony {
    pub(crate) run: NodeRun,
    /// Whether the sender knows that it runs on an old copy.
    pub(crate) is_old_copy: bool,
    /// The runs of other nodes that the sender has found on old copies.
    pub(crate) old_copies: BTreeMap<NodeId, OldRun>,
    /// The sender's register.
    pub(crate) met: Directories,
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
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct OldRun {
    pub(crate) number: u64,
    /// Whether the node has since been heard on its present directory.
    pub(crate) has_original: bool,
}
