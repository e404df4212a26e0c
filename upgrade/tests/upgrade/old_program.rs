//! The `kv` example of release 1, ported to this version, reads what it wrote in release 1.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::patience::{PATIENCE, eventually};
use crate::rig::{unpack, upgrade_all};

#[allow(dead_code, reason = "the file is a whole program")]
#[path = "../samples/kv.rs"]
mod kv;

const ARGUMENTS: &str = "QUORATE_KV_ARGUMENTS";

#[test]
#[ignore = "a process that the next test starts"]
fn node() {
    let Ok(arguments) = std::env::var(ARGUMENTS) else { return };
    let Err(error) = kv::run(&arguments.lines().map(str::to_owned).collect::<Vec<_>>());
    panic!("{error}");
}

#[tokio::test]
async fn the_old_example_reads_every_key_after_the_upgrade() {
    let folder = unpack("format-2-kv");
    upgrade_all(folder.path());
    let mut cluster = Processes::start(folder.path());
    // The sample has the keys 0 to 199. Every tenth one was deleted.
    let value = |key| if key % 10 == 0 { String::new() } else { format!("value-{key}") };
    let expected: Vec<String> = (0..200).map(value).collect();
    for node in 0..3 {
        let read = || {
            // Another test may have taken one of the ports.
            if cluster.nodes.iter_mut().any(|it| matches!(it.try_wait(), Ok(Some(_)))) {
                cluster.nodes.iter_mut().for_each(end);
                cluster = Processes::start(folder.path());
            }
            values(&cluster.clients[node])
        };
        assert_eq!(eventually("the node answers", read).await, expected, "node {}", node + 1);
    }
}

/// The values of all keys, or `None` after an error.
fn values(address: &str) -> Option<Vec<String>> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(PATIENCE)).ok()?;
    let requests: String = (0..200).map(|key| format!("get key-{key}\n")).collect();
    stream.write_all(requests.as_bytes()).ok()?;
    let mut lines = BufReader::new(stream).lines();
    (0..200).map(|_| lines.next()?.ok().filter(|line| !line.starts_with("error"))).collect()
}

struct Processes {
    nodes: Vec<Child>,
    clients: Vec<String>,
}

impl Processes {
    fn start(folder: &Path) -> Processes {
        let ports = [(); 6].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port is free"));
        let addresses = ports.map(|it| it.local_addr().expect("it is bound").to_string());
        let (clients, peers) = addresses.split_at(3);
        let peers: Vec<_> =
            (1..).zip(peers).map(|(id, address)| format!("{id}={address}")).collect();
        let start = |(id, client): (u32, &String)| {
            let directory = folder.join(id.to_string());
            let arguments =
                format!("{id}\n{}\n{client}\n{}", directory.display(), peers.join("\n"));
            Command::new(std::env::current_exe().expect("the test has a path"))
                .args(["--ignored", "--exact", "old_program::node"])
                .env(ARGUMENTS, arguments)
                .stdout(Stdio::null())
                .spawn()
                .expect("the test starts itself")
        };
        Processes { nodes: (1..).zip(clients).map(start).collect(), clients: clients.to_vec() }
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        self.nodes.iter_mut().for_each(end);
    }
}

fn end(node: &mut Child) {
    // The process may have ended by itself.
    let _ = node.kill();
    let _ = node.wait();
}
