//! Sends packets and letters to one peer, over connections that are opened again when they break.
//!
//! Letters have a connection of their own. Cut into pieces between the packets, a long letter would
//! still fill the buffers of TCP, and the next heartbeat would wait behind it.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_spec::NodeId;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use tracing::{Instrument, info_span};

use super::backoff::Backoff;
use super::codec;
use super::dialer::Dialer;
use super::failures::Channel;
use super::fault::Fault;
use super::frame::{self, FrameKind, FrameReader};
use super::greeting::Purpose;
use super::introductions::Introducer;
use super::link::{self, PeerConnection};
use super::log_limit::Reminder;
use super::peer_process::PeerProcess;
use super::peer_verification::disowned;
use super::queue::SendQueue;
use super::shared::TransportState;
use super::snapshot;
use super::status::{LinkState, PeerStatus, SnapshotTransfer};
use super::trouble::{LinkTrouble, TroubleKind};
use super::wire_error::WireError;
use crate::runtime::lock::{PlainLock, PlainNumber, lock};
use crate::runtime::task::panics;
use crate::storage::record::Payload;
use crate::telemetry::traffic::{Moved, PeerTraffic};
use crate::transport::Packet;
use crate::transport::inbox::Weighed;

/// A peer, and everything that is being sent to it.
pub(crate) struct Peer {
    pub(crate) id: NodeId,
    /// The address of the connection, or the most promising one if there is no connection.
    address: PlainLock<String>,
    pub(crate) dialer: Arc<Dialer>,
    pub(crate) process: PeerProcess,
    packets: SendQueue<Packet>,
    pub(crate) letters: SendQueue<Payload>,
    pub(crate) snapshot: Arc<snapshot::OutgoingSnapshot>,
    link: watch::Sender<LinkState>,
    /// Changes whenever the peer connects to this node.
    calls: watch::Sender<()>,
    /// Since when a missing connection for packets, in either direction, counts as an outage.
    outage_clock: PlainLock<Instant>,
    /// The address that the last connection was opened to. No handshake has confirmed it.
    reached_at: PlainLock<Option<IpAddr>>,
    sent: PlainNumber,
    unsendable: PlainNumber,
}

impl Peer {
    pub(crate) fn new(
        id: NodeId,
        address: String,
        snapshot: Arc<snapshot::OutgoingSnapshot>,
        shared: &TransportState,
    ) -> Peer {
        Peer {
            id,
            address: PlainLock::new(address),
            dialer: Dialer::new(shared.limits.connect_patience),
            process: PeerProcess::new(id),
            packets: SendQueue::new(&shared.limits),
            letters: SendQueue::new(&shared.limits),
            snapshot,
            link: watch::Sender::new(LinkState::Connecting),
            calls: watch::Sender::default(),
            outage_clock: PlainLock::new(Instant::now()),
            reached_at: PlainLock::default(),
            sent: PlainNumber::new(0),
            unsendable: PlainNumber::new(0),
        }
    }

    pub(crate) fn address(&self) -> String {
        lock(&self.address).clone()
    }

    pub(crate) fn set_address(&self, address: String) {
        *lock(&self.address) = address;
    }

    pub(crate) fn is_connected(&self) -> bool {
        matches!(*self.link.borrow(), LinkState::Connected(_))
    }

    /// Queues the packet, or drops it.
    pub(crate) fn send(&self, packet: Packet) {
        if packet.state.is_some() {
            self.snapshot.put(packet);
        } else {
            self.packets.put(packet);
        }
    }

    pub(crate) fn is_congested(&self) -> bool {
        self.packets.is_congested()
    }

    pub(crate) fn status(&self) -> PeerStatus {
        let packets = self.packets.counts();
        let letters = self.letters.counts();
        let unsendable = self.unsendable.load(Ordering::Relaxed);
        PeerStatus {
            address: self.address(),
            link: self.link.borrow().clone(),
            sent: self.sent.load(Ordering::Relaxed),
            dropped: packets.dropped + letters.dropped + unsendable,
            queued: packets.items + letters.items,
            queued_bytes: packets.bytes + letters.bytes,
            snapshot: self.snapshot.transfer(),
            snapshot_bytes: self.snapshot.moved(),
        }
    }

    /// The status for operators. A peer whose settings this node refuses counts as down.
    pub(crate) fn shown_status(&self, shared: &TransportState) -> PeerStatus {
        let mut status = self.status();
        if let Some(reason) = shared.book.refusal(self.id) {
            status.link = LinkState::Down(Fault::Broken(reason));
        }
        status
    }

    /// A connection for packets has begun or ended, or is not expected to work yet.
    pub(crate) fn restart_outage_clock(&self) {
        *lock(&self.outage_clock) = Instant::now();
    }

    /// The peer has begun a handshake, so it may be reachable again.
    pub(crate) fn has_called(&self) {
        self.calls.send_replace(());
    }

    /// The connection for packets to the peer, or else from it, if that has been missing for long.
    pub(crate) fn outage(&self, shared: &TransportState) -> Option<LinkTrouble> {
        let me = shared.me.id;
        let is_heard = shared.seats.is_taken((self.id, Purpose::Messages));
        let (sender, receiver, fault) = match self.shown_status(shared).link {
            LinkState::Down(fault) => (me, self.id, Some(fault)),
            LinkState::Connected(_) if !is_heard => (self.id, me, None),
            LinkState::Connected(_) | LinkState::Connecting => return None,
        };

        // The clock is read last, because it restarts before a connection is shown as ended.
        let lasted = lock(&self.outage_clock).elapsed();
        if let Some(Fault::OtherFounding { .. }) = fault {
            let kind = TroubleKind::OtherFounding;
            return Some(LinkTrouble { sender, receiver, kind, lasted, fault });
        }
        if !shared.failures.is_lasting(lasted) || shared.book.is_outsider(self.id) {
            return None;
        }
        Some(LinkTrouble { sender, receiver, kind: TroubleKind::NoConnection, lasted, fault })
    }

    pub(crate) fn traffic(&self) -> PeerTraffic {
        let PeerStatus { queued, queued_bytes, snapshot, .. } = self.status();
        let sending = snapshot.map(|SnapshotTransfer { bytes, of, .. }| Moved { bytes, of });
        PeerTraffic { queued, queued_bytes, sending, receiving: None }
    }

    /// Stores the address to which the peer's host name led.
    pub(crate) fn reached(&self, address: IpAddr) {
        *lock(&self.reached_at) = Some(address.to_canonical());
    }

    pub(crate) fn is_at(&self, address: IpAddr) -> bool {
        *lock(&self.reached_at) == Some(address.to_canonical())
    }

    /// Stores the state of the connection. Returns whether the state has changed.
    fn set_link(&self, state: LinkState) -> bool {
        self.link.send_if_modified(|link| std::mem::replace(link, state) != *link)
    }

    /// Follows the state of the connection for packets, from its next change on.
    pub(crate) fn watch_link(&self) -> watch::Receiver<LinkState> {
        self.link.subscribe()
    }
}

/// Sends everything that the peer should get, forever.
pub(crate) async fn run(shared: Arc<TransportState>, peer: Arc<Peer>) {
    let both = || async {
        tokio::join!(send_packets(&shared, &peer), snapshot::send(&shared, &peer));
    };
    while panics(shared.me.id, "sending to a peer", both()).await {
        peer.set_link(LinkState::Connecting);
    }
}

/// Keeps a connection for packets open, and sends them.
async fn send_packets(shared: &TransportState, peer: &Peer) {
    let limits = &shared.limits;
    let channel = shared.channel_to(peer.id, Purpose::Messages);
    let seed = shared.me.incarnation.0 ^ peer.id.0;
    let mut backoff = Backoff::new(limits.first_backoff, limits.longest_backoff, seed);
    let mut outage = Outage::begin();
    let mut last_process = None;
    let mut has_called_back = false;
    loop {
        let since = Instant::now();
        let mut lasted = Duration::ZERO;
        let belonging = shared.register.belonging();
        let mut calls = peer.calls.subscribe();
        let fault = match link::open(shared, peer, Purpose::Messages).await {
            Ok(link) => {
                // A restart explains why the last connection has ended, and may have cured a full disk.
                if last_process.replace(link.incarnation) != Some(link.incarnation) {
                    shared.failures.forget(channel);
                    shared
                        .failures
                        .forget_if_curable(shared.channel_to(peer.id, Purpose::Snapshot));
                }
                let fault = use_connection(shared, peer, link).await;
                count_failure(shared, channel, kind_of_end(shared, since, &fault), &fault);
                outage = Outage::begin();
                lasted = since.elapsed();
                fault
            }
            Err(fault) => fault,
        };
        outage.go_on(shared, peer, &fault);

        // A connection that is accepted and closed at once does not count as a success.
        if since.elapsed() > limits.longest_backoff {
            backoff.reset();
        }
        // The next attempt shows whether the peer is gone, so the connection's time counts as a pause.
        let pause = backoff.wait().saturating_sub(lasted);
        // The peer should hear at once that the founding has come further.
        let has_news = shared.book.wait_until(|book| book.register().belonging() != belonging);
        // A call does not end two pauses in a row, so two nodes that refuse each other cannot keep each other awake.
        let heeds_calls = !std::mem::take(&mut has_called_back);
        if !pause.is_zero() {
            tokio::select! {
                () = sleep(pause) => {}
                () = has_news => backoff.reset(),
                _ = calls.changed(), if heeds_calls => has_called_back = true,
            }
        }
        // A peer that has only just started may refuse the first attempt.
        if has_called_back && matches!(fault, Fault::Unreachable { .. }) {
            backoff.reset();
        }
    }
}

/// Sends packets over this connection, and letters beside it. Returns why the connection has ended.
async fn use_connection(shared: &TransportState, peer: &Peer, link: PeerConnection) -> Fault {
    peer.restart_outage_clock();
    peer.set_link(LinkState::Connected(link.incarnation));
    tracing::info!(
        node = %shared.me.id, peer = %peer.id, address = peer.address(),
        incarnation = %link.incarnation, "connected"
    );

    let span = info_span!("connection", direction = "out", node = %shared.me.id, peer = %peer.id);
    let disowned = disowned(shared, peer.id, link.directory, link.is_early);
    let introducer = Some(Introducer::default());
    let packets = send_queued(shared, peer, link, &peer.packets, codec::encode_in, introducer);
    let both = async {
        tokio::select! {
            fault = packets => fault,
            fault = disowned => fault,
            never = send_letters(shared, peer) => never,
        }
    };
    let fault = both.instrument(span).await;

    peer.restart_outage_clock();
    shared.book.attempted(peer.id, &peer.address(), Err(fault.to_string()));
    // The letters may have failed for the same reason, and one outage must count once.
    shared.failures.forget(shared.channel_to(peer.id, Purpose::Letters));
    fault
}

/// A time without a connection for packets.
struct Outage {
    began: Instant,
    reminder: Reminder,
}

impl Outage {
    fn begin() -> Outage {
        Outage { began: Instant::now(), reminder: Reminder::default() }
    }

    /// Shows and logs why there is still no connection.
    fn go_on(&mut self, shared: &TransportState, peer: &Peer, fault: &Fault) {
        // The program's list may name a removed node for good.
        let is_needed =
            !shared.book.is_outsider(peer.id) || matches!(fault, Fault::OtherFounding { .. });
        if !is_needed || fault.is_not_yet() {
            peer.restart_outage_clock();
        }
        let is_news = peer.set_link(LinkState::Down(fault.clone()));

        let node = shared.me.id;
        let address = peer.address();
        let lasted = self.began.elapsed();
        if is_needed && is_news && fault.needs_attention() {
            tracing::warn!(%node, peer = %peer.id, address, %fault, "no connection");
        } else if is_needed && lasted > shared.limits.silence && self.reminder.is_due() {
            let seconds = lasted.as_secs();
            tracing::warn!(%node, peer = %peer.id, address, %fault, seconds, "no connection");
        } else {
            tracing::debug!(%node, peer = %peer.id, address, %fault, "no connection");
        }
    }
}

/// Sends letters as long as there is a connection for packets. If only the connection for letters
/// breaks, the packets do not notice.
async fn send_letters(shared: &TransportState, peer: &Peer) -> ! {
    let limits = &shared.limits;
    let channel = shared.channel_to(peer.id, Purpose::Letters);
    let seed = shared.me.incarnation.0.rotate_left(32) ^ peer.id.0;
    let mut backoff = Backoff::new(limits.first_backoff, limits.longest_backoff, seed);
    let mut last = None;
    loop {
        let since = Instant::now();
        let (kind, fault) = match link::open(shared, peer, Purpose::Letters).await {
            Ok(link) => {
                let fault = send_queued(shared, peer, link, &peer.letters, put_letter, None).await;
                (kind_of_end(shared, since, &fault), fault)
            }
            Err(fault) => (TroubleKind::Breaks, fault),
        };

        if fault.needs_attention() && last.as_ref() != Some(&fault) {
            tracing::warn!(%fault, "no connection for forwarded commands and their answers");
        } else {
            tracing::debug!(%fault, "the connection for letters has ended");
        }
        count_failure(shared, channel, kind, &fault);
        last = Some(fault);

        if since.elapsed() > limits.longest_backoff {
            backoff.reset();
        }
        sleep(backoff.wait()).await;
    }
}

/// How a connection has failed whose attempt began at `since`. If its bytes stall, the receiver closes it
/// after `silence`. So the sender sees only that the connection was closed, and not at once.
fn kind_of_end(shared: &TransportState, since: Instant, fault: &Fault) -> TroubleKind {
    let is_late = since.elapsed() >= shared.limits.silence;
    match fault {
        Fault::Silent | Fault::Closed if is_late => TroubleKind::Stalls,
        _ => TroubleKind::Breaks,
    }
}

fn count_failure(shared: &TransportState, channel: Channel, kind: TroubleKind, fault: &Fault) {
    if !shared.book.is_outsider(channel.receiver) {
        shared.failures.count(channel, kind, fault);
    }
}

/// Appends an item to the buffer as one frame of this version, and of at most this length.
type Encode<T> = fn(u8, &T, usize, &mut Vec<u8>) -> Result<(), WireError>;

/// Sends the queued items and pings, until the connection ends. A new introduction goes in front of the
/// items that were queued after the change.
async fn send_queued<T: Weighed>(
    shared: &TransportState,
    peer: &Peer,
    link: PeerConnection,
    queue: &SendQueue<T>,
    encode: Encode<T>,
    mut introducer: Option<Introducer>,
) -> Fault {
    let limits = &shared.limits;
    let (reader, mut writer) = tokio::io::split(link.stream);
    let heard = PlainNumber::new(0);
    let answers = count_pongs(FrameReader::new(reader, link.version, 0, None), &heard);
    tokio::pin!(answers);

    let _open = queue.open();
    let mut ping = interval(limits.ping_interval);
    ping.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut pongs_at_last_ping = None;
    let mut last_ping = Instant::now();
    let mut buffer = Vec::new();
    let mut book = shared.book.watch();

    loop {
        let mut items = Vec::new();
        tokio::select! {
            fault = &mut answers => return fault,
            taken = queue.take(limits.batch_bytes) => items = taken,
            _ = book.changed(), if introducer.is_some() => {}
            _ = ping.tick() => {
                // The next ping waits until a pong has come since the last one.
                let pongs = Some(heard.load(Ordering::Relaxed));
                if pongs != pongs_at_last_ping {
                    pongs_at_last_ping = pongs;
                    last_ping = Instant::now();
                    buffer = frame::bare(link.version, FrameKind::Ping);
                } else if last_ping.elapsed() > limits.silence {
                    return Fault::Silent;
                }
            }
        }

        if let Some(introducer) = &mut introducer {
            introducer.put(shared, link.version, &mut buffer);
        }
        let count = encode_all(shared, peer, link.version, &items, encode, &mut buffer);
        drop(items);

        let written = tokio::select! {
            fault = &mut answers => Err(fault),
            written = write_to(&mut writer, &buffer, limits.silence, &heard) => written,
        };
        if let Err(fault) = written {
            return fault;
        }
        peer.sent.fetch_add(count, Ordering::Relaxed);

        buffer.clear();
        if buffer.capacity() > KEPT {
            buffer.shrink_to(KEPT);
        }
    }
}

/// The buffer gives memory beyond this size back once its packets are written.
const KEPT: usize = 1 << 20;

/// Encodes the items. Drops an item that is too long, because the peer would refuse it.
fn encode_all<T>(
    shared: &TransportState,
    peer: &Peer,
    version: u8,
    items: &[T],
    encode: Encode<T>,
    buffer: &mut Vec<u8>,
) -> u64 {
    let mut count = 0;
    for item in items {
        match encode(version, item, shared.limits.max_frame, buffer) {
            Ok(()) => count += 1,
            Err(error) => {
                peer.unsendable.fetch_add(1, Ordering::Relaxed);
                tracing::error!(
                    node = %shared.me.id, peer = %peer.id, %error, "dropped a message to this peer"
                );
            }
        }
    }
    count
}

fn put_letter(
    version: u8,
    letter: &Payload,
    limit: usize,
    buffer: &mut Vec<u8>,
) -> Result<(), WireError> {
    frame::append(buffer, version, FrameKind::Letter, limit, |body| {
        body.extend_from_slice(letter);
        Ok(())
    })
}

/// Counts the pongs until the connection ends. The peer sends them without being asked.
async fn count_pongs<R>(mut frames: FrameReader<R>, heard: &PlainNumber) -> Fault
where
    R: tokio::io::AsyncRead + Unpin,
{
    loop {
        match frames.next().await {
            Ok((FrameKind::Pong, _)) => heard.fetch_add(1, Ordering::Relaxed),
            Ok(_) => return WireError::OutOfTurn.into(),
            Err(fault) => return fault,
        };
    }
}

/// Writes all bytes. The peer has to accept some of them within each `patience`.
pub(crate) async fn write(
    writer: &mut (impl AsyncWrite + Unpin),
    bytes: &[u8],
    patience: Duration,
) -> Result<(), Fault> {
    write_to(writer, bytes, patience, &PlainNumber::new(0)).await
}

/// Like [`write`], but the peer may accept nothing for longer, as long as `heard` grows.
async fn write_to(
    writer: &mut (impl AsyncWrite + Unpin),
    mut bytes: &[u8],
    patience: Duration,
    heard: &PlainNumber,
) -> Result<(), Fault> {
    loop {
        let before = heard.load(Ordering::Relaxed);
        let write = async {
            match bytes {
                [] => writer.flush().await.map(|()| None),
                _ => writer.write(bytes).await.map(Some),
            }
        };

        match timeout(patience, write).await {
            Ok(Ok(None)) => return Ok(()),
            Ok(Ok(Some(0))) => return Err(Fault::Closed),
            Ok(Ok(Some(written))) => bytes = &bytes[written..],
            Ok(Err(error)) => return Err(Fault::of_io(error)),
            Err(_) if heard.load(Ordering::Relaxed) != before => {}
            Err(_) => return Err(Fault::Silent),
        }
    }
}
