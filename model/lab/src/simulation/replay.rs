//! Replays a simulated run as sentences, each with the cluster after it. The tools for the model
//! checker show these clusters as states of the model.
//!
//! One step of a trace file can contain many operations on servers; `calm`, for example, is several
//! rounds of them. Each operation with an effect gets its own sentence and snapshot.
//!
//! All clocks are shifted so that they show [`PRESENT`]. Promises in force end after it, and expired
//! ones do not. Times are in ticks of the simulation, and times before the origin become the origin.

use quorate_spec::property::ClaimSet;
use quorate_spec::property::history::History;
use quorate_spec::{Envelope, Instant, Message, NodeId, Params};
use quorate_testbed::rules::released::Release;
use quorate_testbed::server::narrate::names;
use quorate_testbed::server::{PRESENT, Server};

use super::cluster::SimulatedCluster;
use super::property::{ScenarioRun, Setup};
use super::story::Story;
use super::trace::{SimulationTrace, TraceError};

/// A simulated cluster at one moment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClusterState {
    /// The servers in order of their ids.
    pub servers: Vec<Server>,
    /// The messages under way.
    pub messages: Vec<Envelope>,
    /// The history of the run.
    pub history: History,
    /// The cut links.
    pub cuts: Vec<(usize, usize)>,
    /// All claims that the run has violated so far.
    pub broken: ClaimSet,
}

/// Replays a trace file up to the first finding that ends it. Returns a sentence and the cluster
/// after it, for the start and for each event. Events that only advance clocks are omitted.
/// The limit of [`Setup::servers`] applies.
///
/// # Errors
/// If the text is not a trace file.
pub fn replay(text: &str) -> Result<Vec<(String, ClusterState)>, TraceError> {
    replay_as_in(text, None)
}

/// The same under the rules of this release.
///
/// # Errors
/// If the text is not a trace file.
pub fn replay_as_in(
    text: &str,
    release: Option<Release>,
) -> Result<Vec<(String, ClusterState)>, TraceError> {
    let (setup, trace) = SimulationTrace::parse(text)?;
    let mut running = ScenarioRun::begin(&setup, release);
    running.cluster.story = Some(Story::new(setup.watch));

    let opening = opening(&setup, &running.cluster);
    running.cluster.say(|| opening);
    running.cluster.end_sentence();

    // A failure is the end of the story.
    let _ = running.run(&trace);
    Ok(running.cluster.story.map_or(Vec::new(), |story| story.scenes))
}

fn opening(setup: &Setup, cluster: &SimulatedCluster) -> String {
    let mut clauses = vec![format!("{setup}: every server has started")];
    if let Some((leader, term)) = cluster.protected {
        clauses.push(format!("n{leader} leads term {term}, and everyone has heard it"));
        clauses.push(format!("faults hit {} alone", names(&cluster.exposed, ", ")));
    }
    clauses.join("; ")
}

impl SimulatedCluster {
    /// The cluster now, with all clocks at [`PRESENT`].
    pub(crate) fn snapshot(&self) -> ClusterState {
        let messages = self.network.under_way().map(|envelope| {
            let Envelope { from, to, mut message } = envelope.clone();
            self.rebase(&mut message, from, to);
            Envelope { from, to, message }
        });
        ClusterState {
            servers: self.servers.iter().map(|server| self.at_present(server)).collect(),
            messages: messages.collect(),
            history: self.history.clone(),
            cuts: self.network.cuts().collect(),
            broken: self.found.broken(),
        }
    }

    fn at_present(&self, server: &Server) -> Server {
        let mut server = server.clone();
        let me = server.node.id();

        // Forgets replies that no longer support a lease. A lease is then valid in this state
        // exactly if it is valid in the cluster, although times before the origin are equal.
        let lease = self.protocol.params.lease.map(|lease| lease.duration);
        let election_timeout = lease.unwrap_or(self.protocol.params.election_timeout);
        let params = Params { election_timeout, ..self.protocol.params };
        server.node.rebase(&params, self.clock(me), PRESENT);
        server.node.forget_leased_part();

        for (to, message) in server.gate.items_mut() {
            self.rebase(message, me, *to);
        }
        server
    }

    /// Shifts the timestamps of a message, by the clock that they belong to.
    fn rebase(&self, message: &mut Message, from: NodeId, to: NodeId) {
        let owner = if message.body.kind().is_request() { from } else { to };
        message.rebase(self.clock(owner), PRESENT);
    }

    fn clock(&self, id: NodeId) -> Instant {
        self.clocks.now(id.0 as usize)
    }
}
