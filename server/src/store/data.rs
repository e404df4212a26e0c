//! The replicated state, and the operations that only read it.

use std::sync::Arc;

use super::Nodes;
use super::entry::ClusterMillis;
use super::keys::Keys;
use super::operation::{StoreOperation, Text, TimeUnit, UnixMillis};
use super::record::KeyRecord;
use crate::resp::{REPLY_TOO_LONG, RespReplies};

/// The state of the store. A clone costs nothing and does not change any more.
#[derive(Clone, Default)]
pub(crate) struct Data {
    pub(super) keys: Keys,
    /// The leader's time of day at the time of the keys.
    pub(super) wall: UnixMillis,
    /// Where the nodes can be reached.
    pub(super) nodes: Arc<Nodes>,
    pub(super) restore: Option<StagedRestore>,
}

/// The keys of a restore that is not complete. No client sees them.
#[derive(Clone)]
pub(super) struct StagedRestore {
    pub(super) id: u64,
    /// When the last keys came.
    pub(super) used: ClusterMillis,
    pub(super) keys: Keys,
}

/// Says whether the replies may grow to so many bytes.
pub(crate) type ReplyRoom<'a> = &'a mut dyn FnMut(usize) -> bool;

/// The most bytes that a value takes in a reply, beside its own.
const FRAMING: usize = 16;

impl Data {
    /// The time of the latest entry that had one, or 0.
    pub(crate) fn time(&self) -> ClusterMillis {
        self.keys.time()
    }

    pub(crate) fn len(&self) -> usize {
        self.keys.len()
    }

    /// The number of keys that have an end.
    pub(crate) fn ending(&self) -> usize {
        self.keys.ending()
    }

    /// The memory that counts against `--max-memory`, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.keys.bytes() + self.restore.as_ref().map_or(0, |restore| restore.keys.bytes())
    }

    /// All keys that have not ended, in order, with their values and their ends as times of day.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&[u8], &[u8], Option<UnixMillis>)> {
        let live = self.keys.iter().filter(|record| !self.keys.has_ended(record));
        let wall = |end| shifted(end, self.time(), self.wall);
        live.map(move |record| (record.key(), record.value(), record.end().map(wall)))
    }

    /// A time of day on the cluster's clock.
    pub(super) fn cluster_time(&self, wall: UnixMillis) -> ClusterMillis {
        shifted(wall, self.wall, self.time())
    }

    /// Whether one of the operations looks at a key that exists here, but ends before `horizon`.
    pub(crate) fn may_have_ended(
        &self,
        reads: &[StoreOperation<'_>],
        horizon: ClusterMillis,
    ) -> bool {
        let is_near = |end: Option<ClusterMillis>| end.is_some_and(|end| end < horizon);
        let ends = |key: &Text<'_>| is_near(self.keys.get(key).and_then(KeyRecord::end));
        is_near(self.keys.first_end())
            && reads.iter().any(|operation| match operation {
                StoreOperation::Get(key) | StoreOperation::Remaining { key, .. } => ends(key),
                StoreOperation::GetAll(keys) | StoreOperation::Exists(keys) => {
                    keys.iter().any(ends)
                }
                _ => is_near(self.keys.coming_ends().next()),
            })
    }

    /// About how many bytes the reply has at most, if values of up to `written` bytes may be set first.
    pub(crate) fn reply_bytes(&self, operation: &StoreOperation<'_>, written: usize) -> usize {
        let length = |key: &Text<'_>| match self.keys.longest() {
            // Saves the look-up.
            longest @ ..1024 => longest,
            _ => self.keys.get(key).map_or(0, |record| record.value().len()),
        };
        operation.replied_keys().iter().map(|key| length(key).max(written) + FRAMING).sum()
    }

    /// Replies to an operation that changes nothing, and ignores any other. A time to live counts from
    /// `now`.
    pub(crate) fn read(
        &self,
        operation: &StoreOperation<'_>,
        now: ClusterMillis,
        replies: &mut RespReplies,
        room: ReplyRoom<'_>,
    ) {
        let left = |key: Text<'_>, now, round: &dyn Fn(u64) -> u64| match self.keys.get(key) {
            None => -2,
            Some(record) => record.end().map_or(-1, |end| signed(round(end.saturating_sub(now)))),
        };
        match operation {
            StoreOperation::Get(key) => reply_value(self.keys.get(key), replies, room),
            StoreOperation::GetAll(keys) => {
                let found = keys.iter().map(|key| self.keys.get(key).map(KeyRecord::value));
                let values: Vec<Option<&[u8]>> = found.collect();
                let length: usize =
                    values.iter().map(|it| it.map_or(0, <[u8]>::len) + FRAMING).sum();
                if !room(replies.bytes.len() + length) {
                    return replies.error(REPLY_TOO_LONG);
                }
                replies.bytes.reserve(length + FRAMING);
                replies.array(keys.len());
                for value in values {
                    match value {
                        Some(value) => replies.bulk(value),
                        None => replies.null(),
                    }
                }
            }
            StoreOperation::Exists(keys) => {
                let count = keys.iter().filter(|key| self.keys.get(key).is_some()).count();
                replies.integer(signed(count as u64));
            }
            StoreOperation::TimeToLive { key, now, unit } => {
                let now = self.cluster_time(*now);
                replies.integer(left(key, now, &|left| left.div_ceil(unit.millis())));
            }
            StoreOperation::Remaining { key, unit } => {
                let round = |left: u64| left.saturating_add(unit.millis() / 2) / unit.millis();
                replies.integer(left(key, now.max(self.time()), &round));
            }
            StoreOperation::Size => replies.integer(signed(self.len() as u64)),
            _ => {}
        }
    }
}

impl TimeUnit {
    pub(crate) fn millis(self) -> u64 {
        match self {
            TimeUnit::Seconds => 1_000,
            TimeUnit::Milliseconds => 1,
        }
    }
}

pub(super) fn reply_value(
    record: Option<&KeyRecord>,
    replies: &mut RespReplies,
    room: ReplyRoom<'_>,
) {
    match record.map(KeyRecord::value) {
        Some(value) if room(replies.bytes.len() + value.len() + FRAMING) => replies.bulk(value),
        Some(_) => replies.error(REPLY_TOO_LONG),
        None => replies.null(),
    }
}

/// A moment of one clock on another one, which showed `to` when the first one showed `from`.
fn shifted(moment: u64, from: u64, to: u64) -> u64 {
    let moment = i128::from(moment) - i128::from(from) + i128::from(to);
    u64::try_from(moment.max(0)).unwrap_or(u64::MAX).min(u64::MAX - 1)
}

pub(super) fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
