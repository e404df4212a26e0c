//! The command `quorate-model math jitter`.

use std::path::PathBuf;

use clap::value_parser;
use quorate_lab::math::estimate::Estimate;
use quorate_lab::math::jitter::{JitterRow, NARROWEST, RULE, Setting, recommended};
use quorate_spec::{Duration, Params};
use serde::Serialize;

use super::units::{TimeUnit, shown, time};
use super::{SEED, map_with_progress, percent, percents};
use crate::cli::{AS_DECLARED, Usage, folded, grouped, table, writable, write_report};

/// The recommended window for four servers, in round trips. All three survivors must agree, so with
/// [`RULE`] more than one first vote in ten would split.
const WINDOW_FOR_FOUR: f64 = 15.0;

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The numbers of servers
    #[arg(long, value_name = "N", value_delimiter = ',', default_values_t = [3, 5, 7],
        value_parser = value_parser!(u64).range(3..=12))]
    nodes: Vec<u64>,
    /// The widths of the window for random election timeouts, in round trips
    #[arg(long, value_name = "W", value_delimiter = ',', default_values_t = [1.0, 2.0, 5.0, 10.0, 20.0, 50.0],
        value_parser = window)]
    window: Vec<f64>,
    /// Your measured round trip, such as `2ms`: recommends parameters, and shows times in its unit
    #[arg(long, value_name = "TIME", value_parser = time)]
    rtt: Option<Duration>,
    /// The number of runs for each setting
    #[arg(long, value_name = "N", default_value_t = 2_000, value_parser = value_parser!(u32).range(2..=10_000_000))]
    runs: u32,
    /// The seed of all random numbers
    #[arg(long, value_name = "N", default_value_t = SEED)]
    seed: u64,
    /// Write the results to this file as JSON; `-` is standard output
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
}

fn window(text: &str) -> Result<f64, String> {
    let number = text.parse().ok().filter(|number| (NARROWEST..=1_000.0).contains(number));
    number.ok_or_else(|| format!("give a number of round trips from {NARROWEST} to 1000"))
}

/// The content of the `--json` file. Times are in round trips.
#[derive(Serialize)]
struct JitterReport {
    seed: u64,
    rows: Vec<JitterRow>,
    /// The parameters for the measured round trip, in nanoseconds.
    recommended: Option<Params>,
}

pub(super) fn run(arguments: &Arguments) -> Result<u8, Usage> {
    writable(&arguments.json)?;
    let widest = arguments.nodes.iter().copied().map(recommended_window).fold(RULE, f64::max);
    let recommended = arguments.rtt.map(|rtt| recommend(rtt, widest)).transpose()?;

    let mut settings = Vec::new();
    for &servers in &arguments.nodes {
        for pre_vote in [true, false] {
            settings.extend(arguments.window.iter().map(|&window| Setting {
                servers,
                pre_vote,
                window,
            }));
        }
    }
    let run = |setting: &Setting| JitterRow::of(*setting, arguments.runs as usize, arguments.seed);
    let rows = map_with_progress("math jitter", &settings, run);

    print(&rows, arguments.rtt);
    if let (Some(rtt), Some(params)) = (arguments.rtt, &recommended) {
        say!("\n{}", advice(rtt, params, &arguments.nodes, widest));
    }
    write_report(&arguments.json, &JitterReport { seed: arguments.seed, rows, recommended })?;
    Ok(AS_DECLARED)
}

fn recommended_window(servers: u64) -> f64 {
    if servers == 4 { WINDOW_FOR_FOUR } else { RULE }
}

fn recommend(rtt: Duration, window: f64) -> Result<Params, Usage> {
    let params = recommended(rtt)
        .map_err(|error| Usage(format!("no parameters for that round trip: {error}")))?;
    Ok(Params { election_jitter: Duration((rtt.0 as f64 * window).round() as u64), ..params })
}

/// Prints a table about split votes, and one about the time without a leader.
fn print(rows: &[JitterRow], rtt: Option<Duration>) {
    let unit = rtt.map(TimeUnit::of);
    // The measurements are in round trips.
    let time = |round_trips: f64| match (rtt, unit) {
        (Some(rtt), Some(unit)) => format!("{:.1}", unit.count(round_trips * rtt.0 as f64)),
        _ => format!("{round_trips:.1}"),
    };
    let interval = |it: Estimate| format!("{} to {}", time(it.low), time(it.high));

    let votes = by_setting(rows, ["split votes", "formula", "95 %", "lost terms", "95 %"], |row| {
        let [split, splits] = percents(row.split);
        let lost = row.burnt;
        let range = format!("{:.2} to {:.2}", lost.low, lost.high);
        [split, percent(row.split_by_formula), splits, format!("{:.2}", lost.value), range]
    });

    let times = by_setting(rows, ["mean time", "formula", "95 %", "p99", "95 %"], |row| {
        let JitterRow { mean, mean_by_formula, p99, .. } = *row;
        [time(mean.value), time(mean_by_formula), interval(mean), time(p99.value), interval(p99)]
    });

    let runs = grouped(rows.first().map_or(0, |row| row.runs as u64));
    let unit = unit.map_or("round trips", |unit| unit.name);

    say!("How often the first vote splits, so that no server wins:\n\n{votes}\n");
    say!("How long the cluster has no leader, in {unit}:\n\n{times}\n");
    say_folded!(
        " {runs} runs in each row, with 95 % confidence intervals. A lost term has no leader. The \
             election timeout is 10 RTT, and the heartbeat interval is 1 RTT. An arrow marks each row \
             with the recommended window: 10 RTT, or 15 RTT for four servers."
    );
}

/// A table whose first columns describe the setting.
fn by_setting(
    rows: &[JitterRow],
    columns: [&str; 5],
    cells: impl Fn(&JitterRow) -> [String; 5],
) -> String {
    let header = [&["servers", "pre-vote", "window", ""][..], &columns[..]].concat();
    let rows = rows.iter().map(|row| setting(&row.setting).into_iter().chain(cells(row)));
    table(&header, &[0, 2, 4, 5, 6, 7, 8], rows)
}

fn setting(Setting { servers, pre_vote, window }: &Setting) -> [String; 4] {
    [
        servers.to_string(),
        if *pre_vote { "on" } else { "off" }.to_owned(),
        format!("{window} RTT"),
        if *window == recommended_window(*servers) { "◀" } else { "" }.to_owned(),
    ]
}

/// The recommended parameters, in words and as code.
fn advice(rtt: Duration, params: &Params, sizes: &[u64], window: f64) -> String {
    let Params { election_timeout, election_jitter, heartbeat_interval, pre_vote, .. } = *params;
    let longest = shown(Duration(election_timeout.0.saturating_add(election_jitter.0)));
    let shortest = shown(election_timeout);
    let heartbeat = shown(heartbeat_interval);
    let splits = sizes.iter().map(|&servers| {
        let setting = Setting { servers, pre_vote, window };
        format!("{} with {servers}", percent(setting.split_vote()))
    });

    // `Params::new` makes the window as wide as the election timeout.
    let wider = if election_jitter == election_timeout {
        String::new()
    } else {
        format!("\n Then set its field election_jitter to Duration({}).", election_jitter.0)
    };

    folded(&format!(
        "for a round trip of {}: a heartbeat every {heartbeat}, election timeouts from {shortest} to {longest}\n \
         in nanoseconds: Params::new(Duration({}), Duration({})){wider}\n \
         The first vote splits in {} servers.\n \
         Measure your worst link at its worst moment, and include the disks on both sides. If your \
         machines sometimes pause for longer than {shortest}, the cluster loses its leader each time. \
         Then raise both values.",
        shown(rtt),
        election_timeout.0,
        heartbeat_interval.0,
        splits.collect::<Vec<_>>().join(", ")
    ))
}
