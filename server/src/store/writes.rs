//! Executes the operations that change the state. The result depends on the entries alone, so every
//! node gets the same one.

use std::sync::Arc;

use super::data::{DATABASES, Data};
use super::entry::ClusterMillis;
use super::execution::{BatchRun, StoreResult};
use super::keys::Keys;
use super::operation::{EndCondition, Expiry, SetCondition, SetReply, StoreOperation, Text};
use super::record::KeyRecord;
use super::string_value::StringValue;
use crate::resp::request::{LONGEST_REQUEST, integer};

/// A key may always get a name of this length. With its value, it then still fits into a backup.
const MODEST_NAME: usize = 512 << 10;

impl Data {
    /// Executes an operation, unless it would let the data grow beyond `limit` bytes. Then it returns false,
    /// and has neither changed nor replied anything.
    pub(super) fn execute_within(
        &mut self,
        limit: u64,
        operation: &StoreOperation<'_>,
        run: &mut BatchRun<'_>,
    ) -> bool {
        if !self.has_room(run.database, std::slice::from_ref(operation), limit) {
            return false;
        }

        let keys = self.keys(run.database);
        let most = operation.most_measured_growth(&|key| keys.weight_of(key));
        let surely_fits = most.is_some_and(|most| most.saturating_add(self.bytes()) <= limit);
        if surely_fits || operation.growth(&|_| 0).is_some() {
            self.execute(operation, run);
            return true;
        }

        // The growth shows only afterwards, so the operation may have to be undone.
        let before = self.clone();
        let replied = run.replies.bytes.len();
        self.execute(operation, run);

        let fits = self.bytes() <= limit.max(before.bytes());
        if !fits {
            *self = before;
            run.replies.bytes.truncate(replied);
        }
        fits
    }

    /// Whether operations of level 1 leave the data within `limit` bytes, or do not let it grow.
    pub(super) fn has_room(
        &self,
        database: u8,
        operations: &[StoreOperation<'_>],
        limit: u64,
    ) -> bool {
        let room = limit.saturating_sub(self.bytes());
        let keys = self.keys(database);
        let sum = |before: &dyn Fn(Text<'_>) -> u64| -> u64 {
            operations.iter().filter_map(|operation| operation.growth(before)).sum()
        };

        // The first sum needs no look-up.
        sum(&|_| 0) <= room || sum(&|key| keys.weight_of(key)) <= room
    }

    /// Executes an operation, and replies to it.
    pub(crate) fn execute(&mut self, operation: &StoreOperation<'_>, run: &mut BatchRun<'_>) {
        let may_notify =
            self.outbox.events().is_on() && !operation.is_read() && operation.names_keys();
        if may_notify {
            self.with_events(operation, run, |data, run| data.write(operation, run));
        } else {
            self.write(operation, run);
        }
    }

    fn write(&mut self, operation: &StoreOperation<'_>, run: &mut BatchRun<'_>) {
        if let Err(error) = self.write_keys(operation, run) {
            run.replies.error(error);
        }
    }

    /// Executes an operation on keys of one database, and passes any other on.
    fn write_keys(
        &mut self,
        operation: &StoreOperation<'_>,
        run: &mut BatchRun<'_>,
    ) -> StoreResult {
        let end = operation.expiry().and_then(|expiry| match expiry {
            Expiry::Never | Expiry::Keep => None,
            Expiry::At(end) => Some(self.cluster_time(end)),
            Expiry::After(millis) => Some(run.end_after(millis)),
        });

        let keys = self.keys_mut(run.database);
        match operation {
            StoreOperation::Set { key, value, condition, expiry, reply } => {
                let before = match (condition, reply) {
                    (SetCondition::Equal(_), _) | (_, SetReply::Before) => keys.string(key)?,
                    // Saves the look-up.
                    (SetCondition::Always, _) if *expiry != Expiry::Keep => None,
                    _ => keys.get(key),
                };
                let holds = condition.holds(before.map(KeyRecord::value));

                match reply {
                    SetReply::Done if holds => run.replies.ok(),
                    SetReply::Done => run.replies.null(),
                    SetReply::Before => run.reply_string(before.map(KeyRecord::value))?,
                    SetReply::Number => run.replies.integer(holds.into()),
                }

                if holds {
                    let keeps_end = *expiry == Expiry::Keep;
                    let end = if keeps_end { before.and_then(KeyRecord::end) } else { end };
                    keys.put(KeyRecord::new(key, value, end));
                }
            }
            StoreOperation::SetAll(pairs) => {
                keys.set_all(pairs);
                run.replies.ok();
            }
            StoreOperation::SetAllIfAbsent(pairs) => {
                let holds = pairs.iter().all(|(key, _)| keys.get(key).is_none());
                if holds {
                    keys.set_all(pairs);
                }
                run.replies.integer(holds.into());
            }
            StoreOperation::Delete(names) => {
                let mut removed = 0;
                for key in names {
                    removed += usize::from(keys.remove(key));
                }
                run.reply_count(removed);
            }
            StoreOperation::DeleteIfEqual { key, expected } => {
                let holds = keys.string(key)?.is_some_and(|it| it.value().equals(expected));
                let is_removed = holds && keys.remove(key);
                run.replies.integer(is_removed.into());
            }
            StoreOperation::Add { key, amount } => {
                let lenient = |text: StringValue<'_>| {
                    std::str::from_utf8(&text.to_bytes()).ok()?.parse().ok()
                };
                run.replies.integer(keys.add(key, *amount, lenient)?);
            }
            StoreOperation::Increment { key, amount } => {
                run.replies.integer(keys.add(key, *amount, |text| integer(text.whole()?))?);
            }
            StoreOperation::Expire { key, at } => {
                // `PERSIST` counts only a key that had an end.
                let found = keys.get(key).filter(|it| at.is_some() || it.end().is_some());
                let changed = found.map(|it| it.with_end(end));
                run.replies.integer(changed.is_some().into());
                if let Some(record) = changed {
                    keys.put(record);
                }
            }
            StoreOperation::ExpireAfter { key, millis, conditions } => {
                let end = match u64::try_from(*millis) {
                    Ok(millis) => run.end_after(millis),
                    Err(_) => run.now.saturating_add_signed(*millis),
                };
                let holds = keys.expire(key, end, run.now, conditions);
                run.replies.integer(holds.into());
            }
            StoreOperation::ExpireAt { key, conditions, .. } => {
                let holds = keys.expire(key, end.unwrap_or(0), run.now, conditions);
                run.replies.integer(holds.into());
            }
            StoreOperation::GetAndExpire { key, .. } => {
                let record = keys.string(key)?;
                run.reply_string(record.map(KeyRecord::value))?;

                if let Some(end) = end {
                    keys.expire(key, end, run.now, &[]);
                } else if let Some(record) = record.filter(|it| it.end().is_some()) {
                    keys.put(record.with_end(None));
                }
            }
            StoreOperation::WriteString { key, write } => keys.write_string(key, write, run)?,
            StoreOperation::WriteHash { key, write } => keys.write_hash(key, write, run)?,
            _ => self.write_others(operation, run)?,
        }
        Ok(())
    }

    /// Executes any other write, and passes a read on. An arm that does not return replies `OK`.
    fn write_others(
        &mut self,
        operation: &StoreOperation<'_>,
        run: &mut BatchRun<'_>,
    ) -> StoreResult {
        match operation {
            StoreOperation::RemoveExpired(now) => {
                // Once entries have a time, only that time ends keys.
                let before = if self.time() == 0 { now.saturating_add(1) } else { self.time() };
                self.sweep(before, usize::MAX);
            }
            StoreOperation::Sweep(most) => self.sweep(self.time(), *most as usize),
            StoreOperation::SweepOlder { most, millis } => {
                self.sweep(self.time().saturating_sub(*millis), *most as usize);
            }
            StoreOperation::SetNode { id, address } => {
                let nodes = Arc::make_mut(&mut self.nodes);
                match address {
                    Some(address) => nodes.insert(*id, (*address).to_owned()),
                    None => nodes.remove(id),
                };
            }
            StoreOperation::Restore { id, step } => {
                match self.restore(*id, step, run.level) {
                    Ok(None) => run.replies.ok(),
                    Ok(Some(restored)) => run.reply_count(restored),
                    Err(error) => run.replies.error(&error),
                }
                return Ok(());
            }
            StoreOperation::Rename { from, to, replace } => {
                if !self.has(run.database, from) {
                    return Err("ERR no such key");
                }

                let is_done = from != to && self.copy(from, run.database, to, *replace, run)?;
                if is_done {
                    self.keys_mut(run.database).remove(from);
                }
                if !replace {
                    run.replies.integer(is_done.into());
                    return Ok(());
                }
            }
            StoreOperation::Copy { from, to, database, replace, is_move } => {
                let target = database.unwrap_or(run.database);
                if target == run.database && to == from {
                    return Err("ERR source and destination objects are the same");
                }

                let is_done = self.copy(from, target, to, *replace, run)?;
                if is_done && *is_move {
                    self.keys_mut(run.database).remove(from);
                }
                run.replies.integer(is_done.into());
                return Ok(());
            }
            StoreOperation::Flush { all: false } => self.keys_mut(run.database).clear(run.level),
            StoreOperation::Flush { all: true } => {
                for database in (0..).take(DATABASES) {
                    self.keys_mut(database).clear(run.level);
                }
            }
            StoreOperation::LoadScript(source) => self.scripts.load(source),
            StoreOperation::PinScript(source) => {
                self.scripts.pin(source).map_err(|error| run.exceed(error))?;
            }
            StoreOperation::FlushScripts => self.scripts = Default::default(),
            StoreOperation::Reserve { holder, places } => self.reserve(*holder, places.clone())?,
            StoreOperation::Publish { channel, payload } => {
                run.reply_count(self.outbox.publish(channel, payload));
                return Ok(());
            }
            _ => return self.try_read(operation, run),
        }

        run.replies.ok();
        Ok(())
    }

    fn sweep(&mut self, before: ClusterMillis, most: usize) {
        let mut left = most;
        for keys in &mut self.databases {
            left -= keys.sweep(before, left);
        }
    }

    /// Copies `from` of the run's database to `to` in `database`. Returns whether the key exists, and the target
    /// was free or may be replaced.
    fn copy(
        &mut self,
        from: Text<'_>,
        database: u8,
        to: Text<'_>,
        replace: bool,
        run: &mut BatchRun<'_>,
    ) -> StoreResult<bool> {
        if !replace && self.has(database, to) {
            return Ok(false);
        }
        let Some(record) = self.keys(run.database).get(from) else { return Ok(false) };
        if to.len() > MODEST_NAME && to.len() + record.content_bytes() > LONGEST_REQUEST {
            return Err(run.exceed("ERR the new name is too long: a key and its value have 32 MiB"));
        }

        let record = record.with_key(to);
        self.keys_mut(database).note_replacement(to);
        self.keys_mut(database).put(record);
        Ok(true)
    }
}

impl Keys {
    fn weight_of(&self, key: &[u8]) -> u64 {
        self.get(key).map_or(0, KeyRecord::weight)
    }

    fn set_all(&mut self, pairs: &[(Text<'_>, Text<'_>)]) {
        for (key, value) in pairs {
            self.put(KeyRecord::new(key, value, None));
        }
    }

    fn add(
        &mut self,
        key: &[u8],
        amount: i64,
        parse: impl Fn(StringValue<'_>) -> Option<i64>,
    ) -> StoreResult<i64> {
        let before = self.string(key)?;
        let number = before.map_or(Some(0), |record| parse(record.value()));
        let number = number.ok_or("ERR value is not an integer or out of range")?;
        let sum = number.checked_add(amount).ok_or("ERR increment or decrement would overflow")?;

        let end = before.and_then(KeyRecord::end);
        self.put(KeyRecord::new(key, sum.to_string().as_bytes(), end));
        Ok(sum)
    }

    /// Gives the key an end, or removes it if that is not after `now`. Returns whether the key exists and all
    /// conditions hold.
    fn expire(
        &mut self,
        key: &[u8],
        end: ClusterMillis,
        now: ClusterMillis,
        conditions: &[EndCondition],
    ) -> bool {
        let Some(record) = self.get(key) else { return false };
        let before = record.end();
        let holds = conditions.iter().all(|condition| match condition {
            EndCondition::Absent => before.is_none(),
            EndCondition::Present => before.is_some(),
            EndCondition::Later => before.is_some_and(|before| end > before),
            EndCondition::Earlier => before.is_none_or(|before| end < before),
        });
        if !holds {
            return false;
        }

        if end > now {
            self.put(record.with_end(Some(end)));
        } else {
            self.remove(key);
        }
        true
    }
}

impl SetCondition<'_> {
    fn holds(&self, before: Option<StringValue<'_>>) -> bool {
        match self {
            SetCondition::Always => true,
            SetCondition::Absent => before.is_none(),
            SetCondition::Present => before.is_some(),
            SetCondition::Equal(expected) => before.is_some_and(|it| it.equals(expected)),
        }
    }
}
