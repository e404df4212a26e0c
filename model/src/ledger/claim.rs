//! Explains a claim: the code that decides it, the slices that check it, their bounds, what happened
//! in them, and the mutants that it catches.

use std::collections::BTreeMap;

use quorate_checker::slices;
use quorate_checker::state_space::progress::Benign;
use quorate_checker::state_space::slice::{NetworkModel, Slice};
use quorate_checker::state_space::stakes;
use quorate_spec::property::Claim;
use quorate_testbed::rules::witness::Witness;
use quorate_testbed::server::narrate::{counted, joined};

use super::proved::sentence;
use super::results::{Record, RecordedResult, ResultFile, SPECIFICATION};
use super::topics::Topic;
use super::{mutants_of, repair_checks, slices_of};

/// What there is to know about a claim, in rows of a title and a text.
#[must_use]
pub fn rows(claim: Claim, Record { results, deep }: &Record) -> Vec<[String; 2]> {
    let entry = claim.entry();
    let (holds, fails) = slices_of(claim, results);
    let files = entry.constrains.iter().map(|file| format!("spec/src/{file}.rs"));
    let mut rows = vec![
        ("decided by", format!("{} in {}", entry.function, entry.file)),
        ("constrains", joined(files, ", ")),
        ("details", entry.caveat.to_owned()),
        ("proved", sentence(claim)),
        ("one server", super::one_server::sentence(claim)),
        ("at stake", at_stake(claim)),
        ("holds in", named(&holds)),
        ("fails in", named(&fails)),
    ];

    if !fails.is_empty() {
        rows.push(("", "These slices leave out a protection on purpose.".to_owned()));
    }
    if !holds.is_empty() {
        let (most, absent) = widest(&holds);
        rows.push(("widest bounds", format!("{most}. Each occurs in some of the slices.")));
        rows.push(("not with", absent));
        rows.push(("reached", reached(&holds, results)));
    }
    rows.push(("deep slices", deep_results(claim, deep)));
    rows.push(("mutants", mutants(claim)));

    let rows = rows.into_iter().filter(|(_, text)| !text.is_empty());
    rows.map(|(title, text)| [title.to_owned(), text]).collect()
}

/// The most important of these rows, with counts in place of the long lists.
#[must_use]
pub fn summary(claim: Claim, record: &Record) -> Vec<[String; 2]> {
    let entry = claim.entry();
    let (holds, _) = slices_of(claim, &record.results);
    let mut rows = vec![
        ("decided by", format!("{} in {}", entry.function, entry.file)),
        ("details", entry.caveat.to_owned()),
        ("result", format!("It {}.", super::result(claim, &record.results))),
        ("proved", sentence(claim)),
    ];

    if !holds.is_empty() {
        let (most, absent) = widest(&holds);
        rows.push(("widest bounds", format!("{most}. Each occurs in some of the slices.")));
        rows.push(("not with", absent));
    }

    let caught = match mutants_of(claim).count() {
        ..=3 => mutants(claim),
        count => format!("The claim must catch {}.", counted(count, "mutant")),
    };
    rows.push(("mutants", caught));

    let rows = rows.into_iter().filter(|(_, text)| !text.is_empty());
    rows.map(|(title, text)| [title.to_owned(), text]).collect()
}

/// The arguments of `quorate-model` that check the claim again, and that show how it can fail.
#[must_use]
pub fn commands(claim: Claim, record: &Record) -> Vec<String> {
    if claim == Claim::StableLeader {
        return vec!["check links".to_owned()];
    }
    if Topic::of(claim) == Topic::Repairs {
        return vec![format!("check {}", repair_checks().join(" "))];
    }

    let (holds, _) = slices_of(claim, &record.results);
    // A slice in which mutants break the claim can show a violation. Otherwise a small one will do.
    let found = |slice: &&Slice| mutants_of(claim).any(|it| it.slices().contains(&slice.name));
    let mut names: Vec<&str> = holds.iter().filter(found).map(|slice| slice.name).collect();
    if names.is_empty() {
        let several = holds.iter().filter(|slice| slice.servers >= 3);
        names.extend(several.min_by_key(|slice| slice.pinned).map(|slice| slice.name));
    }

    let mutant = mutants_of(claim).next();
    let shown = mutant.map(|mutant| format!("explore --mutant {}", mutant.name()));
    [format!("check {}", names.join(" "))].into_iter().chain(shown).collect()
}

/// Where the claim counts.
fn at_stake(claim: Claim) -> String {
    let witnesses = joined(stakes::witnesses(claim).iter().map(|it| format!("{it:?}")), " or ");
    if witnesses.is_empty() {
        return String::new();
    }

    let mut text = format!(
        "A slice counts if a mutant breaks the claim there, or the witness {witnesses} occurs."
    );
    if claim == Claim::QuorumIntersection {
        text += " Its old and new voters must also have majorities that share no server.";
    }
    text + " Other slices do not count."
}

fn named(slices: &[Slice]) -> String {
    let names = joined(slices.iter().map(|slice| slice.name), ", ");
    if slices.is_empty() { names } else { format!("{}: {names}", counted(slices.len(), "slice")) }
}

/// Whether a slice has some feature.
type Feature = fn(&Slice) -> bool;

/// The widest bounds of these slices, each considered separately, and the features that none of
/// them has.
pub(super) fn widest(slices: &[Slice]) -> (String, String) {
    let most = |of: fn(&Slice) -> u64| slices.iter().map(of).max().unwrap_or(0);
    let parked = |slice: &Slice| match slice.network {
        NetworkModel::Pull { parked } => parked as u64,
        NetworkModel::Async => 0,
    };

    let mut bounds = vec![
        format!("{} servers", most(|slice| slice.servers as u64)),
        format!("{} terms", most(|slice| slice.max_term)),
    ];

    let counts: [(&str, &str, u64); 6] = [
        ("crash", "crashes", most(|slice| slice.crashes.into())),
        ("command", "commands", most(|slice| slice.commands.into())),
        ("membership change", "membership changes", most(|slice| slice.changes.len() as u64)),
        ("snapshot", "snapshots", most(|slice| slice.snapshots.into())),
        ("read", "reads", most(|slice| slice.reads.into())),
        ("transfer", "transfers", most(|slice| slice.transfers.into())),
    ];
    for (one, several, n) in counts.into_iter().filter(|(.., n)| *n > 0) {
        bounds.push(format!("{n} {}", if n > 1 { several } else { one }));
    }

    bounds.push(format!(
        "{} at a time (PULL-{})",
        counted(most(parked), "late message"),
        most(parked)
    ));

    let features: [(&str, Feature); 5] = [
        ("a node's settings", Slice::runs_a_node),
        ("any number of late messages (ASYNC)", |slice| slice.network == NetworkModel::Async),
        ("pre-vote", |slice| slice.election.pre_vote),
        ("leases and clocks", |slice| slice.lease.is_some()),
        ("cut links", |slice| !slice.cuts.is_empty()),
    ];
    let has = |feature: Feature| slices.iter().any(feature);
    bounds.extend(features.iter().filter(|(_, f)| has(*f)).map(|(name, _)| (*name).to_owned()));

    let absent = counts.iter().filter(|(.., n)| *n == 0).map(|(_, what, _)| *what);
    let absent = absent.chain(features.iter().filter(|(_, f)| !has(*f)).map(|(name, _)| *name));
    (bounds.join(", "), absent.collect::<Vec<_>>().join(", "))
}

/// How many states these slices have, and which witnesses they reached.
fn reached(slices: &[Slice], results: &ResultFile) -> String {
    let found: Vec<&RecordedResult> =
        slices.iter().filter_map(|slice| results.of(slice.name)).collect();
    if found.len() < slices.len() {
        return "Not recorded yet: `quorate-model claims` runs all checks and records it."
            .to_owned();
    }

    let states: u64 = found.iter().map(|found| found.unique).sum();
    let saw = |name: &String| found.iter().any(|found| found.witnesses.contains(name));
    let all = Witness::ALL.map(|witness| format!("{witness:?}"));
    let (seen, missing): (Vec<String>, Vec<String>) = all.into_iter().partition(saw);

    let mut text = format!("{states} states, and the witnesses {}", seen.join(", "));
    if !missing.is_empty() {
        text = format!("{text}; not {}", missing.join(", "));
    }
    text + "."
}

/// The results of the deep slices, and whether they apply to the current specification.
fn deep_results(claim: Claim, deep: &ResultFile) -> String {
    let mut groups: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for slice in slices::larger().iter().filter(|slice| slice.claims.contains(claim)) {
        if let Some(heading) = deep_heading(claim, slice, deep) {
            groups.entry(heading).or_default().push(slice.name);
        }
    }

    let groups = groups.iter().map(|(group, names)| format!("{group} {}.", names.join(", ")));
    joined(groups, "\n")
}

/// The words under which a deep slice is listed. `None` if the claim was not at stake in it.
fn deep_heading(claim: Claim, slice: &Slice, deep: &ResultFile) -> Option<String> {
    let found = deep.of(slice.name).filter(|it| it.claims.iter().any(|name| name == claim.name()));
    let Some(found) = found else { return Some("Not checked yet:".to_owned()) };

    let fails = found.verdict == format!("VIOLATED {claim}");
    if !fails && !stakes::is_at_stake(claim, slice, |it| found.reached(it)) {
        return None;
    }

    let verdict = if fails { "Fails on purpose" } else { "Holds" };
    Some(if found.bounds != slice.bounds() {
        format!("{verdict}, under other bounds than today's, in")
    } else if found.specification != SPECIFICATION {
        format!("{verdict} before the specification last changed, and was not run since, in")
    } else {
        format!("{verdict} in")
    })
}

fn mutants(claim: Claim) -> String {
    let names: Vec<&str> = mutants_of(claim).map(|mutant| mutant.name()).collect();
    let none = "None is assigned to this claim.";

    if !names.is_empty() {
        format!("The claim must catch {}.", names.join(", "))
    } else if claim == Claim::StableLeader {
        "model/tests/links.rs breaks rules under cut links, and the claim fails.".to_owned()
    } else if Benign::CLAIMS.contains(claim) {
        none.to_owned()
    } else {
        format!("{none} A constructed case in spec/tests/refuted shows that it can fail.")
    }
}
