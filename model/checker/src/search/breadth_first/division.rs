//! Divides a level among the workers, so that each one meets few distinct servers.
//!
//! A worker computes the steps of every server that it meets. So states are ordered by
//! [`Parts::order_key`], and each worker gets a range of that order. The ranges split a sample of the previous
//! level evenly. No division loses or repeats a state, because a fingerprint has one owner for the whole search.
//! `three_workers_find_what_one_finds` (`model/tests/large/threads_as_workers.rs`) guards this.

use serde::{Deserialize, Serialize};

use crate::state_space::stepper::{NumberedState, Parts};

/// About so many of each worker's states decide the next division.
const SAMPLED: usize = 1024;

/// The first key of each worker's range, from the second worker on. By default the first worker gets all states.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Division(Vec<u64>);

impl Division {
    /// Gives each worker an equal share of these keys.
    pub(super) fn of(mut keys: Vec<u64>, workers: usize) -> Division {
        keys.sort_unstable();
        let first_keys = (1..workers).filter_map(|worker| keys.get(worker * keys.len() / workers));
        Division(first_keys.copied().collect())
    }

    /// The worker that checks this state.
    #[inline]
    pub(super) fn worker(&self, parts: &Parts, state: &NumberedState) -> usize {
        if self.0.is_empty() {
            return 0;
        }
        let key = parts.order_key(state);
        self.0.partition_point(|first| *first <= key)
    }
}

/// Some of the states of the next level, packed.
#[derive(Default)]
pub(super) struct Sample {
    /// One of so many states is kept, or none if this is 0.
    stride: u64,
    packed: Vec<u8>,
}

impl Sample {
    /// An empty sample of the level after one with `width` states. A single process needs none.
    pub(super) fn new(width: usize, workers: usize) -> Sample {
        let stride = if workers == 1 { 0 } else { width / (SAMPLED * workers) + 1 };
        Sample { stride: stride as u64, packed: Vec::new() }
    }

    #[inline]
    pub(super) fn offer(&mut self, number: u64, packed: &[u8]) {
        if number.checked_rem(self.stride) == Some(0) {
            self.packed.extend_from_slice(packed);
        }
    }

    pub(super) fn keys(&self, parts: &Parts) -> Vec<u64> {
        let mut rest = &self.packed[..];
        let mut state = NumberedState::default();
        let mut keys = Vec::new();
        while !rest.is_empty() {
            parts.unpack(&mut rest, &mut state);
            keys.push(parts.order_key(&state));
        }
        keys
    }
}
