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
    /// Prints JSON
    #[arg(long)]
    json: bool,
}

impl Forget {
    pub(crate) fn run(self) -> Result<(), CommandError> {
        let Forget { node, data, json } = self;
        crate::data_flag::check(&data)?;

        let forgotten = quorate::disk::forget(data.join("node"), NodeId(node))?;

        print(&match (json, forgotten) {
            (true, _) => serde_json::json!({ "forgotten": forgotten }).to_string(),
            (false, true) => format!("Forgot node {node}."),
            (false, false) => format!("This node has never met node {node}."),
        })
    }
}
