//! Translates the commands of Redis into operations of the store.

use serde_bytes::Bytes;

use crate::store::operation::{
    Expiry, SetCondition, SetReply, StoreOperation, Text, TimeUnit, UnixMillis,
};

/// A command whose arguments are wrong, as a reply for the client.
type ErrorReply = String;

const SYNTAX: &str = "ERR syntax error";

/// The operation for a command of the store, if the server has this command. `name` is in capitals.
pub(super) fn operation<'a>(
    name: &str,
    arguments: &[&'a [u8]],
    now: UnixMillis,
) -> Option<Result<StoreOperation<'a>, ErrorReply>> {
    let texts: Vec<Text<'a>> = arguments.iter().map(|argument| Bytes::new(argument)).collect();
    let set = |key, value, condition, expiry, reply| {
        Ok(StoreOperation::Set { key, value, condition, expiry, reply })
    };
    let add = |key, amount: Option<i64>| match amount {
        Some(amount) => Ok(StoreOperation::Add { key, amount }),
        None => Err(not_a_number()),
    };
    let with_end = |key, value, duration: Text<'a>, unit| {
        let expiry = Expiry::At(end(duration, unit, now).ok_or_else(|| bad_expiry(name))?);
        set(key, value, SetCondition::Always, expiry, SetReply::Done)
    };
    let expire = |key, duration: Text<'a>, unit| {
        // A key whose end has passed is removed at once.
        let is_over = number(duration).is_some_and(|duration| duration <= 0);
        let at = if is_over { Some(now) } else { end(duration, unit, now) };
        at.map(|at| StoreOperation::Expire { key, at: Some(at) }).ok_or_else(not_a_number)
    };
    let time_to_live = |key, unit| Ok(StoreOperation::TimeToLive { key, now, unit });
    let never = Expiry::Never;
    Some(match (name, &texts[..]) {
        ("GET", [key]) => Ok(StoreOperation::Get(key)),
        ("MGET", [_, ..]) => Ok(StoreOperation::GetAll(texts)),
        ("EXISTS", [_, ..]) => Ok(StoreOperation::Exists(texts)),
        ("TTL", [key]) => time_to_live(key, TimeUnit::Seconds),
        ("PTTL", [key]) => time_to_live(key, TimeUnit::Milliseconds),
        ("DBSIZE", []) => Ok(StoreOperation::Size),
        ("SET", [key, value, options @ ..]) => set_with(key, value, options, now),
        ("SETNX", [key, value]) => set(key, value, SetCondition::Absent, never, SetReply::Number),
        ("GETSET", [key, value]) => set(key, value, SetCondition::Always, never, SetReply::Before),
        ("SETEX", [key, seconds, value]) => with_end(key, value, seconds, TimeUnit::Seconds),
        ("PSETEX", [key, millis, value]) => with_end(key, value, millis, TimeUnit::Milliseconds),
        ("MSET", [_, _, ..]) if texts.len().is_multiple_of(2) => {
            Ok(StoreOperation::SetAll(texts.chunks(2).map(|pair| (pair[0], pair[1])).collect()))
        }
        ("DEL" | "UNLINK", [_, ..]) => Ok(StoreOperation::Delete(texts)),
        ("DELIFEQ", [key, expected]) => Ok(StoreOperation::DeleteIfEqual { key, expected }),
        ("INCR", [key]) => add(key, Some(1)),
        ("DECR", [key]) => add(key, Some(-1)),
        ("INCRBY", [key, amount]) => add(key, number(amount)),
        ("DECRBY", [key, amount]) => add(key, number(amount).and_then(i64::checked_neg)),
        ("EXPIRE", [key, seconds]) => expire(key, seconds, TimeUnit::Seconds),
        ("PEXPIRE", [key, millis]) => expire(key, millis, TimeUnit::Milliseconds),
        ("PERSIST", [key]) => Ok(StoreOperation::Expire { key, at: None }),
        _ if NAMES.contains(&name) => Err(wrong_arguments(name)),
        _ => return None,
    })
}

/// The commands above.
pub(super) const NAMES: [&str; 22] = [
    "GET", "MGET", "EXISTS", "TTL", "PTTL", "DBSIZE", "SET", "SETNX", "GETSET", "SETEX", "PSETEX",
    "MSET", "DEL", "UNLINK", "DELIFEQ", "INCR", "DECR", "INCRBY", "DECRBY", "EXPIRE", "PEXPIRE",
    "PERSIST",
];

/// `SET` with its options: `NX`, `XX` or `IFEQ value`; `GET`; `EX`, `PX`, `EXAT`, `PXAT` or `KEEPTTL`.
fn set_with<'a>(
    key: Text<'a>,
    value: Text<'a>,
    options: &[Text<'a>],
    now: UnixMillis,
) -> Result<StoreOperation<'a>, ErrorReply> {
    let (mut condition, mut expiry, mut reply) = (None, None, SetReply::Done);
    let mut options = options.iter().copied();
    while let Some(option) = options.next() {
        let name = String::from_utf8_lossy(option).to_ascii_uppercase();
        let chosen_condition = match name.as_str() {
            "GET" => {
                reply = SetReply::Before;
                continue;
            }
            "NX" => Some(SetCondition::Absent),
            "XX" => Some(SetCondition::Present),
            "IFEQ" => Some(SetCondition::Equal(options.next().ok_or(SYNTAX)?)),
            _ => None,
        };
        // At most one condition, and one end.
        if let Some(chosen) = chosen_condition {
            if condition.replace(chosen).is_some() {
                return Err(SYNTAX.to_owned());
            }
            continue;
        }
        let chosen = match name.as_str() {
            "KEEPTTL" => Expiry::Keep,
            "EX" | "PX" | "EXAT" | "PXAT" => {
                let unit =
                    if name.starts_with('E') { TimeUnit::Seconds } else { TimeUnit::Milliseconds };
                let from = if name.ends_with("AT") { 0 } else { now };
                let at = end(options.next().ok_or(SYNTAX)?, unit, from);
                Expiry::At(at.ok_or_else(|| bad_expiry("SET"))?)
            }
            _ => return Err(SYNTAX.to_owned()),
        };
        if expiry.replace(chosen).is_some() {
            return Err(SYNTAX.to_owned());
        }
    }
    let (condition, expiry) =
        (condition.unwrap_or(SetCondition::Always), expiry.unwrap_or(Expiry::Never));
    Ok(StoreOperation::Set { key, value, condition, expiry, reply })
}

/// The moment at this distance after `from`. `None` if the distance is not a positive number.
fn end(distance: Text<'_>, unit: TimeUnit, from: UnixMillis) -> Option<UnixMillis> {
    let distance = u64::try_from(number(distance)?).ok().filter(|distance| *distance > 0)?;
    let millis = match unit {
        TimeUnit::Seconds => distance.checked_mul(1000)?,
        TimeUnit::Milliseconds => distance,
    };
    from.checked_add(millis).filter(|end| *end < UnixMillis::MAX)
}

fn number(text: Text<'_>) -> Option<i64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

fn not_a_number() -> ErrorReply {
    "ERR value is not an integer or out of range".to_owned()
}

fn bad_expiry(name: &str) -> ErrorReply {
    format!("ERR invalid expire time in '{}' command", name.to_lowercase())
}

/// The reply of Redis to too few or too many arguments.
pub(super) fn wrong_arguments(name: &str) -> ErrorReply {
    format!("ERR wrong number of arguments for '{}' command", name.to_lowercase())
}
