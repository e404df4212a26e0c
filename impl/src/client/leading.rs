//! Work that only the leader does: a task that lasts as long as a leadership, and writes that count only in its term.

use std::time::Duration;

use quorate_spec::{NodeId, ReadView, Refusal, Term};
use tokio::time::sleep;

use super::handle::Handle;
use super::long_commands::BegunCommand;
use crate::driver::clients::reads::{ReadError, ReadLevel};
use crate::driver::errors::{StopReason, Stopped};
use crate::machine::errors::ProposeError;
use crate::machine::{Applied, sessions};

/// The pause between two attempts that this node refuses without any message.
const PAUSE: Duration = Duration::from_millis(10);

impl Handle {
    /// Waits until this node knows a leader, and returns that leader.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn wait_for_leader(&self) -> Result<NodeId, Stopped> {
        let view = self.view_when(|view| view.leader.is_some()).await;
        view.and_then(|view| view.leader).ok_or(Stopped)
    }

    /// Runs `task` once in each term that this node leads, and drops it when that leadership ends. Call this
    /// at every node. It returns when the node stops.
    ///
    /// The task starts once the state machine has applied all commands of earlier terms. A leader that is cut
    /// off or paused notices its end late, so the tasks of two nodes can overlap. Write with
    /// [`Handle::propose_in`], and give other systems the term as a fencing token.
    ///
    /// ```no_run
    /// # async fn run(node: &quorate::Handle) {
    /// let tick = |term| async move {
    ///     while node.propose_in(term, "tick").await.is_ok() {
    ///         tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    ///     }
    /// };
    /// eprintln!("{}", node.while_leading(tick).await);
    /// # }
    /// ```
    pub async fn while_leading<F>(&self, mut task: impl FnMut(Term) -> F) -> StopReason
    where
        F: Future<Output = ()>,
    {
        let leads = |view: &ReadView| view.leader == Some(self.shared.id);
        while let Some(ReadView { term, .. }) = self.view_when(leads).await {
            let has_ended = |view: &ReadView| !leads(view) || view.term != term;
            let work = async {
                let mut caught_up = self.catch_up(ReadLevel::ReadIndex).await;
                while caught_up.is_err() && self.state_differs() {
                    self.shared.comparison.agrees().await;
                    caught_up = self.catch_up(ReadLevel::ReadIndex).await;
                }
                // The next leader may have served this read.
                if caught_up.is_ok() && !has_ended(&self.view()) {
                    task(term).await;
                }
                // A task that has ended must not start again in this term.
                std::future::pending::<()>().await;
            };

            tokio::select! {
                biased;
                _ = self.view_when(has_ended) => {}
                () = work => {}
            }
        }
        self.stopped().await
    }

    /// Replicates a command only if this node leads `term`. The command is never forwarded, and its entry has
    /// this term. So it is applied before all commands of later leaders, or never.
    ///
    /// The call waits while the node is overloaded or handing over. It logs the command at most once, so it
    /// needs no session.
    ///
    /// # Errors
    /// [`ProposeError::NotLeader`] if the node does not lead this term: do not retry.
    /// [`ProposeError::OutcomeUnknown`] if the leadership ends before the commit. The next leader's
    /// [task](Handle::while_leading) finds the outcome in its state machine.
    pub async fn propose_in(
        &self,
        term: Term,
        command: impl Into<Vec<u8>>,
    ) -> Result<Applied, ProposeError> {
        let _in_flight = self.shared.proposer.begin_write()?;
        self.settle_in(term, command.into()).await
    }

    /// Like [`Handle::propose_in`], for a write that is in flight already.
    pub(super) async fn settle_in(
        &self,
        term: Term,
        command: Vec<u8>,
    ) -> Result<Applied, ProposeError> {
        use ProposeError::{HandingOver, Lost, Overloaded};

        let entry = sessions::plain(command);
        loop {
            match self.propose_entry(entry.clone(), &BegunCommand::default(), Some(term)).await {
                Err(HandingOver | Lost | Overloaded) => sleep(PAUSE).await,
                outcome => return outcome,
            }
        }
    }

    /// Repeats a read as long as that can help.
    pub(super) async fn catch_up(&self, level: ReadLevel) -> Result<(), Stopped> {
        loop {
            match self.read(level).await {
                Ok(_) => return Ok(()),
                Err(ReadError::Stopped(_) | ReadError::Refused(Refusal::NotAVoter)) => {
                    return Err(Stopped);
                }
                Err(ReadError::StateDiffers) => return Err(Stopped),
                Err(_) => sleep(PAUSE).await,
            }
        }
    }

    /// `None` if the node stops first.
    async fn view_when(&self, holds: impl FnMut(&ReadView) -> bool) -> Option<ReadView> {
        self.watch().wait_for(holds).await.ok().map(|view| *view)
    }
}
