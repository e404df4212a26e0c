//! Refuses to remove the leader if no remaining voter could be elected after it.
//!
//! The library checks that the leader reaches a majority of the new voters. That is not enough if the leader
//! leaves, because the new voters must then reach each other. Only their reports show whether they do.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::report::{INSISTS, MembersRequest, NodeReport, TroubleName};
use super::{Admin, Refused};

/// How long the links must stay down. After an outage, a node may need a failed handshake and a pause to reconnect.
const RECONNECTION: Duration = Duration::from_secs(8);
const PAUSE: Duration = Duration::from_millis(200);

impl Admin {
    /// Waits until some voter could succeed this leader, if the change removes the leader.
    pub(super) async fn check_succession(&self, request: &MembersRequest) -> Result<(), Refused> {
        let began = Instant::now();
        loop {
            let is_last = began.elapsed() >= RECONNECTION;
            let own = self.report().await?;
            let voters = request.voters_after(&own.voters);
            if voters.contains(&own.id) {
                return Ok(());
            }

            let reports = self.reports_of(voters.iter().copied()).await;
            if !is_only_link(&own, &voters, &reports) {
                return Ok(());
            }
            if is_last {
                return Err(refusal(own.id, &voters));
            }
            sleep(PAUSE).await;
        }
    }
}

impl MembersRequest {
    fn voters_after(&self, before: &BTreeSet<u64>) -> BTreeSet<u64> {
        let mut voters = &(before - &self.remove) | &self.promote;
        if !self.as_learners {
            voters.extend(self.add.keys());
        }
        voters
    }
}

/// Whether the reports show that the leader reaches a majority of these voters, and none of the voters does.
fn is_only_link(
    leader: &NodeReport,
    voters: &BTreeSet<u64>,
    reports: &BTreeMap<u64, NodeReport>,
) -> bool {
    let is_majority = |count: usize| count > voters.len() / 2;

    // If the leader reaches no majority, the library refuses the change itself. But if the change cancels the
    // leader's own replacement, the library keeps the leader as a voter, and a refusal here would prevent that.
    let reached = voters.iter().filter(|id| !leader.unreachable.contains_key(id));
    if !is_majority(reached.count()) {
        return false;
    }

    // A vote needs the connections in both directions. A missing report shows no broken link.
    let misses = |from: u64, to: u64| reports.get(&from).is_some_and(|it| it.misses(to, leader));
    !voters.iter().any(|candidate| {
        let linked =
            voters.iter().filter(|id| !misses(*candidate, **id) && !misses(**id, *candidate));
        is_majority(linked.count())
    })
}

impl NodeReport {
    /// Whether this node cannot connect to the other one.
    fn misses(&self, other: u64, leader: &NodeReport) -> bool {
        if leader.members().is_superset(&[self.id, other].into()) {
            return self.unreachable.contains_key(&other);
        }

        // A healthy new node may be unreachable until it is a member. Such a link is not among the troubles.
        let link = (self.id, other, TroubleName::NoConnection);
        self.troubles.iter().any(|it| (it.from, it.to, it.kind) == link)
    }
}

fn refusal(leader: u64, voters: &BTreeSet<u64>) -> Refused {
    let voters = Vec::from_iter(voters.iter().map(u64::to_string)).join(", ");
    Refused::conflict(format!(
        "nothing was changed: the voters {voters} do not reach each other well enough to elect a leader, so \
         writes would stop without node {leader}. Repair the links that `quorate status` names, or insist \
         with {INSISTS}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::report::TroubleReport;

    /// The reports of the voters 1 to `count`. In each pair, the first node cannot reach the second.
    fn reports(count: u64, broken: &[(u64, u64)]) -> BTreeMap<u64, NodeReport> {
        let report = |id: u64| {
            let missed = broken.iter().filter(|(from, _)| *from == id);
            let unreachable = missed.map(|(_, to)| (*to, String::new())).collect();
            NodeReport { id, voters: (1..=count).collect(), unreachable, ..NodeReport::default() }
        };
        (1..=count).map(|id| (id, report(id))).collect()
    }

    fn refuses(reports: &BTreeMap<u64, NodeReport>, voters: &[u64]) -> bool {
        is_only_link(&reports[&1], &voters.iter().copied().collect(), reports)
    }

    #[test]
    fn a_link_that_is_broken_in_one_direction_elects_nobody() {
        assert!(refuses(&reports(3, &[(2, 3)]), &[2, 3]));
        assert!(refuses(&reports(3, &[(3, 2)]), &[2, 3]));
        assert!(!refuses(&reports(3, &[]), &[2, 3]));
        assert!(!refuses(&reports(3, &[(2, 3)]), &[2]));
    }

    #[test]
    fn one_voter_that_reaches_a_majority_is_enough() {
        let halves = [(2, 4), (2, 5), (3, 4), (3, 5)];
        assert!(refuses(&reports(5, &halves), &[2, 3, 4, 5]));
        assert!(!refuses(&reports(5, &halves[1..]), &[2, 3, 4, 5]));
    }

    #[test]
    fn a_missing_report_refuses_nothing() {
        let mut reports = reports(3, &[(2, 3)]);
        reports.remove(&2);
        assert!(!refuses(&reports, &[2, 3]));
        reports.remove(&3);
        assert!(!refuses(&reports, &[2, 3]));
    }

    #[test]
    fn a_dead_voter_is_left_to_the_library() {
        assert!(!refuses(&reports(3, &[(1, 3), (2, 3)]), &[2, 3]));
    }

    #[test]
    fn a_new_node_counts_as_linked_unless_it_reports_lasting_trouble() {
        let mut reports = reports(3, &[(2, 3), (2, 4), (3, 4)]);
        assert!(!refuses(&reports, &[2, 3, 4]));

        let kind = TroubleName::NoConnection;
        let troubles = [2, 3].map(|to| TroubleReport { from: 4, to, kind, text: String::new() });
        reports.insert(4, NodeReport { id: 4, troubles: troubles.into(), ..NodeReport::default() });
        assert!(refuses(&reports, &[2, 3, 4]));
    }

    #[test]
    fn promoted_learners_vote_and_added_learners_do_not() {
        let request = MembersRequest {
            add: [(5, String::new())].into(),
            remove: [1].into(),
            promote: [4].into(),
            ..MembersRequest::default()
        };
        assert_eq!(request.voters_after(&[1, 2].into()), [2, 4, 5].into());
        let request = MembersRequest { as_learners: true, ..request };
        assert_eq!(request.voters_after(&[1, 2].into()), [2, 4].into());
    }
}
