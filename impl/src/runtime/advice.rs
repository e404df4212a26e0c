//! The sentences that all errors about lost data share. CONTRIBUTING.md has the rules for such advice.

/// Follows a harmless remedy, such as a look at the mount.
pub(crate) const REPLACE: &str = "If that does not help, replace this node under a new id, but only \
    while a majority runs with the right data";

/// Follows the advice to use a new id, because the same error may appear at every node.
pub(crate) const RECOVER: &str = "If no such majority can start, recover the data into a new cluster \
    (`quorate recover`, or the library's `Salvage::read_intact`), or restore a backup. \
    Both can lose writes";

/// Follows the news that two nodes belong to different foundings.
pub(crate) const OTHER_FOUNDING: &str = "Either cluster may have data, so keep all directories. Check the \
    addresses, the paths and the mounts. To move a node to the other cluster, back up its data, and let \
    it join on a new directory";
