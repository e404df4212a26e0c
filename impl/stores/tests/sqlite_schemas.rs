//! The store of the example `sqlite` with other schemas and commands.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use quorate::{Command, DurableState, EntryId, Response, StateMachine};
use rusqlite::Connection;
use rusqlite::ffi::{Error, SQLITE_CORRUPT, SQLITE_IOERR_WRITE, SQLITE_NOMEM};

use crate::sqlite::example::store::Store;

type Outcome = Result<(), Box<dyn std::error::Error>>;

const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS notes (
        id INTEGER PRIMARY KEY AUTOINCREMENT, text TEXT UNIQUE ON CONFLICT ROLLBACK,
        loud AS (upper(text)) STORED, size AS (length(text)));
    CREATE TABLE IF NOT EXISTS tags (note REFERENCES notes DEFERRABLE INITIALLY DEFERRED);
    CREATE TABLE IF NOT EXISTS history (text);
    CREATE TABLE IF NOT EXISTS [odd name] (key INT PRIMARY KEY) STRICT, WITHOUT ROWID;
    CREATE VIRTUAL TABLE IF NOT EXISTS words USING fts5(text);
    CREATE TRIGGER IF NOT EXISTS added AFTER INSERT ON notes BEGIN
        INSERT INTO history VALUES (new.text);
        INSERT INTO words VALUES (new.text);
        SELECT RAISE(ROLLBACK, 'forbidden') WHERE new.text = 'rollback';
        SELECT RAISE(FAIL, 'forbidden') WHERE new.text = 'fail';
    END;
";

const EVERYTHING: &str = "SELECT concat_ws(' ',
    (SELECT group_concat(id || loud || size ORDER BY id) FROM notes), (SELECT group_concat(note) FROM tags),
    (SELECT group_concat(rowid || text) FROM history), (SELECT count(*) FROM words('a OR b OR c')))";

/// A command is SQL, or the code of an error that it pretends.
fn execute(database: &Connection, command: &[u8]) -> rusqlite::Result<Response> {
    let sql = str::from_utf8(command).expect("the test writes text");
    if let Ok(code) = sql.parse() {
        return Err(rusqlite::Error::SqliteFailure(Error::new(code), None));
    }
    match sql.starts_with("SELECT") {
        true => database.query_row(sql, [], |row| row.get(0)).map(String::into_bytes),
        false => database.execute_batch(sql).map(|()| Vec::new()),
    }
}

fn open(folder: &Path, name: &str) -> Store {
    Store::open_with(&folder.join(name), SCHEMA, execute).expect("the database opens")
}

fn run(store: &mut Store, sql: &str) -> String {
    let answer = store.apply(&[Command { id: EntryId::ZERO, bytes: sql.as_bytes() }]).remove(0);
    String::from_utf8(answer).expect("the answer is text")
}

fn snapshot(store: &mut Store) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    store.commit(b"checkpoint")?;
    store.snapshot()(&mut bytes).map(|()| bytes)
}

#[test]
fn a_bad_command_gets_an_error_changes_nothing_and_lets_the_others_commit() -> Outcome {
    let cases = [
        ("INSERT INTO notes (text) VALUES (json('{'))", "malformed JSON"),
        ("INSERT INTO notes (text) VALUES ('c'); INSERT INTO tags VALUES (9)", "FOREIGN KEY"),
        ("DELETE FROM notes", "FOREIGN KEY"),
        ("INSERT INTO notes (text) VALUES ('c'), ('a')", "UNIQUE"),
        ("INSERT INTO notes (text) VALUES ('rollback')", "forbidden"),
        ("INSERT INTO notes (text) VALUES ('c'), ('fail')", "forbidden"),
        ("INSERT INTO notes (id) VALUES ('x')", "mismatch"),
        ("INSERT INTO [odd name] VALUES ('x')", "cannot store"),
        ("INSERT INTO history VALUES (zeroblob(2e9))", "too big"),
        ("SELECT abs(-9223372036854775808)", "overflow"),
        ("SELECT text FROM words('\"')", "unterminated"),
        ("SELECT text FROM notes WHERE id = 9", "no rows"),
        ("SELECT text FROM notes ORDER BY text COLLATE none", "collation"),
        ("DROP TABLE history; nonsense", "syntax"),
        ("DELETE FROM tags; COMMIT", "locked"),
        ("ROLLBACK", "no transaction"),
    ];
    for (bad, reason) in cases {
        let folder = tempfile::tempdir()?;
        let mut store = open(folder.path(), "db");
        // A deferred key may dangle within its command.
        assert_eq!(
            run(&mut store, "INSERT INTO tags VALUES (1); INSERT INTO notes (text) VALUES ('a')"),
            ""
        );
        let answer = run(&mut store, bad);
        assert!(answer.starts_with("refused") && answer.contains(reason), "{bad}: {answer}");
        assert_eq!(run(&mut store, "INSERT INTO notes (text) VALUES ('b')"), "", "{bad}");
        store.commit(b"checkpoint")?;
        assert_eq!(run(&mut store, bad), answer, "the answer does not depend on the commits");
        assert_eq!(run(&mut store, "DELETE FROM history"), "");
        drop(store);
        assert_eq!(run(&mut open(folder.path(), "db"), EVERYTHING), "1A1,2B1 1 1a,2b 2", "{bad}");
    }
    Ok(())
}

#[test]
fn a_full_disk_and_an_error_of_io_or_memory_stop_the_node() -> Outcome {
    let full = "PRAGMA max_page_count = 1; INSERT INTO history VALUES (zeroblob(1e6))";
    let codes = [SQLITE_IOERR_WRITE, SQLITE_NOMEM, SQLITE_CORRUPT].map(|code| code.to_string());
    for command in codes.iter().map(String::as_str).chain([full]) {
        let folder = tempfile::tempdir()?;
        let mut store = open(folder.path(), "db");
        let answer = catch_unwind(AssertUnwindSafe(|| run(&mut store, command)));
        assert!(answer.is_err() && store.commit(b"checkpoint").is_err(), "{command}: {answer:?}");
    }
    Ok(())
}

#[test]
fn a_snapshot_restores_every_kind_of_table_with_its_rowids_and_fires_no_trigger() -> Outcome {
    let settings =
        ["", "PRAGMA page_size = 1024;", "PRAGMA encoding = 'UTF-16'; PRAGMA auto_vacuum = FULL;"];
    for (from, to) in [(0, 0), (1, 0), (0, 1), (2, 0), (0, 2)] {
        let folder = tempfile::tempdir()?;
        for (name, setting) in [("source", settings[from]), ("target", settings[to])] {
            let own = format!("{setting} CREATE TABLE {name} AS SELECT '{name}' AS name");
            Connection::open(folder.path().join(name))?.execute_batch(&own)?;
        }
        std::fs::write(folder.path().join("source-quorate-scratch-7"), "left by a crash")?;
        let [mut source, mut target] = ["source", "target"].map(|name| open(folder.path(), name));
        let fill = "INSERT INTO notes (text) VALUES ('a'), ('b'); INSERT INTO tags VALUES (1);
                    DELETE FROM notes WHERE id = 2; DELETE FROM history WHERE rowid = 1";
        assert_eq!(run(&mut source, fill), "");
        target.commit(b"own")?;
        assert_eq!(run(&mut target, "INSERT INTO notes (text) VALUES ('stray')"), "");

        let bytes = snapshot(&mut source)?;
        assert!(target.restore(&mut &bytes[..bytes.len() / 2]).is_err());
        target.restore(&mut &bytes[..])?;
        assert_eq!(target.checkpoint()?.as_deref(), Some(&b"own"[..]));
        for store in [&mut source, &mut target] {
            assert_eq!(run(store, "INSERT INTO notes (text) VALUES ('c')"), "");
            assert_eq!(run(store, EVERYTHING), "1A1,3C1 1 2b,3c 3");
            assert_eq!(run(store, "SELECT name FROM source"), "source");
            assert!(run(store, "SELECT name FROM target").contains("no such table"));
        }
        assert!(snapshot(&mut source)? == snapshot(&mut target)?, "{from} {to}: the bytes differ");
        drop((source, target));
        assert_eq!(std::fs::read_dir(folder.path())?.count(), 2, "a temporary file is left");
    }
    Ok(())
}

#[test]
fn a_snapshot_of_release_4_restores_even_with_generated_columns() -> Outcome {
    let field =
        |kind: u8, bytes: &[u8]| [&[kind][..], &(bytes.len() as u32).to_le_bytes(), bytes].concat();
    let one = field(b'i', &1_i64.to_le_bytes());
    let row =
        [field(b'T', b"notes"), one.clone(), field(b't', b"a"), field(b't', b"A"), one].concat();
    let folder = tempfile::tempdir()?;
    let mut store = open(folder.path(), "db");
    for (rows, expected) in [(&row[..], "1A1 0"), (&[], "0")] {
        store.restore(&mut &*rows)?;
        assert_eq!(run(&mut store, EVERYTHING), expected);
    }
    Ok(())
}

#[test]
fn a_migration_stays_done_after_a_restart_and_a_restore() -> Outcome {
    let schema =
        "CREATE TABLE IF NOT EXISTS notes (text); CREATE TABLE IF NOT EXISTS drafts (text);
                  CREATE UNIQUE INDEX IF NOT EXISTS once ON notes (text)";
    let folder = tempfile::tempdir()?;
    let open = |name| Store::open_with(&folder.path().join(name), schema, execute);
    let mut source = open("source")?;
    let migration = "DROP INDEX once; DROP TABLE drafts; INSERT INTO notes VALUES ('a'), ('a')";
    assert_eq!(run(&mut source, migration), "");
    let bytes = snapshot(&mut source)?;
    drop(source);
    open("target")?.restore(&mut &bytes[..])?;
    for name in ["source", "target"] {
        assert!(snapshot(&mut open(name)?)? == bytes, "the start has changed {name}");
    }
    Ok(())
}

#[test]
fn a_schema_that_fails_leaves_a_database_that_is_still_new() -> Outcome {
    let folder = tempfile::tempdir()?;
    let open = |schema| Store::open_with(&folder.path().join("db"), schema, execute);
    assert!(open("CREATE TABLE notes (text); nonsense").is_err());
    let mut store = open("CREATE TABLE notes (text); INSERT INTO notes VALUES ('first')")?;
    assert_eq!(run(&mut store, "SELECT text FROM notes"), "first");
    Ok(())
}
