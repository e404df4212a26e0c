//! Searches a network that may delay, reorder, repeat and lose any number of messages.
//!
//! Such a network may as well keep every message for ever, because no message has to arrive. More
//! messages then only allow more steps. Servers meet only through the network, so the search can keep
//! them apart:
//!
//! 1. A *class* is a set of messages, and a set of states for each server. Each combination of these
//!    states is reachable with these messages.
//! 2. Each server's set is *closed* under all steps that send nothing new (`closure.rs`).
//! 3. Any other step is a *branch*, and makes another class (`settle.rs`). So does a step that changes
//!    the server's [summary](Guide::summary). But a server sends at once whatever it can send and still
//!    return to all its states.
//! 4. A class is dropped if another one *covers* it: the other has all its states and messages
//!    (`explore.rs`, `cover.rs`).
//! 5. The conditions see each combination of servers once (`combinations.rs`).
//!
//! These steps are exact. The guide may also guess that old messages have become alike (`messages.rs`).
//! `confirm.rs` tests each such [`Merge`] at the end. If one is wrong, the search begins again without it.
//! If no state decides a condition that reads a message, the search begins again without any merge.

mod closure;
mod combinations;
mod confirm;
mod cover;
mod explore;
mod messages;
mod moves;
mod run;
mod settle;

use std::mem;
use std::ops::ControlFlow;

use smallvec::SmallVec;
use stateright::actor::{Actor, ActorModel, Envelope, Network};

use crate::actors::{Actors, Guided};
use crate::interner::Interner;
use crate::plain::replay;
use crate::watch::Watch;
use crate::{Action, Error, Guide, Outcome, Progress, Question, Reads, Stage, Start, Turn};
use combinations::{Combinations, Discovery};
use explore::Explorer;
use messages::Refuted;
use moves::Moves;
use settle::Settler;

/// The search judges its classes in batches, which grow to this size. Small ones find a near goal at once.
const LARGEST_BATCH: usize = 8_192;

/// The room for a closure grows fourfold at the start, and after each closure that it has cut.
const FIRST_ROOM: u32 = 256;

/// One item for each server, or the messages of one step.
type Few<T> = SmallVec<T, 4>;

/// A guess: once the servers have reached some [milestones](Guide::milestones), a message has the same
/// effect as a simpler one, or none.
pub struct Merge<Msg> {
    /// Each server of which the guess needs milestones, with those milestones.
    pub needs: Vec<(usize, u64)>,
    /// A message to the same receiver, which no server has to send. `None` if the message has no effect.
    pub stand_in: Option<Envelope<Msg>>,
}

/// A search without a bound on messages. The model's network must duplicate.
#[derive(Clone, Copy)]
pub struct AnyNetwork<'a> {
    /// No question may read [everything](Reads::Everything).
    pub questions: &'a [Question],
    /// As in a [`Search`](crate::Search). Its `states` are combinations of servers.
    pub progress: &'a dyn Fn(Progress) -> ControlFlow<()>,
}

/// How one attempt has ended.
enum End {
    Found(Outcome<Turn>),
    /// A guess was wrong, or may have hidden a message from a condition.
    Again(Refuted),
}

impl AnyNetwork<'_> {
    /// Visits every combination of servers that the model can reach, unless a goal or the caller ends the
    /// search. The outcome's `states` are these combinations. Only a complete search has confirmed its
    /// merges, so another one's count is an estimate.
    ///
    /// # Errors
    /// If the search cannot follow every step of the model, or the guide is wrong about the boundary.
    pub fn run<A: Actor<Msg: Ord, Timer: Ord> + Clone, C>(
        &self,
        model: &ActorModel<A, C>,
        guide: &impl Guide<A>,
    ) -> Result<Outcome<Action<A>>, Error> {
        self.run_with(model, guide, FIRST_ROOM)
    }

    pub(crate) fn run_with<A: Actor<Msg: Ord, Timer: Ord> + Clone, C>(
        &self,
        model: &ActorModel<A, C>,
        guide: &impl Guide<A>,
        room: u32,
    ) -> Result<Outcome<Action<A>>, Error> {
        if !matches!(model.init_network, Network::UnorderedDuplicating(..)) {
            return Err(Error::Unsupported("a network that never repeats a message"));
        }
        if model.actors.len() > u64::BITS as usize {
            return Err(Error::Unsupported("more than 64 actors"));
        }
        if let Some(question) = self.questions.iter().find(|it| it.reads == Reads::Everything) {
            return Err(Error::ReadsEverything(model.properties[question.property].name));
        }

        let (mut actors, start) = Guided::new(model, guide)?;
        let found = self.attempts(&mut actors, &start, room)?;

        found.with_run(|goal, turns| {
            let actions = turns.into_iter().map(|turn| actors.table.action(turn));
            replay(model, usize::MAX, goal, actions)
        })
    }

    /// Each attempt guesses less than the one before. The table keeps its numbers.
    fn attempts(
        &self,
        actors: &mut dyn Actors,
        start: &Start,
        room: u32,
    ) -> Result<Outcome<Turn>, Error> {
        let mut refuted = Refuted::default();
        let mut repeats = 0;
        loop {
            let moves = Moves::new(actors, Watch::new(self.progress), start.locals.len(), refuted);
            let attempt = Attempt {
                explorer: Explorer::new(Settler::new(moves, room), start),
                combinations: Combinations::new(self.questions),
                judged: 0,
            };

            match attempt.run()? {
                End::Found(outcome) => return Ok(Outcome { repeats, ..outcome }),
                End::Again(more) => refuted = more,
            }
            repeats += 1;
        }
    }
}

/// One search under one set of guesses.
struct Attempt<'a> {
    explorer: Explorer<'a>,
    combinations: Combinations,
    /// The number of classes that the conditions have seen.
    judged: usize,
}

impl<'a> Attempt<'a> {
    fn run(mut self) -> Result<End, Error> {
        let discovery = self.explore()?;

        let moves = self.moves();
        moves.messages.refuted.milestones |= moves.lost_milestones;
        let is_right = moves.lost_milestones == 0 && confirm::confirm(&mut self.explorer)?;
        let has_merges = self.moves().messages.has_merges();

        // A run needs no confirmation, because the plain model replays it. All else does.
        if has_merges && (!is_right || self.moves().watch.is_stopped) {
            self.combinations.decided.clear();
        }

        let run = match &discovery {
            Some(discovery) => self.run_to(discovery, has_merges)?,
            None => None,
        };
        if run.is_some() || self.moves().watch.is_stopped {
            return Ok(self.found(run));
        }

        // A condition sees no stand-in, and so may have missed the message that it looks for.
        let may_have_missed = has_merges && self.combinations.misses_a_message();
        if is_right && discovery.is_none() && !may_have_missed {
            self.confirm_guide()?;
            return Ok(self.found(None));
        }

        let mut refuted = mem::take(&mut self.moves().messages.refuted);
        refuted.is_all |= is_right;
        Ok(End::Again(refuted))
    }

    fn moves(&mut self) -> &mut Moves<'a> {
        &mut self.explorer.settler.moves
    }

    /// Ends at a goal, at a lost milestone, when the caller asks, or after the last class.
    fn explore(&mut self) -> Result<Option<Discovery>, Error> {
        let mut batch = Vec::new();
        loop {
            let size = (self.judged / 2).clamp(1, LARGEST_BATCH);
            batch.clear();
            while batch.len() < size
                && !self.moves().watch.is_stopped_now()
                && let Some(class) = self.explorer.next()?
            {
                batch.push(class);

                // Its states may be endless, because it or its parent has a wrong one.
                let (found, origin) = &self.explorer.classes[class as usize];
                if found.is_cut() {
                    batch.extend(origin.map(|it| it.parent));
                    break;
                }
            }

            let moves = self.moves();
            if batch.is_empty() || moves.watch.is_stopped || moves.lost_milestones != 0 {
                return Ok(None);
            }

            let discovery = self.combinations.judge(&mut self.explorer, &batch);
            self.judged += batch.len();
            if !self.moves().watch.is_stopped {
                self.moves().watch.states = self.combinations.count()?;
            }
            if discovery.is_some() {
                return Ok(discovery);
            }
        }
    }

    /// The goal and its run. `None` if a merge may have led there, or if the caller has ended the search.
    fn run_to(
        &mut self,
        discovery: &Discovery,
        has_merges: bool,
    ) -> Result<Option<(usize, Vec<Turn>)>, Error> {
        self.moves().watch.stage = Stage::Run;
        let turns = run::run_to(&mut self.explorer, discovery)?;

        // Without such an excuse, the replay of no steps reports the failure.
        let is_due = turns.is_some() || !(has_merges || self.moves().watch.is_stopped);
        Ok(is_due.then(|| (discovery.property, turns.unwrap_or_default())))
    }

    fn confirm_guide(&self) -> Result<(), Error> {
        let Explorer { settler, classes, .. } = &self.explorer;
        let mut totals = Interner::new();
        for (class, _) in classes {
            let summaries = class.servers.iter().map(|it| settler.common(it.states).summary);
            totals.number(summaries.collect());
        }

        let messages = &settler.moves.messages;
        let in_table = Vec::from_iter((0..messages.len()).map(|it| messages[it].in_table));
        settler.moves.actors.confirm_guide(self.explorer.start, &totals, &in_table)
    }

    fn found(self, run: Option<(usize, Vec<Turn>)>) -> End {
        let Watch { states, is_stopped, .. } = self.explorer.settler.moves.watch;
        let mut decided = self.combinations.decided;
        decided.extend(run.as_ref().map(|(goal, _)| *goal).filter(|it| !decided.contains(it)));

        End::Found(Outcome {
            states,
            combinations: states,
            classes: self.judged,
            repeats: 0,
            is_complete: run.is_none() && !is_stopped,
            has_cut_steps: false,
            hides_last_delivery: false,
            decided,
            run,
        })
    }
}

/// The network with these messages too. It stays sorted.
fn with(network: &[u32], messages: &[u32]) -> Vec<u32> {
    let mut wider = Vec::with_capacity(network.len() + messages.len());
    wider.extend_from_slice(network);
    for message in messages {
        if let Err(position) = wider.binary_search(message) {
            wider.insert(position, *message);
        }
    }
    wider
}

/// Both lists are sorted.
fn is_subset(part: &[u32], whole: &[u32]) -> bool {
    let mut rest = whole.iter();
    part.len() <= whole.len() && part.iter().all(|it| rest.find(|other| *other >= it) == Some(it))
}
