//! Presents a walk to Stateright's Explorer as a model.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, OnceLock};

use serde::Serialize;
use stateright::{Model, Property};

use crate::explorer::views::diagram;
use crate::explorer::views::fields::StepView;
use crate::explorer::views::path::{PathState, PathStep, json};
use crate::explorer::views::refused::RefusedView;
use crate::explorer::views::story::StepEvent;
use crate::explorer::walks::walk::Walk;

/// The cached steps of a state. Stateright replays every path from its beginning many times.
type CachedSteps<W> = Arc<Vec<Arc<PathStep<W>>>>;

/// The position of a walk, and a state of that walk.
type Place<W> = (usize, <W as Walk>::State);

/// The cache is cleared when it has this many states.
const MOST_CACHED_STATES: usize = 5_000;

/// The Stateright model of a walk. Its states keep the servers' original names. Every action leads
/// to another state, except the last action of each state; see [`Choice::Beside`].
pub struct Explored<W: Walk> {
    walks: Vec<Arc<W>>,
    cache: Mutex<HashMap<Place<W>, CachedSteps<W>>>,
}

/// An action, as Stateright passes it to the page.
#[derive(Clone, PartialEq)]
pub enum Choice<A, S> {
    /// A step of the walk.
    Step(A),
    /// Extra information about a state, disguised as an action that Stateright ignores but still
    /// passes to the page. This computes the information once for each state. Anything else is
    /// computed again for each of the state's steps.
    Beside(S),
}

impl<W: Walk> fmt::Debug for Choice<W::Action, PathState<W>> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Choice::Step(action) => action.fmt(f),
            Choice::Beside(shown) => f.write_str(&beside(shown)),
        }
    }
}

/// The extra information about a state.
#[derive(Serialize)]
struct Beside {
    /// The inputs that the protocol would refuse.
    refused: Vec<RefusedView>,
    /// The space-time diagram of the path to the state.
    svg: String,
}

fn beside<W: Walk>(shown: &PathState<W>) -> String {
    let PathState { walk, state, .. } = shown;
    let shortened = walk.cluster(state);
    let cluster = shown.cluster();
    let mut arriving = walk.arriving(state);

    // The model shortens some late messages. Try them as they were sent.
    if shortened.net != cluster.net {
        arriving.retain(|it| !shortened.net.contains(it));
        arriving.extend(cluster.net.iter().filter(|it| cluster.budget.is_open(it.from, it.to)));
    }

    let refused = walk.trial().map(|trial| trial.of(&cluster, &arriving));
    json(&Beside { refused: refused.unwrap_or_default(), svg: drawing(shown) })
}

/// The space-time diagram of the path to a state.
#[must_use]
pub fn drawing<W: Walk>(shown: &PathState<W>) -> String {
    let servers = shown.walk.cluster(&shown.state).servers.len();
    let stories = shown.states().into_iter().filter_map(PathState::story);
    let events: Vec<Vec<StepEvent>> = stories.map(|story| story.events.clone()).collect();
    diagram::svg(servers, &events)
}

impl<W: Walk> Explored<W> {
    /// The model of this walk.
    #[must_use]
    pub fn new(walk: W) -> Explored<W> {
        Explored::of_all(vec![walk])
    }

    /// The model of these walks. Each has a first state of its own, and links begin with its position.
    #[must_use]
    pub(crate) fn of_all(walks: Vec<W>) -> Explored<W> {
        Explored { walks: walks.into_iter().map(Arc::new).collect(), cache: Mutex::default() }
    }

    /// The first walk.
    #[must_use]
    pub fn walk(&self) -> &W {
        &self.walks[0]
    }

    pub(crate) fn walks(&self) -> Vec<Arc<W>> {
        self.walks.clone()
    }

    fn steps(&self, PathState { walk, state, .. }: &PathState<W>) -> CachedSteps<W> {
        let position = self.walks.iter().position(|it| Arc::ptr_eq(it, walk));
        let key = (position.expect("the state is of this model"), state.clone());
        let mut cache = self.cache.lock().expect("no thread panics here");
        if let Some(steps) = cache.get(&key) {
            return Arc::clone(steps);
        }

        if cache.len() >= MOST_CACHED_STATES {
            cache.clear();
        }
        let steps = walk.steps(state).into_iter();
        let step = |(action, next)| Arc::new(PathStep { action, next, story: OnceLock::new() });
        let steps = Arc::new(steps.map(step).collect());
        cache.insert(key, Arc::clone(&steps));
        steps
    }
}

impl<W: Walk> Model for Explored<W> {
    type State = PathState<W>;
    type Action = Choice<W::Action, PathState<W>>;

    fn init_states(&self) -> Vec<PathState<W>> {
        let first =
            |walk: &Arc<W>| PathState { walk: Arc::clone(walk), state: walk.initial(), past: None };
        self.walks.iter().map(first).collect()
    }

    fn actions(&self, shown: &PathState<W>, actions: &mut Vec<Self::Action>) {
        let steps = self.steps(shown);
        actions.extend(steps.iter().map(|step| Choice::Step(step.action.clone())));
        actions.push(Choice::Beside(shown.clone()));
    }

    fn next_state(&self, last: &PathState<W>, choice: Self::Action) -> Option<PathState<W>> {
        let Choice::Step(action) = choice else { return None };
        let steps = self.steps(last);
        let step = steps.iter().find(|step| step.action == action)?;
        Some(last.then(Arc::clone(step)))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always("every claim", |_, shown: &PathState<W>| {
            shown.walk.verdicts(&shown.state).iter().all(|verdict| verdict.holds)
        })]
    }

    /// The step as JSON for the page.
    fn format_step(&self, last: &PathState<W>, choice: Self::Action) -> Option<String> {
        Some(json(&step(last, &self.next_state(last, choice)?)?))
    }
}

/// What the page shows about the step between these two states.
pub(crate) fn step<W: Walk>(last: &PathState<W>, next: &PathState<W>) -> Option<StepView> {
    let story = next.story()?;
    let mut view = StepView::new(story.sentence.clone(), &last.view(), &next.view());
    view.sources = story.sources.iter().map(|place| place.key()).collect();

    let first = story.events.first().and_then(StepEvent::arriving);
    if let (Some(envelope), Some(trial)) = (first, next.walk.trial()) {
        view.refused = trial.of_message(&next.walk.cluster(&last.state), envelope);
    }
    Some(view)
}
