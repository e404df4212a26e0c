//! Searches of the actor model: Stateright's search of everything, and the shortest way to a false
//! claim.

use std::collections::HashSet;
use std::time::Instant;

use quorate_spec::Envelope;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::guards::Guards;
use stateright::actor::ActorModelAction;
use stateright::{Checker, Expectation, Model, Path};

use crate::actors::{ActorAction, ActorState, Actors, Timer, node_id};
use crate::search::check::{CheckOptions, TRACE_LIMIT};
use crate::search::exhaust::{StaterightRun, search};
use crate::search::progress::resident_memory;
use crate::search::resources::Resources;
use crate::search::result::{ClaimViolation, SliceResult, Verdict};
use crate::search::shortest::{Trace, trace_along};
use crate::server::intern::Interned;
use crate::state_space::action::{Action, Fates, RequestContent};
use crate::state_space::model::SliceModel;
use crate::state_space::slice::Slice;
use crate::state_space::state::{SampledFutures, State};

/// The search for a shortest path looks at its memory once in so many states.
const STATES_PER_LOOK: usize = 1024;

/// Lets Stateright search the actor model of the slice to its end, or to the first false claim.
pub(crate) fn exhaust(
    slice: Slice,
    guards: Guards,
    watch: &CheckOptions<'_>,
    resources: &Resources,
    start: Instant,
) -> SliceResult {
    let model = Actors::new(slice, guards);
    let raft = model.raft.clone();
    let properties = model.properties();
    let StaterightRun { checker, stopped, error } =
        search(model, |model| &model.raft, watch, resources, start);

    let found = checker.discoveries();
    let names = |expected: Expectation| {
        let expected = properties.iter().filter(move |it| it.expectation == expected);
        expected.map(|property| property.name)
    };
    let failure = names(Expectation::Always).find_map(|name| found.get(name));
    let violations = failure.map_or_else(Vec::new, |path| violations(&raft, path));

    let whole = !stopped && failure.is_none();
    let unseen = names(Expectation::Sometimes).filter(|name| whole && !found.contains_key(name));
    let reach = if whole { Verdict::Exhausted } else { Verdict::Incomplete };
    SliceResult {
        unseen: unseen.collect(),
        error,
        longest_run: Some(checker.max_depth().saturating_sub(1)),
        ..SliceResult::of(
            &raft,
            reach,
            violations,
            checker.unique_state_count(),
            checker.state_count(),
        )
    }
}

/// The claims that fail, with the shortest trace if a search finds one within its limit. Otherwise the
/// trace is the path on which Stateright has `met` the violation.
fn violations(raft: &SliceModel, met: &Path<ActorState, ActorAction>) -> Vec<ClaimViolation> {
    let rules = &raft.silent.protocol.rules;
    let reduced = Actors::new(raft.slice, rules.clone());
    let model = Actors::plain(raft.slice, rules.clone());

    let fails = |state: &State| !raft.false_claims(state).is_empty();
    let found = shortest_path(&reduced, &fails, TRACE_LIMIT);
    let shortest = found.is_some();
    let states = || met.clone().into_states().iter().map(|it| reduced.cluster(it)).collect();
    let path = found.unwrap_or_else(states);

    let way = in_plain_states(&model, &reduced, &path);
    let route = way
        .as_ref()
        .and_then(|way| way.route(&model.numbered_initials(), |it| model.next_steps(it)));

    let violation = |claim| {
        let trace = way.as_ref().map(|way| way.trace(&model));
        let steps = trace.as_ref().map_or(path.len() - 1, |trace| trace.steps.len());
        ClaimViolation { claim, steps, shortest, trace, route: route.clone() }
    };
    raft.false_claims(&path[path.len() - 1]).iter().map(violation).collect()
}

/// A run of the actor model.
pub type ActorTrace = Trace<ActorAction, ActorState>;

/// The shortest run of the actors to a state of this model in which the claim is false, with its numbers.
pub(crate) fn run_to(raft: &SliceModel, claim: Claim) -> Option<(Trace, Vec<usize>)> {
    let model = Actors::plain(raft.slice, raft.silent.protocol.rules.clone());
    let way = shortest(&model, raft.slice, ClaimSet::of(&[claim]), TRACE_LIMIT)?;
    let route = way.route(&model.numbered_initials(), |it| model.next_steps(it))?;
    Some((way.trace(&model), route))
}

/// The shortest way to a state in which one of these claims is false. See [`shortest_to`].
#[must_use]
pub fn shortest(
    model: &Actors,
    searched: Slice,
    wanted: ClaimSet,
    limit: usize,
) -> Option<ActorTrace> {
    let fails =
        |it: &Actors, state: &State| !it.raft.false_claims(state).intersection(wanted).is_empty();
    shortest_to(model, searched, &fails, limit)
}

/// The shortest way to a state that `is_goal` accepts; none among so many states. The search has the
/// reductions of `searched`. The way is told in the states of `model`, which may be plain.
pub fn shortest_to(
    model: &Actors,
    searched: Slice,
    is_goal: &dyn Fn(&Actors, &State) -> bool,
    limit: usize,
) -> Option<ActorTrace> {
    // A broken rule can use what reduced states have forgotten. Then the first path is no real run.
    for slice in std::iter::successors(Some(searched), |slice| slice.remembering()) {
        let reduced = Actors::new(slice, model.raft.silent.protocol.rules.clone());
        let path = shortest_path(&reduced, &|state| is_goal(&reduced, state), limit)?;
        let way = in_plain_states(model, &reduced, &path);
        if let Some(way) = way.filter(|way| is_goal(model, &model.cluster(way.end()))) {
            return Some(way);
        }
    }
    None
}

/// The run of `model` that passes through these states of `reduced`, if there is one.
fn in_plain_states(model: &Actors, reduced: &Actors, path: &[State]) -> Option<ActorTrace> {
    let stored = |state: &ActorState| {
        reduced.raft.reduced(model.cluster(state).sampling(SampledFutures::All))
    };
    trace_along(path, model.numbered_initials(), |it| model.next_steps(it), stored, |_| true)
}

/// The shortest path of a breadth-first search, which keeps the states in the direct model's form. It gives
/// up at the default limit of memory.
fn shortest_path(
    model: &Actors,
    is_goal: &dyn Fn(&State) -> bool,
    limit: usize,
) -> Option<Vec<State>> {
    let initial = model.init_states().into_iter().map(|state| (model.cluster(&state), None));
    let mut states: Vec<(State, Option<usize>)> = initial.collect();
    let mut seen: HashSet<State, foldhash::fast::FixedState> =
        states.iter().map(|(state, _)| state.clone()).collect();

    let memory = Resources::default().memory_limit();
    let is_full = || memory.is_some_and(|memory| resident_memory() > Some(memory));

    let mut expanded: usize = 0;
    let mut judged = 0;
    loop {
        if let Some(goal) = (judged..states.len()).find(|at| is_goal(&states[*at].0)) {
            return Some(path_to(goal, &states));
        }

        judged = states.len();
        if states.len() > limit || (expanded.is_multiple_of(STATES_PER_LOOK) && is_full()) {
            return None;
        }

        let (state, _) = states.get(expanded)?;
        for next in model.next_states(&model.state(state)) {
            let next = model.cluster(&next);
            if seen.insert(next.clone()) {
                states.push((next, Some(expanded)));
            }
        }
        expanded += 1;
    }
}

/// The path from an initial state to the one at `goal`. Each state has its predecessor's position.
fn path_to(goal: usize, states: &[(State, Option<usize>)]) -> Vec<State> {
    let backwards = std::iter::successors(Some(goal), |at| states[*at].1);
    let mut path: Vec<State> = backwards.map(|at| states[at].0.clone()).collect();
    path.reverse();
    path
}

impl ActorTrace {
    /// The run as a trace of the direct model, to be told in sentences. A lost message is left out: it
    /// never arrives.
    #[must_use]
    pub fn trace(&self, model: &Actors) -> Trace {
        let told = |(action, state): &(ActorAction, ActorState)| {
            Some((model.direct_action(action)?, model.cluster(state)))
        };
        let steps = self.steps.iter().filter_map(told).collect();
        Trace { initial: model.cluster(&self.initial), steps }
    }
}

impl Actors {
    /// The same step in the direct model; none for the loss of a message, which is no step there.
    #[must_use]
    pub fn direct_action(&self, action: &ActorAction) -> Option<Action> {
        let slice = &self.raft.slice;
        let fates = Fates::ON_THEIR_WAY;
        let (id, timer) = match action {
            ActorModelAction::Deliver { src, dst, msg } => {
                let (from, to) = (node_id(*src), node_id(*dst));
                let envelope = Interned::new(Envelope { from, to, message: msg.clone() });
                return Some(Action::Deliver(envelope, fates));
            }
            ActorModelAction::Timeout(id, timer) => (node_id(*id), *timer),
            ActorModelAction::Drop(_)
            | ActorModelAction::Crash(_)
            | ActorModelAction::Recover(_)
            | ActorModelAction::SelectRandom { .. } => return None,
        };

        Some(match timer {
            Timer::Election => Action::Timeout(id, fates),
            Timer::Clock if slice.clocks.is_some() => Action::Advance(id),
            Timer::Clock => Action::Lapse(id),
            Timer::Send(peer) => Action::Park(id, peer, RequestContent::Entries),
            Timer::Command => Action::Propose(id, fates),
            Timer::Read => Action::Read(id, fates),
            Timer::Members => Action::ChangeMembers(id, *slice.changes.first()?, fates),
            Timer::Restart => Action::Crash(id, 0),
        })
    }
}
