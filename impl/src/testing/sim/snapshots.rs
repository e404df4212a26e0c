//! Breaks a snapshot at every point, while it is written or transferred. The connections and the threads
//! are real. The disk is simulated, and chunks are so small that every point can be tried.

use std::io::{self, Read, Write};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use quorate_spec::{
    Body, Configuration, Durable, EntryId, Envelope, Index, Message, NodeId, Persist, Snapshot,
    Term,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::dice::Dice;
use super::files::{DiskFault, Files};
use super::log::{FORMAT, open};
use crate::disk::device::DiskFolder;
use crate::disk::{Register, log_storage};
use crate::runtime::background::is_slow;
use crate::runtime::lock::lock;
use crate::storage::chunks::{ChunkFiles, ChunkName};
use crate::storage::{
    ChunkStore, FetchFuture, Lookup, MachineState, Record, StateBytes, Storage, Stretch,
    WriteProgress,
};
use crate::tcp::{
    self, Addresses, Arrivals, ClusterId, NetLimits, Security, SnapshotFault, TcpOptions,
    TcpTransport,
};
use crate::transport::{Packet, Transport};
use crate::{Builder, Command, Limits, Response, StateMachine};

const SENDER: NodeId = NodeId(1);
const RECEIVER: NodeId = NodeId(2);

/// The length of each chunk in bytes.
const CHUNK: u64 = 256;

/// Each chunk ends with many of these bytes.
const FILLER: u8 = 0xAA;

/// Only a failing test waits this long.
const PATIENCE: Duration = Duration::from_secs(120);

async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !holds().await {
            sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(PATIENCE, waiting).await.expect(what);
}

fn new_disk(seed: u64) -> Files {
    let files = Files::new(Dice::new(seed, 0), None);
    log_storage::create(&files.folder("log"), FORMAT, Configuration::of([RECEIVER]))
        .expect("the disk is in order");
    files
}

fn snapshot_files(files: &Files) -> Vec<String> {
    files.folder("states").list().expect("the disk is in order")
}

/// A snapshot with this many chunks. No snapshot with another index has any of them.
fn snapshot(store: &ChunkStore, index: u64, chunks: u64) -> Packet {
    let chunk = |number: u64| {
        let mut bytes = [index, number].map(u64::to_le_bytes).concat();
        bytes.resize(CHUNK as usize, FILLER);
        store.put(&bytes, 0).expect("the store has room").0
    };
    let state = Some(StateBytes::of((0..chunks).map(chunk).collect()));
    let last = EntryId { term: Term(1), index: Index(index) };
    let snapshot = Snapshot::new(last, Configuration::of([SENDER, RECEIVER]));
    let message = Message::new(Term(1), Body::InstallSnapshot { snapshot });
    Packet {
        envelope: Envelope { from: SENDER, to: RECEIVER, message },
        records: Vec::new(),
        state,
    }
}

/// Two transports with a link from the sender to the receiver.
struct TransportPair {
    sender: (TcpTransport, Arrivals),
    receiver: (TcpTransport, Arrivals),
    faults: Arc<Mutex<LinkFaults>>,
}

#[derive(Default)]
struct LinkFaults {
    /// The link breaks one connection after this many more bytes, in either direction.
    cut_after: Option<usize>,
    /// The link damages this many more chunks. Their frames keep a valid checksum.
    damages: usize,
    /// The receiver has no power after this operation of its disk, so nothing reaches it any more.
    last_operation: Option<(Files, u64)>,
}

impl TransportPair {
    /// Starts both transports. The receiver uses this store.
    async fn start(store: ChunkStore) -> TransportPair {
        let addresses = Addresses::new([] as [(NodeId, String); 0]);
        let start = async |id, chunks| {
            let options = TcpOptions {
                cluster: ClusterId::new("snapshots").expect("the name is valid"),
                id,
                listen: "127.0.0.1:0".to_owned(),
                addresses: addresses.clone(),
                security: Security::Open,
                limits: NetLimits {
                    first_backoff: Duration::from_millis(1),
                    silence: PATIENCE,
                    ping_interval: PATIENCE / 3,
                    ..NetLimits::default()
                },
                register: Register::default(),
                chunks,
            };
            TcpTransport::start(options).await.expect("a port is free")
        };
        let (sender, receiver) =
            (start(SENDER, ChunkStore::default()).await, start(RECEIVER, store).await);
        let link = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        addresses.set(SENDER, sender.0.listening().to_string());
        addresses.set(RECEIVER, link.local_addr().expect("it listens").to_string());
        let (faults, target) = (Arc::default(), receiver.0.listening());
        let pair = TransportPair { sender, receiver, faults: Arc::clone(&faults) };
        tokio::spawn(async move {
            while let Ok((near, _)) = link.accept().await
                && let Ok(far) = TcpStream::connect(target).await
            {
                tokio::spawn(carry(near, far, Arc::clone(&faults)));
            }
        });
        until("the nodes connect", async || pair.sender.0.watch_connection(RECEIVER).is_some())
            .await;
        pair
    }

    /// The bytes of chunks that the receiver has read from its connections.
    fn received(&self) -> u64 {
        self.receiver.0.status().heard.get(&SENDER).map_or(0, |heard| heard.snapshot_bytes)
    }

    /// Sends a snapshot, and checks every byte of it at the receiver. Returns the bytes received meanwhile.
    async fn transfer(&mut self, sent: &Packet) -> u64 {
        let before = self.received();
        self.sender.0.send(sent.clone());
        let arrived = timeout(PATIENCE, self.receiver.1.packets.recv()).await;
        let arrived = arrived.ok().flatten().expect("the snapshot arrives");
        assert_eq!(arrived, *sent);
        arrived.state.map(|state| state.to_vec().expect("each chunk has its hash"));
        let has_ended = async || self.sender.0.status().peers[&RECEIVER].snapshot.is_none();
        until("the sender learns of the arrival", has_ended).await;
        // The snapshot arrives again if the last answer was lost.
        while timeout(Duration::ZERO, self.receiver.1.packets.recv()).await.is_ok() {}
        self.received() - before
    }

    /// Sends a snapshot, and waits until the transfer is interrupted for a reason that `is` accepts.
    async fn fails(&self, sent: &Packet, is: impl Fn(tcp::Fault) -> bool) {
        self.sender.0.send(sent.clone());
        let fault = || self.sender.0.status().peers[&RECEIVER].snapshot.clone()?.interrupted;
        until("the transfer fails", async || fault().is_some_and(&is)).await;
    }

    async fn stop(self) {
        self.sender.0.shutdown().await;
        self.receiver.0.shutdown().await;
    }
}

/// Forwards one connection.
async fn carry(
    mut near: TcpStream,
    mut far: TcpStream,
    faults: Arc<Mutex<LinkFaults>>,
) -> io::Result<()> {
    /// Adding the generator of CRC-32C to a frame does not change its checksum.
    const GENERATOR: [u8; 5] = [0xF1, 0x76, 0xEC, 0x05, 0x01];
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    let ((near_in, near_out), (far_in, far_out)) = (near.split(), far.split());
    let forward = async |mut from: ReadHalf<'_>, mut to: WriteHalf<'_>| {
        let mut buffer = [0; 4096];
        while let read @ 1.. = from.read(&mut buffer).await? {
            let passes = {
                let LinkFaults { cut_after, damages, last_operation } = &mut *lock(&faults);
                if last_operation.as_ref().is_some_and(|(files, last)| files.operations() >= *last)
                {
                    break;
                }
                if *damages > 0
                    && let Some(at) = buffer[..read].windows(16).position(|it| it == [FILLER; 16])
                {
                    buffer[at..].iter_mut().zip(GENERATOR).for_each(|(byte, bits)| *byte ^= bits);
                    *damages -= 1;
                }
                let passes = cut_after.map_or(read, |left| left.min(read));
                *cut_after = cut_after.and_then(|left| left.checked_sub(read));
                passes
            };
            to.write_all(&buffer[..passes]).await?;
            if passes < read {
                break;
            }
        }
        Ok(())
    };
    tokio::select! {
        ended = forward(near_in, far_out) => ended,
        ended = forward(far_in, near_out) => ended,
    }
}

#[tokio::test]
async fn a_link_that_is_cut_at_any_byte_repeats_at_most_one_chunk() {
    let (storage, _writers) = open(&new_disk(0)).expect("the disk is in order");
    let mut pair = TransportPair::start(storage.chunks()).await;
    for at in 0.. {
        lock(&pair.faults).cut_after = Some(at as usize);
        let received = pair.transfer(&snapshot(&ChunkStore::default(), 1000 + at, 3)).await;
        assert!(
            (3 * CHUNK..=4 * CHUNK).contains(&received),
            "{received} bytes after a cut at byte {at}"
        );
        if lock(&pair.faults).cut_after.is_some() {
            assert!(at > 3 * CHUNK, "only {at} cuts");
            return println!("{at} cuts");
        }
        storage.chunks().abandon_transfers();
    }
}

#[tokio::test]
async fn a_power_loss_at_any_disk_operation_repeats_at_most_one_chunk() {
    let sent = snapshot(&ChunkStore::default(), 9, 8);
    let transfer = async |files: &Files| {
        let (storage, _writers) = open(files).expect("the node starts");
        let (before, mut pair) = (files.operations(), TransportPair::start(storage.chunks()).await);
        let received = pair.transfer(&sent).await;
        pair.stop().await;
        (received, files.operations() - before)
    };
    let (_, operations) = transfer(&new_disk(0)).await;
    for at in 1..=operations {
        let files = new_disk(at);
        let (storage, _writers) = open(&files).expect("the node starts");
        let (last, mut pair) =
            (files.operations() + at, TransportPair::start(storage.chunks()).await);
        files.crash_at(Some(last));
        lock(&pair.faults).last_operation = Some((files.clone(), last));
        pair.sender.0.send(sent.clone());
        tokio::select! {
            _ = pair.receiver.1.packets.recv() => files.lose_power(),
            () = until("the power is lost", async || files.operations() == last) => {}
        }
        let mut received = pair.received();
        pair.stop().await;
        received += transfer(&files).await.0;
        assert!(
            (8 * CHUNK..=9 * CHUNK).contains(&received),
            "{received} bytes after a crash in operation {at}"
        );
    }
}

#[tokio::test]
async fn a_chunk_that_arrives_damaged_is_requested_again() {
    let mut pair = TransportPair::start(ChunkStore::in_memory(CHUNK as usize)).await;
    lock(&pair.faults).damages = 1;
    assert_eq!(pair.transfer(&snapshot(&ChunkStore::default(), 9, 3)).await, 4 * CHUNK);
    lock(&pair.faults).damages = usize::MAX;
    pair.fails(&snapshot(&ChunkStore::default(), 10, 1), |it| it == SnapshotFault::Checksum.into())
        .await;
}

#[tokio::test]
async fn a_receiver_without_room_declines_a_snapshot_until_it_has_room() {
    let (files, sent) = (new_disk(0), snapshot(&ChunkStore::default(), 9, 1));
    let (storage, _writers) = open(&files).expect("the disk is in order");
    let mut pair = TransportPair::start(storage.chunks()).await;
    files.set_fault(Some(DiskFault::Full));
    pair.fails(&sent, |it| it == SnapshotFault::NotStored.into()).await;
    files.set_fault(None);
    pair.transfer(&sent).await;
}

/// The file of a single chunk. Notes whether it was ever used [slowly](crate::runtime::background::slowly).
#[derive(Default)]
struct OneFile {
    bytes: Mutex<Vec<u8>>,
    was_slow: AtomicBool,
}

impl ChunkFiles for OneFile {
    fn write(&self, _: ChunkName, bytes: &[u8], _: u64) -> io::Result<()> {
        self.was_slow.fetch_or(is_slow(), SeqCst);
        *lock(&self.bytes) = bytes.to_vec();
        Ok(())
    }

    fn read(&self, _: ChunkName) -> io::Result<Vec<u8>> {
        self.was_slow.fetch_or(is_slow(), SeqCst);
        Ok(lock(&self.bytes).clone())
    }

    fn remove(&self, _: ChunkName) {}
}

#[tokio::test]
async fn both_sides_of_a_transfer_leave_time_for_commits() {
    let files = [(); 2].map(|()| Arc::new(OneFile::default()));
    let [from, to] = files.clone().map(|file| ChunkStore::on(file, CHUNK as usize, Vec::new()));
    TransportPair::start(to).await.transfer(&snapshot(&from, 9, 1)).await;
    assert_eq!(files.map(|file| file.was_slow.load(SeqCst)), [true; 2]);
}

#[tokio::test]
#[expect(clippy::await_holding_lock, reason = "the lock lets the receiver's disk hang")]
async fn a_chunk_is_sent_only_after_the_previous_one_is_stored() {
    let file = Arc::new(OneFile::default());
    let pair = TransportPair::start(ChunkStore::on(file.clone(), CHUNK as usize, Vec::new())).await;
    let _hangs = lock(&file.bytes);
    pair.sender.0.send(snapshot(&ChunkStore::default(), 9, 3));
    until("the first chunk arrives", async || pair.received() == CHUNK).await;
    sleep(Duration::from_millis(200)).await;
    let transfer = pair.sender.0.status().peers[&RECEIVER].snapshot.clone();
    assert_eq!(transfer.map(|transfer| transfer.bytes), Some(CHUNK));
}

/// A state machine whose snapshot has several chunks, and never changes.
struct Constant;

impl StateMachine for Constant {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        vec![Vec::new(); commands.len()]
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        |out: &mut dyn Write| (0..2500_u16).try_for_each(|it| out.write_all(&it.to_le_bytes()))
    }

    fn restore(&mut self, _: &mut dyn Read) -> io::Result<()> {
        Ok(())
    }
}

/// Finishes each snapshot while the driver still holds it, as happens when the system preempts the driver.
struct Overtaking<S>(S);

impl<S: Storage> Storage for Overtaking<S> {
    fn keep(&mut self, state: MachineState) {
        let (last, progress) = (state.last.index, self.0.progress());
        self.0.keep(state);
        let is_writing =
            |it: &WriteProgress| it.kept.max(it.abandoned) < last && it.failed.is_none();
        while is_writing(&progress.borrow()) {
            thread::sleep(Duration::from_millis(1));
        }
    }

    fn recovered(&self) -> Durable {
        self.0.recovered()
    }

    fn chunks(&self) -> ChunkStore {
        self.0.chunks()
    }

    fn progress(&self) -> watch::Receiver<WriteProgress> {
        self.0.progress()
    }

    fn submit(&mut self, persist: Persist, records: Vec<Record>) {
        self.0.submit(persist, records);
    }

    fn state(&self, last: EntryId) -> Option<MachineState> {
        self.0.state(last)
    }

    fn read(&self, id: EntryId) -> Lookup<Record> {
        self.0.read(id)
    }

    fn fetch(&self, stretch: Stretch) -> FetchFuture {
        self.0.fetch(stretch)
    }

    async fn close(self) {
        self.0.close().await;
    }
}

#[tokio::test]
async fn a_full_disk_stops_the_snapshot_and_not_the_node() {
    // The disk is full at the first chunk, after some chunks, and after all chunks.
    for fault in [DiskFault::NoRoomFor("chunk"), DiskFault::Reserved, DiskFault::NoRoomFor("list")]
    {
        let files = new_disk(0);
        let (storage, (log, states)) = open(&files).expect("the disk is in order");
        thread::spawn(|| log.run());
        thread::spawn(|| states.run());
        files.set_fault(Some(fault));
        let limits = Limits { entries_per_snapshot: 10, ..Limits::default() };
        let wire = crate::memory::Network::new(0).attach(RECEIVER, 1);
        let node = Builder::new(RECEIVER).limits(limits).start(Overtaking(storage), wire, Constant);
        let node = node.expect("the parameters are valid");
        let handle = node.handle();
        let base = async || handle.status().await.expect("the node runs").base.index;
        let has_failed = || {
            let is_it = |line: &str| {
                line.starts_with("quorate_snapshots_failed_total") && !line.ends_with(" 0")
            };
            handle.metrics().lines().any(is_it)
        };
        until("a snapshot fails", async || {
            assert_eq!(base().await, Index::ZERO, "{fault:?}");
            handle.propose("a write").await.is_ok() && has_failed()
        })
        .await;
        until("the snapshot gives its room back", async || snapshot_files(&files).is_empty()).await;
        files.set_fault(None);
        until("the log is compacted", async || {
            handle.propose("a write").await.is_ok() && base().await > Index::ZERO
        })
        .await;
        node.shutdown().await;
    }
}
