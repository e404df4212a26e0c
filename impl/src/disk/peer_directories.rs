//! Remembers with which data directory this node first met each other node. The register is a small
//! file beside the log.
//!
//! An id belongs to one disk. A server whose disk was emptied has forgotten its votes and what it
//! acknowledged. If it came back under its old id, it could vote twice and lose acknowledged writes
//! (bug E22). Its own new directory does not show this, but the other nodes remember the old one.
//! So the first directory that comes with an id is the only one that is ever accepted. A node never
//! removes an id from its register, and an id that was removed from the cluster must not be used
//! again.
//!
//! **Limits.** A node that never met the server before its disk was lost accepts the new directory
//! as the first one. An older copy of a directory is not detected, because it has the same number.
//!
//! The register does not prove that the first claim to an id was true. If a node's address is
//! known, it is first met at that address, and TLS proves its id. If the address is unknown, the
//! first caller gets the id. Without TLS, anyone who answers at a known address gets it. The real
//! server is then refused until an operator removes the id: see [`forget`].

use std::collections::BTreeSet;
use std::fmt::{self, Write};
use std::num::{NonZeroU16, NonZeroU64};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use quorate_spec::NodeId;
use thiserror::Error;

use crate::disk::directory::{self, Directory, DirectoryIdentity};
use crate::disk::error::OpenError;
use crate::disk::founding::{DirectoryMatch, PeerRecords};
use crate::runtime::lock::lock;

/// The number of a directory: a random number, not zero, that is drawn when the directory is
/// created.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct DirectoryId(pub NonZeroU64);

impl DirectoryId {
    /// The directory with this number, or `None` for zero.
    #[must_use]
    pub fn new(number: u64) -> Option<DirectoryId> {
        NonZeroU64::new(number).map(DirectoryId)
    }
}

impl fmt::Display for DirectoryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The directories of the nodes that this node has met. Clones share the same register.
///
/// The default is for a node without a directory, as in tests. It remembers other nodes as long as
/// it runs. Having no directory counts as a value of its own. So nodes without one accept each
/// other after every restart. But a node that first came with a directory is refused without one,
/// and the other way round.
#[derive(Clone, Debug, Default)]
pub struct Register(Arc<RegisterState>);

#[derive(Debug, Default)]
struct RegisterState {
    own: Option<DirectoryId>,
    notes: Mutex<PeerRecords>,
    /// Where the notes are written. A writer holds this lock as long as the disk takes, but locks
    /// `notes` only to read or replace them. So readers never wait for the disk.
    file: Mutex<RegisterFile>,
}

#[derive(Debug, Default)]
enum RegisterFile {
    #[default]
    None,
    At(PathBuf),
    Closed,
}

/// Why a node could not be saved in the register.
#[derive(Debug, Error)]
pub(crate) enum NotNoted {
    /// The directory is closed.
    #[error("the node has stopped")]
    Stopped,
    /// The file cannot be written.
    #[error(transparent)]
    Disk(#[from] OpenError),
}

impl Register {
    /// The contents of a new file. A node that joins later has no founders.
    pub(super) fn fresh(own: &DirectoryIdentity, founders: BTreeSet<NodeId>) -> Vec<u8> {
        print(own.incarnation, &PeerRecords::fresh(own.node, founders)).into_bytes()
    }

    /// Reads the register from its file.
    pub(super) fn open(path: &Path, own: &DirectoryIdentity) -> Result<Register, OpenError> {
        let text = directory::text_of(path)?;
        let text = text.ok_or_else(|| OpenError::damaged(path, "it is missing"))?;
        let notes = parse(own, &text);
        let notes = notes.ok_or_else(|| OpenError::damaged(path, "the content is invalid"))?;
        let inner = RegisterState {
            own: DirectoryId::new(own.incarnation),
            notes: Mutex::new(notes),
            file: Mutex::new(RegisterFile::At(path.to_path_buf())),
        };
        Ok(Register(Arc::new(inner)))
    }

    /// The directory of this node itself.
    #[must_use]
    pub fn own(&self) -> Option<DirectoryId> {
        self.0.own
    }

    /// The number of saved nodes that `is` accepts.
    pub(crate) fn count(&self, is: impl Fn(NodeId) -> bool) -> usize {
        self.notes().met.keys().filter(|id| is(**id)).count()
    }

    /// Compares the node's directory with the saved one. Never waits for the disk.
    pub(crate) fn judge(&self, id: NodeId, directory: Option<DirectoryId>) -> DirectoryMatch {
        self.notes().judge(id, directory)
    }

    /// The fingerprint of the list of founders with which this node was started. `None` if it
    /// joined.
    pub(crate) fn founders(&self) -> Option<NonZeroU16> {
        self.notes().fingerprint()
    }

    /// Whether a node with this fingerprint can belong to the same cluster.
    pub(crate) fn fits(&self, id: NodeId, founders: Option<NonZeroU16>) -> bool {
        self.notes().fits(id, founders)
    }

    /// The founders that have not confirmed this node yet. The node takes part once there are none.
    pub(crate) fn missing_founders(&self) -> BTreeSet<NodeId> {
        self.notes().missing.clone()
    }

    /// Saves a node, unless the register already has its id. Returns what was known before. Waits
    /// for the disk. If writing fails, the node stays unknown.
    pub(crate) fn meet(
        &self,
        id: NodeId,
        directory: Option<DirectoryId>,
    ) -> Result<DirectoryMatch, NotNoted> {
        let file = lock(&self.0.file);
        // The node may have come on two connections at the same time.
        let known = self.judge(id, directory);
        if known == DirectoryMatch::No {
            let mut notes = self.notes().clone();
            notes.met.insert(id, directory);
            self.write(&file, notes)?;
        }
        Ok(known)
    }

    /// A founder that this node has saved has confirmed this node. Returns whether it was the last
    /// one: then this node takes part, also after a restart. Only the last confirmation waits for
    /// the disk.
    pub(crate) fn confirmed_by(&self, id: NodeId) -> Result<bool, NotNoted> {
        let file = lock(&self.0.file);
        let mut notes = self.notes().clone();
        let is_last = notes.missing.remove(&id) && notes.missing.is_empty();
        if is_last {
            self.write(&file, notes)?;
        } else {
            *self.notes() = notes;
        }
        Ok(is_last)
    }

    /// Replaces the notes, first on disk and then in memory.
    fn write(&self, file: &RegisterFile, notes: PeerRecords) -> Result<(), NotNoted> {
        match (file, self.0.own) {
            (RegisterFile::At(path), Some(DirectoryId(own))) => {
                directory::replace(path, print(own.get(), &notes).as_bytes())?;
            }
            (RegisterFile::Closed, _) => return Err(NotNoted::Stopped),
            _ => {}
        }
        *self.notes() = notes;
        Ok(())
    }

    /// Whether the register has a file, so that saving a node waits for the disk.
    pub(crate) fn is_on_disk(&self) -> bool {
        self.0.own.is_some()
    }

    fn notes(&self) -> MutexGuard<'_, PeerRecords> {
        lock(&self.0.notes)
    }
}

/// Removes an id from the register of a node that is not running. The next directory that comes
/// with this id is then accepted as the first. Use this if another server took the id first, by
/// mistake or on purpose. **Never use it for a server that has lost its disk**, because that server
/// could vote twice. Returns whether the register had the id.
///
/// # Errors
/// [`OpenError`] says what is wrong with the directory, for example that a running node has it
/// open. Nothing has changed then.
pub fn forget(directory: impl AsRef<Path>, id: NodeId) -> Result<bool, OpenError> {
    let directory = Directory::found(directory.as_ref())?;
    let (path, own) = (directory.register(), directory.identity);
    let mut notes = Register::open(&path, &own)?.notes().clone();
    let was_met = notes.met.remove(&id).is_some();
    if was_met {
        directory::replace(&path, print(own.incarnation, &notes).as_bytes())?;
    }
    Ok(was_met)
}

/// Allows writing to the file as long as the directory is open. After this is dropped, another
/// process may open the directory, so the remaining clones of the register must not write any more.
#[derive(Debug)]
pub(super) struct OnDisk(pub(super) Register);

impl Drop for OnDisk {
    fn drop(&mut self) {
        *lock(&self.0.0.file) = RegisterFile::Closed;
    }
}

/// The word before the list of founders: the first one until all founders have confirmed this node,
/// and the second one afterwards.
const FOUNDING: &str = "founding";
const FOUNDED: &str = "founded";

fn print(own: u64, notes: &PeerRecords) -> String {
    // The first line contains the directory's number, so the file of another directory is invalid
    // here.
    let mut text = format!("quorate register of {own:016x}\n");
    if !notes.founders.is_empty() {
        text += if notes.missing.is_empty() { FOUNDED } else { FOUNDING };
        for id in &notes.founders {
            // Writing to a string cannot fail.
            let _ = write!(text, " {id}");
        }
        text.push('\n');
    }
    for (id, directory) in &notes.met {
        let number = directory.map_or(0, |DirectoryId(number)| number.get());
        // Cannot fail either.
        let _ = writeln!(text, "node {id} directory {number:016x}");
    }
    directory::sealed(text)
}

fn parse(own: &DirectoryIdentity, text: &str) -> Option<PeerRecords> {
    let mut notes = PeerRecords::default();
    for line in text.lines().skip(1) {
        let (word, rest) = line.split_once(' ')?;
        match word {
            FOUNDING | FOUNDED => {
                let ids = rest.split(' ').map(|id| id.parse().ok().map(NodeId));
                notes = PeerRecords::fresh(own.node, ids.collect::<Option<_>>()?);
                if word == FOUNDED {
                    notes.missing.clear();
                }
            }
            "node" => {
                let (id, directory) = rest.split_once(" directory ")?;
                let directory = u64::from_str_radix(directory, 16).ok()?;
                notes.met.insert(NodeId(id.parse().ok()?), DirectoryId::new(directory));
            }
            _ => break,
        }
    }
    (print(own.incarnation, &notes) == text).then_some(notes)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const OWN: DirectoryIdentity =
        DirectoryIdentity { cluster: 7, node: NodeId(9), incarnation: 0xfeed };
    const ONE: NodeId = NodeId(1);
    const TWO: NodeId = NodeId(2);

    fn directory(number: u64) -> Option<DirectoryId> {
        DirectoryId::new(number)
    }

    fn fresh(folder: &Path) -> Result<(PathBuf, Register), Box<dyn std::error::Error>> {
        let path = folder.join("register");
        fs::write(&path, Register::fresh(&OWN, BTreeSet::new()))?;
        let register = Register::open(&path, &OWN)?;
        Ok((path, register))
    }

    #[test]
    fn only_the_first_directory_of_an_id_is_ever_accepted() -> Result<(), Box<dyn std::error::Error>>
    {
        let folder = tempfile::tempdir()?;
        let (path, register) = fresh(folder.path())?;
        assert_eq!(register.own(), directory(OWN.incarnation));
        assert_eq!(register.judge(ONE, directory(5)), DirectoryMatch::No);
        assert_eq!(register.meet(ONE, directory(5))?, DirectoryMatch::No);
        assert_eq!(register.meet(TWO, None)?, DirectoryMatch::No);
        for register in [register, Register::open(&path, &OWN)?] {
            assert_eq!(register.count(|_| true), 2);
            assert_eq!(register.count(|id| id == TWO), 1);
            assert_eq!(register.judge(ONE, directory(5)), DirectoryMatch::Same);
            assert_eq!(register.judge(ONE, directory(6)), DirectoryMatch::Other);
            assert_eq!(
                register.judge(ONE, None),
                DirectoryMatch::Other,
                "node 1 had a directory before"
            );
            assert_eq!(register.judge(TWO, None), DirectoryMatch::Same);
            assert_eq!(
                register.judge(TWO, directory(5)),
                DirectoryMatch::Other,
                "node 2 had no directory before"
            );
            assert_eq!(
                register.meet(ONE, directory(6))?,
                DirectoryMatch::Other,
                "the register keeps the first directory"
            );
        }
        Ok(())
    }

    #[test]
    fn a_founder_needs_all_confirmations_again_after_a_restart()
    -> Result<(), Box<dyn std::error::Error>> {
        let folder = tempfile::tempdir()?;
        let path = folder.path().join("register");
        fs::write(&path, Register::fresh(&OWN, [ONE, TWO, OWN.node].into()))?;
        let register = Register::open(&path, &OWN)?;
        assert_eq!(register.missing_founders(), [ONE, TWO].into());
        assert!(!register.confirmed_by(ONE)?);
        assert_eq!(register.missing_founders(), [TWO].into());

        let register = Register::open(&path, &OWN)?;
        assert_eq!(
            register.missing_founders(),
            [ONE, TWO].into(),
            "the founders must confirm again"
        );
        assert!(!register.confirmed_by(TWO)?);
        assert!(!register.confirmed_by(TWO)?, "the same confirmation does not count twice");
        assert!(register.confirmed_by(ONE)?);
        assert_eq!(Register::open(&path, &OWN)?.missing_founders(), BTreeSet::new());
        assert_eq!(Register::open(&path, &OWN)?.founders(), register.founders());
        Ok(())
    }

    #[test]
    fn a_register_in_memory_remembers_peers() {
        let register = Register::default();
        assert_eq!((register.own(), register.is_on_disk()), (None, false));
        assert!(matches!(register.meet(ONE, directory(5)), Ok(DirectoryMatch::No)));
        assert_eq!(register.clone().judge(ONE, directory(6)), DirectoryMatch::Other);
    }

    #[test]
    fn a_damaged_or_missing_register_is_refused() -> Result<(), Box<dyn std::error::Error>> {
        let folder = tempfile::tempdir()?;
        let (path, register) = fresh(folder.path())?;
        register.meet(ONE, directory(5))?;
        let whole = fs::read(&path)?;
        for at in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged[at] ^= 1;
            for damaged in [damaged, whole[..at].to_vec()] {
                fs::write(&path, damaged)?;
                let opened = Register::open(&path, &OWN);
                assert!(matches!(opened, Err(OpenError::Damaged { .. })), "byte {at}");
            }
        }
        fs::write(&path, &whole)?;
        Register::open(&path, &OWN)?;
        let of_another = Register::open(&path, &DirectoryIdentity { incarnation: 5, ..OWN });
        assert!(matches!(of_another, Err(OpenError::Damaged { .. })));
        fs::remove_file(&path)?;
        let missing = Register::open(&path, &OWN);
        assert!(missing.is_err_and(|error| error.to_string().contains("it is missing")));
        Ok(())
    }

    #[test]
    fn a_peer_is_known_only_once_it_is_on_disk() -> Result<(), Box<dyn std::error::Error>> {
        let folder = tempfile::tempdir()?;
        let (path, register) = fresh(folder.path())?;
        register.meet(ONE, directory(5))?;
        // This folder keeps the register from writing its file.
        let in_the_way = path.with_extension("new");
        fs::create_dir(&in_the_way)?;
        assert!(matches!(register.meet(TWO, directory(6)), Err(NotNoted::Disk(_))));
        assert_eq!(register.judge(TWO, directory(6)), DirectoryMatch::No);
        assert_eq!(register.judge(ONE, directory(5)), DirectoryMatch::Same);
        fs::remove_dir(&in_the_way)?;
        assert_eq!(register.meet(TWO, directory(6))?, DirectoryMatch::No);
        assert_eq!(Register::open(&path, &OWN)?.judge(TWO, directory(6)), DirectoryMatch::Same);
        Ok(())
    }

    #[test]
    fn a_closed_register_is_never_written_again() -> Result<(), Box<dyn std::error::Error>> {
        let folder = tempfile::tempdir()?;
        let (path, register) = fresh(folder.path())?;
        drop(OnDisk(register.clone()));
        assert!(matches!(register.meet(ONE, directory(5)), Err(NotNoted::Stopped)));
        assert_eq!(Register::open(&path, &OWN)?.count(|_| true), 0);
        Ok(())
    }

    #[test]
    fn an_operator_can_remove_an_id_while_the_node_is_stopped()
    -> Result<(), Box<dyn std::error::Error>> {
        let folder = tempfile::tempdir()?;
        assert!(
            matches!(forget(folder.path(), ONE), Err(OpenError::Io { .. })),
            "the folder belongs to no node"
        );
        assert_eq!(fs::read_dir(folder.path())?.count(), 0, "the folder stays empty");
        let running = Directory::open(folder.path(), 7, TWO, None)?;
        let (path, own) = (running.register(), running.identity);
        fs::write(&path, Register::fresh(&own, BTreeSet::new()))?;
        running.finish()?;
        let register = Register::open(&path, &own)?;
        register.meet(ONE, directory(5))?;
        register.meet(TWO, None)?;
        assert!(matches!(forget(folder.path(), ONE), Err(OpenError::InUse(_))));
        drop(running);
        assert!(forget(folder.path(), ONE)?);
        assert!(!forget(folder.path(), ONE)?, "the node was already removed");
        let register = Register::open(&path, &own)?;
        assert_eq!(register.judge(ONE, directory(6)), DirectoryMatch::No);
        assert_eq!(
            register.judge(TWO, None),
            DirectoryMatch::Same,
            "the other nodes stay in the register"
        );
        Ok(())
    }

    #[test]
    fn removing_an_id_reports_a_damaged_identity_file() -> Result<(), Box<dyn std::error::Error>> {
        let folder = tempfile::tempdir()?;
        fs::write(folder.path().join("identity"), [0xff; 40])?;
        assert!(matches!(forget(folder.path(), ONE), Err(OpenError::Damaged { .. })));
        Ok(())
    }
}
