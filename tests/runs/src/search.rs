//! Tries many random runs of a setup, and shrinks the first one that fails.

use std::cell::{Cell, RefCell};
use std::ops::Range;

use proptest::test_runner::{
    Config, FileFailurePersistence, RngAlgorithm, RngSeed, TestCaseError, TestError, TestRng,
    TestRunner,
};
use quorate_lab::simulation::report::tell;
use quorate_lab::simulation::{
    ClusterState, EventCounts, FailedRun, Finding, Settled, Setup, SimulationTrace, Watch, run,
};
use quorate_test_seed::with_chosen_seeds;

use crate::strategy::Traces;

/// The most runs that shrinking may try.
const SHRINKING: u32 = 20_000;

/// How far a failing run is shrunk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Shrink {
    /// Until no step can be left out or made smaller. This takes about a thousand runs.
    Fully,
    /// Until one shorter run fails too.
    Once,
}

/// How many runs to try, and how long they are.
#[derive(Clone, Debug)]
pub struct Search {
    /// The cluster, its faults and its rules.
    pub setup: Setup,
    /// The number of runs.
    pub runs: u32,
    /// The number of steps in each run.
    pub steps: Range<usize>,
}

/// The statistics of runs in which every claim held.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Seen {
    /// How often each kind of event happened, over all runs.
    pub counts: EventCounts,
    /// How each run came to rest, if its scenario ends that way.
    pub settled: Vec<Settled>,
}

/// A run in which a claim broke.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Counterexample {
    /// The steps that are left after shrinking.
    pub trace: SimulationTrace,
    /// The failure that they show.
    pub failure: FailedRun,
    /// The number of successful runs before this one.
    pub held: u32,
    /// The number of steps before shrinking.
    pub steps_before: usize,
    /// The number of runs that shrinking tried.
    pub attempts: u32,
}

impl Counterexample {
    /// Shrinks a run that breaks the only claim of this setup. Tries a thousand random runs.
    ///
    /// # Panics
    /// If the claim holds in all of them, or if the setup does not watch exactly one claim.
    #[must_use]
    pub fn to_claim_of(setup: Setup, shrink: Shrink) -> Counterexample {
        let Watch::Only(claim) = setup.watch else { panic!("{setup} must name one claim") };
        let found = Search { setup, runs: 1000, steps: 100..900 }.finds(shrink);
        let Some(found) = found else { panic!("{setup}: no run broke {claim}") };
        println!(
            "{setup}: {claim} after {} runs, shrunk from {} to {} steps in {} attempts",
            found.held,
            found.steps_before,
            found.trace.0.len(),
            found.attempts
        );
        assert!(found.failure.found.contains(Finding::Claim(claim)), "{:?}", found.failure);
        found
    }

    /// The story of the run, and a command that walks through it. Writes the run to a temporary
    /// file for that command.
    #[must_use]
    pub fn report(&self, setup: &Setup) -> String {
        let mutant = setup.mutation.map_or(String::new(), |mutant| format!("-{}", mutant.name()));
        let name = format!("quorate-{:?}-{}{mutant}.trace", setup.scenario, setup.servers);
        let path = std::env::temp_dir().join(name);
        let file = path.display();
        let story = tell(setup, &self.trace, final_state);
        let lost = match std::fs::write(&path, self.trace.file(setup)) {
            Ok(()) => String::new(),
            Err(error) => format!(", once it is there (writing it: {error})"),
        };
        format!(
            "{story}\nTo walk through it in a browser{lost}:\n\
             cargo run --release -p quorate-model -- explore --trace {file}\n"
        )
    }
}

/// One line for each server.
fn final_state(cluster: ClusterState) -> String {
    let lines = cluster.servers.iter().map(|server| {
        let node = &server.node;
        format!(
            "n{}: {} in term {}, last index {}, commit index {}\n",
            node.id(),
            node.role().name(),
            node.current_term(),
            node.log().last().index,
            node.commit_index()
        )
    });
    lines.collect()
}

impl Search {
    /// Requires that every run succeeds: first the earlier failures whose seeds are in
    /// `regressions`, then random runs. `QUORATE_SCALE` multiplies their number.
    ///
    /// Tests demand that rare events have happened, and other runs may lack such an event by chance.
    /// So the usual runs are the same every time, and `QUORATE_SEED` adds as many others.
    ///
    /// # Panics
    /// With a report on the shortest failing run, or if `QUORATE_SEED` is not a number.
    #[must_use]
    pub fn holds(&self, regressions: &'static str) -> Seen {
        let mut all = Seen::default();
        for seed in with_chosen_seeds([1]) {
            let seen = self.holds_under(seed, regressions);
            all.counts.absorb(&seen.counts);
            all.settled.extend(seen.settled);
        }
        all
    }

    fn holds_under(&self, seed: u64, regressions: &'static str) -> Seen {
        let scale = std::env::var("QUORATE_SCALE").ok().and_then(|text| text.parse().ok());
        let persistence = FileFailurePersistence::Direct(regressions);
        let config = Config {
            cases: self.runs * scale.unwrap_or(1),
            max_shrink_iters: SHRINKING,
            failure_persistence: Some(Box::new(persistence)),
            rng_seed: RngSeed::Fixed(seed),
            ..Config::default()
        };
        match self.explore(&mut TestRunner::new(config), Shrink::Fully) {
            Ok(seen) => seen,
            Err(counterexample) => panic!("{}", counterexample.report(&self.setup)),
        }
    }

    /// Looks for a failing run. Always tries the same runs in the same order.
    #[must_use]
    pub fn finds(&self, shrink: Shrink) -> Option<Counterexample> {
        let config = Config {
            cases: self.runs,
            max_shrink_iters: SHRINKING,
            failure_persistence: None,
            ..Config::default()
        };
        let rng = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
        self.explore(&mut TestRunner::new_with_rng(config, rng), shrink).err()
    }

    fn explore(&self, runner: &mut TestRunner, shrink: Shrink) -> Result<Seen, Counterexample> {
        let seen = RefCell::new(Seen::default());
        let (held, attempts, steps_before) = (Cell::new(0), Cell::new(0), Cell::new(None));
        let Setup { servers, scenario, .. } = self.setup;
        let traces = Traces { servers, steps: self.steps.clone(), scenario };
        let has_shrunk = Cell::new(false);
        let outcome = runner.run(&traces, |trace| {
            if shrink == Shrink::Once && has_shrunk.get() {
                return Ok(());
            }
            let ran = run(&self.setup, &trace);
            if steps_before.get().is_some() {
                attempts.set(attempts.get() + 1);
            }
            match ran {
                Ok(ran) => {
                    held.set(held.get() + u32::from(steps_before.get().is_none()));
                    let mut seen = seen.borrow_mut();
                    seen.counts.absorb(&ran.counts);
                    seen.settled.extend(ran.settled);
                    Ok(())
                }
                Err(failure) => {
                    has_shrunk.set(Some(trace.0.len()) < steps_before.get());
                    steps_before.set(steps_before.get().or(Some(failure.steps)));
                    Err(TestCaseError::fail(failure.to_string()))
                }
            }
        });
        let trace = match outcome {
            Ok(()) => return Ok(seen.into_inner()),
            Err(TestError::Fail(_, trace)) => trace,
            Err(TestError::Abort(reason)) => unreachable!("no run is rejected: {reason}"),
        };
        match (run(&self.setup, &trace), steps_before.get()) {
            (Err(failure), Some(steps_before)) => Err(Counterexample {
                trace,
                failure,
                held: held.get(),
                steps_before,
                attempts: attempts.get(),
            }),
            (Ok(_), _) | (Err(_), None) => unreachable!("a run depends on its trace alone"),
        }
    }
}
