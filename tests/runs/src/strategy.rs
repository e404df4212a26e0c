//! Generates random runs, and shrinks a failing one.
//!
//! The vectors of proptest shrink by one element at a time, which is too slow for thousands of
//! steps. This module first removes long stretches of steps, and then makes the numbers of the
//! remaining ones smaller.

use std::ops::Range;

use proptest::prelude::{Rng, RngExt, Strategy};
use proptest::strategy::{NewTree, ValueTree};
use proptest::test_runner::TestRunner;
use quorate_lab::simulation::{Scenario, SimulationTrace, TraceStep, Verb};

/// Generates random runs of a cluster.
#[derive(Clone, Debug)]
pub struct Traces {
    /// The number of servers.
    pub servers: usize,
    /// The number of steps in a run.
    pub steps: Range<usize>,
    /// The kind of run. It decides which verbs can occur.
    pub scenario: Scenario,
}

impl Strategy for Traces {
    type Tree = TraceTree;
    type Value = SimulationTrace;

    fn new_tree(&self, runner: &mut TestRunner) -> NewTree<Self> {
        let rng = runner.rng();
        let length = rng.random_range(self.steps.clone());
        let mut steps = Vec::with_capacity(length);
        while steps.len() < length {
            let episode = rng.random_range(20..200).min(length - steps.len());
            let mood = Mood::random(self.scenario, rng);
            if rng.random_range(0..2) == 0 {
                steps.push(TraceStep { verb: Verb::HealAll, who: 0, size: 0, draw: 0 });
            }
            steps.extend((0..episode).map(|_| mood.step(self.servers, rng)));
        }
        Ok(TraceTree::new(steps))
    }
}

/// How often each verb occurs during one episode of a run. In each episode some verbs never occur
/// and others occur often. This reaches more states than one mixture for the whole run.
struct Mood {
    weights: Vec<(Verb, u32)>,
    total: u32,
}

impl Mood {
    fn random(scenario: Scenario, rng: &mut impl Rng) -> Mood {
        let mut weigh = |verb: &Verb| {
            let often = match rng.random_range(0..4) {
                0 => 0,
                1 | 2 => 1,
                _ => 4,
            };
            // Nothing happens without messages and time, so these verbs always occur.
            let least = u32::from(matches!(verb, Verb::Deliver | Verb::ElapseAll));
            (*verb, scenario.weight(*verb) * least.max(often))
        };
        let drawn = Verb::ALL.iter().filter(|verb| scenario.weight(**verb) > 0);
        let weights: Vec<_> = drawn.map(&mut weigh).collect();
        let total = weights.iter().map(|(_, weight)| weight).sum();
        Mood { weights, total }
    }

    fn step(&self, servers: usize, rng: &mut impl Rng) -> TraceStep {
        let mut at = rng.random_range(0..self.total);
        let mut drawn = Verb::Deliver;
        for (verb, weight) in &self.weights {
            drawn = *verb;
            if at < *weight {
                break;
            }
            at -= weight;
        }
        let who = rng.random_range(0..servers as u8);
        TraceStep { verb: drawn, who, size: rng.random(), draw: rng.random() }
    }
}

/// A run that is being shrunk.
#[derive(Clone, Debug)]
pub struct TraceTree {
    /// The shortest failing run so far.
    steps: Vec<TraceStep>,
    /// The shorter or simpler run that is being tried.
    candidate: Option<Vec<TraceStep>>,
    next: Attempt,
}

/// The next attempt to shrink the run.
#[derive(Clone, Copy, Debug)]
enum Attempt {
    /// Remove the `length` steps before `end`. `progress` says whether any removal has succeeded in
    /// the current pass over the steps.
    LeaveOut {
        length: usize,
        end: usize,
        progress: bool,
    },
    /// Make the step at `at` smaller in one of several ways.
    Simplify {
        at: usize,
        way: usize,
        progress: bool,
    },
    Nothing,
}

/// The number of ways to make a step smaller.
const WAYS: usize = 7;

impl TraceTree {
    fn new(steps: Vec<TraceStep>) -> TraceTree {
        let length = steps.len().div_ceil(2);
        let next = Attempt::LeaveOut { length, end: steps.len(), progress: false };
        TraceTree { steps, candidate: None, next }
    }

    /// Finds the next candidate. None if every attempt has been made.
    fn propose(&mut self) -> Option<Vec<TraceStep>> {
        loop {
            match self.next {
                Attempt::LeaveOut { end: 0, length, progress } => {
                    self.next = after_pass(length, progress, self.steps.len());
                }
                Attempt::LeaveOut { length, end, progress } => {
                    let start = end.saturating_sub(length);
                    self.next = Attempt::LeaveOut { length, end: start, progress };
                    return Some([&self.steps[..start], &self.steps[end..]].concat());
                }
                Attempt::Simplify { at, progress, .. } if at == self.steps.len() => {
                    self.next =
                        if progress { leave_out_one(self.steps.len()) } else { Attempt::Nothing };
                }
                Attempt::Simplify { at, way, progress } => {
                    let (at_next, way_next) =
                        if way + 1 < WAYS { (at, way + 1) } else { (at + 1, 0) };
                    self.next = Attempt::Simplify { at: at_next, way: way_next, progress };
                    let simpler = simplified(self.steps[at], way);
                    if simpler != self.steps[at] {
                        let mut steps = self.steps.clone();
                        steps[at] = simpler;
                        return Some(steps);
                    }
                }
                Attempt::Nothing => return None,
            }
        }
    }

    fn try_next(&mut self) -> bool {
        self.candidate = self.propose();
        self.candidate.is_some()
    }
}

/// The next attempt after a pass over all steps. Tries shorter stretches, then single steps again
/// if that helped, and finally smaller numbers.
fn after_pass(length: usize, progress: bool, steps: usize) -> Attempt {
    match (length, progress) {
        (0 | 1, false) => Attempt::Simplify { at: 0, way: 0, progress: false },
        (0 | 1, true) => leave_out_one(steps),
        (length, _) => {
            Attempt::LeaveOut { length: length.div_ceil(2), end: steps, progress: false }
        }
    }
}

fn leave_out_one(steps: usize) -> Attempt {
    Attempt::LeaveOut { length: 1, end: steps, progress: false }
}

fn simplified(step: TraceStep, way: usize) -> TraceStep {
    let TraceStep { who, size, draw, .. } = step;
    match way {
        0 => TraceStep { draw: 0, ..step },
        1 => TraceStep { size: 0, ..step },
        2 => TraceStep { size: size / 2, ..step },
        3 => TraceStep { size: size.saturating_sub(1), ..step },
        4 => TraceStep { who: 0, ..step },
        5 => TraceStep { who: who.saturating_sub(1), ..step },
        _ => TraceStep { draw: draw / 2, ..step },
    }
}

impl ValueTree for TraceTree {
    type Value = SimulationTrace;

    fn current(&self) -> SimulationTrace {
        SimulationTrace(self.candidate.as_ref().unwrap_or(&self.steps).clone())
    }

    /// The candidate fails too, so it replaces the run.
    fn simplify(&mut self) -> bool {
        if let Some(candidate) = self.candidate.take() {
            self.steps = candidate;
            match &mut self.next {
                Attempt::LeaveOut { progress, .. } => *progress = true,
                Attempt::Simplify { at, way, progress } => {
                    *progress = true;
                    // Try the same step again, starting with its first way.
                    *at -= usize::from(*way == 0);
                    *way = 0;
                }
                Attempt::Nothing => {}
            }
        }
        self.try_next()
    }

    /// The candidate does not fail, so the next one is tried.
    fn complicate(&mut self) -> bool {
        self.try_next()
    }
}
