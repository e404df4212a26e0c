//! Says what a benign run lacks when it makes no progress, and which claims that breaks.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_spec::property::membership::may_lead;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{Index, Node, NodeId, Rules, Token};
use quorate_testbed::server::narrate::{configuration, names};

use super::first_rounds::{begin, broken_in_order};
use super::{Benign, BenignRun};
use crate::state_space::model::SliceModel;
use crate::state_space::state::State;

type Reads = BTreeMap<(NodeId, Token), Index>;

impl SliceModel {
    /// What one run without faults from this state lacks, in sentences. Empty unless the claim is about
    /// progress, and such a run breaks it.
    #[must_use]
    pub fn missing(&self, state: &State, claim: Claim) -> Vec<String> {
        if !Benign::CLAIMS.contains(claim) || !broken_in_order(self, state, 0).contains(claim) {
            return Vec::new();
        }

        let mut run = begin(self, state, 0);
        let start = run.clone();
        let lack = match run.until_commit() {
            Some(leader) => run.other_lack(start, leader, claim, &state.history.reads),
            None => run.lack_of_leader(),
        };
        vec![format!("If no further fault happens, {lack}.")]
    }
}

impl BenignRun<'_> {
    /// The claims that fail if no leader commits in the run that begins here. A claim about something under
    /// way fails only if there is such a thing.
    pub(super) fn broken_without_leader(&self, is_read_waiting: bool) -> ClaimSet {
        let any = |test: fn(&Node) -> bool| self.servers.iter().any(|it| test(&it.node));
        let changes = any(|node| {
            let (at, latest) = node.log().latest_configuration();
            let must_leave = node.is_leader() && !latest.is_voter(node.id());
            latest.is_joint() || latest.target.is_some() || at > node.commit_index() || must_leave
        });
        let transfers = any(|node| node.leadership().is_some_and(|it| it.transfer.is_some()));

        let idle = [
            (Claim::ReadProgress, !is_read_waiting),
            (Claim::ReconfigCompletes, !changes),
            (Claim::TransferProgress, !transfers),
            (Claim::SnapshotProgress, !any(|node| node.log().base().index > Index::ZERO)),
        ];
        let idle = idle.into_iter().filter(|(_, is_idle)| *is_idle);
        idle.fold(Benign::CLAIMS, |broken, (claim, _)| broken.without(claim))
    }

    /// Why no leader commits at the end of this run.
    fn lack_of_leader(&self) -> String {
        // A leader that nobody hears does not keep a quorum from electing another one.
        let candidate = self.possible_leaders().find(|id| self.reaches_quorum(*id));
        let matters = |id: NodeId| {
            self.reaches_quorum(id)
                || candidate.is_none()
                || self.ids().any(|to| to != id && self.links.is_open(id, to))
        };
        let leaders = self.ids().filter(|id| self.node(*id).is_leader() && matters(*id));
        let leader =
            leaders.max_by_key(|id| (self.reaches_quorum(*id), self.node(*id).current_term()));

        match (leader, candidate) {
            (Some(id), _) if !self.reaches_quorum(id) => {
                format!("nothing is committed: the leader {}", self.lack_of_quorum(id))
            }
            (Some(id), _) => self.lack_of_commit(id),
            (None, Some(id)) => self.lack_of_votes(id),
            (None, None) => {
                let best =
                    self.possible_leaders().min_by_key(|id| Reverse(self.reached(*id).len()));
                let example = match best {
                    Some(id) => self.lack_of_quorum(id),
                    None => "No server is a voter".to_owned(),
                };
                format!("no leader has a quorum: {example}")
            }
        }
    }

    fn possible_leaders(&self) -> impl Iterator<Item = NodeId> {
        self.ids().filter(|id| may_lead(self.node(*id)))
    }

    /// Whether this server and those that it reaches can both elect and commit.
    fn reaches_quorum(&self, id: NodeId) -> bool {
        let rules = &self.model.silent.protocol.rules;
        let members = self.node(id).log().configuration();
        let reaches = |other| id == other || self.is_reached(id, other);
        rules.is_election_quorum(members, &reaches) && rules.is_commit_quorum(members, &reaches)
    }

    /// Which voters this server reaches, if they are no quorum.
    fn lack_of_quorum(&self, id: NodeId) -> String {
        let members = self.node(id).log().configuration();
        let reached = members.all_voters().filter(|other| self.is_reached(id, *other));
        let reached = names(reached, " and ");

        let others = if reached.is_empty() {
            "no other voter".to_owned()
        } else {
            format!("only {reached}")
        };
        let of = configuration(members);
        format!("n{id} reaches {others} in both directions, which is no quorum of {of}")
    }

    /// Why nobody leads, although this server reaches a quorum.
    fn lack_of_votes(&self, id: NodeId) -> String {
        let rules = &self.model.silent.protocol.rules;
        let last = |id: NodeId| self.node(id).log().last();
        let could_win = |id: NodeId| {
            let members = self.node(id).log().configuration();
            let votes =
                |other| (id == other || self.is_reached(id, other)) && last(other) <= last(id);
            self.reaches_quorum(id) && rules.is_election_quorum(members, &votes)
        };
        if let Some(id) = self.possible_leaders().find(|id| could_win(*id)) {
            return format!(
                "nobody leads in the end, although n{id} reaches a quorum that could vote for it"
            );
        }

        let ahead = self.ids().filter(|it| self.is_reached(id, *it) && last(*it) > last(id));
        format!(
            "nobody becomes leader: n{id} reaches a quorum, but the log of {} is more up to date",
            names(ahead, " and ")
        )
    }

    /// Why this leader commits nothing, although it reaches a quorum.
    fn lack_of_commit(&self, id: NodeId) -> String {
        let node = self.node(id);
        let why = match node.leadership().and_then(|it| it.transfer) {
            Some(transfer) => format!("its transfer to n{} never ends", transfer.to),
            None if node.log().last().term < node.current_term() => {
                "it has no entry of its own term".to_owned()
            }
            None => format!("its commit index stays at {}", node.commit_index()),
        };
        format!("the leader n{id} reaches a quorum, but commits no command: {why}")
    }

    /// Why the change of members never ends under this leader.
    fn lack_of_change(&self, leader: NodeId) -> String {
        let members = self.node(leader).log().configuration();
        let mut coming = members.target.iter().flat_map(|it| it.voters.iter());
        let unreached = coming
            .find(|id| !members.is_voter(**id) && **id != leader && !self.is_reached(leader, **id));

        match unreached {
            Some(id) => format!("the change waits for the new voter n{id}, which it cannot reach"),
            None => format!("the change never ends: its members stay {}", configuration(members)),
        }
    }

    /// What this claim lacks, although the leader commits.
    fn other_lack(&mut self, start: Self, leader: NodeId, claim: Claim, reads: &Reads) -> String {
        self.exchange();

        let node = self.node(leader);
        let reached = self.reached(leader);
        let find = |lags: &dyn Fn(NodeId) -> bool| reached.iter().copied().find(|id| lags(*id));
        let matched =
            |id| node.leadership().and_then(|it| it.peers.get(&id)).map(|it| it.match_index);
        let last = node.log().last().index;
        let commit = node.commit_index();

        let lack = match claim {
            Claim::ElectionProgress => find(&|id| self.node(id).leader() != Some(leader))
                .map(|id| format!("n{id} never follows it")),
            Claim::CommitProgress => find(&|id| self.node(id).commit_index() != commit)
                .map(|id| format!("n{id} never learns that entry {commit} is committed")),
            Claim::ReplicationProgress | Claim::SnapshotProgress => {
                find(&|id| matched(id) != Some(last))
                    .map(|id| format!("n{id} never acknowledges its log up to entry {last}"))
            }
            Claim::ReadProgress => reads
                .keys()
                .find(|read| !self.answered.contains(read))
                .map(|(id, token)| format!("n{id} never answers read {token}")),
            Claim::ReconfigCompletes => {
                Some(match self.until(Self::commits, Self::has_completed_change) {
                    Some(_) => "a removed server never learns of its removal".to_owned(),
                    None => self.lack_of_change(leader),
                })
            }
            Claim::TransferProgress => self.transfer_fault(leader).map(|it| it.to_string()),
            _ => None,
        };

        match lack {
            Some(lack) => format!("n{leader} leads and commits, but {lack}"),
            None => format!("n{leader} leads and commits. But {}", start.lack_in_stall(claim)),
        }
    }

    /// What this claim lacks if a follower's disk stalls in the run that begins here.
    fn lack_in_stall(mut self, claim: Claim) -> String {
        self.exchange();
        let breaks = |id: &NodeId| {
            self.links.cut == 0 && self.can_spare(*id) && self.broken_by_stall(*id).contains(claim)
        };
        let Some(id) = self.ids().find(breaks) else {
            return format!(
                "the rest of the claim fails: `quorate-model claims {claim}` lists its parts"
            );
        };

        let lack = match claim {
            Claim::ReadProgress => "the leader answers no read",
            Claim::TransferProgress => "nobody commits after a transfer to it",
            _ => "commits stop",
        };
        format!("if the disk of n{id} stalls, {lack}, although the other servers are a quorum")
    }
}
