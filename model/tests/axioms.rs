//! The proof's axioms hold in a small world of real logs and real majorities, and the proof needs each axiom and guard.

use quorate_proof::Disruption;
use quorate_proof::certificates::{CERTIFICATES, check, read};
use quorate_proof::obligations::obligations;
use quorate_proof::phantom::{self, LEASE_RULES};
use quorate_proof::runs::{AbstractMachine, RunTime, Xorshift, refute};
use quorate_proof::theory::{PAGE, Theory};

fn theory() -> Theory {
    Theory::read(PAGE).expect("the page is well formed")
}

/// The axioms hold in these runs, too. So they do not contradict each other.
#[test]
fn random_runs_take_every_step_and_keep_the_invariant() {
    let theory = theory();
    let machine = AbstractMachine::new(&theory);
    let mut taken = std::collections::BTreeMap::new();
    for seed in 1..=100 {
        let time = match seed {
            ..=40 => RunTime::Stands,
            41..=80 => RunTime::Passes,
            _ => RunTime::Polls,
        };
        let run = machine.run(&mut Xorshift(seed), 60, time);
        assert!(run.broken.is_none(), "seed {seed}: {:#?}", run.broken);
        assert_eq!(run.false_axiom, None, "seed {seed}");
        run.taken.into_iter().for_each(|(step, times)| *taken.entry(step).or_insert(0) += times);
    }
    for step in &theory.steps {
        assert!(taken.get(&step.name).is_some_and(|times| *times > 20), "{}: {taken:?}", step.name);
    }
}

/// The proof needs each guard.
#[test]
fn without_any_one_guard_a_run_breaks_an_obligation() {
    let theory = theory();
    let guards = theory.guards().into_iter().filter(|guard| !LEASE_RULES.contains(guard));
    let needless: Vec<_> =
        guards.filter(|guard| refute(&theory.without(guard)).is_empty()).collect();
    assert_eq!(needless, [""; 0], "no run needs these guards");
}

/// The theorem needs each guard about leases, and the margin.
#[test]
fn without_any_one_rule_about_leases_a_run_ends_with_a_phantom_leader() {
    let theory = theory();
    for rule in LEASE_RULES {
        let found = phantom::find(&theory.without(rule), phantom::RUNS);
        let steps = found.unwrap_or_else(|| panic!("no run needs {rule}")).run.steps;
        let elections = steps.iter().filter(|step| step.starts_with("elect:")).count();
        assert!(elections >= 2 && steps.len() <= 18, "{rule}: {steps:#?}");
    }
    assert!(phantom::find(&theory, 2_000).is_none());
}

/// The premise of the theorem does not assume what these guards bring about.
#[test]
fn without_the_promise_or_a_rule_of_pre_vote_a_term_ends_although_a_quorum_hears_its_leader() {
    let theory = theory();
    for rule in Disruption::RULES {
        assert!(Disruption::find(&theory.without(rule)).is_some(), "no run needs {rule}");
    }
    assert!(Disruption::find(&theory).is_none());
}

/// A line that the proof does not need would be a needless assumption.
#[test]
fn the_proof_needs_every_line_of_the_axioms() {
    let (mut inside, mut lines) = (false, 0);
    for (number, line) in PAGE.lines().enumerate() {
        if !line.starts_with(' ') {
            inside = line.starts_with("axiom ");
        } else if inside && !line.trim().starts_with("--") {
            // The rest of a formula goes with its first line.
            let is_more = |line: &&str| line.starts_with("   ");
            if is_more(&line) {
                continue;
            }
            let more = PAGE.lines().skip(number + 1).take_while(is_more).count();
            let kept =
                PAGE.lines().enumerate().filter(|(i, _)| !(number..=number + more).contains(i));
            let page = kept.map(|(_, line)| line).collect::<Vec<_>>().join("\n");
            assert!(!is_proof(&page), "the proof does not need {line}");
            lines += 1;
        }
    }
    assert!(lines > 10);
}

/// Whether the committed certificates prove every obligation of this page.
fn is_proof(page: &str) -> bool {
    let theory = Theory::read(page).expect("the page is well formed");
    let known = read(CERTIFICATES);
    obligations(&theory).iter().all(|it| check(&theory, it, &known[&it.name]).is_ok())
}
