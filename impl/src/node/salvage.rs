//! Reads the data of a stopped node without its cluster. This is the last resort after a quorum was
//! lost for good.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use quorate_spec::{EntryId, Index, NodeId};
use thiserror::Error;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::disk::remains::Remains;
use crate::disk::{DirectoryId, DiskStorage, OpenError};
use crate::machine::StateMachine;
use crate::machine::checkpoint::{StoreOwner, StoreStage};
use crate::machine::export;
use crate::machine::sessions::Sessions;
use crate::node::StartError;
use crate::node::open::on_a_thread;
use crate::peers::founding::FoundingId;
use crate::runtime::limits::SessionLimits;
use crate::storage::record::Content;
use crate::storage::{StorageError, Stretch};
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
    /// The damage that was found. `None` if the snapshot and the whole log are intact.
    pub damage: Option<String>,
    /// Whether a peer has told the node that this directory is an [old copy](crate::Handle::old_copies). Prefer
    /// another directory with the cluster's data then, whatever its last entry.
    pub is_old_copy: bool,
    /// The node's [directories](crate::Handle::directories).
    pub directories: BTreeMap<NodeId, DirectoryId>,
    /// The [id of the node's cluster](crate::Handle::founding).
    pub founding: Option<FoundingId>,
}

/// Why the data of a directory is unusable.
#[derive(Debug, Error)]
pub enum SalvageError {
    /// There is no node's directory.
    #[error("{} contains no node: check the path and the mount", .0.display())]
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
    /// and among those the highest index: it lacks least. Leave out any directory that a node created
    /// while its volume was missing. It belongs to a second cluster, even if its term is higher.
    ///
    /// For a [durable](crate::DurableState) machine, pass one on a copy of the node's store. The store is
    /// committed when this returns. From then on it can found a cluster, but the old node refuses it.
    ///
    /// Give the data to a new cluster, on new directories: see
    /// [`Builder::found_from_machine`](crate::Builder::found_from_machine). The old one must never run again.
    /// Keep its directories and stores until the new one serves the right data.
    ///
    /// # Errors
    /// [`SalvageError`] says what is wrong with the directory. After damage,
    /// [`Salvage::read_intact`] may still save a part.
    pub async fn read<M: StateMachine>(self, machine: M) -> Result<EntryId, SalvageError> {
        self.apply(machine, false).await.map(|salvaged| salvaged.last)
    }

    /// Like [`Salvage::read`], but accepts damaged and missing files. It applies an intact snapshot, and the
    /// intact entries that follow it without a gap. Writes that this node has acknowledged may be missing then.
    ///
    /// # Errors
    /// [`SalvageError`] says why no part of the directory is usable.
    pub async fn read_intact<M: StateMachine>(self, machine: M) -> Result<Salvaged, SalvageError> {
        self.apply(machine, true).await
    }

    /// Restores an [export](crate::Handle::export) into a new state machine in memory, so that you can look at its
    /// data without a cluster. Returns the export's last entry.
    ///
    /// # Errors
    /// The file is no intact export, or the machine cannot restore it. A [durable](crate::DurableState) machine is
    /// refused, because the export would replace its store's data.
    pub async fn read_export(
        file: impl Into<PathBuf>,
        mut machine: impl StateMachine,
    ) -> io::Result<EntryId> {
        let file = file.into();
        on_a_thread(move || {
            if machine.durable_state().is_some() {
                let why = "the export would replace the store's data: found a new cluster from it instead";
                return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
            }
            export::load(&file, &mut machine)
        })
        .await
    }

    async fn apply<M: StateMachine>(
        self,
        machine: M,
        accepts_damage: bool,
    ) -> Result<Salvaged, SalvageError> {
        // Dropping this future drops `_waits`, which the thread notices.
        let (caller, _waits) = oneshot::channel();
        on_a_thread(move || self.apply_blocking(machine, accepts_damage, &caller)).await
    }

    /// Runs outside of any task, so the machine may block. Gives up once `caller` is closed.
    fn apply_blocking<M: StateMachine>(
        self,
        machine: M,
        accepts_damage: bool,
        caller: &oneshot::Sender<()>,
    ) -> Result<Salvaged, SalvageError> {
        let Salvage { directory, cluster, id, sessions } = self;
        let is_empty = !DiskStorage::is_at(&directory)
            && DiskStorage::refuse_lost_identity(&directory).is_ok();
        if is_empty {
            return Err(SalvageError::NothingThere(directory));
        }

        let mut remains = Remains::read(&directory, cluster.number(), id, accepts_damage)?;
        let snapshot = remains.snapshot.take();
        let damage = remains.damage.take();
        let log = &remains.log;

        let owner = StoreOwner { directory: remains.owner, stage: StoreStage::Salvaged };
        let mut machine = Sessions::new(machine, sessions).owned_by(Some(owner));
        if remains.records.is_borrowed {
            let why = "this founder has not restored the first state of its cluster. Salvage another node";
            return Err(StartError::NotRestored { last: EntryId::ZERO, why: why.to_owned() }.into());
        }

        let resumed = machine.resume(log, snapshot);
        let mut done = resumed.map_err(|error| StartError::of_resume(log.base(), error))?;
        while done.index < log.last().index {
            if caller.is_closed() {
                let why = "the call was cancelled".to_owned();
                return Err(SalvageError::NotApplied(done.index.next(), why));
            }
            done = apply_stretch(&mut machine, &remains, done)?;
        }

        let damage = match damage {
            Some(damage) if done.index == Index::ZERO => return Err(damage.into()),
            damage => damage.map(|damage| describe(damage, done)),
        };
        let founding = machine.descent().id.or(remains.records.founding());
        machine.descent.id = founding;
        machine.commit(done).map_err(|why| SalvageError::NotApplied(done.index, why))?;
        if let Some(typed) = machine.typed_parts() {
            typed.set_salvaged(done);
        }
        let directories = remains.records.directories();
        Ok(Salvaged { last: done, damage, is_old_copy: remains.is_old_copy, directories, founding })
    }
}

/// Applies some of the entries after `done`, and returns the last of them.
fn apply_stretch(
    machine: &mut Sessions<impl StateMachine>,
    remains: &Remains,
    done: EntryId,
) -> Result<EntryId, SalvageError> {
    let index = done.index.next();
    let term = remains.log.term_at(index).expect("the log has every entry up to its last one");
    let stretch = Stretch { first: EntryId { term, index }, entries: 1024, bytes: 4 << 20 };
    let records = Handle::current().block_on(remains.fetch(stretch))?;
    let last = records.last().map_or(done, |record| record.id);

    let commands = records.iter().filter_map(|record| match &record.content {
        Content::NoOp | Content::Configuration => None,
        Content::Command(payload) => Some((record.id, &payload[..])),
    });
    let applied = machine.apply(&commands.collect::<Vec<_>>());
    applied.map_err(|error| SalvageError::NotApplied(last.index, error.to_string()))?;

    if machine.wants_commit() {
        machine.commit(last).map_err(|why| SalvageError::NotApplied(last.index, why))?;
    }
    Ok(last)
}

/// Names the damage, without the advice for a node that should start. A salvage may also get further than
/// the error says after its semicolon.
fn describe(damage: OpenError, EntryId { term, index }: EntryId) -> String {
    let cause = match damage {
        OpenError::Damaged { path, what } => {
            let what = what.split_once("; ").map_or(&*what, |(what, _)| what);
            format!("{} is damaged: {what}", path.display())
        }
        other => other.to_string(),
    };
    format!("{cause}; the data is intact up to entry {index} of term {term}")
}
