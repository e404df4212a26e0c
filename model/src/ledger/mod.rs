//! Writes the claims ledger, `CLAIMS.md`, and explains single claims for `quorate-model claims NAME`.
//!
//! The page follows from the catalogues of slices, mutants and patterns, which contain the expected
//! results, and from the witnesses in the recorded results.
//! `quorate-model claims` writes the page only if every check has its expected result, and
//! `quorate-model claims --check` runs all checks again.

mod actor_deep;
mod actor_model;
mod claim;
mod decisions;
mod machine;
mod main_claims;
pub mod matrix;
mod one_server;
pub mod proved;
pub mod reductions;
pub mod report;
pub mod results;
mod text;
mod topics;
pub mod unrefined;
pub mod vetted;

use std::collections::BTreeSet;
use std::fmt::Write;

use quorate_checker::links::pattern::{COMBINATIONS, PATTERNS};
use quorate_checker::slices;
use quorate_checker::state_space::slice::{Declared, Slice};
use quorate_checker::state_space::stakes::is_at_stake;
use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::server::narrate::counted;

#[doc(hidden)]
pub use actor_deep::{ACTOR_MODEL, DeepActorResults};
pub use actor_model::ActorResults;
pub use claim::{commands, rows, summary};
use results::{Record, ResultFile};
pub(crate) use text::NOT_CLAIMED;
use topics::{TOPICS, Topic};

/// The text of `CLAIMS.md`.
#[must_use]
pub fn page(record: &Record) -> String {
    [
        main_claims::section(&record.results).as_str(),
        text::NOT_CLAIMED,
        &proved::section(),
        &one_server::section(),
        text::ALL_CLAIMS,
        &deep_slices(&record.deep),
        &claims_by_topic(&record.results),
        text::ASSUMPTIONS,
        &reductions::section(),
        decisions::SECTION,
    ]
    .concat()
}

fn claims_by_topic(results: &ResultFile) -> String {
    let table = |(topic, heading)| {
        let opening = match topic {
            Topic::Progress => format!("{}…\n\n", text::PROGRESS),
            Topic::Repairs => text::REPAIRS.to_owned(),
            _ => String::new(),
        };
        format!("\n### {heading}\n\n{opening}{}{}", text::TABLE_HEAD, claim_rows(topic, results))
    };
    TOPICS.map(table).concat()
}

fn claim_rows(topic: Topic, results: &ResultFile) -> String {
    let mut text = String::new();
    for entry in Claim::ALL.into_iter().filter(|it| Topic::of(*it) == topic).map(Claim::entry) {
        let name = entry.claim.name();
        let file = entry.file;
        let sentence = sentence_cell(entry.claim);
        let result = result_cell(entry.claim, results);

        // Writing into a String cannot fail.
        let _ = writeln!(text, "| [{name}]({file}) | {sentence} | {result} |");
    }
    text
}

/// What the claim says, without the words that stand above its table.
fn sentence_cell(claim: Claim) -> String {
    if main_claims::includes(claim) {
        return "A [main claim](#the-main-claims).".to_owned();
    }

    let sentence = claim.entry().sentence;
    match sentence.strip_prefix(text::PROGRESS).filter(|_| Topic::of(claim) == Topic::Progress) {
        Some(rest) => format!("…{}", rest.trim_start()),
        None => sentence.to_owned(),
    }
}

/// The [`result`] without the words that the column's heading has.
fn result_cell(claim: Claim, results: &ResultFile) -> String {
    if claim == Claim::StableLeader {
        return format!("{} patterns of cut links", stable_patterns());
    }
    if Topic::of(claim) == Topic::Repairs {
        return counted(repair_checks().len(), "one-server check");
    }

    let (holds, fails) = slices_of(claim, results);
    match fails.len() {
        0 => holds.len().to_string(),
        failing => format!("{}, fails in {failing} on purpose", holds.len()),
    }
}

/// The one-server checks that have lost snapshots and known commits.
fn repair_checks() -> Vec<&'static str> {
    let checks = quorate_checker::one_server::first();
    checks.iter().filter(|check| check.has_repairs()).map(|check| check.name).collect()
}

/// How many of the deep slices were checked with the present specification.
fn deep_slices(record: &ResultFile) -> String {
    let deep = slices::larger();
    let found = deep.iter().filter_map(|slice| Some((slice, record.of(slice.name)?)));
    let (fresh, old): (Vec<_>, Vec<_>) = found.partition(|(slice, found)| found.is_of(slice));

    let dates: BTreeSet<&str> = old.iter().map(|(_, found)| &*found.date).collect();
    let dates = dates.into_iter().collect::<Vec<_>>().join(", ");
    let older = match old.len() {
        0 => String::new(),
        number => format!("\n**{number} results are of an older specification**, from {dates}."),
    };

    let all = deep.len();
    let checked = match fresh.len() {
        number if number == all => format!("All {all}"),
        number => format!("{number} of the {all}"),
    };
    format!(
        "The tables leave out the [deep slices](docs/check/large-checks.md#run-the-deep-slices).\n\
         {checked} deep slices were checked with the present specification.{older}\n"
    )
}

/// The expected result of all default checks of a claim, in a few words.
pub(crate) fn result(claim: Claim, results: &ResultFile) -> String {
    if claim == Claim::StableLeader {
        return format!("holds under {} patterns of cut links", stable_patterns());
    }
    if Topic::of(claim) == Topic::Repairs {
        return format!("holds in {}", result_cell(claim, results));
    }

    let (holds, fails) = slices_of(claim, results);
    let holds = format!("holds in {}", counted(holds.len(), "slice"));
    if fails.is_empty() { holds } else { format!("{holds}, fails in {} on purpose", fails.len()) }
}

/// How many patterns of cut links leave the leader stable, with all protections on.
fn stable_patterns() -> usize {
    let all_protections = COMBINATIONS.len() - 1;
    PATTERNS.iter().filter(|it| it.declared[all_protections].stable).count()
}

/// The slices of `check --all` in which a claim is at stake and holds, and those in which it is expected
/// to fail.
pub(crate) fn slices_of(claim: Claim, results: &ResultFile) -> (Vec<Slice>, Vec<Slice>) {
    let fails = |slice: &Slice| slice.declared == Declared::Violated(claim);
    let at_stake = |slice: &Slice| {
        is_at_stake(claim, slice, |witness| {
            results.of(slice.name).is_some_and(|it| it.reached(witness))
        })
    };
    slices::regular().into_iter().filter(|it| fails(it) || at_stake(it)).partition(|it| !fails(it))
}

/// The mutants that this claim must catch.
fn mutants_of(claim: Claim) -> impl Iterator<Item = &'static Mutation> {
    Mutation::ALL.iter().filter(move |mutation| mutation.killer() == claim)
}

/// The first line in which two texts differ: its number, and both lines.
#[must_use]
pub fn first_difference(was: &str, is: &str) -> Option<(usize, String, String)> {
    let same = was.lines().zip(is.lines()).take_while(|(old, new)| old == new).count();
    let [old, new] = [was, is].map(|text| text.lines().nth(same));
    let shown = |line: Option<&str>| line.unwrap_or("(end of file)").to_owned();
    if old == new { None } else { Some((same + 1, shown(old), shown(new))) }
}
