//! The proof on the page holds, and nothing else passes for a proof.

#![allow(missing_docs)]

use std::path::Path;
use std::sync::LazyLock;

use quorate_proof::certificates::{CERTIFICATES, Certificate, check, check_all, read};
use quorate_proof::obligations::{Obligation, obligations};
use quorate_proof::theory::{PAGE, Theory};

fn theory() -> Theory {
    Theory::read(PAGE).expect("the page is well formed")
}

/// The tests share this list, which takes a second to derive.
static OBLIGATIONS: LazyLock<Vec<Obligation>> = LazyLock::new(|| obligations(&theory()));

fn obligation(name: &str) -> &'static Obligation {
    OBLIGATIONS.iter().find(|obligation| obligation.name == name).expect("the obligation exists")
}

fn certificate(name: &str) -> Certificate {
    read(CERTIFICATES).remove(name).expect("the obligation has a certificate")
}

/// Why this page with the committed certificates is no proof.
fn objections(page: &str) -> Vec<String> {
    let theory = Theory::read(page).expect("the page is well formed");
    let open = check_all(&theory, CERTIFICATES).into_iter();
    open.filter_map(|verdict| Some(format!("{}: {}", verdict.name, verdict.error?))).collect()
}

#[test]
fn every_obligation_is_proved() {
    assert_eq!(objections(PAGE), Vec::<String>::new());
    assert!(OBLIGATIONS.len() > 500);
}

#[test]
fn every_certificate_belongs_to_an_obligation() {
    let names: Vec<String> = OBLIGATIONS.iter().map(|it| it.name.clone()).collect();
    for name in read(CERTIFICATES).keys() {
        assert!(names.contains(name), "{name}: write the certificates again");
    }
}

/// The certificates have no instance too many, so each damage shows.
#[test]
fn a_certificate_without_one_of_its_instances_is_refused() {
    for name in ["vote.AckBeforeVote", "elect.one_leader", "lemma.overlap", "accept.AckKept"] {
        let (theory, obligation, whole) = (theory(), obligation(name), certificate(name));
        assert_eq!(check(&theory, obligation, &whole), Ok(()));
        for i in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged.remove(i);
            let result = check(&theory, obligation, &damaged);
            assert_eq!(result, Err("its instances do not prove it".into()), "{name} without {i}");
        }
    }
}

#[test]
fn a_certificate_with_a_wrong_value_is_refused() {
    let (theory, name) = (theory(), "vote.VoteOnce");
    let refused = |damage: fn(&mut Certificate)| {
        let mut damaged = certificate(name);
        damage(&mut damaged);
        check(&theory, obligation(name), &damaged).expect_err("it is damaged")
    };
    let sort = refused(|it| it.push(("VoteTerm".into(), vec!["t".into(), "t".into(), "n".into()])));
    assert_eq!(sort, "t is a Term instead of a Server");
    let unknown = refused(|it| it.push(("Terms".into(), vec!["nothing".into()])));
    assert_eq!(unknown, "nothing is named nothing");
    let missing = refused(|it| it.push(("VoteTerm".into(), vec!["n".into()])));
    assert_eq!(missing, "VoteTerm needs 3 values");
    let invented = refused(|it| it.push(("VotesAreGood".into(), vec![])));
    assert_eq!(invented, "it uses VotesAreGood, which is no hypothesis");
}

#[test]
fn a_certificate_proves_only_its_own_obligation() {
    let result = check(&theory(), obligation("vote.VoteOnce"), &certificate("init.VoteOnce"));
    assert!(result.is_err());
}

#[test]
fn a_formula_with_a_wrong_sort_is_refused() {
    let wrong = |was: &str, is: &str| {
        assert!(PAGE.contains(was), "{was}");
        Theory::read(&PAGE.replacen(was, is, 1)).expect_err("the sorts do not fit")
    };
    let error = wrong("guard votes_for_term: term(n) <= t", "guard votes_for_term: log(n) <= t");
    assert_eq!(error, "step vote: le.Log is applied to a Term, t, instead of a Log");
    let error = wrong("set term(n) := t", "set term(n) := l");
    assert_eq!(error, "step raise_term: (term n) and l are of different sorts");
    let error = wrong("when asked(c, t, l)", "when asked(c, t)");
    assert_eq!(error, "step vote: asked has 3 arguments, not 2");
}

/// A reader finds each guard in the code under its name.
#[test]
fn every_guard_is_a_function_of_the_specification() {
    let spec = Path::new(env!("CARGO_MANIFEST_DIR")).join("../src");
    let read = |file: &str| std::fs::read_to_string(spec.join(file)).expect("the file exists");
    let code = ["rules.rs", "transition/election.rs", "protocol.rs", "configuration.rs"]
        .map(read)
        .concat();
    for guard in theory().guards() {
        assert!(
            ["(", "<"].iter().any(|it| code.contains(&format!("fn {guard}{it}"))),
            "{guard} is no rule"
        );
    }
}
