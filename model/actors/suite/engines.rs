//! The symbolic search has exactly the states and witnesses of Stateright's plain search.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Mutex;

use quorate_actors::search::{Search, Verdict};
use quorate_actors::{Bug, Invariant, RaftModel, Scenario, State, model};
use quorate_spec::Term;
use quorate_symbolic::Plain;
use stateright::Expectation::{Always, Sometimes};
use stateright::{Checker, Model};

/// What the searches have shown their conditions, by the name of the scenario.
static NOTES: Mutex<BTreeMap<&str, Notes>> = Mutex::new(BTreeMap::new());

#[derive(Default)]
struct Notes {
    states: usize,
    /// The sum of the states' hashes, which does not depend on their order.
    checksum: u64,
    witnesses: BTreeSet<&'static str>,
    /// Whether some link has held more than the bound, because one step sent it all.
    has_burst: bool,
}

fn note(model: &RaftModel, state: &State, witnesses: Vec<&'static str>) -> bool {
    let hasher = BuildHasherDefault::<DefaultHasher>::new();
    let hash = hasher.hash_one((&state.actor_states, &state.network));

    let links = BTreeSet::from_iter(state.network.iter_deliverable().map(|it| (it.src, it.dst)));

    let mut all = NOTES.lock().expect("no thread panics with this lock");
    let notes = all.entry(model.cfg.name).or_default();
    notes.states += 1;
    notes.checksum = notes.checksum.wrapping_add(hash);
    notes.has_burst |= state.network.len() > links.len() * model.cfg.in_flight;
    notes.witnesses.extend(witnesses);
    true
}

fn take_notes(scenario: &Scenario) -> Notes {
    let notes = NOTES.lock().expect("no thread panics with this lock").remove(scenario.name);
    notes.expect("the search has judged a state")
}

/// The model without a user's properties, which may be false in these scenarios.
fn claimed(scenario: Scenario) -> RaftModel {
    let mut model = model(scenario, Bug::None);
    model.properties.retain(|it| Invariant::named(it.name).is_none_or(Invariant::is_claimed));
    model
}

/// Stateright calls the real actors for each step, and all conditions for each state.
fn plain_search(scenario: Scenario) -> Notes {
    let model = claimed(scenario).property(Always, "Notes", |model, state| {
        let witnesses = model.properties.iter().filter(|it| it.expectation == Sometimes);
        let shown = witnesses.filter(|it| (it.condition)(model, state));
        note(model, state, shown.map(|it| it.name).collect())
    });

    let checker = Plain { model, room: scenario.in_flight }.checker().spawn_bfs().join();
    checker.assert_properties();
    take_notes(&scenario)
}

/// Searches these bounds with messages on each link. No two calls may have the same name.
fn compare(name: &'static str, bounds: Scenario) -> Notes {
    let all = model(bounds, Bug::None).properties.into_iter();
    let witnesses = Vec::from_iter(all.filter(|it| it.expectation == Sometimes).map(|it| it.name));
    let scenario = Scenario { name, witnesses: witnesses.leak(), is_per_link: true, ..bounds };

    let noting =
        claimed(scenario).property(Always, "Notes", |model, state| note(model, state, Vec::new()));
    let outcome = Search::default().run(&noting);
    let symbolic = take_notes(&scenario);
    let plain = plain_search(scenario);

    assert!(outcome.is_complete(), "{name}");
    assert_eq!(outcome.states, plain.states, "{name}");
    assert_eq!((symbolic.states, symbolic.checksum), (plain.states, plain.checksum), "{name}");
    for witness in scenario.witnesses {
        let is_seen = plain.witnesses.contains(witness);
        let verdict = if is_seen { Verdict::Seen } else { Verdict::NotSeen };
        assert!(outcome.says(witness, verdict), "{witness} must be {verdict:?} in {name}");
    }

    println!("{name}: {} states", plain.states);
    plain
}

fn named(name: &str) -> Scenario {
    Scenario::named(name).expect(name)
}

#[test]
fn both_agree_on_changes_of_voters() {
    assert_eq!(compare("remove one", named("change-plain-012-to-01")).states, 1_113);

    compare("remove two", named("change-plain-012-to-0"));
    compare("two requests", named("change-twice-01-of-01"));
    compare("handover", named("change-handover-01-to-0"));
}

#[test]
fn both_agree_on_the_bounds_across_servers() {
    compare("campaigns", named("change-rivals-0-to-01"));
    compare("three terms", Scenario { max_term: Term(3), ..named("change-rivals-01-to-0") });
    compare("one crash", named("change-crash-01-to-1"));
    compare("one command", named("change-command-01-to-0"));
    compare("one read", named("change-read-01-to-0"));
    compare("clocks", named("change-lease-01-to-0"));
}

#[test]
fn both_agree_on_disks_and_snapshots() {
    let pair = named("alone").servers;
    let gap = compare("gap", Scenario { servers: pair, voters: pair, ..named("gap") });
    assert!(gap.witnesses.contains("RefusalAheadOfDisk"), "no witness has read a message");

    compare("slow disks", named("change-stall-01-to-0"));
    compare("stores", named("change-store-01-to-0"));
    compare("snapshots", named("change-snapshot-0-to-01"));
}

#[test]
fn both_agree_with_two_messages_on_each_link() {
    compare("two messages", Scenario { in_flight: 2, ..named("change-plain-0-to-01") });
}

#[test]
fn both_agree_on_everything_among_two_servers() {
    assert!(compare("everything", named("everything-01-to-1")).has_burst);
}

#[test]
fn both_agree_on_everything_with_a_lease_among_two_servers() {
    compare("lease", named("everything-lease-01-to-0"));
}

#[test]
#[ignore = "slow: .ci/long actor-symbolic"]
fn both_agree_on_a_million_states_with_lost_disks() {
    assert!(compare("lost disks", named("wipe")).states > 1_000_000);
}

#[test]
#[ignore = "slow: .ci/long actor-symbolic"]
fn both_agree_on_a_million_states_with_snapshots_and_handovers() {
    let bounds =
        Scenario { has_snapshots: true, has_transfers: true, ..named("everything-0-to-01") };
    assert!(compare("snapshots and handovers", bounds).states > 1_000_000);
}

#[test]
#[ignore = "slow: .ci/long actor-symbolic"]
fn both_agree_on_a_million_states_with_a_lease_and_a_command() {
    let bounds = Scenario { commands: Some(1), ..named("everything-lease-0-to-01") };
    assert!(compare("lease and command", bounds).states > 1_000_000);
}
