//! What must hold in every state. Each property has a function that finds the servers which break it.

use quorate_spec::{EntryId, Index, Term};
use quorate_symbolic::Reads;

use crate::witnesses::{Witness, stakes};
use crate::words::story::{self, Steps, Words};
use crate::{Bug, Group, RaftModel, Server, State, servers_of};

type Pair<'a> = (&'a Server, &'a Server);

/// The name of the property that the monitor decides.
pub const REFINES: &str = "Refines";

/// All that the model knows of one property. Only the name and the condition are required.
pub struct Invariant {
    /// Its name on the command line and in the results.
    pub name: &'static str,
    /// What must be true in every state.
    pub condition: fn(&RaftModel, &State) -> bool,
    /// The property `holds` only where one of these events puts it at stake.
    pub witnesses: &'static [Witness],
    /// Whether a scenario without clocks could never break it.
    pub needs_clocks: bool,
    /// Tests demand that one of these bugs breaks the property wherever it `holds`.
    pub bugs: &'static [Bug],
    /// What the condition reads of a state. This counts only once the condition is vetted.
    pub(crate) reads: Reads,
    /// Says who breaks the property at the end of a run.
    pub(crate) words: fn(&Steps) -> Option<Words>,
}

/// The fields that a property may leave out.
const PLAIN: Invariant = Invariant {
    name: "",
    condition: |_, _| false,
    witnesses: &[],
    needs_clocks: false,
    bugs: &[],
    reads: Reads::Everything,
    words: |_| None,
};

/// If a state breaks several properties, its run is about the first. So harm stands before Refines.
pub const PROPERTIES: &[Invariant] = &[
    Invariant {
        name: "ElectionSafety",
        condition: |_, state| two_leaders(state).is_none(),
        witnesses: &[stakes::RIVAL_IN_LEADERS_TERM.witness],
        bugs: &[Bug::VotesTwice],
        reads: Reads::Outlines,
        words: story::election_safety,
        ..PLAIN
    },
    Invariant {
        name: "QuorumIntersection",
        condition: |_, state| disjoint_quorums(state).is_none(),
        witnesses: &[stakes::MAJORITIES_COULD_MISS.witness],
        bugs: &[Bug::NoJointConsensus],
        reads: Reads::Outlines,
        words: story::quorum_intersection,
        ..PLAIN
    },
    Invariant {
        name: "LeaseExclusive",
        condition: |_, state| overtaken_lease(state).is_none(),
        witnesses: &[stakes::RIVAL_DURING_LEASE.witness],
        bugs: &[Bug::LongLease],
        reads: Reads::Outlines,
        words: story::lease_exclusive,
        ..PLAIN
    },
    Invariant {
        name: "NonDisruption",
        condition: |_, state| disrupted_leader(state).is_none(),
        witnesses: &[stakes::RIVAL_OF_HEARD_LEADER.witness],
        needs_clocks: true,
        bugs: &[Bug::NoPreVote],
        reads: Reads::Outlines,
        words: story::non_disruption,
    },
    Invariant {
        name: "NoStaleRead",
        condition: |_, state| {
            stale_lease(state).is_none() && servers_of(state).all(|s| s.past.stale_read.is_none())
        },
        witnesses: &[stakes::LEADER_LAGS.witness],
        // The leader that lags may be a deposed one, or a new one.
        bugs: &[Bug::LongLease, Bug::LeaseBeforeOwnCommit],
        reads: Reads::Outlines,
        words: story::no_stale_read,
        ..PLAIN
    },
    Invariant {
        name: "CommitSurvives",
        condition: |_, state| losable_commit(state).is_none(),
        // A snapshot or a slow disk can lose an entry without any election.
        witnesses: &[
            stakes::RIVAL_LACKS_COMMIT.witness,
            stakes::SNAPSHOT_OVERTAKEN.witness,
            stakes::REFUSAL_AHEAD_OF_DISK.witness,
        ],
        bugs: &[Bug::IgnoresLogs],
        reads: Reads::Outlines,
        words: story::commit_survives,
        ..PLAIN
    },
    Invariant {
        name: "StateMachineSafety",
        condition: |_, state| conflicting_commits(state).is_none(),
        witnesses: &[stakes::LOGS_CONFLICT.witness],
        bugs: &[Bug::IgnoresLogs],
        reads: Reads::Outlines,
        words: story::state_machine_safety,
        ..PLAIN
    },
    Invariant {
        name: "NoFatalError",
        condition: |_, state| servers_of(state).all(|s| s.past.fatal.is_none() && !s.past.panicked),
        witnesses: &[stakes::LOGS_CONFLICT.witness],
        bugs: &[Bug::IgnoresLogs],
        reads: Reads::Outlines,
        words: story::no_fatal_error,
        ..PLAIN
    },
    // Add your own properties here.
    Invariant {
        name: REFINES,
        condition: |_, state| servers_of(state).all(|s| s.past.rejections.is_empty()),
        bugs: &[Bug::ForgetsVote],
        reads: Reads::Outlines,
        words: story::refines,
        ..PLAIN
    },
];

impl Invariant {
    /// `None` for the name of a witness.
    pub fn named(name: &str) -> Option<&'static Invariant> {
        PROPERTIES.iter().find(|property| property.name == name)
    }

    /// Whether the project claims this property. No test makes demands of one without `bugs`.
    pub fn is_claimed(&self) -> bool {
        !self.bugs.is_empty()
    }
}

/// Two servers have led the same term, at once or one after the other.
pub(crate) fn two_leaders(state: &State) -> Option<Pair<'_>> {
    rivals(state).find(|(a, b)| !a.past.led.is_disjoint(&b.past.led))
}

/// Two servers could each win an election, or one server could. And one group of servers can elect
/// the first, while the others elect the second or commit for it.
pub(crate) fn disjoint_quorums(state: &State) -> Option<Pair<'_>> {
    let mut split = pairs(state).filter(|(a, b)| a.quorums.split(&b.quorums).is_some());
    split.find(|(a, b)| could_win(state, a) && could_win(state, b))
}

/// A server holds a lease by its own clock, although another has led its term or a later one.
pub(crate) fn overtaken_lease(state: &State) -> Option<Pair<'_>> {
    let mut leases = rivals(state).filter(|(holder, _)| has_lease(holder));
    leases.find(|(holder, rival)| rival.past.led.last() >= Some(&term(holder)))
}

/// A higher term has deposed a leader that a quorum hears, although no server had a right to begin
/// such a term. Hearing the leader is not enough: a pre-vote from an earlier silence can arrive late.
pub(crate) fn disrupted_leader(state: &State) -> Option<(&Server, Term)> {
    let mut deposed = servers_of(state).filter_map(|s| Some((s, s.past.deposed?)));
    deposed.find(|(leader, led)| {
        let nobody_had_a_right = servers_of(state).all(|s| s.past.earned <= *led);
        nobody_had_a_right && is_heard(state, leader, *led)
    })
}

/// A read under the first server's lease would miss an entry that the second has committed.
pub(crate) fn stale_lease(state: &State) -> Option<Pair<'_>> {
    pairs(state).find(|(holder, other)| has_lease(holder) && lags(holder, other))
}

/// If all servers crashed now, this server could win an election without this committed entry.
pub(crate) fn losable_commit(state: &State) -> Option<(&Server, EntryId)> {
    // A log that has the newest committed entry also has those before it.
    let newest = newest_commit(state)?;

    let mut lacking = servers_of(state).filter(|s| !s.disk.log.covers(newest));
    let winner = lacking.find(|candidate| {
        let quorums = &candidate.disk_quorums;

        // A new server knows no voters, and never campaigns. A rule such as "all voters" would elect it.
        !quorums.members.voters.is_empty()
            && quorums.elects(voters_after_blackout(state, candidate))
    })?;
    Some((winner, newest))
}

/// Entries of different terms are committed at one index, by two servers or by one at different
/// times. This does not compare what the entries contain, such as their configurations.
pub(crate) fn conflicting_commits(state: &State) -> Option<[(&Server, EntryId); 2]> {
    let mut commits = Vec::new();
    for server in servers_of(state) {
        commits.extend(server.past.committed.iter().map(|entry| (server, *entry)));
    }
    commits.sort_by_key(|(_, entry)| entry.index);

    let mut neighbours = commits.windows(2).map(|two| [two[0], two[1]]);
    neighbours.find(|[(_, a), (_, b)]| a.index == b.index && a != b)
}

/// The servers whose logs on disk are no newer than the candidate's.
pub(crate) fn voters_after_blackout(state: &State, candidate: &Server) -> Group {
    let last = candidate.disk.log.last();
    group(servers_that_vote(state).filter(|s| s.disk.log.last() <= last))
}

/// A server that has lost its disk returns under a new id. Only faulty rules let it vote for the old one.
fn servers_that_vote(state: &State) -> impl Iterator<Item = &Server> {
    servers_of(state).filter(|s| !s.past.has_lost_vote)
}

pub(crate) fn newest_commit(state: &State) -> Option<EntryId> {
    servers_of(state).filter_map(|s| s.past.committed.last().copied()).max()
}

/// Whether the server may campaign, and the logs that are no newer than its own form its quorum.
pub(crate) fn could_win(state: &State, candidate: &Server) -> bool {
    let Server { node, quorums, .. } = candidate;

    // A removed voter may campaign until its removal is committed.
    let superseded = node.log().superseded_configuration(node.commit_index());
    let was_voter = superseded.is_some_and(|members| members.is_voter(node.id()));
    let may_campaign = was_voter || quorums.members.is_voter(node.id());

    let voters = servers_that_vote(state).filter(|s| s.node.log().last() <= node.log().last());
    may_campaign && quorums.elects(group(voters))
}

/// The servers that have heard the leader of this term within an election timeout.
pub(crate) fn hearers(state: &State, led: Term) -> Group {
    group(servers_of(state).filter(|s| s.past.heard.is_some_and(|(heard, _)| heard == led)))
}

pub(crate) fn is_heard(state: &State, leader: &Server, led: Term) -> bool {
    leader.quorums.commits(hearers(state, led).with(leader.node.id()))
}

/// Whether the server would answer a read now, without a message to any peer.
pub(crate) fn has_lease(server: &Server) -> bool {
    server.view.lease_read(server.now).is_ok()
}

/// Whether the other server has ever committed more than the reader knows of.
pub(crate) fn lags(reader: &Server, other: &Server) -> bool {
    let known = reader.view.lease_read(reader.now).unwrap_or(reader.view.commit_index);
    let committed = other.past.committed.last().map_or(Index::ZERO, |entry| entry.index);
    known < committed
}

pub(crate) fn term(server: &Server) -> Term {
    server.node.current_term()
}

fn group<'a>(servers: impl Iterator<Item = &'a Server>) -> Group {
    Group::of(servers.map(|server| server.node.id()))
}

/// Any two servers in both orders, and each server with itself.
pub(crate) fn pairs(state: &State) -> impl Iterator<Item = Pair<'_>> {
    servers_of(state).flat_map(|a| servers_of(state).map(move |b| (a, b)))
}

/// Any two different servers, in both orders.
pub(crate) fn rivals(state: &State) -> impl Iterator<Item = Pair<'_>> {
    pairs(state).filter(|(a, b)| a.node.id() != b.node.id())
}
