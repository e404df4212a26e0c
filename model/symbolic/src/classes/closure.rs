//! Finds all that one server reaches without sending anything new, and the steps that lead beyond.

use super::moves::{Move, Moves, SILENCE};
use super::{Few, with};
use crate::Error;
use crate::interner::narrow;
#[cfg(test)]
use crate::tests::planted::Bug;

/// A bit for each root.
type Roots = u128;

/// What one server can do with the messages of one network.
pub(super) struct Closure {
    /// Its local states, sorted.
    pub(super) states: Vec<u32>,
    /// It reaches all those states from these. They are sorted too.
    pub(super) roots: Vec<u32>,
    /// What it has sent at once, in this order, because it could then return to all its states.
    pub(super) free: Vec<Few<u32>>,
    pub(super) branches: Vec<Branch>,
    /// Whether it has outgrown the [room](Closer::room). It then has only some states and branches.
    pub(super) is_cut: bool,
}

/// All steps that send the same new messages, and lead to the same summary.
pub(super) struct Branch {
    pub(super) news: Few<u32>,
    pub(super) summary: u32,
    /// The states after these steps.
    pub(super) seeds: Vec<u32>,
}

/// The work space of [`Closer::close`]. Its marks count only if they have the present `round`.
#[derive(Default)]
pub(super) struct Closer {
    /// A bug may give one server endless states. So a closure ends after following so many.
    pub(super) room: u32,
    round: u64,
    /// For each local state: the round that has found it, and its position in `states`.
    found: Vec<(u64, u32)>,
    /// For each burst: the round that has met it, and its branch. A burst without news has none.
    met: Vec<(u64, Option<u32>)>,
    states: Vec<u32>,
    /// The positions of the seeds that no earlier seed reaches.
    starts: Vec<u32>,
    /// The steps within `states`, as two positions.
    edges: Vec<(u32, u32)>,
    branches: Vec<Branch>,
}

/// One server in one network.
struct Place<'a> {
    server: usize,
    summary: u32,
    network: &'a [u32],
    milestones: &'a [u64],
}

impl Closer {
    /// All seeds must have one summary, and the server's `milestones`.
    pub(super) fn close(
        &mut self,
        moves: &mut Moves,
        server: usize,
        seeds: &[u32],
        network: &[u32],
        milestones: &[u64],
    ) -> Result<Closure, Error> {
        let summary = moves.locals[seeds[0] as usize].summary;
        let mut network = network.to_vec();
        let mut free = Vec::new();

        loop {
            let place = Place { server, summary, network: &network, milestones };
            if !self.spread(moves, &place, seeds)? {
                return Ok(Closure { is_cut: true, ..self.finish(free, None) });
            }
            let returns = self.returns();

            let sent = free.len();
            for branch in self.branches.iter().filter(|it| it.summary == summary) {
                if returns.as_ref().is_some_and(|it| self.leads_back(branch, it)) {
                    network = with(&network, &branch.news);
                    free.push(branch.news.clone());
                }
            }
            if free.len() == sent {
                return Ok(self.finish(free, returns.as_deref()));
            }
        }
    }

    /// Follows each step that has no news, and collects the others. Returns whether it has come to an end.
    fn spread(&mut self, moves: &mut Moves, place: &Place, seeds: &[u32]) -> Result<bool, Error> {
        self.round += 1;
        self.states.clear();
        self.starts.clear();
        self.edges.clear();
        self.branches.clear();

        let inbox = moves.inbox(place.server, place.network);
        let mut next = 0;
        for &seed in seeds {
            if self.position(seed).is_none() {
                let start = self.add(seed);
                self.starts.push(start);
            }

            while let Some(&local) = self.states.get(next as usize) {
                if next == self.room || moves.watch.is_stopped_now() {
                    return Ok(false);
                }

                moves.reach(local)?;
                for (_, step) in moves.timeouts(local) {
                    self.follow(moves, place, next, *step);
                }

                for &(message, slot) in &inbox {
                    let step = moves.delivery(local, message, slot)?;
                    if step != (Move { after: local, burst: SILENCE }) {
                        self.follow(moves, place, next, step);
                    }
                }
                next += 1;
            }
        }
        Ok(true)
    }

    #[inline]
    fn follow(&mut self, moves: &Moves, place: &Place, from: u32, step: Move) {
        let is_loop = step.after == self.states[from as usize];
        let summary =
            if is_loop { place.summary } else { moves.locals[step.after as usize].summary };

        let branch = if summary != place.summary {
            let news = moves.news(step.burst, place.network, place.milestones);
            Some(self.branch(news, summary))
        } else if step.burst == SILENCE {
            None
        } else {
            self.branch_of_burst(moves, place, step.burst)
        };

        #[cfg(test)]
        if Bug::ShortClosure.is_planted() && self.states.len() >= 3 && branch.is_none() {
            return;
        }

        match branch {
            Some(branch) => self.branches[branch as usize].seeds.push(step.after),
            None if is_loop => {}
            None => {
                let to = self.position(step.after).unwrap_or_else(|| self.add(step.after));
                self.edges.push((from, to));
            }
        }
    }

    #[inline]
    fn branch_of_burst(&mut self, moves: &Moves, place: &Place, burst: u32) -> Option<u32> {
        match self.met.get(burst as usize) {
            Some((round, branch)) if *round == self.round => *branch,
            _ => self.meet_burst(moves, place, burst),
        }
    }

    fn meet_burst(&mut self, moves: &Moves, place: &Place, burst: u32) -> Option<u32> {
        let news = moves.news(burst, place.network, place.milestones);
        let branch = (!news.is_empty()).then(|| self.branch(news, place.summary));

        if self.met.len() <= burst as usize {
            self.met.resize(moves.bursts.len() as usize, (0, None));
        }
        self.met[burst as usize] = (self.round, branch);
        branch
    }

    fn branch(&mut self, news: Few<u32>, summary: u32) -> u32 {
        let known = self.branches.iter().position(|it| it.summary == summary && it.news == news);
        narrow(known.unwrap_or_else(|| {
            self.branches.push(Branch { news, summary, seeds: Vec::with_capacity(16) });
            self.branches.len() - 1
        }))
    }

    #[inline]
    fn position(&self, local: u32) -> Option<u32> {
        let (round, position) = self.found.get(local as usize)?;
        (*round == self.round).then_some(*position)
    }

    fn add(&mut self, local: u32) -> u32 {
        if self.found.len() <= local as usize {
            self.found.resize(local as usize + 1, (0, 0));
        }

        let position = narrow(self.states.len());
        self.found[local as usize] = (self.round, position);
        self.states.push(local);
        position
    }

    /// For each state, the starts to which it can return. `None` if there are too many starts.
    fn returns(&self) -> Option<Vec<Roots>> {
        if self.starts.len() > Roots::BITS as usize {
            return None;
        }

        let mut returns = vec![0; self.states.len()];
        for (bit, start) in self.starts.iter().enumerate() {
            returns[*start as usize] = 1 << bit;
        }

        let mut has_grown = true;
        while has_grown {
            has_grown = false;
            for &(from, to) in self.edges.iter().rev() {
                let gained = returns[to as usize] & !returns[from as usize];
                returns[from as usize] |= gained;
                has_grown |= gained != 0;
            }
        }
        Some(returns)
    }

    /// Whether the server gives up no state by this branch. The wider network then covers the present one.
    fn leads_back(&self, branch: &Branch, returns: &[Roots]) -> bool {
        let positions = branch.seeds.iter().filter_map(|it| self.position(*it));
        let reached = positions.fold(0, |all, it| all | returns[it as usize]);

        #[cfg(test)]
        if Bug::CostlySend.is_planted() {
            return reached != 0;
        }
        reached.count_ones() as usize == self.starts.len()
    }

    fn finish(&mut self, free: Vec<Few<u32>>, returns: Option<&[Roots]>) -> Closure {
        // No start reaches a later one, so each start that another reaches can go.
        let mut reached: Roots = 0;
        let mut roots = Vec::new();
        for (bit, start) in self.starts.iter().enumerate().rev() {
            if returns.is_none() || reached >> bit & 1 == 0 {
                roots.push(self.states[*start as usize]);
            }
            reached |= returns.map_or(0, |it| it[*start as usize]);
        }
        roots.sort_unstable();

        let mut branches = std::mem::take(&mut self.branches);
        for branch in &mut branches {
            branch.seeds.sort_unstable();
            branch.seeds.dedup();
        }

        let mut states = self.states.clone();
        states.sort_unstable();
        Closure { states, roots, free, branches, is_cut: false }
    }
}
