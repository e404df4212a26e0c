//! Undoes a transaction or the calls of a script.
//!
//! A clone of the data could do that. But while the clone shares the keys, each write copies a path of the trie.
//! So an undo point shares all but the keys, and saves only those keys that the operations name.

use super::data::Data;
use super::keyspace_events::databases_of;
use super::operation::{StoreOperation, Text};
use super::record::KeyRecord;

/// A state to which the data can return.
pub(super) struct UndoPoint<'a> {
    data: Data,
    /// `None` if `data` has all keys. Otherwise it has none.
    saved: Option<Vec<SavedRecord<'a>>>,
}

struct SavedRecord<'a> {
    database: u8,
    key: Text<'a>,
    /// `None` if the key was not in memory.
    record: Option<KeyRecord>,
}

impl Data {
    /// The present state. It undoes only these operations, each in its database.
    pub(super) fn undo_point<'a, 'b: 'a>(
        &self,
        operations: impl Iterator<Item = (u8, &'a StoreOperation<'b>)>,
    ) -> UndoPoint<'b> {
        let saved = self.written_records(operations);
        let mut data = self.clone();
        if saved.is_some() {
            data.databases.iter_mut().for_each(|keys| keys.items = Default::default());
        }
        UndoPoint { data, saved }
    }

    pub(super) fn undo(&mut self, UndoPoint { mut data, saved }: UndoPoint<'_>) {
        if let Some(saved) = saved {
            for (before, after) in data.databases.iter_mut().zip(&mut self.databases) {
                std::mem::swap(&mut before.items, &mut after.items);
            }

            for SavedRecord { database, key, record } in saved {
                let items = data.items_mut(database);
                match record {
                    Some(record) => items.insert(record),
                    None => items.remove(key),
                }
            }
        }
        *self = data;
    }

    /// The records that the operations may change. `None` if an operation may change keys that it does not name.
    fn written_records<'a, 'b: 'a>(
        &self,
        operations: impl Iterator<Item = (u8, &'a StoreOperation<'b>)>,
    ) -> Option<Vec<SavedRecord<'b>>> {
        let mut saved = Vec::new();
        for (database, write) in operations.filter(|(_, it)| !it.is_read() && !it.is_publish()) {
            let keys = write.keys().filter(|keys| !keys.is_empty())?;
            let [source, target] = databases_of(write, database);

            for key in keys {
                let save = |database: u8| {
                    let record = self.keys(database).items.get(key).cloned();
                    SavedRecord { database, key, record }
                };
                saved.push(save(source));
                if target != source {
                    saved.push(save(target));
                }
            }
        }
        Some(saved)
    }
}
