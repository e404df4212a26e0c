//! The bytes of a durable machine's checkpoint, and the rule that says who may use its store.
//!
//! ```text
//! QCHECKP1  term  index  sessions  [QOWNER 1  cluster  node  directory  stage  [QBEFORE1  checkpoint]]  xxh3
//! ```
//! A checkpoint of release 3 has no owner. A founder that takes over a node's store keeps that node's checkpoint in
//! its own, until the new cluster begins. So a start without the directory's volume does not lock that node out.

use std::io;

use quorate_spec::{EntryId, Index, NodeId, Term};
use xxhash_rust::xxh3::xxh3_64;

use crate::disk::DirectoryIdentity;
use crate::machine::StateMachine;
use crate::machine::sessions::Sessions;
use crate::machine::sessions::table::{number, put};

/// Begin the parts of a checkpoint. The last byte of each is its version.
const FORMAT: u64 = u64::from_le_bytes(*b"QCHECKP1");
const OWNER: u64 = u64::from_le_bytes(*b"QOWNER 1");
const BEFORE: &[u8] = b"QBEFORE1";

/// Begins each refusal of a store that has another owner.
const WRONG_STORE: &str = "the state machine has the wrong store";
const DAMAGED: &str = "the store's checkpoint is damaged, or a newer version wrote it";

/// What a checkpoint says beside the sessions.
#[derive(Debug)]
pub(super) struct StoreCheckpoint {
    pub(super) last: EntryId,
    /// `None` if release 3 wrote the checkpoint, or a node with a storage of your own.
    pub(super) owner: Option<StoreOwner>,
    /// What a founder keeps: the checkpoint that this one has kept, or else this one. A salvage has no node.
    pub(super) of_node: Option<Vec<u8>>,
}

impl StoreCheckpoint {
    pub(super) fn stage(&self) -> Option<StoreStage> {
        self.owner.map(|it| it.stage)
    }
}

/// The data directory whose log a store has applied.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct StoreOwner {
    pub(crate) directory: DirectoryIdentity,
    pub(crate) stage: StoreStage,
}

/// Who has made a commit. The numbers are stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum StoreStage {
    /// A node.
    Running = 0,
    /// A founder, before it has applied an entry. An interrupted founding may take the store again.
    Founding = 1,
    /// A salvage. The store may hold entries that were never committed, so the old node must not use it.
    Salvaged = 2,
}

impl StoreOwner {
    /// Refuses a store whose checkpoint names `found`, unless this owner may continue with it.
    pub(super) fn admit(self, found: StoreOwner) -> Result<(), String> {
        if found.stage == StoreStage::Salvaged && self.stage != StoreStage::Salvaged {
            return Err(format!(
                "{WRONG_STORE}. The store holds a salvaged state, which can only found a new cluster. \
                 Keep it, and give this node its own store. Only a node that joins needs a new, empty \
                 one"
            ));
        }

        let own = self.directory;
        if found.directory == own {
            return Ok(());
        }

        let DirectoryIdentity { cluster, node, incarnation } = found.directory;
        let whose = if cluster == own.cluster {
            "another node, or to an earlier directory of this one"
        } else {
            "another cluster"
        };
        Err(format!(
            "{WRONG_STORE}. The store belongs to {whose}: its checkpoint names node {node} of cluster \
             {cluster:016x} with the directory {incarnation:016x}, and this is node {} of cluster \
             {:016x} with the directory {:016x}. Check the paths and the mounts of the store and the \
             directory, and keep both. Only a new node needs a new, empty store",
            own.node, own.cluster, own.incarnation
        ))
    }

    fn numbers(self) -> [u64; 5] {
        let DirectoryIdentity { cluster, node, incarnation } = self.directory;
        [OWNER, cluster, node.0, incarnation, self.stage as u64]
    }

    /// Also returns the earlier checkpoint that follows a founder.
    fn parse(mut bytes: &[u8]) -> Option<(StoreOwner, Option<&[u8]>)> {
        let mut next = || number(&mut bytes).ok();
        if next()? != OWNER {
            return None;
        }

        let directory =
            DirectoryIdentity { cluster: next()?, node: NodeId(next()?), incarnation: next()? };
        let stages = [StoreStage::Running, StoreStage::Founding, StoreStage::Salvaged];
        let stage = *stages.get(usize::try_from(next()?).ok()?)?;
        let before = if bytes.is_empty() { None } else { Some(bytes.strip_prefix(BEFORE)?) };
        Some((StoreOwner { directory, stage }, before))
    }
}

impl<M: StateMachine> Sessions<M> {
    /// The checkpoint for the state after `last`.
    pub(super) fn checkpoint_at(&self, last: EntryId) -> io::Result<Vec<u8>> {
        let mut bytes = [FORMAT, last.term.0, last.index.0].map(u64::to_le_bytes).concat();
        self.capture()(&mut bytes)?;
        if let Some(owner) = self.owner {
            for number in owner.numbers() {
                put(&mut bytes, number)?;
            }
            if let Some(before) = &self.taken_checkpoint {
                bytes.extend([BEFORE, before].concat());
            }
        }

        let checksum = xxh3_64(&bytes);
        put(&mut bytes, checksum)?;
        Ok(bytes)
    }

    /// Reads the checkpoint of the machine's store, and takes over its sessions and its level.
    pub(super) fn load_checkpoint(&mut self) -> Result<Option<StoreCheckpoint>, String> {
        let Some(store) = self.machine.durable_state() else { return Ok(None) };
        let stored =
            store.checkpoint().map_err(|error| format!("its store cannot be read: {error}"))?;
        stored.map(|bytes| self.read_checkpoint(bytes)).transpose()
    }

    pub(super) fn read_checkpoint(&mut self, bytes: Vec<u8>) -> Result<StoreCheckpoint, String> {
        let (last, mut rest) = open(&bytes).ok_or(DAMAGED)?;
        self.restore_own(&mut rest).map_err(|error| error.to_string())?;
        if rest.is_empty() {
            return Ok(StoreCheckpoint { last, owner: None, of_node: None });
        }

        let (owner, before) = StoreOwner::parse(rest).ok_or(DAMAGED)?;
        let of_node = match owner.stage {
            StoreStage::Running => Some(bytes),
            StoreStage::Founding => Some(before.unwrap_or(&bytes).to_vec()),
            StoreStage::Salvaged => None,
        };
        Ok(StoreCheckpoint { last, owner: Some(owner), of_node })
    }
}

/// The entry of a checkpoint, and the bytes from its sessions on.
fn open(checkpoint: &[u8]) -> Option<(EntryId, &[u8])> {
    let (mut rest, checksum) = checkpoint.split_last_chunk()?;
    if xxh3_64(rest) != u64::from_le_bytes(*checksum) {
        return None;
    }

    let mut next = || number(&mut rest).ok();
    if next()? != FORMAT {
        return None;
    }
    let last = EntryId { term: Term(next()?), index: Index(next()?) };
    Some((last, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_of_an_owner_never_change_and_no_others_are_read() {
        let directory = DirectoryIdentity { cluster: 3, node: NodeId(4), incarnation: 5 };
        let owner = StoreOwner { directory, stage: StoreStage::Salvaged };
        let bytes = [&b"QOWNER 1"[..], &[3, 4, 5, 2].map(u64::to_le_bytes).concat()].concat();
        assert_eq!(owner.numbers().map(u64::to_le_bytes).concat(), bytes);
        assert_eq!(StoreOwner::parse(&bytes), Some((owner, None)));
        let with_earlier = [&bytes[..], b"QBEFORE1", b"earlier"].concat();
        assert_eq!(StoreOwner::parse(&with_earlier), Some((owner, Some(&b"earlier"[..]))));
        for (place, byte) in [(7, b'2'), (32, 3)] {
            let mut other = bytes.clone();
            other[place] = byte;
            assert_eq!(StoreOwner::parse(&other), None);
        }
        assert_eq!(StoreOwner::parse(&[&bytes[..], &[0]].concat()), None);
    }
}
