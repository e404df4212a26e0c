//! The id that tells one founding of a cluster from all others, and what a node shows of it.

use std::fmt;
use std::num::NonZeroU64;

use serde::{Deserialize, Serialize};

use crate::runtime::safeguards::Safeguard;

/// Tells a cluster from every other one, even if both have the same name and members.
///
/// The founders derive it from the random ids of their directories. A cluster that is older than release 18
/// *adopts* a random one through its log, once all its members are upgraded.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct FoundingId(pub NonZeroU64);

/// This bit is set in an adopted id.
const ADOPTED: u64 = 1;

impl FoundingId {
    /// Whether the cluster is older than this id. Its earlier exports and backups then name no id.
    #[must_use]
    pub fn is_adopted(self) -> bool {
        self.0.get() & ADOPTED != 0
    }

    pub(super) fn of_new_cluster(random: u64) -> FoundingId {
        FoundingId::from_number((random & !ADOPTED).max(2)).expect("the number is not zero")
    }

    pub(crate) fn of_old_cluster(random: u64) -> FoundingId {
        FoundingId::from_number(random | ADOPTED).expect("the number is not zero")
    }

    /// The number that stands for an id in files and messages: zero if there is none.
    pub(crate) fn number(id: Option<FoundingId>) -> u64 {
        id.map_or(0, |FoundingId(number)| number.get())
    }

    pub(crate) fn from_number(number: u64) -> Option<FoundingId> {
        NonZeroU64::new(number).map(FoundingId)
    }

    /// Names a founding in a message.
    pub(crate) fn describe(id: Option<FoundingId>) -> String {
        match id {
            Some(id) => format!("the founding {id}"),
            None => "a cluster that was founded before release 18".to_owned(),
        }
    }
}

impl fmt::Display for FoundingId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// To which cluster a node belongs. Nodes show it to each other, so never change the order of the variants.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) enum Belonging {
    /// The node has stored nothing, and belongs to the first cluster that it meets.
    Joining,
    /// A founder that has not met all others.
    Meeting,
    /// A founder that has met all others. It will never belong to another cluster than this one.
    Proposing(FoundingId),
    /// The node takes part in this cluster. A cluster without an id is older than release 18.
    Member(Option<FoundingId>),
}

impl Belonging {
    pub(crate) fn id(self) -> Option<FoundingId> {
        match self {
            Belonging::Joining | Belonging::Meeting => None,
            Belonging::Proposing(id) => Some(id),
            Belonging::Member(id) => id,
        }
    }

    /// Whether the two nodes can never belong to one cluster.
    pub(crate) fn excludes(self, other: Belonging) -> bool {
        match (self, other) {
            // A member may not have applied the entry with the adopted id yet.
            (Belonging::Member(Some(id)), Belonging::Member(None))
            | (Belonging::Member(None), Belonging::Member(Some(id))) => {
                !id.is_adopted() || !Safeguard::AdmitsMembersWithoutId.is_on()
            }
            _ => self.id().zip(other.id()).is_some_and(|(own, other)| own != other),
        }
    }
}
