//! `cjson.encode` and `cjson.decode`. Lua's strings are bytes, so `serde_json`, which needs UTF-8, does not fit.

use mlua::{Lua, LuaString, Table, Value};

use crate::resp::LONGEST_REPLY;

/// The deepest nesting, as in cjson.
const DEEPEST: usize = 1_000;
/// Bytes with a short escape, and the letters of these escapes.
const ESCAPED: &[u8] = b"\"\\/\x08\x0c\n\r\t";
const LETTERS: &[u8] = b"\"\\/bfnrt";

enum JsonError {
    /// The script may catch this error.
    Invalid(String),
    Lua(mlua::Error),
}

impl From<mlua::Error> for JsonError {
    fn from(error: mlua::Error) -> JsonError {
        JsonError::Lua(error)
    }
}

/// A result or an error, for the prelude.
fn returned(outcome: Result<Value, JsonError>) -> mlua::Result<(Value, Option<String>)> {
    match outcome {
        Ok(value) => Ok((value, None)),
        Err(JsonError::Invalid(error)) => Ok((Value::Nil, Some(error))),
        Err(JsonError::Lua(error)) => Err(error),
    }
}

pub(super) fn encode(lua: &Lua, value: Value) -> mlua::Result<(Value, Option<String>)> {
    returned(to_json(lua, &value))
}

pub(super) fn decode(lua: &Lua, text: Value) -> mlua::Result<(Value, Option<String>)> {
    let Some(text) = lua.coerce_string(text)? else {
        return Ok((Value::Nil, Some("bad argument #1 to 'decode' (string expected)".to_owned())));
    };
    returned(from_json(lua, &text.as_bytes()))
}

fn to_json(lua: &Lua, value: &Value) -> Result<Value, JsonError> {
    let mut text = Vec::new();
    write(lua, value, 0, &mut text)?;
    Ok(Value::String(lua.create_string(text)?))
}

fn from_json(lua: &Lua, text: &[u8]) -> Result<Value, JsonError> {
    let mut reader = JsonReader { lua, text, at: 0 };
    let value = reader.value(0)?;
    match reader.peek() {
        None => Ok(value),
        Some(_) => Err(reader.expected("the end")),
    }
}

fn cannot(what: &str) -> JsonError {
    JsonError::Invalid(format!("Cannot serialise {what}"))
}

fn write(lua: &Lua, value: &Value, depth: usize, out: &mut Vec<u8>) -> Result<(), JsonError> {
    if out.len() > LONGEST_REPLY {
        return Err(mlua::Error::MemoryError(String::new()).into());
    }

    match value {
        Value::Nil | Value::LightUserData(_) => out.extend(b"null"),
        Value::Boolean(it) => out.extend(it.to_string().bytes()),
        Value::Number(it) if !it.is_finite() => {
            return Err(cannot("number: must not be NaN or Inf"));
        }
        // Lua prints 14 digits, as cjson does.
        Value::Integer(_) | Value::Number(_) => {
            if let Some(text) = lua.coerce_string(value.clone())? {
                out.extend(&*text.as_bytes());
            }
        }
        Value::String(text) => write_string(text, out),
        Value::Table(_) if depth >= DEEPEST => return Err(cannot("table: excessive nesting")),
        Value::Table(table) => write_table(lua, table, depth + 1, out)?,
        other => return Err(cannot(&format!("{}: type not supported", other.type_name()))),
    }
    Ok(())
}

/// A table is an array if it has keys, and all are positive integers. Otherwise it is an object.
fn write_table(lua: &Lua, table: &Table, depth: usize, out: &mut Vec<u8>) -> Result<(), JsonError> {
    let mut count = 0;
    let mut last = 0;
    let mut has_only_positions = true;
    table.for_each(|key: Value, _: Value| {
        count += 1;
        match key.as_integer() {
            Some(position @ 1..) => last = position.max(last),
            _ => has_only_positions = false,
        }
        Ok(())
    })?;

    if count == 0 || !has_only_positions {
        return write_object(lua, table, depth, out);
    }
    if last > 10 && last > 2 * count {
        return Err(cannot("table: excessively sparse array"));
    }

    for position in 1..=last {
        out.push(if position == 1 { b'[' } else { b',' });
        write(lua, &table.raw_get(position)?, depth, out)?;
    }
    out.push(b']');
    Ok(())
}

fn write_object(
    lua: &Lua,
    table: &Table,
    depth: usize,
    out: &mut Vec<u8>,
) -> Result<(), JsonError> {
    out.push(b'{');
    for (position, pair) in table.pairs::<Value, Value>().enumerate() {
        let (key, value) = pair?;
        let Some(key) = lua.coerce_string(key)? else {
            return Err(cannot("table: key must be a number or string"));
        };

        if position > 0 {
            out.push(b',');
        }
        write_string(&key, out);
        out.push(b':');
        write(lua, &value, depth, out)?;
    }
    out.push(b'}');
    Ok(())
}

fn write_string(text: &LuaString, out: &mut Vec<u8>) {
    out.push(b'"');
    for byte in text.as_bytes().iter() {
        match ESCAPED.iter().position(|it| it == byte) {
            Some(position) => out.extend([b'\\', LETTERS[position]]),
            None if byte.is_ascii_control() => out.extend(format!("\\u{byte:04x}").bytes()),
            None => out.push(*byte),
        }
    }
    out.push(b'"');
}

struct JsonReader<'a> {
    lua: &'a Lua,
    text: &'a [u8],
    at: usize,
}

impl JsonReader<'_> {
    fn value(&mut self, depth: usize) -> Result<Value, JsonError> {
        match self.peek() {
            Some(b'"') => self.string(),
            Some(b'[' | b'{') if depth >= DEEPEST => Err(self.expected("less nesting")),
            Some(b'[') => self.table(b']', depth + 1),
            Some(b'{') => self.table(b'}', depth + 1),
            _ => self.word(),
        }
    }

    /// A number, a boolean or null.
    fn word(&mut self) -> Result<Value, JsonError> {
        let rest = &self.text[self.at..];
        let is_in_word = |byte: &&u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
        let length = rest.iter().take_while(is_in_word).count();

        let value = match std::str::from_utf8(&rest[..length]).unwrap_or_default() {
            "null" => Value::NULL,
            "true" => Value::Boolean(true),
            "false" => Value::Boolean(false),
            number => Value::Number(number.parse().map_err(|_| self.expected("value"))?),
        };
        self.at += length;
        Ok(value)
    }

    /// An array or an object, which ends with `close`.
    fn table(&mut self, close: u8, depth: usize) -> Result<Value, JsonError> {
        let table = self.lua.create_table()?;
        let mut position = 0;
        self.at += 1;

        while !self.skip(close) {
            if position > 0 && !self.skip(b',') {
                return Err(self.expected("comma or end"));
            }
            position += 1;

            let key = if close == b']' { Value::Integer(position) } else { self.string()? };
            if close == b'}' && !self.skip(b':') {
                return Err(self.expected("colon"));
            }
            table.raw_set(key, self.value(depth)?)?;
        }

        Ok(Value::Table(table))
    }

    fn string(&mut self) -> Result<Value, JsonError> {
        if !self.skip(b'"') {
            return Err(self.expected("object key string"));
        }

        let mut bytes = Vec::new();
        loop {
            match &self.text[self.at..] {
                [] => return Err(self.expected("the end of the string")),
                [b'"', ..] => break,
                [b'\\', b'u', ..] => {
                    let text = self.unicode().ok_or_else(|| self.expected("a Unicode escape"))?;
                    bytes.extend(text.bytes());
                    continue;
                }
                [b'\\', letter, ..] => {
                    let position = LETTERS.iter().position(|it| it == letter);
                    let position = position.ok_or_else(|| self.expected("an escape"))?;
                    bytes.push(ESCAPED[position]);
                    self.at += 1;
                }
                [byte, ..] => bytes.push(*byte),
            }
            self.at += 1;
        }
        self.at += 1;

        Ok(Value::String(self.lua.create_string(bytes)?))
    }

    /// Escapes of the form `\u00e9`, as many as follow each other.
    fn unicode(&mut self) -> Option<String> {
        let mut units = Vec::new();
        while let Some(rest) = self.text[self.at..].strip_prefix(b"\\u") {
            let digits = std::str::from_utf8(rest.get(..4)?).ok()?;
            units.push(u16::from_str_radix(digits, 16).ok()?);
            self.at += 6;
        }
        String::from_utf16(&units).ok()
    }

    /// The next byte that is no space.
    fn peek(&mut self) -> Option<u8> {
        self.at = self.text.len() - self.text[self.at..].trim_ascii_start().len();
        self.text.get(self.at).copied()
    }

    fn skip(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        if is_next {
            self.at += 1;
        }
        is_next
    }

    fn expected(&self, what: &str) -> JsonError {
        JsonError::Invalid(format!("Expected {what} at character {}", self.at + 1))
    }
}
