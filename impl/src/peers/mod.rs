//! What a node knows of the other nodes: who founded the cluster, which directory belongs to each id,
//! where each node listens, and with which settings it runs.
//!
//! ```text
//!  your program ─▶ Addresses ─┐                    ┌─▶ the transport: whom to connect to, and where
//!  peers ─────▶ Introduction ─┼─▶ AddressBook ─────┼─▶ the driver: whose settings differ, and whether
//!  the driver ─────▶ members ─┘        │           │   this node was removed
//!                                      ▼           └─▶ peers: this node's Introduction
//!  handshakes ─────────────────▶   Register ─▶ files beside the log
//! ```
//!
//! Two plain values inside the book make its decisions: `admission` and `promise`. Stateright checks both.
//!
//! An introduction is the first frame after a handshake. A node repeats it after each change, in front of
//! its next packet. So a follower has saved a new member's address before it gets the entry that adds the
//! member. Addresses need no quorum and no applied entry, and the protocol never sees them.

pub(crate) mod addresses;
pub(crate) mod admission;
mod agreement;
pub(crate) mod book;
pub(crate) mod card;
pub(crate) mod files;
pub(crate) mod founding;
mod history;
pub(crate) mod introduction;
pub(crate) mod promise;
mod records_file;
pub(crate) mod register;
mod relocation;
mod routes;
pub(crate) mod settings;
pub(crate) mod testimony;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod verdicts;

pub(crate) use self::agreement::Standing;
pub(crate) use self::book::AddressBook;
pub(crate) use self::history::says_old_copy;
pub(crate) use self::records_file::{owner_of, parse as parse_records};
pub use self::register::{DirectoryId, Register};
