//! Nodes keep serving on small disks while their data is overwritten all the time, and warn only if space lacks.

use std::io::{self, Read, Write};
use std::path::Path;
use std::process::Command as Program;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use quorate::tcp::Addresses;
use quorate::{Begin, Builder, Command, NodeId, Response, Site, StateMachine, TcpNode};
use quorate_test_support::skip::skipped;

use crate::rig::{eventually, eventually_async, metric, noise, site};

const DISKS: &str = "QUORATE_TEST_DISKS";
const SLOTS: usize = 512;
const LENGTH: usize = 32 << 10;

/// Keeps so many of the last commands, and counts its batches.
struct Ring(Vec<Arc<[u8]>>, Arc<AtomicU64>, usize);

impl Ring {
    fn new(slots: usize) -> Ring {
        Ring(Vec::new(), Arc::default(), slots)
    }
}

impl StateMachine for Ring {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        self.0.extend(commands.iter().map(|command| command.bytes.into()));
        self.0.drain(..self.0.len().saturating_sub(self.2));
        self.1.fetch_add(1, Relaxed);
        vec![Vec::new(); commands.len()]
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let (slots, batches) = (self.0.clone(), Arc::clone(&self.1));
        move |out: &mut dyn Write| {
            // The snapshot waits for as long as commands come. So the log is faster, on every machine.
            let mut seen = None;
            while seen.replace(batches.load(Relaxed)) != seen {
                std::thread::sleep(std::time::Duration::from_millis(500));
            }
            slots.iter().try_for_each(|slot| out.write_all(slot))
        }
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        let mut bytes = Vec::new();
        state.read_to_end(&mut bytes)?;
        self.0 = bytes.chunks(LENGTH).map(Arc::from).collect();
        Ok(())
    }
}

/// Does nothing, unless the other test starts it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overwrites_its_data() {
    let Ok(disks) = std::env::var(DISKS) else { return };
    let (ids, mut nodes) = ([1, 2, 3].map(NodeId), Vec::<TcpNode>::new());
    let peers = Addresses::new(ids.map(|id| (id, "127.0.0.1:1")));
    for id in ids {
        let directory = Path::new(&disks).join(id.to_string());
        let site = Site { peers: peers.clone(), begin: Begin::found(ids), ..site(&directory) };
        nodes.push(Builder::new(id).open(site, Ring::new(SLOTS)).await.expect("the disk is empty"));
        peers.set(id, nodes[nodes.len() - 1].network().listening().to_string());
    }
    let (mut clients, here) = (tokio::task::JoinSet::new(), tokio::task::LocalSet::new());
    for client in 0..32_u64 {
        let handles: Vec<_> = nodes.iter().map(|node| node.handle().clone()).collect();
        let writes = async move {
            let mut command = noise(client, LENGTH);
            // All clients together write twice the size of a disk.
            for count in 0..256_u64 {
                command[..8].copy_from_slice(&count.to_le_bytes());
                eventually_async("a write", async || {
                    let stopped = handles
                        .iter()
                        .find(|it| it.vitals().health() == Err(quorate::Unhealthy::Stopped));
                    assert!(stopped.is_none(), "a node has stopped");
                    let leader = handles.iter().find(|it| it.view().leader == Some(it.id()))?;
                    leader.propose(command.clone()).await.ok()
                })
                .await;
            }
        };
        clients.spawn_local_on(writes, &here);
    }
    here.run_until(clients.join_all()).await;
    let last = nodes.iter().map(|node| node.handle().view().commit_index).max();
    for node in &nodes {
        eventually("each node has all writes", || {
            (Some(node.handle().vitals().now().applied) >= last).then_some(())
        })
        .await;
        assert_eq!(metric(node, "disk_lacking_bytes"), 0);
    }
    // Another program takes most of what is left.
    let ballast = Path::new(&disks).join("1/ballast");
    let _ = std::fs::write(ballast, vec![1; 70 << 20]);
    eventually("the node notices", || (metric(&nodes[0], "disk_lacking_bytes") > 0).then_some(()))
        .await;
    println!("all writes are done");
}

/// Does nothing, unless the other test starts it. 38 MiB of data need 125 MiB, so less than a segment is spare.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deletes_segments_on_a_disk_that_just_suffices() {
    let Ok(disks) = std::env::var(DISKS) else { return };
    let site = Site { begin: Begin::found([NodeId(1)]), ..site(&Path::new(&disks).join("1")) };
    let slots = (38 << 20) / LENGTH;
    let node =
        Builder::new(NodeId(1)).open(site, Ring::new(slots)).await.expect("the disk is empty");
    node.handle().wait_for_leader().await.expect("the node runs");

    let mut clients = tokio::task::JoinSet::new();
    for client in 0..32 {
        let (handle, mut command) = (node.handle().clone(), noise(client, LENGTH));
        clients.spawn(async move {
            for count in 0..4 * slots / 32 {
                command[..8].copy_from_slice(&count.to_le_bytes());
                handle.propose(command.clone()).await.expect("the only voter leads");
            }
        });
    }
    let watch = eventually("all writes are done", || {
        assert_eq!(metric(&node, "disk_lacking_bytes"), 0);
        while let Some(client) = clients.try_join_next() {
            client.expect("its writes succeed");
        }
        clients.is_empty().then_some(())
    });
    watch.await;
    assert!(metric(&node, "snapshots_total") > 2);

    // The disk is now too small by less than a segment.
    node.handle().snapshot().await.expect("there is room");
    eventually("another program takes its room", || {
        std::fs::write(Path::new(&disks).join("1/ballast"), vec![1; 20 << 20]).ok()
    })
    .await;
    eventually_async("the node notices", async || {
        // Nothing else wakes an idle sole voter.
        node.handle().status().await.expect("the node runs");
        (metric(&node, "disk_lacking_bytes") > 0).then_some(())
    })
    .await;
    println!("all writes are done");
}

#[test]
fn disks_that_can_hold_the_data_keep_serving() {
    run_on_disks("overwrites_its_data", 128);
}

#[test]
fn only_a_disk_that_is_too_small_is_called_so() {
    run_on_disks("deletes_segments_on_a_disk_that_just_suffices", 136);
}

/// Runs a test of this file with three disks of so many MiB.
fn run_on_disks(test: &str, size: u64) {
    let unshare = || {
        let mut command = Program::new("unshare");
        command.args(["--map-root-user", "--mount"]);
        command
    };
    if !unshare().arg("true").status().is_ok_and(|status| status.success()) {
        return skipped(
            "small disks need `unshare` from util-linux, and the right to create a namespace",
        );
    }
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let mount = format!(
        "for n in 1 2 3; do mkdir $n && mount -t tmpfs -o size={size}m disk $n || exit; done; exec \"$@\""
    );
    let output = unshare()
        .args(["sh", "-c", &mount, "sh"])
        .arg(std::env::current_exe().expect("the path of this program is known"))
        .args(["--exact", &format!("small_disk::{test}"), "--nocapture"])
        .current_dir(folder.path())
        .env(DISKS, folder.path())
        .output()
        .expect("the program can be started");
    let [said, errors] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    assert!(output.status.success() && said.contains("all writes are done"), "{said}{errors}");
}
