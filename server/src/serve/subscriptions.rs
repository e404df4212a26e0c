//! The commands of a subscriber, and the messages on its connection.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use tokio::sync::Semaphore;

use super::caller::Unanswered;
use super::closings::CloseReason;
use super::connection::{BATCH_REPLY_BYTES, Connection};
use super::socket::{ClientSocket, NO_MEMORY};
use crate::commands::ErrorReply;
use crate::resp::RespVersion;
use crate::store::inbox::{Inbox, InboxState, PIECE_BYTES};
use crate::store::operation::StoreOperation;
use crate::store::subscribers::{MOST_PATTERNS, Subscribers, Topic, TopicKind};

/// The most bytes of a connection's subscriptions. Each counts as its name and [`OVERHEAD`].
const SUBSCRIBED_BYTES: usize = 16 << 20;
const OVERHEAD: usize = 512;
const LONGEST_PATTERN: usize = 1 << 10;

/// The commands that change subscriptions.
pub(super) const SUBSCRIBING: [&str; 4] =
    ["SUBSCRIBE", "PSUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE"];

/// Lets only a few subscribers work off their backlogs at a time. Otherwise each step of a write would wait
/// in the runtime's queue behind all of them.
pub(super) struct MessageTurns(Semaphore);

impl Default for MessageTurns {
    fn default() -> MessageTurns {
        MessageTurns(Semaphore::new(8))
    }
}

impl MessageTurns {
    pub(super) async fn wait(&self) {
        let _turn = self.0.acquire().await;
        tokio::task::yield_now().await;
    }
}

/// What one connection has subscribed to.
pub(super) struct Subscriptions {
    all: Arc<Subscribers>,
    pub(super) inbox: Arc<Inbox>,
    /// For each [`TopicKind`].
    topics: [BTreeSet<Topic>; 2],
    pub(super) bytes: usize,
}

impl Subscriptions {
    pub(super) fn new(all: Arc<Subscribers>, inbox: Arc<Inbox>) -> Subscriptions {
        Subscriptions { all, inbox, topics: Default::default(), bytes: 0 }
    }

    pub(super) fn len(&self) -> usize {
        self.topics.iter().map(BTreeSet::len).sum()
    }

    /// Refuses topics that would exceed the limits of one connection.
    fn check_limits(&self, kind: TopicKind, topics: &[Topic]) -> Result<(), ErrorReply> {
        let known = &self.topics[kind as usize];
        let new = topics.iter().filter(|topic| !known.contains(*topic));
        let bytes: usize = new.map(|topic| topic.len() + OVERHEAD).sum();
        if self.bytes + bytes > SUBSCRIBED_BYTES {
            return Err(
                "ERR this connection has too many subscriptions: the limit is 16 MiB".into()
            );
        }

        if kind == TopicKind::Pattern && topics.iter().any(|it| it.len() > LONGEST_PATTERN) {
            return Err(format!(
                "ERR the pattern is too long: the limit is {LONGEST_PATTERN} bytes"
            ));
        }
        Ok(())
    }

    fn remove(&mut self, kind: TopicKind, topic: &[u8]) {
        if self.topics[kind as usize].remove(topic) {
            self.bytes -= topic.len() + OVERHEAD;
            self.all.remove(kind, topic, &self.inbox);
        }
    }

    pub(super) fn clear(&mut self) {
        for kind in [TopicKind::Channel, TopicKind::Pattern] {
            let topics = std::mem::take(&mut self.topics[kind as usize]);
            topics.iter().for_each(|topic| self.all.remove(kind, topic, &self.inbox));
        }
        self.bytes = 0;
    }
}

impl Drop for Subscriptions {
    fn drop(&mut self) {
        self.clear();
    }
}

impl Connection {
    /// In RESP2, a client cannot tell a message from a reply. So a subscriber may send only a few commands.
    pub(super) fn only_listens(&self) -> bool {
        self.replies.protocol == RespVersion::Resp2 && self.subscriptions.len() > 0
    }

    /// Sends some messages, as far as the system takes them at once. The rest stays in the shared memory.
    pub(super) fn send_messages(
        &mut self,
        socket: &mut ClientSocket,
        has_requests: bool,
    ) -> io::Result<()> {
        let pieces = match socket.inbox {
            // The messages must keep up with a client that publishes to itself.
            _ if has_requests => BATCH_REPLY_BYTES / PIECE_BYTES,
            // The connection has not waited for a turn.
            InboxState::Empty => 1,
            InboxState::BeforeMessage | InboxState::InsideMessage => 8,
        };

        for _ in 0..pieces {
            let before = self.inbox_state();
            if before == InboxState::Empty || socket.has_unsent() {
                socket.inbox = before;
                break;
            }

            self.subscriptions.inbox.take(&mut self.replies);
            socket.inbox = self.inbox_state();
            socket.has_had_messages = true;
            socket.send(std::mem::take(&mut self.replies.bytes))?;

            // Requests get their turn after a long message.
            if before == InboxState::InsideMessage && socket.inbox != before {
                break;
            }
        }
        Ok(())
    }

    /// Adds all waiting messages to the replies.
    pub(super) fn take_messages(&mut self) {
        while !self.is_over && self.inbox_state() != InboxState::Empty {
            let length = self.replies.bytes.len();
            self.subscriptions.inbox.take(&mut self.replies);
            if length > PIECE_BYTES && !self.has_room(length) {
                self.close(CloseReason::Memory, NO_MEMORY);
            }
        }
    }

    /// Ends the connection if it has missed a message.
    fn inbox_state(&mut self) -> InboxState {
        self.subscriptions.inbox.state().unwrap_or_else(|why| {
            self.close(CloseReason::MissedMessage, why);
            InboxState::Empty
        })
    }

    /// Executes one of [`SUBSCRIBING`].
    pub(super) async fn change_subscriptions(&mut self, name: &str, topics: &[&[u8]]) {
        let kind = if name.starts_with('P') { TopicKind::Pattern } else { TopicKind::Channel };
        let topics = topics.iter().map(|it| Topic::from(*it)).collect();
        let reply = name.to_lowercase();

        if name.ends_with("UNSUBSCRIBE") {
            self.unsubscribe(&reply, kind, topics);
        } else if let Err(error) = self.subscribe(&reply, kind, topics).await {
            self.replies.error(&error);
        }
    }

    async fn subscribe(
        &mut self,
        reply: &str,
        kind: TopicKind,
        topics: Vec<Topic>,
    ) -> Result<(), ErrorReply> {
        self.subscriptions.check_limits(kind, &topics)?;

        if let Err(error) = self.catch_up_as_subscriber().await {
            // Libraries subscribe again on a new connection, but not after an error.
            self.close(
                CloseReason::NoCluster,
                "it subscribes, and this node cannot follow the cluster",
            );
            return self.proposals.refuse_if_removed().map_err(|_| error.to_string());
        }

        self.take_messages();
        if self.is_over {
            return Ok(());
        }

        if !self.subscriptions.all.add(kind, &topics, &self.subscriptions.inbox) {
            return Err(format!(
                "ERR this node has too many patterns: the limit is {MOST_PATTERNS}"
            ));
        }
        for topic in topics {
            if self.subscriptions.topics[kind as usize].insert(Arc::clone(&topic)) {
                self.subscriptions.bytes += topic.len() + OVERHEAD;
            }
            self.confirm(reply, Some(&topic));
        }
        Ok(())
    }

    /// A node that lags, or replays its log, must not deliver what was published before the subscription.
    async fn catch_up_as_subscriber(&mut self) -> Result<(), Unanswered> {
        // A read of all keys also lets those expire whose time is over.
        let reads = [StoreOperation::Size];
        let caught_up = match self.caller() {
            _ if self.sentinel.is_some() => Ok(()),
            Ok(caller) => {
                self.unless_lost(self.proposals.current(&reads, &caller), false).await.map(drop)
            }
            Err(overdue) => Err(overdue),
        };

        self.has_caught_up = caught_up.is_ok();
        self.note_outcome(caught_up, 1)
    }

    fn unsubscribe(&mut self, reply: &str, kind: TopicKind, mut topics: Vec<Topic>) {
        if topics.is_empty() {
            topics.extend(self.subscriptions.topics[kind as usize].iter().cloned());
        }
        if topics.is_empty() {
            return self.confirm(reply, None);
        }

        for topic in topics {
            self.subscriptions.remove(kind, &topic);
            // No message may follow the confirmation.
            self.take_messages();
            if self.is_over {
                return;
            }
            self.confirm(reply, Some(&topic));
        }
    }

    fn confirm(&mut self, reply: &str, topic: Option<&[u8]>) {
        self.replies.push(3);
        self.replies.values(&[Some(reply.as_bytes()), topic]);
        self.replies.integer(self.subscriptions.len() as i64);
    }
}
