//! A type changes between two versions of a program, and no node loses data in silence.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::io;
use std::sync::Arc;

use quorate::{Command, EntryId, Replica, State, StateMachine, TypedMachine};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::patience::{PATIENCE, eventually_async, soon};
use crate::rig::{Hosts, Outcome, builder, site, warnings};

/// Each command replaces the value.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Latest<T, const LEVEL: u32 = 0> {
    pub(crate) value: Option<T>,
}

impl<T, const LEVEL: u32> Default for Latest<T, LEVEL> {
    fn default() -> Self {
        Latest { value: None }
    }
}

impl<T, const LEVEL: u32> State for Latest<T, LEVEL>
where
    T: Clone + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    type Command = T;
    type Answer = ();
    const LEVEL: u32 = LEVEL;

    fn apply(&mut self, value: T) {
        self.value = Some(value);
    }
}

/// The reader's types. The writer's types are sketched as JSON.
#[derive(Clone, Serialize, Deserialize)]
enum Reader {
    Unit,
    Pair(u8, u8),
    Plain(Job),
    Flat {
        #[serde(flatten)]
        job: Job,
    },
    Tagged(Tagged),
    Adjacent(Adjacent),
    Untagged(Untagged),
    Narrow(f32),
    Set(BTreeSet<u8>),
    Hashed(HashSet<Vec<u8>>, Job),
    Keyed(BTreeMap<Job, u8>),
    #[serde(alias = "Former")]
    Renamed(Tagged),
    Converted(Converted),
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Job {
    #[serde(alias = "title")]
    name: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    tags: Vec<u8>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Tagged {
    #[serde(alias = "Insert")]
    Add(Job),
    Clear,
    #[serde(other)]
    Unknown,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "kind", content = "content")]
enum Adjacent {
    Add { name: String },
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    Add { name: String },
    Number(f64),
}

/// Reads its earlier form too.
#[derive(Clone, Serialize, Deserialize)]
#[serde(from = "Untagged", into = "Untagged")]
struct Converted(f64);

impl From<Untagged> for Converted {
    fn from(stored: Untagged) -> Converted {
        match stored {
            Untagged::Add { name } => Converted(name.len() as f64),
            Untagged::Number(number) => Converted(number),
        }
    }
}

impl From<Converted> for Untagged {
    fn from(converted: Converted) -> Untagged {
        Untagged::Number(converted.0)
    }
}

/// The compact form.
pub(crate) fn stored(mark: &[u8], value: &impl Serialize) -> Vec<u8> {
    let mut bytes = mark.to_vec();
    ciborium::into_writer(value, &mut bytes).expect("a vector accepts all bytes");
    bytes
}

fn apply(command: &Value) -> Result<(), String> {
    let bytes = [stored(b"QTC1", command), b"stamp".to_vec()].concat();
    let command = Command { id: EntryId::ZERO, bytes: &bytes };
    TypedMachine::<Latest<Reader>>::default().apply_or_stop(&[command]).map(drop)
}

fn restore(level: u32, value: &Value) -> io::Result<()> {
    let mark = [*b"QTYP", *b"ED 1", level.to_le_bytes()].concat();
    let bytes = stored(&mark, &json!({ "value": value }));
    TypedMachine::<Latest<Reader>>::default().restore(&mut &bytes[..])
}

#[test]
fn a_node_stops_at_a_command_of_which_it_would_lose_a_part() {
    let cases = [
        (json!({"Unit": 5}), "more parts"),
        (json!({"Pair": [1, 2, 3]}), "more parts"),
        (json!({"Plain": {"name": "a", "owner": null}}), "owner"),
        (json!({"Flat": {"name": "a", "owner": "b"}}), "a field in `Flat`"),
        (json!({"Tagged": {"kind": "Add", "title": "a", "owner": 0}}), "owner"),
        (json!({"Tagged": {"kind": "Clear", "only": "b"}}), "only"),
        (json!({"Tagged": {"kind": "Pause"}}), "a value in `Tagged.kind`"),
        (json!({"Adjacent": {"content": {"name": "a", "owner": "b"}, "kind": "Add"}}), "owner"),
        (json!({"Untagged": {"name": "a", "owner": "b"}}), "owner"),
        (json!({"Untagged": u64::MAX - 1}), "a value in `Untagged`"),
        (json!({"Former": {"kind": "Add", "name": "a", "owner": "b"}}), "owner"),
        (json!({"Narrow": 0.1}), "a value in `Narrow`"),
        (json!({"Set": [1, 1, 2]}), "Set"),
    ];
    let outcomes = cases.iter().map(|(command, named)| (command, named, apply(command)));
    let missed: Vec<_> = outcomes
        .filter(|(_, named, outcome)| !outcome.as_ref().is_err_and(|why| why.contains(**named)))
        .collect();
    assert!(missed.is_empty(), "{missed:#?}");
}

#[test]
fn a_change_that_keeps_the_whole_value_neither_stops_a_node_nor_warns() {
    let lists = Vec::from_iter((0..30).map(|length| vec![1; length]));
    let cases = [
        json!("Unit"),
        json!({"Plain": {"title": "a", "tags": []}}),
        json!({"Flat": {"title": "a", "tags": []}}),
        json!({"Tagged": {"kind": "Insert", "title": "a", "tags": []}}),
        json!({"Former": {"kind": "Clear"}}),
        json!({"Untagged": 7}),
        json!({"Narrow": 0.5}),
        json!({"Set": [2, 1]}),
        json!({"Hashed": [lists, {"title": "a"}]}),
        json!({"Converted": {"name": "a"}}),
    ];
    let log = warnings();
    for value in cases {
        assert_eq!(apply(&value), Ok(()), "{value}");
        restore(7, &value).unwrap_or_else(|why| panic!("{value}: {why}"));
    }
    assert!(!log.has_line_with(&["type_changes::Reader", "stored_level=7"]));
    // A field without a value is no loss.
    assert_eq!(apply(&json!({"Flat": {"name": "a", "owner": null}})), Ok(()));
}

#[test]
fn a_node_names_each_field_of_a_newer_snapshot_that_it_skips() -> Outcome {
    let log = warnings();
    restore(1, &json!({"Plain": {"name": "a", "first_lost": null, "second_lost": 2}}))?;
    assert!(log.has_line_with(&["first_lost", "second_lost"]));
    restore(1, &json!({"Flat": {"name": "a", "flat_lost": 1}}))?;
    assert!(log.has_line_with(&["a field in `value.Flat`"]));
    restore(0, &json!({"Flat": {"name": "a", "own_lost": 1}}))
        .expect_err("the writer is not newer");
    Ok(())
}

#[test]
fn the_advice_for_a_renamed_field_keeps_its_data() {
    let refused = restore(0, &json!({"Plain": {"name": "a", "labels": [1]}}));
    let why = refused.expect_err("the level is the same").to_string();
    let place = |words| why.find(words).unwrap_or_else(|| panic!("no `{words}` in: {why}"));
    assert!(place("labels") < place("serde(rename") && place("serde(rename") < place("LEVEL"));
}

#[tokio::test]
async fn a_node_stops_at_a_field_that_is_new_in_a_key() -> Outcome {
    #[derive(Clone, Serialize, Deserialize)]
    enum Writer {
        Keyed(BTreeMap<BTreeMap<String, String>, u8>),
    }
    let hosts = Hosts::new();
    let [new, _other] = [0, 1].map(|id| hosts.start::<Latest<Writer>>(id).1);
    let (_node, old) = hosts.start::<Latest<Reader>>(2);
    let keyed = |fields: &[&str]| {
        let key = fields.iter().map(|field| (field.to_string(), "a".to_owned())).collect();
        Writer::Keyed([(key, 1)].into())
    };
    // A busy machine may take longer to raise the level than one write waits.
    eventually_async("the level rises", async || new.write(keyed(&["name"])).await.ok()).await;
    assert!(old.read(|it| it.value.is_some()).await?);
    new.write(keyed(&["name", "owner"])).await?;
    let reason = soon("the node stops", old.handle().stopped()).await.to_string();
    assert!(reason.contains("a field in `Keyed.*`"), "{reason}");
    Ok(())
}

#[tokio::test]
async fn a_node_stops_at_a_hidden_field_although_a_member_is_silent() -> Outcome {
    let hosts = Hosts::new();
    let (_node, new) = hosts.start::<Latest<Value>>(0);
    let (_node, old) = hosts.start::<Latest<Reader>>(1);
    new.write(json!("Unit")).await?;

    // The writer may lose its leader with that node.
    tokio::spawn(async move { new.write(json!({"Flat": {"name": "a", "owner": 1}})).await });
    let reason = soon("the node stops", old.handle().stopped()).await.to_string();
    assert!(reason.contains("a field in `Flat`"), "{reason}");
    Ok(())
}

#[tokio::test]
async fn a_state_of_another_shape_is_refused_with_its_type_and_no_word_of_the_disk() -> Outcome {
    let folder = tempfile::tempdir()?;
    let (first, node) = Replica::<Latest<Value>>::open(builder(1), site(folder.path())).await?;
    first.with_timeout(PATIENCE).write(json!(["milk"])).await?;
    first.handle().snapshot().await?;
    node.shutdown().await;
    let refused = Replica::<Latest<Reader>>::open(builder(1), site(folder.path())).await;
    let why = refused.expect_err("the shape has changed").to_string();
    assert!(why.contains("Reader") && !why.contains("disk") && !why.contains("remove"), "{why}");
    Ok(())
}

#[test]
fn a_slow_decoding_of_a_snapshot_keeps_reading_from_the_node() -> Outcome {
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
    /// The items that were decoded since the last read, which a node counts as progress.
    static UNREPORTED: AtomicUsize = AtomicUsize::new(0);
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(from = "u64")]
    struct Counted(u64);
    impl From<u64> for Counted {
        fn from(number: u64) -> Counted {
            UNREPORTED.fetch_add(1, SeqCst);
            Counted(number)
        }
    }
    struct Watched<'a>(&'a [u8], Arc<AtomicUsize>);
    impl io::Read for Watched<'_> {
        fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
            self.1.fetch_max(UNREPORTED.swap(0, SeqCst), SeqCst);
            self.0.read(into)
        }
    }
    let compact = stored(b"QTYPED 1\0\0\0\0", &json!({"value": vec![1; 10_000]}));
    let readable = [&b"QRTYPED1\0\0\0\0\xbf\x65value\x9f"[..], &[1; 10_000], b"\xff\xff"].concat();
    for bytes in [compact, readable] {
        let most = Arc::default();
        let mut machine = TypedMachine::<Latest<Vec<Counted>>>::default();
        machine.restore(&mut Watched(&bytes, Arc::clone(&most)))?;
        let most = most.load(SeqCst).max(UNREPORTED.swap(0, SeqCst));
        assert!((1..100).contains(&most), "{most} items were decoded without progress");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_type_that_has_only_a_compact_form_still_works() -> Outcome {
    #[derive(Clone, Deserialize)]
    struct Compact(u8);
    impl Serialize for Compact {
        fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            assert!(!to.is_human_readable(), "planted");
            to.serialize_u8(self.0)
        }
    }
    let node = Replica::<Latest<Compact>>::in_memory(1).remove(0);
    node.write(Compact(7)).await?;
    node.handle().snapshot().await?;
    assert_eq!(node.read(|it| it.value.as_ref().map(|it| it.0)).await?, Some(7));
    Ok(())
}
