//! What has happened to a server. The properties and bounds read this, and the protocol never does.

use quorate_spec::role::Cause;
use quorate_spec::small::Set;
use quorate_spec::{
    Body, Effects, EntryId, Fatal, Index, Instant, Message, Node, NodeId, RoleName, Term,
};

use crate::Group;
use crate::journal::Journal;
use crate::monitor::Rejection;
use crate::quorums::Quorums;

/// The memory of an observer, so it survives a crash.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Past {
    /// Every term that the server has led.
    pub(crate) led: Set<Term>,
    /// Every entry that it has reported as committed.
    pub(crate) committed: Set<EntryId>,
    /// A read that it answered too early in the log: the answer, and what the client had seen.
    pub(crate) stale_read: Option<(Index, Index)>,
    /// The term of the leader that it has heard within an election timeout, and that timeout's end.
    /// A server that believes its leader to be gone hears none.
    pub(crate) heard: Option<(Term, Instant)>,
    /// The servers that have granted its present pre-vote while they heard no leader.
    pub(crate) backers: Group,
    /// The latest term that it had a right to begin: by a quorum of backers, or by a handover.
    pub(crate) earned: Term,
    /// The latest term in which a higher one ended its leadership.
    pub(crate) deposed: Option<Term>,
    /// A contradiction that the protocol has reported. A real node stops there.
    pub(crate) fatal: Option<Fatal>,
    pub(crate) panicked: bool,
    /// The monitor's finding for each step that it has rejected, oldest first.
    pub(crate) rejections: Vec<Rejection>,
    pub(crate) journal: Journal,
    /// From then on, its peers address a server that no longer exists.
    pub(crate) has_lost_disk: bool,
    /// It has lost its disk, and the rules refuse messages for its former id.
    pub(crate) has_lost_vote: bool,
    /// Counted only if the scenario limits them.
    pub(crate) crashes: u8,
    /// Likewise.
    pub(crate) commands: u8,
    /// Likewise.
    pub(crate) reads: u8,
    /// The requests for a change that it has accepted. Counted only with `requests_for_any_voters`.
    pub(crate) requests: u8,
}

impl Past {
    pub(crate) fn has_leader(&self, node: &Node) -> bool {
        node.is_leader() || self.heard.is_some()
    }

    /// Notes a message before the protocol gets it. An election timeout from now ends at `timeout`.
    pub(crate) fn note_message(
        &mut self,
        node: &Node,
        from: NodeId,
        message: &Message,
        backs: bool,
        timeout: Instant,
    ) {
        let term = node.current_term();
        match message.body {
            Body::AppendEntries { .. } | Body::InstallSnapshot { .. } if message.term >= term => {
                self.heard = Some((message.term, timeout));
            }
            Body::PreVoteReply { asked_in, .. } if backs && asked_in == term => {
                self.backers = self.backers.with(from);
            }
            Body::TimeoutNow => self.earned = self.earned.max(message.term.next()),
            _ => {}
        }
    }

    /// Notes a step of the protocol. `led` is the term that the server led before the step.
    pub(crate) fn note_step(
        &mut self,
        node: &Node,
        led: Option<Term>,
        effects: &Effects,
        quorums: &Quorums,
    ) {
        self.note_roles(node, led, effects, quorums);

        if let Some(commit) = effects.commit {
            for entry in node.log().known(Index(1), commit) {
                self.committed.insert(entry);
            }
        }

        for read in &effects.reads {
            let seen = Index(read.token.0);
            if let Ok(answer) = read.outcome
                && answer < seen
            {
                self.stale_read = Some((answer, seen));
            }
        }

        self.fatal = self.fatal.or(effects.fatal);
    }

    fn note_roles(&mut self, node: &Node, led: Option<Term>, effects: &Effects, quorums: &Quorums) {
        if node.is_leader() {
            self.led.insert(node.current_term());
        }

        let is_backed = !self.has_leader(node) && quorums.elects(self.backers.with(node.id()));
        for change in &effects.changed {
            match change {
                (RoleName::Leader, _, Cause::HigherTerm) => self.deposed = led,
                (_, RoleName::Candidate, _) if is_backed => self.earned = node.current_term(),
                _ => {}
            }
        }

        if node.role().name() != RoleName::PreCandidate {
            self.backers = Group::default();
        }
    }
}
