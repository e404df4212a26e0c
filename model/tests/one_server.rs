//! The one-server checks hold for the sound rules, fail for broken ones, and show their runs.

use std::sync::Arc;

use quorate_checker::one_server::{self, Limits, OneServerCheck, OneServerResult, OneServerRun};
use quorate_checker::search::parallel::in_parallel;
use quorate_model::ledger::unrefined::breaks_refines;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{
    Configuration, Duration, EntryId, Index, Instant, NodeId, Refusal, Rules, Sound, WriteId,
};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation::{self, *};
use quorate_testbed::rules::own::OwnRules;
use serde_json::Value;

use crate::common::WATCH;

fn named(name: &str) -> OneServerCheck {
    one_server::named(&format!("one-server-{name}"))[0]
}

fn under(name: &str, rules: impl Rules + Send + Sync + 'static) -> OneServerResult {
    let rules = Guards::own(OwnRules::Live(Arc::new(rules), Arc::default()));
    one_server::check(named(name), &rules, &Limits::default())
}

fn reasons(result: &OneServerResult) -> String {
    let findings = &result.violation.as_ref().expect("a claim fails").findings;
    findings.iter().map(|it| format!("{}: {}\n", it.claim, it.why)).collect()
}

/// The exit code and everything that the program prints.
fn run(arguments: &str) -> (i32, String, String) {
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_quorate-model"));
    let output = command.args(arguments.split(' ')).output().unwrap();
    let [out, errors] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    (output.status.code().unwrap(), out, errors)
}

#[test]
fn a_duration_that_is_cut_to_32_bits_is_caught() {
    struct Cuts(&'static str);
    impl Cuts {
        fn at(&self, place: &str, span: Duration) -> Duration {
            if self.0 == place { Duration(span.0 % (1 << 32)) } else { span }
        }
    }
    impl Rules for Cuts {
        fn promise_on_contact(&self, promised: Instant, now: Instant, e: Duration) -> Instant {
            Sound.promise_on_contact(promised, now, self.at("contact", e))
        }
        fn promise_on_restart(&self, now: Instant, e: Duration) -> Instant {
            Sound.promise_on_restart(now, self.at("restart", e))
        }
        fn lease_end(&self, start: Instant, lease: Duration) -> Instant {
            Sound.lease_end(start, self.at("lease", lease))
        }
    }
    for place in ["contact", "restart", "lease"] {
        let reasons = reasons(&under("random", Cuts(place)));
        assert!(reasons.contains("a multiple of 2³² ticks"), "{place}: {reasons}");
    }
}

#[test]
fn every_check_has_its_pinned_result_and_all_witnesses_occur() {
    let (code, json, text) = run("check one-server --json -");
    assert_eq!(code, 0, "{text}");
    assert!(text.contains("each server, in clusters of up to seven, within the bounds"), "{text}");
    let report: Value = serde_json::from_str(&json).unwrap();
    let rows = report["one_server"].as_array().unwrap();
    assert_eq!(rows.len(), one_server::first().len());
    for (row, check) in rows.iter().zip(one_server::first()) {
        let verdict = if check.runs > 0 { "SIMULATED" } else { "EXHAUSTED" };
        assert_eq!((&row["verdict"], &row["states"]), (&verdict.into(), &check.pinned.into()));
    }
}

/// The gate skips the test of all checks, and only these two have lost snapshots and known commits.
#[test]
fn the_checks_of_lost_snapshots_have_their_pinned_results() {
    let (code, text, errors) = run("check one-server-added one-server-random-added");
    assert_eq!(code, 0, "{text}{errors}");
    assert!(text.contains("2 one-server checks as expected"), "{text}");
}

#[test]
fn a_node_accepts_the_settings_of_every_check() {
    for check in one_server::all() {
        assert_eq!(check.params().validate(), Ok(()), "{}", check.name);
    }
}

/// A check that catches each mutant within a few steps.
#[rustfmt::skip]
const CATCHES: &[(&str, &[Mutation])] = &[
    ("join", &[
        NonVoterCampaigns, PreVoteRaisesTerm, IgnoresStaleRequests,
        PromiseLostWithTerm, PreVoteIsContact, EveryVoteOverridesPromise,
        TruncationKeepsConfiguration, CompactsUnknownMembers,
    ]),
    ("members", &[
        RemovedNeverCampaigns, HalfIsAQuorum, PersistsTermWithoutVote,
    ]),
    ("joint-commit", &[
        DemotedNeverCampaigns, CountsBothAsOne, NewMajorityDecides, OldMajorityDecides,
        ChangesBeforeOwnCommit,
    ]),
    ("roles", &[
        VotesForEveryone, CountsOwnVoteAtOnce, LeadsAfterRestart, NoNoOp,
        LeaderVotes, EveryCampaignClaimsHandover, StalledDiskLeads, AnswersUncommitted,
        LeaseBeforeOwnCommit, CountsOwnUnwritten, ReportsTellOfLaterWrites,
    ]),
    ("voter", &[
        PreVotesInsidePromise,
        IgnoresLogs, UpToDateByTerm, VotesForPastTerms, PersistsOnlyTerms, GrantsBeforeDurable,
        AsksBeforeDurable, CountsPreVotesOfOtherRounds, CountsPreVotesOfOtherTerms,
        VoteRequestRaisesTerm, IgnoresTermOfRejection, VotesInsidePromise, HandoverIsNoReason,
    ]),
    ("election", &[
        CountsOldVotes,
    ]),
    ("quorum", &[
        LearnersCount, ForgetsVoteOnStepDown, LeaseFromAnswer, LeaseOneTickLonger, NeverStepsDown,
    ]),
    ("disk", &[
        AnswersBeforeDurable, AcksBeforeDurable, NoPromise, PromiseLostAtRestart,
        AppendsWithoutMatch, TruncatesAlways, NeverTruncates, CommitsBeyondValidated,
        CommitGoesBack, NeverLearnsCommit, AcksAheadOfDisk, AcksOwnLength, DurableAfterTruncation,
        CompactsAgain, InstallsOldSnapshots, KeepsConflictingLog, DropsMatchingLog,
        TakesTermOfSnapshot, DurableAfterInstall,
    ]),
    ("time", &[
        PreVoteForgetsVote, ObeysPastLeaders,
    ]),
    ("catch-up", &[
        IgnoresTermOfAnswer, MatchGoesBack, CountsOldAnswers, JoinsUnseen, RemovedLeaderLeaves,
        KeepsRemovedPeers, RemovedIsNotTold, NoSnapshotAtItsEnd, NeverSendsSnapshots,
    ]),
    ("forward", &[
        CampaignsInsidePromise, FollowsPastLeaders,
    ]),
    ("read", &[
        ReadsBeforeOwnCommit, ReadsUnconfirmed, ConfirmsByEarlierRound, JoinsRoundUnderWay,
    ]),
    ("transfer", &[
        StaleAnswersConfirm, ProposesWhileTransferring, HandsOverTooEarly, NeverGivesUpTransfer,
        ArrivesExactly,
    ]),
    ("reads", &[
        ReadsAreForgotten,
    ]),
    ("successor", &[
        LeaseWhileTransferring, LeaseAfterAbort, TransferStarvesTarget,
    ]),
    ("log", &[
        UpToDateByLength,
        BaseIsAConflict, AnswersForTheLost,
    ]),
    ("commit", &[
        CommitsOldTerms, ReportsTellOfOneWrite,
    ]),
    ("joint", &[
        CommittedConfigurationCounts, ChangesBeforeCommitted, ChangesInOneStep, RemovedLeaderStays,
    ]),
    ("change", &[
        LeavesToOldVoters, OthersLeaveJointBehind,
    ]),
    ("pace", &[
        CompactsUncommitted, LearnerOvertakesVoters,
    ]),
];

/// A mutant that breaks Refines in a slice must break a guard of the proof here too. The others break some
/// claim: the duties catch those of progress, which the proof says nothing about.
#[test]
fn every_mutant_is_caught() {
    let survives = |mutation: &Mutation| {
        let (name, _) = CATCHES
            .iter()
            .find(|(_, all)| all.contains(mutation))
            .unwrap_or_else(|| panic!("no check is named for {mutation:?}"));
        // The slices of these two check only NonDisruption.
        let disrupts = matches!(mutation, PreVotesInsidePromise | LeaderVotes);
        let refines = disrupts || breaks_refines(*mutation) == Some(true);
        let claims = if refines { ClaimSet::of(&[Claim::Refines]) } else { one_server::CLAIMS };
        let limits = Limits { claims, ..Limits::default() };
        let run = one_server::check(named(name), &Guards::broken(*mutation), &limits).violation;
        let caught =
            run.is_some_and(|run| !refines || run.findings.iter().any(|it| it.guard.is_some()));
        (!caught).then_some(*mutation)
    };
    let survivors = in_parallel(WATCH.threads, Mutation::ALL, survives, |_| {});
    assert_eq!(survivors.into_iter().flatten().collect::<Vec<_>>(), []);
}

#[test]
fn three_servers_are_no_quorum_among_seven() {
    struct Three;
    impl Rules for Three {
        fn is_quorum(&self, members: &Configuration, has: &dyn Fn(NodeId) -> bool) -> bool {
            let three = members.voters.iter().filter(|id| has(**id)).count() == 3;
            members.is_quorum(has) || (three && members.voters.len() == 7)
        }
    }
    for name in ["election", "commit", "quorum", "read"] {
        let run = under(name, Three).violation.expect(name);
        assert!(run.steps[0].0.ends_with("(0,1,2,3,4,5,6+7)"), "{}", run.steps[0].0);
    }
}

#[test]
fn numbers_that_are_cut_to_32_bits_are_noticed() {
    struct Cut(&'static str);
    impl Rules for Cut {
        fn log_is_up_to_date(&self, candidate: EntryId, voter: EntryId) -> Result<(), Refusal> {
            let cut = |id: EntryId| match self.0 {
                "index" => EntryId { index: Index(u64::from(id.index.0 as u32)), ..id },
                "term" => EntryId { term: quorate_spec::Term(u64::from(id.term.0 as u32)), ..id },
                _ => id,
            };
            Sound.log_is_up_to_date(cut(candidate), cut(voter))
        }
        fn report_covers(&self, reported: WriteId, write: WriteId) -> bool {
            if self.0 == "write" { write.0 as u32 <= reported.0 as u32 } else { write <= reported }
        }
        fn promise_permits_vote(&self, now: Instant, until: Instant) -> Result<(), Refusal> {
            let cut =
                |at: Instant| if self.0 == "clock" { Instant(u64::from(at.0 as u32)) } else { at };
            Sound.promise_permits_vote(cut(now), cut(until))
        }
    }
    for number in ["index", "term", "write", "clock"] {
        let reasons = reasons(&under("voter", Cut(number)));
        assert!(
            reasons.starts_with("Refines: The step has another result with large"),
            "{reasons}"
        );
    }
}

#[test]
fn a_rule_that_panics_is_a_violation() {
    struct Panics;
    impl Rules for Panics {
        fn match_after(&self, _: Index, _: Index) -> Index {
            panic!("on purpose")
        }
    }
    assert_eq!(reasons(&under("quorum", Panics)), "Refines: The step or its check panics.\n");
}

#[test]
fn a_random_run_that_fails_is_shortened_and_can_be_repeated() {
    let (check, rules) = (named("random"), Guards::broken(NeverGivesUpTransfer));
    let run = one_server::check(check, &rules, &Limits::default()).violation.unwrap();
    for needed in 2..run.route.len() {
        let shorter = [&run.route[..needed], &run.route[needed + 1..]].concat();
        let shorter = OneServerRun::follow(check, &rules, one_server::CLAIMS, &shorter);
        assert!(!shorter.is_ok_and(|run| !run.findings.is_empty()), "step {needed} can go");
    }
    let again = OneServerRun::follow(check, &rules, one_server::CLAIMS, &run.route).unwrap();
    assert_eq!((again.findings[0].claim, again.steps), (Claim::TransferProgress, run.steps));
}

#[test]
fn a_search_that_gives_up_is_incomplete() {
    let mut grown = named("time");
    grown.pinned = 1;
    let grown = one_server::check(grown, &Guards::sound(), &Limits::default());
    assert!(grown.has_outgrown() && grown.verdict() == "INCOMPLETE");
    for name in ["disk", "random"] {
        let limits = Limits { steps: 100, ..Limits::default() };
        assert_eq!(
            one_server::check(named(name), &Guards::sound(), &limits).verdict(),
            "INCOMPLETE"
        );
    }
}

#[test]
fn a_violation_is_told_in_sentences_and_opens_in_the_explorer() {
    let (code, text, _) = run("check one-server-voter --mutant VotesForEveryone");
    let told = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(code, 12);
    assert!(
        told.contains(
            "n0 grants its vote to n2 in term 2, once its write is durable Step 3 breaks VoteStable"
        ),
        "{text}"
    );
    assert!(told.contains("breaks the guard `vote_is_free`"), "{text}");
    let command = text.lines().find_map(|line| line.split_once(" explore ")).unwrap().1;
    let folder = tempfile::tempdir().unwrap();
    for name in ["run.json", "run.itf.json"] {
        let file = folder.path().join(name);
        assert_eq!(run(&format!("explore {command} --export {}", file.display())).0, 0);
        let (code, json, _) = run(&format!("explore --trace {} --export -", file.display()));
        assert_eq!(code, 0);
        let export: Value = serde_json::from_str(&json).unwrap();
        let explained = &export["path"][3]["state"]["explained"];
        assert!(explained.to_string().contains("vote_is_free"), "{explained}");
    }
}

#[test]
fn options_without_an_effect_are_refused_by_name() {
    for (arguments, says) in [
        ("check one-server --voters 7", "leave out --voters"),
        ("check one-server --stateright", "leave out --stateright"),
        ("check one-server --memory 1GiB", "leave out --memory"),
        ("check one-server --simulate", "leave out --simulate"),
        ("check one-server --claim ElectionSafety", "ElectionSafety concerns several servers"),
        ("check one-server --export run.scenario", "leave out --export to a .scenario"),
        ("check one-server-dsk", "did you mean one-server-disk?"),
        ("explore one-server --steps 0,0 --export -", "--steps belong to a single check"),
        ("explore one-server-read --steps 99,0 --export -", "number 1 of --steps"),
        ("explore one-server-quorum --export -", "no claim fails in one-server-quorum"),
    ] {
        let (code, _, error) = run(arguments);
        assert!(code == 2 && error.contains(says), "{arguments}: {error}");
    }
}

#[test]
fn a_failed_duty_says_that_it_is_one_with_its_file_and_both_values() {
    let (code, text, _) = run("check one-server-transfer --mutant NeverGivesUpTransfer");
    let told = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(code, 12);
    for part in [
        "is VIOLATED: a duty of TransferProgress fails",
        "n0 neglects a duty: it does not give up a transfer at its deadline.",
        "Expected target and deadline: None. Actual: Some((n1, @now",
        "model/checker/src/one_server/duties/timers.rs:",
    ] {
        assert!(told.contains(part), "{part}: {text}");
    }
}

#[test]
fn a_slice_names_a_failed_duty_too() {
    let (code, text, _) = run("check node-terms --mutant IgnoresLogs --claim PreVoteSound");
    let told = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(code, 12);
    for part in ["neglects a duty", "Expected last entry: at least (t", "src/server/duties.rs:"] {
        assert!(told.contains(part), "{part}: {text}");
    }
}
