//! A durable state machine on SQLite. Copy this file, and change `SCHEMA`, `execute` and the reads.
//!
//! All commands between two commits of the node go into one open transaction. SQLite rolls it back if the
//! process dies, so the rows always match the checkpoint. A snapshot is a copy of the database.
//!
//! Any deterministic schema works: triggers, deferred foreign keys, generated columns, full-text search.
//! These are excluded, because nodes would differ or stop:
//!
//! * `random()`, the present time, the time zone, and the order of rows without `ORDER BY`.
//! * What only a connection remembers: temporary tables, `ATTACH`, `PRAGMA`, `total_changes()`, and
//!   `last_insert_rowid()` or `changes()` of an earlier command.
//! * The rowid 2^63 - 1. After it, SQLite draws rowids at random, or reports a full disk.
//! * A command that never ends, that says `ROLLBACK` itself, or that uses the table `checkpoint`.
//! * A full-text index that disagrees with its external content. SQLite reports that as a damaged file.
//! * Nodes with different builds of SQLite, if a command behaves differently in them.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate::{Command, DurableState, Response, StateMachine};
use rusqlite::backup::{Backup, StepResult};
use rusqlite::config::DbConfig;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, ErrorCode, OptionalExtension, params_from_iter};

/// The first tables of a new database. This runs only once, and never after a restart or a restore. So do not
/// edit it once a cluster runs: change the tables by a command, which every node applies at the same entry.
const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS notes (id INTEGER PRIMARY KEY, text TEXT NOT NULL CHECK (text <> ''));
";

/// Executes a command: adds a note, and answers its id. After an error, none of its statements counts. Pass
/// each error on, because a full disk must stop the node.
fn execute(database: &Connection, command: &[u8]) -> rusqlite::Result<Response> {
    database.execute("INSERT INTO notes (text) VALUES (?1)", [String::from_utf8_lossy(command)])?;
    Ok(database.last_insert_rowid().to_string().into_bytes())
}

/// Opens each connection, also to a copy. Register your functions and collations here.
fn connect(file: &Path) -> rusqlite::Result<Connection> {
    let connection = Connection::open(file)?;
    connection.execute_batch("PRAGMA foreign_keys = ON")?;
    Ok(connection)
}

/// The store asks for a commit after this many bytes of commands. That bounds its memory, SQLite's
/// write-ahead log, and what a restart applies again.
const BYTES_PER_COMMIT: usize = 8 << 20;

type Execute = fn(&Connection, &[u8]) -> rusqlite::Result<Response>;
type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The state machine. Clones share the connection, so give one to the node and keep one for reads.
#[derive(Clone)]
pub(crate) struct Store {
    file: PathBuf,
    schema: &'static str,
    execute: Execute,
    database: Arc<Mutex<Database>>,
}

impl Store {
    /// Opens a database, or creates it. Nothing else may write to it from now on.
    pub(crate) fn open(file: &Path) -> io::Result<Store> {
        Store::open_with(file, SCHEMA, execute)
    }

    pub(crate) fn open_with(
        file: &Path,
        schema: &'static str,
        execute: Execute,
    ) -> io::Result<Store> {
        let file = std::path::absolute(file)?;
        let database = Database::open(&file, schema).map_err(io::Error::other)?;
        ScratchFile::remove_all(&file)?;
        Ok(Store { file, schema, execute, database: Arc::new(Mutex::new(database)) })
    }

    /// All notes. Await `Handle::read` first, for a linearizable read. Another connection would miss the
    /// open transaction. This waits for `apply` and `restore`, so call it with `spawn_blocking`.
    pub(crate) fn notes(&self) -> io::Result<Vec<String>> {
        let query = "SELECT text FROM notes ORDER BY id";
        texts(&self.database()?.connection, query).map_err(io::Error::other)
    }

    fn database(&self) -> io::Result<MutexGuard<'_, Database>> {
        // After an error of I/O or memory, even in a read, SQLite may have rolled the transaction back.
        let is_whole = |it: &MutexGuard<'_, Database>| {
            it.uncommitted.is_empty() || !it.connection.is_autocommit()
        };
        self.database
            .lock()
            .ok()
            .filter(is_whole)
            .ok_or_else(|| io::Error::other("the state machine has failed"))
    }

    /// Replaces the database in one transaction, so that no read sees half of a snapshot.
    fn replace(&mut self, state: &mut dyn Read) -> Result<(), Failure> {
        let page_size = page_size(&self.database()?.connection)?;
        let received = receive_copy(state, &self.file, self.schema, page_size)?;
        let copy = received.connect()?;
        if let Some(checkpoint) = self.checkpoint()? {
            copy.execute(STORE_CHECKPOINT, [checkpoint])?;
        }
        let mut database = self.database()?;
        if !database.connection.is_autocommit() {
            database.connection.execute_batch("ROLLBACK")?;
        }
        copy_pages(&copy, &mut connect(&self.file)?)?;
        *database = Database::open(&self.file, self.schema)?;
        Ok(())
    }
}

fn texts(database: &Connection, query: &str) -> rusqlite::Result<Vec<String>> {
    database.prepare(query)?.query_map([], |row| row.get(0))?.collect()
}

impl StateMachine for Store {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        let mut database = self.database().expect("the database works");
        let answers = commands.iter().map(|command| database.apply(self.execute, command.bytes));
        // For example, the disk is full. This node must stop, or its rows would differ from the others'.
        answers
            .collect::<Result<_, _>>()
            .unwrap_or_else(|error| panic!("the database has failed: {error}"))
    }

    /// The node has just committed, so a second connection sees all applied commands.
    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let file = self.file.clone();
        let view = connect(&file).and_then(|view| begin_reading(&view).map(|()| view));
        move |out: &mut dyn Write| {
            write_copy(view.map_err(io::Error::other)?, &file, out).map_err(io::Error::other)
        }
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        self.replace(state).map_err(io::Error::other)
    }

    fn durable_state(&mut self) -> Option<&mut dyn DurableState> {
        Some(self)
    }
}

impl DurableState for Store {
    fn checkpoint(&mut self) -> io::Result<Option<Vec<u8>>> {
        let query = "SELECT bytes FROM checkpoint";
        let found = self.database()?.connection.query_row(query, [], |row| row.get(0));
        found.optional().map_err(io::Error::other)
    }

    fn commit(&mut self, checkpoint: &[u8]) -> io::Result<()> {
        self.database()?.commit(checkpoint).map_err(io::Error::other)
    }

    fn has_canonical_snapshots(&self) -> bool {
        true
    }

    fn wants_commit(&self) -> bool {
        self.database().is_ok_and(|database| database.uncommitted_bytes >= BYTES_PER_COMMIT)
    }
}

const CREATE_CHECKPOINT: &str =
    "CREATE TABLE IF NOT EXISTS checkpoint (id INTEGER PRIMARY KEY, bytes BLOB NOT NULL)";
const STORE_CHECKPOINT: &str = "REPLACE INTO checkpoint VALUES (1, ?1)";

/// The connection that writes, with its open transaction.
struct Database {
    connection: Connection,
    /// SQLite checks deferred foreign keys only in a `COMMIT`, so each command ends with one that cannot succeed.
    /// The transaction includes an empty database in memory. While this connection reads that database, a `COMMIT`
    /// passes its checks, fails as busy, and leaves the transaction open. `PRAGMA foreign_key_check` would read all rows.
    latch: Connection,
    /// The commands that the transaction holds.
    uncommitted: Vec<Vec<u8>>,
    uncommitted_bytes: usize,
}

impl Database {
    fn open(file: &Path, schema: &str) -> rusqlite::Result<Database> {
        let connection = connect(file)?;
        // Only in WAL mode can a snapshot read while commands are committed. Only FULL syncs each commit.
        connection.execute_batch("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL")?;
        // A database with this table is a store, and only commands may change it.
        if !connection.table_exists(Some("main"), "checkpoint")? {
            connection.execute_batch(&format!("BEGIN; {schema}; {CREATE_CHECKPOINT}; COMMIT"))?;
        }
        let name = format!("file:/latch-{}?vfs=memdb", unique());
        let latch = Connection::open(&name)?;
        connection.execute("ATTACH ?1 AS latch", [name])?;
        Ok(Database { connection, latch, uncommitted: Vec::new(), uncommitted_bytes: 0 })
    }

    /// An error means that this node has failed. An error that every node gets is the command's answer.
    fn apply(&mut self, execute: Execute, command: &[u8]) -> rusqlite::Result<Response> {
        self.begin()?;
        match self.attempt(execute, command) {
            Ok(response) => {
                self.uncommitted.push(command.to_vec());
                self.uncommitted_bytes += command.len();
                Ok(response)
            }
            Err(error) if is_deterministic(&error) => {
                self.undo(execute)?;
                Ok(format!("refused: {error}").into_bytes())
            }
            Err(error) => Err(error),
        }
    }

    fn attempt(&self, execute: Execute, command: &[u8]) -> rusqlite::Result<Response> {
        self.connection.execute_batch("SAVEPOINT whole_command")?;
        let response = execute(&self.connection, command)?;
        let error = self.connection.execute_batch("COMMIT").expect_err("the latch prevents it");
        if error.sqlite_error_code() != Some(ErrorCode::DatabaseBusy) {
            return Err(error);
        }
        self.connection.execute_batch("RELEASE whole_command").map(|()| response)
    }

    /// Undoes a failed attempt, and nothing else.
    fn undo(&mut self, execute: Execute) -> rusqlite::Result<()> {
        if !self.connection.is_autocommit() {
            return self
                .connection
                .execute_batch("ROLLBACK TO whole_command; RELEASE whole_command");
        }
        // `ON CONFLICT ROLLBACK` or `RAISE(ROLLBACK)` has undone the earlier commands too. An early commit
        // keeps the next repetition short.
        self.uncommitted_bytes = BYTES_PER_COMMIT;
        self.begin()?;
        self.uncommitted.iter().try_for_each(|command| self.attempt(execute, command).map(drop))
    }

    fn begin(&self) -> rusqlite::Result<()> {
        if self.latch.is_autocommit() {
            begin_reading(&self.latch)?;
        }
        if self.connection.is_autocommit() {
            self.connection.busy_timeout(Duration::from_secs(5))?;
            self.connection.execute_batch("BEGIN IMMEDIATE")?;
            // From here on, only the latch can be busy.
            self.connection.busy_timeout(Duration::ZERO)?;
        }
        Ok(())
    }

    fn commit(&mut self, checkpoint: &[u8]) -> rusqlite::Result<()> {
        self.begin()?;
        self.connection.execute(STORE_CHECKPOINT, [checkpoint])?;
        self.latch.execute_batch("ROLLBACK")?;
        self.connection.execute_batch("COMMIT")?;
        (self.uncommitted, self.uncommitted_bytes) = (Vec::new(), 0);
        Ok(())
    }
}

/// Whether an error follows from the data and the command alone.
fn is_deterministic(error: &rusqlite::Error) -> bool {
    let (rusqlite::Error::SqliteFailure(error, _) | rusqlite::Error::SqlInputError { error, .. }) =
        error
    else {
        // For example, a query has no row, or a value has another type.
        return true;
    };
    match error.code {
        ErrorCode::ConstraintViolation
        | ErrorCode::TypeMismatch
        | ErrorCode::TooBig
        | ErrorCode::ParameterOutOfRange => true,
        // The command has tried to commit, or to drop a table that it reads.
        ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked => true,
        // Wrong SQL, malformed JSON, an overflow. All else concerns the disk, the memory or this process.
        _ => error.extended_code.get() & 0xff == rusqlite::ffi::SQLITE_ERROR,
    }
}

/// Only the first read fixes what a transaction sees, and `BEGIN` does not.
fn begin_reading(connection: &Connection) -> rusqlite::Result<()> {
    connection.execute_batch("BEGIN")?;
    connection.query_row("SELECT count(*) FROM sqlite_schema", [], |_| Ok(()))
}

/// Writes the database without its checkpoint. The same schema and rows give the same bytes.
fn write_copy(view: Connection, beside: &Path, out: &mut dyn Write) -> Result<(), Failure> {
    let pages = ScratchFile::beside(beside);
    copy_pages(&view, &mut pages.connect()?)?;
    drop(view);
    pages.connect()?.execute_batch("DELETE FROM checkpoint")?;
    let packed = pages.pack(beside, 4_096)?;
    let (mut file, mut header) = (File::open(&packed.0)?, [0; 100]);
    file.read_exact(&mut header)?;
    // Three counters of changes, and the version of SQLite: https://sqlite.org/fileformat.html
    for at in [24, 40, 92, 96] {
        header[at..at + 4].copy_from_slice(&1_u32.to_be_bytes());
    }
    io::copy(&mut header.chain(file), out)?;
    Ok(())
}

/// Saves a snapshot as a database. In WAL mode, SQLite copies only between pages of one size.
fn receive_copy(
    state: &mut dyn Read,
    beside: &Path,
    schema: &str,
    wanted_page_size: u32,
) -> Result<ScratchFile, Failure> {
    let (received, mut first) = (ScratchFile::beside(beside), Vec::new());
    state.take(6).read_to_end(&mut first)?;
    let mut state = first.chain(state);
    if first == b"SQLite" {
        io::copy(&mut state, &mut File::create(&received.0)?)?;
    } else {
        read_rows(&received.connect()?, schema, &mut state)?;
    }
    let fits = page_size(&received.connect()?)? == wanted_page_size;
    if fits { Ok(received) } else { received.pack(beside, wanted_page_size) }
}

fn page_size(connection: &Connection) -> rusqlite::Result<u32> {
    connection.query_row("PRAGMA page_size", [], |row| row.get(0))
}

fn copy_pages(from: &Connection, to: &mut Connection) -> Result<(), Failure> {
    match Backup::new(from, to)?.step(-1)? {
        StepResult::Done => Ok(()),
        _ => Err("another connection has locked the database".into()),
    }
}

fn unique() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// A temporary database. It lies beside the real one, because the system's temporary folder may be small.
struct ScratchFile(PathBuf);

impl ScratchFile {
    fn prefix(database: &Path) -> String {
        format!("{}-quorate-scratch-", database.display())
    }

    fn beside(database: &Path) -> ScratchFile {
        ScratchFile(format!("{}{}", ScratchFile::prefix(database), unique()).into())
    }

    /// Removes the files that a killed process has left.
    fn remove_all(database: &Path) -> io::Result<()> {
        for entry in fs::read_dir(database.with_file_name(""))? {
            let path = entry?.path();
            if path.to_string_lossy().starts_with(&ScratchFile::prefix(database)) {
                drop(ScratchFile(path));
            }
        }
        Ok(())
    }

    fn connect(&self) -> rusqlite::Result<Connection> {
        let connection = connect(&self.0)?;
        connection.execute_batch("PRAGMA synchronous = OFF; PRAGMA journal_mode = OFF")?;
        Ok(connection)
    }

    /// A copy without free space. Unlike plain `VACUUM`, `VACUUM INTO` keeps all rowids.
    fn pack(self, beside: &Path, page_size: u32) -> Result<ScratchFile, Failure> {
        let (packed, connection) = (ScratchFile::beside(beside), self.connect()?);
        connection.pragma_update(None, "page_size", page_size)?;
        connection.execute("VACUUM INTO ?1", [packed.0.to_string_lossy()])?;
        Ok(packed)
    }
}

impl Drop for ScratchFile {
    fn drop(&mut self) {
        // The file may never have been created.
        let _ = fs::remove_file(&self.0);
    }
}

/// Fills a new database from a snapshot of release 4. A new program can delete the rest of this file.
///
/// A row is a field with its table's name, and a field for each column.
fn read_rows(database: &Connection, schema: &str, state: &mut dyn Read) -> Result<(), Failure> {
    database.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_TRIGGER, false)?;
    database.execute_batch(&format!(
        "{schema}; {CREATE_CHECKPOINT}; PRAGMA foreign_keys = OFF; PRAGMA ignore_check_constraints = ON; BEGIN"
    ))?;
    let mut next = read_field(state)?;
    while let Some((b'T', name)) = next.clone() {
        let table = str::from_utf8(&name)?;
        // Generated columns are in the snapshot, but no insert may name them.
        let mut columns =
            database.prepare("SELECT hidden = 0 FROM pragma_table_xinfo(?1) WHERE hidden <> 1")?;
        let is_stored: Vec<bool> =
            columns.query_map([table], |row| row.get(0))?.collect::<Result<_, _>>()?;
        let places = vec!["?"; is_stored.iter().filter(|it| **it).count()].join(", ");
        // The inserts into earlier tables have filled `sqlite_sequence`.
        database.execute(&format!("DELETE FROM {table}"), [])?;
        let mut insert = database.prepare(&format!("INSERT INTO {table} VALUES ({places})"))?;
        while next.as_ref().is_some_and(|(kind, other)| *kind == b'T' && *other == name) {
            let mut fields = Vec::new();
            for is_stored in &is_stored {
                let field = read_field(state)?.ok_or("a row is incomplete")?;
                fields.extend(is_stored.then_some(field));
            }
            let values = fields.iter().map(|(kind, bytes)| value(*kind, bytes));
            insert.execute(params_from_iter(values.collect::<Result<Vec<_>, _>>()?))?;
            next = read_field(state)?;
        }
    }
    database.execute_batch("COMMIT")?;
    next.map_or(Ok(()), |_| Err(OTHER_SCHEMA.into()))
}

const OTHER_SCHEMA: &str = "the snapshot has other tables or columns than this database";

fn value(kind: u8, bytes: &[u8]) -> Result<ValueRef<'_>, Failure> {
    Ok(match kind {
        b'n' => ValueRef::Null,
        b'i' => ValueRef::Integer(i64::from_le_bytes(bytes.try_into()?)),
        b'r' => ValueRef::Real(f64::from_le_bytes(bytes.try_into()?)),
        b't' => ValueRef::Text(bytes),
        b'b' => ValueRef::Blob(bytes),
        _ => return Err(OTHER_SCHEMA.into()),
    })
}

/// A field is its kind, its length and its bytes. `None` at the end of the snapshot.
fn read_field(state: &mut dyn Read) -> io::Result<Option<(u8, Vec<u8>)>> {
    let (mut kind, mut length) = ([0], [0; 4]);
    if state.read(&mut kind)? == 0 {
        return Ok(None);
    }
    state.read_exact(&mut length)?;
    let mut bytes = vec![0; u32::from_le_bytes(length) as usize];
    state.read_exact(&mut bytes).map(|()| Some((kind[0], bytes)))
}
