//! The news that a leader is gone: it alone lets a rival win early, and the rules for it protect a lease.

use quorate_actors::search::Search;
use quorate_actors::{Bug, Scenario, model, model_of};
use quorate_spec::{Instant, Protocol, Rules};

fn named(name: &str) -> Scenario {
    Scenario::named(name).expect("the scenario exists")
}

/// A follower ends its whole promise with its leader.
#[derive(Clone)]
struct LossEndsLease;

impl Rules for LossEndsLease {
    fn promise_on_leader_lost(&self, promised: Instant, _: Instant, now: Instant) -> Instant {
        promised.min(now)
    }
}

/// A follower does not notice that its leader has leases.
#[derive(Clone)]
struct IgnoresTimeOfRequest;

impl Rules for IgnoresTimeOfRequest {
    fn lease_may_rest_on(&self, _: Option<Instant>) -> bool {
        false
    }
}

/// Whether two leaders overlap under these rules. The monitor would stop the search before that harm.
fn breaks_a_lease(rules: impl Rules + Clone + Send + Sync + 'static, scenario: Scenario) -> bool {
    let scenario = Scenario { is_monitored: false, crashes: Some(0), ..scenario };
    let mut model = model_of(scenario, Protocol { rules, params: scenario.params });
    model.properties.retain(|it| it.name == "LeaseExclusive");
    Search::default().run(&model).run.is_some_and(|run| run.is_counterexample())
}

#[test]
fn without_either_rule_false_news_elects_a_leader_during_a_lease() {
    for scenario in ["misled", "relet"].map(named) {
        assert!(breaks_a_lease(LossEndsLease, scenario), "{}", scenario.name);
        assert!(breaks_a_lease(IgnoresTimeOfRequest, scenario), "{}", scenario.name);

        // Only the news makes these rules matter.
        assert!(!breaks_a_lease(LossEndsLease, Scenario { loses_leaders: false, ..scenario }));
    }
}

#[test]
fn a_rival_wins_early_only_after_the_news_and_never_under_a_lease() {
    let wins_early = |scenario: Scenario| {
        let model = model(Scenario { crashes: Some(0), ..scenario }, Bug::None);
        Search { wanted: Some("WinsEarly"), ..Search::default() }.run(&model).run.is_some()
    };

    let failover = named("failover");
    assert!(wins_early(failover));
    assert!(!wins_early(Scenario { loses_leaders: false, ..failover }));
    assert!(!wins_early(named("misled")));
}
