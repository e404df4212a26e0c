//! Keeps leases safe while nodes restart with other settings. `model.rs` checks this together with the protocol.
//!
//! A lease assumes that each member's promise not to vote is as long as the leader's own. So a node outwaits a
//! longer promise of its last run, and a leader uses no lease that a different promise may support. Peers name
//! their promises in the handshake of the built-in transport. `confirmed.rs` covers every other transport.

pub(crate) mod confirmed;
#[cfg(test)]
mod model;

use std::collections::BTreeSet;

use quorate_spec::{Configuration, Duration, Instant, NodeId};

use crate::runtime::safeguards::Safeguard;

/// Each length of a promise is that of [`Settings`](super::settings::Settings): zero for a node without leases.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct PromiseKeeper {
    own: Duration,
    /// The peers whose promise has another length. The register limits their number.
    others: BTreeSet<NodeId>,
    /// Whether a peer has left `others` since the last view.
    has_shrunk: bool,
    no_lease_until: Instant,
}

pub(crate) enum PromiseEvent<'a> {
    /// The node has not started yet. Its directory has this promise, and it has waited this long.
    Starting { saved: Duration, waited: Duration },
    /// A peer has named its promise, before its first packet. Without one, `confirmed.rs` applies.
    Told(NodeId, Option<Duration>),
    /// The node is about to show a new view to its readers.
    Publishing(Instant, &'a Configuration),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PromiseAction {
    Proceed,
    /// Pass the event again after this time.
    Wait(Duration),
    /// Save the new settings, and pass the event again.
    Save,
    /// Show the view without its lease.
    WithholdLease,
}

impl PromiseKeeper {
    pub(crate) fn new(own: Duration) -> PromiseKeeper {
        PromiseKeeper { own, ..PromiseKeeper::default() }
    }

    pub(crate) fn step(&mut self, event: PromiseEvent<'_>) -> PromiseAction {
        match event {
            PromiseEvent::Starting { saved, waited } => self.starting(saved, waited),
            PromiseEvent::Told(peer, promise) => {
                self.told(peer, promise);
                PromiseAction::Proceed
            }
            PromiseEvent::Publishing(now, configuration) => self.publishing(now, configuration),
        }
    }

    /// After the start, the protocol covers the new length (rule L8). So does every later run, once that
    /// length is saved.
    fn starting(&self, saved: Duration, waited: Duration) -> PromiseAction {
        let rest = saved.0.saturating_sub(self.own.0).saturating_sub(waited.0);
        if rest > 0 && Safeguard::OutwaitsPromise.is_on() {
            PromiseAction::Wait(Duration(rest))
        } else if saved != self.own {
            PromiseAction::Save
        } else {
            PromiseAction::Proceed
        }
    }

    fn told(&mut self, peer: NodeId, promise: Option<Duration>) {
        if promise.is_some_and(|promise| promise != self.own) {
            self.others.insert(peer);
        } else if self.others.remove(&peer) {
            self.has_shrunk = true;
        }
    }

    fn publishing(&mut self, now: Instant, configuration: &Configuration) -> PromiseAction {
        // An answer under the other promise supports a lease for at most this long.
        if self.has_shrunk && Safeguard::OutwaitsOtherPromise.is_on() {
            self.has_shrunk = false;
            self.no_lease_until = now.after(self.own);
        }
        if now < self.no_lease_until {
            return PromiseAction::WithholdLease;
        }

        let member_differs = self.others.iter().any(|id| configuration.is_member(*id));
        if member_differs && Safeguard::ComparesPromises.is_on() {
            return PromiseAction::WithholdLease;
        }
        PromiseAction::Proceed
    }
}
