//! Runs the log alone on a simulated file system, and crashes it at every operation. After each
//! recovery, the log must hold what a plain list holds.

use std::io::{self, Write as _};
use std::sync::Arc;

use quorate_spec::{Configuration, Durable, NodeId, WriteId};
use quorate_sync::{Next, step};

use super::dice::Dice;
use super::files::{DiskFault, DiskPromise, Files, SimFolder};
use crate::disk::OpenError;
use crate::disk::device::DiskFolder;
use crate::disk::format::Format;
use crate::disk::log_storage::{self, LogStorage, Writer};
use crate::disk::snapshot_files::StateWriter;
use crate::runtime::random::SplitMix;
use crate::storage::conformance::{self, Contents, Script, ScriptAction};
use crate::storage::state::Cutter;
use crate::storage::{Lookup, Storage, Stretch};

pub(super) const FORMAT: Format = Format { seed: 7 };
const RECENT: usize = 300;

/// An open log, with the list that it is compared with.
struct LogRun {
    files: Files,
    dice: Dice,
    script: Script,
    storage: LogStorage<SimFolder>,
    writer: Writer<SimFolder>,
    states: StateWriter<SimFolder>,
    recoveries: u64,
}

type StartedLog = (LogStorage<SimFolder>, (Writer<SimFolder>, StateWriter<SimFolder>));

/// Opens the log. A failed operation is repeated, as an operator would do it.
pub(super) fn open(files: &Files) -> Result<StartedLog, String> {
    for _ in 0..100 {
        let (log, states) = (files.folder("log"), files.folder("states"));
        match log_storage::read(&log, states, FORMAT, RECENT) {
            Ok(opened) => {
                // The recovery is over. From here on, the test only compares.
                files.crash_at(None);
                return Ok(opened.start(Arc::new(())));
            }
            Err(OpenError::Io { .. }) => {}
            Err(error) => return Err(error.to_string()),
        }
    }
    Err("the log cannot be opened".to_owned())
}

impl LogRun {
    fn new(seed: u64, broken: Option<DiskPromise>) -> Result<LogRun, String> {
        let files = Files::new(Dice::new(seed, 1), broken);
        let first = Configuration::of((1..=3).map(NodeId));
        log_storage::create(&files.folder("log"), FORMAT, first.clone())
            .map_err(|error| error.to_string())?;
        let (storage, (writer, states)) = open(&files)?;
        let script = Script::new(Durable::genesis(first), seed);
        let dice = Dice::new(seed, 2);
        Ok(LogRun { files, dice, script, storage, writer, states, recoveries: 0 })
    }

    /// Performs an action, and lets the writers work, or leaves them for later.
    fn act(&mut self, action: &ScriptAction) -> Result<(), String> {
        self.script.perform(action, &mut self.storage);
        if self.dice.chance(30) { Ok(()) } else { self.work() }
    }

    /// Lets the writers work until they have nothing left to do.
    fn work(&mut self) -> Result<(), String> {
        while let Ok(state) = self.states.queue.try_recv() {
            let _ = self.states.jobs.send(self.states.snapshots.keep(state));
        }
        loop {
            match step(&self.writer.jobs, &mut self.writer.writer) {
                Ok(Next::Continue) => {}
                Ok(_) => return Ok(()),
                // The node stops, and is started again.
                Err(_) => return self.restart(),
            }
        }
    }

    /// Loses the power once more. The recovery may have changed the files, and so may an idle node.
    fn crash_again(&mut self) -> Result<(), String> {
        self.work()?;
        self.files.lose_power();
        self.restart()
    }

    /// Opens the log again, and compares it with the list.
    fn restart(&mut self) -> Result<(), String> {
        self.files.kill();
        let reported = self.storage.progress().borrow().persisted;
        let (storage, (writer, states)) = open(&self.files)?;
        let contents = equal(&storage, &self.script, reported)?;
        self.script = Script::from(contents, self.dice.next());
        (self.storage, self.writer, self.states) = (storage, writer, states);
        self.recoveries += 1;
        Ok(())
    }
}

/// The state of the list that the recovered log is equal to. It contains every reported write.
fn equal(
    storage: &LogStorage<SimFolder>,
    script: &Script,
    reported: WriteId,
) -> Result<Contents, String> {
    let found = storage.recovered();
    let same = script.possible(reported).find(|(_, contents)| contents.durable == found);
    let (_, contents) = same.ok_or_else(|| format!("after {reported}, recovered {found:?}"))?;
    let mut contents = contents.clone();
    for record in contents.records.values() {
        let first = record.id;
        let read = match storage.read(first) {
            Lookup::Here(record) => Ok(vec![record]),
            _ => storage.reading.read(Stretch { first, entries: 1, bytes: 0 }, &|| false),
        };
        if read.as_ref().ok().and_then(|read| read.first()) != Some(record) {
            return Err(format!("{read:?} was recovered instead of {record:?}"));
        }
    }
    let base = contents.durable.log.base();
    contents.states.retain(|_, state| state.last == base);
    for state in contents.states.values() {
        let found = storage.state(base);
        let is_same = found.as_ref() == Some(state);
        if !is_same || found.is_none_or(|found| found.bytes.to_vec().is_err()) {
            return Err(format!("{state:?} was not recovered"));
        }
    }
    Ok(contents)
}

/// Performs the actions, with a crash in the operation `crash_at`. Returns the number of operations.
fn run(
    actions: &[ScriptAction],
    seed: u64,
    broken: Option<DiskPromise>,
    crash_at: Option<u64>,
) -> Result<u64, String> {
    let mut run = LogRun::new(seed, broken)?;
    let before = run.files.operations();
    run.files.crash_at(crash_at.map(|at| before + at));
    for action in actions {
        run.act(action)?;
        if run.recoveries == 1 {
            run.crash_again()?;
        }
    }
    let operations = run.files.operations() - before;
    run.restart()?;
    run.crash_again()?;
    Ok(operations)
}

fn script() -> Vec<ScriptAction> {
    let mut actions = vec![
        ScriptAction::Append(vec![30, 200, 7]),
        ScriptAction::Configure(3),
        ScriptAction::Keep(1),
        ScriptAction::Compact,
        ScriptAction::Overwrite(0, vec![100, 20]),
        ScriptAction::Append(vec![900, 800, 700]),
        ScriptAction::Vote,
        ScriptAction::Append(vec![500; 4]),
        ScriptAction::Keep(2),
        ScriptAction::Compact,
        ScriptAction::Install(3),
        ScriptAction::Append(vec![40; 9]),
    ];
    actions.extend(actions.clone());
    // More segments become obsolete than are kept as spares.
    actions.extend(vec![ScriptAction::Append(vec![2100]); 8]);
    // A log without entries goes on to the next segment.
    actions.push(ScriptAction::Install(0));
    actions.extend(vec![ScriptAction::Vote; 20]);
    actions
}

#[test]
fn a_crash_at_any_disk_operation_loses_no_durable_write() {
    let script = script();
    let mut all = 0;
    for seed in 0..4 {
        let operations = run(&script, seed, None, None).expect("nothing goes wrong");
        for at in 1..=operations {
            let held = run(&script, seed, None, Some(at));
            held.unwrap_or_else(|wrong| panic!("seed {seed}, a crash in operation {at}: {wrong}"));
        }
        all += operations;
    }
    println!("{all} crashes");
    assert!(all > 400, "only {all} operations");
}

/// A random run with several crashes and faults.
fn random_run(seed: u64, broken: Option<DiskPromise>) -> Result<u64, String> {
    let mut run = LogRun::new(seed, broken)?;
    let mut random = SplitMix::seeded(seed);
    for _ in 0..60 {
        let soon = run.files.operations() + 1 + run.dice.below(40);
        match run.dice.below(12) {
            0 | 1 => run.files.crash_at(Some(soon)),
            2 => run.files.set_fault(Some(DiskFault::Sync)),
            3 => run.files.set_fault(Some(DiskFault::Full)),
            4 => run.restart()?,
            5 => {
                run.files.lose_power();
                run.restart()?;
            }
            _ => run.files.set_fault(None),
        }
        run.act(&conformance::random(&mut random))?;
    }
    run.restart()?;
    Ok(run.recoveries)
}

#[test]
fn random_crashes_and_disk_faults_lose_no_durable_write() {
    let mut recoveries = 0;
    for seed in 0..1000 {
        recoveries += random_run(seed, None).unwrap_or_else(|wrong| panic!("seed {seed}: {wrong}"));
    }
    println!("{recoveries} recoveries");
    assert!(recoveries > 10_000, "only {recoveries} recoveries");
}

#[test]
fn a_disk_that_breaks_a_promise_is_caught() {
    for promise in DiskPromise::ALL {
        let wrong = (0..200).find_map(|seed| Some((seed, random_run(seed, Some(promise)).err()?)));
        let (seed, wrong) = wrong.unwrap_or_else(|| panic!("nobody needs {promise:?}"));
        println!("{promise:?} with seed {seed}: {wrong}");
    }
}

#[test]
fn a_snapshot_leaves_the_last_part_of_the_disk_to_the_log() {
    let mut run = LogRun::new(1, None).expect("the disk is in order");
    run.files.set_fault(Some(DiskFault::Reserved));
    let mut cutter = Cutter::new(&run.storage.chunks());
    // No two chunks are equal.
    let bytes: Vec<u8> = (0..2500_u16).flat_map(u16::to_le_bytes).collect();
    let error = cutter.write_all(&bytes).expect_err("there is no room for the snapshot");
    assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    run.script.perform(&ScriptAction::Append(vec![100; 9]), &mut run.storage);
    run.work().expect("the log has room");
    assert_eq!(run.recoveries, 0, "the node goes on");
    assert_eq!(run.storage.progress().borrow().persisted, run.script.last());
}

#[test]
fn a_write_that_needs_an_abandoned_snapshot_fails() {
    for is_write_first in [false, true] {
        let mut run = LogRun::new(1, None).expect("the disk is in order");
        run.files.set_fault(Some(DiskFault::NoRoomFor("list")));
        run.script.perform(&ScriptAction::Append(vec![100; 3]), &mut run.storage);
        run.script.perform(&ScriptAction::Keep(1), &mut run.storage);
        let state = run.states.queue.try_recv().expect("a snapshot was submitted");
        let mut job = Some(run.states.snapshots.keep(state));
        if let Some(job) = job.take_if(|_| !is_write_first) {
            assert!(run.states.jobs.send(job).is_ok());
        }
        run.work().expect("the log has room");
        assert_eq!(run.recoveries, 0, "the node goes on");
        run.script.perform(&ScriptAction::Compact, &mut run.storage);
        assert!(job.is_none_or(|job| run.states.jobs.send(job).is_ok()));
        run.work().expect("the log has lost nothing");
        assert_eq!(run.recoveries, 1, "the node stops");
    }
}

#[test]
fn the_log_can_begin_with_an_abandoned_snapshot_that_was_written_again() {
    let mut run = LogRun::new(1, None).expect("the disk is in order");
    run.files.set_fault(Some(DiskFault::NoRoomFor("list")));
    run.script.perform(&ScriptAction::Append(vec![100; 3]), &mut run.storage);
    run.script.perform(&ScriptAction::Keep(1), &mut run.storage);
    let state = run.states.queue.try_recv().expect("a snapshot was submitted");
    assert!(run.states.jobs.send(run.states.snapshots.keep(state.clone())).is_ok());
    run.work().expect("the log has room");
    assert_eq!(run.storage.progress().borrow().abandoned, state.last.index);
    run.files.set_fault(None);
    let files = run.storage.chunks().owner().and_then(|it| it.upgrade()).expect("the log is open");
    files.rewrite(state.clone()).expect("the disk has room again");
    run.script.perform(&ScriptAction::Compact, &mut run.storage);
    run.work().expect("the log has lost nothing");
    assert_eq!(run.recoveries, 0, "the node goes on");
    assert_eq!(run.storage.progress().borrow().persisted, run.script.last());
    assert_eq!(run.storage.state(state.last), Some(state));
}

#[test]
fn spare_segments_are_reused_until_a_restart_or_a_nearly_full_disk() {
    let spares_after = |run: &mut LogRun, actions: &[ScriptAction]| {
        for action in actions {
            run.act(action).and_then(|()| run.work()).expect("nothing goes wrong");
        }
        let names = run.files.folder("log").list().expect("the disk is in order");
        names.iter().filter(|name| name.starts_with("spare")).count()
    };
    for restarts in [false, true] {
        let (mut run, segment) =
            (LogRun::new(1, None).expect("it opens"), ScriptAction::Append(vec![3000]));
        assert_eq!(spares_after(&mut run, &vec![segment.clone(); 6]), 0);
        assert_eq!(spares_after(&mut run, &[ScriptAction::Install(0)]), 4);
        assert_eq!(spares_after(&mut run, &[segment, ScriptAction::Vote]), 3);
        match restarts {
            true => run.restart().expect("the old bytes of a reused segment are no damage"),
            false => run.files.set_fault(Some(DiskFault::Reserved)),
        }
        assert_eq!(spares_after(&mut run, &[ScriptAction::Append(vec![9000])]), 0);
    }
}

/// Whether the snapshot that the log begins with cannot be read.
fn is_damaged(storage: &LogStorage<SimFolder>) -> bool {
    let state = storage.state(storage.recovered().log.base());
    state.is_some_and(|state| state.bytes.to_vec().is_err())
}

/// Rot is refused, or changes nothing. Only the last group can look like a torn one: after a power
/// loss, the mark may be too old to tell.
#[test]
fn a_rotten_log_is_refused_or_recovers_unchanged() {
    let (mut refused, script) = (0, script());
    for seed in 0..300 {
        let mut run = LogRun::new(seed, None).expect("the disk is in order");
        for action in &script {
            run.act(action).expect("nothing goes wrong");
        }
        run.restart().expect("nothing goes wrong");
        run.files.rot();
        match open(&run.files) {
            // The bytes of a snapshot are checked when they are read.
            Ok((storage, _)) if is_damaged(&storage) => refused += 1,
            Ok((storage, _)) => {
                let last = run.script.last();
                equal(&storage, &run.script, last).unwrap_or_else(|it| panic!("{seed}: {it}"));
            }
            Err(_) => refused += 1,
        }
    }
    assert!(refused > 20, "only {refused} of 300 were refused");
}
