//! Slows down the work on snapshots, so that commits hardly wait for a processor or for the disk.
//!
//! A commit waits for the piece of work that is under way. So the length of a piece matters more than the
//! number of pieces. A whole chunk would take several milliseconds.

use std::cell::Cell;
use std::thread;
use std::time::{Duration, Instant};

/// How many bytes are read, hashed or copied between two pauses.
pub(crate) const BYTES_PER_PAUSE: usize = 64 << 10;

/// A pause lasts this many times as long as the work before it.
const PAUSE_FACTOR: u32 = 2;

/// After less work than this, a pause would cost more than it helps.
const SHORTEST_WORK: Duration = Duration::from_micros(150);

/// Limits a pause, and the credit for waking late. A stall of the machine then has no lasting effect.
const LONGEST_PAUSE: Duration = Duration::from_millis(20);

thread_local! {
    /// When the current piece of work began. `None` outside [`slowly`].
    static WORK_STARTED: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Does the work on this thread, and sleeps wherever the work calls [`pause`].
pub(crate) fn slowly<T>(work: impl FnOnce() -> T) -> T {
    WORK_STARTED.set(Some(Instant::now()));
    let result = work();
    WORK_STARTED.set(None);
    result
}

/// Whether this thread is inside [`slowly`].
pub(crate) fn is_slow() -> bool {
    WORK_STARTED.get().is_some()
}

/// Ends a piece of work. Outside [`slowly`] this does nothing, so a node starts at full speed.
pub(crate) fn pause() {
    let sleep = |time| {
        thread::sleep(time);
        Instant::now()
    };
    WORK_STARTED.set(WORK_STARTED.get().map(|since| after_pause(since, Instant::now(), sleep)));
}

/// Sleeps if a pause is due. Returns the moment from which the next work counts.
fn after_pause(since: Instant, now: Instant, sleep: impl FnOnce(Duration) -> Instant) -> Instant {
    let worked = now.saturating_duration_since(since);
    if worked < SHORTEST_WORK {
        return since;
    }
    let pause = (worked * PAUSE_FACTOR).min(LONGEST_PAUSE);
    let woke = sleep(pause);
    // A busy machine wakes the thread late. Without this credit, a snapshot would hardly advance there.
    woke + woke.saturating_duration_since(now + pause).min(LONGEST_PAUSE) / PAUSE_FACTOR
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Does a second of work in short pieces, and wakes this late from each pause. Returns the whole time,
    /// and the number of pauses.
    fn one_second_of_work(late: Duration) -> (Duration, u32) {
        let start = Instant::now();
        let (mut since, mut now, mut pauses) = (start, start, 0);
        for _ in 0..10_000 {
            now += Duration::from_micros(100);
            since = after_pause(since, now, |pause| {
                (now, pauses) = (now + pause + late, pauses + 1);
                now
            });
        }
        (now - start, pauses)
    }

    #[test]
    fn work_gets_a_third_of_the_time_in_short_pieces() {
        assert_eq!(one_second_of_work(Duration::ZERO), (Duration::from_secs(3), 5_000));
    }

    #[test]
    fn work_gets_the_same_share_if_the_thread_wakes_late() {
        let (took, _) = one_second_of_work(Duration::from_millis(4));
        assert!(took.abs_diff(Duration::from_secs(3)) < LONGEST_PAUSE, "{took:?}");
    }

    #[test]
    fn a_thread_is_fast_again_after_slow_work() {
        assert!(slowly(is_slow));
        pause();
        assert!(!is_slow());
    }
}
