//! Executes the operations that change the state. The result depends on the entries alone, so every
//! node gets the same one.

use std::sync::Arc;

use super::data::{Data, ReplyRoom, StagedRestore, reply_value, signed};
use super::entry::LeaderStamp;
use super::keys::Keys;
use super::operation::{
    EndCondition, Expiry, RestoreStep, SetCondition, SetReply, StoreOperation, Text,
};
use super::record::{KeyRecord, weight};
use crate::resp::RespReplies;
use crate::resp::request::integer;

/// A restore that sends no keys for so many milliseconds was given up.
const RESTORE_PATIENCE: u64 = 120_000;

impl Data {
    /// Moves the time forward to that of an entry.
    pub(super) fn advance(&mut self, stamp: LeaderStamp) {
        self.keys.advance(stamp.time);
        self.wall = stamp.wall.saturating_add(self.time() - stamp.time);
        let time = self.time();
        self.restore.take_if(|restore| time.saturating_sub(restore.used) > RESTORE_PATIENCE);
    }

    /// Whether the operations leave the data within `limit` bytes, or do not let it grow.
    pub(super) fn has_room(&self, operations: &[StoreOperation<'_>], limit: u64) -> bool {
        let room = limit.saturating_sub(self.bytes());
        let sum = |before: &dyn Fn(Text<'_>) -> u64| -> u64 {
            operations.iter().map(|operation| self.growth(operation, before)).sum()
        };
        // The first sum needs no look-up.
        sum(&|_| 0) <= room || sum(&|key| self.keys.get(key).map_or(0, KeyRecord::weight)) <= room
    }

    /// The most bytes by which the operation lets the data grow. `before` is the weight of a key.
    fn growth(&self, operation: &StoreOperation<'_>, before: &dyn Fn(Text<'_>) -> u64) -> u64 {
        let set =
            |key: Text<'_>, value, has_end| weight(key, value, has_end).saturating_sub(before(key));
        match operation {
            StoreOperation::Set { key, value, expiry, .. } => {
                set(key, value.len(), *expiry != Expiry::Never)
            }
            StoreOperation::SetAll(pairs) => {
                pairs.iter().map(|(key, value)| set(key, value.len(), false)).sum()
            }
            // A counter that exists keeps counting.
            StoreOperation::Increment { key, .. } if before(key) == 0 => weight(key, 20, false),
            StoreOperation::Restore { step: RestoreStep::Keys(keys), .. } => {
                keys.iter().map(|(key, value, end)| weight(key, value.len(), end.is_some())).sum()
            }
            _ => 0,
        }
    }

    /// Executes an operation, and replies to it.
    pub(super) fn execute(
        &mut self,
        operation: &StoreOperation<'_>,
        replies: &mut RespReplies,
        room: ReplyRoom<'_>,
    ) {
        match operation {
            StoreOperation::Set { key, value, condition, expiry, reply } => {
                let before = self.keys.get(key);
                let holds = condition.holds(before.map(KeyRecord::value));
                match reply {
                    SetReply::Done if holds => replies.ok(),
                    SetReply::Done => replies.null(),
                    SetReply::Before => reply_value(before, replies, room),
                    SetReply::Number => replies.integer(i64::from(holds)),
                }
                let end = match expiry {
                    Expiry::Never => None,
                    Expiry::Keep => before.and_then(KeyRecord::end),
                    Expiry::At(end) => Some(self.cluster_time(*end)),
                    Expiry::After(millis) => Some(self.time().saturating_add(*millis)),
                };
                if holds {
                    self.keys.put(KeyRecord::new(key, value, end));
                }
            }
            StoreOperation::SetAll(pairs) => {
                pairs
                    .iter()
                    .for_each(|(key, value)| self.keys.put(KeyRecord::new(key, value, None)));
                replies.ok();
            }
            StoreOperation::Delete(keys) => {
                let count = keys.iter().filter(|key| self.keys.remove(key)).count();
                replies.integer(signed(count as u64));
            }
            StoreOperation::DeleteIfEqual { key, expected } => {
                let holds = self.keys.get(key).is_some_and(|it| it.value() == &expected[..]);
                replies.integer(i64::from(holds && self.keys.remove(key)));
            }
            StoreOperation::Add { key, amount } => {
                let lenient = |text: &[u8]| std::str::from_utf8(text).ok()?.parse().ok();
                self.add(key, *amount, lenient, replies);
            }
            StoreOperation::Increment { key, amount } => self.add(key, *amount, integer, replies),
            StoreOperation::Expire { key, at } => {
                // `PERSIST` counts only a key that had an end.
                let found = self.keys.get(key).filter(|it| at.is_some() || it.end().is_some());
                let end = at.map(|at| self.cluster_time(at));
                let changed = found.map(|it| it.with_end(end));
                replies.integer(i64::from(changed.is_some()));
                changed.into_iter().for_each(|record| self.keys.put(record));
            }
            StoreOperation::ExpireAfter { key, millis, conditions } => {
                replies.integer(i64::from(self.expire_after(key, *millis, conditions)));
            }
            StoreOperation::RemoveExpired(now) => {
                // Once entries have a time, only that time ends keys.
                let before = if self.time() == 0 { now.saturating_add(1) } else { self.time() };
                self.keys.sweep(before, usize::MAX);
                replies.ok();
            }
            StoreOperation::Sweep(most) => {
                self.keys.sweep(self.time(), *most as usize);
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
            StoreOperation::Restore { id, step } => match self.restore(*id, step) {
                Ok(()) => replies.ok(),
                Err(error) => replies.error(&error),
            },
            _ => self.read(operation, self.time(), replies, room),
        }
    }

    fn add(
        &mut self,
        key: Text<'_>,
        amount: i64,
        parse: impl Fn(&[u8]) -> Option<i64>,
        replies: &mut RespReplies,
    ) {
        let before = self.keys.get(key);
        let Some(number) = before.map_or(Some(0), |record| parse(record.value())) else {
            return replies.error("ERR value is not an integer or out of range");
        };
        let Some(sum) = number.checked_add(amount) else {
            return replies.error("ERR increment or decrement would overflow");
        };
        let end = before.and_then(KeyRecord::end);
        self.keys.put(KeyRecord::new(key, sum.to_string().as_bytes(), end));
        replies.integer(sum);
    }

    /// Returns whether the key exists and all conditions hold.
    fn expire_after(&mut self, key: Text<'_>, millis: i64, conditions: &[EndCondition]) -> bool {
        let Some(record) = self.keys.get(key) else { return false };
        let (before, end) = (record.end(), self.time().saturating_add_signed(millis));
        let holds = conditions.iter().all(|condition| match condition {
            EndCondition::Absent => before.is_none(),
            EndCondition::Present => before.is_some(),
            EndCondition::Later => before.is_some_and(|before| end > before),
            EndCondition::Earlier => before.is_none_or(|before| end < before),
        });
        if holds && millis > 0 {
            self.keys.put(record.with_end(Some(end)));
        } else if holds {
            self.keys.remove(key);
        }
        holds
    }

    fn restore(&mut self, id: u64, step: &RestoreStep<'_>) -> Result<(), String> {
        if let RestoreStep::Begin { overwrite: false } | RestoreStep::Finish { overwrite: false } =
            step
            && self.len() > 0
        {
            let keys = super::count(self.len() as u64);
            return Err(format!(
                "ERR the cluster has {keys}: restore into an empty one, or use --overwrite"
            ));
        }
        let used = self.time();
        if let RestoreStep::Begin { .. } = step {
            self.restore = Some(StagedRestore { id, used, keys: Keys::default() });
            return Ok(());
        }
        let own = self.restore.take_if(|restore| restore.id == id);
        let mut restore =
            own.ok_or("ERR another restore has begun, or this one paused for too long")?;
        match step {
            RestoreStep::Keys(keys) => {
                for (key, value, end) in keys {
                    let end = end.map(|end| self.cluster_time(end));
                    restore.keys.put(KeyRecord::new(key, value, end));
                }
                self.restore = Some(StagedRestore { used, ..restore });
            }
            RestoreStep::Finish { .. } => self.keys.merge(restore.keys),
            RestoreStep::Begin { .. } | RestoreStep::Abandon => {}
        }
        Ok(())
    }

    /// The moment after which the leader has something to sweep.
    pub(super) fn next_sweep(&self) -> Option<u64> {
        let restore = self.restore.as_ref().map(|it| it.used.saturating_add(RESTORE_PATIENCE));
        self.keys.first_end().into_iter().chain(restore).min()
    }
}

impl SetCondition<'_> {
    fn holds(&self, before: Option<&[u8]>) -> bool {
        match self {
            SetCondition::Always => true,
            SetCondition::Absent => before.is_none(),
            SetCondition::Present => before.is_some(),
            SetCondition::Equal(expected) => before == Some(&expected[..]),
        }
    }
}
