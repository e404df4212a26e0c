//! Closes all servers of a class, until none has anything more to send for free.

use std::rc::Rc;

use foldhash::HashMap;

use super::closure::Closer;
use super::moves::Moves;
use super::{Few, is_subset, with};
use crate::Error;
use crate::interner::Interner;

/// The number of a sorted list of local states of one server, which all have one summary.
pub(super) type States = u32;

/// A [`Closure`](super::closure::Closure) whose lists of states are numbers.
pub(super) struct Options {
    pub(super) states: States,
    pub(super) roots: States,
    pub(super) free: Vec<Few<u32>>,
    /// The news and the seeds of each branch.
    pub(super) branches: Vec<(Few<u32>, States)>,
    pub(super) is_cut: bool,
}

/// The summary, the milestones and the lowest rank of a list of states.
#[derive(Clone, Copy)]
pub(super) struct Common {
    pub(super) summary: u32,
    pub(super) milestones: u64,
    /// The milestones that any one of them has.
    pub(super) furthest: u64,
    /// The lowest one.
    pub(super) rank: u128,
}

/// Any combination of these servers' states is reachable, with all these messages in the network.
#[derive(Clone)]
pub(super) struct Class {
    pub(super) servers: Few<Rc<Options>>,
    /// It is sorted and merged.
    pub(super) network: Vec<u32>,
}

impl Class {
    /// Whether some server has further states that it lacks. All that it has is still reachable.
    pub(super) fn is_cut(&self) -> bool {
        self.servers.iter().any(|it| it.is_cut)
    }
}

/// A class whose servers may have more to do.
pub(super) struct Draft {
    /// For each server, states from which it reaches all others.
    pub(super) roots: Few<States>,
    /// For each server, all the states that it has so far.
    pub(super) states: Few<States>,
    pub(super) milestones: Few<u64>,
    pub(super) network: Vec<u32>,
    /// A bit for each server whose options may differ from those in the parent class.
    unsettled: u64,
}

/// [`Settler::settle`] calls this with each server that it closes, and with that server's options.
pub(super) type Witness<'a> = &'a mut dyn FnMut(usize, &Rc<Options>);

pub(super) struct Settler<'a> {
    pub(super) moves: Moves<'a>,
    pub(super) lists: Interner<Vec<u32>>,
    common: Vec<Common>,
    pub(super) closer: Closer,
    milestones: Interner<Few<u64>>,
    /// By the seeds, the number of the milestones, and then the messages that concern the server.
    known: HashMap<Box<[u32]>, Rc<Options>>,
}

impl<'a> Settler<'a> {
    pub(super) fn new(moves: Moves<'a>, room: u32) -> Self {
        let mut closer = Closer::default();
        closer.room = room;

        Settler {
            moves,
            lists: Interner::new(),
            common: Vec::new(),
            closer,
            milestones: Interner::new(),
            known: HashMap::default(),
        }
    }

    pub(super) fn common(&self, states: States) -> Common {
        self.common[states as usize]
    }

    pub(super) fn contains(&self, whole: States, part: States) -> bool {
        whole == part || is_subset(&self.lists[part], &self.lists[whole])
    }

    /// The draft with exactly these servers and messages.
    pub(super) fn first(&mut self, locals: &[u32], messages: &[u32]) -> Result<Draft, Error> {
        let mut roots = Few::new();
        for &local in locals {
            self.moves.meet(local).ok_or(Error::BadStart)?;
            roots.push(self.list(vec![local]));
        }
        if !self.allows(&roots) {
            return Err(Error::BadStart);
        }

        let burst = self.moves.burst(messages)?;
        let milestones = Few::from_iter(roots.iter().map(|it| self.common(*it).milestones));
        let network = self.moves.news(burst, &[], &milestones).to_vec();
        Ok(Draft { states: roots.clone(), roots, milestones, network, unsettled: u64::MAX })
    }

    /// The class as a draft that has nothing more to do.
    pub(super) fn draft(&self, class: &Class) -> Draft {
        let states = Few::from_iter(class.servers.iter().map(|it| it.states));
        Draft {
            roots: class.servers.iter().map(|it| it.roots).collect(),
            milestones: states.iter().map(|it| self.common(*it).milestones).collect(),
            states,
            network: class.network.clone(),
            unsettled: 0,
        }
    }

    /// The draft after one branch of this server. `None` if it is outside the bounds.
    pub(super) fn after(&self, class: &Class, server: usize, branch: usize) -> Option<Draft> {
        let (news, seeds) = &class.servers[server].branches[branch];
        let old = self.common(class.servers[server].states);
        let new = self.common(*seeds);

        let mut roots = Few::from_iter(class.servers.iter().map(|it| it.roots));
        roots[server] = *seeds;
        if new.summary != old.summary && !self.allows(&roots) {
            return None;
        }

        let mut states = Few::from_iter(class.servers.iter().map(|it| it.states));
        states[server] = *seeds;

        let milestones = Few::from_iter(states.iter().map(|it| self.common(*it).milestones));
        let mut network = with(&class.network, news);
        let mut unsettled = 1 << server | self.concerned(news);
        if new.milestones != old.milestones {
            network = self.moves.messages.all_merged(&network, &milestones);
            unsettled = u64::MAX;
        }
        Some(Draft { roots, states, milestones, network, unsettled })
    }

    /// The first draft has no parent.
    pub(super) fn settle(
        &mut self,
        draft: Draft,
        parent: Option<&Class>,
        witness: Witness,
    ) -> Result<Class, Error> {
        let Draft { mut roots, states, milestones, mut network, mut unsettled } = draft;
        let mut servers =
            Few::from_iter((0..roots.len()).map(|it| Some(parent?.servers[it].clone())));
        let known_milestones = self.milestones.number(milestones);

        while let Some(server) = (0..roots.len()).find(|it| unsettled >> it & 1 == 1) {
            let mut options = self.options(server, roots[server], &network, known_milestones)?;

            // After a merge, an old way from the roots may seem to send something new.
            if !options.is_cut && !self.contains(options.states, states[server]) {
                options = self.options(server, states[server], &network, known_milestones)?;
            }
            witness(server, &options);

            for news in &options.free {
                network = with(&network, news);
                unsettled |= self.concerned(news);
            }
            unsettled &= !(1 << server);
            roots[server] = if options.is_cut { roots[server] } else { options.roots };
            servers[server] = Some(options);
        }
        Ok(Class { servers: servers.into_iter().flatten().collect(), network })
    }

    fn options(
        &mut self,
        server: usize,
        seeds: States,
        network: &[u32],
        milestones: u32,
    ) -> Result<Rc<Options>, Error> {
        let key = |moves: &Moves| {
            let own = network.iter().filter(|it| moves.messages[**it].concerned >> server & 1 == 1);
            let mut key = Vec::with_capacity(network.len() + 2);
            key.extend([seeds, milestones]);
            key.extend(own);
            key
        };
        if let Some(known) = self.known.get(&key(&self.moves)[..]) {
            return Ok(known.clone());
        }

        let (list, reached) = (&self.lists[seeds], &self.milestones[milestones]);
        let closure = self.closer.close(&mut self.moves, server, list, network, reached)?;

        let is_cut = closure.is_cut;
        let branches = closure.branches.into_iter().map(|it| (it.news, self.list(it.seeds)));
        let options = Rc::new(Options {
            branches: branches.collect(),
            states: self.list(closure.states),
            roots: self.list(closure.roots),
            free: closure.free,
            is_cut,
        });

        // The closure may have shown that further messages concern this server.
        if !is_cut {
            self.known.insert(key(&self.moves).into(), options.clone());
        }
        Ok(options)
    }

    fn list(&mut self, locals: Vec<u32>) -> States {
        let number = self.lists.number(locals);
        if number as usize == self.common.len() {
            let all = self.lists[number].iter().map(|it| &self.moves.locals[*it as usize]);
            let common = all.map(|it| Common {
                summary: it.summary,
                milestones: it.milestones,
                furthest: it.milestones,
                rank: it.rank,
            });
            let common = common.reduce(|a, b| Common {
                milestones: a.milestones & b.milestones,
                furthest: a.furthest | b.furthest,
                rank: a.rank.min(b.rank),
                ..a
            });
            self.common.push(common.expect("no list is empty"));
        }
        number
    }

    fn allows(&self, servers: &[States]) -> bool {
        let summaries = Vec::from_iter(servers.iter().map(|it| self.common(*it).summary));
        self.moves.actors.allows(&summaries)
    }

    fn concerned(&self, messages: &[u32]) -> u64 {
        messages.iter().fold(0, |all, it| all | self.moves.messages[*it].concerned)
    }
}
