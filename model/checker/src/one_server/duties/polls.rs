//! What a request to a peer must contain, and what making it may change.
//!
//! `server::duties` says when a request is due.

use std::cell::RefCell;

use quorate_spec::property::Claim;
use quorate_spec::role::{Leadership, Pace, Progress};
use quorate_spec::{
    Body, EntryId, Index, Node, NodeId, Outgoing, Params, Role, Room, Snapshot, Stamp,
};
use quorate_testbed::rules::guards::Guards;

use super::disk::write_of_term;
use super::timers::request_due;
use super::{Breaches, Duty};
use crate::one_server::inputs::PeerRoom;
use crate::one_server::state::NOW;
use crate::server::duties::gets_entries;

/// Notes which entries the protocol offers. A driver reads them then, so it must be asked at most once.
pub(in crate::one_server) struct NotingRoom {
    pub(in crate::one_server) room: PeerRoom,
    offers: RefCell<Vec<Vec<EntryId>>>,
}

impl NotingRoom {
    pub(in crate::one_server) fn new(room: PeerRoom) -> NotingRoom {
        NotingRoom { room, offers: RefCell::default() }
    }
}

impl Room for &NotingRoom {
    fn fits(&self, entries: &mut dyn Iterator<Item = EntryId>) -> u64 {
        self.offers.borrow_mut().push(entries.take(MOST_OFFERED).collect());
        self.room.entries
    }

    fn fits_snapshot(&self) -> bool {
        self.room.snapshot
    }
}

const RECORDS: &str = "does not make and record the request that is due";

/// More entries than any log of a check has.
const MOST_OFFERED: usize = 32;

/// A call of `poll_transmit` at the present instant.
pub(in crate::one_server) struct ObservedPoll<'a> {
    pub(in crate::one_server) rules: &'a Guards,
    pub(in crate::one_server) params: &'a Params,
    pub(in crate::one_server) before: &'a Node,
    pub(in crate::one_server) peer: NodeId,
    pub(in crate::one_server) room: &'a NotingRoom,
    pub(in crate::one_server) after: &'a Node,
    pub(in crate::one_server) request: Option<&'a Outgoing>,
}

/// The duties that this poll neglects.
pub(in crate::one_server) fn in_poll(poll: &ObservedPoll) -> Breaches {
    let ObservedPoll { before, peer, after, request, .. } = *poll;
    let mut breaches = Breaches::at(NOW);
    let claim = match before.role() {
        Role::Follower { .. } => Claim::ReadProgress,
        Role::PreCandidate(_) | Role::Candidate(_) => Claim::ElectionProgress,
        Role::Leader(_) => Claim::ReplicationProgress,
    };

    let Some(request) = request else {
        if before != after && !only_rearms_timeout_now(before, after) {
            let mut duty = breaches.duty(claim, "changes its state without making a request");
            duty.equal("server", after, before);
        }

        let is_due = request_due(poll.params, before, peer).is_some_and(|at| at <= NOW);
        let mut duty = breaches.duty(claim, "does not make a request that is due");
        duty.fits("request", request, "one", !is_due);
        return breaches;
    };

    let timers = |it: &Node| (it.election_deadline(), it.promised_until(), it.unwritten().to_vec());
    let mut duty = breaches.duty(claim, "moves a timer by making a request");
    duty.equal("election timer, promise and writes", timers(after), timers(before));

    let does = "lets a request wait for another write than that of its term";
    let mut duty = breaches.duty(claim, does);
    let address = (request.to, request.message.term);
    duty.equal("receiver and term", address, (peer, before.current_term()));
    duty.at_most("awaited write", request.needs, write_of_term(after));

    records_request(poll, request, claim, &mut breaches);
    breaches
}

/// The request must be the one that the server's role owes, and the server must record it.
fn records_request(poll: &ObservedPoll, request: &Outgoing, claim: Claim, breaches: &mut Breaches) {
    let ObservedPoll { before, peer, after, .. } = *poll;
    let body = &request.message.body;
    let last = before.log().last();

    let mut duty = breaches.duty(claim, RECORDS);
    match (before.role(), after.role()) {
        (Role::Follower { .. }, is @ Role::Follower { .. }) => {
            let mut forwards = before.forwards().to_vec();
            let asked =
                forwards.iter_mut().find(|read| *body == Body::ReadIndex { token: read.token });
            duty.fits("request", body, "a ReadIndex for a waiting read", asked.is_some());
            if let Some(read) = asked {
                read.asked = Some((peer, NOW));
            }
            duty.equal("forwarded reads", after.forwards(), &forwards);
            duty.equal("role", is, before.role());
        }
        (Role::PreCandidate(was), Role::PreCandidate(is))
        | (Role::Candidate(was), Role::Candidate(is)) => {
            let mut campaign = was.clone();
            campaign.asked.insert(peer, NOW);
            let expected = match before.role() {
                Role::PreCandidate(_) => Body::PreVote { last, round: was.round },
                _ => Body::RequestVote { last, handover: was.handover },
            };
            duty.equal("request", body, &expected);
            duty.equal("campaign", is, &campaign);
        }
        (Role::Leader(was), Role::Leader(is)) => {
            let expected = of_leader(poll, request, was, breaches);
            breaches.duty(claim, RECORDS).equal("leader's state", Some(is), expected.as_ref());
        }
        (was, is) => duty.equal("role", is.name(), was.name()),
    }
}

/// Whether a leader only notes that a TimeoutNow comes next again.
fn only_rearms_timeout_now(before: &Node, after: &Node) -> bool {
    let Some(mut expected) = before.leadership().cloned() else { return false };
    if let Some(transfer) = &mut expected.transfer {
        transfer.told = false;
    }
    after.leadership() == Some(&expected)
}

/// Checks a leader's request, and returns the state in which it must leave the leader.
fn of_leader(
    poll: &ObservedPoll,
    request: &Outgoing,
    was: &Leadership,
    breaches: &mut Breaches,
) -> Option<Leadership> {
    let ObservedPoll { params, before, peer, room, .. } = *poll;
    let mut expected = was.clone();
    let log = before.log();
    let body = &request.message.body;

    let progress = expected.peers.get_mut(&peer)?;
    let mut hands_over = false;
    if let Some(transfer) = &mut expected.transfer
        && transfer.to == peer
    {
        hands_over = !transfer.told && progress.match_index == log.last().index;
        transfer.told = hands_over;
    }

    let does = "does not alternate TimeoutNow and heartbeats to exactly the target of its transfer";
    let kind = if hands_over { "TimeoutNow" } else { "no TimeoutNow" };
    let mut duty = breaches.duty(Claim::TransferProgress, does);
    duty.fits("request", body, kind, hands_over == (*body == Body::TimeoutNow));
    if hands_over {
        expected.handed_over = true;
        return Some(expected);
    }

    let stamp = Stamp { round: was.round, sent: params.lease.map(|_| NOW) };
    let does = "does not stamp a request with its latest round of reads and the present time";
    breaches.duty(Claim::ConfirmationSound, does).equal("stamp", request.message.stamp, stamp);

    let is_compacted = progress.next_index <= log.base().index;
    if is_compacted && room.room.snapshot && !matches!(progress.pace, Pace::Snapshot(_)) {
        progress.pace = Pace::Snapshot(log.base().index);
        let snapshot = Snapshot::new(log.base(), log.all_configurations().next()?.1.clone());
        let mut duty = breaches.duty(Claim::ReplicationProgress, RECORDS);
        duty.equal("request", body, &Body::InstallSnapshot { snapshot });
    } else {
        let prev = progress.next_index.previous().max(log.base().index);
        let waits = is_compacted || !gets_entries(poll.rules, before, peer);
        let count = if waits { 0 } else { take_entries(poll, progress) };

        let unsent: Vec<_> = log.ids().filter(|id| id.index > prev).collect();
        let offers = room.offers.borrow();
        if count > 0 || !offers.is_empty() {
            let does = "does not let its driver measure exactly the entries that may leave";
            let mut duty = breaches.duty(Claim::ReplicationProgress, does);
            duty.equal("offers", &offers[..], &[unsent]);
        }

        let mut duty = breaches.duty(Claim::ReplicationProgress, RECORDS);
        has_entries(before, body, prev, count, &mut duty);
    }

    progress.sent_at = Some(NOW);
    progress.asked = was.round;
    Some(expected)
}

/// How many entries leave: all that fit, if the window is open. Records them in the window.
fn take_entries(poll: &ObservedPoll, progress: &mut Progress) -> u64 {
    let unsent = poll.before.log().last().index.next().0.saturating_sub(progress.next_index.0);
    let count = unsent.min(poll.room.room.entries);
    match &mut progress.pace {
        Pace::Probe if progress.sent_at.is_none() => count,
        Pace::Replicate(sent) if sent.len() < poll.params.max_in_flight && count > 0 => {
            progress.next_index.0 += count;
            sent.push(progress.next_index.previous());
            count
        }
        _ => 0,
    }
}

/// The request must have so many of the leader's entries after `after`, and its commit index.
fn has_entries(leader: &Node, request: &Body, after: Index, count: u64, duty: &mut Duty) {
    let Body::AppendEntries { prev, entries, leader_commit } = request else {
        return duty.fits("request", request, "an AppendEntries", false);
    };

    let log = leader.log();
    let last = Index(after.0 + count);
    let configurations = log.configurations().filter(|(at, _)| after < *at && *at <= last);
    let sent = [*prev].into_iter().chain(entries.ids(prev.index));
    duty.same("previous and new entries", sent.take(MOST_OFFERED), log.known(after, last));
    duty.same("configurations", &entries.configurations, configurations);
    duty.equal("commit index", *leader_commit, leader.commit_index());
}
