//! Checks that no two clients held a lock at the same time.

/// A time in which a client could be sure to hold the lock, in nanoseconds on a clock that all share.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LockHold {
    /// The client.
    pub client: usize,
    /// When the client learned that it had the lock.
    pub from: u64,
    /// When the time to live could end at the earliest, or when the client began to release the lock.
    pub until: u64,
}

/// Two holds that overlap, if there are any.
#[must_use]
pub fn overlap(holds: &[LockHold]) -> Option<[LockHold; 2]> {
    // A client that learned of its lock too late never held it.
    let mut holds: Vec<LockHold> = holds.iter().copied().filter(|it| it.from < it.until).collect();
    holds.sort_by_key(|hold| hold.from);
    holds.windows(2).find(|pair| pair[1].from < pair[0].until).map(|pair| [pair[0], pair[1]])
}
