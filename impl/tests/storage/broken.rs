//! Shows that the conformance suite for storages can fail: each storage here has one flaw, and the
//! suite must detect it.

use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::memory::MemoryDisk;
use quorate::memory::MemoryStorage;
use quorate::storage::conformance::{CrashingDisk, Law};
use quorate::storage::{
    FetchFuture, Lookup, MachineState, Record, Storage, Stretch, WriteProgress,
};
use quorate_spec::durable::Write;
use quorate_spec::{Durable, EntryId, Persist, WriteId};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use crate::copies::configuration;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Flaw {
    None,
    /// Reports a write as durable when it is submitted.
    ReportsEarly,
    /// Sometimes reports an earlier write after a later one.
    ReportsGoBack,
    /// Reports a failed write as durable.
    ReportsAFailedWrite,
    /// Swaps two writes.
    LosesOrder,
    /// Skips every fourth write.
    LosesAWrite,
    /// Truncates the log only when new entries replace the old ones.
    ForgetsTruncation,
    /// Does not write the term and the vote if the write also has entries.
    ForgetsTheVote,
    /// Keeps snapshots in memory only.
    ForgetsTheState,
    /// Does not write a snapshot that came from the leader.
    ForgetsTheInstalledState,
    /// Returns any entry with the right index, whatever its term.
    ReadsByIndex,
    /// Finds only durable entries.
    ReadsTheDurable,
    /// Still finds truncated entries.
    ReadsTheTruncated,
    /// Says that entries must be fetched, even if they are not durable yet.
    FetchesTheUnwritten,
    /// Fetches the first entry that had the index, whatever its term.
    FetchesByIndex,
    /// Continues after a missing entry.
    FetchesWithAGap,
    /// Always finds the newest snapshot.
    FindsTheNewestState,
    /// Returns the contents of another entry under the requested id.
    FetchesUnderAnyName,
    /// Fetches one record too many.
    FetchesTooMany,
    /// Ignores the limit for bytes.
    FetchesTooMuch,
    /// Fetches nothing if the first entry is longer than the limit.
    FetchesNothingLong,
    /// Never finishes a fetch.
    FetchesForEver,
    /// Finishes a fetch only after the next write.
    FetchesBehindWrites,
    /// Does not close while an abandoned fetch exists.
    WaitsForFetches,
    /// Performs each write only when the next one is submitted.
    LagsBehind,
    /// After a crash, still writes what the crash should have lost.
    WritesLate,
}

type Submitted = (Persist, Vec<Record>);

struct BrokenDisk {
    disk: MemoryDisk,
    flaw: Flaw,
    /// The writes that were submitted since the disk was stalled.
    unwritten: Arc<Mutex<Vec<Submitted>>>,
    held: bool,
}

struct Broken {
    inner: MemoryStorage,
    disk: MemoryDisk,
    flaw: Flaw,
    own: watch::Sender<WriteProgress>,
    waiting: Option<Submitted>,
    every: Vec<Record>,
    states: Vec<MachineState>,
    unwritten: Arc<Mutex<Vec<Submitted>>>,
    /// Closes when no fetch is left.
    fetched: mpsc::Receiver<!>,
    fetching: mpsc::Sender<!>,
}

impl BrokenDisk {
    fn new(flaw: Flaw) -> BrokenDisk {
        let disk = MemoryDisk::new(configuration());
        BrokenDisk { disk, flaw, unwritten: Arc::default(), held: false }
    }
}

impl CrashingDisk for BrokenDisk {
    type Storage = Broken;

    fn open(&mut self) -> Broken {
        let mut inner = self.disk.open();
        let late = std::mem::take(&mut *self.unwritten.lock().expect("no thread has panicked"));
        if self.flaw == Flaw::WritesLate && self.held {
            for (persist, records) in late {
                inner.submit(persist, records);
            }
        }
        self.held = false;
        let (fetching, fetched) = mpsc::channel(1);
        Broken {
            fetched,
            fetching,
            inner,
            disk: self.disk.clone(),
            flaw: self.flaw,
            own: watch::channel(WriteProgress::default()).0,
            waiting: None,
            every: Vec::new(),
            states: Vec::new(),
            unwritten: Arc::clone(&self.unwritten),
        }
    }

    fn crash(&mut self, running: Broken) {
        self.disk.crash();
        drop(running);
    }

    fn hold(&mut self) -> bool {
        self.unwritten.lock().expect("no thread has panicked").clear();
        self.held = true;
        self.disk.stall();
        true
    }

    fn release(&mut self) {
        self.disk.resume();
    }

    fn fail(&mut self) -> bool {
        self.disk.fail_next_write();
        true
    }
}

impl Broken {
    fn write(&mut self, persist: Persist, records: Vec<Record>) {
        self.inner.submit(persist, records);
    }

    fn report(&mut self, id: u64) {
        self.own.send_modify(|progress| progress.persisted = WriteId(id));
    }
}

impl Storage for Broken {
    fn recovered(&self) -> Durable {
        self.inner.recovered()
    }

    fn progress(&self) -> watch::Receiver<WriteProgress> {
        match self.flaw {
            Flaw::ReportsEarly | Flaw::ReportsGoBack => self.own.subscribe(),
            Flaw::ReportsAFailedWrite => {
                let (own, mut inner) = (self.own.clone(), self.inner.progress());
                tokio::spawn(async move {
                    while inner.changed().await.is_ok() {
                        let mut progress = inner.borrow_and_update().clone();
                        progress.persisted.0 += u64::from(progress.failed.is_some());
                        own.send_replace(progress);
                    }
                });
                self.own.subscribe()
            }
            _ => self.inner.progress(),
        }
    }

    fn submit(&mut self, mut persist: Persist, records: Vec<Record>) {
        self.every.extend(records.iter().cloned());
        let submitted = (persist.clone(), records.clone());
        self.unwritten.lock().expect("no thread has panicked").push(submitted);
        let id = persist.id.0;
        match self.flaw {
            Flaw::ReportsEarly => self.report(id),
            Flaw::ReportsGoBack => self.report(if id.is_multiple_of(3) { id - 2 } else { id }),
            Flaw::LosesAWrite if id.is_multiple_of(4) => {
                return self.write(Persist { write: Write::default(), ..persist }, Vec::new());
            }
            Flaw::ForgetsTruncation if records.is_empty() => persist.write.log = None,
            Flaw::ForgetsTheVote if persist.write.log.is_some() => persist.write.hard_state = None,
            Flaw::LagsBehind => {
                let before = self.waiting.replace((persist, records));
                return before
                    .into_iter()
                    .for_each(|(persist, records)| self.write(persist, records));
            }
            Flaw::LosesOrder => match self.waiting.take() {
                // Writes the later vote before the earlier entries, and swaps their numbers.
                Some((mut before, earlier)) => {
                    std::mem::swap(&mut before.id, &mut persist.id);
                    self.write(persist, records);
                    return self.write(before, earlier);
                }
                None => {
                    self.waiting = Some((persist, records));
                    return;
                }
            },
            _ => {}
        }
        self.write(persist, records);
    }

    fn keep(&mut self, state: MachineState) {
        self.states.push(state.clone());
        match self.flaw {
            Flaw::ForgetsTheState => {}
            Flaw::ForgetsTheInstalledState if !self.inner.recovered().log.contains(state.last) => {}
            _ => self.inner.keep(state),
        }
    }

    fn state(&self, last: EntryId) -> Option<MachineState> {
        let here = match self.flaw {
            Flaw::FindsTheNewestState => self.states.last(),
            _ => self.states.iter().find(|state| state.last == last),
        };
        here.cloned().or_else(|| self.inner.state(last))
    }

    fn read(&self, id: EntryId) -> Lookup<Record> {
        let latest = |same: fn(EntryId, EntryId) -> bool| {
            self.every.iter().rev().find(|record| same(record.id, id)).cloned()
        };
        let found = self.inner.read(id);
        let is_durable = |record: &Record| self.disk.records().contains(record);
        match (self.flaw, &found) {
            (Flaw::ReadsByIndex, _) => {
                latest(|found, id| found.index == id.index).map_or(found, Lookup::Here)
            }
            (Flaw::ReadsTheTruncated, _) => {
                latest(|found, id| found == id).map_or(found, Lookup::Here)
            }
            (Flaw::ReadsTheDurable, Lookup::Here(record)) if !is_durable(record) => Lookup::Gone,
            (Flaw::FetchesTheUnwritten, Lookup::Here(_)) => Lookup::Away,
            _ => found,
        }
    }

    fn fetch(&self, stretch: Stretch) -> FetchFuture {
        let (flaw, asked) = (self.flaw, stretch);
        let wider = match flaw {
            Flaw::FetchesTooMany => Stretch { entries: asked.entries + 1, ..asked },
            Flaw::FetchesTooMuch => Stretch { bytes: usize::MAX, ..asked },
            _ => asked,
        };
        let (fetch, every, mut progress) =
            (self.inner.fetch(wider), self.every.clone(), self.inner.progress());
        let going_on = (flaw == Flaw::WaitsForFetches).then(|| self.fetching.clone());
        Box::pin(async move {
            let first = every.iter().find(|record| record.id.index == asked.first.index);
            match flaw {
                Flaw::FetchesByIndex => return Ok(first.cloned().into_iter().collect()),
                Flaw::FetchesForEver => over(pending()).await,
                Flaw::FetchesBehindWrites => {
                    progress.mark_unchanged();
                    over(progress.changed()).await.expect("the writer exists");
                }
                _ => {}
            }
            if let Some(going_on) = going_on {
                // Nobody tells this task that the fetch is over.
                tokio::spawn(async move {
                    pending::<()>().await;
                    drop(going_on);
                });
            }
            let mut records = fetch.await?;
            match flaw {
                Flaw::FetchesWithAGap if records.len() > 2 => drop(records.remove(1)),
                Flaw::FetchesNothingLong => records.retain(|it| it.len() <= asked.bytes),
                Flaw::FetchesUnderAnyName => {
                    // Uses the contents of an entry with this index, whatever its term.
                    let latest = every.iter().find(|it| it.id.index == asked.first.index);
                    let content = latest.map(|it| it.content.clone());
                    content.into_iter().for_each(|content| records[0].content = content);
                }
                _ => {}
            }
            Ok(records)
        })
    }

    async fn close(self) {
        let Broken { inner, fetching, mut fetched, .. } = self;
        inner.close().await;
        drop(fetching);
        over(async { while fetched.recv().await.is_some() {} }).await;
    }
}

/// Waits for a future that may never finish. After a while, this pauses the clock. A paused clock
/// jumps to the next timer when all tasks are idle, so the suite's time limit expires at once.
async fn over<T>(future: impl Future<Output = T>) -> T {
    let mut future = std::pin::pin!(future);
    for _ in 0..100 {
        if let Ok(done) = timeout(Duration::from_millis(1), future.as_mut()).await {
            return done;
        }
    }
    tokio::time::pause();
    future.await
}

async fn breaks(flaw: Flaw, law: Law) {
    let broken = law.check(&mut BrokenDisk::new(flaw)).await;
    let seen = broken.expect_err("the check finds the fault");
    assert_eq!(seen.law, law);
    println!("{flaw:?}: {seen}");
}

#[tokio::test]
async fn a_storage_without_a_flaw_passes_every_check() {
    for law in Law::ALL {
        assert_eq!(law.check(&mut BrokenDisk::new(Flaw::None)).await, Ok(()));
    }
}

#[tokio::test]
async fn reporting_a_write_before_it_is_durable_is_caught() {
    breaks(Flaw::ReportsEarly, Law::ReportedSurvives).await;
}

#[tokio::test]
async fn reports_that_go_backwards_are_caught() {
    breaks(Flaw::ReportsGoBack, Law::ReportsAreCumulative).await;
}

#[tokio::test]
async fn reporting_a_failed_write_as_durable_is_caught() {
    breaks(Flaw::ReportsAFailedWrite, Law::FailureIsFinal).await;
}

#[tokio::test]
async fn reordered_writes_are_caught() {
    breaks(Flaw::LosesOrder, Law::PrefixSurvives).await;
}

#[tokio::test]
async fn a_lost_write_is_caught() {
    breaks(Flaw::LosesAWrite, Law::PrefixSurvives).await;
}

#[tokio::test]
async fn a_lost_truncation_is_caught() {
    breaks(Flaw::ForgetsTruncation, Law::PrefixSurvives).await;
}

#[tokio::test]
async fn a_lost_vote_is_caught() {
    breaks(Flaw::ForgetsTheVote, Law::PrefixSurvives).await;
}

#[tokio::test]
async fn a_lost_snapshot_is_caught() {
    breaks(Flaw::ForgetsTheState, Law::StateFitsLog).await;
    breaks(Flaw::ForgetsTheInstalledState, Law::StateFitsLog).await;
}

#[tokio::test]
async fn reads_that_ignore_the_term_are_caught() {
    breaks(Flaw::ReadsByIndex, Law::ReadsGoByName).await;
}

#[tokio::test]
async fn reads_that_miss_unwritten_entries_are_caught() {
    breaks(Flaw::ReadsTheDurable, Law::ReadsGoByName).await;
}

#[tokio::test]
async fn reads_of_truncated_entries_are_caught() {
    breaks(Flaw::ReadsTheTruncated, Law::ReadsGoByName).await;
}

#[tokio::test]
async fn unwritten_entries_that_need_a_fetch_are_caught() {
    breaks(Flaw::FetchesTheUnwritten, Law::ReadsGoByName).await;
}

#[tokio::test]
async fn fetches_of_the_wrong_data_are_caught() {
    breaks(Flaw::FetchesByIndex, Law::FetchesGoByName).await;
    breaks(Flaw::FetchesWithAGap, Law::FetchesGoByName).await;
    breaks(Flaw::FetchesUnderAnyName, Law::FetchesGoByName).await;
    breaks(Flaw::FindsTheNewestState, Law::FetchesGoByName).await;
}

#[tokio::test]
async fn fetches_that_break_their_limits_are_caught() {
    breaks(Flaw::FetchesTooMany, Law::FetchesAreBounded).await;
    breaks(Flaw::FetchesTooMuch, Law::FetchesAreBounded).await;
    breaks(Flaw::FetchesNothingLong, Law::FetchesAreBounded).await;
}

#[tokio::test]
async fn fetches_that_never_end_are_caught() {
    breaks(Flaw::FetchesForEver, Law::FetchesEnd).await;
    tokio::time::resume();
    breaks(Flaw::FetchesBehindWrites, Law::FetchesEnd).await;
    tokio::time::resume();
    breaks(Flaw::WaitsForFetches, Law::FetchesEnd).await;
}

#[tokio::test]
async fn closing_without_finishing_writes_is_caught() {
    breaks(Flaw::LagsBehind, Law::CloseFinishes).await;
}

#[tokio::test]
async fn writes_of_a_closed_storage_are_caught() {
    breaks(Flaw::WritesLate, Law::EarlierOpeningIsSilent).await;
}
