//! Keeps the latest outcomes of a follower's state machine while forwarded commands wait. If the leader's
//! state machine is slow, the leader names a command's entry, and the follower answers from here.

use std::collections::VecDeque;

use quorate_spec::EntryId;
use quorate_sync::AwaitedValue;

use crate::machine::sessions::CommandOutcome;

/// The memory of all kept outcomes. If an outcome is gone, its client waits for the leader's answer.
const MOST_BYTES: usize = 16 << 20;

/// The outcomes of the latest commands that have no client on this node, in the order of the log.
#[derive(Debug, Default)]
pub(crate) struct RecentOutcomes(AwaitedValue<Kept>);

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
        self.0.quietly(|kept| kept.waiting += 1);
        ExpectedOutcome(&self.0)
    }

    pub(crate) fn add(&self, outcomes: Vec<(EntryId, CommandOutcome)>) {
        self.0.change(|kept| kept.add(outcomes));
    }
}

impl Kept {
    fn add(&mut self, outcomes: Vec<(EntryId, CommandOutcome)>) {
        if self.waiting == 0 {
            return;
        }

        self.bytes += outcomes.iter().map(weight).sum::<usize>();
        self.outcomes.extend(outcomes);
        while self.bytes > MOST_BYTES
            && let Some(oldest) = self.outcomes.pop_front()
        {
            self.bytes -= weight(&oldest);
        }
    }

    fn find(&self, entry: EntryId) -> Option<CommandOutcome> {
        let place = self.outcomes.partition_point(|(id, _)| id.index < entry.index);
        self.outcomes.get(place).filter(|(id, _)| *id == entry).map(|(_, outcome)| outcome.clone())
    }
}

fn weight(kept: &(EntryId, CommandOutcome)) -> usize {
    size_of_val(kept) + kept.1.as_ref().map_or(0, Vec::capacity)
}

/// See [`RecentOutcomes::expect`].
pub(crate) struct ExpectedOutcome<'a>(&'a AwaitedValue<Kept>);

impl ExpectedOutcome<'_> {
    /// Waits for the outcome of this entry. It never comes if another entry takes the index.
    pub(crate) async fn of(&self, entry: EntryId) -> CommandOutcome {
        self.0.wait_for(|kept| kept.find(entry)).await
    }
}

impl Drop for ExpectedOutcome<'_> {
    fn drop(&mut self) {
        self.0.quietly(|kept| {
            kept.waiting -= 1;
            if kept.waiting == 0 {
                kept.outcomes.clear();
                kept.bytes = 0;
            }
        });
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
        let find = |entry| outcomes.0.quietly(|kept| kept.find(entry));
        outcomes.add(vec![(id(1, 1), Ok(vec![1]))]);
        let expected = outcomes.expect();
        outcomes.add(vec![(id(1, 2), Ok(vec![2])), (id(2, 3), Ok(vec![3]))]);
        let found = [id(1, 1), id(1, 2), id(1, 3)].map(find);
        assert_eq!(found, [None, Some(Ok(vec![2])), None]);
        outcomes.add((4..40).map(|index| (id(2, index), Ok(vec![0; 1 << 20]))).collect());
        assert!(find(id(2, 20)).is_none() && find(id(2, 39)).is_some());
        drop(expected);
        assert_eq!(find(id(2, 39)), None);
    }
}
