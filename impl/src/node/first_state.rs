//! Creates the directory of a new node, and stores its first state: an export, or what the state machine holds.

use std::io::Write;
use std::path::{Path, PathBuf};

use quorate_spec::EntryId;
use tracing::info;

use super::StartError;
use super::builder::Builder;
use super::open::{NodeError, on_a_thread};
use crate::disk::first_snapshot::{self, Beginning, FirstSnapshot};
use crate::disk::origin::Origin;
use crate::disk::{DiskOptions, DiskStorage, OpenError};
use crate::machine::StateMachine;
use crate::machine::first_state::{FirstState, FirstStateError, FirstStateWish};
use crate::machine::level::ClusterLevel;
use crate::machine::sessions::Sessions;

impl Builder {
    /// Lets a new cluster begin with the state in this file, which [`Handle::export`](crate::Handle::export)
    /// has written. Give every founder a copy of the same file, a new directory and an empty machine. The cluster
    /// may keep its name. Founders with different states refuse each other. Members that join later need no file.
    ///
    /// The call can stay in your program, because a restart continues with the restored directory. A directory
    /// that has begun with another state is refused.
    ///
    /// The new cluster has no sessions. Its indices and terms begin far above the export's, so that it repeats none
    /// that the old cluster or an earlier restore has used. It serves once a majority has the snapshot of the founder
    /// with the lowest id.
    #[must_use]
    pub fn found_from_export(self, file: impl Into<PathBuf>) -> Builder {
        Builder { first_state: FirstState::Export(file.into()), ..self }
    }

    /// Lets a new cluster begin with the state that the machine holds when you pass it to [`Builder::open`].
    /// The founders refuse each other unless their states are equal. Members that join later start empty, and get the state from the leader.
    ///
    /// A [durable](crate::DurableState) machine needs this only to take over a store that has belonged to a
    /// node. Pass a copy, because that node can no longer use the store once the new cluster has begun. The store lacks
    /// the writes that only the node's log has: [`Salvage`](crate::Salvage) adds them.
    ///
    /// As with [`Builder::found_from_export`], the call can stay in your program, and indices and terms begin high.
    #[must_use]
    pub fn found_from_machine(self) -> Builder {
        Builder { first_state: FirstState::Machine, ..self }
    }

    /// Lets a new cluster begin far above this entry of the cluster that it replaces. Give all founders the same
    /// entry. Without [`Builder::found_from_export`], this call includes [`Builder::found_from_machine`].
    ///
    /// An export, a store and a typed value know their last entry. So you need this only for another salvaged
    /// machine.
    #[must_use]
    pub fn found_after(mut self, last: EntryId) -> Builder {
        if self.first_state == FirstState::Unowned {
            self.first_state = FirstState::Machine;
        }
        Builder { after: last, ..self }
    }

    /// Creates the directory of a new node for [`Builder::start`], and stores its first state. Returns the machine
    /// again. Then open the directory with [`DiskStorage::open`], as at every later start.
    ///
    /// **Call this once for each node id, from a command of its own, and never because a directory is empty.** An
    /// empty directory may belong to a node whose disk was lost, and which has forgotten its votes.
    ///
    /// # Errors
    /// The directory exists already, it cannot be written, or the machine cannot write its snapshot.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub async fn create_directory<M: StateMachine>(
        &self,
        directory: impl AsRef<Path>,
        options: DiskOptions,
        machine: M,
    ) -> Result<M, NodeError> {
        let directory = directory.as_ref();
        if DiskStorage::is_at(directory) {
            return Err(NodeError::AlreadyThere(directory.to_path_buf()));
        }

        let mut builder = self.clone();
        builder.adopt_level(&machine);
        builder.create_with_state(directory, options, false, machine).await
    }

    /// Creates a new node's directory. Returns the machine again.
    pub(super) async fn create_with_state<M: StateMachine>(
        &self,
        directory: &Path,
        options: DiskOptions,
        needs_init: bool,
        machine: M,
    ) -> Result<M, NodeError> {
        let is_founder = options.configuration.is_member(self.id);
        let wish = FirstStateWish {
            source: if is_founder { self.first_state.clone() } else { FirstState::Unowned },
            after: self.after,
            first_founder: options
                .configuration
                .voters
                .iter()
                .copied()
                .min()
                .filter(|id| *id != self.id),
            has_snapshots: self.has_snapshots(),
        };
        let known = ClusterLevel::known(self.level);
        let mut machine = Sessions::new(machine, self.limits.sessions).knowing(known);

        let has_state = wish.source != FirstState::Unowned || machine.may_hide_data();
        // Before the directory exists, so that the corrected program can still found the cluster.
        if !has_state && let Some(typed) = machine.typed_parts() {
            typed.check_unused().map_err(|why| explain(FirstStateError::Machine(why)))?;
        }

        // The store must stay as it is if the node cannot start.
        self.validate()?;
        let directory = directory.to_path_buf();
        on_a_thread(move || {
            first_snapshot::create(&directory, options, needs_init, |own, out: &mut dyn Write| {
                let beginning = if !has_state {
                    Beginning::without_state(Origin::Plain)
                } else if is_founder {
                    machine.write_first_state(&wish, own, out).map_err(explain)?
                } else {
                    Beginning::without_state(machine.origin_of_joiner(wish.has_snapshots))
                };
                if let Some(FirstSnapshot { last, digest, .. }) = beginning.snapshot {
                    info!(
                        node = %own.node, index = last.index.0, state = format!("{digest:016x}"),
                        "the new cluster begins with a state, which all founders need"
                    );
                }
                Ok::<_, NodeError>(beginning)
            })?;
            Ok(machine.into_machine())
        })
        .await
    }

    pub(super) fn has_snapshots(&self) -> bool {
        self.limits.entries_per_snapshot != u64::MAX
    }
}

fn explain(error: FirstStateError) -> NodeError {
    match error {
        FirstStateError::Machine(why) => {
            StartError::NotRestored { last: EntryId::default(), why }.into()
        }
        FirstStateError::Export(path, source) => {
            OpenError::Io { action: "found a cluster from", path, source }.into()
        }
    }
}
