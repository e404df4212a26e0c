//! A durable state machine on SQLite. Copy this file, and change `SCHEMA`, `TABLES`, `execute` and the reads.
//!
//! All commands between two commits of the node go into one open transaction. SQLite rolls it back if the
//! process dies, so the rows always match the checkpoint.

use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use quorate::{Command, DurableState, Response, StateMachine};
use rusqlite::types::ValueRef;
use rusqlite::{Connection, ErrorCode, OptionalExtension, params_from_iter};

const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS notes (id INTEGER PRIMARY KEY, text TEXT NOT NULL CHECK (text <> ''));
";

/// The tables that a snapshot contains, each with its primary key. With `AUTOINCREMENT`, end the list with
/// `("sqlite_sequence", "name")`.
const TABLES: &[(&str, &str)] = &[("notes", "id")];

/// Executes a command: adds a note, and answers its id. Use nothing that differs between nodes, such as
/// `random()` or `CURRENT_TIMESTAMP`. Put several statements into a `SAVEPOINT`, and never end the transaction.
fn execute(database: &Connection, command: &[u8]) -> rusqlite::Result<Response> {
    database.execute("INSERT INTO notes (text) VALUES (?1)", [String::from_utf8_lossy(command)])?;
    Ok(database.last_insert_rowid().to_string().into_bytes())
}

/// The store asks for a commit after this many bytes of commands. That bounds SQLite's write-ahead log, and
/// what a restart applies again.
const BYTES_PER_COMMIT: usize = 8 << 20;

/// The state machine. Clones share the connection, so give one to the node and keep one for reads.
#[derive(Clone)]
pub(crate) struct Store {
    file: PathBuf,
    database: Arc<Mutex<Connection>>,
    uncommitted_bytes: usize,
}

impl Store {
    /// Opens a database, or creates it. Nothing else may write to it from now on.
    pub(crate) fn open(file: &Path) -> io::Result<Store> {
        let database = Connection::open(file).map_err(io::Error::other)?;
        // Only in WAL mode can a snapshot read while commands are committed. Only FULL syncs each commit.
        let setup = format!(
            "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; {SCHEMA}
             CREATE TABLE IF NOT EXISTS checkpoint (id INTEGER PRIMARY KEY, bytes BLOB NOT NULL);"
        );
        database.execute_batch(&setup).map_err(io::Error::other)?;
        let tables = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name <> 'checkpoint'
                      AND name NOT LIKE 'sqlite_stat%'";
        for name in texts(&database, tables).map_err(io::Error::other)? {
            if TABLES.iter().all(|(table, _)| *table != name) {
                let why =
                    format!("other nodes would never get the table `{name}`: add it to TABLES");
                return Err(io::Error::other(why));
            }
        }
        let database = Arc::new(Mutex::new(database));
        Ok(Store { file: file.to_path_buf(), database, uncommitted_bytes: 0 })
    }

    /// All notes. Await `Handle::read` first, for a linearizable read. Another connection would miss the
    /// open transaction. This waits for `apply` and `restore`, so call it with `spawn_blocking`.
    pub(crate) fn notes(&self) -> io::Result<Vec<String>> {
        texts(&*self.database()?, "SELECT text FROM notes ORDER BY id").map_err(io::Error::other)
    }

    fn database(&self) -> io::Result<MutexGuard<'_, Connection>> {
        self.database.lock().map_err(|_| io::Error::other("the state machine has failed"))
    }

    /// The connection, inside the transaction that the next commit ends.
    fn transaction(&self) -> io::Result<MutexGuard<'_, Connection>> {
        let database = self.database()?;
        if database.is_autocommit() {
            database.execute_batch("BEGIN IMMEDIATE").map_err(io::Error::other)?;
        }
        Ok(database)
    }
}

fn texts(database: &Connection, query: &str) -> rusqlite::Result<Vec<String>> {
    database.prepare(query)?.query_map([], |row| row.get(0))?.collect()
}

impl StateMachine for Store {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        self.uncommitted_bytes += commands.iter().map(|it| it.bytes.len()).sum::<usize>();
        let database = self.transaction().expect("the database accepts a transaction");
        let answer = |command: &Command<'_>| match execute(&database, command.bytes) {
            Ok(response) if !database.is_autocommit() => response,
            Ok(_) => panic!("a command has ended the transaction, which only `commit` may do"),
            // Every node refuses this command alike.
            Err(error)
                if error.sqlite_error_code() == Some(ErrorCode::ConstraintViolation)
                    && !database.is_autocommit() =>
            {
                format!("refused: {error}").into_bytes()
            }
            // For example, the disk is full. This node must stop, or its rows would differ from the others'.
            Err(error) => panic!("the database has failed: {error}"),
        };
        commands.iter().map(answer).collect()
    }

    /// The node has just committed, so a second connection sees all applied commands.
    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let view = Connection::open(&self.file).and_then(|view| {
            // Only the first read fixes what a transaction sees, and `BEGIN` does not.
            view.execute_batch("BEGIN")?;
            view.query_row("SELECT count(*) FROM checkpoint", [], |_| Ok(()))?;
            Ok(view)
        });
        move |out: &mut dyn Write| {
            write_rows(&view.map_err(io::Error::other)?, out).map_err(io::Error::other)
        }
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        let database = self.transaction()?;
        read_rows(&database, state).map_err(|error| {
            // No read may see half of a snapshot. SQLite may have rolled back by itself.
            let _ = database.execute_batch("ROLLBACK");
            io::Error::other(error)
        })
    }

    fn durable_state(&mut self) -> Option<&mut dyn DurableState> {
        Some(self)
    }
}

impl DurableState for Store {
    fn checkpoint(&mut self) -> io::Result<Option<Vec<u8>>> {
        let found =
            self.database()?.query_row("SELECT bytes FROM checkpoint", [], |row| row.get(0));
        found.optional().map_err(io::Error::other)
    }

    fn commit(&mut self, checkpoint: &[u8]) -> io::Result<()> {
        self.uncommitted_bytes = 0;
        let database = self.transaction()?;
        let stored = database.execute("REPLACE INTO checkpoint VALUES (1, ?1)", [checkpoint]);
        stored.and_then(|_| database.execute_batch("COMMIT")).map_err(io::Error::other)
    }

    fn has_canonical_snapshots(&self) -> bool {
        true
    }

    fn wants_commit(&self) -> bool {
        self.uncommitted_bytes >= BYTES_PER_COMMIT
    }
}

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Writes all rows in the order of their keys. A row is a field with its table's name, and a field for
/// each column. An empty database has no bytes.
fn write_rows(view: &Connection, out: &mut dyn Write) -> Result<(), Failure> {
    for (table, key) in TABLES {
        let mut select = view.prepare(&format!("SELECT * FROM {table} ORDER BY {key}"))?;
        let (columns, mut rows) = (select.column_count(), select.query([])?);
        while let Some(row) = rows.next()? {
            write_field(out, b'T', table.as_bytes())?;
            for column in 0..columns {
                match row.get_ref(column)? {
                    ValueRef::Null => write_field(out, b'n', &[]),
                    ValueRef::Integer(number) => write_field(out, b'i', &number.to_le_bytes()),
                    ValueRef::Real(number) => write_field(out, b'r', &number.to_le_bytes()),
                    ValueRef::Text(bytes) => write_field(out, b't', bytes),
                    ValueRef::Blob(bytes) => write_field(out, b'b', bytes),
                }?;
            }
        }
    }
    Ok(())
}

/// Replaces all rows by the rows that `write_rows` wrote. Triggers would fire again here, so use none.
fn read_rows(database: &Connection, state: &mut dyn Read) -> Result<(), Failure> {
    database.execute_batch("PRAGMA defer_foreign_keys = ON")?;
    for (table, _) in TABLES {
        database.execute(&format!("DELETE FROM {table}"), [])?;
    }
    let mut next = read_field(state)?;
    for (table, _) in TABLES {
        // The inserts into earlier tables have filled `sqlite_sequence` again.
        database.execute(&format!("DELETE FROM {table}"), [])?;
        let columns = database.prepare(&format!("SELECT * FROM {table}"))?.column_count();
        let places = vec!["?"; columns].join(", ");
        let mut insert = database.prepare(&format!("INSERT INTO {table} VALUES ({places})"))?;
        while next.as_ref().is_some_and(|(kind, name)| *kind == b'T' && name == table.as_bytes()) {
            let fields = (0..columns).map(|_| Ok(read_field(state)?.ok_or("a row is incomplete")?));
            let fields = fields.collect::<Result<Vec<_>, Failure>>()?;
            let values = fields.iter().map(|(kind, bytes)| value(*kind, bytes));
            insert.execute(params_from_iter(values.collect::<Result<Vec<_>, _>>()?))?;
            next = read_field(state)?;
        }
    }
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

/// A field is its kind, its length and its bytes. No value of SQLite has more than 2 GiB.
fn write_field(out: &mut dyn Write, kind: u8, bytes: &[u8]) -> io::Result<()> {
    out.write_all(&[kind])?;
    out.write_all(&(bytes.len() as u32).to_le_bytes())?;
    out.write_all(bytes)
}

/// `None` at the end of the snapshot.
fn read_field(state: &mut dyn Read) -> io::Result<Option<(u8, Vec<u8>)>> {
    let (mut kind, mut length) = ([0], [0; 4]);
    if state.read(&mut kind)? == 0 {
        return Ok(None);
    }
    state.read_exact(&mut length)?;
    let mut bytes = vec![0; u32::from_le_bytes(length) as usize];
    state.read_exact(&mut bytes).map(|()| Some((kind[0], bytes)))
}
