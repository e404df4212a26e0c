//! Finds a run to one state of a class.
//!
//! A class remembers only the branches that have made it. Between two of them, each server finds its own
//! way through its states. Real messages then replace the stand-ins, and needless steps go.

use std::collections::BTreeSet;
use std::rc::Rc;

use foldhash::HashMap;

use super::combinations::Discovery;
use super::explore::Explorer;
use super::moves::{Move, Moves};
use super::settle::Options;
use super::{Few, with};
use crate::actors::Actors;
use crate::{Error, Event, Start, Turn};

/// One step of a server's way. The message of its event may be a stand-in.
#[derive(Clone, Copy)]
struct Hop {
    server: usize,
    event: Event,
    step: Move,
    /// The position of the server's hop before this one.
    earlier: Option<usize>,
}

/// Follows the branches that have made a class, with all states that each server could be in.
struct Ways {
    /// In the order in which they are possible.
    hops: Vec<Hop>,
    /// For each server: each state that it can have now, with the position of the last hop to that state.
    ends: Vec<Vec<(u32, Option<usize>)>>,
    network: Vec<u32>,
    milestones: Vec<u64>,
}

/// The steps to the discovery. `None` if a wrong merge has led there.
pub(super) fn run_to(
    explorer: &mut Explorer,
    discovery: &Discovery,
) -> Result<Option<Vec<Turn>>, Error> {
    let start = explorer.start;
    let mut ways = Ways::along_branches(explorer, start, discovery.class)?;
    let moves = &mut explorer.settler.moves;

    let Some(hops) = ways.hops_to(moves, &discovery.locals)? else { return Ok(None) };
    let Some(events) = with_real_messages(moves, start, &hops)? else {
        return Ok(None);
    };
    shortened(moves.actors, start, events, discovery.property)
}

impl Ways {
    fn along_branches(explorer: &mut Explorer, start: &Start, last: u32) -> Result<Ways, Error> {
        let origin_of = |class: u32| explorer.classes[class as usize].1;
        let mut origins =
            Vec::from_iter(std::iter::successors(origin_of(last), |it| origin_of(it.parent)));

        let mut draft = explorer.settler.first(&start.locals, &start.messages)?;
        let mut parent = None;
        let mut ways = Ways {
            hops: Vec::new(),
            ends: start.locals.iter().map(|it| vec![(*it, None)]).collect(),
            network: Vec::new(),
            milestones: Vec::new(),
        };

        loop {
            ways.network.clone_from(&draft.network);
            ways.milestones = draft.milestones.to_vec();

            let mut closures: Vec<(usize, Rc<Options>)> = Vec::new();
            let mut note = |server, options: &Rc<Options>| closures.push((server, options.clone()));
            explorer.settler.settle(draft, parent.as_ref(), &mut note)?;

            let settler = &mut explorer.settler;
            for (server, options) in closures {
                let summary = settler.common(options.states).summary;
                for news in &options.free {
                    ways.send(&mut settler.moves, server, news, summary)?;
                }
            }

            let Some(origin) = origins.pop() else { return Ok(ways) };
            let (class, _) = &explorer.classes[origin.parent as usize];
            let (news, seeds) = &class.servers[origin.server].branches[origin.branch];
            let summary = settler.common(*seeds).summary;
            ways.send(&mut settler.moves, origin.server, news, summary)?;

            draft =
                settler.after(class, origin.server, origin.branch).expect("it has made a class");
            parent = Some(class.clone());
        }
    }

    /// Lets the server send these messages, in any step that ends with this summary.
    fn send(
        &mut self,
        moves: &mut Moves,
        server: usize,
        messages: &[u32],
        summary: u32,
    ) -> Result<(), Error> {
        let missing = messages.iter().filter(|it| !self.network.contains(it));
        let news = Few::from_iter(missing.copied());
        if news.is_empty() && !messages.is_empty() {
            return Ok(());
        }

        let mut ends = HashMap::default();
        for hop in self.spread(moves, server)? {
            let is_wanted = moves.locals[hop.step.after as usize].summary == summary
                && moves.news(hop.step.burst, &self.network, &self.milestones) == news;
            if is_wanted && !ends.contains_key(&hop.step.after) {
                ends.insert(hop.step.after, Some(self.hops.len()));
                self.hops.push(hop);
            }
        }

        self.ends[server] = ends.into_iter().collect();
        self.ends[server].sort_unstable_by_key(|(_, hop)| *hop);
        self.network = with(&self.network, &news);
        Ok(())
    }

    /// Adds the states that the server reaches within its class. Returns the hops that leave the class.
    fn spread(&mut self, moves: &mut Moves, server: usize) -> Result<Vec<Hop>, Error> {
        let inbox = moves.inbox(server, &self.network);
        let mut known = BTreeSet::from_iter(self.ends[server].iter().map(|(local, _)| *local));
        let mut leaving = Vec::new();

        let mut next = 0;
        while let Some(&(local, earlier)) = self.ends[server].get(next) {
            next += 1;

            // A closure that was cut has not followed its last states.
            let Some(mut steps) = moves.locals[local as usize].timeouts.clone() else { continue };
            for &(message, slot) in &inbox {
                steps.push((Event::Message(message), moves.delivery(local, message, slot)?));
            }

            let summary = |local: u32| moves.locals[local as usize].summary;
            for (event, step) in steps {
                let hop = Hop { server, event, step, earlier };
                let news = moves.news(step.burst, &self.network, &self.milestones);

                if !news.is_empty() || summary(step.after) != summary(local) {
                    leaving.push(hop);
                } else if known.insert(step.after) {
                    self.ends[server].push((step.after, Some(self.hops.len())));
                    self.hops.push(hop);
                }
            }
        }
        Ok(leaving)
    }

    /// The hops of all servers to these states, in their order.
    fn hops_to(&mut self, moves: &mut Moves, locals: &[u32]) -> Result<Option<Vec<Hop>>, Error> {
        let mut positions = BTreeSet::new();
        for (server, local) in locals.iter().enumerate() {
            self.spread(moves, server)?;

            let Some((_, last)) = self.ends[server].iter().find(|(it, _)| it == local) else {
                return Ok(None);
            };
            positions.extend(std::iter::successors(*last, |it| self.hops[*it].earlier));
        }
        Ok(Some(positions.into_iter().map(|it| self.hops[it]).collect()))
    }
}

/// The servers and all sent messages, as the table's numbers.
struct Replay {
    locals: Vec<u32>,
    sent: BTreeSet<u32>,
}

impl Replay {
    fn new(start: &Start) -> Replay {
        Replay { locals: start.locals.clone(), sent: start.messages.iter().copied().collect() }
    }

    /// Takes the step of this event, if it is possible within the bounds.
    fn take(
        &mut self,
        actors: &mut dyn Actors,
        server: usize,
        event: Event,
    ) -> Result<Option<u32>, Error> {
        let local = self.locals[server];
        let number = match event {
            Event::Message(message) if self.sent.contains(&message) => {
                actors.delivery(local, message)?
            }
            Event::Message(_) => None,
            Event::Timer(_) => {
                actors.timeouts(local)?.into_iter().find(|it| actors.steps()[*it].event == event)
            }
        };
        let Some(step) = number.map(|it| &actors.steps()[it]) else { return Ok(None) };

        let mut locals = self.locals.clone();
        locals[server] = step.after;
        let summaries = locals.iter().map(|it| actors.summary(*it)).collect::<Option<Vec<u32>>>();
        if !summaries.is_some_and(|it| actors.allows(&it)) {
            return Ok(None);
        }

        self.locals = locals;
        self.sent.extend(&step.sent);
        Ok(number)
    }
}

/// Replaces each stand-in by a message that has been sent, and has the same effect. The events have the
/// table's numbers.
fn with_real_messages(
    moves: &mut Moves,
    start: &Start,
    hops: &[Hop],
) -> Result<Option<Vec<(usize, Event)>>, Error> {
    let mut replay = Replay::new(start);
    let mut events = Vec::new();

    for hop in hops {
        let event = match hop.event {
            Event::Message(message) => {
                real_message(moves, &replay, hop, message)?.map(Event::Message)
            }
            timer => Some(timer),
        };
        let Some(event) = event else { return Ok(None) };

        replay.take(moves.actors, hop.server, event)?;
        events.push((hop.server, event));
    }
    Ok(Some(events))
}

fn real_message(
    moves: &mut Moves,
    replay: &Replay,
    hop: &Hop,
    message: u32,
) -> Result<Option<u32>, Error> {
    let milestones = replay.locals.iter().map(|it| moves.locals[*it as usize].milestones);
    let milestones = Vec::from_iter(milestones);

    // A condition may look for the reply to this very message.
    let mut sent = Vec::from_iter(replay.sent.iter().copied());
    sent.sort_by_key(|it| *it != moves.messages[message].in_table);

    for in_table in sent {
        let message = moves.messages.sent(moves.actors, in_table);
        if moves.messages[message].receiver != hop.server {
            continue;
        }

        let step =
            moves.delivery(replay.locals[hop.server], message, moves.messages[message].slot)?;
        let replies = |it: Move| moves.news(it.burst, &[], &milestones);
        if step.after == hop.step.after && replies(step) == replies(hop.step) {
            return Ok(Some(in_table));
        }
    }
    Ok(None)
}

/// Leaves out each event that the goal does not need. `None` if the events do not decide the goal.
fn shortened(
    actors: &mut dyn Actors,
    start: &Start,
    mut events: Vec<(usize, Event)>,
    goal: usize,
) -> Result<Option<Vec<Turn>>, Error> {
    let Some(mut steps) = steps_to_goal(actors, start, &events, goal)? else { return Ok(None) };

    // A later event may be the only reason for an earlier one.
    for position in (0..events.len()).rev() {
        let event = events.remove(position);
        match steps_to_goal(actors, start, &events, goal)? {
            Some(fewer) => steps = fewer,
            None => events.insert(position, event),
        }
    }
    Ok(Some(steps))
}

/// Takes those events that are possible. `None` unless the last state decides the goal.
fn steps_to_goal(
    actors: &mut dyn Actors,
    start: &Start,
    events: &[(usize, Event)],
    goal: usize,
) -> Result<Option<Vec<Turn>>, Error> {
    let mut replay = Replay::new(start);
    let mut steps = Vec::new();
    for &(server, event) in events {
        steps.extend(replay.take(actors, server, event)?.map(Turn::Step));
    }

    replay.locals.iter().for_each(|it| actors.show_server(*it));
    actors.show_messages(&Vec::from_iter(replay.sent));
    Ok(actors.decides(goal).then_some(steps))
}
