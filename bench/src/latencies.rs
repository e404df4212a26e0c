//! A histogram of latencies. It takes a fixed amount of memory, because there are millions of them.

use std::time::Duration;

/// Bits of precision: each bucket is about 3 % wide.
const FINE: u32 = 5;

/// Counts latencies in nanoseconds.
pub struct Latencies {
    counts: Vec<u64>,
    all: u64,
}

impl Latencies {
    pub fn new() -> Latencies {
        Latencies { counts: vec![0; bucket(u64::MAX) + 1], all: 0 }
    }

    pub fn add(&mut self, took: Duration) {
        let nanoseconds = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        self.counts[bucket(nanoseconds)] += 1;
        self.all += 1;
    }

    pub fn merge(&mut self, others: &Latencies) {
        self.counts.iter_mut().zip(&others.counts).for_each(|(count, more)| *count += more);
        self.all += others.all;
    }

    pub fn len(&self) -> u64 {
        self.all
    }

    /// The latency that this share of all operations did not exceed.
    pub fn at(&self, share: f64) -> Duration {
        let target = (self.all as f64 * share) as u64;
        let mut seen = 0;
        let reached = self.counts.iter().position(|count| {
            seen += count;
            seen > target
        });
        reached.map_or(Duration::ZERO, |bucket| Duration::from_nanos(highest(bucket)))
    }
}

/// The bucket of a number. Small numbers have exact buckets, larger ones are grouped by their first
/// bits.
fn bucket(number: u64) -> usize {
    let dropped_bits = (u64::BITS - number.leading_zeros()).saturating_sub(FINE + 1);
    ((u64::from(dropped_bits) << FINE) + (number >> dropped_bits)) as usize
}

/// The highest number in this bucket.
fn highest(bucket: usize) -> u64 {
    let coarse = bucket as u64 >> FINE;
    let fine = bucket as u64 & ((1 << FINE) - 1);
    match coarse {
        0 => fine,
        // The lower bits are all ones.
        _ => (((1 << FINE) + fine) << (coarse - 1)) | ((1 << (coarse - 1)) - 1),
    }
}
