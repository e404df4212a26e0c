//! Moves the work on a deeply nested value to a thread with enough stack.
//!
//! serde recurses, and without optimisation one level of a wide struct takes tens of KiB. A node's own threads have
//! room for the deepest value. A caller's task, or a test, may have only 2 MiB.

use super::cbor::items::CborItem;
use super::cbor::{DEEPEST, DecodeProgress};
use crate::runtime::host::has_large_stack;

/// Any thread has the stack for so many levels.
const SHALLOW: usize = 16;

/// The levels for which this thread has the stack.
pub(super) fn levels_of_this_thread() -> usize {
    if has_large_stack() { DEEPEST } else { SHALLOW }
}

/// Whether this thread has the stack to decode the item with which the bytes begin.
pub(super) fn can_decode_here(cbor: &[u8]) -> bool {
    let may_begin_a_level = |byte: &&u8| (0x80..0xe0).contains(*byte);
    has_large_stack()
        || cbor.iter().filter(may_begin_a_level).nth(SHALLOW).is_none()
        || CborItem::scan(cbor, 0, SHALLOW, &DecodeProgress::default()).is_some()
}
