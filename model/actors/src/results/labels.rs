//! Short texts for the terminal and the Explorer.

use std::fmt::{Debug, Formatter, Result};

use quorate_spec::{AppendOutcome, Body, Configuration, Instant, NodeId, RoleName};
use stateright::actor::{ActorModelAction, Envelope};

use super::text::count;
use crate::actor::node_id;
use crate::properties::has_lease;
use crate::{Action, Bug, Group, Msg, Scenario, Server, Shared, State, Timer, servers_of};

/// One step of a run, as a sentence.
pub fn describe(action: &Action) -> String {
    match action {
        ActorModelAction::Deliver { src, dst, msg } => {
            format!("{:?} receives from {:?}: {msg:?}", node_id(*dst), node_id(*src))
        }
        ActorModelAction::Drop(Envelope { dst, msg, .. }) => {
            format!("lost on its way to {:?}: {msg:?}", node_id(*dst))
        }
        ActorModelAction::Timeout(id, timer) => describe_timer(node_id(*id), *timer),
        unused => format!("{unused:?}"),
    }
}

fn describe_timer(id: NodeId, timer: Timer) -> String {
    match timer {
        Timer::Clock => format!("{id:?}'s clock ticks"),
        Timer::Deadline => format!("{id:?} times out"),
        Timer::Send(peer) => format!("{id:?} sends to {peer:?}"),
        Timer::ChangeMembers(voters, _) => {
            format!("{id:?} is asked to change the voters to {voters:?}")
        }
        Timer::Crash => format!("{id:?} crashes and restarts"),
        Timer::SendOne(peer) => format!("{id:?} sends at most one entry to {peer:?}"),
        Timer::SendTwice(peer) => format!("{id:?} sends two copies to {peer:?}"),
        Timer::Sync => format!("{id:?}'s disk finishes a write"),
        Timer::Write => format!("{id:?} gets a command"),
        Timer::Read(peer) => format!("a client of {id:?} goes to read at {peer:?}"),
        Timer::Campaign => format!("{id:?} campaigns"),
        Timer::Transfer(peer) => format!("{id:?} begins to hand over to {peer:?}"),
        Timer::Snapshot => format!("{id:?} takes a snapshot"),
        Timer::GiveUp(peer) => format!("{id:?} gives up its snapshot for {peer:?}"),
    }
}

/// What a step has changed at its server, as far as the properties care. The first item names it.
pub fn news(scenario: &Scenario, before: &State, after: &State) -> Vec<String> {
    let mut changed = servers_of(before).zip(servers_of(after)).filter(|(old, new)| old != new);
    let Some((old, new)) = changed.next() else { return Vec::new() };
    let term = new.node.current_term();
    let has_new_role =
        (old.node.role().name(), old.node.current_term()) != (new.node.role().name(), term);
    let mut news = Vec::new();
    match new.node.role().name() {
        RoleName::Leader if has_new_role => news.push(format!("leads {term:?}")),
        RoleName::Candidate if has_new_role => news.push(format!("begins {term:?}")),
        RoleName::PreCandidate if has_new_role => news.push("asks for pre-votes".into()),
        RoleName::Follower if old.node.is_leader() => news.push("no longer leads".into()),
        _ => {}
    }
    if old.quorums.members != new.quorums.members {
        news.push(format!("now has the {}", voters(&new.quorums.members)));
    }
    if new.view.commit_index > old.view.commit_index {
        news.push(format!("commits entry {}", new.view.commit_index));
    }
    match (lease(old), lease(new)) {
        (was, Some(until)) if was != Some(until) => {
            news.push(format!("has a lease {}", lasting(until)))
        }
        (Some(_), None) => news.push("has no lease any more".into()),
        _ => {}
    }
    match (promise(old), promise(new)) {
        (was, Some(until)) if was != Some(until) => {
            let until = if until > scenario.end() { "to the end".into() } else { lasting(until) };
            news.push(format!("promises not to vote {until}"));
        }
        (Some(_), None) if old.now == new.now => news.push("forgets its promise".into()),
        (Some(_), None) => news.push(format!("ends its promise at {}", new.now)),
        _ => {}
    }
    if let Some(first) = news.first_mut() {
        *first = format!("{:?} {first}", new.node.id());
    }
    news
}

/// The end of the lease that the server holds.
pub(super) fn lease(server: &Server) -> Option<Instant> {
    server.view.lease_until.filter(|_| has_lease(server))
}

/// The end of the promise that is in force.
pub(super) fn promise(server: &Server) -> Option<Instant> {
    Some(server.node.promised_until()).filter(|until| *until > server.now)
}

/// The lease of an only voter never ends.
pub(super) fn lasting(until: Instant) -> String {
    if until.0 == u64::MAX { "for ever".into() } else { format!("until {until}") }
}

pub(super) fn voters(members: &Configuration) -> String {
    let new = Group::of(members.voters.iter().copied());
    let old = Group::of(members.outgoing.iter().copied());
    if members.is_joint() {
        format!("joint voters {old:?} and {new:?}")
    } else {
        format!("voters {new:?}")
    }
}

impl Debug for Group {
    fn fmt(&self, f: &mut Formatter) -> Result {
        write!(f, "{{{}}}", Vec::from_iter(self.ids().map(|id| format!("{id:?}"))).join(", "))
    }
}

impl Debug for Msg {
    fn fmt(&self, f: &mut Formatter) -> Result {
        let message = match self {
            Msg::Raft { message, .. } => message,
            Msg::Read(seen) => return write!(f, "a client that has seen entry {seen}"),
        };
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

impl Debug for Shared {
    fn fmt(&self, f: &mut Formatter) -> Result {
        let Server { node, now, past, quorums, writes, .. } = &**self;
        let vote = node.voted_for().map_or("nobody".to_owned(), |id| format!("{id:?}"));
        write!(f, "{:?} {} {:?}, ", node.id(), node.role().name(), node.current_term())?;
        writeln!(f, "voted for {vote}, has led {:?}", past.led)?;
        let lease = lease(self).map_or("no lease".into(), |it| format!("lease {}", lasting(it)));
        let promise = promise(self).map(|until| format!("promise not to vote until {until}"));
        writeln!(f, "   clock {now}, {lease}, {}", promise.as_deref().unwrap_or("no promise"))?;
        write!(f, "   log {:?}", Vec::from_iter(node.log().ids()))?;
        if node.log().base().index.0 > 0 {
            write!(f, " after a snapshot of {:?}", node.log().base())?;
        }
        if !writes.is_empty() {
            write!(f, ", {} pending", count(writes.len() as u64, "write"))?;
        }
        write!(f, ", commit {}, {}", node.commit_index(), voters(&quorums.members))
    }
}

impl Bug {
    /// What is wrong, in one sentence.
    pub fn about(self) -> &'static str {
        match self {
            Bug::None => "The servers follow production's rules.",
            Bug::NoJointConsensus => {
                "The leader goes from the old voters straight to the new ones."
            }
            Bug::NoPreVote => "A server raises its term without asking whether it could win.",
            Bug::LongLease => "The lease lasts one tick longer than the clocks allow.",
            Bug::ForgetsPromise => "A restarted server votes at once, despite its promise.",
            Bug::VotesTwice => "A server votes for every candidate.",
            Bug::CountsOldVotes => "A candidate counts a vote of an earlier term.",
            Bug::ForgetsVote => "A server writes its term to disk, but not its vote.",
            Bug::PreVoteForgetsVote => "A server forgets its vote when it asks for pre-votes.",
            Bug::LeaseBeforeOwnCommit => "A new leader holds a lease before its first commit.",
            Bug::IgnoresLogs => "A server votes without comparing the logs.",
        }
    }
}
