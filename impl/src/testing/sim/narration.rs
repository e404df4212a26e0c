//! Puts the events of a simulated run into words, for its journal.

use std::hash::{DefaultHasher, Hash, Hasher};

use quorate_spec::{Input, Node};

use super::boundary::Boundary;
use super::world::ObservedStep;

/// Whether clients or other servers can notice the violation.
pub(super) fn is_seen(what: &str) -> bool {
    let seen = [
        "does not have a write",
        "is another one",
        "a stale read",
        "applied a command twice",
        "ElectionSafety",
        "LeaderCompleteness",
        "StateMachineSafety",
        "has stopped",
    ];
    seen.iter().any(|seen| what.contains(seen))
}

pub(super) fn crashes(at: Boundary) -> &'static str {
    match at {
        Boundary::Submitted => "crashes right after a submit",
        Boundary::Synced => "crashes between a sync and its report",
        Boundary::Kept => "crashes between a state and its report",
        Boundary::Reported => "crashes between a report and its reading",
        Boundary::Fetched => "crashes between a fetch and its use",
        Boundary::Sending => "crashes before a packet leaves",
        Boundary::Sent => "crashes after a packet left",
        Boundary::Arriving => "crashes before a packet is taken in",
        Boundary::Applying => "crashes before a batch is applied",
        Boundary::Applied => "crashes between applying and answering",
        Boundary::SavingSettings => "crashes before the settings are saved",
        Boundary::SavedSettings => "crashes after the settings were saved",
    }
}

/// Describes a step in one line, with a fingerprint of the node's state after it.
pub(super) fn line(step: &ObservedStep<'_>) -> String {
    let (input, after) = (step.input, step.after);
    let input = match input {
        Input::Receive(it) | Input::ReceiveWithoutSnapshot(it) => {
            format!("{:?} of {} from {}", it.message.body.kind(), it.message.term, it.from)
        }
        Input::Persisted(id) => format!("write {id} is durable"),
        other => format!("{other:?}"),
    };
    let (role, term, last) = (after.role().name(), after.current_term(), after.log().last().index);
    let commit = after.commit_index();
    let print = fingerprint(after);
    format!(
        "{} {input}: {role:?} of {term}, log to {last}, commit {commit} {print:08x}",
        after.id()
    )
}

fn fingerprint(node: &Node) -> u32 {
    let mut hasher = DefaultHasher::new();
    node.hash(&mut hasher);
    hasher.finish() as u32
}
