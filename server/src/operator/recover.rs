//! Saves what one node has, after the majority of the nodes was lost for good.

use std::io::{self, BufRead};
use std::path::PathBuf;

use clap::Args;
use quorate::tcp::ClusterId;
use quorate::{NodeId, Salvage, Salvaged};
use serde::Serialize;

use super::backup::{refuse_terminal, report};
use super::destination::{BackupDraft, ExistingFile};
use crate::admin::lineage::BackupOrigin;
use crate::serve::options::SESSIONS;
use crate::store::{Store, count};
use crate::{CommandError, advice, logging};

/// Saves the data of one stopped node, after a majority of the nodes was lost for good
#[derive(Args, Debug)]
pub(crate) struct Recover {
    /// The file for the backup. `-` is the standard output, which must not be a terminal
    pub(crate) file: PathBuf,
    /// The node's number
    #[arg(long)]
    id: u64,
    /// The node's data directory
    #[arg(long, value_name = "DIRECTORY")]
    data: PathBuf,
    /// The name of the cluster
    #[arg(long, default_value = "quorate", value_name = "NAME")]
    cluster: String,
    /// Saves what is intact, if a file is damaged or missing
    #[arg(long)]
    intact_part: bool,
    #[command(flatten)]
    existing: ExistingFile,
    /// Does not ask for confirmation
    #[arg(long)]
    yes: bool,
    /// Prints JSON
    #[arg(long)]
    json: bool,
}

/// What was recovered, and up to which entry.
#[derive(Serialize)]
struct RecoveryResult {
    keys: u64,
    term: u64,
    index: u64,
    is_old_copy: bool,
    /// The founding id. Terms and indices compare only within one founding.
    founding: Option<String>,
}

const WARNING: &str = "\
This command changes nothing in the directory. Build a new cluster from its file only if a majority of
the nodes is lost for good. As long as a majority can be started again, start it, and nothing is lost.

  * Writes that were acknowledged may be missing: those that this node had not received.
  * Writes that were never acknowledged may be included.
  * If several nodes are left, recover each of them into a file of its own. Choose the file whose last
    entry has the highest term, and then the highest number. Leave out old copies of a directory, and
    files with another founding id than your cluster's. Keep all files.
  * Start new nodes on new directories, run `quorate init`, and load the file with `quorate restore`.
    From then on, never start the old nodes. Keep their directories until the new cluster serves the
    right data. Then delete only their folders `node`, because a new directory may lie beside that folder.
";

const OLD_COPY: &str = "\
This directory is an old copy: entries or votes that its node has acknowledged are gone. Prefer the file of
any node that is no old copy, whatever its term and index. But leave out files with another founding id,
and keep all files.
";

impl Recover {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let Recover { file, id, data, cluster, intact_part, existing, yes, json } = self;
        refuse_terminal(&file)?;
        crate::data_flag::check(&data)?;
        if !yes {
            confirm()?;
        }

        let store = Store::default();
        let directory = data.join("node");
        let cluster = ClusterId::new(cluster)?;
        let salvage =
            Salvage { directory, cluster: cluster.clone(), id: NodeId(id), sessions: SESSIONS };
        let mut draft = BackupDraft::begin(&file, existing)?;

        let salvaged = salvage.read_intact(store.clone()).await;
        let Salvaged { last, damage, is_old_copy, directories, founding, .. } =
            salvaged.map_err(|error| advice::for_recover(error, &cluster))?;

        match damage {
            Some(damage) if intact_part => logging::say(&format!("{damage}\n")),
            Some(damage) => {
                let remedy =
                    "Add --intact-part to save that part, which can lack acknowledged writes";
                return Err(format!("{damage}. {remedy}").into());
            }
            None => {}
        }
        if is_old_copy {
            logging::say(OLD_COPY);
        }

        let found = store.now();
        let origin = BackupOrigin::new(founding, NodeId(id), &directories, last.term, &found);
        draft.write(|file| found.write_backup_from(&origin.to_bytes(), file))?;
        // A survivor may be far behind, so its data replaces only a backup that is known to be older.
        draft.finish(&[])?;

        let result = RecoveryResult {
            keys: found.len() as u64,
            term: last.term.0,
            index: last.index.0,
            is_old_copy,
            founding: founding.map(|id| id.to_string()),
        };
        if json {
            return report(&file, &serde_json::to_string(&result)?);
        }

        let saved = format!("Saved {} to {}", count(result.keys), file.display());
        let entry = format!("{} of term {}", result.index, result.term);
        let founding = result.founding.map(|id| format!(" The founding id is {id}."));
        let founding = founding.unwrap_or_default();
        report(&file, &format!("{saved}. The last entry is {entry}.{founding}"))
    }
}

/// States the risks, and fails unless the operator types yes.
fn confirm() -> Result<(), CommandError> {
    logging::say(&format!("{WARNING}\nType yes to go on: "));
    let mut answer = String::new();
    io::stdin().lock().read_line(&mut answer)?;
    if answer.trim() == "yes" { Ok(()) } else { Err("nothing was done".into()) }
}
