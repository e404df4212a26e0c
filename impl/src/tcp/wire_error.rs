//! The errors in bytes that arrive over the network.

use thiserror::Error;

/// Why received bytes are not what a node of this version sends. The node closes the connection,
/// and ignores the bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum WireError {
    /// The bytes do not begin like those of Quorate.
    #[error(
        "the other side is not a Quorate node: check which program uses this port or connects to it"
    )]
    Magic,
    /// The frame has another version than the handshake agreed on.
    #[error(
        "the other side uses version {got} of the protocol, although both agreed on version {agreed}"
    )]
    Version {
        /// The version of the frame.
        got: u8,
        /// The version that the handshake agreed on.
        agreed: u8,
    },
    /// The kind of the frame is unknown.
    #[error(
        "the other side sent a frame of the unknown kind {0}: run one version of Quorate on all nodes"
    )]
    Kind(u8),
    /// The kind of the frame is known, but not expected here.
    #[error("the other side sent a frame that does not belong on this connection")]
    OutOfTurn,
    /// The frame is longer than this node accepts.
    #[error(
        "a frame has {length} bytes, and the limit is {limit}: raise `max_frame` on every node, or use \
         shorter commands and answers"
    )]
    TooLong {
        /// The length that the frame claims.
        length: usize,
        /// The maximum length.
        limit: usize,
    },
    /// The bytes were damaged on their way.
    #[error("the checksum is wrong, because the bytes were damaged on their way")]
    Checksum,
    /// The bytes are too short, too long, or meaningless.
    #[error(
        "the other side sent bytes that cannot be decoded: run one version of Quorate on all nodes"
    )]
    Malformed,
    /// No honest node sends this message. Its contents do not belong to its entries, or an index or
    /// a term is impossibly large.
    #[error("the other side sent a message that no correct node sends")]
    Implausible,
}
