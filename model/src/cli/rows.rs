//! Prints the result of each slice as soon as it is there.

use std::cell::Cell;

use quorate_checker::search::check::{SliceResult, Verdict};
use quorate_checker::state_space::slice::Slice;
use quorate_testbed::server::narrate::joined;

use super::text::Align::{Number, Text};
use super::text::{Columns, grouped, longest};

/// The table of results. Its widths follow from the names and the expected verdicts, so that each
/// row can be printed before the next result is known.
pub(super) struct Rows {
    columns: Columns<4>,
    verbose: bool,
    has_printed_header: Cell<bool>,
}

impl Rows {
    pub(super) fn new(slices: &[Slice], verbose: bool) -> Rows {
        let verdicts: Vec<String> =
            slices.iter().map(|slice| marked(slice.declared.into(), slice)).collect();
        let columns = Columns([
            ("slice", Text(longest(slices.iter().map(|slice| slice.name).chain(["slice"])))),
            ("verdict", Text(longest(verdicts.iter().map(String::as_str).chain(["EXHAUSTED"])))),
            ("states", Number(11)),
            ("seconds", Number(7)),
        ]);
        Rows { columns, verbose, has_printed_header: Cell::new(false) }
    }

    /// Prints the result, and the header before the first one.
    pub(super) fn print(&self, run: &SliceResult) {
        if !self.has_printed_header.replace(true) {
            self.columns.print_header();
        }

        self.columns.print([
            run.slice.name.to_owned(),
            marked(run.verdict(), &run.slice),
            grouped(run.unique),
            format!("{:.1}", run.seconds),
        ]);

        if self.verbose {
            say_folded!("   {}\n   {}", run.slice.bounds(), details(run));
        } else if run.slice.is_custom() {
            say_folded!("   {}", run.slice.bounds_in_words());
        }
    }
}

/// The verdict, with a mark on a violation that the slice is there to show.
fn marked(verdict: Verdict, slice: &Slice) -> String {
    let is_expected = matches!(verdict, Verdict::Violated(_)) && verdict.is(slice.declared);
    format!("{verdict}{}", if is_expected { " (expected)" } else { "" })
}

/// How the search went.
fn details(run: &SliceResult) -> String {
    let mut parts = vec![
        format!(
            "{} claims, {} of them settled while at stake",
            run.slice.claims.iter().count(),
            run.at_stake().iter().count()
        ),
        format!("{} states including duplicates", grouped(run.generated)),
    ];

    parts.extend(run.depth.map(|depth| format!("depth {depth}")));
    parts.extend(run.peak_memory.map(|bytes| format!("peak memory so far {} MiB", bytes >> 20)));
    if run.shares.len() > 1 {
        parts.push(format!(
            "states by worker {}",
            joined(run.shares.iter().map(|it| grouped(*it)), " + ")
        ));
    }
    if run.spilled > 0 {
        parts.push(format!("{} fingerprints on disk", grouped(run.spilled)));
    }
    parts.push(format!("{:.0e} hash collisions expected", run.collision_estimate()));
    parts.join(", ")
}
