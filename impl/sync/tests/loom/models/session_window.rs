//! Clients share a session, while the state machine's thread brings their long answers.

use std::sync::Arc;

use loom::sync::Mutex;
use loom::thread;

use crate::explore::{finds, holds};
use crate::mistakes::{NeverCalls, WaitsBlindly};
use crate::primitives::lock;
use crate::session_window::{SessionWindow, WindowPlace};
use crate::task::run;
use crate::{KeepsPromises, Promises};

/// What the cluster remembers of the session.
#[derive(Default)]
struct Cluster {
    forgotten_before: u64,
    applied: Vec<u64>,
}

/// A typed write tries to take a number without a wait. Any other write may wait at a gate.
fn write<P: Promises>(
    session: &SessionWindow<(), P>,
    cluster: &Mutex<Cluster>,
    window: u64,
    is_typed: bool,
) {
    let direct = if is_typed { session.try_take() } else { None };
    let WindowPlace { serial, open_from } = direct.unwrap_or_else(|| {
        let serial = session.take();
        if let Some(gate) = session.gate(serial) {
            run(gate.opened());
        }
        session.place(serial).expect("a command has room behind its gate")
    });

    let mut cluster = lock(cluster);
    cluster.forgotten_before = cluster.forgotten_before.max(open_from);
    assert!(serial >= cluster.forgotten_before, "the cluster has forgotten an open command");
    assert!(serial < open_from + window, "the cluster has no room for a command");
    assert!(!cluster.applied.contains(&serial), "two commands have one number");
    cluster.applied.push(serial);
    drop(cluster);

    session.release(serial);
}

fn three_clients<P: Promises + 'static>(window: u64) {
    let session = Arc::new(SessionWindow::<(), P>::new(window));
    let cluster = Arc::new(Mutex::new(Cluster::default()));
    let clients = [false, true].map(|is_typed| {
        let (session, cluster) = (Arc::clone(&session), Arc::clone(&cluster));
        thread::spawn(move || write(&session, &cluster, window, is_typed))
    });

    write(&session, &cluster, window, false);
    clients.into_iter().for_each(|it| it.join().expect("it does not panic"));
    assert_eq!(session.try_take(), Some(WindowPlace { serial: 4, open_from: 4 }));
}

/// One client waits for its answer, and another gives up.
fn answers_for_two_clients<P: Promises + 'static>() {
    let session = Arc::new(SessionWindow::<u64, P>::new(2));
    let [patient, impatient] = [session.take(), session.take()];
    let shared = Arc::clone(&session);
    let machine = thread::spawn(move || {
        for serial in [patient, impatient] {
            shared.keep_answer(serial, || 10 * serial);
        }
    });

    session.release(impatient);
    machine.join().expect("it does not panic");
    assert_eq!(session.answer(patient), Some(10 * patient));
    assert_eq!(session.answer(impatient), None, "an answer has outlived its command");
}

struct OpensLater;

impl Promises for OpensLater {
    const OPENS_A_NUMBER_AT_ONCE: bool = false;
}

struct KeepsLater;

impl Promises for KeepsLater {
    const KEEPS_ONLY_OPEN_ANSWERS: bool = false;
}

#[test]
fn each_command_of_a_session_gets_room_and_the_cluster_forgets_no_open_one() {
    holds("window of one", Some(2), 100, || three_clients::<KeepsPromises>(1));
    holds("window of two", Some(2), 100, || three_clients::<KeepsPromises>(2));
    finds("opens later", "forgotten an open", Some(2), || three_clients::<OpensLater>(3));
    finds("never wakes", "deadlock", Some(2), || three_clients::<NeverCalls>(1));
    finds("waits blindly", "deadlock", Some(2), || three_clients::<WaitsBlindly>(1));
}

#[test]
fn a_session_keeps_a_long_answer_exactly_while_its_command_is_open() {
    holds("long answers", None, 3, answers_for_two_clients::<KeepsPromises>);
    finds("keeps later", "outlived", None, answers_for_two_clients::<KeepsLater>);
}
