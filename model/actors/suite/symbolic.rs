//! The scenarios of the symbolic search: their counts, their bugs, their limits and their reports.

use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::{Command, Stdio};

use quorate_actors::results::Report;
use quorate_actors::search::{
    DEFAULT_SEED, Interruption, Outcome, Search, Verdict, slow_conditions,
};
use quorate_actors::{
    Bug, Invariant, REFINES, RaftModel, Scenario, model, model_for, next_within_bounds,
    property_names, symbolic_families,
};
use serde_json::Value;
use stateright::Expectation::Always;
use stateright::Model;

use crate::actors_path;

const SMALL: &str = "everything-01-to-0";

fn named(name: &str) -> Scenario {
    Scenario::named(name).expect(name)
}

/// The model without a user's records, which would make its search list every state.
fn claimed(scenario: Scenario) -> RaftModel {
    let mut model = model(scenario, Bug::None);
    let own = slow_conditions(&model);
    model.properties.retain(|it| !own.contains(&it.name));

    let has = |name| model.properties.iter().any(|it| it.name == name);
    assert!(property_names().all(has), "the conditions were edited, and `vetted.rs` was not");
    model
}

#[test]
fn everything_among_three_servers_passes() {
    let outcomes = [Search::default().run(&claimed(named("everything-012-to-01")))];
    let report = Report { outcomes: &outcomes, bug: Bug::None, wanted: None, seed: DEFAULT_SEED };

    assert!(report.has_passed(), "{report}");
    assert_eq!(outcomes[0].states, 5_239_410_473);
}

/// The family must pass within 8 GiB, with the number of states in its row of the model's page.
fn check_family(name: &str) {
    let mut program = Command::new(actors_path());
    program.args([name, "--threads=2", "--memory=8GiB"]).stderr(Stdio::inherit());
    let output = program.output().expect("the program starts");

    let report = String::from_utf8_lossy(&output.stdout);
    println!("{report}");
    assert!(output.status.success());

    let (_, total) = report.rsplit_once("no violation in any of the ").expect("it has passed");
    let states = total.split_whitespace().next().expect("a number follows");

    let mut lines = include_str!("../README.md").lines();
    let row = lines.find(|line| line.starts_with(&format!("| `{name}` |"))).unwrap_or_default();
    assert!(row.ends_with(&format!(" {states} |")), "write {states} in the row of `{name}`");
}

const LARGEST: [&str; 3] = ["everything", "everything-lease", "everything-five"];

#[test]
#[ignore = "slow: .ci/long actor-symbolic"]
fn the_family_everything_passes() {
    check_family("everything");
}

#[test]
#[ignore = "slow: .ci/long actor-symbolic"]
fn the_family_everything_lease_passes() {
    check_family("everything-lease");
}

#[test]
#[ignore = "slow: .ci/long actor-symbolic"]
fn everything_five_passes() {
    check_family("everything-five");
}

#[test]
#[ignore = "slow: .ci/long actor-symbolic"]
fn each_further_feature_passes_and_catches_its_bug() {
    for (name, _) in
        symbolic_families().filter(|(name, all)| all[0].is_per_link && !LARGEST.contains(name))
    {
        check_family(name);
    }

    for (bug, scenario) in [
        (Bug::DropsMatchingLog, "everything-snapshot"),
        (Bug::CountsOldVotes, "everything-third"),
        (Bug::AnswersForTheLost, "everything-wipe"),
        (Bug::GrantsBeforeDurable, "everything-stall"),
        (Bug::AcksBeforeDurable, "everything-stall"),
        (Bug::CountsOwnVoteAtOnce, "everything-alone"),
    ] {
        let run = Search::default().run(&model(named(scenario), bug)).run;
        assert!(run.is_some_and(|it| it.is_counterexample()), "{bug:?} in {scenario}");
    }
}

#[test]
fn the_default_check_has_any_network_unless_it_says_why_not() {
    const NOTE: &str = "This check leaves out the symbolic searches, because";
    let has_users_record = !slow_conditions(&model(named(SMALL), Bug::None)).is_empty();

    for (flags, is_left_out) in
        [("", has_users_record), (" --coverage", true), (" NoPreVote ElectionSafety", true)]
    {
        let arguments = format!("--time-limit 0.001{flags}");
        let (_, report) = json(&arguments);
        let searches = report["scenarios"].as_array().expect("a list");

        for name in ["any-network-012-to-0", "any-network-third", "any-network-lease"] {
            assert_ne!(searches.iter().any(|it| it["name"] == name), is_left_out, "{flags}");
        }
        assert_eq!(run(&arguments).1.contains(NOTE), is_left_out, "{flags}");
    }
}

/// Each property, a bug that breaks it, and the scenario.
const BROKEN: [(&str, Bug, &str); 9] = [
    ("ElectionSafety", Bug::VotesTwice, "everything-012-to-01"),
    ("QuorumIntersection", Bug::NoJointConsensus, "everything-012-to-0"),
    ("LeaseExclusive", Bug::LongLease, "everything-lease-01-to-1"),
    ("NonDisruption", Bug::NoPreVote, "everything-lease-01-to-0"),
    ("NoStaleRead", Bug::LeaseBeforeOwnCommit, "everything-lease-01-to-1"),
    ("CommitSurvives", Bug::IgnoresLogs, "everything-012-to-01"),
    ("StateMachineSafety", Bug::IgnoresLogs, "everything-012-to-01"),
    ("NoFatalError", Bug::IgnoresLogs, "everything-012-to-01"),
    (REFINES, Bug::IgnoresLogs, "everything-012-to-01"),
];

#[test]
fn each_property_fails_under_a_bug_with_a_short_run_that_replays() {
    assert!(BROKEN.iter().map(|(property, ..)| *property).eq(property_names()));

    for (property, bug, scenario) in BROKEN {
        let model = model_for(named(scenario), bug, Some(property));
        assert_eq!(slow_conditions(&model), [""; 0]);

        let outcome = Search { wanted: Some(property), ..Search::default() }.run(&model);
        assert_short_run_breaks(property, &model, outcome);
    }
}

/// The outcome has a short run, which the plain model replays up to a violation of the property.
pub(crate) fn assert_short_run_breaks(property: &str, model: &RaftModel, outcome: Outcome) {
    assert!(outcome.says(property, Verdict::Violated), "{property}");
    let run = outcome.run.expect(property);
    assert!(run.property == property && !run.story.is_empty(), "{property}");

    let actions = run.path.into_actions();
    assert!((1..=35).contains(&actions.len()), "{property} takes {} steps", actions.len());

    let mut state = model.init_states().remove(0);
    for action in actions {
        let mut possible = Vec::new();
        model.actions(&state, &mut possible);
        assert!(possible.contains(&action), "{property}");
        state = next_within_bounds(model, &state, action).expect(property);
    }
    let condition = Invariant::named(property).expect(property).condition;
    assert!(!condition(model, &state), "{property}");
}

#[test]
fn after_a_rejected_step_a_second_search_finds_its_harm() {
    let model = model_for(named("everything-012-to-01"), Bug::IgnoresLogs, Some(REFINES));
    assert_eq!(slow_conditions(&model), [""; 0]);

    let outcome = Search::default().run(&model);
    assert!(outcome.says(REFINES, Verdict::Violated));
    assert_eq!(outcome.run.map(|it| it.property), Some("CommitSurvives"));
}

#[test]
fn a_condition_of_your_own_sees_the_messages_whatever_its_name() {
    for name in ["OneMessage", "ElectionSafety"] {
        let mut model = claimed(named(SMALL));
        model.properties.retain(|it| it.name != name);
        let model = model.property(Always, name, |_, state| state.network.len() < 2);
        assert_eq!(slow_conditions(&model), [name]);

        let run = Search::default().run(&model).run.expect(name);
        assert_eq!((run.property, run.path.last_state().network.len()), (name, 2));
    }
}

#[test]
fn a_demanded_witness_that_no_state_shows_fails_the_check() {
    let scenario = Scenario { witnesses: &["ThirdTermLed", "ChangeCompleted"], ..named(SMALL) };
    let outcomes = [Search::default().run(&claimed(scenario))];
    let report = Report { outcomes: &outcomes, bug: Bug::None, wanted: None, seed: DEFAULT_SEED };

    let missing = format!("The scenario `{SMALL}` never reaches its witness ThirdTermLed.");
    assert_eq!(report.failures(), [missing]);

    // The search has left this witness out, so it must not call it absent.
    assert!(outcomes[0].says("LeaderChanged", Verdict::Unchecked));
}

#[test]
fn an_interrupted_search_has_no_verdict() {
    let has_no_verdict =
        |it: &Outcome| !it.is_complete() && it.says("ElectionSafety", Verdict::Unknown);
    let model = claimed(named("everything-five"));

    let progress = |_, states| match states {
        ..1_000 => ControlFlow::Continue(()),
        _ => ControlFlow::Break(Interruption::CtrlC),
    };
    let outcome = Search { progress: &progress, ..Search::default() }.run(&model);
    assert!(has_no_verdict(&outcome) && outcome.states >= 1_000);
    assert_eq!(outcome.interruption, Some(Interruption::CtrlC));
}

#[test]
fn the_search_refuses_what_it_cannot_obey() {
    let refusal = |search: Search, model: RaftModel| {
        let panic = catch_unwind(AssertUnwindSafe(|| search.run(&model))).err().expect("a refusal");
        *panic.downcast::<String>().expect("a text")
    };
    let usual = Search::default();

    let narrowed = claimed(named(SMALL)).within_boundary(|_, state| state.network.len() < 2);
    assert!(refusal(usual, narrowed).contains("a boundary of your own"));

    let walk = claimed(Scenario { steps: 10, ..named(SMALL) });
    assert!(refusal(usual, walk).contains("cannot bound each link"));

    let counting = Search { counts_steps: true, ..usual };
    assert!(refusal(counting, claimed(named(SMALL))).contains("counts no steps"));
}

/// The exit code, and all output in one line.
fn run(arguments: &str) -> (Option<i32>, String) {
    let mut program = Command::new(actors_path());
    let output = program.args(arguments.split(' ')).output().expect("the program starts");

    let text = if output.stdout.is_empty() { output.stderr } else { output.stdout };
    let text = String::from_utf8_lossy(&text);
    (output.status.code(), Vec::from_iter(text.split_whitespace()).join(" "))
}

fn json(arguments: &str) -> (Option<i32>, Value) {
    let (code, text) = run(&format!("{arguments} --json"));
    (code, serde_json::from_str(&text).expect(&text))
}

#[test]
fn the_program_names_the_bound_on_each_link_and_obeys_its_flags() {
    let (code, text) = run(&format!("{SMALL} -v"));
    assert_eq!(code, Some(0), "{text}");
    for part in ["1 message on each link, or all that one step sends", "any of the 17,034 states"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(!text.contains("symmetry") && !text.contains("no step sends two"), "{text}");

    let states = |flags: &str| {
        let (_, report) = json(&format!("{SMALL} --terms 1{flags}"));
        let scenario = &report["scenarios"][0];
        assert_eq!(scenario["states_as_text"], scenario["states"].to_string());
        scenario["states"].as_u64().expect("a number")
    };
    assert!(states(" --crashes 0") < states("") && states("") < states(" --in-flight 2"));

    let (code, text) = run(&format!("{SMALL} --coverage"));
    assert!(code == Some(2) && text.contains("Leave out --coverage"), "{text}");
}

#[test]
fn a_limit_ends_the_families_without_a_pass() {
    let (code, report) = json("everything-five everything everything-lease --time-limit 0.2");
    assert_eq!((code, report["passed"].as_bool()), (Some(3), Some(false)));
    assert_eq!(report["scenarios"].as_array().map(Vec::len), Some(51));

    if cfg!(target_os = "linux") {
        // This bug needs a lost disk. It only keeps a user's properties out of the search.
        let (code, text) = run("everything-five AnswersForTheLost --memory 64MiB");
        assert_eq!(code, Some(3), "{text}");
        assert!(
            text.contains("The memory limit of 64 MiB ended `everything-five` after"),
            "{text}"
        );
    }
}
