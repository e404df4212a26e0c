//! Forwards a follower's proposals to the leader, and brings back the answers.
//!
//! A follower forwards a command once. If a new term begins or a connection to the leader breaks
//! before the answer comes, the client gets [`OutcomeUnknown`](ProposeError::OutcomeUnknown) at
//! once. Only a [`Session`](crate::Session) can send the command again safely.
//!
//! If the leader's state machine is slow or differs, the leader names the command's entry. The follower then answers
//! from its own state machine.

pub(crate) mod letter;
pub(crate) mod questions;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::mem::DropGuard;
use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard, OnceLock};
use std::time::Duration;

use quorate_spec::{EntryId, NodeId, ReadView, Term};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tracing::{Instrument, warn};

use self::letter::Letter;
use self::questions::{AskError, Question, Questions};
use crate::machine::Applied;
use crate::machine::comparison::standing::{SharedStanding, Standing};
use crate::machine::errors::ProposeError;
use crate::machine::level::ClusterLevel;
use crate::machine::outcomes::RecentOutcomes;
use crate::machine::pending::Proposer;
use crate::runtime::limits::Limits;
use crate::runtime::lock::{PlainLock, PlainNumber, lock};
use crate::runtime::members::Members;
use crate::runtime::stopped::Stopped;
use crate::runtime::task::panics;
use crate::storage::record::Payload;
use crate::transport::founding;
use crate::transport::inbox::Inbox;
use crate::transport::{Disconnection, Transport};

/// After this time without an outcome, the leader names the entry of a forwarded command.
const SLOW: Duration = Duration::from_millis(200);

/// Forwards commands, and returns each answer to the client that waits for it.
#[derive(Clone)]
pub(crate) struct Forwarder {
    transport: Arc<dyn Transport>,
    proposer: Proposer,
    shared: Arc<ForwardedProposals>,
    questions: Arc<Questions>,
    /// The requests of the library on other nodes.
    errands: Arc<Questions>,
    outcomes: Arc<RecentOutcomes>,
    standing: Arc<SharedStanding>,
    /// Shows who leads.
    view: watch::Receiver<ReadView>,
    members: Arc<Members>,
    patience: Duration,
    /// The newest level that this program knows.
    known: ClusterLevel,
}

struct ForwardedProposals {
    next: PlainNumber,
    room: Semaphore,
    /// The waiting clients by ticket.
    waiting: PlainLock<BTreeMap<u64, ForwardedProposal>>,
}

/// A client that waits for the outcome of a forwarded command.
struct ForwardedProposal {
    client: oneshot::Sender<Result<Applied, ProposeError>>,
    /// Gets the command's entry, if the leader names it.
    logged: Option<oneshot::Sender<EntryId>>,
    /// The node that the command was sent to. Only this node may answer.
    asked: NodeId,
    /// The term in which this node leads, if it is known. Another node may have named it as the
    /// leader before this node has heard from it.
    leads_in: Option<Term>,
}

impl ForwardedProposals {
    /// Removes and returns the client that waits for this answer from this node.
    fn take_client(
        &self,
        from: NodeId,
        ticket: u64,
    ) -> Option<oneshot::Sender<Result<Applied, ProposeError>>> {
        let mut waiting = self.waiting();
        // The answer may be too late.
        let asked = waiting.get(&ticket)?.asked;
        if asked != from {
            // Other nodes can guess tickets, and could claim that a command was applied.
            warn!(
                %from, %asked,
                "ignored an answer to a forwarded command, because another node was asked"
            );
            return None;
        }

        waiting.remove(&ticket).map(|waiting| waiting.client)
    }

    /// Tells the client which entry its command has, if it has asked this node.
    fn name_entry(&self, from: NodeId, ticket: u64, entry: EntryId) {
        let mut waiting = self.waiting();
        if let Some(proposal) = waiting.get_mut(&ticket)
            && proposal.asked == from
            && let Some(logged) = proposal.logged.take()
        {
            // The client may have stopped waiting.
            let _ = logged.send(entry);
        }
    }

    /// Gives up the commands that were forwarded to any other node, or to this leader in an earlier
    /// term. That node may have lost them, and may never answer.
    fn give_up_all_but(&self, leader: Option<NodeId>, term: Term) {
        // Dropping the channel gives the client an unknown outcome.
        self.waiting().retain(|_, waiting| {
            if Some(waiting.asked) != leader {
                return false;
            }
            let leads_in = *waiting.leads_in.get_or_insert(term);
            leads_in == term
        });
    }

    fn waiting(&self) -> MutexGuard<'_, BTreeMap<u64, ForwardedProposal>> {
        lock(&self.waiting)
    }
}

/// Sends a letter, and returns a future that ends if the letter or its answer may be lost. `None` if the letter
/// was not sent.
fn send_and_watch(transport: &dyn Transport, to: NodeId, letter: &Letter) -> Option<Disconnection> {
    // Watch the connection first, so that no break is missed.
    let broken = transport.watch_connection(to)?;
    if transport.send_letter(to, letter.to_bytes()) { Some(broken) } else { None }
}

/// What a forwarder uses of the node on which it runs.
pub(crate) struct OwnNode {
    pub(crate) id: NodeId,
    pub(crate) proposer: Proposer,
    /// Shows who leads.
    pub(crate) view: watch::Receiver<ReadView>,
    pub(crate) members: Arc<Members>,
    pub(crate) outcomes: Arc<RecentOutcomes>,
    pub(crate) standing: Arc<SharedStanding>,
    pub(crate) known: ClusterLevel,
}

impl Forwarder {
    /// Starts the task that receives letters. It proposes the commands of other nodes on this node,
    /// and hands out the answers. The task ends with the node.
    ///
    /// Tickets start at `first`, which differs in each life of the node. So an answer to an earlier
    /// life never matches a new command.
    pub(crate) fn start(
        transport: Arc<dyn Transport>,
        mut letters: Inbox<(NodeId, Payload)>,
        node: OwnNode,
        limits: &Limits,
        first: u64,
    ) -> Forwarder {
        let OwnNode { id, proposer, view, members, outcomes, standing, known } = node;
        let shared = ForwardedProposals {
            next: PlainNumber::new(first),
            room: Semaphore::new(limits.forwarded_proposals),
            waiting: PlainLock::default(),
        };
        let forwarder = Forwarder {
            transport,
            proposer,
            shared: Arc::new(shared),
            questions: Arc::new(Questions::new(first)),
            errands: Arc::new(Questions::new(first)),
            outcomes,
            standing,
            view,
            members,
            patience: limits.forward_patience,
            known,
        };

        let server = forwarder.clone();
        // The commands of other nodes have room of their own.
        let room = Arc::new(Semaphore::new(limits.forwarded_proposals));
        let task = async move {
            while panics(id, "receiving forwarded commands", server.serve(&mut letters, &room))
                .await
            {}
        };
        tokio::spawn(task.in_current_span());
        forwarder
    }

    /// The number of commands that wait for another node's answer.
    pub(crate) fn len(&self) -> usize {
        self.shared.waiting().len()
    }

    /// Forwards the command to this leader, and returns the answer.
    pub(crate) async fn send(
        &self,
        leader: NodeId,
        entry: Payload,
    ) -> Result<Applied, ProposeError> {
        let _room = self.shared.room.try_acquire().map_err(|_| ProposeError::Overloaded)?;

        let number = self.shared.next.fetch_add(1, Ordering::Relaxed);
        let (client, outcome) = oneshot::channel();
        let (logged, named) = oneshot::channel();
        let expected = self.outcomes.expect();
        self.wait(number, leader, client, logged);
        let ticket = DropGuard::new(number, |number| drop(self.shared.waiting().remove(&number)));

        // After the node has stopped, nobody hands out answers or gives commands up.
        if self.proposer.is_closed() {
            return Err(ProposeError::Stopped);
        }

        let letter = Letter::Forward { ticket: number, entry };
        let Some(broken) = send_and_watch(&*self.transport, leader, &letter) else {
            return Err(ProposeError::Unreachable { leader });
        };

        // If the leader names the entry, this node's state machine may have the outcome first.
        let own = async {
            let entry = named.await.ok()?;
            Some(expected.of(entry).await.map(|response| Applied { entry, response }))
        };
        let outcome = tokio::select! {
            biased;
            Some(outcome) = own => Some(outcome),
            outcome = outcome => outcome.ok(),
            () = broken => None,
            () = tokio::time::sleep(self.patience) => None,
        };
        drop(ticket);

        match outcome {
            Some(Err(ProposeError::Stopped)) => Err(ProposeError::NotLeader { leader: None }),
            Some(outcome) => outcome,
            // A new term began, this node stopped, or a letter may be lost.
            None => Err(ProposeError::OutcomeUnknown),
        }
    }

    /// Asks the program that runs `node`.
    pub(crate) async fn ask(&self, node: NodeId, question: Vec<u8>) -> Result<Vec<u8>, AskError> {
        if self.proposer.is_closed() {
            return Err(Stopped.into());
        }
        tokio::select! {
            biased;
            () = self.proposer.closed() => Err(AskError::NoAnswer(node)),
            answer = self.questions.ask(&*self.transport, node, question) => answer,
        }
    }

    /// Asks `node` for the newest level that it knows. A version without levels never answers.
    pub(crate) async fn known_level(&self, node: NodeId) -> Option<ClusterLevel> {
        let letter = |ticket| Letter::AskLevel { ticket };
        let answer = self.questions.exchange(&*self.transport, node, letter).await;
        ClusterLevel::from_announcement(&answer.ok()?)
    }

    /// Sends a request to the library on another node, and returns its answer.
    pub(crate) async fn send_errand(
        &self,
        node: NodeId,
        errand: Vec<u8>,
    ) -> Result<Vec<u8>, AskError> {
        if errand.len() > questions::LONGEST {
            return Err(AskError::TooLong(errand.len()));
        }
        let letter = |ticket| Letter::Errand { ticket, errand };
        self.questions.exchange(&*self.transport, node, letter).await
    }

    /// Receives the errands of other nodes. Call it while the node starts.
    pub(crate) fn errands(&self) -> mpsc::Receiver<Question> {
        self.errands.receive()
    }

    /// Receives the questions of other nodes' programs.
    pub(crate) fn questions(&self) -> mpsc::Receiver<Question> {
        let questions = self.questions.receive();
        // The task that ends them may itself have ended.
        if self.proposer.is_closed() {
            self.questions.end();
        }
        questions
    }

    fn wait(
        &self,
        ticket: u64,
        asked: NodeId,
        client: oneshot::Sender<Result<Applied, ProposeError>>,
        logged: oneshot::Sender<EntryId>,
    ) {
        let mut waiting = self.shared.waiting();
        // Read the view under the lock: `give_up_all_but` then sees this client in every later view.
        let ReadView { term, leader, .. } = *self.view.borrow();
        let leads_in = if leader == Some(asked) { Some(term) } else { None };
        waiting.insert(ticket, ForwardedProposal { client, logged: Some(logged), asked, leads_in });
    }

    /// Receives letters and follows the leader, until the node stops.
    async fn serve(&self, letters: &mut Inbox<(NodeId, Payload)>, room: &Arc<Semaphore>) {
        let mut view = self.view.clone();
        let mut last = None;
        let mut has_warned = false;

        loop {
            // Biased, because tokio's random choice would make simulated runs unrepeatable.
            let letter = tokio::select! {
                biased;
                () = self.proposer.closed() => None,
                Ok(now) = view.wait_for(|now| Some((now.leader, now.term)) != last) => {
                    let ReadView { leader, term, .. } = *now;
                    // `wait` reads the view under the lock that comes next.
                    drop(now);
                    last = Some((leader, term));
                    self.shared.give_up_all_but(leader, term);
                    continue;
                }
                letter = letters.recv() => letter,
            };
            let Some((from, letter)) = letter else { break };

            match Letter::from_bytes(&letter) {
                Some(letter) => self.receive(from, letter, room),
                None if founding::asks_for_card(&letter) => {
                    self.transport.send_letter(from, founding::NO_CARD.into());
                }
                // Nodes of other versions are refused in the handshake, so this is an error. One line
                // is enough, because anyone could cause many.
                None if has_warned => {}
                None => {
                    has_warned = true;
                    warn!(
                        %from,
                        "ignored a forwarded command or an answer that cannot be read: run one version \
                         of Quorate on all nodes. Later cases are not logged"
                    );
                }
            }
        }

        self.shared.waiting().clear();
        self.questions.end();
        self.errands.end();
    }

    fn receive(&self, from: NodeId, letter: Letter, room: &Arc<Semaphore>) {
        match letter {
            Letter::Forward { ticket, entry } => self.accept_command(from, ticket, entry, room),
            Letter::Forwarded { ticket, outcome } => {
                if let Some(client) = self.shared.take_client(from, ticket) {
                    let _ = client.send(outcome);
                }
            }
            Letter::Logged { ticket, entry } => self.shared.name_entry(from, ticket, entry),
            Letter::Errand { ticket, errand } => {
                self.errands.asked(Arc::clone(&self.transport), from, ticket, errand);
            }
            Letter::Ask { ticket, question } => {
                self.questions.asked(Arc::clone(&self.transport), from, ticket, question);
            }
            Letter::Answer { ticket, answer } => self.questions.answered(from, ticket, answer),
            Letter::AskLevel { ticket } => {
                let is_ready = !self.standing.look(Standing::holds_level_down);
                let answer = is_ready.then(|| self.known.to_announcement());
                let letter = Letter::Answer { ticket, answer };
                // If the answer is lost, the leader asks again.
                let _ = self.transport.send_letter(from, letter.to_bytes());
            }
        }
    }

    /// Starts a task that proposes another node's command and answers it, or refuses the command.
    fn accept_command(&self, from: NodeId, ticket: u64, entry: Payload, room: &Arc<Semaphore>) {
        // A removed node may not know it yet.
        if !self.members.contains(from) {
            return self.answer(from, ticket, Err(ProposeError::NotLeader { leader: None }));
        }
        let Ok(place) = Arc::clone(room).try_acquire_owned() else {
            return self.answer(from, ticket, Err(ProposeError::Overloaded));
        };

        let forwarder = self.clone();
        tokio::spawn(async move {
            let logged = Arc::default();
            let outcome = forwarder.propose_for(from, ticket, entry, &logged).await;

            let is_withheld =
                outcome == Err(ProposeError::OutcomeUnknown) && forwarder.standing.differs();
            let is_named = is_withheld && forwarder.name_entry(from, ticket, &logged);
            if !is_named {
                forwarder.answer(from, ticket, outcome);
            }
            drop(place);
        });
    }

    /// Proposes another node's command. If the outcome is slow to come, names the entry to that node.
    async fn propose_for(
        &self,
        from: NodeId,
        ticket: u64,
        entry: Payload,
        logged: &Arc<OnceLock<EntryId>>,
    ) -> Result<Applied, ProposeError> {
        let _in_flight = self.proposer.begin_write()?;
        let mut outcome =
            std::pin::pin!(self.proposer.propose_and_tell(entry, Some(Arc::clone(logged))));

        loop {
            if let Ok(outcome) = tokio::time::timeout(SLOW, &mut outcome).await {
                return outcome;
            }

            if self.name_entry(from, ticket, logged) {
                return outcome.await;
            }
        }
    }

    /// Returns whether the command has an entry, and the letter was sent.
    fn name_entry(&self, to: NodeId, ticket: u64, logged: &OnceLock<EntryId>) -> bool {
        let Some(&entry) = logged.get() else { return false };
        self.transport.send_letter(to, Letter::Logged { ticket, entry }.to_bytes())
    }

    fn answer(&self, to: NodeId, ticket: u64, outcome: Result<Applied, ProposeError>) {
        // If the answer is lost, the client gets an unknown outcome.
        let _ = self.transport.send_letter(to, Letter::Forwarded { ticket, outcome }.to_bytes());
    }
}

impl fmt::Debug for Forwarder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Forwarder").field("waiting", &self.len()).finish_non_exhaustive()
    }
}
