//! Ends the process for scripts when a task has used its processor time up.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Barrier};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// The exit code of a worker whose task has used its time up.
pub(super) const TIMED_OUT: i32 = 3;
/// How often the worker looks at its processor time.
const LOOK: Duration = Duration::from_millis(100);

/// The processor time that the latest task may use.
static LIMIT_MILLIS: AtomicU64 = AtomicU64::new(0);
/// Counts the beginnings and the ends of tasks, so it is odd while one runs.
static TURNS: AtomicU64 = AtomicU64::new(0);

/// Starts the timer's thread, and waits until that thread runs.
pub(super) fn start() -> std::io::Result<()> {
    let begun = Arc::new(Barrier::new(2));
    let has_begun = Arc::clone(&begun);

    std::thread::Builder::new().spawn(move || {
        begun.wait();
        watch_time();
    })?;

    has_begun.wait();
    Ok(())
}

/// Runs a task that may use this much processor time.
pub(super) fn timed<T>(limit: Duration, task: impl FnOnce() -> T) -> T {
    LIMIT_MILLIS.store(limit.as_millis() as u64, Relaxed);

    TURNS.fetch_add(1, Relaxed);
    let result = task();
    TURNS.fetch_add(1, Relaxed);
    result
}

/// The processor time of this process so far.
pub(super) fn processor_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default()
}

fn watch_time() {
    let mut known_turn = 0;
    let mut began = processor_time();

    loop {
        std::thread::sleep(LOOK);
        let limit = Duration::from_millis(LIMIT_MILLIS.load(Relaxed));
        let turn = TURNS.load(Relaxed);
        if turn != known_turn {
            known_turn = turn;
            began = processor_time();
        } else if turn % 2 == 1 && processor_time() - began > limit {
            std::process::exit(TIMED_OUT);
        }
    }
}
