//! Decides whether entries may change the published data in place. That saves copying a path of the trie for
//! each key, but new readers wait meanwhile. So the work must be small, whatever the data holds.

use std::ops::Range;

use super::data::Data;
use super::entry::{ClientBatch, ClusterMillis, StoreEntry};
use super::hashes::{HashRead, HashWrite};
use super::operation::{StoreOperation as Op, Text};
use super::strings::StringWrite;

/// The most bytes of all entries together.
pub(super) const MOST_BYTES: usize = 64 << 10;
/// The most keys and fields that the operations name, and the most that expire.
const MOST_KEYS: usize = 256;
/// The longest value that an operation may replace, and the longest name of a key that expires.
const LONGEST_CONTENT: usize = 4 << 10;

impl Data {
    /// Whether these entries only do simple things to a few small keys.
    pub(super) fn is_small_change(&self, entries: &[StoreEntry<'_>]) -> bool {
        // An entry drops a restore that has waited for too long.
        if self.restore.is_some() {
            return false;
        }

        let mut touched = 0;
        entries.iter().all(|entry| {
            let StoreEntry::Group(group, stamp) = entry else { return false };
            // The calls of a script may be repeated as of its start.
            let starts = group.batches.iter().filter_map(|batch| Some(batch.script()?.time));
            let since = starts.fold(self.time(), ClusterMillis::min);

            let mut operations = group.batches.iter().flat_map(ClientBatch::located);
            self.has_small_expiry(since..stamp.time.max(self.time()))
                && operations.all(|(database, it)| self.is_small(database, it, &mut touched))
        })
    }

    /// Whether only a few keys with short names expire in this span.
    fn has_small_expiry(&self, span: Range<ClusterMillis>) -> bool {
        let mut expiring = self.databases.iter().flat_map(|keys| keys.ending_in(span.clone()));
        let are_short = expiring.by_ref().take(MOST_KEYS).all(|name| name.len() <= LONGEST_CONTENT);
        are_short && expiring.next().is_none()
    }

    /// `touched` counts the keys and fields of all operations so far.
    fn is_small(&self, database: u8, operation: &Op<'_>, touched: &mut usize) -> bool {
        let Some(count) = simple_count(operation) else { return false };
        *touched += count;

        let touches_fields = matches!(operation, Op::WriteHash { .. } | Op::ReadHash { .. });
        let is_small = |key: Text<'_>| {
            self.is_small_key(database, key)
                || (touches_fields && self.has_small_fields(database, key))
        };
        *touched <= MOST_KEYS && operation.keys().is_some_and(|keys| keys.into_iter().all(is_small))
    }

    /// A hash with an end may expire first, and a write then frees all of it.
    fn has_small_fields(&self, database: u8, key: &[u8]) -> bool {
        let lasting = self.keys(database).items.get(key).filter(|it| it.end().is_none());
        lasting.and_then(|it| it.fields()).is_some_and(|it| it.longest() <= LONGEST_CONTENT)
    }

    /// A key that has expired counts too, because a write frees it.
    fn is_small_key(&self, database: u8, key: &[u8]) -> bool {
        let keys = self.keys(database);
        keys.longest() <= LONGEST_CONTENT
            || keys.items.get(key).is_none_or(|it| it.content_bytes() <= LONGEST_CONTENT)
    }
}

/// The number of keys or fields that an operation touches. `None` if it may do more than little work for each.
fn simple_count(operation: &Op<'_>) -> Option<usize> {
    match operation {
        Op::Get(_)
        | Op::Set { .. }
        | Op::Increment { .. }
        | Op::DeleteIfEqual { .. }
        | Op::Remaining { .. }
        | Op::Expire { .. }
        | Op::ExpireAfter { .. }
        | Op::ExpireAt { .. }
        | Op::GetAndExpire { .. }
        | Op::Time => Some(1),
        Op::Rename { .. } => Some(2),
        Op::GetAll(names) | Op::Exists(names) | Op::Delete(names) | Op::HasScripts(names) => {
            Some(names.len())
        }
        Op::SetAll(pairs) | Op::SetAllIfAbsent(pairs) => Some(pairs.len()),
        Op::Unchanged(watched) => Some(watched.len()),
        Op::WriteString { write, .. } => match write {
            StringWrite::Append(_) | StringWrite::IncrementFloat(_) | StringWrite::Take => Some(1),
            // A later operation might reply the long string that this one makes.
            StringWrite::SetRange(..) => None,
        },
        Op::WriteHash { write, .. } => Some(match write {
            HashWrite::Set { pairs, .. } => pairs.len(),
            HashWrite::Delete(names) => names.len(),
            HashWrite::SetIfAbsent(..)
            | HashWrite::Increment(..)
            | HashWrite::IncrementFloat(..) => 1,
        }),
        Op::ReadHash { read: HashRead::Get(_) | HashRead::Exists(_), .. } => Some(1),
        Op::ReadHash { read: HashRead::GetSome(names), .. } => Some(names.len()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate::{Command, EntryId, StateMachine};
    use serde_bytes::Bytes;

    use super::*;
    use crate::resp::RespVersion;
    use crate::store::Store;
    use crate::store::effects::ScriptCall;
    use crate::store::entry::{self, CommandBatch, LeaderStamp};
    use crate::store::operation::{Expiry, SetCondition, SetReply, StoreOperation};
    use crate::store::record::KeyRecord;

    fn set<'a>(key: &'a [u8], value: &'a [u8]) -> StoreOperation<'a> {
        let (key, value) = (Bytes::new(key), Bytes::new(value));
        let (condition, expiry, reply) = (SetCondition::Always, Expiry::Never, SetReply::Done);
        StoreOperation::Set { key, value, condition, expiry, reply }
    }

    /// Applies the operations at time 10. Returns whether the data has stayed in its place.
    fn stays(store: &mut Store, operations: Vec<StoreOperation<'_>>) -> bool {
        let protocol = RespVersion::Resp2;
        let batch = CommandBatch { database: 0, protocol, is_transaction: false, operations };
        batch_stays(store, &ClientBatch::Commands(batch))
    }

    fn batch_stays(store: &mut Store, batch: &ClientBatch<'_>) -> bool {
        let mut bytes = entry::group(3, 7, None, &[&entry::encode(batch)]);
        bytes.extend(LeaderStamp { time: 10, wall: 10, max_memory: u64::MAX }.to_bytes());
        let before = Arc::as_ptr(&store.now());
        store.apply(&[Command { id: EntryId::default(), bytes: &bytes }]);
        Arc::as_ptr(&store.now()) == before
    }

    #[test]
    fn only_a_small_change_makes_readers_wait() {
        let (store, long) = (&mut Store::default(), vec![0; MOST_BYTES]);
        assert!(stays(store, vec![set(b"key", b"short"); MOST_KEYS]));
        assert!(!stays(store, vec![set(b"key", b"short"); MOST_KEYS + 1]));
        assert!(!stays(store, vec![StoreOperation::Flush { all: true }]));
        assert!(!stays(store, vec![set(b"long", &long)]));
        assert!(stays(store, vec![set(b"key", b"short")]));
        assert!(!stays(store, vec![set(b"long", b"short")]), "this frees the long value");
    }

    #[test]
    fn a_script_changes_the_data_in_place_unless_many_keys_have_ended_since_its_start() {
        let mut data = Data::default();
        for key in 0..=MOST_KEYS {
            data.keys_mut(0).put(KeyRecord::new(&key.to_le_bytes(), b"", Some(5)));
        }
        data.advance(8);
        let store = &mut Store::default();
        store.publish(data);

        let calls = || {
            let seen = xxhash_rust::xxh3::xxh3_128(b"+OK\r\n").to_le_bytes();
            let operation = set(b"key", b"short");
            vec![ScriptCall { database: 0, protocol: RespVersion::Resp2, operation, seen }]
        };
        assert!(batch_stays(store, &ClientBatch::LateCalls(6, calls())));
        assert!(store.now().has(0, b"key"));
        assert!(!batch_stays(store, &ClientBatch::LateCalls(5, calls())));
    }

    fn set_fields<'a>(names: &'a [[u8; 8]], value: &'a [u8]) -> Vec<StoreOperation<'a>> {
        let pairs = names.iter().map(|name| (Bytes::new(name), Bytes::new(value))).collect();
        let write = HashWrite::Set { pairs, counts: true };
        vec![StoreOperation::WriteHash { key: Bytes::new(b"hash"), write }]
    }

    #[test]
    fn a_few_short_fields_of_a_large_hash_change_in_place() {
        let names = Vec::from_iter((0..=MOST_KEYS as u64).map(u64::to_le_bytes));
        let expire = StoreOperation::Expire { key: Bytes::new(b"hash"), at: Some(99) };
        for obstacle in [set_fields(&names[..1], &[0; LONGEST_CONTENT]), vec![expire]] {
            let store = &mut Store::default();
            assert!(!stays(store, set_fields(&names, b"old")));
            let held = Data::clone(&store.now());
            assert!(stays(store, set_fields(&names[1..], b"new")));
            let fields = held.keys(0).get(b"hash").and_then(KeyRecord::fields);
            assert_eq!(fields.and_then(|it| it.get(&names[1])), Some(&b"old"[..]));
            assert_eq!(store.now().bytes(), held.bytes());
            stays(store, obstacle);
            assert!(!stays(store, set_fields(&names[..1], b"new")));
        }
    }

    #[test]
    fn readers_do_not_wait_while_many_or_long_keys_expire() {
        let cases = [(MOST_KEYS, 1, true), (MOST_KEYS + 1, 1, false), (1, LONGEST_CONTENT, false)];
        for (count, repeats, is_small) in cases {
            let (mut store, mut data) = (Store::default(), Data::default());
            let expiring =
                |key: usize| KeyRecord::new(&key.to_le_bytes().repeat(repeats), b"", Some(5));
            (0..count).for_each(|key| data.keys_mut(0).put(expiring(key)));
            store.publish(data);
            assert_eq!(stays(&mut store, vec![set(b"key", b"short")]), is_small);
        }
    }

    #[test]
    fn a_reader_keeps_the_data_that_it_holds() {
        let store = &mut Store::default();
        let value = |data: &Data| data.keys(0).get(b"key").map(|it| it.value().to_bytes().to_vec());
        stays(store, vec![set(b"key", b"old")]);
        let held = store.now();
        assert!(!stays(store, vec![set(b"key", b"new")]));
        assert!(stays(store, vec![set(b"key", b"newest")]));
        assert_eq!(value(&held).as_deref(), Some(&b"old"[..]));
        assert_eq!(value(&store.now()).as_deref(), Some(&b"newest"[..]));
    }
}
