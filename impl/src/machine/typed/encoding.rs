//! The stored bytes of typed commands, answers and snapshots. Each mark ends with its version.
//!
//! ```text
//! command    QTC1      CBOR            the leader's stamp, if any
//! answer     QTA1      CBOR
//!            QTE1      why the answer cannot be stored, as text
//! snapshot   QTYPED 1  `State::LEVEL` of the writer, 4 bytes      CBOR
//! ```
//!
//! serde does not promise that a value decodes again. So each encoder tries that, before any node relies on it.

use std::any::type_name;

use ciborium::de::Error;
use postcard::ser_flavors::Flavor;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};

use super::State;
use crate::machine::pending::LONGEST_STAMP;

pub(crate) const COMMAND: &[u8] = b"QTC1";
pub(crate) const ANSWER: &[u8] = b"QTA1";
const NO_ANSWER: &[u8] = b"QTE1";
const SNAPSHOT: &[u8] = b"QTYPED 1";

const OTHER_FORMAT: &str = "an untyped state machine or a newer version of Quorate wrote the bytes";
const TRAILING_BYTES: &str = "further bytes follow the value";

pub(crate) fn encode_command<S: State>(command: S::Command) -> Result<Vec<u8>, String> {
    let level = S::level(&command);
    if level > S::LEVEL {
        return Err(format!("its level is {level}, but `State::LEVEL` is only {}", S::LEVEL));
    }
    encode(COMMAND, command, |bytes| match decode_command::<S>(bytes)? {
        (command, []) => Ok(command),
        _ => Err(TRAILING_BYTES.to_owned()),
    })
}

/// Also returns the stamp. Refuses an unknown field, because other nodes may act on it.
pub(super) fn decode_command<S: State>(bytes: &[u8]) -> Result<(S::Command, &[u8]), String> {
    let mut rest = bytes.strip_prefix(COMMAND).ok_or(OTHER_FORMAT)?;
    let Decoded { value, unknown_field } = take(&mut rest)?;
    match unknown_field {
        Some(field) => Err(format!("unknown field `{field}`")),
        None if rest.len() > LONGEST_STAMP => Err(TRAILING_BYTES.to_owned()),
        None => Ok((value, rest)),
    }
}

pub(super) fn encode_answer<S: State>(answer: S::Answer) -> Vec<u8> {
    encode(ANSWER, answer, decode_answer::<S>)
        .unwrap_or_else(|why| [NO_ANSWER, why.as_bytes()].concat())
}

pub(crate) fn decode_answer<S: State>(bytes: &[u8]) -> Result<S::Answer, String> {
    match bytes.strip_prefix(NO_ANSWER) {
        Some(why) => Err(String::from_utf8_lossy(why).into_owned()),
        None => take_all(bytes.strip_prefix(ANSWER).ok_or(OTHER_FORMAT)?),
    }
}

pub(super) fn encode_state<S: State>(state: S) -> Result<Vec<u8>, String> {
    encode(&[SNAPSHOT, &S::LEVEL.to_le_bytes()].concat(), state, decode_state)
        .map_err(|why| format!("the state cannot be stored: {why}"))
}

/// Accepts unknown fields only from a program of another level. A newer program's fields keep their defaults
/// until the cluster's level rises, and then this node refuses the whole snapshot.
pub(super) fn decode_state<S: State>(bytes: &[u8]) -> Result<S, String> {
    let head = bytes.strip_prefix(SNAPSHOT).and_then(<[u8]>::split_first_chunk);
    let (level, rest) = head.ok_or(OTHER_FORMAT)?;
    let name = type_name::<S>();
    let Decoded { value, unknown_field } =
        take_all(rest).map_err(|why| format!("the bytes are no `{name}`: {why}"))?;
    match unknown_field {
        Some(field) if u32::from_le_bytes(*level) == S::LEVEL => Err(format!(
            "`{name}` would lose the stored field `{field}`. Raise `State::LEVEL` in the version that \
             adds or removes a field"
        )),
        _ => Ok(value),
    }
}

/// Encodes the value after `head`, and makes sure that `decode` gets it back.
fn encode<T: Serialize>(
    head: &[u8],
    value: T,
    decode: impl FnOnce(&[u8]) -> Result<T, String>,
) -> Result<Vec<u8>, String> {
    let sum = checksum(&value);
    let mut bytes = Vec::with_capacity(head.len() + sum.map_or(0, |it| it.length) + 16);
    bytes.extend_from_slice(head);
    ciborium::into_writer(&value, &mut bytes).map_err(|error| match error {
        ciborium::ser::Error::Value(why) => why,
        ciborium::ser::Error::Io(error) => error.to_string(),
    })?;
    // A large state should not be in memory once more.
    drop(value);
    let again = decode(&bytes).map_err(|why| format!("it does not decode again: {why}"))?;
    if checksum(&again) != sum {
        return Err("it decodes as another value. For example, `Some(None)` and `Some(())` \
                    become `None`: use an enum instead"
            .to_owned());
    }
    Ok(bytes)
}

/// Compares values without `PartialEq`, in a format that marks each `Some`. `None` for a type with
/// `#[serde(flatten)]`, which that format lacks.
fn checksum(value: &impl Serialize) -> Option<ByteSum> {
    postcard::serialize_with_flavor(value, ByteSum::default()).ok()
}

/// A sum does not depend on the order of a hash map.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
struct ByteSum {
    length: usize,
    sum: u64,
}

impl Flavor for ByteSum {
    type Output = ByteSum;

    #[inline]
    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.try_extend(&[byte])
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        self.length += bytes.len();
        self.sum += bytes.iter().copied().map(u64::from).sum::<u64>();
        Ok(())
    }

    fn finalize(self) -> postcard::Result<ByteSum> {
        Ok(self)
    }
}

fn take_all<T: DeserializeOwned>(mut bytes: &[u8]) -> Result<T, String> {
    let value = take(&mut bytes)?;
    if bytes.is_empty() { Ok(value) } else { Err(TRAILING_BYTES.to_owned()) }
}

/// Decodes one value, and leaves the bytes after it.
fn take<T: DeserializeOwned>(bytes: &mut &[u8]) -> Result<T, String> {
    // Some types, such as URLs, need their whole text in this buffer. ciborium adds up to 3 bytes.
    let (mut short, length) = ([0; 512], bytes.len() + 4);
    let scratch = if length <= short.len() { &mut short[..] } else { &mut vec![0; length][..] };
    ciborium::de::from_reader_with_buffer(bytes, scratch).map_err(|error| match error {
        Error::Semantic(_, why) => why,
        Error::Syntax(at) => format!("byte {at} is no CBOR"),
        Error::Io(_) => "the bytes end too early".to_owned(),
        Error::RecursionLimitExceeded => "the value is nested more than 256 deep".to_owned(),
    })
}

/// A value, and the first stored field that its type lacks.
struct Decoded<T> {
    value: T,
    unknown_field: Option<String>,
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Decoded<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut unknown_field = None;
        let value = serde_ignored::deserialize(from, |path| {
            unknown_field.get_or_insert_with(|| path.to_string());
        })?;
        Ok(Decoded { value, unknown_field })
    }
}
