//! The edges of the rule for orders. `testing/typed_laws/equality.rs` draws the usual types.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::Ipv4Addr;

use serde::ser::SerializeTuple;
use serde::{Deserialize, Serializer};

use super::digest::{KnownOrders, are_equal, same_values};
use super::encoding::encode_state;
use super::*;
use crate::machine::comparison::Digest;

fn digest<T: Serialize + DeserializeOwned>(value: &T) -> Digest {
    KnownOrders::default().digest(value).expect("the value has a readable form")
}

/// Whether two nodes with these values raise a suspicion, and whether they confirm it.
fn verdict<T: Serialize + DeserializeOwned>(one: T, other: T) -> [bool; 2] {
    [digest(&one) != digest(&other), are_equal(&one, &other) == Ok(false)]
}

const FOUND: [bool; 2] = [true, true];
const REFUTED: [bool; 2] = [true, false];
const UNSUSPECTED: [bool; 2] = [false, false];

#[derive(Serialize, Deserialize)]
struct Field<T> {
    field: T,
}

fn set() -> HashSet<u16> {
    (0..200).collect()
}

#[test]
fn an_order_is_found_among_parts_that_differ_only_in_their_own_order() {
    assert_eq!(verdict(vec![vec![1, 2], vec![2, 1]], vec![vec![2, 1], vec![1, 2]]), FOUND);
    let texts = |texts: [&str; 2]| Vec::from(texts.map(str::to_owned));
    assert_eq!(verdict(texts(["ab", "ba"]), texts(["ba", "ab"])), FOUND);

    #[derive(Serialize, Deserialize)]
    enum Anagram {
        AB,
        BA,
    }
    assert_eq!(verdict(Anagram::AB, Anagram::BA), FOUND);
}

#[test]
fn one_list_is_found_far_behind_the_sample_and_beside_many_sets() {
    let users = |last: Vec<u8>| {
        let user = |id| (id, Field { field: (HashSet::from([id, 1_000, 1_001]), Vec::new()) });
        let mut users = BTreeMap::from_iter((0..500_u16).map(user));
        users.insert(500, Field { field: (set(), last) });
        users
    };
    assert_eq!(verdict(users(vec![1, 2]), users(vec![2, 1])), FOUND);
    assert_eq!(verdict(users(vec![1, 2]), users(vec![1, 2])), UNSUSPECTED);
}

#[test]
fn a_type_that_refuses_a_sample_hides_neither_a_set_nor_a_list() {
    #[derive(Serialize, Deserialize)]
    #[serde(try_from = "Vec<u8>")]
    struct Hundred(Vec<u8>);

    impl TryFrom<Vec<u8>> for Hundred {
        type Error = &'static str;

        fn try_from(cells: Vec<u8>) -> Result<Hundred, &'static str> {
            if cells.len() == 100 { Ok(Hundred(cells)) } else { Err("another length") }
        }
    }

    let grid = || Field { field: Hundred((0..100).collect()) };
    assert_eq!(verdict((grid(), set(), vec![1, 2]), (grid(), set(), vec![1, 2])), UNSUSPECTED);
    assert_eq!(verdict((grid(), set(), vec![1, 2]), (grid(), set(), vec![2, 1])), FOUND);
    assert_eq!(verdict(grid().field, Hundred((0..100).rev().collect())), REFUTED);
}

#[test]
fn a_hash_order_in_any_disguise_is_no_difference() {
    fn as_tuple<S: Serializer>(set: &HashSet<u16>, out: S) -> Result<S::Ok, S::Error> {
        let mut tuple = out.serialize_tuple(set.len())?;
        set.iter().try_for_each(|element| tuple.serialize_element(element))?;
        tuple.end()
    }
    #[derive(Serialize, Deserialize)]
    struct AsTuple(#[serde(serialize_with = "as_tuple")] HashSet<u16>);
    assert_eq!(verdict(AsTuple(set()), AsTuple(set())), REFUTED);

    /// Keeps a repeated element, beside its equals.
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(from = "Vec<u16>", into = "Vec<u16>")]
    struct Bag(HashMap<u16, usize>);

    impl From<Vec<u16>> for Bag {
        fn from(elements: Vec<u16>) -> Bag {
            let mut counts = HashMap::new();
            elements.into_iter().for_each(|it| *counts.entry(it).or_default() += 1);
            Bag(counts)
        }
    }

    impl From<Bag> for Vec<u16> {
        fn from(Bag(counts): Bag) -> Vec<u16> {
            counts.into_iter().flat_map(|(element, count)| vec![element; count]).collect()
        }
    }
    let bag = || Bag::from(Vec::from_iter(set()));
    assert_eq!(verdict(bag(), bag()), UNSUSPECTED);

    // The bag's temporary list and a real one have the same place here.
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Mixed {
        List(Vec<bool>),
        Bag(Bag),
    }
    let mixed = || (Mixed::List(vec![true, false]), Mixed::Bag(bag()));
    assert_eq!(are_equal(&mixed(), &mixed()), Ok(true));
}

#[test]
fn the_stated_blind_spots_accuse_no_node() {
    assert_eq!(verdict(Ipv4Addr::new(1, 2, 3, 4), Ipv4Addr::new(4, 3, 2, 1)), REFUTED);
    assert_eq!(verdict(f64::NAN, f64::from_bits(f64::NAN.to_bits() + 1)), UNSUSPECTED);
    assert_eq!(verdict(Some(None::<u8>), None), UNSUSPECTED);
}

#[test]
fn only_an_ignored_field_may_differ() -> Result<(), String> {
    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Shop {
        users: BTreeMap<String, Vec<User>>,
    }

    #[derive(Clone, Serialize, Deserialize)]
    struct User {
        #[serde(default)]
        age: u8,
        rank: u8,
    }

    impl State for Shop {
        type Command = ();
        type Answer = ();

        fn apply(&mut self, (): ()) {}
    }

    let shop = |age, rank| {
        encode_state(Shop { users: [("ann".to_owned(), vec![User { age, rank }])].into() })
    };
    let same = |other: Vec<u8>, ignored| same_values::<Shop>(&shop(1, 1)?, &other, ignored);
    assert_eq!(same(shop(2, 1)?, &["users.*.*.age"]), Ok(true));
    assert_eq!(same(shop(2, 1)?, &[]), Ok(false));
    assert_eq!(same(shop(1, 2)?, &["users.*.*.age"]), Ok(false));
    assert!(same(b"no snapshot".to_vec(), &[]).is_err());
    Ok(())
}

/// Logs hold these numbers, and nodes of all releases with one library level compare them.
#[test]
fn the_digest_of_a_value_never_changes() {
    let value = Field { field: (vec![1, -2], "ab".to_owned(), BTreeMap::from([(1, 0.5)])) };
    let Digest { content, order, ordered_parts } = digest(&value);
    let expected = [1_026_413_781_466_259_862, 1_496_490_806_560_353_454, 0];
    assert_eq!([content, order, ordered_parts], expected);
}
