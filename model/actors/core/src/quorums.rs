//! Sets of servers, and which of them are quorums under the protocol's rules.

use std::sync::Arc;

use quorate_spec::{Configuration, NodeId, Rules};

/// A set of the five servers, with one bit for each.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Group(pub(crate) u8);

/// The servers with these numbers.
pub(crate) const fn group(mut numbers: &[u8]) -> Group {
    let mut bits = 0;
    while let [number, rest @ ..] = numbers {
        bits |= 1 << *number;
        numbers = rest;
    }
    Group(bits)
}

impl Group {
    /// The servers n0 to n4.
    pub(crate) const ALL: Group = Group::first(5);

    pub(crate) const fn first(count: u8) -> Group {
        Group((1 << count) - 1)
    }

    /// The group of these servers, which must be among n0 to n4.
    pub fn of(ids: impl IntoIterator<Item = NodeId>) -> Group {
        Group(ids.into_iter().fold(0, |bits, id| bits | 1 << id.0))
    }

    pub(crate) fn has(self, id: NodeId) -> bool {
        self.0 >> id.0 & 1 == 1
    }

    pub(crate) fn and(self, other: Group) -> Group {
        Group(self.0 & other.0)
    }

    pub(crate) fn with(self, id: NodeId) -> Group {
        Group(self.0 | 1 << id.0)
    }

    pub(crate) fn without(self, other: Group) -> Group {
        Group(self.0 & !other.0)
    }

    /// Whether a majority of this group and a majority of the other can share no server.
    pub(crate) fn has_majority_apart_from(self, other: Group) -> bool {
        let majority = |group: Group| group.0.count_ones() / 2 + 1;
        let servers = (self.0 | other.0).count_ones();
        majority(self) + majority(other) <= servers
    }

    /// The servers, lowest number first.
    pub fn ids(self) -> impl Iterator<Item = NodeId> {
        (0..5).map(NodeId).filter(move |id| self.has(*id))
    }
}

/// A configuration with its quorums. Bit `g` says whether `Group(g)` is a quorum.
#[derive(PartialEq, Eq, Hash)]
pub(crate) struct Quorums {
    pub(crate) members: Configuration,
    election: u32,
    commit: u32,
}

impl Quorums {
    pub(crate) fn new(rules: &impl Rules, members: &Configuration) -> Quorums {
        let mut quorums = Quorums { members: members.clone(), election: 0, commit: 0 };
        for bits in 0..=Group::ALL.0 {
            let has = |id: NodeId| Group(bits).has(id);
            quorums.election |= u32::from(rules.is_election_quorum(members, &has)) << bits;
            quorums.commit |= u32::from(rules.is_commit_quorum(members, &has)) << bits;
        }
        quorums
    }

    /// Asks the rules again if the members have changed.
    pub(crate) fn update(self: &mut Arc<Self>, rules: &impl Rules, members: &Configuration) {
        if *members != self.members {
            *self = Arc::new(Quorums::new(rules, members));
        }
    }

    pub(crate) fn elects(&self, group: Group) -> bool {
        self.election >> group.0 & 1 == 1
    }

    pub(crate) fn commits(&self, group: Group) -> bool {
        self.commit >> group.0 & 1 == 1
    }

    pub(crate) fn differ(&self, other: &Quorums) -> bool {
        self.election != other.election
    }

    /// A group that elects here, while the remaining servers elect or commit under `other`.
    pub(crate) fn split(&self, other: &Quorums) -> Option<Group> {
        // The servers outside `Group(g)` are `Group(31 - g)`.
        let rest = (other.election | other.commit).reverse_bits();
        let both = self.election & rest;
        if both == 0 {
            return None;
        }

        Some(Group(both.trailing_zeros() as u8))
    }
}
