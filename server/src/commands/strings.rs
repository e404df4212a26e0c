//! Translates the commands for strings and for the ends of keys.

use super::{ErrorReply, Parsed, SYNTAX, keyword, number, pairs, shown, wrong_arguments};
use crate::store::operation::{
    EndCondition, Expiry, SetCondition, SetReply, StoreOperation, Text, TimeUnit,
};
use crate::store::strings::{CommonReply, StringWrite};
use crate::time;

pub(super) fn parse<'a>(name: &str, texts: Vec<Text<'a>>) -> Parsed<'a> {
    let set = |key, value, condition, expiry, reply| StoreOperation::Set {
        key,
        value,
        condition,
        expiry,
        reply,
    };
    let write = |key, write| StoreOperation::WriteString { key, write };
    let never = Expiry::Never;

    Ok(match (name, &texts[..]) {
        ("GET", [key]) => StoreOperation::Get(key),
        ("SET", [key, value, options @ ..]) => set_with(key, value, options)?,
        ("MGET", _) => StoreOperation::GetAll(texts),
        ("SETNX", [key, value]) => set(key, value, SetCondition::Absent, never, SetReply::Number),
        ("GETSET", [key, value]) => set(key, value, SetCondition::Always, never, SetReply::Before),
        ("SETEX" | "PSETEX", [key, duration, value]) => {
            let expiry = Expiry::After(positive(name, duration, unit(name), time::now())?);
            set(key, value, SetCondition::Always, expiry, SetReply::Done)
        }
        ("MSET", _) => StoreOperation::SetAll(pairs(name, &texts)?),
        ("MSETNX", _) => StoreOperation::SetAllIfAbsent(pairs(name, &texts)?),
        ("DELIFEQ", [key, expected]) => StoreOperation::DeleteIfEqual { key, expected },
        ("INCR", [key]) => StoreOperation::Increment { key, amount: 1 },
        ("DECR", [key]) => StoreOperation::Increment { key, amount: -1 },
        ("INCRBY", [key, amount]) => StoreOperation::Increment { key, amount: number(amount)? },
        ("DECRBY", [key, amount]) => {
            let amount = number(amount)?.checked_neg().ok_or("ERR decrement would overflow")?;
            StoreOperation::Increment { key, amount }
        }
        ("INCRBYFLOAT", [key, amount]) => write(key, StringWrite::IncrementFloat(amount)),
        ("APPEND", [key, value]) => write(key, StringWrite::Append(value)),
        ("GETDEL", [key]) => write(key, StringWrite::Take),
        ("SETRANGE", [key, offset, value]) => {
            let offset =
                u64::try_from(number(offset)?).map_err(|_| "ERR offset is out of range")?;
            write(key, StringWrite::SetRange(offset, value))
        }
        ("STRLEN", [key]) => StoreOperation::Length(key),
        ("GETRANGE" | "SUBSTR", [key, start, end]) => {
            StoreOperation::Range { key, start: number(start)?, end: number(end)? }
        }
        ("GETEX", [key, options @ ..]) => get_with(key, options)?,
        ("LCS", [first, second, options @ ..]) => {
            StoreOperation::Common { first, second, reply: common_reply(options)? }
        }
        _ => return Err(wrong_arguments(name)),
    })
}

pub(super) fn parse_expiry<'a>(name: &str, texts: Vec<Text<'a>>) -> Parsed<'a> {
    let unit = unit(name);
    Ok(match (name, &texts[..]) {
        ("TTL" | "PTTL", [key]) => StoreOperation::Remaining { key, unit },
        ("EXPIRETIME" | "PEXPIRETIME", [key]) => StoreOperation::EndOf { key, unit },
        ("PERSIST", [key]) => StoreOperation::Expire { key, at: None },
        ("EXPIRE" | "PEXPIRE", [key, duration, options @ ..]) => {
            let conditions = end_conditions(options)?;
            let millis = millis(name, duration, unit, time::now())?;
            StoreOperation::ExpireAfter { key, millis, conditions }
        }
        ("EXPIREAT" | "PEXPIREAT", [key, moment, options @ ..]) => {
            let conditions = end_conditions(options)?;
            let at = millis(name, moment, unit, 0)?.try_into().unwrap_or(0);
            StoreOperation::ExpireAt { key, at, conditions }
        }
        _ => return Err(wrong_arguments(name)),
    })
}

/// The unit of a command or an option.
fn unit(name: &str) -> TimeUnit {
    if name.starts_with('P') { TimeUnit::Milliseconds } else { TimeUnit::Seconds }
}

/// What an option of `SET` or `GETEX` and its argument mean.
fn expiry(command: &str, option: Option<(&str, Text<'_>)>) -> Result<Expiry, ErrorReply> {
    Ok(match option {
        None | Some(("PERSIST", _)) => Expiry::Never,
        Some(("KEEPTTL", _)) => Expiry::Keep,
        Some((name @ ("EX" | "PX"), text)) => {
            Expiry::After(positive(command, text, unit(name), time::now())?)
        }
        Some((name, text)) => Expiry::At(positive(command, text, unit(name), 0)?),
    })
}

/// `GETEX`. Its option may come again.
fn get_with<'a>(key: Text<'a>, options: &[Text<'a>]) -> Parsed<'a> {
    let mut end = None;

    let mut options = options.iter().copied();
    while let Some(option) = options.next() {
        let name = keyword(option, &["EX", "PX", "EXAT", "PXAT", "PERSIST"]).ok_or(SYNTAX)?;
        if end.is_some_and(|(before, _)| before != name) {
            return Err(SYNTAX.to_owned());
        }
        let argument = if name == "PERSIST" { option } else { options.next().ok_or(SYNTAX)? };
        end = Some((name, argument));
    }

    match end {
        None => Ok(StoreOperation::Get(key)),
        Some(_) => Ok(StoreOperation::GetAndExpire { key, expiry: expiry("GETEX", end)? }),
    }
}

/// The options of `LCS`.
fn common_reply(options: &[Text<'_>]) -> Result<CommonReply, ErrorReply> {
    let mut length = false;
    let mut pieces = false;
    let mut least = 0;
    let mut lengths = false;

    let mut options = options.iter();
    while let Some(option) = options.next() {
        match keyword(option, &["LEN", "IDX", "WITHMATCHLEN", "MINMATCHLEN"]).ok_or(SYNTAX)? {
            "LEN" => length = true,
            "IDX" => pieces = true,
            "WITHMATCHLEN" => lengths = true,
            _ => least = number(options.next().ok_or(SYNTAX)?)?.try_into().unwrap_or(0),
        }
    }

    match (length, pieces) {
        (true, true) => {
            Err("ERR If you want both the length and indexes, please just use IDX.".into())
        }
        (true, false) => Ok(CommonReply::Length),
        (false, true) => Ok(CommonReply::Pieces { least, lengths }),
        (false, false) => Ok(CommonReply::Text),
    }
}

/// `SET` with its options: `NX`, `XX` or `IFEQ value`; `GET`; `EX`, `PX`, `EXAT`, `PXAT` or `KEEPTTL`. An
/// option may come again, but not together with another one of its group.
fn set_with<'a>(key: Text<'a>, value: Text<'a>, options: &[Text<'a>]) -> Parsed<'a> {
    let mut condition = SetCondition::Always;
    let mut reply = SetReply::Done;
    let mut end = None;

    let mut options = options.iter().copied();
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

    let expiry = expiry("SET", end)?;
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
        if !conditions.contains(&condition) {
            conditions.push(condition);
        }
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
    match millis(name, text, unit, from)? {
        millis @ 1.. => Ok(millis.cast_unsigned()),
        _ => Err(bad_expiry(name)),
    }
}

fn bad_expiry(name: &str) -> ErrorReply {
    format!("ERR invalid expire time in '{}' command", name.to_lowercase())
}
