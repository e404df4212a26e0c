//! Changes the members at any node. A follower passes the change to its leader, which first reaches each new
//! member at its address.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::{Configuration, EntryId, Index, NodeId, Target};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::Instrument;

use super::handle::Handle;
use super::member_change::{MemberChange, MemberError};
use super::shared::SharedParts;
use crate::driver::clients::reads::ReadLevel;
use crate::driver::control::{Control, Status};
use crate::driver::errors::ChangeError;
use crate::machine::level::ClusterLevel;
use crate::peers::AddressBook;
use crate::peers::admission::AdmissionEvent;
use crate::peers::book::Trial;
use crate::peers::founding::FoundingId;
use crate::peers::register::DirectoryId;
use crate::transport::forward::Forwarder;
use crate::transport::forward::questions::{AskError, Question};

/// How long a change waits for a leader, and then for each new member's answer.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long it waits for the new member's settings, and for the disk.
const SHORT_PATIENCE: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(50);

impl Handle {
    /// Adds a voter that listens at this `host:port`: see [`Handle::change`].
    ///
    /// # Errors
    /// [`MemberError`] says whether anything happened, and what to do next.
    pub async fn add_member(
        &self,
        id: NodeId,
        address: impl Into<String>,
    ) -> Result<(), MemberError> {
        self.change(&MemberChange::new().add_voter(id, address)).await.map(drop)
    }

    /// Changes the members, and returns them when the change is complete. Any member accepts this, and
    /// passes it to the leader.
    ///
    /// Start a new server with [`Begin::Join`](crate::Begin::Join) before you add it. It needs an empty
    /// disk, and an id that no server ever had. The leader gives it ten seconds to answer at its address.
    /// All nodes then learn the address, and the new server learns theirs.
    ///
    /// The change begins only if a majority of the new voters answers now. A present voter counts only if it has
    /// caught up. The leader waits five seconds for that, or two election timeouts if they are longer. Then it
    /// refuses, and names the nodes.
    ///
    /// A new voter that never catches up delays only this change. To give the change up, remove the voter. A voter
    /// that it was to replace leaves too, unless the others would have no majority that answers.
    ///
    /// # Errors
    /// [`MemberError`] says whether anything happened, and what to do next.
    pub async fn change(&self, change: &MemberChange) -> Result<Target, MemberError> {
        let end = Instant::now() + PATIENCE;
        loop {
            match self.shared.at_leader(change, end).await {
                Err(MemberError::NoLeader) if Instant::now() < end => sleep(PAUSE).await,
                outcome => return outcome,
            }
        }
    }

    /// Does only the first half of [`Handle::change`], at the leader: checks the change, and connects to the
    /// new members. You can then [ask](Handle::ask) them before you add them.
    ///
    /// # Errors
    /// As for [`Handle::change`]. Any other node returns [`MemberError::NoLeader`].
    pub async fn prepare(&self, change: &MemberChange) -> Result<(), MemberError> {
        let _turn = self.shared.changing.lock().await;
        self.shared.prepare(change).await.map(drop)
    }

    /// The members that this node has found to run on an old copy of their directories. They have lost
    /// entries or votes that they acknowledged, so they take no part in the cluster. Put the present
    /// directory back, and keep the copy. A new id helps only while a majority runs with the right data.
    ///
    /// If this node is among them, it refuses commands and linearizable reads at once. With a transport of
    /// your own, only the leader that got the acknowledgements notices an old copy.
    #[must_use]
    pub fn old_copies(&self) -> BTreeSet<NodeId> {
        self.shared.members.old_copies()
    }

    /// Lifts the verdict that this node runs on an [old copy](Handle::old_copies), here and at its peers. Use it if
    /// the directory never went back in time. **If it did, the cluster can lose acknowledged writes.**
    /// Let the node catch up before you restart it.
    ///
    /// # Errors
    /// The node has a transport of your own. Or it cannot save the change, which a restart may then undo.
    pub async fn readmit(&self) -> io::Result<()> {
        let no_verdicts = || io::Error::other("only the built-in transport passes verdicts");
        let book = self.shared.book.clone().ok_or_else(no_verdicts)?;

        tracing::warn!(node = %self.id(), "an operator has readmitted this node");
        book.admit(AdmissionEvent::Readmitted);
        tokio::task::spawn_blocking(move || book.save_history()).await?.map_err(io::Error::other)
    }

    /// A leader that lacks entries that this node has committed, because an [old copy](Handle::old_copies) has voted.
    /// This node ignores the leader's entries, and keeps its log for [`Salvage`](crate::Salvage).
    #[must_use]
    pub fn diverged_leader(&self) -> Option<NodeId> {
        self.shared.book.as_ref()?.diverged_leader()
    }

    /// The address of a node, as far as this node knows. `None` with a transport of your own.
    #[must_use]
    pub fn address(&self, id: NodeId) -> Option<String> {
        self.shared.book.as_ref()?.address(id)
    }

    /// The id of this node's cluster. `None` until the node has founded or joined one, and until a cluster that is
    /// older than release 18 has adopted an id. A cluster on a storage of your own has none.
    #[must_use]
    pub fn founding(&self) -> Option<FoundingId> {
        self.shared.register.as_ref()?.founding()
    }

    /// The directory of this node, and of each node that it has ever met. Empty with a transport of your own.
    #[must_use]
    pub fn directories(&self) -> BTreeMap<NodeId, DirectoryId> {
        self.shared.book.as_ref().map(|book| book.register().directories()).unwrap_or_default()
    }
}

/// What one node asks of another. Never change the order of the variants.
#[derive(Serialize, Deserialize)]
pub(super) enum Errand {
    Change(MemberChange),
    /// Whether the other node is fit to lead, and has applied this entry. The answer is one byte.
    Fitness(Index),
    /// The asking node has lost its snapshot.
    Snapshot(crate::driver::snapshots::Lack),
    /// A founder of release 17 asks this. It gets no useful answer.
    Founder,
    /// How long the other node's promise not to vote is.
    Promise,
    /// A piece of the other node's copy of a typed value.
    Copy(super::copies::PieceRequest),
}

/// Follows a change that insists.
const INSISTS: u8 = 1;

impl Errand {
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = postcard::to_vec(self).expect("all lengths are known");
        if matches!(self, Errand::Change(change) if change.insists) {
            bytes.push(INSISTS);
        }
        bytes
    }

    fn from_bytes(bytes: &[u8]) -> Option<Errand> {
        Some(match postcard::take_from_bytes(bytes).ok()? {
            (Errand::Change(change), [INSISTS]) => Errand::Change(change.even_if_writes_stop()),
            (errand, _) => errand,
        })
    }
}

/// Starts the tasks that ask for a lost snapshot, do the errands of other nodes, and look for a
/// preferred leader.
pub(crate) fn serve(node: &Arc<SharedParts>) {
    if node.reads.lost.is_some() {
        node.spawn_until_stopped("asking for a snapshot", Arc::clone(node), |node| {
            Box::pin(node.ask_for_snapshot())
        });
    }

    if let Some(errands) = node.forwarder.as_ref().map(Forwarder::errands) {
        node.spawn_until_stopped(
            "taking errands",
            (Arc::clone(node), errands),
            |(node, errands)| Box::pin(take_errands(node, errands)),
        );
    }

    node.spawn_until_stopped("preferring a leader", Arc::clone(node), |node| {
        Box::pin(node.follow_preference())
    });
}

/// Each errand gets a task, which answers even if the node stops meanwhile.
async fn take_errands(node: &Arc<SharedParts>, errands: &mut mpsc::Receiver<Question>) {
    while let Some(question) = errands.recv().await {
        let node = Arc::clone(node);
        tokio::spawn(async move { node.answer(question).await }.in_current_span());
    }
}

impl SharedParts {
    /// Makes one attempt at the change, on this node or on its leader. Waits for a leader until `end`.
    async fn at_leader(&self, change: &MemberChange, end: Instant) -> Result<Target, MemberError> {
        if self.members.is_removed() {
            return Err(not_a_member(self.id));
        }

        let leader = self.await_leader(end).await?;
        if leader == self.id { self.make(change).await } else { self.pass_on(change, leader).await }
    }

    async fn await_leader(&self, end: Instant) -> Result<NodeId, MemberError> {
        let mut view = self.view.clone();
        match timeout_at(end, view.wait_for(|view| view.leader.is_some())).await {
            Ok(Ok(view)) => view.leader.ok_or(MemberError::NoLeader),
            Ok(Err(_)) => Err(MemberError::Stopped),
            Err(_) => Err(MemberError::NoLeader),
        }
    }

    /// Sends the change to the leader as an errand, and waits for the outcome.
    async fn pass_on(&self, change: &MemberChange, leader: NodeId) -> Result<Target, MemberError> {
        let Some(forwarder) = &self.forwarder else {
            let reason = format!("this node cannot pass the change on: make it at node {leader}");
            return Err(MemberError::Refused(reason));
        };

        let question = Errand::Change(change.clone()).to_bytes();
        let mut view = self.view.clone();
        // A leader that was cut off may never answer.
        let replaced = async {
            let _ = view.wait_for(|view| view.leader.is_some_and(|it| it != leader)).await;
            sleep(SHORT_PATIENCE).await;
        };
        let answer = tokio::select! {
            biased;
            answer = forwarder.send_errand(leader, question) => answer,
            () = replaced => Err(AskError::NoAnswer(leader)),
        };

        match answer {
            Ok(answer) => postcard::from_bytes(&answer).unwrap_or(Err(MemberError::OutcomeUnknown)),
            Err(AskError::Unreachable(_)) => Err(MemberError::NoLeader),
            Err(AskError::TooLong(_)) => {
                Err(MemberError::Refused("it names too many nodes".to_owned()))
            }
            Err(AskError::NoAnswer(_) | AskError::Stopped(_)) => Err(MemberError::OutcomeUnknown),
        }
    }

    /// Does the errand of another node.
    async fn answer(&self, question: Question) {
        let leads = self.view.borrow().leader == Some(self.id);
        let outcome = match Errand::from_bytes(&question.bytes) {
            Some(Errand::Fitness(committed)) => {
                let is_fit = self.is_fit(question.from, committed);
                return question.answer([u8::from(is_fit)]);
            }
            Some(Errand::Snapshot(lack)) => {
                let answer = self.supply(question.from, lack).await;
                return question.answer(answer);
            }
            Some(Errand::Promise) => return question.answer(self.name_promise()),
            Some(Errand::Copy(request)) => {
                let piece = self.piece_of_copy(question.from, request);
                return question.answer(piece);
            }
            _ if !leads => Err(MemberError::NoLeader),
            _ if !self.members.contains(question.from) => Err(not_a_member(question.from)),
            Some(Errand::Change(change)) => self.make(&change).await,
            Some(Errand::Founder) | None => {
                Err(MemberError::Refused("the leader cannot read the change".to_owned()))
            }
        };

        // The asking node would take `Stopped` for its own stop.
        let outcome = match outcome {
            Err(MemberError::Stopped) => Err(MemberError::NoLeader),
            outcome => outcome,
        };
        question.answer(postcard::to_vec(&outcome).expect("all lengths are known"));
    }

    /// Makes the change on this node.
    async fn make(&self, change: &MemberChange) -> Result<Target, MemberError> {
        let turn = self.changing.lock().await;
        let after = self.prepare(change).await?;
        let outcome = self.request(|answer| Control::ChangeMembers(after.clone(), answer)).await?;
        drop(turn);

        match outcome.await.map_err(|_| MemberError::OutcomeUnknown)? {
            Ok(()) => Ok(after),
            Err(ChangeError::Replaced) => self.follow_successor(change).await,
            Err(error) => Err(error.into()),
        }
    }

    /// A later change builds on the one that it replaces. So that one completes with it, unless it was undone.
    async fn follow_successor(&self, change: &MemberChange) -> Result<Target, MemberError> {
        // The complete configuration, and an entry that is no earlier.
        let mut logged: Option<(Target, EntryId)> = None;
        loop {
            let status = self.status().await.map_err(|_| MemberError::OutcomeUnknown)?;
            let Status { configuration, last, term, commit_index, .. } = status;

            let is_committed =
                |(_, at): &mut (Target, EntryId)| at.term == term && at.index <= commit_index;
            if let Some((members, _)) = logged.take_if(is_committed) {
                return Ok(members);
            }
            let members = configuration.destination();
            let is_complete = !configuration.is_joint() && configuration.target.is_none();
            let is_included = change.is_part_of(&members);
            if is_complete && is_included && last.index <= commit_index {
                return Ok(members);
            }

            if status.leader != Some(self.id) {
                return Err(MemberError::OutcomeUnknown);
            }
            if logged.is_none() && !is_included {
                return Err(MemberError::Replaced);
            }
            if is_complete {
                logged.get_or_insert((members, last));
            }
            sleep(PAUSE).await;
        }
    }

    /// Reaches the new members. Returns the members after the change.
    async fn prepare(&self, change: &MemberChange) -> Result<Target, MemberError> {
        self.plan(change).await?;
        // A new leader can change the members once it has committed an entry.
        self.confirm_leadership().await?;

        if let Some(book) = &self.book {
            let mut trials = Vec::new();
            for (id, address) in &change.add {
                trials.push(reach(book, *id, address).await?);
                self.check_level(*id).await?;
            }
            trials.into_iter().for_each(Trial::accept);
            let _ = timeout(SHORT_PATIENCE, book.wait_until(|book| !book.is_unsaved())).await;
        }
        self.compact_for(change.add.keys().copied().collect()).await;

        // Meanwhile, another leader may have changed the members.
        if change.insists { self.plan(change).await } else { self.await_quorum(change).await }
    }

    /// Waits until a quorum has answered a new round of heartbeats.
    pub(super) async fn confirm_leadership(&self) -> Result<(), MemberError> {
        let read = timeout(PATIENCE, self.reads.read(ReadLevel::ReadIndex)).await;
        if matches!(read, Ok(Ok(_))) { Ok(()) } else { Err(MemberError::NoLeader) }
    }

    /// A node below the cluster's level would stop at that level's entry, perhaps as a voter. Silence proves nothing.
    async fn check_level(&self, id: NodeId) -> Result<(), MemberError> {
        let level = *self.level.borrow();
        let Some(forwarder) = &self.forwarder else { return Ok(()) };
        if level == ClusterLevel::default() {
            return Ok(());
        }

        let end = Instant::now() + 5 * SHORT_PATIENCE;
        while Instant::now() < end {
            match timeout(SHORT_PATIENCE, forwarder.known_level(id)).await {
                Ok(Some(known)) if known.covers(level) => break,
                Ok(Some(_)) => {
                    return Err(MemberError::Refused(format!(
                        "node {id} runs an older version than the cluster needs: upgrade it first"
                    )));
                }
                _ => sleep(PAUSE).await,
            }
        }
        Ok(())
    }

    /// The members after this change, if this node leads.
    async fn plan(&self, change: &MemberChange) -> Result<Target, MemberError> {
        let status = self.status().await?;
        if status.leader != Some(self.id) {
            return Err(MemberError::NoLeader);
        }
        self.after(change, &status.configuration)
    }

    pub(super) fn after(
        &self,
        change: &MemberChange,
        present: &Configuration,
    ) -> Result<Target, MemberError> {
        let destination = present.destination();
        let stays =
            |id: &NodeId| destination.voters.contains(id) || destination.learners.contains(id);
        if let Some(id) = change.remove.iter().find(|id| present.is_member(**id) && !stays(id)) {
            let why = format!("node {id} leaves already, in the change that is in progress");
            return Err(MemberError::Refused(why));
        }

        let address_of = |id| self.book.as_ref()?.address(id);
        change.after(&destination, address_of).map_err(MemberError::Refused)
    }
}

/// Connects to a new member. Without a connection, the change would never end.
async fn reach(book: &AddressBook, id: NodeId, address: &str) -> Result<Trial, MemberError> {
    let trial = book.try_out(id, address);
    let _ = timeout(PATIENCE, book.wait_until(|_| trial.outcome() == Some(Ok(())))).await;
    let outcome = trial.outcome().unwrap_or_else(|| Err(format!("{address} does not answer")));
    outcome.map_err(|reason| MemberError::Unreachable { id, reason })?;

    let _ = timeout(SHORT_PATIENCE, book.wait_until(|book| book.is_introduced(id))).await;
    let refusal = book.refusal(id).or_else(|| book.objection_to(id));
    match refusal {
        Some(reason) => Err(MemberError::Refused(reason)),
        None => Ok(trial),
    }
}

fn not_a_member(id: NodeId) -> MemberError {
    MemberError::Refused(format!(
        "node {id} is no member, so it cannot pass on a change: ask a member"
    ))
}
