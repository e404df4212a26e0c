//! Runs many scripts in one round trip to the worker, where each `redis.call` would take one.
//!
//! The worker gets the scripts of a group with a copy of their keys, and answers their calls itself.
//! For each script it returns a *forecast*: the calls, the replies that it gave, and the result. The node trusts
//! none of these replies. It executes the calls on its own data, and takes the result only if every reply is the
//! same. Otherwise it runs the script call by call. So a wrong forecast costs only time.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use serde_bytes::{ByteBuf, Bytes};

use super::call_log::CallLog;
use super::lua::Interpreter;
use super::{CallHandler, ScriptEngine, ScriptInput};
use crate::commands::{self, ParsedCommand};
use crate::resp::RespVersion;
use crate::store::excerpt::DataExcerpt;
use crate::store::operation::{StoreOperation, Text};

/// The most bytes of one forecast, and the most by which the worker's copy may grow.
const FORECAST_BYTES: usize = 32 << 10;
const MOST_GROWTH: u64 = 4 << 20;

/// What the worker needs for the forecasts of a group.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ForecastRequest<'a> {
    pub(super) excerpt: DataExcerpt,
    pub(super) level: u32,
    #[serde(borrow)]
    pub(super) sources: Vec<ForecastSource<'a>>,
    /// Each step with its database.
    #[serde(borrow)]
    pub(super) steps: Vec<(u8, ForecastStep<'a>)>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ForecastSource<'a> {
    pub(super) digest: String,
    /// `None` for a long script. It gets a forecast only if the worker has compiled it before.
    #[serde(borrow)]
    pub(super) body: Option<Text<'a>>,
    pub(super) is_read_only: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) enum ForecastStep<'a> {
    /// A plain command between scripts.
    Write(#[serde(borrow)] StoreOperation<'a>),
    Script {
        /// A position in the request's sources.
        source: usize,
        #[serde(borrow)]
        inputs: (Vec<Text<'a>>, Vec<Text<'a>>),
        protocol: RespVersion,
        may_write: bool,
    },
}

/// One run of a script on the worker's copy.
#[derive(Serialize, Deserialize)]
pub(crate) struct ScriptForecast {
    /// Each [`ForecastCall`], encoded.
    calls: ByteBuf,
    result: ByteBuf,
}

#[derive(Serialize, Deserialize)]
struct ForecastCall<'a> {
    protocol: RespVersion,
    #[serde(borrow)]
    words: Vec<Text<'a>>,
    #[serde(borrow)]
    reply: Text<'a>,
}

/// The forecasts for one job.
#[derive(Default)]
pub(crate) struct JobForecasts {
    /// One place for each of the job's first commands that need the interpreter.
    pub(super) scripts: VecDeque<Option<ScriptForecast>>,
    /// Whether the request had no room for the rest of the job.
    pub(super) is_partial: bool,
}

impl JobForecasts {
    pub(crate) fn is_empty(&self) -> bool {
        self.scripts.iter().all(Option::is_none)
    }
}

impl ForecastRequest<'_> {
    /// Runs the scripts in their order, and begins none after a slice of time. One that passes a limit gets `None`.
    pub(super) fn run(self, lua: &mut Interpreter, slice: Duration) -> Vec<Option<ScriptForecast>> {
        let began = Instant::now();
        let Ok(mut data) = self.excerpt.to_data() else { return Vec::new() };
        let mut log = CallLog::new(&mut data, self.level, MOST_GROWTH);

        let mut forecasts = Vec::new();
        for (mut database, step) in self.steps {
            match step {
                // After a failure, the node finds the later forecasts wrong.
                ForecastStep::Write(write) => {
                    let _ = log.call(&mut database, RespVersion::Resp2, write);
                }
                ForecastStep::Script { source, inputs, protocol, may_write } => {
                    let ForecastSource { digest, body, is_read_only } = &self.sources[source];
                    if body.is_none() && !lua.has_compiled(digest) {
                        forecasts.push(None);
                        continue;
                    }

                    let source = body.unwrap_or_default();
                    let script = ScriptInput { digest, source, inputs: Some(inputs), protocol };
                    let may_write = may_write && !is_read_only;
                    let answer: CallHandler<'_> = &mut |protocol, words| {
                        log.answer(&mut database, protocol, words, may_write)
                    };
                    forecasts.push(ScriptForecast::record(lua, &script, answer));

                    if began.elapsed() >= slice {
                        break;
                    }
                }
            }
        }
        forecasts
    }
}

impl<'a> ForecastCall<'a> {
    fn operation(&self) -> Option<StoreOperation<'a>> {
        let words: Vec<&[u8]> = self.words.iter().map(|word| &word[..]).collect();
        let (_, arguments) = words.split_first()?;
        match commands::parse(commands::find(&words).ok()?, arguments) {
            ParsedCommand::Store(operation) => Some(operation),
            _ => None,
        }
    }
}

impl ScriptForecast {
    fn record(
        engine: &mut dyn ScriptEngine,
        script: &ScriptInput<'_>,
        answer: CallHandler<'_>,
    ) -> Option<ScriptForecast> {
        let mut calls = Vec::with_capacity(256);
        let end = engine.run(script, &mut |protocol, words| {
            let reply = answer(protocol, words)?;
            let bytes = words.iter().map(|word| word.len() + 1).sum::<usize>() + reply.len();
            if calls.len() + bytes > FORECAST_BYTES {
                return Err("the forecast is too long".to_owned());
            }

            let words = words.iter().map(|word| Bytes::new(word)).collect();
            let call = ForecastCall { protocol, words, reply: Bytes::new(&reply) };
            postcard::to_extend(&call, &mut calls).expect("a call is plain data");
            Ok(reply)
        });

        let result = end.ok().filter(|result| calls.len() + result.len() <= FORECAST_BYTES)?;
        Some(ScriptForecast { calls: calls.into(), result: result.into() })
    }

    /// What the calls ask of the store.
    pub(super) fn operations(&self) -> impl Iterator<Item = StoreOperation<'_>> {
        let mut rest = &self.calls[..];
        let calls = std::iter::from_fn(move || {
            let call: ForecastCall<'_>;
            (call, rest) = postcard::take_from_bytes(rest).ok()?;
            Some(call)
        });
        calls.filter_map(|call| call.operation())
    }

    /// Makes the calls, and returns the script's result if each gets the same reply again.
    pub(super) fn confirm(self, answer: CallHandler<'_>) -> Option<Vec<u8>> {
        let mut rest = &self.calls[..];
        while !rest.is_empty() {
            let (call, later) = postcard::take_from_bytes::<ForecastCall<'_>>(rest).ok()?;
            rest = later;

            let words: Vec<&[u8]> = call.words.iter().map(|word| &word[..]).collect();
            if words.is_empty() {
                return None;
            }
            let reply = answer(call.protocol, &words).ok()?;
            if reply[..] != call.reply[..] {
                return None;
            }
        }
        Some(self.result.into_vec())
    }
}
