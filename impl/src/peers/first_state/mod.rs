//! Chooses the state with which a cluster begins, if the snapshots of its founders differ.
//!
//! Bytes cannot tell a timestamp from different data, so the founders cannot refuse each other. They begin with the
//! *median* snapshot, in the order of length and digest. If a majority has the same bytes, these are the median.
//! If its bytes vary, the median is still one of its snapshots, unless another one's length lies among theirs.
//! An even number of snapshots has two in the middle. If their lengths differ, the founders do refuse each other.
//!
//! 1. A founder that refuses another one's fingerprint sends an *offer*, which describes its snapshot.
//! 2. A founder that has heard all others *borrows* the median, unless that is its own state. It takes over the
//!    digest, so the fingerprints match and the rules of `founding.rs` go on. It offers that state from then on.
//! 3. A founder with a borrowed state runs like a node that has lost its snapshot. It saves its own data, and
//!    restores a peer's snapshot (`machine/replaced_state.rs`).
//!
//! An offer that changes to the median leaves the median in its place, so all founders choose alike. `model.rs`
//! checks this.

#[cfg(test)]
mod model;

use std::collections::BTreeSet;

use quorate_spec::{EntryId, Index, NodeId, Term};
use xxhash_rust::xxh3::xxh3_64;

/// What a founder knows of the cluster's first state. The register stores it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct StateChoice {
    /// `None` if the cluster begins empty.
    pub(crate) digest: Option<u64>,
    /// The extent of that state, while this founder would still take another one.
    pub(super) open: Option<StateExtent>,
    /// Whether the state is another founder's, and this node's machine has yet to restore it.
    pub(crate) is_borrowed: bool,
}

/// The last entry and the length of a first snapshot. Both are zero for a log that begins without one.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct StateExtent {
    pub(crate) last: EntryId,
    pub(crate) bytes: u64,
}

/// A state that a founder holds or has borrowed. The offer of a log without a first snapshot does not count.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct StateOffer {
    extent: StateExtent,
    digest: u64,
}

/// What can change a [`StateChoice`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum ChoiceEvent {
    /// The founder's snapshot has this extent, and equal data may give other bytes.
    Measured(StateExtent),
    /// This is the median of all founders' offers.
    Chosen(StateOffer),
    /// All founders have confirmed this one.
    Founded,
    /// The machine has restored and committed a peer's snapshot.
    Restored,
}

impl StateChoice {
    #[must_use]
    pub(crate) fn step(self, event: ChoiceEvent) -> StateChoice {
        match event {
            // A later snapshot may have another length, and peers have compared the first one.
            ChoiceEvent::Measured(extent) => {
                StateChoice { open: self.open.or(Some(extent)), ..self }
            }
            ChoiceEvent::Chosen(offer) if self.is_open() && self.digest != Some(offer.digest) => {
                StateChoice {
                    digest: Some(offer.digest),
                    open: Some(offer.extent),
                    is_borrowed: true,
                }
            }
            ChoiceEvent::Chosen(_) => self,
            ChoiceEvent::Founded => StateChoice { open: None, ..self },
            ChoiceEvent::Restored => StateChoice { is_borrowed: false, ..self },
        }
    }

    /// Whether the founder may still borrow a state.
    pub(crate) fn is_open(self) -> bool {
        self.open.is_some()
    }

    /// Whether this founder's state and the offered one may be the same data.
    pub(crate) fn can_weigh(self, offer: StateOffer) -> bool {
        self.offer().is_some_and(|own| candidates(vec![own, offer]).is_some())
    }

    pub(super) fn offer(self) -> Option<StateOffer> {
        Some(StateOffer { extent: self.open?, digest: self.digest.unwrap_or(0) })
    }
}

/// The offers that count, in order. `None` if there is none. Also if the states are different for certain, because
/// they end with different entries.
fn candidates(mut offers: Vec<StateOffer>) -> Option<Vec<StateOffer>> {
    offers.retain(|offer| offer.extent.last != EntryId::ZERO);
    offers.sort_by_key(|offer| (offer.extent.bytes, offer.digest));

    let last = offers.first()?.extent.last;
    offers.iter().all(|offer| offer.extent.last == last).then_some(offers)
}

/// The median of the offers that count. `None` if it would lie between two lengths, because no majority then says
/// which data is right.
pub(super) fn median(offers: Vec<StateOffer>) -> Option<StateOffer> {
    let offers = candidates(offers)?;
    let lower = offers[(offers.len() - 1) / 2];
    let upper = offers[offers.len() / 2];
    (lower.extent.bytes == upper.extent.bytes).then_some(upper)
}

/// Begins an offer. Its last byte is the version. A founder with version 1 would choose the longest state.
const FORMAT: u64 = u64::from_le_bytes(*b"QOFFER 2");

impl StateOffer {
    pub(crate) const LENGTH: usize = 48;

    /// The checksum also covers the list of founders, so an offer is invalid under any other list.
    pub(super) fn to_bytes(self, founders: &BTreeSet<NodeId>) -> Vec<u8> {
        let StateOffer { extent: StateExtent { last, bytes }, digest } = self;
        let numbers = [FORMAT, last.term.0, last.index.0, bytes, digest];
        let covered = numbers.into_iter().chain(founders.iter().map(|id| id.0));
        let checksum = xxh3_64(&covered.flat_map(u64::to_le_bytes).collect::<Vec<_>>());
        numbers.into_iter().chain([checksum]).flat_map(u64::to_le_bytes).collect()
    }

    pub(super) fn parse(sent: &[u8], founders: &BTreeSet<NodeId>) -> Option<StateOffer> {
        let numbers: [[u8; 8]; 6] = sent.as_chunks().0.try_into().ok()?;
        let [_, term, index, bytes, digest, _] = numbers.map(u64::from_le_bytes);
        let last = EntryId { term: Term(term), index: Index(index) };
        let offer = StateOffer { extent: StateExtent { last, bytes }, digest };

        // Encoding the offer again checks its version and its checksum.
        if offer.to_bytes(founders) == sent { Some(offer) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offer_keeps_its_bytes_and_is_invalid_after_damage_or_under_another_list() {
        let last = EntryId { term: Term(2), index: Index(3) };
        let offer = StateOffer { extent: StateExtent { last, bytes: 4 }, digest: 5 };
        let founders = [NodeId(6), NodeId(7)].into();
        let sent = offer.to_bytes(&founders);
        let covered =
            [&b"QOFFER 2"[..], &[2, 3, 4, 5, 6, 7].map(u64::to_le_bytes).concat()].concat();
        assert_eq!(sent, [&covered[..40], &xxh3_64(&covered).to_le_bytes()].concat());
        assert_eq!(StateOffer::parse(&sent, &founders), Some(offer));
        assert_eq!(StateOffer::parse(&sent, &[NodeId(6)].into()), None);
        for place in 0..StateOffer::LENGTH {
            let mut damaged = sent.clone();
            damaged[place] ^= 1;
            assert_eq!(StateOffer::parse(&damaged, &founders), None);
            assert_eq!(StateOffer::parse(&sent[..place], &founders), None);
        }
    }
}
