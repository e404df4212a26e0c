//! The search itself: its threads, its end at a time limit or a panic, and its second search for harm.

use std::cell::Cell;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use quorate_actors::results::{Report, grouped};
use quorate_actors::search::{
    DEFAULT_SEED, Interruption, Outcome, Search, SearchForHarm, Stage, Verdict,
};
use quorate_actors::{Action, Bug, REFINES, RaftModel, Scenario, model, model_for};
use stateright::Property;

fn named(name: &str) -> Scenario {
    Scenario::named(name).expect("the scenario exists")
}

fn report(outcome: &Outcome) -> Report<'_> {
    let outcomes = std::slice::from_ref(outcome);
    Report { outcomes, bug: Bug::None, wanted: None, seed: DEFAULT_SEED }
}

fn one_line(outcome: &Outcome) -> String {
    Vec::from_iter(report(outcome).to_string().split_whitespace()).join(" ")
}

fn actions(outcome: &Outcome) -> Option<Vec<Action>> {
    Some(outcome.run.as_ref()?.path.clone().into_actions())
}

/// No search of this model ends.
fn endless() -> RaftModel {
    model(Scenario { name: "endless", in_flight: 9, ..named("five") }, Bug::None)
}

/// The time limit comes as soon as the search has so many states in this stage.
fn stopped_at(stage: Stage, states: usize, threads: usize, model: &RaftModel) -> Outcome {
    let is_stopped = Cell::new(false);
    let progress = |present, so_far| {
        is_stopped.set(is_stopped.get() || (present == stage && so_far >= states));
        if is_stopped.get() {
            ControlFlow::Break(Interruption::TimeLimit)
        } else {
            ControlFlow::Continue(())
        }
    };

    let outcome = Search { threads, progress: &progress, ..Search::default() }.run(model);
    assert!(is_stopped.get(), "the search never came to {stage:?}");
    outcome
}

// ---- Threads ----

fn same_with_any_threads(search: Search, model: &RaftModel) -> Outcome {
    let one = Search { threads: 1, ..search }.run(model);

    for threads in [2, 8] {
        let several = Search { threads, ..search }.run(model);
        assert_eq!(several.states, one.states, "{threads} threads");
        assert_eq!(several.verdicts, one.verdicts, "{threads} threads");
        assert_eq!(actions(&several), actions(&one), "{threads} threads");
    }

    // Stateright shares no work before its first thread has taken 1,500 states.
    assert!(one.states > 3_000, "only {} states", one.states);
    one
}

#[test]
fn threads_change_no_pass() {
    let outcome = same_with_any_threads(Search::default(), &model(named("elect"), Bug::None));
    assert!(outcome.says("ElectionSafety", Verdict::Holds));
}

#[test]
fn threads_change_no_failure_beyond_the_search_for_a_shortest_run() {
    let search = Search { most_states: 10, ..Search::default() };
    let outcome = same_with_any_threads(search, &model(named("late"), Bug::CountsOldVotes));
    assert_eq!(outcome.run.map(|run| run.property), Some("ElectionSafety"));
}

#[test]
fn threads_change_no_example_of_a_witness_under_a_bug() {
    let wanted = Some("LateVote");
    let broken = model_for(named("late"), Bug::VotesTwice, wanted);

    let outcome = same_with_any_threads(Search { wanted, ..Search::default() }, &broken);
    assert_eq!(outcome.run.map(|run| run.property), wanted);
}

#[test]
fn a_violation_fails_the_check_even_if_the_time_limit_comes_before_its_run() {
    for stage in [Stage::Repeat, Stage::Shorten] {
        let outcome = stopped_at(stage, 0, 2, &model(named("late"), Bug::CountsOldVotes));

        assert!(outcome.run.is_none() && !report(&outcome).has_passed());
        assert!(one_line(&outcome).contains("The search was still preparing its run."));
        assert!(one_line(&outcome).ends_with(
            "-- late ElectionSafety Failed: ElectionSafety is violated in the scenario `late`."
        ));
    }
}

#[test]
fn the_time_limit_ends_all_threads() {
    for threads in [1, 2, 8] {
        let outcome = stopped_at(Stage::First, 10_000, threads, &endless());

        assert!(outcome.says("ElectionSafety", Verdict::Unknown) && !report(&outcome).has_passed());
        assert!(one_line(&outcome).contains("The time limit ended `endless` after "));
    }
}

#[test]
fn a_panic_in_a_second_thread_ends_the_search_without_an_outcome() {
    static WORKERS: AtomicUsize = AtomicUsize::new(0);
    thread_local!(static WORKER: usize = WORKERS.fetch_add(1, Ordering::Relaxed));

    let mut model = endless();
    model.properties.push(Property::always("Panics", |_, _| {
        assert!(WORKER.with(|worker| *worker != 1), "{:?} panics", thread::current());
        true
    }));

    // If only one thread worked, this limit would end the test.
    let progress = |stage, states| match (stage, states) {
        (Stage::First, ..1_000_000) => ControlFlow::Continue(()),
        _ => ControlFlow::Break(Interruption::TimeLimit),
    };
    let search = Search { threads: 8, progress: &progress, ..Search::default() };
    assert!(catch_unwind(AssertUnwindSafe(|| search.run(&model))).is_err());
}

#[test]
fn a_panic_that_one_thread_would_not_meet_hides_no_violation() {
    static IS_FIRST_STAGE: AtomicBool = AtomicBool::new(true);

    let mut model = model(named("wipe"), Bug::VotesTwice);
    model.properties.push(Property::always("Panics", |_, _| {
        assert!(!IS_FIRST_STAGE.load(Ordering::Relaxed));
        true
    }));

    let progress = |stage, _| {
        IS_FIRST_STAGE.store(stage == Stage::First, Ordering::Relaxed);
        ControlFlow::Continue(())
    };
    let outcome = Search { threads: 2, progress: &progress, ..Search::default() }.run(&model);
    assert_eq!(outcome.run.map(|run| run.property), Some("ElectionSafety"));
}

// ---- The run of a witness ----

fn example_of(witness: &str, scenario: &str, bug: Bug) -> Outcome {
    let wanted = Some(witness);
    let outcome =
        Search { wanted, ..Search::default() }.run(&model_for(named(scenario), bug, wanted));

    assert_eq!(outcome.run.as_ref().map(|run| run.property), wanted);
    outcome
}

#[test]
fn the_run_of_a_witness_adds_its_violations() {
    let outcome = example_of("LeaderDeposed", "lease", Bug::NoPreVote);
    assert_eq!(report(&outcome).failures(), ["NonDisruption is violated in the scenario `lease`."]);
}

#[test]
fn the_run_of_a_witness_removes_no_violation() {
    let outcome = example_of("RivalInLeadersTerm", "wipe", Bug::VotesTwice);
    assert!(outcome.says("ElectionSafety", Verdict::Violated));

    // This run has only one leader.
    assert_eq!(one_line(&outcome).matches("and leads t1").count(), 1);
}

// ---- Harm comes first ----

/// The monitor runs, as it does after an edit of the protocol.
fn edited(scenario: Scenario, bug: Bug) -> RaftModel {
    model_for(scenario, bug, Some(REFINES))
}

fn search_for_harm(outcome: &Outcome) -> SearchForHarm {
    let run = outcome.run.as_ref().expect("Refines fails");
    assert_eq!((run.property, report(outcome).failures().len()), (REFINES, 1));
    assert!(outcome.says("ElectionSafety", Verdict::Unknown));
    run.search_for_harm.expect("there was a second search")
}

#[test]
fn the_second_search_adds_only_the_harm_and_its_run() {
    for (name, bug, harm) in [
        ("elect", Bug::VotesTwice, "ElectionSafety"),
        ("elect", Bug::ForgetsVote, "ElectionSafety"),
        ("unsynced", Bug::AcksBeforeDurable, "CommitSurvives"),
        ("race3", Bug::VotesTwice, "ElectionSafety"),
    ] {
        let outcome = Search::default().run(&edited(named(name), bug));

        let is_open = |it: &Verdict| matches!(it, Verdict::Unknown | Verdict::Unchecked);
        let mut decided = outcome.verdicts.clone();
        decided.retain(|(_, verdict)| *verdict != Verdict::Seen && !is_open(verdict));
        assert_eq!(decided, [(harm, Verdict::Violated), (REFINES, Verdict::Violated)]);

        // This is what the printed command searches.
        let wanted = Some(harm);
        let again = Search { wanted, ..Search::default() }.run(&model(named(name), bug));
        assert_eq!(actions(&outcome), actions(&again), "{name} {bug:?}");
    }
}

#[test]
fn a_wrong_step_without_harm_still_fails_and_nothing_holds() {
    // The harm needs a crash.
    let scenario = Scenario { crashes: Some(0), witnesses: &[], ..named("elect") };
    let states = Search::default().run(&model(scenario, Bug::ForgetsVote)).states;

    let outcome = Search::default().run(&edited(scenario, Bug::ForgetsVote));
    assert_eq!(search_for_harm(&outcome), SearchForHarm { states, is_complete: true });

    let text = one_line(&outcome);
    assert!(text.contains(&format!("no harm in any of the {} states", grouped(states))), "{text}");
    assert!(text.contains("often lies in another scenario"), "{text}");
    assert!(text.contains("quorate-actors -- --no-refines"), "{text}");
}

#[test]
fn the_command_to_look_further_keeps_the_repairs() {
    // Without a crash, a vote that is not written does no harm.
    for (name, arguments) in [
        ("change-copy-01-to-0", "change-copy --no-refines"),
        ("change-elect-01-to-0", "--no-refines"),
    ] {
        let outcome = Search::default().run(&edited(named(name), Bug::ForgetsVote));
        assert!(search_for_harm(&outcome).is_complete);

        let text = one_line(&outcome);
        assert!(
            text.contains(&format!("further: cargo run -p quorate-actors -- {arguments}")),
            "{text}"
        );
    }
}

#[test]
fn a_second_search_that_meets_a_limit_says_how_far_it_went() {
    for name in ["elect", "race3"] {
        let model = edited(named(name), Bug::ForgetsVote);
        let by_states = Search { most_states: 50, ..Search::default() }.run(&model);
        let by_time = stopped_at(Stage::Harm, 50, 1, &model);

        for outcome in [by_states, by_time] {
            let SearchForHarm { states, is_complete } = search_for_harm(&outcome);
            assert!(!is_complete && (1..200).contains(&states), "{states}");
            assert!(one_line(&outcome).contains(&format!("no harm in the first {states} ")));
        }
    }
}

#[test]
fn a_search_for_refines_itself_looks_for_no_harm() {
    let search = Search { wanted: Some(REFINES), ..Search::default() };
    let run = search.run(&edited(named("elect"), Bug::VotesTwice)).run.expect("Refines fails");
    assert_eq!((run.property, run.search_for_harm), (REFINES, None));
}

#[test]
fn a_property_without_a_witness_passes_but_never_holds() {
    let mut model = model(named("wipe"), Bug::None);
    model.properties.push(Property::always("AddedByThisTest", |_, _| true));

    let outcome = Search::default().run(&model);
    assert!(outcome.says("AddedByThisTest", Verdict::Unwitnessed) && report(&outcome).has_passed());
}
