//! The catalogue of patterns of cut links, with the expected verdicts.

use super::history::{Histories, PastEvent, ServerSet};
use crate::slices::BASE;
use crate::state_space::slice::{Cuts, Cutting, NetworkModel, Protections, Slice};

/// A pattern of permanently cut links.
#[derive(Clone, Copy, Debug)]
pub struct Pattern {
    /// The pattern's name on the command line.
    pub name: &'static str,
    /// The cut links, in one sentence.
    pub about: &'static str,
    /// The number of servers; all are voters.
    pub servers: usize,
    /// The cut links, as pairs of sender and receiver.
    pub cuts: Cuts,
    /// The events that may have happened before the links were cut.
    pub histories: Histories,
    /// The servers that may lead when the links are cut. There may also be no leader.
    pub led_by: &'static [u64],
    /// The expected verdict for each combination in [`COMBINATIONS`], in that order.
    pub declared: [PatternVerdict; 8],
}

/// The expected verdict for one combination.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PatternVerdict {
    /// Whether the cluster stays live.
    pub live: bool,
    /// Whether the cluster stays stable.
    pub stable: bool,
}

/// The combinations of election protections, in the order of the table's columns.
pub const COMBINATIONS: [Protections; 8] = {
    const fn of(pre_vote: bool, stickiness: bool, check_quorum: bool) -> Protections {
        Protections { pre_vote, stickiness, check_quorum }
    }
    [
        of(false, false, false),
        of(true, false, false),
        of(false, true, false),
        of(false, false, true),
        of(true, true, false),
        of(true, false, true),
        of(false, true, true),
        of(true, true, true),
    ]
};

impl Pattern {
    /// The slice whose model runs the servers of this pattern.
    #[must_use]
    pub fn slice(&self, election: Protections) -> Slice {
        Slice {
            name: self.name,
            about: self.about,
            servers: self.servers,
            max_term: u64::MAX,
            pending: 0,
            network: NetworkModel::Pull { parked: 0 },
            cuts: self.cuts,
            cutting: Cutting::Always,
            election,
            symmetric: false,
            reduced: false,
            forgets: false,
            ..BASE
        }
    }
}

// The positions in `COMBINATIONS`, named as the table's columns: P is pre-vote, S is the promise
// (stickiness), and Q is check-quorum.
const NONE: usize = 0;
const P: usize = 1;
const S: usize = 2;
const Q: usize = 3;
const PS: usize = 4;

/// Live and stable with every combination.
const LIVE_AND_STABLE: [PatternVerdict; 8] = [PatternVerdict { live: true, stable: true }; 8];

/// Live and stable, except for these combinations, by their positions in [`COMBINATIONS`].
const fn except(not_live: &[usize], not_stable: &[usize]) -> [PatternVerdict; 8] {
    let mut all = LIVE_AND_STABLE;
    let mut i = 0;
    while i < not_live.len() {
        all[not_live[i]].live = false;
        i += 1;
    }
    i = 0;
    while i < not_stable.len() {
        all[not_stable[i]].stable = false;
        i += 1;
    }
    all
}

/// A server that keeps timing out deposes every leader, unless pre-vote or the promise prevents it.
/// That happens with naive elections, with and without check-quorum (bug B1).
const DISTURBED: [PatternVerdict; 8] = except(&[], &[NONE, Q]);

/// Without check-quorum, a leader without a quorum can keep the other servers from electing a new
/// one (bug B1).
const WITHOUT_CHECK_QUORUM: [usize; 4] = [NONE, P, S, PS];

/// No leader can be elected under any combination.
const NOT_LIVE: [PatternVerdict; 8] = [PatternVerdict { live: false, stable: true }; 8];

/// All patterns, in the order of the table.
pub const PATTERNS: &[Pattern] = &[
    Pattern {
        name: "n-deaf",
        about: "n2 hears nobody, and everyone hears n2",
        servers: 3,
        cuts: &[(0, 2), (1, 2)],
        histories: Histories::TwoCampaigns,
        led_by: &[0, 1],
        declared: DISTURBED,
    },
    Pattern {
        name: "deaf-leader",
        about: "n2 hears nobody, everyone hears n2, and n2 may lead",
        servers: 3,
        cuts: &[(0, 2), (1, 2)],
        histories: Histories::TwoCampaigns,
        led_by: &[2],
        declared: except(&WITHOUT_CHECK_QUORUM, &[NONE, Q]),
    },
    Pattern {
        name: "n-mute",
        about: "nobody hears n2, and n2 hears everyone",
        servers: 3,
        cuts: &[(2, 0), (2, 1)],
        histories: Histories::TwoCampaigns,
        led_by: &[0, 1, 2],
        declared: LIVE_AND_STABLE,
    },
    Pattern {
        name: "deaf-to-leader",
        about: "n2 does not hear n0, which may lead",
        servers: 3,
        cuts: &[(0, 2)],
        histories: Histories::TwoCampaigns,
        led_by: &[0],
        declared: DISTURBED,
    },
    Pattern {
        name: "leader-deaf-to-n",
        about: "n0, which may lead, does not hear n2",
        servers: 3,
        cuts: &[(2, 0)],
        histories: Histories::TwoCampaigns,
        led_by: &[0],
        declared: DISTURBED,
    },
    Pattern {
        name: "one-link",
        about: "n0 and n2 do not hear each other, and n1 hears both (Cloudflare 2020-11-02; a chain of three)",
        servers: 3,
        cuts: &[(0, 2), (2, 0)],
        histories: Histories::TwoCampaigns,
        led_by: &[0, 1, 2],
        declared: DISTURBED,
    },
    Pattern {
        name: "one-lost",
        about: "n2 is cut off",
        servers: 3,
        cuts: &[(0, 2), (1, 2), (2, 0), (2, 1)],
        histories: Histories::TwoCampaigns,
        led_by: &[0, 1, 2],
        declared: LIVE_AND_STABLE,
    },
    Pattern {
        name: "quorum-loss",
        about: "five servers, all linked to n0 alone, and n1 leads (Omni-Paxos, EuroSys 2023: quorum loss)",
        servers: 5,
        cuts: HUB,
        histories: Histories::OneCampaign(&[1]),
        led_by: &[1],
        declared: except(&[P, S, PS], &[]),
    },
    Pattern {
        name: "constrained-election",
        about: "five servers, of which the leader n1 is cut off and the others are linked to n0 alone, which lacks an entry: known not to be live in Raft (Omni-Paxos: constrained election)",
        servers: 5,
        cuts: CONSTRAINED,
        histories: Histories::Given(&[PastEvent::Campaign {
            candidate: 1,
            voters: ServerSet::of(&[0, 2, 3, 4]),
            heard: ServerSet::of(&[2, 3, 4]),
        }]),
        led_by: &[1],
        declared: NOT_LIVE,
    },
    Pattern {
        name: "chained",
        about: "five servers in a chain, n0 to n4 (Omni-Paxos: chained)",
        servers: 5,
        cuts: CHAIN,
        histories: Histories::OneCampaign(&[0, 1, 2, 3, 4]),
        led_by: &[0, 1, 2, 3, 4],
        declared: except(&[P, S, PS], &[NONE, Q]),
    },
    Pattern {
        name: "chained-constrained",
        about: "five servers in a chain, and n0 restarted with an entry that nobody else has: not live, because each server that reaches a quorum lacks an entry of a neighbour",
        servers: 5,
        cuts: CHAIN,
        histories: Histories::Given(LONE_ENTRY),
        led_by: &[4],
        declared: NOT_LIVE,
    },
];

/// n4 leads, and reaches n0 and n1. Then n2 and n3 elect n0, which reaches no server.
const LONE_ENTRY: &[PastEvent] = &[
    PastEvent::Campaign {
        candidate: 4,
        voters: ServerSet::of(&[0, 1, 2, 3]),
        heard: ServerSet::of(&[0, 1]),
    },
    PastEvent::Campaign { candidate: 0, voters: ServerSet::of(&[2, 3]), heard: ServerSet::of(&[]) },
    PastEvent::Restart(0),
];

/// All links except those of n0.
const HUB: Cuts = &[
    (1, 2),
    (1, 3),
    (1, 4),
    (2, 1),
    (2, 3),
    (2, 4),
    (3, 1),
    (3, 2),
    (3, 4),
    (4, 1),
    (4, 2),
    (4, 3),
];

/// All links except those between n0 and n2, n3 and n4.
const CONSTRAINED: Cuts = &[
    (0, 1),
    (1, 0),
    (1, 2),
    (1, 3),
    (1, 4),
    (2, 1),
    (2, 3),
    (2, 4),
    (3, 1),
    (3, 2),
    (3, 4),
    (4, 1),
    (4, 2),
    (4, 3),
];

/// All links except those between neighbours.
const CHAIN: Cuts = &[
    (0, 2),
    (0, 3),
    (0, 4),
    (1, 3),
    (1, 4),
    (2, 0),
    (2, 4),
    (3, 0),
    (3, 1),
    (4, 0),
    (4, 1),
    (4, 2),
];
