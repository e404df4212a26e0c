//! Measures a cluster in virtual time. It runs the same transition functions as production, with
//! one clock for all servers, message delays and disk latency.
//!
//! The simulation in [`crate::simulation`] chooses events at random to find violations. Here the
//! earliest event always happens next, to find how long things take.

use crate::draws::Draws;
use quorate_spec::role::Transition;
use quorate_spec::{
    Durable, Duration, Effects, Index, Input, Instant, Limit, Moment, NodeId, Params, Protocol,
    RoleName, Sound, Term,
};

use super::delay::Delay;
use super::quorum::simple;
use crate::server::queue::Queue;
use crate::server::{Outbox, Server};

/// The network delay and disk speed of a server.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Site {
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
    hosts: Vec<Host>,
    now: Instant,
    /// The inputs that will reach a server: messages and durable writes.
    under_way: Queue<(usize, Input)>,
    draws: Draws,
}

/// A server with its site.
#[derive(Clone)]
struct Host {
    server: Server,
    site: Site,
    /// When the disk will have finished all writes.
    disk_is_free: Instant,
    alive: bool,
    /// How often the server became a candidate.
    candidacies: u64,
}

/// How many election timeouts may pass until an expected event happens.
const PATIENCE: u64 = 10_000;

impl TimedCluster {
    /// A cluster in which server 0 leads term 1, and every server knows this and has committed the
    /// first entry. `seed` determines everything that happens afterwards.
    #[must_use]
    pub fn established(params: Params, sites: &[Site], seed: u64) -> TimedCluster {
        // The other servers have such long timeouts that server 0 campaigns first, and wins.
        let patient = Duration(params.election_timeout.0.saturating_mul(PATIENCE));
        let protocol =
            Protocol { rules: Sound, params: Params { election_jitter: patient, ..params } };
        let configuration = simple(sites.len() as u64);
        let start = |(id, site): (usize, &Site)| {
            let draw = if id == 0 { 0 } else { patient.0 - 1 };
            let durable = Durable::genesis(configuration.clone());
            let moment = Moment { now: Instant(0), draw };
            let server = Server::start(&protocol, NodeId(id as u64), durable, moment);
            Host { server, site: *site, disk_is_free: Instant(0), alive: true, candidacies: 0 }
        };
        let mut cluster = TimedCluster {
            hosts: sites.iter().enumerate().map(start).collect(),
            protocol,
            now: Instant(0),
            under_way: Queue::default(),
            draws: Draws(seed),
        };
        let knows = |host: &Host| host.server.node.commit_index() > Index::ZERO;
        cluster.run_while(|cluster| !cluster.hosts.iter().all(knows));
        cluster.protocol.params = params;
        cluster
    }

    /// The current time.
    #[must_use]
    pub fn now(&self) -> Instant {
        self.now
    }

    /// Uses this seed from now on.
    pub fn draw_from(&mut self, seed: u64) {
        self.draws = Draws(seed);
    }

    /// Stops server `id` forever. Messages that it has already sent still arrive.
    pub fn stop(&mut self, id: usize) {
        self.hosts[id].alive = false;
    }

    /// The term of the leader, if a running server leads.
    #[must_use]
    pub fn led_term(&self) -> Option<Term> {
        let alive = self.hosts.iter().filter(|host| host.alive).map(|host| &host.server.node);
        alive.filter(|node| node.is_leader()).map(|node| node.current_term()).max()
    }

    /// How often a server has become a candidate so far.
    #[must_use]
    pub fn candidacies(&self) -> u64 {
        self.hosts.iter().map(|host| host.candidacies).sum()
    }

    /// Proposes a command at server `id`. Returns the last index of the server's log.
    pub fn propose(&mut self, id: usize) -> Index {
        self.happen(id, Input::Propose { count: 1 });
        self.hosts[id].server.node.log().last().index
    }

    /// The commit index of server `id`.
    #[must_use]
    pub fn committed(&self, id: usize) -> Index {
        self.hosts[id].server.node.commit_index()
    }

    /// Runs all events before this time, which then becomes the current time.
    pub fn run_until(&mut self, end: Instant) {
        while self.next_at() < end {
            self.advance();
        }
        self.now = self.now.max(end);
    }

    /// Runs events for as long as the condition holds.
    ///
    /// # Panics
    /// If the condition still holds after 10,000 election timeouts. The expected event then cannot
    /// happen.
    pub fn run_while(&mut self, waits: impl Fn(&TimedCluster) -> bool) {
        let patience = Duration(self.protocol.params.election_timeout.0.saturating_mul(PATIENCE));
        let end = self.now.after(patience);
        while waits(self) {
            assert!(
                self.next_at() <= end,
                "the condition still holds after {PATIENCE} election timeouts"
            );
            self.advance();
        }
    }

    /// Runs until no message or write is under way.
    pub fn settle(&mut self) {
        self.run_while(|cluster| cluster.under_way.next_at().is_some());
    }

    /// The time of the next event: a message arrives, a write becomes durable, or a timer is due.
    fn next_at(&self) -> Instant {
        let timer = self.next_timer().map(|(at, _)| at);
        let arrival = self.under_way.next_at().map(Instant);
        timer.into_iter().chain(arrival).min().unwrap_or(Instant(u64::MAX))
    }

    fn next_timer(&self) -> Option<(Instant, usize)> {
        let alive = self.hosts.iter().enumerate().filter(|(_, host)| host.alive);
        let due = |host: &Host| self.protocol.next_deadline(&host.server.node).max(self.now);
        alive.map(|(id, host)| (due(host), id)).min()
    }

    /// Runs the next event.
    fn advance(&mut self) {
        let timer = self.next_timer();
        let arrival = self.under_way.take(timer.map_or(u64::MAX, |(due, _)| due.0));
        if let Some((at, (id, input))) = arrival {
            self.now = Instant(at);
            if self.hosts[id].alive {
                self.happen(id, input);
            }
        } else if let Some((due, id)) = timer {
            self.now = due;
            self.happen(id, Input::Tick);
        }
    }

    /// Does what a driver does: takes a step, performs its effects in order, and sends every due
    /// request.
    fn happen(&mut self, id: usize, input: Input) {
        let mut outbox = Outbox::default();
        if let Input::Persisted(_) = input {
            self.hosts[id].server.report(1, &mut outbox);
            self.send(std::mem::take(&mut outbox));
        }
        let moment = Moment { now: self.now, draw: self.draws.draw() };
        let mut effects = Effects::default();
        let Host { server, site, disk_is_free, candidacies, .. } = &mut self.hosts[id];
        // `Server::step` would also check claims about the whole log, which gets long here.
        self.protocol.step(&mut server.node, moment, input, &mut effects);
        assert!(effects.fatal.is_none(), "the simulated disks lose nothing");
        let stands = |(_, role, _): &&Transition| *role == RoleName::Candidate;
        *candidacies += effects.changed.iter().filter(stands).count() as u64;
        if let Some(persist) = &effects.persist {
            *disk_is_free = self.now.max(*disk_is_free).after(site.fsync);
            self.under_way.put(disk_is_free.0, (id, Input::Persisted(persist.id)));
        }
        server.perform(&mut effects, &mut outbox);
        let limit = Limit { entries: u64::MAX };
        server.transmit_all(&self.protocol, self.now, limit, &mut outbox);
        self.send(outbox);
    }

    fn send(&mut self, outbox: Outbox) {
        for envelope in outbox.messages {
            let (from, to) = (envelope.from.0 as usize, envelope.to.0 as usize);
            let delay = self.hosts[from.max(to)].site.link.draw(&mut self.draws);
            self.under_way.put(self.now.after(delay).0, (to, Input::Receive(envelope)));
        }
    }
}
