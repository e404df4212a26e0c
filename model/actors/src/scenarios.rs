//! Where each search begins, and the bounds that make it finite.

use quorate_spec::{
    Configuration, Durable, Duration, Input, Instant, Kind, NodeId, Params, RoleName, Target, Term,
};

use crate::actor::Raft;
use crate::{Msg, RaftActor, SERVERS, Server, State, Timer, pairs, servers};

/// What all clocks show when the search begins.
pub(crate) const START: Instant = Instant(10);
/// Any two clocks differ by at most this much.
pub(crate) const SKEW: Duration = Duration(1);

/// The shortest times that a node accepts with this skew: an election timeout of 4 ticks, and a
/// heartbeat at each tick. Production's formula gives a lease of 2.
const NODE: Params = Params::new(Duration(4), Duration(1)).with_lease(0, SKEW);

/// Far fewer states, but a node refuses these settings: heartbeats leave at any time, and entries are
/// not pipelined. The election timeout is 3 ticks, and the lease 1.
const SMALL: Params =
    Params { max_in_flight: 0, ..Params::new(Duration(3), Duration(0)).with_lease(0, SKEW) };

/// The start and the bounds of one search.
#[derive(Clone, Copy)]
pub struct Scenario {
    /// Its name on the command line.
    pub name: &'static str,
    /// The witnesses that the search must find.
    pub witnesses: &'static [&'static str],
    /// The properties that hold here only because their case cannot arise.
    pub vacuous: &'static [&'static str],
    pub(crate) params: Params,
    /// The first voters. Any other server begins with an empty disk.
    pub(crate) voters: &'static [NodeId],
    /// The voters that an operator may ask any leader for, at any time.
    pub(crate) new_voters: &'static [NodeId],
    /// Whether n0 already leads term 1. Otherwise all logs are empty.
    pub(crate) led: bool,
    /// Whether only elections happen: leaders send no requests, and only n0 and n1 campaign.
    pub(crate) elections_only: bool,
    /// A server in this term starts no campaign, and asks for no pre-vote.
    pub(crate) max_term: Term,
    /// How far each clock may advance. With 0, a campaign needs no timeout.
    pub(crate) ticks: u64,
    /// One of these servers may restart, once.
    pub(crate) restarts: &'static [NodeId],
    /// How many messages the network may hold.
    pub(crate) in_flight: usize,
}

/// Everything that the program and the tests search.
pub const SCENARIOS: [Scenario; 6] = [SHRINK, GROW, LEAVE, RESTART, LATE, VOTES];

/// The leader removes both followers, who may elect another leader meanwhile.
const SHRINK: Scenario = Scenario {
    name: "shrink",
    witnesses: &["LeaderDeposed", "LeaseWhileJoint", "ElectedWhileJoint", "ChangeCompleted"],
    vacuous: &[],
    params: SMALL,
    voters: &SERVERS,
    new_voters: &[NodeId(0)],
    led: true,
    elections_only: false,
    max_term: Term(2),
    ticks: 3,
    restarts: &[NodeId(0)],
    in_flight: 1,
};

/// A third server catches up and becomes a voter, and an election may interrupt the change.
const GROW: Scenario = Scenario {
    name: "grow",
    voters: &[NodeId(0), NodeId(1)],
    new_voters: &SERVERS,
    restarts: &[],
    ..SHRINK
};

/// The leader removes itself and hands over. No election timeout passes.
const LEAVE: Scenario = Scenario {
    name: "leave",
    witnesses: &["LeaderChanged", "LeaseWhileJoint", "ChangeCompleted"],
    params: NODE,
    new_voters: &[NodeId(1), NodeId(2)],
    ticks: 1,
    restarts: &SERVERS,
    ..SHRINK
};

/// A server restarts while a lease rests on its promise not to vote.
const RESTART: Scenario = Scenario {
    name: "restart",
    witnesses: &["LeaderChanged", "LeaderDeposed", "RestartedVoter"],
    new_voters: &SERVERS,
    restarts: &SERVERS,
    ..SHRINK
};

/// Two rivals campaign in two terms, and a vote can arrive a term late.
const LATE: Scenario = Scenario {
    name: "late",
    witnesses: &["LeaderChanged"],
    vacuous: &["LeaseExclusive", "NonDisruption"],
    params: NODE,
    new_voters: &SERVERS,
    led: false,
    elections_only: true,
    ticks: 0,
    restarts: &[],
    in_flight: 2,
    ..SHRINK
};

/// Two rivals campaign in one term, and a voter restarts between their requests.
const VOTES: Scenario = Scenario {
    name: "votes",
    witnesses: &["RestartedVoter"],
    params: Params::new(Duration(2), Duration(1)),
    max_term: Term(1),
    ticks: 2,
    restarts: &[NodeId(2)],
    in_flight: 1,
    ..LATE
};

impl Scenario {
    /// The scenario of this name.
    pub fn named(name: &str) -> Option<Scenario> {
        SCENARIOS.into_iter().find(|scenario| scenario.name == name)
    }

    /// The bounds on one server: whether this timer may fire.
    pub(crate) fn allows(&self, server: &Server, timer: Timer) -> bool {
        let node = &server.node;
        let only_votes = self.elections_only && node.id() == NodeId(2);
        let may_campaign = node.current_term() < self.max_term && !only_votes;
        match timer {
            Timer::Clock => server.now < START.after(Duration(self.ticks)),
            Timer::Deadline => may_campaign || node.is_leader(),
            Timer::Campaign => may_campaign && self.ticks == 0,
            Timer::Send(_) if node.is_leader() => !self.elections_only,
            // A follower's only requests are reads, which this model lacks.
            Timer::Send(_) => node.role().name() != RoleName::Follower,
            Timer::ChangeMembers => node.is_leader() && self.changes_voters(),
            Timer::Restart => self.restarts.contains(&node.id()) && !server.past.restarted,
        }
    }

    /// The bounds on the whole cluster.
    pub(crate) fn contains(&self, state: &State) -> bool {
        // One step tells both removed servers of their removal, so such a notice makes room for a second
        // message. With leases, notices are the only AppendEntries without a time.
        let is_notice =
            |Msg(it): &Msg| it.body.kind() == Kind::AppendEntries && it.stamp.sent.is_none();
        let has_notice = state.network.iter_deliverable().any(|envelope| is_notice(envelope.msg));
        state.network.len() <= if has_notice { self.in_flight.max(2) } else { self.in_flight }
            && pairs(state).all(|(a, b)| a.now <= b.now.after(SKEW))
            && servers(state).all(|s| s.node.current_term() <= self.max_term)
            && servers(state).filter(|s| s.past.restarted).count() <= 1
    }

    pub(crate) fn changes_voters(&self) -> bool {
        self.voters != self.new_voters
    }

    pub(crate) fn target(&self) -> Target {
        Configuration::of(self.new_voters.iter().copied()).destination()
    }

    /// The three actors, in the state in which the search begins.
    pub(crate) fn actors(self, raft: Raft) -> [RaftActor; 3] {
        let mut servers = SERVERS.map(|id| {
            let known = if self.voters.contains(&id) { self.voters } else { &[] };
            Server::boot(&raft, id, Durable::genesis(Configuration::of(known.iter().copied())))
        });
        if self.led {
            elect(&raft, &mut servers);
        }
        servers.iter_mut().for_each(|server| server.forget(&raft));
        servers.map(|initial| RaftActor { raft, scenario: self, initial })
    }
}

/// Makes n0 the leader of term 1, in three rounds: pre-votes, votes, and its first entry.
fn elect(raft: &Raft, [leader, followers @ ..]: &mut [Server; 3]) {
    leader.step(raft, Input::Tick);
    for _ in 0..3 {
        for follower in &mut *followers {
            let Some(request) = leader.request(raft, follower.node.id()) else { continue };
            follower.past.heard = Some(START);
            for reply in follower.receive(raft, leader.node.id(), request.message) {
                leader.receive(raft, follower.node.id(), reply.message);
            }
        }
    }
    assert!(leader.node.is_leader(), "n0 must win an election without faults");
}
