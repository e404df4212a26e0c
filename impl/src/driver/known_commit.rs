//! Tells the protocol of a commit that only the state machine knows, so that the log can be compacted.
//!
//! A machine is ahead of the commit index after a restart on a durable store, and after the repair of a lost
//! snapshot. A leader can then neither compact nor send a snapshot before it commits, and the commit may need a
//! follower that waits for the snapshot. Only a follower takes the news (rule S17), so such a leader steps down.
//!
//! The node tells only what it knew before an election that it has won. Its term is then at least the commit's term.
//! In a lower term, it could still hear a deposed leader, and acknowledge other entries than it has compacted.

use quorate_spec::{AddedInput, EntryId, Index, Instant, RoleName, Term};

use super::Driver;
use super::errors::StopReason;
use crate::runtime::host::NodeHost;
use crate::runtime::safeguards::Safeguard;
use crate::storage::record::ContentSource;

/// What the node may tell the protocol.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct KnownCommit {
    /// The term of the latest candidacy, and what the machine knew when that began.
    candidacy: (Term, Index),
    /// What the machine knew before the last election that the node has won.
    confirmed: Index,
    /// Since when this leader's snapshot is ahead of its commit index.
    blocked_since: Option<Instant>,
}

impl KnownCommit {
    /// The node has this role and term, and `known` is committed. Returns the index that the protocol may learn now.
    fn step(&mut self, role: RoleName, term: Term, known: Index) -> Index {
        match role {
            RoleName::Candidate if self.candidacy.0 != term => self.candidacy = (term, known),
            RoleName::Leader => self.confirmed = self.candidacy.1,
            RoleName::Follower => return self.confirmed,
            RoleName::Candidate | RoleName::PreCandidate => {}
        }
        Index::ZERO
    }
}

impl<H: NodeHost> Driver<H> {
    pub(super) fn tell_known_commit(&mut self) -> Result<(), StopReason> {
        let (node, state) = (&self.node, &mut self.upkeep.known_commit);
        let is_blocked = node.is_leader() && self.snapshots.durable > node.commit_index();
        state.blocked_since =
            is_blocked.then(|| state.blocked_since.unwrap_or_else(|| self.clock.now()));
        let known = self.published.last_applied().max(self.snapshots.durable);
        let index = state.step(node.role().name(), node.current_term(), known);
        if index <= node.commit_index() || !Safeguard::TellsKnownCommit.is_on() {
            return Ok(());
        }
        let Some(term) = node.log().term_at(index) else { return Ok(()) };
        self.step(AddedInput::Committed(EntryId { term, index }), ContentSource::Protocol)
    }

    /// Whether this leader has been blocked for an election timeout. It then drops all packets, and so steps down.
    pub(super) fn resigns(&self) -> bool {
        let timeout = self.protocol.params.election_timeout;
        self.upkeep
            .known_commit
            .blocked_since
            .is_some_and(|since| self.clock.now() >= since.after(timeout))
    }
}

#[cfg(test)]
mod tests {
    use RoleName::{Candidate, Follower, Leader};

    use super::*;

    #[test]
    fn a_node_tells_only_what_it_knew_before_an_election_that_it_has_won() {
        let mut state = KnownCommit::default();
        let mut step = |role, term, known| state.step(role, Term(term), Index(known)).0;
        assert_eq!([step(Follower, 1, 5), step(Candidate, 2, 5), step(Follower, 2, 5)], [0; 3]);
        assert_eq!([step(Candidate, 3, 6), step(Candidate, 3, 7), step(Leader, 3, 8)], [0; 3]);
        assert_eq!(step(Follower, 3, 9), 6);
    }
}
