//! Every guard has a mutant, and a counterexample reads well. `everything` checks that each mutant
//! is caught.

#![allow(missing_docs)]

use std::collections::BTreeSet;

use quorate_checker::search::check::kill;
use quorate_checker::search::narrate;
use quorate_checker::search::shortest::shortest;
use quorate_checker::slices;
use quorate_checker::state_space::model::SliceModel;
use quorate_spec::property::Claim;
use quorate_testbed::rules::exempt::EXEMPT;
use quorate_testbed::rules::guards::{Guard, Guards};
use quorate_testbed::rules::mutants::Mutation;

#[test]
fn every_guard_has_a_mutant() {
    let broken: BTreeSet<Guard> = Mutation::ALL.iter().map(|mutation| mutation.guard()).collect();
    for guard in Guard::ALL {
        assert!(broken.contains(guard), "no mutant breaks {}", guard.name());
    }
}

/// Bug F19: the mutant for F18, which fails with three servers, also fails in a cluster of one.
#[test]
fn a_stale_read_in_a_cluster_of_one_is_found() {
    let slice = slices::named("reads-single").expect("the slice exists");
    let found =
        |guards| shortest(&SliceModel::new(slice, guards), Claim::LinearizableRead, 1_000).1;
    let trace = found(Guards::broken(Mutation::ReadsBeforeOwnCommit));
    assert!(
        trace.is_some_and(|trace| trace.steps.len() > 2),
        "the trace has a commit, a crash and a read"
    );
    assert!(found(Guards::sound()).is_none());
}

#[test]
fn a_trace_reads_as_sentences() {
    let killed = kill(Mutation::VotesForEveryone);
    let (slice, trace) = (killed.slice.expect("killed"), killed.trace.expect("killed"));
    let model = SliceModel::new(slice, Guards::broken(Mutation::VotesForEveryone));
    let text = narrate::trace(&model, &trace, Mutation::VotesForEveryone.killer());
    assert!(text.contains("grants its vote to"), "{text}");
    assert!(text.contains("becomes a candidate and votes for itself in term 1"), "{text}");
}

/// The codes of bugs in a text. Each code is a letter from A to I and a number.
fn codes(text: &str) -> BTreeSet<String> {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '#');
    let is_code = |word: &&str| {
        let number = word.strip_prefix(|c: char| c.is_ascii_uppercase() && c <= 'I');
        number.is_some_and(|n| matches!(n.len(), 1 | 2) && n.bytes().all(|b| b.is_ascii_digit()))
    };
    words.filter(is_code).map(str::to_owned).collect()
}

/// A reader who looks up a bug finds its mutant, or the reason why it has none.
#[test]
fn every_bug_has_either_a_mutant_or_a_reason_for_none() {
    let tables = include_str!("../../docs/audit/known-bugs.md");
    let rows = tables.lines().filter_map(|line| line.strip_prefix("| ")?.split(" |").next());
    let marked: BTreeSet<String> =
        rows.clone().filter(|row| row.ends_with('†')).flat_map(codes).collect();
    let listed: BTreeSet<String> = rows.flat_map(codes).collect();
    let mutants: BTreeSet<String> =
        Mutation::ALL.iter().flat_map(|mutant| codes(mutant.bugs())).collect();
    let exempt: Vec<String> =
        EXEMPT.iter().flat_map(|(bugs, _)| bugs.iter().map(|bug| (*bug).to_owned())).collect();
    let reasons: BTreeSet<String> = exempt.iter().cloned().collect();
    assert_eq!(exempt.len(), reasons.len(), "a bug is listed twice");
    assert_eq!(mutants.intersection(&reasons).collect::<Vec<_>>(), [""; 0]);
    assert_eq!(&mutants | &reasons, listed);
    assert_eq!(marked, reasons, "the page marks the bugs without a mutant");
}

/// A mutant cites a known bug with a source of that very bug, or else a rule or the thesis.
#[test]
fn every_source_of_a_mutant_belongs_to_its_bug() {
    let tables = concat!(
        include_str!("../../spec/README.md"),
        include_str!("../../docs/audit/known-bugs.md")
    );
    let row = |code: &str| tables.lines().find(|line| line.starts_with(&format!("| {code} |")));
    for mutant in Mutation::ALL {
        let mut bug = None;
        for citation in mutant.bugs().split(", ") {
            let words: Vec<&str> = citation.split(' ').collect();
            let holds = match words[..] {
                ["thesis", ..] => true,
                ["rule", code] => row(code).is_some(),
                [first, .., last] | [first @ last] => {
                    bug = codes(first).pop_first().or(bug);
                    let sources =
                        bug.as_deref().and_then(row).and_then(|it| it.rsplit(" | ").next());
                    sources.is_some_and(|sources| sources.contains(last))
                }
                [] => false,
            };
            assert!(holds, "{} cites {citation}", mutant.name());
        }
    }
}
