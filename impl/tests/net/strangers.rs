//! Connections from nodes of other clusters, or from other programs, are refused. The cluster's own
//! nodes do not notice.

use std::assert_matches;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use quorate::tcp::codec::encode;
use quorate::tcp::{Fault, LinkState, Objection, WireError};
use quorate::transport::{Packet, Transport};
use quorate_spec::NodeId;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;

use crate::rig::{End, cluster, eventually, options, packet, pair, soon};
use quorate::tcp::{ClusterId, NetLimits, Security, TcpOptions};

/// The oldest and the newest version of the protocol that a current node speaks.
const PROTOCOL: u8 = 5;
/// What release 16 offers.
pub(crate) const VERSIONS: (u8, u8) = (3, PROTOCOL);

/// A greeting, written by hand from its specification.
pub(crate) fn hello(from: u64, to: u64) -> Vec<u8> {
    greeting(cluster().as_str(), VERSIONS, (from, 88), to)
}

/// A greeting from the node `from`, which has the directory with this number.
pub(crate) fn greeting(
    cluster: &str,
    versions: (u8, u8),
    (from, directory): (u64, u64),
    to: u64,
) -> Vec<u8> {
    let mut bytes = b"QUORATE\n".to_vec();
    bytes.extend([0, versions.0, versions.1, 0, 0, 0]);
    bytes.extend(from.to_le_bytes());
    bytes.extend(77_u64.to_le_bytes());
    bytes.extend(directory.to_le_bytes());
    bytes.extend(to.to_le_bytes());
    bytes.push(u8::try_from(cluster.len()).expect("the length fits into the type"));
    bytes.extend(cluster.as_bytes());
    bytes.resize(110, 0);
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    bytes
}

/// Connects and sends these bytes. Returns everything that the other side sends until it closes the
/// connection.
pub(crate) async fn say(to: &End, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(to.address()).await.expect("the node listens");
    stream.write_all(bytes).await.expect("the node reads");
    let mut answer = Vec::new();
    // A reset connection has ended as well.
    let _ = soon("the connection ends", stream.read_to_end(&mut answer)).await;
    answer
}

pub(crate) fn verdict(answer: &[u8]) -> Option<u8> {
    answer.get(8).copied()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_of_another_cluster_is_refused_with_the_reason() {
    let (one, mut two) = pair().await;
    let cluster = ClusterId::new("other").expect("the name of the cluster is valid");
    let three = End::start(TcpOptions { cluster, ..options(3, Security::Open) }).await;
    three.learn(&one);
    one.learn(&three);
    for (from, to) in [(&three, NodeId(1)), (&one, NodeId(3))] {
        from.down(to, |fault| *fault == Fault::Refused(Objection::ForeignCluster)).await;
        from.turned_away(|it| *it == Fault::TurnedAway(Objection::ForeignCluster)).await;
    }
    one.reaches(&mut two).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_refuses_a_connection_meant_for_another_node() {
    let (one, mut two) = pair().await;
    one.transport.addresses().set(NodeId(3), two.address());
    one.down(NodeId(3), |fault| *fault == Fault::Refused(Objection::WrongNode)).await;
    two.turned_away(|fault| *fault == Fault::TurnedAway(Objection::WrongNode)).await;
    one.reaches(&mut two).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_node_with_the_same_id_is_refused() {
    let (one, mut two) = pair().await;
    assert_eq!(verdict(&say(&one, &hello(1, 1)).await), Some(3));
    one.turned_away(|fault| *fault == Fault::TurnedAway(Objection::SameNode)).await;
    one.reaches(&mut two).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_peers_without_a_common_protocol_version_are_refused() {
    let (one, mut two) = pair().await;
    let later = greeting(cluster().as_str(), (8, 9), (3, 88), 1);
    assert_eq!(verdict(&say(&one, &later).await), Some(4));
    one.turned_away(|fault| *fault == Fault::TurnedAway(Objection::Version)).await;
    let earlier = greeting(cluster().as_str(), (3, 4), (3, 88), 1);
    assert_eq!(verdict(&say(&one, &earlier).await), Some(4));
    // A later version may open connections for purposes that this version does not know.
    let mut other_purpose = greeting(cluster().as_str(), (1, 9), (3, 88), 1);
    other_purpose.truncate(110);
    other_purpose[11] = 99;
    other_purpose.extend(crc32c::crc32c(&other_purpose).to_le_bytes());
    assert_eq!(verdict(&say(&one, &other_purpose).await), Some(4));
    let both = greeting(cluster().as_str(), (1, 9), (3, 88), 1);
    let mut stream = TcpStream::connect(one.address()).await.expect("the node listens");
    stream.write_all(&both).await.expect("the node reads");
    let mut answer = [0; 114];
    stream.read_exact(&mut answer).await.expect("the server answers");
    assert_eq!(verdict(&answer), Some(0));
    one.reaches(&mut two).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bytes_of_another_protocol_end_only_their_own_connection() {
    let (one, mut two) = pair().await;
    let http = b"GET / HTTP/1.1\r\nHost: example\r\n\r\n".repeat(4);
    assert_eq!(say(&one, &http).await, b"", "the node does not answer an invalid greeting");
    one.turned_away(|fault| *fault == Fault::Wire(WireError::Magic)).await;
    let mut damaged = hello(3, 1);
    damaged[20] ^= 1;
    assert_eq!(say(&one, &damaged).await, b"");
    one.turned_away(|fault| *fault == Fault::Wire(WireError::Checksum)).await;
    one.reaches(&mut two).await;
}

/// Connects as node 3 and sends these bytes. Returns the reason why the connection ended.
async fn as_three(one: &End, bytes: &[u8]) -> Fault {
    if !one.transport.knows(NodeId(3)) {
        // The status of a closed connection is only kept if the node's address is known. Node 3 has
        // to connect once before: later, a new node is only accepted from its known address.
        say(one, &[&hello(3, 1)[..], &[7; 12]].concat()).await;
        one.transport.addresses().set(NodeId(3), "127.0.0.1:9");
    }
    let answer = say(one, &[&hello(3, 1), bytes].concat()).await;
    assert_eq!(verdict(&answer), Some(0), "the greeting is valid");
    eventually("the connection has ended", || {
        one.transport.status().heard.get(&NodeId(3))?.ended.clone()
    })
    .await
}

fn frame(packet: &Packet) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode(packet, 1 << 20, &mut bytes).expect("the packet fits into a frame");
    // A frame has the version of its connection, and its checksum covers that.
    bytes[2] = PROTOCOL;
    let checksum = crc32c::crc32c(&[&bytes[..8], &bytes[12..]].concat());
    bytes[8..12].copy_from_slice(&checksum.to_le_bytes());
    bytes
}

/// On a slow link, a ping waits behind packets for so long that the sender would give up.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_sends_pongs_while_a_packet_is_still_arriving() {
    let silence = Duration::from_secs(3600);
    let limits = NetLimits { silence, ..options(1, Security::Open).limits };
    let one = End::start(TcpOptions { limits, ..options(1, Security::Open) }).await;
    let mut stream = TcpStream::connect(one.address()).await.expect("the node listens");
    let packet = frame(&packet(NodeId(3), NodeId(1), 7));
    let bytes = [&hello(3, 1), &packet[..packet.len() - 1]].concat();
    stream.write_all(&bytes).await.expect("the node reads");
    let mut answer = [0; 114 + 4];
    soon("a pong arrives", stream.read_exact(&mut answer)).await.expect("the connection is open");
    assert_eq!(answer[114..], [b'Q', b'f', PROTOCOL, 3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_with_a_forged_sender_ends_the_connection() {
    let (mut one, mut two) = pair().await;
    let (me, other) = (NodeId(1), NodeId(2));
    let forged = frame(&packet(other, me, 7));
    let fault = as_three(&one, &forged).await;
    assert_eq!(fault, Fault::Impersonation { from: NodeId(3), claimed: other, to: me });
    let misled = frame(&packet(NodeId(3), other, 7));
    let fault = as_three(&one, &misled).await;
    assert_eq!(fault, Fault::Impersonation { from: NodeId(3), claimed: NodeId(3), to: other });
    one.reaches(&mut two).await;
    assert!(one.packets.try_recv().is_none(), "no packet arrived");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hostile_bytes_after_the_handshake_end_only_their_own_connection() {
    let (mut one, mut two) = pair().await;
    let good = frame(&packet(NodeId(3), NodeId(1), 7));
    let mut damaged = good.clone();
    *damaged.last_mut().expect("the bytes are not empty") ^= 1;
    let fault = as_three(&one, &[good.clone(), damaged].concat()).await;
    assert_eq!(fault, Fault::Wire(WireError::Checksum));
    let came =
        soon("the valid packet arrives", one.packets.recv()).await.expect("the transport runs");
    assert_eq!(came, packet(NodeId(3), NodeId(1), 7));
    assert_eq!(as_three(&one, &[7; 100]).await, Fault::Wire(WireError::Magic));
    let mut endless = good;
    endless[4..8].copy_from_slice(&u32::MAX.to_le_bytes());
    let fault = as_three(&one, &endless).await;
    assert!(matches!(fault, Fault::Wire(WireError::TooLong { .. })), "{fault}");
    one.reaches(&mut two).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_connections_do_not_keep_a_new_node_out() {
    let few = NetLimits {
        handshakes: 2,
        handshake_patience: Duration::from_millis(200),
        ..options(1, Security::Open).limits
    };
    let mut one = End::start(TcpOptions { limits: few, ..options(1, Security::Open) }).await;
    let mut idle = Vec::new();
    for _ in 0..20 {
        idle.push(TcpStream::connect(one.address()).await.expect("the node listens"));
    }
    let two = End::open(2).await;
    two.learn(&one);
    two.reaches(&mut one).await;
    // Nobody competes for a place any more, so only its silence can end this connection.
    idle.push(TcpStream::connect(one.address()).await.expect("the node listens"));
    one.turned_away(|fault| *fault == Fault::Slow).await;
    for mut stream in idle {
        let mut byte = [0];
        let read = soon("the connection is closed", stream.read(&mut byte)).await;
        assert!(!matches!(read, Ok(1)), "the node does not answer a silent client");
    }
    assert_matches!(two.link(NodeId(1)), Some(LinkState::Connected(_)));
}

/// Connects from this address again and again, and sends nothing.
async fn stay_silent(from: Ipv4Addr, to: SocketAddr) {
    loop {
        let socket = TcpSocket::new_v4().expect("a socket can be created");
        socket.bind((from, 0).into()).expect("this machine has the address");
        if let Ok(mut stream) = socket.connect(to).await {
            let _ = stream.read(&mut [0]).await;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// A node can connect although there are more silent connections than places, and none of them ever
/// gives up.
async fn gets_in_beside(silent: impl Iterator<Item = Ipv4Addr>) {
    let forever = Duration::from_secs(3600);
    let limits = NetLimits { handshake_patience: forever, ..options(1, Security::Open).limits };
    let mut one = End::start(TcpOptions { limits, ..options(1, Security::Open) }).await;
    let mut flood = JoinSet::new();
    for from in silent {
        flood.spawn(stay_silent(from, one.transport.listening()));
    }
    one.turned_away(|fault| *fault == Fault::Crowded).await;
    let mut two = End::open(2).await;
    two.learn(&one);
    one.learn(&two);
    two.reaches(&mut one).await;
    one.reaches(&mut two).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_connections_from_a_nodes_own_address_do_not_keep_it_out() {
    gets_in_beside([Ipv4Addr::LOCALHOST; 70].into_iter()).await;
}

/// Other systems have only one loopback address.
#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_connections_from_many_addresses_do_not_keep_a_node_out() {
    gets_in_beside((2..72).map(|host| Ipv4Addr::new(127, 0, 0, host))).await;
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_handshake_from_a_peers_address_outlasts_a_flood() {
    let forever = Duration::from_secs(3600);
    let limits = NetLimits { handshake_patience: forever, ..options(1, Security::Open).limits };
    let one = End::start(TcpOptions { limits, ..options(1, Security::Open) }).await;
    let mut two = End::open(2).await;
    one.learn(&two);
    one.reaches(&mut two).await;
    let mut slow = TcpStream::connect(one.address()).await.expect("the node listens");
    let mut flood = JoinSet::new();
    for host in 2..72 {
        flood.spawn(stay_silent(Ipv4Addr::new(127, 0, 0, host), one.transport.listening()));
    }
    one.turned_away(|fault| *fault == Fault::Crowded).await;
    slow.write_all(&hello(3, 1)).await.expect("the connection is still open");
    let mut answer = [0; 114];
    soon("the node answers", slow.read_exact(&mut answer)).await.expect("the connection is open");
    assert_eq!(verdict(&answer), Some(0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strangers_who_finish_their_handshake_do_not_keep_a_known_node_out() {
    // Without this, the strangers would be disconnected for their silence.
    let silence = Duration::from_secs(3600);
    let limits = NetLimits { connections: 2, silence, ..options(1, Security::Open).limits };
    let mut one = End::start(TcpOptions { limits, ..options(1, Security::Open) }).await;
    let mut strangers = Vec::new();
    for id in 10..12 {
        let mut stream = TcpStream::connect(one.address()).await.expect("the node listens");
        stream.write_all(&hello(id, 1)).await.expect("the node reads");
        let mut answer = [0; 114];
        stream.read_exact(&mut answer).await.expect("the server answers");
        assert_eq!(verdict(&answer), Some(0));
        strangers.push(stream);
    }
    assert_eq!(
        verdict(&say(&one, &hello(12, 1)).await),
        Some(10),
        "the node has no room for another stranger"
    );
    let two = End::open(2).await;
    two.learn(&one);
    one.learn(&two);
    two.reaches(&mut one).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_later_connection_replaces_the_earlier_one_of_the_same_node() {
    // Otherwise its silence would end the earlier connection too.
    let silence = Duration::from_secs(3600);
    let limits = NetLimits { silence, ..options(1, Security::Open).limits };
    let mut one = End::start(TcpOptions { limits, ..options(1, Security::Open) }).await;
    let mut two = End::open(2).await;
    one.learn(&two);
    let connect = async || {
        let mut stream = TcpStream::connect(one.address()).await.expect("the node listens");
        stream.write_all(&hello(3, 1)).await.expect("the node reads");
        let mut answer = [0; 114];
        stream.read_exact(&mut answer).await.expect("the server answers");
        assert_eq!(verdict(&answer), Some(0));
        stream
    };
    let mut earlier = connect().await;
    let mut later = connect().await;
    // Pongs may arrive first. A reset connection has ended as well.
    let _ = soon("the earlier connection ends", earlier.read_to_end(&mut Vec::new())).await;
    // Whatever is still sent on the earlier connection is ignored.
    let _ = earlier.write_all(&frame(&packet(NodeId(3), NodeId(1), 1))).await;
    later.write_all(&frame(&packet(NodeId(3), NodeId(1), 2))).await.expect("the node reads");
    let came = soon("the node reads from the later connection", one.packets.recv()).await;
    assert_eq!(came, Some(packet(NodeId(3), NodeId(1), 2)));
    one.reaches(&mut two).await;
}
