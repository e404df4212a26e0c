//! The operations of the store, as they are written to the log.
//!
//! Nodes of two versions can run together only if both read these bytes the same way. So new
//! variants go to the end, and the fields of existing ones never change. `level.rs` says from which
//! level on the log may contain a variant.

use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::hashes::{HashRead, HashWrite};
use super::restore::RestoreStep;
use super::strings::{CommonReply, StringWrite};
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
    /// From here on, operations need level 2. Chooses the database of the following operations.
    Select(u8),
    /// Replies whether none of the keys has changed. As the first operation of a transaction, it replies
    /// nothing, and the others run only if that is so.
    Unchanged(#[serde(borrow)] Vec<WatchedKey<'a>>),
    /// Replies whether the key holds a string or a hash.
    Kind(#[serde(borrow)] Text<'a>),
    /// Replies the length of a string.
    Length(#[serde(borrow)] Text<'a>),
    /// Replies a part of a string.
    Range {
        #[serde(borrow)]
        key: Text<'a>,
        start: i64,
        end: i64,
    },
    /// Replies the longest common subsequence of two strings.
    Common {
        #[serde(borrow)]
        first: Text<'a>,
        #[serde(borrow)]
        second: Text<'a>,
        reply: CommonReply,
    },
    /// Replies the end of a key as a time of day.
    EndOf {
        #[serde(borrow)]
        key: Text<'a>,
        unit: TimeUnit,
    },
    /// Replies all keys that match the pattern.
    Names(#[serde(borrow)] Text<'a>),
    /// Replies the next cursor and some keys, of all kinds or of one.
    Scan {
        #[serde(borrow)]
        page: ScanPage<'a>,
        #[serde(borrow)]
        kind: Option<&'a str>,
    },
    /// Replies the key that this random number chooses.
    RandomName(u64),
    /// Replies the leader's time of day.
    Time,
    ReadHash {
        #[serde(borrow)]
        key: Text<'a>,
        #[serde(borrow)]
        read: HashRead<'a>,
    },
    /// Replies for each digest whether its script is known.
    HasScripts(#[serde(borrow)] Vec<Text<'a>>),
    /// Sets all keys if none of them exists.
    SetAllIfAbsent(#[serde(borrow)] Vec<(Text<'a>, Text<'a>)>),
    /// Like `ExpireAfter`, for a time of day.
    ExpireAt {
        #[serde(borrow)]
        key: Text<'a>,
        at: UnixMillis,
        conditions: Vec<EndCondition>,
    },
    /// Replies a string, and sets or removes its end.
    GetAndExpire {
        #[serde(borrow)]
        key: Text<'a>,
        expiry: Expiry,
    },
    WriteString {
        #[serde(borrow)]
        key: Text<'a>,
        #[serde(borrow)]
        write: StringWrite<'a>,
    },
    WriteHash {
        #[serde(borrow)]
        key: Text<'a>,
        #[serde(borrow)]
        write: HashWrite<'a>,
    },
    /// Replies `OK` if it may replace a key, and otherwise whether it has renamed.
    Rename {
        #[serde(borrow)]
        from: Text<'a>,
        #[serde(borrow)]
        to: Text<'a>,
        replace: bool,
    },
    /// Copies or moves a key, within its database or to another one.
    Copy {
        #[serde(borrow)]
        from: Text<'a>,
        #[serde(borrow)]
        to: Text<'a>,
        database: Option<u8>,
        replace: bool,
        is_move: bool,
    },
    /// Removes the keys of the database, or of all databases.
    Flush {
        all: bool,
    },
    LoadScript(#[serde(borrow)] Text<'a>),
    FlushScripts,
    /// Reserves the keys with these places, or all keys: see `effects.rs`.
    Reserve {
        holder: u64,
        places: Option<Vec<u64>>,
    },
    /// From here on, operations need level 3. Like `Sweep`, for keys that ended more than `millis` ago.
    SweepOlder {
        most: u32,
        millis: u64,
    },
    /// Like `LoadScript`, but no other script pushes this one out.
    PinScript(#[serde(borrow)] Text<'a>),
    /// Sends a message to the subscribers at all nodes. Its reply counts those at the replying node.
    Publish {
        #[serde(borrow)]
        channel: Text<'a>,
        #[serde(borrow)]
        payload: Text<'a>,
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

/// A key that a client watches, as it was then.
#[derive(Clone, Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) struct WatchedKey<'a> {
    pub(crate) database: u8,
    #[serde(borrow)]
    pub(crate) key: Text<'a>,
    /// The generation of the data.
    pub(crate) since: u64,
    pub(crate) existed: bool,
}

/// About `count` keys or fields from the place `cursor` on, as far as they match the pattern.
#[derive(Clone, Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) struct ScanPage<'a> {
    pub(crate) cursor: u64,
    pub(crate) count: u64,
    #[serde(borrow)]
    pub(crate) pattern: Option<Text<'a>>,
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
