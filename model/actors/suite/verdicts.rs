//! What the program says of a check, within its usual bounds and within the user's.

use std::process::Command;

use quorate_actors::results::{Report, grouped};
use quorate_actors::search::{Depth, Outcome, Verdict};
use quorate_actors::{
    Bug, PROPERTIES, SCENARIOS, WALKS, families, model, property_names, symbolic_defaults,
    uses_symmetry,
};
use serde_json::Value;

use crate::{actors_path, has_users_record};

struct Answer {
    code: i32,
    text: String,
    error: String,
}

fn run(arguments: &str) -> Answer {
    let mut program = Command::new(actors_path());
    program.arg("--threads=1");

    let output = program.args(arguments.split(' ')).output().expect("the program starts");
    Answer {
        code: output.status.code().expect("the program exits"),
        text: String::from_utf8(output.stdout).expect("UTF-8"),
        error: String::from_utf8(output.stderr).expect("UTF-8").replace('\n', " "),
    }
}

fn json(arguments: &str) -> (i32, Value) {
    let answer = run(&format!("{arguments} --json"));
    (answer.code, serde_json::from_str(&answer.text).expect("the output is JSON"))
}

/// The result of this default scenario. `actor_model.rs` compares it with the search.
fn recorded(name: &str) -> Value {
    let all: Value = serde_json::from_str(include_str!("../../actors.json")).expect("JSON");
    let mut scenarios = all["scenarios"].as_array().into_iter().flatten();
    scenarios.find(|it| it["name"] == name).expect("a default scenario").clone()
}

/// The arguments of the command that the text ends with, or has before its verdict.
fn printed_command(text: &str) -> &str {
    let mut commands =
        text.lines().filter_map(|it| it.strip_prefix("cargo run -p quorate-actors -- "));
    commands.next().expect(text)
}

/// The lines, without the answers on properties that a user has added.
fn lines_of_the_project(text: &str) -> Vec<&str> {
    let mut is_users = false;
    let mut lines = Vec::new();
    for line in text.lines() {
        // An answer goes on in indented lines.
        if !line.starts_with(' ') {
            let mut added = PROPERTIES.iter().filter(|it| !it.is_claimed());
            is_users = added.any(|it| line.starts_with(&format!("{} ", it.name)));
        }
        if !is_users {
            lines.push(line);
        }
    }
    lines
}

fn one_line(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

#[test]
fn a_pass_begins_with_one_line_for_each_property_and_keeps_its_tables_for_verbose() {
    let Answer { code, text, .. } = run("elect leave walk3 --steps 20000");
    let lines = lines_of_the_project(&text);
    assert_eq!(code, 0);
    assert!(lines[0].starts_with("Model check of Raft's safety properties"), "{text}");
    assert!(lines[1].starts_with("ElectionSafety     holds in "), "{text}");
    assert!(lines[1].ends_with(" states, in the scenario `elect`"), "{text}");
    assert!(lines[2].starts_with("QuorumIntersection is only sampled"), "{text}");
    assert!(lines[9].starts_with("Refines            holds in "), "{text}");
    assert!(
        one_line(&text).contains("has 3 servers, 1 or 2 terms and 1 message in flight."),
        "{text}"
    );
    assert!(lines[lines.len() - 1].starts_with("Passed: "), "{text}");
    assert!(lines.len() <= 25 && lines.iter().all(|line| line.len() <= 80), "{text}");
    assert!(!text.contains("n/a"), "{text}");

    let verbose = run("elect -v").text;
    assert!(verbose.contains("n/a") && verbose.contains("Any number of crashes"), "{verbose}");
}

#[test]
fn a_pass_of_the_default_check_fits_on_30_lines_with_its_bounds() {
    // The numbers are at least as wide as the real ones.
    let scenarios = SCENARIOS.into_iter().chain(symbolic_defaults()).chain(WALKS);
    let outcomes = Vec::from_iter(scenarios.map(|scenario| Outcome {
        scenario,
        states: if scenario.is_symbolic() { 20_000_000 } else { 500_000 },
        combinations: None,
        repeats: 0,
        walks: 0,
        highest_term: scenario.max_term,
        verdicts: property_names().map(|property| (property, Verdict::Holds)).collect(),
        run: None,
        interruption: None,
        depth: Depth::default(),
        coverage: None,
    }));
    let text = Report { outcomes: &outcomes, bug: Bug::None, wanted: None, seed: 1 }.to_string();

    let lines = lines_of_the_project(&text);
    assert!(lines.len() <= 30 && lines.iter().all(|line| line.len() <= 80), "{text}");

    for sentence in [
        "A scenario has 2 to 5 servers, 1 to 3 terms and 1 or 2 messages in flight.",
        "the scenarios allow any number of crashes, 1 command, 2 reads by Read-Index",
        "No scenario has all of the largest bounds.",
        "The network has no bound in 4 scenarios",
        "Disks are slow in 6 scenarios. Servers take snapshots in 4 scenarios.",
    ] {
        assert!(one_line(&text).contains(sentence), "{sentence}: {text}");
    }
    assert!(!text.contains('`'), "only -v names the scenarios: {text}");
}

#[test]
fn a_scenario_with_all_of_the_largest_bounds_is_not_denied() {
    for arguments in ["elect", "elect stall"] {
        let text = one_line(&run(arguments).text);
        assert!(text.contains("Passed: ") && !text.contains("No scenario has all"), "{text}");
    }
}

#[test]
fn the_search_for_harm_takes_the_whole_family_with_repairs_unless_the_bounds_differ() {
    let scenario = "change-damage-0-to-01";

    for (bounds, searched) in [
        ("", "change-damage NoJointConsensus".to_owned()),
        (" --terms 2", format!("{scenario} NoJointConsensus --terms 2")),
    ] {
        let text = run(&format!("{scenario} NoJointConsensus Refines{bounds}")).text;
        assert!(text.contains(&format!("quorate-actors -- {searched} --no-refines")), "{text}");
    }
}

#[test]
fn without_the_monitor_refines_is_not_checked_and_the_states_are_the_same() {
    for (arguments, monitored) in [
        ("elect --no-refines", "elect"),
        ("elect ElectionSafety", "elect"),
        ("elect LongLease", "elect LongLease Refines"),
    ] {
        let Answer { code, text, .. } = run(arguments);
        assert_eq!(code, 0);
        assert!(text.contains("\nRefines            was not checked\n"), "{arguments}: {text}");

        let search = &json(arguments).1["scenarios"][0];
        assert_eq!(search["properties"]["Refines"], "not checked");
        assert_eq!(search["states"], json(monitored).1["scenarios"][0]["states"]);

        // A user's property may come with a new field in `Past`, which changes every count.
        if uses_symmetry(&model(SCENARIOS[0], Bug::None)) {
            assert_eq!(search["states"], recorded("elect")["states"]);
        }
    }
}

#[test]
fn the_sentence_on_symmetry_is_true_of_the_search() {
    for (arguments, bug) in [("wipe", Bug::None), ("wipe LongLease", Bug::LongLease)] {
        let is_reduced = uses_symmetry(&model(SCENARIOS[0], bug));
        let text = run(&format!("{arguments} -v")).text;

        assert_eq!(text.contains("the names of servers count once"), is_reduced, "{text}");
        assert_eq!(text.contains("the symmetry reduction off"), !is_reduced, "{text}");
    }
}

#[test]
fn without_clocks_non_disruption_is_not_checked() {
    let Answer { code, text, .. } = run("elect NoPreVote");
    assert_eq!(code, 0);
    assert!(text.contains("\nNonDisruption      is not checked without clocks\n"), "{text}");
}

#[test]
fn a_failure_of_refines_names_the_server_the_step_and_the_rule_and_leads_to_the_harm() {
    let Answer { code, text, .. } = run("ForgetsVote Refines");
    assert_eq!(code, 1);

    for part in [
        "n0 breaks this rule in step 4: A step writes every change",
        "n0 writes term 1 with no vote.",
        "n0's memory now has term 1 with a vote for n0",
        "the proof may no longer cover this code. That need not mean harm.",
        "Failed: Refines is violated in the scenario `elect`.",
    ] {
        assert!(one_line(&text).contains(part), "{part}: {text}");
    }

    assert_eq!(printed_command(&text), "ForgetsVote --no-refines");
    assert!(run(printed_command(&text)).text.contains("which violates ElectionSafety"));

    let narrow = run("elect ForgetsVote Refines --crashes 0").text;
    assert_eq!(printed_command(&narrow), "elect ForgetsVote --crashes 0 --no-refines");
}

#[test]
fn a_wrong_step_in_the_first_election_fails_refines() {
    let Answer { code, text, .. } = run("LongLease Refines");
    assert_eq!(code, 1);

    let cause = "n0 breaks this rule before step 1: A lease ends";
    let hint = "until 13. The configured length of a lease is 2, and n0 counts n1 for tick 10.";
    assert!(one_line(&text).contains(cause) && one_line(&text).contains(hint), "{text}");
}

#[test]
fn a_pass_with_a_planted_bug_names_a_scenario_that_catches_it() {
    let Answer { code, text, .. } = run("wipe LongLease");
    assert_eq!((code, printed_command(&text)), (0, "lease LongLease"));
    assert!(one_line(&text).contains("It allows 3 crashes,"), "{text}");
}

#[test]
fn a_failure_begins_with_its_run_and_names_only_what_the_run_breaks() {
    let Answer { code, text, .. } = run("NoJointConsensus QuorumIntersection");
    assert_eq!(code, 1);
    assert!(text.lines().take(8).any(|line| line.starts_with("  1. ")), "{text}");
    assert!(
        text.ends_with("\n\nFailed: QuorumIntersection is violated in the scenario `five`.\n"),
        "{text}"
    );
}

#[test]
fn a_wanted_property_that_was_never_at_stake_fails_the_check() {
    for (arguments, property) in [
        ("leave NoPreVote", "NonDisruption"),
        ("elect", "QuorumIntersection"),
        ("wipe", "LeaseExclusive"),
    ] {
        let Answer { code, text, .. } = run(&format!("{arguments} {property}"));
        assert_eq!(code, 1);
        assert!(!text.contains("Passed"), "{text}");
        assert!(text.contains(&format!("\nFailed: {property} was never at stake")), "{text}");

        let (scenario, _) = printed_command(&text).split_once(' ').expect("two words");
        assert_eq!(recorded(scenario)["properties"][property], "holds");
    }

    // One scenario that tests the property is enough.
    assert_eq!(run("wipe reload QuorumIntersection").code, 0);
}

#[test]
fn a_violation_of_another_property_than_the_wanted_one_has_a_command_for_its_run() {
    let Answer { code, text, .. } = run("elect ForgetsVote --crashes 1 LeaseExclusive");
    assert_eq!(code, 1);
    assert!(run(printed_command(&text)).text.contains("which violates ElectionSafety"), "{text}");
}

#[test]
fn a_violation_on_the_way_to_a_witness_fails_the_check() {
    let Answer { code, text, .. } = run("walk3 NoPreVote LogsConflict");
    assert_eq!(code, 1);
    assert!(text.contains("which reaches LogsConflict"), "{text}");
    assert!(text.contains("To see a run that violates NonDisruption"), "{text}");
}

#[test]
fn flags_change_the_bounds() {
    let states = |arguments: &str| {
        let (code, report) = json(arguments);
        assert_eq!((code, &report["passed"]), (0, &true.into()), "{report}");
        report["scenarios"][0]["states"].as_u64().expect("a number")
    };
    assert!(states("elect --crashes 0") < states("elect --crashes=1"));
    assert!(states("leave --terms 1 --crashes 0") < states("leave --crashes 0"));
    assert!(states("late --in-flight 1") < recorded("late")["states"].as_u64().expect("a number"));

    let (_, report) = json("race3 --steps 3,000 --terms 2");
    let steps = report["walks"][0]["steps"].as_u64().expect("a number");
    assert!((3_000..3_200).contains(&steps), "{report}");
    assert_eq!(report["walks"][0]["highest_term"], 2);
}

#[test]
fn wider_bounds_find_a_bug_that_narrower_ones_hide() {
    assert_eq!(run("elect ForgetsVote --crashes 0").code, 0);
    assert_eq!(run("elect ForgetsVote --crashes 1").code, 1);
}

#[test]
fn a_wider_bound_does_not_bury_a_short_counterexample() {
    // Depth first, millions of states would come before it.
    let (code, report) = json("VotesTwice --in-flight 2 --time-limit 300");
    let search = &report["scenarios"][0];

    assert_eq!((code, &search["run"]["property"]), (1, &"ElectionSafety".into()));
    assert!(search["states"].as_u64().is_some_and(|states| states < 20_000), "{search}");
}

#[test]
fn the_smallest_bounds_cause_no_false_violation() {
    let Answer { code, text, .. } = run("--terms 1 --in-flight 1 --crashes 0 --steps 1");
    assert_eq!(code, 0, "{text}");
    assert!(text.contains("LeaseExclusive     was never at stake"), "{text}");

    let text = run("blackout --terms 1 --crashes 0").text;
    assert!(text.contains("But no property was ever at stake"), "{text}");

    let Answer { code, text, .. } = run("blackout --terms 1 --crashes 0 --no-refines");
    // A user's property needs no witness.
    let fails = code == 1 && text.contains("Failed: No property was ever at stake");
    assert_eq!(fails, !has_users_record(), "{text}");
}

#[test]
fn the_printed_command_finds_the_same_run_again() {
    for arguments in [
        "overtake VotesTwice --in-flight 1 --crashes 2 --terms 2",
        "every-change NoJointConsensus",
        "change-twice NoJointConsensus --crashes 1",
        "wipe walk3 AnswersForTheLost --seed 3 --steps 1",
        "race5 IgnoresLogs --seed 3 --crashes 1 --steps 500000",
    ] {
        let first = run(arguments).text;
        let again = printed_command(&first).strip_prefix("explore ").expect(&first);
        assert_eq!(run(again).text, first);
    }
}

#[test]
fn a_short_walk_runs_before_the_searches() {
    let (code, report) = json("elect race3 VotesTwice");
    assert_eq!((code, &report["scenarios"]), (1, &Value::Array(Vec::new())));
    assert_eq!(report["walks"], json("race3 VotesTwice").1["walks"]);
}

#[test]
fn a_search_that_meets_the_time_limit_never_passes() {
    let arguments = "five walk3 --terms 9 --in-flight 5 --steps 50000000 --time-limit 0.2";

    let Answer { code, text, .. } = run(arguments);
    assert_eq!(code, 3);
    assert!(text.contains("\nThe time limit "), "{text}");
    assert!(text.contains("\nIncomplete: "), "{text}");
    assert!(!text.contains("Passed") && !text.contains("holds"), "{text}");

    let (code, report) = json(arguments);
    assert_eq!((code, &report["passed"]), (3, &false.into()));
    assert_eq!(report["failures"].as_array().map(Vec::len), Some(2));
    let counts =
        [("five", &report["scenarios"][0]["states"]), ("walk3", &report["walks"][0]["steps"])];
    for (position, (name, count)) in counts.into_iter().enumerate() {
        let expected = match count.as_u64().expect("a number") {
            0 => format!("The time limit came before `{name}` could begin."),
            count => format!("The time limit ended `{name}` after {} ", grouped(count as usize)),
        };

        let sentence = report["failures"][position].as_str().expect("a text");
        assert!(sentence.starts_with(&expected), "{report}");
    }
    assert_eq!(report["scenarios"][0]["exhausted"], false);
    assert_eq!(report["scenarios"][0]["properties"]["ElectionSafety"], "unknown");
    assert_eq!(report["walks"][0]["properties"]["ElectionSafety"], "unknown");

    assert_eq!(run("elect --time-limit 3600").code, 0);
}

#[test]
fn the_time_limit_gives_a_line_only_to_the_searches_that_had_begun() {
    let Answer { code, text, .. } = run("--in-flight 5 --steps 1 --threads 8 --time-limit 0.5");
    let lines = Vec::from_iter(text.lines().filter(|line| line.starts_with("The time limit")));

    assert_eq!(code, 3);
    assert!(lines.len() <= WALKS.len() + 2 && !text.contains("after 0 "), "{text}");
    assert!(lines[lines.len() - 1].ends_with(" scenarios could begin."), "{text}");
}

#[test]
fn the_time_limit_loses_no_violation_of_a_short_walk() {
    // The search of `five` never ends, so the full walk never begins. A busy machine needs more time.
    let arguments = "five walk3 NoPreVote ElectionSafety --in-flight 16 --steps 20000";
    let mut answers =
        [1, 4, 30].into_iter().map(|it| run(&format!("{arguments} --time-limit {it}")));

    let Answer { code, text, .. } = answers.find(|it| it.code != 3).expect("the check fails");
    assert_eq!(code, 1);
    assert!(text.contains("Failed: NonDisruption is violated in the scenario `walk3`"), "{text}");
    assert!(text.contains("\nSo the search for ElectionSafety is incomplete.\n"), "{text}");
}

#[test]
fn a_scenario_that_is_named_twice_counts_once() {
    assert_eq!(run("wipe wipe").text, run("wipe").text);
}

#[test]
fn a_family_stands_for_its_scenarios() {
    let (code, report) = json("change-handover-0-to-1 wipe change-handover --terms 1");
    assert_eq!((code, report["scenarios"].as_array().map(Vec::len)), (0, Some(26)));

    let text = one_line(&run("wipe change-handover --terms 1").text);
    assert!(text.contains("every state of the scenario `wipe`"), "{text}");
    assert!(text.contains("change-handover 2-3 1 25 0 4 "), "{text}");

    let text = one_line(&run("change-handover NoJointConsensus LeaseExclusive --terms 1").text);
    assert!(text.contains("QuorumIntersection is VIOLATED in 4 scenarios"), "{text}");
    assert!(text.contains("change-handover 2-3 1 25 0 4 "), "{text}");

    let (code, report) = json("every-change --time-limit 0.001");
    assert_eq!((code, report["scenarios"].as_array().map(Vec::len)), (3, Some(656)));
}

#[test]
fn the_help_lists_the_families_and_not_their_scenarios() {
    let text = run("--help").text;
    let listed = text.split_whitespace().filter(|word| word.starts_with("change-"));

    assert!(listed.eq(families().map(|(name, _)| name)), "{text}");
    assert!(text.contains("\nLarge families: change-elect-five "), "{text}");
}

#[test]
fn the_program_prints_the_same_with_any_number_of_threads() {
    for arguments in ["wipe reload add", "reload wipe elect VotesTwice"] {
        let [one, two, eight] = [1, 2, 8].map(|it| json(&format!("{arguments} --threads {it}")));
        assert!(one == two && one == eight, "{arguments}");
    }
}

#[test]
fn the_deep_check_names_each_default_scenario_that_it_leaves_out() {
    let (code, report) = json("--deep --time-limit 0.001");
    let text = run("--deep --time-limit 0.001").text;
    assert_eq!(code, 3);

    let searches = report["scenarios"].as_array().expect("a list");
    let left_out = report["left_out"].as_array().expect("a list");
    for name in SCENARIOS.map(|it| it.name) {
        let is_searched = searches.iter().any(|it| it["name"] == name);
        assert_ne!(is_searched, left_out.contains(&name.into()), "{name}");
        assert!(is_searched || text.contains(&format!("`{name}`")), "{name}: {text}");
    }
}

#[test]
fn a_failure_of_the_deep_check_has_the_command_for_its_run() {
    let Answer { code, text, .. } = run("--deep reload NoJointConsensus");
    let again = printed_command(&text).strip_prefix("explore ").expect(&text);

    assert_eq!((code, again), (1, "reload NoJointConsensus --in-flight 2 QuorumIntersection"));
    assert_eq!(run(again).text, text);
}

#[test]
fn a_bound_that_makes_no_sense_is_an_error() {
    for (arguments, reason) in [
        ("elect --terms 0", "--terms needs a whole number from 1"),
        ("elect --terms 11", "name a walk"),
        ("elect --terms", "--terms needs a whole number from 1"),
        ("elect --in-flight 0", "--in-flight needs a whole number from 1"),
        ("elect --threads 0", "--threads needs a whole number from 1"),
        ("--deep --in-flight 3", "Leave out --deep or --in-flight"),
        ("--deep command", "--deep leaves out `command`"),
        ("elect --crashes -1", "or `any`"),
        ("elect --crashes 256", "from 0 to 100"),
        ("walk3 --steps 0", "--steps needs a whole number from 1"),
        ("elect --steps 10", "--steps is for random walks"),
        ("elect --seed 7", "--seed is for random walks"),
        ("elect --memory 512", "--memory needs a size with its unit"),
        ("explore wipe even", "you have named `wipe` and `even`"),
        ("explore change-crash", "opens one scenario"),
        ("explore wipe --time-limit 9", "need a search"),
        ("explore walk3 --seed 7", "need a search"),
        ("explore NoPreVote -v", "add to a report"),
        ("explore NoPreVote --coverage", "add to a report"),
        ("elect --time-limit 0", "above 0"),
        ("elect --time-limit inf", "above 0"),
        ("elect Refines --no-refines", "Refines needs the monitor"),
        ("elect --no-refines=yes", "takes no value"),
        ("elect --no-refine", "Did you mean --no-refines?"),
        ("elect --term 2", "Did you mean --terms?"),
        ("elect --voters 5", "-p quorate-model -- check --voters"),
        ("--commands 2", "-p quorate-model -- check --voters"),
        ("--snapshots=1", "-p quorate-model -- check --voters"),
        ("elect --servers=7", "-p quorate-model -- check --voters"),
    ] {
        let Answer { code, error, .. } = run(arguments);
        assert_eq!(code, 2, "{arguments}");
        assert!(error.contains(reason), "{arguments}: {error}");
    }
}
