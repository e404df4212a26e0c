//! Finds out whether a type keeps the order of a list, by trying it.
//!
//! The type decodes a value in which each list at one place has its elements three times in a row, and encodes that
//! value again. A `Vec` or a `String` gives the lists back whole. A set drops the repeats, and a heap or a multiset
//! moves them, whatever hasher it has and however it is serialized.

use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::cbor::items::{CLOSE, CborItem, OPEN_LIST, OPEN_MAP, mix, scalar_digest, with_head};
use super::cbor::writer::{Collection, Place, TokenSink, emit};
use super::cbor::{CborForm, DEEPEST, DecodeProgress};
use super::stack::can_decode_here;
use crate::runtime::host::off_runtime;

/// Twice would not do for a set inside a text: `a,b` and `a,b` give `a,ba,b`, in which no element is repeated.
const TIMES: usize = 3;
/// A sample has so many keys, values or elements of each collection, and one more that leads to the place.
const SAMPLED_PARTS: usize = 64;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Echo {
    Whole,
    Changed,
    /// The type does not decode the longer lists.
    Refused,
}

/// How much of the value the type gets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Extent {
    Sample,
    All,
}

/// What becomes of the lists, tuples or strings that the value has at this place.
pub(super) fn echo<T: Serialize + DeserializeOwned>(
    value: &T,
    place: Place,
    extent: Extent,
) -> Echo {
    let Some((bytes, sent)) = Repeater::write(value, place, TIMES, extent) else {
        return Echo::Refused;
    };

    let send = || {
        let decoded = CborForm::Readable.read::<T>(&bytes, &DecodeProgress::pausing()).ok()?;
        Repeater::write(&decoded.value, place, 1, Extent::All).map(|(_, returned)| returned)
    };
    let send = || catch_unwind(AssertUnwindSafe(send)).ok().flatten();
    match if can_decode_here(&bytes) { send() } else { off_runtime(send) } {
        Some(returned) if returned == sent => Echo::Whole,
        Some(_) => Echo::Changed,
        None => Echo::Refused,
    }
}

/// Writes the readable form, and repeats the parts of each list at the place that has two or more. Of nested lists
/// at one place, it takes only the innermost, because the size would otherwise grow with each level.
struct Repeater {
    place: Place,
    times: usize,
    extent: Extent,
    bytes: Vec<u8>,
    open: Vec<OpenCollection>,
    /// The sum of a hash for each repeated list, in which the order counts.
    lists: u64,
}

struct OpenCollection {
    collection: Collection,
    start: usize,
    parts: usize,
    /// [`Repeater::lists`] at the start of this collection.
    lists_before: u64,
    /// The number of bytes and the sum of the lists after the last entry that stays in a sample.
    kept: (usize, u64),
}

impl Repeater {
    fn write(
        value: &impl Serialize,
        place: Place,
        times: usize,
        extent: Extent,
    ) -> Option<(Vec<u8>, u64)> {
        let mut sink = Repeater { place, times, extent, bytes: vec![], open: vec![], lists: 0 };
        emit(value, &mut sink, DEEPEST).ok()?;
        Some((sink.bytes, sink.lists))
    }

    fn end_part(&mut self) {
        let Some(outer) = self.open.last_mut() else { return };
        outer.parts += 1;
        if outer.collection.is_map && outer.parts % 2 == 1 {
            return;
        }

        let is_needed = self.extent == Extent::All || outer.collection.has_fields;
        let has_first_list = outer.kept.1 == outer.lists_before && self.lists != outer.lists_before;
        if is_needed || has_first_list || outer.parts <= SAMPLED_PARTS {
            outer.kept = (self.bytes.len(), self.lists);
        } else {
            self.bytes.truncate(outer.kept.0);
            self.lists = outer.kept.1;
        }
    }

    /// Repeats and closes the list that begins at `start`.
    fn repeat_list(&mut self, start: usize) {
        let elements = start + 1..self.bytes.len();
        for _ in 1..self.times {
            self.bytes.extend_from_within(elements.clone());
        }
        self.bytes.push(CLOSE);

        let progress = DecodeProgress::default();
        let list = CborItem::first(&self.bytes[start..], &progress);
        let elements = list.into_iter().flat_map(|list| list.elements(&progress));
        self.lists = self.lists.wrapping_add(elements.fold(0, |hash, it| mix(hash, it.digest)));
    }
}

impl TokenSink for Repeater {
    fn scalar(&mut self, head: &[u8], body: &[u8]) {
        self.bytes.extend_from_slice(head);
        self.bytes.extend_from_slice(body);
        self.end_part();
    }

    fn string(&mut self, place: Place, head: &[u8], body: &[u8]) {
        if place != self.place || body.len() < 2 {
            return self.scalar(head, body);
        }

        let body = body.repeat(self.times);
        self.lists = self.lists.wrapping_add(scalar_digest(&[], &body));
        with_head(head[0] >> 5, body.len() as u64, |head| self.scalar(head, &body));
    }

    fn open(&mut self, collection: Collection) {
        let start = self.bytes.len();
        self.bytes.push(if collection.is_map { OPEN_MAP } else { OPEN_LIST });

        let kept = (self.bytes.len(), self.lists);
        self.open.push(OpenCollection {
            collection,
            start,
            parts: 0,
            lists_before: self.lists,
            kept,
        });
    }

    fn close(&mut self) {
        let Some(list) = self.open.pop() else { return };
        let is_innermost = self.lists == list.lists_before;
        if list.collection.place == self.place && list.parts > 1 && is_innermost {
            self.repeat_list(list.start);
        } else {
            self.bytes.push(CLOSE);
        }
        self.end_part();
    }
}
