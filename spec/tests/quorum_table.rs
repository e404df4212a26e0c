//! Ties `Configuration::is_quorum` to the definition for which Lean proves quorum intersection.

use quorate_spec::small::Set;
use quorate_spec::{Configuration, NodeId, Target};

/// Lean computes the checksum of its own answers there, in the same order.
const LEAN: &str = include_str!("../proof/lean/Table.lean");
const SERVERS: u64 = 7;
const EVERYONE: u64 = (1 << SERVERS) - 1;
const PRIME: u64 = (1 << 61) - 1;

fn servers(bits: u64) -> Set<NodeId> {
    (0..SERVERS).filter(|id| bits >> id & 1 == 1).map(NodeId).collect()
}

/// The checksum of the answers for all voters, outgoing voters and sets. `others` places the servers
/// that are not among the voters.
fn checksum(others: impl Fn(Set<NodeId>) -> Configuration) -> u64 {
    let mut sum = 0;
    for voters in 0..=EVERYONE {
        let rest = others(servers(EVERYONE & !voters));
        for outgoing in (0..=EVERYONE).map(servers) {
            let configuration = Configuration { voters: servers(voters), outgoing, ..rest.clone() };
            for set in 0..=EVERYONE {
                let is_quorum = configuration.is_quorum(|id| set >> id.0 & 1 == 1);
                sum = (3 * sum + u64::from(is_quorum)) % PRIME;
            }
        }
    }
    sum
}

fn checksum_in_lean() -> u64 {
    let start = format!("#guard checksum {SERVERS} = ");
    LEAN.lines().find_map(|line| line.strip_prefix(&start)).unwrap().parse().unwrap()
}

#[test]
fn is_quorum_answers_as_lean_does_for_all_configurations_of_seven_servers() {
    assert_eq!(checksum(|_| Configuration::default()), checksum_in_lean());
}

#[test]
fn learners_and_coming_voters_change_no_answer() {
    let waiting = |learners: Set<NodeId>| {
        let target = Some(Target { voters: learners.clone(), learners: Set::new() });
        Configuration { learners, target, ..Configuration::default() }
    };
    assert_eq!(checksum(waiting), checksum_in_lean());
}
