//! The model behind Stateright's own page: the one that `check --stateright` searches, with each claim as a
//! property. Its states are reduced, so "Run to completion" counts the same states as `check`.

use std::fmt::Debug;
use std::hash::Hash;
use std::net::SocketAddr;
use std::{process, thread};

use quorate_checker::actors::{ActorAction, ActorState, Actors, Timer};
use quorate_checker::search::narrate;
use quorate_checker::search::progress::resident_memory;
use quorate_checker::search::shortest::{Trace, steps_to};
use quorate_checker::search::usable_memory::usable_memory;
use quorate_checker::state_space::action::Action;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::properties::{Judged, properties};
use quorate_checker::state_space::render::table;
use quorate_checker::state_space::state::State;
use quorate_spec::property::Claim;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::server::narrate::joined;
use stateright::{Model, Path, Property};

use super::walk::Walk;
use super::{choose, clean_up, link};

/// A model of a slice that Stateright searches.
trait Searched:
    Model<
        State: Clone + PartialEq + Debug + Hash + Send + Sync,
        Action: Clone + PartialEq + Debug + Send + Sync,
    > + Send
    + Sync
    + Sized
    + 'static
{
    fn raft(&self) -> &SliceModel;

    fn cluster(&self, state: &Self::State) -> State;

    /// The action in a few words.
    fn words(&self, action: &Self::Action) -> String;

    /// The sequence diagram of a path, if the model has one.
    fn diagram(&self, _path: Path<Self::State, Self::Action>) -> Option<String> {
        None
    }
}

impl Searched for SliceModel {
    fn raft(&self) -> &SliceModel {
        self
    }

    fn cluster(&self, state: &State) -> State {
        state.clone()
    }

    fn words(&self, action: &Action) -> String {
        narrate::words(*action)
    }
}

impl Searched for Actors {
    fn raft(&self) -> &SliceModel {
        &self.raft
    }

    fn cluster(&self, state: &ActorState) -> State {
        Actors::cluster(self, state)
    }

    fn words(&self, action: &ActorAction) -> String {
        // The direct model calls a request that leaves a delayed one.
        let sends = matches!(action, ActorAction::Timeout(_, Timer::Send(_)));
        let direct = self.direct_action(action).filter(|_| !sends);
        direct.map_or_else(|| self.format_action(action), |it| it.to_string())
    }

    /// Arrows would be wrong if servers changed their names along the path.
    fn diagram(&self, path: Path<ActorState, ActorAction>) -> Option<String> {
        self.stateright.as_svg(path).filter(|_| !renames(&self.raft))
    }
}

fn renames(model: &SliceModel) -> bool {
    model.slice.symmetric && !model.slice.alike().is_empty()
}

/// The page shows the name of this type.
struct Quorate<M>(M);

impl<M: Searched> Judged for Quorate<M> {
    fn is_true(&self, state: &M::State, claim: Claim) -> bool {
        self.0.raft().holds(&self.0.cluster(state), claim)
    }
}

impl<M: Searched> Model for Quorate<M> {
    type State = M::State;
    type Action = M::Action;

    fn init_states(&self) -> Vec<M::State> {
        self.0.init_states()
    }

    fn actions(&self, state: &M::State, actions: &mut Vec<M::Action>) {
        self.0.actions(state, actions);
    }

    fn next_state(&self, last: &M::State, action: M::Action) -> Option<M::State> {
        self.0.next_state(last, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        properties(self.0.raft().slice.claims)
    }

    fn format_action(&self, action: &M::Action) -> String {
        self.0.words(action)
    }

    /// The state after the step, as a table, and the claims that are false there.
    fn format_step(&self, last: &M::State, action: M::Action) -> Option<String> {
        let (raft, after) = (self.0.raft(), self.0.cluster(&self.next_state(last, action)?));
        let broken = raft.false_claims(&after);
        let broken =
            broken.iter().map(|it| format!("{it} is false here: {}\n", it.entry().sentence));
        let note = "\nStates that differ only in the names of servers count as one, so a step may rename \
                    them. Quorate's page keeps the names, and so does --no-symmetry.";
        Some(format!(
            "{}\n{}{}",
            table(&after),
            joined(broken, ""),
            if renames(raft) { note } else { "" }
        ))
    }

    fn as_svg(&self, path: Path<M::State, M::Action>) -> Option<String> {
        self.0.diagram(path)
    }
}

/// Evaluates an expression with the model of a walk. `None` if the walk has none.
macro_rules! with_model {
    ($walk:expr, $model:ident => $body:expr) => {{
        let (slice, mutation) = $walk.searched()?;
        if slice.actors {
            let $model = Actors::new(slice, Guards::of(mutation));
            $body
        } else {
            let $model = SliceModel::new(slice, Guards::of(mutation));
            $body
        }
    }};
}

/// Starts Stateright's server for the model of this walk, and returns its address.
pub(super) fn start<W: Walk>(walk: &W) -> Option<SocketAddr> {
    let at = choose("127.0.0.1:0", false).ok()?;
    let threads = thread::available_parallelism().map_or(1, usize::from);
    with_model!(walk, model => {
        thread::spawn(move || drop(Quorate(model).checker().threads(threads).serve(at)));
    });
    thread::spawn(end_before_memory_runs_out);
    Some(at)
}

/// The page would take a stopped search for a complete one. So the whole process ends instead.
fn end_before_memory_runs_out() {
    let Some(most) = usable_memory().map(|bytes| bytes / 4 * 3) else { return };
    while resident_memory() < Some(most) {
        thread::sleep(std::time::Duration::from_millis(200));
    }
    eprintln!("INCOMPLETE: Stateright's search needs more memory. `check` needs far less.");
    clean_up();
    process::exit(3);
}

/// The hash of the link to Stateright's page, for a path of Quorate's page. Under a broken rule, the
/// reduced model may lack the last steps.
pub(super) fn translated_to<W: Walk>(walk: &W, steps: &[usize]) -> Option<String> {
    let route: Vec<usize> = [0].into_iter().chain(steps.get(1..)?.iter().copied()).collect();
    let trace = Trace::follow(&route, &[walk.initial()], |it| walk.steps(it)).ok()?;
    let states = [&trace.initial].into_iter().chain(trace.steps.iter().map(|(_, state)| state));
    let clusters: Vec<State> = states.map(|state| walk.cluster(state)).collect();
    let numbers = with_model!(walk, model => numbers(&model, &clusters))?;
    Some(format!("#/steps/{}", joined(numbers, "/")))
}

fn numbers<M: Searched>(model: &M, clusters: &[State]) -> Option<Vec<usize>> {
    let mut stored = clusters.iter().map(|it| model.raft().reduced(it.clone()));
    let (first, mut initial) = (stored.next()?, model.init_states().into_iter().enumerate());
    let (start, mut state) = initial.find(|(_, state)| model.cluster(state) == first)?;
    let mut numbers = vec![start];
    for target in stored {
        if model.cluster(&state) == target {
            continue;
        }
        let mut next = successors(model, &state).enumerate().filter_map(|(at, it)| Some((at, it?)));
        let Some((number, next)) = next.find(|(_, it)| model.cluster(it) == target) else { break };
        numbers.push(number);
        state = next;
    }
    Some(numbers)
}

/// The result of each action, in Stateright's order.
fn successors<'a, M: Searched>(
    model: &'a M,
    state: &M::State,
) -> impl Iterator<Item = Option<M::State>> + use<'a, M> {
    let (mut actions, state) = (Vec::new(), state.clone());
    model.actions(&state, &mut actions);
    actions.into_iter().map(move |action| model.next_state(&state, action))
}

/// The hash of the link to Quorate's page, for a path of Stateright's page.
pub(super) fn translated_from<W: Walk>(walk: &W, steps: &[usize]) -> Option<String> {
    let actions = with_model!(walk, model => plain_actions(walk, &model, steps))?;
    link::hash(walk, &walk.header(), &actions)
}

fn plain_actions<W: Walk, M: Searched>(
    walk: &W,
    model: &M,
    steps: &[usize],
) -> Option<Vec<W::Action>> {
    let stored = |state: &W::State| model.raft().reduced(walk.cluster(state));
    let mut state = model.init_states().into_iter().nth(*steps.first()?)?;
    let mut trace = Trace::new(walk.initial());
    for number in &steps[1..] {
        state = successors(model, &state).nth(*number)??;
        let target = model.cluster(&state);
        let Some(more) = steps_to(trace.end(), &target, |it| walk.steps(it), stored, |_| true)
        else {
            break;
        };
        trace.steps.extend(more);
    }
    Some(trace.actions())
}
