//! Each letter arrives at most once, whatever happens to the connections.

use std::time::Duration;

use quorate::storage::Payload;
use quorate::tcp::{NetLimits, Security, TcpOptions};
use quorate::transport::Transport;
use quorate_spec::NodeId;

use crate::proxy::{Proxy, Weather};
use crate::rig::{End, eventually, options, packet, soon};

const LETTERS: u64 = 3_000;

fn letter(number: u64) -> Payload {
    Payload::from(number.to_le_bytes())
}

fn number(letter: &Payload) -> u64 {
    u64::from_le_bytes(letter[..].try_into().expect("every letter contains a number"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn letters_stay_unique_and_in_order_when_connections_break() {
    let (one, mut two) = (End::open(1).await, End::open(2).await);
    let network = Proxy::breaking(two.address(), 4_000).await;
    one.transport.addresses().set(NodeId(2), network.address());
    let (mut refused, mut came) = (0, Vec::new());
    let send = async {
        for number in 0..u64::MAX {
            // A refused letter does not arrive, so its number is skipped.
            if !one.transport.send_letter(NodeId(2), letter(number)) {
                refused += 1;
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            tokio::task::yield_now().await;
        }
    };
    let receive = async {
        while came.last() < Some(&LETTERS) {
            let (from, letter) = two.letters.recv().await.expect("the transport runs");
            assert_eq!(from, NodeId(1));
            came.push(number(&letter));
        }
    };
    tokio::select! {
        () = send => unreachable!("the sender never stops"),
        () = soon("the letter with the last number arrives", receive) => {}
    }
    assert!(
        came.is_sorted_by(|before, after| before < after),
        "a letter arrived twice or out of order: {came:?}"
    );
    let lost = came.last().map_or(0, |last| last + 1 - came.len() as u64);
    assert!(lost > 0, "no letter was lost: {} arrived, {refused} were refused", came.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unread_letters_are_bounded_and_delay_no_packet() {
    const ROOM: u64 = 8;
    let limits = NetLimits { inbox: ROOM as usize, ..crate::rig::limits() };
    let mut two = End::start(TcpOptions { limits, ..options(2, Security::Open) }).await;
    let one = End::open(1).await;
    one.learn(&two);
    one.connected(NodeId(2)).await;
    let mut sent = 0;
    eventually("more letters are sent than the inbox can hold", || {
        sent += u64::from(one.transport.send_letter(NodeId(2), letter(sent)));
        (sent > 8 * ROOM).then_some(())
    })
    .await;
    one.reaches(&mut two).await;
    // Otherwise a letter that is still on its way could take a place that the count has freed.
    two.transport.shutdown().await;
    let mut waiting = 0;
    while two.letters.try_recv().is_some() {
        waiting += 1;
    }
    assert!((1..=ROOM).contains(&waiting), "{waiting} of {sent} letters wait");
}

/// A leader lives on its heartbeats, which are packets. A letter may be an answer of many MiB.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_packet_overtakes_a_long_letter() {
    let (one, mut two) = (End::open(1).await, End::open(2).await);
    let network = Proxy::to(two.address()).await;
    one.transport.addresses().set(NodeId(2), network.address());
    one.reaches(&mut two).await;
    network.turn(Weather::Slow);
    let long = Payload::from(vec![7; 4 << 20]);
    eventually("the letter is sent", || {
        one.transport.send_letter(NodeId(2), long.clone()).then_some(())
    })
    .await;
    let heartbeat = packet(NodeId(1), NodeId(2), 7);
    let arrives = async { while two.packets.recv().await != Some(heartbeat.clone()) {} };
    one.transport.send(heartbeat.clone());
    soon("the packet arrives", arrives).await;
    assert!(two.letters.try_recv().is_none(), "the packet waited until the letter had arrived");
    let came = soon("the letter arrives", two.letters.recv()).await;
    assert!(came == Some((NodeId(1), long)), "the letter arrives as it was sent");
}
