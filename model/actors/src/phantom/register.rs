//! Makes each actor the server of a register, which Stateright's client writes once and then reads.

use std::borrow::Cow;

use quorate_actors::{Bug, Event, Msg, RaftActor, Scenario, Shared, Timer, model};
use quorate_spec::{EntryId, Index, Log};
use stateright::Expectation::{Always, Sometimes};
use stateright::actor::register::{RegisterActor, RegisterActorState, RegisterMsg};
use stateright::actor::{
    Actor, ActorModel, ActorModelState, Command, Id, LossyNetwork, Network, Out, model_timeout,
};
use stateright::semantics::register::Register;
use stateright::semantics::{ConsistencyTester, LinearizabilityTester};

pub(crate) const FIRST_VALUE: char = '-';

type History = LinearizabilityTester<Id, Register<char>>;
type State = ActorModelState<RegisterActor<Store>, History>;

/// An actor, and the value that the client will write.
pub(crate) struct Store(RaftActor, char);

/// The model of three servers whose lease expires, and a client.
pub(crate) fn register(
    bug: Bug,
    reads_from_n0: bool,
) -> ActorModel<RegisterActor<Store>, Scenario, History> {
    let restart = Scenario::named("restart").expect("the scenario exists");
    let scenario = Scenario { crashes: Some(0), candidates: 1, ..restart };
    // Stateright derives the client's two servers and its value from its id, 3, and `server_count`.
    let (server_count, written) = if reads_from_n0 { (2, 'B') } else { (3, 'A') };
    let servers = model(scenario, bug).actors.into_iter();
    ActorModel::new(scenario, History::new(Register(FIRST_VALUE)))
        .actors(servers.map(|server| RegisterActor::Server(Store(server, written))))
        .actor(RegisterActor::Client { put_count: 1, server_count })
        .init_network(Network::new_unordered_nonduplicating([]))
        .lossy_network(LossyNetwork::Yes)
        .record_msg_out(RegisterMsg::record_invocations)
        .record_msg_in(RegisterMsg::record_returns)
        .within_boundary(is_within)
        .property(Always, "Linearizable", |_, state| state.history.is_consistent())
        .property(Sometimes, "ReadAnswered", |_, state| {
            state.network.iter_deliverable().any(|it| matches!(it.msg, RegisterMsg::GetOk(..)))
        })
}

/// The scenario's bounds. The client's one message does not count.
fn is_within(scenario: &Scenario, state: &State) -> bool {
    let servers = state.actor_states.iter().filter_map(|actor| match &**actor {
        RegisterActorState::Server((server, _)) => Some(&**server),
        RegisterActorState::Client { .. } => None,
    });
    let messages = || {
        state.network.iter_deliverable().filter_map(|envelope| match envelope.msg {
            RegisterMsg::Internal(msg) => Some(msg),
            _ => None,
        })
    };
    let of_client = state.network.iter_deliverable().count() - messages().count();
    scenario.contains(servers, messages(), state.network.len() - of_client)
}

impl Actor for Store {
    type Msg = RegisterMsg<u64, char, Msg>;
    /// The server, and the write that it has yet to answer: the client, its request, and the entry.
    type State = (Shared, Option<(Id, u64, EntryId)>);
    type Timer = Timer;
    type Random = ();
    type Storage = ();

    fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) -> Self::State {
        (relay(out, |out| self.0.on_start(id, &None, out)), None)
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
                relay(out, |out| self.0.on_msg(id, &mut server, from, msg, out))
            }
            RegisterMsg::Put(request, _) if server.node.is_leader() => {
                relay(out, |out| self.0.handle(&mut server, Event::Timer(Timer::Write), out));
                write = Some((from, request, server.node.log().last()));
            }
            RegisterMsg::Get(request) => {
                let Ok(index) = server.view.lease_read(server.now) else { return };
                let value = if has_write(server.node.log(), index) { self.1 } else { FIRST_VALUE };
                out.send(from, RegisterMsg::GetOk(request, value));
            }
            // The message stays in flight until the server can serve it.
            _ => return,
        }
        let is_committed =
            |it: EntryId| it.index <= server.view.commit_index && server.node.log().contains(it);
        if let Some((client, request, _)) = write.take_if(|(_, _, entry)| is_committed(*entry)) {
            out.send(client, RegisterMsg::PutOk(request));
        }
        *state = Cow::Owned((server.into_owned(), write));
    }

    fn on_timeout(&self, id: Id, state: &mut Cow<Self::State>, timer: &Timer, out: &mut Out<Self>) {
        let mut server = Cow::Borrowed(&state.0);
        relay(out, |out| self.0.on_timeout(id, &mut server, timer, out));
        if let Cow::Owned(server) = server {
            *state = Cow::Owned((server, state.1));
        }
    }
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
