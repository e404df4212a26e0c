//! The network between the servers of a lane. Every lane has the same cut links. A message that is
//! sent at the same time also has the same latency in every lane.

use quorate_spec::Envelope;
use quorate_testbed::draws::Draws;

use crate::event_loop::{Due, EventId, EventLoop};

/// A message under way.
pub(crate) struct InFlight {
    /// The message's position in the record.
    pub(crate) number: usize,
    pub(crate) arrival: EventId,
}

/// All directed links.
pub(crate) struct SceneNetwork {
    servers: usize,
    seed: u64,
    /// The shortest latency of a message, in microseconds.
    latency: u64,
    /// The round trip from each server to the centre of the network, in microseconds. If this is
    /// empty, latencies are random.
    trips: Vec<u64>,
    links: Vec<SceneLink>,
}

#[derive(Default)]
struct SceneLink {
    is_cut: bool,
    /// How many of the next messages are lost.
    drops: u32,
    /// When the last message arrives. Messages never overtake each other.
    last: u64,
    /// The messages under way, oldest first.
    under_way: Vec<InFlight>,
}

impl SceneNetwork {
    pub(crate) fn new(servers: usize, seed: u64, latency: u64, trips: Vec<u64>) -> SceneNetwork {
        let links = (0..servers * servers).map(|_| SceneLink::default()).collect();
        SceneNetwork { servers, seed, latency, trips, links }
    }

    /// How long a message takes that is sent now.
    fn delay(&self, from: u64, to: u64, now: u64) -> u64 {
        match (self.trips.get(from as usize), self.trips.get(to as usize)) {
            (Some(there), Some(here)) => ((there + here) / 2).max(1),
            _ => self.latency + mix(&[self.seed, from, to, now]) % self.latency.max(1),
        }
    }

    fn link(&mut self, from: usize, to: usize) -> &mut SceneLink {
        &mut self.links[from * self.servers + to]
    }

    pub(crate) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.links[from * self.servers + to].is_cut
    }

    /// Cuts or heals one direction of a link. Returns the messages that are lost.
    pub(crate) fn set_cut(&mut self, from: usize, to: usize, cut: bool) -> Vec<InFlight> {
        let link = self.link(from, to);
        link.is_cut = cut;
        if cut { std::mem::take(&mut link.under_way) } else { Vec::new() }
    }

    /// Loses the message at this position among those under way, oldest first. If there is none, the
    /// next message will be lost.
    pub(crate) fn drop_one(&mut self, from: usize, to: usize, position: usize) -> Option<InFlight> {
        let link = self.link(from, to);
        if position < link.under_way.len() {
            return Some(link.under_way.remove(position));
        }
        link.drops += 1;
        None
    }

    /// Sends message number `number` now. Returns when it is due, and when it is lost if that is
    /// already certain.
    pub(crate) fn send<E>(
        &mut self,
        events: &mut EventLoop<E>,
        number: usize,
        envelope: Envelope,
    ) -> (u64, Option<u64>) {
        let from = envelope.from.0;
        let to = envelope.to.0;
        let now = events.now;
        let delay = self.delay(from, to, now);

        let link = self.link(from as usize, to as usize);
        if link.is_cut || link.drops > 0 {
            if !link.is_cut {
                link.drops -= 1;
            }
            return (now + delay, Some(now + delay / 2));
        }

        let due = (now + delay).max(link.last + 1);
        link.last = due;
        let arrival = events.schedule(due, Due::Arrival(envelope));
        link.under_way.push(InFlight { number, arrival });
        (due, None)
    }

    /// Takes an arriving message off its link, where it is the oldest one.
    pub(crate) fn arrives(&mut self, envelope: &Envelope) -> InFlight {
        self.link(envelope.from.0 as usize, envelope.to.0 as usize).under_way.remove(0)
    }
}

/// The sender and the receiver of each directed link between two different servers.
pub(crate) fn links(servers: usize) -> impl Iterator<Item = (usize, usize)> {
    let pairs = (0..servers).flat_map(move |from| (0..servers).map(move |to| (from, to)));
    pairs.filter(|(from, to)| from != to)
}

/// A pseudo-random number that is determined by these numbers.
pub(crate) fn mix(numbers: &[u64]) -> u64 {
    numbers.iter().fold(0x9E37_79B9_7F4A_7C15, |state, number| Draws(state ^ number).draw())
}
