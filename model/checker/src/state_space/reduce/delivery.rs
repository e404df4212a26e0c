//! Delivers a message to see whether it still matters.
//!
//! `dead_messages` and `late_messages` guess what is left of a message: a shorter one, or nothing.
//! The guess knows the protocol, not the code that runs it. Here the protocol itself decides. It
//! receives the message, and it receives what would be left of it. The guess counts only if both
//! lead to the same servers, events and claims.
//!
//! The message may arrive later. So it is also delivered to the *lives* of the receiver: what the
//! receiver is after a crash, as a follower, candidate or leader of the next term, and as a leader that
//! has heard more from its followers. The reply meets the sender in its lives.

use std::sync::Arc;

use quorate_spec::{
    AppendOutcome, Body, Entries, Envelope, Kind, Message, NodeId, Role, Term, Token,
};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::server::Server;

use crate::server::intern::{Interned, internable, interned_list};
use crate::server::{Operation, Pacing, Reaction, ServerModel};
use crate::state_space::model::SliceModel;
use crate::state_space::reduce::watched::Watched;
use crate::state_space::slots::CacheMemory;
use crate::state_space::table::MemoTable;

type Lives = smallvec::SmallVec<[Interned<Server>; 6]>;
type Sent = Vec<Interned<Envelope>>;

/// The replies to the whole message, and the replies to its reduced form.
type ComparedReplies = (Sent, Sent);

internable!(Box<[ComparedReplies]>);

/// Replies that differ if only what is left of a message arrives. `None` if the receiver itself
/// would differ.
type Differing = Option<&'static [ComparedReplies]>;

/// What is probably left of a message.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Guess {
    /// The message.
    pub(crate) whole: Interned<Envelope>,
    /// What is left of it, if anything.
    pub(crate) left: Option<Interned<Envelope>>,
    /// Whether the message is an AppendEntries without effect in the receiver's term.
    pub(crate) idle: bool,
}

/// The tests so far, and the machine that lets any timer fire.
pub(crate) struct Deliveries {
    untimed: ServerModel<Guards>,
    replies: MemoTable<SliceModel, (Guess, Interned<Server>), Differing>,
    lives: MemoTable<SliceModel, Interned<Server>, Lives>,
    same_news: MemoTable<SliceModel, (&'static ComparedReplies, Interned<Server>), bool>,
}

impl Deliveries {
    pub(crate) fn new(untimed: ServerModel<Guards>, memory: &Arc<CacheMemory>) -> Deliveries {
        Deliveries {
            untimed,
            replies: MemoTable::new(memory, SliceModel::differing_replies),
            lives: MemoTable::new(memory, SliceModel::lives),
            same_news: MemoTable::new(
                memory,
                |model: &SliceModel, ((a, b), sender): (&ComparedReplies, _)| {
                    let lives = model.deliveries.lives.of(model, sender);
                    lives.iter().all(|life| model.told(*life, a) == model.told(*life, b))
                },
            ),
        }
    }
}

impl SliceModel {
    /// Whether the message has the same effect as what is left of it.
    pub(crate) fn is_confirmed(
        &self,
        guess: Guess,
        sender: &Watched,
        receiver: Interned<Server>,
    ) -> bool {
        let replies = self.deliveries.replies.of(self, (guess, receiver));
        replies.is_some_and(|all| {
            all.iter().all(|it| self.deliveries.same_news.of(self, (it, sender.get())))
        })
    }

    /// Delivers the message and what is left of it to every life of the receiver.
    fn differing_replies(&self, (guess, receiver): (Guess, Interned<Server>)) -> Differing {
        let Guess { whole, left, idle } = guess;
        let lives = self.deliveries.lives.of(self, receiver);
        if idle && !self.stays_idle(whole, lives[0]) {
            return None;
        }
        let mut differing = Vec::new();
        for life in lives.iter().filter(|it| !idle || it.node.current_term() > whole.message.term) {
            let receive =
                |envelope| self.imagine(*life, Operation::Receive(envelope), Pacing::SYNC);
            let (a, b) = (receive(whole), left.map(receive));
            let same = b.map_or(is_silent(&a) && a.server == *life, |b| {
                (a.server, &a.events, a.broken) == (b.server, &b.events, b.broken)
            });
            if !same {
                return None;
            }
            let replies = (a.sent.clone(), b.map_or_else(Sent::new, |b| b.sent.clone()));
            if replies.0 != replies.1 && !differing.contains(&replies) {
                differing.push(replies);
            }
        }
        Some(interned_list(differing))
    }

    /// Whether the AppendEntries changes nothing either after another entry of its leader, and gets
    /// the same acknowledgement.
    fn stays_idle(&self, envelope: Interned<Envelope>, receiver: Interned<Server>) -> bool {
        let receive =
            |server, envelope| self.imagine(server, Operation::Receive(envelope), Pacing::SYNC);
        let now = receive(receiver, envelope);
        if !now.sent.iter().all(|reply| reply.message.body.kind() == Kind::AppendAccepted) {
            return true;
        }
        let Envelope { from, to, ref message } = *envelope;
        let prev = receiver.node.log().last();
        let entries = Entries::of_term(prev.index, message.term, 1);
        let body = Body::AppendEntries { prev, entries, leader_commit: prev.index.next() };
        let next = Envelope { from, to, message: Message::new(message.term, body) };
        let longer = receive(receiver, Interned::new(next)).server;
        let later = receive(longer, envelope);
        later.server == longer && is_silent(&later) && later.sent == now.sent
    }

    /// What these replies do to the server: the server afterwards, and everything else that changed
    /// something.
    fn told(&self, server: Interned<Server>, replies: &Sent) -> (Interned<Server>, Vec<Reaction>) {
        let mut told = (server, Vec::new());
        for reply in replies {
            let outcome = self.imagine(told.0, Operation::Receive(*reply), Pacing::SYNC);
            told.0 = outcome.server;
            if !is_silent(&outcome) || !outcome.sent.is_empty() {
                told.1.push((*outcome).clone());
            }
        }
        told
    }

    /// The server as it is, later in its term, after a crash, and as a follower, candidate and leader of
    /// the next term.
    fn lives(&self, server: Interned<Server>) -> Lives {
        let now = self.settled(server, Operation::Report(server.disk.pending.len() as u8));
        let mut lives = Lives::from_slice(&[now, self.acknowledged(now)]);
        if self.slice.crashes > 0 {
            lives.push(self.settled(server, Operation::Crash(0)));
        }
        if now.node.current_term() < Term(self.slice.max_term) {
            lives.extend(self.next_term(now));
        }
        let mut distinct = Lives::new();
        for life in lives {
            let life = self.settled(life, Operation::Report(0));
            if !distinct.contains(&life) {
                distinct.push(life);
            }
        }
        distinct
    }

    /// A leader after every follower has acknowledged its whole log.
    fn acknowledged(&self, now: Interned<Server>) -> Interned<Server> {
        let (id, term) = (now.node.id(), now.node.current_term());
        let match_index = now.node.log().last().index;
        let others = self.ids().filter(|other| *other != id && now.node.is_leader());
        others.fold(now, |leader, from| {
            let body = Body::AppendEntriesReply(AppendOutcome::Accepted { match_index });
            let envelope = Envelope { from, to: id, message: Message::new(term, body) };
            self.imagine(leader, Operation::Receive(Interned::new(envelope)), Pacing::SYNC).server
        })
    }

    /// The server after this operation, with everything on disk and its vote sent. Only the checker
    /// knows whether a server has already sent the vote on its disk.
    fn settled(&self, server: Interned<Server>, operation: Operation) -> Interned<Server> {
        let server = self.silent.perform(&server, operation, Pacing::SYNC).server;
        let node = &server.node;
        let Some(vote) = node.voted_for() else { return server };
        let last_vote = Some((node.current_term(), vote));
        Interned::new(Server { last_vote, ..(*server).clone() })
    }

    /// The server in each role of the next term. A leader has no election of its own to win.
    fn next_term(&self, now: Interned<Server>) -> Lives {
        let (id, term) = (now.node.id(), now.node.current_term());
        let untimed = &self.deliveries.untimed;
        let tell = |server: Interned<Server>, from, term, body| {
            let message = Message::new(term, body);
            let envelope = Interned::new(Envelope { from, to: id, message });
            untimed.perform(&server, Operation::Receive(envelope), Pacing::SYNC).server
        };
        let others: Vec<NodeId> = self.ids().filter(|other| *other != id).collect();
        let hears = |from: &NodeId| {
            tell(now, *from, term.next(), Body::RequestVoteReply { granted: false })
        };
        let mut lives: Lives = others.first().map(hears).into_iter().collect();
        if now.node.is_leader() {
            return lives;
        }
        let mut next = untimed.perform(&now, Operation::Timeout, Pacing::SYNC).server;
        for from in &others {
            if let Role::PreCandidate(campaign) = next.node.role() {
                let round = campaign.round;
                let granted = Body::PreVoteReply { asked_in: term, round, granted: true };
                next = tell(next, *from, term, granted);
            }
        }
        lives.push(next);
        for from in &others {
            if let Role::Candidate(_) = next.node.role() {
                let granted = Body::RequestVoteReply { granted: true };
                next = tell(next, *from, next.node.current_term(), granted);
            }
        }
        if self.slice.reads > 0 {
            next = self.settled(next, Operation::Read(Token(u64::MAX)));
        }
        lives.push(next);
        lives
    }
}

/// Whether the operation added nothing to the history and violated no claim.
fn is_silent(outcome: &Reaction) -> bool {
    outcome.events.is_empty() && outcome.broken.is_empty()
}
