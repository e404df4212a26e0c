//! Finds a disruption: a run in which a term ends although a quorum keeps hearing its leader.
//!
//! The search elects a leader, and then takes random steps of clocks, heartbeats and pre-votes.

use crate::execution::Execution;
use crate::formula::Thing;
use crate::phantom::{Taken, shortened, steered, take_at_random};
use crate::runs::{AbstractMachine, Refutation, Xorshift};
use crate::theory::Theory;
use crate::universe::UniverseSize;

/// The steps of the search, each with a further condition that keeps the runs short.
const STEERED: [(&str, &str); 8] = [
    ("raise_term", "led(t)"),
    ("tick", "(all k: k < i implies k <= now) and (some m: in_contact(m, i))"),
    ("hear", "n != leader(t) and i = now and h <= now"),
    ("restart", "e = empty and j <= now"),
    ("poll", "l = empty and led(term(c)) and idle(c) and elected(term(c)) < now"),
    ("pre_vote", "led(t)"),
    ("tally", "led(t)"),
    ("campaign", "led(term(c)) and idle(c)"),
];

/// How many runs a search needs at most, with a wide margin, and how many steps each tries.
const RUNS: u64 = 2_000;
const LENGTH: usize = 60;

/// A run that breaks the theorem NonDisruption.
#[derive(Clone, Debug)]
pub struct Disruption {
    /// The obligation that the run refutes on its way, and all steps of the run.
    pub run: Refutation,
    /// What each step does, in the words of the page.
    pub about: Vec<String>,
}

impl Disruption {
    /// The theorem that a disruption breaks.
    pub const THEOREM: &str = "NonDisruption";

    /// How many instants an election timeout lasts in the run.
    pub const TIMEOUT: usize = 2;

    /// The guards without which the search finds a disruption.
    pub const RULES: &[&str] = &[
        "promise_on_contact",
        "promise_on_restart",
        "promise_permits_pre_vote",
        "leader_may_vote",
        "counts_pre_vote",
        "tally_pre_votes",
    ];

    /// Tries random runs of three servers.
    ///
    /// # Panics
    /// If the page lacks a step that the search takes.
    #[must_use]
    pub fn find(theory: &Theory) -> Option<Disruption> {
        let steered = steered(theory, STEERED);
        let machine = AbstractMachine::new(&steered);
        let plain = AbstractMachine::new(theory);

        let size = UniverseSize::timed(3, 3, vec![vec![0b111]]);
        let mut elected = Execution::new(&plain, UniverseSize { promise: Self::TIMEOUT, ..size });
        elected.use_pre_vote();
        let mut steps = election(elected.universe.entry(0, 1, None));
        for (name, given) in &steps {
            elected.take(name, given).ok()?;
        }

        // The further conditions need a leader, so they apply only after the election.
        let elected =
            Execution { machine: &machine, values: vec![0; machine.variables], ..elected };
        let disrupting =
            (1..=RUNS).find_map(|seed| search(elected.clone(), &mut Xorshift(seed)))?;
        steps.extend(disrupting);

        let (run, about) = shortened(&plain, elected, steps, Self::THEOREM)?;
        Some(Disruption { run, about })
    }
}

/// The first two servers elect the first one, which creates this log.
fn election(first: Thing) -> Vec<Taken<'static>> {
    let round = |more| vec![("c", 0), ("t", 0), ("i", Disruption::TIMEOUT), ("l", 0), more];
    vec![
        ("tick", vec![("i", Disruption::TIMEOUT)]),
        ("poll", vec![("c", 0), ("l", 0)]),
        ("pre_vote", round(("n", 0))),
        ("pre_vote", round(("n", 1))),
        ("tally", round(("Q", 0b011))),
        ("campaign", vec![("c", 0), ("t", 1)]),
        ("vote", vec![("c", 0), ("t", 1), ("l", 0), ("n", 1)]),
        ("elect", vec![("c", 0), ("t", 1), ("l", 0), ("y", first), ("Q", 0b011)]),
    ]
}

/// One random run up to the first campaign. Returns its steps if that campaign is a disruption.
fn search<'m>(mut walk: Execution<'m>, random: &mut Xorshift) -> Option<Vec<Taken<'m>>> {
    let mut steps = Vec::new();
    for _ in 0..LENGTH {
        let (name, _) = STEERED[random.below(STEERED.len())];
        let Some(step) = take_at_random(&mut walk, name, random) else { continue };
        steps.push(step);
        if name == "campaign" {
            return walk.breaks(Disruption::THEOREM).then_some(steps);
        }
    }
    None
}
