//! Measures whether time and memory grow in step with the data: `just scale [--json] [KEYS...]`.
//!
//! One node gets keys with values of 100 bytes. It is backed up and restarted, a second node joins it, and
//! another cluster restores the backup.

#[path = "../tests/server/client.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod client;
#[path = "../tests/server/cluster.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod cluster;

use std::time::Instant;

use clap::Parser;
use comfy_table::{Table, presets};
use serde_json::{Map, Value};

use self::client::{Client, request};
use self::cluster::{Cluster, text};

/// The requests of one pipeline.
const PIPELINE: u64 = 1_000;

#[derive(Parser)]
struct ScaleOptions {
    /// The numbers of keys to try
    #[arg(default_values_t = [100_000, 300_000, 1_000_000], value_parser = clap::value_parser!(u64).range(1..))]
    keys: Vec<u64>,
    /// Prints JSON
    #[arg(long)]
    json: bool,
    /// Cargo passes this
    #[arg(long, hide = true)]
    bench: bool,
}

type Figures = Vec<(&'static str, f64)>;

fn main() {
    let options = ScaleOptions::parse();
    let rows: Vec<Figures> = options.keys.iter().map(|keys| measure(*keys)).collect();
    if options.json {
        let object = |row: &Figures| {
            row.iter().map(|(name, it)| ((*name).to_owned(), (*it).into())).collect()
        };
        return println!("{}", Value::from(rows.iter().map(object).collect::<Vec<Map<_, _>>>()));
    }
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(rows[0].iter().map(|(name, _)| name));
    for row in &rows {
        table.add_row(row.iter().map(|(_, it)| format!("{it:.*}", usize::from(*it < 100.0))));
    }
    println!(
        "{table}\nTimes are in µs a key. Memory is in bytes a key, after the load and after the restart."
    );
}

fn measure(keys: u64) -> Figures {
    let mut figures = vec![("keys", keys as f64)];
    let mut time = |name, step: &mut dyn FnMut()| {
        eprintln!("{keys} keys: {name}");
        let began = Instant::now();
        step();
        figures.push((name, began.elapsed().as_secs_f64() * 1e6 / keys as f64));
    };
    let (mut cluster, empty) = (Cluster::found("scale", &[1]), Cluster::found("restored", &[1]));
    let (file, idle) = (cluster.folder.path().join("backup"), resident(&cluster));
    time("load", &mut || load(&cluster, keys));
    let loaded = resident(&cluster);
    time("backup", &mut || drop(cluster.operate(1, &["backup", text(&file)])));
    cluster.stop(1);
    time("restart", &mut || cluster.start_all());
    let (restarted, second) = (resident(&cluster), cluster.join(2));
    time("join", &mut || {
        cluster.operate(1, &["members", "add", "--learner", &second]);
        cluster.wait_until_ready(2);
    });
    time("restore", &mut || drop(empty.operate(1, &["restore", text(&file)])));
    assert_eq!([cluster.status(2), empty.status(1)].map(|it| it["keys"].as_u64()), [Some(keys); 2]);
    figures.extend(
        [("loaded", loaded), ("restarted", restarted)]
            .map(|(name, it)| (name, (it - idle) / keys as f64)),
    );
    figures
}

fn load(cluster: &Cluster, keys: u64) {
    let (mut client, value) = (Client::new(cluster.port(1)), "x".repeat(100));
    for first in (0..keys).step_by(PIPELINE as usize) {
        let numbers = first..keys.min(first + PIPELINE);
        // The multiplication spreads the keys, and gives no two the same name.
        let key = |number: u64| format!("key:{:08x}", (number as u32).wrapping_mul(0x9E37_79B1));
        client.send(
            numbers.clone().flat_map(|it| request(["SET", &key(it), &value])).collect::<Vec<u8>>(),
        );
        numbers.for_each(|_| assert_eq!(client.reply(), "+OK\r\n"));
    }
}

/// The memory of node 1, in bytes.
fn resident(cluster: &Cluster) -> f64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", cluster.process_id(1)));
    let status = status.expect("this benchmark needs Linux");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kilobytes = line.and_then(|line| line.split_whitespace().next()?.parse::<f64>().ok());
    kilobytes.expect("Linux names the resident memory") * 1_024.0
}
