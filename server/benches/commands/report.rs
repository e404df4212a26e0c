//! Prints the figures, with the worst ratio first.

use std::time::Duration;

use comfy_table::{CellAlignment, Table, presets};
use quorate_test_support::median::median;
use serde::Serialize;
use serde_json::json;

use crate::cases::exceptions;
use crate::turns::{CASE_TIME, DEPTH, REPEATS, ROUNDS};

/// The table cuts a longer case short.
const LONGEST_CASE: usize = 60;

/// What one repeat of a case costs.
#[derive(Clone, Copy, Serialize)]
pub(crate) struct TurnCost {
    clock_us: f64,
    cpu_us: f64,
}

/// The medians for one size of the input.
#[derive(Serialize)]
pub(crate) struct SizeCosts {
    size: u64,
    rounds: usize,
    quorate: TurnCost,
    valkey: TurnCost,
    cpu_ratio: f64,
    clock_ratio: f64,
}

pub(crate) struct CaseRow {
    pub(crate) case: &'static str,
    pub(crate) input: &'static str,
    /// The small input, and the large one.
    pub(crate) sizes: [SizeCosts; 2],
}

impl TurnCost {
    pub(crate) fn of_each(repeats: usize, clock: Duration, processor: Duration) -> TurnCost {
        let micros = |time: Duration| time.as_secs_f64() * 1e6 / repeats as f64;
        TurnCost { clock_us: micros(clock), cpu_us: micros(processor) }
    }
}

impl SizeCosts {
    /// `turns` has Quorate's costs, and then Valkey's.
    pub(crate) fn medians(size: u64, turns: [Vec<TurnCost>; 2]) -> SizeCosts {
        let rounds = turns[0].len();
        let [quorate, valkey] = turns.map(|costs| TurnCost {
            clock_us: median(costs.iter().map(|it| it.clock_us).collect()),
            cpu_us: median(costs.iter().map(|it| it.cpu_us).collect()),
        });

        let cpu_ratio = quorate.cpu_us / valkey.cpu_us;
        let clock_ratio = quorate.clock_us / valkey.clock_us;
        SizeCosts { size, rounds, quorate, valkey, cpu_ratio, clock_ratio }
    }

    fn figures(&self) -> [f64; 6] {
        let SizeCosts { quorate, valkey, cpu_ratio, clock_ratio, .. } = *self;
        [quorate.cpu_us, valkey.cpu_us, cpu_ratio, quorate.clock_us, valkey.clock_us, clock_ratio]
    }
}

impl CaseRow {
    fn worst_ratio(&self) -> f64 {
        let [small, large] = &self.sizes;
        small.cpu_ratio.max(large.cpu_ratio)
    }

    /// By which factor the processor time grows with the input, at Quorate and at Valkey.
    fn growth(&self) -> [f64; 2] {
        let [small, large] = &self.sizes;
        [large.quorate.cpu_us / small.quorate.cpu_us, large.valkey.cpu_us / small.valkey.cpu_us]
    }
}

pub(crate) fn print(mut rows: Vec<CaseRow>, as_json: bool) {
    rows.sort_by(|one, other| other.worst_ratio().total_cmp(&one.worst_ratio()));
    if as_json { print_json(&rows) } else { print_table(&rows) }
}

fn print_json(rows: &[CaseRow]) {
    for row in rows {
        let CaseRow { case, input, sizes: [small, large] } = row;
        let [quorate, valkey] = row.growth();
        let growth = json!({"quorate": quorate, "valkey": valkey});
        let row =
            json!({"case": case, "input": input, "small": small, "large": large, "growth": growth});
        println!("{row}");
    }
}

fn print_table(rows: &[CaseRow]) {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header([
        "case",
        "input",
        "CPU µs",
        "Valkey",
        "ratio",
        "clock µs",
        "Valkey",
        "ratio",
        "growth",
        "Valkey",
    ]);

    for row in rows {
        let cells = |case: &str, costs: &SizeCosts| {
            let mut cells = vec![case.to_owned(), format!("{} {}", costs.size, row.input)];
            cells.extend(costs.figures().map(shown));
            cells
        };
        let [small, large] = &row.sizes;
        table.add_row(cells(&row.case[..row.case.len().min(LONGEST_CASE)], small));
        table.add_row(cells("", large).into_iter().chain(row.growth().map(shown)));
    }
    for column in table.column_iter_mut().skip(1) {
        column.set_cell_alignment(CellAlignment::Right);
    }

    println!(
        "{table}\n\nCPU is the server's processor time, and growth is its factor from the small input to the large one.\n\
         A turn has up to {REPEATS} repeats in pipelines of {DEPTH}. Each figure is the median of {ROUNDS} turns, \
         or of as many as begin within {CASE_TIME:?} of CPU.\nA backup, a restart, a join and a restore run once."
    );
    for (commands, reason) in exceptions() {
        println!("No row for {commands}: {reason}");
    }
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    println!("load: {}", load.trim());
}

fn shown(figure: f64) -> String {
    let decimals = usize::from(figure < 100.0);
    format!("{figure:.decimals$}")
}
