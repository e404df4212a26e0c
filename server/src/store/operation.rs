//! The operations of the store, as they are written to the log.
//!
//! Nodes of two versions can run together only if both read these bytes the same way. So new
//! variants go to the end, and the fields of existing ones never change.

use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use crate::resp::RespVersion;

/// A key or a value. It borrows from the request or from the log entry.
pub(crate) type Text<'a> = &'a Bytes;

/// A moment in milliseconds since 1970, on the clock of the node that took the request.
pub(crate) type UnixMillis = u64;

/// The operations of one log entry. They take effect together, in this order.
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
    /// Replies how long a key will exist.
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
    /// Adds to the number that the key holds, and replies the sum.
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
    /// Removes every key whose end is not after this moment. Only a leader proposes it, and nothing
    /// else removes a key because of its age. So all nodes agree at any entry on which keys exist.
    RemoveExpired(UnixMillis),
    /// Sets the address under which the other nodes reach a node, or forgets it.
    SetNode {
        id: u64,
        #[serde(borrow)]
        address: Option<&'a str>,
    },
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
    /// Sets a key, whatever it holds.
    pub(crate) fn put(key: &'a [u8], value: &'a [u8], expiry: Expiry) -> StoreOperation<'a> {
        let (key, value) = (Bytes::new(key), Bytes::new(value));
        let (condition, reply) = (SetCondition::Always, SetReply::Done);
        StoreOperation::Set { key, value, condition, expiry, reply }
    }

    /// Whether the operation changes nothing, so that it needs no log entry.
    pub(crate) fn is_read(&self) -> bool {
        match self {
            StoreOperation::Get(_)
            | StoreOperation::GetAll(_)
            | StoreOperation::Exists(_)
            | StoreOperation::TimeToLive { .. }
            | StoreOperation::Size => true,
            StoreOperation::Set { .. }
            | StoreOperation::SetAll(_)
            | StoreOperation::Delete(_)
            | StoreOperation::DeleteIfEqual { .. }
            | StoreOperation::Add { .. }
            | StoreOperation::Expire { .. }
            | StoreOperation::RemoveExpired(_)
            | StoreOperation::SetNode { .. } => false,
        }
    }
}
