//! When a server must send a snapshot or its copy, and what it must learn from the news of a commit.

use quorate_spec::property::Claim;
use quorate_spec::{Body, Index, Input};

use super::{Breaches, ObservedStep};

pub(super) fn in_step(step: &ObservedStep, breaches: &mut Breaches) {
    let before = step.before;
    let due = match *step.input {
        Input::SendSnapshot { to, index }
            if (Index(1)..=before.commit_index()).contains(&index) =>
        {
            before.log().snapshot_at(index).map(|snapshot| (to, snapshot))
        }
        _ => None,
    };

    // A leader sends an InstallSnapshot if the snapshot names voters. Otherwise a copy is due.
    let due = due.map(|(to, snapshot)| {
        if before.is_leader() && !snapshot.configuration.voters.is_empty() {
            (to, Body::InstallSnapshot { snapshot })
        } else {
            (to, Body::SnapshotCopy(snapshot))
        }
    });

    let is_about_snapshot =
        |body: &Body| body.snapshot().is_some() || matches!(body, Body::SnapshotLost(_));
    let sent = step.effects.send.iter().filter(|it| is_about_snapshot(&it.message.body));
    let does = "does not send exactly the snapshot that is due";
    let mut duty = breaches.duty(Claim::ReplicationProgress, does);
    duty.same("messages", sent.map(|it| (it.to, it.message.body.clone())), due);
}

/// The commit index after a step that brings the news of a commit.
pub(super) fn known_commit(step: &ObservedStep) -> Option<Index> {
    let before = step.before;
    let current = step.before.current_term();
    let (entry, term) = match step.input {
        Input::Committed { term, .. } if *term > current => return Some(before.commit_index()),
        Input::Committed { entry, term } => (*entry, *term),
        _ => {
            let (_, message) = step.message()?;
            match &message.body {
                Body::SnapshotCopy(snapshot) => (snapshot.last, message.term),
                Body::SnapshotLost(last) => (*last, message.term),
                _ => return None,
            }
        }
    };

    // A leader commits an entry of its own term only by counting.
    let counts_itself = before.is_leader() && term <= current && entry.term == current;
    let learns = !counts_itself && before.log().ids().any(|id| id == entry);
    Some(if learns { before.commit_index().max(entry.index) } else { before.commit_index() })
}

/// Whether the server takes this step without its snapshot.
pub(super) fn lacks_snapshot(step: &ObservedStep) -> bool {
    matches!(step.input, Input::ReceiveWithoutSnapshot(_))
}
