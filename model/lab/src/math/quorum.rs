//! Counts the dangerous splits of a network, in which both sides have a quorum.

use quorate_spec::{Configuration, NodeId, Rules, Sound};
use serde::Serialize;

use super::binomial::choose;

/// The maximum number of servers whose splits are enumerated.
pub const MOST: u64 = 12;

/// A set of servers: bit `i` represents server `i`.
pub type Side = u64;

/// All ways in which a network can split `servers` into two non-empty sides. Swapping the sides
/// counts as another split, so there are `2^N - 2`: each server lands on either side, like a tossed
/// coin.
pub fn splits(servers: u64) -> impl Iterator<Item = (Side, Side)> {
    let all = (1 << servers) - 1;
    (1..all).map(move |side| (side, all & !side))
}

/// The splits in which one side satisfies one rule, and the other side satisfies the other rule.
#[must_use]
pub fn dangerous(
    servers: u64,
    one: impl Fn(Side) -> bool,
    other: impl Fn(Side) -> bool,
) -> Vec<(Side, Side)> {
    let both = |(a, b): &(Side, Side)| (one(*a) && other(*b)) || (other(*a) && one(*b));
    splits(servers).filter(both).collect()
}

/// Whether a set is a quorum, if any `quorum` servers are one.
pub fn counts(quorum: u64) -> impl Fn(Side) -> bool + Copy {
    move |side| u64::from(side.count_ones()) >= quorum
}

/// Whether a set is a quorum by the protocol's own rule.
pub fn decides(configuration: &Configuration) -> impl Fn(Side) -> bool {
    move |side| Sound.is_quorum(configuration, &|id: NodeId| side & (1 << id.0) != 0)
}

/// A configuration of the first `servers` servers.
#[must_use]
pub fn simple(servers: u64) -> Configuration {
    Configuration::of((0..servers).map(NodeId))
}

/// The size of a majority, by the protocol's own rule.
#[must_use]
pub fn majority(servers: u64) -> u64 {
    let configuration = simple(servers);
    let is_quorum = decides(&configuration);
    let first = |size: &u64| is_quorum((1 << size) - 1);
    (1..=servers).find(first).expect("all servers together are a quorum")
}

/// The number of splits of a cluster, and of the dangerous ones among them.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Splits {
    /// The number of servers.
    pub servers: u64,
    /// The size of a quorum.
    pub quorum: u64,
    /// Whether this is the protocol's own quorum, and not a misconfigured one.
    pub majority: bool,
    /// The number of splits.
    pub splits: usize,
    /// The number of splits in which both sides have a quorum, and can elect a leader.
    pub dangerous: usize,
    /// The probability of a dangerous split, if all splits are equally likely. `None` if no split
    /// is possible.
    pub probability: Option<f64>,
}

impl Splits {
    /// Counts the splits of `servers` servers, of which any `quorum` are a quorum.
    #[must_use]
    pub fn of(servers: u64, quorum: u64) -> Splits {
        let found = Splits::ways(servers, quorum).len();
        let splits = splits(servers).count();
        Splits {
            servers,
            quorum,
            majority: quorum == majority(servers),
            splits,
            dangerous: found,
            probability: if splits > 0 { Some(found as f64 / splits as f64) } else { None },
        }
    }

    /// The dangerous splits. For a majority, this uses the protocol's own rule. Other quorums are
    /// simply counted, because the protocol has no rule for them.
    #[must_use]
    pub fn ways(servers: u64, quorum: u64) -> Vec<(Side, Side)> {
        if quorum == majority(servers) {
            let configuration = simple(servers);
            let rule = decides(&configuration);
            return dangerous(servers, &rule, &rule);
        }
        dangerous(servers, counts(quorum), counts(quorum))
    }
}

/// The number of dangerous splits by a formula. One side has `k` servers, and both `k` and the
/// remaining number must be at least a quorum.
#[must_use]
pub fn formula(servers: u64, quorum: u64) -> u64 {
    (quorum..=servers.saturating_sub(quorum)).map(|k| choose(servers, k)).sum()
}

/// The splits of a cluster during a change of the voters, in which an old and a new majority are
/// disjoint.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct VoterChange {
    /// The number of old voters, which are the first servers.
    pub old: u64,
    /// The number of new voters, which are the first servers.
    pub new: u64,
    /// The number of splits of all servers.
    pub splits: usize,
    /// The number of dangerous splits if some servers use the old majority while others already use
    /// the new one.
    pub without_joint: usize,
    /// The number of dangerous splits with joint consensus, in which some servers need both
    /// majorities (thesis §4.3).
    pub with_joint: usize,
}

impl VoterChange {
    /// The change from the first `old` servers to the first `new` servers.
    #[must_use]
    pub fn of(old: u64, new: u64) -> VoterChange {
        let servers = old.max(new);
        let before = simple(old);
        let after = simple(new);
        let joint = Configuration { outgoing: before.voters.clone(), ..after.clone() };

        let before = decides(&before);
        let after = decides(&after);
        let joint = decides(&joint);
        let crossing = [
            dangerous(servers, &before, &joint),
            dangerous(servers, &joint, &joint),
            dangerous(servers, &joint, &after),
        ];

        VoterChange {
            old,
            new,
            splits: splits(servers).count(),
            without_joint: dangerous(servers, &before, &after).len(),
            with_joint: crossing.iter().map(Vec::len).sum(),
        }
    }
}
