//! The status of a transport, for operators.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use quorate_spec::{EntryId, NodeId};

use super::fault::Fault;
use super::identity::{Identity, Incarnation};
use crate::telemetry::traffic::Moved;

/// The status of a transport at one moment.
#[derive(Clone, Debug)]
pub struct TransportStatus {
    /// This node's identity.
    pub identity: Identity,
    /// The address on which this node listens.
    pub listening: SocketAddr,
    /// Whether connections are encrypted, with certificates on both sides.
    pub encrypted: bool,
    /// The connections to all nodes whose address is known.
    pub peers: BTreeMap<NodeId, PeerStatus>,
    /// What has arrived from other nodes. Contains every node that is connected, and every earlier
    /// one whose address is known.
    pub heard: BTreeMap<NodeId, Heard>,
    /// Received packets that wait for the node.
    pub inbox: usize,
    /// The bytes of these packets.
    pub inbox_bytes: usize,
    /// The founders for which this node waits. While there are any, the new cluster has not
    /// begun for this node. `peers` says why each of them is missing.
    pub missing_founders: BTreeSet<NodeId>,
    /// Whether the node has begun with [`Begin::Wait`](crate::Begin::Wait), and no cluster was founded yet.
    pub waits_for_init: bool,
    /// The snapshots that are being received, by sender.
    pub receiving: BTreeMap<NodeId, Moved>,
    /// How many connections were refused in the handshake. Nodes that were [not met
    /// yet](super::Objection::NotMet) or wait for founders are not counted.
    pub turned_away: u64,
    /// The last refused connection, and the reason.
    pub last_turned_away: Option<(SocketAddr, Fault)>,
}

/// The connection to a node.
#[derive(Clone, Debug)]
pub struct PeerStatus {
    /// The node's address.
    pub address: String,
    /// The state of the connection for packets.
    pub link: LinkState,
    /// The number of packets and letters that were sent.
    pub sent: u64,
    /// The number of packets and letters that were dropped. There was no connection, they did not
    /// fit into the queue, or the connection broke.
    pub dropped: u64,
    /// Packets and letters that wait to be sent.
    pub queued: usize,
    /// The bytes of these packets and letters.
    pub queued_bytes: usize,
    /// The snapshot that is being sent.
    pub snapshot: Option<SnapshotTransfer>,
    /// The number of snapshot bytes that were sent.
    pub snapshot_bytes: u64,
}

/// The state of a connection that this node opens.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LinkState {
    /// There has been no connection yet.
    Connecting,
    /// The connection is open, to this life of the node.
    Connected(Incarnation),
    /// There is no connection, for this reason. The node tries again by itself.
    Down(Fault),
}

/// The transfer of a snapshot.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SnapshotTransfer {
    /// The last entry that the snapshot covers.
    pub last: EntryId,
    /// The bytes that the receiver has or that are on their way.
    pub bytes: u64,
    /// The size of the snapshot in bytes.
    pub of: u64,
    /// Why the last attempt ended, if one did.
    pub interrupted: Option<Fault>,
}

/// What has arrived from a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Heard {
    /// The life of the node that connected last.
    pub incarnation: Incarnation,
    /// The address from which the node connected.
    pub from: SocketAddr,
    /// The number of packets from the node, over all its connections.
    pub packets: u64,
    /// The number of snapshot bytes from the node, over all its connections.
    pub snapshot_bytes: u64,
    /// Why the connection for packets has ended. `None` while it is open.
    pub ended: Option<Fault>,
}
