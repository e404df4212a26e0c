//! The results for programs. `model/actors.json` is this output, and its fields are promised.

use quorate_actors::results::{Report, no_harm_found, steps};
use quorate_actors::search::{Coverage, Depth, Outcome, StepCounts};
use quorate_actors::{Bug, RELEASE};
use serde_json::{Map, Value, json};

use crate::tables::word;

pub(crate) fn json(report: &Report) -> Value {
    let mut scenarios = Vec::new();
    let mut walks = Vec::new();
    for outcome in report.outcomes {
        let mut fields = common_fields(outcome);
        if outcome.scenario.is_sampled() {
            fields["seed"] = report.seed.into();
            fields["walks"] = outcome.walks.into();
            fields["steps"] = outcome.states.into();
            fields["highest_term"] = outcome.highest_term.0.into();
            fields["finished"] = outcome.is_complete().into();
            walks.push(fields);
        } else {
            fields["states"] = outcome.states.into();
            if outcome.scenario.is_symbolic() {
                // Many readers of JSON round a number beyond 2^53.
                fields["states_as_text"] = outcome.states.to_string().into();
                fields["combinations"] = outcome.combinations.into();
            }
            fields["exhausted"] = outcome.is_complete().into();
            scenarios.push(fields);
        }
    }

    let bug = if report.bug == Bug::None { None } else { Some(format!("{:?}", report.bug)) };
    // A script may take an empty list for a pass, so an interruption counts as a failure here.
    let mut failures = report.failures();
    failures.extend(report.interruptions());

    json!({
        "release": RELEASE,
        "passed": report.has_passed(),
        "bug": bug,
        "scenarios": scenarios,
        "walks": walks,
        "failures": failures,
    })
}

fn common_fields(outcome: &Outcome) -> Value {
    let Outcome { scenario, verdicts, run, .. } = outcome;
    let verdicts = verdicts.iter().map(|&(name, verdict)| (name.into(), word(verdict).into()));
    let run = run.as_ref().map(|run| {
        let mut story = run.story.clone();
        story.extend(no_harm_found(scenario, run).map(|sentence| format!(" {sentence}")));
        json!({ "property": run.property, "steps": steps(scenario, run), "story": story })
    });

    let mut fields = json!({
        "name": scenario.name,
        "bounds": scenario.to_string(),
        "properties": Map::from_iter(verdicts),
        "run": run,
    });
    if outcome.interruption.is_some() && !scenario.is_symbolic() {
        let Depth { complete, longest } = outcome.depth;
        fields["depth"] = json!({ "complete": complete, "longest": longest });
    }
    if let Some(coverage) = &outcome.coverage {
        fields["coverage"] = counts_of(coverage);
        fields["never_taken"] = outcome.never_taken().iter().map(ToString::to_string).collect();
    }
    fields
}

fn counts_of(coverage: &Coverage) -> Value {
    let mut steps = Map::new();
    for (kind, StepCounts { taken, changed, left_out }) in &coverage.steps {
        let counts = json!({ "taken": taken, "changed": changed, "left_out": left_out });
        steps.insert(kind.to_string(), counts);
    }
    steps.into()
}
