//! Switches one mechanical edit on at run time. Only the planted copy of the specification has this module.
//!
//! `QUORATE_BUG` has the edit's number. With 0, the program reports each edit that would change a value.

extern crate std;

use core::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Far more than there are edits. A higher number fails the run without edits.
const MOST_EDITS: usize = 1 << 16;

pub(crate) fn is_on(edit: usize) -> bool {
    crate::planted() == edit
}

/// Like `is_on`, at a moment when the edit makes a difference.
pub(crate) fn applies(edit: usize) -> bool {
    static REPORTED: [AtomicBool; MOST_EDITS] = [const { AtomicBool::new(false) }; MOST_EDITS];

    if crate::planted() == 0 && !REPORTED[edit].load(Relaxed) {
        REPORTED[edit].store(true, Relaxed);
        std::eprintln!("affected by edit {edit}");
    }
    is_on(edit)
}

pub(crate) fn force(edit: usize, forced: bool, value: bool) -> bool {
    if value != forced && applies(edit) { forced } else { value }
}

/// A moved boundary inverts the result for equal operands.
pub(crate) fn compare<T: PartialOrd>(
    edit: usize,
    holds: impl Fn(&T, &T) -> bool,
    left: &T,
    right: &T,
) -> bool {
    let is_inverted = left == right && applies(edit);
    holds(left, right) != is_inverted
}

pub(crate) fn min<T: Ord>(edit: usize, left: T, right: T) -> T {
    if left != right && applies(edit) { left.max(right) } else { left.min(right) }
}

pub(crate) fn max<T: Ord>(edit: usize, left: T, right: T) -> T {
    if left != right && applies(edit) { left.min(right) } else { left.max(right) }
}
