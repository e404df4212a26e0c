//! The value of a string. A long one is cut into pages, so that `APPEND` and `SETRANGE` copy only the pages
//! that they change.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use rpds::RedBlackTreeMapSync;

/// A longer string has pages. So has an edited string that is longer than one page.
/// These two numbers decide the work of an edit, so they must be the same in all versions.
pub(super) const LONGEST_WHOLE: usize = 64 << 10;
pub(super) const PAGE_BYTES: usize = 8 << 10;

static ZEROS: [u8; PAGE_BYTES] = [0; PAGE_BYTES];

/// A long string. A clone costs nothing and does not change any more.
#[derive(Clone, Default)]
pub(super) struct PagedString {
    /// The pages by their numbers. What a page lacks is zero, and so is a missing page.
    pages: RedBlackTreeMapSync<usize, Arc<[u8]>>,
    len: usize,
}

/// A string, or a part of one, in either form.
#[derive(Clone, Copy)]
pub(super) enum StringValue<'a> {
    Whole(&'a [u8]),
    Paged { string: &'a PagedString, start: usize, end: usize },
}

impl PagedString {
    pub(super) fn value(&self) -> StringValue<'_> {
        StringValue::Paged { string: self, start: 0, end: self.len }
    }

    /// Overwrites the bytes from this offset on. Zeros fill a gap before them.
    pub(super) fn write(&mut self, offset: usize, bytes: &[u8]) {
        let mut rest = bytes;
        for (number, within) in pages_of(offset..offset + bytes.len()) {
            let written;
            (written, rest) = rest.split_at(within.len());

            let old = self.page(number);
            let page = if within.start == 0 && within.end >= old.len() {
                written.into()
            } else {
                overwritten(old, within.start, written).into()
            };
            self.pages.insert_mut(number, page);
        }
        self.len = self.len.max(offset + bytes.len());
    }

    fn page(&self, number: usize) -> &[u8] {
        self.pages.get(&number).map_or(&[], |page| page)
    }

    /// These bytes, as slices in their order.
    fn slices(&self, range: Range<usize>) -> impl Iterator<Item = &[u8]> {
        pages_of(range).flat_map(|(number, within)| {
            let page = self.page(number);
            let stored = &page[within.start.min(page.len())..within.end.min(page.len())];
            [stored, &ZEROS[..within.len() - stored.len()]]
        })
    }
}

impl From<&[u8]> for PagedString {
    fn from(bytes: &[u8]) -> PagedString {
        let mut string = PagedString::default();
        string.write(0, bytes);
        string
    }
}

impl<'a> StringValue<'a> {
    pub(super) const EMPTY: StringValue<'static> = StringValue::Whole(&[]);

    pub(super) fn len(self) -> usize {
        match self {
            StringValue::Whole(bytes) => bytes.len(),
            StringValue::Paged { start, end, .. } => end - start,
        }
    }

    /// The bytes, unless the string has pages. No number is that long.
    pub(super) fn whole(self) -> Option<&'a [u8]> {
        match self {
            StringValue::Whole(bytes) => Some(bytes),
            StringValue::Paged { .. } => None,
        }
    }

    pub(super) fn part(self, range: Range<usize>) -> StringValue<'a> {
        match self {
            StringValue::Whole(bytes) => StringValue::Whole(&bytes[range]),
            StringValue::Paged { string, start, .. } => {
                StringValue::Paged { string, start: start + range.start, end: start + range.end }
            }
        }
    }

    /// Adds the bytes to the end of `out`.
    pub(super) fn append_to(self, out: &mut Vec<u8>) {
        match self {
            StringValue::Whole(bytes) => out.extend_from_slice(bytes),
            StringValue::Paged { string, start, end } => {
                out.reserve(end - start);
                string.slices(start..end).for_each(|slice| out.extend_from_slice(slice));
            }
        }
    }

    /// Copies a string that has pages.
    pub(super) fn to_bytes(self) -> Cow<'a, [u8]> {
        if let StringValue::Whole(bytes) = self {
            return Cow::Borrowed(bytes);
        }

        let mut bytes = Vec::new();
        self.append_to(&mut bytes);
        Cow::Owned(bytes)
    }

    pub(super) fn equals(self, other: &[u8]) -> bool {
        self.len() == other.len() && self.to_bytes() == other
    }
}

/// A copy of `old`, with `bytes` from `offset` on. Zeros fill a gap before them.
pub(super) fn overwritten(old: &[u8], offset: usize, bytes: &[u8]) -> Vec<u8> {
    let end = offset + bytes.len();
    let mut new = vec![0; old.len().max(end)];
    new[..old.len()].copy_from_slice(old);
    new[offset..end].copy_from_slice(bytes);
    new
}

/// The number of each page that holds some of these bytes, and their positions within that page.
fn pages_of(range: Range<usize>) -> impl Iterator<Item = (usize, Range<usize>)> {
    (range.start / PAGE_BYTES..range.end.div_ceil(PAGE_BYTES)).map(move |number| {
        let first = number * PAGE_BYTES;
        (number, range.start.saturating_sub(first)..PAGE_BYTES.min(range.end - first))
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quorate_test_seed::chosen_seed_or;

    use super::*;

    /// Positions at the borders of pages, and anywhere.
    fn position() -> impl Strategy<Value = usize> {
        let border = (0..5_usize, 0..3_usize).prop_map(|(page, by)| page * PAGE_BYTES + by);
        prop_oneof![border.prop_map(|at| at.saturating_sub(1)), 0..5 * PAGE_BYTES]
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 64,
            rng_seed: proptest::test_runner::RngSeed::Fixed(chosen_seed_or(1)),
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn prop_pages_behave_like_one_vector_and_their_clones_stay(
            edits in prop::collection::vec((position(), position(), 1..=255_u8), 1..8),
            (one, other) in (position(), position()),
        ) {
            let mut string = PagedString::default();
            let mut model = Vec::new();
            for (offset, length, first) in edits {
                let held = string.clone();
                let before = model.clone();
                let bytes: Vec<u8> = (0..length).map(|at| first.wrapping_add((at % 251) as u8)).collect();

                string.write(offset, &bytes);
                model.resize(model.len().max(offset + length), 0);
                model[offset..offset + length].copy_from_slice(&bytes);

                prop_assert!(string.value().equals(&model) && held.value().equals(&before));
            }

            let range = one.min(other).min(model.len())..one.max(other).min(model.len());
            prop_assert!(string.value().part(range.clone()).equals(&model[range]));
        }
    }

    #[test]
    fn an_edit_copies_only_the_pages_that_it_changes() {
        let before = PagedString::from(&vec![1; 1_000 * PAGE_BYTES + 5][..]);
        let mut after = before.clone();
        after.write(before.len, b"appended");
        after.write(7 * PAGE_BYTES - 2, b"across");

        let is_copied = |number: &usize| !std::ptr::eq(before.page(*number), after.page(*number));
        assert_eq!((0..=1_000).filter(is_copied).collect::<Vec<_>>(), [6, 7, 1_000]);
    }
}
