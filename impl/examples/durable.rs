//! A key-value store that keeps its data in `redb`, so that a restart restores nothing. Copy it as the start
//! of a state machine that is larger than the memory. Its unsynced transactions die with the process only
//! because redb works that way: for other stores, see the example `sqlite`.
//!
//! ```text
//! cargo run -p quorate-stores --bin durable -- found|resume DIRECTORY KEY [VALUE]
//! ```
//!
//! Each run starts a cluster of one node, sets the key if you give a value, and prints the key's value. Only
//! the first run founds the cluster.

use std::error::Error;
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};
use std::time::{Duration, Instant};

use quorate::tcp::{Addresses, ClusterId, Security};
use quorate::{
    Begin, Command, DurableState, NodeId, ReadLevel, Response, Site, StateMachine, TcpNode,
};
use redb::{
    Database, Durability, ReadableDatabase, ReadableTable, Savepoint, TableDefinition,
    WriteTransaction,
};

const DATA: TableDefinition<&[u8], &[u8]> = TableDefinition::new("data");
const CHECKPOINT: TableDefinition<(), &[u8]> = TableDefinition::new("checkpoint");

/// The store asks for a commit after this many bytes of commands. A restart applies at most about that much
/// again. A restore also writes in transactions of this size.
const BYTES_PER_COMMIT: usize = 8 << 20;

/// The state machine. Clones share the database, so give one to the node and keep one for reads.
#[derive(Clone)]
pub(crate) struct Store {
    /// A restore holds the lock for writing, so that no read sees half of a snapshot.
    open: Arc<RwLock<OpenDatabase>>,
    uncommitted_bytes: usize,
}

/// When redb closes a database, it syncs all transactions. So this first undoes those that no checkpoint
/// covers: the node would apply their commands a second time.
struct OpenDatabase {
    database: Database,
    /// The state at the last commit, if commands were applied since.
    committed: Mutex<Option<Savepoint>>,
}

impl OpenDatabase {
    fn committed(&self) -> MutexGuard<'_, Option<Savepoint>> {
        self.committed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for OpenDatabase {
    fn drop(&mut self) {
        if let Some(committed) = self.committed().take() {
            // After an error of the disk, redb syncs nothing.
            let _ = write(&self.database, Durability::Immediate, |it| {
                Ok(it.restore_savepoint(&committed)?)
            });
        }
    }
}

impl Store {
    pub(crate) fn new(database: Database) -> Result<Store, redb::Error> {
        // A read fails if its table does not exist.
        write(&database, Durability::None, |it| {
            it.open_table(DATA)?;
            it.open_table(CHECKPOINT)?;
            Ok(())
        })?;
        let open = OpenDatabase { database, committed: Mutex::default() };
        Ok(Store { open: Arc::new(RwLock::new(open)), uncommitted_bytes: 0 })
    }

    /// Await `Handle::read` first, for a linearizable read. Fails during a restore, which would otherwise
    /// block a worker of the runtime for minutes.
    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, redb::Error> {
        let open =
            self.open.try_read().map_err(|_| io::Error::other("the store is being restored"))?;
        let data = open.database.begin_read()?.open_table(DATA)?;
        Ok(data.get(key)?.map(|value| value.value().to_vec()))
    }

    fn open(&self) -> RwLockReadGuard<'_, OpenDatabase> {
        self.open.read().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Makes one transaction. Without durability, a crash takes the database back to the last durable one.
fn write<T>(
    database: &Database,
    durability: Durability,
    change: impl FnOnce(&mut WriteTransaction) -> Result<T, redb::Error>,
) -> Result<T, redb::Error> {
    let mut transaction = database.begin_write()?;
    // Otherwise redb reads the whole file after a crash.
    transaction.set_quick_repair(matches!(durability, Durability::Immediate));
    transaction.set_durability(durability)?;
    let result = change(&mut transaction)?;
    transaction.commit()?;
    Ok(result)
}

impl StateMachine for Store {
    /// A command is `KEY=VALUE`, and its answer is the value before.
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        self.uncommitted_bytes += commands.iter().map(|it| it.bytes.len()).sum::<usize>();
        let open = self.open();
        let applied = write(&open.database, Durability::None, |transaction| {
            if open.committed().is_none() {
                *open.committed() = Some(transaction.ephemeral_savepoint()?);
            }
            let mut data = transaction.open_table(DATA)?;
            let set = |command: &Command<'_>| {
                let mut parts = command.bytes.splitn(2, |byte| *byte == b'=');
                let before = data
                    .insert(parts.next().unwrap_or_default(), parts.next().unwrap_or_default())?;
                Ok(before.map(|before| before.value().to_vec()).unwrap_or_default())
            };
            commands.iter().map(set).collect()
        });
        // A node that cannot apply a command must stop, or its state would differ from the others'.
        applied.expect("the store accepts the commands")
    }

    /// Writes each key and each value after its length, in the order of the keys.
    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let view = self.open().database.begin_read();
        move |out: &mut dyn Write| {
            let data =
                view.map_err(io::Error::other)?.open_table(DATA).map_err(io::Error::other)?;
            for item in data.iter().map_err(io::Error::other)? {
                let (key, value) = item.map_err(io::Error::other)?;
                for bytes in [key.value(), value.value()] {
                    out.write_all(&(bytes.len() as u64).to_le_bytes())?;
                    out.write_all(bytes)?;
                }
            }
            Ok(())
        }
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        let open = self.open.write().unwrap_or_else(PoisonError::into_inner);
        let database = &open.database;
        *open.committed() = None;
        write(database, Durability::Immediate, |it| Ok(it.delete_table(DATA)?))
            .map_err(io::Error::other)?;
        let mut read_part = |transaction: &mut WriteTransaction| {
            let (mut data, mut bytes) = (transaction.open_table(DATA)?, 0);
            while bytes < BYTES_PER_COMMIT {
                let Some(key) = field(state)? else { return Ok(false) };
                let value = field(state)?.ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))?;
                data.insert(&*key, &*value)?;
                bytes += key.len() + value.len();
            }
            Ok(true)
        };
        while write(database, Durability::Immediate, &mut read_part).map_err(io::Error::other)? {}
        Ok(())
    }

    fn durable_state(&mut self) -> Option<&mut dyn DurableState> {
        Some(self)
    }
}

/// Reads a length and that many bytes. `None` at the end.
fn field(state: &mut dyn Read) -> io::Result<Option<Vec<u8>>> {
    let mut length = [0; 8];
    if state.read(&mut length[..1])? == 0 {
        return Ok(None);
    }
    state.read_exact(&mut length[1..])?;
    let mut bytes = vec![0; u64::from_le_bytes(length) as usize];
    state.read_exact(&mut bytes).map(|()| Some(bytes))
}

impl DurableState for Store {
    fn checkpoint(&mut self) -> io::Result<Option<Vec<u8>>> {
        let read = || -> Result<_, redb::Error> {
            let table = self.open().database.begin_read()?.open_table(CHECKPOINT)?;
            Ok(table.get(())?.map(|checkpoint| checkpoint.value().to_vec()))
        };
        read().map_err(io::Error::other)
    }

    fn commit(&mut self, checkpoint: &[u8]) -> io::Result<()> {
        self.uncommitted_bytes = 0;
        let store = |it: &mut WriteTransaction| {
            Ok(it.open_table(CHECKPOINT)?.insert((), checkpoint).map(drop)?)
        };
        let open = self.open();
        write(&open.database, Durability::Immediate, store).map_err(io::Error::other)?;
        *open.committed() = None;
        Ok(())
    }

    fn has_canonical_snapshots(&self) -> bool {
        true
    }

    fn wants_commit(&self) -> bool {
        self.uncommitted_bytes >= BYTES_PER_COMMIT
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let usage = "usage: durable found|resume DIRECTORY KEY [VALUE]";
    let [begin, directory, key, value @ ..] = &arguments[..] else { return Err(usage.into()) };
    let begin = match begin.as_str() {
        "found" => Begin::found([NodeId(1)]),
        "resume" => Begin::Resume,
        _ => return Err(usage.into()),
    };
    println!("{}", run(begin, Path::new(directory), key, value.first().map(String::as_str)).await?);
    Ok(())
}

pub(crate) async fn run(
    begin: Begin,
    directory: &Path,
    key: &str,
    value: Option<&str>,
) -> Result<String, Box<dyn Error>> {
    std::fs::create_dir_all(directory)?;
    let store = Store::new(Database::create(directory.join("store"))?)?;
    let site = Site {
        cluster: ClusterId::new("durable")?,
        directory: directory.join("node"),
        listen: "127.0.0.1:0".to_owned(),
        peers: Addresses::new([] as [(NodeId, String); 0]),
        security: Security::Open,
        begin,
    };
    let node = TcpNode::open(NodeId(1), site, store.clone()).await?;
    let (handle, deadline) = (node.handle(), Instant::now() + Duration::from_secs(60));
    if let Some(value) = value {
        let session = handle.open_session_until(deadline).await?;
        session.propose_until(handle, format!("{key}={value}"), deadline).await?;
    }
    handle.read(ReadLevel::ReadIndex).await?;
    let value = store.get(key.as_bytes())?.unwrap_or_default();
    node.shutdown().await;
    Ok(String::from_utf8_lossy(&value).into_owned())
}
