//! Finds the messages that can arrive in a set of states, so that an actor meets no others.

use crate::cache::Cache;
use crate::changes::{Changes, NO_MESSAGES};
use crate::diagrams::{Diagrams, Set};
use crate::interner::Interner;
use crate::layout::{Layout, Level};

/// An *inbox* is the sorted list of the messages that one link holds in any state of a set.
pub(crate) struct Inboxes {
    pub(crate) all: Interner<Vec<u32>>,
    /// For a set and the level of a link, the number of the inbox.
    pub(crate) known: Cache,
}

impl Inboxes {
    pub(crate) fn new() -> Inboxes {
        Inboxes { all: Interner::new(), known: Cache::new() }
    }

    /// The inbox of the link at the level `link`, in a set at `level`.
    pub(crate) fn of(
        &mut self,
        set: Set,
        level: usize,
        link: usize,
        parts @ (layout, diagrams, changes): (&Layout, &Diagrams, &Changes),
    ) -> u32 {
        if changes.links.is_lossy && level != link && layout.levels[level] == Level::Link {
            // The empty link has below it all that any other value has.
            return self.of(diagrams.child(set, NO_MESSAGES), level + 1, link, parts);
        }
        if let Some(known) = self.known.get(set.0, link as u32) {
            return known;
        }

        let edges = diagrams.edges(set).iter();
        let inbox = if level == link {
            self.number(edges.flat_map(|it| &changes.contents[link][it.value]).copied().collect())
        } else {
            let below = sorted(edges.map(|it| self.of(it.child, level + 1, link, parts)).collect());
            match below[..] {
                [only] => only,
                _ => self.number(below.iter().flat_map(|it| &self.all[*it]).copied().collect()),
            }
        };

        self.known.put(set.0, link as u32, inbox);
        inbox
    }

    fn number(&mut self, messages: Vec<u32>) -> u32 {
        self.all.number(sorted(messages))
    }
}

fn sorted(mut numbers: Vec<u32>) -> Vec<u32> {
    numbers.sort_unstable();
    numbers.dedup();
    numbers
}
