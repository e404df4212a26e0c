//! The clusters in which the one server is checked. The server is always n0.

use std::fmt;

use quorate_spec::small::Set;
use quorate_spec::{Configuration, NodeId, Target};
use quorate_testbed::draws::Draws;

/// The server under check.
pub(super) const ME: NodeId = NodeId(0);

/// The most voters of a cluster.
const MOST_VOTERS: u64 = 7;

/// A family of clusters.
#[derive(Clone, Copy, Debug)]
pub(super) enum Clusters {
    /// Each number of voters in this range.
    Voters(u64, u64),
    /// The same, with a learner and a server that is no member.
    WithOthers(u64, u64),
    /// Every joint configuration of up to this many servers, with n0 in either half or in both.
    Joint(u64),
    /// Every change of voters among up to this many servers. The leader has just begun it.
    Changing(u64),
    /// So many voters among so many servers. An operator may ask for any members among them.
    AnyChange { voters: u64, servers: u64 },
    /// Two voters. n0 joins as a learner or voter, and may leave again.
    Joining,
    /// A voter and as many learners as a node accepts. Another server may replace the voter.
    Largest,
    /// Any members, and any changes.
    Random,
}

/// A cluster as the server knows it.
#[derive(Clone, Debug)]
pub(super) struct Membership {
    /// The first configuration.
    pub(super) first: Configuration,
    /// The servers are n0 up to this number.
    pub(super) servers: u64,
    /// The members that an operator may ask for.
    pub(super) requests: Vec<Target>,
}

impl Clusters {
    /// The clusters of an exhaustive search, the small ones first.
    pub(super) fn all(self) -> Vec<Membership> {
        let fixed = |first, servers| Membership { first, servers, requests: Vec::new() };
        match self {
            Clusters::Voters(fewest, most) => {
                (fewest..=most).map(|n| fixed(Configuration::of(ids(0, n)), n.max(2))).collect()
            }
            Clusters::WithOthers(fewest, most) => (fewest..=most)
                .map(|n| {
                    let learners = ids(n, n + 1).collect();
                    fixed(Configuration { learners, ..Configuration::of(ids(0, n)) }, n + 2)
                })
                .collect(),
            Clusters::Joint(most) => {
                (2..=most).flat_map(|n| joint(n).map(move |first| fixed(first, n))).collect()
            }
            Clusters::Changing(most) => {
                let all = Clusters::Joint(most).all().into_iter();
                all.filter(|it| it.first.outgoing.contains(&ME)).map(before_change).collect()
            }
            Clusters::AnyChange { voters, servers } => {
                let requests =
                    (0..3_u64.pow(servers as u32)).map(|at| numbered_target(at, servers));
                let first = Configuration::of(ids(0, voters));
                vec![Membership { first, servers, requests: requests.collect() }]
            }
            Clusters::Joining => {
                let old: Set<NodeId> = ids(1, 3).collect();
                let requests = vec![
                    Target { voters: old.clone(), learners: ids(0, 1).collect() },
                    Target { voters: ids(0, 3).collect(), learners: Set::new() },
                    Target { voters: old, learners: Set::new() },
                ];
                vec![Membership { first: Configuration::of(ids(1, 3)), servers: 3, requests }]
            }
            Clusters::Largest => {
                let most = Configuration::MAX_MEMBERS as u64;
                let learners: Set<NodeId> = ids(1, most).collect();
                let first = Configuration { learners: learners.clone(), ..Configuration::of([ME]) };
                let successor = ids(most, most + 1).collect();
                let requests = vec![Target { voters: successor, learners }];
                vec![Membership { first, servers: most + 1, requests }]
            }
            Clusters::Random => Vec::new(),
        }
    }
}

fn ids(from: u64, to: u64) -> impl Iterator<Item = NodeId> {
    (from..to).map(NodeId)
}

/// Every joint configuration of these servers, up to the names of the others.
fn joint(servers: u64) -> impl Iterator<Item = Configuration> {
    let splits = (1..=servers).flat_map(move |a| (a..=servers).map(move |b| (a, b)));
    // The others before `stay` are in both halves, those before `leave` only in the old one.
    let all = splits.flat_map(move |(stay, leave)| {
        // n0 is in both halves, or in one. A half without n0 begins at n1.
        [(true, true), (true, false), (false, true)].map(|(in_old, in_new)| Configuration {
            outgoing: ids(u64::from(!in_old), leave).collect(),
            ..Configuration::of(ids(u64::from(!in_new), stay).chain(ids(leave, servers)))
        })
    });
    all.filter(|it| it.is_joint() && !it.voters.is_empty() && it.voters != it.outgoing)
}

/// The cluster before this joint configuration. Its new voters are learners, and the request is the change.
fn before_change(Membership { first: joint, servers, .. }: Membership) -> Membership {
    let learners = joint.voters.difference(&joint.outgoing).copied().collect();
    let first = Configuration { learners, ..Configuration::of(joint.outgoing.iter().copied()) };
    Membership { first, servers, requests: vec![joint.destination()] }
}

/// The members with this number. Each digit in base 3 makes a server a voter, a learner or neither.
fn numbered_target(number: u64, servers: u64) -> Target {
    let with =
        |digit| ids(0, servers).filter(move |id| number / 3_u64.pow(id.0 as u32) % 3 == digit);
    Target { voters: with(0).collect(), learners: with(1).collect() }
}

/// These members, after one to three draws have each made a server a learner, a voter or neither.
fn random_change(mut request: Target, servers: u64, draws: &mut Draws) -> Target {
    for _ in 0..=draws.below(3) {
        let id = NodeId(draws.below(servers));
        request.voters.remove(&id);
        request.learners.remove(&id);
        match draws.below(3) {
            0 => request.learners.insert(id),
            1 if (request.voters.len() as u64) < MOST_VOTERS => request.voters.insert(id),
            _ => false,
        };
    }
    request
}

impl Membership {
    /// Up to seven voters, perhaps learners and further servers, and three changes or their cancellation.
    pub(super) fn random(draws: &mut Draws) -> Membership {
        let voters = 1 + draws.below(MOST_VOTERS);
        // One cluster in 16 is large: the specification looks up ids differently in sets of more than eight.
        let others = if draws.below(16) == 0 { 10 } else { draws.below(3) };
        let servers = (voters + others).max(2);
        let learners = ids(voters, servers).filter(|_| draws.below(4) > 0).collect();
        let first = Configuration { learners, ..Configuration::of(ids(0, voters)) };

        let mut requests = vec![first.destination()];
        for _ in 0..3 {
            requests.push(random_change(first.destination(), servers, draws));
        }

        Membership { first, servers, requests }
    }

    pub(super) fn peers(&self) -> impl Iterator<Item = NodeId> + use<> {
        ids(1, self.servers)
    }

    /// A number for each server. Servers with the same number are alike in every configuration.
    pub(super) fn classes(&self) -> Vec<usize> {
        let Configuration { voters, outgoing, learners, .. } = &self.first;
        let requested = self.requests.iter().flat_map(|it| [&it.voters, &it.learners]);
        let sets: Vec<_> = [voters, outgoing, learners].into_iter().chain(requested).collect();

        let alike = |a: NodeId, b: NodeId| sets.iter().all(|it| it.contains(&a) == it.contains(&b));
        let class = |id| self.peers().position(|other| alike(id, other)).unwrap_or_default();
        ids(0, self.servers).map(class).collect()
    }

    /// The configurations that a leader may append after this one.
    pub(super) fn after(&self, present: &Configuration) -> Vec<Configuration> {
        // A server that joins does not know the first configuration.
        let present = if present.voters.is_empty() { &self.first } else { present };
        if present.is_joint() {
            return vec![present.leave()];
        }

        let mut all = Vec::new();
        for request in self.requests.iter().filter(|it| !it.voters.is_empty()) {
            let Target { voters, learners } = request.clone();
            if voters == present.voters {
                all.push(Configuration { voters, learners, ..Configuration::default() });
                continue;
            }

            all.push(present.enter_joint(request));
            let adds_voters = voters.difference(&present.voters).next().is_some();
            if adds_voters {
                all.push(Configuration { target: Some(request.clone()), ..present.clone() });
            }
        }

        all.retain(|next| next != present);
        all
    }
}

impl fmt::Display for Clusters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Clusters::Voters(fewest, most) if fewest == most => write!(f, "{most} voters"),
            Clusters::Voters(fewest, most) => write!(f, "{fewest} to {most} voters"),
            Clusters::WithOthers(fewest, most) => {
                write!(f, "{}, a learner and a non-member", Clusters::Voters(fewest, most))
            }
            Clusters::Joint(most) => write!(f, "every joint configuration of up to {most} servers"),
            Clusters::Changing(most) => {
                write!(f, "every change of voters among up to {most} servers, once it has begun")
            }
            Clusters::AnyChange { voters, servers } => {
                write!(f, "{voters} voters, and any change among {servers} servers")
            }
            Clusters::Largest => {
                write!(f, "1 voter and {} learners", Configuration::MAX_MEMBERS - 1)
            }
            Clusters::Joining => f.write_str("2 voters, which the server joins"),
            Clusters::Random => {
                write!(f, "1 to {MOST_VOTERS} voters, up to 10 learners, any 3 changes")
            }
        }
    }
}
