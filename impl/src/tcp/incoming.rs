//! Serves the connections that other nodes open: the handshake, then packets, letters or snapshots.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::NodeId;
use quorate_sync::SeatGuard;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::net::TcpStream;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;
use tracing::{Instrument, info_span};

use super::codec;
use super::fault::Fault;
use super::founding::{self, SHOWS_BELONGING};
use super::frame::{self, FrameKind, FrameReader, KEPT};
use super::frame_budget::LongFrame;
use super::greeting::{Greeting, Objection, Purpose};
use super::half_open::HandshakeSlot;
use super::introductions;
use super::limits::NetLimits;
use super::peer::write;
use super::peer_verification::{VerificationFailure, disowned, is_early, meet};
use super::shared::{Duplex, Stream, TransportState};
use super::snapshot;
use super::tls::{self, Security};
use super::trouble::TroubleKind;
use super::wire_error::WireError;
use crate::peers::introduction::Locations;
use crate::transport::inbox;

/// A node that has passed the handshake.
struct Visitor {
    stream: Stream,
    version: u8,
    greeting: Greeting,
    is_early: bool,
    seat: SeatGuard<(NodeId, Purpose)>,
    /// Its place among the strangers, if its address is unknown.
    stranger: Option<OwnedSemaphorePermit>,
}

/// Serves one connection, from its first byte to its end. Hostile bytes only end this connection.
pub(crate) async fn serve(
    shared: Arc<TransportState>,
    stream: TcpStream,
    from: SocketAddr,
    mut half_open: HandshakeSlot,
) {
    let patience = shared.limits.handshake_patience;
    let admitted = tokio::select! {
        biased;
        () = half_open.lost() => Err(Fault::Crowded),
        admitted = timeout(patience, admit(&shared, stream)) => admitted.unwrap_or(Err(Fault::Slow)),
    };
    drop(half_open);

    match admitted {
        Ok(visitor) => {
            let node = shared.me.id;
            let peer = visitor.greeting.sender.id;
            let span = info_span!("connection", direction = "in", %node, %peer, %from);
            serve_admitted(&shared, visitor, from).instrument(span).await;
        }
        Err(fault) => note_refusal(&shared, from, &fault),
    }
}

/// Counts and logs a connection that has failed in its handshake.
fn note_refusal(shared: &TransportState, from: SocketAddr, fault: &Fault) {
    // Every pair of nodes begins like this. Counting these refusals would hide the others.
    let is_not_yet = matches!(fault, Fault::TurnedAway(it) if it.is_not_yet());
    // A node that repeats its attempts is only logged once.
    let is_new = !is_not_yet && shared.visits.turned_away(from, fault.clone());

    if is_new
        && fault.needs_attention()
        && let Some(suppressed) = shared.log_limit.admit()
    {
        tracing::warn!(node = %shared.me.id, %from, %fault, suppressed, "refused a connection");
    } else {
        tracing::debug!(node = %shared.me.id, %from, %fault, "refused a connection");
    }
}

/// The first byte of every TLS connection.
const TLS_HANDSHAKE: u8 = 0x16;

async fn admit(shared: &TransportState, stream: TcpStream) -> Result<Visitor, Fault> {
    stream.set_nodelay(true).map_err(Fault::of_io)?;
    let mut first = [0];
    if stream.peek(&mut first).await.map_err(Fault::of_io)? == 0 {
        return Err(Fault::Closed);
    }

    shared.screen.check(&stream).await?;

    let encrypted = first == [TLS_HANDSHAKE];
    match (&shared.security, encrypted) {
        (Security::Open, false) => welcome(shared, Box::new(stream), |_| true).await,
        (Security::Open, true) => {
            // The other side expects TLS and cannot parse this answer, which shows it the problem.
            // Its id is unknown.
            let answer = shared.greeting(NodeId(0), Purpose::Messages);
            refuse(stream, answer, Objection::IsOpen).await
        }
        (Security::Tls(_), false) => {
            let mut stream = stream;
            let greeting = Greeting::read(&mut stream).await?;
            let answer = shared.greeting(greeting.sender.id, greeting.purpose);
            refuse(stream, answer, Objection::NeedsTls).await
        }
        (Security::Tls(tls), true) => match tls.accept(stream).await {
            Ok(stream) => {
                let shown = stream.shown().cloned();
                let cluster = &shared.me.cluster;
                let is = |id| shown.as_ref().is_some_and(|it| tls::proves(it, cluster, id));
                welcome(shared, Box::new(stream), is).await
            }
            Err((error, stream)) => {
                close_gracefully(stream).await;
                Err(Fault::of_io(error))
            }
        },
    }
}

/// Reads the greeting and answers it. `is` says whether the connection's certificate proves an id.
async fn welcome(
    shared: &TransportState,
    mut stream: Stream,
    is: impl Fn(NodeId) -> bool,
) -> Result<Visitor, Fault> {
    let greeting = Greeting::read(&mut stream).await?;
    let answer = shared.greeting(greeting.sender.id, greeting.purpose);

    let version = match greeting.judge(&shared.me) {
        Ok(_) if !is(greeting.sender.id) => {
            return refuse(stream, answer, Objection::Certificate).await;
        }
        Ok(version) => version,
        Err(objection) => return refuse(stream, answer, objection).await,
    };

    // Before the verdict, because this node admits a new peer only once it has reached that peer's address.
    if let Some(peer) = shared.peer(greeting.sender.id) {
        peer.has_called();
    }

    let mut shown = None;
    if version >= SHOWS_BELONGING {
        answer.write(&mut stream).await?;
        shown = Some(founding::exchange(shared, &mut stream).await?);
    }
    if let Err(VerificationFailure { objection, fault }) =
        meet(shared, &greeting.sender, shown).await
    {
        send_objection(stream, answer, objection).await?;
        return Err(fault);
    }
    let is_early = is_early(shared, shown);

    let id = greeting.sender.id;
    // Takes the seat first, because an earlier connection of the same node then frees its place.
    let seat = shared.seats.take((id, greeting.purpose)).await;

    let mut stranger = None;
    if !shared.book.is_named(id) {
        let Ok(place) = Arc::clone(&shared.strangers).try_acquire_owned() else {
            return refuse(stream, answer, Objection::Stranger).await;
        };
        stranger = Some(place);
    }

    answer.write(&mut stream).await?;
    Ok(Visitor { stream, version, greeting, is_early, seat, stranger })
}

async fn refuse<T>(
    stream: impl Duplex,
    answer: Greeting,
    objection: Objection,
) -> Result<T, Fault> {
    send_objection(stream, answer, objection).await?;
    Err(Fault::TurnedAway(objection))
}

/// Refuses the connection, with the reason.
async fn send_objection(
    mut stream: impl Duplex,
    answer: Greeting,
    objection: Objection,
) -> Result<(), Fault> {
    Greeting { verdict: Some(objection), ..answer }.write(&mut stream).await?;
    close_gracefully(stream).await;
    Ok(())
}

/// Ends a connection in such a way that the other side can read the last answer. Closing a socket
/// that has unread bytes would discard everything that was sent.
async fn close_gracefully(mut stream: impl Duplex) {
    let drain = async {
        let _ = stream.shutdown().await;
        let mut unread = [0; 1024];
        for _ in 0..64 {
            if !matches!(stream.read(&mut unread).await, Ok(1..)) {
                break;
            }
        }
    };
    let _ = timeout(Duration::from_secs(1), drain).await;
}

async fn serve_admitted(shared: &TransportState, visitor: Visitor, from: SocketAddr) {
    let Visitor { stream, version, greeting, is_early, seat, stranger: _stranger } = visitor;
    let id = greeting.sender.id;
    let purpose = greeting.purpose;
    let limit = shared.limits.max_frame;
    let patience = Some(shared.limits.silence);

    let heard = async {
        match purpose {
            Purpose::Messages => {
                announce(shared, &greeting, from);
                let _hearing = shared.book.hear(id);
                let (reader, writer) = tokio::io::split(stream);
                let frames = FrameReader::new(reader, version, limit, patience);
                with_pongs(&shared.limits, version, writer, receive_packets(shared, frames, id))
                    .await
            }
            Purpose::Letters => {
                let (reader, writer) = tokio::io::split(stream);
                let frames = FrameReader::new(reader, version, limit, patience);
                with_pongs(&shared.limits, version, writer, receive_letters(shared, frames, id))
                    .await
            }
            // Snapshots arrive in short frames, and use none of the room for long ones.
            Purpose::Snapshot => {
                let frames = FrameReader::new(stream, version, limit.min(KEPT), patience);
                snapshot::receive(shared, frames, id).await
            }
            // The handshake has refused it.
            Purpose::Unknown => Fault::Closed,
        }
    };
    let ended = tokio::select! {
        biased;
        () = seat.lost() => Fault::Replaced,
        fault = disowned(shared, id, greeting.sender.directory, is_early) => fault,
        fault = heard => fault,
    };

    log_end(shared, &greeting, from, &ended);
    count_end(shared, &greeting, &ended);
    if purpose == Purpose::Messages && ended != Fault::Replaced {
        restart_outage_clock(shared, id);
        shared.visits.ended(id, ended, shared.book.is_named(id));
    }
}

/// Logs why a connection has ended. If the same fault repeats, `failures.rs` warns of it instead.
fn log_end(shared: &TransportState, greeting: &Greeting, from: SocketAddr, ended: &Fault) {
    let node = shared.me.id;
    let peer = greeting.sender.id;
    let purpose = greeting.purpose;

    let is_repeat = shared.failures.is_repeat(shared.channel_from(peer, purpose), ended);
    if ended.needs_attention()
        && !is_repeat
        && let Some(suppressed) = shared.may_log(peer)
    {
        tracing::warn!(
            %node, %peer, %from, ?purpose, %ended, suppressed, "closed a connection from this peer"
        );
    } else {
        tracing::debug!(%node, %peer, %from, ?purpose, %ended, "a connection from this peer has ended");
    }
}

/// Counts the end of a connection as a failure, if this node has closed it. A sender has many harmless reasons
/// to close one, and counts its own failures.
fn count_end(shared: &TransportState, greeting: &Greeting, ended: &Fault) {
    let peer = greeting.sender.id;
    let is_failure = *ended == Fault::Silent || ended.needs_attention();
    if !is_failure || !shared.book.is_named(peer) {
        return;
    }

    let kind = match (greeting.purpose, ended) {
        (Purpose::Snapshot, _) => TroubleKind::SnapshotFails,
        (_, Fault::Silent) => TroubleKind::Stalls,
        _ => TroubleKind::Breaks,
    };
    shared.failures.count(shared.channel_from(peer, greeting.purpose), kind, ended);
}

fn restart_outage_clock(shared: &TransportState, id: NodeId) {
    if let Some(peer) = shared.peer(id) {
        peer.restart_outage_clock();
    }
}

/// Stores and logs which process of the node has connected.
fn announce(shared: &TransportState, greeting: &Greeting, from: SocketAddr) {
    let me = shared.me.id;
    let peer = greeting.sender.id;
    let incarnation = greeting.sender.incarnation;

    let restarted = shared.visits.began(greeting, from);
    if restarted {
        shared.failures.forget(shared.channel_from(peer, Purpose::Messages));
        shared.failures.forget(shared.channel_from(peer, Purpose::Letters));
    }
    // The peer is back, and this node's own connection may need a moment longer.
    restart_outage_clock(shared, peer);

    // Any number of nodes with unknown addresses may connect, so they do not fill the log.
    if shared.book.is_named(peer) {
        tracing::info!(node = %me, %peer, %from, %incarnation, restarted, "this peer has connected");
    } else {
        tracing::debug!(node = %me, %peer, %from, %incarnation, restarted, "a node has connected");
    }
}

/// Passes every packet to the node until the connection ends. Waits while the node is busy.
async fn receive_packets(
    shared: &TransportState,
    mut frames: FrameReader<ReadHalf<Stream>>,
    from: NodeId,
) -> Result<!, Fault> {
    let mut addresses = Locations::new();
    loop {
        match next_frame(shared, &mut frames, from, LongFrame::Packet).await? {
            (FrameKind::Packet, body) => pass_to_inbox(shared, body, from).await?,
            (FrameKind::Introduction, body) => {
                introductions::receive(shared, from, body, &mut addresses).await?
            }
            (FrameKind::Ping, _) => {}
            _ => return Err(WireError::OutOfTurn.into()),
        }
    }
}

/// Passes every letter to the node until the connection ends.
async fn receive_letters(
    shared: &TransportState,
    mut frames: FrameReader<ReadHalf<Stream>>,
    from: NodeId,
) -> Result<!, Fault> {
    loop {
        // Long packets must not wait for letters, so letters leave half of the room to them.
        match next_frame(shared, &mut frames, from, LongFrame::Letter).await? {
            (FrameKind::Letter, body) => {
                // Drops the letter if the node does not read its letters.
                let letter = || (from, body.into());
                let _ = shared.letters.try_send_with(inbox::weight(body), letter);
            }
            (FrameKind::Ping, _) => {}
            _ => return Err(WireError::OutOfTurn.into()),
        }
    }
}

/// Reads the next frame. A long frame first waits for room. Strangers have a room of their own.
async fn next_frame<'a>(
    shared: &TransportState,
    frames: &'a mut FrameReader<ReadHalf<Stream>>,
    from: NodeId,
    kind: LongFrame,
) -> Result<(FrameKind, &'a [u8]), Fault> {
    let header = frames.header().await?;
    let share = match header.long() {
        Some(length) => {
            let kind = if shared.book.is_named(from) { kind } else { LongFrame::FromStranger };
            Some(shared.frame_budget.share(length, kind).await?)
        }
        None => None,
    };
    frames.rest(header, share).await
}

/// Passes the received packet to the node. The packet is decoded only when there is room for it, so
/// that a waiting packet takes no more memory than its bytes.
async fn pass_to_inbox(shared: &TransportState, body: &[u8], from: NodeId) -> Result<(), Fault> {
    // If nobody reads the inbox, the node has stopped.
    let room = shared.inbox.room(codec::weight(body)).await.map_err(|_| Fault::Closed)?;
    let packet = codec::decode_body(body)?;

    let claimed = packet.envelope.from;
    let to = packet.envelope.to;
    if (claimed, to) != (from, shared.me.id) {
        return Err(Fault::Impersonation { from, claimed, to });
    }

    shared.visits.came(from);
    shared.inbox.put(packet, room).await.map_err(|_| Fault::Closed)
}

/// Receives until the connection ends, and sends a pong in every ping interval. Pongs do not wait for
/// pings, because a ping may wait behind data for longer than the sender's `silence`.
async fn with_pongs(
    limits: &NetLimits,
    version: u8,
    mut writer: WriteHalf<Stream>,
    receive: impl Future<Output = Result<!, Fault>>,
) -> Fault {
    let pong = frame::bare(version, FrameKind::Pong);
    let pongs = async {
        loop {
            tokio::time::sleep(limits.ping_interval).await;
            if let Err(fault) = write(&mut writer, &pong, limits.silence).await {
                return fault;
            }
        }
    };

    tokio::select! {
        biased;
        Err(fault) = receive => fault,
        fault = pongs => fault,
    }
}
