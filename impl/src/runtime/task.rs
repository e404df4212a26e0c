//! Ties the life of a task to a value, and lets a task survive a panic.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::task::Poll;
use std::time::Duration;

use tokio::task::AbortHandle;

/// Aborts its task when it is dropped.
#[derive(Debug)]
pub(crate) struct AbortOnDrop(pub(crate) AbortHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The pause before a task that has panicked starts again.
const PAUSE: Duration = Duration::from_millis(100);

/// Does the work. If it panics, logs that, pauses, and returns true: the caller then starts it again.
pub(crate) async fn panics(task: &str, work: impl Future<Output = ()>) -> bool {
    let mut work = Box::pin(work);
    let has_panicked =
        poll_fn(|context| match catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(context))) {
            Ok(poll) => poll.map(|()| false),
            Err(_) => Poll::Ready(true),
        });
    if !has_panicked.await {
        return false;
    }

    drop(work);
    // The program's subscriber may be what panics.
    let _ = catch_unwind(|| tracing::error!(task, "a task has panicked, and starts again"));
    tokio::time::sleep(PAUSE).await;
    true
}
