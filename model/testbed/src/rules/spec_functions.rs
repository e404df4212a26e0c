//! Names the function of the specification behind each step, message, guard and refusal. The page
//! shows the source text of these functions.
//!
//! `quorate-model` finds the text and checks that every function exists.

use quorate_spec::{Kind, Refusal};

use crate::rules::coverage::ACTION_KINDS;
use crate::rules::guards::Guard;

const ENTRIES: &str = "spec/src/transition/append_entries.rs";
const DURABILITY: &str = "spec/src/transition/durability.rs";
const ELECTION: &str = "spec/src/transition/election.rs";
const MEMBERSHIP: &str = "spec/src/transition/membership.rs";
const PRE_VOTE: &str = "spec/src/transition/pre_vote.rs";
const READ: &str = "spec/src/transition/read.rs";
const REPLICATION: &str = "spec/src/transition/replication.rs";
const REQUEST_VOTE: &str = "spec/src/transition/request_vote.rs";
const SNAPSHOT: &str = "spec/src/transition/snapshot.rs";
const TERM: &str = "spec/src/transition/term.rs";
const TRANSFER: &str = "spec/src/transition/transfer.rs";
const TRANSMIT: &str = "spec/src/transition/transmit.rs";

/// A function of the specification, or of the model for actions outside the protocol.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct SpecFunction {
    /// The function's file, from the root of the repository.
    pub file: &'static str,
    /// The function's name.
    pub function: &'static str,
}

const fn place(file: &'static str, function: &'static str) -> SpecFunction {
    SpecFunction { file, function }
}

impl SpecFunction {
    /// The function that decides whether a lease is still valid.
    pub const LEASE_READ: SpecFunction = place("spec/src/read_view.rs", "lease_read");

    /// The function that handles the loss of a leader.
    pub const LEADER_LOST: SpecFunction = place("spec/src/transition/failover.rs", "leader_lost");

    /// The function of a guard.
    #[must_use]
    pub fn of_guard(guard: Guard) -> SpecFunction {
        place("spec/src/rules.rs", guard.name())
    }

    /// The function that handles a message of this kind.
    #[must_use]
    pub fn of_message(kind: Kind) -> SpecFunction {
        match kind {
            Kind::PreVote | Kind::RemovalInquiry => place(PRE_VOTE, "on_pre_vote"),
            Kind::PreVoteGrant | Kind::PreVoteRejection => place(PRE_VOTE, "on_pre_vote_reply"),
            Kind::RequestVote => place(REQUEST_VOTE, "on_request_vote"),
            Kind::VoteGrant | Kind::VoteRejection => place(REQUEST_VOTE, "on_vote_reply"),
            Kind::AppendEntries => place(ENTRIES, "on_append_entries"),
            Kind::AppendAccepted | Kind::AppendConflict | Kind::AppendStale => {
                place(REPLICATION, "on_append_reply")
            }
            Kind::InstallSnapshot => place(SNAPSHOT, "on_install_snapshot"),
            Kind::TimeoutNow => place(TRANSFER, "on_timeout_now"),
            Kind::ReadIndex => place(READ, "on_read_index"),
            Kind::ReadIndexReply => place(READ, "on_read_index_reply"),
            Kind::RemovalInquiryReply => place(TERM, "receive"),
            Kind::SnapshotCopy | Kind::SnapshotLost => {
                place("spec/src/transition/lost_snapshot.rs", "learn_commit")
            }
        }
    }

    /// The function that performs an action of this kind, apart from handling its messages; see
    /// [`ACTION_KINDS`]. `None` if the action only delivers a message.
    #[must_use]
    pub fn of_action(kind: &str) -> Option<SpecFunction> {
        Some(match kind {
            "Timeout" => place(ELECTION, "tick"),
            "Tick" => place(ELECTION, "check_quorum"),
            "Lapse" => SpecFunction::of_guard(Guard::promise_permits_vote),
            "Campaign" => place(ELECTION, "campaign"),
            "Propose" => place(REPLICATION, "propose"),
            "Report" => place(DURABILITY, "persisted"),
            "Crash" => place("spec/src/protocol.rs", "start"),
            "Exchange" | "Park" | "Lose" => place(TRANSMIT, "poll_transmit"),
            "TakeSnapshot" => place(SNAPSHOT, "snapshot_taken"),
            "StopMoving" => place(SNAPSHOT, "snapshot_failed"),
            "ChangeMembers" => place(MEMBERSHIP, "change_members"),
            "Wipe" => SpecFunction::of_guard(Guard::is_addressed),
            "Read" => place(READ, "read"),
            "Transfer" => place(TRANSFER, "transfer_leadership"),
            "Advance" | "AdvanceAll" => place("model/checker/src/server/clocks.rs", "advance"),
            "Heal" | "Break" => place("model/checker/src/state_space/enabled.rs", "cuts"),
            _ => return None,
        })
    }

    /// The function that causes a change of a server's state.
    #[must_use]
    pub fn of_change(change: StateChange) -> SpecFunction {
        match change {
            StateChange::Elected => place(ELECTION, "tally_votes"),
            StateChange::PreCandidate => place(ELECTION, "become_pre_candidate"),
            StateChange::Candidate => place(ELECTION, "become_candidate"),
            StateChange::StepsDown => place(ELECTION, "step_down"),
            StateChange::HigherTerm => place(TERM, "receive"),
            StateChange::LeaderCommits => place(REPLICATION, "advance_commit"),
            StateChange::FollowerCommits => SpecFunction::of_guard(Guard::follower_commit),
        }
    }

    /// All functions that the tables name.
    pub fn all() -> impl Iterator<Item = SpecFunction> {
        let guards = Guard::ALL.iter().map(|guard| SpecFunction::of_guard(*guard));
        let messages = Kind::ALL.into_iter().map(SpecFunction::of_message);
        let actions = ACTION_KINDS.into_iter().filter_map(SpecFunction::of_action);
        let changes = StateChange::ALL.into_iter().map(SpecFunction::of_change);
        guards.chain(messages).chain(actions).chain(changes).chain(REFUSING)
    }

    /// The key by which the page refers to the function.
    #[must_use]
    pub fn key(&self) -> String {
        format!("{}#{}", self.file, self.function)
    }
}

/// A change of a server's state. Each one has its own function.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum StateChange {
    /// A server has become leader.
    Elected,
    /// A server has become pre-candidate.
    PreCandidate,
    /// A server has become candidate.
    Candidate,
    /// A leader or candidate has stepped down.
    StepsDown,
    /// A server has moved to a higher term.
    HigherTerm,
    /// A leader has committed entries.
    LeaderCommits,
    /// A follower has learned that entries are committed.
    FollowerCommits,
}

impl StateChange {
    /// All changes.
    pub const ALL: [StateChange; 7] = [
        StateChange::Elected,
        StateChange::PreCandidate,
        StateChange::Candidate,
        StateChange::StepsDown,
        StateChange::HigherTerm,
        StateChange::LeaderCommits,
        StateChange::FollowerCommits,
    ];
}

/// The functions that can cause a refusal: guards of the rules, or a check that safety does not
/// depend on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Refuser {
    /// The guards that can cause the refusal.
    pub guards: &'static [Guard],
    /// The function that refuses without a guard. `None` if several functions do, each for its own
    /// input.
    pub otherwise: Option<SpecFunction>,
}

/// The functions that refuse without a guard, for [`SpecFunction::all`].
const REFUSING: [SpecFunction; 16] = [
    place(TERM, "promise_permits"),
    place(TERM, "receive"),
    place(ELECTION, "may_campaign"),
    place(ELECTION, "may_stand"),
    place(REQUEST_VOTE, "may_grant_vote"),
    place(PRE_VOTE, "may_grant_pre_vote"),
    place(PRE_VOTE, "on_pre_vote_reply"),
    place(MEMBERSHIP, "first_configuration"),
    place(MEMBERSHIP, "may_append_configuration"),
    place(MEMBERSHIP, "have_caught_up"),
    place(REPLICATION, "advance_commit"),
    place(READ, "fail_reads"),
    place(READ, "read"),
    place("spec/src/configuration.rs", "is_possible"),
    SpecFunction::LEASE_READ,
    SpecFunction::LEADER_LOST,
];

impl Refuser {
    /// The guards and functions that can cause this refusal.
    #[must_use]
    pub fn of(refusal: &Refusal) -> Refuser {
        let possible = place("spec/src/configuration.rs", "is_possible");
        let (guards, otherwise): (&[Guard], SpecFunction) = match refusal {
            Refusal::Malformed | Refusal::NotInThatRole | Refusal::NotLeader { .. } => {
                return Refuser { guards: &[], otherwise: None };
            }
            Refusal::PromiseInForce => (
                &[
                    Guard::promise_permits_vote,
                    Guard::promise_permits_pre_vote,
                    Guard::promise_permits_campaign,
                ],
                place(TERM, "promise_permits"),
            ),
            Refusal::IsLeader => (&[Guard::leader_may_vote], place(ELECTION, "may_campaign")),
            Refusal::LogNotUpToDate { .. } => {
                (&[Guard::log_is_up_to_date], place(REQUEST_VOTE, "may_grant_vote"))
            }
            Refusal::VotedForAnother(_) => {
                (&[Guard::vote_is_free], place(REQUEST_VOTE, "may_grant_vote"))
            }
            Refusal::NotAVoter => (&[Guard::is_promotable], place(ELECTION, "may_stand")),
            Refusal::AnotherIncarnation { .. } => (&[Guard::is_addressed], place(TERM, "receive")),
            Refusal::NotAPeer => (&[], place(REPLICATION, "on_append_reply")),
            Refusal::MembersUnknown => {
                (&[Guard::knows_configuration], place(SNAPSHOT, "snapshot_taken"))
            }
            Refusal::NoVoters
            | Refusal::LastVoter(_)
            | Refusal::VoterAndLearner(_)
            | Refusal::TooManyMembers { .. } => (&[], possible),
            Refusal::ChangeInFlight => {
                (&[Guard::follows_configuration], place(MEMBERSHIP, "first_configuration"))
            }
            Refusal::NoCommitInTerm => (
                &[Guard::has_committed_in_term, Guard::may_hold_lease],
                place(MEMBERSHIP, "may_append_configuration"),
            ),
            Refusal::NothingToChange => (&[], place(MEMBERSHIP, "first_configuration")),
            Refusal::NotCaughtUp(_) => {
                (&[Guard::has_caught_up], place(MEMBERSHIP, "have_caught_up"))
            }
            Refusal::StaleTerm { .. } => (
                &[
                    Guard::votes_for_term,
                    Guard::counts_vote,
                    Guard::takes_entries_of,
                    Guard::counts_answer,
                    Guard::obeys_timeout_now,
                ],
                place(TERM, "receive"),
            ),
            Refusal::PreVoteHasNoTerm => (&[Guard::adopts_term], place(TERM, "receive")),
            Refusal::TermNotAhead => (&[], place(PRE_VOTE, "may_grant_pre_vote")),
            Refusal::AnotherRound => {
                (&[Guard::counts_pre_vote], place(PRE_VOTE, "on_pre_vote_reply"))
            }
            Refusal::TermTooHigh => (&[], place(TERM, "receive")),
            Refusal::Overloaded { .. } => (&[], place(REPLICATION, "propose")),
            Refusal::EarlierTerm => (&[Guard::may_commit], place(REPLICATION, "advance_commit")),
            Refusal::SnapshotCovered => {
                (&[Guard::may_compact, Guard::may_install], place(SNAPSHOT, "snapshot_taken"))
            }
            Refusal::NotCommitted => (&[Guard::may_compact], place(SNAPSHOT, "snapshot_taken")),
            Refusal::NoLease => (&[], SpecFunction::LEASE_READ),
            Refusal::TransferInFlight => (
                &[Guard::may_propose, Guard::lease_survives],
                place(TRANSFER, "transfer_leadership"),
            ),
            Refusal::CannotLead(_) => (&[], place(TRANSFER, "transfer_leadership")),
            Refusal::LostLeadership => (&[Guard::fails_reads], place(READ, "fail_reads")),
            Refusal::SameToken(_) => (&[], place(READ, "read")),
        };
        Refuser { guards, otherwise: Some(otherwise) }
    }

    /// The function that caused the refusal. This is the first guard that refused, or else the
    /// function that refuses without a guard. `takes` is the function that handles the input.
    #[must_use]
    pub fn place(&self, said_no: impl Fn(Guard) -> bool, takes: SpecFunction) -> SpecFunction {
        let guard = self.guards.iter().find(|guard| said_no(**guard));
        let guard = guard.map(|guard| SpecFunction::of_guard(*guard));
        guard.or(self.otherwise).unwrap_or(takes)
    }
}
