//! The subscribers of this node, and which of them get a message.
//!
//! A subscriber gets every message for its channels, in the order of the log. Where it would miss one, its
//! inbox is closed instead.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tracing::warn;

pub(crate) use super::burst::Topic;
use super::burst::{Burst, TopicMessages};
use super::inbox::Inbox;
use super::keyspace_events::KeyspaceEvents;
use super::outbox::ChannelMessage;
use super::pattern;
use crate::resp::RespReplies;

/// A burst ends after so many messages or bytes. Subscribers read it while the node makes the next one.
const BURST_MESSAGES: usize = 512;
const BURST_BYTES: usize = 1 << 20;
/// The most different patterns at a node. Every message is compared with each of them.
pub(crate) const MOST_PATTERNS: usize = 4_096;
/// The most steps of these comparisons for one message. Each pattern gets an equal share.
const MATCHING_STEPS: u64 = 1 << 22;

/// What a subscription names.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum TopicKind {
    Channel,
    Pattern,
}

/// Where messages come from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum MessageSource {
    Writes,
    /// The node alone decides how fast these come, so they show no subscriber to be slow.
    Expiry,
    /// These have no place in the order of the log, so a pattern that begins with `*` does not get them.
    BesideTheLog,
}

/// The inboxes for one topic, by the ids of their connections.
type Inboxes = BTreeMap<u64, Arc<Inbox>>;

/// All subscriptions at this node.
#[derive(Default)]
pub(crate) struct Subscribers {
    pub(crate) events: KeyspaceEvents,
    topics: Mutex<Topics>,
    /// Counts the inboxes that were closed.
    pub(crate) closed: AtomicU64,
    /// Numbers the rounds and the bursts.
    next_number: AtomicU64,
    used_bytes: Arc<AtomicUsize>,
    most_bytes: usize,
}

#[derive(Default)]
struct Topics {
    channels: HashMap<Topic, Inboxes>,
    patterns: BTreeMap<Topic, Inboxes>,
}

/// The subscribers of each topic, and the places of its messages. Channels come before patterns.
type MatchedTopics<'a> = BTreeMap<(TopicKind, &'a Topic), (&'a Inboxes, Vec<Range<usize>>)>;

/// A subscriber that gets messages of a burst.
struct Recipient<'a> {
    inbox: &'a Arc<Inbox>,
    /// The positions of its topics in the burst.
    topics: Vec<usize>,
    /// The bytes that count against its backlog.
    backlog: usize,
}

impl Subscribers {
    /// Unread messages may take `most_bytes`.
    pub(crate) fn new(events: KeyspaceEvents, most_bytes: usize) -> Subscribers {
        Subscribers { events, most_bytes, ..Subscribers::default() }
    }

    /// The memory of all unread messages.
    pub(crate) fn used_bytes(&self) -> usize {
        self.used_bytes.load(Relaxed)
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

    pub(crate) fn patterns(&self) -> Vec<Topic> {
        lock(&self.topics).patterns.keys().cloned().collect()
    }

    /// The number of different patterns, together with these. They must differ from each other.
    pub(crate) fn count_patterns_with(&self, others: &[Topic]) -> usize {
        let own = &lock(&self.topics).patterns;
        own.len() + others.iter().filter(|it| !own.contains_key(*it)).count()
    }

    /// The number of subscribers of a channel, not counting patterns.
    pub(crate) fn of_channel(&self, channel: &[u8]) -> usize {
        lock(&self.topics).channels.get(channel).map_or(0, Inboxes::len)
    }

    /// Subscribes to all topics, or to none if the node might then have too many patterns.
    pub(crate) fn add(&self, kind: TopicKind, new: &[Topic], inbox: &Arc<Inbox>) -> bool {
        let Topics { channels, patterns } = &mut *lock(&self.topics);
        if kind == TopicKind::Pattern {
            let unknown = BTreeSet::from_iter(new.iter().filter(|it| !patterns.contains_key(*it)));
            if patterns.len() + unknown.len() > MOST_PATTERNS {
                return false;
            }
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
        let inboxes = match kind {
            TopicKind::Channel => channels.get_mut(topic),
            TopicKind::Pattern => patterns.get_mut(topic),
        };
        let Some(inboxes) = inboxes else { return };

        inboxes.remove(&inbox.id);
        if inboxes.is_empty() {
            match kind {
                TopicKind::Channel => channels.remove(topic),
                TopicKind::Pattern => patterns.remove(topic),
            };
        }
    }

    /// How many subscriptions get a message on this channel.
    pub(super) fn receivers(&self, channel: &[u8]) -> usize {
        let topics = lock(&self.topics);
        let by_channel = topics.channels.get(channel).map_or(0, Inboxes::len);
        let matching =
            topics.patterns.iter().filter(|(it, _)| topics.covers(it, channel) == Some(true));
        let by_patterns: usize = matching.map(|(_, inboxes)| inboxes.len()).sum();
        by_channel + by_patterns
    }

    /// The number for messages that come at once.
    pub(super) fn begin_round(&self) -> u64 {
        self.next_number.fetch_add(1, Relaxed)
    }

    /// Delivers an event of Sentinel at the port for data.
    pub(crate) fn deliver_local(&self, channel: &str, payload: &str) {
        let message = ChannelMessage::new(channel.as_bytes(), payload.as_bytes());
        self.deliver_burst(&[message], MessageSource::BesideTheLog, self.begin_round());
    }

    /// Delivers a message to subscribers that get none from the log.
    pub(crate) fn publish_local(&self, channel: &str, payload: &str) {
        let message = ChannelMessage::new(channel.as_bytes(), payload.as_bytes());
        self.deliver_burst(&[message], MessageSource::Writes, self.begin_round());
    }

    pub(super) fn deliver<'a>(
        &self,
        messages: impl Iterator<Item = ChannelMessage<'a>>,
        source: MessageSource,
        round: u64,
    ) {
        let mut messages = messages.peekable();
        let mut burst = Vec::new();
        let mut bytes = 0;

        while let Some(message) = messages.next() {
            bytes += message.channel.len() + message.payload.len();
            burst.push(message);

            let is_full = burst.len() == BURST_MESSAGES || bytes >= BURST_BYTES;
            if is_full || messages.peek().is_none() {
                self.deliver_burst(&burst, source, round);
                burst.clear();
                bytes = 0;
            }
        }
    }

    fn deliver_burst(&self, messages: &[ChannelMessage<'_>], source: MessageSource, round: u64) {
        let topics = lock(&self.topics);
        let (bytes, matched) = self.encode_matching(&topics, messages, source);
        self.share_burst(bytes, matched, source, round);
        self.close_furthest_behind(&topics);
    }

    /// Makes a burst, and gives each subscriber its share. Afterwards, only the inboxes keep it in memory.
    fn share_burst(
        &self,
        bytes: Vec<u8>,
        matched: MatchedTopics<'_>,
        source: MessageSource,
        round: u64,
    ) {
        let mut lists = Vec::with_capacity(matched.len());
        let mut recipients: BTreeMap<u64, Recipient<'_>> = BTreeMap::new();
        for ((kind, topic), (inboxes, places)) in matched {
            let length: usize = places.iter().map(Range::len).sum();
            for (id, inbox) in inboxes {
                let new = Recipient { inbox, topics: Vec::new(), backlog: 0 };
                let recipient = recipients.entry(*id).or_insert(new);
                recipient.topics.push(lists.len());
                if source != MessageSource::Expiry {
                    recipient.backlog += length;
                }
            }

            let pattern = match kind {
                TopicKind::Pattern => Some(Arc::clone(topic)),
                TopicKind::Channel => None,
            };
            lists.push(TopicMessages { pattern, places: places.into() });
        }

        let number = self.next_number.fetch_add(1, Relaxed);
        let burst = Burst::new(number, bytes, lists, &self.used_bytes);
        for Recipient { inbox, topics, backlog } in recipients.into_values() {
            if let Err(why) = inbox.push(&burst, &topics, round, backlog) {
                self.close([inbox], why);
            }
        }
    }

    /// Closes the inboxes that hold the oldest burst, until the unread messages fit into their memory.
    fn close_furthest_behind(&self, topics: &Topics) {
        while self.used_bytes() > self.most_bytes
            && let Some(oldest) = topics.inboxes().filter_map(|it| it.oldest_burst()).min()
        {
            let last = topics.inboxes().filter(|it| it.oldest_burst() == Some(oldest));
            self.close(last, "the memory for messages is used up, and it is furthest behind");
        }
    }

    /// The bytes of the messages that have a subscriber, and their topics.
    fn encode_matching<'a>(
        &self,
        topics: &'a Topics,
        messages: &[ChannelMessage<'_>],
        source: MessageSource,
    ) -> (Vec<u8>, MatchedTopics<'a>) {
        let mut encoded = RespReplies::default();
        let mut matched = MatchedTopics::new();
        let may_match = |it: &Topic| source != MessageSource::BesideTheLog || !it.starts_with(b"*");

        for ChannelMessage { channel, payload } in messages {
            let start = encoded.bytes.len();
            let mut add = |kind, topic: &'a Topic, inboxes: &'a Inboxes| {
                // A message is encoded for its first topic, and the others share those bytes.
                if encoded.bytes.len() == start {
                    encoded.bulk(channel);
                    encoded.bulk(payload);
                }
                let (_, places) = matched.entry((kind, topic)).or_insert((inboxes, Vec::new()));
                places.push(start..encoded.bytes.len());
            };

            if let Some((topic, inboxes)) = topics.channels.get_key_value(&channel[..]) {
                add(TopicKind::Channel, topic, inboxes);
            }
            for (pattern, inboxes) in topics.patterns.iter().filter(|(it, _)| may_match(it)) {
                match topics.covers(pattern, channel) {
                    Some(true) => add(TopicKind::Pattern, pattern, inboxes),
                    Some(false) => {}
                    None => {
                        self.close(inboxes.values(), "its pattern takes too long to match");
                    }
                }
            }
        }

        (encoded.bytes, matched)
    }

    /// Ends the connections of all subscribers. `why` is for the log.
    pub(crate) fn close_all(&self, why: &'static str) {
        let subscribers = self.close(lock(&self.topics).inboxes(), why);
        if subscribers > 0 {
            warn!(subscribers, "closed the connections of subscribers, because {why}");
        }
    }

    /// Returns how many were open. Each connection logs the reason.
    fn close<'a>(
        &self,
        inboxes: impl IntoIterator<Item = &'a Arc<Inbox>>,
        why: &'static str,
    ) -> usize {
        let subscribers = inboxes.into_iter().filter(|inbox| inbox.close(why)).count();
        self.closed.fetch_add(subscribers as u64, Relaxed);
        subscribers
    }
}

impl Topics {
    /// An inbox comes once for each of its topics.
    fn inboxes(&self) -> impl Iterator<Item = &Arc<Inbox>> {
        self.channels.values().chain(self.patterns.values()).flat_map(Inboxes::values)
    }

    fn covers(&self, pattern: &[u8], channel: &[u8]) -> Option<bool> {
        pattern::covers(pattern, channel, MATCHING_STEPS / self.patterns.len() as u64)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
