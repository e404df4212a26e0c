//! Tests the forwarder over a transport that shows each letter.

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
    let proposer = Proposer {
        proposals: proposals_in,
        bytes,
        most_bytes: 1 << 20,
        stamper: None,
        writes: Arc::default(),
    };
    let limits = Limits { forwarded_proposals: 16, forward_patience: NEVER, ..Limits::default() };
    let members = Arc::new(Members::default());
    members.set([LEADER, LIAR].into());
    let (view_in, view) = watch::channel(view(1, Some(LEADER)));
    let known = ClusterLevel::default();
    let (outcomes, standing) = Default::default();
    let node = OwnNode { id: NodeId(1), proposer, view, members, outcomes, standing, known };
    let forwarder = Forwarder::start(transport, inbox, node, &limits, 7);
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
