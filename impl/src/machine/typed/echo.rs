//! Finds out whether a type keeps the order of a list, by trying it.
//!
//! The type decodes a value in which each list at one place has its elements three times in a row, and encodes that
//! value again. A `Vec` or a `String` gives the lists back whole. A set drops the repeats, and a heap or a multiset
//! moves them, whatever hasher it has and however it is serialized.

use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::cbor::items::{CLOSE, OPEN_LIST, OPEN_MAP, mix, scalar_digest, with_head};
use super::cbor::writer::{Collection, Place, TokenSink, emit};
use super::cbor::{CborForm, DEEPEST, DecodeProgress};
use super::fingerprint::unordered_digest;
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
    let Some((bytes, sent @ 1..)) = Repeater::write(value, place, TIMES, extent) else {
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
    /// A hash without any order for each part of the open collections.
    parts: Vec<u64>,
    /// The sum of a hash for each repeated list, in which the order of the elements counts.
    lists: u64,
}

struct OpenCollection {
    collection: Collection,
    start: Position,
    /// The end of the last entry that stays in a sample.
    kept: Position,
}

/// The lengths of a [`Repeater`]'s bytes and parts, and its sum of lists.
#[derive(Clone, Copy)]
struct Position {
    bytes: usize,
    parts: usize,
    lists: u64,
}

impl Repeater {
    fn write(
        value: &impl Serialize,
        place: Place,
        times: usize,
        extent: Extent,
    ) -> Option<(Vec<u8>, u64)> {
        let (bytes, open, parts) = Default::default();
        let mut sink = Repeater { place, times, extent, bytes, open, parts, lists: 0 };
        emit(value, &mut sink, DEEPEST).ok()?;
        Some((sink.bytes, sink.lists))
    }

    fn position(&self) -> Position {
        Position { bytes: self.bytes.len(), parts: self.parts.len(), lists: self.lists }
    }

    fn end_part(&mut self, hash: u64) {
        self.parts.push(hash);
        let now = self.position();
        let Some(OpenCollection { collection, start, kept }) = self.open.last_mut() else { return };
        let parts = now.parts - start.parts;
        if collection.is_map && parts % 2 == 1 {
            return;
        }

        let is_needed = self.extent == Extent::All || collection.has_fields;
        let has_first_list = kept.lists == start.lists && now.lists != start.lists;
        if is_needed || has_first_list || parts <= SAMPLED_PARTS {
            *kept = now;
        } else {
            self.bytes.truncate(kept.bytes);
            self.parts.truncate(kept.parts);
            self.lists = kept.lists;
        }
    }
}

impl TokenSink for Repeater {
    fn scalar(&mut self, head: &[u8], body: &[u8]) {
        self.bytes.extend_from_slice(head);
        self.bytes.extend_from_slice(body);
        self.end_part(scalar_digest(head, body));
    }

    fn string(&mut self, place: Place, head: &[u8], body: &[u8]) {
        let is_repeated = place == self.place && body.len() > 1;
        let times = if is_repeated { self.times } else { 1 };
        let length = (times * body.len()) as u64;
        with_head(head[0] >> 5, length, |head| self.bytes.extend_from_slice(head));

        let start = self.bytes.len();
        for _ in 0..times {
            self.bytes.extend_from_slice(body);
        }
        if is_repeated {
            self.lists = self.lists.wrapping_add(scalar_digest(&[], &self.bytes[start..]));
        }
        self.end_part(unordered_digest(body));
    }

    fn open(&mut self, collection: Collection) {
        self.bytes.push(if collection.is_map { OPEN_MAP } else { OPEN_LIST });
        let start = self.position();
        self.open.push(OpenCollection { collection, start, kept: start });
    }

    fn close(&mut self) {
        let Some(OpenCollection { collection, start, .. }) = self.open.pop() else { return };
        let parts = self.parts.split_off(start.parts);
        let elements = start.bytes..self.bytes.len();

        let is_innermost = self.lists == start.lists;
        if collection.place == self.place && parts.len() > 1 && is_innermost {
            for _ in 1..self.times {
                self.bytes.extend_from_within(elements.clone());
            }
            self.lists = self.lists.wrapping_add(chain(&parts.repeat(self.times)));
        }
        self.bytes.push(CLOSE);

        let entries = parts.chunks(if collection.is_map { 2 } else { 1 });
        self.end_part(entries.map(chain).fold(0, u64::wrapping_add));
    }
}

fn chain(hashes: &[u64]) -> u64 {
    hashes.iter().copied().fold(0, mix)
}
