//! Lease reads: when a leader serves them locally, and when it has to stop.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use quorate::clock::span;
use quorate::clock::{Clock, MonotonicClock};
use quorate::{Handle, Limits, ReadLevel, StartError, TransferError};
use quorate_spec::message::Kind;
use quorate_spec::{EntryId, Index, Instant, Lease, NodeId, Params, ParamsError, Refusal};

use tokio::task::JoinHandle;

use crate::lab::{Lab, Recorder, commands, eventually, params, soon};
use crate::solo::{Solo, heartbeat, id};
use crate::watching::metric;

const PEER: NodeId = NodeId(2);
const OTHER: NodeId = NodeId(3);

fn lease() -> Lease {
    params().lease.expect("the parameters of the tests include a lease")
}

/// A leader of term 1 whose lease begins now, and the time at which the lease ends.
async fn holder() -> (Solo, Instant) {
    let mut solo = Solo::start(3, Limits::default(), Recorder::default());
    solo.lead_by(PEER).await;
    let begun = solo.clock.read();
    let until = begun.after(lease().duration);
    assert_eq!(
        solo.handle().view().lease_until,
        Some(until),
        "the lease counts from the time of the request"
    );
    (solo, until)
}

/// No peer answers while the lease is valid, so only the lease can serve these reads.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_serves_reads_locally_until_its_lease_ends() {
    let (mut solo, until) = holder().await;
    for now in [solo.clock.read(), Instant(until.0 - 1)] {
        solo.clock.set(now);
        let read = soon("the read is served", solo.handle().read(ReadLevel::Lease)).await;
        assert_eq!(read, Ok(Index(1)));
    }
    // At the very end of the lease, the leader asks a quorum, as it would after a long sleep.
    solo.clock.set(until);
    let read = solo.read(ReadLevel::Lease);
    solo.status("the read waits", |status| status.waiting_reads == 1).await;
    assert!(!read.is_finished());
    let asked = loop {
        let sent = solo.next_to(PEER, Kind::AppendEntries).await;
        if sent.packet.envelope.message.stamp.round > 0 {
            break sent;
        }
    };
    assert_eq!(asked.packet.envelope.message.stamp.sent, Some(until));
    solo.accept(&asked, 1).await;
    assert_eq!(
        soon("the read is served", read).await.expect("the task does not panic"),
        Ok(Index(1))
    );
    let renewed = Some(until.after(lease().duration));
    eventually("the answer renews the lease", async || {
        (solo.handle().view().lease_until == renewed).then_some(())
    })
    .await;
    let read = soon("the new lease serves the read", solo.handle().read(ReadLevel::Lease)).await;
    assert_eq!(read, Ok(Index(1)));
}

/// The clock stands still and the term stays, so only the end of the leadership can end the lease.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_leader_withdraws_its_lease_from_readers() {
    let (mut solo, _) = holder().await;
    let node = solo.handle().clone();
    let left = || metric(&node.metrics(), "quorate_lease_left_seconds", "");
    assert!(left() > Some(0.0));
    let changed = solo.accepting(&[PEER], node.change_members([PEER], []));
    assert_eq!(soon("the change ends", changed).await, Ok(()));
    eventually("the node steps down", async || node.view().leader.is_none().then_some(())).await;
    assert_eq!((node.view().term.0, left()), (1, Some(0.0)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_renewed_lease_does_not_wake_watchers_of_the_view() {
    let (mut solo, _) = holder().await;
    let mut view = solo.handle().watch();
    view.mark_unchanged();
    solo.clock.advance(params().heartbeat_interval);
    let now = solo.clock.read();
    let asked = loop {
        let sent = solo.next_to(PEER, Kind::AppendEntries).await;
        if sent.packet.envelope.message.stamp.sent == Some(now) {
            break sent;
        }
    };
    solo.accept(&asked, 1).await;
    let renewed = Some(now.after(lease().duration));
    eventually("the lease was renewed", async || {
        (solo.handle().view().lease_until == renewed).then_some(())
    })
    .await;
    assert!(!view.has_changed().expect("the node runs"));
    solo.say(OTHER, 2, heartbeat(id(1, 1)), Vec::new()).await;
    let view = soon(
        "waiting readers notice the end of the lease",
        view.wait_for(|view| view.lease_until.is_none()),
    )
    .await;
    assert_eq!(view.expect("the node runs").leader, Some(OTHER));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deposed_leader_loses_its_lease_at_once() {
    let (mut solo, _) = holder().await;
    solo.say(OTHER, 2, heartbeat(id(1, 1)), Vec::new()).await;
    let sent = solo.next_to(OTHER, Kind::AppendAccepted).await;
    assert_eq!((sent.view.term.0, sent.view.lease_until), (2, None));
    let read = solo.read(ReadLevel::Lease);
    solo.next_to(OTHER, Kind::ReadIndex).await;
    assert!(!read.is_finished());
}

/// The message that tells another server to campaign may arrive at any time from now on. So the
/// leader never gets a lease again in this term.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_revokes_its_lease_before_it_sends_timeout_now() {
    let (mut solo, _) = holder().await;
    let handle = solo.handle().clone();
    let transfer = tokio::spawn(async move { handle.transfer(PEER).await });
    let sent = solo.next_to(PEER, Kind::TimeoutNow).await;
    assert_eq!(sent.view.lease_until, None);
    let read = solo.read(ReadLevel::Lease);
    solo.status("the read asks a quorum", |status| status.waiting_reads == 1).await;
    assert!(!read.is_finished() && !transfer.is_finished());
    solo.give_up_transfer(OTHER).await;
    let outcome =
        soon("the transfer is given up", transfer).await.expect("the task does not panic");
    assert_eq!(outcome, Err(TransferError::GivenUp { to: PEER }));
    assert_eq!(
        soon("the read is served", read).await.expect("the task does not panic"),
        Ok(Index(1))
    );
    let read = solo.read(ReadLevel::Lease);
    solo.status("that one asks, too", |status| status.waiting_reads == 1).await;
    assert!(!read.is_finished());
    assert_eq!(solo.handle().view().lease_until, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_leader_has_no_lease() {
    let (solo, _) = holder().await;
    let Solo { node, disk, .. } = solo;
    let before = node.handle().clone();
    node.kill().await;
    assert!(before.read(ReadLevel::Lease).await.is_err());
    let solo = Solo::start_on(disk, params(), Limits::default(), Recorder::default());
    assert_eq!(solo.handle().view().lease_until, None);
    let read = solo.read(ReadLevel::Lease);
    solo.status("the read waits for a leader", |status| status.waiting_reads == 1).await;
    assert!(!read.is_finished());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_leases_every_read_asks_a_quorum() {
    let params = Params { lease: None, ..params() };
    let mut solo = Solo::start_with(3, params, Limits::default(), Recorder::default());
    let asked = solo.lead_by(PEER).await;
    assert_eq!(asked.packet.envelope.message.stamp.sent, None);
    assert_eq!(solo.handle().view().lease_until, None);
    let read = solo.read(ReadLevel::Lease);
    solo.status("the read asks a quorum", |status| status.waiting_reads == 1).await;
    assert!(!read.is_finished());
}

#[tokio::test]
async fn a_lease_longer_than_the_promises_of_voters_is_refused() {
    let long = Lease { duration: params().election_timeout, ..lease() };
    let refused = Solo::refused(Params { lease: Some(long), ..params() }, true);
    assert!(
        matches!(refused, StartError::Params(ParamsError::LeaseTooLong { longest, .. })
            if longest == lease().duration),
        "{refused}"
    );
    for number in [long.duration, lease().duration, span(Duration::from_millis(1))] {
        assert!(refused.to_string().contains(&number.to_string()), "{refused}");
    }
}

#[tokio::test]
async fn leases_need_a_clock_that_runs_during_system_sleep() {
    assert_eq!(Solo::refused(params(), false), StartError::ClockStops);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_isolated_leader_serves_no_stale_read() {
    let lab = Lab::start(91);
    lab.leader().await;
    let readers = Readers::start(&lab);
    for round in 0..6 {
        let (leader, _) = lab.leader().await;
        readers.know(lab.propose(b"before").await);
        lab.cluster.network().isolate(leader);
        for command in commands(&format!("meanwhile-{round}"), 10) {
            readers.know(lab.propose_to(&lab.others(leader), &command).await);
        }
        // The old leader's lease has ended, or the others could not have written anything.
        let now = MonotonicClock::new().now();
        let read = lab.view(leader).lease_read(now);
        assert_eq!(read, Err(Refusal::NoLease), "a quorum promised not to elect another");
        lab.cluster.network().heal();
    }
    readers.end().await;
    lab.finish().await;
}

/// A frozen leader does not even look at its clock, so it does not learn that it was replaced. Its
/// lease still ends, because the reader checks the clock.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_frozen_leader_serves_no_stale_read() {
    let lab = Lab::start(92);
    lab.leader().await;
    let readers = Readers::start(&lab);
    let phantom = async || {
        let (leader, _) = lab.leader().await;
        readers.know(lab.propose(b"before").await);
        lab.frost.hold(Some(leader));
        for command in commands("meanwhile", 20) {
            readers.know(lab.propose_to(&lab.others(leader), &command).await);
        }
        // On a slow machine, the node may have lost its leadership before it was frozen.
        let knows_no_better = lab.view(leader).leader == Some(leader);
        lab.frost.hold(None);
        knows_no_better.then_some(())
    };
    for _ in 0..4 {
        eventually("a leader is held up while the others elect another", phantom).await;
    }
    readers.end().await;
    lab.finish().await;
}

/// How long the first read may wait before the client cancels it.
const PATIENCE: Duration = Duration::from_millis(20);

/// Clients that read from every node again and again, at both levels that guarantee to return every
/// acknowledged write.
struct Readers {
    known: Arc<AtomicU64>,
    end: Arc<AtomicBool>,
    readers: Vec<JoinHandle<()>>,
}

impl Readers {
    fn start(lab: &Lab) -> Readers {
        let (known, end) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
        let mut readers = Vec::new();
        for node in (1..=3).map(NodeId) {
            for level in [ReadLevel::Lease, ReadLevel::ReadIndex] {
                let reader = Client {
                    handle: lab.handle(node).clone(),
                    machine: lab.machine(node),
                    level,
                    known: Arc::clone(&known),
                    end: Arc::clone(&end),
                };
                readers.push(tokio::spawn(reader.read_on()));
            }
        }
        Readers { known, end, readers }
    }

    /// From now on, all clients know that this entry was acknowledged.
    fn know(&self, written: EntryId) {
        self.known.fetch_max(written.index.0, Ordering::SeqCst);
    }

    async fn end(self) {
        self.end.store(true, Ordering::SeqCst);
        for reader in self.readers {
            soon("each reader has finished", reader).await.expect("no read misses a write");
        }
    }
}

/// A client that reads from one node.
struct Client {
    handle: Handle,
    machine: Recorder,
    level: ReadLevel,
    known: Arc<AtomicU64>,
    end: Arc<AtomicBool>,
}

impl Client {
    /// Reads until the end, and at least until one read was served. No read may miss a write that
    /// was acknowledged before the read began.
    async fn read_on(self) {
        let (mut served, mut patience) = (0, PATIENCE);
        while served == 0 || !self.end.load(Ordering::SeqCst) {
            let before = Index(self.known.load(Ordering::SeqCst));
            // A node that is cut off keeps a read waiting, so the client cancels the read. The next
            // read may wait longer, because the machine may just be busy.
            let read = tokio::time::timeout(patience, self.handle.read(self.level)).await;
            patience = if read.is_ok() { PATIENCE } else { 2 * patience };
            if let Ok(Ok(index)) = read {
                let seen = self.machine.applied().last().map_or(Index::ZERO, |(id, _)| id.index);
                assert!(
                    index >= before && seen >= before,
                    "{:?} at n{}: {before:?} had been acknowledged, but the read was served at \
                     {index:?} and saw {seen:?}",
                    self.level,
                    self.handle.id()
                );
                served += 1;
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
}
