//! Models one server: the node in memory, its durability gate and its disk. [`Server`] performs the
//! effects of each step like a driver. The checker, the simulation, the scenes and the measurements
//! all use it.
//!
//! `cluster` checks the claims about several servers. `narrate` puts messages and changes into words.
//!
//! This file also checks the claims about single steps and sent messages.

pub mod cluster;
mod frozen_server;
pub mod narrate;

use std::fmt;

use quorate_spec::durable::Write;
use quorate_spec::property::history::{Event, answered, asked, events};
use quorate_spec::property::refines::{may_request, may_serve, restarts_at};
use quorate_spec::property::release::{SentVote, broken_by_release, vote_in};
use quorate_spec::property::restart::{durable_index_sound, restart_recovers};
use quorate_spec::property::step::{broken_by_effects, broken_by_restart};
use quorate_spec::property::{Claim, ClaimSet, TakenStep};
use quorate_spec::role::Pace;
use quorate_spec::{
    Durable, Effects, Envelope, Gate, Index, Input, Instant, Limit, Message, Moment, Node, NodeId,
    Numbers, Outgoing, Params, Protocol, Rename, Renumber, Role, Rules, Sound, WriteId,
};

/// The current time on every node's clock between two operations. Each operation moves the clock's
/// origin back, so that the number of states stays finite.
pub const PRESENT: Instant = Instant(E);

/// The election timeout of the models without clocks.
pub const E: u64 = 10;

/// A server, with the parts that a crash loses and the parts that it does not.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Server {
    /// The node in memory. A crash loses it.
    pub node: Node,
    /// The messages that wait for a write. A crash loses them.
    pub gate: Gate<(NodeId, Message)>,
    /// The disk.
    pub disk: ServerDisk,
    /// The latest vote that the server sent. Only the checker knows it: no crash loses it, and no
    /// node sees it.
    pub last_vote: Option<SentVote>,
}

/// A disk with a queue of writes. After a crash, the disk has the reported state and any number of
/// the pending writes, oldest first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServerDisk {
    /// The state after the last write that was reported durable.
    pub reported: Durable,
    /// The writes that were not reported durable yet, oldest first.
    pub pending: Vec<Write>,
}

/// Links into the Explorer contain a hash of this text, so it must not change.
impl fmt::Debug for ServerDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ServerDisk { reported, pending } = self;
        f.debug_struct("Disk").field("reported", reported).field("pending", pending).finish()
    }
}

impl ServerDisk {
    /// The disk's state after a crash, if this many pending writes reached it.
    #[must_use]
    pub fn recovered(&self, kept: usize) -> Durable {
        let mut durable = self.reported.clone();
        self.pending.iter().take(kept).for_each(|write| durable.apply(write));
        durable
    }
}

impl Server {
    /// Starts a server with this disk.
    pub fn start(
        protocol: &Protocol<impl Rules>,
        id: NodeId,
        durable: Durable,
        moment: Moment,
    ) -> Server {
        let node = protocol.start(id, durable.clone(), moment);
        let disk = ServerDisk { reported: durable, pending: Vec::new() };
        Server { node, gate: Gate::default(), disk, last_vote: None }
    }

    /// The last index of the snapshot that the server is transferring to this peer, if there is
    /// one.
    #[must_use]
    pub fn snapshot_in_flight_to(&self, peer: NodeId) -> Option<Index> {
        let Role::Leader(leadership) = self.node.role() else { return None };
        match leadership.peers.get(&peer)?.pace {
            Pace::Snapshot(index) => Some(index),
            Pace::Probe | Pace::Replicate(_) => None,
        }
    }

    /// The claims about disk and memory that are false now, or would be false after a crash,
    /// however many pending writes it keeps.
    #[must_use]
    pub fn broken_on_disk(&self, params: Params) -> ClaimSet {
        let Server { node, disk, .. } = self;
        let mut broken = ClaimSet::NONE;
        broken.require(Claim::DurableIndexSound, durable_index_sound(node, &disk.reported));

        let protocol = Protocol { rules: Sound, params };
        let moment = Moment { now: PRESENT, draw: 0 };
        for kept in 0..=disk.pending.len() {
            let recovered = disk.recovered(kept);
            let after = protocol.start(node.id(), recovered.clone(), moment);
            let recovers = restart_recovers(node, &disk.reported, &recovered, &after);
            broken.require(Claim::RestartRecovers, recovers);
        }
        broken
    }

    /// Takes a step of the protocol, and judges it. Then call [`Server::perform`].
    pub fn step(
        &mut self,
        protocol: &Protocol<impl Rules>,
        moment: Moment,
        input: &Input,
        effects: &mut Effects,
    ) -> CheckedStep {
        let before = self.node.clone();
        let view = protocol.read_view(&self.node);
        protocol.step(&mut self.node, moment, input.clone(), effects);

        let after = &self.node;
        let taken = TakenStep { now: moment.now, before: &before, view, input, after, effects };
        let mut broken = taken.judge(&protocol.params).claims.union(broken_by_effects(effects));
        // The judgement does not call the protocol, so it cannot tell whether the lease has changed.
        let published = effects.publish.unwrap_or(view);
        broken.require(Claim::PublishedInTime, published == protocol.read_view(after));

        let mut happened: Vec<Event> = asked(after.id(), input, effects).into_iter().collect();
        happened.extend(events(&before, after));
        happened.extend(answered(after.id(), effects));
        CheckedStep { events: happened, before, broken }
    }

    /// Performs the effects of a step on disk and network, in order.
    pub fn perform(&mut self, effects: &mut Effects, outbox: &mut SentMessages) {
        self.disk.pending.extend(effects.persist.take().map(|persist| persist.write));
        for outgoing in std::mem::take(&mut effects.send) {
            self.send(outgoing, outbox);
        }
    }

    /// Sends the next request to this peer. Returns `false` if none is due.
    pub fn transmit(
        &mut self,
        protocol: &Protocol<impl Rules>,
        peer: NodeId,
        now: Instant,
        limit: Limit,
        outbox: &mut SentMessages,
    ) -> bool {
        let view = protocol.read_view(&self.node);
        let outgoing = protocol.poll_transmit(&mut self.node, peer, now, limit);
        outbox.broken.require(Claim::PublishedInTime, protocol.read_view(&self.node) == view);
        let Some(request) = outgoing else { return false };

        let serves = may_serve(&protocol.params, &self.node, view);
        let requests = may_request(now, &self.node, &request);
        outbox.broken.require(Claim::Refines, serves.is_ok() && requests.is_ok());

        self.send(request, outbox);
        true
    }

    /// Sends every request that is due.
    pub fn transmit_all(
        &mut self,
        protocol: &Protocol<impl Rules>,
        now: Instant,
        limit: Limit,
    ) -> SentMessages {
        let mut outbox = SentMessages::default();
        for peer in protocol.recipients(&self.node) {
            while self.transmit(protocol, peer, now, limit, &mut outbox) {}
        }
        outbox
    }

    /// Marks this many pending writes as durable, oldest first, and sends the messages that waited
    /// for them. Returns the last of these writes. The caller then tells the node about it. `None`
    /// if there are not that many writes.
    pub fn report(&mut self, writes: usize, outbox: &mut SentMessages) -> Option<WriteId> {
        if writes == 0 {
            return None;
        }
        let later = self.disk.pending.len().checked_sub(writes)?;

        // The pending writes are always the last ones issued, even if the node ignores reports.
        let id = WriteId(self.node.last_write().0.saturating_sub(later as u64));

        for write in self.disk.pending.drain(..writes) {
            self.disk.reported.apply(&write);
        }
        for (to, message) in self.gate.persisted(id) {
            self.release(to, message, outbox);
        }
        Some(id)
    }

    /// Sends a message once its write is durable.
    fn send(&mut self, Outgoing { needs, to, message }: Outgoing, outbox: &mut SentMessages) {
        match self.gate.pass(needs, (to, message)) {
            Some((to, message)) => self.release(to, message, outbox),
            None => outbox.held += 1,
        }
    }

    /// Sends a message, which no crash can recall.
    fn release(&mut self, to: NodeId, message: Message, outbox: &mut SentMessages) {
        let envelope = Envelope { from: self.node.id(), to, message };
        let Server { node, disk, last_vote, .. } = &*self;
        let broken = broken_by_release(&envelope, node, &disk.reported, *last_vote);
        outbox.broken = outbox.broken.union(broken);

        self.last_vote = vote_in(&envelope).or(self.last_vote);
        outbox.messages.push(envelope);
    }

    /// Crashes with this many of the pending writes on disk, and restarts. Returns the claims that
    /// the restart violates.
    pub fn crash(
        &mut self,
        protocol: &Protocol<impl Rules>,
        kept: usize,
        moment: Moment,
    ) -> ClaimSet {
        let Server { node: before, disk, last_vote, .. } = &*self;
        let recovered = disk.recovered(kept);
        let restarted = Server::start(protocol, before.id(), recovered, moment);

        let recovered = &restarted.disk.reported;
        let mut broken = broken_by_restart(before, &disk.reported, recovered, &restarted.node);
        let promises = restarts_at(&protocol.params, moment.now, recovered, &restarted.node);
        broken.require(Claim::Refines, promises.is_ok());

        *self = Server { last_vote: *last_vote, ..restarted };
        broken
    }
}

/// A step that a server has taken.
pub struct CheckedStep {
    /// The node before the step.
    pub before: Node,
    /// The events to record in the history.
    pub events: Vec<Event>,
    /// The claims that the step violated.
    pub broken: ClaimSet,
}

/// What a server sends.
#[derive(Default)]
pub struct SentMessages {
    /// The messages, in order.
    pub messages: Vec<Envelope>,
    /// The claims that they violate.
    pub broken: ClaimSet,
    /// How many other messages have to wait for a write.
    pub held: u64,
}

impl Rename for Server {
    fn rename(&mut self, to: &dyn Fn(NodeId) -> NodeId) {
        self.node.rename(to);
        self.gate.rename(to);
        self.disk.reported.rename(to);
        self.disk.pending.iter_mut().for_each(|write| write.rename(to));
        self.last_vote = self.last_vote.map(|(term, id)| (term, to(id)));
    }
}

impl Renumber for Server {
    fn renumber(&mut self, to: Numbers<'_>) {
        self.node.renumber(to);
        self.disk.reported.renumber(to);
        // Only the checker knows the latest sent vote, so drop it.
        self.last_vote = None;
    }
}
