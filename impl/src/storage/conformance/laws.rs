//! The laws of a storage, and the test run that checks each of them.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use tokio::time::timeout;

use crate::runtime::random::SplitMix;
use crate::storage::conformance::run::{LawResult, PATIENCE, ScriptRun};
use crate::storage::conformance::script::{self, ScriptAction};
use crate::storage::conformance::{CrashingDisk, StorageViolation};
use crate::storage::{Storage, Stretch, WriteProgress};

/// A rule that every [`Storage`] must follow.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Law {
    /// A write that was reported durable survives every crash (rules P1, P2).
    ReportedSurvives,
    /// A crash leaves a prefix of the writes, each one complete.
    PrefixSurvives,
    /// Reports never go back, never cover a write that was not submitted, and finally cover every
    /// write.
    ReportsAreCumulative,
    /// A record can be read by its id as soon as it is submitted, from memory until it is durable.
    /// An id that is not in the log is never found.
    ReadsGoByName,
    /// A fetch returns exactly the requested entries or snapshot. Entries written meanwhile may be
    /// missing, but no content ever appears under another entry's id.
    FetchesGoByName,
    /// A fetch returns at least one record, and never more records or bytes than requested.
    FetchesAreBounded,
    /// A fetch ends even while no write becomes durable. A cancelled fetch blocks nothing.
    FetchesEnd,
    /// After every crash, the disk has the snapshot that the log begins with (rule S5).
    StateFitsLog,
    /// Closing the storage finishes every submitted write.
    CloseFinishes,
    /// After the disk is opened again, the earlier opening writes nothing.
    EarlierOpeningIsSilent,
    /// After a failure, nothing more is reported durable, and everything reported before survives
    /// (rule P6).
    FailureIsFinal,
}

impl Law {
    /// All laws.
    pub const ALL: [Law; 11] = [
        Law::ReportedSurvives,
        Law::PrefixSurvives,
        Law::ReportsAreCumulative,
        Law::ReadsGoByName,
        Law::FetchesGoByName,
        Law::FetchesAreBounded,
        Law::FetchesEnd,
        Law::StateFitsLog,
        Law::CloseFinishes,
        Law::EarlierOpeningIsSilent,
        Law::FailureIsFinal,
    ];

    /// Checks this law on a new, empty disk.
    ///
    /// # Errors
    /// How the storage broke the law.
    pub async fn check<D: CrashingDisk>(self, disk: &mut D) -> Result<(), StorageViolation> {
        let checked = match self {
            Law::ReportedSurvives => reported_survives(disk).await,
            Law::PrefixSurvives => prefix_survives(disk).await,
            Law::ReportsAreCumulative => reports_are_cumulative(disk).await,
            Law::ReadsGoByName => reads_go_by_name(disk).await,
            Law::FetchesGoByName => fetches_go_by_name(disk).await,
            Law::FetchesAreBounded => fetches_are_bounded(disk).await,
            Law::FetchesEnd => fetches_end(disk).await,
            Law::StateFitsLog => state_fits_log(disk).await,
            Law::CloseFinishes => close_finishes(disk).await,
            Law::EarlierOpeningIsSilent => earlier_opening_is_silent(disk).await,
            Law::FailureIsFinal => failure_is_final(disk).await,
        };
        checked.map_err(|what| StorageViolation { law: self, what })
    }
}

async fn reported_survives<D: CrashingDisk>(disk: &mut D) -> LawResult {
    let mut run = ScriptRun::start(disk, 1).await?;
    let mut random = SplitMix::seeded(1);
    for round in 0..4 {
        run.perform(&ScriptAction::Append(vec![9, 300, 0]));
        run.all_reported().await?;
        // Writes submitted while the disk is held must not be reported.
        disk.hold();
        for _ in 0..=round {
            run.perform(&script::random(&mut random));
        }
        let reported = run.late_report().await;
        run = run.crash(disk, reported).await?;
    }
    Ok(())
}

async fn prefix_survives<D: CrashingDisk>(disk: &mut D) -> LawResult {
    let mut run = ScriptRun::start(disk, 2).await?;
    for action in script::one_of_each() {
        run.perform(&ScriptAction::Append(vec![40, 3, 700]));
        run.perform(&action);
        let reported = run.all_reported().await?;
        run = run.crash(disk, reported).await?;
    }
    for seed in 0..CRASHES {
        let mut random = SplitMix::seeded(seed);
        for _ in 0..random.next() % 12 {
            run.perform(&script::random(&mut random));
            match random.next() % 8 {
                0 => {
                    disk.release();
                    run.all_reported().await?;
                }
                1 => drop(disk.hold()),
                2 => disk.release(),
                _ => tokio::task::yield_now().await,
            }
            if random.next().is_multiple_of(3) {
                disk.release();
            }
        }
        let reported = run.progress.borrow().persisted;
        run = run.crash(disk, reported).await?;
    }
    Ok(())
}

/// How many crashes each randomised law simulates.
const CRASHES: u64 = 12;

async fn reports_are_cumulative<D: CrashingDisk>(disk: &mut D) -> LawResult {
    let mut run = ScriptRun::start(disk, 3).await?;
    let mut random = SplitMix::seeded(3);
    let mut before = WriteProgress::default();
    for _ in 0..60 {
        run.perform(&script::random(&mut random));
        tokio::task::yield_now().await;
        let now = run.progress.borrow().clone();
        if now.persisted < before.persisted
            || now.kept < before.kept
            || now.abandoned < before.abandoned
        {
            return Err(format!("after {before:?} it reports {now:?}"));
        }
        if now.persisted > run.script.last() {
            return Err(format!(
                "it reports {}, but {} was the last write",
                now.persisted,
                run.script.last()
            ));
        }
        before = now;
    }
    run.perform(&ScriptAction::Append(vec![1]));
    run.perform(&ScriptAction::Keep(0));
    let latest = run.script.contents().durable.log.last().index;
    run.all_reported().await?;
    let kept =
        run.progress.wait_for(|progress| progress.kept >= latest || progress.failed.is_some());
    match timeout(PATIENCE, kept).await {
        Ok(Ok(progress)) if progress.failed.is_none() => Ok(()),
        _ => Err(format!("it did not report that the snapshot up to entry {latest} is durable")),
    }
}

async fn reads_go_by_name<D: CrashingDisk>(disk: &mut D) -> LawResult {
    for held in [true, false] {
        let mut run = ScriptRun::start(disk, 4).await?;
        let mut random = SplitMix::seeded(4);
        // While the disk is held nothing is durable, so every record must be in memory.
        let at_once = held && disk.hold();
        run.perform(&ScriptAction::Append(vec![5, 6, 7, 8]));
        run.perform(&ScriptAction::Overwrite(2, vec![50]));
        for _ in 0..40 {
            let before = run.script.contents().clone();
            run.shows(&before, at_once).await?;
            run.perform(&script::random(&mut random));
            run.shows(run.script.contents(), at_once).await?;
            run.shows_no_other_than(&before)?;
        }
        disk.release();
        let reported = run.all_reported().await?;
        run.shows(run.script.contents(), false).await?;
        run = run.crash(disk, reported).await?;
        run.shows(run.script.contents(), false).await?;
        run.storage.close().await;
    }
    Ok(())
}

async fn fetches_go_by_name<D: CrashingDisk>(disk: &mut D) -> LawResult {
    let mut run = ScriptRun::start(disk, 9).await?;
    run.perform(&ScriptAction::Append(vec![40, 300, 0, 700, 5, 60]));
    run.all_reported().await?;
    // Replaces some of the entries by entries of another term.
    run.perform(&ScriptAction::Overwrite(3, vec![9, 90, 0, 400, 30]));
    run.perform(&ScriptAction::Keep(3));
    run.perform(&ScriptAction::Configure(2));
    run.perform(&ScriptAction::Compact);
    run.perform(&ScriptAction::Keep(0));
    run.all_reported().await?;
    let mut random = SplitMix::seeded(9);
    for _ in 0..CRASHES {
        run.fetches_everything().await?;
        // Changes the log while every entry is being fetched.
        let before = run.script.contents().clone();
        let fetches = run.begin_fetches();
        run.perform(&script::random(&mut random));
        run.fetches_no_other_than(&before, fetches).await?;
        run.perform(&ScriptAction::Append(vec![50; 2]));
        let reported = run.all_reported().await?;
        run.fetches_everything().await?;
        run = run.crash(disk, reported).await?;
    }
    Ok(())
}

async fn fetches_are_bounded<D: CrashingDisk>(disk: &mut D) -> LawResult {
    let mut run = ScriptRun::start(disk, 10).await?;
    run.perform(&ScriptAction::Append(vec![40, 300, 0, 0, 700, 5, 60, 500]));
    let reported = run.all_reported().await?;
    let run = run.crash(disk, reported).await?;
    for first in run.script.contents().durable.log.ids() {
        for (entries, bytes) in [(1, 1 << 20), (3, 1 << 20), (100, 1), (100, 340), (2, 50)] {
            let stretch = Stretch { first, entries, bytes };
            let records = run.fetch(stretch).await?;
            let length: usize = records.iter().map(|record| record.len()).sum();
            let (few, short) = (records.len() <= entries, records.len() == 1 || length <= bytes);
            if records.is_empty() || !few || !short {
                let count = records.len();
                return Err(format!("{stretch:?} gives {count} records of {length} bytes"));
            }
        }
    }
    Ok(())
}

async fn fetches_end<D: CrashingDisk>(disk: &mut D) -> LawResult {
    let mut run = ScriptRun::start(disk, 11).await?;
    run.perform(&ScriptAction::Append(vec![10, 20, 30]));
    run.all_reported().await?;
    disk.hold();
    run.perform(&ScriptAction::Append(vec![40]));
    let first = run.script.contents().durable.log.ids().next();
    let Some(first) = first else { return Err("its log is empty".to_owned()) };
    let stretch = Stretch { first, entries: 2, bytes: 100 };
    run.fetch(stretch).await?;
    disk.release();
    run.all_reported().await?;
    for _ in 0..4 {
        // Polls the fetch once, then drops it.
        let mut fetch = pin!(run.storage.fetch(stretch));
        poll_fn(|context| Poll::Ready(fetch.as_mut().poll(context).is_ready())).await;
    }
    let ScriptRun { storage, script, .. } = run;
    if timeout(PATIENCE, storage.close()).await.is_err() {
        return Err("it does not close after cancelled fetches".to_owned());
    }
    ScriptRun::reopen(disk, &script, script.last()).await.map(drop)
}

async fn state_fits_log<D: CrashingDisk>(disk: &mut D) -> LawResult {
    let mut run = ScriptRun::start(disk, 5).await?;
    for round in 0..CRASHES {
        run.perform(&ScriptAction::Append(vec![30; 5]));
        if round % 3 == 0 {
            run.all_reported().await?;
        }
        match round % 4 {
            0 => disk.hold(),
            _ => false,
        };
        // Three kinds of snapshots: one that the log never begins with, one that it does, and the
        // leader's.
        run.perform(&ScriptAction::Keep(1));
        run.perform(&ScriptAction::Append(vec![1]));
        run.perform(&ScriptAction::Keep(1));
        if round % 2 == 0 {
            run.perform(&ScriptAction::Compact);
        } else {
            run.perform(&ScriptAction::Install(3));
            run.perform(&ScriptAction::Append(vec![2]));
        }
        let reported = match round % 4 {
            0 | 1 => run.late_report().await,
            2 => run.all_reported().await?,
            _ => run.progress.borrow().persisted,
        };
        run = run.crash(disk, reported).await?;
    }
    Ok(())
}

async fn close_finishes<D: CrashingDisk>(disk: &mut D) -> LawResult {
    let mut run = ScriptRun::start(disk, 6).await?;
    let mut random = SplitMix::seeded(6);
    for _ in 0..4 {
        for _ in 0..10 {
            run.perform(&script::random(&mut random));
        }
        let ScriptRun { storage, script, .. } = run;
        storage.close().await;
        run = ScriptRun::reopen(disk, &script, script.last()).await?;
    }
    Ok(())
}

async fn earlier_opening_is_silent<D: CrashingDisk>(disk: &mut D) -> LawResult {
    let mut run = ScriptRun::start(disk, 7).await?;
    run.perform(&ScriptAction::Append(vec![1, 2]));
    let reported = run.all_reported().await?;
    disk.hold();
    run.perform(&ScriptAction::Overwrite(1, vec![3, 4, 5]));
    run.perform(&ScriptAction::Vote);
    // Opens the disk at once, without waiting for the writes of the earlier opening.
    run = run.crash(disk, reported).await?;
    run.late_report().await;
    run.perform(&ScriptAction::Append(vec![6]));
    let reported = run.all_reported().await?;
    run = run.crash(disk, reported).await?;
    run.shows(run.script.contents(), false).await
}

async fn failure_is_final<D: CrashingDisk>(disk: &mut D) -> LawResult {
    let mut run = ScriptRun::start(disk, 8).await?;
    run.perform(&ScriptAction::Append(vec![1, 2]));
    let reported = run.all_reported().await?;
    if !disk.fail() {
        return Ok(());
    }
    run.perform(&ScriptAction::Append(vec![3]));
    let failed = run.progress.wait_for(|progress| progress.failed.is_some());
    let failed =
        timeout(PATIENCE, failed).await.map(|failed| failed.map(|progress| progress.clone()));
    let Ok(Ok(at_failure)) = failed else {
        return Err("a write failed, but the storage reported no failure".to_owned());
    };
    if at_failure.persisted > reported {
        return Err(format!("write {} failed, but is reported as durable", at_failure.persisted));
    }
    run.perform(&ScriptAction::Vote);
    run.late_report().await;
    let later = run.progress.borrow().clone();
    if later != at_failure {
        return Err(format!("after the failure {at_failure:?}, it still reports {later:?}"));
    }
    run.crash(disk, later.persisted).await.map(drop)
}
