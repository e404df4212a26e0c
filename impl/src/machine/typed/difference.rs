//! Finds the parts of one CBOR item that another one lacks.
//!
//! A hash set comes back in any order, so the elements of two lists cannot be paired. Instead, both items are taken
//! apart, and equal parts are counted. No count depends on an order, so every node finds the same difference.
//!
//! Equal parts may belong to different variants, of which one drops its part and another keeps or gains one. So the
//! parts are counted a second time, each in its *context*: the keys and scalars around it whose counts are the same in
//! both items, such as the tag of an enum.

use std::collections::{HashMap, HashSet};

use super::cbor::DecodeProgress;
use super::cbor::items::{CborItem, mix};
use super::fingerprint::unordered_digest;

/// Marks are first added up in so many groups.
const GROUPS: usize = 1_024;
/// The later entries of a map share one place, because their keys are probably data.
const PLACES_PER_MAP: u64 = 32;

#[derive(Clone, Copy)]
pub(super) enum PartKind<'a> {
    /// The key of the part's item in `map`. `shape` is the same for maps that have the same keys.
    Key { key: CborItem<'a>, map: CborItem<'a>, map_place: u64, shape: u64 },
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
    /// A digest of the context.
    context: u64,
    /// All elements of a list have the same place.
    pub(super) place: u64,
}

pub(super) struct Part<'a, 'p> {
    pub(super) kind: PartKind<'a>,
    pub(super) item: CborItem<'a>,
    pub(super) scope: Scope,
    pub(super) path: &'p [PathStep<'a>],
}

impl Part<'_, '_> {
    /// Equal parts have the same mark, wherever they are.
    fn loose_mark(&self) -> u64 {
        match self.kind {
            PartKind::Key { key, .. } => key_mark(key.digest),
            PartKind::Scalar => scalar_mark(self.item),
            PartKind::Length { elements, .. } => mix(self.scope.lists, elements),
        }
    }

    /// Equal parts have the same mark if they are under the same key.
    fn mark(&self) -> u64 {
        match self.kind {
            PartKind::Key { .. } => self.loose_mark(),
            _ => mix(self.scope.field, self.loose_mark()),
        }
    }

    fn mark_in_context(&self) -> u64 {
        mix(self.scope.context, self.mark())
    }
}

/// A text can hold a hash set, which each node writes in another order.
fn scalar_mark(scalar: CborItem<'_>) -> u64 {
    scalar.to_text().map_or(scalar.digest, unordered_digest)
}

fn key_mark(digest: u64) -> u64 {
    !digest
}

/// Passes each part of the item to `visit`, in the stored order. Without `tallies`, no part has a context.
fn for_each_part<'a>(
    item: CborItem<'a>,
    tallies: Option<&Tallies>,
    progress: &DecodeProgress<'_>,
    visit: &mut dyn FnMut(Part<'a, '_>),
) {
    PartWalk { path: Vec::new(), tallies, progress, visit }.walk(item, Scope::default());
}

struct PartWalk<'a, 'w, 'p> {
    path: Vec<PathStep<'a>>,
    tallies: Option<&'w Tallies>,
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
        let mut shape = 0;
        let mut context = scope.context;
        for (key, value) in map.entries(self.progress) {
            shape ^= key.digest;
            context = context.wrapping_add(self.context_of_key(key));
            context = context.wrapping_add(self.context_of_value(key.digest, value));
        }

        let map_place = scope.place;
        for (position, (key, value)) in (0..).zip(map.entries(self.progress)) {
            let place = mix(map_place, PLACES_PER_MAP.min(position));
            let scope = Scope { place, context, ..scope };

            self.path.push(PathStep::Key(key));
            self.report(PartKind::Key { key, map, map_place, shape }, value, scope);
            if key.is_map() || key.is_list() {
                self.walk(key, scope);
            }

            let inner = Scope {
                field: key.digest,
                outer_field: scope.field,
                lists: 0,
                context: mix(context, self.context_of_key(key)),
                ..scope
            };
            self.walk(value, inner);
            self.path.pop();
        }
    }

    fn walk_list(&mut self, list: CborItem<'a>, mut scope: Scope) {
        for element in list.elements(self.progress) {
            scope.context = scope.context.wrapping_add(self.context_of_value(scope.field, element));
        }

        let inner = Scope { lists: scope.lists + 1, ..scope };
        let mut elements = (0..).zip(list.elements(self.progress)).peekable();
        while let Some((position, element)) = elements.next() {
            self.path.push(PathStep::Position(position));
            self.walk(element, inner);
            self.path.pop();

            let is_whole = elements.peek().is_none();
            self.report(PartKind::Length { elements: position + 1, is_whole }, list, scope);
        }
    }

    fn context_of_key(&self, key: CborItem<'_>) -> u64 {
        self.tallies.map_or(0, |tallies| tallies.if_unchanged(key_mark(key.digest)))
    }

    fn context_of_value(&self, field: u64, value: CborItem<'_>) -> u64 {
        match self.tallies {
            Some(tallies) if !value.is_map() && !value.is_list() => {
                tallies.if_unchanged(mix(field, scalar_mark(value)))
            }
            _ => 0,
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

/// Has at least the marks whose counts differ.
#[derive(Default)]
struct Tallies(HashMap<u64, Tally>);

impl Tallies {
    fn of(&self, mark: u64) -> Tally {
        self.0.get(&mark).copied().unwrap_or_default()
    }

    fn lacks(&self, mark: u64) -> bool {
        let tally = self.of(mark);
        tally.stored > tally.again
    }

    /// The mark if both items have it equally often, and otherwise zero.
    fn if_unchanged(&self, mark: u64) -> u64 {
        let tally = self.of(mark);
        if tally.stored == tally.again { mark } else { 0 }
    }
}

/// How an item that was encoded again differs from the stored one.
#[derive(Default)]
pub(super) struct Difference {
    tallies: Tallies,
    /// Has only marks of the stored item.
    in_context: Tallies,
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
        let tallies = count_marks(stored, again, None, progress);
        let in_context = count_marks(stored, again, Some(&tallies), progress);
        if in_context.0.values().all(|tally| tally.stored <= tally.again) {
            return None;
        }

        let mut found = Difference { tallies, in_context, ..Difference::default() };
        for_each_part(again, None, progress, &mut |part| {
            let tally = found.tallies.of(part.mark());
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

    /// Whether `again` has a key that the stored item lacks.
    pub(super) fn has_new_key(&self) -> bool {
        !self.with_new_key.is_empty()
    }

    /// Passes each part of the stored item to `visit`, with its context.
    pub(super) fn for_each_part<'a>(
        &self,
        stored: CborItem<'a>,
        progress: &DecodeProgress<'_>,
        visit: &mut dyn FnMut(Part<'a, '_>),
    ) {
        for_each_part(stored, Some(&self.tallies), progress, visit);
    }

    /// Whether this stored part, or an equal one under the same key and in the same context, has not come back.
    pub(super) fn lacks(&self, part: &Part<'_, '_>) -> bool {
        if !self.in_context.lacks(part.mark_in_context()) {
            return false;
        }
        if matches!(part.kind, PartKind::Key { .. }) {
            return true;
        }

        // A variant with `other` fails every probe, so a mere change of its context must not make it a suspect.
        if !self.tallies.lacks(part.mark()) {
            return false;
        }
        let Scope { field, outer_field, .. } = part.scope;
        if !self.tallies.lacks(key_mark(field)) {
            return true;
        }

        // The key is a suspect of its own. Its content counts only if something has replaced it.
        let is_outer_renamed =
            self.tallies.lacks(key_mark(outer_field)) && !self.with_new_key.is_empty();
        let is_renamed = is_outer_renamed || self.with_new_key.contains(&outer_field);
        let is_replaced = is_renamed || self.with_new_scalar.contains(&field);
        is_replaced && self.tallies.lacks(part.loose_mark())
    }

    /// Is the same for equal parts that can share a probe. If some of them have come back, any other may be the lost one.
    pub(super) fn probe_group(&self, part: &Part<'_, '_>) -> u64 {
        if self.in_context.of(part.mark_in_context()).again > 0 {
            part.item.offset as u64
        } else if self.tallies.of(part.mark()).again > 0 {
            part.mark_in_context()
        } else {
            part.mark()
        }
    }
}

/// A tally for every mark would take more memory than the value. So this leaves out each group of marks that has the
/// same sum in both items. With the tallies of a `first` count, it counts the marks in their contexts.
fn count_marks(
    stored: CborItem<'_>,
    again: CborItem<'_>,
    first: Option<&Tallies>,
    progress: &DecodeProgress<'_>,
) -> Tallies {
    let for_each_mark = |item, visit: &mut dyn FnMut(u64, usize)| {
        for_each_part(item, first, progress, &mut |part| {
            if first.is_some() {
                // A new field has as many contexts as structs, and must not spoil the sums of all groups.
                visit(part.mark_in_context(), part.mark() as usize % GROUPS);
            } else {
                for mark in [part.mark(), part.loose_mark()] {
                    visit(mark, mark as usize % GROUPS);
                }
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
        let is_needed = first.is_none() || tallies.contains_key(&mark);
        if sums[group] != 0 && is_needed {
            tallies.entry(mark).or_default().again += 1;
        }
    });
    Tallies(tallies)
}
