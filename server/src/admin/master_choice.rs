//! Decides which node the Sentinels name as the master.
//!
//! Every node takes writes, so the choice needs no consensus, and a wrong one loses nothing. But each change
//! can make clients send a write twice. So the master stays while it serves, whoever leads. Then one successor
//! names itself in a higher epoch, and each node adopts the highest naming that it hears of.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// A node's claim to be the master. The higher one wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Debug)]
pub(super) struct Naming {
    pub(super) epoch: u64,
    pub(super) node: u64,
}

/// What a node knows of a member, or of itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fitness {
    /// Its first answer may still come.
    Unheard,
    Serves,
    /// It has not served or answered for a while, or its process is gone.
    Failed,
    /// It has said that it stops, or that it runs no Sentinel.
    Declines,
}

#[derive(Clone, Copy)]
pub(super) enum ChoiceEvent<'a> {
    /// A peer has answered with its naming.
    Heard(Option<Naming>),
    /// The node has asked all peers, and passed their namings as `Heard`.
    Surveyed { leader: u64, nodes: &'a BTreeMap<u64, Fitness> },
}

/// One node's choice. A restart forgets it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct MasterChoice {
    me: u64,
    naming: Option<Naming>,
}

impl MasterChoice {
    pub(super) fn new(me: u64) -> MasterChoice {
        MasterChoice { me, naming: None }
    }

    pub(super) fn naming(self) -> Option<Naming> {
        self.naming
    }

    #[must_use]
    pub(super) fn step(self, event: ChoiceEvent<'_>) -> MasterChoice {
        let naming = match event {
            ChoiceEvent::Heard(other) => self.naming.max(other),
            ChoiceEvent::Surveyed { leader, nodes } if self.takes_over(leader, nodes) => {
                let epoch = self.naming.map_or(1, |it| it.epoch.saturating_add(1));
                Some(Naming { epoch, node: self.me })
            }
            ChoiceEvent::Surveyed { .. } => self.naming,
        };
        MasterChoice { naming, ..self }
    }

    fn takes_over(self, leader: u64, nodes: &BTreeMap<u64, Fitness>) -> bool {
        let serves = |id: &u64| nodes.get(id) == Some(&Fitness::Serves);
        // A silent leader is not passed over: this node may be the one that is cut off.
        let successor = match nodes.get(&leader) {
            Some(Fitness::Declines) => nodes.keys().copied().find(serves),
            _ => Some(leader).filter(serves),
        };

        let has_master = self.naming.is_some_and(|it| serves(&it.node));
        let has_heard_all = nodes.values().all(|it| *it != Fitness::Unheard);
        !has_master && has_heard_all && successor == Some(self.me)
    }
}

/// The nodes whose process more than half of the voters find gone. `findings` has an item for each voter, which is
/// `None` if that voter does not answer.
///
/// One voter's finding may come from a firewall. A node that finds a process gone has also found its port for clients vacant.
pub(super) fn gone_for_a_majority(findings: &[Option<&[u64]>]) -> BTreeSet<u64> {
    let answers = || findings.iter().flatten();
    let has_majority =
        |id: &u64| 2 * answers().filter(|it| it.contains(id)).count() > findings.len();
    answers().flat_map(|it| it.iter().copied()).filter(has_majority).collect()
}

/// Searches all states of three nodes, up to epoch 4. Any node may lead at any step.
#[cfg(test)]
mod model {
    use super::*;

    /// `None` is a node that declines.
    type Choices = [Option<MasterChoice>; 3];

    /// A node asks all others. `missed` is what it believes of the nodes in the bits of `unreached`.
    fn survey(
        mut all: Choices,
        me: usize,
        leader: usize,
        unreached: u8,
        missed: Fitness,
    ) -> Choices {
        let Some(mut own) = all[me] else { return all };
        let mut nodes = BTreeMap::new();
        for (id, other) in all.iter().enumerate() {
            let fitness = match other {
                _ if id != me && unreached >> id & 1 == 1 => missed,
                None => Fitness::Declines,
                Some(other) => {
                    own = own.step(ChoiceEvent::Heard(other.naming));
                    Fitness::Serves
                }
            };
            nodes.insert(id as u64, fitness);
        }
        all[me] = Some(own.step(ChoiceEvent::Surveyed { leader: leader as u64, nodes: &nodes }));
        all
    }

    fn highest(all: &Choices) -> Option<Naming> {
        all.iter().flatten().filter_map(|it| it.naming).max()
    }

    fn serving_master(all: &Choices) -> Option<Naming> {
        highest(all).filter(|it| all[it.node as usize].is_some())
    }

    /// Also checks that only a leader with a broken link replaces a master that serves.
    fn successors(all: Choices, leader: usize) -> Vec<Choices> {
        let mut next = Vec::new();
        for me in 0..3 {
            let mut toggled = all;
            toggled[me] = all[me].xor(Some(MasterChoice::new(me as u64)));
            next.push(toggled);
            for unreached in 0..8 {
                let [slow, cut] = [Fitness::Unheard, Fitness::Failed]
                    .map(|it| survey(all, me, leader, unreached, it));
                if let Some(master) = serving_master(&all) {
                    let may_judge = me == leader || all[leader].is_none();
                    assert_eq!(highest(&slow), Some(master), "{all:?}");
                    assert!(may_judge || highest(&cut) == Some(master), "{all:?}");
                }
                next.extend([slow, cut]);
            }
        }
        next
    }

    #[test]
    fn a_node_is_gone_only_for_a_majority_of_the_voters() {
        let (finds, lacks) = (Some(&[7][..]), Some(&[][..]));
        for (findings, is_gone) in [
            (&[finds, finds, None][..], true),
            (&[finds, finds, finds, lacks, None], true),
            (&[finds, lacks, None], false),
            (&[finds, None, None], false),
            (&[finds, finds, lacks, None], false),
            (&[Some(&[7, 7]), lacks, lacks], false),
        ] {
            assert_eq!(gone_for_a_majority(findings).contains(&7), is_gone, "{findings:?}");
        }
    }

    #[test]
    fn a_master_that_serves_stays_and_two_rounds_bring_agreement() {
        let (mut seen, mut open) = (BTreeSet::new(), vec![[None; 3]]);
        while let Some(all) = open.pop() {
            if highest(&all).is_some_and(|it| it.epoch > 4) || !seen.insert(all) {
                continue;
            }
            for leader in 0..3 {
                open.extend(successors(all, leader));
                let end =
                    (0..6).fold(all, |all, turn| survey(all, turn % 3, leader, 0, Fitness::Failed));
                let agrees =
                    |it: &MasterChoice| it.naming.is_some() && it.naming == serving_master(&end);
                assert!(end.iter().flatten().all(agrees), "{all:?} ends as {end:?}");
            }
        }
        assert!(seen.len() > 1_000, "{} states", seen.len());
    }
}
