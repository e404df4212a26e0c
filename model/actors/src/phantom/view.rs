//! Translates the register's states and steps into those that the printed runs and the page know.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use quorate_actors::results::page::{Position, Step};
use quorate_actors::results::{self, Steps};
use quorate_actors::{Bug, Msg, State, model};
use stateright::actor::ActorModelAction::{Deliver, Drop, Timeout};
use stateright::actor::register::RegisterMsg;
use stateright::actor::{Envelope, Id, Network};
use stateright::{Expectation, Model};

use quorate_actors_core::register::{
    FIRST_VALUE, READ_ANSWERED, RegisterAction, RegisterModel, RegisterState, scenario, servers_of,
};

/// The servers and their own messages, without the client.
pub(crate) fn cluster(state: &RegisterState) -> State {
    let Network::UnorderedNonDuplicating(in_flight) = &state.network else {
        unreachable!("the register has this kind of network")
    };
    let mut envelopes = Vec::new();
    for (Envelope { src, dst, msg }, copies) in in_flight.iter() {
        if let RegisterMsg::Internal(msg) = msg {
            envelopes.extend(vec![Envelope { src: *src, dst: *dst, msg: msg.clone() }; *copies]);
        }
    }

    State {
        actor_states: servers_of(state).cloned().map(Arc::new).collect(),
        network: Network::new_unordered_nonduplicating(envelopes),
        timers_set: Vec::new(),
        random_choices: Vec::new(),
        crashed: Vec::new(),
        history: (),
        actor_storages: Vec::new(),
    }
}

/// This action in this state. `None` for the kinds of action that the model never takes.
pub(crate) fn step(state: &RegisterState, action: RegisterAction) -> Option<Step> {
    Some(match action {
        Timeout(id, timer) => Step::Cluster(Timeout(id, timer)),
        Deliver { src, dst, msg: RegisterMsg::Internal(msg) } => {
            Step::Cluster(Deliver { src, dst, msg })
        }
        Drop(Envelope { src, dst, msg: RegisterMsg::Internal(msg) }) => {
            Step::Cluster(Drop(Envelope { src, dst, msg }))
        }

        // The client has the highest id, so the lower one is its server's.
        Deliver { src, dst, msg } => {
            let server = src.min(dst);
            Step::Client(server, client_sentence(state, server, &msg)?)
        }
        Drop(Envelope { src, dst, .. }) => {
            Step::Client(src.min(dst), "a message to or from the client is lost".into())
        }
        _ => return None,
    })
}

fn client_sentence(
    state: &RegisterState,
    id: Id,
    msg: &RegisterMsg<u64, char, Msg>,
) -> Option<String> {
    let server = servers_of(state).nth(usize::from(id))?;
    let name = server.node.id();
    Some(match msg {
        RegisterMsg::Put(_, value) => format!("{name:?} gets the client's write of {value:?}"),
        RegisterMsg::PutOk(_) => "the client hears that its write has succeeded".into(),
        RegisterMsg::Get(_) => {
            let until = server.view.lease_until?;
            format!("{name:?} answers the read under its lease, which lasts until {until}")
        }
        RegisterMsg::GetOk(_, value) => format!("the client reads {value:?}"),
        RegisterMsg::Internal(_) => return None,
    })
}

/// Why the history of this run is not linearizable, or how it shows the witness.
pub(crate) fn story(property: &str, run: &Steps) -> String {
    if property == READ_ANSWERED {
        return "The answer to the client's read is on its way.".to_owned();
    }

    let symptom =
        format!("The client's write had succeeded, but its later read returns {FIRST_VALUE:?}.");

    // The lease may have ended while the answer was on its way.
    let servers = model(scenario(), Bug::None);
    let is_fresh = Model::property(&servers, "NoStaleRead").condition;
    match run.iter().rposition(|(state, _)| !is_fresh(&servers, state)) {
        Some(stale) => format!(
            "{symptom} After step {stale}, {}",
            results::story("NoStaleRead", &run[..=stale])
        ),
        None => symptom,
    }
}

/// A state of the register's model.
pub(crate) struct Register {
    model: Arc<RegisterModel>,
    state: RegisterState,
}

impl Register {
    pub(crate) fn start(model: RegisterModel) -> Register {
        let state = model.init_states().remove(0);
        Register { model: Arc::new(model), state }
    }

    fn actions(&self) -> impl Iterator<Item = RegisterAction> + use<> {
        let mut actions = Vec::new();
        self.model.actions(&self.state, &mut actions);
        actions.into_iter()
    }
}

impl Position for Register {
    fn cluster(&self) -> State {
        cluster(&self.state)
    }

    fn fingerprint(&self) -> u64 {
        BuildHasherDefault::<DefaultHasher>::new().hash_one(&self.state)
    }

    fn steps(&self) -> Vec<Step> {
        self.actions().filter_map(|action| step(&self.state, action)).collect()
    }

    fn after(&self, wanted: &Step) -> Option<Arc<dyn Position>> {
        let action =
            self.actions().find(|it| step(&self.state, it.clone()).as_ref() == Some(wanted))?;
        let state = self.model.next_state(&self.state, action)?;
        if !Model::within_boundary(&*self.model, &state) {
            return None;
        }
        Some(Arc::new(Register { model: self.model.clone(), state }))
    }

    fn properties(&self) -> Vec<(Expectation, &'static str)> {
        self.model.properties.iter().map(|it| (it.expectation.clone(), it.name)).collect()
    }

    fn satisfies(&self, property: &str) -> bool {
        let mut all = self.model.properties.iter();
        all.any(|it| it.name == property && (it.condition)(&self.model, &self.state))
    }
}
