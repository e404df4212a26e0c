//! The subscribers of this node, and the messages that wait for each of them.
//!
//! A subscriber gets every message for its channels, in the order of the log. Where it would miss one, its
//! inbox is closed instead.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;
use tracing::warn;

use super::keyspace_events::KeyspaceEvents;
use super::outbox::ChannelMessage;
use super::pattern;
use super::waiting::ClientRoom;

/// An inbox with more bytes takes no further message.
const INBOX_BYTES: usize = 32 << 20;
/// The most different patterns at a node. Every message is compared with each of them.
pub(crate) const MOST_PATTERNS: usize = 4_096;
/// The most steps of these comparisons for one message. Each pattern gets an equal share.
const MATCHING_STEPS: u64 = 1 << 22;

/// What a subscription names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TopicKind {
    Channel,
    Pattern,
}

/// The name of a channel, or a pattern.
pub(crate) type Topic = Arc<[u8]>;

/// A message, and the pattern by which a subscriber gets it.
pub(crate) type Delivery = (Arc<ChannelMessage>, Option<Topic>);

/// The inboxes for one topic, by the ids of their connections.
type Inboxes = BTreeMap<u64, Arc<Inbox>>;

/// All subscriptions at this node.
#[derive(Default)]
pub(crate) struct Subscribers {
    pub(crate) events: KeyspaceEvents,
    topics: Mutex<Topics>,
    /// Counts the inboxes that were closed.
    pub(crate) closed: AtomicU64,
}

#[derive(Default)]
struct Topics {
    channels: HashMap<Topic, Inboxes>,
    patterns: BTreeMap<Topic, Inboxes>,
}

/// The messages for one connection.
pub(crate) struct Inbox {
    id: u64,
    /// With their bytes. `None` once the inbox is closed.
    waiting: Mutex<Option<(VecDeque<Delivery>, usize)>>,
    room: ClientRoom,
    changed: Notify,
}

impl Subscribers {
    pub(crate) fn new(events: KeyspaceEvents) -> Subscribers {
        Subscribers { events, ..Subscribers::default() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.counts() == [0, 0]
    }

    /// The numbers of different channels and patterns.
    pub(crate) fn counts(&self) -> [usize; 2] {
        let topics = lock(&self.topics);
        [topics.channels.len(), topics.patterns.len()]
    }

    pub(crate) fn channels(&self) -> Vec<Topic> {
        lock(&self.topics).channels.keys().cloned().collect()
    }

    /// The number of subscribers of a channel, not counting patterns.
    pub(crate) fn of_channel(&self, channel: &[u8]) -> usize {
        lock(&self.topics).channels.get(channel).map_or(0, Inboxes::len)
    }

    /// Subscribes to all topics, or to none if the node might then have too many patterns.
    pub(crate) fn add(&self, kind: TopicKind, new: &[Topic], inbox: &Arc<Inbox>) -> bool {
        let Topics { channels, patterns } = &mut *lock(&self.topics);
        let unknown =
            || BTreeSet::from_iter(new.iter().filter(|it| !patterns.contains_key(*it))).len();
        if kind == TopicKind::Pattern && patterns.len() + unknown() > MOST_PATTERNS {
            return false;
        }
        for topic in new.iter().cloned() {
            let inboxes = match kind {
                TopicKind::Channel => channels.entry(topic).or_default(),
                TopicKind::Pattern => patterns.entry(topic).or_default(),
            };
            inboxes.insert(inbox.id, Arc::clone(inbox));
        }
        true
    }

    pub(crate) fn remove(&self, kind: TopicKind, topic: &[u8], inbox: &Inbox) {
        let Topics { channels, patterns } = &mut *lock(&self.topics);
        let was_last = |inboxes: &mut Inboxes| {
            inboxes.remove(&inbox.id);
            inboxes.is_empty()
        };
        match kind {
            TopicKind::Channel if channels.get_mut(topic).is_some_and(was_last) => {
                channels.remove(topic);
            }
            TopicKind::Pattern if patterns.get_mut(topic).is_some_and(was_last) => {
                patterns.remove(topic);
            }
            TopicKind::Channel | TopicKind::Pattern => {}
        }
    }

    /// How many subscriptions get a message on this channel.
    pub(super) fn receivers(&self, channel: &[u8]) -> usize {
        let topics = lock(&self.topics);
        let matching =
            topics.patterns.iter().filter(|(it, _)| topics.covers(it, channel) == Some(true));
        matching.map(|(_, it)| it).chain(topics.channels.get(channel)).map(Inboxes::len).sum()
    }

    /// Delivers a message of the log.
    pub(super) fn deliver(&self, message: &Arc<ChannelMessage>) {
        self.deliver_where(message, |_| true);
    }

    /// Delivers a message of this node alone, such as an event of Sentinel. It has no place in the order of
    /// the log, so a pattern that begins with `*` does not get it.
    pub(crate) fn deliver_local(&self, channel: &str, payload: &str) {
        let message = ChannelMessage::new(channel.as_bytes(), payload.as_bytes());
        self.deliver_where(&message, |pattern| !pattern.starts_with(b"*"));
    }

    fn deliver_where(&self, message: &Arc<ChannelMessage>, may_match: impl Fn(&[u8]) -> bool) {
        let topics = lock(&self.topics);
        let exact = topics.channels.get(&message.channel[..]).into_iter().flat_map(Inboxes::values);
        exact.for_each(|inbox| self.push(inbox, (Arc::clone(message), None)));
        for (pattern, inboxes) in topics.patterns.iter().filter(|(it, _)| may_match(it)) {
            let Some(is_match) = topics.covers(pattern, &message.channel) else {
                self.close(inboxes.values(), "their pattern takes too long to match");
                continue;
            };
            for inbox in inboxes.values().filter(|_| is_match) {
                self.push(inbox, (Arc::clone(message), Some(Arc::clone(pattern))));
            }
        }
    }

    fn push(&self, inbox: &Arc<Inbox>, delivery: Delivery) {
        if let Err(why) = inbox.push(delivery) {
            self.close([inbox], why);
        }
    }

    /// Ends the connections of all subscribers. `why` is for the log.
    pub(crate) fn close_all(&self, why: &str) {
        let topics = lock(&self.topics);
        let all = topics.channels.values().chain(topics.patterns.values());
        self.close(all.flat_map(Inboxes::values), why);
    }

    fn close<'a>(&self, inboxes: impl IntoIterator<Item = &'a Arc<Inbox>>, why: &str) {
        let subscribers = inboxes.into_iter().filter(|inbox| inbox.close()).count();
        if subscribers > 0 {
            self.closed.fetch_add(subscribers as u64, Relaxed);
            warn!(subscribers, "closed the connections of subscribers, because {why}");
        }
    }
}

impl Topics {
    fn covers(&self, pattern: &[u8], channel: &[u8]) -> Option<bool> {
        pattern::covers(pattern, channel, MATCHING_STEPS / self.patterns.len() as u64)
    }
}

impl Inbox {
    /// `room` says whether so many bytes may wait.
    pub(crate) fn new(id: u64, room: ClientRoom) -> Arc<Inbox> {
        let waiting = Mutex::new(Some(Default::default()));
        Arc::new(Inbox { id, waiting, room, changed: Notify::new() })
    }

    /// Waits until a message has come or the inbox was closed, since the last such wait.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Takes the first messages, until they have `most` bytes. `None` if the inbox is closed.
    pub(crate) fn take(&self, most: usize) -> Option<Vec<Delivery>> {
        let mut waiting = lock(&self.waiting);
        let ((queue, bytes), mut taken) = (waiting.as_mut()?, Vec::new());
        let before = *bytes;
        while before - *bytes < most
            && let Some(delivery) = queue.pop_front()
        {
            *bytes -= weight(&delivery);
            taken.push(delivery);
        }
        if !taken.is_empty() {
            (self.room)(*bytes);
            queue.shrink_to(64.max(2 * queue.len()));
            if !queue.is_empty() {
                self.changed.notify_one();
            }
        }
        Some(taken)
    }

    /// After an error, the caller must close the inbox.
    fn push(&self, delivery: Delivery) -> Result<(), &'static str> {
        let Some((queue, bytes)) = &mut *lock(&self.waiting) else { return Ok(()) };
        let was_full = *bytes > INBOX_BYTES;
        *bytes += weight(&delivery);
        queue.push_back(delivery);
        self.changed.notify_one();
        match () {
            () if was_full => Err("they read their messages too slowly"),
            () if !(self.room)(*bytes) => Err("the memory for clients is used up"),
            () => Ok(()),
        }
    }

    /// Returns whether the inbox was open.
    fn close(&self) -> bool {
        let was_open = lock(&self.waiting).take().is_some();
        (self.room)(0);
        self.changed.notify_one();
        was_open
    }
}

fn weight((message, pattern): &Delivery) -> usize {
    message.weight() + pattern.as_ref().map_or(0, |pattern| pattern.len())
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
