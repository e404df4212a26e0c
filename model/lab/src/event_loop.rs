//! Runs servers in simulated time: messages arrive, disks finish writes and timers fire, the
//! earliest event first. The scenes and the measurements both use this loop.

use std::collections::BTreeMap;

use quorate_spec::{Effects, Envelope};
use quorate_testbed::server::{SentMessages, Server};

/// An event that is due. `E` is the type of the caller's own events.
#[derive(Clone)]
pub(crate) enum Due<E> {
    /// A message arrives.
    Arrival(Envelope),
    /// This server's disk finishes its oldest write.
    Written(usize),
    /// This server's timer fires.
    Timer(usize),
    /// An event of the caller.
    Other(E),
}

/// The order of events that are due at the same time.
#[derive(Clone, Copy)]
pub(crate) enum Ties {
    /// The event that was scheduled first happens first.
    AsScheduled,
    /// The same, but timers fire after all other events, in the order of their servers.
    TimersLast,
}

/// With `Ties::TimersLast`, the positions of timers begin here, above that of any other event.
const FIRST_TIMER_POSITION: u64 = u64::MAX / 2;

/// Names a scheduled event: its time, and its position among the events of that time.
pub(crate) type EventId = (u64, u64);

/// The current time and the scheduled events.
#[derive(Clone)]
pub(crate) struct EventLoop<E> {
    pub(crate) now: u64,
    events: BTreeMap<EventId, Due<E>>,
    scheduled: u64,
    ties: Ties,
    /// The last timer that was set for each server.
    timers: BTreeMap<usize, EventId>,
    /// When each server's disk will have finished all writes.
    disk_free: BTreeMap<usize, u64>,
}

impl<E> EventLoop<E> {
    pub(crate) fn new(ties: Ties) -> Self {
        EventLoop {
            now: 0,
            events: BTreeMap::new(),
            scheduled: 0,
            ties,
            timers: BTreeMap::new(),
            disk_free: BTreeMap::new(),
        }
    }

    /// Advances the time to the next event and returns it, unless it is later than `end`.
    pub(crate) fn next(&mut self, end: u64) -> Option<Due<E>> {
        let next = self.events.first_entry().filter(|next| next.key().0 <= end)?;
        self.now = next.key().0;
        Some(next.remove())
    }

    pub(crate) fn schedule(&mut self, at: u64, due: Due<E>) -> EventId {
        self.scheduled += 1;
        let position = match (self.ties, &due) {
            (Ties::TimersLast, Due::Timer(server)) => FIRST_TIMER_POSITION + *server as u64,
            _ => self.scheduled,
        };
        self.events.insert((at, position), due);
        (at, position)
    }

    pub(crate) fn cancel(&mut self, event: EventId) {
        self.events.remove(&event);
    }

    pub(crate) fn cancel_if(&mut self, is_cancelled: impl Fn(&Due<E>) -> bool) {
        self.events.retain(|_, due| !is_cancelled(due));
    }

    /// Sets a server's timer, and cancels the one that was set before.
    pub(crate) fn set_timer(&mut self, id: usize, at: u64) {
        if let Some(old) = self.timers.remove(&id) {
            self.cancel(old);
        }
        let timer = self.schedule(at, Due::Timer(id));
        self.timers.insert(id, timer);
    }

    /// Performs the effects of a step, and returns the messages to send. The server's disk does
    /// one write at a time, and each takes `fsync`.
    pub(crate) fn perform(
        &mut self,
        server: &mut Server,
        effects: &mut Effects,
        fsync: u64,
    ) -> SentMessages {
        if effects.persist.is_some() {
            let id = server.node.id().0 as usize;
            let disk_free = self.disk_free.remove(&id).unwrap_or(0);
            let written = self.now.max(disk_free) + fsync;
            self.disk_free.insert(id, written);
            self.schedule(written, Due::Written(id));
        }

        let mut outbox = SentMessages::default();
        server.perform(effects, &mut outbox);
        outbox
    }

    /// Cancels the timer and the unfinished writes of a server that crashes.
    pub(crate) fn crash(&mut self, id: usize) {
        self.cancel_if(|due| matches!(due, Due::Written(of) | Due::Timer(of) if *of == id));
        self.disk_free.remove(&id);
    }

    /// Whether only timers are scheduled.
    pub(crate) fn is_idle(&self) -> bool {
        self.events.values().all(|due| matches!(due, Due::Timer(_)))
    }
}
