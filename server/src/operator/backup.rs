//! Saves the data of a cluster to a file, and loads it into another cluster.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use axum::body::Body;
use clap::Args;
use http_body_util::BodyExt;
use hyper::Method;
use quorate::Salvage;
use serde::Serialize;
use tokio::time::timeout;

use super::client::{AdminClient, AdminTarget};
use super::destination::{BackupDraft, ExistingFile, check};
use super::{print, show};
use crate::admin::lineage::Lineage;
use crate::admin::report::{MemberReport, Restored};
use crate::admin::stream::{self, STALL};
use crate::files::{blame_temporary_folder, is_dash_on_terminal, is_standard_output, temporary};
use crate::store::{Store, count};
use crate::{CommandError, advice, logging, secrets};

/// Saves all keys to a file, while the cluster works
#[derive(Args, Debug)]
pub(crate) struct Backup {
    /// The file for the backup. `-` is the standard output, which must not be a terminal
    pub(crate) file: PathBuf,
    #[command(flatten)]
    existing: ExistingFile,
    /// Saves the keys of a node that refuses its clients, because its keys differ from the other members' keys
    #[arg(long)]
    differing: bool,
    #[command(flatten)]
    target: AdminTarget,
}

/// Loads a backup into a cluster without keys
#[derive(Args, Debug)]
pub(crate) struct Restore {
    /// The backup, or a node's `differing-INDEX.export`. `-` is the standard input, which must not be a terminal
    file: PathBuf,
    /// Replaces keys that the cluster has, even if their values are newer. Its other keys stay
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    target: AdminTarget,
}

#[derive(Serialize)]
struct Saved<'a> {
    file: &'a Path,
    bytes: u64,
}

impl Backup {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let Backup { file, existing, differing, target } = self;
        refuse_terminal(&file)?;

        let client = AdminClient::new(&target)?;
        let mut draft = BackupDraft::begin(&file, existing)?;

        let path = if differing { "/backup?differing" } else { "/backup" };
        let receive = async {
            let mut body = client.send(Method::GET, path, Body::empty()).await?.into_body();
            let stalled = |_| "the node sends no more of the backup: try again";
            while let Some(frame) = timeout(STALL, body.frame()).await.map_err(stalled)? {
                let bytes = frame?.into_data().unwrap_or_default();
                draft.write(|file| file.write_all(&bytes))?;
                client.moved.fetch_add(bytes.len() as u64, Relaxed);
            }
            if draft.meets_a_file() { lineages(&client).await } else { Ok(Vec::new()) }
        };
        let lineages = client.supervise("Saving the backup", receive).await?;

        let bytes = draft.finish(&lineages)?;
        if target.json {
            return report(&file, &serde_json::to_string(&Saved { file: &file, bytes })?);
        }
        report(&file, &format!("Saved {bytes} bytes to {}.", file.display()))
    }
}

/// What the members that answer know of their cluster's past.
async fn lineages(client: &AdminClient) -> Result<Vec<Lineage>, CommandError> {
    let rows: BTreeMap<u64, MemberReport> = client.get("/nodes").await?;
    let nodes = rows.values().filter_map(MemberReport::node);
    Ok(nodes.map(|node| node.lineage.clone()).collect())
}

impl Restore {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let Restore { file, overwrite, target } = self;
        let mut backup =
            open(&file).map_err(|error| secrets::unreadable("backup", &file, &error))?;
        let checked = match check(&mut backup) {
            Err(_) if file.extension().is_some_and(|it| it == "export") => convert(&file).await,
            checked => checked.map(|_| backup),
        };
        let mut backup = checked.map_err(|error| format!("{}: {error}", secrets::shown(&file)))?;

        let client = AdminClient::new(&target)?;
        let moved = Arc::clone(&client.moved);
        let send = move |out: &mut dyn Write| loop {
            match io::copy(&mut (&mut backup).take(1 << 20), out)? {
                0 => return Ok(()),
                bytes => moved.fetch_add(bytes, Relaxed),
            };
        };

        let path = if overwrite { "/restore?overwrite" } else { "/restore" };
        let restore = async { client.post(path, stream::body(send)).await };
        let restored: Restored =
            client.supervise("Restoring", restore).await.map_err(advice::for_restore)?;
        show(&target, &restored, || format!("Restored {}.", count(restored.keys)))
    }
}

/// Turns the export in which a node has saved its differing keys into a backup.
async fn convert(export: &Path) -> io::Result<File> {
    let store = Store::default();
    Salvage::read_export(export, store.clone()).await?;

    let mut backup = temporary()?;
    store.now().write_backup(&mut backup).map_err(blame_temporary_folder)?;
    check(&mut backup)?;
    Ok(backup)
}

/// A restore reads its backup twice, so the standard input needs a copy.
fn open(file: &Path) -> io::Result<File> {
    let is_dash = file == Path::new("-");
    if is_dash && io::stdin().is_terminal() {
        return Err(io::Error::other(
            "the standard input is a terminal. Redirect it from a backup, and leave out -t under \
             `ssh -t` or `kubectl exec -t`. For a file named -, write ./-",
        ));
    }

    let is_pipe = file == Path::new("/dev/stdin") && !file.is_file();
    if !is_dash && !is_pipe {
        return File::open(file);
    }

    let mut copy = temporary()?;
    io::copy(&mut io::stdin(), &mut copy).map_err(blame_temporary_folder)?;
    Ok(copy)
}

/// Prints a result. It goes to the standard error if the standard output has the backup.
pub(super) fn report(file: &Path, line: &str) -> Result<(), CommandError> {
    if !is_standard_output(file) {
        return print(line);
    }
    logging::say(&format!("{line}\n"));
    Ok(())
}

/// Refuses to write a backup to `-` on a terminal. Under `ssh -t … > file`, the operator expects the
/// backup in `file`, and a success would hide that it is not there.
pub(super) fn refuse_terminal(file: &Path) -> Result<(), CommandError> {
    if !is_dash_on_terminal(file) {
        return Ok(());
    }

    let error = "the standard output is a terminal, which cannot take a backup. Redirect it, and leave \
                 out -t under `ssh -t` or `kubectl exec -t`. For a file named -, write ./-";
    Err(error.into())
}
