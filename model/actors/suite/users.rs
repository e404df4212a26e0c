//! A user's own properties, witnesses, boundaries and rules, as another crate adds them.
//!
//! `.ci/actor-recipe` tests the records that a user adds to `PROPERTIES`.

use std::cell::RefCell;
use std::collections::HashSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;

use quorate_actors::results::Report;
use quorate_actors::search::{DEFAULT_SEED, Outcome, Search, Verdict};
use quorate_actors::{
    Action, Bug, Invariant, REFINES, RaftModel, Scenario, Setup, State, model, model_for, model_of,
    uses_symmetry, with_monitor,
};
use quorate_spec::{Configuration, Duration, NodeId, Protocol, Refusal, Rules, Sound};
use stateright::Expectation::{self, Always, Eventually, Sometimes};
use stateright::actor::{LossyNetwork, Network};
use stateright::{Checker, Model, Property};

use crate::{actors_path, has_users_record};

type Condition = fn(&RaftModel, &State) -> bool;

/// A user's record in `PROPERTIES` will hardly have this name.
const OWN: &str = "AddedByThisTest";

fn named(name: &str) -> Scenario {
    Scenario::named(name).expect("the scenario exists")
}

fn with_own(scenario: &str, expectation: Expectation, condition: Condition) -> RaftModel {
    model(named(scenario), Bug::None).property(expectation, OWN, condition)
}

fn leads<const SERVER: usize>(_: &RaftModel, state: &State) -> bool {
    state.actor_states[SERVER].node.is_leader()
}

fn never_leads<const SERVER: usize>(model: &RaftModel, state: &State) -> bool {
    !leads::<SERVER>(model, state)
}

const NEVER_LEADS: [Condition; 3] = [never_leads::<0>, never_leads::<1>, never_leads::<2>];

fn search(model: &RaftModel) -> Outcome {
    Search::default().run(model)
}

fn actions(outcome: Outcome) -> Vec<Action> {
    outcome.run.expect("the search finds a run").path.into_actions()
}

fn report(outcome: Outcome, bug: Bug) -> String {
    let text = Report { outcomes: &[outcome], bug, wanted: None, seed: DEFAULT_SEED }.to_string();
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// Every server votes for this candidate, even after another vote.
#[derive(Clone)]
struct Favours(NodeId);

impl Rules for Favours {
    fn vote_is_free(&self, vote: Option<NodeId>, candidate: NodeId) -> Result<(), Refusal> {
        if candidate == self.0 { Ok(()) } else { Sound.vote_is_free(vote, candidate) }
    }
}

fn favouring(server: u64) -> RaftModel {
    let scenario = named("wipe");
    model_of(scenario, Protocol { rules: Favours(NodeId(server)), params: scenario.params })
}

// ---- Symmetry hides no state ----

#[test]
fn each_server_can_lead_with_any_number_of_threads() {
    for scenario in ["wipe", "elect", "stall"] {
        for (server, condition) in NEVER_LEADS.into_iter().enumerate() {
            let model = with_own(scenario, Always, condition);

            let [one, two, eight] = [1, 2, 8].map(|threads| {
                let outcome = Search { threads, ..Search::default() }.run(&model);
                assert!(outcome.says(OWN, Verdict::Violated), "n{server}, {scenario}, {threads}");
                actions(outcome)
            });
            assert!(one == two && one == eight, "n{server} in {scenario}");
        }
    }
}

#[test]
fn the_run_to_each_servers_witness_is_a_shortest_one() {
    let conditions: [Condition; 3] = [leads::<0>, leads::<1>, leads::<2>];

    for condition in conditions {
        let outcome = Search { wanted: Some(OWN), ..Search::default() }
            .run(&with_own("wipe", Sometimes, condition));

        // A timeout, and two round trips of three steps.
        assert_eq!(actions(outcome).len(), 7);
    }
}

#[test]
fn the_search_for_harm_meets_each_server() {
    for condition in NEVER_LEADS {
        // The monitor rejects the first vote, which comes before any leader.
        let model = model_for(named("wipe"), Bug::ForgetsVote, Some(REFINES));
        let outcome = search(&model.property(Always, OWN, condition));

        assert!(outcome.says(REFINES, Verdict::Violated));
        assert_eq!(outcome.run.map(|run| run.property), Some(OWN));
    }
}

#[test]
fn rules_that_favour_any_one_server_elect_two_leaders() {
    for server in 0..3 {
        assert!(search(&favouring(server)).says("ElectionSafety", Verdict::Violated), "n{server}");
    }
}

fn n0_stays_a_follower(setup: &Setup, state: &State) -> bool {
    let servers = state.actor_states.iter().map(|server| &***server);
    let messages = state.network.iter_deliverable().map(|envelope| envelope.msg);

    setup.contains(servers, messages, state.network.len())
        && state.actor_states[0].node.campaign().is_none()
}

#[test]
fn a_changed_model_has_all_states_of_staterights_plain_search() {
    let usual = || model(named("wipe"), Bug::None);

    let mut under_our_name = usual();
    under_our_name.properties[0].condition = |_, _| true;

    let mut one_actor = usual();
    one_actor.actors[2] = favouring(7).actors.remove(2);

    for (change, model) in [
        ("property", with_own("wipe", Always, |_, _| true)),
        ("witness", with_own("wipe", Sometimes, |_, _| false)),
        ("condition", under_our_name),
        ("boundary", usual().within_boundary(n0_stays_a_follower)),
        ("rules", favouring(7)),
        ("actor", one_actor),
    ] {
        let plain = model.clone().checker().spawn_dfs().join();
        assert_eq!(search(&model).states, plain.unique_state_count(), "{change}");
    }

    assert!(!uses_symmetry(&usual().max_crashes(1)));
}

/// The tests of the recorded counts rely on this one.
#[test]
fn the_projects_own_conditions_keep_the_symmetry() {
    const ADVICE: &str = "see the test `the_conditions_are_the_vetted_ones`";

    for scenario in Scenario::all().filter(|it| !it.is_sampled()) {
        assert_eq!(uses_symmetry(&model(scenario, Bug::None)), !has_users_record(), "{ADVICE}");

        // A planted bug leaves out a user's records.
        let mut planted = with_monitor(&model_for(scenario, Bug::VotesTwice, Some(REFINES)));
        assert!(uses_symmetry(&planted), "{ADVICE}");

        planted.properties.truncate(1);
        assert!(uses_symmetry(&planted));
    }
}

// ---- No other false pass ----

fn refusal(model: &RaftModel, wanted: Option<&str>) -> String {
    let search = AssertUnwindSafe(|| drop(Search { wanted, ..Search::default() }.run(model)));
    *catch_unwind(search).expect_err("the search refuses").downcast().expect("it says why")
}

#[test]
fn a_property_about_progress_is_refused() {
    for scenario in ["wipe", "walk3"] {
        let why = refusal(&with_own(scenario, Eventually, |_, _| false), None);
        assert!(why.contains(OWN) && why.contains("checks no progress"), "{why}");
    }
}

#[test]
fn an_unknown_name_is_refused() {
    let listing = Scenario { witnesses: &[OWN], ..named("wipe") };

    for (scenario, wanted) in [(named("wipe"), Some(OWN)), (listing, None)] {
        let why = refusal(&model(scenario, Bug::None), wanted);
        assert!(why.contains(&format!("no property or witness {OWN}.")), "{why}");
    }
}

#[test]
fn a_built_in_name_that_the_model_leaves_out_is_unchecked_and_fails_its_report() {
    let walk = Scenario { steps: 100, witnesses: &[], ..named("race3") };

    let mut emptied = model(named("wipe"), Bug::None);
    emptied.properties.clear();

    for (model, name) in [
        (model(named("wipe"), Bug::AnswersForTheLost), REFINES),
        (model(walk, Bug::LongLease), REFINES),
        (emptied.clone(), "ElectionSafety"),
        (emptied, "LostVoterAsked"),
    ] {
        let wanted = Some(name);
        let outcomes = [Search { wanted, ..Search::default() }.run(&model)];
        assert!(outcomes[0].says(name, Verdict::Unchecked), "{name}");

        let report = Report { outcomes: &outcomes, bug: Bug::None, wanted, seed: DEFAULT_SEED };
        assert!(!report.has_passed());
        assert!(report.verdict().contains(&format!("No search has checked {name}.")), "{report}");
    }
}

#[test]
fn a_search_without_a_thread_has_the_result_of_one_thread() {
    let conditions: [Condition; 2] = [|_, _| false, |_, _| true];

    for condition in conditions {
        let model = with_own("wipe", Always, condition);
        let [none, one] = [0, 1].map(|threads| Search { threads, ..Search::default() }.run(&model));

        assert_eq!(report(none, Bug::None), report(one, Bug::None));
    }
}

#[test]
fn a_report_without_an_outcome_fails() {
    for wanted in [None, Some("ElectionSafety")] {
        let report = Report { outcomes: &[], bug: Bug::None, wanted, seed: DEFAULT_SEED };

        assert!(!report.has_passed());
        assert!(report.verdict().starts_with("Failed: Nothing was searched"), "{report}");
    }
}

#[test]
fn a_report_fails_for_a_wanted_name_that_no_search_had() {
    for (bug, name, passes) in [
        (Bug::None, OWN, false),
        (Bug::None, "LostVoterAsked", true),
        (Bug::None, REFINES, true),
        // This bug does no harm in `wipe`, but any bug leaves out the monitor.
        (Bug::LongLease, REFINES, false),
        (Bug::LongLease, "ElectionSafety", true),
    ] {
        let outcomes = [search(&model(named("wipe"), bug))];

        let report = Report { outcomes: &outcomes, bug, wanted: Some(name), seed: DEFAULT_SEED };
        assert_eq!(report.has_passed(), passes, "{report}");
    }
}

#[test]
fn bounds_that_exclude_the_first_state_are_refused() {
    let why = refusal(&with_own("wipe", Always, |_, _| false).within_boundary(|_, _| false), None);
    assert!(why.contains("The first state of `wipe` is outside"), "{why}");
}

#[test]
fn bounds_that_change_in_a_built_model_are_refused() {
    let usual = || model(Scenario { crashes: Some(0), ..named("elect") }, Bug::ForgetsVote);

    // The scenario in `cfg` is private, so only the whole `cfg` can change.
    let mut with_crash = usual();
    with_crash.cfg = model(Scenario { crashes: Some(1), ..named("elect") }, Bug::None).cfg;

    let mut smaller = usual();
    smaller.actors.pop();

    for changed in [
        with_crash,
        smaller,
        usual().lossy_network(LossyNetwork::No),
        usual().init_network(Network::new_unordered_duplicating([])),
        usual().max_crashes(1),
    ] {
        let why = refusal(&changed, None);
        assert!(why.contains("Change the scenario, and build a new model"), "{why}");
    }
    assert!(search(&usual()).is_complete());
}

#[test]
fn one_name_for_two_conditions_is_refused() {
    for name in ["RivalInLeadersTerm", "ElectionSafety"] {
        for expectation in [Sometimes, Always] {
            let mut model = model(named("wipe"), Bug::None);
            model.properties.push(Property { expectation, name, condition: |_, _| false });

            let why = refusal(&model, None);
            assert!(why.contains(&format!("Two conditions have the name {name}.")), "{why}");
        }
    }
}

#[test]
fn a_model_may_repeat_a_condition_or_lack_the_witnesses() {
    let mut model = model(named("wipe"), Bug::None);
    model.properties.extend_from_within(..);
    assert!(search(&model).says("ElectionSafety", Verdict::Holds));

    model.properties.truncate(1);
    assert!(search(&model).says("ElectionSafety", Verdict::Vacuous));
}

#[test]
fn a_false_property_named_interrupted_is_violated() {
    let mut model = model(named("wipe"), Bug::None);
    model.properties.clear();

    let outcome = search(&model.property(Always, "Interrupted", never_leads::<0>));
    assert!(outcome.says("Interrupted", Verdict::Violated) && outcome.interruption.is_none());
}

#[test]
fn the_first_state_is_judged() {
    // The first step of a walk changes a server, so later states differ.
    let is_later: Condition = |model, state| *state != model.init_states()[0];

    for scenario in [named("wipe"), Scenario { steps: 1, ..named("walk3") }] {
        let outcome = search(&model(scenario, Bug::None).property(Always, OWN, is_later));

        assert!(outcome.says(OWN, Verdict::Violated), "{}", scenario.name);
        assert_eq!(actions(outcome), []);
    }
}

#[test]
fn a_witness_that_no_state_shows_fails_only_a_scenario_that_lists_it() {
    let text = report(search(&with_own("wipe", Sometimes, |_, _| false)), Bug::None);
    assert!(text.contains(&format!("{OWN} is not seen")) && text.contains("Passed: "), "{text}");

    let listing = model(Scenario { witnesses: &[OWN], ..named("wipe") }, Bug::None);
    let text = report(search(&listing.property(Sometimes, OWN, |_, _| false)), Bug::None);
    assert!(text.ends_with(&format!("never reaches its witness {OWN}.")), "{text}");
}

#[test]
fn a_wanted_witness_must_be_seen_even_if_only_some_models_have_it() {
    let conditions: [(Condition, bool); 2] = [(|_, _| false, false), (|_, _| true, true)];

    for (condition, passes) in conditions {
        let models = [with_own("wipe", Sometimes, condition), model(named("wipe"), Bug::None)];
        let outcomes = models.each_ref().map(search);

        let wanted = Some(OWN);
        let report = Report { outcomes: &outcomes, bug: Bug::None, wanted, seed: DEFAULT_SEED };
        assert_eq!(report.has_passed(), passes, "{report}");
    }
}

// ---- Quorums that are no majorities ----

/// Any one voter commits. An election needs the votes of all voters but `absent`.
#[derive(Clone)]
struct OneCommits {
    absent: usize,
}

impl Rules for OneCommits {
    fn is_election_quorum(&self, members: &Configuration, has: &dyn Fn(NodeId) -> bool) -> bool {
        members.voters.iter().filter(|id| !has(**id)).count() <= self.absent
    }

    fn is_commit_quorum(&self, members: &Configuration, has: &dyn Fn(NodeId) -> bool) -> bool {
        members.voters.iter().any(|id| has(*id))
    }
}

fn with_quorums(scenario: Scenario, rules: OneCommits) -> RaftModel {
    let scenario = Scenario { crashes: Some(0), is_monitored: false, witnesses: &[], ..scenario };
    model_of(scenario, Protocol { rules, params: scenario.params })
}

#[test]
fn a_commit_on_one_disk_survives_if_an_election_needs_every_voter() {
    // The fourth server knows no voters, so these rules take any group for its quorum.
    let with_newcomer = Scenario { servers: named("swap").servers, ..named("wipe") };

    for scenario in [named("wipe"), with_newcomer] {
        let model = with_quorums(scenario, OneCommits { absent: 0 });
        let outcome = search(&model.property(Sometimes, OWN, |_, state| {
            state.actor_states.iter().any(|server| server.view.commit_index.0 > 0)
        }));

        let is_safe = outcome.is_complete() && outcome.says(OWN, Verdict::Seen);
        assert!(is_safe, "{}", report(outcome, Bug::None));
    }
}

#[test]
fn a_commit_that_could_be_lost_names_an_election_quorum_of_the_rules() {
    for (absent, electors) in [(1, 2), (2, 1)] {
        let model = with_quorums(named("wipe"), OneCommits { absent });
        let outcome = Search { wanted: Some("CommitSurvives"), ..Search::default() }.run(&model);
        let story = outcome.run.expect("the commit could be lost").story;

        let (_, rest) = story.split_once("If all crashed now, {").expect(&story);
        let (named, _) = rest.split_once("} could elect").expect(&story);
        assert_eq!(named.split(", ").count(), electors, "{story}");
    }
}

#[test]
fn after_a_crash_the_voters_on_the_disk_count_and_not_those_in_memory() {
    // n0 makes itself the only voter. The others know of that, but their slow disks do not yet.
    let is_losable: Condition = |model, state| {
        let mut in_memory = state.actor_states.iter().map(|s| s.node.log().configuration());
        let survives = Model::property(model, "CommitSurvives").condition;
        in_memory.all(|members| members.voters.len() == 1) && !survives(model, state)
    };

    let model = model(named("change-stall-012-to-0-demote"), Bug::NoJointConsensus);
    let search = Search { wanted: Some(OWN), ..Search::default() };
    assert!(search.run(&model.property(Sometimes, OWN, is_losable)).says(OWN, Verdict::Seen));
}

// ---- Walks ----

fn short_walk() -> Scenario {
    Scenario { steps: 20_000, witnesses: &[], ..named("walk3") }
}

#[test]
fn a_walk_takes_snapshots_and_hands_over_only_if_its_model_does() {
    let compacts: Condition =
        |_, state| state.actor_states.iter().any(|s| s.node.log().base().index.0 > 0);
    let hands_over: Condition = |_, state| {
        let mut leaders = state.actor_states.iter().filter_map(|s| s.node.leadership());
        leaders.any(|it| it.transfer.is_some())
    };

    for (without, event) in [
        (Scenario { has_snapshots: false, ..short_walk() }, compacts),
        (Scenario { has_transfers: false, ..short_walk() }, hands_over),
    ] {
        for (scenario, verdict) in [(short_walk(), Verdict::Seen), (without, Verdict::NotSeen)] {
            let outcome = search(&model(scenario, Bug::None).property(Sometimes, OWN, event));
            assert!(outcome.says(OWN, verdict), "{verdict:?}");
        }
    }
}

#[test]
fn each_state_of_a_walk_follows_from_an_earlier_one_by_an_action_of_its_model() {
    thread_local!(static REACHABLE: RefCell<HashSet<State>> = RefCell::default());

    let is_reachable: Condition = |model, state| {
        REACHABLE.with_borrow_mut(|reachable| {
            assert!(reachable.contains(state), "the walk has left its model");
            reachable.extend(model.next_states(state));
        });
        true
    };

    let walk = Scenario { steps: 1_000, ..short_walk() };
    for scenario in [
        Scenario { is_lossy: false, ..walk },
        Scenario { may_campaign: named("late").may_campaign, ..walk },
        Scenario { loses_disks: true, ..walk },
    ] {
        let mut model = model(scenario, Bug::None);
        model.properties = vec![Property::always(OWN, is_reachable)];
        REACHABLE.set(model.init_states().into_iter().collect());

        assert!(search(&model).is_complete());
    }
}

#[test]
fn a_walk_ends_if_its_model_has_no_step() {
    let stuck =
        Scenario { steps: 100, max_candidates: Some(0), crashes: Some(0), ..named("elect") };
    let text = report(search(&model(stuck, Bug::None)), Bug::None);

    assert!(
        text.contains("sample 0 steps") && text.contains("never reaches its witness"),
        "{text}"
    );
}

#[test]
fn a_check_without_a_step_is_no_evidence_for_refines() {
    let stuck =
        Scenario { max_candidates: Some(0), crashes: Some(0), witnesses: &[], ..named("elect") };

    for steps in [0, 100] {
        let mut model = model(Scenario { steps, ..stuck }, Bug::None);
        model.properties.retain(|it| Invariant::named(it.name).is_none_or(Invariant::is_claimed));
        let outcome = search(&model);
        assert!(outcome.says(REFINES, Verdict::Unwitnessed));

        let text = report(outcome, Bug::None);
        assert!(
            text.ends_with("Failed: No property was ever at stake, so nothing was tested."),
            "{text}"
        );
        assert!(!text.contains(" 1 states"), "{text}");
    }
}

#[test]
fn a_lost_disk_loses_no_commit_unless_its_server_votes_again() {
    let scenario = Scenario { loses_disks: true, crashes: Some(1), ..short_walk() };

    let sound = search(&model(scenario, Bug::None));
    assert!(sound.says("CommitSurvives", Verdict::Sampled), "{}", report(sound, Bug::None));

    let text = report(sound, Bug::None);
    assert!(text.contains("crashes that destroy the disk"), "{text}");
    assert!(scenario.to_string().contains("destroys"), "{scenario}");

    let broken = search(&model(scenario, Bug::AnswersForTheLost));
    assert!(broken.run.is_some_and(|run| run.is_counterexample()));
}

#[test]
fn a_server_that_answers_for_its_former_id_counts_as_a_voter() {
    const PROPERTY: &str = "CommitSurvives";

    // `gap` has no election, so only the votes that a server could get show the harm.
    let scenario = Scenario { loses_disks: true, crashes: Some(1), ..named("gap") };
    let search = Search { wanted: Some(PROPERTY), ..Search::default() };

    assert!(search.run(&model(scenario, Bug::AnswersForTheLost)).says(PROPERTY, Verdict::Violated));
}

#[test]
fn a_walk_can_sample_each_scenario() {
    let without_clocks = Scenario { tick: Duration(0), ..named("elect") };
    let one = named("change-plain-0-to-1").voters;
    let without_peers = Scenario { servers: one, voters: one, ..named("elect") };

    for usual in Scenario::all().chain([without_peers, without_clocks]) {
        let scenario = Scenario { steps: 200, witnesses: &[], ..usual };
        let outcome = search(&model(scenario, Bug::None));

        assert!(outcome.states >= scenario.steps, "{scenario}");
        assert!(outcome.is_complete(), "{}", report(outcome, Bug::None));
    }
}

#[test]
fn the_report_of_a_walk_names_only_what_that_walk_has() {
    for (has_snapshots, has_slow_disks) in [(true, false), (false, true)] {
        let scenario = Scenario { steps: 10, has_snapshots, has_slow_disks, ..short_walk() };
        let text = report(search(&model(scenario, Bug::None)), Bug::None);

        assert_eq!(text.contains("snapshots"), has_snapshots, "{text}");
        assert_eq!(text.contains("slow disks"), has_slow_disks, "{text}");
        assert!(!text.contains("destroy"), "{text}");
    }
}

// ---- The report ----

#[test]
fn only_the_program_says_that_it_has_checked_the_production_code() {
    let text = report(search(&favouring(7)), Bug::None);
    assert!(text.contains("Passed: ") && !text.contains("production"), "{text}");

    let output = Command::new(actors_path()).arg("wipe").output();
    let heading = "Model check of Raft's safety properties, on Quorate's production protocol code:";
    assert!(output.expect("the program starts").stdout.starts_with(heading.as_bytes()));

    let mut program = Command::new(actors_path());
    let output = program.args(["wipe", "LongLease"]).output().expect("the program starts");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("Passed: ") && !text.contains("production"), "{text}");
}

#[test]
fn a_pass_names_the_property_and_has_all_bounds() {
    let text = report(search(&with_own("wipe", Always, |_, _| true)), Bug::None);

    assert!(text.contains(&format!("{OWN} is true in every state")), "{text}");
    assert!(text.contains("No leader sends entries.") && !text.contains(" -v "), "{text}");
}

#[test]
fn a_failure_has_its_run_but_no_command_that_cannot_find_it() {
    let bug = Bug::VotesTwice;
    let harmless = Scenario { name: "mine", crashes: Some(0), ..named("wipe") };

    for (model, bug, broken) in [
        (with_own("wipe", Always, never_leads::<0>), Bug::None, OWN),
        (favouring(0), Bug::None, "ElectionSafety"),
        (model(named("wipe"), bug).within_boundary(n0_stays_a_follower), bug, "ElectionSafety"),
        (model(Scenario { has_slow_disks: true, ..named("elect") }, bug), bug, "ElectionSafety"),
        (model_for(harmless, Bug::ForgetsVote, Some(REFINES)), Bug::ForgetsVote, REFINES),
    ] {
        let text = report(search(&model), bug);

        assert!(text.contains(&format!("which violates {broken}:")), "{text}");
        assert!(text.contains(" 1. n") && !text.contains("cargo run"), "{text}");
    }
}
