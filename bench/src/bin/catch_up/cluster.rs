//! Three nodes, each in a process of its own. The leader runs in the process that measures.

use std::env;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use quorate::tcp::{Addresses, ClusterId, Security};
use quorate::{Begin, Builder, Handle, Index, Limits, NodeId, Site, TcpNode};

use crate::{Failure, Options, machine};
use quorate_bench::store::Store;

pub(crate) const LEADER: NodeId = NodeId(1);
pub(crate) const FOLLOWER: NodeId = NodeId(2);
pub(crate) const NEW: NodeId = NodeId(3);
pub(crate) const ALL: [NodeId; 3] = [LEADER, FOLLOWER, NEW];

/// The longest time to wait for anything. Nothing should take this long.
const LONGEST_WAIT: Duration = Duration::from_secs(3600);

/// The first argument of the other processes.
pub(crate) const MEMBER: &str = "--member";

/// What a node needs to know. The other processes get it as arguments.
struct Setup {
    folder: PathBuf,
    addresses: [String; 3],
    entries_per_snapshot: u64,
}

impl Setup {
    async fn open(&self, id: NodeId) -> Result<TcpNode, Failure> {
        let Setup { folder, addresses, entries_per_snapshot } = self;
        let at = |id: NodeId| addresses[id.0 as usize - 1].clone();
        let site = Site {
            cluster: ClusterId::new("catch-up")?,
            directory: folder.join(id.to_string()),
            listen: at(id),
            peers: Addresses::new(ALL.map(|id| (id, at(id)))),
            security: Security::Open,
            begin: if id == NEW { Begin::Join } else { Begin::found([LEADER, FOLLOWER]) },
        };

        let limits = Limits {
            entries_per_snapshot: *entries_per_snapshot,
            // Otherwise a new node could need the next snapshot when it has restored a large one.
            entries_kept_for_peers: 4_000_000,
            ..Limits::default()
        };
        let store = Store::create(&folder.join(format!("store-{id}")))?;
        Ok(Builder::new(id).limits(limits).open(site, store).await?)
    }
}

/// Runs a node until the measuring process ends. Tells that process what the node has.
pub(crate) async fn member(arguments: &[String]) -> Result<(), Failure> {
    let [id, folder, one, two, three, every] = arguments else { return Err("no arguments".into()) };
    let setup = Setup {
        folder: folder.into(),
        addresses: [one.clone(), two.clone(), three.clone()],
        entries_per_snapshot: every.parse()?,
    };
    let id = NodeId(id.parse()?);
    let node = setup.open(id).await?;

    let input_ended =
        tokio::task::spawn_blocking(|| std::io::stdin().read_line(&mut String::new()));
    while !input_ended.is_finished() {
        if node.handle().view().leader == Some(id) {
            // The first node must lead. The loop retries a failed transfer.
            let _ = node.handle().transfer(LEADER).await;
        }

        let heard = node.network().status().heard;
        let received: u64 = heard.values().map(|heard| heard.snapshot_bytes).sum();
        println!("{} {received}", node.handle().vitals().now().applied);
        tokio::time::sleep(Duration::from_millis(5)).await;
    }

    node.shutdown().await;
    Ok(())
}

/// A node in another process.
pub(crate) struct Member {
    process: Child,
    reported: Arc<MemberProgress>,
}

/// The two numbers of the last line that a node's process has printed.
#[derive(Default)]
struct MemberProgress {
    applied: AtomicU64,
    received: AtomicU64,
}

impl Member {
    fn start(id: NodeId, setup: &Setup) -> Result<Member, Failure> {
        let program = env::current_exe()?;
        // The new node leaves the processor to the others, as if it ran on another machine.
        let mut command = match id {
            NEW => Command::new("nice"),
            _ => Command::new(&program),
        };
        if id == NEW {
            command.args(["-n", "19"]).arg(&program);
        }
        command.arg(MEMBER).arg(id.0.to_string()).arg(&setup.folder).args(&setup.addresses);
        command.arg(setup.entries_per_snapshot.to_string());
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;

        let output = process.stdout.take().ok_or("no output")?;
        let reported = Arc::new(MemberProgress::default());
        let progress = Arc::clone(&reported);
        thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                let fields = [&progress.applied, &progress.received];
                for (field, word) in fields.into_iter().zip(line.split(' ')) {
                    field.store(word.parse().unwrap_or(0), Ordering::Relaxed);
                }
            }
        });
        Ok(Member { process, reported })
    }

    /// The last entry that the node has applied.
    pub(crate) fn applied(&self) -> Index {
        Index(self.reported.applied.load(Ordering::Relaxed))
    }

    /// How many bytes of snapshots the node has received.
    pub(crate) fn received(&self) -> u64 {
        self.reported.received.load(Ordering::Relaxed)
    }

    pub(crate) fn peak_memory(&self) -> u64 {
        machine::peak_memory_of(&self.process.id().to_string())
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        drop(self.process.stdin.take());
        // The process ends by itself, because its input has ended.
        let _ = self.process.wait();
    }
}

/// The cluster of the leader and the follower, until the third node joins.
pub(crate) struct Cluster {
    setup: Setup,
    leader: TcpNode,
    pub(crate) follower: Member,
}

impl Cluster {
    /// Starts two nodes with the default timeouts and makes the first one the leader.
    pub(crate) async fn open(folder: &Path, options: &Options) -> Result<Cluster, Failure> {
        // The listeners are dropped, so the nodes can use their ports.
        let ports = ALL.map(|_| TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr()));
        let [one, two, three] = ports;
        let setup = Setup {
            folder: folder.to_path_buf(),
            addresses: [one?, two?, three?].map(|address| address.to_string()),
            entries_per_snapshot: options.entries_per_snapshot,
        };

        let follower = Member::start(FOLLOWER, &setup)?;
        let leader = setup.open(LEADER).await?;
        until("the first node leads", async || Ok(leader.handle().view().leader == Some(LEADER)))
            .await?;
        Ok(Cluster { setup, leader, follower })
    }

    pub(crate) fn leader(&self) -> Handle {
        self.leader.handle().clone()
    }

    /// Whether the leader is sending a snapshot to the third node.
    pub(crate) fn is_sending_snapshot(&self) -> bool {
        let status = self.leader.network().status();
        status.peers.get(&NEW).is_some_and(|peer| peer.snapshot.is_some())
    }

    /// Starts the third node on a new directory.
    pub(crate) fn start_new(&self) -> Result<Member, Failure> {
        Member::start(NEW, &self.setup)
    }

    pub(crate) async fn close(self) {
        self.leader.shutdown().await;
    }
}

/// A value from the node's metrics.
pub(crate) fn metric(node: &Handle, name: &str) -> Result<f64, Failure> {
    let text = node.metrics();
    let line = text.lines().find(|line| line.starts_with(name));
    let value = line.and_then(|line| line.rsplit(' ').next()?.parse().ok());
    Ok(value.ok_or_else(|| format!("the metric {name} does not exist"))?)
}

/// Polls until the condition holds.
pub(crate) async fn until(
    what: &str,
    mut holds: impl AsyncFnMut() -> Result<bool, Failure>,
) -> Result<(), Failure> {
    let begun = Instant::now();
    while !holds().await? {
        if begun.elapsed() > LONGEST_WAIT {
            return Err(format!("never: {what}").into());
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    Ok(())
}
