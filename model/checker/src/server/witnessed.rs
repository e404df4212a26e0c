//! Finds the witnesses that a single server shows, in a step or at rest.

use quorate_spec::role::{Cause, Pace};
use quorate_spec::{
    AppendOutcome, Body, Configuration, Effects, EntryId, Envelope, Index, Input, Instant, Kind,
    Log, Node, NodeId, Params, Refusal, RoleName,
};
use quorate_testbed::rules::coverage::Coverage;
use quorate_testbed::rules::witness::Witness;
use quorate_testbed::server::{PRESENT, Server};

fn record<const N: usize>(coverage: &Coverage, tests: [(Witness, bool); N]) {
    tests.into_iter().filter(|(_, seen)| *seen).for_each(|(it, _)| coverage.saw_witness(it));
}

/// Records the witnesses of a step at the instant `now`.
pub(super) fn in_step(
    coverage: &Coverage,
    now: Instant,
    before: &Node,
    input: &Input,
    after: &Node,
    effects: &Effects,
) {
    let becomes = |role| effects.changed.iter().any(|(_, to, _)| *to == role);
    let lost_quorum = effects.changed.iter().any(|(.., cause)| *cause == Cause::LostQuorum);
    let rises = after.current_term() > before.current_term();
    let compacts = matches!(input, Input::SnapshotTaken { .. }) && before.log() != after.log();
    record(
        coverage,
        [
            (Witness::Campaigns, becomes(RoleName::PreCandidate) || becomes(RoleName::Candidate)),
            (Witness::Elected, becomes(RoleName::Leader)),
            (Witness::QuorumLost, lost_quorum),
            (Witness::NonVoterTimesOut, effects.refused.contains(&Refusal::NotAVoter)),
            (Witness::PromiseOutlivesTerm, rises && before.promised_until() > now),
            (Witness::SnapshotTaken, compacts),
            (Witness::LaggingVoterJoins, lagging_voter_joins(before, after)),
        ],
    );

    in_log(coverage, before.log(), after.log());
    in_requests(coverage, before, input, after, effects);
    if let Input::Receive(envelope) = input {
        in_message(coverage, before, envelope, effects);
    }
}

/// Records the witnesses of a message that has arrived.
fn in_message(coverage: &Coverage, before: &Node, envelope: &Envelope, effects: &Effects) {
    let term = envelope.message.term;
    let current = before.current_term();
    record(coverage, [(Witness::OldTermArrives, term < current)]);

    let lacks = |last: &EntryId| term >= current && last.index < before.commit_index();
    let outdated = effects.refused.iter().any(|it| matches!(it, Refusal::LogNotUpToDate { .. }));
    match &envelope.message.body {
        Body::PreVote { last, .. } => record(
            coverage,
            [
                (Witness::PreVoteGranted, effects.refused.is_empty()),
                (Witness::PreVoteRefused, !effects.refused.is_empty()),
                (Witness::CandidateLacksCommit, lacks(last)),
            ],
        ),
        Body::RequestVote { last, .. } => record(
            coverage,
            [(Witness::OutdatedCandidate, outdated), (Witness::CandidateLacksCommit, lacks(last))],
        ),
        Body::AppendEntries { prev, entries, leader_commit } if term >= current => record(
            coverage,
            [
                (Witness::CommitAheadOfRequest, *leader_commit > entries.last_index(prev.index)),
                (Witness::OldCommitArrives, *leader_commit < before.commit_index()),
            ],
        ),
        Body::AppendEntriesReply(AppendOutcome::Accepted { match_index }) if term == current => {
            let peer = before.leadership().and_then(|it| it.peers.get(&envelope.from));
            let old = peer.is_some_and(|peer| *match_index < peer.match_index);
            record(coverage, [(Witness::OldAcknowledgement, old)]);
        }
        _ => {}
    }
}

/// Records which requests of clients and operators have had their effect.
fn in_requests(coverage: &Coverage, before: &Node, input: &Input, after: &Node, effects: &Effects) {
    let was = before.log();
    let is = after.log();
    let commits = before.is_leader() && after.commit_index() > before.commit_index();

    // The first entry of a term is the leader's own.
    let is_command = |id: EntryId| {
        is.term_at(id.index.previous()) == Some(id.term)
            && is.configurations().all(|(at, _)| *at != id.index)
    };
    let command =
        commits && is.known(before.commit_index().next(), after.commit_index()).any(is_command);

    let takes_over = before.campaign().is_some_and(|it| it.handover) && after.is_leader();
    let installs = matches!(input, Input::Receive(_)) && is.base().index > was.base().index;
    let learns =
        is.last().index > was.last().index && is.configuration().learners.contains(&after.id());

    record(
        coverage,
        [
            (Witness::Commits, commits),
            (Witness::CommandCommitted, command),
            (Witness::ReadServed, effects.reads.iter().any(|read| read.outcome.is_ok())),
            (Witness::TransferCompleted, takes_over),
            (Witness::SnapshotInstalled, installs),
            (Witness::LearnerAppends, learns),
        ],
    );
}

fn in_log(coverage: &Coverage, before: &Log, after: &Log) {
    let gone = |(at, joint): &(Index, Configuration)| {
        let entry = before.term_at(*at).map(|term| EntryId { term, index: *at });
        joint.is_joint() && entry.is_some_and(|entry| !after.covers(entry))
    };
    let base = after.base();
    let here = before.term_at(base.index);
    let contradicted = base != before.base() && here.is_some_and(|term| term != base.term);

    record(
        coverage,
        [
            (Witness::JointTruncated, before.configurations().any(gone)),
            (Witness::SnapshotOverConflict, contradicted),
        ],
    );
}

fn lagging_voter_joins(before: &Node, after: &Node) -> bool {
    let was = before.log().configuration();
    let is = after.log().configuration();
    let lags = |id: &NodeId| {
        let peer = after.leadership().and_then(|it| it.peers.get(id));
        !was.is_voter(*id) && peer.is_some_and(|peer| peer.match_index < after.commit_index())
    };
    is.is_joint() && is.voters.iter().any(lags)
}

/// Records the witnesses of a request to `peer` that has left.
pub(super) fn in_request(
    coverage: &Coverage,
    params: &Params,
    before: &Node,
    after: &Node,
    peer: NodeId,
) {
    let Some(was) = before.leadership().and_then(|it| it.peers.get(&peer)) else { return };
    let Some(is) = after.leadership().and_then(|it| it.peers.get(&peer)) else { return };

    let waited =
        params.heartbeat_interval.0 > 0 && was.sent_at.is_some() && is.sent_at > was.sent_at;
    let still_probes = was.pace == Pace::Probe && is.pace == Pace::Probe;
    let snapshot = matches!(is.pace, Pace::Snapshot(_));
    record(
        coverage,
        [
            (Witness::ProbeRepeated, waited && still_probes),
            (Witness::SnapshotSent, snapshot),
            (Witness::SnapshotAfterPipeline, snapshot && matches!(was.pace, Pace::Replicate(_))),
        ],
    );
}

/// Records the witnesses of a crash that keeps this many pending writes.
pub(super) fn in_crash(coverage: &Coverage, server: &Server, kept: usize) {
    let lost = kept < server.disk.pending.len();
    record(
        coverage,
        [
            (Witness::Restarts, true),
            (Witness::LeaderRestarts, server.node.is_leader()),
            (Witness::WriteLost, lost),
        ],
    );
}

/// Records the witnesses of a server between two operations. Its lease lasts until `lease`.
pub(super) fn at_rest(
    coverage: &Coverage,
    params: &Params,
    server: &Server,
    lease: Option<Instant>,
) {
    let holds = |kind| server.gate.held().any(|(_, (_, message))| message.body.kind() == kind);
    let node = &server.node;
    record(
        coverage,
        [
            (Witness::VoteHeldBack, holds(Kind::VoteGrant) || holds(Kind::RequestVote)),
            (Witness::AckHeldBack, holds(Kind::AppendAccepted)),
            (Witness::UnwrittenEntries, server.disk.pending.iter().any(|it| it.log.is_some())),
        ],
    );

    let Some(leadership) = node.leadership() else { return };
    let last = node.log().last().index;
    let uncommitted = last.0.saturating_sub(node.commit_index().0);
    record(
        coverage,
        [
            (Witness::FollowerLags, leadership.peers.values().any(|peer| peer.match_index < last)),
            (Witness::ReadWaits, !leadership.reads.is_empty()),
            (Witness::LeaseHeld, lease > Some(PRESENT)),
            (Witness::TransferUnderWay, leadership.transfer.is_some()),
            (Witness::LogFull, uncommitted >= params.max_uncommitted),
        ],
    );
}
