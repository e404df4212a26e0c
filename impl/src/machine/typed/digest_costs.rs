//! Chooses the cheaper way to hash a typed value: in place, or as a clone on another thread.
//!
//! Writes wait for a clone, and they wait for a hash in place. A clone of plain collections takes about as long as
//! their hash, and must then be hashed and freed too. A clone of an `Arc` or of a persistent map costs almost nothing.

use std::time::Duration;

use crate::runtime::clock::processor_time_of;
use crate::runtime::lock::{PlainLock, lock};

/// A shorter clone is not worth saving, and its time is mostly noise.
const SHORTEST_CLONE: Duration = Duration::from_millis(1);
/// Writes may wait so many times as long for a hash in place as they would for a clone.
const LONGEST_WAIT: f64 = 1.5;

/// The processor time of the latest clone and of the latest hash. Both are zero on a system that does not measure it.
#[derive(Default)]
pub(super) struct DigestCosts {
    clone: PlainLock<Duration>,
    hash: PlainLock<Duration>,
}

impl DigestCosts {
    /// A value that grows ends this for one round, which measures its clone anew.
    pub(super) fn favour_hash_in_place(&self) -> bool {
        let clone = *lock(&self.clone);
        clone >= SHORTEST_CLONE && *lock(&self.hash) <= clone.mul_f64(LONGEST_WAIT)
    }

    pub(super) fn measure_clone<T>(&self, work: impl FnOnce() -> T) -> T {
        let (value, time) = processor_time_of(work);
        *lock(&self.clone) = time;
        value
    }

    pub(super) fn measure_hash<T>(&self, work: impl FnOnce() -> T) -> T {
        let (digest, time) = processor_time_of(work);
        *lock(&self.hash) = time;
        digest
    }

    /// A snapshot has replaced the value.
    pub(super) fn forget(&self) {
        *lock(&self.clone) = Duration::ZERO;
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::hint::black_box;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};

    use serde::{Deserialize, Serialize, Serializer};

    use super::*;
    use crate::machine::typed::parts::AnyValue;
    use crate::machine::typed::{SharedValue, State};

    /// Its clone and its hash take so many milliseconds of processor time.
    #[derive(Default, Deserialize)]
    struct Costly<const CLONE: u64, const HASH: u64> {
        number: u8,
        #[serde(skip)]
        clones: Arc<AtomicU32>,
        #[serde(skip)]
        panics: AtomicBool,
    }

    fn work_for(milliseconds: u64) {
        let mut spent = Duration::ZERO;
        while spent < Duration::from_millis(milliseconds) {
            spent += processor_time_of(|| (0..10_000_u64).map(black_box).sum::<u64>()).1;
        }
    }

    impl<const CLONE: u64, const HASH: u64> Clone for Costly<CLONE, HASH> {
        fn clone(&self) -> Self {
            work_for(CLONE);
            self.clones.fetch_add(1, SeqCst);
            Costly { number: self.number, ..Costly::default() }
        }
    }

    impl<const CLONE: u64, const HASH: u64> Serialize for Costly<CLONE, HASH> {
        fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
            assert!(!self.panics.load(SeqCst), "planted");
            work_for(HASH);
            self.number.serialize(out)
        }
    }

    impl<const CLONE: u64, const HASH: u64> State for Costly<CLONE, HASH> {
        type Command = ();
        type Answer = ();

        fn apply(&mut self, (): ()) {}
    }

    /// Counts the clones in three rounds, and checks that each digest matches the value of its round.
    fn clones<const CLONE: u64, const HASH: u64>() -> u32 {
        let shared = Arc::new(SharedValue::<Costly<CLONE, HASH>>::default());
        let digests = [0, 1, 0].map(|number| {
            shared.value.write(|value| value.state.number = number);
            let hash = Arc::clone(&shared).digest();
            shared.value.write(|value| value.state.number = 9);
            hash().expect("the value has a readable form")
        });
        assert_eq!(digests[0], digests[2]);
        assert_ne!(digests[0], digests[1]);
        shared.value.blocking_read(|value| value.state.clones.load(SeqCst))
    }

    #[test]
    fn a_value_is_hashed_in_place_only_if_its_clone_is_as_costly() {
        assert_eq!(clones::<100, 0>(), 1);
        assert_eq!(clones::<2, 100>(), 3);
    }

    #[test]
    fn a_panic_in_place_reaches_only_the_thread_that_takes_the_digest() {
        let shared = Arc::new(SharedValue::<Costly<100, 0>>::default());
        Arc::clone(&shared).digest()().expect("the value has a readable form");
        shared.value.blocking_read(|value| value.state.panics.store(true, SeqCst));
        assert!(std::thread::spawn(shared.digest()).join().is_err());
    }
}
