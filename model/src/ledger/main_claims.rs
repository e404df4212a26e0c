//! Writes the first table of `CLAIMS.md`: what each kind of evidence shows of the four main claims.

use std::fmt::Write;

use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::Mutation;

use super::claim::widest;
use super::proved::PROVED;
use super::results::ResultFile;
use super::{ActorResults, result, slices_of};

/// Each topic, its claim, and the scope of its theorem. The actor model's property has the claim's name.
const MAIN_CLAIMS: [(&str, Claim, &str); 4] = [
    ("Election safety", Claim::ElectionSafety, "terms and membership changes"),
    (
        "Quorum intersection",
        Claim::QuorumIntersection,
        "terms and membership changes, among the servers whose logs hold every committed entry",
    ),
    ("Leases", Claim::LeaseExclusive, "assuming that a lease ends before followers may vote again"),
    ("Pre-vote", Claim::NonDisruption, "while a quorum hears a leader that does not hand over"),
];

/// The beginning of the page.
pub(super) fn section(results: &ResultFile) -> String {
    let slices = results.results.len();
    let millions = results.results.iter().map(|it| it.unique).sum::<u64>() / 1_000_000;
    let mutants = Mutation::ALL.len();
    let mut text = format!(
        "\
# Claims

A *claim* is a property that must always hold. There are three kinds of evidence:

- The [actor model](model/actors/README.md) runs the protocol's code in Stateright, and visits every state of a few small *scenarios*.
- The checker runs the same protocol code, and none of the actor model's own. It searches {slices} small clusters with fixed bounds, the *slices*, which have {millions} million states.
  It catches all {mutants} mutants. A *mutant* is the protocol with one rule broken on purpose.
- The [proof](#what-is-proved-and-what-is-checked) has no bounds, but is about the algorithm, not the code.

## The main claims

Each bound is the largest in any one scenario or slice, and none of them need reach all bounds at once. Each also has further limits: see [the scenarios](model/actors/README.md#what-is-checked) and [the words of the slices](#assumptions).
Each command plants a bug in the actor model, and prints a run that breaks the claim.

| claim | actor model | checker | proof | break it |
|---|---|---|---|---|
"
    );
    let actors = ActorResults::built_in();
    for (topic, claim, scope) in MAIN_CLAIMS {
        let cells = [
            format!("**{topic}** ({claim}). {}", claim.entry().sentence),
            actors.with_bounds(claim.name()),
            checked(claim, results),
            proved(claim, scope),
            ActorResults::breaking(claim.name()).map(|command| format!("`{command}`")).collect(),
        ];
        // Writing into a String cannot fail.
        let _ = writeln!(text, "| {} |", cells.join(" | "));
    }
    text
}

fn checked(claim: Claim, results: &ResultFile) -> String {
    let (holds, _) = slices_of(claim, results);
    let (most, absent) = widest(&holds);
    let text = format!("It {}. Widest bounds: {most}.", result(claim, results));
    if absent.is_empty() { text } else { format!("{text} **Not with** {absent}.") }
}

fn proved(claim: Claim, scope: &str) -> String {
    match PROVED.iter().find(|it| it.claim == claim) {
        Some(it) => format!("Proved for any number of servers, {scope} ({}).", it.tools),
        None => "Not proved.".to_owned(),
    }
}
