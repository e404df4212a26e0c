//! The state machine of the server: keys with strings, and the addresses of the nodes.

pub(crate) mod backup;
mod data;
#[cfg(test)]
mod fixtures;
pub(crate) mod operation;
mod snapshot;

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::sync::{Arc, PoisonError, RwLock};

use quorate::{Command, Response, StateMachine};
use tokio::sync::watch;

pub(crate) use self::data::Data;
use self::operation::{Batch, StoreOperation, UnixMillis};
use crate::resp::RespReplies;

/// The address of each node for the others, as `host:port`. It is part of the replicated state, so every
/// node learns the addresses of new members.
pub(crate) type Nodes = BTreeMap<u64, String>;

/// The data of this node, shared between its state machine and its readers.
#[derive(Clone, Default)]
pub(crate) struct Store {
    data: Arc<RwLock<Data>>,
    /// The earliest end of a key.
    next_end: Arc<watch::Sender<Option<UnixMillis>>>,
    /// Where the nodes can be reached.
    nodes: Arc<watch::Sender<Arc<Nodes>>>,
}

impl Store {
    /// Replies to operations that change nothing, from the present state of this node.
    pub(crate) fn read(&self, operations: &[StoreOperation<'_>], replies: &mut RespReplies) {
        let data = self.data.read().unwrap_or_else(PoisonError::into_inner);
        operations.iter().for_each(|operation| data.read(operation, replies));
    }

    /// The present state, which does not change any more.
    pub(crate) fn now(&self) -> Data {
        self.data.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Follows the earliest end of a key.
    pub(crate) fn next_end(&self) -> watch::Receiver<Option<UnixMillis>> {
        self.next_end.subscribe()
    }

    /// Where the nodes can be reached.
    pub(crate) fn nodes(&self) -> Arc<Nodes> {
        Arc::clone(&self.nodes.borrow())
    }

    /// Follows the addresses of the nodes.
    pub(crate) fn watch_nodes(&self) -> watch::Receiver<Arc<Nodes>> {
        self.nodes.subscribe()
    }

    fn change<T>(&self, change: impl FnOnce(&mut Data) -> T) -> T {
        let mut data = self.data.write().unwrap_or_else(PoisonError::into_inner);
        let result = change(&mut data);
        let next = data.next_end();
        self.next_end.send_if_modified(|known| std::mem::replace(known, next) != next);
        self.nodes.send_if_modified(|known| {
            let is_new = !Arc::ptr_eq(known, &data.nodes);
            known.clone_from(&data.nodes);
            is_new
        });
        result
    }
}

/// A number of keys, for people.
pub(crate) fn count(keys: u64) -> String {
    if keys == 1 { "1 key".to_owned() } else { format!("{keys} keys") }
}

impl StateMachine for Store {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        self.change(|data| {
            let perform = |command: &Command<'_>| {
                // To skip what other nodes execute would make this node another one. So it stops.
                let batch: Batch<'_> =
                    postcard::from_bytes(command.bytes).unwrap_or_else(|error| {
                        let entry = command.id.index;
                        panic!("a newer version wrote entry {entry}: upgrade this node ({error})")
                    });
                let mut replies = RespReplies::new(batch.protocol);
                for operation in &batch.operations {
                    data.execute(operation, &mut replies);
                }
                replies.bytes
            };
            commands.iter().map(perform).collect()
        })
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let data = self.now();
        move |out| snapshot::write(&data, out)
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        let restored = snapshot::read(state)?;
        self.change(|data| *data = restored);
        Ok(())
    }
}
