//! Times a backup, a restart, a join and a restore, and the same at Valkey. Each runs once for each size.

use std::time::{Duration, Instant};

use crate::client::Client;
use crate::cluster::{Cluster, eventually, text};
use crate::inputs::CaseInput;
use crate::processes::{processor_time, wait_until_idle};
use crate::report::{CaseRow, SizeCosts, TurnCost};
use crate::turns::{SYNCING, process_id};
use crate::valkey::Valkey;

pub(crate) const NAMES: [&str; 4] = ["backup", "restart", "join", "restore"];
/// The processor time has steps of 10 ms here, so the small input is not very small.
const KEYS: [u64; 2] = [100_000, 1_000_000];

pub(crate) fn time_all() -> Vec<CaseRow> {
    let costs = KEYS.map(|keys| (keys, time_quorate(keys), time_valkey(keys)));

    let row = |(at, case): (usize, &'static str)| {
        let sizes = costs
            .map(|(keys, own, other)| SizeCosts::medians(keys, [vec![own[at]], vec![other[at]]]));
        CaseRow { case, input: CaseInput::Keys.name(), sizes }
    };
    NAMES.into_iter().enumerate().map(row).collect()
}

/// In the order of [`NAMES`].
fn time_quorate(keys: u64) -> [TurnCost; 4] {
    eprintln!("{keys} keys: Quorate's {}", NAMES.join(", "));
    let mut cluster = Cluster::found("commands", &[1]);
    let file = cluster.folder.path().join("backup");
    CaseInput::Keys.load(&mut Client::new(cluster.port(1)), keys);

    let backup = Stopwatch::start(&[cluster.port(1)]);
    cluster.operate(1, &["backup", text(&file)]);
    let backup = backup.stop(&[cluster.port(1)], keys);

    cluster.kill(1);
    let restart = Stopwatch::start(&[]);
    cluster.start_all();
    let restart = restart.stop(&[cluster.port(1)], keys);

    let join = Stopwatch::start(&[cluster.port(1)]);
    let address = cluster.join(2);
    cluster.operate(1, &["members", "add", "--learner", &address]);
    cluster.wait_until_ready(2);
    let join = join.stop(&[cluster.port(1), cluster.port(2)], keys);

    let restore = Stopwatch::start(&[]);
    let restored = Cluster::found("restored", &[1]);
    restored.operate(1, &["restore", text(&file)]);
    [backup, restart, join, restore.stop(&[restored.port(1)], keys)]
}

/// In the order of [`NAMES`].
fn time_valkey(keys: u64) -> [TurnCost; 4] {
    eprintln!("{keys} keys: Valkey's {}", NAMES.join(", "));
    let folder = tempfile::tempdir().expect("the temporary folder is writable");
    let start = |settings: &str| Valkey::server(folder.path(), settings);
    let in_folder = format!("dir {}", text(folder.path()));

    let first = start(&format!("{SYNCING}\n{in_folder}"));
    CaseInput::Keys.load(&mut Client::new(first.port), keys);

    let backup = Stopwatch::start(&[first.port]);
    assert_eq!(Client::new(first.port).call("SAVE"), "+OK\r\n");
    let backup = backup.stop(&[first.port], keys);

    drop(first);
    let restart = Stopwatch::start(&[]);
    let restarted = start(&format!("{SYNCING}\n{in_folder}"));
    let restart = restart.stop(&[restarted.port], keys);

    let join = Stopwatch::start(&[restarted.port]);
    let replica = start(&format!("{SYNCING}\nreplicaof 127.0.0.1 {}", restarted.port));
    let join = join.stop(&[restarted.port, replica.port], keys);

    // Valkey reads a backup only while its log is off.
    let restore = Stopwatch::start(&[]);
    let restored = start(&format!("appendfsync always\nappenddirname restored\n{in_folder}"));
    wait_for_keys(restored.port, keys);
    assert_eq!(Client::new(restored.port).call("CONFIG SET appendonly yes"), "+OK\r\n");
    [backup, restart, join, restore.stop(&[restored.port], keys)]
}

struct Stopwatch {
    began: Instant,
    processor: Duration,
}

impl Stopwatch {
    /// Begins once the servers at these ports are idle.
    fn start(ports: &[u16]) -> Stopwatch {
        let processor = time_when_idle(ports);
        Stopwatch { began: Instant::now(), processor }
    }

    /// Ends once the servers at these ports have all keys, and are idle.
    fn stop(self, ports: &[u16], keys: u64) -> TurnCost {
        ports.iter().for_each(|port| wait_for_keys(*port, keys));
        let processor = time_when_idle(ports) - self.processor;
        TurnCost::of_each(1, self.began.elapsed(), processor)
    }
}

fn wait_for_keys(port: u16, keys: u64) {
    let mut client = Client::new(port);
    let expected = format!(":{keys}\r\n");
    eventually("the server has all keys", || (client.call("DBSIZE") == expected).then_some(()));
}

/// The processor time of the servers so far. Valkey's children count only once they have ended.
fn time_when_idle(ports: &[u16]) -> Duration {
    for port in ports {
        eventually("Valkey has written its files", || {
            let info = Client::new(*port).call("INFO persistence");
            let is_busy = info.contains("_in_progress:1") || info.contains("_scheduled:1");
            (!is_busy).then_some(())
        });
    }

    let processes: Vec<u32> = ports.iter().map(|port| process_id(*port)).collect();
    wait_until_idle(&processes);
    processor_time(&processes)
}
