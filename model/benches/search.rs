//! Measures how the search uses threads, memory and processes: `just search [SLICE]...`.
//!
//! Each figure comes from runs of `quorate-model check`, each in a process of its own. The runs of a
//! slice take turns, and a ratio is the median of the rounds.

use std::process::{Command, Stdio};

use clap::Parser;
use serde::{Deserialize, Serialize};

/// Stateright runs only slices of up to this many states, and only they get several rounds.
const SMALL: u64 = 5_000_000;

#[derive(Parser)]
struct Arguments {
    /// The slices. Stateright runs only the first one
    #[arg(default_values = ["replication", "lease-transfer", "deep-replication"])]
    slices: Vec<String>,
    /// The rounds for a slice of up to five million states. A larger one has a single round
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..))]
    rounds: u8,
    /// Print JSON
    #[arg(long)]
    json: bool,
    /// `cargo bench` passes this
    #[arg(long, hide = true)]
    bench: bool,
}

#[derive(Deserialize)]
struct Report {
    slices: Vec<Run>,
}

#[derive(Deserialize)]
struct Run {
    unique_states: u64,
    seconds: f64,
    peak_memory: u64,
    states_by_worker: Vec<u64>,
    /// The states and the peak memory before each level.
    levels: Vec<(u64, u64)>,
}

#[derive(Serialize)]
struct Figures {
    slice: String,
    states: u64,
    seconds_on_two_threads: f64,
    two_threads_against_one: f64,
    against_stateright: Option<f64>,
    peak_mib: f64,
    bytes_for_a_further_state: f64,
    largest_of_four_workers: f64,
    four_workers_against_two_threads: f64,
    peak_mib_of_one_of_four: f64,
}

fn run(slice: &str, options: &[&str]) -> Run {
    eprint!("{slice} {}: ", options.join(" "));
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate-model"));
    command.args(["check", slice, "--json", "-"]).args(options).stdin(Stdio::null());
    let output = command.output().expect("the program starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let report: Report = serde_json::from_slice(&output.stdout).expect("Linux reports memory");
    let run = report.slices.into_iter().next().expect("the name is a slice");
    eprintln!("{:.1} s", run.seconds);
    run
}

fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}

/// The growth of the peak memory for each state of the second half. The memory at the half is interpolated
/// between two levels.
fn further_bytes(run: &Run) -> f64 {
    let half = run.unique_states as f64 / 2.0;
    let levels: Vec<_> =
        run.levels.iter().map(|(states, bytes)| (*states as f64, *bytes as f64)).collect();
    let around =
        levels.windows(2).find(|pair| pair[1].0 >= half).expect("the slice has some levels");
    let ((before, low), (after, high)) = (around[0], around[1]);
    let at_half = low + (high - low) * (half - before) / (after - before);
    (run.peak_memory as f64 - at_half) / half
}

fn measure(slice: &str, rounds: u8, is_first: bool) -> Figures {
    let mut all: Vec<(Run, Run, Option<Run>, Run)> = Vec::new();
    while all.len() < rounds.into() && all.iter().all(|it| it.0.unique_states <= SMALL) {
        let (one, two) = (run(slice, &["--threads", "1"]), run(slice, &["--threads", "2"]));
        let compares = is_first && one.unique_states <= SMALL;
        let theirs = compares.then(|| run(slice, &["--threads", "2", "--stateright"]));
        all.push((one, two, theirs, run(slice, &["--processes", "4", "--threads", "1"])));
    }
    let of = |figure: fn(&Run, &Run, &Run) -> f64| {
        median(all.iter().map(|(one, two, _, four)| figure(one, two, four))).expect("a round ran")
    };
    let ratios =
        all.iter().filter_map(|(_, two, theirs, _)| Some(theirs.as_ref()?.seconds / two.seconds));
    Figures {
        slice: slice.to_owned(),
        states: all[0].0.unique_states,
        seconds_on_two_threads: of(|_, two, _| two.seconds),
        two_threads_against_one: of(|one, two, _| one.seconds / two.seconds),
        against_stateright: median(ratios),
        peak_mib: of(|_, two, _| (two.peak_memory >> 20) as f64),
        bytes_for_a_further_state: of(|_, two, _| further_bytes(two)),
        largest_of_four_workers: of(|_, _, four| {
            let largest = four.states_by_worker.iter().copied().max().unwrap_or(0);
            4.0 * largest as f64 / four.unique_states as f64
        }),
        four_workers_against_two_threads: of(|_, two, four| four.seconds / two.seconds),
        peak_mib_of_one_of_four: of(|_, _, four| (four.peak_memory >> 20) as f64),
    }
}

fn main() {
    let arguments = Arguments::parse();
    let measured = |(at, slice): (usize, &String)| measure(slice, arguments.rounds, at == 0);
    let all: Vec<Figures> = arguments.slices.iter().enumerate().map(measured).collect();
    if arguments.json {
        return println!("{}", serde_json::to_string_pretty(&all).expect("every key is a string"));
    }
    let row = |name: &str, cell: fn(&Figures) -> String| {
        let cells: String = all.iter().map(|it| format!("{:>18}", cell(it))).collect();
        println!("{name:<44}{cells}");
    };
    row("", |it| it.slice.clone());
    row("states", |it| it.states.to_string());
    row("seconds on two threads", |it| format!("{:.1}", it.seconds_on_two_threads));
    row("two threads against one", |it| format!("{:.2}", it.two_threads_against_one));
    row("against Stateright, both on two threads", |it| {
        it.against_stateright.map_or(String::new(), |ratio| format!("{ratio:.2}"))
    });
    row("peak memory, MiB", |it| format!("{:.0}", it.peak_mib));
    row("bytes for each further state", |it| format!("{:.0}", it.bytes_for_a_further_state));
    row("largest of four workers against even", |it| format!("{:.3}", it.largest_of_four_workers));
    row("time of four workers against two threads", |it| {
        format!("{:.2}", it.four_workers_against_two_threads)
    });
    row("peak memory of one of the four, MiB", |it| format!("{:.0}", it.peak_mib_of_one_of_four));
}
