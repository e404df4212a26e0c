//! Remembers which messages one subscriber has yet to read, and decides when it is too slow.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

use super::burst::Burst;
use super::waiting::ClientRoom;
use crate::resp::RespReplies;

/// An inbox with a larger backlog takes no further message.
const BACKLOG_BYTES: usize = 32 << 20;
/// The most that one round adds to a backlog. No client can read while the node makes the round's messages.
const ROUND_BYTES: usize = 8 << 20;
/// A connection copies about so many bytes at a time, so that it never holds a long message by itself.
pub(crate) const PIECE_BYTES: usize = 16 << 10;

/// The messages for one connection.
pub(crate) struct Inbox {
    pub(super) id: u64,
    /// Once the inbox is closed: the reason.
    unread: Mutex<Result<UnreadMessages, &'static str>>,
    room: ClientRoom,
    changed: Notify,
}

/// What waits in an inbox.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum InboxState {
    Empty,
    BeforeMessage,
    /// The client has the beginning of a message, so it must get nothing but the rest.
    InsideMessage,
}

#[derive(Default)]
struct UnreadMessages {
    shares: VecDeque<BurstShare>,
    /// The bytes of the first message that were taken.
    offset: usize,
    /// The sums over the shares.
    backlog: usize,
    memory: usize,
    /// The last round that added a share. A round is one call of the state machine.
    round: u64,
    /// What that round has added to the backlog.
    round_backlog: usize,
}

/// One subscriber's part of a burst.
struct BurstShare {
    burst: Arc<Burst>,
    /// The next message of each topic. Never empty.
    cursors: BinaryHeap<Reverse<TopicCursor>>,
    backlog: usize,
    memory: usize,
}

/// The order of the fields is the order of delivery.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct TopicCursor {
    start: usize,
    topic: usize,
    position: usize,
}

impl Inbox {
    /// `room` says whether the inbox may use so many bytes, beside the shared ones.
    pub(crate) fn new(id: u64, room: ClientRoom) -> Arc<Inbox> {
        let unread = Mutex::new(Ok(UnreadMessages::default()));
        Arc::new(Inbox { id, unread, room, changed: Notify::new() })
    }

    /// Waits until a message has come or the inbox was closed, since the last such wait.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// The error says why the inbox is closed.
    pub(crate) fn state(&self) -> Result<InboxState, &'static str> {
        match &*self.lock() {
            Err(why) => Err(why),
            Ok(unread) if unread.shares.is_empty() => Ok(InboxState::Empty),
            Ok(unread) if unread.offset == 0 => Ok(InboxState::BeforeMessage),
            Ok(_) => Ok(InboxState::InsideMessage),
        }
    }

    /// Adds the next piece to the replies: short messages, or a part of a long one.
    pub(crate) fn take(&self, replies: &mut RespReplies) {
        let Ok(unread) = &mut *self.lock() else { return };

        // Inside a message, one write is the whole piece.
        let wanted = if unread.offset > 0 { 1 } else { PIECE_BYTES };
        let end = replies.bytes.len() + wanted;
        while replies.bytes.len() < end && unread.write_next(replies).is_some() {}

        // Gives back the room of the shares that are done.
        (self.room)(unread.memory);
        unread.shares.shrink_to(16.max(2 * unread.shares.len()));

        if !unread.shares.is_empty() {
            self.changed.notify_one();
        }
    }

    /// Adds the messages of these topics of a burst. `bytes` count against the backlog. After an error, the
    /// caller must close the inbox.
    pub(super) fn push(
        &self,
        burst: &Arc<Burst>,
        topics: &[usize],
        round: u64,
        bytes: usize,
    ) -> Result<(), &'static str> {
        let Ok(unread) = &mut *self.lock() else { return Ok(()) };
        if unread.backlog > BACKLOG_BYTES {
            return Err("it reads its messages too slowly");
        }
        let memory = 2 * size_of::<BurstShare>() + topics.len() * size_of::<TopicCursor>();
        if !(self.room)(unread.memory + memory) {
            return Err("the memory for clients is used up");
        }

        let counted = if unread.round == round { unread.round_backlog } else { 0 };
        let backlog = (bytes + memory).min(ROUND_BYTES - counted);
        let mut cursors = BinaryHeap::with_capacity(topics.len());
        cursors.extend(topics.iter().filter_map(|topic| cursor(burst, *topic, 0)));

        unread.shares.push_back(BurstShare { burst: Arc::clone(burst), cursors, backlog, memory });
        unread.round = round;
        unread.round_backlog = counted + backlog;
        unread.backlog += backlog;
        unread.memory += memory;
        self.changed.notify_one();
        Ok(())
    }

    /// The number of the oldest burst that this inbox keeps in memory.
    pub(super) fn oldest_burst(&self) -> Option<u64> {
        Some(self.lock().as_ref().ok()?.shares.front()?.burst.number)
    }

    /// Returns whether the inbox was open.
    pub(super) fn close(&self, why: &'static str) -> bool {
        let mut unread = self.lock();
        if unread.is_err() {
            return false;
        }

        *unread = Err(why);
        (self.room)(0);
        self.changed.notify_one();
        true
    }

    fn lock(&self) -> MutexGuard<'_, Result<UnreadMessages, &'static str>> {
        self.unread.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl UnreadMessages {
    /// Writes the first message, or its next piece. `None` if there is no message.
    fn write_next(&mut self, replies: &mut RespReplies) -> Option<()> {
        let share = self.shares.front_mut()?;
        let Reverse(next) = *share.cursors.peek()?;
        let topic = &share.burst.topics[next.topic];

        if self.offset == 0 {
            begin_message(topic.pattern.as_deref(), replies);
        }

        let end = topic.places[next.position].end;
        let rest = &share.burst.bytes[next.start + self.offset..end];
        replies.bytes.extend_from_slice(&rest[..rest.len().min(PIECE_BYTES)]);
        if rest.len() > PIECE_BYTES {
            self.offset += PIECE_BYTES;
            return Some(());
        }

        self.offset = 0;
        share.cursors.pop();
        share.cursors.extend(cursor(&share.burst, next.topic, next.position + 1));
        if share.cursors.is_empty() {
            self.backlog -= share.backlog;
            self.memory -= share.memory;
            self.shares.pop_front();
        }
        Some(())
    }
}

/// Writes the part of a message that comes before its channel.
fn begin_message(pattern: Option<&[u8]>, replies: &mut RespReplies) {
    match pattern {
        Some(pattern) => {
            replies.push(4);
            replies.bulk("pmessage");
            replies.bulk(pattern);
        }
        None => {
            replies.push(3);
            replies.bulk("message");
        }
    }
}

fn cursor(burst: &Burst, topic: usize, position: usize) -> Option<Reverse<TopicCursor>> {
    let start = burst.topics[topic].places.get(position)?.start;
    Some(Reverse(TopicCursor { start, topic, position }))
}
