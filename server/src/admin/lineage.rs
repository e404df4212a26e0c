//! Says from which cluster a backup comes, and which backups a cluster has descended from. With that,
//! `quorate backup` tells last night's file from one that holds the only copy of other data.
//!
//! A cluster's name proves nothing, because an empty cluster may reuse it. Its founding id does. A backup of release 17
//! has no such id, so there the random ids of the directories stand in for it.

use std::collections::BTreeMap;
use std::io;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use quorate::disk::DirectoryId;
use quorate::{FoundingId, Handle, NodeId, Term};
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::files;
use crate::store::backup::BackupFrame;
use crate::store::{Data, Nodes};

/// Precedes the origin in a backup.
const ORIGIN: &[u8] = b"origin 1";
/// Precedes the founding id, which follows the origin. Release 17 skips both.
const FOUNDING: &[u8] = b"founding 1";

/// A node remembers so many restores.
const MOST_RESTORES: usize = 8;

/// The cluster and the node that have written a backup, and how far the data had come.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, Debug)]
pub(crate) struct BackupOrigin {
    node: u64,
    /// The directory of that node, and of each node that it had met.
    directories: BTreeMap<u64, u64>,
    term: u64,
    /// See [`Data::generation`].
    generation: u64,
    /// `None` until all members run release 18.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    founding: Option<NonZeroU64>,
}

impl BackupOrigin {
    pub(crate) fn new(
        founding: Option<FoundingId>,
        node: NodeId,
        directories: &BTreeMap<NodeId, DirectoryId>,
        term: Term,
        data: &Data,
    ) -> BackupOrigin {
        BackupOrigin {
            node: node.0,
            directories: directories.iter().map(|(id, it)| (id.0, it.0.get())).collect(),
            term: term.0,
            generation: data.generation(),
            founding: founding.map(|id| id.0),
        }
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let fields = (self.node, &self.directories, self.term, self.generation);
        let bytes = postcard::serialize_with_flavor(&fields, ORIGIN.to_vec());
        let mut bytes = bytes.expect("all lengths are known");

        if let Some(founding) = self.founding {
            bytes.extend(FOUNDING);
            bytes.extend(founding.get().to_le_bytes());
        }
        bytes
    }

    /// The origin after the addresses of a backup. Releases before 17 wrote none.
    pub(crate) fn after(addresses: &[u8]) -> Option<BackupOrigin> {
        let (_, rest) = postcard::take_from_bytes::<Nodes>(addresses).ok()?;
        let (fields, rest) = postcard::take_from_bytes(rest.strip_prefix(ORIGIN)?).ok()?;
        let (node, directories, term, generation) = fields;

        let founding = rest.strip_prefix(FOUNDING).and_then(<[u8]>::first_chunk);
        let founding = founding.and_then(|bytes| NonZeroU64::new(u64::from_le_bytes(*bytes)));
        Some(BackupOrigin { node, directories, term, generation, founding })
    }

    pub(crate) fn is_same_cluster(&self, other: &BackupOrigin) -> bool {
        match (self.founding, other.founding) {
            (Some(own), Some(other)) => own == other,
            // This cluster has had its id from the start, so each of its backups has that id.
            (Some(id), None) | (None, Some(id)) if !FoundingId(id).is_adopted() => false,
            _ => self.shares_directories(other),
        }
    }

    /// Whether both have met one directory. A survivor of a lost cluster may have dialled the empty cluster
    /// that took its addresses. But then one of the two nodes has an id that the other knows with another directory.
    fn shares_directories(&self, other: &BackupOrigin) -> bool {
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
    /// The latest backups that were restored through this node.
    pub(crate) restored: Vec<BackupSummary>,
}

/// A node's [`Lineage`], and its file. Without the file, `quorate backup` only has less to go by.
pub(crate) struct StoredLineage {
    path: PathBuf,
    lineage: Mutex<Lineage>,
}

impl StoredLineage {
    pub(crate) fn open(data: &Path, node: &Handle) -> StoredLineage {
        let path = data.join("lineage");
        let directory = node.directories().get(&node.id()).map_or(0, |it| it.0.get());

        let stored = std::fs::read(&path).ok().and_then(|it| serde_json::from_slice(&it).ok());
        let fresh = Lineage { directory, restored: Vec::new() };
        let lineage = stored.filter(|it: &Lineage| it.directory == directory).unwrap_or(fresh);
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
        BackupOrigin { node, directories, term: 2, generation: 300, founding: None }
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
        let lineage = Lineage { directory: 9, restored };
        let text = concat!(
            r#"{"directory":9,"always_had_origins":true,"restored":[{"keys":3,"checksum":4,"#,
            r#""origin":{"node":1,"directories":{"1":7,"2":8},"term":2,"generation":300}}]}"#
        );
        assert_eq!(serde_json::from_str::<Lineage>(text)?, lineage);
        let written = text.replace(r#""always_had_origins":true,"#, "");
        assert_eq!(serde_json::to_string(&lineage)?, written);
        Ok(())
    }

    #[test]
    fn the_bytes_of_a_founding_id_never_change() -> serde_json::Result<()> {
        let origin = BackupOrigin { founding: NonZeroU64::new(0x0102), ..origin(1, &[(1, 7)]) };

        let bytes = b"origin 1\x01\x01\x01\x07\x02\xac\x02founding 1\x02\x01\0\0\0\0\0\0";
        assert_eq!(origin.to_bytes(), bytes);
        assert_eq!(BackupOrigin::after(&[b"\0", &bytes[..]].concat()).as_ref(), Some(&origin));

        let text = r#"{"node":1,"directories":{"1":7},"term":2,"generation":300,"founding":258}"#;
        assert_eq!(serde_json::to_string(&origin)?, text);
        assert_eq!(serde_json::from_str::<BackupOrigin>(text)?, origin);
        Ok(())
    }

    /// An origin with one directory, and the first of some founding ids that is of this kind.
    fn with_id(is_adopted: bool, directory: u64) -> BackupOrigin {
        let mut ids = [2, 3, u64::MAX, u64::MAX - 1].into_iter().filter_map(NonZeroU64::new);
        let founding = ids.find(|id| FoundingId(*id).is_adopted() == is_adopted);
        assert!(founding.is_some());
        BackupOrigin { founding, ..origin(1, &[(1, directory)]) }
    }

    #[test]
    fn two_founding_ids_decide_whatever_the_directories_are() {
        assert!(with_id(false, 11).is_same_cluster(&with_id(false, 21)));
        assert!(!with_id(false, 11).is_same_cluster(&with_id(true, 11)));
    }

    #[test]
    fn only_an_adopted_id_continues_a_backup_without_one_and_only_on_its_directories() {
        let old = origin(1, &[(1, 11)]);
        for (is_adopted, directory, is_same) in
            [(true, 11, true), (true, 21, false), (false, 11, false)]
        {
            let new = with_id(is_adopted, directory);
            assert_eq!(old.is_same_cluster(&new), is_same, "{new:?}");
            assert_eq!(new.is_same_cluster(&old), is_same, "{new:?}");
        }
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
