//! Data that is not in memory is fetched from disk, and only the consumer that needs it waits.

use std::sync::Arc;

use quorate::disk::DiskOptions;
use quorate::disk::DiskStorage;
use quorate::memory::{MemoryDisk, Network};
use quorate::storage::{Record, Storage};
use quorate::{Applied, Builder, Limits, ReadLevel, RunningNode};
use quorate_spec::durable::{LogWrite, Write};
use quorate_spec::message::Kind;
use quorate_spec::{
    AppendOutcome, Body, Configuration, Duration, Entries, Envelope, Index, NodeId, Params,
    Persist, Term, WriteId,
};
use tokio::task::JoinSet;

use crate::lab::{Recorder, eventually, params};
use crate::solo::{ME, ManualClock, Sent, Solo, heartbeat, id, record};

const PEER: NodeId = NodeId(2);
const BEHIND: NodeId = NodeId(3);

/// Lets the leader propose a command, and one peer accept it.
async fn commit(solo: &mut Solo, command: &'static str) -> Applied {
    let handle = solo.handle().clone();
    solo.accepting(&[PEER], handle.propose(command)).await.expect("the node leads")
}

/// Advances the clock by a heartbeat interval. Returns what the leader then sends to this peer.
async fn next_heartbeat(solo: &mut Solo, peer: NodeId) -> Sent {
    solo.clock.advance(params().heartbeat_interval);
    let now = solo.clock.read();
    loop {
        let sent = solo.next_sent().await;
        let Envelope { to, message, .. } = &sent.packet.envelope;
        if (*to, message.stamp.sent) == (peer, Some(now)) {
            return sent;
        }
    }
}

fn indices(records: &[Record]) -> Vec<u64> {
    records.iter().map(|record| record.id.index.0).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_keeps_leading_while_it_reads_entries_for_a_slow_peer() {
    let limits = Limits { entries_per_fetch: 2, entries_per_request: 2, ..Limits::default() };
    let mut solo = Solo::start(3, limits, Recorder::default());
    solo.lead_by(PEER).await;
    for command in ["two", "three", "four", "five"] {
        commit(&mut solo, command).await;
    }
    solo.storage.evict_up_to(5);
    solo.storage.hold_fetches(true);
    let accepted = AppendOutcome::Accepted { match_index: Index(1) };
    solo.say(BEHIND, 1, Body::AppendEntriesReply(accepted), Vec::new()).await;
    // The clock must not advance before the leader has processed this reply, or the leader would
    // send the first entry again.
    let begun = async || Some(solo.storage.fetched()).filter(|fetched| !fetched.is_empty());
    let begun = eventually("the node starts to read from the disk", begun).await;
    assert_eq!(begun, [id(1, 2)], "the node reads one entry at a time");
    // Heartbeats, proposals and reads continue. The peer that is behind gets only heartbeats.
    for _ in 0..3 {
        assert_eq!(next_heartbeat(&mut solo, BEHIND).await.packet.records, []);
    }
    commit(&mut solo, "six").await;
    let read = solo.read(ReadLevel::ReadIndex);
    while !read.is_finished() {
        let asked = next_heartbeat(&mut solo, PEER).await;
        solo.accept(&asked, 6).await;
    }
    assert_eq!(read.await.expect("the task does not panic"), Ok(Index(6)));
    assert_eq!(next_heartbeat(&mut solo, BEHIND).await.packet.records, []);
    assert_eq!(solo.storage.fetched(), [], "once");

    solo.storage.hold_fetches(false);
    let mut arrived = Vec::new();
    while arrived.last() != Some(&6) {
        let sent = solo.next_to(BEHIND, Kind::AppendEntries).await;
        let new = indices(&sent.packet.records);
        if let Some(last) = new.last() {
            solo.accept(&sent, *last).await;
        }
        arrived.extend(new);
    }
    assert_eq!(arrived, [2, 3, 4, 5, 6]);
    assert_eq!(solo.storage.fetched(), [id(1, 4)], "the last entry was still in memory");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_lets_its_storage_forget_only_what_its_slowest_peer_has() {
    let mut solo = Solo::start(3, Limits::default(), Recorder::default());
    solo.lead_by(PEER).await;
    commit(&mut solo, "two").await;
    commit(&mut solo, "three").await;
    assert_eq!(solo.storage.passed_on(), 0);

    for (matched, command) in [(2, "four"), (4, "five")] {
        let accepted = AppendOutcome::Accepted { match_index: Index(matched) };
        solo.say(BEHIND, 1, Body::AppendEntriesReply(accepted), Vec::new()).await;
        solo.settle().await;

        commit(&mut solo, command).await;
        assert_eq!(solo.storage.passed_on(), matched);
    }
}

/// A disk with this many entries, all of term 1.
async fn disk_with(count: u64) -> MemoryDisk {
    let disk = MemoryDisk::new(Configuration::of((1..=3).map(NodeId)));
    let mut storage = disk.open();
    let log = LogWrite { keep: Index(0), entries: Entries::of_term(Index(0), Term(1), count) };
    let write = Write { log: Some(log), ..Write::default() };
    let records = (1..=count).map(|index| record(1, index)).collect();
    storage.submit(Persist { id: WriteId(1), write }, records);
    storage.close().await;
    disk
}

fn commands(count: u64) -> Vec<Vec<u8>> {
    (1..=count).map(|index| format!("{index}@1").into_bytes()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_keeps_replicating_while_its_state_machine_waits_for_the_disk() {
    let machine = Recorder::default();
    let limits =
        Limits { entries_per_fetch: 3, entries_per_batch: 2, batches: 1, ..Limits::default() };
    let disk = disk_with(10).await;
    let mut solo = Solo::start_on(disk, params(), limits, machine.clone());
    solo.storage.evict_up_to(10);
    solo.storage.hold_fetches(true);
    solo.say(PEER, 1, heartbeat(id(1, 10)), Vec::new()).await;
    solo.status("it knows what is committed", |it| it.commit_index == Index(10)).await;
    // The node accepts another entry, and asks for votes.
    let prev = id(1, 10);
    let entries = Entries::of_term(prev.index, Term(1), 1);
    let body = Body::AppendEntries { prev, entries, leader_commit: Index(11) };
    solo.say(PEER, 1, body, vec![record(1, 11)]).await;
    solo.status("it has the next one", |it| it.durable_index == Index(11)).await;
    let Params { election_timeout, .. } = params();
    solo.clock.advance(election_timeout);
    solo.clock.advance(election_timeout);
    solo.handle().campaign().await.expect("the promise not to vote has ended");
    while solo.next_sent().await.kind() != Kind::PreVote {}
    assert_eq!((machine.commands(), solo.storage.fetched()), (vec![], vec![id(1, 1)]));

    solo.storage.hold_fetches(false);
    solo.status("the node has applied all commands", |it| it.applied == Index(11)).await;
    assert_eq!(machine.commands(), commands(11), "the commands are applied in order");
    assert_eq!(solo.storage.fetched(), [id(1, 4), id(1, 7), id(1, 10)]);
}

/// The only voter, on a real directory. Its clock stops once the node may lead, so the node stays
/// the leader however slow the disk is.
async fn start(folder: &std::path::Path, recent_bytes: usize, machine: Recorder) -> RunningNode {
    let options = DiskOptions::new(7, ME, Configuration::of([ME]));
    if !folder.exists() {
        let builder = Builder::new(ME);
        let created = builder.create_directory(folder, options.clone(), Recorder::default());
        created.await.expect("the directory is new");
    }
    let storage = DiskStorage::open(folder, DiskOptions { recent_bytes, ..options });
    let wire = Network::new(7).attach(ME, 16);
    let limits = Limits { entries_per_fetch: 50, bytes_per_fetch: 4000, ..Limits::default() };
    let clock = Arc::new(ManualClock::default());
    let builder = Builder::new(ME).params(params()).limits(limits).clock(clock.clone());
    let node = builder.start(storage.expect("the directory is closed"), wire, machine);
    clock.advance(Duration(2 * params().election_timeout.0));
    node.expect("the node starts")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_node_applies_its_whole_log_in_order() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let path = folder.path().join("node");
    let node = start(&path, 0, Recorder::default()).await;
    let mut proposed = Vec::new();
    eventually("the node leads", async || node.handle().view().leader).await;
    for first in (0..1000).step_by(100) {
        let mut together = JoinSet::new();
        for number in first..first + 100 {
            let (handle, command) = (node.handle().clone(), format!("{number}").into_bytes());
            together.spawn(async move {
                let applied = handle.propose(command.clone()).await.expect("the node leads");
                (applied.entry, command)
            });
        }
        proposed.extend(together.join_all().await);
    }
    proposed.sort();
    node.shutdown().await;
    for recent_bytes in [0, 5000] {
        let machine = Recorder::default();
        let node = start(&path, recent_bytes, machine.clone()).await;
        let all = || (machine.applied().len() == 1000).then_some(());
        eventually("the node has applied all commands", async || all()).await;
        assert_eq!(machine.applied(), proposed);
        node.shutdown().await;
    }
}
