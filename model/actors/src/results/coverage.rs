//! The table of how often the searches took each kind of step, and the steps that they never took.

use quorate_spec::Kind;

use super::Outcome;
use super::summary::scenarios;
use super::text::{grouped, listed, wrapped};
use crate::search::{Coverage, StepCounts, StepKind};

const SUBJECT: &str = "Coverage: how often each step was taken, how often it then changed a server, and \
how often a bound left it out. A timer without any effect is no step.";

const PARTIAL: &str = "A search ended early, so these counts are partial.";

/// No paragraph, unless a search has counted its steps.
pub(super) fn coverage(outcomes: &[Outcome]) -> Vec<String> {
    let mut total = Coverage::default();
    for counted in outcomes.iter().filter_map(|it| it.coverage.as_ref()) {
        total.add(counted);
    }
    if total.steps.is_empty() {
        return Vec::new();
    }

    let mut remarks =
        Vec::from_iter(total.steps.keys().filter_map(|it| never_taken(*it, outcomes)));
    if !outcomes.iter().all(Outcome::is_complete) {
        remarks.push(PARTIAL.to_owned());
    } else if remarks.is_empty() {
        remarks.push("Each scenario takes each step that it enables.".to_owned());
    }
    remarks.extend(never_sent(&total));

    vec![wrapped(SUBJECT, ""), table(&total), remarks.join("\n")]
}

fn table(total: &Coverage) -> String {
    let line = |step: String, [taken, changed, left_out]: [String; 3]| {
        format!("{step:28} {taken:>16} {changed:>16} {left_out:>16}")
    };

    let heads = ["taken", "changed a server", "left out"];
    let mut lines = vec![line("step".to_owned(), heads.map(str::to_owned))];
    for (kind, &StepCounts { taken, changed, left_out }) in &total.steps {
        lines.push(line(kind.to_string(), [taken, changed, left_out].map(grouped)));
    }
    lines.join("\n")
}

/// Only a search that came to its end can show that it never takes a step.
fn never_taken(kind: StepKind, outcomes: &[Outcome]) -> Option<String> {
    let lacks_it = |it: &&Outcome| it.never_taken().contains(&kind);
    let lacking = Vec::from_iter(outcomes.iter().filter(lacks_it));
    if lacking.is_empty() {
        return None;
    }

    Some(wrapped(&format!("Enabled but never taken: {kind}, in {}.", scenarios(&lacking)), "  "))
}

fn never_sent(total: &Coverage) -> Option<String> {
    let is_absent = |kind: &&Kind| !total.steps.contains_key(&StepKind::Message(**kind));
    let names = Vec::from_iter(Kind::ALL.iter().filter(is_absent).map(|kind| format!("{kind:?}")));
    if names.is_empty() {
        return None;
    }

    Some(wrapped(&format!("These steps never send {}.", listed(&names)), "  "))
}
