//! Exchanges the old files of a directory for new ones. The directory itself may be a mount point, so
//! all work happens inside it, in the folder `upgrade.part`.
//!
//! 1. The new files are written to `upgrade.part/new`, and read back. The old files are only read. The
//!    old program may run again after an interruption, so the next attempt starts over.
//! 2. The old `mark` moves to `upgrade.part/old`. The old program refuses to start without it, so the
//!    new files can no longer become outdated. From here on, the next attempt continues.
//! 3. The log and the snapshots change places.
//! 4. The new `identity` replaces the old one. The new program starts from here on.
//! 5. `upgrade.part` is removed.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::Path;

use crate::convert::convert;
use crate::error::UpgradeError;

/// The format that the library writes.
const PRESENT: u64 = 6;

const WORK: &str = "upgrade.part";

pub(crate) struct Upgraded {
    pub(crate) format: u64,
    /// Whether the directory had an older format.
    pub(crate) converted: bool,
}

pub(crate) async fn upgrade(
    directory: &Path,
    open_commands: u64,
) -> Result<Upgraded, UpgradeError> {
    // The key-value server keeps its node's directory inside the one of `--data`.
    let inner = directory.join("node");
    let is_of_server =
        !directory.join("identity").exists() && inner.is_dir() && exists(&inner.join("identity"))?;
    let directory = if is_of_server { &inner } else { directory };

    // Before the lock, which would leave a file in a foreign directory.
    read_format(directory)?;
    let _lock = lock(directory)?;

    let work = directory.join(WORK);
    let found = read_format(directory)?;
    match found {
        2 => {
            let has_begun_exchange = exists(&work.join("old/mark"))?;
            if !has_begun_exchange {
                prepare(directory, &work, open_commands).await?;
            }
            exchange(directory, &work)?;
        }
        PRESENT => {}
        found => return Err(UpgradeError::UnknownFormat { path: directory.into(), found }),
    }

    // An interrupted attempt may have left the new identity's name unsynced.
    sync(directory)?;
    remove(&work)?;
    Ok(Upgraded { format: PRESENT, converted: found != PRESENT })
}

/// Step 1.
async fn prepare(directory: &Path, work: &Path, open_commands: u64) -> Result<(), UpgradeError> {
    remove(work)?;
    let written = async {
        let old = work.join("old");
        fs::create_dir_all(&old).map_err(UpgradeError::io("create", &old))?;
        refuse_other_owner(directory, work)?;
        convert(directory, &work.join("engine"), &work.join("new"), open_commands).await?;
        sync(work)?;
        sync(directory)
    };

    // The cause may be a full disk, and the old program needs that space. The first error counts.
    written.await.inspect_err(|_| drop(remove(work)))
}

/// Steps 2 to 4. Each part that an earlier attempt has done is skipped.
fn exchange(directory: &Path, work: &Path) -> Result<(), UpgradeError> {
    let old = work.join("old");
    let new = work.join("new");

    move_away(directory, &old, "mark")?;
    move_away(directory, &old, "tail")?;
    for name in ["log", "states"] {
        if exists(&new.join(name))? {
            move_away(directory, &old, name)?;
            rename(&new, directory, name)?;
        }
        sync(directory)?;
        sync(&new)?;
    }

    // `register` stays, because both formats read the same file.
    rename(&new, directory, "identity")
}

/// Moves a file or folder into `old` for good, unless it is gone already.
fn move_away(directory: &Path, old: &Path, name: &str) -> Result<(), UpgradeError> {
    if exists(&directory.join(name))? {
        rename(directory, old, name)?;
    }

    // Also after an earlier attempt, which may have ended before its syncs.
    sync(old)?;
    sync(directory)
}

/// The format in the first line of `identity`.
fn read_format(directory: &Path) -> Result<u64, UpgradeError> {
    let path = directory.join("identity");
    let bytes = fs::read(&path).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => {
            UpgradeError::NotADirectory(directory.into())
        }
        _ => UpgradeError::io("read", &path)(error),
    })?;

    let text = String::from_utf8_lossy(&bytes);
    let format = text.lines().next().and_then(|line| line.strip_prefix("quorate format "));
    let format = format.and_then(|format| format.parse().ok());
    format.ok_or_else(|| UpgradeError::damaged("identity", "its first line names no format"))
}

/// Takes the lock that a node of any format takes.
fn lock(directory: &Path) -> Result<File, UpgradeError> {
    let path = directory.join("lock");
    let file = File::options().write(true).create(true).truncate(false).open(&path);
    let file = file.map_err(UpgradeError::io("open", &path))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(UpgradeError::InUse(directory.into())),
        Err(TryLockError::Error(error)) => Err(UpgradeError::io("lock", &path)(error)),
    }
}

#[cfg(unix)]
fn refuse_other_owner(directory: &Path, work: &Path) -> Result<(), UpgradeError> {
    use std::os::unix::fs::MetadataExt;
    let owner =
        |path: &Path| fs::metadata(path).map(|it| it.uid()).map_err(UpgradeError::io("read", path));
    // This process has just created `work`, so the new files would have the same owner.
    if owner(&directory.join("identity"))? != owner(work)? {
        return Err(UpgradeError::OtherOwner(directory.into()));
    }
    Ok(())
}

#[cfg(not(unix))]
fn refuse_other_owner(_: &Path, _: &Path) -> Result<(), UpgradeError> {
    Ok(())
}

fn exists(path: &Path) -> Result<bool, UpgradeError> {
    path.try_exists().map_err(UpgradeError::io("look for", path))
}

fn rename(from: &Path, to: &Path, name: &str) -> Result<(), UpgradeError> {
    let path = from.join(name);
    fs::rename(&path, to.join(name)).map_err(UpgradeError::io("move", &path))
}

/// Makes the names in a folder durable. Windows cannot do this, and does not need it.
fn sync(folder: &Path) -> Result<(), UpgradeError> {
    if cfg!(unix) {
        File::open(folder)
            .and_then(|it| it.sync_all())
            .map_err(UpgradeError::io("sync", folder))?;
    }
    Ok(())
}

fn remove(folder: &Path) -> Result<(), UpgradeError> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(UpgradeError::io("remove", folder)),
    }
}
