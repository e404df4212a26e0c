//! What a server must tell its driver between two steps. The driver passes this on to clients and operators.

use quorate_spec::property::Claim;
use quorate_spec::{Instant, Node, Protocol, Role, Rules, Target};

use super::Breaches;
use crate::one_server::state::NOW;

pub(super) fn at_rest(protocol: &Protocol<impl Rules>, node: &Node, breaches: &mut Breaches) {
    let view = protocol.read_view(node);
    let leader = match node.role() {
        Role::Follower { leader } => *leader,
        Role::PreCandidate(_) | Role::Candidate(_) => None,
        Role::Leader(_) => Some(node.id()),
    };
    let commit = node.commit_index();

    let does = "shows readers another state than its own";
    let mut duty = breaches.duty(Claim::PublishedInTime, does);
    duty.equal("term", view.term, node.current_term());
    duty.equal("leader", [view.leader, node.leader()], [leader; 2]);
    duty.equal("commit index", [view.commit_index, view.stale_read()], [commit; 2]);

    let around = |until: Instant| [until.0.saturating_sub(1), until.0, until.0.saturating_add(1)];
    let instants = view.lease_until.into_iter().flat_map(around).map(Instant).chain([NOW]);
    let does = "does not serve lease reads at its commit index, exactly until its lease ends";
    let mut duty = breaches.duty(Claim::ConfirmationSound, does);
    for now in instants {
        let is_leased = view.lease_until.is_some_and(|until| now < until);
        let expected = if is_leased { Some(commit) } else { None };
        duty.equal("read", (now, view.lease_read(now).ok()), (now, expected));
    }

    let latest = node.log().all_configurations().last();
    let settled =
        latest.filter(|(at, it)| *at <= commit && it.outgoing.is_empty() && it.target.is_none());
    let members =
        settled.map(|(_, it)| Target { voters: it.voters.clone(), learners: it.learners.clone() });
    let does = "does not report its members as settled exactly when their change is committed";
    breaches.duty(Claim::ReconfigCompletes, does).equal("members", node.settled_members(), members);
}
