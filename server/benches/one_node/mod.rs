//! The second table of `just compare`: one node beside one Valkey, under the load of `valkey-benchmark`.

use std::io;
use std::path::PathBuf;
use std::process::Command;

use quorate_test_support::median::median;
use serde_json::json;

use crate::bench_link::Dialect;
use crate::client::Client;
use crate::cluster::{Cluster, is_installed};
use crate::figures::{ComparedRow, TurnFigures, TurnMeter, print_rows, rows_in_turns};
use crate::processes::{family, status};
use crate::{CompareOptions, Contender, start_redis};

const CLIENTS: u64 = 50;
const FIRST_WRITES: u64 = 1_500_000;
const KEY: &str = "key:__rand_int__";
const GET_AND_SET: &str = "redis.call('get', KEYS[1]) return redis.call('set', KEYS[1], ARGV[1])";
const UNPACK: &str = "return redis.call('hset', KEYS[1], unpack(ARGV))";
const INCREMENT: &str = "return redis.call('incr', KEYS[1])";

/// The requests of one row.
struct NodeWorkload<'a> {
    name: &'a str,
    pipeline: u64,
    words: &'a [&'a str],
}

pub(crate) fn compare(redis: &str, options: &CompareOptions) -> io::Result<()> {
    let tool = &redis.replace("-server", "-benchmark");
    if !is_installed(tool) {
        return Err(io::Error::other(format!("install {tool}, or add --only three-nodes")));
    }
    let found = |program: &PathBuf| Cluster::found_with(program, "compare", &[1]);
    let clusters: Vec<Cluster> = options.programs().map(found).collect();
    let mut running = Vec::new();
    let mut contenders: Vec<Contender> = options.names().zip(&clusters).map(contender).collect();
    contenders.push(start_redis(redis, clusters[0].folder.path(), &mut running)?);
    let value = &"x".repeat(100)[..];
    let fill = NodeWorkload { name: "memory", pipeline: 16, words: &["SET", KEY, value] };
    let growth = contenders.iter().map(|it| fill.growth_per_key(tool, it));
    let growth = growth.collect::<io::Result<Vec<f64>>>()?;
    let workloads: [(_, _, &[&str]); 7] = [
        ("script: GET and SET", 1, &["EVAL", GET_AND_SET, "1", KEY, value]),
        ("script: unpack(ARGV)", 1, &["EVAL", UNPACK, "1", "row:__rand_int__", "a", "1", "b", "2"]),
        ("script: INCR of one key", 1, &["EVAL", INCREMENT, "1", "counter"]),
        ("SET", 1, fill.words),
        ("SET, -P 16", 16, fill.words),
        ("GET, -P 16", 16, &["GET", KEY]),
        ("HSET of one hash, -P 16", 16, &["HSET", "hash", "field:__rand_int__", value]),
    ];
    let mut rows = Vec::new();
    for (name, pipeline, words) in workloads {
        rows.extend(NodeWorkload { name, pipeline, words }.rows(tool, &contenders, options)?);
    }
    print_rows(&rows, options);
    for (Contender { name, .. }, bytes) in contenders.iter().zip(&growth) {
        let ratio = growth[0] / bytes;
        if options.json {
            println!(
                "{}",
                json!({"kind": "memory", "server": name, "bytes": bytes, "ratio": ratio})
            );
        } else {
            println!("{name} grows by {bytes:.0} bytes for each key ({ratio:.2}*)");
        }
    }
    Ok(())
}

/// The node, and its process for scripts.
fn contender((name, cluster): (String, &Cluster)) -> Contender {
    let port = cluster.port(1);
    Client::new(port).eval_patiently("return 1", "0");
    let processes = family(cluster.process_id(1));
    Contender { name: format!("one {name}"), dialect: Dialect::Redis, port, processes }
}

impl NodeWorkload<'_> {
    /// Fills the server, and returns the growth of its resident memory in bytes a key.
    fn growth_per_key(&self, tool: &str, contender: &Contender) -> io::Result<f64> {
        eprintln!("{}: filling {}", self.name, contender.name);
        let resident = || status(contender.processes[0], "VmRSS:").unwrap_or(0) as f64 * 1024.0;
        let before = resident();
        self.turn(tool, contender, FIRST_WRITES)?;
        let keys = Client::new(contender.port).call("DBSIZE");
        let keys: f64 = keys[1..].trim_end().parse().map_err(io::Error::other)?;
        Ok((resident() - before) / keys)
    }

    /// The tool counts requests and not time, so a server's rates so far decide the length of its next turn.
    fn rows(
        &self,
        tool: &str,
        contenders: &[Contender],
        options: &CompareOptions,
    ) -> io::Result<Vec<ComparedRow>> {
        let least = 20 * CLIENTS * self.pipeline;
        let warm_up = |contender| Ok(vec![self.turn(tool, contender, 4 * least)?.rate]);
        let mut rates = contenders.iter().map(warm_up).collect::<io::Result<Vec<_>>>()?;
        rows_in_turns(self.name, contenders, options, |at, length| {
            let requests = median(rates[at].clone()) * length.as_secs_f64();
            let figures = self.turn(tool, &contenders[at], least.max(requests as u64))?;
            rates[at].push(figures.rate);
            Ok(figures)
        })
    }

    fn turn(&self, tool: &str, contender: &Contender, requests: u64) -> io::Result<TurnFigures> {
        let port = contender.port;
        let pipeline = self.pipeline;
        let meter = TurnMeter::start(&contender.processes);
        let load = format!(
            "-h 127.0.0.1 -p {port} -c {CLIENTS} -r 1000000 -n {requests} -P {pipeline} --csv"
        );
        let output = Command::new(tool).args(load.split(' ')).args(self.words).output()?;
        let text = String::from_utf8_lossy(&output.stdout);
        let cells = text.lines().last().unwrap_or_default().rsplit(',');
        let numbers: Vec<f64> = cells.map_while(|it| it.trim_matches('"').parse().ok()).collect();
        match numbers[..] {
            [_most, p99, _p95, p50, _least, _mean, rate] => {
                Ok(meter.finish(requests as f64, rate, [p50, p99]))
            }
            _ => Err(io::Error::other(format!(
                "{tool} has printed no latencies for {}. It needs version 6.2 or later: {}",
                contender.name,
                String::from_utf8_lossy(&output.stderr)
            ))),
        }
    }
}
