//! Writes and reads for clients, and repeats what a change of leader interrupts.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate::{Handle, ProposeError, ReadLevel, Session};
use thiserror::Error;
use tokio::time::{Instant, sleep, timeout};

use super::budget::ClientBudget;
use super::connection::BATCH_REPLY_BYTES;
use crate::resp::{LONGEST_REPLY, RespReplies, RespVersion};
use crate::store::Store;
use crate::store::entry::{ClusterMillis, TimedBatch};
use crate::store::operation::{Batch, StoreOperation};
use crate::store::waiting::ClientRoom;
use crate::time::{self, ClusterClock};

/// Executes operations on the cluster.
pub(crate) struct Proposals {
    pub(crate) node: Handle,
    pub(crate) store: Store,
    pub(crate) clock: Arc<ClusterClock>,
    pub(crate) budget: Arc<ClientBudget>,
    /// How linearizable reads are served.
    pub(crate) reads: ReadLevel,
    pub(crate) max_memory: u64,
    /// Sessions that no command uses at the moment. In a session, a command can be sent again safely.
    pub(super) idle: Mutex<Vec<Session>>,
    /// Whether this node has caught up once since its start, and so knows the cluster's level.
    pub(super) has_caught_up: AtomicBool,
}

/// For whom operations are executed.
pub(crate) struct Caller {
    pub(crate) protocol: RespVersion,
    pub(crate) level: ReadLevel,
    /// The reply is then one list, or one error.
    pub(crate) is_transaction: bool,
    pub(crate) room: ClientRoom,
    pub(crate) has_left: Arc<AtomicBool>,
    /// How long the caller waits while the cluster commits nothing.
    pub(crate) patience: Duration,
    pub(crate) began: Instant,
}

/// A client's patience. redis-py sends a command again after five seconds, so it must hear before that.
const PATIENCE: Duration = Duration::from_secs(4);
/// How long a command may take while the cluster does commit.
const LONGEST: Duration = Duration::from_secs(120);
/// How long the request of a client that has left may wait. Some clients close their side of the
/// connection at once, and still read the replies.
const GRACE: Duration = Duration::from_millis(250);
/// How long a new cluster may take to reach its level, before its first entry has an older form.
const FIRST_RISE: Duration = Duration::from_secs(2);
/// The pause before a command is sent again, and between two looks at the progress.
const PAUSE: Duration = Duration::from_millis(5);
const LOOK: Duration = Duration::from_millis(100);

pub(super) const NO_LEADER: &str = "this node reaches no majority of the cluster";
const REMOVED: &str = "this node was removed from the cluster. Connect to a member";

/// Why there is no answer. The first word is the code that the client sees.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub(crate) enum Unanswered {
    #[error("TRYAGAIN nothing was changed: {0}")]
    Refused(&'static str),
    #[error("UNKNOWN the command may or may not have been applied: {0}")]
    Unknown(&'static str),
    #[error("UNKNOWN the command was applied, but its reply was lost when this node caught up")]
    ReplyLost,
}

impl Caller {
    /// The server itself, from now on.
    pub(crate) fn server() -> Caller {
        Caller {
            protocol: RespVersion::Resp2,
            level: ReadLevel::ReadIndex,
            is_transaction: false,
            room: Arc::new(|_| true),
            has_left: Arc::default(),
            patience: PATIENCE,
            began: Instant::now(),
        }
    }

    /// Whether another attempt may begin.
    fn still_waits(&self) -> bool {
        self.began.elapsed() < if self.has_left.load(Relaxed) { GRACE } else { self.patience }
    }
}

/// Does work whose time grows with `bytes`. If they are many, other tasks move to another thread first.
pub(super) fn aside<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    if bytes > 256 << 10 { tokio::task::block_in_place(work) } else { work() }
}

impl Proposals {
    /// Executes the operations together, in their order. Returns the replies, and the number of operations
    /// that they answer. Reads may end early, when their replies have become long.
    pub(crate) async fn execute(
        &self,
        operations: Vec<StoreOperation<'_>>,
        caller: &Caller,
    ) -> Result<(Vec<u8>, usize), Unanswered> {
        if operations.iter().all(StoreOperation::is_read) {
            return self.answer_reads(&operations, caller).await;
        }
        let count = operations.len();
        Ok((self.log(operations, caller).await?, count))
    }

    /// Logs operations of the server itself.
    pub(crate) async fn write(
        &self,
        operations: Vec<StoreOperation<'_>>,
    ) -> Result<Vec<u8>, Unanswered> {
        self.log(operations, &Caller::server()).await
    }

    /// Waits until the store shows every write that was acknowledged before this call.
    pub(crate) async fn catch_up(&self, caller: &Caller) -> Result<(), Unanswered> {
        while !matches!(self.in_time(self.node.read(caller.level), caller).await, Some(Ok(_))) {
            self.refuse_if_removed()?;
            if !caller.still_waits() {
                return Err(Unanswered::Refused(NO_LEADER));
            }
            sleep(PAUSE).await;
        }
        Ok(())
    }

    fn refuse_if_removed(&self) -> Result<(), Unanswered> {
        if self.node.is_removed() { Err(Unanswered::Refused(REMOVED)) } else { Ok(()) }
    }

    /// The time from which a time to live counts, as far as this node knows it.
    pub(super) fn now(&self) -> ClusterMillis {
        if self.node.level() > 0 { self.clock.guess() } else { time::now() }
    }

    async fn answer_reads(
        &self,
        reads: &[StoreOperation<'_>],
        caller: &Caller,
    ) -> Result<(Vec<u8>, usize), Unanswered> {
        self.catch_up(caller).await?;
        let (mut data, bytes) = (self.store.now(), reads.iter().map(StoreOperation::bytes).sum());
        // Only the log ends a key. So if one may have ended, the leader first writes its time there.
        if caller.level != ReadLevel::Stale
            && self.node.level() > 0
            && aside(bytes, || data.may_have_ended(reads, self.clock.horizon()))
        {
            let tick = Caller { began: caller.began, ..Caller::server() };
            self.log(Vec::new(), &tick).await.map_err(|_| Unanswered::Refused(NO_LEADER))?;
            data = self.store.now();
        }
        let (now, mut replies, mut count) = (self.now(), RespReplies::new(caller.protocol), 0);
        if caller.is_transaction {
            replies.array(reads.len());
        }
        let mut room = |length| length <= LONGEST_REPLY && (caller.room)(length);
        aside(bytes, || {
            while count < reads.len()
                && (caller.is_transaction || replies.bytes.len() < BATCH_REPLY_BYTES)
            {
                data.read(&reads[count], now, &mut replies, &mut room);
                count += 1;
            }
        });
        Ok((replies.bytes, count))
    }

    /// Writes the operations as one entry, and returns their replies.
    pub(crate) async fn log(
        &self,
        operations: Vec<StoreOperation<'_>>,
        caller: &Caller,
    ) -> Result<Vec<u8>, Unanswered> {
        self.refuse_if_removed()?;
        let bytes = operations.iter().map(StoreOperation::bytes).sum();
        if self.level(caller).await? == 0 {
            return self.log_untimed(operations, caller).await;
        }
        let (protocol, is_transaction) = (caller.protocol, caller.is_transaction);
        let mut ticket = self.store.waiting().enter(Arc::clone(&caller.room));
        let batch = TimedBatch { ticket: ticket.number, protocol, is_transaction, operations };
        let command = aside(bytes, move || batch.to_bytes());
        let response = tokio::select! {
            biased;
            Ok(replies) = &mut ticket.replies => return Ok(replies),
            response = self.propose(command, caller) => response?,
        };
        if !response.is_empty() {
            return Ok(response);
        }
        // The replies are long, so only this node builds them. It does not if a snapshot covers the entry.
        let later = Caller { patience: caller.patience, ..Caller::server() };
        tokio::select! {
            biased;
            Ok(replies) = &mut ticket.replies => return Ok(replies),
            caught_up = self.catch_up(&later) => caught_up.map_err(|_| Unanswered::ReplyLost)?,
        }
        ticket
            .replies
            .try_recv()
            .or_else(|_| if bytes == 0 { Ok(Vec::new()) } else { Err(Unanswered::ReplyLost) })
    }

    /// Writes an entry that a node of level 0 can read.
    async fn log_untimed(
        &self,
        operations: Vec<StoreOperation<'_>>,
        caller: &Caller,
    ) -> Result<Vec<u8>, Unanswered> {
        let (now, mut replies) = (time::now(), RespReplies::new(caller.protocol));
        if caller.is_transaction {
            replies.array(operations.len());
        }
        let operations: Option<_> =
            operations.into_iter().map(|it| it.at_level_zero(now)).collect();
        let unknown = Unanswered::Refused("this command needs all nodes to be upgraded");
        let batch = Batch { protocol: caller.protocol, operations: operations.ok_or(unknown)? };
        let command = postcard::to_allocvec(&batch).expect("an operation is plain data");
        replies.bytes.extend(self.propose(command, caller).await?);
        Ok(replies.bytes)
    }

    /// The level of the cluster.
    pub(crate) async fn level(&self, caller: &Caller) -> Result<u32, Unanswered> {
        if self.node.level() == 0 && !self.has_caught_up.load(Relaxed) {
            let fresh = Caller { began: caller.began, ..Caller::server() };
            self.catch_up(&fresh).await?;
            // A cluster that has ever had an entry has the address of a node.
            let began = Instant::now();
            while self.node.level() == 0
                && self.store.nodes().is_empty()
                && began.elapsed() < FIRST_RISE
            {
                sleep(PAUSE).await;
            }
            self.has_caught_up.store(true, Relaxed);
        }
        Ok(self.node.level())
    }

    /// Returns the response of the state machine. It is empty if the replies were too long to be kept.
    async fn propose(&self, command: Vec<u8>, caller: &Caller) -> Result<Vec<u8>, Unanswered> {
        loop {
            let session = self.session(caller).await?;
            let (numbered, mut is_open) = (session.number(&command), false);
            let outcome = loop {
                if caller.has_left.load(Relaxed) && !caller.still_waits() {
                    break Err(ProposeError::Stopped);
                }
                let sent = self.in_time(numbered.send(&self.node), caller).await;
                let outcome = sent.unwrap_or(Err(ProposeError::OutcomeUnknown));
                is_open |=
                    matches!(outcome, Err(ProposeError::OutcomeUnknown | ProposeError::Unsettled));
                match outcome {
                    Err(error) if error.is_worth_retrying() && caller.still_waits() => {
                        sleep(PAUSE).await
                    }
                    outcome => break outcome,
                }
            };
            drop(numbered);
            return match outcome {
                Ok(applied) => Ok(applied.response),
                // Nothing happened: this session has not been used for long.
                Err(ProposeError::SessionExpired) if !is_open => {
                    session.forget();
                    continue;
                }
                Err(ProposeError::AnswerNotKept) if self.node.level() > 0 => Ok(Vec::new()),
                Err(ProposeError::AnswerNotKept) => Err(Unanswered::ReplyLost),
                Err(_) if is_open => Err(Unanswered::Unknown(NO_LEADER)),
                Err(ProposeError::Overloaded) => {
                    Err(Unanswered::Refused("the cluster is overloaded"))
                }
                Err(_) => Err(Unanswered::Refused(NO_LEADER)),
            };
        }
    }

    /// An idle session, or a new one.
    async fn session(&self, caller: &Caller) -> Result<LentSession<'_>, Unanswered> {
        let mut session = self.idle().pop();
        while session.is_none() {
            session = self.in_time(self.node.open_session(), caller).await.and_then(Result::ok);
            if session.is_none() && !caller.still_waits() {
                // A session that nobody uses changes no data.
                return Err(Unanswered::Refused(NO_LEADER));
            } else if session.is_none() {
                sleep(PAUSE).await;
            }
        }
        Ok(LentSession { proposals: self, session })
    }

    /// Waits for `work` until the caller's patience is over. A long command may take longer, as long as
    /// the cluster has a leader and commits.
    async fn in_time<T>(&self, work: impl Future<Output = T>, caller: &Caller) -> Option<T> {
        let (mut work, mut committed) = (pin!(work), self.node.view().commit_index);
        let mut end = caller.began + caller.patience;
        loop {
            if let Ok(done) = timeout(LOOK, &mut work).await {
                return Some(done);
            }
            let (view, now) = (self.node.view(), Instant::now());
            if std::mem::replace(&mut committed, view.commit_index) != view.commit_index {
                end = (now + caller.patience).min(caller.began + LONGEST);
            }
            if now >= end || view.leader.is_none() && !caller.still_waits() {
                return None;
            }
        }
    }

    fn idle(&self) -> std::sync::MutexGuard<'_, Vec<Session>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A session that returns to the idle ones at the end of this value.
struct LentSession<'a> {
    proposals: &'a Proposals,
    session: Option<Session>,
}

impl LentSession<'_> {
    fn number(&self, command: &[u8]) -> quorate::Numbered<'_> {
        self.session.as_ref().expect("only `forget` takes the session").number(command)
    }

    fn forget(mut self) {
        self.session = None;
    }
}

impl Drop for LentSession<'_> {
    fn drop(&mut self) {
        self.proposals.idle().extend(self.session.take());
    }
}
