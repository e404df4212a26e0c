//! Translates the commands for hashes.

use super::keys::scan;
use super::{Parsed, SYNTAX, keyword, number, pairs, seed, wrong_arguments};
use crate::store::decimal::float;
use crate::store::hashes::{HashRead, HashWrite};
use crate::store::operation::{StoreOperation, Text};

pub(super) fn parse<'a>(name: &str, texts: Vec<Text<'a>>) -> Parsed<'a> {
    let [key, arguments @ ..] = &texts[..] else { return Err(wrong_arguments(name)) };
    let read = |read| StoreOperation::ReadHash { key, read };
    let write = |write| StoreOperation::WriteHash { key, write };

    Ok(match (name, arguments) {
        ("HGET", [field]) => read(HashRead::Get(field)),
        ("HMGET", fields) => read(HashRead::GetSome(fields.to_vec())),
        ("HEXISTS", [field]) => read(HashRead::Exists(field)),
        ("HSTRLEN", [field]) => read(HashRead::Length(field)),
        ("HLEN", _) => read(HashRead::Size),
        ("HGETALL" | "HKEYS" | "HVALS", _) => {
            read(HashRead::All { names: name != "HVALS", values: name != "HKEYS" })
        }
        ("HSCAN", [cursor, options @ ..]) => {
            let (page, no_values) = scan(cursor, options, "NOVALUES")?;
            read(HashRead::Scan { page, values: no_values.is_none() })
        }
        ("HRANDFIELD", options) => {
            let count = options.first().map(|count| number(count)).transpose()?;
            let values = match options {
                [] | [_] => false,
                [_, option] if keyword(option, &["WITHVALUES"]).is_some() => true,
                _ => return Err(SYNTAX.to_owned()),
            };
            read(HashRead::Sample { seed: seed(), count, values })
        }
        ("HSET" | "HMSET", _) => {
            write(HashWrite::Set { pairs: pairs(name, arguments)?, counts: name == "HSET" })
        }
        ("HSETNX", [field, value]) => write(HashWrite::SetIfAbsent(field, value)),
        ("HDEL", fields) => write(HashWrite::Delete(fields.to_vec())),
        ("HINCRBY", [field, amount]) => write(HashWrite::Increment(field, number(amount)?)),
        ("HINCRBYFLOAT", [field, amount]) => {
            let number = float(amount).ok_or("ERR value is not a valid float")?;
            if number.is_infinite() {
                return Err("ERR value is NaN or Infinity".to_owned());
            }
            write(HashWrite::IncrementFloat(field, amount))
        }
        _ => return Err(wrong_arguments(name)),
    })
}
