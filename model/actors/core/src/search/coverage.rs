//! Counts how often a search takes each kind of step.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};
use std::sync::Arc;

use quorate_spec::Kind;
use quorate_symbolic::Turn;
use stateright::Model;
use stateright::actor::ActorModelAction::{Deliver, Drop, Timeout};
use stateright::actor::Envelope;

use crate::{Action, Msg, RaftModel, SmallModel, SmallState, State, Timer};

/// A step without its servers and contents.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum StepKind {
    /// The [`Timer`] of this name fires.
    Timer(&'static str),
    /// Such a message of the protocol arrives.
    Message(Kind),
    /// A client's read arrives.
    Read,
    /// The network loses a message.
    Loss,
}

/// How often one kind of step was possible. A timer that has no effect is no step.
#[derive(Clone, Copy, Default, PartialEq, Debug)]
pub struct StepCounts {
    /// The steps that stay within the bounds.
    pub taken: usize,
    /// The steps that change a server. The others change at most the network.
    pub changed: usize,
    /// The steps that would exceed a bound.
    pub left_out: usize,
}

/// The counts of each step that a scenario enables: its timers, each message that some step would send,
/// and the loss of a message.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct Coverage {
    /// A search counts each step from each visited state. Walks count the steps that they try.
    pub steps: BTreeMap<StepKind, StepCounts>,
}

impl Coverage {
    /// The steps that the scenario enables, but that were never taken.
    pub fn never_taken(&self) -> impl Iterator<Item = StepKind> {
        self.steps.iter().filter(|(_, counts)| counts.taken == 0).map(|(kind, _)| *kind)
    }

    /// Adds the counts of another search.
    pub fn add(&mut self, other: &Coverage) {
        for (kind, counts) in &other.steps {
            let sum = self.steps.entry(*kind).or_default();
            sum.taken += counts.taken;
            sum.changed += counts.changed;
            sum.left_out += counts.left_out;
        }
    }

    /// The counts before the first step.
    pub(crate) fn new(model: &RaftModel) -> Coverage {
        let timers = model.cfg.servers.ids().flat_map(|id| model.cfg.timers(id));
        let loss = model.cfg.is_lossy.then_some(StepKind::Loss);

        let kinds = timers.map(StepKind::of_timer).chain(loss);
        Coverage { steps: kinds.map(|kind| (kind, StepCounts::default())).collect() }
    }

    /// The counts of all steps from this state.
    pub(super) fn of_state(small: &SmallModel, state: &SmallState) -> Coverage {
        let mut turns = Vec::new();
        small.actions(state, &mut turns);

        let mut coverage = Coverage::default();
        for turn in turns {
            let next = small.after(state, turn);
            let is_change = match turn {
                Turn::Step(number) => {
                    small.table.step(number).after != small.table.step(number).before
                }
                Turn::Loss(_) => false,
            };

            coverage.enable(small.messages(&next));
            coverage.count_one(&small.action(turn), small.is_within_bounds(&next), is_change);
        }
        coverage
    }

    /// Counts a step of a walk.
    pub(crate) fn count(
        &mut self,
        model: &RaftModel,
        state: &State,
        action: &Action,
        next: &State,
    ) {
        let mut servers = state.actor_states.iter().zip(&next.actor_states);
        let is_change = servers.any(|(old, new)| !Arc::ptr_eq(old, new) && old != new);

        self.enable(next.network.iter_deliverable());
        self.count_one(action, Model::within_boundary(model, next), is_change);
    }

    fn enable<'a>(&mut self, messages: impl Iterator<Item = Envelope<&'a Msg>>) {
        for envelope in messages {
            self.steps.entry(StepKind::of_message(envelope.msg)).or_default();
        }
    }

    fn count_one(&mut self, action: &Action, is_within_bounds: bool, is_change: bool) {
        let counts = self.steps.entry(StepKind::of(action)).or_default();
        if is_within_bounds {
            counts.taken += 1;
            counts.changed += usize::from(is_change);
        } else {
            counts.left_out += 1;
        }
    }
}

impl StepKind {
    fn of(action: &Action) -> StepKind {
        match action {
            Timeout(_, timer) => StepKind::of_timer(*timer),
            Deliver { msg, .. } => StepKind::of_message(msg),
            Drop(_) => StepKind::Loss,
            _ => {
                unreachable!("a search refuses Stateright's crashes, and no actor draws at random")
            }
        }
    }

    fn of_message(msg: &Msg) -> StepKind {
        match msg {
            Msg::Raft { message, .. } => StepKind::Message(message.body.kind()),
            Msg::Read(_) => StepKind::Read,
        }
    }

    fn of_timer(timer: Timer) -> StepKind {
        StepKind::Timer(match timer {
            Timer::Clock => "Clock",
            Timer::Deadline => "Deadline",
            Timer::Send(_) => "Send",
            Timer::ChangeMembers(..) => "ChangeMembers",
            Timer::Crash => "Crash",
            Timer::LoseDisk => "LoseDisk",
            Timer::Write => "Write",
            Timer::Sync => "Sync",
            Timer::Read(_) => "Read",
            Timer::Snapshot => "Snapshot",
            Timer::Transfer(_) => "Transfer",
            Timer::SendOne(_) => "SendOne",
            Timer::SendTwice(_) => "SendTwice",
            Timer::Campaign => "Campaign",
            Timer::GiveUp(_) => "GiveUp",
            Timer::SendSnapshot(_) => "SendSnapshot",
            Timer::ReportLoss(_) => "ReportLoss",
            Timer::LoseLeader => "LoseLeader",
        })
    }
}

/// The name in a report and in JSON.
impl Display for StepKind {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        match self {
            StepKind::Timer(name) => write!(f, "timer {name}"),
            StepKind::Message(kind) => write!(f, "message {kind:?}"),
            StepKind::Read => f.write_str("message Read"),
            StepKind::Loss => f.write_str("lost message"),
        }
    }
}
