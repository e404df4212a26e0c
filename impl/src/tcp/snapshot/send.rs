//! Sends snapshots.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_spec::EntryId;
use tokio::io::{ReadHalf, WriteHalf};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tracing::{Instrument, info, info_span};

use super::Offer;
use super::chunks::{ChunkSender, RateLimiter};
use super::window::Window;
use crate::runtime::background::TransferPauses;
use crate::runtime::lock::{PlainLock, PlainNumber, lock};
use crate::storage::state::StateBytes;
use crate::tcp::backoff::Backoff;
use crate::tcp::codec;
use crate::tcp::fault::{Fault, SnapshotFault};
use crate::tcp::frame::{self, FrameKind, FrameReader};
use crate::tcp::greeting::Purpose;
use crate::tcp::identity::Incarnation;
use crate::tcp::link::{self, PeerConnection};
use crate::tcp::peer::{Peer, write};
use crate::tcp::shared::{Stream, TransportState};
use crate::tcp::status::{LinkState, SnapshotTransfer};
use crate::tcp::trouble::TroubleKind;
use crate::tcp::wire_error::WireError;
use crate::transport::Packet;

/// The snapshot that a peer should get. A newer one replaces it.
#[derive(Default)]
pub(crate) struct OutgoingSnapshot {
    wanted: watch::Sender<Option<Arc<Packet>>>,
    moved: PlainNumber,
    transfer: PlainLock<Option<SnapshotTransfer>>,
    /// When a snapshot was last put here, or some of it was sent.
    touched: PlainLock<Option<Instant>>,
}

impl OutgoingSnapshot {
    /// Replaces the previous packet by this one.
    pub(crate) fn put(&self, packet: Packet) {
        // Update the time first, or `give_up` would use the time of the previous packet.
        self.touch();
        self.wanted.send_replace(Some(Arc::new(packet)));
    }

    fn touch(&self) {
        *lock(&self.touched) = Some(Instant::now());
    }

    /// Drops this snapshot if nothing of it was sent for `patience` and the node has not sent it
    /// again. A snapshot may be large, and the node may no longer be the leader. Returns whether it
    /// was dropped.
    fn give_up(&self, state: &StateBytes, patience: Duration) -> bool {
        let is_dropped = self.wanted.send_if_modified(|wanted| {
            let touched = *lock(&self.touched);
            let is_stalled = touched.is_none_or(|at| at.elapsed() >= patience);
            wanted.take_if(|packet| is_stalled && is_of(packet, state)).is_some()
        });
        if is_dropped {
            self.show(None);
        }
        is_dropped
    }

    /// The number of snapshot bytes that were sent, or that the peer already had.
    pub(crate) fn moved(&self) -> u64 {
        self.moved.load(Ordering::Relaxed)
    }

    /// The current transfer.
    pub(crate) fn transfer(&self) -> Option<SnapshotTransfer> {
        lock(&self.transfer).clone()
    }

    /// The peer has got this many more bytes of the snapshot, or had them already. After a refusal, only
    /// what goes beyond the earlier attempts is progress.
    pub(super) fn has(&self, bytes: usize, furthest: &mut u64) {
        let mut has = 0;
        self.update(|transfer| {
            transfer.bytes += bytes as u64;
            has = transfer.bytes;
        });

        if has > *furthest {
            self.moved.fetch_add(has - *furthest, Ordering::Relaxed);
            self.touch();
            *furthest = has;
        }
    }

    fn show(&self, transfer: Option<SnapshotTransfer>) {
        *lock(&self.transfer) = transfer;
    }

    /// Changes the current transfer, if there is one.
    fn update(&self, change: impl FnOnce(&mut SnapshotTransfer)) {
        if let Some(transfer) = &mut *lock(&self.transfer) {
            change(transfer);
        }
    }

    /// The latest packet with exactly this snapshot. `None` if another snapshot has replaced it.
    pub(super) fn latest(&self, state: &StateBytes) -> Option<Arc<Packet>> {
        self.wanted.borrow().clone().filter(|packet| is_of(packet, state))
    }

    /// The packet has arrived, and so has everything that was sent in its term about the same
    /// snapshot.
    fn arrived(&self, sent: &Packet) {
        let name = |packet: &Packet| (covers(packet), packet.envelope.message.term);
        self.wanted.send_if_modified(|wanted| {
            let same = wanted.as_ref().is_some_and(|packet| name(packet) == name(sent));
            if same {
                *wanted = None;
            }
            same
        });
        self.show(None);
    }
}

/// Whether the packet has exactly this snapshot.
fn is_of(packet: &Packet, state: &StateBytes) -> bool {
    packet.state.as_ref().is_some_and(|other| state.is_same(other))
}

/// The last entry that the packet's snapshot covers.
fn covers(packet: &Packet) -> Option<EntryId> {
    packet.envelope.message.body.snapshot().map(|snapshot| snapshot.last)
}

/// Sends the peer every snapshot that is put into its slot, one after the other, forever.
pub(crate) async fn send(shared: &TransportState, peer: &Peer) {
    let mut wanted = peer.snapshot.wanted.subscribe();
    loop {
        // Cannot fail, because the sender is in the slot, which lives longer than this task.
        let Ok(packet) = wanted.wait_for(Option::is_some).await.map(|packet| packet.clone()) else {
            return;
        };
        let named = packet.and_then(|packet| Some((covers(&packet)?, packet.state.clone()?)));
        let Some((last, state)) = named else {
            peer.snapshot.wanted.send_replace(None);
            continue;
        };

        let bytes = state.len();
        peer.snapshot.show(Some(SnapshotTransfer { last, bytes: 0, of: bytes, interrupted: None }));
        let span = info_span!(
            "transfer", direction = "out", node = %shared.me.id, peer = %peer.id,
            index = last.index.0, bytes
        );
        deliver(shared, peer, Offer { last, length: bytes }, &state).instrument(span).await;
    }
}

/// What the attempts to send one snapshot pass on to each other.
#[derive(Default)]
pub(super) struct Attempts {
    /// The most bytes that the peer has had in any attempt.
    pub(super) furthest: u64,
    /// Set once a chunk has arrived damaged, for all later connections.
    pub(super) is_careful: bool,
    /// Whether the latest attempt has reached the peer.
    has_connected: bool,
}

/// Retries until the snapshot has arrived, another one has replaced it, or nothing of it was sent
/// for too long.
async fn deliver(shared: &TransportState, peer: &Peer, offer: Offer, state: &StateBytes) {
    let limits = &shared.limits;
    let seed = !shared.me.incarnation.0 ^ peer.id.0;
    let mut backoff = Backoff::new(limits.first_backoff, limits.longest_backoff, seed);
    let mut attempts = Attempts::default();

    while peer.snapshot.latest(state).is_some() {
        let before = attempts.furthest;
        attempts.has_connected = false;
        let fault = match attempt(shared, peer, offer, state, &mut attempts).await {
            Ok(Some(sent)) => return note_arrival(shared, peer, &sent),
            Ok(None) => return,
            Err(fault) => fault,
        };
        note_failure(shared, peer, &fault, attempts.has_connected);
        if attempts.furthest > before {
            backoff.reset();
        }

        let mut patience = limits.snapshot_patience;
        match &fault {
            // Another attempt would fail as well.
            Fault::Unreadable(_) => {
                state.damage().report();
                patience = Duration::ZERO;
            }
            Fault::Snapshot(_) => {}
            // The peer looks for its chunks again, which may take long.
            _ => attempts.furthest = 0,
        }
        peer.snapshot.update(|transfer| transfer.interrupted = Some(fault));

        if peer.snapshot.give_up(state, patience) {
            tracing::debug!(node = %shared.me.id, peer = %peer.id, "gave up a snapshot transfer that made no progress");
            return;
        }
        tokio::time::sleep(backoff.wait()).await;
    }
}

fn note_arrival(shared: &TransportState, peer: &Peer, sent: &Packet) {
    info!("the peer has received the snapshot");
    peer.snapshot.arrived(sent);
    shared.failures.forget(shared.channel_to(peer.id, Purpose::Snapshot));
}

fn note_failure(shared: &TransportState, peer: &Peer, fault: &Fault, has_connected: bool) {
    tracing::debug!(node = %shared.me.id, peer = %peer.id, %fault, "a snapshot transfer was interrupted");

    // A peer that is down has a warning of its own. But this attempt may have brought it down.
    let was_up = has_connected || peer.is_connected();
    if was_up && !shared.book.is_outsider(peer.id) {
        let channel = shared.channel_to(peer.id, Purpose::Snapshot);
        shared.failures.count(channel, TroubleKind::SnapshotFails, fault);
    }
}

/// Sends the snapshot over one connection. Returns the packet that has arrived, or `None` if
/// another snapshot has replaced this one.
async fn attempt(
    shared: &TransportState,
    peer: &Peer,
    offer: Offer,
    state: &StateBytes,
    attempts: &mut Attempts,
) -> Result<Option<Arc<Packet>>, Fault> {
    let began = Instant::now();
    let packet_link = peer.watch_link();
    let link = link::open(shared, peer, Purpose::Snapshot).await?;
    attempts.has_connected = true;

    tokio::select! {
        biased;
        () = other_process(packet_link, link.incarnation) => Err(Fault::Closed),
        sent = send_over(shared, peer, link, began.elapsed(), offer, state, attempts) => sent,
    }
}

/// Ends once packets go to another process than this one. A machine that has vanished closes no connection, and
/// a transfer waits long for an answer.
async fn other_process(mut packet_link: watch::Receiver<LinkState>, reached: Incarnation) {
    while packet_link.changed().await.is_ok() {
        if matches!(*packet_link.borrow(), LinkState::Connected(it) if it != reached) {
            return;
        }
    }
}

async fn send_over(
    shared: &TransportState,
    peer: &Peer,
    link: PeerConnection,
    handshake: Duration,
    offer: Offer,
    state: &StateBytes,
    attempts: &mut Attempts,
) -> Result<Option<Arc<Packet>>, Fault> {
    let limits = &shared.limits;
    let version = link.version;
    let (reader, writer) = tokio::io::split(link.stream);
    let answers = FrameReader::new(reader, version, ANSWER, None);
    let mut wire = TransferConnection { answers, writer, version, patience: limits.silence };

    info!("sending a snapshot");
    wire.write(FrameKind::Offer, |body| codec::put(&offer, body)).await?;
    peer.snapshot.update(|transfer| transfer.bytes = 0);

    let pace = RateLimiter::new(limits.snapshot_rate, Instant::now());
    let pauses = TransferPauses::new(limits.snapshot_rate);
    let mut window = Window::new(if attempts.is_careful { 0 } else { limits.snapshot_rate });
    window.answered(handshake);
    let mut sender = ChunkSender { shared, peer, state, wire, pace, pauses, window, attempts };
    if !sender.send_all().await? {
        return Ok(None);
    }

    let mut wire = sender.wire;
    let Some(packet) = peer.snapshot.latest(state) else { return Ok(None) };
    wire.write(FrameKind::Finish, |body| codec::put(&packet.envelope, body)).await?;
    wire.answer(FrameKind::Done).await?;
    Ok(Some(packet))
}

/// The maximum size of an answer, in bytes.
const ANSWER: usize = 256;
/// How many times longer than usual the other side may be silent while it reads and checks the chunks
/// that it has, or waits for its node.
const CHECKING: u32 = 20;

/// Both directions of a transfer's connection.
pub(super) struct TransferConnection {
    answers: FrameReader<ReadHalf<Stream>>,
    writer: WriteHalf<Stream>,
    version: u8,
    patience: Duration,
}

impl TransferConnection {
    pub(super) async fn write(
        &mut self,
        kind: FrameKind,
        body: impl FnOnce(&mut Vec<u8>) -> Result<(), WireError>,
    ) -> Result<(), Fault> {
        let mut buffer = Vec::new();
        frame::append(&mut buffer, self.version, kind, usize::MAX, body)?;
        write(&mut self.writer, &buffer, self.patience).await
    }

    /// Waits for the answer that says which of `count` chunks are missing: one bit for each.
    pub(super) async fn missing(&mut self, count: usize) -> Result<u64, Fault> {
        let missing = self.answer(FrameKind::Missing).await?;
        let is_honest = missing.checked_shr(count as u32).unwrap_or(0) == 0;
        if is_honest { Ok(missing) } else { Err(WireError::Implausible.into()) }
    }

    /// Waits for an answer of this kind. Returns the number in the answer, or 0 if it has none.
    async fn answer(&mut self, kind: FrameKind) -> Result<u64, Fault> {
        let patience = self.patience.saturating_mul(CHECKING);
        let answer = timeout(patience, self.answers.next()).await.map_err(|_| Fault::Silent)??;
        match answer {
            (FrameKind::Declined, body) => Err(codec::take::<SnapshotFault>(body)?.0.into()),
            (got, []) if got == kind => Ok(0),
            (got, body) if got == kind => Ok(codec::take(body)?.0),
            _ => Err(WireError::OutOfTurn.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_spec::message::Stamp;
    use quorate_spec::{Configuration, Envelope, Index, Message, NodeId, Snapshot, Term};

    use super::*;

    fn packet(state: &StateBytes) -> Packet {
        let last = EntryId { term: Term(1), index: Index(5) };
        let snapshot = Snapshot::new(last, Configuration::default());
        let body = quorate_spec::Body::InstallSnapshot { snapshot };
        let message = Message { term: Term(1), stamp: Stamp::default(), body };
        let envelope = Envelope { from: NodeId(1), to: NodeId(2), message };
        Packet { envelope, records: Vec::new(), state: Some(state.clone()) }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_snapshot_transfer_is_given_up() {
        let (snapshot, patience) = (OutgoingSnapshot::default(), Duration::from_secs(60));
        let state: StateBytes = b"abc".as_slice().into();
        snapshot.put(packet(&state));
        for again in [true, false] {
            tokio::time::advance(patience / 2).await;
            assert!(!snapshot.give_up(&state, patience), "it is not over");
            match again {
                true => snapshot.put(packet(&state)),
                false => snapshot.touch(),
            }
        }
        tokio::time::advance(patience).await;
        let other: StateBytes = b"abc".as_slice().into();
        assert!(!snapshot.give_up(&other, patience), "another one is wanted");
        assert!(snapshot.latest(&state).is_some());
        assert!(snapshot.give_up(&state, patience));
        assert!(snapshot.latest(&state).is_none());
    }
}
