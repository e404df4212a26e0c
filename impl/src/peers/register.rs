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
//! as the first one, unless a member has told it of the old one. An older copy of a directory has the
//! same number, and is recognised by its contents. `admission` does both, and corrects a first
//! meeting that came before the member's word.
//!
//! The register does not prove that the first claim to an id was true. If a node's address is
//! known, it is first met at that address, and TLS proves its id. If the address is unknown, the
//! first caller gets the id. Without TLS, anyone who answers at a known address gets it. The real
//! server is then refused until an operator removes the id: see [`forget`](crate::disk::forget).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write};
use std::num::{NonZeroU16, NonZeroU64};
use std::sync::{Arc, MutexGuard};

use quorate_spec::{EntryId, Index, NodeId, Term};
use quorate_sync::SavedValue;
use thiserror::Error;

use super::files::{REGISTER, SETTINGS, SaveError, SaveFile, SavedTexts, sealed};
use super::first_state::{ChoiceEvent, StateChoice, StateExtent, StateOffer};
use super::founder_letter::FounderLetter;
use super::founding::{DirectoryMatch, FoundingEvent, PeerRecords};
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
    own: Option<DirectoryId>,
    node: Option<NodeId>,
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
    /// The contents of a new file. A node that joins later has no founders.
    pub(crate) fn fresh(node: NodeId, directory: u64, founders: BTreeSet<NodeId>) -> String {
        print(directory, &PeerRecords::fresh(node, founders))
    }

    /// Like [`Register::fresh`], for founders that begin with the state that has this digest. `open` describes a
    /// state that another founder's may replace.
    pub(crate) fn fresh_with_state(
        node: NodeId,
        directory: u64,
        founders: BTreeSet<NodeId>,
        digest: Option<u64>,
        open: Option<StateExtent>,
    ) -> String {
        let fresh = PeerRecords::fresh(node, founders);
        let open = open.filter(|_| !fresh.missing.is_empty());
        let state = StateChoice { digest, open, is_borrowed: false };
        print(directory, &PeerRecords { state, ..fresh })
    }

    /// The register of this node and directory, with these files. The error is the name of an invalid file.
    pub(crate) fn open(
        node: NodeId,
        directory: u64,
        texts: SavedTexts,
        save: SaveFile,
    ) -> Result<Register, &'static str> {
        let SavedTexts { register, addresses, history, evidence, settings } = texts;
        let records = parse(node, directory, &register).ok_or(REGISTER)?;
        let settings = match settings {
            Some(text) => Some(Settings::parse(&text).ok_or(SETTINGS)?),
            None => None,
        };

        let inner = RegisterState {
            own: DirectoryId::new(directory),
            node: Some(node),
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
        Some(print(self.0.own?.0.get(), &notes))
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
        self.0.own
    }

    /// The directory of this node, and of each node that it has met.
    pub(crate) fn directories(&self) -> BTreeMap<NodeId, DirectoryId> {
        self.notes().directories().chain(self.0.node.zip(self.0.own)).collect()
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
        self.notes().fingerprint(self.0.node?)
    }

    /// Whether this node's list of founders has the id.
    pub(crate) fn is_founder(&self, id: NodeId) -> bool {
        self.notes().founders.contains(&id)
    }

    pub(crate) fn founder_count(&self) -> usize {
        self.notes().founders.len()
    }

    /// The founders that have not confirmed this node yet. The node takes part once there are none.
    pub(crate) fn missing_founders(&self) -> BTreeSet<NodeId> {
        self.notes().missing.clone()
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

    /// A founder that this node has saved has confirmed this node. Returns whether it was the last
    /// one: then this node takes part, also after a restart. Only the last confirmation waits for
    /// the disk.
    #[cfg(test)]
    pub(crate) fn confirmed_by(
        &self,
        id: NodeId,
        founders: Option<NonZeroU16>,
    ) -> Result<bool, NotNoted> {
        self.step(FoundingEvent::Confirmed(id, founders))
    }

    pub(crate) fn choice(&self) -> StateChoice {
        self.notes().state
    }

    /// Whether this founder and the one with this offer can still agree on a first state.
    pub(crate) fn can_agree_with(&self, offer: StateOffer) -> bool {
        let notes = self.notes();
        notes.state.can_weigh(offer) && !notes.lacks_median()
    }

    /// Whether this founder has borrowed its first state, or may still do so.
    pub(crate) fn may_lack_state(&self) -> bool {
        let choice = self.choice();
        choice.is_open() || choice.is_borrowed
    }

    /// Returns whether the choice has changed, and waits for the disk then.
    pub(crate) fn choose(&self, event: ChoiceEvent) -> Result<bool, NotNoted> {
        self.step(FoundingEvent::Choice(event))
    }

    /// What this founder sends to one with another fingerprint.
    pub(crate) fn offer(&self) -> Option<Vec<u8>> {
        let notes = self.notes();
        Some(notes.state.offer()?.to_bytes(&notes.founders))
    }

    /// `None` unless these bytes are the offer of a founder with the same list.
    pub(crate) fn read_offer(&self, sent: &[u8]) -> Option<StateOffer> {
        StateOffer::parse(sent, &self.notes().founders)
    }

    /// What this founder tells another one, on a transport without the built-in handshake.
    pub(crate) fn letter(&self) -> FounderLetter {
        self.notes().letter(self.0.node.unwrap_or_default(), DirectoryId::number(self.0.own))
    }

    /// Notes what another founder has told this one, and waits for the disk. The error says what to do.
    pub(crate) fn hear(&self, from: NodeId, letter: &FounderLetter) -> Result<(), String> {
        let own = (self.0.node.unwrap_or_default(), DirectoryId::number(self.0.own));
        let events = self.notes().hear(own, from, letter).map_err(|discord| discord.to_string())?;
        let noted = events.into_iter().try_for_each(|event| self.step(event).map(drop));
        noted.map_err(|error| error.to_string())
    }

    /// Ends the founding of a node that cannot ask the other founders.
    pub(crate) fn begin_unconfirmed(&self) -> Result<(), NotNoted> {
        let notes = self.notes();
        let confirm =
            |id: &NodeId| self.step(FoundingEvent::Confirmed(*id, notes.fingerprint(*id)));
        notes.missing.iter().try_for_each(|id| confirm(id).map(drop))
    }

    /// Changes the records, first on disk and then in memory. Returns whether the file has changed.
    pub(crate) fn step(&self, event: FoundingEvent) -> Result<bool, NotNoted> {
        let node = self.0.node.unwrap_or_default();
        let own = DirectoryId::number(self.0.own);
        self.0.notes.update(
            |records| records.step(node, event),
            |file, old, new| {
                let text = print(own, new);
                if text == print(own, old) {
                    return Ok(false);
                }
                file.save(REGISTER, &text).map(|()| true)
            },
        )
    }

    /// Whether the register has a file, so that saving a node waits for the disk.
    pub(crate) fn is_on_disk(&self) -> bool {
        self.0.own.is_some()
    }

    pub(super) fn notes(&self) -> Arc<PeerRecords> {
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

/// The word before the list of founders: the first one until all founders have confirmed this node,
/// and the second one afterwards.
const FOUNDING: &str = "founding";
const FOUNDED: &str = "founded";
const BORROWED: &str = "borrowed state";

pub(super) fn print(own: u64, notes: &PeerRecords) -> String {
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

    if let Some(state) = notes.state.digest {
        text += &format!("state {state:016x}\n");
    }
    // These two lines go once the founding is complete.
    if let Some(StateExtent { last, bytes }) = notes.state.open {
        text += &format!("choosing {} {} {bytes}\n", last.term.0, last.index.0);
    }
    if notes.state.is_borrowed {
        text += &format!("{BORROWED}\n");
    }

    for (id, directory) in &notes.met {
        let number = DirectoryId::number(*directory);
        // Cannot fail either.
        let _ = writeln!(text, "node {id} directory {number:016x}");
    }
    sealed(text)
}

/// The id of the directory to which the text of a register belongs. `None` if the text is damaged.
pub(crate) fn owner_of(node: NodeId, text: &str) -> Option<u64> {
    let number = text.lines().next()?.rsplit(' ').next()?;
    let directory = u64::from_str_radix(number, 16).ok()?;
    parse(node, directory, text).map(|_| directory)
}

/// Like [`Register::directories`], for the text of a register that may be missing or damaged.
pub(crate) fn directories_in(
    node: NodeId,
    directory: u64,
    text: Option<&str>,
) -> BTreeMap<NodeId, DirectoryId> {
    let notes = text.and_then(|text| parse(node, directory, text)).unwrap_or_default();
    notes.directories().chain(DirectoryId::new(directory).map(|own| (node, own))).collect()
}

/// Whether the register with this text says that the node's store still lacks the cluster's first state.
pub(crate) fn says_borrowed(text: &str) -> bool {
    text.lines().any(|line| line == BORROWED)
}

pub(super) fn parse(node: NodeId, directory: u64, text: &str) -> Option<PeerRecords> {
    let mut notes = PeerRecords::default();
    for line in text.lines().skip(1) {
        let (word, rest) = line.split_once(' ')?;
        match word {
            FOUNDING | FOUNDED => {
                let ids = rest.split(' ').map(|id| id.parse().ok().map(NodeId));
                notes = PeerRecords::fresh(node, ids.collect::<Option<_>>()?);
                if word == FOUNDED {
                    notes.missing.clear();
                }
            }
            "state" => notes.state.digest = Some(u64::from_str_radix(rest, 16).ok()?),
            "choosing" => {
                let mut numbers = rest.split(' ').map_while(|number| number.parse().ok());
                let last = EntryId { term: Term(numbers.next()?), index: Index(numbers.next()?) };
                notes.state.open = Some(StateExtent { last, bytes: numbers.next()? });
            }
            _ if line == BORROWED => notes.state.is_borrowed = true,
            "node" => {
                let (id, directory) = rest.split_once(" directory ")?;
                let directory = u64::from_str_radix(directory, 16).ok()?;
                notes.met.insert(NodeId(id.parse().ok()?), DirectoryId::new(directory));
            }
            _ => break,
        }
    }

    // Printing the records again checks the rest of the text, with its checksum.
    if print(directory, &notes) == text { Some(notes) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_register_of_a_founder_of_release_5_opens_while_it_chooses_its_state() {
        let lines = "quorate register of 000000000000feed\nfounding 1 2 3\nstate 0000000000000abc\n\
                     choosing 4 5 600\nborrowed state\nnode 2 directory 0000000000000022\n";
        let notes = parse(NodeId(1), 0xfeed, &sealed(lines.to_owned())).expect("it is intact");
        let last = EntryId { term: Term(4), index: Index(5) };
        assert_eq!(notes.state.digest, Some(0xabc));
        assert_eq!(notes.state.open, Some(StateExtent { last, bytes: 600 }));
        assert!(notes.state.is_borrowed);
        assert_eq!(notes.met, [(NodeId(2), DirectoryId::new(0x22))].into());
    }
}
