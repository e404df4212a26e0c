//! Whether a typed value is still its program's default. Clients read that without the value's lock.

use std::marker::PhantomData;
use std::sync::atomic::Ordering;

use crate::primitives::AtomicU64;
use crate::promises::{KeepsPromises, Promises};

/// No first state, command or snapshot has reached the value.
const UNUSED: u64 = 0;
/// The value has grown from this program's default, which neither the log nor a snapshot has.
const UNSTORED: u64 = 1;
/// The log or a snapshot has the state from which the value has grown.
const STORED: u64 = 2;

/// Only the thread that writes the value may change its stage.
#[derive(Debug)]
pub struct ValueStage<P = KeepsPromises> {
    stage: AtomicU64,
    promises: PhantomData<fn() -> P>,
}

impl<P> Default for ValueStage<P> {
    fn default() -> Self {
        ValueStage { stage: AtomicU64::new(UNUSED), promises: PhantomData }
    }
}

impl<P: Promises> ValueStage<P> {
    /// Whether a first state, a command or a snapshot has reached the value. If so, no reader sees a default that
    /// this first state or snapshot replaces.
    pub fn is_used(&self) -> bool {
        self.stage.load(Ordering::Acquire) != UNUSED
    }

    /// Whether only a snapshot can keep a later change of the default from altering the replay of the log.
    pub fn needs_snapshot(&self) -> bool {
        self.stage.load(Ordering::Acquire) == UNSTORED
    }

    /// Lets `write` replace the value by a first state or a snapshot.
    pub fn replace<R>(&self, write: impl FnOnce() -> R) -> R {
        if !P::WRITES_VALUE_BEFORE_STAGE {
            self.stage.store(STORED, Ordering::Release);
        }
        let result = write();
        self.stage.store(STORED, Ordering::Release);
        result
    }

    /// Makes the program's default the first state, unless the value has one.
    pub fn keep_default(&self) {
        if !self.is_used() {
            self.stage.store(UNSTORED, Ordering::Release);
        }
    }

    /// A snapshot has captured the value.
    pub fn captured(&self) {
        if self.needs_snapshot() {
            self.stage.store(STORED, Ordering::Release);
        }
    }
}
