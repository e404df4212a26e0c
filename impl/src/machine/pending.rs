//! Matches committed entries with the clients that proposed them.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

use quorate_spec::{EntryId, Index, Node, NodeId, Proposed, ReadView, Term};
use quorate_sync::{WriteInFlight, WritesInFlight};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::machine::Applied;
use crate::machine::errors::ProposeError;
use crate::machine::sessions::{command_end, command_length, is_known, pieces};
use crate::runtime::limits::Limits;
use crate::storage::record::Payload;

/// Takes the outcome of a proposal. If it is dropped instead, the outcome is unknown.
pub(crate) enum Recipient {
    Channel(oneshot::Sender<Result<Applied, ProposeError>>),
    /// Runs in the driver or on the state machine's thread, so it must not wait.
    Callback(Box<dyn FnOnce(Result<Applied, ProposeError>) + Send + Sync>),
}

impl Recipient {
    fn tell(self, outcome: Result<Applied, ProposeError>) {
        match self {
            // The client may have stopped waiting.
            Recipient::Channel(client) => drop(client.send(outcome)),
            Recipient::Callback(callback) => callback(outcome),
        }
    }
}

impl fmt::Debug for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recipient").finish_non_exhaustive()
    }
}

/// The channel to a waiting client, and the room that its command occupies until it has an answer.
#[derive(Debug)]
pub(crate) struct ProposalAnswer {
    pub(crate) client: Recipient,
    pub(crate) room: OwnedSemaphorePermit,
    /// Gets the command's entry, if the client wants to know it.
    pub(crate) logged: Option<Arc<OnceLock<EntryId>>>,
}

impl ProposalAnswer {
    /// Frees the room first: the client may use it as soon as it has the answer.
    pub(crate) fn send(self, outcome: Result<Applied, ProposeError>) {
        let ProposalAnswer { client, room, .. } = self;
        drop(room);
        client.tell(outcome);
    }
}

/// The outcomes of one call of the state machine. Dropping this value sends them, so a node that stops loses none.
#[derive(Debug)]
pub(crate) struct Answers {
    pub(super) outcomes: Vec<(ProposalAnswer, Result<Applied, ProposeError>)>,
    /// The last entry of the call.
    pub(crate) last: Index,
}

impl Answers {
    pub(crate) fn len(&self) -> usize {
        self.outcomes.len()
    }
}

impl Drop for Answers {
    fn drop(&mut self) {
        for (answer, outcome) in self.outcomes.drain(..) {
            answer.send(outcome);
        }
    }
}

/// A client's command, and the channel for the answer.
#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) payload: Payload,
    pub(crate) answer: ProposalAnswer,
    /// The only term in which the command may be logged.
    only_in: Option<Term>,
    /// Such a command is never logged. Only the driver knows whether the stamp is the cause of its refusal.
    lacks_stamp: bool,
}

/// Refuses the proposals for a term that this node does not lead, and those that lack their stamp.
pub(crate) fn refuse_unfit(proposals: &mut Vec<Proposal>, node: &Node) {
    let leads = |term: Term| node.is_leader() && node.current_term() == term;
    let leader = node.leader().filter(|leader| *leader != node.id());

    for late in proposals.extract_if(.., |it| it.only_in.is_some_and(|term| !leads(term))) {
        late.answer.send(Err(ProposeError::NotLeader { leader }));
    }
    for unstamped in proposals.extract_if(.., |it| it.lacks_stamp) {
        unstamped.answer.send(Err(match node.is_leader() {
            true => ProposeError::Overloaded,
            false => ProposeError::NotLeader { leader },
        }));
    }
}

/// The most bytes of a stamp.
pub(crate) const LONGEST_STAMP: usize = 64;

/// See [`Builder::stamp`](crate::Builder::stamp).
#[derive(Clone)]
pub(crate) struct Stamper(Arc<dyn Fn() -> Option<Vec<u8>> + Send + Sync>);

impl Stamper {
    pub(crate) fn of<const N: usize>(
        stamp: impl Fn() -> Option<[u8; N]> + Send + Sync + 'static,
    ) -> Stamper {
        const { assert!(N <= LONGEST_STAMP, "a stamp has at most 64 bytes") };
        Stamper(Arc::new(move || stamp().map(Vec::from)))
    }

    /// The entry with a stamp after its command, if a command ends in it. Without a stamp, the error is the entry.
    fn stamp(&self, entry: Payload) -> Result<Payload, Payload> {
        let Some(end) = command_end(&entry) else { return Ok(entry) };
        let Some(stamp) = self.0() else { return Err(entry) };
        Ok([&entry[..end], &stamp, &entry[end..]].concat().into())
    }
}

impl fmt::Debug for Stamper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stamper").finish_non_exhaustive()
    }
}

/// Sends proposals to the task that owns this node. It never forwards them to another node.
#[derive(Clone, Debug)]
pub(crate) struct Proposer {
    pub(crate) proposals: mpsc::Sender<Proposal>,
    /// One permit for each byte that waiting commands may have.
    pub(crate) bytes: Arc<Semaphore>,
    pub(crate) most_bytes: usize,
    pub(crate) stamper: Option<Stamper>,
    pub(crate) writes: Arc<WritesInFlight>,
}

impl Proposer {
    /// Also returns the end of the queue for the owner of the node.
    pub(crate) fn new(
        limits: &Limits,
        stamper: Option<Stamper>,
    ) -> (Proposer, mpsc::Receiver<Proposal>) {
        let (proposals, queue) = mpsc::channel(limits.queued_proposals);
        let bytes = Arc::new(Semaphore::new(limits.proposal_bytes));
        let most_bytes = limits.proposal_bytes;
        (Proposer { proposals, bytes, most_bytes, stamper, writes: Arc::default() }, queue)
    }

    /// Proposes an entry on this node. Returns the outcome once this node has applied the entry.
    pub(crate) async fn propose(&self, payload: Payload) -> Result<Applied, ProposeError> {
        self.enqueue_and_wait(payload, None, None).await
    }

    /// Like [`propose`](Self::propose), but only if this node leads `term` when it logs the entry.
    pub(crate) async fn propose_in(
        &self,
        term: Term,
        payload: Payload,
    ) -> Result<Applied, ProposeError> {
        self.enqueue_and_wait(payload, Some(term), None).await
    }

    /// Like [`propose`](Self::propose). Also reports the entry to `logged` once it is in the log.
    pub(crate) async fn propose_and_tell(
        &self,
        payload: Payload,
        logged: Option<Arc<OnceLock<EntryId>>>,
    ) -> Result<Applied, ProposeError> {
        self.enqueue_and_wait(payload, None, logged).await
    }

    async fn enqueue_and_wait(
        &self,
        payload: Payload,
        only_in: Option<Term>,
        logged: Option<Arc<OnceLock<EntryId>>>,
    ) -> Result<Applied, ProposeError> {
        let (client, outcome) = oneshot::channel();
        self.enqueue(payload, only_in, logged, Recipient::Channel(client));
        outcome.await.unwrap_or(Err(ProposeError::OutcomeUnknown))
    }

    /// Puts an entry into the driver's queue, or tells the client at once why not.
    pub(crate) fn enqueue(
        &self,
        payload: Payload,
        only_in: Option<Term>,
        logged: Option<Arc<OnceLock<EntryId>>>,
        client: Recipient,
    ) {
        let room = match self.room_for(&payload) {
            Ok(room) => room,
            Err(error) => return client.tell(Err(error)),
        };
        let stamped = match &self.stamper {
            Some(stamper) => stamper.stamp(payload),
            None => Ok(payload),
        };
        let lacks_stamp = stamped.is_err();
        let (Ok(payload) | Err(payload)) = stamped;

        let answer = ProposalAnswer { client, room, logged };
        match self.proposals.try_send(Proposal { payload, answer, only_in, lacks_stamp }) {
            Ok(()) => {}
            Err(TrySendError::Full(it)) => it.answer.send(Err(ProposeError::Overloaded)),
            Err(TrySendError::Closed(it)) => it.answer.send(Err(ProposeError::Stopped)),
        }
    }

    /// Reserves room for the command of this entry, until its client has an answer.
    pub(crate) fn room_for(&self, entry: &Payload) -> Result<OwnedSemaphorePermit, ProposeError> {
        // A node of a later version may have forwarded it. Once logged, it would stop every node of
        // this version.
        if !is_known(entry) {
            return Err(ProposeError::Unreadable);
        }

        let length = command_length(entry);
        let limit = self.most_bytes.min(pieces::KEPT);
        let permits = match u32::try_from(length) {
            Ok(permits) if length <= limit => permits,
            _ => return Err(ProposeError::TooLarge { length, limit }),
        };

        let room = Arc::clone(&self.bytes).try_acquire_many_owned(permits);
        room.map_err(|_| ProposeError::Overloaded)
    }

    /// Whether the node has stopped accepting proposals for good.
    pub(crate) fn is_closed(&self) -> bool {
        self.proposals.is_closed()
    }

    /// Waits until the node has stopped accepting proposals for good.
    pub(crate) async fn closed(&self) {
        self.proposals.closed().await;
    }

    /// Counts a caller's write, so that a shutdown lets it finish. Fails once the shutdown has begun.
    pub(crate) fn begin_write(&self) -> Result<WriteInFlight<'_>, ProposeError> {
        self.writes.begin().ok_or(ProposeError::Stopped)
    }

    /// The bytes of all waiting commands.
    pub(crate) fn waiting_bytes(&self) -> usize {
        self.most_bytes - self.bytes.available_permits().min(self.most_bytes)
    }

    /// The number of proposals in the queue.
    pub(crate) fn queued(&self) -> usize {
        self.proposals.max_capacity() - self.proposals.capacity()
    }
}

/// The clients that wait for a commit, by the index and the term of their entries.
#[derive(Debug, Default)]
pub(crate) struct PendingProposals {
    waiting: BTreeMap<Index, (Term, ProposalAnswer)>,
}

impl PendingProposals {
    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Stores the clients of newly proposed entries.
    pub(crate) fn proposed(&mut self, proposed: Proposed, answers: Vec<ProposalAnswer>) {
        let Proposed { first: EntryId { term, index }, count } = proposed;
        for (index, answer) in (index.0..index.0.saturating_add(count)).zip(answers) {
            if let Some(logged) = &answer.logged {
                logged.get_or_init(|| EntryId { term, index: Index(index) });
            }
            if let Some((_, replaced)) = self.waiting.insert(Index(index), (term, answer)) {
                replaced.send(Err(ProposeError::OutcomeUnknown));
            }
        }
    }

    /// The entry is committed. Returns its client, which gets the answer once the entry is applied.
    /// A client that waited for another entry at this index gets [`ProposeError::Lost`].
    pub(crate) fn committed(&mut self, id: EntryId) -> Option<ProposalAnswer> {
        let (term, answer) = self.waiting.remove(&id.index)?;
        if term == id.term {
            return Some(answer);
        }
        answer.send(Err(ProposeError::Lost));
        None
    }

    /// The node publishes `view`. If the node no longer leads the term of a proposal, it cannot
    /// learn the proposal's outcome. The exception is an entry that is already committed.
    pub(crate) fn viewed(&mut self, id: NodeId, view: ReadView) {
        let uncommitted = self.waiting.split_off(&view.commit_index.next());
        for (index, (term, answer)) in uncommitted {
            let still_leads = view.leader == Some(id) && view.term == term;
            if still_leads {
                self.waiting.insert(index, (term, answer));
            } else {
                answer.send(Err(ProposeError::OutcomeUnknown));
            }
        }
    }

    /// A snapshot has replaced all entries up to `index`. This node cannot learn the outcome of its
    /// proposals among them.
    pub(crate) fn covered(&mut self, index: Index) {
        let later = self.waiting.split_off(&index.next());
        self.abandon_all();
        self.waiting = later;
    }

    /// The node stops, so the outcome of every proposal stays unknown.
    pub(crate) fn abandon_all(&mut self) {
        for (_, answer) in std::mem::take(&mut self.waiting).into_values() {
            answer.send(Err(ProposeError::OutcomeUnknown));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(term: u64, index: u64) -> EntryId {
        EntryId { term: Term(term), index: Index(index) }
    }

    fn view(term: u64, leader: u64, commit_index: u64) -> ReadView {
        ReadView {
            term: Term(term),
            leader: Some(NodeId(leader)),
            commit_index: Index(commit_index),
            lease_until: None,
        }
    }

    /// Three clients that wait for the entries 4, 5 and 6 of term 2.
    fn three() -> (PendingProposals, Vec<oneshot::Receiver<Result<Applied, ProposeError>>>) {
        let room = Arc::new(Semaphore::new(3));
        let channel = |_| {
            let (client, outcome) = oneshot::channel();
            let room = Arc::clone(&room).try_acquire_owned().expect("there is room for three");
            (ProposalAnswer { client: Recipient::Channel(client), room, logged: None }, outcome)
        };
        let (answers, clients) = (0..3).map(channel).unzip();
        let mut pending = PendingProposals::default();
        pending.proposed(Proposed { first: id(2, 4), count: 3 }, answers);
        (pending, clients)
    }

    fn heard(
        clients: &mut [oneshot::Receiver<Result<Applied, ProposeError>>],
    ) -> Vec<Option<ProposeError>> {
        clients.iter_mut().map(|client| client.try_recv().ok().and_then(Result::err)).collect()
    }

    #[test]
    fn a_client_is_answered_only_for_its_own_entry_id() {
        let (mut pending, mut clients) = three();
        assert!(pending.committed(id(2, 4)).is_some());
        assert!(pending.committed(id(3, 5)).is_none());
        assert_eq!(heard(&mut clients[1..]), [Some(ProposeError::Lost), None]);
    }

    #[test]
    fn proposals_keep_waiting_while_the_leader_stays() {
        let (mut pending, mut clients) = three();
        pending.viewed(NodeId(1), view(2, 1, 4));
        assert_eq!((pending.len(), heard(&mut clients)), (3, vec![None, None, None]));
    }

    #[test]
    fn a_deposed_leader_reports_uncommitted_proposals_as_unknown() {
        let (mut pending, mut clients) = three();
        pending.viewed(NodeId(1), view(3, 2, 4));
        let unknown = Some(ProposeError::OutcomeUnknown);
        assert_eq!(heard(&mut clients), [None, unknown.clone(), unknown]);
        assert!(pending.committed(id(2, 4)).is_some());
    }

    #[test]
    fn a_reelected_leader_may_have_lost_its_earlier_proposals() {
        let (mut pending, mut clients) = three();
        pending.viewed(NodeId(1), view(4, 1, 6));
        assert_eq!(heard(&mut clients), [None, None, None]);
        pending.viewed(NodeId(1), view(4, 1, 3));
        assert_eq!(heard(&mut clients), vec![Some(ProposeError::OutcomeUnknown); 3]);
    }
}
