//! Generates the events before the links were cut: elections in a network that loses messages.

use std::collections::{HashMap, HashSet};
use std::fmt;

use quorate_spec::NodeId;
use quorate_testbed::server::PRESENT;
use quorate_testbed::server::narrate::names;

use super::clock::Timed;
use super::graph::act;
use super::quotient::Quotient;
use crate::state_space::action::{Action, Fates, RequestContent};
use crate::state_space::model::SliceModel;
use crate::state_space::state::{Budget, State};

/// A set of servers, one bit for each.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct ServerSet(pub u8);

impl ServerSet {
    /// The set of these servers.
    #[must_use]
    pub const fn of(ids: &[u64]) -> ServerSet {
        let mut bits = 0;
        let mut i = 0;
        while i < ids.len() {
            bits |= 1 << ids[i];
            i += 1;
        }
        ServerSet(bits)
    }

    /// All sets among this many servers that lack this server.
    fn all_without(servers: usize, id: u64) -> impl Iterator<Item = ServerSet> {
        (0..1 << servers).map(ServerSet).filter(move |set| !set.contains(NodeId(id)))
    }

    fn contains(self, id: NodeId) -> bool {
        self.0 >> id.0 & 1 == 1
    }

    fn iter(self) -> impl Iterator<Item = NodeId> {
        (0..8).map(NodeId).filter(move |id| self.contains(*id))
    }
}

impl fmt::Display for ServerSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = names(self.iter(), " and ");
        f.write_str(if names.is_empty() { "nobody" } else { &names })
    }
}

/// An event before the links were cut.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum PastEvent {
    /// An election timeout passes everywhere, and a server campaigns. The voters reply to it. If it
    /// wins, it exchanges entries with the servers that can hear it.
    Campaign {
        /// The candidate.
        candidate: u64,
        /// The servers that reply to the candidate before it leads.
        voters: ServerSet,
        /// The servers that the candidate reaches once it leads.
        heard: ServerSet,
    },
    /// This server restarts without losing a write.
    Restart(u64),
}

impl fmt::Display for PastEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PastEvent::Campaign { candidate, voters, heard } => write!(
                f,
                "n{candidate} campaigns; {voters} can answer; if it leads, it reaches {heard}"
            ),
            PastEvent::Restart(id) => write!(f, "n{id} restarts"),
        }
    }
}

/// The possible events before the links were cut.
#[derive(Clone, Copy, Debug)]
pub enum Histories {
    /// Up to two campaigns, of any servers, with any voters and any reach; then perhaps a restart.
    TwoCampaigns,
    /// No event, or one campaign by one of these servers. All servers reply, and the leader reaches
    /// any of them.
    OneCampaign(&'static [u64]),
    /// Exactly these events.
    Given(&'static [PastEvent]),
}

impl Histories {
    /// All possible histories, the shortest first.
    fn all(self, servers: usize) -> Vec<Vec<PastEvent>> {
        match self {
            Histories::Given(events) => vec![events.to_vec()],
            Histories::OneCampaign(candidates) => {
                let everyone = ServerSet(u8::MAX >> (8 - servers));
                let one = candidates.iter().flat_map(|id| campaigns(servers, *id, everyone));
                std::iter::once(Vec::new()).chain(one.map(|event| vec![event])).collect()
            }
            Histories::TwoCampaigns => up_to_two_campaigns(servers),
        }
    }

    /// The states in which the links may be cut, each with the events that led to it. States that
    /// differ only in numbers count once. Only the servers in `led_by` may lead in them.
    pub fn states(
        self,
        model: &SliceModel,
        quotient: &Quotient,
        led_by: &[u64],
    ) -> Vec<(Timed, Vec<PastEvent>)> {
        let first = State { budget: Budget::default(), ..model.plain_initial() };
        let mut known: HashSet<Timed, foldhash::fast::RandomState> = HashSet::default();
        let mut cache: HashMap<Vec<PastEvent>, State, foldhash::fast::RandomState> =
            HashMap::default();
        let mut states = Vec::new();

        for history in self.all(model.slice.servers) {
            let mut state = after_history(model, &first, &history, &mut cache);
            let mut leaders = state.servers.iter().filter(|server| server.node.is_leader());
            let others_lead = leaders.any(|server| !led_by.contains(&server.node.id().0));

            state.budget.cut = model.cuts();
            let state = Timed::first(state);
            if !others_lead && known.insert(quotient.of(model, &state)) {
                states.push((state, history));
            }
        }
        states
    }
}

/// The campaigns of this candidate with these voters: one for each set of servers that it reaches.
fn campaigns(servers: usize, candidate: u64, voters: ServerSet) -> impl Iterator<Item = PastEvent> {
    let heard = ServerSet::all_without(servers, candidate);
    heard.map(move |heard| PastEvent::Campaign { candidate, voters, heard })
}

/// The histories of [`Histories::TwoCampaigns`].
fn up_to_two_campaigns(servers: usize) -> Vec<Vec<PastEvent>> {
    let mut events = Vec::new();
    for candidate in 0..servers as u64 {
        for voters in ServerSet::all_without(servers, candidate) {
            events.extend(campaigns(servers, candidate, voters));
        }
    }

    let mut histories = vec![Vec::new()];
    histories.extend(events.iter().map(|event| vec![*event]));
    for first in &events {
        histories.extend(events.iter().map(|second| vec![*first, *second]));
    }

    for history in histories.clone() {
        for id in 0..servers as u64 {
            histories.push([&history[..], &[PastEvent::Restart(id)]].concat());
        }
    }
    histories
}

/// The state after these events. It is cached, because longer histories begin with the same events.
fn after_history(
    model: &SliceModel,
    first: &State,
    history: &[PastEvent],
    cache: &mut HashMap<Vec<PastEvent>, State, foldhash::fast::RandomState>,
) -> State {
    let Some((last, earlier)) = history.split_last() else { return first.clone() };
    if let Some(state) = cache.get(history) {
        return state.clone();
    }

    let state = after_event(model, after_history(model, first, earlier, cache), *last);
    cache.insert(history.to_vec(), state.clone());
    state
}

fn after_event(model: &SliceModel, mut state: State, event: PastEvent) -> State {
    match event {
        PastEvent::Restart(id) => {
            state.budget.crashes = 1;
            act(model, &mut state, Action::Crash(NodeId(id), 0));
        }
        PastEvent::Campaign { candidate, voters, heard } => {
            let candidate = NodeId(candidate);
            if state.server(candidate).node.is_leader() {
                return state;
            }

            for id in model.ids() {
                if state.server(id).node.promised_until() > PRESENT {
                    act(model, &mut state, Action::Lapse(id));
                }
            }
            act(model, &mut state, Action::Timeout(candidate, Fates::ON_THEIR_WAY));

            let exchange =
                |to| Action::Exchange(candidate, to, RequestContent::Entries, Fates::ON_THEIR_WAY);
            // Pre-votes (if switched on), then votes.
            for to in voters.iter().chain(voters.iter()) {
                if !state.server(candidate).node.is_leader() && to != candidate {
                    act(model, &mut state, exchange(to));
                }
            }

            // A probe, the missing entries, then the commit index.
            for to in heard.iter().chain(heard.iter()).chain(heard.iter()) {
                if state.server(candidate).node.is_leader() {
                    act(model, &mut state, exchange(to));
                }
            }
        }
    }
    state
}
