//! Lists the fields and variants that make up the frozen text and numbers of each type, in their order.

use quorate_spec::durable::{LogWrite, SnapshotWrite, Write};
use quorate_spec::log::{Entries, Run};
use quorate_spec::property::history::History;
use quorate_spec::role::{Campaign, Leadership, Pace, PendingRead, Progress, Transfer};
use quorate_spec::rules::{Pledge, Unwritten};
use quorate_spec::{
    AppendOutcome, Body, Configuration, Durable, Duration, EntryId, Envelope, Forward, Gate,
    HardState, Index, Instant, Kind, Log, Message, Node, NodeId, PendingWrite, Refusal, Role,
    Snapshot, Stamp, Target, Term, Token, WriteId,
};
use serde::Deserialize;

use super::macros::{abbreviated, braced, choice, quantities, record};
use super::{Frozen, NumberSink};

quantities!(NodeId "n", Term "t", Index "i", Instant "@", Duration "+", WriteId "w", Token "r");

// Messages.

record!(Envelope { from, to, message });
record!(Message { term, stamp, body });
abbreviated!(Stamp { round, sent }, |it| {
    format!("#{}{}", it.round, it.sent.map(|sent| sent.text()).unwrap_or_default())
});
choice!(Body {
    0 PreVote { last, round },
    1 PreVoteReply { asked_in, round, granted },
    2 RequestVote { last, handover },
    3 RequestVoteReply { granted },
    4 AppendEntries { prev, entries, leader_commit },
    5 AppendEntriesReply(outcome),
    6 InstallSnapshot { snapshot },
    7 TimeoutNow,
    8 ReadIndex { token },
    9 ReadIndexReply { token, index },
    10 SnapshotCopy(snapshot),
    11 SnapshotLost(entry),
} except {
    // Saved runs know an inquiry and its reply as a pre-vote without a round.
    Body::RemovalInquiry => Body::PreVote { last: EntryId::ZERO, round: Instant(u64::MAX) },
    &Body::RemovalInquiryReply { asked_in, granted } =>
        Body::PreVoteReply { asked_in, round: Instant(u64::MAX), granted },
});
choice!(AppendOutcome {
    0 Accepted { match_index },
    1 Conflict { prev_index, hint },
    2 Stale,
});

// Logs and disks.

abbreviated!(EntryId { term, index }, |it| format!("{}@t{}", it.index.0, it.term.0));
abbreviated!(Run { term, last }, |it| format!("t{}..={}", it.term.0, it.last.0));
abbreviated!(Configuration { voters, outgoing, learners, target }, configuration_text);
abbreviated!(Target { voters, learners }, target_text);
record!(Entries { runs, configurations });
record!(Snapshot { last, configuration });
record!(HardState { current_term, voted_for });
record!(Durable { hard_state, log });
record!(Write { hard_state, snapshot, log });
record!(LogWrite { keep, entries });
choice!(SnapshotWrite {
    0 Compact(snapshot),
    1 Install(snapshot),
});

fn configuration_text(configuration: &Configuration) -> String {
    let mut text = String::new();
    if !configuration.outgoing.is_empty() {
        text += &format!("{}→", configuration.outgoing.text());
    }
    text += &configuration.voters.text();

    if !configuration.learners.is_empty() {
        text += &format!("+{}", configuration.learners.text());
    }
    if let Some(target) = &configuration.target {
        text += &format!("⇒{}", target.text());
    }
    text
}

fn target_text(target: &Target) -> String {
    if target.learners.is_empty() {
        return target.voters.text();
    }
    format!("{}+{}", target.voters.text(), target.learners.text())
}

impl Frozen for Log {
    fn text(&self) -> String {
        let runs: String = entries_of(self).runs.iter().map(|run| run.text() + " ").collect();
        format!("{} {runs}{}", self.base().text(), self.configuration().text())
    }

    fn feed(&self, sink: &mut impl NumberSink) {
        self.base().feed(sink);
        self.all_configurations().take(1).for_each(|(_, at_base)| at_base.feed(sink));
        entries_of(self).feed(sink);
    }
}

/// The entries as the log stores them. `entries_after` would tidy up the broken log of a mutant.
fn entries_of(log: &Log) -> Entries {
    if log.is_contiguous() {
        return log.entries_after(log.base().index, u64::MAX);
    }

    let fields = serde_json::to_value(log).expect("a log contains no map");
    Entries::deserialize(&fields["entries"]).expect("a log has entries")
}

// Servers.

record!(Node, "Node", |node| {
    id: node.id(),
    current_term: node.current_term(),
    voted_for: node.voted_for(),
    log: node.log(),
    commit_index: node.commit_index(),
    role: node.role(),
    election_deadline: node.election_deadline(),
    promised_until: node.promised_until(),
    durable_index: node.durable_index(),
    last_write: node.last_write(),
    unwritten: node.unwritten(),
    forwards: node.forwards(),
});
record!(PendingWrite { id, hard_state, durable_to, due_by });
record!(Forward { token, asked });
choice!(Role {
    0 Follower { leader },
    1 PreCandidate(campaign),
    2 Candidate(campaign),
    3 Leader(leadership),
});
record!(Campaign { round, granted, asked, handover });
record!(Leadership { peers, round, reads, transfer, handed_over });
record!(Progress { match_index, next_index, pace, sent_at, last_contact, asked, heard });
choice!(Pace {
    0 Probe,
    1 Replicate(unanswered),
    2 Snapshot(index),
});
record!(PendingRead { token, forwarded_by, index, round });
record!(Transfer { to, deadline, told });

record!(Gate<(NodeId, Message)>, "Gate", |gate| {
    persisted: latest_durable_write(gate),
    held: Vec::from_iter(gate.held()),
});
record!(History { leaders, created, committed, configurations, reads });

/// The last write that the gate lets a message pass for.
fn latest_durable_write(gate: &Gate<(NodeId, Message)>) -> WriteId {
    let probe = (NodeId(0), Message::new(Term(0), Body::TimeoutNow));
    let mut gate = gate.clone();

    let mut durable = WriteId::NONE;
    while gate.pass(durable.next(), probe.clone()).is_some() {
        durable = durable.next();
    }
    durable
}

// The other arguments of rules.

record!(Unwritten { hard_state, entries });
choice!(Pledge {
    0 Term,
    1 Candidacy,
    2 Vote,
    3 Entries(index),
});
choice!(Kind {
    0 PreVote,
    1 PreVoteGrant,
    2 PreVoteRejection,
    3 RequestVote,
    4 VoteGrant,
    5 VoteRejection,
    6 AppendEntries,
    7 AppendAccepted,
    8 AppendConflict,
    9 AppendStale,
    10 InstallSnapshot,
    11 TimeoutNow,
    12 ReadIndex,
    13 ReadIndexReply,
    14 RemovalInquiry,
    15 RemovalInquiryReply,
    16 SnapshotCopy,
    17 SnapshotLost,
});
choice!(Result<(), Refusal> {
    0 Ok(nothing),
    1 Err(refusal),
});
choice!(Refusal {
    0 PromiseInForce,
    1 IsLeader,
    2 LogNotUpToDate { candidate, voter },
    3 VotedForAnother(server),
    4 NotAVoter,
    5 AnotherIncarnation { to },
    6 NotAPeer,
    7 MembersUnknown,
    8 NoVoters,
    9 LastVoter(server),
    10 VoterAndLearner(server),
    11 TooManyMembers { members, limit },
    12 ChangeInFlight,
    13 NoCommitInTerm,
    14 NothingToChange,
    15 NotCaughtUp(server),
    16 StaleTerm { message, current },
    17 PreVoteHasNoTerm,
    18 TermNotAhead,
    19 AnotherRound,
    20 NotInThatRole,
    21 TermTooHigh,
    22 Malformed,
    23 NotLeader { leader },
    24 Overloaded { uncommitted, limit },
    25 EarlierTerm,
    26 SnapshotCovered,
    27 NotCommitted,
    28 NoLease,
    29 TransferInFlight,
    30 CannotLead(server),
    31 LostLeadership,
    32 SameToken(token),
});
