//! Large counts, searches that would never end, and models that the search must refuse.

use std::borrow::Cow;
use std::cell::Cell;
use std::ops::ControlFlow;

use stateright::Expectation::{Always, Eventually};
use stateright::actor::{Actor, ActorModel, Id, Network, Out, model_timeout};

use crate::{Action, Error, Guide, Outcome, Progress, Question, Reads, Search};

type Counters = ActorModel<Counter, Below>;

/// Counts up at each timeout, and then does something else.
#[derive(Clone, Copy)]
struct Counter(fn(Id, &mut Out<Counter>));

const QUIET: Counter = Counter(|_, _| {});

impl Actor for Counter {
    type Msg = ();
    type State = u64;
    type Timer = ();
    type Random = ();
    type Storage = ();

    fn on_start(&self, _: Id, _: &Option<()>, out: &mut Out<Self>) -> u64 {
        out.set_timer((), model_timeout());
        0
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<u64>, _: &(), out: &mut Out<Self>) {
        *state.to_mut() += 1;
        out.set_timer((), model_timeout());
        self.0(id, out);
    }
}

/// Each counter stays below this number.
#[derive(Clone)]
struct Below(u64);

impl Guide<Counter> for Below {
    type Summary = ();
    type Outline = ();

    fn allows(&self, servers: &[&u64]) -> bool {
        servers.iter().all(|it| **it < self.0)
    }

    fn summary(&self, _: &u64) {}

    fn outline(&self, _: &u64) {}

    fn has_links_to_self(&self) -> bool {
        false
    }
}

fn counters(count: usize, counter: Counter) -> Counters {
    ActorModel::new(Below(0), ())
        .actors(vec![counter; count])
        .within_boundary(|below, state| state.actor_states.iter().all(|it| **it < below.0))
}

fn search_until(
    model: &Counters,
    bound: u64,
    is_enough: impl Fn(Progress) -> bool,
) -> Result<Outcome<Action<Counter>>, Error> {
    let question = |property| Question { property, reads: Reads::Servers, is_goal: true };
    let questions = Vec::from_iter((0..model.properties.len()).map(question));
    let progress =
        |it| if is_enough(it) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };

    let mut model = model.clone();
    model.cfg = Below(bound);
    Search { room: 1, questions: &questions, progress: &progress }.run(&model, &model.cfg)
}

fn search(model: &Counters, bound: u64) -> Result<Outcome<Action<Counter>>, Error> {
    search_until(model, bound, |_| false)
}

#[test]
fn a_count_is_exact_beyond_64_bits_and_refused_beyond_128() {
    let outcome = search(&counters(12, QUIET), 100).expect("the count fits");
    assert!(outcome.is_complete);
    assert_eq!(outcome.states, 100_u128.pow(12));

    assert_eq!(search(&counters(20, QUIET), 100).err(), Some(Error::TooManyStates));
}

#[test]
fn a_violation_ends_a_search_whose_lowest_server_never_stops() {
    let model = counters(2, QUIET).property(Always, "Small", |_, it| *it.actor_states[1] < 500);

    let outcome = search(&model, u64::MAX).expect("the model is supported");
    assert!(!outcome.is_complete);
    assert_eq!(outcome.run.map(|(goal, actions)| (goal, actions.len())), Some((0, 500)));
}

#[test]
fn the_caller_ends_an_endless_search_by_its_states_or_its_memory() {
    let model = counters(2, QUIET).property(Always, "True", |_, _| true);

    for is_enough in [|it: Progress| it.states > 1_000, |it: Progress| it.bytes > 100_000] {
        let outcome = search_until(&model, u64::MAX, is_enough).expect("the model is supported");
        assert!(!outcome.is_complete && outcome.run.is_none() && outcome.states > 1);
    }
}

#[test]
fn a_search_that_ends_while_it_judges_its_last_states_is_incomplete() {
    let model = counters(6, QUIET).property(Always, "True", |_, _| true);
    let reports = Cell::new(0);
    let is_enough = |_| reports.replace(reports.get() + 1) >= 100;

    let outcome = search_until(&model, 10, is_enough).expect("the model is supported");
    assert!(!outcome.is_complete && outcome.states < 1_000_000);
}

#[test]
fn a_step_that_the_search_cannot_follow_is_an_error() {
    let unsupported = |model: Counters| matches!(search(&model, 3), Err(Error::Unsupported(_)));

    assert!(!unsupported(counters(2, QUIET)));
    assert!(unsupported(counters(0, QUIET)));
    assert!(unsupported(counters(2, QUIET).max_crashes(1)));
    assert!(unsupported(counters(2, QUIET).init_network(Network::new_ordered([]))));
    assert!(unsupported(counters(2, QUIET).property(Eventually, "Ends", |_, _| true)));
    assert!(unsupported(counters(2, Counter(|_, out| out.save(())))));
    assert!(unsupported(counters(2, Counter(|_, out| out.choose_random("coin", vec![()])))));

    let to_itself = counters(1, Counter(|id, out| out.send(id, ())));
    assert_eq!(search(&to_itself, 3).err(), Some(Error::NoLink { from: 0, to: 0 }));

    let to_nobody = counters(1, Counter(|_, out| out.send(Id::from(7), ())));
    assert_eq!(search(&to_nobody, 3).err(), Some(Error::NoLink { from: 0, to: 7 }));
}

#[test]
fn a_first_state_outside_the_bounds_is_an_error() {
    assert_eq!(search(&counters(2, QUIET), 0).err(), Some(Error::BadStart));
}

#[test]
fn a_run_that_the_plain_model_refuses_is_an_error() {
    let model = counters(1, QUIET).within_boundary(|_, state| *state.actor_states[0] < 3).property(
        Always,
        "Small",
        |_, state| *state.actor_states[0] < 5,
    );

    assert!(search(&model, 3).is_ok_and(|it| it.is_complete));
    assert_eq!(search(&model, 9).err(), Some(Error::FalseRun("Small")));
}
