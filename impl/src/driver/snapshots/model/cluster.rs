//! What can happen to the running nodes of the model. A node's id is its position.

use std::sync::Arc;

use quorate_spec::{Body, Durable, EntryId, Index, Input, Instant, Message, NodeId, Room};

use super::member::{E, File, Member, NOW, PROTOCOL};
use crate::driver::snapshots::{Lack, SnapshotEvent};
use crate::storage::stored_files::Remedy;

/// A number names a peer.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Happening {
    /// A whole election, while nobody leads.
    Campaigns,
    /// A leader's request and its reply.
    TalksTo(usize),
    AsksForSnapshot(usize),
    EndsTransferTo(usize),
    Applies,
    EndsSnapshot,
    Stores,
    Rewrites,
    Scrubs,
    /// The first pauses after failures end.
    WaitsBriefly,
    /// All timers end. A peer that still lacks its state has renewed its request.
    WaitsLong,
    Fault(Fault),
}

/// Progress may depend on none of these, and each run has only a few.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Fault {
    Crash,
    MachineFails,
    StorageFails,
    SnapshotRots,
    /// A snapshot rots while it is being stored and sent.
    NewSnapshotRots,
    LogRots,
    DiskFills,
    LogGrowsLong,
    TransfersAreLost,
    TransfersAreSlow,
    /// The last follower's latest answer is an election timeout old.
    FollowerIsSilent,
    ClientWrites,
    SnapshotIsDue,
    OperatorAsks,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct RunningMembers {
    pub(super) members: Vec<Arc<Member>>,
    pub(super) faults_left: u8,
}

struct PeerRoom {
    entries: u64,
    snapshot: bool,
}

impl Room for PeerRoom {
    fn fits(&self, _: &mut dyn Iterator<Item = EntryId>) -> u64 {
        self.entries
    }

    fn fits_snapshot(&self) -> bool {
        self.snapshot
    }
}

fn id(at: usize) -> NodeId {
    NodeId(at as u64)
}

impl RunningMembers {
    pub(super) fn leader(&self) -> Option<&Member> {
        self.members.iter().find(|it| it.node.is_leader()).map(|it| &**it)
    }

    pub(super) fn can_happen(&self, at: usize, what: Happening) -> bool {
        let it = &self.members[at];
        let listens = |to: usize| to != at && !self.members[to].is_installing();
        match what {
            Happening::Campaigns => {
                self.leader().is_none() && self.members.iter().all(|it| !it.is_installing())
            }
            Happening::TalksTo(to) => it.node.is_leader() && listens(to),
            Happening::AsksForSnapshot(to) => it.snapshots.lack(&it.node).is_some() && listens(to),
            Happening::EndsTransferTo(to) => it.sending.contains_key(&id(to)) && listens(to),
            Happening::Applies => it.applied < it.node.commit_index(),
            Happening::EndsSnapshot => it.taking.is_some() && !it.snapshots.is_writing(),
            Happening::Stores => !it.keeping.is_empty(),
            Happening::Rewrites => it.rewriting.is_some(),
            Happening::Scrubs => it.files.values().any(|file| *file == File::Rotten),
            Happening::WaitsBriefly => it.observed.disk_pauses || it.observed.peers_pause,
            Happening::WaitsLong => true,
            Happening::Fault(fault) => self.faults_left > 0 && self.can_fail(at, fault),
        }
    }

    fn can_fail(&self, at: usize, fault: Fault) -> bool {
        let it = &self.members[at];
        match fault {
            // The first node never loses its data.
            Fault::Crash => it.files.get(&it.base()).is_some_and(|file| {
                *file <= File::Stub
                    || at > 0 && self.members[0].node.log().covers(it.node.log().base())
            }),
            Fault::MachineFails => {
                self.can_happen(at, Happening::EndsSnapshot)
                    && matches!(it.taking, Some((_, File::Data)))
            }
            // A node stops if it cannot write a snapshot that its log needs.
            Fault::StorageFails => {
                it.rewriting.is_some()
                    || it.keeping.first().is_some_and(|first| first.0 != it.base())
            }
            Fault::SnapshotRots => {
                it.latest() > Index::ZERO && it.files[&it.latest()] == File::Data
            }
            Fault::LogRots => it.damaged_log.is_none() && it.node.log().last().index > it.base(),
            Fault::NewSnapshotRots => !it.keeping.is_empty() && !it.sending.is_empty(),
            Fault::DiskFills => !it.is_full,
            Fault::LogGrowsLong => it.node.is_leader() && it.latest() > it.base(),
            Fault::TransfersAreLost => !it.sending.is_empty(),
            Fault::TransfersAreSlow => it.node.is_leader() && !it.sending.is_empty(),
            Fault::FollowerIsSilent => {
                self.can_happen(at, Happening::TalksTo(self.members.len() - 1))
            }
            Fault::ClientWrites => it.node.is_leader() && !it.snapshots.holds_log(),
            Fault::SnapshotIsDue => it.taking.is_none() && it.applied > it.latest().max(it.base()),
            Fault::OperatorAsks => true,
        }
    }

    pub(super) fn happen(&mut self, at: usize, what: Happening) {
        let it = self.member(at);
        match what {
            Happening::Campaigns => {
                it.step(Input::Campaign, NOW);
                self.collect_votes(at);
            }
            Happening::TalksTo(to) => self.talk(at, to, NOW),
            Happening::AsksForSnapshot(to) => {
                let lack = Lack { life: it.life, ..it.snapshots.lack(&it.node).expect("it asks") };
                let helper = self.member(to);
                let life = helper.snapshots.request_of(id(at)).map(|it| it.life);
                let is_offered = helper.node.is_leader()
                    && !helper.snapshots.may_offer(id(at), &helper.node, false)
                    && helper.observed.sent.get(&id(at)) >= Some(&lack.lost.index);
                let was_known = life.map_or(is_offered, |life| life == lack.life);
                if life.is_some() && !was_known {
                    // The helper cannot know which run of the peer has got its snapshot.
                    helper.sending.entry(id(at)).and_modify(|sent| sent.has_stalled = true);
                }
                helper.tell(SnapshotEvent::PeerAsks(id(at), lack));
                helper.judge_answer(id(at), lack, was_known);
                helper.settle();
            }
            Happening::EndsTransferTo(to) => self.end_transfer(at, to),
            Happening::Applies => it.apply(),
            Happening::EndsSnapshot => it.end_snapshot(true),
            Happening::Stores => it.store(true),
            Happening::Rewrites => it.rewrite(true),
            Happening::Scrubs => {
                let rotten = it.files.iter_mut().rfind(|(_, file)| **file == File::Rotten);
                let (&last, file) = rotten.expect("a file is rotten");
                *file = File::Reported;
                it.tell(SnapshotEvent::Damaged(Remedy::Snapshot(last)));
            }
            Happening::WaitsBriefly => it.wait(4, &[]),
            Happening::WaitsLong => {
                let asking = Vec::from_iter(
                    self.members.iter().filter(|it| it.lacks_state).map(|it| it.node.id()),
                );
                self.member(at).wait_long(&asking);
            }
            Happening::Fault(fault) => self.fail(at, fault),
        }
        self.member(at).settle();
    }

    fn fail(&mut self, at: usize, fault: Fault) {
        let it = self.member(at);
        match fault {
            Fault::Crash => {
                let disk = Durable { hard_state: it.node.hard_state(), log: it.node.log().clone() };
                let started =
                    Member::start(it.settings, id(at), disk, it.files[&it.base()], it.applied);
                let life = if started.lacks_state { it.life + 1 } else { 0 };
                *it = Member { life, is_slow: it.is_slow, is_full: it.is_full, ..started };
                (0..self.members.len())
                    .for_each(|peer| _ = self.member(peer).sending.remove(&id(at)));
            }
            Fault::MachineFails => it.end_snapshot(false),
            Fault::StorageFails if it.rewriting.is_some() => it.rewrite(false),
            Fault::StorageFails => it.store(false),
            Fault::SnapshotRots => _ = it.files.insert(it.latest(), File::Rotten),
            Fault::LogRots => {
                it.damaged_log = Some(it.node.log().last().index);
                it.tell(SnapshotEvent::Damaged(Remedy::Compaction));
            }
            Fault::NewSnapshotRots => {
                it.keeping[0].1 = File::Rotten;
                it.sending.values_mut().for_each(|sent| sent.is_readable = false);
            }
            Fault::DiskFills => it.is_full = true,
            Fault::LogGrowsLong => it.is_long = true,
            Fault::TransfersAreLost => it.sending.clear(),
            Fault::TransfersAreSlow => {
                for (peer, sent) in &mut it.sending {
                    sent.moves = true;
                    *it.moved.entry(*peer).or_default() += 1;
                }
            }
            Fault::FollowerIsSilent => self.talk(at, self.members.len() - 1, Instant(NOW.0 - E.0)),
            Fault::ClientWrites => _ = it.step(Input::Propose { count: 1 }, NOW),
            Fault::SnapshotIsDue => it.take(false),
            Fault::OperatorAsks => {
                it.operators.insert(it.applied);
                it.tell(SnapshotEvent::OperatorAsks);
            }
        }
    }

    fn collect_votes(&mut self, at: usize) {
        let peers = (0..self.members.len()).filter(move |to| *to != at);
        for to in peers.clone().chain(peers) {
            if self.members[at].node.campaign().is_some() {
                self.talk(at, to, NOW);
            }
        }
    }

    fn talk(&mut self, from: usize, to: usize, answered: Instant) {
        // A follower that acknowledges nothing gets only the first request's entries.
        let entries = if self.members[to].observed.is_lost { 1 } else { u64::MAX };
        let it = self.member(from);
        let snapshot = it.snapshots.may_offer(id(to), &it.node, true) && it.is_sendable();
        let request =
            PROTOCOL.poll_transmit(&mut it.node, id(to), NOW, PeerRoom { entries, snapshot });
        let Some(message) = request.map(|it| it.message) else { return };
        if it.send(id(to), message.clone(), it.files.get(&it.base()) == Some(&File::Data)) {
            it.tell(SnapshotEvent::Offered(id(to)));
        } else {
            self.exchange(from, to, message, answered);
        }
    }

    fn exchange(&mut self, from: usize, to: usize, request: Message, answered: Instant) {
        let hands_over = request.body == Body::TimeoutNow;
        if let Some(reply) = self.member(to).receive(id(from), request, NOW) {
            self.member(from).receive(id(to), reply, answered);
        }
        if hands_over {
            self.collect_votes(to);
        }
    }

    fn end_transfer(&mut self, from: usize, to: usize) {
        let it = self.member(from);
        let sent = it.sending.remove(&id(to)).expect("a snapshot is on its way");
        if sent.is_readable {
            return self.exchange(from, to, sent.message, NOW);
        }
        // Otherwise the node has given the transfer up, or has replaced the files.
        let queued = it.keeping.iter_mut().find(|it| it.0 == sent.last).map(|it| &mut it.1);
        let file = it.files.get_mut(&sent.last).or(queued).filter(|file| **file >= File::Rotten);
        if let Some(file) = file.filter(|_| !sent.has_stalled) {
            *file = File::Unreadable;
            (it.observed.disk_pauses, it.observed.peers_pause) = (true, true);
            it.observed.failures = 2.min(it.observed.failures + 1);
            it.tell(SnapshotEvent::Unreadable(id(to)));
        }
    }

    fn member(&mut self, at: usize) -> &mut Member {
        Arc::make_mut(&mut self.members[at])
    }
}

impl Member {
    fn end_snapshot(&mut self, succeeds: bool) {
        let (last, file) = self.taking.take().expect("the machine writes a snapshot");
        self.observed.is_asked = false;
        if succeeds {
            self.tell(SnapshotEvent::Taken { last, has_data: file == File::Data });
            return;
        }
        if !self.settings.is_durable {
            self.note_write(last, None);
        }
        if self.a_peer_waits() {
            self.observed.peers_pause |= self.snapshots.transfers() == 0;
            self.observed.failures = 2.min(self.observed.failures + 1);
        }
        self.tell(SnapshotEvent::NotTaken(last));
    }

    fn store(&mut self, succeeds: bool) {
        let (last, file) = self.keeping.remove(0);
        self.note_write(last, succeeds.then_some(file));
        self.report[usize::from(!succeeds)] = last;
        self.tell(SnapshotEvent::Reported { kept: self.report[0], abandoned: self.report[1] });
    }

    fn rewrite(&mut self, is_durable: bool) {
        let (last, file) = self.rewriting.take().expect("the storage rewrites a snapshot");
        self.note_write(last, is_durable.then_some(file));
        self.tell(SnapshotEvent::Rewritten { last, is_durable });
    }

    /// `None` stands for a failure.
    fn note_write(&mut self, last: Index, file: Option<File>) {
        let (base, observed) = (self.base(), &mut self.observed);
        match file {
            None => {
                observed.disk_pauses = true;
                observed.is_hopeless.get_or_insert(false);
            }
            Some(_) if last < base => {}
            Some(file) => {
                (observed.is_lost, observed.disk_pauses, observed.is_hopeless) =
                    (false, false, None);
                self.files.insert(last, file);
            }
        }
    }

    /// Ends the timers that have at most so many election timeouts left.
    fn wait(&mut self, timeouts: u64, asking: &[NodeId]) {
        let timers = self.snapshots.stored.timers().chain(self.snapshots.peers.timers(asking));
        timers.filter(|at| at.0 <= NOW.0 + timeouts * E.0).for_each(|at| *at = NOW);
        (self.observed.disk_pauses, self.observed.peers_pause) = (false, false);
    }

    fn wait_long(&mut self, asking: &[NodeId]) {
        self.wait(64, asking);
        self.observed.is_hopeless = self.observed.is_hopeless.and(Some(true));
        self.observed.requests.retain(|peer, _| asking.contains(peer));
        for sent in self.sending.values_mut() {
            sent.has_stalled |= !sent.moves;
            sent.moves = false;
        }
    }
}
