//! Decides to which cluster a node belongs, and which directory belongs to each id. The
//! [`Register`](super::Register) keeps these records on the disk, and `model.rs` checks the rules.
//!
//! 1. A node notes the first directory that it meets under an id. It refuses every other directory under that id.
//! 2. A founder that has met all others *proposes* an id for the cluster: a hash of their directories and of the
//!    first state. By rule 1, it never proposes another one.
//! 3. A founder takes part once all others have proposed the same id, or once a member shows that id. Until then
//!    it neither sends nor takes messages of the protocol, as if all its links were cut.
//! 4. A node that joins takes the id of the first member that it meets. A cluster without an id adopts the first
//!    one in its log.
//! 5. Nodes with different ids refuse each other.
//!
//! Records are durable before another node hears of them. A crash loses only the others' proposals.
//!
//! A founder whose disk was emptied gets no proposal from a founder that has kept its disk. So the same founders
//! begin a second cluster only if all have lost their disks, and that cluster has another id.

mod id;
#[cfg(test)]
mod model;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU16;

use quorate_spec::NodeId;
use xxhash_rust::xxh3::xxh3_64;

pub(crate) use self::id::Belonging;
pub use self::id::FoundingId;
use super::register::DirectoryId;
use crate::runtime::safeguards::Safeguard;

/// What a node knows about another node with this directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DirectoryMatch {
    /// The id was never met.
    No,
    /// The id was met with the same directory.
    Same,
    /// The id was met with another directory.
    Other,
}

/// How the cluster of a new directory begins.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct FoundingPlan {
    /// A node that joins has no founders.
    pub(crate) founders: BTreeSet<NodeId>,
    /// The digest of the first state. `None` if the log begins with entry 1.
    pub(crate) state: Option<u64>,
    /// Whether the cluster begins only on an operator's word.
    pub(crate) needs_init: bool,
}

impl FoundingPlan {
    pub(crate) fn of(founders: impl IntoIterator<Item = NodeId>) -> FoundingPlan {
        FoundingPlan { founders: founders.into_iter().collect(), ..FoundingPlan::default() }
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) enum Stage {
    #[default]
    Joining,
    /// These founders have proposed the same id as this one.
    Founding(BTreeSet<NodeId>),
    Member(Option<FoundingId>),
}

/// A node's cluster, and the directories that the node has met.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct PeerRecords {
    pub(crate) me: NodeId,
    /// A node without a directory, as in tests, has none.
    pub(super) directory: Option<DirectoryId>,
    pub(super) plan: FoundingPlan,
    pub(super) stage: Stage,
    /// The first directory of each id.
    pub(super) met: BTreeMap<NodeId, Option<DirectoryId>>,
    /// Up to release 17, a founder could agree to another one's first state. This one has yet to restore it.
    pub(crate) is_borrowed: bool,
}

/// What changes the records.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum FoundingEvent {
    /// A peer has come with this directory. Another connection may have been first.
    Met(NodeId, Option<DirectoryId>),
    /// The cluster knows a future member with this directory.
    Adopted(NodeId, Option<DirectoryId>),
    /// A peer whose directory this node accepts has shown this.
    Shown(NodeId, Belonging),
    /// An operator wants to found the cluster, so only proposals from now on count.
    InitBegun,
    /// The cluster begins, if all founders have proposed its id.
    Init,
    /// The node's log or its snapshot has this id.
    Logged(FoundingId),
    /// The node's log is empty. The file does not say that.
    HasNoLog,
    /// The founder can show no id to its peers, so its cluster begins without one.
    Unasked,
    /// The machine has restored and committed a peer's snapshot.
    Restored,
}

impl PeerRecords {
    /// The records of a node on an empty directory.
    pub(super) fn fresh(me: NodeId, directory: Option<DirectoryId>, plan: FoundingPlan) -> Self {
        let stage =
            if plan.founders.is_empty() { Stage::Joining } else { Stage::Founding([me].into()) };
        let mut records = PeerRecords { me, directory, plan, stage, ..PeerRecords::default() };
        records.begin_if_agreed(false);
        records
    }

    /// Stands for the records of a directory whose register is damaged.
    pub(crate) fn lost(me: NodeId, directory: Option<DirectoryId>) -> PeerRecords {
        PeerRecords { me, directory, ..PeerRecords::default() }
    }

    /// The records after this event.
    pub(crate) fn step(&self, event: FoundingEvent) -> PeerRecords {
        let mut next = self.clone();
        let has_no_id = matches!(self.stage, Stage::Joining | Stage::Member(None));
        match event {
            FoundingEvent::Met(id, directory) => _ = next.met.entry(id).or_insert(directory),
            FoundingEvent::Adopted(id, directory) => _ = next.met.insert(id, directory),
            FoundingEvent::Shown(peer, shown) => next.see(peer, shown),
            FoundingEvent::InitBegun if self.is_founding() => {
                next.stage = Stage::Founding([self.me].into());
            }
            FoundingEvent::Logged(id) if has_no_id || !Safeguard::KeepsFirstId.is_on() => {
                next.stage = Stage::Member(Some(id))
            }
            FoundingEvent::HasNoLog if has_no_id && self.plan.founders.is_empty() => {
                next.stage = Stage::Joining;
            }
            FoundingEvent::Unasked => next.stage = Stage::Member(None),
            FoundingEvent::Restored => next.is_borrowed = false,
            _ => {}
        }

        next.begin_if_agreed(event == FoundingEvent::Init);
        next
    }

    fn see(&mut self, peer: NodeId, shown: Belonging) {
        let own = self.belonging();
        let is_founder = self.plan.founders.contains(&peer);
        let follows = match (own, shown) {
            (Belonging::Joining, Belonging::Member(_)) => true,
            (Belonging::Proposing(id), Belonging::Member(Some(other))) => {
                id == other && Safeguard::FollowsMembers.is_on()
            }
            // An earlier release has begun the cluster without this founder.
            (Belonging::Proposing(_), Belonging::Member(None)) => is_founder,
            _ => false,
        };

        if follows {
            self.stage = Stage::Member(shown.id());
        } else if let Stage::Founding(agreed) = &mut self.stage
            && is_founder
            && own.id().is_some()
            && (own == shown || !Safeguard::ComparesProposals.is_on())
        {
            agreed.insert(peer);
        }
    }

    fn begin_if_agreed(&mut self, has_word: bool) {
        let may_begin = has_word || !self.plan.needs_init || !Safeguard::WaitsForInit.is_on();
        if let Belonging::Proposing(id) = self.belonging()
            && self.missing().is_empty()
            && may_begin
        {
            self.stage = Stage::Member(Some(id));
        }
    }

    pub(crate) fn belonging(&self) -> Belonging {
        match self.stage {
            Stage::Joining => Belonging::Joining,
            Stage::Founding(_) => self.proposal().map_or(Belonging::Meeting, Belonging::Proposing),
            Stage::Member(id) => Belonging::Member(id),
        }
    }

    /// The id of the cluster in which this node takes part.
    pub(crate) fn founding(&self) -> Option<FoundingId> {
        let Stage::Member(id) = self.stage else { return None };
        id
    }

    /// `None` until this founder has met all others.
    fn proposal(&self) -> Option<FoundingId> {
        let mut numbers = Vec::from_iter(self.plan.state);
        for id in &self.plan.founders {
            let directory = if *id == self.me { self.directory } else { *self.met.get(id)? };
            numbers.extend([id.0, DirectoryId::number(directory)]);
        }
        Some(FoundingId::of_new_cluster(hash(numbers)))
    }

    pub(crate) fn is_founding(&self) -> bool {
        matches!(self.stage, Stage::Founding(_))
    }

    /// The founders for which this one waits: those that it has not met, or else those that have not agreed.
    pub(crate) fn missing(&self) -> BTreeSet<NodeId> {
        let Stage::Founding(agreed) = &self.stage else { return BTreeSet::new() };
        let has_met_all = self.proposal().is_some();
        let others = self.plan.founders.difference(agreed).copied();
        others.filter(|id| has_met_all || !self.met.contains_key(id)).collect()
    }

    /// The directory of this node, and of each node that it has met.
    pub(crate) fn directories(&self) -> BTreeMap<NodeId, DirectoryId> {
        let all = self.met.iter().chain([(&self.me, &self.directory)]);
        all.filter_map(|(id, directory)| Some((*id, (*directory)?))).collect()
    }

    /// Compares the node's directory with the first one.
    pub(crate) fn judge(&self, id: NodeId, directory: Option<DirectoryId>) -> DirectoryMatch {
        match self.met.get(&id) {
            None => DirectoryMatch::No,
            Some(first) if *first == directory => DirectoryMatch::Same,
            Some(_) => DirectoryMatch::Other,
        }
    }

    /// A short hash of the list of founders and of their first state, as `sender` shows it. With it, a founder with
    /// a wrong list or state is refused before the others note its directory, and so can begin again under its id.
    pub(crate) fn fingerprint(&self, sender: NodeId) -> Option<NonZeroU16> {
        if self.plan.founders.is_empty() {
            return None;
        }

        let state = self.plan.state.into_iter().flat_map(|state| [state, sender.0]);
        let numbers = self.plan.founders.iter().map(|id| id.0).chain(state);
        let folded = hash(numbers) % u64::from(u16::MAX) + 1;
        u16::try_from(folded).ok().and_then(NonZeroU16::new)
    }

    /// Whether a node with this fingerprint can belong to the same cluster. A node that joins has none.
    pub(crate) fn fits(&self, id: NodeId, founders: Option<NonZeroU16>) -> bool {
        match (self.fingerprint(id), founders) {
            (Some(ours), Some(theirs)) => ours == theirs,
            (Some(_), None) => !(self.is_founding() && self.plan.founders.contains(&id)),
            (None, _) => true,
        }
    }

    /// Rule 5.
    pub(crate) fn excludes(&self, shown: Belonging) -> bool {
        self.belonging().excludes(shown) && Safeguard::RefusesOtherFoundings.is_on()
    }
}

fn hash(numbers: impl IntoIterator<Item = u64>) -> u64 {
    xxh3_64(&numbers.into_iter().flat_map(u64::to_le_bytes).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn founder(me: NodeId, founders: &[NodeId], state: Option<u64>) -> PeerRecords {
        let plan = FoundingPlan { state, ..FoundingPlan::of(founders.iter().copied()) };
        PeerRecords::fresh(me, DirectoryId::new(me.0), plan)
    }

    #[test]
    fn founders_with_different_lists_do_not_match() {
        let (own, two, three) = (NodeId(1), NodeId(2), NodeId(3));
        let all = founder(own, &[own, two, three], None);
        let pair = founder(own, &[own, two], None);
        assert!(all.fits(two, all.fingerprint(two)));
        assert!(!all.fits(two, pair.fingerprint(two)) && !pair.fits(two, all.fingerprint(two)));
        assert!(PeerRecords::default().fits(two, all.fingerprint(two)));
        assert!(!all.fits(two, None), "node 2 is a founder, but has no list of founders");
        assert!(all.fits(NodeId(4), None), "node 4 is no founder, so it can join");
    }

    #[test]
    fn only_founders_with_the_same_state_match_and_a_node_that_joins_needs_none() {
        let (one, two) = (NodeId(1), NodeId(2));
        let with = |own, state| founder(own, &[one, two], state);
        let accept_each_other = |first, second| {
            let (first, second) = (with(one, first), with(two, second));
            first.fits(two, second.fingerprint(two)) && second.fits(one, first.fingerprint(one))
        };
        assert!(accept_each_other(Some(7), Some(7)) && !accept_each_other(Some(7), None));
        // With one fingerprint of 16 bits, about four of these would pass.
        assert_eq!((8..300_000).find(|other| accept_each_other(Some(7), Some(*other))), None);
        assert!(with(one, Some(7)).fits(NodeId(3), None));
        // Without a state, the fingerprint is the same in all releases.
        let released = xxh3_64(&[1_u64, 2].map(u64::to_le_bytes).concat()) % 65_535 + 1;
        assert_eq!(with(one, None).fingerprint(two).map(|it| u64::from(it.get())), Some(released));
    }
}
