//! What must hold in every state, and what some state must show.
//!
//! Each property has a function that finds the servers which break it.

use quorate_spec::{EntryId, Index, RoleName, Term};
use stateright::Property;

use crate::{Group, RaftModel, Server, State, servers_of};

type Pair<'a> = (&'a Server, &'a Server);

/// Every scenario checks all of these.
pub(crate) fn safety() -> Vec<Property<RaftModel>> {
    vec![
        Property::always("ElectionSafety", |_, state| two_leaders(state).is_none()),
        Property::always("QuorumIntersection", |_, state| disjoint_quorums(state).is_none()),
        Property::always("LeaseExclusive", |_, state| overtaken_lease(state).is_none()),
        Property::always("NonDisruption", |_, state| disrupted_leader(state).is_none()),
        Property::always("NoStaleRead", |_, state| {
            stale_lease(state).is_none() && servers_of(state).all(|s| s.past.stale_read.is_none())
        }),
        Property::always("StateMachineSafety", |_, state| conflicting_commits(state).is_none()),
        Property::always("NoFatalError", |_, state| {
            servers_of(state).all(|s| s.past.fatal.is_none() && !s.past.panicked)
        }),
    ]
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
    let overtakes = |holder: &Server, rival: &Server| rival.past.led.last() >= Some(&term(holder));
    rivals(state).find(|(holder, rival)| has_lease(holder) && overtakes(holder, rival))
}

/// A higher term has deposed a leader that a quorum hears, although no server had a right to begin
/// such a term. Hearing the leader is not enough: a pre-vote from an earlier silence can arrive late.
pub(crate) fn disrupted_leader(state: &State) -> Option<(&Server, Term)> {
    let mut deposed = servers_of(state).filter_map(|s| Some((s, s.past.deposed?)));
    deposed.find(|(leader, led)| {
        servers_of(state).all(|s| s.past.earned <= *led) && is_heard(state, leader, *led)
    })
}

/// A read under the first server's lease would miss an entry that the second has committed.
pub(crate) fn stale_lease(state: &State) -> Option<Pair<'_>> {
    pairs(state).find(|(holder, other)| has_lease(holder) && lags(holder, other))
}

/// Different entries are committed at one index, by two servers or by one at different times.
pub(crate) fn conflicting_commits(state: &State) -> Option<[(&Server, EntryId); 2]> {
    let commits = servers_of(state).flat_map(|s| s.past.committed.iter().map(move |it| (s, *it)));
    let mut all = Vec::from_iter(commits);
    all.sort_by_key(|(_, entry)| entry.index);
    let conflict = |a: EntryId, b: EntryId| a.index == b.index && a != b;
    all.windows(2).find(|two| conflict(two[0].1, two[1].1)).map(|two| [two[0], two[1]])
}

/// Each property, and the witness that shows it at stake. Without the witness, it holds trivially.
pub const STAKES: [(&str, &str); 7] = [
    ("ElectionSafety", "RivalInLeadersTerm"),
    ("QuorumIntersection", "WinnersDisagree"),
    ("LeaseExclusive", "RivalDuringLease"),
    ("NonDisruption", "RivalOfHeardLeader"),
    ("NoStaleRead", "LeaderLags"),
    ("StateMachineSafety", "LogsConflict"),
    ("NoFatalError", "LeaderInherits"),
];

/// A *witness* shows that the bounds leave room for a harmless event.
pub(crate) fn witnesses() -> Vec<Property<RaftModel>> {
    vec![
        // A server is a candidate for a term that another has led.
        Property::sometimes("RivalInLeadersTerm", |_, state| {
            let asks = |s: &Server| s.node.role().name() == RoleName::Candidate;
            rivals(state).any(|(a, b)| asks(b) && a.past.led.contains(&term(b)))
        }),
        // Two servers with different voters could each win an election.
        Property::sometimes("WinnersDisagree", |_, state| {
            let mut differ = rivals(state).filter(|(a, b)| a.quorums.differ(&b.quorums));
            differ.any(|(a, b)| could_win(state, a) && could_win(state, b))
        }),
        Property::sometimes("RivalDuringLease", |model, state| {
            rivals(state).any(|(a, b)| has_lease(a) && threatens(model, b, a))
        }),
        Property::sometimes("RivalOfHeardLeader", |model, state| {
            rivals(state).any(|(a, b)| threatens(model, b, a) && is_heard(state, a, term(a)))
        }),
        // A leader that may get a read does not know of a committed entry.
        Property::sometimes("LeaderLags", |model: &RaftModel, state| {
            let has_reads = model.cfg.params.lease.is_some() || model.cfg.is_sampled();
            has_reads && pairs(state).any(|(a, b)| a.node.is_leader() && lags(a, b))
        }),
        // A server's last entry differs from one that another has committed at that index.
        Property::sometimes("LogsConflict", |_, state| {
            rivals(state).any(|(a, b)| {
                let last = b.node.log().last();
                a.past.committed.iter().any(|it| it.index == last.index && *it != last)
            })
        }),
        // A leader must keep an entry that was committed in an earlier term.
        Property::sometimes("LeaderInherits", |_, state| {
            let is_older = |it: &EntryId, leader: &Server| it.term < term(leader);
            let mut led = pairs(state).filter(|(a, _)| a.node.is_leader());
            led.any(|(a, b)| b.past.committed.iter().any(|it| is_older(it, a)))
        }),
        // Two servers have led, each in its own term.
        Property::sometimes("LeaderChanged", |_, state| {
            servers_of(state).filter(|s| !s.past.led.is_empty()).count() > 1
        }),
        Property::sometimes("LeaderDeposed", |_, state| {
            servers_of(state).any(|s| s.past.deposed.is_some())
        }),
        // A restarted server has waited until it may vote again.
        Property::sometimes("RestartedVoter", |_, state| {
            servers_of(state).any(|s| has_restarted(s) && s.node.promised_until() <= s.now)
        }),
        Property::sometimes("LedAfterBlackout", |_, state| {
            servers_of(state).all(has_restarted) && servers_of(state).any(|s| s.node.is_leader())
        }),
        Property::sometimes("LeaseWhileJoint", |_, state| {
            servers_of(state).any(|s| s.quorums.members.is_joint() && has_lease(s))
        }),
        Property::sometimes("ElectedWhileJoint", |_, state| {
            servers_of(state).filter(|s| s.node.is_leader()).any(|s| {
                let (index, members) = s.node.log().latest_configuration();
                members.is_joint() && s.node.log().term_at(index) < Some(term(s))
            })
        }),
        Property::sometimes("ChangeCompleted", |model: &RaftModel, state| {
            servers_of(state).any(|s| {
                let (index, members) = s.node.log().latest_configuration();
                let voters = Group::of(members.voters.iter().copied());
                !members.is_joint() && index <= s.view.commit_index && voters != model.cfg.voters
            })
        }),
    ]
}

/// Whether the server may campaign, and the logs that are no newer than its own form its quorum.
fn could_win(state: &State, candidate: &Server) -> bool {
    let Server { node, quorums, .. } = candidate;
    let superseded = node.log().superseded_configuration(node.commit_index());
    let mut known = superseded.into_iter().chain([&quorums.members]);
    let voters = servers_of(state).filter(|s| s.node.log().last() <= node.log().last());
    known.any(|members| members.is_voter(node.id())) && quorums.elects(group(voters))
}

/// Whether the rival campaigns for a later term than this leader's, within the bounds.
fn threatens(model: &RaftModel, rival: &Server, leader: &Server) -> bool {
    let wanted = match rival.node.role().name() {
        RoleName::PreCandidate => term(rival).next(),
        RoleName::Candidate => term(rival),
        RoleName::Follower | RoleName::Leader => return false,
    };
    leader.node.is_leader() && term(leader) < wanted && wanted <= model.cfg.max_term
}

/// The servers that have heard the leader of this term within an election timeout.
pub(crate) fn hearers(state: &State, led: Term) -> Group {
    group(servers_of(state).filter(|s| s.past.heard.is_some_and(|(heard, _)| heard == led)))
}

fn is_heard(state: &State, leader: &Server, led: Term) -> bool {
    leader.quorums.commits(hearers(state, led).with(leader.node.id()))
}

/// Whether the server would answer a read now, without a message to any peer.
pub(crate) fn has_lease(server: &Server) -> bool {
    server.view.lease_read(server.now).is_ok()
}

/// Whether the other server has ever committed more than the reader knows of.
pub(crate) fn lags(reader: &Server, other: &Server) -> bool {
    let known = reader.view.lease_read(reader.now).unwrap_or(reader.view.commit_index);
    known < other.past.committed.last().map_or(Index::ZERO, |entry| entry.index)
}

/// Only a restart makes a server forget a commit.
fn has_restarted(server: &Server) -> bool {
    lags(server, server)
}

fn term(server: &Server) -> Term {
    server.node.current_term()
}

fn group<'a>(servers: impl Iterator<Item = &'a Server>) -> Group {
    Group::of(servers.map(|server| server.node.id()))
}

/// Any two servers in both orders, and each server with itself.
fn pairs(state: &State) -> impl Iterator<Item = Pair<'_>> {
    servers_of(state).flat_map(|a| servers_of(state).map(move |b| (a, b)))
}

/// Any two different servers, in both orders.
fn rivals(state: &State) -> impl Iterator<Item = Pair<'_>> {
    pairs(state).filter(|(a, b)| a.node.id() != b.node.id())
}
