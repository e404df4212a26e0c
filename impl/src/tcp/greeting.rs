//! The handshake: each side sends 114 bytes, the caller first. Its format will never change after
//! the first release. So any two versions can tell each other why they refuse to talk.
//!
//! ```text
//!  0            8        9       10      11       12        14    22           30         38
//!  "QUORATE\n"  verdict  oldest  newest  purpose  founders  from  incarnation  directory  to
//!
//!  46      47       110
//!  length  cluster  crc32c
//! ```
//! The incarnation is a new random number at each start of the process. The directory's number
//! stays the same for as long as the id exists: see [`Register`](crate::disk::Register). It is zero
//! if the node has no directory. `founders` is a fingerprint of the list of founders and of the state with
//! which the node was first started. It is zero for a node that joined.
//!
//! From version 6 on, the first answer only agrees on the version. Each side then shows its cluster (`founding.rs`),
//! and the callee answers again.

use std::num::NonZeroU16;

use quorate_spec::NodeId;
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::codec::{NEWEST_VERSION, OLDEST_VERSION};
use super::fault::Fault;
use super::identity::{ClusterId, Identity, Incarnation};
use super::wire_error::WireError;
use crate::disk::DirectoryId;
use crate::runtime::advice::RECOVER;

/// The first bytes of a greeting.
pub(crate) const MAGIC: [u8; 8] = *b"QUORATE\n";
/// The length of a greeting in bytes.
pub(crate) const LENGTH: usize = 114;
const CLUSTER: usize = 47;
const CHECKSUM: usize = LENGTH - 4;

/// Why a node refuses another one. The other node gets the reason.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Error)]
pub enum Objection {
    /// The nodes belong to different clusters.
    #[error("the nodes belong to different clusters: check the cluster names and the addresses")]
    ForeignCluster,
    /// The address leads to another node than expected.
    #[error(
        "another node than expected listens at this address: correct the address on the node that \
         connects"
    )]
    WrongNode,
    /// Both nodes have the same id, or the refusing node is connected to another process under the caller's id.
    #[error(
        "two nodes have the same id: check their ids and addresses. Stop the one that was started by \
         mistake, and keep both directories"
    )]
    SameNode,
    /// The nodes have no version of the protocol in common.
    #[error(
        "the nodes run versions of Quorate that cannot talk to each other: run one version on all nodes"
    )]
    Version,
    /// The authority has signed the certificate, but for another node.
    #[error(
        "the certificate belongs to another node than the one that connects: give each node its own \
         certificate"
    )]
    Certificate,
    /// The connection is not encrypted, and this node requires encryption.
    #[error(
        "the refusing node requires TLS, and the other one does not use it: use TLS on all nodes \
         or on none"
    )]
    NeedsTls,
    /// The connection is encrypted, and this node does not use encryption.
    #[error(
        "the refusing node does not use TLS, and the other one does: use TLS on all nodes or on \
         none"
    )]
    IsOpen,
    /// The node has another directory than before. If another server has taken its id by mistake,
    /// see [`forget`](crate::disk::forget).
    #[error(
        "this id was used with another data directory before. Either side may have the right data, so \
         keep all directories, and first check the mount and the path at every node. Before you correct \
         them, back up any writes made on wrong directories. If the refused node has really lost its \
         disk, add the server again under a new id, but only while a majority runs with the right data. \
         {RECOVER}"
    )]
    OtherDirectory,
    /// This node could not save the other node's directory.
    #[error(
        "the refusing node could not save the identity of the other one: check the disk of the refusing \
         node"
    )]
    NotNoted,
    /// The node's address is unknown, and there are already too many such nodes.
    #[error(
        "the refusing node has no address for the other one, and already accepts too many such nodes: \
         add the address on the refusing node"
    )]
    Stranger,
    /// This node knows the other one's address, but has not reached it there yet.
    #[error(
        "the refusing node has not reached the other one at its address yet, and needs this to verify \
         it. Both nodes keep trying. If this lasts, check that address on the refusing node"
    )]
    NotMet,
    /// The nodes were first started with different lists of founders, or with different states.
    #[error(
        "the nodes were first started with different lists of founders or with different data, or one \
         of them was started to join. Check the mounts and the paths, and keep all directories. A \
         node that has stored writes stays on its directory. If a node was started wrongly and has \
         never stored a write, give it a new directory on the same volume. Let it join a cluster that \
         has begun (`--join`, then `quorate members add`), or else start it like the other founders"
    )]
    OtherFounders,
    /// The new cluster has not begun yet.
    #[error(
        "the new cluster has not begun, because a founder has not reached all others, or because all wait \
         for `init`. If a node should have data, check its mount. If this lasts, the log of each node \
         names the founders that it misses"
    )]
    Founding,
    /// The nodes belong to different foundings. Both sides report this as [`Fault::OtherFounding`], with the two ids.
    #[error("the nodes belong to different foundings of clusters with one name")]
    OtherFounding,
    /// The other node has a reason that this version does not know.
    #[error(
        "the refusing node runs a later version, and this one does not know its reason: read the log of \
         the refusing node"
    )]
    Unknown = 254,
}

impl Objection {
    pub(crate) const ALL: [Objection; 14] = [
        Objection::ForeignCluster,
        Objection::WrongNode,
        Objection::SameNode,
        Objection::Version,
        Objection::Certificate,
        Objection::NeedsTls,
        Objection::IsOpen,
        Objection::OtherDirectory,
        Objection::NotNoted,
        Objection::Stranger,
        Objection::NotMet,
        Objection::OtherFounders,
        Objection::Founding,
        Objection::OtherFounding,
    ];

    /// Whether the other node only has to try again later. This objection disappears by itself.
    pub(crate) fn is_not_yet(self) -> bool {
        matches!(self, Objection::NotMet | Objection::Founding)
    }

    fn code(self) -> u8 {
        self as u8 + 1
    }

    /// `None` for zero, with which the other node accepts.
    fn of_code(code: u8) -> Option<Objection> {
        if code == 0 {
            return None;
        }
        let known = Objection::ALL.into_iter().find(|objection| objection.code() == code);
        Some(known.unwrap_or(Objection::Unknown))
    }
}

/// The purpose of a connection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Purpose {
    /// Packets.
    Messages,
    /// Snapshots, which would delay the packets.
    Snapshot,
    /// Letters, which would delay the packets.
    Letters,
    /// A purpose that only later versions know.
    Unknown = 255,
}

/// One side's message in the handshake.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Greeting {
    /// Why the sender refuses the connection. `None` if it accepts, and in the first message.
    pub(crate) verdict: Option<Objection>,
    /// The oldest and the newest version that the sender supports.
    pub(crate) versions: (u8, u8),
    pub(crate) purpose: Purpose,
    pub(crate) sender: Identity,
    /// The node that the sender expects at the other side.
    pub(crate) to: NodeId,
}

impl Greeting {
    pub(crate) fn new(sender: &Identity, to: NodeId, purpose: Purpose) -> Greeting {
        let versions = (OLDEST_VERSION, NEWEST_VERSION);
        Greeting { verdict: None, versions, purpose, sender: sender.clone(), to }
    }

    /// Checks a greeting that the node `me` has received. Returns the newest version that both
    /// nodes support.
    pub(crate) fn judge(&self, me: &Identity) -> Result<u8, Objection> {
        if self.sender.cluster != me.cluster {
            return Err(Objection::ForeignCluster);
        }
        if self.to != me.id {
            return Err(Objection::WrongNode);
        }
        if self.sender.id == me.id {
            return Err(Objection::SameNode);
        }

        let oldest = self.versions.0.max(OLDEST_VERSION);
        let newest = self.versions.1.min(NEWEST_VERSION);
        if oldest > newest || self.purpose == Purpose::Unknown {
            return Err(Objection::Version);
        }
        Ok(newest)
    }

    pub(crate) fn encode(&self) -> [u8; LENGTH] {
        let mut bytes = [0; LENGTH];
        bytes[..8].copy_from_slice(&MAGIC);
        bytes[8] = self.verdict.map_or(0, Objection::code);
        (bytes[9], bytes[10]) = self.versions;
        bytes[11] = self.purpose as u8;

        let founders = self.sender.founders.map_or(0, NonZeroU16::get);
        bytes[12..14].copy_from_slice(&founders.to_le_bytes());
        bytes[14..22].copy_from_slice(&self.sender.id.0.to_le_bytes());
        bytes[22..30].copy_from_slice(&self.sender.incarnation.0.to_le_bytes());
        let directory = DirectoryId::number(self.sender.directory);
        bytes[30..38].copy_from_slice(&directory.to_le_bytes());
        bytes[38..46].copy_from_slice(&self.to.0.to_le_bytes());

        let cluster = self.sender.cluster.as_str().as_bytes();
        bytes[46] = u8::try_from(cluster.len()).expect("a cluster's name has at most 63 bytes");
        bytes[CLUSTER..CLUSTER + cluster.len()].copy_from_slice(cluster);

        let checksum = crc32c::crc32c(&bytes[..CHECKSUM]);
        bytes[CHECKSUM..].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }

    pub(crate) fn decode(bytes: &[u8; LENGTH]) -> Result<Greeting, WireError> {
        if !bytes.starts_with(&MAGIC) {
            return Err(WireError::Magic);
        }
        let checksum = bytes.last_chunk().expect("a greeting is longer than its checksum");
        if crc32c::crc32c(&bytes[..CHECKSUM]) != u32::from_le_bytes(*checksum) {
            return Err(WireError::Checksum);
        }

        // Later versions may have more reasons and purposes. They still get an answer.
        let verdict = Objection::of_code(bytes[8]);
        let purpose = match bytes[11] {
            0 => Purpose::Messages,
            1 => Purpose::Snapshot,
            2 => Purpose::Letters,
            _ => Purpose::Unknown,
        };

        let sender = Identity {
            cluster: cluster_in(bytes).ok_or(WireError::Malformed)?,
            id: NodeId(number_at(bytes, 14)),
            incarnation: Incarnation(number_at(bytes, 22)),
            directory: DirectoryId::new(number_at(bytes, 30)),
            founders: NonZeroU16::new(u16::from_le_bytes([bytes[12], bytes[13]])),
        };
        let versions = (bytes[9], bytes[10]);
        Ok(Greeting { verdict, versions, purpose, sender, to: NodeId(number_at(bytes, 38)) })
    }

    pub(crate) async fn write(&self, to: &mut (impl AsyncWrite + Unpin)) -> Result<(), Fault> {
        to.write_all(&self.encode()).await.map_err(Fault::of_io)?;
        to.flush().await.map_err(Fault::of_io)
    }

    pub(crate) async fn read(from: &mut (impl AsyncRead + Unpin)) -> Result<Greeting, Fault> {
        let mut bytes = [0; LENGTH];
        from.read_exact(&mut bytes).await.map_err(Fault::of_io)?;
        Ok(Greeting::decode(&bytes)?)
    }
}

fn number_at(greeting: &[u8; LENGTH], at: usize) -> u64 {
    let bytes = greeting[at..].first_chunk().expect("every field is inside the greeting");
    u64::from_le_bytes(*bytes)
}

fn cluster_in(greeting: &[u8; LENGTH]) -> Option<ClusterId> {
    let length = usize::from(greeting[46]);
    let name = greeting[CLUSTER..CHECKSUM].get(..length)?;
    ClusterId::new(std::str::from_utf8(name).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity(cluster: &str, id: u64) -> Identity {
        let cluster = ClusterId::new(cluster).expect("the name is valid");
        let (incarnation, directory) = (Incarnation(77), DirectoryId::new(88));
        Identity { cluster, id: NodeId(id), incarnation, directory, founders: None }
    }

    #[test]
    fn every_greeting_survives_encoding() {
        let longest = "x".repeat(63);
        for verdict in Objection::ALL.map(Some).into_iter().chain([None]) {
            for purpose in [Purpose::Messages, Purpose::Snapshot, Purpose::Letters] {
                for directory in [None, DirectoryId::new(u64::MAX)] {
                    let founders = directory.and(NonZeroU16::new(u16::MAX));
                    let sender = Identity { directory, founders, ..identity(&longest, u64::MAX) };
                    let said = Greeting::new(&sender, NodeId(2), purpose);
                    let greeting = Greeting { verdict, ..said };
                    assert_eq!(Greeting::decode(&greeting.encode()), Ok(greeting));
                }
            }
        }
    }

    #[test]
    fn a_flipped_bit_in_a_greeting_is_always_detected() {
        let whole = Greeting::new(&identity("a", 1), NodeId(2), Purpose::Messages).encode();
        for bit in 0..8 * LENGTH {
            let mut damaged = whole;
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(Greeting::decode(&damaged).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn each_mismatch_in_a_greeting_has_its_own_objection() {
        let me = identity("a", 2);
        let hello = Greeting::new(&identity("a", 1), NodeId(2), Purpose::Messages);
        assert_eq!(hello.judge(&me), Ok(NEWEST_VERSION));
        let of_release_17 = Greeting { versions: (5, 5), ..hello.clone() };
        assert_eq!(of_release_17.judge(&me), Ok(5));
        let older = Greeting { versions: (3, 4), ..hello.clone() };
        assert_eq!(older.judge(&me), Err(Objection::Version));
        assert_eq!(hello.judge(&identity("b", 2)), Err(Objection::ForeignCluster));
        assert_eq!(hello.judge(&identity("a", 3)), Err(Objection::WrongNode));
        let mine = Greeting { sender: me.clone(), ..hello.clone() };
        assert_eq!(mine.judge(&me), Err(Objection::SameNode));
        let later =
            Greeting { versions: (NEWEST_VERSION + 1, NEWEST_VERSION + 2), ..hello.clone() };
        assert_eq!(later.judge(&me), Err(Objection::Version));
        let both = Greeting { versions: (0, NEWEST_VERSION + 2), ..hello };
        assert_eq!(both.judge(&me), Ok(NEWEST_VERSION));
    }

    #[test]
    fn an_unknown_objection_of_a_later_version_is_still_a_refusal() {
        let said = Greeting::new(&identity("a", 1), NodeId(2), Purpose::Messages);
        let mut later = said.encode();
        later[8] = 99;
        let checksum = crc32c::crc32c(&later[..CHECKSUM]);
        later[CHECKSUM..].copy_from_slice(&checksum.to_le_bytes());
        let verdict = Some(Objection::Unknown);
        assert_eq!(Greeting::decode(&later), Ok(Greeting { verdict, ..said }));
    }
}
