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
use quorate_testbed::server::PRESENT;

/// A neglected duty.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Breach {
    /// The claim that the duty is part of.
    pub claim: Claim,
    /// What the server does wrong, as the rest of a sentence that begins with its name.
    pub does: &'static str,
}

fn require(holds: bool, claim: Claim, does: &'static str) -> Result<(), Breach> {
    if holds { Ok(()) } else { Err(Breach { claim, does }) }
}

/// The claims of the duties that [`at_rest`] checks.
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
pub fn at_rest(
    protocol: &Protocol<impl Rules>,
    limit: Limit,
    node: &Node,
    servers: impl Iterator<Item = NodeId>,
) -> Vec<Breach> {
    let peers = servers.filter(|id| *id != node.id());
    let sends = peers.map(|peer| requests(protocol, limit, node, peer));
    let others = [
        keeps_window(&protocol.params, node),
        accepts_commands(protocol, node),
        continues_change(&protocol.params, node),
        lease_has_quorum(protocol, node),
    ];
    sends.chain(others).filter_map(Result::err).collect()
}

/// The claims that a step at the instant `now` breaks by a neglected duty.
pub(crate) fn in_step(
    params: &Params,
    now: Instant,
    (before, input, after): (&Node, &Input, &Node),
    effects: &Effects,
) -> ClaimSet {
    let mut broken = ClaimSet::NONE;
    broken.require(Claim::OneConfigInFlight, waits_for_new_voters(params, before, after));
    broken.require(Claim::PromiseKept, gives_promise(params, now, after, effects));
    broken.require(Claim::PreVoteSound, compares_logs(before, input, effects));
    broken
}

/// A poll for a request to `peer` has the same result whether the last request is one heartbeat
/// interval old or was never sent. Before the interval ends, only new entries and reads make it due.
fn requests(
    protocol: &Protocol<impl Rules>,
    limit: Limit,
    node: &Node,
    peer: NodeId,
) -> Result<(), Breach> {
    let (claim, owed) = owed(node, peer);
    let interval = protocol.params.heartbeat_interval.0;
    let aged = |age: u64| {
        // No other request is due, so that only this one can wake the driver.
        let (others, mut node) = (protocol.recipients(node), node.clone());
        others.into_iter().for_each(|other| node.set_request_time(other, PRESENT));
        node.set_request_time(peer, Instant(PRESENT.0 - age));
        node
    };
    let poll = |mut node: Node| (protocol.poll_transmit(&mut node, peer, PRESENT, limit), node);
    let (sent, after) = poll(node.clone());
    require(sent.is_some() == owed, claim, "does not send exactly the requests that it owes")?;
    let Some(request) = &sent else { return Ok(()) };
    let listed = protocol.recipients(node).contains(&peer);
    let wakes = |node: &Node| protocol.next_deadline(node) <= PRESENT;
    require(listed && wakes(node), claim, "does not tell its driver that a request is due")?;
    let progress = node.leadership().and_then(|it| it.peers.get(&peer));
    let lags = progress.is_some_and(|it| it.match_index < node.log().last().index);
    let early = lags && request.message.body == Body::TimeoutNow;
    require(!early, Claim::TransferProgress, "tells a server to campaign that lacks entries")?;
    if progress.is_some_and(|it| it.pace == Pace::Probe) {
        let is_new = progress.is_some_and(|it| it.sent_at.is_none());
        require(is_new || !has_entries(request), claim, "repeats the entries of a probe")?;
        if is_new {
            return waits_after(protocol, limit, after, request, claim);
        }
    }
    let same = poll(aged(interval)).0 == sent && wakes(&aged(interval));
    require(same, claim, "does not repeat a request after a heartbeat interval")?;
    // The driver polls again right after a TimeoutNow, while the next request is still due.
    if node.leadership().and_then(|it| it.transfer).is_some_and(|it| it.told) {
        return Ok(());
    }
    for age in 0..interval {
        let (early, left) = poll(aged(age));
        if progress.is_some_and(|it| is_urgent(&protocol.params, node, peer, it)) {
            require(early == sent, claim, "lets new entries or a read wait for a heartbeat")?;
        } else {
            let quiet = early.is_none() && left == aged(age);
            require(quiet, claim, "repeats a request within a heartbeat interval")?;
        }
    }
    waits_after(protocol, limit, after, request, claim)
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
fn is_urgent(params: &Params, leader: &Node, id: NodeId, peer: &Progress) -> bool {
    let log = leader.log();
    let open = matches!(&peer.pace, Pace::Replicate(sent) if sent.len() < params.max_in_flight);
    let entries = log.base().index < peer.next_index && peer.next_index <= log.last().index;
    let votes = log.configuration().is_voter(id);
    let reads = leader.leadership().is_some_and(|it| {
        let mut waiting = it.reads.iter();
        peer.asked < it.round && waiting.any(|read| votes || read.forwarded_by == Some(id))
    });
    open && entries || reads
}

/// The driver polls until nothing is due. So the polls after `request` must come to an end.
fn waits_after(
    protocol: &Protocol<impl Rules>,
    limit: Limit,
    mut node: Node,
    request: &Outgoing,
    claim: Claim,
) -> Result<(), Breach> {
    // A full window, each waiting read, and a TimeoutNow with its heartbeat.
    let most = protocol.params.max_in_flight + node.forwards().len() + 2;
    let ends =
        (0..most).any(|_| protocol.poll_transmit(&mut node, request.to, PRESENT, limit).is_none());
    require(ends, claim, "sends requests without pause")
}

fn has_entries(request: &Outgoing) -> bool {
    matches!(&request.message.body, Body::AppendEntries { entries, .. } if !entries.is_empty())
}

/// A leader's window holds at most `max_in_flight` requests, and none that was acknowledged. The next
/// entry to send follows the last of them.
fn keeps_window(params: &Params, node: &Node) -> Result<(), Breach> {
    let keeps = |peer: &Progress| match &peer.pace {
        Pace::Replicate(sent) => {
            let last = sent.last().copied().unwrap_or(peer.match_index);
            let open = sent.iter().all(|last| *last > peer.match_index);
            sent.len() <= params.max_in_flight && open && peer.next_index == last.next()
        }
        Pace::Probe | Pace::Snapshot(_) => peer.next_index > peer.match_index,
    };
    let all = node.leadership().is_none_or(|it| it.peers.values().all(keeps));
    require(all, Claim::ReplicationProgress, "has lost track of the requests in its window")
}

/// A leader that stays in office accepts commands exactly up to `max_uncommitted` entries.
fn accepts_commands(protocol: &Protocol<impl Rules>, node: &Node) -> Result<(), Breach> {
    let stays = node.leadership().is_some_and(|it| it.transfer.is_none());
    if !stays || !node.log().configuration().is_voter(node.id()) {
        return Ok(());
    }
    let uncommitted = node.log().last().index.0.saturating_sub(node.commit_index().0);
    let exact = [1, 2].into_iter().all(|count| {
        let (moment, mut effects) = (Moment { now: PRESENT, draw: 0 }, Effects::default());
        protocol.step(&mut node.clone(), moment, Input::Propose { count }, &mut effects);
        effects.proposed.is_some() == (uncommitted + count <= protocol.params.max_uncommitted)
    });
    require(
        exact,
        Claim::CommitProgress,
        "does not accept commands exactly up to `max_uncommitted`",
    )
}

/// Whether the leader knows that each of these new voters has the entry `named`, and lacks at most
/// `catch_up_lag` committed entries.
fn have_caught_up(
    params: &Params,
    leader: &Node,
    (old, new): (&Set<NodeId>, &Set<NodeId>),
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
fn waits_for_new_voters(params: &Params, before: &Node, after: &Node) -> bool {
    let (named, was) = before.log().latest_configuration();
    let (at, is) = after.log().latest_configuration();
    let enters = after.is_leader() && at > named && is.is_joint();
    !enters || have_caught_up(params, after, (&was.voters, &is.voters), named)
}

/// A leader appends the next configuration of a change as soon as it may.
fn continues_change(params: &Params, node: &Node) -> Result<(), Breach> {
    let (at, latest) = node.log().latest_configuration();
    let own = node.log().term_at(node.commit_index()) == Some(node.current_term());
    let ready = |target: &quorate_spec::Target| {
        have_caught_up(params, node, (&latest.voters, &target.voters), at)
    };
    let due = latest.is_joint() || latest.target.as_ref().is_some_and(ready);
    let rests = node.is_leader() && own && at <= node.commit_index() && due;
    require(!rests, Claim::ReconfigCompletes, "does not append the configuration that is due")
}

/// A lease ends no later than the answers of both majorities allow (rules L1 to L3).
fn lease_has_quorum(protocol: &Protocol<impl Rules>, node: &Node) -> Result<(), Breach> {
    let (Some(until), Some(lease)) = (protocol.read_view(node).lease_until, protocol.params.lease)
    else {
        return Ok(());
    };
    let backs = |id: &&NodeId| {
        let peer = node.leadership().and_then(|it| it.peers.get(id));
        let end = peer.and_then(|peer| peer.heard.sent);
        **id == node.id()
            || end.map(|at| protocol.rules.lease_end(at, lease.duration)) >= Some(until)
    };
    let majority =
        |half: &Set<NodeId>| half.is_empty() || 2 * half.iter().filter(backs).count() > half.len();
    let Configuration { voters, outgoing, .. } = node.log().configuration();
    let backed = majority(voters) && majority(outgoing);
    require(backed, Claim::ConfirmationSound, "holds a lease that no quorum has promised")
}

/// A server that answers its leader has promised for a whole election timeout (rule L1).
fn gives_promise(params: &Params, now: Instant, after: &Node, effects: &Effects) -> bool {
    let answers = |it: &Outgoing| matches!(it.message.body, Body::AppendEntriesReply(outcome) if outcome != AppendOutcome::Stale);
    let owes = params.stickiness && effects.send.iter().any(answers);
    !owes || after.promised_until() >= now.after(params.election_timeout)
}

/// A server grants a pre-vote only to a candidate whose log is at least as up to date (thesis §9.6).
fn compares_logs(before: &Node, input: &Input, effects: &Effects) -> bool {
    let Input::Receive(envelope) = input else { return true };
    let Body::PreVote { last, .. } = envelope.message.body else { return true };
    let grants =
        |it: &Outgoing| matches!(it.message.body, Body::PreVoteReply { granted: true, .. });
    let own = before.log().last();
    !effects.send.iter().any(grants) || (last.term, last.index) >= (own.term, own.index)
}
