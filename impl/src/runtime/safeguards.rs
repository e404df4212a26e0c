//! Lets the simulation run nodes without one of their safeguards, to show that it would notice.

/// A safeguard for stored data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Safeguard {
    /// A snapshot reads each stored chunk before it reuses the chunk.
    ChecksReusedChunks,
    /// A running node repairs what its scrub finds.
    Repairs,
    /// A node without its snapshot starts, and fetches one.
    FetchesLostSnapshot,
    /// Such a node acknowledges nothing.
    WithholdsAcknowledgements,
    /// The log waits while it would take the room of the next snapshot.
    HoldsLog,
    /// No packet passes between a node and an old copy.
    RefusesOldCopies,
    /// A snapshot neither overtakes its sender's introduction, nor counts as evidence about a run.
    IntroducesBeforeSnapshots,
    /// A node takes the directories of its future members from the cluster.
    AdoptsDirectories,
    /// A snapshot for a peer needs no further entry.
    RepeatsSnapshots,
    /// The protocol learns of a commit that only the machine knows.
    TellsKnownCommit,
}

#[cfg(test)]
thread_local! {
    /// The safeguard that the nodes on this thread lack.
    pub(crate) static REMOVED: std::cell::Cell<Option<Safeguard>> = const { std::cell::Cell::new(None) };
}

impl Safeguard {
    /// Always true outside the crate's own tests.
    pub(crate) fn is_on(self) -> bool {
        #[cfg(test)]
        if REMOVED.get() == Some(self) {
            return false;
        }
        true
    }
}
