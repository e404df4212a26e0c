//! What an added input must do, and which added messages a step must send.

use quorate_spec::property::Claim;
use quorate_spec::{AddedInput, Index, RoleName};

use super::{Breaches, ObservedStep};

/// The inquiries of learners travel as pre-votes, so `removal` judges them.
pub(super) fn in_step(step: &ObservedStep, breaches: &mut Breaches) {
    let does = "does not send exactly the added messages that are due";
    let sent = step.added.iter().map(|it| (it.envelope.to, it.envelope.body.clone()));
    breaches.duty(Claim::ReplicationProgress, does).same("messages", sent, []);
}

/// The commit index after a step without a leader's request.
pub(super) fn known_commit(step: &ObservedStep) -> Index {
    let before = step.before;
    let Some(AddedInput::Committed(entry)) = step.added_input else { return before.commit_index() };
    let learns =
        before.role().name() == RoleName::Follower && before.log().ids().any(|id| id == *entry);
    before.commit_index().max(if learns { entry.index } else { Index::ZERO })
}
