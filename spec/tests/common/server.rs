//! One server with its clock, its disk, and its pending writes.

use std::collections::{BTreeSet, VecDeque};

use quorate_spec::property::TakenStep;
use quorate_spec::property::history::{Event, asked};
use quorate_spec::property::reads::waits_for;
use quorate_spec::property::step::broken_by_restart;
use quorate_spec::role::{Leadership, Progress};
use quorate_spec::{
    Body, Configuration, Durable, Effects, EntryId, Envelope, HardState, Input, Instant, Limit,
    Log, Message, Moment, Node, NodeId, Outgoing, Params, Persist, Protocol, ReadView, Role,
    RoleName, Sound, Term, Token,
};

use super::{
    ALL, E, accepted, entries, heartbeat, n, params, pre_vote, request_vote, terms, vote, voters,
};

/// The state that a server starts from. The default is n1 of n1, n2 and n3, with an empty disk.
#[derive(Clone)]
pub(crate) struct Setup {
    pub(crate) id: u64,
    pub(crate) configuration: Configuration,
    /// The current term. The term of the log's last entry counts if that is higher.
    pub(crate) term: u64,
    pub(crate) voted_for: Option<u64>,
    /// The terms of the log's entries.
    pub(crate) log: Vec<u64>,
    pub(crate) params: Params,
}

impl Default for Setup {
    fn default() -> Self {
        Setup {
            id: 1,
            configuration: voters(&[1, 2, 3]),
            term: 0,
            voted_for: None,
            log: Vec::new(),
            params: params(),
        }
    }
}

impl Setup {
    /// Starts at instant 0, with the promise that follows a restart.
    pub(crate) fn restart(&self) -> Server {
        let mut log = Log::new(self.configuration.clone());
        log.append(&entries(0, &self.log));
        let current_term = Term(self.term.max(self.log.last().copied().unwrap_or(0)));
        let hard_state = HardState { current_term, voted_for: self.voted_for.map(NodeId) };
        Server::start(self.id, Durable { hard_state, log }, self.params, 0)
    }

    /// Starts at instant 0 and advances the clock until the promise of the restart has ended.
    pub(crate) fn start(&self) -> Server {
        let mut server = self.restart();
        server.now = E;
        server
    }

    /// Starts, and wins an election with these votes.
    pub(crate) fn lead(&self, with_votes_of: &[u64]) -> Server {
        let mut server = self.start();
        server.be_elected(with_votes_of);
        server
    }
}

#[derive(Clone)]
pub(crate) struct Server {
    pub(crate) protocol: Protocol,
    pub(crate) node: Node,
    pub(crate) now: u64,
    /// The random number for the next steps.
    pub(crate) draw: u64,
    pub(crate) disk: Durable,
    pub(crate) writes: VecDeque<Persist>,
    /// The reads that the server has received and not answered.
    pub(crate) reads: BTreeSet<Token>,
}

impl Server {
    pub(crate) fn start(id: u64, disk: Durable, params: Params, now: u64) -> Server {
        let protocol = Protocol { rules: Sound, params };
        let draw = 50;
        let node = protocol.start(n(id), disk.clone(), Moment { now: Instant(now), draw });
        Server { protocol, node, now, draw, disk, writes: VecDeque::new(), reads: BTreeSet::new() }
    }

    /// Feeds an input to the server. Every step of every test checks the claims about one server.
    pub(crate) fn step(&mut self, input: Input) -> Effects {
        let (before, seen) = (self.node.clone(), self.read_view());
        let moment = Moment { now: Instant(self.now), draw: self.draw };
        let mut effects = Effects::default();
        self.protocol.step(&mut self.node, moment, input.clone(), &mut effects);
        assert!(self.waits_for_reads(&input, &effects), "{input:?} breaks ReadProgress");

        let taken = TakenStep {
            now: moment.now,
            before: &before,
            view: seen,
            input: &input,
            after: &self.node,
            effects: &effects,
        };
        let finding = taken.judge(&self.protocol.params);
        assert!(finding.claims.is_empty(), "{finding}: {taken:?}");
        assert_eq!(effects.publish.unwrap_or(seen), self.read_view(), "{taken:?}");

        self.writes.extend(effects.persist.clone());
        effects
    }

    /// Whether each read is answered at most once, and the server remembers it until then.
    fn waits_for_reads(&mut self, input: &Input, effects: &Effects) -> bool {
        let asked = match asked(self.node.id(), input, effects) {
            Some(Event::ReadAsked { token, .. }) => self.reads.insert(token),
            Some(_) | None => true,
        };
        let answered = effects.reads.iter().all(|read| self.reads.remove(&read.token));
        asked && answered && self.reads.iter().all(|token| waits_for(&self.node, *token))
    }

    /// What other threads may know now.
    pub(crate) fn read_view(&self) -> ReadView {
        self.protocol.read_view(&self.node)
    }

    pub(crate) fn receive(&mut self, from: u64, term: u64, body: Body) -> Effects {
        let message = Message::new(Term(term), body);
        self.step(Input::Receive(Envelope { from: n(from), to: self.node.id(), message }))
    }

    /// Delivers a peer's acknowledgement of everything in this request.
    pub(crate) fn hears_answer(&mut self, from: u64, request: &Message) -> Effects {
        let match_index = match &request.body {
            Body::AppendEntries { prev, entries, .. } => entries.last_index(prev.index),
            Body::InstallSnapshot { snapshot } => snapshot.last.index,
            other => panic!("the leader's request needs no reply: {other:?}"),
        };
        self.hears_reply(from, request, accepted(match_index.0))
    }

    /// Delivers a peer's reply to this request of the leader.
    pub(crate) fn hears_reply(&mut self, from: u64, request: &Message, body: Body) -> Effects {
        let message = Message { stamp: request.stamp, ..Message::new(request.term, body) };
        self.step(Input::Receive(Envelope { from: n(from), to: self.node.id(), message }))
    }

    /// Delivers a message and returns the only reply, without waiting for writes.
    pub(crate) fn answer(&mut self, from: u64, term: u64, body: Body) -> Message {
        let mut effects = self.receive(from, term, body);
        assert_eq!(effects.send.len(), 1, "one reply: {effects:?}");
        let Outgoing { to, message, .. } = effects.send.remove(0);
        assert_eq!(to, n(from), "the reply goes to the server that asked");
        message
    }

    /// Whether the server votes for `from` in `term`.
    pub(crate) fn votes_for(&mut self, from: u64, term: u64, last: EntryId) -> bool {
        self.answer(from, term, request_vote(last)).body == vote(true)
    }

    /// Whether the server would vote for `from` in the term after `term`.
    pub(crate) fn pre_votes_for(&mut self, from: u64, term: u64, last: EntryId) -> bool {
        let body = self.answer(from, term, pre_vote(last, 7)).body;
        let Body::PreVoteReply { asked_in, round, granted } = body else {
            panic!("not an answer to a PreVote: {body:?}");
        };
        assert_eq!(
            (asked_in, round),
            (Term(term), Instant(7)),
            "the reply repeats the request's term and round"
        );
        granted
    }

    /// Delivers a heartbeat of this leader.
    pub(crate) fn hear_leader(&mut self, leader: u64, term: u64) {
        let prev = self.node.log().last();
        self.receive(leader, term, heartbeat(prev, 0));
        assert_eq!(self.node.leader(), Some(n(leader)));
    }

    pub(crate) fn tick_at(&mut self, now: u64) -> Effects {
        self.now = now;
        self.step(Input::Tick)
    }

    /// Lets the election timer fire.
    pub(crate) fn time_out(&mut self) -> Effects {
        self.tick_at(self.node.election_deadline().0)
    }

    /// Completes the oldest pending write, and reports it.
    pub(crate) fn sync_one(&mut self) -> Effects {
        let persist = self.writes.pop_front().expect("a write is pending");
        self.disk.apply(&persist.write);
        self.step(Input::Persisted(persist.id))
    }

    /// Completes and reports all pending writes.
    pub(crate) fn sync(&mut self) {
        while !self.writes.is_empty() {
            self.sync_one();
        }
    }

    /// Restarts the server at `now` from its disk.
    pub(crate) fn restart_at(&mut self, now: u64) {
        *self = Server::start(self.node.id().0, self.disk.clone(), self.protocol.params, now);
    }

    /// Drops the pending writes, restarts at `now`, and checks the claims about restarts.
    pub(crate) fn crash(&mut self, now: u64) {
        let before = self.node.clone();
        self.restart_at(now);
        let broken = broken_by_restart(&before, &self.disk, &self.disk, &self.node);
        assert!(broken.is_empty(), "the restart breaks {broken:?}\n{before:?}\n{:?}", self.node);
    }

    /// The next request to `peer`, if one is due.
    pub(crate) fn poll(&mut self, peer: u64) -> Option<Outgoing> {
        self.poll_up_to(peer, ALL)
    }

    /// The next request with at most `limit` entries, if one is due. Building a request must not
    /// change the published view (claim PublishedInTime).
    pub(crate) fn poll_up_to(&mut self, peer: u64, limit: Limit) -> Option<Outgoing> {
        let (seen, now) = (self.read_view(), Instant(self.now));
        let outgoing = self.protocol.poll_transmit(&mut self.node, n(peer), now, limit);
        assert_eq!(self.read_view(), seen, "{outgoing:?}");
        outgoing
    }

    /// All requests to `peer` that are due. Their number must be finite.
    pub(crate) fn poll_all(&mut self, peer: u64) -> Vec<Outgoing> {
        let all: Vec<_> = std::iter::from_fn(|| self.poll(peer)).take(1_000).collect();
        assert!(all.len() < 1_000, "endless requests to n{peer}: {:?}", self.node);
        all
    }

    /// The AppendEntries to `peer` if one is due: `prev`, the terms of the entries, the commit
    /// index.
    pub(crate) fn poll_append(&mut self, peer: u64) -> Option<(EntryId, Vec<u64>, u64)> {
        self.poll_append_up_to(peer, ALL)
    }

    pub(crate) fn poll_append_up_to(
        &mut self,
        peer: u64,
        limit: Limit,
    ) -> Option<(EntryId, Vec<u64>, u64)> {
        let body = self.poll_up_to(peer, limit)?.message.body;
        let Body::AppendEntries { prev, entries, leader_commit } = body else {
            panic!("not an AppendEntries: {body:?}");
        };
        let terms = entries.ids(prev.index).map(|id| id.term.0).collect();
        Some((prev, terms, leader_commit.0))
    }

    /// Lets the election timer fire, which starts a round of pre-votes. Returns the round.
    pub(crate) fn be_pre_candidate(&mut self) -> Instant {
        self.time_out();
        let Role::PreCandidate(campaign) = self.node.role() else {
            panic!("the server is not a pre-candidate: {:?}", self.node);
        };
        campaign.round
    }

    /// Lets the election timer fire, and wins the pre-vote with these grants.
    pub(crate) fn be_candidate(&mut self, with_pre_votes_of: &[u64]) {
        let (round, asked_in) = (self.be_pre_candidate(), self.node.current_term());
        for from in with_pre_votes_of {
            let granted = Body::PreVoteReply { asked_in, round, granted: true };
            self.receive(*from, asked_in.0, granted);
        }
        assert_eq!(self.role(), RoleName::Candidate, "{:?}", self.node);
    }

    /// Wins an election with these votes, and writes the no-op.
    pub(crate) fn be_elected(&mut self, with_votes_of: &[u64]) {
        self.be_candidate(with_votes_of);
        self.sync();
        for from in with_votes_of {
            self.receive(*from, self.term(), vote(true));
        }
        assert!(self.node.is_leader(), "{:?}", self.node);
        self.sync();
    }

    pub(crate) fn leadership(&self) -> &Leadership {
        let Role::Leader(leadership) = self.node.role() else {
            panic!("the server is not a leader: {:?}", self.node);
        };
        leadership
    }

    pub(crate) fn progress(&self, peer: u64) -> &Progress {
        self.leadership().peers.get(&n(peer)).expect("the leader knows this peer")
    }

    pub(crate) fn role(&self) -> RoleName {
        self.node.role().name()
    }

    pub(crate) fn term(&self) -> u64 {
        self.node.current_term().0
    }

    pub(crate) fn commit(&self) -> u64 {
        self.node.commit_index().0
    }

    /// The terms of the log in memory.
    pub(crate) fn terms(&self) -> Vec<u64> {
        terms(self.node.log())
    }

    pub(crate) fn next_deadline(&self) -> u64 {
        self.protocol.next_deadline(&self.node).0
    }
}
