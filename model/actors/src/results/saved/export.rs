//! Writes a run with each of its states. Fields that the larger checker's exports have keep their names.

use quorate_spec::{EntryId, NodeId};
use serde_json::{Value, json};
use stateright::Expectation;
use stateright::actor::Envelope;

use super::actions::saved_action;
use super::{MARK, VERSION};
use crate::results::labels::{is_on_disk, lasting, lease, members_of, promise};
use crate::results::steps;
use crate::search::Run;
use crate::{Bug, RELEASE, RaftModel, Scenario, Server, State, model_for, node_id, servers_of};

/// The document of a run that the program has found in this scenario, with this bug.
pub fn export(scenario: &Scenario, bug: Bug, run: &Run) -> Value {
    let model = model_for(*scenario, bug, Some(run.property));
    let states = run.path.clone().into_states();
    let mut states = Vec::from_iter(states.iter().map(|it| state(&model, it)));
    if let Some(last) = states.last_mut() {
        last["explained"] = json!([{ "claim": run.property, "sentences": [run.story] }]);
    }

    let taken = run.path.clone().into_actions().into_iter().zip(steps(scenario, run));
    let taken = taken
        .map(|(action, sentence)| json!({ "sentence": sentence, "action": saved_action(&action) }));
    let visits = [Value::Null].into_iter().chain(taken).zip(states);
    let path =
        Value::from_iter(visits.map(|(step, state)| json!({ "step": step, "state": state })));

    json!({ MARK: VERSION, "release": RELEASE, "served": served(scenario, bug, run), "path": path })
}

fn served(scenario: &Scenario, bug: Bug, run: &Run) -> Value {
    let mutant = json!({ "name": format!("{bug:?}"), "about": bug.about() });
    json!({
        "kind": "scenario",
        "slice": scenario.name,
        "about": format!("a run of the actor model that {} {}", run.verb, run.property),
        "bounds": scenario.to_string(),
        "mutant": (bug != Bug::None).then_some(mutant),
        "claim": run.property,
        "limits": {
            "terms": scenario.max_term.0,
            "in_flight": scenario.message_bound(),
            "crashes": scenario.crashes,
        },
    })
}

fn state(model: &RaftModel, state: &State) -> Value {
    let properties = model.properties.iter().filter(|it| it.expectation == Expectation::Always);
    let claims =
        properties.map(|it| json!({ "claim": it.name, "holds": (it.condition)(model, state) }));

    // The network is a hash table.
    let mut in_flight = Vec::from_iter(state.network.iter_all());
    in_flight.sort_unstable();
    let messages = in_flight.into_iter().map(|Envelope { src, dst, msg }| {
        json!({ "from": name(node_id(src)), "to": name(node_id(dst)), "says": format!("{msg:?}") })
    });

    json!({
        "nodes": Value::from_iter(servers_of(state).map(node)),
        "messages": Value::from_iter(messages),
        "claims": Value::from_iter(claims),
        "explained": [],
    })
}

fn node(server: &Server) -> Value {
    let node = &server.node;
    let entry = |id: EntryId| {
        json!({
            "index": id.index.0,
            "term": id.term.0,
            "committed": id.index <= node.commit_index(),
            "durable": is_on_disk(server, id),
        })
    };

    json!({
        "name": name(node.id()),
        "role": node.role().name().to_string(),
        "term": node.current_term().0,
        "vote": node.voted_for().map(name),
        "base": node.log().base().index.0,
        "base_term": node.log().base().term.0,
        "log": Value::from_iter(node.log().ids().map(entry)),
        "commit": node.commit_index().0,
        "durable": node.durable_index().0,
        "members": members_of(server),
        "promise": promise(server).map(lasting),
        "lease": lease(server).map(lasting),
        "clock": [format!("its clock shows {}", server.now)],
    })
}

fn name(id: NodeId) -> String {
    format!("n{id}")
}
