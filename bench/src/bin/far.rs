//! Measures how fast a snapshot moves over a link with a long round trip, against its rate limit.
//!
//! ```text
//! just far [FOLDER] [--state MIB] [--rate MIB] [--round-trip MILLISECONDS] [--json]
//! ```
//!
//! A proxy on loopback delays all bytes. The sender reads the chunks from the disk, and the receiver stores
//! them there, in new folders inside FOLDER. The time runs from the offer until the whole snapshot has arrived.
//! The same transfer without the delay shows what the disk and the processors allow.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Parser, value_parser};
use quorate::disk::{DiskOptions, DiskStorage, Register};
use quorate::spec::{
    Body, Configuration, EntryId, Envelope, Index, Message, NodeId, Snapshot, Term,
};
use quorate::storage::{ChunkStore, MachineState, StateBytes, Storage};
use quorate::tcp::{Addresses, ClusterId, NetLimits, Security, TcpOptions, TcpTransport};
use quorate::transport::{Packet, Transport};
use quorate_bench::{Failure, machine, store};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

const SENDER: NodeId = NodeId(1);
const RECEIVER: NodeId = NodeId(2);
const LAST: EntryId = EntryId { term: Term(1), index: Index(1) };

/// Measures a snapshot transfer over a long link.
#[derive(Parser)]
struct Options {
    /// The nodes keep their data in new folders inside this one.
    #[arg(default_value = ".")]
    folder: PathBuf,
    /// The size of the snapshot in MiB.
    #[arg(long, default_value_t = 512, value_parser = value_parser!(u64).range(1..))]
    state: u64,
    /// The rate limit in MiB a second.
    #[arg(long, default_value_t = NetLimits::default().snapshot_rate >> 20, value_parser = value_parser!(u64).range(1..))]
    rate: u64,
    /// The round trip in milliseconds.
    #[arg(long, default_value_t = 100)]
    round_trip: u64,
    /// Prints the results as JSON.
    #[arg(long)]
    json: bool,
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let Options { folder, state, rate, round_trip, json } = Options::parse();
    let values = (0..(state << 20) / store::VALUE as u64).map(store::value);
    let bytes = StateBytes::from(values.collect::<Vec<_>>().concat());

    let (_directory, mut storage) = open(&folder, SENDER)?;
    storage.keep(MachineState { last: LAST, bytes });
    let mut progress = storage.progress();
    progress.wait_for(|it| it.kept.max(it.abandoned) == LAST.index || it.failed.is_some()).await?;
    let is_kept = progress.borrow().kept == LAST.index;
    let stored = storage.state(LAST).filter(|_| is_kept);
    let state = stored.ok_or("the sender cannot store its snapshot")?.bytes;

    for round_trip in [0, round_trip] {
        let took =
            transfer(&folder, &state, rate << 20, Duration::from_millis(round_trip) / 2).await?;
        let moved = (state.len() as f64 / f64::from(1 << 20)) / took.as_secs_f64();
        let share = moved / rate as f64;
        let load = machine::load();
        if json {
            println!(
                "{}",
                serde_json::json!({"round_trip_ms": round_trip, "mib_per_second": moved, "share": share})
            );
        } else {
            println!(
                "round trip {round_trip:>4} ms: {moved:>6.1} MiB/s, {share:.2} of the limit (load {load:.1})"
            );
        }
    }

    storage.close().await;
    Ok(())
}

/// Opens a node's storage in a new folder inside this one.
fn open(folder: &Path, id: NodeId) -> Result<(TempDir, DiskStorage), Failure> {
    let directory = tempfile::Builder::new().prefix("far-").tempdir_in(folder)?;
    let storage =
        DiskStorage::open(directory.path(), DiskOptions::new(1, id, Configuration::default()))?;
    Ok((directory, storage))
}

async fn transfer(
    folder: &Path,
    state: &StateBytes,
    rate: u64,
    delay: Duration,
) -> Result<Duration, Failure> {
    let (_directory, storage) = open(folder, RECEIVER)?;
    let cluster = ClusterId::new("far")?;
    let start = |id, chunks| {
        TcpTransport::start(TcpOptions {
            cluster: cluster.clone(),
            id,
            listen: "127.0.0.1:0".to_owned(),
            addresses: Addresses::new([] as [(NodeId, String); 0]),
            security: Security::Open,
            limits: NetLimits { snapshot_rate: rate, ..NetLimits::default() },
            register: Register::default(),
            chunks,
        })
    };
    let (sender, _unread) = start(SENDER, ChunkStore::default()).await?;
    let (receiver, mut arrivals) = start(RECEIVER, storage.chunks()).await?;

    let proxy = TcpListener::bind("127.0.0.1:0").await?;
    sender.addresses().set(RECEIVER, proxy.local_addr()?.to_string());
    let proxy = tokio::spawn(forward(proxy, receiver.listening(), delay));
    while !receiver.status().heard.contains_key(&SENDER) {
        sleep(Duration::from_millis(10)).await;
    }

    let snapshot = Snapshot::new(LAST, Configuration::of([SENDER]));
    let message = Message::new(Term(1), Body::InstallSnapshot { snapshot });
    let envelope = Envelope { from: SENDER, to: RECEIVER, message };
    let began = Instant::now();
    sender.send(Packet { envelope, records: Vec::new(), state: Some(state.clone()) });
    arrivals.packets.recv().await.ok_or("the receiver has stopped")?;
    let took = began.elapsed();

    proxy.abort();
    storage.close().await;
    Ok(took)
}

async fn forward(proxy: TcpListener, target: SocketAddr, delay: Duration) -> std::io::Result<()> {
    loop {
        let (near, _) = proxy.accept().await?;
        let far = TcpStream::connect(target).await?;
        near.set_nodelay(true)?;
        far.set_nodelay(true)?;

        let (from_near, to_near) = near.into_split();
        let (from_far, to_far) = far.into_split();
        tokio::spawn(delayed(from_near, to_far, delay));
        tokio::spawn(delayed(from_far, to_near, delay));
    }
}

/// Copies all bytes, each after the delay. The link holds up to 64 MiB.
async fn delayed(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Duration) {
    let (link, mut arrivals) = mpsc::channel(256);
    let read = async move {
        let mut bytes = vec![0; 256 << 10];
        while let Ok(count @ 1..) = from.read(&mut bytes).await {
            let due = Instant::now() + delay;
            if link.send((due, bytes[..count].to_vec())).await.is_err() {
                return;
            }
        }
    };
    let write = async move {
        while let Some((at, bytes)) = arrivals.recv().await {
            sleep_until(at).await;
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(read, write);
}
