//! The inputs of a step, and the effects that the driver has to perform after it.

use alloc::vec::Vec;
use core::fmt;

use crate::configuration::Target;
use crate::durable::Write;
use crate::log::Snapshot;
use crate::message::{Envelope, Message};
use crate::read_view::ReadView;
use crate::refusal::Refusal;
use crate::role::Transition;
use crate::types::{EntryId, Index, NodeId, Term, Token, WriteId};

/// An input: something that happens to a node.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Input {
    /// Time has passed. The node does whatever is due by now.
    Tick,
    /// A message has arrived.
    Receive(Envelope),
    /// Every write up to this one is durable. Reports may be skipped or come out of order.
    Persisted(WriteId),
    /// A client proposes this many commands.
    Propose {
        /// The number of entries. The driver keeps their data.
        count: u64,
    },
    /// An operator asks for these members, whatever the current ones are. Servers may be added,
    /// removed, replaced, promoted or demoted.
    ///
    /// The leader appends every log entry that the change takes, and a later leader continues it
    /// (thesis §4.3). The change succeeds now or later, unless [`Effects::refused`] gives a reason.
    ChangeMembers(Target),
    /// The driver has a complete and durable snapshot of the state after the entry at `index`. The
    /// node may now drop that entry and those before it (thesis §5.1).
    ///
    /// Keep the previous snapshot until the write that follows from this input is durable too
    /// (rules S5, P8).
    SnapshotTaken {
        /// The last entry that the snapshot covers.
        index: Index,
    },
    /// A snapshot will not arrive at this peer: the transfer was given up. The leader sends a snapshot
    /// again with its next request. Do not report a transfer that succeeded: the peer's own answer
    /// tells the leader, and until then a report would start the whole transfer again. Give a transfer
    /// up if that answer does not come for several election timeouts.
    SnapshotFailed {
        /// The peer.
        peer: NodeId,
        /// The last entry that the snapshot covers. A report about an older snapshot changes nothing
        /// (rule S9).
        index: Index,
    },
    /// An operator asks the node to campaign now. The node refuses while its promise is in force.
    Campaign,
    /// An operator asks the leader to hand its leadership over to this voter (thesis §3.10). The
    /// leader accepts no proposals and holds no lease until the transfer succeeds or fails.
    TransferLeadership(NodeId),
    /// A client asks for a linearizable read (thesis §6.4). The leader and its followers all accept
    /// reads. [`Effects::reads`] answers each read once, now or later, unless the node stops.
    Read(Token),
    /// The node's own durable store has applied this entry, for example before a restart. A server whose log
    /// has the entry commits it (rule S17).
    Committed {
        /// The entry.
        entry: EntryId,
        /// A term in which some server knew the entry to be committed. A server in a lower term refuses the
        /// input. If your store obeys [`Node::storable_index`](crate::Node::storable_index), pass the node's term.
        term: Term,
    },
    /// A message has arrived at a server whose snapshot is lost (rules S13, S14). Give such a server only the
    /// inputs that [`Rules::takes_without_snapshot`](crate::Rules::takes_without_snapshot) allows.
    ReceiveWithoutSnapshot(Envelope),
    /// The driver has a snapshot for a peer, which need not be on the disk. A leader sends it as an
    /// InstallSnapshot, and any other server as a [copy](crate::Body::SnapshotCopy) (rule S18).
    SendSnapshot {
        /// The peer.
        to: NodeId,
        /// The last entry that the snapshot covers.
        index: Index,
    },
    /// The driver believes that this leader's process is gone. A server that follows it in this term
    /// campaigns without waiting for its election timeout, but cuts no lease short (rules L14, L15).
    ///
    /// Safety does not depend on the belief being true. Pass on the messages that have arrived first,
    /// because a late request of that leader renews the promise.
    LeaderLost {
        /// The leader.
        leader: NodeId,
        /// Its term.
        term: Term,
    },
}

impl Input {
    /// The message that has arrived, whether or not the server has its snapshot.
    #[must_use]
    pub fn received(&self) -> Option<&Envelope> {
        let (Input::Receive(envelope) | Input::ReceiveWithoutSnapshot(envelope)) = self else {
            return None;
        };
        Some(envelope)
    }
}

/// What the driver has to do after a step. **Perform the effects in the order of the fields**, and
/// keep each message in the [`Gate`](crate::Gate) until its write is durable. A crash between any
/// two effects then breaks no promise of the protocol.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Effects {
    /// Before everything else: if this is set, safety is broken. Stop the node and perform nothing
    /// more.
    pub fatal: Option<Fatal>,
    /// First: add this write to the node's queue of writes. Do not wait for it here.
    pub persist: Option<Persist>,
    /// Second: publish this view to readers. Do this before a message leaves that would make the
    /// old view wrong, and before any commit is acknowledged.
    pub publish: Option<ReadView>,
    /// Third: send these replies, each once its write is durable. Requests are not here: get them
    /// from [`Protocol::poll_transmit`](crate::Protocol::poll_transmit).
    pub send: Vec<Outgoing>,
    /// Fourth: the leader's snapshot has replaced the log. Restore the state machine from it before
    /// you apply any later entry.
    pub install: Option<Snapshot>,
    /// Fifth: the entries up to this index are committed. Apply them.
    pub commit: Option<Index>,
    /// Sixth: the entries that this step's proposal became. Answer the client once they are
    /// applied.
    pub proposed: Option<Proposed>,
    /// Seventh: the answers to reads.
    pub reads: Vec<ReadAnswer>,
    /// Why the node refused the input, or a part of it. For people to read.
    pub refused: Vec<Refusal>,
    /// The changes of role in this step, in order. For people to read. Each is a row of
    /// [`TRANSITIONS`](crate::role::TRANSITIONS).
    pub changed: Vec<Transition>,
}

impl Effects {
    /// Clears every field and keeps the allocations.
    pub fn clear(&mut self) {
        self.fatal = None;
        self.persist = None;
        self.publish = None;
        self.send.clear();
        self.install = None;
        self.commit = None;
        self.proposed = None;
        self.reads.clear();
        self.refused.clear();
        self.changed.clear();
    }
}

/// A state that honest servers with intact disks cannot reach. The node that notices it must stop.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Fatal {
    /// The leader's log or snapshot contradicts an entry that this server knows to be committed
    /// (claim LeaderCompleteness). The server overwrites nothing, so CommittedPrefixStable still
    /// holds.
    CommittedConflict(Index),
}

impl fmt::Display for Fatal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fatal::CommittedConflict(index) => write!(
                f,
                "the leader's log contradicts the committed entry {index}: a disk has lost \
                 what it reported durable, or an identity was used twice; restore this node"
            ),
        }
    }
}

impl core::error::Error for Fatal {}

/// A numbered write. Writes are atomic and reach the disk in order. After a crash the disk has a
/// prefix of the writes, with at least those that it reported durable.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Persist {
    /// The number of the write: one more than that of the node's previous write.
    pub id: WriteId,
    /// What to write.
    pub write: Write,
}

/// A message, and the write that it has to wait for.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Outgoing {
    /// The write that must be durable before the message leaves, or [`WriteId::NONE`].
    pub needs: WriteId,
    /// The receiver.
    pub to: NodeId,
    /// The message.
    pub message: Message,
}

/// The entries that a proposal became: `count` entries of one term, starting with `first`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Proposed {
    /// The first entry.
    pub first: EntryId,
    /// The number of entries.
    pub count: u64,
}

/// The answer to a read.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ReadAnswer {
    /// The driver's name for the read.
    pub token: Token,
    /// The index at which the read may be served, once that entry is applied (rule R4). Or why the
    /// read failed: the client may try again, with a new token.
    pub outcome: Result<Index, Refusal>,
}
