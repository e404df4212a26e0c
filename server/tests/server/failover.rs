//! Real Sentinel clients write through transfers, stops, kills, false news of a kill, a partition and a removal: `.ci/long clients`.
//!
//! A *writer* is a program that gets `SENTINELS`, `PASSWORD` and `LIBRARY`. In each of four loops, it adds one to
//! the key `LIBRARY:LOOP` at the master `shop`, prints `LOOP VALUE` or `LOOP error`, and sleeps for at most 20 ms.
//! The loops of this project's writers use `INCR`, a pipeline of `INCR` and `EVAL`, a transaction and a script.
//! Their fifth loop reads from a replica, and prints the number of its reads as its value.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::cluster::{Process, eventually};
use crate::sentinel_port::{Sentinels, others};

const TARGET: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../target");
const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/libraries");
const FAULTS: &[&str] =
    &["KILL", "KILL behind a proxy", "firewall", "second firewall", "partition", "removal"];

/// What one loop has seen.
#[derive(Clone, Copy, Default)]
struct LoopTally {
    value: u64,
    writes: u64,
    errors: u64,
    /// The errors since the last value. Each may stand for one write.
    unsettled: u64,
    doubled: u64,
    lost: u64,
}

impl LoopTally {
    fn note(&mut self, value: Option<u64>) {
        let Some(value) = value else {
            self.errors += 1;
            self.unsettled += 1;
            return;
        };
        self.lost += u64::from(value <= self.value);
        self.doubled += value.saturating_sub(self.value + 1 + self.unsettled);
        (self.value, self.writes, self.unsettled) = (value, self.writes + 1, 0);
    }
}

struct LibraryWriter {
    library: String,
    loops: Arc<Mutex<Vec<LoopTally>>>,
    _process: Process,
}

impl LibraryWriter {
    fn start(library: &str, command: &str, nodes: &Sentinels, loops: usize) -> LibraryWriter {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec {command}")]).current_dir(PROGRAMS).stdout(Stdio::piped());
        shell.env("SENTINELS", nodes.ports.map(|port| format!("127.0.0.1:{port}")).join(" "));
        shell.env("NODE_PATH", format!("{TARGET}/client-libraries/node_modules"));
        shell.envs([("LIBRARY", library), ("PASSWORD", nodes.password), ("TARGET", TARGET)]);
        let mut process = Process(shell.spawn().unwrap());
        let loops = Arc::new(Mutex::new(vec![LoopTally::default(); loops]));
        let (output, shared) =
            (BufReader::new(process.0.stdout.take().unwrap()), Arc::clone(&loops));
        std::thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                let (number, value) = line.split_once(' ').unwrap();
                let mut loops = shared.lock().unwrap();
                let tally = loops.get_mut(number.parse::<usize>().unwrap());
                tally.into_iter().for_each(|tally| tally.note(value.parse().ok()));
            }
        });
        LibraryWriter { library: library.to_owned(), loops, _process: process }
    }

    /// Waits until each loop has written so often.
    fn wait_for_writes(&self, count: u64) {
        let before = self.loops.lock().unwrap().clone();
        eventually(&format!("{} writes", self.library), || {
            let now = self.loops.lock().unwrap();
            now.iter().zip(&before).all(|(now, old)| now.writes >= old.writes + count).then_some(())
        });
    }

    /// Waits until the library writes again. Prints and checks what it has seen since the last event.
    fn recover(&self, event: &str, may_double: bool) {
        let began = Instant::now();
        self.wait_for_writes(2);
        let (library, time) = (&self.library, began.elapsed());
        self.wait_for_writes(50);
        let (mut errors, mut doubled) = (0, 0);
        for tally in self.loops.lock().unwrap().iter_mut() {
            assert_eq!(tally.lost, 0, "{library}");
            errors += std::mem::take(&mut tally.errors);
            doubled += std::mem::take(&mut tally.doubled);
        }
        println!("{event}: {library} writes after {time:.1?}, {errors} errors, {doubled} doubled");
        assert!(may_double || doubled == 0, "{event}: {library} has written twice");
    }
}

/// `libraries` has the name and the command of each writer. `faults` follow the transfers and stops.
fn survive(libraries: &[(&str, &str)], mut nodes: Sentinels, loops: usize, faults: &[&str]) {
    let start = |(name, command): &(&str, &str)| LibraryWriter::start(name, command, &nodes, loops);
    let writers: Vec<_> = libraries.iter().map(start).collect();
    let recover = |event: &str, may_double| {
        std::thread::scope(|scope| {
            for writer in &writers {
                scope.spawn(move || writer.recover(event, may_double));
            }
        });
    };
    recover("start", false);
    for _ in 0..20 {
        nodes.cluster.operate(1, &["transfer"]);
        writers.iter().for_each(|writer| writer.wait_for_writes(15));
    }
    recover("20 transfers", false);
    let events = ["TERM"; 20].into_iter().chain(faults.iter().copied());
    for (number, event) in events.enumerate() {
        nodes.wait_until_whole();
        let master = nodes.master(&[1, 2, 3]);
        let id = master.to_string();
        // A client's Sentinel may be either of the other nodes.
        let other = others(master)[usize::from(event == "second firewall")];
        let leader = if event == "TERM" && number % 2 == 1 { other } else { master };
        nodes.cluster.operate(other, &["transfer", &leader.to_string()]);
        match event {
            "KILL" => nodes.kill_in_plain_view(master),
            "KILL behind a proxy" => nodes.cluster.kill(master),
            "firewall" | "second firewall" => nodes.mislead(other, master),
            "TERM" => nodes.cluster.stop(master),
            "partition" => nodes.links.cut_off(master),
            _ => drop(nodes.cluster.operate(other, &["members", "remove", &id])),
        }
        let is_killed = event.starts_with("KILL");
        recover(event, is_killed || event == "partition");
        if event.ends_with("firewall") {
            assert_eq!(nodes.master(&[master, 6 - master - other]), master);
        }
        nodes.links.cut_off(0);
        nodes.links.refuse(0, &[]);
        if is_killed || event == "TERM" {
            nodes.cluster.start(master);
        }
    }
}

/// `QUORATE_WRITERS='NAME=COMMAND;…'` runs your own writers instead.
#[test]
#[ignore = "a stage of .ci/long"]
fn clients_in_python_and_node_double_no_write_at_a_planned_change() {
    if let Ok(own) = std::env::var("QUORATE_WRITERS") {
        let writers = own.split(';').map(|it| it.split_once('=').expect("it is NAME=COMMAND"));
        return survive(&writers.collect::<Vec<_>>(), Sentinels::start("word"), 4, FAULTS);
    }
    let python = r#""$TARGET/client-libraries/python/bin/python" -B writer.py"#;
    let node = "node writer.test.cjs";
    let libraries = [("redis-py", python), ("ioredis", node), ("node-redis", node)];
    survive(&libraries, Sentinels::start("word"), 5, FAULTS);
}

/// After a broken connection, these libraries send a transaction without its `WATCH`. So no fault follows.
#[test]
#[ignore = "a stage of .ci/long"]
fn clients_in_node_lose_no_update_under_watch_at_a_planned_change() {
    let node = "node watcher.test.cjs";
    survive(&[("ioredis", node), ("node-redis", node)], Sentinels::start("word"), 4, &[]);
}

#[test]
#[ignore = "slow: .ci/long clients"]
fn node_redis_counts_exactly_through_restarts_of_a_proxy_between_the_nodes() {
    let nodes = Sentinels::with_election_timeout("3s", "word");
    let writer = LibraryWriter::start("node-redis", "node writer.test.cjs", &nodes, 5);
    writer.recover("start", false);
    let master = nodes.master(&[1, 2, 3]);

    for restart in 0..20 {
        let leader = if restart % 2 == 0 { master } else { others(master)[0] };
        nodes.cluster.operate(1, &["transfer", &leader.to_string()]);
        // A node pauses ever longer between its attempts while its links keep breaking within a second.
        std::thread::sleep(Duration::from_secs(2));

        nodes.restart_proxy(master);
        writer.recover("restart of a proxy", false);
        nodes.wait_until_whole();
        assert_eq!(nodes.master(&[1, 2, 3]), master);
    }
}

/// They read from no replica, which needs `--sentinel`.
#[test]
#[ignore = "a stage of .ci/long"]
fn clients_of_the_port_for_data_double_no_write_at_a_planned_change() {
    let node = "node writer.test.cjs";
    let libraries = [("node-redis", node), ("go-redis", r#""$TARGET/go-writer""#)];
    survive(&libraries, Sentinels::at_the_ports_for_data(""), 4, FAULTS);
}

#[test]
#[ignore = "a stage of .ci/long"]
fn clients_in_go_double_no_write_at_a_planned_change() {
    let go = r#""$TARGET/go-writer""#;
    // Debian's go-redis sends no password to a Sentinel.
    survive(&[("go-redis", go), ("redigo", go)], Sentinels::start(""), 5, FAULTS);
}

#[test]
fn a_tally_tells_a_doubled_write_from_one_that_got_an_error() {
    let mut tally = LoopTally::default();
    [Some(1), None, Some(3), None, Some(4), Some(6), Some(6)]
        .into_iter()
        .for_each(|it| tally.note(it));
    assert_eq!((tally.errors, tally.doubled, tally.lost), (2, 1, 1));
}
