//! Texts for the terminal and the Explorer. The search does not depend on them.

use std::fmt::{Debug, Display, Formatter, Result};

use quorate_spec::{AppendOutcome, Body};
use stateright::actor::{ActorModelAction, Envelope};

use crate::actor::node_id;
use crate::scenarios::SKEW;
use crate::{Msg, Scenario, Server, Timer};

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
        writeln!(f, "   clock {now}, promise not to vote until {}", node.promised_until())?;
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
        let lease = params.lease.map_or("no lease".into(), |it| format!("lease {}", it.duration));
        match ticks {
            0 => write!(f, "  The clocks stand still."),
            _ => write!(f, "  The clocks run for {}, at most {SKEW} apart.", count(*ticks, "tick")),
        }?;
        writeln!(f, " Election timeout {}, {lease}.", params.election_timeout)?;
        let verdict = if params.validate().is_ok() { "accepts" } else { "refuses" };
        let (heartbeat, window) = (params.heartbeat_interval, params.max_in_flight);
        write!(f, "  A real node {verdict} these settings: ")?;
        write!(f, "heartbeat interval {heartbeat}, pipeline of {window}.")
    }
}

fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
