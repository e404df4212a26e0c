//! Lets a program stop all of its checks, for example after Ctrl-C. They then end as INCOMPLETE.

use std::sync::OnceLock;

/// The reason after Ctrl-C or a similar signal.
pub const SIGNAL: &str = "signal";

static REASON: OnceLock<&'static str> = OnceLock::new();

/// Stops every check of this process soon, also those that begin later. `reason` is [`SIGNAL`] or the name
/// of a limit.
pub fn interrupt(reason: &'static str) {
    REASON.get_or_init(|| reason);
}

/// The reason of the first interruption, if there was one.
#[must_use]
pub fn interrupted() -> Option<&'static str> {
    REASON.get().copied()
}
