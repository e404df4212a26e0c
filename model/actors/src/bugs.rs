//! Bugs to plant, which show that each property can fail within the bounds.

use quorate_spec::rules::{Pledge, Unwritten};
use quorate_spec::{
    Configuration, Duration, EntryId, HardState, Instant, NodeId, Params, Protocol, Refusal, Rules,
    Sound, Target, Term, WriteId,
};

/// A change of production's rules, which are called [`Sound`].
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Bug {
    /// The rules are unchanged.
    None,
    /// The leader goes from the old voters straight to the new ones.
    NoJointConsensus,
    /// A server raises its term without asking whether it could win.
    NoPreVote,
    /// The lease lasts one tick longer than the clocks allow.
    LongLease,
    /// A restarted server votes at once, although a lease may rest on its promise not to vote.
    ForgetsPromise,
    /// A server votes for every candidate.
    VotesTwice,
    /// A candidate counts a vote of an earlier term.
    CountsOldVotes,
    /// A server writes its term to disk, but not its vote.
    ForgetsVote,
    /// A server forgets its vote when it asks for pre-votes.
    PreVoteForgetsVote,
    /// A new leader holds a lease before it has committed an entry of its term.
    LeaseBeforeOwnCommit,
    /// A server votes without comparing the candidate's log with its own.
    IgnoresLogs,
    /// A server sends its vote before its disk has it.
    GrantsBeforeDurable,
    /// A follower acknowledges entries before its disk has them.
    AcksBeforeDurable,
    /// A snapshot also erases the entries that follow it.
    DropsMatchingLog,
    /// A leader answers a read without asking a quorum.
    ReadsUnconfirmed,
    /// A leader commits an entry of an earlier term by counting its copies.
    CommitsOldTerms,
    /// A server that has lost its disk answers under its former id.
    AnswersForTheLost,
    /// A leader that gives up a handover gets its lease back.
    LeaseAfterAbort,
    /// A server that installs a snapshot takes the term of the snapshot's last entry.
    TakesTermOfSnapshot,
    /// A candidate counts its own vote before its disk has it.
    CountsOwnVoteAtOnce,
}

/// Each bug, a scenario that shows it, and the properties that it must break there.
pub const BUGS: &[(Bug, &str, &[&str])] = &[
    (Bug::NoJointConsensus, "five", &["ElectionSafety", "QuorumIntersection"]),
    (Bug::NoJointConsensus, "remove", &["LeaseExclusive", "StateMachineSafety", "NoFatalError"]),
    (Bug::NoJointConsensus, "replace", &["ElectionSafety", "QuorumIntersection"]),
    (Bug::NoPreVote, "lease", &["NonDisruption"]),
    (Bug::LongLease, "lease", &["LeaseExclusive", "NoStaleRead"]),
    (Bug::ForgetsPromise, "lease", &["LeaseExclusive", "NonDisruption"]),
    (Bug::VotesTwice, "elect", &["ElectionSafety"]),
    (Bug::CountsOldVotes, "late", &["ElectionSafety"]),
    (Bug::ForgetsVote, "elect", &["ElectionSafety"]),
    (Bug::PreVoteForgetsVote, "elect", &["ElectionSafety"]),
    (Bug::LeaseBeforeOwnCommit, "lease", &["NoStaleRead"]),
    (Bug::IgnoresLogs, "command", &["CommitSurvives", "StateMachineSafety", "NoFatalError"]),
    (Bug::GrantsBeforeDurable, "stall", &["ElectionSafety"]),
    (Bug::AcksBeforeDurable, "unsynced", &["CommitSurvives"]),
    (Bug::DropsMatchingLog, "snapshot", &["CommitSurvives"]),
    (Bug::ReadsUnconfirmed, "read", &["NoStaleRead"]),
    (Bug::CommitsOldTerms, "eight", &["CommitSurvives"]),
    (Bug::AnswersForTheLost, "wipe", &["ElectionSafety"]),
    (Bug::LeaseAfterAbort, "transfer", &["LeaseExclusive"]),
    (Bug::TakesTermOfSnapshot, "install", &["ElectionSafety"]),
    (Bug::CountsOwnVoteAtOnce, "alone", &["ElectionSafety"]),
];

impl Bug {
    /// Production's protocol with this bug.
    pub(crate) fn protocol(self, params: Params) -> Protocol<Bug> {
        let pre_vote = params.pre_vote && self != Bug::NoPreVote;
        Protocol { rules: self, params: Params { pre_vote, ..params } }
    }
}

impl Rules for Bug {
    fn enter_joint(&self, present: &Configuration, target: &Target) -> Configuration {
        let joint = Sound.enter_joint(present, target);
        if *self == Bug::NoJointConsensus { joint.leave() } else { joint }
    }

    fn lease_end(&self, start: Instant, lease: Duration) -> Instant {
        let end = Sound.lease_end(start, lease);
        if *self == Bug::LongLease { end.after(Duration(1)) } else { end }
    }

    fn promise_on_restart(&self, now: Instant, timeout: Duration) -> Instant {
        if *self == Bug::ForgetsPromise { now } else { Sound.promise_on_restart(now, timeout) }
    }

    fn log_is_up_to_date(&self, candidate: EntryId, voter: EntryId) -> Result<(), Refusal> {
        if *self == Bug::IgnoresLogs { Ok(()) } else { Sound.log_is_up_to_date(candidate, voter) }
    }

    fn vote_is_free(&self, voted_for: Option<NodeId>, candidate: NodeId) -> Result<(), Refusal> {
        if *self == Bug::VotesTwice { Ok(()) } else { Sound.vote_is_free(voted_for, candidate) }
    }

    fn vote_while_pre_candidate(&self, vote: Option<NodeId>) -> Option<NodeId> {
        if *self == Bug::PreVoteForgetsVote { None } else { Sound.vote_while_pre_candidate(vote) }
    }

    fn may_hold_lease(&self, committed: Option<Term>, current: Term) -> Result<(), Refusal> {
        let is_early = *self == Bug::LeaseBeforeOwnCommit;
        if is_early { Ok(()) } else { Sound.may_hold_lease(committed, current) }
    }

    fn counts_vote(&self, granted_in: Term, current: Term) -> Result<(), Refusal> {
        if *self == Bug::CountsOldVotes { Ok(()) } else { Sound.counts_vote(granted_in, current) }
    }

    fn hard_state_to_write(&self, before: HardState, after: HardState) -> Option<HardState> {
        let write = Sound.hard_state_to_write(before, after)?;
        Some(if *self == Bug::ForgetsVote { HardState { voted_for: None, ..write } } else { write })
    }

    fn needs(&self, pledge: Pledge, unwritten: Unwritten) -> WriteId {
        match (self, pledge) {
            (Bug::GrantsBeforeDurable, Pledge::Vote) => WriteId::NONE,
            (Bug::AcksBeforeDurable, Pledge::Entries(_)) => unwritten.hard_state,
            _ => Sound.needs(pledge, unwritten),
        }
    }

    fn keeps_log(&self, last: EntryId, term_here: Option<Term>) -> bool {
        *self != Bug::DropsMatchingLog && Sound.keeps_log(last, term_here)
    }

    fn confirms_round(&self, round: u64, reached: u64) -> bool {
        *self == Bug::ReadsUnconfirmed || Sound.confirms_round(round, reached)
    }

    fn may_commit(&self, entry: Option<Term>, current: Term) -> Result<(), Refusal> {
        if *self == Bug::CommitsOldTerms { Ok(()) } else { Sound.may_commit(entry, current) }
    }

    fn is_addressed(&self, to: NodeId, me: NodeId) -> Result<(), Refusal> {
        if *self == Bug::AnswersForTheLost { Ok(()) } else { Sound.is_addressed(to, me) }
    }

    fn lease_survives(&self, transferring: bool, handed_over: bool) -> Result<(), Refusal> {
        let remembers_handover = handed_over && *self != Bug::LeaseAfterAbort;
        Sound.lease_survives(transferring, remembers_handover)
    }

    fn term_after_install(&self, current: Term, last: Term) -> Term {
        let sound = Sound.term_after_install(current, last);
        if *self == Bug::TakesTermOfSnapshot { last } else { sound }
    }

    fn counts_own_vote(&self, unwritten: WriteId) -> bool {
        *self == Bug::CountsOwnVoteAtOnce || Sound.counts_own_vote(unwritten)
    }
}
