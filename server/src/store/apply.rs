//! Applies one log entry, of any level.

use serde_bytes::Bytes;

use super::SHORT_REPLIES;
use super::data::Data;
use super::effects::{DEFERRED, OUT_OF_MEMORY};
use super::entry::{BatchGroup, ClientBatch, CommandBatch, LeaderStamp, TimedBatch, encode};
use super::execution::{BatchRun, WORK};
use super::operation::Batch;
use super::waiting::ClientRoom;
use crate::resp::{LONGEST_REPLY, RespReplies};

const UNSTAMPED: &str = "TRYAGAIN nothing was changed: the leader ran an older version";

/// The replies to each batch that the response to an entry of level 2 holds. Long ones are empty or missing.
pub(crate) fn kept_replies(response: &[u8]) -> Vec<Vec<u8>> {
    let kept: Vec<&Bytes> = postcard::from_bytes(response).unwrap_or_default();
    kept.into_iter().map(|replies| replies.to_vec()).collect()
}

impl Data {
    /// Applies an entry of level 0. A reply that would pass `limit` bytes becomes an error.
    pub(super) fn apply_untimed(&mut self, batch: &Batch<'_>, limit: usize) -> Vec<u8> {
        self.generation += u64::from(self.generation > 0);
        let mut room = |length| length <= limit;
        let mut run = BatchRun::new(batch.protocol, 0, self.time(), &mut room);
        batch.operations.iter().for_each(|operation| self.execute(operation, &mut run));
        run.replies.bytes
    }

    /// Applies an entry of level 1. Returns the replies for the client at this node, and the response.
    pub(super) fn apply_timed(
        &mut self,
        batch: TimedBatch<'_>,
        stamp: Option<LeaderStamp>,
        client: Option<&ClientRoom>,
    ) -> (Vec<u8>, Vec<u8>) {
        self.generation += u64::from(self.generation > 0);
        let TimedBatch { protocol, is_transaction, operations, .. } = batch;
        let batch = CommandBatch { database: 0, protocol, is_transaction, operations };
        stamp.into_iter().for_each(|stamp| self.begin_entry(stamp));
        let (replies, is_whole) = match stamp.map(|stamp| stamp.max_memory) {
            None => (batch.refusal(UNSTAMPED), true),
            Some(limit) if !is_transaction => self.apply_commands(&batch, (1, limit), client),
            // At this level, a transaction is refused by an estimate.
            Some(limit) if self.has_room(0, &batch.operations, limit) => {
                self.apply_commands(&batch, (1, u64::MAX), client)
            }
            Some(_) => (batch.refusal(OUT_OF_MEMORY), true),
        };
        let is_short = is_whole && replies.len() <= SHORT_REPLIES;
        let response = if is_short { replies.clone() } else { Vec::new() };
        (replies, response)
    }

    /// Applies an entry of level 2 or 3. Returns the replies for the clients at this node, and the response.
    pub(super) fn apply_group(
        &mut self,
        group: &BatchGroup<'_>,
        stamp: LeaderStamp,
        clients: &[ClientRoom],
    ) -> (Vec<Vec<u8>>, Vec<u8>) {
        self.generation += 1;
        self.begin_entry(stamp);
        self.reservations.retain(|reservation| Some(reservation.holder) != group.holder);
        let (mut all, limit) = (Vec::with_capacity(group.batches.len()), stamp.max_memory);
        let mut undelayed = self.undelayed(&group.batches);
        for (place, batch) in group.batches.iter().enumerate() {
            self.generation += 1;
            all.push(match batch {
                _ if self.defers(batch.located(), self.time()) => {
                    (RespReplies::of_error(DEFERRED), true)
                }
                ClientBatch::Commands(batch) => {
                    let replies =
                        self.apply_commands(batch, (group.level, limit), clients.get(place));
                    undelayed.iter_mut().for_each(|data| data.clone_from(self));
                    replies
                }
                ClientBatch::Calls(time, calls) | ClientBatch::LateCalls(time, calls) => {
                    let after = match batch.script().filter(|_| group.level >= 3) {
                        Some(script) => self.after_script(script, limit, &mut undelayed),
                        None => self.after_calls(*time, calls, limit),
                    };
                    let after = after.map(|after| {
                        *self = after;
                        batch.script().into_iter().for_each(|it| self.notify_expired_in(it));
                    });
                    (after.map_or_else(RespReplies::of_error, |()| b"+OK\r\n".into()), true)
                }
            });
        }
        // Each batch takes up to two bytes for its length, and so does their number.
        let mut left = SHORT_REPLIES.saturating_sub(2 * all.len() + 2);
        let kept = all.iter().map(|(replies, is_whole)| {
            let kept = if *is_whole && replies.len() <= left { &replies[..] } else { &[] };
            left -= kept.len();
            Bytes::new(kept)
        });
        let mut response = encode(&kept.collect::<Vec<_>>());
        response.shrink_to_fit();
        (all.into_iter().map(|(replies, _)| replies).collect(), response)
    }

    /// Returns the replies, and whether they are the same on every node.
    fn apply_commands(
        &mut self,
        batch: &CommandBatch<'_>,
        (level, limit): (u32, u64),
        client: Option<&ClientRoom>,
    ) -> (Vec<u8>, bool) {
        let is_whole = std::cell::Cell::new(!batch.operations.iter().any(|it| it.is_publish()));
        let mut room = |length| {
            is_whole.set(is_whole.get() && length <= SHORT_REPLIES);
            length <= SHORT_REPLIES
                || length <= LONGEST_REPLY && client.is_some_and(|it| it(length))
        };
        let mut run = BatchRun::new(batch.protocol, batch.database, self.time(), &mut room);
        run.level = level;
        let before = batch.is_transaction.then(|| self.clone());
        let operations = match batch.is_transaction {
            true => self.begin_transaction(&batch.operations, &mut run).unwrap_or_default(),
            false => &batch.operations,
        };
        for operation in operations {
            if !self.execute_within(limit, operation, &mut run) {
                if let Some(before) = before {
                    *self = before;
                    return (batch.refusal(OUT_OF_MEMORY), true);
                }
                run.replies.error(OUT_OF_MEMORY);
            }
            if !batch.is_transaction {
                run.work = WORK;
            }
            is_whole.set(is_whole.get() && run.replies.bytes.len() <= SHORT_REPLIES);
            if client.is_none() && !is_whole.get() {
                run.replies.bytes.clear();
            }
        }
        (run.replies.bytes, is_whole.get())
    }
}

impl CommandBatch<'_> {
    /// The replies if no operation runs.
    fn refusal(&self, error: &str) -> Vec<u8> {
        let count = if self.is_transaction { 1 } else { self.operations.len() };
        RespReplies::of_error(error).repeat(count)
    }
}
