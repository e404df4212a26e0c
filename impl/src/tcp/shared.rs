//! The state that all tasks of one transport share.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard};

use quorate_spec::NodeId;
use quorate_sync::Seats;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Semaphore, broadcast};

use super::failures::{Channel, Failures};
use super::fault::Fault;
use super::frame_budget::FrameBudget;
use super::greeting::{Greeting, Purpose};
use super::identity::Identity;
use super::limits::NetLimits;
use super::log_limit::LogLimit;
use super::peer::Peer;
use super::screen::PeerScreen;
use super::snapshot::{Receiving, TransferPermits};
use super::status::Heard;
use super::tls::Security;
use crate::peers::addresses::Addresses;
use crate::peers::{AddressBook, Register};
use crate::runtime::lock::{PlainLock, PlainNumber, lock};
use crate::storage::ChunkStore;
use crate::storage::record::Payload;
use crate::transport::Packet;
use crate::transport::inbox::InboxSender;

/// A connection, encrypted or not.
pub(crate) trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// See [`Duplex`].
pub(crate) type Stream = Box<dyn Duplex>;

/// The state that all tasks of one transport share.
pub(crate) struct TransportState {
    pub(crate) me: Identity,
    pub(crate) listening: SocketAddr,
    pub(crate) security: Security,
    pub(crate) screen: PeerScreen,
    pub(crate) limits: NetLimits,
    pub(crate) addresses: Addresses,
    pub(crate) book: AddressBook,
    pub(crate) register: Register,
    /// A single permit: only one task writes to the register at a time.
    pub(crate) noting: Arc<Semaphore>,
    pub(crate) inbox: InboxSender<Packet>,
    pub(crate) letters: InboxSender<(NodeId, Payload)>,
    /// Names each peer whose process is gone.
    pub(crate) lost_peers: broadcast::Sender<NodeId>,
    pub(crate) frame_budget: FrameBudget,
    pub(crate) seats: Seats<(NodeId, Purpose)>,
    pub(crate) chunks: ChunkStore,
    pub(crate) transfers: TransferPermits,
    pub(crate) receiving: Receiving,
    pub(crate) peers: PlainLock<BTreeMap<NodeId, Arc<Peer>>>,
    pub(crate) visits: Visits,
    pub(crate) failures: Failures,
    /// Places for connections from nodes whose address is unknown.
    pub(crate) strangers: Arc<Semaphore>,
    /// Limits the warnings that anyone can cause.
    pub(crate) log_limit: LogLimit,
}

impl TransportState {
    /// This node's side of a handshake.
    pub(crate) fn greeting(&self, to: NodeId, purpose: Purpose) -> Greeting {
        Greeting::new(&self.me, to, purpose)
    }

    pub(crate) fn channel_to(&self, receiver: NodeId, purpose: Purpose) -> Channel {
        Channel { sender: self.me.id, receiver, purpose }
    }

    pub(crate) fn channel_from(&self, sender: NodeId, purpose: Purpose) -> Channel {
        Channel { sender, receiver: self.me.id, purpose }
    }

    pub(crate) fn peers(&self) -> MutexGuard<'_, BTreeMap<NodeId, Arc<Peer>>> {
        lock(&self.peers)
    }

    pub(crate) fn peer(&self, id: NodeId) -> Option<Arc<Peer>> {
        self.peers().get(&id).cloned()
    }

    /// Whether a peer was reached at this address.
    pub(crate) fn is_peer_at(&self, address: IpAddr) -> bool {
        self.peers().values().any(|peer| peer.is_at(address))
    }

    /// Whether a warning about this node's connection may be logged. If so, returns how many lines
    /// were suppressed. Nodes whose address is known have no limit.
    pub(crate) fn may_log(&self, id: NodeId) -> Option<u64> {
        if self.book.is_named(id) { Some(0) } else { self.log_limit.admit() }
    }
}

/// The nodes that have connected to this one, and the refused connections.
#[derive(Default)]
pub(crate) struct Visits {
    heard: PlainLock<BTreeMap<NodeId, Heard>>,
    /// The snapshot bytes of known nodes whose connection for packets has not opened yet.
    early_bytes: PlainLock<BTreeMap<NodeId, u64>>,
    turned_away: PlainNumber,
    last_turned_away: PlainLock<Option<(SocketAddr, Fault)>>,
}

impl Visits {
    /// The node has connected to send packets. Returns whether another process had connected last.
    pub(crate) fn began(&self, greeting: &Greeting, from: SocketAddr) -> bool {
        let Identity { id, incarnation, .. } = greeting.sender;
        let mut heard = lock(&self.heard);
        let snapshot_bytes = lock(&self.early_bytes).remove(&id).unwrap_or(0);
        let new = Heard { incarnation, from, packets: 0, snapshot_bytes, ended: None };
        let heard = heard.entry(id).or_insert(new);

        let last = heard.incarnation;
        *heard = Heard { incarnation, from, ended: None, ..heard.clone() };
        last != incarnation
    }

    /// A packet has arrived from the node.
    pub(crate) fn came(&self, id: NodeId) {
        if let Some(heard) = lock(&self.heard).get_mut(&id) {
            heard.packets += 1;
        }
    }

    /// A part of a snapshot has arrived from the node, on a connection of its own.
    pub(crate) fn snapshot_came(&self, id: NodeId, bytes: usize, is_known: bool) {
        match lock(&self.heard).get_mut(&id) {
            Some(heard) => heard.snapshot_bytes += bytes as u64,
            None if is_known => *lock(&self.early_bytes).entry(id).or_default() += bytes as u64,
            None => {}
        }
    }

    /// The node's connection for packets has ended. Nothing is stored about strangers, because
    /// there may be many.
    pub(crate) fn ended(&self, id: NodeId, fault: Fault, is_known: bool) {
        let mut heard = lock(&self.heard);
        match heard.get_mut(&id) {
            Some(heard) if is_known => heard.ended = Some(fault),
            _ => drop(heard.remove(&id)),
        }
    }

    /// A connection was refused. Returns whether the reason or the other machine differs from the
    /// previous refusal.
    pub(crate) fn turned_away(&self, from: SocketAddr, fault: Fault) -> bool {
        self.turned_away.fetch_add(1, Ordering::Relaxed);
        let mut last = lock(&self.last_turned_away);
        let is_repeat = last.as_ref().is_some_and(|(last_from, last_fault)| {
            last_from.ip() == from.ip() && *last_fault == fault
        });
        *last = Some((from, fault));
        !is_repeat
    }

    pub(crate) fn heard(&self) -> BTreeMap<NodeId, Heard> {
        lock(&self.heard).clone()
    }

    pub(crate) fn refusals(&self) -> (u64, Option<(SocketAddr, Fault)>) {
        (self.turned_away.load(Ordering::Relaxed), lock(&self.last_turned_away).clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tcp::ClusterId;
    use crate::tcp::identity::Incarnation;

    #[test]
    fn snapshot_bytes_before_the_connection_for_packets_count_unless_a_stranger_sent_them() {
        let (cluster, id) = (ClusterId::new("test").expect("the name is valid"), NodeId(1));
        let sender =
            Identity { cluster, id, incarnation: Incarnation(1), directory: None, founders: None };
        for (is_known, counted) in [(true, 12), (false, 7)] {
            let visits = Visits::default();
            visits.snapshot_came(id, 5, is_known);
            let greeting = Greeting::new(&sender, NodeId(2), Purpose::Messages);
            visits.began(&greeting, ([127, 0, 0, 1], 1).into());
            visits.snapshot_came(id, 7, is_known);
            assert_eq!(visits.heard()[&id].snapshot_bytes, counted);
        }
    }
}
