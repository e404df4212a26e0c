//! Runs a caller's request as a task, so that the request goes on while nobody polls the caller's future.

use std::panic::resume_unwind;
use std::task::{Context, Poll, Waker};

use tokio::task::JoinHandle;
use tracing::Instrument;

/// A request holds things that other callers need: a number of a session, room in a queue, the turn to open a
/// session. As a task, it frees them in time. Dropping the future ends the task. `None` if the runtime shuts down.
pub(super) async fn detached<T: Send + 'static>(
    request: impl Future<Output = T> + Send + 'static,
) -> Option<T> {
    let mut request = Box::pin(request);
    // Many reads need no task. And a write is sent by its first poll, even if its caller drops it next.
    if let Poll::Ready(outcome) = request.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        return Some(outcome);
    }
    let mut task = RequestTask(tokio::spawn(request.in_current_span()));
    match (&mut task.0).await {
        Ok(outcome) => Some(outcome),
        Err(error) => error.try_into_panic().ok().map(|panic| resume_unwind(panic)),
    }
}

struct RequestTask<T>(JoinHandle<T>);

impl<T> Drop for RequestTask<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
