//! Compares this node's settings and membership with what its peers have said.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_spec::{Index, NodeId};

use super::promise::{PromiseEvent, PromiseKeeper};
use super::settings::{Settings, Timing};

/// What the driver must know about the peers.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Standing {
    /// The peers that would apply other commands than this node.
    pub(crate) other_sessions: BTreeSet<NodeId>,
    /// The peers that have named their settings.
    pub(crate) introduced: BTreeSet<NodeId>,
    /// The latest committed configuration without this node that a peer has named.
    pub(crate) dismissed_at: Index,
    /// The nodes on old copies of their directories, which may include this one.
    pub(crate) old_copies: BTreeSet<NodeId>,
}

/// The settings of this node and of its peers. The register limits the number of peers.
#[derive(Debug, Default)]
pub(super) struct Agreement {
    pub(super) own: Option<Settings>,
    pub(super) peers: BTreeMap<NodeId, Settings>,
    pub(super) own_timing: Option<Timing>,
    timings: BTreeMap<NodeId, Timing>,
    pub(super) promises: PromiseKeeper,
    pub(super) dismissed_at: Index,
}

impl Agreement {
    /// Stores the settings of a peer. `None` if it has named none. Returns whether they are new.
    pub(super) fn set(&mut self, peer: NodeId, settings: Option<Settings>) -> bool {
        if self.own.is_some() {
            self.promises.step(PromiseEvent::Told(peer, settings.map(Settings::promise)));
        }
        let Some(settings) = settings else { return self.peers.remove(&peer).is_some() };
        self.peers.insert(peer, settings) != Some(settings)
    }

    pub(super) fn set_own(&mut self, settings: Settings) {
        self.own = Some(settings);
        self.promises = PromiseKeeper::new(settings.promise());
        for (peer, settings) in self.peers.clone() {
            self.set(peer, Some(settings));
        }
    }

    /// Returns whether the peer's timing is new.
    pub(super) fn set_timing(&mut self, peer: NodeId, timing: Option<Timing>) -> bool {
        let before = match timing {
            Some(timing) => self.timings.insert(peer, timing),
            None => self.timings.remove(&peer),
        };
        before != timing
    }

    pub(super) fn timing_problem(&self, peer: NodeId) -> Option<String> {
        self.own_timing?.conflict_with(*self.timings.get(&peer)?)
    }

    pub(super) fn standing(&self, old_copies: BTreeSet<NodeId>) -> Standing {
        let others = self.peers.keys().copied().filter(|id| self.refusal(*id).is_some());
        Standing {
            other_sessions: others.collect(),
            introduced: self.peers.keys().copied().collect(),
            dismissed_at: self.dismissed_at,
            old_copies,
        }
    }

    /// Why this node ignores the peer's packets, if it does.
    pub(super) fn refusal(&self, peer: NodeId) -> Option<String> {
        let own = self.own?.sessions();
        let other = self.peers.get(&peer)?.sessions();
        if own == other {
            return None;
        }
        Some(format!(
            "node {peer} has {other:?}, and this node has {own:?}. They would apply different \
             commands: start a new node with the session limits of the cluster"
        ))
    }

    /// Why this node uses no lease while the peer is a member, if it does not.
    pub(super) fn lease_problem(&self, peer: NodeId) -> Option<String> {
        let own = Duration::from_nanos(self.own?.promise().0);
        let other = Duration::from_nanos(self.peers.get(&peer)?.promise().0);

        if own.is_zero() || own == other {
            None
        } else if other.is_zero() {
            Some(format!("node {peer} runs without leases"))
        } else {
            Some(format!(
                "node {peer} has an election timeout of {other:?}, and this node of {own:?}"
            ))
        }
    }
}
