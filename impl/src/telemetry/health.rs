//! Notices that a part of a node has work and makes no progress. No part has to answer for this, so it
//! works while the part hangs.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::Instant;
use quorate_sync::MachineProgress;
use thiserror::Error;

use crate::runtime::clock::Clock;
use crate::runtime::lock::{PlainLock, lock};

/// Why a node does not work properly, even with a healthy cluster around it. A stuck part may recover by itself. See
/// [`Builder::stuck_after`](crate::Builder::stuck_after).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum Unhealthy {
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
    /// The task that owns the node is overdue by this time.
    #[error("the node has not run for {} s: find what blocks its runtime", .0.as_secs())]
    DriverStuck(Duration),
    /// A write has waited for the disk for this time.
    #[error("the disk has not finished a write for {} s: check the disk", .0.as_secs())]
    DiskStuck(Duration),
    /// Committed entries have waited for this time, and the state machine has applied none.
    #[error("the state machine has made no progress for {} s: restart the node", .0.as_secs())]
    MachineStuck(Duration),
    /// The last snapshot of a [typed value](crate::State) has failed, because the value cannot be stored. The node
    /// still serves, and a restart does not help.
    #[error(
        "the node can take no snapshot of its value, so its log grows: its warnings and \
         `Handle::snapshot` say why"
    )]
    NoSnapshot,
}

/// Each further entry in a call of the state machine adds this part of the patience.
const PART_PER_ENTRY: u32 = 50;

/// Since when each part of a node is waited for.
pub(crate) struct Stalls {
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) patience: Duration,
    pub(crate) progress: MachineProgress,
    waits: PlainLock<Waits>,
}

/// `VitalsWatch` is promised to be unwind-safe. It only reads the clock.
impl std::panic::RefUnwindSafe for Stalls {}

#[derive(Clone, Copy, Default)]
struct Waits {
    driver: Option<Instant>,
    disk: Option<Instant>,
    /// With the machine's progress at that moment.
    machine: Option<(Instant, u64)>,
    has_stopped: bool,
}

impl Stalls {
    pub(crate) fn new(clock: Arc<dyn Clock>, patience: Duration) -> Stalls {
        Stalls {
            clock,
            patience,
            progress: MachineProgress::default(),
            waits: PlainLock::default(),
        }
    }

    /// The driver is about to wait until `due`. `disk` is when its oldest unfinished write began.
    pub(crate) fn note(
        &self,
        now: Instant,
        due: Instant,
        disk: Option<Instant>,
        has_unapplied: impl FnOnce() -> bool,
    ) {
        let awaited = self.progress.awaited(has_unapplied);

        let mut waits = lock(&self.waits);
        let machine = awaited.map(|progress| match waits.machine {
            // Without progress, the earlier wait goes on.
            Some((since, earlier)) if earlier == progress => (since, progress),
            _ => (now, progress),
        });
        *waits = Waits { driver: Some(due), disk, machine, has_stopped: false };
    }

    /// The driver takes no more steps. It may still wait for its disk.
    pub(crate) fn stop(&self) {
        lock(&self.waits).has_stopped = true;
    }

    pub(crate) fn has_stopped(&self) -> bool {
        lock(&self.waits).has_stopped
    }

    /// For how long the state machine is stuck, if it is.
    pub(crate) fn of_machine(&self, now: Instant) -> Option<Duration> {
        let (since, progress) = lock(&self.waits).machine?;
        let further = self.progress.stalled_call(progress)?.saturating_sub(1);
        let grace = (self.patience / PART_PER_ENTRY).saturating_mul(further as u32);

        let waited = self.overdue(since, now)?;
        let is_stuck = waited - self.patience >= grace;
        if is_stuck { Some(waited) } else { None }
    }

    pub(crate) fn check(&self) -> Result<(), Unhealthy> {
        let now = self.clock.now();
        let Waits { driver, disk, .. } = *lock(&self.waits);

        if let Some(time) = driver.and_then(|due| self.overdue(due, now)) {
            return Err(Unhealthy::DriverStuck(time));
        }
        if let Some(time) = disk.and_then(|since| self.overdue(since, now)) {
            return Err(Unhealthy::DiskStuck(time));
        }
        if let Some(time) = self.of_machine(now) {
            return Err(Unhealthy::MachineStuck(time));
        }
        Ok(())
    }

    fn overdue(&self, since: Instant, now: Instant) -> Option<Duration> {
        let waited = Duration::from_nanos(now.0.saturating_sub(since.0));
        if waited >= self.patience { Some(waited) } else { None }
    }
}

impl fmt::Debug for Stalls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stalls").field("patience", &self.patience).finish_non_exhaustive()
    }
}
