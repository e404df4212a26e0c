//! Says whether the cluster can serve without one of its nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::client::{AdminClient, AdminTarget};
use super::show;
use crate::CommandError;
use crate::admin::report::{BarrierEntry, MemberReport, NodeReport};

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

/// How long the remaining voters may take to store and apply the new entry.
const PATIENCE: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(50);

impl MayStop {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let client = AdminClient::new(&self.target)?;
        let verdict = client.supervise("Asking the nodes", judge(&client, self.node)).await?;

        let id = verdict.id;
        show(&self.target, &verdict, || {
            format!("Node {id} may stop: the others can serve without it.")
        })
    }
}

async fn judge(client: &AdminClient, node: Option<u64>) -> Result<StopVerdict, CommandError> {
    let own: NodeReport = client.get("/status").await?;
    let id = node.unwrap_or(own.id);
    let rows: BTreeMap<u64, MemberReport> = client.get("/nodes").await?;
    if !rows.contains_key(&id) {
        return Err(format!("node {id} is no member: look at `quorate status`").into());
    }

    // Only a lagging voter is worth waiting for.
    let refusal =
        |why| format!("node {id} must stay: {why}. Look at `quorate status`, and try again");
    let nodes = answered(&rows);
    majority_without(id, &nodes, 0).map_err(refusal)?;

    let entry = new_entry(client, &own, &nodes).await.map_err(|it| refusal(it.to_string()))?;
    let end = Instant::now() + PATIENCE;
    loop {
        let is_last = Instant::now() >= end;
        match majority_without(id, &answered(&client.get("/nodes").await?), entry) {
            Ok(remaining) => return Ok(StopVerdict { id, remaining }),
            Err(why) if is_last => return Err(refusal(why).into()),
            Err(_) => sleep(PAUSE).await,
        }
    }
}

fn answered(rows: &BTreeMap<u64, MemberReport>) -> Vec<NodeReport> {
    rows.values().filter_map(MemberReport::node).cloned().collect()
}

/// Has the cluster commit an entry, and returns its index. Without one, a voter whose disk hangs looks healthy in an
/// idle cluster. If the node at `--admin` cannot log one, returns the last entry of the leader.
async fn new_entry(
    client: &AdminClient,
    own: &NodeReport,
    nodes: &[NodeReport],
) -> Result<u64, CommandError> {
    if !own.old_copies.contains(&own.id) {
        let BarrierEntry { index } = client.post("/barrier", "").await?;
        return Ok(index);
    }

    warn!(
        "the node at --admin runs on an old copy, so it cannot test the disks of an idle cluster: ask \
         another node for that"
    );
    let leader = NodeReport::leader_among(&Vec::from_iter(nodes));
    Ok(leader.map_or(0, |leader| leader.last))
}

/// The fit voters beside `leaving`, if they are a majority and all reach each other. A fit voter has stored and
/// applied `entry`. `nodes` have answered.
fn majority_without(leaving: u64, nodes: &[NodeReport], entry: u64) -> Result<Vec<u64>, String> {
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
        match problem(node, leader, &staying, &fit).or_else(|| delay(node, leader, entry)) {
            Some(problem) => problems.push_str(&format!(". Node {id} {problem}")),
            None => fit.push(node),
        }
    }

    if fit.len() <= leader.voters.len() / 2 {
        return Err(format!("the others would not be a majority{problems}"));
    }
    if fit.iter().all(|it| it.state_differs) {
        return Err("the other voters refuse their clients, because their keys differ".to_owned());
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
    if needs_snapshot {
        return Some("is still catching up".to_owned());
    }

    let other = fit.iter().find(|other| are_apart(node, other))?;
    Some(format!("and node {} do not reach each other", other.id))
}

/// Why writes would wait for this voter, if it lacks `entry`.
fn delay(node: &NodeReport, leader: &NodeReport, entry: u64) -> Option<String> {
    // A follower's own log may end with entries of an earlier leader.
    let stored = leader.followers.get(&node.id).map_or(node.durable, |it| it.matched);
    if stored < entry && node.durable < node.last {
        return Some("has not synced the latest entries: if that lasts, check its disk".to_owned());
    }
    (stored.min(node.applied) < entry).then(|| "is still catching up".to_owned())
}

fn are_apart(one: &NodeReport, other: &NodeReport) -> bool {
    one.unreachable.contains_key(&other.id) || other.unreachable.contains_key(&one.id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::report::FollowerReport;

    fn majority_without(leaving: u64, nodes: &[NodeReport]) -> Result<Vec<u64>, String> {
        super::majority_without(leaving, nodes, 4_990)
    }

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
        let faults: [fn(&mut Vec<NodeReport>); 11] = [
            |nodes| drop(nodes.remove(2)),
            |nodes| nodes[2].has_lost_snapshot = true,
            |nodes| nodes[0].old_copies = [3].into(),
            |nodes| nodes[1].old_copies = [3].into(),
            |nodes| nodes[2].leader = None,
            |nodes| nodes[2].diverged_leader = Some(1),
            |nodes| nodes[2].applied -= 1,
            |nodes| nodes[2].durable -= 1,
            |nodes| {
                let replication = "probing".to_owned();
                let follower = FollowerReport { matched: 4_000, silent_seconds: None, replication };
                nodes[0].followers.insert(3, follower);
            },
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
