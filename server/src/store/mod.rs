//! The state machine of the server: databases with strings and hashes, scripts, and the addresses of the nodes.

mod apply;
pub(crate) mod backup;
mod burst;
pub(crate) mod cost;
mod data;
pub(crate) mod decimal;
mod digest;
pub(crate) mod effects;
pub(crate) mod entry;
pub(crate) mod excerpt;
pub(crate) mod execution;
#[cfg(test)]
mod fixtures;
mod freeing;
pub(crate) mod hashes;
mod in_place;
pub(crate) mod inbox;
mod keys;
pub(crate) mod keyspace_events;
mod level;
mod name_order;
pub(crate) mod operation;
mod outbox;
pub(crate) mod part;
pub(crate) mod pattern;
mod properties;
mod reads;
mod record;
mod removals;
pub(crate) mod replay;
pub(crate) mod restore;
pub(crate) mod script_cache;
mod snapshot;
mod statistics;
mod string_value;
pub(crate) mod strings;
pub(crate) mod subscribers;
#[cfg(test)]
mod tests;
mod trie;
mod undo;
pub(crate) mod waiting;
mod writes;

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use quorate::{Command, Response, StateMachine};
use tokio::sync::watch;

pub(crate) use self::apply::kept_replies;
pub(crate) use self::data::{DATABASES, Data};
use self::entry::{ClusterMillis, StoreEntry};
use self::keyspace_events::KeyspaceEvents;
use self::outbox::Outbox;
use self::subscribers::Subscribers;
use self::waiting::{ReplySender, WaitingClients};
use crate::resp::LONGEST_REPLY;

/// The address of each node for the others, as `host:port`. Only entries of level 0 and 1 have set them.
pub(crate) type Nodes = BTreeMap<u64, String>;

/// The longest replies that every node builds, and that a session keeps for a retry.
pub(crate) const SHORT_REPLIES: usize = 4_096;

/// The data of this node, shared between its state machine and its readers. The state machine changes a
/// clone of the data, and then publishes it. So a reader waits only for the small changes of `in_place.rs`.
#[derive(Clone, Default)]
pub(crate) struct Store(Arc<SharedStore>);

#[derive(Default)]
struct SharedStore {
    data: watch::Sender<Arc<Data>>,
    next_sweep: watch::Sender<Option<ClusterMillis>>,
    nodes: watch::Sender<Arc<Nodes>>,
    waiting: WaitingClients,
    subscribers: Arc<Subscribers>,
    /// Rises at the start and at the end of each `apply`.
    work_marks: AtomicU64,
}

impl Store {
    /// An empty store whose subscribers can get these events. Their unread messages may take `message_bytes`.
    pub(crate) fn new(events: KeyspaceEvents, message_bytes: usize) -> Store {
        let subscribers = Arc::new(Subscribers::new(events, message_bytes));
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

    /// Returns a test of whether the state machine has been at work at any moment since this call.
    pub(crate) fn watch_work(&self) -> impl Fn() -> bool {
        let before = self.0.work_marks.load(Relaxed);
        let was_at_work = before % 2 == 1;
        move || was_at_work || self.0.work_marks.load(Relaxed) != before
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

    /// Follows the addresses of the nodes.
    pub(crate) fn watch_nodes(&self) -> watch::Receiver<Arc<Nodes>> {
        self.0.nodes.subscribe()
    }

    pub(crate) fn waiting(&self) -> &WaitingClients {
        &self.0.waiting
    }

    fn publish(&self, data: Data) {
        let data = Arc::new(data);
        let before = self.0.data.send_replace(Arc::clone(&data));
        freeing::drop_state(before, &data);
        self.announce(&data);
    }

    /// Wakes those who follow a part of the data, if that part has changed.
    fn announce(&self, data: &Data) {
        let next = data.next_sweep();
        self.0.next_sweep.send_if_modified(|known| std::mem::replace(known, next) != next);
        self.0.nodes.send_if_modified(|known| {
            let before = std::mem::replace(known, Arc::clone(&data.nodes));
            !Arc::ptr_eq(&before, &data.nodes)
        });
    }

    /// The entries of these commands, if they may change the published data in place.
    fn small_change<'a>(&self, commands: &[Command<'a>]) -> Option<Vec<StoreEntry<'a>>> {
        let bytes: usize = commands.iter().map(|command| command.bytes.len()).sum();
        if bytes > in_place::MOST_BYTES {
            return None;
        }

        let entries: Vec<_> = commands.iter().map(decode).collect();
        if self.now().is_small_change(&entries) { Some(entries) } else { None }
    }

    /// Changes the published data. New readers wait meanwhile.
    fn apply_in_place(&self, entries: Vec<StoreEntry<'_>>) -> AppliedEntries {
        let outbox = Outbox::new(&self.0.subscribers);
        freeing::merge_freed_blocks();

        let mut applied = AppliedEntries::default();
        self.0.data.send_modify(|published| {
            // This clones what a reader or a snapshot still holds.
            let data = Arc::make_mut(published);
            data.outbox = outbox;
            applied = self.apply_to(data, entries.into_iter());
        });

        self.announce(&self.now());
        applied
    }

    /// Changes a clone of the data, and then publishes it.
    fn apply_to_draft(&self, commands: &[Command<'_>]) -> AppliedEntries {
        let mut data = self.draft();
        let applied = self.apply_to(&mut data, commands.iter().map(decode));
        self.publish(data);
        applied
    }

    fn apply_to<'a>(
        &self,
        data: &mut Data,
        entries: impl ExactSizeIterator<Item = StoreEntry<'a>>,
    ) -> AppliedEntries {
        // Entries of level 0 return their replies as responses. All of those exist at the same time.
        let mut left = 2 * LONGEST_REPLY;
        let mut responses = Vec::with_capacity(entries.len());
        let mut answered = Vec::new();

        for entry in entries {
            match entry {
                StoreEntry::Untimed(batch) => {
                    let limit = left.clamp(SHORT_REPLIES, LONGEST_REPLY);
                    let replies = data.apply_untimed(&batch, limit);
                    left = left.saturating_sub(replies.len());
                    responses.push(replies);
                }
                StoreEntry::Timed(batch, stamp) => {
                    let client = self.0.waiting.take(batch.ticket);
                    let room = client.as_ref().and_then(|client| client.rooms.first());
                    let (replies, response) = data.apply_timed(batch, stamp, room);
                    answered.extend(client.map(|client| (client.replies, vec![replies])));
                    responses.push(response);
                }
                StoreEntry::Group(group, stamp) => {
                    let client = self.0.waiting.take(group.ticket);
                    let rooms = client.as_ref().map_or(&[][..], |client| &client.rooms);
                    let (replies, response) = data.apply_group(&group, stamp, rooms);
                    answered.extend(client.map(|client| (client.replies, replies)));
                    responses.push(response);
                }
            }
        }

        AppliedEntries { responses, answered, outbox: std::mem::take(&mut data.outbox) }
    }
}

/// What entries leave to hand out, once their changes are published.
#[derive(Default)]
struct AppliedEntries {
    responses: Vec<Response>,
    answered: Vec<(ReplySender, Vec<Vec<u8>>)>,
    outbox: Outbox,
}

fn decode<'a>(command: &Command<'a>) -> StoreEntry<'a> {
    // A node that skipped the entry would differ from the others. So it stops.
    StoreEntry::from_bytes(command.bytes).unwrap_or_else(|| {
        panic!("a newer version wrote entry {}: upgrade this node", command.id.index)
    })
}

/// A number of keys, for people.
pub(crate) fn count(keys: u64) -> String {
    if keys == 1 { "1 key".to_owned() } else { format!("{keys} keys") }
}

impl StateMachine for Store {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        self.0.work_marks.fetch_add(1, Relaxed);

        let applied = match self.small_change(commands) {
            Some(entries) => self.apply_in_place(entries),
            None => self.apply_to_draft(commands),
        };

        // A subscriber that reads a key after its event finds the change.
        applied.outbox.deliver();
        for (client, replies) in applied.answered {
            // The client may have gone.
            let _ = client.send(replies);
        }

        self.0.work_marks.fetch_add(1, Relaxed);
        applied.responses
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let data = self.now();
        move |out| snapshot::write(&data, out)
    }

    fn digest(&self) -> Option<impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static> {
        let data = self.now();
        Some(move |out: &mut dyn Write| digest::write(&data, out))
    }

    fn is_blank(&self) -> bool {
        self.now().is_new()
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        self.publish(snapshot::read(state)?);
        self.0.subscribers.close_all("this node has skipped entries by a snapshot");
        Ok(())
    }
}
