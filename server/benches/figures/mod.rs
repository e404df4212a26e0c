//! Lets the servers of `just compare` take turns, and prints their figures.

use std::io;
use std::time::Duration;

use comfy_table::{Table, presets};
use quorate_test_support::median::median;
use serde_json::json;

use crate::kernel::{CallCounter, context_switches};
use crate::processes::processor_time;
use crate::{CompareOptions, Contender};

/// Counting slows system calls down, so they are counted in a further turn of this length.
const COUNTED_TURN: Duration = Duration::from_millis(250);

/// What one turn has measured.
#[derive(Clone, Copy, Default)]
pub(crate) struct TurnFigures {
    requests: f64,
    /// Requests a second.
    pub(crate) rate: f64,
    p50_millis: f64,
    p99_millis: f64,
    /// What all processes of the server have needed for one request.
    cpu_micros: f64,
    switches: f64,
}

/// Measures what the processes of a server need during a turn.
pub(crate) struct TurnMeter<'a> {
    processes: &'a [u32],
    time: Duration,
    switches: u64,
}

/// The medians of one server, for one kind of request.
pub(crate) struct ComparedRow {
    kind: String,
    server: String,
    figures: TurnFigures,
    /// Quorate's figure, divided by this server's in the same round.
    rate_ratio: f64,
    cpu_ratio: f64,
    /// For one request. `None` if the system does not tell.
    switches: Option<f64>,
    calls: Option<f64>,
}

impl TurnMeter<'_> {
    pub(crate) fn start(processes: &[u32]) -> TurnMeter<'_> {
        let switches = processes.iter().copied().map(context_switches).sum();
        TurnMeter { processes, time: processor_time(processes), switches }
    }

    pub(crate) fn finish(self, requests: f64, rate: f64, millis: [f64; 2]) -> TurnFigures {
        let now = TurnMeter::start(self.processes);
        let cpu_micros = now.time.saturating_sub(self.time).as_secs_f64() * 1e6 / requests;
        let switches = now.switches.saturating_sub(self.switches) as f64 / requests;

        let [p50_millis, p99_millis] = millis;
        TurnFigures { requests, rate, p50_millis, p99_millis, cpu_micros, switches }
    }
}

/// One row for each contender. `turn` loads the contender at a position for about so long.
pub(crate) fn rows_in_turns(
    kind: &str,
    contenders: &[Contender],
    options: &CompareOptions,
    mut turn: impl FnMut(usize, Duration) -> io::Result<TurnFigures>,
) -> io::Result<Vec<ComparedRow>> {
    let servers = contenders.len();
    let mut rounds = Vec::new();
    for round in 1..=options.rounds {
        eprintln!("{kind}: round {round} of {}", options.rounds);
        // The previous server may still be busy, so every other round has the reverse order.
        let mut figures = vec![TurnFigures::default(); servers];
        for at in (0..servers).map(|at| if round % 2 == 0 { servers - 1 - at } else { at }) {
            figures[at] = turn(at, options.seconds)?;
        }
        rounds.push(figures);
    }

    let mut rows = Vec::new();
    for (at, contender) in contenders.iter().enumerate() {
        let mut row = ComparedRow::of_rounds(kind, contender, at, &rounds);
        if let Some(counter) = CallCounter::start(&contender.processes) {
            let requests = turn(at, COUNTED_TURN)?.requests;
            row.calls = counter.finish().map(|calls| calls as f64 / requests);
        }
        rows.push(row);
    }
    Ok(rows)
}

impl ComparedRow {
    fn of_rounds(
        kind: &str,
        contender: &Contender,
        at: usize,
        rounds: &[Vec<TurnFigures>],
    ) -> ComparedRow {
        type Figure = fn(&TurnFigures) -> f64;
        let of = |figure: Figure| median(rounds.iter().map(|it| figure(&it[at])).collect());
        let ratio = |figure: Figure| {
            median(rounds.iter().map(|it| figure(&it[0]) / figure(&it[at])).collect())
        };

        let figures = TurnFigures {
            requests: of(|it| it.requests),
            rate: of(|it| it.rate),
            p50_millis: of(|it| it.p50_millis),
            p99_millis: of(|it| it.p99_millis),
            cpu_micros: of(|it| it.cpu_micros),
            switches: of(|it| it.switches),
        };
        let has_switches = context_switches(contender.processes[0]) > 0;
        ComparedRow {
            kind: kind.to_owned(),
            server: contender.name.clone(),
            figures,
            rate_ratio: ratio(|it| it.rate),
            cpu_ratio: ratio(|it| it.cpu_micros),
            switches: has_switches.then_some(figures.switches),
            calls: None,
        }
    }
}

pub(crate) fn print_rows(rows: &[ComparedRow], options: &CompareOptions) {
    if options.json { print_json(rows) } else { print_table(rows) }
}

fn print_json(rows: &[ComparedRow]) {
    for ComparedRow { kind, server, figures, rate_ratio, cpu_ratio, switches, calls } in rows {
        let row = json!({
            "kind": kind, "server": server, "rate": figures.rate,
            "ms": {"p50": figures.p50_millis, "p99": figures.p99_millis},
            "cpu_us": figures.cpu_micros, "ratio": rate_ratio, "cpu_ratio": cpu_ratio,
            "context_switches": switches, "system_calls": calls,
        });
        println!("{row}");
    }
}

fn print_table(rows: &[ComparedRow]) {
    let mut table = Table::new();
    let header = ["", "server", "a second", "p50 ms", "p99 ms", "CPU µs", "switches", "calls"];
    table.load_style(presets::NOTHING).set_header([&header[..], &["rate*", "CPU*"]].concat());

    let count = |count: Option<f64>| count.map(|it| format!("{it:.2}")).unwrap_or_default();
    for row in rows {
        table.add_row([
            row.kind.clone(),
            row.server.clone(),
            format!("{:.0}", row.figures.rate),
            format!("{:.1}", row.figures.p50_millis),
            format!("{:.1}", row.figures.p99_millis),
            format!("{:.1}", row.figures.cpu_micros),
            count(row.switches),
            count(row.calls),
            format!("{:.2}", row.rate_ratio),
            format!("{:.2}", row.cpu_ratio),
        ]);
    }

    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    println!("{table}");
    println!("CPU, context switches and system calls are for one request. The calls need `perf`");
    println!("* Quorate's, divided by this server's in the same round\nload: {}", load.trim());
}
