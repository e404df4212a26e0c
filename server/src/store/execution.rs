//! What the operations of one command, transaction or script share: their replies, their database, their
//! time and their limits.

use super::entry::{ClusterMillis, LEVEL};
use super::string_value::StringValue;
use crate::resp::{LONGEST_REPLY, REPLY_TOO_LONG, RespReplies, RespVersion};

/// Says whether the replies may grow to so many bytes.
pub(crate) type ReplyRoom<'a> = &'a mut dyn FnMut(usize) -> bool;

/// The reply of an operation that has changed nothing, and has not begun another reply.
pub(super) type StoreResult<T = ()> = Result<T, &'static str>;

pub(super) const WRONG_TYPE: &str =
    "WRONGTYPE Operation against a key holding the wrong kind of value";
pub(crate) const TOO_MUCH_WORK: &str =
    "ERR the command, transaction or script visits or copies too much data: do less at a time";

/// The budget of work. A copied byte costs 1, and a visited key [`VISIT`]. Every node repeats the work of an
/// entry, also at a restart. The numbers decide replies, so they must be the same in all versions.
pub(crate) const WORK: u64 = 1 << 30;
pub(super) const VISIT: u64 = 64;
/// The most bytes that a value takes in a reply, beside its own.
pub(super) const FRAMING: usize = 16;

pub(crate) struct BatchRun<'a> {
    pub(crate) replies: RespReplies,
    pub(crate) database: u8,
    /// A time to live counts from this moment.
    pub(crate) now: ClusterMillis,
    /// How long ago `now` was. Only a script's calls are executed later, and this is added to their times to live.
    pub(super) delay: u64,
    /// The level of the entry, which decides what some operations do.
    pub(crate) level: u32,
    /// The work that may still be done.
    pub(crate) work: u64,
    /// The bytes of all values in the replies, including those that this node does not build.
    pub(super) value_bytes: usize,
    /// The error of the first limit that an operation has passed. It is the same at every node.
    pub(crate) passed_limit: Option<&'static str>,
    room: ReplyRoom<'a>,
}

impl<'a> BatchRun<'a> {
    pub(crate) fn new(
        protocol: RespVersion,
        database: u8,
        now: ClusterMillis,
        room: ReplyRoom<'a>,
    ) -> BatchRun<'a> {
        BatchRun {
            replies: RespReplies::new(protocol),
            database,
            now,
            delay: 0,
            level: LEVEL,
            work: WORK,
            value_bytes: 0,
            passed_limit: None,
            room,
        }
    }

    /// The end of a key with this time to live.
    pub(super) fn end_after(&self, millis: u64) -> ClusterMillis {
        let delay = if millis > 0 { self.delay } else { 0 };
        self.now.saturating_add(millis).saturating_add(delay)
    }

    pub(super) fn spend(&mut self, work: u64) -> StoreResult {
        if work > self.work {
            self.work = 0;
            return Err(self.exceed(TOO_MUCH_WORK));
        }
        self.work -= work;
        Ok(())
    }

    /// Notes that an operation has passed a limit which Redis does not have, and returns its error.
    pub(super) fn exceed(&mut self, error: &'static str) -> &'static str {
        self.passed_limit.get_or_insert(error);
        error
    }

    /// The reply that replaces all replies of a transaction which has passed a limit. Before level 4, there is none.
    pub(crate) fn abort(&self) -> Option<Vec<u8>> {
        let error = self.passed_limit.filter(|_| self.level >= 4)?;
        Some(RespReplies::of_abort(error))
    }

    /// Asks for room for these values. The answer may differ from node to node, so it must decide no write.
    pub(super) fn make_room(&mut self, values: &[Option<&[u8]>]) -> StoreResult {
        let length = values.iter().map(|it| it.map_or(0, <[u8]>::len) + FRAMING).sum();
        self.count_values(length)?;
        self.reserve(length)
    }

    /// Counts so many bytes against the limit of replies. The answer is the same at every node.
    fn count_values(&mut self, length: usize) -> StoreResult {
        if self.level >= 4 && self.value_bytes + length > LONGEST_REPLY {
            return Err(self.exceed(REPLY_TOO_LONG));
        }
        self.value_bytes += length;
        Ok(())
    }

    fn reserve(&mut self, length: usize) -> StoreResult {
        if !(self.room)(self.replies.bytes.len() + length) {
            return Err(REPLY_TOO_LONG);
        }
        self.replies.bytes.reserve(length + FRAMING);
        Ok(())
    }

    /// Replies a value or null. A write calls this before it changes the value, and gives up after an error.
    ///
    /// That error is the same at every node. If only this node lacks the room, the reply says so instead.
    pub(super) fn reply_string(&mut self, value: Option<StringValue<'_>>) -> StoreResult {
        if let Some(value) = value {
            self.count_values(value.len() + FRAMING)?;
            if let Err(error) = self.reserve(value.len() + FRAMING) {
                self.replies.error(error);
                return Ok(());
            }
        }
        self.put_string(value);
        Ok(())
    }

    pub(super) fn reply_value(&mut self, value: Option<&[u8]>) -> StoreResult {
        self.reply_string(value.map(StringValue::Whole))
    }

    pub(super) fn reply_strings(&mut self, values: &[Option<StringValue<'_>>]) -> StoreResult {
        let length = values.iter().map(|it| it.map_or(0, StringValue::len) + FRAMING).sum();
        self.count_values(length)?;
        self.reserve(length)?;

        self.replies.array(values.len());
        values.iter().for_each(|value| self.put_string(*value));
        Ok(())
    }

    fn put_string(&mut self, value: Option<StringValue<'_>>) {
        match value {
            Some(value) => self.replies.bulk_with(value.len(), |out| value.append_to(out)),
            None => self.replies.null(),
        }
    }

    pub(super) fn reply_list(&mut self, values: &[Option<&[u8]>]) -> StoreResult {
        self.make_room(values)?;
        self.replies.array(values.len());
        self.replies.values(values);
        Ok(())
    }

    /// The reply of `SCAN` and `HSCAN`.
    pub(super) fn reply_page(&mut self, cursor: u64, values: &[Option<&[u8]>]) -> StoreResult {
        self.make_room(values)?;
        self.replies.array(2);
        self.replies.bulk(cursor.to_string());
        self.replies.array(values.len());
        self.replies.values(values);
        Ok(())
    }

    pub(super) fn reply_count(&mut self, count: usize) {
        self.replies.integer(signed(count as u64));
    }
}

pub(super) fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
