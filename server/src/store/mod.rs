//! The state machine of the server: databases with strings and hashes, scripts, and the addresses of the nodes.

mod apply;
pub(crate) mod backup;
mod data;
pub(crate) mod decimal;
pub(crate) mod effects;
pub(crate) mod entry;
pub(crate) mod execution;
#[cfg(test)]
mod fixtures;
mod freeing;
pub(crate) mod hashes;
mod keys;
pub(crate) mod keyspace_events;
pub(crate) mod operation;
mod outbox;
pub(crate) mod part;
pub(crate) mod pattern;
mod properties;
mod reads;
mod record;
pub(crate) mod replay;
pub(crate) mod restore;
pub(crate) mod script_cache;
mod snapshot;
pub(crate) mod strings;
pub(crate) mod subscribers;
#[cfg(test)]
mod tests;
mod trie;
pub(crate) mod waiting;
mod writes;

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::sync::Arc;

use quorate::{Command, Response, StateMachine};
use tokio::sync::watch;

pub(crate) use self::apply::kept_replies;
pub(crate) use self::data::{DATABASES, Data};
use self::entry::{ClusterMillis, StoreEntry};
use self::keyspace_events::KeyspaceEvents;
use self::outbox::Outbox;
use self::subscribers::Subscribers;
use self::waiting::WaitingClients;
use crate::resp::LONGEST_REPLY;

/// The address of each node for the others, as `host:port`. It is part of the replicated state, so every
/// node learns the addresses of new members.
pub(crate) type Nodes = BTreeMap<u64, String>;

/// The longest replies that every node builds, and that a session keeps for a retry.
pub(crate) const SHORT_REPLIES: usize = 4_096;

/// The data of this node, shared between its state machine and its readers. The state machine changes a
/// clone of the data, and then publishes it. So no reader waits for a write.
#[derive(Clone, Default)]
pub(crate) struct Store(Arc<SharedStore>);

#[derive(Default)]
struct SharedStore {
    data: watch::Sender<Arc<Data>>,
    next_sweep: watch::Sender<Option<ClusterMillis>>,
    nodes: watch::Sender<Arc<Nodes>>,
    waiting: WaitingClients,
    subscribers: Arc<Subscribers>,
}

impl Store {
    /// An empty store whose subscribers can get these events.
    pub(crate) fn new(events: KeyspaceEvents) -> Store {
        let subscribers = Arc::new(Subscribers::new(events));
        Store(Arc::new(SharedStore { subscribers, ..SharedStore::default() }))
    }

    /// A copy of the present state to write to, which knows the subscribers.
    pub(crate) fn draft(&self) -> Data {
        let mut data = Data::clone(&self.now());
        data.outbox = Outbox::new(&self.0.subscribers);
        data
    }

    pub(crate) fn subscribers(&self) -> &Arc<Subscribers> {
        &self.0.subscribers
    }

    /// The present state, which does not change any more.
    pub(crate) fn now(&self) -> Arc<Data> {
        self.0.data.borrow().clone()
    }

    /// Follows the state.
    pub(crate) fn changes(&self) -> watch::Receiver<Arc<Data>> {
        self.0.data.subscribe()
    }

    /// The time of the present state.
    pub(crate) fn time(&self) -> ClusterMillis {
        self.0.data.borrow().time()
    }

    /// Follows the moment after which there is something to sweep.
    pub(crate) fn next_sweep(&self) -> watch::Receiver<Option<ClusterMillis>> {
        self.0.next_sweep.subscribe()
    }

    /// Where the nodes can be reached.
    pub(crate) fn nodes(&self) -> Arc<Nodes> {
        Arc::clone(&self.0.nodes.borrow())
    }

    /// Follows the addresses of the nodes.
    pub(crate) fn watch_nodes(&self) -> watch::Receiver<Arc<Nodes>> {
        self.0.nodes.subscribe()
    }

    pub(crate) fn waiting(&self) -> &WaitingClients {
        &self.0.waiting
    }

    fn publish(&self, data: Data) {
        let (next, nodes) = (data.next_sweep(), Arc::clone(&data.nodes));
        let data = Arc::new(data);
        freeing::drop_state(self.0.data.send_replace(Arc::clone(&data)), &data);
        self.0.next_sweep.send_if_modified(|known| std::mem::replace(known, next) != next);
        self.0.nodes.send_if_modified(|known| {
            !Arc::ptr_eq(&std::mem::replace(known, Arc::clone(&nodes)), &nodes)
        });
    }
}

/// A number of keys, for people.
pub(crate) fn count(keys: u64) -> String {
    if keys == 1 { "1 key".to_owned() } else { format!("{keys} keys") }
}

impl StateMachine for Store {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        let (mut data, mut answered) = (self.draft(), Vec::new());
        // Entries of level 0 return their replies as responses. All of those exist at the same time.
        let mut left = 2 * LONGEST_REPLY;
        let perform = |command: &Command<'_>| match StoreEntry::from_bytes(command.bytes) {
            Some(StoreEntry::Untimed(batch)) => {
                let replies = data.apply_untimed(&batch, left.clamp(SHORT_REPLIES, LONGEST_REPLY));
                left = left.saturating_sub(replies.len());
                replies
            }
            Some(StoreEntry::Timed(batch, stamp)) => {
                let client = self.0.waiting.take(batch.ticket);
                let room = client.as_ref().and_then(|client| client.rooms.first());
                let (replies, response) = data.apply_timed(batch, stamp, room);
                answered.extend(client.map(|client| (client.replies, vec![replies])));
                response
            }
            Some(StoreEntry::Group(group, stamp)) => {
                let client = self.0.waiting.take(group.ticket);
                let rooms = client.as_ref().map_or(&[][..], |client| &client.rooms);
                let (replies, response) = data.apply_group(&group, stamp, rooms);
                answered.extend(client.map(|client| (client.replies, replies)));
                response
            }
            // To skip what other nodes execute would make this node another one. So it stops.
            None => panic!("a newer version wrote entry {}: upgrade this node", command.id.index),
        };
        let responses = commands.iter().map(perform).collect();
        let outbox = std::mem::take(&mut data.outbox);
        self.publish(data);
        // A subscriber that reads a key after its event finds the change.
        outbox.deliver();
        for (client, replies) in answered {
            // The client may have gone.
            let _ = client.send(replies);
        }
        responses
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let data = self.now();
        move |out| snapshot::write(&data, out)
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        self.publish(snapshot::read(state)?);
        self.0.subscribers.close_all("this node has skipped entries by a snapshot");
        Ok(())
    }
}
