//! Compares two logs run by run. A node checks its own steps, so the cost of a claim must not grow
//! with the number of entries.

use crate::log::Log;
use crate::types::{EntryId, Index};

/// Whether both logs have the same entries up to `index`, as far as both know them. The comparison
/// starts with the last entry that the longer snapshot covers.
pub(super) fn agree_up_to(a: &Log, b: &Log, index: Index) -> bool {
    let both = a.base().index.max(b.base().index);
    stretches(a, b, both, index).all(|at| a.term_at(at) == b.term_at(at))
}

/// The first entry of `was`, at `from` or later, that `is` does not contain.
pub(super) fn first_lost(was: &Log, is: &Log, from: Index) -> Option<Index> {
    let from = from.max(was.base().index.next());
    let is_lost = |&index: &Index| {
        was.term_at(index).is_some_and(|term| !is.contains(EntryId { term, index }))
    };
    stretches(was, is, from, was.last().index).find(is_lost)
}

/// The first index of each stretch from `first` to `last` within which neither log changes its term,
/// begins or ends.
fn stretches(a: &Log, b: &Log, first: Index, last: Index) -> impl Iterator<Item = Index> {
    let end = |log: &Log, at: Index| {
        let base = log.base().index;
        if at < base { Some(base.previous()) } else { log.end_of_run_at(at) }
    };

    let next = move |at: &Index| {
        let end = [end(a, *at), end(b, *at)].into_iter().flatten().min()?;
        end.max(*at).0.checked_add(1).map(Index)
    };
    core::iter::successors(Some(first), next).take_while(move |at| *at <= last)
}
