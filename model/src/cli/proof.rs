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
    let (without, seconds) = (arguments.without.clone(), began.elapsed().as_secs_f64());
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

    let parts =
        theory.steps.iter().map(|step| (&*step.name, format!("after the step {}", step.name)));
    let around = [("init", "in the beginning"), ("lemma", "lemmas"), ("theorem", "the theorems")];
    let around = around.map(|(part, title)| (part, title.to_owned()));
    let rows = around.into_iter().chain(parts).map(|(part, title)| {
        let of = verdicts.iter().filter(|verdict| verdict.name.split('.').next() == Some(part));
        [title, of.count().to_string()]
    });
    say!("{}\n", table(&["what had to be proved", "obligations"], &[1], rows));
    let open: Vec<_> = verdicts.iter().filter(|verdict| verdict.error.is_some()).collect();
    for verdict in &open {
        say!("{}: not proved: {}", verdict.name, verdict.error.as_deref().unwrap_or_default());
    }
    let (proved, seconds) = (verdicts.len() - open.len(), began.elapsed().as_secs_f64());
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
    let (weaker, is_for_leases) = (theory.without(guard), LEASE_RULES.contains(&guard));
    let phantom = is_for_leases.then(|| phantom::find(&weaker, phantom::RUNS)).flatten();
    let mut refuted = match &phantom {
        Some(Phantom { run, .. }) => [(run.obligation.clone(), run.clone())].into(),
        None => refute(&weaker),
    };
    let disruption =
        Disruption::RULES.contains(&guard).then(|| Disruption::find(&weaker)).flatten();
    if let Some(Disruption { run, .. }) = &disruption {
        refuted.entry(run.obligation.clone()).or_insert_with(|| run.clone());
    }
    let Some(shortest) = refuted.values().min_by_key(|broken| broken.steps.len()) else {
        say!("No run without {guard} has broken the invariant: the proof may not need it");
        return Ok((Vec::new(), VIOLATED));
    };
    say!("Without {guard}, these obligations are false:\n");
    let about = |name: &String| {
        let (_, name) = name.split_once('.').unwrap_or(("", name));
        let lemmas = theory.lemmas.iter().map(|lemma| (&lemma.name, &lemma.about));
        let invariant = theory.invariant.iter().map(|it| (&it.name, &it.about));
        let mut all = lemmas.chain(invariant);
        all.find(|(known, _)| *known == name).map_or(String::new(), |(_, about)| about.clone())
    };
    say!("{}\n", sentences(refuted.keys().map(|name| [name.clone(), about(name)])));
    phantom.as_ref().map_or_else(|| tell(shortest), tell_phantom);
    disruption.iter().for_each(tell_disruption);
    let theorems = [phantom.map(|_| THEOREM), disruption.map(|_| Disruption::THEOREM)];
    let theorems = theorems.into_iter().flatten().map(|name| format!("theorem.{name}"));
    let row = |name| ObligationRow { name, proved: false, error: None };
    Ok((refuted.into_keys().chain(theorems).map(row).collect(), AS_DECLARED))
}

fn tell(Refutation { obligation, steps }: &Refutation) {
    say!("A run after which {obligation} is false:\n");
    for (i, step) in steps.iter().enumerate() {
        say_folded!(" {:>2}. {step}", i + 1);
    }
}

fn tell_phantom(Phantom { run, about, lease }: &Phantom) {
    let lease = counted(*lease, "instant");
    say_folded!(
        "A run after which {THEOREM} is false. A promise lasts 1 instant, and a lease {lease}. Every \
         server has promised at instant 0."
    );
    tell_steps(run, about);
    say!("\nThe last step serves a read by a lease, although a later term has a leader.");
}

fn tell_disruption(Disruption { run, about }: &Disruption) {
    let (theorem, timeout) = (Disruption::THEOREM, Disruption::TIMEOUT);
    say!("\nA run after which {theorem} is false. An election timeout lasts {timeout} instants.");
    tell_steps(run, about);
    say!(
        "\nThe last step ends a term, although a quorum heard its leader in each round of pre-votes."
    );
}

fn tell_steps(run: &Refutation, about: &[String]) {
    say!("");
    for (i, (step, about)) in run.steps.iter().zip(about).enumerate() {
        say_folded!(" {:>2}. {step}\n     {about}", i + 1);
    }
}
