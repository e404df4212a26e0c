//! What an added input must do, and which added messages a step must send.

use quorate_spec::property::Claim;
use quorate_spec::{AddedBody, AddedInput, Body, Index};

use super::{Breaches, ObservedStep};

/// The inquiries of learners travel as pre-votes, so `removal` judges them.
pub(super) fn in_step(step: &ObservedStep, breaches: &mut Breaches) {
    let before = step.before;
    let due = match step.added_input {
        Some(&AddedInput::SendSnapshot { to, index })
            if (Index(1)..=before.commit_index()).contains(&index) =>
        {
            before.log().snapshot_at(index).map(|snapshot| (to, snapshot))
        }
        _ => None,
    };

    // A leader sends an InstallSnapshot if the snapshot names voters. Otherwise a copy is due.
    let installs = before.is_leader()
        && due.as_ref().is_some_and(|(_, it)| !it.configuration.voters.is_empty());
    let (install, copy) = if installs { (due, None) } else { (None, due) };

    let does = "does not send exactly the added messages that are due";
    let mut duty = breaches.duty(Claim::ReplicationProgress, does);
    let sent = step.added.iter().map(|it| (it.envelope.to, it.envelope.body.clone()));
    duty.same("messages", sent, copy.map(|(to, it)| (to, AddedBody::SnapshotCopy(it))));

    let sent = step.effects.send.iter().filter_map(|it| match &it.message.body {
        Body::InstallSnapshot { snapshot } => Some((it.to, snapshot.clone())),
        _ => None,
    });
    duty.same("snapshots", sent, install);
}

/// The commit index after a step that brings the news of a commit.
pub(super) fn known_commit(step: &ObservedStep) -> Option<Index> {
    let before = step.before;
    let current = step.before.current_term();
    let (entry, term) = match step.added_input? {
        AddedInput::Committed { term, .. } if *term > current => {
            return Some(before.commit_index());
        }
        AddedInput::Committed { entry, term } => (*entry, *term),
        AddedInput::Receive(envelope) => match &envelope.body {
            AddedBody::SnapshotCopy(snapshot) => (snapshot.last, envelope.term),
            AddedBody::SnapshotLost(last) => (*last, envelope.term),
            _ => return None,
        },
        _ => return None,
    };

    // A leader commits an entry of its own term only by counting.
    let counts_itself = before.is_leader() && term <= current && entry.term == current;
    let learns = !counts_itself && before.log().ids().any(|id| id == entry);
    Some(if learns { before.commit_index().max(entry.index) } else { before.commit_index() })
}

/// Whether the server takes this step without its snapshot.
pub(super) fn lacks_snapshot(step: &ObservedStep) -> bool {
    matches!(step.added_input, Some(AddedInput::ReceiveWithoutSnapshot(_)))
}
