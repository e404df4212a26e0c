//! A printed run shows its cause, also if that is a disk, a learner or a read.

use quorate_actors::results::{describe, diagram, line, news, steps, story};
use quorate_actors::{
    Action, Bug, RaftModel, Scenario, State, Timer, model, model_of, search, with_monitor,
};
use quorate_spec::property::Claim;
use quorate_spec::property::entry::guard_sentence;
use quorate_spec::rules::{Pledge, Unwritten};
use quorate_spec::{
    Configuration, Duration, EntryId, HardState, Index, Instant, NodeId, Protocol, Refusal, Rules,
    Sound, Target, Term, WriteId,
};
use quorate_test_seed::{chosen_seed_or, with_chosen_seeds};
use stateright::actor::ActorModelAction::{Deliver, Drop, Timeout};
use stateright::{Model, Path};

/// Production's rules, apart from the one of this name.
#[derive(Clone)]
struct Broken(&'static str);

/// Each rule's signature, and its broken result.
macro_rules! break_rules {
    ($($rule:ident($($name:ident: $type:ty),*) -> $result:ty = $broken:expr;)*) => {
        impl Rules for Broken {$(
            fn $rule(&self, $($name: $type),*) -> $result {
                if self.0 == stringify!($rule) { $broken } else { Sound.$rule($($name),*) }
            }
        )*}
    };
}

type Permit = Result<(), Refusal>;

break_rules! {
    log_is_up_to_date(candidate: EntryId, voter: EntryId) -> Permit = Ok(());
    vote_is_free(vote: Option<NodeId>, candidate: NodeId) -> Permit = Ok(());
    vote_while_pre_candidate(vote: Option<NodeId>) -> Option<NodeId> = None;
    is_election_quorum(members: &Configuration, has: &dyn Fn(NodeId) -> bool) -> bool =
        members.all_voters().any(has);
    is_commit_quorum(members: &Configuration, has: &dyn Fn(NodeId) -> bool) -> bool =
        members.all_voters().any(has);
    hard_state_to_write(before: HardState, after: HardState) -> Option<HardState> =
        Sound.hard_state_to_write(before, after).map(|it| HardState { voted_for: None, ..it });
    needs(pledge: Pledge, unwritten: Unwritten) -> WriteId = WriteId::NONE;
    counts_vote(granted_in: Term, current: Term) -> Permit = Ok(());
    is_addressed(to: NodeId, id: NodeId) -> Permit = Ok(());
    claims_handover(told: bool) -> bool = true;
    lease_survives(transferring: bool, handed_over: bool) -> Permit = Ok(());
    promise_on_restart(now: Instant, timeout: Duration) -> Instant = now;
    promise_permits_pre_vote(now: Instant, until: Instant) -> Permit = Ok(());
    promise_permits_campaign(now: Instant, until: Instant) -> Permit = Ok(());
    takes_entries_of(leader: Term, current: Term) -> Permit = Ok(());
    conflicts(existing: Option<Term>, arriving: Term) -> bool = false;
    truncates_configuration(at: Index, keep: Index) -> bool = false;
    follower_commit(commit: Index, leader: Index, checked: Index) -> Index = commit.max(checked);
    acknowledged_at_once(checked: Index, durable: Index) -> Index = checked;
    report_covers(reported: WriteId, write: WriteId) -> bool = false;
    own_match(durable: Index, last: Index) -> Index = last;
    match_after(before: Index, acknowledged: Index) -> Index = before.max(acknowledged.next());
    may_commit(entry: Option<Term>, current: Term) -> Permit = Ok(());
    has_committed_in_term(committed: Option<Term>, current: Term) -> Permit = Ok(());
    follows_configuration(at: Index, commit: Index) -> Permit = Ok(());
    enter_joint(present: &Configuration, target: &Target) -> Configuration =
        without_demoted(Sound.enter_joint(present, target));
    round_of_read(latest: u64, was_asked: bool) -> u64 = latest.max(1);
    read_index(commit: Index, first_of_term: Index) -> Index = commit;
    confirms_round(round: u64, reached: u64) -> bool = true;
    lease_start(sent: Instant, now: Instant) -> Instant = now;
    lease_end(start: Instant, lease: Duration) -> Instant = start.after(lease).after(Duration(1));
    may_hold_lease(committed: Option<Term>, current: Term) -> Permit = Ok(());
}

fn without_demoted(joint: Configuration) -> Configuration {
    let outgoing = joint.outgoing.difference(&joint.learners).copied().collect();
    Configuration { outgoing, ..joint }
}

/// A run that a test chooses step by step.
struct Run {
    model: RaftModel,
    steps: Vec<(State, Option<Action>)>,
    /// Each step as the program prints it.
    lines: Vec<String>,
}

impl Run {
    fn start(scenario: &str, broken: &'static str) -> Run {
        let scenario = Scenario::named(scenario).expect("the scenario exists");
        let model = model_of(scenario, Protocol { rules: Broken(broken), params: scenario.params });
        let model = with_monitor(&model);
        let first = model.init_states().remove(0);
        Run { model, steps: vec![(first, None)], lines: Vec::new() }
    }

    /// Three servers with slow disks. n0 has won term 1 with n1's vote.
    fn elected(broken: &'static str) -> Run {
        let mut run = Run::start("race3", broken);
        run.elect("n0", "n1");
        run
    }

    fn actions(&self) -> Vec<Action> {
        let mut actions = Vec::new();
        self.model.actions(&self.steps[self.lines.len()].0, &mut actions);
        actions
    }

    /// Takes the action, if it is possible.
    fn try_action(&mut self, action: Action) -> bool {
        let (before, following) = &mut self.steps[self.lines.len()];
        let after = self.model.next_state(before, action.clone());
        let Some(after) = after.filter(|it| Model::within_boundary(&self.model, it)) else {
            return false;
        };

        let line = line(&describe(&action), &news(&self.model.cfg, before, &after));
        *following = Some(action);
        self.steps.push((after, None));
        self.lines.push(line);
        true
    }

    fn try_step(&mut self, beginning: &str) -> bool {
        let mut actions = self.actions().into_iter();
        actions.any(|action| describe(&action).starts_with(beginning) && self.try_action(action))
    }

    /// Takes the step whose sentence begins so, and returns its line.
    fn take(&mut self, beginning: &str) -> String {
        assert!(self.try_step(beginning), "{beginning} is impossible after {:#?}", self.lines);
        self.lines[self.lines.len() - 1].clone()
    }

    fn sync(&mut self, server: &str) {
        while self.try_step(&format!("{server}'s disk")) {}
    }

    /// A request arrives, and its answer leaves.
    fn ask(&mut self, sender: &str, peer: &str) {
        self.take(&format!("{sender} sends to {peer}"));
        self.take(&format!("{peer} receives from {sender}"));
        self.sync(peer);
    }

    fn exchange(&mut self, sender: &str, peer: &str) {
        self.ask(sender, peer);
        self.take(&format!("{sender} receives from {peer}"));
        self.sync(sender);
    }

    fn elect(&mut self, candidate: &str, voter: &str) {
        self.take(&format!("{candidate} campaigns"));
        self.exchange(candidate, voter);
        self.exchange(candidate, voter);
    }

    /// The number of the first step whose line has this text.
    fn step_with(&self, text: &str) -> usize {
        let index = self.lines.iter().position(|line| line.contains(text));
        index.unwrap_or_else(|| panic!("no step says {text:?}: {:#?}", self.lines)) + 1
    }

    fn story(&self, property: &'static str) -> String {
        let holds = Model::property(&self.model, property).condition;
        assert!(!holds(&self.model, &self.steps[self.lines.len()].0), "{:#?}", self.lines);
        story(property, &self.steps)
    }

    /// Starts again, and takes steps by seeded dice. Returns the first line with a broken rule.
    fn wander(&mut self, seed: u64) -> Option<String> {
        self.steps.truncate(1);
        self.lines.clear();

        let mut dice = seed;
        for _ in 0..400 {
            let actions = self.actions();
            let total: usize = actions.iter().map(weight).sum();
            dice = dice.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(seed << 1 | 1);

            let mut left = (dice >> 33) as usize % total;
            let action = actions.into_iter().find(|action| {
                let is_drawn = left < weight(action);
                left = left.saturating_sub(weight(action));
                is_drawn
            });
            if self.try_action(action?) && self.lines.last()?.contains("BREAKS THIS RULE") {
                return self.lines.last().cloned();
            }
        }
        None
    }
}

/// With equal weights, hardly any election would finish.
fn weight(action: &Action) -> usize {
    match action {
        Deliver { .. } => 300,
        Timeout(_, Timer::Sync | Timer::Send(_)) => 100,
        Timeout(_, Timer::Clock | Timer::SendOne(_) | Timer::Write) => 40,
        Drop(_) | Timeout(_, Timer::Campaign | Timer::Deadline) => 10,
        _ => 3,
    }
}

/// The sentence of the guard or the claim with this name.
fn sentence(rule: &str) -> &'static str {
    let claim = Claim::ALL.iter().find(|claim| claim.name() == rule);
    guard_sentence(rule).or(claim.map(|it| it.entry().sentence)).expect("the rule exists")
}

fn blame(server: &str, step: usize, rule: &str) -> String {
    format!("{server} breaks this rule in step {step}: {}", sentence(rule))
}

#[track_caller]
fn assert_says(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in: {text}");
    }
}

#[test]
fn an_acknowledgement_before_the_write_shows_and_so_does_what_the_crash_loses() {
    let mut run = Run::elected("acknowledged_at_once");
    run.exchange("n0", "n1");
    run.take("n0 gets a command");
    run.sync("n0");
    run.take("n0 sends to n1");
    let append = run.take("n1 receives from n0");
    assert_says(&append, &["[2@t1] (prev 1@t1, commit 1)", "appends [2@t1]"]);

    run.take("n0 sends to n1");
    run.take("n1 receives from n0");
    let early = run.step_with("AppendAccepted t1 up to 2 without waiting for a write");
    let commit = run.take("n0 receives from n1");
    assert_says(
        &commit,
        &["counts n1 up to 2", "commits entry 2@t1 (recorded as stored on {n0, n1})"],
    );

    assert_says(
        &run.story("CommitSurvives"),
        &[
            &format!("n0 committed 2@t1 in step {} under", run.lines.len()),
            "with that entry recorded as stored on {n0, n1}",
            "That entry is on no disk of {n1, n2}",
            "{n1, n2} could elect n1",
            "because the log on n1's disk ends at 1@t1, and none of theirs is more up to date",
            &blame("n1", early, "AckDurability"),
        ],
    );
    assert_says(&run.take("n1 crashes"), &["n1 loses [2@t1]"]);
    assert_says(&diagram(&run.model.cfg, &run.steps, None), &["BREAKS THIS RULE", "loses [2@t1]"]);
}

#[test]
fn a_write_names_what_it_makes_durable_and_a_crash_the_vote_that_it_loses() {
    let mut run = Run::start("race3", "");
    run.take("n0 campaigns");
    run.exchange("n0", "n1");
    run.step_with("n0 makes term 1 and its vote for n0 durable");

    run.take("n0 sends to n2");
    assert_says(&run.take("n2 receives"), &["RequestVote t1 (last 0@t0)", "votes for n0 in t1"]);
    assert_says(&run.take("n2 crashes"), &["n2 loses term 1 and its vote for n0"]);
}

#[test]
fn a_step_that_keeps_a_reported_write_shows_the_list_of_pending_writes() {
    let mut run = Run::start("race3", "report_covers");
    run.take("n0 campaigns");
    run.exchange("n0", "n1");

    let facts = "The number of the latest write was 1, and is now 1. n0 lists write 1 (with the term) as pending.";
    let step = run.step_with(facts);
    assert_says(&run.lines[step - 1], &[sentence("the pending writes")]);
}

#[test]
fn a_rejected_step_does_not_deny_the_message_that_its_write_releases() {
    let mut run = Run::start("race3", "is_election_quorum");
    run.take("n0 campaigns");
    run.take("n0 sends to n1");

    // Once its own vote is durable, n0 takes that vote for a quorum.
    let step = run.take("n0's disk");
    assert_says(&step, &["sends n1 RequestVote", "BREAKS THIS RULE"]);
    assert_says(&step, &["It sends only messages that have waited for its disk."]);
    assert!(!step.contains("sends nothing"), "{step}");
}

#[test]
fn only_a_request_with_entries_has_room_for_one() {
    let mut candidate = Run::start("race3", "");
    candidate.take("n0 campaigns");

    for (mut run, sentence) in [
        (candidate, "n0 sends to n1"),
        (Run::elected(""), "n0 sends to n1, with room for one entry"),
    ] {
        assert!(run.try_action(Timeout(0.into(), Timer::SendOne(NodeId(1)))));

        let actions = run.steps.iter().filter_map(|(_, action)| action.as_ref());
        let path = Path::from_actions(&run.model, run.steps[0].0.clone(), actions).expect("a run");
        let found = search::Run {
            property: "",
            verb: "",
            path,
            story: String::new(),
            search_for_harm: None,
            is_from_another_crate: false,
        };

        assert_eq!(steps(&run.model.cfg, &found).pop().as_deref(), Some(sentence));
    }
}

#[test]
fn two_leaders_lead_back_to_the_disk_that_their_voter_lost() {
    let mut run = Run::start("wipe", "is_addressed");
    for candidate in ["n0", "n1"] {
        run.take(&format!("{candidate} times out"));
        run.exchange(candidate, "n2");
    }

    run.exchange("n0", "n2");
    assert_says(&run.take("n2 loses its disk"), &["n2 loses term 1 and its vote for n0"]);

    run.exchange("n1", "n2");
    assert_says(
        &run.story("ElectionSafety"),
        &["n2 voted for both", "Between these votes, n2 lost its disk"],
    );
}

#[test]
fn a_stale_read_shows_its_round_and_its_answer() {
    let mut run = Run::elected("round_of_read");
    run.exchange("n0", "n1");
    run.exchange("n0", "n2");
    run.take("a client of n0 goes to read at n0");
    assert_says(&run.take("n0 receives read r1"), &["puts read r1 into round 1, at entry 1"]);

    // The answer to round 1 stays in flight, while the others elect n1 and commit.
    run.ask("n0", "n2");
    run.elect("n1", "n2");
    run.exchange("n1", "n2");
    run.take("a client of n1 goes to read at n0");
    run.take("n0 receives read r2");
    let joined = run.step_with("puts read r2 into round 1");

    let answer = run.take("n0 receives from n2");
    assert_says(
        &answer,
        &["in round 1", "answers read r2 from entry 1 (round 1 recorded as confirmed by {n0, n2})"],
    );
    assert_says(
        &run.story("NoStaleRead"),
        &["n1 committed 2@t2 in step", &blame("n0", joined, "round_of_read")],
    );
}

#[test]
fn a_change_of_members_shows_the_learners_and_both_halves() {
    let mut run = Run::elected("enter_joint");
    run.exchange("n0", "n1");

    let change = run.take("n0 is asked to change the voters to {n0}, with learners {n1, n2}");
    assert_says(&change, &["joint voters {n0} (old) and {n0} (new) with learners {n1, n2}"]);

    let step = run.lines.len();
    let cause = blame("n0", step, "enter_joint");
    let voters = ["under its joint voters {n0} (old)", "under its voters {n0, n1, n2}"];
    assert_says(&run.story("QuorumIntersection"), &[&cause, voters[0], voters[1]]);
}

#[test]
fn a_commit_names_the_voters_that_its_own_step_has_appended() {
    // Without slow disks, n0 appends two configurations in this step, and commits both alone.
    let mut run = Run::start("eight", "enter_joint");
    run.take("n0 is asked to change the voters to {n0}");

    let commit = "n0 committed 3@t1 in step 1 under its voters {n0}, with that entry recorded as \
                  stored on {n0}.";
    assert_says(&run.story("CommitSurvives"), &[commit]);
}

#[test]
fn a_step_with_two_commits_shows_both_and_marks_the_wrong_one() {
    let mut run = Run::start("reload", "is_commit_quorum");
    let step = run.take("n0 is asked to change the voters");

    let (wrong, legal) = step.split_once("BREAKS THIS RULE").expect("the monitor rejects the step");
    assert_says(wrong, &["commits entry 2@t1 (recorded as stored on {n0}), and appends [3@t1]"]);
    assert_says(legal, &["leader n0, commit 2", "Then n0 commits entry 3@t1"]);
    assert_says(legal, &["Earlier in this step, n0 wrote [2@t1]", "n0 writes [3@t1]"]);
}

#[test]
fn two_disjoint_quorums_of_one_server_name_that_server_once() {
    let run = Run::start("elect", "is_election_quorum");
    assert_says(&run.story("QuorumIntersection"), &["n0 takes both {", "share no server"]);
}

#[test]
fn a_property_without_words_gets_the_broken_rule() {
    let mut run = Run::start("eight", "enter_joint");
    run.take("n0 is asked to change the voters");

    let rule = blame("n0", 1, "enter_joint");
    assert_eq!(
        story("AddedByThisTest", &run.steps),
        format!("The last state of this run decides AddedByThisTest. {rule}")
    );
}

#[test]
fn prop_the_journals_add_no_step_and_remove_none() {
    for scenario in ["lease", "transfer", "twice", "handover", "install", "read"] {
        let mut run = Run::start(scenario, "");
        run.wander(chosen_seed_or(1));

        let plain = model(*run.model.cfg, Bug::None);
        let mut state = plain.init_states().remove(0);
        for (replayed, action) in &run.steps {
            let possible = run.model.next_steps(replayed).len();
            assert_eq!(possible, plain.next_steps(&state).len(), "{scenario}: {:#?}", run.lines);

            if let Some(action) = action {
                state = plain.next_state(&state, action.clone()).expect("the step is possible");
            }
        }
    }
}

#[test]
fn a_disk_with_other_voters_than_the_memory_shows() {
    let mut run = Run::elected("truncates_configuration");
    run.exchange("n0", "n1");
    run.exchange("n0", "n2");
    run.take("n0 is asked to change the voters to {n0}");

    run.elect("n1", "n2");
    run.ask("n1", "n0");
    run.step_with("leaves the voters {n0, n1, n2} on its disk");

    let (last, _) = &run.steps[run.lines.len()];
    let n0 = format!("{:?}", last.actor_states[0]);
    assert_says(&n0, &["joint voters", "other members than its memory: the voters {n0, n1, n2}"]);
}

#[test]
fn two_commits_at_one_index_lead_back_to_the_vote_for_a_shorter_log() {
    let mut run = Run::elected("log_is_up_to_date");
    run.exchange("n0", "n1");
    run.exchange("n0", "n1");
    let first = run.step_with("commits entry 1@t1 (recorded as stored on {n0, n1})");

    // The refusal tells n2 the term.
    run.take("n2 campaigns");
    run.exchange("n2", "n1");
    run.elect("n2", "n1");
    let vote = run.step_with("n1 votes for n2 in t2");
    let cause = blame("n1", vote, "log_is_up_to_date");

    run.ask("n2", "n1");
    let fatal = run.story("NoFatalError");
    assert_says(&fatal, &[&format!("n0 committed 1@t1 in step {first}"), "n2 won t2", &cause]);
    assert_says(&run.lines[vote - 1], &["(last 0@t0)", "a vote for n2", "and the log [1@t1]."]);
    assert_says(&run.lines[vote - 1], &["VoteGrant t2 once its disk finishes 1 write."]);

    // After a crash, n1 no longer knows of the commit.
    run.take("n1 crashes");
    run.exchange("n2", "n1");
    run.exchange("n2", "n1");
    run.step_with("truncates [1@t1], and appends [1@t2]");
    assert_says(&run.story("StateMachineSafety"), &["n2 committed 1@t2 in step", &cause]);
}

#[test]
fn a_refusal_shows_its_hint_and_a_snapshot_its_last_entry() {
    let mut run = Run::elected("");
    run.exchange("n0", "n1");
    assert_says(&run.take("n0 takes a snapshot"), &["compacts its log up to 1@t1"]);

    run.take("n0 sends to n2");
    run.take("lost on its way from n0 to n2: InstallSnapshot t1 up to 1@t1");
    run.exchange("n0", "n2");
    run.step_with("AppendConflict t1 at 1 (hint 0@t0)");

    run.take("n0 gives up its snapshot for n2");
    run.exchange("n0", "n2");
    run.step_with("installs the snapshot up to 1@t1");
}

#[test]
fn prop_no_step_of_the_sound_rules_is_blamed() {
    let walks = ["walk3", "walk5", "race3", "race5"];
    let searches = ["lease", "remove", "twice", "five", "wipe", "handover", "join", "alone"];

    for scenario in walks.into_iter().chain(searches) {
        let mut run = Run::start(scenario, "");
        for seed in with_chosen_seeds(0..40) {
            assert_eq!(run.wander(seed), None, "{scenario}, seed {seed}: {:#?}", run.lines);
        }
    }
}

#[test]
fn prop_the_first_step_that_breaks_a_rule_names_it() {
    let mut wrong = Vec::new();
    for (rule, scenario, guard) in [
        ("log_is_up_to_date", "race3", "log_is_up_to_date"),
        ("vote_is_free", "race3", "vote_is_free"),
        ("vote_while_pre_candidate", "race3", "vote"),
        ("is_election_quorum", "race3", "tally_pre_votes"),
        ("hard_state_to_write", "race3", "hard_state_to_write"),
        ("needs", "race3", "VoteDurability"),
        ("counts_vote", "race3", "counts_vote"),
        ("claims_handover", "race3", "claims_handover"),
        ("lease_survives", "walk3", "lease_survives"),
        ("promise_on_restart", "walk3", "promise_on_restart"),
        ("promise_permits_pre_vote", "walk3", "promise_permits_pre_vote"),
        ("promise_permits_campaign", "walk3", "promise_permits_campaign"),
        ("takes_entries_of", "race3", "takes_entries_of"),
        ("conflicts", "race3", "conflicts"),
        ("follower_commit", "race3", "follower_commit"),
        ("own_match", "race3", "is_quorum"),
        ("match_after", "race3", "counts_answer"),
        ("may_commit", "race3", "may_commit"),
        ("has_committed_in_term", "race3", "has_committed_in_term"),
        ("follows_configuration", "race3", "follows_configuration"),
        ("read_index", "race3", "read_index"),
        ("confirms_round", "race3", "confirms_round"),
        ("lease_start", "walk3", "confirms"),
        ("lease_end", "walk3", "lease_end"),
        ("may_hold_lease", "walk3", "read_index"),
    ] {
        let mut run = Run::start(scenario, rule);
        let line = (0..3000).find_map(|seed| run.wander(seed));
        assert!(line.is_some(), "the monitor accepts a broken {rule}");

        let story = run.story("Refines");
        if !story.contains(sentence(guard)) {
            wrong.push((rule, story));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
