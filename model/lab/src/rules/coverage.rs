//! Records what happened in a run: actions, messages, role changes, refusals, and both outcomes of
//! each guard. A check says nothing about an event that never happened.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use quorate_spec::role::TRANSITIONS;
use quorate_spec::{Effects, Kind, Refusal};

use crate::rules::guards::Guard;
use crate::rules::witness::Witness;

/// The names of all kinds of actions, for coverage.
pub const ACTION_KINDS: [&str; 20] = [
    "Timeout",
    "Lapse",
    "Campaign",
    "Propose",
    "Report",
    "Crash",
    "Deliver",
    "Exchange",
    "Park",
    "Heal",
    "Break",
    "Tick",
    "TakeSnapshot",
    "StopMoving",
    "ChangeMembers",
    "Wipe",
    "Read",
    "Transfer",
    "Advance",
    "AdvanceAll",
];

/// A coverage record that all checker threads share.
#[derive(Clone, Default)]
pub struct Coverage(Arc<Seen>);

#[derive(Default)]
struct Seen {
    actions: AtomicU32,
    kinds: AtomicU32,
    transitions: AtomicU32,
    witnesses: AtomicU32,
    refusals: Mutex<BTreeSet<String>>,
    guards_true: [AtomicU64; 2],
    guards_false: [AtomicU64; 2],
}

/// Every guard needs its own bit.
const _: () = assert!(Guard::ALL.len() <= 2 * u64::BITS as usize);

/// The word that contains a guard's bit, and the bit.
fn bit_of(guard: Guard) -> (usize, u64) {
    let position = guard as usize;
    (position / 64, 1 << (position % 64))
}

impl Coverage {
    /// Records an action, by its position in [`ACTION_KINDS`].
    #[inline]
    pub fn saw_action(&self, kind: usize) {
        set(&self.0.actions, kind);
    }

    /// Records a message that arrived.
    pub fn saw_message(&self, kind: Kind) {
        set(&self.0.kinds, kind as usize);
    }

    /// Records the role changes and refusals of a step.
    pub fn saw_step(&self, effects: &Effects) {
        for change in &effects.changed {
            if let Some(row) = TRANSITIONS.iter().position(|row| row == change) {
                set(&self.0.transitions, row);
            }
        }
        if !effects.refused.is_empty() {
            let mut seen = self.0.refusals.lock().expect("no thread panics here");
            seen.extend(effects.refused.iter().map(refusal_name));
        }
    }

    /// Records whether a guard granted.
    pub fn saw_guard(&self, guard: Guard, outcome: bool) {
        let (word, bit) = bit_of(guard);
        let bits = if outcome { &self.0.guards_true } else { &self.0.guards_false };
        let bits = &bits[word];
        if bits.load(Ordering::Relaxed) & bit == 0 {
            bits.fetch_or(bit, Ordering::Relaxed);
        }
    }

    /// The kinds of actions that happened.
    #[must_use]
    pub fn actions(&self) -> Vec<&'static str> {
        let bits = self.0.actions.load(Ordering::Relaxed);
        named(bits, ACTION_KINDS.iter().copied())
    }

    /// The kinds of messages that arrived.
    #[must_use]
    pub fn kinds(&self) -> Vec<Kind> {
        let bits = self.0.kinds.load(Ordering::Relaxed);
        named(bits, Kind::ALL.into_iter())
    }

    /// The role changes that happened, as positions in the specification's table.
    #[must_use]
    pub fn transitions(&self) -> Vec<usize> {
        named(self.0.transitions.load(Ordering::Relaxed), 0..TRANSITIONS.len())
    }

    /// Records a witness that the run reached.
    pub fn saw_witness(&self, witness: Witness) {
        set(&self.0.witnesses, witness as usize);
    }

    /// Whether the run reached this witness.
    #[must_use]
    pub fn has_witness(&self, witness: Witness) -> bool {
        self.0.witnesses.load(Ordering::Relaxed) & 1 << witness as usize != 0
    }

    /// The witnesses that the run reached.
    #[must_use]
    pub fn witnesses(&self) -> Vec<Witness> {
        named(self.0.witnesses.load(Ordering::Relaxed), Witness::ALL.into_iter())
    }

    /// The names of the refusals that happened.
    ///
    /// # Panics
    /// If a checker thread panicked while it recorded a refusal.
    #[must_use]
    pub fn refusals(&self) -> Vec<String> {
        self.0.refusals.lock().expect("no thread panics here").iter().cloned().collect()
    }

    /// Whether the guard was seen to grant, and whether it was seen to refuse.
    #[must_use]
    pub fn guard(&self, guard: Guard) -> (bool, bool) {
        let (word, bit) = bit_of(guard);
        let saw = |bits: &[AtomicU64; 2]| bits[word].load(Ordering::Relaxed) & bit != 0;
        (saw(&self.0.guards_true), saw(&self.0.guards_false))
    }

    /// What never occurred, by kind. Guards with a constant outcome are not listed.
    #[must_use]
    pub fn missing(&self) -> [(&'static str, Vec<String>); 5] {
        fn left<T: PartialEq>(
            all: impl IntoIterator<Item = T>,
            seen: &[T],
            name: impl Fn(T) -> String,
        ) -> Vec<String> {
            all.into_iter().filter(|it| !seen.contains(it)).map(name).collect()
        }
        let change = |i: usize| {
            let (from, to, cause) = TRANSITIONS[i];
            format!("{from} to {to} by {cause}")
        };
        let outcomes = Guard::ALL.iter().flat_map(|guard| {
            let (granted, refused) = self.guard(*guard);
            let grants = (!granted && guard.refuses_always().is_none()).then_some("granting");
            let refuses = (!refused && guard.grants_always().is_none()).then_some("refusing");
            grants.into_iter().chain(refuses).map(|outcome| format!("{} {outcome}", guard.name()))
        });
        [
            ("actions", left(ACTION_KINDS, &self.actions(), str::to_owned)),
            ("messages", left(Kind::ALL, &self.kinds(), |kind| format!("{kind:?}"))),
            ("changes of role", left(0..TRANSITIONS.len(), &self.transitions(), change)),
            ("witnesses", left(Witness::ALL, &self.witnesses(), |it| format!("{it:?}"))),
            ("outcomes of guards", outcomes.collect()),
        ]
    }

    /// Merges the coverage of another run into this one.
    ///
    /// # Panics
    /// If a checker thread panicked while it recorded a refusal.
    pub fn absorb(&self, other: &Coverage) {
        let pairs = [
            (&self.0.actions, &other.0.actions),
            (&self.0.kinds, &other.0.kinds),
            (&self.0.transitions, &other.0.transitions),
            (&self.0.witnesses, &other.0.witnesses),
        ];
        for (into, from) in pairs {
            into.fetch_or(from.load(Ordering::Relaxed), Ordering::Relaxed);
        }
        let pairs = [
            (&self.0.guards_true, &other.0.guards_true),
            (&self.0.guards_false, &other.0.guards_false),
        ];
        for (into, from) in pairs.into_iter().flat_map(|(into, from)| into.iter().zip(from)) {
            into.fetch_or(from.load(Ordering::Relaxed), Ordering::Relaxed);
        }
        let theirs = other.refusals();
        self.0.refusals.lock().expect("no thread panics here").extend(theirs);
    }
}

#[inline]
fn set(bits: &AtomicU32, position: usize) {
    let bit = 1 << position;
    if bits.load(Ordering::Relaxed) & bit == 0 {
        bits.fetch_or(bit, Ordering::Relaxed);
    }
}

fn named<T>(bits: u32, names: impl Iterator<Item = T>) -> Vec<T> {
    names.enumerate().filter(|(i, _)| bits & (1 << i) != 0).map(|(_, name)| name).collect()
}

/// The name of the refusal in the specification, without its details.
pub fn refusal_name(refusal: &Refusal) -> String {
    format!("{refusal:?}").chars().take_while(|c| c.is_alphanumeric()).collect()
}
