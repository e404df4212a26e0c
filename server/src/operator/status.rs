//! Shows all nodes of a cluster in a table.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clap::Args;
use comfy_table::{CellAlignment, Table, presets};
use tokio::time::sleep;

use super::client::{AdminClient, AdminTarget};
use super::{print, troubles};
use crate::CommandError;
use crate::admin::report::{FollowerReport, MemberReport, NodeReport, TroubleName};

/// Shows all nodes: who leads, and how far each one is
#[derive(Args, Debug)]
pub(crate) struct StatusCommand {
    /// Shows the table again every second
    #[arg(long)]
    watch: bool,
    #[command(flatten)]
    target: AdminTarget,
}

impl StatusCommand {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let client = AdminClient::new(&self.target)?;
        loop {
            match client.supervise("Asking the nodes", client.get("/nodes")).await {
                // A node that is being restarted comes back.
                Err(error) if self.watch => print(&error.to_string())?,
                Err(error) => return Err(error),
                Ok(rows) if self.target.json => print(&serde_json::to_string(&rows)?)?,
                // Clears the terminal.
                Ok(rows) if self.watch => print(&format!("\x1b[2J\x1b[H{}", text(&rows)))?,
                Ok(rows) => print(&text(&rows))?,
            }
            if !self.watch {
                return Ok(());
            }
            sleep(Duration::from_secs(1)).await;
        }
    }
}

/// The table, and below it what an operator should know.
fn text(rows: &BTreeMap<u64, MemberReport>) -> String {
    let nodes = || {
        rows.values().filter_map(|row| match row {
            MemberReport::Node(report) => Some(report),
            MemberReport::Unreachable(_) => None,
        })
    };
    // Only a leader knows what the others lack.
    let leader = nodes().filter(|node| node.role == "leader").max_by_key(|node| node.term);
    let lag = |has: Option<u64>| match (leader, has) {
        (Some(leader), Some(has)) => leader.committed.saturating_sub(has).to_string(),
        _ => "?".to_owned(),
    };
    let follower = |id: &u64| leader.and_then(|leader| leader.followers.get(id));
    let old_copies: BTreeSet<&u64> = nodes().flat_map(|node| &node.old_copies).collect();
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header([
        "node", "role", "term", "lag", "entries", "snapshot", "disk", "keys", "clients",
    ]);
    for (id, row) in rows {
        match row {
            MemberReport::Node(node) => {
                let role = match () {
                    () if node.is_removed => "removed",
                    () if old_copies.contains(id) => "old copy",
                    () if node.has_lost_snapshot => "no snapshot",
                    () if node.learners.contains(id) => "learner",
                    () if node.voters.is_empty() => "not added",
                    () => &node.role,
                };
                table.add_row([
                    id.to_string(),
                    role.to_owned(),
                    node.term.to_string(),
                    lag(Some(node.applied)),
                    node.last.to_string(),
                    node.snapshot.to_string(),
                    size(node.disk_bytes),
                    node.keys.to_string(),
                    node.clients.clone(),
                ]);
            }
            MemberReport::Unreachable(_) => {
                let heard = follower(id).filter(|it| it.silent_seconds.is_some());
                let lag = lag(heard.map(|it| it.matched));
                table.add_row([id.to_string(), "unreachable".to_owned(), String::new(), lag]);
            }
        }
    }
    for column in 2..=7 {
        if let Some(column) = table.column_mut(column) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    let mut text = table.trim_fmt();
    for (id, row) in rows {
        match row {
            MemberReport::Unreachable(why) => text.push_str(&format!("\nnode {id}: {why}")),
            MemberReport::Node(node) => {
                for founder in &node.missing_founders {
                    let line = format!("\nnode {id} waits for node {founder} to found the cluster");
                    text.push_str(&line);
                }
            }
        }
    }
    text.push_str(&losses(&nodes().map(Box::as_ref).collect::<Vec<_>>(), &old_copies));
    let troubles = troubles::lines(&nodes().map(Box::as_ref).collect::<Vec<_>>());
    let transfer_fails =
        |id| troubles.keys().any(|(_, to, kind)| *to == id && *kind == TroubleName::SnapshotFails);
    let followers = leader.iter().flat_map(|leader| &leader.followers);
    for (id, follower) in followers.filter(|(id, _)| !old_copies.contains(id)) {
        let concern = concern(follower, transfer_fails(*id));
        text.extend(concern.map(|concern| format!("\nnode {id} {concern}")));
    }
    text.extend(troubles.values().map(|line| format!("\n{line}")));
    let newest = nodes().map(|node| node.known_level).max().unwrap_or(0);
    for node in nodes().filter(|node| node.known_level < newest) {
        text.push_str(&format!("\nnode {} runs an older version: upgrade it", node.id));
    }
    let rank = |node: &NodeReport| (node.term, node.last, !node.old_voters.is_empty());
    let latest = leader.or_else(|| nodes().max_by_key(|node| rank(node)));
    if let Some(latest) = latest.filter(|node| node.is_changing) {
        let runs = |id: &u64| nodes().any(|node| node.id == *id) && !old_copies.contains(id);
        text.push_str("\nA change of the members is in progress.");
        text.extend(advice_on_change(latest, &runs).map(|advice| format!(" {advice}")));
    }
    text
}

/// What ends the change that this node reports. An older version reports too little for any advice.
fn advice_on_change(node: &NodeReport, runs: &dyn Fn(&u64) -> bool) -> Option<String> {
    let list = |ids: &mut dyn Iterator<Item = &u64>, separator| {
        ids.map(u64::to_string).collect::<Vec<_>>().join(separator)
    };
    if node.old_voters.is_empty() {
        return None;
    }
    let mut needed = [&node.old_voters].into_iter().chain(node.is_joint.then_some(&node.voters));
    let lacks_majority =
        |voters: &&BTreeSet<u64>| voters.iter().filter(|id| runs(id)).count() <= voters.len() / 2;
    if let Some(voters) = needed.find(lacks_majority) {
        let all = list(&mut voters.iter(), ", ");
        let absent = list(&mut voters.iter().filter(|id| !runs(id)), " or node ");
        return Some(format!(
            "Writes and further changes wait for a majority of the voters {all}: start node {absent}. \
             If no majority can return, use `quorate recover`."
        ));
    }
    let new = list(&mut node.voters.difference(&node.old_voters), " ");
    let can_give_up = !node.is_joint && !new.is_empty();
    can_give_up.then(|| format!("To give it up: quorate members remove {new}"))
}

/// Names the nodes that have lost data or cannot commit, and what helps. `nodes` are those that have answered.
fn losses(nodes: &[&NodeReport], old_copies: &BTreeSet<&u64>) -> String {
    let is_present = |id: &u64| !old_copies.contains(id);
    let latest = nodes.iter().max_by_key(|node| (is_present(&node.id), node.term, node.last));
    let voters = latest.map(|node| node.voters.clone()).unwrap_or_default();
    let old_voters = latest.map(|node| node.old_voters.clone()).unwrap_or_default();
    // Until the joint configuration, only the old voters decide.
    let new_voters_decide = old_voters.is_empty() || latest.is_some_and(|node| node.is_joint);
    let are_majority = |counts: &dyn Fn(&u64) -> bool| {
        let of = |voters: &BTreeSet<u64>| {
            voters.iter().filter(|id| is_present(id) && counts(id)).count() > voters.len() / 2
        };
        (old_voters.is_empty() || of(&old_voters)) && (!new_voters_decide || of(&voters))
    };
    let has_data = |node: &NodeReport| is_present(&node.id) && !node.has_lost_snapshot;
    let runs = |id: &u64| nodes.iter().any(|node| node.id == *id && has_data(node));
    let mut text = String::new();
    for id in old_copies {
        let remedy = match (are_majority(&runs), are_majority(&|_| true)) {
            (true, _) => {
                format!("replace it under a new id: quorate members replace {id} ID=HOST:PORT")
            }
            (false, true) => "start the other members: only a majority can replace it".to_owned(),
            (false, false) => {
                "run `quorate recover` at a node that is no old copy: no majority is \
                               left to replace it"
                    .to_owned()
            }
        };
        text.push_str(&format!(
            "\nnode {id} runs on an old copy of its directory: entries or votes that it has acknowledged \
             are gone. Put back the directory that it used before the copy, or {remedy}\n\
             If it never ran on a copy or a restored volume: quorate readmit {id} --admin ITS-ADDRESS"
        ));
    }
    for (id, leader) in nodes.iter().filter_map(|node| Some((node.id, node.diverged_leader?))) {
        text.push_str(&format!(
            "\nnode {id} has committed entries that node {leader} lacks, so it keeps its log and does not \
             follow. Stop node {id}, and save its writes with `quorate recover`"
        ));
    }
    let outlook = match nodes.iter().any(|node| has_data(node) && !node.voters.is_empty()) {
        true => "It waits for another member to send one",
        false => {
            "No member that answers has one. Start one that has, or else stop the nodes and run \
             `quorate recover --intact-part` at each"
        }
    };
    for node in nodes.iter().filter(|node| node.has_lost_snapshot) {
        text.push_str(&format!(
            "\nnode {} has lost its snapshot: check its disk. {outlook}",
            node.id
        ));
    }
    for node in nodes {
        if let Some(why) = &node.commit_obstacle {
            text.push_str(&format!("\nnode {} leads and cannot commit, because {why}", node.id));
        }
    }
    text
}

/// What is unusual about a follower.
fn concern(follower: &FollowerReport, transfer_fails: bool) -> Option<String> {
    match follower.silent_seconds {
        None => Some("has never answered this leader".to_owned()),
        Some(seconds) if seconds >= 3.0 => {
            Some(format!("last answered the leader {seconds:.0} s ago"))
        }
        Some(_) if follower.replication == "snapshot" && !transfer_fails => {
            Some("is receiving a snapshot".to_owned())
        }
        Some(_) => None,
    }
}

/// A number of bytes for people.
pub(super) fn size(bytes: u64) -> String {
    match bytes {
        0..10_000 => format!("{bytes} B"),
        10_000..10_000_000 => format!("{} kB", bytes / 1_000),
        10_000_000..10_000_000_000 => format!("{} MB", bytes / 1_000_000),
        _ => format!("{} GB", bytes / 1_000_000_000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The last line for a cluster in which node 3 is down, and whose voters change from 1, 2, 3 to these.
    fn last_line(voters: &[u64], is_joint: bool) -> String {
        let report = |id| NodeReport {
            id,
            voters: voters.iter().copied().collect(),
            old_voters: [1, 2, 3].into(),
            is_changing: true,
            is_joint,
            ..NodeReport::default()
        };
        let rows = [1, 2].map(|id| (id, MemberReport::Node(Box::new(report(id)))));
        text(&rows.into()).lines().last().expect("the table has lines").to_owned()
    }

    #[test]
    fn the_advice_on_a_change_fits_its_stage() {
        assert!(last_line(&[1, 2, 4], false).ends_with("To give it up: quorate members remove 4"));
        let stuck = last_line(&[1, 3], true);
        assert!(stuck.contains("a majority of the voters 1, 3: start node 3."), "{stuck}");
        assert_eq!(last_line(&[1, 2, 4], true), "A change of the members is in progress.");
    }
}
