//! A node whose disk is full stops and reports it. Nothing that it acknowledged is lost.

use std::env;
use std::process::Command;

use quorate::storage::StorageError;
use quorate::{StopReason, TcpNode};
use quorate_spec::NodeId;

use crate::rig::{Journal, eventually_async, open, propose, site, soon};

const FOLDER: &str = "QUORATE_TEST_FOLDER";

/// Long enough for a few commands to fill the disk.
const LENGTH: usize = 200_000;

fn command(number: u64) -> Vec<u8> {
    number.to_le_bytes().repeat(LENGTH / 8)
}

/// Does nothing, unless the other test starts it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fills_its_disk() {
    let Ok(folder) = env::var(FOLDER) else { return };
    let node = TcpNode::open(NodeId(1), site(folder.as_ref()), Journal::default()).await;
    let node = node.expect("the directory is intact");
    let handle = node.handle();
    // A slow disk may cost the node its leadership for a while. The session repeats a command until
    // it is applied, exactly once.
    let session = eventually_async("a session", async || handle.open_session().await.ok()).await;
    for number in 0_u64.. {
        match soon("the command is answered", session.propose(handle, command(number))).await {
            Ok(_) => println!("acknowledged {number}"),
            Err(error) => {
                println!("error {error}");
                break;
            }
        }
    }
    let reason = soon("the node stops", handle.stopped()).await;
    assert!(matches!(&reason, StopReason::Storage(StorageError::Disk { .. })), "{reason}");
    println!("stopped {reason}");
}

#[cfg(unix)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_stops_the_node_without_losing_acknowledged_writes() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let journal = Journal::default();
    open(1, site(folder.path()), &journal).await.expect("the directory is new").shutdown().await;
    // Limits files to about 10 MiB. A write beyond that fails, because the signal for it is
    // ignored.
    let limited = "trap '' XFSZ; ulimit -f 20000; exec \"$@\"";
    let said = Command::new("sh")
        .args(["-c", limited, "sh"])
        .arg(env::current_exe().expect("the path of this program is known"))
        .args(["--exact", "full::fills_its_disk", "--nocapture"])
        .env(FOLDER, folder.path())
        .output()
        .expect("the program can be started");
    let said = String::from_utf8_lossy(&said.stdout);
    let stopped = said.lines().find(|line| line.starts_with("stopped "));
    let stopped = stopped.unwrap_or_else(|| panic!("the node has not stopped: {said}"));
    assert!(stopped.contains("make room or check the disk"), "{stopped}");
    let last =
        said.lines().filter_map(|line| line.strip_prefix("acknowledged ")?.parse().ok()).max();
    let last: u64 = last.expect("at least one write was acknowledged");

    // This node runs without the limit.
    let node = open(1, site(folder.path()), &journal).await.expect("the directory is intact");
    propose(&node, "there is room again").await;
    let has = |number: u64| journal.lines()[number as usize] == command(number);
    assert!((0..=last).all(has), "all {last} acknowledged writes are there");
    node.shutdown().await;
}
