//! The checker of histories finds each kind of wrong answer, and agrees with Stateright's.

use proptest::prelude::*;
use quorate_campaign::register::{Action, EMPTY, Operation, Outcome, Value, check};
use quorate_test_seed::chosen_seed_or;
use stateright::semantics::{ConsistencyTester, LinearizabilityTester, SequentialSpec};

/// An operation of client 1 that begins and ends at these moments.
fn operation(asked: u64, answered: u64, action: Action, outcome: Outcome) -> Operation {
    Operation { client: 1, node: 1, action, outcome, asked, answered }
}

fn write(asked: u64, answered: u64, value: Value, outcome: Outcome) -> Operation {
    operation(asked, answered, Action::Write(value), outcome)
}

fn read(asked: u64, answered: u64, found: Value) -> Operation {
    operation(asked, answered, Action::Read, Outcome::Found(found))
}

fn swap(asked: u64, answered: u64, expected: Value, new: Value, outcome: Outcome) -> Operation {
    operation(asked, answered, Action::CompareAndSet { expected, new }, outcome)
}

#[test]
fn a_stale_read_is_reported_with_only_the_relevant_operations() {
    let mut history: Vec<Operation> =
        (1..=100).map(|it| write(10 * it, 10 * it + 5, it, Outcome::Found(it - 1))).collect();
    assert_eq!(check(&history), Ok(()));
    history.push(read(707, 708, 69));
    // The read began after 70 was acknowledged, but returned the value before it.
    let core = [
        write(690, 695, 69, Outcome::Done),
        write(700, 705, 70, Outcome::Found(69)),
        read(707, 708, 69),
    ];
    assert_eq!(check(&history), Err(core.to_vec()));
}

#[test]
fn a_read_concurrent_with_a_write_may_return_either_value() {
    for found in [1, 2] {
        let writes = [write(0, 1, 1, Outcome::Done), write(2, 9, 2, Outcome::Done)];
        assert_eq!(check(&[writes[0], writes[1], read(3, 4, found)]), Ok(()));
        // Once one reader has found the new value, nobody finds the old one.
        let later = check(&[writes[0], writes[1], read(3, 4, 2), read(5, 6, found)]);
        assert_eq!(later.is_ok(), found == 2);
    }
}

#[test]
fn a_lost_write_is_found() {
    let history = [write(0, 1, 1, Outcome::Found(EMPTY)), read(2, 3, EMPTY)];
    assert!(check(&history).is_err());
    // Nobody read here, but the next write did not find the one before.
    let history = [write(0, 1, 1, Outcome::Found(EMPTY)), write(2, 3, 2, Outcome::Found(EMPTY))];
    assert!(check(&history).is_err());
}

#[test]
fn a_compare_and_swap_that_succeeds_twice_is_found() {
    let first = write(0, 1, 1, Outcome::Found(EMPTY));
    let both = [swap(2, 9, 1, 2, Outcome::Found(1)), swap(3, 8, 1, 3, Outcome::Found(1))];
    assert!(check(&[first, both[0]]).is_ok() && check(&[first, both[1]]).is_ok());
    assert!(check(&[first, both[0], both[1]]).is_err());
}

#[test]
fn a_write_with_an_unknown_outcome_takes_effect_at_most_once() {
    let first = [write(0, 1, 1, Outcome::Done), write(2, 3, 2, Outcome::Unknown)];
    let with = |more: &[Operation]| check(&[&first, more].concat());
    assert!(with(&[read(4, 5, 1)]).is_ok(), "the write may not have happened yet");
    assert!(with(&[read(4, 5, 1), read(6, 7, 2)]).is_ok(), "the write may happen later");
    assert!(with(&[read(4, 5, 2), read(6, 7, 1)]).is_err(), "a write cannot be undone");
    let between = write(6, 7, 3, Outcome::Done);
    assert!(with(&[read(4, 5, 2), between, read(8, 9, 2)]).is_err(), "the write happened twice");
}

#[test]
fn a_refused_write_that_took_effect_is_found() {
    let refused = write(0, 1, 1, Outcome::Refused);
    assert_eq!(check(&[refused, read(2, 3, EMPTY)]), Ok(()));
    assert_eq!(check(&[refused, read(2, 3, 1)]), Err(vec![refused, read(2, 3, 1)]));
}

/// The register, as Stateright has it described: every operation returns the value before it.
#[derive(Clone)]
struct Register(Value);

impl SequentialSpec for Register {
    type Op = Action;
    type Ret = Value;

    fn invoke(&mut self, action: &Action) -> Value {
        let before = self.0;
        match *action {
            Action::Write(new) => self.0 = new,
            Action::CompareAndSet { expected, new } if expected == before => self.0 = new,
            Action::CompareAndSet { .. } | Action::Read => {}
        }
        before
    }
}

/// Whether Stateright finds the same history linearizable. Each operation has a thread of its own.
fn is_linearizable(history: &[Operation]) -> bool {
    let mut tester = LinearizabilityTester::new(Register(EMPTY));
    let moments = |(thread, it): (usize, &Operation)| [(it.asked, thread), (it.answered, thread)];
    let mut moments: Vec<(u64, usize)> = history.iter().enumerate().flat_map(moments).collect();
    moments.sort_unstable();
    for (moment, thread) in moments {
        let operation = history[thread];
        match operation.outcome {
            _ if moment == operation.asked => {
                tester.on_invoke(thread, operation.action).expect("the thread is new");
            }
            Outcome::Found(value) => {
                tester.on_return(thread, value).expect("the operation was invoked");
            }
            Outcome::Done | Outcome::Refused | Outcome::Unknown => {}
        }
    }
    tester.is_consistent()
}

/// Up to six operations that overlap at random. Most answers are those of a register to which the
/// operations came in the order of their answers.
fn histories() -> impl Strategy<Value = Vec<Operation>> {
    let moments = Just((0..12).collect::<Vec<u64>>()).prop_shuffle();
    let operation =
        (0..3_u8, 0..7_u64, prop::option::weighted(0.2, 0..7_u64), prop::bool::weighted(0.2));
    (moments, prop::collection::vec(operation, 1..=6)).prop_map(|(moments, drawn)| {
        let mut history: Vec<Operation> = Vec::new();
        for (number, (kind, expected, _, _)) in drawn.iter().enumerate() {
            let (one, other) = (moments[2 * number], moments[2 * number + 1]);
            let new = number as u64 + 1;
            let action = match kind {
                0 => Action::Read,
                1 => Action::Write(new),
                _ => Action::CompareAndSet { expected: *expected, new },
            };
            history.push(self::operation(one.min(other), one.max(other), action, Outcome::Unknown));
        }
        let mut order: Vec<usize> = (0..history.len()).collect();
        order.sort_by_key(|number| history[*number].answered);
        let mut register = Register(EMPTY);
        for number in order {
            let (_, _, wrong, unknown) = drawn[number];
            let found = register.invoke(&history[number].action);
            if !unknown {
                history[number].outcome = Outcome::Found(wrong.unwrap_or(found));
            }
        }
        history
    })
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 20_000,
        rng_seed: proptest::test_runner::RngSeed::Fixed(chosen_seed_or(1)),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn prop_the_history_checker_agrees_with_stateright(history in histories()) {
        let verdict = check(&history);
        prop_assert_eq!(verdict.is_ok(), is_linearizable(&history));
        // The reported part of a wrong history is wrong by itself.
        prop_assert!(verdict.is_ok() || check(&verdict.unwrap_err()).is_err());
    }
}
