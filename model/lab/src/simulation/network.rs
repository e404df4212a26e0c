//! Simulates the network: a queue of messages for each directed link, and the cut links.

use std::collections::VecDeque;

use quorate_spec::{Envelope, NodeId};

/// The maximum number of requests on a link. The sender sends no more while the link is full.
const ROOM: usize = 6;
/// The maximum number of messages on a link. Beyond it, a message in the middle is lost, so that
/// the oldest messages stay.
const CAPACITY: usize = 24;

/// A directed link, with the number `from * servers + to`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct LinkId(usize);

/// The network of a cluster.
pub(crate) struct SimulatedNetwork {
    servers: usize,
    queues: Vec<VecDeque<Envelope>>,
    cut: Vec<bool>,
}

impl SimulatedNetwork {
    pub(crate) fn new(servers: usize) -> SimulatedNetwork {
        let links = servers * servers;
        SimulatedNetwork { servers, queues: vec![VecDeque::new(); links], cut: vec![false; links] }
    }

    /// The link from one server to another.
    pub(crate) fn link(&self, from: usize, to: usize) -> LinkId {
        LinkId(from % self.servers * self.servers + to % self.servers)
    }

    /// The sender and the receiver of the link.
    pub(crate) fn ends(&self, link: LinkId) -> (usize, usize) {
        (link.0 / self.servers, link.0 % self.servers)
    }

    fn between(&self, from: NodeId, to: NodeId) -> LinkId {
        self.link(from.0 as usize, to.0 as usize)
    }

    /// Sends a message. Returns `false` if another message was dropped to make room.
    pub(crate) fn send(&mut self, envelope: Envelope) -> bool {
        let link = self.between(envelope.from, envelope.to);
        let queue = &mut self.queues[link.0];
        queue.push_back(envelope);
        let fits = queue.len() <= CAPACITY;
        if !fits {
            queue.remove(CAPACITY / 2);
        }
        fits
    }

    /// How many more requests the link can take.
    pub(crate) fn room(&self, from: NodeId, to: NodeId) -> usize {
        let queue = &self.queues[self.between(from, to).0];
        let requests = queue.iter().filter(|e| e.message.body.kind().is_request()).count();
        ROOM.saturating_sub(requests)
    }

    /// The first link that can deliver a message, starting from this one.
    pub(crate) fn delivering(&self, start: LinkId) -> Option<LinkId> {
        self.first(start, |link| !self.cut[link.0] && !self.queues[link.0].is_empty())
    }

    /// The first link with a message under way, starting from this one. The link may be cut.
    pub(crate) fn busy(&self, start: LinkId) -> Option<LinkId> {
        self.first(start, |link| !self.queues[link.0].is_empty())
    }

    /// The first cut link, starting from this one.
    pub(crate) fn broken(&self, start: LinkId) -> Option<LinkId> {
        self.first(start, |link| self.cut[link.0])
    }

    fn first(&self, start: LinkId, fits: impl Fn(LinkId) -> bool) -> Option<LinkId> {
        let links = self.queues.len();
        (0..links).map(|i| LinkId((start.0 + i) % links)).find(|link| fits(*link))
    }

    /// Takes any message of the link, and returns whether it has overtaken an older one.
    pub(crate) fn take_any(&mut self, link: LinkId, position: usize) -> Option<(Envelope, bool)> {
        let queue = &mut self.queues[link.0];
        let position = position.checked_rem(queue.len())?;
        queue.remove(position).map(|envelope| (envelope, position > 0))
    }

    /// Copies any message of the link.
    pub(crate) fn copy_any(&self, link: LinkId, position: usize) -> Option<Envelope> {
        let queue = &self.queues[link.0];
        queue.get(position.checked_rem(queue.len())?).cloned()
    }

    /// Every open link, with the number of messages that it can deliver now.
    pub(crate) fn waiting(&self) -> Vec<(LinkId, usize)> {
        let open = (0..self.queues.len()).filter(|link| !self.cut[*link]);
        open.map(|link| (LinkId(link), self.queues[link].len())).collect()
    }

    /// Cuts a link. Returns `false` if it was already cut, or leads from a server to itself.
    pub(crate) fn cut(&mut self, link: LinkId) -> bool {
        let (from, to) = self.ends(link);
        if from == to || self.cut[link.0] {
            return false;
        }
        self.cut[link.0] = true;
        true
    }

    pub(crate) fn heal(&mut self, link: LinkId) {
        self.cut[link.0] = false;
    }

    /// Heals every link. Returns `false` if none was cut.
    pub(crate) fn heal_all(&mut self) -> bool {
        let cut = self.cut.contains(&true);
        self.cut.fill(false);
        cut
    }

    /// The cut links, as pairs of sender and receiver.
    pub(crate) fn cuts(&self) -> impl Iterator<Item = (usize, usize)> {
        let links = (0..self.cut.len()).filter(|link| self.cut[*link]);
        links.map(|link| self.ends(LinkId(link)))
    }

    /// All messages under way.
    pub(crate) fn under_way(&self) -> impl Iterator<Item = &Envelope> {
        self.queues.iter().flatten()
    }
}
