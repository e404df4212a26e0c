//! Executes operations on the keys. The result depends on the operations alone, so every node gets
//! the same one.

use std::sync::Arc;

use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

use super::Nodes;
use super::operation::{
    Expiry, SetCondition, SetReply, StoreOperation, Text, TimeUnit, UnixMillis,
};
use crate::resp::RespReplies;

type StoreKey = Box<[u8]>;

/// All keys. A clone costs nothing and does not change any more.
#[derive(Clone, Default)]
pub(crate) struct Data {
    pub(super) keys: RedBlackTreeMapSync<StoreKey, Value>,
    /// The ends of the keys that have one, in the order of time.
    ends: RedBlackTreeSetSync<(UnixMillis, StoreKey)>,
    /// Where the nodes can be reached.
    pub(super) nodes: Arc<Nodes>,
}

/// What a key holds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Value {
    pub(super) bytes: Box<[u8]>,
    /// When the key may be removed.
    pub(super) end: Option<UnixMillis>,
}

impl Data {
    /// The earliest end of a key.
    pub(crate) fn next_end(&self) -> Option<UnixMillis> {
        self.ends.first().map(|(end, _)| *end)
    }

    pub(crate) fn len(&self) -> usize {
        self.keys.size()
    }

    /// All keys with their values and ends, in order.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&[u8], &[u8], Option<UnixMillis>)> {
        self.keys.iter().map(|(key, value)| (&key[..], &value.bytes[..], value.end))
    }

    /// The number of keys that have an end.
    pub(crate) fn ending(&self) -> usize {
        self.ends.size()
    }

    /// Replies to an operation that changes nothing, and ignores any other.
    pub(crate) fn read(&self, operation: &StoreOperation<'_>, replies: &mut RespReplies) {
        match operation {
            StoreOperation::Get(key) => self.reply_value(key, replies),
            StoreOperation::GetAll(keys) => {
                replies.array(keys.len());
                keys.iter().for_each(|key| self.reply_value(key, replies));
            }
            StoreOperation::Exists(keys) => {
                let count = keys.iter().filter(|key| self.keys.contains_key(&key[..])).count();
                replies.integer(signed(count as u64));
            }
            StoreOperation::TimeToLive { key, now, unit } => {
                let left = |end: UnixMillis| match unit {
                    TimeUnit::Milliseconds => signed(end.saturating_sub(*now)),
                    TimeUnit::Seconds => signed(end.saturating_sub(*now).div_ceil(1000)),
                };
                replies.integer(match self.keys.get(&key[..]) {
                    None => -2,
                    Some(value) => value.end.map_or(-1, left),
                });
            }
            StoreOperation::Size => replies.integer(signed(self.len() as u64)),
            _ => {}
        }
    }

    /// Executes an operation, and replies to it.
    pub(super) fn execute(&mut self, operation: &StoreOperation<'_>, replies: &mut RespReplies) {
        match operation {
            StoreOperation::Set { key, value, condition, expiry, reply } => {
                let before = self.keys.get(&key[..]);
                let holds = match condition {
                    SetCondition::Always => true,
                    SetCondition::Absent => before.is_none(),
                    SetCondition::Present => before.is_some(),
                    SetCondition::Equal(expected) => {
                        before.is_some_and(|it| *it.bytes == expected[..])
                    }
                };
                match reply {
                    SetReply::Done if holds => replies.ok(),
                    SetReply::Done => replies.null(),
                    SetReply::Before => self.reply_value(key, replies),
                    SetReply::Number => replies.integer(i64::from(holds)),
                }
                if holds {
                    let end = match expiry {
                        Expiry::Never => None,
                        Expiry::Keep => before.and_then(|value| value.end),
                        Expiry::At(end) => Some(*end),
                    };
                    self.put(key, Value { bytes: value[..].into(), end });
                }
            }
            StoreOperation::SetAll(pairs) => {
                for (key, value) in pairs {
                    self.put(key, Value { bytes: value[..].into(), end: None });
                }
                replies.ok();
            }
            StoreOperation::Delete(keys) => {
                let count = keys.iter().filter(|key| self.remove(key)).count();
                replies.integer(signed(count as u64));
            }
            StoreOperation::DeleteIfEqual { key, expected } => {
                let holds = self.keys.get(&key[..]).is_some_and(|it| *it.bytes == expected[..]);
                replies.integer(i64::from(holds && self.remove(key)));
            }
            StoreOperation::Add { key, amount } => match self.add(key, *amount) {
                Ok(sum) => replies.integer(sum),
                Err(error) => replies.error(error),
            },
            StoreOperation::Expire { key, at } => {
                let value = self.keys.get(&key[..]).cloned();
                // `PERSIST` counts only a key that had an end.
                let changes = value.filter(|value| at.is_some() || value.end.is_some());
                replies.integer(i64::from(changes.is_some()));
                if let Some(value) = changes {
                    self.put(key, Value { end: *at, ..value });
                }
            }
            StoreOperation::RemoveExpired(now) => {
                while let Some((_, key)) = self.ends.first().filter(|(end, _)| end <= now).cloned()
                {
                    self.remove(&key);
                }
                replies.ok();
            }
            StoreOperation::SetNode { id, address } => {
                let nodes = Arc::make_mut(&mut self.nodes);
                match address {
                    Some(address) => drop(nodes.insert(*id, (*address).to_owned())),
                    None => drop(nodes.remove(id)),
                }
                replies.ok();
            }
            _ => self.read(operation, replies),
        }
    }

    fn reply_value(&self, key: Text<'_>, replies: &mut RespReplies) {
        match self.keys.get(&key[..]) {
            Some(value) => replies.bulk(&value.bytes),
            None => replies.null(),
        }
    }

    fn add(&mut self, key: Text<'_>, amount: i64) -> Result<i64, &'static str> {
        let before = self.keys.get(&key[..]);
        let number = match before {
            Some(value) => std::str::from_utf8(&value.bytes).ok().and_then(|it| it.parse().ok()),
            None => Some(0_i64),
        };
        let number = number.ok_or("ERR value is not an integer or out of range")?;
        let sum = number.checked_add(amount);
        let sum = sum.ok_or("ERR increment or decrement would overflow")?;
        let end = before.and_then(|value| value.end);
        self.put(key, Value { bytes: sum.to_string().into_bytes().into(), end });
        Ok(sum)
    }

    pub(super) fn put(&mut self, key: &[u8], value: Value) {
        if let Some(end) = self.keys.get(key).and_then(|before| before.end) {
            self.ends.remove_mut(&(end, key.into()));
        }
        if let Some(end) = value.end {
            self.ends.insert_mut((end, key.into()));
        }
        self.keys.insert_mut(key.into(), value);
    }

    fn remove(&mut self, key: &[u8]) -> bool {
        if let Some(end) = self.keys.get(key).and_then(|before| before.end) {
            self.ends.remove_mut(&(end, key.into()));
        }
        self.keys.remove_mut(key)
    }
}

fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
