//! Items that only programs of earlier releases need.

use std::sync::atomic::{AtomicBool, Ordering};

/// Each property about harm, and the first of the witnesses that put it at stake.
#[deprecated(since = "0.1.12", note = "read `witnesses` in `PROPERTIES`")]
pub const STAKES: [(&str, &str); 8] = [
    ("ElectionSafety", "RivalInLeadersTerm"),
    ("QuorumIntersection", "MajoritiesCouldMiss"),
    ("LeaseExclusive", "RivalDuringLease"),
    ("NonDisruption", "RivalOfHeardLeader"),
    ("NoStaleRead", "LeaderLags"),
    ("CommitSurvives", "RivalLacksCommit"),
    ("StateMachineSafety", "LogsConflict"),
    ("NoFatalError", "LogsConflict"),
];

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Soon ends all present and later calls of [`search`](crate::search::search) in this process.
#[deprecated(since = "0.1.12", note = "return `Break` from `Search::progress`")]
pub fn interrupt() {
    IS_INTERRUPTED.store(true, Ordering::Relaxed);
}

pub(crate) fn is_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::Relaxed)
}
