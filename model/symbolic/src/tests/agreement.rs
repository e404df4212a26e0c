//! For random actors, the search has exactly the states of Stateright's search, and runs to them.

use std::cell::Cell;
use std::collections::HashSet;
use std::ops::ControlFlow;

use quorate_test_seed::with_chosen_seeds;
use stateright::Expectation::{Always, Sometimes};
use stateright::{Checker, Model, Path};

use super::planted::{Bug, PLANTED};
use super::random::{RandomActor, RandomModel, State, draw, model};
use crate::plain::in_flight;
use crate::{Action, Guide, Outcome, Plain, Question, Reads, Search, next_state};

/// No search of these models reports so often, unless a bug keeps it from ending.
const MOST_REPORTS: usize = 10_000;

/// The tests skip larger models.
const MOST_STATES: usize = 2_000;

fn noting(seed: u64) -> RandomModel {
    model(seed).property(Always, "Notes", |model, state| {
        let mut seen = model.cfg.seen.lock().expect("no condition panics");
        seen.insert(state.clone());
        seen.len() <= MOST_STATES
    })
}

fn noted(model: &RandomModel) -> HashSet<State> {
    model.cfg.seen.lock().expect("no condition panics").clone()
}

/// `None` if the model is too large for a quick test.
fn plain_states(seed: u64) -> Option<HashSet<State>> {
    let model = noting(seed);
    let checker = Plain { model: model.clone(), room: model.cfg.room }.checker().spawn_bfs().join();
    if checker.discovery("Invariants").is_some() {
        return None;
    }

    let states = noted(&model);
    assert_eq!(states.len(), checker.unique_state_count());
    Some(states)
}

/// Under every other seed, the search frees its nodes in each round.
fn search(model: &RandomModel, seed: u64, question: Question) -> Outcome<Action<RandomActor>> {
    let reports = Cell::new(0);
    let progress = |_| {
        reports.set(reports.get() + 1);
        if reports.get() < MOST_REPORTS {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    };

    let few_cells = [0, usize::MAX / 8][draw((seed, "collects"), 2)];
    let search = Search { room: model.cfg.room, questions: &[question], progress: &progress };
    let outcome = search.run_with(model, &model.cfg, few_cells);
    outcome.unwrap_or_else(|error| panic!("seed {seed}: {error}"))
}

fn agrees(seed: u64, expected: &HashSet<State>) -> bool {
    let model = noting(seed);
    let question = Question { property: 0, reads: Reads::Everything, is_goal: true };
    let outcome = search(&model, seed, question);

    outcome.is_complete
        && outcome.states == expected.len() as u128
        && noted(&model) == *expected
        && outcome.has_cut_steps == expected.iter().any(|state| has_cut_step(&model, state))
}

/// Whether more room would allow another step in this state.
fn has_cut_step(model: &RandomModel, state: &State) -> bool {
    let mut actions = Vec::new();
    model.actions(state, &mut actions);

    actions.iter().any(|action| {
        let fits = |room| next_state(model, room, state, action.clone()).is_some();
        !fits(model.cfg.room) && fits(usize::MAX)
    })
}

#[test]
fn prop_the_search_has_exactly_the_states_of_staterights_search() {
    let mut large = 0;
    for seed in with_chosen_seeds(0..100) {
        let Some(expected) = plain_states(seed) else { continue };
        assert!(agrees(seed, &expected), "seed {seed}");
        large += usize::from(expected.len() > 100);
    }
    assert!(large >= 15, "only {large} models are large");
}

#[test]
fn a_bug_in_the_diagrams_fails_the_comparison() {
    PLANTED.set(Some(Bug::ShortNode));
    assert!((0..100).any(|seed| plain_states(seed).is_some_and(|it| !agrees(seed, &it))));
}

/// The witnesses look for each part of the target that a condition may read, in the order of [`Reads`].
fn with_witnesses(seed: u64, target: State) -> RandomModel {
    fn target_of(model: &RandomModel) -> &State {
        model.cfg.target.as_ref().expect("the test has chosen one")
    }
    fn has_servers(model: &RandomModel, state: &State) -> bool {
        let target = target_of(model);
        state.actor_states == target.actor_states && state.timers_set == target.timers_set
    }
    fn has_outlines(model: &RandomModel, state: &State) -> bool {
        let mut servers = state.actor_states.iter().zip(&target_of(model).actor_states);
        servers.all(|(a, b)| model.cfg.outline(a) == model.cfg.outline(b))
    }
    fn has_message(model: &RandomModel, state: &State) -> bool {
        let wanted = in_flight(&target_of(model).network).first().copied();
        wanted.is_none_or(|it| in_flight(&state.network).contains(&it))
    }

    let mut model = model(seed);
    model.cfg.target = Some(target);
    model
        .property(Sometimes, "Outlines", has_outlines)
        .property(Sometimes, "Servers", has_servers)
        .property(Sometimes, "OneLink", |model, it| {
            has_servers(model, it) && has_message(model, it)
        })
        .property(Sometimes, "OutlinesAndOneLink", |model, state| {
            has_outlines(model, state) && has_message(model, state)
        })
        .property(Sometimes, "Everything", |model, state| {
            has_servers(model, state)
                && in_flight(&state.network) == in_flight(&target_of(model).network)
        })
}

#[test]
fn prop_a_witness_gets_a_run_exactly_if_a_state_shows_it() {
    let mut runs = 0;
    let mut absences = 0;

    for seed in with_chosen_seeds(0..60) {
        let Some(states) = plain_states(seed) else { continue };
        let mut states = Vec::from_iter(states);
        states.sort_by_cached_key(|it| draw((seed, it), usize::MAX));

        // The parts of different states need not occur together.
        let mut mixed = states[0].clone();
        mixed.network = states[states.len() / 2].network.clone();
        mixed.actor_states[0] = states[states.len() / 3].actor_states[0].clone();

        for target in [states[0].clone(), mixed] {
            let model = with_witnesses(seed, target);
            let parts = [
                Reads::Outlines,
                Reads::Servers,
                Reads::OneLink,
                Reads::OutlinesAndOneLink,
                Reads::Everything,
            ];
            for (property, reads) in parts.into_iter().enumerate() {
                let shows = |state: &State| (model.properties[property].condition)(&model, state);
                let outcome = search(&model, seed, Question { property, reads, is_goal: true });
                assert_eq!(outcome.run.is_some(), states.iter().any(shows), "seed {seed}");
                assert_eq!(outcome.is_complete, outcome.run.is_none(), "seed {seed}");

                let Some((_, actions)) = outcome.run else {
                    absences += 1;
                    continue;
                };
                let plain = Plain { model: model.clone(), room: model.cfg.room };
                let path = Path::from_actions(&plain, plain.init_states().remove(0), &actions);
                assert!(path.is_some_and(|it| shows(it.last_state())), "seed {seed}");
                runs += usize::from(actions.len() > 3);
            }
        }
    }
    assert!(runs >= 40 && absences >= 10, "only {runs} long runs and {absences} absences");
}
