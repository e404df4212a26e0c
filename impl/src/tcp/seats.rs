//! Allows one connection for each node and purpose: the latest. So nothing from an old connection
//! is processed after something from a newer one, and a node's packets stay in order.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use quorate_spec::NodeId;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard, watch};

use super::greeting::Purpose;
use crate::runtime::lock::lock;

type SeatKey = (NodeId, Purpose);

/// The seats of all connected nodes. A connection must have its seat before it may deliver
/// anything.
#[derive(Default)]
pub(crate) struct Seats(Arc<Mutex<BTreeMap<SeatKey, Arc<Seat>>>>);

#[derive(Default)]
struct Seat {
    /// The number of connections that have asked for this seat.
    latest: watch::Sender<u64>,
    taken: Arc<AsyncMutex<()>>,
}

/// A connection that has its seat, until a newer one asks for it.
pub(crate) struct SeatGuard {
    seats: Arc<Mutex<BTreeMap<SeatKey, Arc<Seat>>>>,
    key: SeatKey,
    seat: Option<Arc<Seat>>,
    turn: u64,
    taken: Option<OwnedMutexGuard<()>>,
}

impl Seats {
    /// Asks the connection that has the seat to end, waits until it has ended, and takes the seat.
    pub(crate) async fn take(&self, id: NodeId, purpose: Purpose) -> SeatGuard {
        let key = (id, purpose);
        let seat = Arc::clone(lock(&self.0).entry(key).or_default());

        let mut turn = 0;
        seat.latest.send_modify(|latest| {
            *latest += 1;
            turn = *latest;
        });

        // The guard exists before the wait, so that a cancelled wait removes an unused seat too.
        let taken = Arc::clone(&seat.taken);
        let mut seated =
            SeatGuard { seats: Arc::clone(&self.0), key, seat: Some(seat), turn, taken: None };
        seated.taken = Some(taken.lock_owned().await);
        seated
    }

    /// Watches the node's current connection. The returned channel changes or closes when this
    /// connection ends. `None` if there is no connection.
    pub(crate) fn connection(&self, id: NodeId, purpose: Purpose) -> Option<watch::Receiver<u64>> {
        lock(&self.0).get(&(id, purpose)).map(|seat| seat.latest.subscribe())
    }
}

impl SeatGuard {
    /// Waits until a newer connection asks for the seat.
    pub(crate) async fn lost(&self) {
        if let Some(seat) = &self.seat {
            // Cannot fail, because `seat` contains the sender.
            let _ = seat.latest.subscribe().wait_for(|latest| *latest != self.turn).await;
        }
    }
}

impl Drop for SeatGuard {
    fn drop(&mut self) {
        let mut seats = lock(&self.seats);
        self.taken = None;
        self.seat = None;

        // Removes a seat that no connection has or waits for. Otherwise the map would keep every id
        // that ever connected.
        if seats.get(&self.key).is_some_and(|seat| Arc::strong_count(seat) == 1) {
            seats.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_new_connection_replaces_the_old_one_of_the_same_node() {
        let seats = Seats::default();
        let first = seats.take(NodeId(1), Purpose::Messages).await;
        let other = seats.take(NodeId(2), Purpose::Messages).await;
        let mut second = Box::pin(seats.take(NodeId(1), Purpose::Messages));
        tokio::select! {
            biased;
            _ = &mut second => panic!("the first one has not gone"),
            () = first.lost() => {}
        }
        drop(first);
        let second = second.await;
        assert_eq!(second.turn, 2);
        drop((second, other));
        assert!(seats.0.lock().expect("no panic before").is_empty(), "nothing is kept");
    }
}
