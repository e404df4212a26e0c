//! Gives Stateright's own page real runs to show, although its search has reduced states.
//!
//! The search names a step by its number in the reduced model, and so do the links of release 4. Here each
//! number stands for real steps to the same reduced state. The real steps that no number stands for get the
//! numbers after these. So every run of Quorate's page has a path on this page, step by step.
//!
//! Links keep their meaning, because the steps and initial states that release 8 lacks come last too.

use std::cmp::Reverse;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use quorate_checker::actors::Actors;
use quorate_checker::search::shortest::{Trace, steps_to};
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::render::table;
use quorate_checker::state_space::slice::Slice;
use quorate_checker::state_space::state::State;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::server::narrate::joined;
use serde_json::{Value, json};
use stateright::{Expectation, Model, Property};

use super::explored::drawing;
use super::link;
use super::routes::Page;
use super::stock::{Quorate, Searched};
use crate::explorer::views::path::{PathState, PathStep};
use crate::explorer::walks::walk::Walk;

/// Stateright's page for a walk. Each method returns `None` for a path that does not exist.
pub trait StockPage<W>: Send + Sync {
    /// The address of Stateright's server, which starts with the first call.
    fn server(&self) -> Option<SocketAddr>;

    /// The path on this page, for the path of a walk on Quorate's page.
    fn path_of(&self, walk: &W, steps: &[usize]) -> Option<Vec<usize>>;

    /// The hash of the link to a path of this page.
    fn link(&self, path: &[usize]) -> Option<String>;

    /// The hash of the link to Quorate's page, for a path of this page.
    fn link_back(&self, path: &[usize]) -> Option<String>;

    /// The steps that the page offers after this path.
    fn states(&self, path: &[usize]) -> Option<Value>;

    /// Adds what the walk's own run shows to the status of Stateright's search. The broken claim comes first.
    /// Each property also gets the fingerprint of its discovery, for its link.
    fn complete(&self, status: &mut Value);
}

/// The page for this walk. `None` for a recorded run, which has no model.
#[must_use]
pub fn stock_page<W: Walk>(walk: Arc<W>) -> Option<Box<dyn StockPage<W>>> {
    let (slice, mutation) = walk.searched()?;
    // Links depend on the stored states, and release 8 renumbers rounds only where it forgets votes.
    let slice = Slice { renumbers: slice.forgets, ..slice };

    let rules = Guards::of(mutation);
    if slice.actors {
        Some(Box::new(RealRuns::new(walk, Actors::new(slice, rules))))
    } else {
        Some(Box::new(RealRuns::new(walk, SliceModel::new(slice, rules))))
    }
}

struct RealRuns<W, M: Searched> {
    walk: Arc<W>,
    search: Quorate<M>,
    server: OnceLock<Option<SocketAddr>>,
}

/// The end of a path: the state of the search, and the real run that stands for it.
struct Place<W: Walk, M: Searched> {
    stored: M::State,
    run: PathState<W>,
}

impl<W: Walk, M: Searched> RealRuns<W, M> {
    fn new(walk: Arc<W>, model: M) -> Self {
        RealRuns { walk, search: Quorate::new(Arc::new(model)), server: OnceLock::new() }
    }

    fn reduced(&self, state: &W::State) -> State {
        self.search.model.raft().reduced(self.walk.cluster(state))
    }

    fn fingerprint(&self, place: &Place<W, M>) -> String {
        link::fingerprint(&*self.walk, &place.run.state)
    }

    /// The places along a path.
    fn follow(&self, path: &[usize]) -> Option<Vec<Place<W, M>>> {
        let mut places = Vec::new();
        for number in path {
            places.push(self.choices(places.last()).into_iter().nth(*number)??);
        }
        Some(places)
    }

    /// Where each number leads from this place, or from before the start. `None` for a step without effect.
    fn choices(&self, from: Option<&Place<W, M>>) -> Vec<Option<Place<W, M>>> {
        let model = &self.search.model;
        let runs = self.real_steps(from);
        let targets: Vec<State> = runs.iter().map(|run| self.reduced(&run.state)).collect();

        // Each step of the search gets a real step to the same reduced state, if possible an unused one.
        let mut is_numbered = vec![false; runs.len()];
        let place = |stored: Option<M::State>| {
            let stored = stored?;
            let target = model.cluster(&stored);
            let alike = (0..runs.len()).filter(|at| targets[*at] == target);
            let Some(at) = alike.min_by_key(|at| is_numbered[*at]) else {
                return Some(Place { stored, run: self.detour(&from?.run, &target)? });
            };
            is_numbered[at] = true;
            Some(Place { stored, run: runs[at].clone() })
        };
        let mut places: Vec<_> = self.stored_steps(from).into_iter().map(place).collect();

        // The other real steps get the numbers after these.
        let rest = (0..runs.len()).filter(|at| !is_numbered[*at]);
        places.extend(
            rest.map(|at| Some(Place { stored: model.state(&targets[at]), run: runs[at].clone() })),
        );
        places
    }

    fn stored_steps(&self, from: Option<&Place<W, M>>) -> Vec<Option<M::State>> {
        let Some(Place { stored, .. }) = from else {
            return self.stored_initials();
        };
        let mut actions = Vec::new();
        self.search.actions(stored, &mut actions);
        actions.retain(|action| !M::is_numbered_last(action));
        actions.into_iter().map(|action| self.search.next_state(stored, action)).collect()
    }

    /// The search's initial states, which drop messages as the walk's first initial state does.
    fn stored_initials(&self) -> Vec<Option<M::State>> {
        let model = &self.search.model;
        let sampled = self.walk.cluster(&self.walk.initials()[0]).sampled;
        let initial = model.raft().init_states();
        initial.iter().map(|state| Some(model.state(&state.sampling(sampled)))).collect()
    }

    /// The path on this page and its last fingerprint, for a path that Stateright's search reports in
    /// its own numbers.
    fn path_of_discovery(&self, discovery: &str) -> Option<(String, String)> {
        let mut path = Vec::new();
        let mut place: Option<Place<W, M>> = None;
        for number in discovery.split('/') {
            let number: usize = number.parse().ok()?;
            let target = match &place {
                None => self.search.init_states().into_iter().nth(number)?,
                Some(Place { stored, .. }) => {
                    let mut actions = Vec::new();
                    self.search.actions(stored, &mut actions);
                    self.search.next_state(stored, actions.into_iter().nth(number)?)?
                }
            };

            let mut choices = self.choices(place.as_ref());
            let is_target = |it: &Place<W, M>| it.stored == target;
            let position = choices.iter().position(|it| it.as_ref().is_some_and(is_target))?;
            place = choices.swap_remove(position);
            path.push(position);
        }
        Some((joined(path, "/"), self.fingerprint(&place?)))
    }

    fn real_steps(&self, from: Option<&Place<W, M>>) -> Vec<PathState<W>> {
        let first = |state| PathState { walk: Arc::clone(&self.walk), state, past: None };
        match from {
            None => self.walk.initials().into_iter().map(first).collect(),
            Some(Place { run, .. }) => {
                self.walk.steps(&run.state).into_iter().map(|step| longer(run, step)).collect()
            }
        }
    }

    /// Several real steps to this reduced state. The search skips the ticks that no longer matter.
    fn detour(&self, run: &PathState<W>, target: &State) -> Option<PathState<W>> {
        let steps = steps_to(
            &run.state,
            target,
            |it| self.walk.steps(it),
            |it| self.reduced(it),
            |_| true,
        )?;
        Some(steps.into_iter().fold(run.clone(), |run, step| longer(&run, step)))
    }

    /// Whether the end of this run is a counterexample or an example of the property.
    fn discovers(&self, property: &Property<Quorate<M>>, run: &PathState<W>) -> bool {
        let holds = (property.condition)(&self.search, &self.search.model.state(&run.cluster()));
        holds == (property.expectation == Expectation::Sometimes)
    }

    /// The step at the end of this path, in the form of Stateright's server. `known` states lie before it.
    fn shown(&self, run: &PathState<W>, path: &[usize], known: usize) -> Value {
        let stories = run.states().into_iter().skip(known).filter_map(PathState::story);
        let verdict = |it: &Property<Quorate<M>>| {
            json!([it.expectation, it.name, self.discovers(it, run).then(|| joined(path, "/"))])
        };

        let cluster = run.cluster();
        let mut explained = run.explained();
        explained.sort_by_key(|it| Reverse(it.step));
        let mut broken = explained
            .iter()
            .map(|it| format!("{} is false here. {}\n\n", it.claim, it.sentences.join(" ")));
        let first = broken.next().unwrap_or_default();

        json!({
            "actionIndex": path.last(),
            "action": joined(stories.map(|it| &it.sentence), ". Then "),
            "outcome": format!("{first}{}\n{}", table(&cluster), joined(broken, "")),
            "state": format!("{:#?}", (&cluster.servers, &cluster.net, cluster.clocks, cluster.budget)),
            "fingerprint": link::fingerprint(&*self.walk, &run.state),
            "properties": Vec::from_iter(self.search.properties().iter().map(verdict)),
            "svg": drawing(run),
        })
    }
}

fn longer<W: Walk>(run: &PathState<W>, step: (W::Action, W::State)) -> PathState<W> {
    let (action, next) = step;
    run.then(Arc::new(PathStep { action, next, story: OnceLock::new() }))
}

impl<W: Walk, M: Searched> StockPage<W> for RealRuns<W, M> {
    fn server(&self) -> Option<SocketAddr> {
        *self.server.get_or_init(|| self.search.start())
    }

    fn path_of(&self, walk: &W, steps: &[usize]) -> Option<Vec<usize>> {
        let route = [&[0], steps.get(1..)?].concat();
        let trace = Trace::follow(&route, &[walk.initial()], |it| walk.steps(it)).ok()?;
        let states = [&trace.initial].into_iter().chain(trace.steps.iter().map(|(_, state)| state));

        let actions = trace.actions();
        let mut path = Vec::new();
        let mut place = None;
        for (taken, state) in states.enumerate() {
            let is_next =
                |it: &Place<W, M>| it.run.state == *state && it.run.actions() == actions[..taken];
            let mut choices = self.choices(place.as_ref());
            let number = choices.iter().position(|it| it.as_ref().is_some_and(is_next))?;
            place = choices.swap_remove(number);
            path.push(number);
        }
        Some(path)
    }

    fn link(&self, path: &[usize]) -> Option<String> {
        let state = self.fingerprint(&self.follow(path)?.pop()?);
        Some(link::written(&self.walk.header(), Page::Stateright, path, &state))
    }

    fn link_back(&self, path: &[usize]) -> Option<String> {
        let places = self.follow(path)?;
        let initial = places.first()?.run.state.clone();
        link::hash_from(&*self.walk, &self.walk.header(), initial, &places.last()?.run.actions())
    }

    fn states(&self, path: &[usize]) -> Option<Value> {
        let from = self.follow(path)?.pop();
        let known = from.as_ref().map_or(0, |it| it.run.states().len());
        let shown = self.choices(from.as_ref()).into_iter().enumerate().map(|(number, place)| {
            match place {
                Some(Place { run, .. }) => self.shown(&run, &[path, &[number]].concat(), known),
                None => {
                    json!({ "actionIndex": number, "action": "nothing changes", "properties": [] })
                }
            }
        });
        Some(shown.collect())
    }

    fn complete(&self, status: &mut Value) {
        let header = self.walk.header();
        let path = header
            .trace
            .and_then(|it| self.path_of(&self.walk, &link::indices(&it)?))
            .unwrap_or_default();
        let places = self.follow(&path).unwrap_or_default();

        let mut rows = Vec::new();
        for (at, property) in self.search.properties().iter().enumerate() {
            let step = places.iter().position(|it| self.discovers(property, &it.run));
            let by_search = || {
                // A discovery without a real run must not look like a pass, so it stays.
                let discovery = status["properties"][at][2].as_str()?;
                Some(
                    self.path_of_discovery(discovery)
                        .unwrap_or_else(|| (discovery.into(), "".into())),
                )
            };
            let by_run = |step| (joined(&path[..=step], "/"), self.fingerprint(&places[step]));
            let (found, state) = step.map(by_run).or_else(by_search).unzip();

            // Broken claims come first, then the examples, then the other claims.
            let is_always = property.expectation == Expectation::Always;
            let is_asked = header.claim == Some(property.name);
            let rank = (is_always && found.is_some(), !is_always, is_asked, step);
            rows.push((Reverse(rank), json!([property.expectation, property.name, found, state])));
        }

        rows.sort_by_key(|(rank, _)| *rank);
        status["properties"] = rows.into_iter().map(|(_, row)| row).collect();

        // The search reports its latest path with renamed servers.
        status["recent_path"] = status["recent_path"].as_str().map(|_| "Searching").into();
    }
}
