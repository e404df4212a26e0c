//! A random run within the bounds of a slice, as `CLAIMS.md` defines them.
//!
//! Each kind of step returns its words, or `None` if the bounds rule it out. The run is then spoilt, so the
//! caller steps a copy.

use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::{Cutting, NetworkModel, Slice};
use quorate_checker::state_space::state::{Budget, link};
use quorate_spec::{Effects, Envelope, Index, Input, Instant, Limit, Moment, NodeId, Token};
use quorate_testbed::draws::Draws;
use quorate_testbed::server::{E, PRESENT, SentMessages, Server};

use crate::view::View;

#[derive(Clone)]
pub(crate) struct PlainRun<'a> {
    model: &'a SliceModel,
    slice: &'a Slice,
    servers: Vec<Server>,
    clocks: Vec<Instant>,
    late: Vec<Envelope>,
    budget: Budget,
}

impl<'a> PlainRun<'a> {
    pub(crate) fn new(model: &'a SliceModel) -> PlainRun<'a> {
        let first = model.plain_initial();
        PlainRun {
            model,
            slice: &model.slice,
            servers: first.servers.iter().map(|server| (**server).clone()).collect(),
            clocks: vec![PRESENT; model.slice.servers],
            late: Vec::new(),
            budget: first.budget,
        }
    }

    pub(crate) fn view(&self) -> View {
        View::of(self.model, self.servers.iter().zip(self.clocks.iter().copied()), self.budget)
    }

    /// Takes a random step. Faults are rare, so that they also come late in a run.
    pub(crate) fn step(&mut self, dice: &mut Draws) -> Option<String> {
        let at = dice.below(self.slice.servers as u64) as usize;
        let peer = NodeId(dice.below(self.slice.servers as u64));

        let words = match dice.below(24) {
            0..=2 => self.pass_time(at, dice),
            3 | 4 => self.fire_timer(at, dice),
            5..=9 => self.take_request(at, peer, dice),
            10 => self.fail_snapshot(at, peer, dice),
            11 => match dice.below(8) {
                0 => self.crash(at, dice),
                1 => self.lose_disk(),
                2 => self.change_links(),
                _ => None,
            },
            12..=14 => self.report_writes(at, dice),
            15 => self.deliver_late(dice),
            _ => self.transmit(at, peer, dice),
        };

        let has_allowed_term = |it: &Server| it.node.current_term().0 <= self.slice.max_term;
        words.filter(|_| self.servers.iter().all(has_allowed_term))
    }

    /// With clocks, a tick passes everywhere. Otherwise any time passes at one server.
    fn pass_time(&mut self, at: usize, dice: &mut Draws) -> Option<String> {
        if self.slice.clocks.is_some() {
            self.clocks.iter_mut().for_each(|clock| clock.0 += 1);
            return Some("a tick passes".to_owned());
        }

        let only_operator_disturbs = self.slice.campaigns && self.slice.established.is_some();
        require(self.is_flaky(at) && !only_operator_disturbs)?;

        let ticks = 1 + dice.below(E);
        self.clocks[at].0 += ticks;
        Some(format!("{ticks} ticks pass at n{at}"))
    }

    /// The server checks its timers, or an operator tells it to campaign.
    fn fire_timer(&mut self, at: usize, dice: &mut Draws) -> Option<String> {
        let node = &self.servers[at].node;
        require(node.is_leader() || node.current_term().0 < self.slice.max_term)?;
        require(self.is_flaky(at))?;

        let is_told = self.slice.campaigns && dice.below(2) == 0;
        self.take_input(at, if is_told { Input::Campaign } else { Input::Tick }, dice)
    }

    /// A client, an operator or the state machine asks for something that has a budget.
    fn take_request(&mut self, at: usize, peer: NodeId, dice: &mut Draws) -> Option<String> {
        let budget = &mut self.budget;
        let (input, left) = match dice.below(5) {
            0 => (Input::Propose { count: 1 }, &mut budget.commands),
            1 => (Input::TransferLeadership(peer), &mut budget.transfers),
            2 => (Input::Read(Token(budget.reads.into())), &mut budget.reads),
            3 => {
                let done = self.slice.changes.len() - usize::from(budget.changes);
                (Input::ChangeMembers(self.slice.changes.get(done)?.target()), &mut budget.changes)
            }
            _ => {
                let index = Index(1 + dice.below(self.servers[at].node.commit_index().0));
                (Input::SnapshotTaken { index }, &mut budget.snapshots)
            }
        };
        *left = left.checked_sub(1)?;

        // A refused request spends no budget.
        let before = self.servers[at].node.clone();
        self.take_input(at, input, dice).filter(|_| self.servers[at].node != before)
    }

    fn fail_snapshot(&mut self, at: usize, peer: NodeId, dice: &mut Draws) -> Option<String> {
        let index = self.servers[at].snapshot_in_flight_to(peer)?;
        self.take_input(at, Input::SnapshotFailed { peer, index }, dice)
    }

    fn crash(&mut self, at: usize, dice: &mut Draws) -> Option<String> {
        let is_established_leader = self.slice.established.is_some() && at == 0;
        require(!is_established_leader)?;
        self.budget.crashes = self.budget.crashes.checked_sub(1)?;

        let server = &mut self.servers[at];
        let kept = dice.below(server.disk.pending.len() as u64 + 1) as usize;
        server.crash(&self.model.silent.protocol, kept, Moment { now: self.clocks[at], draw: 0 });
        Some(format!("n{at} crashes, and keeps {kept} writes"))
    }

    /// The server never returns, so all its links are cut.
    fn lose_disk(&mut self) -> Option<String> {
        let lost = NodeId(self.slice.wiped?);
        self.budget.wipes = self.budget.wipes.checked_sub(1)?;

        for other in self.model.ids().filter(|other| *other != lost) {
            self.budget.cut |= link(lost, other) | link(other, lost);
        }
        Some(format!("n{lost} loses its disk"))
    }

    fn change_links(&mut self) -> Option<String> {
        self.budget.cut = match self.slice.cutting {
            Cutting::Always => return None,
            Cutting::Heals => 0,
            Cutting::Breaks => self.model.cuts(),
        };
        Some(format!("the network {:?}", self.slice.cutting))
    }

    fn report_writes(&mut self, at: usize, dice: &mut Draws) -> Option<String> {
        let server = &mut self.servers[at];
        let writes = 1 + dice.below(server.disk.pending.len() as u64) as usize;
        let mut outbox = SentMessages::default();
        let id = server.report(writes, &mut outbox)?;

        self.feed(at, Input::Persisted(id), &mut outbox);
        Some(format!("n{at}'s disk reports {writes} writes{}", self.send(outbox, dice)))
    }

    fn deliver_late(&mut self, dice: &mut Draws) -> Option<String> {
        let position = dice.below(self.late.len() as u64) as usize;
        let envelope = self.late.get(position)?.clone();
        if self.slice.network != NetworkModel::Async {
            self.late.swap_remove(position);
        }
        Some(format!("the late {}{}", name(&envelope), self.deliver(envelope, dice)))
    }

    fn transmit(&mut self, at: usize, peer: NodeId, dice: &mut Draws) -> Option<String> {
        let server = &mut self.servers[at];
        require(self.slice.appends || !server.node.is_leader())?;

        let is_heartbeat = self.slice.heartbeats && dice.below(3) == 0;
        let limit = Limit { entries: if is_heartbeat { 0 } else { self.slice.entries } };
        let mut outbox = SentMessages::default();
        server.transmit(&self.model.silent.protocol, peer, self.clocks[at], limit, &mut outbox);

        require(!outbox.messages.is_empty())?;
        Some(format!("n{at} sends{}", self.send(outbox, dice)))
    }

    fn take_input(&mut self, at: usize, input: Input, dice: &mut Draws) -> Option<String> {
        require(!self.is_busy(at))?;

        let words = format!("n{at}: {input:?}");
        let mut outbox = SentMessages::default();
        self.feed(at, input, &mut outbox);
        Some(words + &self.send(outbox, dice))
    }

    /// Gives the input to the protocol, and reports its writes if they are durable at once.
    fn feed(&mut self, at: usize, input: Input, outbox: &mut SentMessages) {
        let server = &mut self.servers[at];
        let was_writing = !server.disk.pending.is_empty() || matches!(input, Input::Persisted(_));
        let is_after_crashes = self.budget.crashes == 0 && !was_writing;
        let at_once = self.slice.pending == 0 || (self.slice.instant_writes && is_after_crashes);

        let moment = Moment { now: self.clocks[at], draw: 0 };
        let mut effects = Effects::default();
        let mut next = Some(input);
        while let Some(input) = next {
            self.model.silent.protocol.step(&mut server.node, moment, input, &mut effects);
            server.perform(&mut effects, outbox);

            let writes = if at_once { server.disk.pending.len() } else { 0 };
            next = server.report(writes, outbox).map(Input::Persisted);
        }
    }

    /// Loses, delays or delivers each message, and each answer.
    fn send(&mut self, outbox: SentMessages, dice: &mut Draws) -> String {
        let mut words = String::new();
        for envelope in outbox.messages {
            let may_be_late = match self.slice.network {
                NetworkModel::Async => true,
                NetworkModel::Pull { parked } => self.late.len() < parked && self.slice.late_votes,
            };

            words += &format!("; {}", name(&envelope));
            match dice.below(6) {
                0 => words += " is lost",
                1 if may_be_late => {
                    words += " is delayed";
                    self.late.push(envelope);
                }
                _ => words += &self.deliver(envelope, dice),
            }
        }
        words
    }

    fn deliver(&mut self, envelope: Envelope, dice: &mut Draws) -> String {
        let at = envelope.to.0 as usize;
        if !self.budget.is_open(envelope.from, envelope.to) || self.is_busy(at) {
            return " cannot arrive".to_owned();
        }

        let mut outbox = SentMessages::default();
        self.feed(at, Input::Receive(envelope), &mut outbox);
        format!(" arrives{}", self.send(outbox, dice))
    }

    /// Whether the server is at its limit of pending writes, and so waits for its disk.
    fn is_busy(&self, at: usize) -> bool {
        self.servers[at].disk.pending.len() >= self.slice.pending.max(1)
    }

    fn is_flaky(&self, at: usize) -> bool {
        self.slice.is_flaky(NodeId(at as u64))
    }
}

fn require(is_allowed: bool) -> Option<()> {
    is_allowed.then_some(())
}

fn name(envelope: &Envelope) -> String {
    format!("{:?} n{}→n{}", envelope.message.body.kind(), envelope.from, envelope.to)
}
