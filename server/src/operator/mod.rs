//! The commands of an operator. They use the admin interface of the nodes.

mod backup;
mod client;
mod destination;
mod forget;
mod may_stop;
mod readmit;
mod recipient;
mod recover;
mod status;
mod survey;
mod troubles;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

use clap::{Args, Subcommand};
use serde::Serialize;

pub(crate) use self::backup::{Backup, Restore};
use self::client::AdminClient;
pub(crate) use self::client::AdminTarget;
pub(crate) use self::forget::Forget;
pub(crate) use self::may_stop::MayStop;
pub(crate) use self::readmit::Readmit;
pub(crate) use self::recover::Recover;
pub(crate) use self::status::StatusCommand;
use crate::CommandError;
use crate::admin::report::{
    AcceptedReplays, Founded, INSISTS, Leader, MembersRequest, Membership, SnapshotTaken,
    TransferRequest,
};
use crate::serve::options::{CommaList, MemberAddress};

/// Founds a new, empty cluster, once. Never run it for a cluster whose data is missing
#[derive(Args, Debug)]
pub(crate) struct InitCommand {
    #[command(flatten)]
    target: AdminTarget,
}

impl InitCommand {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let client = AdminClient::new(&self.target)?;
        let founded: Founded =
            client.supervise("Asking the founders", client.post("/init", "")).await?;
        show(&self.target, &founded, || {
            format!("The cluster is founded. Its founding id is {}.", founded.founding)
        })
    }
}

/// Changes the members of the cluster
#[derive(Args, Debug)]
pub(crate) struct MembersCommand {
    #[command(subcommand)]
    change: MembersChange,
    /// Makes the change although the new voters have no majority that answers, or cannot elect a leader among
    /// them. All writes then stop until the nodes or their links return
    #[arg(long, global = true)]
    even_if_writes_stop: bool,
}

#[derive(Subcommand, Debug)]
enum MembersChange {
    /// Adds nodes that were started with `--join`, and waits until new voters have caught up
    Add {
        /// The new nodes, as ID=HOST:PORT. The address is the one for other nodes
        #[arg(required = true)]
        nodes: Vec<CommaList<MemberAddress>>,
        /// Adds them without a vote: they receive all data, but no decision needs them
        #[arg(long)]
        learner: bool,
        #[command(flatten)]
        target: AdminTarget,
    },
    /// Removes nodes. Stop them afterwards
    Remove {
        #[arg(required = true)]
        nodes: Vec<CommaList<u64>>,
        #[command(flatten)]
        target: AdminTarget,
    },
    /// Replaces a node by a new one, which was started with `--join`, in one step
    Replace {
        /// The node that goes. It may be dead
        old: u64,
        /// The new node, as ID=HOST:PORT
        new: MemberAddress,
        #[command(flatten)]
        target: AdminTarget,
    },
    /// Gives learners a vote
    Promote {
        #[arg(required = true)]
        nodes: Vec<CommaList<u64>>,
        #[command(flatten)]
        target: AdminTarget,
    },
}

impl MembersCommand {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let (mut request, target) = self.change.into_request()?;
        request.even_if_writes_stop = self.even_if_writes_stop;

        let client = AdminClient::new(&target)?;
        let body = serde_json::to_vec(&request)?;
        let change = async {
            tokio::select! {
                members = client.post("/members", body) => members,
                never = troubles::keep_telling(&client) => never,
            }
        };
        let outcome = client.supervise("Changing the members", change).await;
        let members: Membership = outcome.map_err(spell_as_flag)?;

        show(&target, &members, || describe(&members))
    }
}

impl MembersChange {
    fn into_request(self) -> Result<(MembersRequest, AdminTarget), CommandError> {
        let mut request = MembersRequest::default();
        let target = match self {
            MembersChange::Add { nodes, learner, target } => {
                request.add = addresses_by_id(items(nodes)?);
                request.as_learners = learner;
                target
            }
            MembersChange::Remove { nodes, target } => {
                request.remove = BTreeSet::from_iter(items(nodes)?);
                target
            }
            MembersChange::Replace { old, new, target } => {
                request.add = addresses_by_id(vec![new]);
                request.remove = [old].into();
                target
            }
            MembersChange::Promote { nodes, target } => {
                request.promote = BTreeSet::from_iter(items(nodes)?);
                target
            }
        };
        Ok((request, target))
    }
}

fn addresses_by_id(nodes: Vec<MemberAddress>) -> BTreeMap<u64, String> {
    nodes.into_iter().map(|node| (node.id.0, node.address)).collect()
}

fn describe(members: &Membership) -> String {
    let voters = joined(&members.voters, ", ");
    if members.learners.is_empty() {
        return format!("The voters are now {voters}.");
    }
    let learners = joined(&members.learners, ", ");
    format!("The voters are now {voters}, and the learners {learners}.")
}

/// A node's refusal names the field of the request for which this command has a flag.
fn spell_as_flag(error: CommandError) -> CommandError {
    error.to_string().replace(INSISTS, "--even-if-writes-stop").into()
}

/// Hands leadership over to another node
#[derive(Args, Debug)]
pub(crate) struct TransferCommand {
    /// The next leader. By default the present one chooses
    to: Option<u64>,
    #[command(flatten)]
    target: AdminTarget,
}

impl TransferCommand {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let client = AdminClient::new(&self.target)?;
        let transfer = serde_json::to_vec(&TransferRequest { to: self.to })?;
        let now: Leader =
            client.supervise("Handing over", client.post("/transfer", transfer)).await?;

        show(&self.target, &now, || match now.leader {
            Some(leader) => format!("Node {leader} leads now."),
            None => "The leader has changed.".to_owned(),
        })
    }
}

/// Has one node take a snapshot now, so that it can free the disk space of its log
#[derive(Args, Debug)]
pub(crate) struct SnapshotCommand {
    #[command(flatten)]
    target: AdminTarget,
}

impl SnapshotCommand {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let client = AdminClient::new(&self.target)?;
        let taken: SnapshotTaken =
            client.supervise("Taking a snapshot", client.post("/snapshot", "")).await?;
        show(&self.target, &taken, || {
            format!("Node {} has a snapshot up to entry {}.", taken.id, taken.snapshot)
        })
    }
}

/// Accepts the keys of all nodes that have other keys after a restart than before it
#[derive(Args, Debug)]
pub(crate) struct AcceptReplay {
    #[command(flatten)]
    target: AdminTarget,
}

impl AcceptReplay {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let client = AdminClient::new(&self.target)?;
        let replays: AcceptedReplays =
            client.supervise("Accepting the keys", client.post("/accept-replay", "")).await?;
        show(&self.target, &replays, || {
            let ids: Vec<String> = replays.accepted.iter().map(u64::to_string).collect();
            format!(
                "Accepted the keys of these nodes: {}. They serve once they are compared.",
                ids.join(", ")
            )
        })
    }
}

/// Prints a result, as JSON or as text.
fn show(
    target: &AdminTarget,
    result: &impl Serialize,
    text: impl FnOnce() -> String,
) -> Result<(), CommandError> {
    let line = if target.json { serde_json::to_string(result)? } else { text() };
    print(&line)
}

/// Nobody reads the output any more, as after `| head`. The command ends, and has not failed.
#[derive(Debug, thiserror::Error)]
#[error("the output is closed")]
pub(crate) struct ClosedOutput;

/// Prints a line. Unlike `println!`, it does not panic if nobody reads.
pub(crate) fn print(line: &str) -> Result<(), CommandError> {
    writeln!(std::io::stdout(), "{line}").map_err(|error| match error.kind() {
        std::io::ErrorKind::BrokenPipe => ClosedOutput.into(),
        _ => format!("cannot print: {error}").into(),
    })
}

fn joined<'a>(ids: impl IntoIterator<Item = &'a u64>, separator: &str) -> String {
    Vec::from_iter(ids.into_iter().map(u64::to_string)).join(separator)
}

/// The nodes of all arguments.
fn items<T>(lists: Vec<CommaList<T>>) -> Result<Vec<T>, CommandError> {
    let all: Vec<T> = lists.into_iter().flat_map(|list| list.0).collect();
    if all.is_empty() { Err("name at least one node".into()) } else { Ok(all) }
}
