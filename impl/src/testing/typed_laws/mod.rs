//! The property of the decoders for typed values. A fuzzer and a seeded test both check it.

#[cfg(test)]
mod equality;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ffi::CString;
use std::hash::Hash;
use std::net::IpAddr;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::machine::StateMachine;
use crate::machine::typed::cbor::DecodeProgress;
use crate::machine::typed::encoding::{decode_answer, decode_command, encode_command};
use crate::machine::typed::fingerprint::Fingerprint;
use crate::machine::typed::{State, TypedMachine};

/// No CBOR makes a decoder panic, in either form. Equal bytes get one verdict. A decoded command comes back
/// unchanged from its own encoding. Returns whether the bytes are a command.
///
/// # Panics
/// The property is violated.
#[cfg_attr(not(fuzzing), allow(unreachable_pub, reason = "only a fuzzer gets the function"))]
pub fn typed_value(cbor: &[u8]) -> bool {
    let marked = |mark: &[u8]| [mark, cbor].concat();
    for mark in [b"QTA1", b"QRA1"] {
        let _ = decode_answer::<Latest<NewSample>>(&marked(mark));
    }
    for mark in [b"QTYPED 1\0\0\0\0", b"QRTYPED1\0\0\0\0"] {
        let _ = TypedMachine::<Latest<NewSample>>::default().restore(&mut &marked(mark)[..]);
    }

    let is_compact = is_command(&marked(b"QTC1"));
    let is_readable = is_command(&marked(b"QRC1"));
    is_compact || is_readable
}

fn is_command(bytes: &[u8]) -> bool {
    let decode = |bytes: &[u8]| decode_command::<Latest<NewSample>>(bytes).map(|it| it.0);
    let hash =
        |it: &NewSample| Fingerprint::of(it, &DecodeProgress::default()).map(|it| it.unordered);

    let decoded = decode(bytes);
    assert_eq!(decoded.is_ok(), decode(bytes).is_ok(), "equal bytes have two verdicts");
    let Ok(command) = decoded else { return false };

    let expected = hash(&command);
    if let Ok(again) = encode_command::<Latest<NewSample>>(command) {
        assert_eq!(decode(&again).and_then(|it| hash(&it)), expected, "the command has changed");
    }
    true
}

/// Each command replaces the value, and answers the value before.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Latest<T>(T);

impl<T: Clone + Default + Serialize + DeserializeOwned + Send + Sync + 'static> State
    for Latest<T>
{
    type Command = T;
    type Answer = T;

    fn apply(&mut self, value: T) -> T {
        std::mem::replace(&mut self.0, value)
    }
}

/// Many kinds of values. The parameters are the types that differ between two versions of a program. Recorded samples
/// hold this type, so never change a variant.
#[derive(Clone, Default, PartialEq, Debug, Serialize, Deserialize)]
enum Sample<J: Eq + Hash, K, F, N> {
    #[default]
    Unit,
    Integers(u64, i64),
    Wide(u128, i128),
    Float(F),
    Texts(String, char),
    Bytes(CString),
    Ip(IpAddr),
    Span(Duration),
    Twice(Option<Option<u8>>),
    Kind(K),
    Numbers(N),
    Queue(Vec<J>),
    Set(HashSet<J>),
    Flat {
        #[serde(flatten)]
        job: J,
    },
    List(Vec<Self>),
    Pair(Box<Self>, K),
    Named(BTreeMap<String, Self>),
    Keyed(BTreeMap<(u8, char), Self>),
    Internal(Internal<Box<Self>>),
    Adjacent(Adjacent<Box<Self>>),
    Untagged(Untagged<Box<Self>>),
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Internal<T> {
    Holds { sample: T },
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(tag = "type", content = "content")]
enum Adjacent<T> {
    Holds(T),
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged<T> {
    Truth(bool),
    Holds(T),
}

type NewSample = Sample<NewJob, NewKind, f32, BTreeSet<u8>>;

/// Has renamed one field of its earlier version, added one, and dropped `owner`.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
struct NewJob {
    #[serde(alias = "title")]
    name: String,
    kind: NewKind,
    #[serde(default)]
    rank: u8,
}

/// Has renamed one variant of its earlier version, and dropped `Pause`.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
enum NewKind {
    #[serde(alias = "Insert")]
    Add,
    Clear,
    #[serde(other)]
    Unknown,
}
