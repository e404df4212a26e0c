//! The group commit: a reported write is durable and can be found, and a shutdown loses nothing.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::{
    GroupWriter, KeepsPromises, LogChange, Promises, RecordPlace, RecordPlaces, Sender, queue, run,
};
use loom::sync::atomic::{AtomicU64, Ordering};
use loom::sync::{Condvar, Mutex};
use loom::thread;
use quorate_spec::Index;

use crate::explore::{finds, holds};
use crate::mistakes::{EndsAtOnce, GoesSilently, NeverCalls, WaitsBlindly};

/// The content of the disk: the number of its last write. Accesses to it order nothing else.
type Platter = Arc<AtomicU64>;

/// How the owner learns what is durable. Production uses tokio's `watch` for this.
#[derive(Default)]
struct Report {
    last: Mutex<Heard>,
    changed: Condvar,
}

#[derive(Clone, Copy, Default, PartialEq, Debug)]
struct Heard {
    persisted: u64,
    failed: bool,
}

impl Report {
    fn tell(&self, change: impl FnOnce(&mut Heard)) {
        change(&mut self.last.lock().expect("no thread panics"));
        self.changed.notify_one();
    }

    fn wait_for(&self, write: u64) -> Heard {
        let mut last = self.last.lock().expect("no thread panics");
        while last.persisted < write && !last.failed {
            last = self.changed.wait(last).expect("no thread panics");
        }
        *last
    }
}

/// A disk that writes all waiting jobs as one group.
struct Model {
    platter: Platter,
    /// Each write appends one entry.
    places: Arc<RecordPlaces<()>>,
    report: Arc<Report>,
    noted: u64,
    written: u64,
    /// The write whose sync fails.
    fails_at: u64,
    /// The number of maintenance steps that are left.
    litter: u64,
}

struct Failed;

impl GroupWriter for Model {
    type Job = u64;
    type Group = u64;
    type Failure = Failed;

    fn note(&mut self, job: u64) -> Result<(), Failed> {
        assert_eq!(job, self.noted + 1, "the writes arrive in order");
        self.noted = job;
        Ok(())
    }

    fn group(&mut self) -> Option<u64> {
        (self.written < self.noted).then_some(self.noted)
    }

    fn write(&mut self, group: &u64) -> Result<(), Failed> {
        let group = *group;
        if (self.written + 1..=group).contains(&self.fails_at) {
            return Err(Failed);
        }
        self.platter.store(group, Ordering::Relaxed);
        self.written = group;
        Ok(())
    }

    fn show(&mut self, group: &u64) {
        let (first, last) = (Index(1), Index(*group));
        let places = vec![RecordPlace { segment: 1, offset: 0 }; *group as usize];
        self.places.change(&LogChange { base: Index(0), last, first, places });
    }

    fn report(&mut self, group: &u64) {
        self.report.tell(|heard| heard.persisted = *group);
    }

    fn tidy(&mut self) -> Result<bool, Failed> {
        let some = self.litter > 0;
        self.litter = self.litter.saturating_sub(1);
        Ok(some)
    }
}

/// Starts a writer thread with a new disk.
fn start<C: Promises + Send + 'static>(
    fails_at: u64,
) -> (Sender<u64, C>, Platter, Arc<Report>, thread::JoinHandle<()>) {
    start_with(fails_at, Arc::new(places()))
}

fn places() -> RecordPlaces<()> {
    RecordPlaces::new(Index(1), VecDeque::new(), BTreeMap::from([(1, Arc::new(()))]))
}

fn start_with<C: Promises + Send + 'static>(
    fails_at: u64,
    places: Arc<RecordPlaces<()>>,
) -> (Sender<u64, C>, Platter, Arc<Report>, thread::JoinHandle<()>) {
    let (jobs, queue) = queue::<u64, C>();
    let (platter, report) = (Platter::default(), Arc::new(Report::default()));
    let (disk, told) = (Arc::clone(&platter), Arc::clone(&report));
    let writer = thread::spawn(move || {
        let report = Arc::clone(&told);
        let (noted, written, litter) = (0, 0, 2);
        let platter = disk;
        let mut disk = Model { platter, places, report, noted, written, fails_at, litter };
        if run(&queue, &mut disk).is_err() {
            told.tell(|heard| heard.failed = true);
        }
    });
    (jobs, platter, report, writer)
}

/// The owner issues two writes and waits for each. Every reported write must be on the disk.
fn what_is_reported<C: Promises + Send + 'static>() {
    let (jobs, platter, report, writer) = start::<C>(u64::MAX);
    jobs.send(1).expect("the writer exists");
    jobs.send(2).expect("the writer exists");
    for write in 1..=2 {
        let Heard { persisted, .. } = report.wait_for(write);
        let durable = platter.load(Ordering::Relaxed);
        assert!(durable >= persisted, "{persisted} was reported, but only {durable} is durable");
    }
    jobs.close();
    writer.join().expect("the writer does not panic");
}

#[test]
fn a_reported_write_is_durable() {
    holds("group commit", None, 10_000, what_is_reported::<KeepsPromises>);
}

struct ReportsFirst;

impl Promises for ReportsFirst {
    const REPORTS_WHAT_IS_DURABLE: bool = false;
}

#[test]
fn reporting_a_write_before_its_sync_is_caught() {
    finds("report before sync", "was reported, but", None, what_is_reported::<ReportsFirst>);
}

#[test]
fn a_writer_that_sleeps_for_ever_is_caught() {
    finds("no call", "deadlock", None, what_is_reported::<NeverCalls>);
    finds("a wait without a look", "deadlock", None, what_is_reported::<WaitsBlindly>);
}

/// The owner forgets an entry once its write is reported. A reader must find it then.
fn what_is_reported_can_be_found<C: Promises + Send + 'static>() {
    let places = Arc::new(places());
    let (jobs, _, report, writer) = start_with::<C>(u64::MAX, Arc::clone(&places));
    jobs.send(1).expect("the writer exists");
    jobs.send(2).expect("the writer exists");
    for write in 1..=2 {
        report.wait_for(write);
        assert!(places.find(Index(write)).is_some(), "entry {write} is nowhere");
    }
    jobs.close();
    writer.join().expect("the writer does not panic");
}

#[test]
fn an_entry_can_be_read_once_its_write_is_reported() {
    holds("places", None, 5_000, what_is_reported_can_be_found::<KeepsPromises>);
}

struct ShowsLate;

impl Promises for ShowsLate {
    const SHOWS_BEFORE_REPORTING: bool = false;
}

#[test]
fn reporting_a_write_before_it_can_be_read_is_caught() {
    finds(
        "places after the report",
        "is nowhere",
        None,
        what_is_reported_can_be_found::<ShowsLate>,
    );
}

/// The owner closes the queue at once. Both writes must be durable when the writer thread ends.
fn shutdown<C: Promises + Send + 'static>() {
    let (jobs, platter, report, writer) = start::<C>(u64::MAX);
    jobs.send(1).expect("the writer exists");
    jobs.send(2).expect("the writer exists");
    jobs.close();
    writer.join().expect("the writer does not panic");
    let durable = platter.load(Ordering::Relaxed);
    assert_eq!(durable, 2, "the writer ended before the last write");
    assert_eq!(report.wait_for(2), Heard { persisted: 2, failed: false });
}

#[test]
fn a_shutdown_loses_no_queued_write() {
    holds("shutdown", None, 300, shutdown::<KeepsPromises>);
}

#[test]
fn a_shutdown_that_loses_a_write_or_hangs_is_caught() {
    finds("end before empty", "before the last write", None, shutdown::<EndsAtOnce>);
    finds("no call at the end", "deadlock", None, shutdown::<GoesSilently>);
}

#[test]
fn after_a_failed_sync_the_writer_reports_the_failure_and_no_more_writes() {
    holds("failed sync", None, 1_000, || {
        let (jobs, platter, report, writer) = start::<KeepsPromises>(2);
        jobs.send(1).expect("the writer exists");
        jobs.send(2).expect("the writer exists");
        let heard = report.wait_for(2);
        // The writer thread has failed or is about to, so this write never reaches the disk.
        let _ = jobs.send(3);
        drop(jobs);
        writer.join().expect("the writer does not panic");
        let durable = platter.load(Ordering::Relaxed);
        assert!(heard.failed && heard.persisted <= durable && durable < 2, "{heard:?}, {durable}");
        assert_eq!(report.wait_for(3), heard, "the writer reports nothing after the failure");
    });
}

/// The writer overwrites a file that it gets back, so no reader may still have that file.
#[test]
fn a_segment_is_reused_exactly_if_no_reader_has_it() {
    holds("reuse", None, 2, || {
        let segments = BTreeMap::from([(1, Arc::new(())), (2, Arc::new(()))]);
        let entries = VecDeque::from([RecordPlace { segment: 1, offset: 0 }]);
        let places = Arc::new(RecordPlaces::new(Index(1), entries, segments));
        let shared = Arc::clone(&places);
        let reader = thread::spawn(move || shared.find(Index(1)));
        places.change(&LogChange { base: Index(1), last: Index(1), ..LogChange::default() });
        let (_, reused) = places.drop_obsolete().expect("the first segment is obsolete");
        let read = reader.join().expect("the reader does not panic");
        assert_ne!(reused.is_some(), read.is_some());
    });
}
