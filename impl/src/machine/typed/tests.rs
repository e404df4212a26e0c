//! The stored bytes of typed values, and which values and versions are refused.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;

use quorate_spec::EntryId;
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

fn apply<S: State>(machine: &mut TypedMachine<S>, bytes: &[u8]) -> Result<Response, String> {
    Ok(machine.apply_or_stop(&[Command { id: EntryId::ZERO, bytes }])?.remove(0))
}

fn round_trip<T: Storable>(value: T) -> Result<T, String> {
    Ok(decode_command::<Latest<T>>(&encode_command::<Latest<T>>(value)?)?.0)
}

#[test]
fn the_bytes_of_commands_answers_and_snapshots_never_change() -> Result<(), String> {
    type Sample = Latest<(Old, BTreeMap<u64, Option<i8>>, f64, Result<(), bool>), 7>;
    let sample = |name| {
        let mut lines = include_str!("../../../tests/samples/typed-1.txt").lines();
        let digits = lines.find_map(|line| line.strip_prefix(name)).expect("the sample exists");
        let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).expect("it is hexadecimal");
        (1..digits.len()).step_by(2).map(byte).collect::<Vec<u8>>()
    };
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
fn a_snapshot_may_have_an_unknown_field_only_if_its_writer_has_another_level() -> Result<(), String>
{
    let new = vec![New::Add { job: "a".into(), rank: 0 }];
    let same_level = encode_state(Latest::<_, 0>(new.clone()))?;
    assert!(decode_state::<Latest<Old>>(&same_level).is_err_and(|why| why.contains("rank`")));
    let restored: Latest<Old> = decode_state(&encode_state(Latest::<_, 1>(new))?)?;
    assert_eq!(restored.0, [Old::Add { job: "a".into() }]);
    Ok(())
}
