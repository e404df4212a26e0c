//! Measures how long the next write takes after the leader's process is killed, beside etcd: `just failover`.
//!
//! Three processes run on this machine with their default settings. Right after each kill, a client writes
//! at another node. Further clients keep writing at both other nodes, if the row has them.

mod bench_link;
#[path = "../tests/server/client.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod client;
#[path = "../tests/server/cluster.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod cluster;
#[allow(dead_code, reason = "`just compare` uses the rest")]
mod etcd;

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Parser;
use comfy_table::{Table, presets};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use self::bench_link::{BenchLink, Dialect};
use self::cluster::{Cluster, QUORATE, eventually, is_installed};
use self::etcd::Etcd;

/// Longer than the promise that a node makes at its start.
const SETTLING: Duration = Duration::from_millis(1_500);

/// etcd lets a write wait for seconds if it has forwarded it to the dead leader. So its client starts
/// another write after this time, and the first answer counts.
const ETCD_PATIENCE: Duration = Duration::from_millis(20);

#[derive(Parser)]
struct FailoverOptions {
    /// The leaders to kill, for each row
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// The further clients of each row, each with one write at a time
    #[arg(long, value_delimiter = ',', default_value = "0,64")]
    writers: Vec<usize>,
    /// Another build of `quorate`, which gets rows too
    #[arg(long, value_name = "PROGRAM")]
    against: Vec<PathBuf>,
    /// Prints JSON
    #[arg(long)]
    json: bool,
    /// Cargo passes this
    #[arg(long, hide = true)]
    bench: bool,
}

/// Three servers, with the ids 1 to 3.
trait Servers {
    const DIALECT: Dialect;

    /// Waits until all serve.
    fn leader(&self) -> u64;
    fn port(&self, id: u64) -> u16;
    fn kill(&mut self, id: u64);
    fn start(&mut self, id: u64) -> io::Result<()>;
}

impl Servers for Cluster {
    const DIALECT: Dialect = Dialect::Redis;

    fn leader(&self) -> u64 {
        (1..=3).for_each(|id| self.wait_until_ready(id));
        self.leader(1)
    }

    fn port(&self, id: u64) -> u16 {
        self.port(id)
    }

    fn kill(&mut self, id: u64) {
        self.kill(id);
    }

    fn start(&mut self, id: u64) -> io::Result<()> {
        self.start(id);
        Ok(())
    }
}

impl Servers for Etcd {
    const DIALECT: Dialect = Dialect::Etcd;

    fn leader(&self) -> u64 {
        eventually("each etcd knows a leader", || self.all_know_a_leader().then_some(()));
        self.leader()
    }

    fn port(&self, id: u64) -> u16 {
        self.port(id)
    }

    fn kill(&mut self, id: u64) {
        self.kill(id);
    }

    fn start(&mut self, id: u64) -> io::Result<()> {
        self.start(id)
    }
}

struct Row {
    server: String,
    writers: usize,
    /// Sorted.
    waits: Vec<Duration>,
}

impl Row {
    /// The shortest wait, the median and the longest, in milliseconds.
    fn figures(&self) -> [f64; 3] {
        [0, self.waits.len() / 2, self.waits.len() - 1].map(|at| self.waits[at].as_secs_f64() * 1e3)
    }
}

fn main() -> io::Result<()> {
    let options = FailoverOptions::parse();
    if let Some(missing) = options.against.iter().find(|program| !program.is_file()) {
        let advice = "give an absolute path";
        return Err(io::Error::other(format!("{} is no file: {advice}", missing.display())));
    }

    let mut rows = Vec::new();
    for program in [&PathBuf::from(QUORATE)].into_iter().chain(&options.against) {
        let name = if rows.is_empty() { "Quorate".into() } else { program.display().to_string() };
        let mut cluster = Cluster::found_with(program, "failover", &[1, 2, 3]);
        rows.extend(rows_of(&name, &mut cluster, &options)?);
    }

    if is_installed("etcd") {
        let folder = tempfile::tempdir()?;
        rows.extend(rows_of(&etcd::name()?, &mut Etcd::found(folder.path())?, &options)?);
    } else {
        eprintln!("etcd is not installed, so it is left out");
    }

    if options.json {
        print_json(&rows)
    } else {
        print_table(&rows)
    }
    Ok(())
}

fn rows_of(
    name: &str,
    servers: &mut impl Servers,
    options: &FailoverOptions,
) -> io::Result<Vec<Row>> {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let mut rows = Vec::new();
    for writers in options.writers.iter().copied() {
        let mut waits = Vec::new();
        for round in 1..=options.rounds {
            eprint!("\r{name}, {writers} writers: {round} of {} leaders", options.rounds);
            waits.push(runtime.block_on(kill_leader(servers, writers, round))?);
        }
        eprintln!();

        waits.sort_unstable();
        rows.push(Row { server: name.to_owned(), writers, waits });
    }
    Ok(rows)
}

/// The time from the kill to the answer. Both other nodes get the client by turns.
async fn kill_leader<S: Servers>(
    servers: &mut S,
    writers: usize,
    round: u64,
) -> io::Result<Duration> {
    let leader = servers.leader();
    let others = [leader % 3 + 1, (leader + 1) % 3 + 1].map(|id| servers.port(id));
    let port = others[round as usize % 2];

    let mut load = JoinSet::new();
    for writer in 0..writers {
        load.spawn(keep_writing(others[writer % 2], S::DIALECT, writer));
    }
    let mut link = BenchLink::open(port, S::DIALECT).await?;
    sleep(SETTLING).await;
    if servers.leader() != leader {
        return Err(io::Error::other(
            "a healthy cluster has changed its leader: use a quieter machine",
        ));
    }

    let killed = Instant::now();
    servers.kill(leader);
    match S::DIALECT {
        Dialect::Redis => link.ask(b"key:first", true).await?,
        Dialect::Etcd => write_again_and_again(port).await,
    }
    let wait = killed.elapsed();

    load.shutdown().await;
    servers.start(leader)?;
    Ok(wait)
}

async fn keep_writing(port: u16, dialect: Dialect, writer: usize) -> io::Result<()> {
    let key = format!("key:{:05}", writer % 100_000);
    let mut link = BenchLink::open(port, dialect).await?;
    loop {
        link.ask(key.as_bytes(), true).await?;
    }
}

async fn write_again_and_again(port: u16) {
    let mut attempts = JoinSet::new();
    loop {
        attempts.spawn(async move {
            BenchLink::open(port, Dialect::Etcd).await?.ask(b"key:first", true).await
        });

        let answered = async {
            while let Some(outcome) = attempts.join_next().await {
                if matches!(outcome, Ok(Ok(()))) {
                    return;
                }
            }
            std::future::pending().await
        };
        if timeout(ETCD_PATIENCE, answered).await.is_ok() {
            return;
        }
    }
}

fn print_json(rows: &[Row]) {
    for row in rows {
        let [shortest, median, longest] = row.figures();
        let ms = json!({"shortest": shortest, "median": median, "longest": longest});
        println!("{}", json!({"server": row.server, "writers": row.writers, "ms": ms}));
    }
}

fn print_table(rows: &[Row]) {
    let mut table = Table::new();
    let header = ["server", "further writers", "shortest ms", "median ms", "longest ms"];
    table.load_style(presets::NOTHING).set_header(header);
    for row in rows {
        let figures = row.figures().map(|it| format!("{it:.0}"));
        table.add_row([row.server.clone(), row.writers.to_string()].into_iter().chain(figures));
    }
    println!("{table}");
}
