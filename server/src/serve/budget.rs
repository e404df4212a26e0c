//! Bounds the memory that all clients together hold in requests and replies. When it runs out, the client
//! that holds most loses its share, so the others notice nothing.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

use crate::store::waiting::ClientRoom;

/// The most bytes that one client may hold.
pub(super) const MOST_PER_CLIENT: usize = 256 << 20;

/// The memory for all clients.
pub(crate) struct ClientBudget {
    pub(crate) most: usize,
    used: AtomicUsize,
    accounts: Mutex<BTreeMap<u64, Arc<ClientAccount>>>,
}

/// What a client holds memory for.
#[derive(Clone, Copy)]
pub(super) enum Holding {
    /// Requests that wait, and replies that the client has not read.
    Buffers,
    /// Requests that are being executed, or belong to an open transaction.
    Requests,
    /// Replies that are being built.
    Replies,
    /// Messages that wait for a subscriber.
    Messages,
}

/// The memory of one client.
pub(super) struct ClientAccount {
    pub(super) id: u64,
    budget: Arc<ClientBudget>,
    /// The bytes for each [`Holding`]. `None` once the account is closed.
    held: Mutex<Option<[usize; 4]>>,
    evicted: Notify,
}

impl ClientBudget {
    pub(super) fn new(most: usize) -> ClientBudget {
        ClientBudget { most, used: AtomicUsize::new(0), accounts: Mutex::default() }
    }

    pub(crate) fn used(&self) -> usize {
        self.used.load(Relaxed)
    }

    pub(crate) fn clients(&self) -> usize {
        lock(&self.accounts).len()
    }

    /// The caller must [close](ClientAccount::close) the account.
    pub(super) fn open(self: &Arc<Self>, id: u64) -> Arc<ClientAccount> {
        let account = Arc::new(ClientAccount {
            id,
            budget: Arc::clone(self),
            held: Mutex::new(Some([0; 4])),
            evicted: Notify::new(),
        });
        lock(&self.accounts).insert(id, Arc::clone(&account));
        account
    }

    /// Evicts the client that holds most, if that is more than `bytes`.
    fn evict_above(&self, bytes: usize) -> bool {
        let largest = lock(&self.accounts).values().max_by_key(|account| account.total()).cloned();
        let Some(largest) = largest.filter(|account| account.total() > bytes) else { return false };
        largest.close();
        largest.evicted.notify_one();
        true
    }
}

impl ClientAccount {
    /// Asks to hold so many bytes for this purpose from now on. If the answer is false, nothing changes.
    pub(super) fn hold(&self, purpose: Holding, bytes: usize) -> bool {
        let budget = &self.budget;
        loop {
            let mut guard = lock(&self.held);
            let Some(held) = &mut *guard else { return false };
            let before = held[purpose as usize];
            if bytes == before {
                return true;
            }

            let total = held.iter().sum::<usize>() - before + bytes;
            let update = |used: usize| {
                let used = used - before + bytes;
                let fits = used <= budget.most && total <= MOST_PER_CLIENT;
                if fits || bytes <= before { Some(used) } else { None }
            };
            if budget.used.try_update(Relaxed, Relaxed, update).is_ok() {
                held[purpose as usize] = bytes;
                return true;
            }

            // The search for the largest account locks this one too.
            drop(guard);
            if total > MOST_PER_CLIENT || !budget.evict_above(total) {
                return false;
            }
        }
    }

    /// [`ClientAccount::hold`] for the store, which knows no accounts.
    pub(super) fn room_for(self: &Arc<Self>, purpose: Holding) -> ClientRoom {
        let account = Arc::clone(self);
        Arc::new(move |bytes| account.hold(purpose, bytes))
    }

    /// Waits until another client has needed this one's memory.
    pub(super) async fn evicted(&self) {
        self.evicted.notified().await;
    }

    pub(super) fn close(&self) {
        let held = lock(&self.held).take();
        self.budget.used.fetch_sub(held.iter().flatten().sum(), Relaxed);
        lock(&self.budget.accounts).remove(&self.id);
    }

    fn total(&self) -> usize {
        lock(&self.held).iter().flatten().sum()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_client_that_holds_most_loses() {
        let budget = Arc::new(ClientBudget::new(100));
        let [large, middle, small] = [1, 2, 3].map(|id| budget.open(id));
        assert!(large.hold(Holding::Buffers, 60) && middle.hold(Holding::Requests, 35));
        assert!(!large.hold(Holding::Replies, 6), "it would hold most itself");
        assert_eq!((budget.used(), budget.clients()), (95, 3));
        assert!(small.hold(Holding::Replies, 6));
        assert_eq!((budget.used(), budget.clients()), (41, 2));
        assert!(!large.hold(Holding::Buffers, 1), "it was evicted");
        [large, middle, small].iter().for_each(|account| account.close());
        assert_eq!((budget.used(), budget.clients()), (0, 0));
    }
}
