//! Translates the commands for keys of any kind, and for databases.

use super::{
    ErrorReply, Parsed, SYNTAX, database, is_flush_mode, keyword, number, seed, shown,
    wrong_arguments,
};
use crate::store::operation::{ScanPage, StoreOperation, Text};

pub(super) fn parse<'a>(name: &str, texts: Vec<Text<'a>>) -> Parsed<'a> {
    Ok(match (name, &texts[..]) {
        ("DEL" | "UNLINK", _) => StoreOperation::Delete(texts),
        ("EXISTS" | "TOUCH", _) => StoreOperation::Exists(texts),
        ("DBSIZE", _) => StoreOperation::Size,
        ("TYPE", [key]) => StoreOperation::Kind(key),
        ("KEYS", [pattern]) => StoreOperation::Names(pattern),
        ("RANDOMKEY", _) => StoreOperation::RandomName(seed()),
        ("TIME", _) => StoreOperation::Time,
        ("SELECT", [number]) => StoreOperation::Select(database(number)?),
        ("SCAN", [cursor, options @ ..]) => {
            let (page, kind) = scan(cursor, options, "TYPE")?;
            StoreOperation::Scan { page, kind: kind.map(known_kind).transpose()? }
        }
        ("RENAME" | "RENAMENX", [from, to]) => {
            StoreOperation::Rename { from, to, replace: name == "RENAME" }
        }
        ("MOVE", [key, target]) => {
            let database = Some(database(target)?);
            StoreOperation::Copy { from: key, to: key, database, replace: false, is_move: true }
        }
        ("COPY", [from, to, options @ ..]) => copy_with(from, to, options)?,
        ("FLUSHDB" | "FLUSHALL", options) if is_flush_mode(options) => {
            StoreOperation::Flush { all: name == "FLUSHALL" }
        }
        ("FLUSHDB" | "FLUSHALL", _) => return Err(SYNTAX.to_owned()),
        _ => return Err(wrong_arguments(name)),
    })
}

/// The argument of `TYPE` in `SCAN`.
fn known_kind(kind: Text<'_>) -> Result<&'static str, ErrorReply> {
    keyword(kind, &["string", "hash", "list", "set", "zset", "stream"])
        .ok_or_else(|| format!("ERR unknown type name '{}'", shown(kind)))
}

/// `COPY` with its options.
fn copy_with<'a>(from: Text<'a>, to: Text<'a>, options: &[Text<'a>]) -> Parsed<'a> {
    let mut target = None;
    let mut replace = false;

    let mut options = options.iter();
    while let Some(option) = options.next() {
        match keyword(option, &["DB", "REPLACE"]).ok_or(SYNTAX)? {
            "DB" => target = Some(database(options.next().ok_or(SYNTAX)?)?),
            _ => replace = true,
        }
    }

    Ok(StoreOperation::Copy { from, to, database: target, replace, is_move: false })
}

/// The arguments of `SCAN` or `HSCAN`. Also returns the last word of the command's `own` option.
pub(super) fn scan<'a>(
    cursor: Text<'_>,
    options: &[Text<'a>],
    own: &'static str,
) -> Result<(ScanPage<'a>, Option<Text<'a>>), ErrorReply> {
    let cursor = std::str::from_utf8(cursor).ok().and_then(parse_cursor);
    let cursor = cursor.ok_or("ERR invalid cursor")?;
    let mut page = ScanPage { cursor, count: 10, pattern: None };
    let mut found = None;

    let mut options = options.iter().copied();
    while let Some(option) = options.next() {
        let name = keyword(option, &["MATCH", "COUNT", own]).ok_or(SYNTAX)?;
        let argument = if name == "NOVALUES" { option } else { options.next().ok_or(SYNTAX)? };
        match name {
            "MATCH" => page.pattern = Some(argument),
            "COUNT" => match number(argument)? {
                count @ 1.. => page.count = count.cast_unsigned(),
                _ => return Err(SYNTAX.to_owned()),
            },
            _ => found = Some(argument),
        }
    }

    Ok((page, found))
}

/// A number, or one of 15 digits as Lua prints it, such as `1.2345678901234e+14`.
fn parse_cursor(text: &str) -> Option<u64> {
    let Some(mantissa) = text.strip_suffix("e+14") else { return text.parse().ok() };
    let (first, rest) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if first.len() != 1 || rest.len() > 14 {
        return None;
    }
    format!("{first}{rest:0<14}").parse().ok()
}
