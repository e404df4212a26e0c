//! Collects the messages of the entries that are being applied. The outbox is part of the data, so a
//! transaction or script that changes nothing also publishes nothing. No snapshot holds it.

use std::borrow::Cow;
use std::sync::Arc;

use rpds::ListSync;

use super::keys::ExpiringKeys;
use super::keyspace_events::{EXPIRED, KeyspaceEvents};
use super::subscribers::{MessageSource, Subscribers};

/// The most bytes in the outbox. Past them, all subscribers lose their connections.
const OUTBOX_BYTES: usize = 128 << 20;
/// What an item counts as, beside its texts.
const OVERHEAD: usize = 128;

pub(super) struct ChannelMessage<'a> {
    pub(super) channel: Cow<'a, [u8]>,
    pub(super) payload: &'a [u8],
}

impl<'a> ChannelMessage<'a> {
    pub(super) fn new(channel: impl Into<Cow<'a, [u8]>>, payload: &'a [u8]) -> ChannelMessage<'a> {
        ChannelMessage { channel: channel.into(), payload }
    }
}

/// What has happened. Its messages are made only at their delivery.
pub(super) enum OutboxItem {
    Published { channel: Box<[u8]>, payload: Box<[u8]> },
    Changed { database: u8, key: Box<[u8]>, event: &'static str },
    Expired { database: u8, keys: ExpiringKeys },
}

impl OutboxItem {
    fn source(&self) -> MessageSource {
        match self {
            OutboxItem::Published { .. } | OutboxItem::Changed { .. } => MessageSource::Writes,
            OutboxItem::Expired { .. } => MessageSource::Expiry,
        }
    }

    fn messages(
        &self,
        events: KeyspaceEvents,
    ) -> Box<dyn Iterator<Item = ChannelMessage<'_>> + '_> {
        match self {
            OutboxItem::Published { channel, payload } => {
                Box::new(std::iter::once(ChannelMessage::new(&channel[..], payload)))
            }
            OutboxItem::Changed { database, key, event } => {
                Box::new(events.messages(*database, key, event))
            }
            OutboxItem::Expired { database, keys } => Box::new(
                keys.iter().flat_map(move |key| events.messages(*database, key, EXPIRED.1)),
            ),
        }
    }
}

/// It differs from node to node, so it must decide no write.
#[derive(Clone, Default)]
pub(super) struct Outbox {
    /// `None` if this node has no subscribers, so that messages cost nothing.
    subscribers: Option<Arc<Subscribers>>,
    /// The latest one first.
    items: ListSync<OutboxItem>,
    bytes: usize,
}

impl Outbox {
    pub(super) fn new(subscribers: &Arc<Subscribers>) -> Outbox {
        if subscribers.is_empty() {
            return Outbox::default();
        }
        Outbox { subscribers: Some(Arc::clone(subscribers)), ..Outbox::default() }
    }

    /// The events that a subscriber may wait for.
    pub(super) fn events(&self) -> KeyspaceEvents {
        self.subscribers.as_ref().map(|it| it.events).unwrap_or_default()
    }

    /// Returns the number of subscriptions at this node that get the message.
    pub(super) fn publish(&mut self, channel: &[u8], payload: &[u8]) -> usize {
        let Some(subscribers) = &self.subscribers else { return 0 };
        let receivers = subscribers.receivers(channel);
        self.add(OutboxItem::Published { channel: channel.into(), payload: payload.into() });
        receivers
    }

    pub(super) fn add(&mut self, item: OutboxItem) {
        if self.has_overflowed() {
            return;
        }

        let texts = match &item {
            OutboxItem::Published { channel, payload } => channel.len() + payload.len(),
            OutboxItem::Changed { key, .. } => key.len(),
            OutboxItem::Expired { .. } => 0,
        };
        self.bytes += OVERHEAD + texts;
        self.items.push_front_mut(item);
    }

    fn has_overflowed(&self) -> bool {
        self.bytes > OUTBOX_BYTES
    }

    pub(super) fn deliver(mut self) {
        let Some(subscribers) = &self.subscribers else { return };
        if self.has_overflowed() {
            return subscribers.close_all("too many messages came at once");
        }

        self.items.reverse_mut();
        let mut items = self.items.iter().peekable();
        let round = subscribers.begin_round();
        while let Some(source) = items.peek().map(|item| item.source()) {
            let alike = std::iter::from_fn(|| items.next_if(|item| item.source() == source));
            let messages = alike.flat_map(|item| item.messages(subscribers.events));
            subscribers.deliver(messages, source, round);
        }
    }
}
