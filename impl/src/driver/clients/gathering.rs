//! Decides which proposals share a write. One write for many clients costs much less than one for each.
//!
//! Clients that were answered together ask again together, so the driver lets them run before it proposes.
//!
//! A straggler that gets a write of its own stays one for good, and each of its syncs delays all others. So it waits
//! for their answers, and joins them. Its own answer could not come before theirs, so it loses at most one commit.
//! That is only worth it while the syncs take most of a commit, and not a long link or a slow state machine.

use quorate_spec::{Duration, Index, Instant};

/// Fewer clients gain less from a shared write than a straggler loses.
const LEAST_PROPOSALS: usize = 4;

/// A write is *quick* if its clients have their answers within the time of so many of the leader's syncs.
const QUICK_IN_SYNCS: u64 = 4;

/// A write of many clients, which have no answers yet.
#[derive(Clone, Copy)]
struct SharedWrite {
    count: usize,
    last: Index,
    slow_at: Instant,
}

/// Watches one shared write at a time.
#[derive(Default)]
pub(crate) struct Gathering {
    awaited: Option<SharedWrite>,
    was_quick: bool,
    /// The clients that are likely to join the next write.
    expected: usize,
}

impl Gathering {
    /// A write of `count` proposals ends at `last`. With `most` of them, nobody could have joined it.
    /// The leader's recent writes have each needed `sync` to reach its disk.
    pub(crate) fn proposed(
        &mut self,
        count: usize,
        most: usize,
        last: Index,
        now: Instant,
        sync: Duration,
    ) {
        self.expected = 0;
        if (LEAST_PROPOSALS..most).contains(&count) {
            // In simulated time, a sync and a commit may both take no time.
            let slow_at = now.after(Duration(sync.0.saturating_mul(QUICK_IN_SYNCS).max(1)));
            self.awaited.get_or_insert(SharedWrite { count, last, slow_at });
        }
    }

    /// So many clients get their answers now, for entries up to `last`. Further ones are `queued`.
    pub(crate) fn answered(&mut self, clients: usize, last: Index, queued: usize, now: Instant) {
        self.expected = self.expected.max(queued) + clients;
        if let Some(write) = self.awaited.take_if(|write| write.last <= last) {
            self.was_quick = now < write.slow_at;
        }
    }

    /// The node no longer leads, so the watched write may never be answered.
    pub(crate) fn forget(&mut self) {
        *self = Gathering::default();
    }

    /// Until when the `queued` proposals wait, if they do. If they outnumber the watched write, they are
    /// no stragglers.
    pub(crate) fn held_until(&self, queued: usize, now: Instant) -> Option<Instant> {
        let write = self.awaited?;
        (self.was_quick && queued <= write.count && now < write.slow_at).then_some(write.slow_at)
    }

    /// Whether so many proposals are all that will come soon. More than expected may be the start of a crowd.
    pub(crate) fn is_complete(&self, taken: usize) -> bool {
        taken == self.expected
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOST: usize = 256;
    const SYNC: Duration = Duration(500_000);

    fn at(micros: u64) -> Instant {
        Instant(micros * 1_000)
    }

    /// The last shared write took so many microseconds. At 10 ms, the next write has `count` proposals.
    fn after(micros: u64, count: usize) -> Gathering {
        let mut gathering = Gathering::default();
        gathering.proposed(60, MOST, Index(60), at(0), SYNC);
        assert_eq!(gathering.held_until(1, at(1)), None, "no write has been quick yet");

        gathering.answered(60, Index(60), 0, at(micros));
        gathering.proposed(count, MOST, Index(400), at(10_000), SYNC);
        gathering
    }

    #[test]
    fn a_straggler_waits_until_a_quick_shared_write_is_answered() {
        let mut gathering = after(500, 60);
        gathering.answered(59, Index(399), 1, at(10_300));
        assert_eq!(gathering.held_until(1, at(10_400)), Some(at(12_000)));

        gathering.answered(1, Index(400), 1, at(10_500));
        assert_eq!(gathering.held_until(1, at(10_500)), None);
        assert!(!gathering.is_complete(60) && gathering.is_complete(61));
    }

    #[test]
    fn a_slow_disk_gathers_like_a_fast_one_but_a_long_link_holds_nobody() {
        for (sync, commit, holds) in
            [(100, 300, true), (10_000, 30_000, true), (100, 30_000, false)]
        {
            let sync = Duration(sync * 1_000);
            let mut gathering = Gathering::default();
            gathering.proposed(60, MOST, Index(60), at(0), sync);
            gathering.answered(60, Index(60), 0, at(commit));
            gathering.proposed(60, MOST, Index(120), at(commit), sync);
            assert_eq!(gathering.held_until(1, at(commit + 1)).is_some(), holds, "{sync:?}");
        }
    }

    #[test]
    fn a_lone_client_waits_for_nobody_but_the_first_of_a_crowd_does() {
        let mut gathering = Gathering::default();
        assert!(!gathering.is_complete(1));

        gathering.proposed(1, MOST, Index(1), at(0), SYNC);
        gathering.answered(1, Index(1), 0, at(500));
        assert!(gathering.is_complete(1) && !gathering.is_complete(2));
    }

    #[test]
    fn nobody_waits_for_a_few_clients_or_for_a_full_write() {
        for count in [1, LEAST_PROPOSALS - 1, MOST] {
            assert_eq!(after(500, count).held_until(1, at(10_001)), None, "{count}");
        }
    }

    #[test]
    fn a_crowd_does_not_wait_for_a_smaller_write() {
        let gathering = after(500, 60);
        assert!(gathering.held_until(60, at(10_001)).is_some());
        assert_eq!(gathering.held_until(61, at(10_001)), None);
    }

    #[test]
    fn nobody_waits_after_a_slow_write_until_one_is_quick_again() {
        let mut gathering = after(5_000, 60);
        assert_eq!(gathering.held_until(1, at(10_001)), None);

        gathering.answered(60, Index(400), 0, at(10_500));
        gathering.proposed(60, MOST, Index(460), at(11_000), SYNC);
        assert!(gathering.held_until(1, at(11_001)).is_some());
    }

    #[test]
    fn a_write_that_stalls_holds_nobody_and_later_writes_do_not_renew_the_wait() {
        let mut gathering = after(500, 60);
        assert_eq!(gathering.held_until(1, at(12_001)), None);

        gathering.proposed(60, MOST, Index(460), at(12_001), SYNC);
        assert_eq!(gathering.held_until(1, at(12_002)), None);
    }

    #[test]
    fn a_deposed_leader_holds_nobody() {
        let mut gathering = after(500, 60);
        gathering.forget();
        assert_eq!(gathering.held_until(1, at(10_001)), None);
    }
}
