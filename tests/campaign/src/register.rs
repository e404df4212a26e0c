//! Checks whether the history of a register is linearizable, and cuts a wrong history down to its core.
//!
//! Two rules keep the search fast. Every write has a value of its own. Every answer names the value that
//! the register held just before the operation. So the answers fix the order of nearly all writes, and the
//! search branches only where the outcome of a write is unknown.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;

/// What a register holds. No two writes of a history have the same value.
pub type Value = u64;

/// The value of a register that was never written.
pub const EMPTY: Value = 0;

/// What a client asked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    /// Read the value.
    Read,
    /// Replace the value.
    Write(Value),
    /// Replace the value if the register holds the expected one.
    CompareAndSet {
        /// The value that the register has to hold.
        expected: Value,
        /// The value that replaces it.
        new: Value,
    },
}

/// What the client learned.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// The operation took effect, and the register held this value just before.
    Found(Value),
    /// The operation took effect. What the register held before is not known, or does not matter.
    Done,
    /// The operation did not take effect and never will.
    Refused,
    /// The operation may take effect now, later or never.
    Unknown,
}

/// One operation of one client.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Operation {
    /// The client.
    pub client: usize,
    /// The node that the client asked.
    pub node: usize,
    /// What the client asked for.
    pub action: Action,
    /// What the client learned.
    pub outcome: Outcome,
    /// When the client asked, in nanoseconds.
    pub asked: u64,
    /// When the client learned the outcome, in nanoseconds.
    pub answered: u64,
}

/// An operation that took effect between two moments.
#[derive(Clone, Copy, Debug)]
struct Step {
    asked: u64,
    answered: u64,
    /// The value that the register has to hold just before.
    found: Option<Value>,
    /// The value that the register holds from then on.
    written: Option<Value>,
}

/// One way to explain all answers so far.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct World {
    value: Value,
    /// Steps that have taken effect and are not answered yet, in ascending order.
    done: Vec<usize>,
}

/// Looks for an order of the operations that explains every answer.
///
/// # Errors
/// There is none. The operations that are returned show this by themselves, and few of them could be left
/// out. Where it does not matter what a write found, its outcome is [`Outcome::Done`], and a
/// compare-and-set is a plain write.
pub fn check(history: &[Operation]) -> Result<(), Vec<Operation>> {
    if is_linearizable(history) { Ok(()) } else { Err(core(history.to_vec())) }
}

/// The operations that took effect. A write with an unknown outcome is among them if somebody found its
/// value, and took effect before that answer. Otherwise it made no difference to anybody.
fn steps(history: &[Operation]) -> Vec<Step> {
    let (mut steps, mut unknown) = (Vec::new(), BTreeMap::new());
    for Operation { asked, answered, action, outcome, .. } in history.iter().copied() {
        let expected = expected(action);
        let step = Step { asked, answered, found: expected, written: written(action) };
        match outcome {
            Outcome::Found(value) if expected.is_none_or(|expected| expected == value) => {
                steps.push(Step { found: Some(value), ..step });
            }
            // The comparison failed, so the operation was a read.
            Outcome::Found(value) => {
                steps.push(Step { found: Some(value), written: None, ..step });
            }
            Outcome::Done => steps.push(step),
            Outcome::Unknown => drop(step.written.map(|value| unknown.insert(value, step))),
            Outcome::Refused => {}
        }
    }
    let mut found: Vec<(u64, Value)> =
        steps.iter().filter_map(|step| Some((step.answered, step.found?))).collect();
    found.sort_unstable();
    for (answered, value) in found {
        let mut next = Some(value);
        while let Some(step) = next.and_then(|value| unknown.remove(&value)) {
            steps.push(Step { answered, ..step });
            next = step.found;
        }
    }
    steps
}

/// Goes through all questions and answers in the order of time. Some world has to be left at the end.
fn is_linearizable(history: &[Operation]) -> bool {
    let steps = &steps(history);
    let moments = |(number, step): (usize, &Step)| {
        [(step.asked, false, number), (step.answered, true, number)]
    };
    let mut moments: Vec<_> = steps.iter().enumerate().flat_map(moments).collect();
    moments.sort_unstable();
    let mut open = Vec::new();
    let mut worlds = BTreeSet::from([World { value: EMPTY, done: Vec::new() }]);
    for (_, answered, number) in moments {
        if answered {
            worlds = worlds.into_iter().flat_map(|it| it.until(number, &open, steps)).collect();
            open.retain(|other| *other != number);
        } else {
            open.push(number);
            worlds = worlds.into_iter().map(|it| it.with_reads(&[number], steps)).collect();
        }
        if worlds.is_empty() {
            return false;
        }
    }
    true
}

impl World {
    /// Has those reads take effect that find the present value. That never rules out anything later.
    fn with_reads(mut self, open: &[usize], steps: &[Step]) -> World {
        for number in open {
            let step = &steps[*number];
            if step.written.is_none() && step.found.is_none_or(|value| value == self.value) {
                self.insert(*number);
            }
        }
        self
    }

    fn insert(&mut self, number: usize) {
        if let Err(place) = self.done.binary_search(&number) {
            self.done.insert(place, number);
        }
    }

    /// The worlds that follow once this step has taken effect and is answered. Other open writes may have
    /// taken effect before it.
    fn until(self, number: usize, open: &[usize], steps: &[Step]) -> BTreeSet<World> {
        let (mut reached, mut seen, mut next) = (BTreeSet::new(), BTreeSet::new(), vec![self]);
        while let Some(mut world) = next.pop() {
            if let Ok(place) = world.done.binary_search(&number) {
                world.done.remove(place);
                reached.insert(world);
                continue;
            }
            for other in open.iter().filter(|other| world.done.binary_search(other).is_err()) {
                let step = &steps[*other];
                let Some(value) = step.written else { continue };
                if step.found.is_none_or(|found| found == world.value) {
                    let mut after = World { value, done: world.done.clone() };
                    after.insert(*other);
                    let after = after.with_reads(open, steps);
                    if seen.insert(after.clone()) {
                        next.push(after);
                    }
                }
            }
        }
        reached
    }
}

/// Leaves out operations for as long as the others remain without an explanation.
fn core(mut history: Vec<Operation>) -> Vec<Operation> {
    history.sort_by_key(|operation| operation.asked);
    let mut length = history.len().div_ceil(2);
    loop {
        // From the end, because a write can go only after the operations that found its value.
        let mut end = history.len();
        while end > 0 {
            let range = end.saturating_sub(length)..end;
            end = range.start;
            let fewer = without(&history, range);
            if fewer != history && !is_linearizable(&fewer) {
                history = fewer;
            }
        }
        if length <= 1 {
            return history;
        }
        length = length.div_ceil(2);
    }
}

/// The operations outside the range. Writes in the range stay if others found their values, but may then
/// have found anything themselves.
fn without(history: &[Operation], range: Range<usize>) -> Vec<Operation> {
    let outside = history[..range.start].iter().chain(&history[range.end..]);
    let needed: BTreeSet<Value> = outside.filter_map(found).collect();
    let stays = |(number, operation): (usize, &Operation)| match written(operation.action) {
        _ if !range.contains(&number) => Some(*operation),
        Some(value) if needed.contains(&value) => Some(relaxed(*operation, value)),
        Some(_) | None => None,
    };
    history.iter().enumerate().filter_map(stays).collect()
}

/// The value that the register held before the operation, if it took effect.
fn found(operation: &Operation) -> Option<Value> {
    match operation.outcome {
        Outcome::Found(value) => Some(value),
        Outcome::Done | Outcome::Unknown => expected(operation.action),
        Outcome::Refused => None,
    }
}

/// The same write of this value, whatever the register held before.
fn relaxed(operation: Operation, value: Value) -> Operation {
    let action = Action::Write(value);
    match operation.outcome {
        Outcome::Found(found) if expected(operation.action).is_some_and(|it| it != found) => {
            operation
        }
        Outcome::Found(_) | Outcome::Done => {
            Operation { action, outcome: Outcome::Done, ..operation }
        }
        Outcome::Unknown => Operation { action, ..operation },
        Outcome::Refused => operation,
    }
}

fn written(action: Action) -> Option<Value> {
    match action {
        Action::Read => None,
        Action::Write(new) | Action::CompareAndSet { new, .. } => Some(new),
    }
}

fn expected(action: Action) -> Option<Value> {
    match action {
        Action::CompareAndSet { expected, .. } => Some(expected),
        Action::Read | Action::Write(_) => None,
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = |nanoseconds: u64| nanoseconds as f64 / 1e9;
        write!(f, "{:>11.6} s to {:>11.6} s  ", seconds(self.asked), seconds(self.answered))?;
        write!(f, "client {:<2} at node {}  ", self.client, self.node)?;
        match self.action {
            Action::Read => write!(f, "read")?,
            Action::Write(value) => write!(f, "write {value}")?,
            Action::CompareAndSet { expected, new } => {
                write!(f, "write {new} if it is {expected}")?
            }
        }
        match (self.outcome, self.action) {
            (Outcome::Found(EMPTY), _) => write!(f, ": found nothing"),
            (Outcome::Found(value), _) => write!(f, ": found {value}"),
            (Outcome::Done, _) => write!(f, ": done"),
            (Outcome::Refused, _) => write!(f, ": refused, \"nothing happened\""),
            (Outcome::Unknown, _) => write!(f, ": unknown outcome"),
        }
    }
}
