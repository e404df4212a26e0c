//! Shows a run that a user's test has saved. It has no branches: the file says nothing about the user's
//! rules and invariants in other states.

use quorate_checker::cluster::saved::SavedRun;
use quorate_checker::search::narrate;
use quorate_checker::search::shortest::Trace;
use quorate_checker::state_space::action::Action;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::state::State;
use quorate_spec::property::Claim;
use quorate_testbed::rules::released::Release;

use super::slice::{header, leases, verdicts};
use super::walk::{ClaimView, HeldLease, PageHeader, Walk, step_of_recording};
use crate::explorer::serving::link;
use crate::explorer::views::refused::Trial;
use crate::explorer::views::story::{self, StepStory};

/// A saved run. A state is the number of steps that lead to it.
pub struct SavedWalk {
    model: SliceModel,
    trace: Trace,
    header: PageHeader,
    invariant: Option<String>,
    own_rules: bool,
}

impl SavedWalk {
    /// The walk through the run in the file with this name and text, under the rules of this release.
    ///
    /// # Errors
    /// If the cluster is wrong, or a step is not possible.
    pub fn of(
        name: &str,
        text: &str,
        run: &SavedRun,
        release: Option<Release>,
    ) -> Result<SavedWalk, String> {
        let (model, trace) = run.replay(release)?;
        let own_rules = run.answers.is_some();
        let rules = if own_rules { ", under your rules" } else { "" };
        let header = PageHeader {
            slice: name.to_owned(),
            about: format!("a run that your test has saved{rules}"),
            source: Some(text.to_owned()),
            ..header("trace", &model.slice, None)
        }
        .with_note_of(release);

        let mut walk =
            SavedWalk { model, trace, header, invariant: run.invariant.clone(), own_rules };
        walk.header.trace = link::hash(&walk, &walk.header, &walk.actions());
        Ok(walk)
    }

    /// The steps to the end of the run.
    #[must_use]
    pub fn actions(&self) -> Vec<usize> {
        (1..=self.trace.steps.len()).collect()
    }

    /// The run in sentences.
    #[must_use]
    pub fn narration(&self) -> String {
        let SavedWalk { model, trace, .. } = self;
        match (&self.invariant, model.false_claims(trace.end()).iter().next()) {
            (Some(name), _) => narrate::invariant(model, trace, name),
            (None, Some(claim)) => narrate::trace(model, trace, claim),
            (None, None) => narrate::steps(model, trace, 1) + "\nNo claim is false in this run.",
        }
    }

    fn state(&self, at: usize) -> &State {
        at.checked_sub(1).map_or(&self.trace.initial, |step| &self.trace.steps[step].1)
    }
}

impl Walk for SavedWalk {
    type State = usize;
    type Action = usize;

    fn header(&self) -> PageHeader {
        self.header.clone()
    }

    fn initial(&self) -> usize {
        0
    }

    fn steps(&self, at: &usize) -> Vec<(usize, usize)> {
        step_of_recording(*at, self.trace.steps.len())
    }

    fn cluster(&self, at: &usize) -> State {
        self.state(*at).clone()
    }

    fn verdicts(&self, at: &usize) -> Vec<ClaimView> {
        let mut all = verdicts(self.model.slice.claims, self.model.false_claims(self.state(*at)));
        all.extend(self.invariant.clone().map(|claim| ClaimView {
            claim,
            says: "An invariant of your test.".to_owned(),
            holds: *at < self.trace.steps.len(),
        }));
        all
    }

    fn leases(&self, at: &usize) -> Vec<HeldLease> {
        leases(&self.model, self.state(*at))
    }

    fn neglected(&self, at: &usize, claim: Claim) -> Vec<String> {
        narrate::neglected(&self.model, self.state(*at), claim)
    }

    fn raft(&self) -> Option<&SliceModel> {
        Some(&self.model)
    }

    fn direct(&self, action: &usize) -> Option<Action> {
        Some(self.trace.steps[action - 1].0)
    }

    fn trial(&self) -> Option<Trial> {
        if self.own_rules { None } else { Some(Trial::of_slice(&self.model.slice, None)) }
    }

    fn tell(&self, before: &usize, _: &usize, after: &usize) -> StepStory {
        let action = self.trace.steps[*before].0;
        story::of_slice(&self.model, self.state(*before), action, self.state(*after))
    }
}
