//! Successors on their way to the worker that checks them.

use serde::{Deserialize, Serialize};

use crate::server::fingerprint::Fingerprint;
use crate::state_space::stepper::{NumberedState, Parts};

/// A state: its position among the states of its worker, in the order in which they were found.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(super) struct StateId {
    pub(super) number: u64,
    pub(super) worker: usize,
}

/// How a state was found: its predecessor, and which successor of it. From the highest bit: 8 for the
/// worker, 40 for the number plus one, and 16 for the successor.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct BackPointer(pub(super) u64);

impl BackPointer {
    pub(super) const BYTES: usize = size_of::<u64>();
    const SUCCESSOR_BITS: u32 = u16::BITS;
    const NUMBER_BITS: u32 = 40;

    /// Without a predecessor, `successor` is a position among the initial states.
    pub(super) fn new(predecessor: Option<StateId>, successor: usize) -> BackPointer {
        let successor = u16::try_from(successor);
        let successor = successor.expect("a state has too many successors: choose smaller bounds");
        let from = match predecessor {
            Some(StateId { number, worker }) => (worker as u64) << Self::NUMBER_BITS | (number + 1),
            None => 0,
        };
        BackPointer(from << Self::SUCCESSOR_BITS | u64::from(successor))
    }

    pub(super) fn predecessor(self) -> Option<StateId> {
        let from = self.0 >> Self::SUCCESSOR_BITS;
        let number = (from & ((1 << Self::NUMBER_BITS) - 1)).checked_sub(1)?;
        Some(StateId { number, worker: (from >> Self::NUMBER_BITS) as usize })
    }

    pub(super) fn successor(self) -> usize {
        usize::from(self.0 as u16)
    }
}

/// A state that may be new.
pub(super) struct Candidate<'a> {
    pub(super) fingerprint: Fingerprint,
    pub(super) back_pointer: BackPointer,
    pub(super) packed: &'a [u8],
}

/// Candidates, one after the other: the fingerprint, the back pointer, the length of the packed
/// state, and that state.
#[derive(Clone, Default)]
pub(super) struct Batch(pub(super) Vec<u8>);

const LENGTH_AT: usize = Fingerprint::BYTES + BackPointer::BYTES;
const HEADER: usize = LENGTH_AT + size_of::<u16>();

impl Batch {
    #[inline]
    pub(super) fn push(
        &mut self,
        parts: &Parts,
        fingerprint: Fingerprint,
        back_pointer: BackPointer,
        state: &NumberedState,
    ) {
        let start = self.0.len();
        self.0.extend_from_slice(&fingerprint.to_bytes());
        self.0.extend_from_slice(&back_pointer.0.to_le_bytes());
        self.0.extend_from_slice(&[0; 2]);
        parts.pack(state, &mut self.0);

        // The header's length is known only after packing.
        let length = u16::try_from(self.0.len() - start - HEADER);
        let length = length.expect("a state has too many messages: choose smaller bounds");
        self.0[start + LENGTH_AT..start + HEADER].copy_from_slice(&length.to_le_bytes());
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Candidate<'_>> {
        let mut rest = self.0.as_slice();
        std::iter::from_fn(move || {
            let (header, body) = rest.split_first_chunk::<HEADER>()?;
            let back_pointer =
                BackPointer(u64::from_le_bytes(*header[Fingerprint::BYTES..].first_chunk()?));
            let length = u16::from_le_bytes(*header.last_chunk()?);
            let (packed, later) = body.split_at(length.into());
            rest = later;
            Some(Candidate { fingerprint: Fingerprint::from_bytes(header), back_pointer, packed })
        })
    }

    /// Keeps the candidates before the first one that `is_late` accepts.
    pub(super) fn truncate_at(&mut self, is_late: impl Fn(BackPointer) -> bool) {
        let kept = self.iter().take_while(|it| !is_late(it.back_pointer));
        let bytes = kept.map(|it| HEADER + it.packed.len()).sum();
        self.0.truncate(bytes);
    }
}
