//! Reads the data of a stopped node without its cluster. This is the last resort after a quorum was
//! lost for good.

use std::path::PathBuf;

use quorate_spec::{EntryId, Index, NodeId};
use thiserror::Error;

use crate::disk::read_only::open_intact;
use crate::disk::{DiskStorage, OpenError};
use crate::machine::StateMachine;
use crate::machine::checkpoint::{StoreOwner, StoreStage};
use crate::machine::sessions::Sessions;
use crate::node::StartError;
use crate::node::open::on_a_thread;
use crate::runtime::limits::SessionLimits;
use crate::storage::record::Content;
use crate::storage::{Storage, StorageError, Stretch};
use crate::tcp::ClusterId;

/// A directory whose data is wanted, and to whom it belonged.
#[derive(Clone, Debug)]
pub struct Salvage {
    /// The data directory of the stopped node. Nothing in it changes.
    pub directory: PathBuf,
    /// The name of the node's cluster.
    pub cluster: ClusterId,
    /// The node's id.
    pub id: NodeId,
    /// The limits of sessions with which the cluster ran.
    pub sessions: SessionLimits,
}

/// What [`Salvage::read_intact`] has applied.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Salvaged {
    /// The last entry.
    pub last: EntryId,
    /// The damage after that entry. `None` if the whole log is intact.
    pub damage: Option<String>,
}

/// Why the data of a directory is unusable.
#[derive(Debug, Error)]
pub enum SalvageError {
    /// There is no node's directory.
    #[error("{} contains no node", .0.display())]
    NothingThere(PathBuf),
    /// The directory cannot be opened.
    #[error(transparent)]
    Directory(#[from] OpenError),
    /// An entry cannot be read.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The snapshot is missing, or the state machine cannot read it.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The state machine cannot apply an entry, or its store cannot commit.
    #[error("the state machine cannot apply the entries up to {0}: {1}")]
    NotApplied(Index, String),
}

impl Salvage {
    /// Applies everything that the directory holds to a new state machine: its latest snapshot, and
    /// every later entry. Returns the last entry.
    ///
    /// The result may differ from what clients were told. Writes are missing that this node never
    /// received, although a quorum had acknowledged them. Writes are included that were never
    /// acknowledged. If several nodes are left, use the one whose last entry has the highest term,
    /// and among those the highest index: it lacks least.
    ///
    /// For a [durable](crate::DurableState) machine, pass one on a copy of the node's store. The store is
    /// committed when this returns. From then on it can found a cluster, but the old node refuses it.
    ///
    /// Give the data to a new cluster with another name: see
    /// [`Builder::found_from_machine`](crate::Builder::found_from_machine). The old one must never run again.
    ///
    /// # Errors
    /// [`SalvageError`] says what is wrong with the directory. After damage in the log,
    /// [`Salvage::read_intact`] may still save a part.
    pub async fn read<M: StateMachine>(self, machine: M) -> Result<EntryId, SalvageError> {
        self.apply(machine, false).await.map(|salvaged| salvaged.last)
    }

    /// Like [`Salvage::read`], but applies a damaged log up to the damage. Writes that this node has
    /// acknowledged are missing then.
    ///
    /// # Errors
    /// [`SalvageError`] says why no part of the directory is usable.
    pub async fn read_intact<M: StateMachine>(self, machine: M) -> Result<Salvaged, SalvageError> {
        self.apply(machine, true).await
    }

    async fn apply<M: StateMachine>(
        self,
        machine: M,
        accepts_damage: bool,
    ) -> Result<Salvaged, SalvageError> {
        let Salvage { directory, cluster, id, sessions } = self;
        if !DiskStorage::is_at(&directory) {
            return Err(SalvageError::NothingThere(directory));
        }
        let opened = on_a_thread(move || open_intact(&directory, cluster.number(), id)).await?;
        let (storage, damage, directory) = match opened {
            (_, Some(damage), _) if !accepts_damage => return Err(damage.into()),
            opened => opened,
        };
        let log = storage.recovered().log;
        let owner = StoreOwner { directory, stage: StoreStage::Salvaged };
        let mut machine = Sessions::new(machine, sessions).owned_by(Some(owner));
        let mut done = super::resume(&mut machine, &log, &storage)?;
        while done.index < log.last().index {
            let index = done.index.next();
            let term = log.term_at(index).expect("the log has every entry up to its last one");
            let first = EntryId { term, index };
            let stretch = Stretch { first, entries: 1024, bytes: 4 << 20 };
            let records = storage.fetch(stretch).await?;
            let commands = records.iter().filter_map(|record| match &record.content {
                Content::NoOp | Content::Configuration => None,
                Content::Command(payload) => Some((record.id, &payload[..])),
            });
            done = records.last().map_or(done, |record| record.id);
            let applied = machine.apply(&commands.collect::<Vec<_>>());
            applied.map_err(|error| SalvageError::NotApplied(done.index, error.to_string()))?;
            if machine.wants_commit() {
                machine.commit(done).map_err(|why| SalvageError::NotApplied(done.index, why))?;
            }
        }
        machine.commit(done).map_err(|why| SalvageError::NotApplied(done.index, why))?;
        storage.close().await;
        let damage = damage.map(|error| match error {
            // Without the advice for a node that should start.
            OpenError::Damaged { path, what } => format!("{} is damaged: {what}", path.display()),
            other => other.to_string(),
        });
        Ok(Salvaged { last: done, damage })
    }
}
