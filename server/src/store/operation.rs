//! The operations of the store, as they are written to the log.
//!
//! Nodes of two versions can run together only if both read these bytes the same way. So new
//! variants go to the end, and the fields of existing ones never change.

use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use crate::resp::RespVersion;

/// A key or a value. It borrows from the request or from the log entry.
pub(crate) type Text<'a> = &'a Bytes;

/// A time of day, in milliseconds since 1970.
pub(crate) type UnixMillis = u64;

/// The operations of one log entry of level 0. They take effect together, in this order.
#[derive(Serialize, Deserialize, Debug)]
pub(crate) struct Batch<'a> {
    /// How the client wants its replies.
    pub(crate) protocol: RespVersion,
    #[serde(borrow)]
    pub(crate) operations: Vec<StoreOperation<'a>>,
}

/// One operation.
#[derive(Clone, Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) enum StoreOperation<'a> {
    /// Replies the value of a key.
    Get(#[serde(borrow)] Text<'a>),
    /// Replies the values of all keys.
    GetAll(#[serde(borrow)] Vec<Text<'a>>),
    /// Counts the keys that exist.
    Exists(#[serde(borrow)] Vec<Text<'a>>),
    /// Replies how long a key will exist after `now`, rounded up.
    TimeToLive {
        #[serde(borrow)]
        key: Text<'a>,
        now: UnixMillis,
        unit: TimeUnit,
    },
    /// Counts all keys.
    Size,
    /// Sets a key if the condition holds.
    Set {
        #[serde(borrow)]
        key: Text<'a>,
        #[serde(borrow)]
        value: Text<'a>,
        #[serde(borrow)]
        condition: SetCondition<'a>,
        expiry: Expiry,
        reply: SetReply,
    },
    /// Sets all keys.
    SetAll(#[serde(borrow)] Vec<(Text<'a>, Text<'a>)>),
    /// Removes the keys, and counts those that existed.
    Delete(#[serde(borrow)] Vec<Text<'a>>),
    /// Removes a key if it has this value.
    DeleteIfEqual {
        #[serde(borrow)]
        key: Text<'a>,
        #[serde(borrow)]
        expected: Text<'a>,
    },
    /// Adds to the number that the key holds, and replies the sum. Accepts numbers like `+1` and `01`.
    Add {
        #[serde(borrow)]
        key: Text<'a>,
        amount: i64,
    },
    /// Sets or removes the end of a key.
    Expire {
        #[serde(borrow)]
        key: Text<'a>,
        at: Option<UnixMillis>,
    },
    /// Removes every key whose end is not after this moment. At level 0, nothing else ends a key.
    RemoveExpired(UnixMillis),
    /// Sets the address under which the other nodes reach a node, or forgets it.
    SetNode {
        id: u64,
        #[serde(borrow)]
        address: Option<&'a str>,
    },
    /// From here on, operations need level 1. Replies how long a key will exist, rounded to the nearest.
    Remaining {
        #[serde(borrow)]
        key: Text<'a>,
        unit: TimeUnit,
    },
    /// Like `Add`, for numbers as Redis writes them.
    Increment {
        #[serde(borrow)]
        key: Text<'a>,
        amount: i64,
    },
    /// If all conditions hold, ends the key so long after the entry's time, or now if that is not positive.
    ExpireAfter {
        #[serde(borrow)]
        key: Text<'a>,
        millis: i64,
        conditions: Vec<EndCondition>,
    },
    /// Frees the memory of at most so many keys that have ended.
    Sweep(u32),
    /// A step of the restore with this random number.
    Restore {
        id: u64,
        #[serde(borrow)]
        step: RestoreStep<'a>,
    },
}

/// When a key may get a new end.
#[derive(Clone, Copy, Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) enum EndCondition {
    /// The key has no end.
    Absent,
    /// The key has one.
    Present,
    /// The new end is later than the present one. A key without an end ends latest.
    Later,
    Earlier,
}

/// A step of a restore. Unless `overwrite` is set, the cluster must have no keys.
#[derive(Clone, Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) enum RestoreStep<'a> {
    /// Drops any other restore.
    Begin {
        overwrite: bool,
    },
    /// Keeps these keys aside, with their values and ends.
    Keys(#[serde(borrow)] Vec<(Text<'a>, Text<'a>, Option<UnixMillis>)>),
    /// Sets all keys that were kept aside.
    Finish {
        overwrite: bool,
    },
    Abandon,
}

/// When a value may be set.
#[derive(Clone, Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) enum SetCondition<'a> {
    Always,
    /// The key does not exist.
    Absent,
    /// The key exists.
    Present,
    /// The key has this value.
    Equal(#[serde(borrow)] Text<'a>),
}

/// How long the new value exists.
#[derive(Clone, Copy, Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) enum Expiry {
    Never,
    /// As long as the value before.
    Keep,
    At(UnixMillis),
    /// So many milliseconds after the entry's time. Needs level 1.
    After(u64),
}

/// What `Set` replies.
#[derive(Clone, Copy, Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) enum SetReply {
    /// `OK`, or null if the condition did not hold.
    Done,
    /// The value before.
    Before,
    /// 1, or 0 if the condition did not hold.
    Number,
}

/// The unit of a reply.
#[derive(Clone, Copy, Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) enum TimeUnit {
    Seconds,
    Milliseconds,
}

impl<'a> StoreOperation<'a> {
    /// Whether the operation changes nothing, so that it needs no log entry.
    pub(crate) fn is_read(&self) -> bool {
        use StoreOperation::{Exists, Get, GetAll, Remaining, Size, TimeToLive};
        matches!(self, Get(_) | GetAll(_) | Exists(_) | TimeToLive { .. } | Remaining { .. } | Size)
    }

    /// The keys whose values are part of the reply.
    pub(super) fn replied_keys(&self) -> &[Text<'a>] {
        match self {
            StoreOperation::Get(key) | StoreOperation::Set { key, reply: SetReply::Before, .. } => {
                std::slice::from_ref(key)
            }
            StoreOperation::GetAll(keys) => keys,
            _ => &[],
        }
    }

    /// A rough measure of the work that the operation takes. It is never 0.
    pub(crate) fn bytes(&self) -> usize {
        const EACH: usize = 32;
        EACH + match self {
            StoreOperation::GetAll(keys)
            | StoreOperation::Exists(keys)
            | StoreOperation::Delete(keys) => EACH * keys.len(),
            StoreOperation::SetAll(pairs) => {
                pairs.iter().map(|(_, value)| EACH + value.len()).sum()
            }
            StoreOperation::Set { value, .. } => value.len(),
            _ => 0,
        }
    }

    /// The nearest operation that a node of level 0 knows, if there is one. `now` is this node's time of day.
    pub(crate) fn at_level_zero(self, now: UnixMillis) -> Option<StoreOperation<'a>> {
        Some(match self {
            StoreOperation::Set { key, value, condition, expiry: Expiry::After(millis), reply } => {
                let expiry = Expiry::At(now.saturating_add(millis));
                StoreOperation::Set { key, value, condition, expiry, reply }
            }
            StoreOperation::Remaining { key, unit } => {
                StoreOperation::TimeToLive { key, now, unit }
            }
            StoreOperation::Increment { key, amount } => StoreOperation::Add { key, amount },
            StoreOperation::ExpireAfter { key, millis, conditions } if conditions.is_empty() => {
                match millis {
                    ..=0 => StoreOperation::Delete(vec![key]),
                    _ => {
                        StoreOperation::Expire { key, at: Some(now.saturating_add_signed(millis)) }
                    }
                }
            }
            StoreOperation::Sweep(_) => StoreOperation::RemoveExpired(now),
            StoreOperation::ExpireAfter { .. } | StoreOperation::Restore { .. } => return None,
            known => known,
        })
    }
}
