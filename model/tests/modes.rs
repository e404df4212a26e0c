//! One cluster has one answer in every mode, and a pass names its limits.

use crate::common::{checked, quorate_model};

const RETURNS: &str = "--led --cut 0-2,1-2 --cutting heals";
const MODES: [&str; 8] = [
    "",
    "--claim NonDisruption",
    "--only NonDisruption,ElectionSafety",
    "--stateright",
    "--stateright --claim NonDisruption",
    "--stateright --only ElectionSafety,NonDisruption",
    "--simulate --runs 200",
    "--campaigns",
];

#[test]
fn the_question_about_pre_vote_has_one_answer() {
    for mode in MODES {
        let (code, report, text) = checked(&format!("{RETURNS} --no-pre-vote --strict {mode}"));
        assert!(code == 12 && text.contains("NonDisruption is false"), "{mode}: {text}");
        let has_passed = text.replace("expected EXHAUSTED", "").contains("EXHAUSTED");
        assert!(text.contains("--flaky") && !has_passed, "{mode}: {text}");
        assert!(report.to_string().contains("VIOLATED"), "{mode}: {report}");

        let (code, report, text) = checked(&format!("{RETURNS} --strict {mode}"));
        let at_stake = report.get("cluster").unwrap_or(&report)["at_stake"].to_string();
        assert!(code == 0 && at_stake.contains("NonDisruption"), "{mode}: {text}");
    }
}

#[test]
fn the_explorer_gives_the_same_answer() {
    for mode in ["", "--claim NonDisruption"] {
        let line = format!("explore {RETURNS} --no-pre-vote --export - {mode}");
        let output = quorate_model(&Vec::from_iter(line.split_whitespace()));
        assert!(
            String::from_utf8_lossy(&output.stderr).contains("VIOLATED: NonDisruption"),
            "{output:?}"
        );
    }
    #[cfg(unix)]
    {
        let line = format!("{RETURNS} --no-pre-vote --stateright");
        let (printed, ()) = crate::explore::served(&Vec::from_iter(line.split(' ')), |_| ());
        assert!(printed.contains("VIOLATED: NonDisruption"), "{printed}");
    }
}

#[test]
fn the_advice_about_a_disruption_runs_and_shows_it() {
    for (line, flaky) in
        [("--led --cut 2:0", 2), ("--led --cut 1:0", 1), ("--terms 1 --cut 0:2", 2), ("--led", 1)]
    {
        let text = checked(&format!("{line} --no-pre-vote --no-promise")).2;
        let advice =
            text.split('`').find_map(|it| it.strip_prefix("quorate-model check ")).expect(&text);
        assert!(advice.contains(&format!("--flaky {flaky}")), "{line}: {advice}");
        assert_eq!(checked(advice).1["cluster"]["violated"], "NonDisruption", "{advice}");
    }
}

#[test]
fn a_search_that_stops_early_rules_nothing_out() {
    for limit in ["--max-steps 2", "--simulate --runs 9 --max-steps 2", "--max-states 3"] {
        let (code, _, text) = checked(&format!("{RETURNS} --no-pre-vote {limit}"));
        assert!(code != 12 && !text.contains("cannot") && !text.contains("holds too"), "{text}");
    }
    let text = checked("--mutant VotesForEveryone --max-steps 2").2;
    assert!(text.contains("breaks no claim in the runs that were tried"), "{text}");
}

#[test]
fn a_pass_names_its_limits_with_their_flags_and_without_codes() {
    let limits = ["no server crashes --crashes", "no message arrives late --late-messages"];
    for line in [
        "--voters 3 --strict",
        "--voters 2 --stateright",
        "--voters 2 --simulate --runs 5",
        "node-first-election",
    ] {
        let (code, _, text) = checked(line);
        assert!(
            code == 0 && limits.iter().all(|it| text.contains(it)) && !text.contains("PULL"),
            "{text}"
        );
    }
    let text = checked("--voters 2 --terms 1 --crashes 1 --late-messages 1 -v").2;
    assert!(text.contains("PULL-1") && !limits.iter().any(|it| text.contains(it)), "{text}");
}

#[test]
fn advice_does_not_promise_that_a_smaller_cluster_has_the_same_answer() {
    let (code, _, text) = checked(
        "--led --commands 1 --entries 1 --no-pre-vote --no-promise --no-check-quorum --mutant CommitsOldTerms \
         --claim LeaderCompleteness --terms 4 --max-states 20000",
    );
    assert!(
        code == 3
            && text.contains("may pass although yours fails")
            && !text.contains("keep the question"),
        "{text}"
    );
}

#[test]
fn a_safe_run_does_not_sound_like_a_violation() {
    let (_, report, text) = checked("--led --lease");
    assert!(
        text.contains("after the old one's lease has ended") && !text.contains("beside a rival"),
        "{text}"
    );
    assert!(report["cluster"]["happened"].to_string().contains("a lease beside a rival"));
    assert!(checked("n-deaf-naive").2.contains("n-deaf-naive VIOLATED NonDisruption (expected)"));
    assert!(!checked("election-two --mutant HalfIsAQuorum").2.contains("(expected)"));
}

#[test]
fn the_default_check_ends_with_its_overall_result() {
    let output = quorate_model(&["check", "--time-limit", "0"]);
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(
        text.ends_with("so there is no overall result.\n") && output.status.code() == Some(3),
        "{text}"
    );
}

#[test]
fn a_pass_has_the_documented_fields_in_each_mode() {
    let own = "--voters 2 --terms 1";
    let (actors, stateright) = (format!("{own} --actors"), format!("{own} --stateright"));
    for (line, place) in [(own, "/cluster"), ("single", ""), (&actors, ""), (&stateright, "")] {
        let (code, report, text) = checked(line);
        assert_eq!(code, 0, "{line}: {text}");
        let result = report.pointer(place).unwrap();
        for list in ["happened", "never_happened", "at_stake", "limits", "warnings"] {
            assert!(result[list].is_array(), "{line} lacks {list}: {report}");
        }
        assert!(result["reduction_may_hide_violation"].is_boolean(), "{line}: {report}");
    }
}
