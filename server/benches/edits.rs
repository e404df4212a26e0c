//! Measures whether an edit of a string costs more as the string grows: `just edits [--json]`.
//!
//! One node and one Valkey that syncs every write take turns. Each gets a pipeline of 1,000 edits of ten bytes.

#[path = "../tests/server/client.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod client;
#[path = "../tests/server/cluster.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod cluster;
#[path = "../tests/server/valkey.rs"]
#[allow(dead_code, clippy::unwrap_used, reason = "this file belongs to the tests")]
mod valkey;

use std::time::Instant;

use clap::Parser;
use comfy_table::{Table, presets};
use quorate_test_support::median::median;
use serde_json::json;

use self::client::{Client, request};
use self::cluster::Cluster;
use self::valkey::Valkey;

const EDITS: usize = 1_000;
const ROUNDS: usize = 21;
/// The bytes of the short string and of the long one.
const LENGTHS: [usize; 2] = [80_000, 8_000_000];

#[derive(Parser)]
struct EditOptions {
    /// Prints JSON
    #[arg(long)]
    json: bool,
    /// Cargo passes this
    #[arg(long, hide = true)]
    bench: bool,
}

fn main() {
    let options = EditOptions::parse();
    let cluster = Cluster::found("edits", &[1]);
    let mut servers = vec![("Quorate", cluster.port(1))];

    let valkey = valkey::is_installed()
        .then(|| Valkey::server(cluster.folder.path(), "appendonly yes\nappendfsync always"));
    servers.extend(valkey.as_ref().map(|it| ("Valkey", it.port)));

    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(["", "", "80 kB", "8 MB", "ratio"]);
    for command in ["APPEND", "SETRANGE"] {
        for (server, port) in &servers {
            let [short, long] = medians(*port, command);
            let ratio = long / short;

            if options.json {
                let times = json!({"short_ms": short, "long_ms": long, "ratio": ratio});
                println!("{}", json!({"command": command, "server": server, "times": times}));
            }
            let cells = [format!("{short:.2} ms"), format!("{long:.2} ms"), format!("{ratio:.2}")];
            table.add_row([command.to_owned(), (*server).to_owned()].into_iter().chain(cells));
        }
    }

    if !options.json {
        println!("{table}\nEach time is the median of {ROUNDS} pipelines of {EDITS} edits.");
    }
}

/// The milliseconds of a pipeline, for each of the two lengths.
fn medians(port: u16, command: &str) -> [f64; 2] {
    let mut client = Client::new(port);
    let mut times = [Vec::new(), Vec::new()];

    for _ in 0..ROUNDS {
        for (length, times) in LENGTHS.into_iter().zip(&mut times) {
            times.push(time_edits(&mut client, command, length));
        }
    }
    times.map(median)
}

fn time_edits(client: &mut Client, command: &str, length: usize) -> f64 {
    assert_eq!(client.insist(&format!("SET text {}", "x".repeat(length))), "+OK\r\n");
    let edit = |turn: usize| match command {
        "APPEND" => request([command, "text", "0123456789"]),
        _ => request([command, "text", &(turn * 7_919 % (length - 10)).to_string(), "0123456789"]),
    };
    let edits: Vec<u8> = (0..EDITS).flat_map(edit).collect();

    let began = Instant::now();
    client.send(edits);
    for _ in 0..EDITS {
        assert!(client.reply().starts_with(':'), "an edit has failed");
    }
    began.elapsed().as_secs_f64() * 1e3
}
