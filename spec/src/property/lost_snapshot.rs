//! Claims about the steps that repair a lost snapshot, or that learn of a commit without a leader
//! (rules S13 to S18).

use crate::effects::{Effects, Input};
use crate::message::{Body, Kind};
use crate::node::Node;
use crate::property::claim::{Claim, ClaimSet};
use crate::property::refines::message::has_committed;
use crate::role::RoleName;
use crate::types::{EntryId, Term, WriteId};

/// The claims of this file that a step breaks.
pub(super) fn broken(before: &Node, input: &Input, after: &Node, effects: &Effects) -> ClaimSet {
    let mut broken = ClaimSet::NONE;
    broken.require(Claim::AddedTermPersisted, added_term_persisted(after, effects));
    broken.require(Claim::KnownCommitSilent, known_commit_silent(before, input, after));
    broken.require(Claim::KnownCommitInTerm, known_commit_in_term(before, input, after));
    broken.require(Claim::LostSnapshotSilent, lost_snapshot_silent(before, input, after, effects));
    broken.require(Claim::CopyCommitted, copy_committed(after, effects));
    broken
}

/// The entry that the input calls committed, and the term of the server that knew so.
pub(super) fn known_commit(server: &Node, input: &Input) -> Option<(EntryId, Term)> {
    if let Input::Committed { entry, term } = input {
        return Some((*entry, *term));
    }
    let message = &input.received().filter(|it| it.to == server.id())?.message;
    Some((called_committed(&message.body)?, message.term))
}

/// The last entry of the snapshot that this message copies, or reports as lost.
fn called_committed(body: &Body) -> Option<EntryId> {
    if let Body::SnapshotCopy(snapshot) = body {
        return Some(snapshot.last);
    }
    if let Body::SnapshotLost(last) = body { Some(*last) } else { None }
}

fn added_term_persisted(sender: &Node, effects: &Effects) -> bool {
    let pending = sender.unwritten().iter().rfind(|write| write.hard_state);
    let mut sent = effects.send.iter().filter(|it| called_committed(&it.message.body).is_some());
    sent.all(|it| {
        it.message.term == sender.current_term()
            && it.needs >= pending.map_or(WriteId::NONE, |write| write.id)
    })
}

fn known_commit_silent(before: &Node, input: &Input, after: &Node) -> bool {
    let Input::Committed { .. } = input else { return true };
    before.role().name() != RoleName::Follower
        || *after == Node { commit_index: after.commit_index(), ..before.clone() }
}

fn known_commit_in_term(before: &Node, input: &Input, after: &Node) -> bool {
    after.commit_index() == before.commit_index()
        || known_commit(before, input).is_none_or(|(_, term)| term <= after.current_term())
}

fn lost_snapshot_silent(before: &Node, input: &Input, after: &Node, effects: &Effects) -> bool {
    let Input::ReceiveWithoutSnapshot(_) = input else { return true };
    let campaigns = before.campaign().is_none() && after.campaign().is_some();
    !campaigns && effects.send.iter().all(|it| it.message.body.kind() != Kind::AppendAccepted)
}

fn copy_committed(sender: &Node, effects: &Effects) -> bool {
    effects.send.iter().all(|sent| {
        let body = &sent.message.body;
        let Some(last) = called_committed(body) else { return true };
        last.index <= sender.commit_index()
            && sender.log().contains(last)
            && body.snapshot().is_none_or(|copy| has_committed(sender, copy))
    })
}
