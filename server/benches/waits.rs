//! Measures the longest wait of other clients during each command: `just waits [--json] [--size N] [COMMAND...]`.
//!
//! One node has so many keys `key:N`, and the hash `hash` with so many fields. Two other clients read and
//! write a key of their own without a pause. A test demands a case in `waits.txt` for each command.

#[path = "../tests/server/client.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod client;
#[path = "../tests/server/cluster.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod cluster;
mod filling;

use std::process::ExitCode;
use std::sync::mpsc::{Receiver, channel};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use clap::Parser;
use comfy_table::{ContentArrangement, Table, presets};
use serde_json::{Value, json};

use self::client::{Client, request};
use self::cluster::Cluster;
use self::filling::fill;

/// A case on each line: commands with `; ` between them. Those before ` | ` prepare it, and are not measured.
const CASES: &str = include_str!("waits.txt");
/// How long the measurement goes on after a reply, and after a reply that has removed much data.
const AFTER: Duration = Duration::from_millis(20);
const AFTER_REMOVAL: Duration = Duration::from_secs(1);

#[derive(Parser)]
struct WaitOptions {
    /// Only the cases with one of these commands
    commands: Vec<String>,
    /// The number of keys, and of fields
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(100..))]
    size: u64,
    /// Prints JSON
    #[arg(long)]
    json: bool,
    /// Cargo passes this
    #[arg(long, hide = true)]
    bench: bool,
}

/// When each request of another client began, and how long it took.
type Waits = Receiver<(Instant, Duration)>;

fn main() -> ExitCode {
    let options = WaitOptions::parse();
    let is_chosen = |case: &&str| {
        options.commands.is_empty() || options.commands.iter().any(|name| has(case, name))
    };
    let cases: Vec<&str> = CASES.lines().filter(is_chosen).collect();
    if cases.is_empty() {
        eprintln!("error: no case has such a command. See server/benches/waits.txt");
        return ExitCode::from(2);
    }
    let cluster = Cluster::found("waits", &[1]);
    let port = cluster.port(1);
    let others = ["GET other", "SET other 1"].map(|words| keep_asking(port, words));
    let rows: Vec<_> =
        cases.iter().map(|case| measure(case, port, options.size, &others)).collect();
    if options.json {
        let row = |(case, [own, read, write]): &(&str, [f64; 3])| json!({ "case": case, "own_ms": own, "read_wait_ms": read, "write_wait_ms": write });
        println!("{}", rows.iter().map(row).collect::<Value>());
    } else {
        let mut table = Table::new();
        table.load_style(presets::NOTHING).set_header(["case", "itself", "a reader", "a writer"]);
        table.set_content_arrangement(ContentArrangement::Dynamic).set_width(100);
        for (case, times) in &rows {
            table.add_row(
                [(*case).to_owned()].into_iter().chain(times.map(|it| format!("{it:.1}"))),
            );
        }
        println!(
            "{table}\nIn ms: the time of the case itself, and the longest wait of each other client."
        );
    }
    ExitCode::SUCCESS
}

/// What prepares a case, and what is measured.
fn parts(case: &str) -> (&str, &str) {
    case.split_once(" | ").unwrap_or(("", case))
}

/// Whether the case measures this command.
fn has(case: &str, name: &str) -> bool {
    let name = format!("{} ", name.to_uppercase());
    parts(case).1.split("; ").any(|words| format!("{words} ").starts_with(&name))
}

/// Runs until the node or the receiver has gone.
fn keep_asking(port: u16, words: &'static str) -> Waits {
    let (mut client, (sender, waits)) = (Client::new(port), channel());
    spawn(move || {
        loop {
            let began = Instant::now();
            let sent = std::io::Write::write_all(&mut client.stream(), &request(words.split(' ')));
            let Ok(reply) = sent.and_then(|()| client.try_reply()) else { return };
            assert!(!reply.starts_with('-'), "{words}: {reply}");
            if sender.send((began, began.elapsed())).is_err() {
                return;
            }
        }
    });
    waits
}

/// The time of the case, and the longest wait of each other client, in milliseconds.
fn measure<'a>(case: &'a str, port: u16, size: u64, others: &[Waits; 2]) -> (&'a str, [f64; 3]) {
    eprintln!("{case}");
    let ((before, measured), mut client) = (parts(case), Client::new(port));
    load(&mut client, size);
    run(&mut client, before, size);
    let (mut observer, began) = (Client::new(port), Instant::now());
    run(&mut client, measured, size);
    let own = began.elapsed();
    sleep(AFTER);
    if observer.call("EXISTS hash key:0") != ":2\r\n" || !before.is_empty() {
        sleep(AFTER_REMOVAL);
    }
    let end = Instant::now();
    let [read, write] = others.each_ref().map(|waits| {
        let all = std::iter::repeat_with(|| waits.recv().expect("the other client gets replies"));
        let during = all.take_while(|(at, _)| *at < end).filter(|(at, took)| *at + *took > began);
        during.map(|(_, took)| took).max().unwrap_or_default()
    });
    (measured, [own, read, write].map(|it| it.as_secs_f64() * 1e3))
}

/// `FILL key` stands for the commands that make a large hash.
fn run(client: &mut Client, commands: &str, size: u64) {
    for words in commands.split_terminator("; ") {
        if let Some(key) = words.strip_prefix("FILL ") {
            fill(client, &["HSET", key], "field", size);
            continue;
        }
        let reply = client.call(words);
        assert!(!reply.starts_with('-'), "{words}: {reply}");
    }
}

/// Adds the keys and the hash, as far as an earlier case has removed them.
fn load(client: &mut Client, size: u64) {
    if client.call("EXISTS key:0") == ":0\r\n" {
        fill(client, &["MSET"], "key", size);
    }
    if client.call("TYPE hash") != "+hash\r\n" {
        client.call("DEL hash");
        fill(client, &["HSET", "hash"], "field", size);
    }
}
