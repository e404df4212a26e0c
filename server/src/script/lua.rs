//! The interpreter: Lua 5.1 with the environment of `prelude.lua`.

use std::collections::HashMap;

use mlua::chunk::ChunkMode;
use mlua::{Function, Lua, LuaOptions, StdLib, Table, Value};

use super::convert::{self, ReplyWriter};
use super::forecast::{ForecastRequest, ScriptForecast};
use super::job::SLICE;
use super::{CallHandler, NOT_COMPILED, ScriptEnd, ScriptEngine, ScriptInput, cjson, exceeded};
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
        let host = host(&lua)?;
        let (environment, run) =
            lua.load(include_str!("prelude.lua")).set_name("@prelude").call(host)?;
        lua.set_memory_limit(MOST_BYTES)?;
        Ok(Interpreter { lua, environment, run, compiled: HashMap::new() })
    }

    pub(super) fn has_compiled(&self, digest: &str) -> bool {
        self.compiled.contains_key(digest)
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

    /// The outer error is the interpreter's own. The inner one has ended the script.
    fn try_run(
        &mut self,
        script: &ScriptInput<'_>,
        call: CallHandler<'_>,
    ) -> mlua::Result<ScriptEnd> {
        let function = self.compile(script)?;
        // `SCRIPT LOAD` has no inputs, and only compiles.
        let Some((keys, arguments)) = &script.inputs else { return Ok(Ok(Vec::new())) };

        // The error with which a call has ended the script.
        let mut stopped = None;
        let lua = &self.lua;
        // The results of `run` in `prelude.lua`. `version` is the protocol that the script has chosen.
        let (is_ok, result, version, is_raised): (bool, Value, u8, bool) = lua.scope(|scope| {
            let dispatch =
                scope.create_function_mut(|lua, (version, count, words): (u8, usize, Table)| {
                    match pass_on(call, protocol(version), count, &words)? {
                        Ok(reply) => convert::value(lua, &mut &reply[..]),
                        Err(error) => Err(mlua::Error::runtime(stopped.insert(error))),
                    }
                })?;
            self.run.call((function, dispatch, list(lua, keys)?, list(lua, arguments)?))
        })?;

        if let Some(error) = stopped {
            return Ok(Err(error));
        }
        if !is_ok {
            return Ok(failure(&result, is_raised));
        }
        ReplyWriter::reply(&result, script.protocol, protocol(version))
    }
}

impl ScriptEngine for Interpreter {
    fn run(&mut self, script: &ScriptInput<'_>, call: CallHandler<'_>) -> ScriptEnd {
        let end = self.try_run(script, call).unwrap_or_else(|error| match error {
            mlua::Error::SyntaxError { message, .. } => Err(format!("{NOT_COMPILED}: {message}")),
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

/// The values and functions of this program that the prelude needs.
fn host(lua: &Lua) -> mlua::Result<Table> {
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

    let unpack = lua.load(include_str!("unpack.lua")).set_name("@unpack");
    host.set("unpack", unpack.call::<Function>(lua.create_function(callee)?)?)?;
    Ok(host)
}

/// The name by which `unpack.lua` was called, and whether as a method. Lua's own errors name a function so.
fn callee(lua: &Lua, (): ()) -> mlua::Result<(String, bool)> {
    let named = lua.inspect_stack(1, |it| {
        let names = it.names();
        Some((names.name?.into_owned(), names.name_what == Some("method")))
    });
    if let Some(Some(named)) = named {
        return Ok(named);
    }

    // A tail call has lost the name. A call by `pcall` never had one.
    let is_tail_call = lua.inspect_stack(2, |it| it.source().what == "tail") == Some(true);
    let name = if is_tail_call { "unpack" } else { "?" };
    Ok((name.to_owned(), false))
}

fn digest(lua: &Lua, text: Value) -> mlua::Result<String> {
    Ok(match lua.coerce_string(text)? {
        Some(text) => sha1(&text.as_bytes()),
        None => sha1(b""),
    })
}

/// `KEYS` or `ARGV`.
fn list(lua: &Lua, texts: &[Text<'_>]) -> mlua::Result<Table> {
    let table = lua.create_table_with_capacity(texts.len(), 0)?;
    for text in texts {
        table.raw_push(lua.create_string(text)?)?;
    }
    Ok(table)
}

/// Passes the arguments of `redis.call` on to its handler, and returns the answer.
fn pass_on(
    call: CallHandler<'_>,
    protocol: RespVersion,
    count: usize,
    arguments: &Table,
) -> mlua::Result<ScriptEnd> {
    Ok(match convert::words(count, arguments)? {
        Ok(words) => {
            let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
            call(protocol, &words)
        }
        Err(error) => Ok(RespReplies::of_error(error)),
    })
}

/// The end of a script that has failed with this value.
fn failure(error: &Value, is_raised: bool) -> ScriptEnd {
    let Value::String(error) = error else { return Err(out_of_memory()) };
    let error = error.to_string_lossy();

    let names_overflow = error.contains("stack overflow") || error == "error in error handling";
    if names_overflow && !is_raised {
        return Err(exceeded("stack overflow"));
    }
    Ok(RespReplies::of_error(&error))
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
            let is_script = it.source().source.as_deref() == Some(NAME);
            if is_script { it.current_line() } else { None }
        })
    };
    (0..8).map_while(of_script).flatten().next()
}
