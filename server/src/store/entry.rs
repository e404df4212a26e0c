//! The five forms of a log entry. The first byte tells them apart.
//!
//! ```text
//!  level 0   0 or 1 (the client's protocol), the operations   [stamp]
//!  level 1   2, the ticket, the protocol, a flag, the operations   [stamp]
//!  level 2   3, the ticket, the holder of a reservation, the batches of several clients   [stamp]
//!  level 3   4, and the rest as at level 2. Some operations have another meaning
//!  level 4   5, and the same. A transaction that passes a limit changes nothing
//! ```
//! Everything but the stamp is in postcard's format. The leader appends the stamp. An entry of level 0
//! ignores the bytes after its operations, as the release that knows no other form does.

use serde::{Deserialize, Serialize};

use super::effects::ScriptCall;
use super::operation::{Batch, StoreOperation, UnixMillis};
use super::replay::ScriptBatch;
use crate::resp::RespVersion;

/// The newest level that this server knows.
pub(crate) const LEVEL: u32 = 4;
/// The oldest level that this server writes. Every release that may run beside it knows this level.
pub(crate) const OLDEST_WRITTEN: u32 = 3;

/// From level 1 on, the first byte of an entry is its level plus one.
const TIMED: u8 = 2;
const FIRST_GROUP: u8 = 3;
const LAST_GROUP: u8 = LEVEL as u8 + 1;
/// The first byte of a stamp: its version.
const STAMP: u8 = 1;

/// A moment in milliseconds on the cluster's clock. That clock starts at the time of day, never goes
/// back, and does not follow when a node's clock is set.
pub(crate) type ClusterMillis = u64;

/// The operations of an entry of level 1. They take effect together, at the time of the stamp.
#[derive(Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) struct TimedBatch<'a> {
    /// By this random number, the client's node recognises the entry, and keeps the replies.
    pub(crate) ticket: u64,
    pub(crate) protocol: RespVersion,
    /// If memory is short, none of the operations runs.
    pub(crate) is_transaction: bool,
    #[serde(borrow)]
    pub(crate) operations: Vec<StoreOperation<'a>>,
}

/// An entry of level 2 or higher.
#[derive(Deserialize, PartialEq, Eq, Debug)]
pub(super) struct BatchGroup<'a> {
    #[serde(skip)]
    pub(super) level: u32,
    /// As in [`TimedBatch`].
    pub(super) ticket: u64,
    /// The entry ends the reservation of this holder, and so may change its keys.
    pub(super) holder: Option<u64>,
    #[serde(borrow)]
    pub(super) batches: Vec<ClientBatch<'a>>,
}

/// What one client has sent at once. It takes effect together, and has replies of its own.
#[derive(Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) enum ClientBatch<'a> {
    Commands(#[serde(borrow)] CommandBatch<'a>),
    /// The time of some scripts, and their calls. The reply is `OK`, or why nothing has changed.
    Calls(ClusterMillis, #[serde(borrow)] Vec<ScriptCall<'a>>),
    /// The same for late scripts, from level 3 on: see `replay.rs`.
    LateCalls(ClusterMillis, #[serde(borrow)] Vec<ScriptCall<'a>>),
}

/// A pipeline or a transaction.
#[derive(Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) struct CommandBatch<'a> {
    pub(crate) database: u8,
    pub(crate) protocol: RespVersion,
    pub(crate) is_transaction: bool,
    #[serde(borrow)]
    pub(crate) operations: Vec<StoreOperation<'a>>,
}

/// What the leader decides for an entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct LeaderStamp {
    pub(crate) time: ClusterMillis,
    /// The leader's time of day at the same moment. It gives `EXAT` and backups their meaning.
    pub(crate) wall: UnixMillis,
    /// The leader's `--max-memory`, in bytes.
    pub(crate) max_memory: u64,
}

/// A log entry.
#[derive(Debug)]
pub(super) enum StoreEntry<'a> {
    Untimed(Batch<'a>),
    /// There is no stamp if a leader of an older version has logged the entry.
    Timed(TimedBatch<'a>, Option<LeaderStamp>),
    Group(BatchGroup<'a>, LeaderStamp),
}

impl<'a> ClientBatch<'a> {
    pub(crate) fn script(&self) -> Option<ScriptBatch<'_>> {
        let (ClientBatch::Calls(time, calls) | ClientBatch::LateCalls(time, calls)) = self else {
            return None;
        };
        let is_late = matches!(self, ClientBatch::LateCalls(..));
        Some(ScriptBatch { time: *time, calls, is_late })
    }

    pub(crate) fn operations(&self) -> impl Iterator<Item = &StoreOperation<'a>> {
        self.located().map(|(_, operation)| operation)
    }

    /// The operations with their databases.
    pub(crate) fn located(&self) -> impl Iterator<Item = (u8, &StoreOperation<'a>)> {
        // One of the two lists is empty. Their chain has the same type for every kind of batch.
        let (commands, calls) = match self {
            ClientBatch::Commands(batch) => (Some(batch), &[][..]),
            ClientBatch::Calls(_, calls) | ClientBatch::LateCalls(_, calls) => (None, &calls[..]),
        };

        let commands = commands.into_iter().flat_map(CommandBatch::located);
        commands.chain(calls.iter().map(ScriptCall::located))
    }
}

impl<'a> CommandBatch<'a> {
    /// The operations with their databases.
    pub(super) fn located(&self) -> impl Iterator<Item = (u8, &StoreOperation<'a>)> {
        self.operations.iter().scan(self.database, |database, operation| {
            if let StoreOperation::Select(chosen) = operation {
                *database = *chosen;
            }
            Some((*database, operation))
        })
    }
}

#[cfg(test)]
impl TimedBatch<'_> {
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        encode(&(TIMED, self))
    }
}

/// An entry of level 2 or higher, from batches that are encoded already.
pub(crate) fn group(level: u32, ticket: u64, holder: Option<u64>, batches: &[&[u8]]) -> Vec<u8> {
    let form = level as u8 + 1;
    let head = encode(&(form, ticket, holder, batches.len()));
    let pieces = [&[&head[..]], batches].concat();
    pieces.concat()
}

/// The bytes of [`ClientBatch::Calls`] or its late form, from so many calls that are encoded already.
pub(crate) fn calls(time: ClusterMillis, is_late: bool, count: usize, calls: &[u8]) -> Vec<u8> {
    // Postcard names a variant by its position in the enum.
    let variant: u32 = if is_late { 2 } else { 1 };
    let head = encode(&(variant, time, count));
    [&head, calls].concat()
}

pub(crate) fn encode(part: &impl Serialize) -> Vec<u8> {
    encode_about(0, part)
}

/// Like [`encode`], but reserves about `bytes` first.
pub(crate) fn encode_about(bytes: usize, part: &impl Serialize) -> Vec<u8> {
    postcard::serialize_with_flavor(part, Vec::with_capacity(bytes + 32))
        .expect("an operation is plain data")
}

impl LeaderStamp {
    /// The version, and three little-endian numbers.
    pub(crate) fn to_bytes(self) -> [u8; 25] {
        let mut bytes = [STAMP; 25];
        let numbers = [self.time, self.wall, self.max_memory].map(u64::to_le_bytes);
        bytes[1..].copy_from_slice(numbers.as_flattened());
        bytes
    }

    fn from_bytes(bytes: &[u8]) -> Option<LeaderStamp> {
        let numbers = bytes.strip_prefix(&[STAMP])?;
        let (&[time, wall, max_memory], []) = numbers.as_chunks() else { return None };

        Some(LeaderStamp {
            time: u64::from_le_bytes(time),
            wall: u64::from_le_bytes(wall),
            max_memory: u64::from_le_bytes(max_memory),
        })
    }
}

impl StoreEntry<'_> {
    /// `None` if this version cannot read the entry.
    pub(super) fn from_bytes(bytes: &[u8]) -> Option<StoreEntry<'_>> {
        match bytes {
            [form @ FIRST_GROUP..=LAST_GROUP, rest @ ..] => {
                let level = u32::from(*form) - 1;
                let (group, stamp) = postcard::take_from_bytes(rest).ok()?;
                // Only a leader that stamps can log at this level.
                let stamp = LeaderStamp::from_bytes(stamp)?;
                Some(StoreEntry::Group(BatchGroup { level, ..group }, stamp))
            }
            [TIMED, rest @ ..] => {
                let (batch, stamp) = postcard::take_from_bytes(rest).ok()?;
                let stamp =
                    if stamp.is_empty() { None } else { Some(LeaderStamp::from_bytes(stamp)?) };
                Some(StoreEntry::Timed(batch, stamp))
            }
            _ => postcard::from_bytes(bytes).ok().map(StoreEntry::Untimed),
        }
    }
}
