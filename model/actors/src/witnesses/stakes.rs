//! The witnesses that put a property at stake. A property `holds` only where one of them occurs.

use quorate_spec::{AppendOutcome, Body, Kind, RoleName, Term};

use super::{Delivery, deliveries, is_candidate, newest_voters};
use crate::properties::{
    could_win, has_lease, hearers, is_heard, lags, newest_commit, rivals, term,
};
use crate::{Group, RaftModel, Server, State, servers_of};

/// A server is a candidate for a term that another has led, and its log is new enough for a quorum. So
/// only the votes keep it from winning.
pub(crate) fn rival_in_leaders_term(_: &RaftModel, state: &State) -> bool {
    rivals(state).any(|(leader, rival)| {
        is_candidate(rival) && leader.past.led.contains(&term(rival)) && could_win(state, rival)
    })
}

/// Two servers could each win an election, and their newest voters have majorities that share no
/// server. So only joint consensus makes their quorums overlap.
pub(crate) fn majorities_could_miss(_: &RaftModel, state: &State) -> bool {
    rivals(state).any(|(a, b)| {
        a.quorums.differ(&b.quorums)
            && newest_voters(a).has_majority_apart_from(newest_voters(b))
            && could_win(state, a)
            && could_win(state, b)
    })
}

pub(crate) fn rival_during_lease(model: &RaftModel, state: &State) -> bool {
    rivals(state).any(|(leader, rival)| has_lease(leader) && threatens(model, rival, leader))
}

/// A leader that is a quorum alone needs no follower to hear it, so it does not count.
pub(crate) fn rival_of_heard_leader(model: &RaftModel, state: &State) -> bool {
    rivals(state).any(|(leader, rival)| {
        threatens(model, rival, leader)
            && is_heard(state, leader, term(leader))
            && hearers(state, term(leader)) != Group::default()
    })
}

/// A leader that may get a read does not know of a committed entry.
pub(crate) fn leader_lags(model: &RaftModel, state: &State) -> bool {
    let has_reads = |id| model.cfg.params_of(id).lease.is_some() || model.cfg.reads != Some(0);
    let mut readers = servers_of(state).filter(|s| s.node.is_leader() && has_reads(s.node.id()));

    // A leader that may send no entry never commits one of its own, and so never serves a read.
    let may_commit = |leader| model.cfg.last_sending_term.is_none_or(|last| term(leader) <= last);
    readers.any(|leader| may_commit(leader) && servers_of(state).any(|other| lags(leader, other)))
}

/// A server whose disk lacks a committed entry campaigns for a later term than that entry's.
pub(crate) fn rival_lacks_commit(model: &RaftModel, state: &State) -> bool {
    let Some(newest) = newest_commit(state) else { return false };
    servers_of(state)
        .any(|rival| campaigns_beyond(model, rival, newest.term) && !rival.disk.log.covers(newest))
}

/// A server's last entry differs from one that another has committed at that index.
pub(crate) fn logs_conflict(_: &RaftModel, state: &State) -> bool {
    rivals(state).any(|(a, b)| {
        let last = b.node.log().last();
        a.past.committed.iter().any(|entry| entry.index == last.index && *entry != last)
    })
}

/// A snapshot is on its way to a server that has a later committed entry, and must keep that entry.
pub(crate) fn snapshot_overtaken(_: &RaftModel, state: &State) -> bool {
    deliveries(state, Kind::InstallSnapshot).any(|Delivery { message, receiver, .. }| {
        let Body::InstallSnapshot { snapshot } = &message.body else { return false };
        newest_commit(state).is_some_and(|it| it > snapshot.last && receiver.disk.log.covers(it))
    })
}

/// A follower's refusal names an entry that its disk lacks. The leader must not count that entry.
pub(crate) fn refusal_ahead_of_disk(_: &RaftModel, state: &State) -> bool {
    deliveries(state, Kind::AppendConflict).any(|Delivery { sender, message, .. }| {
        let Body::AppendEntriesReply(AppendOutcome::Conflict { hint, .. }) = message.body else {
            return false;
        };
        sender.node.log().covers(hint) && !sender.disk.log.covers(hint)
    })
}

fn threatens(model: &RaftModel, rival: &Server, leader: &Server) -> bool {
    leader.node.is_leader() && campaigns_beyond(model, rival, term(leader))
}

/// Whether the rival campaigns for a later term than this one, within the bounds.
fn campaigns_beyond(model: &RaftModel, rival: &Server, beyond: Term) -> bool {
    let wanted = match rival.node.role().name() {
        RoleName::PreCandidate => term(rival).next(),
        RoleName::Candidate => term(rival),
        RoleName::Follower | RoleName::Leader => return false,
    };
    beyond < wanted && wanted <= model.cfg.max_term
}
