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
mod figures;
#[path = "../../bench/src/kernel.rs"]
#[allow(unreachable_pub, unused_imports, reason = "this file belongs to another crate")]
mod kernel;
mod one_node;
#[allow(dead_code, reason = "`just commands` uses the rest")]
mod processes;

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use clap::{Parser, ValueEnum};
use tokio::task::JoinSet;

use self::bench_link::{BenchLink, Dialect};
use self::client::Client;
use self::cluster::{Cluster, Process, QUORATE, eventually, free_port, is_installed};
use self::etcd::Etcd;
use self::figures::{TurnFigures, TurnMeter, print_rows, rows_in_turns};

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
    let mut rows = Vec::new();
    for (kind, writes) in [("writes", true), ("reads", false)] {
        rows.extend(rows_in_turns(kind, &contenders, options, |at, length| {
            runtime.block_on(turn(&contenders[at], writes, options.clients, length))
        })?);
    }
    print_rows(&rows, options);
    Ok(())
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

async fn turn(
    contender: &Contender,
    writes: bool,
    clients: u64,
    length: Duration,
) -> io::Result<TurnFigures> {
    let mut links = Vec::new();
    for _ in 0..clients {
        links.push(BenchLink::open(contender.port, contender.dialect).await?);
    }
    let meter = TurnMeter::start(&contender.processes);
    let began = Instant::now();
    let mut clients = JoinSet::new();
    let end = began + length;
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
    let requests = times.len() as f64;
    let rate = requests / began.elapsed().as_secs_f64();
    times.sort_unstable();
    let [p50, p99] = [50, 99].map(|percent| times[times.len() * percent / 100].as_secs_f64() * 1e3);
    Ok(meter.finish(requests, rate, [p50, p99]))
}
