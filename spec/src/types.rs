//! Newtypes for the quantities of Raft. The compiler rejects code that adds a term to an index.

use core::fmt;

macro_rules! quantity {
    ($(#[$doc:meta])* $name:ident, $prefix:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
        pub struct $name(pub u64);

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($prefix, "{}"), self.0)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }
    };
}

quantity!(
    /// A server's identity. Never reuse a `NodeId`: a server with an empty disk needs a new one
    /// (thesis §3.8).
    NodeId,
    "n"
);
quantity!(
    /// A period with at most one leader, numbered in ascending order (thesis §3.3).
    Term,
    "t"
);
quantity!(
    /// A position in the log. The first entry has index 1; index 0 stands for the empty log.
    Index,
    "i"
);
quantity!(
    /// A point on one node's own monotonic clock. The driver chooses the unit: nanoseconds in
    /// production, ticks in the model. Compare only instants of the same clock.
    Instant,
    "@"
);
quantity!(
    /// A span of time on a node's own clock, in the unit of [`Instant`].
    Duration,
    "+"
);
quantity!(
    /// The number of a write. A node numbers its writes from 1, and they reach the disk in that
    /// order. 0 means "before the first write".
    WriteId,
    "w"
);

quantity!(
    /// A driver's name for a read. Use each token once: a retry needs a new token, and so does a
    /// read after a restart. A late answer to the first attempt would otherwise be taken for an
    /// answer to the second (rule R7).
    Token,
    "r"
);

impl Term {
    /// The protocol refuses terms at or above this limit. No honest cluster reaches it, and adding
    /// one to a term below it cannot overflow.
    pub const LIMIT: Term = Term(u64::MAX / 2);

    /// The following term.
    #[must_use]
    pub fn next(self) -> Term {
        Term(self.0.saturating_add(1))
    }
}

impl Index {
    /// The protocol refuses indices at or above this limit. No honest log reaches it, and adding
    /// the length of a request to an index below it cannot overflow.
    pub const LIMIT: Index = Index(u64::MAX / 2);

    /// The position before the first entry of every log.
    pub const ZERO: Index = Index(0);

    /// The following index.
    #[must_use]
    pub fn next(self) -> Index {
        Index(self.0.saturating_add(1))
    }

    /// The preceding index; 0 stays 0.
    #[must_use]
    pub fn previous(self) -> Index {
        Index(self.0.saturating_sub(1))
    }
}

impl WriteId {
    /// The write id of a message that waits for no write.
    pub const NONE: WriteId = WriteId(0);

    /// The number of the following write.
    #[must_use]
    pub fn next(self) -> WriteId {
        WriteId(self.0.saturating_add(1))
    }
}

impl Instant {
    /// The instant `d` after this one, capped at the largest instant.
    #[must_use]
    pub fn after(self, d: Duration) -> Instant {
        Instant(self.0.saturating_add(d.0))
    }

    /// Whether at least `d` has passed since `earlier`.
    #[must_use]
    pub fn is_past(self, earlier: Instant, d: Duration) -> bool {
        self >= earlier.after(d)
    }
}

/// Identifies a log entry for ever: no two entries share a `(term, index)` (claim EntryIdentity).
///
/// Ids compare by term first, then by index. That is the order of the up-to-date rule (thesis
/// §3.6.1).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct EntryId {
    /// The term of the leader that created the entry.
    pub term: Term,
    /// The entry's position in the log.
    pub index: Index,
}

impl EntryId {
    /// The position before the first entry.
    pub const ZERO: EntryId = EntryId { term: Term(0), index: Index(0) };
}

impl fmt::Debug for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@t{}", self.index.0, self.term.0)
    }
}

/// The driver's inputs to each step: the clock and one random number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Moment {
    /// The time on the node's own clock. Read it from a monotonic clock, because the node trusts it
    /// and does not remember the previous instant.
    ///
    /// A clock that goes back never shortens a promise not to vote, but it does harm: expired
    /// promises and timers are in force again, a leader considers its contacts fresh for longer,
    /// and a new round of pre-votes can take the name of an earlier round and count its grants.
    pub now: Instant,
    /// A uniformly distributed random number. A step that needs an election timeout derives it from
    /// this.
    pub draw: u64,
}
