//! The example `sqlite` under `kill -9`, and the check that finds a store which breaks the contract.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Stdio};

use quorate::testing::check_durable;
use quorate::{Command, DurableState, Response, StateMachine};
use rusqlite::{Connection, OptionalExtension};

use crate::ports::free_ports;

#[path = "../../examples/sqlite/main.rs"]
#[allow(dead_code, reason = "the tests do not call its `main`")]
pub(crate) mod example;

use example::store::Store;

const ARGUMENTS: &str = "QUORATE_TEST_SQLITE";

/// Does nothing, unless another test starts it.
#[test]
fn runs_a_node_until_it_is_killed() {
    let Ok(arguments) = std::env::var(ARGUMENTS) else { return };
    println!();
    example::run(&arguments.lines().map(str::to_owned).collect::<Vec<_>>()).expect("the node runs");
}

/// A process of the example. Dropping it is `kill -9`.
struct Process(Child, BufReader<ChildStdout>);

impl Process {
    fn start(folder: &Path, id: usize, ports: &[u16]) -> Process {
        Process::begin(folder, "found", id, ports)
    }

    fn begin(folder: &Path, begin: &str, id: usize, ports: &[u16]) -> Process {
        let mut arguments = format!("notes\n{}\n{begin}", folder.join(id.to_string()).display());
        for node in (id..ports.len()).chain(0..id) {
            arguments += &format!("\n{node}=127.0.0.1:{}", ports[node]);
        }
        let mut child = std::process::Command::new(std::env::current_exe().expect("it has a path"))
            .args(["--exact", "sqlite::runs_a_node_until_it_is_killed", "--nocapture"])
            .env(ARGUMENTS, arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the program can be started");
        let output = BufReader::new(child.stdout.take().expect("it is piped"));
        Process(child, output)
    }

    fn send(&mut self, request: &str) {
        writeln!(self.0.stdin.as_mut().expect("it is piped"), "{request}").expect("the node runs");
    }

    fn ask(&mut self, request: &str) -> String {
        self.send(request);
        let is_answer =
            |line: &String| ["note", "export", "error"].iter().any(|it| line.starts_with(it));
        (&mut self.1).lines().map_while(Result::ok).find(is_answer).expect("the node answers")
    }

    /// A read fails if the leader changes meanwhile.
    fn list(&mut self) -> String {
        let mut answers = (0..20).map(|_| self.ask("list"));
        answers.find(|it| it.starts_with("notes")).expect("the node serves a read")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn listed(count: usize) -> String {
    format!("notes {:?}", (1..=count).map(|it| it.to_string()).collect::<Vec<_>>())
}

#[test]
fn a_hundred_inserts_are_a_hundred_rows_after_a_kill() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let mut node = Process::start(folder.path(), 0, &[0]);
    for number in 1..=100 {
        assert_eq!(node.ask(&format!("add {number}")), format!("note {number}"));
        if number == 10 {
            // An export commits.
            let answer = node.ask(&format!("export {}", folder.path().join("export").display()));
            assert!(answer.starts_with("exported"), "{answer}");
        }
    }
    assert!(node.ask("add").starts_with("note refused: CHECK constraint failed"));
    drop(node);
    assert_eq!(Process::start(folder.path(), 0, &[0]).list(), listed(100));
}

#[test]
fn the_founders_and_the_export_of_release_4_open_with_each_row_once() {
    opens_with_each_row_once("a3a62227");
}

#[test]
fn the_founders_and_the_export_of_release_5_open_with_each_row_once() {
    opens_with_each_row_once("9a7c06b1");
}

#[test]
fn the_founders_and_the_export_of_release_6_open_with_each_row_once() {
    opens_with_each_row_once("677f00a5");
}

#[test]
fn the_founders_and_the_export_of_release_7_open_with_each_row_once() {
    opens_with_each_row_once("800d276d");
}

#[test]
fn the_founders_and_the_export_of_release_8_open_with_each_row_once() {
    opens_with_each_row_once("28d8bcc4");
}

#[test]
fn the_founders_and_the_export_of_release_9_open_with_each_row_once() {
    opens_with_each_row_once("32249abb");
}

#[test]
fn the_founders_and_the_export_of_release_10_open_with_each_row_once() {
    opens_with_each_row_once("e65c8ab5");
}

#[test]
fn the_founders_and_the_export_of_release_11_open_with_each_row_once() {
    opens_with_each_row_once("975fdf76");
}

#[test]
fn the_founders_and_the_export_of_release_12_open_with_each_row_once() {
    opens_with_each_row_once("05d37ed0");
}

#[test]
fn the_founders_and_the_export_of_release_13_open_with_each_row_once() {
    opens_with_each_row_once("0f7f4627");
}

#[test]
fn the_founders_and_the_export_of_release_14_open_with_each_row_once() {
    opens_with_each_row_once("5ab64496");
}

#[test]
fn the_founders_and_the_export_of_release_15_open_with_each_row_once() {
    opens_with_each_row_once("0eefb864");
}

#[test]
fn the_founders_and_the_export_of_release_16_open_with_each_row_once() {
    opens_with_each_row_once("548223e5");
}

#[test]
fn the_founders_and_the_export_of_release_17_open_with_each_row_once() {
    opens_with_each_row_once("1d28efbd");
    opens_with_each_row_once("d85b32f3");
}

#[test]
fn the_founders_and_the_export_of_release_18_open_with_each_row_once() {
    opens_with_each_row_once("1241add2");
}

/// `impl/tests/samples/README.md` describes the sample.
fn opens_with_each_row_once(release: &str) {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let sample = format!("{}/../tests/samples/sqlite-{release}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    crate::durable::tar(folder.path(), &["--no-same-owner", "-xzf", &sample]);
    let (_block, ports) = free_ports();
    let mut nodes = [0, 1, 2].map(|id| Process::start(folder.path(), id, &ports[..3]));
    assert_eq!(nodes[2].ask("add 5"), "note 5");
    nodes.iter_mut().for_each(|node| assert_eq!(node.list(), listed(5)));

    let begin = format!("from={}", folder.path().join("export").display());
    assert_eq!(Process::begin(&folder.path().join("new"), &begin, 0, &[0]).list(), listed(2));
}

#[test]
#[ignore = "writes the sample of a new release: see impl/tests/samples/README.md"]
fn write_sample() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let (_block, ports) = free_ports();
    let mut nodes = [0, 1, 2].map(|id| Process::start(folder.path(), id, &ports[..3]));
    for number in 1..=4 {
        assert_eq!(nodes[0].ask(&format!("add {number}")), format!("note {number}"));
        if number == 2 {
            let answer =
                nodes[0].ask(&format!("export {}", folder.path().join("export").display()));
            assert!(answer.starts_with("exported"), "{answer}");
        }
    }
    drop(nodes);

    let sample = std::env::var("QUORATE_SAMPLE").expect("QUORATE_SAMPLE names the archive");
    crate::durable::tar(folder.path(), &["-czf", &sample, "0", "1", "2", "export"]);
}

#[test]
fn three_processes_are_killed_in_turn_and_have_each_row_once() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let (_block, ports) = free_ports();
    let start = |id| Process::start(folder.path(), id, &ports[..3]);
    let mut nodes: Vec<Process> = (0..3).map(start).collect();
    for number in 1..=30 {
        let (victim, writer) = (number / 10 % 3, (number / 10 + 1) % 3);
        assert_eq!(nodes[writer].ask(&format!("add {number}")), format!("note {number}"));
        if number % 10 == 5 {
            nodes[victim].ask(&format!("export {}", folder.path().join("export").display()));
        } else if number % 10 == 9 {
            drop(nodes.remove(victim));
            nodes.insert(victim, start(victim));
        }
    }
    nodes.clear();
    nodes.extend((0..3).map(start));
    for node in &mut nodes {
        assert_eq!(node.list(), listed(30));
    }
}

fn note(number: u64) -> Vec<u8> {
    format!("note {number}").into_bytes()
}

#[test]
fn the_example_keeps_the_contract() {
    let open = |folder: &Path| Store::open(&folder.join("notes.db")).expect("the database opens");
    check_durable(open, note, |store| store.notes().expect("the database works"));
}

/// One way to get a store on SQLite wrong.
#[derive(Clone, Copy, PartialEq)]
enum Mistake {
    None,
    /// The recipe of release 3: `apply` writes without a sync, and `commit` syncs.
    UnsyncedTransactions,
    CommitsWhenClosed,
    CommitStaysOpen,
    CommitsInTwoSteps,
    ReadsOnAnotherConnection,
    SnapshotReadsLate,
    SnapshotHasTheCheckpoint,
    SnapshotNamesItsFile,
    RestoreDeletesNothing,
    CountsInMemory,
}

/// The row 0 is the checkpoint.
struct Flawed {
    database: Connection,
    mistake: Mistake,
    applied: u8,
}

fn rows(database: &Connection, from: i64) -> Vec<(i64, Vec<u8>)> {
    let mut select = database.prepare("SELECT * FROM rows WHERE id >= ?1").expect("it is valid");
    let rows = select.query_map([from], |row| Ok((row.get(0)?, row.get(1)?)));
    rows.and_then(Iterator::collect).expect("the database works")
}

impl Flawed {
    fn run(&self, statements: &str) {
        self.database.execute_batch(statements).expect("the database works");
    }

    fn put(&self, id: Option<i64>, bytes: &[u8]) {
        if self.database.is_autocommit() && self.mistake != Mistake::UnsyncedTransactions {
            self.run("BEGIN");
        }
        self.database.execute("REPLACE INTO rows VALUES (?1, ?2)", (id, bytes)).expect("it works");
    }

    fn other_connection(&self) -> Connection {
        Connection::open(self.database.path().expect("it is a file")).expect("the database opens")
    }
}

impl Drop for Flawed {
    fn drop(&mut self) {
        if self.mistake == Mistake::CommitsWhenClosed && !self.database.is_autocommit() {
            self.run("COMMIT");
        }
    }
}

impl StateMachine for Flawed {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        let insert = |command: &Command<'_>| {
            self.put(None, command.bytes);
            self.applied += u8::from(self.mistake == Mistake::CountsInMemory);
            vec![self.applied]
        };
        commands.iter().map(insert).collect()
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let (mistake, view) = (self.mistake, self.other_connection());
        let now = rows(&view, i64::from(mistake != Mistake::SnapshotHasTheCheckpoint));
        move |out: &mut dyn Write| {
            let rows = if mistake == Mistake::SnapshotReadsLate { rows(&view, 1) } else { now };
            let file = view.path().filter(|_| mistake == Mistake::SnapshotNamesItsFile);
            Ok(serde_json::to_writer(out, &(rows, file))?)
        }
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        let (rows, _): (Vec<(i64, Vec<u8>)>, Option<String>) = serde_json::from_reader(state)?;
        if self.mistake != Mistake::RestoreDeletesNothing {
            self.run("DELETE FROM rows WHERE id > 0");
        }
        rows.iter().for_each(|(id, bytes)| self.put(Some(*id), bytes));
        self.run("COMMIT");
        Ok(())
    }

    fn durable_state(&mut self) -> Option<&mut dyn DurableState> {
        Some(self)
    }
}

impl DurableState for Flawed {
    fn has_canonical_snapshots(&self) -> bool {
        true
    }

    fn checkpoint(&mut self) -> io::Result<Option<Vec<u8>>> {
        let found =
            self.database.query_row("SELECT bytes FROM rows WHERE id = 0", [], |it| it.get(0));
        found.optional().map_err(io::Error::other)
    }

    fn commit(&mut self, checkpoint: &[u8]) -> io::Result<()> {
        if self.mistake == Mistake::UnsyncedTransactions {
            self.run("PRAGMA synchronous = FULL");
            self.put(Some(0), checkpoint);
            self.run("PRAGMA synchronous = OFF");
        } else {
            if self.mistake == Mistake::CommitsInTwoSteps {
                self.run("COMMIT");
                // As long as a slow sync.
                std::thread::sleep(std::time::Duration::from_millis(30));
            }
            self.put(Some(0), checkpoint);
            self.run(if self.mistake == Mistake::CommitStaysOpen { "" } else { "COMMIT" });
        }
        Ok(())
    }
}

fn check(mistake: Mistake) {
    let open = |folder: &Path| {
        let database = Connection::open(folder.join("rows.db")).expect("the database opens");
        let store = Flawed { database, mistake, applied: 0 };
        store.run(
            "PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL;
             CREATE TABLE IF NOT EXISTS rows (id INTEGER PRIMARY KEY, bytes BLOB)",
        );
        store
    };
    check_durable(open, note, |store| match mistake {
        Mistake::ReadsOnAnotherConnection => rows(&store.other_connection(), 1),
        _ => rows(&store.database, 1),
    });
}

/// The first check also shows that the other tests fail for their mistake alone.
#[test]
#[should_panic = "Its checkpoint covers 10 commands, but its store holds the data of 100"]
fn the_check_passes_a_sound_store_and_then_fails_the_recipe_of_release_3() {
    check(Mistake::None);
    check(Mistake::UnsyncedTransactions);
}

macro_rules! finds {
    ($($test:ident: $mistake:ident, $message:literal;)*) => {$(
        #[test]
        #[should_panic = $message]
        fn $test() {
            check(Mistake::$mistake);
        }
    )*};
}

finds! {
    the_check_finds_a_commit_at_closing: CommitsWhenClosed, "closed its store after 100 commands";
    the_check_finds_a_commit_that_is_none: CommitStaysOpen, "does not return the checkpoint";
    the_check_finds_a_commit_in_two_steps: CommitsInTwoSteps, "was killed while it worked";
    the_check_finds_stale_reads: ReadsOnAnotherConnection, "a read must see it before the commit";
    the_check_finds_a_late_snapshot: SnapshotReadsLate, "`snapshot` must capture all data at its call";
    the_check_finds_a_restore_that_only_adds: RestoreDeletesNothing, "holds the data of 70";
    the_check_finds_a_checkpoint_in_a_snapshot: SnapshotHasTheCheckpoint, "Leave the checkpoint out";
    the_check_finds_snapshots_that_differ: SnapshotNamesItsFile, "write different snapshots";
    the_check_finds_state_outside_the_store: CountsInMemory, "had other results";
}
