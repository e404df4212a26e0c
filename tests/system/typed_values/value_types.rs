//! A command, an answer and a state hold whatever JSON returns unchanged, and maps with any key.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, LinkedList, VecDeque};
use std::ffi::{CString, OsString};
use std::marker::PhantomData;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::num::{NonZeroU8, Wrapping};
use std::ops::{Bound, Range};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use quorate::{ReadLevel, ReplicaError, State, StateMachine, TypedMachine};
use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::rig::{Outcome, alone, builder, replica};

/// One type for the whole table keeps its compile time short.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
enum Sample {
    Unit,
    Empty((), PhantomData<u8>, Marker, [u8; 0]),
    Numbers(u64, i64, f32, f64, NonZeroU8, Wrapping<i8>),
    Wide(u128, i128),
    Texts(char, String, PathBuf, OsString, CString),
    Times { span: Duration, moment: SystemTime },
    Ip(IpAddr),
    Socket(SocketAddr),
    Id(Uuid),
    Ranges(Range<u8>, Bound<u8>),
    Outcome(Result<(), String>),
    Lists(VecDeque<u8>, LinkedList<u8>, BTreeSet<u8>, HashSet<u8>),
    Json(Value),
    Raw(RawJson),
    Host(Host),
    Named(Named),
    Borrowed(#[serde(deserialize_with = "borrowed")] String),
    Miscounted(#[serde(serialize_with = "miscounted")] Value),
    Twice(Option<Option<u8>>),
    IdKeys(HashMap<Uuid, u8>),
    IpKeys(HashMap<IpAddr, u8>),
    CharKeys(BTreeMap<char, u8>),
    NumberKeys(BTreeMap<i64, u8>),
    TupleKeys(BTreeMap<(u8, String), u8>),
    ByteKeys(BTreeMap<[u8; 2], u8>),
    SpanKeys(BTreeMap<Duration, u8>),
    OptionKeys(BTreeMap<Option<u8>, u8>),
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
struct Marker;

#[derive(Clone, Debug, Serialize, Deserialize)]
struct RawJson(Box<RawValue>);

impl PartialEq for RawJson {
    fn eq(&self, other: &RawJson) -> bool {
        self.0.get() == other.0.get()
    }
}

/// In a compact format, each pair of variants looks the same.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Host {
    Ip(Ipv4Addr),
    Octets([u8; 4]),
    Name(String),
    Bytes(CString),
}

/// Writes a field that it never reads.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(tag = "type")]
struct Named {
    number: u8,
}

fn borrowed<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    <&str>::deserialize(from).map(str::to_owned)
}

/// Writes three fields, and announces as many as the first one says. JSON ignores that number.
fn miscounted<S: Serializer>(value: &Value, to: S) -> Result<S::Ok, S::Error> {
    let announced = value["announced"].as_u64().expect("the sample has this number");
    let mut fields = to.serialize_struct("Miscounted", announced as usize)?;
    for name in ["announced", "second", "third"] {
        fields.serialize_field(name, &value[name])?;
    }
    fields.end()
}

/// A sample under each of serde's representations.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
enum Wrapped {
    External(Sample),
    Internal(Internal),
    Adjacent(Adjacent),
    Untagged(Untagged),
    Flattened {
        #[serde(flatten)]
        fields: BTreeMap<String, Sample>,
    },
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Internal {
    Set { sample: Sample },
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(tag = "kind", content = "content")]
enum Adjacent {
    Set(Sample),
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    Set(Sample),
}

fn wrapped(sample: Sample) -> [Wrapped; 5] {
    [
        Wrapped::External(sample.clone()),
        Wrapped::Internal(Internal::Set { sample: sample.clone() }),
        Wrapped::Adjacent(Adjacent::Set(sample.clone())),
        Wrapped::Untagged(Untagged::Set(sample.clone())),
        Wrapped::Flattened { fields: [("sample".to_owned(), sample)].into() },
    ]
}

/// Keeps all commands, and answers each with itself.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Echo(Vec<Wrapped>);

impl State for Echo {
    type Command = Wrapped;
    type Answer = Wrapped;

    fn apply(&mut self, command: Wrapped) -> Wrapped {
        self.0.push(command.clone());
        command
    }
}

fn values() -> Result<Vec<Sample>, Box<dyn std::error::Error>> {
    let span = Duration::new(5, 7);
    let long = "é".repeat(3_000);
    Ok(vec![
        Sample::Unit,
        Sample::Empty((), PhantomData, Marker, []),
        Sample::Numbers(u64::MAX, i64::MIN, 0.1, 1.5, NonZeroU8::MAX, Wrapping(-1)),
        Sample::Wide(u128::MAX, i128::MIN),
        Sample::Wide(1, -1 - i128::from(u64::MAX)),
        Sample::Texts('é', long, "/tmp".into(), "name".into(), c"text".into()),
        Sample::Times { span, moment: SystemTime::UNIX_EPOCH + span },
        Sample::Ip(Ipv6Addr::LOCALHOST.into()),
        Sample::Socket("127.0.0.1:80".parse()?),
        Sample::Id(Uuid::max()),
        Sample::Ranges(1..3, Bound::Unbounded),
        Sample::Outcome(Ok(())),
        Sample::Lists([2, 1].into(), [2, 1].into(), [2, 1].into(), (0..50).collect()),
        Sample::Json(json!({"a": [null, 1, -1, 0.5, "b", {}], "c": u64::MAX})),
        Sample::Raw(RawJson(RawValue::from_string("[1,  2]".to_owned())?)),
        Sample::Host(Host::Ip(Ipv4Addr::LOCALHOST)),
        Sample::Host(Host::Octets([1, 2, 3, 4])),
        Sample::Host(Host::Bytes(c"bytes".into())),
        Sample::Named(Named { number: 1 }),
        Sample::Borrowed("text".to_owned()),
        Sample::Twice(Some(Some(1))),
        Sample::Twice(Some(None)),
    ])
}

fn maps() -> Vec<Sample> {
    vec![
        Sample::IdKeys((0..50).map(|it| (Uuid::from_u128(it << 70), 1)).collect()),
        Sample::IpKeys([(Ipv4Addr::LOCALHOST.into(), 1)].into()),
        Sample::CharKeys([('é', 1)].into()),
        Sample::NumberKeys([(-1, 1)].into()),
        Sample::TupleKeys([((1, "a".to_owned()), 1)].into()),
        Sample::ByteKeys([([1, 2], 1)].into()),
        Sample::SpanKeys([(Duration::from_millis(1_500), 1)].into()),
        Sample::OptionKeys([(None, 1), (Some(1), 2)].into()),
    ]
}

fn survives_json(value: &Wrapped) -> bool {
    let again = serde_json::to_string(value).and_then(|text| serde_json::from_str(&text));
    again.is_ok_and(|again: Wrapped| again == *value)
}

#[tokio::test]
async fn a_value_comes_back_unchanged_or_is_refused_with_its_type() -> Outcome {
    let mut machine = TypedMachine::<Echo>::default();
    let node = replica::<Echo>(&alone(builder(1), &Arc::default(), machine.clone()).await);
    let values = values()?.into_iter().flat_map(wrapped).map(|it| (survives_json(&it), it));
    let maps = maps().into_iter().flat_map(wrapped).map(|it| (true, it));
    let mut stored = Vec::new();
    let mut wrong = Vec::new();
    for (must_work, value) in values.chain(maps) {
        match node.write(value.clone()).await {
            Ok(answer) if answer == value => stored.push(value),
            Err(ReplicaError::BadCommand(why)) if !must_work && why.contains("Wrapped") => {}
            other => {
                wrong.push(format!("{:.90}: {:.200}", format!("{value:?}"), format!("{other:?}")))
            }
        }
    }
    assert!(wrong.is_empty(), "{} values:\n{}", wrong.len(), wrong.join("\n"));

    node.handle().snapshot().await?;
    let mut snapshot = Vec::new();
    machine.snapshot()(&mut snapshot)?;
    node.write(Wrapped::External(Sample::Unit)).await?;
    machine.restore(&mut &snapshot[..])?;
    assert_eq!(node.read(|echo| echo.0.clone()).await?, stored);

    let refused = node.write(Wrapped::External(Sample::Twice(Some(None)))).await;
    let why = refused.expect_err("it would become `None`").to_string();
    assert!(why.contains("Option<core::option::Option<u8>>"), "{why}");
    Ok(())
}

#[tokio::test]
async fn a_struct_that_miscounts_its_fields_is_written_stored_and_exported() -> Outcome {
    for announced in [2, 4] {
        let mut machine = TypedMachine::<Echo>::default();
        let node = replica::<Echo>(&alone(builder(1), &Arc::default(), machine.clone()).await);
        let fields = json!({"announced": announced, "second": 2, "third": 3});
        let values = wrapped(Sample::Miscounted(fields));
        for value in &values {
            assert_eq!(node.write(value.clone()).await?, *value);
        }

        let folder = tempfile::tempdir()?;
        node.handle().export(ReadLevel::Stale, folder.path().join("export")).await?;

        let mut snapshot = Vec::new();
        machine.snapshot()(&mut snapshot)?;
        node.write(Wrapped::External(Sample::Unit)).await?;
        machine.restore(&mut &snapshot[..])?;
        assert_eq!(node.read(|echo| echo.0.clone()).await?, values);
    }
    Ok(())
}
