//! Finds the messages under way that still matter, to merge states that behave alike.
//!
//! A message that can no longer have an effect is dropped. A message that can only tell its
//! receiver a term is reduced to that. This file only guesses which messages these are. `delivery` then
//! delivers each of them, and keeps those that have another effect than expected.
//! `model/tests/reductions.rs` compares the verdicts with and without these reductions.

use quorate_spec::role::Pace;
use quorate_spec::{
    AppendOutcome, Body, Configuration, EntryId, Envelope, Index, Instant, Message, Node, Role,
    Snapshot, Stamp, Term, Token,
};
use quorate_testbed::server::Server;
use smallvec::SmallVec;

use crate::server::clocks::PAST;
use crate::server::intern::Interned;
use crate::server::members::TargetMembers;
use crate::server::{Operation, Pacing};
use crate::state_space::model::SliceModel;
use crate::state_space::reduce::delivery::Guess;
use crate::state_space::reduce::late_messages::still_told;
use crate::state_space::reduce::watched::Watched;
use crate::state_space::slice::{NetworkModel, Slice};
use crate::state_space::state::{Net, State, link};

/// What is left of a message between two servers.
pub(crate) struct Remains {
    /// The message is idle while all these replies to it are under way. `None` if it never is.
    pub(crate) idle_beside: Option<Vec<Interned<Envelope>>>,
    pub(crate) idle: Option<Left>,
    pub(crate) otherwise: Option<Left>,
}

/// What is left of a message, and whether others can stand for it.
#[derive(Clone, Copy)]
pub(crate) struct Left {
    pub(crate) envelope: Interned<Envelope>,
    /// Whether this is a request without content, which any other request on its link can replace.
    pub(crate) replaceable: bool,
    /// The link of a request, as a bit. No bit for a reply.
    link: u64,
}

/// The message, its sender and its receiver, and whether a server can still crash.
pub(crate) type MessageCase<'a> = (Interned<Envelope>, &'a Watched, &'a Watched, bool);

/// What is left of the message in this case.
pub(crate) fn fate(model: &SliceModel, (envelope, from, to, crashes): MessageCase<'_>) -> Remains {
    let max_term = Term(model.slice.max_term);
    let tested = |left: Option<Interned<Envelope>>, idle| {
        let left = left.map(|left| Left::new(left, &model.slice));
        let guess = Guess { whole: envelope, left: left.map(|left| left.envelope), idle };
        let same = guess.left == Some(envelope) || model.is_confirmed(guess, from, to.get());
        if same { left } else { Some(Left::whole(envelope)) }
    };
    if envelope.message.body.is_inquiry() {
        // Only a dismissal can follow. `delivery` does not foresee a change that is yet to be requested.
        let removes = |to: &TargetMembers| {
            !to.voters.iter().chain(to.learners).any(|id| *id == envelope.from.0)
        };
        let matters =
            envelope.message.body.kind().is_request() && model.slice.changes.iter().any(removes);
        let otherwise = tested(matters.then_some(envelope), false);
        return Remains { idle_beside: None, idle: None, otherwise };
    }
    let told = what_matters(envelope, from, to, max_term).map(|told| {
        let timed = model.slice.clocks.is_some();
        if timed { still_told(told, from, to) } else { told }
    });
    let idle_beside = model.idle_beside((envelope, from, to, crashes));
    let idle = idle_beside.as_ref().and_then(|_| tested(spent(envelope, from, max_term), true));
    Remains { idle_beside, idle, otherwise: tested(told, false) }
}

impl SliceModel {
    /// The replies to an AppendEntries that changes nothing now, and nothing later in its term. It
    /// can be dropped while they are under way. `None` if it can still have an effect.
    fn idle_beside(
        &self,
        (envelope, from, to, crashes): MessageCase<'_>,
    ) -> Option<Vec<Interned<Envelope>>> {
        let election = self.slice.election;
        let timeless = !(election.pre_vote || election.stickiness || election.check_quorum);
        if !timeless || crashes || !stays_without_effect(&envelope, to) {
            return None;
        }
        let outcome = self.imagine(to.get(), Operation::Receive(envelope), Pacing::SYNC);
        let silent = outcome.events.is_empty() && outcome.broken.is_empty();
        let max_term = Term(self.slice.max_term);
        let matters =
            |reply: &Interned<Envelope>| what_matters(*reply, to, from, max_term).is_some();
        let replies: Vec<_> = outcome.sent.iter().copied().filter(matters).collect();
        let known = replies.is_empty() || self.slice.network == NetworkModel::Async;
        (outcome.server == to.get() && silent && known).then_some(replies)
    }

    /// Drops the messages that can no longer have an effect.
    pub(crate) fn without_the_dead(&self, mut state: State) -> State {
        if !self.slice.reduced || state.net.is_empty() {
            return state;
        }
        let crashes = state.budget.crashes > 0;
        let (mut left, mut whole) = (SmallVec::<[Left; 12]>::new(), 0);
        for envelope in &state.net {
            let (from, to) = (state.server(envelope.from).into(), state.server(envelope.to).into());
            let fate = fate(self, (*envelope, &from, &to, crashes));
            let is_idle = |it: Vec<_>| it.iter().all(|reply| state.net.contains(reply));
            let kept =
                if fate.idle_beside.is_some_and(is_idle) { fate.idle } else { fate.otherwise };
            whole |= kept.filter(|left| !left.replaceable).map_or(0, |left| left.link);
            left.extend(kept);
        }
        let stays = left.iter().filter(|left| !left.replaceable || left.link & whole == 0);
        let net: Net = stays.map(|left| left.envelope).collect();
        if net != state.net {
            state.net = net;
            state.sort_net();
        }
        state
    }
}

impl Left {
    /// What is left, as this envelope. In an asynchronous network, all requests without content on
    /// a link look alike: each provokes a rejection, which tells the sender the term.
    fn new(envelope: Interned<Envelope>, slice: &Slice) -> Left {
        let Envelope { from, to, ref message } = *envelope;
        let merges = slice.network == NetworkModel::Async && !slice.election.check_quorum;
        if !(merges && message.body.kind().is_request() && is_bare(message)) {
            return Left::whole(envelope);
        }
        // A late pre-vote can meet a server in term 0, which would grant a vote of that term.
        let body = if slice.election.pre_vote { no_pre_vote() } else { no_vote() };
        let alike = Envelope { from, to, message: Message::new(Term(0), body) };
        let envelope = if *envelope == alike { envelope } else { Interned::new(alike) };
        Left { envelope, replaceable: true, link: link(from, to) }
    }

    fn whole(envelope: Interned<Envelope>) -> Left {
        let request = envelope.message.body.kind().is_request();
        let link = if request { link(envelope.from, envelope.to) } else { 0 };
        Left { envelope, replaceable: false, link }
    }
}

/// The part of a message that still matters to its receiver. `None` if nothing does.
fn what_matters(
    envelope: Interned<Envelope>,
    sender: &Watched,
    receiver: &Watched,
    max_term: Term,
) -> Option<Interned<Envelope>> {
    let term = envelope.message.term;
    // The receiver keeps this term even if it crashes.
    let settled = receiver.disk.reported.hard_state.current_term;
    match &envelope.message.body {
        Body::PreVote { round, .. } => {
            let live = matches!(sender.node.role(), Role::PreCandidate(c) if c.round == *round);
            if live && term >= settled { Some(envelope) } else { spent(envelope, sender, max_term) }
        }
        Body::RequestVote { .. } if !vote_is_settled(&envelope, sender, receiver) => Some(envelope),
        Body::AppendEntries { .. } | Body::InstallSnapshot { .. } if term >= settled => {
            Some(envelope)
        }
        Body::RequestVote { .. } | Body::AppendEntries { .. } | Body::InstallSnapshot { .. } => {
            spent(envelope, sender, max_term)
        }
        Body::PreVoteReply { granted: false, .. } | Body::RequestVoteReply { granted: false } => {
            (term > settled).then(|| bare(envelope))
        }
        Body::AppendEntriesReply(AppendOutcome::Stale) => {
            let contact = term == settled && receiver.node.is_leader();
            (term > settled || contact).then_some(envelope)
        }
        Body::PreVoteReply { asked_in, round, granted: true } => {
            pre_vote_grant_counts((*asked_in, *round), &envelope, receiver).then_some(envelope)
        }
        Body::RequestVoteReply { granted: true } => {
            vote_grant_counts(&envelope, receiver).then_some(envelope)
        }
        Body::AppendEntriesReply(outcome) => {
            answer_counts(*outcome, &envelope, receiver).then_some(envelope)
        }
        Body::TimeoutNow => (term >= settled).then_some(envelope),
        Body::ReadIndex { token } => {
            (term > settled || asks(&sender.node, *token)).then_some(envelope)
        }
        Body::ReadIndexReply { token, .. } => {
            (term > settled || asks(&receiver.node, *token)).then_some(envelope)
        }
    }
}

/// Whether the server still waits for its leader to answer this read.
fn asks(node: &Node, token: Token) -> bool {
    node.forwards().iter().any(|forward| forward.token == token)
}

/// Whether an AppendEntries that changes nothing now can never change anything in this term. The
/// receiver follows in that term, so its log only grows, its commit index only rises, and its reply
/// stays the same.
fn stays_without_effect(envelope: &Envelope, receiver: &Server) -> bool {
    let follows = matches!(receiver.node.role(), Role::Follower { .. });
    follows && stays_settled(envelope, receiver)
}

/// Whether the message is an AppendEntries of the receiver's term, and that term is on disk.
pub(crate) fn stays_settled(envelope: &Envelope, receiver: &Server) -> bool {
    let (term, node) = (envelope.message.term, &receiver.node);
    matches!(envelope.message.body, Body::AppendEntries { .. })
        && receiver.disk.pending.is_empty()
        && receiver.gate.held().next().is_none()
        && receiver.disk.reported.hard_state.current_term == term
        && node.current_term() == term
}

/// Removes the content of a request that can only provoke a rejection. `None` if the sender has
/// reached the slice's last term, because the rejection can no longer tell it a higher one.
fn spent(
    envelope: Interned<Envelope>,
    sender: &Watched,
    max_term: Term,
) -> Option<Interned<Envelope>> {
    let known = sender.disk.reported.hard_state.current_term;
    (known < max_term).then(|| bare(envelope))
}

/// The message without its content, as far as its kind allows. A rejection keeps its term, because
/// it tells nothing else.
fn bare(envelope: Interned<Envelope>) -> Interned<Envelope> {
    let Envelope { from, to, ref message } = *envelope;
    if is_bare(message) {
        return envelope;
    }
    let (term, body) = match message.body {
        Body::PreVote { .. } => (Term(0), no_pre_vote()),
        Body::RequestVote { .. } => (Term(0), no_vote()),
        Body::AppendEntries { .. } => {
            let (prev, entries) = (EntryId::ZERO, quorate_spec::Entries::default());
            (Term(0), Body::AppendEntries { prev, entries, leader_commit: Index::ZERO })
        }
        Body::InstallSnapshot { .. } => {
            let configuration = Configuration::default();
            let snapshot = Snapshot::new(EntryId::ZERO, configuration);
            (Term(0), Body::InstallSnapshot { snapshot })
        }
        Body::PreVoteReply { granted, .. } => {
            (message.term, Body::PreVoteReply { asked_in: Term(0), round: PAST, granted })
        }
        Body::RequestVoteReply { .. }
        | Body::AppendEntriesReply(_)
        | Body::TimeoutNow
        | Body::ReadIndex { .. }
        | Body::ReadIndexReply { .. } => return envelope,
    };
    Interned::new(Envelope { from, to, message: Message::new(term, body) })
}

/// A RequestVote without content, which only provokes a reply.
fn no_vote() -> Body {
    Body::RequestVote { last: EntryId::ZERO, handover: false }
}

fn no_pre_vote() -> Body {
    Body::PreVote { last: EntryId::ZERO, round: PAST }
}

fn is_bare(message: &Message) -> bool {
    match message.body {
        Body::PreVote { last, round } => {
            message.term == Term(0) && last == EntryId::ZERO && round == PAST
        }
        Body::RequestVote { .. } | Body::AppendEntries { .. } | Body::InstallSnapshot { .. } => {
            message.term == Term(0)
        }
        Body::PreVoteReply { asked_in, round, .. } => asked_in == Term(0) && round == PAST,
        // These messages carry more than a term. They are kept whole or dropped.
        Body::TimeoutNow | Body::ReadIndex { .. } => false,
        Body::RequestVoteReply { .. }
        | Body::AppendEntriesReply(_)
        | Body::ReadIndexReply { .. } => true,
    }
}

/// Whether the receiver has decided about this RequestVote forever. Either its durable term is
/// higher, or its durable vote in this term went to another server, or to a sender that no longer
/// needs it.
fn vote_is_settled(envelope: &Envelope, sender: &Watched, receiver: &Server) -> bool {
    let (term, on_disk) = (envelope.message.term, receiver.disk.reported.hard_state);
    if term != on_disk.current_term {
        return term < on_disk.current_term;
    }
    match on_disk.voted_for {
        None => false,
        Some(vote) if vote != envelope.from => true,
        Some(_) => match sender.node.role() {
            Role::Candidate(campaign) if sender.node.current_term() == term => {
                campaign.granted.contains(&envelope.to)
            }
            Role::Candidate(_)
            | Role::Follower { .. }
            | Role::PreCandidate(_)
            | Role::Leader(_) => sender.disk.reported.hard_state.current_term >= term,
        },
    }
}

/// Whether a granted pre-vote can still count in its round.
fn pre_vote_grant_counts(asked: (Term, Instant), envelope: &Envelope, receiver: &Server) -> bool {
    let Role::PreCandidate(campaign) = receiver.node.role() else { return false };
    let present = (receiver.node.current_term(), campaign.round);
    !campaign.granted.contains(&envelope.from) && asked == present
}

/// Whether a granted vote can still count in its term.
fn vote_grant_counts(envelope: &Envelope, receiver: &Server) -> bool {
    let (term, current) = (envelope.message.term, receiver.node.current_term());
    let Role::Candidate(campaign) = receiver.node.role() else {
        return term > receiver.disk.reported.hard_state.current_term;
    };
    let counts = !campaign.granted.contains(&envelope.from) && term == current;
    counts || term > receiver.disk.reported.hard_state.current_term
}

/// Whether the reply to an AppendEntries or an InstallSnapshot can still tell the leader something.
fn answer_counts(outcome: AppendOutcome, envelope: &Envelope, receiver: &Server) -> bool {
    let (term, current) = (envelope.message.term, receiver.node.current_term());
    if term > receiver.disk.reported.hard_state.current_term {
        return true;
    }
    let Role::Leader(leadership) = receiver.node.role() else { return false };
    if term != current {
        return false;
    }
    // A server that is not a peer now may become a peer again in this term.
    let Some(peer) = leadership.peers.get(&envelope.from) else { return true };
    // A reply also proves that the follower is alive. In a pipeline, every acknowledgement also
    // makes room for another request.
    let contact = peer.last_contact.is_some() || peer.sent_at.is_some();
    let Stamp { round, sent } = envelope.message.stamp;
    // A request that was sent too long ago renews no lease.
    if round > peer.heard.round || sent.filter(|sent| *sent > PAST) > peer.heard.sent {
        return true;
    }
    let waits = peer.pace == Pace::Probe && !contact;
    match outcome {
        AppendOutcome::Accepted { match_index } => {
            let known = match_index <= peer.match_index && peer.match_index.0 > 0;
            let steady = peer.next_index == peer.match_index.next();
            !(waits && known && steady)
        }
        AppendOutcome::Conflict { prev_index, .. } => !(waits && prev_index < peer.match_index),
        AppendOutcome::Stale => true,
    }
}
