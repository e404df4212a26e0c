//! Lists the fields that a step changes.

use serde::Serialize;

use super::refused::RefusedView;
use super::view::{EntryView, MessageView, NodeView, StateView};

/// A step in the page's list of steps.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub(crate) struct StepView {
    /// The step in a sentence.
    pub(crate) sentence: String,
    /// The fields that the step changes.
    pub(crate) changed: Vec<ChangedField>,
    /// The new messages, as positions in the list of messages after the step.
    pub(crate) sent: Vec<usize>,
    /// The claims that became false in this step.
    pub(crate) broke: Vec<String>,
    /// The functions that performed the step, by their keys in the header's sources.
    pub(crate) sources: Vec<String>,
    /// The inputs that the protocol refused in this step.
    pub(crate) refused: Vec<RefusedView>,
}

/// A changed field.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub(crate) struct ChangedField {
    /// The server.
    pub(crate) server: String,
    /// The part of the server's row that shows the field, by the page's name for it.
    pub(crate) part: &'static str,
    /// The name of the field.
    pub(crate) field: String,
    /// The old value, or an empty string if the field is new.
    pub(crate) before: String,
    /// The new value, or an empty string if the field is gone.
    pub(crate) after: String,
}

/// A field of a server, with its value.
struct Field {
    part: &'static str,
    name: String,
    value: String,
}

impl StepView {
    /// The step between these two states.
    #[must_use]
    pub(crate) fn new(sentence: String, before: &StateView, after: &StateView) -> StepView {
        let nodes = before.nodes.iter().zip(&after.nodes);
        let held = |claim: &str| before.claims.iter().any(|v| v.claim == claim && v.holds);
        let broke = after.claims.iter().filter(|v| !v.holds && held(&v.claim));
        StepView {
            sentence,
            changed: nodes.flat_map(|(was, is)| differences(was, is)).collect(),
            sent: sent(&before.messages, &after.messages),
            broke: broke.map(|verdict| verdict.claim.clone()).collect(),
            sources: Vec::new(),
            refused: Vec::new(),
        }
    }
}

fn differences(was: &NodeView, is: &NodeView) -> Vec<ChangedField> {
    let was = fields(was);
    let is_now = fields(is);
    let value_of = |all: &[Field], name: &str| {
        all.iter().find(|field| field.name == name).map_or(String::new(), |it| it.value.clone())
    };

    let gone = was.iter().filter(|field| !is_now.iter().any(|other| other.name == field.name));
    let all = is_now.iter().chain(gone);
    let changed = all.map(|field| ChangedField {
        server: is.name.clone(),
        part: field.part,
        field: field.name.clone(),
        before: value_of(&was, &field.name),
        after: value_of(&is_now, &field.name),
    });
    changed.filter(|changed| changed.before != changed.after).collect()
}

/// All fields of a server that a step can change.
fn fields(node: &NodeView) -> Vec<Field> {
    let none = || "none".to_owned();
    let own = [
        ("role", "role", node.role.clone()),
        ("term", "term", node.term.to_string()),
        ("vote", "vote", node.vote.clone().unwrap_or_else(none)),
        ("log", "log", log(node)),
        ("log", "members", node.members.clone()),
        ("log", "commit index", node.commit.to_string()),
        ("log", "on disk up to", node.durable.to_string()),
        ("promise", "promise", node.promise.clone().unwrap_or_else(none)),
        ("promise", "lease", node.lease.clone().unwrap_or_else(none)),
        ("knows", "knows", lines(&node.notes)),
        ("disk", "waits for the disk", lines(&node.unwritten)),
        ("disk", "held back", lines(&node.held)),
        ("promise", "clock", lines(&node.clock)),
    ];

    let own = own.map(|(part, name, value)| Field { part, name: name.to_owned(), value });
    let peers = node.peers.iter().map(|peer| Field {
        part: "peers",
        name: format!("knows of {}", peer.name),
        value: format!("next {}, match {}, {}", peer.next, peer.matched, peer.pace),
    });
    own.into_iter().chain(peers).collect()
}

fn log(node: &NodeView) -> String {
    let entry = |entry: &EntryView| {
        let configuration = entry.configuration.clone().unwrap_or_default();
        format!("{}: t{}{configuration}", entry.index, entry.term)
    };

    let mut parts = Vec::new();
    if node.base > 0 {
        parts.push(format!("snapshot up to {}", node.base));
    }
    parts.extend(node.log.iter().map(entry));
    if parts.is_empty() { "empty".to_owned() } else { parts.join(", ") }
}

fn lines(lines: &[String]) -> String {
    if lines.is_empty() { "nothing".to_owned() } else { lines.join("; ") }
}

/// The positions of new messages. If a message of the same kind between the same servers has
/// disappeared, it has only aged.
fn sent(before: &[MessageView], after: &[MessageView]) -> Vec<usize> {
    let mut gone: Vec<_> = before.iter().filter(|message| !after.contains(message)).collect();
    let fresh = after.iter().enumerate().filter(|(_, message)| !before.contains(message));

    let mut positions = Vec::new();
    for (position, is) in fresh {
        let aged = gone
            .iter()
            .position(|was| was.from == is.from && was.to == is.to && was.kind == is.kind);
        if let Some(at) = aged {
            gone.swap_remove(at);
        } else {
            positions.push(position);
        }
    }
    positions
}
