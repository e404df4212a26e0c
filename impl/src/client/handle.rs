//! Controls a running node: proposals, reads, membership changes, status and metrics.

use std::sync::Arc;
use std::time::Instant;

use quorate_spec::{Index, NodeId, ReadView, Target, Term};
use tokio::sync::{mpsc, oneshot, watch};

use crate::client::detached::RequestTask;
use crate::client::long_commands::BegunCommand;
use crate::client::retry::{on_runtime_clock, retry};
use crate::client::session::Session;
use crate::client::shared::SharedParts;
use crate::driver::clients::reads::{ReadError, ReadLevel};
use crate::driver::control::{Control, Status};
use crate::driver::errors::{CampaignError, ChangeError, StopReason, Stopped};
use crate::driver::operators::followers::Follower;
use crate::driver::operators::leadership_transfers::TransferError;
use crate::driver::upkeep::snapshot_work::SnapshotError;
use crate::driver::verifier::VerifyError;
use crate::machine::Applied;
use crate::machine::errors::ProposeError;
use crate::machine::sessions::pieces;
use crate::machine::sessions::{self, SessionId};
use crate::storage::record::Payload;
use crate::telemetry::metrics::Sample;
use crate::telemetry::obstacle::CommitObstacle;
use crate::telemetry::vitals::VitalsWatch;
use crate::transport::forward::Forwarder;
use crate::transport::forward::questions::{AskError, Question};

/// A handle to a running node. Clones control the same node. When the last clone is dropped, the
/// node shuts down.
#[derive(Clone, Debug)]
pub struct Handle {
    /// The node runs as long as one of these senders exists.
    pub(crate) control: mpsc::Sender<Control>,
    pub(crate) shared: Arc<SharedParts>,
    /// A typed machine gets commands only from its replica, because bytes that do not decode would stop it.
    pub(crate) refuses_commands: bool,
}

impl Handle {
    /// The node's id.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.shared.id
    }

    /// The step at which a node with [`Builder::verify`](crate::Builder::verify) has stopped. `None`
    /// while no step has failed.
    #[must_use]
    pub fn verify_error(&self) -> Option<&VerifyError> {
        self.shared.verify_error.get()
    }

    /// Replicates a command, and returns the state machine's answer once the command is applied. A
    /// follower forwards the command to its leader.
    ///
    /// Dropping the future does not withdraw the command, with one exception: a command of more
    /// than 64 KiB is not applied if part of it was not sent yet. The nodes then drop that command's other parts.
    ///
    /// This method proposes the command once. To retry until the outcome is known, use a
    /// [`Session`].
    ///
    /// # Errors
    /// [`ProposeError`] says whether the command may have been applied, and what to do next.
    pub async fn propose(&self, command: impl Into<Vec<u8>>) -> Result<Applied, ProposeError> {
        let _in_flight = self.shared.proposer.begin_write()?;
        let entry = sessions::plain(command.into());
        self.propose_entry(entry, &BegunCommand::default(), None).await
    }

    /// Opens a session. Its commands are applied exactly once, however often you send them. Share one
    /// session between all tasks: a session for each command would make other sessions expire.
    ///
    /// # Errors
    /// As for [`Handle::propose`]. You can retry after any error: an unused session expires in
    /// time.
    pub async fn open_session(&self) -> Result<Session, ProposeError> {
        let opened = self.propose_entry(sessions::open(), &BegunCommand::default(), None).await?;
        Ok(Session::new(
            SessionId(opened.entry.index.0),
            self.shared.sessions.limits,
            &self.shared.sessions.long_answers,
        ))
    }

    /// Like [`Handle::open_session`], but retries until the deadline, for example while there is no leader.
    ///
    /// # Errors
    /// The error of the last attempt.
    pub async fn open_session_until(&self, deadline: Instant) -> Result<Session, ProposeError> {
        retry(self, on_runtime_clock(deadline), || self.open_session()).await
    }

    /// Makes one attempt at an entry of any length. A long entry is logged in [pieces], and continues where the
    /// earlier attempts with this `begun` stopped. With `only_in`, only this node may log the entry, as the leader of
    /// that term.
    pub(super) async fn propose_entry(
        &self,
        entry: Payload,
        begun: &BegunCommand,
        only_in: Option<Term>,
    ) -> Result<Applied, ProposeError> {
        if self.refuses_commands && sessions::command_end(&entry).is_some() {
            tracing::warn!(node = %self.shared.id, "refused an untyped command: write through the `Replica`");
            return Err(ProposeError::Unreadable);
        }
        if only_in.is_some() {
            self.check_proposer(only_in)?;
        }

        if entry.len() <= pieces::PIECE {
            self.send_to_leader(entry, only_in).await
        } else {
            // Long commands are rare. Without the box, every write would carry their large future.
            Box::pin(self.propose_in_pieces(&entry, begun, only_in)).await
        }
    }

    /// Brings a short entry or one piece to the leader, which may be this node.
    pub(super) async fn send_to_leader(
        &self,
        entry: Payload,
        only_in: Option<Term>,
    ) -> Result<Applied, ProposeError> {
        self.check_proposer(only_in)?;
        self.shared.send_to_leader(entry, only_in).await
    }

    /// Refuses early, so that no caller waits in a full queue in vain. The driver checks the term again.
    pub(super) fn check_proposer(&self, only_in: Option<Term>) -> Result<(), ProposeError> {
        if self.shared.proposer.is_closed()
            || self.is_removed()
            || self.shared.members.is_old_copy()
        {
            return Err(ProposeError::Stopped);
        }
        if self.state_differs() {
            return Err(ProposeError::StateDiffers);
        }

        let Some(term) = only_in else { return Ok(()) };
        let view = self.view();
        if view.term == term && view.leader == Some(self.shared.id) {
            return Ok(());
        }
        Err(ProposeError::NotLeader { leader: view.leader.filter(|id| *id != self.shared.id) })
    }

    /// Waits until this node's state machine is up to date, as defined by `level`. Returns the
    /// index of an entry that the machine has applied by then.
    ///
    /// Afterwards, read the machine's state yourself, through a handle that you share with the
    /// machine. This crate never reads the machine for you.
    ///
    /// Any node serves reads: a follower asks its leader. While no leader is known, the read waits.
    /// Dropping the future cancels the read.
    ///
    /// ```no_run
    /// # use std::{collections::BTreeMap, sync::{Arc, RwLock}};
    /// # use quorate::{Handle, ReadError, ReadLevel};
    /// # async fn get(handle: &Handle, map: Arc<RwLock<BTreeMap<String, u64>>>) -> Result<(), ReadError> {
    /// handle.read(ReadLevel::Lease).await?;
    /// // `map` is what the node's state machine writes to.
    /// let value = map.read().expect("no writer panics").get("key").copied();
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`ReadError`] says what to do next.
    pub async fn read(&self, level: ReadLevel) -> Result<Index, ReadError> {
        let check = || if self.state_differs() { Err(ReadError::StateDiffers) } else { Ok(()) };
        check()?;
        let index = self.shared.reads.read(level).await?;
        // The read may have waited for the verdict's entry.
        check().map(|()| index)
    }

    /// The cluster's level, as far as this node has applied the log: see
    /// [`Builder::level`](crate::Builder::level). All members know this level. A node that has just
    /// started may show a lower one, until a linearizable [read](Handle::read) has returned.
    #[must_use]
    pub fn level(&self) -> u32 {
        self.shared.level.borrow().machine
    }

    /// Whether this node was a member, and has learned that it no longer is. It then refuses commands and
    /// linearizable reads at once. Stop it only after [`Handle::change_members`] has returned: until then,
    /// the others may need its vote.
    #[must_use]
    pub fn is_removed(&self) -> bool {
        self.shared.members.is_removed()
    }

    /// What the node published last: term, leader, commit index and lease. A stopped node shows no leader.
    #[must_use]
    pub fn view(&self) -> ReadView {
        *self.shared.view.borrow()
    }

    /// Follows what the node publishes. A slow reader sees only the latest view. A lease that
    /// merely gets longer does not wake the reader.
    ///
    /// **Never keep the result of `borrow` or `wait_for` in a variable.** It holds a lock, and the node hangs
    /// until you drop it. Copy the view with `*`, or use [`Handle::view`] and [`Handle::wait_for_leader`].
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<ReadView> {
        self.shared.view.clone()
    }

    /// The node's condition, and its changes: role, term, leader, and the progress of the log and
    /// the state machine. Reading it does not involve the task that owns the node.
    #[must_use]
    pub fn vitals(&self) -> VitalsWatch {
        self.shared.vitals.clone()
    }

    /// Whether the node has started without its snapshot, and no peer has replaced it yet. Until then, the node
    /// does not lead, serves no reads, and counts for no quorum of writes.
    #[must_use]
    pub fn has_lost_snapshot(&self) -> bool {
        self.shared.metrics.stored.snapshot_lost.get() > 0
    }

    /// Why this leader commits nothing. `None` if the node commits, has nothing to commit, or does not lead.
    #[must_use]
    pub fn commit_obstacle(&self) -> Option<CommitObstacle> {
        CommitObstacle::of(self.shared.metrics.stored.commit_obstacle.get())
    }

    /// The node's metrics, as text for Prometheus. Serve it as
    /// `application/openmetrics-text; version=1.0.0; charset=utf-8`.
    #[must_use]
    pub fn metrics(&self) -> String {
        self.shared.metrics.render(&Sample {
            vitals: self.shared.vitals.now(),
            lease_left: self.shared.reads.lease_left(),
            queued_proposals: self.shared.proposer.queued(),
            proposal_bytes: self.shared.proposer.waiting_bytes(),
            waiting_reads: self.shared.reads.waiting(),
            forwarded: self.shared.forwarder.as_ref().map_or(0, Forwarder::len),
            packets: self.shared.inbox.items(),
            packet_bytes: self.shared.inbox.bytes(),
            certificate_expires: self
                .shared
                .transport
                .upgrade()
                .and_then(|it| it.certificate_expires()),
            comparison: self.comparison(),
            state_differs: self.state_differs(),
            traffic: self.shared.transport.upgrade().map(|it| it.traffic()).unwrap_or_default(),
        })
    }

    /// The node's state between two steps. The task that owns the node answers.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn status(&self) -> Result<Status, Stopped> {
        self.request(Control::Status).await?.ok_or(Stopped)
    }

    /// At a leader, how far each other member is, and when it last answered. Empty at any other node.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn followers(&self) -> Result<Vec<Follower>, Stopped> {
        self.request(Control::Followers).await?.ok_or(Stopped)
    }

    /// Asks the node to start an election now.
    ///
    /// # Errors
    /// The protocol does not allow the election, for example because the node has promised the
    /// present leader not to disturb it. Or the node has stopped.
    pub async fn campaign(&self) -> Result<(), CampaignError> {
        match self.request(Control::Campaign).await?.ok_or(Stopped)? {
            Some(refusal) => Err(CampaignError::Refused(refusal)),
            None => Ok(()),
        }
    }

    /// Changes the members of the cluster to these voters and learners, whatever the members are
    /// now. Returns when the change is complete. One request to the leader can add, remove,
    /// replace, promote and demote servers. Dropping the future does not withdraw the request.
    ///
    /// Start a new server before you add it. It needs an empty disk, and an id that no server ever
    /// had. The leader must know its address. [`Handle::change`] takes the address, and works at any node.
    ///
    /// **If the new voters have no majority that answers, all writes stop until they have one.** This call only
    /// logs a warning then, whereas [`Handle::change`] refuses.
    ///
    /// A new voter that never catches up delays only this change. To give the change up, request
    /// other members, for example the present ones.
    ///
    /// # Errors
    /// [`ChangeError`] says whether anything happened, and what to do next.
    pub async fn change_members(
        &self,
        voters: impl IntoIterator<Item = NodeId>,
        learners: impl IntoIterator<Item = NodeId>,
    ) -> Result<(), ChangeError> {
        let target = Target {
            voters: voters.into_iter().collect(),
            learners: learners.into_iter().collect(),
        };
        let members = target.voters.iter().chain(&target.learners).copied().collect();
        self.shared.compact_for(members).await;

        let change = |answer| Control::ChangeMembers(target, answer);
        self.request(change).await?.unwrap_or(Err(ChangeError::OutcomeUnknown))
    }

    /// Transfers leadership to another voter, and returns once that voter leads. With `None`, the
    /// leader chooses the voter that can take over soonest. Do this before you stop a leader, and
    /// clients need not wait for an election.
    ///
    /// Until the other voter leads, but for at most an election timeout, proposals are refused as
    /// [`ProposeError::HandingOver`], and lease reads ask a quorum. If no node leads for three election
    /// timeouts, this returns an error. Dropping the future does not withdraw the request.
    ///
    /// # Errors
    /// [`TransferError`] says whether anything happened, and what to do next.
    pub async fn transfer(&self, to: impl Into<Option<NodeId>>) -> Result<(), TransferError> {
        let transfer = |answer| Control::Transfer(to.into(), answer);
        self.request(transfer).await?.unwrap_or(Err(TransferError::OutcomeUnknown))
    }

    /// Takes a snapshot of this node's state machine, and returns its last entry once it is whole and durable.
    /// The node then compacts its log, as soon as no active follower needs the entries. A
    /// [durable](crate::DurableState) machine only commits.
    ///
    /// The node first catches up, as for a linearizable [read](Handle::read), so the snapshot has every earlier write.
    /// The node stops waiting once it has applied nothing for three election timeouts, for example without a leader.
    /// To be sure that the snapshot is current, call [`Handle::read`] first. The snapshot's index must be at least the
    /// read's index.
    ///
    /// If nothing is new, the node writes the latest snapshot again where its files have rotted.
    ///
    /// # Errors
    /// [`SnapshotError`] says why there is no snapshot.
    pub async fn snapshot(&self) -> Result<Index, SnapshotError> {
        let catching_up = self.shared.runtime.spawn(Arc::clone(&self.shared).try_to_catch_up());
        RequestTask(catching_up).outcome().await.ok_or(Stopped)?;
        self.request(Control::Snapshot).await?.ok_or(Stopped)?
    }

    /// Asks the program that runs another node, over the connection between the nodes. Use it to pass
    /// requests of your operators on to the leader, or to collect reports of all nodes.
    ///
    /// The other program gets the question from [`Handle::questions`]. The answer may take any time, so
    /// use a timeout of your own.
    ///
    /// ```no_run
    /// # use quorate::{AskError, Handle, NodeId};
    /// /// In every process: answers how many files this machine has left.
    /// async fn answer(node: Handle) {
    ///     let mut questions = node.questions();
    ///     // The node runs as long as there is a handle, and the questions end with the node.
    ///     drop(node);
    ///     while let Some(question) = questions.recv().await {
    ///         question.answer("many");
    ///     }
    /// }
    ///
    /// async fn files_at(node: &Handle, id: NodeId) -> Result<Vec<u8>, AskError> {
    ///     node.ask(id, "how many files?").await
    /// }
    /// ```
    ///
    /// # Errors
    /// [`AskError`] says whether the question was sent.
    pub async fn ask(
        &self,
        node: NodeId,
        question: impl Into<Vec<u8>>,
    ) -> Result<Vec<u8>, AskError> {
        let forwarder = self.shared.forwarder.as_ref().ok_or(AskError::Unreachable(node))?;
        forwarder.ask(node, question.into()).await
    }

    /// Receives the questions that other nodes' programs ask this one from now on. If you call this
    /// again, the new receiver gets them. Without a receiver, they are refused.
    #[must_use]
    pub fn questions(&self) -> mpsc::Receiver<Question> {
        match &self.shared.forwarder {
            Some(forwarder) => forwarder.questions(),
            // This transport carries no questions.
            None => mpsc::channel(1).1,
        }
    }

    /// Waits until the node has stopped, and returns the reason.
    pub async fn stopped(&self) -> StopReason {
        let mut stopped = self.shared.stopped.clone();
        let reason = stopped.wait_for(Option::is_some).await;
        // A task that ended without a reason was killed or panicked.
        reason.ok().and_then(|reason| reason.clone()).unwrap_or(StopReason::Killed)
    }

    /// Asks the task that owns the node. `None` if the node stops before it answers.
    pub(crate) async fn request<T>(
        &self,
        control: impl FnOnce(oneshot::Sender<T>) -> Control,
    ) -> Result<Option<T>, Stopped> {
        let (answer, reply) = oneshot::channel();
        self.control.send(control(answer)).await.map_err(|_| Stopped)?;
        Ok(reply.await.ok())
    }
}
