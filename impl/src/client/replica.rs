//! Writes to a replicated Rust value, and reads it, with retries and a timeout.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::Term;
use thiserror::Error;
use tokio::time::{Instant, timeout, timeout_at};

use super::handle::Handle;
use crate::driver::errors::StopReason;
use crate::driver::reads::ReadLevel;
use crate::machine::errors::ProposeError;
use crate::machine::typed::encoding::{decode_answer, encode_command};
use crate::machine::typed::{State, TypedMachine};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// Stands for any longer timeout, which could overflow an instant.
const CENTURY: Duration = Duration::from_secs(100 * 365 * 24 * 3_600);
/// Time enough for a leader to ask all members for their level, and to raise it.
const LEVEL_PATIENCE: Duration = Duration::from_secs(3);

/// One node's copy of a [`State`]. Start it with [`Replica::open`], or with [`Replica::in_memory`] in a test.
/// The [crate's documentation](crate) has an example.
///
/// Clones are cheap and share the node, so give one to each task.
#[derive(Clone)]
pub struct Replica<S> {
    handles: Arc<ReplicaHandles>,
    machine: TypedMachine<S>,
    timeout: Duration,
    read_level: ReadLevel,
}

struct ReplicaHandles {
    /// Refuses commands, because nothing has checked their bytes.
    public: Handle,
    writer: Handle,
}

/// Why a write or a read of a [`Replica`] has no answer.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum ReplicaError {
    /// Nothing happened. The command is too large, or does not decode again.
    #[error("the command cannot be stored, and was not applied: {0}")]
    BadCommand(String),
    /// Nothing happened. A member may not know the command yet: see [`State::level`].
    #[error(
        "the command needs level {needed}, but the cluster has level {cluster}. It was not applied: \
         upgrade and start all members, then retry"
    )]
    LevelTooLow {
        /// The command's level.
        needed: u32,
        /// The cluster's level.
        cluster: u32,
    },
    /// Nothing happened. This node does not lead the term of [`Replica::write_in`].
    #[error("this node does not lead that term. The command was not applied")]
    Deposed,
    /// Nothing happened before the timeout. The node reaches no majority, or is overloaded.
    #[error(
        "the cluster has not answered in time. Nothing was changed: retry, or ask another node"
    )]
    Unavailable,
    /// Nothing happened. The node has stopped, [was removed](Handle::is_removed), or runs on an
    /// [old copy](Handle::old_copies).
    #[error(
        "the node has stopped, or is no member any more. Nothing was changed: ask another node"
    )]
    Stopped,
    /// The command was sent, and may still be applied. Another write would be another command.
    #[error("the command may or may not be applied: repeat it only if a second one does no harm")]
    OutcomeUnknown,
    /// The command was applied. Its answer does not decode, or was too long to be kept for a retry.
    #[error("the command was applied, but its answer is lost: {0}")]
    AnswerLost(String),
}

impl<S: State> Replica<S> {
    /// The replica at a running node. `None` unless the node's state machine is a [`TypedMachine<S>`].
    #[must_use]
    pub fn of(node: &Handle) -> Option<Self> {
        let machine = TypedMachine::of(node.typed.as_ref()?)?;
        let writer = Handle { typed: None, ..node.clone() };
        let handles = Arc::new(ReplicaHandles { public: node.clone(), writer });
        Some(Replica {
            handles,
            machine,
            timeout: DEFAULT_TIMEOUT,
            read_level: ReadLevel::ReadIndex,
        })
    }

    /// A clone whose writes and reads give up after this time. The default is 30 seconds.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Replica { timeout: timeout.min(CENTURY), ..self.clone() }
    }

    /// A clone that reads at this level. The default is [`ReadLevel::ReadIndex`].
    #[must_use]
    pub fn with_read_level(&self, read_level: ReadLevel) -> Self {
        Replica { read_level, ..self.clone() }
    }

    /// The node's handle, for members, exports and metrics. It refuses commands as
    /// [`ProposeError::Unreadable`], because bytes that do not decode would stop every node.
    #[must_use]
    pub fn handle(&self) -> &Handle {
        &self.handles.public
    }

    /// Applies the command exactly once, and returns its answer. This works at every node, and retries across
    /// elections. Concurrent writes apply in any order. Dropping the future does not withdraw the command.
    ///
    /// # Errors
    /// [`ReplicaError`] says whether the command may have been applied.
    pub async fn write(&self, command: S::Command) -> Result<S::Answer, ReplicaError> {
        let (node, deadline) = (&self.handles.writer, Instant::now() + self.timeout);
        let command = self.admit(command, deadline).await?;
        let applied = node.sessions.propose(node, command, deadline).await.map_err(explain)?;
        decode_answer::<S>(&applied.response).map_err(ReplicaError::AnswerLost)
    }

    /// Like [`Replica::write`], but only while this node leads `term`: see [`Handle::propose_in`].
    ///
    /// # Errors
    /// [`ReplicaError::Deposed`] if the node does not lead this term. [`ReplicaError::OutcomeUnknown`] if the
    /// leadership ends before the commit.
    pub async fn write_in(
        &self,
        term: Term,
        command: S::Command,
    ) -> Result<S::Answer, ReplicaError> {
        let (node, deadline) = (&self.handles.writer, Instant::now() + self.timeout);
        let command = self.admit(command, deadline).await?;
        match timeout_at(deadline, node.propose_in(term, command)).await {
            Ok(Ok(applied)) => {
                decode_answer::<S>(&applied.response).map_err(ReplicaError::AnswerLost)
            }
            Ok(Err(ProposeError::NotLeader { .. })) => Err(ReplicaError::Deposed),
            Ok(Err(error)) => Err(explain(error)),
            Err(_) => Err(ReplicaError::OutcomeUnknown),
        }
    }

    /// Passes this node's value to `query`, once it has every write that was acknowledged before this call.
    /// The node applies no command while `query` runs, so keep it short.
    ///
    /// # Errors
    /// [`ReplicaError::Unavailable`] or [`ReplicaError::Stopped`].
    pub async fn read<T>(&self, query: impl FnOnce(&S) -> T) -> Result<T, ReplicaError> {
        let read = async {
            self.handle().catch_up(self.read_level).await.ok()?;
            self.machine.read(query).await
        };
        let found = timeout(self.timeout, read).await.map_err(|_| ReplicaError::Unavailable)?;
        found.ok_or(ReplicaError::Stopped)
    }

    /// Runs a task in each term that this node leads: see [`Handle::while_leading`]. Let the task write with
    /// [`Replica::write_in`].
    pub async fn while_leading<F>(&self, task: impl FnMut(Term) -> F) -> StopReason
    where
        F: Future<Output = ()>,
    {
        self.handle().while_leading(task).await
    }

    /// The bytes of a command that every member can decode.
    async fn admit(&self, command: S::Command, deadline: Instant) -> Result<Vec<u8>, ReplicaError> {
        let needed = S::level(&command);
        let bytes = encode_command::<S>(command).map_err(ReplicaError::BadCommand)?;
        if needed > 0 && needed > self.handle().level() {
            reach_level(self.handle(), needed, deadline).await?;
        }
        Ok(bytes)
    }
}

/// A node that has just started may not know the level yet, and a new cluster raises it after its first election.
async fn reach_level(node: &Handle, needed: u32, deadline: Instant) -> Result<(), ReplicaError> {
    let caught_up = timeout_at(deadline, node.catch_up(ReadLevel::ReadIndex)).await;
    caught_up.map_err(|_| ReplicaError::Unavailable)?.map_err(|_| ReplicaError::Stopped)?;
    let (mut level, end) = (node.level.clone(), deadline.min(Instant::now() + LEVEL_PATIENCE));
    match timeout_at(end, level.wait_for(|level| level.machine >= needed)).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(_)) => Err(ReplicaError::Stopped),
        Err(_) => Err(ReplicaError::LevelTooLow { needed, cluster: node.level() }),
    }
}

/// The meaning of an error after the last retry.
fn explain(error: ProposeError) -> ReplicaError {
    match error {
        ProposeError::TooLarge { .. } => ReplicaError::BadCommand(error.to_string()),
        ProposeError::AnswerNotKept => ReplicaError::AnswerLost(error.to_string()),
        ProposeError::Stopped => ReplicaError::Stopped,
        _ if error.nothing_happened() => ReplicaError::Unavailable,
        _ => ReplicaError::OutcomeUnknown,
    }
}

impl ReplicaError {
    /// Whether the command was not applied and never will be. You can then write it again.
    #[must_use]
    pub fn nothing_happened(&self) -> bool {
        match self {
            ReplicaError::BadCommand(_)
            | ReplicaError::LevelTooLow { .. }
            | ReplicaError::Deposed
            | ReplicaError::Unavailable
            | ReplicaError::Stopped => true,
            ReplicaError::OutcomeUnknown | ReplicaError::AnswerLost(_) => false,
        }
    }
}

impl<S> fmt::Debug for Replica<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replica").field("node", &self.handles.public.id).finish_non_exhaustive()
    }
}
