//! A table with one row for each family, in place of its many scenarios.

use quorate_spec::Term;

use super::bounds::{changed_bounds, clocks};
use super::commands::has_arguments;
use super::text::{grouped, listed, wrapped};
use super::{Outcome, Verdict};
use crate::{Group, Scenario, families};

const SUBJECT: &str = "A family has each change of voters among its servers, which are the old and \
the new voters together. Changes that differ only in names count once. The voters that leave are all \
removed, or all become learners. ES counts the scenarios that test ElectionSafety: a candidate \
could win a term that another has led. QI counts those that test QuorumIntersection: two majorities \
could miss each other. With 0, a family is no evidence for that property. With 1 campaign at a time, \
a family is little evidence about votes, whatever its ES.";

/// [`additions`] names each difference from these bounds.
const BOUNDS: &str = "Unless a row adds more, there is 1 request for a change, and n0 leads term 1. A \
second term allows an election, but its leader sends no entries. New servers have empty disks. There is \
1 campaign at a time, and never more than 1 pre-vote. No message is lost or duplicated. 1 is in flight, \
with extra room for those that tell servers of their removal. There are no crashes, commands, reads, \
snapshots, slow disks or clocks. A step that exceeds a bound is left out.";

/// The searches of all scenarios of one family. A time limit may have ended some.
pub(super) struct Row<'a> {
    name: &'static str,
    outcomes: Vec<&'a Outcome>,
}

/// The families that these outcomes cover whole, with the same bounds in each scenario.
pub(super) fn rows(all: &[Outcome]) -> Vec<Row<'_>> {
    families().filter_map(|(name, scenarios)| Row::of(name, scenarios, all)).collect()
}

/// The table, between two paragraphs that explain it. Only complete searches count.
pub(super) fn table(rows: &[Row], has_commands: bool) -> Vec<String> {
    let begun = Vec::from_iter(rows.iter().filter(|row| row.complete().next().is_some()));
    if begun.is_empty() {
        return Vec::new();
    }

    let mut sentences = vec![BOUNDS.to_owned()];
    for row in begun.iter().filter(|row| row.bounds().ticks > 0) {
        sentences.push(format!("In `{}`: {}", row.name, clocks(row.bounds())));
    }
    if begun.iter().any(|row| row.bounds().loses_snapshots) {
        sentences.push("Where a crash loses a snapshot, only leaders take snapshots.".to_owned());
    }
    sentences.extend(left_out(rows));
    if has_commands {
        sentences.push("-v prints all bounds.".to_owned());
    }

    vec![wrapped(SUBJECT, ""), lines(&begun).join("\n"), wrapped(&sentences.join(" "), "")]
}

/// A table of several families could seem to have them all.
fn left_out(rows: &[Row]) -> Option<String> {
    let absent = families().filter(|(name, _)| rows.iter().all(|row| row.name != *name));
    let names = Vec::from_iter(absent.map(|(name, _)| format!("`{name}`")));

    (rows.len() > 1 && !names.is_empty())
        .then(|| format!("The table leaves out {}.", listed(&names)))
}

fn lines(rows: &[&Row]) -> Vec<String> {
    // A flag such as `--crashes 1` would otherwise add a line to each row.
    let mut shared = additions(rows[0].bounds());
    shared.retain(|it| rows.iter().all(|row| additions(row.bounds()).contains(it)));
    if rows.len() == 1 {
        shared.clear();
    }

    let heads = ["family", "servers", "terms", "scenarios", "ES", "QI", "states"];
    let mut lines = vec![line(heads.map(str::to_owned), &["adds".to_owned()])];
    for row in rows {
        let mut own = additions(row.bounds());
        own.retain(|it| !shared.contains(it));
        lines.push(line(row.cells(), &own));
    }

    if !shared.is_empty() {
        lines.push(wrapped(&format!("Each row also adds {}.", listed(&shared)), ""));
    }
    lines
}

impl<'a> Row<'a> {
    fn of(name: &'static str, scenarios: &[Scenario], all: &'a [Outcome]) -> Option<Row<'a>> {
        let mut outcomes = Vec::new();
        for scenario in scenarios {
            outcomes.push(all.iter().find(|it| it.scenario.name == scenario.name)?);
        }

        // Another crate may have changed any field, and the table has words only for the flags.
        let flags = changed_bounds(&outcomes[0].scenario);
        let is_alike = |it: &Scenario| has_arguments(it) && changed_bounds(it) == flags;

        outcomes.iter().all(|it| is_alike(&it.scenario)).then_some(Row { name, outcomes })
    }

    pub(super) fn has(&self, outcome: &Outcome) -> bool {
        self.outcomes.iter().any(|it| std::ptr::eq(*it, outcome))
    }

    /// The first scenario has a new server, so it also shows how such servers begin.
    fn bounds(&self) -> &Scenario {
        &self.outcomes[0].scenario
    }

    fn complete(&self) -> impl Iterator<Item = &'a Outcome> + Clone {
        self.outcomes.iter().copied().filter(|it| it.is_complete())
    }

    /// How many scenarios test this property. A search for another property goes on after a violation.
    fn testing(&self, property: &str) -> usize {
        let tests = |it: &&Outcome| {
            it.says(property, Verdict::Holds) || it.says(property, Verdict::Violated)
        };
        self.complete().filter(tests).count()
    }

    fn cells(&self) -> [String; 7] {
        let sizes = self.complete().map(|it| it.scenario.servers.ids().count());
        let least = sizes.clone().min().unwrap_or(0);
        let most = sizes.max().unwrap_or(0);

        let searched = self.complete().count();
        let all = self.outcomes.len();

        [
            self.name.to_owned(),
            if least == most { most.to_string() } else { format!("{least}-{most}") },
            self.bounds().max_term.0.to_string(),
            if searched == all { all.to_string() } else { format!("{searched}/{all}") },
            self.testing("ElectionSafety").to_string(),
            self.testing("QuorumIntersection").to_string(),
            grouped(self.complete().map(|it| it.states).sum()),
        ]
    }
}

/// Each further addition gets a line of its own, in the last column.
fn line(cells: [String; 7], additions: &[String]) -> String {
    let [name, servers, terms, scenarios, elections, quorums, states] = cells;

    // The first two columns share their width, so the longest name reaches below the head `servers`.
    let width = 24_usize.saturating_sub(name.len());
    let start = format!(
        "{name} {servers:>width$} {terms:>5} {scenarios:>9} {elections:>2} {quorums:>2} {states:>11} "
    );

    let separator = format!("\n{}", " ".repeat(start.len()));
    format!("{start}{}", additions.join(&separator)).trim_end().to_owned()
}

/// How the bounds of this scenario differ from [`BOUNDS`].
fn additions(scenario: &Scenario) -> Vec<String> {
    let Scenario { max_term, max_candidates, last_sending_term, in_flight, .. } = *scenario;
    let mut additions = Vec::new();

    for (has_it, words) in [
        (scenario.requests_for_any_voters == 2, "any 2 requests"),
        (max_term > Term(1) && scenario.may_campaign.is_some(), "only n0 campaigns"),
        (max_candidates == Some(2), "2 campaigns at once"),
        (max_term > Term(1) && last_sending_term == Some(Term(2)), "2nd leader sends too"),
        (scenario.learners != Group::default(), "joining as learners"),
        (scenario.has_transfers, "handovers"),
        (scenario.ticks > 0, "leases and clocks"),
        (scenario.has_snapshots && !scenario.loses_snapshots, "snapshots"),
        (scenario.loses_snapshots, "lost snapshots"),
        (scenario.shares_snapshots, "copies of snapshots"),
        (scenario.has_stores, "durable stores"),
        (scenario.has_slow_disks, "slow disks"),
        (scenario.is_lossy, "lost messages"),
    ] {
        additions.extend(has_it.then(|| words.to_owned()));
    }

    for (bound, singular, plural) in [
        (scenario.commands, "command", "commands"),
        (scenario.reads, "read", "reads"),
        (scenario.crashes, "crash", "crashes"),
    ] {
        match bound {
            Some(0) => {}
            Some(1) => additions.push(format!("1 {singular}")),
            Some(most) => additions.push(format!("{most} {plural}")),
            None => additions.push(format!("any {plural}")),
        }
    }

    if in_flight > 1 {
        additions.push(format!("{in_flight} messages in flight"));
    }
    additions
}
