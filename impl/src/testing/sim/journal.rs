//! Records a simulated run: log lines, event counts and broken claims.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;

/// The last lines of a run, its event counts and its errors.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(super) struct Journal {
    /// The maximum number of lines to keep.
    most: usize,
    lines: VecDeque<String>,
    /// Broken claims and other errors.
    pub(super) wrong: Vec<String>,
    pub(super) counts: EventCounts,
}

/// How often each event happened.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(super) struct EventCounts(BTreeMap<&'static str, u64>);

impl Journal {
    pub(super) fn keeping(most: usize) -> Journal {
        Journal { most, ..Journal::default() }
    }

    /// Whether any lines are kept.
    pub(super) fn is_kept(&self) -> bool {
        self.most > 0
    }

    /// Adds a line and drops the oldest one if there are too many.
    pub(super) fn say(&mut self, line: String) {
        if self.lines.len() >= self.most {
            self.lines.pop_front();
        }
        self.lines.push_back(line);
    }

    pub(super) fn lines(&self) -> impl ExactSizeIterator<Item = &String> {
        self.lines.iter()
    }
}

impl EventCounts {
    pub(super) fn add(&mut self, what: &'static str, times: u64) {
        if times > 0 {
            *self.0.entry(what).or_default() += times;
        }
    }

    pub(super) fn of(&self, what: &str) -> u64 {
        self.0.get(what).copied().unwrap_or(0)
    }

    pub(super) fn absorb(&mut self, other: &EventCounts) {
        other.0.iter().for_each(|(what, times)| self.add(what, *times));
    }
}

impl fmt::Display for EventCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(what, times)| writeln!(f, "{times:>9} {what}"))
    }
}
