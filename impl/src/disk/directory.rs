//! A node's data directory: its owner, its format, and the lock that keeps other processes out.
//!
//! ```text
//! identity   the owner, as readable text        lock      locked while the directory is open
//! register   the peers that the node has met    log/      the write-ahead log
//! addresses  where the peers are                states/   snapshots, in chunks
//! settings   what a restart must not forget
//! history    how far the peers have come        origin    with what the directory began
//! founding   the id that an old cluster adopted
//! ```
//!
//! **Creation.** The file `identity` gets its name last, after everything else is durable. Until
//! then it is called `identity.new`, and the next start creates the directory again. So if a
//! directory has an `identity` but lacks another file, that file was lost, and it may have held
//! votes.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::path::{Path, PathBuf};

use quorate_spec::NodeId;

use crate::disk::device::Folder;
use crate::disk::error::OpenError;
use crate::disk::identity::{DRAFT, DirectoryIdentity, IDENTITY};
use crate::disk::read_only::ReadOnly;
use crate::disk::volume::is_of_volume;
use crate::disk::{durable_marker, small_files};
use crate::peers::files::REGISTER;
use crate::peers::{self, DirectoryId};

const LOCK: &str = "lock";

/// The other files that an incomplete directory may contain. A transport writes the last six before its node starts.
pub(super) const UNFINISHED: [&str; 12] = [
    LOCK,
    "log",
    "states",
    "origin",
    "register",
    "register.new",
    "addresses",
    "addresses.new",
    "history",
    "history.new",
    "evidence",
    "evidence.new",
];

/// An open directory. No other process can open it until this value is dropped.
#[derive(Debug)]
pub(super) struct Directory {
    pub(super) path: PathBuf,
    pub(super) identity: DirectoryIdentity,
    /// The directory was just created, and the caller must fill it.
    pub(super) is_new: bool,
    _lock: Lock,
}

/// Unlocks the file when dropped. Closing the file would not be enough: a child process holds a
/// copy of it until the child runs its own program.
#[derive(Debug)]
struct Lock(File);

impl Drop for Lock {
    fn drop(&mut self) {
        // If this fails, closing the file unlocks it a moment later.
        let _ = self.0.unlock();
    }
}

impl Directory {
    /// Opens the directory of this node. If there is none, creates one, which the caller must fill
    /// and then [complete](DirectoryIdentity::complete). Its id is random, unless one is given.
    pub(super) fn open(
        path: &Path,
        cluster: u64,
        node: NodeId,
        id: Option<DirectoryId>,
    ) -> Result<Directory, OpenError> {
        make(path, &private_folders()).map_err(OpenError::io("create", path))?;

        // This check comes before locking, because the lock is a file in the directory.
        if !exists(path) {
            refuse_lost_identity(path)?;
            refuse_foreign(path)?;
        }
        let lock = lock(path)?;

        let (identity, is_new) = match DirectoryIdentity::read(&read_only(path))? {
            Some(found) => {
                check_owner(path, &found, cluster, node)?;
                (found, false)
            }
            None => (begin(path, cluster, node, id)?, true),
        };
        Ok(Directory { path: path.to_path_buf(), identity, is_new, _lock: lock })
    }

    /// Opens an existing directory, whichever node owns it.
    pub(super) fn found(path: &Path) -> Result<Directory, OpenError> {
        // This check comes before locking, because the lock is a file in the directory.
        let file = path.join(IDENTITY);
        let missing = || OpenError::io("read", &file)(io::ErrorKind::NotFound.into());
        let identity = DirectoryIdentity::read(&read_only(path))?.ok_or_else(missing)?;

        let lock = lock(path)?;
        Ok(Directory { path: path.to_path_buf(), identity, is_new: false, _lock: lock })
    }

    /// Opens the existing directory of this node, and writes nothing.
    pub(super) fn read_only(
        path: &Path,
        cluster: u64,
        node: NodeId,
    ) -> Result<Directory, OpenError> {
        let missing = || OpenError::damaged(&path.join(IDENTITY), "it is missing");
        let identity = DirectoryIdentity::read(&read_only(path))?.ok_or_else(missing)?;
        check_owner(path, &identity, cluster, node)?;
        Directory::shared(path, identity)
    }

    /// Like [`Directory::read_only`], if the file `identity` is lost. The register names the directory's id too,
    /// but the owner cannot be checked. `None` if the register is lost as well.
    pub(super) fn without_identity(
        path: &Path,
        cluster: u64,
        node: NodeId,
    ) -> Result<Option<Directory>, OpenError> {
        let register = small_files::text_of(&read_only(path), REGISTER)?;
        let Some(incarnation) = register.and_then(|text| peers::owner_of(&text)) else {
            return Ok(None);
        };
        Directory::shared(path, DirectoryIdentity { cluster, node, incarnation }).map(Some)
    }

    /// Opens the directory with a lock that other readers may hold too.
    fn shared(path: &Path, identity: DirectoryIdentity) -> Result<Directory, OpenError> {
        // A copy of the directory may lack the empty file. No node has that copy open then.
        let file = [LOCK, IDENTITY].map(|it| path.join(it)).into_iter().find(|it| it.exists());
        let file = file.unwrap_or_else(|| path.join(REGISTER));

        // On NFS, an exclusive lock needs a writable file. A shared one keeps a node out just as well.
        let lock = File::open(&file).map_err(OpenError::io("open", &file))?;
        let lock = hold(lock, File::try_lock_shared, path)?;
        Ok(Directory { path: path.to_path_buf(), identity, is_new: false, _lock: lock })
    }

    pub(super) fn log(&self) -> PathBuf {
        self.path.join("log")
    }

    /// The folder with the identity and the other small files.
    pub(super) fn root(&self) -> Folder {
        Folder::at(self.path.clone())
    }

    pub(super) fn states(&self) -> PathBuf {
        self.path.join("states")
    }
}

fn read_only(path: &Path) -> ReadOnly {
    ReadOnly(Folder::at(path.to_path_buf()))
}

fn check_owner(
    path: &Path,
    found: &DirectoryIdentity,
    cluster: u64,
    node: NodeId,
) -> Result<(), OpenError> {
    let path = path.to_path_buf();
    if found.cluster != cluster {
        return Err(OpenError::OtherCluster { path, expected: cluster, found: found.cluster });
    }
    if found.node != node {
        return Err(OpenError::OtherNode { path, expected: node, found: found.node });
    }
    Ok(())
}

/// Whether there is a node's directory at this path.
pub(super) fn exists(path: &Path) -> bool {
    path.join(IDENTITY).exists()
}

/// Whether there is an incomplete directory at this path.
pub(super) fn is_unfinished(path: &Path) -> bool {
    path.join(DRAFT).exists() && !exists(path)
}

/// Refuses a directory that has the files of a node, but no identity, and one that this process cannot look
/// into. Either may hold the only copy of the data.
pub(super) fn refuse_lost_identity(path: &Path) -> Result<(), OpenError> {
    refuse_inaccessible(&path.join(IDENTITY))?;

    let register = small_files::text_of(&read_only(path), REGISTER).ok().flatten();
    let has_register = register.is_some_and(|text| text.starts_with("quorate "));
    let is_ours = has_register || path.join("log").join(durable_marker::NAME).is_file();

    // In this order, because another process may be giving the draft its name.
    if is_ours && !path.join(DRAFT).exists() && !exists(path) {
        return Err(OpenError::damaged(&path.join(IDENTITY), "it is missing"));
    }
    Ok(())
}

/// Fails if the file system does not say whether this path exists. `Path::exists` takes that for a no.
pub(super) fn refuse_inaccessible(path: &Path) -> Result<(), OpenError> {
    match path.try_exists() {
        // Nothing exists below a plain file.
        Err(error) if error.kind() != io::ErrorKind::NotADirectory => {
            Err(OpenError::io("look for", path)(error))
        }
        _ => Ok(()),
    }
}

/// Creates the directory and its parents. Their names are durable before anything is in them.
fn make(path: &Path, builder: &DirBuilder) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }

    if let Some(above) = path.parent().filter(|above| !above.as_os_str().is_empty()) {
        // Others may keep their files in these too.
        make(above, &DirBuilder::new())?;
    }

    match builder.create(path) {
        // Another process has created it in the meantime.
        Err(_) if path.is_dir() => {}
        made => made?,
    }
    sync_name(path)
}

/// Makes the name of a node's directory durable, if that is permitted. The parent directory may
/// belong to another user, and this process may not be allowed to open it.
fn sync_name(path: &Path) -> io::Result<()> {
    match sync_folder_of(path) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        synced => synced,
    }
}

/// Starts to create a directory. First removes the remains of an interrupted attempt.
fn begin(
    path: &Path,
    cluster: u64,
    node: NodeId,
    id: Option<DirectoryId>,
) -> Result<DirectoryIdentity, OpenError> {
    // The interrupted attempt may have ended before the directory's own name was durable.
    let named = fs::canonicalize(path).and_then(|path| sync_name(&path));
    named.map_err(OpenError::io("sync the folder of", path))?;

    remove_unfinished(path)?;

    let incarnation = match id {
        Some(id) => id.0.get(),
        // Zero means that there is no directory.
        None => RandomState::new().hash_one(node).max(1),
    };
    let identity = DirectoryIdentity { cluster, node, incarnation };
    identity.write_draft(&Folder::at(path.to_path_buf()))?;
    Ok(identity)
}

/// Removes the files of an interrupted creation, except the lock, which this process holds.
fn remove_unfinished(path: &Path) -> Result<(), OpenError> {
    for name in UNFINISHED.into_iter().filter(|name| *name != LOCK) {
        let left = path.join(name);
        let removed =
            if left.is_dir() { fs::remove_dir_all(&left) } else { fs::remove_file(&left) };
        match removed {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            removed => removed.map_err(OpenError::io("remove", &left))?,
        }
    }
    Ok(())
}

/// Refuses a directory that has no identity but contains foreign files. The remains of an
/// interrupted creation are allowed, and so is what every volume may have.
fn refuse_foreign(path: &Path) -> Result<(), OpenError> {
    let is_unfinished = is_unfinished(path);
    for file in fs::read_dir(path).map_err(OpenError::io("list", path))? {
        let name = file.map_err(OpenError::io("list", path))?.file_name();
        let found = name.to_string_lossy().into_owned();
        let is_allowed = match found.as_str() {
            LOCK | DRAFT => true,
            found if is_of_volume(found) => true,
            found => is_unfinished && UNFINISHED.contains(&found),
        };

        // Another process may be completing the directory at this moment.
        if !is_allowed && !exists(path) {
            return Err(OpenError::NotOurs { path: path.to_path_buf(), found });
        }
    }
    Ok(())
}

fn lock(path: &Path) -> Result<Lock, OpenError> {
    let file = path.join(LOCK);
    let lock = private_files().open(&file).map_err(OpenError::io("open", &file))?;
    hold(lock, File::try_lock, path)
}

fn hold(
    lock: File,
    take: fn(&File) -> Result<(), TryLockError>,
    path: &Path,
) -> Result<Lock, OpenError> {
    match take(&lock) {
        Ok(()) => Ok(Lock(lock)),
        Err(TryLockError::WouldBlock) => Err(OpenError::InUse(path.to_path_buf())),
        Err(TryLockError::Error(error)) => Err(OpenError::io("lock", &path.join(LOCK))(error)),
    }
}

/// Opens a file for writing. A new one is for its owner alone.
pub(super) fn private_files() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).create(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options
}

/// Creates folders for their owner alone.
pub(super) fn private_folders() -> DirBuilder {
    let mut builder = DirBuilder::new();
    builder.recursive(false);
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder
}

/// Makes the name of this file or directory durable.
pub(super) fn sync_folder_of(path: &Path) -> io::Result<()> {
    // Windows cannot sync a directory, and does not need it.
    if !cfg!(unix) {
        return Ok(());
    }
    let Some(parent) = path.parent() else { return Ok(()) };
    let folder = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };

    let Err(error) = File::open(folder)?.sync_all() else { return Ok(()) };
    match error.kind() {
        // SMB and the shared folders of virtual machines have no sync for directories.
        io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported => Ok(()),
        _ => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::identity::{self, FORMAT, print};

    const CLUSTER: u64 = 0xfeed;

    fn open(path: &Path) -> Result<Directory, OpenError> {
        let directory = Directory::open(path, CLUSTER, NodeId(1), None)?;
        if directory.is_new {
            identity::finish(&directory.root())?;
        }
        Ok(directory)
    }

    #[test]
    fn each_directory_has_its_own_permanent_identity() -> Result<(), Box<dyn std::error::Error>> {
        let (one, two) = (tempfile::tempdir()?, tempfile::tempdir()?);
        let first = open(one.path())?.identity;
        assert_eq!(open(one.path())?.identity, first);
        assert_ne!(open(two.path())?.identity.incarnation, first.incarnation);
        Ok(())
    }

    #[test]
    fn an_open_directory_cannot_be_opened_again() -> Result<(), Box<dyn std::error::Error>> {
        let folder = tempfile::tempdir()?;
        let held = open(folder.path())?;
        assert!(matches!(open(folder.path()), Err(OpenError::InUse(_))));
        // Another thread that starts a child process holds such a copy for a moment.
        let copy = held._lock.0.try_clone()?;
        drop(held);
        open(folder.path())?;
        drop(copy);
        Ok(())
    }

    #[test]
    fn a_directory_with_foreign_files_is_refused_and_unchanged()
    -> Result<(), Box<dyn std::error::Error>> {
        let folder = tempfile::tempdir()?;
        fs::write(folder.path().join("thesis.tex"), "")?;
        assert!(
            matches!(open(folder.path()), Err(OpenError::NotOurs { found, .. }) if found == "thesis.tex")
        );
        assert_eq!(fs::read_dir(folder.path())?.count(), 1, "the directory is empty");
        Ok(())
    }

    #[test]
    fn a_directory_of_another_cluster_or_node_is_refused() -> Result<(), Box<dyn std::error::Error>>
    {
        let folder = tempfile::tempdir()?;
        open(folder.path())?;
        let other = Directory::open(folder.path(), CLUSTER + 1, NodeId(1), None);
        assert!(matches!(other, Err(OpenError::OtherCluster { found: CLUSTER, .. })));
        let other = Directory::open(folder.path(), CLUSTER, NodeId(2), None);
        assert!(matches!(other, Err(OpenError::OtherNode { found: NodeId(1), .. })));
        Ok(())
    }

    #[test]
    fn another_format_and_damage_are_different_errors() -> Result<(), Box<dyn std::error::Error>> {
        let folder = tempfile::tempdir()?;
        let path = folder.path().join(IDENTITY);
        fs::write(&path, "quorate format 99\nwhatever it says\n")?;
        assert!(matches!(
            open(folder.path()),
            Err(OpenError::OtherFormat { found: 99, known: FORMAT, .. })
        ));
        fs::write(&path, "quorate format 3\nwhatever it says\n")?;
        assert!(matches!(
            open(folder.path()),
            Err(OpenError::OtherFormat { found: 3, known: FORMAT, .. })
        ));
        for damaged in ["", "quorate format 6\n", "\u{0}"] {
            fs::write(&path, damaged)?;
            assert!(matches!(open(folder.path()), Err(OpenError::Damaged { .. })));
        }
        let mut text =
            print(&DirectoryIdentity { cluster: CLUSTER, node: NodeId(1), incarnation: 5 });
        fs::write(&path, &text)?;
        open(folder.path())?;
        text = text.replace("incarnation 0000000000000005", "incarnation 0000000000000006");
        fs::write(&path, &text)?;
        assert!(matches!(open(folder.path()), Err(OpenError::Damaged { .. })));
        Ok(())
    }
}
