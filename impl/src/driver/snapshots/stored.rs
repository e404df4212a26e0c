//! The part of [`Snapshots`] that concerns the node's own disk. A new snapshot replaces a damaged or lost one, and
//! a cut makes a damaged part of the log obsolete.

use quorate_spec::{EntryId, Index, Input, Instant, Node, Rules, Sound, Term};

use super::{Facts, Lack, PATIENCE, Retry, SnapshotAction, Snapshots};
use crate::runtime::safeguards::Safeguard;
use crate::storage::stored_files::Remedy;

/// A loss goes from `Lacking` over `Restored` to `None`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
enum Loss {
    #[default]
    None,
    /// The machine has no state. The node had this term on its disk when it noticed.
    Lacking(Term),
    /// The machine has a peer's snapshot, and the disk does not yet.
    Restored,
}

/// An index is that of a snapshot's last entry.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct StoredSnapshots {
    /// The latest snapshot that the storage has got.
    submitted: Index,
    /// The latest one that the storage has kept or abandoned.
    finished: Index,
    durable: Index,
    /// The latest one that the protocol knows.
    compacted: Index,
    is_rewriting: bool,
    /// The latest damaged snapshot, while the log may begin with it. The storage may still be writing it.
    damaged: Option<Index>,
    /// The log is damaged, up to this entry at most.
    damaged_log: Option<Index>,
    /// Operators wait for a snapshot that covers this entry.
    requested: Option<Index>,
    loss: Loss,
    retry: Retry,
    /// While snapshots fail, the log waits for them until then.
    holds_until: Option<Instant>,
    holds_log: bool,
}

impl Snapshots {
    /// Whether the storage writes a snapshot. The driver takes no result from the machine meanwhile, or a fast
    /// machine would fill the disk.
    pub(crate) fn is_writing(&self) -> bool {
        self.stored.is_writing()
    }

    /// Whether the log waits for a snapshot: a leader takes no proposals, and a follower no entries.
    pub(crate) fn holds_log(&self) -> bool {
        self.stored.holds_log
    }

    /// Whether the snapshot is lost, and no other one is durable.
    pub(crate) fn is_lost(&self) -> bool {
        self.stored.loss != Loss::None
    }

    /// Whether the protocol hears of a peer's copy. The copy's term must not disturb a node that has its state.
    pub(crate) fn takes_copies(&self) -> bool {
        matches!(self.stored.loss, Loss::Lacking(_)) && Safeguard::TellsKnownCommit.is_on()
    }

    /// What to ask the peers for, while the machine has no state.
    pub(crate) fn lack(&self, node: &Node) -> Option<Lack> {
        self.stored.lack(node)
    }

    /// The last entry of the latest snapshot that the protocol knows.
    pub(crate) fn compacted(&self) -> Index {
        self.stored.compacted
    }
}

impl StoredSnapshots {
    pub(super) fn new(base: Index) -> Self {
        Self { submitted: base, finished: base, durable: base, compacted: base, ..Self::default() }
    }

    pub(super) fn lose(&mut self, node: &Node) {
        self.loss = Loss::Lacking(node.current_term());
        self.damaged = Some(self.durable);
    }

    pub(super) fn lack(&self, node: &Node) -> Option<Lack> {
        let Loss::Lacking(term) = self.loss else { return None };
        let log = node.log();
        Some(Lack { lost: log.base(), last: log.last().index, life: 0, term: Some(term) })
    }

    pub(super) fn arrived(&mut self, last: EntryId, facts: &Facts) -> Vec<SnapshotAction> {
        let is_committed =
            last.index <= facts.node.commit_index() || !Safeguard::TellsKnownCommit.is_on();
        let fits = is_committed && Sound.replaces_lost_snapshot(facts.node.log(), last);
        if !fits || self.lack(facts.node).is_none() {
            return Vec::new();
        }

        self.loss = Loss::Restored;
        self.store(last.index, true, facts).into_iter().chain([SnapshotAction::Restore]).collect()
    }

    pub(super) fn installed(&mut self, last: Index) {
        self.submitted = last;
        self.compacted = last;
        if self.loss != Loss::None {
            self.loss = Loss::Restored;
        }
    }

    /// If the machine has applied nothing new, the last snapshot is written again: its files may have rotted.
    pub(super) fn operator_asks(&mut self, facts: &Facts) -> Option<SnapshotAction> {
        let applied = facts.applied;
        let has_state = self.lack(facts.node).is_none();
        let can_rewrite = facts.settings.can_rewrite && self.submitted > Index::ZERO;
        if has_state && (can_rewrite || applied > self.finished) {
            self.requested = Some(applied);
            return None;
        }

        let is_durable = has_state && applied <= self.durable;
        Some(SnapshotAction::Answer { last: applied.max(self.durable), is_durable })
    }

    pub(super) fn damaged(&mut self, remedy: Remedy, node: &Node) {
        match remedy {
            Remedy::Snapshot(last) => self.damaged = self.damaged.max(Some(last)),
            Remedy::Compaction => _ = self.damaged_log.get_or_insert(node.log().last().index),
        }
    }

    /// Without the pause, a disk that damages each snapshot would be written to all the time.
    pub(super) fn unreadable(&mut self, last: Index, facts: &Facts) {
        self.damaged(Remedy::Snapshot(last), facts.node);
        self.retry.fail(facts);
    }

    /// What the storage does with a new snapshot. It takes each last entry only once, even if it abandons it.
    pub(super) fn store(
        &mut self,
        last: Index,
        has_data: bool,
        facts: &Facts,
    ) -> Option<SnapshotAction> {
        if last > self.submitted {
            self.submitted = last;
            return Some(SnapshotAction::Keep);
        }

        let was_abandoned = last > self.durable && Safeguard::RewritesAbandonedSnapshots.is_on();
        // With data in the place of a stub, a broken transfer needs no further snapshot.
        let replaces_stub = has_data && facts.settings.is_durable;
        let repeats = was_abandoned
            || replaces_stub
            || self.damaged == Some(last)
            || self.requested.is_some();

        self.is_rewriting = facts.settings.can_rewrite && last == self.submitted && repeats;
        if self.is_rewriting { Some(SnapshotAction::Rewrite) } else { None }
    }

    pub(super) fn not_taken(&mut self, last: Index, facts: &Facts) -> Option<SnapshotAction> {
        // A durable machine fails only with data for a peer. Its stubs need no pause.
        if facts.settings.is_durable { self.answer(last, false) } else { self.failed(last, facts) }
    }

    pub(super) fn reported(
        &mut self,
        kept: Index,
        abandoned: Index,
        facts: &Facts,
    ) -> impl Iterator<Item = SnapshotAction> + use<> {
        let success = if kept > self.finished { self.kept(kept) } else { None };
        self.finished = self.finished.max(kept);

        let failure = if abandoned > self.finished { self.failed(abandoned, facts) } else { None };
        self.finished = self.finished.max(abandoned);
        success.into_iter().chain(failure)
    }

    pub(super) fn rewritten(
        &mut self,
        last: Index,
        is_durable: bool,
        facts: &Facts,
    ) -> Option<SnapshotAction> {
        self.is_rewriting = false;
        if !is_durable {
            return self.failed(last, facts);
        }

        self.damaged.take_if(|damaged| *damaged == last);
        self.kept(last)
    }

    fn kept(&mut self, last: Index) -> Option<SnapshotAction> {
        // A leader's snapshot has overtaken this one.
        if last < self.compacted {
            return None;
        }

        self.durable = last;
        self.loss = Loss::None;
        self.retry = Retry::default();
        self.holds_until = None;
        self.answer(last, true)
    }

    fn failed(&mut self, last: Index, facts: &Facts) -> Option<SnapshotAction> {
        self.retry.fail(facts);
        self.holds_until.get_or_insert(facts.in_timeouts(PATIENCE));
        self.answer(last, false)
    }

    /// The answer for the operators, if any wait. Those who need a later snapshot go on waiting.
    fn answer(&mut self, last: Index, is_durable: bool) -> Option<SnapshotAction> {
        let wanted = self.requested?;
        if wanted <= last {
            self.requested = None;
        }
        Some(SnapshotAction::Answer { last, is_durable })
    }

    /// The log waits only for a snapshot that can come. A follower needs further entries to learn of a commit,
    /// and a disk that cannot hold the data still serves until it is full.
    pub(super) fn hold_log(&mut self, facts: &Facts) {
        let has_hope = self.holds_until.is_none_or(|until| facts.now < until);
        self.holds_log = facts.is_full
            && self.snapshot_can_come(facts)
            && has_hope
            && Safeguard::HoldsLog.is_on();
    }

    fn snapshot_can_come(&self, facts: &Facts) -> bool {
        let node = facts.node;
        let end = if node.is_leader() { node.log().last().index } else { node.commit_index() };
        end > self.compacted && facts.settings.is_on && self.lack(node).is_none()
    }

    /// Cuts the log at the durable snapshot. Followers delay that, unless the disk is small or damaged.
    pub(super) fn cut(
        &mut self,
        facts: &Facts,
        is_needed: impl Fn(Index) -> bool,
    ) -> Option<Input> {
        self.forget_obsolete_damage(facts.node);

        let index = self.durable;
        let is_new = index > self.compacted;
        let is_committed = index <= facts.node.commit_index();
        let is_intact = self.damaged < Some(index);
        if !(is_new && is_committed && is_intact) {
            return None;
        }

        let is_urgent = self.damaged.or(self.damaged_log).or(facts.needs_room).is_some();
        if !is_urgent && is_needed(index) {
            return None;
        }

        self.compacted = index;
        Some(Input::SnapshotTaken { index })
    }

    /// Damage no longer matters once the log begins after it.
    fn forget_obsolete_damage(&mut self, node: &Node) {
        let compacted = self.compacted;
        self.damaged.take_if(|last| *last < compacted);

        // A leader may have replaced the end of the log.
        let damaged_log = self.damaged_log.map(|last| last.min(node.log().last().index));
        self.damaged_log = damaged_log.filter(|last| *last > compacted);
    }

    /// The snapshot with which the log begins, if it is this node's state and no damage is known.
    pub(super) fn intact(&self, facts: &Facts) -> Option<Index> {
        let base = facts.node.log().base().index;
        let is_own = self.loss == Loss::None && facts.applied >= base.max(Index(1));
        let is_whole = base > Index::ZERO && self.damaged < Some(base);
        if is_own && is_whole && (facts.is_sendable)() { Some(base) } else { None }
    }

    /// Whether the machine has a state that is worth a snapshot, and the storage is free for it.
    pub(super) fn is_ready(&self, facts: &Facts) -> bool {
        self.lack(facts.node).is_none()
            && !self.is_writing()
            && facts.applied >= self.submitted.max(Index(1))
    }

    pub(super) fn wants_snapshot(&self, facts: &Facts) -> bool {
        let is_reached = |last: Index| self.durable < last && last <= facts.applied;
        let is_needed = self.damaged >= Some(self.durable)
            || self.damaged_log.is_some_and(is_reached)
            || facts.needs_room.is_some_and(is_reached);

        let can_store = facts.settings.can_rewrite || facts.applied > self.submitted;
        let is_on = facts.settings.is_on || self.loss == Loss::Restored;
        let may_try = is_on && can_store && self.retry.is_due(facts);
        self.requested.is_some() || (is_needed && may_try)
    }

    fn is_writing(&self) -> bool {
        self.finished < self.submitted || self.is_rewriting
    }

    pub(super) fn is_busy(&self) -> bool {
        self.holds_log || self.damaged.or(self.damaged_log).or(self.requested).is_some()
    }

    #[cfg(test)]
    pub(super) fn timers(&mut self) -> impl Iterator<Item = &mut Instant> {
        self.retry.paused_until.iter_mut().chain(&mut self.holds_until)
    }
}
