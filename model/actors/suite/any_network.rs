//! The search on any network: its combinations of servers, its bugs, its limits and its reports.

use std::cell::RefCell;
use std::collections::{BinaryHeap, HashMap};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::iter::empty;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;

use quorate_actors::results::{Report, grouped};
use quorate_actors::search::{
    DEFAULT_SEED, Interruption, Outcome, Search, Verdict, slow_conditions,
};
use quorate_actors::{
    AboutServers, Bug, Group, Invariant, PROPERTIES, REFINES, RaftActor, RaftModel, Scenario,
    Server, model, model_for, model_of, property_names, symbolic_families,
};
use quorate_spec::{NodeId, Protocol, Term};
use quorate_symbolic::Table;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use stateright::Expectation::{Always, Sometimes};
use stateright::Model;

use crate::actors_path;
use crate::symbolic::assert_short_run_breaks;

const SMALL: &str = "any-network-01-to-0";

fn named(name: &str) -> Scenario {
    Scenario::named(name).expect(name)
}

/// A user's records could read messages.
fn without_own_records(mut model: RaftModel) -> RaftModel {
    let own = slow_conditions(&model);
    model.properties.retain(|it| !own.contains(&it.name));
    model
}

fn claimed(scenario: Scenario) -> RaftModel {
    let model = without_own_records(model(scenario, Bug::None));

    let has = |name| model.properties.iter().any(|it| it.name == name);
    assert!(property_names().all(has), "the conditions were edited, and `vetted.rs` was not");
    model
}

fn assert_passes(scenario: Scenario) -> Outcome {
    let search = Search { memory: Some(4 << 30), ..Search::default() };
    let outcomes = [search.run(&claimed(scenario))];
    let report = Report { outcomes: &outcomes, bug: Bug::None, wanted: None, seed: DEFAULT_SEED };
    assert!(report.has_passed(), "\n{report}\n");

    // A lost disk undoes its server's term, which the search notices in its first steps.
    let [outcome] = outcomes;
    assert_eq!(outcome.repeats, usize::from(scenario.loses_disks), "{}", scenario.name);
    outcome
}

// ---- The comparison with a plain search ----

/// The number of combinations of servers, and the sum of their hashes.
type Combinations = (usize, u64);

fn add(all: &mut Combinations, servers: &[&Server]) {
    let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(servers);
    *all = (all.0 + 1, all.1.wrapping_add(hash));
}

/// A bit for each message in the network.
type Sent = [u128; 4];

fn is_within(few: &Sent, many: &Sent) -> bool {
    few.iter().zip(many).all(|(a, b)| a & !b == 0)
}

/// The servers and the network after each step within the bounds.
fn successors(
    table: &Table<RaftActor>,
    scenario: &Scenario,
    locals: &[u32],
    sent: Sent,
) -> Vec<(Vec<u32>, Sent)> {
    let mut steps = Vec::new();
    for &local in locals {
        steps.extend_from_slice(table.timeouts(local).expect("the actors are plain"));
    }
    for message in (0..512).filter(|it| sent[*it as usize / 128] >> (it % 128) & 1 == 1) {
        let receiver = locals[usize::from(table.message(message).dst)];
        steps.extend(table.delivery(receiver, message).expect("the actors are plain"));
    }

    let mut all = Vec::new();
    for step in steps.into_iter().map(|it| table.step(it)) {
        let mut more = sent;
        step.sent.iter().for_each(|it| more[*it as usize / 128] |= 1 << (it % 128));
        if step.after == step.before && more == sent {
            continue;
        }

        let mut next = locals.to_vec();
        next[step.server] = step.after;
        if scenario.contains(next.iter().map(|it| &**table.state(*it)), empty(), 0) {
            all.push((next, more));
        }
    }
    all
}

/// Takes one state at a time, keeps each message, and merges none. Its only shortcut: it skips a state
/// whose servers also occur with more messages.
fn plain_search(scenario: Scenario) -> Combinations {
    let model = claimed(scenario);
    let table = Table::new(model.actors.clone());
    let first = table.start(&model.init_states()[0]).locals;

    let mut networks = HashMap::from([(first.clone(), vec![Sent::default()])]);
    let mut waiting = BinaryHeap::from([(0, first, Sent::default())]);
    while let Some((_, locals, sent)) = waiting.pop() {
        if !networks[&locals].contains(&sent) {
            continue;
        }

        for (locals, sent) in successors(&table, &scenario, &locals, sent) {
            let known = networks.entry(locals.clone()).or_default();
            if !known.iter().any(|it| is_within(&sent, it)) {
                known.retain(|it| !is_within(it, &sent));
                known.push(sent);
                waiting.push((sent.iter().map(|it| it.count_ones()).sum::<u32>(), locals, sent));
            }
        }
    }

    let mut all = (0, 0);
    for locals in networks.keys() {
        add(&mut all, &Vec::from_iter(locals.iter().map(|it| &**table.state(*it))));
    }
    all
}

/// Both searches must have the same servers. Returns how many combinations these are.
fn compare(scenario: Scenario) -> usize {
    thread_local! {
        static JUDGED: RefCell<Combinations> = const { RefCell::new((0, 0)) };
    }

    let scenario = Scenario { witnesses: &[], ..scenario };
    let noting = claimed(scenario).property_of_servers(Always, "Notes", |servers| {
        JUDGED.with_borrow_mut(|it| add(it, servers));
        true
    });
    let outcome = Search::default().run(&noting);

    let plain = plain_search(scenario);
    assert!(outcome.is_complete(), "{scenario}");
    assert_eq!((outcome.combinations, JUDGED.take()), (Some(plain.0), plain), "{scenario}");
    plain.0
}

/// Only the first leader sends entries.
fn quiet(scenario: Scenario) -> Scenario {
    Scenario { last_sending_term: Some(Term(1)), ..scenario }
}

/// The same bounds with the voters n0 and n1.
fn pair(name: &str) -> Scenario {
    let both = Group::of([NodeId(0), NodeId(1)]);
    Scenario { servers: both, voters: both, new_voters: None, other_params: None, ..named(name) }
}

#[test]
fn a_plain_search_has_the_same_servers_in_changes_of_voters() {
    assert_eq!(compare(named("any-network-01-to-0")), 2_183);
    assert_eq!(compare(named("any-network-01-to-1")), 2_965);
    assert_eq!(compare(named("any-network-0-to-01")), 6_848);
}

#[test]
fn a_plain_search_has_the_same_servers_with_three_voters_or_three_terms() {
    let unchanged = Scenario { new_voters: None, ..named("any-network-012-to-0") };
    assert_eq!(compare(quiet(unchanged)), 8_186);
    compare(quiet(pair("any-network-third")));
}

#[test]
fn a_plain_search_has_the_same_servers_with_clocks() {
    let new_voters = named(SMALL).new_voters;
    assert_eq!(compare(quiet(Scenario { new_voters, ..pair("any-network-lease") })), 2_630);
    compare(pair("any-network-lease"));
    compare(quiet(pair("any-network-failover")));
}

#[test]
fn a_plain_search_has_the_same_servers_with_further_features() {
    for name in ["command", "handover", "snapshot", "stall"] {
        compare(pair(&format!("any-network-{name}")));
    }
    compare(Scenario { crashes: Some(1), max_candidates: Some(1), ..named(SMALL) });
}

#[test]
#[ignore = "slow: .ci/long actor-any-network"]
fn a_plain_search_has_the_same_servers_when_three_voters_become_one() {
    assert_eq!(compare(quiet(named("any-network-012-to-0"))), 47_923);
}

// ---- All scenarios ----

fn some_bug_breaks(property: &Invariant, scenario: Scenario) -> bool {
    // If each commit needs both followers, no election can lose one. But a follower can still mix two logs.
    let mixing = [Mutation::NeverTruncates, Mutation::CommitsBeyondValidated].map(|mutant| {
        let raft = Protocol { rules: Guards::broken(mutant).silent(), params: scenario.params };
        model_of(Scenario { is_monitored: false, ..scenario }, raft)
    });

    let usual = property.bugs.iter().map(|bug| model_for(scenario, *bug, Some(property.name)));
    let further = mixing.into_iter().filter(|_| property.name != REFINES).map(without_own_records);
    usual.chain(further).any(|model| search_for(property.name, &model).run.is_some())
}

#[test]
#[ignore = "slow: .ci/long actor-any-network"]
fn each_scenario_passes_and_some_bug_breaks_each_property_that_holds_there() {
    let mut complaints = Vec::new();

    for (family, scenarios) in symbolic_families().filter(|(_, all)| all[0].is_any_network) {
        let mut combinations = 0;
        for &scenario in scenarios {
            let outcome = assert_passes(scenario);
            println!("{}: {} combinations", scenario.name, grouped(outcome.states));
            combinations += outcome.states;

            for property in PROPERTIES.iter().filter(|it| outcome.says(it.name, Verdict::Holds)) {
                if !some_bug_breaks(property, scenario) {
                    complaints
                        .push(format!("no bug breaks {} in {}", property.name, scenario.name));
                }
            }
        }

        let mut lines = include_str!("../README.md").lines();
        let row = lines.find(|line| line.starts_with(&format!("| `{family}` |")));
        if !row.is_some_and(|it| it.ends_with(&format!(" {} |", grouped(combinations)))) {
            complaints.push(format!("write {} in the row of `{family}`", grouped(combinations)));
        }
    }
    assert!(complaints.is_empty(), "{complaints:#?}");
}

// ---- Bugs ----

fn look_for(property: &'static str, scenario: Scenario, bug: Bug) -> Outcome {
    search_for(property, &model_for(scenario, bug, Some(property)))
}

fn search_for(property: &'static str, model: &RaftModel) -> Outcome {
    // A bug may make the search endless.
    let progress = |_, states| match states {
        ..20_000_000 => ControlFlow::Continue(()),
        _ => ControlFlow::Break(Interruption::TimeLimit),
    };
    Search { wanted: Some(property), progress: &progress, ..Search::default() }.run(model)
}

/// Each property, a bug that breaks it, and a default scenario.
const BROKEN: [(&str, Bug, &str); 9] = [
    ("ElectionSafety", Bug::VotesTwice, "any-network-third"),
    ("QuorumIntersection", Bug::NoJointConsensus, "any-network-012-to-0"),
    ("LeaseExclusive", Bug::LongLease, "any-network-lease"),
    ("NonDisruption", Bug::NoPreVote, "any-network-lease"),
    ("NoStaleRead", Bug::LeaseBeforeOwnCommit, "any-network-lease"),
    ("CommitSurvives", Bug::IgnoresLogs, "any-network-012-to-0"),
    ("StateMachineSafety", Bug::IgnoresLogs, "any-network-012-to-0"),
    ("NoFatalError", Bug::IgnoresLogs, "any-network-012-to-0"),
    (REFINES, Bug::IgnoresLogs, "any-network-third"),
];

#[test]
fn each_property_fails_under_a_bug_with_a_short_run_that_replays() {
    assert!(BROKEN.iter().map(|(property, ..)| *property).eq(property_names()));

    for (property, bug, scenario) in BROKEN {
        let model = model_for(named(scenario), bug, Some(property));
        assert_short_run_breaks(property, &model, search_for(property, &model));
    }
}

#[test]
fn a_near_violation_gets_its_shortest_run_in_both_symbolic_searches() {
    for name in ["any-network-012-to-0", "everything-012-to-0"] {
        let outcome = look_for("QuorumIntersection", named(name), Bug::NoJointConsensus);
        assert_eq!(outcome.run.map(|it| it.path.into_actions().len()), Some(1), "{name}");
    }
}

#[test]
fn a_merge_that_hides_a_bug_is_taken_back() {
    // The merged search drops each vote of a past term, and so finds no violation at first.
    let scenario = quiet(named("any-network-third"));
    let outcome = look_for("ElectionSafety", scenario, Bug::CountsOldVotes);
    assert!(outcome.repeats > 0 && outcome.says("ElectionSafety", Verdict::Violated));
}

#[test]
fn a_rejected_step_ends_the_search_although_a_server_can_repeat_it_for_ever() {
    let model = model_for(named("any-network-lease"), Bug::VotesTwice, Some(REFINES));
    let outcome = Search { most_states: 10, ..Search::default() }.run(&model);
    assert!(outcome.says(REFINES, Verdict::Violated));
}

#[test]
fn a_double_vote_is_found_although_a_slow_disk_could_queue_votes_for_ever() {
    let outcome = look_for("ElectionSafety", named("any-network-stall"), Bug::VotesTwice);
    assert!(outcome.says("ElectionSafety", Verdict::Violated));
}

#[test]
fn a_witness_about_a_stale_message_is_found_although_that_message_is_merged() {
    let scenario = Scenario { witnesses: &["LateVote"], ..quiet(pair("any-network-third")) };
    assert!(Search::default().run(&claimed(scenario)).says("LateVote", Verdict::Seen));
}

#[test]
fn election_safety_is_not_tested_where_no_rival_could_win() {
    for name in ["any-network-01-to-0", "everything-01-to-0"] {
        let outcome = look_for("ElectionSafety", named(name), Bug::AnswersForTheLost);
        assert!(outcome.says("ElectionSafety", Verdict::Vacuous), "{name}");
    }
}

// ---- Users ----

#[test]
fn your_own_condition_on_servers_gets_a_verdict_and_a_run_in_each_kind_of_search() {
    for name in ["any-network-012-to-0", "everything-012-to-0", "remove"] {
        let model = claimed(named(name))
            .property_of_servers(Sometimes, "N1Leads", |servers| servers[1].node.is_leader())
            .property_of_servers(Always, "N2Follows", |servers| !servers[2].node.is_leader());
        assert_eq!(slow_conditions(&model), [""; 0]);

        let run = Search::default().run(&model).run.expect(name);
        assert_eq!(run.property, "N2Follows");
        assert!(run.path.last_state().actor_states[2].node.is_leader());

        let run = Search { wanted: Some("N1Leads"), ..Search::default() }.run(&model).run;
        assert!(run.is_some_and(|it| it.path.last_state().actor_states[1].node.is_leader()));
    }
}

#[test]
fn a_condition_that_could_read_messages_is_refused_with_the_remedy() {
    let model = claimed(named(SMALL)).property(Always, "Few", |_, state| state.network.len() < 2);

    let panic = catch_unwind(AssertUnwindSafe(|| Search::default().run(&model))).err();
    let refusal = panic.and_then(|it| it.downcast::<String>().ok()).expect("a refusal");
    assert!(refusal.contains("Few could read") && refusal.contains("property_of_servers"));
}

#[test]
fn an_interrupted_search_has_no_verdict() {
    let progress = |_, states| match states {
        ..1_000 => ControlFlow::Continue(()),
        _ => ControlFlow::Break(Interruption::CtrlC),
    };
    let search = Search { progress: &progress, ..Search::default() };
    let outcome = search.run(&claimed(named("any-network-third")));

    assert!(outcome.says("ElectionSafety", Verdict::Unknown) && outcome.states >= 1_000);
    assert_eq!((outcome.interruption, outcome.combinations), (Some(Interruption::CtrlC), None));
}

/// The exit code, and all output in one line. The bug needs a lost disk, and only keeps a user's
/// properties out of the search.
fn run(arguments: &str) -> (Option<i32>, String) {
    let mut program = Command::new(actors_path());
    let output = program.args(arguments.split(' ')).args(["AnswersForTheLost", REFINES]).output();
    let output = output.expect("the program starts");

    let text = if output.stdout.is_empty() { output.stderr } else { output.stdout };
    let text = String::from_utf8_lossy(&text);
    (output.status.code(), Vec::from_iter(text.split_whitespace()).join(" "))
}

#[test]
fn the_program_gives_the_combinations_of_servers_beside_each_symbolic_count() {
    for (arguments, parts) in [
        (format!("{SMALL} -v"), ["any number of messages", "combinations 2,183"]),
        (format!("{SMALL} --json"), ["\"combinations\": 2183", "\"exhausted\": true"]),
        ("everything-01-to-1".to_owned(), ["have 2,299 combinations of servers", "Passed"]),
    ] {
        let (code, text) = run(&arguments);
        assert!(code == Some(0) && parts.iter().all(|it| text.contains(it)), "{text}");
    }
}

#[test]
fn the_program_obeys_its_limits_and_refuses_a_bound_on_messages() {
    let (code, text) = run("any-network-third --terms 9 --time-limit 0.3");
    assert!(code == Some(3) && text.contains("Incomplete: no violation so far"), "{text}");

    if cfg!(target_os = "linux") {
        let (code, text) = run("any-network-third --terms 9 --memory 64MiB");
        assert!(code == Some(3) && text.contains("The memory limit of 64 MiB ended"), "{text}");
    }

    let (code, text) = run(&format!("{SMALL} --in-flight 3"));
    assert!(code == Some(2) && text.contains("has no bound on messages"), "{text}");

    let (code, text) = run("any-network-alone --in-flight 1");
    assert!(
        code == Some(0) && text.contains("at most 1 message may wait for a slow disk"),
        "{text}"
    );
}
