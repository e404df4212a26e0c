//! Where each durable entry is on the disk. The writer thread changes it, and readers look entries
//! up.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use quorate_spec::Index;

use crate::primitives::{Mutex, lock};

/// The place of a record: an offset in a segment.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct RecordPlace {
    /// The number of the segment.
    pub segment: u32,
    /// The offset in bytes.
    pub offset: u32,
}

/// How a group of writes changes the log.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LogChange {
    /// The log begins after this entry.
    pub base: Index,
    /// The last entry of the log.
    pub last: Index,
    /// The first entry that the group contains. It replaces all entries from there on.
    pub first: Index,
    /// The places of the group's entries, in order.
    pub places: Vec<RecordPlace>,
}

/// The places of all durable entries, and the open segments.
#[derive(Debug)]
pub struct RecordPlaces<F> {
    state: Mutex<SegmentLayout<F>>,
}

#[derive(Debug)]
struct SegmentLayout<F> {
    /// The index of the first entry in `entries`.
    first: Index,
    entries: VecDeque<RecordPlace>,
    segments: BTreeMap<u32, Arc<F>>,
}

impl<F> RecordPlaces<F> {
    /// The places of a log that begins with entry `first`, and its segments.
    #[must_use]
    pub fn new(
        first: Index,
        entries: VecDeque<RecordPlace>,
        segments: BTreeMap<u32, Arc<F>>,
    ) -> Self {
        RecordPlaces { state: Mutex::new(SegmentLayout { first, entries, segments }) }
    }

    /// The file of this segment.
    #[must_use]
    pub fn file(&self, segment: u32) -> Option<Arc<F>> {
        lock(&self.state).segments.get(&segment).cloned()
    }

    /// Adds a new segment, or replaces the file of one.
    pub fn add(&self, segment: u32, file: Arc<F>) {
        lock(&self.state).segments.insert(segment, file);
    }

    /// Shows a durable group to readers.
    pub fn change(&self, change: &LogChange) {
        let mut state = lock(&self.state);
        state.begin_after(change.base);
        if !change.places.is_empty() {
            let first = change.first.max(state.first);
            state.end_with(first.previous());
            let covered = (first.0 - change.first.0) as usize;
            state.entries.extend(change.places.iter().skip(covered));
        }
        state.end_with(change.last);
    }

    /// The place of this entry, and its segment.
    #[must_use]
    pub fn find(&self, index: Index) -> Option<(RecordPlace, Arc<F>)> {
        let state = lock(&self.state);
        let position = usize::try_from(index.0.checked_sub(state.first.0)?).ok()?;
        let place = *state.entries.get(position)?;
        Some((place, Arc::clone(state.segments.get(&place.segment)?)))
    }

    /// Removes the first segment if no entry of the log is in it. The last segment stays. Returns its
    /// number, and its file unless a reader still uses it.
    #[must_use]
    pub fn drop_obsolete(&self) -> Option<(u32, Option<F>)> {
        let mut state = lock(&self.state);
        let (last, first) = (*state.segments.keys().next_back()?, *state.segments.keys().next()?);
        let needed = state.entries.front().map_or(last, |place| place.segment);
        (first < needed).then(|| (first, state.segments.remove(&first).and_then(Arc::into_inner)))
    }
}

impl<F> SegmentLayout<F> {
    fn begin_after(&mut self, base: Index) {
        let covered = base.next().0.saturating_sub(self.first.0);
        let covered = usize::try_from(covered).unwrap_or(usize::MAX).min(self.entries.len());
        self.entries.drain(..covered);
        self.first = self.first.max(base.next());
    }

    fn end_with(&mut self, last: Index) {
        let left = last.next().0.saturating_sub(self.first.0);
        self.entries.truncate(usize::try_from(left).unwrap_or(usize::MAX));
    }
}
