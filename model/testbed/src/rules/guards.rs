//! Wraps the rules of the specification. It records the outcome of each guard, and can replace one
//! guard with a mutant's, or all guards with a user's.

use quorate_spec::rules::{Pledge, Unwritten};
use quorate_spec::small::Set;
use quorate_spec::{
    Body, Configuration, Duration, EntryId, HardState, Index, Input, Instant, Kind, Log, NodeId,
    Refusal, Rules, Sound, Target, Term, WriteId,
};

use crate::frozen::{self, Frozen};
use crate::rules::coverage::Coverage;
use crate::rules::mutants::Mutation;
use crate::rules::own::{OwnRules, selected};
use crate::rules::quorums::{QuorumSizes, reaches};
use crate::rules::released::Release;

/// The rules to check.
#[derive(Clone, Default)]
pub struct Guards {
    mutation: Option<Mutation>,
    own: Option<OwnRules>,
    sizes: QuorumSizes,
    release: Option<Release>,
    coverage: Coverage,
    silent: bool,
}

impl Guards {
    /// The sound rules.
    #[must_use]
    pub fn sound() -> Guards {
        Guards::default()
    }

    /// The rules with one guard broken.
    #[must_use]
    pub fn broken(mutation: Mutation) -> Guards {
        Guards::of(Some(mutation))
    }

    /// The mutant that these rules are of, if any.
    #[must_use]
    pub fn mutation(&self) -> Option<Mutation> {
        self.mutation
    }

    /// The rules of this mutant, or the sound ones.
    #[must_use]
    pub fn of(mutation: Option<Mutation>) -> Guards {
        Guards { mutation, ..Guards::default() }
    }

    /// A user's rules.
    #[must_use]
    pub fn own(rules: OwnRules) -> Guards {
        Guards { own: Some(rules), ..Guards::default() }
    }

    /// The same rules with quorums of these sizes.
    #[must_use]
    pub fn sized(self, sizes: QuorumSizes) -> Guards {
        Guards { sizes, ..self }
    }

    /// The same rules as this release had them, or as they are now. Only for the replay of a saved run.
    #[must_use]
    pub fn as_in(self, release: Option<Release>) -> Guards {
        Guards { release, ..self }
    }

    /// The earlier release that these rules are of, if any.
    #[must_use]
    pub fn release(&self) -> Option<Release> {
        self.release
    }

    /// Whether these rules are of a release before the last change of this guard.
    #[must_use]
    pub fn predates(&self, guard: Guard) -> bool {
        self.release.is_some_and(|release| release.predates(guard))
    }

    /// The same rules without coverage recording, for questions that are not steps of the protocol.
    #[must_use]
    pub fn silent(&self) -> Guards {
        Guards { silent: true, ..self.clone() }
    }

    /// The same silent rules with a coverage of their own, for a run that is no part of the check.
    #[must_use]
    pub fn apart(&self) -> Guards {
        Guards { coverage: Coverage::default(), ..self.silent() }
    }

    /// The sound rules with the same quorum sizes. `None` if these rules are the sound ones.
    #[must_use]
    pub fn repaired(&self) -> Option<Guards> {
        if self.mutation.is_none() && self.own.is_none() {
            return None;
        }
        Some(Guards { mutation: None, own: None, ..self.apart() })
    }

    /// The actions, messages and guard outcomes that were seen.
    #[must_use]
    pub fn coverage(&self) -> Coverage {
        self.coverage.clone()
    }
}

/// Asks a user's rules. The text of the call names the servers for which an argument `has` is true.
macro_rules! ask {
    ($guards:ident, $own:ident.$name:ident($($arg:ident),*)) => {
        $own.answer(
            (!$guards.silent).then_some(stringify!($name)),
            &|| frozen::call(stringify!($name), &[$(ask!($arg $arg).text()),*]),
            &|rules| rules.$name($($arg),*),
        )
    };
    (has $value:ident) => { selected($value) };
    ($other:ident $value:ident) => { $value };
}

/// A kind of quorum. Unless it has a size or a user's rule, it is the guard `is_quorum`.
macro_rules! quorum {
    ($name:ident, $kind:ident) => {
        fn $name(&self, members: &Configuration, has: &dyn Fn(NodeId) -> bool) -> bool {
            match (self.sizes.$kind, &self.own) {
                (size @ Some(_), _) => reaches(size, members, has),
                (None, Some(own)) => ask!(self, own.$name(members, has)),
                (None, None) => self.is_quorum(members, has),
            }
        }
    };
}

/// A rule for a lost snapshot. No slice has one, so these rules have no row in the table of guards.
macro_rules! repair {
    ($name:ident($($arg:ident: $type:ty),*) -> $result:ty) => {
        fn $name(&self $(, $arg: $type)*) -> $result {
            match &self.own {
                // Saved runs are of slices, so none has an answer of these rules.
                Some(own) => {
                    let name = stringify!($name);
                    own.answer(Some(name), &|| name.to_owned(), &|rules| rules.$name($($arg),*))
                }
                None => Sound.$name($($arg),*),
            }
        }
    };
}

/// A rule for the loss of a leader. No slice has that input, so planted bugs break these rules instead of mutants.
macro_rules! failover {
    ($name:ident($($arg:ident: $type:ty),*) -> $result:ty) => {
        fn $name(&self $(, $arg: $type)*) -> $result {
            match &self.own {
                Some(own) => ask!(self, own.$name($($arg),*)),
                None => Sound.$name($($arg),*),
            }
        }
    };
}

/// The table of guards. Each row begins with the guard's signature, as in the specification, and
/// says which outcomes count as granted, for coverage. Below it stands what each mutant does
/// instead. A mutant with a condition keeps the sound rule wherever the condition is false.
macro_rules! guards {
    ($out:ident:
        $($name:ident($($arg:ident: $type:ty),*) -> $result:ty, $granted:expr => {
            $($mutant:ident $(if $applies:expr)? => $broken:expr,)+
        })*
    ) => {
        /// The name of a guard.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
        #[allow(non_camel_case_types, missing_docs)]
        pub enum Guard { $($name),* }

        impl Guard {
            /// All guards, in the order of `rules.rs`.
            pub const ALL: &'static [Guard] = &[$(Guard::$name),*];

            /// The guard's name in the specification.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self { $(Guard::$name => stringify!($name)),* }
            }
        }

        impl Mutation {
            /// The guard that the mutant breaks.
            #[must_use]
            pub fn guard(self) -> Guard {
                match self { $($(Mutation::$mutant)|+ => Guard::$name),* }
            }
        }

        impl Rules for Guards {
            quorum!(is_election_quorum, election);
            quorum!(is_commit_quorum, commit);
            repair!(takes_without_snapshot(input: &Input) -> bool);
            repair!(says_without_snapshot(body: &Body) -> Body);
            repair!(replaces_lost_snapshot(log: &Log, last: EntryId) -> bool);
            repair!(may_apply_for_peer(log: &Log, lost: EntryId) -> bool);
            failover!(lease_may_rest_on(sent: Option<Instant>) -> bool);
            failover!(promise_on_leader_lost(promised: Instant, leased: Instant, now: Instant) -> Instant);

            $(fn $name(&self $(, $arg: $type)*) -> $result {
                let $out = match self.mutation {
                    $(Some(Mutation::$mutant) $(if $applies)? => $broken,)+
                    Some(_) | None => match (self.release, &self.own) {
                        (Some(old), _) if old.predates(Guard::$name) => old.$name($($arg),*),
                        (_, Some(own)) => ask!(self, own.$name($($arg),*)),
                        (_, None) => Sound.$name($($arg),*),
                    },
                };
                if !self.silent {
                    self.coverage.saw_guard(Guard::$name, $granted);
                }
                $out
            })*
        }
    };
}

/// What a guard returns that only permits or refuses.
type Allowed = Result<(), Refusal>;

/// How many more of these servers are counted than not. More than 0 is a majority.
fn surplus(servers: impl Iterator<Item = NodeId>, has: &dyn Fn(NodeId) -> bool) -> i32 {
    servers.map(|id| if has(id) { 1 } else { -1 }).sum()
}

guards! { out:
    is_promotable(id: NodeId, latest: &Configuration, superseded: Option<&Configuration>) -> Allowed, out.is_ok() => {
        NonVoterCampaigns => Ok(()),
        RemovedNeverCampaigns => latest.is_voter(id).then_some(()).ok_or(Refusal::NotAVoter),
        DemotedNeverCampaigns => {
            latest.voters.contains(&id).then_some(()).ok_or(Refusal::NotAVoter)
        },
    }
    log_is_up_to_date(candidate: EntryId, voter: EntryId) -> Allowed, out.is_ok() => {
        UpToDateByLength => {
            let longer = candidate.index >= voter.index;
            longer.then_some(()).ok_or(Refusal::LogNotUpToDate { candidate, voter })
        },
        UpToDateByTerm => {
            let later = candidate.term >= voter.term;
            later.then_some(()).ok_or(Refusal::LogNotUpToDate { candidate, voter })
        },
        IgnoresLogs => Ok(()),
    }
    votes_for_term(asked_in: Term, current: Term) -> Allowed, out.is_ok() => {
        VotesForPastTerms if asked_in < current => Ok(()),
    }
    vote_is_free(voted_for: Option<NodeId>, candidate: NodeId) -> Allowed, out.is_ok() => {
        VotesForEveryone => Ok(()),
    }
    counts_vote(granted_in: Term, current: Term) -> Allowed, out.is_ok() => {
        CountsOldVotes if granted_in < current => Ok(()),
    }
    counts_own_vote(unwritten: WriteId) -> bool, out => {
        CountsOwnVoteAtOnce => true,
    }
    is_quorum(configuration: &Configuration, has: &dyn Fn(NodeId) -> bool) -> bool, out => {
        HalfIsAQuorum => surplus(configuration.voters.iter().copied(), has) >= 0,
        CountsBothAsOne => surplus(configuration.all_voters(), has) > 0,
        NewMajorityDecides => surplus(configuration.voters.iter().copied(), has) > 0,
        OldMajorityDecides if configuration.is_joint() => {
            surplus(configuration.outgoing.iter().copied(), has) > 0
        },
        LearnersCount => surplus(configuration.members(), has) > 0,
    }
    vote_in_term(before: Term, after: Term, vote: Option<NodeId>) -> Option<NodeId>, out.is_some() => {
        ForgetsVoteOnStepDown => None,
    }
    hard_state_to_write(before: HardState, after: HardState) -> Option<HardState>, out.is_some() => {
        PersistsOnlyTerms => (before.current_term != after.current_term).then_some(after),
        PersistsTermWithoutVote if before.current_term != after.current_term => {
            Some(HardState { voted_for: None, ..after })
        },
    }
    needs(pledge: Pledge, unwritten: Unwritten) -> WriteId, out == WriteId::NONE => {
        GrantsBeforeDurable if pledge == Pledge::Vote => WriteId::NONE,
        AsksBeforeDurable if pledge == Pledge::Candidacy => WriteId::NONE,
        AnswersBeforeDurable if pledge == Pledge::Term => WriteId::NONE,
        AcksBeforeDurable if matches!(pledge, Pledge::Entries(_)) => unwritten.hard_state,
    }
    leads_after_restart(id: NodeId, recovered: HardState) -> bool, out => {
        LeadsAfterRestart => recovered.voted_for == Some(id),
    }
    begins_term_with_no_op() -> bool, out => {
        NoNoOp => false,
    }
    vote_while_pre_candidate(vote: Option<NodeId>) -> Option<NodeId>, out.is_some() => {
        PreVoteForgetsVote => None,
    }
    counts_pre_vote(asked: (Term, Instant), present: (Term, Instant)) -> Allowed, out.is_ok() => {
        CountsPreVotesOfOtherRounds if asked.0 == present.0 => Ok(()),
        CountsPreVotesOfOtherTerms if asked.0 < present.0 => Ok(()),
    }
    is_addressed(to: NodeId, me: NodeId) -> Allowed, out.is_ok() => {
        AnswersForTheLost => Ok(()),
    }
    adopts_term(kind: Kind, promise: Allowed) -> Allowed, out.is_ok() => {
        PreVoteRaisesTerm if kind == Kind::PreVote => Ok(()),
        VoteRequestRaisesTerm if kind == Kind::RequestVote => Ok(()),
        IgnoresTermOfRejection if kind == Kind::PreVoteRejection => Err(Refusal::PreVoteHasNoTerm),
        IgnoresTermOfAnswer if kind == Kind::AppendStale => Err(Refusal::PreVoteHasNoTerm),
    }
    answers_stale(kind: Kind) -> bool, out => {
        IgnoresStaleRequests => false,
    }
    promise_permits_vote(now: Instant, until: Instant) -> Allowed, out.is_ok() => {
        VotesInsidePromise => Ok(()),
    }
    promise_permits_pre_vote(now: Instant, until: Instant) -> Allowed, out.is_ok() => {
        PreVotesInsidePromise => Ok(()),
    }
    promise_permits_campaign(now: Instant, until: Instant) -> Allowed, out.is_ok() => {
        CampaignsInsidePromise => Ok(()),
    }
    leader_may_vote() -> Allowed, out.is_ok() => {
        LeaderVotes => Ok(()),
    }
    promise_on_contact(promised: Instant, now: Instant, e: Duration) -> Instant, out > promised => {
        NoPromise => promised,
    }
    promise_on_term_change(promised: Instant) -> Instant, out == promised => {
        PromiseLostWithTerm => Instant(0),
    }
    promise_on_pre_vote(promised: Instant, now: Instant, e: Duration) -> Instant, out == promised => {
        PreVoteIsContact => promised.max(now.after(e)),
    }
    promise_on_restart(now: Instant, e: Duration) -> Instant, out > now => {
        PromiseLostAtRestart => now,
    }
    overrides_promise(handover: bool) -> bool, out => {
        HandoverIsNoReason => false,
        EveryVoteOverridesPromise => !handover,
    }
    claims_handover(told: bool) -> bool, out => {
        EveryCampaignClaimsHandover => true,
    }
    disk_keeps_up(now: Instant, due_by: Option<Instant>) -> bool, out => {
        StalledDiskLeads => true,
    }
    read_index(commit: Index, first_of_term: Index) -> Index, out == commit => {
        ReadsBeforeOwnCommit => commit,
    }
    may_answer_read(index: Index, commit: Index) -> bool, out => {
        AnswersUncommitted => true,
    }
    confirms_round(round: u64, reached: u64) -> bool, out => {
        ReadsUnconfirmed => true,
        ConfirmsByEarlierRound => reached.saturating_add(1) >= round,
    }
    round_of_read(latest: u64, was_asked: bool) -> u64, out == latest => {
        JoinsRoundUnderWay => latest.max(1),
    }
    confirms(answer: Kind) -> bool, out => {
        StaleAnswersConfirm => true,
    }
    fails_reads() -> bool, out => {
        ReadsAreForgotten => false,
    }
    lease_start(sent: Instant, now: Instant) -> Instant, out == sent => {
        LeaseFromAnswer => now,
    }
    lease_end(start: Instant, lease: Duration) -> Instant, out == start.after(lease) => {
        LeaseOneTickLonger => start.after(lease).after(Duration(1)),
    }
    may_hold_lease(committed: Option<Term>, current: Term) -> Allowed, out.is_ok() => {
        LeaseBeforeOwnCommit => Ok(()),
    }
    lease_survives(transferring: bool, handed_over: bool) -> Allowed, out.is_ok() => {
        LeaseWhileTransferring => Ok(()),
        LeaseAfterAbort if !transferring => Ok(()),
    }
    may_propose(transferring: bool) -> Allowed, out.is_ok() => {
        ProposesWhileTransferring => Ok(()),
    }
    may_hand_over(matched: Index, last: Index) -> bool, out => {
        HandsOverTooEarly => true,
    }
    asks_whom_it_tells() -> bool, out => {
        TransferStarvesTarget => false,
    }
    obeys_timeout_now(leader_term: Term, current: Term) -> Allowed, out.is_ok() => {
        ObeysPastLeaders if leader_term < current => Ok(()),
    }
    gives_up_transfer(now: Instant, deadline: Instant) -> bool, out => {
        NeverGivesUpTransfer => false,
    }
    keeps_leading(now: Instant, contact: Option<Instant>, e: Duration) -> bool, out => {
        NeverStepsDown => true,
    }
    takes_entries_of(leader_term: Term, current: Term) -> Allowed, out.is_ok() => {
        FollowsPastLeaders if leader_term < current => Ok(()),
    }
    prev_matches(prev: EntryId, here: Option<Term>) -> bool, out => {
        BaseIsAConflict if prev == EntryId::ZERO => false,
        AppendsWithoutMatch => true,
    }
    conflicts(existing: Option<Term>, arriving: Term) -> bool, out => {
        TruncatesAlways => existing.is_some(),
        NeverTruncates => false,
    }
    follower_commit(commit: Index, leader_commit: Index, validated: Index) -> Index, out > commit => {
        CommitsBeyondValidated => commit.max(leader_commit),
        CommitGoesBack => leader_commit.min(validated),
        NeverLearnsCommit => commit,
    }
    acknowledged(validated: Index, last: Index) -> Index, out == last => {
        AcksOwnLength => last,
    }
    may_commit(entry: Option<Term>, current: Term) -> Allowed, out.is_ok() => {
        CommitsOldTerms => Ok(()),
    }
    own_match(durable: Index, last: Index) -> Index, out == last => {
        CountsOwnUnwritten => last,
    }
    match_after(before: Index, acknowledged: Index) -> Index, out > before => {
        MatchGoesBack => acknowledged,
    }
    counts_answer(answered_in: Term, current: Term) -> Allowed, out.is_ok() => {
        CountsOldAnswers => Ok(()),
    }
    acknowledged_at_once(validated: Index, durable: Index) -> Index, out > Index::ZERO => {
        AcksAheadOfDisk => validated,
    }
    report_covers(reported: WriteId, write: WriteId) -> bool, out => {
        ReportsTellOfLaterWrites => true,
        ReportsTellOfOneWrite => write == reported,
    }
    durable_after_truncation(durable: Index, keep: Index) -> Index, out < durable => {
        DurableAfterTruncation => durable,
    }
    is_in_force(at: Index, commit: Index) -> bool, out => {
        CommittedConfigurationCounts => at <= commit,
    }
    truncates_configuration(at: Index, keep: Index) -> bool, out => {
        TruncationKeepsConfiguration => false,
    }
    follows_configuration(at: Index, commit: Index) -> Allowed, out.is_ok() => {
        ChangesBeforeCommitted => Ok(()),
    }
    has_committed_in_term(committed: Option<Term>, current: Term) -> Allowed, out.is_ok() => {
        ChangesBeforeOwnCommit => Ok(()),
    }
    has_caught_up(id: NodeId, matched: Index, asked: Index, commit: Index, lag: u64) -> Allowed, out.is_ok() => {
        JoinsUnseen => Ok(()),
    }
    enter_joint(present: &Configuration, target: &Target) -> Configuration, out.is_joint() => {
        ChangesInOneStep => present.enter_joint(target).leave(),
    }
    leave_joint(present: &Configuration) -> Configuration, !out.is_joint() => {
        LeavesToOldVoters => {
            let voters = present.outgoing.clone();
            Configuration { voters, outgoing: Set::new(), ..present.clone() }
        },
    }
    continues_change(begun: Option<Term>, current: Term) -> bool, out => {
        OthersLeaveJointBehind => begun == Some(current),
    }
    manages_until(at: Index, commit: Index) -> bool, out => {
        RemovedLeaderLeaves => false,
        RemovedLeaderStays => true,
    }
    sends_to_removed(at: Index, commit: Index) -> bool, out => {
        KeepsRemovedPeers => true,
    }
    tells_removed() -> bool, out => {
        RemovedIsNotTold => false,
    }
    sends_to_non_voter(inherits: bool, committed: Option<Term>, current: Term) -> bool, out => {
        LearnerOvertakesVoters => true,
    }
    may_compact(index: Index, base: Index, commit: Index) -> Allowed, out.is_ok() => {
        CompactsAgain if index <= base => Ok(()),
        CompactsUncommitted => Sound.may_compact(index, base, commit.next()),
    }
    knows_configuration(configuration: &Configuration) -> Allowed, out.is_ok() => {
        CompactsUnknownMembers => Ok(()),
    }
    needs_snapshot(next: Index, base: Index) -> bool, out => {
        NoSnapshotAtItsEnd => next < base,
        NeverSendsSnapshots => false,
    }
    may_install(last: Index, commit: Index) -> Allowed, out.is_ok() => {
        InstallsOldSnapshots => Ok(()),
    }
    keeps_log(last: EntryId, here: Option<Term>) -> bool, out => {
        KeepsConflictingLog => here.is_some(),
        DropsMatchingLog => false,
    }
    term_after_install(current: Term, last: Term) -> Term, out == current => {
        TakesTermOfSnapshot => last,
    }
    durable_after_install(durable: Index, commit: Index) -> Index, out < durable => {
        DurableAfterInstall => durable,
    }
    has_arrived(snapshot: Index, acknowledged: Index) -> bool, out => {
        ArrivesExactly => acknowledged == snapshot,
    }
}
