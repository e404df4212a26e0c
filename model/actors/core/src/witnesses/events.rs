//! The witnesses of single scenarios: the events that each scenario was built for.
//!
//! A scenario fails if its bounds leave no room for one of its witnesses.

use quorate_spec::role::Leadership;
use quorate_spec::{Body, Index, Kind, Role, Term};
use quorate_symbolic::Reads;

use super::{Delivery, Record, deliveries, is_candidate, newest_voters};
use crate::properties::{could_win, has_lease, lags, newest_commit, pairs, rivals, term};
use crate::scenarios::START;
use crate::{Group, RaftModel, Server, State, servers_of};

/// No verdict `holds` depends on these.
pub(super) const ALL: &[Record] = &[
    Record {
        witness: ("WinnersDisagree", winners_disagree),
        reads: Reads::Outlines,
        event: "two servers with different voters could each win an election",
    },
    Record {
        witness: ("LeaderInherits", leader_inherits),
        reads: Reads::Outlines,
        event: "a leader must keep an entry that was committed in an earlier term",
    },
    Record {
        witness: ("LeaderChanged", leader_changed),
        reads: Reads::Outlines,
        event: "two servers have led, each in its own term",
    },
    Record {
        witness: ("LeaderDeposed", leader_deposed),
        reads: Reads::Outlines,
        event: "a leader has been deposed",
    },
    Record {
        witness: ("ThirdTermLed", third_term_led),
        reads: Reads::Outlines,
        event: "a server has led term 3",
    },
    Record {
        witness: ("CommandCommitted", command_committed),
        reads: Reads::Outlines,
        event: "a leader has committed a client's command",
    },
    Record {
        witness: ("RestartedVoter", restarted_voter),
        reads: Reads::Servers,
        event: "a restarted server has waited until it may vote again",
    },
    Record {
        witness: ("LedAfterBlackout", led_after_blackout),
        reads: Reads::Outlines,
        event: "all servers have restarted, and one of them leads",
    },
    Record {
        witness: ("LeaseWhileJoint", lease_while_joint),
        reads: Reads::Outlines,
        event: "a leader holds a lease in a joint configuration",
    },
    Record {
        witness: ("ElectedWhileJoint", elected_while_joint),
        reads: Reads::Outlines,
        event: "a leader was elected in the joint configuration of an earlier leader",
    },
    Record {
        witness: ("ChangeCompleted", change_completed),
        reads: Reads::Outlines,
        event: "the new voters are committed, so the change is complete",
    },
    Record {
        witness: ("VoteAwaitsDisk", vote_awaits_disk),
        reads: Reads::Servers,
        event: "a server has granted a vote, which may not leave until its disk has it",
    },
    Record {
        witness: ("LeaderLostEntry", leader_lost_entry),
        reads: Reads::Outlines,
        event: "a leader has sent an entry, and has crashed before its own disk had it",
    },
    Record {
        witness: ("ReadConfirmed", read_confirmed),
        reads: Reads::OutlinesAndOneLink,
        event: "a leader has confirmed a read that a follower has forwarded",
    },
    Record {
        witness: ("LateVote", late_vote),
        reads: Reads::OutlinesAndOneLink,
        event: "a vote is on its way to a candidate that has begun a later term",
    },
    Record {
        witness: ("RepeatedVote", repeated_vote),
        reads: Reads::OneLink,
        event: "a vote is on its way to a candidate that has already counted it",
    },
    Record {
        witness: ("TiedVote", tied_vote),
        reads: Reads::Servers,
        event: "two candidates of one term each have the votes of half of the voters",
    },
    Record {
        witness: ("LostVoterAsked", lost_voter_asked),
        reads: Reads::OutlinesAndOneLink,
        event: "a server has lost its disk, and is asked to vote in a term that had a leader",
    },
    Record {
        witness: ("HandoverMeetsVote", handover_meets_vote),
        reads: Reads::OneLink,
        event: "the target of a handover asks a server that has voted for a rival",
    },
    Record {
        witness: ("HandoverGivenUp", handover_given_up),
        reads: Reads::Servers,
        event: "a leader has told its successor to campaign, and has then given up",
    },
    Record {
        witness: ("ChangeAwaitsVoter", change_awaits_voter),
        reads: Reads::Outlines,
        event: "a change of voters waits until a new voter has caught up",
    },
    Record {
        witness: ("NewcomerVotes", newcomer_votes),
        reads: Reads::OutlinesAndOneLink,
        event: "a server has voted, although its own log does not make it a voter yet",
    },
    Record {
        witness: ("OldEntryOnQuorum", old_entry_on_quorum),
        reads: Reads::Servers,
        event: "a leader knows that a quorum has an uncommitted entry of an earlier term",
    },
    Record {
        witness: ("LeaderLostChange", leader_lost_change),
        reads: Reads::Outlines,
        event: "a leader has sent a change of voters, and has crashed before its disk had it",
    },
    Record {
        witness: ("OnlyVoterWaits", only_voter_waits),
        reads: Reads::Servers,
        event: "a candidate needs only its own vote, which its disk does not have yet",
    },
    Record {
        witness: ("SnapshotMeetsVote", snapshot_meets_vote),
        reads: Reads::OneLink,
        event: "a server must install a snapshot of an earlier term, and keep its vote",
    },
    Record {
        witness: ("SnapshotHasChange", snapshot_has_change),
        reads: Reads::OutlinesAndOneLink,
        event: "a server must learn of new voters from a snapshot",
    },
    Record {
        witness: ("ChangeReloaded", change_reloaded),
        reads: Reads::Servers,
        event: "a server has restarted from a snapshot that has a change of voters",
    },
    Record {
        witness: ("SecondReadRound", second_read_round),
        reads: Reads::Servers,
        event: "a read has come too late for the first round of confirmation",
    },
    Record {
        witness: ("ReadAfterLease", read_after_lease),
        reads: Reads::Servers,
        event: "a read waits at a leader whose lease has expired",
    },
    Record {
        witness: ("WinsEarly", wins_early),
        reads: Reads::Outlines,
        event: "a rival wins before the promises to the first leader would have ended",
    },
    Record {
        witness: ("LossDuringLease", loss_during_lease),
        reads: Reads::Outlines,
        event: "a follower believes that its leader is gone, while that leader holds a lease",
    },
];

/// Two servers with different voters could each win an election.
fn winners_disagree(_: &RaftModel, state: &State) -> bool {
    let mut differing = rivals(state).filter(|(a, b)| a.quorums.differ(&b.quorums));
    differing.any(|(a, b)| could_win(state, a) && could_win(state, b))
}

/// A leader must keep an entry that was committed in an earlier term.
fn leader_inherits(_: &RaftModel, state: &State) -> bool {
    let mut led = pairs(state).filter(|(leader, _)| leader.node.is_leader());
    led.any(|(leader, other)| other.past.committed.iter().any(|entry| entry.term < term(leader)))
}

/// Two servers have led, each in its own term.
fn leader_changed(_: &RaftModel, state: &State) -> bool {
    servers_of(state).filter(|s| !s.past.led.is_empty()).count() > 1
}

fn leader_deposed(_: &RaftModel, state: &State) -> bool {
    servers_of(state).any(|s| s.past.deposed.is_some())
}

fn third_term_led(_: &RaftModel, state: &State) -> bool {
    servers_of(state).any(|s| s.past.led.contains(&Term(3)))
}

/// In a search with one command: the leader that got the command has committed its whole log.
fn command_committed(_: &RaftModel, state: &State) -> bool {
    servers_of(state).any(|s| {
        s.past.commands > 0
            && s.node.is_leader()
            && s.view.commit_index == s.node.log().last().index
    })
}

/// A restarted server has waited until it may vote again.
fn restarted_voter(_: &RaftModel, state: &State) -> bool {
    servers_of(state).any(|s| has_restarted(s) && s.node.promised_until() <= s.now)
}

fn led_after_blackout(_: &RaftModel, state: &State) -> bool {
    servers_of(state).all(has_restarted) && servers_of(state).any(|s| s.node.is_leader())
}

fn lease_while_joint(_: &RaftModel, state: &State) -> bool {
    servers_of(state).any(|s| s.quorums.members.is_joint() && has_lease(s))
}

fn elected_while_joint(_: &RaftModel, state: &State) -> bool {
    servers_of(state).filter(|s| s.node.is_leader()).any(|leader| {
        let (index, members) = leader.node.log().latest_configuration();
        members.is_joint() && leader.node.log().term_at(index) < Some(term(leader))
    })
}

fn change_completed(model: &RaftModel, state: &State) -> bool {
    servers_of(state).any(|s| {
        let (index, members) = s.node.log().latest_configuration();
        let is_committed = index <= s.view.commit_index;

        // A server that has not joined yet knows no voters.
        let has_new_voters = !members.voters.is_empty() && newest_voters(s) != model.cfg.voters;
        is_committed && !members.is_joint() && has_new_voters
    })
}

/// A server has granted a vote, which may not leave until its disk has it.
fn vote_awaits_disk(_: &RaftModel, state: &State) -> bool {
    let mut waiting = servers_of(state).flat_map(|s| s.gate.held());
    waiting.any(|(_, (_, msg))| msg.kind() == Some(Kind::VoteGrant))
}

/// A leader has sent an entry, and has crashed before its own disk had that entry.
fn leader_lost_entry(_: &RaftModel, state: &State) -> bool {
    former_leaders(state).any(|leader| {
        let mut ends = servers_of(state).map(|s| s.node.log().last());
        ends.any(|entry| entry.term == term(leader) && entry > leader.node.log().last())
    })
}

/// A leader has confirmed a read that a follower has forwarded.
fn read_confirmed(_: &RaftModel, state: &State) -> bool {
    state.network.iter_deliverable().any(|it| it.msg.kind() == Some(Kind::ReadIndexReply))
}

/// A vote is on its way to a candidate that has begun a later term.
fn late_vote(_: &RaftModel, state: &State) -> bool {
    deliveries(state, Kind::VoteGrant).any(|Delivery { message, receiver, .. }| {
        is_candidate(receiver) && message.term < term(receiver)
    })
}

/// A vote is on its way to a candidate that has already counted it.
fn repeated_vote(_: &RaftModel, state: &State) -> bool {
    deliveries(state, Kind::VoteGrant).any(|Delivery { sender, message, receiver }| {
        let campaign = receiver.node.campaign();
        let is_counted = campaign.is_some_and(|it| it.granted.contains(&sender.node.id()));
        is_counted && is_candidate(receiver) && message.term == term(receiver)
    })
}

/// Two candidates of one term each have the votes of half of the voters.
fn tied_vote(_: &RaftModel, state: &State) -> bool {
    let mut halves = servers_of(state).filter(|s| has_half_of_the_votes(s));
    let Some(first) = halves.next() else { return false };
    halves.any(|second| term(first) == term(second))
}

/// A server has lost its disk, and is asked to vote in a term that already had a leader.
fn lost_voter_asked(_: &RaftModel, state: &State) -> bool {
    deliveries(state, Kind::RequestVote).any(|Delivery { message, receiver, .. }| {
        receiver.past.has_lost_disk && servers_of(state).any(|s| s.past.led.contains(&message.term))
    })
}

/// The target of a handover asks a server that has voted for a rival.
fn handover_meets_vote(_: &RaftModel, state: &State) -> bool {
    deliveries(state, Kind::RequestVote).any(|Delivery { sender, message, receiver }| {
        let is_handover = matches!(message.body, Body::RequestVote { handover: true, .. });
        let backs_rival = receiver.node.voted_for().is_some_and(|it| it != sender.node.id());
        is_handover && backs_rival && message.term == term(receiver)
    })
}

/// A leader has told its successor to campaign, and has then given up the handover.
fn handover_given_up(_: &RaftModel, state: &State) -> bool {
    leaderships(state).any(|it| it.handed_over && it.transfer.is_none())
}

/// A change of voters waits until a new voter has caught up.
fn change_awaits_voter(_: &RaftModel, state: &State) -> bool {
    servers_of(state).any(|s| s.quorums.members.target.is_some())
}

/// A server has voted, although its own log does not make it a voter yet.
fn newcomer_votes(model: &RaftModel, state: &State) -> bool {
    deliveries(state, Kind::VoteGrant).any(|Delivery { sender, .. }| {
        let id = sender.node.id();
        !model.cfg.voters.has(id) && !sender.quorums.members.is_voter(id)
    })
}

/// A leader knows that a quorum has an uncommitted entry of an earlier term (thesis §3.6.2).
fn old_entry_on_quorum(_: &RaftModel, state: &State) -> bool {
    servers_of(state).any(|leader| {
        let Some(leadership) = leader.node.leadership() else { return false };

        let index = newest_commit(state).map_or(Index::ZERO, |entry| entry.index).next();
        let is_old = leader.node.log().term_at(index).is_some_and(|it| it < term(leader));

        let peers = leadership.peers.iter().filter(|(_, peer)| peer.match_index >= index);
        let holders = Group::of(peers.map(|(id, _)| *id)).with(leader.node.id());
        is_old && leader.quorums.commits(holders)
    })
}

/// A leader has sent a change of voters, and has crashed before its own disk had that change.
fn leader_lost_change(_: &RaftModel, state: &State) -> bool {
    former_leaders(state).any(|leader| {
        servers_of(state).any(|follower| {
            let log = follower.node.log();
            let (index, _) = log.latest_configuration();
            follower.quorums.differ(&leader.quorums)
                && index > leader.node.log().last().index
                && log.term_at(index) == Some(term(leader))
        })
    })
}

/// A candidate needs no vote but its own, which its disk does not have yet.
fn only_voter_waits(_: &RaftModel, state: &State) -> bool {
    let mut waiting = servers_of(state).filter(|s| is_candidate(s) && !s.writes.is_empty());
    waiting.any(|s| s.quorums.elects(Group::of([s.node.id()])))
}

/// A server must install a snapshot of an earlier term, and keep its vote in the leader's term.
fn snapshot_meets_vote(_: &RaftModel, state: &State) -> bool {
    deliveries(state, Kind::InstallSnapshot).any(|Delivery { message, receiver, .. }| {
        let Body::InstallSnapshot { snapshot } = &message.body else { return false };

        let has_voted = receiver.node.voted_for().is_some() && term(receiver) == message.term;
        has_voted && snapshot.last.term < message.term && !receiver.node.log().covers(snapshot.last)
    })
}

/// A server must learn of new voters from a snapshot.
fn snapshot_has_change(_: &RaftModel, state: &State) -> bool {
    deliveries(state, Kind::InstallSnapshot).any(|Delivery { message, receiver, .. }| {
        let Body::InstallSnapshot { snapshot } = &message.body else { return false };

        let has_other_voters = snapshot.configuration.voters != receiver.quorums.members.voters;
        has_other_voters && !receiver.node.log().covers(snapshot.last)
    })
}

/// A server has restarted from a snapshot that has a change of voters.
fn change_reloaded(model: &RaftModel, state: &State) -> bool {
    // A restart shows in a server that has a snapshot of its term, but knows no leader of that term.
    let mut restarted = servers_of(state).filter(|s| {
        let is_idle = *s.node.role() == Role::Follower { leader: None };
        let has_snapshot = term(s) > Term(0) && s.node.log().base().term == term(s);
        is_idle && has_snapshot && s.past.led.is_empty()
    });

    restarted.any(|s| {
        let members = s.node.log().snapshot().configuration;
        Group::of(members.voters.iter().copied()) != model.cfg.voters
    })
}

/// A read has come too late for the first round of confirmation.
fn second_read_round(_: &RaftModel, state: &State) -> bool {
    leaderships(state).any(|it| it.round > 1)
}

/// A read waits at a leader whose lease has expired.
fn read_after_lease(_: &RaftModel, state: &State) -> bool {
    let mut expired = servers_of(state).filter(|s| s.view.lease_until.is_some() && !has_lease(s));
    expired.any(|s| s.node.leadership().is_some_and(|it| !it.reads.is_empty()))
}

fn leaderships(state: &State) -> impl Iterator<Item = &Leadership> {
    servers_of(state).filter_map(|s| s.node.leadership())
}

/// The servers that have led their present term, and no longer lead.
fn former_leaders(state: &State) -> impl Iterator<Item = &Server> {
    servers_of(state).filter(|s| !s.node.is_leader() && s.past.led.contains(&term(s)))
}

fn has_half_of_the_votes(server: &Server) -> bool {
    let Some(campaign) = server.node.campaign() else { return false };
    let members = &server.quorums.members;

    // `granted` lacks the candidate's own vote.
    let votes = campaign.granted.len() + 1;
    is_candidate(server) && !members.is_joint() && 2 * votes == members.voters.len()
}

/// Only a restart makes a server forget a commit.
/// A server leads a later term, although no clock has reached the end of the promises to the first leader.
fn wins_early(model: &RaftModel, state: &State) -> bool {
    is_early(model, state) && servers_of(state).any(|s| s.node.is_leader() && term(s) > Term(1))
}

/// A voter believes that its leader is gone, while that leader holds a lease.
fn loss_during_lease(model: &RaftModel, state: &State) -> bool {
    let mut followers = rivals(state).filter(|(holder, _)| has_lease(holder)).map(|(_, it)| it);
    let doubts = |s: &Server| s.past.heard.is_none() && s.past.led.is_empty() && term(s) == Term(1);
    is_early(model, state) && followers.any(doubts)
}

/// Whether less than an election timeout has passed on each clock since all servers heard the first leader.
fn is_early(model: &RaftModel, state: &State) -> bool {
    let end = START.after(model.cfg.params.election_timeout);
    model.cfg.led && model.cfg.ticks > 0 && servers_of(state).all(|s| s.now < end)
}

fn has_restarted(server: &Server) -> bool {
    lags(server, server)
}
