//! Finds a phantom leader: a run in which a leader serves a read by its lease although a later leader
//! exists. Each guard about leases has such a run once it is left out.
//!
//! The search takes random steps of elections and clocks, and tries a lease read after each. It then
//! removes every step that the run does not need.

use crate::execution::Execution;
use crate::formula::{Meaning, Thing};
use crate::reader::{Free, Scope};
use crate::runs::{AbstractMachine, Refutation, Xorshift};
use crate::theory::{Precondition, Theory};
use crate::universe::UniverseSize;

/// The theorem that a phantom leader breaks.
pub const THEOREM: &str = "LeaseExclusive";

/// The axiom that stands for the lease's margin. Without it, a lease outlasts a promise.
pub const MARGIN: &str = "Drift";

/// What only leases need: their guards, and the margin.
pub const LEASE_RULES: [&str; 14] = [
    "promise_on_term_change",
    "promise_permits_campaign",
    "promise_permits_vote",
    "promise_on_restart",
    "promise_on_contact",
    "promise_on_leader_lost",
    "lease_start",
    "claims_handover",
    "obeys_timeout_now",
    "lease_until",
    "lease_survives",
    "lease_end",
    "reached_by_quorum",
    MARGIN,
];

/// The steps of the search. Each has a further condition that keeps the runs short, and says whether
/// every run may take it.
const STEERED: [(&str, &str, bool); 10] = [
    ("tick", "all k: k < i implies k <= now", true),
    ("campaign", "not led(t) and (all v: v < t implies v = zero or led(v))", true),
    ("vote", "not led(t)", true),
    ("elect", "not led(t)", true),
    ("hear", "n != leader(t)", true),
    ("hand_over", "t = t", false),
    ("take_over", "not led(t)", false),
    ("restart", "e = empty and j <= now", false),
    ("raise_term", "all v: v < t implies v <= term(n)", false),
    ("lose_leader", "j < promise(n)", false),
];
const LATE_READ: (&str, &str) = ("read", "some u: led(u) and t < u");

/// How many runs a search needs at most, with a wide margin, and how many steps each tries.
pub const RUNS: u64 = 200_000;
const LENGTH: usize = 24;

/// A step with the values of its variables.
pub(crate) type Taken<'t> = (&'t str, Vec<(&'t str, Thing)>);

/// A run that ends with a phantom leader.
#[derive(Clone, Debug)]
pub struct Phantom {
    /// The obligation that the run refutes on its way, and all steps of the run.
    pub run: Refutation,
    /// What each step does, in the words of the page.
    pub about: Vec<String>,
    /// How many instants a lease lasts. A promise lasts one.
    pub lease: usize,
}

/// Tries this many random runs for a phantom leader.
///
/// # Panics
/// If the page lacks a step that the search takes.
#[must_use]
pub fn find(theory: &Theory, runs: u64) -> Option<Phantom> {
    let conditions = STEERED.map(|(name, text, _)| (name, text));
    let steered = steered(theory, conditions.into_iter().chain([LATE_READ]));
    let machine = AbstractMachine::new(&steered);
    let plain = AbstractMachine::new(theory);

    let lease = if theory.axioms.iter().any(|axiom| axiom.name == MARGIN) { 1 } else { 2 };
    let size = UniverseSize { lease, instants: 4, ..UniverseSize::timed(3, 4, vec![vec![0b111]]) };
    let mut walk = Execution::new(&machine, size);

    // No disk gets entries here, so each leader's log is its first entry.
    for term in 1..walk.universe.things("Term") {
        walk.universe.entry(0, term, None);
    }

    let steps = (1..=runs).find_map(|seed| search(&mut walk, &mut Xorshift(seed)))?;
    let (run, about) = shortened(&plain, walk, steps, THEOREM)?;
    Some(Phantom { run, about, lease })
}

/// The steps that the run needs to break the theorem, and what each does. Only the conditions of `plain`
/// count here.
pub(crate) fn shortened<'m>(
    plain: &'m AbstractMachine<'m>,
    walk: Execution<'m>,
    mut steps: Vec<Taken<'m>>,
    theorem: &str,
) -> Option<(Refutation, Vec<String>)> {
    let mut run = Execution { machine: plain, values: vec![0; plain.variables], ..walk };
    while let Some(shorter) =
        (0..steps.len()).rev().find_map(|at| without(&mut run, &steps, at, theorem))
    {
        steps = shorter;
    }

    run.rewind();
    let mut obligation = None;
    let mut shown = Vec::new();
    let mut about = Vec::new();
    for (name, given) in &steps {
        run.take(name, given).ok()?;
        if obligation.is_none()
            && let Some(conjunct) = run.false_invariant()
        {
            obligation = Some(format!("{name}.{conjunct}"));
        }

        let step = plain.step(name);
        step.assign(given, &mut run.values);
        shown.push(step.shown(&run.values, &run.universe));
        about.push(step.step.about.clone());
    }
    Some((Refutation { obligation: obligation?, steps: shown }, about))
}

/// The theory with a further condition for each of these steps.
pub(crate) fn steered<'a>(
    theory: &Theory,
    conditions: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Theory {
    let mut steered = theory.clone();
    for (name, text) in conditions {
        let formula = steered.names.formula(text, &mut Scope::new(), Free::Keep);
        let formula = formula.expect("the condition uses the names of the page");
        let step = steered.steps.iter_mut().find(|step| step.name == name);
        step.expect("the page has the step").conditions.push(Precondition { guard: None, formula });
    }
    steered
}

/// One random run. Each run has its own odds for each kind of step.
fn search<'m>(walk: &mut Execution<'m>, random: &mut Xorshift) -> Option<Vec<Taken<'m>>> {
    walk.rewind();
    let odds = draw_odds(random);

    let mut steps = Vec::new();
    for _ in 0..LENGTH {
        let mut tries = 0..LENGTH;
        let step =
            tries.find_map(|_| take_at_random(walk, odds[random.below(odds.len())], random))?;
        steps.push(step);

        let mut reader = walk.clone();
        if let Some(read) = take_at_random(&mut reader, "read", random)
            && let Some(answer) = take_at_random(&mut reader, "answer_by_lease", random)
            && reader.breaks(THEOREM)
        {
            steps.extend([read, answer]);
            return Some(steps);
        }
    }
    None
}

/// The names of the steps that a run may take. A name appears more often to make its step more likely.
fn draw_odds(random: &mut Xorshift) -> Vec<&'static str> {
    let mut odds = Vec::new();
    for (name, _, always) in STEERED {
        if always || random.below(2) == 0 {
            let most = if matches!(name, "vote" | "elect" | "hear") { 12 } else { 4 };
            odds.extend(std::iter::repeat_n(name, 1 + random.below(most)));
        }
    }
    odds
}

/// Takes this step with random values, if it is possible and changes something.
pub(crate) fn take_at_random<'m>(
    walk: &mut Execution<'m>,
    name: &str,
    random: &mut Xorshift,
) -> Option<Taken<'m>> {
    let step = walk.machine.step(name);
    let mut start = |_: &str, number: usize| random.below(number);
    if !step.search.find(&mut walk.values, &walk.universe, &mut start) {
        return None;
    }

    let given = step.parameters.iter().map(|(number, it)| (&*it.name, walk.values[*number]));
    let given = given.collect();
    step.change(&mut walk.values, &mut walk.universe);
    Some((&step.step.name, given))
}

/// The run without one of its steps, if it still breaks the theorem.
fn without<'t>(
    run: &mut Execution<'_>,
    steps: &[Taken<'t>],
    at: usize,
    theorem: &str,
) -> Option<Vec<Taken<'t>>> {
    let mut shorter = steps.to_vec();
    shorter.remove(at);
    run.rewind();
    let is_possible = shorter.iter().all(|(name, given)| run.take(name, given).is_ok());
    if is_possible && run.breaks(theorem) { Some(shorter) } else { None }
}
