//! Describes a trace in sentences.

use std::fmt::Write;

use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{Envelope, NodeId};
use quorate_testbed::server::Server;
use quorate_testbed::server::narrate::{changes, sending};

use crate::search::shortest::Trace;
use crate::server::intern::Interned;
use crate::state_space::action::{Action, Fate, RequestContent};
use crate::state_space::model::SliceModel;
use crate::state_space::render::table;
use crate::state_space::state::State;

/// One step in sentences: the action, the messages with their fates, and the changes at each
/// server.
#[must_use]
pub fn step(model: &SliceModel, before: &State, action: Action, after: &State) -> String {
    let explained = model.explain(before, action);
    let leads = |id: NodeId| before.server(id).node.is_leader();
    let mut clauses = vec![match action {
        Action::Timeout(id, _) if leads(id) => {
            format!("no quorum has answered n{id} for an election timeout")
        }
        _ => opening(model, &action, explained.request.as_deref()),
    }];
    let first = explained.actor;
    if let Some(id) = first {
        clauses.extend(changes_of(before, after, id));
    }
    let at_once = model.slice.delivers_at_once();
    for (envelope, fate) in &explained.sent {
        let fate = match fate {
            Fate::Arrives | Fate::Parked if !at_once => "",
            Fate::Arrives => ", which arrives",
            Fate::Lost => ", but that is lost",
            Fate::Parked => ", but that is delayed",
        };
        clauses.push(format!("{}{fate}", sending(envelope)));
    }
    for server in &before.servers {
        if Some(server.node.id()) != first {
            clauses.extend(changes_of(before, after, server.node.id()));
        }
    }
    clauses.join("; ")
}

fn opening(model: &SliceModel, action: &Action, request: Option<&Envelope>) -> String {
    match (action, request) {
        (Action::Exchange(..), Some(request)) => sending(request),
        (Action::Park(..), Some(request)) if !model.slice.delivers_at_once() => sending(request),
        (Action::Park(..), Some(request)) => format!("{}, but that is delayed", sending(request)),
        (Action::Lose(..), Some(request)) => format!("{}, but that is lost", sending(request)),
        _ => action.to_string(),
    }
}

fn changes_of(before: &State, after: &State, id: NodeId) -> Vec<String> {
    changes(&before.server(id).node, &after.server(id).node)
}

/// A line for each step of the trace, numbered from `first`.
#[must_use]
pub fn steps(model: &SliceModel, trace: &Trace, first: usize) -> String {
    let (mut text, mut before) = (String::new(), &trace.initial);
    for ((action, after), number) in trace.steps.iter().zip(first..) {
        text += &format!("{number:>4}. {}\n", step(model, before, *action, after));
        before = after;
    }
    text
}

/// The whole trace: numbered sentences, a table of the last state, and a sentence about the claims
/// that fail there.
#[must_use]
pub fn trace(model: &SliceModel, trace: &Trace, claim: Claim) -> String {
    let (mut text, before) = (steps(model, trace, 1), trace.end());
    // Writing into a String cannot fail.
    let _ = write!(text, "\n{}", table(before));
    let committed = before.history.last_committed();
    for (id, index) in model.lease_readers(before) {
        let behind = format!(", though {committed} is committed");
        let behind = if index < committed { behind } else { String::new() };
        let _ = writeln!(text, "   n{id} holds a lease: it serves reads at {index}{behind}");
    }
    for sentence in neglected(model, before, claim) {
        let _ = writeln!(text, "   {sentence}");
    }
    let also = model.false_claims(before).without(claim);
    let _ = write!(text, "\n{}", ending(trace.steps.len(), claim.name(), also));
    text
}

/// The same for a trace that ends where a user's invariant is false.
#[must_use]
pub fn invariant(model: &SliceModel, trace: &Trace, name: &str) -> String {
    let (name, also) = (format!("the invariant {name:?}"), model.false_claims(trace.end()));
    let ending = ending(trace.steps.len(), &name, also);
    format!("{}\n{}\n{ending}", steps(model, trace, 1), table(trace.end()))
}

/// A sentence for each duty of this claim that a server neglects in this state.
#[must_use]
pub fn neglected(model: &SliceModel, state: &State, claim: Claim) -> Vec<String> {
    let of = |server: &Interned<Server>| {
        let (id, breaches) = (server.node.id(), model.breaches(server).into_iter());
        breaches.filter(move |it| it.claim == claim).map(move |it| format!("n{id} {}.", it.does))
    };
    let mut sentences: Vec<String> = state.servers.iter().flat_map(of).collect();
    sentences.dedup();
    sentences
}

/// Says which claims fail after the last step.
fn ending(steps: usize, claim: &str, also: ClaimSet) -> String {
    let when = match steps {
        0 => "At the start".to_owned(),
        _ => format!("After step {steps}"),
    };
    let names: Vec<&str> = also.iter().map(Claim::name).collect();
    match names.split_last() {
        None => format!("{when}, {claim} is false."),
        Some((last, [])) => format!("{when}, {claim} is false, and so is {last}."),
        Some((last, others)) => {
            format!("{when}, {claim} is false, and so are {} and {last}.", others.join(", "))
        }
    }
}

/// An action in words, without its effects. If messages are lost or delayed, it lists what happens
/// to each message.
#[must_use]
pub fn words(action: Action) -> String {
    let what = match action {
        Action::Exchange(_, _, RequestContent::Heartbeat, _)
        | Action::Park(_, _, RequestContent::Heartbeat)
        | Action::Lose(_, _, RequestContent::Heartbeat) => ", without entries",
        _ => "",
    };
    let fates = action.fates().listed().map(|fate| match fate {
        Fate::Arrives => "arrives",
        Fate::Lost => "is lost",
        Fate::Parked => "is delayed",
    });
    let fates: Vec<&str> = fates.collect();
    let fates = match fates.is_empty() {
        true => String::new(),
        false => format!("; what is sent {}", fates.join(", ")),
    };
    format!("{action}{what}{fates}")
}
