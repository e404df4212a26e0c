//! Draws values of nested types at two nodes. Equal values are never told apart, whatever their hash orders and
//! encodings. Each planted difference is found.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap, HashSet, VecDeque};
use std::hash::{BuildHasherDefault, DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use quorate_test_seed::with_chosen_seeds;
use serde::{Deserialize, Serialize, Serializer};

use super::Latest;
use crate::machine::typed::digest::{KnownOrders, same_values};
use crate::machine::typed::encoding::encode_state;
use crate::runtime::random::SplitMix;

const SEEDS: u64 = 600;

thread_local! {
    /// Stands for a node's time zone, and for the version of its program.
    static ENCODING: Cell<u8> = const { Cell::new(0) };
}

#[derive(Clone, Default, Debug, Serialize, Deserialize)]
enum Value {
    #[default]
    Unit,
    Number(u64),
    Float(f64),
    Text(String),
    Bytes(#[serde(serialize_with = "list_or_bytes")] Vec<u8>),
    Time(LocalTime),
    SetInText(SetInText),
    List(Vec<Item>),
    Queue(VecDeque<Item>),
    Slice(Arc<[Item]>),
    OtherList(rpds::VectorSync<Item>),
    Array(Box<[Item; 2]>),
    Tuple(Box<Item>, Box<Item>),
    HashSet(HashSet<Item>),
    FixedHashSet(HashSet<Item, BuildHasherDefault<DefaultHasher>>),
    SetAsList(#[serde(serialize_with = "through_vec")] HashSet<Item>),
    SortedSet(BTreeSet<Item>),
    Heap(BinaryHeap<Item>),
    HashMap(HashMap<u8, Item>),
    SortedMap(BTreeMap<u8, Item>),
    MapAsList(MapAsList),
    Internal(Internal),
    Adjacent(Adjacent),
    Untagged(Untagged),
    Flat {
        #[serde(flatten)]
        items: HashMap<String, Item>,
    },
}

/// Sets and heaps go by the id, which is unique in a value.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Item {
    id: u64,
    value: Value,
    #[serde(default, skip_serializing_if = "is_left_out")]
    note: Option<u8>,
}

impl PartialEq for Item {
    fn eq(&self, other: &Item) -> bool {
        self.id == other.id
    }
}

impl Eq for Item {}

impl PartialOrd for Item {
    fn partial_cmp(&self, other: &Item) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Item {
    fn cmp(&self, other: &Item) -> std::cmp::Ordering {
        self.id.cmp(&other.id)
    }
}

impl Hash for Item {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.id.hash(hasher);
    }
}

/// Both variants of each enum have one name for a list and for a set.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Internal {
    List { items: Vec<Item> },
    Set { items: HashSet<Item> },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "type", content = "items")]
enum Adjacent {
    List(Vec<Item>),
    Set(HashSet<Item>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    List(Vec<Item>),
    Set { items: HashSet<Item> },
}

/// Is written as the local time, and its offset.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "(u64, u8)", into = "(u64, u8)")]
struct LocalTime(u64);

impl From<(u64, u8)> for LocalTime {
    fn from((local, offset): (u64, u8)) -> LocalTime {
        LocalTime(local - u64::from(offset))
    }
}

impl From<LocalTime> for (u64, u8) {
    fn from(LocalTime(time): LocalTime) -> (u64, u8) {
        (time + u64::from(ENCODING.get()), ENCODING.get())
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
struct SetInText(HashSet<String>);

impl From<String> for SetInText {
    fn from(text: String) -> SetInText {
        SetInText(text.split(',').map(str::to_owned).collect())
    }
}

impl From<SetInText> for String {
    fn from(SetInText(set): SetInText) -> String {
        Vec::from_iter(set).join(",")
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "Vec<(u8, Item)>", into = "Vec<(u8, Item)>")]
struct MapAsList(HashMap<u8, Item>);

impl From<Vec<(u8, Item)>> for MapAsList {
    fn from(pairs: Vec<(u8, Item)>) -> MapAsList {
        MapAsList(pairs.into_iter().collect())
    }
}

impl From<MapAsList> for Vec<(u8, Item)> {
    fn from(MapAsList(map): MapAsList) -> Self {
        map.into_iter().collect()
    }
}

fn through_vec<S: Serializer>(set: &HashSet<Item>, out: S) -> Result<S::Ok, S::Error> {
    Vec::from_iter(set.iter().cloned()).serialize(out)
}

fn list_or_bytes<S: Serializer>(bytes: &[u8], out: S) -> Result<S::Ok, S::Error> {
    if ENCODING.get() == 0 { bytes.serialize(out) } else { out.serialize_bytes(bytes) }
}

fn is_left_out(note: &Option<u8>) -> bool {
    note.is_none() && ENCODING.get() != 0
}

/// Draws one node's copy of a value.
struct Generator {
    /// Is the same at all nodes.
    shared: SplitMix,
    /// Decides what may differ between equal copies.
    local: SplitMix,
    ids: u64,
    /// The number of places so far at which a difference could be planted, and the one that gets it.
    chances: u64,
    planted_at: Option<u64>,
    has_planted_order: bool,
    has_set_in_text: bool,
}

impl Generator {
    fn draw(seed: u64, node: u64, planted_at: Option<u64>) -> (Latest<Value>, Generator) {
        let mut generator = Generator {
            shared: SplitMix::seeded(seed),
            local: SplitMix::seeded(seed ^ node << 32),
            ids: 0,
            chances: 0,
            planted_at,
            has_planted_order: false,
            has_set_in_text: false,
        };
        (Latest(Value::List(generator.list(3))), generator)
    }

    fn below(&mut self, end: u64) -> u64 {
        self.shared.next() % end
    }

    fn plants(&mut self) -> bool {
        self.chances += 1;
        self.planted_at == Some(self.chances - 1)
    }

    fn number(&mut self) -> u64 {
        self.below(1_000) + u64::from(self.plants())
    }

    fn reorder<T>(&mut self, mut parts: Vec<T>) -> Vec<T> {
        if self.plants() {
            parts.rotate_left(1);
            self.has_planted_order = true;
        }
        parts
    }

    fn item(&mut self, depth: u8) -> Item {
        self.ids += 1;
        Item { id: self.ids, value: self.value(depth), note: None }
    }

    fn items(&mut self, depth: u8) -> Vec<Item> {
        let mut items = Vec::from_iter((0..2 + self.below(2)).map(|_| self.item(depth)));
        if self.plants() {
            items.pop();
        }
        items
    }

    fn list(&mut self, depth: u8) -> Vec<Item> {
        let items = self.items(depth);
        let mut items = self.reorder(items);
        if self.plants() {
            items.push(items[0].clone());
        }
        items
    }

    /// Each node inserts the elements in another order.
    fn set<C: FromIterator<Item>>(&mut self, depth: u8) -> C {
        let mut items = self.items(depth);
        items.sort_by_cached_key(|_| self.local.next());
        items.into_iter().collect()
    }

    /// A difference in the order swaps the values of the keys.
    fn map<K, C: FromIterator<(K, Item)>>(&mut self, depth: u8, key: fn(u8) -> K) -> C {
        (0..).map(key).zip(self.list(depth)).collect()
    }

    fn pair(&mut self, depth: u8) -> [Item; 2] {
        let items = vec![self.item(depth), self.item(depth)];
        self.reorder(items).try_into().expect("it has two items")
    }

    fn value(&mut self, depth: u8) -> Value {
        let Some(depth) = depth.checked_sub(1).filter(|_| self.below(3) > 0) else {
            return self.leaf();
        };
        match self.below(21) {
            0 => Value::List(self.list(depth)),
            1 => Value::Queue(self.list(depth).into()),
            2 => Value::Slice(self.list(depth).into()),
            3 => Value::OtherList(self.list(depth).into_iter().collect()),
            4 => Value::Array(self.pair(depth).into()),
            5 => {
                let [first, second] = self.pair(depth).map(Box::new);
                Value::Tuple(first, second)
            }
            6 => Value::HashSet(self.set(depth)),
            7 => {
                let mut set: HashSet<_, _> = self.set(depth);
                set.reserve(self.local.next() as usize % 100);
                Value::FixedHashSet(set)
            }
            8 => Value::SetAsList(self.set(depth)),
            9 => Value::SortedSet(self.set(depth)),
            10 => Value::Heap(self.set(depth)),
            11 => Value::HashMap(self.map(depth, |key| key)),
            12 => Value::SortedMap(self.map(depth, |key| key)),
            13 => Value::MapAsList(MapAsList(self.map(depth, |key| key))),
            14 => Value::Internal(Internal::List { items: self.list(depth) }),
            15 => Value::Internal(Internal::Set { items: self.set(depth) }),
            16 => Value::Adjacent(Adjacent::List(self.list(depth))),
            17 => Value::Adjacent(Adjacent::Set(self.set(depth))),
            18 => Value::Untagged(Untagged::List(self.list(depth))),
            19 => Value::Untagged(Untagged::Set { items: self.set(depth) }),
            _ => Value::Flat { items: self.map(depth, |key| key.to_string()) },
        }
    }

    fn leaf(&mut self) -> Value {
        match self.below(12) {
            0 => Value::Unit,
            1 if self.plants() => Value::Float(f64::INFINITY),
            1 => {
                Value::Float(if self.local.next().is_multiple_of(2) { f64::NAN } else { -f64::NAN })
            }
            2 | 3 => Value::Text(self.reorder(vec!["a", "é", "c"]).concat()),
            4 | 5 => Value::Bytes(self.reorder(vec![1, 2, 3])),
            6 | 7 => Value::Time(LocalTime(self.number())),
            8 => {
                self.has_set_in_text = true;
                Value::SetInText(format!("a,bc,{}", self.number()).into())
            }
            _ => Value::Number(self.number()),
        }
    }
}

/// Each node writes its snapshot in its own encoding. Returns the verdict of each.
fn verdicts(values: [&Latest<Value>; 2]) -> Result<[bool; 2], String> {
    let encode = |node: u8| {
        ENCODING.set(node);
        encode_state(values[usize::from(node)].clone())
    };
    let snapshots = [encode(0)?, encode(1)?];

    let second = same_values::<Latest<Value>>(&snapshots[1], &snapshots[0], &[])?;
    ENCODING.set(0);
    Ok([same_values::<Latest<Value>>(&snapshots[0], &snapshots[1], &[])?, second])
}

#[test]
#[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
fn prop_equal_values_are_never_told_apart() -> Result<(), String> {
    // One node has run for long, and the other has just started.
    let veteran = KnownOrders::default();
    for seed in with_chosen_seeds(0..SEEDS) {
        let (one, generator) = Generator::draw(seed, 1, None);
        let (other, _) = Generator::draw(seed, 2, None);
        assert_eq!(verdicts([&one, &other])?, [true; 2], "seed {seed}: {:?}", one.0);

        let digests = [veteran.digest(&one)?, KnownOrders::default().digest(&other)?];
        assert_eq!(digests[0].content, digests[1].content, "seed {seed}: {:?}", one.0);
        if !generator.has_set_in_text {
            assert_eq!(digests[0], digests[1], "seed {seed}: {:?}", one.0);
        }
    }
    Ok(())
}

#[test]
#[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
fn prop_each_planted_difference_is_found() -> Result<(), String> {
    let veteran = KnownOrders::default();
    let mut orders = 0;
    for seed in with_chosen_seeds(0..SEEDS) {
        let (one, mut generator) = Generator::draw(seed, 1, None);
        let planted_at = generator.below(generator.chances);
        let (other, generator) = Generator::draw(seed, 2, Some(planted_at));
        orders += u64::from(generator.has_planted_order);

        let both = format!("seed {seed}: {:?} and {:?}", one.0, other.0);
        assert_ne!(veteran.digest(&one)?, KnownOrders::default().digest(&other)?, "{both}");
        assert_eq!(verdicts([&one, &other])?, [false; 2], "{both}");
    }
    assert!(orders > SEEDS / 5, "only {orders} differences were in an order");
    Ok(())
}
