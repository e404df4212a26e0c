//! The words for actions, messages, servers and bugs, in the terminal and in the Explorer.

use std::fmt::{Debug, Formatter, Result};

use quorate_spec::small::Set;
use quorate_spec::{
    AppendOutcome, Body, Configuration, Durable, EntryId, Instant, Message, NodeId, Snapshot,
};
use stateright::actor::{ActorModelAction, Envelope};

use super::change::{changes_between, extra_entries, memory, progresses, written};
use super::text::{count, listed};
use crate::actor::node_id;
use crate::properties::{has_lease, losable_commit};
use crate::{Action, Bug, Group, Msg, Scenario, Server, Shared, State, Timer};

/// One step of a run, as a sentence.
pub fn describe(action: &Action) -> String {
    match action {
        ActorModelAction::Deliver { src, dst, msg: msg @ Msg::Read(_) } => {
            format!("{:?} receives {msg:?} at {:?}", node_id(*dst), node_id(*src))
        }
        ActorModelAction::Deliver { src, dst, msg } => {
            format!("{:?} receives from {:?}: {msg:?}", node_id(*dst), node_id(*src))
        }
        ActorModelAction::Drop(Envelope { src, dst, msg }) => {
            format!("lost on its way from {:?} to {:?}: {msg:?}", node_id(*src), node_id(*dst))
        }
        ActorModelAction::Timeout(id, timer) => describe_timer(node_id(*id), *timer),
        unused => format!("{unused:?}"),
    }
}

/// Like [`describe`], for an action whose outcome is known: a request may have to wait for the disk,
/// and may carry no entries.
pub fn describe_taken(action: &Action, before: &State, after: &State) -> String {
    let ActorModelAction::Timeout(id, timer) = action else { return describe(action) };
    let id = node_id(*id);

    let changes = changes_between(before, after);
    let sent = Vec::from_iter(changes.iter().flat_map(|change| &change.sent));

    match *timer {
        Timer::Send(peer) | Timer::SendOne(peer) | Timer::SendTwice(peer) if sent.is_empty() => {
            format!("{id:?} tries to send to {peer:?}")
        }
        Timer::SendOne(peer) if sent.iter().any(|(_, msg)| has_entries(msg)) => {
            format!("{id:?} sends to {peer:?}, with room for one entry")
        }
        Timer::SendOne(peer) => describe_timer(id, Timer::Send(peer)),
        other => describe_timer(id, other),
    }
}

fn has_entries(msg: &Msg) -> bool {
    let Msg::Raft { message, .. } = msg else { return false };
    matches!(&message.body, Body::AppendEntries { entries, .. } if !entries.is_empty())
}

fn describe_timer(id: NodeId, timer: Timer) -> String {
    match timer {
        Timer::Clock => format!("{id:?}'s clock ticks"),
        Timer::Deadline => format!("{id:?} times out"),
        Timer::Send(peer) => format!("{id:?} sends to {peer:?}"),
        Timer::ChangeMembers(voters, Group(0)) => {
            format!("{id:?} is asked to change the voters to {voters:?}")
        }
        Timer::ChangeMembers(voters, learners) => {
            format!(
                "{id:?} is asked to change the voters to {voters:?}, with learners {learners:?}"
            )
        }
        Timer::Crash => format!("{id:?} crashes and restarts"),
        Timer::LoseDisk => format!("{id:?} loses its disk, and returns under a new id"),
        Timer::SendOne(peer) => format!("{id:?} sends to {peer:?} (one entry or none)"),
        Timer::SendTwice(peer) => format!("{id:?} sends two copies to {peer:?}"),
        Timer::Sync => format!("{id:?}'s disk finishes a write"),
        Timer::Write => format!("{id:?} gets a command"),
        Timer::Read(peer) => format!("a client of {id:?} goes to read at {peer:?}"),
        Timer::Campaign => format!("{id:?} campaigns"),
        Timer::Transfer(peer) => format!("{id:?} begins to hand over to {peer:?}"),
        Timer::Snapshot => format!("{id:?} takes a snapshot"),
        Timer::GiveUp(peer) => format!("{id:?} gives up its snapshot for {peer:?}"),
        Timer::SendSnapshot(peer) => format!("{id:?} sends a snapshot to {peer:?}"),
        Timer::ReportLoss(peer) => format!("{id:?} tells {peer:?} that it has lost its snapshot"),
        Timer::LoseLeader => format!("{id:?} believes that its leader's process is gone"),
    }
}

/// A line for each message that is on its way.
pub fn in_flight(state: &State) -> Vec<String> {
    let mut lines = Vec::new();
    for Envelope { src, dst, msg } in state.network.iter_deliverable() {
        lines.push(format!("In flight from {:?} to {:?}: {msg:?}", node_id(src), node_id(dst)));
    }
    lines.sort_unstable();
    lines
}

/// The end of the lease that the server holds.
pub fn lease(server: &Server) -> Option<Instant> {
    server.view.lease_until.filter(|_| has_lease(server))
}

/// The end of the promise that is in force.
pub fn promise(server: &Server) -> Option<Instant> {
    let capped = server.node.promised_until();
    (capped > server.now)
        .then(|| server.past.journal.promised_until.map_or(capped, |it| it.max(capped)))
}

/// The times from which a leader computes its lease, such as "n1 for tick 11 and n2 for tick 10".
pub(super) fn answered(leader: &Server) -> String {
    let mut answers = Vec::new();
    for (peer, progress) in progresses(leader) {
        answers.extend(progress.heard.sent.map(|sent| format!("{peer:?} for tick {sent}")));
    }

    if answers.is_empty() { "no peer's answer".into() } else { listed(&answers) }
}

/// 0 stands for the election with which the scenario begins.
pub(super) fn when(step: usize) -> String {
    if step == 0 { "before step 1".into() } else { format!("in step {step}") }
}

pub(super) fn vote(candidate: Option<NodeId>) -> String {
    candidate.map_or("no vote".into(), |id| format!("a vote for {id:?}"))
}

/// A candidate, in a sentence whose subject is the voter.
pub(super) fn whom(voter: NodeId, candidate: NodeId) -> String {
    if voter == candidate { "itself".into() } else { format!("{candidate:?}") }
}

pub(super) fn snapshot(snapshot: &Snapshot) -> String {
    format!("up to {:?} with the {}", snapshot.last, members(&snapshot.configuration))
}

pub(super) fn message(message: &Message) -> String {
    format!("{:?}", Msg::Raft { message: message.clone().into(), backs: false })
}

/// The lease of an only voter never ends.
pub fn lasting(until: Instant) -> String {
    if until.0 == u64::MAX { "for ever".into() } else { format!("until {until}") }
}

pub(super) fn voters(members: &Configuration) -> String {
    let new = group(&members.voters);
    let old = group(&members.outgoing);
    if members.is_joint() {
        format!("joint voters {old:?} (old) and {new:?} (new)")
    } else {
        format!("voters {new:?}")
    }
}

/// The voters, the learners, and the voters of a change that has yet to begin.
pub(super) fn members(members: &Configuration) -> String {
    let mut text = voters(members);
    if !members.learners.is_empty() {
        text += &format!(" with learners {:?}", group(&members.learners));
    }
    if let Some(target) = &members.target {
        text += &format!(" until {:?} catch up", group(&target.voters));
    }
    text
}

pub(super) fn group(ids: &Set<NodeId>) -> Group {
    Group::of(ids.iter().copied())
}

/// The term, the vote, the snapshot and the entries that `state` has and `other` lacks.
pub(super) fn surplus(state: &Durable, other: &Durable) -> Option<String> {
    let mut parts = Vec::new();

    let term = state.hard_state.current_term;
    if term > other.hard_state.current_term {
        parts.push(format!("term {term}"));
    }
    if let Some(candidate) = state.hard_state.voted_for
        && state.hard_state != other.hard_state
    {
        parts.push(format!("its vote for {candidate:?}"));
    }

    if state.log.base().index > other.log.base().index {
        parts.push(format!("the snapshot up to {:?}", state.log.base()));
    }
    let entries = extra_entries(&state.log, &other.log);
    if !entries.is_empty() {
        parts.push(format!("{entries:?}"));
    }

    if parts.is_empty() { None } else { Some(listed(&parts)) }
}

/// The members that count for this server.
pub fn members_of(server: &Server) -> String {
    members(&server.quorums.members)
}

/// Whether the entry would survive a crash of this server.
pub fn is_on_disk(server: &Server, entry: EntryId) -> bool {
    server.disk.log.contains(entry)
}

/// The configuration that the disk will have after all pending writes, unless memory has the same.
pub(super) fn other_members_on_disk(server: &Server) -> Option<Configuration> {
    let stored = written(server).log.configuration().clone();
    if stored == *server.node.log().configuration() { None } else { Some(stored) }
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
            Msg::Read(seen) => {
                return write!(f, "read r{seen}, of a client that has seen entry {seen}");
            }
        };

        write!(f, "{:?} {:?}", message.body.kind(), message.term)?;
        write_content(f, message)?;
        if message.stamp.round > 0 {
            write!(f, " in round {}", message.stamp.round)?;
        }
        if let Some(sent) = message.stamp.sent {
            write!(f, " of tick {sent}")?;
        }
        Ok(())
    }
}

fn write_content(f: &mut Formatter, message: &Message) -> Result {
    match &message.body {
        Body::PreVoteReply { asked_in, .. } if *asked_in != message.term => {
            write!(f, " (asked in {asked_in:?})")
        }
        Body::PreVote { last, .. } | Body::RequestVote { last, handover: false } => {
            write!(f, " (last {last:?})")
        }
        Body::RequestVote { last, handover: true } => write!(f, " (last {last:?}, handover)"),
        Body::AppendEntries { prev, entries, leader_commit } => {
            let entries = Vec::from_iter(entries.ids(prev.index));
            write!(f, " {entries:?} (prev {prev:?}, commit {leader_commit})")
        }
        Body::AppendEntriesReply(AppendOutcome::Accepted { match_index }) => {
            write!(f, " up to {match_index}")
        }
        Body::AppendEntriesReply(AppendOutcome::Conflict { prev_index, hint }) => {
            write!(f, " at {prev_index} (hint {hint:?})")
        }
        Body::InstallSnapshot { snapshot: sent } | Body::SnapshotCopy(sent) => {
            write!(f, " {}", snapshot(sent))
        }
        Body::SnapshotLost(lost) => write!(f, " up to {lost:?}"),
        Body::ReadIndex { token } => write!(f, " for read r{}", token.0),
        Body::ReadIndexReply { token, index } => write!(f, " for read r{}: entry {index}", token.0),
        Body::PreVoteReply { .. }
        | Body::RequestVoteReply { .. }
        | Body::AppendEntriesReply(AppendOutcome::Stale)
        | Body::TimeoutNow
        | Body::RemovalInquiry
        | Body::RemovalInquiryReply { .. } => Ok(()),
    }
}

impl Debug for Shared {
    fn fmt(&self, f: &mut Formatter) -> Result {
        let Server { node, now, past, quorums, writes, disk, .. } = &**self;

        write!(f, "{:?} {} {:?}, ", node.id(), node.role().name(), node.current_term())?;
        writeln!(f, "remembers {}, has led {:?}", vote(node.voted_for()), past.led)?;

        let lease = lease(self).map_or("no lease".into(), |it| format!("lease {}", lasting(it)));
        let promise = promise(self).map(|until| format!("promise not to vote until {until}"));
        writeln!(f, "   clock {now}, {lease}, {}", promise.as_deref().unwrap_or("no promise"))?;

        write!(f, "   log {:?}", Vec::from_iter(node.log().ids()))?;
        if node.log().base().index.0 > 0 {
            write!(f, " after a snapshot of {:?}", node.log().base())?;
        }
        write!(f, ", commit {}, {}", node.commit_index(), members(&quorums.members))?;

        if let Some(missing) = surplus(&memory(self), disk) {
            let pending = count(writes.len() as u64, "write");
            write!(f, "\n   its disk lacks {missing}, with {pending} pending")?;
        }
        if let Some(stored) = other_members_on_disk(self) {
            write!(f, "\n   its disk has other members than its memory: the {}", members(&stored))?;
        }
        if self.snapshot_lost_in.is_some() {
            write!(
                f,
                "\n   it has lost its snapshot, so it neither campaigns nor acknowledges entries"
            )?;
        }
        if past.has_lost_disk {
            write!(f, "\n   it has lost its disk, and its peers still address its former id")?;
        }
        Ok(())
    }
}

/// How this counterexample relates to the literature, if it repeats a famous one.
pub fn background(scenario: &Scenario, bug: Bug, last: &State) -> Option<&'static str> {
    let is_figure_8 = scenario.name == "eight" && bug == Bug::CommitsOldTerms;
    (is_figure_8 && losable_commit(last).is_some()).then_some(
        "This is Figure 8 of the Raft paper, with three servers instead of five, no crash, and a change \
         of voters as the old entry. The run ends at the figure's part (c): the faulty leader commits \
         the old entry, while a rival could still win. In part (d), which needs a fourth term, that rival \
         overwrites the entry.",
    )
}

impl Bug {
    /// What is wrong, in one sentence.
    pub fn about(self) -> &'static str {
        match self {
            Bug::None => "The servers run the code that is in spec now.",
            Bug::NoJointConsensus => {
                "The leader goes from the old voters straight to the new ones."
            }
            Bug::NoPreVote => "A server raises its term without asking whether it could win.",
            Bug::LongLease => "The lease lasts one tick longer than the clocks allow.",
            Bug::ForgetsPromise => {
                "A restarted server forgets its promise not to vote or campaign."
            }
            Bug::VotesTwice => "A server votes for every candidate.",
            Bug::CountsOldVotes => "A candidate counts a vote of an earlier term.",
            Bug::ForgetsVote => "A server writes its term to disk, but not its vote.",
            Bug::PreVoteForgetsVote => "A server forgets its vote when it asks for pre-votes.",
            Bug::LeaseBeforeOwnCommit => "A new leader holds a lease before its first commit.",
            Bug::IgnoresLogs => "A server votes without comparing the logs.",
            Bug::GrantsBeforeDurable => "A server sends its vote before its disk has it.",
            Bug::AcksBeforeDurable => "A follower acknowledges entries before its disk has them.",
            Bug::DropsMatchingLog => "A snapshot also erases the entries that follow it.",
            Bug::ReadsUnconfirmed => "A leader answers a read without asking a quorum.",
            Bug::CommitsOldTerms => {
                "A leader commits an entry of an earlier term by counting its copies."
            }
            Bug::AnswersForTheLost => {
                "A server that has lost its disk answers under its former id."
            }
            Bug::LeaseAfterAbort => "A leader that gives up a handover gets its lease back.",
            Bug::TakesTermOfSnapshot => {
                "A server that installs a snapshot takes the term of the snapshot's last entry."
            }
            Bug::CountsOwnVoteAtOnce => "A candidate counts its own vote before its disk has it.",
        }
    }
}
