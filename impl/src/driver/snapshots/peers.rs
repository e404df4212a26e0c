//! The part of [`Snapshots`] that serves peers: followers that lag behind the log, and members that have lost their
//! snapshot. Any member helps the latter, because the cluster may have no leader until they are whole.
//!
//! Unless the stored snapshot will do, a peer gets the machine's next one. That waits neither for the storage nor
//! for a commit, because the quorum may need this very peer.

use std::collections::{BTreeMap, BTreeSet};

use quorate_spec::role::{Pace, Progress};
use quorate_spec::{
    Body, Duration, EntryId, Envelope, Index, Input, Instant, Message, Node, NodeId, Rules, Sound,
    Term,
};
use serde::{Deserialize, Serialize};

use super::stored::StoredSnapshots;
use super::{Facts, PATIENCE, Retry, SnapshotAction, Snapshots};
use crate::runtime::safeguards::Safeguard;
use crate::telemetry::obstacle::CommitObstacle;

/// What a node without its snapshot tells its peers.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Lack {
    /// The last entry of the lost snapshot.
    pub(super) lost: EntryId,
    /// The last entry of the node's log.
    pub(super) last: Index,
    /// Differs with each start of the node. What a helper has sent to an earlier one is of no use.
    pub(crate) life: u64,
    /// A term in which the node knew `lost` to be committed. Every node sends one, and the option keeps the
    /// form on the wire.
    pub(crate) term: Option<Term>,
}

/// Each map has at most one entry for each member.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct PeerSnapshots {
    requests: BTreeMap<NodeId, Request>,
    transfers: BTreeMap<NodeId, Transfer>,
    retry: Retry,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Request {
    lack: Lack,
    /// The peer asks again and again. It has lost interest if it is silent until then.
    until: Instant,
    is_served: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Transfer {
    last: Index,
    term: Term,
    /// The transport's counter at the beginning.
    begun: u64,
    /// The transfer is over if the counter is still `moved` at `until`.
    moved: u64,
    until: Instant,
}

impl Snapshots {
    /// Whether the protocol may send the stored snapshot to this follower now.
    pub(crate) fn may_offer(&self, peer: NodeId, node: &Node, introduces: bool) -> bool {
        is_introduced(peer, node, introduces) && self.peers.on_its_way(peer, node).is_none()
    }

    /// The peer's request, if it may expect a snapshot from this node. Otherwise it asks another one.
    pub(crate) fn request_of(&self, peer: NodeId) -> Option<Lack> {
        self.peers.requests.get(&peer).map(|it| it.lack)
    }

    pub(crate) fn transfers(&self) -> usize {
        self.peers.transfers.len()
    }

    /// The followers that have not acknowledged this leader's snapshot yet, with its last entry.
    pub(crate) fn under_way(&self, node: &Node) -> impl Iterator<Item = (NodeId, Index)> {
        let peers = self.peers.transfers.keys();
        peers.filter_map(|peer| Some((*peer, self.peers.on_its_way(*peer, node)?.last)))
    }

    /// Whether a follower that has got a snapshot still works through the log after it. On a slow link, one long
    /// request may keep it silent for more than an election timeout.
    pub(crate) fn still_catches_up(
        &self,
        peer: NodeId,
        node: &Node,
        now: Instant,
        election_timeout: Duration,
    ) -> bool {
        let patience = Duration(election_timeout.0.saturating_mul(PATIENCE));
        let answers = |it: &Progress| it.last_contact.is_some_and(|at| now < at.after(patience));
        progress(peer, node).is_some_and(|it| it.match_index < node.commit_index() && answers(it))
    }

    /// The likeliest reason why this leader commits nothing.
    pub(crate) fn obstacle(&self, node: &Node) -> CommitObstacle {
        let is_whole = |id: NodeId| {
            let has_log = |it: &Progress| it.last_contact.is_none() || !lags(it, node);
            self.request_of(id).is_none() && progress(id, node).is_none_or(has_log)
        };

        if self.holds_log() && node.commit_index() == node.log().last().index {
            CommitObstacle::DiskIsFull
        } else if node.log().configuration().all_voters().all(is_whole) {
            CommitObstacle::NoAcknowledgements
        } else if self.peers.retry.failures > 0 && self.transfers() == 0 {
            CommitObstacle::SnapshotFails
        } else {
            CommitObstacle::VoterNeedsSnapshot
        }
    }
}

impl PeerSnapshots {
    /// Notes the request of a peer that has lost its snapshot, if this node can help. `stored` is the last entry of
    /// this node's intact snapshot.
    pub(super) fn asks(
        &mut self,
        peer: NodeId,
        lack: Lack,
        stored: Option<Index>,
        facts: &Facts,
    ) -> Option<SnapshotAction> {
        let node = facts.node;
        let is_served = match self.requests.remove(&peer) {
            Some(known) => known.is_served && known.lack.life == lack.life,
            None => self.on_its_way(peer, node).is_some_and(|it| it.last >= lack.lost.index),
        };

        let can_take = can_use(peer, lack, facts.applied, facts) && self.retry.is_due(facts);
        let has_stored = stored.is_some_and(|last| replaces(peer, lack, last, facts));
        let can_serve = Sound.may_apply_for_peer(node.log(), lack.lost) && (has_stored || can_take);
        let helps = if is_served { self.transfers.contains_key(&peer) } else { can_serve };
        if !helps {
            return None;
        }
        self.requests.insert(peer, Request { lack, until: facts.in_timeouts(PATIENCE), is_served });

        // The peer's snapshot was committed, which may be news to the protocol.
        if lack.lost.index <= node.commit_index() {
            return None;
        }
        let term = lack.term?;
        let message = Message::new(term, Body::SnapshotLost(lack.lost));
        let news = Input::Receive(Envelope { from: peer, to: node.id(), message });
        Some(SnapshotAction::Step(news))
    }

    /// The peers that wait for a snapshot up to `last`.
    fn waiting(&self, last: Index, facts: &Facts) -> impl Iterator<Item = NodeId> {
        let lost = self
            .requests
            .iter()
            .filter(move |(id, it)| !it.is_served && replaces(**id, it.lack, last, facts));
        let lagging = followers(facts.node)
            .filter(move |(id, it)| self.follower_waits(**id, it, last, facts));

        lost.map(|(id, _)| *id).chain(lagging.map(|(id, _)| *id))
    }

    /// Whether a follower lags behind the log, and only a new snapshot up to `last` can help it.
    fn follower_waits(
        &self,
        peer: NodeId,
        follower: &Progress,
        last: Index,
        facts: &Facts,
    ) -> bool {
        let node = facts.node;
        // A snapshot for a follower that is down would be written again and again.
        if !lags(follower, node) || !has_answered(follower, facts) {
            return false;
        }
        if self.on_its_way(peer, node).is_some() || (facts.is_sendable)() {
            return false;
        }
        Safeguard::RepeatsSnapshots.is_on() || last > node.log().base().index
    }

    pub(super) fn wait(&self, facts: &Facts) -> bool {
        self.waiting(facts.applied, facts).next().is_some()
    }

    pub(super) fn want_snapshot(&self, facts: &Facts) -> bool {
        self.wait(facts) && self.retry.is_due(facts)
    }

    /// Sends a new snapshot up to `index` to the peers that wait for it.
    pub(super) fn send(&mut self, index: Index, facts: &Facts) -> Vec<SnapshotAction> {
        // A leader's snapshot may have overtaken this one.
        if index < facts.node.log().base().index {
            return Vec::new();
        }

        let peers: BTreeSet<NodeId> = self.waiting(index, facts).collect();
        let mut actions = Vec::new();
        for to in peers {
            self.begin(to, index, facts);
            actions.push(SnapshotAction::Step(Input::SendSnapshot { to, index }));
        }
        actions
    }

    /// Begins a transfer to a peer for which the stored snapshot is enough. Returns that peer.
    pub(super) fn send_stored(
        &mut self,
        stored: &StoredSnapshots,
        facts: &Facts,
    ) -> Option<NodeId> {
        let mut unserved = self.requests.iter().filter(|(_, it)| !it.is_served).peekable();
        // Most polls end here, before `intact` asks the storage.
        unserved.peek()?;

        let last = stored.intact(facts)?;
        let (&peer, _) = unserved.find(|(id, it)| replaces(**id, it.lack, last, facts))?;
        self.begin(peer, last, facts);
        Some(peer)
    }

    pub(super) fn begin(&mut self, peer: NodeId, last: Index, facts: &Facts) {
        let moved = (facts.moved)(peer);
        let until = facts.in_timeouts(PATIENCE);
        let term = facts.node.current_term();
        self.transfers.insert(peer, Transfer { last, term, begun: moved, moved, until });
        self.requests.entry(peer).and_modify(|it| it.is_served = last >= it.lack.lost.index);
    }

    pub(super) fn end(&mut self, peer: NodeId) -> Option<Index> {
        self.transfers.remove(&peer).map(|it| it.last)
    }

    /// From the second failure in a row on, a leader hands over if another voter has the data.
    pub(super) fn failed(&mut self, facts: &Facts) -> Option<SnapshotAction> {
        self.retry.fail(facts);
        if self.retry.failures < 2 {
            return None;
        }

        let log = facts.node.log();
        let is_whole_voter =
            |id: &NodeId| log.configuration().is_voter(*id) && !self.requests.contains_key(id);
        let has_data = |it: &Progress| it.match_index >= log.base().index.max(Index(1));
        let heirs = followers(facts.node)
            .filter(|(id, it)| is_whole_voter(id) && has_answered(it, facts) && has_data(it));

        let (heir, _) = heirs.max_by_key(|(_, it)| it.match_index)?;
        Some(SnapshotAction::Step(Input::TransferLeadership(*heir)))
    }

    /// Ends stalled transfers and old requests. Tells the protocol of a transfer that it still waits for.
    pub(super) fn expire(&mut self, facts: &Facts) -> Option<Input> {
        self.requests.retain(|_, request| facts.now < request.until);
        self.end_stalled_transfers(facts);

        followers(facts.node).find_map(|(&peer, follower)| match follower.pace {
            Pace::Snapshot(index) if !self.transfers.contains_key(&peer) => {
                Some(Input::SnapshotFailed { peer, index })
            }
            _ => None,
        })
    }

    fn end_stalled_transfers(&mut self, facts: &Facts) {
        self.transfers.retain(|peer, transfer| {
            if facts.now < transfer.until {
                return true;
            }

            let moved = (facts.moved)(*peer);
            if moved == transfer.moved {
                // The snapshot was readable to the end.
                self.retry.failures = 0;
                return false;
            }

            transfer.moved = moved;
            transfer.until = facts.in_timeouts(PATIENCE);
            true
        });
    }

    /// Whether an active follower needs the entries up to `index`. A large snapshot takes a while to arrive. If the
    /// log were cut meanwhile, the follower would need the next snapshot, and so on for as long as clients write.
    pub(super) fn need_log(&self, index: Index, facts: &Facts) -> bool {
        let is_needed = followers(facts.node)
            .any(|(peer, it)| self.follower_needs_log(*peer, it, index, facts));
        is_needed && !(facts.is_long)()
    }

    fn follower_needs_log(
        &self,
        peer: NodeId,
        follower: &Progress,
        index: Index,
        facts: &Facts,
    ) -> bool {
        let answers = has_answered(follower, facts);
        if let Some(sent) = self.on_its_way(peer, facts.node) {
            return sent.last < index && (answers || (facts.moved)(peer) > sent.begun);
        }

        let reads_log =
            (Index(1)..index).contains(&follower.match_index) && !lags(follower, facts.node);
        reads_log && (answers || (facts.catches_up)(peer))
    }

    /// The snapshot that this leader has sent in its term, unless the follower has acknowledged it.
    fn on_its_way(&self, peer: NodeId, node: &Node) -> Option<&Transfer> {
        let sent = self.transfers.get(&peer).filter(|it| it.term == node.current_term())?;
        let is_acknowledged = progress(peer, node)?.match_index >= sent.last;
        if is_acknowledged { None } else { Some(sent) }
    }

    pub(super) fn is_busy(&self) -> bool {
        !self.requests.is_empty() || !self.transfers.is_empty()
    }

    /// Leaves out the requests of the peers that keep asking.
    #[cfg(test)]
    pub(super) fn timers(&mut self, asking: &[NodeId]) -> impl Iterator<Item = &mut Instant> {
        let requests =
            self.requests.iter_mut().filter(|it| !asking.contains(it.0)).map(|it| &mut it.1.until);
        let transfers = self.transfers.values_mut().map(|it| &mut it.until);
        requests.chain(transfers).chain(&mut self.retry.paused_until)
    }
}

/// Whether a snapshot up to `last` replaces the peer's lost one.
fn replaces(peer: NodeId, lack: Lack, last: Index, facts: &Facts) -> bool {
    lack.lost.index <= last && can_use(peer, lack, last, facts)
}

/// Only a leader's snapshot may end after the peer's log (rule S15).
fn can_use(peer: NodeId, lack: Lack, last: Index, facts: &Facts) -> bool {
    if facts.node.is_leader() {
        is_introduced(peer, facts.node, facts.settings.introduces)
    } else {
        last <= lack.last
    }
}

/// A snapshot has a connection of its own, and must not overtake this leader's introduction.
fn is_introduced(peer: NodeId, node: &Node, introduces: bool) -> bool {
    let waits = introduces && Safeguard::IntroducesBeforeSnapshots.is_on();
    progress(peer, node).is_some_and(|it| it.last_contact.is_some() || !waits)
}

fn followers(node: &Node) -> impl Iterator<Item = (&NodeId, &Progress)> {
    node.leadership().into_iter().flat_map(|it| &it.peers)
}

fn progress(peer: NodeId, node: &Node) -> Option<&Progress> {
    node.leadership()?.peers.get(&peer)
}

fn lags(follower: &Progress, node: &Node) -> bool {
    follower.next_index <= node.log().base().index
}

fn has_answered(follower: &Progress, facts: &Facts) -> bool {
    follower.last_contact.is_some_and(|at| facts.now < at.after(facts.settings.election_timeout))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_keeps_its_bytes() -> Result<(), Box<dyn std::error::Error>> {
        let (lost, last, life) = (EntryId { term: Term(2), index: Index(3) }, Index(4), 5_u64);
        let lack = Lack { lost, last, life, term: Some(Term(6)) };
        assert_eq!(postcard::to_vec(&lack)?, [2, 3, 4, 5, 1, 6]);
        assert_eq!(postcard::from_bytes(&[2, 3, 4, 5, 1, 6]), Ok(lack));
        Ok(())
    }
}
