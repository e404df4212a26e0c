//! Figures about the keys, for `INFO`. They decide no write, so they may differ from node to node.

use super::data::Data;
use super::entry::ClusterMillis;
use super::operation::StoreOperation;

/// The mean time to live is exact for up to so many keys with an end. Of more, it takes a sample of this size.
const SAMPLE: usize = 256;
/// The most keys that are visited for that sample.
const MOST_VISITED: usize = 16 * SAMPLE;

impl Data {
    /// The keys that have expired since this node loaded its snapshot.
    pub(crate) fn expired(&self) -> u64 {
        self.expired
    }

    /// The mean milliseconds that are left to the keys with an end. As in Redis, 0 also stands for unknown.
    pub(crate) fn mean_time_to_live(&self, database: u8, now: ClusterMillis) -> u64 {
        let keys = self.keys(database);
        let ends: Vec<ClusterMillis> = if keys.ending() <= SAMPLE {
            keys.coming_ends().collect()
        } else {
            // The keys are in the order of a hash, so the first ones are a fair sample.
            let visited = keys.items.iter().take(MOST_VISITED);
            visited.filter_map(|it| it.end()).filter(|end| *end >= now).take(SAMPLE).collect()
        };

        let sum: u128 = ends.iter().map(|end| u128::from(end.saturating_sub(now))).sum();
        sum.checked_div(ends.len() as u128).unwrap_or(0) as u64
    }

    /// How many of the keys that these reads name exist, and how many do not.
    pub(crate) fn hits_and_misses(
        &self,
        mut database: u8,
        reads: &[StoreOperation<'_>],
    ) -> [u64; 2] {
        let mut counts = [0, 0];
        for read in reads {
            if let StoreOperation::Select(chosen) = read {
                database = *chosen;
            }
            for key in read.keys().unwrap_or_default() {
                counts[usize::from(!self.has(database, key))] += 1;
            }
        }
        counts
    }
}
