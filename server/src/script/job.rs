//! Runs the scripts of one client on a copy of the data, and records their calls for the log.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde_bytes::Bytes;

use super::forecast::{JobForecasts, ScriptForecast};
use super::{ScriptEnd, ScriptEngine, ScriptInput, exceeded};
use crate::commands::table::CommandGroup;
use crate::commands::{self, ParsedCommand, ScriptCommand};
use crate::resp::request::LONGEST_REQUEST;
use crate::resp::{LONGEST_REPLY, REPLY_TOO_LONG, RespReplies, RespVersion};
use crate::store::Data;
use crate::store::effects::{OUT_OF_MEMORY, ScriptCall};
use crate::store::entry::{self, ClusterMillis};
use crate::store::execution::{BatchRun, WORK};
use crate::store::operation::{StoreOperation, WatchedKey};
use crate::store::script_cache::sha1;

/// From this level on, the log may contain the calls of scripts.
const SCRIPT_LEVEL: u32 = 2;
const CALL_NOT_UPGRADED: &str =
    "TRYAGAIN nothing was changed: a command of this script needs all nodes to be upgraded";
/// The most calls of a job, and the most bytes by which it may let the data grow.
const MOST_CALLS: usize = 100_000;
const MOST_GROWTH: u64 = 64 << 20;
/// A transaction begins no further script after this time.
const LONGEST_TRANSACTION: Duration = Duration::from_secs(3);
/// A transaction of a pipeline with more bytes of replies runs by itself.
const LONGEST_SHARED_REPLY: usize = 1 << 20;
/// A pipeline ends after this time or so many bytes, so that other clients get their turn.
pub(crate) const SLICE: Duration = Duration::from_millis(20);
pub(crate) const SLICE_BYTES: usize = 48 << 10;
/// A script runs again if a key has ended before its entry, to which it gave at least so many milliseconds.
const GUARDED_LIFE: u64 = 50;

/// When an attempt runs, and for which kind of entry.
#[derive(Clone, Copy)]
pub(crate) struct AttemptTerms {
    pub(crate) time: ClusterMillis,
    pub(crate) level: u32,
    /// Whether the job has too often met keys that ended: see `store/replay.rs`.
    pub(crate) is_late: bool,
}

/// Scripts that a client has sent at once, or a transaction with scripts. Among the former may be commands and
/// whole transactions. A job that answers no request gives its first transaction back to the connection.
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
        log.data.set_script_time(None);
        let batch = (log.count > 0)
            .then(|| entry::calls(log.time, is_late && level >= 3, log.count, &log.calls));
        JobAttempt { replies, answered, batch, missed: log.missed }
    }

    pub(crate) fn begins_with_multi(&self) -> bool {
        commands::known(&self.requests).next().is_some_and(|first| first.command.name == "MULTI")
    }

    /// The level that the job needs. What its scripts call shows only when they run.
    pub(crate) fn level(&self) -> u32 {
        let levels = commands::known(&self.requests).filter_map(|request| match request.parsed {
            ParsedCommand::Store(operation) => Some(operation.level()),
            ParsedCommand::Script(_) | ParsedCommand::Connection | ParsedCommand::Wrong(_) => None,
        });
        levels.fold(SCRIPT_LEVEL, u32::max)
    }

    /// Drops all requests but the first.
    pub(crate) fn keep_first(&mut self) {
        let length = commands::known(&self.requests).next().map_or(0, |first| first.length);
        self.requests.truncate(length);
    }

    fn run(
        &self,
        log: &mut CallLog<'_>,
        mut forecasts: JobForecasts,
        engine: &mut dyn ScriptEngine,
    ) -> (Vec<u8>, usize) {
        let (mut replies, mut database) = (RespReplies::new(self.protocol), self.database);
        if let Some(watched) = self.transaction.as_ref().filter(|watched| !watched.is_empty())
            && log.call(&mut database, self.protocol, unchanged(watched)).as_deref()
                != Ok(b":1\r\n")
        {
            replies.null_array();
            return (replies.bytes, 0);
        }
        let (began, mut answered) = (Instant::now(), 0);
        let mut requests = commands::known(&self.requests);
        while let Some(request) = requests.next() {
            let before = log.checkpoint();
            let mut perform = |parsed| match parsed {
                ParsedCommand::Store(operation) => {
                    Some(log.call(&mut database, self.protocol, operation))
                }
                ParsedCommand::Script(script) => {
                    let forecast = forecasts.scripts.pop_front().flatten();
                    Some(match began.elapsed() > LONGEST_TRANSACTION {
                        true => Err(exceeded("its transaction has run for 3 s")),
                        false => log.script(script, database, self.protocol, forecast, engine),
                    })
                }
                // The connection answers these.
                ParsedCommand::Connection | ParsedCommand::Wrong(_) => None,
            };
            let reply = if request.command.name == "MULTI" {
                let queued = requests.by_ref().take_while(|it| it.command.name != "EXEC");
                let Some((reply, count)) = executed(queued.filter_map(|it| perform(it.parsed)))
                else {
                    log.roll_back(before);
                    break;
                };
                answered += count + 1;
                Ok(reply)
            } else {
                let Some(reply) = perform(request.parsed) else { continue };
                reply
            };
            let is_failed = reply.is_err();
            match reply {
                Ok(reply) if replies.bytes.len() + reply.len() > LONGEST_REPLY => {
                    replies.error(REPLY_TOO_LONG)
                }
                Ok(reply) => replies.bytes.extend(reply),
                Err(error) => {
                    log.roll_back(before);
                    replies.error(&error);
                }
            }
            answered += 1;
            let is_full = log.calls.len() + replies.bytes.len() > SLICE_BYTES
                || log.work < WORK - (WORK >> 6)
                || forecasts.is_partial && forecasts.scripts.is_empty();
            if self.transaction.is_none() && (is_failed || is_full || began.elapsed() > SLICE) {
                break;
            }
        }
        if self.transaction.is_some() {
            replies.bytes.splice(..0, format!("*{answered}\r\n").into_bytes());
        }
        (replies.bytes, answered)
    }
}

/// The replies from `MULTI` to `EXEC` for commands with these ends, and the number of the commands. `None` if
/// the transaction passes a limit of jobs.
fn executed(ends: impl Iterator<Item = ScriptEnd>) -> Option<(Vec<u8>, usize)> {
    let (mut elements, mut count) = (Vec::new(), 0);
    for end in ends {
        elements.extend(end.ok().filter(|it| elements.len() + it.len() <= LONGEST_SHARED_REPLY)?);
        count += 1;
    }
    let head = format!("+OK\r\n{}*{count}\r\n", "+QUEUED\r\n".repeat(count));
    Some(([head.into_bytes(), elements].concat(), count))
}

/// Executes and records calls.
pub(super) struct CallLog<'a> {
    data: &'a mut Data,
    time: ClusterMillis,
    level: u32,
    /// The most bytes of the data.
    limit: u64,
    /// Each [`ScriptCall`], encoded.
    calls: Vec<u8>,
    count: usize,
    work: u64,
    /// The keys that got an end which does not move with the entry, and their databases.
    ending: BTreeSet<(u8, Vec<u8>)>,
    missed: Vec<String>,
}

/// A state to which a [`CallLog`] can return.
struct CallCheckpoint {
    data: Data,
    call_bytes: usize,
    count: usize,
    work: u64,
}

impl<'a> CallLog<'a> {
    /// Begins calls at the data's time, which may add so many bytes.
    pub(super) fn new(data: &'a mut Data, level: u32, most_growth: u64) -> CallLog<'a> {
        let (time, limit) = (data.time(), data.bytes() + most_growth);
        data.set_script_time(Some(time));
        let (calls, ending, missed) = Default::default();
        CallLog { data, time, level, limit, calls, count: 0, work: WORK, ending, missed }
    }

    fn checkpoint(&self) -> CallCheckpoint {
        let (data, call_bytes) = (self.data.clone(), self.calls.len());
        CallCheckpoint { data, call_bytes, count: self.count, work: self.work }
    }

    fn roll_back(&mut self, to: CallCheckpoint) {
        self.calls.truncate(to.call_bytes);
        (*self.data, self.count, self.work) = (to.data, to.count, to.work);
    }

    /// Adds a call that fails if one of these keys has ended before the entry. Nodes of level 2 know it too.
    fn guard_ends(&mut self) {
        let lasts = |(database, key): &(u8, Vec<u8>)| {
            self.data.end_of(*database, key) >= Some(self.time + GUARDED_LIFE)
        };
        let watch = |(database, key)| OwnedWatch { database, key, since: u64::MAX, existed: true };
        let guarded: Vec<_> =
            self.ending.iter().filter(|it| lasts(it)).cloned().map(watch).collect();
        if !guarded.is_empty() {
            // Past a limit of scripts, their replies still hold.
            let _ = self.call(&mut 0, RespVersion::Resp2, unchanged(&guarded));
        }
    }

    /// Returns the reply.
    pub(super) fn call(
        &mut self,
        database: &mut u8,
        protocol: RespVersion,
        operation: StoreOperation<'_>,
    ) -> ScriptEnd {
        if self.level < operation.level() {
            return Err(CALL_NOT_UPGRADED.into());
        }
        let mut room = |length| length <= LONGEST_REPLY;
        let mut run = BatchRun::new(protocol, *database, self.time, &mut room);
        (run.work, run.level) = (self.work, self.level);
        let stays = |(_, is_relative): &(_, bool)| !is_relative || self.level < 3;
        self.ending
            .extend(operation.new_end().filter(stays).map(|(key, _)| (*database, key.to_vec())));
        let seen =
            self.data.call(self.limit, &operation, &mut run).map_err(|error| match error {
                OUT_OF_MEMORY => exceeded("it adds more than 64 MiB of data"),
                _ => exceeded("it visits or copies too much data"),
            })?;
        let call = ScriptCall { database: *database, protocol, operation, seen };
        self.calls = postcard::to_extend(&call, std::mem::take(&mut self.calls))
            .expect("a call is plain data");
        (*database, self.work, self.count) = (run.database, run.work, self.count + 1);
        if self.count > MOST_CALLS || self.calls.len() > LONGEST_REQUEST {
            return Err(exceeded(
                "it makes more than 100,000 calls, or they have more than 32 MiB",
            ));
        }
        Ok(run.replies.bytes)
    }

    fn script(
        &mut self,
        command: ScriptCommand<'_>,
        mut database: u8,
        protocol: RespVersion,
        forecast: Option<ScriptForecast>,
        engine: &mut dyn ScriptEngine,
    ) -> ScriptEnd {
        let digest = digest_of(&command);
        let ScriptCommand { script, is_digest, inputs, may_write } = command;
        let (scripts, is_load) = (self.data.scripts().clone(), inputs.is_none());
        let known = scripts.get(digest.as_bytes());
        if is_digest {
            // The log then checks that the script is known, or that it is not.
            self.call(
                &mut database,
                protocol,
                StoreOperation::HasScripts(vec![Bytes::new(digest.as_bytes())]),
            )?;
        }
        let Some(source) = (if is_digest { known } else { Some(&script[..]) }) else {
            return Ok(RespReplies::of_error("NOSCRIPT No matching script. Please use EVAL."));
        };
        let (body, is_read_only) = without_shebang(source)?;
        let run = ScriptInput { digest: &digest, source: Bytes::new(body), inputs, protocol };
        let may_write = may_write && !is_read_only;
        let confirmed = forecast.and_then(|it| self.confirm(it, &digest, database, may_write));
        let reply = match confirmed {
            Some(reply) => reply,
            None => engine.run(&run, &mut |protocol, words| {
                self.answer(&mut database, protocol, words, may_write)
            })?,
        };
        if is_load && self.level >= 3 {
            let pinned = self.call(&mut database, protocol, StoreOperation::PinScript(script))?;
            if pinned.starts_with(b"-") {
                return Ok(pinned);
            }
        } else if is_load || known.is_none() {
            self.call(&mut database, protocol, StoreOperation::LoadScript(script))?;
        }
        Ok(if is_load { format!("$40\r\n{digest}\r\n").into() } else { reply })
    }

    /// Returns the script's result if the forecast is right. A wrong one changes nothing.
    fn confirm(
        &mut self,
        forecast: ScriptForecast,
        digest: &str,
        mut database: u8,
        may_write: bool,
    ) -> Option<Vec<u8>> {
        let before = self.checkpoint();
        let result = forecast
            .confirm(&mut |protocol, words| self.answer(&mut database, protocol, words, may_write));
        if result.is_none() {
            self.roll_back(before);
            self.missed.push(digest.to_owned());
        }
        result
    }

    /// Answers `redis.call`.
    pub(super) fn answer(
        &mut self,
        database: &mut u8,
        protocol: RespVersion,
        words: &[&[u8]],
        may_write: bool,
    ) -> ScriptEnd {
        let mut reply = RespReplies::new(protocol);
        match commands::find(words).map(|it| (it, commands::parse(it, &words[1..]))) {
            Ok((command, ParsedCommand::Store(operation)))
                if command.group != CommandGroup::Scripts =>
            {
                if may_write || operation.is_read() {
                    return self.call(database, protocol, operation);
                }
                reply.error("ERR Write commands are not allowed from read-only scripts.");
            }
            Ok((_, ParsedCommand::Wrong(error))) => reply.error(&error),
            Ok((command, _)) => match (command.name, words) {
                ("PING", [_]) => reply.simple("PONG"),
                ("PING" | "ECHO", [_, text]) => reply.bulk(text),
                _ => reply.error("ERR This command is not allowed from script"),
            },
            Err(error) if error.starts_with("ERR wrong number") => {
                reply.error("ERR Wrong number of args calling command from script");
            }
            Err(_) => {
                let why =
                    commands::why_absent(words[0]).map(|why| format!(" {why}")).unwrap_or_default();
                reply.error(&format!("ERR Unknown command called from script{why}"));
            }
        }
        Ok(reply.bytes)
    }
}

pub(super) fn digest_of(command: &ScriptCommand<'_>) -> String {
    match command.is_digest {
        true => commands::shown(command.script).to_lowercase(),
        false => sha1(command.script),
    }
}

/// The source after a first line such as `#!lua flags=no-writes`, and whether that line forbids writes.
pub(super) fn without_shebang(source: &[u8]) -> Result<(&[u8], bool), String> {
    if !source.starts_with(b"#!") {
        return Ok((source, false));
    }
    let end = source.iter().position(|byte| *byte == b'\n').ok_or("ERR Invalid script shebang")?;
    let line = commands::shown(&source[..end]);
    let (mut words, mut is_read_only) = (line.split_whitespace(), false);
    if words.next() != Some("#!lua") {
        return Err("ERR Unexpected engine in script shebang: Quorate has only lua".to_owned());
    }
    for word in words {
        let flags =
            word.strip_prefix("flags=").ok_or(format!("ERR Unknown lua shebang option: {word}"))?;
        for flag in flags.split_terminator(',') {
            match flag {
                "no-writes" => is_read_only = true,
                "allow-oom" | "allow-stale" | "no-cluster" | "allow-cross-slot-keys" => {}
                _ => return Err(format!("ERR Unexpected flag in script shebang: {flag}")),
            }
        }
    }
    Ok((&source[end..], is_read_only))
}
