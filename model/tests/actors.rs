//! The Stateright actor model: pre-vote, the promise not to vote, joint consensus, leases on clocks that
//! drift, and reads, all at once. It is exhausted, it refutes broken rules, and it reaches the states of
//! the direct model.
//!
//! The numbers of states are pinned in `checker/counts.txt`.

#![allow(missing_docs)]

#[path = "common/reachable.rs"]
mod reachable;

use std::collections::{BTreeSet, HashSet};
use std::time::Duration;

use quorate_checker::actors::{ActorState, Actors};
use quorate_checker::search::actors::{shortest, shortest_to};
use quorate_checker::search::check::{CheckOptions, Verdict, check, check_under};
use quorate_checker::search::narrate;
use quorate_checker::search::parallel::in_parallel;
use quorate_checker::server::members::TargetMembers;
use quorate_checker::slices;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::{NetworkModel, Protections, Slice};
use quorate_checker::state_space::state::{Servers, State};
use quorate_model::explorer::{Tour, Walk, follow};
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{EntryId, Index, Node, RoleName, Term};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use stateright::{Checker, Expectation, HasDiscoveries, Model};

use self::reachable::reachable;

fn named(name: &str) -> Slice {
    slices::named(name).expect("the slice exists")
}

/// The safety properties hold in every state, and each expected event happens in some state.
#[test]
fn the_actor_model_keeps_every_property_with_all_features_on() {
    let slices = slices::family("actors");
    let (mut found, mut pinned) = (Vec::new(), Vec::new());
    for slice in slices {
        let checked = check(slice, &WATCH);
        let unique = checked.unique;
        println!("{}: {unique} states; {}", slice.name, slice.bounds());
        assert_eq!(checked.complaint(), None, "slice {}", slice.name);
        found.push((slice.name, Some(unique)));
        pinned.push((slice.name, slice.pinned));
    }
    assert_eq!(found, pinned);
}

/// A double vote, a change in one step and a longer lease, each with the claim that it must break.
const MAIN_CLAIMS: [(Mutation, Claim); 3] = [
    (Mutation::VotesForEveryone, Claim::ElectionSafety),
    (Mutation::ChangesInOneStep, Claim::QuorumIntersection),
    (Mutation::LeaseOneTickLonger, Claim::LeaseExclusive),
];

const WATCH: CheckOptions<'_> =
    CheckOptions { threads: 2, time_limit: None, stateright: true, progress: &|_| {} };

#[test]
fn the_main_claims_are_at_stake_in_the_actor_model() {
    for (mutation, claim) in MAIN_CLAIMS {
        let slice = Slice { claims: ClaimSet::of(&[claim]), ..named("actors") };
        let checked = check_under(slice, Guards::broken(mutation), &WATCH);
        assert_eq!(checked.verdict(), Verdict::Violated(claim), "{}", mutation.name());
        let trace = checked.violations[0].trace.as_ref().expect("the violation has a trace");
        let leaders = trace.end().history.leaders.values().map(|it| it.len()).max();
        assert_eq!(leaders == Some(2), claim == Claim::ElectionSafety, "{}", mutation.name());
    }
}

/// An only voter never steps down, so it needs a restart to win a second term.
#[test]
fn without_joint_consensus_a_lease_is_stale_and_a_term_gets_two_leaders() {
    for (name, claim) in
        [("actors-leader-stays", Claim::LeaseExclusive), ("actors-restart", Claim::ElectionSafety)]
    {
        let stays = named(name);
        assert!(slices::family("actors").contains(&stays) && stays.claims.contains(claim));
        let slice = Slice { claims: ClaimSet::of(&[claim]), ..stays };
        let checked = check_under(slice, Guards::broken(Mutation::ChangesInOneStep), &WATCH);
        assert_eq!(checked.verdict(), Verdict::Violated(claim));
    }
}

/// Under this mutant a vote is not spent when it has been counted.
#[test]
fn a_mutant_that_uses_what_states_forget_has_a_trace() {
    let checked =
        check_under(named("actors"), Guards::broken(Mutation::PreVoteForgetsVote), &WATCH);
    assert!(matches!(checked.verdict(), Verdict::Violated(_)), "{}", checked.verdict());
    assert!(checked.violations.iter().all(|it| it.trace.is_some() && it.route.is_some()));
}

/// A mutant that survives would need the whole search, so each search is cut short.
#[test]
#[ignore = "minutes: .ci/long actors"]
fn every_mutant_has_a_verdict_in_every_actor_slice() {
    const BRIEF: CheckOptions =
        CheckOptions { threads: 1, time_limit: Some(Duration::from_millis(500)), ..WATCH };
    for slice in slices::all().into_iter().filter(|slice| slice.actors && !slice.deep) {
        let check = |mutation: &Mutation| {
            let checked = check_under(slice, Guards::broken(*mutation), &BRIEF);
            println!("{} {}: {}", slice.name, mutation.name(), checked.verdict());
            assert!(checked.violations.iter().all(|it| it.trace.is_some() && it.route.is_some()));
        };
        in_parallel(2, Mutation::ALL, check, |()| {});
    }
}

/// What the tours show: each thing that happens sometimes, and each main claim under its mutant.
fn tours() -> Vec<(Option<Mutation>, &'static str)> {
    let properties = Actors::new(named("actors"), Guards::sound()).properties().into_iter();
    let sometimes = properties.filter(|it| it.expectation == Expectation::Sometimes);
    let broken = MAIN_CLAIMS.map(|(mutation, claim)| (Some(mutation), claim.name()));
    sometimes.map(|it| (None, it.name)).chain(broken).collect()
}

#[test]
fn the_first_page_links_to_every_witness_and_to_the_main_counterexamples() {
    let again = "`just record`";
    let recorded = Tour::recorded();
    let shown: Vec<&str> = recorded.iter().map(|tour| tour.shows.as_str()).collect();
    assert_eq!(shown, tours().iter().map(|(_, shows)| *shows).collect::<Vec<_>>(), "run {again}");
    for (tour, position) in recorded.iter().zip(1..) {
        let walk = tour
            .walk(position)
            .unwrap_or_else(|| panic!("{} is outdated: run {again}", tour.shows));
        let link = walk.header().trace.expect("a tour has a link");
        assert!(
            link.starts_with(&format!("#/steps/{position}/")) && follow(&walk, &link).is_some()
        );
    }
    assert!(Tour { steps: vec![0], ..recorded[0].clone() }.walk(1).is_none());
}

#[test]
#[ignore = "writes model/tours.json: just record"]
fn record_the_tours() {
    let tour = |(mutation, shows): (Option<Mutation>, &str)| {
        let model = Actors::plain(named("actors"), Guards::of(mutation));
        let property = model.properties().into_iter().find(|it| it.name == shows).expect(shows);
        let ends = |it: &Actors, state: &State| {
            (property.condition)(it, &it.state(state)) == mutation.is_none()
        };
        let way = shortest_to(&model, named("actors"), &ends, usize::MAX).expect(shows);
        let steps = way.route(&model.numbered_initials(), |it| model.next_steps(it)).expect(shows);
        let mutant = mutation.map(|it| it.name().to_owned());
        let tour = Tour { slice: "actors".to_owned(), mutant, shows: shows.to_owned(), steps };
        serde_json::to_string(&tour).expect("a tour is JSON")
    };
    let lines: Vec<String> = tours().into_iter().map(tour).collect();
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tours.json");
    let text = format!("[\n{}\n]\n", lines.join(",\n"));
    // Cargo would build the program again.
    if !std::fs::read_to_string(file).is_ok_and(|kept| kept == text) {
        std::fs::write(file, text).expect("the file can be written");
    }
}

#[test]
fn a_mutant_of_each_feature_fails_with_a_trace() {
    for (mutation, claim, led) in [
        // Pre-votes of two terms take elections of both.
        (Mutation::PreVoteRaisesTerm, Claim::PreVoteSilent, false),
        (Mutation::ChangesInOneStep, Claim::QuorumIntersection, true),
        (Mutation::LeaseOneTickLonger, Claim::LeaseExclusive, true),
    ] {
        let slice = Slice { symmetric: false, forgets: false, led, ..named("actors") };
        let model = Actors::new(slice, Guards::broken(mutation));
        let way =
            shortest(&model, Slice { led, ..named("actors") }, ClaimSet::of(&[claim]), 1_000_000)
                .expect("the claim fails");
        println!("{}: {}", mutation.name(), mutation.about());
        println!("{}\n", narrate::trace(&model.raft, &way.trace(&model), claim));
        // Stateright refutes the model at the end of this trace and not before.
        let refuted = |state: &ActorState| {
            let properties = model.properties().into_iter();
            let mut always = properties.filter(|it| it.expectation == Expectation::Always);
            always.any(|property| !(property.condition)(&model, state))
        };
        assert!(refuted(way.end()), "{}", mutation.name());
        // Under the sound rules the same steps are no run, or break nothing.
        let sound = Actors::new(slice, Guards::sound());
        let mut actions = way.actions().into_iter();
        // The mutant's initial state may break a claim already: its leader has a lease.
        let start = model.numbered_initials().iter().position(|state| *state == way.initial);
        let initial =
            sound.numbered_initials().swap_remove(start.expect("the trace is the model's"));
        let end = actions.try_fold(initial, |state, action| sound.next_state(&state, action));
        let false_claims = |end| sound.raft.false_claims(&sound.cluster(&end));
        assert!(end.is_none_or(|end| false_claims(end).is_empty()), "{}", mutation.name());
    }
}

/// A property that cannot fail proves nothing.
#[test]
fn stateright_can_refute_each_safety_property() {
    let actors = named("actors");
    for (property, mutation, slice) in [
        ("ElectionSafety", Mutation::HalfIsAQuorum, Slice { led: false, ..small() }),
        ("QuorumIntersection", Mutation::ChangesInOneStep, actors),
        ("StateMachineSafety", Mutation::IgnoresLogs, actors),
        ("LeaseExclusive", Mutation::LeaseOneTickLonger, actors),
        ("every other claim", Mutation::PreVoteRaisesTerm, Slice { led: false, ..actors }),
    ] {
        let model = Actors::new(slice, Guards::broken(mutation));
        let wanted = HasDiscoveries::AllOf(BTreeSet::from([property]));
        let checker = model.checker().finish_when(wanted).spawn_dfs().join();
        assert!(checker.discovery(property).is_some(), "{property} under {}", mutation.name());
    }
}

/// What a model reaches.
struct Reached {
    states: HashSet<State>,
    /// The servers, without the messages under way and without the record.
    protocol: HashSet<Servers>,
    refuted: ClaimSet,
}

/// Everything that can be reached from these states, compared as whole states and not by fingerprints.
fn reach(model: &SliceModel, initial: Vec<State>, next: impl Fn(&State) -> Vec<State>) -> Reached {
    let states = reachable(initial, &next, usize::MAX);
    let refuted = states.iter().fold(ClaimSet::NONE, |all, it| all.union(model.false_claims(it)));
    let protocol = states.iter().map(|state| state.servers.clone()).collect();
    Reached { states: states.into_iter().collect(), protocol, refuted }
}

fn directly(slice: Slice, guards: Guards) -> Reached {
    let model = SliceModel::new(slice, guards);
    reach(&model, model.init_states(), |state| model.next_states(state))
}

fn by_actors(slice: Slice, guards: Guards) -> Reached {
    let model = Actors::new(slice, guards);
    let initial = model.init_states().iter().map(|state| model.cluster(state)).collect();
    reach(&model.raft, initial, |state| {
        let next = model.next_states(&model.state(state)).into_iter();
        next.map(|state| model.cluster(&state)).collect()
    })
}

/// Two voters become one, with every feature and without any reduction.
fn small() -> Slice {
    const TO: &[TargetMembers] = &[TargetMembers { voters: &[1], learners: &[] }];
    let reductions = Slice { symmetric: false, reduced: false, forgets: false, ..named("actors") };
    Slice { servers: 2, changes: TO, election: Protections::FULL, ..reductions }
}

/// The sound rules, and a mutant of each feature.
const RULES: [Option<Mutation>; 4] = [
    None,
    Some(Mutation::PreVoteRaisesTerm),
    Some(Mutation::ChangesInOneStep),
    Some(Mutation::LeaseOneTickLonger),
];

fn guards(mutation: Option<Mutation>) -> Guards {
    Guards::of(mutation)
}

/// In the actor model Stateright lists the possible steps. The direct model lists them itself.
#[test]
fn the_actor_model_reaches_the_protocol_states_of_the_direct_model() {
    for mutation in RULES {
        let actors = by_actors(small(), guards(mutation));
        let direct = directly(small(), guards(mutation));
        println!("{mutation:?}: {} protocol states", actors.protocol.len());
        let beside = actors.protocol.symmetric_difference(&direct.protocol).count();
        assert_eq!(beside, 0, "of {} and {}", actors.protocol.len(), direct.protocol.len());
        assert_eq!(actors.refuted, direct.refuted, "{mutation:?}");
    }
}

/// With a window, a lost request changes its sender. The direct model needs an action for that.
#[test]
fn with_a_nodes_settings_both_models_reach_the_same_protocol_states() {
    let Slice { node, window, .. } = named("node-pipeline");
    let slice = Slice { node, window, commands: 1, clocks: None, lease: None, ..small() };
    let (actors, direct) = (by_actors(slice, Guards::sound()), directly(slice, Guards::sound()));
    assert!(
        actors.protocol == direct.protocol,
        "{} and {}",
        actors.protocol.len(),
        direct.protocol.len()
    );
    assert_eq!([actors.refuted, direct.refuted], [ClaimSet::NONE; 2]);
}

/// On a network that repeats messages the direct model sends each request in the step in which it
/// is due. It skips the states in between, which the actors reach, and finds no others.
#[test]
fn with_repeated_messages_the_direct_model_visits_no_extra_states() {
    let repeating = Slice { network: NetworkModel::Async, reduced: true, ..small() };
    let actors = by_actors(repeating, Guards::sound());
    let direct = directly(repeating, Guards::sound());
    println!("{} protocol states, {} directly", actors.protocol.len(), direct.protocol.len());
    assert!(direct.protocol.is_subset(&actors.protocol));
    assert_eq!(actors.refuted, direct.refuted);
}

/// A server's role, term, log and commit index.
type Visible = (RoleName, Term, Vec<EntryId>, Index);

fn visible(states: &HashSet<State>) -> HashSet<Vec<Visible>> {
    let node = |node: &Node| -> Visible {
        let log = node.log().ids().collect();
        (node.role().name(), node.current_term(), log, node.commit_index())
    };
    let all = |state: &State| state.servers.iter().map(|server| node(&server.node)).collect();
    states.iter().map(all).collect()
}

/// With and without reductions the claims have the same verdicts, and the servers the same roles, terms,
/// logs and commits. Without dead messages the servers are the same altogether.
#[test]
fn the_reductions_of_the_actor_model_are_exact() {
    for mutation in RULES {
        let whole = by_actors(small(), guards(mutation));
        let living = by_actors(Slice { reduced: true, ..small() }, guards(mutation));
        let all = Slice { reduced: true, forgets: true, ..small() };
        let reduced = by_actors(all, guards(mutation));
        println!(
            "{mutation:?}: {} states, {} without dead messages, {} with all reductions",
            whole.states.len(),
            living.states.len(),
            reduced.states.len()
        );
        assert!(living.protocol == whole.protocol, "{mutation:?}");
        assert!(visible(&reduced.states) == visible(&whole.states), "{mutation:?}");
        assert_eq!([living.refuted, reduced.refuted], [whole.refuted; 2], "{mutation:?}");
    }
}

/// Where two servers are alike, a state stands for the one with their names exchanged.
#[test]
fn canonical_names_are_exact_in_the_actor_model() {
    let plain = Slice { changes: &[], ..small() };
    let symmetric = Slice { symmetric: true, ..plain };
    let (whole, named) = (by_actors(plain, Guards::sound()), by_actors(symmetric, Guards::sound()));
    let model = SliceModel::new(symmetric, Guards::sound());
    let images: HashSet<State> = whole.states.into_iter().map(|it| model.reduced(it)).collect();
    assert!(images == named.states);
}

/// Stateright 0.31.0 hashes a set of timers without its length, and would take for equal two states in
/// which different servers have a timer set. Here the sets of timers never change.
#[test]
fn no_step_changes_which_timers_are_set() {
    let model = Actors::new(small(), Guards::sound());
    let mut states = model.init_states();
    let always = states[0].timers_set.clone();
    for _ in 0..6 {
        states = states.iter().flat_map(|state| model.next_states(state)).collect();
        assert!(!states.is_empty() && states.iter().all(|state| state.timers_set == always));
    }
}
