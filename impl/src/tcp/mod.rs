//! Connects nodes over TCP, with or without TLS.
//!
//! ```text
//!  Driver ─ send ─▶ Peer ─▶ queue ─▶ a connection to the peer: packets in order, and pings   ──▶
//!                     ├───▶ queue ─▶ a connection for forwarded commands and their answers   ──▶
//!                     └───▶ slot ──▶ another one while there is a snapshot: chunks           ──▶
//!  Driver ◀─ inbox ◀─ connections that other nodes opened, after their handshake             ◀──
//! ```
//!
//! The protocol relies on the promises of [`Transport`](crate::transport::Transport), which [`conformance`](crate::transport::conformance)
//! checks. The packets from one node to another arrive in order or not at all, and no packet
//! arrives twice, changed, or at another node. `send` never waits. The rest helps operators:
//!
//! * **Identity.** Each connection begins with a handshake. It contains the cluster, the sender,
//!   the sender's current life, and the expected receiver. A mismatch is refused with a reason,
//!   which both sides log and show in [`TransportStatus`]. With [`Security::Tls`], both sides prove
//!   their identity by certificates. With [`Security::Open`] nothing is proven, and the node logs a
//!   warning when it starts.
//! * **One id, one disk.** The handshake also names the sender's data directory. Each node saves
//!   with which directory it first met an id, and refuses the id with any other directory. A server
//!   whose disk was emptied has forgotten its votes. See [`Register`](crate::disk::Register).
//! * **A new cluster begins once all founders have confirmed each other.** Until then the handshake
//!   refuses every connection, and the log names the missing founders.
//! * **One directory, one cluster.** The handshake shows each side's [`FoundingId`](crate::FoundingId), and refuses another one.
//! * **Addresses.** After the handshake, a node names its own address and the addresses of its members. So
//!   a node can answer every node that it can hear, and finds a member that has moved.
//! * **Hostile bytes** only end the connection on which they arrive. Memory grows with the received
//!   bytes, never with the length that a header claims.
//! * **Snapshots** are sent in chunks on a connection of their own, at a limited rate. After an
//!   interruption, the transfer continues where it stopped.
//! * **Network failures** are detected by pings and pongs. If the other side is silent, the node
//!   opens a new connection. A failure that lasts or repeats becomes a warning and a [`LinkTrouble`].

mod anchors;
mod backoff;
pub mod codec;
mod credentials;
mod dialer;
mod expiry;
mod failures;
mod fault;
mod founding;
pub(crate) mod frame;
mod frame_budget;
pub(crate) mod greeting;
mod half_open;
mod identity;
mod incoming;
mod introductions;
mod limits;
mod link;
mod log_limit;
mod operator;
mod peer;
mod peer_process;
pub(crate) mod peer_verification;
pub mod pem;
mod pem_blocks;
mod queue;
mod revocation;
#[cfg(test)]
mod samples;
pub(crate) mod screen;
mod shared;
mod signed;
mod snapshot;
mod status;
pub mod tls;
mod transport;
mod trouble;
mod trust;
mod trusted_stream;
mod verifier;
mod wire_error;

pub use crate::peers::addresses::Addresses;
pub use fault::{Fault, SnapshotFault};
pub use founding::InitError;
pub use greeting::Objection;
pub use identity::{BadClusterId, ClusterId, Identity, Incarnation, NoRandomness};
pub use limits::NetLimits;
pub use operator::operator_name;
pub use status::{Heard, LinkState, PeerStatus, SnapshotTransfer, TransportStatus};
pub use tls::{Security, Tls, TlsError, TlsFault};
pub use transport::{Arrivals, TcpOptions, TcpTransport, TransportError};
pub use trouble::{LinkTrouble, TroubleKind};
pub use wire_error::WireError;
