//! Lets nodes in memory run in tokio's paused time.
//!
//! A paused clock jumps to the next timer whenever all tasks wait. tokio does not know the threads of disks and
//! state machines, so every timeout would fire while they work. It does wait for its own blocking tasks.

use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use crate::runtime::clock::{Clock, span};
use crate::runtime::host::{NodeHost, Process};

/// During long work, the paused time advances in steps of this length.
const STEP: Duration = Duration::from_millis(10);

/// While this value exists, a paused clock runs no faster than the real one. The clock must not stand still,
/// because the work may wait for a task that sleeps.
#[derive(Debug)]
pub(super) struct TimeBrake {
    _held: Sender<()>,
}

impl TimeBrake {
    /// `None` unless the time of the current runtime is paused.
    pub(super) fn engage() -> Option<TimeBrake> {
        let runtime = Handle::try_current().ok()?;
        if !is_paused() {
            return None;
        }

        let (held, released) = channel();
        runtime.spawn(hold_time(released));
        Some(TimeBrake { _held: held })
    }
}

/// Waits for a step of real time, and then for one of paused time, until the brake is dropped.
async fn hold_time(mut released: Receiver<()>) {
    loop {
        let waited = spawn_blocking(move || (released.recv_timeout(STEP), released)).await;
        let Ok((Err(RecvTimeoutError::Timeout), receiver)) = waited else { return };
        released = receiver;
        sleep(STEP).await;
    }
}

/// tokio has no call for this. A running clock moves together with the real one.
fn is_paused() -> bool {
    let before = Instant::now();
    let real = std::time::Instant::now();
    while real.elapsed().is_zero() {}
    Instant::now() == before
}

/// A runtime whose time a test may pause, as the clock of a node and the host of its state machine.
#[derive(Clone)]
pub(super) struct PausableRuntime {
    pub(super) runtime: Handle,
    /// One moment, on the runtime's clock and on the node's.
    pub(super) origin: (Instant, quorate_spec::Instant),
}

impl Clock for PausableRuntime {
    fn now(&self) -> quorate_spec::Instant {
        let _within = self.runtime.enter();
        let (on_runtime, on_node) = self.origin;
        on_node.after(span(on_runtime.elapsed()))
    }

    /// All nodes of the cluster share this clock, so it stops for all or for none.
    fn counts_suspended_time(&self) -> bool {
        true
    }
}

impl NodeHost for PausableRuntime {
    fn spawn(&self, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
        let _within = self.runtime.enter();
        let brake = TimeBrake::engage();
        Process.spawn(move || {
            work();
            drop(brake);
        })
    }

    /// A task passes each item to the thread, because the time could jump before the thread wakes.
    fn serve<T: Send + 'static>(
        &self,
        mut queue: mpsc::Receiver<T>,
        work: impl FnMut(T) -> bool + Send + 'static,
    ) {
        let (pass, passed) = mpsc::channel(1);
        let (report, mut reports) = mpsc::channel(1);

        // In this order, the reports end only after the state machine is dropped.
        let mut worker = (work, report);
        Process.serve(passed, move |item| {
            let (work, report) = &mut worker;
            work(item) && report.try_send(()).is_ok()
        });

        self.runtime.spawn(async move {
            while let Some(item) = queue.recv().await {
                let _brake = TimeBrake::engage();
                if pass.send(item).await.is_err() || reports.recv().await.is_none() {
                    return;
                }
            }

            let _brake = TimeBrake::engage();
            drop(pass);
            reports.recv().await;
        });
    }
}
