//! A peer connects again while its old connection ends, or still runs.

use std::sync::Arc;
use std::task::{Context, Waker};

use loom::sync::Mutex;
use loom::thread;

use crate::explore::{finds, holds};
use crate::mistakes::NeverCalls;
use crate::primitives::lock;
use crate::seats::Seats;
use crate::task::run;
use crate::{KeepsPromises, Promises};

const PEER: u8 = 1;

/// The old connection ends by itself, while two new ones come and go.
fn three_connections<P: Promises + 'static>() {
    let seats = Arc::new(Seats::<u8, P>::default());
    let delivers = Arc::new(Mutex::new(false));
    let old = run(seats.take(PEER));
    let connections = [(); 2].map(|()| {
        let (seats, delivers) = (Arc::clone(&seats), Arc::clone(&delivers));
        thread::spawn(move || {
            let _seat = run(seats.take(PEER));
            assert!(!std::mem::replace(&mut *lock(&delivers), true), "two connections deliver");
            *lock(&delivers) = false;
        })
    });

    drop(old);
    connections.into_iter().for_each(|it| it.join().expect("it does not panic"));
    assert!(!seats.is_taken(PEER), "an unused seat is kept");
}

/// The old connection ends only when it is asked to. A forwarded command watches it, and then the new one.
fn a_takeover<P: Promises + 'static>() {
    let seats = Arc::new(Seats::<u8, P>::default());
    let old = run(seats.take(PEER));
    let old_end = seats.disconnection(PEER).expect("the peer is connected");
    let shared = Arc::clone(&seats);
    let new = thread::spawn(move || drop(run(shared.take(PEER))));

    run(old.lost());
    run(old_end);
    let new_end = seats.disconnection(PEER).expect("the peer is connected");
    drop(old);
    run(new_end);
    new.join().expect("it does not panic");
}

struct LinesUpLater;

impl Promises for LinesUpLater {
    const LINES_UP_UNDER_THE_LOCK: bool = false;
}

#[test]
fn one_connection_of_a_peer_delivers_at_a_time() {
    holds("three connections", Some(3), 100, three_connections::<KeepsPromises>);
    finds("lines up later", "two connections", Some(3), three_connections::<LinesUpLater>);
}

#[test]
fn a_new_connection_ends_the_old_one() {
    holds("takeover", Some(3), 5, a_takeover::<KeepsPromises>);
    finds("never wakes", "deadlock", Some(3), a_takeover::<NeverCalls>);
}

#[test]
fn a_cancelled_connection_gives_up_its_turn_and_other_peers_do_not_wait() {
    holds("cancelled", None, 1, || {
        let seats = Seats::<u8>::default();
        let old = run(seats.take(PEER));
        let _other = run(seats.take(PEER + 1));

        let mut cancelled = Box::pin(seats.take(PEER));
        assert!(cancelled.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        drop((cancelled, old));
        assert!(!seats.is_taken(PEER) && seats.is_taken(PEER + 1));
    });
}
