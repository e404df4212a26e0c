//! What a report says of its search: the memory limit, how deep the search got, and its coverage.

use std::cell::Cell;
use std::ops::ControlFlow;
use std::process::{Command, Output};

use quorate_actors::search::{Interruption, Search, StepCounts, StepKind};
use quorate_actors::{Bug, Scenario, model};
use quorate_spec::Kind;
use serde_json::Value;
use stateright::{Checker, Expectation, Model};

use crate::actors_path;

/// This search needs hundreds of megabytes within a second.
const ENDLESS: &str = "twice --terms 10 --in-flight 100";

fn named(name: &str) -> Scenario {
    Scenario::named(name).expect("the scenario exists")
}

fn run(arguments: &str) -> Output {
    Command::new(actors_path()).args(arguments.split(' ')).output().expect("the program starts")
}

fn one_line(output: &Output) -> String {
    Vec::from_iter(String::from_utf8_lossy(&output.stdout).split_whitespace()).join(" ")
}

fn json(arguments: &str) -> Value {
    serde_json::from_slice(&run(&format!("{arguments} --json")).stdout).expect("the output is JSON")
}

// ---- Memory and depth ----

#[test]
#[cfg(target_os = "linux")]
fn a_search_that_outgrows_its_memory_ends_the_check_with_a_report() {
    let output = run(&format!("{ENDLESS} wipe --memory 96MiB --threads 1"));
    let text = one_line(&output);
    assert_eq!(output.status.code(), Some(3), "{text}");

    for part in [
        "The memory limit of 96 MiB ended `twice` after ",
        " All runs of up to ",
        " The longest run had ",
        "The memory limit of 96 MiB came before 1 scenario could begin.",
        "Incomplete: no violation so far. Allow more memory",
    ] {
        assert!(text.contains(part), "{part:?} is not in: {text}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn the_default_limit_respects_ulimit_and_ends_no_search_that_fits() {
    for (arguments, code, part) in [
        (format!("{ENDLESS} --threads 1"), 3, "MiB ended `twice` after "),
        (format!("{ENDLESS} --threads 2 --memory 1TiB"), 3, "MiB ended `twice` after "),
        ("wipe reload --threads 1".to_owned(), 0, "Passed: "),
    ] {
        let mut shell = Command::new("sh");
        shell.args(["-c", r#"ulimit -v 250000; exec "$0" "$@""#, actors_path()]);
        let output = shell.args(arguments.split(' ')).output().expect("the shell starts");

        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(one_line(&output).contains(part), "{output:?}");
    }
}

#[test]
fn an_incomplete_search_has_judged_every_state_within_its_complete_depth() {
    let model = model(named("elect"), Bug::None).property(Expectation::Always, "Any", |_, _| true);

    let judged = Cell::new(0);
    let progress = |_, states| {
        judged.set(judged.get().max(states));
        if states < 2_000 {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(Interruption::TimeLimit)
        }
    };
    let outcome =
        Search { near_states: 10_000, progress: &progress, ..Search::default() }.run(&model);

    // Stateright counts the first state as depth 1, and the states that it has only generated.
    let within = |steps: usize| {
        let checker = model.clone().checker().target_max_depth(steps + 1).spawn_bfs();
        checker.join().unique_state_count()
    };
    assert!(within(outcome.depth.complete) <= judged.get());
    assert!(within(outcome.depth.complete + 1) >= judged.get());
}

#[test]
#[cfg(target_os = "linux")]
fn the_json_has_the_depth_only_of_an_incomplete_search() {
    let report = json(&format!("{ENDLESS} --memory 96MiB"));
    let depth = &report["scenarios"][0]["depth"];

    assert_eq!(report["passed"], false);
    assert!(depth["longest"].as_u64() > depth["complete"].as_u64(), "{depth}");
    assert!(depth["complete"].as_u64() > Some(0), "{depth}");
    assert_eq!(json("wipe")["scenarios"][0].get("depth"), None);
}

// ---- Coverage ----

#[test]
fn the_taken_steps_are_the_transitions_that_stateright_counts() {
    // A property of our own turns the symmetry off, as in Stateright's plain search.
    let model = model(named("wipe"), Bug::None).property(Expectation::Always, "Any", |_, _| true);
    let transitions = model.clone().checker().spawn_dfs().join().state_count() - 1;

    for (threads, near_states) in [(1, 0), (2, 0), (1, 100)] {
        let search = Search { threads, near_states, counts_steps: true, ..Search::default() };
        let steps = search.run(&model).coverage.expect("the steps were counted").steps;
        assert_eq!(steps.values().map(|it| it.taken).sum::<usize>(), transitions);

        let StepCounts { taken, changed, .. } = steps[&StepKind::Message(Kind::VoteGrant)];
        assert!(0 < changed && changed < taken, "some votes arrive too late");

        let StepCounts { taken, changed, .. } = steps[&StepKind::Loss];
        assert!(taken > 0 && changed == 0, "a loss changes only the network");
    }
    assert_eq!(Search::default().run(&model).coverage, None);
}

#[test]
fn the_walks_count_each_of_their_steps() {
    let model = model(Scenario { steps: 3_000, ..named("race3") }, Bug::None);
    let outcome = Search { counts_steps: true, ..Search::default() }.run(&model);

    let steps = outcome.coverage.expect("the steps were counted").steps;
    assert_eq!(steps.values().map(|it| it.taken).sum::<usize>(), outcome.states);
}

#[test]
fn a_step_that_is_enabled_but_never_taken_is_named() {
    // The successor would begin a second term.
    let cut_off = "change-handover-01-to-0 --terms 1 --coverage";
    let text = one_line(&run(cut_off));
    let sentence =
        "Enabled but never taken: message TimeoutNow, in the scenario `change-handover-01-to-0`.";
    assert!(text.contains(sentence), "{text}");

    let search = &json(cut_off)["scenarios"][0];
    let counts = &search["coverage"]["message TimeoutNow"];
    assert!(counts["taken"] == 0 && counts["left_out"] != 0, "{counts}");
    assert!(
        search["never_taken"].as_array().expect("a list").contains(&"message TimeoutNow".into())
    );

    let text = one_line(&run("wipe --coverage"));
    assert!(
        text.contains("Each scenario takes each step") && text.contains("timer LoseDisk"),
        "{text}"
    );
    assert!(text.contains("never send AppendEntries, "), "{text}");
    assert!(!one_line(&run("wipe")).contains("Coverage"));
}

#[test]
fn a_search_that_ends_early_names_no_step_as_never_taken() {
    let text = one_line(&run("wipe LostVoterAsked --coverage"));
    assert!(text.contains("these counts are partial") && !text.contains("never taken"), "{text}");
}

// ---- The release, and numbers ----

#[test]
fn each_result_names_its_release() {
    let version = env!("CARGO_PKG_VERSION");
    assert_eq!(one_line(&run("--version")), format!("quorate-actors {version}"));
    assert_eq!(json("wipe")["release"], version);

    let file = format!("{}/named-release.json", env!("CARGO_TARGET_TMPDIR"));
    let saving =
        Command::new(actors_path()).args(["AnswersForTheLost", "--export", &file]).output();
    assert!(saving.is_ok());
    let saved = std::fs::read_to_string(file).expect("the run is saved");
    assert_eq!(saved.parse::<Value>().expect("it is JSON")["release"], version);
}

#[test]
fn a_comma_in_a_number_may_only_separate_thousands() {
    for (steps, is_refused) in [("1,2", true), ("12,34", true), ("1,234", false), ("1_234", false)]
    {
        let output = run(&format!("race3 --steps {steps} --time-limit 0.001"));
        assert_eq!(output.status.code() == Some(2), is_refused, "{steps}");
    }
}
