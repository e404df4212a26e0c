//! Keeps the latest outcomes of a follower's state machine while forwarded commands wait. If the leader's
//! state machine is slow, the leader names a command's entry, and the follower answers from here.

use std::collections::VecDeque;
use std::sync::Mutex;

use quorate_spec::EntryId;
use tokio::sync::Notify;

use crate::machine::sessions::CommandOutcome;
use crate::runtime::lock::lock;

/// The memory of all kept outcomes. If an outcome is gone, its client waits for the leader's answer.
const MOST_BYTES: usize = 16 << 20;

/// The outcomes of the latest commands that have no client on this node, in the order of the log.
#[derive(Debug, Default)]
pub(crate) struct RecentOutcomes {
    kept: Mutex<Kept>,
    grown: Notify,
}

#[derive(Debug, Default)]
struct Kept {
    outcomes: VecDeque<(EntryId, CommandOutcome)>,
    bytes: usize,
    /// The number of forwarded commands that wait.
    waiting: usize,
}

impl RecentOutcomes {
    /// Keeps outcomes until the returned value is dropped.
    pub(crate) fn expect(&self) -> ExpectedOutcome<'_> {
        lock(&self.kept).waiting += 1;
        ExpectedOutcome(self)
    }

    pub(crate) fn add(&self, outcomes: Vec<(EntryId, CommandOutcome)>) {
        let mut kept = lock(&self.kept);
        if kept.waiting == 0 {
            return;
        }

        kept.bytes += outcomes.iter().map(weight).sum::<usize>();
        kept.outcomes.extend(outcomes);
        while kept.bytes > MOST_BYTES
            && let Some(oldest) = kept.outcomes.pop_front()
        {
            kept.bytes -= weight(&oldest);
        }

        drop(kept);
        self.grown.notify_waiters();
    }
}

fn weight(kept: &(EntryId, CommandOutcome)) -> usize {
    size_of_val(kept) + kept.1.as_ref().map_or(0, Vec::capacity)
}

/// See [`RecentOutcomes::expect`].
pub(crate) struct ExpectedOutcome<'a>(&'a RecentOutcomes);

impl ExpectedOutcome<'_> {
    /// Waits for the outcome of this entry. It never comes if another entry takes the index.
    pub(crate) async fn of(&self, entry: EntryId) -> CommandOutcome {
        loop {
            let grown = self.0.grown.notified();
            if let Some(outcome) = self.find(entry) {
                return outcome;
            }
            grown.await;
        }
    }

    fn find(&self, entry: EntryId) -> Option<CommandOutcome> {
        let outcomes = &lock(&self.0.kept).outcomes;
        let place = outcomes.partition_point(|(id, _)| id.index < entry.index);
        outcomes.get(place).filter(|(id, _)| *id == entry).map(|(_, outcome)| outcome.clone())
    }
}

impl Drop for ExpectedOutcome<'_> {
    fn drop(&mut self) {
        let mut kept = lock(&self.0.kept);
        kept.waiting -= 1;
        if kept.waiting == 0 {
            kept.outcomes.clear();
            kept.bytes = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_spec::{Index, Term};

    use super::*;

    fn id(term: u64, index: u64) -> EntryId {
        EntryId { term: Term(term), index: Index(index) }
    }

    #[test]
    fn only_the_very_entry_answers_and_memory_is_bounded() {
        let outcomes = RecentOutcomes::default();
        outcomes.add(vec![(id(1, 1), Ok(vec![1]))]);
        let expected = outcomes.expect();
        outcomes.add(vec![(id(1, 2), Ok(vec![2])), (id(2, 3), Ok(vec![3]))]);
        let found = [id(1, 1), id(1, 2), id(1, 3)].map(|entry| expected.find(entry));
        assert_eq!(found, [None, Some(Ok(vec![2])), None]);
        outcomes.add((4..40).map(|index| (id(2, index), Ok(vec![0; 1 << 20]))).collect());
        assert!(expected.find(id(2, 20)).is_none() && expected.find(id(2, 39)).is_some());
        drop(expected);
        assert_eq!(outcomes.expect().find(id(2, 39)), None);
    }
}
