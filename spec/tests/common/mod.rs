//! Shared by the tests: short constructors for messages and logs, and a server with its disk and
//! clock.
#![allow(dead_code)] // Each test file uses a part of it.

pub(crate) mod cluster;
pub(crate) mod dice;
pub(crate) mod open_node;
pub(crate) mod play;
pub(crate) mod reading;
pub(crate) mod script;
pub(crate) mod server;

use quorate_spec::{
    AppendOutcome, Body, Configuration, Duration, Effects, Entries, EntryId, Envelope, Index,
    Input, Instant, Limit, Log, Message, NodeId, Params, ReadAnswer, Refusal, Snapshot, Target,
    Term, Token, WriteId,
};

pub(crate) use server::{Server, Setup};

/// The minimum election timeout of the tests.
pub(crate) const E: u64 = 100;
/// The heartbeat interval of the tests.
pub(crate) const HEARTBEAT: u64 = 10;
/// No limit on the entries in one request.
pub(crate) const ALL: Limit = Limit { entries: u64::MAX };

pub(crate) fn params() -> Params {
    Params::new(Duration(E), Duration(HEARTBEAT))
}

pub(crate) fn n(id: u64) -> NodeId {
    NodeId(id)
}

/// The id of the entry at `index`, of `term`.
pub(crate) fn entry(index: u64, term: u64) -> EntryId {
    EntryId { term: Term(term), index: Index(index) }
}

pub(crate) fn voters(ids: &[u64]) -> Configuration {
    Configuration::of(ids.iter().copied().map(NodeId))
}

/// The joint configuration `C_old,new`.
pub(crate) fn joint(old: &[u64], new: &[u64]) -> Configuration {
    Configuration { outgoing: voters(old).voters, ..voters(new) }
}

/// An operator's request for these voters and learners.
pub(crate) fn ask_for(voters: &[u64], learners: &[u64]) -> Input {
    let ids = |ids: &[u64]| ids.iter().copied().map(NodeId).collect();
    Input::ChangeMembers(Target { voters: ids(voters), learners: ids(learners) })
}

/// One entry for each of these terms, starting after `previous`.
pub(crate) fn entries(previous: u64, terms: &[u64]) -> Entries {
    let mut log = Entries::default();
    for (i, term) in terms.iter().enumerate() {
        let one = Entries::of_term(Index(previous + i as u64), Term(*term), 1);
        match log.runs.last_mut() {
            Some(run) if run.term == Term(*term) => run.last = one.runs[0].last,
            Some(_) | None => log.runs.extend(one.runs),
        }
    }
    log
}

/// The terms of a log's entries, one for each entry.
pub(crate) fn terms(log: &Log) -> Vec<u64> {
    log.ids().map(|id| id.term.0).collect()
}

/// A RequestVote of an ordinary campaign.
pub(crate) fn request_vote(last: EntryId) -> Body {
    Body::RequestVote { last, handover: false }
}

/// A RequestVote of a campaign that a TimeoutNow started.
pub(crate) fn request_vote_after_handover(last: EntryId) -> Body {
    Body::RequestVote { last, handover: true }
}

pub(crate) fn vote(granted: bool) -> Body {
    Body::RequestVoteReply { granted }
}

pub(crate) fn pre_vote(last: EntryId, round: u64) -> Body {
    Body::PreVote { last, round: Instant(round) }
}

/// The reply to a pre-vote of this term and round.
pub(crate) fn pre_vote_reply(asked_in: u64, round: u64, granted: bool) -> Body {
    Body::PreVoteReply { asked_in: Term(asked_in), round: Instant(round), granted }
}

pub(crate) fn append(prev: EntryId, terms: &[u64], leader_commit: u64) -> Body {
    let entries = entries(prev.index.0, terms);
    Body::AppendEntries { prev, entries, leader_commit: Index(leader_commit) }
}

/// An AppendEntries with one configuration entry of `term`.
pub(crate) fn append_configuration(
    prev: EntryId,
    term: u64,
    configuration: Configuration,
    leader_commit: u64,
) -> Body {
    let entries = Entries::of_configuration(prev.index, Term(term), configuration);
    Body::AppendEntries { prev, entries, leader_commit: Index(leader_commit) }
}

pub(crate) fn heartbeat(prev: EntryId, leader_commit: u64) -> Body {
    append(prev, &[], leader_commit)
}

pub(crate) fn accepted(match_index: u64) -> Body {
    Body::AppendEntriesReply(AppendOutcome::Accepted { match_index: Index(match_index) })
}

pub(crate) fn conflict(prev_index: u64, hint: EntryId) -> Body {
    let prev_index = Index(prev_index);
    Body::AppendEntriesReply(AppendOutcome::Conflict { prev_index, hint })
}

pub(crate) fn stale() -> Body {
    Body::AppendEntriesReply(AppendOutcome::Stale)
}

/// An InstallSnapshot that covers everything up to `last`.
pub(crate) fn install(last: EntryId, configuration: Configuration) -> Body {
    Body::InstallSnapshot { snapshot: Snapshot::new(last, configuration) }
}

/// The arrival of a message at n1.
pub(crate) fn message_from(sender: u64, term: u64, body: Body) -> Input {
    let message = Message::new(Term(term), body);
    Input::Receive(Envelope { from: n(sender), to: n(1), message })
}

/// A client's request for a read with this token.
pub(crate) fn read(token: u64) -> Input {
    Input::Read(Token(token))
}

pub(crate) fn read_index(token: u64) -> Body {
    Body::ReadIndex { token: Token(token) }
}

pub(crate) fn read_index_reply(token: u64, index: u64) -> Body {
    Body::ReadIndexReply { token: Token(token), index: Index(index) }
}

/// The reads that these effects answer: the token and the index at which each may be served.
pub(crate) fn served(effects: &Effects) -> Vec<(u64, u64)> {
    let index = |read: &ReadAnswer| read.outcome.ok().map(|index| (read.token.0, index.0));
    effects.reads.iter().filter_map(index).collect()
}

/// The receiver and the body of each message that the step sends.
pub(crate) fn sent(effects: &Effects) -> Vec<(u64, Body)> {
    effects.send.iter().map(|it| (it.to.0, it.message.body.clone())).collect()
}

/// The write that the only reply has to wait for.
pub(crate) fn needs(effects: &Effects) -> WriteId {
    assert_eq!(effects.send.len(), 1, "one reply: {effects:?}");
    effects.send[0].needs
}

/// Whether the step gave this reason for a refusal.
pub(crate) fn refused(effects: &Effects, reason: Refusal) -> bool {
    effects.refused.contains(&reason)
}
