//! The level of a cluster: which kinds of entries and snapshots all its members can read.
//!
//! The level is replicated state. It begins at zero, rises by a log entry, and never falls. A node
//! whose program does not know the level stops at that entry, before it could misread a later one.

use std::io::{self, Read, Write};

use crate::machine::sessions::table::{number, put};
use crate::storage::state::STUB;

/// The newest level of the library's own entries and snapshots that this version knows. Raise it with
/// each new form, and write that form only once `ClusterLevel::library` has reached the new number.
/// Level 2 has the comparison of the replicas.
const LIBRARY: u32 = 3;

/// From this level on, the log and the snapshots may have a founding id.
const FOUNDING_IDS: u32 = 3;

/// From this level on, the comparison confirms its suspicions, and a node checks its replay.
const WITH_EVIDENCE: u32 = 3;

/// From this level on, no member runs release 5. A typed value may then have the readable form, and a node stops
/// at a command of which it would lose a part.
const WITHOUT_RELEASE_5: u32 = 1;

/// Begins a snapshot that has a level. Its last byte is the version.
const FORMAT: [u8; 8] = *b"QLEVEL 1";
/// The first byte of an announcement: its version.
const ANNOUNCEMENT: u8 = 1;

/// The level of a cluster, or the newest one that a program knows. Its two parts rise independently.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(crate) struct ClusterLevel {
    pub(crate) library: u32,
    /// See [`Builder::level`](crate::Builder::level).
    pub(crate) machine: u32,
}

impl ClusterLevel {
    /// What this version knows, with a state machine that knows the level `machine`.
    pub(crate) fn known(machine: u32) -> ClusterLevel {
        ClusterLevel { library: LIBRARY, machine }
    }

    /// The level to which a program raises its cluster. Only a typed value, a state machine with digests and a cluster
    /// without a founding id need the library's level, so any other cluster logs no entry for it.
    pub(crate) fn wanted(self, needs_library: bool) -> ClusterLevel {
        ClusterLevel { library: if needs_library { self.library } else { 0 }, ..self }
    }

    /// Whether a member may run release 5.
    pub(crate) fn admits_release_5(self) -> bool {
        self.library < WITHOUT_RELEASE_5
    }

    pub(crate) fn has_founding_ids(self) -> bool {
        self.library >= FOUNDING_IDS
    }

    /// Whether all members read the comparison's entries and snapshots of release 18.
    pub(crate) fn has_evidence(self) -> bool {
        self.library >= WITH_EVIDENCE
    }

    /// Whether a program that knows `known` compares its state at this level. A program of a higher level may hold
    /// the same state in another form, and only the copies of a typed value can show that.
    pub(crate) fn allows_comparison(self, known: ClusterLevel, is_typed: bool) -> bool {
        self.library == known.library && (is_typed || self.machine == known.machine)
    }

    /// Whether no part of `other` is higher.
    pub(crate) fn covers(self, other: ClusterLevel) -> bool {
        self.library >= other.library && self.machine >= other.machine
    }

    /// The higher number of each part.
    pub(crate) fn join(self, other: ClusterLevel) -> ClusterLevel {
        ClusterLevel {
            library: self.library.max(other.library),
            machine: self.machine.max(other.machine),
        }
    }

    /// The lower number of each part.
    pub(crate) fn meet(self, other: ClusterLevel) -> ClusterLevel {
        ClusterLevel {
            library: self.library.min(other.library),
            machine: self.machine.min(other.machine),
        }
    }

    /// The library's part in the lower half, and the state machine's in the upper one.
    pub(crate) fn to_number(self) -> u64 {
        u64::from(self.library) | u64::from(self.machine) << 32
    }

    pub(crate) fn from_number(number: u64) -> ClusterLevel {
        ClusterLevel { library: number as u32, machine: (number >> 32) as u32 }
    }

    /// A node's answer to the leader that asks what it knows.
    pub(crate) fn to_announcement(self) -> Vec<u8> {
        [&[ANNOUNCEMENT][..], &self.to_number().to_le_bytes()].concat()
    }

    pub(crate) fn from_announcement(bytes: &[u8]) -> Option<ClusterLevel> {
        let number = bytes.strip_prefix(&[ANNOUNCEMENT])?.try_into().ok()?;
        Some(ClusterLevel::from_number(u64::from_le_bytes(number)))
    }

    /// Begins a snapshot. Level zero writes nothing, so versions without levels can read the snapshot.
    pub(crate) fn write(self, out: &mut dyn Write) -> io::Result<()> {
        if self == ClusterLevel::default() {
            return Ok(());
        }
        out.write_all(&FORMAT)?;
        put(out, self.to_number())
    }

    /// Reads what [`Self::write`] has written. Also returns the rest of the snapshot.
    pub(crate) fn read(mut from: impl Read) -> io::Result<(ClusterLevel, impl Read)> {
        let first = number(&mut from)?.to_le_bytes();
        let (level, unread) = match first {
            FORMAT => (ClusterLevel::from_number(number(&mut from)?), Vec::new()),
            STUB => {
                return Err(io::Error::other(
                    "the state is not in the snapshot, but in the store of a durable state machine: \
                     start the program that has this store",
                ));
            }
            // Level zero has written nothing, so these bytes belong to the rest.
            _ => (ClusterLevel::default(), first.to_vec()),
        };
        Ok((level, io::Cursor::new(unread).chain(from)))
    }
}

#[cfg(test)]
mod tests {
    use quorate_spec::{EntryId, Index, Term};

    use super::*;
    use crate::machine::sessions::{ApplyError, Sessions, rise};
    use crate::runtime::limits::SessionLimits;
    use crate::testing::NoState;

    const LEVEL: ClusterLevel = ClusterLevel { library: 1, machine: 2 };

    fn layer(known: ClusterLevel) -> Sessions<NoState> {
        Sessions::new(NoState, SessionLimits::default()).knowing(known)
    }

    fn raise(layer: &mut Sessions<NoState>, level: ClusterLevel) -> Result<(), ApplyError> {
        layer.apply(&[(EntryId { term: Term(1), index: Index(7) }, &rise(level))]).map(drop)
    }

    fn snapshot(layer: &Sessions<NoState>) -> Vec<u8> {
        let mut bytes = Vec::new();
        layer.snapshot()(&mut bytes).expect("a vector accepts all bytes");
        bytes
    }

    #[test]
    fn the_bytes_of_a_level_never_change() {
        assert_eq!(*rise(LEVEL), *b"\x01\0\0\0\x02\0\0\0\x06");
        let announcement = b"\x01\x01\0\0\0\x02\0\0\0";
        assert_eq!(LEVEL.to_announcement(), announcement);
        assert_eq!(ClusterLevel::from_announcement(announcement), Some(LEVEL));
        assert_eq!(ClusterLevel::from_announcement(&[&announcement[..], &[0]].concat()), None);

        let mut layer = layer(LEVEL);
        let without = snapshot(&layer);
        assert!(without.starts_with(b"QSESSIO2"), "level zero has the form from before levels");
        raise(&mut layer, LEVEL).expect("the level is known");
        assert_eq!(snapshot(&layer), [b"QLEVEL 1\x01\0\0\0\x02\0\0\0", &without[..]].concat());
    }

    #[test]
    fn the_level_never_falls_and_survives_a_snapshot() {
        let mut first = layer(LEVEL);
        for (library, machine) in [(0, 2), (1, 0), (0, 1)] {
            raise(&mut first, ClusterLevel { library, machine }).expect("the level is known");
        }
        let mut second = layer(LEVEL);
        second.restore(&snapshot(&first)[..]).expect("the level is known");
        assert_eq!(*second.level().borrow(), LEVEL);
    }

    #[test]
    fn a_program_refuses_the_entry_and_the_snapshot_of_a_level_that_it_does_not_know() {
        let mut newer = layer(LEVEL);
        raise(&mut newer, LEVEL).expect("the level is known");
        for (library, machine) in [(0, 2), (1, 1)] {
            let mut older = layer(ClusterLevel { library, machine });
            assert_eq!(raise(&mut older, LEVEL), Err(ApplyError::UnknownLevel));
            let error = older.restore(&snapshot(&newer)[..]).expect_err("the level is unknown");
            assert!(error.to_string().contains("upgrade this node"), "{error}");
        }
    }
}
