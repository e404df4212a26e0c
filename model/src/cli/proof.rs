//! The command `quorate-model proof`.

use std::path::PathBuf;
use std::time::Instant;

use quorate_proof::Disruption;
use quorate_proof::certificates::{CERTIFICATES, ObligationResult, check_all};
use quorate_proof::phantom::{self, LEASE_RULES, MARGIN, Phantom, THEOREM};
use quorate_proof::runs::{Refutation, refute};
use quorate_proof::theory::{Named, PAGE, Theory};
use serde::Serialize;

use super::text::sentences;
use super::{AS_DECLARED, Usage, VIOLATED, counted, table, writable, write_report};

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// Leave out a guard, and show what is no longer true. The guards bear the names of the functions
    /// in spec/src/rules.rs that enforce them. `Drift` leaves out the lease's margin
    #[arg(long, value_name = "GUARD")]
    without: Option<String>,
    /// Write the report to this file as JSON; `-` is standard output
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
}

/// The content of the `--json` file.
#[derive(Serialize)]
struct ProofReport {
    /// The guard that was left out.
    without: Option<String>,
    obligations: Vec<ObligationRow>,
    seconds: f64,
}

#[derive(Serialize)]
struct ObligationRow {
    name: String,
    /// Without a guard, only the refuted obligations are listed.
    proved: bool,
    error: Option<String>,
}

pub(super) fn run(arguments: &Arguments) -> Result<u8, Usage> {
    writable(&arguments.json)?;
    let theory = Theory::read(PAGE).expect("the tests read the page too");

    let began = Instant::now();
    let (rows, code) = match &arguments.without {
        Some(guard) => without(&theory, guard)?,
        None => prove(&theory, began),
    };

    let without = arguments.without.clone();
    let seconds = began.elapsed().as_secs_f64();
    write_report(&arguments.json, &ProofReport { without, obligations: rows, seconds })?;
    Ok(code)
}

fn prove(theory: &Theory, began: Instant) -> (Vec<ObligationRow>, u8) {
    say_folded!(
        "Proved for any number of servers, terms, entries, membership changes, restarts and transfers, \
         under the assumptions below:"
    );
    say!("\n{}\n", listed(&theory.theorems));
    say!("Assumed:\n");
    say!("{}\n", listed(&theory.assumptions));

    let verdicts = check_all(theory, CERTIFICATES);
    print_obligation_counts(theory, &verdicts);

    let open: Vec<_> = verdicts.iter().filter(|verdict| verdict.error.is_some()).collect();
    for verdict in &open {
        say!("{}: not proved: {}", verdict.name, verdict.error.as_deref().unwrap_or_default());
    }

    let proved = verdicts.len() - open.len();
    let seconds = began.elapsed().as_secs_f64();
    say!("{proved} of {} proved in {seconds:.1} s", counted(verdicts.len(), "obligation"));
    say_folded!(
        "The algorithm is proved without bounds; the code is checked against it within bounds: \
             see `quorate-model claims Refines`. spec/proof/README.md explains the proof."
    );

    let code = if open.is_empty() { AS_DECLARED } else { VIOLATED };
    let row =
        |ObligationResult { name, error }| ObligationRow { name, proved: error.is_none(), error };
    (verdicts.into_iter().map(row).collect(), code)
}

/// Prints how many obligations each part of the proof has. An obligation's name begins with its part.
fn print_obligation_counts(theory: &Theory, verdicts: &[ObligationResult]) {
    let general = [("init", "in the beginning"), ("lemma", "lemmas"), ("theorem", "the theorems")];
    let general = general.map(|(part, title)| (part, title.to_owned()));
    let steps =
        theory.steps.iter().map(|step| (&*step.name, format!("after the step {}", step.name)));

    let rows = general.into_iter().chain(steps).map(|(part, title)| {
        let in_part = verdicts.iter().filter(|it| it.name.split('.').next() == Some(part));
        [title, in_part.count().to_string()]
    });
    say!("{}\n", table(&["what had to be proved", "obligations"], &[1], rows));
}

fn listed(named: &[Named]) -> String {
    sentences(named.iter().map(|named| [named.name.clone(), named.about.clone()]))
}

/// Shows which obligations are false without a guard, and the shortest run that breaks one.
fn without(theory: &Theory, guard: &str) -> Result<(Vec<ObligationRow>, u8), Usage> {
    let guards = [theory.guards(), vec![MARGIN]].concat();
    if !guards.contains(&guard) {
        let all = guards.join(", ");
        return Err(Usage(format!("the proof has no guard named {guard}. Choose one of {all}")));
    }

    let weaker = theory.without(guard);
    let is_for_leases = LEASE_RULES.contains(&guard);
    let phantom = if is_for_leases { phantom::find(&weaker, phantom::RUNS) } else { None };
    let mut refuted = match &phantom {
        Some(Phantom { run, .. }) => [(run.obligation.clone(), run.clone())].into(),
        None => refute(&weaker),
    };

    let disruption =
        if Disruption::RULES.contains(&guard) { Disruption::find(&weaker) } else { None };
    if let Some(Disruption { run, .. }) = &disruption {
        refuted.entry(run.obligation.clone()).or_insert_with(|| run.clone());
    }

    let Some(shortest) = refuted.values().min_by_key(|broken| broken.steps.len()) else {
        say!("No run without {guard} has broken the invariant: the proof may not need it");
        return Ok((Vec::new(), VIOLATED));
    };

    say!("Without {guard}, these obligations are false:\n");
    say!("{}\n", sentences(refuted.keys().map(|name| [name.clone(), description(theory, name)])));
    match &phantom {
        Some(phantom) => print_phantom(phantom),
        None => print_refutation(shortest),
    }
    if let Some(disruption) = &disruption {
        print_disruption(disruption);
    }

    let theorems = [phantom.map(|_| THEOREM), disruption.map(|_| Disruption::THEOREM)];
    let theorems = theorems.into_iter().flatten().map(|name| format!("theorem.{name}"));
    let row = |name| ObligationRow { name, proved: false, error: None };
    Ok((refuted.into_keys().chain(theorems).map(row).collect(), AS_DECLARED))
}

/// The sentence about the lemma or the part of the invariant that an obligation proves.
fn description(theory: &Theory, obligation: &str) -> String {
    let (_, name) = obligation.split_once('.').unwrap_or(("", obligation));
    let lemmas = theory.lemmas.iter().map(|lemma| (&lemma.name, &lemma.about));
    let invariant = theory.invariant.iter().map(|it| (&it.name, &it.about));
    let found = lemmas.chain(invariant).find(|(known, _)| *known == name);
    found.map_or(String::new(), |(_, about)| about.clone())
}

fn print_refutation(Refutation { obligation, steps }: &Refutation) {
    say!("A run after which {obligation} is false:\n");
    for (i, step) in steps.iter().enumerate() {
        say_folded!(" {:>2}. {step}", i + 1);
    }
}

fn print_phantom(Phantom { run, about, lease }: &Phantom) {
    let lease = counted(*lease, "instant");
    say_folded!(
        "A run after which {THEOREM} is false. A promise lasts 1 instant, and a lease {lease}. Every \
         server has promised at instant 0."
    );
    print_steps(run, about);
    say!("\nThe last step serves a read by a lease, although a later term has a leader.");
}

fn print_disruption(Disruption { run, about }: &Disruption) {
    let theorem = Disruption::THEOREM;
    let timeout = Disruption::TIMEOUT;
    say!("\nA run after which {theorem} is false. An election timeout lasts {timeout} instants.");
    print_steps(run, about);
    say!(
        "\nThe last step ends a term, although a quorum heard its leader in each round of pre-votes."
    );
}

fn print_steps(run: &Refutation, about: &[String]) {
    say!("");
    for (i, (step, about)) in run.steps.iter().zip(about).enumerate() {
        say_folded!(" {:>2}. {step}\n     {about}", i + 1);
    }
}
