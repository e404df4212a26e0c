//! Takes chosen steps of the abstract machine, one at a time, and says which conditions refuse a step.

use crate::formula::{Meaning, Thing};
use crate::runs::{AbstractMachine, first_false};
use crate::universe::{Universe, UniverseSize};

/// The name of a condition that is no guard.
pub const WHEN: &str = "when";

/// A run of the machine whose steps the caller chooses.
#[derive(Clone)]
pub struct Execution<'m> {
    pub(crate) machine: &'m AbstractMachine<'m>,
    /// The logs and the present state.
    pub universe: Universe,
    pub(crate) values: Vec<Thing>,
}

impl<'m> Execution<'m> {
    /// A run in which nothing has happened.
    #[must_use]
    pub fn new(machine: &'m AbstractMachine<'m>, size: UniverseSize) -> Execution<'m> {
        let universe = Universe::new(&machine.theory.names.signatures, size);
        let mut execution = Execution { machine, universe, values: vec![0; machine.variables] };
        execution.rewind();
        execution
    }

    /// Goes back to the beginning. The logs keep their numbers, and pre-vote stays in use.
    pub fn rewind(&mut self) {
        let polling = self.universe.value(self.machine.polling, &[]);
        self.universe.clear();
        self.universe.set(self.machine.polling, &[], polling);
        self.universe.set(self.machine.created, &[0], 1);
    }

    /// Lets the servers use pre-vote. Call it before the first step.
    pub fn use_pre_vote(&mut self) {
        self.universe.set(self.machine.polling, &[], 1);
    }

    /// Takes the step with these values of its variables.
    ///
    /// # Errors
    /// The conditions that do not hold: the names of guards, or [`WHEN`]. Nothing has changed then.
    ///
    /// # Panics
    /// If the page has no such step, or if a variable of the step gets no value.
    pub fn take(&mut self, name: &str, given: &[(&str, Thing)]) -> Result<(), Vec<&'m str>> {
        let step = self.machine.step(name);
        step.assign(given, &mut self.values);

        let mut refusing = Vec::new();
        for (name, test) in &step.conditions {
            if !test.holds(&mut self.values, &self.universe) {
                refusing.push(*name);
            }
        }
        if !refusing.is_empty() {
            return Err(refusing);
        }

        step.change(&mut self.values, &mut self.universe);
        Ok(())
    }

    /// The value of a function, or 1 if a relation holds and 0 if not.
    ///
    /// # Panics
    /// If the page declares no such name.
    #[must_use]
    pub fn value(&self, name: &str, arguments: &[Thing]) -> Thing {
        let symbol = self.machine.theory.names.signatures.keys().position(|it| it == name);
        self.universe.value(symbol.expect("the page declares the name"), arguments)
    }

    /// The first part of the invariant that is false now.
    pub fn false_invariant(&mut self) -> Option<&'m str> {
        first_false(&self.machine.invariant, &mut self.values, &self.universe)
    }

    /// Whether the theorem with this name is false now.
    pub fn breaks(&mut self, theorem: &str) -> bool {
        let mut named = self.machine.theorems.iter().filter(|(name, _)| *name == theorem);
        named.any(|(_, test)| !test.holds(&mut self.values, &self.universe))
    }
}
