//! Runs a caller's request as a task, so that the request goes on while nobody polls the caller's future.

use std::panic::resume_unwind;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use tokio::task::JoinHandle;
use tracing::Instrument;

/// A request holds things that other callers need: a number of a session, room in a queue, the turn to open a
/// session. As a task, it frees them in time. Dropping the future ends the task. `None` if the runtime shuts down.
pub(super) async fn detached<T: Send + 'static>(
    mut request: Pin<Box<impl Future<Output = T> + Send + 'static>>,
) -> Option<T> {
    // Many reads need no task. And a write is sent by its first poll, even if its caller drops it next.
    if let Poll::Ready(outcome) = request.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        return Some(outcome);
    }
    RequestTask(tokio::spawn(request.in_current_span())).outcome().await
}

/// Dropping this value ends the task.
pub(super) struct RequestTask<T>(pub(super) JoinHandle<T>);

impl<T> RequestTask<T> {
    /// `None` if the runtime shuts down.
    pub(super) async fn outcome(mut self) -> Option<T> {
        match (&mut self.0).await {
            Ok(outcome) => Some(outcome),
            Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
            Err(_) => None,
        }
    }
}

impl<T> Drop for RequestTask<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
