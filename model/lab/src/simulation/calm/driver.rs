//! Drives a copy of a cluster without faults. All clocks advance together, and each message and each
//! write takes one round.
//!
//! Like a real driver, it wakes a server only for an input or at the server's own deadline.

use quorate_spec::role::Pace;
use quorate_spec::{
    Duration, Effects, Envelope, Gate, Input, Instant, Limit, Message, Moment, Node, NodeId,
    Outgoing, Protocol, Token, WriteId,
};
use quorate_testbed::draws::Draws;
use quorate_testbed::rules::guards::Guards;

use super::outset::{LastFault, Outset};
use crate::simulation::cluster::SimulatedCluster;
use crate::simulation::server::MOST_ENTRIES;

/// The ticks of a round with messages or writes: a twentieth of a heartbeat interval.
const LATENCY: u64 = 5;

/// The most requests to one peer in one round. Only a bug makes a server send for ever.
const MOST_REQUESTS: usize = 64;

pub(super) struct CalmCluster<'a> {
    origin: &'a SimulatedCluster,
    servers: Vec<CalmServer>,
    under_way: Vec<Envelope>,
    /// The reads without an answer.
    pub(super) waiting_reads: Vec<(NodeId, Token)>,
    /// The servers that have served a read.
    pub(super) readers: Vec<NodeId>,
    last_read: Token,
    /// The ticks since the calm has begun.
    pub(super) elapsed: u64,
    pub(super) draws: Draws,
    effects: Effects,
}

struct CalmServer {
    node: Node,
    gate: Gate<(NodeId, Message)>,
    /// The last write, if the disk has not reported it yet.
    writing: Option<WriteId>,
    /// The time on its clock when the calm began.
    start: Instant,
    is_down: bool,
    /// Whether it has had an input since it last sent its requests.
    is_awake: bool,
}

impl<'a> CalmCluster<'a> {
    pub(super) fn new(origin: &'a SimulatedCluster, outset: Outset, seed: u64) -> Self {
        let servers = origin.servers.iter().enumerate().map(|(number, server)| CalmServer {
            node: server.node.clone(),
            gate: server.gate.clone(),
            writing: (!server.disk.pending.is_empty()).then(|| server.node.last_write()),
            start: origin.clocks.now(number),
            is_down: outset.is_down(server.node.id()),
            is_awake: true,
        });
        let arrives = |it: &&Envelope| outset.fault == LastFault::None && !outset.is_down(it.from);

        let mut calm = CalmCluster {
            origin,
            servers: servers.collect(),
            under_way: origin.network.under_way().filter(arrives).cloned().collect(),
            waiting_reads: origin.history.reads.keys().copied().collect(),
            readers: Vec::new(),
            last_read: origin.last_read,
            elapsed: 0,
            draws: Draws(seed),
            effects: Effects::default(),
        };
        if outset.fault == LastFault::Blackout {
            calm.ids().for_each(|id| calm.restart(id));
        }
        calm.report_lost_snapshots();
        calm
    }

    pub(super) fn protocol(&self) -> &'a Protocol<Guards> {
        &self.origin.protocol
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (0..self.servers.len() as u64).map(NodeId)
    }

    pub(super) fn node(&self, id: NodeId) -> &Node {
        &self.server(id).node
    }

    pub(super) fn is_live(&self, id: NodeId) -> bool {
        !self.server(id).is_down
    }

    pub(super) fn live(&self) -> impl Iterator<Item = &Node> {
        self.servers.iter().filter(|server| !server.is_down).map(|server| &server.node)
    }

    pub(super) fn now(&self, id: NodeId) -> Instant {
        self.server(id).start.after(Duration(self.elapsed))
    }

    fn server(&self, id: NodeId) -> &CalmServer {
        &self.servers[id.0 as usize]
    }

    fn moment(&mut self, id: NodeId) -> Moment {
        Moment { now: self.now(id), draw: self.draws.draw() }
    }

    /// The server must have taken no step in the calm, because the calm keeps no disks.
    fn restart(&mut self, id: NodeId) {
        let disk = &self.origin.servers[id.0 as usize].disk;
        let node = self.protocol().start(id, disk.recovered(disk.pending.len()), self.moment(id));

        let server = &mut self.servers[id.0 as usize];
        server.node = node;
        server.gate = Gate::default();
        server.writing = None;
        self.waiting_reads.retain(|(asked, _)| *asked != id);
    }

    /// Each server that was down restarts, or goes on as if it had been suspended.
    pub(super) fn revive_all(&mut self) {
        for id in self.ids() {
            if !self.is_live(id) && self.draws.below(2) == 0 {
                self.restart(id);
            }
            self.servers[id.0 as usize].is_down = false;
        }
        self.report_lost_snapshots();
    }

    /// A driver tells its leader of each snapshot that has not arrived. A false report would cause a
    /// retry, which could hide a stall.
    fn report_lost_snapshots(&mut self) {
        for id in self.ids() {
            for peer in self.ids().filter(|peer| *peer != id) {
                let node = self.node(id);
                let progress = node.leadership().and_then(|it| it.peers.get(&peer));

                if let Some(Pace::Snapshot(index)) = progress.map(|it| &it.pace)
                    && self.is_live(id)
                    && !self.node(peer).log().covers(node.log().base())
                {
                    self.input(id, Input::SnapshotFailed { peer, index: *index });
                }
            }
        }
    }

    pub(super) fn read(&mut self, id: NodeId) {
        self.last_read.0 += 1;
        self.waiting_reads.push((id, self.last_read));
        self.input(id, Input::Read(self.last_read));
    }

    /// Takes a step at this server, and performs its effects.
    pub(super) fn input(&mut self, id: NodeId, input: Input) {
        let moment = self.moment(id);
        let server = &mut self.servers[id.0 as usize];
        self.origin.protocol.step(&mut server.node, moment, input, &mut self.effects);

        server.is_awake = true;
        if let Some(persist) = &self.effects.persist {
            server.writing = Some(persist.id);
        }
        for outgoing in self.effects.send.drain(..) {
            self.under_way.extend(server.pass(outgoing));
        }

        for answer in &self.effects.reads {
            self.waiting_reads.retain(|read| *read != (id, answer.token));
            self.readers.extend(answer.outcome.is_ok().then_some(id));
        }
    }

    /// Lets time pass up to the next event. Then all writes end, all messages arrive, and the timers
    /// that are due fire.
    pub(super) fn round(&mut self) {
        self.elapsed += self.time_to_next_event();
        let arriving = std::mem::take(&mut self.under_way);

        self.ids().for_each(|id| self.finish_writes(id));
        for envelope in arriving {
            if self.is_live(envelope.to) {
                self.input(envelope.to, Input::Receive(envelope));
            }
        }

        for id in self.ids() {
            if self.is_live(id) && self.time_to_deadline(id) == 0 {
                self.input(id, Input::Tick);
            }
            if self.is_live(id) && self.server(id).is_awake {
                self.transmit(id);
            }
        }
    }

    fn time_to_next_event(&self) -> u64 {
        let is_busy = |it: &CalmServer| !it.is_down && (it.is_awake || it.writing.is_some());
        if !self.under_way.is_empty() || self.servers.iter().any(is_busy) {
            return LATENCY;
        }

        let earliest = self.live().map(|node| self.time_to_deadline(node.id())).min();
        earliest.unwrap_or(0).clamp(1, self.protocol().params.election_timeout.0)
    }

    fn time_to_deadline(&self, id: NodeId) -> u64 {
        self.protocol().next_deadline(self.node(id)).0.saturating_sub(self.now(id).0)
    }

    fn finish_writes(&mut self, from: NodeId) {
        let server = &mut self.servers[from.0 as usize];
        let Some(write) = server.writing.take_if(|_| !server.is_down) else { return };

        let released = server.gate.persisted(write).into_iter();
        self.under_way.extend(released.map(|(to, message)| Envelope { from, to, message }));
        self.input(from, Input::Persisted(write));
    }

    fn transmit(&mut self, id: NodeId) {
        let Moment { now, draw } = self.moment(id);
        let limit = Limit { entries: 1 + draw % MOST_ENTRIES };
        let protocol = self.protocol();
        let server = &mut self.servers[id.0 as usize];

        server.is_awake = false;
        for peer in protocol.recipients(&server.node) {
            for _ in 0..MOST_REQUESTS {
                let request = protocol.poll_transmit(&mut server.node, peer, now, limit);
                let Some(request) = request else { break };
                self.under_way.extend(server.pass(request));
            }
        }
    }
}

impl CalmServer {
    /// `None` if the message has to wait for a write.
    fn pass(&mut self, Outgoing { needs, to, message }: Outgoing) -> Option<Envelope> {
        let (to, message) = self.gate.pass(needs, (to, message))?;
        Some(Envelope { from: self.node.id(), to, message })
    }
}
