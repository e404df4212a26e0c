//! Describes a step: a sentence for the list of steps, and events for the space-time diagram.

use std::collections::BTreeSet;

use quorate_checker::search::narrate;
use quorate_checker::server::intern::Interned;
use quorate_checker::state_space::action::{Action, Fate};
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::state::State;
use quorate_spec::property::history::Event;
use quorate_spec::{AppendOutcome, Body, Envelope, Index, Message, NodeId, RoleName};
use quorate_testbed::rules::coverage::ACTION_KINDS;
use quorate_testbed::rules::spec_functions::{SpecFunction, StateChange};
use quorate_testbed::server::narrate::{log, message};

/// The labels of events that an explanation looks for.
pub(crate) const TICK: &str = "tick";
pub(crate) const LAPSE: &str = "promise ends";
pub(crate) const CRASH: &str = "crash, restart";

/// The description of a step.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StepStory {
    /// The step in a sentence.
    pub sentence: String,
    /// The step's events, in order.
    pub events: Vec<StepEvent>,
    /// The functions that performed the step.
    pub sources: Vec<SpecFunction>,
    /// The highest index at which the step has served a read, if that is known.
    pub served: Option<Index>,
}

/// An event in the diagram.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StepEvent {
    /// Something happens at one server.
    At(NodeId, String),
    /// Something happens to the whole cluster.
    Everywhere(String),
    /// A message that was under way arrives.
    Arrives(Interned<Envelope>),
    /// A message is sent and arrives in the same step.
    Passes(Interned<Envelope>),
    /// A message is sent and stays under way.
    Leaves(Interned<Envelope>),
    /// A message is sent and lost.
    IsLost(Interned<Envelope>),
}

impl StepEvent {
    /// The server at which the event happens, if there is one.
    #[must_use]
    pub fn actor(&self) -> Option<NodeId> {
        match self {
            StepEvent::At(id, _) => Some(*id),
            StepEvent::Arrives(envelope) | StepEvent::Passes(envelope) => Some(envelope.to),
            StepEvent::Leaves(envelope) | StepEvent::IsLost(envelope) => Some(envelope.from),
            StepEvent::Everywhere(_) => None,
        }
    }

    /// The message that arrives in the event, if there is one.
    #[must_use]
    pub(crate) fn arriving(&self) -> Option<Interned<Envelope>> {
        match self {
            StepEvent::Arrives(envelope) | StepEvent::Passes(envelope) => Some(*envelope),
            StepEvent::At(..)
            | StepEvent::Everywhere(_)
            | StepEvent::Leaves(_)
            | StepEvent::IsLost(_) => None,
        }
    }
}

/// The functions that performed a step: those of the action, of the arriving messages, and of the
/// resulting changes.
fn sources(
    kind: Option<&str>,
    events: &[StepEvent],
    before: &State,
    after: &State,
) -> Vec<SpecFunction> {
    let mut places: Vec<SpecFunction> =
        kind.and_then(SpecFunction::of_action).into_iter().collect();
    let arrived = events.iter().filter_map(StepEvent::arriving);
    places.extend(arrived.map(|it| SpecFunction::of_message(it.message.body.kind())));

    let servers = before.servers.iter().zip(&after.servers);
    let changes = servers.flat_map(|(was, is)| {
        let was = &was.node;
        let is = &is.node;
        let role = is.role().name();
        let has_new_term = was.current_term() != is.current_term();
        let enters_role = was.role().name() != role || has_new_term;
        let commits = is.commit_index() > was.commit_index();
        [
            (enters_role && role == RoleName::Candidate, StateChange::Candidate),
            (enters_role && role == RoleName::Leader, StateChange::Elected),
            (has_new_term && role == RoleName::Follower, StateChange::HigherTerm),
            (commits && is.is_leader(), StateChange::LeaderCommits),
            (commits && !is.is_leader(), StateChange::FollowerCommits),
        ]
    });
    places.extend(changes.filter(|(is, _)| *is).map(|(_, change)| SpecFunction::of_change(change)));

    let mut seen = BTreeSet::new();
    places.retain(|place| seen.insert(*place));
    places
}

/// Describes a step of a slice.
#[must_use]
pub(crate) fn of_slice(
    model: &SliceModel,
    before: &State,
    action: Action,
    after: &State,
) -> StepStory {
    let explained = model.explain(before, action);
    let mut events = events_of_action(action, explained.request);
    if let Some(id) = explained.actor {
        events.extend(notes(before, after, id));
    }

    let at_once = model.slice.delivers_at_once();
    events.extend(explained.sent.iter().map(|(envelope, fate)| match fate {
        Fate::Arrives if at_once => StepEvent::Passes(*envelope),
        Fate::Arrives | Fate::Parked => StepEvent::Leaves(*envelope),
        Fate::Lost => StepEvent::IsLost(*envelope),
    }));
    events.extend(notes_of_others(before, after, explained.actor));

    let kind = match action {
        // When a leader's timeout passes, the leader checks its quorum.
        Action::Timeout(id, _) if before.server(id).node.is_leader() => "Tick",
        _ => ACTION_KINDS[action.kind()],
    };
    let sources = sources(Some(kind), &events, before, after);

    let index = |event: &Event| match event {
        Event::ReadAnswered { index, .. } => *index,
        _ => None,
    };
    let served = explained.reads.iter().filter_map(index).max();
    StepStory { sentence: narrate::step(model, before, action, after), events, sources, served }
}

/// The events of the action itself, without its results. `request` is the request that it sends.
fn events_of_action(action: Action, request: Option<Interned<Envelope>>) -> Vec<StepEvent> {
    let at = |id: NodeId, label: &str| vec![StepEvent::At(id, label.to_owned())];
    match action {
        Action::Deliver(envelope, _) => vec![StepEvent::Arrives(envelope)],
        Action::Exchange(..) => request.map(StepEvent::Passes).into_iter().collect(),
        Action::Park(..) => request.map(StepEvent::Leaves).into_iter().collect(),
        Action::Lose(..) => request.map(StepEvent::IsLost).into_iter().collect(),
        Action::AdvanceAll | Action::Heal | Action::Break => {
            vec![StepEvent::Everywhere(action.to_string())]
        }
        Action::Timeout(id, _) => at(id, "timeout"),
        Action::Tick(id, _) => at(id, "checks its quorum"),
        Action::Lapse(id) => at(id, LAPSE),
        Action::TransferExpires(id) => at(id, "transfer expires"),
        Action::Advance(id) => at(id, TICK),
        Action::Campaign(id, _) => at(id, "told to campaign"),
        Action::Propose(id, _) => at(id, "command"),
        Action::ChangeMembers(id, ..) => at(id, "change of members"),
        Action::Read(id, _) => at(id, "read"),
        Action::Transfer(id, ..) => at(id, "told to transfer"),
        Action::Wipe(id) => at(id, "disk lost"),
        Action::Report(id, ..) => at(id, "disk reports"),
        Action::Crash(id, _) => at(id, CRASH),
        Action::TakeSnapshot(id, _) => at(id, "snapshot"),
        Action::StopMoving(id, _) => at(id, "stops moving"),
    }
}

/// Describes the step in which the network loses this message.
pub(crate) fn of_loss(lost: &Envelope) -> StepStory {
    StepStory {
        sentence: format!(
            "a message from n{} to n{} is lost: {}",
            lost.from,
            lost.to,
            message(lost)
        ),
        events: vec![StepEvent::At(lost.to, "a message is lost".to_owned())],
        sources: Vec::new(),
        served: None,
    }
}

/// Describes a step by comparing the two states. A message counts as sent if it is under way only
/// afterwards.
#[must_use]
pub(crate) fn by_difference(sentence: &str, before: &State, after: &State) -> StepStory {
    let sent = after.net.iter().filter(|sent| !before.net.contains(sent));
    let mut events: Vec<StepEvent> = sent.copied().map(StepEvent::Leaves).collect();
    events.extend(notes_of_others(before, after, None));
    let sources = sources(None, &events, before, after);
    StepStory { sentence: sentence.to_owned(), events, sources, served: None }
}

fn notes_of_others(before: &State, after: &State, actor: Option<NodeId>) -> Vec<StepEvent> {
    let ids = before.servers.iter().map(|server| server.node.id());
    ids.filter(|id| Some(*id) != actor).flat_map(|id| notes(before, after, id)).collect()
}

/// Short labels for the changes at a server.
fn notes(before: &State, after: &State, id: NodeId) -> Vec<StepEvent> {
    let was = &before.server(id).node;
    let is = &after.server(id).node;
    let term = is.current_term();
    let mut notes = Vec::new();

    if was.role().name() != is.role().name() {
        notes.push(format!("{} t{term}", is.role().name().to_string().to_lowercase()));
    } else if was.current_term() != term {
        notes.push(format!("term {term}"));
    }

    if was.hard_state() != is.hard_state() {
        match is.voted_for() {
            Some(it) if it == id => notes.push("votes for itself".to_owned()),
            Some(it) => notes.push(format!("votes for n{it}")),
            None => {}
        }
    }

    if (was.log().last(), was.log().base()) != (is.log().last(), is.log().base()) {
        notes.push(format!("log {}", log(is.log())));
    }
    if was.commit_index() != is.commit_index() {
        notes.push(format!("commit {}", is.commit_index()));
    }
    notes.into_iter().map(|note| StepEvent::At(id, note)).collect()
}

/// A short label for a message: its kind and term, as in the list of messages, and how far it goes.
#[must_use]
pub(crate) fn label(envelope: &Envelope) -> String {
    let details = match &envelope.message.body {
        Body::AppendEntries { entries, leader_commit, .. } if entries.is_empty() => {
            format!(", commit {leader_commit}")
        }
        Body::AppendEntries { prev, entries, leader_commit } => {
            format!(" up to {}, commit {leader_commit}", entries.last_index(prev.index))
        }
        Body::AppendEntriesReply(AppendOutcome::Accepted { match_index }) => {
            format!(" up to {match_index}")
        }
        Body::InstallSnapshot { snapshot } => format!(" up to {:?}", snapshot.last),
        Body::ReadIndexReply { index, .. } => format!(" at {index}"),
        _ => String::new(),
    };
    let Message { term, body, .. } = &envelope.message;
    format!("{:?} t{term}{details}", body.kind())
}
