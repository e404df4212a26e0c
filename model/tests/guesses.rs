//! A user's cluster passes without a doubt only if a search with fewer guesses has confirmed the pass.

use quorate_checker::{ClusterCheck, ModelState};
use quorate_spec::property::Claim;
use quorate_spec::{Duration, Instant, Refusal, Rules};

use crate::common::{checked, has_no_violation};
use crate::old_rules::{explored, reopened, states};

const TWO: &str = "--voters 2 --led";
const DOUBT: &str = "reduction_may_hide_violation";
const UNLESS: &str = "unless a reduction hides one";

/// A cluster in which `forget-votes` hides the violation.
const HIDDEN: &str = "--voters 2 --led --lease --late-messages 1 --mutant VotesInsidePromise";

/// Asserts the violation, and that its printed command and its export replay it. Returns the printed text.
fn assert_violated(cluster: &str, claim: &str, steps: usize) -> String {
    let (code, report, text) = checked(cluster);
    assert_eq!(code, 12, "{text}");
    assert!(
        report["cluster"]["violated"] == claim && report["cluster"]["steps"] == steps,
        "{text}"
    );

    let (_, command) = text.rsplit_once(" explore ").unwrap();
    let (export, replay) = explored(&Vec::from_iter(command.split(' ')));
    assert!(replay.contains(&format!("After step {steps}, {claim} is false")), "{replay}");
    assert_eq!(states(&reopened(&export).0), states(&export));
    text
}

/// A reply of an earlier term changes no candidate. It can change the leader that the candidate becomes.
#[test]
fn the_first_search_keeps_a_reply_for_an_elected_candidate() {
    let cluster = format!("{TWO} --reads 1 --late-messages 1 --mutant StaleAnswersConfirm");
    let text = assert_violated(&cluster, "ConfirmationSound", 11);
    assert!(text.contains("Reductions: symmetry, drop-dead-messages"), "{text}");

    for search in ["--stateright --late-messages 1", "--actors --late-messages 2"] {
        let cluster =
            format!("{TWO} --reads 1 --mutant StaleAnswersConfirm --memory 1GiB {search}");
        let (code, _, text) = checked(&cluster);
        assert!(code == 12 && text.contains("ConfirmationSound is false"), "{text}");
    }
}

#[test]
fn a_violation_that_a_guess_hides_is_the_verdict() {
    let folder = tempfile::tempdir().unwrap();
    let checkpoint = format!("--checkpoint {}", folder.path().display());

    // The second run with the checkpoint continues a search that has already passed.
    for options in ["", "--max-steps 12", "--processes 2", &checkpoint, &checkpoint] {
        let text = assert_violated(&format!("{HIDDEN} {options}"), "Refines", 12);
        assert!(text.contains("A reduction hid this run"), "{text}");
    }
}

#[test]
fn a_confirmed_pass_has_no_doubt() {
    for flags in ["--lease --late-messages 1", "--max-steps 3", "--reads 1 --processes 2"] {
        let (code, report, text) = checked(&format!("{TWO} {flags}"));
        assert!(has_no_violation(code, &text) && report["cluster"][DOUBT] == false, "{text}");
        assert!(!text.contains("hide"), "{text}");
    }
}

#[test]
fn a_pass_that_rests_on_a_guess_is_no_pass_unless_guesses_are_trusted() {
    let cluster = format!("{TWO} --late-messages 1 --strict");
    let states = checked(&cluster).1["cluster"]["states"].take();
    let at_users_limit = format!("{cluster} --max-states {states}");
    let at_own_limit = format!("{TWO} --late-messages any --strict");

    for cluster in [at_users_limit, at_own_limit] {
        let (code, report, text) = checked(&cluster);
        assert!(code == 3 && report["cluster"][DOUBT] == true, "{text}");
        assert_eq!(checked(&format!("{cluster} --trust-guesses")).0, 0, "{cluster}");
        assert_eq!(report["cluster"]["verdict"], "EXHAUSTED");
        assert!(text.contains(&format!("in any reachable state, {UNLESS}")), "{text}");
    }
}

#[test]
fn a_doubt_gives_the_number_of_states_at_which_its_search_stopped() {
    let (_, _, text) = checked(&format!("{TWO} --terms 1 --late-messages 1"));
    assert!(!text.contains("its limit of"), "{text}");

    // The user has set no limit here.
    let (code, _, text) = checked("--led --transfers 1");
    assert!(code == 3 && text.contains("stopped at its limit of 450,000 states"), "{text}");
}

#[test]
fn a_pass_has_a_doubt_if_the_limit_of_steps_stops_only_the_search_with_fewer_guesses() {
    let cluster = format!(
        "{TWO} --terms 1 --lease --late-messages 1 --no-check-quorum --mutant LeaseFromAnswer"
    );

    let (code, report, text) = checked(&format!("{cluster} --max-steps 2"));
    assert!(code == 3 && report["cluster"]["verdict"] == "EXHAUSTED", "{text}");
    assert!(report["cluster"][DOUBT] == true && text.contains(UNLESS), "{text}");
    assert!(text.contains("its limit of steps, after all runs of up to 2 steps"), "{text}");

    let (code, report, text) = checked(&format!("{cluster} --max-steps 3"));
    assert!(code == 12 && report["cluster"]["steps"] == 3, "{text}");
}

#[test]
fn a_limit_of_steps_that_no_search_reaches_leaves_no_doubt() {
    let (code, report, text) = checked(&format!("{TWO} --max-steps 50"));
    assert!(code == 0 && report["cluster"]["verdict"] == "EXHAUSTED", "{text}");
    assert_eq!(report["cluster"][DOUBT], false, "{text}");
}

#[test]
fn an_incomplete_search_names_its_guesses() {
    let (code, report, text) = checked(&format!("{HIDDEN} --max-states 800"));
    assert!(code == 3 && report["cluster"][DOUBT] == true, "{text}");
    assert!(text.contains("A reduction may hide a violation. Add --no-drop"), "{text}");
}

#[test]
fn random_runs_and_stateright_pass_only_after_a_search_with_fewer_guesses() {
    for search in ["--stateright", "--actors", "--late-messages 1 --simulate --runs 20"] {
        let (code, report, text) = checked(&format!("{TWO} {search}"));
        let review = report.get("cluster").unwrap_or(&report);
        assert!(code == 0 && review[DOUBT] == false && !text.contains("hide"), "{search}: {text}");
    }

    let (code, report, text) = checked(&format!("{TWO} --late-messages any --stateright"));
    assert!(code == 3 && report[DOUBT] == true && text.contains("No pass"), "{text}");
}

#[test]
fn named_slices_point_to_the_list_of_reductions_once() {
    let (code, report, text) = checked("single replace");
    assert!(code == 0 && report[DOUBT] == true, "{text}");
    assert_eq!(text.matches("CLAIMS.md#reductions-and-limits").count(), 1, "{text}");
    assert!(include_str!("../../CLAIMS.md").contains("\n## Reductions and limits\n"));
}

/// A lease that starts where this function puts it, given the times of the request and of its reply.
struct LeaseFrom(fn(u64, u64) -> u64);

impl Rules for LeaseFrom {
    fn lease_start(&self, sent: Instant, now: Instant) -> Instant {
        Instant(self.0(sent.0, now.0))
    }
}

#[test]
fn only_a_lease_that_needs_a_forgotten_time_has_a_doubt() {
    let cluster = ClusterCheck::new().voters(2).led().terms(1).set("late-messages", 1);
    let cluster = cluster.set("election-timeout", 5).set("lease-ticks", 3);
    let outcome = |start| {
        cluster.clone().rules(LeaseFrom(start)).only([Claim::LeaseExclusive]).run().unwrap()
    };

    let middle = outcome(u64::midpoint);
    assert!(!middle.holds() && middle.reduction_may_hide_violation(), "{middle}");
    assert!(middle.verdict().ends_with(UNLESS) && middle.to_string().contains("Your lease_start"));

    let earlier = outcome(|sent, _| sent.saturating_sub(1));
    assert!(earlier.holds() && !earlier.reduction_may_hide_violation(), "{earlier}");

    let all_claims = cluster.rules(LeaseFrom(u64::midpoint)).run().unwrap();
    assert!(all_claims.violation().is_some(), "{all_claims}");
}

/// A leader gives up a transfer when this function of the time and the deadline says so. It then holds
/// leases again, although its TimeoutNow may still arrive.
struct LeaseAfterTransfer(fn(&Instant, &Instant) -> bool);

impl Rules for LeaseAfterTransfer {
    fn gives_up_transfer(&self, now: Instant, deadline: Instant) -> bool {
        self.0(&now, &deadline)
    }

    fn lease_survives(&self, transferring: bool, _handed_over: bool) -> Result<(), Refusal> {
        if transferring { Err(Refusal::TransferInFlight) } else { Ok(()) }
    }
}

#[test]
fn a_violation_behind_a_passed_deadline_leaves_a_doubt() {
    let cluster = ClusterCheck::new().voters(2).led().lease();
    let cluster = cluster.set("transfers", 1).set("late-messages", 1);

    let at_deadline = cluster.clone().rules(LeaseAfterTransfer(Instant::ge)).run().unwrap();
    let broken = at_deadline.violation().and_then(|it| it.claim());
    assert_eq!(broken, Some(Claim::Refines), "{at_deadline}");

    let after = cluster.rules(LeaseAfterTransfer(Instant::gt)).run().unwrap();
    assert!(!after.holds() && after.verdict().ends_with(UNLESS), "{after}");
    assert!(after.to_string().contains("Your gives_up_transfer treats a deadline"), "{after}");
}

/// The sound rules with 0. Otherwise each deadline takes effect so many ticks late, and each new end of a
/// promise is counted from the old one.
struct LateBy(u64);

impl LateBy {
    fn is_over(&self, now: Instant, deadline: Instant) -> bool {
        now >= deadline.after(Duration(self.0))
    }

    fn permits(&self, now: Instant, until: Instant) -> Result<(), Refusal> {
        if self.is_over(now, until) { Ok(()) } else { Err(Refusal::IsLeader) }
    }
}

impl Rules for LateBy {
    fn promise_permits_vote(&self, now: Instant, until: Instant) -> Result<(), Refusal> {
        self.permits(now, until)
    }

    fn promise_permits_pre_vote(&self, now: Instant, until: Instant) -> Result<(), Refusal> {
        self.permits(now, until)
    }

    fn promise_permits_campaign(&self, now: Instant, until: Instant) -> Result<(), Refusal> {
        self.permits(now, until)
    }

    fn promise_on_contact(&self, promised: Instant, now: Instant, e: Duration) -> Instant {
        let extended = promised.after(e).after(Duration(self.0));
        if self.0 == 0 { promised.max(now.after(e)) } else { extended }
    }

    fn promise_on_term_change(&self, promised: Instant) -> Instant {
        promised.after(Duration(self.0))
    }

    fn promise_on_pre_vote(&self, promised: Instant, _now: Instant, _e: Duration) -> Instant {
        promised.after(Duration(self.0))
    }

    fn keeps_leading(&self, now: Instant, contact: Option<Instant>, e: Duration) -> bool {
        contact.is_some_and(|at| !self.is_over(now, at.after(e)))
    }

    fn disk_keeps_up(&self, now: Instant, due_by: Option<Instant>) -> bool {
        due_by.is_none_or(|due_by| !self.is_over(now, due_by))
    }

    fn gives_up_transfer(&self, now: Instant, deadline: Instant) -> bool {
        self.is_over(now, deadline)
    }
}

/// The rules that the doubts of a short check name, in alphabetical order. Each of `settings` changes a
/// cluster that asks every rule.
fn doubted_rules(rules: LateBy, settings: &[(&str, &str)]) -> Vec<String> {
    let cluster = ClusterCheck::new().voters(2).crashes(1).set("transfers", 1).max_steps(1);
    let cluster = settings.iter().fold(cluster, |it, (name, value)| it.set(name, value));
    let outcome = cluster.rules(rules).only([Claim::ElectionSafety]).run().unwrap();
    assert!(outcome.violation().is_none(), "{outcome}");

    let text = outcome.to_string();
    let doubts = text.lines().filter_map(|line| line.split_once(" treats a deadline"));
    let names = doubts.filter_map(|(before, _)| before.rsplit(' ').next());
    let mut names = Vec::from_iter(names.map(str::to_owned));
    names.sort();

    assert_eq!(outcome.reduction_may_hide_violation(), !names.is_empty(), "{outcome}");
    names
}

#[test]
fn each_rule_that_needs_a_passed_deadline_has_a_doubt() {
    let expected = [
        "disk_keeps_up",
        "gives_up_transfer",
        "keeps_leading",
        "promise_on_contact",
        "promise_on_pre_vote",
        "promise_on_term_change",
        "promise_permits_campaign",
        "promise_permits_pre_vote",
        "promise_permits_vote",
    ];
    assert_eq!(doubted_rules(LateBy(1), &[]), expected);
}

#[test]
fn sound_rules_about_deadlines_have_no_doubt() {
    assert_eq!(doubted_rules(LateBy(0), &[]), [""; 0]);
}

#[test]
fn a_rule_that_the_cluster_never_asks_has_no_doubt() {
    let all = doubted_rules(LateBy(1), &[]);

    for (setting, unasked) in [
        (("transfers", "0"), "transfer"),
        (("crashes", "0"), "disk"),
        (("check-quorum", "false"), "keeps"),
        (("pre-vote", "false"), "pre_vote"),
        (("promise", "false"), "promise"),
    ] {
        let asked = Vec::from_iter(all.iter().filter(|rule| !rule.contains(unasked)).cloned());
        assert_eq!(doubted_rules(LateBy(1), &[setting]), asked, "{setting:?}");
    }

    let none = [("transfers", "0"), ("check-quorum", "false"), ("promise", "false")];
    assert_eq!(doubted_rules(LateBy(1), &none), [""; 0]);
}

#[test]
fn a_search_with_a_read_ends_without_forgetting_votes() {
    for flags in ["--no-forget-votes", "--no-forget-votes --no-symmetry"] {
        let (code, report, text) = checked(&format!("{TWO} --reads 1 --max-states 50000 {flags}"));
        assert!(code == 0 && report["cluster"][DOUBT] == false, "{text}");
    }
}

#[test]
fn an_invariant_beside_a_read_ends_and_sees_the_real_rounds() {
    let cluster = ClusterCheck::new().voters(2).led().terms(1).reads(1).max_states(20_000);

    let blind = cluster.clone().invariant("true", |_| true).run().unwrap();
    assert!(
        blind.verdict().starts_with("EXHAUSTED") && blind.reduction_may_hide_violation(),
        "{blind}"
    );

    let few_rounds = |state: &ModelState<'_>| {
        state.servers().filter_map(|it| it.leadership()).all(|it| it.round < 5)
    };
    let counting = cluster.invariant("few rounds", few_rounds).run().unwrap();
    assert!(counting.to_string().contains("A reduction hid this run"), "{counting}");
}

#[test]
fn a_leader_can_give_up_a_transfer_and_go_on_leading() {
    let never_gives_up = |state: &ModelState<'_>| {
        let mut leaders = state.servers().filter_map(|it| it.leadership());
        leaders.all(|it| it.transfer.is_some() || !it.handed_over)
    };
    let cluster = ClusterCheck::new().voters(2).led().set("transfers", 1);
    let outcome = cluster.invariant("no leader gives up a transfer", never_gives_up).run().unwrap();

    let text = outcome.to_string();
    assert_eq!(outcome.violation().map(|it| it.steps()), Some(5), "{text}");
    assert!(text.contains("the time for n0's transfer runs out"), "{text}");
    assert!(text.contains("n0 gives up the transfer to n1"), "{text}");
}

#[test]
fn a_result_names_the_limit_on_a_busy_server_where_it_applies() {
    let cluster = format!("{TWO} --terms 1 --commands 1 --mutant AcksAheadOfDisk");
    for (flags, applies) in [
        ("--crashes 1", true),
        ("--no-instant-writes", true),
        ("--crashes 1 --pending-writes 0", false),
        ("", false),
    ] {
        let (code, _, text) = checked(&format!("{cluster} {flags}"));
        assert!(has_no_violation(code, &text), "{text}");
        assert_eq!(text.contains("a server takes no request --pending-writes"), applies, "{text}");
        assert_eq!(text.contains("a server at that limit takes no request"), applies, "{text}");
    }

    let (code, report, text) = checked(&format!("{cluster} --crashes 1 --pending-writes 2"));
    assert!(code == 12 && report["cluster"]["steps"] == 3, "{text}");
}
