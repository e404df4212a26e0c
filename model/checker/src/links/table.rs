//! Formats the table of patterns and election protections.

use super::pattern::{COMBINATIONS, PATTERNS, PatternVerdict};
use super::run::PatternResult;
use crate::state_space::slice::Protections;

/// The text of a cell: live / stable.
#[must_use]
pub fn word(shown: Option<PatternVerdict>) -> String {
    let word = |yes| if yes { "yes" } else { "no" };
    shown.map_or("INCOMPLETE".to_owned(), |PatternVerdict { live, stable }| {
        format!("{}/{}", word(live), word(stable))
    })
}

/// The names of the columns: a letter for each election protection, `P` for pre-vote, `S` for the
/// promise not to vote (stickiness) and `Q` for check-quorum.
#[must_use]
pub fn columns() -> Vec<String> {
    COMBINATIONS.into_iter().map(column).collect()
}

/// The name of the column of these protections.
#[must_use]
pub fn column(Protections { pre_vote, stickiness, check_quorum }: Protections) -> String {
    let letters = [(pre_vote, 'P'), (stickiness, 'S'), (check_quorum, 'Q')];
    let on: String = letters.iter().filter(|(on, _)| *on).map(|(_, letter)| letter).collect();
    if on.is_empty() { "none".to_owned() } else { on }
}

/// A row for each pattern of these cells: its name, and a text for each combination.
#[must_use]
pub fn rows(cells: &[PatternResult]) -> Vec<(&'static str, Vec<String>)> {
    let row = |name: &str| {
        let of = cells.iter().filter(|cell| cell.pattern.name == name);
        of.map(|cell| word(cell.shown())).collect::<Vec<_>>()
    };
    let rows = PATTERNS.iter().map(|pattern| (pattern.name, row(pattern.name)));
    rows.filter(|(_, row)| !row.is_empty()).collect()
}
