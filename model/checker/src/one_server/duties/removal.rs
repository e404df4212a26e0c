//! Whom a leader sends to, and how a removed server learns of its removal (thesis §4.2.3, rule J13).

use quorate_spec::property::Claim;
use quorate_spec::role::Leadership;
use quorate_spec::small::Set;
use quorate_spec::{Body, Configuration, Input, Node, NodeId};

use super::{Breaches, ObservedStep};
use crate::one_server::state::NOW;

const CLAIM: Claim = Claim::ReconfigCompletes;

pub(super) fn in_step(step: &ObservedStep, breaches: &mut Breaches) {
    dismisses_removed(step, breaches);
    keeps_peers(step, breaches);
    inquires_as_learner(step, breaches);
}

/// The leader's state before the step, unless the step changes the term.
fn leadership_in_term<'a>(step: &ObservedStep<'a>) -> Option<&'a Leadership> {
    step.before.leadership().filter(|_| step.before.current_term() == step.after.current_term())
}

/// Whether the latest configuration before the step lacks this server, and is committed after the step.
fn is_removed(step: &ObservedStep, id: NodeId) -> bool {
    let (at, latest) = step.before.log().latest_configuration();
    at <= step.after.commit_index() && !names(latest, id)
}

/// A leader tells a server of its removal when that is committed, and again if the server asks.
fn dismisses_removed(step: &ObservedStep, breaches: &mut Breaches) {
    let ObservedStep { before, after, effects, .. } = *step;
    let leadership = leadership_in_term(step);
    let peers = leadership.into_iter().flat_map(|it| it.peers.keys().copied());

    // A server of a later term gets no dismissal: its answer would depose the leader.
    let asks = step.message().filter(|(_, message)| {
        let is_question = matches!(message.body, Body::PreVote { .. } | Body::RemovalInquiry);
        is_question && leadership.is_some() && message.term <= before.current_term()
    });
    let removed = peers.chain(asks.map(|(from, _)| from)).filter(|id| is_removed(step, *id));

    let sent =
        effects.send.iter().filter(|it| matches!(it.message.body, Body::AppendEntries { .. }));
    let does = "does not tell exactly the removed servers of their removal";
    let mut duty = breaches.duty(CLAIM, does);
    duty.same("receivers", sent.clone().map(|it| it.to), removed);
    for body in sent.map(|it| &it.message.body) {
        duty.fits("request", body, "one that commits the removal", dismisses(after, step, body));
    }
}

/// A leader's peers are its members, and the servers whose removal is not committed.
fn keeps_peers(step: &ObservedStep, breaches: &mut Breaches) {
    let ObservedStep { before, after, .. } = *step;
    let Some(is) = after.leadership() else { return };
    let was = leadership_in_term(step);

    let present = after.log().configuration();
    // A new leader has no peers to keep, so it finds the leaving servers in its log.
    let earlier = if was.is_none() { superseded(before) } else { None };
    let is_owed = |id: NodeId| {
        let stays = was.is_some_and(|it| it.peers.contains_key(&id)) && !is_removed(step, id);
        stays || names(present, id) || earlier.is_some_and(|it| names(it, id))
    };

    let peers = was.into_iter().flat_map(|it| it.peers.keys().copied());
    let members = earlier.into_iter().chain([present]).flat_map(Configuration::members);
    let owed = peers.chain(members).filter(|id| *id != after.id() && is_owed(*id));

    let does = "does not send to exactly its members and those whose removal is not committed";
    let mut duty = breaches.duty(CLAIM, does);
    duty.same("missing peers", owed.filter(|id| !is.peers.contains_key(id)), []);
    duty.same("further peers", is.peers.keys().filter(|id| !is_owed(**id)), []);
}

/// A learner whose election timer fires asks all members whether it was removed.
fn inquires_as_learner(step: &ObservedStep, breaches: &mut Breaches) {
    let ObservedStep { before, input, effects, .. } = *step;
    let (_, latest) = before.log().latest_configuration();
    let fires = *input == Input::Tick && before.election_deadline() <= NOW;
    let known = [latest, superseded(before).unwrap_or(latest)];
    let inquires = fires
        && known.iter().any(|it| names(it, before.id()))
        && !known.iter().any(|it| it.is_voter(before.id()));
    let members = latest.members().filter(|id| inquires && *id != before.id());

    let is_question = |body: &Body| matches!(body, Body::PreVote { .. } | Body::RemovalInquiry);
    let sent = effects.send.iter().filter(|it| is_question(&it.message.body));
    let asked: Set<NodeId> = sent.clone().map(|it| it.to).collect();
    let does = "does not ask all members, exactly if it is a learner without a leader";
    let mut duty = breaches.duty(CLAIM, does);
    duty.equal("receivers", asked, members.collect());
    for sent in sent {
        duty.equal("message", &sent.message.body, &Body::RemovalInquiry);
    }
}

/// Whether the configuration names this server anywhere.
fn names(configuration: &Configuration, id: NodeId) -> bool {
    let Configuration { voters, outgoing, learners, target } = configuration;
    let coming = target.iter().flat_map(|target| [&target.voters, &target.learners]);
    [voters, outgoing, learners].into_iter().chain(coming).any(|set| set.contains(&id))
}

/// The configuration before the latest one, unless that is committed.
fn superseded(node: &Node) -> Option<&Configuration> {
    let (at, _) = node.log().latest_configuration();
    let earlier = node.log().all_configurations().filter(|(index, _)| *index < at).last();
    earlier.filter(|_| at > node.commit_index()).map(|(_, configuration)| configuration)
}

/// Whether this request lets its receiver commit the configuration that was the latest before the step.
fn dismisses(leader: &Node, step: &ObservedStep, request: &Body) -> bool {
    let Body::AppendEntries { prev, entries, leader_commit } = request else { return false };
    let (at, latest) = step.before.log().latest_configuration();
    let brings = prev.index == at || entries.configurations == [(at, latest.clone())];
    leader.log().contains(*prev)
        && entries.last_index(prev.index) == at
        && brings
        && *leader_commit >= at
}
