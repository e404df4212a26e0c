//! Defines how nodes exchange packets. Implement [`Transport`] to replace TCP.

pub mod conformance;
pub(crate) mod forward;
pub(crate) mod founding;
pub(crate) mod inbox;

use std::pin::Pin;
use std::sync::Arc;

use quorate_spec::{Body, Envelope, NodeId};
use tokio::sync::broadcast;

pub use self::inbox::{Inbox, InboxSender, Level, NotTaken, Weighed, inbox};
use crate::peers::AddressBook;
use crate::storage::record::{Payload, Record};
use crate::storage::state::StateBytes;
pub use crate::telemetry::traffic::{Moved, PeerTraffic, Traffic};

/// A protocol message, together with the entries or the snapshot that the message names.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Packet {
    /// The message.
    pub envelope: Envelope,
    /// The entries of an AppendEntries, in order. Empty for every other message.
    pub records: Vec<Record>,
    /// The snapshot of an InstallSnapshot. `None` for every other message.
    pub state: Option<StateBytes>,
}

impl Packet {
    /// The length of the commands, in bytes.
    pub(crate) fn contents_len(&self) -> usize {
        self.records.iter().map(Record::len).sum()
    }

    /// Whether the packet has exactly the contents that its message names. An incomplete packet is
    /// dropped, as if the network had lost it.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        let body = &self.envelope.message.body;
        let found = self.records.iter().map(|record| record.id);
        // A hostile message may name any number of entries. The comparison ends after the entries
        // that are really there.
        let has_records = match body {
            Body::AppendEntries { prev, entries, .. } => entries.ids(prev.index).eq(found),
            _ => self.records.is_empty(),
        };
        has_records && self.state.is_some() == body.snapshot().is_some()
    }
}

/// Connects a node to the other nodes.
pub struct Wire {
    /// Sends packets and letters.
    pub transport: Arc<dyn Transport>,
    /// Receives packets.
    pub packets: Inbox<Packet>,
    /// Receives letters, with their senders. Without it, only the leader accepts proposals, and lease reads ask a quorum.
    pub letters: Option<Inbox<(NodeId, Payload)>>,
}

/// Ends when a connection breaks.
pub type Disconnection = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Sends packets and letters to the other nodes. A *letter* carries a proposal that a follower
/// forwards to the leader, a question of its program, or an answer.
///
/// Packets from one node to another must arrive in the order of sending, or not at all. No packet
/// may arrive twice, changed, or at another node. A packet with a snapshot may arrive later than
/// others: it is long, and nothing should wait behind it.
///
/// Only the built-in transport refuses an old copy, and compares the session limits of peers. With your own, a new node
/// needs [`Builder::create_directory`](crate::Builder::create_directory). `docs/embed/transport.md` lists your duties.
///
/// [`conformance`] checks a transport of your own.
pub trait Transport: Send + Sync + 'static {
    /// Sends the packet to `packet.envelope.to`, or drops it. This method never waits. The protocol
    /// repeats lost messages.
    ///
    /// Until a follower answers, the leader repeats its first request with every heartbeat. If your
    /// transport queues packets, implement [`is_congested`](Self::is_congested).
    fn send(&self, packet: Packet);

    /// Whether the transport knows an address or a channel for this node. A membership change that
    /// adds an unknown node is refused, because the leader could not replicate to it.
    fn knows(&self, id: NodeId) -> bool;

    /// Whether the link to this node is congested. The leader then sends only heartbeats, and asks
    /// again after its next step. This method never waits. The default returns `false`.
    fn is_congested(&self, to: NodeId) -> bool {
        let _ = to;
        false
    }

    /// The number of snapshot bytes that were sent to this node so far, or that it already had. As
    /// long as this number grows, the leader waits for the snapshot to arrive, however slow the
    /// network is. Otherwise the leader gives the transfer up after a while, and sends the snapshot
    /// again.
    ///
    /// If a transport always returns 0, every transfer has the same time to arrive.
    fn moved(&self, to: NodeId) -> u64 {
        let _ = to;
        0
    }

    /// Sends a letter, in a format that only Quorate reads. Returns `false` if the letter certainly
    /// will not arrive, as the default does. This method never waits, and it may lose letters. **It
    /// must never deliver a letter twice**, because that would apply a command twice. An answer may
    /// be long, so letters must not delay packets, which include heartbeats.
    fn send_letter(&self, to: NodeId, letter: Payload) -> bool {
        let _ = (to, letter);
        false
    }

    /// Watches the connections that carry letters to this node and back. Returns `None` if one of
    /// them is missing, because an answer could not arrive. The returned future ends when one of
    /// them breaks, because letters may be lost then.
    ///
    /// The default never ends. A client whose letter was lost then waits for the timeout.
    fn watch_connection(&self, with: NodeId) -> Option<Disconnection> {
        let _ = with;
        Some(Box::pin(std::future::pending()))
    }

    /// Names each peer whose process is gone, after its last packet is in the inbox. If that peer leads, this
    /// node campaigns without waiting for the election timeout. The node calls this once, at its start.
    ///
    /// A false report loses no data, and cuts no lease short. It causes an election only if a majority gets it.
    /// So report a process that is known to be gone, and no peer that is only silent. The default reports nothing.
    fn lost_peers(&self) -> Option<broadcast::Receiver<NodeId>> {
        None
    }

    /// The queues and transfers of each peer, for the metrics. The default reports nothing.
    fn traffic(&self) -> Traffic {
        Traffic::default()
    }

    /// When this node's certificate expires, for the metrics. The default reports nothing.
    fn certificate_expires(&self) -> Option<std::time::SystemTime> {
        None
    }

    /// What the built-in transport knows of the peers.
    #[doc(hidden)]
    fn address_book(&self) -> Option<AddressBook> {
        None
    }
}

#[cfg(test)]
mod tests {
    use quorate_spec::{Entries, EntryId, Index, Message, Term};

    use super::*;
    use crate::storage::record::Content;

    fn record(term: u64, index: u64) -> Record {
        let id = EntryId { term: Term(term), index: Index(index) };
        Record { id, content: Content::Command(Arc::from([1].as_slice())) }
    }

    fn append(records: Vec<Record>) -> Packet {
        let prev = EntryId { term: Term(1), index: Index(3) };
        let entries = Entries::of_term(prev.index, Term(2), 2);
        let body = Body::AppendEntries { prev, entries, leader_commit: Index(3) };
        let message = Message::new(Term(2), body);
        Packet {
            envelope: Envelope { from: NodeId(1), to: NodeId(2), message },
            records,
            state: None,
        }
    }

    #[test]
    fn a_packet_is_incomplete_if_its_records_do_not_match_its_entries() {
        assert!(append(vec![record(2, 4), record(2, 5)]).is_complete());
        assert!(!append(vec![record(2, 4)]).is_complete());
        assert!(!append(vec![record(1, 4), record(2, 5)]).is_complete());
        assert!(!append(vec![record(2, 4), record(2, 5), record(2, 6)]).is_complete());
    }

    #[test]
    fn an_impossible_number_of_entries_is_rejected_at_once() {
        let mut packet = append(vec![record(2, 4)]);
        if let Body::AppendEntries { prev, entries, .. } = &mut packet.envelope.message.body {
            *entries = Entries::of_term(prev.index, Term(2), u64::MAX);
        }
        assert!(!packet.is_complete());
    }
}
