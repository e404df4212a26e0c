//! On any network, the search has exactly the servers of Stateright's search, and runs to them.

use std::borrow::Cow;
use std::cell::Cell;
use std::collections::HashSet;
use std::ops::ControlFlow;

use quorate_test_seed::with_chosen_seeds;
use stateright::Expectation::{Always, Sometimes};
use stateright::actor::{Actor, ActorModel, ActorModelState, Id, Network, Out, model_timeout};
use stateright::{Model, Path};

use super::aging::{AgingActor, AgingModel, Dated, model};
use super::planted::{Bug, PLANTED};
use super::random::draw;
use crate::plain::in_flight;
use crate::{Action, AnyNetwork, Error, Guide, Outcome, Plain, Question, Reads};

type State = ActorModelState<AgingActor>;

/// The tests skip larger models.
const MOST_STATES: usize = 1_500;

/// Each state that Stateright's own steps reach, if the network keeps each message.
fn plain_states(seed: u64) -> Option<Vec<State>> {
    let plain = Plain { model: model(seed), room: usize::MAX };
    let mut states = plain.init_states();
    let mut seen: HashSet<State> = states.iter().cloned().collect();

    let mut next = 0;
    while let Some(state) = states.get(next) {
        let new = plain.next_states(state).into_iter().filter(|it| seen.insert(it.clone()));
        states.extend(Vec::from_iter(new));
        next += 1;

        if states.len() > MOST_STATES {
            return None;
        }
    }
    Some(states)
}

fn servers(state: &State) -> Vec<Dated> {
    state.actor_states.iter().map(|it| **it).collect()
}

fn search(model: &AgingModel, question: Question) -> Result<Outcome<Action<AgingActor>>, Error> {
    let progress = |_| ControlFlow::Continue(());

    // Under every other seed, closures are cut again and again.
    let room = [1, 64][draw((model.cfg.actor.seed, "room"), 2)];
    AnyNetwork { questions: &[question], progress: &progress }.run_with(model, &model.cfg, room)
}

/// The outcome, if the search has counted and judged exactly these servers.
fn agreement(seed: u64, states: &[State]) -> Option<Outcome<Action<AgingActor>>> {
    let model = model(seed).property(Always, "Notes", |model, state| {
        let (seen, calls) = &mut *model.cfg.seen.lock().expect("no condition panics");
        seen.insert(servers(state));
        *calls += 1;
        true
    });
    let outcome = search(&model, Question { property: 0, reads: Reads::Servers, is_goal: true });
    let outcome = outcome.unwrap_or_else(|error| panic!("seed {seed}: {error}"));

    let expected = HashSet::from_iter(states.iter().map(servers));
    let (seen, calls) = &*model.cfg.seen.lock().expect("no condition panics");

    // An attempt under a wrong guess may have shown more.
    let is_judged = match outcome.repeats {
        0 => *seen == expected && *calls == expected.len(),
        _ => seen.is_superset(&expected),
    };
    let is_counted = outcome.is_complete && outcome.combinations == expected.len() as u128;
    (is_judged && is_counted).then_some(outcome)
}

#[test]
fn prop_any_network_has_exactly_the_servers_of_staterights_search() {
    let (mut large, mut repeated) = (0, 0);

    for seed in with_chosen_seeds(0..250) {
        let Some(states) = plain_states(seed) else { continue };
        let outcome = agreement(seed, &states).unwrap_or_else(|| panic!("seed {seed}"));

        assert!(outcome.repeats == 0 || model(seed).cfg.actor.is_erratic, "seed {seed}");
        large += usize::from(outcome.classes > 10);
        repeated += usize::from(outcome.repeats > 0);
    }
    assert!(large >= 30 && repeated >= 10, "only {large} large and {repeated} repeated searches");
}

#[test]
fn a_bug_in_the_closure_the_covering_or_the_confirmation_fails_the_comparison() {
    use Bug::{CostlySend, OverlookedMessage, ShortClosure, TrustedMerge, TrustedMilestone};
    let mut unnoticed =
        vec![ShortClosure, CostlySend, OverlookedMessage, TrustedMerge, TrustedMilestone];

    for seed in 0..2_000 {
        let Some(states) = plain_states(seed) else { continue };
        unnoticed.retain(|bug| {
            PLANTED.set(Some(*bug));
            agreement(seed, &states).is_some()
        });

        if unnoticed.is_empty() {
            return;
        }
    }
    panic!("no comparison has noticed {unnoticed:?}");
}

/// The witnesses look for each part of the target that a condition may read.
fn with_witnesses(seed: u64, of_servers: Vec<Dated>, of_message: &State) -> AgingModel {
    fn has_servers(model: &AgingModel, state: &State) -> bool {
        servers(state) == model.cfg.target.0
    }
    fn has_outlines(model: &AgingModel, state: &State) -> bool {
        let mut pairs = state.actor_states.iter().zip(&model.cfg.target.0);
        pairs.all(|(a, b)| model.cfg.outline(a) == model.cfg.outline(b))
    }
    fn has_message(model: &AgingModel, state: &State) -> bool {
        model.cfg.target.1.as_ref().is_none_or(|it| in_flight(&state.network).contains(&it))
    }

    let mut model = model(seed);
    model.cfg.target = (of_servers, in_flight(&of_message.network).first().copied().cloned());
    model
        .property(Sometimes, "Outlines", has_outlines)
        .property(Sometimes, "Servers", has_servers)
        .property(Sometimes, "OneLink", |model, it| {
            has_servers(model, it) && has_message(model, it)
        })
        .property(Sometimes, "OutlinesAndOneLink", |model, state| {
            has_outlines(model, state) && has_message(model, state)
        })
}

#[test]
fn prop_on_any_network_a_witness_gets_a_run_exactly_if_a_state_shows_it() {
    const PARTS: [Reads; 4] =
        [Reads::Outlines, Reads::Servers, Reads::OneLink, Reads::OutlinesAndOneLink];
    let (mut runs, mut absences) = (0, 0);

    for seed in with_chosen_seeds(0..120) {
        let Some(states) = plain_states(seed) else { continue };
        let pick = |what: &str| &states[draw((seed, what), states.len())];
        let last = &states[states.len() - 1];

        // The parts of different states need not occur together.
        let mut mixed = servers(pick("others"));
        mixed[0] = *pick("first").actor_states[0];

        for (target, sender) in [(servers(last), last), (mixed, pick("message"))] {
            let model = with_witnesses(seed, target, sender);

            for (property, reads) in PARTS.into_iter().enumerate() {
                let shows = |state: &State| (model.properties[property].condition)(&model, state);
                let outcome = search(&model, Question { property, reads, is_goal: true });
                let outcome = outcome.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
                assert_eq!(outcome.run.is_some(), states.iter().any(shows), "seed {seed}");
                assert_eq!(outcome.is_complete, outcome.run.is_none(), "seed {seed}");

                let sighting = search(&model, Question { property, reads, is_goal: false });
                let is_seen = sighting.is_ok_and(|it| it.is_complete && it.decided == [property]);
                assert_eq!(is_seen, outcome.run.is_some(), "seed {seed}");

                let Some((_, actions)) = outcome.run else {
                    absences += 1;
                    continue;
                };
                let path = Path::from_actions(&model, model.init_states().remove(0), &actions);
                assert!(path.is_some_and(|it| shows(it.last_state())), "seed {seed}");
                runs += usize::from(actions.len() > 3);
            }
        }
    }
    assert!(runs >= 100 && absences >= 10, "only {runs} long runs and {absences} absences");
}

#[test]
fn any_network_refuses_what_it_cannot_judge() {
    let healthy = || model(1).property(Always, "True", |_, _| true);
    let question = Question { property: 0, reads: Reads::Servers, is_goal: true };
    assert!(search(&healthy(), question).is_ok_and(|it| it.is_complete));

    let everything = Question { reads: Reads::Everything, ..question };
    assert_eq!(search(&healthy(), everything).err(), Some(Error::ReadsEverything("True")));

    let once = healthy().init_network(Network::new_unordered_nonduplicating([]));
    assert!(matches!(search(&once, question), Err(Error::Unsupported(_))));

    let narrowed = healthy().within_boundary(|_, state| state.network.len() == 0);
    assert_eq!(search(&narrowed, question).err(), Some(Error::BoundaryOnMessages));
}

/// Counts for ever, and sends each number if it is loud.
#[derive(Clone)]
struct Counter {
    is_loud: bool,
}

impl Actor for Counter {
    type Msg = u64;
    type State = u64;
    type Timer = ();
    type Random = ();
    type Storage = ();

    fn on_start(&self, _: Id, _: &Option<()>, out: &mut Out<Self>) -> u64 {
        out.set_timer((), model_timeout());
        0
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<u64>, (): &(), out: &mut Out<Self>) {
        out.set_timer((), model_timeout());
        *state.to_mut() += 1;
        if self.is_loud {
            out.send(id, **state);
        }
    }
}

impl Guide<Counter> for () {
    type Summary = ();
    type Outline = ();

    fn allows(&self, _: &[&u64]) -> bool {
        true
    }

    fn summary(&self, _: &u64) {}

    fn outline(&self, _: &u64) {}
}

fn counting(is_loud: bool) -> ActorModel<Counter> {
    ActorModel::new((), ())
        .actor(Counter { is_loud })
        .init_network(Network::new_unordered_duplicating([]))
        .property(Always, "Small", |_, state| *state.actor_states[0] < 1_100)
}

#[test]
fn a_violation_within_an_endless_closure_gets_its_run() {
    let questions = [Question { property: 0, reads: Reads::Servers, is_goal: true }];
    let search = AnyNetwork { questions: &questions, progress: &|_| ControlFlow::Continue(()) };

    let run = search.run(&counting(false), &()).expect("the actor is plain").run;
    assert_eq!(run.map(|(_, actions)| actions.len()), Some(1_100));
}

#[test]
fn a_class_is_judged_although_one_of_its_branches_leads_to_endless_states() {
    /// Each of the first three numbers has a summary of its own.
    struct Steps;

    impl Guide<Counter> for Steps {
        type Summary = u64;
        type Outline = ();

        fn allows(&self, _: &[&u64]) -> bool {
            true
        }

        fn summary(&self, number: &u64) -> u64 {
            2.min(*number)
        }

        fn outline(&self, _: &u64) {}
    }

    let model = counting(false).property(Always, "NotOne", |_, state| *state.actor_states[0] != 1);
    let reports = Cell::new(0);
    let progress = |_| match reports.replace(reports.get() + 1) {
        0..100 => ControlFlow::Continue(()),
        _ => ControlFlow::Break(()),
    };

    let questions = [Question { property: 1, reads: Reads::Servers, is_goal: true }];
    let outcome = AnyNetwork { questions: &questions, progress: &progress }.run(&model, &Steps);
    assert!(outcome.is_ok_and(|it| it.run.is_some()));
}

#[test]
fn the_caller_can_end_an_endless_closure_and_endless_classes() {
    for model in [false, true].map(counting) {
        let reports = Cell::new(0);
        let progress = |_| match reports.replace(reports.get() + 1) {
            0..3 => ControlFlow::Continue(()),
            _ => ControlFlow::Break(()),
        };

        let outcome = AnyNetwork { questions: &[], progress: &progress }.run(&model, &());
        assert!(outcome.is_ok_and(|it| !it.is_complete && it.run.is_none()));
    }
}
