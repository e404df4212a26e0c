//! One server: it gives the protocol a clock and a disk, and performs the effects of each step.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use quorate_spec::effects::Persist;
use quorate_spec::monitor::Monitor;
use quorate_spec::role::Pace;
use quorate_spec::{
    Configuration, Durable, Effects, Envelope, Gate, Input, Instant, Kind, Limit, Message, Moment,
    Node, NodeId, Outgoing, Protocol, ReadView, Rules, Target, Term, Token,
};

use crate::journal::{Recorder, Trigger};
use crate::monitor::rejection;
use crate::past::Past;
use crate::quorums::Quorums;
use crate::{Event, Group, Msg, Scenario, Timer};

/// Messages, each with its receiver.
pub(crate) type Sent = Vec<(NodeId, Msg)>;

/// A server that has lost its disk returns under a new id, but its peers still address the old one.
/// The model keeps the server's id and changes the address instead.
const FORMER_ID: NodeId = NodeId(9);

/// The state of an actor.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Server {
    /// The protocol's state in memory: term, vote, role, log and commit index.
    pub node: Node,
    /// What the protocol has last published to readers: its commit index and its lease.
    pub view: ReadView,
    /// The server's own clock.
    pub now: Instant,
    /// What survives a crash.
    pub(crate) disk: Arc<Durable>,
    /// The writes that are not durable yet, and the messages that wait for them.
    pub(crate) writes: Vec<Persist>,
    pub(crate) gate: Gate<(NodeId, Msg)>,
    /// While the server lacks its snapshot: the term in which it noticed that loss.
    pub(crate) snapshot_lost_in: Option<Term>,
    // The properties and bounds read the rest. The protocol never does.
    pub(crate) quorums: Arc<Quorums>,
    /// The quorums of the members on the disk, which count after a crash.
    pub(crate) disk_quorums: Arc<Quorums>,
    pub(crate) past: Past,
}

/// What a server needs while it reacts to one event, and the messages that it has sent so far.
pub(crate) struct Reaction<'a, R> {
    pub(crate) raft: &'a Protocol<R>,
    scenario: &'a Scenario,
    pub(crate) sent: Sent,
    /// Only a replay has one.
    recorder: Option<Recorder>,
}

impl<R> Reaction<'_, R> {
    pub(crate) fn record(&mut self, server: &mut Server, trigger: Trigger, effects: Effects) {
        if let Some(recorder) = &mut self.recorder {
            recorder.record(server, trigger, effects, &self.sent);
        }
    }
}

impl Server {
    /// A server that starts from this disk.
    pub(crate) fn boot(
        raft: &Protocol<impl Rules>,
        id: NodeId,
        disk: Durable,
        now: Instant,
    ) -> Self {
        let node = raft.start(id, disk.clone(), Moment { now, draw: 0 });
        Server {
            view: raft.read_view(&node),
            quorums: Arc::new(Quorums::new(&raft.rules, raft.configuration(&node))),
            disk_quorums: Arc::new(Quorums::new(&raft.rules, disk.log.configuration())),
            node,
            now,
            disk: Arc::new(disk),
            writes: Vec::new(),
            gate: Gate::default(),
            snapshot_lost_in: None,
            past: Past::default(),
        }
    }

    /// Everything that the server does after one event. A panic would stop a real node.
    pub(crate) fn react(
        &mut self,
        raft: &Protocol<impl Rules>,
        scenario: &Scenario,
        event: Event,
    ) -> Sent {
        let recorder = scenario.keeps_journals.then(|| Recorder::begin(self));
        let mut reaction = Reaction { raft, scenario, sent: Sent::new(), recorder };

        let outcome = catch_unwind(AssertUnwindSafe(|| {
            match event {
                Event::Timer(timer) => self.on_timer(&mut reaction, timer),
                Event::Message(from, msg) => self.on_message(&mut reaction, from, msg),
            }

            while !scenario.has_slow_disks && !self.writes.is_empty() {
                self.sync(&mut reaction);
            }

            self.forget(raft, scenario);
        }));

        if outcome.is_err() {
            self.past.panicked = true;
            reaction.record(self, Trigger::Panic, Effects::default());
        }

        if let Some(recorder) = reaction.recorder {
            recorder.finish(self);
        }
        reaction.sent
    }

    fn on_timer(&mut self, reaction: &mut Reaction<impl Rules>, timer: Timer) {
        let scenario = reaction.scenario;
        match timer {
            Timer::Clock => {
                self.now = self.now.after(scenario.tick);
                self.past.heard.take_if(|(_, until)| self.now >= *until);
                reaction.record(self, Trigger::Clock, Effects::default());
            }
            Timer::Deadline => self.step(reaction, Input::Tick),
            Timer::Send(peer) => self.request(reaction, peer, scenario.batch.unwrap_or(u64::MAX)),
            Timer::ChangeMembers(voters, learners) => {
                let target =
                    Target { voters: voters.ids().collect(), learners: learners.ids().collect() };
                let is_taken = self.appends(reaction, Input::ChangeMembers(target));
                self.past.requests += u8::from(is_taken && scenario.allows_any_voters());
            }
            Timer::Crash => self.restart(reaction),
            Timer::LoseDisk => {
                self.disk = Arc::new(Durable::genesis(Configuration::default()));
                self.past.has_lost_disk = true;
                self.past.has_lost_vote =
                    reaction.raft.rules.is_addressed(FORMER_ID, self.node.id()).is_err();
                self.restart(reaction);
            }
            Timer::SendOne(peer) => self.request(reaction, peer, 1),
            Timer::SendTwice(peer) => {
                self.request(reaction, peer, u64::MAX);
                reaction.sent.extend_from_within(..);
            }
            Timer::Sync => self.sync(reaction),
            Timer::Write => {
                let is_taken = self.appends(reaction, Input::Propose { count: 1 });
                self.past.commands += u8::from(is_taken && scenario.commands.is_some());
            }
            Timer::Read(peer) => {
                self.past.reads += u8::from(scenario.reads.is_some());
                reaction.sent.push((peer, Msg::Read(self.view.commit_index)));
            }
            Timer::Campaign => self.step(reaction, Input::Campaign),
            Timer::Transfer(peer) => self.step(reaction, Input::TransferLeadership(peer)),
            Timer::GiveUp(peer) => {
                let progress = self.node.leadership().and_then(|it| it.peers.get(&peer));
                if let Some(&Pace::Snapshot(index)) = progress.map(|it| &it.pace) {
                    self.step(reaction, Input::SnapshotFailed { peer, index });
                }
            }
            Timer::SendSnapshot(peer) => self.send_snapshot(reaction, peer),
            Timer::ReportLoss(peer) => self.report_loss(reaction, peer),
            Timer::LoseLeader => {
                // A leader gets this too, and must refuse it.
                let Some(leader) = self.node.leader() else { return };
                self.past.heard.take_if(|_| leader != self.node.id());
                self.step(reaction, Input::LeaderLost { leader, term: self.node.current_term() });
            }
            Timer::Snapshot => {
                let committed = self.view.commit_index;

                // The protocol must refuse this snapshot, because it covers an uncommitted entry.
                self.step(reaction, Input::SnapshotTaken { index: committed.next() });

                self.step(reaction, Input::SnapshotTaken { index: committed });
            }
        }
    }

    /// Takes a step, and returns whether it has appended an entry. A refused command or change
    /// appends none, and does not count towards the scenario's bounds.
    fn appends(&mut self, reaction: &mut Reaction<impl Rules>, input: Input) -> bool {
        let last = self.node.log().last();
        self.step(reaction, input);
        self.node.log().last() != last
    }

    fn on_message(&mut self, reaction: &mut Reaction<impl Rules>, from: NodeId, msg: Msg) {
        match msg {
            Msg::Raft { message, backs } => {
                self.receive(reaction, from, &message, backs);

                if let Some(snapshot) = message.body.snapshot() {
                    self.snapshot_arrived(reaction, snapshot.last);
                }
            }
            // The token carries the index that the answer must cover.
            Msg::Read(seen) => self.step(reaction, Input::Read(Token(seen.0))),
        }
    }

    fn receive(
        &mut self,
        reaction: &mut Reaction<impl Rules>,
        from: NodeId,
        message: &Message,
        backs: bool,
    ) {
        let to = if self.past.has_lost_disk { FORMER_ID } else { self.node.id() };

        let timeout = self.now.after(reaction.raft.params.election_timeout);
        self.past.note_message(&self.node, from, message, backs, timeout);
        self.step(reaction, Input::Receive(Envelope { from, to, message: message.clone() }));
    }

    /// Loses all that is not on the disk. The clock keeps running.
    fn restart(&mut self, reaction: &mut Reaction<impl Rules>) {
        let Reaction { raft, scenario, .. } = *reaction;
        self.past.crashes += u8::from(scenario.crashes.is_some());

        let applied = self.node.storable_index().filter(|_| scenario.has_stores);

        let past = Past { backers: Group::default(), ..self.past.clone() };
        let disk = Durable::clone(&self.disk);
        *self = Server { past, ..Server::boot(raft, self.node.id(), disk.clone(), self.now) };
        if scenario.loses_snapshots {
            self.lose_snapshot();
        }

        if scenario.is_monitored {
            let verdict = || Monitor::start(raft.params, self.now, disk, &self.node);
            self.past.rejections.extend(rejection(verdict));
        }
        reaction.record(self, Trigger::Restart, Effects::default());

        if let Some(applied) = applied {
            self.tell_commit_of_store(reaction, applied);
        }
    }

    /// Takes a step, unless the server must withhold this input from the protocol.
    pub(crate) fn step(&mut self, reaction: &mut Reaction<impl Rules>, input: Input) {
        if let Some(input) = self.admit(&reaction.raft.rules, input) {
            self.take_step(reaction, input);
        }
    }

    /// One step of the protocol, and its effects.
    fn take_step(&mut self, reaction: &mut Reaction<impl Rules>, input: Input) {
        let Reaction { raft, scenario, .. } = *reaction;
        let led = if self.node.is_leader() { Some(self.node.current_term()) } else { None };
        let monitored = scenario.is_monitored.then(|| (self.monitor(raft), input.clone()));
        let trigger = scenario.keeps_journals.then(|| Trigger::Input(input.clone()));

        // The random draw 0 gives the shortest timeout. A late `Deadline` stands for the longer ones.
        let moment = Moment { now: self.now, draw: 0 };
        let mut effects = Effects::default();
        raft.step(&mut self.node, moment, input, &mut effects);

        if let Some((mut monitor, input)) = monitored {
            let verdict = || monitor.step(moment, input, &self.node, &effects);
            self.past.rejections.extend(rejection(verdict));
        }

        self.quorums.update(&raft.rules, raft.configuration(&self.node));
        self.past.note_step(&self.node, led, &effects, &self.quorums);

        let recorded = trigger.map(|trigger| (trigger, effects.clone()));
        self.writes.extend(effects.persist);
        self.view = effects.publish.unwrap_or(self.view);
        for outgoing in effects.send {
            self.send(outgoing, &mut reaction.sent);
        }

        if let Some((trigger, effects)) = recorded {
            reaction.record(self, trigger, effects);
        }
    }

    /// Sends the request that is due for this peer, if there is one.
    fn request(&mut self, reaction: &mut Reaction<impl Rules>, to: NodeId, entries: u64) {
        let Reaction { raft, scenario, .. } = *reaction;
        let monitor = scenario.is_monitored.then(|| self.monitor(raft));

        let request = raft.poll_transmit(&mut self.node, to, self.now, Limit { entries });

        if let Some(mut monitor) = monitor {
            let verdict = || monitor.poll(self.now, &self.node, request.as_ref());
            self.past.rejections.extend(rejection(verdict));
        }

        let recorded = scenario.keeps_journals.then(|| Vec::from_iter(request.clone()));
        if let Some(outgoing) = request {
            self.send(outgoing, &mut reaction.sent);
        }

        if let Some(send) = recorded {
            reaction.record(self, Trigger::Request, Effects { send, ..Effects::default() });
        }
    }

    /// Sends the message now, or once the write that it needs is durable.
    fn send(&mut self, outgoing: Outgoing, sent: &mut Sent) {
        let Outgoing { needs, to, message } = outgoing;
        let backs = message.body.kind() == Kind::PreVoteGrant && !self.past.has_leader(&self.node);
        sent.extend(self.gate.pass(needs, (to, Msg::Raft { message: message.into(), backs })));
    }

    /// Makes the oldest pending write durable.
    fn sync(&mut self, reaction: &mut Reaction<impl Rules>) {
        let Persist { id, write } = self.writes.remove(0);
        Arc::make_mut(&mut self.disk).apply(&write);
        self.disk_quorums.update(&reaction.raft.rules, self.disk.log.configuration());

        reaction.sent.extend(self.gate.persisted(id));
        self.step(reaction, Input::Persisted(id));
    }
}
