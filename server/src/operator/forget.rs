//! Makes a stopped node forget with which data directory it has met another one.

use std::path::PathBuf;

use clap::Args;
use quorate::NodeId;

use super::print;
use crate::CommandError;

/// Makes a stopped node forget an id that another server took by mistake. Never use it for a lost disk
#[derive(Args, Debug)]
pub(crate) struct Forget {
    /// The id to forget. A node that lost its disk and came back under this id could vote twice
    node: u64,
    /// The data directory of the stopped node that refuses the id
    #[arg(long, value_name = "DIRECTORY")]
    data: PathBuf,
    /// Forgets the id although it is a member. If that member has ever run, the cluster can lose acknowledged writes
    #[arg(long)]
    even_if_writes_are_lost: bool,
    /// Prints JSON
    #[arg(long)]
    json: bool,
}

impl Forget {
    pub(crate) fn run(self) -> Result<(), CommandError> {
        let Forget { node, data, even_if_writes_are_lost, json } = self;
        crate::data_flag::check(&data)?;

        let directory = data.join("node");
        if !even_if_writes_are_lost && quorate::disk::has_member(&directory, NodeId(node))? {
            return Err(format!(
                "nothing was forgotten, because node {node} is a member. On another disk, it would lack its \
                 votes and entries, and the cluster could lose acknowledged writes. Start this node again, and \
                 give the other server a new id: quorate members replace {node} ID=HOST:PORT. If no majority \
                 can start, use `quorate recover`"
            )
            .into());
        }

        let forgotten = quorate::disk::forget(directory, NodeId(node))?;

        print(&match (json, forgotten) {
            (true, _) => serde_json::json!({ "forgotten": forgotten }).to_string(),
            (false, true) => format!("Forgot node {node}."),
            (false, false) => format!("This node has never met node {node}."),
        })
    }
}
