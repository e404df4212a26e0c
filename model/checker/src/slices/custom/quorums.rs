//! Compares the quorums of some rules with majorities, in every configuration of a slice.

use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{Configuration, NodeId, Rules};
use quorate_testbed::server::narrate::names;

use crate::state_space::progress::Benign;
use crate::state_space::slice::Slice;

/// The claims that count majorities, or only say that quorums overlap. Other quorums break them at
/// once, before the search can show what harm follows. If quorums need not overlap, the same is true of
/// the claims about progress: their hypothetical runs meet the harm some steps before a trace can show it.
pub(crate) fn about_majorities(slice: &Slice, rules: &impl Rules) -> ClaimSet {
    use Claim::*;
    let progress = disjoint(slice, rules).map_or(ClaimSet::NONE, |_| Benign::CLAIMS);
    let leases = if slice.lease.is_some() { &[ConfirmationSound][..] } else { &[] };
    let always = [
        PreVoteSound,
        CheckQuorumSoundness,
        JointQuorum,
        QuorumIntersection,
        QuorumLog,
        CommittedIsDurable,
        Refines,
    ];
    ClaimSet::of(&always).union(ClaimSet::of(leases)).union(progress)
}

/// Whether the quorums of both kinds are exactly the majorities.
pub(crate) fn are_majorities(slice: &Slice, rules: &impl Rules) -> bool {
    configurations(slice).iter().all(|members| {
        (0..1 << slice.servers).all(|set| {
            let has = within(set);
            let majority = members.is_quorum(within(set));
            rules.is_election_quorum(members, &has) == majority
                && rules.is_commit_quorum(members, &has) == majority
        })
    })
}

/// A sentence about two quorums that share no server, if one of them elects a leader.
pub fn disjoint(slice: &Slice, rules: &impl Rules) -> Option<String> {
    for members in &configurations(slice) {
        let listed = |set| names(members.members().filter(|id| within(set)(*id)), " ");
        let elects = |set| rules.is_election_quorum(members, &within(set));

        for set in 0..1 << slice.servers {
            let rest = !set;
            let rest_commits = rules.is_commit_quorum(members, &within(rest));
            let rest_elects = elects(rest);
            if elects(set) && (rest_elects || rest_commits) {
                let other = if rest_elects { "elect another one" } else { "commit without them" };
                return Some(format!(
                    "{} can elect a leader, while {} can {other}",
                    listed(set),
                    listed(rest)
                ));
            }
        }
    }
    None
}

/// Whether a server is in the set, which has a bit for each.
fn within(set: u64) -> impl Fn(NodeId) -> bool {
    move |id| id.0 < 64 && set >> id.0 & 1 == 1
}

/// The simple and joint configurations that the slice's changes can lead to.
pub fn configurations(slice: &Slice) -> Vec<Configuration> {
    let mut all = vec![slice.first_configuration()];
    for to in slice.changes.iter().chain(&slice.established.and_then(|it| it.members)) {
        let simple = all.iter().filter(|it| !it.is_joint());
        let joint: Vec<_> = simple.map(|it| it.enter_joint(&to.target())).collect();
        let next = joint[0].leave();
        all.extend(joint.into_iter().chain([next]));
    }
    all
}
