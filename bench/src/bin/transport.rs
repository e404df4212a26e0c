//! Measures the cost of sending packets between two nodes on this machine: packets per second in
//! one direction, and the CPU time of both sides per packet.
//!
//! ```text
//! cargo run --release -p quorate-bench --bin transport [tls]
//! ```
//!
//! With `tls`, set `QUORATE_CERTIFICATES` to a folder with the files `authority.pem`, `node-1.pem`,
//! `node-1.key`, `node-2.pem` and `node-2.key`.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate::disk::Register;
use quorate::spec::{Body, Entries, EntryId, Envelope, Index, Message, NodeId, Term};
use quorate::storage::{ChunkStore, Content, Record};
use quorate::tcp::{Addresses, ClusterId, NetLimits, Security, TcpOptions, TcpTransport, Tls};
use quorate::transport::{Inbox, Packet, Transport};

use quorate_bench::Failure;
use quorate_bench::machine::processor_time;

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);
const BYTES: usize = 256;

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let encrypted = std::env::args().any(|argument| argument == "tls");
    let addresses = Addresses::new([] as [(NodeId, String); 0]);
    let (sender, _unheard) = start(ONE, &addresses, encrypted).await?;
    let (receiver, mut packets) = start(TWO, &addresses, encrypted).await?;
    addresses.set(TWO, receiver.listening().to_string());

    println!(
        "{:>8} {:>7} {:>12} {:>9} {:>16}",
        "entries", "window", "packets/s", "MB/s", "CPU µs/packet"
    );
    for (entries, window, count) in
        [(1, 1, 20_000), (1, 64, 400_000), (1, 1024, 1_000_000), (64, 1, 10_000), (64, 64, 50_000)]
    {
        measure(&sender, &mut packets, entries, window, count).await?;
    }
    Ok(())
}

async fn start(
    id: NodeId,
    addresses: &Addresses,
    encrypted: bool,
) -> Result<(TcpTransport, Inbox<Packet>), Failure> {
    let security = if encrypted { Security::Tls(certificate(id)?) } else { Security::Open };
    let options = TcpOptions {
        cluster: ClusterId::new("bench")?,
        id,
        listen: "127.0.0.1:0".to_owned(),
        addresses: addresses.clone(),
        security,
        limits: NetLimits::default(),
        register: Register::default(),
        chunks: ChunkStore::default(),
    };
    let (transport, arrivals) = TcpTransport::start(options).await?;
    Ok((transport, arrivals.packets))
}

fn certificate(id: NodeId) -> Result<Tls, Failure> {
    let folder = std::env::var("QUORATE_CERTIFICATES").map_err(
        |_| "set QUORATE_CERTIFICATES to a folder with certificates for the cluster `bench`",
    )?;
    let folder = Path::new(&folder);

    let root = std::fs::read(folder.join("authority.pem"))?;
    let chain = std::fs::read(folder.join(format!("node-{id}.pem")))?;
    let key = std::fs::read(folder.join(format!("node-{id}.key")))?;
    Ok(Tls::from_pem(&root, &chain, &key)?)
}

/// Sends `count` packets, at most `window` of them at a time.
async fn measure(
    sender: &TcpTransport,
    packets: &mut Inbox<Packet>,
    entries: u64,
    window: u64,
    count: u64,
) -> Result<(), Failure> {
    let packet = packet(entries);

    // The first packets may be lost, because there is no connection yet or an earlier run is still
    // draining.
    loop {
        sender.send(packet.clone());
        if tokio::time::timeout(Duration::from_millis(50), packets.recv()).await.is_ok() {
            break;
        }
    }
    while packets.try_recv().is_some() {}

    let began = Instant::now();
    let used_before = processor_time();
    let mut sent = 0;
    for arrived in 0..count {
        while sent < count && sent < arrived + window {
            sender.send(packet.clone());
            sent += 1;
        }
        packets.recv().await.ok_or("the receiver has ended")?;
    }
    let took = began.elapsed().as_secs_f64();
    let used = processor_time() - used_before;

    let rate = count as f64 / took;
    let megabytes = rate * (entries as f64) * BYTES as f64 / 1e6;
    let each = used.as_secs_f64() * 1e6 / count as f64;
    println!("{entries:>8} {window:>7} {rate:>12.0} {megabytes:>9.1} {each:>16.2}");
    Ok(())
}

fn packet(count: u64) -> Packet {
    let prev = EntryId { term: Term(1), index: Index(5) };
    let term = Term(2);
    let entries = Entries::of_term(prev.index, term, count);
    let content = Content::Command(Arc::from([7; BYTES]));
    let record = |id| Record { id, content: content.clone() };
    let records = entries.ids(prev.index).map(record).collect();
    let body = Body::AppendEntries { prev, entries, leader_commit: Index(1) };
    Packet {
        envelope: Envelope { from: ONE, to: TWO, message: Message::new(term, body) },
        records,
        state: None,
    }
}
