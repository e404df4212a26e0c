//! A search works in rounds. Each round judges the new states, may free memory, and finds more states.

use std::iter::once;
use std::ops::ControlFlow;

use stateright::actor::{Actor, ActorModel, LossyNetwork, Network};

use crate::actors::Guided;
use crate::changes::Links;
use crate::diagrams::EMPTY;
use crate::judge::{Judge, count_combinations};
use crate::layout::Layout;
use crate::plain::replay;
use crate::run::Walk;
use crate::saturation::{Size, Space};
use crate::watch::Watch;
use crate::{Action, Error, Guide, Progress, Question, Reads, Stage, Start, Turn};

/// The first rounds are short, so that a near violation ends the search at once.
const FIRST_ROUND: Size = Size { cells: 256, steps: 16 };

/// Freeing nodes also forgets results that the search needs again. So diagrams of fewer cells, which
/// take 256 MiB, keep all their nodes.
const FEW_CELLS: usize = 1 << 25;

/// What to judge, and under which bound.
#[derive(Clone, Copy)]
pub struct Search<'a> {
    /// How many messages [a link holds](crate::Plain).
    pub room: usize,
    /// If one state decides several goals, its run is about the first that reads the least.
    pub questions: &'a [Question],
    /// Is called many times a second. It ends the search by returning `Break`, and so sets the limits
    /// on time and memory.
    pub progress: &'a dyn Fn(Progress) -> ControlFlow<()>,
}

/// What a search has found. The same search always has the same outcome, unless its caller ends it.
#[derive(Debug)]
pub struct Outcome<Action> {
    /// The number of states. After a goal, it also counts some that were not judged.
    pub states: u128,
    /// How many of them differ in their servers. Only a complete search has counted all of them.
    pub combinations: u128,
    /// How many classes a search on [any network](crate::AnyNetwork) has judged. It measures the work.
    pub classes: usize,
    /// How often such a search began again, because it had to take back a [`Merge`](crate::Merge).
    pub repeats: usize,
    /// Whether these are all states of the model, and each question has met them all or is decided.
    pub is_complete: bool,
    /// Whether some state has a step that only a full link prevents. If a complete search has none, more
    /// room would add no state.
    pub has_cut_steps: bool,
    /// Whether a condition may read everything, and the network duplicates. Stateright's states then also
    /// name the message that has arrived last. This search shows the condition `None` there.
    pub hides_last_delivery: bool,
    /// The positions of the properties that some state has decided.
    pub decided: Vec<usize>,
    /// The position of a goal, and a run that decides it. [The plain model](crate::Plain) has replayed
    /// the run. If the caller ends the search, a goal may be decided and still have no run.
    pub run: Option<(usize, Vec<Action>)>,
}

impl Outcome<Turn> {
    /// The same outcome, with the actions that `replay` makes of its goal and its turns.
    pub(crate) fn with_run<Action>(
        self,
        replay: impl FnOnce(usize, Vec<Turn>) -> Result<Vec<Action>, Error>,
    ) -> Result<Outcome<Action>, Error> {
        let run = self.run.map(|(goal, turns)| replay(goal, turns).map(|it| (goal, it)));
        Ok(Outcome {
            states: self.states,
            combinations: self.combinations,
            classes: self.classes,
            repeats: self.repeats,
            is_complete: self.is_complete,
            has_cut_steps: self.has_cut_steps,
            hides_last_delivery: self.hides_last_delivery,
            decided: self.decided,
            run: run.transpose()?,
        })
    }
}

impl Search<'_> {
    /// Visits every state of the model, unless a goal or the caller ends the search.
    ///
    /// # Errors
    /// If the search cannot follow every step of the model, or its guide is wrong.
    pub fn run<A: Actor<Msg: Ord, Timer: Ord> + Clone, C>(
        &self,
        model: &ActorModel<A, C>,
        guide: &impl Guide<A>,
    ) -> Result<Outcome<Action<A>>, Error> {
        self.run_with(model, guide, FEW_CELLS)
    }

    pub(crate) fn run_with<A: Actor<Msg: Ord, Timer: Ord> + Clone, C>(
        &self,
        model: &ActorModel<A, C>,
        guide: &impl Guide<A>,
        few_cells: usize,
    ) -> Result<Outcome<Action<A>>, Error> {
        let (mut actors, start) = Guided::new(model, guide)?;
        let servers = model.actors.len();
        let layout = Layout::new(servers, &guide.order(servers), guide.has_links_to_self())?;
        let links = Links {
            room: self.room,
            is_lossy: model.lossy_network == LossyNetwork::Yes,
            duplicates: matches!(model.init_network, Network::UnorderedDuplicating(..)),
        };

        let space = Space::new(&mut actors, layout, links, Watch::new(self.progress));
        let found = self.rounds(space, &start, few_cells)?;

        found.with_run(|goal, turns| {
            let actions = turns.into_iter().map(|turn| actors.table.action(turn));
            replay(model, self.room, goal, actions)
        })
    }

    fn rounds(
        &self,
        mut space: Space,
        start: &Start,
        few_cells: usize,
    ) -> Result<Outcome<Turn>, Error> {
        let mut judge = Judge::new(self.questions, &space.layout);
        let mut first = space.first_states(start)?;
        let mut top = space.frontier(first, EMPTY, 0);
        let mut round = FIRST_ROUND;
        let mut run = None;
        let mut is_complete = false;
        let mut combinations = 0;

        while !space.watch.is_stopped {
            let found = space.states(&top);
            let count = space.diagrams.count(found).ok_or(Error::TooManyStates)?;

            if let Some(discovery) = judge.judge(&mut space, found) {
                space.watch.states = count;
                space.watch.stage = Stage::Run;

                // If the walk fails, the replay of no steps reports that.
                let turns = Walk::new(&mut space, start).run(first, found, discovery.state)?;
                let is_due = turns.is_some() || !space.watch.is_stopped;
                run = is_due.then(|| (discovery.property, turns.unwrap_or_default()));
                break;
            }
            if space.watch.is_stopped {
                break;
            }

            space.watch.states = count;
            is_complete = top.is_closed();
            if is_complete {
                space.confirm_guide(start)?;
                combinations = count_combinations(&mut space, found).ok_or(Error::TooManyStates)?;
                break;
            }
            space.report();

            if space.size().cells >= few_cells {
                space.collect(&mut top, judge.roots().chain(once(&mut first)));
                round.cells = round.cells.max(4 * space.size().cells);
            }
            round.cells = round.cells.max(few_cells.min(2 * space.size().cells));
            round.steps = round.steps.max(2 * space.size().steps);

            // A closure that has paused begins again, and must get further the next time.
            if space.advance(&mut top, round)? {
                round.cells += round.cells / 4;
            }
        }

        let reads_everything = self.questions.iter().any(|it| it.reads == Reads::Everything);
        Ok(Outcome {
            states: space.watch.states,
            combinations,
            classes: 0,
            repeats: 0,
            is_complete,
            has_cut_steps: space.has_cut_steps,
            hides_last_delivery: reads_everything && space.changes.links.duplicates,
            decided: judge.decided,
            run,
        })
    }
}
