//! Measures how the search uses threads, memory and processes: `just search [SLICE]...`.
//!
//! Each figure comes from runs of `quorate-model check`, each in a process of its own. The runs of a
//! slice take turns, and a ratio is the median of the rounds.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use clap::Parser;
use quorate_test_support::median::median;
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
    /// Another build of `quorate-model` with the feature `distributed`, which takes turns too
    #[arg(long, value_name = "PROGRAM")]
    against: Option<PathBuf>,
    /// Leave out the runs on one thread and with Stateright
    #[arg(long)]
    only_workers: bool,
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
    #[serde(skip)]
    cpu_seconds: f64,
}

#[derive(Serialize)]
struct Figures {
    slice: String,
    states: u64,
    seconds_on_two_threads: f64,
    two_threads_against_one: Option<f64>,
    against_stateright: Option<f64>,
    peak_mib: f64,
    bytes_for_a_further_state: f64,
    largest_of_four_workers: f64,
    four_workers_against_two_threads: f64,
    peak_mib_of_one_of_four: f64,
    cpu_of_two_workers_against_two_threads: f64,
    cpu_of_four_workers_against_two_threads: f64,
    /// The program of `--against`.
    other_cpu_of_four_workers_against_two_threads: Option<f64>,
    other_bytes_for_a_further_state: Option<f64>,
}

/// The runs of one slice that are compared with each other.
struct Round {
    one: Option<Run>,
    two: Run,
    stateright: Option<Run>,
    two_workers: Run,
    four_workers: Run,
    /// Two threads and four workers of the program of `--against`.
    other: Option<[Run; 2]>,
}

fn run(program: &Path, slice: &str, options: &str) -> Run {
    eprint!("{} {slice} {options}: ", program.file_name().unwrap_or_default().display());
    let (mut command, before) = (Command::new(program), cpu_seconds_of_children());
    command.args(["check", slice, "--json", "-"]).args(options.split(' ')).stdin(Stdio::null());
    let output = command.output().expect("the program starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let report: Report = serde_json::from_slice(&output.stdout).expect("Linux reports memory");
    let run = report.slices.into_iter().next().expect("the name is a slice");
    let cpu_seconds = cpu_seconds_of_children() - before;
    eprintln!("{:.1} s, {cpu_seconds:.1} s of processor time", run.seconds);
    Run { cpu_seconds, ..run }
}

/// The user and system time of all runs that have ended, with their workers.
fn cpu_seconds_of_children() -> f64 {
    let text = std::fs::read_to_string("/proc/self/stat").expect("this is Linux");
    let ticks = text.split(' ').skip(15).take(2).filter_map(|it| it.parse::<f64>().ok());
    ticks.sum::<f64>() / 100.0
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

fn round(slice: &str, arguments: &Arguments, is_first: bool) -> Round {
    let ours = |options| run(Path::new(env!("CARGO_BIN_EXE_quorate-model")), slice, options);
    let (threads, workers) = ("--threads 2", "--processes 4 --threads 1");
    let one = (!arguments.only_workers).then(|| ours("--threads 1"));
    let (two, four_workers) = (ours(threads), ours(workers));
    let other = arguments
        .against
        .as_deref()
        .map(|program| [threads, workers].map(|it| run(program, slice, it)));
    let two_workers = ours("--processes 2 --threads 1");
    let compares = is_first && one.is_some() && two.unique_states <= SMALL;
    let stateright = compares.then(|| ours("--threads 2 --stateright"));
    Round { one, two, stateright, two_workers, four_workers, other }
}

fn measure(slice: &str, arguments: &Arguments, is_first: bool) -> Figures {
    let mut all: Vec<Round> = Vec::new();
    while all.len() < arguments.rounds.into() && all.iter().all(|it| it.two.unique_states <= SMALL)
    {
        all.push(round(slice, arguments, is_first));
    }
    let of = |figure: fn(&Round) -> f64| median(all.iter().map(figure).collect());
    let if_run = |figure: fn(&Round) -> Option<f64>| {
        all.iter().map(figure).collect::<Option<_>>().map(median)
    };
    Figures {
        slice: slice.to_owned(),
        states: all[0].two.unique_states,
        seconds_on_two_threads: of(|it| it.two.seconds),
        two_threads_against_one: if_run(|it| Some(it.one.as_ref()?.seconds / it.two.seconds)),
        against_stateright: if_run(|it| Some(it.stateright.as_ref()?.seconds / it.two.seconds)),
        peak_mib: of(|it| (it.two.peak_memory >> 20) as f64),
        bytes_for_a_further_state: of(|it| further_bytes(&it.two)),
        largest_of_four_workers: of(|Round { four_workers: four, .. }| {
            let largest = four.states_by_worker.iter().copied().max().unwrap_or(0);
            4.0 * largest as f64 / four.unique_states as f64
        }),
        four_workers_against_two_threads: of(|it| it.four_workers.seconds / it.two.seconds),
        peak_mib_of_one_of_four: of(|it| (it.four_workers.peak_memory >> 20) as f64),
        cpu_of_two_workers_against_two_threads: of(|it| {
            it.two_workers.cpu_seconds / it.two.cpu_seconds
        }),
        cpu_of_four_workers_against_two_threads: of(|it| {
            it.four_workers.cpu_seconds / it.two.cpu_seconds
        }),
        other_cpu_of_four_workers_against_two_threads: if_run(|it| {
            it.other.as_ref().map(|[two, four]| four.cpu_seconds / two.cpu_seconds)
        }),
        other_bytes_for_a_further_state: if_run(|it| Some(further_bytes(&it.other.as_ref()?[0]))),
    }
}

fn main() {
    let arguments = Arguments::parse();
    if let Some(missing) = arguments.against.as_ref().filter(|program| !program.is_file()) {
        eprintln!("{} is no file: give --against an absolute path", missing.display());
        std::process::exit(2);
    }
    let measured = |(at, slice): (usize, &String)| measure(slice, &arguments, at == 0);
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
    row("two threads against one", |it| shown(it.two_threads_against_one, 2));
    row("against Stateright, both on two threads", |it| shown(it.against_stateright, 2));
    row("peak memory, MiB", |it| format!("{:.0}", it.peak_mib));
    row("bytes for each further state", |it| format!("{:.0}", it.bytes_for_a_further_state));
    row("largest of four workers against even", |it| format!("{:.3}", it.largest_of_four_workers));
    row("time of four workers against two threads", |it| {
        format!("{:.2}", it.four_workers_against_two_threads)
    });
    row("peak memory of one of the four, MiB", |it| format!("{:.0}", it.peak_mib_of_one_of_four));
    row("CPU of two workers against two threads", |it| {
        format!("{:.2}", it.cpu_of_two_workers_against_two_threads)
    });
    row("CPU of four workers against two threads", |it| {
        format!("{:.2}", it.cpu_of_four_workers_against_two_threads)
    });
    if arguments.against.is_some() {
        row("  the same for the other program", |it| {
            shown(it.other_cpu_of_four_workers_against_two_threads, 2)
        });
        row("  its bytes for each further state", |it| {
            shown(it.other_bytes_for_a_further_state, 0)
        });
    }
}

fn shown(figure: Option<f64>, digits: usize) -> String {
    figure.map_or(String::new(), |figure| format!("{figure:.digits$}"))
}
