//! Saves a new backup under its name, and decides whether the file that has this name may go.
//!
//! A file may go if the new backup continues it: both come from one founding and the file is no newer, or the cluster
//! was restored from the file. Any other file may be the only copy of its data.

use std::fs::File;
use std::io::{self, Seek};
use std::path::Path;

use clap::Args;
use thiserror::Error;

use crate::CommandError;
use crate::admin::lineage::{BackupOrigin, BackupSummary, Lineage};
use crate::files::{DraftFile, blame_temporary_folder, is_standard_output};
use crate::store::{backup, count};

/// What to do if the file exists.
#[derive(Args, Clone, Copy, Debug)]
pub(super) struct ExistingFile {
    /// Replaces the file, whatever it holds. Without this flag, only an earlier backup of this cluster is replaced
    #[arg(long, conflicts_with = "keep_existing")]
    replace: bool,
    /// Fails if the file exists
    #[arg(long)]
    keep_existing: bool,
}

/// Why a file stays.
#[derive(Debug, Error)]
enum KeptFile {
    #[error("exists")]
    Exists,
    #[error("cannot be checked: {0}")]
    Unreadable(#[from] io::Error),
    #[error("is no backup that this release can read")]
    NoBackup,
    #[error("is a backup of another cluster, with {}. A new cluster is another one, even under the old name. If this cluster was restored from that file, start the node that ran the restore", count(*.0))]
    OtherCluster(u64),
    #[error(
        "may have the other side's keys: a backup of a node that differs neither replaces another, nor is replaced"
    )]
    OtherSide,
    #[error("is a newer backup of this cluster")]
    Newer,
    #[error("is a backup with {}, and nothing shows that it comes from this cluster", count(*.0))]
    UnknownCluster(u64),
}

/// A backup that is being written.
pub(super) struct BackupDraft<'a> {
    draft: DraftFile,
    path: &'a Path,
    existing: ExistingFile,
}

impl<'a> BackupDraft<'a> {
    /// Refuses at once if no backup could replace the file.
    pub(super) fn begin(path: &'a Path, existing: ExistingFile) -> Result<Self, CommandError> {
        let file = DraftFile::new(path).map_err(|error| unwritable(path, &error))?;
        let draft = BackupDraft { draft: file, path, existing };
        draft.earlier_backup().map_err(|why| draft.refusal(&why))?;
        Ok(draft)
    }

    pub(super) fn write(
        &mut self,
        write: impl FnOnce(&mut File) -> io::Result<()>,
    ) -> Result<(), CommandError> {
        write(&mut self.draft.file).map_err(|error| {
            // The draft of the standard output is a temporary file.
            let is_temporary = is_standard_output(self.path);
            unwritable(self.path, &if is_temporary { blame_temporary_folder(error) } else { error })
        })
    }

    /// Whether something has the backup's name already.
    pub(super) fn meets_a_file(&self) -> bool {
        !is_standard_output(self.path) && self.path.symlink_metadata().is_ok()
    }

    /// Gives the backup its name, and returns its length. Reads it first, so that damage is noticed today.
    /// `lineages` come from the cluster's members.
    pub(super) fn finish(mut self, lineages: &[Lineage]) -> Result<u64, CommandError> {
        let path = self.path;
        let length = check(&mut self.draft.file).map_err(|error| unwritable(path, &error))?;

        // A file that appears after this look stays too.
        self.draft.may_replace = self.existing.replace || self.meets_a_file();
        let verdict = self.earlier_backup().and_then(|earlier| match earlier {
            Some(earlier) => may_replace(&earlier, &self.draft.file, lineages),
            None => Ok(()),
        });
        verdict.map_err(|why| self.refusal(&why))?;

        self.draft.finish().map_err(|error| unwritable(path, &error))?;
        Ok(length)
    }

    /// The backup that the new one would replace. `None` if there is nothing to protect.
    fn earlier_backup(&self) -> Result<Option<File>, KeptFile> {
        if self.existing.replace || !self.meets_a_file() {
            return Ok(None);
        }
        if self.existing.keep_existing {
            return Err(KeptFile::Exists);
        }

        // Opening a pipe would wait for its writer.
        let metadata = self.path.metadata()?;
        if !metadata.is_file() {
            return Err(KeptFile::NoBackup);
        }
        if metadata.len() == 0 {
            return Ok(None);
        }

        let file = File::open(self.path)?;
        origin_of(&file)?;
        Ok(Some(file))
    }

    fn refusal(&self, why: &KeptFile) -> CommandError {
        let remedy = match why {
            KeptFile::Exists => "Choose another name",
            _ => "Choose another name, or add --replace if you do not need that file",
        };
        format!("nothing was saved, because {} {why}. {remedy}", self.path.display()).into()
    }
}

fn unwritable(path: &Path, error: &io::Error) -> CommandError {
    format!("cannot write {}: {error}", path.display()).into()
}

/// The length of an undamaged backup. The file is at its beginning afterwards.
pub(super) fn check(file: &mut File) -> io::Result<u64> {
    file.rewind()?;
    backup::read(&*file, |_| Ok(()))?;
    file.rewind()?;
    Ok(file.metadata()?.len())
}

fn may_replace(mut old: &File, new: &File, lineages: &[Lineage]) -> Result<(), KeptFile> {
    if has_differing_keys(old)? || has_differing_keys(new)? {
        return Err(KeptFile::OtherSide);
    }

    let old_origin = origin_of(old)?;
    let new_origin = origin_of(new)?;
    if let (Some(old), Some(new)) = (&old_origin, &new_origin)
        && old.is_same_cluster(new)
    {
        return if old.is_ahead_of(new) { Err(KeptFile::Newer) } else { Ok(()) };
    }

    old.rewind()?;
    let summary = BackupSummary::of(&backup::read_with_frame(old, |_| Ok(()))?);
    if lineages.iter().flat_map(|it| &it.restored).any(|restored| restored.covers(&summary)) {
        return Ok(());
    }

    match old_origin {
        Some(_) => Err(KeptFile::OtherCluster(summary.keys)),
        None => Err(KeptFile::UnknownCluster(summary.keys)),
    }
}

fn has_differing_keys(mut backup: &File) -> io::Result<bool> {
    backup.rewind()?;
    backup::number::<8>(&mut backup)?;
    Ok(backup::read_text(&mut backup)?.ends_with(backup::DIFFERING))
}

/// Reads only the beginning of the backup.
fn origin_of(mut file: &File) -> Result<Option<BackupOrigin>, KeptFile> {
    file.rewind()?;
    let format = match backup::number(&mut file) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
            return Err(KeptFile::NoBackup);
        }
        format => format?,
    };
    if ![backup::FORMAT, backup::WITH_PARTS].contains(&format) {
        return Err(KeptFile::NoBackup);
    }
    Ok(BackupOrigin::after(&backup::read_text(&mut file)?))
}
