//! The warnings in a node's log. This is a program of its own, because a process remembers whether
//! anyone listens to a log line.

#[path = "log_warnings/catch_up.rs"]
mod catch_up;
#[cfg(target_os = "linux")]
#[path = "log_warnings/leases.rs"]
mod leases;
#[path = "log_warnings/members.rs"]
mod members;
#[path = "common/tcp.rs"]
mod settings;

use std::fmt::Debug;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use quorate::clock::span;
use quorate::disk::Register;
use quorate::tcp::tls::certificate_name;
use quorate::tcp::{Addresses, NetLimits, Security, TcpOptions, TcpTransport, Tls};
use quorate::testing::NoState;
use quorate::transport::{Packet, Transport};
use quorate::{Begin, Builder, Params, Site, TcpNode};
use quorate_spec::{Body, Envelope, Message, NodeId, Term};
use quorate_test_support::patience::{eventually, eventually_async, soon};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Duration, Instant};
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

/// Stores all warnings.
#[derive(Clone, Default)]
struct Warnings(Arc<Mutex<Vec<String>>>);

impl Warnings {
    fn all(&self) -> Vec<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Subscriber for Warnings {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::WARN
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, event: &Event<'_>) {
        let mut text = Text::default();
        event.record(&mut text);
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(text.0);
    }

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

#[derive(Default)]
struct Text(String);

impl Visit for Text {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.0 += &format!("{}={value:?} ", field.name());
    }
}

fn options(security: Security) -> TcpOptions {
    settings::options(1, security, NetLimits::default())
}

/// A self-signed certificate, which is enough to start a node.
fn certificate() -> Tls {
    let name = certificate_name(&options(Security::Open).cluster, NodeId(1));
    let own = rcgen::generate_simple_self_signed([name]).expect("the name is a DNS name");
    let (pem, key) = (own.cert.pem(), own.signing_key.serialize_pem());
    Tls::from_pem(pem.as_bytes(), pem.as_bytes(), key.as_bytes())
        .expect("the key belongs to the certificate")
}

#[tokio::test]
async fn only_an_unencrypted_node_warns_about_missing_encryption() {
    let warnings = Warnings::default();
    let _heard = tracing::subscriber::set_default(warnings.clone());
    let encrypted = TcpTransport::start(options(Security::Tls(certificate()))).await;
    let _encrypted = encrypted.expect("the transport can listen");
    assert_eq!(warnings.all(), Vec::<String>::new());
    let _open =
        TcpTransport::start(options(Security::Open)).await.expect("the transport can listen");
    let said = warnings.all();
    assert!(
        matches!(&said[..], [one] if one.contains("OPEN") && one.contains("node=1")),
        "{said:?}"
    );
}

#[tokio::test]
async fn an_unreachable_peer_is_logged_once() {
    let warnings = Warnings::default();
    let _heard = tracing::subscriber::set_default(warnings.clone());
    let few = Duration::from_millis(50);
    let limits = NetLimits { silence: few, longest_backoff: few, ..NetLimits::default() };
    // Nobody listens on the discard port.
    let addresses = Addresses::new([(NodeId(2), "127.0.0.1:9")]);
    let start = TcpOptions { addresses, limits, ..options(Security::Open) };
    let (transport, _arrivals) =
        TcpTransport::start(start).await.expect("the transport can listen");
    let faults = || warnings.all().into_iter().filter(|it| it.contains("no connection")).count();
    eventually("the peer is logged", || (faults() > 0).then_some(())).await;
    tokio::time::sleep(10 * few).await;
    assert_eq!(faults(), 1, "{:?}", warnings.all());
    transport.shutdown().await;
}

/// Node 1 in this folder. Nobody listens on the address of node 2.
fn site(folder: &Path, founders: &[u64]) -> Site {
    let addresses = [1, 2].map(|id| (NodeId(id), "127.0.0.1:0".to_owned()));
    Site {
        cluster: options(Security::Open).cluster,
        directory: folder.join("node"),
        listen: "127.0.0.1:0".to_owned(),
        peers: Addresses::new(addresses),
        security: Security::Open,
        begin: Begin::found(founders.iter().copied().map(NodeId)),
    }
}

#[tokio::test]
async fn a_waiting_founder_logs_the_missing_founders() {
    let warnings = Warnings::default();
    let _heard = tracing::subscriber::set_default(warnings.clone());
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let few = Duration::from_millis(20);
    let builder =
        Builder::new(NodeId(1)).network(NetLimits { silence: few, ..NetLimits::default() });
    let node = builder.open(site(folder.path(), &[1, 2]), NoState).await.expect("the node starts");
    let begins = "the new cluster has not begun";
    let told = || warnings.all().into_iter().find(|it| it.contains(begins));
    let told = eventually("the founder says that it waits", told).await;
    assert!(told.contains("missing=\"2\""), "{told}");
    node.shutdown().await;
}

#[tokio::test]
async fn a_changed_list_of_founders_is_logged() {
    let warnings = Warnings::default();
    let _heard = tracing::subscriber::set_default(warnings.clone());
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let told = || warnings.all().into_iter().filter(|it| it.contains("founders")).count();
    for (founders, expected) in [(&[1][..], 0), (&[1], 0), (&[1, 2], 1)] {
        let node = TcpNode::open(NodeId(1), site(folder.path(), founders), NoState)
            .await
            .expect("the node starts");
        node.shutdown().await;
        assert_eq!(told(), expected, "{:?}", warnings.all());
    }
}

#[tokio::test]
async fn a_first_state_that_is_not_loaded_is_logged_only_beside_other_data() {
    let warnings = Warnings::default();
    let _heard = tracing::subscriber::set_default(warnings.clone());
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let told = || warnings.all().into_iter().filter(|it| it.contains("first state")).count();

    let shared = site(folder.path(), &[1]);
    let joining = Site { directory: folder.path().join("2"), begin: Begin::Join, ..shared.clone() };
    let from_machine = Builder::new(NodeId(3)).found_from_machine();
    let third = Site { directory: folder.path().join("3"), ..joining.clone() };
    from_machine.open(third, NoState).await.expect("the node starts").shutdown().await;

    let joiner = || Builder::new(NodeId(2)).found_from_export(folder.path().join("absent"));
    let second = joiner().open(joining.clone(), NoState).await.expect("the node starts");
    assert_eq!(told(), 0, "{:?}", warnings.all());

    // This cluster has begun empty.
    let peers = shared.peers.clone();
    let first = TcpNode::open(NodeId(1), shared, NoState).await.expect("the node starts");
    peers.set(NodeId(1), first.network().listening().to_string());
    let address = second.network().listening().to_string();
    let add = async || first.handle().add_member(NodeId(2), &address).await.ok();
    eventually_async("node 2 is a member", add).await;
    second.shutdown().await;

    let second = joiner().open(joining, NoState).await.expect("the node starts");
    assert_eq!(told(), 1, "{:?}", warnings.all());
    second.shutdown().await;
    first.shutdown().await;
}

#[tokio::test]
async fn both_nodes_warn_only_of_a_heartbeat_that_outlasts_an_election_timeout() {
    for (slow_heartbeat, expected) in [(6_000, 2), (200, 0)] {
        let warnings = Warnings::default();
        let _heard = tracing::subscriber::set_default(warnings.clone());
        let folder = tempfile::tempdir().expect("a temporary directory can be created");
        let (shared, mut nodes) = (site(folder.path(), &[1, 2]), Vec::new());
        for (id, heartbeat) in [(1, slow_heartbeat), (2, 100)] {
            let heartbeat = Duration::from_millis(heartbeat);
            let params = Params::new(span(heartbeat * 10), span(heartbeat));
            let site = Site { directory: folder.path().join(id.to_string()), ..shared.clone() };
            let node = Builder::new(NodeId(id)).params(params).open(site, NoState).await;
            let node = node.expect("the node starts");
            shared.peers.set(NodeId(id), node.network().listening().to_string());
            nodes.push(node);
        }
        // An introduction comes before the first packet.
        let has_heard =
            |node: &TcpNode| node.network().status().heard.values().any(|it| it.packets > 0);
        eventually("both have a packet", || nodes.iter().all(has_heard).then_some(())).await;
        let told: Vec<_> =
            warnings.all().into_iter().filter(|it| it.contains("has a heartbeat")).collect();
        assert_eq!(told.len(), expected, "{told:?}");
        assert!(
            told.iter().all(|it| it.contains("of 6s") && it.contains("election timeout of 1s"))
        );
    }
}

/// A node that was paused finds the handshakes of its peer's processes in any order.
#[tokio::test]
async fn a_late_handshake_of_an_ended_process_causes_no_warning() {
    let warnings = Warnings::default();
    let _heard = tracing::subscriber::set_default(warnings.clone());
    let limits = NetLimits { longest_backoff: Duration::from_millis(20), ..NetLimits::default() };
    let start = TcpOptions { limits, ..options(Security::Open) };
    let (one, _arrivals) =
        TcpTransport::start(start.clone()).await.expect("the transport can listen");
    let heard = |two: &TcpTransport| {
        let heard = one.status().heard.remove(&NodeId(2));
        heard.filter(|it| it.incarnation == two.identity().incarnation)
    };
    let process = async || {
        let addresses = Addresses::new([(NodeId(1), one.listening().to_string())]);
        let start =
            TcpOptions { id: NodeId(2), addresses, register: Register::default(), ..start.clone() };
        let (two, _) = TcpTransport::start(start).await.expect("the transport can listen");
        eventually("the process has connected", || heard(&two)).await;
        two
    };
    let running = process().await;
    one.addresses().set(NodeId(2), running.listening().to_string());
    process().await.shutdown().await;
    let message = Message::new(Term(1), Body::TimeoutNow);
    let envelope = Envelope { from: NodeId(2), to: NodeId(1), message };
    let two_arrived = || {
        running.send(Packet { envelope: envelope.clone(), records: Vec::new(), state: None });
        heard(&running).filter(|heard| heard.packets >= 2)
    };
    eventually("the running process is heard again", two_arrived).await;
    let told = warnings.all().into_iter().filter(|it| it.contains("two processes"));
    assert_eq!(told.collect::<Vec<_>>(), Vec::<String>::new());
}

/// Anyone can cause log lines, so their number is limited. A harmless line must not use up the room
/// of a warning.
#[tokio::test]
async fn many_connection_lines_do_not_suppress_a_warning() {
    let warnings = Warnings::default();
    let _heard = tracing::subscriber::set_default(warnings.clone());
    let (one, _arrivals) =
        TcpTransport::start(options(Security::Open)).await.expect("it can listen");
    let mut others = Vec::new();
    for id in (2..14).map(NodeId) {
        let addresses = Addresses::new([(NodeId(1), one.listening().to_string())]);
        let start = TcpOptions { id, addresses, ..options(Security::Open) };
        others.push(TcpTransport::start(start).await.expect("it can listen"));
    }
    let all_connected = || (one.status().heard.len() == others.len()).then_some(());
    eventually("all have connected", all_connected).await;
    let mut http = TcpStream::connect(one.listening()).await.expect("it listens");
    http.write_all(&b"GET / HTTP/1.1\r\n\r\n".repeat(9)).await.expect("it reads");
    let refusal = || warnings.all().into_iter().find(|it| it.contains("refused a connection"));
    eventually("the refusal is logged", refusal).await;
}

#[tokio::test]
async fn a_hundred_refusals_cause_few_warnings() {
    let warnings = Warnings::default();
    let _heard = tracing::subscriber::set_default(warnings.clone());
    let began = Instant::now();
    let (one, _arrivals) =
        TcpTransport::start(options(Security::Open)).await.expect("it can listen");
    // The same fault twice in a row is logged only once, so two faults alternate.
    let wrong = [vec![7; 200], b"QUORATE\n".repeat(25)];
    for bytes in wrong.iter().cycle().take(100) {
        let mut stream = TcpStream::connect(one.listening()).await.expect("it listens");
        stream.write_all(bytes).await.expect("it reads");
        // A reset connection has ended as well.
        let _ = soon("the connection ends", stream.read_to_end(&mut Vec::new())).await;
    }
    let lines = warnings.all().iter().filter(|it| it.contains("refused a connection")).count();
    let minutes = 1 + began.elapsed().as_secs() / 60;
    assert!((10..=10 * minutes).contains(&(lines as u64)), "{lines} lines");
}
