//! Finds the commands at which a node of release 6 could stop, although it loses nothing.
//!
//! That release compares the stored bytes with those that it encodes again, and pairs the elements of two lists by
//! their position. A hash set has another order at each decoding. So if one of its elements changes too, the pairs are
//! wrong, and the node may suspect any part. It stops at one that the type does not read, such as a variant with `other`.
//!
//! A type can hide its hash set, as with `#[serde(into = "Vec<_>")]`. So this module pairs the parts in the same way.

use std::collections::{HashMap, HashSet};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::cbor::items::CborItem;
use super::cbor::{CborForm, DecodeProgress};
use super::difference::{Difference, Part, PartKind};
use super::losses::{Loss, find_suspects, probe};
use super::stack::can_decode_here;
use crate::runtime::host::off_runtime;

/// Two elements of a hash set keep their order in about half of all decodings, and more elements in fewer.
const DECODINGS: usize = 32;

/// A part of the compact bytes that release 6 could take for lost.
pub(super) fn false_loss<T: Serialize + DeserializeOwned>(stored: &[u8]) -> Option<Loss> {
    if !can_decode_here(stored) {
        return off_runtime(|| false_loss::<T>(stored));
    }

    let form = CborForm::Compact;
    let progress = &DecodeProgress::default();
    let item = CborItem::first(stored, progress)?;

    let mut mismatches = Mismatches { offsets: HashSet::new(), progress };
    for _ in 0..DECODINGS {
        let decoded = form.read_untracked::<T>(stored, progress).ok()?;
        let mut again = Vec::with_capacity(stored.len());
        form.write(&decoded.value, &mut again, progress).ok()?;
        mismatches.compare(item, CborItem::first(&again, progress));
    }

    let suspects =
        find_suspects(item, &Difference::default(), progress, &|part| mismatches.contain(part));
    let decoded = form.read::<T>(stored, progress).ok()?;
    probe(suspects, form, stored, &decoded, progress).pop()
}

/// The stored keys, scalars and lists that release 6 suspects in at least one decoding.
struct Mismatches<'p> {
    offsets: HashSet<usize>,
    progress: &'p DecodeProgress<'p>,
}

impl Mismatches<'_> {
    fn contain(&self, part: &Part<'_, '_>) -> bool {
        match part.kind {
            PartKind::Key { key, .. } => self.offsets.contains(&key.offset),
            _ => self.offsets.contains(&part.item.offset),
        }
    }

    /// `partner` is the item that was encoded again in the place of `stored`.
    fn compare(&mut self, stored: CborItem<'_>, partner: Option<CborItem<'_>>) {
        if partner.is_some_and(|partner| partner.digest == stored.digest) {
            return;
        }

        if stored.is_map() {
            self.compare_maps(stored, partner);
        } else if stored.is_list() {
            self.compare_lists(stored, partner);
        } else if partner.is_some() {
            self.offsets.insert(stored.offset);
        }
    }

    /// Equal keys are partners. The other keys are paired by their position.
    fn compare_maps(&mut self, stored: CborItem<'_>, partner: Option<CborItem<'_>>) {
        let progress = self.progress;
        let entries = Vec::from_iter(partner.into_iter().flat_map(|map| map.entries(progress)));
        let mut unpaired: HashMap<u64, CborItem<'_>> =
            entries.iter().map(|(key, value)| (key.digest, *value)).collect();

        let mut missing = Vec::new();
        for (key, value) in stored.entries(progress) {
            match unpaired.remove(&key.digest) {
                Some(kept) => self.compare(value, Some(kept)),
                None => missing.push((key, value)),
            }
        }

        let mut renamed = entries.into_iter().filter(|(key, _)| unpaired.contains_key(&key.digest));
        for (key, value) in missing {
            let (new_key, new_value) = renamed.next().unzip();
            self.offsets.insert(key.offset);
            self.compare(key, new_key);
            self.compare(value, new_value);
        }
    }

    fn compare_lists(&mut self, stored: CborItem<'_>, partner: Option<CborItem<'_>>) {
        let progress = self.progress;
        let mut kept = partner.into_iter().flat_map(|list| list.elements(progress));

        for element in stored.elements(progress) {
            let kept = kept.next();
            if kept.is_none() && partner.is_some() {
                self.offsets.insert(stored.offset);
            }
            self.compare(element, kept);
        }
    }
}
