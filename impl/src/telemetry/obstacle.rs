//! Names the reason why a leader commits nothing.

use thiserror::Error;

/// Why a leader has committed nothing for three election timeouts, although writes wait and a quorum answers it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum CommitObstacle {
    /// The followers answer, and do not acknowledge the entries.
    #[error(
        "too few voters acknowledge its entries: look for a slow or full disk, or a lost snapshot"
    )]
    NoAcknowledgements = 1,
    /// A snapshot is being written or sent.
    #[error("a voter needs a snapshot first: wait, or start another voter")]
    VoterNeedsSnapshot = 2,
    /// The leader cannot write or read the snapshot for a voter.
    #[error("a voter needs a snapshot, and the leader's snapshots fail: check the leader's disk")]
    SnapshotFails = 3,
    /// The leader takes no writes until a snapshot has made room.
    #[error("its disk is small, and its log waits for a snapshot: make room")]
    DiskIsFull = 4,
}

impl CommitObstacle {
    /// The obstacle for which the metric has this value.
    pub(crate) fn of(value: i64) -> Option<CommitObstacle> {
        use CommitObstacle::{DiskIsFull, NoAcknowledgements, SnapshotFails, VoterNeedsSnapshot};
        let all = [NoAcknowledgements, VoterNeedsSnapshot, SnapshotFails, DiskIsFull];
        all.into_iter().find(|it| *it as i64 == value)
    }
}
