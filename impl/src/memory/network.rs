//! A network within one process. Tests can cut its links in one direction and make it lose packets.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, MutexGuard};

use quorate_spec::NodeId;

use crate::runtime::lock::{PlainLock, lock};
use crate::runtime::random::SplitMix;
use crate::storage::record::Payload;
use crate::transport::inbox::{InboxSender, MOST_BYTES, inbox};
use crate::transport::{Packet, Transport, Wire};

/// The network. Clones share the same network.
#[derive(Clone, Debug)]
pub struct Network {
    state: Arc<PlainLock<NetworkState>>,
}

struct NetworkState {
    inboxes: BTreeMap<NodeId, Inboxes>,
    cut: BTreeSet<(NodeId, NodeId)>,
    loss_percent: u64,
    random: SplitMix,
    tap: Option<Tap>,
}

#[derive(Clone)]
struct Inboxes {
    packets: InboxSender<Packet>,
    letters: InboxSender<(NodeId, Payload)>,
}

/// The connection of one node.
struct Port {
    id: NodeId,
    network: Network,
}

/// A function that sees every packet, in the order of sending.
pub type Tap = Arc<dyn Fn(&Packet) + Send + Sync>;

impl Network {
    /// A network without nodes. The seed decides which packets are lost.
    #[must_use]
    pub fn new(seed: u64) -> Network {
        let state = NetworkState {
            inboxes: BTreeMap::new(),
            cut: BTreeSet::new(),
            loss_percent: 0,
            random: SplitMix::seeded(seed),
            tap: None,
        };
        Network { state: Arc::new(PlainLock::new(state)) }
    }

    /// Connects a node, and disconnects an earlier one with the same id. At most `capacity` packets
    /// and as many letters wait for the node; further ones are lost. Waiting packets share their
    /// bytes with the sender.
    #[must_use]
    pub fn attach(&self, id: NodeId, capacity: usize) -> Wire {
        let (packets_in, packets) = inbox(capacity, MOST_BYTES);
        let (letters_in, letters) = inbox(capacity, MOST_BYTES);
        let inboxes = Inboxes { packets: packets_in, letters: letters_in };
        self.lock().inboxes.insert(id, inboxes);

        let transport = Arc::new(Port { id, network: self.clone() });
        Wire { transport, packets, letters: Some(letters) }
    }

    /// Cuts the link from `from` to `to`. The other direction is not affected.
    pub fn cut(&self, from: NodeId, to: NodeId) {
        self.lock().cut.insert((from, to));
    }

    /// Cuts the node off from all others, in both directions.
    pub fn isolate(&self, id: NodeId) {
        let mut state = self.lock();
        let others: Vec<NodeId> = state.inboxes.keys().copied().filter(|to| *to != id).collect();
        state.cut.extend(others.into_iter().flat_map(|other| [(id, other), (other, id)]));
    }

    /// Repairs every cut link.
    pub fn heal(&self) {
        self.lock().cut.clear();
    }

    /// Loses this percentage of later packets.
    pub fn lose(&self, percent: u64) {
        self.lock().loss_percent = percent;
    }

    /// Calls `tap` for every packet that a node sends, even if the packet is then lost.
    pub fn tap(&self, tap: Tap) {
        self.lock().tap = Some(tap);
    }

    /// Whether a message from `from` to `to` would arrive now.
    fn carries(&self, from: NodeId, to: NodeId) -> bool {
        let mut state = self.lock();
        let lost = state.random.next() % 100 < state.loss_percent;
        !lost && !state.cut.contains(&(from, to))
    }

    fn inboxes(&self, id: NodeId) -> Option<Inboxes> {
        self.lock().inboxes.get(&id).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, NetworkState> {
        lock(&self.state)
    }
}

impl Transport for Port {
    fn send(&self, packet: Packet) {
        let tap = self.network.lock().tap.clone();
        if let Some(tap) = tap {
            tap(&packet);
        }

        let to = packet.envelope.to;
        if self.network.carries(packet.envelope.from, to)
            && let Some(inboxes) = self.network.inboxes(to)
        {
            // A full or closed inbox loses the packet.
            let _ = inboxes.packets.try_send(packet);
        }
    }

    fn knows(&self, id: NodeId) -> bool {
        self.network.lock().inboxes.contains_key(&id)
    }

    fn send_letter(&self, to: NodeId, letter: Payload) -> bool {
        let Some(inboxes) = self.network.inboxes(to) else { return false };
        // The sender does not notice when a letter is lost.
        let lost = !self.network.carries(self.id, to);
        lost || inboxes.letters.try_send((self.id, letter)).is_ok()
    }
}

impl fmt::Debug for NetworkState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NetworkState")
            .field("nodes", &self.inboxes.keys())
            .field("cut", &self.cut)
            .field("loss_percent", &self.loss_percent)
            .finish_non_exhaustive()
    }
}
