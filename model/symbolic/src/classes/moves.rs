//! A copy of the table's steps in plain arrays. A closure looks up thousands of them.

use super::Few;
use super::messages::{Messages, Refuted};
use crate::actors::Actors;
use crate::interner::Interner;
use crate::watch::Watch;
use crate::{Error, Event, Step};

/// The number of the burst without any message.
pub(super) const SILENCE: u32 = 0;

/// A step of one server. A message without an effect leads to the same state in silence.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Move {
    pub(super) after: u32,
    /// The number of the *burst*: all messages that the step sends.
    pub(super) burst: u32,
}

const UNKNOWN: Move = Move { after: u32::MAX, burst: SILENCE };

/// What the search knows of a local state that is within the bounds.
#[derive(Default)]
pub(super) struct Local {
    is_met: bool,
    pub(super) summary: u32,
    pub(super) milestones: u64,
    pub(super) rank: u128,
    /// Its timers, once a closure has reached the state.
    pub(super) timeouts: Option<Vec<(Event, Move)>>,
    /// By the slot of the message.
    deliveries: Vec<Move>,
}

pub(super) struct Moves<'a> {
    pub(super) actors: &'a mut dyn Actors,
    pub(super) watch: Watch<'a>,
    pub(super) messages: Messages,
    /// Each is sorted.
    pub(super) bursts: Interner<Vec<u32>>,
    pub(super) locals: Vec<Local>,
    pub(super) servers: usize,
    /// The milestones that some step has lost.
    pub(super) lost_milestones: u64,
}

impl<'a> Moves<'a> {
    pub(super) fn new(
        actors: &'a mut dyn Actors,
        watch: Watch<'a>,
        servers: usize,
        refuted: Refuted,
    ) -> Self {
        let mut bursts = Interner::new();
        bursts.number(Vec::new());

        Moves {
            actors,
            watch,
            messages: Messages::new(servers, refuted),
            bursts,
            locals: Vec::new(),
            servers,
            lost_milestones: 0,
        }
    }

    /// Makes room for this local state, and asks the guide about it. `None` if it is outside the bounds.
    pub(super) fn meet(&mut self, local: u32) -> Option<&Local> {
        let summary = self.actors.summary(local)?;
        if self.locals.len() <= local as usize {
            self.locals.resize_with(local as usize + 1, Local::default);
        }

        let known = &mut self.locals[local as usize];
        if !known.is_met {
            known.is_met = true;
            known.summary = summary;
            known.milestones = self.actors.milestones(local) & !self.messages.refuted.milestones;
            known.rank = self.actors.rank(local);
        }
        Some(known)
    }

    /// Learns the steps of this state's timers, unless they are known.
    pub(super) fn reach(&mut self, local: u32) -> Result<(), Error> {
        if self.locals[local as usize].timeouts.is_some() {
            return Ok(());
        }

        let mut timeouts = Vec::new();
        for step in self.actors.timeouts(local)? {
            let step = self.actors.steps()[step].clone();
            timeouts.push((step.event, self.learn(local, Some(step))?));
        }

        self.locals[local as usize].timeouts = Some(timeouts);
        Ok(())
    }

    /// The steps of the timers of a state that was reached.
    pub(super) fn timeouts(&self, local: u32) -> &[(Event, Move)] {
        self.locals[local as usize].timeouts.as_ref().expect("a closure has reached the state")
    }

    /// The step in which this message arrives. `slot` is the message's own.
    #[inline]
    pub(super) fn delivery(
        &mut self,
        local: u32,
        message: u32,
        slot: usize,
    ) -> Result<Move, Error> {
        match self.locals[local as usize].deliveries.get(slot) {
            Some(known) if known.after != UNKNOWN.after => Ok(*known),
            _ => self.learn_delivery(local, message, slot),
        }
    }

    #[cold]
    fn learn_delivery(&mut self, local: u32, message: u32, slot: usize) -> Result<Move, Error> {
        let step = self.actors.deliver(local, self.messages[message].in_table)?;
        let learned = self.learn(local, step)?;

        let deliveries = &mut self.locals[local as usize].deliveries;
        if deliveries.len() <= slot {
            deliveries.resize(slot + 1, UNKNOWN);
        }
        deliveries[slot] = learned;
        Ok(learned)
    }

    /// A step that leaves the bounds cannot happen, and so counts as one without an effect.
    fn learn(&mut self, before: u32, step: Option<Step>) -> Result<Move, Error> {
        let idle = Move { after: before, burst: SILENCE };
        let Some(step) = step else { return Ok(idle) };
        let Some(milestones) = self.meet(step.after).map(|it| it.milestones) else {
            return Ok(idle);
        };

        self.lost_milestones |= self.locals[before as usize].milestones & !milestones;

        #[cfg(test)]
        if crate::tests::planted::Bug::TrustedMilestone.is_planted() {
            self.lost_milestones = 0;
        }
        Ok(Move { after: step.after, burst: self.burst(&step.sent)? })
    }

    /// The number of the burst with these messages of the table.
    pub(super) fn burst(&mut self, in_table: &[u32]) -> Result<u32, Error> {
        if in_table.is_empty() {
            return Ok(SILENCE);
        }

        let mut messages = Vec::new();
        for &message in in_table {
            let (from, to) = self.actors.ends(message);
            if to >= self.servers {
                return Err(Error::NoLink { from, to });
            }
            messages.push(self.messages.sent(self.actors, message));
        }

        messages.sort_unstable();
        messages.dedup();
        Ok(self.bursts.number(messages))
    }

    /// The messages of this burst that the network lacks, sorted.
    pub(super) fn news(&self, burst: u32, network: &[u32], milestones: &[u64]) -> Few<u32> {
        let merged =
            self.bursts[burst].iter().filter_map(|it| self.messages.merged(*it, milestones));
        let mut news = Few::from_iter(merged.filter(|it| network.binary_search(it).is_err()));
        news.sort_unstable();
        news.dedup();
        news
    }

    /// The messages for this server, each with its slot.
    pub(super) fn inbox(&self, server: usize, network: &[u32]) -> Vec<(u32, usize)> {
        let own = network.iter().filter(|it| self.messages[**it].receiver == server);
        own.map(|it| (*it, self.messages[*it].slot)).collect()
    }
}
