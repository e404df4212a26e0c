//! Bugs to plant, which show that each property can fail within the bounds.
//!
//! Each bug is a mutant of the larger checker. `model/testbed/src/rules/guards.rs` has the broken rules.

use quorate_spec::{Params, Protocol};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;

/// A change of production's rules, which are called [`Sound`](quorate_spec::Sound).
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
    pub(crate) fn protocol(self, params: Params) -> Protocol<Guards> {
        let pre_vote = params.pre_vote && self != Bug::NoPreVote;
        let rules = Guards::of(self.mutation()).silent();
        Protocol { rules, params: Params { pre_vote, ..params } }
    }

    /// `None` if the rules stay as they are.
    fn mutation(self) -> Option<Mutation> {
        Some(match self {
            Bug::None | Bug::NoPreVote => return None,
            Bug::NoJointConsensus => Mutation::ChangesInOneStep,
            Bug::LongLease => Mutation::LeaseOneTickLonger,
            Bug::ForgetsPromise => Mutation::PromiseLostAtRestart,
            Bug::VotesTwice => Mutation::VotesForEveryone,
            Bug::CountsOldVotes => Mutation::CountsOldVotes,
            Bug::ForgetsVote => Mutation::PersistsTermWithoutVote,
            Bug::PreVoteForgetsVote => Mutation::PreVoteForgetsVote,
            Bug::LeaseBeforeOwnCommit => Mutation::LeaseBeforeOwnCommit,
            Bug::IgnoresLogs => Mutation::IgnoresLogs,
            Bug::GrantsBeforeDurable => Mutation::GrantsBeforeDurable,
            Bug::AcksBeforeDurable => Mutation::AcksBeforeDurable,
            Bug::DropsMatchingLog => Mutation::DropsMatchingLog,
            Bug::ReadsUnconfirmed => Mutation::ReadsUnconfirmed,
            Bug::CommitsOldTerms => Mutation::CommitsOldTerms,
            Bug::AnswersForTheLost => Mutation::AnswersForTheLost,
            Bug::LeaseAfterAbort => Mutation::LeaseAfterAbort,
            Bug::TakesTermOfSnapshot => Mutation::TakesTermOfSnapshot,
            Bug::CountsOwnVoteAtOnce => Mutation::CountsOwnVoteAtOnce,
        })
    }
}
