//! Why a node has no connection to another one, or why a connection has ended.

use std::io;

use quorate_spec::NodeId;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::greeting::Objection;
use super::tls::TlsFault;
use super::wire_error::WireError;
use crate::peers::founding::FoundingId;
use crate::runtime::advice::OTHER_FOUNDING;

/// Why there is no connection, or why it has ended. A fault concerns only this one connection.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum Fault {
    /// The address cannot be reached.
    #[error("cannot reach {address}: {error}")]
    Unreachable {
        /// The address.
        address: String,
        /// The system's error.
        error: String,
    },
    /// The other node refused this one.
    #[error("the other node refused the connection: {0}")]
    Refused(Objection),
    /// This node refused the other one.
    #[error("this node refused the connection: {0}")]
    TurnedAway(Objection),
    /// The nodes belong to different foundings. `None` stands for a cluster that is older than release 18.
    #[error(
        "the other node belongs to {}, and this node to {}. {OTHER_FOUNDING}",
        FoundingId::describe(*.other), FoundingId::describe(*.own)
    )]
    OtherFounding {
        /// The founding of this node.
        own: Option<FoundingId>,
        /// The founding of the other node.
        other: Option<FoundingId>,
    },
    /// One node belongs to a cluster, and the other one is a founder of a cluster that has not begun.
    #[error(
        "{} belongs to the founding {founding}, and {} waits for a new cluster. Check \
         the path and the mount of the waiting node. If it is new, let it join on a new directory",
        if *.is_own { "this node" } else { "the other node" },
        if *.is_own { "the other node" } else { "this node" }
    )]
    OnlyOneFounded {
        /// The cluster that has begun.
        founding: FoundingId,
        /// Whether this node belongs to that cluster.
        is_own: bool,
    },
    /// This node could not save the other node's directory, so it refused the connection.
    #[error("refused the connection, because the other node's identity could not be saved: {0}")]
    NotNoted(String),
    /// The function of [`Builder::screen_peers`](crate::Builder::screen_peers) has given this reason.
    #[error("this node refused the connection: {0}")]
    Screened(String),
    /// The encrypted connection failed.
    #[error("{0}")]
    Tls(#[from] TlsFault),
    /// No node sends such bytes.
    #[error("{0}")]
    Wire(#[from] WireError),
    /// The node `from` sent a message in the name of another node, or to another node.
    #[error(
        "node {from} sent a message that claims to go from node {claimed} to node {to}: check which \
         program runs as node {from}"
    )]
    Impersonation {
        /// The node that the handshake identified.
        from: NodeId,
        /// The sender according to the message.
        claimed: NodeId,
        /// The receiver according to the message.
        to: NodeId,
    },
    /// The handshake took too long.
    #[error("the handshake took too long")]
    Slow,
    /// Too many connections had not finished their handshake, and this one was the first to go.
    #[error(
        "closed to make room for a newer connection, because too many have not finished their \
         handshake: find the program that connects to this port and sends nothing"
    )]
    Crowded,
    /// The other side was silent for too long.
    #[error("the other side did not respond for too long")]
    Silent,
    /// The other side closed the connection.
    #[error("the other side closed the connection")]
    Closed,
    /// A newer connection from the same node has replaced this one.
    #[error("a newer connection from the same node has replaced this one")]
    Replaced,
    /// The snapshot was refused.
    #[error("the receiver refused the snapshot: {0}")]
    Snapshot(#[from] SnapshotFault),
    /// This node cannot read its own snapshot.
    #[error("the snapshot cannot be sent: {0}")]
    Unreadable(String),
    /// A system error.
    #[error("the connection broke: {0}")]
    Broken(String),
}

/// Why a receiver refused a snapshot. The sender gets the reason.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error, Serialize, Deserialize)]
pub enum SnapshotFault {
    /// The snapshot is larger than the receiver accepts.
    #[error("it has {bytes} bytes, and the limit is {limit}: raise `max_snapshot` on every node")]
    TooLarge {
        /// The size of the snapshot.
        bytes: u64,
        /// The maximum size.
        limit: u64,
    },
    /// A chunk arrived damaged several times.
    #[error("one of its chunks arrived damaged several times. The sender tries again")]
    Checksum,
    /// The chunks do not have the announced lengths.
    #[error("its chunks do not have the announced lengths. The sender tries again")]
    WrongLength,
    /// The message names another snapshot.
    #[error("the message at its end names another snapshot. The sender tries again")]
    OtherSnapshot,
    /// The receiver already has as many snapshots as it can hold at a time.
    #[error(
        "the receiver has no room for another snapshot at the moment. The sender tries again soon"
    )]
    Busy,
    /// The receiver's disk is full or faulty.
    #[error("the receiver cannot store it: check whether its disk is full")]
    NotStored,
}

impl Fault {
    /// The fault behind a failed read or write.
    pub(crate) fn of_io(error: io::Error) -> Fault {
        if let Some(fault) = TlsFault::of_io(&error) {
            return Fault::Tls(fault);
        }
        match error.kind() {
            io::ErrorKind::UnexpectedEof
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionAborted
            | io::ErrorKind::BrokenPipe => Fault::Closed,
            _ => Fault::Broken(error.to_string()),
        }
    }

    /// Whether the two nodes have yet to meet, or still wait for a founder. Every pair of nodes begins like this.
    pub(crate) fn is_not_yet(&self) -> bool {
        matches!(self, Fault::Refused(it) | Fault::TurnedAway(it) if it.is_not_yet())
    }

    /// Whether an operator has to act. Other faults disappear by themselves.
    #[must_use]
    pub fn needs_attention(&self) -> bool {
        match self {
            Fault::Unreachable { .. }
            | Fault::Snapshot(SnapshotFault::Busy)
            | Fault::Slow
            | Fault::Silent
            | Fault::Closed
            | Fault::Replaced
            | Fault::Broken(_) => false,
            Fault::Refused(objection) | Fault::TurnedAway(objection) => !objection.is_not_yet(),
            Fault::NotNoted(_)
            | Fault::OtherFounding { .. }
            | Fault::OnlyOneFounded { .. }
            | Fault::Crowded
            | Fault::Screened(_)
            | Fault::Tls(_)
            | Fault::Wire(_)
            | Fault::Impersonation { .. }
            | Fault::Unreadable(_)
            | Fault::Snapshot(_) => true,
        }
    }
}
