//! Founds a cluster that begins with data: from an export, or from what the state machine already holds.

use std::io::Write;
use std::path::{Path, PathBuf};

use quorate_spec::EntryId;
use tracing::info;

use super::StartError;
use super::builder::Builder;
use super::open::{NodeError, on_a_thread};
use crate::disk::{DiskOptions, OpenError, first_snapshot};
use crate::machine::StateMachine;
use crate::machine::first_state::{FirstState, FirstStateError};
use crate::machine::level::ClusterLevel;
use crate::machine::sessions::Sessions;

impl Builder {
    /// Lets a new cluster begin with the state in this file, which [`Handle::export`](crate::Handle::export)
    /// has written. Give every founder a copy of the same file and an empty machine, and give the cluster a
    /// new name. Founders with different states refuse each other. Members that join later need no file.
    ///
    /// Like [`Begin::Found`](crate::Begin::Found), this counts only when [`Builder::open`] finds an empty
    /// directory. The new cluster has no sessions. Its entries continue after the export's last one.
    #[must_use]
    pub fn found_from_export(self, file: impl Into<PathBuf>) -> Builder {
        Builder { first_state: FirstState::Export(file.into()), ..self }
    }

    /// Lets a new cluster begin with the state that the machine holds when you pass it to [`Builder::open`].
    /// The founders refuse each other unless their snapshots have the same bytes. Members that join later
    /// start empty, and get the state from the leader.
    ///
    /// A [durable](crate::DurableState) machine needs this only to take over a store that has belonged to a
    /// node. That node can then no longer use the store. Like [`Begin::Found`](crate::Begin::Found), this
    /// counts only when the directory is empty.
    #[must_use]
    pub fn found_from_machine(self) -> Builder {
        Builder { first_state: FirstState::Machine, ..self }
    }

    /// Creates a founder's directory, if its cluster may begin with data. Returns the machine again.
    pub(super) async fn create_with_state<M: StateMachine>(
        &self,
        directory: &Path,
        options: DiskOptions,
        mut machine: M,
    ) -> Result<M, NodeError> {
        let source = self.first_state.clone();
        if source == FirstState::UnownedStore && machine.durable_state().is_none() {
            return Ok(machine);
        }
        // The store must stay as it is if the node cannot start.
        self.validate()?;
        let known = ClusterLevel::known(self.level);
        let mut machine = Sessions::new(machine, self.limits.sessions).knowing(known);
        let (node, directory) = (self.id, directory.to_path_buf());
        on_a_thread(move || {
            first_snapshot::create(&directory, options, |own, out: &mut dyn Write| {
                let first = machine.write_first_state(&source, own, out).map_err(explain)?;
                if let Some(first) = first {
                    let (index, state) = (first.last.index.0, format!("{:016x}", first.digest));
                    info!(%node, index, state, "the new cluster begins with a state, which all founders need");
                }
                Ok::<_, NodeError>(first)
            })?;
            Ok(machine.into_machine())
        })
        .await
    }

    /// Forgets the first state, which the directory has or does not need.
    pub(super) fn end_founding(&mut self, is_new: bool) {
        let source = std::mem::replace(&mut self.first_state, FirstState::UnownedStore);
        if !is_new && source != FirstState::UnownedStore {
            info!(node = %self.id, "the node continues with its directory: a first state counts only for an empty one");
        }
    }

    /// Only a directory can begin with a state, so [`Builder::start`] would drop that state in silence.
    pub(super) fn refuse_first_state(&self) -> Result<(), StartError> {
        let why = "only `Builder::open` founds a cluster from a state".to_owned();
        match self.first_state {
            FirstState::UnownedStore => Ok(()),
            _ => Err(StartError::NotRestored { last: EntryId::default(), why }),
        }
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
