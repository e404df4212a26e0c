//! The part of a node's state that readers on any thread may use. Readers and the node never wait
//! for each other.
//!
//! A lease read needs only the end of the lease and the commit index. Each is an atomic number, and
//! a reader may see them from different views. `publish` writes the index first, and `lease_read`
//! reads it last. So the reader gets the index of the view whose lease it saw, or a later one. A
//! later index is safe: it never falls, and the read waits until the entry is applied.

use std::marker::PhantomData;
use std::sync::atomic::Ordering;

use quorate_spec::{Duration, Index, Instant, ReadView, Refusal, Term};

use crate::primitives::AtomicU64;
use crate::promises::{KeepsPromises, Promises};

/// A number that threads share. A thread that sees a new number also sees everything that was
/// written before it.
pub trait SharedNumber: From<u64> {
    /// Sets the number.
    fn put(&self, number: u64);
    /// Reads the number.
    fn get(&self) -> u64;
}

impl SharedNumber for AtomicU64 {
    fn put(&self, number: u64) {
        self.store(number, Ordering::Release);
    }

    fn get(&self) -> u64 {
        self.load(Ordering::Acquire)
    }
}

/// The shared numbers. The owner of the node writes the view, and the state machine's thread writes
/// what it has applied.
#[derive(Debug)]
pub struct Published<N = AtomicU64, C = KeepsPromises> {
    commit_index: N,
    /// 0 if there is no lease, because no instant is before 0.
    lease_until: N,
    applied: N,
    promises: PhantomData<C>,
}

impl<N: SharedNumber, C: Promises> Published<N, C> {
    /// Starts with this view, and a state machine that has applied everything up to `applied`.
    #[must_use]
    pub fn new(view: ReadView, applied: Index) -> Published<N, C> {
        let (commit_index, lease_until, applied) = (N::from(0), N::from(0), N::from(applied.0));
        let published = Published { commit_index, lease_until, applied, promises: PhantomData };
        published.publish(view);
        published
    }

    /// Replaces the view that readers see.
    pub fn publish(&self, view: ReadView) {
        let lease_until = view.lease_until.map_or(0, |until| until.0);
        if !C::WRITES_INDEX_BEFORE_LEASE {
            self.lease_until.put(lease_until);
        }
        self.commit_index.put(view.commit_index.0);
        self.lease_until.put(lease_until);
    }

    /// The index for a lease read according to the latest view.
    ///
    /// # Errors
    /// [`Refusal::NoLease`]: ask the node itself.
    pub fn lease_read(&self, now: Instant) -> Result<Index, Refusal> {
        let early = (!C::READS_LEASE_BEFORE_INDEX).then(|| self.commit_index.get());
        let lease_until = Some(Instant(self.lease_until.get()));
        let commit_index = Index(early.unwrap_or_else(|| self.commit_index.get()));
        // A lease read does not use the term and the leader.
        ReadView { term: Term(0), leader: None, commit_index, lease_until }.lease_read(now)
    }

    /// How long the lease still lasts.
    #[must_use]
    pub fn lease_left(&self, now: Instant) -> Duration {
        Duration(self.lease_until.get().saturating_sub(now.0))
    }

    /// Records that the state machine has applied everything up to `index`.
    pub fn applied(&self, index: Index) {
        self.applied.put(index.0);
    }

    /// The last entry that the state machine has applied.
    #[must_use]
    pub fn last_applied(&self) -> Index {
        Index(self.applied.get())
    }
}
