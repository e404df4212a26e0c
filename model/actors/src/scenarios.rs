//! Where each search begins, and the numbers that bound it.

use quorate_spec::{
    Configuration, Durable, Duration, Instant, Kind, NodeId, Params, Protocol, RoleName, Rules,
    Term,
};

use crate::{Event, Group, Msg, Server, Timer};

/// What all clocks show at first. The servers started long before.
pub(crate) const START: Instant = Instant(10);
const THREE: Group = Group::first(3);

/// The start and the bounds of one search.
#[derive(Clone, Copy)]
pub struct Scenario {
    /// Its name on the command line.
    pub name: &'static str,
    /// The witnesses that the search must find.
    pub witnesses: &'static [&'static str],
    /// The protocol's settings.
    pub params: Params,
    /// All servers. One that is no voter or learner at first begins with an empty disk.
    pub servers: Group,
    /// The first voters.
    pub voters: Group,
    /// The first learners.
    pub learners: Group,
    /// The voters that an operator may ask any leader for, at any time. In a walk, any voters.
    pub new_voters: Group,
    /// Whether n0 already leads term 1. Otherwise all logs are empty.
    pub led: bool,
    /// The last term.
    pub max_term: Term,
    /// How far a clock advances at once. Any two clocks differ by at most this much.
    pub tick: Duration,
    /// How often each clock may advance. With 0, every timeout has passed by the next step.
    pub ticks: u64,
    /// How many servers may campaign at the same time.
    pub candidates: usize,
    /// How many of them may ask for pre-votes at the same time.
    pub pre_candidates: usize,
    /// How many crashes there may be, unless any number may.
    pub crashes: Option<u8>,
    /// How many messages the network may hold.
    pub in_flight: usize,
    /// Whether a message stays in flight after it has arrived, until it is lost.
    pub duplicates: bool,
    /// How many steps random walks take, if no search could visit every state.
    pub steps: usize,
    // The rest limits behaviour, and not numbers. Of the default scenarios, only `five` does that.
    /// The servers that may campaign.
    pub rivals: Group,
    /// The last term whose leader may send entries and heartbeats.
    pub sending: Term,
    /// Whether a message may be lost.
    pub is_lossy: bool,
}

/// What the program and the tests search by default.
pub const SCENARIOS: [Scenario; 7] = [ELECT, BLACKOUT, LEASE, LEAVE, REMOVE, TWICE, FIVE];

/// What they sample by default.
pub const WALKS: [Scenario; 4] = [WALK3, WALK5, RACE3, RACE5];

/// These run only by name, in seconds.
pub const SMALL: [Scenario; 3] = [
    Scenario { name: "votes", ..ELECT },
    Scenario { name: "restart", params: COARSE, tick: Duration(2), ticks: 3, ..LEASE },
    // A vote can arrive a term late.
    Scenario {
        name: "late",
        witnesses: &["RivalInLeadersTerm", "LeaderChanged"],
        max_term: Term(2),
        crashes: Some(0),
        in_flight: 2,
        rivals: Group::first(2),
        sending: Term(0),
        ..ELECT
    },
];

/// These run only by name, and take up to minutes.
pub const LARGE: [Scenario; 5] = [
    Scenario { name: "shrink", crashes: Some(1), ..REMOVE },
    Scenario {
        name: "grow",
        witnesses: &["LeaderDeposed", "ElectedWhileJoint", "ChangeCompleted"],
        voters: Group::first(2),
        new_voters: THREE,
        ..REMOVE
    },
    Scenario { name: "outage", witnesses: &["LedAfterBlackout"], crashes: None, ..SMALL[1] },
    Scenario { name: "cross", witnesses: &["LeaderLags"], crashes: Some(0), in_flight: 2, ..LEASE },
    // An old and a new voter campaign.
    Scenario { name: "newcomer", rivals: Group(0b1010), ..FIVE },
];

/// An election timeout of three ticks, and a lease of one.
const COARSE: Params = Params::new(Duration(6), Duration(1)).with_lease(0, Duration(2));

/// All three servers compete from empty logs, and crash at will.
const ELECT: Scenario = Scenario {
    name: "elect",
    witnesses: &["RivalInLeadersTerm", "RestartedVoter"],
    params: Params::new(Duration(2), Duration(1)),
    servers: THREE,
    voters: THREE,
    learners: Group(0),
    new_voters: THREE,
    led: false,
    max_term: Term(1),
    tick: Duration(1),
    ticks: 0,
    candidates: 5,
    pre_candidates: 5,
    crashes: None,
    in_flight: 1,
    duplicates: false,
    steps: 0,
    rivals: Group::ALL,
    sending: Term::LIMIT,
    is_lossy: true,
};

/// All servers crash after a commit, and elect another leader.
const BLACKOUT: Scenario = Scenario {
    name: "blackout",
    witnesses: &["RivalInLeadersTerm", "LeaderInherits", "LedAfterBlackout"],
    led: true,
    max_term: Term(2),
    pre_candidates: 1,
    ..ELECT
};

/// A lease expires, and another server takes over. Production's formula gives a lease of 2.
const LEASE: Scenario = Scenario {
    name: "lease",
    witnesses: &["RivalDuringLease", "RivalOfHeardLeader", "LeaderLags", "RestartedVoter"],
    params: Params::new(Duration(4), Duration(1)).with_lease(0, Duration(1)),
    ticks: 4,
    pre_candidates: 5,
    crashes: Some(1),
    ..BLACKOUT
};

/// The leader removes itself and hands over.
const LEAVE: Scenario = Scenario {
    name: "leave",
    witnesses: &["LeaderChanged", "LeaseWhileJoint", "ChangeCompleted"],
    new_voters: Group(0b110),
    ticks: 1,
    ..LEASE
};

/// The leader removes both followers, who may elect another leader meanwhile.
const REMOVE: Scenario = Scenario {
    name: "remove",
    witnesses: &["WinnersDisagree", "LogsConflict", "ElectedWhileJoint", "LeaderDeposed"],
    params: COARSE,
    new_voters: Group::first(1),
    tick: Duration(2),
    ticks: 3,
    candidates: 2,
    crashes: Some(0),
    ..LEASE
};

/// Two messages overtake each other, and each may arrive any number of times.
const TWICE: Scenario = Scenario {
    name: "twice",
    witnesses: &["LeaderInherits", "LeaderDeposed"],
    candidates: 1,
    crashes: Some(0),
    in_flight: 2,
    duplicates: true,
    ..BLACKOUT
};

/// Three voters become five by joint consensus, and an election may interrupt that at any point.
const FIVE: Scenario = Scenario {
    name: "five",
    witnesses: &["RivalInLeadersTerm", "WinnersDisagree", "ElectedWhileJoint", "ChangeCompleted"],
    servers: Group::ALL,
    learners: Group(0b11000),
    new_voters: Group::ALL,
    crashes: Some(0),
    rivals: Group::first(2),
    sending: Term(1),
    is_lossy: false,
    ..BLACKOUT
};

/// A walk also has commands, reads, transfers, snapshots, slow disks and any change of members.
const WALK3: Scenario = Scenario {
    name: "walk3",
    witnesses: &["RivalDuringLease", "RivalOfHeardLeader", "LeaderLags", "LogsConflict"],
    led: false,
    max_term: Term(20),
    ticks: 200,
    crashes: None,
    in_flight: 16,
    steps: 1_000_000,
    ..LEASE
};
const WALK5: Scenario = Scenario { name: "walk5", servers: Group::ALL, steps: 400_000, ..WALK3 };

/// Without clocks, elections and entries race far more often.
const RACE3: Scenario = Scenario {
    name: "race3",
    witnesses: &["RivalInLeadersTerm", "WinnersDisagree", "LeaderLags", "LogsConflict"],
    params: ELECT.params,
    ticks: 0,
    steps: 2_000_000,
    ..WALK3
};
const RACE5: Scenario =
    Scenario { name: "race5", servers: Group::ALL, voters: Group::ALL, steps: 400_000, ..RACE3 };

impl Scenario {
    /// Every scenario.
    pub fn all() -> impl Iterator<Item = Scenario> {
        SCENARIOS.into_iter().chain(WALKS).chain(SMALL).chain(LARGE)
    }

    /// The scenario of this name.
    pub fn named(name: &str) -> Option<Scenario> {
        Scenario::all().find(|scenario| scenario.name == name)
    }

    /// Whether random walks sample the scenario. Otherwise a search visits every state.
    pub fn is_sampled(&self) -> bool {
        self.steps > 0
    }

    /// When the clocks stop.
    pub(crate) fn end(&self) -> Instant {
        START.after(Duration(self.ticks * self.tick.0))
    }

    /// The timers of this server.
    pub(crate) fn timers(&self, id: NodeId) -> Vec<Timer> {
        let peers = || self.servers.ids().filter(move |peer| *peer != id);
        let mut timers = Vec::new();
        timers.extend((self.ticks > 0).then_some(Timer::Clock));
        timers.extend((self.crashes != Some(0)).then_some(Timer::Crash));
        // n0 may be the first leader.
        if self.rivals.with(NodeId(0)).has(id) {
            timers.push(Timer::Deadline);
            timers.extend(peers().map(Timer::Send));
            if self.new_voters != self.voters {
                timers.push(Timer::ChangeMembers(self.new_voters, Group(0)));
            }
        }
        if self.is_sampled() {
            timers.extend([Timer::Sync, Timer::Write, Timer::Campaign, Timer::Snapshot]);
            timers.extend(self.servers.ids().map(Timer::Read));
            for kind in [Timer::SendOne, Timer::SendTwice, Timer::Transfer, Timer::GiveUp] {
                timers.extend(peers().map(kind));
            }
            for voters in (1..=self.servers.0).map(Group) {
                let learners = [Group(0), self.servers.without(voters)];
                timers.extend(learners.map(|learners| Timer::ChangeMembers(voters, learners)));
            }
        }
        timers
    }

    /// The bounds on one server: whether this timer may fire.
    pub(crate) fn allows(&self, server: &Server, timer: Timer) -> bool {
        let node = &server.node;
        match timer {
            Timer::Clock => server.now < self.end(),
            Timer::Deadline => node.is_leader() || self.rivals.has(node.id()),
            Timer::Send(_) | Timer::SendOne(_) | Timer::SendTwice(_) => match node.role().name() {
                // A follower's only requests are the reads that it forwards.
                RoleName::Follower => !node.forwards().is_empty(),
                RoleName::PreCandidate => node.current_term() < self.max_term,
                RoleName::Candidate => true,
                RoleName::Leader => node.current_term() <= self.sending,
            },
            Timer::Sync => !server.writes.is_empty(),
            Timer::ChangeMembers(..) | Timer::Write | Timer::Transfer(_) | Timer::GiveUp(_) => {
                node.is_leader()
            }
            Timer::Crash | Timer::Campaign | Timer::Read(_) | Timer::Snapshot => true,
        }
    }

    /// The bounds on the whole cluster, with this many messages in flight.
    pub fn contains<'a>(
        &self,
        servers: impl Iterator<Item = &'a Server> + Clone,
        mut messages: impl Iterator<Item = &'a Msg>,
        in_flight: usize,
    ) -> bool {
        // One step tells two removed servers of their removal, so such a notice makes room for a second
        // message. With leases, notices are the only AppendEntries without a time.
        let is_notice = |msg: &Msg| {
            let Msg::Raft { message, .. } = msg else { return false };
            let has_no_time = self.params.lease.is_some() && message.stamp.sent.is_none();
            message.body.kind() == Kind::AppendEntries && has_no_time
        };
        let all = || servers.clone();
        let count = |role: RoleName| all().filter(|s| s.node.role().name() == role).count();
        (in_flight <= self.in_flight || (in_flight == 2 && messages.any(is_notice)))
            && all().all(|a| all().all(|b| a.now <= b.now.after(self.tick)))
            && all().all(|s| s.node.current_term() <= self.max_term)
            && count(RoleName::PreCandidate) <= self.pre_candidates
            && count(RoleName::PreCandidate) + count(RoleName::Candidate) <= self.candidates
            && self.crashes.is_none_or(|most| all().map(|s| s.past.crashes).sum::<u8>() <= most)
    }

    /// The servers, in the state in which the search begins.
    pub(crate) fn first_servers(&self, raft: &Protocol<impl Rules>) -> Vec<Server> {
        let mut first = Configuration::of(self.voters.ids());
        first.learners = self.learners.ids().collect();
        let mut servers = Vec::from_iter(self.servers.ids().map(|id| {
            let known = if first.is_member(id) { first.clone() } else { Configuration::default() };
            let mut server = Server::boot(raft, id, Durable::genesis(known), Instant(0));
            server.now = START;
            server.forget(raft, self);
            server
        }));
        if let (true, [leader, followers @ ..]) = (self.led, &mut servers[..]) {
            self.elect(raft, leader, followers);
        }
        servers
    }

    /// Makes n0 the leader of term 1, in four rounds: pre-votes, votes, its first entry, and the commit.
    fn elect(&self, raft: &Protocol<impl Rules>, leader: &mut Server, followers: &mut [Server]) {
        leader.react(raft, self, Event::Timer(Timer::Deadline));
        for _ in 0..4 {
            for follower in &mut *followers {
                let id = follower.node.id();
                for (_, request) in leader.react(raft, self, Event::Timer(Timer::Send(id))) {
                    for (_, reply) in follower.react(raft, self, Event::Message(NodeId(0), request))
                    {
                        leader.react(raft, self, Event::Message(id, reply));
                    }
                }
            }
        }
    }
}
