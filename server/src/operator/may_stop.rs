//! Says whether the cluster can serve without one of its nodes.

use std::collections::BTreeMap;

use clap::Args;
use serde::Serialize;

use super::client::{AdminClient, AdminTarget};
use super::show;
use crate::CommandError;
use crate::admin::report::{MemberReport, NodeReport};

/// Succeeds only if the other nodes can serve without this one. Run it before each planned stop
#[derive(Args, Debug)]
pub(crate) struct MayStop {
    /// The node that would stop. By default, the one at `--admin`
    node: Option<u64>,
    #[command(flatten)]
    target: AdminTarget,
}

#[derive(Serialize)]
struct StopVerdict {
    id: u64,
    /// Voters that are a majority without the node.
    remaining: Vec<u64>,
}

impl MayStop {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let client = AdminClient::new(&self.target)?;
        let ask = async {
            let own: NodeReport = client.get("/status").await?;
            let rows: BTreeMap<u64, MemberReport> = client.get("/nodes").await?;
            Ok((own, rows))
        };
        let (own, rows) = client.supervise("Asking the nodes", ask).await?;

        let id = self.node.unwrap_or(own.id);
        if !rows.contains_key(&id) {
            return Err(format!("node {id} is no member: look at `quorate status`").into());
        }

        let answered = Vec::from_iter(rows.values().filter_map(MemberReport::node).cloned());
        let remaining = majority_without(id, &answered).map_err(|why| {
            format!("node {id} must stay: {why}. Look at `quorate status`, and try again")
        })?;

        show(&self.target, &StopVerdict { id, remaining }, || {
            format!("Node {id} may stop: the others can serve without it.")
        })
    }
}

/// A voter that lacks more committed entries would delay the next writes.
const MOST_LAG: u64 = 1_000;

/// The fit voters beside `leaving`, if they are a majority and all reach each other. `nodes` have answered.
fn majority_without(leaving: u64, nodes: &[NodeReport]) -> Result<Vec<u64>, String> {
    let leader = nodes.iter().filter(|it| it.role == "leader").max_by_key(|it| it.term);
    let leader = leader.ok_or("no leader answers")?;
    if leader.is_changing {
        return Err("a change of the members is in progress".to_owned());
    }

    let staying = Vec::from_iter(nodes.iter().filter(|it| it.id != leaving));
    let mut fit = Vec::new();
    let mut problems = String::new();
    for id in leader.voters.iter().filter(|id| **id != leaving) {
        let Some(node) = nodes.iter().find(|it| it.id == *id) else {
            problems.push_str(&format!(". Node {id} does not answer"));
            continue;
        };
        match problem(node, leader, &staying, &fit) {
            Some(problem) => problems.push_str(&format!(". Node {id} {problem}")),
            None => fit.push(node),
        }
    }

    if fit.len() <= leader.voters.len() / 2 {
        return Err(format!("the others would not be a majority{problems}"));
    }
    Ok(fit.iter().map(|it| it.id).collect())
}

/// Why this voter cannot join the `fit` ones in a majority.
fn problem(
    node: &NodeReport,
    leader: &NodeReport,
    staying: &[&NodeReport],
    fit: &[&NodeReport],
) -> Option<String> {
    // A follower that takes the node for an old copy would elect no leader with it.
    let is_old_copy = staying.iter().chain([&leader]).any(|it| it.old_copies.contains(&node.id));
    if node.has_lost_snapshot || is_old_copy {
        return Some("has lost data".to_owned());
    }

    if node.leader != Some(leader.id) || node.diverged_leader.is_some() {
        return Some("does not follow the leader".to_owned());
    }

    let needs_snapshot =
        leader.followers.get(&node.id).is_some_and(|it| it.replication == "snapshot");
    let lag = leader.committed.saturating_sub(node.applied.min(node.durable));
    if needs_snapshot || lag > MOST_LAG {
        return Some("is still catching up".to_owned());
    }

    let other = fit.iter().find(|other| are_apart(node, other))?;
    Some(format!("and node {} do not reach each other", other.id))
}

fn are_apart(one: &NodeReport, other: &NodeReport) -> bool {
    one.unreachable.contains_key(&other.id) || other.unreachable.contains_key(&one.id)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn healthy(voters: u64) -> Vec<NodeReport> {
        let node = |id| NodeReport {
            id,
            role: if id == 1 { "leader" } else { "follower" }.to_owned(),
            leader: Some(1),
            voters: (1..=voters).collect(),
            committed: 5_000,
            durable: 4_990,
            applied: 4_990,
            ..NodeReport::default()
        };
        (1..=voters).map(node).collect()
    }

    #[test]
    fn each_fault_of_another_voter_keeps_one_of_three_but_not_one_of_five() {
        let faults: [fn(&mut Vec<NodeReport>); 10] = [
            |nodes| drop(nodes.remove(2)),
            |nodes| nodes[2].has_lost_snapshot = true,
            |nodes| nodes[0].old_copies = [3].into(),
            |nodes| nodes[1].old_copies = [3].into(),
            |nodes| nodes[2].leader = None,
            |nodes| nodes[2].diverged_leader = Some(1),
            |nodes| nodes[2].applied = 0,
            |nodes| nodes[2].durable = 0,
            |nodes| nodes[2].unreachable = [(2, String::new())].into(),
            |nodes| nodes[1].unreachable = [(3, String::new())].into(),
        ];
        for fault in faults {
            let [mut three, mut five] = [3, 5].map(healthy);
            fault(&mut three);
            fault(&mut five);
            assert!(majority_without(1, &three).is_err_and(|why| why.contains("Node 3")));
            assert_eq!(majority_without(3, &three), Ok(vec![1, 2]));
            assert_eq!(majority_without(1, &five), Ok(vec![2, 4, 5]));
        }
    }

    #[test]
    fn the_only_follower_that_still_refuses_a_readmitted_node_may_stop() {
        let mut nodes = healthy(3);
        nodes[1].old_copies = [3].into();
        assert_eq!(majority_without(2, &nodes), Ok(vec![1, 3]));
    }

    #[test]
    fn no_node_may_stop_among_two_or_without_a_leader_or_during_a_change() {
        let mut nodes = healthy(5);
        assert!(majority_without(2, &healthy(2)).is_err());
        assert!(majority_without(2, &nodes[1..]).is_err());
        nodes[0].is_changing = true;
        assert!(majority_without(2, &nodes).is_err());
    }
}
