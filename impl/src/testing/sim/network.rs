//! A simulated network that delays and loses messages. Links can be cut in one direction.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_spec::NodeId;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep_until};

use super::dice::Dice;
use crate::runtime::lock::lock;
use crate::storage::record::Payload;
use crate::transport::inbox::InboxSender;
use crate::transport::{Disconnection, Packet};

/// A link in one direction: sender and receiver.
type DirectedLink = (NodeId, NodeId);

/// A message in transit.
#[derive(Clone, Debug)]
pub(super) enum SimMessage {
    Packet(Box<Packet>),
    Letter(Payload),
}

/// The network. Clones share the same network.
#[derive(Clone)]
pub(super) struct SimNetwork(Arc<SharedSimNetwork>);

struct SharedSimNetwork {
    state: Mutex<SimNetworkState>,
    /// Wakes `arrival`, because a message was sent that may arrive first.
    left: Notify,
}

struct SimNetworkState {
    inboxes: BTreeMap<NodeId, SimInboxes>,
    /// Messages in transit, by time of arrival, then by order of sending.
    under_way: BTreeMap<(Instant, u64), (DirectedLink, SimMessage)>,
    left: u64,
    /// When the last packet sent on each link arrives. Later packets do not overtake it.
    last: BTreeMap<DirectedLink, Instant>,
    cut: BTreeSet<DirectedLink>,
    slow: BTreeMap<DirectedLink, u64>,
    loss_percent: u64,
    /// One for each node that waits for an answer on a connection. Dropping it breaks that connection.
    watchers: Vec<oneshot::Sender<()>>,
    dice: Dice,
}

/// The inboxes of one life of a node.
#[derive(Clone)]
pub(super) struct SimInboxes {
    pub(super) life: u64,
    pub(super) packets: InboxSender<Packet>,
    pub(super) letters: InboxSender<(NodeId, Payload)>,
}

/// A message that has reached a node.
pub(super) struct Arrival {
    pub(super) link: DirectedLink,
    pub(super) cargo: SimMessage,
    pub(super) inbox: SimInboxes,
}

impl SimNetwork {
    pub(super) fn new(dice: Dice) -> SimNetwork {
        let state = SimNetworkState {
            inboxes: BTreeMap::new(),
            under_way: BTreeMap::new(),
            left: 0,
            last: BTreeMap::new(),
            cut: BTreeSet::new(),
            slow: BTreeMap::new(),
            loss_percent: 0,
            watchers: Vec::new(),
            dice,
        };
        SimNetwork(Arc::new(SharedSimNetwork { state: Mutex::new(state), left: Notify::new() }))
    }

    /// Connects a new life of a node in place of the previous one.
    pub(super) fn attach(&self, id: NodeId, inbox: SimInboxes) {
        self.lock().inboxes.insert(id, inbox);
    }

    /// Whether a node with this id was ever attached.
    pub(super) fn knows(&self, id: NodeId) -> bool {
        self.lock().inboxes.contains_key(&id)
    }

    /// Lets nothing more arrive on this link.
    pub(super) fn cut(&self, from: NodeId, to: NodeId) {
        self.lock().cut.insert((from, to));
    }

    pub(super) fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.lock().cut.contains(&(from, to))
    }

    /// Cuts the node off from all others, in both directions.
    pub(super) fn isolate(&self, id: NodeId) {
        let mut state = self.lock();
        let others: Vec<NodeId> = state.inboxes.keys().copied().filter(|to| *to != id).collect();
        state.cut.extend(others.into_iter().flat_map(|other| [(id, other), (other, id)]));
    }

    /// Delays every later packet on this link by this many milliseconds.
    pub(super) fn slow_down(&self, from: NodeId, to: NodeId, by: u64) {
        self.lock().slow.insert((from, to), by);
    }

    /// Loses this percentage of later packets.
    pub(super) fn lose(&self, percent: u64) {
        self.lock().loss_percent = percent;
    }

    /// Ends when the connections break.
    pub(super) fn watch_connection(&self) -> Disconnection {
        let (watcher, broken) = oneshot::channel();
        let mut state = self.lock();
        state.watchers.retain(|it| !it.is_closed());
        state.watchers.push(watcher);
        Box::pin(async { _ = broken.await })
    }

    /// All connections break, and open again at once. Messages in transit still arrive. Returns the number of
    /// nodes' requests that were waiting for an answer.
    #[cfg(test)]
    pub(super) fn break_connections(&self) -> u64 {
        self.lock().watchers.drain(..).filter(|it| !it.is_closed()).count() as u64
    }

    /// Repairs every link.
    pub(super) fn heal(&self) {
        let mut state = self.lock();
        state.cut.clear();
        state.slow.clear();
        state.loss_percent = 0;
    }

    /// Sends a message. False if it is lost at once; the sender must not learn this.
    pub(super) fn send(&self, link: DirectedLink, cargo: SimMessage) -> bool {
        let mut state = self.lock();
        let loss_percent = state.loss_percent;
        if state.cut.contains(&link) || state.dice.chance(loss_percent) {
            return false;
        }
        let takes = state.takes(link);
        let mut at = Instant::now() + takes;
        match &cargo {
            // A snapshot is long, so later packets may overtake it.
            SimMessage::Packet(packet) if packet.state.is_some() => at += takes * 3,
            _ => {
                let last = state.last.entry(link).or_insert(at);
                at = at.max(*last);
                *last = at;
            }
        }
        state.left += 1;
        let left = state.left;
        state.under_way.insert((at, left), (link, cargo));
        drop(state);
        self.0.left.notify_one();
        true
    }

    /// Waits for the next message that reaches a node.
    pub(super) async fn arrival(&self) -> Arrival {
        loop {
            let first = self.lock().under_way.first_key_value().map(|((at, _), _)| *at);
            match first {
                None => self.0.left.notified().await,
                Some(at) if at > Instant::now() => tokio::select! {
                    biased;
                    () = sleep_until(at) => {}
                    () = self.0.left.notified() => {}
                },
                Some(_) => {
                    if let Some(arrival) = self.lock().arrives() {
                        return arrival;
                    }
                }
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, SimNetworkState> {
        lock(&self.0.state)
    }
}

impl SimNetworkState {
    fn takes(&mut self, link: DirectedLink) -> Duration {
        let slow = self.slow.get(&link).copied().unwrap_or(0);
        let late = if self.dice.chance(3) { 60 } else { 0 };
        self.dice.millis(1, 6 + late) + Duration::from_millis(slow)
    }

    /// Takes the first message out of transit. None if its link was cut meanwhile.
    fn arrives(&mut self) -> Option<Arrival> {
        let (_, (link, cargo)) = self.under_way.pop_first()?;
        let inbox = self.inboxes.get(&link.1).filter(|_| !self.cut.contains(&link))?;
        Some(Arrival { link, cargo, inbox: inbox.clone() })
    }
}
