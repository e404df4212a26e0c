//! `check_upgrade` rejects each unsafe upgrade of the manual's queue of jobs, and accepts the safe ones.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::SystemTime;

use quorate::State;
use quorate::testing::check_upgrade;
use serde::{Deserialize, Serialize};

mod old {
    use super::*;

    #[derive(Clone, Default, Serialize, Deserialize)]
    pub(super) struct Jobs {
        open: Vec<Job>,
        names: HashSet<String>,
        latest: Option<String>,
    }

    #[derive(Clone, Serialize, Deserialize)]
    pub(super) struct Job {
        pub(super) name: String,
    }

    #[derive(Serialize, Deserialize)]
    pub(super) enum Change {
        Add(Job),
    }

    impl State for Jobs {
        type Command = Change;
        type Answer = usize;

        fn apply(&mut self, Change::Add(job): Change) -> usize {
            self.names.insert(job.name.clone());
            self.latest = Some(job.name.clone());
            self.open.push(job);
            self.open.len()
        }
    }
}

/// One way to get the new version wrong.
#[derive(Clone, Copy, PartialEq)]
enum Mistake {
    None,
    WritesAnUnsetField,
    ForgetsTheLevelOfAField,
    ForgetsTheLevelOfACommand,
    CountsOldCommands,
    AnswersDifferently,
    LosesAField,
    KeepsDataOutsideTheSnapshot,
    IteratesOverAHashSet,
    ReadsTheClock,
    Panics,
}

// One type serves all mistakes, which keeps the compile time short.
thread_local!(static MISTAKE: std::cell::Cell<Mistake> = const { std::cell::Cell::new(Mistake::None) });

fn makes(mistake: Mistake) -> bool {
    MISTAKE.get() == mistake
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Jobs {
    open: Vec<Job>,
    names: HashSet<String>,
    #[serde(skip_serializing_if = "is_lost")]
    latest: Option<String>,
    #[serde(default)]
    count: u64,
    #[serde(default)]
    cancelled: Vec<String>,
    /// Its order changes, although its stored form is a plain list.
    #[serde(default)]
    lengths: Lengths,
    #[serde(skip)]
    unsaved: u64,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(from = "Vec<(String, usize)>", into = "Vec<(String, usize)>")]
struct Lengths(HashMap<String, usize>);

impl From<Vec<(String, usize)>> for Lengths {
    fn from(pairs: Vec<(String, usize)>) -> Lengths {
        Lengths(pairs.into_iter().collect())
    }
}

impl From<Lengths> for Vec<(String, usize)> {
    fn from(lengths: Lengths) -> Self {
        lengths.0.into_iter().collect()
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct Job {
    name: String,
    #[serde(default, skip_serializing_if = "is_left_out")]
    owner: Option<String>,
}

fn is_left_out(owner: &Option<String>) -> bool {
    owner.is_none() && !makes(Mistake::WritesAnUnsetField)
}

fn is_lost(_: &Option<String>) -> bool {
    makes(Mistake::LosesAField)
}

#[derive(Serialize, Deserialize)]
enum Change {
    Add(Job),
    CancelAll,
    Measure,
}

impl State for Jobs {
    type Command = Change;
    type Answer = usize;
    const LEVEL: u32 = 1;

    fn level(change: &Change) -> u32 {
        match change {
            Change::Add(job) => {
                (job.owner.is_some() && !makes(Mistake::ForgetsTheLevelOfAField)).into()
            }
            _ => (!makes(Mistake::ForgetsTheLevelOfACommand)).into(),
        }
    }

    fn apply(&mut self, change: Change) -> usize {
        match change {
            Change::Add(job) => {
                self.count += u64::from(makes(Mistake::CountsOldCommands));
                self.unsaved += u64::from(makes(Mistake::KeepsDataOutsideTheSnapshot));
                self.names.insert(job.name.clone());
                self.latest = Some(job.name.clone());
                self.open.push(job);
            }
            Change::CancelAll if makes(Mistake::IteratesOverAHashSet) => {
                self.cancelled.extend(self.names.drain());
            }
            Change::CancelAll if makes(Mistake::ReadsTheClock) => {
                self.count = SystemTime::UNIX_EPOCH.elapsed().expect("it is later").as_secs();
            }
            Change::CancelAll => {
                assert!(!makes(Mistake::Panics), "planted");
                self.count += self.unsaved;
                self.cancelled.extend(self.open.drain(..).map(|job| job.name));
            }
            Change::Measure if makes(Mistake::None) => {
                self.lengths.0.extend(self.names.iter().map(|name| (name.clone(), name.len())));
            }
            Change::Measure => {}
        }
        self.open.len() + usize::from(makes(Mistake::AnswersDifferently))
    }
}

fn old_commands() -> [old::Change; 3] {
    ["a", "b", "c"].map(|name| old::Change::Add(old::Job { name: name.to_owned() }))
}

fn check(mistake: Mistake) {
    MISTAKE.set(mistake);
    let owned = Change::Add(Job { name: "d".to_owned(), owner: Some("ann".to_owned()) });
    check_upgrade::<old::Jobs, Jobs>(old_commands(), [owned, Change::Measure, Change::CancelAll]);
}

#[test]
fn the_check_accepts_new_fields_and_commands_that_follow_the_manual() {
    check(Mistake::None);
}

macro_rules! finds {
    ($($test:ident: $mistake:ident, $message:literal;)*) => {$(
        #[test]
        #[should_panic = $message]
        fn $test() {
            check(Mistake::$mistake);
        }
    )*};
}

finds! {
    the_check_finds_an_unset_field_that_stops_old_nodes: WritesAnUnsetField,
        r#"An old node would stop at the command {"Add": {"name": "a", "owner": null}}"#;
    the_check_finds_a_field_without_a_level: ForgetsTheLevelOfAField, "would lose the field `Add.owner`";
    the_check_finds_a_command_without_a_level: ForgetsTheLevelOfACommand,
        r#"An old node would stop at the command "Measure""#;
    the_check_finds_a_new_field_that_counts_old_commands: CountsOldCommands,
        "`count` is 1 at one node, and 0 at the other";
    the_check_finds_another_answer: AnswersDifferently, "the old version answers 1, and the new one 2";
    the_check_finds_a_field_that_the_new_version_loses: LosesAField,
        "a new node would stop: the stored value does not fit this program: `typed_values::upgrade_check::Jobs` would lose a value";
    the_check_finds_data_outside_the_snapshot: KeepsDataOutsideTheSnapshot, "`count` is 4 at one node, and 3";
    the_check_finds_the_order_of_a_hash_set: IteratesOverAHashSet, "The new version is not deterministic";
    the_check_finds_a_clock: ReadsTheClock, "The new version is not deterministic";
    the_check_finds_a_panic: Panics, r#"would stop at the command "CancelAll""#;
}

/// Has a further field, and takes only numbers as commands.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Grown {
    open: Vec<Job>,
    names: HashSet<String>,
    latest: Option<String>,
    #[serde(default)]
    ranks: BTreeMap<String, u8>,
}

impl State for Grown {
    type Command = u8;
    type Answer = usize;

    fn apply(&mut self, _: u8) -> usize {
        0
    }
}

#[test]
#[should_panic = "an old node would stop: the stored value does not fit this program"]
fn the_check_finds_a_new_field_without_a_new_level() {
    check_upgrade::<old::Jobs, Grown>([], []);
}

#[test]
#[should_panic = "A new node would stop at the old command"]
fn the_check_finds_a_removed_command() {
    check_upgrade::<old::Jobs, Grown>(old_commands(), []);
}

#[test]
#[should_panic = "its `LEVEL` is below the old one"]
fn the_check_finds_a_level_that_falls() {
    check_upgrade::<Jobs, old::Jobs>([], []);
}

/// The versions in which a field goes. The last one also has another default.
mod removal {
    use super::*;

    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Required {
        count: u8,
        archive: Vec<u8>,
    }

    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Optional {
        count: u8,
        #[serde(default)]
        archive: Vec<u8>,
    }

    #[derive(Clone, Serialize, Deserialize)]
    struct Removed<const IS_DECLARED: bool> {
        count: u8,
    }

    impl<const IS_DECLARED: bool> Default for Removed<IS_DECLARED> {
        fn default() -> Self {
            Removed { count: 100 }
        }
    }

    impl State for Required {
        type Command = u8;
        type Answer = ();

        fn apply(&mut self, job: u8) {
            self.count += 1;
            self.archive.push(job);
        }
    }

    impl State for Optional {
        type Command = u8;
        type Answer = ();

        fn apply(&mut self, job: u8) {
            self.count += 1;
            self.archive.push(job);
        }
    }

    impl<const IS_DECLARED: bool> State for Removed<IS_DECLARED> {
        type Command = u8;
        type Answer = ();
        const LEVEL: u32 = 1;
        const DROPPED_FIELDS: &[&str] = if IS_DECLARED { &["archive"] } else { &[] };

        fn apply(&mut self, _: u8) {
            self.count += 1;
        }
    }

    #[test]
    fn the_check_accepts_a_declared_removal_and_another_default() {
        check_upgrade::<Optional, Removed<true>>([1, 2], [3]);
    }

    #[test]
    #[should_panic = "would lose the field `archive`"]
    fn the_check_finds_a_removal_that_is_not_declared() {
        check_upgrade::<Optional, Removed<false>>([1, 2], [3]);
    }

    #[test]
    #[should_panic = "first deploy a version in which it has `#[serde(default)]`"]
    fn the_check_finds_an_old_node_that_needs_the_removed_field() {
        check_upgrade::<Required, Removed<true>>([1, 2], [3]);
    }
}
