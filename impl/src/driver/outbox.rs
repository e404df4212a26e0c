//! Sends messages to the peers. Decides how many entries fit into a request, and holds each message
//! back until the write that it depends on is durable.

use std::cell::RefCell;
use std::sync::Arc;

use prometheus_client::metrics::counter::Counter;
use quorate_spec::{EntryId, Envelope, Gate, NodeId, Outgoing, Room, WriteId};

use crate::runtime::limits::{Limits, SizeLimit};
use crate::storage::Lookup;
use crate::storage::fetches::EntriesInMemory;
use crate::storage::record::Record;
use crate::storage::state::StateBytes;
use crate::transport::{Packet, Transport};

/// The room in one request, in entries and in bytes. One entry always fits, because a large one
/// could never be sent otherwise. An entry that is not in memory does not fit: until it is fetched
/// from disk, the peer gets only heartbeats. Nothing fits while the link to the peer is congested.
pub(crate) struct RequestRoom<'a> {
    in_memory: EntriesInMemory<'a>,
    limits: &'a Limits,
    transport: &'a dyn Transport,
    peer: NodeId,
    /// Finds the snapshot that replaces compacted entries, if the peer may get it now.
    snapshot: &'a dyn Fn() -> Option<StateBytes>,
    found: RefCell<RequestContents>,
}

/// What the protocol has asked for: the contents of the request, or what has to be fetched first.
#[derive(Default)]
pub(crate) struct RequestContents {
    pub(crate) records: Vec<Record>,
    pub(crate) state: Option<StateBytes>,
    /// The first entry that has to be fetched.
    pub(crate) want: Option<EntryId>,
}

impl RequestRoom<'_> {
    pub(crate) fn found(self) -> RequestContents {
        self.found.into_inner()
    }
}

impl Room for &RequestRoom<'_> {
    fn fits(&self, entries: &mut dyn Iterator<Item = EntryId>) -> u64 {
        if self.transport.is_congested(self.peer) {
            return 0;
        }

        let most = usize::try_from(self.limits.entries_per_request).unwrap_or(usize::MAX);
        let RequestContents { records, want, .. } = &mut *self.found.borrow_mut();
        let mut bytes = 0;
        for id in entries.take(most) {
            let record = match self.in_memory.read(id) {
                Lookup::Here(record) => record,
                Lookup::Away if records.is_empty() => {
                    *want = Some(id);
                    break;
                }
                Lookup::Away | Lookup::Gone => break,
            };

            bytes += record.len();
            if !records.is_empty() && bytes > self.limits.bytes_per_request {
                break;
            }
            records.push(record);
        }
        records.len() as u64
    }

    fn fits_snapshot(&self) -> bool {
        let mut found = self.found.borrow_mut();
        found.state = (self.snapshot)();
        found.state.is_some()
    }
}

pub(crate) struct PacketOutbox {
    id: NodeId,
    /// The packets that wait for a write. Each has its contents, because fetched data may be gone
    /// when the packet leaves.
    gate: Gate<Packet>,
    persisted: WriteId,
    /// The limit for packets that wait for a write. The node answers each heartbeat separately, so
    /// its replies would pile up behind a disk that hangs.
    most: SizeLimit,
    transport: Arc<dyn Transport>,
    /// Counts the dropped messages of the whole node.
    dropped: Counter,
}

impl PacketOutbox {
    pub(crate) fn new(
        id: NodeId,
        transport: Arc<dyn Transport>,
        most: SizeLimit,
        dropped: Counter,
    ) -> PacketOutbox {
        PacketOutbox {
            id,
            gate: Gate::default(),
            persisted: WriteId::NONE,
            most,
            transport,
            dropped,
        }
    }

    /// The room in the next request to this peer.
    pub(crate) fn room<'a>(
        &'a self,
        peer: NodeId,
        in_memory: EntriesInMemory<'a>,
        limits: &'a Limits,
        snapshot: &'a dyn Fn() -> Option<StateBytes>,
    ) -> RequestRoom<'a> {
        let transport = &*self.transport;
        RequestRoom { in_memory, limits, transport, peer, snapshot, found: RefCell::default() }
    }

    /// Sends the message with its contents, now or as soon as its write is durable. Drops it if too
    /// many are waiting. The protocol treats this as a lost packet.
    pub(crate) fn post(
        &mut self,
        Outgoing { needs, to, message }: Outgoing,
        records: Vec<Record>,
        state: Option<StateBytes>,
    ) {
        let packet = Packet { envelope: Envelope { from: self.id, to, message }, records, state };
        if needs > self.persisted && !self.has_room_for(&packet) {
            self.dropped.inc();
        } else if let Some(packet) = self.gate.pass(needs, packet) {
            self.transport.send(packet);
        }
    }

    /// One packet with contents always fits, because a large one could never be sent otherwise.
    fn has_room_for(&self, packet: &Packet) -> bool {
        if self.held() >= self.most.count {
            return false;
        }
        let length = packet.contents_len();
        if length == 0 {
            return true;
        }

        let held: usize = self.gate.held().map(|(_, held)| held.contents_len()).sum();
        held == 0 || held.saturating_add(length) <= self.most.bytes
    }

    /// Every write up to `id` is durable, so the messages that waited for them are sent.
    pub(crate) fn persisted(&mut self, id: WriteId) {
        self.persisted = self.persisted.max(id);
        for packet in self.gate.persisted(id) {
            self.transport.send(packet);
        }
    }

    /// Whether the transport knows this node.
    pub(crate) fn knows(&self, id: NodeId) -> bool {
        self.transport.knows(id)
    }

    /// See [`Transport::moved`].
    pub(crate) fn moved(&self, to: NodeId) -> u64 {
        self.transport.moved(to)
    }

    /// The number of messages that wait for a write.
    pub(crate) fn held(&self) -> usize {
        self.gate.held().count()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use quorate_spec::{Body, Entries, Index, Instant, Message, Term};

    use super::*;
    use crate::storage::record::Content;

    #[derive(Default)]
    struct Sent(Mutex<Vec<Packet>>);

    impl Transport for Sent {
        fn send(&self, packet: Packet) {
            self.0.lock().expect("no thread has panicked").push(packet);
        }

        fn knows(&self, _: NodeId) -> bool {
            true
        }
    }

    fn outbox(sent: &Arc<Sent>, (count, bytes): (usize, usize)) -> PacketOutbox {
        let transport = Arc::clone(sent) as Arc<dyn Transport>;
        PacketOutbox::new(NodeId(1), transport, SizeLimit { count, bytes }, Counter::default())
    }

    /// Posts the first entry, which has four bytes. The message waits for the first write.
    fn post_entry(outbox: &mut PacketOutbox, sent: u64) {
        let entries = Entries::of_term(Index(0), Term(1), 1);
        let body = Body::AppendEntries { prev: EntryId::ZERO, entries, leader_commit: Index(0) };
        let mut message = Message::new(Term(1), body);
        message.stamp.sent = Some(Instant(sent));
        let id = EntryId { term: Term(1), index: Index(1) };
        let record = Record { id, content: Content::Command(Arc::from([7; 4].as_slice())) };
        outbox.post(Outgoing { needs: WriteId(1), to: NodeId(2), message }, vec![record], None);
    }

    #[test]
    fn a_stalled_disk_holds_back_a_bounded_number_of_messages() {
        let sent = Arc::new(Sent::default());
        let mut outbox = outbox(&sent, (2, 16));
        (0..5).for_each(|sent| post_entry(&mut outbox, sent));
        assert_eq!((outbox.held(), outbox.dropped.get()), (2, 3));
        outbox.persisted(WriteId(1));
        post_entry(&mut outbox, 5);
        assert_eq!(sent.0.lock().expect("no thread has panicked").len(), 3, "there is room again");
    }

    #[test]
    fn the_bytes_of_held_messages_are_bounded() {
        let mut outbox = outbox(&Arc::default(), (10, 3));
        (0..2).for_each(|sent| post_entry(&mut outbox, sent));
        let body = Body::PreVote { last: EntryId::ZERO, round: Instant(1) };
        let reply =
            Outgoing { needs: WriteId(1), to: NodeId(2), message: Message::new(Term(1), body) };
        outbox.post(reply, Vec::new(), None);
        assert_eq!(
            (outbox.held(), outbox.dropped.get()),
            (2, 1),
            "4 bytes wait, and a message that has none"
        );
    }
}
