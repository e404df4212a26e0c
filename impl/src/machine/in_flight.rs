//! Counts the writes that callers wait for, so that a shutdown can let them finish.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::Notify;

use crate::machine::errors::ProposeError;

/// This bit of the count says that no further write may begin.
const CLOSED: usize = 1 << (usize::BITS - 1);

/// A write counts from its call to its outcome, with all its attempts.
#[derive(Debug, Default)]
pub(crate) struct WritesInFlight {
    count: AtomicUsize,
    drained: Notify,
}

/// Counts as a write until it is dropped.
pub(crate) struct WriteInFlight<'a>(&'a WritesInFlight);

impl WritesInFlight {
    pub(crate) fn begin(&self) -> Result<WriteInFlight<'_>, ProposeError> {
        let before = self.count.fetch_add(1, Ordering::AcqRel);
        let write = WriteInFlight(self);
        if before & CLOSED == 0 { Ok(write) } else { Err(ProposeError::Stopped) }
    }

    /// Refuses all further writes. Returns whether any is in flight.
    pub(crate) fn close(&self) -> bool {
        self.count.fetch_or(CLOSED, Ordering::AcqRel) & !CLOSED > 0
    }

    /// Waits until the last write has ended after [`WritesInFlight::close`]. Only one task may wait.
    pub(crate) async fn drained(&self) {
        // `Notify` remembers a wake-up that comes before the wait.
        self.drained.notified().await;
    }
}

impl Drop for WriteInFlight<'_> {
    fn drop(&mut self) {
        if self.0.count.fetch_sub(1, Ordering::AcqRel) == CLOSED + 1 {
            self.0.drained.notify_one();
        }
    }
}
