//! Hashes: keys whose value is a set of fields.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::decimal;
use super::execution::{BatchRun, StoreResult, VISIT, WRONG_TYPE};
use super::keys::Keys;
use super::operation::{ScanPage, Text};
use super::record::{KeyRecord, PLACES};
use super::trie::RecordSet;
use crate::resp::request::integer;
use crate::resp::{REPLY_TOO_LONG, RespVersion};

/// `HSCAN` replies a hash of so many fields at once, as Redis does.
pub(super) const SMALL: usize = 128;
/// The most fields that `HRANDFIELD` repeats.
const MOST_SAMPLES: u64 = 1 << 20;
/// At level 3, a field is drawn among so many that follow a random place. That evens out the gaps between places.
pub(super) const NEIGHBOURS: usize = 16;

/// The fields of a hash. A clone costs nothing and does not change any more.
#[derive(Clone, Default)]
pub(super) struct Fields {
    records: RecordSet,
    bytes: u64,
    /// The position of the next new field. Replies list fields in the order of their creation.
    next: u64,
    /// No field has more bytes in its name and value. It may differ from node to node.
    longest: usize,
}

/// An operation that reads a hash. It is part of the log's format.
#[derive(Clone, Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) enum HashRead<'a> {
    Get(#[serde(borrow)] Text<'a>),
    GetSome(#[serde(borrow)] Vec<Text<'a>>),
    Exists(#[serde(borrow)] Text<'a>),
    /// The length of a field's value.
    Length(#[serde(borrow)] Text<'a>),
    /// The number of fields.
    Size,
    All {
        names: bool,
        values: bool,
    },
    Scan {
        #[serde(borrow)]
        page: ScanPage<'a>,
        values: bool,
    },
    /// One field, or a list of so many. With a negative count, fields may repeat.
    Sample {
        seed: u64,
        count: Option<i64>,
        values: bool,
    },
}

/// An operation that changes a hash. It is part of the log's format.
#[derive(Clone, Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) enum HashWrite<'a> {
    /// Replies the number of new fields if `counts` is set, and otherwise `OK`.
    Set {
        #[serde(borrow)]
        pairs: Vec<(Text<'a>, Text<'a>)>,
        counts: bool,
    },
    SetIfAbsent(#[serde(borrow)] Text<'a>, #[serde(borrow)] Text<'a>),
    Delete(#[serde(borrow)] Vec<Text<'a>>),
    Increment(#[serde(borrow)] Text<'a>, i64),
    IncrementFloat(#[serde(borrow)] Text<'a>, #[serde(borrow)] Text<'a>),
}

impl Fields {
    /// The memory that all fields count as.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn longest(&self) -> usize {
        self.longest
    }

    pub(super) fn in_order(&self) -> Vec<&KeyRecord> {
        // The sort compares copies of the positions, because the fields are scattered in memory.
        let mut fields = Vec::with_capacity(self.records.len());
        fields.extend(self.records.iter().map(|field| (field.version(), field)));
        fields.sort_unstable_by_key(|(position, _)| *position);
        fields.into_iter().map(|(_, field)| field).collect()
    }

    /// Returns whether the field is new. A new one gets this position.
    pub(super) fn set_at(&mut self, position: u64, name: &[u8], value: &[u8]) -> bool {
        let before = self.records.get(name).map(|field| (field.version(), field.weight()));
        let (position, freed) = before.unwrap_or((position, 0));
        let field = KeyRecord::field(name, value).with_version(position);

        self.bytes = self.bytes - freed + field.weight();
        self.next = self.next.max(position.saturating_add(1));
        self.longest = self.longest.max(name.len() + value.len());
        self.records.insert(field);
        before.is_none()
    }

    fn set(&mut self, name: &[u8], value: &[u8]) -> bool {
        self.set_at(self.next, name, value)
    }

    pub(super) fn get(&self, name: &[u8]) -> Option<&[u8]> {
        self.records.get(name).map(KeyRecord::field_value)
    }

    pub(super) fn any_name(&self) -> Option<&[u8]> {
        self.records.draw(0).map(KeyRecord::key)
    }

    /// A hash that has only this field, and shares its memory.
    pub(super) fn only(&self, name: &[u8]) -> Option<Fields> {
        let field = self.records.get(name)?;
        let mut records = RecordSet::default();
        records.insert(field.clone());
        Some(Fields { records, bytes: field.weight(), ..*self })
    }

    fn remove(&mut self, name: &[u8]) -> bool {
        let Some(freed) = self.records.get(name).map(KeyRecord::weight) else { return false };
        self.bytes -= freed;
        self.records.remove(name);
        true
    }

    /// Returns whether a field was written or removed. After an error, none was.
    fn write(&mut self, write: &HashWrite<'_>, run: &mut BatchRun<'_>) -> StoreResult<bool> {
        match write {
            HashWrite::Set { pairs, counts } => {
                let mut new = 0;
                for (name, value) in pairs {
                    new += usize::from(self.set(name, value));
                }

                if *counts {
                    run.reply_count(new);
                } else {
                    run.replies.ok();
                }
                Ok(true)
            }
            HashWrite::SetIfAbsent(name, value) => {
                let is_absent = self.get(name).is_none();
                if is_absent {
                    self.set(name, value);
                }
                run.replies.integer(is_absent.into());
                Ok(is_absent)
            }
            HashWrite::Delete(names) => {
                let mut removed = 0;
                for name in names {
                    removed += usize::from(self.remove(name));
                }
                run.reply_count(removed);
                Ok(removed > 0)
            }
            HashWrite::Increment(name, amount) => {
                let before = self.get(name).map_or(Some(0), integer);
                let before = before.ok_or("ERR hash value is not an integer")?;
                let sum = before
                    .checked_add(*amount)
                    .ok_or("ERR increment or decrement would overflow")?;

                self.set(name, sum.to_string().as_bytes());
                run.replies.integer(sum);
                Ok(true)
            }
            HashWrite::IncrementFloat(name, amount) => {
                let before = self.get(name).unwrap_or(b"0");
                let sum = decimal::sum(before, amount, "ERR hash value is not a float")?;

                self.set(name, sum.as_bytes());
                run.replies.bulk(sum);
                Ok(true)
            }
        }
    }

    /// The fields that `HRANDFIELD` replies.
    fn sample(
        &self,
        seed: u64,
        count: i64,
        run: &mut BatchRun<'_>,
    ) -> StoreResult<Vec<&KeyRecord>> {
        let len = self.records.len() as u64;
        let wanted = count.unsigned_abs();
        let wants_few_of_many = len > SMALL as u64 && wanted <= len / NEIGHBOURS as u64;
        if run.level >= 3 && wants_few_of_many {
            return self.draw(seed, count, run);
        }

        run.spend(VISIT * len + self.bytes)?;
        let mut fields: Vec<&KeyRecord> = self.records.iter().collect();
        if count >= 0 || fields.is_empty() {
            fields.sort_by_cached_key(|it| xxh3_64_with_seed(it.key(), seed));
            fields.truncate(usize::try_from(count).unwrap_or(usize::MAX));
            return Ok(fields);
        }

        // With a negative count, each field is drawn by itself, and may repeat.
        if wanted > MOST_SAMPLES {
            return Err(run.exceed(REPLY_TOO_LONG));
        }
        run.spend(VISIT * wanted)?;
        let draw = |turn: i64| xxh3_64_with_seed(&turn.to_le_bytes(), seed) % fields.len() as u64;
        Ok((count..0).map(|turn| fields[draw(turn) as usize]).collect())
    }

    /// Like [`Fields::sample`], for few fields of many.
    fn draw(&self, seed: u64, count: i64, run: &mut BatchRun<'_>) -> StoreResult<Vec<&KeyRecord>> {
        let may_repeat = count < 0;
        let mut drawn = Vec::new();
        let mut names = BTreeSet::new();
        let mut turn = 0_u64;

        while (drawn.len() as u64) < count.unsigned_abs() {
            run.spend(VISIT * NEIGHBOURS as u64)?;
            turn += 1;

            let random = xxh3_64_with_seed(&turn.to_le_bytes(), seed);
            let field = if run.level >= 4 {
                self.records.draw(random)
            } else {
                self.records.around(random % PLACES).nth((random / PLACES) as usize % NEIGHBOURS)
            };
            if let Some(field) = field
                && (may_repeat || names.insert(field.key()))
            {
                drawn.push(field);
            }
        }
        Ok(drawn)
    }
}

impl Keys {
    /// The fields of a key. An absent key has none.
    fn fields(&self, key: &[u8]) -> StoreResult<Fields> {
        match self.get(key) {
            Some(record) => record.fields().cloned().ok_or(WRONG_TYPE),
            None => Ok(Fields::default()),
        }
    }

    pub(super) fn read_hash(
        &self,
        key: &[u8],
        read: &HashRead<'_>,
        run: &mut BatchRun<'_>,
    ) -> StoreResult {
        let fields = self.fields(key)?;
        match read {
            HashRead::Get(name) => run.reply_value(fields.get(name))?,
            HashRead::GetSome(names) => {
                let values: Vec<_> = names.iter().map(|name| fields.get(name)).collect();
                run.reply_list(&values)?;
            }
            HashRead::Exists(name) => run.replies.integer(fields.get(name).is_some().into()),
            HashRead::Length(name) => run.reply_count(fields.get(name).map_or(0, <[u8]>::len)),
            HashRead::Size => run.reply_count(fields.records.len()),
            HashRead::All { names, values } => {
                run.spend(4 * VISIT * fields.records.len() as u64)?;
                let parts = parts(&fields.in_order(), *names, *values);
                run.make_room(&parts)?;

                if *names && *values {
                    run.replies.map(parts.len() / 2);
                } else {
                    run.replies.array(parts.len());
                }
                run.replies.values(&parts);
            }
            HashRead::Scan { page, values } => {
                let (found, cursor) = match fields.records.len() {
                    ..=SMALL => (fields.in_order(), 0),
                    _ => fields.records.page(page.cursor, page.count(run), run.level),
                };
                let found = page.matching(found, run)?;
                run.reply_page(cursor, &parts(&found, true, *values))?;
            }
            HashRead::Sample { seed, count: None, .. } => {
                let found = fields.sample(*seed, -1, run)?;
                run.reply_value(found.first().map(|field| field.key()))?;
            }
            HashRead::Sample { seed, count: Some(count), values } => {
                let found = fields.sample(*seed, *count, run)?;
                let parts = parts(&found, true, *values);
                if *values && run.replies.protocol == RespVersion::Resp3 {
                    reply_pairs(&parts, run)?;
                } else {
                    run.reply_list(&parts)?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn write_hash(
        &mut self,
        key: &[u8],
        write: &HashWrite<'_>,
        run: &mut BatchRun<'_>,
    ) -> StoreResult {
        let (exists, end) = match self.get(key) {
            Some(record) if record.fields().is_none() => return Err(WRONG_TYPE),
            Some(record) => (true, record.end()),
            None => (false, None),
        };

        // The fields leave their record for the write. A write to a clone would copy a path of the trie.
        let discarded = self.discarded;
        let mut fields = Fields::default();
        if exists {
            self.swap_fields(key, &mut fields);
        }
        let bytes = fields.bytes;
        let outcome = fields.write(write, run);

        if outcome.is_ok() && fields.records.len() == 0 {
            self.remove(key);
            self.discarded = self.discarded.wrapping_add(bytes);
        } else if outcome == Ok(true) {
            self.put(KeyRecord::hash(key, fields, end));
            self.discarded = discarded;
        } else if exists {
            self.swap_fields(key, &mut fields);
        }
        outcome.map(drop)
    }
}

/// The names or the values of the fields, or both in turns.
fn parts<'a>(fields: &[&'a KeyRecord], names: bool, values: bool) -> Vec<Option<&'a [u8]>> {
    let mut parts = Vec::with_capacity(fields.len() * (usize::from(names) + usize::from(values)));
    for field in fields {
        if names {
            parts.push(Some(field.key()));
        }
        if values {
            parts.push(Some(field.field_value()));
        }
    }
    parts
}

/// Replies a list with a list for each name and its value.
fn reply_pairs(parts: &[Option<&[u8]>], run: &mut BatchRun<'_>) -> StoreResult {
    run.make_room(parts)?;
    run.replies.array(parts.len() / 2);
    for pair in parts.chunks(2) {
        run.replies.array(2);
        run.replies.values(pair);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::execution::WORK;

    #[test]
    fn a_few_random_fields_cost_little_and_every_field_is_drawn() {
        let (mut fields, mut room, mut seen) = (Fields::default(), |_| true, BTreeSet::new());
        (0..2_000_u32).for_each(|name| _ = fields.set(&name.to_le_bytes(), b""));
        let mut run = BatchRun::new(RespVersion::Resp2, 0, 0, &mut room);
        let few = fields.sample(1, 3, &mut run).map(|drawn| drawn.len());
        assert_eq!((few, WORK - run.work < 100 * VISIT), (Ok(3), true));
        for seed in 0..400 {
            let drawn = fields.sample(seed, 125, &mut run).expect("the work is within the limit");
            let names: BTreeSet<&[u8]> = drawn.iter().map(|field| field.key()).collect();
            assert_eq!(names.len(), 125);
            seen.extend(names);
        }
        assert_eq!(seen.len(), 2_000);
    }
}
