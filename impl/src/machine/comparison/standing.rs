//! Decides what one node must log for the comparison, and shows its verdict to the node's other threads.

#![expect(clippy::disallowed_types, reason = "an atomic mirrors the verdict, for reads")]

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_spec::{Index, NodeId};
use tokio::sync::watch;
use tracing::{error, info, warn};

use super::{Comparison, ComparisonEntry, Digest};
use crate::runtime::safeguards::Safeguard;

/// The comparison as far as one node has applied it, and that node's own digest.
#[derive(Clone, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct Standing {
    /// `None` if the node takes no part.
    id: Option<NodeId>,
    pub(crate) comparison: Comparison,
    /// Whether an entry since the last mark calls for another one.
    is_due: bool,
    pub(super) own: OwnDigest,
    /// The mark at which this node was found to differ. A node that is removed keeps it.
    pub(super) differs_since: Option<Index>,
    /// The latest mark at which this node's digest has met another one.
    pub(crate) compared: Index,
    /// How long this node's latest digest took, or would have taken at the pace of background work.
    pub(crate) cost: Duration,
}

/// The latest digest of the state that this node holds. A restart or a peer's snapshot brings another state.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(super) enum OwnDigest {
    #[default]
    Missing,
    /// For this mark, or for a state that was replaced since.
    Running(Option<Index>),
    Taken(Index, Option<Digest>),
}

/// The entry that a node must log next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Duty {
    Rest,
    Mark,
    Report(Index, Option<Digest>),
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
    Hashed(Option<Digest>, Duration),
}

impl Standing {
    pub(super) fn of(id: Option<NodeId>) -> Standing {
        Standing { id, ..Standing::default() }
    }

    pub(crate) fn step(&mut self, event: StandingEvent) {
        match event {
            StandingEvent::Applied(at, entry) => {
                match entry {
                    ComparisonEntry::Mark(_) => self.is_due = false,
                    ComparisonEntry::Request => self.is_due = true,
                    ComparisonEntry::Report { .. } => {}
                }
                self.comparison.step(at, entry);
            }
            StandingEvent::Changed => self.is_due = true,
            StandingEvent::Restored(comparison) => {
                self.comparison = comparison;
                self.is_due = false;
                self.own =
                    if self.is_hashing() { OwnDigest::Running(None) } else { OwnDigest::Missing };
            }
            StandingEvent::Hashing => self.own = OwnDigest::Running(Some(self.mark())),
            StandingEvent::Hashed(digest, cost) => {
                self.cost = cost;
                self.own = match self.own {
                    OwnDigest::Running(Some(mark)) => OwnDigest::Taken(mark, digest),
                    _ => OwnDigest::Missing,
                };
            }
        }
        self.take_verdict();
    }

    fn take_verdict(&mut self) {
        let Comparison { mark, panel, reports, differing, .. } = &self.comparison;
        let Some(id) = self.id.filter(|id| panel.members.contains(id)) else { return };

        self.differs_since = differing.get(&id).copied();
        let has_digest = reports.get(&id).is_some_and(Option::is_some);
        if has_digest && reports.values().flatten().count() > 1 {
            self.compared = *mark;
        }
    }

    pub(crate) fn duty(&self, leads: bool) -> Duty {
        let Some(id) = self.id else { return Duty::Rest };
        let logged = self.comparison.reports.get(&id);

        let is_reported = match self.own {
            OwnDigest::Running(_) => return Duty::Rest,
            OwnDigest::Taken(mark, digest) if mark == self.mark() && self.is_asked(id) => {
                // A report that differs is one of an earlier run of this node.
                let Some(logged) = logged else { return Duty::Report(mark, digest) };
                *logged == digest
            }
            _ => false,
        };
        let is_compared = is_reported || !Safeguard::ComparesAfterRestarts.is_on();

        if leads && (self.is_due || !is_compared || self.comparison.is_undecided()) {
            Duty::Mark
        } else if !is_compared && !self.is_due {
            Duty::Request
        } else {
            Duty::Rest
        }
    }

    /// The entry at which the latest round compares.
    pub(crate) fn mark(&self) -> Index {
        self.comparison.mark
    }

    pub(crate) fn differing(&self) -> BTreeSet<NodeId> {
        self.comparison.differing.keys().copied().collect()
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
    /// Each read and each write looks at this.
    differs: AtomicBool,
    /// The node's data directory, if it has one.
    pub(super) directory: Option<PathBuf>,
}

impl SharedStanding {
    /// `id` is `None` for a node that takes no part.
    pub(crate) fn new(id: Option<NodeId>, directory: Option<PathBuf>) -> SharedStanding {
        let standing = watch::Sender::new(Standing::of(id));
        SharedStanding { standing, differs: AtomicBool::new(false), directory }
    }

    /// Whether this node must not serve.
    pub(crate) fn differs(&self) -> bool {
        self.differs.load(Ordering::Acquire)
    }

    pub(crate) fn takes_part(&self) -> bool {
        self.standing.borrow().id.is_some()
    }

    /// See [`Standing::cost`].
    pub(crate) fn digest_cost(&self) -> Duration {
        self.standing.borrow().cost
    }

    pub(crate) fn now(&self) -> Standing {
        self.standing.borrow().clone()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Standing> {
        self.standing.subscribe()
    }

    pub(crate) fn step(&self, event: StandingEvent) {
        // This event comes with each batch.
        if matches!(event, StandingEvent::Changed) && self.standing.borrow().is_due {
            return;
        }

        let mut change = None;
        self.standing.send_modify(|standing| {
            let before = standing.differing();
            standing.step(event);
            self.differs.store(standing.differs_since.is_some(), Ordering::Release);
            if standing.differing() != before {
                change = Some((before, standing.clone()));
            }
        });

        if let Some((before, standing)) = change {
            log_verdicts(&before, &standing);
        }
    }
}

fn log_verdicts(before: &BTreeSet<NodeId>, standing: &Standing) {
    let Comparison { differing, named, panel, .. } = &standing.comparison;
    let serving = match named {
        Some(named) => format!("no majority agrees, so the copy of node {named} serves"),
        None => "a majority agrees on another state".to_owned(),
    };

    for (id, since) in differing.iter().filter(|(id, _)| !before.contains(id)) {
        if standing.id == Some(*id) {
            error!(
                index = since.0,
                "this node's state differs from the other members' states: {serving}. The node refuses reads \
                 and writes. Its copy may be the right one, so keep its directory, and follow \
                 docs/operate/differing-replicas.md"
            );
        } else {
            warn!(
                member = %id, index = since.0,
                "a member's state differs from the other members' states: {serving}. Follow \
                 docs/operate/differing-replicas.md"
            );
        }
    }

    for id in before.iter().filter(|id| panel.members.contains(id) && !differing.contains_key(id)) {
        info!(member = %id, "a member's state agrees with the copy that serves, so it serves again");
    }
}
