//! Decides when new proposals stay in their queue, so that they share a write with later ones.
//!
//! Clients that were answered together ask again together. A straggler that gets a write of its own
//! stays one for good, and each of its syncs delays all others. So it waits for their answers, and joins them.
//!
//! Its own answer could not come before theirs, so it loses at most one commit. That is only worth it while
//! commits are quick. So a wait ends after [`QUICK`], and nobody waits again until a write has been quick.

use quorate_spec::{Duration, Index, Instant};

/// Fewer clients gain less from a shared write than a straggler loses.
const LEAST_PROPOSALS: usize = 4;

/// A write is quick if its clients have their answers within this time.
const QUICK: Duration = Duration(2_000_000);

/// A write of many clients, which have no answers yet.
#[derive(Clone, Copy)]
struct SharedWrite {
    count: usize,
    last: Index,
    proposed_at: Instant,
}

impl SharedWrite {
    fn slow_at(self) -> Instant {
        self.proposed_at.after(QUICK)
    }
}

/// Watches one shared write at a time.
#[derive(Default)]
pub(crate) struct ProposalHold {
    awaited: Option<SharedWrite>,
    was_quick: bool,
}

impl ProposalHold {
    /// A write of `count` proposals ends at `last`. With `most` of them, nobody could have joined it.
    pub(crate) fn proposed(&mut self, count: usize, most: usize, last: Index, now: Instant) {
        if (LEAST_PROPOSALS..most).contains(&count) {
            self.awaited.get_or_insert(SharedWrite { count, last, proposed_at: now });
        }
    }

    /// The last entry of the watched write.
    pub(crate) fn awaited(&self) -> Option<Index> {
        self.awaited.map(|write| write.last)
    }

    /// All clients of the watched write have their answers.
    pub(crate) fn answered(&mut self, now: Instant) {
        self.was_quick = self.awaited.take().is_some_and(|write| now < write.slow_at());
    }

    /// The node no longer leads, so the watched write may never be answered.
    pub(crate) fn forget(&mut self) {
        *self = ProposalHold::default();
    }

    /// Until when the `queued` proposals wait, if they do. If they outnumber the watched write, they are
    /// no stragglers.
    pub(crate) fn end(&self, queued: usize, now: Instant) -> Option<Instant> {
        let write = self.awaited?;
        (self.was_quick && queued <= write.count && now < write.slow_at()).then(|| write.slow_at())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOST: usize = 256;

    fn at(micros: u64) -> Instant {
        Instant(micros * 1_000)
    }

    /// The last shared write took so many microseconds. At 10 ms, the next write has `count` proposals.
    fn after(micros: u64, count: usize) -> ProposalHold {
        let mut hold = ProposalHold::default();
        hold.proposed(60, MOST, Index(60), at(0));
        assert_eq!(hold.end(1, at(1)), None, "no write has been quick yet");

        hold.answered(at(micros));
        hold.proposed(count, MOST, Index(400), at(10_000));
        hold
    }

    #[test]
    fn a_straggler_waits_until_a_quick_shared_write_is_answered() {
        let mut hold = after(500, 60);
        assert_eq!(hold.end(1, at(10_400)), Some(at(12_000)));
        assert_eq!(hold.awaited(), Some(Index(400)));

        hold.answered(at(10_500));
        assert_eq!(hold.end(1, at(10_500)), None);
    }

    #[test]
    fn nobody_waits_for_a_few_clients_or_for_a_full_write() {
        for count in [1, LEAST_PROPOSALS - 1, MOST] {
            assert_eq!(after(500, count).end(1, at(10_001)), None, "{count}");
        }
    }

    #[test]
    fn a_crowd_does_not_wait_for_a_smaller_write() {
        let hold = after(500, 60);
        assert!(hold.end(60, at(10_001)).is_some());
        assert_eq!(hold.end(61, at(10_001)), None);
    }

    #[test]
    fn nobody_waits_after_a_slow_write_until_one_is_quick_again() {
        let mut hold = after(5_000, 60);
        assert_eq!(hold.end(1, at(10_001)), None);

        hold.answered(at(10_500));
        hold.proposed(60, MOST, Index(460), at(11_000));
        assert!(hold.end(1, at(11_001)).is_some());
    }

    #[test]
    fn a_write_that_stalls_holds_nobody_and_later_writes_do_not_renew_the_wait() {
        let mut hold = after(500, 60);
        assert_eq!(hold.end(1, at(12_001)), None);

        hold.proposed(60, MOST, Index(460), at(12_001));
        assert_eq!(hold.end(1, at(12_002)), None);
    }

    #[test]
    fn a_deposed_leader_holds_nobody() {
        let mut hold = after(500, 60);
        hold.forget();
        assert_eq!((hold.end(1, at(10_001)), hold.awaited()), (None, None));
    }
}
