//! Shows a recorded run in the Explorer: a sequence of states, each with a sentence about the step
//! that led to it.

use quorate_checker::links::story::Story;
use quorate_checker::search::narrate;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::state::State;
use quorate_lab::simulation::SimulationTrace;
use quorate_spec::property::ClaimSet;
use quorate_testbed::rules::quorums::QuorumSizes;
use quorate_testbed::rules::released::Release;

use super::recorded::{ReplayError, replay_as_in};
use super::slice::verdicts;
use super::walk::{ClaimView, PageHeader, Walk, step_of_recording};
use crate::explorer::serving::link;
use crate::explorer::views::refused::Trial;
use crate::explorer::views::story::{self, StepStory};

/// A recorded run. It has no branches.
pub struct TraceWalk {
    header: PageHeader,
    /// The rules of the run, if they are known.
    trial: Option<Trial>,
    claims: ClaimSet,
    states: Vec<(String, State)>,
}

impl TraceWalk {
    /// Creates a walk through these states. The first state is the beginning, and its sentence is
    /// not shown. The sentence of any other state describes the step that led to it. Those of
    /// `claims` are false that the state lists in [`State::broken`].
    ///
    /// # Panics
    /// If there is no state.
    #[must_use]
    pub fn new(name: &str, about: &str, claims: ClaimSet, states: Vec<(String, State)>) -> Self {
        assert!(!states.is_empty(), "a run has a first state");
        let servers = states[0].1.servers.len();
        let steps = states.len() - 1;
        let header = PageHeader {
            kind: "trace",
            slice: name.to_owned(),
            about: about.to_owned(),
            bounds: format!("{servers} servers, {steps} recorded steps"),
            ..PageHeader::default()
        };

        let mut walk = TraceWalk { header, trial: None, claims, states };
        let actions: Vec<usize> = (1..=steps).collect();
        walk.header.trace = link::hash(&walk, &walk.header, &actions);
        walk
    }

    /// A run under cut links. Its claim is false in the last state.
    #[must_use]
    pub fn of_story(name: &str, model: &SliceModel, Story { claim, trace, .. }: &Story) -> Self {
        let mut states = vec![(String::new(), trace.initial.clone())];
        for (action, after) in &trace.steps {
            let sentence = narrate::step(model, &states[states.len() - 1].1, *action, after);
            states.push((sentence, after.clone()));
        }

        let claims = ClaimSet::of(&[*claim]);
        states[trace.steps.len()].1.broken = claims;
        let about = format!("{}, with {}", model.slice.about, model.slice.election);
        TraceWalk::new(name, &about, claims, states)
    }

    /// Replays a trace file; see [`replay`](crate::explorer::replay). `name` is the file's name.
    ///
    /// # Errors
    /// If the text is not a trace file, or its run has more servers than a state can hold.
    pub fn of_file(name: &str, text: &str) -> Result<Self, ReplayError> {
        TraceWalk::as_in(name, text, None)
    }

    /// The same under the rules of this release.
    ///
    /// # Errors
    /// As [`TraceWalk::of_file`].
    pub fn as_in(name: &str, text: &str, release: Option<Release>) -> Result<Self, ReplayError> {
        let states = replay_as_in(text, release)?;
        let (setup, _) = SimulationTrace::parse(text)?;
        let mut walk = TraceWalk::new(name, &setup.to_string(), setup.claims(), states);
        walk.header = walk.header.with_note_of(release);

        let params = setup.cluster().params();
        let mutation = setup.mutation;
        let trial = Trial { params, mutation, quorums: QuorumSizes::MAJORITIES, timed: false };
        Ok(TraceWalk { trial: Some(trial), ..walk.opened_from(text) })
    }

    /// The same walk. Its exports contain this text, from which an import opens the run again.
    #[must_use]
    pub fn opened_from(mut self, source: &str) -> Self {
        self.header.source = Some(source.to_owned());
        self
    }

    /// The number of steps, which is also the position of the last state.
    #[must_use]
    pub fn last(&self) -> usize {
        self.states.len() - 1
    }

    /// The hash part of the link to the last state.
    #[must_use]
    pub fn link(&self) -> &str {
        self.header.trace.as_deref().unwrap_or_default()
    }
}

impl Walk for TraceWalk {
    type State = usize;
    type Action = usize;

    fn header(&self) -> PageHeader {
        self.header.clone()
    }

    fn initial(&self) -> usize {
        0
    }

    fn steps(&self, at: &usize) -> Vec<(usize, usize)> {
        step_of_recording(*at, self.last())
    }

    fn cluster(&self, at: &usize) -> State {
        self.states[*at].1.clone()
    }

    fn verdicts(&self, at: &usize) -> Vec<ClaimView> {
        verdicts(self.claims, self.states[*at].1.broken)
    }

    fn trial(&self) -> Option<Trial> {
        self.trial
    }

    fn tell(&self, before: &usize, _: &usize, after: &usize) -> StepStory {
        let (sentence, state) = &self.states[*after];

        story::by_difference(sentence, &self.states[*before].1, state)
    }
}
