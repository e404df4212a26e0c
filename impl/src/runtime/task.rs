//! Ties the life of a task to a value, and runs the background tasks of a node, which survive a panic.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use quorate_spec::NodeId;
use tokio::task::AbortHandle;
use tracing::Instrument;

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

/// One run of a background task, which borrows the task's state.
pub(crate) type TaskRun<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

/// Runs a task until it returns, or until the node has `stopped`. After a panic, the task starts again with the
/// same `state`. It logs in the caller's span, which names the node.
pub(crate) fn spawn_until_stopped<S: Send + 'static>(
    node: NodeId,
    name: &'static str,
    stopped: impl Future<Output = ()> + Send + 'static,
    mut state: S,
    run: impl Fn(&mut S) -> TaskRun<'_> + Send + 'static,
) {
    let runs = async move { while panics(node, name, run(&mut state)).await {} };
    let task = async move {
        tokio::select! {
            biased;
            () = stopped => {}
            () = runs => {}
        }
    };
    tokio::spawn(task.in_current_span());
}

/// Does the work. If it panics, logs that, pauses, and returns true: the caller then starts it again.
pub(crate) async fn panics(node: NodeId, task: &str, work: impl Future<Output = ()>) -> bool {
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
    let _ = catch_unwind(|| tracing::error!(%node, task, "a task has panicked, and starts again"));
    tokio::time::sleep(PAUSE).await;
    true
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::io::{Read, pipe};
    use std::sync::Arc;

    use tokio::sync::{mpsc, oneshot};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_task_logs_its_node_survives_a_panic_and_ends_with_the_node() {
        let (mut log, writer) = pipe().expect("the process can open a pipe");
        let subscriber = tracing_subscriber::fmt().with_ansi(false).with_writer(Arc::new(writer));
        let logging = tracing::subscriber::set_default(subscriber.finish());
        let (stop, stopped) = oneshot::channel();
        let (started, mut starts) = mpsc::unbounded_channel();

        let stopped = async { stopped.await.expect("the test stops the node") };
        tracing::info_span!("node", id = 7).in_scope(|| {
            spawn_until_stopped(NodeId(7), "counting", stopped, (0, started), |(runs, started)| {
                Box::pin(async move {
                    *runs += 1;
                    tracing::info!("run {runs}");
                    started.send(*runs).expect("the test listens");
                    assert!(*runs > 1, "the first run panics");
                    pending().await
                })
            });
        });
        assert_eq!([starts.recv().await, starts.recv().await], [Some(1), Some(2)]);
        stop.send(()).expect("the task still runs");
        assert_eq!(starts.recv().await, None);

        drop(logging);
        let mut bytes = [0; 4096];
        let length = log.read(&mut bytes).expect("the task has logged");
        let lines: Vec<&str> =
            str::from_utf8(&bytes[..length]).expect("it is text").lines().collect();
        assert_eq!(lines.len(), 3, "{lines:?}");
        assert!(lines.iter().all(|line| line.contains("node{id=7}")), "{lines:?}");
        assert!(lines[1].contains("has panicked") && lines[1].contains("counting"), "{lines:?}");
    }
}
