//! A node's data directory: its owner, its format, and the lock that keeps other processes out.
//!
//! ```text
//! identity   the owner, as readable text        lock      locked while the directory is open
//! register   the peers that the node has met    log/      the write-ahead log
//!                                               states/   snapshots, in chunks
//! ```
//!
//! **Creation.** The file `identity` gets its name last, after everything else is durable. Until
//! then it is called `identity.new`, and the next start creates the directory again. So if a
//! directory has an `identity` but lacks another file, that file was lost, and it may have held
//! votes.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use quorate_spec::NodeId;
use xxhash_rust::xxh3::xxh3_64;

use crate::disk::error::OpenError;
use crate::disk::peer_directories::DirectoryId;

/// The format of the directories that this version reads and writes: `docs/log-format.md`.
const FORMAT: u64 = 6;

const IDENTITY: &str = "identity";
const LOCK: &str = "lock";

/// The name of the identity file while the directory is incomplete.
const DRAFT: &str = "identity.new";

/// The other files that an incomplete directory may contain.
const UNFINISHED: [&str; 5] = [LOCK, "log", "states", "register", "register.new"];

/// The owner of a directory. A new directory gets a new identity (thesis §3.8).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DirectoryIdentity {
    /// The cluster, as a number that its operator chose once.
    pub cluster: u64,
    /// The node.
    pub node: NodeId,
    /// A random number, not zero, that is drawn when the directory is created. It shows the peers
    /// whether a directory was lost and created again: see [`Register`](super::Register).
    pub incarnation: u64,
}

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
    /// and then [finish](Self::finish). Its id is random, unless one is given.
    pub(super) fn open(
        path: &Path,
        cluster: u64,
        node: NodeId,
        id: Option<DirectoryId>,
    ) -> Result<Directory, OpenError> {
        make(path, &private_folders()).map_err(OpenError::io("create", path))?;
        // This check comes before locking, because the lock is a file in the directory.
        if !exists(path) {
            refuse_foreign(path)?;
        }
        let lock = lock(path)?;
        let identity = path.join(IDENTITY);
        let Some(text) = text_of(&identity)? else {
            let (identity, path) = (begin(path, cluster, node, id)?, path.to_path_buf());
            return Ok(Directory { path, identity, is_new: true, _lock: lock });
        };
        let found = parse(path, &text)?;
        let path = path.to_path_buf();
        check_owner(&path, &found, cluster, node)?;
        // The process that created the directory may have been killed before this name was durable.
        sync_folder_of(&identity).map_err(OpenError::io("sync", &path))?;
        Ok(Directory { path, identity: found, is_new: false, _lock: lock })
    }

    /// Opens an existing directory, whichever node owns it.
    pub(super) fn found(path: &Path) -> Result<Directory, OpenError> {
        // This check comes before locking, because the lock is a file in the directory.
        let identity = path.join(IDENTITY);
        let missing = || OpenError::io("read", &identity)(io::ErrorKind::NotFound.into());
        let text = text_of(&identity)?.ok_or_else(missing)?;
        let lock = lock(path)?;
        let (path, identity) = (path.to_path_buf(), parse(path, &text)?);
        Ok(Directory { path, identity, is_new: false, _lock: lock })
    }

    /// Opens the existing directory of this node, and writes nothing.
    pub(super) fn read_only(
        path: &Path,
        cluster: u64,
        node: NodeId,
    ) -> Result<Directory, OpenError> {
        let identity = parse(path, &text_of(&path.join(IDENTITY))?.unwrap_or_default())?;
        check_owner(path, &identity, cluster, node)?;
        // A copy of the directory may lack the empty file. No node has that copy open then.
        let file = if path.join(LOCK).exists() { path.join(LOCK) } else { path.join(IDENTITY) };
        let lock = hold(File::open(&file).map_err(OpenError::io("open", &file))?, path)?;
        Ok(Directory { path: path.to_path_buf(), identity, is_new: false, _lock: lock })
    }

    /// Completes a new directory. Everything else in it must already be durable.
    pub(super) fn finish(&self) -> Result<(), OpenError> {
        let identity = self.path.join(IDENTITY);
        fs::rename(self.path.join(DRAFT), &identity)
            .and_then(|()| sync_folder_of(&identity))
            .map_err(OpenError::io("write", &identity))
    }

    pub(super) fn log(&self) -> PathBuf {
        self.path.join("log")
    }

    pub(super) fn register(&self) -> PathBuf {
        self.path.join("register")
    }

    pub(super) fn states(&self) -> PathBuf {
        self.path.join("states")
    }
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
    for left in UNFINISHED.into_iter().filter(|left| *left != LOCK).map(|left| path.join(left)) {
        let removed =
            if left.is_dir() { fs::remove_dir_all(&left) } else { fs::remove_file(&left) };
        match removed {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            removed => removed.map_err(OpenError::io("remove", &left))?,
        }
    }
    // Zero means that there is no directory.
    let incarnation = id.map_or_else(|| RandomState::new().hash_one(node).max(1), |id| id.0.get());
    let identity = DirectoryIdentity { cluster, node, incarnation };
    let draft = path.join(DRAFT);
    write_synced(&draft, print(&identity).as_bytes())
        .and_then(|()| sync_folder_of(&draft))
        .map_err(OpenError::io("write", &draft))?;
    Ok(identity)
}

/// Refuses a directory that has no identity but contains foreign files. The remains of an
/// interrupted creation are allowed.
fn refuse_foreign(path: &Path) -> Result<(), OpenError> {
    let is_unfinished = is_unfinished(path);
    for file in fs::read_dir(path).map_err(OpenError::io("list", path))? {
        let name = file.map_err(OpenError::io("list", path))?.file_name();
        let found = name.to_string_lossy().into_owned();
        let is_left = match found.as_str() {
            LOCK | DRAFT => true,
            found => is_unfinished && UNFINISHED.contains(&found),
        };
        // Another process may be completing the directory at this moment.
        if !is_left && !exists(path) {
            return Err(OpenError::NotOurs { path: path.to_path_buf(), found });
        }
    }
    Ok(())
}

fn lock(path: &Path) -> Result<Lock, OpenError> {
    let file = path.join(LOCK);
    let lock = private_files().open(&file).map_err(OpenError::io("open", &file))?;
    hold(lock, path)
}

fn hold(lock: File, path: &Path) -> Result<Lock, OpenError> {
    match lock.try_lock() {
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

/// The text in a file, or `None` if the file does not exist.
pub(super) fn text_of(path: &Path) -> Result<Option<String>, OpenError> {
    match fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            Err(OpenError::damaged(path, "the file is not text"))
        }
        Err(error) => Err(OpenError::io("read", path)(error)),
    }
}

/// Appends a line with the checksum of the text.
pub(super) fn sealed(text: String) -> String {
    format!("{text}checksum {:016x}\n", xxh3_64(text.as_bytes()))
}

/// Replaces a file durably and atomically.
pub(super) fn replace(path: &Path, bytes: &[u8]) -> Result<(), OpenError> {
    let new = path.with_extension("new");
    write_synced(&new, bytes)
        .and_then(|()| fs::rename(&new, path))
        .and_then(|()| sync_folder_of(path))
        .map_err(OpenError::io("write", path))
}

fn write_synced(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = private_files().truncate(true).open(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

/// Makes the name of this file or directory durable.
pub(super) fn sync_folder_of(path: &Path) -> io::Result<()> {
    // Windows cannot sync a directory, and does not need it.
    match path.parent() {
        Some(folder) if cfg!(unix) => {
            let is_here = folder.as_os_str().is_empty();
            File::open(if is_here { Path::new(".") } else { folder })?.sync_all()
        }
        _ => Ok(()),
    }
}

fn print(DirectoryIdentity { cluster, node, incarnation }: &DirectoryIdentity) -> String {
    sealed(format!(
        "quorate format {FORMAT}\ncluster {cluster:016x}\nnode {node}\nincarnation {incarnation:016x}\n"
    ))
}

fn parse(path: &Path, text: &str) -> Result<DirectoryIdentity, OpenError> {
    // Check the format first, because this version cannot read anything else in other formats.
    let format = text.lines().next().and_then(|line| line.strip_prefix("quorate format "));
    if let Some(found) = format.and_then(|format| format.parse().ok())
        && found != FORMAT
    {
        return Err(OpenError::OtherFormat { path: path.to_path_buf(), found, known: FORMAT });
    }
    let hex = |line: &str, name| u64::from_str_radix(line.strip_prefix(name)?, 16).ok();
    let read = || {
        let mut lines = text.lines().skip(1);
        let cluster = hex(lines.next()?, "cluster ")?;
        let node = NodeId(lines.next()?.strip_prefix("node ")?.parse().ok()?);
        let incarnation = hex(lines.next()?, "incarnation ")?;
        Some(DirectoryIdentity { cluster, node, incarnation })
    };
    let identity = read().filter(|identity| print(identity) == text);
    identity.ok_or_else(|| OpenError::damaged(&path.join(IDENTITY), "the content is invalid"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: u64 = 0xfeed;

    fn open(path: &Path) -> Result<Directory, OpenError> {
        let directory = Directory::open(path, CLUSTER, NodeId(1), None)?;
        if directory.is_new {
            directory.finish()?;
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
