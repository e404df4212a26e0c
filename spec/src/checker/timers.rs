//! Lets timed models change a node's clock readings, beside [`Node::rebase`]. Production does not
//! use these functions.
//!
//! Some of them make clocks drift apart. The others forget times that can no longer matter, which
//! merges states.

use crate::node::Node;
use crate::params::Params;
use crate::role::Role;
use crate::types::{Duration, Instant, NodeId};

impl Node {
    /// Whether a running timer of the node ends within `by`. These timers count: the promise, the
    /// election timer, and for a leader the contacts of its followers and a transfer.
    #[must_use]
    pub fn has_timer_within(&self, params: &Params, now: Instant, by: Duration) -> bool {
        let ends = |at: Instant| at > now && at <= now.after(by);
        match &self.role {
            Role::Leader(leadership) => {
                let contacts = leadership.peers.values().filter_map(|peer| peer.last_contact);
                let mut ending = contacts.map(|at| at.after(params.election_timeout));
                let transfer = leadership.transfer.map(|transfer| transfer.deadline);
                ends(self.promised_until) || ending.any(ends) || transfer.is_some_and(ends)
            }
            Role::Follower { .. } | Role::PreCandidate(_) | Role::Candidate(_) => {
                ends(self.promised_until) || ends(self.election_deadline)
            }
        }
    }

    /// Ends every timer that would end within `by`. The node's clock is ahead of the clock that the
    /// model counts by, so this time has already passed for the node.
    pub fn end_timers_within(&mut self, params: &Params, now: Instant, by: Duration) {
        let end = |at: Instant| if at <= now.after(by) { now } else { at };
        self.promised_until = end(self.promised_until);
        self.election_deadline = end(self.election_deadline);

        if let Role::Leader(leadership) = &mut self.role {
            if let Some(transfer) = &mut leadership.transfer {
                transfer.deadline = end(transfer.deadline);
            }
            for peer in leadership.peers.values_mut() {
                let lasts = |at: &Instant| at.after(params.election_timeout) > now.after(by);
                peer.last_contact = peer.last_contact.filter(lasts);
            }
        }
    }

    /// Lets every timer that would outlast `last` end one tick after it. For models whose clocks stop
    /// at `last`, so that none of these timers ever ends.
    pub fn cap_timers(&mut self, params: &Params, last: Instant) {
        let never = last.after(Duration(1));
        self.promised_until = self.promised_until.min(never);
        self.leased_until = self.leased_until.filter(|at| *at < self.promised_until);
        self.election_deadline = self.election_deadline.min(never);

        if let Role::Leader(leadership) = &mut self.role {
            let recent = Instant(never.0.saturating_sub(params.election_timeout.0));
            for peer in leadership.peers.values_mut() {
                peer.last_contact = peer.last_contact.min(Some(recent));
            }
        }
    }

    /// Sets when the node's latest request to this peer left. Models try each age of a request
    /// instead of storing it.
    pub fn set_request_time(&mut self, peer: NodeId, at: Instant) {
        match &mut self.role {
            Role::Follower { .. } => {
                self.forwards.iter_mut().for_each(|forward| forward.asked = Some((peer, at)));
            }
            Role::PreCandidate(campaign) | Role::Candidate(campaign) => {
                campaign.asked.insert(peer, at);
            }
            Role::Leader(leadership) => {
                if let Some(progress) = leadership.peers.get_mut(&peer) {
                    progress.sent_at = Some(at);
                }
            }
        }
    }

    /// Ends the promise not to vote. For models, once the promise makes no difference any more.
    pub fn forget_promise(&mut self, now: Instant) {
        self.promised_until = now;
    }

    /// Lets a lease rest on the whole promise. For models without [`Input::LeaderLost`](crate::Input::LeaderLost),
    /// the only input that asks.
    pub fn forget_leased_part(&mut self) {
        self.leased_until = None;
    }

    /// Forgets the answers to a leader that no lease can depend on any more.
    pub fn forget_answers(&mut self, may_rest: impl Fn(Instant) -> bool) {
        if let Role::Leader(leadership) = &mut self.role {
            for peer in leadership.peers.values_mut() {
                peer.heard.sent = peer.heard.sent.filter(|sent| may_rest(*sent));
            }
        }
    }

    /// Records for every server an answer to a request made at `to`, unless it answered a later
    /// one. For models in which a quorum has answered such a request: no lease in this
    /// configuration then depends on who answered an earlier one.
    pub fn level_answers(&mut self, to: Instant) {
        if let Role::Leader(leadership) = &mut self.role {
            for peer in leadership.peers.values_mut() {
                peer.heard.sent = peer.heard.sent.max(Some(to));
            }
        }
    }

    /// Renames the node's round of votes or pre-votes, which is named after the instant when it
    /// began. A step only asks whether a message names the current round. So renaming the rounds in
    /// the node and in all messages alike changes nothing.
    pub fn rename_round(&mut self, to: Instant) {
        if let Role::PreCandidate(campaign) | Role::Candidate(campaign) = &mut self.role {
            campaign.round = to;
        }
    }
}
