//! The clock of this machine, and this node's copy of the cluster's clock.
//!
//! The cluster's clock is the leader's. The leader stamps it on every entry, and each follower keeps asking
//! for it (`admin/clock.rs`). A node runs its copy on its monotonic clock. So a new leader continues the
//! time of the old one, whatever its own time of day is. Only after all nodes were down does the time of
//! day count: it tells how long that was.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use quorate::clock::{Clock, MonotonicClock};

use crate::store::Store;
use crate::store::entry::ClusterMillis;
use crate::store::operation::UnixMillis;

/// After so many milliseconds without word from the leader, a copy may be wrong.
const FRESH: i64 = 3_000;
/// Covers rounding, and the drift of two clocks in that time.
const MARGIN: i64 = 10;
/// A smaller change of the distance to the time of day is not saved.
const LEAST_SAVED_CHANGE: u64 = 50;
/// The first word of the file with the saved distance: its version.
const FORMAT: &str = "clock-1";

/// Milliseconds since 1970, on the clock of this machine.
pub(crate) fn now() -> UnixMillis {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    UnixMillis::try_from(since.as_millis()).unwrap_or(UnixMillis::MAX)
}

/// This node's copy of the cluster's clock.
pub(crate) struct ClusterClock {
    monotonic: MonotonicClock,
    /// The copy is never behind the time of the applied entries.
    store: Store,
    file: PathBuf,
    state: Mutex<ClockState>,
}

struct ClockState {
    /// `None` until the node has heard the time since its start.
    copy: Option<ClockCopy>,
    /// How far the cluster's clock was ahead of this machine's time of day, as the file has it.
    saved: i64,
    /// How far this machine's time of day is ahead of the leader's.
    difference: i64,
}

/// How far the cluster's clock is ahead of the monotonic one: at least `least`, and at most `most`. The node
/// uses `least`, so the time may lose a little at a failover, but does not jump ahead.
#[derive(Clone, Copy)]
struct ClockCopy {
    least: i64,
    most: i64,
    /// When the leader last confirmed this, on the monotonic clock.
    confirmed: i64,
}

impl ClusterClock {
    /// Without a readable file in the directory, the clocks count as equal.
    pub(crate) fn open(directory: &Path, store: Store) -> ClusterClock {
        let file = directory.join("clock");
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        let saved = text.strip_prefix(FORMAT).and_then(|number| number.trim().parse().ok());
        let state = ClockState { copy: None, saved: saved.unwrap_or(0), difference: 0 };
        ClusterClock { monotonic: MonotonicClock::new(), store, file, state: Mutex::new(state) }
    }

    /// The monotonic clock, in milliseconds.
    pub(crate) fn ticks(&self) -> i64 {
        (self.monotonic.now().0 / 1_000_000).cast_signed()
    }

    /// The cluster's time, or a little less. `None` until the node has heard it.
    pub(crate) fn now(&self) -> Option<ClusterMillis> {
        let applied = self.store.time().cast_signed();
        let ticks = self.ticks();

        let mut state = self.state();
        let copy = state.copy.as_mut()?;
        copy.least = copy.least.max(applied - ticks);
        copy.most = copy.most.max(copy.least);
        Some((ticks + copy.least).cast_unsigned())
    }

    /// The cluster's time, if necessary judged by this machine's time of day.
    pub(crate) fn guess(&self) -> ClusterMillis {
        if let Some(time) = self.now() {
            return time;
        }

        let by_day = now().saturating_add_signed(self.state().saved);
        by_day.max(self.store.time())
    }

    /// A moment that the cluster's clock has not reached.
    pub(crate) fn horizon(&self) -> ClusterMillis {
        let ticks = self.ticks();
        let copy = self.state().copy.filter(|copy| ticks - copy.confirmed < FRESH);
        copy.map_or(ClusterMillis::MAX, |copy| (ticks + copy.most + MARGIN).cast_unsigned())
    }

    /// The cluster's clock showed `time` at some moment since the tick `asked`.
    pub(crate) fn hear(&self, time: ClusterMillis, asked: i64) {
        let confirmed = self.ticks();
        let least = time.cast_signed() - confirmed;
        let most = time.cast_signed() - asked;

        let mut state = self.state();
        // An earlier answer may have come faster, and so say more.
        let least = state.copy.map_or(least, |copy| copy.least.clamp(least, most));
        state.copy = Some(ClockCopy { least, most, confirmed });
    }

    /// This node leads, so its copy is the cluster's clock.
    pub(crate) fn lead(&self) {
        let confirmed = self.ticks();
        let mut state = self.state();
        state.copy = state.copy.map(|copy| ClockCopy { most: copy.least, confirmed, ..copy });
        state.difference = 0;
    }

    /// How many milliseconds this machine's time of day is ahead of the leader's.
    pub(crate) fn difference(&self) -> i64 {
        self.state().difference
    }

    pub(crate) fn set_difference(&self, millis: i64) {
        self.state().difference = millis;
    }

    /// The file and its new text, if the distance to the time of day has changed since the last call.
    pub(crate) fn unsaved(&self) -> Option<(PathBuf, String)> {
        let distance = self.now()?.cast_signed() - now().cast_signed();
        let mut state = self.state();
        if distance.abs_diff(state.saved) <= LEAST_SAVED_CHANGE {
            return None;
        }

        state.saved = distance;
        Some((self.file.clone(), format!("{FORMAT} {distance}\n")))
    }

    fn state(&self) -> MutexGuard<'_, ClockState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
