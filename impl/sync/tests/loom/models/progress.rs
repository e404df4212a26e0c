//! The driver notes that it waits for the state machine, which finishes its last entry meanwhile.

use std::sync::Arc;

use loom::sync::atomic::AtomicU64;
use loom::thread;
use quorate_spec::{Index, ReadView, Term};

use crate::explore::{finds, holds};
use crate::progress::MachineProgress;
use crate::{KeepsPromises, Promises, Published};

fn a_last_entry<P: Promises + 'static>() {
    let view = ReadView { term: Term(1), leader: None, commit_index: Index(1), lease_until: None };
    let published = Published::<AtomicU64>::new(view, Index::ZERO);
    let node = Arc::new((published, MachineProgress::<P>::default()));
    let shared = Arc::clone(&node);
    let driver = thread::spawn(move || {
        let (published, progress) = &*shared;
        progress.awaited(|| published.last_applied() < view.commit_index)
    });

    let (published, progress) = &*node;
    published.applied(view.commit_index);
    progress.advance();

    let awaited = driver.join().expect("it does not panic");
    assert_ne!(awaited, Some(progress.get()), "an idle machine looks stuck");
}

/// A long call ends and a short one begins, while the health check looks.
fn a_long_call<P: Promises + 'static>() {
    let progress = Arc::new(MachineProgress::<P>::default());
    progress.begin_call(100);
    let shared = Arc::clone(&progress);
    let check = thread::spawn(move || shared.stalled_call(0));

    progress.advance();
    progress.begin_call(1);

    let entries = check.join().expect("it does not panic");
    assert!(matches!(entries, None | Some(100)), "a long call gets the patience of a short one");
}

struct ReadsTheCallLast;

impl Promises for ReadsTheCallLast {
    const READS_THE_CALL_FIRST: bool = false;
}

struct ReadsProgressLast;

impl Promises for ReadsProgressLast {
    const READS_PROGRESS_FIRST: bool = false;
}

#[test]
fn a_machine_that_has_just_finished_never_looks_stuck() {
    holds("progress", None, 3, a_last_entry::<KeepsPromises>);
    finds("progress last", "looks stuck", None, a_last_entry::<ReadsProgressLast>);
}

#[test]
fn a_long_call_keeps_its_patience_until_it_has_ended() {
    holds("long call", None, 3, a_long_call::<KeepsPromises>);
    finds("call last", "patience of a short", None, a_long_call::<ReadsTheCallLast>);
}
