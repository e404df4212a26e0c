//! What the operations of one command, transaction or script share: their replies, their database, their
//! time and their budget of work.

use super::entry::{ClusterMillis, LEVEL};
use crate::resp::{REPLY_TOO_LONG, RespReplies, RespVersion};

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
    room: ReplyRoom<'a>,
}

impl<'a> BatchRun<'a> {
    pub(crate) fn new(
        protocol: RespVersion,
        database: u8,
        now: ClusterMillis,
        room: ReplyRoom<'a>,
    ) -> BatchRun<'a> {
        let replies = RespReplies::new(protocol);
        BatchRun { replies, database, now, delay: 0, level: LEVEL, work: WORK, room }
    }

    /// The end of a key with this time to live.
    pub(super) fn end_after(&self, millis: u64) -> ClusterMillis {
        let delay = if millis > 0 { self.delay } else { 0 };
        self.now.saturating_add(millis).saturating_add(delay)
    }

    pub(super) fn spend(&mut self, work: u64) -> StoreResult {
        if work > self.work {
            self.work = 0;
            return Err(TOO_MUCH_WORK);
        }
        self.work -= work;
        Ok(())
    }

    /// Asks for room for these values. The answer may differ from node to node, so it must decide no write.
    pub(super) fn make_room(&mut self, values: &[Option<&[u8]>]) -> StoreResult {
        let length: usize = values.iter().map(|it| it.map_or(0, <[u8]>::len) + FRAMING).sum();
        if !(self.room)(self.replies.bytes.len() + length) {
            return Err(REPLY_TOO_LONG);
        }
        self.replies.bytes.reserve(length + FRAMING);
        Ok(())
    }

    /// Replies a value or null, or an error if there is no room.
    pub(super) fn reply_value(&mut self, value: Option<&[u8]>) {
        if value.is_some()
            && let Err(error) = self.make_room(&[value])
        {
            return self.replies.error(error);
        }
        self.replies.values(&[value]);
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
