//! Converts between Lua's values and the Redis protocol, by the rules of Redis.

use mlua::{Lua, Table, Value};

use super::numbers::{argument_text, reply_text};
use super::{ScriptEnd, exceeded};
use crate::resp::request::{LONGEST_REQUEST, integer};
use crate::resp::{LONGEST_REPLY, RespReplies, RespVersion};

/// The deepest nesting of tables in a reply.
const DEEPEST: usize = 100;

/// The arguments of `redis.call`, or the error that it replies.
pub(super) fn words(
    count: usize,
    table: &Table,
) -> mlua::Result<Result<Vec<Vec<u8>>, &'static str>> {
    if count == 0 {
        return Ok(Err("ERR Please specify at least one argument for this call"));
    }

    let mut words = Vec::with_capacity(count);
    let mut bytes = 0;
    for position in 1..=count {
        let word = match table.raw_get(position)? {
            Value::String(text) => text.as_bytes().to_vec(),
            Value::Integer(number) => argument_text(number as f64).into(),
            Value::Number(number) => argument_text(number).into(),
            _ => return Ok(Err("ERR Command arguments must be strings or integers")),
        };

        bytes += word.len();
        if bytes > LONGEST_REQUEST {
            return Err(mlua::Error::MemoryError(String::new()));
        }
        words.push(word);
    }
    Ok(Ok(words))
}

/// Takes the first reply of the store, as a value for the script.
pub(super) fn value(lua: &Lua, replies: &mut &[u8]) -> mlua::Result<Value> {
    let end = replies.iter().position(|byte| *byte == b'\r').ok_or_else(damaged)?;
    let (kind, line) = replies[..end].split_first().ok_or_else(damaged)?;
    *replies = replies.get(end + 2..).unwrap_or_default();

    let with = |name: &str, value: Value| lua.create_table_from([(name, value)]).map(Value::Table);
    let text = |text: &[u8]| lua.create_string(text).map(Value::String);
    let count = integer(line).and_then(|count| usize::try_from(count).ok());

    match (kind, count) {
        (b'+', _) => with("ok", text(line)?),
        (b'-', _) => with("err", text(line)?),
        (b':', _) => Ok(Value::Number(integer(line).ok_or_else(damaged)? as f64)),
        (b'$', Some(length)) => {
            let with_line_end = replies.split_off(..length + 2).ok_or_else(damaged)?;
            text(&with_line_end[..length])
        }
        (b'*', Some(count)) => {
            let table = lua.create_table()?;
            for position in 1..=count {
                table.raw_set(position, value(lua, replies)?)?;
            }
            Ok(Value::Table(table))
        }
        (b'%', Some(count)) => {
            let table = lua.create_table()?;
            for _ in 0..count {
                let name = value(lua, replies)?;
                table.raw_set(name, value(lua, replies)?)?;
            }
            with("map", Value::Table(table))
        }
        (b'_', _) => Ok(Value::Nil),
        _ => Ok(Value::Boolean(false)),
    }
}

fn damaged() -> mlua::Error {
    mlua::Error::runtime("the reply is damaged")
}

/// Writes the result of a script as a reply.
pub(super) struct ReplyWriter {
    replies: RespReplies,
    /// What the script has chosen with `redis.setresp`.
    script: RespVersion,
    is_too_large: bool,
}

impl ReplyWriter {
    pub(super) fn reply(
        result: &Value,
        client: RespVersion,
        script: RespVersion,
    ) -> mlua::Result<ScriptEnd> {
        let mut writer =
            ReplyWriter { replies: RespReplies::new(client), script, is_too_large: false };
        writer.write(result, 0)?;

        if writer.is_too_large {
            return Ok(Err(exceeded("its reply has more than 64 MiB, or more than 100 levels")));
        }
        Ok(Ok(writer.replies.bytes))
    }

    fn write(&mut self, value: &Value, depth: usize) -> mlua::Result<()> {
        let length = value.as_string().map_or(0, |text| text.as_bytes().len());
        self.is_too_large |= depth > DEEPEST || self.replies.bytes.len() + length > LONGEST_REPLY;
        if self.is_too_large {
            return Ok(());
        }

        let script_has_resp3 = self.script == RespVersion::Resp3;
        let client_has_resp3 = self.replies.protocol == RespVersion::Resp3;
        match value {
            Value::String(text) => self.replies.bulk(text.as_bytes()),
            Value::Integer(number) => self.replies.integer(*number),
            Value::Number(number) => self.replies.integer(*number as i64),
            Value::Boolean(it) if script_has_resp3 && client_has_resp3 => {
                self.replies.line('#', if *it { "t" } else { "f" });
            }
            Value::Boolean(it) if *it || script_has_resp3 => self.replies.integer((*it).into()),
            Value::Table(table) => self.write_table(table, depth + 1)?,
            _ => self.replies.null(),
        }
        Ok(())
    }

    fn write_table(&mut self, table: &Table, depth: usize) -> mlua::Result<()> {
        let is_resp3 = self.replies.protocol == RespVersion::Resp3;
        let size = |table: &Table| table.pairs::<Value, Value>().count();

        if let Value::String(text) = table.raw_get("err")? {
            self.replies.error(&text.to_string_lossy());
        } else if let Value::String(text) = table.raw_get("ok")? {
            self.replies.simple(&text.to_string_lossy().replace(['\r', '\n'], " "));
        } else if let Some(number) = number(&table.raw_get("double")?) {
            if is_resp3 {
                self.replies.line(',', &reply_text(number))
            } else {
                self.replies.bulk(reply_text(number))
            }
        } else if let Value::Table(map) = table.raw_get("map")? {
            self.replies.map(size(&map));
            map.for_each(|name: Value, value: Value| {
                self.write(&name, depth)?;
                self.write(&value, depth)
            })?;
        } else if let Value::Table(set) = table.raw_get("set")? {
            self.replies.length_line(if is_resp3 { '~' } else { '*' }, size(&set));
            set.for_each(|member: Value, _: Value| self.write(&member, depth))?;
        } else {
            // A list ends at its first nil.
            self.replies.array(table.sequence_values::<Value>().count());
            for element in table.sequence_values() {
                self.write(&element?, depth)?;
            }
        }
        Ok(())
    }
}

fn number(value: &Value) -> Option<f64> {
    match value {
        Value::Integer(number) => Some(*number as f64),
        Value::Number(number) => Some(*number),
        _ => None,
    }
}
