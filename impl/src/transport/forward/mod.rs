//! Forwards a follower's proposals to the leader, and brings back the answers.
//!
//! A follower forwards a command once. If a new term begins or a connection to the leader breaks
//! before the answer comes, the client gets [`OutcomeUnknown`](ProposeError::OutcomeUnknown) at
//! once. Only a [`Session`](crate::Session) can send the command again safely.

pub(crate) mod letter;
pub(crate) mod questions;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_spec::{NodeId, ReadView, Term};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tracing::warn;

use self::letter::Letter;
use self::questions::{AskError, Question, Questions};
use crate::machine::Applied;
use crate::machine::errors::ProposeError;
use crate::machine::level::ClusterLevel;
use crate::machine::pending::Proposer;
use crate::runtime::limits::Limits;
use crate::runtime::lock::lock;
use crate::runtime::members::Members;
use crate::runtime::stopped::Stopped;
use crate::storage::record::Payload;
use crate::transport::Transport;
use crate::transport::inbox::Inbox;

/// Forwards commands, and returns each answer to the client that waits for it.
#[derive(Clone)]
pub(crate) struct Forwarder {
    transport: Arc<dyn Transport>,
    proposer: Proposer,
    shared: Arc<ForwardedProposals>,
    questions: Arc<Questions>,
    /// Shows who leads.
    view: watch::Receiver<ReadView>,
    members: Arc<Members>,
    patience: Duration,
    /// The newest level that this program knows.
    known: ClusterLevel,
}

struct ForwardedProposals {
    next: AtomicU64,
    room: Semaphore,
    /// The waiting clients by ticket.
    waiting: Mutex<BTreeMap<u64, ForwardedProposal>>,
}

/// A client that waits for the outcome of a forwarded command.
struct ForwardedProposal {
    client: oneshot::Sender<Result<Applied, ProposeError>>,
    /// The node that the command was sent to. Only this node may answer.
    asked: NodeId,
    /// The term in which this node leads, if it is known. Another node may have named it as the
    /// leader before this node has heard from it.
    leads_in: Option<Term>,
}

impl ForwardedProposals {
    /// Returns the client that waits for this answer from this node.
    fn asked(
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

    /// Gives up the commands that were forwarded to any other node, or to this leader in an earlier
    /// term. That node may have lost them, and may never answer.
    fn give_up_all_but(&self, leader: Option<NodeId>, term: Term) {
        // Dropping the channel gives the client an unknown outcome.
        self.waiting().retain(|_, waiting| {
            Some(waiting.asked) == leader && *waiting.leads_in.get_or_insert(term) == term
        });
    }

    fn waiting(&self) -> MutexGuard<'_, BTreeMap<u64, ForwardedProposal>> {
        lock(&self.waiting)
    }
}

/// Removes the ticket when its owner stops waiting, for any reason.
struct Ticket<'a, T>(&'a Mutex<BTreeMap<u64, T>>, u64);

impl<T> Drop for Ticket<'_, T> {
    fn drop(&mut self) {
        lock(self.0).remove(&self.1);
    }
}

impl Forwarder {
    /// Starts the task that receives letters. It proposes the commands of other nodes on this node,
    /// and hands out the answers. The task ends with the node. `view` shows who leads.
    ///
    /// Tickets start at `first`, which differs in each life of the node. So an answer to an earlier
    /// life never matches a new command.
    pub(crate) fn start(
        transport: Arc<dyn Transport>,
        letters: Inbox<(NodeId, Payload)>,
        proposer: Proposer,
        (view, members): (watch::Receiver<ReadView>, Arc<Members>),
        limits: &Limits,
        first: u64,
        known: ClusterLevel,
    ) -> Forwarder {
        let shared = ForwardedProposals {
            next: AtomicU64::new(first),
            room: Semaphore::new(limits.forwarded_proposals),
            waiting: Mutex::default(),
        };
        let (shared, patience) = (Arc::new(shared), limits.forward_patience);
        let questions = Arc::new(Questions::new(first));
        let forwarder =
            Forwarder { transport, proposer, shared, questions, view, members, patience, known };
        tokio::spawn(forwarder.clone().serve(letters, limits.forwarded_proposals));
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
        self.wait(number, leader, client);
        let ticket = Ticket(&self.shared.waiting, number);
        // After the node has stopped, nobody hands out answers or gives commands up.
        if self.proposer.is_closed() {
            return Err(ProposeError::Stopped);
        }
        let letter = Letter::Forward { ticket: number, entry };
        // Watch the connection first, so that no break is missed.
        let broken = self.transport.watch_connection(leader);
        let broken = broken.filter(|_| self.transport.send_letter(leader, letter.to_bytes()));
        let Some(broken) = broken else { return Err(ProposeError::Unreachable { leader }) };
        let outcome = tokio::select! {
            biased;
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
    ) {
        let mut waiting = self.shared.waiting();
        // Read the view under the lock: `give_up_all_but` then sees this client in every later view.
        let ReadView { term, leader, .. } = *self.view.borrow();
        let leads_in = (leader == Some(asked)).then_some(term);
        waiting.insert(ticket, ForwardedProposal { client, asked, leads_in });
    }

    async fn serve(self, mut letters: Inbox<(NodeId, Payload)>, most: usize) {
        let room = Arc::new(Semaphore::new(most));
        let (mut view, mut last, mut unreadable) = (self.view.clone(), None, false);
        loop {
            // Biased, because tokio's random choice would make simulated runs unrepeatable.
            let letter = tokio::select! {
                biased;
                () = self.proposer.closed() => None,
                Ok(now) = view.wait_for(|now| Some((now.leader, now.term)) != last) => {
                    let (leader, term) = (now.leader, now.term);
                    drop(now);
                    last = Some((leader, term));
                    self.shared.give_up_all_but(leader, term);
                    continue;
                }
                letter = letters.recv() => letter,
            };
            let Some((from, letter)) = letter else { break };
            match Letter::from_bytes(&letter) {
                // Nodes of other versions are refused in the handshake, so this is an error. One line
                // is enough, because anyone could cause many.
                None if unreadable => {}
                None => {
                    unreadable = true;
                    warn!(
                        %from,
                        "ignored a forwarded command or an answer that cannot be read: run one version \
                         of Quorate on all nodes. Later cases are not logged"
                    );
                }
                Some(Letter::Forwarded { ticket, outcome }) => {
                    if let Some(client) = self.shared.asked(from, ticket) {
                        let _ = client.send(outcome);
                    }
                }
                // A removed node may not know it yet.
                Some(Letter::Forward { ticket, .. }) if !self.members.contains(from) => {
                    self.answer(from, ticket, Err(ProposeError::NotLeader { leader: None }));
                }
                Some(Letter::Forward { ticket, entry }) => {
                    let Ok(place) = Arc::clone(&room).try_acquire_owned() else {
                        self.answer(from, ticket, Err(ProposeError::Overloaded));
                        continue;
                    };
                    let forwarder = self.clone();
                    tokio::spawn(async move {
                        let outcome = forwarder.proposer.propose(entry).await;
                        forwarder.answer(from, ticket, outcome);
                        drop(place);
                    });
                }
                Some(Letter::Ask { ticket, question }) => {
                    let transport = Arc::clone(&self.transport);
                    self.questions.asked(transport, from, ticket, question);
                }
                Some(Letter::Answer { ticket, answer }) => {
                    self.questions.answered(from, ticket, answer);
                }
                Some(Letter::AskLevel { ticket }) => {
                    let answer = Some(self.known.to_announcement());
                    let letter = Letter::Answer { ticket, answer };
                    // If the answer is lost, the leader asks again.
                    let _ = self.transport.send_letter(from, letter.to_bytes());
                }
            }
        }
        self.shared.waiting().clear();
        self.questions.end();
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

#[cfg(test)]
mod tests {
    use quorate_spec::{EntryId, Index};
    use tokio::sync::mpsc;
    use tokio::task::JoinHandle;

    use super::*;
    use crate::machine::pending::Proposal;
    use crate::transport::inbox::{InboxSender, inbox};
    use crate::transport::{Disconnection, Packet};

    const LEADER: NodeId = NodeId(2);
    const LIAR: NodeId = NodeId(3);
    /// So long that a test fails if only the timeout answers.
    const NEVER: Duration = Duration::from_secs(1 << 20);

    /// Shows all sent letters to the test, over a connection that the test can break.
    struct Window(mpsc::UnboundedSender<(NodeId, Payload)>, watch::Receiver<()>);

    impl Transport for Window {
        fn send(&self, _: Packet) {}

        fn knows(&self, _: NodeId) -> bool {
            true
        }

        fn send_letter(&self, to: NodeId, letter: Payload) -> bool {
            self.0.send((to, letter)).is_ok()
        }

        fn watch_connection(&self, _: NodeId) -> Option<Disconnection> {
            let mut connection = self.1.clone();
            connection.has_changed().ok()?;
            Some(Box::pin(async move {
                let _ = connection.changed().await;
            }))
        }
    }

    fn applied(response: &str) -> Applied {
        let entry = EntryId { term: Term(1), index: Index(1) };
        Applied { entry, response: response.into() }
    }

    struct Desk {
        forwarder: Forwarder,
        posted: mpsc::UnboundedReceiver<(NodeId, Payload)>,
        letters: InboxSender<(NodeId, Payload)>,
        view: watch::Sender<ReadView>,
        proposals: mpsc::Receiver<Proposal>,
        /// Dropping it breaks the connection.
        connection: watch::Sender<()>,
    }

    fn view(term: u64, leader: Option<NodeId>) -> ReadView {
        ReadView { term: Term(term), leader, commit_index: Index(0), lease_until: None }
    }

    fn desk() -> Desk {
        let (window, posted) = mpsc::unbounded_channel();
        let (letters, inbox) = inbox(16, 1 << 20);
        let (connection, watched) = watch::channel(());
        let transport = Arc::new(Window(window, watched));
        let (proposals_in, proposals) = mpsc::channel(16);
        let bytes = Arc::new(Semaphore::new(1 << 20));
        let proposer =
            Proposer { proposals: proposals_in, bytes, most_bytes: 1 << 20, stamper: None };
        let limits =
            Limits { forwarded_proposals: 16, forward_patience: NEVER, ..Limits::default() };
        let members = Arc::new(Members::default());
        members.set([LEADER, LIAR].into());
        let (view_in, view) = watch::channel(view(1, Some(LEADER)));
        let forwarder = Forwarder::start(
            transport,
            inbox,
            proposer,
            (view, members),
            &limits,
            7,
            ClusterLevel::default(),
        );
        Desk { forwarder, posted, letters, view: view_in, proposals, connection }
    }

    /// Forwards a command to the leader. Returns the letter, and the client that waits for the
    /// answer.
    async fn forwarded(desk: &mut Desk) -> (Letter, JoinHandle<Result<Applied, ProposeError>>) {
        let forwarder = desk.forwarder.clone();
        let client = tokio::spawn(async move { forwarder.send(LEADER, [1].into()).await });
        let (to, letter) = desk.posted.recv().await.expect("it is posted");
        assert_eq!(to, LEADER);
        (Letter::from_bytes(&letter).expect("it is a letter"), client)
    }

    async fn soon<T>(answer: impl Future<Output = T>) -> T {
        tokio::time::timeout(NEVER / 2, answer).await.expect("it is answered without a timeout")
    }

    #[tokio::test(start_paused = true)]
    async fn a_forwarded_command_is_given_up_when_the_leader_changes() {
        // The last one is the same node, elected again: it may have lost the command in between.
        for next in [None, Some(LIAR), Some(LEADER)] {
            let mut desk = desk();
            let (_, client) = forwarded(&mut desk).await;
            // The same leader commits something, so the client keeps waiting.
            desk.view.send_modify(|view| view.commit_index = Index(1));
            tokio::task::yield_now().await;
            assert_eq!(desk.forwarder.len(), 1);
            desk.view.send_replace(view(2, next));
            assert_eq!(soon(client).await.expect("no panic"), Err(ProposeError::OutcomeUnknown));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_forwarded_command_is_given_up_when_the_connection_breaks() {
        let mut desk = desk();
        let (_, client) = forwarded(&mut desk).await;
        drop(desk.connection);
        assert_eq!(soon(client).await.expect("no panic"), Err(ProposeError::OutcomeUnknown));
        let outcome = desk.forwarder.send(LEADER, [1].into()).await;
        assert_eq!(outcome, Err(ProposeError::Unreachable { leader: LEADER }));
        assert!(desk.posted.try_recv().is_err(), "the answer could not arrive");
    }

    #[tokio::test(start_paused = true)]
    async fn a_command_of_a_removed_node_is_refused() {
        let (mut desk, removed) = (desk(), NodeId(9));
        let letter = Letter::Forward { ticket: 5, entry: [0].into() }.to_bytes();
        desk.letters.try_send((removed, letter)).expect("there is room");
        let outcome = Err(ProposeError::NotLeader { leader: None });
        let refusal = (removed, Letter::Forwarded { ticket: 5, outcome }.to_bytes());
        assert_eq!(soon(desk.posted.recv()).await, Some(refusal));
        assert!(desk.proposals.try_recv().is_err());
    }

    /// Another node may name the new leader before this node has heard from it.
    #[tokio::test(start_paused = true)]
    async fn a_forwarded_command_keeps_waiting_when_its_leader_becomes_known() {
        let mut desk = desk();
        desk.view.send_replace(view(2, None));
        tokio::task::yield_now().await;
        let (_, client) = forwarded(&mut desk).await;
        desk.view.send_replace(view(3, Some(LEADER)));
        tokio::task::yield_now().await;
        assert_eq!(desk.forwarder.len(), 1);
        desk.view.send_replace(view(4, Some(LEADER)));
        assert_eq!(soon(client).await.expect("no panic"), Err(ProposeError::OutcomeUnknown));
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_is_forwarded_once_the_node_has_stopped() {
        let Desk { forwarder, proposals, mut posted, letters: _letters, view: _view, .. } = desk();
        drop(proposals);
        // Lets the task that hands out answers end.
        tokio::task::yield_now().await;
        let outcome = soon(forwarder.send(LEADER, [1].into())).await;
        assert_eq!(outcome, Err(ProposeError::Stopped));
        assert!(soon(forwarder.questions().recv()).await.is_none(), "nobody can ask any more");
        assert!(posted.try_recv().is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn an_entry_of_an_unknown_format_is_refused_before_it_is_logged() {
        let mut desk = desk();
        let forward = Letter::Forward { ticket: 3, entry: [99].into() };
        desk.letters.send((LIAR, forward.to_bytes())).await.expect("the forwarder runs");
        let (to, answer) = soon(desk.posted.recv()).await.expect("the forwarder runs");
        let outcome = Err(ProposeError::Unreadable);
        let refusal = Letter::Forwarded { ticket: 3, outcome };
        assert_eq!((to, Letter::from_bytes(&answer)), (LIAR, Some(refusal)));
        assert!(desk.proposals.try_recv().is_err(), "every node would stop at such an entry");
    }

    #[tokio::test]
    async fn an_answer_from_any_node_but_the_leader_is_ignored()
    -> Result<(), Box<dyn std::error::Error>> {
        let mut desk = desk();
        let (letter, client) = forwarded(&mut desk).await;
        let Letter::Forward { ticket, .. } = letter else { return Err("it is an answer".into()) };
        for (from, outcome) in [
            (LIAR, Ok(applied("believe me"))),
            (LIAR, Err(ProposeError::Lost)),
            (LEADER, Ok(applied("as it is"))),
        ] {
            let answer = Letter::Forwarded { ticket, outcome };
            desk.letters.send((from, answer.to_bytes())).await?;
        }
        assert_eq!(client.await?, Ok(applied("as it is")));
        assert_eq!(desk.forwarder.len(), 0);
        Ok(())
    }
}
