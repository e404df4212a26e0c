//! Exit code 0 means that all that was asked for was checked.

use std::panic::{AssertUnwindSafe, catch_unwind};

use quorate_checker::ClusterCheck;
use quorate_checker::cluster::review::Review;
use quorate_checker::search::check::check;
use quorate_checker::slices::{self, custom::ClusterSettings};
use quorate_lab::scenes::SCENES;
use quorate_model::ledger::results::{MODEL, Record, SPECIFICATION};
use quorate_spec::property::Claim;
use quorate_spec::{Configuration, NodeId, Rules};

use crate::common::{WATCH, checked, quorate_model, refusal};
use crate::old_rules::explored;

/// A cluster in which `forget-votes` hides a violation.
const HIDDEN: &str = "--voters 2 --led --terms 1 --lease --late-messages 2 --mutant LeaseFromAnswer \
                      --claim ConfirmationSound";

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// Runs the `explore` command at the end of this text, and returns what it prints.
fn replayed(text: &str) -> String {
    let (_, command) = text.rsplit_once(" explore ").expect(text);
    explored(&words(command)).1
}

#[test]
fn quorums_that_need_not_overlap_are_a_violation_in_every_mode() {
    let small = "--voters 3 --commit-quorum 1 --terms 1";
    for line in [
        "--voters 4 --election-quorum 3 --commit-quorum 1 --led",
        &format!("{small} --stateright"),
        "--voters 2 --quorum 1 --led --terms 1 --actors",
        &format!("{small} --simulate --runs 5"),
        &format!("{small} --max-steps 2"),
    ] {
        let (code, report, text) = checked(line);
        assert!(code == 12 && report["passed"] == false, "{line}: {text}");
        assert_eq!(report["cluster"]["violated"], "QuorumIntersection", "{line}");
        assert!(text.contains("can elect a leader, while"), "{line}: {text}");
        assert!(replayed(&text).contains("QuorumIntersection is false"), "{line}");
    }
}

#[test]
fn quorums_that_overlap_pass_with_that_claim_checked() {
    let safe = "--voters 2 --election-quorum 2 --commit-quorum 1";
    for more in ["", "--stateright", "--terms 1 --change 0"] {
        let (code, report, text) = checked(&format!("{safe} {more}"));
        assert!(code == 0 && report["passed"] == true, "{more}: {text}");
        let at_stake = report.get("cluster").unwrap_or(&report)["at_stake"].to_string();
        assert!(at_stake.contains("QuorumIntersection"), "{more}: {at_stake}");
    }
}

#[test]
fn unsafe_quorums_are_no_pass_even_if_that_claim_is_skipped() {
    let (code, _, text) = checked("--commit-quorum 1 --terms 1 --skip QuorumIntersection");
    assert!(code == 3 && text.contains("Warning: n0 n1 can elect a leader, while n2"), "{text}");
}

#[test]
fn a_users_rules_with_disjoint_quorums_fail_even_where_no_run_shows_the_harm() {
    struct AnyServer;
    impl Rules for AnyServer {
        fn is_quorum(&self, members: &Configuration, has: &dyn Fn(NodeId) -> bool) -> bool {
            members.members().any(has)
        }
    }
    let outcome = ClusterCheck::new().voters(2).led().terms(1).rules(AnyServer).run().unwrap();
    let broken = outcome.violation().and_then(|it| it.claim());
    assert_eq!(broken, Some(Claim::QuorumIntersection), "{outcome}");
}

#[test]
fn every_search_finds_the_violation_that_a_guess_hides() {
    for mode in ["", "--stateright", "--actors", "--actors --trust-guesses"] {
        let (code, _, text) = checked(&format!("{HIDDEN} {mode}"));
        assert!(code == 12 && text.contains("A reduction hid this run"), "{mode}: {text}");
        assert!(!text.contains("EXHAUSTED"), "{mode}: {text}");
        assert!(replayed(&text).contains("ConfirmationSound is false"), "{mode}");
    }
}

#[test]
fn the_explorer_of_actors_finds_that_violation_with_and_without_the_flags() {
    for flags in ["", "--no-drop-dead-messages --no-forget-votes"] {
        let (_, text) = explored(&words(&format!("--actors {HIDDEN} {flags}")));
        assert!(text.contains("After step 4, ConfirmationSound is false"), "{flags}: {text}");
        assert_eq!(text.contains("A reduction hid this run"), flags.is_empty(), "{text}");
    }
}

#[test]
fn a_search_without_a_violation_exports_nothing() {
    for line in ["--voters 2 --terms 1 --actors", "single --actors --mutant CountsOldVotes"] {
        let output = quorate_model(&words(&format!("explore {line} --export -")));
        assert!(output.status.code() == Some(2) && output.stdout.is_empty(), "{line}: {output:?}");
    }
}

#[test]
fn a_named_claim_that_no_search_puts_at_stake_is_no_pass() {
    for mode in ["", "--stateright"] {
        let line = format!("--terms 1 --only ElectionSafety,NonDisruption {mode}");
        let (code, _, text) = checked(&line);
        assert!(code == 3 && text.contains("put NonDisruption at stake"), "{mode}: {text}");
    }
}

#[test]
fn the_assertions_fail_on_a_doubt_unless_the_guesses_are_trusted() {
    let cluster = ClusterCheck::new().voters(2).led().set("late-messages", 1);
    let confirmed = cluster.run().unwrap();
    confirmed.assert_holds();

    let cluster = cluster.max_states(confirmed.states() as usize);
    let doubted = cluster.run().unwrap();
    assert!(!doubted.holds(), "{doubted}");
    assert!(catch_unwind(AssertUnwindSafe(|| doubted.assert_holds())).is_err());
    assert!(catch_unwind(AssertUnwindSafe(|| doubted.assert_no_warning())).is_err());

    let trusted = cluster.trust_guesses().run().unwrap();
    assert!(trusted.reduction_may_hide_violation());
    trusted.assert_holds();
    trusted.assert_no_warning();
}

#[test]
fn edited_code_passes_only_after_a_search_without_symmetry() {
    let settings = ClusterSettings::parse("--terms 1 --no-forget-votes").unwrap();
    let cluster = ClusterCheck::of(settings, None);
    let confirmed = cluster.clone().edited(true).run().unwrap();
    confirmed.assert_holds();

    // Only the search with symmetry ends within this limit.
    let limited = cluster.max_states(confirmed.states() as usize);
    limited.run().unwrap().assert_holds();
    let doubted = limited.edited(true).run().unwrap();
    assert!(!doubted.holds() && doubted.to_string().contains("--no-symmetry"), "{doubted}");
}

#[test]
fn a_slice_of_edited_code_is_searched_without_symmetry_and_with_fewer_guesses_too() {
    let doubts = |name: &str, cluster: ClusterCheck| {
        let passed = [check(slices::named(name).unwrap(), &WATCH)];
        let mut review = Review::of_slices(&passed, None, None).unwrap();
        assert!(cluster.recheck(&[&passed[0]], &mut review).is_none());
        review.doubts
    };

    let limited = ClusterCheck::new().max_states(100);
    assert_eq!(doubts("election-two", limited.clone()), [""; 0]);
    assert_eq!(doubts("isolated-restart", ClusterCheck::new().edited(true)), [""; 0]);

    let [names, guesses] = &doubts("election-two", limited.edited(true))[..] else {
        panic!("both further searches stop at the limit");
    };
    assert!(names.starts_with("election-two: A reduction may hide"), "{names}");
    assert!(guesses.contains("The search with fewer guesses stopped"), "{guesses}");
}

#[test]
fn either_hash_shows_that_the_code_was_edited() {
    let mut record = Record::built_in();
    for result in &mut record.results.results {
        result.specification = SPECIFICATION.to_owned();
        result.model = MODEL.to_owned();
    }
    assert!(!record.is_of_other_code());

    let mut other = record.clone();
    other.results.results[0].specification.clear();
    assert!(other.is_of_other_code());
    record.results.results[0].model.clear();
    assert!(record.is_of_other_code());
}

#[test]
fn an_incomplete_search_says_how_deep_it_got() {
    for (line, says) in [
        ("node-crash", "no depth was checked completely"),
        ("node-crash --stateright", "Its longest run had"),
        ("actors-restart", "Its longest run had"),
    ] {
        let (code, report, text) = checked(&format!("{line} --time-limit 0"));
        assert!(code == 3 && report["passed"] == false && text.contains(says), "{line}: {text}");
    }
}

#[test]
fn an_option_or_a_name_without_effect_is_refused() {
    for (line, says) in [
        ("check --voters 2 --worker-timeout 5", "--worker-timeout has no effect"),
        ("check --quorum 2 --election-quorum 2 --commit-quorum 2", "--quorum: this has no effect"),
        ("check --voters 2 --claim VoteStable --only LogMatching", "--only has no effect"),
        ("check --voters 2 --claim VoteStable --only VoteStable,LogMatching", "--only has no"),
        ("check --voters 2 --actors --no-instant-writes", "--instant-writes: this has no effect"),
        ("explore --voters 2 --actors --no-late-votes", "--late-votes: this has no effect"),
        ("check single --deep", "--deep has no effect"),
        ("check single deep-isolated --deep --record nowhere.json", "name only those"),
        ("check deep-isolated --deep --record no/such/folder.json", "cannot write"),
        ("check lease-smallest single --claim LeaseExclusive", "is not checked in single"),
        ("check links/one-link --stateright", "--stateright has no effect"),
        ("check links/one-link --memory 1GiB", "--memory has no effect"),
        ("check links/one-link --export -", "--export has no effect"),
        ("explore --voters 2 --steps 0 --time-limit 5", "nothing is searched"),
        ("explore --mutant CountsOldVotes --threads 2", "apply to the search of your own cluster"),
        ("explore one-server --memory 1GiB", "leave out --memory"),
        ("explore --trace Cargo.toml --time-limit 5", "the settings and limits"),
        ("explore single --export - --allow-remote", "cannot be used with"),
        ("explore --trace tests/fixtures/violations/double-vote.trace --stateright", "has no page"),
        ("lab --site nowhere --allow-remote", "cannot be used with"),
        ("list --toml -v", "cannot be used with"),
        ("claims ElectionSafety --threads 2", "cannot be used with"),
        ("claims ElectionSafety --file other.md", "cannot be used with"),
        ("claims ElectionSafety --results nowhere.json", "nowhere.json does not exist"),
    ] {
        let text = refusal(&words(line));
        assert!(text.contains(says), "{line}: {text}");
    }
}

#[test]
fn the_same_options_are_accepted_where_they_have_an_effect() {
    for line in [
        "check --voters 2 --claim Refines --only Refines",
        "check --voters 2 --quorum 2 --commit-quorum 2",
        "check single links/one-link --stateright --memory 1GiB",
        "explore --voters 2 --quorum 1 --threads 1 --memory 1GiB --export -",
        "claims ElectionSafety --results results.json",
    ] {
        let output = quorate_model(&words(line));
        assert!(output.status.success(), "{line}: {output:?}");
    }
}

#[test]
fn an_unknown_scene_gets_the_list_of_scenes() {
    let text = refusal(&["lab", "nope"]);
    assert!(SCENES.iter().all(|scene| text.contains(scene.id)) && text.contains("audit"), "{text}");
}
