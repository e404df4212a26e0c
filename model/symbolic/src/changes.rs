//! What a step does to the levels below its server: to the links, and to the totals.
//!
//! A loss is no step of its own. Whenever a lossy link changes, it may also lose any of its messages.
//! So if a set has a state, it also has each state with fewer messages.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use foldhash::HashSet;

use crate::Error;
use crate::actors::Actors;
use crate::interner::{Interner, narrow};
use crate::layout::Layout;
use crate::table::{Event, Step};

/// The value of an empty link that loses messages.
pub(crate) const NO_MESSAGES: u32 = 0;

/// So many different messages may enter a lossy link at once. Each further one doubles what can remain.
pub(crate) const LARGEST_BURST: u32 = 12;

/// How all links behave.
#[derive(Clone, Copy)]
pub(crate) struct Links {
    pub(crate) room: usize,
    pub(crate) is_lossy: bool,
    pub(crate) duplicates: bool,
}

/// What a step does to one link.
#[derive(Clone, Default, PartialEq, Hash)]
pub(crate) struct Traffic {
    delivered: Option<u32>,
    sent: Vec<u32>,
}

/// What a step does at one level.
#[derive(Clone, PartialEq, Hash)]
pub(crate) enum Effect {
    Link(Traffic),
    Totals { server: usize, summary: u32 },
}

/// A step's effect at one level, and the number of the change that follows further down. Steps that
/// end alike thus share their results on the lower levels.
#[derive(Clone, Copy, PartialEq, Hash)]
pub(crate) struct Change {
    pub(crate) level: usize,
    pub(crate) effect: u32,
    pub(crate) rest: Option<u32>,
}

pub(crate) struct Changes {
    pub(crate) links: Links,
    /// For each level, what its values stand for: sorted messages, or a summary for each server.
    pub(crate) contents: Vec<Interner<Vec<u32>>>,
    /// Each with its level.
    pub(crate) effects: Interner<(usize, Effect)>,
    pub(crate) all: Interner<Change>,
    /// For each effect and each value, the positions in `results`, if they are known.
    known: Vec<Vec<Option<Range<u32>>>>,
    results: Vec<u32>,
    /// Each effect and value for which the link has the delivered message, but no room for the sent ones.
    pub(crate) overflows: HashSet<(u32, u32)>,
}

impl Changes {
    pub(crate) fn new(links: Links, layout: &Layout) -> Changes {
        Changes {
            links,
            contents: layout.levels.iter().map(|_| Interner::new()).collect(),
            effects: Interner::new(),
            all: Interner::new(),
            known: Vec::new(),
            results: Vec::new(),
            overflows: HashSet::default(),
        }
    }

    /// The first change of this step. `None` if the step changes only its server.
    pub(crate) fn of_step(
        &mut self,
        step: &Step,
        layout: &Layout,
        actors: &dyn Actors,
    ) -> Result<Option<u32>, Error> {
        let mut traffic = BTreeMap::<usize, Traffic>::new();
        if let Event::Message(message) = step.event {
            let link = layout.link(actors.ends(message))?;
            traffic.entry(link).or_default().delivered = Some(message);
        }
        for &message in &step.sent {
            let link = layout.link(actors.ends(message))?;
            traffic.entry(link).or_default().sent.push(message);
        }

        traffic.values().try_for_each(|it| self.links.admit_burst(&it.sent))?;

        let mut effects = Vec::from_iter(traffic.into_iter().map(|it| (it.0, Effect::Link(it.1))));
        if let Some(summary) = actors.summary(step.after)
            && Some(summary) != actors.summary(step.before)
        {
            effects.push((layout.totals(), Effect::Totals { server: step.server, summary }));
        }

        let mut rest = None;
        for (level, effect) in effects.into_iter().rev() {
            let effect = self.effects.number((level, effect));
            rest = Some(self.all.number(Change { level, effect, rest }));
        }
        self.known.resize(self.effects.len() as usize, Vec::new());
        Ok(rest)
    }

    /// This change, and those that follow it.
    pub(crate) fn chain(&self, first: Option<u32>) -> Vec<Change> {
        let change = |number: Option<u32>| number.map(|it| self.all[it]);
        std::iter::successors(change(first), |it| change(it.rest)).collect()
    }

    /// The positions of [the values](Changes::result) that this value may have after the effect.
    /// There are none if the step cannot happen with this value, or a smaller value has the same ones.
    pub(crate) fn apply(&mut self, effect: u32, value: u32, actors: &dyn Actors) -> Range<u32> {
        match self.known[effect as usize].get(value as usize) {
            Some(Some(known)) => known.clone(),
            _ => self.compute(effect, value, actors),
        }
    }

    pub(crate) fn result(&self, position: u32) -> u32 {
        self.results[position as usize]
    }

    #[cold]
    fn compute(&mut self, number: u32, value: u32, actors: &dyn Actors) -> Range<u32> {
        let (level, effect) = &self.effects[number];
        let mut content = self.contents[*level][value].clone();

        if let Effect::Link(traffic) = effect
            && self.links.overflows(&content, traffic)
        {
            self.overflows.insert((number, value));
        }

        let outcomes = match effect {
            Effect::Link(traffic) if self.links.is_redundant(&content, traffic) => BTreeSet::new(),
            Effect::Link(traffic) => match self.links.after(content, traffic) {
                Some(messages) => self.links.with_losses(&messages),
                None => BTreeSet::new(),
            },
            Effect::Totals { server, summary } => {
                content[*server] = *summary;
                BTreeSet::from_iter(actors.allows(&content).then_some(content))
            }
        };

        let start = narrow(self.results.len());
        self.results.extend(outcomes.into_iter().map(|it| self.contents[*level].number(it)));
        let positions = start..narrow(self.results.len());

        let known = &mut self.known[number as usize];
        known.resize(known.len().max(value as usize + 1), None);
        known[value as usize] = Some(positions.clone());
        positions
    }
}

impl Links {
    /// `None` if the link lacks the delivered message, or has no room for the sent ones.
    pub(crate) fn after(&self, mut messages: Vec<u32>, traffic: &Traffic) -> Option<Vec<u32>> {
        if let Some(delivered) = traffic.delivered {
            let position = messages.iter().position(|it| *it == delivered)?;
            if !self.duplicates {
                messages.remove(position);
            }
        }

        let needs_no_room = messages.is_empty() || traffic.sent.is_empty();
        messages.extend(&traffic.sent);
        messages.sort_unstable();
        if self.duplicates {
            messages.dedup();
        }
        (needs_no_room || messages.len() <= self.room).then_some(messages)
    }

    /// Whether only the lack of room prevents this traffic.
    fn overflows(&self, messages: &[u32], traffic: &Traffic) -> bool {
        traffic.delivered.is_none_or(|it| messages.contains(&it))
            && self.after(messages.to_vec(), traffic).is_none()
    }

    /// Refuses messages of which too many different parts could remain.
    pub(crate) fn admit_burst(&self, messages: &[u32]) -> Result<(), Error> {
        let mut sorted = messages.to_vec();
        sorted.sort_unstable();

        let choices = sorted.chunk_by(u32::eq).map(|copies| copies.len() + 1);
        let is_too_large = choices.fold(1, usize::saturating_mul) > 1 << LARGEST_BURST;
        if self.is_lossy && is_too_large { Err(Error::Burst(messages.len())) } else { Ok(()) }
    }

    /// Whether the link could first lose one of these messages, and still end up the same.
    fn is_redundant(&self, messages: &[u32], traffic: &Traffic) -> bool {
        let after = self.after(messages.to_vec(), traffic);
        let without = |lost: usize| [&messages[..lost], &messages[lost + 1..]].concat();
        self.is_lossy && (0..messages.len()).any(|lost| self.after(without(lost), traffic) == after)
    }

    /// All that can remain of these messages.
    pub(crate) fn with_losses(&self, messages: &[u32]) -> BTreeSet<Vec<u32>> {
        if !self.is_lossy {
            return BTreeSet::from([messages.to_vec()]);
        }

        let mut remains = BTreeSet::from([Vec::new()]);
        for message in messages {
            let longer = Vec::from_iter(remains.iter().map(|it| [&it[..], &[*message]].concat()));
            remains.extend(longer);
        }
        remains
    }
}
