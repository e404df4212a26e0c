//! The clients of the example `kv`: too many connections, a line that is too long, and values with
//! any characters.

use std::env;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use quorate::StateMachine;
use quorate_spec::{EntryId, Index, Term};
use tempfile::TempDir;

use crate::killed::ARGUMENTS;
use crate::killed::kv::Store;

/// Longer than everything here takes, even on the slowest machine.
const PATIENCE: Duration = Duration::from_secs(120);
/// More clients than the server takes at a time.
const MANY: usize = 250;

/// The example as a process of its own, which is a cluster of one node.
struct Server {
    process: Child,
    address: SocketAddr,
    _folder: TempDir,
}

impl Server {
    /// Starts the process, which may have so many file descriptors, and waits until it answers a
    /// client.
    fn start(descriptors: usize) -> Server {
        let folder = tempfile::tempdir().expect("a temporary directory can be created");
        let directory = folder.path().join("node").display().to_string();
        let mut process = Command::new("sh")
            .args(["-c", &format!("ulimit -n {descriptors}; exec \"$@\""), "sh"])
            .arg(env::current_exe().expect("the path of this program is known"))
            .args(["--exact", "killed::runs_a_node_until_it_is_killed", "--nocapture"])
            .env(ARGUMENTS, format!("found\n1\n{directory}\n127.0.0.1:0\n1=127.0.0.1:0"))
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the program can be started");
        let said = BufReader::new(process.stdout.take().expect("the output is piped"));
        let address = said.lines().map_while(Result::ok).find_map(|line| {
            line.strip_prefix("node 1 runs: ")?.rsplit_once(" on ")?.1.parse().ok()
        });
        let address = address.expect("the program prints its address");
        let server = Server { process, address, _folder: folder };
        server.answers("get nothing", "");
        server
    }

    fn connect(&self) -> io::Result<TcpStream> {
        let client = TcpStream::connect(self.address)?;
        client.set_read_timeout(Some(PATIENCE))?;
        Ok(client)
    }

    /// Asks with new clients until one of them gets this answer.
    fn answers(&self, line: &str, expected: &str) {
        let since = Instant::now();
        let ask = || {
            let mut client = self.connect()?;
            writeln!(client, "{line}")?;
            answer(client)
        };
        while ask().ok().as_deref() != Some(expected) {
            assert!(since.elapsed() < PATIENCE, "{line:?} is never answered by {expected:?}");
            thread::sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn answer(client: TcpStream) -> io::Result<String> {
    let line = BufReader::new(client).lines().next();
    line.unwrap_or(Err(io::ErrorKind::UnexpectedEof.into()))
}

#[cfg(unix)]
#[test]
fn idle_clients_do_not_keep_others_out() {
    let server = Server::start(1000);
    let _idle: Vec<_> = (0..MANY).map(|_| server.connect()).collect();
    server.answers("set key value", "");
}

#[cfg(unix)]
#[test]
fn the_server_survives_running_out_of_file_descriptors() {
    let mut server = Server::start(150);
    let _idle: Vec<_> = (0..MANY).map(|_| server.connect()).collect();
    let mut errors =
        BufReader::new(server.process.stderr.take().expect("the output is piped")).lines();
    let refused =
        errors.find(|line| line.as_ref().is_ok_and(|it| it.contains("Too many open files")));
    assert!(refused.is_some(), "the process never ran out of file descriptors");
    // Reads the rest of the output, because the server would block on a full pipe.
    thread::spawn(move || errors.for_each(drop));
    server.answers("set key value", "");
    assert_eq!(
        server.process.try_wait().expect("the process is a child of this test"),
        None,
        "the server has ended"
    );
}

#[cfg(unix)]
#[test]
fn an_endless_line_is_refused() {
    let server = Server::start(1000);
    let mut client = server.connect().expect("the node listens");
    client.write_all(&vec![b'x'; 1 << 20]).expect("the node reads");
    client.shutdown(Shutdown::Write).expect("the client is connected");
    assert_eq!(answer(client).ok().as_deref(), Some("error: the line is too long"));
}

#[test]
fn a_restored_snapshot_has_the_same_values() {
    let id = EntryId { term: Term(1), index: Index(1) };
    let apply = |store: &mut Store, line: &str| {
        store.apply(&[quorate::Command { id, bytes: line.as_bytes() }]).concat()
    };
    for value in ["", " ", "plain", "ends in \r", "two\nlines", "\"quoted\" \\ and \u{1F980}\0"] {
        let (mut first, mut second) = (Store::default(), Store::default());
        apply(&mut first, &format!("set key {value}"));
        let mut state = Vec::new();
        first.snapshot()(&mut state).expect("a vector accepts all bytes");
        second.restore(&mut &state[..]).expect("the bytes are a snapshot");
        assert_eq!(apply(&mut second, "del key"), value.as_bytes(), "{value:?} has changed");
    }
}
