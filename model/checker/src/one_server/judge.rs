//! Takes an action, and judges it: by the [`Monitor`] of a node with `--verify`, by the duties, and by
//! taking it again with large numbers.

use std::hash::Hash;
use std::panic::{AssertUnwindSafe, catch_unwind};

use quorate_spec::monitor::{BrokenStep, Monitor};
use quorate_spec::property::release::vote_in;
use quorate_spec::property::step::broken_by_restart;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{Effects, Envelope, Input, Limit, Moment, Node, NodeId, Outgoing};
use quorate_testbed::server::ServerDisk;

use super::bounds::AGES;
use super::duties::{self, Breaches, ObservedStep};
use super::inputs::{Action, PeerRoom};
use super::members::ME;
use super::shift::Shift;
use super::state::{MOMENT, Model, NOW, State, quick_hash};
use super::witness::Witnesses;
use crate::server::breach::Breach;
use crate::server::duties as slice_duties;
use crate::server::make_requests_due;

/// The most reports after one action, if the disk reports at once. A report may make a leader write
/// again, but only its no-op or its next configuration.
const MOST_REPORTS: usize = 4;

/// One of so many states is judged with long durations too.
const SLOW_SAMPLE: u64 = 16;

/// The claims that concern several servers at once. A one-server check cannot break them.
const OF_CLUSTERS: [Claim; 16] = [
    Claim::ElectionSafety,
    Claim::EntryIdentity,
    Claim::LogMatching,
    Claim::LeaderCompleteness,
    Claim::StateMachineSafety,
    Claim::VoteOncePerTerm,
    Claim::MatchIndexSound,
    Claim::CommittedIsDurable,
    Claim::QuorumLog,
    Claim::SnapshotCommitted,
    Claim::QuorumIntersection,
    Claim::NonDisruption,
    Claim::StableLeader,
    Claim::NoDeadlock,
    Claim::LinearizableRead,
    Claim::LeaseExclusive,
];

/// The claims that the one-server checks judge. Of a claim about progress, they judge only the duties.
pub const CLAIMS: ClaimSet = {
    let mut claims = ClaimSet::of(&Claim::ALL);
    let mut at = 0;
    while at < OF_CLUSTERS.len() {
        claims = claims.without(OF_CLUSTERS[at]);
        at += 1;
    }
    claims
};

/// A claim that a step has broken.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Finding {
    /// The claim.
    pub claim: Claim,
    /// What the server does wrong, in a sentence. Empty if the claim's own sentence says it.
    pub why: String,
    /// The guard of the proof that does not hold, if the [`Monitor`] has found Refines broken.
    pub guard: Option<&'static str>,
    /// The neglected duty. It shows that the server has changed, not that the claim is false.
    pub duty: Option<Breach>,
}

/// The result of an action.
#[derive(Default)]
pub(super) struct Outcome {
    /// The state afterwards. None if nothing has changed, or if the server has stopped.
    pub(super) next: Option<State>,
    /// The effects. A request from a poll is among the messages.
    pub(super) effects: Effects,
    pub(super) findings: Vec<Finding>,
    pub(super) witnesses: Witnesses,
}

impl Outcome {
    fn add_verdict<T>(&mut self, verdict: Result<T, Box<BrokenStep>>) {
        if let Err(step) = verdict {
            let finding = step.finding();
            self.add_broken(finding.claims, finding.guard);
        }
    }

    fn add_broken(&mut self, claims: ClaimSet, guard: Option<&'static str>) {
        self.findings.extend(claims.iter().map(|claim| {
            let guard = guard.filter(|_| claim == Claim::Refines);
            let why =
                guard.map(|guard| format!("The step breaks the guard `{guard}` of the proof."));
            Finding { claim, why: why.unwrap_or_default(), guard, duty: None }
        }));
    }

    fn add_breaches(&mut self, breaches: Breaches) {
        self.findings.extend(breaches.found.into_iter().map(Finding::from));
    }
}

impl From<Breach> for Finding {
    fn from(breach: Breach) -> Finding {
        Finding { claim: breach.claim, why: breach.sentences(ME), guard: None, duty: Some(breach) }
    }
}

/// Takes and judges the actions of one state.
pub(super) struct Judge<'a> {
    model: &'a Model,
    state: &'a State,
    /// A monitor in this state. Most inputs change nothing, and leave it as it is.
    spare: Option<Monitor>,
    /// A hash of the state, which varies the shifts.
    seed: u64,
}

impl<'a> Judge<'a> {
    pub(super) fn new(model: &'a Model, state: &'a State) -> Judge<'a> {
        Judge { model, state, spare: None, seed: quick_hash(state) }
    }

    /// Takes the action. If the check has no pending writes, the disk then reports at once.
    pub(super) fn take(&mut self, action: &Action) -> Outcome {
        let mut outcome = self.take_alone(action);

        // These two actions do nothing alone. They consist of other actions.
        if *action == Action::Timeout {
            self.take_next(&mut outcome, &Action::Wait(AGES));
            self.take_next(&mut outcome, &Action::Step(Input::Tick));
        }
        if *action == Action::Broadcast {
            let room = PeerRoom { entries: 2, snapshot: true };
            for peer in self.model.protocol.recipients(&self.state.node) {
                self.take_next(&mut outcome, &Action::Poll(peer, room));
            }
        }

        if self.model.check.writes == 0 {
            for _ in 0..MOST_REPORTS {
                let pending = outcome.next.as_ref().map_or(0, |next| next.disk.pending.len());
                if pending > 0 {
                    self.take_next(&mut outcome, &Action::Report(pending));
                }
            }
        }
        outcome
    }

    /// Adds a further action to an outcome.
    fn take_next(&self, outcome: &mut Outcome, action: &Action) {
        let state = outcome.next.as_ref().unwrap_or(self.state);
        let seed = self.seed.wrapping_add(outcome.effects.send.len() as u64);
        let more = Judge { model: self.model, state, spare: None, seed }.take_alone(action);

        outcome.next = more.next.or(outcome.next.take());
        outcome.effects.send.extend(more.effects.send);
        outcome.effects.reads.extend(more.effects.reads);
        outcome.findings.extend(more.findings);
        outcome.witnesses.add(more.witnesses);
    }

    /// The time and the random number of the step with this input. If states keep the election timer,
    /// further numbers would only make more states.
    fn moment(&self, input: &impl Hash) -> Moment {
        if self.model.check.keeps_times {
            return MOMENT;
        }
        Moment { draw: quick_hash(&(self.seed, input)), ..MOMENT }
    }

    /// The shift for the step with this input.
    fn shift(&self, before: &Node, input: &impl Hash, after: &Node) -> Option<Shift> {
        // Long durations would pass the end of a shifted clock.
        self.model.slow.as_ref()?;
        Shift::choose(self.seed ^ quick_hash(input), before, after)
    }

    /// A step must accept every input, so a panic breaks Refines.
    fn take_alone(&mut self, action: &Action) -> Outcome {
        catch_unwind(AssertUnwindSafe(|| self.perform_twice(action))).unwrap_or_else(|_| {
            let why = "The step or its check panics.".to_owned();
            let findings = vec![Finding { claim: Claim::Refines, why, guard: None, duty: None }];
            Outcome { findings, ..Outcome::default() }
        })
    }

    /// Judges some actions again with long durations.
    fn perform_twice(&mut self, action: &Action) -> Outcome {
        let mut outcome = self.perform(action);
        if outcome.findings.is_empty()
            && let Some(model) = self.model.slow_for(self.seed)
        {
            let mut judge = Judge { model, state: self.state, spare: None, seed: self.seed };
            outcome.findings = with_long_durations(judge.perform(action).findings);
        }
        outcome
    }

    fn perform(&mut self, action: &Action) -> Outcome {
        let mut outcome = Outcome::default();
        let next = match action {
            Action::Step(input) => self.step(input, 0, &mut outcome),
            Action::Report(writes) => {
                let report = Input::Persisted(self.state.write_id(*writes));
                self.step(&report, *writes, &mut outcome)
            }
            Action::Poll(peer, room) => self.poll(*peer, *room, &mut outcome),
            Action::Broadcast | Action::Timeout => None,
            Action::Crash(kept) => Some(self.crash(*kept, &mut outcome)),
            Action::Wait(ticks) => {
                return Outcome { next: Some(self.model.waited(self.state, *ticks)), ..outcome };
            }
        };

        outcome.next = next.map(|mut next| {
            self.model.normalize(&mut next);
            next
        });
        outcome
    }

    fn monitor(&mut self) -> Monitor {
        let protocol = &self.model.protocol;
        let State { node, disk } = self.state;
        self.spare.take().unwrap_or_else(|| {
            let view = protocol.read_view(node);
            let reported = disk.reported.clone();
            Monitor::resume(protocol.params, node.clone(), view, reported, self.state.later_disks())
        })
    }

    /// `reported` is the number of pending writes that the input reports.
    fn step(&mut self, input: &Input, reported: usize, outcome: &mut Outcome) -> Option<State> {
        let protocol = &self.model.protocol;
        let State { node: before, disk } = self.state;
        let mut after = before.clone();
        let mut effects = Effects::default();
        let moment = self.moment(input);
        protocol.step(&mut after, moment, input.clone(), &mut effects);

        let params = &protocol.params;
        let step = ObservedStep {
            params,
            draw: moment.draw,
            before,
            input,
            after: &after,
            effects: &effects,
        };

        let mut changes = false;
        if effects.fatal.is_none() {
            let mut monitor = self.monitor();
            let verdict = monitor.step(moment, input.clone(), &after, &effects);
            changes = after != *before || effects.persist.is_some() || reported > 0;
            // A monitor remembers the votes that it has seen, so it is not reused after one.
            if !changes && verdict.is_ok() && !effects.send.iter().any(is_vote) {
                self.spare = Some(monitor);
            }

            outcome.add_verdict(verdict);
            let neglected = slice_duties::in_step(params, NOW, before, input, &after, &effects);
            outcome.add_breaches(neglected);

            let published = effects.publish.unwrap_or_else(|| protocol.read_view(before));
            if published != protocol.read_view(&after) {
                outcome.add_broken(ClaimSet::of(&[Claim::PublishedInTime]), None);
            }
        }

        outcome.add_breaches(duties::in_step(&step));
        if let Some(shift) = self.shift(before, input, &after) {
            outcome.findings.extend(shift.step(protocol, &step));
        }

        outcome.witnesses = Witnesses::of(&step, changes);
        let mut next_disk = None;
        if changes {
            let mut pending = disk.pending[reported..].to_vec();
            pending.extend(effects.persist.as_ref().map(|persist| persist.write.clone()));
            next_disk = Some(ServerDisk { reported: disk.recovered(reported), pending });
        }

        outcome.effects = effects;
        next_disk.map(|disk| State { node: after, disk })
    }

    fn poll(&mut self, peer: NodeId, room: PeerRoom, outcome: &mut Outcome) -> Option<State> {
        let room = &duties::NotingRoom::new(room);
        let protocol = &self.model.protocol;
        let State { node: before, disk } = self.state;
        let mut after = before.clone();
        let request = protocol.poll_transmit(&mut after, peer, NOW, room);

        outcome.add_verdict(self.monitor().poll(NOW, &after, request.as_ref()));
        let poll = duties::ObservedPoll {
            rules: &protocol.rules,
            params: &protocol.params,
            before,
            peer,
            room,
            after: &after,
            request: request.as_ref(),
        };
        outcome.add_breaches(duties::in_poll(&poll));
        if let Some(shift) = self.shift(before, &(peer, room.room), &after) {
            outcome.findings.extend(shift.poll(protocol, &poll));
        }

        outcome.effects.send.extend(request);
        if after == *before {
            return None;
        }
        Some(State { node: after, disk: disk.clone() })
    }

    fn crash(&self, kept: usize, outcome: &mut Outcome) -> State {
        let protocol = &self.model.protocol;
        let State { node: before, disk } = self.state;
        let reported = disk.recovered(kept);
        let moment = self.moment(&kept);
        let node = protocol.start(ME, reported.clone(), moment);

        outcome.add_verdict(Monitor::start(protocol.params, NOW, reported.clone(), &node));
        // A monitor ends with its process, and cannot compare the two runs.
        outcome.add_broken(broken_by_restart(before, &disk.reported, &reported, &node), None);
        outcome.add_breaches(duties::at_start(&protocol.params, moment.draw, &node));
        if let Some(shift) = self.shift(&node, &kept, &node) {
            outcome.findings.extend(shift.start(protocol, moment.draw, &reported, &node));
        }

        State { node, disk: ServerDisk { reported, pending: Vec::new() } }
    }
}

fn is_vote(sent: &Outgoing) -> bool {
    vote_in(&Envelope { from: ME, to: sent.to, message: sent.message.clone() }).is_some()
}

fn with_long_durations(mut findings: Vec<Finding>) -> Vec<Finding> {
    for Finding { why, .. } in &mut findings {
        let when = "This happens if each duration in the settings is a multiple of 2³² ticks.";
        *why = format!("{why} {when}").trim_start().to_owned();
    }
    findings
}

impl Model {
    /// The model with long durations, if the state with this hash is in the sample.
    fn slow_for(&self, hash: u64) -> Option<&Model> {
        self.slow.as_deref().filter(|_| hash.is_multiple_of(SLOW_SAMPLE))
    }

    /// The duties that the server neglects between two steps.
    pub(super) fn at_rest(&self, state: &State) -> Vec<Finding> {
        let protocol = &self.protocol;
        let mut due: Node = state.node.clone();
        make_requests_due(&mut due, &protocol.params, NOW);

        let senders = self.senders(state).into_iter();
        let mut breaches = slice_duties::at_rest(protocol, Limit { entries: 1 }, &due, senders);
        breaches.extend(duties::at_rest(protocol, state).found);

        if breaches.is_empty()
            && let Some(slow) = self.slow_for(quick_hash(state))
        {
            // The duties of slices are left out: they try each age of a request, and these would be billions.
            let breaches = duties::at_rest(&slow.protocol, state).found;
            return with_long_durations(breaches.into_iter().map(Finding::from).collect());
        }
        breaches.into_iter().map(Finding::from).collect()
    }
}
