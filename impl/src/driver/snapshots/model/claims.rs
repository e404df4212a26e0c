//! Judges each action of [`Snapshots`](crate::driver::snapshots::Snapshots), and each state in which it rests. The
//! claims read the modelled machine, disk and transport, and no private field of the value.

use std::collections::BTreeMap;

use quorate_spec::role::Progress;
use quorate_spec::{Effects, Index, Input, Kind, NodeId, Term};

use super::member::{File, Member, NOW};
use crate::driver::snapshots::{Lack, SnapshotAction, SnapshotEvent};
use crate::telemetry::obstacle::CommitObstacle;

/// What the claims remember of a node's run.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Observed {
    pub(super) broken: Vec<&'static str>,
    /// The node has started without its state, and has stored no snapshot since.
    pub(super) is_lost: bool,
    pub(super) is_asked: bool,
    /// No time has passed since a snapshot for the disk has failed.
    pub(super) disk_pauses: bool,
    /// The same for a snapshot for a peer.
    pub(super) peers_pause: bool,
    /// While snapshots fail: whether they have done so for long.
    pub(super) is_hopeless: Option<bool>,
    /// How many snapshots for peers have failed, up to 2.
    pub(super) failures: u8,
    /// The requests that the node has accepted, and has not served.
    pub(super) requests: BTreeMap<NodeId, Lack>,
    /// The latest snapshot for each peer, while any transfer counts as running.
    pub(super) sent: BTreeMap<NodeId, Index>,
}

impl Member {
    pub(super) fn require(&mut self, claim: &'static str, holds: bool) {
        if !holds && !self.observed.broken.contains(&claim) {
            self.observed.broken.push(claim);
        }
    }

    pub(super) fn judge_action(
        &mut self,
        action: &SnapshotAction,
        event: SnapshotEvent,
        snapshot: Option<(Index, File)>,
    ) {
        let last = snapshot.map(|it| it.0);
        let had = Some(self.latest().max(self.report[1]));
        match *action {
            SnapshotAction::Step(ref input) => self.judge_input(input, snapshot),
            SnapshotAction::Take { needs_data } => {
                let is_free = !self.observed.is_asked && !self.is_storing();
                self.require("OneAtATime", is_free && self.applied >= self.base().max(Index(1)));
                let has_reason = match needs_data {
                    true => self.a_peer_waits() && !self.observed.peers_pause,
                    false => !self.operators.is_empty() || self.disk_waits(),
                };
                self.require("TakesForAReason", has_reason);
                self.observed.is_asked = true;
            }
            SnapshotAction::SendStored(to) => {
                let lack = self.observed.requests.get(&to);
                self.require("SendsWhatHelps", lack.is_some_and(|it| self.has_stored_for(*it)));
            }
            SnapshotAction::Keep => self.require("OneAtATime", !self.is_storing() && last > had),
            SnapshotAction::Rewrite => {
                let is_free = self.settings.can_rewrite && !self.is_storing();
                self.require("OneAtATime", is_free && last == had);
            }
            SnapshotAction::Restore => {
                let fits =
                    matches!(event, SnapshotEvent::Arrived(it) if self.node.log().contains(it));
                self.require("AppliesCommitted", fits && self.lacks_state);
            }
            SnapshotAction::Answer { last, is_durable } => {
                let file = self.files.get(&last).copied();
                let is_true = match event {
                    _ if is_durable => file.is_some_and(|it| it <= File::Stub),
                    SnapshotEvent::NotTaken(at) => at == last,
                    SnapshotEvent::Rewritten { is_durable, .. } => !is_durable,
                    _ => self.lacks_state || file.is_none() && last <= self.report[1],
                };
                self.require("AnswersTruly", is_true);
            }
        }
    }

    fn judge_input(&mut self, input: &Input, snapshot: Option<(Index, File)>) {
        match *input {
            Input::SnapshotTaken { index } => {
                let is_there = self.files.get(&index).is_some_and(|it| *it <= File::Rotten);
                self.require("CutsAtDurableSnapshot", is_there);
                self.require("KeepsLogForFollowers", self.must_cut() || !self.surely_needs(index));
            }
            Input::SnapshotFailed { peer, .. } => {
                self.require("LetsTransfersRun", self.running(peer).is_none());
            }
            Input::TransferLeadership(to) => {
                let is_fit =
                    self.active().any(|(id, it)| id == to && it.match_index >= self.base());
                let helps = is_fit && !self.observed.requests.contains_key(&to);
                self.require("HandsOverIfItHelps", helps && self.observed.failures > 1);
            }
            Input::SendSnapshot { to, index } => {
                let reaches = |it: &Lack| {
                    it.lost.index <= index && (self.node.is_leader() || index <= it.last)
                };
                let helps = self.observed.requests.get(&to).is_some_and(reaches) || self.lags(to);
                self.require("SendsWhatHelps", helps && snapshot == Some((index, File::Data)));
            }
            _ => {}
        }
    }

    pub(super) fn judge_transfer(&mut self, to: NodeId, last: Index) {
        self.observed.sent.insert(to, last);
        let is_stranger = self.followers().any(|(id, it)| id == to && it.last_contact.is_none());
        self.require("SendsWhatHelps", !is_stranger);
        let lost = self.observed.requests.get(&to).map(|it| it.lost.index);
        self.require("LetsTransfersRun", self.running(to).is_none_or(|sent| Some(sent) < lost));
        self.observed.requests.retain(|id, it| *id != to || last < it.lost.index);
    }

    /// The node has just answered a peer's request. `was_known` if the request is no news to it.
    pub(super) fn judge_answer(&mut self, peer: NodeId, lack: Lack, was_known: bool) {
        let helps = self.snapshots.request_of(peer).is_some();
        let is_sent = self.running(peer) >= Some(lack.lost.index);
        let reaches = self.node.is_leader() || self.applied <= lack.last;
        let can_take = reaches && !self.observed.peers_pause;
        let is_coming = self.snapshots.transfers() > 0 || can_take || self.has_stored_for(lack);
        let can = !self.lacks_state && self.node.log().covers(lack.lost) && is_coming;
        self.require("SendsWhatHelps", if helps { can } else { !is_sent });
        if !helps {
            self.observed.requests.remove(&peer);
        } else if !was_known && !is_sent || self.observed.requests.contains_key(&peer) {
            self.observed.requests.insert(peer, lack);
        }
    }

    pub(super) fn judge_effects(&mut self, effects: &Effects) {
        let acknowledges =
            effects.send.iter().any(|it| it.message.body.kind() == Kind::AppendAccepted);
        let vouches = acknowledges || self.node.campaign().is_some();
        self.require("LostNodeIsSilent", !(self.observed.is_lost && vouches));
        self.require("AppliesCommitted", effects.fatal.is_none());
    }

    pub(super) fn judge_rest(&mut self) {
        self.observed.sent.retain(|_, _| self.snapshots.transfers() > 0);
        let (commit, base, latest) = (self.node.commit_index(), self.base(), self.latest());
        // From entry 2 on, the entries of term 1 were replaced, and term 3 has committed the others.
        let is_sound =
            self.node.log().term_at(commit) > Some(Term(1)) && self.node.current_term() >= Term(3);
        self.require("AppliesCommitted", self.applied <= commit && (commit < Index(2) || is_sound));
        self.require("LostNodeIsSilent", self.snapshots.is_lost() == self.observed.is_lost);
        self.require("OneAtATime", self.snapshots.is_writing() == self.is_storing());

        if latest > base && self.files[&latest] <= File::Rotten {
            self.require("CutsInTime", !self.must_cut() && self.may_need(latest));
        }
        let end = if self.node.is_leader() { self.node.log().last().index } else { commit };
        let can_come = end > base && self.settings.is_on && !self.lacks_state;
        let holds = self.is_full && can_come && self.observed.is_hopeless != Some(true);
        self.require("HoldsLogWhileItHelps", self.snapshots.holds_log() == holds);

        let serves =
            !self.observed.requests.is_empty() || self.sending.values().any(|it| !it.has_stalled);
        let needs_timer = holds || serves || self.knows_damage() || !self.operators.is_empty();
        let may_poll = needs_timer || self.snapshots.peers.timers(&[]).any(|at| *at > NOW);
        self.require("WakesInTime", if self.snapshots.is_busy() { may_poll } else { !needs_timer });
        if self.node.is_leader() {
            self.judge_obstacle(holds && end == commit);
        }
    }

    fn judge_obstacle(&mut self, is_full: bool) {
        let needs = |(id, it): (NodeId, &Progress)| {
            let lags = it.last_contact.is_some() && it.next_index <= self.base();
            self.node.log().configuration().is_voter(id)
                && (lags || self.snapshots.request_of(id).is_some())
        };
        let (is_needed, is_sent) = (self.followers().any(needs), self.snapshots.transfers() > 0);
        let is_true = match self.snapshots.obstacle(&self.node) {
            CommitObstacle::DiskIsFull => is_full,
            _ if is_full => false,
            CommitObstacle::NoAcknowledgements => !is_needed,
            CommitObstacle::VoterNeedsSnapshot => {
                is_needed && (is_sent || !self.observed.peers_pause)
            }
            CommitObstacle::SnapshotFails => is_needed && !is_sent && self.observed.failures > 0,
        };
        self.require("AnswersTruly", is_true);
    }

    pub(super) fn a_peer_waits(&self) -> bool {
        let can_use = |it: &Lack| {
            it.lost.index <= self.applied && (self.node.is_leader() || self.applied <= it.last)
        };
        self.observed.requests.values().any(can_use)
            || self.active().any(|(id, _)| self.lags(id) && self.running(id).is_none())
    }

    /// Whether the stored snapshot replaces this lost one, as far as the node can know.
    fn has_stored_for(&self, lack: Lack) -> bool {
        let base = self.base();
        let reaches = lack.lost.index <= base && (self.node.is_leader() || base <= lack.last);
        reaches && matches!(self.files.get(&base), Some(File::Data | File::Rotten))
    }

    fn disk_waits(&self) -> bool {
        let latest = self.latest();
        let mut ends = self.damaged_log.into_iter().chain(self.needs_room);
        let helps = self.files.get(&latest) > Some(&File::Rotten)
            || ends.any(|end| latest < end && end <= self.applied);
        let is_new = self.settings.can_rewrite || self.applied > latest.max(self.report[1]);
        helps
            && is_new
            && (self.settings.is_on || self.observed.is_lost)
            && !self.observed.disk_pauses
    }

    pub(super) fn is_storing(&self) -> bool {
        !self.keeping.is_empty() || self.rewriting.is_some()
    }

    fn knows_damage(&self) -> bool {
        let mut files = self.files.values().chain(self.keeping.iter().map(|it| &it.1));
        self.damaged_log.is_some() || files.any(|it| *it > File::Rotten)
    }

    fn must_cut(&self) -> bool {
        self.is_long || self.needs_room.is_some() || self.knows_damage()
    }

    /// A transfer may have ended without the leader's knowledge, so the claims leave it some freedom.
    fn surely_needs(&self, index: Index) -> bool {
        self.active().any(|(id, it)| match self.running(id) {
            Some(sent) => it.match_index < sent && sent < index,
            None => self.snapshots.transfers() == 0 && self.catches_up(it, index),
        })
    }

    fn may_need(&self, index: Index) -> bool {
        self.followers().any(|(id, it)| {
            let is_active = it.last_contact == Some(NOW);
            let may_receive = self.snapshots.transfers() > 0 && self.running(id) < Some(index);
            is_active && self.catches_up(it, index)
                || may_receive
                    && it.match_index < index
                    && (is_active || self.moved.contains_key(&id))
        })
    }

    fn catches_up(&self, follower: &Progress, index: Index) -> bool {
        (Index(1)..index).contains(&follower.match_index) && follower.next_index > self.base()
    }

    /// The snapshot that is on its way to the peer, in this term.
    fn running(&self, peer: NodeId) -> Option<Index> {
        let sent = self.sending.get(&peer).filter(|it| !it.has_stalled)?;
        let is_of_use = self.followers().all(|(id, it)| id != peer || it.match_index < sent.last);
        (sent.message.term == self.node.current_term() && is_of_use).then_some(sent.last)
    }

    /// Whether the follower needs a snapshot, and the stored one will not do.
    fn lags(&self, peer: NodeId) -> bool {
        !self.is_sendable()
            && self.active().any(|(id, it)| id == peer && it.next_index <= self.base())
    }

    fn followers(&self) -> impl Iterator<Item = (NodeId, &Progress)> {
        self.node.leadership().into_iter().flat_map(|it| &it.peers).map(|(id, it)| (*id, it))
    }

    fn active(&self) -> impl Iterator<Item = (NodeId, &Progress)> {
        self.followers().filter(|(_, it)| it.last_contact == Some(NOW))
    }
}
