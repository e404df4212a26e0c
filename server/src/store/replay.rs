//! Repeats the calls of a script in an entry of level 3, some time after the script ran.
//!
//! The calls see the keys as of the entry, and each time to live counts from the entry. `TIME` and `PTTL`
//! answer as they did to the script. If only keys that have ended meanwhile differ, the verdict is
//! [`EXPIRED`]. After two of these, the script is *late*: its calls see the keys as of its start. Otherwise a
//! script that lists keys with short lives would never succeed.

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
    limit: u64,
}

impl Data {
    /// The data on which the ends that these scripts read are checked, if a delay may change those. No delay
    /// is added there, as at the node that ran the scripts.
    pub(super) fn undelayed(&self, batches: &[ClientBatch<'_>]) -> Option<Data> {
        let operations =
            || batches.iter().filter(|it| it.script().is_some()).flat_map(ClientBatch::operations);
        let is_relative = |it: &StoreOperation<'_>| it.new_end().is_some_and(|(_, is)| is);
        (operations().any(reads_end) && operations().any(is_relative)).then(|| self.clone())
    }

    /// The data after the calls, if each gets the reply that the script saw.
    pub(crate) fn after_script(
        &self,
        script: ScriptBatch<'_>,
        limit: u64,
        undelayed: &mut Option<Data>,
    ) -> StoreResult<Data> {
        let as_seen = ReplayRules { rewinds: true, delay: 0, compares_ends: true, limit: u64::MAX };
        let seen = undelayed.as_mut().map(|data| {
            data.generation = self.generation;
            data.replay(script, as_seen)
        });
        let (seen, delay) = (seen.transpose()?, self.time().saturating_sub(script.time));
        let operations = || script.calls.iter().map(|call| &call.operation);
        if !script.is_late
            && delay > FRESH_TIME
            && operations().any(|it| *it == StoreOperation::Time)
            && !operations().all(StoreOperation::is_read)
        {
            return Err(EXPIRED);
        }
        let rules =
            ReplayRules { rewinds: script.is_late, delay, compares_ends: seen.is_none(), limit };
        let late = ReplayRules { rewinds: true, ..rules };
        match self.replay(script, rules) {
            Err(CONFLICT) if !script.is_late && delay > 0 && self.replay(script, late).is_ok() => {
                Err(EXPIRED)
            }
            after => after.inspect(|_| *undelayed = seen),
        }
    }

    fn replay(&self, script: ScriptBatch<'_>, rules: ReplayRules) -> StoreResult<Data> {
        let (mut data, mut room) = (self.clone(), |length| length <= LONGEST_REPLY);
        if rules.rewinds && script.time < self.time() {
            data.wall = self.wall_time(script.time);
            data.databases.iter_mut().for_each(|keys| keys.rewind(script.time));
        }
        let mut run = BatchRun::new(RespVersion::Resp2, 0, script.time, &mut room);
        run.delay = rules.delay;
        let is_absent = |digest| digest == xxh3_128(b":-2\r\n").to_le_bytes();
        data.set_script_time(Some(script.time));
        for call in script.calls {
            (run.database, run.replies.protocol) = (call.database, call.protocol);
            let reply = data.call(rules.limit, &call.operation, &mut run)?;
            let may_differ = !rules.compares_ends && reads_end(&call.operation);
            if reply != call.seen && !(may_differ && is_absent(reply) == is_absent(call.seen)) {
                return Err(CONFLICT);
            }
        }
        data.set_script_time(None);
        data.advance(self.time());
        data.wall = self.wall;
        Ok(data)
    }
}

fn reads_end(operation: &StoreOperation<'_>) -> bool {
    matches!(operation, StoreOperation::Remaining { .. } | StoreOperation::EndOf { .. })
}
