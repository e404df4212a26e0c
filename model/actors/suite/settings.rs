//! The default check has the settings that a node accepts, also where its servers' settings differ.

use quorate_actors::search::{Search, Verdict};
use quorate_actors::{Bug, Group, SCENARIOS, Scenario, WALKS, model, model_of};
use quorate_spec::{Duration, Instant, Lease, NodeId, Params, Protocol, Refusal, Rules, Sound};

fn named(name: &str) -> Scenario {
    Scenario::named(name).expect("the scenario exists")
}

fn one_line(scenario: Scenario) -> String {
    Vec::from_iter(scenario.to_string().split_whitespace()).join(" ")
}

/// The name and the value of each field. A new field of `Params` fails to compile here.
fn settings(params: Params) -> [(&'static str, String); 10] {
    let Params {
        election_timeout,
        election_jitter,
        heartbeat_interval,
        pre_vote,
        stickiness,
        check_quorum,
        lease,
        max_in_flight,
        max_uncommitted,
        catch_up_lag,
    } = params;

    // The protocol reads only the duration. The other fields say which durations a node accepts.
    let lease = lease.map(|Lease { duration, drift_ppm: _, granularity: _ }| duration);

    [
        ("election_timeout", election_timeout.to_string()),
        ("election_jitter", election_jitter.to_string()),
        ("heartbeat_interval", heartbeat_interval.to_string()),
        ("pre_vote", pre_vote.to_string()),
        ("stickiness", stickiness.to_string()),
        ("check_quorum", check_quorum.to_string()),
        ("lease", lease.map_or("none".to_owned(), |it| it.to_string())),
        ("max_in_flight", max_in_flight.to_string()),
        ("max_uncommitted", max_uncommitted.to_string()),
        ("catch_up_lag", catch_up_lag.to_string()),
    ]
}

/// The values and scenarios in the README's row of this setting. A cell is such as "4 in `lease`".
fn listed(setting: &str) -> Vec<(&'static str, &'static str)> {
    let mut lines =
        include_str!("../README.md").lines().skip_while(|it| !it.starts_with("| setting |"));
    let row = lines.find(|line| line.starts_with(&format!("| `{setting}` |")));
    let row = row.unwrap_or_else(|| panic!("add {setting} to the README's table of settings"));

    let cell = row.split(" | ").nth(1).expect("a second column");
    let pairs = cell.split(", ").map(|it| it.split_once(" in ").expect(row));
    pairs.map(|(value, scenario)| (value, scenario.trim_matches('`'))).collect()
}

#[test]
fn the_readme_lists_each_value_of_each_setting_with_a_scenario_that_has_it() {
    let checked = [&SCENARIOS[..], &WALKS, &[named("lag")]].concat();

    for scenario in &checked {
        for (setting, value) in
            scenario.servers.ids().flat_map(|id| settings(scenario.params_of(id)))
        {
            let rows = listed(setting);
            assert!(rows.iter().any(|(it, _)| *it == value), "list {setting} {value}");

            for (value, name) in rows {
                let example = checked.iter().find(|it| it.name == name).expect(name);
                let has_it = settings(example.params).contains(&(setting, value.to_owned()));
                assert!(has_it, "`{name}` lacks {setting} {value}");
            }
        }
    }
}

#[test]
fn each_switch_that_a_node_accepts_is_searched_with_clocks_and_a_change_of_voters() {
    let with_clocks = SCENARIOS.iter().filter(|it| it.ticks > 0 && it.new_voters.is_some());
    let switches = |it: &Params| [it.pre_vote, it.stickiness, it.check_quorum, it.lease.is_some()];
    let searched = Vec::from_iter(with_clocks.map(|it| switches(&it.params)));

    let usual = named("lease").params;
    for bits in 0..16 {
        let params = Params {
            pre_vote: bits & 1 != 0,
            stickiness: bits & 2 != 0,
            check_quorum: bits & 4 != 0,
            lease: usual.lease.filter(|_| bits & 8 != 0),
            ..usual
        };
        assert_eq!(searched.contains(&switches(&params)), params.validate().is_ok(), "{params:?}");
    }
}

#[test]
fn each_low_limit_changes_the_states_of_its_scenario() {
    let narrow = named("narrow");
    let lag = named("lag");
    let Params { max_in_flight, max_uncommitted, catch_up_lag, .. } = named("elect").params;

    for (scenario, raised) in [
        (narrow, Params { max_in_flight, ..narrow.params }),
        (narrow, Params { max_uncommitted, ..narrow.params }),
        (lag, Params { catch_up_lag, ..lag.params }),
    ] {
        let [low, high] = [scenario.params, raised].map(|params| {
            let unmonitored = Scenario { params, is_monitored: false, ..scenario };
            let outcome = Search::default().run(&model(unmonitored, Bug::None));
            assert!(outcome.is_complete(), "{unmonitored}");
            outcome.states
        });
        assert_ne!(low, high, "{raised:?}");
    }
}

/// A server helps a rival although it has heard its leader.
#[derive(Clone)]
struct IgnoresPromise;

impl Rules for IgnoresPromise {
    fn promise_permits_pre_vote(&self, _: Instant, _: Instant) -> Result<(), Refusal> {
        Ok(())
    }

    fn promise_permits_vote(&self, _: Instant, _: Instant) -> Result<(), Refusal> {
        Ok(())
    }
}

#[test]
fn a_broken_promise_disrupts_a_leader_without_a_lease() {
    for name in ["promise", "evict"] {
        let scenario = Scenario { is_monitored: false, crashes: Some(0), ..named(name) };
        assert_eq!(scenario.params.lease, None);

        let model = model_of(scenario, Protocol { rules: IgnoresPromise, params: scenario.params });
        let outcome = Search { most_states: 0, ..Search::default() }.run(&model);
        assert!(outcome.says("NonDisruption", Verdict::Violated), "{name}");
    }
}

#[test]
fn each_server_runs_with_its_own_settings() {
    let mixed = named("mixed");
    let Some((_, without_lease)) = mixed.other_params else { panic!("n2 has other settings") };

    for (server, has_lease) in [(0, false), (2, true)] {
        let other_params = Some((Group::of([NodeId(server)]), without_lease));
        let scenario = Scenario { other_params, ..mixed };
        let raft = Protocol { rules: Sound, params: scenario.params };

        for model in [model(scenario, Bug::None), model_of(scenario, raft)] {
            let leader = &stateright::Model::init_states(&model)[0].actor_states[0];
            assert_eq!(leader.view.lease_until.is_some(), has_lease, "{scenario}");
        }
    }
}

/// So a node's driver withholds its lease while a member has another election timeout.
#[test]
fn a_lease_is_unsafe_beside_followers_with_a_shorter_election_timeout() {
    let hasty = Params::new(Duration(2), Duration(1));
    assert_eq!(hasty.validate(), Ok(()));

    let other_params = Some((Group::of([NodeId(1), NodeId(2)]), hasty));
    let model = model(Scenario { other_params, ..named("mixed") }, Bug::None);

    let outcome = Search { wanted: Some("NoStaleRead"), ..Search::default() }.run(&model);
    assert!(outcome.says("NoStaleRead", Verdict::Violated));
    assert!(outcome.says("LeaseExclusive", Verdict::Violated));
}

#[test]
fn the_bounds_name_the_clocks_and_each_unusual_setting() {
    for (name, words) in [
        (
            "promise",
            "Clocks go from 10 to 14 in steps of 1, at most 1 apart. Election timeout 4, no lease.",
        ),
        ("mixed", "timeout 4, lease 2. The settings of {n2} differ: election timeout 4, no lease."),
        ("narrow", "have max_in_flight 1 and max_uncommitted 1."),
        ("clock3", "have heartbeat_interval 2."),
    ] {
        let text = one_line(named(name));
        assert!(text.contains(words), "{text}");
        assert_eq!(text.contains("No clocks"), named(name).ticks == 0, "{text}");
    }
    assert!(!one_line(named("lease")).contains("settings"));
}

#[test]
#[should_panic(expected = "has a lease but no clocks")]
fn a_lease_without_clocks_is_refused() {
    Search::default().run(&model(Scenario { ticks: 0, ..named("mixed") }, Bug::None));
}
