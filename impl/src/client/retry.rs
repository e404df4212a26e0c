//! Repeats an attempt with growing pauses, for ever or until a deadline. A new leader ends the pause.

use std::pin::Pin;
use std::time::Duration;

use quorate_spec::ReadView;
use tokio::time::{Instant, timeout, timeout_at};

use super::handle::Handle;
use crate::machine::errors::ProposeError;

/// The pause before the second attempt. Each further pause is twice as long.
const FIRST_PAUSE: Duration = Duration::from_millis(2);
/// The longest pause.
const LONGEST_PAUSE: Duration = Duration::from_millis(200);

/// Repeats the attempt as long as that can help, so a second one must do no harm. At the deadline, returns the error of the last attempt, or
/// [`ProposeError::OutcomeUnknown`] if that attempt has not ended.
pub(super) async fn retry<T, F: Future<Output = Result<T, ProposeError>>>(
    node: &Handle,
    deadline: Option<Instant>,
    attempt: impl Fn() -> F,
) -> Result<T, ProposeError> {
    let mut pause = FIRST_PAUSE;
    loop {
        let outcome = match deadline {
            Some(deadline) => {
                timeout_at(deadline, attempt()).await.map_err(|_| ProposeError::OutcomeUnknown)?
            }
            None => attempt().await,
        };
        if !outcome.as_ref().is_err_and(ProposeError::is_worth_resending) {
            return outcome;
        }

        match deadline {
            Some(deadline) => {
                let is_cut_short = timeout_at(deadline, wait(node, pause)).await.is_err();
                if is_cut_short || Instant::now() >= deadline {
                    return outcome;
                }
            }
            None => wait(node, pause).await,
        }
        pause = (pause * 2).min(LONGEST_PAUSE);
    }
}

/// Waits for so long, or until the node knows a new leader. The box keeps each write's future small.
fn wait(node: &Handle, pause: Duration) -> Pin<Box<impl Future<Output = ()>>> {
    let before = node.view();
    let is_new = move |view: &ReadView| {
        view.leader.is_some() && (view.term, view.leader) != (before.term, before.leader)
    };

    let mut views = node.watch();
    Box::pin(async move {
        // If the node has stopped, the next attempt says so.
        let _ = timeout(pause, async { views.wait_for(is_new).await.is_ok() }).await;
    })
}

/// The deadline on tokio's clock, which is ahead of the real one in a test with paused time. `None` if the
/// clock never gets there.
pub(super) fn on_runtime_clock(deadline: std::time::Instant) -> Option<Instant> {
    let left = deadline.saturating_duration_since(std::time::Instant::now());
    Instant::now().checked_add(left)
}
