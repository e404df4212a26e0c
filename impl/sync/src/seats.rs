//! Allows one connection for each key, such as a node and a purpose: the latest. So nothing from an old connection
//! is processed after something from a newer one, and a node's packets stay in order.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::awaited::AwaitedValue;
use crate::primitives::{Mutex, is_over, lock};
use crate::promises::{KeepsPromises, Promises};

type SeatMap<K, P> = Mutex<BTreeMap<K, Arc<AwaitedValue<Seat, P>>>>;

/// The seats of all connected nodes. A connection must have its seat before it may deliver anything.
#[derive(Debug)]
pub struct Seats<K, P = KeepsPromises>(Arc<SeatMap<K, P>>);

#[derive(Debug, Default)]
struct Seat {
    /// The number of connections that have asked for this seat.
    latest: u64,
    /// The turns of the connections that have not ended. The first one has the seat.
    turns: VecDeque<u64>,
}

/// A connection that has its seat, until a newer one asks for it.
#[derive(Debug)]
pub struct SeatGuard<K: Ord, P: Promises = KeepsPromises> {
    seats: Arc<SeatMap<K, P>>,
    key: K,
    seat: Arc<AwaitedValue<Seat, P>>,
    turn: u64,
}

impl<K, P> Default for Seats<K, P> {
    fn default() -> Self {
        Seats(Arc::new(Mutex::new(BTreeMap::new())))
    }
}

impl<K: Ord + Copy, P: Promises> Seats<K, P> {
    /// Asks the connection that has the seat to end, waits until it has ended, and takes the seat.
    pub async fn take(&self, key: K) -> SeatGuard<K, P> {
        // The guard exists before the wait, so that a cancelled wait gives up its turn too.
        let guard = self.line_up(key);
        guard.seat.wait_for(|seat| (seat.turns.front() == Some(&guard.turn)).then_some(())).await;
        guard
    }

    fn line_up(&self, key: K) -> SeatGuard<K, P> {
        let mut seats = lock(&self.0);
        let seat = Arc::clone(seats.entry(key).or_default());
        if !P::LINES_UP_UNDER_THE_LOCK {
            drop(seats);
        }

        let turn = seat.change(|seat| {
            seat.latest += 1;
            seat.turns.push_back(seat.latest);
            seat.latest
        });
        SeatGuard { seats: Arc::clone(&self.0), key, seat, turn }
    }

    /// Whether a connection has this seat.
    pub fn is_taken(&self, key: K) -> bool {
        lock(&self.0).contains_key(&key)
    }

    /// Waits until the present connection ends or is replaced. `None` if there is no connection.
    pub fn disconnection(&self, key: K) -> Option<impl Future<Output = ()> + use<K, P>> {
        let seat = Arc::clone(lock(&self.0).get(&key)?);
        let turn = seat.quietly(|seat| seat.latest);
        let has_ended = move |seat: &mut Seat| seat.latest != turn || seat.turns.is_empty();
        Some(async move { seat.wait_for(|seat| has_ended(seat).then_some(())).await })
    }
}

impl<K: Ord, P: Promises> SeatGuard<K, P> {
    /// Waits until a newer connection asks for the seat.
    pub async fn lost(&self) {
        self.seat.wait_for(|seat| (seat.latest != self.turn).then_some(())).await;
    }
}

impl<K: Ord, P: Promises> Drop for SeatGuard<K, P> {
    fn drop(&mut self) {
        if is_over() {
            return;
        }

        let mut seats = lock(&self.seats);
        let is_unused = self.seat.change(|seat| {
            seat.turns.retain(|turn| *turn != self.turn);
            seat.turns.is_empty()
        });

        // Otherwise the map would keep every node that ever connected.
        if is_unused {
            seats.remove(&self.key);
        }
    }
}
