//! Clients begin and end writes while the node shuts down.

use std::sync::Arc;

use loom::sync::Mutex;
use loom::thread;

use crate::explore::{finds, holds};
use crate::in_flight::WritesInFlight;
use crate::mistakes::NeverCalls;
use crate::primitives::lock;
use crate::task::run;
use crate::{KeepsPromises, Promises};

fn two_writes_and_a_shutdown<P: Promises + 'static>() {
    let writes = Arc::new(WritesInFlight::<P>::default());
    let has_stopped = Arc::new(Mutex::new(false));
    let clients = [(); 2].map(|()| {
        let (writes, has_stopped) = (Arc::clone(&writes), Arc::clone(&has_stopped));
        thread::spawn(move || {
            if let Some(_write) = writes.begin() {
                assert!(!*lock(&has_stopped), "the node has stopped under a write");
            }
        })
    });

    if writes.close() {
        run(writes.drained());
    }
    *lock(&has_stopped) = true;
    clients.into_iter().for_each(|it| it.join().expect("it does not panic"));
}

struct ChecksFirst;

impl Promises for ChecksFirst {
    const COUNTS_AND_CHECKS_AT_ONCE: bool = false;
}

#[test]
fn a_shutdown_waits_for_each_write_that_has_begun_and_then_ends() {
    holds("writes in flight", Some(3), 100, two_writes_and_a_shutdown::<KeepsPromises>);
    finds("checks first", "under a write", Some(3), two_writes_and_a_shutdown::<ChecksFirst>);
    finds("never wakes", "deadlock", Some(3), two_writes_and_a_shutdown::<NeverCalls>);
}
