//! Reads entries from disk in the background, for the state machine and for peers that are behind. The
//! task that owns the node starts a fetch, goes on, and learns when the fetch has ended.
//!
//! Each consumer has either one fetch under way or one bounded range of entries in memory. It loses
//! them when it no longer needs them, when the log is truncated before them, or when the consumer
//! itself is gone. Everything is looked up by term and index, so a late result is useless but
//! harmless.

use std::collections::{BTreeMap, VecDeque};

use quorate_spec::{EntryId, Index, Node, NodeId};
use tokio::task::{self, JoinError, JoinSet};

use crate::runtime::limits::{Limits, SizeLimit};
use crate::runtime::task::AbortOnDrop;
use crate::storage::record::Record;
use crate::storage::{Lookup, Storage, StorageError, Stretch};

/// A reader of data that is on disk.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Consumer {
    /// The state machine, which needs committed entries.
    Machine,
    /// A peer that is behind.
    Peer(NodeId),
}

/// The fetched data, and the fetches under way.
pub(crate) struct Fetches {
    most: SizeLimit,
    tasks: JoinSet<Result<Vec<Record>, StorageError>>,
    slots: BTreeMap<Consumer, FetchStatus>,
}

/// What a consumer has.
#[derive(Debug)]
enum FetchStatus {
    /// The entries from `first` on are being read.
    UnderWay {
        first: EntryId,
        task: AbortOnDrop,
    },
    Fetched(VecDeque<Record>),
}

/// The result of a fetch that has ended or panicked, with the id of its task. The consumer may have
/// started another fetch since.
pub(crate) type Fetched = Result<(task::Id, Result<Vec<Record>, StorageError>), JoinError>;

impl Fetches {
    pub(crate) fn new(limits: &Limits) -> Fetches {
        Fetches { most: limits.fetch_limit(), tasks: JoinSet::new(), slots: BTreeMap::new() }
    }

    /// What the consumer can read without waiting.
    pub(crate) fn in_memory<'a>(
        &'a self,
        consumer: Consumer,
        storage: &'a dyn Storage,
    ) -> EntriesInMemory<'a> {
        EntriesInMemory { storage, slot: self.slots.get(&consumer) }
    }

    /// Starts to fetch the entries from `first` on for the consumer, unless the same fetch is already
    /// under way. Drops what the consumer had before.
    pub(crate) fn begin(&mut self, consumer: Consumer, first: EntryId, storage: &dyn Storage) {
        if let Some(FetchStatus::UnderWay { first: wanted, .. }) = self.slots.get(&consumer)
            && *wanted == first
        {
            return;
        }

        self.slots.remove(&consumer);
        let SizeLimit { count: entries, bytes } = self.most;
        let fetch = storage.fetch(Stretch { first, entries, bytes });
        let task = self.tasks.spawn(fetch);
        self.slots.insert(consumer, FetchStatus::UnderWay { first, task: AbortOnDrop(task) });
    }

    /// Waits until a fetch ends. Returns `None` if none is under way. Safe to cancel.
    pub(crate) async fn next(&mut self) -> Option<Fetched> {
        self.tasks.join_next_with_id().await
    }

    /// Stores the result of a fetch. Returns the consumer, if it still waits for this fetch.
    ///
    /// # Errors
    /// The storage has the requested data, but did not return it. The node must stop.
    pub(crate) fn take_in(
        &mut self,
        fetched: Fetched,
        storage: &dyn Storage,
    ) -> Result<Option<Consumer>, StorageError> {
        let (ended, outcome) = match fetched {
            Ok((ended, outcome)) => (ended, Some(outcome)),
            Err(error) => (error.id(), None),
        };

        // The result of an abandoned fetch does not matter.
        let Some((consumer, first)) = self.waiting_for(ended) else { return Ok(None) };
        self.slots.remove(&consumer);

        let why = match outcome {
            Some(Ok(found)) if found.first().is_some_and(|record| record.id == first) => {
                let found = found.into_iter().take(self.most.count).collect();
                self.slots.insert(consumer, FetchStatus::Fetched(found));
                return Ok(Some(consumer));
            }
            Some(Ok(_)) => StorageError::entry(first.index, ANOTHER),
            Some(Err(why)) => why,
            None => StorageError::entry(first.index, PANIC),
        };

        // The log may have dropped the entry in the meantime. Then nothing is wrong.
        if storage.read(first) == Lookup::Away { Err(why) } else { Ok(Some(consumer)) }
    }

    /// The consumer that waits for this task, and the first entry that it has asked for.
    fn waiting_for(&self, ended: task::Id) -> Option<(Consumer, EntryId)> {
        self.slots.iter().find_map(|(consumer, slot)| match slot {
            FetchStatus::UnderWay { first, task } if task.0.id() == ended => {
                Some((*consumer, *first))
            }
            FetchStatus::UnderWay { .. } | FetchStatus::Fetched(_) => None,
        })
    }

    /// The consumer has everything up to `index`.
    pub(crate) fn has(&mut self, consumer: Consumer, index: Index) {
        if let Some(slot) = self.slots.get_mut(&consumer)
            && !slot.serves_after(index)
        {
            self.slots.remove(&consumer);
        }
    }

    /// The log was truncated after `keep`, and other entries may replace the rest. A fetch that
    /// begins after `keep` is abandoned: it could return the old entries, the new ones or none.
    pub(crate) fn truncated(&mut self, keep: Index) {
        self.slots.retain(|_, slot| match slot {
            FetchStatus::UnderWay { first, .. } => first.index <= keep,
            FetchStatus::Fetched(records) => {
                while records.back().is_some_and(|record| record.id.index > keep) {
                    records.pop_back();
                }
                !records.is_empty()
            }
        });
    }

    /// Drops what no peer needs any more: the peer has the entries, or it gets a snapshot instead, or
    /// this node no longer replicates to it.
    pub(crate) fn release(&mut self, node: &Node) {
        if self.slots.is_empty() {
            return;
        }

        let base = node.log().base();
        let leadership = node.leadership();
        self.slots.retain(|consumer, slot| {
            let Consumer::Peer(peer) = consumer else { return true };
            let progress = leadership.and_then(|it| it.peers.get(peer));
            progress.is_some_and(|it| slot.serves_after(it.match_index.max(base.index)))
        });
    }

    /// Drops everything, because the node stops.
    pub(crate) fn give_up(&mut self) {
        self.slots.clear();
    }
}

impl FetchStatus {
    /// Drops the entries up to `index`. Returns whether anything after `index` is left.
    fn serves_after(&mut self, index: Index) -> bool {
        match self {
            FetchStatus::UnderWay { first, .. } => first.index > index,
            FetchStatus::Fetched(records) => {
                while records.front().is_some_and(|record| record.id.index <= index) {
                    records.pop_front();
                }
                !records.is_empty()
            }
        }
    }
}

/// What a consumer can read without waiting: the entries that the storage has in memory, and those
/// that were fetched for this consumer.
pub(crate) struct EntriesInMemory<'a> {
    storage: &'a dyn Storage,
    slot: Option<&'a FetchStatus>,
}

impl EntriesInMemory<'_> {
    pub(crate) fn read(&self, id: EntryId) -> Lookup<Record> {
        let found = self.storage.read(id);
        if matches!(found, Lookup::Away)
            && let Some(FetchStatus::Fetched(records)) = self.slot
            && let Some(record) = fetched(records, id)
        {
            return Lookup::Here(record.clone());
        }
        found
    }
}

/// The record of exactly this entry, if it is among these consecutive records.
fn fetched(records: &VecDeque<Record>, id: EntryId) -> Option<&Record> {
    let position = id.index.0.checked_sub(records.front()?.id.index.0)?;
    records.get(usize::try_from(position).ok()?).filter(|record| record.id == id)
}

const PANIC: &str = "`fetch` panicked in the storage";
const ANOTHER: &str = "the storage returned something else than requested";

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_spec::{Durable, Persist, Term};
    use tokio::sync::watch;

    use super::*;
    use crate::storage::record::{Content, MachineState};
    use crate::storage::{FetchFuture, WriteProgress};

    /// A storage whose entries up to the index `log` are all on disk. Each fetch returns `comes`.
    struct Played {
        log: u64,
        comes: Comes,
    }

    /// The result of every fetch. With `None`, the fetch panics.
    type Comes = Option<Result<Vec<Record>, StorageError>>;

    impl Storage for Played {
        fn recovered(&self) -> Durable {
            Durable::genesis(quorate_spec::Configuration::default())
        }

        fn progress(&self) -> watch::Receiver<WriteProgress> {
            watch::channel(WriteProgress::default()).1
        }

        fn submit(&mut self, _: Persist, _: Vec<Record>) {}

        fn keep(&mut self, _: MachineState) {}

        fn state(&self, _: EntryId) -> Option<MachineState> {
            None
        }

        fn read(&self, id: EntryId) -> Lookup<Record> {
            if id.index.0 <= self.log { Lookup::Away } else { Lookup::Gone }
        }

        fn fetch(&self, _: Stretch) -> FetchFuture {
            let comes = self.comes.clone();
            Box::pin(async move { comes.expect("this panic is part of the test") })
        }

        async fn close(self) {}
    }

    const MACHINE: Consumer = Consumer::Machine;
    const PEER: Consumer = Consumer::Peer(NodeId(2));

    fn id(index: u64) -> EntryId {
        EntryId { term: Term(1), index: Index(index) }
    }

    fn record(index: u64) -> Record {
        Record { id: id(index), content: Content::Command(Arc::from([7].as_slice())) }
    }

    fn storage(comes: &[u64]) -> Played {
        Played { log: 9, comes: Some(Ok(comes.iter().map(|index| record(*index)).collect())) }
    }

    fn fetches(entries_per_fetch: usize) -> Fetches {
        Fetches::new(&Limits { entries_per_fetch, ..Limits::default() })
    }

    /// The indices of the entries that the consumer can read without waiting.
    fn held(fetches: &Fetches, consumer: Consumer, storage: &Played) -> Vec<u64> {
        let in_memory = fetches.in_memory(consumer, storage);
        (1..=9).filter(|index| in_memory.read(id(*index)).here().is_some()).collect()
    }

    async fn fetched(
        fetches: &mut Fetches,
        storage: &Played,
    ) -> Result<Option<Consumer>, StorageError> {
        let fetched = fetches.next().await.expect("a fetch is under way");
        fetches.take_in(fetched, storage)
    }

    #[tokio::test]
    async fn fetched_entries_are_kept_until_their_consumer_moves_on() {
        let (mut fetches, storage) = (fetches(3), storage(&[2, 3, 4, 5]));
        fetches.begin(MACHINE, id(2), &storage);
        assert_eq!(fetched(&mut fetches, &storage).await, Ok(Some(MACHINE)));
        assert_eq!(held(&fetches, MACHINE, &storage), [2, 3, 4], "no more than was asked for");
        assert_eq!(held(&fetches, PEER, &storage), [0_u64; 0]);
        let other = EntryId { term: Term(2), ..id(3) };
        assert_eq!(fetches.in_memory(MACHINE, &storage).read(other), Lookup::Away, "by its name");
        fetches.has(MACHINE, Index(2));
        assert_eq!(held(&fetches, MACHINE, &storage), [3, 4]);
        fetches.truncated(Index(3));
        assert_eq!(held(&fetches, MACHINE, &storage), [3]);
        fetches.has(MACHINE, Index(3));
        assert!(fetches.slots.is_empty());
    }

    #[tokio::test]
    async fn each_consumer_has_one_fetch_and_the_latest_counts() {
        let (mut fetches, storage) = (fetches(3), storage(&[5, 6]));
        for first in [2, 2, 5, 5] {
            fetches.begin(PEER, id(first), &storage);
        }
        assert_eq!((fetches.tasks.len(), fetches.slots.len()), (2, 1), "twice the same is once");
        let mut heard = Vec::new();
        while let Some(ended) = fetches.next().await {
            heard.extend(fetches.take_in(ended, &storage).expect("the storage has not failed"));
        }
        assert_eq!((heard, held(&fetches, PEER, &storage)), (vec![PEER], vec![5, 6]));
        fetches.begin(PEER, id(9), &storage);
        assert_eq!(held(&fetches, PEER, &storage), [0_u64; 0], "never both");
    }

    #[tokio::test]
    async fn a_fetch_of_truncated_entries_is_abandoned() {
        let (mut fetches, storage) = (fetches(3), storage(&[6, 7]));
        fetches.begin(MACHINE, id(6), &storage);
        fetches.truncated(Index(6));
        assert_eq!(fetches.slots.len(), 1, "it is still there");
        fetches.truncated(Index(5));
        assert_eq!(fetched(&mut fetches, &storage).await, Ok(None));
        assert_eq!(held(&fetches, MACHINE, &storage), [0_u64; 0]);
    }

    #[tokio::test]
    async fn a_failed_fetch_stops_the_node_only_if_the_log_has_the_entry() {
        let broken = StorageError::entry(Index(4), "it is rotten");
        let others: [(Comes, StorageError); 4] = [
            (Some(Err(broken.clone())), broken),
            (Some(Ok(vec![record(5)])), StorageError::entry(Index(4), ANOTHER)),
            (Some(Ok(Vec::new())), StorageError::entry(Index(4), ANOTHER)),
            (None, StorageError::entry(Index(4), PANIC)),
        ];
        for (comes, why) in others {
            for (log, said) in [(9, Err(why)), (3, Ok(Some(PEER)))] {
                let (mut fetches, storage) = (fetches(3), Played { log, comes: comes.clone() });
                fetches.begin(PEER, id(4), &storage);
                assert_eq!(fetched(&mut fetches, &storage).await, said);
                assert_eq!(held(&fetches, PEER, &storage), [0_u64; 0]);
                // The result of an abandoned fetch does not matter.
                fetches.begin(PEER, id(4), &storage);
                let ended = fetches.next().await.expect("a fetch is under way");
                fetches.truncated(Index(3));
                assert_eq!(fetches.take_in(ended, &storage), Ok(None));
            }
        }
    }
}
