//! Slows down the work on snapshots, so that commits hardly wait for a processor or for the disk.
//!
//! A commit waits for the piece of work that is under way. So the length of a piece matters more than the
//! number of pieces. A whole chunk would take several milliseconds.

use std::cell::Cell;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use crate::runtime::lock::{PlainLock, lock};

/// How many bytes are read, hashed or copied between two pauses.
pub(crate) const BYTES_PER_PAUSE: usize = 64 << 10;

/// A pause lasts this many times as long as the work before it.
const PAUSE_FACTOR: f64 = 2.0;

/// The factor for a transfer that cannot reach its rate. Its thread still pauses for a fifth of the time.
const LEAST_PAUSE_FACTOR: f64 = 0.25;

/// The share of a chunk's time that its work and pauses may take. The rest is for the network, and for
/// catching up after a wait for the other side.
const SHARE_OF_CHUNK_TIME: f64 = 0.5;

/// After less work than this, a pause would cost more than it helps.
const SHORTEST_WORK: Duration = Duration::from_micros(150);

/// Limits a pause, and the credit for waking late. A stall of the machine then has no lasting effect.
const LONGEST_PAUSE: Duration = Duration::from_millis(20);

thread_local! {
    /// When the current piece of work began, and the factor of its pause. `None` outside [`slowly`].
    static WORK_STARTED: Cell<Option<(Instant, f64)>> = const { Cell::new(None) };
}

/// Does the work on this thread, and sleeps wherever the work calls [`pause`].
pub(crate) fn slowly<T>(work: impl FnOnce() -> T) -> T {
    with_pauses(PAUSE_FACTOR, work)
}

fn with_pauses<T>(factor: f64, work: impl FnOnce() -> T) -> T {
    WORK_STARTED.set(Some((Instant::now(), factor)));
    let result = work();
    WORK_STARTED.set(None);
    result
}

/// The pauses of one side of a transfer. They are as long as in [`slowly`] if the transfer's rate leaves
/// the time, and shorter otherwise. The pieces of work keep their length. Clones share the factor.
#[derive(Clone, Debug)]
pub(crate) struct TransferPauses {
    bytes_per_second: u64,
    factor: Arc<PlainLock<f64>>,
}

impl TransferPauses {
    pub(crate) fn new(bytes_per_second: u64) -> TransferPauses {
        let factor = Arc::new(PlainLock::new(PAUSE_FACTOR));
        TransferPauses { bytes_per_second: bytes_per_second.max(1), factor }
    }

    /// Like [`slowly`], for the work on a chunk of this many bytes.
    pub(crate) fn slowly<T>(&self, bytes: usize, work: impl FnOnce() -> T) -> T {
        let factor = *lock(&self.factor);
        let began = Instant::now();
        let result = with_pauses(factor, work);
        self.adjust(bytes, began.elapsed());
        result
    }

    /// Chooses the factor with which the last chunk would have been just in time.
    fn adjust(&self, bytes: usize, took: Duration) {
        let allowed = SHARE_OF_CHUNK_TIME * bytes as f64 / self.bytes_per_second as f64;
        let mut factor = lock(&self.factor);
        let worked = took.max(SHORTEST_WORK).as_secs_f64() / (1.0 + *factor);
        *factor = (allowed / worked - 1.0).clamp(LEAST_PAUSE_FACTOR, PAUSE_FACTOR);
    }
}

/// Whether this thread is inside [`slowly`].
pub(crate) fn is_slow() -> bool {
    WORK_STARTED.get().is_some()
}

/// Ends a piece of work. Outside [`slowly`] this does nothing, so a node starts at full speed.
pub(crate) fn pause() {
    let Some((since, factor)) = WORK_STARTED.get() else { return };

    let since = after_pause(since, factor, Instant::now(), |time| {
        thread::sleep(time);
        Instant::now()
    });
    WORK_STARTED.set(Some((since, factor)));
}

/// Sleeps if a pause is due. Returns the moment from which the next work counts.
fn after_pause(
    since: Instant,
    factor: f64,
    now: Instant,
    sleep: impl FnOnce(Duration) -> Instant,
) -> Instant {
    let worked = now.saturating_duration_since(since);
    if worked < SHORTEST_WORK {
        return since;
    }

    let pause = worked.mul_f64(factor).min(LONGEST_PAUSE);
    let woke = sleep(pause);

    // A busy machine wakes the thread late. Without this credit, a snapshot would hardly advance there.
    let late = woke.saturating_duration_since(now + pause).min(LONGEST_PAUSE);
    woke + late.div_f64(factor)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Does a second of work in short pieces, and wakes this late from each pause. Returns the whole time,
    /// and the number of pauses.
    fn one_second_of_work(factor: f64, late: Duration) -> (Duration, u32) {
        let start = Instant::now();
        let (mut since, mut now, mut pauses) = (start, start, 0);
        for _ in 0..10_000 {
            now += Duration::from_micros(100);
            since = after_pause(since, factor, now, |pause| {
                (now, pauses) = (now + pause + late, pauses + 1);
                now
            });
        }
        (now - start, pauses)
    }

    #[test]
    fn work_gets_a_third_of_the_time_in_short_pieces() {
        assert_eq!(
            one_second_of_work(PAUSE_FACTOR, Duration::ZERO),
            (Duration::from_secs(3), 5_000)
        );
    }

    #[test]
    fn work_gets_the_same_share_if_the_thread_wakes_late() {
        let (took, _) = one_second_of_work(PAUSE_FACTOR, Duration::from_millis(4));
        assert!(took.abs_diff(Duration::from_secs(3)) < LONGEST_PAUSE, "{took:?}");
    }

    /// The milliseconds for a chunk that needs a second of work, once the pauses have adapted to a rate that
    /// allows this many seconds for the chunk.
    fn adapted(seconds: usize) -> u128 {
        let pauses = TransferPauses::new(1_000);
        let chunk = || one_second_of_work(*lock(&pauses.factor), Duration::ZERO).0;
        for _ in 0..2 {
            pauses.adjust(seconds * 1_000, chunk());
        }
        (chunk() + Duration::from_micros(500)).as_millis()
    }

    #[test]
    fn a_transfer_shortens_its_pauses_only_as_far_as_its_rate_needs() {
        assert_eq!(adapted(60), 3_000, "the rate leaves time for the usual pauses");
        assert_eq!(adapted(4), 2_000);
        assert_eq!(adapted(1), 1_250, "a slow disk still gets pauses");
    }

    #[test]
    fn a_late_chunk_shortens_the_pauses_of_the_next_one() {
        let pauses = TransferPauses::new(u64::MAX);
        let factor = || pauses.clone().slowly(1, || WORK_STARTED.get().map(|(_, factor)| factor));
        assert_eq!([factor(), factor()], [Some(PAUSE_FACTOR), Some(LEAST_PAUSE_FACTOR)]);
    }

    #[test]
    fn a_thread_is_fast_again_after_slow_work() {
        assert!(slowly(is_slow));
        pause();
        assert!(!is_slow());
    }
}
