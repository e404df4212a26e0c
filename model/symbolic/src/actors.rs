//! Shows a model to the rest of the search as plain numbers.
//!
//! The rest thus has no type parameters, and is compiled once, with this crate's optimisation.

use foldhash::{HashMap, HashSet};
use stateright::actor::{Actor, ActorModel, ActorModelState, Network};
use stateright::{Expectation, Model};

use crate::boundary::BoundaryProbe;
use crate::interner::{Interner, SharedInterner, narrow};
use crate::plain::decides;
use crate::table::Local;
use crate::{Error, Event, Guide, Shown, Start, Step, Table};

/// A `local` is the number of one server's state.
pub(crate) trait Actors {
    /// The numbers of the steps that its timers cause.
    fn timeouts(&mut self, local: u32) -> Result<Vec<u32>, Error>;
    /// The number of the step that the message causes, if there is one.
    fn delivery(&mut self, local: u32, message: u32) -> Result<Option<u32>, Error>;
    /// Like [`Actors::delivery`], for a caller that keeps the step itself.
    fn deliver(&mut self, local: u32, message: u32) -> Result<Option<Step>, Error>;
    /// All steps that are known so far.
    fn steps(&self) -> &SharedInterner<Step>;
    /// The sender and the receiver.
    fn ends(&self, message: u32) -> (usize, usize);
    fn rank(&self, local: u32) -> u128;
    /// The first local state with the same outline.
    fn outline(&self, local: u32) -> u32;
    /// `None` if this server alone is outside the bounds.
    fn summary(&self, local: u32) -> Option<u32>;
    fn milestones(&self, local: u32) -> u64;
    /// What each [`Merge`](crate::Merge) of this message needs of each server, and its stand-in.
    fn merges(&self, message: u32) -> Vec<(Vec<u64>, Option<u32>)>;
    /// Whether servers with these summaries are within the bounds together.
    fn allows(&self, summaries: &[u32]) -> bool;
    /// Compares the guide with the boundary, on the `totals` and the `messages` that the search has met.
    fn confirm_guide(
        &self,
        start: &Start,
        totals: &Interner<Vec<u32>>,
        messages: &[u32],
    ) -> Result<(), Error>;

    /// Puts this server into the state that [`Actors::decides`] judges.
    fn show_server(&mut self, local: u32);
    /// Replaces all messages of that state.
    fn show_messages(&mut self, messages: &[u32]);
    fn decides(&self, property: usize) -> bool;
}

/// What the guide says about a local state.
struct Advice {
    rank: u128,
    outline: u32,
    summary: Option<u32>,
}

pub(crate) struct Guided<'a, A: Actor<Msg: Ord, Timer: Ord>, C, G: Guide<A>> {
    model: &'a ActorModel<A, C>,
    guide: &'a G,
    pub(crate) table: Table<A>,
    /// For each local state.
    advice: Vec<Advice>,
    /// For a server and an outline, the first local state that has it.
    outlines: HashMap<(usize, G::Outline), u32>,
    /// Each with its server.
    summaries: Interner<(usize, G::Summary)>,
    /// For each summary, a local state that has it.
    examples: Vec<u32>,
    shown: Shown<A>,
}

impl<'a, A: Actor<Msg: Ord, Timer: Ord>, C, G: Guide<A>> Guided<'a, A, C, G> {
    pub(crate) fn new(model: &'a ActorModel<A, C>, guide: &'a G) -> Result<(Self, Start), Error>
    where
        A: Clone,
    {
        let first = model.init_states().remove(0);
        refuse_unsupported(model, &first)?;

        let table = Table::new(model.actors.clone());
        let start = table.start(&first);

        let mut guided = Guided {
            model,
            guide,
            table,
            advice: Vec::new(),
            outlines: HashMap::default(),
            summaries: Interner::new(),
            examples: Vec::new(),
            shown: Shown::new(first),
        };
        guided.ask_guide();
        Ok((guided, start))
    }

    /// Whether the search would enter a state with these local states.
    fn enters(&self, locals: &[u32]) -> bool {
        let summaries = locals.iter().map(|it| self.summary(*it)).collect::<Option<Vec<u32>>>();
        summaries.is_some_and(|it| self.allows(&it))
    }

    /// For each summary, its first and its last local state. Those that are refused alone count apart.
    fn samples(&self) -> Vec<u32> {
        let mut samples = Vec::new();
        for is_reversed in [false, true] {
            let mut locals = Vec::from_iter(0..self.table.locals.len());
            if is_reversed {
                locals.reverse();
            }

            let mut seen = HashSet::default();
            samples.extend(locals.into_iter().filter(|local| {
                let Local { server, state, .. } = &self.table.locals[*local];
                seen.insert((*server, self.guide.summary(state), self.summary(*local).is_some()))
            }));
        }
        samples
    }

    /// Asks about each local state that is new.
    fn ask_guide(&mut self) {
        for local in narrow(self.advice.len())..self.table.locals.len() {
            let Local { server, state, .. } = &self.table.locals[local];

            let is_allowed = self.guide.allows(&[state]);
            let summary =
                is_allowed.then(|| self.summaries.number((*server, self.guide.summary(state))));
            if summary == Some(narrow(self.examples.len())) {
                self.examples.push(local);
            }

            let outline =
                *self.outlines.entry((*server, self.guide.outline(state))).or_insert(local);
            self.advice.push(Advice { rank: self.guide.rank(state), outline, summary });
        }
    }
}

impl<A: Actor<Msg: Ord, Timer: Ord>, C, G: Guide<A>> Actors for Guided<'_, A, C, G> {
    fn timeouts(&mut self, local: u32) -> Result<Vec<u32>, Error> {
        let steps = self.table.timeouts(local)?.to_vec();
        self.ask_guide();
        Ok(steps)
    }

    fn delivery(&mut self, local: u32, message: u32) -> Result<Option<u32>, Error> {
        let step = self.table.delivery(local, message)?;
        self.ask_guide();
        Ok(step)
    }

    fn deliver(&mut self, local: u32, message: u32) -> Result<Option<Step>, Error> {
        let step = self.table.take(local, Event::Message(message))?;
        self.ask_guide();
        Ok(step)
    }

    fn steps(&self) -> &SharedInterner<Step> {
        &self.table.steps
    }

    fn ends(&self, message: u32) -> (usize, usize) {
        let envelope = self.table.message(message);
        (envelope.src.into(), envelope.dst.into())
    }

    fn rank(&self, local: u32) -> u128 {
        self.advice[local as usize].rank
    }

    fn outline(&self, local: u32) -> u32 {
        self.advice[local as usize].outline
    }

    fn summary(&self, local: u32) -> Option<u32> {
        self.advice[local as usize].summary
    }

    fn milestones(&self, local: u32) -> u64 {
        self.guide.milestones(self.table.state(local))
    }

    fn merges(&self, message: u32) -> Vec<(Vec<u64>, Option<u32>)> {
        let mut merges = Vec::new();
        for merge in self.guide.merges(self.table.message(message)) {
            let mut needs = vec![0; self.model.actors.len()];
            if merge.needs.iter().any(|(server, _)| *server >= needs.len()) {
                continue;
            }

            for (server, milestones) in merge.needs {
                needs[server] |= milestones;
            }
            merges.push((needs, merge.stand_in.map(|it| self.table.number_of(it))));
        }
        merges
    }

    fn allows(&self, summaries: &[u32]) -> bool {
        let examples = summaries.iter().map(|it| self.examples[*it as usize]);
        self.guide.allows(&Vec::from_iter(examples.map(|it| self.table.state(it))))
    }

    fn confirm_guide(
        &self,
        start: &Start,
        totals: &Interner<Vec<u32>>,
        messages: &[u32],
    ) -> Result<(), Error> {
        let mut probe = BoundaryProbe::new(self.model, &self.table);
        let enters = |locals: &[u32]| self.enters(locals);
        probe.ignores_messages(&start.locals, messages)?;
        probe.agrees_on_servers(&start.locals, 0..self.table.locals.len(), enters)?;

        let samples = self.samples();
        for number in 0..totals.len() {
            let servers =
                Vec::from_iter(totals[number].iter().map(|it| self.examples[*it as usize]));
            probe.agrees_on_servers(&servers, samples.iter().copied(), enters)?;
        }
        Ok(())
    }

    fn show_server(&mut self, local: u32) {
        self.shown.show_server(&self.table, local);
    }

    fn show_messages(&mut self, messages: &[u32]) {
        self.shown.show_messages(&self.table, messages, None);
    }

    fn decides(&self, property: usize) -> bool {
        decides(self.model, property, self.shown.state())
    }
}

fn refuse_unsupported<A: Actor<Msg: Ord, Timer: Ord>, C>(
    model: &ActorModel<A, C>,
    first: &ActorModelState<A>,
) -> Result<(), Error> {
    let mut expectations = model.properties.iter().map(|it| &it.expectation);
    let features = [
        (model.actors.is_empty(), "a model without actors"),
        (model.max_crashes > 0, "the crashes of `max_crashes`"),
        (matches!(first.network, Network::Ordered(_)), "an ordered network"),
        (first.random_choices.iter().any(|it| !it.map.is_empty()), "random choices"),
        (expectations.any(|it| *it == Expectation::Eventually), "an `Eventually` property"),
    ];

    match features.into_iter().find(|(is_used, _)| *is_used) {
        Some((_, feature)) => Err(Error::Unsupported(feature)),
        None => Ok(()),
    }
}
