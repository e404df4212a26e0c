//! A small random number generator. Randomness is an input of the protocol, so that a seed repeats
//! a run.

/// SplitMix64 (Steele, Lea, Flood 2014). Good enough for election timeouts; not for secrets.
#[derive(Clone, Debug)]
pub(crate) struct SplitMix(u64);

impl SplitMix {
    pub(crate) fn seeded(seed: u64) -> SplitMix {
        SplitMix(seed)
    }

    /// The next number, uniformly distributed.
    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        z ^ (z >> 31)
    }
}
