//! What a reader finds while the writer thread changes the places of records.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use loom::thread;
use quorate_spec::Index;

use crate::explore::holds;
use crate::{LogChange, RecordPlace, RecordPlaces};

/// The offsets of the entries 1 to 3, as far as the log has them.
type Offsets = [Option<u32>; 3];

const BEFORE: Offsets = [Some(10), Some(20), Some(30)];

/// A reader looks up each entry during `write`. It must see the old log, and from some entry on the
/// new one.
fn a_reader_beside(write: fn(&RecordPlaces<()>), after: Offsets) {
    let entries = BEFORE.into_iter().flatten().map(|offset| RecordPlace { segment: 1, offset });
    let segments = BTreeMap::from([(1, Arc::new(())), (2, Arc::new(()))]);
    let places = Arc::new(RecordPlaces::new(Index(1), VecDeque::from_iter(entries), segments));

    let shared = Arc::clone(&places);
    let reader = thread::spawn(move || offsets(&shared));
    write(&places);
    let seen = reader.join().expect("the reader does not panic");

    let old_entries = seen.iter().zip(&BEFORE).take_while(|(seen, old)| seen == old).count();
    assert_eq!(seen[old_entries..], after[old_entries..], "a reader sees half a change");
    assert_eq!(offsets(&places), after);
}

fn offsets(places: &RecordPlaces<()>) -> Offsets {
    [1, 2, 3].map(|index| places.find(Index(index)).map(|(place, _)| place.offset))
}

#[test]
fn a_reader_sees_each_change_of_the_log_as_a_whole() {
    fn shorten(places: &RecordPlaces<()>) {
        places.change(&LogChange { base: Index(1), last: Index(2), ..LogChange::default() });
        assert_eq!(places.drop_obsolete(), None, "the first segment is still needed");
    }

    fn replace(log: &RecordPlaces<()>) {
        let places = [40, 50].map(|offset| RecordPlace { segment: 2, offset }).to_vec();
        log.change(&LogChange { base: Index(1), first: Index(2), last: Index(3), places });
        assert!(log.drop_obsolete().is_some(), "the first segment is obsolete");
    }

    holds("shortened log", None, 10, || a_reader_beside(shorten, [None, Some(20), None]));
    holds("replaced entries", None, 10, || a_reader_beside(replace, [None, Some(40), Some(50)]));
}

#[test]
fn a_reader_finds_its_entries_while_their_file_is_replaced() {
    holds("new file", None, 4, || a_reader_beside(|places| places.add(1, Arc::new(())), BEFORE));
}
