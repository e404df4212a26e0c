//! Shows states to people, as a small table.

use std::fmt::Write;

use quorate_spec::role::Pace;
use quorate_spec::{Envelope, Instant, Role};
use quorate_testbed::server::narrate::{counted, log, message};
use quorate_testbed::server::{PRESENT, Server};

use crate::state_space::state::State;

/// The content of a message under way. In a timed slice, it includes when the message, or the
/// request that it answers, was sent.
#[must_use]
pub fn under_way(state: &State, envelope: &Envelope) -> String {
    let sent = envelope.message.stamp.sent.filter(|_| state.clocks.has_time());
    let when = sent.map_or(String::new(), |sent| format!(", {}", when_sent(sent)));
    format!("{}{when}", message(envelope))
}

/// A small table of the servers, followed by the messages under way.
#[must_use]
pub fn table(state: &State) -> String {
    let mut text =
        String::from("      role          term vote log                    commit notes\n");
    for server in &state.servers {
        row(&mut text, server, times(state, server));
    }

    for envelope in &state.net {
        // Writing into a String cannot fail.
        let _ = writeln!(text, "   ⇢ n{}→n{} {}", envelope.from, envelope.to, message(envelope));
    }
    if state.budget.cut != 0 {
        let _ = writeln!(text, "   links cut: {}", cut_links(state));
    }
    text
}

/// Names each server that has no link left, and then each other cut link.
fn cut_links(state: &State) -> String {
    let ids = || state.servers.iter().map(|server| server.node.id());
    let is_cut = |from, to| !state.budget.is_open(from, to);
    let is_alone = |id| ids().all(|other| other == id || is_cut(id, other) && is_cut(other, id));
    let alone = ids().filter(|id| is_alone(*id)).map(|id| format!("all of n{id}"));

    let rest = || ids().filter(|id| !is_alone(*id));
    let links = rest().flat_map(|from| rest().map(move |to| (from, to)));
    let cut =
        links.filter(|(from, to)| is_cut(*from, *to)).map(|(from, to)| format!("n{from}↛n{to}"));
    Vec::from_iter(alone.chain(cut)).join(", ")
}

/// The times of a server in a timed slice: how long its promise lasts, when it sent the requests
/// that its followers have answered, and how many ticks its clock may gain on each other clock.
fn times(state: &State, server: &Server) -> Vec<String> {
    let node = &server.node;
    let clocks = state.clocks;

    let mut times = Vec::new();
    if clocks.has_time() && node.promised_until() > PRESENT {
        times.push(format!("promised for {}", node.promised_until().0 - PRESENT.0));
    }
    times.extend(answers(state, server));

    if clocks.has_own_clocks() {
        let others = state.servers.iter().map(|other| other.node.id());
        let others = others.filter(|other| *other != node.id());
        let gains = others.map(|other| format!("{} on n{other}", clocks.of(node.id(), other)));
        times.push(format!("clock may gain {}", gains.collect::<Vec<_>>().join(", ")));
    }
    times
}

/// When a leader of a timed slice sent the requests that its followers have answered.
#[must_use]
pub fn answers(state: &State, server: &Server) -> Vec<String> {
    let peers = server.node.leadership().into_iter().flat_map(|leadership| &leadership.peers);
    let timed = peers.filter(|_| state.clocks.has_time());
    let heard = timed.filter_map(|(id, peer)| Some((id, peer.heard.sent?)));
    heard.map(|(id, sent)| format!("n{id} answered a request {}", when_sent(sent))).collect()
}

/// When a request was sent, by its sender's clock.
fn when_sent(sent: Instant) -> String {
    match PRESENT.0.saturating_sub(sent.0) {
        0 => "sent now".to_owned(),
        ticks => format!("sent {} ago", counted(ticks, "tick")),
    }
}

fn row(text: &mut String, server: &Server, times: Vec<String>) {
    let node = &server.node;
    let vote = node.voted_for().map_or("-".to_owned(), |id| format!("n{id}"));
    let _ = writeln!(
        text,
        "   n{} {:<13} {:<4} {:<4} {:<22} {:<6} {}",
        node.id(),
        node.role().name(),
        node.current_term().0,
        vote,
        log(node.log()),
        node.commit_index().0,
        notes(server, times).join(", ")
    );
}

/// The last column of a server's row.
fn notes(server: &Server, times: Vec<String>) -> Vec<String> {
    let Server { node, gate, disk, .. } = server;
    let mut notes = Vec::new();
    if times.is_empty() && node.promised_until() > PRESENT {
        notes.push("promised".to_owned());
    }

    match node.role() {
        Role::Follower { leader: Some(leader) } => notes.push(format!("follows n{leader}")),
        Role::Follower { leader: None } => {}
        Role::PreCandidate(campaign) | Role::Candidate(campaign) => {
            if !campaign.granted.is_empty() {
                notes.push(format!("granted by {:?}", campaign.granted));
            }
        }
        Role::Leader(leadership) => {
            let matched = leadership.peers.iter();
            let list: Vec<_> = matched.map(|(id, p)| format!("n{id}:{}", p.match_index)).collect();
            notes.push(format!("match {}", list.join(" ")));

            let moved = leadership.peers.iter().filter_map(|(id, peer)| match peer.pace {
                Pace::Snapshot(index) => Some(format!("snapshot {index} to n{id}")),
                Pace::Probe | Pace::Replicate(_) => None,
            });
            notes.extend(moved);

            let reads = leadership.reads.iter();
            notes.extend(reads.map(|read| format!("read {} in round {}", read.token, read.round)));
            notes.extend(
                leadership.transfer.map(|it| format!("transfers leadership to n{}", it.to)),
            );
        }
    }

    notes.extend(node.forwards().iter().map(|forward| format!("asks for read {}", forward.token)));
    if !disk.pending.is_empty() {
        notes.push(format!("{} unwritten", disk.pending.len()));
    }
    notes.extend(times);
    let waiting = gate.held().count();
    if waiting > 0 {
        notes.push(format!("{waiting} held back"));
    }
    notes
}
