//! Tries every order of events at one server of five in Figure 8 of the Raft paper (rules S16, S17).
//!
//! The leader of term 4 has committed two entries of term 2 without this server. The leader of term 3 has other
//! entries there, and does not know that it is deposed.

use std::collections::BTreeSet;

use quorate_spec::{
    Body, Durable, Envelope, Index, Input, Instant, Kind, Message, Moment, Node, Protocol,
    Snapshot, Sound, Term,
};

use crate::common::*;
use crate::repair_claims::step;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    node: Node,
    /// The disk now, and after each pending write.
    disks: Vec<Durable>,
    /// Whether a durable state machine has applied the committed entry.
    is_stored: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Outcome {
    Compacts,
    CommitsAnotherEntry,
    Stops,
    AcknowledgesWhatItLacks,
}

/// `named` is the term that comes with the news of the commit.
fn inputs(state: &State, named: Term) -> Vec<Input> {
    let (last, to) = (entry(3, 2), n(1));
    let request = |term, body| {
        Input::Receive(Envelope { from: n(term), to, message: Message::new(Term(term), body) })
    };
    let news =
        |body| Input::Receive(Envelope { from: n(2), to, message: Message::new(named, body) });
    let term = if state.is_stored { state.node.current_term() } else { named };
    vec![
        request(3, append(entry(1, 1), &[3], 1)),
        request(3, append(entry(2, 3), &[3], 1)),
        request(4, heartbeat(last, 4)),
        news(Body::SnapshotLost(last)),
        news(Body::SnapshotCopy(Snapshot::new(last, voters(&[1, 2, 3, 4, 5])))),
        Input::Committed { entry: last, term },
        Input::SnapshotTaken { index: last.index },
    ]
}

fn start(disk: Durable, is_stored: bool) -> State {
    let protocol = Protocol { rules: Sound, params: params() };
    let node = protocol.start(n(1), disk.clone(), Moment { now: Instant(0), draw: 0 });
    State { node, disks: vec![disk], is_stored }
}

fn search(named: Term, storable: fn(&Node) -> Option<Index>) -> Vec<Outcome> {
    let mut disk = Durable::genesis(voters(&[1, 2, 3, 4, 5]));
    disk.log.append(&entries(0, &[1, 2, 2]));
    disk.hard_state.current_term = Term(2);
    let (mut open, mut seen, mut found) =
        (vec![start(disk, false)], BTreeSet::new(), BTreeSet::new());
    while let Some(mut state) = open.pop() {
        state.is_stored |= storable(&state.node) >= Some(Index(3));
        if !seen.insert(state.clone()) {
            continue;
        }
        open.extend(state.disks.iter().map(|disk| start(disk.clone(), state.is_stored)));
        if let Some(write) = state.node.unwritten().first() {
            let (node, _) = step(&state.node, &Input::Persisted(write.id));
            open.push(State { node, disks: state.disks[1..].to_vec(), ..state });
        }
        for input in inputs(&state, named) {
            let ((node, effects), mut disks) = (step(&state.node, &input), state.disks.clone());
            let is_committed = node.commit_index() > Index(1);
            let mut sent = effects.send.iter().map(|it| (it.to, it.message.body.kind()));
            let backs_deposed = sent.any(|it| it == (n(3), Kind::AppendAccepted));
            let outcomes = [
                (node.log().base().index > Index::ZERO, Outcome::Compacts),
                (is_committed && !node.log().contains(entry(3, 2)), Outcome::CommitsAnotherEntry),
                (effects.fatal.is_some(), Outcome::Stops),
                (is_committed && backs_deposed, Outcome::AcknowledgesWhatItLacks),
            ];
            found.extend(outcomes.into_iter().filter_map(|(happens, it)| happens.then_some(it)));
            if let Some(persist) = effects.persist {
                let mut disk = disks.last().unwrap().clone();
                disk.apply(&persist.write);
                disks.push(disk);
            }
            open.push(State { node, disks, ..state });
        }
    }
    found.into_iter().collect()
}

const HARM: [Outcome; 3] = [Outcome::Compacts, Outcome::Stops, Outcome::AcknowledgesWhatItLacks];

#[test]
fn a_deposed_leader_cannot_contradict_a_known_commit() {
    assert_eq!(search(Term(4), Node::storable_index), [Outcome::Compacts]);
}

#[test]
fn the_term_of_the_entry_cannot_stand_in_for_that_of_the_commit() {
    assert_eq!(search(Term(2), Node::storable_index), HARM);
}

#[test]
fn a_durable_machine_must_wait_until_the_term_is_durable() {
    assert_eq!(search(Term(4), |it| Some(it.commit_index().min(it.durable_index()))), HARM);
}
