//! Replays simulated runs as states of the model, so that the tools for the model checker can show
//! them. As in the model, messages under way are a set, so duplicates appear only once.

use quorate_checker::server::clocks::Leeway;
use quorate_checker::server::intern::Interned;
use quorate_checker::state_space::render;
use quorate_checker::state_space::state::{Budget, MAX_SERVERS, Net, SampledFutures, State, link};
use quorate_lab::simulation::{self, ClusterState, Setup, SimulationTrace, TraceError};
use quorate_spec::NodeId;
use quorate_testbed::rules::released::Release;

/// Why a run cannot be shown.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ReplayError {
    /// The text is not a trace file.
    #[error(transparent)]
    Trace(#[from] TraceError),
    /// The trace has this many servers, more than a state of the model can hold.
    #[error("{0} servers: a state of the model has at most {MAX_SERVERS}")]
    Servers(usize),
}

/// Replays a trace file like [`simulation::replay`], as states of the model.
///
/// The states are interned, so they stay in memory for the life of the process.
///
/// # Errors
/// If the text is not a trace file, or its cluster is too large for a [`State`].
pub fn replay(text: &str) -> Result<Vec<(String, State)>, ReplayError> {
    replay_as_in(text, None)
}

pub(crate) fn replay_as_in(
    text: &str,
    release: Option<Release>,
) -> Result<Vec<(String, State)>, ReplayError> {
    let (setup, _) = SimulationTrace::parse(text)?;
    if setup.servers > MAX_SERVERS {
        return Err(ReplayError::Servers(setup.servers));
    }

    let scenes = simulation::replay_as_in(text, release)?.into_iter();
    Ok(scenes.map(|(sentence, snapshot)| (sentence, state(snapshot))).collect())
}

fn state(snapshot: ClusterState) -> State {
    let ClusterState { servers, messages, history, cuts, broken } = snapshot;
    let mut net: Net = messages.into_iter().map(Interned::new).collect();
    net.sort_unstable();
    net.dedup();

    let end = |id: usize| NodeId(id as u64);
    let cut = cuts.into_iter().fold(0, |cut, (from, to)| cut | link(end(from), end(to)));
    State {
        servers: servers.into_iter().map(Interned::new).collect(),
        net,
        history: Interned::new(history),
        budget: Budget { cut, ..Budget::default() },
        clocks: Leeway::default(),
        broken,
        sampled: SampledFutures::All,
    }
}

/// Describes the last steps of a run up to the first finding, the final state of the servers, and
/// how to replay the run.
#[must_use]
pub fn tell(setup: &Setup, trace: &SimulationTrace) -> String {
    simulation::report::tell(setup, trace, |last| match setup.servers {
        ..=MAX_SERVERS => render::table(&state(last)),
        servers => ReplayError::Servers(servers).to_string(),
    })
}
