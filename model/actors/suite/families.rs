//! The families have every change, and their features meet those changes. `family_searches.rs` searches them.

use std::collections::{BTreeSet, VecDeque};

use quorate_actors::results::{Report, describe, grouped};
use quorate_actors::search::{Depth, Interruption, Outcome, Search, Verdict};
use quorate_actors::{
    Action, Bug, Group, Msg, PROPERTIES, RaftModel, Scenario, Server, SmallModel, State, Timer,
    every_change, families, is_within_bounds, model, property_names,
};
use quorate_spec::{Body, Kind, RoleName, Term};
use stateright::Expectation::Always;
use stateright::Model;
use stateright::actor::ActorModelAction::{Deliver, Drop, Timeout};
use stateright::util::HashableHashSet;

fn named(name: &str) -> Scenario {
    Scenario::named(name).expect(name)
}

fn family(name: &str) -> &'static [Scenario] {
    families().find(|(it, _)| *it == name).expect(name).1
}

fn bits(group: Group) -> u32 {
    group.ids().map(|id| 1 << id.0).sum()
}

// ---- No change is missing ----

/// For each server that takes part: whether it leads, and is an old voter, a new voter and a new
/// learner. The list is sorted, so it has no names.
fn shape(sets: [u32; 4]) -> Vec<[bool; 4]> {
    let mut servers = Vec::from_iter((0..5).map(|id| sets.map(|set| set >> id & 1 == 1)));
    servers.retain(|parts| parts.contains(&true));
    servers.sort_unstable();
    servers
}

/// Any two different sets of voters among five servers, under any leader.
fn shapes_by_brute_force() -> BTreeSet<Vec<[bool; 4]>> {
    let mut shapes = BTreeSet::new();
    for old in 1..32 {
        for new in (1..32).filter(|new| *new != old) {
            for leader in [1, 2, 4, 8, 16].into_iter().filter(|leader| old & leader != 0) {
                shapes.insert(shape([leader, old, new, 0]));
                shapes.insert(shape([leader, old, new, old & !new]));
            }
        }
    }
    shapes
}

#[test]
fn a_family_has_each_pair_of_sets_of_voters_once_up_to_names() {
    assert_eq!(shapes_by_brute_force().len(), family("change-plain").len());

    for (name, scenarios) in families().filter(|(name, _)| !name.ends_with("-twice")) {
        let mut generated = Vec::new();
        for it in scenarios {
            let new_voters = bits(it.new_voters.expect("it is a change"));
            assert!(it.led && bits(it.servers) == bits(it.voters) | new_voters, "{it}");
            generated.push(shape([1, bits(it.voters), new_voters, bits(it.new_learners)]));
        }
        assert!(generated.is_sorted_by_key(Vec::len), "small clusters come first in {name}");

        let sizes = generated[0].len()..=generated[generated.len() - 1].len();
        let expected = shapes_by_brute_force().into_iter().filter(|it| sizes.contains(&it.len()));

        generated.sort_unstable();
        assert_eq!(generated, Vec::from_iter(expected), "{name}");
    }
}

#[test]
fn with_two_requests_each_first_cluster_may_ask_for_any_voters() {
    for name in ["change-twice", "change-elect-twice"] {
        let starts = family(name).iter().map(|it| (bits(it.voters), bits(it.servers)));
        assert_eq!(Vec::from_iter(starts), [(1, 3), (3, 3), (1, 7), (3, 7), (7, 7)]);

        for scenario in family(name) {
            let all = bits(scenario.servers);
            let expected = (1..=all).flat_map(|voters| [(voters, 0), (voters, all & !voters)]);

            for timers in &model(*scenario, Bug::None).init_states()[0].timers_set {
                let requests = timers.iter().filter_map(|timer| match *timer {
                    Timer::ChangeMembers(voters, learners) => Some((bits(voters), bits(learners))),
                    _ => None,
                });
                assert_eq!(BTreeSet::from_iter(requests), expected.clone().collect(), "{scenario}");
            }
        }
    }
}

#[test]
fn each_scenario_has_a_plain_name_of_its_own_and_must_complete_its_change() {
    let mut names = BTreeSet::from_iter(Scenario::all().map(|it| it.name));

    for (family, scenarios) in families() {
        assert!(names.insert(family) && family.starts_with("change-"), "{family}");

        for scenario in scenarios {
            let name = scenario.name;
            assert!(names.insert(name) && named(name) == *scenario, "{name}");
            assert!(name.chars().all(|it| it.is_ascii_alphanumeric() || it == '-'), "{name}");
            assert_eq!(scenario.witnesses, ["ChangeCompleted"]);
            assert_eq!(scenario.params.validate(), Ok(()));
        }
    }
}

// ---- No family is empty ----

/// Whether this action, and the state after it, show an event.
type Event = fn(&Action, &State) -> bool;

/// Searches breadth first, and stops at the first example.
fn occurs(scenario: Scenario, event: impl Fn(&Action, &State) -> bool) -> bool {
    let model = model(Scenario { is_monitored: false, ..scenario }, Bug::None);
    let small = SmallModel::new(model).with_symmetry(false);
    let mut open = VecDeque::from(small.init_states());
    let mut seen = HashableHashSet::new();

    while let Some(state) = open.pop_front() {
        for (turn, next) in small.next_steps(&state) {
            if small.read(&next, |_, next| event(&small.action(turn), next)) {
                return true;
            }
            if seen.insert(next.clone()) {
                open.push_back(next);
            }
        }
    }
    false
}

fn servers(state: &State) -> impl Iterator<Item = &Server> {
    state.actor_states.iter().map(|server| &***server)
}

/// Whether the newest log ends in a joint configuration, so that no server has `C_new` yet.
fn is_joint(state: &State) -> bool {
    let newest = servers(state).map(|s| s.node.log()).max_by_key(|log| log.last());
    newest.is_some_and(|log| log.configuration().is_joint())
}

fn arrives(action: &Action, kind: Kind) -> bool {
    matches!(action, Deliver { msg: Msg::Raft { message, .. }, .. } if message.body.kind() == kind)
}

fn second_leader_is_elected(_: &Action, state: &State) -> bool {
    let mut leaders = servers(state).filter(|s| s.node.is_leader());
    leaders.any(|s| s.node.current_term() == Term(2) && s.node.log().configuration().is_joint())
}

fn second_leader_sends_entries(action: &Action, _: &State) -> bool {
    let Deliver { msg: Msg::Raft { message, .. }, .. } = action else { return false };
    let Body::AppendEntries { entries, .. } = &message.body else { return false };
    message.term == Term(2) && !entries.is_empty()
}

fn two_servers_campaign(_: &Action, state: &State) -> bool {
    servers(state).filter(|s| s.node.role().name() == RoleName::Candidate).count() == 2
}

fn leader_hands_over(action: &Action, _: &State) -> bool {
    arrives(action, Kind::TimeoutNow)
}

fn server_crashes(action: &Action, _: &State) -> bool {
    matches!(action, Timeout(_, Timer::Crash))
}

fn server_has_lease(_: &Action, state: &State) -> bool {
    servers(state).any(|s| s.view.lease_read(s.now).is_ok())
}

/// A restart otherwise leaves the commit index at the end of the snapshot.
fn store_reports_commit(action: &Action, state: &State) -> bool {
    let Timeout(id, Timer::Crash) = action else { return false };
    let node = &state.actor_states[usize::from(*id)].node;
    node.commit_index() > node.log().base().index
}

fn server_loses_snapshot(action: &Action, state: &State) -> bool {
    let Timeout(id, Timer::Crash) = action else { return false };
    format!("{:?}", state.actor_states[usize::from(*id)]).contains("has lost its snapshot")
}

fn copy_arrives(action: &Action, _: &State) -> bool {
    describe(action).contains("SnapshotCopy")
}

/// What each family adds to `change-elect`.
const FEATURES: &[(&str, Event)] = &[
    ("change-rivals", two_servers_campaign),
    ("change-rivals", second_leader_sends_entries),
    ("change-handover", leader_hands_over),
    ("change-crash", server_crashes),
    // A refused command changes no state, so it is no step.
    ("change-command", |action, _| matches!(action, Timeout(_, Timer::Write))),
    ("change-read", |action, _| arrives(action, Kind::ReadIndexReply)),
    ("change-lease", server_has_lease),
    ("change-snapshot", |action, _| matches!(action, Timeout(_, Timer::Snapshot))),
    ("change-duel-handover", two_servers_campaign),
    ("change-duel-handover", leader_hands_over),
    ("change-duel-crash", two_servers_campaign),
    ("change-duel-crash", server_crashes),
    ("change-duel-lease", two_servers_campaign),
    ("change-duel-lease", server_has_lease),
    ("change-store", store_reports_commit),
    ("change-store", second_leader_sends_entries),
    ("change-damage", server_loses_snapshot),
    ("change-damage", |action, _| describe(action).contains("SnapshotLost")),
    ("change-damage", copy_arrives),
    ("change-duel", two_servers_campaign),
    ("change-stall", |action, _| matches!(action, Timeout(_, Timer::Sync))),
    ("change-loss", |action, _| matches!(action, Drop(_))),
    ("change-overtake", |_, state| state.network.len() == 2),
    ("change-copy", copy_arrives),
    ("change-copy", second_leader_sends_entries),
    ("change-duel-damage", two_servers_campaign),
    ("change-duel-damage", server_loses_snapshot),
];

fn occurs_while_joint(name: &str, event: Event) -> bool {
    occurs(named(name), |action, state| is_joint(state) && event(action, state))
}

#[test]
fn each_feature_occurs_during_joint_consensus_and_only_in_its_family() {
    // This change has room for each feature. In some others, for example, a successor has the whole
    // log only when its answer ends the joint configuration.
    for (family, event) in FEATURES {
        assert!(occurs_while_joint(&format!("{family}-01-to-012"), *event), "{family}");
        assert!(!occurs_while_joint("change-elect-01-to-012", *event), "{family}");
    }
}

#[test]
fn two_of_five_servers_campaign_during_joint_consensus() {
    assert!(occurs_while_joint("change-duel-five-012-to-01234", two_servers_campaign));
}

#[test]
fn a_snapshot_carries_a_joint_configuration() {
    assert!(occurs(named("change-snapshot-012-to-01"), |action, _| {
        let Deliver { msg: Msg::Raft { message, .. }, .. } = action else { return false };
        let Body::InstallSnapshot { snapshot } = &message.body else { return false };
        snapshot.configuration.is_joint()
    }));
}

#[test]
fn each_family_has_a_test_of_its_feature() {
    let tested_below = [
        "change-plain",
        "change-twice",
        "change-elect",
        "change-elect-five",
        "change-elect-twice",
        "change-duel-five",
    ];

    for (name, _) in families() {
        let is_tested = tested_below.contains(&name) || FEATURES.iter().any(|(it, _)| *it == name);
        assert!(is_tested, "add the feature of {name} to FEATURES");
    }
}

#[test]
fn a_second_leader_is_elected_during_joint_consensus_if_there_are_two_terms() {
    for name in ["change-elect-012-to-013", "change-elect-five-012-to-01234"] {
        assert!(occurs_while_joint(name, second_leader_is_elected), "{name}");
    }
    assert!(occurs_while_joint("change-elect-twice-01-of-01", second_leader_sends_entries));

    assert!(occurs_while_joint("change-plain-012-to-013", |_, _| true));
    assert!(!occurs_while_joint("change-plain-012-to-013", second_leader_is_elected));
}

fn completes(scenario: Scenario, changes: usize) -> bool {
    occurs(scenario, |_, state| {
        servers(state).any(|server| {
            let log = server.node.log();
            let joint = log.configurations().filter(|(_, members)| members.is_joint());
            let (index, members) = log.latest_configuration();

            joint.count() == changes && !members.is_joint() && index <= server.view.commit_index
        })
    })
}

#[test]
fn two_requests_can_complete_two_changes_and_no_third() {
    for scenario in family("change-twice").iter().chain(family("change-elect-twice")) {
        assert!(completes(*scenario, 2), "{scenario}");
    }
    assert!(!completes(named("change-twice-01-of-01"), 3));
}

// ---- A bug shows what a family tests ----

/// Stops at the first violation of this property, and does not look for the shortest run.
fn search_for(property: &str, model: &RaftModel) -> Outcome {
    Search { wanted: Some(property), most_states: 0, ..Search::default() }.run(model)
}

fn breaks(bug: Bug, property: &str, scenario: Scenario) -> bool {
    search_for(property, &model(scenario, bug)).says(property, Verdict::Violated)
}

#[test]
fn with_two_campaigns_a_double_vote_elects_two_leaders_in_each_change() {
    let names = [
        "change-rivals",
        "change-duel-handover",
        "change-duel-crash",
        "change-duel-lease",
        "change-duel",
        "change-duel-damage",
    ];

    // Two rivals need a third server whose vote they contest.
    let all = names.into_iter().flat_map(family);
    let contested = Vec::from_iter(all.filter(|it| it.servers.ids().count() >= 3));
    assert_eq!(contested.len(), 141);

    for scenario in contested {
        assert!(breaks(Bug::VotesTwice, "ElectionSafety", *scenario), "{scenario}");
    }
}

#[test]
#[ignore = "slow: .ci/long actor-five"]
fn a_double_vote_elects_two_leaders_in_each_change_among_five_servers() {
    assert_eq!(family("change-duel-five").len(), 52);

    for scenario in family("change-duel-five") {
        assert!(breaks(Bug::VotesTwice, "ElectionSafety", *scenario), "{scenario}");
        println!("{}: two leaders", scenario.name);
    }
}

#[test]
fn a_double_vote_or_a_change_in_one_step_elects_two_leaders_while_three_voters_become_five() {
    let scenario = named("change-duel-five-012-to-01234");

    for bug in [Bug::VotesTwice, Bug::NoJointConsensus] {
        assert!(breaks(bug, "ElectionSafety", scenario), "{bug:?}");
    }
}

/// README says that each change meets two rivals.
#[test]
fn two_families_with_two_campaigns_have_all_110_changes() {
    let both = || family("change-duel").iter().chain(family("change-duel-five"));
    let change = |it: &Scenario| (it.voters, it.new_voters, it.new_learners);

    assert_eq!(both().count(), 110);
    assert!(both().map(change).eq(family("change-plain").iter().map(change)));
    assert!(both().all(|it| it.max_candidates == Some(2) && it.max_term == Term(2)));
}

/// The two leaders of the tests above may be elected before the change begins.
#[test]
fn a_double_vote_elects_two_leaders_that_both_have_the_joint_configuration() {
    const PROPERTY: &str = "OneJointLeaderPerTerm";

    fn has_one_joint_leader_per_term(_: &RaftModel, state: &State) -> bool {
        let leaders = servers(state).filter(|s| s.node.is_leader());
        let mut joint = leaders.filter(|s| s.node.log().configuration().is_joint());

        let mut terms = BTreeSet::new();
        joint.all(|s| terms.insert(s.node.current_term()))
    }

    for name in ["change-duel-012-to-013", "change-duel-012-to-0123", "change-duel-0123-to-012"] {
        let broken = model(named(name), Bug::VotesTwice);
        let broken = broken.property(Always, PROPERTY, has_one_joint_leader_per_term);

        assert!(search_for(PROPERTY, &broken).says(PROPERTY, Verdict::Violated), "{name}");
    }
}

#[test]
fn a_forgotten_vote_elects_two_leaders_only_with_two_campaigns() {
    let is_broken = |it: &&Scenario| breaks(Bug::ForgetsVote, "ElectionSafety", **it);

    assert_eq!(family("change-duel-crash").iter().filter(is_broken).count(), 12);
    assert_eq!(family("change-crash").iter().filter(is_broken).count(), 0);
}

#[test]
fn a_change_in_one_step_breaks_quorum_intersection_in_exactly_the_scenarios_that_test_it() {
    const PROPERTY: &str = "QuorumIntersection";

    let mut testing = 0;
    for scenario in family("change-plain") {
        let sound = model(Scenario { is_monitored: false, ..*scenario }, Bug::None);
        let tests_it = search_for(PROPERTY, &sound).says(PROPERTY, Verdict::Holds);

        assert_eq!(breaks(Bug::NoJointConsensus, PROPERTY, *scenario), tests_it, "{scenario}");
        testing += usize::from(tests_it);
    }
    assert_eq!(testing, 51);
}

// ---- The room for notices of removal ----

#[test]
fn a_scenario_has_room_for_notices_of_removal_exactly_if_its_bounds_say_so() {
    let generated = named("change-plain-012-to-0");

    for (name, has_room) in [(generated.name, false), ("mine", true)] {
        let scenario = Scenario { name, has_room_for_notices: has_room, ..generated };
        let bounded = model(scenario, Bug::None).within_boundary(is_within_bounds);

        assert_eq!(
            Search::default().run(&bounded).says("ChangeCompleted", Verdict::Seen),
            has_room
        );
        assert_eq!(scenario.to_string().contains("AppendEntries"), has_room);
    }
}

// ---- Lost snapshots and durable stores ----

#[test]
fn the_name_of_a_scenario_changes_no_state() {
    for family in ["change-store", "change-damage", "change-copy", "change-duel-damage"] {
        let usual = named(&format!("{family}-01-to-0"));
        let states = |scenario| Search::default().run(&model(scenario, Bug::None)).states;
        let plain = Scenario {
            has_stores: false,
            loses_snapshots: false,
            shares_snapshots: false,
            ..usual
        };

        assert_eq!(states(Scenario { name: "mine", ..usual }), states(usual), "{family}");
        assert_ne!(states(plain), states(usual), "{family}");
    }
}

#[test]
fn the_bounds_name_the_repairs_of_a_scenario() {
    for (limit, expected) in [
        ("A durable store applies", &["change-store"][..]),
        ("A crash destroys the server's snapshot", &["change-damage", "change-duel-damage"]),
        ("Only a leader may take snapshots", &["change-damage", "change-duel-damage"]),
        ("may send any peer a snapshot", &["change-damage", "change-copy"]),
        ("may report its loss", &["change-damage"]),
        ("No server reports its loss", &["change-duel-damage"]),
    ] {
        let says_it = |scenario: &Scenario| one_line(&scenario.to_string()).contains(limit);
        let limited = families().filter(|(_, scenarios)| scenarios.iter().any(says_it));
        assert_eq!(Vec::from_iter(limited.map(|(name, _)| name)), expected, "{limit}");
    }
}

// ---- The report ----

/// The report on invented outcomes, of which the first `complete` came to their end.
fn report(scenarios: impl Iterator<Item = Scenario>, complete: usize) -> String {
    report_with_states(scenarios, complete, 100_000)
}

fn report_with_states(
    scenarios: impl Iterator<Item = Scenario>,
    complete: usize,
    states: usize,
) -> String {
    let outcomes = Vec::from_iter(scenarios.enumerate().map(|(position, scenario)| {
        let verdict = if position % 2 == 0 { Verdict::Holds } else { Verdict::Vacuous };
        Outcome {
            scenario,
            states,
            combinations: None,
            repeats: 0,
            walks: 0,
            highest_term: Term(0),
            verdicts: property_names().map(|property| (property, verdict)).collect(),
            run: None,
            interruption: (position >= complete).then_some(Interruption::TimeLimit),
            depth: Depth::default(),
            coverage: None,
        }
    }));
    Report { outcomes: &outcomes, bug: Bug::None, wanted: None, seed: 1 }.to_string()
}

fn one_line(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

#[test]
fn a_pass_or_an_incomplete_check_fits_on_68_lines() {
    let of_users = PROPERTIES.len() - property_names().count();
    let widened = |it| Scenario { crashes: None, in_flight: 2, ..it };

    for complete in [0, 1, 200, 400, 650, usize::MAX] {
        for text in
            [report(every_change(), complete), report(every_change().map(widened), complete)]
        {
            assert!(text.lines().count() <= 68 + of_users, "{text}");
            assert!(text.lines().all(|line| line.len() <= 80), "{text}");
            assert_eq!(text.contains("Passed: "), complete == usize::MAX, "{text}");
        }
    }
}

#[test]
fn the_columns_align_under_counts_as_long_as_that_of_the_largest_family() {
    let all = families().flat_map(|(_, scenarios)| scenarios).copied();
    let text = report_with_states(all, usize::MAX, 6_000_000);

    let head = text.lines().find(|line| line.contains(" ES QI ")).expect("there is a table");
    let end_of_states = head.find(" adds").expect("the last column has a head");

    for (name, scenarios) in families() {
        let row = text.lines().find(|line| line.split(' ').next() == Some(name)).expect(name);
        let states = grouped(scenarios.len() * 6_000_000);

        assert!(row[..end_of_states].ends_with(&states), "{text}");
        assert!(row.len() <= 80, "{text}");
    }
}

#[test]
fn a_row_has_only_the_searches_that_came_to_their_end() {
    let text = one_line(&report(every_change(), 113));

    assert!(text.contains("change-plain 2-5 1 110 55 55 11,000,000 "), "{text}");
    assert!(text.contains("change-rivals 2 2 3/25 2 2 300,000 "), "{text}");
    assert!(!text.contains("change-twice"), "{text}");
    assert!(
        text.contains("1 campaign at a time, a family is little evidence about votes"),
        "{text}"
    );
    let large = "`change-elect-five`, `change-elect-twice` and `change-duel-five`";
    assert!(text.contains(&format!("leaves out {large}.")), "{text}");
}

#[test]
fn a_row_has_the_bounds_that_were_searched() {
    let with = |change: fn(Scenario) -> Scenario| {
        one_line(&report(family("change-crash").iter().copied().map(change), usize::MAX))
    };

    assert!(with(|it| it).contains("2,500,000 1 crash Unless"));
    assert!(with(|it| Scenario { crashes: Some(0), ..it }).contains("2,500,000 Unless"));
    assert!(with(|it| Scenario { in_flight: 3, ..it }).contains("3 messages in flight"));

    let text = with(|it| Scenario { batch: Some(1), ..it });
    assert!(text.contains("at most 1 entry") && !text.contains("A family has"), "{text}");
}

#[test]
fn a_part_of_a_family_is_not_reported_as_each_change() {
    let text = one_line(&report(family("change-twice")[1..].iter().copied(), usize::MAX));
    assert!(text.contains("2 changes of voters") && !text.contains("A family has"), "{text}");
}
