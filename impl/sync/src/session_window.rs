//! The numbers of a session's open commands, which the client may still send.
//!
//! Each command names the oldest open number, and the cluster forgets the answers before it. The cluster also
//! accepts only a window of numbers from there. A later command waits until older ones have ended.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::awaited::AwaitedValue;
use crate::primitives::{Mutex, MutexGuard, lock};
use crate::promises::{KeepsPromises, Promises};

/// Any number of clients take and release numbers, while the state machine's thread brings answers `A`.
#[derive(Debug)]
pub struct SessionWindow<A, P = KeepsPromises>(Mutex<Serials<A, P>>);

#[derive(Debug)]
struct Serials<A, P> {
    next: u64,
    /// Sorted by number. Each command that lacks room has a gate of its own, so a release wakes no other command.
    open: VecDeque<(u64, Option<WindowGate<P>>)>,
    /// How many numbers the nodes accept, from the oldest open one.
    window: u64,
    /// The answers of open commands that are too long for the cluster's table. So there are at most `window`.
    long_answers: BTreeMap<u64, A>,
}

/// Opens when its command has room.
#[derive(Debug)]
pub struct WindowGate<P = KeepsPromises>(Arc<AwaitedValue<bool, P>>);

impl<P: Promises> WindowGate<P> {
    /// Waits until the command has room.
    pub async fn opened(&self) {
        self.0.wait_for(|is_open| is_open.then_some(())).await;
    }
}

/// The numbers that a command carries.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WindowPlace {
    /// The command's own number.
    pub serial: u64,
    /// No earlier number is ever sent again.
    pub open_from: u64,
}

impl<A, P: Promises> SessionWindow<A, P> {
    /// The nodes accept `window` numbers at a time.
    #[must_use]
    pub fn new(window: u64) -> Self {
        let serials =
            Serials { next: 1, open: VecDeque::new(), window, long_answers: BTreeMap::new() };
        SessionWindow(Mutex::new(serials))
    }

    /// Takes the next number, even if its command must wait at a [gate](Self::gate).
    pub fn take(&self) -> u64 {
        let serials = lock(&self.0);
        let gate =
            if serials.has_room(serials.next) { None } else { Some(WindowGate(Arc::default())) };
        self.open_next(serials, gate).serial
    }

    /// Takes the next number, if the cluster has room for its command now.
    pub fn try_take(&self) -> Option<WindowPlace> {
        let serials = lock(&self.0);
        if serials.has_room(serials.next) { Some(self.open_next(serials, None)) } else { None }
    }

    fn open_next<'a>(
        &'a self,
        mut serials: MutexGuard<'a, Serials<A, P>>,
        gate: Option<WindowGate<P>>,
    ) -> WindowPlace {
        let serial = serials.next;
        serials.next += 1;
        if !P::OPENS_A_NUMBER_AT_ONCE {
            drop(serials);
            serials = lock(&self.0);
        }

        serials.open.push_back((serial, gate));
        WindowPlace { serial, open_from: serials.oldest() }
    }

    /// `None` if the command with this number has room.
    pub fn gate(&self, serial: u64) -> Option<WindowGate<P>> {
        let serials = lock(&self.0);
        let gate = serials.open[serials.position(serial)?].1.as_ref()?;
        Some(WindowGate(Arc::clone(&gate.0)))
    }

    /// The numbers under which an open command is sent now. `None` if the nodes would refuse it.
    pub fn place(&self, serial: u64) -> Option<WindowPlace> {
        let serials = lock(&self.0);
        serials.has_room(serial).then(|| WindowPlace { serial, open_from: serials.oldest() })
    }

    /// How many numbers must end before a new command has room.
    pub fn backlog(&self) -> u64 {
        let serials = lock(&self.0);
        (serials.next + 1).saturating_sub(serials.end_of_room())
    }

    /// Ends a number, and wakes the commands that have room now.
    pub fn release(&self, serial: u64) {
        let mut serials = lock(&self.0);
        let end_before = serials.end_of_room();
        let Some(position) = serials.position(serial) else { return };
        serials.open.remove(position);
        serials.long_answers.remove(&serial);

        let some_lacked_room = serials.next > end_before;
        if some_lacked_room {
            let end = serials.end_of_room();
            let first = serials.open.partition_point(|(serial, _)| *serial < end_before);
            let admitted = serials.open.range_mut(first..).take_while(|(serial, _)| *serial < end);
            for gate in admitted.filter_map(|(_, gate)| gate.take()) {
                gate.0.change(|is_open| *is_open = true);
            }
        }
    }

    /// Keeps an answer for as long as the command with this number is open.
    pub fn keep_answer(&self, serial: u64, answer: impl FnOnce() -> A) {
        let mut serials = lock(&self.0);
        if serials.position(serial).is_none() {
            return;
        }
        if !P::KEEPS_ONLY_OPEN_ANSWERS {
            drop(serials);
            serials = lock(&self.0);
        }
        serials.long_answers.insert(serial, answer());
    }

    /// The answer that was kept for this number.
    pub fn answer(&self, serial: u64) -> Option<A>
    where
        A: Clone,
    {
        lock(&self.0).long_answers.get(&serial).cloned()
    }
}

impl<A, P> Serials<A, P> {
    fn oldest(&self) -> u64 {
        self.open.front().map_or(self.next, |(serial, _)| *serial)
    }

    /// The first number that the nodes would refuse. It never falls.
    fn end_of_room(&self) -> u64 {
        self.oldest().saturating_add(self.window)
    }

    fn has_room(&self, serial: u64) -> bool {
        serial < self.end_of_room()
    }

    /// Commands usually end in their order.
    fn position(&self, serial: u64) -> Option<usize> {
        match self.open.front() {
            Some((oldest, _)) if *oldest == serial => Some(0),
            _ => self.open.binary_search_by_key(&serial, |(serial, _)| *serial).ok(),
        }
    }
}
