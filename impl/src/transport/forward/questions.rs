//! Lets the programs that run the nodes ask each other, over the connections between the nodes.

use std::collections::BTreeMap;
use std::mem::DropGuard;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_spec::NodeId;
use thiserror::Error;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::letter::Letter;
use super::send_and_watch;
use crate::runtime::lock::{PlainLock, PlainNumber, lock};
use crate::runtime::stopped::Stopped;
use crate::storage::record::Payload;
use crate::transport::Transport;

/// A question of the program that runs another node. If you drop the question, the other program gets
/// [`AskError::NoAnswer`].
#[derive(Debug)]
pub struct Question {
    /// The node whose program asks.
    pub from: NodeId,
    /// What it asks.
    pub bytes: Vec<u8>,
    reply: oneshot::Sender<Vec<u8>>,
}

impl Question {
    /// Sends the answer.
    pub fn answer(self, answer: impl Into<Vec<u8>>) {
        // After a node has stopped, it sends nothing.
        let _ = self.reply.send(answer.into());
    }
}

/// Why a question has no answer, and what to do next.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum AskError {
    /// The question was not sent.
    #[error("node {0} cannot be reached: check that it runs, then try again")]
    Unreachable(NodeId),
    /// The other program answers no questions, or has too many, or the connection broke.
    #[error("node {0} did not answer: look at what it has done before you ask again")]
    NoAnswer(NodeId),
    /// The question has more than 64 KiB.
    #[error("the question has {0} bytes, and may have 65,536: shorten it")]
    TooLong(usize),
    /// This node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// The length of a question, in bytes. Questions wait in memory.
pub(super) const LONGEST: usize = 64 << 10;
/// Questions of other nodes that may wait for an answer. Further ones are refused.
const MOST: usize = 64;
/// How long an answer may wait for room in the queue to the other node, and the pause between two
/// attempts.
const PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(10);

/// The node that was asked, and who waits for its answer, by ticket.
type OpenQuestions = BTreeMap<u64, (NodeId, oneshot::Sender<Vec<u8>>)>;

/// The questions to and from other nodes.
pub(super) struct Questions {
    next: PlainNumber,
    waiting: PlainLock<OpenQuestions>,
    /// This node's program, if it answers questions.
    program: PlainLock<Option<mpsc::Sender<Question>>>,
    /// A place for each question of another node, until the answer is sent.
    places: Arc<Semaphore>,
}

impl Questions {
    /// Tickets start at `first`, as for [`Forwarder`](super::Forwarder::start).
    pub(super) fn new(first: u64) -> Questions {
        Questions {
            next: PlainNumber::new(first),
            waiting: PlainLock::default(),
            program: PlainLock::default(),
            places: Arc::new(Semaphore::new(MOST)),
        }
    }

    pub(super) async fn ask(
        &self,
        transport: &dyn Transport,
        node: NodeId,
        question: Vec<u8>,
    ) -> Result<Vec<u8>, AskError> {
        if question.len() > LONGEST {
            return Err(AskError::TooLong(question.len()));
        }
        self.exchange(transport, node, |ticket| Letter::Ask { ticket, question }).await
    }

    /// Sends the letter with a new ticket, and waits for the answer.
    pub(super) async fn exchange(
        &self,
        transport: &dyn Transport,
        node: NodeId,
        letter: impl FnOnce(u64) -> Letter,
    ) -> Result<Vec<u8>, AskError> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let (reply, answer) = oneshot::channel();
        lock(&self.waiting).insert(number, (node, reply));
        let _ticket = DropGuard::new(number, |number| drop(lock(&self.waiting).remove(&number)));

        let letter = letter(number);
        let broken = send_and_watch(transport, node, &letter).ok_or(AskError::Unreachable(node))?;
        tokio::select! {
            biased;
            answer = answer => answer.map_err(|_| AskError::NoAnswer(node)),
            () = broken => Err(AskError::NoAnswer(node)),
        }
    }

    /// Gives an answer to the program that waits for it. `None` is a refusal.
    pub(super) fn answered(&self, from: NodeId, ticket: u64, answer: Option<Vec<u8>>) {
        let mut waiting = lock(&self.waiting);
        // The answer may be too late. And other nodes could guess the ticket.
        if waiting.get(&ticket).is_none_or(|(asked, _)| *asked != from) {
            return;
        }

        // After a refusal, the dropped channel tells the program.
        if let Some((_, program)) = waiting.remove(&ticket)
            && let Some(answer) = answer
        {
            let _ = program.send(answer);
        }
    }

    /// Answers a question of another node's program. Refuses it if it is too long, or if too many wait.
    pub(super) fn asked(
        self: &Arc<Self>,
        transport: Arc<dyn Transport>,
        from: NodeId,
        ticket: u64,
        question: Vec<u8>,
    ) {
        let place = match Arc::clone(&self.places).try_acquire_owned() {
            Ok(place) if question.len() <= LONGEST => place,
            _ => {
                let refusal = Letter::Answer { ticket, answer: None };
                let _ = transport.send_letter(from, refusal.to_bytes());
                return;
            }
        };

        let questions = Arc::clone(self);
        tokio::spawn(async move {
            let answer = questions.put(from, question).await;
            let letter = Letter::Answer { ticket, answer }.to_bytes();
            let _ = timeout(PATIENCE, deliver(&*transport, from, letter)).await;
            drop(place);
        });
    }

    /// Gives the question to this node's program, and waits for the answer. `None` is a refusal.
    async fn put(&self, from: NodeId, bytes: Vec<u8>) -> Option<Vec<u8>> {
        let (reply, answer) = oneshot::channel();
        let question = Question { from, bytes, reply };

        let program = lock(&self.program).clone()?;
        program.try_send(question).ok()?;
        // The program's queue must be able to end while this question waits.
        drop(program);

        answer.await.ok()
    }

    /// Gives all later questions to this receiver.
    pub(super) fn receive(&self) -> mpsc::Receiver<Question> {
        let (program, questions) = mpsc::channel(MOST);
        *lock(&self.program) = Some(program);
        questions
    }

    /// Ends all waiting, because the node has stopped.
    pub(super) fn end(&self) {
        lock(&self.waiting).clear();
        *lock(&self.program) = None;
    }
}

/// Sends an answer as soon as the queue has room. If the connection has broken, the other node knows it
/// and no longer waits.
async fn deliver(transport: &dyn Transport, to: NodeId, answer: Payload) {
    while !transport.send_letter(to, Arc::clone(&answer))
        && transport.watch_connection(to).is_some()
    {
        sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use super::*;
    use crate::transport::Packet;

    const ASKER: NodeId = NodeId(2);

    /// Shows the sent letters. Its queue has no room for the first ones.
    struct Busy(AtomicUsize, mpsc::UnboundedSender<Letter>);

    impl Transport for Busy {
        fn send(&self, _: Packet) {}

        fn knows(&self, _: NodeId) -> bool {
            true
        }

        fn send_letter(&self, _: NodeId, letter: Payload) -> bool {
            let less = |left: usize| left.checked_sub(1);
            let is_full = self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, less).is_ok();
            let letter = Letter::from_bytes(&letter).expect("it is a letter");
            !is_full && self.1.send(letter).is_ok()
        }
    }

    fn busy(refuses: usize) -> (Arc<dyn Transport>, mpsc::UnboundedReceiver<Letter>) {
        let (sender, sent) = mpsc::unbounded_channel();
        (Arc::new(Busy(AtomicUsize::new(refuses), sender)), sent)
    }

    /// The next letter. The test's clock is paused, so a missing letter takes no time.
    async fn next(sent: &mut mpsc::UnboundedReceiver<Letter>) -> Option<Letter> {
        timeout(2 * PATIENCE, sent.recv()).await.ok().flatten()
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_waits_for_room_in_the_queue() {
        let (transport, mut sent) = busy(3);
        let questions = Arc::new(Questions::new(0));
        let mut program = questions.receive();
        questions.asked(transport, ASKER, 1, b"how many?".to_vec());
        program.recv().await.expect("it is asked").answer("three");
        let answer = Letter::Answer { ticket: 1, answer: Some(b"three".to_vec()) };
        assert_eq!(next(&mut sent).await, Some(answer));
    }

    #[tokio::test(start_paused = true)]
    async fn questions_that_are_too_long_or_too_many_are_refused() {
        let (transport, mut sent) = busy(0);
        let questions = Arc::new(Questions::new(0));
        let mut program = questions.receive();
        let ask = |ticket, length| {
            questions.asked(Arc::clone(&transport), ASKER, ticket, vec![0; length]);
        };
        ask(0, LONGEST + 1);
        assert_eq!(next(&mut sent).await, Some(Letter::Answer { ticket: 0, answer: None }));

        let mut open = Vec::new();
        for _ in 0..MOST {
            ask(1, LONGEST);
            open.push(program.recv().await.expect("it is asked"));
        }
        ask(2, 1);
        assert_eq!(next(&mut sent).await, Some(Letter::Answer { ticket: 2, answer: None }));
        // An answer makes room for another question.
        open.remove(0).answer("done");
        assert!(next(&mut sent).await.is_some());
        ask(3, 1);
        assert_eq!(program.recv().await.map(|question| question.bytes.len()), Some(1));
    }
}
