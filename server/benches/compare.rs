//! Compares three nodes with three etcd and with one Valkey that syncs every write: `just compare`.
//!
//! All run as processes on this machine. One client loads them by turns, and talks to the leaders. It speaks
//! just enough of both protocols, so it costs each server about the same share of the processors.
//! `one_node` then compares single servers, also with scripts and pipelines.

#[path = "../tests/server/client.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod client;
#[path = "../tests/server/cluster.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod cluster;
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
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use self::client::Client;
use self::cluster::{Cluster, Process, QUORATE, eventually, free_port, is_installed};
use self::processes::processor_time;

const KEYS: u64 = 10_000;
const VALUE: [u8; 256] = [b'x'; 256];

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
    is_etcd: bool,
    port: u16,
    processes: Vec<u32>,
}

impl Contender {
    fn of(name: String, cluster: &Cluster) -> Contender {
        let processes = [1, 2, 3].map(|id| cluster.process_id(id)).into();
        Contender { name, is_etcd: false, port: cluster.port(cluster.leader(1)), processes }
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
    match is_installed("etcd") {
        true => contenders.push(start_etcd(cluster.folder.path(), &mut running)?),
        false => eprintln!("etcd is not installed, so it is left out"),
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
    Ok(Contender { name, is_etcd: false, port, processes })
}

fn start_etcd(folder: &Path, running: &mut Vec<Process>) -> io::Result<Contender> {
    let [clients, peers] = [(); 2].map(|()| [(); 3].map(|()| free_port()));
    let url = |port: u16| format!("http://127.0.0.1:{port}");
    let all = [0, 1, 2].map(|at| format!("e{at}={}", url(peers[at]))).join(",");
    let start = |at: usize| {
        let (client, peer) = (url(clients[at]), url(peers[at]));
        let arguments = format!(
            "--name e{at} --initial-cluster {all} --listen-client-urls {client} --advertise-client-urls {client} \
             --listen-peer-urls {peer} --initial-advertise-peer-urls {peer}"
        );
        spawn("etcd", &arguments, folder, running)
    };
    let processes = (0..3).map(start).collect::<io::Result<_>>()?;
    let leads = |port: &u16| {
        let Ok(mut client) = Client::try_new(*port) else { return false };
        client.send("GET /metrics HTTP/1.0\r\n\r\n");
        io::read_to_string(client.stream())
            .is_ok_and(|text| text.contains("\netcd_server_is_leader 1"))
    };
    let port = eventually("etcd has a leader", || clients.into_iter().find(leads));
    Ok(Contender {
        name: format!("three etcd {}", version("etcd")?),
        is_etcd: true,
        port,
        processes,
    })
}

/// Requests a second, the median and the 99th percentile in ms, and the servers' µs of CPU for a request.
async fn turn(
    contender: &Contender,
    writes: bool,
    options: &CompareOptions,
) -> io::Result<[f64; 4]> {
    let mut links = Vec::new();
    for _ in 0..options.clients {
        links.push(BenchLink::open(contender).await?);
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

/// A connection that speaks the Redis protocol, or etcd's gRPC over HTTP/2.
struct BenchLink {
    stream: BufReader<TcpStream>,
    /// The next stream of HTTP/2. `None` for the Redis protocol.
    next: Option<u32>,
    buffer: Vec<u8>,
}

impl BenchLink {
    async fn open(contender: &Contender) -> io::Result<BenchLink> {
        let mut stream = TcpStream::connect(("127.0.0.1", contender.port)).await?;
        stream.set_nodelay(true)?;
        if contender.is_etcd {
            // The preface, empty settings, and a window of 1 GiB, which lasts for a turn.
            let window = frame(8, 0, 0, &(1_u32 << 30).to_be_bytes());
            stream
                .write_all(
                    &[&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &frame(4, 0, 0, &[]), &window]
                        .concat(),
                )
                .await?;
        }
        Ok(BenchLink {
            stream: BufReader::new(stream),
            next: contender.is_etcd.then_some(1),
            buffer: Vec::new(),
        })
    }

    /// Writes a key or reads it, linearizably. Fails if the server refuses.
    async fn ask(&mut self, key: &[u8], writes: bool) -> io::Result<()> {
        if let Some(stream) = self.next {
            self.next = Some(stream + 2);
            return self.ask_etcd(stream, key, writes).await;
        }
        let request = match writes {
            true => {
                [&b"*3\r\n$3\r\nSET\r\n$9\r\n"[..], key, b"\r\n$256\r\n", &VALUE, b"\r\n"].concat()
            }
            false => [&b"*2\r\n$3\r\nGET\r\n$9\r\n"[..], key, b"\r\n"].concat(),
        };
        self.stream.write_all(&request).await?;
        self.buffer.clear();
        self.stream.read_until(b'\n', &mut self.buffer).await?;
        match &self.buffer[..] {
            b"+OK\r\n" | b"$-1\r\n" => Ok(()),
            b"$256\r\n" => self.stream.read_exact(&mut [0; 258]).await.map(drop),
            other => Err(io::Error::other(String::from_utf8_lossy(other).into_owned())),
        }
    }

    async fn ask_etcd(&mut self, stream: u32, key: &[u8], writes: bool) -> io::Result<()> {
        let path = if writes { "/etcdserverpb.KV/Put" } else { "/etcdserverpb.KV/Range" };
        // HPACK: POST and http by their numbers, then the path, the authority and the content type as text.
        let headers = [
            &[0x83, 0x86, 0x04, path.len() as u8],
            path.as_bytes(),
            b"\x01\x04etcd\x0f\x10\x10application/grpc",
        ];
        // Protobuf: the key is field 1, and the value field 2.
        let value = if writes { [&[0x12, 0x80, 0x02][..], &VALUE].concat() } else { Vec::new() };
        let message = [&[0x0a, key.len() as u8], key, &value].concat();
        let body = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat();
        self.stream
            .write_all(
                &[frame(1, 4, stream, &headers.concat()), frame(0, 1, stream, &body)].concat(),
            )
            .await?;
        let mut has_answer = false;
        loop {
            let mut head = [0; 9];
            self.stream.read_exact(&mut head).await?;
            self.buffer.resize(u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize, 0);
            self.stream.read_exact(&mut self.buffer).await?;
            // By the frame's type, and its flag for an acknowledgement or the end of a stream.
            match (head[3], head[4] & 1) {
                (0, _) => has_answer = true,
                (1, 1) if has_answer => return Ok(()),
                (1, 1) | (3 | 7, _) => return Err(io::Error::other("etcd has refused a request")),
                (4, 0) => self.stream.write_all(&frame(4, 1, 0, &[])).await?,
                (6, 0) => self.stream.write_all(&frame(6, 1, 0, &self.buffer)).await?,
                _ => {}
            }
        }
    }
}

/// A frame of HTTP/2.
fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload]
        .concat()
}
