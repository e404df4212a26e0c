//! Measures a cluster in virtual time. It runs the same transition functions as production, with
//! one clock for all servers, message delays and disk latency.
//!
//! The simulation in [`crate::simulation`] chooses events at random to find violations. Here the
//! earliest event always happens next, to find how long things take.

use quorate_spec::role::Transition;
use quorate_spec::{
    Durable, Duration, Effects, Index, Input, Instant, Limit, Moment, NodeId, Params, Protocol,
    RoleName, Sound, Term,
};
use quorate_testbed::draws::Draws;
use quorate_testbed::server::{SentMessages, Server};

use super::delay::Delay;
use super::quorum::simple;
use crate::event_loop::{Due, EventLoop, Ties};

/// The network delay and disk speed of a server.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct ServerSpeed {
    /// The delay of a message between server 0 and this one, in either direction. Between two other
    /// servers, the delay is that of the server with the higher number.
    pub link: Delay,
    /// The duration of a write, once the disk has started it.
    pub fsync: Duration,
}

/// A cluster with its pending events.
#[derive(Clone)]
pub struct TimedCluster {
    protocol: Protocol<Sound>,
    hosts: Vec<TimedServer>,
    events: EventLoop<!>,
    draws: Draws,
    /// How often a server has become a candidate so far.
    pub(super) candidacies: u64,
}

/// A server with its speed.
#[derive(Clone)]
struct TimedServer {
    server: Server,
    speed: ServerSpeed,
    alive: bool,
}

/// How many election timeouts may pass until an expected event happens.
const MOST_TIMEOUTS: u64 = 10_000;

impl TimedCluster {
    /// A cluster in which server 0 leads term 1, and every server knows this and has committed the
    /// first entry. `seed` determines everything that happens afterwards.
    #[must_use]
    pub fn established(params: Params, speeds: &[ServerSpeed], seed: u64) -> TimedCluster {
        // The other servers have such long timeouts that server 0 campaigns first, and wins.
        let long_jitter = Duration(params.election_timeout.0.saturating_mul(MOST_TIMEOUTS));
        let protocol =
            Protocol { rules: Sound, params: Params { election_jitter: long_jitter, ..params } };

        let configuration = simple(speeds.len() as u64);
        let mut hosts = Vec::new();
        for (id, speed) in speeds.iter().enumerate() {
            let draw = if id == 0 { 0 } else { long_jitter.0 - 1 };
            let durable = Durable::genesis(configuration.clone());
            let moment = Moment { now: Instant(0), draw };
            let server = Server::start(&protocol, NodeId(id as u64), durable, moment);
            hosts.push(TimedServer { server, speed: *speed, alive: true });
        }

        let mut cluster = TimedCluster {
            hosts,
            protocol,
            events: EventLoop::new(Ties::TimersLast),
            draws: Draws(seed),
            candidacies: 0,
        };
        for id in 0..speeds.len() {
            cluster.set_timer(id);
        }

        let has_committed = |host: &TimedServer| host.server.node.commit_index() > Index::ZERO;
        cluster.run_while(|cluster| !cluster.hosts.iter().all(has_committed));
        cluster.protocol.params = params;
        cluster
    }

    /// The current time.
    #[must_use]
    pub fn now(&self) -> Instant {
        Instant(self.events.now)
    }

    /// Uses this seed from now on.
    pub(crate) fn draw_from(&mut self, seed: u64) {
        self.draws = Draws(seed);
    }

    /// Stops server `id` forever. Messages that it has already sent still arrive.
    pub fn stop(&mut self, id: usize) {
        self.hosts[id].alive = false;
        self.events.crash(id);
    }

    /// The term of the leader, if a running server leads.
    #[must_use]
    pub(crate) fn led_term(&self) -> Option<Term> {
        let alive = self.hosts.iter().filter(|host| host.alive).map(|host| &host.server.node);
        alive.filter(|node| node.is_leader()).map(|node| node.current_term()).max()
    }

    /// Proposes a command at server `id`. Returns the last index of the server's log.
    pub fn propose(&mut self, id: usize) -> Index {
        self.operate(id, Input::Propose { count: 1 });
        self.hosts[id].server.node.log().last().index
    }

    /// The commit index of server `id`.
    #[must_use]
    pub fn committed(&self, id: usize) -> Index {
        self.hosts[id].server.node.commit_index()
    }

    /// Runs all events before this future time, which then becomes the current time.
    pub fn run_until(&mut self, end: Instant) {
        while self.advance(end.0 - 1) {}
        self.events.now = end.0;
    }

    /// Runs events for as long as the condition holds.
    ///
    /// # Panics
    /// If the condition still holds after 10,000 election timeouts. The expected event then cannot
    /// happen.
    pub(crate) fn run_while(&mut self, waits: impl Fn(&TimedCluster) -> bool) {
        let limit = Duration(self.protocol.params.election_timeout.0.saturating_mul(MOST_TIMEOUTS));
        let end = self.now().after(limit);
        while waits(self) {
            let advanced = self.advance(end.0);
            assert!(advanced, "the condition still holds after {MOST_TIMEOUTS} election timeouts");
        }
    }

    /// Runs until no message or write is under way.
    pub(crate) fn settle(&mut self) {
        self.run_while(|cluster| !cluster.events.is_idle());
    }

    /// Runs the next event. Returns `false` if there is none up to `end`.
    fn advance(&mut self, end: u64) -> bool {
        let Some(due) = self.events.next(end) else { return false };
        match due {
            Due::Arrival(envelope) => {
                self.operate(envelope.to.0 as usize, Input::Receive(envelope))
            }
            Due::Timer(id) => self.operate(id, Input::Tick),
            Due::Written(id) => {
                let mut outbox = SentMessages::default();
                let write = self.hosts[id].server.report(1, &mut outbox);
                self.send(outbox);
                self.operate(id, Input::Persisted(write.expect("the disk has begun this write")));
            }
        }
        true
    }

    /// Does what a driver does: takes a step, performs its effects in order, and sends every due
    /// request.
    fn operate(&mut self, id: usize, input: Input) {
        if !self.hosts[id].alive {
            return;
        }

        let moment = Moment { now: self.now(), draw: self.draws.draw() };
        let mut effects = Effects::default();
        let TimedServer { server, speed, .. } = &mut self.hosts[id];
        // `Server::step` would also check claims about the whole log, which gets long here.
        self.protocol.step(&mut server.node, moment, input, &mut effects);
        assert!(effects.fatal.is_none(), "the simulated disks lose nothing");

        let is_candidacy = |(_, role, _): &&Transition| *role == RoleName::Candidate;
        self.candidacies += effects.changed.iter().filter(is_candidacy).count() as u64;

        let replies = self.events.perform(server, &mut effects, speed.fsync.0);
        let requests = server.transmit_all(&self.protocol, moment.now, Limit { entries: u64::MAX });
        self.send(replies);
        self.send(requests);
        self.set_timer(id);
    }

    fn set_timer(&mut self, id: usize) {
        let deadline = self.protocol.next_deadline(&self.hosts[id].server.node);
        self.events.set_timer(id, deadline.max(self.now()).0);
    }

    fn send(&mut self, outbox: SentMessages) {
        for envelope in outbox.messages {
            let higher_id = envelope.from.0.max(envelope.to.0) as usize;
            let delay = self.hosts[higher_id].speed.link.draw(&mut self.draws);
            self.events.schedule(self.now().after(delay).0, Due::Arrival(envelope));
        }
    }
}
