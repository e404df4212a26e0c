//! Founds a cluster that begins with data: from an export, or from what the state machine already holds.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use quorate_spec::{EntryId, NodeId};
use tracing::info;

use super::StartError;
use super::builder::Builder;
use super::open::{NodeError, on_a_thread};
use crate::disk::first_snapshot::{self, FirstSnapshot};
use crate::disk::{DiskOptions, DiskStorage, OpenError};
use crate::machine::StateMachine;
use crate::machine::first_state::{FirstState, FirstStateError};
use crate::machine::level::ClusterLevel;
use crate::machine::sessions::Sessions;
use crate::peers::files::REGISTER;
use crate::peers::first_state::{ChoiceEvent, StateExtent};
use crate::storage::Storage;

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
    /// The founders refuse each other unless their snapshots have the same bytes, or their typed values are
    /// equal. Members that join later start empty, and get the state from the leader.
    ///
    /// A [durable](crate::DurableState) machine needs this only to take over a store that has belonged to a
    /// node. Pass a copy, because that node can no longer use the store afterwards. The store lacks the writes
    /// that only the node's log has: [`Salvage`](crate::Salvage) adds them.
    ///
    /// Like [`Begin::Found`](crate::Begin::Found), this counts only when the directory is empty.
    #[must_use]
    pub fn found_from_machine(self) -> Builder {
        Builder { first_state: FirstState::Machine, ..self }
    }

    /// Creates a founder's directory, if its cluster may begin with data. Returns the machine again, and the
    /// length of its state.
    pub(super) async fn create_with_state<M: StateMachine>(
        &self,
        directory: &Path,
        options: DiskOptions,
        mut machine: M,
    ) -> Result<(M, Option<u64>), NodeError> {
        let source = self.first_state.clone();
        if source == FirstState::UnownedStore && machine.durable_state().is_none() {
            // Before the directory exists, so that the corrected program can still found the cluster.
            if let Some(typed) = machine.typed_parts() {
                typed.check_unused().map_err(|why| explain(FirstStateError::Machine(why)))?;
            }
            return Ok((machine, None));
        }

        // The store must stay as it is if the node cannot start.
        self.validate()?;
        let known = ClusterLevel::known(self.level);
        let mut machine = Sessions::new(machine, self.limits.sessions).knowing(known);
        let node = self.id;
        let directory = directory.to_path_buf();

        on_a_thread(move || {
            let mut bytes = None;
            first_snapshot::create(&directory, options, |own, out: &mut dyn Write| {
                let first = machine.write_first_state(&source, own, out).map_err(explain)?;
                if let Some(first) = &first {
                    bytes = Some(first.bytes);
                    log_first_state(node, first);
                }
                Ok::<_, NodeError>(first)
            })?;
            Ok((machine.into_machine(), bytes))
        })
        .await
    }

    /// Lets a durable founder take part in the choice of the first state, also on a directory of an earlier release.
    /// `bytes` is the length of its state, if this start has read it. Returns the machine again.
    pub(super) async fn open_choice<M: StateMachine>(
        &self,
        storage: &DiskStorage,
        machine: M,
        bytes: Option<u64>,
    ) -> Result<M, NodeError> {
        let mut machine = Sessions::new(machine, self.limits.sessions);
        if !self.must_open_choice(storage, &mut machine) {
            return Ok(machine.into_machine());
        }

        let register = storage.register();
        let last = storage.recovered().log.base();
        let path = storage.path().join(REGISTER);
        on_a_thread(move || {
            let bytes = match bytes {
                Some(bytes) => bytes,
                None if last == EntryId::ZERO => 0,
                None => length_of_state(&machine, last)?,
            };

            let noted = register.choose(ChoiceEvent::Measured(StateExtent { last, bytes }));
            noted.map_err(|error| OpenError::Io {
                action: "write",
                path,
                source: io::Error::other(error),
            })?;
            Ok(machine.into_machine())
        })
        .await
    }

    /// Whether this is a founder whose first state is its own store, and who has not offered that state yet.
    fn must_open_choice(
        &self,
        storage: &DiskStorage,
        machine: &mut Sessions<impl StateMachine>,
    ) -> bool {
        let register = storage.register();
        let is_due = !register.missing_founders().is_empty() && !register.choice().is_open();
        let is_own_store = self.first_state == FirstState::UnownedStore;
        if !(is_due && is_own_store && machine.has_varying_snapshots()) {
            return false;
        }

        let last = storage.recovered().log.base();
        let is_from_export =
            last != EntryId::ZERO && storage.state(last).is_some_and(|it| !it.bytes.is_stub());
        !is_from_export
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
        if self.first_state == FirstState::UnownedStore {
            return Ok(());
        }

        let why = "only `Builder::open` founds a cluster from a state".to_owned();
        Err(StartError::NotRestored { last: EntryId::default(), why })
    }
}

fn log_first_state(node: NodeId, first: &FirstSnapshot) {
    let index = first.last.index.0;
    let state = format!("{:016x}", first.digest);
    info!(%node, index, state, "the new cluster begins with a state, which all founders need");
}

fn length_of_state(machine: &Sessions<impl StateMachine>, last: EntryId) -> Result<u64, NodeError> {
    match machine.measure(last) {
        Ok((_, bytes)) => Ok(bytes),
        Err(error) => Err(explain(FirstStateError::Machine(error.to_string()))),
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
