//! The steps that the pages, the terminal and the exports list are a run of the model without reductions.

use std::collections::HashSet;
use std::sync::Arc;

use quorate_checker::search::narrate;
use quorate_checker::search::shortest::Trace;
use quorate_checker::slices;
use quorate_checker::state_space::action::Action;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::{NetworkModel, Slice};
use quorate_checker::state_space::state::State;
use quorate_model::explorer::{
    Counterexample, Regression, Replayed, SliceWalk, export, stock_page,
};
use quorate_spec::property::ClaimSet;
use quorate_testbed::draws::Draws;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use serde_json::Value;

/// The recorded counterexample of each mutant that has one.
pub(crate) fn scenarios() -> impl Iterator<Item = Regression> {
    include_str!("../counterexamples.txt").split("\n\n").map(|it| Regression::parse(it).unwrap())
}

pub(crate) fn counterexample(scenario: &Regression) -> Counterexample {
    let walk = SliceWalk::of(slices::named(&scenario.slice).unwrap(), scenario.mutation);
    let trace = scenario.violation(walk.model()).unwrap();
    Counterexample::along(walk, ClaimSet::of(&[scenario.claim]), trace).unwrap()
}

/// The model without reductions. It loses no delayed message, so it gets room for all of them.
fn unreduced(slice: Slice, mutation: Option<Mutation>) -> SliceModel {
    let network = match slice.network {
        NetworkModel::Pull { parked: 1.. } => NetworkModel::Pull { parked: 100 },
        other => other,
    };
    let slice = Slice { symmetric: false, reduced: false, forgets: false, network, ..slice };
    SliceModel::new(slice, Guards::of(mutation))
}

type Narrator = fn(&SliceModel, &State, Action, &State) -> String;

/// The states that a reader reaches who has only these lines.
fn replayed(model: &SliceModel, start: &State, lines: &[String], tell: Narrator) -> HashSet<State> {
    lines.iter().fold(HashSet::from([start.clone()]), |states, line| {
        let mut next = HashSet::new();
        for before in &states {
            let told = model
                .plain_steps(before)
                .into_iter()
                .filter(|(it, after)| tell(model, before, *it, after) == *line);
            next.extend(told.map(|(_, after)| after));
        }
        assert!(!next.is_empty(), "{}: {line:?} cannot happen in {lines:#?}", model.slice.name);
        next
    })
}

fn on_our_page(walk: SliceWalk, trace: &Trace) -> Vec<String> {
    let document = export(walk, &trace.actions()).unwrap();
    assert!(!document.to_string().contains("whose term is over"), "{}", document["link"]);
    let steps = document["path"].as_array().unwrap()[1..].iter();
    steps.map(|it| it["step"]["sentence"].as_str().unwrap().to_owned()).collect()
}

/// The steps to which the first property of Stateright's page links.
fn on_staterights_page(found: Counterexample) -> Vec<String> {
    let (page, mut status) = (stock_page(Arc::new(found.walk)).unwrap(), Value::Null);
    page.complete(&mut status);
    let first = &status["properties"][0];
    assert_eq!(first[1], found.claim.name(), "{status}");
    let path: Vec<usize> =
        first[2].as_str().unwrap().split('/').map(|it| it.parse().unwrap()).collect();
    let step = |at: usize| {
        page.states(&path[..at]).unwrap()[path[at]]["action"].as_str().unwrap().to_owned()
    };
    (1..path.len()).map(step).collect()
}

#[test]
fn for_every_mutant_the_listed_steps_reach_the_violation_without_reductions() {
    assert!(scenarios().count() > 100);
    for scenario in scenarios() {
        let found = counterexample(&scenario);
        let (saved, Counterexample { walk, claim, trace }) = (found.scenario(), found);
        let model = unreduced(walk.model().slice, scenario.mutation);
        let printed = narrate::trace(walk.model(), &trace, claim);
        let (ours, theirs) =
            (on_our_page(walk, &trace), on_staterights_page(counterexample(&scenario)));
        assert_eq!(ours, theirs, "{scenario}");
        let lists: [(_, Narrator); 2] =
            [(&ours, narrate::step), (&saved.steps, |_, _, it, _| narrate::words(it))];
        for (lines, tell) in lists {
            let ends = replayed(&model, &trace.initial, lines, tell);
            assert!(ends.iter().any(|end| !model.holds(end, claim)), "{scenario}");
        }
        assert_eq!(saved.replay(), Replayed::Violated(ours.len()), "{saved}");
        let mut deliveries = ours.iter().filter(|it| it.contains(" receives "));
        assert!(
            deliveries.all(|it| printed.contains(it)) && !printed.contains("whose term is over"),
            "{printed}"
        );
    }
}

#[test]
fn a_reader_who_leaves_the_counterexample_sees_only_messages_that_were_sent() {
    let mut shortened = 0;
    for name in
        ["election-async", "--late-messages any", "--led --lease --late-messages 2 --crashes 1"]
    {
        let (walk, mut draws) = (SliceWalk::sound(slices::named(name).unwrap()), Draws(7));
        let model = walk.model();
        for _ in 0..20 {
            let mut trace = Trace::new(model.plain_initial());
            for _ in 0..25 {
                let steps = model.plain_steps(trace.end());
                trace
                    .steps
                    .extend(steps.get(draws.below(steps.len().max(1) as u64) as usize).cloned());
            }
            let (mut sent, mut before) = (HashSet::new(), trace.initial.clone());
            let said = |it: &quorate_spec::Envelope| {
                (it.from, it.to, quorate_testbed::server::narrate::message(it))
            };
            for ((action, after), (_, short)) in
                model.whole_trace(&trace).steps.into_iter().zip(&trace.steps)
            {
                assert!(
                    !matches!(action, Action::Deliver(it, _) if !before.net.contains(&it)),
                    "{name}: {action}"
                );
                let step = model.explain(&before, action);
                sent.extend(
                    step.sent.iter().map(|(it, _)| it).chain(&step.request).map(|it| said(it)),
                );
                assert!(after.net.iter().all(|it| sent.contains(&said(it))), "{name}: {action}");
                shortened += usize::from(short.net.iter().any(|it| !sent.contains(&said(it))));
                before = after;
            }
        }
    }
    assert!(shortened > 100, "only {shortened} states had a shortened message");
}
