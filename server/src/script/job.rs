//! Runs the scripts of one client on a copy of the data, and collects their replies.

use std::time::{Duration, Instant};

use serde_bytes::Bytes;

use super::call_log::CallLog;
use super::forecast::JobForecasts;
use super::{ScriptEnd, ScriptEngine, exceeded};
use crate::commands::{self, ParsedCommand, ScriptCommand};
use crate::resp::{LONGEST_REPLY, REPLY_TOO_LONG, RespReplies, RespVersion};
use crate::store::Data;
use crate::store::entry::ClusterMillis;
use crate::store::execution::WORK;
use crate::store::operation::{StoreOperation, WatchedKey};

/// The most bytes by which a job may let the data grow.
const MOST_GROWTH: u64 = 64 << 20;
/// A transaction begins no further script after this time.
const LONGEST_TRANSACTION: Duration = Duration::from_secs(3);
/// A transaction of a pipeline with more bytes of replies runs by itself.
const LONGEST_SHARED_REPLY: usize = 1 << 20;
/// A pipeline ends after this time, so many bytes or so much work, so that other clients get their turn.
pub(crate) const SLICE: Duration = Duration::from_millis(20);
pub(crate) const SLICE_BYTES: usize = 48 << 10;
const SLICE_WORK: u64 = WORK / 64;

/// When an attempt runs, and for which kind of entry.
#[derive(Clone, Copy)]
pub(crate) struct AttemptTerms {
    pub(crate) time: ClusterMillis,
    pub(crate) level: u32,
    /// Whether the job has too often met keys that ended: see `store/replay.rs`.
    pub(crate) is_late: bool,
}

/// Scripts that a client has sent at once, or a transaction with scripts. Among the former may be commands and
/// whole transactions, also with a `WATCH` right before `MULTI`. A job that answers no request gives its first
/// transaction back to the connection.
pub(crate) struct ScriptJob {
    pub(crate) requests: Vec<u8>,
    pub(crate) database: u8,
    pub(crate) protocol: RespVersion,
    /// For a transaction, the keys that its client watches.
    pub(crate) transaction: Option<Vec<OwnedWatch>>,
}

/// A [`WatchedKey`] that owns its name.
pub(crate) struct OwnedWatch {
    pub(crate) database: u8,
    pub(crate) key: Vec<u8>,
    pub(crate) since: u64,
    pub(crate) existed: bool,
}

/// One run of a job. Its replies hold if the log accepts its calls.
pub(crate) struct JobAttempt {
    pub(crate) replies: Vec<u8>,
    /// The number of requests that they answer.
    pub(crate) answered: usize,
    /// The calls as a batch for the log. `None` if there are none, so the replies hold anyway.
    pub(crate) batch: Option<Vec<u8>>,
    /// The digest of each script whose forecast was wrong.
    pub(crate) missed: Vec<String>,
}

/// The condition of a transaction.
pub(crate) fn unchanged(watched: &[OwnedWatch]) -> StoreOperation<'_> {
    let keys = watched.iter().map(|OwnedWatch { database, key, since, existed }| WatchedKey {
        database: *database,
        key: Bytes::new(key),
        since: *since,
        existed: *existed,
    });
    StoreOperation::Unchanged(keys.collect())
}

impl ScriptJob {
    /// Runs the job at this time. Afterwards, `data` shows its effects.
    pub(crate) fn attempt(
        &self,
        data: &mut Data,
        AttemptTerms { time, level, is_late }: AttemptTerms,
        forecasts: JobForecasts,
        engine: &mut dyn ScriptEngine,
    ) -> JobAttempt {
        data.advance(time);
        let mut log = CallLog::new(data, level, MOST_GROWTH);

        let (replies, answered) = self.run(&mut log, forecasts, engine);
        if !is_late {
            log.guard_ends();
        }

        let (batch, missed) = log.finish(is_late);
        JobAttempt { replies, answered, batch, missed }
    }

    pub(crate) fn begins_with_transaction(&self) -> bool {
        commands::known(&self.requests).next().is_some_and(|first| first.begins_transaction())
    }

    /// Drops all requests but the first.
    pub(crate) fn keep_first(&mut self) {
        let length = commands::known(&self.requests).next().map_or(0, |first| first.length);
        self.requests.truncate(length);
    }

    fn run(
        &self,
        log: &mut CallLog<'_>,
        forecasts: JobForecasts,
        engine: &mut dyn ScriptEngine,
    ) -> (Vec<u8>, usize) {
        let mut replies = RespReplies::new(self.protocol);
        if !self.watched_keys_hold(log) {
            replies.null_array();
            return (replies.bytes, 0);
        }

        let mut start = self.transaction.as_ref().map(|_| log.checkpoint());
        let mut runner = JobRunner {
            log,
            engine,
            forecasts,
            database: self.database,
            protocol: self.protocol,
            began: Instant::now(),
        };
        let mut answered = 0;
        let mut requests = commands::known(&self.requests);

        while let Some(request) = requests.next() {
            let before = runner.log.checkpoint();
            let reply = if request.begins_transaction() {
                let queued = requests.by_ref().take_while(|it| it.command.name != "EXEC");
                let ends = queued.filter_map(|it| runner.perform(it.parsed));
                let Some((mut reply, count)) = executed(ends) else {
                    runner.log.roll_back(before);
                    break;
                };
                // `MULTI` and its commands count here, and `EXEC` below.
                answered += count + 1;
                if request.command.name == "WATCH" {
                    reply.splice(..0, *b"+OK\r\n");
                    answered += 1;
                }
                Ok(reply)
            } else {
                let Some(reply) = runner.perform(request.parsed) else { continue };
                reply
            };

            let reply = reply.and_then(|reply| match replies.bytes.len() + reply.len() {
                ..=LONGEST_REPLY => Ok(reply),
                _ => Err(REPLY_TOO_LONG.to_owned()),
            });
            let is_failed = reply.is_err();
            match reply {
                Ok(reply) => replies.bytes.extend(reply),
                Err(error) => {
                    if let Some(start) = start.take() {
                        runner.log.roll_back(start);
                        return (RespReplies::of_abort(&error), 0);
                    }
                    runner.log.roll_back(before);
                    replies.error(&error);
                }
            }
            answered += 1;

            let is_pipeline = self.transaction.is_none();
            if is_pipeline && (is_failed || runner.has_used_its_slice(replies.bytes.len())) {
                break;
            }
        }

        if self.transaction.is_some() {
            replies.bytes.splice(..0, format!("*{answered}\r\n").into_bytes());
        }
        (replies.bytes, answered)
    }

    /// Whether no watched key has changed. The check is a call, so the log repeats it.
    fn watched_keys_hold(&self, log: &mut CallLog<'_>) -> bool {
        let watched = self.transaction.as_deref().unwrap_or_default();
        if watched.is_empty() {
            return true;
        }

        let mut database = self.database;
        log.call(&mut database, self.protocol, unchanged(watched)).as_deref() == Ok(b":1\r\n")
    }
}

/// What the requests of a job share during one attempt.
struct JobRunner<'a, 'data> {
    log: &'a mut CallLog<'data>,
    engine: &'a mut dyn ScriptEngine,
    forecasts: JobForecasts,
    database: u8,
    protocol: RespVersion,
    began: Instant,
}

impl JobRunner<'_, '_> {
    /// Runs a command. `None` if the connection answers it.
    fn perform(&mut self, command: ParsedCommand<'_>) -> Option<ScriptEnd> {
        match command {
            ParsedCommand::Store(operation) => {
                Some(self.log.call(&mut self.database, self.protocol, operation))
            }
            ParsedCommand::Script(script) => Some(self.run_script(script)),
            ParsedCommand::Connection | ParsedCommand::Wrong(_) => None,
        }
    }

    fn run_script(&mut self, script: ScriptCommand<'_>) -> ScriptEnd {
        let forecast = self.forecasts.scripts.pop_front().flatten();
        if self.began.elapsed() > LONGEST_TRANSACTION {
            return Err(exceeded("its transaction has run for 3 s"));
        }
        self.log.script(script, self.database, self.protocol, forecast, self.engine)
    }

    /// Whether a pipeline has to end here, so that other clients get their turn.
    fn has_used_its_slice(&self, reply_bytes: usize) -> bool {
        let is_out_of_forecasts = self.forecasts.is_partial && self.forecasts.scripts.is_empty();
        self.log.call_bytes() + reply_bytes > SLICE_BYTES
            || self.log.work_done() > SLICE_WORK
            || is_out_of_forecasts
            || self.began.elapsed() > SLICE
    }
}

/// The replies from `MULTI` to `EXEC` for commands with these ends, and the number of the commands. `None` if
/// the transaction passes a limit of jobs.
fn executed(ends: impl Iterator<Item = ScriptEnd>) -> Option<(Vec<u8>, usize)> {
    let mut elements = Vec::new();
    let mut count = 0;
    for end in ends {
        let reply = end.ok()?;
        if elements.len() + reply.len() > LONGEST_SHARED_REPLY {
            return None;
        }
        elements.extend(reply);
        count += 1;
    }

    let head = format!("+OK\r\n{}*{count}\r\n", "+QUEUED\r\n".repeat(count));
    Some(([head.into_bytes(), elements].concat(), count))
}
