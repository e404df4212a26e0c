//! Prints the table of leases: parameter sets on both sides of the inequality, in both encodings.

use quorate_checker::search::check::{SliceResult, Verdict};
use quorate_checker::server::clocks::{Assumption, Clocks, Encoding};

use super::{counted, table};

/// The key of a parameter set: assumption, election timeout and lease.
type LeaseKey = (Assumption, u64, u64);

/// Prints the table if any timed slices ran.
pub(super) fn print(checked: &[SliceResult]) {
    let direct = checked.iter().filter(|run| !run.slice.actors);
    let timed: Vec<_> = direct.filter_map(|run| Some((lease_key(run)?, run))).collect();
    let mut sets: Vec<LeaseKey> = timed.iter().map(|(set, _)| *set).collect();
    sets.sort_unstable();
    sets.dedup();
    if sets.is_empty() {
        return;
    }

    let header = ["clocks", "ε", "E", "L", "rule", "", "a clock per server", "one shared clock"];
    let rows = table(&header, &[1, 2, 3], sets.into_iter().map(|set| row(set, &timed)));
    say!(
        "\nLeases of L ticks, with promises of E ticks:\n{rows}\n skew: all clocks are within ε of each \
         other\n drift: no clock gains more than ε on another"
    );
}

/// A parameter set, its inequality, and its verdict in each encoding.
fn row(set: LeaseKey, timed: &[(LeaseKey, &SliceResult)]) -> Vec<String> {
    let (assumption, election_timeout, lease) = set;
    let (name, times) = match assumption {
        Assumption::Skew(_) => ("skew", 2),
        Assumption::Drift(_) => ("drift", 1),
    };
    let bound = assumption.bound();
    let is_kept = lease + times * bound <= election_timeout;

    let sign = if is_kept { "≤" } else { ">" };
    let factor = if times == 1 { String::new() } else { format!("{times}·") };
    let mut row = vec![
        name.to_owned(),
        bound.to_string(),
        election_timeout.to_string(),
        lease.to_string(),
        format!("{lease} + {factor}{bound} {sign} {election_timeout}"),
        if is_kept { "kept" } else { "broken" }.to_owned(),
    ];

    for encoding in [Encoding::PerServer, Encoding::Global] {
        let run = timed.iter().find(|(other, run)| {
            *other == set && run.slice.clocks.is_some_and(|clocks| clocks.encoding == encoding)
        });
        row.push(run.map_or("-".to_owned(), |(_, run)| verdict(run)));
    }
    row
}

fn lease_key(run: &SliceResult) -> Option<LeaseKey> {
    let Clocks { assumption, election_timeout, .. } = run.slice.clocks?;
    Some((assumption, election_timeout, run.slice.lease?))
}

/// The verdict, with the number of steps to a violation.
fn verdict(run: &SliceResult) -> String {
    match (run.verdict(), run.violations.first()) {
        (Verdict::Violated(_), Some(violation)) => {
            format!("fails in {}", counted(violation.steps, "step"))
        }
        (verdict, _) => verdict.to_string(),
    }
}
