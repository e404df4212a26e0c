//! Performs events at a single server of a simulation, whose clock advances. Like a driver, it
//! performs the effects of each step in order.

use quorate_spec::property::history::Event;
use quorate_spec::role::{Cause, Pace};
use quorate_spec::{
    Duration, Effects, Input, Kind, Limit, Moment, Node, NodeId, Protocol, Refusal, Role, Snapshot,
    WriteId,
};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::server::{CheckedStep, SentMessages, Server};

use super::counts::{Count, EventCounts};
use super::finding::{Findings, Invariant};

/// Each operation draws how many entries a request may have, from 1 to this number.
pub(crate) const MOST_ENTRIES: u64 = 4;

/// One in this many reports of a disk is followed by a late report of the write before.
const LATE_REPORT_ONE_IN: u64 = 4;

/// An event at a server.
#[derive(Clone, Debug)]
pub(crate) enum SimulatedEvent {
    /// The server gets an input, and no time passes.
    Input(Input),
    /// This much time passes. The driver then checks the timers, even if none is due.
    Elapse(Duration),
    /// This much time passes. The driver checks the timers only if one is due.
    ElapseInTime(Duration),
    /// Time passes until every timer of the server is due.
    TimeOut,
    /// The disk reports this many pending writes as durable, oldest first.
    Report(usize),
    /// The server crashes and restarts. This many of its pending writes reached the disk.
    Crash(usize),
}

/// The effects of an operation, apart from the changed server.
#[derive(Default)]
pub(crate) struct OperationOutcome {
    /// The messages that the server sent.
    pub(crate) outbox: SentMessages,
    /// The events to record in the history.
    pub(crate) events: Vec<Event>,
    /// The refusals, with their reasons.
    pub(crate) refused: Vec<Refusal>,
    /// Whether the reported disk state has changed.
    pub(crate) disk: bool,
}

/// An operation on a server, in progress.
pub(crate) struct ServerOperation<'a> {
    pub(crate) protocol: &'a Protocol<Guards>,
    pub(crate) server: &'a mut Server,
    /// The time on the server's clock, and the random part of the operation.
    pub(crate) moment: Moment,
    pub(crate) found: &'a mut Findings,
    pub(crate) counts: &'a mut EventCounts,
    pub(crate) effects: Effects,
    pub(crate) outcome: OperationOutcome,
}

impl ServerOperation<'_> {
    /// Performs the event. The server then sends its requests, as many to each peer as `room` says.
    pub(crate) fn run(
        mut self,
        event: &SimulatedEvent,
        room: impl Fn(NodeId) -> usize,
    ) -> OperationOutcome {
        self.perform(event);

        let mut all_sent = true;
        for peer in self.protocol.recipients(&self.server.node) {
            all_sent &= self.transmit(peer, room(peer));
        }

        if matches!(event, SimulatedEvent::Elapse(_)) && all_sent {
            let ahead = self.protocol.next_deadline(&self.server.node) > self.moment.now;
            self.found.require(Invariant::DeadlineIsAhead, ahead);
        }

        self.found.claims(self.outcome.outbox.broken);
        self.counts.add(Count::Held, self.outcome.outbox.held);
        self.outcome
    }

    fn perform(&mut self, event: &SimulatedEvent) {
        match event {
            SimulatedEvent::Input(input) => {
                if let Input::Receive(envelope) = input {
                    let conflict = envelope.message.body.kind() == Kind::AppendConflict;
                    self.counts.add(Count::Received, 1);
                    self.counts.add(Count::Conflicts, u64::from(conflict));
                }
                self.step(input.clone());
            }
            SimulatedEvent::Elapse(_) | SimulatedEvent::TimeOut => self.step(Input::Tick),
            SimulatedEvent::ElapseInTime(_) => {
                if self.moment.now >= self.protocol.next_deadline(&self.server.node) {
                    self.step(Input::Tick);
                }
            }
            SimulatedEvent::Report(writes) => self.report(*writes),
            SimulatedEvent::Crash(kept) => self.crash(*kept),
        }
    }

    fn report(&mut self, writes: usize) {
        let Some(id) = self.server.report(writes, &mut self.outcome.outbox) else { return };
        self.outcome.disk = true;
        self.step(Input::Persisted(id));
        if self.moment.draw.is_multiple_of(LATE_REPORT_ONE_IN) {
            self.report_late(WriteId(id.0 - 1));
        }
    }

    /// Reports a write after a report of a later write, which must change nothing.
    fn report_late(&mut self, id: WriteId) {
        let before = self.server.node.clone();
        let freed = self.server.gate.persisted(id);
        self.step(Input::Persisted(id));
        let same = freed.is_empty() && before == self.server.node;
        self.found.require(Invariant::LateReportsChangeNothing, same);
    }

    fn crash(&mut self, kept: usize) {
        let lost = self.server.disk.pending.len().saturating_sub(kept);
        self.found.claims(self.server.crash(self.protocol, kept, self.moment));
        self.counts.add(Count::Crashes, 1);
        self.counts.add(Count::WritesLost, lost as u64);
        self.outcome.disk = true;
        self.outcome.events.push(Event::Restarted(self.server.node.id()));
    }

    /// Sends requests to a peer until none is left or the link is full. Returns `false` if the link
    /// is full, because more requests may be left.
    fn transmit(&mut self, peer: NodeId, room: usize) -> bool {
        let Moment { now, draw } = self.moment;
        let limit = Limit { entries: 1 + draw % MOST_ENTRIES };
        for _ in 0..room {
            if !self.server.transmit(self.protocol, peer, now, limit, &mut self.outcome.outbox) {
                return true;
            }
            let pipelined = in_flight(&self.server.node, peer) > 1;
            self.counts.add(Count::Pipelined, u64::from(pipelined));
        }
        false
    }

    /// Takes one step of the protocol, and performs its effects in order.
    fn step(&mut self, input: Input) {
        let step = self.server.step(self.protocol, self.moment, &input, &mut self.effects);
        let CheckedStep { before, mut events, broken, .. } = step;

        self.found.claims(broken);
        let say_all = effects_say_all(&before, &self.server.node, &self.effects);
        self.found.require(Invariant::EffectsSayAll, say_all);
        self.count(&before, &events);

        self.outcome.events.append(&mut events);
        self.server.perform(&mut self.effects, &mut self.outcome.outbox);
        self.outcome.refused.append(&mut self.effects.refused);
    }

    fn count(&mut self, before: &Node, events: &[Event]) {
        let after = &self.server.node;
        let elected = events.iter().any(|event| matches!(event, Event::Elected { .. }));

        count_roles(self.counts, before, after, elected);
        count_transfers(self.counts, before, after, elected);
        count_log_changes(self.counts, before, after, &self.effects);
        count_reads(self.counts, after, events);
        count_effects(self.counts, &self.effects);
    }
}

fn count_roles(counts: &mut EventCounts, before: &Node, after: &Node, elected: bool) {
    let new_role = before.role().name() != after.role().name();
    let new_term = before.current_term() != after.current_term();
    let round = |node: &Node| node.campaign().map(|campaign| campaign.round);
    let new_round = new_role || round(before) != round(after);
    let pre_campaign = matches!(after.role(), Role::PreCandidate(_)) && new_round;
    let candidacy = matches!(after.role(), Role::Candidate(_)) && new_term;
    let stepped_down = before.is_leader() && !after.is_leader();

    counts.add(Count::PreCampaigns, u64::from(pre_campaign));
    counts.add(Count::Candidacies, u64::from(candidacy));
    counts.add(Count::Elected, u64::from(elected));
    counts.add(Count::SteppedDown, u64::from(stepped_down));
    counts.add(Count::LostQuorum, u64::from(stepped_down && !new_term));
}

fn count_log_changes(counts: &mut EventCounts, before: &Node, after: &Node, effects: &Effects) {
    let gone = before.log().ids().filter(|id| !after.log().covers(*id)).count();
    counts.add(Count::Truncated, gone as u64);

    let installed = effects.install.is_some();
    let taken = before.log().base() != after.log().base() && !installed;
    counts.add(Count::Installed, u64::from(installed));
    counts.add(Count::Snapshots, u64::from(taken));

    let (at, latest) = after.log().latest_configuration();
    if after.is_leader() && at > before.log().last().index {
        counts.add(Count::Configurations, 1);
        counts.add(Count::Joint, u64::from(latest.is_joint()));
    }
}

fn count_reads(counts: &mut EventCounts, after: &Node, events: &[Event]) {
    for event in events {
        match (event, after.is_leader()) {
            (Event::ReadAsked { .. }, true) => counts.add(Count::ReadsAsked, 1),
            (Event::ReadAsked { .. }, false) => counts.add(Count::ReadsForwarded, 1),
            (Event::ReadAnswered { index: None, .. }, _) => counts.add(Count::ReadsFailed, 1),
            (Event::ReadAnswered { .. }, true) => counts.add(Count::ReadsAnswered, 1),
            (Event::ReadAnswered { .. }, false) => {
                counts.add(Count::ReadsAnsweredElsewhere, 1);
            }
            _ => {}
        }
    }
}

fn count_effects(counts: &mut EventCounts, effects: &Effects) {
    let removed = effects.changed.iter().any(|(_, _, cause)| *cause == Cause::Removed);
    counts.add(Count::LeadersRemoved, u64::from(removed));

    let proposed = effects.proposed.map_or(0, |proposed| proposed.count);
    counts.add(Count::Proposed, proposed);

    for refusal in &effects.refused {
        let promise = *refusal == Refusal::PromiseInForce;
        let older = matches!(refusal, Refusal::LogNotUpToDate { .. });
        counts.add(Count::PromisesKept, u64::from(promise));
        counts.add(Count::LogsRefused, u64::from(older));
    }
}

fn in_flight(node: &Node, peer: NodeId) -> usize {
    let Role::Leader(leadership) = node.role() else { return 0 };
    match leadership.peers.get(&peer).map(|progress| &progress.pace) {
        Some(Pace::Replicate(in_flight)) => in_flight.len(),
        Some(Pace::Probe | Pace::Snapshot(_)) | None => 0,
    }
}

fn count_transfers(counts: &mut EventCounts, before: &Node, after: &Node, elected: bool) {
    let under_way = |node: &Node| node.leadership().is_some_and(|it| it.transfer.is_some());
    let was = under_way(before);
    let is = under_way(after);
    let by_handover = before.campaign().is_some_and(|campaign| campaign.handover);
    counts.add(Count::TransfersBegun, u64::from(is && !was));
    counts.add(Count::TransfersGivenUp, u64::from(was && !is && after.is_leader()));
    counts.add(Count::TransfersDone, u64::from(elected && by_handover));
}

/// Whether the effects tell the driver about exactly the changes that it must act on.
fn effects_say_all(before: &Node, after: &Node, effects: &Effects) -> bool {
    let risen = after.commit_index() > before.commit_index();
    let expected_commit = if risen { Some(after.commit_index()) } else { None };
    let committed = effects.commit == expected_commit;

    let changed = after.hard_state() != before.hard_state() || after.log() != before.log();
    let persisted = effects.persist.is_some() == changed;

    let named = effects.proposed.is_none_or(|proposed| {
        let first = proposed.first;
        let last = after.log().last();
        let whole = last.index.0 + 1 == first.index.0 + proposed.count;
        after.log().contains(first) && last.term == first.term && whole
    });

    let taken_over = |snapshot: &Snapshot| after.log().snapshot() == *snapshot;
    let installed = effects.install.as_ref().is_none_or(taken_over);

    committed && persisted && named && installed
}
