//! Claims about the whole run, crashes included.
//!
//! The history records who led, and what was created and committed. No single server could record
//! this, and no crash erases it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::configuration::Configuration;
use crate::effects::{Effects, Input};
use crate::log::Log;
use crate::node::Node;
use crate::property::claim::{Claim, ClaimSet};
use crate::refusal::Refusal;
use crate::small::Set;
use crate::types::{EntryId, Index, NodeId, Term, Token};

/// An event that the history records.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Event {
    /// A server became leader.
    Elected {
        /// The term that it leads.
        term: Term,
        /// The server.
        leader: NodeId,
        /// Its log when it was elected.
        log: Log,
    },
    /// A leader created new entries.
    Created {
        /// The first entry.
        first: EntryId,
        /// The index of the last entry.
        last: Index,
    },
    /// A server learnt that these entries are committed.
    Committed {
        /// The entries.
        entries: Vec<EntryId>,
        /// The server's term at that moment. The leader of this term is the first server to learn
        /// of the commit.
        term: Term,
    },
    /// A server learnt that this configuration is committed.
    Configured {
        /// The index of the configuration's entry.
        index: Index,
        /// The configuration.
        configuration: Configuration,
    },
    /// A client asked a server for a read.
    ReadAsked {
        /// The server.
        server: NodeId,
        /// The server's name for the read.
        token: Token,
    },
    /// The server answered a read.
    ReadAnswered {
        /// The server.
        server: NodeId,
        /// The server's name for the read.
        token: Token,
        /// The index at which the read is served; none if the read failed.
        index: Option<Index>,
    },
    /// A server restarted. Clients with pending reads at this server get no answer.
    Restarted(NodeId),
}

/// The event for a read that this input starts; none if the server refused the read.
#[must_use]
pub fn asked(server: NodeId, input: &Input, effects: &Effects) -> Option<Event> {
    let Input::Read(token) = *input else { return None };
    let refused = effects.refused.contains(&Refusal::SameToken(token));
    (!refused).then_some(Event::ReadAsked { server, token })
}

/// The events for the reads that these effects answer.
pub fn answered(server: NodeId, effects: &Effects) -> impl Iterator<Item = Event> + '_ {
    let answer = |read: &crate::effects::ReadAnswer| (read.token, read.outcome.ok());
    let answers = effects.reads.iter().map(answer);
    answers.map(move |(token, index)| Event::ReadAnswered { server, token, index })
}

/// The events to record after a step of one server.
#[must_use]
pub fn events(before: &Node, after: &Node) -> Vec<Event> {
    let mut events = Vec::new();
    let term = after.current_term();

    if after.is_leader() {
        if !before.is_leader() || before.current_term() != term {
            events.push(Event::Elected { term, leader: after.id(), log: before.log().clone() });
        }

        let (was, is) = (before.log().last(), after.log().last());
        if is.index > was.index {
            let first = EntryId { term, index: was.index.next() };
            events.push(Event::Created { first, last: is.index });
        }
    }

    let (was, is) = (before.commit_index(), after.commit_index());
    if is > was {
        // If the entries came with a snapshot, only the last one and its configuration are known.
        // The first server that committed the others has already reported them.
        let entries = after.log().known(was.next(), is).collect();
        events.push(Event::Committed { entries, term });

        let fresh = after.log().configurations().filter(|(at, _)| *at > was && *at <= is);
        let configured = |(index, configuration)| Event::Configured { index, configuration };
        events.extend(fresh.cloned().map(configured));
    }

    events
}

/// The record of a run.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct History {
    /// For each term, every server that ever led it.
    pub leaders: BTreeMap<Term, Set<NodeId>>,
    /// For each term, the last index that its leader created.
    pub created: BTreeMap<Term, Index>,
    /// For each committed index, the term of the entry and the term in which it was committed.
    pub committed: BTreeMap<Index, (Term, Term)>,
    /// The committed configurations, by the indices of their entries.
    pub configurations: BTreeMap<Index, Configuration>,
    /// The pending reads, by server and token: the last index that was committed when the client
    /// asked.
    pub reads: BTreeMap<(NodeId, Token), Index>,
}

impl History {
    /// Records an event, and returns the claims that the event breaks.
    pub fn observe(&mut self, event: &Event) -> ClaimSet {
        let mut broken = ClaimSet::NONE;
        match event {
            Event::Elected { term, leader, log } => {
                self.leaders.entry(*term).or_default().insert(*leader);
                broken.require(Claim::ElectionSafety, self.election_safety());
                broken.require(Claim::LeaderCompleteness, self.is_complete(*term, log));
            }
            Event::Created { first, last } => {
                let created = self.created.entry(first.term).or_insert(Index::ZERO);
                broken.require(Claim::EntryIdentity, first.index > *created);
                *created = *last.max(created);
            }
            Event::Committed { entries, term } => {
                for id in entries {
                    // The first report of an index stays, and every later report must agree with
                    // it.
                    let first = self.committed.entry(id.index).or_insert((id.term, *term));
                    broken.require(Claim::StateMachineSafety, first.0 == id.term);
                }
            }
            Event::Configured { index, configuration } => {
                self.configurations.entry(*index).or_insert_with(|| configuration.clone());
            }
            Event::ReadAsked { server, token } => {
                self.reads.insert((*server, *token), self.last_committed());
            }
            Event::ReadAnswered { server, token, index } => {
                let known = self.reads.remove(&(*server, *token));
                // An answer to an unknown read breaks the claim as well.
                let last = self.last_committed();
                let sees =
                    |index: Index| known.is_some_and(|known| index >= known && index <= last);
                broken.require(Claim::LinearizableRead, index.is_none_or(sees));
            }
            Event::Restarted(server) => self.reads.retain(|(asked, _), _| asked != server),
        }
        broken
    }

    /// The last index that any server knows to be committed. No client can know of a later entry.
    #[must_use]
    pub fn last_committed(&self) -> Index {
        self.committed.last_key_value().map_or(Index::ZERO, |(index, _)| *index)
    }

    /// Whether the log of a leader of `term` has everything that was committed in earlier terms
    /// (§3.6.3). The term of the commit counts, not that of the entry: a leader of an older term
    /// may be elected late, and need not have newer commits.
    #[must_use]
    pub fn is_complete(&self, term: Term, log: &Log) -> bool {
        let earlier = self.committed.iter().filter(|(_, (_, committed_in))| *committed_in < term);
        let mut ids = earlier.map(|(index, (of, _))| EntryId { term: *of, index: *index });
        ids.all(|id| log.covers(id))
    }

    /// No term ever had more than one leader (§3.2).
    #[must_use]
    pub fn election_safety(&self) -> bool {
        self.leaders.values().all(|leaders| leaders.len() <= 1)
    }
}
