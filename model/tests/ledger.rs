//! CLAIMS.md is up to date, and its links work. `claims NAME` explains a claim.

#![allow(missing_docs)]

use std::path::Path;
use std::sync::LazyLock;

use quorate_checker::search::check::{CheckOptions, SliceResult, check};
use quorate_checker::slices;
use quorate_model::ledger;
use quorate_model::ledger::results::{Record, RecordedResult, ResultFile, SPECIFICATION};
use quorate_spec::property::Claim;

fn run(name: &str) -> SliceResult {
    let slice = slices::named(name).expect("the slice exists");
    let watch = CheckOptions { threads: 2, time_limit: None, stateright: false, progress: &|_| {} };
    check(slice, &watch)
}

/// The explanation of a claim, with a line for each title.
fn explained(claim: Claim, results: &ResultFile, deep: &ResultFile) -> String {
    let rows = ledger::rows(claim, &Record { results: results.clone(), deep: deep.clone() });
    rows.iter().map(|[title, text]| format!("{title}: {text}\n")).collect()
}

fn plain(claim: Claim) -> String {
    explained(claim, &Record::built_in().results, &ResultFile::default())
}

fn page() -> String {
    static PAGE: LazyLock<String> = LazyLock::new(|| ledger::page(&Record::built_in()));
    PAGE.clone()
}

fn commands(claim: Claim) -> Vec<String> {
    ledger::commands(claim, &Record::built_in())
}

/// `claims --check` is too slow for every change. So a change of the specification, of a slice or of its
/// claims must come with new results.
#[test]
fn the_recorded_results_belong_to_this_specification_and_catalogue() {
    let again = "`just record` records the results again";
    let (results, slices) = (Record::built_in().results, slices::regular());
    assert_eq!(results.results.len(), slices.len(), "{again}");
    for slice in slices {
        let found = results.of(slice.name).filter(|found| found.is_of(&slice));
        let found =
            found.unwrap_or_else(|| panic!("{} has no present result: {again}", slice.name));
        let claims: Vec<String> = slice.claims.iter().map(|claim| claim.to_string()).collect();
        assert_eq!((Some(found.unique), &found.claims), (slice.pinned, &claims), "{again}");
    }
}

#[test]
fn a_claim_counts_only_the_slices_in_which_it_is_at_stake() {
    let counts = |claim, slice| {
        let text = plain(claim);
        let holds = text.lines().find(|line| line.starts_with("holds in: ")).expect("a line");
        assert!(slices::named(slice).expect("the slice exists").claims.contains(claim));
        holds.split([' ', ',']).any(|name| name == slice)
    };
    // No election, and no change of members.
    assert!(!counts(Claim::ElectionSafety, "node-pipeline"));
    assert!(!counts(Claim::QuorumIntersection, "election-async"));
    assert!(counts(Claim::ElectionSafety, "actors") && counts(Claim::QuorumIntersection, "actors"));
}

/// `everything` compares the results themselves. This test finds an outdated text within a second.
#[test]
fn the_claims_page_is_up_to_date() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let kept = std::fs::read_to_string(root.join("CLAIMS.md")).expect("CLAIMS.md exists");
    let difference = ledger::first_difference(&kept, &page());
    assert_eq!(difference, None, "`quorate-model claims --page` writes CLAIMS.md again");
}

#[test]
fn the_claims_page_has_a_row_for_each_claim() {
    let text = page();
    let (_, table) = text.split_once("## All claims").expect("it is a heading");
    let rows = |claim: &Claim| table.matches(&format!("| [{claim}](")).count();
    assert!(Claim::ALL.iter().all(|claim| rows(claim) == 1), "each claim has a row");
}

#[test]
fn every_link_of_the_claims_page_leads_to_a_file() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let text = page();
    let links: Vec<&str> =
        text.split("](").skip(1).filter_map(|rest| rest.split(')').next()).collect();
    assert!(links.len() > Claim::ALL.len(), "each claim has its own: {}", links.len());
    for link in links {
        let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
        let file = root.join(if file.is_empty() { "CLAIMS.md" } else { file });
        assert!(file.is_file(), "the target of {link} does not exist");
        let target = std::fs::read_to_string(file).expect("the file is UTF-8");
        let headings = target
            .lines()
            .filter_map(|line| line.strip_prefix("## ").or(line.strip_prefix("### ")));
        let mut anchors = headings.map(|it| it.to_lowercase().replace(',', "").replace(' ', "-"));
        assert!(anchor.is_empty() || anchors.any(|it| it == anchor), "{link} names no heading");
    }
}

/// A reader of the page must not take old results for present ones.
#[test]
fn the_claims_page_counts_results_of_an_older_specification() {
    let deep = Path::new(env!("CARGO_MANIFEST_DIR")).join("deep.json");
    let deep = ResultFile::load(&deep).expect("it is a record").results;
    let fresh = deep.iter().filter(|found| found.specification == SPECIFICATION).count();
    let (text, old) = (page(), deep.len() - fresh);
    let all = slices::larger().len();
    let checked = if fresh == all { format!("All {all}") } else { format!("{fresh} of the {all}") };
    assert!(text.contains(&format!("\n{checked} deep slices were checked ")), "{fresh} are fresh");
    let mut record = Record::built_in();
    record.deep.results.retain(|found| found.specification == SPECIFICATION);
    let rest = record.deep.results.pop().map_or(0, |_| fresh - 1);
    assert!(
        ledger::page(&record).contains(&format!("\n{rest} of the {all} deep slices were checked "))
    );
    let says = format!("**{old} results are of an older specification**");
    assert_eq!(text.contains(&says), old > 0, "{old} are old");
}

#[test]
fn the_first_difference_between_two_pages_is_found() {
    let find = ledger::first_difference;
    assert_eq!(find("a\nb", "a\nb"), None);
    assert_eq!(find("a\nb", "a\nc"), Some((2, "b".to_owned(), "c".to_owned())));
    assert_eq!(find("a", "a\nc"), Some((2, "(end of file)".to_owned(), "c".to_owned())));
}

#[test]
fn a_larger_slice_counts_only_if_the_claim_was_at_stake() {
    let (mut record, claim) = (Record::built_in(), Claim::LogMatching);
    let lists = |record: &Record| {
        ledger::rows(claim, record)
            .iter()
            .any(|[title, text]| title == "deep slices" && text.contains("Holds"))
    };
    assert!(lists(&record));
    record.deep.results.iter_mut().for_each(|it| it.witnesses.clear());
    assert!(!lists(&record));
}

#[test]
fn an_explained_claim_names_its_slices_mutants_and_commands() {
    let disruption = plain(Claim::NonDisruption);
    let fails = disruption.lines().find(|line| line.starts_with("fails in: ")).expect("a line");
    assert!(fails.contains("isolated-naive") && !fails.contains("isolated,"), "{fails}");
    assert!(disruption.contains("on purpose"), "{disruption}");
    let safety = plain(Claim::ElectionSafety);
    for part in ["spec/src/transition/request_vote.rs", "node-terms", "CountsOldVotes", "PULL-1"] {
        assert!(safety.contains(part), "{part}: {safety}");
    }
    assert!(!safety.contains("isolated-naive"), "no rival can appear there: {safety}");
    assert!(disruption.contains("not with: membership changes"), "{disruption}");
    assert!(disruption.contains("node-rejoin"), "{disruption}");
    // A mutant dies in the first slice. No mutant breaks the second claim, so a small slice is named.
    let [check, explore] = &commands(Claim::VoteOncePerTerm)[..] else {
        panic!("the claim has two commands")
    };
    assert!(check.starts_with("check ") && check.contains("election-async"), "{check}");
    assert_eq!(explore, "explore --mutant VotesForEveryone");
    let [check] = &commands(Claim::LeaderAppendOnly)[..] else {
        panic!("the claim has one command")
    };
    assert!(slices::named(check.strip_prefix("check ").expect("a check")).is_some(), "{check}");
    assert_eq!(commands(Claim::StableLeader), ["check links"]);
    assert_eq!(
        commands(Claim::CopyCommitted),
        ["check one-server-added one-server-random-added one-server-random-failover"]
    );
}

/// Only mutants and cut links refute the claims of progress.
#[test]
fn only_claims_with_a_hand_made_counterexample_mention_one() {
    let promises = |claim| plain(claim).contains("A constructed case");
    assert!(promises(Claim::LeaderAppendOnly) && promises(Claim::CommitRule));
    for claim in [Claim::StableLeader, Claim::ElectionProgress, Claim::NoDeadlock] {
        assert!(!promises(claim), "{claim}");
    }
    assert!(plain(Claim::StableLeader).contains("model/tests/links.rs"));
}

#[test]
fn an_explained_claim_lists_the_witnesses_that_were_reached() {
    let nothing = ResultFile::default();
    assert!(
        explained(Claim::ReadProgress, &nothing, &nothing).contains("reached: Not recorded yet")
    );
    // Any run will do for the other slices: only their names matter here.
    let found = RecordedResult::of(&run("election-two"));
    assert!(found.witnesses.contains(&"LeaderCommits".to_owned()), "{:?}", found.witnesses);
    let mut results = ResultFile::default();
    for slice in slices::all() {
        results.take(RecordedResult { slice: slice.name.to_owned(), unique: 1, ..found.clone() });
    }
    let text = explained(Claim::ReadProgress, &results, &ResultFile::default());
    let reached = text.lines().find(|line| line.starts_with("reached: ")).expect("a line");
    let (seen, missing) = reached.split_once("; not ").expect("some witnesses are missing");
    assert!(seen.contains("LeaderCommits") && missing.contains("JointCommitted"), "{reached}");
}

/// Another run must find the same, but may take another time on another day.
#[test]
fn a_record_is_outdated_only_if_a_result_differs() {
    let found = RecordedResult::of(&run("election-two"));
    let record = |found: &RecordedResult| {
        let mut record = ResultFile::default();
        record.take(found.clone());
        record
    };
    let kept = record(&found);
    let later = RecordedResult { seconds: 9.0, date: "later".to_owned(), ..found.clone() };
    assert_eq!(kept.outdated(&record(&later)), None);
    let other = record(&RecordedResult { unique: found.unique + 1, ..found.clone() });
    assert_eq!(kept.outdated(&other), Some("election-two"));
    let of_another_model = RecordedResult { model: String::new(), ..found.clone() };
    assert_eq!(record(&of_another_model).outdated(&kept), Some("election-two"));
    assert_eq!(ResultFile::default().outdated(&kept), Some("election-two"));
}

/// A recorded result of another specification is marked as older.
#[test]
fn a_result_of_an_older_specification_is_marked() {
    let mut run = run("election-two");
    run.slice = slices::named("deep-pre-vote").expect("the slice exists");
    let found = RecordedResult::of(&run);
    assert!(found.is_of(&run.slice));
    let row_of = |found: &RecordedResult| {
        let mut deep = ResultFile::default();
        deep.take(found.clone());
        let text = explained(Claim::ElectionSafety, &ResultFile::default(), &deep);
        let row = text.lines().find(|line| line.contains("deep-pre-vote")).expect("a row");
        row.to_owned()
    };
    assert!(row_of(&found).ends_with("Holds in deep-pre-vote."), "{}", row_of(&found));
    let older = RecordedResult { specification: "0123456789ab".to_owned(), ..found.clone() };
    let is_older = row_of(&older).contains(
        "Holds before the specification last changed, and was not run since, in deep-pre-vote",
    );
    assert!(!older.is_of(&run.slice) && is_older, "{}", row_of(&older));
    let other = RecordedResult { bounds: "3 voters".to_owned(), ..found.clone() };
    assert!(!other.is_of(&run.slice) && row_of(&other).contains("under other bounds"));
    // Results of slices that no longer exist are dropped.
    let mut deep = ResultFile::default();
    deep.take(RecordedResult { slice: "no-more".to_owned(), ..found });
    assert_eq!(deep, ResultFile::default());
}

/// The ledger names existing files for every claim, so that readers find the code.
#[test]
fn the_source_files_that_a_claim_names_exist() {
    let spec = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../spec/src");
    for claim in Claim::ALL {
        let files = claim.entry().constrains;
        assert!(!files.is_empty());
        files.iter().for_each(|file| assert!(spec.join(format!("{file}.rs")).is_file(), "{file}"));
    }
}

#[test]
fn the_bounds_of_a_slice_name_every_limit_and_reduction() {
    let bounds = |name| slices::named(name).expect("the slice exists").bounds();
    let election = bounds("election");
    for part in ["ASYNC", "naive election", "1 crash, ≤ 1 write pending", "no AppendEntries"] {
        assert!(election.contains(part), "{election}");
    }
    let reduced = "writes at once, canonical names, dead messages dropped, spent votes forgotten";
    assert!(bounds("check-quorum").contains("pre-vote + promise + check-quorum"));
    assert!(bounds("check-quorum").ends_with(reduced), "{}", bounds("check-quorum"));
    assert!(bounds("step-down").contains("naive election + check-quorum"));
    assert!(bounds("flaky-two-of-five").contains("n0 leads term 1, timers run at n3 and n4 alone"));
    assert!(bounds("operator").contains("no timer runs, an operator asks n1 and n2 to campaign"));
    assert!(bounds("isolated-restart").contains("n0 leads term 1 and does not crash"));
    assert!(bounds("replication-stepwise").contains("≤ 1 entry a request, heartbeats beside"));
}

#[test]
fn the_claims_about_progress_name_the_function_that_judges_them() {
    let text = plain(Claim::NoDeadlock);
    assert!(text.contains("SliceModel::progress"), "{text}");
}

#[test]
fn a_dash_writes_the_claims_page_to_standard_output() {
    let line = "claims --page --file - --results results.json --deep deep.json";
    let output = crate::common::quorate_model(&Vec::from_iter(line.split(' ')));
    assert_eq!(String::from_utf8(output.stdout).unwrap(), page());
}
