//! Changes nodes in ways that only the checker needs: it shifts their clocks, renames them, and lets
//! them forget. Production builds leave this folder out.

pub(crate) mod renumber;
pub(crate) mod symmetry;
mod timers;

use crate::message::{Body, Message};
use crate::node::Node;
use crate::params::Params;
use crate::role::{Pace, Role};
use crate::types::Instant;

impl Node {
    /// Shifts the node's clock so that `now` becomes `to`, and forgets how long ago things expired.
    /// A deadline in the past becomes due now, and an old contact becomes none.
    ///
    /// Law: a step after `rebase` does the same as before it, with its times shifted. The model
    /// uses this to keep the number of states finite. Shift the messages too, with
    /// [`Message::rebase`].
    pub fn rebase(&mut self, params: &Params, now: Instant, to: Instant) {
        let deadline = |at: Instant| Instant(to.0.saturating_add(at.0.saturating_sub(now.0)));
        let recent = |at: Instant, span| (!now.is_past(at, span)).then(|| shift(at, now, to));

        self.election_deadline = deadline(self.election_deadline);
        self.promised_until = deadline(self.promised_until);
        self.leased_until = self.leased_until.map(deadline).filter(|at| *at < self.promised_until);
        for write in &mut self.unwritten {
            write.due_by = write.due_by.map(deadline);
        }
        for forward in &mut self.forwards {
            let still = |(to, at)| Some((to, recent(at, params.heartbeat_interval)?));
            forward.asked = forward.asked.and_then(still);
        }

        match &mut self.role {
            Role::Follower { .. } => {}
            Role::PreCandidate(campaign) | Role::Candidate(campaign) => {
                campaign.round = shift(campaign.round, now, to);
                campaign.asked = core::mem::take(&mut campaign.asked)
                    .into_iter()
                    .filter_map(|(id, at)| Some((id, recent(at, params.heartbeat_interval)?)))
                    .collect();
            }
            Role::Leader(leadership) => {
                // A leader ignores its election timer, so all leaders get the same one.
                self.election_deadline = to;
                if let Some(transfer) = &mut leadership.transfer {
                    transfer.deadline = deadline(transfer.deadline);
                }

                for peer in leadership.peers.values_mut() {
                    // A probe that has left differs from a new one, however long ago it left.
                    let probes = peer.pace == Pace::Probe && params.max_in_flight > 0;
                    let due = Instant(to.0.saturating_sub(params.heartbeat_interval.0));
                    let left = |at| recent(at, params.heartbeat_interval).or(probes.then_some(due));
                    peer.sent_at = peer.sent_at.and_then(left);

                    peer.last_contact =
                        peer.last_contact.and_then(|at| recent(at, params.election_timeout));
                    // No lease outlasts an election timeout.
                    peer.heard.sent =
                        peer.heard.sent.and_then(|at| recent(at, params.election_timeout));
                }
            }
        }
    }

    /// Makes the election timer due. For models without time, in which any timer may fire at any
    /// moment.
    pub fn forget_election_timer(&mut self, now: Instant) {
        self.election_deadline = now;
    }

    /// Replaces the candidate that the node voted for with the node itself. For models: once that
    /// candidate can no longer use the vote, only the fact that the node has voted matters.
    pub fn forget_for_whom(&mut self) {
        self.voted_for = self.voted_for.map(|_| self.id);
    }

    /// Lowers the numbers of a leader's rounds of reads, and returns by how much. The first round
    /// that a read waits for becomes round 2 at most.
    ///
    /// A step only asks which of two rounds is later, and never compares two rounds before that
    /// first one.
    pub fn renumber_rounds(&mut self) -> u64 {
        let Role::Leader(leadership) = &mut self.role else { return 0 };
        let next = leadership.round.saturating_add(1);
        let first = leadership.reads.iter().map(|read| read.round).min().unwrap_or(next);
        let by = first.saturating_sub(2);

        leadership.round -= by;
        leadership.reads.iter_mut().for_each(|read| read.round -= by);
        for peer in leadership.peers.values_mut() {
            peer.asked = peer.asked.saturating_sub(by);
            peer.heard.round = peer.heard.round.saturating_sub(by);
        }
        by
    }

    /// Lowers the numbers of the writes, and returns by how much. The last write that the disk
    /// reported becomes [`WriteId::NONE`](crate::WriteId::NONE). A step depends on the order of the numbers, not on their
    /// values.
    pub fn renumber_writes(&mut self) -> u64 {
        let by = self.unwritten.first().map_or(self.last_write.0, |first| first.id.0 - 1);
        self.last_write.0 -= by;
        for write in &mut self.unwritten {
            write.id.0 -= by;
        }
        by
    }

    /// Raises the numbers of the writes, and of a leader's rounds of reads. Round 0 stands for no
    /// round, and stays 0.
    pub fn raise_counters(&mut self, writes: u64, rounds: u64) {
        self.last_write.0 += writes;
        self.unwritten.iter_mut().for_each(|write| write.id.0 += writes);

        let Role::Leader(leadership) = &mut self.role else { return };
        let raise = |round: &mut u64| *round += if *round > 0 { rounds } else { 0 };
        raise(&mut leadership.round);
        leadership.reads.iter_mut().for_each(|read| raise(&mut read.round));
        for peer in leadership.peers.values_mut() {
            raise(&mut peer.asked);
            raise(&mut peer.heard.round);
        }
    }
}

impl Message {
    /// Shifts the message's times after [`Node::rebase`] has shifted a clock.
    /// Call it on requests when the sender's clock moved, and on replies when the receiver's did.
    pub fn rebase(&mut self, now: Instant, to: Instant) {
        if let Body::PreVote { round, .. } | Body::PreVoteReply { round, .. } = &mut self.body {
            *round = shift(*round, now, to);
        }
        self.stamp.sent = self.stamp.sent.map(|sent| shift(sent, now, to));
    }
}

/// Shifts `at` by the difference between `now` and `to`. Instants before 0 become 0.
fn shift(at: Instant, now: Instant, to: Instant) -> Instant {
    if to >= now {
        Instant(at.0.saturating_add(to.0 - now.0))
    } else {
        Instant(at.0.saturating_sub(now.0 - to.0))
    }
}
