//! Explains the file that a node with `--verify` writes when one of its steps fails.
//!
//! The step is checked again here, and taken again by this program's rules. The explanation is text:
//! the page draws whole clusters entry by entry, and the file has one node with a log of any length.

use quorate_proof::theory::PAGE;
use quorate_spec::durable::SnapshotWrite;
use quorate_spec::monitor::{BrokenStep, Observation, StepFinding};
use quorate_spec::property::step::commit_bound;
use quorate_spec::{
    Body, Effects, Envelope, Input, Instant, Limit, Moment, Node, Outgoing, Protocol, Sound,
};
use quorate_testbed::server::narrate::{self, configuration, message};

use super::violation_file::{self, ViolationFileError};
use crate::explorer::meaning;

/// No node puts more entries into one request. The checks visit each of them.
const MOST_ENTRIES: u64 = 1 << 26;

/// The explanation of a failed step.
#[derive(Clone, Debug)]
pub struct ViolationStory {
    /// The failed step, as read from the file.
    pub step: BrokenStep,
    /// What the node has found, and what this program finds if that differs.
    pub summary: String,
    /// The last inputs and the failed one, each with its time relative to the failed one.
    pub inputs: Vec<[String; 2]>,
    /// A table of the node: the name of a field, and its value before the step, after it, and after a
    /// correct step. The first row has the headings.
    pub states: Vec<[String; 4]>,
    /// The effects that the node has withheld, and the effects of a correct step.
    pub effects: Vec<[String; 2]>,
    /// Each broken claim and the broken guard, with what it says.
    pub broken: Vec<[String; 2]>,
    /// The lines of the proof's page with that guard.
    pub in_proof: Vec<String>,
}

impl ViolationStory {
    /// Explains the text of a file, or of its export as JSON. `None` if the file does not come from a node.
    #[must_use]
    pub fn of_file(text: &str) -> Option<Result<ViolationStory, ViolationFileError>> {
        Some(violation_file::read(text)?.and_then(checked).map(explain))
    }

    /// All that the file contains, as JSON.
    #[must_use]
    pub fn export(&self) -> String {
        violation_file::export(&self.step)
    }
}

/// The step, if this program finds any fault in it. The monitor of another release may have found another fault.
fn checked(step: BrokenStep) -> Result<BrokenStep, ViolationFileError> {
    if !is_plausible(&step) {
        return Err(ViolationFileError::Damaged);
    }

    let finding = step.finding();
    if finding.claims.is_empty() {
        return Err(ViolationFileError::Disagrees(saved_finding(&step), finding.to_string()));
    }
    Ok(step)
}

/// The node's own finding. The file may have any text there, so this escapes control characters.
fn saved_finding(step: &BrokenStep) -> String {
    step.to_string().escape_debug().to_string().replace("\\'", "'")
}

/// Whether the step can be checked and taken again. The node had checked the state before it.
fn is_plausible(step: &BrokenStep) -> bool {
    let is_short = |body: &Body| match body {
        Body::AppendEntries { prev, entries, .. } => {
            entries.runs.iter().all(|run| run.last.0.saturating_sub(prev.index.0) <= MOST_ENTRIES)
        }
        _ => true,
    };
    let are_short = |sent: &[Outgoing]| sent.iter().all(|it| is_short(&it.message.body));

    let has_short_input =
        |input: &Input| input.received().is_none_or(|it| is_short(&it.message.body));

    let has_short_messages = match step.observed() {
        Observation::Step { input, effects, .. } => {
            has_short_input(input) && are_short(&effects.send)
        }
        Observation::Poll { request, .. } => are_short(request.as_slice()),
        _ => return true,
    };
    has_short_messages && step.before().log().is_contiguous() && commit_bound(step.before())
}

/// The result of a step.
struct Outcome {
    node: Node,
    effects: Effects,
}

impl Outcome {
    fn without_effects(node: &Node) -> Outcome {
        Outcome { node: node.clone(), effects: Effects::default() }
    }
}

/// A failed step beside the same step under the correct rules.
struct Replay {
    now: Instant,
    /// The input in words.
    input: String,
    taken: Outcome,
    correct: Outcome,
}

fn replay(step: &BrokenStep) -> Replay {
    let protocol = Protocol { rules: Sound, params: step.params() };
    let mut correct = Outcome::without_effects(step.before());

    match step.observed() {
        Observation::Step { moment, input, after, effects } => {
            protocol.step(&mut correct.node, *moment, input.clone(), &mut correct.effects);
            let taken = Outcome { node: after.clone(), effects: (**effects).clone() };
            Replay { now: moment.now, input: narrate::input(input), taken, correct }
        }
        Observation::Poll { now, after, request } => {
            let mut taken = Outcome::without_effects(after);
            if let Some(request) = request {
                taken.effects.send.push(request.clone());
                let due =
                    protocol.poll_transmit(&mut correct.node, request.to, *now, limit_of(request));
                correct.effects.send.extend(due);
            }
            let input = "the driver asks for the next request".to_owned();
            Replay { now: *now, input, taken, correct }
        }
        Observation::Start { now } => {
            let moment = Moment { now: *now, draw: 0 };
            correct.node = protocol.start(step.before().id(), step.disk().clone(), moment);
            let taken = Outcome::without_effects(step.before());
            Replay { now: *now, input: "the node starts".to_owned(), taken, correct }
        }
        other => unreachable!("this program is built with the types that it reads: {other:?}"),
    }
}

/// A limit with room for as many entries as this request has.
fn limit_of(request: &Outgoing) -> Limit {
    let entries = match &request.message.body {
        Body::AppendEntries { prev, entries, .. } => {
            entries.last_index(prev.index).0.saturating_sub(prev.index.0)
        }
        _ => 1,
    };
    Limit { entries }
}

fn explain(step: BrokenStep) -> ViolationStory {
    let Replay { now, input, taken, correct } = replay(&step);

    let finding = step.finding();
    let summary = summary(&step, finding);

    let earlier = step.recent().map(|(at, input)| [relative(*at, now), narrate::input(input)]);
    let inputs = earlier.chain([["this step".to_owned(), input]]).collect();
    let states = state_table(step.before(), &taken.node, &correct.node, now);
    let effects = vec![
        ["withheld".to_owned(), effects(&taken, now)],
        ["a correct step".to_owned(), effects(&correct, now)],
    ];

    let claims = finding.claims.iter().map(|it| [it.name(), it.entry().sentence]);
    let guard = finding.guard.map(|guard| [guard, meaning(guard).unwrap_or_default()]);
    let broken = claims.chain(guard).map(|row| row.map(str::to_owned)).collect();
    let in_proof = finding.guard.map(lines_of_guard).unwrap_or_default();
    ViolationStory { step, summary, inputs, states, effects, broken, in_proof }
}

fn summary(step: &BrokenStep, finding: StepFinding) -> String {
    let id = step.before().id();
    let saved = saved_finding(step);
    let params = step.params();
    let timeout = millis(params.election_timeout.0);
    let lease = params
        .lease
        .map_or("no lease".to_owned(), |it| format!("a lease of {}", millis(it.duration.0)));

    let summary = format!(
        "Node n{id} has stopped, because {saved}. Nothing of that step has left the node. It ran with an \
         election timeout of {timeout} and {lease}."
    );
    if saved == finding.to_string() {
        return summary;
    }

    format!(
        "{summary} But this program finds that {finding}. So the file is from another release, or it is \
         damaged. The text below explains this program's finding."
    )
}

fn state_table(before: &Node, after: &Node, correct: &Node, now: Instant) -> Vec<[String; 4]> {
    let [before, after, correct] = [before, after, correct].map(|node| fields(node, now));

    let mut rows = vec![["", "before", "after", "after a correct step"].map(str::to_owned)];
    for (((name, before), (_, after)), (_, correct)) in before.into_iter().zip(after).zip(correct) {
        rows.push([name.to_owned(), before, after, correct]);
    }
    rows
}

fn fields(node: &Node, now: Instant) -> [(&'static str, String); 12] {
    let log = node.log();
    let none = || "-".to_owned();
    let peers = node.leadership().into_iter().flat_map(|leadership| &leadership.peers);
    let heard =
        peers.filter_map(|(id, it)| Some(format!("n{id}: {}", relative(it.heard.sent?, now))));
    let heard: Vec<String> = heard.collect();
    let promise = Some(node.promised_until()).filter(|until| *until > now);
    [
        ("role", node.role().name().to_string()),
        ("term", node.current_term().to_string()),
        ("vote", node.voted_for().map_or_else(none, |id| format!("n{id}"))),
        ("last entry", format!("{:?}", log.last())),
        ("commit index", node.commit_index().to_string()),
        ("durable index", node.durable_index().to_string()),
        ("latest write", node.last_write().0.to_string()),
        ("pending writes", pending_writes(node)),
        ("members", configuration(log.configuration())),
        ("promise ends", promise.map_or_else(none, |until| relative(until, now))),
        ("answered requests", if heard.is_empty() { none() } else { heard.join("\n") }),
        ("id", format!("n{}", node.id())),
    ]
}

fn pending_writes(node: &Node) -> String {
    let lines = node.unwritten().iter().map(|write| {
        let content = if write.hard_state { ", with the term" } else { "" };
        format!("{}{content}", write.id.0)
    });

    if node.unwritten().is_empty() { "-".to_owned() } else { Vec::from_iter(lines).join("\n") }
}

fn effects(Outcome { node, effects }: &Outcome, now: Instant) -> String {
    let mut all = Vec::new();
    if let Some(write) = effects.persist.as_ref().map(|persist| &persist.write) {
        if let Some(hard_state) = write.hard_state {
            let vote = hard_state
                .voted_for
                .map_or("no vote".to_owned(), |id| format!("the vote for n{id}"));
            all.push(format!("write term {} and {vote}", hard_state.current_term));
        }
        if let Some(snapshot) = write.snapshot.as_ref().map(SnapshotWrite::snapshot) {
            let members = configuration(&snapshot.configuration);
            all.push(format!("write a snapshot up to {:?}, with {members}", snapshot.last));
        }
        if let Some(log) = &write.log {
            all.push(format!(
                "write the entries after {} up to {}",
                log.keep,
                log.entries.last_index(log.keep)
            ));
        }
    }

    // The table of the node has the number that a correct write gets.
    let misnumbered = effects.persist.as_ref().filter(|persist| persist.id != node.last_write());
    all.extend(misnumbered.map(|persist| format!("give this write the number {}", persist.id.0)));

    all.extend(effects.publish.map(|view| match view.lease_until {
        Some(Instant(u64::MAX)) => "publish a lease without end".to_owned(),
        Some(until) => format!("publish a lease that ends {}", relative(until, now)),
        None => "publish a view without a lease".to_owned(),
    }));

    for sent in &effects.send {
        let envelope = Envelope { from: node.id(), to: sent.to, message: sent.message.clone() };
        all.push(format!("send n{} {}", sent.to, message(&envelope)));
    }

    all.extend(effects.commit.map(|index| format!("apply the entries up to {index}")));
    let served = effects.reads.iter().filter_map(|read| read.outcome.ok());
    all.extend(served.map(|index| format!("serve a read at {index}")));
    if all.is_empty() { "nothing".to_owned() } else { all.join("\n") }
}

/// A node's clock counts nanoseconds. All digits are shown, because one nanosecond can break a guard.
fn millis(nanoseconds: u64) -> String {
    let exact = format!("{}.{:06}", nanoseconds / 1_000_000, nanoseconds % 1_000_000);
    format!("{} ms", exact.trim_end_matches('0').trim_end_matches('.'))
}

fn relative(at: Instant, now: Instant) -> String {
    let distance = millis(at.0.abs_diff(now.0));
    if at > now { format!("in {distance}") } else { format!("{distance} ago") }
}

/// Each step of the proof's page that has this guard, with the guard's lines.
fn lines_of_guard(guard: &str) -> Vec<String> {
    let mut step = "";
    let mut found = Vec::new();
    let start = format!("  guard {guard}:");
    let mut lines = PAGE.lines().peekable();
    while let Some(line) = lines.next() {
        if line.starts_with("step ") {
            step = line;
        } else if line.starts_with(&start) {
            found.extend([step, line].map(str::to_owned));
            found.extend(lines.next_if(|more| more.starts_with("    ")).map(str::to_owned));
        }
    }
    found
}
