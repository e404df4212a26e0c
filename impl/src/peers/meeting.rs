//! Decides whether a node accepts a peer in the handshake.
//!
//! If a node's address is known, only a connection to that address counts as the first meeting. So a
//! stranger that connects first cannot take the id. Both nodes of a pair connect to each other. A node that
//! has not met the caller yet refuses, but its answer contains its own identity, which the caller saves. So
//! every attempt makes progress, whichever node begins.
//!
//! A caller also passes if a peer has met it with the same directory, because it may have moved since.

use std::num::NonZeroU16;

use quorate_spec::NodeId;

use super::founding::DirectoryMatch;
use super::{AddressBook, DirectoryId};

/// The maximum number of saved nodes whose address is unknown. So a stranger with invented ids cannot fill
/// the disk.
const STRANGERS: usize = 1024;

/// Which node has opened the connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum OpenedBy {
    /// This node, to the address that it knows of the other one.
    Out,
    /// The other node, from any address.
    In,
}

/// What to do with a peer that has proved its id.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Meeting {
    /// Save its directory in the register, and then accept it.
    First,
    Again,
    OtherFounders,
    OtherDirectory,
    NotMet,
    TooManyStrangers,
}

impl AddressBook {
    /// Judges a peer with this directory, and with this fingerprint of its founders.
    pub(crate) fn meeting(
        &self,
        (id, directory, founders): (NodeId, Option<DirectoryId>, Option<NonZeroU16>),
        way: OpenedBy,
    ) -> Meeting {
        let register = self.register();
        let is_stranger = |id| !self.is_named(id);
        match register.judge(id, directory) {
            DirectoryMatch::Other => Meeting::OtherDirectory,
            // The peer is not saved: once it is started with the right list, it will have a new directory.
            _ if !register.fits(id, founders) => Meeting::OtherFounders,
            DirectoryMatch::Same => Meeting::Again,
            DirectoryMatch::No if self.knows_as_lost(id, directory).is_some() => {
                Meeting::OtherDirectory
            }
            DirectoryMatch::No if way == OpenedBy::In && self.must_answer_first(id, directory) => {
                Meeting::NotMet
            }
            DirectoryMatch::No if is_stranger(id) && register.count(is_stranger) >= STRANGERS => {
                Meeting::TooManyStrangers
            }
            DirectoryMatch::No => Meeting::First,
        }
    }
}
