//! Executes the calls of scripts on a copy of the data, and records them for the log.

use std::collections::BTreeSet;

use serde_bytes::Bytes;

use super::forecast::ScriptForecast;
use super::job::{OwnedWatch, unchanged};
use super::{NOT_COMPILED, ScriptEnd, ScriptEngine, ScriptInput, exceeded};
use crate::commands::table::CommandGroup;
use crate::commands::{self, ParsedCommand, ScriptCommand};
use crate::resp::request::LONGEST_REQUEST;
use crate::resp::{LONGEST_REPLY, RespReplies, RespVersion};
use crate::store::Data;
use crate::store::effects::{OUT_OF_MEMORY, ScriptCall};
use crate::store::entry::{self, ClusterMillis};
use crate::store::execution::{BatchRun, WORK};
use crate::store::operation::StoreOperation;
use crate::store::script_cache::sha1;

const CALL_NOT_UPGRADED: &str =
    "TRYAGAIN nothing was changed: a command of this script needs all nodes to be upgraded";
/// The most calls of a job.
const MOST_CALLS: usize = 100_000;
/// A script runs again if a key has ended before its entry, to which it gave at least so many milliseconds.
const GUARDED_LIFE: u64 = 50;

/// The calls so far, and the data after them.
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
pub(super) struct CallCheckpoint {
    data: Data,
    call_bytes: usize,
    count: usize,
    work: u64,
}

impl<'a> CallLog<'a> {
    /// Begins calls at the data's time, which may add so many bytes.
    pub(super) fn new(data: &'a mut Data, level: u32, most_growth: u64) -> CallLog<'a> {
        let time = data.time();
        let limit = data.bytes() + most_growth;
        data.set_script_time(Some(time));

        CallLog {
            data,
            time,
            level,
            limit,
            calls: Vec::new(),
            count: 0,
            work: WORK,
            ending: BTreeSet::new(),
            missed: Vec::new(),
        }
    }

    /// Ends the calls. Returns them as a batch for the log, and the digests of the scripts with wrong forecasts.
    pub(super) fn finish(self, is_late: bool) -> (Option<Vec<u8>>, Vec<String>) {
        self.data.set_script_time(None);
        if self.count == 0 {
            return (None, self.missed);
        }

        let batch = entry::calls(self.time, is_late, self.count, &self.calls);
        (Some(batch), self.missed)
    }

    pub(super) fn call_bytes(&self) -> usize {
        self.calls.len()
    }

    pub(super) fn work_done(&self) -> u64 {
        WORK - self.work
    }

    pub(super) fn checkpoint(&self) -> CallCheckpoint {
        CallCheckpoint {
            data: self.data.clone(),
            call_bytes: self.calls.len(),
            count: self.count,
            work: self.work,
        }
    }

    pub(super) fn roll_back(&mut self, to: CallCheckpoint) {
        *self.data = to.data;
        self.calls.truncate(to.call_bytes);
        self.count = to.count;
        self.work = to.work;
    }

    /// Adds a call that fails if one of these keys has ended before the entry.
    pub(super) fn guard_ends(&mut self) {
        let mut guarded = Vec::new();
        for (database, key) in &self.ending {
            if self.data.end_of(*database, key) >= Some(self.time + GUARDED_LIFE) {
                // No version is above this generation, so only the key's absence counts as a change.
                guarded.push(OwnedWatch {
                    database: *database,
                    key: key.clone(),
                    since: u64::MAX,
                    existed: true,
                });
            }
        }

        if !guarded.is_empty() {
            // Past a limit of scripts, their replies still hold.
            let _ = self.call(&mut 0, RespVersion::Resp2, unchanged(&guarded));
        }
    }

    /// Executes an operation, records it, and returns its reply. `SELECT` changes `database`.
    pub(super) fn call(
        &mut self,
        database: &mut u8,
        protocol: RespVersion,
        mut operation: StoreOperation<'_>,
    ) -> ScriptEnd {
        if self.level < operation.level() {
            return Err(CALL_NOT_UPGRADED.into());
        }

        if let Some((key, is_relative)) = operation.new_end()
            && !is_relative
        {
            self.ending.insert((*database, key.to_vec()));
        }

        let mut room = |length| length <= LONGEST_REPLY;
        let mut run = BatchRun::new(protocol, *database, self.time, &mut room);
        run.work = self.work;
        run.level = self.level;
        if let StoreOperation::RandomName(seed) = &mut operation {
            *seed = self.data.seed_for_script(*seed, &mut run);
        }

        let seen = match self.data.call(self.limit, &operation, &mut run) {
            Ok(seen) => seen,
            Err(OUT_OF_MEMORY) => return Err(exceeded("it adds more than 64 MiB of data")),
            Err(_) => return Err(exceeded("it visits or copies too much data")),
        };
        if let Some(limit) = run.passed_limit {
            return Err(exceeded(limit.trim_start_matches("ERR ")));
        }

        let call = ScriptCall { database: *database, protocol, operation, seen };
        postcard::to_extend(&call, &mut self.calls).expect("a call is plain data");
        self.count += 1;
        self.work = run.work;
        *database = run.database;

        if self.count > MOST_CALLS || self.calls.len() > LONGEST_REQUEST {
            return Err(exceeded(
                "it makes more than 100,000 calls, or they have more than 32 MiB",
            ));
        }
        Ok(run.replies.bytes)
    }

    /// Runs a script, or only loads it, and returns its reply.
    pub(super) fn script(
        &mut self,
        command: ScriptCommand<'_>,
        mut database: u8,
        protocol: RespVersion,
        forecast: Option<ScriptForecast>,
        engine: &mut dyn ScriptEngine,
    ) -> ScriptEnd {
        let digest = digest_of(&command);
        let ScriptCommand { script, is_digest, inputs, may_write } = command;
        let is_load = inputs.is_none();

        // The source borrows from a clone, because the calls change the data.
        let scripts = self.data.scripts().clone();
        let known = scripts.get(digest.as_bytes());
        if is_digest {
            // The log then checks that the script is known, or that it is not.
            let check = StoreOperation::HasScripts(vec![Bytes::new(digest.as_bytes())]);
            self.call(&mut database, protocol, check)?;
        }
        let source = if is_digest { known } else { Some(&script[..]) };
        let Some(source) = source else {
            return Ok(RespReplies::of_error("NOSCRIPT No matching script. Please use EVAL."));
        };

        let (body, is_read_only) = match without_shebang(source) {
            Ok(parts) => parts,
            Err(error) => return Ok(RespReplies::of_error(&error)),
        };
        let run = ScriptInput { digest: &digest, source: Bytes::new(body), inputs, protocol };
        let may_write = may_write && !is_read_only;
        let confirmed = forecast.and_then(|it| self.confirm(it, &digest, database, may_write));
        let end = match confirmed {
            Some(reply) => Ok(reply),
            // Only a script that compiles is stored.
            None if is_load && known.is_some() => Ok(Vec::new()),
            None => engine.run(&run, &mut |protocol, words| {
                self.answer(&mut database, protocol, words, may_write)
            }),
        };
        let reply = match end {
            // As in Redis, this error does not abort a transaction, and the script is not stored.
            Err(error) if error.starts_with(NOT_COMPILED) => {
                return Ok(RespReplies::of_error(&error));
            }
            end => end?,
        };

        if is_load {
            self.call(&mut database, protocol, StoreOperation::PinScript(script))?;
        } else if known.is_none() {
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
                // This ends a forecast. In a real run, `worker.rs` answers.
                ("INFO", _) => return Err("ERR only the node can answer INFO".to_owned()),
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
    if command.is_digest {
        commands::shown(command.script).to_lowercase()
    } else {
        sha1(command.script)
    }
}

/// The source after a first line such as `#!lua flags=no-writes`, and whether that line forbids writes.
pub(super) fn without_shebang(source: &[u8]) -> Result<(&[u8], bool), String> {
    if !source.starts_with(b"#!") {
        return Ok((source, false));
    }
    let end = source.iter().position(|byte| *byte == b'\n').ok_or("ERR Invalid script shebang")?;
    let line = commands::shown(&source[..end]);
    let mut words = line.split_whitespace();
    if words.next() != Some("#!lua") {
        return Err("ERR Unexpected engine in script shebang: Quorate has only lua".to_owned());
    }

    let mut is_read_only = false;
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
