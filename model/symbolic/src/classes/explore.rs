//! Takes up one class after the other, and drops each class that another one covers.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::cover::{CoverIndex, Feature};
use super::is_subset;
use super::settle::{Class, Draft, Settler};
use crate::interner::narrow;
use crate::{Error, Start};

/// The branch that has made a class.
#[derive(Clone, Copy)]
pub(super) struct Origin {
    pub(super) parent: u32,
    pub(super) server: usize,
    pub(super) branch: usize,
}

/// Where classes come from.
#[derive(Clone, Copy)]
enum Source {
    Start,
    Branches(u32),
}

pub(super) struct Explorer<'a> {
    pub(super) settler: Settler<'a>,
    pub(super) start: &'a Start,
    /// A class that has the first state has no origin.
    pub(super) classes: Vec<(Class, Option<Origin>)>,
    index: CoverIndex,
    /// Classes of a low rank come first, and among them the large ones. Those are the likeliest to
    /// make a class that covers others, before the search has spent time on them.
    waiting: BinaryHeap<(Reverse<u128>, u64, u32)>,
    /// A source whose classes are not all made yet.
    unfinished: Option<Source>,
}

impl<'a> Explorer<'a> {
    pub(super) fn new(settler: Settler<'a>, start: &'a Start) -> Self {
        Explorer {
            settler,
            start,
            classes: Vec::new(),
            index: CoverIndex::default(),
            waiting: BinaryHeap::new(),
            unfinished: Some(Source::Start),
        }
    }

    pub(super) fn class(&self, number: u32) -> &Class {
        &self.classes[number as usize].0
    }

    /// The next class to judge. `None` at the end of the search.
    ///
    /// After a class that [is cut](Class::is_cut), the next call makes it again with more room.
    pub(super) fn next(&mut self) -> Result<Option<u32>, Error> {
        if let Some(source) = self.unfinished.take() {
            self.settler.closer.room = self.settler.closer.room.saturating_mul(4);
            return self.draw_from(source);
        }

        while let Some((.., number)) = self.waiting.pop() {
            // No older class covers it, or it would not exist. So no two classes drop each other.
            if !self.is_covered(&self.settler.draft(self.class(number)), number + 1) {
                return self.draw_from(Source::Branches(number));
            }
        }
        Ok(None)
    }

    /// Adds the classes that come from this source. Returns a cut one, or else the source's own class.
    fn draw_from(&mut self, source: Source) -> Result<Option<u32>, Error> {
        let (own, cut) = match source {
            Source::Branches(parent) => (parent, self.expand(parent)?),
            Source::Start => {
                let draft = self.settler.first(&self.start.locals, &self.start.messages)?;
                let first = self.settler.settle(draft, None, &mut |_, _| {})?;
                (narrow(self.classes.len()), self.keep(first, None))
            }
        };

        self.unfinished = cut.map(|_| source);
        Ok(Some(cut.unwrap_or(own)))
    }

    /// Adds the classes after each branch of this one, up to one that is cut.
    fn expand(&mut self, parent: u32) -> Result<Option<u32>, Error> {
        let class = self.class(parent).clone();

        for (server, options) in class.servers.iter().enumerate() {
            for branch in 0..options.branches.len() {
                let draft = self.settler.after(&class, server, branch);
                let Some(draft) = draft.filter(|it| !self.is_covered(it, 0)) else { continue };

                let child = self.settler.settle(draft, Some(&class), &mut |_, _| {})?;
                if let Some(cut) = self.keep(child, Some(Origin { parent, server, branch })) {
                    return Ok(Some(cut));
                }
            }
        }
        Ok(None)
    }

    /// Returns the class's number if it is cut. Such a class neither covers nor waits.
    fn keep(&mut self, class: Class, origin: Option<Origin>) -> Option<u32> {
        let number = narrow(self.classes.len());
        let is_cut = class.is_cut();
        if !is_cut {
            self.enqueue(number, &class);
        }

        self.classes.push((class, origin));
        is_cut.then_some(number)
    }

    /// Whether some class from the number `oldest` on has all states of the draft, and all its messages.
    fn is_covered(&self, draft: &Draft, oldest: u32) -> bool {
        let Settler { lists, moves, .. } = &self.settler;
        let network = &draft.network[..];

        #[cfg(test)]
        let network = match network {
            [older @ .., _] if crate::tests::planted::Bug::OverlookedMessage.is_planted() => older,
            all => all,
        };

        // The roots are a sample of the states, which rules out nearly all classes.
        let mut features = Vec::with_capacity(2 * draft.roots.len() + network.len());
        for list in draft.roots.iter().map(|it| &lists[*it]) {
            features.extend(list.iter().take(2).map(|it| Feature::local(*it)));
        }
        features.extend(network.iter().rev().map(|it| Feature::message(*it)));

        self.index.any(&features, oldest, |other| {
            let other = self.class(other);
            let mut pairs = draft.states.iter().zip(&other.servers);
            let has_states = pairs.all(|(own, it)| self.settler.contains(it.states, *own));

            // The draft's servers may be further on, so that more messages are alike for them.
            let merged = || moves.messages.all_merged(&other.network, &draft.milestones);
            has_states && (is_subset(network, &other.network) || is_subset(network, &merged()))
        })
    }

    fn enqueue(&mut self, number: u32, class: &Class) {
        let Settler { lists, moves, .. } = &self.settler;

        let locals = class.servers.iter().flat_map(|it| &lists[it.states]);
        self.index.add(number, locals.map(|it| Feature::local(*it)));

        let forms = class.network.iter().flat_map(|it| &moves.messages[*it].forms);
        self.index.add(number, forms.map(|it| Feature::message(*it)));

        let ranks = class.servers.iter().map(|it| self.settler.common(it.states).rank);
        let sizes = class.servers.iter().map(|it| lists[it.states].len() as u64);
        let rank = ranks.fold(0, u128::saturating_add);
        self.waiting.push((Reverse(rank), sizes.fold(1, u64::saturating_mul), number));
    }
}
