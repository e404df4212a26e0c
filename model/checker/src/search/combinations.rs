//! Finds out which features are checked together.
//!
//! Bounds alone do not show that: a slice may allow a snapshot that no follower ever needs. So a
//! combination counts only if a run of the slice shows all of its features at work. Seeded random
//! runs look for one. The exhaustive search of the slice contains each of these runs.

use std::collections::BTreeMap;

use quorate_spec::{Node, Term};
use quorate_testbed::draws::Draws;
use quorate_testbed::rules::guards::Guards;
use stateright::Model;

use crate::search::parallel::in_parallel;
use crate::search::shortest::Trace;
use crate::state_space::action::Action;
use crate::state_space::feature::{Feature, RunStep};
use crate::state_space::model::SliceModel;
use crate::state_space::slice::Slice;
use crate::state_space::state::Budget;

/// The combinations of three features in which real systems had bugs, or the rules meet closely.
pub(crate) const TRIPLES: [[Feature; 3]; 6] = {
    use Feature::*;
    [
        [Changes, Leases, Transfers],
        [Window, Crashes, Snapshots],
        [Window, Commands, LateMessages],
        [Crashes, Snapshots, Changes],
        [Changes, Reads, Transfers],
        [Leases, Transfers, LateMessages],
    ]
};

/// How many steps the search takes in one slice before it gives up.
const STEPS: usize = 160_000;

/// How many steps one random run adds to the beginning of an earlier run.
const STRIDE: usize = 16;

/// Some features, and the slices that show all of them at work in one run.
pub struct Combination {
    /// Two or three features.
    pub features: Vec<Feature>,
    /// The slices, in the order in which they were given.
    pub slices: Vec<&'static str>,
}

impl Combination {
    /// Whether `check` must cover this combination. The others are costly, and may wait for
    /// `check --all`.
    #[must_use]
    pub fn is_for_first_check(&self) -> bool {
        let costly = |it: &Feature| matches!(it, Feature::Leases | Feature::FiveVoters);
        self.features.len() == 2 && !self.features.iter().any(costly)
    }

    /// The names of the features, joined by plus signs.
    #[must_use]
    pub fn name(&self) -> String {
        self.features.iter().map(|it| it.name()).collect::<Vec<_>>().join(" + ")
    }
}

/// Every pair of features, and then every one of the `TRIPLES`.
fn required() -> Vec<Vec<Feature>> {
    let mut required = Vec::new();
    for first in Feature::ALL {
        let later = Feature::ALL.into_iter().filter(|second| *second > first);
        required.extend(later.map(|second| vec![first, second]));
    }
    required.extend(TRIPLES.map(Vec::from));
    required
}

/// Every required combination, and which of these slices show it under a node's settings.
#[must_use]
pub fn combinations(slices: &[Slice], threads: usize) -> Vec<Combination> {
    let required = required();
    let wanted: Vec<Features> = required.iter().map(|it| Features::of(it)).collect();
    let slices: Vec<Slice> =
        slices.iter().filter(|it| it.runs_a_node() && !it.actors).copied().collect();
    let shown =
        in_parallel(threads, &slices, |slice| Runs::search(*slice, &wanted).shown(), |_| {});

    let combination = |(features, set): (Vec<Feature>, &Features)| {
        let shows = |(_, shown): &(&Slice, &Vec<Features>)| shown.iter().any(|it| it.has(*set));
        let slices = slices.iter().zip(&shown).filter(shows).map(|(slice, _)| slice.name);
        Combination { features, slices: slices.collect() }
    };
    required.into_iter().zip(&wanted).map(combination).collect()
}

/// A run of the slice in which all of these features are at work, and from which no single step can
/// be left out. `None` if the search finds no run.
#[must_use]
pub fn example(slice: Slice, features: &[Feature]) -> Option<Trace> {
    let wanted = Features::of(features);
    let Runs { model, kept, .. } = Runs::search(slice, &[wanted]);
    let mut best = kept.into_iter().find(|run| run.at_work().has(wanted))?;

    while let Some(shorter) = best.shortened(&model, wanted) {
        best = shorter;
    }
    Some(best.trace)
}

/// A set of features, one bit for each.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
struct Features(u16);

impl Features {
    fn of(features: &[Feature]) -> Features {
        Features(features.iter().fold(0, |bits, feature| bits | 1 << *feature as u16))
    }

    fn has(self, other: Features) -> bool {
        self.0 & other.0 == other.0
    }
}

/// A run, and the features that have been at work up to each of its steps.
struct Run {
    trace: Trace,
    features: Vec<Features>,
}

impl Run {
    fn at_work(&self) -> Features {
        self.features.last().copied().unwrap_or_default()
    }

    fn progress(&self) -> RunProgress {
        let end = self.trace.end();
        let nodes = || end.servers.iter().map(|server| &server.node);
        let backlog = |node: &Node| {
            let matched = node.leadership()?.peers.values().map(|peer| peer.match_index).min()?;
            Some(node.log().last().index.0 - matched.0)
        };
        let term = nodes().map(Node::current_term).max().unwrap_or_default();
        let backlog = nodes().filter_map(backlog).max().unwrap_or(0);
        RunProgress { features: self.at_work(), budget: end.budget, term, backlog }
    }

    fn beginning(&self, steps: usize) -> Run {
        let trace = Trace {
            initial: self.trace.initial.clone(),
            steps: self.trace.steps[..steps].to_vec(),
        };
        Run { trace, features: self.features[..steps].to_vec() }
    }

    /// The run without the last step that the wanted features do not need, if it has such a step.
    fn shortened(&self, model: &SliceModel, wanted: Features) -> Option<Run> {
        (0..self.trace.steps.len())
            .rev()
            .map(|step| self.without_step(model, step))
            .find(|shorter| shorter.at_work().has(wanted))
    }

    /// The run without this step, and without the later steps that are then not enabled.
    fn without_step(&self, model: &SliceModel, left_out: usize) -> Run {
        let mut shorter = self.beginning(left_out);
        for (action, _) in &self.trace.steps[left_out + 1..] {
            if shorter.enabled_actions(model).contains(action) {
                shorter.take(model, *action);
            }
        }
        shorter
    }

    fn enabled_actions(&self, model: &SliceModel) -> Vec<Action> {
        let mut actions = Vec::new();
        model.actions(self.trace.end(), &mut actions);
        actions
    }

    /// Adds a step, unless the action changes nothing.
    fn take(&mut self, model: &SliceModel, action: Action) {
        let Trace { initial, steps } = &self.trace;
        let before = self.trace.end();
        let Some((after, events)) = model.plain_with_events(before, action) else { return };

        let earlier = steps.iter().rev().nth(1).map_or(initial, |(_, state)| state);
        let step = RunStep { earlier, before, action, events: &events, after: &after };
        let works: Vec<Feature> =
            Feature::ALL.into_iter().filter(|it| it.works_in(model, &step)).collect();

        self.features.push(Features(self.at_work().0 | Features::of(&works).0));
        self.trace.steps.push((action, after));
    }
}

/// What tells runs apart that are worth continuing.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RunProgress {
    /// The features at work so far.
    features: Features,
    /// The requests that are left.
    budget: Budget,
    /// The highest term.
    term: Term,
    /// The most entries that a leader has yet to replicate to one peer.
    backlog: u64,
}

/// The shortest run that was found for each kind of progress.
struct Runs {
    model: SliceModel,
    kept: Vec<Run>,
    /// Positions in `kept`.
    places: BTreeMap<RunProgress, usize>,
}

impl Runs {
    /// Continues the beginnings of kept runs at random, until each wanted set that fits the slice's
    /// bounds has been seen.
    fn search(slice: Slice, wanted: &[Features]) -> Runs {
        let model = SliceModel::new(slice, Guards::sound()).recording();
        let start = Run { trace: Trace::new(model.plain_initial()), features: Vec::new() };
        let mut runs = Runs { model, kept: vec![start], places: BTreeMap::new() };

        let fit: Vec<Feature> = Feature::ALL.into_iter().filter(|it| it.fits(&slice)).collect();
        let fits = |set: &Features| Features::of(&fit).has(*set);
        let mut missing: Vec<Features> = wanted.iter().copied().filter(fits).collect();

        let mut draws = Draws(0);
        for _ in 0..STEPS / STRIDE {
            if missing.is_empty() {
                break;
            }
            runs.continue_one(&mut draws);
            missing.retain(|set| !runs.kept.iter().any(|run| run.at_work().has(*set)));
        }
        runs
    }

    fn continue_one(&mut self, draws: &mut Draws) {
        let mut run = self.draw_beginning(draws);
        for _ in 0..STRIDE {
            let Some(action) = draw_action(&run.enabled_actions(&self.model), draws) else {
                return;
            };
            run.take(&self.model, action);
            self.keep_if_shortest(&run);
        }
    }

    /// A beginning of one of two random runs: the one with more features at work.
    fn draw_beginning(&self, draws: &mut Draws) -> Run {
        let first = &self.kept[draw_index(self.kept.len(), draws)];
        let second = &self.kept[draw_index(self.kept.len(), draws)];
        let parent = std::cmp::max_by_key(first, second, |run| run.at_work().0.count_ones());

        // Half of the runs continue at the end, where the most features have been at work.
        let steps = parent.trace.steps.len();
        parent.beginning(draw_index(2 * steps + 1, draws).min(steps))
    }

    fn keep_if_shortest(&mut self, run: &Run) {
        let steps = run.trace.steps.len();
        let place = *self.places.entry(run.progress()).or_insert(self.kept.len());
        match self.kept.get_mut(place) {
            Some(kept) if steps < kept.trace.steps.len() => *kept = run.beginning(steps),
            Some(_) => {}
            None => self.kept.push(run.beginning(steps)),
        }
    }

    fn shown(&self) -> Vec<Features> {
        self.kept.iter().map(Run::at_work).collect()
    }
}

/// One of these actions, if there are any.
fn draw_action(actions: &[Action], draws: &mut Draws) -> Option<Action> {
    // One draw in three goes to an exchange whose messages all arrive: features need a cluster that works.
    let arrives = |it: &&Action| matches!(it, Action::Exchange(_, _, _, fates) if fates.0 == 0);
    let mut choice: Vec<&Action> = actions.iter().filter(arrives).collect();

    if choice.is_empty() || draws.below(3) > 0 {
        // Drawing the kind first keeps the many fates of a message from crowding out other actions.
        let mut kinds: Vec<usize> = actions.iter().map(Action::kind).collect();
        kinds.sort_unstable();
        kinds.dedup();
        let kind = kinds.get(draw_index(kinds.len(), draws))?;
        choice = actions.iter().filter(|it| it.kind() == *kind).collect();
    }
    Some(*choice[draw_index(choice.len(), draws)])
}

fn draw_index(len: usize, draws: &mut Draws) -> usize {
    draws.below(len as u64) as usize
}
