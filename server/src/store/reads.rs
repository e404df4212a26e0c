//! Executes the operations that change nothing.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::data::Data;
use super::entry::ClusterMillis;
use super::execution::{BatchRun, StoreResult, VISIT, signed};
use super::keys::Keys;
use super::operation::{ScanPage, StoreOperation, Text, TimeUnit};
use super::record::{KeyRecord, PLACES};
use super::strings;

/// After so many draws that meet a key which has ended, `RANDOMKEY` lists the other keys.
const MOST_DRAWS: u64 = 64;

impl Data {
    /// Replies to an operation that changes nothing, and ignores any other.
    pub(crate) fn read(&self, operation: &StoreOperation<'_>, run: &mut BatchRun<'_>) {
        if let Err(error) = self.try_read(operation, run) {
            run.replies.error(error);
        }
    }

    pub(super) fn try_read(
        &self,
        operation: &StoreOperation<'_>,
        run: &mut BatchRun<'_>,
    ) -> StoreResult {
        let keys = self.keys(run.database);
        match operation {
            StoreOperation::Get(key) => {
                run.reply_string(keys.string(key)?.map(KeyRecord::value))?
            }
            StoreOperation::GetAll(names) => {
                let value = |key: &Text<'_>| keys.string(key).ok()?.map(KeyRecord::value);
                run.reply_strings(&names.iter().map(value).collect::<Vec<_>>())?;
            }
            StoreOperation::Exists(names) => {
                run.reply_count(names.iter().filter(|key| keys.get(key).is_some()).count());
            }
            StoreOperation::TimeToLive { key, now, unit } => {
                let now = self.cluster_time(*now);
                keys.reply_end(key, |end| end.saturating_sub(now).div_ceil(unit.millis()), run);
            }
            StoreOperation::Remaining { key, unit } => {
                let now = run.now;
                keys.reply_end(key, |end| unit.round(end.saturating_sub(now)), run);
            }
            StoreOperation::EndOf { key, unit } => {
                keys.reply_end(key, |end| unit.round(self.wall_time(end)), run);
            }
            StoreOperation::Size => run.reply_count(keys.len()),
            StoreOperation::Select(database) => {
                run.database = *database;
                run.replies.ok();
            }
            StoreOperation::Unchanged(_) => run.replies.integer(self.permits(operation).into()),
            StoreOperation::Kind(key) => {
                run.replies.simple(keys.get(key).map_or("none", KeyRecord::kind));
            }
            StoreOperation::Length(key) => run.reply_count(keys.text(key)?.len()),
            StoreOperation::Range { key, start, end } => {
                run.reply_string(Some(strings::range(keys.text(key)?, *start, *end)))?;
            }
            StoreOperation::Common { first, second, reply } => {
                keys.compare(first, second, *reply, run)?;
            }
            StoreOperation::Names(pattern) => {
                let all = ScanPage { cursor: 0, count: u64::MAX, pattern: Some(pattern) };
                let (names, _) = keys.scan(&all, None, run)?;
                run.reply_list(&names)?;
            }
            StoreOperation::Scan { page, kind } => {
                let (names, cursor) = keys.scan(page, *kind, run)?;
                run.reply_page(cursor, &names)?;
            }
            StoreOperation::RandomName(seed) => {
                let name = keys.random_name(*seed, run)?;
                run.reply_value(name)?;
            }
            StoreOperation::Time => {
                let wall = self.wall_time(run.now);
                let seconds = (wall / 1_000).to_string();
                let micros = (wall % 1_000 * 1_000).to_string();
                run.reply_list(&[Some(seconds.as_bytes()), Some(micros.as_bytes())])?;
            }
            StoreOperation::ReadHash { key, read } => keys.read_hash(key, read, run)?,
            StoreOperation::HasScripts(digests) => {
                run.spend(16 * VISIT * digests.len() as u64)?;
                run.replies.array(digests.len());
                for digest in digests {
                    run.replies.integer(self.scripts.get(digest).is_some().into());
                }
            }
            // `writes.rs` passes on what it does not execute. No `_` here, so a new operation needs a place.
            StoreOperation::Set { .. }
            | StoreOperation::SetAll(_)
            | StoreOperation::SetAllIfAbsent(_)
            | StoreOperation::Delete(_)
            | StoreOperation::DeleteIfEqual { .. }
            | StoreOperation::Add { .. }
            | StoreOperation::Increment { .. }
            | StoreOperation::Expire { .. }
            | StoreOperation::ExpireAfter { .. }
            | StoreOperation::ExpireAt { .. }
            | StoreOperation::GetAndExpire { .. }
            | StoreOperation::WriteString { .. }
            | StoreOperation::WriteHash { .. }
            | StoreOperation::RemoveExpired(_)
            | StoreOperation::Sweep(_)
            | StoreOperation::SweepOlder { .. }
            | StoreOperation::SetNode { .. }
            | StoreOperation::Restore { .. }
            | StoreOperation::Rename { .. }
            | StoreOperation::Copy { .. }
            | StoreOperation::Flush { .. }
            | StoreOperation::LoadScript(_)
            | StoreOperation::PinScript(_)
            | StoreOperation::FlushScripts
            | StoreOperation::Reserve { .. }
            | StoreOperation::Publish { .. } => {}
        }
        Ok(())
    }

    /// False if the operation is the condition of a transaction, and a watched key has changed.
    pub(crate) fn permits(&self, operation: &StoreOperation<'_>) -> bool {
        let StoreOperation::Unchanged(watched) = operation else { return true };
        !watched.iter().any(|it| self.keys(it.database).has_changed(it.key, it.since, it.existed))
    }

    /// The seed with which a script's `RANDOMKEY` replies a key that is drawn evenly.
    pub(crate) fn seed_for_script(&self, seed: u64, run: &mut BatchRun<'_>) -> u64 {
        // The operation itself then fails for lack of work.
        let drawn = self.keys(run.database).draw(seed, run).unwrap_or_default();
        drawn.map_or(seed, KeyRecord::place)
    }

    /// Begins the reply of a transaction. Returns its commands, or `None` if a watched key has changed.
    pub(crate) fn begin_transaction<'a, 'b>(
        &self,
        operations: &'a [StoreOperation<'b>],
        run: &mut BatchRun<'_>,
    ) -> Option<&'a [StoreOperation<'b>]> {
        let commands = match operations {
            [condition, ..] if !self.permits(condition) => {
                run.replies.null_array();
                return None;
            }
            [StoreOperation::Unchanged(_), commands @ ..] | commands => commands,
        };

        run.replies.array(commands.len());
        Some(commands)
    }
}

impl Keys {
    /// Replies the key's end as `shown` converts it. As in Redis, -2 stands for no key, and -1 for no end.
    fn reply_end(&self, key: &[u8], shown: impl Fn(ClusterMillis) -> u64, run: &mut BatchRun<'_>) {
        let reply = match self.get(key) {
            None => -2,
            Some(record) => record.end().map_or(-1, |end| signed(shown(end))),
        };
        run.replies.integer(reply);
    }

    /// The names of one page, and the next cursor.
    fn scan(
        &self,
        page: &ScanPage<'_>,
        kind: Option<&str>,
        run: &mut BatchRun<'_>,
    ) -> StoreResult<(Vec<Option<&[u8]>>, u64)> {
        let (found, cursor) = self.items.page(page.cursor, page.count(run), run.level);
        let names = page
            .matching(found, run)?
            .into_iter()
            .filter(|record| self.is_visible(record))
            .filter(|record| kind.is_none_or(|kind| kind == record.kind()))
            .map(|record| Some(record.key()));
        Ok((names.collect(), cursor))
    }

    /// The reply of `RANDOMKEY`.
    ///
    /// For a script, the seed is the place of a key that its node has drawn. A second draw would give another key
    /// after any change of the database, and the script would have to run again.
    fn random_name(&self, seed: u64, run: &mut BatchRun<'_>) -> StoreResult<Option<&[u8]>> {
        if run.level >= 4 && self.script_time.is_none() {
            return Ok(self.draw(seed, run)?.map(KeyRecord::key));
        }

        match self.name_from(seed % PLACES, run)? {
            None => self.name_from(0, run),
            name => Ok(name),
        }
    }

    /// Any key that has not ended, each with the same probability.
    fn draw(&self, seed: u64, run: &mut BatchRun<'_>) -> StoreResult<Option<&KeyRecord>> {
        let random = |turn: u64| xxh3_64_with_seed(&turn.to_le_bytes(), seed);
        for turn in 0..MOST_DRAWS {
            run.spend(VISIT)?;
            let drawn = self.items.draw(random(turn));
            if drawn.is_none_or(|record| self.is_visible(record)) {
                return Ok(drawn);
            }
        }

        run.spend(VISIT * self.stored() as u64)?;
        let visible: Vec<_> = self.items.iter().filter(|it| self.is_visible(it)).collect();
        let position = random(MOST_DRAWS).checked_rem(visible.len() as u64);
        Ok(position.map(|position| visible[position as usize]))
    }

    /// The first name from this place on.
    fn name_from(&self, mut cursor: u64, run: &mut BatchRun<'_>) -> StoreResult<Option<&[u8]>> {
        loop {
            let page = ScanPage { cursor, count: 8, pattern: None };
            let (names, next) = self.scan(&page, None, run)?;
            if !names.is_empty() || next == 0 {
                return Ok(names.first().copied().flatten());
            }
            cursor = next;
        }
    }
}

impl ScanPage<'_> {
    /// How many records to visit. One more than the budget allows is enough to fail.
    pub(super) fn count(&self, run: &BatchRun<'_>) -> usize {
        self.count.min(run.work / VISIT + 1) as usize
    }

    pub(super) fn matching<'a>(
        &self,
        records: Vec<&'a KeyRecord>,
        run: &mut BatchRun<'_>,
    ) -> StoreResult<Vec<&'a KeyRecord>> {
        let pattern = self.pattern.map(|it| &it[..]);
        let mut matching = Vec::new();
        for record in records {
            if run.matches(pattern, record.key())? {
                matching.push(record);
            }
        }
        Ok(matching)
    }
}

impl TimeUnit {
    pub(crate) fn millis(self) -> u64 {
        match self {
            TimeUnit::Seconds => 1_000,
            TimeUnit::Milliseconds => 1,
        }
    }

    fn round(self, millis: u64) -> u64 {
        millis.saturating_add(self.millis() / 2) / self.millis()
    }
}
