//! The default scenarios: where each search begins, and the numbers that bound it.
//!
//! Each scenario lists its servers, its terms, its messages in flight, and all that differs from
//! [`PLAIN`]. `group(&[0, 2])` are the servers n0 and n2. `bounds.rs` explains each field.

mod any_network;
mod changes;
mod deep;
mod everything;
mod families;
mod further;
mod reads;
mod settings;
mod symbolic;
mod walks;

use quorate_spec::{Duration, Instant, Params, Term};

use crate::Scenario;
use crate::quorums::group;
pub use deep::DEEP;
pub use families::family_of;
pub use families::{every_change, families};
pub use further::LARGE;
use further::SMALL;
use reads::{EXPIRE, READ, REREAD};
use settings::{EVICT, FAILOVER, MISLED, MIXED, NARROW, PROMISE, RELET};
pub use symbolic::{symbolic_defaults, symbolic_families};
pub use walks::WALKS;

/// What the program searches by default. The tests also search `five`, and the smaller [`families()`].
pub const SCENARIOS: [Scenario; 37] = [
    ELECT, LATE, REPEAT, EVEN, WIPE, HANDOVER, // Elections
    BLACKOUT, COMMAND, EIGHT, // Commits
    LEASE, THIRD, TRANSFER, // Leases
    LEAVE, REMOVE, REPLACE, ADD, SWAP, JOIN, // Changes of voters
    STALL, UNSYNCED, GAP, DEMOTE, ALONE, // Slow disks
    SNAPSHOT, INSTALL, COMPACT, RELOAD, // Snapshots
    READ, REREAD, EXPIRE, // Reads
    PROMISE, EVICT, MIXED, NARROW, // Other settings
    FAILOVER, MISLED, RELET, // Lost leaders
];

/// What all clocks show at first. The servers started long before.
pub(crate) const START: Instant = Instant(10);

/// No limit on crashes, commands or reads.
const ANY_NUMBER: Option<u8> = None;

/// The settings of a scenario without clocks.
const NO_LEASE: Params = Params::new(Duration(2), Duration(1));

/// For clocks that move in steps of 1: an election timeout of 4. Production's formula gives a lease of 2.
const FINE: Params = Params::new(Duration(4), Duration(1)).with_lease(0, Duration(1));

/// A node has no lease by default.
const FINE_WITHOUT_LEASE: Params = Params { lease: None, ..FINE };

/// For clocks that move in steps of 2: an election timeout of 6, and a lease of 2.
const COARSE: Params = Params::new(Duration(6), Duration(1)).with_lease(0, Duration(2));

/// The base of every search. `None` means "no limit", except for `new_voters`.
const PLAIN: Scenario = Scenario {
    name: "",
    witnesses: &[],
    is_monitored: true,
    keeps_journals: false,
    steps: 0,

    // Three voters begin with empty logs, and stay the only members.
    servers: group(&[0, 1, 2]),
    voters: group(&[0, 1, 2]),
    learners: group(&[]),
    new_voters: None,
    new_learners: group(&[]),
    requests_for_any_voters: 0,
    led: false,

    // There is one term, and one message at a time. It arrives once, or is lost.
    max_term: Term(1),
    in_flight: 1,
    is_per_link: false,
    is_any_network: false,
    has_room_for_notices: false,
    duplicates: false,
    is_lossy: true,

    // Nothing else happens.
    crashes: Some(0),
    loses_disks: false,
    commands: Some(0),
    reads: Some(0),
    has_slow_disks: false,
    has_snapshots: false,
    loses_snapshots: false,
    shares_snapshots: false,
    has_stores: false,
    has_transfers: false,
    loses_leaders: false,

    // There are no clocks and no leases.
    params: NO_LEASE,
    other_params: None,
    tick: Duration(1),
    ticks: 0,

    // All servers may campaign, even at once. Every leader sends all entries that are due.
    may_campaign: None,
    max_candidates: None,
    max_pre_candidates: None,
    last_sending_term: None,
    batch: None,
};

// ---- Elections ----

/// All three servers compete from empty logs, and crash at will.
const ELECT: Scenario = Scenario {
    name: "elect",
    witnesses: &["RivalInLeadersTerm", "RestartedVoter"],
    servers: group(&[0, 1, 2]),
    max_term: Term(1),
    in_flight: 1,
    crashes: ANY_NUMBER,
    ..PLAIN
};

/// A vote can arrive a term late.
const LATE: Scenario = Scenario {
    name: "late",
    witnesses: &["LateVote", "RivalInLeadersTerm", "LeaderChanged"],
    servers: group(&[0, 1, 2]),
    max_term: Term(2),
    in_flight: 2,
    may_campaign: Some(group(&[0, 1])),
    last_sending_term: Some(Term(0)),
    ..PLAIN
};

/// A vote can arrive twice. With five voters, one vote and the candidate's own are no majority.
const REPEAT: Scenario = Scenario {
    name: "repeat",
    witnesses: &["RepeatedVote", "RivalInLeadersTerm"],
    servers: group(&[0, 1, 2, 3, 4]),
    voters: group(&[0, 1, 2, 3, 4]),
    max_term: Term(1),
    in_flight: 2,
    duplicates: true,
    may_campaign: Some(group(&[0, 1])),
    last_sending_term: Some(Term(0)),
    ..PLAIN
};

/// Four voters can tie, and a candidate can lose a term although it got a vote.
const EVEN: Scenario = Scenario {
    name: "even",
    witnesses: &["TiedVote", "RivalInLeadersTerm", "ThirdTermLed"],
    servers: group(&[0, 1, 2, 3]),
    voters: group(&[0, 1, 2, 3]),
    led: true,
    max_term: Term(3),
    in_flight: 1,
    may_campaign: Some(group(&[0, 1])),
    max_pre_candidates: Some(1),
    last_sending_term: Some(Term(1)),
    is_lossy: false,
    ..PLAIN
};

/// A voter loses its disk, and so its vote.
const WIPE: Scenario = Scenario {
    name: "wipe",
    witnesses: &["LostVoterAsked", "RivalInLeadersTerm"],
    servers: group(&[0, 1, 2]),
    max_term: Term(1),
    in_flight: 1,
    crashes: ANY_NUMBER,
    loses_disks: true,
    last_sending_term: Some(Term(0)),
    ..PLAIN
};

/// The leader hands over while a rival campaigns. Disks are slow, and any server crashes.
const HANDOVER: Scenario = Scenario {
    name: "handover",
    witnesses: &["HandoverMeetsVote", "RivalInLeadersTerm", "VoteAwaitsDisk"],
    servers: group(&[0, 1, 2]),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    crashes: Some(1),
    has_slow_disks: true,
    has_transfers: true,
    may_campaign: Some(group(&[1, 2])),
    max_pre_candidates: Some(1),
    last_sending_term: Some(Term(1)),
    is_lossy: false,
    ..PLAIN
};

// ---- Commits ----

/// All servers crash after a commit, and elect another leader.
const BLACKOUT: Scenario = Scenario {
    name: "blackout",
    witnesses: &["RivalInLeadersTerm", "LeaderInherits", "LedAfterBlackout"],
    servers: group(&[0, 1, 2]),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    crashes: ANY_NUMBER,
    max_pre_candidates: Some(1),
    ..PLAIN
};

/// Either leader gets a command, which the second leader may have to keep or to replace.
const COMMAND: Scenario = Scenario {
    name: "command",
    witnesses: &["CommandCommitted", "RivalLacksCommit", "LogsConflict"],
    servers: group(&[0, 1, 2]),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    commands: Some(1),
    max_candidates: Some(1),
    ..PLAIN
};

/// Figure 8 of the Raft paper, with a change of voters as its entry: n0 leads again in a third term.
///
/// The followers become learners. Without leases, two notices of removal would not fit the network.
const EIGHT: Scenario = Scenario {
    name: "eight",
    witnesses: &[
        "OldEntryOnQuorum",
        "ThirdTermLed",
        "MajoritiesCouldMiss",
        "LogsConflict",
        "ChangeCompleted",
    ],
    servers: group(&[0, 1, 2]),
    new_voters: Some(group(&[0])),
    new_learners: group(&[1, 2]),
    led: true,
    max_term: Term(3),
    in_flight: 1,
    may_campaign: Some(group(&[0, 1])),
    max_candidates: Some(1),
    batch: Some(1),
    is_lossy: false,
    ..PLAIN
};

// ---- Leases ----

/// A lease expires, another server takes over, and any server crashes.
const LEASE: Scenario = Scenario {
    name: "lease",
    witnesses: &["RivalDuringLease", "RivalOfHeardLeader", "LeaderLags", "RestartedVoter"],
    servers: group(&[0, 1, 2]),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    crashes: Some(1),
    params: FINE,
    ticks: 4,
    ..PLAIN
};

/// A lease expires, and there are elections for three terms.
const THIRD: Scenario = Scenario {
    name: "third",
    witnesses: &["ThirdTermLed", "RivalDuringLease"],
    servers: group(&[0, 1, 2]),
    led: true,
    max_term: Term(3),
    in_flight: 1,
    params: FINE,
    ticks: 4,
    ..PLAIN
};

/// The leader may hand over to n1, or give that up. It may also remove both followers.
const TRANSFER: Scenario = Scenario {
    name: "transfer",
    witnesses: &["HandoverGivenUp", "RivalDuringLease", "LeaderChanged", "ChangeCompleted"],
    servers: group(&[0, 1, 2]),
    new_voters: Some(group(&[0])),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    params: COARSE,
    tick: Duration(2),
    ticks: 3,
    has_transfers: true,
    may_campaign: Some(group(&[1])),
    max_candidates: Some(1),
    last_sending_term: Some(Term(1)),
    is_lossy: false,
    ..PLAIN
};

// ---- Changes of voters ----

/// The leader removes itself and hands over.
const LEAVE: Scenario = Scenario {
    name: "leave",
    witnesses: &["LeaderChanged", "LeaseWhileJoint", "ChangeCompleted"],
    servers: group(&[0, 1, 2]),
    new_voters: Some(group(&[1, 2])),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    crashes: Some(1),
    params: FINE,
    ticks: 1,
    ..PLAIN
};

/// The leader removes both followers, who may elect another leader meanwhile.
const REMOVE: Scenario = Scenario {
    name: "remove",
    witnesses: &["WinnersDisagree", "LogsConflict", "ElectedWhileJoint", "LeaderDeposed"],
    servers: group(&[0, 1, 2]),
    new_voters: Some(group(&[0])),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    params: COARSE,
    tick: Duration(2),
    ticks: 3,
    max_candidates: Some(2),
    ..PLAIN
};

/// The two learners and the two followers change places. An election may interrupt that at any point.
const REPLACE: Scenario = Scenario {
    name: "replace",
    witnesses: &["MajoritiesCouldMiss", "ElectedWhileJoint", "ChangeCompleted"],
    servers: group(&[0, 1, 2, 3, 4]),
    learners: group(&[3, 4]),
    new_voters: Some(group(&[0, 3, 4])),
    new_learners: group(&[1, 2]),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    may_campaign: Some(group(&[0, 1])),
    max_pre_candidates: Some(1),
    last_sending_term: Some(Term(1)),
    is_lossy: false,
    ..PLAIN
};

/// Three voters become five, and the new servers must catch up from empty disks.
///
/// One term suffices, because QuorumIntersection asks who could win the next election.
const ADD: Scenario = Scenario {
    name: "add",
    witnesses: &["ChangeAwaitsVoter", "MajoritiesCouldMiss", "ChangeCompleted"],
    servers: group(&[0, 1, 2, 3, 4]),
    new_voters: Some(group(&[0, 1, 2, 3, 4])),
    led: true,
    max_term: Term(1),
    in_flight: 1,
    may_campaign: Some(group(&[0])),
    max_pre_candidates: Some(1),
    last_sending_term: Some(Term(1)),
    is_lossy: false,
    ..PLAIN
};

/// A new server with an empty disk takes the place of n1, and any server crashes.
const SWAP: Scenario = Scenario {
    name: "swap",
    witnesses: &["ChangeAwaitsVoter", "MajoritiesCouldMiss", "ChangeCompleted"],
    servers: group(&[0, 1, 2, 3]),
    new_voters: Some(group(&[0, 2, 3])),
    new_learners: group(&[1]),
    led: true,
    max_term: Term(1),
    in_flight: 1,
    crashes: Some(1),
    may_campaign: Some(group(&[0])),
    max_pre_candidates: Some(1),
    last_sending_term: Some(Term(1)),
    is_lossy: false,
    ..PLAIN
};

/// One voter becomes three. The new servers vote before they know of that, campaign and crash.
const JOIN: Scenario = Scenario {
    name: "join",
    witnesses: &["NewcomerVotes", "RivalInLeadersTerm", "ElectedWhileJoint", "ChangeCompleted"],
    servers: group(&[0, 1, 2]),
    voters: group(&[0]),
    new_voters: Some(group(&[0, 1, 2])),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    crashes: Some(1),
    max_pre_candidates: Some(1),
    last_sending_term: Some(Term(1)),
    is_lossy: false,
    ..PLAIN
};

// ---- Slow disks ----

/// All three servers compete from empty logs, with slow disks and crashes.
const STALL: Scenario = Scenario {
    name: "stall",
    witnesses: &["RivalInLeadersTerm", "VoteAwaitsDisk"],
    servers: group(&[0, 1, 2]),
    max_term: Term(1),
    in_flight: 1,
    crashes: ANY_NUMBER,
    has_slow_disks: true,
    ..PLAIN
};

/// A command reaches slow disks, while n1 campaigns and any server crashes.
const UNSYNCED: Scenario = Scenario {
    name: "unsynced",
    witnesses: &["CommandCommitted", "RivalLacksCommit", "LeaderLostEntry"],
    servers: group(&[0, 1, 2]),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    crashes: ANY_NUMBER,
    commands: Some(1),
    has_slow_disks: true,
    may_campaign: Some(group(&[1])),
    max_candidates: Some(1),
    last_sending_term: Some(Term(1)),
    ..PLAIN
};

/// A follower misses an entry, and refuses the next while its slow disk lacks an earlier one.
const GAP: Scenario = Scenario {
    name: "gap",
    witnesses: &["RefusalAheadOfDisk", "CommandCommitted"],
    servers: group(&[0, 1, 2]),
    max_term: Term(1),
    in_flight: 1,
    commands: Some(1),
    has_slow_disks: true,
    may_campaign: Some(group(&[0])),
    batch: Some(1),
    ..PLAIN
};

/// The leader makes n1 the only voter. Disks are slow, and any server crashes.
const DEMOTE: Scenario = Scenario {
    name: "demote",
    witnesses: &["LeaderLostChange", "MajoritiesCouldMiss", "ChangeCompleted"],
    servers: group(&[0, 1, 2]),
    new_voters: Some(group(&[1])),
    new_learners: group(&[0, 2]),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    crashes: Some(1),
    has_slow_disks: true,
    may_campaign: Some(group(&[0])),
    max_candidates: Some(1),
    is_lossy: false,
    ..PLAIN
};

/// Two voters become one, which then needs no vote but its own.
const ALONE: Scenario = Scenario {
    name: "alone",
    witnesses: &["OnlyVoterWaits", "LeaderChanged", "ChangeCompleted"],
    servers: group(&[0, 1]),
    voters: group(&[0, 1]),
    new_voters: Some(group(&[0])),
    new_learners: group(&[1]),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    crashes: ANY_NUMBER,
    has_slow_disks: true,
    max_candidates: Some(1),
    is_lossy: false,
    ..PLAIN
};

// ---- Snapshots ----

/// Snapshots and entries overtake each other.
const SNAPSHOT: Scenario = Scenario {
    name: "snapshot",
    witnesses: &["CommandCommitted", "SnapshotOvertaken"],
    servers: group(&[0, 1, 2]),
    max_term: Term(1),
    in_flight: 2,
    commands: Some(1),
    has_snapshots: true,
    may_campaign: Some(group(&[0])),
    is_lossy: false,
    ..PLAIN
};

/// A voter gets a snapshot of an earlier term, and may crash before a rival asks for its vote.
const INSTALL: Scenario = Scenario {
    name: "install",
    witnesses: &[
        "SnapshotMeetsVote",
        "RivalInLeadersTerm",
        "RivalLacksCommit",
        "LogsConflict",
        "RestartedVoter",
    ],
    servers: group(&[0, 1, 2]),
    max_term: Term(2),
    in_flight: 1,
    crashes: Some(1),
    has_snapshots: true,
    may_campaign: Some(group(&[1, 2])),
    max_candidates: Some(2),
    max_pre_candidates: Some(1),
    is_lossy: false,
    ..PLAIN
};

/// A snapshot carries a change of voters, while n1 campaigns.
const COMPACT: Scenario = Scenario {
    name: "compact",
    witnesses: &["SnapshotHasChange", "MajoritiesCouldMiss", "ChangeCompleted"],
    servers: group(&[0, 1, 2]),
    new_voters: Some(group(&[0])),
    new_learners: group(&[1, 2]),
    led: true,
    max_term: Term(2),
    in_flight: 1,
    has_snapshots: true,
    may_campaign: Some(group(&[1])),
    max_candidates: Some(1),
    is_lossy: false,
    ..PLAIN
};

/// A snapshot carries a change of voters, and any server crashes.
const RELOAD: Scenario = Scenario {
    name: "reload",
    witnesses: &["ChangeReloaded", "MajoritiesCouldMiss"],
    servers: group(&[0, 1, 2]),
    new_voters: Some(group(&[0])),
    new_learners: group(&[1, 2]),
    led: true,
    max_term: Term(1),
    in_flight: 1,
    crashes: Some(1),
    has_snapshots: true,
    may_campaign: Some(group(&[0])),
    max_candidates: Some(1),
    is_lossy: false,
    ..PLAIN
};

impl Scenario {
    /// The scenarios that belong to no family. [`families()`] lists the others.
    pub fn all() -> impl Iterator<Item = Scenario> {
        SCENARIOS.into_iter().chain(WALKS).chain(SMALL).chain(LARGE)
    }

    /// The scenario of this name, which may belong to a family.
    pub fn named(name: &str) -> Option<Scenario> {
        let families = families().chain(symbolic_families());
        let generated = || families.flat_map(|(_, all)| all).find(|it| it.name == name).copied();
        Scenario::all().find(|scenario| scenario.name == name).or_else(generated)
    }
}
