//! Saves the data of a cluster to a file, and loads it into another cluster.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Write};
use std::path::{Path, PathBuf};

use axum::body::Bytes;
use clap::Args;
use http_body_util::BodyExt;
use hyper::Method;
use serde::Serialize;
use tokio::sync::mpsc;

use super::client::{AdminClient, AdminTarget};
use super::show;
use crate::CommandError;
use crate::admin::report::Restored;
use crate::store::{backup, count};

/// Saves all keys to a file, while the cluster works
#[derive(Args, Debug)]
pub(crate) struct Backup {
    file: PathBuf,
    #[command(flatten)]
    target: AdminTarget,
}

/// Loads a backup into a cluster without keys
#[derive(Args, Debug)]
pub(crate) struct Restore {
    file: PathBuf,
    /// Replaces keys that the cluster has. Its other keys stay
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
        let Backup { file, target } = self;
        let client = AdminClient::new(&target)?;
        let mut answer = client.send(Method::GET, "/backup", Bytes::new()).await?;
        let (sender, mut pieces) = mpsc::channel::<Bytes>(4);
        let path = file.clone();
        let saved = tokio::task::spawn_blocking(move || {
            save(&path, |out| {
                while let Some(piece) = pieces.blocking_recv() {
                    out.write_all(&piece)?;
                }
                Ok(())
            })
        });
        while let Some(frame) = answer.body_mut().frame().await {
            // If the file cannot be written, `saved` has the reason.
            if let Ok(bytes) = frame?.into_data()
                && sender.send(bytes).await.is_err()
            {
                break;
            }
        }
        drop(sender);
        let bytes = saved.await??;
        show(&target, &Saved { file: &file, bytes }, || {
            format!("Saved {bytes} bytes to {}.", file.display())
        })
    }
}

impl Restore {
    pub(crate) async fn run(self) -> Result<(), CommandError> {
        let Restore { file, overwrite, target } = self;
        checked(&file)?;
        let client = AdminClient::new(&target)?;
        let path = if overwrite { "/restore?overwrite" } else { "/restore" };
        let restored: Restored = client.post(path, fs::read(&file)?).await?;
        show(&target, &restored, || format!("Restored {}.", count(restored.keys)))
    }
}

/// Writes a backup to a file, which gets its name once it is complete. Returns its length.
pub(super) fn save(
    file: &Path,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> Result<u64, CommandError> {
    let draft = file.with_extension("part");
    let failed = |error| format!("cannot write {}: {error}", draft.display());
    let mut out = BufWriter::new(File::create(&draft).map_err(failed)?);
    write(&mut out).map_err(failed)?;
    out.flush().and_then(|()| out.get_ref().sync_all()).map_err(failed)?;
    // Reads the file again, so that a damaged backup is noticed today.
    let length = checked(&draft)?;
    fs::rename(&draft, file).map_err(failed)?;
    Ok(length)
}

/// The length of an undamaged backup.
fn checked(path: &Path) -> Result<u64, CommandError> {
    let unreadable = |error| format!("{}: {error}", path.display());
    let file = File::open(path).map_err(unreadable)?;
    let length = file.metadata().map_err(unreadable)?.len();
    backup::check(BufReader::new(file), length).map_err(unreadable)?;
    Ok(length)
}
