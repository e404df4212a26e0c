//! Checks that no two clients held a lock at the same time, and that no lock ends early.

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

/// What one transaction saw of a lock that holds its fencing token. Times are milliseconds on the cluster's clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LockSighting {
    /// When the transaction took effect.
    pub at: u64,
    /// How often the lock had been granted.
    pub token: u64,
    /// Its time to live, or 0 if it had ended.
    pub left: u64,
}

/// The sighting of the grant that fell shortest of its `life`, and by how much at least. A grant takes effect
/// after every sighting of an earlier one, so its life cannot begin before that.
#[must_use]
pub fn shortfall(sightings: &[LockSighting], life: u64) -> Option<(LockSighting, u64)> {
    let mut sightings = sightings.to_vec();
    sightings.sort_by_key(|it| (it.token, it.at));
    let grants = || sightings.chunk_by(|one, other| one.token == other.token);
    let shortfalls = grants().zip(grants().skip(1)).flat_map(|(before, grant)| {
        let due = before[before.len() - 1].at + life;
        grant.iter().map(move |it| (*it, due.saturating_sub(it.at + it.left)))
    });
    shortfalls.filter(|(_, missing)| *missing > 0).max_by_key(|(_, missing)| *missing)
}
