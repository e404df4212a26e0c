//! Finds the parts of one CBOR item that another one lacks.
//!
//! A hash set comes back in any order, so the elements of two lists cannot be paired. Instead, both items are taken
//! apart, and equal parts are counted. No count depends on an order, so every node finds the same difference.

use std::collections::{HashMap, HashSet};

use super::cbor::DecodeProgress;
use super::cbor::items::{CborItem, mix};

/// Marks are first added up in so many groups.
const GROUPS: usize = 1_024;
/// The later entries of a map share one place, because their keys are probably data.
const PLACES_PER_MAP: u64 = 32;

#[derive(Clone, Copy)]
pub(super) enum PartKind<'a> {
    /// The key of the part's item. `shape` is the same for maps that have the same keys.
    Key { key: CborItem<'a>, shape: u64 },
    /// The item contains no other.
    Scalar,
    /// The item is a list that has at least so many elements.
    Length { elements: u64, is_whole: bool },
}

#[derive(Clone, Copy)]
pub(super) enum PathStep<'a> {
    Key(CborItem<'a>),
    Position(u64),
}

/// What encloses a part.
#[derive(Clone, Copy, Default)]
pub(super) struct Scope {
    /// The digests of the nearest key, and of the key above it.
    field: u64,
    outer_field: u64,
    /// The number of lists below that key.
    lists: u64,
    /// All elements of a list have the same place.
    pub(super) place: u64,
    /// Whether a list with several elements encloses the part.
    pub(super) is_among_elements: bool,
}

pub(super) struct Part<'a, 'p> {
    pub(super) kind: PartKind<'a>,
    pub(super) item: CborItem<'a>,
    pub(super) scope: Scope,
    pub(super) path: &'p [PathStep<'a>],
}

impl Part<'_, '_> {
    /// Equal parts have the same mark, wherever they are.
    pub(super) fn loose_mark(&self) -> u64 {
        match self.kind {
            PartKind::Key { key, .. } => key_mark(key.digest),
            PartKind::Scalar => self.item.digest,
            PartKind::Length { elements, .. } => mix(self.scope.lists, elements),
        }
    }

    /// Equal parts have the same mark if they are under the same key.
    pub(super) fn mark(&self) -> u64 {
        match self.kind {
            PartKind::Key { .. } => self.loose_mark(),
            _ => mix(self.scope.field, self.loose_mark()),
        }
    }
}

fn key_mark(digest: u64) -> u64 {
    !digest
}

/// Passes each part of the item to `visit`, in the stored order.
pub(super) fn for_each_part<'a>(
    item: CborItem<'a>,
    progress: &DecodeProgress<'_>,
    visit: &mut dyn FnMut(Part<'a, '_>),
) {
    PartWalk { path: Vec::new(), progress, visit }.walk(item, Scope::default());
}

struct PartWalk<'a, 'w, 'p> {
    path: Vec<PathStep<'a>>,
    progress: &'w DecodeProgress<'p>,
    visit: &'w mut dyn FnMut(Part<'a, '_>),
}

impl<'a> PartWalk<'a, '_, '_> {
    fn walk(&mut self, item: CborItem<'a>, scope: Scope) {
        if item.is_map() {
            self.walk_map(item, scope);
        } else if item.is_list() {
            self.walk_list(item, scope);
        } else {
            self.report(PartKind::Scalar, item, scope);
        }
    }

    fn walk_map(&mut self, map: CborItem<'a>, scope: Scope) {
        let shape = map.entries(self.progress).fold(0, |shape, (key, _)| shape ^ key.digest);
        for (position, (key, value)) in (0..).zip(map.entries(self.progress)) {
            let place = mix(scope.place, PLACES_PER_MAP.min(position));
            let scope = Scope { place, ..scope };

            self.path.push(PathStep::Key(key));
            self.report(PartKind::Key { key, shape }, value, scope);
            if key.is_map() || key.is_list() {
                self.walk(key, scope);
            }
            self.walk(
                value,
                Scope { field: key.digest, outer_field: scope.field, lists: 0, ..scope },
            );
            self.path.pop();
        }
    }

    fn walk_list(&mut self, list: CborItem<'a>, scope: Scope) {
        let mut inner = Scope { lists: scope.lists + 1, ..scope };
        let mut elements = (0..).zip(list.elements(self.progress)).peekable();
        while let Some((position, element)) = elements.next() {
            let is_whole = elements.peek().is_none();
            inner.is_among_elements |= !is_whole;

            self.path.push(PathStep::Position(position));
            self.walk(element, inner);
            self.path.pop();
            self.report(PartKind::Length { elements: position + 1, is_whole }, list, scope);
        }
    }

    fn report(&mut self, kind: PartKind<'a>, item: CborItem<'a>, scope: Scope) {
        (self.visit)(Part { kind, item, scope, path: &self.path });
    }
}

/// How often the stored item has a mark, and how often the item has it that was encoded again.
#[derive(Clone, Copy, Default)]
struct Tally {
    stored: u32,
    again: u32,
}

/// How an item that was encoded again differs from the stored one.
#[derive(Default)]
pub(super) struct Difference {
    /// Has at least the marks whose counts differ.
    tallies: HashMap<u64, Tally>,
    /// The keys under which there is a new key, and those under which there is a new scalar.
    with_new_key: HashSet<u64>,
    with_new_scalar: HashSet<u64>,
    /// In ascending order.
    pub(super) new_floats: Vec<f64>,
}

impl Difference {
    /// `None` if `again` has all parts of `stored`.
    pub(super) fn between(
        stored: CborItem<'_>,
        again: CborItem<'_>,
        progress: &DecodeProgress<'_>,
    ) -> Option<Difference> {
        let tallies = count_marks(stored, again, progress);
        if tallies.values().all(|tally| tally.stored <= tally.again) {
            return None;
        }

        let mut found = Difference { tallies, ..Difference::default() };
        for_each_part(again, progress, &mut |part| {
            let tally = found.tally(part.mark());
            match part.kind {
                _ if tally.again <= tally.stored => {}
                PartKind::Key { .. } => {
                    found.with_new_key.insert(part.scope.field);
                }
                PartKind::Scalar => {
                    found.with_new_scalar.insert(part.scope.field);
                    found.new_floats.extend(part.item.to_float());
                }
                PartKind::Length { .. } => {}
            }
        });
        found.new_floats.sort_by(f64::total_cmp);
        Some(found)
    }

    /// Whether this stored part, or an equal one under the same key, has not come back.
    pub(super) fn lacks(&self, part: &Part<'_, '_>) -> bool {
        if !self.lacks_mark(part.mark()) {
            return false;
        }
        let Scope { field, outer_field, .. } = part.scope;
        if matches!(part.kind, PartKind::Key { .. }) || !self.lacks_mark(key_mark(field)) {
            return true;
        }

        // The key is a suspect of its own. Its content counts only if something has replaced it.
        let is_outer_renamed =
            self.lacks_mark(key_mark(outer_field)) && !self.with_new_key.is_empty();
        let is_renamed = is_outer_renamed || self.with_new_key.contains(&outer_field);
        let is_replaced = is_renamed || self.with_new_scalar.contains(&field);
        is_replaced && self.lacks_mark(part.loose_mark())
    }

    /// Whether some of the parts that equal this one have come back.
    pub(super) fn keeps_some(&self, part: &Part<'_, '_>) -> bool {
        self.tally(part.mark()).again > 0
    }

    fn lacks_mark(&self, mark: u64) -> bool {
        let tally = self.tally(mark);
        tally.stored > tally.again
    }

    fn tally(&self, mark: u64) -> Tally {
        self.tallies.get(&mark).copied().unwrap_or_default()
    }
}

/// A tally for every mark would take more memory than the value. So this leaves out each group of marks that has the
/// same sum in both items.
fn count_marks(
    stored: CborItem<'_>,
    again: CborItem<'_>,
    progress: &DecodeProgress<'_>,
) -> HashMap<u64, Tally> {
    let for_each_mark = |item, visit: &mut dyn FnMut(u64, usize)| {
        for_each_part(item, progress, &mut |part| {
            for mark in [part.mark(), part.loose_mark()] {
                visit(mark, mark as usize % GROUPS);
            }
        });
    };

    let mut sums = [0_u64; GROUPS];
    for_each_mark(stored, &mut |mark, group| sums[group] = sums[group].wrapping_add(mark));
    for_each_mark(again, &mut |mark, group| sums[group] = sums[group].wrapping_sub(mark));

    let mut tallies: HashMap<u64, Tally> = HashMap::new();
    for_each_mark(stored, &mut |mark, group| {
        if sums[group] != 0 {
            tallies.entry(mark).or_default().stored += 1;
        }
    });
    for_each_mark(again, &mut |mark, group| {
        if sums[group] != 0 {
            tallies.entry(mark).or_default().again += 1;
        }
    });
    tallies
}
