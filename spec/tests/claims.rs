//! Tests of the claims themselves: each names a function that exists, and each function can fail.
#![allow(clippy::unwrap_used, missing_docs)]

use std::collections::BTreeSet;
use std::path::Path;

use crate::common::dice::{Dice, check};
use crate::common::{Setup, entries, entry, n, voters};
use quickcheck::{Arbitrary, Gen};
use quorate_spec::property::cluster::{
    election_and_commit_quorums_intersect, log_matching, quorum_intersection, quorums_intersect,
};
use quorate_spec::property::history::{Event, History, events};
use quorate_spec::property::release::vote_once_per_term;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{Configuration, EntryId, Index, Input, Log, NodeId, Rules, Sound, Term};

/// An auditor follows the links in `CLAIMS.md` to the code.
#[test]
fn the_ledger_names_functions_that_exist() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap();
    for entry in Claim::ALL.map(Claim::entry) {
        for function in entry.function.split(", ") {
            // A function in another file has its module in front.
            let module =
                function.split("::").next().filter(|it| it.starts_with(char::is_lowercase));
            let module = module.filter(|_| function.contains("::"));
            let file = module.map(|module| format!("spec/src/property/{module}.rs"));
            let file = file.unwrap_or_else(|| entry.file.to_owned());
            let text = std::fs::read_to_string(root.join(&file)).unwrap();
            let name = function.rsplit("::").next().unwrap();
            let there =
                text.contains(&format!("fn {name}(")) || text.contains(&format!("fn {name}<"));
            assert!(there, "{}: no {name} in {file}", entry.claim);
        }
        assert!(entry.sentence.ends_with('.') && entry.thesis.starts_with('§'), "{}", entry.claim);
    }
    let names: BTreeSet<_> = Claim::ALL.map(Claim::name).into();
    assert_eq!(names.len(), Claim::ALL.len());
    assert!(Claim::ALL.is_sorted());
}

/// The codes of rules and bugs in a text: one letter and a number, such as L7.
fn codes(text: &str) -> BTreeSet<String> {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '_' && c != '#');
    let is_code = |word: &&str| {
        let (letter, number) = word.split_at(word.chars().next().map_or(0, char::len_utf8));
        let numbered = matches!(number.len(), 1..=2) && number.bytes().all(|b| b.is_ascii_digit());
        numbered && letter.len() == 1 && "ABCDEFGHIJLPRS".contains(letter)
    };
    words.filter(is_code).map(str::to_owned).collect()
}

/// The text of every source file below this folder.
fn code_below(folder: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let text = |path: std::path::PathBuf| match path.extension() {
        _ if path.is_dir() => code_below(&path),
        Some(extension) if extension == "rs" => vec![std::fs::read_to_string(&path).unwrap()],
        Some(_) | None => Vec::new(),
    };
    entries.flat_map(text).collect()
}

/// A reader finds every code of a comment in the README or among the known bugs, and neither lists an
/// unused code.
#[test]
fn the_readme_explains_every_rule_and_bug_that_a_comment_cites() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap();
    let folders =
        ["spec/src", "spec/tests", "model/src", "model/lab/src", "model/testbed/src", "impl/src"];
    let code = folders.into_iter().flat_map(|folder| code_below(&root.join(folder)));
    let cited: BTreeSet<String> = code.flat_map(|text| codes(&text)).collect();
    let readme = std::fs::read_to_string(root.join("spec/README.md")).unwrap();
    let (_, tables) = readme.split_once("## Rules cited").expect("the section is there");
    let bugs = std::fs::read_to_string(root.join("docs/audit/known-bugs.md")).unwrap();
    let lines = tables.lines().chain(bugs.lines());
    let rows = lines.filter_map(|line| line.strip_prefix("| ")?.split(" |").next());
    let listed: BTreeSet<String> = rows.flat_map(codes).collect();
    assert_eq!(cited, listed);
}

/// Compares `ClaimSet` with a `BTreeSet` of claims.
#[test]
fn prop_a_claim_set_behaves_like_a_standard_set() {
    fn law(seed: u64) {
        let mut dice = Dice(seed);
        let mut some = || -> BTreeSet<Claim> {
            let one_in = dice.pick(&[2, 3, 30]); // With 30 the set is often empty.
            Claim::ALL.into_iter().filter(|_| dice.one_in(one_in)).collect()
        };
        let (a, b) = (some(), some());
        let of = |set: &BTreeSet<Claim>| ClaimSet::of(&set.iter().copied().collect::<Vec<_>>());
        let list = |set: ClaimSet| set.iter().collect::<BTreeSet<_>>();
        assert_eq!(list(of(&a)), a);
        assert_eq!(list(of(&a).union(of(&b))), a.union(&b).copied().collect());
        assert_eq!(list(of(&a).intersection(of(&b))), a.intersection(&b).copied().collect());
        assert_eq!(of(&a).is_empty(), a.is_empty());
        assert!(Claim::ALL.into_iter().all(|claim| of(&a).contains(claim) == a.contains(&claim)));
        let mut required = ClaimSet::NONE;
        Claim::ALL.into_iter().for_each(|claim| required.require(claim, !a.contains(&claim)));
        assert_eq!(list(required), a);
    }
    check(500, law as fn(u64));
}

#[derive(Clone, Debug)]
struct Terms(Vec<u64>);

impl Arbitrary for Terms {
    fn arbitrary(g: &mut Gen) -> Terms {
        let mut dice = Dice::of(g);
        let mut terms: Vec<u64> = (0..dice.below(7)).map(|_| 1 + dice.below(3)).collect();
        terms.sort_unstable();
        Terms(terms)
    }
}

fn log(terms: &[u64]) -> Log {
    let mut log = Log::new(voters(&[1, 2, 3]));
    log.append(&entries(0, terms));
    log
}

/// Thesis §3.2, Log Matching: compares the claim's function with a comparison of all prefixes.
#[test]
fn prop_log_matching_agrees_with_a_comparison_of_all_prefixes() {
    fn law(a: Terms, b: Terms) {
        let agree = |i: &usize| a.0.get(*i).is_some_and(|term| b.0.get(*i) == Some(term));
        let expected = (0..7).filter(agree).all(|i| a.0[..i] == b.0[..i]);
        assert_eq!(log_matching(&log(&a.0), &log(&b.0)), expected, "{a:?} {b:?}");
    }
    check(5_000, law as fn(Terms, Terms));
}

/// Thesis §3.4: majorities of the same set intersect. Majorities of different sets may not.
#[test]
fn quorums_of_the_same_configuration_always_intersect() {
    for size in 1..=7 {
        let all = voters(&(1..=size).collect::<Vec<_>>());
        assert!(quorums_intersect(&Sound, &all, &all));
    }
    assert!(quorums_intersect(&Sound, &voters(&[1, 2, 3]), &voters(&[1, 2, 3, 4])));
    assert!(!quorums_intersect(&Sound, &voters(&[1, 2, 3]), &voters(&[1, 2, 3, 4, 5])));
    assert!(!quorums_intersect(&Sound, &voters(&[1, 2]), &voters(&[3])));
    let both = crate::common::joint(&[1, 2, 3], &[4, 5, 6]);
    assert!(quorums_intersect(&Sound, &voters(&[1, 2, 3]), &both));
    assert!(quorums_intersect(&Sound, &both, &voters(&[4, 5, 6])));
}

/// Quorums of these sizes.
struct Sizes {
    election: usize,
    commit: usize,
}

impl Rules for Sizes {
    fn is_election_quorum(&self, members: &Configuration, has: &dyn Fn(NodeId) -> bool) -> bool {
        members.all_voters().filter(|id| has(*id)).count() >= self.election
    }

    fn is_commit_quorum(&self, members: &Configuration, has: &dyn Fn(NodeId) -> bool) -> bool {
        members.all_voters().filter(|id| has(*id)).count() >= self.commit
    }
}

/// Thesis §3.6.3: one of a leader's voters has each committed entry.
#[test]
fn an_election_quorum_must_also_meet_every_commit_quorum() {
    let three = voters(&[1, 2, 3]);
    let nodes = [1, 2, 3].map(|id| Setup { id, ..Setup::default() }.start().node);
    for (election, commit) in (1..=3).flat_map(|election| (1..=3).map(move |it| (election, it))) {
        let rules = Sizes { election, commit };
        let one_leader = 2 * election > 3;
        let keeps_commits = election + commit > 3;
        assert_eq!(quorums_intersect(&rules, &three, &three), one_leader);
        assert_eq!(election_and_commit_quorums_intersect(&rules, &three, &three), keeps_commits);
        let holds = quorum_intersection(&rules, || Box::new(nodes.iter()));
        assert_eq!(holds, one_leader && keeps_commits, "{election} elect, {commit} commit");
    }
}

/// Thesis §3.4: one candidate per term, and never a term before that of the last vote.
#[test]
fn the_vote_claim_refuses_two_candidates_in_one_term() {
    let given = |term, to, last| vote_once_per_term((Term(term), n(to)), last);
    let last = Some((Term(2), n(3)));
    assert!(given(1, 2, None) && given(2, 3, last) && given(3, 2, last));
    assert!(!given(2, 2, last) && !given(1, 3, last));
}

/// Thesis §3.2: the history remembers events that no single state shows.
#[test]
fn the_history_detects_violations_that_no_single_state_shows() {
    let elected = |term, leader, terms: &[u64]| Event::Elected {
        term: Term(term),
        leader: n(leader),
        log: log(terms),
    };
    let created = |first, last| Event::Created { first, last: Index(last) };
    let committed =
        |index, of, term| Event::Committed { entries: vec![entry(index, of)], term: Term(term) };
    let mut history = History::default();
    let mut broken = |event: Event| history.observe(&event).iter().collect::<Vec<_>>();
    assert_eq!(broken(elected(1, 1, &[])), []);
    assert_eq!(broken(elected(1, 2, &[])), [Claim::ElectionSafety]);
    assert_eq!(broken(created(entry(1, 2), 2)), []);
    assert_eq!(broken(created(entry(2, 2), 3)), [Claim::EntryIdentity]);
    assert_eq!(broken(created(entry(3, 3), 3)), []);
    assert_eq!(broken(committed(1, 2, 2)), []);
    assert_eq!(broken(committed(1, 3, 3)), [Claim::StateMachineSafety]);
}

/// Thesis §3.4, §3.5: the events follow from the difference between the node before and after.
#[test]
fn each_step_reports_elections_new_entries_and_commits() {
    let mut server = Setup { configuration: voters(&[1]), ..Setup::default() }.start();
    let started = server.node.clone();
    server.time_out();
    let candidate = server.node.clone();
    assert_eq!(events(&started, &candidate), []);
    server.sync_one();
    let elected = server.node.clone();
    let term = elected.current_term();
    let first = EntryId { term, index: Index(1) };
    assert_eq!(
        events(&candidate, &elected),
        [
            Event::Elected { term, leader: n(1), log: started.log().clone() },
            Event::Created { first, last: Index(1) },
        ]
    );
    server.step(Input::Propose { count: 2 });
    let proposed = server.node.clone();
    let second = EntryId { term, index: Index(2) };
    assert_eq!(events(&elected, &proposed), [Event::Created { first: second, last: Index(3) }]);
    server.sync();
    let entries: Vec<_> = server.node.log().ids().collect();
    assert_eq!(events(&proposed, &server.node), [Event::Committed { entries, term }]);
    assert_eq!(events(&server.node, &server.node), []);
}
