//! Hands the replies of an entry to the client that waits for them at this node.
//!
//! Every node applies every entry, but only the client's node keeps long replies. So they cost the other
//! nodes no memory, and a change of the leader cannot lose them.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

/// Says whether the client's replies may grow to so many bytes.
pub(crate) type ClientRoom = Arc<dyn Fn(usize) -> bool + Send + Sync>;

/// Takes the replies to each batch of an entry.
pub(super) type ReplySender = oneshot::Sender<Vec<Vec<u8>>>;

/// The clients of this node that wait for an entry, by their tickets.
pub(crate) struct WaitingClients {
    /// Begins at a random number, so no other process has the same tickets.
    next: AtomicU64,
    waiting: Mutex<HashMap<u64, WaitingClient>>,
}

pub(super) struct WaitingClient {
    /// One for each batch of the entry.
    pub(super) rooms: Vec<ClientRoom>,
    pub(super) replies: ReplySender,
}

/// A client's place among those that wait. Dropping it gives the place up.
pub(crate) struct ReplyTicket<'a> {
    clients: &'a WaitingClients,
    pub(crate) number: u64,
    pub(crate) replies: oneshot::Receiver<Vec<Vec<u8>>>,
}

impl Default for WaitingClients {
    fn default() -> WaitingClients {
        let next = AtomicU64::new(RandomState::new().hash_one(0));
        WaitingClients { next, waiting: Mutex::default() }
    }
}

impl WaitingClients {
    /// A number that no other caller gets, at any node.
    pub(crate) fn unique(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) fn enter(&self, rooms: Vec<ClientRoom>) -> ReplyTicket<'_> {
        let number = self.unique();
        let (sender, replies) = oneshot::channel();
        self.lock().insert(number, WaitingClient { rooms, replies: sender });
        ReplyTicket { clients: self, number, replies }
    }

    pub(super) fn take(&self, ticket: u64) -> Option<WaitingClient> {
        self.lock().remove(&ticket)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<u64, WaitingClient>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for ReplyTicket<'_> {
    fn drop(&mut self) {
        self.clients.take(self.number);
    }
}
