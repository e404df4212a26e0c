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
    /// A peer that starts without its vote is an old copy.
    ComparesVotes,
    /// So is a peer that has another entry in place of a committed one.
    ComparesEntries,
    /// A node reports no term or vote that a crash could take back.
    ReportsOnlyDurable,
    /// A node compares its disk with a peer's evidence before it takes that peer's packets.
    JudgesItself,
    /// A node takes no entries that contradict those that it has committed.
    KeepsCommittedLog,
    /// Nor does it take the snapshot of a peer that has committed such entries.
    ComparesCommits,
    /// A founder takes part only after all founders have confirmed it.
    WaitsForFounders,
    /// Or after a member has shown the id that the founder has proposed.
    FollowsMembers,
    /// A confirmation counts only with the same proposal.
    ComparesProposals,
    /// A cluster that needs an operator's word waits for it.
    WaitsForInit,
    /// Nodes of different foundings refuse each other.
    RefusesOtherFoundings,
    /// A member that has not applied its cluster's adopted id yet is not refused.
    AdmitsMembersWithoutId,
    /// Only the first id in a log counts.
    KeepsFirstId,
    /// A node hears only one process under each id.
    RefusesTwins,
    /// A process is a twin only if the earlier one still answers.
    ProbesForTwins,
    /// A node that restarts with a shorter promise waits for the difference.
    OutwaitsPromise,
    /// A leader uses no lease while a member has another promise.
    ComparesPromises,
    /// Nor does it while an answer under that promise may support the lease.
    OutwaitsOtherPromise,
    /// A promise that a letter has confirmed supports no lease that begins after the leader's question.
    EndsLeaseWithConfirmation,
    /// A letter from a later term confirms no promise.
    ConfirmsOnlyInTerm,
    /// A snapshot neither overtakes its sender's introduction, nor counts as evidence about a run.
    IntroducesBeforeSnapshots,
    /// A node takes the directories of its future members from the cluster.
    AdoptsDirectories,
    /// A snapshot for a peer needs no further entry.
    RepeatsSnapshots,
    /// The protocol learns of a commit that only the machine knows.
    TellsKnownCommit,
    /// A snapshot that the storage has abandoned is written again, without a further entry.
    RewritesAbandonedSnapshots,
    /// A change of the members begins only if the new voters have a majority that answers.
    ChecksNewQuorum,
    /// The default limits of the log yield to a catch-up.
    KeepsLogForCatchUps,
    /// A digest counts only at the mark for which it was taken.
    MatchesReportsToMarks,
    /// Without a majority, a round names a copy only when no further digest comes.
    AwaitsAllDigests,
    /// The named copy goes on serving, whoever leads.
    KeepsNamedCopy,
    /// A node whose present state was never compared asks for a mark.
    ComparesAfterRestarts,
    /// Different digests of a typed value accuse no node until the values are compared.
    ConfirmsOnValues,
    /// Both programs must find the difference between two values.
    HearsBothPrograms,
    /// A node whose replay contradicts its log has no vote in the comparison.
    DistrustsWrongReplays,
    /// A state that differs is in a durable export before the leader's snapshot replaces it.
    SavesBeforeInstall,
    /// A node that has missed its verdict finds it in the leader's snapshot.
    ReadsOfferedVerdict,
}

#[cfg(test)]
thread_local! {
    /// The safeguard that the nodes on this thread lack.
    pub(crate) static REMOVED: std::cell::Cell<Option<Safeguard>> = const { std::cell::Cell::new(None) };
}

impl Safeguard {
    /// Always true outside the crate's own tests.
    pub(crate) fn is_on(self) -> bool {
        cfg_select! {
            test => REMOVED.get() != Some(self),
            _ => true,
        }
    }
}
