//! Broken promises that more than one data structure is tested with.

use crate::Promises;

/// A new item wakes nobody.
pub(crate) struct NeverCalls;

impl Promises for NeverCalls {
    const WAKES: bool = false;
}

/// A thread that leaves wakes nobody.
pub(crate) struct GoesSilently;

impl Promises for GoesSilently {
    const WAKES_AT_THE_END: bool = false;
}

/// A thread waits without checking for items first.
pub(crate) struct WaitsBlindly;

impl Promises for WaitsBlindly {
    const LOOKS_AGAIN: bool = false;
}

/// The items before the end are lost.
pub(crate) struct EndsAtOnce;

impl Promises for EndsAtOnce {
    const EMPTIES_BEFORE_THE_END: bool = false;
}
