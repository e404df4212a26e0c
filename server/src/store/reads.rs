//! Executes the operations that change nothing.

use super::data::Data;
use super::execution::{BatchRun, StoreResult, VISIT, signed};
use super::keys::Keys;
use super::operation::{ScanPage, StoreOperation, Text, TimeUnit};
use super::record::{KeyRecord, PLACES};
use super::strings;

impl Data {
    /// Replies to an operation that changes nothing, and ignores any other.
    pub(crate) fn read(&self, operation: &StoreOperation<'_>, run: &mut BatchRun<'_>) {
        self.try_read(operation, run).unwrap_or_else(|error| run.replies.error(error));
    }

    pub(super) fn try_read(
        &self,
        operation: &StoreOperation<'_>,
        run: &mut BatchRun<'_>,
    ) -> StoreResult {
        let (keys, now) = (self.keys(run.database), run.now);
        let of_end = |key: Text<'_>, shown: &dyn Fn(u64) -> u64| match keys.get(key) {
            None => -2,
            Some(record) => record.end().map_or(-1, |end| signed(shown(end))),
        };
        match operation {
            StoreOperation::Get(key) => run.reply_value(keys.string(key)?.map(KeyRecord::value)),
            StoreOperation::GetAll(names) => {
                let value = |key: &Text<'_>| keys.string(key).ok()?.map(KeyRecord::value);
                run.reply_list(&names.iter().map(value).collect::<Vec<_>>())?;
            }
            StoreOperation::Exists(names) => {
                run.reply_count(names.iter().filter(|key| keys.get(key).is_some()).count());
            }
            StoreOperation::TimeToLive { key, now, unit } => {
                let now = self.cluster_time(*now);
                let left = |end: u64| end.saturating_sub(now).div_ceil(unit.millis());
                run.replies.integer(of_end(key, &left));
            }
            StoreOperation::Remaining { key, unit } => {
                run.replies.integer(of_end(key, &|end| unit.round(end.saturating_sub(now))));
            }
            StoreOperation::EndOf { key, unit } => {
                run.replies.integer(of_end(key, &|end| unit.round(self.wall_time(end))));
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
                run.reply_value(Some(strings::range(keys.text(key)?, *start, *end)));
            }
            StoreOperation::Common { first, second, reply } => {
                keys.compare([first, second], *reply, run)?;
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
                let name = keys.name_from(seed % PLACES, run)?;
                let name = if name.is_some() { name } else { keys.name_from(0, run)? };
                run.reply_value(name);
            }
            StoreOperation::Time => {
                let wall = self.wall_time(now);
                let parts = [wall / 1_000, wall % 1_000 * 1_000].map(|it| it.to_string());
                run.reply_list(&parts.each_ref().map(|it| Some(it.as_bytes())))?;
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
    /// The names of one page, and the next cursor.
    fn scan(
        &self,
        page: &ScanPage<'_>,
        kind: Option<&str>,
        run: &mut BatchRun<'_>,
    ) -> StoreResult<(Vec<Option<&[u8]>>, u64)> {
        let (found, cursor) = self.items.page(page.cursor, page.count(run), run.level);
        let is_wanted =
            |it: &&KeyRecord| self.is_visible(it) && kind.is_none_or(|kind| kind == it.kind());
        let found = page.matching(found, run)?.into_iter().filter(is_wanted);
        Ok((found.map(|record| Some(record.key())).collect(), cursor))
    }

    /// The first name from this place on.
    fn name_from(&self, mut cursor: u64, run: &mut BatchRun<'_>) -> StoreResult<Option<&[u8]>> {
        loop {
            let (names, next) =
                self.scan(&ScanPage { cursor, count: 8, pattern: None }, None, run)?;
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
        let (mut matching, pattern) = (Vec::new(), self.pattern.map(|it| &it[..]));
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
