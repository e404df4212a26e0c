//! Generates the inputs of the server in a state.
//!
//! Messages are well formed, and a reply confirms no round of reads that its sender was not asked
//! for. Nothing else is assumed of the other servers: two leaders may even contradict each other.

use quorate_spec::{
    AddedBody, AddedEnvelope, AddedInput, AppendOutcome, Body, Configuration, Entries, EntryId,
    Envelope, Index, Input, Instant, Log, Message, Node, NodeId, Snapshot, Stamp, Target, Term,
    Token,
};

use super::bounds::{Inputs, TIMEOUT};
use super::choices::Choices;
use super::members::ME;
use super::state::{Model, NOW, ROUND, State, quick_hash};

/// The receiver of a message that has gone astray.
const NOBODY: NodeId = NodeId(99);

/// A distance between terms, indices or instants that is beyond every setting of a node.
pub(super) const FAR: u64 = 1 << 20;

/// The tokens of reads begin after this number, which does not fit into 32 bits.
const TOKENS: u64 = 5_000_000_000;

/// What happens to the server.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Action {
    /// The server takes a step.
    Step(Input),
    /// The server takes a step with an added input.
    Added(AddedInput),
    /// The disk reports so many pending writes. With 0, it repeats its last report.
    Report(usize),
    /// The driver asks for a request to this server.
    Poll(NodeId, PeerRoom),
    /// The driver asks for a request to each peer in turn.
    Broadcast,
    /// The server crashes and restarts. So many pending writes have reached the disk.
    Crash(usize),
    /// All timers end, and the server checks them.
    Timeout,
    /// So many ticks pass.
    Wait(u64),
}

/// What fits into a request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct PeerRoom {
    pub(super) entries: u64,
    pub(super) snapshot: bool,
}

impl Action {
    pub(super) fn receive(from: NodeId, term: Term, stamp: Stamp, body: Body) -> Action {
        let message = Message { term, stamp, body };
        Action::Step(Input::Receive(Envelope { from, to: ME, message }))
    }
}

/// Generates the actions of one state.
pub(super) struct Generator<'a> {
    model: &'a Model,
    state: &'a State,
    node: &'a Node,
    groups: Vec<Inputs>,
    senders: Vec<NodeId>,
    /// A hash of the state.
    seed: u64,
}

impl<'a> Generator<'a> {
    pub(super) fn new(model: &'a Model, state: &'a State) -> Generator<'a> {
        let check = &model.check;
        let has = |it: &Inputs| check.inputs.contains(*it) || check.last_inputs.contains(*it);
        let groups = Inputs::GROUPS.into_iter().filter(has).collect();
        Generator {
            model,
            state,
            node: &state.node,
            groups,
            senders: model.senders(state),
            seed: quick_hash(state),
        }
    }

    /// The action for these choices, and whether a run may go on after it. None if the choices make
    /// no action.
    pub(super) fn action(&self, choose: &mut Choices) -> Option<(Action, bool)> {
        let group = *choose.one_of(&self.groups)?;
        let (check, pending) = (&self.model.check, self.state.disk.pending.len() as u64);
        let action = match group {
            Inputs::Timers => match choose.between(0, 2) {
                0 => Action::Step(Input::Tick),
                1 => Action::Step(Input::Campaign),
                _ => (!check.inputs.contains(Inputs::Time)).then_some(Action::Timeout)?,
            },
            Inputs::Time => Action::Wait(check.wait),
            Inputs::VoteRequests => self.vote_request(choose)?,
            Inputs::Inquiries => self.inquiry(choose)?,
            Inputs::Grants | Inputs::VoteReplies => {
                self.vote_reply(group == Inputs::VoteReplies, choose)?
            }
            Inputs::Heartbeats => self.heartbeat(choose)?,
            Inputs::Entries => self.append_entries(choose)?,
            Inputs::Snapshots => self.install_snapshot(choose)?,
            Inputs::Compactions => self.compaction(choose)?,
            Inputs::Acks | Inputs::Replies => self.reply(group == Inputs::Replies, choose)?,
            Inputs::Commands => {
                Action::Step(Input::Propose { count: *choose.one_of(&[1, 2, 0, u64::MAX])? })
            }
            Inputs::Changes => Action::Step(Input::ChangeMembers(self.request(choose)?)),
            Inputs::Reads => Action::Step(Input::Read(self.token(choose))),
            Inputs::ForwardedReads => self.forwarded_read(choose)?,
            Inputs::Transfers => self.transfer(choose)?,
            Inputs::Polls => {
                let peer = self.sender(choose)?;
                let progress = self.node.leadership().and_then(|it| it.peers.get(&peer));
                let last = self.node.log().last().index.0;
                let unsent = progress.map_or(0, |it| (last + 1).saturating_sub(it.next_index.0));
                let entries = choose.between(0, unsent.min(2));
                Action::Poll(peer, PeerRoom { entries, snapshot: unsent > 0 && choose.flag() })
            }
            Inputs::Broadcasts => Action::Broadcast,
            Inputs::Reports => Action::Report(choose.between(0, pending) as usize),
            Inputs::Crashes => Action::Crash(choose.between(0, pending) as usize),
            Inputs::Added => Action::Added(self.added(choose)?),
            Inputs::Strays => {
                let mut stray = self.heartbeat(choose)?;
                if let Action::Step(Input::Receive(envelope)) = &mut stray {
                    envelope.to = NOBODY;
                }
                stray
            }
        };
        // The same message leads a server with its snapshot to the same state.
        let repeats = check.runs == 0
            && matches!(action, Action::Added(AddedInput::ReceiveWithoutSnapshot(_)));
        Some((action, check.inputs.contains(group) && !repeats))
    }

    fn sender(&self, choose: &mut Choices) -> Option<NodeId> {
        choose.one_of(&self.senders).copied()
    }

    /// The server's term, one of the two before or after it, or one far ahead. None if that is below `least`.
    fn term(&self, least: u64, choose: &mut Choices) -> Option<Term> {
        let current = self.node.current_term().0;
        let term = match choose.between(0, 4) {
            0 => current,
            1 => current + 1,
            2 => current.checked_sub(1)?,
            3 => current.checked_sub(2)?,
            _ if current + 2 <= self.model.check.terms => current + 2,
            _ => current + FAR,
        };
        (term >= least).then_some(Term(term))
    }

    /// Any entry of at most this term, from just before the server's snapshot to just after its log, or
    /// far ahead. In a term far ahead, the server's last entry stands for all.
    fn entry(&self, term: Term, choose: &mut Choices) -> EntryId {
        let log = self.node.log();
        if term.0 >= FAR - 1 {
            return log.last();
        }
        let (first, last) = (log.base().index.0.saturating_sub(1), log.last().index.0);
        let index = choose.between(first, if term.0 > 0 { last + 2 } else { 0 });
        let term = if index == 0 { 0 } else { choose.between(1, term.0) };
        EntryId {
            term: Term(term),
            index: Index(if index == last + 2 { last + FAR } else { index }),
        }
    }

    /// A number from another server's clock or counter, which the server only repeats. No state keeps
    /// it, so a hash chooses it.
    fn foreign(&self, choose: &Choices, salt: u64) -> u64 {
        [1, NOW.0 + 1, NOW.0 + FAR][(quick_hash(&(self.seed, choose.number(), salt)) % 3) as usize]
    }

    /// The stamp of a leader's request.
    fn stamp(&self, choose: &Choices) -> Stamp {
        let sent = self.model.check.lease.then(|| Instant(self.foreign(choose, 1)));
        Stamp { round: self.foreign(choose, 2) % (2 * FAR), sent }
    }

    /// A request for members: a possible one, one that names a server twice, or one with too many.
    fn request(&self, choose: &mut Choices) -> Option<Target> {
        let mut target = self.model.members.first.destination();
        match choose.between(0, 2) {
            0 => return choose.one_of(&self.model.members.requests).cloned(),
            1 => {
                let twice = NodeId(choose.between(0, self.model.members.servers - 1));
                target.voters.insert(twice);
                target.learners.insert(twice);
            }
            _ => {
                let more = Configuration::MAX_MEMBERS + 1 - target.voters.len();
                target.learners = (NOBODY.0..).take(more).map(NodeId).collect();
            }
        }
        Some(target)
    }

    /// Every added input and message.
    fn added(&self, choose: &mut Choices) -> Option<AddedInput> {
        let current = self.node.current_term();
        let body = match choose.between(0, 6) {
            0 => {
                let (entry, term) = (self.entry(current, choose), self.term(0, choose)?);
                return Some(AddedInput::Committed { entry, term });
            }
            1 => {
                let index = Index(choose.between(0, self.node.log().last().index.0 + 1));
                return Some(AddedInput::SendSnapshot { to: self.sender(choose)?, index });
            }
            2 => return self.without_snapshot(choose).map(AddedInput::ReceiveWithoutSnapshot),
            3 => AddedBody::RemovalInquiry,
            4 => AddedBody::RemovalInquiryReply { asked_in: current, granted: choose.flag() },
            5 => AddedBody::SnapshotLost(self.entry(current, choose)),
            _ => {
                let members = self.node.log().configuration().clone();
                AddedBody::SnapshotCopy(Snapshot::new(self.entry(current, choose), members))
            }
        };
        let (from, term) = (self.sender(choose)?, self.term(0, choose)?);
        Some(AddedInput::Receive(AddedEnvelope { from, to: ME, term, body }))
    }

    /// A request to a server whose snapshot is lost. Such a server always follows.
    fn without_snapshot(&self, choose: &mut Choices) -> Option<Envelope> {
        if self.node.is_leader() || self.node.campaign().is_some() {
            return None;
        }
        let action = match choose.between(0, 3) {
            0 => self.append_entries(choose)?,
            1 => self.install_snapshot(choose)?,
            2 => self.vote_request(choose)?,
            _ => self.transfer(choose)?,
        };
        if let Action::Step(Input::Receive(envelope)) = action { Some(envelope) } else { None }
    }

    fn inquiry(&self, choose: &mut Choices) -> Option<Action> {
        let (from, term, round) = (self.sender(choose)?, self.term(0, choose)?, Instant(u64::MAX));
        let body = match choose.flag() {
            false => Body::PreVote { last: EntryId::ZERO, round },
            true => {
                Body::PreVoteReply { asked_in: self.node.current_term(), round, granted: false }
            }
        };
        Some(Action::receive(from, term, Stamp::NONE, body))
    }

    fn vote_request(&self, choose: &mut Choices) -> Option<Action> {
        let (from, kind) = (self.sender(choose)?, choose.between(0, 2));
        let term = self.term(u64::from(kind > 0), choose)?;
        // A candidate has no entry of its own term yet.
        let last = self.entry(Term(term.0 - u64::from(kind > 0)), choose);
        let body = match kind {
            0 => Body::PreVote { last, round: Instant(self.foreign(choose, 0)) },
            _ => Body::RequestVote { last, handover: kind == 2 },
        };
        (last.term <= term).then(|| Action::receive(from, term, Stamp::NONE, body))
    }

    fn vote_reply(&self, is_any: bool, choose: &mut Choices) -> Option<Action> {
        let (from, current) = (self.sender(choose)?, self.node.current_term());
        let term = if is_any { self.term(0, choose)? } else { current };
        let granted = !is_any || !choose.flag();
        let body = match choose.between(0, if is_any { 3 } else { 1 }) {
            0 => Body::RequestVoteReply { granted },
            1 => Body::PreVoteReply { asked_in: current, round: ROUND, granted },
            2 => Body::PreVoteReply { asked_in: current, round: Instant(0), granted },
            _ => {
                let asked_in = Term(current.0.checked_sub(1)?);
                Body::PreVoteReply { asked_in, round: ROUND, granted }
            }
        };
        Some(Action::receive(from, term, Stamp::NONE, body))
    }

    fn heartbeat(&self, choose: &mut Choices) -> Option<Action> {
        let (from, prev) = (self.sender(choose)?, self.node.log().last());
        let term = self.term(prev.term.0.max(1), choose)?;
        let (entries, leader_commit) = (Entries::default(), self.node.commit_index());
        let body = Body::AppendEntries { prev, entries, leader_commit };
        Some(Action::receive(from, term, self.stamp(choose), body))
    }

    fn append_entries(&self, choose: &mut Choices) -> Option<Action> {
        let (from, term) = (self.sender(choose)?, self.term(1, choose)?);
        let (prev, most) = (self.entry(term, choose), self.model.check.entries);
        // If the server has to refuse the request, or leaves the bounds, one entry and one commit index
        // stand for all.
        let terms = self.node.current_term().0..=self.model.check.terms;
        let fits = terms.contains(&term.0) && self.node.log().covers(prev);
        let last = if fits { choose.between(prev.index.0, most) } else { prev.index.0 + 1 };
        let entries = match fits {
            true => self.model.entries(self.node.log(), prev, (term, Index(last)), choose),
            false => Entries::of_term(prev.index, term, u64::from(choose.flag())),
        };
        let commit = self.node.commit_index().0;
        let lowest = if fits { commit.saturating_sub(1) } else { last };
        let leader_commit = choose.between(lowest, if fits { last + 1 } else { last });
        let leader_commit =
            Index(if leader_commit == last + 1 { last + FAR } else { leader_commit });
        let body = Body::AppendEntries { prev, entries, leader_commit };
        Some(Action::receive(from, term, self.stamp(choose), body))
    }

    fn install_snapshot(&self, choose: &mut Choices) -> Option<Action> {
        let (from, term) = (self.sender(choose)?, self.term(1, choose)?);
        let (log, members) = (self.node.log(), &self.model.members);
        let last = Some(self.entry(term, choose)).filter(|last| last.index > Index::ZERO)?;
        let own = log.configuration_at(last.index.min(log.last().index));
        let own = own.filter(|it| !it.voters.is_empty()).unwrap_or(&members.first);
        let mut configurations = vec![own.clone()];
        if !log.covers(last) {
            configurations.extend(members.after(own));
        }
        let snapshot = Snapshot::new(last, choose.one_of(&configurations)?.clone());
        Some(Action::receive(from, term, self.stamp(choose), Body::InstallSnapshot { snapshot }))
    }

    fn compaction(&self, choose: &mut Choices) -> Option<Action> {
        let index = Index(choose.between(1, self.node.log().last().index.0));
        Some(Action::Step(match self.node.is_leader() && choose.flag() {
            true => Input::SnapshotFailed { peer: self.sender(choose)?, index },
            false => Input::SnapshotTaken { index },
        }))
    }

    fn reply(&self, is_any: bool, choose: &mut Choices) -> Option<Action> {
        let (from, current) = (self.sender(choose)?, self.node.current_term());
        let term = if is_any { self.term(1, choose)? } else { current };
        let whole = AppendOutcome::Accepted { match_index: self.node.log().last().index };
        let leadership = self.node.leadership();
        let outcome = match leadership.filter(|_| is_any && term == current) {
            Some(_) => self.outcome(choose)?,
            None if is_any && choose.flag() => AppendOutcome::Stale,
            None => whole,
        };
        let lease = self.model.check.lease;
        let peer = leadership.and_then(|it| it.peers.get(&from));
        let stamp = match peer.filter(|_| term == current && outcome != AppendOutcome::Stale) {
            Some(peer) => {
                let has_time = lease && self.model.check.inputs.contains(Inputs::Time);
                let wait = self.model.check.wait;
                let age =
                    wait * choose.between(0, if has_time { TIMEOUT.div_ceil(wait) } else { 0 });
                let sent = lease.then_some(Instant(NOW.0 - age));
                Stamp { round: choose.between(0, peer.asked), sent }
            }
            // The request was of another term, which had rounds of its own.
            None => {
                let round = leadership.map_or(0, |it| it.round);
                Stamp { round, sent: lease.then_some(NOW) }
            }
        };
        Some(Action::receive(from, term, stamp, Body::AppendEntriesReply(outcome)))
    }

    /// What a follower may say about a request of this leader.
    fn outcome(&self, choose: &mut Choices) -> Option<AppendOutcome> {
        let log = self.node.log();
        let kind = choose.between(0, 2);
        if kind == 2 {
            return Some(AppendOutcome::Stale);
        }
        let index = Index(choose.between(log.base().index.0.saturating_sub(1), log.last().index.0));
        if kind == 0 {
            return Some(AppendOutcome::Accepted { match_index: index });
        }
        let hint = self.entry(log.term_at(index)?, choose);
        let differs = hint.index < index || (hint.index == index && !log.contains(hint));
        differs.then_some(AppendOutcome::Conflict { prev_index: index, hint })
    }

    fn token(&self, choose: &mut Choices) -> Token {
        Token(
            TOKENS + choose.between(1, self.model.check.reads.min(self.state.waiting_reads() + 1)),
        )
    }

    fn forwarded_read(&self, choose: &mut Choices) -> Option<Action> {
        let token = self.token(choose);
        let body = match choose.flag() {
            false => Body::ReadIndex { token },
            true => {
                Body::ReadIndexReply { token, index: Index(self.foreign(choose, 0) % (2 * FAR)) }
            }
        };
        Some(Action::receive(self.sender(choose)?, self.term(1, choose)?, Stamp::NONE, body))
    }

    fn transfer(&self, choose: &mut Choices) -> Option<Action> {
        Some(match choose.between(0, 2) {
            0 => Action::Step(Input::TransferLeadership(self.sender(choose)?)),
            1 => Action::Step(Input::TransferLeadership(ME)),
            _ => {
                let (from, term) = (self.sender(choose)?, self.term(1, choose)?);
                Action::receive(from, term, Stamp::NONE, Body::TimeoutNow)
            }
        })
    }
}

impl Model {
    /// Any entries after `prev`, up to this term and index. An entry that the server's log has too is
    /// the same entry.
    pub(super) fn entries(
        &self,
        own: &Log,
        prev: EntryId,
        (term, last): (Term, Index),
        choose: &mut Choices,
    ) -> Entries {
        let members = own.configuration_at(prev.index.max(own.base().index));
        let members = members.unwrap_or(own.configuration()).clone();
        let mut log = Log::from_snapshot(Snapshot::new(prev, members));
        while log.last().index < last {
            let before = log.last();
            let term = Term(choose.between(before.term.0.max(1), term.0));
            let id = EntryId { term, index: before.index.next() };
            let configuration = if own.covers(id) {
                own.configurations().find(|(at, _)| *at == id.index).map(|(_, it)| it.clone())
            } else {
                // A term begins with a no-op.
                let next = (term == before.term).then(|| self.members.after(log.configuration()));
                let mut next = next.unwrap_or_default();
                let at = choose.between(0, next.len() as u64).checked_sub(1);
                at.map(|at| next.swap_remove(at as usize))
            };
            log.append(&match configuration {
                Some(configuration) => Entries::of_configuration(before.index, term, configuration),
                None => Entries::of_term(before.index, term, 1),
            });
        }
        log.entries_after(prev.index, u64::MAX)
    }
}
