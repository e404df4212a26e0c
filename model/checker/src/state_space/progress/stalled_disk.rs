//! Checks that the cluster makes progress while one follower's disk stays stalled.
//!
//! Such a follower still answers its leader, but acknowledges no new entry and gives no vote. The stall
//! begins after the first exchange of a benign run. Few different states are left then, so these runs cost
//! little.

use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{Configuration, NodeId, Role, Rules, Token};

use super::BenignRun;
use super::first_rounds::RunPosition;
use crate::server::Operation;
use crate::state_space::model::SliceModel;
use crate::state_space::state::Servers;

const CLAIMS: ClaimSet =
    ClaimSet::of(&[Claim::CommitProgress, Claim::ReadProgress, Claim::TransferProgress]);

/// No client of a slice has this token.
const READ: Token = Token(u64::MAX);

/// A follower with so many waiting writes gets no more requests. Sound rules write once for each new entry or
/// term, and stay far below this. A rule that writes again for a repeated request would fill the memory.
const QUEUE: usize = 32;

/// The claims that fail if the disk of some follower stalls now. Beside cut links, the cluster may need
/// any server.
pub(super) fn broken(model: &SliceModel, servers: Servers, cut: u64, order: usize) -> ClaimSet {
    if cut != 0 || model.slice.claims.intersection(CLAIMS).is_empty() {
        return ClaimSet::NONE;
    }

    let position = RunPosition { servers, cut, order, rounds_left: 0 };
    model.benign.stalled.get_or(position.fingerprint(), |_| {
        let start = BenignRun::new(model, position.servers, cut, order);
        let followers = start.ids().filter(|id| start.can_spare(*id));
        followers.fold(ClaimSet::NONE, |broken, id| broken.union(start.broken_by_stall(id)))
    })
}

impl BenignRun<'_> {
    pub(super) fn has_full_queue(&self, id: NodeId) -> bool {
        self.stalled == Some(id) && self.servers[id.0 as usize].disk.pending.len() >= QUEUE
    }

    /// Whether the others are a quorum of all members that may yet decide, and this server cannot lead
    /// without another write. A candidate has written its vote already.
    pub(super) fn can_spare(&self, id: NodeId) -> bool {
        if !matches!(self.node(id).role(), Role::Follower { .. } | Role::PreCandidate(_)) {
            return false;
        }

        let rules = &self.model.silent.protocol.rules;
        let others = |other| other != id;
        let others_decide = |members: &Configuration| {
            members.voters.is_empty()
                || rules.is_election_quorum(members, &others)
                    && rules.is_commit_quorum(members, &others)
        };

        self.servers.iter().all(|server| {
            let log = server.node.log();
            let superseded = log.superseded_configuration(server.node.commit_index());
            let mut known = superseded.into_iter().chain([log.configuration()]);
            known.all(|it| {
                others_decide(it) && it.target.iter().all(|to| others_decide(&it.enter_joint(to)))
            })
        })
    }

    /// The claims that fail if the disk of this follower stalls now.
    pub(super) fn broken_by_stall(&self, id: NodeId) -> ClaimSet {
        let slice = &self.model.slice;
        let mut run = BenignRun { stalled: Some(id), ..self.clone() };
        let Some(leader) = run.until_commit() else {
            return ClaimSet::of(&[Claim::CommitProgress]);
        };

        let mut broken = ClaimSet::NONE;
        if slice.claims.contains(Claim::TransferProgress) {
            // The successor lacks an entry in `run`. In the other run, its disk stalls after the last one.
            let level = BenignRun { stalled: Some(id), ..self.clone() };
            let ends = [run.clone(), level].into_iter().all(|run| run.commits_after_transfer(id));
            broken.require(Claim::TransferProgress, ends);
        }

        broken.require(Claim::CommitProgress, run.keeps_committing(leader));
        if slice.claims.contains(Claim::ReadProgress) {
            run.act(leader, Operation::Read(READ));
            run.exchange();
            broken.require(Claim::ReadProgress, run.answered.contains(&(leader, READ)));
        }
        broken
    }

    /// Whether this leader goes on committing while the stalled follower's window fills, an election timeout
    /// passes, and the follower comes to need a snapshot.
    fn keeps_committing(&mut self, leader: NodeId) -> bool {
        let slice = &self.model.slice;
        let fills = (0..slice.window.min(2)).all(|_| self.commits() == Some(leader));
        if slice.snapshots > 0 {
            self.act(leader, Operation::TakeSnapshot(self.node(leader).commit_index()));
        }
        self.let_time_pass();
        fills && self.commits() == Some(leader)
    }

    /// Whether some leader commits again after a transfer of leadership to the stalled follower.
    fn commits_after_transfer(mut self, to: NodeId) -> bool {
        let Some(leader) = self.ids().find(|id| self.node(*id).is_leader()) else { return true };
        self.act(leader, Operation::Transfer(to));
        self.until_commit().is_some()
    }
}
