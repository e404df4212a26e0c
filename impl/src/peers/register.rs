//! Remembers to which cluster this node belongs, and with which data directory it first met each other node. The
//! register is a small file beside the log.
//!
//! An id belongs to one disk. A server whose disk was emptied has forgotten its votes and what it
//! acknowledged. If it came back under its old id, it could vote twice and lose acknowledged writes
//! (bug E22). Its own new directory does not show this, but the other nodes remember the old one.
//! So the first directory that comes with an id is the only one that is ever accepted. A node never
//! removes an id from its register, and an id that was removed from the cluster must not be used
//! again.
//!
//! **Limits.** A node that never met the server before its disk was lost accepts the new directory
//! as the first one, unless a member has told it of the old one. An older copy of a directory has the
//! same number, and is recognised by its contents. `admission` does both, and corrects a first
//! meeting that came before the member's word.
//!
//! The register does not prove that the first claim to an id was true. If a node's address is
//! known, it is first met at that address, and TLS proves its id. If the address is unknown, the
//! first caller gets the id. Without TLS, anyone who answers at a known address gets it. The real
//! server is then refused until an operator removes the id: see [`forget`](crate::disk::forget).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::num::{NonZeroU16, NonZeroU64};
use std::sync::{Arc, MutexGuard};

use quorate_spec::{EntryId, Log, NodeId};
use quorate_sync::SavedValue;
use thiserror::Error;
use tracing::{info, warn};

use super::files::{FOUNDING, REGISTER, SETTINGS, SaveError, SaveFile, SavedTexts};
use super::founding::{
    Belonging, DirectoryMatch, FoundingEvent, FoundingId, FoundingPlan, PeerRecords,
};
use super::records_file::{parse, print, print_adopted};
use super::settings::Settings;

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

    /// The number that stands for this directory in files and messages: zero if there is none.
    pub(crate) fn number(directory: Option<DirectoryId>) -> u64 {
        directory.map_or(0, |DirectoryId(number)| number.get())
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
    notes: SavedValue<PeerRecords, RegisterFile>,
    /// What the other files of the directory contained when it was opened.
    addresses: Option<String>,
    history: Option<String>,
    evidence: Option<String>,
    settings: Option<Settings>,
}

#[derive(Default)]
pub(super) enum RegisterFile {
    #[default]
    None,
    At(SaveFile),
    Closed,
}

impl RegisterFile {
    pub(super) fn save(&self, name: &str, text: &str) -> Result<(), NotNoted> {
        match self {
            RegisterFile::None => Ok(()),
            RegisterFile::At(save) => save(name, text).map_err(NotNoted::Disk),
            RegisterFile::Closed => Err(NotNoted::Stopped),
        }
    }
}

impl fmt::Debug for RegisterFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RegisterFile").finish_non_exhaustive()
    }
}

/// Why a node could not be saved in the register.
#[derive(Debug, Error)]
pub(crate) enum NotNoted {
    /// The directory is closed.
    #[error("the node has stopped")]
    Stopped,
    /// The file cannot be written.
    #[error(transparent)]
    Disk(SaveError),
}

impl Register {
    /// The contents of a new file.
    pub(crate) fn fresh(node: NodeId, directory: u64, plan: FoundingPlan) -> String {
        print(&PeerRecords::fresh(node, DirectoryId::new(directory), plan))
    }

    /// The register of this node and directory, with these files. The error is the name of an invalid file.
    pub(crate) fn open(
        node: NodeId,
        directory: u64,
        texts: SavedTexts,
        save: SaveFile,
    ) -> Result<Register, &'static str> {
        let SavedTexts { register, founding, addresses, history, evidence, settings } = texts;
        let records = parse(node, directory, &register, founding.as_deref()).ok_or(REGISTER)?;
        let settings = match settings {
            Some(text) => Some(Settings::parse(&text).ok_or(SETTINGS)?),
            None => None,
        };

        let inner = RegisterState {
            notes: SavedValue::new(records, RegisterFile::At(save)),
            addresses,
            history,
            evidence,
            settings,
        };
        Ok(Register(Arc::new(inner)))
    }

    /// The contents of the file without this id. `None` if the register does not have the id.
    pub(crate) fn without(&self, id: NodeId) -> Option<String> {
        let mut notes = PeerRecords::clone(&self.notes());
        notes.met.remove(&id)?;
        Some(print(&notes))
    }

    /// The text of the address book, as the directory had it when it was opened.
    pub(super) fn saved_addresses(&self) -> Option<&str> {
        self.0.addresses.as_deref()
    }

    /// The text of the file `history`, as the directory had it when it was opened.
    pub(super) fn saved_history(&self) -> Option<&str> {
        self.0.history.as_deref()
    }

    pub(super) fn saved_evidence(&self) -> Option<&str> {
        self.0.evidence.as_deref()
    }

    /// The settings with which the node last ran. `None` in a new directory, or one of an earlier release.
    pub(crate) fn saved_settings(&self) -> Option<Settings> {
        self.0.settings
    }

    /// Replaces another file of the directory, and waits for the disk.
    pub(crate) fn save(&self, name: &str, text: &str) -> Result<(), NotNoted> {
        self.files().save(name, text)
    }

    pub(super) fn files(&self) -> MutexGuard<'_, RegisterFile> {
        self.0.notes.file()
    }

    /// The directory with which this node was met.
    pub(super) fn directory_of(&self, id: NodeId) -> Option<DirectoryId> {
        *self.notes().met.get(&id)?
    }

    /// The directory of this node itself.
    #[must_use]
    pub fn own(&self) -> Option<DirectoryId> {
        self.notes().directory
    }

    /// The directory of this node, and of each node that it has met.
    pub(crate) fn directories(&self) -> BTreeMap<NodeId, DirectoryId> {
        self.notes().directories()
    }

    /// The number of saved nodes that meet the condition.
    pub(crate) fn count(&self, condition: impl Fn(NodeId) -> bool) -> usize {
        self.notes().met.keys().filter(|id| condition(**id)).count()
    }

    /// Compares the node's directory with the saved one. Never waits for the disk.
    pub(crate) fn judge(&self, id: NodeId, directory: Option<DirectoryId>) -> DirectoryMatch {
        self.notes().judge(id, directory)
    }

    /// The fingerprint of the list of founders with which this node was started. `None` if it
    /// joined.
    pub(crate) fn founders(&self) -> Option<NonZeroU16> {
        let records = self.notes();
        records.fingerprint(records.me)
    }

    /// Whether this node's list of founders has the id.
    pub(crate) fn is_founder(&self, id: NodeId) -> bool {
        self.notes().plan.founders.contains(&id)
    }

    /// The digest of the state with which this founder began.
    pub(crate) fn first_state(&self) -> Option<u64> {
        self.notes().plan.state
    }

    pub(crate) fn belonging(&self) -> Belonging {
        self.notes().belonging()
    }

    /// The id of the cluster in which this node takes part.
    pub(crate) fn founding(&self) -> Option<FoundingId> {
        self.notes().founding()
    }

    /// Whether this node is a founder that takes no part yet.
    pub(crate) fn is_founding(&self) -> bool {
        self.notes().is_founding()
    }

    pub(crate) fn waits_for_init(&self) -> bool {
        let records = self.notes();
        records.is_founding() && records.plan.needs_init
    }

    pub(crate) fn founds_alone(&self) -> bool {
        self.notes().plan.founders.len() == 1
    }

    pub(crate) fn missing_founders(&self) -> BTreeSet<NodeId> {
        self.notes().missing()
    }

    /// Whether this founder has yet to restore the first state of its cluster.
    pub(crate) fn has_borrowed_state(&self) -> bool {
        self.notes().is_borrowed
    }

    /// Call this before the node meets a peer. It changes no file.
    pub(crate) fn follow_log(&self, log: &Log) {
        if log.last() == EntryId::ZERO {
            let _ = self.step(FoundingEvent::HasNoLog);
        }
    }

    /// Says why this founder's cluster has not begun.
    pub(crate) fn warn_of_founding(&self) {
        let missing = Vec::from_iter(self.missing_founders().iter().map(NodeId::to_string));
        if !missing.is_empty() {
            warn!(
                node = %self.notes().me, missing = missing.join(" "),
                "the new cluster has not begun: this node waits until the missing founders confirm \
                 it. If this node should have data, check its mount and its path. Otherwise start the \
                 others with the same list of founders. If one of them refuses this node, another \
                 warning gives the reason"
            );
        }
    }

    /// Saves a node, unless the register already has its id. Returns what was known before. Waits
    /// for the disk. If writing fails, the node stays unknown.
    #[cfg(test)]
    pub(crate) fn meet(
        &self,
        id: NodeId,
        directory: Option<DirectoryId>,
    ) -> Result<DirectoryMatch, NotNoted> {
        let known = self.judge(id, directory);
        self.step(FoundingEvent::Met(id, directory)).map(|_| known)
    }

    /// Changes the records, first on disk and then in memory. Returns whether a file has changed.
    pub(crate) fn step(&self, event: FoundingEvent) -> Result<bool, NotNoted> {
        self.0.notes.update(
            |records| records.step(event),
            |file, old, new| {
                // No event changes both files.
                let (name, text) = match print_adopted(new) {
                    Some(text) if print_adopted(old).is_none() => (FOUNDING, text),
                    _ if print(new) != print(old) => (REGISTER, print(new)),
                    _ => return Ok(false),
                };
                file.save(name, &text)?;

                if let Belonging::Member(Some(founding)) = new.belonging()
                    && old.belonging() != new.belonging()
                {
                    info!(node = %new.me, %founding, "this node now belongs to the cluster with this founding id");
                }
                Ok(true)
            },
        )
    }

    /// Whether the register has a file, so that saving a node waits for the disk.
    pub(crate) fn is_on_disk(&self) -> bool {
        self.own().is_some()
    }

    pub(crate) fn notes(&self) -> Arc<PeerRecords> {
        self.0.notes.get()
    }
}

/// Allows writing to the file as long as the directory is open. After this is dropped, another
/// process may open the directory, so the remaining clones of the register must not write any more.
#[derive(Debug)]
pub(crate) struct OnDisk(pub(crate) Register);

impl Drop for OnDisk {
    fn drop(&mut self) {
        *self.0.files() = RegisterFile::Closed;
    }
}
