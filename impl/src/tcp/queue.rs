//! A queue of packets or letters for one peer.

use std::collections::VecDeque;

use quorate_sync::AwaitedValue;
use tokio::sync::watch;

use super::limits::NetLimits;
use crate::transport::inbox::Weighed;

/// A bounded queue that never blocks. It drops what does not fit. It also drops everything while
/// there is no connection, because the data would be outdated later. The protocol repeats what
/// still matters.
#[derive(Debug)]
pub(crate) struct SendQueue<T> {
    waiting: AwaitedValue<SendBacklog<T>>,
    most: usize,
    most_bytes: usize,
}

#[derive(Debug)]
struct SendBacklog<T> {
    items: VecDeque<T>,
    bytes: usize,
    /// Dropped when the connection ends, which tells everyone who watches it. `None` while there is
    /// no connection.
    connection: Option<watch::Sender<()>>,
    dropped: u64,
}

/// The state of a queue at one moment.
pub(crate) struct QueueLevel {
    /// The number of waiting items.
    pub(crate) items: usize,
    /// The bytes of the waiting items.
    pub(crate) bytes: usize,
    /// The number of dropped items.
    pub(crate) dropped: u64,
}

impl<T: Weighed> SendQueue<T> {
    pub(crate) fn new(limits: &NetLimits) -> SendQueue<T> {
        let waiting =
            SendBacklog { items: VecDeque::new(), bytes: 0, connection: None, dropped: 0 };
        SendQueue {
            waiting: AwaitedValue::new(waiting),
            most: limits.queued_packets,
            most_bytes: limits.queued_bytes,
        }
    }

    /// Adds the item, or drops it. Returns whether the item may arrive.
    pub(crate) fn put(&self, item: T) -> bool {
        let bytes = item.bytes();
        self.waiting.change(|waiting| {
            // An item above the limit may wait alone. Otherwise it could never be sent.
            let fits = waiting.items.len() < self.most && waiting.bytes + bytes <= self.most_bytes;
            let has_room = fits || waiting.items.is_empty();
            if waiting.connection.is_none() || !has_room {
                waiting.dropped += 1;
                return false;
            }

            waiting.items.push_back(item);
            waiting.bytes += bytes;
            true
        })
    }

    /// Whether the queue is more than an eighth full. An eighth keeps the connection busy, and leaves
    /// room for heartbeats and votes.
    pub(crate) fn is_congested(&self) -> bool {
        let QueueLevel { items, bytes, .. } = self.counts();
        bytes > self.most_bytes / 8 || items > self.most / 8
    }

    /// Opens the queue until the returned value is dropped.
    pub(crate) fn open(&self) -> OpenQueue<'_, T> {
        self.waiting.quietly(|waiting| waiting.connection = Some(watch::Sender::new(())));
        OpenQueue(self)
    }

    /// Watches the current connection, whose end closes the returned channel. `None` if there is no
    /// connection.
    pub(crate) fn connection(&self) -> Option<watch::Receiver<()>> {
        self.waiting.quietly(|waiting| waiting.connection.as_ref().map(watch::Sender::subscribe))
    }

    /// Waits for items. Returns the first one, and as many more as fit into `bytes`.
    pub(crate) async fn take(&self, bytes: usize) -> Vec<T> {
        self.waiting.wait_for(|waiting| Some(waiting.take(bytes)).filter(|it| !it.is_empty())).await
    }

    pub(crate) fn counts(&self) -> QueueLevel {
        self.waiting.quietly(|waiting| QueueLevel {
            items: waiting.items.len(),
            bytes: waiting.bytes,
            dropped: waiting.dropped,
        })
    }
}

impl<T: Weighed> SendBacklog<T> {
    fn take(&mut self, bytes: usize) -> Vec<T> {
        let mut taken = Vec::new();
        let mut sum = 0;
        while let Some(item) = self.items.front() {
            let size = item.bytes();
            sum += size;
            if !taken.is_empty() && sum > bytes {
                break;
            }
            self.bytes -= size;
            taken.extend(self.items.pop_front());
        }
        taken
    }
}

/// Keeps the queue open.
pub(crate) struct OpenQueue<'a, T>(&'a SendQueue<T>);

impl<T> Drop for OpenQueue<'_, T> {
    fn drop(&mut self) {
        self.0.waiting.quietly(|waiting| {
            waiting.dropped += waiting.items.len() as u64;
            waiting.items.clear();
            waiting.bytes = 0;
            waiting.connection = None;
        });
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_spec::{Body, EntryId, Envelope, Index, Message, NodeId, Term};

    use super::*;
    use crate::storage::record::{Content, Record};
    use crate::transport::Packet;

    fn packet(term: u64, bytes: usize) -> Packet {
        let message = Message::new(Term(term), Body::TimeoutNow);
        let id = EntryId { term: Term(1), index: Index(1) };
        let content = Content::Command(Arc::from(vec![7; bytes]));
        let envelope = Envelope { from: NodeId(1), to: NodeId(2), message };
        Packet { envelope, records: vec![Record { id, content }], state: None }
    }

    fn queue(queued_packets: usize, queued_bytes: usize) -> SendQueue<Packet> {
        SendQueue::new(&NetLimits { queued_packets, queued_bytes, ..NetLimits::default() })
    }

    /// The number of waiting packets, and of dropped ones.
    fn counts(queue: &SendQueue<Packet>) -> (usize, u64) {
        let QueueLevel { items, dropped, .. } = queue.counts();
        (items, dropped)
    }

    fn terms(packets: &[Packet]) -> Vec<u64> {
        packets.iter().map(|packet| packet.envelope.message.term.0).collect()
    }

    #[tokio::test]
    async fn a_full_queue_drops_new_packets() {
        let queue = queue(3, 1 << 20);
        let _open = queue.open();
        for term in 1..=5 {
            assert_eq!(queue.put(packet(term, 1)), term <= 3);
        }
        assert_eq!(counts(&queue), (3, 2));
        assert_eq!(terms(&queue.take(usize::MAX).await), [1, 2, 3]);
    }

    #[tokio::test]
    async fn the_bytes_in_the_queue_are_bounded() {
        let queue = queue(100, 10_000);
        let _open = queue.open();
        queue.put(packet(1, 50_000));
        queue.put(packet(2, 1));
        assert_eq!(terms(&queue.take(1).await), [1]);
        for term in 3..=5 {
            assert_eq!(queue.put(packet(term, 4_000)), term <= 4);
        }
        assert_eq!(counts(&queue), (2, 2));
        assert_eq!(terms(&queue.take(1).await), [3], "a batch has a size, too");
    }

    #[test]
    fn without_a_connection_packets_are_dropped() {
        let queue = queue(100, 10_000);
        queue.put(packet(1, 1));
        let open = queue.open();
        queue.put(packet(2, 1));
        drop(open);
        assert_eq!(counts(&queue), (0, 2));
        let _open = queue.open();
        queue.put(packet(3, 1));
        assert_eq!(terms(&queue.waiting.quietly(|waiting| waiting.take(1))), [3]);
    }
}
