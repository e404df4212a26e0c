//! Generates the inputs of the server in a state.
//!
//! Messages are well formed, and a reply confirms no round of reads that its sender was not asked
//! for. Nothing else is assumed of the other servers: two leaders may even contradict each other.
//!
//! Where one value stands for many, that is a bound of the checks, and no exact reduction.
//! `docs/audit/one-server.md` lists these bounds.

use quorate_spec::{
    AppendOutcome, Body, Configuration, Entries, EntryId, Envelope, Index, Input, Instant, Log,
    Message, Node, NodeId, Snapshot, Stamp, Target, Term, Token,
};
use quorate_testbed::frozen;

use super::bounds::{Inputs, TIMEOUT};
use super::choices::Choices;
use super::members::ME;
use super::state::{Model, NOW, ROUND, State};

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

/// What a candidate asks for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum VoteKind {
    PreVote,
    Vote,
    Handover,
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
            seed: frozen::hash(0, &(&state.node, &state.disk)),
        }
    }

    /// The action for these choices, and whether a run may go on after it. None if the choices make
    /// no action.
    pub(super) fn action(&self, choose: &mut Choices) -> Option<(Action, bool)> {
        let group = *choose.one_of(&self.groups)?;
        let check = &self.model.check;
        let pending = self.state.disk.pending.len() as u64;

        let action = match group {
            Inputs::Timers => match choose.between(0, 2) {
                0 => Action::Step(Input::Tick),
                1 => Action::Step(Input::Campaign),
                _ if check.inputs.contains(Inputs::Time) => return None,
                _ => Action::Timeout,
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
            Inputs::Polls => self.poll(choose)?,
            Inputs::Broadcasts => Action::Broadcast,
            Inputs::Reports => Action::Report(choose.between(0, pending) as usize),
            Inputs::Crashes => Action::Crash(choose.between(0, pending) as usize),
            Inputs::Repairs => self.repair(choose)?,
            Inputs::Strays => self.stray(choose)?,
            Inputs::Losses => self.loss(choose)?,
        };

        // The step is judged, but a search does not go on from it. The server ignores the message, or
        // reaches the same state as with its snapshot, so checks with the ordinary message cover what
        // follows. No test compares the two states.
        let repeats =
            check.runs == 0 && matches!(action, Action::Step(Input::ReceiveWithoutSnapshot(_)));
        Some((action, check.inputs.contains(group) && !repeats))
    }

    fn poll(&self, choose: &mut Choices) -> Option<Action> {
        let peer = self.sender(choose)?;
        let progress = self.node.leadership().and_then(|it| it.peers.get(&peer));
        let last = self.node.log().last().index.0;
        let unsent = progress.map_or(0, |it| (last + 1).saturating_sub(it.next_index.0));

        let entries = choose.between(0, unsent.min(2));
        let snapshot = unsent > 0 && choose.flag();
        Some(Action::Poll(peer, PeerRoom { entries, snapshot }))
    }

    /// A heartbeat for another server.
    fn stray(&self, choose: &mut Choices) -> Option<Action> {
        let mut stray = self.heartbeat(choose)?;
        if let Action::Step(Input::Receive(envelope)) = &mut stray {
            envelope.to = NOBODY;
        }
        Some(stray)
    }

    /// The news that any server is gone, as the leader of any term.
    fn loss(&self, choose: &mut Choices) -> Option<Action> {
        let leader = if choose.flag() { ME } else { self.sender(choose)? };
        let term = self.term(0, choose)?;
        Some(Action::Step(Input::LeaderLost { leader, term }))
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

        let first = log.base().index.0.saturating_sub(1);
        let last = log.last().index.0;
        let far_choice = last + 2;
        let chosen = choose.between(first, if term.0 > 0 { far_choice } else { 0 });
        let index = if chosen == far_choice { last + FAR } else { chosen };

        let term = if index == 0 { 0 } else { choose.between(1, term.0) };
        EntryId { term: Term(term), index: Index(index) }
    }

    /// A number from another server's clock or counter, which the server only repeats. No state keeps
    /// it, so a hash chooses it.
    fn foreign(&self, choose: &Choices, salt: u64) -> u64 {
        let numbers = [1, NOW.0 + 1, NOW.0 + FAR];
        let hash = frozen::hash(0, &(self.seed, (choose.number(), salt)));
        numbers[(hash % numbers.len() as u64) as usize]
    }

    /// The stamp of a leader's request.
    fn stamp(&self, choose: &mut Choices) -> Stamp {
        let check = &self.model.check;
        let has_lease = if check.has_losses() { choose.flag() } else { check.lease };
        let sent = has_lease.then(|| Instant(self.foreign(choose, 1)));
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

    /// What concerns lost snapshots and durable stores.
    fn repair(&self, choose: &mut Choices) -> Option<Action> {
        let current = self.node.current_term();
        let body = match choose.between(0, 6) {
            0 => {
                let entry = self.entry(current, choose);
                let term = self.term(0, choose)?;
                return Some(Action::Step(Input::Committed { entry, term }));
            }
            1 => {
                let index = Index(choose.between(0, self.node.log().last().index.0 + 1));
                return Some(Action::Step(Input::SendSnapshot { to: self.sender(choose)?, index }));
            }
            2 => return self.without_snapshot(choose),
            3 => Body::RemovalInquiry,
            4 => Body::RemovalInquiryReply { asked_in: current, granted: choose.flag() },
            5 => Body::SnapshotLost(self.entry(current, choose)),
            _ => {
                let members = self.node.log().configuration().clone();
                Body::SnapshotCopy(Snapshot::new(self.entry(current, choose), members))
            }
        };

        let from = self.sender(choose)?;
        let term = self.term(0, choose)?;
        Some(Action::receive(from, term, Stamp::NONE, body))
    }

    /// A request to a server whose snapshot is lost. Such a server always follows.
    fn without_snapshot(&self, choose: &mut Choices) -> Option<Action> {
        if self.node.is_leader() || self.node.campaign().is_some() {
            return None;
        }

        let action = match choose.between(0, 3) {
            0 => self.append_entries(choose)?,
            1 => self.install_snapshot(choose)?,
            2 => self.vote_request(choose)?,
            _ => self.transfer(choose)?,
        };
        let Action::Step(Input::Receive(envelope)) = action else { return None };
        Some(Action::Step(Input::ReceiveWithoutSnapshot(envelope)))
    }

    /// A learner's inquiry, or the reply.
    fn inquiry(&self, choose: &mut Choices) -> Option<Action> {
        let from = self.sender(choose)?;
        let term = self.term(0, choose)?;
        let body = if choose.flag() {
            Body::RemovalInquiryReply { asked_in: self.node.current_term(), granted: false }
        } else {
            Body::RemovalInquiry
        };
        Some(Action::receive(from, term, Stamp::NONE, body))
    }

    fn vote_request(&self, choose: &mut Choices) -> Option<Action> {
        let from = self.sender(choose)?;
        let kind = *choose.one_of(&[VoteKind::PreVote, VoteKind::Vote, VoteKind::Handover])?;

        // Unlike a pre-candidate, a candidate has raised its term, and has no entry of that term yet.
        let raised_by = u64::from(kind != VoteKind::PreVote);
        let term = self.term(raised_by, choose)?;
        let last = self.entry(Term(term.0 - raised_by), choose);
        if last.term > term {
            return None;
        }

        let body = match kind {
            VoteKind::PreVote => Body::PreVote { last, round: Instant(self.foreign(choose, 0)) },
            VoteKind::Vote => Body::RequestVote { last, handover: false },
            VoteKind::Handover => Body::RequestVote { last, handover: true },
        };
        Some(Action::receive(from, term, Stamp::NONE, body))
    }

    /// A grant for the present campaign. With `is_any`, also a refusal, or a reply of another term or round.
    fn vote_reply(&self, is_any: bool, choose: &mut Choices) -> Option<Action> {
        let from = self.sender(choose)?;
        let current = self.node.current_term();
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
        let from = self.sender(choose)?;
        let prev = self.node.log().last();
        let term = self.term(prev.term.0.max(1), choose)?;
        let entries = Entries::default();
        let leader_commit = self.node.commit_index();
        let body = Body::AppendEntries { prev, entries, leader_commit };
        Some(Action::receive(from, term, self.stamp(choose), body))
    }

    fn append_entries(&self, choose: &mut Choices) -> Option<Action> {
        let from = self.sender(choose)?;
        let term = self.term(1, choose)?;
        let prev = self.entry(term, choose);

        let terms = self.node.current_term().0..=self.model.check.terms;
        let body = if terms.contains(&term.0) && self.node.log().covers(prev) {
            let last = choose.between(prev.index.0, self.model.check.entries);
            let entries = self.model.entries(self.node.log(), prev, term, Index(last), choose);

            let far_choice = last + 1;
            let chosen = choose.between(self.node.commit_index().0.saturating_sub(1), far_choice);
            let leader_commit = Index(if chosen == far_choice { last + FAR } else { chosen });
            Body::AppendEntries { prev, entries, leader_commit }
        } else {
            // The server has to refuse the request, or leaves the bounds. So one entry and one commit
            // index stand for all.
            let entries = Entries::of_term(prev.index, term, u64::from(choose.flag()));
            Body::AppendEntries { prev, entries, leader_commit: Index(prev.index.0 + 1) }
        };
        Some(Action::receive(from, term, self.stamp(choose), body))
    }

    fn install_snapshot(&self, choose: &mut Choices) -> Option<Action> {
        let from = self.sender(choose)?;
        let term = self.term(1, choose)?;
        let log = self.node.log();
        let members = &self.model.members;
        let last = self.entry(term, choose);
        if last.index == Index::ZERO {
            return None;
        }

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
        let input = if self.node.is_leader() && choose.flag() {
            Input::SnapshotFailed { peer: self.sender(choose)?, index }
        } else {
            Input::SnapshotTaken { index }
        };
        Some(Action::Step(input))
    }

    /// An acknowledgement of the whole log. With `is_any`, any reply to an AppendEntries.
    fn reply(&self, is_any: bool, choose: &mut Choices) -> Option<Action> {
        let from = self.sender(choose)?;
        let current = self.node.current_term();
        let term = if is_any { self.term(1, choose)? } else { current };

        let leadership = self.node.leadership();
        let outcome = if is_any && leadership.is_some() && term == current {
            self.outcome(choose)?
        } else if is_any && choose.flag() {
            AppendOutcome::Stale
        } else {
            AppendOutcome::Accepted { match_index: self.node.log().last().index }
        };

        let lease = self.model.check.lease;
        let peer = leadership.and_then(|it| it.peers.get(&from));
        let stamp = match peer.filter(|_| term == current && outcome != AppendOutcome::Stale) {
            Some(peer) => {
                let has_time = lease && self.model.check.inputs.contains(Inputs::Time);
                let wait = self.model.check.wait;
                let most_waits = if has_time { TIMEOUT.div_ceil(wait) } else { 0 };
                let age = wait * choose.between(0, most_waits);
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
        const ACCEPTED: u64 = 0;
        const STALE: u64 = 2;

        let log = self.node.log();
        // The choice between these two is a conflict.
        let kind = choose.between(ACCEPTED, STALE);
        if kind == STALE {
            return Some(AppendOutcome::Stale);
        }

        let index = Index(choose.between(log.base().index.0.saturating_sub(1), log.last().index.0));
        if kind == ACCEPTED {
            return Some(AppendOutcome::Accepted { match_index: index });
        }

        let hint = self.entry(log.term_at(index)?, choose);
        let differs = hint.index < index || (hint.index == index && !log.contains(hint));
        differs.then_some(AppendOutcome::Conflict { prev_index: index, hint })
    }

    fn token(&self, choose: &mut Choices) -> Token {
        let tokens = self.model.check.reads.min(self.state.waiting_reads() + 1);
        Token(TOKENS + choose.between(1, tokens))
    }

    fn forwarded_read(&self, choose: &mut Choices) -> Option<Action> {
        let token = self.token(choose);
        let body = if choose.flag() {
            Body::ReadIndexReply { token, index: Index(self.foreign(choose, 0) % (2 * FAR)) }
        } else {
            Body::ReadIndex { token }
        };
        Some(Action::receive(self.sender(choose)?, self.term(1, choose)?, Stamp::NONE, body))
    }

    fn transfer(&self, choose: &mut Choices) -> Option<Action> {
        Some(match choose.between(0, 2) {
            0 => Action::Step(Input::TransferLeadership(self.sender(choose)?)),
            1 => Action::Step(Input::TransferLeadership(ME)),
            _ => {
                let from = self.sender(choose)?;
                let term = self.term(1, choose)?;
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
        last_term: Term,
        last: Index,
        choose: &mut Choices,
    ) -> Entries {
        let members = own.configuration_at(prev.index.max(own.base().index));
        let members = members.unwrap_or(own.configuration()).clone();
        let mut log = Log::from_snapshot(Snapshot::new(prev, members));

        while log.last().index < last {
            let before = log.last();
            let term = Term(choose.between(before.term.0.max(1), last_term.0));
            let id = EntryId { term, index: before.index.next() };
            let configuration = if own.covers(id) {
                own.configurations().find(|(at, _)| *at == id.index).map(|(_, it)| it.clone())
            } else if term == before.term {
                // Choice 0 is a command.
                let mut next = self.members.after(log.configuration());
                let at = choose.between(0, next.len() as u64).checked_sub(1);
                at.map(|at| next.swap_remove(at as usize))
            } else {
                // A term begins with a no-op.
                None
            };

            log.append(&match configuration {
                Some(configuration) => Entries::of_configuration(before.index, term, configuration),
                None => Entries::of_term(before.index, term, 1),
            });
        }
        log.entries_after(prev.index, u64::MAX)
    }
}
