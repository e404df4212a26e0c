//! Crashes at any moment, and logs that end at any byte. A directory must always recover to the
//! state after some write, and that state must include everything that was reported as durable.

use std::fs;

use proptest::prelude::*;
use quorate::disk::OpenError;
use quorate::storage::Storage;
use quorate::storage::conformance::{self, Script, ScriptAction};
use quorate_spec::WriteId;
use quorate_test_seed::chosen_seed_or;
use tokio::runtime::Runtime;

use crate::copies::Copies;
use crate::opening::perform;

fn log_action() -> impl Strategy<Value = ScriptAction> {
    // Each action changes something, so the state after each write is unique.
    let lengths = |least: usize| prop::collection::vec(0u16..9000, least..4);
    prop_oneof![
        4 => lengths(1).prop_map(ScriptAction::Append),
        1 => Just(ScriptAction::Vote),
        2 => (0u8..5, lengths(0)).prop_map(|(back, lengths)| ScriptAction::Overwrite(back, lengths)),
        1 => (0u8..4).prop_map(ScriptAction::Configure),
    ]
}

fn action() -> impl Strategy<Value = ScriptAction> {
    prop_oneof![
        5 => log_action(),
        1 => (0u8..4).prop_map(ScriptAction::Keep),
        1 => Just(ScriptAction::Compact),
        1 => (0u8..5).prop_map(ScriptAction::Install),
    ]
}

fn run<T>(future: impl Future<Output = T>) -> T {
    Runtime::new().expect("the runtime starts").block_on(future)
}

/// Opens the directory. Returns after which write it is, and checks that all its contents are
/// there.
async fn recovered(disk: &Copies, script: &Script) -> Result<WriteId, OpenError> {
    let storage = disk.open()?;
    let found = storage.recovered();
    let all = script.possible(WriteId::NONE);
    let same = all.into_iter().find(|(_, contents)| contents.durable == found);
    let (id, contents) =
        same.unwrap_or_else(|| panic!("the recovered state existed after no write: {found:?}"));
    for record in contents.records.values() {
        let found = conformance::record(&storage, record.id).await;
        assert_eq!(found.as_ref(), Ok(&Some(record.clone())));
    }
    Ok(id)
}

/// A closed directory in which each action became one group of writes.
struct Groups {
    disk: Copies,
    script: Script,
    /// The log without the zeros at its end.
    log: Vec<u8>,
    /// The length of the log after each group. The first group created the directory.
    ends: Vec<usize>,
    /// The mark before the first write, which is what may be left of it after a power failure.
    old_mark: Vec<u8>,
}

impl Groups {
    async fn written(actions: &[ScriptAction]) -> Groups {
        let disk = Copies::new();
        let mut storage = disk.open().expect("the directory is new");
        let mut script = Script::new(storage.recovered(), 1);
        let old_mark = fs::read(disk.path().join("log/mark")).expect("the file exists");
        let mut ends = vec![disk.segment_bytes().len()];
        for action in actions {
            perform(&mut storage, &mut script, std::slice::from_ref(action)).await;
            ends.push(disk.segment_bytes().len());
        }
        storage.close().await;
        Groups { log: disk.segment_bytes(), disk, script, ends, old_mark }
    }

    /// A copy with another log. After a power failure, the copy also has the old mark.
    fn with(&self, log: &[u8], power_was_lost: bool) -> Copies {
        let copy = self.disk.copy();
        let mut padded = log.to_vec();
        padded.resize(self.log.len() + 1000, 0);
        fs::write(copy.segment(), padded).expect("the file can be written");
        if power_was_lost {
            fs::write(copy.path().join("log/mark"), &self.old_mark)
                .expect("the file can be written");
        }
        copy
    }

    /// The last write whose group ends before this byte.
    fn whole_before(&self, byte: usize) -> Option<WriteId> {
        let whole = self.ends.iter().filter(|end| **end <= byte).count();
        whole.checked_sub(1).map(|writes| WriteId(writes as u64))
    }

    fn last(&self) -> WriteId {
        self.script.last()
    }
}

fn is_damaged<T>(opened: &Result<T, OpenError>) -> bool {
    matches!(opened, Err(OpenError::Damaged { .. }))
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 12,
        rng_seed: proptest::test_runner::RngSeed::Fixed(chosen_seed_or(1)),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn prop_a_crash_leaves_a_prefix_with_all_reported_writes(
        actions in prop::collection::vec((action(), any::<bool>()), 1..16)
    ) {
        run(async {
            let disk = Copies::new();
            let mut storage = disk.open().expect("the directory is new");
            let mut script = Script::new(storage.recovered(), 1);
            for (action, waits) in actions {
                if waits {
                    perform(&mut storage, &mut script, &[action]).await;
                    continue;
                }
                script.perform(&action, &mut storage);
            }
            let reported = storage.progress().borrow().persisted;
            let crashed = disk.copy();
            let found = recovered(&crashed, &script).await.expect("the storage opens after a crash");
            assert!(found >= reported, "{reported} was reported, but only {found} is recovered");
        });
    }

    #[test]
    fn prop_a_log_torn_at_any_byte_keeps_its_complete_groups(
        actions in prop::collection::vec(log_action(), 1..6),
        places in prop::collection::vec(any::<prop::sample::Index>(), PLACES),
    ) {
        run(async {
            let groups = Groups::written(&actions).await;
            for at in places {
                groups.tear(at.index(groups.log.len() + 1)).await;
            }
        });
    }

    #[test]
    fn prop_a_hole_in_the_log_is_a_torn_tail_or_is_refused(
        actions in prop::collection::vec(log_action(), 2..6),
        holes in prop::collection::vec((any::<prop::sample::Index>(), 1usize..9000), PLACES),
    ) {
        run(async {
            let groups = Groups::written(&actions).await;
            for (from, length) in holes {
                let from = from.index(groups.log.len());
                groups.dig(from, (from + length).min(groups.log.len())).await;
            }
        });
    }

    #[test]
    fn prop_a_flipped_bit_loses_at_most_the_last_group_of_writes(
        actions in prop::collection::vec(log_action(), 2..6),
        bits in prop::collection::vec((place(), 0u32..8), PLACES),
    ) {
        run(async {
            let groups = Groups::written(&actions).await;
            for ((at, near_an_end), bit) in bits {
                let at = match near_an_end {
                    Some(after) => at.get(&groups.ends[..actions.len()]) + after,
                    None => at.index(groups.log.len()),
                };
                groups.flip(at, bit).await;
            }
        });
    }
}

/// Any place, or one of the first bytes after the end of a group, where headers are.
fn place() -> impl Strategy<Value = (prop::sample::Index, Option<usize>)> {
    (any::<prop::sample::Index>(), prop::option::of(0usize..48))
}

/// How many places in a log are damaged, one at a time.
const PLACES: usize = 6;

impl Groups {
    async fn tear(&self, at: usize) {
        let whole = self.whole_before(at);
        let torn = recovered(&self.with(&self.log[..at], true), &self.script).await;
        assert_eq!(torn.ok(), whole, "of {:?}, torn at {at}", self.ends);
        // Now the mark says that more was durable.
        let cut = recovered(&self.with(&self.log[..at], false), &self.script).await;
        if whole < Some(self.last()) {
            assert!(is_damaged(&cut), "{cut:?}");
        } else {
            assert_eq!(cut.ok(), whole);
        }
    }

    async fn dig(&self, from: usize, to: usize) {
        let mut log = self.log.clone();
        log[from..to].fill(0);
        let opened = recovered(&self.with(&log, true), &self.script).await;
        let last_group = self.ends[self.ends.len() - 2];
        let hole = format!("{opened:?} with a hole from {from} to {to}");
        if log == self.log {
            assert_eq!(opened.ok(), Some(self.last()));
        } else if from >= last_group {
            assert_eq!(opened.ok(), self.whole_before(from), "{hole}");
        } else {
            // Of the last group, the hole may have left nothing that shows the damage.
            let is_cut =
                to > last_group && opened.as_ref().ok() == self.whole_before(from).as_ref();
            assert!(is_damaged(&opened) || is_cut, "{hole}");
        }
    }

    async fn flip(&self, at: usize, bit: u32) {
        let mut log = self.log.clone();
        log[at] ^= 1 << bit;
        for power_was_lost in [false, true] {
            let opened = recovered(&self.with(&log, power_was_lost), &self.script).await;
            let least = WriteId(self.last().0 - u64::from(power_was_lost));
            let is_there = opened.as_ref().is_ok_and(|found| *found >= least);
            assert!(
                is_damaged(&opened) || is_there,
                "{opened:?} after a flip at {at} of {:?}",
                self.ends
            );
        }
    }
}

#[test]
fn the_test_notices_a_missing_byte_at_the_end() {
    run(async {
        let groups = Groups::written(&[ScriptAction::Append(vec![5]), ScriptAction::Vote]).await;
        let log = &groups.log;
        let one = groups.with(&log[..groups.ends[1]], true);
        assert_eq!(recovered(&one, &groups.script).await.ok(), Some(WriteId(1)));
        let none = groups.with(&log[..groups.ends[1] - 1], true);
        assert_eq!(recovered(&none, &groups.script).await.ok(), Some(WriteId(0)));
    });
}

/// The power fails while the last group is written. It spoils that group's pages, and the newer page of the mark.
#[test]
fn a_spoilt_page_costs_no_earlier_group() {
    const PAGE: usize = 4096;
    run(async {
        for (lengths, spoilt) in [(vec![30], 0), (vec![3900], 0xff), (vec![5000, 9], 0)] {
            let groups = Groups::written(&vec![ScriptAction::Append(lengths); 20]).await;
            let mut log = groups.log.clone();
            // The ends do not count the zeros in a group's last number, nor its alignment.
            let first_page = (groups.ends[19] + 16) / PAGE * PAGE;
            log[first_page..].fill(spoilt);
            let copy = groups.with(&log, true);
            let mark = copy.path().join("log/mark");
            let mut bytes = fs::read(&mark).expect("the file exists");
            let last_page = (bytes.len() - 1) / PAGE * PAGE;
            bytes[last_page..].fill(spoilt);
            fs::write(&mark, bytes).expect("the file can be written");
            assert_eq!(recovered(&copy, &groups.script).await.ok(), Some(WriteId(19)));
        }
    });
}
