//! Client sessions: a command is applied exactly once, however often the client sends it.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use quorate_sync::{SessionWindow, WindowGate, WindowPlace, WriteInFlight};
use tokio::time::timeout_at;

use crate::client::handle::Handle;
use crate::client::long_commands::BegunCommand;
use crate::client::retry::{on_runtime_clock, retry};
use crate::driver::clients::reads::ReadLevel;
use crate::machine::Applied;
use crate::machine::errors::ProposeError;
use crate::machine::sessions::long_answers::{AnswerSubscription, LongAnswers};
use crate::machine::sessions::{self, CommandName, SessionId};
use crate::runtime::limits::SessionLimits;
use crate::runtime::lock::PlainSize;

/// A session with the cluster. Its commands can go through the [`Handle`] of any node.
///
/// The cluster stores a limited number of sessions: see [`SessionLimits`].
/// When there are too many, the session that has been idle for the most log entries expires. Its
/// client then gets [`ProposeError::SessionExpired`].
///
/// Any number of tasks can share a session. Beyond [`SessionLimits::open_commands`], a command waits in this
/// process until the oldest open one ends. Concurrent commands apply in any order.
///
/// ```no_run
/// # use quorate::{Handle, ProposeError};
/// # async fn run(handle: &Handle) -> Result<(), ProposeError> {
/// let session = handle.open_session().await?;
/// for command in ["pay 5 to alice", "pay 7 to bob"] {
///     // Retries until the outcome is known. The command is applied once.
///     session.propose(handle, command).await?;
/// }
/// # Ok(())
/// # }
/// ```
pub struct Session {
    id: SessionId,
    window: Arc<SessionWindow<Applied>>,
    _subscription: AnswerSubscription,
}

/// A numbered command. You can send it any number of times, and it is applied once. Drop it when
/// you no longer need the answer: the cluster may then forget it.
pub struct Numbered<'s> {
    pub(super) session: &'s Session,
    serial: u64,
    pub(super) command: Vec<u8>,
    /// The number of attempts that may have been applied, or may still be applied.
    open_attempts: PlainSize,
    begun: BegunCommand,
}

impl Session {
    pub(crate) fn new(id: SessionId, limits: SessionLimits, answers: &Arc<LongAnswers>) -> Session {
        let window = Arc::new(SessionWindow::new(limits.open_commands.max(1) as u64));
        Session { id, _subscription: answers.subscribe(id, &window), window }
    }

    /// The session's id.
    #[must_use]
    pub fn id(&self) -> SessionId {
        self.id
    }

    /// Applies a command exactly once, and returns the state machine's answer. The session retries
    /// as long as that can help. Dropping the future does not withdraw the command, and a second call
    /// is a new command: for a timeout, use [`Session::propose_until`].
    ///
    /// # Errors
    /// An error that another attempt through this node would not change: see
    /// [`ProposeError::is_worth_resending`]. After [`ProposeError::Unsettled`], the command may have
    /// been applied. To continue through another node, use [`Session::number`] instead.
    pub async fn propose(
        &self,
        handle: &Handle,
        command: impl Into<Vec<u8>>,
    ) -> Result<Applied, ProposeError> {
        let _in_flight = handle.shared.proposer.begin_write()?;
        self.number(command).settle(handle, None).await
    }

    /// Like [`Session::propose`], but gives up at the deadline. To go on afterwards, use
    /// [`Numbered::send_until`] instead.
    ///
    /// # Errors
    /// The error of the last attempt. [`ProposeError::nothing_happened`] says whether the command may have
    /// been applied.
    pub async fn propose_until(
        &self,
        handle: &Handle,
        command: impl Into<Vec<u8>>,
        deadline: Instant,
    ) -> Result<Applied, ProposeError> {
        self.number(command).send_until(handle, deadline).await
    }

    /// Numbers a command. Use this instead of [`Session::propose`] to control each attempt
    /// yourself.
    pub fn number(&self, command: impl Into<Vec<u8>>) -> Numbered<'_> {
        self.resume(self.window.take(), command.into(), 0)
    }

    /// Ends the session. The cluster forgets it, and applies none of its commands any more.
    ///
    /// # Errors
    /// As for [`Handle::propose`]. You can retry.
    pub async fn close(&self, handle: &Handle) -> Result<(), ProposeError> {
        handle
            .propose_entry(sessions::close(self.id), &BegunCommand::default(), None)
            .await
            .map(drop)
    }

    /// How many numbers must end before a new command has room.
    pub(super) fn backlog(&self) -> u64 {
        self.window.backlog()
    }

    /// Takes the next number, if the cluster has room for its command now. [`Session::release`] gives it back.
    pub(super) fn try_name(&self) -> Option<CommandName> {
        self.window.try_take().map(|place| self.name(place))
    }

    pub(super) fn release(&self, serial: u64) {
        self.window.release(serial);
    }

    /// The command with this number, after so many attempts that may have been applied.
    pub(super) fn resume(
        &self,
        serial: u64,
        command: Vec<u8>,
        open_attempts: usize,
    ) -> Numbered<'_> {
        Numbered {
            session: self,
            serial,
            command,
            open_attempts: PlainSize::new(open_attempts),
            begun: BegunCommand::default(),
        }
    }

    fn name(&self, WindowPlace { serial, open_from }: WindowPlace) -> CommandName {
        CommandName { session: self.id, serial, open_from }
    }
}

impl Numbered<'_> {
    /// Sends the command again and again, until the outcome is known or the deadline has come.
    ///
    /// # Errors
    /// As for [`Numbered::send`].
    pub async fn send_until(
        &self,
        handle: &Handle,
        deadline: Instant,
    ) -> Result<Applied, ProposeError> {
        let _in_flight = self.begin(handle)?;
        self.settle(handle, on_runtime_clock(deadline)).await
    }

    /// Fails if the node is shutting down, with an error that is true of the earlier attempts too.
    fn begin<'a>(&self, handle: &'a Handle) -> Result<WriteInFlight<'a>, ProposeError> {
        let refusal =
            |error| if self.open_attempts() == 0 { error } else { ProposeError::Unsettled };
        handle.shared.proposer.begin_write().map_err(refusal)
    }

    /// Waits for room in the session. Then sends the command until its outcome is known, or until the deadline.
    pub(super) async fn settle(
        &self,
        handle: &Handle,
        deadline: Option<tokio::time::Instant>,
    ) -> Result<Applied, ProposeError> {
        if let Some(gate) = self.session.window.gate(self.serial) {
            handle.check_proposer(None)?;
            let room = Box::pin(await_room(handle, &gate));
            match deadline {
                Some(end) => {
                    timeout_at(end, room).await.map_err(|_| ProposeError::TooManyOpen)??
                }
                None => room.await?,
            }
        }

        retry(handle, deadline, || self.attempt(handle)).await
    }

    pub(super) fn open_attempts(&self) -> usize {
        self.open_attempts.load(Ordering::SeqCst)
    }

    /// Sends the command once. Whatever the outcome, you can send it again, through any node. A long
    /// command continues after the pieces that the cluster has.
    ///
    /// # Errors
    /// [`ProposeError`] says what to do next. An error claims that nothing happened only if that is
    /// true of every attempt so far.
    pub async fn send(&self, handle: &Handle) -> Result<Applied, ProposeError> {
        let _in_flight = self.begin(handle)?;
        self.attempt(handle).await
    }

    async fn attempt(&self, handle: &Handle) -> Result<Applied, ProposeError> {
        let Some(place) = self.session.window.place(self.serial) else {
            handle.check_proposer(None)?;
            // A caller's loop must let the older commands go on.
            tokio::task::yield_now().await;
            return Err(ProposeError::TooManyOpen);
        };

        // Count the attempt first: if its future is dropped, the attempt stays open.
        self.open_attempts.fetch_add(1, Ordering::SeqCst);
        let entry = sessions::named(self.session.name(place), &self.command);
        match handle.propose_entry(entry, &self.begun, None).await {
            // This is rare. Without the box, every write would carry the future of a read.
            Err(ProposeError::AnswerNotKept) => Box::pin(self.own_answer(handle)).await,
            outcome => outcome.map_err(|error| self.attempt_failed(error)),
        }
    }

    /// The answer that this process has computed for an earlier attempt.
    async fn own_answer(&self, handle: &Handle) -> Result<Applied, ProposeError> {
        let kept = || self.session.window.answer(self.serial);
        if let Some(applied) = kept() {
            return Ok(applied);
        }

        // The refusal may have come from a leader that is ahead of this node.
        let _ = handle.catch_up(ReadLevel::ReadIndex).await;
        kept().ok_or(ProposeError::AnswerNotKept)
    }

    /// Closes the attempt if its error says that nothing happened. Returns an error that is true of all attempts.
    fn attempt_failed(&self, error: ProposeError) -> ProposeError {
        let Some(instead) = error.if_another_attempt_is_open() else { return error };
        let was_the_only_one = self.open_attempts.fetch_sub(1, Ordering::SeqCst) == 1;
        if was_the_only_one { error } else { instead }
    }
}

/// Waits until the command has room, or the node stops.
async fn await_room(handle: &Handle, gate: &WindowGate) -> Result<(), ProposeError> {
    tokio::select! {
        biased;
        () = gate.opened() => Ok(()),
        () = handle.shared.proposer.closed() => Err(ProposeError::Stopped),
    }
}

impl Drop for Numbered<'_> {
    fn drop(&mut self) {
        self.session.release(self.serial);
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session").field("id", &self.id).finish_non_exhaustive()
    }
}

impl fmt::Debug for Numbered<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = (self.session.id, self.serial);
        f.debug_tuple("Numbered").field(&name).finish()
    }
}
