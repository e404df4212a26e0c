//! The data of the audit room: what is not claimed, every claim with its verdict and bounds, the real
//! bugs that each claim catches, and the source of every rule.

use std::collections::BTreeMap;

use quorate_checker::state_space::slice::Declared;
use quorate_lab::scenes::SCENES;
use quorate_spec::property::Claim;
use quorate_testbed::rules::guards::Guard;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::spec_functions::SpecFunction;
use serde::Serialize;

use super::live::is_quick;
use super::stage::recorded;
use crate::explorer::{FunctionSource, SOURCES, json};
use crate::ledger::results::Record;
use crate::ledger::{NOT_CLAIMED, result, rows, slices_of};

/// Everything that the page needs besides the runs.
#[derive(Serialize)]
struct Catalogue {
    /// The names and titles of the scenes.
    scenes: Vec<[&'static str; 2]>,
    /// The statements that are not claimed: a title and an explanation.
    not_claimed: Vec<[String; 2]>,
    claims: Vec<AuditedClaim>,
    mutants: Vec<Mutant>,
}

/// A claim with its results.
#[derive(Serialize)]
struct AuditedClaim {
    name: &'static str,
    says: &'static str,
    thesis: &'static str,
    /// The expected result of all checks, in a few words.
    result: String,
    /// The number of states in which the checker has seen it hold.
    states: u64,
    /// The details of the ledger: titles and texts.
    details: Vec<[String; 2]>,
    /// A small slice in which it is at stake, for a local server.
    slice: Option<&'static str>,
}

/// A mutant: a safety rule that is deliberately broken.
#[derive(Serialize)]
struct Mutant {
    name: &'static str,
    about: &'static str,
    bugs: &'static str,
    claim: &'static str,
    rule: &'static str,
    /// The number of steps of its shortest counterexample, if one is recorded.
    steps: Option<usize>,
}

/// A function of the specification, with the claims that would notice a mistake in it.
#[derive(Serialize)]
struct AuditedFunction<'a> {
    #[serde(flatten)]
    source: &'a FunctionSource,
    claims: Vec<&'static str>,
    mutants: Vec<&'static str>,
}

/// The catalogue as JSON.
pub(super) fn catalogue() -> String {
    let record = Record::built_in();
    let steps = |mutation: Mutation| {
        let found = recorded().iter().find(|scenario| scenario.mutation == Some(mutation));
        found.map(|scenario| scenario.steps.len())
    };
    let mutant = |mutation: &Mutation| Mutant {
        name: mutation.name(),
        about: mutation.about(),
        bugs: mutation.bugs(),
        claim: mutation.killer().name(),
        rule: mutation.guard().name(),
        steps: steps(*mutation),
    };

    json(&Catalogue {
        scenes: SCENES.iter().map(|scene| [scene.id, scene.title]).collect(),
        not_claimed: not_claimed(),
        claims: Claim::ALL.into_iter().map(|claim| audited_claim(claim, &record)).collect(),
        mutants: Mutation::ALL.iter().map(mutant).collect(),
    })
}

fn audited_claim(claim: Claim, record: &Record) -> AuditedClaim {
    let results = &record.results;
    let entry = claim.entry();
    let (holds, _) = slices_of(claim, results);
    let states = holds.iter().filter_map(|slice| results.of(slice.name)).map(|found| found.unique);

    let sound =
        holds.iter().filter(|slice| slice.declared == Declared::Exhausted && is_quick(slice));
    // A cluster of three shows more than a smaller one.
    let small = sound.min_by_key(|slice| (slice.servers < 3, slice.pinned));

    AuditedClaim {
        name: claim.name(),
        says: entry.sentence,
        thesis: entry.thesis,
        result: result(claim, results),
        states: states.sum(),
        details: rows(claim, record),
        slice: small.map(|slice| slice.name),
    }
}

/// The list of the ledger, without its markup. Each item begins with its title in bold.
fn not_claimed() -> Vec<[String; 2]> {
    let items = NOT_CLAIMED.split("\n- ").skip(1).map(|item| item.replace("\n  ", " "));
    let plain = |text: &str| text.trim().replace("**", "");
    let item = |item: String| {
        let (title, text) = item.trim_start_matches("**").split_once("**").unwrap_or((&item, ""));
        [plain(title), plain(text)]
    };
    items.map(item).collect()
}

/// The functions of the specification as JSON, by the keys that notes and counterexamples use.
pub(super) fn sources() -> String {
    let functions = SOURCES.iter().map(|(key, source)| (key, audited_function(key, source)));
    json(&functions.collect::<BTreeMap<_, _>>())
}

fn audited_function<'a>(key: &str, source: &'a FunctionSource) -> AuditedFunction<'a> {
    let is_or_calls = |guard: &&Guard| {
        SpecFunction::of_guard(**guard).key() == key
            || source.text.contains(&format!(".{}(", guard.name()))
    };
    let guards: Vec<Guard> = Guard::ALL.iter().filter(is_or_calls).copied().collect();

    let mutants = || Mutation::ALL.iter().filter(|mutation| guards.contains(&mutation.guard()));
    let mut claims: Vec<&str> = mutants().map(|mutation| mutation.killer().name()).collect();
    claims.sort_unstable();
    claims.dedup();
    let mutants = mutants().map(|mutation| mutation.name()).collect();
    AuditedFunction { source, claims, mutants }
}
