//! A state in the Explorer, together with the path that led to it.

use std::collections::BTreeSet;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, OnceLock};

use quorate_checker::state_space::state::State;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::claim_named;
use serde::Serialize;

use super::source::SOURCES;
use super::story::{self, StepEvent, StepStory};
use super::view::{self, StateView};
use crate::explorer::explanations::decisions::Decisions;
use crate::explorer::explanations::explanation::{Evidence, Explanation};
use crate::explorer::walks::walk::Walk;

/// A state of the walk with its path. Stateright prints it with `{:#?}`, which gives the page's
/// JSON. Two values are equal if their states are, even if their paths differ.
pub struct PathState<W: Walk> {
    pub(crate) walk: Arc<W>,
    /// The state.
    pub state: W::State,
    /// The steps that led to this state, the last one first. `None` at the start.
    pub(crate) past: Option<Arc<Past<W>>>,
}

/// The last step of a path, and the path before it.
pub(crate) struct Past<W: Walk> {
    pub(crate) before: PathState<W>,
    step: Arc<PathStep<W>>,
    /// The state after the step with whole messages, and the step's description if they change it.
    whole: OnceLock<(State, Option<StepStory>)>,
}

/// A step, with its description once it is needed.
pub(crate) struct PathStep<W: Walk> {
    pub(crate) action: W::Action,
    pub(crate) next: W::State,
    pub(crate) story: OnceLock<StepStory>,
}

impl<W: Walk> PathStep<W> {
    /// The description of the step, which begins in the state `before`.
    pub(crate) fn story(&self, walk: &W, before: &W::State) -> &StepStory {
        self.story.get_or_init(|| walk.tell(before, &self.action, &self.next))
    }
}

impl<W: Walk> Past<W> {
    fn whole(&self) -> &(State, Option<StepStory>) {
        self.whole.get_or_init(|| {
            let walk = &self.before.walk;
            let PathStep { action, next, .. } = &*self.step;
            let shortened = walk.cluster(next);
            let Some(model) = walk.raft() else { return (shortened, None) };

            let before = self.before.cluster();
            let Some(action) = walk.direct(action) else {
                let after = model.with_messages_of(before.clone(), &shortened);
                let lost = before.net.iter().find(|it| !after.net.contains(it));
                return (after, lost.map(|it| story::of_loss(it)));
            };

            let (real, after) = model.whole_step(&before, action, &shortened);
            let story = if real == action {
                None
            } else {
                Some(story::of_slice(model, &before, real, &after))
            };
            (after, story)
        })
    }
}

impl<W: Walk> PathState<W> {
    /// The path with one more step.
    pub(crate) fn then(&self, step: Arc<PathStep<W>>) -> PathState<W> {
        let walk = Arc::clone(&self.walk);
        let state = step.next.clone();
        let past = Past { before: self.clone(), step, whole: OnceLock::new() };
        PathState { walk, state, past: Some(Arc::new(past)) }
    }

    /// The actions of the path.
    pub(crate) fn actions(&self) -> Vec<W::Action> {
        self.states().iter().filter_map(|it| Some(it.past.as_ref()?.step.action.clone())).collect()
    }

    /// The servers, and the messages as they were sent on this path.
    pub(crate) fn cluster(&self) -> State {
        self.past.as_ref().map_or_else(|| self.walk.cluster(&self.state), |it| it.whole().0.clone())
    }

    /// The states of the path, from the start to this one.
    pub(crate) fn states(&self) -> Vec<&PathState<W>> {
        let mut states = vec![self];
        while let Some(past) = states.last().and_then(|shown| shown.past.as_deref()) {
            states.push(&past.before);
        }
        states.reverse();
        states
    }

    /// The description of the last step. `None` at the start.
    pub(crate) fn story(&self) -> Option<&StepStory> {
        let past = self.past.as_deref()?;
        past.whole().1.as_ref().or_else(|| Some(past.step.story(&self.walk, &past.before.state)))
    }

    /// What the page shows about the state.
    #[must_use]
    pub fn view(&self) -> StateView {
        let mut view =
            view::state(&self.walk.cluster(&self.state), self.walk.verdicts(&self.state));
        view.messages = view::messages(&self.cluster());
        for lease in self.walk.leases(&self.state) {
            view.nodes[lease.holder.0 as usize].lease = Some(lease.says());
        }

        let sometimes = self.walk.sometimes(&self.state).into_iter();
        view.sometimes = sometimes
            .map(|(name, happens)| {
                format!("{name} ({})", if happens { "here" } else { "not here" })
            })
            .collect();

        if view.claims.iter().any(|verdict| !verdict.holds) {
            view.explained = self.explained();
        }
        view
    }

    /// Explains each false claim by the step that made it false, earliest first.
    pub(crate) fn explained(&self) -> Vec<Explanation> {
        let states = self.states();

        let clusters: Vec<_> = states.iter().map(|it| it.cluster()).collect();
        let leases: Vec<_> = states.iter().map(|it| it.walk.leases(&it.state)).collect();
        let trial = self.walk.trial();
        let mutation = trial.and_then(|trial| trial.mutation);
        let sizes = trial.map(|trial| trial.quorums).unwrap_or_default();
        let rules = Guards::of(mutation).sized(sizes).silent();

        let events = |step: usize| states[step].story().map_or(&[][..], |story| &story.events);
        let counted: Vec<Decisions> = (1..states.len())
            .map(|step| {
                Decisions::of(step, &clusters[step - 1], &clusters[step], events(step), &rules)
                    .under(sizes)
            })
            .collect();
        let all_events: Vec<&[StepEvent]> = (1..states.len()).map(events).collect();

        let explain = |(step, claim): (usize, Claim)| {
            if let Some(sentences) = self.walk.reasons(&states[step].state, claim) {
                return of_one_server(claim, step, sentences);
            }

            let before = step.saturating_sub(1);
            let arrived = events(step).first().and_then(StepEvent::arriving);
            let asked = trial.zip(arrived).map(|(trial, it)| trial.asked(&clusters[before], it));
            let evidence = Evidence {
                step,
                // For a claim that is false at the start, this is the start itself.
                before: &clusters[before],
                after: &clusters[step],
                counted: &counted[..step],
                leases: &leases[..=step],
                states: &clusters[..=step],
                slice: self.walk.raft().map(|model| &model.slice),
                served: states[step].story().and_then(|story| story.served),
                actor: events(step).first().and_then(StepEvent::actor),
                rules: trial.map(|_| &rules),
                events: &all_events[..step],
                asked: asked.as_ref(),
                missing: &self.walk.missing(&states[step].state, claim),
                neglected: &self.walk.neglected(&states[step].state, claim),
            };
            evidence.explain(claim)
        };

        // A verdict without a claim of the catalogue is about a user's invariant.
        let verdicts = self.walk.verdicts(&self.state).into_iter();
        let invariants = verdicts.filter(|it| !it.holds && claim_named(&it.claim).is_none());
        let invariants = invariants.map(|it| of_invariant(it.claim, states.len() - 1));
        invariants.chain(self.breaking_steps().into_iter().map(explain)).collect()
    }

    /// Each false claim, with the step since which it is false.
    fn breaking_steps(&self) -> BTreeSet<(usize, Claim)> {
        let by_state: Vec<ClaimSet> = self.states().iter().map(|it| it.false_claims()).collect();
        let since =
            |claim| by_state.iter().rposition(|it| !it.contains(claim)).map_or(0, |at| at + 1);
        self.false_claims().iter().map(|claim| (since(claim), claim)).collect()
    }

    fn false_claims(&self) -> ClaimSet {
        let verdicts = self.walk.verdicts(&self.state).into_iter().filter(|it| !it.holds);
        ClaimSet::of(&Vec::from_iter(verdicts.filter_map(|it| claim_named(&it.claim))))
    }
}

fn of_one_server(claim: Claim, step: usize, sentences: Vec<String>) -> Explanation {
    Explanation {
        claim: claim.name().to_owned(),
        title: "The server takes a wrong step".to_owned(),
        step,
        sentences,
        marks: Vec::new(),
        timeline: None,
        decided_by: "model/checker/src/one_server/judge.rs".to_owned(),
    }
}

/// The little that the Explorer knows about a user's invariant, which is false after this step.
fn of_invariant(name: String, step: usize) -> Explanation {
    Explanation {
        title: "Your invariant is false".to_owned(),
        sentences: vec![format!(
            "The invariant {name:?} is false in this state, and in no earlier one."
        )],
        marks: Vec::new(),
        timeline: None,
        decided_by: "your test".to_owned(),
        claim: name,
        step,
    }
}

impl<W: Walk> Clone for PathState<W> {
    fn clone(&self) -> Self {
        PathState {
            walk: Arc::clone(&self.walk),
            state: self.state.clone(),
            past: self.past.clone(),
        }
    }
}

impl<W: Walk> PartialEq for PathState<W> {
    fn eq(&self, other: &Self) -> bool {
        self.state == other.state
    }
}

impl<W: Walk> Eq for PathState<W> {}

impl<W: Walk> Hash for PathState<W> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.state.hash(state);
    }
}

impl<W: Walk> fmt::Debug for PathState<W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut view = self.view();
        if self.past.is_none() {
            let mut header = self.walk.header();
            header.sources = (header.position == 0).then_some(&*SOURCES);
            view.served = Some(header);
        }
        f.write_str(&json(&view))
    }
}

pub(crate) fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("the keys of a view's maps are strings")
}
