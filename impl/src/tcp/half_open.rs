//! Limits the connections that have not finished their handshake. If all places are taken, one
//! connection loses its own.
//!
//! Before the handshake, only the address of a connection is known. The connection that loses its
//! place is the oldest one of the address with the most places. Connections from a peer's address
//! go last. A peer needs only a few round trips for its handshake, so silent connections cannot
//! keep it out.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::sync::oneshot;

use crate::runtime::lock::{PlainLock, PlainNumber, lock};

/// The places of all half-open connections.
pub(crate) struct HalfOpen {
    most: usize,
    /// The next connection's number. No number is used twice, because an evicted connection frees
    /// its number late. The lowest number is the oldest connection.
    next: PlainNumber,
    taken: PlainLock<BTreeMap<u64, SlotHolder>>,
}

/// What is known about the connection that has a place.
struct SlotHolder {
    from: IpAddr,
    is_peer: bool,
    /// Dropping it tells the connection that it has lost its place.
    _keeps: oneshot::Sender<()>,
}

/// The place of one connection. Dropping it frees the place.
pub(crate) struct HandshakeSlot {
    all: Arc<HalfOpen>,
    number: u64,
    lost: oneshot::Receiver<()>,
}

impl HalfOpen {
    pub(crate) fn new(most: usize) -> HalfOpen {
        HalfOpen { most: most.max(1), next: PlainNumber::new(0), taken: PlainLock::default() }
    }

    /// Gives a place to a new connection. If there are too many, another connection loses its
    /// place.
    pub(crate) fn enter(self: &Arc<HalfOpen>, from: IpAddr, is_peer: bool) -> HandshakeSlot {
        let (keeps, lost) = oneshot::channel();

        let mut taken = lock(&self.taken);
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        taken.insert(number, SlotHolder { from: network(from), is_peer, _keeps: keeps });
        if taken.len() > self.most {
            evict(&mut taken);
        }
        drop(taken);

        HandshakeSlot { all: Arc::clone(self), number, lost }
    }
}

fn evict(taken: &mut BTreeMap<u64, SlotHolder>) {
    let mut places: BTreeMap<IpAddr, usize> = BTreeMap::new();
    for holder in taken.values() {
        *places.entry(holder.from).or_default() += 1;
    }

    // Among equal connections, this finds the first one, which is the oldest.
    let evicted = taken.iter().min_by_key(|(_, it)| (it.is_peer, Reverse(places.get(&it.from))));
    if let Some((&number, _)) = evicted {
        taken.remove(&number);
    }
}

/// Addresses that count as one. An IPv6 host usually has 2^64 addresses.
fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address @ IpAddr::V4(_) => address,
    }
}

impl HandshakeSlot {
    /// Waits until another connection has taken the place.
    pub(crate) async fn lost(&mut self) {
        let _ = (&mut self.lost).await;
    }
}

impl Drop for HandshakeSlot {
    fn drop(&mut self) {
        lock(&self.all.taken).remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOUD: [u8; 4] = [10, 0, 0, 9];

    fn enter(all: &Arc<HalfOpen>, from: impl Into<IpAddr>, is_peer: bool) -> HandshakeSlot {
        all.enter(from.into(), is_peer)
    }

    fn has_place(place: &mut HandshakeSlot) -> bool {
        place.lost.try_recv() == Err(oneshot::error::TryRecvError::Empty)
    }

    #[test]
    fn the_address_with_the_most_connections_loses_its_oldest() {
        let all = Arc::new(HalfOpen::new(4));
        let mut quiet = enter(&all, [10, 0, 0, 1], false);
        let mut loud: Vec<HandshakeSlot> = (0..10).map(|_| enter(&all, LOUD, false)).collect();
        assert!(has_place(&mut quiet));
        let kept: Vec<bool> = loud.iter_mut().map(has_place).collect();
        assert_eq!(kept.iter().rposition(|kept| !kept), Some(6), "the last three stay");
    }

    #[test]
    fn a_flood_from_strangers_does_not_displace_a_peer() {
        let all = Arc::new(HalfOpen::new(4));
        let mut peer = enter(&all, [10, 0, 0, 1], true);
        let strangers: Vec<HandshakeSlot> =
            (2..200).map(|host| enter(&all, [10, 0, 0, host], false)).collect();
        assert!(has_place(&mut peer));
        drop((peer, strangers));
        assert!(lock(&all.taken).is_empty(), "each place is free again");
    }

    #[test]
    fn a_connection_that_lost_its_place_frees_no_other_one() {
        let all = Arc::new(HalfOpen::new(1));
        let _earlier_peer = enter(&all, [10, 0, 0, 1], true);
        let stranger = enter(&all, LOUD, false);
        let mut peer = enter(&all, [10, 0, 0, 1], true);
        drop(stranger);
        assert!(has_place(&mut peer));
    }

    #[test]
    fn the_addresses_of_one_ipv6_host_count_as_one() {
        let all = Arc::new(HalfOpen::new(3));
        let mut quiet = enter(&all, Ipv6Addr::new(1, 1, 1, 1, 0, 0, 0, 1), false);
        let host = |last| Ipv6Addr::new(2, 2, 2, 2, 0, 0, 0, last);
        let _loud: Vec<HandshakeSlot> =
            (0..20).map(|last| enter(&all, host(last), false)).collect();
        assert!(has_place(&mut quiet));
    }
}
