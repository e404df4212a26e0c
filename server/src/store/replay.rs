//! Repeats the calls of a script in an entry of level 3 or higher, some time after the script ran.
//!
//! The calls see the keys as of the entry, and each time to live counts from the entry. `TIME` and `PTTL`
//! answer as they did to the script. If only keys that have ended meanwhile differ, the verdict is
//! [`EXPIRED`]. After two of these, the script is *late*: its calls see the keys as of its start. Otherwise a
//! script that lists keys with short lives would never succeed.
//!
//! Other clients may have seen that such a key has ended. So from level 4 on, a late script sees it only if
//! the script cannot bring it back, or act on its value: see [`ScriptBatch::may_see_ended_keys`].

use xxhash_rust::xxh3::xxh3_128;

use super::data::Data;
use super::effects::{CONFLICT, ScriptCall};
use super::entry::{ClientBatch, ClusterMillis};
use super::execution::{BatchRun, StoreResult};
use super::operation::StoreOperation;
use crate::resp::{LONGEST_REPLY, RespVersion};

pub(crate) const EXPIRED: &str =
    "TRYAGAIN nothing was changed: the keys of the script kept ending while it ran";

/// A script that writes after it has read the clock runs again if its entry comes more milliseconds later.
const FRESH_TIME: u64 = 250;

/// The calls of the scripts of one client.
#[derive(Clone, Copy)]
pub(crate) struct ScriptBatch<'a> {
    pub(crate) time: ClusterMillis,
    pub(crate) calls: &'a [ScriptCall<'a>],
    pub(crate) is_late: bool,
}

#[derive(Clone, Copy)]
struct ReplayRules {
    /// Whether the calls see the keys that have ended since the script's start.
    rewinds: bool,
    /// What is added to each time to live.
    delay: u64,
    /// Whether the ends that the script has read must be exactly the same.
    compares_ends: bool,
    level: u32,
    limit: u64,
}

impl Data {
    /// The data on which the ends that these scripts read are checked, if a delay may change those. No delay
    /// is added there, as at the node that ran the scripts.
    pub(super) fn undelayed(&self, batches: &[ClientBatch<'_>]) -> Option<Data> {
        let scripts = batches.iter().filter(|batch| batch.script().is_some());
        let operations = || scripts.clone().flat_map(ClientBatch::operations);

        let is_needed = operations().any(reads_end) && operations().any(sets_time_to_live);
        if is_needed { Some(self.clone()) } else { None }
    }

    /// Executes the calls, and undoes them unless each gets the reply that the script saw.
    pub(crate) fn repeat_script(
        &mut self,
        script: ScriptBatch<'_>,
        level: u32,
        limit: u64,
        undelayed: &mut Option<Data>,
    ) -> StoreResult {
        let mut seen = undelayed.clone();
        if let Some(data) = &mut seen {
            let as_seen = ReplayRules {
                rewinds: true,
                delay: 0,
                compares_ends: true,
                level,
                limit: u64::MAX,
            };
            data.generation = self.generation;
            data.replay(script, as_seen)?;
        }

        let delay = self.time().saturating_sub(script.time);
        if !script.is_late && delay > FRESH_TIME && script.reads_clock_and_writes() {
            return Err(EXPIRED);
        }

        let rewinds = script.is_late && (level < 4 || script.may_see_ended_keys());
        let rules = ReplayRules { rewinds, delay, compares_ends: seen.is_none(), level, limit };
        let before = self.undo_point(script.calls.iter().map(ScriptCall::located));
        let Err(error) = self.replay(script, rules) else {
            *undelayed = seen;
            return Ok(());
        };
        self.undo(before);

        let as_late = ReplayRules { rewinds: true, ..rules };
        let only_ends_differ = error == CONFLICT
            && !rewinds
            && delay > 0
            && self.clone().replay(script, as_late).is_ok();
        Err(if only_ends_differ { EXPIRED } else { error })
    }

    /// After an error, the caller must undo the calls or drop the data.
    fn replay(&mut self, script: ScriptBatch<'_>, rules: ReplayRules) -> StoreResult {
        let time = self.time();
        let wall = self.wall;
        if rules.rewinds && script.time < time {
            self.wall = self.wall_time(script.time);
            for keys in &mut self.databases {
                keys.rewind(script.time);
            }
        }

        let mut room = |length| length <= LONGEST_REPLY;
        let mut run = BatchRun::new(RespVersion::Resp2, 0, script.time, &mut room);
        run.delay = rules.delay;
        run.level = rules.level;

        self.set_script_time(Some(script.time));
        for call in script.calls {
            run.database = call.database;
            run.replies.protocol = call.protocol;
            let reply = self.call(rules.limit, &call.operation, &mut run)?;
            if !rules.accepts(call, reply) {
                return Err(CONFLICT);
            }
        }
        self.set_script_time(None);

        self.advance(time);
        self.wall = wall;
        Ok(())
    }
}

impl ScriptBatch<'_> {
    /// Whether the script changes nothing that a client can read, or only lists keys and deletes them.
    fn may_see_ended_keys(&self) -> bool {
        let operations = || self.calls.iter().map(|call| &call.operation);
        let only_reads = |operation: &StoreOperation<'_>| {
            operation.is_read() || matches!(operation, StoreOperation::LoadScript(_))
        };
        let lists_or_deletes = |operation: &StoreOperation<'_>| {
            matches!(operation, StoreOperation::Delete(_))
                || (only_reads(operation) && !operation.names_keys())
        };

        operations().all(only_reads) || operations().all(lists_or_deletes)
    }

    fn reads_clock_and_writes(&self) -> bool {
        self.calls.iter().any(|call| call.operation == StoreOperation::Time)
            && self.calls.iter().any(|call| !call.operation.is_read())
    }
}

impl ReplayRules {
    /// Whether the reply with this digest counts as the one that the script saw.
    fn accepts(&self, call: &ScriptCall<'_>, reply: [u8; 16]) -> bool {
        if reply == call.seen {
            return true;
        }

        // Another end passes, as long as the key exists both times.
        let may_differ = !self.compares_ends && reads_end(&call.operation);
        may_differ && says_absent(reply) == says_absent(call.seen)
    }
}

/// Whether this is the digest of what `PTTL` replies for an absent key.
fn says_absent(digest: [u8; 16]) -> bool {
    digest == xxh3_128(b":-2\r\n").to_le_bytes()
}

fn sets_time_to_live(operation: &StoreOperation<'_>) -> bool {
    operation.new_end().is_some_and(|(_, is_relative)| is_relative)
}

fn reads_end(operation: &StoreOperation<'_>) -> bool {
    matches!(operation, StoreOperation::Remaining { .. } | StoreOperation::EndOf { .. })
}
