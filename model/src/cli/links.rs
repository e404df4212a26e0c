//! The patterns of cut links in the command `quorate-model check`.

use quorate_checker::links::pattern::{PATTERNS, Pattern};
use quorate_checker::links::run::{PatternResult, check_all};
use quorate_checker::links::{story, table as text};
use quorate_testbed::rules::guards::Guards;

use super::{
    AS_DECLARED, INCOMPLETE, PROGRAM, Usage, VIOLATED, counted, folded, grouped, spinner, table,
    unknown,
};

/// The name that selects all patterns.
const ALL: &str = "links";

/// Separates the names of patterns from those of slices. `links` selects all patterns, and
/// `links/one-link` selects one.
pub(super) fn choose(names: &[String]) -> Result<(Vec<&'static Pattern>, Vec<String>), Usage> {
    let prefix = format!("{ALL}/");
    let known: Vec<String> = PATTERNS.iter().map(|p| format!("{prefix}{}", p.name)).collect();
    let known: Vec<&str> = known.iter().map(String::as_str).collect();

    let mut chosen = Vec::new();
    let mut others = Vec::new();
    for name in names {
        match name.strip_prefix(&prefix) {
            Some(pattern) => {
                let found = PATTERNS.iter().find(|other| other.name == pattern);
                chosen.push(found.ok_or_else(|| unknown("pattern", name, &known))?);
            }
            None if name == ALL => chosen.extend(PATTERNS),
            None => others.push(name.clone()),
        }
    }
    Ok((chosen, others))
}

/// Checks the patterns, with a progress line on a terminal.
pub(super) fn check(patterns: &[&'static Pattern], threads: usize) -> Vec<PatternResult> {
    let bar = spinner();
    check_all(patterns, threads, &|at, all| bar.set_message(format!("{ALL} {at}/{all}")))
}

/// Prints the table of results: live / stable.
pub(super) fn print(cells: &[PatternResult]) {
    let columns = text::columns();
    let names: Vec<&str> = [ALL].into_iter().chain(columns.iter().map(String::as_str)).collect();
    let rows =
        text::rows(cells).into_iter().map(|(name, row)| [vec![name.to_owned()], row].concat());
    let legend = "Live / stable when links are cut for good, with P pre-vote, S the promise not to vote, \
                  and Q check-quorum:";
    say!("{}\n\n{}", folded(legend), table(&names, &[], rows));
}

/// Explains why a pattern is not live or not stable under one combination of election protections.
pub(super) fn print_explanation(cell: &PatternResult) {
    for story in story::stories(cell, Guards::sound()) {
        let name = cell.pattern.name;
        say_folded!("\n{ALL}/{name} with {}:\n{}", cell.election, story.text);
        let with = text::column(cell.election);
        say!("{PROGRAM} explore {ALL}/{name} --with {with} --claim {}", story.claim);
    }
}

/// Prints every unexpected result, and returns the exit code.
pub(super) fn conclude(cells: &[PatternResult]) -> u8 {
    let mut code = AS_DECLARED;
    for cell in cells.iter().filter(|cell| !cell.is_as_declared()) {
        let shown = text::word(cell.shown());
        let declared = text::word(Some(cell.declared));
        let name = cell.pattern.name;
        let switches = cell.election;
        say!("{ALL}/{name} with {switches} is {shown}, expected {declared} (live / stable)");
        let has_finished = cell.shown().is_some();
        code = code.max(if has_finished { VIOLATED } else { INCOMPLETE });
        print_explanation(cell);
    }

    if code == AS_DECLARED {
        let unique: u64 = cells.iter().map(|cell| cell.unique as u64).sum();
        let cycles = cells.iter().filter(|cell| cell.lasso.is_some()).count();
        let stuck = cells.iter().filter(|cell| cell.stuck.is_some()).count();
        let cells = counted(cells.len(), "cell");
        let states = grouped(unique);
        say!("\n{cells} as expected: {states} states, {stuck} cells not live, {cycles} not stable");
    }
    code
}
