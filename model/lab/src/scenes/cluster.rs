//! Runs a lane's cluster in simulated time. Everything that a server does is a step of the
//! specification. Like a driver, the lane performs the effects of each step in order.

use quorate_spec::property::Claim;
use quorate_spec::property::cluster::quorum_intersection;
use quorate_spec::property::history::History;
use quorate_spec::{
    AppendOutcome, Body, Configuration, Durable, Duration, Effects, Envelope, Index, Input, Kind,
    Limit, Moment, Node, NodeId, Params, Protocol, Refusal, RoleName,
};
use quorate_testbed::rules::guards::{Guard, Guards};
use quorate_testbed::rules::spec_functions::{SpecFunction, StateChange};
use quorate_testbed::server::{CheckedStep, SentMessages, Server};

use super::client::Clients;
use super::network::{InFlight, SceneNetwork, mix};
use super::record::{
    CommitRecord, LaneRecord, LaneRecorder, MessageRecord, Note, ServerEvent, Tone,
};
use super::script::node;
use super::server::{AdjustableClock, Down, SceneServer};
use super::setup::SceneSetup;
use super::view::ServerView;
use super::words;
use crate::event_loop::{Due, EventLoop, Ties};

/// Microseconds in a millisecond.
pub(crate) const MS: u64 = 1_000;
/// The duration of a disk write, in microseconds.
const WRITE_TIME: u64 = 2 * MS;
/// The maximum number of entries in a request.
const REQUEST_LIMIT: Limit = Limit { entries: 64 };
/// The maximum number of messages in a run. More would make the page slow.
const MOST_MESSAGES: usize = 20_000;
/// How many election timeouts pass before the scene starts, so that it starts with a leader.
const WARM_UP: u64 = 2;

/// An event that comes from the scene, and not from a server.
pub(crate) enum Cue {
    /// The scene starts, and with it the rules of the lane.
    Begin,
    /// The script's event with this number happens.
    Script(usize),
    /// This server's snapshot up to this entry is complete.
    Snapshot(usize, Index),
    /// A client sends a write.
    Write,
    /// A client sends a read.
    Read,
}

pub(crate) struct LaneCluster<'a> {
    pub(crate) setup: &'a SceneSetup,
    /// The position of the lane in the setup.
    pub(crate) lane: usize,
    pub(crate) protocol: Protocol<Guards>,
    pub(crate) events: EventLoop<Cue>,
    pub(crate) hosts: Vec<SceneServer>,
    pub(crate) network: SceneNetwork,

    pub(crate) history: History,
    pub(crate) clients: Clients,
    pub(crate) recorder: LaneRecorder,
    /// Whether the page was told that clients find no leader.
    pub(crate) leaderless: bool,
}

impl<'a> LaneCluster<'a> {
    /// Runs lane number `position` of the setup to its end.
    pub(crate) fn run(setup: &'a SceneSetup, position: usize) -> LaneRecord {
        let mut cluster = LaneCluster::new(setup, position);
        let end = cluster.recorder.start + setup.end * MS;
        while let Some(due) = cluster.events.next(end) {
            match due {
                Due::Arrival(envelope) => cluster.arrive(envelope),
                Due::Written(id) => cluster.written(id),
                Due::Timer(id) => cluster.operate(id, Input::Tick),
                Due::Other(cue) => cluster.on_cue(cue),
            }
            if cluster.recorder.record.messages.len() > MOST_MESSAGES {
                cluster.note(
                    None,
                    Tone::Bad,
                    "The run ends here: a page can show no more messages.",
                );
                return cluster.recorder.finish(cluster.events.now);
            }
        }

        cluster.recorder.finish(end)
    }

    fn new(setup: &'a SceneSetup, position: usize) -> LaneCluster<'a> {
        let servers = setup.servers as usize;
        let lane = &setup.lanes[position];
        let election = Duration(setup.election * MS);
        let heartbeat = Duration(setup.heartbeat * MS);

        // Until the scene starts, all lanes have the same rules. So they start with the same cluster,
        // and differ only where a rule of a lane makes the difference.
        let lease = lane.protocol(setup).params.lease;
        let params = Params { lease, ..Params::new(election, heartbeat) };
        let protocol = Protocol { rules: Guards::sound(), params };

        let begin = if setup.scene.begins { 0 } else { setup.election * MS * WARM_UP };
        let trips = setup.trips.iter().map(|trip| trip * MS).collect();
        let (title, about) = setup.title(position);
        let mut cluster = LaneCluster {
            setup,
            lane: position,
            events: EventLoop::new(Ties::AsScheduled),
            hosts: start_servers(setup, &protocol),
            network: SceneNetwork::new(servers, setup.seed, setup.latency * MS, trips),
            history: History::default(),
            clients: Clients::default(),
            recorder: LaneRecorder::new(begin, servers, title, about),
            leaderless: false,
            protocol,
        };
        cluster.recorder.record.switches = lane.to_string();
        cluster.recorder.record.rules = lane.switches();

        cluster.schedule_cues(begin);
        for id in 0..servers {
            cluster.settle(id);
        }
        cluster
    }

    /// Schedules the start of the scene, its script, and the first write and read.
    fn schedule_cues(&mut self, begin: u64) {
        self.events.schedule(begin, Due::Other(Cue::Begin));
        for (number, event) in self.setup.script.iter().enumerate() {
            self.events.schedule(begin + event.at * MS, Due::Other(Cue::Script(number)));
        }
        for (interval, cue) in [(self.setup.writes, Cue::Write), (self.setup.reads, Cue::Read)] {
            if interval > 0 {
                self.events.schedule(begin + interval * MS, Due::Other(cue));
            }
        }
    }

    fn on_cue(&mut self, cue: Cue) {
        let setup = self.setup;
        let now = self.events.now;

        match cue {
            Cue::Begin => {
                self.protocol = setup.lanes[self.lane].protocol(setup);
                (0..self.hosts.len()).for_each(|id| self.settle(id));
            }
            Cue::Script(number) => self.intervene(number),
            Cue::Snapshot(id, index) => self.snapshot_taken(id, index),
            Cue::Write => {
                self.write();
                self.events.schedule(now + setup.writes * MS, Due::Other(Cue::Write));
            }
            Cue::Read => {
                self.read(setup.reader as usize);
                self.events.schedule(now + setup.reads * MS, Due::Other(Cue::Read));
            }
        }
    }

    /// Gives an input to a running server. The server then sends its requests.
    pub(crate) fn operate(&mut self, id: usize, input: Input) {
        if self.hosts[id].busy_until > self.events.now {
            self.hosts[id].inbox.push(input);
            // Its supporters stop counting while it is blocked.
            self.record_state(id);
        } else if self.hosts[id].is_up() {
            self.step(id, input);
            self.settle(id);
        }
    }

    /// The server's snapshot is complete. A blocked server now handles everything that has arrived.
    fn snapshot_taken(&mut self, id: usize, index: Index) {
        self.note(Some(id), Tone::Good, &format!("The snapshot of n{id} is complete."));
        for input in std::mem::take(&mut self.hosts[id].inbox) {
            self.operate(id, input);
        }
        self.operate(id, Input::SnapshotTaken { index });
    }

    fn step(&mut self, id: usize, input: Input) {
        let now = self.events.now;
        let host = &mut self.hosts[id];
        let draw = mix(&[self.setup.seed, id as u64, now]);
        let moment = Moment { now: host.clock.now(now), draw };

        let mut effects = Effects::default();
        let step = host.server.step(&self.protocol, moment, &input, &mut effects);
        self.observe(id, &input, &step, &effects);
        self.perform(id, effects);
    }

    /// Performs the effects of a step, in the order of their fields.
    fn perform(&mut self, id: usize, mut effects: Effects) {
        if let Some(fatal) = effects.fatal {
            self.recorder.stopped_leading(self.events.now, id as u64, None);
            self.hosts[id].down = Some(Down::Stopped(fatal));
            let why = "its leader contradicts a committed entry";
            self.note(Some(id), Tone::Bad, &format!("n{id} stops forever: {why}."));
            return;
        }

        let outbox = self.events.perform(&mut self.hosts[id].server, &mut effects, WRITE_TIME);
        self.send(outbox);

        if let Some(proposed) = effects.proposed {
            self.clients.wrote(node(id), proposed.first, self.events.now);
            if self.setup.scene.explains && self.clients.is_first() {
                let text = format!(
                    "A client writes. The leader n{id} stores the entry, and sends it to the others."
                );
                self.note_with_source(
                    Some(id),
                    Tone::Event,
                    &text,
                    SpecFunction::of_action("Propose"),
                );
            }
        }

        self.answer_applied(id);
        for answer in effects.reads {
            self.on_read_answer(id, answer);
        }
    }

    /// Puts messages on the network.
    fn send(&mut self, outbox: SentMessages) {
        self.recorder.record_broken(self.events.now, outbox.broken);
        for envelope in outbox.messages {
            let from = envelope.from.0;
            let to = envelope.to.0;
            let (kind, text) = words::message(&envelope);
            let number = self.recorder.record.messages.len();
            let (due, lost) = self.network.send(&mut self.events, number, envelope);

            self.recorder.record.messages.push(MessageRecord {
                from,
                to,
                sent: self.page_time(),
                due: self.recorder.time(due),
                until: self.recorder.time(lost.unwrap_or(due)),
                lost: lost.is_some(),
                kind,
                text,
            });
        }
    }

    fn arrive(&mut self, envelope: Envelope) {
        let to = envelope.to.0 as usize;
        let message = self.network.arrives(&envelope);
        if self.hosts[to].is_up() {
            self.operate(to, Input::Receive(envelope));
        } else {
            self.lose(message);
        }
    }

    /// Loses a message now.
    pub(crate) fn lose(&mut self, InFlight { number, arrival }: InFlight) {
        self.events.cancel(arrival);
        let until = self.page_time();
        let message = &mut self.recorder.record.messages[number];
        message.until = until;
        message.lost = true;
    }

    fn written(&mut self, id: usize) {
        let busy_until = self.hosts[id].busy_until;
        if busy_until > self.events.now {
            self.events.schedule(busy_until, Due::Written(id));
            return;
        }
        if !self.hosts[id].is_up() {
            return;
        }

        let mut outbox = SentMessages::default();
        let Some(write) = self.hosts[id].server.report(1, &mut outbox) else { return };
        self.send(outbox);
        self.operate(id, Input::Persisted(write));
    }

    /// Sends a server's due requests, sets its timer, and records its state.
    pub(crate) fn settle(&mut self, id: usize) {
        let now = self.events.now;
        let host = &mut self.hosts[id];
        if host.is_up() && host.busy_until <= now {
            let outbox =
                host.server.transmit_all(&self.protocol, host.clock.now(now), REQUEST_LIMIT);
            let deadline = host.clock.until(self.protocol.next_deadline(&host.server.node));
            self.send(outbox);
            self.events.set_timer(id, deadline.max(now + 1));
        }
        self.record_state(id);
    }

    pub(crate) fn record_state(&mut self, id: usize) {
        let view =
            ServerView::of(&self.protocol, &self.hosts[id], self.events.now, self.recorder.start);
        self.recorder.record_state(id, view);
    }

    /// Records the results of a step: the history, violated claims, leaders, replies, and notes.
    fn observe(&mut self, id: usize, input: &Input, step: &CheckedStep, effects: &Effects) {
        let before = &step.before;
        let after = self.hosts[id].server.node.clone();
        self.check_claims(step, &after);

        self.follow_leadership(id, input, before, &after);
        self.note_behind(input, effects);
        self.record_reply(id, input, before, &after);
        if effects.changed.iter().any(|(_, to, _)| *to == RoleName::Candidate) {
            let election = ServerEvent {
                at: self.page_time(),
                server: id as u64,
                term: after.current_term().0,
            };
            self.recorder.record.elections.push(election);
        }
        self.acknowledge_writes(id, &after);

        for (tone, text, source) in words::step(before, input, &after, effects) {
            // A scene that explains every step shows its details as ordinary events.
            let is_shown = tone == Tone::Quiet && self.setup.scene.explains;
            let tone = if is_shown { Tone::Event } else { tone };
            self.note_with_source(Some(id), tone, &text, source);
        }
    }

    /// Adds a step to the history, and records the claims that it breaks.
    fn check_claims(&mut self, step: &CheckedStep, after: &Node) {
        let mut broken = step.broken;
        for event in &step.events {
            broken = broken.union(self.history.observe(event));
        }

        if step.before.log() != after.log() {
            let nodes = || Box::new(self.hosts.iter().map(|host| &host.server.node)) as _;
            let intersect = quorum_intersection(&self.protocol.rules, nodes);
            broken.require(Claim::QuorumIntersection, intersect);
        }
        self.recorder.record_broken(self.events.now, broken);
    }

    /// Answers the clients whose writes this server has committed.
    fn acknowledge_writes(&mut self, id: usize, node: &Node) {
        let at = self.page_time();
        let server = id as u64;
        let term = node.current_term().0;

        for acknowledged in self.clients.acknowledged(node) {
            let took = self.events.now - acknowledged.since;
            self.recorder.record.commits.push(CommitRecord { at, server, term, took });
            if self.setup.scene.explains && self.clients.is_first() {
                let text = format!(
                    "A majority has stored the entry. It is committed, and the client gets its \
                     answer after {} ms.",
                    (took + MS / 2) / MS
                );
                let source = SpecFunction::of_change(StateChange::LeaderCommits);
                self.note_with_source(Some(id), Tone::Good, &text, source);
            }

            if acknowledged.contradicts {
                if self.recorder.record.contradicted.is_empty() {
                    let text = format!(
                        "n{id} acknowledges a write. Another leader has acknowledged a \
                         different write at the same index."
                    );
                    let why = SpecFunction::of_guard(Guard::enter_joint);
                    self.note_with_source(Some(id), Tone::Bad, &text, why);
                }
                self.recorder.record.contradicted.push(ServerEvent { at, server, term });
            }

            self.commits_again(id);
        }
    }

    fn follow_leadership(&mut self, id: usize, input: &Input, before: &Node, after: &Node) {
        let led_term = |node: &Node| node.is_leader().then(|| node.current_term());
        if led_term(before) == led_term(after) {
            return;
        }

        if before.is_leader() {
            let raised = after.current_term() > before.current_term();
            let term = raised.then_some(after.current_term().0);
            self.recorder.stopped_leading(self.events.now, id as u64, term);
        }

        if after.is_leader() {
            self.recorder.elected(self.events.now, id as u64, after.current_term().0);

            // The voters are the new leader's first supporters. `before` lacks the vote of this step.
            let granted = before.campaign().into_iter().flat_map(|campaign| &campaign.granted);
            let last_voter = match input {
                Input::Receive(envelope) => Some(&envelope.from),
                _ => None,
            };
            self.hosts[id].heard =
                granted.chain(last_voter).map(|voter| (*voter, self.events.now)).collect();
        }
    }

    /// Records a candidate that cannot win because its log is behind.
    fn note_behind(&mut self, input: &Input, effects: &Effects) {
        let Input::Receive(Envelope { from, message, .. }) = input else { return };
        let behind = |refusal: &Refusal| matches!(refusal, Refusal::LogNotUpToDate { .. });
        let asks = matches!(
            message.body,
            Body::RequestVote { .. } | Body::PreVote { .. } | Body::RemovalInquiry
        );
        if asks && effects.refused.iter().any(behind) {
            let event = ServerEvent { at: self.page_time(), server: from.0, term: message.term.0 };
            self.recorder.record.behind.push(event);
        }
    }

    /// Records which server has answered a leader.
    fn record_reply(&mut self, id: usize, input: &Input, before: &Node, after: &Node) {
        let Input::Receive(Envelope { from, message, .. }) = input else { return };
        let answers = matches!(
            message.body,
            Body::AppendEntriesReply(
                AppendOutcome::Accepted { .. } | AppendOutcome::Conflict { .. }
            )
        );
        if answers && after.is_leader() && message.term == after.current_term() {
            self.hosts[id].heard.insert(*from, self.events.now);
        }

        let has_first_write = |node: &Node| {
            let peer = node.leadership().and_then(|leadership| leadership.peers.get(from))?;
            Some(peer.match_index >= self.clients.first()?)
        };
        let stored = has_first_write(before) == Some(false) && has_first_write(after) == Some(true);
        if self.setup.scene.explains && stored {
            let from = from.0 as usize;
            let place = SpecFunction::of_message(Kind::AppendEntries);
            let text = format!("n{from} has stored the entry too.");
            self.note_with_source(Some(from), Tone::Event, &text, place);
        }
    }

    pub(crate) fn note(&mut self, server: Option<usize>, tone: Tone, text: &str) {
        self.note_with_source(server, tone, text, None);
    }

    /// Adds a note, with the function of the specification that decided the event.
    pub(crate) fn note_with_source(
        &mut self,
        server: Option<usize>,
        tone: Tone,
        text: &str,
        why: impl Into<Option<SpecFunction>>,
    ) {
        let at = self.page_time();
        let server = server.map(|id| id as u64);
        self.recorder.note(Note { at, server, tone, text: text.to_owned(), why: why.into() });
    }

    /// The current time, from the start of the scene.
    pub(crate) fn page_time(&self) -> i64 {
        self.recorder.time(self.events.now)
    }

    pub(crate) fn leaders(&self) -> Vec<usize> {
        (0..self.hosts.len()).filter(|id| self.hosts[*id].leads()).collect()
    }
}

fn start_servers(setup: &SceneSetup, protocol: &Protocol<Guards>) -> Vec<SceneServer> {
    let mut configuration = Configuration::of((0..setup.voters).map(NodeId));
    configuration.learners = (setup.voters..setup.servers).map(NodeId).collect();

    let mut servers = Vec::new();
    for id in 0..setup.servers as usize {
        let clock = AdjustableClock::of(id);
        // The timer of n0 fires first, so n0 leads when the scene starts.
        let draw = setup.election * MS / setup.servers * id as u64;
        let moment = Moment { now: clock.now(0), draw };
        let durable = Durable::genesis(configuration.clone());
        servers.push(SceneServer::new(Server::start(protocol, node(id), durable, moment), clock));
    }
    servers
}
