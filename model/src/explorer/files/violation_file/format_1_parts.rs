//! The shapes of nodes, messages and effects in format 1 of a failed step. They never change.

/// Declares types that are only decoded and encoded again.
macro_rules! shapes {
    ($($shape:item)*) => {
        $(#[derive(Serialize, Deserialize)] $shape)*
    };
}
pub(super) use shapes;

use serde::{Deserialize, Serialize};

// Nodes.
shapes! {
    pub(super) struct Node {
        id: u64,
        current_term: u64,
        voted_for: Option<u64>,
        log: Log,
        commit_index: u64,
        role: Role,
        election_deadline: u64,
        promised_until: u64,
        durable_index: u64,
        last_write: u64,
        unwritten: Vec<PendingWrite>,
        forwards: Vec<Forward>,
    }

    struct PendingWrite { id: u64, hard_state: bool, durable_to: Option<u64>, due_by: Option<u64> }

    struct Forward { token: u64, asked: Option<(u64, u64)> }

    enum Role {
        Follower { leader: Option<u64> },
        PreCandidate(Campaign),
        Candidate(Campaign),
        Leader(Leadership),
    }

    struct Campaign { round: u64, granted: Vec<u64>, asked: Vec<(u64, u64)>, handover: bool }

    struct Leadership {
        peers: Vec<(u64, Progress)>,
        round: u64,
        reads: Vec<PendingRead>,
        transfer: Option<Transfer>,
        handed_over: bool,
    }

    struct Progress {
        match_index: u64,
        next_index: u64,
        pace: Pace,
        sent_at: Option<u64>,
        last_contact: Option<u64>,
        asked: u64,
        heard: Stamp,
    }

    enum Pace { Probe, Replicate(Vec<u64>), Snapshot(u64) }

    struct PendingRead { token: u64, forwarded_by: Option<u64>, index: u64, round: u64 }

    struct Transfer { to: u64, deadline: u64, told: bool }
}

// Logs and disks.
shapes! {
    pub(super) struct Durable { hard_state: HardState, log: Log }

    struct HardState { current_term: u64, voted_for: Option<u64> }

    struct Log { base: EntryId, base_configuration: Configuration, entries: Entries }

    pub(super) struct EntryId { term: u64, index: u64 }

    struct Entries { runs: Vec<Run>, configurations: Vec<(u64, Configuration)> }

    struct Run { term: u64, last: u64 }

    pub(super) struct Snapshot { last: EntryId, configuration: Box<Configuration> }

    struct Configuration {
        voters: Vec<u64>,
        outgoing: Vec<u64>,
        learners: Vec<u64>,
        target: Option<Target>,
    }

    pub(super) struct Target { voters: Vec<u64>, learners: Vec<u64> }
}

// Inputs and messages.
shapes! {
    pub(super) enum Input {
        Tick,
        Receive(Envelope),
        Persisted(u64),
        Propose { count: u64 },
        ChangeMembers(Target),
        SnapshotTaken { index: u64 },
        SnapshotFailed { peer: u64, index: u64 },
        Campaign,
        TransferLeadership(u64),
        Read(u64),
    }

    pub(super) struct Envelope { from: u64, to: u64, message: Message }

    struct Message { term: u64, stamp: Stamp, body: Body }

    struct Stamp { round: u64, sent: Option<u64> }

    enum Body {
        PreVote { last: EntryId, round: u64 },
        PreVoteReply { asked_in: u64, round: u64, granted: bool },
        RequestVote { last: EntryId, handover: bool },
        RequestVoteReply { granted: bool },
        AppendEntries { prev: EntryId, entries: Entries, leader_commit: u64 },
        AppendEntriesReply(AppendOutcome),
        InstallSnapshot { snapshot: Snapshot },
        TimeoutNow,
        ReadIndex { token: u64 },
        ReadIndexReply { token: u64, index: u64 },
    }

    enum AppendOutcome {
        Accepted { match_index: u64 },
        Conflict { prev_index: u64, hint: EntryId },
        Stale,
    }
}

// Effects.
shapes! {
    pub(super) struct Effects {
        fatal: Option<Fatal>,
        persist: Option<Persist>,
        publish: Option<ReadView>,
        send: Vec<Outgoing>,
        install: Option<Snapshot>,
        commit: Option<u64>,
        proposed: Option<Proposed>,
        reads: Vec<ReadAnswer>,
        refused: Vec<Refusal>,
        changed: Vec<(RoleName, RoleName, Cause)>,
    }

    enum Fatal { CommittedConflict(u64) }

    struct Persist { id: u64, write: Write }

    struct Write {
        hard_state: Option<HardState>,
        snapshot: Option<SnapshotWrite>,
        log: Option<LogWrite>,
    }

    enum SnapshotWrite { Compact(Snapshot), Install(Snapshot) }

    struct LogWrite { keep: u64, entries: Entries }

    pub(super) struct ReadView {
        term: u64,
        leader: Option<u64>,
        commit_index: u64,
        lease_until: Option<u64>,
    }

    pub(super) struct Outgoing { needs: u64, to: u64, message: Message }

    struct Proposed { first: EntryId, count: u64 }

    struct ReadAnswer { token: u64, outcome: Result<u64, Refusal> }

    enum RoleName { Follower, PreCandidate, Candidate, Leader }

    enum Cause {
        Timeout,
        Quorum,
        LeaderAppears,
        GrantsVote,
        HigherTerm,
        LostQuorum,
        Removed,
        Handover,
    }

    enum Refusal {
        PromiseInForce,
        IsLeader,
        LogNotUpToDate { candidate: EntryId, voter: EntryId },
        VotedForAnother(u64),
        NotAVoter,
        AnotherIncarnation { to: u64 },
        NotAPeer,
        MembersUnknown,
        NoVoters,
        LastVoter(u64),
        VoterAndLearner(u64),
        TooManyMembers { members: u64, limit: u64 },
        ChangeInFlight,
        NoCommitInTerm,
        NothingToChange,
        NotCaughtUp(u64),
        StaleTerm { message: u64, current: u64 },
        PreVoteHasNoTerm,
        TermNotAhead,
        AnotherRound,
        NotInThatRole,
        TermTooHigh,
        Malformed,
        NotLeader { leader: Option<u64> },
        Overloaded { uncommitted: u64, limit: u64 },
        EarlierTerm,
        SnapshotCovered,
        NotCommitted,
        NoLease,
        TransferInFlight,
        CannotLead(u64),
        LostLeadership,
        SameToken(u64),
    }
}
