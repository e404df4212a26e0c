//! Explains the file that a node with `--verify` writes when one of its steps fails.
//!
//! The step is checked again here, and taken again by this program's rules. The explanation is text:
//! the page draws whole clusters entry by entry, and the file has one node with a log of any length.

use quorate_proof::theory::PAGE;
use quorate_spec::monitor::{BrokenStep, Observation};
use quorate_spec::property::step::commit_bound;
use quorate_spec::{
    AddedOutgoing, AnyInput, Body, Effects, Envelope, Input, Instant, Limit, Moment, Node,
    Outgoing, Protocol, Sound,
};
use quorate_testbed::server::narrate::{self, configuration, message};

use super::proof_guards::meaning;

/// No node puts more entries into one request. The checks visit each of them.
const MOST_ENTRIES: u64 = 1 << 26;

/// Why a file of a node cannot be explained.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ViolationFileError {
    /// The file has another version.
    #[error("it has the format `{0}`: use the quorate-model of the node's version")]
    Version(String),
    /// The file is not as the node wrote it.
    #[error("it is incomplete or was changed: copy it from the node again")]
    Damaged,
    /// This program's checks find something else than the node's.
    #[error(
        "the node found that {0}, but this program finds that {1}: copy the file again, or use the \
         quorate-model of the node's version"
    )]
    Disagrees(String, String),
}

/// The explanation of a failed step.
#[derive(Clone, Debug)]
pub struct ViolationStory {
    /// The failed step, as read from the file.
    pub step: BrokenStep,
    /// What happened, in two sentences.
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
        let text = text.trim_start_matches('\u{feff}').trim_start();
        if let Ok(step) = serde_json::from_str(text) {
            return Some(checked(step).map(tell));
        }
        let (name, _) = BrokenStep::FILE_HEADER.split_once(' ')?;
        text.starts_with(name).then(|| read(text).map(tell))
    }
}

fn read(text: &str) -> Result<BrokenStep, ViolationFileError> {
    let mut lines = text.lines().map(str::trim);
    let header = lines.next().unwrap_or_default();
    if header != BrokenStep::FILE_HEADER {
        return Err(ViolationFileError::Version(header.escape_debug().take(40).collect()));
    }
    let digits: String = lines.filter(|line| !line.starts_with('#')).collect();
    let byte = |at: usize| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
    let bytes: Option<Vec<u8>> = (0..digits.len()).step_by(2).map(byte).collect();
    match postcard::take_from_bytes(&bytes.ok_or(ViolationFileError::Damaged)?) {
        Ok((step, [])) => checked(step),
        _ => Err(ViolationFileError::Damaged),
    }
}

/// The step, if this program finds the same fault in it as the node.
fn checked(step: BrokenStep) -> Result<BrokenStep, ViolationFileError> {
    if !is_plausible(&step) {
        return Err(ViolationFileError::Damaged);
    }
    let (theirs, ours) = (step.to_string(), step.finding().to_string());
    if theirs != ours || step.finding().claims.is_empty() {
        return Err(ViolationFileError::Disagrees(theirs.escape_debug().to_string(), ours));
    }
    Ok(step)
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
    let messages = match step.observed() {
        Observation::Step { input: Input::Receive(it), .. } if !is_short(&it.message.body) => false,
        Observation::AnyStep { input: AnyInput::Base(Input::Receive(it)), .. }
            if !is_short(&it.message.body) =>
        {
            false
        }
        Observation::Step { effects, .. } | Observation::AnyStep { effects, .. } => {
            are_short(&effects.send)
        }
        Observation::Poll { request, .. } => are_short(request.as_slice()),
        _ => return true,
    };
    messages && step.before().log().is_contiguous() && commit_bound(step.before())
}

/// A node after a step, the effects of the step, and its added messages.
type Outcome = (Node, Effects, Vec<AddedOutgoing>);

/// The time of the step, its input in words, what the node made of it, and what the correct rules do.
fn replay(step: &BrokenStep) -> (Instant, String, Outcome, Outcome) {
    let protocol = Protocol { rules: Sound, params: step.params() };
    let (mut node, mut correct) = (step.before().clone(), Effects::default());
    let (mut withheld, mut due) = (Vec::new(), Vec::new());
    let (now, what, taken) = match step.observed() {
        Observation::Step { moment, input, after, effects } => {
            due = protocol.step_any(&mut node, *moment, input.clone().into(), &mut correct);
            (moment.now, narrate::input(input), (after.clone(), (**effects).clone()))
        }
        Observation::AnyStep { moment, input, after, effects, added } => {
            due = protocol.step_any(&mut node, *moment, input.clone(), &mut correct);
            withheld.clone_from(added);
            (moment.now, narrate::any_input(input), (after.clone(), (**effects).clone()))
        }
        Observation::Poll { now, after, request } => {
            let room = |it: &Outgoing| match &it.message.body {
                Body::AppendEntries { prev, entries, .. } => {
                    entries.last_index(prev.index).0.saturating_sub(prev.index.0)
                }
                _ => 1,
            };
            let poll = |it: &Outgoing| {
                protocol.poll_transmit(&mut node, it.to, *now, Limit { entries: room(it) })
            };
            correct.send.extend(request.as_ref().and_then(poll));
            let effects = Effects { send: request.iter().cloned().collect(), ..Effects::default() };
            (*now, "the driver asks for the next request".to_owned(), (after.clone(), effects))
        }
        Observation::Start { now } => {
            node = protocol.start(node.id(), step.disk().clone(), Moment { now: *now, draw: 0 });
            (*now, "the node starts".to_owned(), (step.before().clone(), Effects::default()))
        }
        other => unreachable!("this program is built with the types that it reads: {other:?}"),
    };
    (now, what, (taken.0, taken.1, withheld), (node, correct, due))
}

fn tell(step: BrokenStep) -> ViolationStory {
    let (now, what, taken, correct) = replay(&step);
    let (finding, params, id) = (step.finding(), step.params(), step.before().id());
    let lease = params
        .lease
        .map_or("no lease".to_owned(), |it| format!("a lease of {}", millis(it.duration.0)));
    let summary = format!(
        "Node n{id} has stopped, because {finding}. Nothing of that step has left the node. It ran with an \
         election timeout of {} and {lease}.",
        millis(params.election_timeout.0),
    );
    let earlier = step.recent().map(|(at, input)| [relative(*at, now), narrate::input(input)]);
    let inputs = earlier.chain([["this step".to_owned(), what]]).collect();
    let columns = [step.before(), &taken.0, &correct.0].map(|node| fields(node, now));
    let [before, after, should] = columns;
    let rows = before.into_iter().zip(after).zip(should);
    let rows = rows.map(|(((name, before), (_, after)), (_, should))| {
        [name.to_owned(), before, after, should]
    });
    let headings = ["", "before", "after", "after a correct step"].map(str::to_owned);
    let states = [headings].into_iter().chain(rows).collect();
    let effects = vec![
        ["withheld".to_owned(), effects(&taken, now)],
        ["a correct step".to_owned(), effects(&correct, now)],
    ];
    let claims = finding.claims.iter().map(|it| [it.name(), it.entry().sentence]);
    let guard = finding.guard.map(|guard| [guard, meaning(guard).unwrap_or_default()]);
    let added = finding.added.map(|it| [it.to_string(), it.sentence().to_owned()]);
    let broken = claims.chain(guard).map(|row| row.map(str::to_owned)).chain(added).collect();
    let in_proof = finding.guard.map(lines_of_guard).unwrap_or_default();
    ViolationStory { step, summary, inputs, states, effects, broken, in_proof }
}

fn fields(node: &Node, now: Instant) -> [(&'static str, String); 9] {
    let (log, none) = (node.log(), || "-".to_owned());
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
        ("members", configuration(log.configuration())),
        ("promise ends", promise.map_or_else(none, |until| relative(until, now))),
        ("answered requests", if heard.is_empty() { none() } else { heard.join("\n") }),
    ]
}

fn effects((node, effects, added): &Outcome, now: Instant) -> String {
    let mut all = Vec::new();
    if let Some(write) = effects.persist.as_ref().map(|persist| &persist.write) {
        let vote = |id| format!("the vote for n{id}");
        all.extend(write.hard_state.map(|it| {
            let vote = it.voted_for.map_or("no vote".to_owned(), vote);
            format!("write term {} and {vote}", it.current_term)
        }));
        all.extend(
            write
                .snapshot
                .as_ref()
                .map(|it| format!("write a snapshot up to {:?}", it.snapshot().last)),
        );
        all.extend(write.log.as_ref().map(|it| {
            format!("write the entries after {} up to {}", it.keep, it.entries.last_index(it.keep))
        }));
    }
    all.extend(effects.publish.map(|view| match view.lease_until {
        Some(Instant(u64::MAX)) => "publish a lease without end".to_owned(),
        Some(until) => format!("publish a lease that ends {}", relative(until, now)),
        None => "publish a view without a lease".to_owned(),
    }));
    for sent in &effects.send {
        let envelope = Envelope { from: node.id(), to: sent.to, message: sent.message.clone() };
        all.push(format!("send n{} {}", sent.to, message(&envelope)));
    }
    all.extend(added.iter().map(|sent| sent.envelope.to_string()));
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
    let (mut step, mut found, start) = ("", Vec::new(), format!("  guard {guard}:"));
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
