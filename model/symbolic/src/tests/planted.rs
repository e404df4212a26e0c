//! A bug to plant in the diagrams, which shows that the comparison with Stateright can fail.

use std::cell::Cell;

use crate::diagrams::Edge;

thread_local! {
    pub(super) static IS_PLANTED: Cell<bool> = const { Cell::new(false) };
}

/// With the bug, a node loses its seventh edge and all after it.
pub(crate) fn spoil(drafts: &mut Vec<Edge>, start: usize) {
    if IS_PLANTED.get() {
        drafts.truncate(start + 6);
    }
}
