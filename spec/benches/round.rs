//! Measures what one round of AppendEntries costs in the specification, without disks and networks.
//!
//! The leader of three nodes takes a proposal and asks both followers. They append it and answer,
//! and the leader commits. Each write counts as durable at once. The result is the work of all
//! three nodes.
//!
//!     cargo bench -p quorate-spec --bench round
#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "it measures time")]

use std::mem;

use quorate_spec::{
    Configuration, Durable, Duration, Effects, Envelope, Index, Input, Instant, Limit, Moment,
    Node, NodeId, Params, Protocol, Sound,
};

/// Three nodes and the messages between them.
struct Servers {
    protocol: Protocol,
    nodes: [Node; 3],
    now: Instant,
    effects: Effects,
    mail: Vec<Envelope>,
    delivered: Vec<Envelope>,
}

const SECOND: u64 = 1_000_000_000;

impl Servers {
    /// Starts the nodes. The first one leads, and its no-op is committed.
    fn led() -> Servers {
        let params = Params::new(Duration(SECOND), Duration(SECOND / 10))
            .with_lease(200, Duration(SECOND / 1_000));
        let protocol = Protocol { rules: Sound, params };
        let moment = Moment { now: Instant(0), draw: 0 };
        let configuration = Configuration::of([1, 2, 3].map(NodeId));
        let nodes = [1, 2, 3]
            .map(|id| protocol.start(NodeId(id), Durable::genesis(configuration.clone()), moment));
        let now = Instant(5 * SECOND);
        let (mail, delivered) = (Vec::new(), Vec::new());
        let effects = Effects::default();
        let mut servers = Servers { protocol, nodes, now, effects, mail, delivered };
        servers.step(0, Input::Campaign);
        servers.talk();
        assert_eq!(
            servers.committed(),
            Index(1),
            "the first node leads, and its no-op is committed"
        );
        servers
    }

    fn committed(&self) -> Index {
        self.nodes[0].commit_index()
    }

    /// Feeds one input to a node, and reports its write as durable.
    fn step(&mut self, at: usize, input: Input) {
        let moment = Moment { now: self.now, draw: 0 };
        let mut input = Some(input);
        while let Some(next) = input.take() {
            self.protocol.step(&mut self.nodes[at], moment, next, &mut self.effects);
            let from = self.nodes[at].id();
            let send = self.effects.send.drain(..);
            self.mail.extend(send.map(|it| Envelope { from, to: it.to, message: it.message }));
            input = self.effects.persist.take().map(|persist| Input::Persisted(persist.id));
        }
    }

    /// Sends all requests of the first node and delivers every message, until there are none left.
    fn talk(&mut self) {
        loop {
            for to in [NodeId(2), NodeId(3)] {
                let (node, limit) = (&mut self.nodes[0], Limit { entries: 64 });
                while let Some(it) = self.protocol.poll_transmit(node, to, self.now, limit) {
                    self.mail.push(Envelope { from: NodeId(1), to, message: it.message });
                }
            }
            if self.mail.is_empty() {
                return;
            }
            mem::swap(&mut self.mail, &mut self.delivered);
            let mut delivered = mem::take(&mut self.delivered);
            for envelope in delivered.drain(..) {
                self.step(envelope.to.0 as usize - 1, Input::Receive(envelope));
            }
            self.delivered = delivered;
        }
    }

    /// The leader takes one proposal and commits it.
    fn round(&mut self) {
        self.now = Instant(self.now.0 + 1_000);
        self.step(0, Input::Propose { count: 1 });
        self.talk();
    }
}

const SAMPLES: usize = 21;
const ROUNDS: u32 = 100_000;

fn main() {
    let mut servers = Servers::led();
    let mut samples = [(); SAMPLES].map(|()| {
        let (before, begun) = (servers.committed().0, std::time::Instant::now());
        (0..ROUNDS).for_each(|_| servers.round());
        assert_eq!(servers.committed().0 - before, u64::from(ROUNDS), "each round commits");
        begun.elapsed() / ROUNDS
    });
    samples.sort_unstable();
    let (least, median, most) = (samples[0], samples[SAMPLES / 2], samples[SAMPLES - 1]);
    println!("one round of three nodes: {median:?} (from {least:?} to {most:?})");
}
