//! Checks the claims of the specification on a simulated cluster, with the same functions that the
//! model checker uses.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_spec::property::cluster::{
    committed_is_durable, log_matching, match_index_sound, quorum_intersection, quorum_log,
    snapshot_committed,
};
use quorate_spec::property::history::{Event, answered, asked, events};
use quorate_spec::property::reads::{lease_exclusive, lease_read_is_linearizable, waits_for};
use quorate_spec::property::restart::{durable_index_sound, restart_recovers};
use quorate_spec::property::step::broken_by_effects;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{Durable, Envelope, Kind, Moment, Node, NodeId, Sound, Token};

use super::world::{ObservedStep, WorldState};
use crate::runtime::clock::Clock;

/// The claims that this step alone breaks.
pub(super) fn by_step(step: &ObservedStep<'_>) -> ClaimSet {
    let ObservedStep { protocol, before, after, effects, broken, .. } = *step;
    let mut broken = broken.union(broken_by_effects(effects));
    let published = effects.publish.unwrap_or_else(|| protocol.read_view(before));
    broken.require(Claim::PublishedInTime, published == protocol.read_view(after));
    broken
}

/// Whether only a server that has its snapshot may send this message (rules S13, S14).
pub(super) fn vouches_for_state(envelope: &Envelope) -> bool {
    matches!(
        envelope.message.body.kind(),
        Kind::AppendAccepted | Kind::PreVote | Kind::RequestVote | Kind::RemovalInquiry
    )
}

/// The events of a step that the history records.
pub(super) fn happened(step: &ObservedStep<'_>) -> Vec<Event> {
    let ObservedStep { before, input, after, effects, .. } = *step;
    let mut all: Vec<Event> = asked(after.id(), input, effects).into_iter().collect();
    all.extend(events(before, after));
    all.extend(answered(after.id(), effects));
    all
}

/// The claims that a server breaks, alone or together with the others. Some claims can only break
/// when a log, a disk or a commit index has changed; these are skipped unless `changed`.
pub(super) fn around(state: &WorldState, id: NodeId, changed: bool) -> ClaimSet {
    let mut broken = ClaimSet::NONE;
    let server = &state.servers[&id];
    let disks: BTreeMap<NodeId, Arc<Durable>> =
        state.servers.iter().map(|(id, server)| (*id, server.disk.durable())).collect();
    on_disk(&mut broken, state, id, &disks[&id]);
    leases(&mut broken, state);
    let mut waiting = state.history.reads.range((id, Token(0))..=(id, Token(u64::MAX)));
    let waited_for = waiting.all(|((_, token), _)| waits_for(&server.node, *token));
    broken.require(Claim::ReadProgress, waited_for);
    let nodes = || -> Box<dyn Iterator<Item = &Node>> {
        Box::new(state.servers.values().map(|server| &server.node))
    };
    let others = || nodes().filter(|other| other.id() != id);
    let knows = |a: &Node, b: &Node| match_index_sound(a, b, &disks[&b.id()]);
    let sound = others().all(|other| knows(&server.node, other) && knows(other, &server.node));
    broken.require(Claim::MatchIndexSound, sound);
    if changed {
        let log = server.node.log();
        let matching = others().all(|other| log_matching(log, other.log()));
        broken.require(Claim::LogMatching, matching);
        broken.require(Claim::QuorumIntersection, quorum_intersection(&Sound, nodes));
        let committed = snapshot_committed(&state.history, &state.first, log);
        broken.require(Claim::SnapshotCommitted, committed);
        broken.require(Claim::QuorumLog, quorum_log(&Sound, &state.recent, nodes));
        let durable = committed_is_durable(&Sound, &state.recent, nodes, |id| &*disks[&id]);
        broken.require(Claim::CommittedIsDurable, durable);
    }
    broken
}

/// Checks that what the server considers durable really is, and that it could restart correctly
/// after a crash now, however many of its pending writes survive.
fn on_disk(broken: &mut ClaimSet, state: &WorldState, id: NodeId, disk: &Durable) {
    let server = &state.servers[&id];
    broken.require(Claim::DurableIndexSound, durable_index_sound(&server.node, disk));
    let moment = Moment { now: server.clock.now(), draw: 0 };
    for recovered in server.disk.possible() {
        let after = server.protocol.start(id, recovered.clone(), moment);
        let recovers = restart_recovers(&server.node, disk, &recovered, &after);
        broken.require(Claim::RestartRecovers, recovers);
    }
}

/// Checks every server that would serve a lease read at this moment of its clock.
fn leases(broken: &mut ClaimSet, state: &WorldState) {
    for server in state.servers.values() {
        if state.may_withhold_leases && !server.shows_lease() {
            continue;
        }
        let view = server.protocol.read_view(&server.node);
        let Ok(served_at) = view.lease_read(server.clock.now()) else { continue };
        let linearizable = lease_read_is_linearizable(&state.history, served_at);
        broken.require(Claim::LinearizableRead, linearizable);
        let led = state.history.leaders.keys().copied();
        broken.require(Claim::LeaseExclusive, lease_exclusive(&server.node, led));
    }
}
