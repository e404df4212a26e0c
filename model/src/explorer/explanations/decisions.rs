//! Finds out which servers were counted when a leader was elected or an entry was committed. This
//! uses the states before and after a step, and the messages that arrived. Only one question goes
//! to the rules: up to which index a leader counts itself.

use std::collections::BTreeMap;

use quorate_checker::server::intern::Interned;
use quorate_checker::state_space::state::State;
use quorate_spec::small::Set;
use quorate_spec::{Body, Configuration, EntryId, Envelope, Index, Node, NodeId, Rules, Term};
use quorate_testbed::rules::quorums::QuorumSizes;

use crate::explorer::views::story::StepEvent;

/// A won election.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WonElection {
    /// The number of the step.
    pub step: usize,
    /// The new leader.
    pub leader: NodeId,
    /// The leader's term.
    pub term: Term,
    /// The servers whose votes were counted. A vote of another term comes with that term.
    pub votes: BTreeMap<NodeId, Option<Term>>,
    /// The leader's configuration at that time.
    pub configuration: Configuration,
    /// The size of a quorum, if it is not a majority.
    pub quorum: Option<usize>,
}

/// A commit by a leader.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LeaderCommit {
    /// The number of the step.
    pub step: usize,
    /// The leader.
    pub leader: NodeId,
    /// The leader's term.
    pub term: Term,
    /// The index of the first committed entry.
    pub first: Index,
    /// The last committed entry.
    pub last: EntryId,
    /// The servers whose copies were counted.
    pub holders: Set<NodeId>,
    /// The leader's configuration at that time.
    pub configuration: Configuration,
    /// The size of a quorum, if it is not a majority.
    pub quorum: Option<usize>,
}

impl WonElection {
    /// The servers whose votes were counted.
    #[must_use]
    pub fn voters(&self) -> Set<NodeId> {
        self.votes.keys().copied().collect()
    }
}

/// The elections and commits in a step.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Decisions {
    /// The elections.
    pub elections: Vec<WonElection>,
    /// The commits.
    pub commits: Vec<LeaderCommit>,
}

impl Decisions {
    /// Finds the elections and commits in step number `step`, between these states.
    #[must_use]
    pub fn of(
        step: usize,
        before: &State,
        after: &State,
        events: &[StepEvent],
        rules: &impl Rules,
    ) -> Decisions {
        let mut counted = Decisions::default();
        for (was, is) in before.servers.iter().zip(&after.servers) {
            let was = &was.node;
            let is = &is.node;
            if !is.is_leader() {
                continue;
            }

            let already_led = was.is_leader() && was.current_term() == is.current_term();
            if !already_led {
                let votes = votes(was, is, &arrived(before, events, after));
                let configuration = was.log().configuration().clone();
                let leader = is.id();
                let term = is.current_term();
                let election =
                    WonElection { step, leader, term, votes, configuration, quorum: None };
                counted.elections.push(election);
            }
            counted.commits.extend(commit(step, was, is, rules));
        }
        counted
    }

    /// The same decisions under quorums of these sizes.
    pub(crate) fn under(mut self, sizes: QuorumSizes) -> Decisions {
        self.elections.iter_mut().for_each(|election| election.quorum = sizes.election);
        self.commits.iter_mut().for_each(|commit| commit.quorum = sizes.commit);
        self
    }
}

/// The messages that arrived in the step. If the events are unknown, these are the messages that
/// are no longer under way.
fn arrived(before: &State, events: &[StepEvent], after: &State) -> Vec<Interned<Envelope>> {
    let in_events: Vec<_> = events.iter().filter_map(StepEvent::arriving).collect();
    if !in_events.is_empty() {
        return in_events;
    }
    before.net.iter().filter(|envelope| !after.net.contains(envelope)).copied().collect()
}

fn votes(was: &Node, is: &Node, arrived: &[Interned<Envelope>]) -> BTreeMap<NodeId, Option<Term>> {
    let me = is.id();
    let term = is.current_term();
    let mut votes = BTreeMap::new();
    if was.log().configuration().is_voter(me) {
        votes.insert(me, None);
    }

    let campaign = was.campaign().filter(|_| was.current_term() == term);
    votes.extend(campaign.iter().flat_map(|it| &it.granted).map(|id| (*id, None)));
    for envelope in arrived.iter().filter(|envelope| envelope.to == me) {
        if envelope.message.body == (Body::RequestVoteReply { granted: true }) {
            let other = Some(envelope.message.term).filter(|granted_in| *granted_in != term);
            votes.insert(envelope.from, other);
        }
    }
    votes
}

fn commit(step: usize, was: &Node, is: &Node, rules: &impl Rules) -> Option<LeaderCommit> {
    let leadership = is.leadership()?;
    let last = is.commit_index();
    if last <= was.commit_index() {
        return None;
    }

    let peers = leadership.peers.iter().filter(|(_, peer)| peer.match_index >= last);
    let own = rules.own_match(is.durable_index(), is.log().last().index);
    let own = if own >= last { Some(is.id()) } else { None };
    Some(LeaderCommit {
        step,
        leader: is.id(),
        term: is.current_term(),
        first: was.commit_index().next(),
        last: EntryId { term: is.log().term_at(last)?, index: last },
        holders: peers.map(|(id, _)| *id).chain(own).collect(),
        configuration: was.log().configuration().clone(),
        quorum: None,
    })
}
