//! Records what happened in a run: actions, messages, role changes, refusals, and both outcomes of
//! each guard. A check says nothing about an event that never happened.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use quorate_spec::role::TRANSITIONS;
use quorate_spec::{Effects, Kind, Refusal};

use crate::rules::guards::Guard;
use crate::rules::witness::Witness;

/// The names of all kinds of actions, for coverage.
pub const ACTION_KINDS: [&str; 21] = [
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
    "Lose",
];

/// A coverage record that all checker threads share.
#[derive(Clone, Default)]
pub struct Coverage(Arc<Covered>);

#[derive(Default)]
struct Covered {
    actions: Bits,
    kinds: Bits,
    transitions: Bits,
    witnesses: Bits,
    refusals: Mutex<BTreeSet<String>>,
    granted: Bits,
    refused: Bits,
    /// Has position 0 once a step has differed from the same step under the sound rules.
    difference: Bits,
}

/// A set of positions below [`Bits::CAPACITY`], to which threads add without a lock.
#[derive(Default)]
struct Bits([AtomicU64; 2]);

/// Every guard and every witness needs its own bit.
const _: () = assert!(Guard::ALL.len() <= Bits::CAPACITY && Witness::ALL.len() <= Bits::CAPACITY);

impl Bits {
    const CAPACITY: usize = 128;

    #[inline]
    fn contains(&self, position: usize) -> bool {
        self.0[position / 64].load(Ordering::Relaxed) & 1 << (position % 64) != 0
    }

    #[inline]
    fn insert(&self, position: usize) {
        // Reading first keeps the threads from competing for the word.
        if !self.contains(position) {
            self.0[position / 64].fetch_or(1 << (position % 64), Ordering::Relaxed);
        }
    }

    /// The items whose positions are in the set.
    fn select<T>(&self, all: impl IntoIterator<Item = T>) -> Vec<T> {
        all.into_iter().enumerate().filter(|(at, _)| self.contains(*at)).map(|(_, it)| it).collect()
    }
}

impl Coverage {
    /// Records an action, by its position in [`ACTION_KINDS`].
    #[inline]
    pub fn saw_action(&self, kind: usize) {
        self.0.actions.insert(kind);
    }

    /// Records a message that arrived.
    pub fn saw_message(&self, kind: Kind) {
        self.0.kinds.insert(kind as usize);
    }

    /// Records the role changes and refusals of a step.
    pub fn saw_step(&self, effects: &Effects) {
        for change in &effects.changed {
            if let Some(row) = TRANSITIONS.iter().position(|row| row == change) {
                self.0.transitions.insert(row);
            }
        }
        if !effects.refused.is_empty() {
            let mut seen = self.0.refusals.lock().expect("no thread panics here");
            seen.extend(effects.refused.iter().map(refusal_name));
        }
    }

    /// Records whether a guard granted.
    pub fn saw_guard(&self, guard: Guard, outcome: bool) {
        let seen = if outcome { &self.0.granted } else { &self.0.refused };
        seen.insert(guard as usize);
    }

    /// Records a step that differs from the same step under the sound rules.
    pub fn saw_difference(&self) {
        self.0.difference.insert(0);
    }

    /// Whether a mutant's or a user's rule has changed a step.
    #[must_use]
    pub fn has_difference(&self) -> bool {
        self.0.difference.contains(0)
    }

    /// The kinds of actions that happened.
    #[must_use]
    pub fn actions(&self) -> Vec<&'static str> {
        self.0.actions.select(ACTION_KINDS)
    }

    /// The kinds of messages that arrived.
    #[must_use]
    pub fn kinds(&self) -> Vec<Kind> {
        self.0.kinds.select(Kind::ALL)
    }

    /// The role changes that happened, as positions in the specification's table.
    #[must_use]
    pub fn transitions(&self) -> Vec<usize> {
        self.0.transitions.select(0..TRANSITIONS.len())
    }

    /// Records a witness that the run reached.
    pub fn saw_witness(&self, witness: Witness) {
        self.0.witnesses.insert(witness as usize);
    }

    /// Whether the run reached this witness.
    #[must_use]
    pub fn has_witness(&self, witness: Witness) -> bool {
        self.0.witnesses.contains(witness as usize)
    }

    /// The witnesses that the run has not reached.
    #[inline]
    pub fn missing_witnesses(&self) -> impl Iterator<Item = Witness> {
        Witness::ALL.into_iter().filter(|it| !self.0.witnesses.contains(*it as usize))
    }

    /// The witnesses that the run reached.
    #[must_use]
    pub fn witnesses(&self) -> Vec<Witness> {
        self.0.witnesses.select(Witness::ALL)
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
        (self.0.granted.contains(guard as usize), self.0.refused.contains(guard as usize))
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
        // No slice loses a snapshot. The one-server checks and the actor model have these messages.
        let repairs = [Kind::SnapshotCopy, Kind::SnapshotLost];
        let kinds = Kind::ALL.into_iter().filter(|kind| !repairs.contains(kind));
        [
            ("actions", left(ACTION_KINDS, &self.actions(), str::to_owned)),
            ("messages", left(kinds, &self.kinds(), |kind| format!("{kind:?}"))),
            ("changes of role", left(0..TRANSITIONS.len(), &self.transitions(), change)),
            ("witnesses", left(Witness::ALL, &self.witnesses(), |it| format!("{it:?}"))),
            ("outcomes of guards", self.missing_guard_outcomes()),
        ]
    }

    fn missing_guard_outcomes(&self) -> Vec<String> {
        let mut missing = Vec::new();
        for guard in Guard::ALL {
            let (granted, refused) = self.guard(*guard);
            if !granted && guard.refuses_always().is_none() {
                missing.push(format!("{} granting", guard.name()));
            }
            if !refused && guard.grants_always().is_none() {
                missing.push(format!("{} refusing", guard.name()));
            }
        }
        missing
    }

    fn sets(&self) -> [&Bits; 7] {
        let Covered { actions, kinds, transitions, witnesses, granted, refused, .. } = &*self.0;
        [actions, kinds, transitions, witnesses, granted, refused, &self.0.difference]
    }

    /// The record as plain data.
    #[must_use]
    pub fn saved(&self) -> SavedCoverage {
        SavedCoverage {
            sets: self.sets().map(|bits| bits.select(0..Bits::CAPACITY)),
            refusals: self.refusals(),
        }
    }

    /// Merges the coverage of another run into this one.
    pub fn absorb(&self, other: &Coverage) {
        self.absorb_saved(other.saved());
    }

    /// Merges a saved record into this one.
    ///
    /// # Panics
    /// If a checker thread panicked while it recorded a refusal.
    pub fn absorb_saved(&self, other: SavedCoverage) {
        for (bits, positions) in self.sets().into_iter().zip(other.sets) {
            positions.into_iter().for_each(|at| bits.insert(at));
        }
        self.0.refusals.lock().expect("no thread panics here").extend(other.refusals);
    }
}

/// A coverage record for a checkpoint, or for another process of the same build.
#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
pub struct SavedCoverage {
    sets: [Vec<usize>; 7],
    refusals: Vec<String>,
}

/// The name of the refusal in the specification, without its details.
pub fn refusal_name(refusal: &Refusal) -> String {
    format!("{refusal:?}").chars().take_while(|c| c.is_alphanumeric()).collect()
}

impl Guard {
    /// Why the sound guard never refuses. `None` for guards that can refuse.
    #[must_use]
    pub fn grants_always(self) -> Option<&'static str> {
        match self {
            Guard::begins_term_with_no_op => {
                Some("every new leader appends an entry of its own term")
            }
            Guard::answers_stale => Some("every stale request is answered"),
            Guard::promise_on_term_change => Some("the promise does not depend on terms"),
            Guard::promise_on_pre_vote => Some("a pre-vote has no effect"),
            Guard::is_in_force => Some("a configuration is in force as soon as it is in the log"),
            Guard::enter_joint => Some("every change of voters goes through both majorities"),
            Guard::leave_joint => Some("a joint configuration is always followed by a simple one"),
            Guard::continues_change => {
                Some("every leader continues a membership change that it finds in its log")
            }
            Guard::promise_on_restart => Some("every restart begins with a promise"),
            Guard::asks_whom_it_tells => {
                Some("a leader also asks the target of a transfer for replies")
            }
            Guard::tells_removed => Some("every removed server is told that it is removed"),
            Guard::fails_reads => Some("a leader that steps down fails its waiting reads"),
            Guard::lease_start => Some("a lease begins when its request is sent"),
            Guard::lease_end => Some("a lease has a fixed length"),
            Guard::term_after_install => {
                Some("the term of a snapshot does not change the server's term")
            }
            _ => None,
        }
    }

    /// Why the sound guard never grants. `None` for guards that can grant.
    #[must_use]
    pub fn refuses_always(self) -> Option<&'static str> {
        match self {
            Guard::leads_after_restart => Some("no server restarts as leader"),
            Guard::leader_may_vote => Some("a leader never votes for another server"),
            _ => None,
        }
    }
}
