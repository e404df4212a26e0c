//! What a single server owes under a node's settings: when it sends, how much it accepts, and whom
//! it waits for.
//!
//! A server that neglects such a duty often recovers with the next heartbeat or election, so no
//! fault-free run would fail. Each duty is therefore part of a claim, and is checked by itself. The
//! functions count and compare on their own, and do not ask the code that they judge.
//!
//! States do not store how long ago a request left. `requests` tries each age instead, and demands
//! that a poll sends either nothing or the one request that the model sends. So the model contains
//! every run of a node, whenever its heartbeats fall due.

use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::role::{Pace, Progress};
use quorate_spec::small::Set;
use quorate_spec::{
    AppendOutcome, Body, Configuration, Effects, Index, Input, Instant, Limit, Moment, Node,
    NodeId, Outgoing, Params, Protocol, Role, Rules,
};
use quorate_testbed::rules::guards::{Guard, Guards};
use quorate_testbed::server::PRESENT;

use super::breach::{Breach, Breaches};

/// The claims of the duties that `at_rest` checks.
pub const CLAIMS: ClaimSet = ClaimSet::of(&[
    Claim::ElectionProgress,
    Claim::ReadProgress,
    Claim::ReplicationProgress,
    Claim::CommitProgress,
    Claim::ReconfigCompletes,
    Claim::TransferProgress,
    Claim::ConfirmationSound,
]);

/// The duties that this node neglects between two operations. `limit` is the room in a request.
pub(crate) fn at_rest(
    protocol: &Protocol<Guards>,
    limit: Limit,
    node: &Node,
    servers: impl Iterator<Item = NodeId>,
) -> Vec<Breach> {
    let mut breaches = Breaches::at(PRESENT);
    for peer in servers.filter(|id| *id != node.id()) {
        let known = breaches.found.len();
        requests(protocol, limit, node, peer, &mut breaches);
        // Further breaches follow from the first one.
        breaches.found.truncate(known + 1);
    }

    keeps_window(&protocol.params, node, &mut breaches);
    accepts_commands(protocol, node, &mut breaches);
    continues_change(&protocol.params, node, &mut breaches);
    lease_has_quorum(protocol, node, &mut breaches);
    breaches.found
}

/// The duties that a step at the instant `now` neglects.
pub(crate) fn in_step(
    params: &Params,
    now: Instant,
    before: &Node,
    input: &Input,
    after: &Node,
    effects: &Effects,
) -> Breaches {
    let mut breaches = Breaches::at(now);
    waits_for_new_voters(params, before, after, &mut breaches);
    gives_promise(params, now, after, effects, &mut breaches);
    compares_logs(before, input, effects, &mut breaches);
    breaches
}

/// A poll for a request to `peer` has the same result whether the last request is one heartbeat
/// interval old or was never sent. Before the interval ends, only new entries and reads make it due.
fn requests(
    protocol: &Protocol<Guards>,
    limit: Limit,
    node: &Node,
    peer: NodeId,
    breaches: &mut Breaches,
) {
    let (claim, owed) = owed(node, peer);
    let (sent, after) = poll(protocol, limit, node.clone(), peer);
    let mut duty = breaches.duty(claim, "does not send exactly the requests that it owes");
    duty.fits("request", &sent, if owed { "one" } else { "none" }, sent.is_some() == owed);

    let Some(request) = &sent else { return };
    let mut duty = breaches.duty(claim, "does not tell its driver that a request is due");
    duty.one_of("recipient", peer, &protocol.recipients(node));
    duty.at_most("next deadline", protocol.next_deadline(node), PRESENT);

    let progress = node.leadership().and_then(|it| it.peers.get(&peer));
    if let Some(target) = progress.filter(|_| request.message.body == Body::TimeoutNow) {
        let does = "tells a server to campaign that lacks entries";
        let mut duty = breaches.duty(Claim::TransferProgress, does);
        duty.at_least("match index", target.match_index, node.log().last().index);
    }

    if let Some(probed) = progress.filter(|it| it.pace == Pace::Probe) {
        if probed.sent_at.is_none() {
            return waits_after(protocol, limit, after, request, claim, breaches);
        }
        let mut duty = breaches.duty(claim, "repeats the entries of a probe");
        duty.fits("request", request, "one without entries", !has_entries(request));
    }

    let interval = protocol.params.heartbeat_interval.0;
    let aged = |age| with_request_age(protocol, node, peer, age);
    let mut duty = breaches.duty(claim, "does not repeat a request after a heartbeat interval");
    let (repeated, _) = poll(protocol, limit, aged(interval), peer);
    duty.equal("request", &repeated, &sent);
    duty.at_most("next deadline", protocol.next_deadline(&aged(interval)), PRESENT);

    // The driver polls again right after a TimeoutNow, while the next request is still due.
    if node.leadership().and_then(|it| it.transfer).is_some_and(|it| it.told) {
        return;
    }
    for age in 0..interval {
        let (early, left) = poll(protocol, limit, aged(age), peer);
        if progress.is_some_and(|it| is_urgent(protocol, node, peer, it)) {
            let mut duty = breaches.duty(claim, "lets new entries or a read wait for a heartbeat");
            duty.equal("request", &early, &sent);
        } else {
            let mut duty = breaches.duty(claim, "repeats a request within a heartbeat interval");
            duty.equal("request", early, None);
            duty.equal("server", left, aged(age));
        }
    }

    waits_after(protocol, limit, after, request, claim, breaches);
}

/// The request to `peer` that is due, and the node after it.
fn poll(
    protocol: &Protocol<Guards>,
    limit: Limit,
    mut node: Node,
    peer: NodeId,
) -> (Option<Outgoing>, Node) {
    let request = protocol.poll_transmit(&mut node, peer, PRESENT, limit);
    (request, node)
}

/// The node, as if its last request to `peer` had left `age` ticks ago.
fn with_request_age(protocol: &Protocol<Guards>, node: &Node, peer: NodeId, age: u64) -> Node {
    let mut aged = node.clone();
    // No other request is due, so that only this one can wake the driver.
    for other in protocol.recipients(node) {
        aged.set_request_time(other, PRESENT);
    }
    aged.set_request_time(peer, Instant(PRESENT.0 - age));
    aged
}

/// The claim that depends on this node's requests, and whether the node owes `peer` one.
fn owed(node: &Node, peer: NodeId) -> (Claim, bool) {
    match node.role() {
        Role::Follower { leader } => {
            (Claim::ReadProgress, *leader == Some(peer) && !node.forwards().is_empty())
        }
        Role::PreCandidate(campaign) | Role::Candidate(campaign) => {
            let votes = node.log().configuration().is_voter(peer);
            (Claim::ElectionProgress, votes && !campaign.granted.contains(&peer))
        }
        Role::Leader(leadership) => {
            (Claim::ReplicationProgress, leadership.peers.contains_key(&peer))
        }
    }
}

/// Whether the leader has entries that fit into the peer's window, or a read that needs its answer.
fn is_urgent(protocol: &Protocol<Guards>, leader: &Node, id: NodeId, peer: &Progress) -> bool {
    let Protocol { rules, params } = protocol;
    let log = leader.log();
    let has_room = matches!(&peer.pace, Pace::Replicate(sent) if sent.len() < params.max_in_flight);
    let has_unsent = log.base().index < peer.next_index && peer.next_index <= log.last().index;

    let votes = log.configuration().is_voter(id);
    let read_waits = leader.leadership().is_some_and(|it| {
        let mut waiting = it.reads.iter();
        peer.asked < it.round && waiting.any(|read| votes || read.forwarded_by == Some(id))
    });

    (has_room && has_unsent && gets_entries(rules, leader, id)) || read_waits
}

/// Whether the leader owes this peer entries. Before the term's first commit only voters get them, unless the
/// whole log is of this term (rule J14).
pub(crate) fn gets_entries(rules: &Guards, leader: &Node, id: NodeId) -> bool {
    if rules.predates(Guard::sends_to_non_voter) {
        return true;
    }

    let log = leader.log();
    // If entry 1 is of this term, the whole log is.
    let decisive = leader.commit_index().max(Index(1));
    log.configuration().is_voter(id) || log.term_at(decisive) == Some(leader.current_term())
}

/// The driver polls until nothing is due. So the polls after `request` must come to an end.
fn waits_after(
    protocol: &Protocol<impl Rules>,
    limit: Limit,
    mut node: Node,
    request: &Outgoing,
    claim: Claim,
    breaches: &mut Breaches,
) {
    // A full window, each waiting read, and a TimeoutNow with its heartbeat.
    let most = protocol.params.max_in_flight + node.forwards().len() + 2;
    let sent =
        (0..most).map_while(|_| protocol.poll_transmit(&mut node, request.to, PRESENT, limit));
    let mut duty = breaches.duty(claim, "sends requests without pause");
    duty.at_most("further requests", sent.count(), most - 1);
}

fn has_entries(request: &Outgoing) -> bool {
    matches!(&request.message.body, Body::AppendEntries { entries, .. } if !entries.is_empty())
}

/// A leader's window holds at most `max_in_flight` requests, and none that was acknowledged. The next
/// entry to send follows the last of them.
fn keeps_window(params: &Params, node: &Node, breaches: &mut Breaches) {
    let mut duty =
        breaches.duty(Claim::ReplicationProgress, "has lost track of the requests in its window");
    for peer in node.leadership().iter().flat_map(|it| it.peers.values()) {
        let open = peer.match_index.next();
        match &peer.pace {
            Pace::Replicate(sent) => {
                duty.at_most("requests in flight", sent.len(), params.max_in_flight);
                sent.iter().for_each(|last| duty.at_least("end of a request", *last, open));
                duty.equal("next index", peer.next_index, sent.last().map_or(open, |it| it.next()));
            }
            Pace::Probe | Pace::Snapshot(_) => duty.at_least("next index", peer.next_index, open),
        }
    }
}

/// A leader that stays in office accepts commands exactly up to `max_uncommitted` entries.
fn accepts_commands(protocol: &Protocol<impl Rules>, node: &Node, breaches: &mut Breaches) {
    let stays = node.leadership().is_some_and(|it| it.transfer.is_none());
    if !stays || !node.log().configuration().is_voter(node.id()) {
        return;
    }

    let uncommitted = node.log().last().index.0.saturating_sub(node.commit_index().0);
    let does = "does not accept commands exactly up to `max_uncommitted`";
    let mut duty = breaches.duty(Claim::CommitProgress, does);
    for count in [1, 2] {
        let moment = Moment { now: PRESENT, draw: 0 };
        let mut effects = Effects::default();
        protocol.step(&mut node.clone(), moment, Input::Propose { count }, &mut effects);
        let fits = uncommitted + count <= protocol.params.max_uncommitted;
        duty.equal("accepted commands", effects.proposed.map(|_| count), fits.then_some(count));
    }
}

/// Whether the leader knows that each of these new voters has the entry `named`, and lacks at most
/// `catch_up_lag` committed entries.
fn have_caught_up(
    params: &Params,
    leader: &Node,
    old: &Set<NodeId>,
    new: &Set<NodeId>,
    named: Index,
) -> bool {
    let near = |id: &NodeId| {
        let peer = leader.leadership().and_then(|it| it.peers.get(id));
        let matched = peer.map_or(0, |peer| peer.match_index.0);
        matched >= named.0.max(1) && matched + params.catch_up_lag >= leader.commit_index().0
    };
    new.iter().filter(|id| !old.contains(id) && **id != leader.id()).all(near)
}

/// A leader appends a joint configuration only after its new voters have caught up (thesis §4.2.1).
fn waits_for_new_voters(params: &Params, before: &Node, after: &Node, breaches: &mut Breaches) {
    let (named, was) = before.log().latest_configuration();
    let (at, is) = after.log().latest_configuration();
    let enters = after.is_leader() && at > named && is.is_joint();
    let waits = !enters || have_caught_up(params, after, &was.voters, &is.voters, named);

    let mut duty = breaches.duty(Claim::OneConfigInFlight, "does not wait for its new voters");
    duty.fits("configuration", is, "no new joint one yet", waits);
}

/// A leader appends the next configuration of a change as soon as it may.
fn continues_change(params: &Params, node: &Node, breaches: &mut Breaches) {
    let (at, latest) = node.log().latest_configuration();
    let committed_in_term = node.log().term_at(node.commit_index()) == Some(node.current_term());
    let may_append = node.is_leader() && committed_in_term && at <= node.commit_index();
    let is_ready = |target: &quorate_spec::Target| {
        have_caught_up(params, node, &latest.voters, &target.voters, at)
    };
    let is_due = latest.is_joint() || latest.target.as_ref().is_some_and(is_ready);

    let does = "does not append the configuration that is due";
    let mut duty = breaches.duty(Claim::ReconfigCompletes, does);
    duty.fits("configuration", latest, "the next one", !(may_append && is_due));
}

/// A lease ends no later than the answers of both majorities allow (rules L1 to L3).
fn lease_has_quorum(protocol: &Protocol<impl Rules>, node: &Node, breaches: &mut Breaches) {
    let Some(until) = protocol.read_view(node).lease_until else { return };
    let Some(lease) = protocol.params.lease else { return };

    let backs = |id: &&NodeId| {
        let peer = node.leadership().and_then(|it| it.peers.get(id));
        let start = peer.and_then(|peer| peer.heard.sent);
        **id == node.id()
            || start.map(|at| protocol.rules.lease_end(at, lease.duration)) >= Some(until)
    };
    let majority =
        |half: &Set<NodeId>| half.is_empty() || 2 * half.iter().filter(backs).count() > half.len();
    let Configuration { voters, outgoing, .. } = node.log().configuration();
    let backed = majority(voters) && majority(outgoing);

    let does = "holds a lease that no quorum has promised";
    let mut duty = breaches.duty(Claim::ConfirmationSound, does);
    duty.fits("end of the lease", until, "an earlier one", backed);
}

/// A server that answers its leader has promised for a whole election timeout (rule L1).
fn gives_promise(
    params: &Params,
    now: Instant,
    after: &Node,
    effects: &Effects,
    breaches: &mut Breaches,
) {
    let answers = |it: &Outgoing| match it.message.body {
        Body::AppendEntriesReply(outcome) => outcome != AppendOutcome::Stale,
        _ => false,
    };
    if params.stickiness && effects.send.iter().any(answers) {
        let mut duty =
            breaches.duty(Claim::PromiseKept, "answers its leader without a whole promise");
        duty.at_least(
            "end of the promise",
            after.promised_until(),
            now.after(params.election_timeout),
        );
    }
}

/// A server grants a pre-vote only to a candidate whose log is at least as up to date (thesis §9.6).
fn compares_logs(before: &Node, input: &Input, effects: &Effects, breaches: &mut Breaches) {
    let Some(envelope) = input.received() else { return };
    let Body::PreVote { last, .. } = envelope.message.body else { return };

    let grants =
        |it: &Outgoing| matches!(it.message.body, Body::PreVoteReply { granted: true, .. });
    let own = before.log().last();
    if effects.send.iter().any(grants) {
        let mut duty = breaches.duty(Claim::PreVoteSound, "grants a pre-vote to an outdated log");
        duty.at_least("last entry", (last.term, last.index), (own.term, own.index));
    }
}
