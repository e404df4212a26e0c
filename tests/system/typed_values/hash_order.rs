//! Neither the order of a hash set nor the size of a command decides whether a node takes the command.

use std::assert_matches;
use std::cell::Cell;
use std::collections::{BTreeMap, HashMap, HashSet};

use quorate::{Command, EntryId, Replica, ReplicaError, StateMachine, TypedMachine};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::rig::{Hosts, Outcome};
use crate::type_changes::{Latest, stored};

/// Each decoding has another hash order.
const NODES: usize = 40;

thread_local! {
    static DECODED_TAGS: Cell<usize> = const { Cell::new(0) };
}

/// A set that is stored as one text.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
struct Tags(HashSet<String>);

impl From<String> for Tags {
    fn from(text: String) -> Tags {
        DECODED_TAGS.set(DECODED_TAGS.get() + 1);
        Tags(text.split(',').map(str::to_owned).collect())
    }
}

impl From<Tags> for String {
    fn from(tags: Tags) -> String {
        Vec::from_iter(tags.0).join(",")
    }
}

impl std::hash::Hash for Tags {
    fn hash<H: std::hash::Hasher>(&self, hasher: &mut H) {
        self.0.len().hash(hasher);
    }
}

fn tags(count: u8) -> Tags {
    Tags((0..count).map(|it| format!("tag {it}")).collect())
}

/// A map that is stored as JSON inside a text.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
struct NestedJson(HashMap<u8, u8>);

impl TryFrom<String> for NestedJson {
    type Error = serde_json::Error;

    fn try_from(text: String) -> serde_json::Result<NestedJson> {
        serde_json::from_str(&text).map(NestedJson)
    }
}

impl From<NestedJson> for String {
    fn from(map: NestedJson) -> String {
        serde_json::to_string(&map.0).expect("numbers are valid keys")
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(from = "String")]
struct Lowercase(String);

impl From<String> for Lowercase {
    fn from(text: String) -> Lowercase {
        Lowercase(text.to_lowercase())
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
enum Kind {
    Wash,
    Dry,
    #[serde(other)]
    Unknown,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
struct Job {
    name: Lowercase,
    #[serde(alias = "sort")]
    kind: Kind,
    #[serde(default)]
    rank: u8,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Step {
    Say { what: String },
    Do { what: Kind },
    Rest,
}

/// A hash set that the encoder sees as a `Vec`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(into = "Vec<(Tags, Kind)>")]
struct HiddenSet(HashSet<(Tags, Kind)>);

impl From<HiddenSet> for Vec<(Tags, Kind)> {
    fn from(set: HiddenSet) -> Self {
        Vec::from_iter(set.0)
    }
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
enum Change {
    Tag {
        tags: Tags,
        kind: Kind,
    },
    Tuple(Tags, Kind),
    Listed(Tags, Vec<Kind>, HashMap<u8, u8>),
    Json(NestedJson),
    Tagged(HashSet<(Tags, Kind)>),
    Hidden(HiddenSet),
    Beside(Tags, HashSet<Kind>, Vec<Kind>),
    Jobs(HashSet<Job>),
    Kinds(HashMap<Lowercase, Kind>),
    Keys(HashMap<Tags, Kind>),
    Readable(Tags, BTreeMap<char, Kind>),
    Steps(Vec<Step>),
    Padded(String, Vec<Job>),
    Flat {
        tags: Tags,
        jobs: HashSet<Job>,
        #[serde(flatten)]
        rest: BTreeMap<String, u8>,
    },
}

fn stops<T>(nodes: usize, command: &Value) -> usize
where
    T: Clone + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    let bytes = stored(b"QTC1", command);
    let command = Command { id: EntryId::ZERO, bytes: &bytes };
    let stops = |_: &usize| TypedMachine::<Latest<T>>::default().apply_or_stop(&[command]).is_err();
    (0..nodes).filter(stops).count()
}

fn flat(tags: Tags) -> Change {
    let job = |name: &str, kind| Job { name: Lowercase(name.to_owned()), kind, rank: 0 };
    let jobs = [job("a", Kind::Wash), job("b", Kind::Dry), job("c", Kind::Unknown)];
    Change::Flat { tags, jobs: jobs.into(), rest: BTreeMap::new() }
}

#[tokio::test]
async fn a_hash_order_inside_a_text_refuses_no_write() -> Outcome {
    let hosts = Hosts::new();
    let [(_first, node), _second] = [0, 1].map(|id| hosts.start::<Latest<Change>>(id));
    let kinds = [Kind::Unknown, Kind::Dry];
    for _ in 0..20 {
        let changes = [
            Change::Tag { tags: tags(4), kind: Kind::Unknown },
            Change::Tuple(tags(4), Kind::Unknown),
            Change::Listed(tags(4), vec![Kind::Unknown, Kind::Dry], [(1, 1), (2, 2)].into()),
            Change::Json(NestedJson((0..4).map(|key| (key, key)).collect())),
            Change::Tagged([(tags(2), Kind::Wash), (tags(3), Kind::Dry)].into()),
            Change::Hidden(HiddenSet([(tags(2), Kind::Wash), (tags(3), Kind::Dry)].into())),
            Change::Beside(tags(4), kinds.into(), kinds.into()),
            Change::Keys([(tags(4), Kind::Unknown), (tags(3), Kind::Dry)].into()),
            Change::Readable(tags(4), [('a', Kind::Unknown)].into()),
            Change::Flat { tags: tags(2), jobs: HashSet::new(), rest: BTreeMap::new() },
        ];
        for change in changes {
            node.write(change.clone()).await?;
            assert_eq!(node.read(|it| it.value.clone()).await?, Some(change));
        }
    }
    node.handle().snapshot().await?;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_hash_set_holds_such_texts_beside_a_variant_with_other() -> Outcome {
    let nodes = Replica::<Latest<Change>>::in_memory(3);
    let set = HashSet::from([(tags(20), Kind::Unknown), (tags(2), Kind::Dry)]);

    for change in [Change::Tagged(set.clone()), Change::Hidden(HiddenSet(set))] {
        nodes[0].write(change.clone()).await?;
        for node in &nodes {
            assert_eq!(node.read(|it| it.value.clone()).await?.as_ref(), Some(&change));
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_writer_decodes_a_long_command_with_such_texts_once() -> Outcome {
    // These nodes apply commands on other threads, so only the writer's decodings count.
    let hosts = Hosts::new();
    let [(_first, node), _second] = [0, 1].map(|id| hosts.start::<Latest<Change>>(id));
    let set = HashSet::from_iter((1..=70).map(|count| (tags(count), Kind::Wash)));
    let texts = set.len();

    DECODED_TAGS.set(0);
    node.write(Change::Tagged(set)).await?;
    assert_eq!(DECODED_TAGS.get(), texts);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_hash_order_hides_no_change_of_a_command() -> Outcome {
    let node = Replica::<Latest<Change>>::in_memory(1).remove(0);
    for count in [1, 20] {
        let job = Job { name: Lowercase("A".to_owned()), kind: Kind::Wash, rank: 0 };
        let change = Change::Flat { tags: tags(count), jobs: [job].into(), rest: BTreeMap::new() };
        assert_matches!(node.write(change).await, Err(ReplicaError::BadCommand(_)));
        node.write(flat(tags(count))).await?;
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn an_accepted_write_stops_no_node_of_the_same_version() -> Outcome {
    let nodes = Replica::<Latest<Change>>::in_memory(3);
    for _ in 0..NODES {
        nodes[0].write(flat(tags(1))).await?;
        nodes[0].write(flat(tags(20))).await?;
    }
    for node in &nodes {
        assert!(node.read(|it| it.value.is_some()).await?);
    }
    Ok(())
}

fn jobs(field: &str, kinds: &[&str]) -> Value {
    let job = |(number, kind)| json!({"name": format!("job {number}"), field: kind});
    kinds.iter().enumerate().map(job).collect()
}

#[test]
fn no_hash_order_stops_a_node_that_loses_nothing() {
    let kinds = ["Wash", "Unknown", "Dry", "Dry"];
    let commands = [
        json!({"Jobs": jobs("kind", &kinds)}),
        json!({"Jobs": jobs("sort", &kinds)}),
        json!({"Kinds": {"A": "Wash", "B": "Unknown", "C": "Dry"}}),
        json!({"Tagged": [["a,b", "Unknown"], ["a,b,c", "Dry"]]}),
    ];
    assert_eq!(commands.map(|it| stops::<Change>(NODES, &it)), [0; 4]);
}

/// The advice of `docs/embed/new-versions.md`. With only `alias = "Unknown"`, a node stops at the first command.
#[test]
fn a_renamed_variant_that_keeps_its_stored_name_reads_both_names() {
    #[derive(Clone, Serialize, Deserialize)]
    enum Status {
        #[serde(rename = "Unknown", alias = "Silent")]
        Silent,
    }
    let commands = [json!(["Unknown", "Unknown"]), json!(["Silent", "Unknown"])];
    assert_eq!(commands.map(|it| stops::<(Status, Kind)>(1, &it)), [0, 0]);
}

#[test]
fn no_hash_order_and_no_equal_value_hides_a_loss() {
    let kinds = ["Wash", "Unknown", "Fold", "Dry"];
    let say = json!({"type": "Say", "what": "Fold"});
    let commands = [
        json!({"Jobs": jobs("kind", &kinds)}),
        json!({"Jobs": jobs("sort", &kinds)}),
        json!({"Kinds": {"A": "Unknown", "B": "Fold"}}),
        json!({"Tag": {"tags": "a,b,c,d", "kind": "Fold"}}),
        json!({"Flat": {"tags": "a,b,c,d", "jobs": jobs("kind", &kinds)}}),
        json!({"Steps": [say, {"type": "Do", "what": "Fold"}]}),
        json!({"Steps": [say, {"type": "Rest", "what": "Fold"}]}),
    ];
    assert_eq!(commands.map(|it| stops::<Change>(NODES, &it)), [NODES; 7]);
}

#[test]
fn the_size_of_a_command_hides_no_loss() {
    let command = |padding, count, last| {
        let kind = |number| if number == count { last } else { "Wash" };
        let job = |number| json!({"name": format!("Job {number}"), "kind": kind(number)});
        json!({"Padded": ["a".repeat(padding), Vec::from_iter((1..=count).map(job))]})
    };
    for (padding, count) in [(0, 40), (2 << 20, 40), (1 << 20, 1_100)] {
        let verdicts =
            ["Unknown", "Fold"].map(|it| stops::<Change>(1, &command(padding, count, it)));
        assert_eq!(verdicts, [0, 1], "{padding} bytes and {count} jobs");
    }
}

/// Each step of the next version has a further field.
#[derive(Clone, Serialize, Deserialize)]
struct RankedStep {
    #[serde(flatten)]
    step: Step,
    #[serde(default)]
    rank: u8,
}

#[test]
fn equal_parts_that_come_back_hide_no_loss() {
    let say = json!({"type": "Say", "what": "Fold"});
    let endings = [
        (json!({"type": "Rest"}), 0),
        (json!({"type": "Rest", "what": "x"}), 1),
        (json!({"type": "Rest", "what": "Fold"}), 1),
        (json!({"type": "Do", "what": "Fold"}), 1),
    ];
    for (padding, count) in [(0, 20), (1 << 20, 20), (0, 1_100)] {
        for (last, expected) in &endings {
            let steps = [vec![&say; count], vec![last]].concat();
            let command = json!(["a".repeat(padding), steps]);
            let verdicts = [
                stops::<(String, Vec<Step>)>(1, &command),
                stops::<(String, Vec<RankedStep>)>(1, &command),
            ];
            assert_eq!(verdicts, [*expected; 2], "{padding} bytes, {count} steps and {last}");
        }
    }
}

#[test]
fn texts_in_another_order_hide_no_loss() {
    let command = |last| {
        let kind = |number| if number == 32 { last } else { "Wash" };
        let entry = |number| json!([format!("a{number},b{number}"), kind(number)]);
        json!(["a".repeat(1 << 20), Vec::from_iter((1..=32).map(entry))])
    };
    let stops_at = |last| stops::<(String, Vec<(Tags, Kind)>)>(12, &command(last));
    assert_eq!(["Unknown", "Fold"].map(stops_at), [0, 12]);
}

#[test]
fn a_default_in_another_variant_hides_no_lost_field() {
    /// The earlier version had `retries` in `Say`.
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Moved {
        Say {},
        Do {
            #[serde(default)]
            retries: u8,
        },
    }
    let say = json!({"type": "Say", "retries": 0});
    let act = json!({"type": "Do"});
    let commands = [json!([say, act]), json!([act, act, say]), json!([{"type": "Say"}, act])];
    assert_eq!(commands.map(|it| stops::<Vec<Moved>>(1, &it)), [1, 1, 0]);
}

#[test]
fn a_field_that_is_only_written_is_no_loss_beside_a_new_field() {
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Grown {
        Say {
            #[serde(skip_deserializing)]
            format: u8,
            #[serde(default)]
            rank: u8,
        },
    }
    let say = json!({"type": "Say", "format": 0});
    assert_eq!(stops::<Vec<Grown>>(1, &json!([say, say])), 0);
}
