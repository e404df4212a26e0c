//! Decides whether entries may change the published data in place. That saves copying a path of the trie for
//! each key, but new readers wait meanwhile. So the work must be small, whatever the data holds.

use super::data::Data;
use super::entry::{ClientBatch, ClusterMillis, StoreEntry};
use super::hashes::HashWrite;
use super::operation::{StoreOperation, Text};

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
            self.has_small_expiry(stamp.time)
                && group.batches.iter().all(|batch| self.is_small_batch(batch, &mut touched))
        })
    }

    /// Whether only a few keys with short names expire before this moment.
    fn has_small_expiry(&self, until: ClusterMillis) -> bool {
        let mut expiring = self.databases.iter().flat_map(|keys| keys.expiring_before(until));
        let are_short = expiring.by_ref().take(MOST_KEYS).all(|name| name.len() <= LONGEST_CONTENT);
        are_short && expiring.next().is_none()
    }

    /// `touched` counts the keys and fields of all batches so far.
    fn is_small_batch(&self, batch: &ClientBatch<'_>, touched: &mut usize) -> bool {
        let ClientBatch::Commands(batch) = batch else { return false };
        if batch.is_transaction {
            return false;
        }

        batch.operations.iter().all(|operation| {
            let Some((names, count)) = simple_keys(operation) else { return false };
            *touched += count;

            let writes_hash = matches!(operation, StoreOperation::WriteHash { .. });
            let is_small = |key: &Text<'_>| {
                self.is_small_key(batch.database, key)
                    || (writes_hash && self.has_small_fields(batch.database, key))
            };
            *touched <= MOST_KEYS && names.iter().all(is_small)
        })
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

/// The keys of an operation that looks at nothing else, and the number of keys or fields that it touches.
fn simple_keys<'a, 'b>(operation: &'a StoreOperation<'b>) -> Option<(&'a [Text<'b>], usize)> {
    match operation {
        StoreOperation::Get(key)
        | StoreOperation::Set { key, .. }
        | StoreOperation::Increment { key, .. }
        | StoreOperation::DeleteIfEqual { key, .. } => Some((std::slice::from_ref(key), 1)),
        StoreOperation::Delete(keys) => Some((keys, keys.len())),
        StoreOperation::WriteHash { key, write } => {
            let fields = match write {
                HashWrite::Set { pairs, .. } => pairs.len(),
                HashWrite::Delete(names) => names.len(),
                HashWrite::SetIfAbsent(..) | HashWrite::Increment(..) => 1,
                HashWrite::IncrementFloat(..) => return None,
            };
            Some((std::slice::from_ref(key), fields))
        }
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
    use crate::store::entry::{self, CommandBatch, LeaderStamp};
    use crate::store::operation::{Expiry, SetCondition, SetReply};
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
        let mut bytes = entry::group(3, 7, None, &[&entry::encode(&ClientBatch::Commands(batch))]);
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
