//! Tells the symbolic search the bounds on servers, what most conditions read, and its fastest orders.

use std::iter::empty;
use std::sync::Arc;

use quorate_spec::role::Pace;
use quorate_spec::{Index, Instant, Log, NodeId, ReadView, RoleName, Term};
use quorate_symbolic::{Guide, Merge};
use stateright::actor::Envelope;

use super::merges;
use crate::past::Past;
use crate::quorums::Quorums;
use crate::{Group, Msg, RaftActor, Scenario, Server, Shared};

pub(super) struct RaftGuide<'a>(pub(super) &'a Scenario);

/// All that [`Scenario::contains`] compares or adds up across servers.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct Summary {
    now: Instant,
    crashes: u8,
    commands: u8,
    reads: u8,
    requests: u8,
    asks_for_pre_votes: bool,
    campaigns: bool,
}

/// A server without its vote, its timers, its pending writes, and all that it knows of its peers.
/// Most conditions read no more, so the symbolic search judges each combination of outlines only once.
#[derive(PartialEq, Eq, Hash)]
pub struct Outline {
    term: Term,
    role: RoleName,
    log: Log,
    commit_index: Index,
    view: ReadView,
    now: Instant,
    log_on_disk: Log,
    quorums: Arc<Quorums>,
    disk_quorums: Arc<Quorums>,
    past: Past,
}

impl Outline {
    /// The outline of this server.
    pub fn of(server: &Server) -> Outline {
        Outline {
            term: server.node.current_term(),
            role: server.node.role().name(),
            log: server.node.log().clone(),
            commit_index: server.node.commit_index(),
            view: ReadView { leader: None, ..server.view },
            now: server.now,
            log_on_disk: server.disk.log.clone(),
            quorums: server.quorums.clone(),
            disk_quorums: server.disk_quorums.clone(),
            past: Past { backers: Group::default(), ..server.past.clone() },
        }
    }
}

impl Guide<RaftActor> for RaftGuide<'_> {
    type Summary = Summary;
    type Outline = Outline;

    fn allows(&self, servers: &[&Shared]) -> bool {
        self.0.contains(servers.iter().map(|server| &***server), empty(), 0)
    }

    /// A campaign counts only where it is limited, because each further summary enlarges the diagram.
    fn summary(&self, server: &Shared) -> Summary {
        let is_pre_candidate = server.node.role().name() == RoleName::PreCandidate;
        Summary {
            now: server.now,
            crashes: server.past.crashes,
            commands: server.past.commands,
            reads: server.past.reads,
            requests: server.past.requests,
            asks_for_pre_votes: self.0.max_pre_candidates.is_some() && is_pre_candidate,
            campaigns: self.0.max_candidates.is_some() && server.node.campaign().is_some(),
        }
    }

    fn outline(&self, server: &Shared) -> Outline {
        Outline::of(server)
    }

    /// A client may read at the server at which it has seen a commit.
    fn has_links_to_self(&self) -> bool {
        self.0.reads != Some(0)
    }

    /// If only some servers may campaign, they stand above the first leader.
    fn order(&self, servers: usize) -> Vec<usize> {
        let is_rival =
            |server| server > 0 && self.0.may_campaign.is_some_and(|it| it.has(NodeId(server)));

        let mut order = Vec::from_iter(0..servers);
        order.sort_by_key(|server| !is_rival(*server as u64));
        order
    }

    fn rank(&self, server: &Shared) -> u128 {
        if self.0.is_any_network { rank_of_class(server) } else { rank_in_diagram(server) }
    }

    fn milestones(&self, server: &Shared) -> u64 {
        merges::milestones(self.0, server)
    }

    fn merges(&self, message: &Envelope<Msg>) -> Vec<Merge<Msg>> {
        merges::merges(self.0, message)
    }
}

/// Only the progress that no crash undoes, because one class has the states before and after a crash.
fn rank_of_class(server: &Server) -> u128 {
    let node = &server.node;
    let stage = match node.role().name() {
        RoleName::Candidate => 0,
        RoleName::Leader => 1,
        RoleName::Follower | RoleName::PreCandidate => 2,
    };

    let last = node.log().last();
    packed(&[server.now.0, node.current_term().0, stage, last.term.0, last.index.0])
}

/// The order in which a server makes progress.
fn rank_in_diagram(server: &Server) -> u128 {
    let node = &server.node;
    let past = &server.past;
    let peers = || node.leadership().into_iter().flat_map(|it| it.peers.values());
    let replicating = peers().filter(|it| matches!(it.pace, Pace::Replicate(_))).count() as u64;
    let has_stepped_down = past.led.contains(&node.current_term()) && !node.is_leader();

    packed(&[
        node.current_term().0,
        server.now.0,
        past.crashes.into(),
        past.led.iter().count() as u64,
        has_stepped_down.into(),
        node.log().last().term.0,
        node.log().last().index.0,
        past.committed.iter().count() as u64,
        2 * peers().map(|it| it.match_index.0).sum::<u64>() + replicating,
        peers().map(|it| it.next_index.0).sum(),
        node.campaign().map_or(0, |it| 1 + it.granted.len() as u64),
    ])
}

/// An earlier part outweighs all later ones.
fn packed(parts: &[u64]) -> u128 {
    parts.iter().fold(0, |rank, part| rank << 8 | u128::from(*part.min(&255)))
}
