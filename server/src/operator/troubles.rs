//! Names the links between members that do not work, each with the command that helps next.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::sleep;

use super::client::{AdminClient, say_above_progress};
use crate::admin::report::{MemberReport, NodeReport, TroubleName, TroubleReport};

/// The pause between two looks at the nodes, while a command waits.
const PAUSE: Duration = Duration::from_secs(2);

/// The sender, the receiver, and how their link fails.
pub(super) type BrokenLink = (u64, u64, TroubleName);

/// One line for each link between running members that does not work, and for each link to another founding.
/// `nodes` are those that have answered.
pub(super) fn lines(nodes: &[&NodeReport]) -> BTreeMap<BrokenLink, String> {
    let leader = NodeReport::leader_among(nodes);
    let mut lines = BTreeMap::new();
    for node in nodes {
        // The broken link may also hold back the leader's report.
        let leader_id = leader.map(|it| it.id).or(node.leader);
        // A node that lags may still take a removed node for a member.
        let members = leader.unwrap_or(node).members();
        let matters = |id: u64| members.contains(&id) && runs(id, nodes) && !is_old_copy(id, nodes);

        // A node of another founding is no member, or never connects. But it runs, and has other data.
        let is_news = |it: &&TroubleReport| {
            it.kind == TroubleName::OtherFounding || (matters(it.from) && matters(it.to))
        };

        for trouble in node.troubles.iter().filter(is_news) {
            if trouble.kind == TroubleName::SnapshotFails && has_data(trouble.to, nodes) {
                continue;
            }
            let link = (trouble.from, trouble.to, trouble.kind);
            if knows_best(node, trouble) || !lines.contains_key(&link) {
                lines.insert(
                    link,
                    format!("{}. {}", trouble.text, next_command(trouble, leader_id)),
                );
            }
        }
    }
    lines
}

/// Says each broken link once on stderr, for as long as a command waits.
pub(super) async fn keep_telling(client: &AdminClient) -> ! {
    let mut told = BTreeSet::new();
    loop {
        sleep(PAUSE).await;
        // The command itself reports a node that fails.
        let rows: BTreeMap<u64, MemberReport> = client.get("/nodes").await.unwrap_or_default();
        let nodes = Vec::from_iter(rows.values().filter_map(MemberReport::node));

        for (link, line) in lines(&nodes) {
            if told.insert(link) {
                say_above_progress(&line);
            }
        }
    }
}

/// Whether the node has answered, or another node has a connection to it. A dead node's links are no news.
fn runs(id: u64, nodes: &[&NodeReport]) -> bool {
    nodes.iter().any(|node| node.members().contains(&id) && !node.unreachable.contains_key(&id))
}

/// The other nodes refuse an old copy on purpose.
fn is_old_copy(id: u64, nodes: &[&NodeReport]) -> bool {
    nodes.iter().any(|node| node.old_copies.contains(&id))
}

/// Whether the node needs no snapshot any more. Another sender may have succeeded.
fn has_data(id: u64, nodes: &[&NodeReport]) -> bool {
    let follower = NodeReport::leader_among(nodes).and_then(|leader| leader.followers.get(&id));
    let gets_entries = follower.is_some_and(|it| it.replication == "replicating");
    gets_entries && nodes.iter().any(|node| node.id == id && !node.has_lost_snapshot)
}

/// Both ends may report one trouble. The sender knows why it cannot connect, and the receiver why it has closed.
fn knows_best(node: &NodeReport, trouble: &TroubleReport) -> bool {
    match trouble.kind {
        TroubleName::NoConnection => node.id == trouble.from,
        _ => node.id == trouble.to,
    }
}

fn next_command(trouble: &TroubleReport, leader: Option<u64>) -> String {
    let TroubleReport { from, to, kind, .. } = *trouble;
    let leading_end = leader.filter(|id| [from, to].contains(id));
    match (kind, leading_end) {
        (TroubleName::OtherFounding, _) => {
            "Read keys that you know on both sides, and follow docs/operate/recover.md".to_owned()
        }
        (TroubleName::SnapshotFails, _) => {
            format!("To do without node {to}: quorate members remove {to}")
        }
        // A command at another node would have to pass the broken link.
        (TroubleName::Stalls | TroubleName::Breaks, Some(leader)) => {
            format!(
                "Another leader helps only if the cause is at node {leader}, or on this path alone. \
                 In that case, run `quorate transfer` at node {leader}"
            )
        }
        _ => "Meanwhile, run `quorate may-stop` before you stop a node".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::report::FollowerReport;

    /// Node 1 leads the voters 1 and 2, and the learner 3.
    fn healthy() -> Vec<NodeReport> {
        let node = |id| NodeReport {
            id,
            role: if id == 1 { "leader" } else { "follower" }.to_owned(),
            voters: [1, 2].into(),
            learners: [3].into(),
            ..NodeReport::default()
        };
        (1..=3).map(node).collect()
    }

    fn report(node: &mut NodeReport, (from, to, kind): BrokenLink) {
        let text = format!("says {}", node.id);
        node.troubles.push(TroubleReport { from, to, kind, text });
        if kind == TroubleName::NoConnection && node.id == from {
            node.unreachable.insert(to, String::new());
        }
    }

    fn shown(nodes: &[NodeReport]) -> Vec<String> {
        lines(&Vec::from_iter(nodes)).into_values().collect()
    }

    #[test]
    fn a_link_is_shown_once_in_the_words_of_the_end_that_knows_best() {
        for (kind, best) in [(TroubleName::NoConnection, "says 2"), (TroubleName::Stalls, "says 3")]
        {
            let mut nodes = healthy();
            report(&mut nodes[1], (2, 3, kind));
            report(&mut nodes[2], (2, 3, kind));
            assert!(matches!(&shown(&nodes)[..], [one] if one.starts_with(best)), "{kind:?}");
        }
    }

    #[test]
    fn the_link_to_a_node_without_a_report_is_shown_unless_nobody_reaches_that_node() {
        let mut nodes = healthy();
        nodes.pop();
        report(&mut nodes[1], (2, 3, TroubleName::NoConnection));
        assert_eq!(shown(&nodes).len(), 1);
        report(&mut nodes[0], (1, 3, TroubleName::NoConnection));
        assert_eq!(shown(&nodes), [""; 0]);
    }

    #[test]
    fn a_follower_names_the_cure_without_the_leaders_report() {
        let mut follower = healthy().remove(1);
        follower.leader = Some(1);
        report(&mut follower, (2, 1, TroubleName::Stalls));

        let line = shown(&[follower]).remove(0);
        assert!(line.contains("only if the cause is at node 1"), "{line}");
        assert!(line.ends_with("run `quorate transfer` at node 1"), "{line}");
    }

    #[test]
    fn a_voter_that_leaves_matters_until_the_change_is_complete() {
        let mut nodes = healthy();
        report(&mut nodes[1], (2, 3, TroubleName::NoConnection));
        nodes[0].learners.clear();
        assert_eq!(shown(&nodes), [""; 0]);
        nodes[0].old_voters = [1, 2, 3].into();
        assert_eq!(shown(&nodes).len(), 1);
    }

    #[test]
    fn a_failed_transfer_is_shown_only_while_the_node_lacks_the_data() {
        let mut nodes = healthy();
        report(&mut nodes[1], (2, 3, TroubleName::SnapshotFails));
        assert_eq!(shown(&nodes).len(), 1);

        let replication = "replicating".to_owned();
        nodes[0]
            .followers
            .insert(3, FollowerReport { matched: 9, silent_seconds: None, replication });
        assert_eq!(shown(&nodes), [""; 0]);
        nodes[2].has_lost_snapshot = true;
        assert_eq!(shown(&nodes).len(), 1);
    }

    #[test]
    fn the_links_of_an_old_copy_are_no_trouble() {
        let mut nodes = healthy();
        report(&mut nodes[1], (2, 3, TroubleName::NoConnection));
        nodes[0].old_copies = [3].into();
        assert_eq!(shown(&nodes), [""; 0]);
    }

    #[test]
    fn the_reports_of_other_releases_are_read_and_raise_no_alarm() -> serde_json::Result<()> {
        let mut nodes = healthy();
        nodes[1] =
            serde_json::from_str(r#"{"id":2,"voters":[1,2],"unreachable":{"3":"connecting"}}"#)?;
        assert_eq!(shown(&nodes), [""; 0]);

        let later = r#"{"id":2,"troubles":[{"from":2,"to":1,"kind":"new","text":"news"}]}"#;
        nodes[1] = serde_json::from_str(later)?;
        assert!(matches!(&shown(&nodes)[..], [one] if one.starts_with("news")));
        Ok(())
    }
}
