//! The table of claims: what each claim says, where it is decided, which code it constrains, and
//! what a cluster needs so that the claim can fail there.

mod guards;

pub use guards::guard_sentence;

use crate::property::claim::Claim;

/// A row of the table.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    /// The claim.
    pub claim: Claim,
    /// The claim in one sentence.
    pub sentence: &'static str,
    /// The sections of the Raft thesis that the claim comes from.
    pub thesis: &'static str,
    /// The functions that decide the claim. One in another file has its module in front.
    pub function: &'static str,
    /// The file of the function, relative to the root of the repository.
    pub file: &'static str,
    /// The files of `spec/src` in which a mistake could break the claim.
    pub constrains: &'static [&'static str],
    /// What a cluster needs so that the claim can fail there.
    pub needs: &'static [Need],
    /// The conditions under which the claim holds, beyond the bounds of the slices.
    pub caveat: &'static str,
}

/// What a cluster needs so that a claim can fail there. Without it, the claim would hold trivially.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Need {
    /// More than one server.
    Peers,
    /// Entries in the logs.
    Entries,
    /// Crashes.
    Crashes,
    /// Snapshots.
    Snapshots,
    /// Reads that ask a quorum.
    Reads,
    /// Leases.
    Leases,
    /// Reads of either kind.
    ReadsOrLeases,
    /// Transfers of leadership.
    Transfers,
    /// Membership changes.
    Changes,
    /// Servers that are not voters, at least for a time.
    NonVoters,
    /// Pre-vote (§9.6).
    PreVote,
    /// The promise not to vote after hearing a leader (§4.2.3).
    Promise,
    /// Check-quorum (§6.2).
    CheckQuorum,
    /// Freedom to go on without faults: no clocks, and no leader that has to stay.
    Calm,
    /// Links to every member. By design, a change waits for new voters that are cut off.
    OpenLinks,
    /// A leader that has to stay.
    SettledLeader,
    /// A search for cycles: the violation is an endless run, not a state.
    Cycles,
    /// Lost snapshots, their copies, and durable stores. The one-server checks and the actor model have them.
    Repairs,
}

/// The table, by the file that decides the claims. Each row has the claim in one sentence, the
/// sections of the thesis, the functions, needs, constrained files, and perhaps a caveat.
macro_rules! claims {
    ($($file:literal => {
        $($claim:ident: $sentence:literal,
            $thesis:literal, $function:literal, needs [$($need:ident),*],
            constrains $constrains:expr $(, $caveat:literal)?;)+
    })+) => {
        impl Claim {
            /// The claim's row in the table.
            #[must_use]
            pub const fn entry(self) -> Entry {
                match self {
                    $($(Claim::$claim => Entry {
                        claim: self,
                        sentence: $sentence,
                        thesis: $thesis,
                        function: $function,
                        file: $file,
                        constrains: &$constrains,
                        needs: &[$(Need::$need),*],
                        caveat: concat!($($caveat)?),
                    },)+)+
                }
            }
        }
    };
}

claims! {
    "spec/src/property/history.rs" => {
        ElectionSafety: "A term has at most one leader, even across crashes.",
            "§3.2, §3.4", "History::election_safety", needs [Peers],
            constrains ["transition/election", "transition/request_vote", "transition/term"];
        EntryIdentity: "Within a term, each new entry gets a higher index, even across crashes. So no two entries have the same term and index.",
            "§3.5", "History::observe", needs [],
            constrains ["transition/replication", "transition/election", "log"];
        LeaderCompleteness: "An entry that was committed in one term is in the log of every leader of a later term.",
            "§3.2, §3.6", "History::is_complete, step::broken_by_effects", needs [Entries],
            constrains ["transition/request_vote", "transition/replication", "transition/append_entries", "transition/snapshot"],
            "This is checked at each election, and for as long as the leader leads. The claim also fails if a follower finds that its leader contradicts a committed entry.";
        StateMachineSafety: "No two servers ever commit different entries at the same index.",
            "§3.2, §3.6.3", "History::observe", needs [Entries],
            constrains ["transition/request_vote", "transition/replication", "transition/append_entries", "transition/snapshot"];
    }
    "spec/src/property/release.rs" => {
        VoteOncePerTerm: "A server votes for at most one candidate per term, and never returns to an earlier term to vote, even across a crash.",
            "§3.4, §3.8", "vote_once_per_term", needs [Peers],
            constrains ["transition/election", "transition/request_vote", "transition/term"],
            "Standing as a candidate counts as voting for itself.";
        VoteDurability: "Before a vote leaves the server, that vote or a later term is on its disk.",
            "§3.8", "vote_durability", needs [Peers],
            constrains ["gate", "protocol", "transition/request_vote", "transition/transmit"],
            "The disk keeps what it reported durable.";
        MessageTermPersisted: "Before a message leaves, its term or a later one is on the sender's disk.",
            "§3.8", "message_term_persisted", needs [Peers],
            constrains ["gate", "protocol", "transition/request_vote", "transition/transmit"],
            "The disk keeps what it reported durable.";
        AckDurability: "Before a follower acknowledges entries to the leader of its present term, they are on its disk.",
            "§3.8", "ack_durability", needs [Peers, Entries],
            constrains ["gate", "transition/append_entries", "transition/durability"],
            "The disk keeps what it reported durable.";
    }
    "spec/src/property/step.rs" => {
        TermMonotonic: "A server's term never falls, and a restart loses no durable term.",
            "§3.3", "term_monotonic", needs [],
            constrains ["transition/term", "transition/election", "protocol"];
        VoteStable: "A server never changes its vote within a term.",
            "§3.4", "vote_stable", needs [],
            constrains ["transition/term", "transition/election", "protocol"];
        VoteSound: "A server votes for another one only if that one asks in the same term, with a log that is at least as up to date.",
            "§3.4, §3.6.1", "vote_sound", needs [Peers],
            constrains ["transition/election", "transition/request_vote", "transition/term"];
        RestartIsFollower: "A server restarts as a follower.",
            "§3.8", "restart_is_follower", needs [Crashes],
            constrains ["protocol", "durable", "transition/durability"];
        StateTransitions: "Roles and their terms change only as Raft's state diagram allows.",
            "§3.4, §9.6", "state_transitions", needs [],
            constrains ["protocol", "role", "transition/election", "transition/term"];
        PreVoteSound: "With pre-vote, a server counts only pre-votes of its present round, and raises its term on its own only after a quorum of them.",
            "§9.6", "pre_vote_sound", needs [PreVote],
            constrains ["transition/pre_vote", "transition/election"],
            "A server that takes over from the leader of its term needs no pre-vote. A server grants a pre-vote only to a log that is at least as up to date.";
        PreVoteSilent: "A request for a pre-vote changes nothing at the server that receives it.",
            "§9.6", "pre_vote_silent", needs [Peers, PreVote],
            constrains ["transition/pre_vote", "transition/election"];
        LeaderIsVoter: "Only a voter becomes leader: of its latest configuration, or of the previous one until it knows that the latest is committed.",
            "§4.2.2, §4.3", "leader_is_voter", needs [NonVoters],
            constrains ["transition/election", "transition/membership"];
        PromiseKept: "A server that answers its leader promises not to vote. Only the loss of that leader shortens a promise, and never the part on which a lease may rest.",
            "§4.2.3, §6.4.1", "promise_kept", needs [Promise],
            constrains ["transition/term", "transition/append_entries", "transition/failover", "protocol"],
            "The clock is monotonic across restarts.";
        LeaderAppendOnly: "While a server leads a term, its log only grows.",
            "§3.2, §3.5", "leader_append_only", needs [Entries],
            constrains ["transition/replication", "transition/election", "log"];
        CommittedPrefixStable: "A server never removes or replaces an entry that it knows to be committed.",
            "§3.6", "committed_prefix_stable", needs [Entries],
            constrains ["transition/append_entries", "transition/snapshot", "log"];
        CommitBound: "The commit index never passes the end of the log.",
            "§3.5", "commit_bound", needs [Entries],
            constrains ["transition/append_entries", "transition/replication", "transition/snapshot"];
        CommitMonotonic: "The commit index of a running server never falls.",
            "§3.5", "commit_monotonic", needs [Entries],
            constrains ["transition/append_entries", "transition/replication", "transition/snapshot"],
            "After a restart, the server learns its commit index again.";
        CommitRule: "A leader advances its commit index only to an entry of its own term.",
            "§3.6.2", "commit_rule", needs [Entries], constrains ["transition/replication"];
        TruncateOnlyOnConflict: "Entries leave a log only if a snapshot covers them, or if an entry or a snapshot of another term contradicts the log.",
            "§3.5", "truncate_only_on_conflict", needs [Peers, Entries],
            constrains ["transition/append_entries", "transition/snapshot", "log"];
        MatchIndexMonotonic: "Within a term, a leader's match index for a follower never falls.",
            "§3.5", "match_index_monotonic", needs [Peers, Entries],
            constrains ["transition/replication", "transition/append_entries"];
        CheckQuorumSoundness: "A leader steps down when it has heard no quorum for an election timeout, or its disk has owed a write for that long. No timer deposes it earlier.",
            "§6.2", "check_quorum_sound, leader_is_heard, leader_writes", needs [CheckQuorum],
            constrains ["transition/replication", "transition/election"],
            "The leader decides this when it checks its timers. Only replies of its own term and the votes that elected it count. In a joint configuration, it must hear a majority of both halves.";
        SnapshotMonotonic: "A server's snapshot never covers less than before, and a restart loses no durable snapshot.",
            "§5.1, §5.3", "snapshot_monotonic, late_snapshot_is_ignored", needs [Snapshots],
            constrains ["transition/snapshot", "transition/transmit", "log"],
            "The late report of an older snapshot changes nothing at all.";
        LogContiguous: "A log has no gap after its snapshot, and the terms of its entries never fall.",
            "§5.1", "log_contiguous", needs [Entries],
            constrains ["log", "transition/append_entries", "transition/snapshot"];
    }
    "spec/src/property/cluster.rs" => {
        LogMatching: "If two logs have an entry with the same index and term, they are equal up to that entry.",
            "§3.2, §3.5", "log_matching", needs [Peers, Entries],
            constrains ["transition/append_entries", "transition/snapshot", "log"];
        MatchIndexSound: "The entries that a leader counts as replicated to a follower are on the follower's disk, until the follower moves to a later term.",
            "§3.5", "match_index_sound", needs [Peers, Entries],
            constrains ["transition/replication", "transition/append_entries"];
        CommittedIsDurable: "If a server could win an election now, each quorum of its configuration includes a disk with each committed entry.",
            "§3.5, §3.8", "committed_is_durable", needs [Entries],
            constrains ["transition/replication", "transition/durability", "durable"],
            "In a joint configuration, a quorum needs a majority of both halves. The disk keeps what it reported durable.";
        QuorumLog: "If a server could win an election now, each quorum of its configuration includes a log with each committed entry.",
            "§3.6.3", "quorum_log", needs [Peers, Entries],
            constrains ["transition/replication", "transition/durability", "durable"],
            "This concerns logs in memory. CommittedIsDurable says the same of disks.";
        SnapshotCommitted: "A snapshot ends with a committed entry, and has the configuration in force there.",
            "§5.1", "snapshot_committed", needs [Snapshots],
            constrains ["transition/snapshot", "transition/transmit", "log"],
            "The content of the state machine belongs to the driver, and is not checked here.";
        QuorumIntersection: "Of any two servers that could win an election now, every election quorum of one shares a voter with every election quorum and every commit quorum of the other.",
            "§3.4, §4.3", "quorum_intersection", needs [Peers],
            constrains ["configuration", "transition/election", "transition/replication"],
            "An enumeration also compares all majorities of 1 to 7 voters, and all joint configurations of up to 6 servers with each other and with both their halves.";
        NonDisruption: "Servers that do not hear the leader, and are no quorum, cannot depose it while the other voters hear it.",
            "§4.2.3, §9.6", "leader_undisturbed", needs [SettledLeader],
            constrains ["transition/term", "transition/pre_vote", "transition/request_vote"],
            "Every other voter has heard this leader. Only the servers that the slice names time out, and their terms are not already higher. A voter that believes the leader to be gone counts as one that does not hear it.";
    }
    "spec/src/property/restart.rs" => {
        RestartRecovers: "After a crash at any moment, a server is a follower with the written term, vote and log, and with every durable committed entry.",
            "§3.8, §5.1", "restart_recovers", needs [Crashes],
            constrains ["protocol", "durable", "transition/durability"],
            "An entry counts if the server knew that it was committed. The log has no gap and no entry of a later term, and the commit index is the end of the snapshot. The claim is checked in every state of every server, for each number of pending writes that a crash may keep. The disk keeps what it reported durable.";
        DurableIndexSound: "The entries that a server considers durable are on its disk.",
            "§3.8", "durable_index_sound", needs [Entries],
            constrains ["transition/replication", "transition/durability", "durable"],
            "The disk keeps what it reported durable.";
    }
    "spec/src/property/membership.rs" => {
        JointQuorum: "Elections and commits need a majority of the voters. In a joint configuration they need a majority of the old voters and one of the new voters.",
            "§4.3", "joint_quorum", needs [Peers],
            constrains ["configuration", "transition/election", "transition/replication"];
        OneConfigInFlight: "A leader changes the members one committed step at a time, and the voters only through a joint configuration.",
            "§4.1, §4.3", "one_config_in_flight", needs [Changes],
            constrains ["transition/membership", "configuration"],
            "An entry of the leader's own term must be committed too. A joint configuration is followed by exactly its new half. A simple configuration is followed by a joint one, or by one with the same voters. The leader appends a joint one only after its new voters have caught up.";
        ConfigFollowsLog: "A server uses the latest configuration in its log, committed or not.",
            "§4.1, §4.3", "config_follows_log", needs [Changes],
            constrains ["transition/membership", "log"],
            "This holds through every append, truncation and restart. A leader sends to every member of that configuration.";
    }
    "model/checker/src/links/run.rs" => {
        StableLeader: "A leader with open links to and from a quorum is not deposed again and again forever.",
            "§4.2.3, §6.2, §9.6", "check", needs [Cycles],
            constrains ["transition/term", "transition/pre_vote", "transition/request_vote"],
            "This is decided by a search for cycles under each pattern of cut links (`check links`), not in the slices. Any finite number of depositions is allowed. Messages over open links arrive at once, and a server that hears its leader does not time out.";
    }
    "model/checker/src/state_space/progress/mod.rs" => {
        ElectionProgress: "From every reachable state, some fault-free run elects a leader that every member in reach follows.",
            "§3.4, §9.6", "SliceModel::progress", needs [Calm],
            constrains ["transition/election", "transition/pre_vote", "transition/term", "transition/transmit"],
            "As for NoDeadlock, but the servers may take turns in another order. A member is in reach if messages pass in both directions. NoDeadlock says whether that leader can commit. With a node's settings, a candidate also repeats its requests once in each heartbeat interval.";
        NoDeadlock: "From every reachable state, some fault-free run elects a leader that commits an entry of its term.",
            "§3.9", "SliceModel::progress", needs [Calm],
            constrains ["transition/election", "transition/pre_vote", "transition/term", "transition/transmit"],
            "One run of bounded length is enough (AG EF). In this run the servers take turns in some order, and a server that hears a leader does not time out.";
        CommitProgress: "From every reachable state, some fault-free run commits the leader's new commands on every server in reach.",
            "§3.5, §3.9", "SliceModel::progress", needs [Peers, Entries, Calm],
            constrains ["transition/transmit", "transition/replication", "transition/append_entries"],
            "As for NoDeadlock, but the servers may take turns in another order. Commands are also committed while one follower's disk stays stalled, if no link is cut and the other servers are a quorum. That stall begins after the first exchange of messages. With a node's settings, a leader also accepts commands exactly up to `max_uncommitted`.";
        ReplicationProgress: "From every reachable state, some fault-free run gives every server in reach the leader's log.",
            "§3.5, §3.9", "SliceModel::progress", needs [Peers, Entries, Calm],
            constrains ["transition/transmit", "transition/replication", "transition/append_entries"],
            "As for NoDeadlock, but the servers may take turns in another order. The leader also learns that the servers have its log. With a node's settings, it keeps its window, sends new entries at once and a heartbeat in each interval, and sends the entries of a probe once.";
        ReconfigCompletes: "From every reachable state, some fault-free run completes the membership change under way.",
            "§4.2.2, §4.3", "SliceModel::progress", needs [Changes, OpenLinks],
            constrains ["transition/membership", "configuration"],
            "As for NoDeadlock. Some leader ends with a committed simple configuration that names it and has no target. If a removed leader steps down, the run goes on. Every named server must be in reach: by design, a joint configuration waits for its new voters. With pre-vote on, a removed voter or learner commits its removal, if it is in no later term than the leader. If its log lacks earlier entries, it only gets the message, and only from a leader that it knows. With a node's settings, the leader appends each configuration as soon as it may.";
        SnapshotProgress: "From every reachable state, some fault-free run gives every server in reach what the leader's snapshot covers.",
            "§5.3", "SliceModel::progress", needs [Snapshots, Calm],
            constrains ["transition/snapshot", "transition/transmit", "log"],
            "As for NoDeadlock. The leader also learns that the servers have it. A transfer that is under way when the run begins is reported lost only if its receiver lacks the leader's snapshot.";
        ReadProgress: "From every reachable state, some fault-free run answers every waiting read.",
            "§6.4", "SliceModel::progress, reads::waits_for", needs [Reads, Calm],
            constrains ["transition/read", "transition/replication", "read_view"],
            "As for NoDeadlock. This applies to reads at the leader and at its followers. Until then, the server that was asked keeps waiting for the answer. A crash loses the reads of its server. A read may fail only in the step in which its server stops leading. The leader also serves a read while one follower's disk stays stalled, as for CommitProgress. With a node's settings, a follower asks again once in each heartbeat interval.";
        TransferProgress: "From every reachable state, some fault-free run ends the transfer of leadership under way, and a new transfer succeeds.",
            "§3.10", "SliceModel::progress", needs [Transfers, Calm],
            constrains ["transition/transfer", "transition/transmit"],
            "As for NoDeadlock. If the target is a voter in reach of the leader, it becomes leader. Cut links can prevent that: the target may reach no quorum, hear of a later term, or complete a waiting change that removes it. Then some leader must commit again. If the network loses the TimeoutNow messages, the transfer costs the leader nothing. If the target's disk stays stalled, as for CommitProgress, the cluster commits commands again. With a node's settings, every TimeoutNow is also compared with the target's match index.";
    }
    "spec/src/property/refines/mod.rs" => {
        Refines: "Every step, message and restart of a server is a sequence of steps of the machine that is proved safe without bounds.",
            "§3, §4, §6.4", "refines_at, restarts_at", needs [],
            constrains ["protocol", "transition/election", "transition/request_vote", "transition/append_entries", "transition/replication", "transition/membership", "transition/snapshot", "transition/read", "transition/transfer", "transition/transmit"],
            "The proof is in `spec/proof`. This claim ties the code to it, within the bounds of the slices and of the one-server checks. It includes the promise not to vote, handovers and leases, each on the server's own clock. A node with `--verify` checks it in every step.";
    }
    "spec/src/property/reads.rs" => {
        LinearizableRead: "A read covers every entry that anyone knew to be committed when the read was requested, and no entry that is not committed.",
            "§6.4", "lease_read_is_linearizable, history::History::observe", needs [ReadsOrLeases],
            constrains ["transition/read", "transition/replication", "read_view"],
            "This applies to reads that ask a quorum and to lease reads. Lease reads need clocks within the declared bound. The reader sees the state after the returned index has been applied.";
        LeaseExclusive: "While a server may serve lease reads, no later term has a leader or has had one.",
            "§6.4.1", "lease_exclusive", needs [Leases],
            constrains ["protocol", "read_view", "transition/transfer", "params"],
            "The clocks keep the declared bound, and they count the time in which a machine is suspended.";
        PublishedInTime: "If a step changes the term, leader, commit index or lease, readers see that before any message or acknowledgement leaves. Other steps publish nothing.",
            "§6.4", "published_in_time", needs [], constrains ["protocol", "read_view"],
            "Building a request changes nothing that is published. The driver performs effects in the order of their fields.";
        ConfirmationSound: "Only a server's own reply to a request of the leader's term confirms a read or gives a promise.",
            "§6.4", "confirmation_sound", needs [Peers, ReadsOrLeases],
            constrains ["transition/read", "transition/replication", "read_view"],
            "The reply counts for no later round, and for no later instant, than its request carried. With a node's settings, a lease is also compared with the replies of both majorities.";
    }
    "spec/src/property/lost_snapshot.rs" => {
        AddedTermPersisted: "A message about a lost snapshot carries its sender's term, and waits until that term is durable.",
            "§3.8", "added_term_persisted", needs [Repairs],
            constrains ["protocol", "transition/lost_snapshot"];
        KnownCommitSilent: "The news that an entry is committed changes nothing in a follower but the commit index.",
            "§3.8", "known_commit_silent", needs [Repairs],
            constrains ["transition/lost_snapshot"];
        KnownCommitInTerm: "A server accepts that an entry is committed only if its own term is at least the sender's.",
            "§3.6.3", "known_commit_in_term", needs [Repairs],
            constrains ["transition/lost_snapshot", "transition/term"];
        LostSnapshotSilent: "A server without its snapshot acknowledges nothing, and no message makes it campaign.",
            "§5.1", "lost_snapshot_silent", needs [Repairs],
            constrains ["protocol", "transition/lost_snapshot"];
        CopyCommitted: "A copy of a snapshot ends with an entry that its sender has committed, and has the configuration of that entry.",
            "§5.1", "copy_committed", needs [Repairs],
            constrains ["transition/lost_snapshot"];
    }
}
