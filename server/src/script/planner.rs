//! Chooses the scripts of a group that get a forecast (`forecast.rs`), and collects their keys.
//!
//! The worker first gets the declared keys. If its forecasts name other keys that exist, or fields of a large hash,
//! it gets those too, and forecasts the group again.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher;

use serde_bytes::Bytes;

use super::ScriptEngine;
use super::call_log::{digest_of, without_shebang};
use super::forecast::{
    ForecastRequest, ForecastSource, ForecastStep, JobForecasts, ScriptForecast,
};
use super::job::ScriptJob;
use crate::commands::{self, ParsedCommand, ScriptCommand};
use crate::resp::RespVersion;
use crate::store::Data;
use crate::store::excerpt::DataExcerpt;
use crate::store::operation::{StoreOperation, Text};

/// A request is full with so many steps or bytes. The calls of more steps would rarely fit into one entry.
const MOST_STEPS: usize = 256;
const MOST_BYTES: usize = 256 << 10;
/// A command with more keys or bytes is left out. A longer source is not sent.
const MOST_KEYS: usize = 64;
const LONGEST_COMMAND: usize = 32 << 10;
/// The planner follows so many mentions of keys and fields in one forecast. A script often names a key again.
const MOST_MENTIONS: usize = 4 * MOST_KEYS;
/// For so many runs, a script gets no forecast after a wrong one, and at most.
const PAUSE_RUNS: u32 = 8;
const LONGEST_PAUSE_RUNS: u32 = 1_024;
/// The most scripts about which the planner remembers something.
const MOST_SCRIPTS: usize = 1_024;
/// The most times that the worker forecasts a group again. The value of a key may name the next key.
const MOST_REPEATS: usize = 2;

/// Asks for forecasts, except for scripts whose forecasts have failed lately.
#[derive(Default)]
pub(crate) struct ForecastPlanner {
    /// By digest, the number of runs that still get no forecast.
    paused: HashMap<String, u32>,
    /// By digest, whether the script may draw random numbers.
    random: HashMap<String, bool>,
}

impl ForecastPlanner {
    /// The forecasts for the first jobs, if these run in their order on this data. Covers at least one job.
    pub(crate) fn forecast<'a>(
        &mut self,
        mut queued: impl Iterator<Item = &'a ScriptJob>,
        data: &'a Data,
        level: u32,
        engine: &mut dyn ScriptEngine,
    ) -> Vec<JobForecasts> {
        let mut plan = GroupPlan::new(data, level);
        for job in queued.by_ref() {
            plan.add_job(job, self);
            if plan.is_full() {
                break;
            }
        }

        if plan.planned.is_empty() {
            // Without forecasts, the size of a request does not limit the group.
            plan.jobs.extend(queued.map(|_| JobForecasts::default()));
            return plan.jobs;
        }

        let forecasts = plan.forecast(engine);
        let GroupPlan { request, mut jobs, planned, .. } = plan;
        let digests: Vec<String> = request.sources.into_iter().map(|it| it.digest).collect();
        if forecasts.is_empty() {
            // Any of these scripts may have ended the worker.
            for digest in &digests {
                self.pause(digest, LONGEST_PAUSE_RUNS);
            }
        } else if let Some(first_left) = planned.get(forecasts.len()) {
            // The worker has used the group's time up.
            jobs.truncate(first_left.job + 1);
            jobs[first_left.job].scripts.truncate(first_left.position);
            jobs[first_left.job].is_partial = true;
            jobs.pop_if(|job| job.scripts.is_empty());
        }

        for (script, forecast) in planned.iter().zip(forecasts) {
            if script.reads_large_hash {
                continue;
            }
            if forecast.is_none() {
                self.note_miss(&digests[script.source]);
            }
            jobs[script.job].scripts[script.position] = forecast;
        }
        jobs
    }

    /// Notes that a forecast for this script was of no use.
    pub(crate) fn note_miss(&mut self, digest: &str) {
        self.pause(digest, PAUSE_RUNS);
    }

    fn pause(&mut self, digest: &str, runs: u32) {
        if self.paused.len() >= MOST_SCRIPTS {
            self.paused.clear();
        }
        let left = self.paused.entry(digest.to_owned()).or_default();
        *left = LONGEST_PAUSE_RUNS.min(*left + runs);
    }

    /// Counts a run of the script, and returns whether that run may get a forecast.
    fn count_run(&mut self, digest: &str) -> bool {
        let Some(left @ 1..) = self.paused.get_mut(digest) else { return true };
        *left -= 1;
        false
    }

    /// A second run draws again, so a random branch that spoils its forecast would be taken too rarely.
    fn may_draw(&mut self, digest: &str, body: &[u8]) -> bool {
        if self.random.len() >= MOST_SCRIPTS {
            self.random.clear();
        }
        let search = || body.windows(6).any(|word| word == b"random");
        *self.random.entry(digest.to_owned()).or_insert_with(search)
    }

    /// The source of a script that the store knows, if it is fit for a forecast.
    fn source<'a>(
        &mut self,
        data: &'a Data,
        command: &ScriptCommand<'a>,
    ) -> Option<ForecastSource<'a>> {
        let digest = digest_of(command);
        let stored = data.scripts().get(digest.as_bytes())?;
        let source = if command.is_digest { stored } else { &command.script[..] };
        let (body, is_read_only) = without_shebang(source).ok()?;
        if self.may_draw(&digest, body) {
            return None;
        }

        let body = (body.len() <= LONGEST_COMMAND).then(|| Bytes::new(body));
        Some(ForecastSource { digest, body, is_read_only })
    }
}

/// A request while it grows.
struct GroupPlan<'a> {
    data: &'a Data,
    request: ForecastRequest<'a>,
    jobs: Vec<JobForecasts>,
    planned: Vec<PlannedScript>,
    /// By a command's text and whether that is a digest: the position in the request's sources.
    sources: HashMap<(Text<'a>, bool), Option<usize>>,
    /// By database and key: whether the worker will know the key after the steps so far.
    keys: HashMap<(u8, Cow<'a, [u8]>), bool>,
    /// A hash code for each field of a large hash that a step has named. A collision only spoils a forecast.
    fields: HashSet<u64>,
    /// The bytes of all commands and sources so far.
    bytes: usize,
}

/// Where the forecast for a step belongs.
struct PlannedScript {
    job: usize,
    position: usize,
    source: usize,
    database: u8,
    /// It reads more of a hash than the worker has. Its forecast is dropped, and its other runs keep theirs.
    reads_large_hash: bool,
}

impl<'a> GroupPlan<'a> {
    fn new(data: &'a Data, level: u32) -> GroupPlan<'a> {
        let excerpt = DataExcerpt::new(data);
        GroupPlan {
            data,
            request: ForecastRequest { excerpt, level, sources: Vec::new(), steps: Vec::new() },
            jobs: Vec::new(),
            planned: Vec::new(),
            sources: HashMap::new(),
            keys: HashMap::new(),
            fields: HashSet::new(),
            bytes: 0,
        }
    }

    fn is_full(&self) -> bool {
        self.request.steps.len() >= MOST_STEPS || !self.has_room()
    }

    fn has_room(&self) -> bool {
        self.bytes + self.request.excerpt.bytes() < MOST_BYTES
    }

    fn forecast(&mut self, engine: &mut dyn ScriptEngine) -> Vec<Option<ScriptForecast>> {
        let mut forecasts = engine.forecast(self.request.clone());
        for _ in 0..MOST_REPEATS {
            if !self.add_undeclared(&forecasts) {
                break;
            }
            forecasts = engine.forecast(self.request.clone());
        }
        forecasts
    }

    /// Copies the further keys and fields that these forecasts name. Returns whether the worker has missed one.
    fn add_undeclared(&mut self, forecasts: &[Option<ScriptForecast>]) -> bool {
        let before = self.request.excerpt.bytes();
        for (at, forecast) in forecasts.iter().enumerate().take(self.planned.len()) {
            let database = self.planned[at].database;
            let operations = forecast.iter().flat_map(ScriptForecast::operations);
            let operations = Vec::from_iter(operations.take(MOST_MENTIONS));

            let is_partial = |key: Text<'_>| DataExcerpt::lacks_fields(self.data, database, key);
            self.planned[at].reads_large_hash |=
                operations.iter().filter_map(StoreOperation::whole_hash).any(is_partial);

            let mentions = operations.iter().flat_map(StoreOperation::keys_and_fields);
            for (key, field) in mentions.take(MOST_MENTIONS) {
                if self.has_room() && self.add_key(database, key.to_vec().into()) {
                    self.add_field(database, key, field);
                }
            }
        }
        self.request.excerpt.bytes() > before
    }

    /// Copies a field of a large hash, unless an earlier step has named it.
    fn add_field(&mut self, database: u8, key: &[u8], field: Option<Text<'_>>) {
        if let Some(name) = field
            && DataExcerpt::lacks_fields(self.data, database, key)
            && self.fields.insert(self.fields.hasher().hash_one((database, key, name)))
        {
            self.request.excerpt.add_field(self.data, database, key, name);
        }
    }

    fn add_job(&mut self, job: &'a ScriptJob, planner: &mut ForecastPlanner) {
        let job_number = self.jobs.len();
        let mut forecasts = JobForecasts::default();
        let mut database = job.database;

        for request in commands::known(&job.requests) {
            if self.is_full() {
                forecasts.is_partial = self.planned.last().is_some_and(|it| it.job == job_number);
                break;
            }

            self.bytes += request.length;
            let is_short = request.length <= LONGEST_COMMAND;
            match request.parsed {
                ParsedCommand::Store(StoreOperation::Select(chosen)) => database = chosen,
                ParsedCommand::Store(write) if !write.is_read() => {
                    let keys = write.keys().unwrap_or_default();
                    let is_known = self.add_keys(database, &keys, is_short);
                    if is_known {
                        for (key, field) in write.keys_and_fields().into_iter().take(MOST_KEYS) {
                            self.add_field(database, key, field);
                        }
                        self.request.steps.push((database, ForecastStep::Write(write)));
                    }
                }
                ParsedCommand::Script(command) => {
                    let source = if is_short { self.source_of(&command, planner) } else { None };
                    let source =
                        source.filter(|at| planner.count_run(&self.request.sources[*at].digest));
                    if let Some(source) = self.add_script(command, source, database, job.protocol) {
                        let position = forecasts.scripts.len();
                        self.planned.push(PlannedScript {
                            job: job_number,
                            position,
                            source,
                            database,
                            reads_large_hash: false,
                        });
                    }
                    forecasts.scripts.push_back(None);
                }
                ParsedCommand::Store(_) | ParsedCommand::Connection | ParsedCommand::Wrong(_) => {}
            }
        }

        self.jobs.push(forecasts);
    }

    /// Returns the source if the script has become a step.
    fn add_script(
        &mut self,
        command: ScriptCommand<'a>,
        source: Option<usize>,
        database: u8,
        protocol: RespVersion,
    ) -> Option<usize> {
        let inputs = command.inputs?;
        let (keys, _) = &inputs;
        if !self.add_keys(database, keys, source.is_some()) {
            return None;
        }

        let source = source?;
        let step = ForecastStep::Script { source, inputs, protocol, may_write: command.may_write };
        self.request.steps.push((database, step));
        Some(source)
    }

    /// Copies the keys of a command, and returns whether the worker can run it. If not, the worker misses the
    /// command's writes, so no later step may use these keys.
    fn add_keys(&mut self, database: u8, keys: &[Text<'a>], is_wanted: bool) -> bool {
        let is_known = is_wanted
            && keys.len() <= MOST_KEYS
            && keys.iter().all(|key| self.add_key(database, key[..].into()));
        if !is_known {
            let unknown = |key: &Text<'a>| ((database, key[..].into()), false);
            self.keys.extend(keys.iter().take(MOST_KEYS).map(unknown));
        }
        is_known
    }

    /// Copies a key unless an earlier step has named it. Returns whether the worker will know the key.
    fn add_key(&mut self, database: u8, key: Cow<'a, [u8]>) -> bool {
        let known = self.keys.entry((database, key));
        *known.or_insert_with_key(|(_, key)| self.request.excerpt.add(self.data, database, key))
    }

    /// The position of the script among the request's sources. `None` if it can get no forecast.
    fn source_of(
        &mut self,
        command: &ScriptCommand<'a>,
        planner: &mut ForecastPlanner,
    ) -> Option<usize> {
        *self.sources.entry((command.script, command.is_digest)).or_insert_with(|| {
            let source = planner.source(self.data, command)?;
            self.bytes += source.body.map_or(0, |body| body.len());
            self.request.sources.push(source);
            Some(self.request.sources.len() - 1)
        })
    }
}
