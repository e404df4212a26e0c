//! Decides what one node must log for the comparison, and shows its verdict to the node's other threads.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::{Index, NodeId};
use tokio::sync::watch;
use tracing::{error, info, warn};

use super::dropped_fields::DroppedFields;
use super::{Comparison, ComparisonEntry, Report, Summary};
use crate::runtime::safeguards::Safeguard;

/// The comparison as far as one node has applied it, and that node's own digest.
#[derive(Clone, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct Standing {
    /// `None` if the node takes no part.
    pub(super) id: Option<NodeId>,
    pub(super) comparison: Comparison,
    /// Whether an entry since the last mark calls for another one.
    is_due: bool,
    pub(super) own: OwnDigest,
    /// The value at the latest mark, while a member may still examine it.
    copy: Option<Arc<ValueCopy>>,
    /// Whether the log has a report of the state that this node holds.
    pub(super) has_reported: bool,
    replay: ReplayCheck,
    /// The mark at which this node was found to differ. A node that is removed keeps it.
    pub(crate) differs_since: Option<Index>,
    /// The value of `differs_since` at the latest export of this run.
    pub(super) exported: Option<Index>,
    /// The latest mark at which this node's digest has met another one.
    pub(crate) compared: Index,
    /// How long this node's latest digest took, or would have taken at the pace of background work.
    pub(super) cost: Duration,
}

/// The latest digest of the state that this node holds. A restart or a peer's snapshot brings another state.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(super) enum OwnDigest {
    #[default]
    Missing,
    /// For this mark, or for a state that was replaced since.
    Running(Option<Index>),
    Taken(Index, Option<Summary>),
}

/// Whether this run has reached the state that an earlier one has reported.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
enum ReplayCheck {
    /// The result of an earlier run stays, if the comparison has one.
    #[default]
    Unchecked,
    /// The replay has yet to reach the mark of the last report.
    Pending,
    Passed,
    FailedAt(Index),
}

/// An encoded typed value.
#[derive(PartialEq, Eq, Hash)]
pub(crate) struct ValueCopy {
    pub(crate) bytes: Vec<u8>,
    pub(crate) checksum: u64,
    pub(crate) dropped_fields: DroppedFields,
}

impl fmt::Debug for ValueCopy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a copy of {} bytes", self.bytes.len())
    }
}

/// The entry that a node must log next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Duty {
    Rest,
    Mark,
    /// Only a suspicion calls for a mark, so the mark must have copies.
    Confirm,
    Report(Index, Report),
    Request,
}

/// What happens at one node.
#[derive(Clone, Debug)]
pub(crate) enum StandingEvent {
    Applied(Index, ComparisonEntry),
    /// The node has applied an entry that is not one of the comparison.
    Changed,
    /// The node has restored a snapshot or a checkpoint.
    Restored(Comparison),
    /// The node begins to hash its state at the latest mark.
    Hashing,
    Hashed {
        summary: Option<Summary>,
        copy: Option<Arc<ValueCopy>>,
        cost: Duration,
    },
    /// The log has a report that the node will check.
    Replaying,
    /// An earlier run of the node has reported this for the latest mark, which the node has just hashed.
    Replayed(Option<Summary>),
    /// The node has exported the state that differs since this mark.
    Exported(Index),
}

impl Standing {
    pub(super) fn of(id: Option<NodeId>) -> Standing {
        Standing { id, ..Standing::default() }
    }

    pub(crate) fn step(&mut self, event: StandingEvent) {
        match event {
            StandingEvent::Applied(at, entry) => self.apply(at, entry),
            StandingEvent::Changed => self.is_due = true,
            StandingEvent::Restored(comparison) => {
                let own =
                    if self.is_hashing() { OwnDigest::Running(None) } else { OwnDigest::Missing };
                let Standing { id, differs_since, exported, compared, cost, .. } = *self;
                let kept = Standing { differs_since, exported, compared, cost, ..Standing::of(id) };
                *self = Standing { comparison, own, ..kept };
            }
            StandingEvent::Hashing => self.own = OwnDigest::Running(Some(self.mark())),
            StandingEvent::Hashed { summary, copy, cost } => {
                self.cost = cost;
                self.copy = copy.filter(|_| self.own == OwnDigest::Running(Some(self.mark())));
                self.own = match self.own {
                    OwnDigest::Running(Some(mark)) => OwnDigest::Taken(mark, summary),
                    _ => OwnDigest::Missing,
                };
            }
            StandingEvent::Replaying => self.replay = ReplayCheck::Pending,
            StandingEvent::Replayed(logged) => self.check_replay(logged),
            StandingEvent::Exported(since) => self.exported = Some(since),
        }

        if self.comparison.is_complete() && !self.comparison.awaits_findings() {
            self.copy = None;
        }
        self.take_verdict();
    }

    fn apply(&mut self, at: Index, entry: ComparisonEntry) {
        match entry {
            ComparisonEntry::Mark(_) | ComparisonEntry::TypedMark { .. } => {
                self.is_due = false;
                self.copy = None;
            }
            ComparisonEntry::Request => self.is_due = true,
            ComparisonEntry::Accept => {
                self.is_due = true;
                // A replay also passes the acceptances before the mark that it checks.
                if self.replay != ReplayCheck::Pending {
                    self.replay = ReplayCheck::Passed;
                }
            }
            _ => {}
        }

        // A mark judges the round before it, and then forgets that round's reports.
        let was_reported = self.is_reported();
        self.comparison.step(at, entry);
        self.has_reported |= self.is_reported();

        // The report has named the contradiction, so only a member that has kept its state can have cleared it.
        let serves = self.id.is_some_and(|id| self.is_asked(id) && self.comparison.serves(id));
        if serves && (was_reported || self.is_reported()) {
            self.replay = ReplayCheck::Passed;
        }
    }

    /// Two digests of one node prove something only if its program has encoded the value in the same way. Their
    /// orders prove nothing, because a text may list a hash set.
    fn check_replay(&mut self, logged: Option<Summary>) {
        self.replay = ReplayCheck::Unchecked;
        let (OwnDigest::Taken(mark, Some(own)), Some(logged)) = (self.own, logged) else { return };

        if own.digest.content == logged.digest.content {
            self.replay = ReplayCheck::Passed;
        } else if own.form == logged.form && !self.comparison.evidence.digests_vary {
            self.replay = ReplayCheck::FailedAt(mark);
        }
    }

    fn take_verdict(&mut self) {
        let Comparison { mark, panel, reports, differing, .. } = &self.comparison;
        let Some(id) = self.id.filter(|id| panel.members.contains(id)) else { return };

        self.differs_since = match self.replay {
            ReplayCheck::FailedAt(mark) => Some(mark),
            _ => differing.get(&id).copied(),
        };
        let has_digest = reports.get(&id).is_some_and(Option::is_some);
        if has_digest && reports.values().flatten().count() > 1 {
            self.compared = *mark;
        }
    }

    pub(crate) fn duty(&self, leads: bool) -> Duty {
        let Some(id) = self.id else { return Duty::Rest };
        let contradicts_log = self.contradicts_log();

        match self.own {
            OwnDigest::Running(_) => return Duty::Rest,
            OwnDigest::Taken(mark, summary)
                if mark == self.mark()
                    && self.is_asked(id)
                    && !self.comparison.reports.contains_key(&id) =>
            {
                let report = Report { summary, is_first: !self.has_reported, contradicts_log };
                return Duty::Report(mark, report);
            }
            _ => {}
        }

        let is_known = self.is_reported() && contradicts_log == self.is_known_to_contradict();
        let is_compared = is_known || !Safeguard::ComparesAfterRestarts.is_on();
        let needs_mark = self.is_due || !is_compared || self.comparison.is_undecided();

        if leads && needs_mark {
            Duty::Mark
        } else if leads && self.comparison.has_suspicion() {
            Duty::Confirm
        } else if !is_compared && !self.is_due {
            Duty::Request
        } else {
            Duty::Rest
        }
    }

    /// The members whose copies this node should examine, beside its [duty](Self::duty).
    pub(crate) fn unexamined(&self) -> Vec<NodeId> {
        let id = self.id.filter(|_| self.copy_at(self.mark()).is_some());
        id.map(|id| self.comparison.unexamined_by(id)).unwrap_or_default()
    }

    /// The value behind this node's report for this mark.
    pub(crate) fn copy_at(&self, mark: Index) -> Option<&Arc<ValueCopy>> {
        self.copy.as_ref().filter(|_| mark == self.mark() && self.is_reported())
    }

    /// Whether the latest round has this node's present digest. The node may have logged another one before a restart.
    fn is_reported(&self) -> bool {
        let OwnDigest::Taken(mark, summary) = self.own else { return false };
        let logged = self.id.and_then(|id| self.comparison.reports.get(&id));
        mark == self.mark() && logged == Some(&summary.map(|it| it.digest))
    }

    /// Whether a replay has given this node another state than it had reported before.
    pub(crate) fn contradicts_log(&self) -> bool {
        match self.replay {
            ReplayCheck::Unchecked | ReplayCheck::Pending => self.is_known_to_contradict(),
            ReplayCheck::Passed => false,
            ReplayCheck::FailedAt(_) => true,
        }
    }

    /// Whether the cluster's level must not rise, because an operator may still need the earlier program.
    pub(crate) fn holds_level_down(&self) -> bool {
        self.replay == ReplayCheck::Pending || self.contradicts_log()
    }

    /// Whether this run or an earlier one has replayed wrongly, and no round has cleared the node since.
    pub(crate) fn was_contradicted(&self) -> bool {
        self.contradicts_log() || self.is_known_to_contradict()
    }

    /// Whether the comparison, and so each snapshot, says that this node contradicts its log.
    pub(crate) fn is_known_to_contradict(&self) -> bool {
        self.id.is_some_and(|id| self.comparison.evidence.contradicted.contains(&id))
    }

    /// The entry at which the latest round compares.
    pub(crate) fn mark(&self) -> Index {
        self.comparison.mark
    }

    pub(crate) fn differing(&self) -> BTreeSet<NodeId> {
        let own = self.id.filter(|_| self.contradicts_log());
        self.comparison.differing.keys().copied().chain(own).collect()
    }

    /// The differing members whose replay contradicts their log.
    pub(crate) fn contradicted(&self) -> BTreeSet<NodeId> {
        let own = self.id.filter(|_| self.contradicts_log());
        self.comparison.evidence.contradicted.iter().copied().chain(own).collect()
    }

    pub(crate) fn has_failed_to_hash(&self) -> bool {
        matches!(self.own, OwnDigest::Taken(_, None))
    }

    /// Whether this node should hash its state at the latest mark. One state is hashed at a time.
    pub(super) fn wants_digest(&self) -> bool {
        self.id.is_some_and(|id| self.is_asked(id)) && !self.is_hashing()
    }

    fn is_asked(&self, id: NodeId) -> bool {
        self.comparison.panel.members.contains(&id)
    }

    fn is_hashing(&self) -> bool {
        matches!(self.own, OwnDigest::Running(_))
    }
}

/// The [`Standing`] of a running node.
#[derive(Debug, Default)]
pub(crate) struct SharedStanding {
    standing: watch::Sender<Standing>,
    /// The node's data directory, if it has one.
    pub(super) directory: Option<PathBuf>,
}

impl SharedStanding {
    /// `id` is `None` for a node that takes no part.
    pub(crate) fn new(id: Option<NodeId>, directory: Option<PathBuf>) -> SharedStanding {
        SharedStanding { standing: watch::Sender::new(Standing::of(id)), directory }
    }

    /// Whether this node must not serve.
    pub(crate) fn differs(&self) -> bool {
        self.look(|it| it.differs_since.is_some())
    }

    pub(crate) fn takes_part(&self) -> bool {
        self.look(|it| it.id.is_some())
    }

    pub(crate) fn comparison(&self) -> Comparison {
        self.look(|it| it.comparison.clone())
    }

    /// The query holds a lock, so it must be short.
    pub(crate) fn look<T>(&self, query: impl FnOnce(&Standing) -> T) -> T {
        query(&self.standing.borrow())
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Standing> {
        self.standing.subscribe()
    }

    pub(crate) fn step(&self, event: StandingEvent) {
        // This event comes with each batch.
        if matches!(event, StandingEvent::Changed) && self.look(|it| it.is_due) {
            return;
        }

        let mut change = None;
        let mut copy = None;
        self.standing.send_modify(|standing| {
            let before = standing.differing();
            copy = standing.copy.clone();
            standing.step(event);
            if standing.differing() != before {
                change = Some((before, standing.clone()));
            }
        });

        // Readers need not wait while a large copy is freed.
        drop(copy);
        if let Some((before, standing)) = change {
            log_verdicts(&before, &standing);
        }
    }
}

fn log_verdicts(before: &BTreeSet<NodeId>, standing: &Standing) {
    let Comparison { mark, differing, named, panel, .. } = &standing.comparison;
    let serving = match named {
        Some(named) => format!("no majority agrees, so the copy of node {named} serves"),
        None => "a majority agrees on another state".to_owned(),
    };

    let now = standing.differing();
    for id in now.difference(before) {
        let index = differing.get(id).unwrap_or(mark).0;
        match (standing.id == Some(*id), standing.contradicted().contains(id)) {
            (true, true) => error!(
                index,
                "this node has replayed its log, and reached another state than before its restart. \
                 The node refuses reads and writes. Start the earlier program again, or accept the \
                 new state: see docs/operate/differing-replicas.md"
            ),
            (true, false) => error!(
                index,
                "this node's state differs from the other members' states: {serving}. The node refuses reads \
                 and writes. Its copy may be the right one, so keep its directory, and follow \
                 docs/operate/differing-replicas.md"
            ),
            (false, true) => warn!(
                member = %id, index,
                "a member has replayed its log, and reached another state than before its restart. \
                 Follow docs/operate/differing-replicas.md"
            ),
            (false, false) => warn!(
                member = %id, index,
                "a member's state differs from the other members' states: {serving}. Follow \
                 docs/operate/differing-replicas.md"
            ),
        }
    }

    for id in before.difference(&now).filter(|id| panel.members.contains(id)) {
        info!(member = %id, "a member's state agrees with the copy that serves, so it serves again");
    }
}
