//! The interpreter: Lua 5.1 with the environment of `prelude.lua`.

use std::collections::HashMap;

use mlua::chunk::ChunkMode;
use mlua::{Function, Lua, LuaOptions, StdLib, Table, Value};

use super::convert::{self, ReplyWriter};
use super::forecast::{ForecastRequest, ScriptForecast};
use super::job::SLICE;
use super::{CallHandler, ScriptEnd, ScriptEngine, ScriptInput, cjson, exceeded};
use crate::commands::REDIS_VERSION;
use crate::resp::{RespReplies, RespVersion};
use crate::store::operation::Text;
use crate::store::script_cache::sha1;

/// The most memory of the interpreter.
const MOST_BYTES: usize = 64 << 20;
/// An interpreter that holds more than this after a script is replaced.
const IDLE_BYTES: usize = 4 << 20;
const MOST_COMPILED: usize = 500;
const NAME: &str = "@user_script";

pub(super) struct Interpreter {
    lua: Lua,
    environment: Table,
    run: Function,
    /// By their digests.
    compiled: HashMap<String, Function>,
}

impl Interpreter {
    pub(super) fn new() -> mlua::Result<Interpreter> {
        let lua = Lua::new_with(StdLib::TABLE | StdLib::STRING | StdLib::MATH, LuaOptions::new())?;
        let digest = |lua: &Lua, text: Value| {
            Ok(lua.coerce_string(text)?.map_or_else(|| sha1(b""), |text| sha1(&text.as_bytes())))
        };
        let host = lua.create_table()?;
        host.set("version", REDIS_VERSION)?;
        host.set("null", Value::NULL)?;
        host.set("seed", crate::commands::seed() >> 33)?;
        host.set("sha1", lua.create_function(digest)?)?;
        host.set("line", lua.create_function(|lua, ()| Ok(line(lua)))?)?;
        // Called by the handler of errors, this returns the function that has failed.
        let source = |lua: &Lua, ()| Ok(lua.inspect_stack(2, |it| it.function()));
        host.set("source", lua.create_function(source)?)?;
        host.set("encode", lua.create_function(cjson::encode)?)?;
        host.set("decode", lua.create_function(cjson::decode)?)?;
        let (environment, run) =
            lua.load(include_str!("prelude.lua")).set_name("@prelude").call(host)?;
        lua.set_memory_limit(MOST_BYTES)?;
        Ok(Interpreter { lua, environment, run, compiled: HashMap::new() })
    }

    fn compile(&mut self, script: &ScriptInput<'_>) -> mlua::Result<Function> {
        if let Some(known) = self.compiled.get(script.digest) {
            return Ok(known.clone());
        }
        let chunk = self.lua.load(&script.source[..]).set_name(NAME).set_mode(ChunkMode::Text);
        let function = chunk.set_environment(self.environment.clone()).into_function()?;
        self.compiled.insert(script.digest.to_owned(), function.clone());
        Ok(function)
    }

    fn try_run(
        &mut self,
        script: &ScriptInput<'_>,
        call: CallHandler<'_>,
    ) -> mlua::Result<ScriptEnd> {
        let (function, lua) = (self.compile(script)?, &self.lua);
        let Some((keys, arguments)) = &script.inputs else { return Ok(Ok(Vec::new())) };
        let list = |texts: &[Text<'_>]| {
            let table = lua.create_table()?;
            texts.iter().try_for_each(|it| table.raw_push(lua.create_string(it)?)).map(|()| table)
        };
        let mut stopped = None;
        let (is_ok, result, version, is_raised): (bool, Value, u8, bool) = lua.scope(|scope| {
            let dispatch =
                scope.create_function_mut(|lua, (version, count, words): (u8, usize, Table)| {
                    let reply = match convert::words(count, &words)? {
                        Ok(words) => call(
                            protocol(version),
                            &words.iter().map(|it| &it[..]).collect::<Vec<_>>(),
                        ),
                        Err(error) => Ok(RespReplies::of_error(error)),
                    };
                    let reply =
                        reply.map_err(|error| mlua::Error::runtime(stopped.insert(error)))?;
                    convert::value(lua, &mut &reply[..])
                })?;
            self.run.call((function, dispatch, list(keys)?, list(arguments)?))
        })?;
        Ok(match (stopped, is_ok, result) {
            (Some(error), ..) => Err(error),
            (None, true, result) => {
                ReplyWriter::reply(&result, script.protocol, protocol(version))?
            }
            (None, false, Value::String(error)) => match error.to_string_lossy() {
                error if is_raised => Ok(RespReplies::of_error(&error)),
                error if error.contains("stack overflow") || error == "error in error handling" => {
                    Err(exceeded("stack overflow"))
                }
                error => Ok(RespReplies::of_error(&error)),
            },
            (None, false, _) => Err(out_of_memory()),
        })
    }
}

impl ScriptEngine for Interpreter {
    fn run(&mut self, script: &ScriptInput<'_>, call: CallHandler<'_>) -> ScriptEnd {
        let end = self.try_run(script, call).unwrap_or_else(|error| match error {
            mlua::Error::SyntaxError { message, .. } => {
                Err(format!("ERR Error compiling script (new function): {message}"))
            }
            mlua::Error::MemoryError(_) => Err(out_of_memory()),
            error => Err(exceeded(&error.to_string())),
        });
        if self.lua.used_memory() > IDLE_BYTES || self.compiled.len() > MOST_COMPILED {
            // Also undoes whatever a script has done to the collector.
            *self = Interpreter::new().map_err(|error| exceeded(&error.to_string()))?;
        }
        end
    }

    fn forecast(&mut self, request: ForecastRequest<'_>) -> Vec<Option<ScriptForecast>> {
        request.run(self, SLICE)
    }
}

fn out_of_memory() -> String {
    exceeded(&format!("it needs more than {} MiB of memory", MOST_BYTES >> 20))
}

fn protocol(version: u8) -> RespVersion {
    if version == 3 { RespVersion::Resp3 } else { RespVersion::Resp2 }
}

/// The line at which the script is. Lua has forgotten it after `return redis.call(…)`, which is a tail call.
fn line(lua: &Lua) -> Option<usize> {
    let of_script = |level| {
        lua.inspect_stack(level, |it| {
            it.current_line().filter(|_| it.source().source.as_deref() == Some(NAME))
        })
    };
    (0..8).map_while(of_script).flatten().next()
}
