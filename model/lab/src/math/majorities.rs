//! Checks QuorumIntersection by enumeration. It covers every pair of majorities of one to seven
//! voters, and every pair of configurations that can be in force together while the members change.

use std::fmt::Write;
use std::ops::RangeInclusive;

use quorate_spec::{Configuration, NodeId, Rules};

/// The numbers of voters to enumerate.
pub const VOTERS: RangeInclusive<u64> = 1..=7;

/// The result for one number of voters.
pub struct Enumerated {
    /// The number of voters.
    pub voters: u64,
    /// The number of sets of voters that are quorums.
    pub quorums: usize,
    /// The number of pairs of quorums without a common voter. It is zero if the rule is sound.
    pub disjoint: usize,
}

/// Enumerates all pairs of quorums of `voters` voters.
#[must_use]
pub fn enumerate(rules: &impl Rules, voters: u64) -> Enumerated {
    let configuration = Configuration::of((0..voters).map(NodeId));
    let quorums: Vec<u64> =
        (0..1 << voters).filter(|set| is_quorum(rules, &configuration, *set)).collect();
    let pairs = quorums.iter().flat_map(|a| quorums.iter().map(move |b| (a, b)));
    let disjoint = pairs.filter(|(a, b)| *a & *b == 0).count();
    Enumerated { voters, quorums: quorums.len(), disjoint }
}

/// Whether the servers whose bits are in `set` are a quorum.
fn is_quorum(rules: &impl Rules, configuration: &Configuration, set: u64) -> bool {
    rules.is_quorum(configuration, &|id: NodeId| set & (1 << id.0) != 0)
}

/// The number of servers from which the pairs of configurations are built.
pub const SERVERS: u32 = 6;

/// The result for one kind of pair of configurations.
pub struct ConfigurationPairs {
    /// The kind of pair.
    pub name: &'static str,
    /// The number of pairs.
    pub pairs: usize,
    /// The number of pairs with disjoint quorums: a quorum of one configuration shares no server
    /// with a quorum of the other.
    pub disjoint: usize,
}

impl ConfigurationPairs {
    fn named(name: &'static str) -> ConfigurationPairs {
        ConfigurationPairs { name, pairs: 0, disjoint: 0 }
    }

    fn count(&mut self, one: Quorums, other: Quorums) {
        self.pairs += 1;
        // Two configurations have disjoint quorums if a set is a quorum of one, and its complement is a
        // quorum of the other. Reversing the bits complements the sets.
        if one & other.reverse_bits() != 0 {
            self.disjoint += 1;
        }
    }
}

/// The quorums of a configuration. Bit `s` is set if the servers in the set `s` are a quorum. Each
/// set of six servers is a number below 64.
type Quorums = u64;

/// Every pair of configurations that can be in force together during one change (§4.3). The last
/// pair is the one that joint consensus exists to avoid.
#[must_use]
pub fn pairs(rules: &impl Rules) -> Vec<ConfigurationPairs> {
    let sets: Vec<u64> = (1..1 << SERVERS).collect();
    let simple: Vec<Quorums> = sets.iter().map(|voters| quorums(rules, 0, *voters)).collect();

    let mut same = ConfigurationPairs::named("C with C");
    let mut entering = ConfigurationPairs::named("C_old with joint");
    let mut competing = ConfigurationPairs::named("joint with joint of one C_old");
    let mut leaving = ConfigurationPairs::named("joint with C_new");
    let mut direct = ConfigurationPairs::named("C_old with C_new");

    for (&old_voters, &old) in sets.iter().zip(&simple) {
        same.count(old, old);

        let joints: Vec<Quorums> =
            sets.iter().map(|voters| quorums(rules, old_voters, *voters)).collect();
        for (&joint, &new) in joints.iter().zip(&simple) {
            entering.count(old, joint);
            for &other in &joints {
                competing.count(joint, other);
            }
            leaving.count(joint, new);
            direct.count(old, new);
        }
    }
    vec![same, entering, competing, leaving, direct]
}

/// The quorums of the configuration with these sets of voters. It is joint unless `outgoing` is empty.
fn quorums(rules: &impl Rules, outgoing: u64, voters: u64) -> Quorums {
    let configuration =
        Configuration { outgoing: ids(outgoing).collect(), ..Configuration::of(ids(voters)) };
    let quorums = (0..1 << SERVERS).filter(|set| is_quorum(rules, &configuration, *set));
    quorums.fold(0, |all, set| all | 1 << set)
}

fn ids(set: u64) -> impl Iterator<Item = NodeId> {
    (0..u64::from(SERVERS)).filter(move |id| set & (1 << id) != 0).map(NodeId)
}

/// The results in sentences, and whether all pairs intersect that must.
#[must_use]
pub fn summary(rules: &impl Rules) -> (String, bool) {
    let found: Vec<Enumerated> = VOTERS.map(|voters| enumerate(rules, voters)).collect();
    let majorities: usize = found.iter().map(|one| one.quorums * one.quorums).sum();
    let disjoint: usize = found.iter().map(|one| one.disjoint).sum();
    let least = VOTERS.start();
    let most = VOTERS.end();
    let mut text = format!(
        "QuorumIntersection by enumeration: {majorities} pairs of majorities of {least} to {most} \
         voters, {disjoint} disjoint\n  pairs of configurations of {SERVERS} servers:"
    );

    let pairs = pairs(rules);
    for ConfigurationPairs { name, pairs, disjoint } in &pairs {
        let _ = write!(text, "\n    {name}: {pairs}, {disjoint} with disjoint quorums");
    }
    text.push_str(", which is why no change goes straight from one to the other");

    let intersect =
        pairs.split_last().is_some_and(|(_, safe)| safe.iter().all(|p| p.disjoint == 0));
    (text, disjoint == 0 && intersect)
}
