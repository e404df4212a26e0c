//! All transports of this crate pass the conformance suite, and the suite detects every fault that
//! a transport can have.

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate::memory::Network;
use quorate::storage::Content;
use quorate::tcp::{Addresses, Security, TcpOptions, TcpTransport};
use quorate::transport::conformance::{self, Endpoint, Seen, TransportViolation, check};
use quorate::transport::inbox;
use quorate::transport::{InboxSender, Packet, Transport, Wire};
use quorate_spec::NodeId;

use crate::rig::{Authority, options};

/// Nodes that use TCP, with or without TLS.
struct Tcp {
    addresses: Addresses,
    authority: Option<Authority>,
    running: BTreeMap<NodeId, Arc<TcpTransport>>,
}

impl Tcp {
    fn new(authority: Option<Authority>) -> Tcp {
        let addresses = Addresses::new([] as [(NodeId, String); 0]);
        Tcp { addresses, authority, running: BTreeMap::new() }
    }
}

impl conformance::NetworkUnderTest for Tcp {
    async fn join(&mut self, id: NodeId) -> Endpoint {
        let security = match &self.authority {
            Some(authority) => Security::Tls(authority.vouches(id.0)),
            None => Security::Open,
        };
        let options = TcpOptions { addresses: self.addresses.clone(), ..options(id.0, security) };
        let (transport, arrivals) =
            TcpTransport::start(options).await.expect("the transport can listen");
        self.addresses.set(id, transport.listening().to_string());
        let transport = Arc::new(transport);
        self.running.insert(id, Arc::clone(&transport));
        Endpoint { transport, packets: arrivals.packets }
    }

    async fn leave(&mut self, id: NodeId) {
        if let Some(transport) = self.running.remove(&id) {
            transport.shutdown().await;
        }
    }
}

/// Longer than anything takes.
const LONG: Duration = Duration::from_secs(30);
/// Long enough to show that nothing arrives.
const SHORT: Duration = Duration::from_millis(500);

fn saw_enough(seen: Seen) {
    assert!(seen.arrived > 500 && seen.states > 0, "{seen:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tcp_passes_the_transport_conformance_suite() {
    saw_enough(check(&mut Tcp::new(None), LONG).await.expect("the transport conforms"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tls_passes_the_transport_conformance_suite() {
    saw_enough(
        check(&mut Tcp::new(Some(Authority::new())), LONG).await.expect("the transport conforms"),
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn channels_pass_the_transport_conformance_suite() {
    saw_enough(
        check(&mut Channels::new(Network::new(1), Fault::None), LONG)
            .await
            .expect("the transport conforms"),
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn channels_that_lose_half_of_all_packets_still_conform() {
    let network = Network::new(1);
    network.lose(50);
    let seen = check(&mut Channels::new(network, Fault::None), LONG)
        .await
        .expect("the transport conforms");
    assert!(seen.arrived < seen.sent * 3 / 4, "{seen:?}");
}

/// A transport's fault.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    None,
    /// Every seventh packet arrives twice.
    Repeats,
    /// Every seventh packet arrives after the next one.
    Overtakes,
    /// Every seventh command has one more bit set.
    Damages,
    /// Every seventh packet has the contents of other entries.
    Mixes,
    /// Every seventh packet is addressed to another node.
    Redirects,
    /// Every seventh packet is delivered to another node.
    Misdelivers,
    /// `send` blocks on a queue that stays full.
    Waits,
    /// Nothing arrives at node 2.
    IsDeaf,
    /// No snapshot arrives.
    LosesStates,
    /// `knows` returns true for every node.
    KnowsAll,
    /// `knows` returns false for every node.
    KnowsNone,
}

/// Nodes that use channels, with a fault.
struct Channels {
    network: Network,
    fault: Fault,
    inboxes: Inboxes,
}

/// The inboxes of all nodes, through which a faulty transport bypasses the network.
type Inboxes = Arc<Mutex<BTreeMap<NodeId, InboxSender<Packet>>>>;

impl Channels {
    fn new(network: Network, fault: Fault) -> Channels {
        Channels { network, fault, inboxes: Inboxes::default() }
    }
}

impl conformance::NetworkUnderTest for Channels {
    async fn join(&mut self, id: NodeId) -> Endpoint {
        let Wire { transport: network, packets: mut carried, .. } = self.network.attach(id, 10_000);
        let (inbox, packets) = inbox(10_000, 1 << 30);
        self.inboxes.lock().unwrap_or_else(PoisonError::into_inner).insert(id, inbox.clone());
        tokio::spawn(async move {
            while let Some(packet) = carried.recv().await {
                // The node may have left.
                let _ = inbox.send(packet).await;
            }
        });
        let (fault, inboxes) = (self.fault, Arc::clone(&self.inboxes));
        let transport = Arc::new(Faulty { network, fault, inboxes, held: Mutex::default() });
        Endpoint { transport, packets }
    }

    async fn leave(&mut self, id: NodeId) {
        drop(self.network.attach(id, 1));
    }
}

struct Faulty {
    network: Arc<dyn Transport>,
    fault: Fault,
    inboxes: Inboxes,
    held: Mutex<Held>,
}

#[derive(Default)]
struct Held {
    count: u64,
    late: Option<Packet>,
    to_third: u64,
}

impl Transport for Faulty {
    fn send(&self, mut packet: Packet) {
        let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        held.count += 1;
        let strikes = held.count.is_multiple_of(7);
        let to = packet.envelope.to;
        match self.fault {
            Fault::Repeats if strikes => self.network.send(packet.clone()),
            Fault::Overtakes if strikes && held.late.is_none() => {
                held.late = Some(packet);
                return;
            }
            Fault::Damages if strikes => {
                for record in &mut packet.records {
                    record.content = Content::Command(Arc::from([7].as_slice()));
                }
            }
            Fault::Mixes if strikes => packet.records.reverse(),
            Fault::Redirects if strikes => packet.envelope.to = NodeId(1 + to.0 % 3),
            Fault::Misdelivers if strikes => {
                let inboxes = self.inboxes.lock().unwrap_or_else(PoisonError::into_inner);
                let _ = inboxes[&NodeId(1 + to.0 % 3)].try_send(packet);
                return;
            }
            Fault::IsDeaf if to == NodeId(2) => return,
            Fault::LosesStates if packet.state.is_some() => return,
            Fault::Waits if to == NodeId(3) => {
                held.to_third += 1;
                // Blocks, as if the queue were full forever.
                if held.to_third > 5_000 {
                    loop {
                        std::thread::park();
                    }
                }
            }
            _ => {}
        }
        let late = held.late.take_if(|late| late.envelope.to == to);
        self.network.send(packet);
        late.into_iter().for_each(|late| self.network.send(late));
    }

    fn knows(&self, id: NodeId) -> bool {
        match self.fault {
            Fault::KnowsAll => true,
            Fault::KnowsNone => false,
            _ => self.network.knows(id),
        }
    }
}

async fn found(fault: Fault) -> TransportViolation {
    found_within(fault, LONG).await
}

async fn found_within(fault: Fault, patience: Duration) -> TransportViolation {
    let mut channels = Channels::new(Network::new(1), fault);
    check(&mut channels, patience).await.expect_err("the check finds the fault")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_suite_detects_each_fault_of_a_transport() {
    assert_matches!(found(Fault::Repeats).await, TransportViolation::Twice { .. });
    assert_matches!(found(Fault::Overtakes).await, TransportViolation::OutOfOrder { .. });
    assert_matches!(found(Fault::Damages).await, TransportViolation::Changed { .. });
    assert_matches!(found(Fault::Mixes).await, TransportViolation::Changed { .. });
    // The redirected packet may look like another packet that was sent there.
    let redirected = found(Fault::Redirects).await;
    let (twice, late) = (
        matches!(redirected, TransportViolation::Twice { .. }),
        matches!(redirected, TransportViolation::OutOfOrder { .. }),
    );
    assert!(
        twice || late || matches!(redirected, TransportViolation::Changed { .. }),
        "{redirected}"
    );
    assert_matches!(found(Fault::Misdelivers).await, TransportViolation::Misdelivered { .. });
    assert_matches!(
        found(Fault::KnowsAll).await,
        TransportViolation::Knows { of: NodeId(99), said: true }
    );
    assert_matches!(found(Fault::KnowsNone).await, TransportViolation::Knows { said: false, .. });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_suite_detects_a_transport_that_delivers_nothing_or_blocks() {
    let deaf = found_within(Fault::IsDeaf, SHORT).await;
    assert!(matches!(deaf, TransportViolation::Deaf { to: NodeId(2), .. }), "{deaf}");
    let loses = found_within(Fault::LosesStates, LONG / 6).await;
    assert!(matches!(loses, TransportViolation::NoState { .. }), "{loses}");
    assert_eq!(found_within(Fault::Waits, LONG / 6).await, TransportViolation::Waits(NodeId(3)));
}
