//! Applies one log entry, of any level.

use std::cell::Cell;

use serde_bytes::Bytes;

use super::SHORT_REPLIES;
use super::data::Data;
use super::effects::{DEFERRED, OUT_OF_MEMORY};
use super::entry::{BatchGroup, ClientBatch, CommandBatch, LeaderStamp, TimedBatch, encode};
use super::execution::{BatchRun, WORK};
use super::operation::Batch;
use super::replay::ScriptBatch;
use super::waiting::ClientRoom;
use crate::resp::{LONGEST_REPLY, RespReplies};

const UNSTAMPED: &str = "TRYAGAIN nothing was changed: the leader ran an older version";
const UNBUILT_REPLY: &str =
    "UNKNOWN the command was applied, but this node had no room for its reply";

/// The replies to one batch.
struct BatchReplies {
    bytes: Vec<u8>,
    /// Whether they are the same on every node. Only then may the entry's response hold them.
    is_whole: bool,
}

impl BatchReplies {
    fn whole(bytes: Vec<u8>) -> BatchReplies {
        BatchReplies { bytes, is_whole: true }
    }
}

/// The replies to each batch that the response to an entry of level 2 holds. Long ones are empty or missing.
pub(crate) fn kept_replies(response: &[u8]) -> Vec<Vec<u8>> {
    let kept: Vec<&Bytes> = postcard::from_bytes(response).unwrap_or_default();
    kept.into_iter().map(|replies| replies.to_vec()).collect()
}

impl Data {
    /// Applies an entry of level 0. A reply that would pass `limit` bytes becomes an error.
    pub(super) fn apply_untimed(&mut self, batch: &Batch<'_>, limit: usize) -> Vec<u8> {
        self.count_old_entry();

        let mut room = |length| length <= limit;
        let mut run = BatchRun::new(batch.protocol, 0, self.time(), &mut room);
        run.level = 0;
        for operation in &batch.operations {
            self.execute(operation, &mut run);
        }
        run.replies.bytes
    }

    /// Applies an entry of level 1. Returns the replies for the client at this node, and the response.
    pub(super) fn apply_timed(
        &mut self,
        batch: TimedBatch<'_>,
        stamp: Option<LeaderStamp>,
        client: Option<&ClientRoom>,
    ) -> (Vec<u8>, Vec<u8>) {
        self.count_old_entry();
        if let Some(stamp) = stamp {
            self.begin_entry(stamp);
        }

        let TimedBatch { protocol, is_transaction, operations, .. } = batch;
        let batch = CommandBatch { database: 0, protocol, is_transaction, operations };
        let replies = match stamp.map(|stamp| stamp.max_memory) {
            None => batch.refusal(UNSTAMPED),
            Some(limit) if !is_transaction => self.apply_commands(&batch, 1, limit, client),
            // At this level, a transaction is refused by an estimate.
            Some(limit) if self.has_room(0, &batch.operations, limit) => {
                self.apply_commands(&batch, 1, u64::MAX, client)
            }
            Some(_) => batch.refusal(OUT_OF_MEMORY),
        };

        let is_short = replies.is_whole && replies.bytes.len() <= SHORT_REPLIES;
        let response = if is_short { replies.bytes.clone() } else { Vec::new() };
        (replies.bytes, response)
    }

    /// Applies an entry of level 2 or higher. Returns the replies for the clients at this node, and the response.
    pub(super) fn apply_group(
        &mut self,
        group: &BatchGroup<'_>,
        stamp: LeaderStamp,
        clients: &[ClientRoom],
    ) -> (Vec<Vec<u8>>, Vec<u8>) {
        self.generation += 1;
        self.begin_entry(stamp);
        self.reservations.retain(|reservation| Some(reservation.holder) != group.holder);

        self.prefetch(group.batches.iter().flat_map(ClientBatch::located));

        let limit = stamp.max_memory;
        let mut undelayed = self.undelayed(&group.batches);
        let mut all = Vec::with_capacity(group.batches.len());
        for (place, batch) in group.batches.iter().enumerate() {
            let client = clients.get(place);
            all.push(self.apply_batch(batch, group.level, limit, client, &mut undelayed));
        }

        let response = group_response(&all);
        (all.into_iter().map(|replies| replies.bytes).collect(), response)
    }

    /// An entry of level 0 or 1 begins a generation only after the first entry of level 2.
    fn count_old_entry(&mut self) {
        if self.generation > 0 {
            self.generation += 1;
        }
    }

    /// Applies one batch of a group. `undelayed` is the result of [`Data::undelayed`], and follows the changes.
    fn apply_batch(
        &mut self,
        batch: &ClientBatch<'_>,
        level: u32,
        limit: u64,
        client: Option<&ClientRoom>,
        undelayed: &mut Option<Data>,
    ) -> BatchReplies {
        self.generation += 1;
        if self.defers(batch.located(), self.time()) {
            return BatchReplies::whole(RespReplies::of_error(DEFERRED));
        }

        match batch {
            ClientBatch::Commands(commands) => {
                let replies = self.apply_commands(commands, level, limit, client);
                if let Some(undelayed) = undelayed {
                    undelayed.clone_from(self);
                }
                replies
            }
            ClientBatch::Calls(time, calls) | ClientBatch::LateCalls(time, calls) => {
                let is_late = matches!(batch, ClientBatch::LateCalls(..));
                let script = ScriptBatch { time: *time, calls, is_late };
                BatchReplies::whole(self.apply_script(script, level, limit, undelayed))
            }
        }
    }

    /// Applies all calls of the batch, or none. Replies `OK`, or why nothing has changed.
    fn apply_script(
        &mut self,
        script: ScriptBatch<'_>,
        level: u32,
        limit: u64,
        undelayed: &mut Option<Data>,
    ) -> Vec<u8> {
        let verdict = if level >= 3 {
            self.repeat_script(script, level, limit, undelayed)
        } else {
            self.after_calls(script.time, script.calls, limit).map(|after| *self = after)
        };

        match verdict {
            Ok(()) => {
                self.notify_expired_in(script);
                b"+OK\r\n".into()
            }
            Err(error) => RespReplies::of_error(error),
        }
    }

    /// Applies a pipeline or a transaction, as far as the data stays within `limit` bytes.
    fn apply_commands(
        &mut self,
        batch: &CommandBatch<'_>,
        level: u32,
        limit: u64,
        client: Option<&ClientRoom>,
    ) -> BatchReplies {
        // Replies differ between nodes if they count subscribers, or need the room of a client.
        let publishes = batch.operations.iter().any(|it| it.is_publish());
        let is_whole = Cell::new(!publishes);
        let lacks_room = Cell::new(false);
        let mut room = |length| {
            if length <= SHORT_REPLIES {
                return true;
            }
            is_whole.set(false);

            // From level 4 on, all nodes count the replies alike: see `BatchRun::count_values`.
            let is_allowed = level >= 4 || length <= LONGEST_REPLY;
            let has_room = is_allowed && client.is_some_and(|has_room| has_room(length));
            lacks_room.set(!has_room);
            has_room
        };
        let mut run = BatchRun::new(batch.protocol, batch.database, self.time(), &mut room);
        run.level = level;

        let mut before_transaction = None;
        let mut operations = &batch.operations[..];
        if batch.is_transaction {
            before_transaction = Some(self.undo_point(batch.located()));
            operations = self.begin_transaction(operations, &mut run).unwrap_or_default();
        }

        for operation in operations {
            let replied = run.replies.bytes.len();
            let fits = self.execute_within(limit, operation, &mut run);

            let refusal =
                if fits { run.abort() } else { Some(RespReplies::of_error(OUT_OF_MEMORY)) };
            if let Some(refusal) = refusal
                && let Some(before) = before_transaction.take()
            {
                self.undo(before);
                return BatchReplies::whole(refusal);
            }

            if !fits {
                run.replies.error(OUT_OF_MEMORY);
            }
            if lacks_room.take() && !operation.is_read() {
                run.replies.bytes.truncate(replied);
                run.replies.error(UNBUILT_REPLY);
            }

            // Each command of a pipeline has a budget of its own.
            if !batch.is_transaction {
                run.work = WORK;
                run.passed_limit = None;
            }

            if run.replies.bytes.len() > SHORT_REPLIES {
                is_whole.set(false);
            }
            // Neither a client nor the response would take these replies.
            if client.is_none() && !is_whole.get() {
                run.replies.bytes.clear();
            }
        }

        BatchReplies { bytes: run.replies.bytes, is_whole: is_whole.get() }
    }
}

/// The response to an entry of level 2 or higher, which [`kept_replies`] reads.
fn group_response(all: &[BatchReplies]) -> Vec<u8> {
    // Each batch takes up to two bytes for its length, and so does their number.
    let mut left = SHORT_REPLIES.saturating_sub(2 * all.len() + 2);
    let mut kept = Vec::with_capacity(all.len());
    for replies in all {
        let is_kept = replies.is_whole && replies.bytes.len() <= left;
        let bytes = if is_kept { &replies.bytes[..] } else { &[] };
        left -= bytes.len();
        kept.push(Bytes::new(bytes));
    }

    let mut response = encode(&kept);
    response.shrink_to_fit();
    response
}

impl CommandBatch<'_> {
    /// The replies if no operation runs.
    fn refusal(&self, error: &str) -> BatchReplies {
        let count = if self.is_transaction { 1 } else { self.operations.len() };
        BatchReplies::whole(RespReplies::of_error(error).repeat(count))
    }
}
