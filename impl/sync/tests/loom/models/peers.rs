//! What connections and the driver see while other connections change the register and the address book.

use std::sync::Arc;

use loom::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use loom::thread;

use crate::counted::CountedValue;
use crate::explore::{finds, holds};
use crate::saved::SavedValue;
use crate::{KeepsPromises, Promises};

/// Two connections come with different directories under one id, while a third thread reads and then closes the
/// directory. The file is whether it is open.
fn two_first_meetings<P: Promises + 'static>() {
    let register = Arc::new(SavedValue::<u64, bool, P>::new(0, true));
    let disk = Arc::new(AtomicU64::new(0));
    let connections = [1, 2].map(|directory| {
        let (register, disk) = (Arc::clone(&register), Arc::clone(&disk));
        thread::spawn(move || {
            let first = |met: &u64| if *met == 0 { directory } else { *met };
            let saved = register.update(first, |is_open, _, new| {
                is_open.then(|| disk.store(*new, Ordering::Relaxed)).ok_or(())
            });
            saved.is_ok() && *register.get() == directory
        })
    });
    let is_met = *register.get() != 0;
    assert!(!is_met || disk.load(Ordering::Relaxed) != 0, "a peer is accepted, but not saved");
    *register.file() = false;
    let at_close = disk.load(Ordering::Relaxed);
    let accepted = connections.map(|it| it.join().expect("it does not panic"));
    assert_ne!(accepted, [true; 2], "two directories are accepted");
    assert_eq!(disk.load(Ordering::Relaxed), at_close, "a closed directory was written");
}

/// A connection stores a verdict, and then queues a packet. The driver refreshes its copy at each packet.
fn a_verdict_before_a_packet<P: Promises + 'static>() {
    let book = Arc::new(CountedValue::<bool, P>::new(false));
    let inbox = Arc::new(AtomicBool::new(false));
    let (shared, queue) = (Arc::clone(&book), Arc::clone(&inbox));
    let connection = thread::spawn(move || {
        *shared.change() = true;
        queue.store(true, Ordering::Release);
    });
    let (mut seen, mut copy) = (0, false);
    let mut receive = || {
        let has_packet = inbox.load(Ordering::Acquire);
        if book.has_changed(&mut seen) {
            copy = *book.lock();
        }
        assert!(copy || !has_packet, "a packet has overtaken its verdict");
    };
    receive();
    connection.join().expect("it does not panic");
    receive();
}

struct ShowsFirst;

impl Promises for ShowsFirst {
    const SAVES_BEFORE_SHOWING: bool = false;
}

struct ReadsFirst;

impl Promises for ReadsFirst {
    const CHANGES_THE_LATEST_VALUE: bool = false;
}

struct CountsFirst;

impl Promises for CountsFirst {
    const COUNTS_UNDER_THE_LOCK: bool = false;
}

#[test]
fn the_register_accepts_one_directory_and_only_once_it_is_durable() {
    holds("register", Some(3), 50, two_first_meetings::<KeepsPromises>);
    finds("shows first", "not saved", Some(3), two_first_meetings::<ShowsFirst>);
    finds("reads first", "two directories", Some(3), two_first_meetings::<ReadsFirst>);
}

#[test]
fn the_drivers_copy_of_the_address_book_is_as_new_as_each_packet() {
    holds("address book", None, 4, a_verdict_before_a_packet::<KeepsPromises>);
    finds("counts first", "overtaken", None, a_verdict_before_a_packet::<CountsFirst>);
}

#[test]
fn each_change_of_the_address_book_outdates_a_copy_once() {
    holds("two changes", None, 1, || {
        let book = CountedValue::<u64>::new(0);
        let mut seen = 0;

        for address in [1, 2] {
            *book.change() = address;
            assert!(book.has_changed(&mut seen));
            assert!(!book.has_changed(&mut seen));
        }
    });
}

#[test]
fn the_register_shows_its_old_value_during_a_save_and_after_a_failed_one() {
    holds("slow save", None, 1, || {
        let register = SavedValue::<u64, ()>::new(0, ());

        // A read that waited for the disk would be a deadlock here.
        let during_save = register.update(|_| 1, |(), _, _| Ok::<_, ()>(*register.get()));
        assert_eq!(during_save, Ok(0));

        let failed = register.update(|_| 2, |(), _, _| Err::<(), ()>(()));
        assert_eq!(failed, Err(()));
        assert_eq!(*register.get(), 1);
    });
}
