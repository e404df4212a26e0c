//! Says from which cluster a backup comes, and which backups a cluster has descended from. With that,
//! `quorate backup` tells last night's file from one that holds the only copy of other data.
//!
//! A cluster's name and ids prove nothing, because an empty cluster may reuse a lost cluster's name and ids. The ids of its
//! directories are random, and each node remembers the directory of every node that it has met.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use quorate::disk::DirectoryId;
use quorate::{Handle, NodeId, Term};
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::files;
use crate::store::backup::BackupFrame;
use crate::store::{Data, Nodes};

/// Precedes the origin in a backup.
const ORIGIN: &[u8] = b"origin 1";

/// A node remembers so many restores.
const MOST_RESTORES: usize = 8;

/// The node that has written a backup, and how far its data had come. Backups store it in postcard's format.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, Debug)]
pub(crate) struct BackupOrigin {
    node: u64,
    /// The directory of that node, and of each node that it had met.
    directories: BTreeMap<u64, u64>,
    term: u64,
    /// See [`Data::generation`].
    generation: u64,
}

impl BackupOrigin {
    pub(crate) fn new(
        node: NodeId,
        directories: &BTreeMap<NodeId, DirectoryId>,
        term: Term,
        data: &Data,
    ) -> BackupOrigin {
        let directories = directories.iter().map(|(id, it)| (id.0, it.0.get())).collect();
        BackupOrigin { node: node.0, directories, term: term.0, generation: data.generation() }
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        postcard::serialize_with_flavor(self, ORIGIN.to_vec()).expect("all lengths are known")
    }

    /// The origin after the addresses of a backup. Release 16 wrote none.
    pub(crate) fn after(addresses: &[u8]) -> Option<BackupOrigin> {
        let (_, rest) = postcard::take_from_bytes::<Nodes>(addresses).ok()?;
        postcard::from_bytes(rest.strip_prefix(ORIGIN)?).ok()
    }

    /// Whether both have met one directory. A survivor of a lost cluster may have dialled the empty cluster
    /// that took its addresses. But then one of the two nodes has an id that the other knows with another directory.
    pub(crate) fn is_same_cluster(&self, other: &BackupOrigin) -> bool {
        let agree_on = |id: &u64| Some(self.directories.get(id)? == other.directories.get(id)?);
        let share_a_node = self.directories.keys().any(|id| agree_on(id) == Some(true));
        share_a_node && [self.node, other.node].iter().all(|id| agree_on(id) != Some(false))
    }

    /// Whether this backup may have writes that `other`, of the same cluster, lacks.
    pub(crate) fn is_ahead_of(&self, other: &BackupOrigin) -> bool {
        self.term > other.term || self.generation > other.generation
    }
}

/// Identifies one backup.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, Debug)]
pub(crate) struct BackupSummary {
    pub(crate) keys: u64,
    checksum: u32,
    pub(crate) origin: Option<BackupOrigin>,
}

impl BackupSummary {
    pub(crate) fn of(BackupFrame { keys, addresses, checksum }: &BackupFrame) -> BackupSummary {
        BackupSummary { keys: *keys, checksum: *checksum, origin: BackupOrigin::after(addresses) }
    }

    /// Whether `other` is this backup, or an earlier one of the same cluster.
    pub(crate) fn covers(&self, other: &BackupSummary) -> bool {
        match (&self.origin, &other.origin) {
            (Some(own), Some(other)) => own.is_same_cluster(other) && !other.is_ahead_of(own),
            _ => self == other,
        }
    }
}

/// What one node knows of its cluster's past. The node stores it as JSON, in the file `lineage`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, Debug)]
#[serde(default)]
pub(crate) struct Lineage {
    /// The node's directory. An operator may have replaced it, and left the file.
    directory: u64,
    /// Whether the directory is so young that all its backups have an origin.
    pub(crate) always_had_origins: bool,
    /// The latest backups that were restored through this node.
    pub(crate) restored: Vec<BackupSummary>,
}

/// A node's [`Lineage`], and its file. Without the file, `quorate backup` only has less to go by.
pub(crate) struct StoredLineage {
    path: PathBuf,
    lineage: Mutex<Lineage>,
}

impl StoredLineage {
    /// `is_new` says whether this start has created the node's directory.
    pub(crate) fn open(data: &Path, node: &Handle, is_new: bool) -> StoredLineage {
        let path = data.join("lineage");
        let directory = node.directories().get(&node.id()).map_or(0, |it| it.0.get());

        let stored = std::fs::read(&path).ok().and_then(|it| serde_json::from_slice(&it).ok());
        let fresh = Lineage { directory, always_had_origins: is_new, restored: Vec::new() };
        let lineage = stored.filter(|it: &Lineage| it.directory == directory).unwrap_or(fresh);
        if is_new {
            save(&path, &lineage);
        }
        StoredLineage { path, lineage: Mutex::new(lineage) }
    }

    pub(super) fn get(&self) -> Lineage {
        self.lineage.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Waits for the disk.
    pub(super) fn note_restore(&self, backup: BackupSummary) {
        let mut lineage = self.lineage.lock().unwrap_or_else(PoisonError::into_inner);
        lineage.restored.insert(0, backup);
        lineage.restored.truncate(MOST_RESTORES);

        // A report must not wait for the disk.
        let noted = lineage.clone();
        drop(lineage);
        save(&self.path, &noted);
    }
}

fn save(path: &Path, lineage: &Lineage) {
    let text = serde_json::to_string(lineage).map_err(io::Error::from);
    if let Err(error) = text.and_then(|text| files::replace(path, &text)) {
        warn!(file = %path.display(), %error, "cannot write the file: check the disk");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(node: u64, directories: &[(u64, u64)]) -> BackupOrigin {
        let directories = directories.iter().copied().collect();
        BackupOrigin { node, directories, term: 2, generation: 300 }
    }

    #[test]
    fn the_bytes_of_an_origin_and_of_a_lineage_never_change() -> serde_json::Result<()> {
        let origin = origin(1, &[(1, 7), (2, 8)]);
        let bytes = b"origin 1\x01\x02\x01\x07\x02\x08\x02\xac\x02";
        assert_eq!(origin.to_bytes(), bytes);
        assert_eq!(
            BackupOrigin::after(&[b"\x01\x04\x03a:1", &bytes[..]].concat()),
            Some(origin.clone())
        );
        assert_eq!(BackupOrigin::after(b"\x01\x04\x03a:1"), None);

        let restored = vec![BackupSummary { keys: 3, checksum: 4, origin: Some(origin) }];
        let lineage = Lineage { directory: 9, always_had_origins: true, restored };
        let text = concat!(
            r#"{"directory":9,"always_had_origins":true,"restored":[{"keys":3,"checksum":4,"#,
            r#""origin":{"node":1,"directories":{"1":7,"2":8},"term":2,"generation":300}}]}"#
        );
        assert_eq!(serde_json::to_string(&lineage)?, text);
        assert_eq!(serde_json::from_str::<Lineage>(text)?, lineage);
        Ok(())
    }

    #[test]
    fn a_cluster_stays_the_same_while_its_members_are_replaced() {
        let first = origin(1, &[(1, 11), (2, 12), (3, 13)]);
        let successor = origin(6, &[(3, 13), (4, 14), (5, 15), (6, 16)]);
        assert!(first.is_same_cluster(&successor) && successor.is_same_cluster(&first));
    }

    #[test]
    fn an_empty_cluster_is_another_one_even_if_a_survivor_has_dialled_it() {
        let lost = origin(4, &[(1, 11), (4, 14), (5, 15)]);
        for empty in
            [origin(1, &[(1, 21)]), origin(1, &[(1, 21), (4, 14), (5, 15)]), origin(9, &[(9, 29)])]
        {
            assert!(!lost.is_same_cluster(&empty) && !empty.is_same_cluster(&lost), "{empty:?}");
        }
    }
}
