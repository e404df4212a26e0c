//! Checks that the cluster can always make progress, without temporal logic.
//!
//! From a state, a benign scheduler runs the cluster without faults. A leader then has to commit an
//! entry, and to bring its log and its commit index to every server that it reaches (claims
//! NoDeadlock, CommitProgress, ReplicationProgress, SnapshotProgress: AG EF). ElectionProgress
//! claims that some leader is elected, and that every server it reaches follows it. If the members
//! are changing, the run continues until the change is complete (ReconfigCompletes).
//!
//! At the start of the run, all messages under way are lost and all writes become durable. Further runs
//! stall the disk of one follower (`stalled_disk`). Servers that hear a leader do not time out; the others
//! time out one after the other. A claim is false only if it fails in every order of the servers, so the
//! verdict does not depend on their names (`model/tests/progress.rs`).
//!
//! The verdict depends only on the servers and the links, so it is cached by them (`verdicts`). The
//! run is hypothetical and does not count for coverage.

mod exchange;
mod first_rounds;
mod membership;
mod missing;
mod stalled_disk;
mod transfer;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use quorate_spec::property::cluster::log_matching;
use quorate_spec::property::history::Event;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::role::Pace;
use quorate_spec::{Index, Kind, Log, Node, NodeId, Role, Token};
use quorate_testbed::server::{PRESENT, Server};

use crate::server::fingerprint::Fingerprint;
use crate::server::intern::{ByAddress, Interned};
use crate::server::permutations;
use crate::server::{Operation, Pacing, Reaction};
use crate::state_space::model::SliceModel;
use crate::state_space::progress::exchange::{ExchangeResult, ServerPair, exchange_between};
use crate::state_space::progress::first_rounds::{broken_in_order, server_at_start};
use crate::state_space::slots::CacheMemory;
use crate::state_space::state::{Budget, MAX_SERVERS, Servers, State};
use crate::state_space::table::{Cache, MemoTable, Share};

/// The maximum number of message rounds after each timeout: enough for an election or a repair.
const ROUNDS: usize = 12;

/// How often each server gets its turn to time out before a run gives up.
const TURNS: usize = 3;

/// A scheduler that runs a cluster without faults.
pub struct Benign {
    /// Every order in which the servers can take turns.
    orders: Vec<Vec<NodeId>>,
    /// The rest of a run after a round. A fingerprint is a much smaller key than the servers.
    rest_of_run: Cache<Fingerprint, ClaimSet>,
    /// The claims that fail with a stalled disk, by the same key.
    stalled: Cache<Fingerprint, ClaimSet>,
    servers_at_start: MemoTable<SliceModel, (ByAddress<Server>, u8), Interned<Server>>,
    exchanges: MemoTable<SliceModel, ServerPair, Option<ExchangeResult>>,
}

impl Benign {
    /// The claims that a benign run decides.
    pub const CLAIMS: ClaimSet = ClaimSet::of(&[
        Claim::ElectionProgress,
        Claim::NoDeadlock,
        Claim::CommitProgress,
        Claim::ReplicationProgress,
        Claim::ReconfigCompletes,
        Claim::SnapshotProgress,
        Claim::ReadProgress,
        Claim::TransferProgress,
    ]);

    /// A scheduler for this many servers.
    #[must_use]
    pub(crate) fn new(servers: usize, memory: &Arc<CacheMemory>) -> Benign {
        let names: Vec<usize> = (0..servers).collect();
        let order = |names: Vec<usize>| names.into_iter().map(|name| NodeId(name as u64)).collect();
        Benign {
            orders: permutations(&names).into_iter().map(order).collect(),
            rest_of_run: Cache::new(Share::ANY, memory),
            stalled: Cache::new(Share::ANY, memory),
            servers_at_start: MemoTable::new(memory, |model, (ByAddress(server), peers)| {
                server_at_start(model, server, peers)
            }),
            exchanges: MemoTable::new(memory, exchange_between),
        }
    }
}

impl SliceModel {
    /// The claims that fail in the benign runs of every order. Under sound rules the first run
    /// violates no claim, and no other run is needed.
    pub fn progress(&self, state: &State) -> ClaimSet {
        let mut broken = Benign::CLAIMS;
        for order in 0..self.benign.orders.len() {
            broken = broken.intersection(broken_in_order(self, state, order));
            if broken.is_empty() {
                break;
            }
        }
        broken
    }
}

/// The claims that fail in the run that begins here, with these waiting reads.
fn broken_from(start: &BenignRun<'_>, reads: &BTreeMap<(NodeId, Token), Index>) -> ClaimSet {
    let model = start.model;
    let mut run = start.clone();

    // Without waiting reads, `first_rounds` has taken the first exchange already.
    if !reads.is_empty() {
        run.exchange();
    }
    let exchanged = run.servers.clone();

    let leader = run.until_commit();
    let mut broken = match leader {
        Some(leader) => run.broken_by_lagging_members(leader),
        None => {
            let is_read_waiting = reads.keys().any(|read| !run.answered.contains(read));
            start.broken_without_leader(is_read_waiting)
        }
    };

    // ElectionProgress needs no commit, so it gets a run of its own if this one fails.
    let elects = leader.is_some_and(|leader| run.is_followed(leader))
        || start.clone().until(BenignRun::leads, |_, _| true).is_some();
    broken = broken.without(Claim::ElectionProgress);
    broken.require(Claim::ElectionProgress, elects);

    let Some(leader) = leader else { return broken };
    if model.slice.claims.contains(Claim::ReadProgress) {
        broken.require(Claim::ReadProgress, run.answers_reads(leader, reads));
    }
    if model.slice.claims.contains(Claim::TransferProgress) {
        broken.require(Claim::TransferProgress, run.transfer_fault(leader).is_none());
    }
    if model.slice.claims.contains(Claim::ReconfigCompletes) {
        let changed = run.until(BenignRun::commits, BenignRun::has_completed_change);
        let completes = changed.is_some_and(|leader| run.dismisses(leader));
        broken.require(Claim::ReconfigCompletes, completes);
    }

    broken.union(stalled_disk::broken(model, exchanged, start.links.cut, start.order))
}

/// A cluster in the middle of a run without faults.
#[derive(Clone)]
struct BenignRun<'a> {
    model: &'a SliceModel,
    /// The number of the order in which the servers take turns.
    order: usize,
    servers: Servers,
    /// Only its cut links are used.
    links: Budget,
    /// Which servers heard the leader of their term in the last exchange.
    heard: [bool; MAX_SERVERS],
    /// The reads that were served in the run, or that failed because their server stopped leading.
    answered: Vec<(NodeId, Token)>,
    /// Which servers have received a committed configuration without themselves.
    dismissed: [bool; MAX_SERVERS],
    /// The server whose disk reports no write.
    stalled: Option<NodeId>,
    /// The kind of message that every link loses.
    loses: Option<Kind>,
}

impl<'a> BenignRun<'a> {
    fn new(model: &'a SliceModel, servers: Servers, cut: u64, order: usize) -> BenignRun<'a> {
        BenignRun {
            model,
            order,
            servers,
            links: Budget { cut, ..Budget::default() },
            heard: [false; MAX_SERVERS],
            answered: Vec::new(),
            dismissed: [false; MAX_SERVERS],
            stalled: None,
            loses: None,
        }
    }

    /// Performs the operation at a server, and records the answered reads. Delivers no message.
    fn act(&mut self, id: NodeId, operation: Operation) -> Interned<Reaction> {
        let at = id.0 as usize;
        let before = self.servers[at];
        let outcome = self.model.dry_run(before, operation, pacing(self.stalled == Some(id)));
        self.servers[at] = outcome.server;

        for event in &outcome.events {
            if let Event::ReadAnswered { server, token, index } = event {
                let steps_down = before.node.is_leader() && !outcome.server.node.is_leader();
                if index.is_some() || steps_down {
                    self.answered.push((*server, *token));
                }
            }
        }
        outcome
    }

    fn node(&self, id: NodeId) -> &Node {
        &self.servers[id.0 as usize].node
    }

    /// The servers, in the order of their turns.
    fn ids(&self) -> impl Iterator<Item = NodeId> + use<'a> {
        self.model.benign.orders[self.order].iter().copied()
    }

    /// Runs until a leader commits a new command, and returns that leader.
    fn until_commit(&mut self) -> Option<NodeId> {
        self.until(BenignRun::commits, |_, _| true)
    }

    /// Runs until `leader` returns a leader for which `holds` is true, and returns that leader.
    fn until(
        &mut self,
        leader: impl Fn(&mut Self) -> Option<NodeId>,
        holds: impl Fn(&Self, NodeId) -> bool,
    ) -> Option<NodeId> {
        let order = &self.model.benign.orders[self.order];
        for next in order.iter().cycle().take(TURNS * order.len()) {
            if let Some(leader) = leader(self).filter(|leader| holds(self, *leader)) {
                return Some(leader);
            }

            self.let_time_pass();
            if let Some(leader) = leader(self).filter(|leader| holds(self, *leader)) {
                return Some(leader);
            }

            self.time_out(*next);
        }
        leader(self).filter(|leader| holds(self, *leader))
    }

    /// Makes the server's writes durable, and tells it that its snapshots are lost, like all messages.
    /// `arrived` has a bit for each peer that has the snapshot: a report about that peer would be false.
    fn finish_pending_io(&mut self, id: NodeId, arrived: u8) {
        let at = id.0 as usize;
        self.act(id, Operation::Report(self.servers[at].disk.pending.len() as u8));
        for peer in self.ids().filter(|peer| arrived >> peer.0 & 1 == 0) {
            if self.servers[at].snapshot_in_flight_to(peer).is_some() {
                self.act(id, Operation::StopMoving(peer));
            }
        }
    }

    /// Every server sends all due requests, and every reply arrives, until nothing changes.
    fn exchange(&mut self) {
        self.heard.fill(false);
        for _ in 0..ROUNDS {
            if !self.round() {
                break;
            }
        }
    }

    /// Every server sends one request to every other one. Returns whether a server has changed.
    fn round(&mut self) -> bool {
        let before = Servers::from(&self.servers[..]);
        for from in self.ids() {
            self.ids().filter(|to| *to != from).for_each(|to| self.ask(from, to));
        }
        before != self.servers
    }

    /// One server sends its request to another one, and gets the reply.
    fn ask(&mut self, from: NodeId, to: NodeId) {
        let sender = self.servers[from.0 as usize];
        let node = &sender.node;
        let has_no_request =
            matches!(node.role(), Role::Follower { .. }) && node.forwards().is_empty();
        if has_no_request || self.has_full_queue(to) {
            return;
        }

        let pair = ServerPair {
            sender: ByAddress(sender),
            receiver: ByAddress(self.servers[to.0 as usize]),
            request_passes: self.links.is_open(from, to),
            reply_passes: self.links.is_open(to, from),
            sender_is_stalled: self.stalled == Some(from),
            receiver_is_stalled: self.stalled == Some(to),
            loses: self.loses,
        };
        match self.model.benign.exchanges.of(self.model, pair) {
            Some(ExchangeResult { sender, receiver, heard }) => {
                self.servers[from.0 as usize] = sender;
                self.servers[to.0 as usize] = receiver;
                self.heard[to.0 as usize] |= heard;
            }
            None => self.ask_uncached(from, to),
        }
    }

    /// Like `ask`, but also delivers replies to third servers, and records answered reads.
    fn ask_uncached(&mut self, from: NodeId, to: NodeId) {
        let sent = self.act(from, Operation::Transmit(to));
        let Some(request) = sent.sent.first().copied() else { return };
        if !self.links.is_open(from, to) {
            return;
        }
        let kind = request.message.body.kind();
        if self.loses == Some(kind) {
            return;
        }

        let append = matches!(kind, Kind::AppendEntries | Kind::InstallSnapshot);
        let answer = self.act(to, Operation::Receive(request));
        if append && self.node(to).leader() == Some(from) {
            self.heard[to.0 as usize] = true;
        }
        self.deliver(answer);
    }

    /// Delivers the messages of this reaction, and all answers.
    fn deliver(&mut self, reaction: Interned<Reaction>) {
        let mut messages: VecDeque<_> = reaction.sent.iter().copied().collect();
        while let Some(message) = messages.pop_front() {
            if self.links.is_open(message.from, message.to) {
                self.dismissed[message.to.0 as usize] |= membership::is_dismissal(&message);
                let more = self.act(message.to, Operation::Receive(message));
                messages.extend(more.sent.iter().copied());
            }
        }
    }

    /// Lets an election timeout pass everywhere. Promises end unless renewed, and leaders forget
    /// the replies. No server campaigns yet: the random election timeouts are longer.
    fn let_time_pass(&mut self) {
        for id in self.ids() {
            self.act(id, Operation::Lapse);
        }
    }

    /// Makes every leader step down that hears no quorum.
    fn check_quorums(&mut self) {
        for leader in self.ids() {
            if self.node(leader).is_leader() {
                self.act(leader, Operation::Tick);
            }
        }
    }

    /// Makes a server campaign that no leader reached.
    fn time_out(&mut self, id: NodeId) {
        let node = self.node(id);
        let promised = node.promised_until() > PRESENT;
        if !node.is_leader() && !promised && !self.heard[id.0 as usize] {
            let reaction = self.act(id, Operation::Timeout);
            self.deliver(reaction);
        }
    }

    /// The leader that has committed an entry of its term, and that also commits a command from a
    /// client now. An earlier commit alone does not prove progress.
    fn commits(&mut self) -> Option<NodeId> {
        self.exchange();
        self.check_quorums();

        let mut proposed = Vec::new();
        for id in self.ids() {
            let node = self.node(id);
            let own = node.log().term_at(node.commit_index()) == Some(node.current_term());
            if node.is_leader() && own {
                let before = node.log().last();
                self.act(id, Operation::Propose);
                let entry = self.node(id).log().last();
                if entry != before {
                    proposed.push((id, entry));
                }
            }
        }
        if proposed.is_empty() {
            return None;
        }

        self.exchange();
        proposed.retain(|(id, entry)| self.node(*id).commit_index() >= entry.index);
        proposed.into_iter().map(|(id, _)| id).find(|id| self.node(*id).is_leader())
    }

    /// The members that this leader reaches and that reach it.
    fn reached(&self, leader: NodeId) -> Vec<NodeId> {
        let configuration = self.node(leader).log().configuration();
        configuration.members().filter(|id| self.is_reached(leader, *id)).collect()
    }

    /// Whether all waiting reads were answered, at the leader and at every server that it reaches.
    /// New reads need no check, because every possible read waits in some state of the slice.
    fn answers_reads(
        &mut self,
        leader: NodeId,
        waiting: &BTreeMap<(NodeId, Token), Index>,
    ) -> bool {
        if waiting.is_empty() {
            return true;
        }

        self.exchange();
        let reached = self.reached(leader);
        let answered = |read: &(NodeId, Token)| self.answered.contains(read);
        let owed = |id: NodeId| id == leader || reached.contains(&id);
        waiting.keys().filter(|(id, _)| owed(*id)).all(answered)
    }

    /// The leader that every member it reaches follows, if it and these members are a quorum.
    fn leads(&mut self) -> Option<NodeId> {
        self.exchange();
        self.check_quorums();
        self.ids().find(|id| {
            let configuration = self.node(*id).log().configuration();
            let follows = |other| other == *id || self.is_reached(*id, other);
            self.is_followed(*id) && configuration.is_quorum(follows)
        })
    }

    /// Whether this server leads, and every member with open links to and from it follows.
    fn is_followed(&self, leader: NodeId) -> bool {
        let node = self.node(leader);
        let mut members = node.log().configuration().members();
        node.is_leader()
            && members.all(|id| {
                let other = self.node(id);
                let follows =
                    other.current_term() == node.current_term() && other.leader() == Some(leader);
                follows || !self.is_reached(leader, id)
            })
    }

    /// Whether the links between two servers are open in both directions.
    fn is_reached(&self, leader: NodeId, id: NodeId) -> bool {
        id != leader && self.links.is_open(leader, id) && self.links.is_open(id, leader)
    }

    /// The claims that fail although the leader commits. Every member that it reaches must have the
    /// leader's log and commit index, and the leader must know it.
    fn broken_by_lagging_members(&mut self, leader: NodeId) -> ClaimSet {
        self.exchange();

        let node = self.node(leader);
        let log = node.log();
        let mut broken = ClaimSet::NONE;
        for id in self.reached(leader) {
            let member = self.node(id);
            let peer = node.leadership().and_then(|it| it.peers.get(&id));

            let is_beyond_snapshot = peer.is_some_and(|peer| {
                peer.match_index >= log.base().index && !matches!(peer.pace, Pace::Snapshot(_))
            });
            let is_matched = peer.is_some_and(|peer| peer.match_index == log.last().index);

            broken.require(Claim::SnapshotProgress, is_beyond_snapshot);
            broken.require(Claim::CommitProgress, member.commit_index() == node.commit_index());
            broken.require(Claim::ReplicationProgress, is_matched && same_log(member.log(), log));
        }
        broken
    }
}

/// Writes are durable at once, unless the disk is stalled.
fn pacing(is_stalled: bool) -> Pacing {
    if is_stalled { Pacing::LAZY } else { Pacing::SYNC }
}

/// Whether both logs have the same last entry and configuration, and do not contradict.
fn same_log(a: &Log, b: &Log) -> bool {
    a.last() == b.last() && log_matching(a, b) && a.configuration() == b.configuration()
}
