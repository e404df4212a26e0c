//! Three nodes keep serving on disks of 128 MiB, while 16 MiB of data are overwritten all the time.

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

/// Keeps the last commands, and counts its batches.
#[derive(Default)]
struct Ring(Vec<Arc<[u8]>>, Arc<AtomicU64>);

impl StateMachine for Ring {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        self.0.extend(commands.iter().map(|command| command.bytes.into()));
        self.0.drain(..self.0.len().saturating_sub(SLOTS));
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
        nodes.push(Builder::new(id).open(site, Ring::default()).await.expect("the disk is empty"));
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

#[test]
fn disks_that_can_hold_the_data_keep_serving() {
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
    let mount = "for n in 1 2 3; do mkdir $n && mount -t tmpfs -o size=128m disk $n || exit; done; exec \"$@\"";
    let output = unshare()
        .args(["sh", "-c", mount, "sh"])
        .arg(std::env::current_exe().expect("the path of this program is known"))
        .args(["--exact", "small_disk::overwrites_its_data", "--nocapture"])
        .current_dir(folder.path())
        .env(DISKS, folder.path())
        .output()
        .expect("the program can be started");
    let [said, errors] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    assert!(output.status.success() && said.contains("all writes are done"), "{said}{errors}");
}
