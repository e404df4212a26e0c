//! Remembers which witnesses some state has shown, and which properties some state has broken.

use std::sync::atomic::{AtomicBool, Ordering};

use stateright::Property;

use super::decides;
use crate::{RaftModel, State};

/// One flag for each property or witness. All threads of a search share the flags.
pub(super) struct Sightings(Vec<(Property<RaftModel>, AtomicBool)>);

impl Sightings {
    pub(super) fn of(properties: Vec<Property<RaftModel>>) -> Sightings {
        Sightings(properties.into_iter().map(|it| (it, AtomicBool::new(false))).collect())
    }

    /// Returns whether this state has decided something new.
    pub(super) fn note(&self, model: &RaftModel, state: &State) -> bool {
        let mut is_new = false;
        for (property, is_decided) in &self.0 {
            if !is_decided.load(Ordering::Relaxed) && decides(property, model, state) {
                is_decided.store(true, Ordering::Relaxed);
                is_new = true;
            }
        }
        is_new
    }

    /// In the order of the model's properties.
    pub(super) fn decided(&self) -> impl Iterator<Item = &Property<RaftModel>> {
        let decided = self.0.iter().filter(|(_, is_decided)| is_decided.load(Ordering::Relaxed));
        decided.map(|(property, _)| property)
    }
}
