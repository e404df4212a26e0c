//! The results, for people and for programs.

use std::io::{self, Write};

use quorate_actors::{Bug, SCENARIOS, describe, election};
use serde_json::{Map, Value, json};

use crate::search::{Outcome, Run, Verdict};

const LIMITS: &str = "\
Everywhere: three servers, and any message may be lost or delayed.
Not modelled: commands, snapshots, duplicated messages, and a crash in a write.";

const LEGEND: &str = "\
n/a: the property's case cannot arise in that scenario.
seen, not seen: whether the bounds leave room for a harmless event, a witness.";

/// Why the check has failed, if it has.
pub(crate) fn failures(outcomes: &[Outcome], wanted: Option<&str>) -> Vec<String> {
    let mut failures = Vec::new();
    for Outcome { scenario, verdicts, .. } in outcomes {
        for (name, verdict) in verdicts {
            if *verdict == Verdict::Violated {
                failures.push(format!("{name} is violated in {}.", scenario.name));
            } else if *verdict == Verdict::NotSeen && scenario.witnesses.contains(name) {
                failures.push(format!("{} never reaches its witness {name}.", scenario.name));
            }
        }
    }
    for (name, _) in &outcomes[0].verdicts {
        let lacks = |it: &&Outcome| it.verdicts.contains(&(name, Verdict::NotSeen));
        let lacking = Vec::from_iter(outcomes.iter().filter(lacks).map(|it| it.scenario.name));
        let is_missed = wanted == Some(name) && lacking.len() == outcomes.len();
        if is_missed || SCENARIOS.iter().all(|scenario| lacking.contains(&scenario.name)) {
            failures.push(format!("None of these scenarios reaches the witness {name}."));
        }
    }
    failures
}

pub(crate) fn print(
    out: &mut impl Write,
    outcomes: &[Outcome],
    failures: &[String],
    bug: Bug,
) -> io::Result<()> {
    for outcome in outcomes {
        writeln!(out, "\n{}", outcome.scenario)?;
    }
    writeln!(out, "\n{LIMITS}\n")?;

    let names = Vec::from_iter(outcomes[0].verdicts.iter().map(|(name, _)| *name));
    let width = names.iter().map(|name| name.len()).max().unwrap_or(0);
    let mut row = |name: &str, cell: &dyn Fn(&Outcome) -> String| {
        let cells = String::from_iter(outcomes.iter().map(|it| format!(" {:>8}", cell(it))));
        writeln!(out, "{name:width$}{cells}")
    };
    row("", &|it| it.scenario.name.to_owned())?;
    for (index, name) in names.iter().enumerate() {
        row(name, &|it| word(it.verdicts[index].1).to_owned())?;
    }
    row("states", &|it| grouped(it.states))?;
    writeln!(out, "\n{LEGEND}")?;
    if bug != Bug::None {
        writeln!(out, "The servers have the planted bug {bug:?}.")?;
    }

    let stopped = outcomes.iter().find_map(|it| Some((it.scenario.name, it.run.as_ref()?)));
    if let Some((scenario, run)) = stopped {
        writeln!(out, "\nThe search stopped at this run, which {} {}:", run.verb, run.property)?;
        for (number, step) in (1..).zip(steps(run)) {
            writeln!(out, "{number:>3}. {step}")?;
        }
        for server in &run.path.last_state().actor_states {
            write!(out, "\n{server:?}")?;
        }
        let bug = if bug == Bug::None { String::new() } else { format!("{bug:?} ") };
        let command = format!("cargo run -p quorate-actors -- explore {scenario} {bug}");
        writeln!(out, "\n\nTo see it in a browser:\n{command}{}", run.property)?;
    } else if failures.is_empty() {
        let states = grouped(outcomes.iter().map(|it| it.states).sum());
        writeln!(out, "\nPassed: no violation in any of the {states} states within these bounds.")?;
    }
    failures.iter().try_for_each(|failure| writeln!(out, "\nFailed: {failure}"))
}

pub(crate) fn json(outcomes: &[Outcome], failures: &[String], bug: Bug) -> Value {
    let scenario = |it: &Outcome| {
        let verdicts = it.verdicts.iter().map(|&(name, it)| (name.into(), word(it).into()));
        json!({
            "name": it.scenario.name,
            "bounds": it.scenario.to_string(),
            "states": it.states,
            "exhausted": it.run.is_none(),
            "properties": Map::from_iter(verdicts),
            "run": it.run.as_ref().map(|run| json!({"property": run.property, "steps": steps(run)})),
        })
    };
    let scenarios = Vec::from_iter(outcomes.iter().map(scenario));
    let bug = (bug != Bug::None).then(|| format!("{bug:?}"));
    json!({ "bug": bug, "scenarios": scenarios, "failures": failures })
}

fn steps(run: &Run) -> Vec<String> {
    let (states, actions) = (run.path.clone().into_states(), run.path.clone().into_actions());
    let steps = actions.iter().zip(states.windows(2)).map(|(action, ends)| {
        match election(&ends[0], &ends[1]) {
            Some(election) => format!("{}, and {election}", describe(action)),
            None => describe(action),
        }
    });
    steps.collect()
}

fn word(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Holds => "holds",
        Verdict::Vacuous => "n/a",
        Verdict::Violated => "VIOLATED",
        Verdict::Seen => "seen",
        Verdict::NotSeen => "not seen",
        Verdict::Unknown => "unknown",
    }
}

/// The number with a comma between its thousands.
pub(crate) fn grouped(number: usize) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", grouped(thousands), number % 1000),
    }
}
