//! The state machine of the server: keys with strings, and the addresses of the nodes.

pub(crate) mod backup;
mod data;
pub(crate) mod entry;
#[cfg(test)]
mod fixtures;
mod keys;
pub(crate) mod operation;
mod record;
mod snapshot;
#[cfg(test)]
mod tests;
pub(crate) mod waiting;
mod writes;

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::sync::Arc;

use quorate::{Command, Response, StateMachine};
use tokio::sync::watch;

pub(crate) use self::data::Data;
use self::entry::{ClusterMillis, LeaderStamp, StoreEntry, TimedBatch};
use self::operation::Batch;
use self::waiting::{WaitingClient, WaitingClients};
use crate::resp::{LONGEST_REPLY, RespReplies};

/// The address of each node for the others, as `host:port`. It is part of the replicated state, so every
/// node learns the addresses of new members.
pub(crate) type Nodes = BTreeMap<u64, String>;

/// The longest replies that every node builds, and that a session keeps for a retry.
pub(crate) const SHORT_REPLIES: usize = 4_096;

const OUT_OF_MEMORY: &str = "OOM command not allowed when used memory > 'maxmemory'.";
const UNSTAMPED: &str = "TRYAGAIN nothing was changed: the leader ran an older version";

/// The data of this node, shared between its state machine and its readers. The state machine changes a
/// clone of the data, and then publishes it. So no reader waits for a write.
#[derive(Clone, Default)]
pub(crate) struct Store(Arc<SharedStore>);

#[derive(Default)]
struct SharedStore {
    data: watch::Sender<Data>,
    next_sweep: watch::Sender<Option<ClusterMillis>>,
    nodes: watch::Sender<Arc<Nodes>>,
    waiting: WaitingClients,
}

impl Store {
    /// The present state, which does not change any more.
    pub(crate) fn now(&self) -> Data {
        self.0.data.borrow().clone()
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
        // Frees the state from before on this thread, and outside the lock.
        drop(self.0.data.send_replace(data));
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
        let (mut data, mut answered) = (self.now(), Vec::new());
        // Entries of level 0 return their replies as responses. All of those exist at the same time.
        let mut left = 2 * LONGEST_REPLY;
        let perform = |command: &Command<'_>| match StoreEntry::from_bytes(command.bytes) {
            Some(StoreEntry::Untimed(batch)) => {
                let replies = untimed(&mut data, &batch, left.clamp(SHORT_REPLIES, LONGEST_REPLY));
                left = left.saturating_sub(replies.len());
                replies
            }
            Some(StoreEntry::Timed(batch, stamp)) => {
                let client = self.0.waiting.take(batch.ticket);
                let (replies, is_whole) = timed(&mut data, &batch, stamp, client.as_ref());
                let is_short = is_whole && replies.len() <= SHORT_REPLIES;
                let response = if is_short { replies.clone() } else { Vec::new() };
                answered.extend(client.map(|client| (client.replies, replies)));
                response
            }
            // To skip what other nodes execute would make this node another one. So it stops.
            None => panic!("a newer version wrote entry {}: upgrade this node", command.id.index),
        };
        let responses = commands.iter().map(perform).collect();
        self.publish(data);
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
        Ok(())
    }
}

/// Applies an entry of level 0. A reply that would pass `limit` bytes becomes an error.
fn untimed(data: &mut Data, batch: &Batch<'_>, limit: usize) -> Vec<u8> {
    let mut replies = RespReplies::new(batch.protocol);
    for operation in &batch.operations {
        data.execute(operation, &mut replies, &mut |length| length <= limit);
    }
    replies.bytes
}

/// Applies an entry of level 1. Returns its replies, and whether they are the same on every node.
fn timed(
    data: &mut Data,
    batch: &TimedBatch<'_>,
    stamp: Option<LeaderStamp>,
    client: Option<&WaitingClient>,
) -> (Vec<u8>, bool) {
    stamp.into_iter().for_each(|stamp| data.advance(stamp));
    let refusal = |data: &Data, operations| match stamp {
        None => Some(UNSTAMPED),
        Some(stamp) => (!data.has_room(operations, stamp.max_memory)).then_some(OUT_OF_MEMORY),
    };
    let mut replies = RespReplies::new(batch.protocol);
    if batch.is_transaction {
        if let Some(refusal) = refusal(data, &batch.operations) {
            replies.error(refusal);
            return (replies.bytes, true);
        }
        replies.array(batch.operations.len());
    }
    let mut is_whole = true;
    for operation in &batch.operations {
        let mut room = |length| {
            let is_kept = |client: &WaitingClient| length <= LONGEST_REPLY && (client.room)(length);
            let fits = length <= SHORT_REPLIES || client.is_some_and(is_kept);
            is_whole &= fits && length <= SHORT_REPLIES;
            fits
        };
        let alone = (!batch.is_transaction).then_some(std::slice::from_ref(operation));
        match alone.and_then(|alone| refusal(data, alone)) {
            Some(refusal) => replies.error(refusal),
            None => data.execute(operation, &mut replies, &mut room),
        }
        if client.is_none() && (!is_whole || replies.bytes.len() > SHORT_REPLIES) {
            is_whole = false;
            replies.bytes.clear();
        }
    }
    (replies.bytes, is_whole)
}
