//! Describes a trace in sentences.

use std::fmt::Write;

use quorate_spec::property::history::Event;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{Envelope, Node, NodeId};
use quorate_testbed::server::PRESENT;
use quorate_testbed::server::narrate::{changes, counted, joined, sending};

use crate::search::shortest::Trace;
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
    let changes_of = |id: NodeId| changes_at(model, before, after, id);

    let mut clauses = vec![match action {
        Action::Timeout(id, _) if leads(id) && model.slice.election.check_quorum => {
            format!("no quorum has answered n{id} for an election timeout")
        }
        Action::Tick(id, _) if transfer(&before.server(id).node).is_some() => {
            format!("n{id} checks its timers")
        }
        Action::Lapse(id) if model.slice.clocks.is_some() => {
            format!("n{id}'s timers end early, as its clock allows")
        }
        _ => opening(model, &action, explained.request.as_deref()),
    }];

    let first = explained.actor;
    if let Some(id) = first {
        clauses.extend(changes_of(id));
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
            clauses.extend(changes_of(server.node.id()));
        }
    }
    clauses.extend(explained.reads.iter().filter_map(answer));
    clauses.join("; ")
}

/// The first clause of a step: the request that the action sends, or else the action itself.
fn opening(model: &SliceModel, action: &Action, request: Option<&Envelope>) -> String {
    match (action, request) {
        (Action::Exchange(..), Some(request)) => sending(request),
        (Action::Park(..), Some(request)) if !model.slice.delivers_at_once() => sending(request),
        (Action::Park(..), Some(request)) => format!("{}, but that is delayed", sending(request)),
        (Action::Lose(..), Some(request)) => format!("{}, but that is lost", sending(request)),
        _ => action.to_string(),
    }
}

/// The changes at a server, with those of its transfer and its lease.
fn changes_at(model: &SliceModel, before: &State, after: &State, id: NodeId) -> Vec<String> {
    let was = &before.server(id).node;
    let is = &after.server(id).node;
    let mut clauses = changes(was, is);
    if !is.is_leader() {
        return clauses;
    }

    if let (Some(to), None) = (transfer(was), transfer(is)) {
        clauses.push(format!("n{id} gives up the transfer to n{to}"));
    }

    let has_lease = |node| model.silent.protocol.read_view(node).lease_read(PRESENT).is_ok();
    match (has_lease(was), has_lease(is)) {
        (false, true) => clauses.push(format!("n{id} now holds a lease")),
        (true, false) => clauses.push(format!("n{id}'s lease ends")),
        (false, false) | (true, true) => {}
    }
    clauses
}

/// The target of the server's transfer of leadership.
fn transfer(node: &Node) -> Option<NodeId> {
    node.leadership()?.transfer.map(|it| it.to)
}

fn answer(event: &Event) -> Option<String> {
    let Event::ReadAnswered { server, token, index } = event else { return None };
    Some(match index {
        Some(index) => format!("n{server} serves read {token} at entry {index}"),
        None => format!("read {token} fails at n{server}"),
    })
}

/// A line for each step of the trace, numbered from `first`. Ticks in a row share a line.
#[must_use]
pub fn steps(model: &SliceModel, trace: &Trace, first: usize) -> String {
    let trace = model.whole_trace(trace);
    let is_tick =
        |(action, _): &(Action, State)| matches!(action, Action::Advance(_) | Action::AdvanceAll);
    let mut text = String::new();
    let mut before = &trace.initial;
    let mut number = first;

    for run in trace.steps.chunk_by(|a, b| is_tick(a) && is_tick(b)) {
        let (action, after) = &run[run.len() - 1];
        text += &match run.len() {
            1 => format!("{number:>4}. {}\n", step(model, before, *action, after)),
            count => {
                let numbers = format!("{number}-{}", number + count - 1);
                let changes = model.ids().flat_map(|id| changes_at(model, before, after, id));
                let clauses = [ticks(model, run)].into_iter().chain(changes);
                format!("{numbers:>4}. {}\n", joined(clauses, "; "))
            }
        };
        before = after;
        number += run.len();
    }
    text
}

fn ticks(model: &SliceModel, run: &[(Action, State)]) -> String {
    let mut clocks = Vec::new();
    for id in model.ids() {
        let count = run.iter().filter(|(action, _)| *action == Action::Advance(id)).count();
        if count > 0 {
            clocks.push(format!("n{id}'s by {}", counted(count, "tick")));
        }
    }

    if clocks.is_empty() {
        format!("{} pass", counted(run.len(), "tick"))
    } else {
        format!("the clocks advance: {}", clocks.join(", "))
    }
}

/// Says what has happened before the first step, if anything.
fn prelude(model: &SliceModel) -> &'static str {
    if model.slice.led || model.slice.established.is_some() {
        "      n0 has won term 1, and has sent its first entry to the other servers\n"
    } else {
        ""
    }
}

/// The whole trace: numbered sentences, a table of the last state, and a sentence about the claims
/// that fail there.
#[must_use]
pub fn trace(model: &SliceModel, trace: &Trace, claim: Claim) -> String {
    let mut text = prelude(model).to_owned() + &steps(model, trace, 1);
    // Writing into a String cannot fail.
    let _ = write!(text, "\n{}", table(model.whole_trace(trace).end()));

    let end = trace.end();
    let committed = end.history.last_committed();
    for (id, index) in model.lease_readers(end) {
        let behind = format!(", though {committed} is committed");
        let behind = if index < committed { behind } else { String::new() };
        let _ = writeln!(text, "   n{id} holds a lease: it serves reads at {index}{behind}");
    }

    let reasons = in_last_step(model, trace, claim).chain(neglected(model, end, claim));
    for sentence in reasons.chain(model.missing(end, claim)) {
        let _ = writeln!(text, "   {sentence}");
    }

    let also = model.false_claims(end).without(claim);
    let _ = write!(text, "\n{}", ending(trace.steps.len(), claim.name(), also));
    text
}

/// The duties of this claim that fail in the last step.
fn in_last_step(model: &SliceModel, trace: &Trace, claim: Claim) -> impl Iterator<Item = String> {
    let reasons = trace.steps.split_last().map(|((action, _), earlier)| {
        let before = earlier.last().map_or(&trace.initial, |(_, state)| state);
        model.explain(before, *action).reasons
    });
    reasons.into_iter().flatten().filter(move |(of, _)| *of == claim).map(|(_, sentence)| sentence)
}

/// Like [`trace`], for a trace that ends where a user's invariant is false.
#[must_use]
pub fn invariant(model: &SliceModel, trace: &Trace, name: &str) -> String {
    let name = format!("the invariant {name:?}");
    let also = model.false_claims(trace.end());
    let ending = ending(trace.steps.len(), &name, also);
    format!(
        "{}{}\n{}\n{ending}",
        prelude(model),
        steps(model, trace, 1),
        table(model.whole_trace(trace).end())
    )
}

/// A sentence for each duty of this claim that a server neglects in this state.
#[must_use]
pub fn neglected(model: &SliceModel, state: &State, claim: Claim) -> Vec<String> {
    let mut sentences = Vec::new();
    for server in &state.servers {
        let breaches = model.breaches(server).into_iter().filter(|it| it.claim == claim);
        sentences.extend(breaches.map(|it| it.sentences(server.node.id())));
    }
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
    if fates.is_empty() {
        format!("{action}{what}")
    } else {
        format!("{action}{what}; what is sent {}", fates.join(", "))
    }
}
