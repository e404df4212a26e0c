//! A pass says what was at stake, and advice keeps the question alive.

use std::panic::{AssertUnwindSafe, catch_unwind};

use quorate_checker::ClusterCheck;
use quorate_checker::search::breadth_first::Search;
use quorate_checker::slices::{self, custom::ClusterSettings};
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::stakes::is_at_stake;
use quorate_spec::property::Claim;
use quorate_spec::{Index, Node, NodeId, Rules};
use quorate_testbed::draws::Draws;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use serde_json::Value;

use crate::common::{checked, has_no_violation};

const UNSAFE_LEASE: &str = "--led --terms 1 --lease --lease-ticks 3";

fn strings(list: &Value) -> Vec<&str> {
    list.as_array().unwrap().iter().map(|it| it.as_str().unwrap()).collect()
}

/// The part of a report that says what happened.
fn review(report: &Value) -> &Value {
    report.get("cluster").unwrap_or(report)
}

/// The line with these flags in place of its own.
fn with(line: &str, flags: &str) -> String {
    let mut settings = ClusterSettings::parse(line).unwrap();
    for flag in flags.split("--").skip(1) {
        let (name, value) = flag.trim().split_once(' ').unwrap_or((flag.trim(), "true"));
        let (name, value) = name.strip_prefix("no-").map_or((name, value), |name| (name, "false"));
        settings.set(name, value).unwrap();
    }
    settings.arguments()
}

#[test]
fn an_unsafe_lease_without_an_election_gets_a_warning_in_every_mode() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("lease.toml");
    std::fs::write(&file, "led = true\nterms = 1\nlease-ticks = 3").unwrap();
    let modes = ["", "--actors", "--stateright", "--simulate --runs 5", "--max-steps 3"];
    let lines = modes.map(|mode| format!("{UNSAFE_LEASE} {mode}"));
    for line in lines.into_iter().chain([format!("--file {}", file.display())]) {
        let (code, report, text) = checked(&line);
        let said = "Warning: no election happened, so no lease met a rival leader. --terms 2 makes";
        assert!(code == 3 && text.contains(said) && text.contains("is too long"), "{line}: {text}");
        let review = review(&report);
        assert_eq!(review["warnings"][0]["flag"], "--terms 2", "{line}");
        assert!(strings(&review["not_at_stake"]).contains(&"LeaseExclusive"), "{line}");
        assert_eq!(strings(&review["happened"]), ["a lease"], "{line}");
        assert_eq!(checked(&format!("{line} --strict")).0, 12, "{line}");
    }
    let (_, report, text) = checked(UNSAFE_LEASE);
    let at_stake = strings(&report["cluster"]["at_stake"]).len();
    assert!(at_stake < 5 && text.contains(&format!("Checked: {at_stake} claims")), "{text}");
    assert!(text.contains("any reachable state Warning:"), "beside the verdict: {text}");
    assert_eq!(checked(&with(UNSAFE_LEASE, "--terms 2")).0, 12);
    assert_eq!(checked("--led --lease --strict").0, 0);
}

#[test]
fn the_flag_of_each_warning_makes_its_event_happen() {
    let apart = "--led --terms 1 --cut 0-1,0-2 --skip progress";
    for (line, says) in [
        ("--led --terms 1 --change 0,1,2,3 --cut 0-3", "the change of members never completed"),
        ("--voters 2 --terms 1 --cut 0-1 --skip progress", "no election happened"),
        ("--voters 1 --terms 3", "--terms 3 was not put to the test"),
        ("--voters 2 --led --lease", "no lease met a rival"),
        (&format!("{apart} --commands 1"), "no command was committed"),
        (&format!("{apart} --reads 1"), "no read was served"),
        (&format!("{apart} --transfers 1"), "no transfer of leadership completed"),
        (&format!("{apart} --late-messages 1"), "no message arrived late"),
        (
            "--voters 2 --terms 1 --no-appends --snapshots 1 --skip progress",
            "no server took a snapshot",
        ),
        ("--voters 1 --learners 1 --led --terms 1", "no learner got an entry"),
        ("--led --terms 1 --campaigns", "no operator asked for a campaign"),
        ("--led --terms 1 --no-pre-vote", "--no-pre-vote was not put to the test"),
        ("--voters 1 --terms 1 --pending-writes 2", "--pending-writes 2 was not put to the test"),
        ("--voters 1 --terms 1 --joiners 1", "no change names n1"),
        ("--voters 2 --terms 1 --no-late-votes", "--no-late-votes has no effect"),
        ("--led --terms 1 --only ElectionSafety", "nothing here put ElectionSafety at stake"),
        ("--led --terms 1", "no election happened"),
        ("--terms 1 --flaky 2", "no flaky server campaigned"),
    ] {
        let (code, report, text) = checked(line);
        let warnings = report["cluster"]["warnings"].as_array().expect(&text);
        let warning = warnings.iter().find(|it| it["text"].as_str().unwrap().contains(says));
        let flags =
            warning.and_then(|it| it["flag"].as_str()).unwrap_or_else(|| panic!("{line}: {text}"));
        let (next, _, text) = checked(&with(line, flags));
        assert!(code == 3 && !text.contains(says), "{line} with {flags}: {text}");
        assert_eq!(
            next,
            if text.contains("No pass:") { 3 } else { 0 },
            "{line} with {flags}: {text}"
        );
    }
}

#[test]
fn a_claim_that_fails_on_purpose_was_at_stake() {
    let (code, report, text) = checked("lease-drift-e3-d1-past");
    assert_eq!((code, strings(&report["at_stake"])), (0, vec!["LeaseExclusive"]), "{text}");
}

#[test]
fn the_margin_of_a_lease_is_called_kept_only_under_the_sound_rules() {
    for (flags, is_kept) in [("", true), ("--mutant LeaseOneTickLonger", false)] {
        let (_, _, text) = checked(&format!("lease-smallest {flags}"));
        assert_eq!(text.contains("≤ 3 kept"), is_kept, "{text}");
    }
}

#[test]
fn a_bound_or_a_short_simulation_says_what_it_has_not_reached() {
    for (limit, flag) in
        [("--max-steps 2", "--max-steps"), ("--simulate --runs 1 --max-steps 2", "--runs")]
    {
        let (code, report, _) = checked(&format!("--voters 3 {limit}"));
        assert_eq!(
            (code, &report["cluster"]["warnings"][0]["flag"]),
            (3, &flag.into()),
            "{report}"
        );
        assert!(strings(&report["cluster"]["happened"]).is_empty(), "{report}");
    }
}

#[test]
fn a_pass_with_a_cut_says_which_disruption_it_leaves_open() {
    for (line, says) in [
        ("--led --cut 0-2,1-2 --no-pre-vote", "the cut never heals. --cutting heals asks"),
        ("--led --cut 2:0", "says nothing about a server that disturbs a working leader"),
    ] {
        let (code, _, text) = checked(line);
        assert!(code == 0 && text.contains(says), "{line}: {text}");
    }
}

#[test]
fn a_lost_disk_says_that_its_server_never_returns() {
    let (code, _, text) = checked("--wipe 1 --led --terms 1");
    assert!(
        code == 0
            && text.contains("n1 never returns")
            && text.contains("--mutant AnswersForTheLost"),
        "{text}"
    );
}

#[test]
fn a_mutant_that_changed_nothing_names_a_slice_that_catches_it() {
    for line in ["--voters 2", "--voters 2 --actors", "--voters 2 --simulate --runs 5", "single"] {
        let line = format!("{line} --mutant CountsOldVotes");
        let (code, report, text) = checked(&line);
        assert!(
            code == 3
                && text.contains("never made a difference")
                && text.contains("election-async"),
            "{text}"
        );
        assert_eq!(review(&report)["rule_made_a_difference"], false, "{line}");
        assert_eq!(checked(&format!("{line} --strict")).0, 12, "{line}");
    }
}

/// The oracle is a second search under the sound rules.
#[test]
fn in_seeded_clusters_every_pass_of_a_mutant_without_new_states_says_so() {
    let (mut draws, mut told) = (Draws(54), [0; 2]);
    for mutation in Mutation::ALL.iter().cycle().take(300) {
        let starts = [
            "--voters 1 --terms 2",
            "--voters 2 --terms 1",
            "--voters 2 --led --terms 1",
            "--led --terms 1",
        ];
        let extras = [
            "",
            "--crashes 1",
            "--commands 1",
            "--reads 1",
            "--lease",
            "--snapshots 1",
            "--change 0+3",
        ];
        // With a single claim, a mutant can make a difference and still pass.
        let claims = ["", "--only CommitBound"];
        let mut pick = |all: &[&'static str]| all[draws.below(all.len() as u64) as usize];
        // Which votes can be forgotten depends on the rules, even on those that never apply.
        let line =
            format!("{} {} {} --no-forget-votes", pick(&starts), pick(&extras), pick(&claims));
        let settings = ClusterSettings::parse(&line).unwrap();
        // Some mutants have no end of states.
        let check = ClusterCheck::of(settings.clone(), Some(*mutation))
            .trust_guesses()
            .threads(1)
            .max_states(10_000);
        let Some(outcome) = check.run().ok().filter(|it| it.holds()) else { continue };
        // With reads and without that reduction, the sound rules have no end of states either.
        let search = Search { limit: outcome.states() as usize + 1, ..Search::default() };
        let sound = search.run(&SliceModel::new(settings.slice().unwrap(), Guards::sound()));
        let is_idle = sound.unique as u64 == outcome.states();
        let says = outcome.warnings().iter().any(|it| it.contains("never made a difference"));
        assert_eq!(says, is_idle, "{mutation:?} {outcome}");
        told[usize::from(says)] += 1;
    }
    println!("{} passes with a difference, {} without", told[0], told[1]);
    assert!(told[0] >= 3 && told[1] >= 150, "{told:?}");
}

#[test]
fn the_library_asserts_that_nothing_was_asked_in_vain() {
    struct Impatient;
    impl Rules for Impatient {
        fn own_match(&self, _durable: Index, last: Index) -> Index {
            last
        }
    }
    let small = || ClusterCheck::new().voters(2).terms(1);
    small().run().unwrap().assert_no_warning();
    small().only([]).invariant("anything", |_| true).run().unwrap().assert_no_warning();
    let idle = small().led().rules(Impatient).run().unwrap();
    assert!(
        idle.warnings().iter().any(|it| it.contains("your rules never made a difference")),
        "{idle}"
    );
    for outcome in [small().lease().run().unwrap(), small().max_states(1).run().unwrap()] {
        outcome.assert_no_violation();
        assert!(
            catch_unwind(AssertUnwindSafe(|| outcome.assert_no_warning())).is_err(),
            "{outcome}"
        );
    }
}

#[test]
fn advice_keeps_an_unsafe_cluster_unsafe_and_every_feature_in_it() {
    for line in ["--voters 5 --led --lease --lease-ticks 3", "--voters 6 --quorum 3 --terms 3"] {
        let (code, report, text) = checked(&format!("{line} --max-states 100"));
        let advice = report["cluster"]["advice"].as_array().unwrap();
        assert!(code == 3 && !text.contains("one-server"), "{text}");
        for flag in advice.iter().map(|it| it["flag"].as_str().unwrap()) {
            assert_eq!(checked(&with(line, flag)).0, 12, "{flag}");
        }
    }
    let (_, report, text) = checked("--voters 4 --led --commands 2 --reads 1 --max-states 500");
    let flags = report["cluster"]["advice"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["flag"].as_str().unwrap());
    let flags = Vec::from_iter(flags);
    assert!(
        !flags.is_empty() && flags.iter().all(|it| ["--voters 3", "--commands 1"].contains(it)),
        "{text}"
    );
}

#[test]
fn advice_names_the_check_that_has_the_answer_and_the_near_end() {
    let (_, _, text) = checked("--voters 5 --terms 1 --crashes 1 --skip progress --time-limit 0");
    assert!(
        text.contains("The slice deep-five-crash contains") && text.contains("check one-server"),
        "{text}"
    );
    let (_, _, text) = checked("--voters 5 --terms 2 --crashes 1 --skip progress --time-limit 0");
    assert!(!text.contains("The slice"), "{text}");
    let states = checked("--led --lease").1["cluster"]["states"].as_u64().unwrap();
    for (share, is_near) in [(5, false), (95, true)] {
        let (code, _, text) =
            checked(&format!("--led --lease --max-states {}", states * share / 100));
        assert_eq!((code, text.contains("would probably suffice")), (3, is_near), "{text}");
    }
}

#[test]
fn a_returning_server_deposes_the_leader_only_without_pre_vote() {
    let line = "--led --cut 0:2 --cutting heals";
    let (code, report, _) = checked(line);
    assert!(code == 0 && strings(&report["cluster"]["at_stake"]).contains(&"NonDisruption"));
    for mode in ["", "--simulate --runs 50"] {
        let (code, report, _) = checked(&format!("{line} --no-pre-vote {mode}"));
        assert_eq!((code, &report["cluster"]["violated"]), (12, &"NonDisruption".into()));
    }
    let (code, _, text) = checked(&format!("{line} --no-pre-vote --skip NonDisruption"));
    assert!(code == 0 && text.contains("--flaky"), "{text}");
}

#[test]
fn no_claim_fails_where_its_sentence_is_true() {
    let apart = "--voters 2 --terms 1 --cut 0-1";
    for line in [
        "--led --terms 1 --change 0,1 --mutant ChangesInOneStep --only CommittedIsDurable,QuorumLog",
        "--voters 2 --election-quorum 2 --commit-quorum 1 --only CommittedIsDurable,QuorumLog",
        &format!(
            "{apart} --reads 1 --snapshots 1 --transfers 1 --only SnapshotProgress,TransferProgress"
        ),
    ] {
        let (code, _, text) = checked(line);
        assert!(has_no_violation(code, &text), "{line}: {text}");
    }
}

#[test]
fn a_leader_is_incomplete_also_if_an_earlier_one_commits_after_its_election() {
    let model = SliceModel::new(
        slices::named("--led --commands 2 --commit-quorum 1").unwrap(),
        Guards::sound(),
    );
    let mut state = model.plain_initial();
    for words in [
        "n1's promise ends",
        "n2's promise ends",
        "n1's election timeout",
        "n1 sends its request to n2",
        "n1 sends its request to n2",
        // n1 has committed another entry at this index, but has none at the next.
        "a client proposes a command to n0",
        "a client proposes a command to n0",
    ] {
        assert!(model.holds(&state, Claim::LeaderCompleteness), "before {words}");
        let steps = model.plain_steps(&state).into_iter();
        let told = steps.filter(|(action, _)| action.to_string().starts_with(words));
        let progress = |node: &Node| (node.current_term(), node.is_leader());
        state = told.max_by_key(|(_, it)| progress(&it.server(NodeId(1)).node)).expect(words).1;
    }
    assert!(state.server(NodeId(1)).node.is_leader());
    assert!(!model.holds(&state, Claim::LeaderCompleteness));
}

#[test]
fn a_change_of_one_voter_does_not_put_quorum_intersection_at_stake() {
    let counts =
        |name| is_at_stake(Claim::QuorumIntersection, &slices::named(name).unwrap(), |_| true);
    assert_eq!(["node-grow", "node-shrink", "overlap"].map(counts), [false, true, false]);
}

#[test]
fn each_row_of_the_list_stands_alone() {
    let patterns = quorate_checker::links::pattern::PATTERNS.iter().map(|it| it.about);
    for about in slices::all().iter().map(|it| it.about).chain(patterns) {
        assert!(!about.starts_with("the same"), "{about}");
    }
    for claim in Claim::ALL {
        assert!(
            !quorate_model::ledger::proved::sentence(claim).contains("covers the same"),
            "{claim}"
        );
    }
}

/// Each row of the table at the top of the page has a safe and an unsafe command.
#[test]
fn the_first_questions_of_the_manual_have_their_answers() {
    let page = include_str!("../../docs/check/your-cluster.md");
    let rows =
        page.lines().filter(|line| line.starts_with('|') && line.matches("`check ").count() == 2);
    let commands = |row: &'static str| {
        Vec::from_iter(row.split('`').filter_map(|it| it.strip_prefix("check ")))
    };
    let mut count = 0;
    for (row, both) in rows.map(|row| (row, commands(row))) {
        match slices::named(both[0]).filter(|slice| slice.deep) {
            Some(slice) => {
                let recorded = quorate_model::ledger::results::Record::built_in().deep;
                assert_eq!(recorded.of(slice.name).unwrap().verdict, "EXHAUSTED");
            }
            None => {
                let (code, _, text) = checked(&format!("{} --strict", both[0]));
                assert!(code == 0 && text.contains("EXHAUSTED"), "{}: {text}", both[0]);
            }
        }
        let (code, _, text) = checked(both[1]);
        let claim = row.rsplit('|').nth(1).unwrap().split(':').next().unwrap().trim();
        assert!(code == 12 && text.contains(&format!("{claim} is false")), "{}: {text}", both[1]);
        count += 1;
    }
    assert_eq!(count, 5);
}

#[test]
fn a_transfer_that_cut_links_prevent_is_no_violation() {
    for cluster in [
        // The old leader is cut off during its transfer.
        "--cut 0-1,0-2",
        "--wipe 0",
        // The target reaches no quorum.
        "--voters 4 --terms 1 --cut 1-2,1-3",
        // The target n1 reaches the new voter, and completes its own removal.
        "--voters 2 --terms 1 --change 2 --cut 0-2",
        // The target hears of a later term, which the leader does not.
        "--cut 0-2 --no-pre-vote",
    ] {
        let (code, _, text) =
            checked(&format!("--led --transfers 1 --only TransferProgress {cluster}"));
        assert!(has_no_violation(code, &text) && text.contains("EXHAUSTED"), "{cluster}: {text}");
    }
}

#[test]
fn a_lack_of_progress_is_explained_by_its_own_cause() {
    let transfer = "--transfers 1 --only TransferProgress --no-node-settings";
    let promotion = "--learners 1 --change 0,1,2,3";
    let overtaken = format!("{promotion} --mutant LearnerOvertakesVoters");
    for (what, fault, cause) in [
        (transfer, "--cut 1-2 --mutant HandsOverTooEarly", "does not make n1 the leader"),
        (transfer, "--cut 1-2 --mutant ProposesWhileTransferring", "accepts a command during"),
        (transfer, "--cut 0-2 --mutant TransferStarvesTarget", "steps down if n1 misses"),
        (
            transfer,
            "--cut 0-1,0-2 --no-check-quorum --mutant NeverGivesUpTransfer",
            "n0's transfer to",
        ),
        (promotion, "--wipe 3", "links cut: all of n3 If"),
        (transfer, "--cut 1:2 --mutant HandsOverTooEarly", "links cut: n1↛n2 If"),
        (promotion, "--wipe 3", "waits for the new voter n3, which it cannot reach"),
        (&overtaken, "--only CommitProgress", "stalls, commits stop"),
        (
            &overtaken,
            "--only NoDeadlock --wipe 1 --no-check-quorum",
            "log of n3 is more up to date",
        ),
    ] {
        let (code, _, text) = checked(&format!("--led {what} {fault}"));
        let text = Vec::from_iter(text.split_whitespace()).join(" ");
        assert!(code == 12 && text.contains(cause), "{fault}: {text}");
    }
}
