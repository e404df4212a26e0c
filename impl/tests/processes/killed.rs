//! Kills the example's three processes again and again under load. No acknowledged write may be
//! lost, and no read may return an older value than an earlier read.

use std::collections::BTreeSet;
use std::env;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use quorate_test_support::random::Random;
use tempfile::TempDir;

use crate::patience::PATIENCE;
use crate::ports::free_ports;

#[path = "../../examples/kv.rs"]
#[expect(dead_code, reason = "its `main` is that of another program")]
pub(crate) mod kv;

/// The environment variable for the number of kills. The default is ten.
const KILLS: &str = "QUORATE_KILLS";
pub(crate) const ARGUMENTS: &str = "QUORATE_TEST_KV";

/// The number of clients. Each one has a key that only this client writes.
const CLIENTS: usize = 6;
/// The minimum number of acknowledged writes between two kills.
const BETWEEN: u64 = 200;

/// Does nothing, unless another test starts it.
#[test]
fn runs_a_node_until_it_is_killed() {
    let Ok(arguments) = env::var(ARGUMENTS) else { return };
    let arguments: Vec<String> = arguments.lines().map(str::to_owned).collect();
    let ended = kv::run(&arguments);
    panic!("the node ended by itself: {ended:?}");
}

#[test]
fn a_wrong_command_line_is_refused_and_creates_no_cluster() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let directory = folder.path().join("node").display().to_string();
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let taken = taken.local_addr().expect("the listener has an address").to_string();
    let starts: [(&str, &str, &[&str], &str); 10] = [
        ("1", "127.0.0.1:0", &[], "node 1 is not in the list"),
        ("4", "127.0.0.1:0", &["1=127.0.0.1:1"], "node 4 is not in the list"),
        ("x", "127.0.0.1:0", &["1=127.0.0.1:1"], "x is not an id"),
        ("1", "127.0.0.1:0", &["1=127.0.0.1:1", "2"], "2 is not ID=HOST:PORT"),
        ("1", "127.0.0.1:0", &["1=127.0.0.1:1", "2=there"], "2=there is not ID=HOST:PORT"),
        ("1", "127.0.0.1:0", &["1=127.0.0.1:x"], "1=127.0.0.1:x is not ID=HOST:PORT"),
        ("1", "127.0.0.1:0", &["x=127.0.0.1:1"], "x=127.0.0.1:1 is not ID=HOST:PORT"),
        ("1", "127.0.0.1:0", &["1=127.0.0.1:1", "1=127.0.0.1:2"], "id 1 is listed twice"),
        ("1", "nonsense", &["1=127.0.0.1:1"], "for clients, nonsense: invalid socket address"),
        ("1", &taken, &["1=127.0.0.1:1"], &format!("for clients, {taken}: Address already in use")),
    ];
    for (id, clients, peers, why) in starts {
        let words = ["found", id, &directory, clients].into_iter().chain(peers.iter().copied());
        let arguments: Vec<String> = words.map(str::to_owned).collect();
        let said = kv::run(&arguments).expect_err("the arguments are wrong").to_string();
        assert!(said.contains(why), "{said:?} instead of {why:?}");
    }
    let later = ["1", &directory, "127.0.0.1:0", "1=127.0.0.1:0"].map(str::to_owned);
    let said = kv::run(&later).expect_err("the directory is empty").to_string();
    assert!(said.contains("is its disk mounted?"), "{said}");
    assert!(!folder.path().join("node").exists());
}

/// Three processes on this machine.
struct Cluster {
    folder: TempDir,
    _block: TcpListener,
    ports: Vec<u16>,
    running: [Option<Child>; 3],
}

impl Cluster {
    fn start() -> Cluster {
        let folder = tempfile::tempdir().expect("a temporary directory can be created");
        let (block, ports) = free_ports();
        let mut cluster = Cluster { folder, _block: block, ports, running: [None, None, None] };
        (0..3).for_each(|node| cluster.run(node));
        cluster
    }

    fn directory(&self, node: usize) -> PathBuf {
        self.folder.path().join(node.to_string())
    }

    /// Starts a process that does not run.
    fn run(&mut self, node: usize) {
        let clients = format!("127.0.0.1:{}", self.ports[3 + node]);
        let mut arguments = format!("{}\n{}\n{clients}", node + 1, self.directory(node).display());
        for (id, port) in (1..=3).zip(&self.ports) {
            arguments += &format!("\n{id}=127.0.0.1:{port}");
        }
        let child = Command::new(env::current_exe().expect("the path of this program is known"))
            .args(["--exact", "killed::runs_a_node_until_it_is_killed", "--nocapture"])
            .env(ARGUMENTS, format!("found\n{arguments}"))
            .stdout(Stdio::null())
            .spawn();
        self.running[node] = Some(child.expect("the program can be started"));
    }

    /// `kill -9`.
    fn kill(&mut self, node: usize) {
        let mut child = self.running[node].take().expect("the node runs");
        assert_eq!(
            child.try_wait().expect("the process is a child of this test"),
            None,
            "node {} has ended",
            node + 1
        );
        child.kill().expect("the node runs");
        child.wait().expect("the process has ended");
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for child in self.running.iter_mut().flatten() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// A connection to a node.
struct Client(BufReader<TcpStream>);

impl Client {
    fn connect(port: u16) -> Option<Client> {
        let stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
        stream.set_nodelay(true).ok()?;
        stream.set_read_timeout(Some(PATIENCE)).ok()?;
        Some(Client(BufReader::new(stream)))
    }

    /// The answer to a line. `None` if the outcome is unknown.
    fn ask(&mut self, line: &str) -> Option<String> {
        writeln!(self.0.get_mut(), "{line}").ok()?;
        let mut answer = String::new();
        self.0.read_line(&mut answer).ok()?;
        let answer = answer.strip_suffix('\n')?;
        (!answer.starts_with("error: ")).then(|| answer.to_owned())
    }
}

/// What is known about a key. Its only client writes 1, 2, 3 and so on.
#[derive(Default)]
struct Key {
    tried: u64,
    /// The latest value that was acknowledged to its writer or returned by a read.
    known: u64,
    /// Values with an unknown outcome. Each may appear at once, later or never.
    unknown: BTreeSet<u64>,
}

impl Key {
    /// Checks the answer of a read that began when the known value was `known`.
    fn saw(&mut self, known: u64, answer: &str) -> Result<(), String> {
        let value: u64 = match answer {
            "" => 0,
            answer => answer.parse().map_err(|_| format!("nobody wrote {answer}"))?,
        };
        if value > self.tried {
            return Err(format!("{value} is there, and only {} were written", self.tried));
        }
        if value < known && !self.unknown.contains(&value) {
            return Err(format!("{value} is there after {known} was acknowledged or seen"));
        }
        self.known = self.known.max(value);
        Ok(())
    }
}

#[derive(Default)]
struct History {
    keys: [Mutex<Key>; CLIENTS],
    acknowledged: AtomicU64,
    reads: AtomicU64,
}

impl History {
    fn key(&self, key: usize) -> MutexGuard<'_, Key> {
        self.keys[key].lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes the next value. Returns `None` if the outcome is unknown.
    fn write(&self, client: &mut Client, key: usize) -> Option<Result<(), String>> {
        let (value, known) = {
            let mut it = self.key(key);
            it.tried += 1;
            (it.tried, it.known)
        };
        let answer = client.ask(&format!("set key-{key} {value}"));
        let mut it = self.key(key);
        let Some(before) = answer else {
            it.unknown.insert(value);
            return None;
        };
        let seen = it.saw(known, &before);
        it.known = it.known.max(value);
        self.acknowledged.fetch_add(1, Ordering::Relaxed);
        Some(seen)
    }

    fn read(&self, client: &mut Client, key: usize) -> Option<Result<(), String>> {
        let known = self.key(key).known;
        let value = client.ask(&format!("get key-{key}"))?;
        self.reads.fetch_add(1, Ordering::Relaxed);
        Some(self.key(key).saw(known, &value))
    }

    /// Reads every key from every node.
    fn read_everywhere(&self, ports: &[u16]) -> Result<(), String> {
        for port in ports {
            for key in 0..CLIENTS {
                let since = Instant::now();
                loop {
                    assert!(since.elapsed() < PATIENCE, "port {port} does not answer");
                    let read = Client::connect(*port).and_then(|mut it| self.read(&mut it, key));
                    match read {
                        Some(seen) => break seen?,
                        None => thread::sleep(Duration::from_millis(20)),
                    }
                }
            }
        }
        Ok(())
    }

    /// Runs one client until `stop` is set. It writes its own key and reads all keys, through any
    /// node.
    fn client(&self, key: usize, ports: &[u16], stop: &AtomicBool) -> Result<(), String> {
        let mut random = Random(key as u64 + 1);
        while !stop.load(Ordering::Relaxed) {
            let Some(mut client) = Client::connect(ports[random.below(3)]) else {
                thread::sleep(Duration::from_millis(5));
                continue;
            };
            // Once a read is answered, the node has a session for this client and can accept
            // writes.
            let Some(seen) = self.read(&mut client, key) else {
                thread::sleep(Duration::from_millis(5));
                continue;
            };
            seen?;
            for _ in 0..random.below(200) {
                let done = match random.below(3) {
                    0 => self.read(&mut client, random.below(CLIENTS)),
                    _ => self.write(&mut client, key),
                };
                match done {
                    Some(seen) => seen?,
                    None => break,
                }
                if stop.load(Ordering::Relaxed) {
                    break;
                }
            }
        }
        Ok(())
    }
}

/// Kills processes until `kills` were killed: mostly one at a time, sometimes two or all three.
fn kill_again_and_again(cluster: &mut Cluster, history: &History, kills: u64) {
    let (mut random, mut killed) = (Random(7), 0);
    while killed < kills {
        let (since, before) = (Instant::now(), history.acknowledged.load(Ordering::Relaxed));
        while history.acknowledged.load(Ordering::Relaxed) < before + BETWEEN {
            assert!(since.elapsed() < PATIENCE, "no write was acknowledged after {killed} kills");
            thread::sleep(Duration::from_millis(1));
        }
        let at_once = [1, 1, 1, 1, 1, 1, 1, 2, 2, 3][random.below(10)];
        let first = random.below(3);
        let victims: Vec<usize> = (0..at_once).map(|next| (first + next) % 3).collect();
        victims.iter().for_each(|node| cluster.kill(*node));
        thread::sleep(Duration::from_millis(random.below(100) as u64));
        victims.iter().for_each(|node| cluster.run(*node));
        killed += victims.len() as u64;
    }
}

#[test]
fn killing_the_processes_loses_no_acknowledged_write() {
    let kills = env::var(KILLS).map_or(10, |kills| kills.parse().expect("the text is a number"));
    let (mut cluster, history, stop) =
        (Cluster::start(), History::default(), AtomicBool::new(false));
    let ports = cluster.ports[3..].to_vec();
    let began = Instant::now();
    thread::scope(|scope| {
        let client = |key| {
            let (history, ports, stop) = (&history, &ports, &stop);
            scope.spawn(move || history.client(key, ports, stop))
        };
        let clients: Vec<_> = (0..CLIENTS).map(client).collect();
        kill_again_and_again(&mut cluster, &history, kills);
        stop.store(true, Ordering::Relaxed);
        for client in clients {
            assert_eq!(client.join().expect("the client does not panic"), Ok(()));
        }
    });
    assert_eq!(history.read_everywhere(&ports), Ok(()));
    // Reads everything once more after all nodes were killed at the same time.
    (0..3).for_each(|node| cluster.kill(node));
    (0..3).for_each(|node| cluster.run(node));
    assert_eq!(history.read_everywhere(&ports), Ok(()));
    let unknown: usize = (0..CLIENTS).map(|key| history.key(key).unknown.len()).sum();
    println!(
        "{kills} kills in {:.1} s: {} writes acknowledged, {unknown} unknown, {} reads",
        began.elapsed().as_secs_f64(),
        history.acknowledged.load(Ordering::Relaxed),
        history.reads.load(Ordering::Relaxed)
    );
}

#[test]
fn the_test_catches_a_cluster_that_loses_a_write() {
    let (mut cluster, history) = (Cluster::start(), History::default());
    let (since, port) = (Instant::now(), cluster.ports[3]);
    while history.acknowledged.load(Ordering::Relaxed) == 0 {
        assert!(since.elapsed() < PATIENCE, "no write was acknowledged");
        let written = Client::connect(port).and_then(|mut it| history.write(&mut it, 0));
        written.unwrap_or(Ok(())).expect("no write is lost yet");
    }
    for node in 0..3 {
        cluster.kill(node);
        fs::remove_dir_all(cluster.directory(node)).expect("the file existed");
        cluster.run(node);
    }
    let found = history.read_everywhere(&cluster.ports[3..]);
    assert!(found.is_err_and(|it| it.contains("was acknowledged or seen")));
}

#[test]
fn a_read_older_than_a_known_value_is_an_error() {
    let mut key = Key { tried: 9, known: 7, unknown: BTreeSet::from([5]) };
    assert!(key.saw(7, "6").is_err() && key.saw(7, "").is_err(), "an acknowledged write is lost");
    assert!(key.saw(7, "10").is_err(), "no client wrote this value");
    assert!(key.saw(7, "5").is_ok(), "an unacknowledged write may take effect late");
    assert!(key.saw(7, "8").is_ok(), "an unacknowledged write may take effect");
    assert!(key.saw(key.known, "7").is_err(), "another read has already returned 8");
}
