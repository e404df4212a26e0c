//! Collects the messages of the entries that are being applied. The outbox is part of the data, so a
//! transaction or script that changes nothing also publishes nothing. No snapshot holds it.

use std::sync::Arc;

use rpds::ListSync;

use super::keyspace_events::KeyspaceEvents;
use super::subscribers::Subscribers;

/// The most bytes in the outbox. Past them, all subscribers lose their connections.
const OUTBOX_BYTES: usize = 128 << 20;
/// What a message counts as, beside its channel and its payload.
const OVERHEAD: usize = 128;

pub(crate) struct ChannelMessage {
    pub(crate) channel: Box<[u8]>,
    pub(crate) payload: Box<[u8]>,
}

impl ChannelMessage {
    pub(super) fn new(channel: &[u8], payload: &[u8]) -> Arc<ChannelMessage> {
        Arc::new(ChannelMessage { channel: channel.into(), payload: payload.into() })
    }

    pub(super) fn weight(&self) -> usize {
        OVERHEAD + self.channel.len() + self.payload.len()
    }
}

/// It differs from node to node, so it must decide no write.
#[derive(Clone, Default)]
pub(super) struct Outbox {
    /// `None` if this node has no subscribers, so that messages cost nothing.
    subscribers: Option<Arc<Subscribers>>,
    /// The latest one first.
    messages: ListSync<Arc<ChannelMessage>>,
    bytes: usize,
}

impl Outbox {
    pub(super) fn new(subscribers: &Arc<Subscribers>) -> Outbox {
        let subscribers = (!subscribers.is_empty()).then(|| Arc::clone(subscribers));
        Outbox { subscribers, ..Outbox::default() }
    }

    /// The events that a subscriber may wait for.
    pub(super) fn events(&self) -> KeyspaceEvents {
        self.subscribers.as_ref().map(|it| it.events).unwrap_or_default()
    }

    /// Returns the number of subscriptions at this node that get the message.
    pub(super) fn publish(&mut self, channel: &[u8], payload: &[u8]) -> usize {
        let receivers = self.subscribers.as_ref().map(|it| it.receivers(channel));
        if receivers.is_some() {
            self.add(channel, payload);
        }
        receivers.unwrap_or(0)
    }

    pub(super) fn add(&mut self, channel: &[u8], payload: &[u8]) {
        if !self.has_overflowed() {
            let message = ChannelMessage::new(channel, payload);
            self.bytes += message.weight();
            self.messages.push_front_mut(message);
        }
    }

    pub(super) fn has_overflowed(&self) -> bool {
        self.bytes > OUTBOX_BYTES
    }

    pub(super) fn deliver(mut self) {
        let Some(subscribers) = &self.subscribers else { return };
        if self.has_overflowed() {
            return subscribers.close_all("too many messages came at once");
        }
        self.messages.reverse_mut();
        self.messages.iter().for_each(|message| subscribers.deliver(message));
    }
}
