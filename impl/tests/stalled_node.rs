//! A node stops processing packets while its peers keep sending. Its memory stays bounded, and no
//! peer keeps the others out. This is a program of its own, because it counts all memory of the
//! process.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use peak_alloc::PeakAlloc;
use quorate::storage::{Content, Record};
use quorate::tcp::codec::encode;
use quorate::tcp::{Arrivals, LinkState, NetLimits, Security, TcpTransport};
use quorate::transport::{Packet, Transport};
use quorate_spec::{Body, Entries, EntryId, Envelope, Index, Message, NodeId, Term};
use quorate_test_support::patience::{PATIENCE, soon};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::Instant;

#[path = "common/tcp.rs"]
mod settings;

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

const PROTOCOL: u8 = 5;
const MIB: usize = 1 << 20;
const ME: NodeId = NodeId(1);
/// The peers that send without end, and the peer that has one packet to send.
const LOUD: std::ops::Range<u64> = 10..26;
const QUIET: NodeId = NodeId(2);
/// The bytes of a packet from a loud peer, or from the quiet one.
const LONG: usize = 3 * MIB;
/// Short enough to need no share of the room for long frames.
const SHORT: usize = MIB - 1024;
/// The tests run one at a time, because they count the memory of the whole program.
static ALONE: Mutex<()> = Mutex::const_new(());

fn limits() -> NetLimits {
    NetLimits { max_frame: 4 * MIB, inbox: 10_000, inbox_bytes: 8 * MIB, ..NetLimits::default() }
}

fn packet(from: NodeId, bytes: usize) -> Packet {
    let prev = EntryId { term: Term(1), index: Index(1) };
    let entries = Entries::of_term(prev.index, Term(1), 1);
    let body = Body::AppendEntries { prev, entries, leader_commit: Index(1) };
    let envelope = Envelope { from, to: ME, message: Message::new(Term(1), body) };
    let id = EntryId { term: Term(1), index: Index(2) };
    let records = vec![Record { id, content: Content::Command(vec![7; bytes].into()) }];
    Packet { envelope, records, state: None }
}

fn frame(from: u64, bytes: usize) -> Arc<[u8]> {
    let mut frame = Vec::new();
    encode(&packet(NodeId(from), bytes), 4 * MIB, &mut frame)
        .expect("the packet fits into a frame");
    // A frame has the version of its connection, and its checksum covers that.
    frame[2] = PROTOCOL;
    let checksum = crc32c::crc32c(&[&frame[..8], &frame[12..]].concat());
    frame[8..12].copy_from_slice(&checksum.to_le_bytes());
    frame.into()
}

/// A connection from this node, with a handshake written by hand.
async fn connect(to: &TcpTransport, from: u64) -> TcpStream {
    let mut hello = b"QUORATE\n".to_vec();
    hello.extend([0, PROTOCOL, PROTOCOL, 0, 0, 0]);
    for number in [from, 77, 0, ME.0] {
        hello.extend(number.to_le_bytes());
    }
    hello.extend(b"\x07test-7f");
    hello.resize(110, 0);
    hello.extend(crc32c::crc32c(&hello).to_le_bytes());
    let mut stream = TcpStream::connect(to.listening()).await.expect("the node listens");
    stream.write_all(&hello).await.expect("the node reads");
    let mut answer = [0; 114];
    stream.read_exact(&mut answer).await.expect("the server answers");
    assert_eq!(answer[8], 0, "the greeting is accepted");
    stream
}

/// Sends the frame again and again until the connection ends. Counts the bytes that were accepted.
async fn flood(mut stream: TcpStream, frame: Arc<[u8]>, taken: Arc<AtomicUsize>) {
    loop {
        let mut left = &frame[..];
        while let [_, ..] = left {
            let Ok(written @ 1..) = stream.write(left).await else { return };
            taken.fetch_add(written, Ordering::Relaxed);
            left = &left[written..];
        }
    }
}

/// Waits until every peer has sent something and nothing more is accepted.
async fn stand_still(taken: &[Arc<AtomicUsize>]) {
    let now = || taken.iter().map(|it| it.load(Ordering::Relaxed)).collect::<Vec<_>>();
    let mut before = now();
    loop {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let (earlier, now) = (before, now());
        if earlier == now && now.iter().all(|taken| *taken > 0) {
            return;
        }
        before = now;
    }
}

async fn start(id: NodeId, limits: NetLimits) -> (TcpTransport, Arrivals) {
    let options = settings::options(id.0, Security::Open, limits);
    TcpTransport::start(options).await.expect("the transport can listen")
}

/// The quiet peer, with default limits. Both nodes know each other's address.
async fn quiet_peer(of: &TcpTransport) -> TcpTransport {
    let (quiet, _) = start(QUIET, NetLimits::default()).await;
    of.addresses().set(QUIET, quiet.listening().to_string());
    quiet.addresses().set(ME, of.listening().to_string());
    quiet
}

/// Sends a long packet from the quiet peer, unless another one is still waiting.
fn say(quiet: &TcpTransport) {
    if quiet.traffic().get(&ME).is_some_and(|traffic| traffic.queued == 0) {
        quiet.send(packet(QUIET, LONG));
    }
}

/// Receives packets until one from the quiet peer arrives. Returns how many came before it.
async fn quiet_comes(quiet: &TcpTransport, arrivals: &mut Arrivals) -> u64 {
    let mut passed = 0;
    let comes = async {
        loop {
            let wait = Duration::from_millis(100);
            match tokio::time::timeout(wait, arrivals.packets.recv()).await {
                Ok(Some(packet)) if packet.envelope.from == QUIET => return,
                Ok(_) => passed += 1,
                Err(_) => say(quiet),
            }
        }
    };
    soon("the packet arrives", comes).await;
    passed
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_node_has_bounded_memory_and_serves_each_peer() {
    let _alone = ALONE.lock().await;
    let (transport, mut arrivals) = start(ME, NetLimits { silence: PATIENCE, ..limits() }).await;
    let mut tasks = JoinSet::new();
    // Half of the peers send long frames, which share a limited room. The others send frames that
    // are too short to need it.
    let length = |from| if from % 2 == 0 { LONG } else { SHORT };
    let frames: Vec<_> = LOUD.map(|from| (from, frame(from, length(from)))).collect();
    let before = MEMORY.current_usage();
    let mut taken = Vec::new();
    for (from, frame) in frames {
        let counted = Arc::default();
        taken.push(Arc::clone(&counted));
        tasks.spawn(flood(connect(&transport, from).await, frame, counted));
    }
    let full = async {
        // Waits until there is no room for another long packet.
        while transport.status().inbox_bytes <= limits().inbox_bytes - LONG {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        stand_still(&taken).await;
    };
    soon("all peers have sent their packets", full).await;
    let held = MEMORY.current_usage().saturating_sub(before);
    // The inbox, the room for long frames, one frame of each connection that needs no room, and
    // some slack.
    let connections = taken.len() / 2 * MIB + taken.len() * 128 * 1024;
    let most = 2 * limits().inbox_bytes + connections;
    assert!(held < most, "{held} bytes are held, but the limit is {most}");

    // Another peer connects. Each loud peer may go first with what is already on its way, but with
    // nothing else.
    let before = MEMORY.current_usage();
    let quiet = quiet_peer(&transport).await;
    let waits = async {
        let sent = || quiet.status().peers.get(&ME).is_some_and(|peer| peer.sent > 0);
        while !sent() {
            say(&quiet);
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        // Waits until the whole packet has arrived and the memory no longer changes.
        let (mut held, mut still) = (0, 0);
        while still < 5 {
            tokio::time::sleep(Duration::from_millis(100)).await;
            let now = MEMORY.current_usage();
            let moves = now < before + LONG || now.abs_diff(held) > 64 << 10;
            (held, still) = (now, if moves { 0 } else { still + 1 });
        }
    };
    soon("the peer sends", waits).await;
    let passed = quiet_comes(&quiet, &mut arrivals).await;
    let most = 3 * (LOUD.end - LOUD.start);
    assert!(passed <= most, "{passed} packets arrived before it, but the limit is {most}");
    quiet.shutdown().await;
    transport.shutdown().await;
    tasks.shutdown().await;
}

/// Takes twelve seconds to send the longest possible frame, which is a little faster than the
/// lowest rate. Then sends the next one.
async fn dribble(to: Arc<TcpTransport>, from: u64) {
    let frame = frame(from, 4 * MIB - 1024);
    loop {
        let mut stream = connect(&to, from).await;
        // With an unknown address, the two peers together would get only half of the room.
        to.addresses().set(NodeId(from), "127.0.0.1:9");
        let mut parts = frame.chunks(frame.len() / 240 + 1).cycle();
        while let Some(part) = parts.next()
            && stream.write_all(part).await.is_ok()
        {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_that_waits_long_for_memory_keeps_its_connection() {
    let _alone = ALONE.lock().await;
    let (transport, mut arrivals) = start(ME, limits()).await;
    let transport = Arc::new(transport);
    let mut tasks = JoinSet::new();
    // Two such frames fill the whole room.
    for from in [3, 4] {
        tasks.spawn(dribble(Arc::clone(&transport), from));
    }
    let quiet = quiet_peer(&transport).await;
    let waits = async {
        let mut since = Instant::now();
        while since.elapsed() < NetLimits::default().silence * 2 {
            say(&quiet);
            let wait = Duration::from_millis(2);
            let came = tokio::time::timeout(wait, arrivals.packets.recv()).await;
            let is_quiet = came.is_ok_and(|it| it.is_some_and(|it| it.envelope.from == QUIET));
            let link = quiet.status().peers.get(&ME).map(|peer| peer.link.clone());
            if is_quiet || !matches!(link, Some(LinkState::Connected(_))) {
                since = Instant::now();
            }
        }
    };
    soon("the flood never delays the quiet peer's next packet further", waits).await;
    tasks.shutdown().await;
    quiet_comes(&quiet, &mut arrivals).await;
    quiet.shutdown().await;
    transport.shutdown().await;
}
