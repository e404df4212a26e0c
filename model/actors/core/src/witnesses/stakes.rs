//! The witnesses that put a property at stake. A property `holds` only where one of them occurs.

use quorate_spec::{AppendOutcome, Body, Kind, RoleName, Term};
use quorate_symbolic::Reads;

use super::{Delivery, Record, deliveries, is_candidate, newest_voters};
use crate::properties::{
    could_win, has_lease, hearers, is_heard, lags, newest_commit, rivals, term,
};
use crate::{Group, RaftModel, Server, State, servers_of};

pub(super) const ALL: &[Record] = &[
    RIVAL_IN_LEADERS_TERM,
    MAJORITIES_COULD_MISS,
    RIVAL_DURING_LEASE,
    RIVAL_OF_HEARD_LEADER,
    LEADER_LAGS,
    RIVAL_LACKS_COMMIT,
    SNAPSHOT_OVERTAKEN,
    REFUSAL_AHEAD_OF_DISK,
    LOGS_CONFLICT,
];

pub(crate) const RIVAL_IN_LEADERS_TERM: Record = Record {
    witness: ("RivalInLeadersTerm", rival_in_leaders_term),
    reads: Reads::Outlines,
    event: "a server is a candidate for a term that another server has led",
};

pub(crate) const MAJORITIES_COULD_MISS: Record = Record {
    witness: ("MajoritiesCouldMiss", majorities_could_miss),
    reads: Reads::Outlines,
    event: "two servers could each win an election, and only joint consensus makes their quorums overlap",
};

pub(crate) const RIVAL_DURING_LEASE: Record = Record {
    witness: ("RivalDuringLease", rival_during_lease),
    reads: Reads::Outlines,
    event: "a server campaigns for a later term while the leader holds a lease",
};

pub(crate) const RIVAL_OF_HEARD_LEADER: Record = Record {
    witness: ("RivalOfHeardLeader", rival_of_heard_leader),
    reads: Reads::Outlines,
    event: "a server campaigns against a leader that a quorum still hears",
};

pub(crate) const LEADER_LAGS: Record = Record {
    witness: ("LeaderLags", leader_lags),
    reads: Reads::Outlines,
    event: "a leader that may get a read does not know of a committed entry",
};

pub(crate) const RIVAL_LACKS_COMMIT: Record = Record {
    witness: ("RivalLacksCommit", rival_lacks_commit),
    reads: Reads::Outlines,
    event: "a server campaigns, although its disk lacks a committed entry",
};

pub(crate) const SNAPSHOT_OVERTAKEN: Record = Record {
    witness: ("SnapshotOvertaken", snapshot_overtaken),
    reads: Reads::OutlinesAndOneLink,
    event: "a snapshot is on its way to a server that has a later committed entry",
};

pub(crate) const REFUSAL_AHEAD_OF_DISK: Record = Record {
    witness: ("RefusalAheadOfDisk", refusal_ahead_of_disk),
    reads: Reads::OutlinesAndOneLink,
    event: "a follower's refusal names an entry that its disk lacks",
};

pub(crate) const LOGS_CONFLICT: Record = Record {
    witness: ("LogsConflict", logs_conflict),
    reads: Reads::Outlines,
    event: "a server's last entry differs from the committed entry at that index",
};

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
