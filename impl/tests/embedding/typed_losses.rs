//! A typed value drops no key and no field in silence.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use quorate::{NodeError, Replica, ReplicaError, StartError, State, StateMachine, TypedMachine};
use serde::de::DeserializeOwned;
use serde::ser::SerializeStruct;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::{Value, json};

use crate::patience::PATIENCE;
use crate::rig::{Outcome, builder, site};

trait Storable: Clone + Serialize + DeserializeOwned + Send + Sync + 'static {}
impl<T: Clone + Serialize + DeserializeOwned + Send + Sync + 'static> Storable for T {}

/// Each command replaces the value.
#[derive(Clone, Serialize, Deserialize)]
struct Latest<T> {
    value: Option<T>,
}

impl<T> Default for Latest<T> {
    fn default() -> Self {
        Latest { value: None }
    }
}

impl<T: Storable> State for Latest<T> {
    type Command = T;
    type Answer = ();

    fn apply(&mut self, value: T) {
        self.value = Some(value);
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

/// The first version stores two names, and the second lowers their case.
async fn lower_the_case(
    names: [&str; 2],
) -> Result<Result<usize, NodeError>, Box<dyn std::error::Error>> {
    type Balances<K> = Latest<BTreeMap<K, u8>>;
    let folder = tempfile::tempdir()?;
    let (first, node) = Replica::<Balances<String>>::open(builder(1), site(folder.path())).await?;
    first
        .with_timeout(PATIENCE)
        .write(names.map(str::to_owned).into_iter().zip(1..).collect())
        .await?;
    first.handle().snapshot().await?;
    node.shutdown().await;

    let opened = Replica::<Balances<Lowercase>>::open(builder(1), site(folder.path())).await;
    let (second, node) = match opened {
        Ok(opened) => opened,
        Err(refusal) => return Ok(Err(refusal)),
    };
    let keys = second.with_timeout(PATIENCE).read(|it| it.value.iter().flatten().count()).await?;
    node.shutdown().await;
    Ok(Ok(keys))
}

#[tokio::test]
async fn a_snapshot_is_refused_if_two_of_its_keys_become_equal() -> Outcome {
    let refused = lower_the_case(["Zoe", "zoe"]).await?.expect_err("a balance would be gone");
    assert_matches!(refused, NodeError::Start(StartError::OtherType { .. }));
    let why = refused.to_string();
    assert!(
        why.contains("two keys that become equal in `value`")
            && why.contains("change that data with a command")
            && !why.to_lowercase().contains("zoe"),
        "{why}"
    );

    assert_eq!(lower_the_case(["Zoe", "ann"]).await??, 2);
    Ok(())
}

/// Whether a program with the type `T` restores a snapshot of this value.
fn restores<T: Storable>(value: Value) -> bool {
    let mut snapshot = b"QTYPED 1\0\0\0\0".to_vec();
    ciborium::into_writer(&json!({"value": value}), &mut snapshot).expect("JSON can be stored");
    TypedMachine::<Latest<T>>::default().restore(&mut &snapshot[..]).is_ok()
}

#[test]
fn keys_that_become_equal_are_found_whatever_their_values_number_and_depth() {
    type Balances = HashMap<Lowercase, u8>;
    let many = |last: &str, entry: fn(String) -> (String, Value)| {
        Value::Object(
            (0..5_000).map(|it| format!("User{it}")).chain([last.into()]).map(entry).collect(),
        )
    };
    let in_one_map = |name| (name, json!(1));
    let in_many_maps = |name: String| (name.clone(), json!({"Zoe": 1, name: 1}));

    for (name, is_kept) in [("ZOE", false), ("zoe", false), ("Ann", true)] {
        assert_eq!(restores::<Balances>(json!({"Zoe": 1, name: 1})), is_kept, "{name}");
        assert_eq!(restores::<Balances>(json!({name: 1, "Zoe": 2})), is_kept, "{name}");
        assert_eq!(restores::<BTreeSet<Lowercase>>(json!(["Zoe", name, "Bob"])), is_kept, "{name}");
        assert_eq!(
            restores::<HashMap<String, Balances>>(many(name, in_many_maps)),
            is_kept,
            "{name}"
        );
    }
    assert!(!restores::<Balances>(many("USER4000", in_one_map)));
    assert!(restores::<Balances>(many("USER5000", in_one_map)));
    assert!(restores::<Vec<Lowercase>>(json!(["Zoe", "zoe"])));
}

async fn write<T: Storable>(command: T) -> Result<T, ReplicaError> {
    let node = Replica::<Latest<T>>::in_memory(1).remove(0);
    node.write(command).await?;
    node.read(|it| it.value.clone().expect("it was written")).await
}

#[derive(Clone, Default, PartialEq, Debug, Serialize, Deserialize)]
struct Address {
    street: String,
    floors: Vec<u8>,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(bound = "T: Default + DeserializeOwned")]
enum Change<T> {
    Add {
        name: String,
        #[serde(default, skip_serializing)]
        secret: T,
    },
    Remove {
        name: String,
    },
}

#[tokio::test(start_paused = true)]
async fn a_command_is_refused_if_its_type_never_writes_one_of_its_fields() {
    async fn check<T: Storable + Default>(secret: T) {
        let refused = write(vec![Change::Add { name: "ann".into(), secret }]).await.map(drop);
        let names_field = |why: &str| why.contains("`secret`") && why.contains("skip_serializing");
        assert_matches!(refused, Err(ReplicaError::BadCommand(why)) if names_field(&why));
    }
    check("hunter2".to_owned()).await;
    check(Some(7_u64)).await;
    check(BTreeMap::from([(1_u8, true)])).await;
    check(Address::default()).await;

    let healthy = Change::<String>::Remove { name: "ann".into() };
    assert_eq!(write(healthy.clone()).await, Ok(healthy));
}

/// Has each other reason for which a field can be absent.
#[derive(Clone, Default, PartialEq, Debug, Serialize, Deserialize)]
struct Healthy {
    #[serde(alias = "title")]
    name: String,
    #[serde(default, alias = "note", skip_serializing_if = "Option::is_none")]
    secret: Option<String>,
    #[serde(skip)]
    cache: u8,
    #[serde(default, skip_serializing)]
    nothing: (),
    action: Action,
    by_hand: ByHand,
    migrated: Migrated,
    price: Price,
}

#[derive(Clone, Default, PartialEq, Debug, Serialize, Deserialize)]
#[serde(tag = "type", content = "content")]
enum Action {
    #[default]
    Clear,
    Set(u8),
}

#[derive(Clone, Default, PartialEq, Debug, Deserialize)]
struct ByHand {
    limit: Option<u8>,
}

impl Serialize for ByHand {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let mut fields = out.serialize_struct("ByHand", self.limit.iter().count())?;
        self.limit.iter().try_for_each(|limit| fields.serialize_field("limit", limit))?;
        fields.end()
    }
}

#[derive(Clone, Default, PartialEq, Debug, Serialize, Deserialize)]
#[serde(from = "EitherVersion")]
struct Migrated {
    cents: u64,
}

#[derive(Deserialize)]
struct EitherVersion {
    cents: Option<u64>,
    euros: Option<u64>,
}

impl From<EitherVersion> for Migrated {
    fn from(EitherVersion { cents, euros }: EitherVersion) -> Migrated {
        Migrated { cents: cents.unwrap_or(100 * euros.unwrap_or_default()) }
    }
}

#[derive(Clone, Default, PartialEq, Debug, Serialize, Deserialize)]
#[serde(from = "wire::Price")]
struct Price {
    cents: u64,
}

mod wire {
    #[derive(serde::Deserialize)]
    pub(super) struct Price {
        cents: Option<u64>,
        euros: Option<u64>,
    }

    impl From<Price> for super::Price {
        fn from(Price { cents, euros }: Price) -> super::Price {
            super::Price { cents: cents.unwrap_or(100 * euros.unwrap_or_default()) }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_field_that_is_absent_for_another_reason_refuses_no_command() {
    for secret in [None, Some("hunter2".to_owned())] {
        let command = Healthy { secret, ..Healthy::default() };
        assert_eq!(write(command.clone()).await, Ok(command));
    }
}

/// The value that `enabled` leaves out is the one with which the check fills an absent field.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(bound = "T: Default + DeserializeOwned")]
struct Switch<T> {
    #[serde(default = "is_on", alias = "active", skip_serializing_if = "Clone::clone")]
    enabled: bool,
    #[serde(default, skip_serializing)]
    unwritten: T,
}

fn is_on() -> bool {
    true
}

#[tokio::test(start_paused = true)]
async fn an_alias_of_a_skipped_field_is_told_from_a_field_that_is_never_written() {
    for enabled in [true, false] {
        let healthy = Switch { enabled, unwritten: () };
        assert_eq!(write(healthy.clone()).await, Ok(healthy));

        let refused = write(Switch { enabled, unwritten: 7_u8 }).await.map(drop);
        assert_matches!(refused, Err(ReplicaError::BadCommand(why)) if why.contains("`unwritten`"));
    }
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
enum Switching {
    Add {
        #[serde(default = "is_on", alias = "active", skip_serializing_if = "Clone::clone")]
        enabled: bool,
    },
    Set {
        enabled: bool,
    },
}

#[tokio::test(start_paused = true)]
async fn an_alias_is_found_beside_a_variant_with_the_same_field() {
    let command = vec![Switching::Add { enabled: true }, Switching::Set { enabled: false }];
    assert_eq!(write(command.clone()).await, Ok(command));
}
