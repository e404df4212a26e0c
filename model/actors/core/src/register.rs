//! Makes each actor the server of a register, which Stateright's client writes once and then reads.
//!
//! Only the program `phantom-leader` uses this model. Its search is here to be optimised.

use std::borrow::Cow;
use std::collections::HashMap;

use quorate_spec::{EntryId, Index, Log};
use stateright::Expectation::{Always, Sometimes};
use stateright::actor::register::{RegisterActor, RegisterActorState, RegisterMsg};
use stateright::actor::{
    Actor, ActorModel, ActorModelAction, ActorModelState, Command, Id, LossyNetwork, Network, Out,
    model_timeout,
};
use stateright::semantics::register::Register;
use stateright::semantics::{ConsistencyTester, LinearizabilityTester};
use stateright::{Checker, HasDiscoveries, Model};

use crate::{Event, Msg, RaftActor, RaftModel, Scenario, Server, Shared, Timer};

/// The name of this model's scenario.
pub const PHANTOM: &str = "phantom";

/// The register's value before the client writes.
pub const FIRST_VALUE: char = '-';
/// The name of the property.
pub const LINEARIZABLE: &str = "Linearizable";
/// The name of the witness.
pub const READ_ANSWERED: &str = "ReadAnswered";

type History = LinearizabilityTester<Id, Register<char>>;
/// The servers and the client.
pub type RegisterModel = ActorModel<RegisterActor<Store>, Scenario, History>;
/// Their state, with the client's history.
pub type RegisterState = ActorModelState<RegisterActor<Store>, History>;
/// One of their steps.
pub type RegisterAction = ActorModelAction<RegisterMsg<u64, char, Msg>, Timer, ()>;

/// A server of the register.
pub struct Store {
    actor: RaftActor,
    /// The value that the client will write. Entries have no content.
    written: char,
}

/// Three servers whose lease expires. Only the client's history is judged, so the search has no monitor.
pub fn scenario() -> Scenario {
    let restart = Scenario::named("restart").expect("the scenario exists");
    Scenario {
        name: PHANTOM,
        crashes: Some(0),
        max_candidates: Some(1),
        is_monitored: false,
        ..restart
    }
}

/// The model of those servers and a client.
pub fn register(servers: RaftModel, reads_from_n0: bool) -> RegisterModel {
    // Stateright derives the client's two servers and its value from its id, 3, and `server_count`.
    let server_count = if reads_from_n0 { 2 } else { 3 };
    let written = if reads_from_n0 { 'B' } else { 'A' };
    let actors = servers.actors.into_iter();

    ActorModel::new(scenario(), History::new(Register(FIRST_VALUE)))
        .actors(actors.map(|actor| RegisterActor::Server(Store { actor, written })))
        .actor(RegisterActor::Client { put_count: 1, server_count })
        .init_network(Network::new_unordered_nonduplicating([]))
        .lossy_network(LossyNetwork::Yes)
        .record_msg_out(RegisterMsg::record_invocations)
        .record_msg_in(RegisterMsg::record_returns)
        .within_boundary(is_within)
        .property(Always, LINEARIZABLE, |_, state| state.history.is_consistent())
        .property(Sometimes, READ_ANSWERED, |_, state| {
            state.network.iter_deliverable().any(|it| matches!(it.msg, RegisterMsg::GetOk(..)))
        })
}

/// What a breadth-first search has found.
pub struct Found {
    /// A shortest run for each property or witness that was decided.
    pub runs: HashMap<&'static str, Vec<RegisterAction>>,
    /// The number of distinct states.
    pub states: usize,
    /// This also counts each state that the search has met again.
    pub visits: usize,
}

/// Searches until the property fails, or all are decided, or for about so many visits.
pub fn search(model: RegisterModel, most_visits: usize) -> Found {
    let builder = model.checker().finish_when(HasDiscoveries::AnyFailures);
    let checker = builder.target_state_count(most_visits).spawn_bfs().join();

    let runs = checker.discoveries().into_iter().map(|(name, path)| (name, path.into_actions()));
    Found {
        runs: runs.collect(),
        states: checker.unique_state_count(),
        visits: checker.state_count(),
    }
}

/// The scenario's bounds. The client's one message does not count.
fn is_within(scenario: &Scenario, state: &RegisterState) -> bool {
    let servers = servers_of(state).map(|server| &**server);
    let of_client = state.network.iter_deliverable().count() - messages_of(state).count();

    // The scenario has no commands of its own, but the client's write counts as one.
    let bounds = Scenario { commands: Some(1), ..*scenario };
    bounds.contains(servers, messages_of(state), state.network.len() - of_client)
}

/// The servers, without the client.
pub fn servers_of(state: &RegisterState) -> impl Iterator<Item = &Shared> + Clone {
    state.actor_states.iter().filter_map(|actor| match &**actor {
        RegisterActorState::Server((server, _)) => Some(server),
        RegisterActorState::Client { .. } => None,
    })
}

/// The messages between servers.
fn messages_of(state: &RegisterState) -> impl Iterator<Item = &Msg> {
    state.network.iter_deliverable().filter_map(|envelope| match envelope.msg {
        RegisterMsg::Internal(msg) => Some(msg),
        _ => None,
    })
}

impl Actor for Store {
    type Msg = RegisterMsg<u64, char, Msg>;
    /// The server, and the write that it has yet to answer: the client, its request, and the entry.
    type State = (Shared, Option<(Id, u64, EntryId)>);
    type Timer = Timer;
    type Random = ();
    type Storage = ();

    fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) -> Self::State {
        (relay(out, |out| self.actor.on_start(id, &None, out)), None)
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<Self::State>,
        from: Id,
        msg: Self::Msg,
        out: &mut Out<Self>,
    ) {
        let mut server = Cow::Borrowed(&state.0);
        let mut write = state.1;

        match msg {
            RegisterMsg::Internal(msg) => {
                relay(out, |out| self.actor.on_msg(id, &mut server, from, msg, out))
            }
            RegisterMsg::Put(request, _) if server.node.is_leader() => {
                relay(out, |out| self.actor.handle(&mut server, Event::Timer(Timer::Write), out));
                write = Some((from, request, server.node.log().last()));
            }
            RegisterMsg::Get(request) => {
                let Ok(index) = server.view.lease_read(server.now) else { return };
                let value =
                    if has_write(server.node.log(), index) { self.written } else { FIRST_VALUE };
                out.send(from, RegisterMsg::GetOk(request, value));
            }
            // The message stays in flight until the server can serve it.
            _ => return,
        }

        if let Some((client, request, entry)) = write
            && has_committed(&server, entry)
        {
            out.send(client, RegisterMsg::PutOk(request));
            write = None;
        }
        *state = Cow::Owned((server.into_owned(), write));
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<Self::State>, timer: &Timer, out: &mut Out<Self>) {
        let mut server = Cow::Borrowed(&state.0);
        relay(out, |out| self.actor.on_timeout(id, &mut server, timer, out));
        if let Cow::Owned(server) = server {
            *state = Cow::Owned((server, state.1));
        }
    }
}

fn has_committed(server: &Server, entry: EntryId) -> bool {
    entry.index <= server.view.commit_index && server.node.log().contains(entry)
}

/// Whether the log has the write up to this index. Every other entry is the first of its term.
fn has_write(log: &Log, index: Index) -> bool {
    log.ids().any(|it| it.index <= index && log.term_at(it.index.previous()) == Some(it.term))
}

/// Passes on the messages and timers of the inner actor.
fn relay<T>(out: &mut Out<Store>, act: impl FnOnce(&mut Out<RaftActor>) -> T) -> T {
    let mut inner = Out::new();
    let result = act(&mut inner);

    for command in inner {
        match command {
            Command::Send(to, msg) => out.send(to, RegisterMsg::Internal(msg)),
            Command::SetTimer(timer, _) => out.set_timer(timer, model_timeout()),
            _ => unreachable!("a server only sends, and sets timers"),
        }
    }
    result
}
