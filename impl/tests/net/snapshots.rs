//! Snapshots are transferred beside all other traffic, continue after an interruption, and send only
//! what the other node lacks.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate::disk::{DiskOptions, DiskStorage};
use quorate::storage::{StateBytes, Storage as _};
use quorate::tcp::{Fault, NetLimits, Security, SnapshotFault, TcpOptions};
use quorate::transport::{Packet, Transport};
use quorate_spec::{
    Body, Configuration, EntryId, Envelope, Index, Message, NodeId, Snapshot, Term,
};

use crate::proxy::{Proxy, Weather};
use crate::rig::{End, eventually, limits, options, packet, soon};

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);

/// The longest chunk of a snapshot in bytes.
const LONGEST_CHUNK: u64 = 2 << 20;

pub(crate) fn state(bytes: u32) -> StateBytes {
    let numbers = (0..1 << 14).flat_map(|i: u32| i.wrapping_mul(2_654_435_761).to_le_bytes());
    let mut all = Vec::from_iter(numbers).repeat(bytes.div_ceil(1 << 16) as usize);
    // Hashes make the copies differ, so FastCDC finds places to cut.
    for (number, line) in all.chunks_mut(64).enumerate() {
        line[..8]
            .copy_from_slice(&(number as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15).to_le_bytes());
    }
    all[..bytes as usize].into()
}

pub(crate) fn install(term: u64, index: u64, state: &StateBytes) -> Packet {
    let last = EntryId { term: Term(1), index: Index(index) };
    let snapshot = Snapshot::new(last, Configuration::of([ONE, TWO]));
    let message = Message::new(Term(term), Body::InstallSnapshot { snapshot });
    let envelope = Envelope { from: ONE, to: TWO, message };
    Packet { envelope, records: Vec::new(), state: Some(state.clone()) }
}

pub(crate) async fn open(id: u64, limits: NetLimits) -> End {
    End::start(TcpOptions { limits, ..options(id, Security::Open) }).await
}

/// The next packet that has a snapshot.
pub(crate) async fn next_state(end: &mut End) -> Packet {
    let arrives = async {
        loop {
            let packet = end.packets.recv().await.expect("the transport runs");
            if packet.state.is_some() {
                return packet;
            }
        }
    };
    soon("the snapshot arrives", arrives).await
}

/// The number of snapshot bytes that came from node 1.
fn came(end: &End) -> u64 {
    end.transport.status().heard.get(&ONE).map_or(0, |heard| heard.snapshot_bytes)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_transfer_resumes_after_each_broken_connection() {
    let (one, mut two) = (open(1, limits()).await, open(2, limits()).await);
    let state = state(24 << 20);
    // Node 2 sends its packets directly. So only the connections of node 1 break.
    const BREAKS_AFTER: u64 = 5_000_000;
    let network = Proxy::breaking(two.address(), BREAKS_AFTER).await;
    one.transport.addresses().set(TWO, network.address());
    two.learn(&one);
    one.connected(TWO).await;
    eventually("node 1 is connected", || {
        two.transport.status().heard.contains_key(&ONE).then_some(())
    })
    .await;
    let sent = install(2, 9, &state);
    one.transport.send(sent.clone());
    assert_eq!(next_state(&mut two).await, sent);
    let breaks = network.carried() / BREAKS_AFTER;
    assert!(breaks >= 4, "{breaks} connections broke");
    let again = came(&two) - state.len();
    assert!(again <= breaks * LONGEST_CHUNK, "{again} bytes came again after {breaks} breaks");
    eventually("the transfer ends", || {
        one.transport.status().peers[&TWO].snapshot.is_none().then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_is_sent_to_the_new_address_of_a_node() {
    let (one, mut two) = (open(1, limits()).await, open(2, limits()).await);
    one.transport.addresses().set(TWO, "127.0.0.1:1".to_owned());
    one.down(TWO, |_| true).await;
    let sent = install(2, 9, &state(1000));
    one.transport.send(sent.clone());
    one.learn(&two);
    two.learn(&one);
    assert_eq!(next_state(&mut two).await, sent);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_ends_with_the_process_that_it_has_reached() {
    // The transfer alone would wait for an answer twenty times as long.
    let patient = NetLimits { silence: Duration::from_secs(7), ..limits() };
    let one = open(1, patient).await;
    let vanishing = open(2, limits()).await;
    let network = Proxy::to(vanishing.address()).await;
    network.turn(Weather::Slow);
    one.transport.addresses().set(TWO, network.address());
    one.connected(TWO).await;
    let sent = install(2, 9, &state(8 << 20));
    one.transport.send(sent.clone());
    eventually("the transfer moves", || (network.carried() > 50_000).then_some(())).await;

    let mut returned = open(2, limits()).await;
    network.lead_to(returned.address());
    network.turn(Weather::Fair);
    vanishing.transport.shutdown().await;
    returned.learn(&one);
    assert_eq!(next_state(&mut returned).await, sent);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heartbeats_do_not_wait_behind_a_snapshot() {
    let slow = NetLimits { snapshot_rate: 1 << 20, ..limits() };
    let (one, mut two) = (open(1, slow).await, open(2, limits()).await);
    one.learn(&two);
    one.reaches(&mut two).await;
    let sent = install(2, 9, &state(2 << 20));
    one.transport.send(sent.clone());
    let mut between = 0;
    let state_arrives = async {
        loop {
            one.transport.send(packet(ONE, TWO, 7));
            let wait = Duration::from_millis(20);
            match tokio::time::timeout(wait, two.packets.recv()).await {
                Ok(Some(packet)) if packet.state.is_some() => return packet,
                Ok(Some(_)) if came(&two) > 0 => between += 1,
                _ => {}
            }
        }
    };
    assert_eq!(soon("the snapshot arrives", state_arrives).await, sent);
    assert!(between > 20, "only {between} packets arrived during the transfer");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_arrives_with_the_latest_message_about_it() {
    let slow = NetLimits { snapshot_rate: 2 << 20, ..limits() };
    let (one, mut two) = (open(1, slow).await, open(2, limits()).await);
    one.learn(&two);
    one.reaches(&mut two).await;
    let state = state(1 << 20);
    one.transport.send(install(2, 9, &state));
    eventually("the transfer begins", || (came(&two) > 0).then_some(())).await;
    one.transport.send(install(3, 9, &state));
    assert_eq!(next_state(&mut two).await, install(3, 9, &state));
    assert_eq!(came(&two), state.len(), "the transfer continues instead of starting again");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_newer_snapshot_replaces_one_in_transfer() {
    let slow = NetLimits { snapshot_rate: 4 << 20, ..limits() };
    let (one, mut two) = (open(1, slow).await, open(2, limits()).await);
    one.learn(&two);
    one.reaches(&mut two).await;
    one.transport.send(install(2, 9, &state(64 << 20)));
    eventually("the transfer begins", || (came(&two) > 0).then_some(())).await;
    let newer = install(2, 20, &state(100_000));
    one.transport.send(newer.clone());
    assert_eq!(next_state(&mut two).await, newer);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_resumes_the_transfer_of_the_same_snapshot() {
    let slow = NetLimits { snapshot_rate: 4 << 20, ..limits() };
    let (one, mut two, three) =
        (open(1, slow).await, open(2, limits()).await, open(3, limits()).await);
    let network = Proxy::to(two.address()).await;
    one.transport.addresses().set(TWO, network.address());
    three.learn(&two);
    // Both senders must be known, because a stranger's partial snapshot is not kept.
    two.learn(&one);
    two.learn(&three);
    one.reaches(&mut two).await;
    three.reaches(&mut two).await;
    let state = state(8 << 20);
    one.transport.send(install(2, 9, &state));
    eventually("a part of the snapshot has arrived", || (came(&two) > 3 << 20).then_some(())).await;
    network.turn(Weather::Cut);
    // Waits until nothing is on its way any more.
    one.down(TWO, |_| true).await;
    eventually("node 1 is disconnected", || {
        two.transport.status().heard.get(&ONE).is_none_or(|it| it.ended.is_some()).then_some(())
    })
    .await;
    let mut sent = install(3, 9, &state);
    sent.envelope.from = NodeId(3);
    three.transport.send(sent.clone());
    assert_eq!(next_state(&mut two).await, sent);
    let from_three = two.transport.status().heard[&NodeId(3)].snapshot_bytes;
    assert!(from_three <= 7 << 20, "{from_three} bytes came from the other leader");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_oversized_snapshot_is_declined_with_a_reason() {
    let few = NetLimits { max_snapshot: 1_000_000, ..limits() };
    let (one, mut two) = (open(1, limits()).await, open(2, few).await);
    one.learn(&two);
    one.reaches(&mut two).await;
    one.transport.send(install(2, 9, &state(1_000_004)));
    let declined = Fault::Snapshot(SnapshotFault::TooLarge { bytes: 1_000_004, limit: 1_000_000 });
    eventually("the snapshot is declined", || {
        let transfer = one.transport.status().peers[&TWO].snapshot.clone()?;
        (transfer.interrupted == Some(declined.clone())).then_some(())
    })
    .await;
    let fits = install(2, 10, &state(1_000_000));
    one.transport.send(fits.clone());
    assert_eq!(next_state(&mut two).await, fits);
    one.reaches(&mut two).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_snapshot_is_transferred() {
    let (one, mut two) = (open(1, limits()).await, open(2, limits()).await);
    one.learn(&two);
    one.reaches(&mut two).await;
    let sent = install(2, 9, &StateBytes::from([]));
    one.transport.send(sent.clone());
    assert_eq!(next_state(&mut two).await, sent);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strangers_cannot_take_all_places_for_incoming_snapshots() {
    let slow = NetLimits { snapshot_rate: 64 << 10, ..limits() };
    let (one, mut two) = (open(1, limits()).await, open(2, limits()).await);
    one.learn(&two);
    two.learn(&one);
    one.reaches(&mut two).await;
    let mut strangers = Vec::new();
    for id in 3..7 {
        let stranger = open(id, slow).await;
        stranger.learn(&two);
        stranger.reaches(&mut two).await;
        let mut sent = install(2, 9, &state(32 << 20));
        sent.envelope.from = NodeId(id);
        stranger.transport.send(sent);
        strangers.push(stranger);
    }
    let busy = Fault::Snapshot(SnapshotFault::Busy);
    eventually("all transfers but one are refused", || {
        assert!(two.transport.status().receiving.len() <= 1);
        let status = strangers.iter().map(|it| it.transport.status().peers[&TWO].snapshot.clone());
        let told = status.flatten().filter(|it| it.interrupted.as_ref() == Some(&busy));
        (told.count() == strangers.len() - 1).then_some(())
    })
    .await;
    let sent = install(2, 20, &state(1 << 20));
    one.transport.send(sent.clone());
    assert_eq!(next_state(&mut two).await, sent);
    assert!(!two.transport.status().receiving.is_empty(), "another transfer is still running");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_changed_part_of_a_state_is_sent() {
    let (one, mut two) = (open(1, limits()).await, open(2, limits()).await);
    one.learn(&two);
    two.learn(&one);
    one.reaches(&mut two).await;
    let mut bytes = state(64 << 20).to_vec().expect("it is in memory");
    one.transport.send(install(2, 9, &bytes.clone().into()));
    // The node holds its latest snapshot, so the chunks of that snapshot stay.
    let first = next_state(&mut two).await;
    let before = came(&two);
    // 1 % of the bytes change, and all later bytes move.
    let changed = bytes.len() / 100;
    bytes.splice(10 << 20..(10 << 20) + changed, vec![7; changed + 3]);
    one.transport.send(install(2, 20, &bytes.clone().into()));
    let second = next_state(&mut two).await.state.expect("the packet has a snapshot");
    assert!(second.to_vec().expect("it is in memory") == bytes);
    let new = came(&two) - before;
    assert!((changed as u64..=second.len() / 10).contains(&new), "{new} bytes were sent");
    drop(first);
}

/// The chunks on the disk survive the process. A damaged one is noticed and requested again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transfer_continues_after_a_crash_of_the_receiver() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let path = folder.path().join("two");
    let slow = NetLimits { snapshot_rate: 8 << 20, ..limits() };
    let one = open(1, slow).await;
    let sent = install(2, 9, &state(16 << 20));

    let (mut two, storage) = receiver_on_disk(&path, &one, limits()).await;
    one.reaches(&mut two).await;
    one.transport.send(sent.clone());
    eventually("a half has arrived", || (came(&two) > 8 << 20).then_some(())).await;
    two.transport.shutdown().await;
    storage.close().await;

    let files = chunk_files(&path);
    let there: u64 = files.iter().map(|file| file.metadata().map_or(0, |it| it.len())).sum();
    assert!(there > 4 << 20, "{there} bytes are on the disk");
    let damaged = damage(&files[0]);

    let (mut two, storage) = receiver_on_disk(&path, &one, limits()).await;
    let arrived = next_state(&mut two).await.state.expect("the packet has a snapshot");
    assert_eq!(Some(&arrived), sent.state.as_ref());
    assert!(arrived.to_vec().expect("the damaged chunk was replaced") == bytes_of(&sent));
    eventually("node 1 is connected", || two.transport.status().heard.remove(&ONE)).await;
    assert_eq!(came(&two), (16 << 20) - there + damaged);
    storage.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_chunk_that_rots_while_the_receiver_runs_is_requested_again() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let one = open(1, limits()).await;
    let (mut two, storage) = receiver_on_disk(folder.path(), &one, limits()).await;
    one.reaches(&mut two).await;
    let state = state(3 << 20);
    one.transport.send(install(2, 9, &state));
    let _held = next_state(&mut two).await;
    damage(&chunk_files(folder.path())[0]);
    let sent = install(2, 20, &state);
    one.transport.send(sent.clone());
    let arrived = next_state(&mut two).await.state.expect("the packet has a snapshot");
    assert!(arrived.to_vec().expect("the damaged chunk was replaced") == bytes_of(&sent));
    storage.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn chunks_of_outdated_transfers_do_not_pile_up() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let one = open(1, limits()).await;
    let (mut two, storage) = receiver_on_disk(folder.path(), &one, limits()).await;
    one.reaches(&mut two).await;
    for index in 1..=6 {
        // Each state is one chunk, and the node installs none of them.
        one.transport.send(install(2, index, &StateBytes::from([index as u8; 100])));
        next_state(&mut two).await;
    }
    assert_eq!(chunk_files(folder.path()).len(), 2, "the last transfer and the one before it");
    storage.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn chunks_that_no_transfer_uses_are_removed_after_the_snapshot_patience() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let one = open(1, limits()).await;
    let impatient = NetLimits { snapshot_patience: Duration::from_secs(1), ..limits() };
    let (mut two, storage) = receiver_on_disk(folder.path(), &one, impatient).await;
    one.reaches(&mut two).await;
    one.transport.send(install(2, 9, &state(1 << 16)));
    let arrived = next_state(&mut two).await;
    assert_eq!(chunk_files(folder.path()).len(), 1);
    drop(arrived);
    eventually("the chunk is removed", || chunk_files(folder.path()).is_empty().then_some(()))
        .await;
    storage.close().await;
}

/// Starts node 2, which knows the sender and stores its chunks in this directory.
async fn receiver_on_disk(directory: &Path, sender: &End, limits: NetLimits) -> (End, DiskStorage) {
    let disk = DiskOptions::new(7, TWO, Configuration::default());
    let storage = DiskStorage::open(directory, disk).expect("the directory is closed");
    let chunks = storage.chunks();
    let two = End::start(TcpOptions { chunks, limits, ..options(2, Security::Open) }).await;
    two.learn(sender);
    sender.learn(&two);
    (two, storage)
}

fn chunk_files(directory: &Path) -> Vec<PathBuf> {
    let files = std::fs::read_dir(directory.join("states")).expect("the directory exists");
    files.map(|file| file.expect("it can be read").path()).collect()
}

/// Flips a bit of the file, and returns its length.
fn damage(file: &Path) -> u64 {
    let mut bytes = std::fs::read(file).expect("the file exists");
    bytes[1000] ^= 1;
    std::fs::write(file, &bytes).expect("the file can be written");
    bytes.len() as u64
}

fn bytes_of(packet: &Packet) -> Vec<u8> {
    let state = packet.state.as_ref().expect("the packet has a snapshot");
    state.to_vec().expect("it is in memory")
}
