//! TCP connections that break, freeze, move to another address, or are full.

use std::assert_matches;

use quorate::storage::{Content, Payload, Record};
use quorate::tcp::{
    Fault, LinkState, NetLimits, Security, TcpOptions, TcpTransport, TransportError,
};
use quorate::transport::Transport;
use quorate_spec::{Body, Entries, EntryId, Index, NodeId, Term};

use crate::proxy::{Proxy, Weather};
use crate::rig::{End, eventually, options, packet, pair};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broken_connection_is_restored() {
    let (one, mut two) = pair().await;
    let network = Proxy::to(two.address()).await;
    one.transport.addresses().set(NodeId(2), network.address());
    one.reaches(&mut two).await;
    network.turn(Weather::Cut);
    one.down(NodeId(2), |_| true).await;
    network.turn(Weather::Fair);
    one.reaches(&mut two).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_frozen_connection_is_detected_and_reopened() {
    let patient =
        NetLimits { silence: std::time::Duration::from_millis(300), ..crate::rig::limits() };
    let one = End::start(TcpOptions { limits: patient, ..options(1, Security::Open) }).await;
    let mut two = End::open(2).await;
    let network = Proxy::to(two.address()).await;
    one.transport.addresses().set(NodeId(2), network.address());
    one.reaches(&mut two).await;
    network.turn(Weather::Frozen);
    // Packets that cannot be sent wait in the queue and are counted.
    eventually("a packet waits", || {
        for number in 0..4_000 {
            one.transport.send(packet(NodeId(1), NodeId(2), number));
        }
        let waits = one.transport.traffic().get(&NodeId(2)).copied()?;
        (waits.queued > 0 && waits.queued_bytes > waits.queued).then_some(())
    })
    .await;
    one.down(NodeId(2), |fault| *fault == Fault::Silent).await;
    network.turn(Weather::Fair);
    one.reaches(&mut two).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_is_reached_at_its_new_address() {
    let (one, mut two) = pair().await;
    one.reaches(&mut two).await;
    let mut moved = End::open(2).await;
    one.learn(&moved);
    one.reaches(&mut moved).await;
    one.transport.addresses().remove(NodeId(2));
    assert!(!one.transport.knows(NodeId(2)));
    eventually("the node stops sending to the peer", || {
        one.link(NodeId(2)).is_none().then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_node_connects_with_a_new_incarnation() {
    let (one, mut two) = pair().await;
    one.reaches(&mut two).await;
    let life = |link| match link {
        Some(LinkState::Connected(incarnation)) => Some(incarnation),
        _ => None,
    };
    let first = life(one.link(NodeId(2))).expect("the peer was connected");
    assert_eq!(first, two.transport.identity().incarnation);
    let listen = two.address();
    two.transport.shutdown().await;
    let mut two = End::start(TcpOptions { listen, ..options(2, Security::Open) }).await;
    two.learn(&one);
    one.reaches(&mut two).await;
    two.connected(NodeId(1)).await;
    let second = eventually("the peer is connected", || life(one.link(NodeId(2)))).await;
    assert_ne!(first, second);
    eventually("the restarted peer is connected", || {
        let heard = one.transport.status().heard.remove(&NodeId(2))?;
        (heard.incarnation == second && heard.ended.is_none()).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn packets_that_cannot_be_sent_are_dropped_and_counted() {
    let small = NetLimits { max_frame: 1_000, ..crate::rig::limits() };
    let one = End::start(TcpOptions { limits: small, ..options(1, Security::Open) }).await;
    let mut two = End::open(2).await;
    one.transport.addresses().set(NodeId(2), "127.0.0.1:9");
    one.down(NodeId(2), |fault| matches!(fault, Fault::Unreachable { .. })).await;
    for number in 0..10 {
        one.transport.send(packet(NodeId(1), NodeId(2), number));
    }
    let dropped = || one.transport.status().peers[&NodeId(2)].dropped;
    assert_eq!(dropped(), 10, "the peer is not connected");
    one.learn(&two);
    one.reaches(&mut two).await;
    let before = dropped();
    let mut long = packet(NodeId(1), NodeId(2), 1);
    let prev = EntryId { term: Term(2), index: Index(5) };
    let entries = Entries::of_term(prev.index, Term(2), 1);
    long.envelope.message.body = Body::AppendEntries { prev, entries, leader_commit: Index(0) };
    let id = EntryId { term: Term(2), index: Index(6) };
    long.records = vec![Record { id, content: Content::Command(vec![7; 1_001].into()) }];
    one.transport.send(long);
    eventually("the packet is dropped", || (dropped() > before).then_some(())).await;
    one.reaches(&mut two).await;
}

#[tokio::test]
async fn a_node_does_not_start_on_a_port_in_use() {
    let one = End::open(1).await;
    let listen = one.address();
    let started = TcpTransport::start(TcpOptions { listen, ..options(2, Security::Open) }).await;
    assert_matches!(started, Err(TransportError::Listen { .. }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_node_neither_sends_nor_receives() {
    let (one, mut two) = pair().await;
    one.reaches(&mut two).await;
    let address = one.address();
    one.transport.shutdown().await;
    assert!(tokio::net::TcpStream::connect(address).await.is_err());
    one.transport.send(packet(NodeId(1), NodeId(2), 1));
    two.down(NodeId(1), |_| true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn letters_arrive_in_order_or_are_refused_at_once() {
    let (one, mut two) = pair().await;
    let _connections = one.exchanges_letters(NodeId(2)).await;
    let letter = |number: u32| Payload::from(number.to_le_bytes());
    for number in 0..100 {
        assert!(one.transport.send_letter(NodeId(2), letter(number)));
    }
    for number in 0..100 {
        let came = crate::rig::soon("the letter arrives", two.letters.recv()).await;
        assert_eq!(came, Some((NodeId(1), letter(number))));
    }
    assert!(!one.transport.send_letter(NodeId(3), letter(0)), "the address of node 3 is unknown");
    two.transport.shutdown().await;
    one.down(NodeId(2), |_| true).await;
    assert!(!one.transport.send_letter(NodeId(2), letter(0)), "the peer is not connected");
}

/// A forwarded command travels on one connection, and its answer on the other.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broken_connection_in_either_direction_is_reported() {
    let (one, two) = (End::open(1).await, End::open(2).await);
    let (there, back) = (Proxy::to(two.address()).await, Proxy::to(one.address()).await);
    one.transport.addresses().set(NodeId(2), there.address());
    assert!(one.transport.watch_connection(NodeId(2)).is_none(), "no answer could arrive");
    two.transport.addresses().set(NodeId(1), back.address());
    for network in [&there, &back] {
        let broken = one.exchanges_letters(NodeId(2)).await;
        network.turn(Weather::Cut);
        crate::rig::soon("the connection breaks", broken).await;
        network.turn(Weather::Fair);
    }
}
