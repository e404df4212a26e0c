//! Lists the changes of voters, up to the names of servers.
//!
//! Four things decide a change: whether the leader n0 stays a voter, and how many other servers stay,
//! leave and join. The servers are numbered in that order.

use super::group;
use crate::{Group, Scenario};

/// These bounds with each change whose old and new voters are `count` servers together.
pub(super) fn with_each_change(bounds: Scenario, count: u8) -> Vec<Scenario> {
    let mut scenarios = Vec::new();
    for old in 1..=count {
        let start = Scenario { servers: Group::first(count), voters: Group::first(old), ..bounds };

        // With two requests, the search itself chooses the new voters.
        if start.allows_any_voters() {
            scenarios.push(start);
            continue;
        }

        for kept in (1..=old).map(Group::first) {
            scenarios.extend(keeping(kept, start));
            scenarios.extend(keeping(kept.without(group(&[0])), start));
        }
    }
    scenarios
}

/// The changes in which these voters stay, and all new servers join.
fn keeping(kept: Group, start: Scenario) -> Vec<Scenario> {
    let leavers = start.voters.without(kept);
    let new_voters = start.servers.without(leavers);
    if new_voters == group(&[]) || new_voters == start.voters {
        return Vec::new();
    }

    let change = Scenario { new_voters: Some(new_voters), ..start };
    if leavers == group(&[]) {
        return vec![change];
    }

    // The voters that leave are all removed, or all become learners.
    vec![change, Scenario { new_learners: leavers, ..change }]
}

/// Such as `01-to-02` if n2 replaces n1, or `01-to-02-demote` if n1 then stays as a learner. With two
/// requests, the name has the first voters and all servers: `01-of-012`.
pub(super) fn name_of(change: &Scenario) -> String {
    let old = digits(change.voters);
    if change.allows_any_voters() {
        return format!("{old}-of-{}", digits(change.servers));
    }

    let new = digits(change.new_voters.expect("a change has new voters"));
    let ending = if change.new_learners == group(&[]) { "" } else { "-demote" };
    format!("{old}-to-{new}{ending}")
}

fn digits(servers: Group) -> String {
    servers.ids().map(|id| id.0.to_string()).collect()
}
