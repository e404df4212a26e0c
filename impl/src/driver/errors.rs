//! Why a node stops, and why it refuses what an operator asks.

use quorate_spec::{Fatal, Index, NodeId, Refusal};
use thiserror::Error;

use crate::runtime::advice::{RECOVER, REPLACE};
pub use crate::runtime::stopped::Stopped;
use crate::storage::StorageError;

/// Why a node did not start an election.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum CampaignError {
    /// The protocol does not allow an election now.
    #[error("the node did not start an election: {0}")]
    Refused(Refusal),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// Why a membership change was not confirmed, and what to do next.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum ChangeError {
    /// Nothing happened. The protocol does not allow this change, or not now.
    #[error("the members were not changed: {0}")]
    Refused(Refusal),
    /// Nothing happened. This node's transport does not know one of the new members, or knows that the
    /// new member has lost its directory.
    #[error(
        "this node does not know node {0}: add its address on every node first, or choose another \
         node. If node {0} was a member before, check its mount and its path: an id returns only with \
         its own directory"
    )]
    Unknown(NodeId),
    /// Another change was requested while this one waited for its new voters to catch up.
    #[error("another membership change replaced this one: look at the members before you retry")]
    Replaced,
    /// The node lost its leadership or stopped before the change was complete. The next leader
    /// completes the change if it has received it.
    #[error("the change may or may not complete: look at the members before you retry")]
    OutcomeUnknown,
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// Why a node stopped.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum StopReason {
    /// The node was shut down, or its last handle was dropped. All its writes are durable.
    #[error("the node was shut down")]
    Shutdown,
    /// The node was killed, it panicked, or one of its steps failed
    /// [verification](crate::Builder::verify). [`Handle::verify_error`](crate::Handle::verify_error)
    /// tells the last case from the others.
    #[error("the node was killed, it panicked, or one of its steps failed verification")]
    Killed,
    /// A write failed. A node that cannot write cannot keep its promises, so it stops.
    #[error(transparent)]
    Storage(StorageError),
    /// The state machine failed: it did not answer every command, or could not read a snapshot. Or a
    /// [typed value](crate::State) could not decode a command, or panicked in `apply`.
    #[error("the state machine failed, and the node applies no more commands: {0}")]
    MachineFailed(String),
    /// The state machine panicked. If `apply` did, the node's log output names the entries of that call.
    #[error(
        "the state machine panicked, and the node applies no more commands: fix the state \
         machine, then start the node again"
    )]
    MachineGone,
    /// The storage has lost an entry that the protocol needs.
    #[error(
        "entry {0} is missing from the storage. Keep the directory, and check its disk and its mount. \
         {REPLACE}. {RECOVER}"
    )]
    ContentMissing(Index),
    /// A leader contradicts an entry that this node knows to be committed. This must never happen.
    #[error("{0}. Keep the disks of all nodes as they are, and report this")]
    SafetyViolated(Fatal),
}
