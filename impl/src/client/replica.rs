//! Writes to a replicated Rust value, and reads it, with retries and a timeout.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::{Index, Term};
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use super::detached::{RequestTask, detached};
use super::direct_write::DirectWrite;
use super::handle::Handle;
use crate::driver::clients::reads::ReadLevel;
use crate::driver::errors::StopReason;
use crate::machine::Response;
use crate::machine::errors::ProposeError;
use crate::machine::level::ClusterLevel;
use crate::machine::typed::encoding::{decode_answer, encode_command};
use crate::machine::typed::{State, TypedMachine};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// Stands for any longer timeout, which could overflow an instant.
const CENTURY: Duration = Duration::from_secs(100 * 365 * 24 * 3_600);
/// Time enough for a leader to ask all members for their level, and to raise it.
const LEVEL_PATIENCE: Duration = Duration::from_secs(3);
/// How often an idle [`Replica::wait_until`] looks whether its node was removed.
const REMOVAL_CHECK: Duration = Duration::from_secs(1);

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
    /// Takes the commands that the replica has encoded.
    writer: Arc<Handle>,
}

/// Why a write or a read of a [`Replica`] has no answer.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum ReplicaError {
    /// Nothing happened. The command is too large, or does not decode as the same value.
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
    /// Nothing happened before the timeout. The node reaches no majority, or is overloaded. Or the value has not
    /// satisfied [`Replica::wait_until`].
    #[error(
        "the cluster has not answered in time, or the query of `wait_until` is still false. Nothing was \
         changed: retry, or ask another node. This node's log may give the reason"
    )]
    Unavailable,
    /// Nothing happened. The node has stopped, [was removed](Handle::is_removed), or runs on an
    /// [old copy](Handle::old_copies).
    #[error(
        "the node has stopped, or is no member any more. Nothing was changed: ask another node"
    )]
    Stopped,
    /// Nothing happened. This node's [value differs](Handle::state_differs) from the other members' values.
    #[error(
        "this node's value differs from the other members' values. Nothing was changed: ask another node, and \
         see this node's log"
    )]
    StateDiffers,
    /// The command was sent, and may still be applied. Another write would be another command.
    #[error("the command may or may not be applied: repeat it only if a second one does no harm")]
    OutcomeUnknown,
    /// The command was applied. Its answer does not decode. Or it was too long to be kept for a retry, and a
    /// snapshot has brought this node past the command.
    #[error("the command was applied, but its answer is lost: {0}")]
    AnswerLost(String),
}

impl<S: State> Replica<S> {
    /// The replica at a running node. `None` unless the node's state machine is a [`TypedMachine<S>`].
    #[must_use]
    pub fn of(node: &Handle) -> Option<Self> {
        let machine = TypedMachine::of(node.shared.typed.as_ref()?)?;
        let writer = Arc::new(Handle { refuses_commands: false, ..node.clone() });
        let handles = Arc::new(ReplicaHandles { public: node.clone(), writer });

        Some(Replica {
            handles,
            machine,
            timeout: DEFAULT_TIMEOUT,
            read_level: ReadLevel::ReadIndex,
        })
    }

    /// A clone whose writes, reads and waits give up after this time. The default is 30 seconds.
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
        self.write_command(command, None).await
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
        self.write_command(command, Some(term)).await
    }

    /// Passes this node's value to `query`, once it has every write that was acknowledged before this call.
    /// The node applies no command while `query` runs, so keep it short.
    ///
    /// # Errors
    /// [`ReplicaError::Unavailable`] or [`ReplicaError::Stopped`].
    pub async fn read<T>(&self, query: impl FnOnce(&S) -> T) -> Result<T, ReplicaError> {
        let read = async {
            self.catch_up().await?;
            self.machine.read(query).await
        };
        let found = timeout(self.timeout, read).await.map_err(|_| ReplicaError::Unavailable)?;
        found.ok_or_else(|| refusal(self.handle()))
    }

    /// Returns once this node's value satisfies `query`. The call begins like [`Replica::read`], and runs `query`
    /// again whenever the node has applied further commands.
    ///
    /// The node applies commands in batches, so `query` may miss a value that lasts only for a moment. And another
    /// write may change the value before your next call.
    ///
    /// # Errors
    /// [`ReplicaError::Unavailable`] at the [timeout](Replica::with_timeout), which may be [`Duration::MAX`].
    /// [`ReplicaError::Stopped`] if the node stops or is removed.
    pub async fn wait_until(&self, mut query: impl FnMut(&S) -> bool) -> Result<(), ReplicaError> {
        let node = self.handle();
        let mut applied = node.shared.vitals.applied.clone();

        let wait = async {
            self.catch_up().await?;
            applied.mark_unchanged();
            while !self.machine.read(&mut query).await? {
                await_progress(node, &mut applied).await?;
            }
            Some(())
        };

        let found = timeout(self.timeout, wait).await.map_err(|_| ReplicaError::Unavailable)?;
        found.ok_or_else(|| refusal(node))
    }

    /// Runs a task in each term that this node leads: see [`Handle::while_leading`]. Let the task write with
    /// [`Replica::write_in`].
    pub async fn while_leading<F>(&self, task: impl FnMut(Term) -> F) -> StopReason
    where
        F: Future<Output = ()>,
    {
        self.handle().while_leading(task).await
    }

    /// Encodes the command, has it applied, and decodes the answer. With `only_in`, only this node may log the
    /// command, as the leader of that term.
    async fn write_command(
        &self,
        command: S::Command,
        only_in: Option<Term>,
    ) -> Result<S::Answer, ReplicaError> {
        let _in_flight = self.handle().shared.proposer.begin_write().map_err(explain)?;
        let deadline = Instant::now() + self.timeout;
        let level = S::level(&command);
        let bytes = encode_command::<S>(command).map_err(ReplicaError::BadCommand)?;
        let write = TypedWrite { bytes, level, only_in, deadline };

        // The usual write goes straight into the driver's queue. Any other one needs a task.
        let response = match write.begin_directly(&self.handles) {
            Ok(direct) => direct.outcome().await.map_err(explain)?.response,
            Err(write) => {
                let request = Box::pin(write.perform(Arc::clone(&self.handles)));
                detached(request).await.unwrap_or(Err(ReplicaError::OutcomeUnknown))?
            }
        };

        decode_answer::<S>(&response).map_err(ReplicaError::AnswerLost)
    }

    /// Waits until the value is as fresh as the read level demands. `None` if the node has stopped.
    async fn catch_up(&self) -> Option<()> {
        let level = self.read_level;
        if level != ReadLevel::Stale && self.handle().lacks_first_state() {
            // A proposal's future is not `Sync`, and a read's future must be.
            let handles = Arc::clone(&self.handles);
            let task = tokio::spawn(async move { handles.public.store_first_state().await });
            RequestTask(task).outcome().await?.ok()?;
        }

        // A task would double the cost of a read, so the first attempt usually has none.
        if let Some(_admitted) = self.handle().shared.reads.risk_parking()
            && self.handle().read(level).await.is_ok()
        {
            return Some(());
        }

        let handles = Arc::clone(&self.handles);
        let request = Box::pin(async move { handles.public.catch_up(level).await });
        detached(request).await?.ok()
    }
}

/// Waits until the node has applied further entries. `None` if the node stops or is removed.
async fn await_progress(node: &Handle, applied: &mut watch::Receiver<Index>) -> Option<()> {
    loop {
        node.check_proposer(None).ok()?;
        if let Ok(changed) = timeout(REMOVAL_CHECK, applied.changed()).await {
            return changed.ok().filter(|()| !node.state_differs());
        }
    }
}

/// An encoded command on its way to the log.
struct TypedWrite {
    bytes: Vec<u8>,
    /// See [`State::level`].
    level: u32,
    only_in: Option<Term>,
    deadline: Instant,
}

impl TypedWrite {
    /// Queues the command at this node, or gives the write back if it is no [usual one](super::direct_write).
    fn begin_directly(self, handles: &ReplicaHandles) -> Result<DirectWrite, TypedWrite> {
        let node = &handles.writer;
        if self.only_in.is_some()
            || handles.public.lacks_first_state()
            || !self.fits(&node.shared.level.borrow())
        {
            return Err(self);
        }

        let begun = DirectWrite::begin(node, self.bytes, self.deadline);
        begun.map_err(|bytes| TypedWrite { bytes, ..self })
    }

    /// Performs any write: it may wait for the first state and the level, open a session, and go to another node.
    async fn perform(self, handles: Arc<ReplicaHandles>) -> Result<Response, ReplicaError> {
        let node = &handles.writer;
        // Each write allocates this future, so the futures of rare cases have boxes of their own.
        if handles.public.lacks_first_state() {
            Box::pin(self.await_first_state(&handles.public)).await?;
        }
        if !self.fits(&node.shared.level.borrow()) {
            Box::pin(self.await_level(node)).await?;
        }

        let Some(term) = self.only_in else {
            let applied = node.shared.sessions.propose(node, self.bytes, self.deadline).await;
            return applied.map(|applied| applied.response).map_err(explain);
        };

        match Box::pin(timeout_at(self.deadline, node.settle_in(term, self.bytes))).await {
            Ok(Ok(applied)) => Ok(applied.response),
            Ok(Err(ProposeError::NotLeader { .. })) => Err(ReplicaError::Deposed),
            Ok(Err(error)) => Err(explain(error)),
            Err(_) => Err(ReplicaError::OutcomeUnknown),
        }
    }

    /// Whether every member can decode the command at this level.
    fn fits(&self, level: &ClusterLevel) -> bool {
        level.machine >= self.level
    }

    async fn await_first_state(&self, node: &Handle) -> Result<(), ReplicaError> {
        if let Err(ProposeError::NotLeader { .. }) = node.check_proposer(self.only_in) {
            return Err(ReplicaError::Deposed);
        }

        let stored = timeout_at(self.deadline, node.store_first_state()).await;
        stored.map_err(|_| ReplicaError::Unavailable)?.map_err(|_| ReplicaError::Stopped)
    }

    /// Waits until every member can decode the command. A node that has just started may not know the level yet,
    /// and a new cluster raises it after its first election.
    async fn await_level(&self, node: &Handle) -> Result<(), ReplicaError> {
        let caught_up = timeout_at(self.deadline, node.catch_up(ReadLevel::ReadIndex)).await;
        caught_up.map_err(|_| ReplicaError::Unavailable)?.map_err(|_| refusal(node))?;

        let mut level = node.shared.level.clone();
        let end = self.deadline.min(Instant::now() + LEVEL_PATIENCE);
        match timeout_at(end, level.wait_for(|level| self.fits(level))).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(ReplicaError::Stopped),
            Err(_) => Err(ReplicaError::LevelTooLow { needed: self.level, cluster: node.level() }),
        }
    }
}

/// Why this node serves no reads.
fn refusal(node: &Handle) -> ReplicaError {
    if node.state_differs() { ReplicaError::StateDiffers } else { ReplicaError::Stopped }
}

/// The meaning of an error after the last retry.
fn explain(error: ProposeError) -> ReplicaError {
    match error {
        ProposeError::TooLarge { .. } => ReplicaError::BadCommand(error.to_string()),
        ProposeError::AnswerNotKept => ReplicaError::AnswerLost(error.to_string()),
        ProposeError::Stopped => ReplicaError::Stopped,
        ProposeError::StateDiffers => ReplicaError::StateDiffers,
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
            | ReplicaError::StateDiffers
            | ReplicaError::Stopped => true,
            ReplicaError::OutcomeUnknown | ReplicaError::AnswerLost(_) => false,
        }
    }
}

impl<S> fmt::Debug for Replica<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replica").field("node", &self.handles.public.id()).finish_non_exhaustive()
    }
}
