//! Serves linearizable reads (thesis §6.4). With a lease, a read is answered without involving the
//! task that owns the node. Otherwise that task confirms many reads with one round of messages.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use quorate_spec::{Duration, Index, ReadAnswer, ReadView, Refusal, Token};
use quorate_sync::Published;
use thiserror::Error;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc, oneshot, watch};

use crate::driver::clients::earlier_reads::EarlierReads;
use crate::driver::errors::Stopped;
use crate::runtime::clock::Clock;

/// How fresh a read must be, and what it may cost. Choose it for each read.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum ReadLevel {
    /// The read sees every write acknowledged before it began. The leader first confirms with a
    /// quorum that it still leads. Concurrent reads share one round of messages. This level does
    /// not depend on clocks.
    ReadIndex,
    /// As fresh as `ReadIndex`, but without a network round trip while this node holds a lease. It
    /// is safe only if the clocks drift less than the bound given to
    /// [`Params::with_lease`](quorate_spec::Params::with_lease). Without a lease, the read works
    /// like [`ReadLevel::ReadIndex`].
    Lease,
    /// The read sees what this node has applied so far, without asking another node. This state may be
    /// arbitrarily old, but is never older than one that the node has shown before. So after a restart, the
    /// read waits until the node has caught up once, or fails with [`ReadError::Restarted`].
    Stale,
}

/// Why a read was not served, and what to do next. A read changes nothing, so you can always retry
/// it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum ReadError {
    /// The node lost leadership before it could serve the read. Retry, on this node or another one.
    /// With [`Refusal::NotAVoter`], the node [was removed](crate::Handle::is_removed), or runs on an
    /// [old copy](crate::Handle::old_copies).
    #[error("the read was not served: {}", reason(.0))]
    Refused(Refusal),
    /// Too many reads are waiting on this node. The limit is `Limits::waiting_reads`.
    #[error("too many reads are waiting on this node: retry a little later")]
    Overloaded,
    /// A [stale](ReadLevel::Stale) read could miss writes that this node has shown before its restart. The node
    /// has reached no majority in the five election timeouts since.
    #[error(
        "this node has reached no majority since its restart, so it may lack writes that it has shown \
         before. Start the other members, or ask another node. If they are lost for good, salvage this \
         node's directory"
    )]
    Restarted,
    /// This node's [state differs](crate::Handle::state_differs) from the other members' states.
    #[error(
        "this node's state differs from the other members' states: ask another node, and see this node's log"
    )]
    StateDiffers,
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

fn reason(refusal: &Refusal) -> String {
    match refusal {
        Refusal::NotAVoter => "this node was removed from the cluster. Ask a member".to_owned(),
        other => other.to_string(),
    }
}

/// Turns the last view of a node into that of a stopped one.
pub(crate) fn forget_leader(view: &mut ReadView) {
    view.leader = None;
    view.lease_until = None;
}

/// The channel to a waiting client. The client cancels its read by dropping its end.
pub(crate) type WaitingReader = oneshot::Sender<Result<Index, ReadError>>;

/// Everything that a client needs to read.
#[derive(Clone)]
pub(crate) struct ReadPath {
    clock: Arc<dyn Clock>,
    published: Arc<Published>,
    applied: watch::Receiver<Index>,
    readers: mpsc::Sender<WaitingReader>,
    /// One permit for each read that may wait.
    room: Arc<Semaphore>,
    /// See [`ReadPath::risk_parking`].
    parking: Arc<Semaphore>,
    most: usize,
    /// The last entry of a lost snapshot. Until the machine has applied it, its state may be partial.
    pub(crate) lost: Option<Index>,
    pub(crate) earlier: watch::Receiver<EarlierReads>,
}

impl ReadPath {
    /// Also returns the end of the queue for the owner of the node. At most `most` reads wait.
    pub(crate) fn new(
        most: usize,
        clock: Arc<dyn Clock>,
        published: Arc<Published>,
        applied: watch::Receiver<Index>,
    ) -> (ReadPath, mpsc::Receiver<WaitingReader>) {
        let (readers, queue) = mpsc::channel(most.max(1));
        let room = Arc::new(Semaphore::new(most));
        let parking = Arc::new(Semaphore::new(most / 2));
        let (_, earlier) = watch::channel(EarlierReads::UpTo(Index::ZERO));
        let lost = None;
        (ReadPath { clock, published, applied, readers, room, parking, most, lost, earlier }, queue)
    }

    /// Admits a read that its caller may stop polling, and that would then keep its room. Such reads get at most
    /// half of the room, so they cannot shut others out.
    pub(crate) fn risk_parking(&self) -> Option<SemaphorePermit<'_>> {
        self.parking.try_acquire().ok()
    }

    /// Waits until the state machine is as fresh as `level` demands. Returns an index that it has applied.
    pub(crate) async fn read(&self, level: ReadLevel) -> Result<Index, ReadError> {
        if self.readers.is_closed() {
            return Err(Stopped.into());
        }

        match level {
            ReadLevel::ReadIndex => self.ask_driver().await,
            ReadLevel::Lease => match self.published.lease_read(self.clock.now()) {
                Ok(index) => self.catch_up_to(index).await,
                Err(_) => self.ask_driver().await,
            },
            ReadLevel::Stale => {
                if let Some(lost) = self.lost {
                    self.catch_up_to(lost).await?;
                }
                self.catch_up_to(self.shown_before().await?).await?;
                Ok(self.published.last_applied())
            }
        }
    }

    /// An index that covers all that this node has shown before its start.
    async fn shown_before(&self) -> Result<Index, ReadError> {
        let mut known = *self.earlier.borrow();
        if known == EarlierReads::Awaited {
            let _room = self.reserve_room()?;
            let mut earlier = self.earlier.clone();
            let settled = earlier.wait_for(|known| *known != EarlierReads::Awaited).await;
            known = *settled.map_err(|_| Stopped)?;
        }

        match known {
            EarlierReads::UpTo(index) => Ok(index),
            EarlierReads::Awaited | EarlierReads::Unknown => Err(ReadError::Restarted),
        }
    }

    /// Asks the driver for a committed index and waits until that index is applied (rule R4).
    async fn ask_driver(&self) -> Result<Index, ReadError> {
        let _room = self.reserve_room()?;

        let (reader, answer) = oneshot::channel();
        self.readers.try_send(reader).map_err(|refused| match refused {
            mpsc::error::TrySendError::Full(_) => ReadError::Overloaded,
            mpsc::error::TrySendError::Closed(_) => Stopped.into(),
        })?;
        let index = answer.await.map_err(|_| Stopped)??;

        self.wait_for(index).await
    }

    /// A linearizable read for the node's own work. It takes no room, so busy clients cannot shut it out.
    pub(crate) async fn read_despite_load(&self) -> Result<Index, ReadError> {
        let (reader, answer) = oneshot::channel();
        self.readers.send(reader).await.map_err(|_| Stopped)?;
        let index = answer.await.map_err(|_| Stopped)??;

        self.wait_for(index).await
    }

    /// Returns once this index is applied. The read takes room only if it has to wait.
    async fn catch_up_to(&self, index: Index) -> Result<Index, ReadError> {
        if self.published.last_applied() >= index {
            return Ok(index);
        }

        let _room = self.reserve_room()?;
        self.wait_for(index).await
    }

    fn reserve_room(&self) -> Result<SemaphorePermit<'_>, ReadError> {
        self.room.try_acquire().map_err(|_| ReadError::Overloaded)
    }

    /// How long this node's lease still lasts.
    pub(crate) fn lease_left(&self) -> Duration {
        if self.readers.is_closed() {
            return Duration(0);
        }
        self.published.lease_left(self.clock.now())
    }

    /// The number of waiting reads.
    pub(crate) fn waiting(&self) -> usize {
        self.most - self.room.available_permits().min(self.most)
    }

    async fn wait_for(&self, index: Index) -> Result<Index, ReadError> {
        // The readers of a round would all contend for the lock of the watch.
        if self.published.last_applied() >= index {
            return Ok(index);
        }

        let mut applied = self.applied.clone();
        let reached = applied.wait_for(|applied| *applied >= index).await;
        // After an error, the state machine has ended, so nothing more will be applied.
        reached.map(|_| index).map_err(|_| Stopped.into())
    }
}

impl fmt::Debug for ReadPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReadPath").field("published", &self.published).finish_non_exhaustive()
    }
}

/// How many rounds of messages run at a time. Each round serves all reads that arrived before it,
/// so more rounds would not serve more reads.
const UNDER_WAY: usize = 4;

/// Groups the reads on the owner's side. All reads since the last round share one token.
#[derive(Debug)]
pub(crate) struct ReadRounds {
    next: Token,
    queued: Vec<WaitingReader>,
    asked: BTreeMap<Token, Vec<WaitingReader>>,
    first_index: Option<Index>,
}

impl ReadRounds {
    /// Creates an empty queue whose tokens start at `first`. An answer to a token from an earlier
    /// life of this node may still arrive and must not match a new read (rule R7). So `first` must
    /// differ in each life, and must not depend on the node's seed.
    pub(crate) fn new(first: u64) -> ReadRounds {
        ReadRounds {
            next: Token(first),
            queued: Vec::new(),
            asked: BTreeMap::new(),
            first_index: None,
        }
    }

    /// Adds reads to the next round.
    pub(crate) fn queue(&mut self, readers: impl Iterator<Item = WaitingReader>) {
        self.queued.extend(readers);
        self.queued.retain(|reader| !reader.is_closed());
    }

    /// Starts a round for the waiting reads and returns its token. None if no read waits or enough
    /// rounds are running.
    pub(crate) fn ask(&mut self) -> Option<Token> {
        self.queued.retain(|reader| !reader.is_closed());
        if self.queued.is_empty() || self.asked.len() >= UNDER_WAY {
            return None;
        }
        Some(self.begin_round())
    }

    /// Starts a round only to learn an index. None if a round is running.
    pub(crate) fn ask_without_clients(&mut self) -> Option<Token> {
        self.is_idle().then(|| self.begin_round())
    }

    fn begin_round(&mut self) -> Token {
        let token = self.next;
        self.next = Token(token.0.wrapping_add(1));
        self.asked.insert(token, std::mem::take(&mut self.queued));
        token
    }

    /// Whether no round is running.
    pub(crate) fn is_idle(&self) -> bool {
        self.asked.is_empty()
    }

    /// The index of the first round that has succeeded since the node's start.
    pub(crate) fn first_index(&self) -> Option<Index> {
        self.first_index
    }

    /// Passes the node's answer on to every read of the round.
    pub(crate) fn answered(&mut self, ReadAnswer { token, outcome }: ReadAnswer) {
        let outcome = outcome.map_err(ReadError::Refused);
        let Some(readers) = self.asked.remove(&token) else { return };

        self.first_index = self.first_index.or(outcome.ok());
        for reader in readers {
            // The client may have cancelled its read.
            let _ = reader.send(outcome);
        }
    }

    /// Refuses all waiting reads. The node's later answers to their rounds find no client.
    pub(crate) fn refuse_all(&mut self, refusal: Refusal) {
        let asked = self.asked.values_mut().flat_map(|readers| readers.drain(..));
        for reader in asked.chain(self.queued.drain(..)) {
            let _ = reader.send(Err(ReadError::Refused(refusal)));
        }
    }

    /// The number of reads that still wait for an index.
    pub(crate) fn len(&self) -> usize {
        let all = self.asked.values().flatten().chain(&self.queued);
        all.filter(|reader| !reader.is_closed()).count()
    }

    /// The node is stopping. Clients notice that their channel is closed.
    pub(crate) fn abandon_all(&mut self) {
        self.queued.clear();
        self.asked.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::host::{NodeHost, Process};

    type Client = oneshot::Receiver<Result<Index, ReadError>>;

    fn clients(count: usize) -> (Vec<WaitingReader>, Vec<Client>) {
        (0..count).map(|_| oneshot::channel()).unzip()
    }

    fn index(client: &mut Client) -> Option<Index> {
        client.try_recv().ok().and_then(Result::ok)
    }

    #[test]
    fn concurrent_reads_share_a_token_and_later_reads_do_not() {
        let mut reads = ReadRounds::new(7);
        let (first, mut early) = clients(3);
        let (second, mut late) = clients(1);
        reads.queue(first.into_iter());
        let name = reads.ask().expect("three have come");
        reads.queue(second.into_iter());
        let other = reads.ask().expect("one has come");
        assert_ne!(name, other);
        reads.answered(ReadAnswer { token: name, outcome: Ok(Index(4)) });
        assert_eq!(early.iter_mut().map(index).collect::<Vec<_>>(), [Some(Index(4)); 3]);
        assert_eq!((index(&mut late[0]), reads.len()), (None, 1));
    }

    #[test]
    fn reads_wait_while_too_many_rounds_are_in_flight() {
        let mut reads = ReadRounds::new(7);
        let (readers, _clients) = clients(UNDER_WAY + 2);
        let mut names = Vec::new();
        for reader in readers {
            reads.queue(std::iter::once(reader));
            names.extend(reads.ask());
        }
        assert_eq!((names.len(), reads.len()), (UNDER_WAY, UNDER_WAY + 2));
        reads.answered(ReadAnswer { token: names[0], outcome: Ok(Index(1)) });
        assert!(reads.ask().is_some());
        assert_eq!((reads.ask(), reads.len()), (None, UNDER_WAY + 1));
    }

    #[test]
    fn a_read_whose_client_has_gone_is_dropped() {
        let mut reads = ReadRounds::new(7);
        let (readers, clients) = clients(2);
        reads.queue(readers.into_iter());
        drop(clients);
        assert_eq!((reads.ask(), reads.len()), (None, 0));
    }

    #[test]
    fn a_restarted_node_never_reuses_read_tokens() {
        let name = || {
            let first = Process.unique();
            let mut reads = ReadRounds::new(first);
            let (readers, _clients) = clients(1);
            reads.queue(readers.into_iter());
            reads.ask()
        };
        assert_ne!(name(), name());
    }
}
