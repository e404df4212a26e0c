//! What operators ask of the task that owns a node.

use quorate_spec::{Configuration, EntryId, Index, NodeId, Refusal, RoleName, Target, Term};
use tokio::sync::oneshot;

use super::errors::ChangeError;
use super::operators::followers::Follower;
use super::operators::leadership_transfers::TransferAnswer;
use super::operators::roll_call::RollCall;
use super::upkeep::UpkeepEvent;
use super::upkeep::snapshot_work::SnapshotAnswer;

/// A request to the task that owns the node.
#[derive(Debug)]
pub(crate) enum Control {
    Status(oneshot::Sender<Status>),
    Followers(oneshot::Sender<Vec<Follower>>),
    RollCall(oneshot::Sender<Option<RollCall>>),
    Campaign(oneshot::Sender<Option<Refusal>>),
    ChangeMembers(Target, oneshot::Sender<Result<(), ChangeError>>),
    /// To this voter, or to the one that can take over soonest.
    Transfer(Option<NodeId>, TransferAnswer),
    Snapshot(SnapshotAnswer),
    Upkeep(UpkeepEvent),
    Shutdown,
}

/// The state of a node at one moment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Status {
    /// The node's id.
    pub id: NodeId,
    /// The node's role.
    pub role: RoleName,
    /// The current term.
    pub term: Term,
    /// The candidate that got the node's vote in this term.
    pub voted_for: Option<NodeId>,
    /// The leader of this term, if the node knows it.
    pub leader: Option<NodeId>,
    /// The last entry that the latest snapshot covers. The log begins after this entry.
    pub base: EntryId,
    /// The last entry of the log.
    pub last: EntryId,
    /// The members, according to the latest configuration in the log.
    pub configuration: Configuration,
    /// The log is durable up to this index.
    pub durable_index: Index,
    /// The log is committed up to this index.
    pub commit_index: Index,
    /// The last entry that the state machine has applied.
    pub applied: Index,
    /// The number of writes that are not durable yet.
    pub unwritten: usize,
    /// The number of messages that wait for a write.
    pub held: usize,
    /// The number of proposals that wait for their commit.
    pub waiting: usize,
    /// The number of reads that wait for their read index.
    pub waiting_reads: usize,
    /// The voter that is about to take over the leadership.
    pub handing_over_to: Option<NodeId>,
    /// The number of messages that the node dropped, sent or received. Their contents did not fit
    /// or were gone, or too many messages waited for a write.
    pub dropped: u64,
    /// How often the node did not run for an election timeout or longer: the process was stopped,
    /// the machine was suspended, or the processors were busy.
    pub pauses: u64,
}
