//! Applies the steps of a run to a cluster.

use quorate_spec::{Duration, Envelope, Index, Input, Node, NodeId, Target};
use quorate_testbed::draws::Draws;
use quorate_testbed::server::narrate;

use super::cluster::{PARAMS, SimulatedCluster};
use super::counts::Count;
use super::network::LinkId;
use super::server::SimulatedEvent;
use super::step::{TraceStep, Verb};

impl SimulatedCluster {
    /// Applies the step.
    pub fn apply(&mut self, step: &TraceStep) {
        self.counts.add(Count::Steps, 1);
        self.draws = Draws(u64::from(step.draw));

        let who = usize::from(step.who);
        let size = usize::from(step.size);
        let position = usize::from(step.draw);
        let link = self.network.link(size, who);

        match step.verb {
            Verb::Deliver => self.deliver(link),
            Verb::Hear => self.deliver_all_to(self.server_at(who)),
            Verb::Overtake => self.overtake(link, position),
            Verb::Duplicate => self.duplicate(link, position),
            Verb::Drop => self.lose(link, position),
            Verb::Report => self.report(who, size),
            Verb::Elapse => self.at_victim(who, SimulatedEvent::Elapse(span(size))),
            Verb::ElapseAll => self.elapse_all(who, span(size)),
            Verb::Timeout => self.at_victim(who, SimulatedEvent::TimeOut),
            Verb::Propose => self.propose(who, 1 + size as u64 % MOST_COMMANDS),
            Verb::ChangeMembers => self.change_members(who, size, position),
            Verb::Campaign => self.input(self.server_at(who), Input::Campaign),
            Verb::Crash => self.crash(who, size),
            Verb::TakeSnapshot => self.take_snapshot(self.server_at(who), size),
            Verb::StopMoving => self.stop_snapshot_transfer(who),
            Verb::Cut => {
                let ends = self.network.ends(link);
                self.cut(|from, to| (from, to) == ends);
            }
            Verb::Isolate => self.isolate(who, 1 + size % 3),
            Verb::Partition => {
                // Each server has one bit of `size`.
                let side = |server: usize| bits_from(size, server) & 1;
                self.cut(|from, to| side(from) != side(to));
            }
            Verb::Heal => self.heal(link),
            Verb::HealAll => self.heal_all(),
            Verb::Calm => (0..=size % LONGEST_CALM).for_each(|_| self.fair_round(|_| true)),
            Verb::Read => self.read(self.maybe_leader(who, size)),
            Verb::Transfer => self.transfer(who, size),
            Verb::Drift => self.drift(self.server_at(who), size),
            Verb::Pause => self.pause(self.maybe_leader(who, size), size / 2 % LONGEST_PAUSE),
        }
    }

    /// The server that a number of a step selects.
    fn server_at(&self, number: usize) -> usize {
        number % self.servers.len()
    }

    /// A server for a step that concerns leaders. In half of the cases, it looks for a leader
    /// first.
    fn maybe_leader(&self, start: usize, size: usize) -> usize {
        if size % 2 == 1 { self.leader_or_any(start) } else { self.server_at(start) }
    }

    /// The first leader, starting from this server. If there is none, this server.
    fn leader_or_any(&self, start: usize) -> usize {
        let leader = self.first(start, |id| self.servers[*id].node.is_leader());
        leader.unwrap_or(self.server_at(start))
    }

    /// A server that faults may affect. `None` if there is none.
    fn victim(&self, number: usize) -> Option<usize> {
        let position = number.checked_rem(self.exposed.len())?;
        self.exposed.get(position).copied()
    }

    /// The first suitable server, starting from this one.
    fn first(&self, start: usize, fits: impl Fn(&usize) -> bool) -> Option<usize> {
        (0..self.servers.len()).map(|i| self.server_at(start + i)).find(fits)
    }

    fn deliver(&mut self, start: LinkId) {
        if let Some(link) = self.network.delivering(start) {
            self.drain(link, 1);
        }
    }

    fn deliver_all_to(&mut self, id: usize) {
        for (link, count) in self.network.waiting() {
            if self.network.ends(link).1 == id {
                self.drain(link, count);
            }
        }
    }

    /// Delivers this many messages of the link, oldest first.
    pub(crate) fn drain(&mut self, link: LinkId, count: usize) {
        for _ in 0..count {
            if let Some((envelope, _)) = self.network.take_any(link, 0) {
                self.receive(envelope);
            }
        }
    }

    fn overtake(&mut self, start: LinkId, position: usize) {
        let Some(link) = self.network.delivering(start) else { return };
        if let Some((envelope, overtakes)) = self.network.take_any(link, position) {
            self.counts.add(Count::Overtakes, u64::from(overtakes));
            self.receive(envelope);
        }
    }

    fn duplicate(&mut self, start: LinkId, position: usize) {
        let Some(link) = self.network.delivering(start) else { return };
        if let Some(envelope) = self.network.copy_any(link, position) {
            self.counts.add(Count::Duplicates, 1);
            self.receive(envelope);
        }
    }

    fn receive(&mut self, envelope: Envelope) {
        self.input(envelope.to.0 as usize, Input::Receive(envelope));
    }

    fn lose(&mut self, start: LinkId, position: usize) {
        let Some(link) = self.network.busy(start) else { return };
        if !self.may_fail(link) {
            return;
        }

        if let Some((envelope, _)) = self.network.take_any(link, position) {
            self.counts.add(Count::Dropped, 1);
            let Envelope { from, to, .. } = &envelope;
            self.say(|| format!("lost from n{from} to n{to}: {}", narrate::message(&envelope)));
        }
    }

    fn may_fail(&self, link: LinkId) -> bool {
        let (from, to) = self.network.ends(link);
        self.exposed.contains(&from) || self.exposed.contains(&to)
    }

    fn report(&mut self, start: usize, size: usize) {
        if let Some(id) = self.with_pending_writes(start) {
            let pending = self.servers[id].disk.pending.len();
            self.operate(id, SimulatedEvent::Report(1 + size % pending));
        }
    }

    /// The first server with pending writes, starting from this one.
    fn with_pending_writes(&self, start: usize) -> Option<usize> {
        self.first(start, |id| !self.servers[*id].disk.pending.is_empty())
    }

    fn at_victim(&mut self, who: usize, event: SimulatedEvent) {
        if let Some(id) = self.victim(who) {
            self.operate(id, event);
        }
    }

    /// Lets time pass everywhere, with late timers at the servers that faults may affect. All other
    /// servers exchange messages in the meantime.
    fn elapse_all(&mut self, start: usize, by: Duration) {
        let exposed = self.exposed.to_vec();
        if exposed.len() < self.servers.len() {
            self.fair_round(|id| !exposed.contains(&id));
        }

        let by = self.time_passes(by);
        for i in 0..exposed.len() {
            self.at_victim(start + i, SimulatedEvent::Elapse(by));
        }
    }

    /// Lets time pass on all clocks together, if they are linked. Returns the time that each
    /// server's clock must still advance by itself.
    pub(crate) fn time_passes(&mut self, by: Duration) -> Duration {
        if !self.clocks.go_together() {
            return by;
        }
        self.clocks.pass(0, by);
        Duration(0)
    }

    /// Requests a membership change. The bits of `size` select the voters. Three bits of `draw` for
    /// each server select the learners, one in eight servers.
    fn change_members(&mut self, start: usize, size: usize, draw: usize) {
        let mut target = Target { voters: Default::default(), learners: Default::default() };
        for id in 0..self.servers.len() {
            if bits_from(size, id) & 1 == 1 {
                target.voters.insert(NodeId(id as u64));
            } else if bits_from(draw, id) & 0b111 == 0b111 {
                target.learners.insert(NodeId(id as u64));
            }
        }
        self.input(self.leader_or_any(start), Input::ChangeMembers(target));
    }

    fn propose(&mut self, start: usize, count: u64) {
        self.input(self.leader_or_any(start), Input::Propose { count });
    }

    /// Requests a read from the server, which needs a round of messages. Also counts whether the
    /// server would answer a lease read now. The check after each operation covers whether that
    /// read is correct.
    fn read(&mut self, id: usize) {
        let node = &self.servers[id].node;
        let later = |other: &Node| other.is_leader() && other.current_term() > node.current_term();
        let replaced = self.servers.iter().any(|other| later(&other.node));
        let leads = node.is_leader();
        let served = self.lease_read(id).is_ok();
        if self.protocol.params.lease.is_some() {
            self.counts.add(Count::LeaseReads, u64::from(served));
            self.counts.add(Count::LeaseReadsRefused, u64::from(leads && !served));
            self.counts.add(Count::PhantomsRefuse, u64::from(leads && !served && replaced));
        }

        self.last_read.0 += 1;
        self.input(id, Input::Read(self.last_read));
    }

    fn transfer(&mut self, start: usize, size: usize) {
        let from = self.leader_or_any(start);
        let others = (self.servers.len() - 1).max(1);
        let to = self.server_at(from + 1 + size % others);
        self.input(from, Input::TransferLeadership(NodeId(to as u64)));
    }

    fn drift(&mut self, id: usize, kind: usize) {
        let draw = self.draws.draw();
        let off = self.clocks.set_rate(id, kind, draw);
        self.counts.add(Count::RatesChanged, u64::from(self.clocks.go_together()));
        self.say(|| format!("n{id}'s clock is off by {off} ppm from here on"));
    }

    /// Suspends a server for some rounds. Its clock still advances if all clocks advance together.
    fn pause(&mut self, id: usize, rounds: usize) {
        self.say(|| format!("n{id} does nothing for {} rounds", rounds + 1));
        (0..=rounds).for_each(|_| self.fair_round(|other| other != id));
    }

    /// Takes a snapshot up to any committed entry after the latest snapshot, or up to one entry
    /// more, which the rules refuse.
    fn take_snapshot(&mut self, id: usize, size: usize) {
        let node = &self.servers[id].node;
        let base = node.log().base().index.0;
        let last = node.log().last().index.0;
        let end = node.commit_index().next().0.min(last);
        if end > base {
            let index = Index(base + 1 + size as u64 % (end - base));
            self.input(id, Input::SnapshotTaken { index });
        }
    }

    /// Ends a snapshot transfer of the first leader that has one, starting from this server. Either
    /// the leader has given up, or the transfer is complete.
    fn stop_snapshot_transfer(&mut self, start: usize) {
        let mut ids = (0..self.servers.len()).map(|i| self.server_at(start + i));
        if let Some((id, end)) = ids.find_map(|id| Some((id, self.end_of_transfer(id)?))) {
            self.input(id, end);
        }
    }

    /// The end of a snapshot transfer, if this server is sending a snapshot.
    pub(crate) fn end_of_transfer(&self, id: usize) -> Option<Input> {
        let mut peers = (0..self.servers.len() as u64).map(NodeId);
        peers.find_map(|peer| {
            let index = self.servers[id].snapshot_in_flight_to(peer)?;
            Some(Input::SnapshotFailed { peer, index })
        })
    }

    /// In half of the cases, crashes a server with pending writes, which has something to lose.
    fn crash(&mut self, start: usize, size: usize) {
        let writing = self.with_pending_writes(start).filter(|id| self.exposed.contains(id));
        let preferred = if size % 2 == 1 { writing } else { None };
        let Some(id) = preferred.or(self.victim(start)) else { return };

        let kept = size / 2 % (self.servers[id].disk.pending.len() + 1);
        self.operate(id, SimulatedEvent::Crash(kept));
    }

    /// Cuts the outgoing links of the server (1), the incoming links (2), or both (3).
    fn isolate(&mut self, who: usize, directions: usize) {
        let Some(id) = self.victim(who) else { return };
        let outgoing = directions & 1 != 0;
        let incoming = directions & 2 != 0;
        self.cut(|from, to| (from == id && outgoing) || (to == id && incoming));
    }

    fn cut(&mut self, which: impl Fn(usize, usize) -> bool) {
        let servers = self.servers.len();
        let links = (0..servers).flat_map(|from| (0..servers).map(move |to| (from, to)));

        let mut cut = Vec::new();
        for (from, to) in links.filter(|(from, to)| which(*from, *to)) {
            let link = self.network.link(from, to);
            if self.may_fail(link) && self.network.cut(link) {
                self.counts.add(Count::Cuts, 1);
                cut.push((from, to));
            }
        }
        self.say_links("is cut", "are cut", &cut);
    }

    fn heal(&mut self, start: LinkId) {
        if let Some(link) = self.network.broken(start) {
            self.network.heal(link);
            self.say_links("heals", "heal", &[self.network.ends(link)]);
        }
    }

    pub(crate) fn heal_all(&mut self) {
        if self.network.heal_all() {
            self.say(|| "every link heals".to_owned());
        }
    }
}

/// The maximum number of commands in one proposal.
const MOST_COMMANDS: u64 = 3;

/// The maximum number of rounds of the step `calm`.
const LONGEST_CALM: usize = 6;

/// The maximum length of a pause in rounds. It exceeds the longest election timeout.
const LONGEST_PAUSE: usize = 90;

/// A period of time: usually as long as some heartbeats, sometimes as long as an election timeout.
fn span(size: usize) -> Duration {
    let long = size.is_multiple_of(8);
    let scale = if long { PARAMS.election_timeout } else { PARAMS.heartbeat_interval };
    Duration(size as u64 / 8 % (scale.0 * 3 / 2))
}

/// The bits of a step's number from this server's position on. Servers beyond its last bit get zeros.
fn bits_from(number: usize, server: usize) -> usize {
    number.unbounded_shr(server as u32)
}
