//! Lifts the verdict that a node runs on an old copy of its directory.

use clap::Args;

use super::client::{AdminClient, AdminTarget};
use super::show;
use crate::CommandError;
use crate::admin::report::Readmission;

const RISK: &str = "If the node runs on a copy or a restored volume, it has forgotten votes or entries. The \
    cluster can then lose acknowledged writes.";

#[derive(Args, Debug)]
pub(crate) struct Readmit {
    /// The node. Give its own admin address with --admin
    node: u64,
    /// Accepts the risk. Without this flag, the command only states it
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    target: AdminTarget,
}

impl Readmit {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let Readmit { node: id, yes, target } = self;
        if !yes {
            return Err(format!(
                "node {id} was not readmitted. {RISK} Run `quorate status` for the other remedies, or add --yes to accept the risk"
            )
            .into());
        }

        let client = AdminClient::new(&target)?;
        let request = client.post("/readmit", serde_json::to_vec(&Readmission { id })?);
        let done: Readmission = client.supervise("Readmitting", request).await?;

        show(&target, &done, || {
            format!("Node {id} is readmitted. Let it catch up before you restart it. {RISK}")
        })
    }
}
