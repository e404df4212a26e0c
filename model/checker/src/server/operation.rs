//! Defines everything that can happen to a single server in the model. [`ServerModel::perform`] is a
//! pure function of the server and the operation.

use quorate_spec::property::history::Event;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::role::{Pace, Transition};
use quorate_spec::{
    Durable, Duration, Effects, Envelope, Gate, Index, Input, Instant, Limit, Message, Moment,
    Node, NodeId, Params, Protocol, RoleName, Rules, Token, WriteId,
};
use quorate_testbed::rules::coverage::Coverage;
use quorate_testbed::rules::witness::Witness;
use quorate_testbed::server::narrate::added_claim;
use quorate_testbed::server::{E, PRESENT, SentMessages, Server};

use crate::server::clocks::{Clocks, ROUND, TimeShift, renews};
use crate::server::intern::Interned;
use crate::server::intern::internable;
use crate::server::members::TargetMembers;
use crate::server::{duties, witnessed};

/// What can happen to one server.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Operation {
    /// An election timeout passes. For a leader, it passes without a reply.
    Timeout,
    /// The server's promise not to vote ends, and nothing else happens.
    Lapse,
    /// The server's clock advances by a tick, and nothing else happens.
    Advance,
    /// All of the server's timers end that may end by now, and nothing else happens.
    EndTimers,
    /// The server checks its timers, and no time passes.
    Tick,
    /// An operator asks the server to campaign.
    Campaign,
    /// A client proposes one command.
    Propose,
    /// A client requests a read, with this token.
    Read(Token),
    /// An operator asks the server to hand its leadership over to this one.
    Transfer(NodeId),
    /// An operator asks the server to change the members to these.
    ChangeMembers(TargetMembers),
    /// A message arrives.
    Receive(Interned<Envelope>),
    /// The disk reports this many pending writes as durable, oldest first.
    Report(u8),
    /// The server crashes and restarts. This many of its pending writes reached the disk.
    Crash(u8),
    /// The server has completed a snapshot up to this entry.
    TakeSnapshot(Index),
    /// The server has stopped transferring a snapshot to this peer.
    StopMoving(NodeId),
    /// The driver asks the server for a request to this peer.
    Transmit(NodeId),
    /// The driver asks the server for a request without entries to this peer.
    Beat(NodeId),
    /// Another server's timestamps have moved. Replies to that server contain some of them.
    PeerClock(NodeId, TimeShift),
}

/// The effects of an operation.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Reaction {
    /// The server afterwards.
    pub server: Interned<Server>,
    /// The messages that the server sent, in order.
    pub sent: Vec<Interned<Envelope>>,
    /// The events to record in the history.
    pub events: Vec<Event>,
    /// The claims that the operation violated.
    pub broken: ClaimSet,
    /// The neglected duties and added claims behind these, in sentences.
    pub reasons: Vec<(Claim, String)>,
    /// How the server's timestamps moved.
    pub moved: TimeShift,
}

internable!(Reaction);

/// The protocol, and how a slice drives single servers.
pub struct ServerModel<R> {
    /// The protocol under check.
    pub protocol: Protocol<R>,
    /// The maximum number of entries in a request.
    pub limit: Limit,
    /// Whether leaders send AppendEntries at all.
    pub appends: bool,
    /// The clocks of a timed slice.
    pub clocks: Option<Clocks>,
    /// The actions, messages and guard outcomes that were seen.
    pub coverage: Coverage,
}

impl<R: Rules> ServerModel<R> {
    /// The protocol's parameters, if the slice is timed.
    pub(crate) fn timed(&self) -> Option<&Params> {
        self.clocks.map(|_| &self.protocol.params)
    }

    /// A server of a new cluster, one election timeout after its start.
    pub fn first(&self, id: NodeId, durable: Durable) -> Server {
        let moment = Moment { now: PRESENT, draw: 0 };
        let server = Server::start(&self.protocol, id, durable, moment);
        let lapsed = self.perform(&server, Operation::Lapse, Pacing::SYNC);
        (*lapsed.server).clone()
    }

    /// Performs the operation on the server, and returns its effects.
    pub fn perform(&self, server: &Server, operation: Operation, delivery: Pacing) -> Reaction {
        let mut run = OperationRun {
            machine: self,
            server: server.clone(),
            outbox: SentMessages::default(),
            events: Vec::new(),
            broken: ClaimSet::NONE,
            reasons: Vec::new(),
            now: PRESENT,
            new_round: false,
            effects: Effects::default(),
        };
        run.operate(operation);
        if delivery.sync {
            run.report_everything();
        }
        if delivery.eager {
            run.transmit_everything();
        }
        run.finish()
    }
}

/// How writes and requests proceed after an operation.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Pacing {
    /// Whether writes are durable at once. The server then sends and counts nothing between a step
    /// and the report of its write.
    pub sync: bool,
    /// Whether the server sends all due requests at once, to every peer.
    pub eager: bool,
}

impl Pacing {
    /// Writes are durable at once, and requests wait until they are asked for.
    pub const SYNC: Pacing = Pacing { sync: true, eager: false };
    /// Writes and requests both wait for operations of their own.
    pub const LAZY: Pacing = Pacing { sync: false, eager: false };
}

/// An operation in progress.
struct OperationRun<'a, R> {
    machine: &'a ServerModel<R>,
    server: Server,
    outbox: SentMessages,
    events: Vec<Event>,
    broken: ClaimSet,
    reasons: Vec<(Claim, String)>,
    now: Instant,
    new_round: bool,
    effects: Effects,
}

impl<R: Rules> OperationRun<'_, R> {
    fn operate(&mut self, operation: Operation) {
        match operation {
            Operation::Timeout if self.machine.clocks.is_some() => self.step(Input::Tick),
            Operation::Timeout => {
                let node = &self.server.node;
                // Two rounds of pre-votes must not begin at the same instant.
                let again = u64::from(node.role().name() == RoleName::PreCandidate);
                let horizon = self.machine.protocol.horizon(node, PRESENT);
                self.now = horizon.max(Instant(PRESENT.0 + again));
                self.step(Input::Tick);
            }
            Operation::Lapse => self.now = Instant(PRESENT.0 + E),
            Operation::Advance => self.now = Instant(PRESENT.0 + 1),
            Operation::EndTimers => {
                let slack = self.machine.clocks.map_or(Duration(0), |clocks| clocks.slack());
                let params = &self.machine.protocol.params;
                self.server.node.end_timers_within(params, PRESENT, slack);
            }
            Operation::Tick => self.step(Input::Tick),
            Operation::Campaign if self.machine.clocks.is_some() => self.step(Input::Campaign),
            Operation::Campaign => {
                // Two rounds must not begin at the same instant. A request to campaign does not end
                // a promise.
                let promised = self.server.node.promised_until() > PRESENT;
                self.now = Instant(PRESENT.0 + u64::from(!promised));
                self.step(Input::Campaign);
            }
            Operation::ChangeMembers(to) => self.step(Input::ChangeMembers(to.target())),
            Operation::Propose => self.step(Input::Propose { count: 1 }),
            Operation::Read(token) => self.step(Input::Read(token)),
            Operation::Transfer(to) => self.step(Input::TransferLeadership(to)),
            Operation::Receive(envelope) => {
                self.machine.coverage.saw_message(envelope.message.body.kind());
                self.step(Input::Receive((*envelope).clone()));
            }
            Operation::Report(writes) => self.report(usize::from(writes)),
            Operation::Crash(kept) => self.crash(usize::from(kept)),
            Operation::TakeSnapshot(index) => {
                if index <= self.server.node.log().base().index {
                    self.machine.coverage.saw_witness(Witness::LateSnapshot);
                }
                self.step(Input::SnapshotTaken { index });
            }
            Operation::StopMoving(peer) => {
                if let Some(index) = self.server.moves_snapshot_to(peer) {
                    self.step(Input::SnapshotFailed { peer, index });
                }
            }
            Operation::Transmit(peer) => self.transmit(peer, self.machine.limit),
            Operation::Beat(peer) => self.transmit(peer, Limit { entries: 0 }),
            Operation::PeerClock(peer, moved) => {
                for (receiver, message) in self.server.gate.items_mut() {
                    // The timestamps in a request belong to its sender's clock.
                    if *receiver == peer && !message.body.kind().is_request() {
                        moved.apply(self.machine.timed(), message);
                    }
                }
            }
        }
    }

    /// Takes one step of the protocol, and performs its effects in order.
    fn step(&mut self, input: Input) {
        let moment = Moment { now: self.now, draw: 0 };
        let ServerModel { protocol, coverage, .. } = self.machine;
        let step = self.server.step(protocol, moment, input.clone(), &mut self.effects);
        let change = (&step.before, &input, &self.server.node);
        coverage.saw_step(&self.effects);
        witnessed::in_step(coverage, self.now, change, &self.effects);
        let neglected = duties::in_step(&protocol.params, self.now, change, &self.effects);
        self.note_round();
        self.broken = self.broken.union(step.broken);
        self.reasons.extend(step.added_claim.map(|it| (it.part_of(), added_claim(it))));
        for breach in neglected.found {
            self.broken.require(breach.claim, false);
            self.reasons.push((breach.claim, breach.sentences(self.server.node.id())));
        }
        self.events.extend(step.events);
        self.server.perform(&mut self.effects, &mut self.outbox);
    }

    /// In a timed slice, a new round of pre-votes makes every earlier round a past one.
    fn note_round(&mut self) {
        let begins = |(_, to, _): &Transition| *to == RoleName::PreCandidate;
        if self.machine.clocks.is_some() && self.effects.changed.iter().any(begins) {
            self.new_round = true;
            self.move_held(TimeShift { by: 0, new_round: true });
        }
    }

    /// Moves the timestamps of requests that wait at the gate. They belong to this server's clock.
    fn move_held(&mut self, moved: TimeShift) {
        let held = self.server.gate.items_mut().map(|(_, message)| message);
        for message in held.filter(|message| message.body.kind().is_request()) {
            moved.apply(self.machine.timed(), message);
        }
    }

    fn report(&mut self, writes: usize) {
        let Some(id) = self.server.report(writes, &mut self.outbox) else { return };
        self.step(Input::Persisted(id));
        // This report has overtaken the reports of earlier writes. They arrive now.
        for before in 1..writes as u64 {
            self.step(Input::Persisted(WriteId(id.0.saturating_sub(before))));
        }
    }

    fn report_everything(&mut self) {
        while !self.server.disk.pending.is_empty() {
            self.report(self.server.disk.pending.len());
        }
    }

    fn crash(&mut self, kept: usize) {
        let moment = Moment { now: self.now, draw: 0 };
        witnessed::in_crash(&self.machine.coverage, &self.server, kept);
        let broken = self.server.crash(&self.machine.protocol, kept, moment);
        self.broken = self.broken.union(broken);
        self.events.push(Event::Restarted(self.server.node.id()));
    }

    fn transmit(&mut self, peer: NodeId, limit: Limit) {
        let ServerModel { protocol, coverage, .. } = self.machine;
        let before = self.server.node.is_leader().then(|| self.server.node.clone());
        let sent = self.server.transmit(protocol, peer, self.now, limit, &mut self.outbox);
        if let Some(before) = before.filter(|_| sent) {
            witnessed::in_request(coverage, &protocol.params, (&before, &self.server.node), peer);
        }
    }

    fn transmit_everything(&mut self) {
        if !self.machine.appends && self.server.node.is_leader() {
            return;
        }
        for peer in self.machine.protocol.recipients(&self.server.node) {
            self.transmit(peer, self.machine.limit);
        }
    }

    /// Moves the clock's origin back and renumbers the writes, so that the number of states stays
    /// finite.
    fn finish(mut self) -> Reaction {
        let params = self.machine.protocol.params;
        self.broken = self.broken.union(self.server.broken_on_disk(params));
        let Server { node, gate, .. } = &mut self.server;
        make_requests_due(node, &params, self.now);
        if self.machine.clocks.is_none_or(|clocks| clocks.any_timer) {
            node.forget_election_timer(PRESENT);
        }
        if self.machine.clocks.is_some() {
            node.rename_round(ROUND);
            node.forget_answers(|sent| renews(&params, sent));
        }
        gate.renumber(node.renumber_writes());
        // Requests contain timestamps of their sender's clock, whose origin has just moved.
        let elapsed = TimeShift { by: self.now.0 - PRESENT.0, new_round: false };
        self.move_held(elapsed);
        merge_equal(&mut self.server.gate);
        let lease = self.machine.protocol.read_view(&self.server.node).lease_until;
        witnessed::at_rest(&self.machine.coverage, &params, &self.server, lease);
        let SentMessages { mut messages, broken, .. } = self.outbox;
        for Envelope { message, .. } in &mut messages {
            if message.body.kind().is_request() && !elapsed.is_nothing() {
                elapsed.apply(self.machine.timed(), message);
            }
        }
        Reaction {
            server: Interned::new(self.server),
            sent: messages.into_iter().map(Interned::new).collect(),
            events: self.events,
            reasons: self.reasons,
            broken: self.broken.union(broken),
            moved: TimeShift { new_round: self.new_round, ..elapsed },
        }
    }
}

/// Moves the node's clock from `now` back to the present, and makes every request due again: a
/// heartbeat interval may pass at any moment. `duties` checks what the node sends before it has passed.
pub(crate) fn make_requests_due(node: &mut Node, params: &Params, now: Instant) {
    node.rebase(&Params { heartbeat_interval: Duration(0), ..*params }, now, PRESENT);
    let Some(leadership) = node.leadership() else { return };
    let probed = leadership.peers.iter().filter(|(_, peer)| peer.pace == Pace::Probe);
    let probed = probed.filter(|(_, peer)| peer.sent_at == Some(PRESENT)).map(|(id, _)| *id);
    for peer in probed.collect::<Vec<_>>() {
        node.set_request_time(peer, Instant(PRESENT.0 - params.heartbeat_interval.0));
    }
}

/// Keeps equal messages once, as the gate does. They become equal when states forget their old times, and
/// would then pile up without bound.
fn merge_equal(gate: &mut Gate<(NodeId, Message)>) {
    let repeats = |(at, held)| gate.held().take(at).any(|earlier| earlier == held);
    if gate.held().enumerate().any(repeats) {
        for (needs, item) in std::mem::take(gate).held() {
            gate.pass(*needs, item.clone());
        }
    }
}
