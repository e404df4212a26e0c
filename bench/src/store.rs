//! A state machine for states that are larger than memory. It keeps its data in `redb`, an embedded
//! store. A snapshot is a read transaction of that store. Opening one is fast, however large the state
//! is.
//!
//! Changes stay in memory until there is enough for a transaction. A crash loses nothing, because they
//! are in the node's log too.
//!
//! The benchmarks never read. `impl/examples/durable.rs` is the store to copy.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate::{Command, DurableState, Response, StateMachine};
use redb::{
    Builder, Database, Durability, ReadableDatabase, ReadableTable, StorageError, Table,
    TableDefinition, TableError,
};

/// The size of a large value in bytes. One fits into a page of the store.
pub const VALUE: usize = 4000;
/// How many large values one command creates: about 1 MiB in total.
pub const VALUES_PER_COMMAND: u64 = 256;
/// The number of small values that the load overwrites in turn.
const RING: u64 = 4096;

const WRITE: u8 = 0;
const FILL: u8 = 1;
const CHANGE: u8 = 2;

/// A command begins with its kind and a number of eight bytes.
const HEADER_BYTES: usize = 9;

const DATA: TableDefinition<u64, &[u8]> = TableDefinition::new("data");
const CHECKPOINT: TableDefinition<(), &[u8]> = TableDefinition::new("checkpoint");

/// A durable store asks for a commit after this many transactions.
const TRANSACTIONS_PER_COMMIT: usize = 64;

/// How much of the store is in memory.
const CACHE: usize = 64 << 20;

/// How many bytes are written in one transaction. While a snapshot is written, the store copies each
/// page that a transaction changes, so small transactions write more. A large transaction delays the
/// node's log. Every transaction is synced, so unwritten pages never pile up.
const BYTES_PER_TRANSACTION: usize = 128 << 10;

/// No client waits for a store that is being restored, so its transactions may be larger.
const BYTES_PER_RESTORING_TRANSACTION: usize = 512 << 10;

/// Writing or restoring a snapshot calls [`uncache`] after this many values.
const VALUES_PER_UNCACHING: usize = 1024;

/// The state machine.
pub struct Store {
    database: Database,
    file: Arc<File>,
    recent: Mutex<Recent>,
    /// For a durable store, the transactions since its last commit. It syncs none of them.
    unsynced: Option<Cell<usize>>,
}

/// The changes that are not in the database yet.
#[derive(Default)]
struct Recent {
    values: BTreeMap<u64, Vec<u8>>,
    /// The length of all values written since the last transaction.
    bytes: usize,
}

impl Recent {
    fn insert(&mut self, key: u64, value: Vec<u8>) {
        self.bytes += value.len();
        self.values.insert(key, value);
    }

    fn apply(&mut self, command: &Command<'_>) {
        let Some((kind, rest)) = command.bytes.split_first() else { return };
        let Some((number, rest)) = rest.split_first_chunk() else { return };
        let number = u64::from_le_bytes(*number);
        match *kind {
            // After the large values.
            WRITE => self.insert(u64::MAX - number % RING, rest.to_vec()),
            FILL => {
                for key in number..number + VALUES_PER_COMMAND {
                    self.insert(key, value(key));
                }
            }
            _ => self.insert(number, value(!number)),
        }
    }
}

/// A command of `length` bytes that overwrites one small value.
pub fn write(number: u64, length: usize) -> Vec<u8> {
    let mut command = vec![7; length.max(HEADER_BYTES)];
    command[0] = WRITE;
    command[1..HEADER_BYTES].copy_from_slice(&number.to_le_bytes());
    command
}

/// A short command that creates 1 MiB of values. Their bytes are random, so they cannot be
/// compressed.
pub fn fill(first: u64) -> Vec<u8> {
    [&[FILL], first.to_le_bytes().as_slice()].concat()
}

/// A short command that changes one large value.
pub fn change(key: u64) -> Vec<u8> {
    [&[CHANGE], key.to_le_bytes().as_slice()].concat()
}

/// A large value of pseudo-random bytes (xorshift).
pub fn value(seed: u64) -> Vec<u8> {
    let mut word = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1;
    let words = std::iter::repeat_with(|| {
        word ^= word << 13;
        word ^= word >> 7;
        word ^= word << 17;
        word
    });
    words.take(VALUE / 8).flat_map(u64::to_le_bytes).collect()
}

/// Removes the store's file from the page cache. The store has a cache of its own, and a pass over
/// the whole state would otherwise fill the memory of the machine.
pub fn uncache(file: &File) {
    // An error concerns only the speed.
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
    #[cfg(not(target_os = "linux"))]
    let _ = file;
}

impl Store {
    /// Creates an empty store. The node fills it from its latest snapshot and its log, so the store
    /// need not survive a restart.
    pub fn create(file: &Path) -> Result<Store, redb::Error> {
        // The file of an earlier start, if there was one.
        let _ = std::fs::remove_file(file);
        Ok(Store { unsynced: None, ..Store::open(file)? })
    }

    /// Opens a durable store.
    pub fn open(file: &Path) -> Result<Store, redb::Error> {
        let database = Builder::new().set_cache_size(CACHE).create(file)?;
        Ok(Store {
            database,
            file: Arc::new(File::open(file)?),
            recent: Mutex::default(),
            unsynced: Some(Cell::new(0)),
        })
    }

    fn recent(&self) -> MutexGuard<'_, Recent> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Moves the recent changes into the database, if they have at least this many bytes.
    fn write_recent(&self, least: usize) -> Result<(), redb::Error> {
        if self.recent().bytes < least {
            return Ok(());
        }
        let Recent { values, .. } = std::mem::take(&mut *self.recent());
        self.change(|data| {
            values.iter().try_for_each(|(key, value)| data.insert(key, &**value).map(drop))
        })
    }

    /// Deletes all values in small transactions, because a transaction lists its freed pages in memory.
    fn clear(&self) -> Result<(), redb::Error> {
        let mut is_empty = false;
        while !is_empty {
            self.change(|data| {
                for _ in 0..BYTES_PER_RESTORING_TRANSACTION / VALUE {
                    is_empty = data.pop_first()?.is_none();
                }
                Ok(())
            })?;
            uncache(&self.file);
        }
        Ok(())
    }

    /// Syncs all changes together with the checkpoint.
    fn write_checkpoint(&self, checkpoint: &[u8]) -> Result<(), redb::Error> {
        self.write_recent(0)?;
        let mut transaction = self.database.begin_write()?;
        transaction.set_quick_repair(true);
        transaction.open_table(CHECKPOINT)?.insert((), checkpoint)?;
        Ok(transaction.commit()?)
    }

    /// Changes the database in one transaction.
    fn change(
        &self,
        change: impl FnOnce(&mut Table<'_, u64, &'static [u8]>) -> Result<(), StorageError>,
    ) -> Result<(), redb::Error> {
        let mut transaction = self.database.begin_write()?;
        if let Some(unsynced) = &self.unsynced {
            unsynced.set(unsynced.get() + 1);
            transaction.set_durability(Durability::None)?;
        }
        change(&mut transaction.open_table(DATA)?)?;
        Ok(transaction.commit()?)
    }
}

impl StateMachine for Store {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        for command in commands {
            self.recent().apply(command);
            // A node that cannot apply a command must stop, or its state would differ from the others'.
            self.write_recent(BYTES_PER_TRANSACTION).expect("the store accepts the command");
        }
        vec![Vec::new(); commands.len()]
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        // Otherwise the state would lack these changes from now on.
        self.write_recent(0).expect("the store accepts the changes");
        let view = self.database.begin_read();
        let file = Arc::clone(&self.file);

        move |out: &mut dyn Write| {
            let data =
                view.map_err(io::Error::other)?.open_table(DATA).map_err(io::Error::other)?;
            for (count, item) in data.iter().map_err(io::Error::other)?.enumerate() {
                if count % VALUES_PER_UNCACHING == 0 {
                    uncache(&file);
                }

                let (key, value) = item.map_err(io::Error::other)?;
                let value = value.value();
                out.write_all(&key.value().to_le_bytes())?;
                out.write_all(&(value.len() as u32).to_le_bytes())?;
                out.write_all(value)?;
            }
            Ok(())
        }
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        self.recent = Mutex::default();
        self.clear().map_err(io::Error::other)?;

        let mut key = [0; 8];
        let mut count = 0;
        // Reading one byte first tells the end of the snapshot from a truncated key.
        while state.read(&mut key[..1])? > 0 {
            count += 1;
            if count % VALUES_PER_UNCACHING == 0 {
                uncache(&self.file);
            }

            state.read_exact(&mut key[1..])?;
            let mut length = [0; 4];
            state.read_exact(&mut length)?;
            let mut value = vec![0; u32::from_le_bytes(length) as usize];
            state.read_exact(&mut value)?;
            self.recent().insert(u64::from_le_bytes(key), value);
            self.write_recent(BYTES_PER_RESTORING_TRANSACTION).map_err(io::Error::other)?;
        }
        Ok(())
    }

    fn durable_state(&mut self) -> Option<&mut dyn DurableState> {
        if self.unsynced.is_some() { Some(self) } else { None }
    }
}

impl DurableState for Store {
    fn checkpoint(&mut self) -> io::Result<Option<Vec<u8>>> {
        match self.database.begin_read().map_err(io::Error::other)?.open_table(CHECKPOINT) {
            Ok(table) => Ok(table.get(()).map_err(io::Error::other)?.map(|it| it.value().to_vec())),
            Err(TableError::TableDoesNotExist(_)) => Ok(None),
            Err(error) => Err(io::Error::other(error)),
        }
    }

    fn commit(&mut self, checkpoint: &[u8]) -> io::Result<()> {
        self.write_checkpoint(checkpoint).map_err(io::Error::other)?;
        uncache(&self.file);
        self.unsynced = Some(Cell::new(0));
        Ok(())
    }

    fn wants_commit(&self) -> bool {
        self.unsynced.as_ref().is_some_and(|it| it.get() >= TRANSACTIONS_PER_COMMIT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn apply(store: &mut Store, bytes: &[u8]) {
        store.apply(&[Command { id: quorate::EntryId::default(), bytes }]);
    }

    #[test]
    fn a_restored_store_has_exactly_the_values_of_the_snapshot() -> Result<(), crate::Failure> {
        let folder = tempfile::tempdir()?;
        let mut one = Store::create(&folder.path().join("one"))?;
        apply(&mut one, &fill(0));
        // This change is still in memory when the snapshot begins.
        apply(&mut one, &change(7));
        let snapshot = one.snapshot();
        apply(&mut one, &fill(5));
        let mut bytes = Vec::new();
        snapshot(&mut bytes)?;

        let mut two = Store::create(&folder.path().join("two"))?;
        apply(&mut two, &fill(1000));
        apply(&mut two, &write(0, 20));
        two.restore(&mut bytes.as_slice())?;
        two.write_recent(0)?;
        let data = two.database.begin_read()?.open_table(DATA)?;
        let found =
            data.iter()?.flatten().map(|(key, value)| (key.value(), value.value().to_vec()));
        let expected =
            (0..VALUES_PER_COMMAND).map(|key| (key, value(if key == 7 { !key } else { key })));
        assert!(found.eq(expected));
        Ok(())
    }
}
