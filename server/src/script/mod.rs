//! Runs Lua scripts. `store/effects.rs` says how their effects reach the other nodes.
//!
//! The interpreter runs in a process of its own (`worker.rs`). Nothing inside a process can interrupt a
//! pattern that backtracks, or survive an overflow of the C stack. And the interpreter is old C code, so that process
//! can reach neither the node nor its files (`confine`).

mod call_log;
mod cjson;
mod confine;
mod convert;
mod digits;
mod forecast;
#[cfg(test)]
mod forecast_tests;
pub(crate) mod job;
#[cfg(test)]
mod level_3_tests;
#[cfg(test)]
mod level_4_tests;
mod lua;
mod numbers;
pub(crate) mod planner;
#[cfg(test)]
mod tests;
mod timer;
#[cfg(test)]
mod undo_tests;
#[cfg(test)]
mod unpack_tests;
pub(crate) mod worker;

use serde::{Deserialize, Serialize};

use self::forecast::{ForecastRequest, ScriptForecast};
use crate::resp::RespVersion;
use crate::store::operation::Text;

/// Begins the error of a script that is no valid Lua.
const NOT_COMPILED: &str = "ERR Error compiling script (new function)";

/// A script and its inputs.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ScriptInput<'a> {
    digest: &'a str,
    #[serde(borrow)]
    source: Text<'a>,
    /// `KEYS` and `ARGV`. Without them, the script is only compiled.
    #[serde(borrow)]
    inputs: Option<(Vec<Text<'a>>, Vec<Text<'a>>)>,
    /// The protocol of the client.
    protocol: RespVersion,
}

/// The script's reply. An error is the text for the client, and means that no effect of the script counts.
type ScriptEnd = Result<Vec<u8>, String>;

/// Answers `redis.call`. An error ends the script.
type CallHandler<'a> = &'a mut dyn FnMut(RespVersion, &[&[u8]]) -> Result<Vec<u8>, String>;

/// The interpreter, in this process or in another one.
pub(crate) trait ScriptEngine {
    fn run(&mut self, script: &ScriptInput<'_>, call: CallHandler<'_>) -> ScriptEnd;

    /// The forecasts for the first scripts of the request. Empty if the interpreter has failed.
    fn forecast(&mut self, request: ForecastRequest<'_>) -> Vec<Option<ScriptForecast>>;
}

/// The error of a script that has passed a limit.
fn exceeded(what: &str) -> String {
    format!("ERR the script was stopped, and nothing was changed: {what}")
}
