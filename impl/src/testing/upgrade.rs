//! Runs two versions of a typed value beside each other, as a rolling upgrade does.

use std::time::Duration;

use quorate_spec::{EntryId, Index, Term};

use super::sim::kit::typed::text;
use crate::machine::comparison::Digest;
use crate::machine::pending::LONGEST_STAMP;
use crate::machine::typed::cbor::DecodeProgress;
use crate::machine::typed::cbor::items::CborItem;
use crate::machine::typed::digest::{KnownOrders, are_equal, same_values};
use crate::machine::typed::encoding::{
    StoredState, decode_answer, decode_command, encode_command, encode_state,
};
use crate::machine::typed::{State, TypedMachine};
use crate::machine::{Command, StateMachine};

/// Two orders of a small hash map agree by chance. They do not agree so many times.
const REPETITIONS: usize = 24;
/// A restarted node applies so many further commands.
const COMMANDS_AFTER_RESTART: usize = 100;
/// After this time, a clock shows another second.
const CLOCK_TICK: Duration = Duration::from_secs(1);

/// Checks that a cluster can go from the [`State`] `Old` to `New`, one node after the other. Keep a copy of the old
/// types in your tests for that.
///
/// Both versions begin with the old version's default value. They apply the old commands, as each version encodes
/// them, and then each new command whose [level](State::level) the old version knows. After each command, each version restarts from its own snapshot and
/// from the other's. At the end the level rises, and the new version gets all new commands.
///
/// The check sees only what your samples reach. So give it every kind of command, each optional field both set and
/// unset, and several items for each collection. It waits one second, to find an `apply` that reads a clock. For the
/// first version of a program, pass the same type twice.
///
/// The versions may differ in the new version's [`State::DROPPED_FIELDS`]. If your value takes stamps, use
/// [`check_upgrade_with_stamps`]. The check compares values as the nodes do, so it ignores the order of every map and set, even of an `IndexMap`.
///
/// ```
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Clone, Default, Serialize, Deserialize)]
/// struct Sum {
///     total: u64,
/// }
///
/// impl quorate::State for Sum {
///     type Command = u64;
///     type Answer = u64;
///
///     fn apply(&mut self, more: u64) -> u64 {
///         self.total = self.total.saturating_add(more);
///         self.total
///     }
/// }
///
/// quorate::testing::check_upgrade::<Sum, Sum>([1, 2], [3]);
/// ```
///
/// # Panics
/// If a node would stop or lose data, if replicas would differ in their values or their answers, or if `apply` is not
/// deterministic. The message names the command, and what to change.
#[track_caller]
pub fn check_upgrade<Old: State, New: State>(
    old_commands: impl IntoIterator<Item = Old::Command>,
    new_commands: impl IntoIterator<Item = New::Command>,
) {
    check_upgrade_with_stamps::<Old, New, 0>(old_commands, new_commands, |_| []);
}

/// Like [`check_upgrade`], but each command has a [stamp](crate::Builder::stamp). `stamp` gets the command's position in
/// the log, from 1 on: `check_upgrade_with_stamps::<Old, New, _>(old, new, u64::to_le_bytes)`.
///
/// # Panics
/// As for [`check_upgrade`].
#[track_caller]
pub fn check_upgrade_with_stamps<Old: State, New: State, const N: usize>(
    old_commands: impl IntoIterator<Item = Old::Command>,
    new_commands: impl IntoIterator<Item = New::Command>,
    stamp: impl Fn(u64) -> [u8; N],
) {
    const { assert!(N <= LONGEST_STAMP, "a stamp has at most 64 bytes") };
    let histories =
        histories::<Old, New>(Vec::from_iter(old_commands), Vec::from_iter(new_commands));

    let checked = histories.and_then(|mut logs| {
        for log in &mut logs {
            for (position, command) in (1..).zip(&mut log.commands) {
                command.extend(stamp(position));
            }
        }
        check::<Old, New>(&logs)
    });
    if let Err(why) = checked {
        panic!("{why}");
    }
}

/// The log of a cluster during an upgrade.
#[derive(PartialEq)]
struct UpgradeLog {
    commands: Vec<Vec<u8>>,
    /// So many commands come before the level rises, and reach old nodes too.
    shared: usize,
}

/// In the first log, an old node has written the old commands. In the second, an upgraded node has.
fn histories<Old: State, New: State>(
    old_commands: Vec<Old::Command>,
    new_commands: Vec<New::Command>,
) -> Result<Vec<UpgradeLog>, String> {
    if New::LEVEL < Old::LEVEL {
        return Err(
            "The new version would stop, because its `LEVEL` is below the old one.".to_owned()
        );
    }
    let unstorable = |why| format!("A sample command cannot be stored: {why}.");
    let mut by_old = Vec::new();
    let mut by_new = Vec::new();
    for command in old_commands {
        let bytes = encode_command::<Old>(command).map_err(unstorable)?;
        let (command, _) = decode_command::<New>(&bytes).map_err(|why| {
            format!(
                "A new node would stop at the old command {}: {why}. The new version must still decode \
                 every old command.",
                text(&bytes)
            )
        })?;
        by_new.push(match New::level(&command) <= Old::LEVEL {
            true => encode_command::<New>(command).map_err(unstorable)?,
            false => bytes.clone(),
        });
        by_old.push(bytes);
    }
    let mut early = Vec::new();
    let mut late = Vec::new();
    for command in new_commands {
        let is_early = New::level(&command) <= Old::LEVEL;
        let bytes = encode_command::<New>(command).map_err(unstorable)?;
        early.extend(is_early.then(|| bytes.clone()));
        late.push(bytes);
    }
    for bytes in by_new.iter().chain(&early) {
        decode_command::<Old>(bytes).map_err(|why| {
            format!(
                "An old node would stop at the command {} of an upgraded node: {why}. Raise `LEVEL`, and \
                 return it from `State::level` for this command. Or leave a new field out while it is \
                 unset, with `#[serde(skip_serializing_if)]`.",
                text(bytes)
            )
        })?;
    }
    let log = |first: Vec<Vec<u8>>| UpgradeLog {
        shared: first.len() + early.len(),
        commands: [first, early.clone(), late.clone()].concat(),
    };
    let mut logs = vec![log(by_old), log(by_new)];
    logs.dedup();
    Ok(logs)
}

fn check<Old: State, New: State>(logs: &[UpgradeLog]) -> Result<(), String> {
    let first_state = encode_state(Old::default())
        .map_err(|why| format!("The old version cannot store its default value: {why}."))?;
    let mut runs = Vec::new();
    for log in logs {
        let old = VersionRun::of::<Old>("old", &first_state, &log.commands[..log.shared])?;
        runs.push((old, VersionRun::of::<New>("new", &first_state, &log.commands)?));
    }

    // Nodes ignore a dropped field only until the level rises, so that level must be new.
    let ignored = if New::LEVEL > Old::LEVEL { New::DROPPED_FIELDS } else { &[] };
    let drops = !New::DROPPED_FIELDS.is_empty();
    let with_advice = |why| match drops {
        true => format!(
            "{why} To drop a field, first deploy a version in which it has `#[serde(default)]`, and in \
             which no answer and no other field depends on it. The version that drops it must raise `LEVEL`."
        ),
        false => why,
    };
    let together = runs.iter().try_for_each(|(old, new)| {
        compare_answers::<Old, New>(old, new)?;
        new.restart_from::<New>(old, &[])?;
        old.restart_from::<Old>(new, ignored).map_err(with_advice)?;
        new.restart_from::<New>(new, &[])
    });
    if together.is_ok() {
        std::thread::sleep(CLOCK_TICK);
    }
    // An `apply` that is not deterministic explains any other difference.
    for (old, new) in &runs {
        old.repeat::<Old>()?;
        new.repeat::<New>()?;
    }
    together
}

/// The leader's answer goes to the writer's node, and either may run either version.
fn compare_answers<Old: State, New: State>(
    old: &VersionRun<'_>,
    new: &VersionRun<'_>,
) -> Result<(), String> {
    for (at, (first, second)) in old.answers.iter().zip(&new.answers).enumerate() {
        let command = old.describe(at + 1);
        let lost = |why| {
            format!(
                "A writer would lose the other version's answer {command}: {why}. Add a new command instead."
            )
        };
        let is_same_for_old = is_same_answer::<Old>(first, second).map_err(lost)?;
        if !(is_same_answer::<New>(first, second).map_err(lost)? && is_same_for_old) {
            return Err(format!(
                "Replicas would differ {command}: the old version answers {}, and the new one {}. The new \
                 version must apply old commands as before, so add a new command instead.",
                text(first),
                text(second)
            ));
        }
    }
    Ok(())
}

/// One version applies a log from its beginning, as after a restart without a snapshot.
struct VersionRun<'a> {
    version: &'static str,
    first_state: &'a [u8],
    commands: &'a [Vec<u8>],
    answers: Vec<Vec<u8>>,
    /// The value before the first command, and after each command.
    values: Vec<CapturedValue>,
    orders: KnownOrders,
}

impl<'a> VersionRun<'a> {
    fn of<S: State>(
        version: &'static str,
        first_state: &'a [u8],
        commands: &'a [Vec<u8>],
    ) -> Result<Self, String> {
        let mut run = VersionRun {
            version,
            first_state,
            commands,
            answers: Vec::new(),
            values: Vec::new(),
            orders: KnownOrders::default(),
        };
        let mut machine = run.begin::<S>()?;
        run.values.push(run.capture(&machine, 0)?);
        for at in 0..commands.len() {
            let answer = run.apply(&mut machine, at)?;
            decode_answer::<S>(&answer).map_err(|why| {
                format!(
                    "The {version} version would lose its answer {}: {why}.",
                    run.describe(at + 1)
                )
            })?;
            run.answers.push(answer);
            run.values.push(run.capture(&machine, at + 1)?);
        }
        Ok(run)
    }

    /// A machine that has the cluster's first state.
    fn begin<S: State>(&self) -> Result<TypedMachine<S>, String> {
        let mut machine = TypedMachine::<S>::default();
        machine.restore(&mut &self.first_state[..]).map_err(|why| {
            let version = self.version;
            format!("A node of the {version} version would stop at the old default value: {why}.")
        })?;
        Ok(machine)
    }

    /// Further nodes of this version apply the same log.
    fn repeat<S: State>(&self) -> Result<(), String> {
        for _ in 0..REPETITIONS {
            if let Some(difference) =
                self.follow(self.begin::<S>()?, 0, self.commands.len(), &[])?
            {
                return Err(format!(
                    "The {} version is not deterministic: two nodes differ {difference}. `apply` \
                     must not use a clock, random numbers, a global variable or the order of a \
                     `HashMap`.",
                    self.version
                ));
            }
        }
        Ok(())
    }

    /// At each point, a node of this version restores the writer's snapshot, and goes on. The `ignored` fields may differ.
    fn restart_from<S: State>(
        &self,
        writer: &VersionRun<'_>,
        ignored: &[&str],
    ) -> Result<(), String> {
        let node = if self.version == "old" { "an old node" } else { "a new node" };
        for (at, written) in writer.values.iter().enumerate().take(self.values.len()) {
            let snapshot =
                format!("the {} version's snapshot from {}", writer.version, self.describe(at));
            let mut machine = TypedMachine::<S>::default();
            machine
                .restore(&mut &written.snapshot[..])
                .map_err(|why| format!("After it gets {snapshot}, {node} would stop: {why}."))?;
            let end = self.commands.len().min(at + COMMANDS_AFTER_RESTART);
            if let Some(difference) = self.follow(machine, at, end, ignored)? {
                let advice = match self.version == writer.version {
                    true => "A snapshot must hold all that `apply` reads, so skip no such field",
                    false => {
                        "Old commands must have the same effect as before, a new field must keep its default \
                         until a command of the new level, and a renamed field needs `#[serde(rename)]`"
                    }
                };
                return Err(format!(
                    "Replicas would differ {difference}. The first is {node} that has applied the whole log, \
                     and the second has restored {snapshot}. {advice}."
                ));
            }
        }
        Ok(())
    }

    /// Takes a machine that has applied `from` commands on to `to`. Says where it first differs from this run.
    fn follow<S: State>(
        &self,
        mut machine: TypedMachine<S>,
        from: usize,
        to: usize,
        ignored: &[&str],
    ) -> Result<Option<String>, String> {
        for at in from..=to {
            let expected = &self.values[at];
            // As between real nodes, another digest is a suspicion, and the snapshots decide.
            if self.digest(&machine) != expected.digest {
                let found = self.capture(&machine, at)?;
                if same_values::<S>(&expected.snapshot, &found.snapshot, ignored) == Ok(false) {
                    return Ok(Some(format!(
                        "{}: {}",
                        self.describe(at),
                        expected.contrast(&found)
                    )));
                }
            }
            if at < to {
                let answer = self.apply(&mut machine, at)?;
                if is_same_answer::<S>(&self.answers[at], &answer) != Ok(true) {
                    let expected = text(&self.answers[at]);
                    let answer = text(&answer);
                    let command = self.describe(at + 1);
                    return Ok(Some(format!(
                        "{command}: one answers {expected}, and the other {answer}"
                    )));
                }
            }
        }
        Ok(None)
    }

    fn apply<S: State>(&self, machine: &mut TypedMachine<S>, at: usize) -> Result<Vec<u8>, String> {
        let id = EntryId { term: Term(1), index: Index(at as u64 + 1) };
        let bytes = &self.commands[at];
        let answers = machine.apply_or_stop(&[Command { id, bytes }]).map_err(|why| {
            format!(
                "A node of the {} version would stop at the command {}: {why}.",
                self.version,
                text(bytes)
            )
        })?;
        Ok(answers.concat())
    }

    fn capture<S: State>(
        &self,
        machine: &TypedMachine<S>,
        at: usize,
    ) -> Result<CapturedValue, String> {
        let mut snapshot = Vec::new();
        machine.snapshot()(&mut snapshot).map_err(|why| {
            format!(
                "The {} version can take no snapshot {}: {why}.",
                self.version,
                self.describe(at)
            )
        })?;
        Ok(CapturedValue { snapshot, digest: self.digest(machine) })
    }

    /// `None` for a value that real nodes do not compare either.
    fn digest<S: State>(&self, machine: &TypedMachine<S>) -> Option<Digest> {
        machine.blocking_read(|value| self.orders.digest(value).ok())
    }

    /// The point after so many commands.
    fn describe(&self, applied: usize) -> String {
        match applied.checked_sub(1) {
            Some(last) => format!("after command {applied}, {}", text(&self.commands[last])),
            None => "before the first command".to_owned(),
        }
    }
}

struct CapturedValue {
    snapshot: Vec<u8>,
    digest: Option<Digest>,
}

impl CapturedValue {
    /// Names the innermost part in which the two values differ.
    fn contrast(&self, other: &CapturedValue) -> String {
        let progress = DecodeProgress::default();
        let item = |snapshot| CborItem::first(StoredState::of(snapshot).ok()?.bytes, &progress);
        let Some(mut pair) = item(&self.snapshot).zip(item(&other.snapshot)) else {
            return "their values differ".to_owned();
        };
        let mut path = Vec::new();
        loop {
            let fields = pair.0.entries(&progress).filter_map(|(key, first)| {
                let (_, second) = pair.1.entries(&progress).find(|it| it.0.digest == key.digest)?;
                Some((key, first, second))
            });
            let changed = Vec::from_iter(fields.filter(|it| it.1.bytes != it.2.bytes));
            // The digest ignores the order, which may be the only difference.
            let innermost = changed.iter().find(|it| it.1.digest != it.2.digest);
            let Some((key, first, second)) = innermost.or(changed.first()) else { break };
            path.push(key.to_step());
            pair = (*first, *second);
        }
        let part =
            if path.is_empty() { "the value".to_owned() } else { format!("`{}`", path.join(".")) };
        format!("{part} is {} at one node, and {} at the other", pair.0, pair.1)
    }
}

fn is_same_answer<S: State>(first: &[u8], second: &[u8]) -> Result<bool, String> {
    let answers = [decode_answer::<S>(first)?, decode_answer::<S>(second)?];
    Ok(first == second || are_equal(&answers[0], &answers[1]) != Ok(false))
}
