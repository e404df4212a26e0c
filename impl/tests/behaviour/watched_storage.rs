//! A storage whose reads the test can observe and delay, and whose writes it can withhold.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use quorate::memory::MemoryStorage;
use quorate::storage::{
    FetchFuture, Lookup, MachineState, Record, Storage, Stretch, WriteProgress,
};
use quorate_spec::{Durable, EntryId, Index, Persist, ReadView, WriteId};
use tokio::sync::watch;

/// The view that the node publishes, once the node runs.
pub(crate) type Published = Arc<OnceLock<watch::Receiver<ReadView>>>;

/// Which data is not in memory, whether fetches are delayed, and what the node has read.
#[derive(Default)]
pub(crate) struct StorageControl {
    /// The entries up to this index are only on disk.
    entries: AtomicU64,
    held: watch::Sender<bool>,
    read: Mutex<Vec<(EntryId, Index)>>,
    fetched: Mutex<Vec<EntryId>>,
    /// The last write that reaches the disk, if there is a limit.
    last_write: OnceLock<WriteId>,
    withheld: AtomicU64,
    passed_on: AtomicU64,
}

impl StorageControl {
    /// Removes the entries up to this index from memory. They must be durable.
    pub(crate) fn evict_up_to(&self, up_to: u64) {
        self.entries.store(up_to, Ordering::SeqCst);
    }

    /// Delays all fetches, or lets them finish.
    pub(crate) fn hold_fetches(&self, held: bool) {
        self.held.send_replace(held);
    }

    /// Keeps all writes after this one from the disk.
    pub(crate) fn withhold_after(&self, last: WriteId) {
        self.last_write.set(last).expect("the limit is set once");
    }

    /// The number of writes that were kept from the disk.
    pub(crate) fn withheld(&self) -> u64 {
        self.withheld.load(Ordering::SeqCst)
    }

    /// The entries that the node has read from memory since the last call, in order. Each one comes
    /// with the commit index that the node showed at that moment.
    pub(crate) fn read(&self) -> Vec<(EntryId, Index)> {
        std::mem::take(&mut *lock(&self.read))
    }

    /// The node's latest hint: see [`Storage::passed_on`].
    pub(crate) fn passed_on(&self) -> u64 {
        self.passed_on.load(Ordering::SeqCst)
    }

    /// Where the fetches since the last call began.
    pub(crate) fn fetched(&self) -> Vec<EntryId> {
        std::mem::take(&mut *lock(&self.fetched))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) struct WatchedStorage {
    pub(crate) storage: MemoryStorage,
    pub(crate) control: Arc<StorageControl>,
    pub(crate) view: Published,
}

impl Storage for WatchedStorage {
    fn recovered(&self) -> Durable {
        self.storage.recovered()
    }

    fn progress(&self) -> watch::Receiver<WriteProgress> {
        self.storage.progress()
    }

    fn submit(&mut self, persist: Persist, records: Vec<Record>) {
        if self.control.last_write.get().is_some_and(|last| persist.id > *last) {
            self.control.withheld.fetch_add(1, Ordering::SeqCst);
        } else {
            self.storage.submit(persist, records);
        }
    }

    fn keep(&mut self, state: MachineState) {
        self.storage.keep(state);
    }

    fn state(&self, last: EntryId) -> Option<MachineState> {
        self.storage.state(last)
    }

    fn read(&self, id: EntryId) -> Lookup<Record> {
        match self.storage.read(id) {
            Lookup::Here(_) if id.index.0 <= self.control.entries.load(Ordering::SeqCst) => {
                Lookup::Away
            }
            found => {
                let shown = self.view.get().map_or(Index::ZERO, |view| view.borrow().commit_index);
                lock(&self.control.read).push((id, shown));
                found
            }
        }
    }

    fn fetch(&self, stretch: Stretch) -> FetchFuture {
        lock(&self.control.fetched).push(stretch.first);
        let (mut held, fetch) = (self.control.held.subscribe(), self.storage.fetch(stretch));
        Box::pin(async move {
            // After the test has ended, nothing is delayed.
            let _ = held.wait_for(|held| !held).await;
            fetch.await
        })
    }

    fn passed_on(&mut self, last: Index) {
        self.control.passed_on.store(last.0, Ordering::SeqCst);
    }

    fn saved_settings(&self) -> Option<String> {
        self.storage.saved_settings()
    }

    fn save_settings(&self, settings: &str) -> std::io::Result<()> {
        self.storage.save_settings(settings)
    }

    async fn close(self) {
        self.storage.close().await;
    }
}
