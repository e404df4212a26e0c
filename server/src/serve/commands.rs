//! Knows the commands of Redis that this server has, and translates them into operations of the store.

use serde_bytes::Bytes;

use crate::resp::request::integer;
use crate::store::operation::{
    EndCondition, Expiry, SetCondition, SetReply, StoreOperation, Text, TimeUnit,
};
use crate::time;

/// What is wrong with a command, as a reply for the client.
pub(super) type ErrorReply = String;

pub(super) const SYNTAX: &str = "ERR syntax error";
pub(super) const NOT_A_NUMBER: &str = "ERR value is not an integer or out of range";

/// Each command, and the number of its words. As in Redis, a negative number means at least so many.
#[rustfmt::skip]
pub(super) const COMMANDS: [(&str, isize); 39] = [
    ("GET", 2), ("SET", -3), ("MGET", -2), ("MSET", -3), ("EXISTS", -2), ("DEL", -2), ("UNLINK", -2),
    ("DELIFEQ", 3), ("SETNX", 3), ("GETSET", 3), ("SETEX", 4), ("PSETEX", 4), ("INCR", 2), ("DECR", 2),
    ("INCRBY", 3), ("DECRBY", 3), ("EXPIRE", -3), ("PEXPIRE", -3), ("PERSIST", 2), ("TTL", 2),
    ("PTTL", 2), ("DBSIZE", 1), ("MULTI", 1), ("EXEC", 1), ("DISCARD", 1), ("PING", -1), ("ECHO", 2),
    ("QUIT", -1), ("RESET", 1), ("HELLO", -1), ("AUTH", -2), ("SELECT", 2), ("CLIENT", -2),
    ("COMMAND", -1), ("CONFIG", -2), ("INFO", -1), ("READONLY", 1), ("READWRITE", 1), ("ROLE", 1),
];

/// The same for the commands that have a second name.
#[rustfmt::skip]
const SUBCOMMANDS: [(&str, isize); 14] = [
    ("CLIENT|ID", 2), ("CLIENT|GETNAME", 2), ("CLIENT|SETNAME", 3), ("CLIENT|SETINFO", 4),
    ("CLIENT|NO-EVICT", 3), ("CLIENT|NO-TOUCH", 3), ("CONFIG|GET", -3), ("COMMAND|COUNT", 2),
    ("COMMAND|DOCS", -2), ("COMMAND|INFO", -2), ("COMMAND|LIST", -2), ("COMMAND|GETKEYS", -3),
    ("COMMAND|GETKEYSANDFLAGS", -3), ("COMMAND|HELP", 2),
];

/// What a command asks for.
pub(super) enum ParsedCommand<'a> {
    Store(StoreOperation<'a>),
    /// The command concerns the connection or the server, not the data.
    Connection,
    Wrong(ErrorReply),
}

/// The name of the request's command, if the server has it and the number of words is right. Redis checks
/// this much before it queues a command in a transaction.
pub(super) fn find(words: &[&[u8]]) -> Result<&'static str, ErrorReply> {
    let is = |name: &str, word: &[u8]| name.as_bytes().eq_ignore_ascii_case(word);
    let Some(mut command) = COMMANDS.into_iter().find(|(name, _)| is(name, words[0])) else {
        let arguments: String =
            words[1..].iter().take(8).map(|word| format!("'{}' ", shown(word))).collect();
        return Err(format!(
            "ERR unknown command '{}', with args beginning with: {arguments}",
            shown(words[0])
        ));
    };
    if let (name @ ("CLIENT" | "CONFIG" | "COMMAND"), Some(second)) = (command.0, words.get(1)) {
        let is_it = |full: &str| {
            full.split_once('|').is_some_and(|(first, it)| first == name && is(it, second))
        };
        let unknown = || format!("ERR unknown subcommand '{}'. Try {name} HELP.", shown(second));
        command = SUBCOMMANDS.into_iter().find(|(full, _)| is_it(full)).ok_or_else(unknown)?;
    }
    let ((name, arity), count) = (command, words.len().cast_signed());
    match count == arity || arity < 0 && count >= -arity {
        true => Ok(name),
        false => Err(wrong_arguments(name)),
    }
}

/// What the command asks for. `name` comes from [`find`].
pub(super) fn parse<'a>(name: &str, arguments: &[&'a [u8]]) -> ParsedCommand<'a> {
    match operation(name, arguments.iter().map(|argument| Bytes::new(argument)).collect()) {
        Ok(Some(operation)) => ParsedCommand::Store(operation),
        Ok(None) => ParsedCommand::Connection,
        Err(error) => ParsedCommand::Wrong(error),
    }
}

fn operation<'a>(
    name: &str,
    texts: Vec<Text<'a>>,
) -> Result<Option<StoreOperation<'a>>, ErrorReply> {
    let set = |key, value, condition, expiry, reply| StoreOperation::Set {
        key,
        value,
        condition,
        expiry,
        reply,
    };
    let unit = if name.starts_with('P') { TimeUnit::Milliseconds } else { TimeUnit::Seconds };
    let never = Expiry::Never;
    Ok(Some(match (name, &texts[..]) {
        ("GET", [key]) => StoreOperation::Get(key),
        ("MGET", _) => StoreOperation::GetAll(texts),
        ("EXISTS", _) => StoreOperation::Exists(texts),
        ("TTL" | "PTTL", [key]) => StoreOperation::Remaining { key, unit },
        ("DBSIZE", _) => StoreOperation::Size,
        ("SET", [key, value, options @ ..]) => set_with(key, value, options)?,
        ("SETNX", [key, value]) => set(key, value, SetCondition::Absent, never, SetReply::Number),
        ("GETSET", [key, value]) => set(key, value, SetCondition::Always, never, SetReply::Before),
        ("SETEX" | "PSETEX", [key, duration, value]) => {
            let expiry = Expiry::After(positive(name, duration, unit, time::now())?);
            set(key, value, SetCondition::Always, expiry, SetReply::Done)
        }
        ("MSET", _) if texts.len().is_multiple_of(2) => {
            StoreOperation::SetAll(texts.chunks(2).map(|pair| (pair[0], pair[1])).collect())
        }
        ("MSET", _) => return Err(wrong_arguments(name)),
        ("DEL" | "UNLINK", _) => StoreOperation::Delete(texts),
        ("DELIFEQ", [key, expected]) => StoreOperation::DeleteIfEqual { key, expected },
        ("INCR", [key]) => StoreOperation::Increment { key, amount: 1 },
        ("DECR", [key]) => StoreOperation::Increment { key, amount: -1 },
        ("INCRBY", [key, amount]) => StoreOperation::Increment { key, amount: number(amount)? },
        ("DECRBY", [key, amount]) => {
            let amount = number(amount)?.checked_neg().ok_or("ERR decrement would overflow")?;
            StoreOperation::Increment { key, amount }
        }
        ("EXPIRE" | "PEXPIRE", [key, duration, options @ ..]) => {
            let conditions = end_conditions(options)?;
            let millis = millis(name, duration, unit, time::now())?;
            StoreOperation::ExpireAfter { key, millis, conditions }
        }
        ("PERSIST", [key]) => StoreOperation::Expire { key, at: None },
        _ => return Ok(None),
    }))
}

/// `SET` with its options: `NX`, `XX` or `IFEQ value`; `GET`; `EX`, `PX`, `EXAT`, `PXAT` or `KEEPTTL`. An
/// option may come again, but not together with another one of its group.
fn set_with<'a>(
    key: Text<'a>,
    value: Text<'a>,
    options: &[Text<'a>],
) -> Result<StoreOperation<'a>, ErrorReply> {
    let (mut condition, mut reply) = (SetCondition::Always, SetReply::Done);
    let (mut end, mut options) = (None, options.iter().copied());
    while let Some(option) = options.next() {
        let names = ["NX", "XX", "IFEQ", "GET", "KEEPTTL", "EX", "PX", "EXAT", "PXAT"];
        let name = keyword(option, &names).ok_or(SYNTAX)?;
        match (name, &condition) {
            ("GET", _) => reply = SetReply::Before,
            ("NX", SetCondition::Always | SetCondition::Absent) => condition = SetCondition::Absent,
            ("XX", SetCondition::Always | SetCondition::Present) => {
                condition = SetCondition::Present
            }
            ("IFEQ", SetCondition::Always) => {
                condition = SetCondition::Equal(options.next().ok_or(SYNTAX)?)
            }
            ("NX" | "XX" | "IFEQ", _) => return Err(SYNTAX.to_owned()),
            _ if end.is_some_and(|(before, _)| before != name) => return Err(SYNTAX.to_owned()),
            ("KEEPTTL", _) => end = Some((name, option)),
            _ => end = Some((name, options.next().ok_or(SYNTAX)?)),
        }
    }
    let unit =
        |name: &str| if name.starts_with('P') { TimeUnit::Milliseconds } else { TimeUnit::Seconds };
    let expiry = match end {
        None => Expiry::Never,
        Some(("KEEPTTL", _)) => Expiry::Keep,
        Some((name @ ("EX" | "PX"), text)) => {
            Expiry::After(positive("SET", text, unit(name), time::now())?)
        }
        Some((name, text)) => Expiry::At(positive("SET", text, unit(name), 0)?),
    };
    Ok(StoreOperation::Set { key, value, condition, expiry, reply })
}

/// The options of `EXPIRE`.
fn end_conditions(options: &[Text<'_>]) -> Result<Vec<EndCondition>, ErrorReply> {
    let mut conditions = Vec::new();
    for option in options {
        let condition = match keyword(option, &["NX", "XX", "GT", "LT"]) {
            Some("NX") => EndCondition::Absent,
            Some("XX") => EndCondition::Present,
            Some("GT") => EndCondition::Later,
            Some(_) => EndCondition::Earlier,
            None => return Err(format!("ERR Unsupported option {}", shown(option))),
        };
        conditions.extend((!conditions.contains(&condition)).then_some(condition));
    }
    if conditions.contains(&EndCondition::Absent) && conditions.len() > 1 {
        return Err(
            "ERR NX and XX, GT or LT options at the same time are not compatible".to_owned()
        );
    }
    if conditions.contains(&EndCondition::Later) && conditions.contains(&EndCondition::Earlier) {
        return Err("ERR GT and LT options at the same time are not compatible".to_owned());
    }
    Ok(conditions)
}

/// A duration in milliseconds. The moment so long after `from` must have a number.
fn millis(name: &str, text: Text<'_>, unit: TimeUnit, from: u64) -> Result<i64, ErrorReply> {
    let millis = number(text)?.checked_mul(unit.millis().cast_signed());
    millis.filter(|it| it.checked_add_unsigned(from).is_some()).ok_or_else(|| bad_expiry(name))
}

fn positive(name: &str, text: Text<'_>, unit: TimeUnit, from: u64) -> Result<u64, ErrorReply> {
    let millis = u64::try_from(millis(name, text, unit, from)?).ok();
    millis.filter(|millis| *millis > 0).ok_or_else(|| bad_expiry(name))
}

fn number(text: Text<'_>) -> Result<i64, ErrorReply> {
    integer(text).ok_or_else(|| NOT_A_NUMBER.to_owned())
}

/// Which of the names the word is, in any case.
pub(super) fn keyword(word: &[u8], names: &[&'static str]) -> Option<&'static str> {
    names.iter().copied().find(|name| name.as_bytes().eq_ignore_ascii_case(word))
}

/// The beginning of a client's word, for an error.
pub(super) fn shown(word: &[u8]) -> String {
    String::from_utf8_lossy(&word[..word.len().min(128)]).into_owned()
}

fn bad_expiry(name: &str) -> ErrorReply {
    format!("ERR invalid expire time in '{}' command", name.to_lowercase())
}

/// The reply of Redis to too few or too many arguments.
pub(super) fn wrong_arguments(name: &str) -> ErrorReply {
    format!("ERR wrong number of arguments for '{}' command", name.to_lowercase())
}
