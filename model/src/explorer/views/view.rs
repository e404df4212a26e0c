//! Converts a state into the JSON that the page shows.

use quorate_checker::state_space::render::{answers, under_way};
use quorate_checker::state_space::state::State;
use quorate_lab::scenes;
use quorate_spec::durable::{SnapshotWrite, Write};
use quorate_spec::role::{Pace, Progress};
use quorate_spec::{EntryId, Envelope, Index, Node, NodeId, Role, Term};
use quorate_testbed::frozen::Frozen;
use quorate_testbed::server::narrate::{configuration, message, names};
use quorate_testbed::server::{PRESENT, Server};
use serde::Serialize;

use crate::explorer::explanations::explanation::Explanation;
use crate::explorer::explanations::tally::ticks;
use crate::explorer::walks::walk::{ClaimView, PageHeader};

/// A state.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct StateView {
    /// What is being explored. Only the first state has this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub served: Option<PageHeader>,
    /// The servers.
    pub nodes: Vec<NodeView>,
    /// The messages under way.
    pub messages: Vec<MessageView>,
    /// The links that are cut.
    pub cut: Vec<String>,
    /// The events that may still happen, if their number is limited.
    pub left: Vec<String>,
    /// The committed entries, from the history that no server sees.
    pub committed: Vec<CommittedView>,
    /// All claims, false ones first.
    pub claims: Vec<ClaimView>,
    /// What happens sometimes, each with whether it happens in this state.
    pub sometimes: Vec<String>,
    /// An explanation for each false claim.
    pub explained: Vec<Explanation>,
    /// A hash of the servers, messages, links and claims. Every release computes the same hash, so links
    /// can contain it.
    pub fingerprint: String,
}

/// A server.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct NodeView {
    /// The server's name.
    pub name: String,
    /// The server's role.
    pub role: String,
    /// The server's term.
    pub term: u64,
    /// The server that got this server's vote in its term.
    pub vote: Option<String>,
    /// The last index of the server's snapshot.
    pub base: u64,
    /// The term of the entry at that index.
    pub base_term: u64,
    /// The entries of the server's log.
    pub log: Vec<EntryView>,
    /// The server's commit index.
    pub commit: u64,
    /// The last index that the server knows to be durable.
    pub durable: u64,
    /// The server's configuration, from its log.
    pub members: String,
    /// How long the server's promise not to vote lasts, on its own clock. `None` if there is no
    /// promise.
    pub promise: Option<String>,
    /// The server's lease, on its own clock.
    pub lease: Option<String>,
    /// What a leader knows about its peers.
    pub peers: Vec<PeerView>,
    /// Other information that depends on the server's role.
    pub notes: Vec<String>,
    /// How far the server's clock may advance, if each server has its own.
    pub clock: Vec<String>,
    /// The writes that are not durable yet.
    pub unwritten: Vec<String>,
    /// The messages that wait for these writes.
    pub held: Vec<String>,
}

/// What a leader knows about a peer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct PeerView {
    /// The peer's name.
    pub name: String,
    /// The index of the next entry to send.
    pub next: u64,
    /// The last index up to which both logs are known to agree.
    pub matched: u64,
    /// How the leader currently sends entries to the peer.
    pub pace: String,
}

/// An entry of a log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct EntryView {
    /// The entry's index.
    pub index: u64,
    /// The entry's term.
    pub term: u64,
    /// The configuration, if the entry contains one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configuration: Option<String>,
    /// Whether the server knows that the entry is committed.
    pub committed: bool,
    /// Whether the entry is on the server's disk, even if the disk has not reported it.
    pub durable: bool,
}

/// A committed entry.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct CommittedView {
    /// The entry's index.
    pub index: u64,
    /// The entry's term.
    pub term: u64,
    /// The term in which the entry was committed.
    pub by: u64,
}

/// A message under way.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct MessageView {
    /// The sender.
    pub from: String,
    /// The receiver.
    pub to: String,
    /// The kind of message.
    pub kind: String,
    /// The message's content, in a clause.
    pub says: String,
}

/// The view of a state, with the verdicts on its claims. The state may come from a model or from a
/// recorded trace.
#[must_use]
pub(crate) fn state(state: &State, mut claims: Vec<ClaimView>) -> StateView {
    claims.sort_by_key(|verdict| verdict.holds);

    let ids = || state.servers.iter().map(|server| server.node.id());
    let cut = ids().flat_map(|from| ids().map(move |to| (from, to)));
    let cut = cut.filter(|(from, to)| !state.budget.is_open(*from, *to));

    let left = [
        ("crash", "crashes", state.budget.crashes),
        ("command", "commands", state.budget.commands),
        ("change of members", "changes of members", state.budget.changes),
        ("lost disk", "lost disks", state.budget.wipes),
        ("snapshot", "snapshots", state.budget.snapshots),
        ("read", "reads", state.budget.reads),
        ("transfer", "transfers", state.budget.transfers),
    ];
    let left = left.into_iter().filter(|(_, _, n)| *n > 0);

    StateView {
        served: None,
        nodes: state.servers.iter().map(|server| node(state, server)).collect(),
        messages: messages(state),
        cut: cut.map(|(from, to)| format!("n{from} ↛ n{to}")).collect(),
        left: left
            .map(|(one, many, n)| format!("{n} {}", if n == 1 { one } else { many }))
            .collect(),
        committed: state.history.committed.iter().map(committed).collect(),
        fingerprint: fingerprint(state, &claims),
        claims,
        sometimes: Vec::new(),
        explained: Vec::new(),
    }
}

fn committed((index, (term, by)): (&Index, &(Term, Term))) -> CommittedView {
    CommittedView { index: index.0, term: term.0, by: by.0 }
}

fn node(state: &State, server: &Server) -> NodeView {
    let Server { node, gate, disk, .. } = server;
    let entry = |id: EntryId| EntryView {
        index: id.index.0,
        term: id.term.0,
        configuration: node
            .log()
            .configurations()
            .find(|(at, _)| *at == id.index)
            .map(|(_, members)| configuration(members)),
        committed: id.index <= node.commit_index(),
        durable: disk.reported.log.contains(id),
    };
    let held = gate.held().map(|(_, (to, said))| {
        let envelope = Envelope { from: node.id(), to: *to, message: said.clone() };
        format!("to n{to}: {}", message(&envelope))
    });

    NodeView {
        name: name(node.id()),
        role: node.role().name().to_string(),
        term: node.current_term().0,
        vote: node.voted_for().map(name),
        base: node.log().base().index.0,
        base_term: node.log().base().term.0,
        log: node.log().ids().map(entry).collect(),
        commit: node.commit_index().0,
        durable: node.durable_index().0,
        members: configuration(node.log().configuration()),
        promise: promise(state, server),
        lease: None,
        peers: node.leadership().iter().flat_map(|it| &it.peers).map(peer).collect(),
        notes: notes(node).into_iter().chain(answers(state, server)).collect(),
        clock: clock(state, node.id()),
        unwritten: disk.pending.iter().map(write).collect(),
        held: held.collect(),
    }
}

/// The server's promise, and how long it lasts if the model counts time.
fn promise(state: &State, server: &Server) -> Option<String> {
    let until = server.node.promised_until();
    let left = until.0.checked_sub(PRESENT.0).filter(|left| *left > 0)?;
    if state.clocks.has_time() {
        Some(format!("for {} more", ticks(left)))
    } else {
        Some("in force".to_owned())
    }
}

fn peer((id, peer): (&NodeId, &Progress)) -> PeerView {
    let pace = match &peer.pace {
        Pace::Probe => "probes".to_owned(),
        Pace::Replicate(sent) if sent.is_empty() => "streams".to_owned(),
        Pace::Replicate(sent) => format!("streams, {} not answered", sent.len()),
        Pace::Snapshot(index) => format!("is sent a snapshot up to {index}"),
    };
    let next = peer.next_index.0;
    let matched = peer.match_index.0;
    PeerView { name: name(*id), next, matched, pace }
}

/// How many ticks a server's clock may still gain on each other clock, if each server has its own.
fn clock(state: &State, id: NodeId) -> Vec<String> {
    let others = state.servers.iter().map(|other| other.node.id());
    let others = others.filter(|other| *other != id && state.clocks.has_own_clocks());
    let gain = |other| match state.clocks.of(id, other) {
        0 => format!("n{id}'s clock may gain nothing more on n{other}'s"),
        more => format!("n{id}'s clock may still gain {} on n{other}'s", ticks(more)),
    };
    others.map(gain).collect()
}

pub(crate) fn name(id: NodeId) -> String {
    format!("n{id}")
}

fn notes(node: &Node) -> Vec<String> {
    let mut notes = match node.role() {
        Role::Follower { leader } => leader.iter().map(|id| format!("follows n{id}")).collect(),
        Role::PreCandidate(campaign) | Role::Candidate(campaign) => {
            let granted = names(&campaign.granted, ", ");
            let list = if granted.is_empty() { "nobody yet" } else { &granted };
            vec![format!("granted by {list}")]
        }
        Role::Leader(leadership) => {
            let reads = leadership.reads.iter();
            let reads = reads.map(|it| format!("read {} waits for round {}", it.token, it.round));
            let transfer = leadership.transfer.iter();
            reads.chain(transfer.map(|it| format!("transfers leadership to n{}", it.to))).collect()
        }
    };

    let asks = node.forwards().iter().map(|forward| forward.token);
    notes.extend(asks.map(|token| format!("asks its leader for read {token}")));
    notes
}

fn write(write: &Write) -> String {
    let mut parts = Vec::new();
    if let Some(hard_state) = write.hard_state {
        let vote = hard_state.voted_for.map_or("no vote".to_owned(), |id| format!("vote n{id}"));
        parts.push(format!("term {}, {vote}", hard_state.current_term));
    }

    match &write.snapshot {
        Some(SnapshotWrite::Compact(snapshot)) => {
            parts.push(format!("snapshot up to {:?}", snapshot.last));
        }
        Some(SnapshotWrite::Install(snapshot)) => {
            parts.push(format!("snapshot up to {:?} replaces the log", snapshot.last));
        }
        None => {}
    }

    if let Some(log) = &write.log {
        let terms: Vec<_> = log.entries.ids(log.keep).map(|id| format!("t{}", id.term)).collect();
        let kept = format!("log after {}", log.keep);
        parts.push(if terms.is_empty() {
            format!("{kept} dropped")
        } else {
            format!("{kept}: {}", terms.join(" "))
        });
    }
    parts.join("; ")
}

pub(crate) fn messages(state: &State) -> Vec<MessageView> {
    state.net.iter().map(|envelope| message_view(state, envelope)).collect()
}

fn message_view(state: &State, envelope: &Envelope) -> MessageView {
    MessageView {
        from: name(envelope.from),
        to: name(envelope.to),
        kind: envelope.message.body.kind().text(),
        says: under_way(state, envelope),
    }
}

/// A hash that does not depend on the build. It covers the servers, messages and links,
/// but not the sentences about them.
fn fingerprint(state: &State, claims: &[ClaimView]) -> String {
    let broken = claims.iter().filter(|verdict| !verdict.holds);
    let broken = Vec::from_iter(broken.map(|verdict| verdict.claim.as_str()));
    scenes::fingerprint(state.saved_text(&broken).as_bytes())
}
