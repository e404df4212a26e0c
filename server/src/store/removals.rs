//! Remembers the versions of removed keys, so that `WATCH` notices a key that came and went.

use std::sync::Arc;

/// `WATCH` cannot tell apart absent keys whose places are equal modulo this number.
const SLOTS: usize = 1 << 14;
const PAGE_SLOTS: usize = 256;

type VersionPage = Option<Arc<[u64; PAGE_SLOTS]>>;

/// For each slot, the highest version of a removed key. A clone costs nothing and does not change any more.
#[derive(Clone, Default)]
pub(super) struct RemovedVersions(Option<Arc<[VersionPage; SLOTS / PAGE_SLOTS]>>);

impl RemovedVersions {
    /// The version in the slot of this place, or 0.
    pub(super) fn get(&self, place: u64) -> u64 {
        let (page, at) = position(place);
        let page = self.0.as_ref().and_then(|pages| pages[page].as_ref());
        page.map_or(0, |versions| versions[at])
    }

    pub(super) fn raise(&mut self, place: u64, version: u64) {
        if version <= self.get(place) {
            return;
        }

        let (page, at) = position(place);
        let pages = self.0.get_or_insert_with(|| Arc::new([const { None }; SLOTS / PAGE_SLOTS]));
        let page = Arc::make_mut(pages)[page].get_or_insert_with(|| Arc::new([0; PAGE_SLOTS]));
        Arc::make_mut(page)[at] = version;
    }

    /// The slots that have a version, in their order. A slot is one of its own places.
    pub(super) fn used_slots(&self) -> Vec<(u16, u64)> {
        if self.0.is_none() {
            return Vec::new();
        }

        let all = (0..SLOTS as u16).map(|slot| (slot, self.get(slot.into())));
        all.filter(|(_, version)| *version > 0).collect()
    }
}

/// The page of the place's slot, and its position there.
fn position(place: u64) -> (usize, usize) {
    let slot = (place % SLOTS as u64) as usize;
    (slot / PAGE_SLOTS, slot % PAGE_SLOTS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_keeps_its_highest_version_and_a_clone_stays() {
        let mut removed = RemovedVersions::default();
        removed.raise(16_383, 5);
        removed.raise(7, 0);
        let before = removed.clone();

        removed.raise(16_384 + 16_383, 9);
        removed.raise(16_383, 6);
        removed.raise(3 * 16_384 + 256, 1);

        assert_eq!(removed.used_slots(), [(256, 1), (16_383, 9)]);
        assert_eq!(before.used_slots(), [(16_383, 5)]);
    }
}
