//! Generates typed values, and compares their bytes and verdicts with those of release 6.

use std::fmt::Write;

use quorate_test_seed::with_chosen_seeds;

use super::*;
use crate::machine::Command;
use crate::machine::typed::encoding::{decode_state, encode_state};
use crate::runtime::random::SplitMix;

const RECORDED_SEEDS: u64 = 600;
/// Each decoding has another hash order.
const DECODINGS: usize = 8;

type OldSample = Sample<OldJob, OldKind, f64, Vec<u8>>;

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
struct OldJob {
    title: String,
    kind: OldKind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    owner: Option<u8>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
enum OldKind {
    Insert,
    Clear,
    Pause,
    #[serde(other)]
    Unknown,
}

/// The recorded samples depend on each draw, so never change a method.
struct Generator {
    random: SplitMix,
    /// Whether a [`NewSample`] would lose a part of the value.
    has_loss: bool,
    has_hash_order: bool,
}

impl Generator {
    fn run(seed: u64) -> (OldSample, Generator) {
        let random = SplitMix::seeded(seed);
        let mut generator = Generator { random, has_loss: false, has_hash_order: false };
        (generator.sample(3), generator)
    }

    fn below(&mut self, end: u64) -> u64 {
        self.random.next() % end
    }

    /// Has any number of digits.
    fn number(&mut self) -> u64 {
        self.random.next() >> self.below(64)
    }

    fn loses(&mut self, once_in: u64) -> bool {
        let loses = self.below(once_in) == 0;
        self.has_loss |= loses;
        loses
    }

    /// Some texts look like a variant.
    fn text(&mut self) -> String {
        ["", "é", "Pause", "Unknown", "a longer text than 23 bytes"][self.below(5) as usize].into()
    }

    fn kind(&mut self) -> OldKind {
        if self.loses(12) {
            return OldKind::Pause;
        }
        [OldKind::Insert, OldKind::Clear, OldKind::Unknown][self.below(3) as usize].clone()
    }

    fn job(&mut self, number: u64) -> OldJob {
        let owner = if self.loses(16) { Some(self.below(2) as u8) } else { None };
        OldJob { title: format!("job {number}"), kind: self.kind(), owner }
    }

    fn jobs<C: FromIterator<OldJob>>(&mut self) -> C {
        (0..self.below(5)).map(|number| self.job(number)).collect()
    }

    fn sample(&mut self, depth: u8) -> OldSample {
        if depth == 0 || self.below(4) == 0 {
            return self.leaf();
        }
        let parts = 0..self.below(4) as u8;
        let inner = depth - 1;
        match self.below(7) {
            0 => Sample::List(parts.map(|_| self.sample(inner)).collect()),
            1 => Sample::Pair(self.sample(inner).into(), self.kind()),
            2 => Sample::Named(parts.map(|key| (key.to_string(), self.sample(inner))).collect()),
            3 => Sample::Keyed(parts.map(|key| ((key, 'é'), self.sample(inner))).collect()),
            4 => Sample::Internal(Internal::Holds { sample: self.sample(inner).into() }),
            5 => Sample::Adjacent(Adjacent::Holds(self.sample(inner).into())),
            _ => Sample::Untagged(Untagged::Holds(self.sample(inner).into())),
        }
    }

    fn leaf(&mut self) -> OldSample {
        match self.below(17) {
            0 => Sample::Unit,
            1 => Sample::Integers(self.number(), !(self.number() as i64)),
            2 => Sample::Wide(u128::from(self.number()) << 40, -i128::from(self.number()) << 40),
            3 if self.loses(3) => Sample::Float(self.below(9) as f64 + 0.1),
            3 => Sample::Float(self.below(9) as f64 / 4.0),
            4 => Sample::Texts(self.text(), 'ö'),
            5 => Sample::Bytes(CString::new(self.text()).expect("the text has no zero")),
            6 => Sample::Ip((self.number() as u32).to_be_bytes().into()),
            7 => Sample::Span(Duration::from_nanos(self.number())),
            8 => Sample::Twice([None, Some(None), Some(Some(1))][self.below(3) as usize]),
            9 => Sample::Kind(self.kind()),
            10 if self.loses(3) => Sample::Numbers(vec![2, 1, 2]),
            10 => Sample::Numbers((0..self.below(4) as u8).rev().collect()),
            11 | 12 => Sample::Queue(self.jobs()),
            13 => Sample::Flat { job: self.job(0) },
            _ => {
                self.has_hash_order = true;
                Sample::Set(self.jobs())
            }
        }
    }
}

/// How many nodes of the new version stop at the command.
fn stops(command: &[u8]) -> usize {
    (0..DECODINGS).filter(|_| decode_command::<Latest<NewSample>>(command).is_err()).count()
}

#[test]
fn prop_generated_values_come_back_unchanged_or_are_refused() -> Result<(), String> {
    let mut stored = 0;
    for seed in with_chosen_seeds(RECORDED_SEEDS..RECORDED_SEEDS + 500) {
        let (value, _) = Generator::run(seed);
        let Ok(command) = encode_command::<Latest<OldSample>>(value.clone()) else { continue };
        stored += 1;

        let snapshot = encode_state(Latest(value.clone()))?;
        assert_eq!(decode_state::<Latest<OldSample>>(&snapshot)?.0, value, "seed {seed}");

        let entry = Command { id: quorate_spec::EntryId::ZERO, bytes: &command };
        let answers = TypedMachine::<Latest<OldSample>>::default().apply_or_stop(&[entry; 2])?;
        assert_eq!(decode_answer::<Latest<OldSample>>(&answers[1])?, value, "seed {seed}");
    }
    assert!(stored > 400, "only {stored} values were stored");
    Ok(())
}

#[test]
fn prop_damaged_values_are_decoded_or_refused() {
    let mut commands = 0;
    for seed in with_chosen_seeds(0..400) {
        let (value, mut generator) = Generator::run(seed);
        let Ok(command) = encode_command::<Latest<OldSample>>(value) else { continue };

        let mut cbor = command[4..].to_vec();
        for _ in 0..4 {
            commands += usize::from(typed_value(&cbor));
            let at = generator.below(cbor.len() as u64) as usize;
            typed_value(&cbor[..at]);
            cbor[at] = generator.below(256) as u8;
        }
    }
    assert!(commands > 200, "only {commands} inputs were commands");
}

/// A line has a command in hexadecimal and the number of its [`stops`], or the word `refused`.
#[test]
fn prop_generated_values_have_the_bytes_and_the_true_stops_of_release_6() -> Result<(), String> {
    let recorded = include_str!("../../../tests/samples/typed-generated-677f00a5.txt");
    assert_eq!(recorded.lines().count() as u64, RECORDED_SEEDS);
    for (seed, line) in (0..).zip(recorded.lines()) {
        let (value, generator) = Generator::run(seed);
        let written = encode_command::<Latest<OldSample>>(value.clone());
        let Some((digits, old_stops)) = line.split_once(' ') else {
            assert!(written.is_err(), "seed {seed}: release 6 refuses {value:?}");
            continue;
        };

        let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).expect("it is hexadecimal");
        let old_bytes = Vec::from_iter((0..digits.len()).step_by(2).map(byte));
        let compared = if generator.has_hash_order { 4 } else { old_bytes.len() };
        let written = written?;
        assert_eq!(written.len(), old_bytes.len(), "seed {seed}");
        assert_eq!(written[..compared], old_bytes[..compared], "seed {seed}");
        assert_eq!(decode_command::<Latest<OldSample>>(&old_bytes)?.0, value, "seed {seed}");

        let must_stop = generator.has_loss && old_stops != "0";
        let expected = if must_stop { DECODINGS } else { 0 };
        assert_eq!(stops(&old_bytes), expected, "seed {seed}, once {old_stops} stops: {value:?}");
    }
    Ok(())
}

#[test]
#[ignore = "writes the sample of a new release: see tests/samples/README.md"]
fn write_sample() -> Result<(), Box<dyn std::error::Error>> {
    let mut lines = String::new();
    for seed in 0..RECORDED_SEEDS {
        match encode_command::<Latest<OldSample>>(Generator::run(seed).0) {
            Ok(command) => {
                command.iter().try_for_each(|byte| write!(lines, "{byte:02x}"))?;
                writeln!(lines, " {}", stops(&command))?;
            }
            Err(_) => writeln!(lines, "refused")?,
        }
    }
    Ok(std::fs::write(std::env::var("QUORATE_SAMPLE")?, lines)?)
}
