//! Describes a run in sentences, each with the cluster after it.

use quorate_spec::{Duration, Input, Instant, Node};
use quorate_testbed::server::narrate;

use super::cluster::SimulatedCluster;
use super::finding::{Finding, Findings, Watch};
use super::replay::ClusterState;
use super::server::{OperationOutcome, SimulatedEvent};

/// A node before or after an operation.
pub(crate) struct NodeAtTime {
    pub(crate) node: Node,
    /// The time on the node's clock.
    pub(crate) now: Instant,
    /// Whether the node can answer lease reads.
    pub(crate) has_lease: bool,
}

impl NodeAtTime {
    fn has_promise(&self) -> bool {
        self.node.promised_until() > self.now
    }
}

/// The part of a run that was described so far.
pub(crate) struct Story {
    /// The sentences, each with the cluster after it.
    pub(crate) scenes: Vec<(String, ClusterState)>,
    /// The events since the last scene.
    clauses: Vec<String>,
    /// The last event at a server, in case it had no effect.
    idle: Vec<String>,
    /// The findings in the last scene.
    shown: Findings,
    /// The findings that end the run.
    watch: Watch,
}

impl Story {
    pub(crate) fn new(watch: Watch) -> Story {
        Story {
            scenes: Vec::new(),
            clauses: Vec::new(),
            idle: Vec::new(),
            shown: Findings::default(),
            watch,
        }
    }

    /// A sentence about the new events. `None` if there are none, or if the run has ended.
    fn sentence(&mut self, found: &Findings) -> Option<String> {
        let news: Vec<_> = found.iter().filter(|finding| !self.shown.contains(*finding)).collect();
        let over = !self.shown.watched(self.watch).is_empty();
        let mut clauses = std::mem::take(&mut self.clauses);
        if over || (clauses.is_empty() && news.is_empty()) {
            return None;
        }

        if clauses.is_empty() {
            clauses.clone_from(&self.idle);
        }
        clauses.extend(news.into_iter().map(|finding| match finding {
            Finding::Claim(claim) => format!("now {claim} is false"),
            Finding::Invariant(invariant) => format!("now {invariant:?} is false"),
        }));
        self.shown.clone_from(found);
        Some(clauses.join("; "))
    }
}

impl SimulatedCluster {
    /// Adds a clause to the next sentence, if the run is being described.
    pub(crate) fn say(&mut self, clause: impl FnOnce() -> String) {
        if let Some(story) = &mut self.story {
            story.clauses.push(clause());
        }
    }

    /// Says what happened to these links, if there are any.
    pub(crate) fn say_links(&mut self, one: &str, several: &str, links: &[(usize, usize)]) {
        let names = || links.iter().map(|(from, to)| format!("n{from}→n{to}")).collect::<Vec<_>>();
        match links {
            [] => {}
            [_] => self.say(|| format!("the link {} {one}", names().join(""))),
            _ => self.say(|| format!("the links {} {several}", names().join(", "))),
        }
    }

    /// Says what happened at a server, unless only time passed.
    pub(crate) fn say_operation(
        &mut self,
        event: &SimulatedEvent,
        before: &NodeAtTime,
        after: &NodeAtTime,
        outcome: &OperationOutcome,
    ) {
        let Some(story) = &mut self.story else { return };
        let id = after.node.id();

        let mut news = narrate::changes(&before.node, &after.node);
        if before.has_promise() && !after.has_promise() {
            news.push(format!("n{id}'s promise not to vote ends"));
        }
        news.extend(outcome.refused.iter().map(|refusal| format!("refused: {refusal}")));
        match (before.has_lease, after.has_lease) {
            (false, true) => news.push(format!("n{id} may serve lease reads")),
            (true, false) => news.push(format!("n{id} may serve no lease read any more")),
            (true, true) | (false, false) => {}
        }

        let waits = matches!(event, SimulatedEvent::Elapse(_) | SimulatedEvent::ElapseInTime(_));
        let quiet = waits && news.is_empty() && outcome.outbox.messages.is_empty();
        let opening = format!("n{id} {}", words(event));
        story.idle = std::iter::once(opening).chain(news).collect();
        if !quiet {
            story.clauses.extend(story.idle.iter().cloned());
            story.clauses.extend(outcome.outbox.messages.iter().map(narrate::sending));
        }
    }

    /// Ends the sentence, and adds it to the story with the current cluster.
    pub(crate) fn end_sentence(&mut self) {
        let sentence = self.story.as_mut().and_then(|story| story.sentence(&self.found));
        let scene = sentence.map(|sentence| (sentence, self.snapshot()));
        if let Some(story) = &mut self.story {
            story.scenes.extend(scene);
        }
    }
}

/// Describes an event from the server's point of view.
fn words(event: &SimulatedEvent) -> String {
    match event {
        SimulatedEvent::Input(input) => input_words(input),
        SimulatedEvent::Elapse(Duration(0)) | SimulatedEvent::ElapseInTime(Duration(0)) => {
            "looks at its timers".to_owned()
        }
        SimulatedEvent::Elapse(by) | SimulatedEvent::ElapseInTime(by) => {
            format!("lets {by} ticks pass")
        }
        SimulatedEvent::TimeOut => "lets every deadline pass".to_owned(),
        SimulatedEvent::Report(1) => "hears that a write is durable".to_owned(),
        SimulatedEvent::Report(writes) => format!("hears that {writes} writes are durable"),
        SimulatedEvent::Crash(0) => "crashes, and restarts".to_owned(),
        SimulatedEvent::Crash(kept) => {
            format!("crashes with {kept} of its pending writes on disk, and restarts")
        }
    }
}

fn input_words(input: &Input) -> String {
    match input {
        Input::Receive(envelope) => {
            format!("receives from n{}: {}", envelope.from, narrate::message(envelope))
        }
        Input::Propose { count: 1 } => "is asked for a command".to_owned(),
        Input::Propose { count } => format!("is asked for {count} commands"),
        Input::ChangeMembers(target) => format!("is asked to change the members to {target:?}"),
        Input::SnapshotTaken { index } => format!("takes a snapshot up to entry {index}"),
        Input::SnapshotFailed { peer, .. } => format!("has stopped sending a snapshot to n{peer}"),
        Input::Campaign => "is asked to campaign".to_owned(),
        Input::TransferLeadership(to) => format!("is asked to transfer its leadership to n{to}"),
        Input::Read(token) => format!("is asked for a read, {token}"),
        Input::Tick | Input::Persisted(_) => "looks at its timers and its disk".to_owned(),
        Input::Committed { .. }
        | Input::ReceiveWithoutSnapshot(_)
        | Input::SendSnapshot { .. }
        | Input::LeaderLost { .. } => {
            format!("takes a step in which {}", narrate::input(input))
        }
    }
}
