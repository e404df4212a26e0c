//! Checks whether a transport keeps the promises that a node relies on. Run this suite on a
//! transport of your own.
//!
//! Three nodes send numbered packets of every shape to each other. Each packet must arrive
//! unchanged, at the right node, at most once, and in order. Then one node leaves, and sending to
//! it must not block. Then it comes back. Packets may be lost, but if packets are repeated, one of
//! them must arrive.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::message::Stamp;
use quorate_spec::{
    Body, Configuration, Entries, EntryId, Envelope, Index, Instant, Message, NodeId, Snapshot,
    Term,
};
use thiserror::Error;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::runtime::task::AbortOnDrop;
use crate::storage::record::{Content, Record};
use crate::storage::state::StateBytes;
use crate::transport::inbox::Inbox;
use crate::transport::{Packet, Transport};

/// The network under test.
pub trait NetworkUnderTest: Send {
    /// A node joins, or comes back after it left. From now on the other nodes know it.
    fn join(&mut self, id: NodeId) -> impl Future<Output = Endpoint> + Send;

    /// The node leaves, as if its process had ended. The other nodes still know it.
    fn leave(&mut self, id: NodeId) -> impl Future<Output = ()> + Send;
}

/// A node's connection to the network.
pub struct Endpoint {
    /// Sends packets to the other nodes.
    pub transport: Arc<dyn Transport>,
    /// Receives packets from the other nodes.
    pub packets: Inbox<Packet>,
}

/// A promise that the transport broke.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum TransportViolation {
    /// No packet arrived, although packets were repeated.
    #[error("no packet from node {from} to node {to} arrived, although packets were repeated")]
    Deaf {
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
    },
    /// No snapshot arrived.
    #[error("no snapshot from node {from} to node {to} arrived, although it was repeated")]
    NoState {
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
    },
    /// A packet arrived twice.
    #[error("packet {number} from node {from} to node {to} arrived twice")]
    Twice {
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
        /// The number of the packet on this link.
        number: u64,
    },
    /// A packet arrived after one that was sent later.
    #[error("packet {number} from node {from} to node {to} arrived after packet {after}")]
    OutOfOrder {
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
        /// The number of the packet on this link.
        number: u64,
        /// The number of the packet that was sent later and arrived first.
        after: u64,
    },
    /// A packet was changed on its way, or was never sent.
    #[error("packet {number} from node {from} to node {to} was changed on its way, or never sent")]
    Changed {
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
        /// The number that the packet claims to have.
        number: u64,
    },
    /// A packet arrived at the wrong node.
    #[error("a packet for node {to} arrived at node {at}")]
    Misdelivered {
        /// The node to which the packet was sent.
        to: NodeId,
        /// The node at which the packet arrived.
        at: NodeId,
    },
    /// `send` blocks because a node has left.
    #[error("`send` blocked because node {0} had left: it must drop the packet instead")]
    Waits(NodeId),
    /// `knows` returned the wrong answer.
    #[error("`knows` returned {said} for node {of}, which is wrong")]
    Knows {
        /// The node that the question was about.
        of: NodeId,
        /// The wrong answer.
        said: bool,
    },
}

/// What the suite has seen. If few packets arrived, little was checked.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Seen {
    /// Packets that were sent.
    pub sent: u64,
    /// Packets that arrived.
    pub arrived: u64,
    /// The arrived packets that had a snapshot.
    pub states: u64,
}

/// Packets on every link while all nodes are connected.
const TRAFFIC: u64 = 400;
/// Packets to a node that has left.
const SHOUTS: u64 = 20_000;

/// Checks the network, which must have no nodes yet. `patience` limits how long a repeated packet
/// may take to arrive, and how long `send` may take for a node that has left. Half a minute is
/// enough on any machine.
///
/// # Errors
/// The first violation.
pub async fn check(
    network: &mut impl NetworkUnderTest,
    patience: Duration,
) -> Result<Seen, TransportViolation> {
    let ids = [NodeId(1), NodeId(2), NodeId(3)];
    let (first, second, third) = (ids[0], ids[1], ids[2]);
    let mut bench = TestCluster::new(patience);
    for id in ids {
        bench.seat(id, network.join(id).await);
    }
    bench.check_knows(&ids)?;
    for (from, to) in links(&ids) {
        bench.reach(from, to).await?;
    }
    for _ in 0..TRAFFIC {
        for (from, to) in links(&ids) {
            bench.say(from, to);
        }
        // Lets packets arrive, so that the links carry more than their buffers can hold.
        tokio::task::yield_now().await;
        bench.look()?;
    }
    for (from, to) in links(&ids) {
        bench.reach(from, to).await?;
    }
    bench.move_state(first, second).await?;

    bench.transports.remove(&third);
    network.leave(third).await;
    bench.flood(first, third).await?;
    bench.reach(first, second).await?;
    bench.seat(third, network.join(third).await);
    for (from, to) in links(&ids) {
        bench.reach(from, to).await?;
    }
    Ok(bench.judge.seen)
}

fn links(ids: &[NodeId]) -> Vec<(NodeId, NodeId)> {
    let to = |from: NodeId| ids.iter().filter(move |to| **to != from).map(move |to| (from, *to));
    ids.iter().flat_map(|from| to(*from)).collect()
}

/// The nodes, and the packets that arrived at them.
struct TestCluster {
    patience: Duration,
    transports: BTreeMap<NodeId, (Arc<dyn Transport>, AbortOnDrop)>,
    arrived_in: mpsc::UnboundedSender<(NodeId, Packet)>,
    arrived: mpsc::UnboundedReceiver<(NodeId, Packet)>,
    judge: ArrivalChecker,
}

impl TestCluster {
    fn new(patience: Duration) -> TestCluster {
        let (arrived_in, arrived) = mpsc::unbounded_channel();
        let (transports, judge) = (BTreeMap::new(), ArrivalChecker::default());
        TestCluster { patience, transports, arrived_in, arrived, judge }
    }

    fn seat(&mut self, id: NodeId, Endpoint { transport, mut packets }: Endpoint) {
        let arrived = self.arrived_in.clone();
        let hears = tokio::spawn(async move {
            while let Some(packet) = packets.recv().await {
                // The suite may have ended.
                let _ = arrived.send((id, packet));
            }
        });
        self.transports.insert(id, (transport, AbortOnDrop(hears.abort_handle())));
    }

    fn check_knows(&self, ids: &[NodeId]) -> Result<(), TransportViolation> {
        let stranger = NodeId(99);
        for (id, (transport, _)) in &self.transports {
            let others = ids.iter().filter(|other| *other != id).map(|other| (*other, true));
            for (of, right) in others.chain([(stranger, false)]) {
                if transport.knows(of) != right {
                    return Err(TransportViolation::Knows { of, said: !right });
                }
            }
        }
        Ok(())
    }

    /// Sends the next packet on the link.
    fn say(&mut self, from: NodeId, to: NodeId) -> u64 {
        let number = self.judge.sent.entry((from, to)).or_default().len() as u64 + 1;
        self.send(plain(from, to, number));
        number
    }

    fn send(&mut self, packet: Packet) {
        let (from, to) = (packet.envelope.from, packet.envelope.to);
        self.judge.sent.entry((from, to)).or_default().push(packet.clone());
        self.judge.seen.sent += 1;
        if let Some((transport, _)) = self.transports.get(&from) {
            transport.send(packet);
        }
    }

    /// Checks all packets that have arrived so far.
    fn look(&mut self) -> Result<(), TransportViolation> {
        while let Ok((at, packet)) = self.arrived.try_recv() {
            self.judge.received(at, packet)?;
        }
        Ok(())
    }

    /// Repeats packets until one of them arrives.
    async fn reach(&mut self, from: NodeId, to: NodeId) -> Result<(), TransportViolation> {
        let since = self.say(from, to);
        let has_come =
            |judge: &ArrivalChecker| judge.latest.get(&(from, to)).is_some_and(|at| *at >= since);
        let patience = self.patience;
        let repeated = async {
            while !has_come(&self.judge) {
                let wait = Duration::from_millis(5);
                if let Ok(Some((at, packet))) = timeout(wait, self.arrived.recv()).await {
                    self.judge.received(at, packet)?;
                } else {
                    self.say(from, to);
                }
            }
            Ok(())
        };
        timeout(patience, repeated).await.unwrap_or(Err(TransportViolation::Deaf { from, to }))
    }

    /// Repeats a snapshot until it arrives.
    async fn move_state(&mut self, from: NodeId, to: NodeId) -> Result<(), TransportViolation> {
        let state: StateBytes = (0..3_000_000_u32).map(|i| (i / 7).to_le_bytes()[0]).collect();
        let patience = self.patience;
        let repeated = async {
            while self.judge.seen.states == 0 {
                let number = self.judge.sent.entry((from, to)).or_default().len() as u64 + 1;
                self.send(with_state(from, to, number, &state));
                let wait = patience / 30;
                while let Ok(Some((at, packet))) = timeout(wait, self.arrived.recv()).await {
                    self.judge.received(at, packet)?;
                }
            }
            Ok(())
        };
        timeout(patience, repeated).await.unwrap_or(Err(TransportViolation::NoState { from, to }))
    }

    /// Sends more packets than any buffer can hold to a node that has left.
    async fn flood(&mut self, from: NodeId, to: NodeId) -> Result<(), TransportViolation> {
        let Some((transport, _)) = self.transports.get(&from) else { return Ok(()) };
        let sent = self.judge.sent.entry((from, to)).or_default();
        let first = sent.len() as u64 + 1;
        let packets: Vec<Packet> =
            (first..first + SHOUTS).map(|number| plain(from, to, number)).collect();
        sent.extend(packets.iter().cloned());
        self.judge.seen.sent += SHOUTS;
        let transport = Arc::clone(transport);
        let (done_in, done) = tokio::sync::oneshot::channel();
        std::thread::spawn(move || {
            packets.into_iter().for_each(|packet| transport.send(packet));
            // The suite may have given up.
            let _ = done_in.send(());
        });
        match timeout(self.patience, done).await {
            Ok(Ok(())) => Ok(()),
            _ => Err(TransportViolation::Waits(to)),
        }
    }
}

type NodePair = (NodeId, NodeId);

/// The packets that were sent, and which of them arrived.
#[derive(Default)]
struct ArrivalChecker {
    sent: BTreeMap<NodePair, Vec<Packet>>,
    /// The number of the latest packet without a snapshot.
    latest: BTreeMap<NodePair, u64>,
    arrived: BTreeSet<(NodePair, u64)>,
    seen: Seen,
}

impl ArrivalChecker {
    fn received(&mut self, at: NodeId, packet: Packet) -> Result<(), TransportViolation> {
        let Envelope { from, to, message } = &packet.envelope;
        let (from, to, number) = (*from, *to, message.stamp.round);
        if to != at {
            return Err(TransportViolation::Misdelivered { to, at });
        }
        let place = usize::try_from(number.wrapping_sub(1)).unwrap_or(usize::MAX);
        let sent = self.sent.get(&(from, to)).and_then(|sent| sent.get(place));
        if sent != Some(&packet) {
            return Err(TransportViolation::Changed { from, to, number });
        }
        if !self.arrived.insert(((from, to), number)) {
            return Err(TransportViolation::Twice { from, to, number });
        }
        self.seen.arrived += 1;
        if packet.state.is_some() {
            self.seen.states += 1;
            return Ok(());
        }
        let latest = self.latest.entry((from, to)).or_default();
        let after = std::mem::replace(latest, number);
        if after > number {
            return Err(TransportViolation::OutOfOrder { from, to, number, after });
        }
        Ok(())
    }
}

fn envelope(from: NodeId, to: NodeId, number: u64, body: Body) -> Envelope {
    let stamp = Stamp { round: number, sent: Some(Instant(number)) };
    Envelope { from, to, message: Message { term: Term(7), stamp, body } }
}

/// The packet with this number. The numbers cover all shapes and many sizes.
fn plain(from: NodeId, to: NodeId, number: u64) -> Packet {
    let prev = EntryId { term: Term(3), index: Index(number) };
    let id = |n: u64| EntryId { term: Term(7), index: Index(number + n) };
    let command = |n: u64, bytes: u64| {
        let bytes = (0..bytes).map(|i| (i * 31 + number).to_le_bytes()[0]).collect();
        Record { id: id(n), content: Content::Command(bytes) }
    };
    let append = |entries: Entries, records: Vec<Record>| {
        (Body::AppendEntries { prev, entries, leader_commit: Index(1) }, records)
    };
    let of_term = |count| Entries::of_term(prev.index, Term(7), count);
    let (body, records) = match number % 5 {
        0 => (Body::PreVote { last: prev, round: Instant(number) }, Vec::new()),
        1 => append(of_term(2), vec![command(1, number % 900), command(2, 0)]),
        2 => append(Entries::default(), Vec::new()),
        3 => {
            let configuration = Configuration::of([from, to]);
            let entries = Entries::of_configuration(prev.index, Term(7), configuration);
            append(entries, vec![Record { id: id(1), content: Content::Configuration }])
        }
        _ if number % 50 == 4 => append(of_term(1), vec![command(1, 50_000)]),
        _ => append(of_term(1), vec![Record { id: id(1), content: Content::NoOp }]),
    };
    Packet { envelope: envelope(from, to, number, body), records, state: None }
}

fn with_state(from: NodeId, to: NodeId, number: u64, state: &StateBytes) -> Packet {
    let last = EntryId { term: Term(3), index: Index(9) };
    let snapshot = Snapshot::new(last, Configuration::of([from, to]));
    let body = Body::InstallSnapshot { snapshot };
    let envelope = envelope(from, to, number, body);
    Packet { envelope, records: Vec::new(), state: Some(state.clone()) }
}
