//! Compares three nodes with three etcd and with one Valkey that syncs every write: `just compare`.
//!
//! All run as processes on this machine. One client loads them by turns, and talks to the leaders.
//! `one_node` then compares single servers, also with scripts and pipelines.

mod bench_link;
#[path = "../tests/server/client.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod client;
#[path = "../tests/server/cluster.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod cluster;
#[allow(dead_code, reason = "`just failover` uses the rest")]
mod etcd;
mod one_node;
#[allow(dead_code, reason = "`just commands` uses the rest")]
mod processes;

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use clap::{Parser, ValueEnum};
use comfy_table::{Table, presets};
use quorate_test_support::median::median;
use serde_json::json;
use tokio::task::JoinSet;

use self::bench_link::{BenchLink, Dialect};
use self::client::Client;
use self::cluster::{Cluster, Process, QUORATE, eventually, free_port, is_installed};
use self::etcd::Etcd;
use self::processes::processor_time;

const KEYS: u64 = 10_000;

#[derive(Parser)]
struct CompareOptions {
    /// The connections to three nodes, each with one request at a time
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..))]
    clients: u64,
    /// The length of a turn
    #[arg(long, default_value = "2", value_parser = length_of_turn)]
    seconds: Duration,
    /// The turns of each server, for each row. The figures are their medians
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// Prints only this table
    #[arg(long, value_name = "TABLE")]
    only: Option<ComparedTable>,
    /// The build of `quorate` to measure
    #[arg(long, default_value = QUORATE, hide_default_value = true)]
    program: PathBuf,
    /// Another build of `quorate`, whose nodes take turns too
    #[arg(long, value_name = "PROGRAM")]
    against: Vec<PathBuf>,
    /// Prints JSON
    #[arg(long)]
    json: bool,
    /// Cargo passes this
    #[arg(long, hide = true)]
    bench: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum ComparedTable {
    ThreeNodes,
    OneNode,
}

impl CompareOptions {
    fn programs(&self) -> impl Iterator<Item = &PathBuf> {
        [&self.program].into_iter().chain(&self.against)
    }

    /// What the tables call these programs.
    fn names(&self) -> impl Iterator<Item = String> {
        let name =
            |program: &PathBuf| program.file_name().unwrap_or_default().display().to_string();
        ["Quorate".to_owned()].into_iter().chain(self.against.iter().map(name))
    }
}

fn length_of_turn(text: &str) -> Result<Duration, &'static str> {
    let seconds = text.parse().ok().filter(|it| (0.25..=86_400.0).contains(it));
    seconds.map(Duration::from_secs_f64).ok_or("give 0.25 to 86,400 seconds")
}

struct Contender {
    name: String,
    dialect: Dialect,
    port: u16,
    processes: Vec<u32>,
}

impl Contender {
    fn of(name: String, cluster: &Cluster) -> Contender {
        let processes = [1, 2, 3].map(|id| cluster.process_id(id)).into();
        Contender {
            name,
            dialect: Dialect::Redis,
            port: cluster.port(cluster.leader(1)),
            processes,
        }
    }
}

/// The kind of request, the server, its figures from [`turn`], and Quorate's rate and CPU time divided by this server's.
type Row<'a> = (&'a str, &'a str, [f64; 6]);

fn main() -> io::Result<()> {
    let options = CompareOptions::parse();
    let redis = if is_installed("valkey-server") { "valkey-server" } else { "redis-server" };
    if !is_installed(redis) {
        return Err(io::Error::other("install valkey-server or redis-server"));
    }
    if let Some(missing) = options.programs().find(|program| !program.is_file()) {
        let advice = "give an absolute path";
        return Err(io::Error::other(format!("{} is no file: {advice}", missing.display())));
    }
    if options.only != Some(ComparedTable::OneNode) {
        compare_three_nodes(redis, &options)?;
    }
    if options.only != Some(ComparedTable::ThreeNodes) {
        one_node::compare(redis, &options)?;
    }
    Ok(())
}

fn compare_three_nodes(redis: &str, options: &CompareOptions) -> io::Result<()> {
    let found = |program: &PathBuf| Cluster::found_with(program, "compare", &[1, 2, 3]);
    let clusters: Vec<Cluster> = options.programs().map(found).collect();
    let (cluster, mut running) = (&clusters[0], Vec::new());
    let named = options.names().zip(&clusters);
    let mut contenders: Vec<Contender> =
        named.map(|(name, it)| Contender::of(format!("three {name}"), it)).collect();
    let etcd = is_installed("etcd").then(|| Etcd::found(cluster.folder.path())).transpose()?;
    match &etcd {
        Some(etcd) => contenders.push(contender_of(etcd)?),
        None => eprintln!("etcd is not installed, so it is left out"),
    }
    contenders.push(start_redis(redis, cluster.folder.path(), &mut running)?);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut rows: Vec<Row<'_>> = Vec::new();
    for (kind, writes) in [("writes", true), ("reads", false)] {
        let rounds = in_turns(kind, contenders.len(), options, |at| {
            runtime.block_on(turn(&contenders[at], writes, options))
        })?;
        rows.extend(rows_of(kind, &contenders, &rounds));
    }
    print_rows(&rows, options);
    Ok(())
}

/// For each round, the figures of each of so many servers.
fn in_turns(
    kind: &str,
    servers: usize,
    options: &CompareOptions,
    mut turn: impl FnMut(usize) -> io::Result<[f64; 4]>,
) -> io::Result<Vec<Vec<[f64; 4]>>> {
    let mut rounds = Vec::new();
    for round in 1..=options.rounds {
        eprintln!("{kind}: round {round} of {}", options.rounds);
        // The previous server may still be busy, so every other round has the reverse order.
        let mut figures = vec![[0.0; 4]; servers];
        for at in (0..servers).map(|at| if round % 2 == 0 { servers - 1 - at } else { at }) {
            figures[at] = turn(at)?;
        }
        rounds.push(figures);
    }
    Ok(rounds)
}

fn rows_of<'a>(
    kind: &'a str,
    contenders: &'a [Contender],
    rounds: &[Vec<[f64; 4]>],
) -> Vec<Row<'a>> {
    let mut rows: Vec<Row<'a>> = Vec::new();
    for (at, contender) in contenders.iter().enumerate() {
        let [rate, p50, p99, cpu] =
            [0, 1, 2, 3].map(|figure| median(rounds.iter().map(|it| it[at][figure]).collect()));
        let [ratio, cpu_ratio] = [0, 3].map(|figure| {
            median(rounds.iter().map(|round| round[0][figure] / round[at][figure]).collect())
        });
        rows.push((kind, &contender.name, [rate, p50, p99, cpu, ratio, cpu_ratio]));
    }
    rows
}

fn print_rows(rows: &[Row<'_>], options: &CompareOptions) {
    if options.json { print_json(rows) } else { print_table(rows) }
}

fn print_json(rows: &[Row<'_>]) {
    for (kind, server, [rate, p50, p99, cpu, ratio, cpu_ratio]) in rows {
        let row = json!({
            "kind": kind, "server": server, "rate": rate, "ms": {"p50": p50, "p99": p99},
            "cpu_us": cpu, "ratio": ratio, "cpu_ratio": cpu_ratio,
        });
        println!("{row}");
    }
}

fn print_table(rows: &[Row<'_>]) {
    let mut table = Table::new();
    let header = ["", "server", "a second", "p50 ms", "p99 ms", "CPU µs", "rate*", "CPU*"];
    table.load_style(presets::NOTHING).set_header(header);
    for (kind, name, figures) in rows {
        let figures =
            figures.iter().zip([0, 1, 1, 1, 2, 2]).map(|(it, digits)| format!("{it:.digits$}"));
        table.add_row([kind.to_string(), name.to_string()].into_iter().chain(figures));
    }
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    println!(
        "{table}\n* Quorate's, divided by this server's in the same round\nload: {}",
        load.trim()
    );
}

fn spawn(
    program: &str,
    arguments: &str,
    folder: &Path,
    running: &mut Vec<Process>,
) -> io::Result<u32> {
    let mut command = Command::new(program);
    command
        .args(arguments.split(' '))
        .current_dir(folder)
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    running.push(Process(command.spawn()?));
    Ok(running[running.len() - 1].0.id())
}

/// The first word of `--version` that begins with a digit.
fn version(program: &str) -> io::Result<String> {
    let text = String::from_utf8_lossy(&Command::new(program).arg("--version").output()?.stdout)
        .into_owned();
    let mut words = text.split([' ', '=', '\n']);
    Ok(words
        .find(|word| word.starts_with(|it: char| it.is_ascii_digit()))
        .unwrap_or_default()
        .to_owned())
}

fn start_redis(program: &str, folder: &Path, running: &mut Vec<Process>) -> io::Result<Contender> {
    let port = free_port();
    let arguments =
        format!("--bind 127.0.0.1 --port {port} --save  --appendonly yes --appendfsync always");
    let processes = vec![spawn(program, &arguments, folder, running)?];
    eventually("it listens", || Client::try_new(port).ok());
    let name = format!("one {} {}", program.trim_end_matches("-server"), version(program)?);
    Ok(Contender { name, dialect: Dialect::Redis, port, processes })
}

fn contender_of(etcd: &Etcd) -> io::Result<Contender> {
    let name = format!("three {}", etcd::name()?);
    let port = etcd.port(etcd.leader());
    Ok(Contender { name, dialect: Dialect::Etcd, port, processes: etcd.processes() })
}

/// Requests a second, the median and the 99th percentile in ms, and the servers' µs of CPU for a request.
async fn turn(
    contender: &Contender,
    writes: bool,
    options: &CompareOptions,
) -> io::Result<[f64; 4]> {
    let mut links = Vec::new();
    for _ in 0..options.clients {
        links.push(BenchLink::open(contender.port, contender.dialect).await?);
    }
    let began = Instant::now();
    let before = processor_time(&contender.processes);
    let mut clients = JoinSet::new();
    let end = began + options.seconds;
    for (mut key, mut link) in (0..).step_by(157).zip(links) {
        clients.spawn(async move {
            let (mut times, mut asked) = (Vec::new(), Instant::now());
            while asked < end {
                key = (key + 7_919) % KEYS;
                link.ask(format!("key:{key:05}").as_bytes(), writes).await?;
                let answered = Instant::now();
                times.push(answered - std::mem::replace(&mut asked, answered));
            }
            io::Result::Ok(times)
        });
    }
    let mut times = clients.join_all().await.into_iter().collect::<io::Result<Vec<_>>>()?.concat();
    let count = times.len() as f64;
    let elapsed = began.elapsed();
    let spent = processor_time(&contender.processes).saturating_sub(before);
    times.sort_unstable();
    let [p50, p99] = [50, 99].map(|percent| times[times.len() * percent / 100].as_secs_f64() * 1e3);
    Ok([count / elapsed.as_secs_f64(), p50, p99, spent.as_secs_f64() * 1e6 / count])
}
