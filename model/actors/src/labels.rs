//! Texts for the terminal and the Explorer. The search does not depend on them.

use std::fmt::{Debug, Display, Formatter, Result};

use quorate_spec::{AppendOutcome, Body};
use stateright::actor::{ActorModelAction, Envelope};

use crate::actor::node_id;
use crate::scenarios::{SKEW, START};
use crate::{Msg, Scenario, Server, State, Timer, servers};

/// One step of a run, as a sentence.
pub fn describe(action: &ActorModelAction<Msg, Timer, ()>) -> String {
    match action {
        ActorModelAction::Deliver { src, dst, msg } => {
            format!("{:?} receives from {:?}: {msg:?}", node_id(*dst), node_id(*src))
        }
        ActorModelAction::Drop(Envelope { dst, msg, .. }) => {
            format!("lost on its way to {:?}: {msg:?}", node_id(*dst))
        }
        ActorModelAction::Timeout(id, timer) => match (node_id(*id), timer) {
            (id, Timer::Clock) => format!("{id:?}'s clock ticks"),
            (id, Timer::Deadline) => format!("{id:?} times out"),
            (id, Timer::Send(peer)) => format!("{id:?} sends to {peer:?}"),
            (id, Timer::Campaign) => format!("{id:?} campaigns"),
            (id, Timer::ChangeMembers) => format!("{id:?} begins to change the voters"),
            (id, Timer::Restart) => format!("{id:?} restarts"),
        },
        unused => format!("{unused:?}"),
    }
}

/// The election that a step has decided, if there is one.
pub fn election(before: &State, after: &State) -> Option<String> {
    let (_, winner) =
        servers(before).zip(servers(after)).find(|(a, b)| a.past.led != b.past.led)?;
    Some(format!("{:?} leads {:?}", winner.node.id(), winner.node.current_term()))
}

impl Debug for Msg {
    fn fmt(&self, f: &mut Formatter) -> Result {
        let Msg(message) = self;
        write!(f, "{:?} {:?}", message.body.kind(), message.term)?;
        match &message.body {
            Body::AppendEntries { prev, entries, .. } => {
                write!(f, " {:?}", Vec::from_iter(entries.ids(prev.index)))?;
            }
            Body::AppendEntriesReply(AppendOutcome::Accepted { match_index }) => {
                write!(f, " up to {match_index}")?;
            }
            _ => {}
        }
        message.stamp.sent.map_or(Ok(()), |sent| write!(f, " of tick {sent}"))
    }
}

impl Debug for Server {
    fn fmt(&self, f: &mut Formatter) -> Result {
        let Server { node, now, past, .. } = self;
        let (role, term, log) = (node.role().name(), node.current_term(), node.log());
        let vote = node.voted_for().map_or("nobody".to_owned(), |id| format!("{id:?}"));
        writeln!(f, "{:?} {role} {term:?}, voted for {vote}, has led {:?}", node.id(), past.led)?;
        match node.promised_until() {
            until if until > *now => {
                writeln!(f, "   clock {now}, promise not to vote until {until}")
            }
            _ => writeln!(f, "   clock {now}, no promise"),
        }?;
        let (entries, commit) = (Vec::from_iter(log.ids()), node.commit_index());
        write!(f, "   log {entries:?}, commit {commit}, voters {:?}", log.configuration())
    }
}

/// The bounds in plain words.
impl Display for Scenario {
    fn fmt(&self, f: &mut Formatter) -> Result {
        let Scenario { name, voters, new_voters, max_term, ticks, params, .. } = self;
        let start = if self.led { "n0 leads the voters" } else { "nobody leads the voters" };
        write!(f, "{name}: {start} {voters:?}")?;
        if self.changes_voters() {
            write!(f, ", which may change to {new_voters:?}")?;
        }
        if self.elections_only {
            write!(f, ".\n  Only n0 and n1 campaign, and leaders send no entries or heartbeats")?;
        }
        let (terms, messages) =
            (count(max_term.0, "term"), count(self.in_flight as u64, "message"));
        write!(f, ".\n  At most {terms}, and {messages} in flight. ")?;
        match self.restarts {
            [] => writeln!(f, "No server restarts."),
            [server] => writeln!(f, "Only {server:?} may restart, once."),
            servers => writeln!(f, "One of {servers:?} may restart, once."),
        }?;
        if voters.iter().any(|id| !new_voters.contains(id)) {
            writeln!(f, "  The notice to a removed server may travel beside another message.")?;
        }
        let lease = params.lease.map_or("no lease".into(), |it| format!("lease {}", it.duration));
        match ticks {
            0 => write!(f, "  Clocks stand still."),
            _ => write!(
                f,
                "  Clocks tick from {START} to {}, at most {SKEW} apart.",
                START.0 + ticks
            ),
        }?;
        writeln!(f, " Election timeout {}, {lease}.", params.election_timeout)?;
        let verdict = if params.validate().is_ok() { "accepts" } else { "refuses" };
        let pipelining = if params.max_in_flight == 0 { "no pipelining" } else { "pipelining" };
        write!(f, "  A real node {verdict} these settings: ")?;
        write!(f, "heartbeat interval {}, {pipelining}.", params.heartbeat_interval)
    }
}

fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
