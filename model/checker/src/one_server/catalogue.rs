//! The one-server checks.
//!
//! All inputs at once would make too many states. So each check takes the inputs of one job of the
//! server, and follows it in one role. The step that leaves the role is judged, and another check
//! goes on from there. The random runs mix all inputs.

use quorate_spec::RoleName::{self, Candidate, Follower, Leader, PreCandidate};

use super::bounds::Inputs::{self, *};
use super::bounds::{AGES, LONG_WAIT, OneServerCheck};
use super::members::Clusters::{
    AnyChange, Changing, Joining, Joint, Largest, Random, Voters, WithOthers,
};
use crate::slices::counts;

/// The name that selects the checks of [`first`].
pub const FAMILY: &str = "one-server";

const ANY_ROLE: &[RoleName] = &[Follower, PreCandidate, Candidate, Leader];
const CAMPAIGNS: &[RoleName] = &[Follower, PreCandidate, Candidate];

const LEADER: OneServerCheck = OneServerCheck {
    name: "",
    about: "",
    pinned: 0,
    runs: 0,
    clusters: Voters(3, 3),
    inputs: Inputs::set(&[]),
    last_inputs: Inputs::set(&[]),
    is_new: false,
    inherited: 0,
    roles: &[Leader],
    terms: 2,
    entries: 2,
    writes: 0,
    reads: 0,
    lease: false,
    heartbeat: 2,
    uncommitted: 2,
    window: 1,
    wait: LONG_WAIT,
    keeps_times: false,
};

const FOLLOWER: OneServerCheck =
    OneServerCheck { clusters: Voters(2, 2), roles: &[Follower], ..LEADER };

const RANDOM: OneServerCheck = OneServerCheck {
    clusters: Random,
    // A further group would change every run, and the steps that users have saved.
    inputs: Inputs::set(Inputs::GROUPS.split_at(Repairs as usize).0),
    inherited: 2,
    roles: ANY_ROLE,
    terms: 5,
    entries: 9,
    writes: 4,
    reads: 3,
    lease: true,
    window: 3,
    wait: 1,
    ..LEADER
};

/// The checks of `check` and of `check one-server`.
const FIRST: &[OneServerCheck] = &[
    OneServerCheck {
        name: "one-server-random",
        about: "Makes random runs that mix all inputs but lost snapshots, known commits and lost leaders, in random clusters with random settings.",
        runs: 1_200,
        ..RANDOM
    },
    OneServerCheck {
        name: "one-server-disk",
        about: "Takes entries and snapshots as a follower while three writes are pending, and crashes.",
        inputs: Inputs::set(&[Entries, Snapshots, Compactions, Reports]),
        last_inputs: Inputs::set(&[Crashes]),
        entries: 3,
        writes: 3,
        ..FOLLOWER
    },
    OneServerCheck {
        name: "one-server-log",
        about: "Takes the entries and snapshots of three terms, from an empty log on.",
        inputs: Inputs::set(&[Entries, Snapshots, Compactions, Crashes, Strays]),
        last_inputs: Inputs::set(&[VoteRequests]),
        is_new: true,
        terms: 3,
        entries: 3,
        ..FOLLOWER
    },
    OneServerCheck {
        name: "one-server-join",
        about: "Joins a cluster, learns of its promotion or removal, and may campaign.",
        clusters: Joining,
        inputs: Inputs::set(&[Entries, Snapshots, Compactions, Crashes]),
        last_inputs: Inputs::set(&[Timers, Transfers, Inquiries]),
        terms: 1,
        entries: 3,
        ..FOLLOWER
    },
    OneServerCheck {
        name: "one-server-members",
        about: "Gets configurations from two leaders, loses some, and may campaign.",
        clusters: AnyChange { voters: 2, servers: 2 },
        inputs: Inputs::set(&[Entries, Snapshots, Compactions]),
        last_inputs: Inputs::set(&[Timers, Transfers, Crashes]),
        entries: 3,
        ..FOLLOWER
    },
    OneServerCheck {
        name: "one-server-voter",
        about: "Votes and campaigns while its writes are pending, and crashes.",
        inputs: Inputs::set(&[
            Timers,
            Time,
            VoteRequests,
            VoteReplies,
            Heartbeats,
            Transfers,
            Reports,
            Crashes,
        ]),
        last_inputs: Inputs::set(&[Polls]),
        inherited: 1,
        roles: CAMPAIGNS,
        terms: 3,
        writes: 2,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-roles",
        about: "Passes through all roles in a new cluster, with a read and a lease.",
        clusters: Voters(1, 2),
        inputs: Inputs::set(&[
            Timers,
            Time,
            VoteRequests,
            Grants,
            Heartbeats,
            Acks,
            Reads,
            ForwardedReads,
            Transfers,
            Polls,
            Reports,
            Crashes,
        ]),
        is_new: true,
        roles: ANY_ROLE,
        writes: 1,
        reads: 1,
        lease: true,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-forward",
        about: "Forwards two reads to changing leaders, or answers them as leader.",
        inputs: Inputs::set(&[
            Timers,
            Time,
            Grants,
            Heartbeats,
            Acks,
            Reads,
            ForwardedReads,
            Broadcasts,
        ]),
        roles: ANY_ROLE,
        reads: 2,
        wait: AGES,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-election",
        about: "Counts votes and pre-votes among up to seven voters.",
        clusters: WithOthers(1, 7),
        inputs: Inputs::set(&[Timers, VoteReplies, Reports]),
        last_inputs: Inputs::set(&[Polls, Heartbeats]),
        roles: CAMPAIGNS,
        writes: 1,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-commit",
        about: "Commits its own entries and those of an earlier term, among up to seven voters.",
        clusters: WithOthers(1, 7),
        inputs: Inputs::set(&[Acks, Commands, Reports]),
        last_inputs: Inputs::set(&[Broadcasts]),
        inherited: 1,
        entries: 4,
        writes: 2,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-quorum",
        about: "Keeps or loses its quorum and its lease, among up to seven voters.",
        clusters: WithOthers(1, 7),
        inputs: Inputs::set(&[Acks, Time]),
        last_inputs: Inputs::set(&[Timers]),
        lease: true,
        wait: AGES,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-read",
        about: "Confirms a read, among up to seven voters.",
        clusters: WithOthers(1, 7),
        inputs: Inputs::set(&[Acks, Reads, Broadcasts]),
        reads: 1,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-reads",
        about: "Has two reads beside a command.",
        clusters: Voters(1, 3),
        inputs: Inputs::set(&[Acks, Commands, Reads, ForwardedReads, Broadcasts]),
        entries: 3,
        reads: 2,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-joint-election",
        about: "Counts votes in every joint configuration of up to seven servers.",
        clusters: Joint(7),
        inputs: Inputs::set(&[Timers, Grants]),
        roles: CAMPAIGNS,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-joint-commit",
        about: "Takes over every such configuration, and commits in it.",
        clusters: Joint(7),
        inputs: Inputs::set(&[Acks]),
        last_inputs: Inputs::set(&[Timers]),
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-joint",
        about: "Leads every change among up to seven servers to its end, with a quorum and a lease.",
        clusters: Changing(7),
        inputs: Inputs::set(&[Acks]),
        last_inputs: Inputs::set(&[Timers]),
        entries: 4,
        lease: true,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-joint-read",
        about: "Confirms a read during every change among up to seven servers.",
        clusters: Changing(7),
        inputs: Inputs::set(&[Acks, Reads, Broadcasts]),
        entries: 3,
        reads: 1,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-change",
        about: "Gets any request for members: it changes, redirects, cancels, hands over and leaves.",
        clusters: AnyChange { voters: 2, servers: 3 },
        inputs: Inputs::set(&[Acks, Changes, Transfers]),
        last_inputs: Inputs::set(&[Commands, Broadcasts, Timers, Inquiries]),
        inherited: 1,
        entries: 4,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-catch-up",
        about: "Waits for a new voter while commands go on.",
        clusters: AnyChange { voters: 1, servers: 2 },
        inputs: Inputs::set(&[Replies, Changes, Commands]),
        entries: 5,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-largest",
        about: "Follows and leads a change in a cluster with as many learners as a node accepts.",
        clusters: Largest,
        inputs: Inputs::set(&[Timers, Entries, Changes, Broadcasts]),
        last_inputs: Inputs::set(&[Acks]),
        roles: ANY_ROLE,
        entries: 3,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-pace",
        about: "Probes, streams and sends snapshots, whatever its peers answer.",
        clusters: WithOthers(1, 2),
        inputs: Inputs::set(&[Replies, Commands, Compactions, Polls]),
        last_inputs: Inputs::set(&[Inquiries]),
        entries: 4,
        window: 2,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-transfer",
        about: "Hands over with a lease, while its own disk or its successor stalls.",
        clusters: Voters(2, 2),
        inputs: Inputs::set(&[Replies, Commands, Transfers, Polls, Timers, Time, Reports]),
        entries: 3,
        writes: 1,
        lease: true,
        wait: AGES,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-successor",
        about: "Hands over to one of two followers, gives up, and tries the other.",
        inputs: Inputs::set(&[Acks, Commands, Transfers, Polls, Timers, Time]),
        last_inputs: Inputs::set(&[Reads]),
        entries: 3,
        reads: 1,
        lease: true,
        heartbeat: 4,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-time",
        about: "Runs every timer tick by tick.",
        clusters: Voters(2, 2),
        inputs: Inputs::set(&[Timers, Time, Grants, Heartbeats, Acks, Transfers, Polls]),
        roles: ANY_ROLE,
        lease: true,
        wait: 1,
        keeps_times: true,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-added",
        about: "Gets copies of snapshots and news of commits in every role, while a write is pending.",
        inputs: Inputs::set(&[Repairs, Timers, Grants, Heartbeats, Acks, Compactions, Reports]),
        last_inputs: Inputs::set(&[Entries, Crashes]),
        inherited: 2,
        roles: ANY_ROLE,
        entries: 4,
        writes: 1,
        ..FOLLOWER
    },
    OneServerCheck {
        name: "one-server-random-added",
        about: "Makes random runs that mix lost snapshots and known commits with the inputs of `one-server-random`.",
        inputs: Inputs::set(Inputs::GROUPS.split_at(Losses as usize).0),
        runs: 400,
        ..RANDOM
    },
    OneServerCheck {
        name: "one-server-failover",
        about: "Follows leaders with and without a lease tick by tick, restarts, and hears at any time that one is gone.",
        clusters: WithOthers(2, 2),
        inputs: Inputs::set(&[Losses, Heartbeats, Timers, Time, Crashes]),
        last_inputs: Inputs::set(&[VoteRequests]),
        roles: CAMPAIGNS,
        wait: 1,
        keeps_times: true,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-random-failover",
        about: "Makes random runs that mix the news that a leader is gone with all other inputs.",
        inputs: Inputs::set(&Inputs::GROUPS),
        runs: 400,
        ..RANDOM
    },
];

/// The checks that `check --all` adds.
const MORE: &[OneServerCheck] = &[
    OneServerCheck {
        name: "one-server-random-more",
        about: "Makes ten times as many random runs.",
        runs: 12_000,
        ..RANDOM
    },
    OneServerCheck {
        name: "one-server-change-more",
        about: "Gets two changes in a row.",
        clusters: AnyChange { voters: 2, servers: 3 },
        inputs: Inputs::set(&[Acks, Changes]),
        entries: 5,
        ..LEADER
    },
    OneServerCheck {
        name: "one-server-pace-more",
        about: "Probes, streams and sends snapshots to two followers.",
        inputs: Inputs::set(&[Replies, Commands, Compactions, Broadcasts]),
        inherited: 1,
        entries: 4,
        window: 2,
        ..LEADER
    },
];

/// The checks of a first `check`.
#[must_use]
pub fn first() -> Vec<OneServerCheck> {
    FIRST.iter().map(with_count).collect()
}

/// The checks of `check --all`.
#[must_use]
pub fn all() -> Vec<OneServerCheck> {
    FIRST.iter().chain(MORE).map(with_count).collect()
}

fn with_count(check: &OneServerCheck) -> OneServerCheck {
    OneServerCheck { pinned: counts::pinned(check.name).unwrap_or(0), ..*check }
}

/// The check with this name, or those of [`first`] for [`FAMILY`].
#[must_use]
pub fn named(name: &str) -> Vec<OneServerCheck> {
    if name == FAMILY { first() } else { all().into_iter().filter(|it| it.name == name).collect() }
}
