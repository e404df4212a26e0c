//! Shows all nodes of a cluster in a table.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use comfy_table::{CellAlignment, Table, presets};
use tokio::time::sleep;

use super::client::{AdminClient, AdminTarget};
use super::print;
use super::survey::Survey;
use crate::CommandError;
use crate::admin::report::{MemberReport, NodeReport};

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
    let survey = Survey::of(rows);
    let mut lines = vec![table(rows, &survey)];
    lines.extend(survey.founding());
    lines.extend(survey.unapplied());
    lines.extend(absences(rows));
    lines.extend(survey.losses());
    lines.extend(survey.links());
    lines.extend(survey.old_versions());
    lines.extend(survey.change());
    lines.join("\n")
}

fn table(rows: &BTreeMap<u64, MemberReport>, survey: &Survey) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header([
        "node", "role", "term", "lag", "entries", "snapshot", "disk", "keys", "clients",
    ]);

    for (id, row) in rows {
        match row {
            MemberReport::Node(node) => {
                table.add_row([
                    id.to_string(),
                    role(*id, node, survey).to_owned(),
                    node.term.to_string(),
                    survey.lag(Some(node.applied)),
                    node.last.to_string(),
                    node.snapshot.to_string(),
                    size(node.disk_bytes),
                    node.keys.to_string(),
                    node.clients.clone(),
                ]);
            }
            MemberReport::Unreachable(_) => {
                let lag = survey.lag(survey.acknowledged(*id));
                table.add_row([id.to_string(), "unreachable".to_owned(), String::new(), lag]);
            }
        }
    }

    // The columns from `term` to `keys` are numbers.
    for column in 2..=7 {
        if let Some(column) = table.column_mut(column) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    table.trim_fmt()
}

fn role<'a>(id: u64, node: &'a NodeReport, survey: &Survey) -> &'a str {
    if node.waits_for_init {
        "waiting"
    } else if node.is_removed {
        "removed"
    } else if survey.is_old_copy(id) {
        "old copy"
    } else if node.has_lost_snapshot {
        "no snapshot"
    } else if node.state_differs {
        "differs"
    } else if node.learners.contains(&id) {
        "learner"
    } else if node.voters.is_empty() {
        "not added"
    } else {
        &node.role
    }
}

/// Names the nodes that do not answer, and the founders that `quorate init` would miss.
fn absences(rows: &BTreeMap<u64, MemberReport>) -> Vec<String> {
    let mut lines = Vec::new();
    for (id, row) in rows {
        match row {
            MemberReport::Unreachable(why) => lines.push(format!("node {id}: {why}")),
            MemberReport::Node(node) => {
                for founder in &node.missing_founders {
                    lines.push(format!("node {id} has no answer from the founder {founder}"));
                }
            }
        }
    }
    lines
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
    fn only_a_node_that_waits_for_a_leader_may_have_more_keys() {
        let warns = |role: &str, applied| {
            let node = NodeReport {
                id: 1,
                role: role.to_owned(),
                last: 9,
                applied,
                ..NodeReport::default()
            };
            text(&[(1, MemberReport::Node(Box::new(node)))].into()).contains("may have more keys")
        };

        assert!(warns("pre-candidate", 0));
        assert!(!warns("pre-candidate", 9) && !warns("leader", 8));
    }

    #[test]
    fn the_advice_on_a_change_fits_its_stage() {
        assert!(last_line(&[1, 2, 4], false).ends_with("To give it up: quorate members remove 4"));
        let stuck = last_line(&[1, 3], true);
        assert!(stuck.contains("a majority of the voters 1, 3: start node 3."), "{stuck}");
        assert_eq!(last_line(&[1, 2, 4], true), "A change of the members is in progress.");
    }
}
