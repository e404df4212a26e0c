//! Runs a script against a storage and compares what the storage shows with what it should hold.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_spec::{EntryId, Index, Log, Term, WriteId};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::storage::conformance::script::{Contents, Script, ScriptAction};
use crate::storage::conformance::{CrashingDisk, record};
use crate::storage::record::Record;
use crate::storage::{Lookup, Storage, StorageError, Stretch, WriteProgress};

/// How long a write or a fetch may take before it counts as lost.
pub(super) const PATIENCE: Duration = Duration::from_secs(30);

/// How long to wait for a report that should not come.
const GRACE: Duration = Duration::from_millis(30);

/// A short stretch. The caller sets the first entry.
const FEW: Stretch = Stretch { first: EntryId::ZERO, entries: 4, bytes: 900 };

pub(super) type LawResult = Result<(), String>;

/// A running fetch.
pub(super) type Fetch = JoinHandle<Result<Vec<Record>, StorageError>>;

/// A storage, and the script that was applied to it.
pub(super) struct ScriptRun<S> {
    pub(super) storage: S,
    pub(super) script: Script,
    pub(super) progress: watch::Receiver<WriteProgress>,
    seed: u64,
}

impl<S: Storage> ScriptRun<S> {
    /// Opens the disk and builds the script from what it holds.
    pub(super) async fn start(
        disk: &mut impl CrashingDisk<Storage = S>,
        seed: u64,
    ) -> Result<ScriptRun<S>, String> {
        let storage = disk.open();
        let durable = storage.recovered();
        let mut records = BTreeMap::new();
        for id in durable.log.ids() {
            records.extend(found(&storage, id).await?.map(|record| (id.index, record)));
        }
        let state = storage.state(durable.log.base());
        let states = state.map(|state| (state.last.index, state));
        let contents = Contents { durable, records, states: states.into_iter().collect() };
        let script = Script::from(contents, seed);
        Ok(ScriptRun { progress: storage.progress(), storage, script, seed })
    }

    pub(super) fn perform(&mut self, action: &ScriptAction) {
        self.script.perform(action, &mut self.storage);
    }

    /// Waits until every write is reported durable.
    pub(super) async fn all_reported(&mut self) -> Result<WriteId, String> {
        let last = self.script.last();
        let reported = self.progress.wait_for(|it| it.persisted >= last || it.failed.is_some());
        match timeout(PATIENCE, reported).await {
            Ok(Ok(progress)) => match &progress.failed {
                None => Ok(progress.persisted),
                Some(error) => Err(format!("it failed although the disk is fine: {error}")),
            },
            Ok(Err(_)) => Err(format!("its writer ended without a report on write {last}")),
            Err(_) => Err(format!("it never reported write {last}")),
        }
    }

    /// The last write reported durable, after giving a wrong report time to arrive.
    pub(super) async fn late_report(&mut self) -> WriteId {
        while let Ok(Ok(())) = timeout(GRACE, self.progress.changed()).await {}
        self.progress.borrow().persisted
    }

    /// Simulates a power loss, then checks that the disk recovers the state after some write, at or
    /// after the last reported one.
    pub(super) async fn crash(
        self,
        disk: &mut impl CrashingDisk<Storage = S>,
        reported: WriteId,
    ) -> Result<ScriptRun<S>, String> {
        let ScriptRun { storage, script, .. } = self;
        disk.crash(storage);
        disk.release();
        ScriptRun::reopen(disk, &script, reported).await
    }

    pub(super) async fn reopen(
        disk: &mut impl CrashingDisk<Storage = S>,
        script: &Script,
        reported: WriteId,
    ) -> Result<ScriptRun<S>, String> {
        let mut run = ScriptRun::start(disk, 0).await?;
        let found = run.storage.recovered();
        let after = script.possible(reported).find(|(_, contents)| contents.durable == found);
        let Some((_, expected)) = after else {
            let earlier = script.possible(WriteId::NONE).find(|(_, it)| it.durable == found);
            return Err(match earlier {
                Some((id, _)) => format!(
                    "write {reported} was reported, but the recovered state is that after write \
                     {id}"
                ),
                None => format!("the recovered state {found:?} existed after no write"),
            });
        };
        run.shows(expected, false).await?;
        let base = found.log.base();
        let mut states = expected.states.clone();
        states.retain(|_, state| state.last == base);
        if base.index > Index::ZERO && (states.is_empty() || run.script.contents().states != states)
        {
            return Err(format!(
                "the snapshot up to {base:?}, with which the log begins, is missing"
            ));
        }
        run.seed = run.seed.wrapping_add(1);
        run.script = Script::from(Contents { states, ..expected.clone() }, run.seed);
        Ok(run)
    }

    /// Checks that every record is found by its id, and by no id of another term. With `at_once`,
    /// every record must be in memory.
    pub(super) async fn shows(&self, contents: &Contents, at_once: bool) -> LawResult {
        // Skips records that have left the log since `contents` was saved.
        let log = &self.script.contents().durable.log;
        for (_, record) in contents.records.iter().filter(|(_, it)| is_in(log, it.id)) {
            if at_once && self.storage.read(record.id) == Lookup::Away {
                return Err(format!(
                    "{:?} is not durable yet, but `read` did not find it in memory",
                    record.id
                ));
            }
            let found = found(&self.storage, record.id).await?;
            if found.as_ref() != Some(record) {
                return Err(format!("`read` of {:?} found {found:?}", record.id));
            }
            let other = EntryId { term: Term(record.id.term.0 + 1), ..record.id };
            let found = self.storage.read(other);
            if found != Lookup::Gone {
                return Err(format!("`read` of {other:?} found {found:?}"));
            }
        }
        Ok(())
    }

    /// Checks that records which have left the log are not found.
    pub(super) fn shows_no_other_than(&self, before: &Contents) -> LawResult {
        let log = &self.script.contents().durable.log;
        let mut gone = before.records.values().filter(|record| !is_in(log, record.id));
        match gone.find(|record| self.storage.read(record.id) != Lookup::Gone) {
            Some(record) => Err(format!("`read` found {:?}, which is not in the log", record.id)),
            None => Ok(()),
        }
    }

    /// Fetches a stretch; a fetch that fails or does not end breaks the law.
    pub(super) async fn fetch(&self, stretch: Stretch) -> Result<Vec<Record>, String> {
        match timeout(PATIENCE, self.storage.fetch(stretch)).await {
            Ok(fetched) => fetched.map_err(|error| format!("fetching {stretch:?} failed: {error}")),
            Err(_) => Err(format!("fetching {stretch:?} never ended")),
        }
    }

    /// Checks that fetches from every entry return the right records, and that the snapshot at the
    /// start of the log can be read. Everything must be durable.
    pub(super) async fn fetches_everything(&self) -> LawResult {
        let Contents { durable, records, states } = self.script.contents();
        for first in durable.log.ids() {
            let expected = records.range(first.index..).map(|(_, record)| record);
            let fetched = self.fetch(Stretch { first, ..FEW }).await?;
            if fetched.is_empty() || !fetched.iter().eq(expected.take(fetched.len())) {
                let names: Vec<EntryId> = fetched.iter().map(|record| record.id).collect();
                return Err(format!(
                    "fetching from {first:?} returned {names:?}, or other contents"
                ));
            }
        }
        let base = durable.log.base();
        let Some(expected) = states.get(&base.index) else { return Ok(()) };
        let found = self.storage.state(base).map(|state| state.bytes.to_vec().ok());
        match found.flatten() == expected.bytes.to_vec().ok() {
            true => Ok(()),
            false => Err(format!("the bytes of the snapshot up to {base:?} are wrong")),
        }
    }

    /// Starts one fetch from every entry.
    pub(super) fn begin_fetches(&self) -> Vec<(EntryId, Fetch)> {
        let firsts = self.script.contents().durable.log.ids();
        let fetch = |first| tokio::spawn(self.storage.fetch(Stretch { first, ..FEW }));
        firsts.map(|first| (first, fetch(first))).collect()
    }

    /// Checks that these fetches return only records that the log had when they began, or has now.
    /// Entries that are still in the log must be returned.
    pub(super) async fn fetches_no_other_than(
        &self,
        before: &Contents,
        fetches: Vec<(EntryId, Fetch)>,
    ) -> LawResult {
        let now = self.script.contents();
        let is_known = |record: &Record| {
            let named = [before, now].into_iter().filter_map(|it| it.records.get(&record.id.index));
            named.into_iter().any(|known| known == record)
        };
        for (first, fetch) in fetches {
            let fetched = match timeout(PATIENCE, fetch).await {
                Ok(Ok(fetched)) => fetched,
                Ok(Err(error)) => {
                    return Err(format!("a fetch failed although the disk is fine: {error}"));
                }
                Err(_) => return Err(format!("fetching from {first:?} never ended")),
            };
            let records = fetched.as_deref().unwrap_or_default();
            if let Some(record) = records.iter().find(|record| !is_known(record)) {
                return Err(format!(
                    "a fetch returned {:?}, which was never in the log",
                    record.id
                ));
            }
            let comes = records.first().is_some_and(|record| record.id == first);
            if is_in(&now.durable.log, first) && !comes {
                return Err(format!("{first:?} stayed in the log, but was fetched as {fetched:?}"));
            }
        }
        Ok(())
    }
}

pub(super) fn is_in(log: &Log, id: EntryId) -> bool {
    id.index > log.base().index && log.contains(id)
}

/// Reads the record of this entry, from memory or from the disk.
async fn found(storage: &impl Storage, id: EntryId) -> Result<Option<Record>, String> {
    match timeout(PATIENCE, record(storage, id)).await {
        Ok(found) => found.map_err(|error| format!("fetching {id:?} failed: {error}")),
        Err(_) => Err(format!("fetching {id:?} never ended")),
    }
}
