//! Simulates a cluster: servers with their own clocks and disks, and a network.

use quorate_spec::property::history::{Event, History};
use quorate_spec::{
    Configuration, Durable, Duration, Effects, Index, Input, Moment, NodeId, Params, Protocol,
    Refusal, Term, Token,
};
use quorate_testbed::draws::Draws;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::server::Server;

use super::check::ChangedParts;
use super::clock::{Drift, DriftingClocks};
use super::counts::{Count, EventCounts};
use super::finding::Findings;
use super::network::SimulatedNetwork;
use super::server::{OperationOutcome, ServerOperation, SimulatedEvent};
use super::story::{NodeAtTime, Story};

/// The production timeouts in ticks. An election timeout lasts ten heartbeats, and every protection
/// is on. Four requests may be in flight, and a new voter may lack two entries.
pub(crate) const PARAMS: Params =
    Params { max_in_flight: 4, catch_up_lag: 2, ..Params::new(Duration(1000), Duration(100)) };

/// A cluster, with everything that is known about its run.
pub struct SimulatedCluster {
    pub(crate) protocol: Protocol<Guards>,
    pub(crate) first_configuration: Configuration,
    pub(crate) servers: Vec<Server>,
    pub(crate) clocks: DriftingClocks,
    pub(crate) network: SimulatedNetwork,
    /// The servers that faults may affect.
    pub(crate) exposed: Vec<usize>,
    /// The leader that must stay leader, and its term.
    pub(crate) protected: Option<(NodeId, Term)>,
    /// Whether an operation that matters is followed by calms.
    pub(crate) has_calms: bool,
    pub(crate) history: History,
    /// The token of the last read.
    pub(crate) last_read: Token,
    pub(crate) draws: Draws,
    pub(crate) found: Findings,
    pub(crate) counts: EventCounts,
    /// The description of the run. Most runs have none, because it takes time.
    pub(crate) story: Option<Story>,
}

impl SimulatedCluster {
    /// Creates a cluster of `servers` servers under these rules. Servers outside the first
    /// configuration start with an empty one. The clocks disagree, and drift as `drift` allows.
    #[must_use]
    pub fn new(
        servers: usize,
        first: Configuration,
        params: Params,
        drift: Drift,
        rules: Guards,
    ) -> SimulatedCluster {
        let protocol = Protocol { rules, params };
        let mut draws = Draws(0);
        let clocks = DriftingClocks::new(servers, drift);

        let mut started = Vec::with_capacity(servers);
        for number in 0..servers {
            let id = NodeId(number as u64);
            let is_member = first.members().any(|member| member == id);
            let configuration = if is_member { first.clone() } else { Configuration::default() };
            let moment = Moment { now: clocks.now(number), draw: draws.draw() };
            started.push(Server::start(&protocol, id, Durable::genesis(configuration), moment));
        }

        let mut cluster = SimulatedCluster {
            servers: started,
            clocks,
            protocol,
            first_configuration: first,
            network: SimulatedNetwork::new(servers),
            exposed: (0..servers).collect(),
            protected: None,
            has_calms: false,
            history: History::default(),
            last_read: Token(0),
            draws,
            found: Findings::default(),
            counts: EventCounts::default(),
            story: None,
        };
        cluster.check_everything();
        cluster
    }

    /// The protocol's parameters.
    #[must_use]
    pub fn params(&self) -> Params {
        self.protocol.params
    }

    /// The servers; server `i` has the id `i`.
    #[must_use]
    pub fn servers(&self) -> &[Server] {
        &self.servers
    }

    /// The index at which this server answers a lease read now, by its published read view.
    pub(crate) fn lease_read(&self, id: usize) -> Result<Index, Refusal> {
        self.protocol.read_view(&self.servers[id].node).lease_read(self.clocks.now(id))
    }

    /// All claims and invariants that were false so far.
    #[must_use]
    pub fn found(&self) -> &Findings {
        &self.found
    }

    /// How often each event has happened so far.
    #[must_use]
    pub fn counts(&self) -> EventCounts {
        let mut counts = self.counts.clone();
        let terms = self.servers.iter().map(|server| server.node.current_term().0).max();
        counts.add(Count::Terms, terms.unwrap_or(0));
        counts.add(Count::Committed, self.history.committed.len() as u64);
        counts
    }

    /// Performs an event at a server. The server then sends its requests as far as the links have
    /// room, and the claims are checked.
    pub(crate) fn operate(&mut self, id: usize, event: SimulatedEvent) {
        let before = self.node_at_time(id);

        let draw = self.draws.draw();
        self.clocks.pass(id, self.time_before(id, &event));
        let operation = ServerOperation {
            protocol: &self.protocol,
            server: &mut self.servers[id],
            moment: Moment { now: self.clocks.now(id), draw },
            found: &mut self.found,
            counts: &mut self.counts,
            effects: Effects::default(),
            outcome: OperationOutcome::default(),
        };
        let outcome = operation.run(&event, |peer| self.network.room(before.node.id(), peer));

        if self.story.is_some() {
            let after = self.node_at_time(id);
            self.say_operation(&event, &before, &after, &outcome);
        }

        let log = before.node.log() != self.servers[id].node.log();
        let changed = ChangedParts { log, durable: outcome.disk || !outcome.events.is_empty() };
        self.observe(id, outcome);
        self.check(id, changed);
        if self.has_calms {
            self.try_short_calms(&before.node, draw);
        }
        self.end_sentence();
    }

    fn node_at_time(&self, id: usize) -> NodeAtTime {
        NodeAtTime {
            node: self.servers[id].node.clone(),
            now: self.clocks.now(id),
            has_lease: self.lease_read(id).is_ok(),
        }
    }

    /// Gives an input to a server.
    pub(crate) fn input(&mut self, id: usize, input: Input) {
        self.operate(id, SimulatedEvent::Input(input));
    }

    /// How much time passes before this event.
    fn time_before(&self, id: usize, event: &SimulatedEvent) -> Duration {
        match event {
            SimulatedEvent::Elapse(by) | SimulatedEvent::ElapseInTime(by) => *by,
            SimulatedEvent::TimeOut => {
                let horizon = self.protocol.horizon(&self.servers[id].node, self.clocks.now(id));
                self.clocks.until(id, horizon)
            }
            _ => Duration(0),
        }
    }

    fn observe(&mut self, id: usize, outcome: OperationOutcome) {
        let elected = outcome.events.iter().any(|event| matches!(event, Event::Elected { .. }));
        let leads = |other: &Server| other.node.is_leader() && other.node.id().0 as usize != id;
        let phantom = elected && self.servers.iter().any(leads);
        self.counts.add(Count::Phantoms, u64::from(phantom));
        self.counts.add(Count::Operations, 1);

        for event in &outcome.events {
            self.found.claims(self.history.observe(event));
        }
        for envelope in outcome.outbox.messages {
            let fits = self.network.send(envelope);
            self.counts.add(Count::Dropped, u64::from(!fits));
        }
    }
}
