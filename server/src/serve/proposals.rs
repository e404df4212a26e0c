//! Executes operations on the cluster, for all clients of a node. `writing.rs` has the way of a write, and
//! `reading.rs` the way of a read.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::{Handle, ReadLevel, ReadView, Session};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::budget::ClientBudget;
use super::caller::NO_LEADER;
pub(crate) use super::caller::{Caller, Unanswered};
use super::census::CensusTurns;
use super::certificate::AuthorityExpiry;
use super::counters::ClientCounters;
use super::group_queue::GroupQueue;
use super::info::ServerFacts;
use super::init_wait::{InitWait, WAITS_FOR_INIT};
use super::scripts::{QueuedJob, ScriptTime};
use super::sentinel::Sentinel;
use super::subscriptions::MessageTurns;
use crate::store::Store;
use crate::store::entry::{ClusterMillis, LEVEL, OLDEST_WRITTEN};
use crate::store::operation::StoreOperation;
use crate::time::ClusterClock;

/// What the clients of a node share.
pub(crate) struct Proposals {
    pub(crate) node: Handle,
    pub(crate) init_wait: InitWait,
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
    /// How long a client waits while the cluster commits nothing.
    pub(super) patience: Duration,
    pub(super) counters: ClientCounters,
    pub(super) facts: ServerFacts,
    pub(super) writers: GroupQueue<Vec<u8>>,
    pub(super) readers: GroupQueue<()>,
    pub(super) scripts: mpsc::UnboundedSender<QueuedJob>,
    pub(crate) sentinel: Sentinel,
    pub(super) authority: AuthorityExpiry,
    pub(super) script_time: ScriptTime,
    pub(super) message_turns: MessageTurns,
    pub(super) census_turns: CensusTurns,
}

/// How long a command may take while the cluster does commit.
pub(super) const LONGEST: Duration = Duration::from_secs(120);
/// How long a new cluster waits for all its founders to say which level they know.
const FIRST_RISE: Duration = Duration::from_secs(2);
/// The pause before a command is sent again, and between two looks at the progress.
pub(super) const PAUSE: Duration = Duration::from_millis(5);
const LOOK: Duration = Duration::from_millis(100);

const REMOVED: &str = "this node was removed from the cluster. Connect to a member";
pub(crate) const OLD_COPY: &str =
    "this node runs on an old copy of its directory, and cannot serve. Connect to another member";
pub(super) const STATE_DIFFERS: &str = "this node's keys differ from the other members' keys, so it cannot serve. Connect to another member";
pub(crate) const LOST_SNAPSHOT: &str =
    "this node has lost its snapshot, and waits for another member to send one";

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
        let replies = self.log(operations, caller).await?;
        Ok((replies, count))
    }

    /// Logs operations of the server itself.
    pub(crate) async fn write(
        &self,
        operations: Vec<StoreOperation<'_>>,
    ) -> Result<Vec<u8>, Unanswered> {
        self.log(operations, &Caller::server()).await
    }

    pub(crate) fn refuse_if_removed(&self) -> Result<(), Unanswered> {
        if self.node.is_removed() {
            return Err(Unanswered::Refused(REMOVED));
        }
        if self.is_old_copy() {
            return Err(Unanswered::Refused(OLD_COPY));
        }
        if self.node.state_differs() {
            return Err(Unanswered::Refused(STATE_DIFFERS));
        }
        Ok(())
    }

    /// Names the true cause, if the cluster only seems to be out of reach.
    pub(super) fn explain(&self, error: Unanswered) -> Unanswered {
        let cause = if self.node.state_differs() {
            STATE_DIFFERS
        } else if self.node.has_lost_snapshot() {
            LOST_SNAPSHOT
        } else if self.init_wait.lasts() {
            WAITS_FOR_INIT
        } else {
            NO_LEADER
        };
        match error {
            Unanswered::Refused(NO_LEADER) => Unanswered::Refused(cause),
            Unanswered::Unknown(NO_LEADER) => Unanswered::Unknown(cause),
            _ => error,
        }
    }

    pub(crate) fn is_old_copy(&self) -> bool {
        self.node.old_copies().contains(&self.node.id())
    }

    /// The time from which a time to live counts, as far as this node knows it.
    pub(super) fn now(&self) -> ClusterMillis {
        self.clock.guess()
    }

    /// The level of the entries that this node writes.
    pub(super) fn level(&self) -> u32 {
        self.node.level().max(OLDEST_WRITTEN)
    }

    /// Like [`Proposals::level`]. After its start, the node first finds out how far the level has risen.
    pub(crate) async fn learn_level(&self, caller: &Caller) -> Result<u32, Unanswered> {
        if self.node.level() < LEVEL && !self.has_caught_up.load(Relaxed) {
            Box::pin(self.wait_for_first_level(caller)).await?;
            self.has_caught_up.store(true, Relaxed);
        }
        Ok(self.level())
    }

    /// A new cluster begins at the newest level, even if one of its founders is down.
    async fn wait_for_first_level(&self, caller: &Caller) -> Result<(), Unanswered> {
        let helper = caller.helper();
        self.catch_up(&helper).await?;

        let began = Instant::now();
        while self.node.level() == 0 && self.store.now().is_new() {
            if began.elapsed() >= FIRST_RISE {
                let raised = self.in_time(self.node.raise_level(), &helper).await;
                raised.and_then(Result::ok).ok_or(Unanswered::Refused(NO_LEADER))?;
                return self.catch_up(&helper).await;
            }
            sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Waits before a request is sent again. A new leader ends the pause.
    pub(super) async fn pause(&self) {
        let before = self.node.view();
        let is_new = |view: &ReadView| {
            view.leader.is_some() && (view.term, view.leader) != (before.term, before.leader)
        };

        let mut views = self.node.watch();
        let new_leader = async {
            if views.wait_for(is_new).await.is_err() {
                std::future::pending().await
            }
        };
        let _ = timeout(PAUSE, new_leader).await;
    }

    /// Waits for `work` until the caller's patience is over. A long command may take longer, as long as
    /// the cluster has a leader and commits.
    pub(super) async fn in_time<T>(
        &self,
        work: impl Future<Output = T>,
        caller: &Caller,
    ) -> Option<T> {
        let mut work = pin!(work);
        let mut committed = self.node.view().commit_index;
        let mut deadline = caller.began + caller.patience;

        loop {
            if let Ok(done) = timeout(LOOK, &mut work).await {
                return Some(done);
            }

            let view = self.node.view();
            let now = Instant::now();
            if view.commit_index != committed {
                committed = view.commit_index;
                deadline = (now + caller.patience).min(caller.began + LONGEST);
            }

            let is_hopeless = view.leader.is_none() && !caller.still_waits();
            if now >= deadline || is_hopeless {
                return None;
            }
        }
    }
}
