//! A process that writes to a directory and reports what is durable, until it is killed or the disk
//! fails. The test program starts itself as this process.

use std::env;
use std::io::{Write as _, stdout};
use std::path::Path;
use std::process::{Command, Output, Stdio};

use quorate::disk::DiskStorage;
use quorate::storage::conformance;
use quorate::storage::{Content, MachineState, Record, Storage, WriteProgress};
use quorate_spec::durable::{HardState, LogWrite, SnapshotWrite, Write};
use quorate_spec::{Entries, EntryId, Index, Persist, Term, WriteId};

use crate::copies::{Copies, options};

const FOLDER: &str = "QUORATE_TEST_FOLDER";
const LENGTH: &str = "QUORATE_TEST_LENGTH";

/// The number of writes that may be under way.
const AHEAD: u64 = 16;

/// The number of entries between two snapshots.
const PER_STATE: u64 = 150;

/// The command of an entry. It can be computed from the index, so a reader can check it.
pub(crate) fn command(index: Index, length: u64) -> Content {
    let count = index.0.wrapping_mul(7919) % length.max(1);
    Content::Command((0..count).map(|i| (i ^ index.0.wrapping_mul(31)) as u8).collect())
}

/// The snapshot after an entry.
pub(crate) fn state(last: EntryId) -> MachineState {
    let bytes = (0..5000 + last.index.0).map(|i| (i ^ last.index.0) as u8).collect();
    MachineState { last, bytes }
}

/// The arguments with which the test program runs only the writer.
pub(crate) fn arguments() -> [&'static str; 3] {
    ["--exact", "child::writes_until_it_is_stopped", "--nocapture"]
}

/// Prepares a command that writes commands of up to `length` bytes into `folder`.
pub(crate) fn prepare<'a>(command: &'a mut Command, folder: &Path, length: u64) -> &'a mut Command {
    command.env(FOLDER, folder).env(LENGTH, length.to_string());
    command.stdout(Stdio::piped()).stderr(Stdio::null())
}

/// The last entry that the process reported as durable.
pub(crate) fn acknowledged(said: &str) -> u64 {
    // The last line may be incomplete.
    let lines = said.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n'));
    let numbers = lines.filter_map(|line| line.strip_prefix("durable ")?.parse().ok());
    numbers.max().unwrap_or(0)
}

/// Does nothing, unless another test starts it.
#[tokio::test]
async fn writes_until_it_is_stopped() {
    let (Ok(folder), Ok(length)) = (env::var(FOLDER), env::var(LENGTH)) else { return };
    let length = length.parse().expect("the text is a number");
    let storage = DiskStorage::open(folder, options()).expect("the directory is intact");
    let mut writer = Endless {
        last: storage.recovered().log.last(),
        base: storage.recovered().log.base(),
        term: storage.recovered().hard_state.current_term.next(),
        storage,
        writes: Vec::new(),
        asked: None,
        length,
    };
    let failed = writer.run().await;
    say(&format!("failed {failed}"));
    // After a failed write, nothing more may be acknowledged.
    let before = writer.storage.progress().borrow().persisted;
    for _ in 0..3 {
        writer.append();
    }
    let progress = writer.storage.progress();
    writer.storage.close().await;
    say(&format!("acknowledged after it: {}", progress.borrow().persisted.0 - before.0));
}

fn say(line: &str) {
    let mut out = stdout().lock();
    writeln!(out, "{line}").and_then(|()| out.flush()).expect("the output is still read");
}

struct Endless {
    storage: DiskStorage,
    last: EntryId,
    base: EntryId,
    term: Term,
    /// The last entry after each write.
    writes: Vec<Index>,
    /// The snapshot that is being written.
    asked: Option<EntryId>,
    length: u64,
}

impl Endless {
    /// Writes until a write fails, and returns the reason.
    async fn run(&mut self) -> String {
        let mut progress = self.storage.progress();
        loop {
            let WriteProgress { persisted, kept, failed, .. } =
                progress.borrow_and_update().clone();
            if let Some(index) = persisted.0.checked_sub(1) {
                say(&format!("durable {}", self.writes[index as usize]));
            }
            if let Some(failed) = failed {
                return failed.to_string();
            }
            if let Some(state) = self.asked.take_if(|state| kept >= state.index) {
                self.compact(state);
            }
            while (self.writes.len() as u64) < persisted.0 + AHEAD {
                self.append();
            }
            if self.asked.is_none() && self.last.index.0 >= self.base.index.0 + PER_STATE {
                self.asked = Some(self.last);
                self.storage.keep(state(self.last));
            }
            progress.changed().await.expect("the writer exists");
        }
    }

    fn append(&mut self) {
        let entries = Entries::of_term(self.last.index, self.term, 1);
        let id = EntryId { term: self.term, index: self.last.index.next() };
        let record = Record { id, content: command(id.index, self.length) };
        let hard_state = Some(HardState { current_term: self.term, voted_for: None });
        let log = Some(LogWrite { keep: self.last.index, entries });
        self.last = id;
        self.submit(Write { hard_state, log, snapshot: None }, vec![record]);
    }

    fn compact(&mut self, last: EntryId) {
        let configuration = crate::copies::configuration();
        let snapshot = quorate_spec::Snapshot::new(last, configuration);
        self.base = last;
        let snapshot = Some(SnapshotWrite::Compact(snapshot));
        self.submit(Write { snapshot, ..Write::default() }, Vec::new());
    }

    fn submit(&mut self, write: Write, records: Vec<Record>) {
        self.writes.push(self.last.index);
        self.storage.submit(Persist { id: WriteId(self.writes.len() as u64), write }, records);
    }
}

/// Checks that a directory contains everything that its writer acknowledged, unchanged. Returns the
/// last entry.
pub(crate) async fn holds(folder: &Path, acknowledged: u64, length: u64) -> u64 {
    let storage = DiskStorage::open(folder, options()).expect("the storage opens after a crash");
    let log = storage.recovered().log;
    assert!(
        log.last().index >= Index(acknowledged),
        "entry {acknowledged} was acknowledged, but the log ends with {:?}",
        log.last()
    );
    for id in log.ids() {
        let read = conformance::record(&storage, id).await.expect("the entry can be read");
        let read = read.map(|record| record.content);
        assert_eq!(read, Some(command(id.index, length)), "entry {id:?}");
    }
    let base = log.base();
    if base.index > Index::ZERO {
        assert_eq!(storage.state(base), Some(state(base)));
    }
    storage.close().await;
    log.last().index.0
}

#[test]
fn a_truncated_output_line_acknowledges_nothing() {
    assert_eq!(acknowledged("durable 3\nrunning\ndurable 12\ndurable 99"), 12);
}

const LONG_COMMANDS: u64 = 60_000;

/// Runs the writer through a helper program, on an existing directory.
pub(crate) async fn write_until_it_fails(disk: &Copies, mut helper: Command) -> String {
    disk.open().expect("the directory is new").close().await;
    helper.arg(env::current_exe().expect("the path of this program is known")).args(arguments());
    let Output { stdout, .. } = prepare(&mut helper, disk.path(), LONG_COMMANDS)
        .output()
        .expect("the program can be started");
    String::from_utf8(stdout).expect("the output is UTF-8")
}

pub(crate) async fn nothing_is_lost(folder: &Path, said: &str, reason: &str) {
    let failed = said.lines().find(|line| line.starts_with("failed "));
    let failed = failed.unwrap_or_else(|| panic!("the write did not fail: {said}"));
    assert!(failed.contains(reason) && failed.contains("make room or check the disk"), "{failed}");
    assert!(said.contains("acknowledged after it: 0"), "{said}");
    let durable = acknowledged(said);
    assert!(durable > 0, "no write was durable before the failure: {said}");
    holds(folder, durable, LONG_COMMANDS).await;
}
