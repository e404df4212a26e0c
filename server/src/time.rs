//! The clock of this machine.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::store::operation::UnixMillis;

/// Milliseconds since 1970.
pub(crate) fn now() -> UnixMillis {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    UnixMillis::try_from(since.as_millis()).unwrap_or(UnixMillis::MAX)
}
