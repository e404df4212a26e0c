//! Explains a wrong read.

use quorate_spec::{Index, NodeId, Rules, Token};

use super::explanation::{Draft, Evidence};
use super::tally::committed;

impl<R: Rules> Evidence<'_, R> {
    /// Explains a read that misses committed entries, or that goes beyond them.
    pub(crate) fn stale_read(&self, draft: &mut Draft) -> Option<()> {
        let last = self.after.history.last_committed();
        if let Some(lease) = self.leases[self.step].iter().find(|lease| lease.index < last) {
            draft.say(format!(
                "n{} would use its lease to serve reads at entry {}, although entry {last} is \
                 committed.",
                lease.holder, lease.index
            ));
            draft.mark([lease.holder], &format!("serves reads at entry {}", lease.index));
            self.missed(draft, last);
            self.lease_cause(draft, lease.holder);
            return Some(());
        }

        // Without the index of the answer, the run does not say which read is wrong.
        let served = self.served?;
        let server = self.answered().map(|((server, _), _)| server).or(self.actor)?;
        draft.mark([server], "answers the read");

        if self.reads_ahead() {
            draft.say(format!(
                "n{server} answers a read at entry {served}, which is not committed. The last committed one is {last}."
            ));
        } else if let Some(((_, token), known)) = self.answered() {
            draft.say(format!(
                "n{server} answers its read {token} at an index that is too low: entry {known} \
                 was already committed when the client asked."
            ));
            self.missed(draft, known);
        } else {
            draft.say(format!(
                "n{server} answers a read in the step in which the client asks, so no other server has \
                 confirmed since then that n{server} leads. It answers at entry {served}, but entry {last} is committed."
            ));
            self.missed(draft, last);
        }
        Some(())
    }

    /// Says who has committed the entry that the read misses.
    fn missed(&self, draft: &mut Draft, index: Index) {
        if let Some(commit) = self.commit_of(index) {
            draft.say(committed(commit));
            draft.mark(commit.holders.iter().copied(), &format!("counted for entry {index}"));
        }
    }

    /// The latest read that was answered in this step, with the index that was committed when the client
    /// requested it.
    fn answered(&self) -> Option<((NodeId, Token), Index)> {
        let waits = |read| self.after.history.reads.contains_key(read);
        let answered = self.before.history.reads.iter().filter(|(read, _)| !waits(*read));
        answered.map(|(read, known)| (*read, *known)).max_by_key(|(_, known)| *known)
    }

    /// Whether no lease and no answer of this step misses a committed entry. The read then goes too far.
    pub(crate) fn reads_ahead(&self) -> bool {
        let last = self.after.history.last_committed();
        let has_stale_lease = self.leases[self.step].iter().any(|lease| lease.index < last);
        !has_stale_lease && self.served.is_some_and(|index| index > last)
    }
}
