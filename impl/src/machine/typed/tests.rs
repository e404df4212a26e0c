//! The stored bytes of typed values, and which values and versions are refused.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::IpAddr;

use quickcheck::{Gen, QuickCheck};
use quorate_spec::EntryId;
use quorate_test_seed::chosen_seed_or;
use serde::Deserialize;

use super::encoding::{decode_answer, decode_command, decode_state, encode_command, encode_state};
use super::*;

/// Each command replaces the value, and answers the value before.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
struct Latest<T, const LEVEL: u32 = 0>(Vec<T>);

impl<T, const LEVEL: u32> Default for Latest<T, LEVEL> {
    fn default() -> Self {
        Latest(Vec::new())
    }
}

trait Storable: Clone + Serialize + DeserializeOwned + Send + Sync + 'static {}
impl<T: Clone + Serialize + DeserializeOwned + Send + Sync + 'static> Storable for T {}

impl<T: Storable, const LEVEL: u32> State for Latest<T, LEVEL> {
    type Command = T;
    type Answer = Option<T>;
    const LEVEL: u32 = LEVEL;

    fn apply(&mut self, value: T) -> Option<T> {
        std::mem::replace(&mut self.0, vec![value]).pop()
    }
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
enum Old {
    Add { job: String },
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
enum New {
    Clear,
    Add {
        job: String,
        #[serde(default)]
        rank: u8,
    },
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(from = "String")]
struct Lowercase(String);

impl From<String> for Lowercase {
    fn from(text: String) -> Lowercase {
        Lowercase(text.to_lowercase())
    }
}

fn apply<S: State>(machine: &mut TypedMachine<S>, bytes: &[u8]) -> Result<Response, String> {
    Ok(machine.apply_or_stop(&[Command { id: EntryId::ZERO, bytes }])?.remove(0))
}

fn round_trip<T: Storable>(value: T) -> Result<T, String> {
    Ok(decode_command::<Latest<T>>(&encode_command::<Latest<T>>(value)?)?.0)
}

fn sample_in(file: &str, name: &str) -> Vec<u8> {
    let digits = file.lines().find_map(|line| line.strip_prefix(name)).expect("the sample exists");
    let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).expect("it is hexadecimal");
    (1..digits.len()).step_by(2).map(byte).collect()
}

#[test]
fn the_bytes_of_commands_answers_and_snapshots_never_change() -> Result<(), String> {
    type Sample = Latest<(Old, BTreeMap<u64, Option<i8>>, f64, Result<(), bool>), 7>;
    let sample = |name| sample_in(include_str!("../../../tests/samples/typed-1.txt"), name);
    let value = (Old::Add { job: "a".into() }, [(1, None), (300, Some(-2))].into(), 1.5, Ok(()));
    assert_eq!(encode_command::<Sample>(value.clone())?, sample("command"));
    assert_eq!(encode_state::<Sample>(Latest(vec![value.clone()]))?, sample("snapshot"));
    let mut machine = TypedMachine::<Sample>::default();
    machine.restore(&mut &sample("snapshot")[..]).expect("the sample restores");
    assert_eq!(apply(&mut machine, &sample("command"))?, sample("answer"));
    assert_eq!(decode_answer::<Sample>(&sample("answer"))?, Some(value));
    assert_eq!(decode_answer::<Sample>(&sample("no-answer")), Err("why".to_owned()));

    let mut later = sample("snapshot");
    later[7] += 1;
    assert!(decode_state::<Sample>(&later).is_err_and(|why| why.contains("newer version")));
    let longer = [sample("snapshot"), vec![0]].concat();
    assert!(decode_state::<Sample>(&longer).is_err_and(|why| why.contains("further bytes")));
    Ok(())
}

#[test]
fn usual_serde_types_are_accepted() {
    #[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Tagged {
        Set {
            #[serde(flatten)]
            fields: HashMap<String, u8>,
        },
    }
    let fields: HashMap<_, _> = (0..50).map(|it| (it.to_string(), it)).collect();
    let plain =
        (fields.clone(), u128::MAX, IpAddr::from([1, 2, 3, 4]), "é".repeat(9_000), Some(Some(1)));
    assert_eq!(round_trip(plain.clone()), Ok(plain));
    let tagged = Tagged::Set { fields };
    assert_eq!(round_trip(tagged.clone()), Ok(tagged));
    assert!(round_trip(f64::NAN).is_ok_and(f64::is_nan));
}

#[test]
fn a_value_that_does_not_come_back_is_no_command_no_answer_and_no_snapshot() -> Result<(), String> {
    #[derive(Clone, Serialize, Deserialize)]
    struct Nested(Vec<Nested>);
    let deep = (0..300).fold(Nested(Vec::new()), |inner, _| Nested(vec![inner]));
    assert!(round_trip(deep.clone()).is_err_and(|why| why.contains("nested")));
    assert!(encode_state::<Latest<_>>(Latest(vec![deep])).is_err_and(|why| why.contains("nested")));

    let is_other = |why: String| why.contains("another value");
    assert!(round_trip(Some(None::<u8>)).is_err_and(is_other));
    assert!(encode_state::<Latest<_>>(Latest(vec![Some(())])).is_err_and(is_other));
    let (mut machine, unit) =
        (TypedMachine::<Latest<()>>::default(), encode_command::<Latest<()>>(())?);
    assert_eq!(decode_answer::<Latest<()>>(&apply(&mut machine, &unit)?), Ok(None));
    assert!(decode_answer::<Latest<()>>(&apply(&mut machine, &unit)?).is_err_and(is_other));
    Ok(())
}

#[test]
fn an_older_program_skips_neither_a_command_nor_a_field() -> Result<(), String> {
    let ranked = New::Add { job: "a".into(), rank: 1 };
    for (command, unknown) in [(New::Clear, "`Clear`"), (ranked, "rank`")] {
        let bytes = encode_command::<Latest<New>>(command)?;
        let why = apply(&mut TypedMachine::<Latest<Old>>::default(), &bytes).expect_err("it stops");
        assert!(why.contains(unknown) && why.contains("entry 0"), "{why}");
    }
    let old = encode_command::<Latest<Old>>(Old::Add { job: "a".into() })?;
    assert_eq!(decode_command::<Latest<New>>(&old)?.0, New::Add { job: "a".into(), rank: 0 });
    Ok(())
}

#[test]
fn a_snapshot_may_have_an_unknown_field_only_if_its_writer_is_newer() -> Result<(), String> {
    let new = vec![New::Add { job: "a".into(), rank: 0 }];
    let same_level = encode_state(Latest::<_, 0>(new.clone()))?;
    assert!(decode_state::<Latest<Old>>(&same_level).is_err_and(|why| why.contains("rank`")));
    let restored: Latest<Old> = decode_state(&encode_state(Latest::<_, 1>(new))?)?;
    assert_eq!(restored.0, [Old::Add { job: "a".into() }]);
    Ok(())
}

#[test]
fn the_bytes_of_the_readable_form_never_change() -> Result<(), String> {
    #[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Host {
        Ip(IpAddr),
    }
    type Sample = Latest<(Host, Old, BTreeMap<(u8, char), Option<i16>>, f64, u128), 7>;
    let sample =
        |name| sample_in(include_str!("../../../tests/samples/typed-readable-1.txt"), name);
    let keys = [((1, 'a'), None), ((24, 'b'), Some(-300))].into();
    let value = (Host::Ip([1, 2, 3, 4].into()), Old::Add { job: "a".into() }, keys, 1.5, 1 << 64);
    assert_eq!(encode_command::<Sample>(value.clone())?, sample("command"));
    assert_eq!(encode_state::<Sample>(Latest(vec![value.clone()]))?, sample("snapshot"));
    let mut machine = TypedMachine::<Sample>::default();
    machine.restore(&mut &sample("snapshot")[..]).expect("the sample restores");
    assert_eq!(apply(&mut machine, &sample("command"))?, sample("answer"));
    assert_eq!(decode_answer::<Sample>(&sample("answer"))?, Some(value));
    let longer = [sample("snapshot"), vec![0]].concat();
    assert!(decode_state::<Sample>(&longer).is_err_and(|why| why.contains("further bytes")));
    Ok(())
}

#[test]
fn a_readable_snapshot_may_lose_a_field_only_if_its_writer_is_newer() -> Result<(), String> {
    let new = vec![BTreeMap::from([('k', New::Add { job: "a".into(), rank: 0 })])];
    let same_level = encode_state(Latest::<_, 0>(new.clone()))?;
    assert!(same_level.starts_with(encoding::SNAPSHOT.readable));
    let refused = decode_state::<Latest<BTreeMap<char, Old>>>(&same_level);
    assert!(refused.is_err_and(|why| why.contains("a field in `*.*.Add`")));
    let restored: Latest<BTreeMap<char, Old>> = decode_state(&encode_state(Latest::<_, 1>(new))?)?;
    assert_eq!(restored.0[0][&'k'], Old::Add { job: "a".into() });
    Ok(())
}

#[test]
fn a_flattened_value_that_would_change_is_no_command_and_no_snapshot() {
    #[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
    struct Flat {
        name: Lowercase,
        limit: Option<Option<u8>>,
        #[serde(flatten)]
        rest: BTreeMap<String, u8>,
    }
    let flat = |name: &str, limit| Flat { name: Lowercase(name.into()), limit, rest: [].into() };
    for (value, words) in
        [(flat("A", None), "normalises"), (flat("a", Some(None)), "becomes `None`")]
    {
        assert!(round_trip(value.clone()).is_err_and(|why| why.contains(words)));
        assert!(
            encode_state::<Latest<_>>(Latest(vec![value])).is_err_and(|why| why.contains(words))
        );
    }

    let healthy = flat("a", Some(Some(1)));
    assert_eq!(round_trip(healthy.clone()), Ok(healthy.clone()));
    assert!(encode_state::<Latest<_>>(Latest(vec![healthy])).is_ok());
}

#[test]
fn founders_ignore_the_order_of_a_hash_map_and_not_that_of_a_list() {
    let digest = |list: [u8; 2], last: u8| {
        let map: HashMap<u8, u8> = (0..30).map(|key| (key, 0)).chain([(30, last)]).collect();
        let set: HashSet<u8> = (0..30).collect();
        let mut machine =
            TypedMachine::<Latest<(HashMap<u8, u8>, HashSet<u8>, Vec<u8>)>>::default();
        let state =
            encode_state(Latest::<_, 0>(vec![(map, set, list.to_vec())])).expect("it is stored");
        machine.restore(&mut &state[..]).expect("it restores");
        machine.typed_parts().and_then(|typed| typed.hash_map_digest()).expect("it has a hash map")
    };
    assert_eq!(digest([1, 2], 0), digest([1, 2], 0));
    assert_ne!(digest([1, 2], 0), digest([2, 1], 0));
    assert_ne!(digest([1, 2], 0), digest([1, 2], 1));
}

/// A command that is cut short is refused, and one with other bytes causes no panic.
#[test]
fn prop_damaged_commands_are_decoded_or_refused() {
    fn law(changes: Vec<(u8, u8)>, cut: u8) -> bool {
        type Sample = Latest<(BTreeMap<String, New>, Vec<f32>, Option<u128>)>;
        let job = New::Add { job: "a".into(), rank: 1 };
        let value = (BTreeMap::from([("key".to_owned(), job)]), vec![0.5, 0.1], Some(u128::MAX));
        [(cbor::CborForm::Compact, b"QTC1"), (cbor::CborForm::Readable, b"QRC1")].iter().all(
            |(form, mark)| {
                let mut bytes = mark.to_vec();
                form.write(&value, &mut bytes, &DecodeProgress::default()).expect("it is stored");
                let length = bytes.len();
                let is_refused =
                    decode_command::<Sample>(&bytes[..usize::from(cut) % length]).is_err();
                for (at, byte) in &changes {
                    let mut damaged = bytes.clone();
                    damaged[usize::from(*at) % length] = *byte;
                    let _ = decode_command::<Sample>(&damaged);
                }
                is_refused && decode_command::<Sample>(&bytes).is_ok_and(|it| it.0 == value)
            },
        )
    }

    let rng = Gen::from_size_and_seed(100, chosen_seed_or(1));
    QuickCheck::new().rng(rng).quickcheck(law as fn(Vec<(u8, u8)>, u8) -> bool);
}

#[test]
fn a_large_value_gets_the_same_readable_bytes_as_a_small_one() -> Result<(), String> {
    #[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
    struct Flat {
        #[serde(flatten)]
        rest: BTreeMap<String, Vec<u8>>,
    }
    fn check<T: Storable + PartialEq>(value: T) -> Result<(), String> {
        let mut expected = b"QRC1".to_vec();
        cbor::CborForm::Readable.write(&value, &mut expected, &DecodeProgress::default())?;
        assert!(encode_command::<Latest<T>>(value.clone())? == expected);
        assert!(round_trip(value.clone())? == value);
        Ok(())
    }
    let keys = BTreeMap::from([('a', "a".repeat(1 << 20))]);
    let flat = Flat { rest: [("empty".to_owned(), Vec::new())].into() };
    check((keys.clone(), vec![flat], vec![u128::MAX]))?;
    check((keys, IpAddr::from([1, 2, 3, 4])))
}

#[test]
fn a_large_command_loses_no_field_either() -> Result<(), String> {
    let job = BTreeMap::from([('k', New::Add { job: "a".repeat(1 << 20), rank: 1 })]);
    let bytes = encode_command::<Latest<_>>(job)?;
    assert!(
        decode_command::<Latest<BTreeMap<char, Old>>>(&bytes)
            .is_err_and(|why| why.contains("a field in `*.Add`"))
    );
    Ok(())
}
