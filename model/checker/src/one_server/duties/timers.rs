//! States for each timer which events must move it. No other event may.
//!
//! | timer | is set by | to |
//! |---|---|---|
//! | election | a start, a leader's request, a granted vote, a new campaign, stepping down, its own end | `E` and a random part |
//! | | the loss of its leader | its turn after the promise, if that is sooner |
//! | promise | a start, a leader's request | `E` |
//! | | the loss of its leader | the end of its leased part |
//! | its leased part | a start, a leader's request with a time | the whole promise |
//! | a peer's contact | its vote, its answer in this term | now |
//! | a peer's promise | its answer to a request of this term | the time of that request |
//! | a peer's heartbeat | a request to it | one interval |
//! | | a conflict, a transfer to it, its catching up in that transfer | now |
//! | | a commit, if the peer keeps up | a hundredth of an interval, at most |
//! | transfer | the operator's request | `E` |
//! | a pending write | the leader that issues it | `E` |
//! | a request for a vote or a read | that request | one interval |

use quorate_spec::property::Claim;
use quorate_spec::property::membership::may_lead;
use quorate_spec::role::{Leadership, Pace, Progress};
use quorate_spec::{
    AppendOutcome, Duration, Input, Instant, Node, NodeId, Params, Protocol, Role, Rules,
};

use super::leader::moves_probe;
use super::{Breaches, ObservedStep, has_committed, quorum_value};
use crate::one_server::state::NOW;

const NEVER: Instant = Instant(u64::MAX);

/// When an election timer ends that starts now.
fn timeout(params: &Params, draw: u64) -> Instant {
    NOW.after(params.election_timeout).after(Duration(draw % params.election_jitter.0))
}

/// The duties that a server neglects that has just started.
pub(in crate::one_server) fn at_start(params: &Params, draw: u64, node: &Node) -> Breaches {
    let mut breaches = Breaches::at(NOW);
    let mut duty = breaches.duty(Claim::ElectionProgress, "starts with wrong timers");
    duty.equal("end of the promise", node.promised_until(), NOW.after(params.election_timeout));
    duty.equal("end of its leased part", node.leased_until(), node.promised_until());
    duty.equal("election deadline", node.election_deadline(), timeout(params, draw));
    breaches
}

pub(super) fn in_step(step: &ObservedStep, breaches: &mut Breaches) {
    if step.loses_leader() {
        without_its_leader(step, breaches);
    } else {
        promise_and_election_timer(step, breaches);
    }
    request_times(step, breaches);
    write_deadlines(step, breaches);

    if let Some(is) = step.after.leadership() {
        transfer(step, is, breaches);
        for (id, peer) in &is.peers {
            of_peer(step, *id, peer, breaches);
        }
    }
}

fn promise_and_election_timer(step: &ObservedStep, breaches: &mut Breaches) {
    let ObservedStep { params, before, input, after, .. } = *step;
    let hears = step.leader_request().is_some();
    let promised = before.promised_until();
    let promise = if hears { promised.max(NOW.after(params.election_timeout)) } else { promised };
    let does = "moves its promise not to vote, other than by a timeout after a leader's request";
    let mut duty = breaches.duty(Claim::PromiseKept, does);
    duty.equal("end of the promise", after.promised_until(), promise);

    let is_timed = step.leader_request().is_some_and(|(_, request)| request.stamp.sent.is_some());
    let leased = if is_timed { promise } else { before.leased_until() };
    let does = "moves the leased part of its promise, other than after a request with a time";
    let mut duty = breaches.duty(Claim::PromiseKept, does);
    duty.equal("end of the leased part", after.leased_until(), leased);

    let fires = *input == Input::Tick && before.election_deadline() <= NOW;
    let restarts = hears || fires || before.is_leader() || step.grants_vote() || step.campaigns();
    let (deadline, does) = if restarts {
        (timeout(params, step.draw).max(promise), "does not restart its election timer")
    } else {
        (before.election_deadline(), "moves its election timer without a cause")
    };
    if !after.is_leader() {
        let mut duty = breaches.duty(Claim::ElectionProgress, does);
        duty.equal("election deadline", after.election_deadline(), deadline);
    }
}

fn without_its_leader(step: &ObservedStep, breaches: &mut Breaches) {
    let ObservedStep { params, before, after, .. } = *step;
    let free_at = before.leased_until().max(NOW);
    let does = "does not keep exactly the leased part of its promise when it loses its leader";
    let mut duty = breaches.duty(Claim::PromiseKept, does);
    duty.equal("end of the promise", after.promised_until().max(NOW), free_at);

    let voters = before.log().configuration().all_voters();
    let earlier = voters.filter(|id| Some(*id) != before.leader() && *id < before.id()).count();
    let tenths = 1 + 6 * earlier as u64;
    let turn = free_at.after(Duration(params.heartbeat_interval.0 / 10 * tenths));

    let old = before.election_deadline();
    let deadline = if may_lead(before) { old.min(turn) } else { old };
    let does = "does not campaign at its turn when it loses its leader";
    let mut duty = breaches.duty(Claim::ElectionProgress, does);
    duty.equal("election deadline", after.election_deadline(), deadline);
}

/// Only a poll sets the time of a request for a vote or a read.
fn request_times(step: &ObservedStep, breaches: &mut Breaches) {
    let ObservedStep { before, after, .. } = *step;
    if let Some(is) = after.campaign() {
        let does = "moves the time of a request for a vote";
        let mut duty = breaches.duty(Claim::ElectionProgress, does);
        match before.campaign().filter(|_| !step.campaigns()) {
            Some(was) => duty.equal("requests", &is.asked, &was.asked),
            None => duty.equal("requests and round", (is.asked.len(), is.round), (0, NOW)),
        }
    }

    let does = "moves the time of a request for a read";
    let mut duty = breaches.duty(Claim::ReadProgress, does);
    for is in after.forwards() {
        let was = before.forwards().iter().find(|was| was.token == is.token);
        duty.equal("request", is.asked, was.and_then(|was| was.asked));
    }
}

fn write_deadlines(step: &ObservedStep, breaches: &mut Breaches) {
    let ObservedStep { params, before, after, .. } = *step;
    let due_by = if after.is_leader() { Some(NOW.after(params.election_timeout)) } else { None };

    let does = "gives a write another deadline than a timeout after a leader issued it";
    let mut duty = breaches.duty(Claim::CheckQuorumSoundness, does);
    for is in after.unwritten() {
        let was = before.unwritten().iter().find(|was| was.id == is.id);
        duty.equal("deadline", is.due_by, was.map_or(due_by, |was| was.due_by));
    }
}

fn transfer(step: &ObservedStep, is: &Leadership, breaches: &mut Breaches) {
    let was = step.before.leadership();
    let (expected, does) = match (was.and_then(|was| was.transfer), step.input) {
        (Some(was), Input::Tick) if was.deadline <= NOW => {
            (None, "does not give up a transfer at its deadline")
        }
        (Some(was), _) => (
            Some((was.to, was.deadline)),
            "changes the target or the deadline of its transfer, or ends it early",
        ),
        (None, Input::TransferLeadership(to)) if step.effects.refused.is_empty() => {
            let deadline = NOW.after(step.params.election_timeout);
            (Some((*to, deadline)), "does not begin the transfer, with a deadline of one timeout")
        }
        (None, _) => (None, "begins a transfer that nobody has asked for"),
    };

    let mut duty = breaches.duty(Claim::TransferProgress, does);
    duty.equal("target and deadline", is.transfer.map(|it| (it.to, it.deadline)), expected);

    let told = |it: &Leadership| (it.handed_over, it.transfer.is_some_and(|it| it.told));
    let (handed_over, had_told) = was.map_or((false, false), told);
    let mut duty = breaches.duty(Claim::TransferProgress, "loses track of its TimeoutNow");
    let expected = (handed_over, had_told && is.transfer.is_some());
    duty.equal("`handed_over` and `told`", told(is), expected);
}

fn of_peer(step: &ObservedStep, id: NodeId, is: &Progress, breaches: &mut Breaches) {
    let Some(was) = step.before.leadership().and_then(|was| was.peers.get(&id)) else {
        let mut duty = breaches.duty(Claim::ReplicationProgress, "gives a new peer old timers");
        duty.equal("time of the last request", is.sent_at, None);
        return duty.one_of("contact", is.last_contact, &[None, Some(NOW)]);
    };

    let answer = step.answer_of(id);
    let contact = answer.map_or(was.last_contact, |_| Some(NOW));
    let does = "does not count exactly the answers of its term as contact";
    breaches.duty(Claim::CheckQuorumSoundness, does).equal("contact", is.last_contact, contact);

    let confirms = answer.filter(|(_, outcome)| *outcome != AppendOutcome::Stale);
    let stamp = confirms.map_or(was.heard, |(message, _)| message.stamp);
    let heard = (was.heard.round.max(stamp.round), was.heard.sent.max(stamp.sent));
    let does = "does not record exactly the latest request that a peer has answered";
    let mut duty = breaches.duty(Claim::ConfirmationSound, does);
    duty.equal("round and time", (is.heard.round, is.heard.sent), heard);

    let last = step.before.log().last().index;
    let [old_target, target] =
        [step.before, step.after].map(|node| Some(node.leadership()?.transfer?.to));
    let catches_up = was.match_index < last && is.match_index == last;
    let is_told = target == Some(id) && (old_target.is_none() || catches_up);

    let commits = step.after.commit_index() > step.before.commit_index();
    let interval = step.params.heartbeat_interval.0;
    let (sent_at, does) = if is_told || answer.is_some_and(|(_, it)| moves_probe(was, it)) {
        (None, "lets a request wait that is due at once")
    } else if commits && matches!(is.pace, Pace::Replicate(_)) {
        // The last request is backdated, so that the next one is due in a hundredth of an interval.
        let soon = Instant(NOW.0 - (interval - interval / 100));
        (was.sent_at.min(Some(soon)), "does not announce a commit before the next heartbeat")
    } else {
        (was.sent_at, "moves a peer's next heartbeat without a cause")
    };

    let mut duty = breaches.duty(Claim::ReplicationProgress, does);
    duty.equal("time of the last request", is.sent_at, sent_at);
}

pub(super) fn at_rest(protocol: &Protocol<impl Rules>, node: &Node, breaches: &mut Breaches) {
    // A request that is due would hide all later timers.
    let mut has_sent = node.clone();
    for peer in protocol.recipients(node) {
        has_sent.set_request_time(peer, NOW);
    }

    let claim = if node.is_leader() { Claim::ReplicationProgress } else { Claim::ElectionProgress };
    let does = "does not wake its driver exactly when its first timer ends";
    let mut duty = breaches.duty(claim, does);
    for node in [node, &has_sent] {
        let first = first_timer(&protocol.params, node).max(NOW);
        duty.equal("next deadline", protocol.next_deadline(node).max(NOW), first);
    }

    let until = protocol.read_view(node).lease_until;
    let does = "does not hold exactly the lease that a quorum has promised";
    let mut duty = breaches.duty(Claim::ConfirmationSound, does);
    duty.equal("end of the lease", until, lease_end(&protocol.params, node));
}

/// When the next request to this peer is due, unless new entries come first. None if the server owes none.
pub(super) fn request_due(params: &Params, node: &Node, peer: NodeId) -> Option<Instant> {
    let again = |at: Option<Instant>| at.map_or(NOW, |at| at.after(params.heartbeat_interval));
    let votes = node.log().configuration().is_voter(peer);

    match node.role() {
        Role::Follower { leader } => {
            if *leader != Some(peer) {
                return None;
            }
            let times = node.forwards().iter().map(|read| match read.asked {
                Some((to, at)) if to == peer => again(Some(at)),
                _ => NOW,
            });
            times.min()
        }
        Role::PreCandidate(campaign) | Role::Candidate(campaign) => {
            let is_open = votes && peer != node.id() && !campaign.granted.contains(&peer);
            if is_open { Some(again(campaign.asked.get(&peer).copied())) } else { None }
        }
        Role::Leader(Leadership { peers, round, reads, .. }) => {
            let progress = peers.get(&peer)?;
            let confirms = reads.iter().any(|read| votes || read.forwarded_by == Some(peer));
            let owes_round = confirms && progress.asked < *round;
            Some(if owes_round { NOW } else { again(progress.sent_at) })
        }
    }
}

/// When the first timer of the server ends.
fn first_timer(params: &Params, node: &Node) -> Instant {
    let led = node.leadership().into_iter().flat_map(|leadership| leadership.peers.keys().copied());
    let peers = led.chain(node.log().configuration().all_voters()).chain(node.leader());
    let mut timers: Vec<_> = peers.filter_map(|peer| request_due(params, node, peer)).collect();

    match node.leadership() {
        Some(Leadership { peers, transfer, .. }) => {
            let contact =
                quorum_value(node, Some(NEVER), |id| peers.get(&id)?.last_contact).flatten();
            timers.push(contact.map_or(NOW, |at| at.after(params.election_timeout)));
            timers.extend(node.unwritten().iter().filter_map(|write| write.due_by));
            timers.extend(transfer.map(|transfer| transfer.deadline));
        }
        None => timers.push(node.election_deadline()),
    }
    timers.into_iter().min().unwrap_or(NEVER)
}

fn lease_end(params: &Params, node: &Node) -> Option<Instant> {
    let leadership = node.leadership()?;
    if leadership.transfer.is_some() || leadership.handed_over || !has_committed(node) {
        return None;
    }

    let promised = quorum_value(node, Some(NEVER), |id| leadership.peers.get(&id)?.heard.sent)??;
    Some(promised.after(params.lease?.duration))
}
