//! The one-server checks in the commands `check` and `explore`.

use std::time::Duration;

use quorate_checker::one_server::{
    self, CLAIMS, FAMILY, Limits, OneServerCheck, OneServerResult, OneServerRun,
};
use quorate_checker::search::parallel::in_parallel;
use quorate_model::explorer::OneServerWalk;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::released::Release;
use quorate_testbed::server::narrate::joined;
use serde_json::{Value, json};

use super::text::Align::{Number, Text};
use super::text::{Columns, longest};
use super::{
    AS_DECLARED, INCOMPLETE, PROGRAM, Usage, VIOLATED, counted, folded, grouped, interruption,
    spinner, unknown,
};

/// Only a run of a whole cluster can be a scenario.
pub(super) const SCENARIO: &str = "--export to a .scenario, or export .json";

/// Whether this name is meant for one-server checks.
pub(super) fn is_named(name: &str) -> bool {
    name.starts_with(FAMILY)
}

/// The checks with this name. `one-server` selects those of a first check.
pub(super) fn named(name: &str) -> Result<Vec<OneServerCheck>, Usage> {
    let known: Vec<&str> =
        one_server::all().iter().map(|check| check.name).chain([FAMILY]).collect();
    let checks = one_server::named(name);
    if checks.is_empty() { Err(unknown("one-server check", name, &known)) } else { Ok(checks) }
}

/// Refuses the first option that was given, because it would have no effect.
pub(super) fn refuse(options: &[(&str, bool)]) -> Result<(), Usage> {
    match options.iter().find(|(_, given)| *given) {
        Some((option, _)) => Err(Usage(format!(
            "a one-server check has its own clusters and its own search: leave out {option}"
        ))),
        None => Ok(()),
    }
}

/// What to ask of one-server checks.
#[derive(Clone, Copy, Default)]
pub(super) struct OneServerQuestion {
    pub(super) mutation: Option<Mutation>,
    /// The only claim to judge.
    pub(super) claim: Option<Claim>,
    /// The seconds that each check may take.
    pub(super) time_limit: Option<u64>,
}

impl OneServerQuestion {
    /// Refuses a claim that no one-server check can break.
    pub(super) fn validated(self) -> Result<OneServerQuestion, Usage> {
        match self.claim.filter(|claim| !CLAIMS.contains(*claim)) {
            Some(claim) => Err(Usage(format!(
                "{claim} concerns several servers; `quorate-model claims {claim}` shows where it is checked"
            ))),
            None => Ok(self),
        }
    }

    fn claims(self) -> ClaimSet {
        self.claim.map_or(CLAIMS, |claim| ClaimSet::of(&[claim]))
    }

    fn answer(self, check: &OneServerCheck) -> OneServerResult {
        let time = self.time_limit.map_or(Duration::MAX, Duration::from_secs);
        let limits = Limits { claims: self.claims(), time, ..Limits::default() };
        one_server::check(*check, &Guards::of(self.mutation), &limits)
    }

    /// Runs the checks, and prints each result at once.
    pub(super) fn check(
        self,
        checks: &[OneServerCheck],
        threads: usize,
        verbose: bool,
    ) -> Vec<OneServerResult> {
        let columns = Columns([
            ("one server", Text(longest(checks.iter().map(|check| check.name)))),
            ("verdict", Text("INCOMPLETE".len())),
            ("states", Number(9)),
            ("inputs", Number(11)),
            ("seconds", Number(7)),
        ]);
        if !checks.is_empty() {
            columns.print_header();
        }

        let bar = spinner();
        let check = |check: &OneServerCheck| {
            bar.set_message(check.name);
            self.answer(check)
        };
        in_parallel(threads, checks, check, |result| {
            bar.suspend(|| print_row(&columns, result, verbose))
        })
    }

    /// What is unexpected about this result.
    fn complaint(self, result: &OneServerResult) -> Option<String> {
        let states = result.states;
        let pinned = result.check.pinned;
        if let Some(run) = &result.violation {
            let claim = run.failure(run.findings[0].claim);
            let steps = counted(run.steps.len() - 1, "step");
            Some(format!("is VIOLATED: {claim} fails after {steps}"))
        } else if result.has_outgrown() {
            Some(format!(
                "is INCOMPLETE: it has stopped at {states} states, far more than the pinned {pinned}"
            ))
        } else if result.is_incomplete {
            Some(format!(
                "is INCOMPLETE: {}",
                interruption::cause().unwrap_or("it has reached its time limit")
            ))
        } else if states != pinned && self.mutation.is_none() {
            // The count is pinned only for the sound rules: a mutant has states of its own.
            Some(format!("has {states} unique states, but {pinned} are pinned"))
        } else {
            None
        }
    }

    /// Prints the shortest violation and every unexpected result, and returns the exit code.
    pub(super) fn conclude(self, results: &[OneServerResult]) -> u8 {
        say!("");
        if let Some((check, run)) = shortest(results) {
            self.print_violation(check, run);
        }

        let mut code = AS_DECLARED;
        for result in results {
            if let Some(complaint) = self.complaint(result) {
                say_folded!("{} {complaint}", result.check.name);
                code = code.max(if result.is_incomplete { INCOMPLETE } else { VIOLATED });
            }
        }
        if code != AS_DECLARED {
            return code;
        }

        let is_whole =
            one_server::first().iter().all(|it| results.iter().any(|r| r.check.name == it.name));
        let never_given =
            OneServerResult::never_given(results).into_iter().map(|it| format!("gets {it}"));
        let never_happened =
            OneServerResult::never_happened(results).into_iter().map(str::to_owned);
        let missing = Vec::from_iter(never_given.chain(never_happened));
        if is_whole && self.mutation.is_none() && !missing.is_empty() {
            say_folded!(
                "There is no one-server check in which the server {}",
                missing.join(", or ")
            );
            return VIOLATED;
        }

        self.print_success(results, is_whole);
        AS_DECLARED
    }

    /// Prints the run, and the command that opens it.
    fn print_violation(self, check: &OneServerCheck, run: &OneServerRun) {
        let mut claim = run.failure(run.findings[0].claim);
        claim[..1].make_ascii_uppercase();
        say_folded!("{claim} fails in {}:", check.name);
        say!("{}\n\nSee it in a browser:", folded(&self.walk(check, run).narration()));

        let mutant = self.mutation.map(|it| format!(" --mutant {}", it.name()));
        let only = self.claim.map(|claim| format!(" --claim {claim}"));
        let options = mutant.unwrap_or_default() + &only.unwrap_or_default();
        say!("{PROGRAM} explore {}{options} --steps {}\n", check.name, joined(&run.route, ","));
    }

    fn print_success(self, results: &[OneServerResult], is_whole: bool) {
        let steps = grouped(results.iter().map(|result| result.steps).sum());
        say!("{} as expected: {steps} inputs judged", counted(results.len(), "one-server check"));

        let scope = if is_whole {
            "This holds for each server, in clusters of up to seven, within the bounds that -v prints."
        } else {
            "Each check takes only some kinds of input. -v lists them, and what has happened."
        };
        say_folded!("{scope}");

        if let Some(name) = self.mutation.map(Mutation::name) {
            let what = self
                .claim
                .map_or("breaks no claim".to_owned(), |it| format!("does not break {it}"));
            say_folded!(
                "Warning: {name} {what} here. `quorate-model check one-server --mutant {name}` tries all checks and claims."
            );
        }
    }

    /// The results for `--json`.
    pub(super) fn rows(self, results: &[OneServerResult]) -> Vec<Value> {
        let row = |result: &OneServerResult| {
            let violation = result.violation.as_ref().map(|run| {
                let claims: Vec<_> = run.findings.iter().map(|it| it.claim.name()).collect();
                json!({ "claims": claims, "steps": run.steps.len() - 1, "route": joined(&run.route, ",") })
            });
            json!({
                "name": result.check.name,
                "verdict": result.verdict(),
                "as_declared": self.complaint(result).is_none(),
                "bounds": result.check.bounds(),
                "states": result.states,
                "inputs": result.steps,
                "seconds": result.seconds,
                "happened": result.happened(),
                "violation": violation,
            })
        };
        results.iter().map(row).collect()
    }

    pub(super) fn walk(self, check: &OneServerCheck, run: &OneServerRun) -> OneServerWalk {
        OneServerWalk::of(check, self.mutation, self.claim, run.clone())
    }

    /// The run with these steps, under the rules of this release.
    pub(super) fn follow(
        self,
        name: &str,
        route: &[u64],
        release: Option<Release>,
    ) -> Result<OneServerWalk, Usage> {
        let [check] = named(name)?[..] else {
            return Err(Usage(
                "--steps belong to a single check: name it, as `check` prints it".to_owned(),
            ));
        };

        let rules = Guards::of(self.mutation).as_in(release);
        let run = OneServerRun::follow(check, &rules, self.claims(), route).map_err(|at| {
            let advice = "copy the whole command that `check` prints";
            Usage(format!("number {} of --steps is missing or not possible: {advice}", at + 1))
        })?;
        Ok(self.walk(&check, &run).with_note_of(release))
    }

    /// The first violation in the checks of this name.
    pub(super) fn find(self, name: &str) -> Result<OneServerWalk, Usage> {
        let checks = named(name)?;

        let bar = spinner();
        let mut is_incomplete = false;
        for check in &checks {
            bar.set_message(check.name);
            let result = self.answer(check);
            is_incomplete |= result.is_incomplete;
            if let Some(run) = &result.violation {
                return Ok(self.walk(check, run));
            }
        }

        let why = if is_incomplete {
            format!("{name} is incomplete, and has found no violation: `check` says why")
        } else {
            format!(
                "no claim fails in {name}, so there is no run to show: choose a --mutant that it catches"
            )
        };
        Err(Usage(why))
    }
}

fn print_row(columns: &Columns<5>, result: &OneServerResult, verbose: bool) {
    columns.print([
        result.check.name.to_owned(),
        result.verdict().to_owned(),
        grouped(result.states),
        grouped(result.steps),
        format!("{:.1}", result.seconds),
    ]);

    if verbose {
        say_folded!("   {}", result.check.bounds());
        let happened = result.happened();
        if !happened.is_empty() {
            say_folded!("   Seen in some run: the server {}.", happened.join(", "));
        }
    }
}

/// The shortest violation among these results.
pub(super) fn shortest(results: &[OneServerResult]) -> Option<(&OneServerCheck, &OneServerRun)> {
    let violations = results.iter().filter_map(|it| Some((&it.check, it.violation.as_ref()?)));
    violations.min_by_key(|(_, run)| run.steps.len())
}
