//! Bugs to plant in the searches, which show that the comparisons with Stateright can fail.

use std::cell::Cell;

use crate::diagrams::Edge;

#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Bug {
    /// A node loses its seventh edge and all after it.
    ShortNode,
    /// A closure follows no silent step once it has three states.
    ShortClosure,
    /// A server sends at once although it can return to only some of its states.
    CostlySend,
    /// A class counts as covered although the other one lacks its newest message.
    OverlookedMessage,
    /// Each merge counts as confirmed.
    TrustedMerge,
    /// No step seems to lose a milestone.
    TrustedMilestone,
}

thread_local! {
    pub(super) static PLANTED: Cell<Option<Bug>> = const { Cell::new(None) };
}

impl Bug {
    pub(crate) fn is_planted(self) -> bool {
        PLANTED.get() == Some(self)
    }
}

pub(crate) fn spoil(drafts: &mut Vec<Edge>, start: usize) {
    if Bug::ShortNode.is_planted() {
        drafts.truncate(start + 6);
    }
}
